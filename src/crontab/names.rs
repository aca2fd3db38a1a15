//! Names for imported jobs.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::rng::stable_hash;
use bellwether_base::text::is_invisible;

use super::credentials;
use super::types::ImportedJob;

/// Longest name from a command or a comment, in characters.
const NAME_MAX_CHARS: usize = 60;
/// The same in a name that also has the names of a file and of a node.
const LASTING_MAX_CHARS: usize = 32;
/// Longest user, file or host in a name, in characters.
const OWNER_MAX_CHARS: usize = 24;

/// How Cronitor, Ansible, Puppet, Chef and Salt name a line in the comment above it.
const LABELS: [&str; 5] =
    ["Name:", "Ansible:", "Puppet Name:", "Chef Name:", "SALT_CRON_IDENTIFIER:"];

/// Commands that only prepare or guard the real one.
const GUARDS: &str = ". : [ [[ cd command done exit export false fi for mountpoint set sleep \
                      source test true type ulimit umask which";
/// Words after which a command follows, perhaps after options and numbers.
const RUNNERS: &str = "! { } bash chronic cronic dash do elif else env exec flock if ionice nice \
                       nohup run-one runuser setsid sh su sudo systemd-cat then time timeout until \
                       while zsh";
/// The options of these programs whose value is neither a number nor the command.
const OPTIONS_WITH_VALUE: [&str; 5] = ["-u", "-g", "-s", "-t", "-p"];

/// The name of a job whose command gives none.
const UNKNOWN: &str = "job";

/// Which words of a command its name may have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Naming {
    /// None that may be a credential.
    Safe,
    /// Those that version 0.3.0 took. Stored jobs have such names, so they must never change.
    Former,
}

/// The names of the imported jobs.
#[derive(Debug, Default)]
pub struct JobNames {
    used: BTreeSet<String>,
    /// The last number that was appended to each name.
    suffixes: BTreeMap<String, usize>,
}

impl JobNames {
    /// Reserves the first unused name of `base`, `base-2`, `base-3` and so on.
    pub fn reserve(&mut self, base: &str) -> String {
        let suffix = self.suffixes.entry(base.to_owned()).or_insert(1);
        let mut name = base.to_owned();
        while !self.used.insert(name.clone()) {
            *suffix += 1;
            name = format!("{base}-{suffix}");
        }
        name
    }

    /// The part of a name that stands for a file.
    pub fn part_for_file(file_name: &str) -> String {
        let part = slug(file_name, OWNER_MAX_CHARS);
        if part == file_name { part } else { format!("{part}-{}", short_hash(file_name)) }
    }
}

impl ImportedJob {
    /// A name that depends neither on the schedule, nor on the variables or the other lines. If a
    /// comment has given it, it does not depend on the command either.
    pub fn lasting_name(&self) -> String {
        let short = slug(&self.name, LASTING_MAX_CHARS);
        if !self.is_named {
            let parts = [Some(&*self.user), self.get("command"), self.get("payload")];
            format!("{short}-{}", short_hash(&parts.map(Option::unwrap_or_default).join("\0")))
        } else if short != self.name {
            format!("{short}-{}", short_hash(&self.name))
        } else {
            short
        }
    }

    /// The name with user, host and a hash of what runs when. Separate imports know nothing of each
    /// other, so only the hash keeps a line from replacing the job of a similar one.
    pub fn full_name(&self, host: &str) -> String {
        let mut identity = format!("{host}\0{}", self.user);
        for (key, value) in &self.keys {
            if !["note", "disabled"].contains(&key.as_str()) && !key.starts_with("notify") {
                identity.extend(["\0", key, "\0", value]);
            }
        }
        let hash = short_hash(&identity);
        let host = host.split('.').next().unwrap_or_default();
        let user = slug(&self.user, OWNER_MAX_CHARS);
        let host = slug(host, OWNER_MAX_CHARS);
        let parts = [&*self.name, &user, &host, &hash];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("-")
    }
}

/// Six digits that stand for `text` in a name.
pub fn short_hash(text: &str) -> String {
    format!("{:06x}", stable_hash(text.as_bytes()) & 0xff_ffff)
}

