//! The command of a line and its standard input.

use bellwether_base::text::{character, quoted};
use bellwether_job::guard::{conditions, is_condition};
use bellwether_job::shell_words::command_words;

use super::names::simple_commands;
use super::types::Dialect;

/// The directories whose scripts the system's own crontab runs.
const PERIODS: [&str; 5] = ["hourly", "daily", "weekly", "monthly", "yearly"];
const GREPS: [&str; 3] = ["grep", "egrep", "fgrep"];
/// Other programs that fail if they find nothing.
const LOOKUPS: [&str; 6] = ["command", "mountpoint", "pgrep", "pidof", "type", "which"];
/// The long forms of the options `-n` and `-w` of flock(1).
const FLOCK_GIVES_UP: [&str; 4] = ["nb", "nonblock", "timeout", "wait"];

/// What cron makes of the rest of a line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct CronCommand {
    /// What the shell gets.
    pub(super) script: String,
    /// The standard input; `None` without a bare `%`.
    pub(super) input: Option<String>,
}

impl CronCommand {
    /// Splits `text` at its first bare `%`. `\%` is a percent sign. Backslashes are read in pairs,
    /// of which Debian's cron keeps one.
    pub(super) fn split(text: &str, dialect: Dialect) -> Self {
        let mut script = String::new();
        let mut chars = text.chars();
        let mut input = None;
        while let Some(c) = chars.next() {
            match c {
                '%' => {
                    input = Some(input_of(chars.as_str()));
                    break;
                }
                '\\' => match chars.next() {
                    Some('%') => script.push('%'),
                    Some('\\') if dialect == Dialect::Debian => script.push('\\'),
                    next => script.extend([c].into_iter().chain(next)),
                },
                c => script.push(c),
            }
        }
        let trimmed = script.trim_end_matches([' ', '\t']);
        if !trimmed.ends_with('\\') {
            script.truncate(trimmed.len());
        }
        Self { script, input }
    }

    /// Why no job should have this command.
    pub(super) fn mistake(&self) -> Option<String> {
        let mut words = self.script.split_ascii_whitespace();
        let Some(first) = words.next() else { return Some("it has no command".into()) };
        let is_field = first.chars().all(|c| c.is_ascii_digit() || "*?,-/".contains(c))
            || words.next().is_some()
                && bellwether_cron::parse(&format!("* * * * {first}")).is_ok();
        let hint = if first.starts_with('-') {
            ""
        } else if is_field {
            "; cron has no field for seconds, years or anacron's delay"
        } else {
            return None;
        };
        let shown = if hint.is_empty() { "-" } else { first };
        Some(format!("no command begins with {}{hint}", quoted(shown)))
    }

    /// Whether this runs the scripts of `/etc/cron.daily` or the like.
    pub(super) fn is_of_system(&self) -> bool {
        let words = || self.script.split([' ', '\t', ';', '&', '|', '(', ')']);
        let runs = |program| words().any(|word| word.rsplit('/').next() == Some(program));
        let mut periods = words().filter_map(|word| word.strip_prefix("/etc/cron."));
        runs("run-crons")
            || runs("run-parts") && periods.any(|it| PERIODS.contains(&it.trim_end_matches('/')))
    }

    /// What the job does as cron did, though it is probably not meant.
    pub(super) fn warnings(&self) -> Vec<String> {
        let script = &self.script;
        let mut warnings = Vec::new();
        let words = command_words(script);
        if let Some(input) = &self.input {
            let count = |signs: [char; 2]| script.matches(signs).count();
            let is_open = words.is_err() || count(['(', '{']) > count([')', '}']);
            let is_format = script.trim_end_matches(['"', '\'']).ends_with('+');
            let is_url = script.contains("://") && input.starts_with(|c: char| c.is_ascii_digit());
            if is_open || is_format || is_url {
                let why = "a % without a backslash ends the command, which looks like a mistake; \
                           cron ends it there too";
                warnings.push(why.into());
            }
        }
        if let Some((c, _)) = words.as_ref().ok().and_then(|words| words.deceptive()) {
            let c = character(c);
            warnings.push(format!("the command has {c}; it is kept as it is"));
        }
        if script.ends_with('&') && !script.ends_with("\\&") {
            let why = "& puts the command in the background; unlike cron, the job drops what it \
                       prints after two seconds";
            warnings.push(why.into());
        }
        warnings
    }

