//! `bellwether import crontab`: turns a crontab into a file of jobs, and changes nothing.
//!
//! The rules for reading a crontab are those of crontab(5) of Debian's cron and of cronie. Whatever
//! cannot be taken over as it is, or means something else to people than to cron, gets a remark.

mod command;
mod line;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::PathBuf;

use crate::cli::command::CommandLine;
use crate::job::fields::notify::addresses;
use crate::job::format::file::entry;
use crate::job::shell_words::command_words;
use crate::text;
use crate::text::{escape_control, quoted};
use line::{CronLine, Variable};

/// Largest crontab that is read, in bytes.
pub(in crate::cli) const FILE_MAX_BYTES: u64 = 16 << 20;

/// Most variables in one crontab, which is more than a job can have.
const VARIABLES_MAX: usize = 512;

/// How to move the jobs, for the summary.
const MOVE: &str = "To move without a double run: bellwether job apply -f FILE --set cron \
                    --disabled; crontab -r; bellwether job enable --set cron";

/// What `bellwether import crontab` reads, and how.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ImportCommand {
    /// The files; `-` for standard input.
    pub(in crate::cli) files: Vec<PathBuf>,
    rules: ImportRules,
}

/// How a crontab is read.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct ImportRules {
    /// Whether the lines name a user after the schedule, as in `/etc/crontab`.
    is_system: bool,
    /// The user whose crontab it is, if the jobs must run as this user.
    user: String,
    /// Whether `CRON_TZ` and `RANDOM_DELAY` have an effect, as in cronie.
    is_cronie: bool,
    /// Whether lines in comments become disabled jobs.
    takes_disabled: bool,
    /// Whether the lines of the system's own packages are taken, too.
    takes_all: bool,
}

/// The result of an import.
#[derive(Debug, Default)]
pub struct Imported {
    /// The file of jobs.
    pub text: String,
    /// What a person should know, each with its file and line.
    pub remarks: Vec<String>,
    jobs: usize,
    left_out: usize,
    names: JobNames,
}

/// The names of the imported jobs.
#[derive(Debug, Default)]
struct JobNames {
    used: BTreeSet<String>,
    /// The last number that was appended to each name.
    suffixes: BTreeMap<String, usize>,
}

impl JobNames {
    /// Reserves the first unused name of `base`, `base-2`, `base-3` and so on.
    fn reserve(&mut self, base: &str) -> String {
        let suffix = self.suffixes.entry(base.to_owned()).or_insert(1);
        let mut name = base.to_owned();
        while !self.used.insert(name.clone()) {
            *suffix += 1;
            name = format!("{base}-{suffix}");
        }
        name
    }
}

/// Interprets the command line of `import crontab`.
///
/// # Errors
/// A clause that describes what is wrong with the arguments.
pub(in crate::cli) fn parse(line: &CommandLine) -> Result<ImportCommand, String> {
    let files = &line.args;
    let is_cronie = match line.option("dialect") {
        Some(dialect) => dialect == "cronie",
        None => !std::path::Path::new("/etc/debian_version").exists(),
    };
    let rules = ImportRules {
        is_system: line.has("system"),
        user: line.option("user").unwrap_or_default().to_owned(),
        is_cronie,
        takes_disabled: line.has("disabled"),
        takes_all: line.has("all"),
    };
    let files = match (files.is_empty(), rules.is_system) {
        (false, _) => files.iter().map(PathBuf::from).collect(),
        (true, true) => vec!["/etc/crontab".into()],
        (true, false) => {
            return Err("name a file, or - for standard input: crontab -l | bellwether \
                                     import crontab -"
                .into());
        }
    };
    Ok(ImportCommand { files, rules })
}

impl ImportCommand {
    /// Adds the jobs of the file `name`, which contains `bytes`.
    pub fn import(&self, name: &str, bytes: &[u8], to: &mut Imported) {
        Import { name, rules: &self.rules, to, variables: Vec::new(), comment: None }.file(bytes);
    }
}

