//! *Traps*: definitions that are valid, but whose runs would succeed and do something else than
//! their author has meant.
//!
//! A request or a file with a trap is refused. Released versions have stored such jobs, so these
//! still load, can be stored again, disabled or changed in other keys, and come back from a backup.

use serde_json::{Map, Value};

use bellwether_base::exec::SHELL_COMMANDS;
use bellwether_base::text::{nearest, quoted, shown_name};
use bellwether_base::time::Second;
use bellwether_cron::{civil, one_off_time};
use bellwether_json::compact::CompactObject;

use super::error::DefinitionError;
use super::fields::config::{CALLBACK_KEYS, REQUEST_KEYS};
use super::fields::part_names::shown_part;
use super::fields::process::{Executor, Shell};
use super::fields::recipient::CRONTAB_KEY;
use super::mask::command::masked;
use super::script::{bash_for, cut_pipe, cut_word};
use super::shell_words::{ShellSyntax, SyntaxKind, command_words, file_name, split};
use super::spec::reader::SpecReader;
use super::spec::{ALL_FIELDS, Spec};
use super::warnings::{same_meaning, unexpanded};
use crate::{NotificationKind, NotificationRule};

/// Interpreters for which `-c` does not mean that a script follows.
const WITHOUT_SCRIPT_OPTION: [&str; 12] = [
    "Rscript", "awk", "bun", "deno", "gawk", "lua", "node", "nodejs", "perl", "php", "ruby",
    "tclsh",
];
const FOR_OTHER_INTERPRETER: &str =
    "remove shell, name the interpreter in command, and give it the script as a file or in payload";

/// What a request says about the shell of its command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ShellKey {
    Given,
    Missing,
    /// It is missing in the form of Dkron, where that means no shell.
    Implied,
}

/// The traps in `spec` at `now`.
pub(super) fn of(spec: &Spec, shell: ShellKey, now: Second) -> Vec<DefinitionError> {
    let mut traps = of_values(spec);
    if shell == ShellKey::Missing
        && traps.iter().all(|trap| trap.field.as_deref() != Some("command"))
    {
        // 0.8.0 has stored words such as `#old` and `log.?`.
        traps.extend(unread_syntax(spec, |it| {
            !matches!(it.kind, SyntaxKind::Comment | SyntaxKind::Choice) || it.word == "#"
        }));
    }
    if spec.parent_job.is_empty() {
        traps.extend(excluded_time(spec, now));
    }
    traps
}

/// The traps that harm each run of a stored job.
pub fn lasting(spec: &Spec) -> Vec<DefinitionError> {
    let mut traps = of_values(spec);
    traps.extend(of_command(spec));
    traps
}

/// The lasting trap in the way that the shell of `spec` reads its command.
pub fn of_command(spec: &Spec) -> Option<DefinitionError> {
    if spec.executor != Executor::Shell {
        return None;
    }
    let shell = spec.shell.path()?;
    if spec.shell == Shell::Bash
        && let Some(trap) = cut_pipe(&spec.command)
    {
        return Some(trap);
    }
    // Cron has run it in the same way, and the reader of crontabs has its own warnings.
    let is_in_cron_dir = !spec.source_file.is_empty() && !spec.source_file.ends_with(".conf");
    if is_in_cron_dir || spec.metadata.contains_key(CRONTAB_KEY) {
        return None;
    }
    if !takes_script(shell) {
        let why = format!("this program runs no script after -c; {FOR_OTHER_INTERPRETER}");
        return Some(DefinitionError::new("shell", why));
    }
    cut_word(&spec.command, shell).map(|why| DefinitionError::new("command", why))
}

/// Why the command of `spec` is refused if it is new or changed.
pub(super) fn of_new_command(spec: &Spec, shell: ShellKey) -> Option<DefinitionError> {
    let unread = match shell {
        ShellKey::Given => None,
        ShellKey::Missing => unread_syntax(spec, |_| true),
        ShellKey::Implied => {
            let needs_names = command_words(&spec.command).is_ok_and(|words| words.needs_names());
            unread_syntax(spec, |it| match it.kind {
                SyntaxKind::Operator => true,
                SyntaxKind::Pattern | SyntaxKind::Choice => needs_names,
                SyntaxKind::Expansion | SyntaxKind::Comment | SyntaxKind::BuiltIn => false,
            })
        }
    };
    unread.or_else(|| of_command(spec))
}