/// The name that a comment gives to the line below it.
pub(super) fn name_in_comment(comment: &str) -> Option<String> {
    let given = LABELS.iter().find_map(|label| comment.strip_prefix(label))?;
    Some(slug(given, NAME_MAX_CHARS)).filter(|name| !name.is_empty())
}

/// A name for a job from its command: the program and its next plain word, such as `pg-dump-shop`.
pub(super) fn name_of(script: &str, naming: Naming) -> String {
    if naming == Naming::Safe && credentials::begins_with_split_assignment(script) {
        return UNKNOWN.into();
    }
    let mut commands = simple_commands(script);
    if naming == Naming::Safe && script.contains('|') {
        for words in &mut commands {
            credentials::drop_piped_text(words);
        }
    }
    let name = commands.iter().find_map(|words| name_of_command(words, naming, true));
    let words = commands.iter().flatten();
    let mut words = words.filter(|word| naming == Naming::Former || credentials::is_program(word));
    name.or_else(|| words.find_map(|word| stem(word))).unwrap_or_else(|| UNKNOWN.into())
}

/// `may_nest` allows a script in an argument, as after `sh -c`.
fn name_of_command(words: &[String], naming: Naming, may_nest: bool) -> Option<String> {
    let is_in = |list: &str, word: &str| list.split(' ').any(|known| known == word);
    // A random delay, as in `perl -e 'sleep int(rand(43200))'`.
    if let [program, _, script] = words
        && (program.contains("perl") && script.starts_with("sleep")
            || program.contains("python") && script.contains("time.sleep("))
    {
        return None;
    }
    let mut words = words.iter().map(String::as_str);
    // flock names a file, and su a user, before the command.
    let mut has_operand = false;
    let mut is_script = false;
    let (path, program) = loop {
        let word = words.next()?;
        let program = word.rsplit('/').next().unwrap_or(word);
        if is_script && may_nest {
            let commands = simple_commands(word);
            return commands.iter().find_map(|words| name_of_command(words, naming, false));
        } else if OPTIONS_WITH_VALUE.contains(&word) {
            words.next();
        } else if word.starts_with('-') || is_number(word) || word.contains('=') {
            is_script = ["-c", "-lc", "-ec"].contains(&word)
                && words.clone().next().is_some_and(|next| !is_number(next));
        } else if has_operand {
            has_operand = false;
        } else if is_in(GUARDS, program) {
            return None;
        } else if is_in(RUNNERS, program) {
            has_operand = ["flock", "su"].contains(&program);
        } else if let Some(program) = stem(word) {
            break (word, program);
        }
    };
    if naming == Naming::Safe && !credentials::is_program(path) {
        return Some(UNKNOWN.into());
    }
    let is_plain =
        |word: &&str| !word.starts_with(['-', '+']) && !is_number(word) && *word != "/dev/null";
    let directory = if program == "run-parts" { words.clone().find(is_plain) } else { None };
    let directory = directory.and_then(|path| path.rsplit('/').find(|part| !part.is_empty()));
    if let Some(name) = directory.map(|it| slug(it, NAME_MAX_CHARS)).filter(|it| !it.is_empty()) {
        return Some(name);
    }
    let mut previous = path;
    for word in words {
        if is_plain(&word)
            && let Some(argument) = stem(word)
        {
            let is_account = credentials::takes_account(&program) && word.contains('/');
            if naming == Naming::Safe
                && (is_account || credentials::may_be_credential(previous, word))
            {
                break;
            }
            return Some(slug(&format!("{program} {argument}"), NAME_MAX_CHARS));
        }
        previous = word;
    }
    Some(slug(&program, NAME_MAX_CHARS))
}

/// Whether `word` is a number, perhaps with a unit as in `10m`.
fn is_number(word: &str) -> bool {
    word.trim_end_matches(['s', 'm', 'h', 'd']).parse::<f64>().is_ok()
}