impl Imported {
    /// How many jobs were found, and what to do next.
    pub(in crate::cli) fn summary(&self) -> String {
        let Self { jobs, left_out, remarks, .. } = self;
        let counted = |count: usize, what: &str| match count {
            1 => format!("1 {what}"),
            count => format!("{count} {what}s"),
        };
        format!(
            "{}, {} left out, {}; cron still runs them. {MOVE}",
            counted(*jobs, "job"),
            counted(*left_out, "line"),
            counted(remarks.len(), "remark")
        )
    }
}

/// The import of one file.
struct Import<'a> {
    name: &'a str,
    rules: &'a ImportRules,
    to: &'a mut Imported,
    /// The variables that are set so far, as in cron for the lines below only.
    variables: Vec<Variable>,
    /// The comment in the line above.
    comment: Option<String>,
}

impl Import<'_> {
    fn file(&mut self, bytes: &[u8]) {
        if bytes.len() as u64 > FILE_MAX_BYTES {
            return self.leave_out(0, &format!("it is larger than {FILE_MAX_BYTES} bytes"));
        }
        if let Some(format) = text::other_format(bytes) {
            return self.leave_out(1, format);
        }
        let bytes = bytes.strip_prefix(text::BYTE_ORDER_MARK).unwrap_or(bytes);
        let mut content = String::from_utf8_lossy(bytes).replace("\r\n", "\n");
        // Among lines that end in LF, a carriage return is a part of its line, as it is for cron.
        if content.contains('\r') && !content.contains('\n') {
            self.remark(1, "the lines end in carriage returns, so that cron never ran them");
            content = content.replace('\r', "\n");
        }
        if !content.is_empty() && !content.ends_with('\n') {
            let lines = content.lines().count();
            self.remark(lines, "this last line has no line end, so that cron never ran it");
        }
        for (index, line) in content.lines().enumerate() {
            self.line(index + 1, line);
        }
    }

    fn line(&mut self, number: usize, line: &str) {
        let trimmed = line.trim_start_matches(line::is_padding);
        if trimmed.trim_end().contains('\r') {
            let why = "a carriage return (U+000D) does not end this line, neither here nor in cron";
            self.remark(number, why);
        }
        if let Some(comment) = trimmed.strip_prefix('#') {
            let in_comment = line::parse(comment, self.rules.is_system);
            return match in_comment {
                Ok(Some(entry)) if self.rules.takes_disabled && line::is_schedule(&entry) => {
                    self.entry(number, entry, true);
                }
                Ok(Some(entry)) if line::is_schedule(&entry) => {
                    self.leave_out(
                        number,
                        "it is a comment; --disabled takes it as a disabled job",
                    );
                }
                _ => self.comment = Some(comment.trim().to_owned()),
            };
        }
        if trimmed.is_empty() {
            self.comment = None;
            return;
        }
        if let Some(variable) = line::variable(trimmed) {
            self.variable(number, variable);
            return;
        }
        match line::parse(trimmed, self.rules.is_system) {
            Ok(Some(entry)) => self.entry(number, entry, false),
            Ok(None) => {}
            Err(why) => self.leave_out(number, &why),
        }
        self.comment = None;
    }

    fn variable(&mut self, number: usize, variable: Variable) {
        let Variable { name, value } = &variable;
        match name.as_str() {
            "MAILFROM" | "MLS_LEVEL" | "XDG_SESSION_CLASS" => {
                self.remark(number, &format!("{name} has no effect on jobs"));
                return;
            }
            name if name.starts_with("CONTENT_") => {
                self.remark(number, &format!("{name} has no effect on jobs"));
                return;
            }
            "CRON_TZ" if !self.rules.is_cronie => {
                let why = "Debian's cron does not know CRON_TZ, so that these jobs ran in local \
                           time, and still do; --dialect cronie takes it as their time zone";
                self.remark(number, why);
                return;
            }
            "RANDOM_DELAY" if !self.rules.is_cronie => {
                self.remark(number, "Debian's cron does not know RANDOM_DELAY; it is left out");
                return;
            }
            "MAILTO" => match addresses(value) {
                Ok(_) if value.is_empty() => {}
                Ok(_) => {
                    let why = "cron mailed all output there; now a mail is sent when a job \
                               fails and when it recovers";
                    self.remark(number, why);
                }
                Err(why) => {
                    self.variables.retain(|known| known.name != "MAILTO");
                    return self.remark(number, &why);
                }
            },
            _ if value.contains('$') => {
                self.remark(
                    number,
                    &format!("cron does not expand {value}, and neither does a job"),
                );
            }
            _ => {}
        }
        self.variables.retain(|known| known.name != variable.name);
        if self.variables.len() == VARIABLES_MAX {
            return self.leave_out(number, &format!("{VARIABLES_MAX} variables are set already"));
        }
        self.variables.push(variable);
    }

    fn get(&self, name: &str) -> Option<&str> {
        let found = self.variables.iter().find(|variable| variable.name == name);
        found.map(|variable| variable.value.as_str()).filter(|value| !value.is_empty())
    }

    /// Adds the job of one line.
    fn entry(&mut self, number: usize, line: CronLine, is_disabled: bool) {
        let CronLine { schedule, user, command, unusual_blank } = line;
        if let Some(blank) = unusual_blank {
            let blank = text::character(blank);
            self.remark(number, &format!("{blank} is read as a space here, but not by cron"));
        }
        if schedule == "@reboot" {
            let why = "a command at boot belongs to systemd: a unit with Type=oneshot, \
                       ExecStart=COMMAND and WantedBy=multi-user.target";
            return self.leave_out(number, why);
        }
        let is_of_system = command.contains("run-parts") || command.contains("/etc/cron.");
        if is_of_system && !self.rules.takes_all {
            return self.leave_out(number, "it belongs to the system; --all takes it");
        }
        let schedule = match self.get("RANDOM_DELAY") {
            None => schedule,
            Some(delay) => match line::spread(&schedule, delay) {
                Some(spread) => spread,
                None => {
                    self.remark(number, "RANDOM_DELAY does not fit into the hour; it is left out");
                    schedule
                }
            },
        };
        let parsed = match crate::cron::parse(&schedule) {
            Ok(parsed) => parsed,
            Err(why) => {
                return self.leave_out(number, &format!("its schedule has an error: {why}"));
            }
        };
        for warning in &parsed.warnings {
            self.remark(number, &format!("{warning}"));
        }
        if line::repeats_in_cron(&schedule) {
            let why = "if the clocks are set back in one of these hours, cron repeats the hour, \
                       and the job does not";
            self.remark(number, why);
        }
        let (script, input, warning) = command::split(&command);
        warning.into_iter().for_each(|warning| self.remark(number, warning));
        if let Some((c, word)) =
            command_words(&script).ok().as_ref().and_then(|all| all.deceptive())
        {
            let (c, word) = (text::character(c), quoted(word));
            self.remark(number, &format!("the command has {c} in {word}; it is kept as it is"));
        }
        let mut keys = self.keys(&schedule, &user, &script, input.as_deref());
        if is_disabled {
            keys.push(("disabled".into(), "true".into()));
        }
        let name = self.job_name(&script);
        let note = self.comment.take().filter(|text| !text.starts_with("Name:"));
        keys.extend(note.map(|note| ("note".to_owned(), note)));
        let mut text = format!("# {}:{number}\n[{name}]\n", self.name);
        for (key, value) in keys {
            entry(&mut text, &key, &value.into());
        }
        let _ = writeln!(self.to.text, "{text}");
        self.to.jobs += 1;
    }

    /// The keys of a job that does what cron does, with the variables above its line.
    fn keys(
        &self,
        schedule: &str,
        user: &str,
        script: &str,
        input: Option<&str>,
    ) -> Vec<(String, String)> {
        let mut keys = vec![("schedule".to_owned(), schedule.to_owned())];
        let mut add = |key: &str, value: &str| keys.push((key.to_owned(), value.to_owned()));
        self.get("CRON_TZ").into_iter().for_each(|zone| add("timezone", zone));
        add("command", script);
        add("shell", self.get("SHELL").filter(|shell| *shell != "/bin/sh").unwrap_or("true"));
        input.into_iter().for_each(|input| add("payload", input));
        let user = if user.is_empty() { &self.rules.user } else { user };
        if !user.is_empty() {
            add("run_as_user", user);
        }
        self.get("HOME").into_iter().for_each(|home| add("cwd", home));
        if self.get("PATH").is_none() {
            add("env.PATH", "/usr/bin:/bin");
        }
        match self.variables.iter().find(|variable| variable.name == "MAILTO") {
            Some(Variable { value, .. }) if value.is_empty() => add("notify", "none"),
            Some(Variable { value, .. }) => add("notify.mail", value),
            None => {}
        }
        for Variable { name, value } in &self.variables {
            if !["SHELL", "CRON_TZ", "RANDOM_DELAY", "MAILTO"].contains(&name.as_str()) {
                add(&format!("env.{name}"), value);
            }
        }
        keys
    }

    /// A name for the job that no other one has: from the comment above, or from its command.
    fn job_name(&mut self, script: &str) -> String {
        let given = self.comment.as_deref().and_then(|comment| comment.strip_prefix("Name:"));
        self.to.names.reserve(&command::name_of(given.unwrap_or(script)))
    }

    fn remark(&mut self, number: usize, what: &str) {
        self.to.remarks.push(format!("{}:{number}: {}", self.name, escape_control(what)));
    }

    fn leave_out(&mut self, number: usize, why: &str) {
        self.to.left_out += 1;
        self.remark(number, &format!("left out: {why}"));
        self.comment = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::tests::command_line;

    /// Imports a crontab, and compares the file of jobs without its comments, and the remarks.
    #[track_caller]
    fn check(words: &[&str], crontab: &str, wanted: &str, remarks: &[&str]) {
        let command =
            parse(&command_line(&format!("import crontab f {}", words.join(" ")))).expect("valid");
        let mut found = Imported::default();
        command.import("f", crontab.as_bytes(), &mut found);
        let lines = found.text.lines().filter(|line| !line.starts_with("# f:"));
        assert_eq!(lines.collect::<Vec<_>>().join("\n").trim_end(), wanted, "{crontab}");
        assert_eq!(found.remarks.len(), remarks.len(), "{:?}", found.remarks);
        for (remark, part) in found.remarks.iter().zip(remarks) {
            assert!(remark.contains(part), "no {part:?} in {remark}");
        }
        assert!(crate::job::format::file::parse(found.text.as_bytes()).is_ok());
    }

    #[test]
    fn a_line_becomes_a_job_with_what_cron_adds() {
        check(
            &["--dialect", "debian"],
            "0 3 * * * pg_dump shop | gzip > /srv/shop.gz\n",
            "[pg-dump-shop]\nschedule = 0 3 * * *\ncommand = pg_dump shop | gzip > /srv/shop.gz\n\
             shell = true\nenv.PATH = /usr/bin:/bin",
            &[],
        );
        check(
            &["--dialect", "cronie", "-u", "alice"],
            "SHELL=/bin/bash\nPATH = \"/opt/bin:/bin\"\nCRON_TZ=Europe/Paris\nHOME=/srv\n\
             # Name: report\n@daily mail -s \\%d ann%Hello%there\n",
            "[report]\nschedule = @daily\ntimezone = Europe/Paris\ncommand = mail -s %d ann\n\
             shell = /bin/bash\npayload <<END\nHello\nthere\n\nEND\nrun_as_user = alice\n\
             cwd = /srv\nenv.PATH = /opt/bin:/bin\nenv.HOME = /srv",
            &[],
        );
    }

    #[test]
    fn system_files_name_a_user_and_leave_out_the_system_itself() {
        check(
            &["--system", "--dialect", "debian"],
            "17 * * * * root cd / && run-parts --report /etc/cron.hourly\n\
             5 4 * * 7 www-data /usr/bin/php /srv/clean.php\n",
            "[php-clean]\nschedule = 5 4 * * 7\ncommand = /usr/bin/php /srv/clean.php\n\
             shell = true\n\
             run_as_user = www-data\nenv.PATH = /usr/bin:/bin",
            &["f:1: left out: it belongs to the system"],
        );
    }

    #[test]
    fn what_people_should_know_is_remarked() {
        let job = |name: &str, schedule: &str, command: &str| {
            format!(
                "[{name}]\nschedule = {schedule}\ncommand = {command}\nshell = true\n\
                 env.PATH = /usr/bin:/bin"
            )
        };
        for (crontab, wanted, remarks) in [
            ("@reboot /bin/start\n", String::new(), &["belongs to systemd"][..]),
            ("0 25 * * * x\n", String::new(), &["its schedule has an error"]),
            ("nonsense\n", String::new(), &["left out"]),
            ("#0 3 * * * old\n", String::new(), &["it is a comment"]),
            ("CRON_TZ=UTC\n0 3 * * * x\n", job("x", "0 3 * * *", "x"), &["does not know CRON_TZ"]),
            (
                "MAILTO=ann,b@x.org\n0 3 * * * x\nMAILTO=\"\"\n0 3 * * * y\n",
                job("x", "0 3 * * *", "x")
                    + "\nnotify.mail = ann,b@x.org\n\n"
                    + &job("y", "0 3 * * *", "y")
                    + "\nnotify = none",
                &["now a mail is sent when"],
            ),
            (
                "MAILTO=ann\nMAILTO=a b\n0 3 * * * x\n",
                job("x", "0 3 * * *", "x"),
                &["now a mail is sent when", "\"a b\" is not a mail address"],
            ),
            ("*/5 1-3 * * * x\n", job("x", "*/5 1-3 * * *", "x"), &["cron repeats the hour"]),
            ("#\r\r0 3 * * * x\r", job("x", "0 3 * * *", "x"), &["end in carriage returns"]),
            ("# a\r0 3 * * * x\n", String::new(), &["f:1: a carriage return (U+000D) does not"]),
            ("0 3 * * * x\r\n", job("x", "0 3 * * *", "x"), &[]),
            ("\n\u{feff}0 3 * * * x\n", job("x", "0 3 * * *", "x"), &[]),
            ("0\u{a0}3 * * *\u{a0} x\n", job("x", "0 3 * * *", "x"), &["no-break space (U+00A0)"]),
            ("@daily \u{3000}x\n", job("x", "@daily", "x"), &["(U+3000) is read as a space"]),
            ("@daily x\u{a0}y\n", job("x-y", "@daily", "x\u{a0}y"), &["command has a no-break"]),
            ("0 3 * * 1\u{2013}5 x\n", String::new(), &["a dash (U+2013)"]),
            ("0\0 \0", String::new(), &["left out: this is UTF-16"]),
            ("0 3 * * * x", job("x", "0 3 * * *", "x"), &["cron never ran it"]),
            (
                "0 3 * * * tar /b-$(date +%F)\n",
                "[tar-b]\nschedule = 0 3 * * *\ncommand = tar /b-$(date +\nshell = true\n\
                 payload <<END\nF)\n\nEND\nenv.PATH = /usr/bin:/bin"
                    .into(),
                &["without a backslash"],
            ),
        ] {
            check(&["--dialect", "debian"], crontab, &wanted, remarks);
        }
    }

    fn import(crontab: &str) -> Imported {
        let line = command_line("import crontab f");
        let mut found = Imported::default();
        parse(&line).expect("valid").import("f", crontab.as_bytes(), &mut found);
        found
    }

    #[test]
    fn two_jobs_never_have_the_same_name() {
        let found = import("@daily a\n@daily a 3\n@daily a\n@daily a\n@daily a 2\n");
        let names: Vec<&str> = found.text.lines().filter(|line| line.starts_with('[')).collect();
        assert_eq!(names, ["[a]", "[a-3]", "[a-2]", "[a-4]", "[a-2-2]"]);
        let summary = found.summary();
        assert!(summary.starts_with("5 jobs, 0 lines left out, 0 remarks; cron "), "{summary}");
    }

    /// A search through all earlier names for each line would take hours.
    #[test]
    fn many_equal_commands_are_numbered() {
        let found = import(&"@daily a\n".repeat(50_000));
        assert_eq!(found.names.used.len(), 50_000);
        assert!(found.text.contains("[a-50000]"));
    }

    #[test]
    fn variables_beyond_the_limit_are_left_out() {
        let lines: String = (0..=VARIABLES_MAX).map(|number| format!("V{number}=a\n")).collect();
        let found = import(&format!("{lines}V0=b\n@daily a\n"));
        assert_eq!(found.remarks, ["f:513: left out: 512 variables are set already"]);
        assert!(found.text.contains("env.V0 = b\n"));
    }
}