fn of_values(spec: &Spec) -> Vec<DefinitionError> {
    let mut traps = Vec::new();
    traps.extend(missing_shell(spec));
    traps.extend(carriage_returns(spec));
    traps.extend(unread_interpreter(spec));
    traps.extend(misspelt_config_keys(spec));
    traps.extend(unreached_rule(spec));
    // A line that was moved from a crontab has had the same variables there.
    if !spec.metadata.contains_key(CRONTAB_KEY) {
        traps.extend(blank_in_variable(spec));
    }
    if spec.parent_job.is_empty() {
        traps.extend(schedule_of_aws(&spec.schedule));
    }
    traps
}

/// Whether the canonical form `stored` may have a [`lasting`] trap. This is much faster than
/// parsing it.
pub fn may_have_lasting(stored: &[u8]) -> bool {
    let has_any = |json: &[u8], signs: &[u8]| json.iter().any(|byte| signs.contains(byte));
    let is_unknown = |(key, _): (&[u8], &[u8])| {
        !REQUEST_KEYS.iter().chain(&CALLBACK_KEYS).any(|known| known.as_bytes() == key)
    };
    let mut spec = SpecReader::new(stored);
    if spec.schedule().json().contains(&b'?') {
        return true;
    }
    // In JSON, the end of a line begins with a backslash.
    let command = spec.command().json();
    let shell = spec.shell();
    let signs: &[u8] = match shell.json() {
        _ if shell.is_default() => b"<>&|;\\",
        b"\"bash\"" => b"|\\",
        _ => b"\\",
    };
    if str::from_utf8(shell.json()).is_ok_and(|path| !takes_script(path.trim_matches('"'))) {
        return true;
    }
    let is_cut = |[before, sign, after]: &[u8; 3]| {
        *sign == b'&' && !b" &>".contains(before) && !b" &>".contains(after)
    };
    has_any(command, signs)
        || command.array_windows().any(is_cut)
        || CompactObject(spec.executor_config().json()).pairs().any(is_unknown)
        || has_any(spec.env().json(), b" ")
        || !(spec.keep().is_default() || spec.notify().is_default())
}

/// Why each run of the job `spec` would succeed with a part of its work undone, if that is so.
pub fn missing_shell(spec: &Spec) -> Option<DefinitionError> {
    if spec.executor != Executor::Shell || spec.shell != Shell::None {
        return None;
    }
    // Notifications have this text, so it quotes no word: that may be the end of a password.
    let words = command_words(&spec.command).ok()?;
    let bash = bash_for(&spec.command);
    let why = if words.redirected_file().is_some() {
        format!("no shell reads it, so the redirection to a file has no effect; add shell = {bash}")
    } else if words.has_further_commands() {
        format!(
            "no shell reads it, so only its first program runs, with the other commands as \
             arguments; add shell = {bash}, or write them in quotes on one line if that is meant"
        )
    } else {
        return None;
    };
    Some(DefinitionError::new("command", why))
}

/// Whether `command` is refused unless its job has the key `shell`.
pub(super) fn needs_shell_key(command: &str) -> bool {
    command_words(command).is_ok_and(|words| !words.shell_syntax().is_empty())
}