/// The name of a file or a page without its directory and extension.
fn stem(word: &str) -> Option<String> {
    let path = word.split('?').next().unwrap_or(word);
    let file = path.rsplit('/').find(|part| !part.is_empty())?;
    let file = file.split('.').find(|part| !part.is_empty())?;
    Some(slug(file, NAME_MAX_CHARS)).filter(|stem| !stem.is_empty())
}

/// The letters and digits of `text`, with a hyphen for what is between them.
fn slug(text: &str, max_chars: usize) -> String {
    let parts = text.split(|c: char| !c.is_alphanumeric() || is_invisible(c));
    let words = parts.filter(|part| !part.is_empty()).map(split_scripts);
    let joined = words.collect::<Vec<_>>().join("-");
    let short: String = joined.chars().take(max_chars).collect();
    short.trim_end_matches('-').to_ascii_lowercase()
}

/// `word` with a hyphen wherever its script changes, because a name must not mix them.
fn split_scripts(word: &str) -> String {
    let mut split = String::new();
    let mut last = None;
    for c in word.chars() {
        if let Some(own) = bellwether_job::script(c) {
            if last.is_some_and(|last| last != own) {
                split.push('-');
            }
            last = Some(own);
        }
        split.push(c);
    }
    split
}

/// The words of each command of `script`, without quotes, redirections and substitutions. This is
/// not the whole grammar of a shell, but enough for a name. Stored names depend on where it differs
/// from `shell_words`: it drops `$1` even between single quotes, and accepts open quotes.
pub(super) fn simple_commands(script: &str) -> Vec<Vec<String>> {
    let mut commands = Vec::new();
    let mut words = Vec::new();
    let mut word = String::new();
    let mut quote = None;
    let mut is_redirected = false;
    let mut chars = script.chars().chain([' ']).peekable();
    while let Some(c) = chars.next() {
        match c {
            '$' if chars.next_if_eq(&'(').is_some() => _ = chars.find(|c| *c == ')'),
            '$' if chars.next_if_eq(&'{').is_some() => _ = chars.find(|c| *c == '}'),
            '$' => while chars.next_if(|c| c.is_ascii_alphanumeric() || *c == '_').is_some() {},
            '`' => _ = chars.find(|c| *c == '`'),
            c if quote == Some(c) => quote = None,
            c if quote.is_some() => word.push(c),
            '"' | '\'' => quote = Some(c),
            '\\' => word.extend(chars.next()),
            '#' if word.is_empty() => break,
            '&' if is_redirected && word.is_empty() => {}
            ' ' | '\t' | '<' | '>' | ';' | '&' | '|' | '(' | ')' => {
                let done = std::mem::take(&mut word);
                if !done.is_empty() && !std::mem::take(&mut is_redirected) {
                    words.push(done);
                }
                match c {
                    ' ' | '\t' => {}
                    '<' | '>' => is_redirected = true,
                    _ => commands.push(std::mem::take(&mut words)),
                }
            }
            c => word.push(c),
        }
    }
    words.extend(Some(word).filter(|word| !word.is_empty() && !is_redirected));
    commands.push(words);
    commands
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_is_named_after_its_program() {
        for (command, name) in [
            ("pg_dump shop | gzip > /backup/x", "pg-dump-shop"),
            ("/usr/bin/php /srv/clean.php", "php-clean"),
            ("backup.sh >/dev/null 2>&1", "backup"),
            ("backup.sh 2>> /var/log/x.log # nightly", "backup"),
            ("\"/opt/x\"/renew.sh --cron > /dev/null", "renew"),
            ("$HOME/bin/sync.sh &>/dev/null", "sync"),
            ("cd /srv && ./run.sh --all", "run"),
            (". /etc/cron.env; echo mine", "echo-mine"),
            ("sudo -u www A=1 /opt/certbot renew", "certbot-renew"),
            ("nice -n 5 ionice -c 3 timeout 10m echo a", "echo-a"),
            ("flock -n /run/x.lock -c 'cd /srv; make report'", "make-report"),
            ("su - ann -c \"/bin/bash -lc backup\"", "backup"),
            ("if [ $(date +%w) -lt 8 ]; then echo scrub; fi", "echo-scrub"),
            ("test -x /usr/bin/a && sleep $((RANDOM % 60)) && /usr/bin/a", "a"),
            ("curl -fsS -o /dev/null https://example.org/wp-cron.php?x=1", "curl-wp-cron"),
            ("tar /b-$(date +", "tar-b"),
            ("cd / && run-parts --report /etc/cron.hourly", "cron-hourly"),
            ("test -x /usr/sbin/anacron || { run-parts /etc/cron.daily/; }", "cron-daily"),
            ("test -x /a && perl -e 'sleep int(rand(43200))' && certbot -q renew", "certbot-renew"),
            ("python3 -c 'import time; time.sleep(9)' && certbot renew", "certbot-renew"),
            ("run-parts .", "run-parts"),
            ("true", "true"),
            ("$(x)", "job"),
        ] {
            for naming in [Naming::Safe, Naming::Former] {
                assert_eq!(name_of(command, naming), name, "{command}");
            }
        }
    }

    #[test]
    fn a_name_changes_only_if_it_may_have_a_credential() {
        for (command, former, safe) in [
            ("/bin/dump.sh --password hush", "dump-hush", "dump"),
            ("dump.sh -p hush shop", "dump-hush", "dump"),
            ("dump.sh --password= hush", "dump-hush", "dump"),
            ("dump.sh--password hush", "dump-hush", "dump"),
            ("dump.sh --key /hu+SH/4u", "dump-4u", "dump"),
            ("dump.sh password=hush", "dump-password-hush", "dump"),
            ("dump.sh hunter2pw", "dump-hunter2pw", "dump"),
            ("sh -c 'sshpass -p hush ssh db'", "sshpass-hush", "sshpass"),
            ("curl -u ann:hush https://h/", "curl-ann-hush", "curl"),
            ("curl https://ann:hush@h.org", "curl-ann-hush-h", "curl"),
            ("curl -s https://h.org/5f3a9c1e-77", "curl-5f3a9c1e-77", "curl"),
            ("post --webhook https://h.org/hush", "post-hush", "post"),
            ("sqlplus scott/hush@db", "sqlplus-hush-db", "sqlplus"),
            ("echo hush | kinit", "echo-hush", "echo"),
            ("KEY:hush dump", "key-hush-dump", "job"),
            ("PASSWORD hush dump", "password-hush", "job"),
            ("KEY= hush dump", "hush-dump", "job"),
            ("expdp system/hush full=y", "expdp-hush", "expdp"),
            ("dump.sh ann:hush2", "dump-ann-hush2", "dump"),
            ("dump.sh \u{2013}phush", "dump-phush", "dump"),
            ("curl -s http://h/cron/hUsH", "curl-hush", "curl"),
            ("KEY=\u{201c}a hush\u{201d} dump", "hush-dump", "job"),
            ("KEY=$(cat key) LANG= /bin/dump shop", "dump-shop", ""),
            ("KEY=$OTHER dump shop", "dump-shop", ""),
            ("php bin/console app:sync", "php-console", ""),
            ("KEY=hush", "key-hush", "job"),
            ("dump.sh --password=hush shop", "dump-shop", ""),
            ("php -f /var/www/cron.php", "php-cron", ""),
            ("rsync -a /srv/data db:", "rsync-data", ""),
            ("curl -s http://localhost:8080", "curl-localhost-8080", ""),
            ("curl -s https://ann:hush@h.org/tick", "curl-tick", ""),
            ("mail ann@example.org", "mail-ann-example", ""),
            ("rake db:clean", "rake-db-clean", ""),
            ("s3backup shop2024", "s3backup-shop2024", ""),
            ("php s3backup.php", "php-s3backup", ""),
        ] {
            let safe = if safe.is_empty() { former } else { safe };
            let found = [Naming::Former, Naming::Safe].map(|naming| name_of(command, naming));
            assert_eq!(found, [former, safe], "{command}");
        }
    }

    #[test]
    fn a_name_is_reserved_once() {
        let mut names = JobNames::default();
        let found = ["a", "a-3", "a", "a", "a-2"].map(|base| names.reserve(base));
        assert_eq!(found, ["a", "a-3", "a-2", "a-4", "a-2-2"]);
    }
}