    /// The warning about a command that exits with 1 although all is well.
    pub(super) fn about_exit_code(&self) -> Option<&'static str> {
        if self.script.contains("||") {
            return None;
        }
        if programs(&self.script).last().is_some_and(|last| GREPS.contains(&&**last)) {
            Some(
                "the exit code is 1 if grep prints no line; cron ignores that, but a job fails; if \
                 that is no failure, write { grep … || [ $? = 1 ]; }",
            )
        } else if conditions(&self.script).into_iter().any(is_question) {
            Some(
                "the exit code is not 0 if the test before && is false; cron ignores that, but a \
                 job fails; write if TEST; then COMMAND; fi",
            )
        } else if simple_commands(&self.script).last().is_some_and(|it| fails_if_locked(it)) {
            Some(
                "the exit code is 1 while another run holds the lock; cron ignores that, but a \
                 job fails; write flock -E 0",
            )
        } else {
            None
        }
    }
}

/// The program of each simple command in `script`, without its directory.
fn programs(script: &str) -> Vec<String> {
    let commands = simple_commands(script);
    let names = commands.iter().filter_map(|words| words.first()?.rsplit('/').next());
    names.map(str::to_owned).collect()
}

/// Whether the exit code of `pipeline` says yes or no.
fn is_question(pipeline: &str) -> bool {
    let programs = programs(pipeline);
    let searches = |last: &String| GREPS.contains(&&**last) || LOOKUPS.contains(&&**last);
    programs.first().is_some_and(|first| is_condition(first))
        || programs.last().is_some_and(searches)
}

/// Whether `words` call flock(1) so that it exits with 1 instead of waiting for its lock.
fn fails_if_locked(words: &[String]) -> bool {
    let mut words = words.iter().skip_while(|word| word.rsplit('/').next() != Some("flock"));
    words.next();
    let mut gives_up = false;
    // Only a number can be the value of an option.
    for word in words.take_while(|word| word.starts_with('-') || word.parse::<f64>().is_ok()) {
        if word.starts_with("--conflict-exit-code") || word.contains('E') {
            return false;
        }
        gives_up |= match word.strip_prefix("--") {
            Some(name) => FLOCK_GIVES_UP.iter().any(|option| name.starts_with(option)),
            None => word.contains(['n', 'w']),
        };
    }
    gives_up
}