/// The first word that `counts`, of those which only a shell would understand.
pub(super) fn unread_syntax(
    spec: &Spec,
    counts: impl Fn(&ShellSyntax<'_>) -> bool,
) -> Option<DefinitionError> {
    if spec.executor != Executor::Shell || spec.shell != Shell::None {
        return None;
    }
    let words = command_words(&spec.command).ok()?;
    let syntax = words.shell_syntax();
    let first = syntax.iter().find(|it| counts(it))?;
    // Without the comment, the redirections before it may be right.
    let comment = syntax.iter().find(|it| it.kind == SyntaxKind::Comment);
    let ShellSyntax { at, word, .. } = *comment.unwrap_or(first);
    let is_masked = split(&masked(&spec.command))
        .ok()
        .is_none_or(|shown| shown.get(at).is_none_or(|shown| shown != word));
    // The errors of a file go to the log.
    let word = if is_masked || may_be_secret(word) {
        format!("its word {}", at + 1)
    } else {
        quoted(word)
    };
    let bash = bash_for(&spec.command);
    let remedy = if comment.is_some() { "remove the comment, or add" } else { "add" };
    let why = format!(
        "no shell reads it, so the program gets {word} as it stands; {remedy} shell = {bash}, or \
         shell = false if that is meant"
    );
    Some(DefinitionError::new("command", why))
}

/// Whether `word` is not clearly a sign, a path, a pattern, a variable or a piece of a script.
fn may_be_secret(word: &str) -> bool {
    let lower = word.to_lowercase();
    let mut parts = word.split(|c: char| !c.is_alphanumeric());
    let is_random = |part: &str| {
        part.len() > 4 && part.contains(char::is_numeric) && part.contains(char::is_alphabetic)
    };
    let has_form =
        ["/", " ", ".*", "*.", "-*", "_*", ".?", "?.", ".[", "].", ".{", "$(", "${", "({"]
            .iter()
            .any(|sign| word.contains(sign))
            || !word.contains(char::is_alphanumeric)
            || SHELL_COMMANDS.contains(&word)
            || word.strip_prefix('#').is_some_and(|rest| rest.chars().all(char::is_lowercase))
            || word.strip_prefix('$').is_some_and(|rest| !rest.contains(char::is_lowercase));
    !has_form
        || parts.any(is_random)
        || ["identified", "key", "pass", "secret", "token"].iter().any(|it| lower.contains(it))
}

fn carriage_returns(spec: &Spec) -> Option<DefinitionError> {
    if spec.executor != Executor::Shell || spec.shell == Shell::None {
        return None;
    }
    let mut quotes = 0;
    let mut has_returns = false;
    for line in spec.command.split('\n') {
        // In a quoted text, such as a request for a server, it is meant.
        quotes += line.matches(['\'', '"']).count();
        has_returns |= line.ends_with('\r') && quotes % 2 == 0;
    }
    if !has_returns {
        return None;
    }
    let why = "its lines end in carriage returns, which the shell takes for a part of the words; \
               use Unix line ends";
    Some(DefinitionError::new("command", why))
}

/// A first line such as `#!/bin/bash -e`, which the shell of the job takes for a comment.
fn unread_interpreter(spec: &Spec) -> Option<DefinitionError> {
    let line = spec.command.strip_prefix("#!")?.lines().next()?;
    let shell = spec.shell.path()?;
    let mut words = line.split_whitespace().filter(|word| !word.ends_with("/env"));
    let program = words.next()?;
    let is_same = program.ends_with("sh") || file_name(shell) == file_name(program);
    if is_same && !words.any(|option| option.starts_with('-') && option.contains('e')) {
        return None;
    }
    let remedy = if takes_script(program) {
        "write set -e in its place, or name the interpreter in shell"
    } else {
        FOR_OTHER_INTERPRETER
    };
    Some(DefinitionError::new("command", format!("its line #! is only a comment; {remedy}")))
}

/// Whether the program at `path` may run the script after `-c`.
fn takes_script(path: &str) -> bool {
    let name = file_name(path);
    !WITHOUT_SCRIPT_OPTION.contains(&name.trim_end_matches(|c: char| c.is_numeric() || c == '.'))
}

fn blank_in_variable(spec: &Spec) -> Option<DefinitionError> {
    let has_blank = spec.env.keys().any(|name| name.contains(char::is_whitespace));
    has_blank.then(|| DefinitionError::new("env", "the name of a variable has a blank; remove it"))
}

/// Refuses a new value of a variable that only a shell would complete. This is for requests with
/// one job. A job file has a way to say that such a value is meant, so its reader decides.
///
/// # Errors
/// The first such variable that the `stored` job does not have.
pub fn check_paths(spec: &Spec, stored: Option<&Spec>) -> Result<(), DefinitionError> {
    for (name, value) in &spec.env {
        if stored.is_none_or(|stored| stored.env.get(name) != Some(value))
            && let Some(why) = unexpanded_path(value, spec)
        {
            let name = shown_name(shown_part("env", name, value));
            let why = format!("{why}; if it is meant, begin the command with env 'NAME=VALUE'");
            return Err(DefinitionError::new(format!("env.{name}"), why));
        }
    }
    Ok(())
}

/// Why the path in the `value` of a variable of `spec` would stay incomplete.
pub(super) fn unexpanded_path(value: &str, spec: &Spec) -> Option<String> {
    // A line that was moved from a crontab has had the same variables there.
    if !may_be_unexpanded_path(value) || spec.metadata.contains_key(CRONTAB_KEY) {
        return None;
    }
    unexpanded(value, spec)
}

/// Whether any job could have an [`unexpanded_path`] in this `value`.
pub(super) fn may_be_unexpanded_path(value: &str) -> bool {
    !value.contains(char::is_whitespace)
        && value.contains('/')
        && value.split(':').any(|part| part.starts_with(['$', '~']))
}

/// A rule that waits for more failures than the history keeps.
fn unreached_rule(spec: &Spec) -> Option<DefinitionError> {
    let is_unreached = |rule: &&NotificationRule| {
        rule.on.contains(&NotificationKind::Failure) && rule.after > spec.keep.max(1)
    };
    let after = spec.notify.iter().find(is_unreached)?.after;
    let why = format!("must be at least {after}, or notify.after would hide all failures");
    Some(DefinitionError::new("keep", why))
}

/// The keys among the `unknown` ones of a request that are meant to change what the job does.
pub(super) fn misspelt_keys(unknown: &Map<String, Value>) -> Vec<DefinitionError> {
    let mut traps = Vec::new();
    for (key, value) in unknown {
        if key.starts_with('_') || value.is_null() {
            continue;
        }
        // Tools put texts of their own beside a job, such as a `description`.
        let synonym = same_meaning(key).filter(|own| !matches!(*own, "note" | "metadata"));
        let keys = ALL_FIELDS.iter().map(|field| field.key);
        if let Some(meant) = synonym.or(nearest(key, keys)) {
            let why = format!("is not a key of a job; write {meant}");
            traps.push(DefinitionError::new(shown_name(key), why));
        }
    }
    traps
}

fn misspelt_config_keys(spec: &Spec) -> Vec<DefinitionError> {
    let mut traps = Vec::new();
    for (key, value) in &spec.executor_config {
        let mut known = Vec::from_iter(ALL_FIELDS.iter().filter_map(|field| field.dkron));
        if spec.executor == Executor::Http {
            known.extend(REQUEST_KEYS.into_iter().chain(CALLBACK_KEYS));
        }
        if value.is_empty() || key.starts_with('_') || known.contains(&key.as_str()) {
            continue;
        }
        let in_other_case = known.iter().copied().find(|it| it.eq_ignore_ascii_case(key));
        if let Some(meant) = in_other_case.or(nearest(key, known)) {
            let key = shown_name(shown_part("executor_config", key, value));
            let why = format!("would have no effect; write {meant}");
            traps.push(DefinitionError::new(format!("executor_config.{key}"), why));
        }
    }
    traps
}

/// AWS has six fields too: minute, hour, day, month, weekday and year. Its `?` for the day or the
/// weekday is then in the place of the hour or the month.
fn schedule_of_aws(schedule: &str) -> Option<DefinitionError> {
    let is_zone = |field: &&str| field.starts_with("TZ=") || field.starts_with("CRON_TZ=");
    let mut fields = schedule.split_whitespace().skip_while(is_zone);
    let [Some(minute), Some(hour), Some(day), Some(month), Some(weekday), Some(_), None] =
        std::array::from_fn(|_| fields.next())
    else {
        return None;
    };
    if day != "?" && weekday != "?" {
        return None;
    }
    let meant = quoted(&[minute, hour, day, month, weekday].join(" "));
    let has_number = weekday.contains(|c: char| c.is_ascii_digit());
    let names = if has_number { ", with names for the weekdays" } else { "" };
    let why = format!(
        "the first of six fields is the second, not the minute as in AWS; write {meant}{names}, \
         or else * in place of ?"
    );
    Some(DefinitionError::new("schedule", why))
}

/// A one-off time at which the job is not due. One that is long past stands for "never".
fn excluded_time(spec: &Spec, now: Second) -> Option<DefinitionError> {
    if spec.starts_at.is_none() && spec.expires_at.is_none() {
        return None;
    }
    let at = one_off_time(&spec.schedule)?;
    if !is_recent_one_off(at, now) {
        return None;
    }
    let is_after = bellwether_cron::is_after(spec.schedule.as_bytes());
    let (key, place) = if spec.expires_at.is_some_and(|expires| expires.second() < at) {
        ("expires_at", "before")
    } else if !is_after && spec.starts_at.is_some_and(|starts| at < starts.second()) {
        ("starts_at", "after")
    } else {
        return None;
    };
    let at = civil::format_utc(at.wall());
    let why = format!("is {place} {at}, the only due time, so the job would never run");
    Some(DefinitionError::new(key, why))
}

/// Whether the one-off time `at` is at most a day old, which is the longest `start_deadline`. The
/// cluster forgets an older one, and does not report it: that is probably an old definition, which
/// a tool has stored again.
pub fn is_recent_one_off(at: Second, now: Second) -> bool {
    now <= at.plus(86_400)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::context;
    use crate::{Draft, Mode};

    /// The first trap of a job with these `keys`.
    fn trap(keys: Value, stored: Option<&Spec>, mode: Mode) -> String {
        let mut job = json!({"name": "a"});
        if mode == Mode::Replace {
            job["schedule"] = "@daily".into();
            job["command"] = "true".into();
        }
        job.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
        let draft = Draft::parse(job.to_string().as_bytes()).unwrap();
        let job = draft.finish(stored, mode, None, &context()).unwrap();
        assert!(lasting(job.spec()).is_empty() || may_have_lasting(job.canonical()), "{keys}");
        let checked = job.check_traps(stored.map(Spec::to_bytes).as_deref());
        let checked = checked.and_then(|()| check_paths(job.spec(), stored));
        checked.err().map(|it| it.to_string()).unwrap_or_default()
    }

    #[test]
    fn the_syntax_of_a_shell_needs_the_key_and_a_list_needs_a_shell() {
        // The command, and whether it is refused without the key and with `shell = false`.
        for (command, wanted) in [
            ("rm -f old && ls keep", [true, true]),
            ("a | b", [true, true]),
            ("a; b", [true, true]),
            ("a & b", [true, true]),
            ("a\nb", [true, true]),
            ("dump > dump.sql", [true, true]),
            ("load < dump.sql", [true, true]),
            ("rm -f *.tmp", [true, false]),
            ("touch dump-$(hostname).sql", [true, false]),
            ("echo \"in ${HOME}\"", [true, false]),
            ("psql -c \"delete from a where b < '$DAY'\"", [true, false]),
            ("echo `date`", [true, false]),
            ("ls ~/x", [true, false]),
            ("rm /a/b?.log", [true, false]),
            ("rm /a/b[0-9].log", [true, false]),
            ("rm /a/{b,c}", [true, false]),
            ("sudo rm -f old?", [true, false]),
            ("prune logs/a[0-9] b", [true, false]),
            ("prune a.log.?", [true, false]),
            ("rm -f 'a.?' b.\\[1]", [false, false]),
            ("report .[0] task[1] a[b,c] ready? {a,b} [ a.php?b=c host/a?b=c", [false, false]),
            ("rsync -a db1::dumps/* db2:/srv/* /srv", [false, false]),
            ("journalctl --vacuum-time=1d -u shop@*", [false, false]),
            ("ls|wc", [true, false]),
            ("a&&b", [true, false]),
            ("sleep 5 &", [true, false]),
            ("backup # at night", [true, false]),
            ("rm -rf /srv/old #old cache", [true, false]),
            ("LANG=C sort x", [true, false]),
            ("cd /tmp", [true, false]),
            ("backup > /dev/null 2>&1", [false, false]),
            ("curl http://a/?b=*&c=~d#e", [false, false]),
            ("echo 'a; b' \"c | d\" e\\;f {} (x) g~ h$ i#j '#k'", [false, false]),
            ("find /a -name *.log -exec rm {} ;", [false, false]),
            ("rsync --exclude=*.tmp --include *.sql a b", [false, false]),
            ("bash -lc \"echo $HOME\"", [false, false]),
            ("docker exec db sh -c \"echo $HOME\"", [false, false]),
            ("ssh db1 rm /tmp/* && echo $HOME", [false, false]),
            ("dump\n  --all", [false, false]),
        ] {
            let found = [json!({"command": command}), json!({"command": command, "shell": false})]
                .map(|keys| trap(keys, None, Mode::Replace).starts_with("command: no shell"));
            assert_eq!(found, wanted, "{command}");
            let with_bash = trap(json!({"command": command, "shell": "bash"}), None, Mode::Replace);
            assert_eq!(with_bash.is_empty(), !command.contains("&c="), "{command}: {with_bash}");
        }
    }

    #[test]
    fn the_form_of_dkron_needs_the_key_only_where_it_cannot_work() {
        for (command, is_refused) in [
            ("java -cp /opt/lib/* Job", false),
            ("mongosh --eval \"db.a.find({b:{$lt:1}})\"", false),
            ("psql -c \"DO $$ BEGIN a; END $$\"", false),
            ("pg_dump -t public.* #1", false),
            ("rm -f '*'", false),
            ("rm -f /a/*.tmp", true),
            ("sudo -u ann /bin/cp a* b", true),
            ("a|b", true),
            ("a && b", true),
            ("a > b", true),
            ("a &", true),
        ] {
            let keys = json!({"command": null, "executor_config": {"command": command}});
            assert_eq!(!trap(keys, None, Mode::Replace).is_empty(), is_refused, "{command}");
        }
    }

    #[test]
    fn a_refusal_quotes_a_word_unless_it_may_be_secret() {
        for (command, wanted) in [
            ("java -cp /opt/lib/* Job", "\"/opt/lib/*\""),
            ("pg_dump -t public.*", "\"public.*\""),
            ("ls $HOME", "\"$HOME\""),
            ("login ann hunter$two", "its word 3"),
            ("login ann Xy7Qz9/a*", "its word 3"),
            ("mysql -pa/b$c", "its word 2"),
            ("psql -c \"alter user a password 'b$c'\"", "its word 3"),
        ] {
            let found = trap(json!({"command": command}), None, Mode::Replace);
            assert!(found.contains(wanted) && found.contains("shell = false"), "{found}");
        }
    }

    #[test]
    fn a_key_or_a_time_that_would_have_no_effect_is_a_trap() {
        let call = |key: &str| {
            let config = json!({"url": "http://a/", key: "b"});
            json!({"executor": "http", "executor_config": config})
        };
        let never = "@at 1990-01-01T00:00:00Z";
        let once =
            |key: &str, time: &str| json!({"schedule": "@at 2100-01-02T00:00:00Z", key: time});
        for (keys, wanted) in [
            (json!({"disable": true}), "disable: is not a key of a job; write disabled"),
            (json!({"enabled": false}), "write disabled"),
            (json!({"paused": true}), "write disabled"),
            (json!({"node": "db1"}), "write tags.node"),
            (json!({"command": "#!/usr/bin/env node\na", "shell": true}), "in payload"),
            (json!({"command": "a", "shell": "/usr/bin/php8.2"}), "shell: this program runs no"),
            (json!({"user": "ann"}), "write run_as_user"),
            (json!({"description": "a", "color": 1, "_tags": 1, "timout": null}), ""),
            (call("expectbody"), "executor_config.expectbody: would have no effect; write expectB"),
            (call("header"), "write headers"),
            (call("project"), ""),
            (json!({"command": "curl a?b&c", "shell": true}), "command: the shell cuts a word"),
            (json!({"command": "print(a&1)", "shell": "/bin/python3"}), ""),
            (json!({"command": "a | head"}), "add shell = /bin/bash"),
            (json!({"command": "a | head", "shell": "bash"}), "shell: with pipefail"),
            (json!({"command": "a | head; b | c", "shell": "bash"}), "command: with pipefail"),
            (json!({"command": "a | head; b | c", "shell": "/bin/bash"}), ""),
            (json!({"command": "a\r\nb", "shell": true}), "carriage returns"),
            (json!({"command": "printf 'a\r\nb'", "shell": true}), ""),
            (json!({"command": "#!/bin/bash -eu\na", "shell": true}), "write set -e"),
            (json!({"command": "#!/usr/bin/env python3\na", "shell": true}), "the interpreter"),
            (json!({"command": "#!/usr/bin/env python3\na", "shell": "/bin/python3"}), ""),
            (json!({"command": "#!/usr/bin/env bash\na", "shell": "bash"}), ""),
            (json!({"processors": {"files": {"logdir": "/a"}}}), "logdir: would have no effect"),
            (json!({"env": "A=1, B=2"}), "has a blank"),
            (json!({"executor_config": {"env": "HOSTS=a,b"}}), "a part has no \"=\""),
            (json!({"env": {"PATH": "/opt/bin:$PATH"}}), "env.PATH: \"$PATH\" is not expanded"),
            (json!({"env": {"DEST": "~/backup"}}), "env.DEST: \"~\" is not expanded"),
            (json!({"env": {"A:B": "$2y$10$a/b", "SCRIPT": "ls $HOME/a"}}), ""),
            (json!({"processors": {"files": {"log_dir": "logs"}}}), "an absolute path"),
            (json!({"keep": 1, "notify": {"mail": "a", "after": 2}}), "keep: must be at least 2"),
            (json!({"executor_config": {"mem_limit_kb": "1", "allowed_exitcodes": "0"}}), ""),
            (json!({"schedule": "0 12 * * ? *"}), "write \"0 12 * * ?\""),
            (json!({"schedule": "CRON_TZ=UTC 0 12 ? * 2 *"}), "with names for the weekdays"),
            (json!({"schedule": "0 0 12 * * ?"}), ""),
            (json!({"schedule": "0 0 12 ? * *"}), ""),
            (once("expires_at", "2100-01-01T00:00:00Z"), "expires_at: is before 2100-01-02"),
            (once("starts_at", "2100-01-03T00:00:00Z"), "starts_at: is after 2100-01-02"),
            (once("expires_at", "2100-01-02T00:00:00Z"), ""),
            (json!({"schedule": never, "starts_at": "2000-01-01T00:00:00Z"}), ""),
        ] {
            let found = trap(keys.clone(), None, Mode::Replace);
            assert!(
                found.contains(wanted) && found.is_empty() == wanted.is_empty(),
                "{keys}: {found}"
            );
        }
    }

    #[test]
    fn a_stored_job_with_a_trap_can_be_disabled_and_changed_in_other_keys() {
        for (command, keys, mode, is_refused) in [
            ("a && b", json!({"note": "c"}), Mode::Merge, false),
            ("rm *", json!({"note": "c"}), Mode::Merge, false),
            ("a && b", json!({"command": "a && b", "disabled": true}), Mode::Replace, false),
            ("rm *", json!({"command": "rm *", "disabled": true}), Mode::Replace, false),
            ("a && b", json!({"command": "a && b", "version": 1}), Mode::Replace, false),
            ("a && b", json!({"command": "a && b"}), Mode::Replace, false),
            ("a && b", json!({"command": "a && c"}), Mode::Replace, true),
            ("rm *", json!({"command": "rm *"}), Mode::Replace, true),
            ("a && b", json!({"command": "a && c"}), Mode::Merge, true),
            ("rm a", json!({"command": "rm *"}), Mode::Merge, true),
            ("post #ops", json!({"command": "post #ops"}), Mode::Replace, false),
            ("post #ops", json!({"command": "post #dev"}), Mode::Replace, true),
            ("a && b", json!({"disable": true}), Mode::Merge, true),
        ] {
            let schedule = "@daily".into();
            let stored =
                Spec { name: "a".into(), schedule, command: command.into(), ..Spec::default() };
            let found = trap(keys.clone(), Some(&stored), mode);
            assert_eq!(!found.is_empty(), is_refused, "{command}: {keys}: {found}");
        }
    }
}