/// The standard input for the text after the first `%`. Each further one is a new line.
fn input_of(text: &str) -> String {
    let parts: Vec<String> = text.split("\\%").map(|part| part.replace('%', "\n")).collect();
    let mut input = parts.join("%");
    if input.trim_end_matches('\\').ends_with(|c| c != '\n') {
        input.push('\n');
    }
    input
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_that_exits_with_1_when_all_is_well_gets_a_remark() {
        for (text, wanted) in [
            ("php cron:run 2>&1 | grep -v 'Ran jobs' >> /tmp/cron.log", "if grep prints"),
            (r"test -x /bin/true -a \! -d /proc && /bin/true renew", "if TEST"),
            ("[ -x /a ] && /a", "if TEST"),
            (r"expr $(date +\%W) \% 2 > /dev/null && a", "if TEST"),
            (r"! grep -q $(date +\%F) holidays && pay", "if TEST"),
            ("grep -q primary /a && b", "if TEST"),
            ("date | grep -q Mon && a", "if TEST"),
            ("command -v a >/dev/null && a", "if TEST"),
            ("sleep 9; cd / && [ -e a ] && b", "if TEST"),
            ("[ -x /a ] && if [ ! -d /b ]; then /a; fi", "if TEST"),
            ("if [ -x /a ] && [ -d /b ] && [ -d /c ]; then /a; fi", ""),
            ("[ -e /off ] && exit 0; a", ""),
            ("[ -x /a ] && /a &", ""),
            ("a | { grep -v b || [ $? = 1 ]; }", ""),
            ("[ ! -x /a ] || /a", ""),
            ("a | grep -v b || true", ""),
            ("grep a /b | mail c", ""),
            ("cd /a && b", ""),
            ("flock -n /run/a a", "flock -E 0"),
            ("cd /a && nice /usr/bin/flock -xn lock grep -E a b >/dev/null 2>&1", "flock -E 0"),
            ("flock --timeout=5 /run/a -c 'a; b'", "flock -E 0"),
            ("flock -w 0.5 -E 0 /run/a a", ""),
            ("flock --conflict-exit-code 0 --nonblock /run/a a", ""),
            ("flock --no-fork /run/a a -n", ""),
            ("flock -n /run/a a; b", ""),
            ("if [ -x /a ]; then /a && /b; fi", ""),
        ] {
            let remark = CronCommand::split(text, Dialect::Debian).about_exit_code();
            let is_right = remark.map_or(wanted.is_empty(), |remark| remark.contains(wanted));
            assert!(is_right && remark.is_some() != wanted.is_empty(), "{text}: {remark:?}");
        }
    }

    #[test]
    fn a_command_in_the_background_gets_a_remark() {
        for (text, wanted) in [("(a; b) &", 1), ("a >/dev/null 2>&1 && b", 0), ("a & wait", 0)] {
            let remarks = CronCommand::split(text, Dialect::Debian).warnings();
            assert_eq!(remarks.len(), wanted, "{text}");
        }
    }

    #[test]
    fn percent_signs_and_backslashes_are_read_as_each_cron_does() {
        for (text, debian, cronie, input) in [
            ("a b ", "a b", "a b", None),
            (r"a\ ", r"a\ ", r"a\ ", None),
            (r"date +\%F", "date +%F", "date +%F", None),
            (r"echo 'a\\b\c'", r"echo 'a\b\c'", r"echo 'a\\b\c'", None),
            (r"a\\\%b", r"a\%b", r"a\\%b", None),
            (r"a\\%b", r"a\", r"a\\", Some("b\n")),
            (r"mail ann%Hi%there\%", "mail ann", "mail ann", Some("Hi\nthere%\n")),
            (r"cat%a\\b\\%c\", "cat", "cat", Some("a\\\\b\\%c\\\n")),
            ("cat%a%", "cat", "cat", Some("a\n")),
            ("cat%", "cat", "cat", Some("")),
        ] {
            for (dialect, script) in [(Dialect::Debian, debian), (Dialect::Cronie, cronie)] {
                let found = CronCommand::split(text, dialect);
                assert_eq!((&*found.script, found.input.as_deref()), (script, input), "{text}");
            }
        }
    }

    #[test]
    fn only_the_directories_of_the_system_belong_to_it() {
        for (text, wanted) in [
            ("cd / && run-parts --report /etc/cron.hourly", true),
            ("test -x /usr/sbin/anacron || { cd / && run-parts /etc/cron.daily; }", true),
            ("test -x /usr/lib/cron/run-crons && /usr/lib/cron/run-crons", true),
            (". /etc/cron.env; echo mine", false),
            ("/srv/app/etc/cron.sh", false),
            ("run-parts /srv/etc/cron.daily", false),
            ("run-parts /etc/cron.5min", false),
            ("/etc/cron.daily/logrotate", false),
        ] {
            assert_eq!(CronCommand::split(text, Dialect::Debian).is_of_system(), wanted, "{text}");
        }
    }
}
