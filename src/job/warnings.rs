//! Warnings about valid definitions that probably don't do what their author wants.
//!
//! Some are about a request, such as an unknown key. The others hold as long as the definition
//! stays as it is. Responses compute those from the stored bytes, so they are never stored.

use serde_json::{Map, Value};

use bellwether_base::english::{counted, did_you_mean};
use bellwether_base::exec::RunLimits;
use bellwether_base::exec::secret::DIRECTORY_VARIABLE;
use bellwether_base::text::{character, quoted, shown_name};

use super::fields::config::{CALLBACK_KEYS, HEADERS, REQUEST_KEYS, URL};
use super::fields::http;
use super::fields::mailbox::mailboxes;
use super::fields::part_names::shown_part;
use super::fields::policy::{Catchup, Concurrency, RunOn};
use super::fields::process::{Executor, RUN_VARIABLES, Shell};
use super::fields::request::has_header;
use super::fields::value::{MASK, Texts};
use super::shell_words::{command_words, file_name};
use super::spec::reader::SpecReader;
use super::spec::{FEW_RETRIES_MAX, NEW_JOB, Spec};

/// Most warnings about one job. The last one then gives the number of the others.
pub const WARNINGS_MAX: usize = 32;
/// Longest warning, in characters.
pub const WARNING_MAX_CHARS: usize = 400;

/// The warning about a schedule without a future due time.
pub const NEVER_FIRES: &str = "schedule: it never fires from now on";

/// What other schedulers call a key, in lower case and without signs, and the key of a job.
const OTHER_KEYS: [(&[&str], &str); 14] = [
    (&["active", "enable", "enabled", "pause", "paused", "suspend", "suspended"], "disabled"),
    (&["args", "cmd", "exec", "run", "script"], "command"),
    (&["concurrencypolicy", "overlap"], "concurrency"),
    (&["credentials", "loadcredential"], "secrets"),
    (&["cron", "crontab", "interval"], "schedule"),
    (&["description"], "note"),
    (&["dir", "directory", "workdir", "workingdir", "workingdirectory"], "cwd"),
    (&["environment"], "env"),
    (&["labels"], "metadata"),
    (&["flock", "mutex", "pool", "semaphore"], "lock"),
    (&["maxretries", "retry"], "retries"),
    (&["node", "nodes"], "tags.node"),
    (&["tz"], "timezone"),
    (&["user", "username"], "run_as_user"),
];

/// Variables that each process has.
const STANDARD_VARIABLES: [&str; 7] = ["HOME", "LANG", "LOGNAME", "PATH", "PWD", "SHELL", "USER"];

/// A function that returns whether a registered node can run jobs with these tags, which have their
/// stored form.
pub type TagLookup<'a> = &'a dyn Fn(&[u8]) -> bool;

/// Limits the number and the length of `warnings`, and removes repeated ones.
pub fn limited(warnings: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut kept = Vec::<String>::new();
    let mut more = 0;
    for mut warning in warnings {
        if let Some((end, _)) = warning.char_indices().nth(WARNING_MAX_CHARS) {
            warning.truncate(end);
        }
        if kept.contains(&warning) {
            continue;
        }
        if kept.len() < WARNINGS_MAX {
            kept.push(warning);
        } else {
            more += 1;
        }
    }
    if more > 0 {
        kept[WARNINGS_MAX - 1] = format!("there are {} more warnings", more + 1);
    }
    kept
}

/// The warnings that hold as long as the definition with the canonical form `stored` does.
///
/// Lists call this for every job, so it parses only values that may need a warning.
pub fn lasting(stored: &[u8], has_node: TagLookup<'_>) -> Vec<String> {
    let mut spec = SpecReader::new(stored);
    let command = spec.command();
    let shell = spec.shell();
    let tags = spec.tags();
    let mut warnings = Vec::new();
    if may_need_warning(command.json())
        && spec.executor().try_get() == Some(Executor::Shell)
        && let Some(command) = command.try_get()
    {
        warnings.extend(about_command(&command, &shell.get()));
    }
    if !tags.is_default() && !has_node(tags.json()) {
        warnings.push(about_tags(&tags.get()));
    }
    warnings
}

/// Whether the command, which may be in JSON, has anything that [`about_command`] warns of.
fn may_need_warning(command: &[u8]) -> bool {
    !command.is_ascii() || command.contains(&b'>')
}

/// The warnings about a command that `shell` reads.
pub(super) fn about_command(command: &str, shell: &Shell) -> Vec<String> {
    if !may_need_warning(command.as_bytes()) {
        return Vec::new();
    }
    let Ok(words) = command_words(command) else { return Vec::new() };
    // The warnings of a file go to the log, which does not have the command.
    let deceptive = words.deceptive().map(|(c, _)| {
        let c = character(c);
        format!("command: it has {c}; write a plain character instead, or put the word in quotes")
    });
    let mut warnings = Vec::new();
    if let Some(shell) = shell.path() {
        for warning in about_redirections(command, shell) {
            warnings.push(format!("command: {warning}"));
        }
    }
    warnings.extend(deceptive);
    warnings
}

/// The warnings about redirections that go wrong in `script`, which the program at `shell` reads.
pub fn about_redirections(script: &str, shell: &str) -> Vec<&'static str> {
    let mut warnings = Vec::new();
    let may_be_dash = matches!(file_name(shell), "sh" | "dash");
    if may_be_dash && command_words(script).is_ok_and(|words| words.redirects_like_bash()) {
        warnings.push(
            "in dash, the /bin/sh of Debian, &> puts the command in the background, so that its \
             exit code is lost; write >FILE 2>&1, or use bash",
        );
    }
    if script.contains('>') && script.contains("/proc/1/fd/") {
        warnings.push(
            "a job may not write to /proc/1/fd if the agent is process 1, and its command then \
             does not start; for the log of a container, use processors.log",
        );
    }
    warnings
}

fn about_tags(tags: &Texts) -> String {
    let tags: Vec<String> = tags.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let tags = quoted(&tags.join(" "));
    format!("tags: the job can't run, because no registered node that runs jobs has {tags}")
}

/// The warnings about values that a request sets and that have no effect. `unknown` are the keys of
/// the request that no job has.
pub(super) fn about_request(spec: &Spec, unknown: &Map<String, Value>) -> Vec<String> {
    let mut warnings: Vec<String> = Vec::new();
    for key in unknown.keys() {
        let suggestion = did_you_mean(same_meaning(key));
        let key = shown_name(key);
        warnings.push(format!("{key}: is ignored, because no job has this key{suggestion}"));
    }
    let mut request = Vec::new();
    if spec.executor == Executor::Http {
        request.extend(REQUEST_KEYS.into_iter().chain(CALLBACK_KEYS));
    }
    let is_unused =
        |(key, value): &(&String, &String)| !value.is_empty() && !request.contains(&key.as_str());
    for (key, value) in spec.executor_config.iter().filter(is_unused) {
        let suggestion = did_you_mean(same_meaning(key));
        let key = shown_name(shown_part("executor_config", key, value));
        warnings.push(format!("executor_config.{key}: is kept, but has no effect{suggestion}"));
    }
    let unusable = mailboxes(&spec.owner_email).filter_map(Result::err);
    warnings.extend(unusable.map(|why| format!("owner_email: {why}")));
    warnings
}

/// The warnings about valid values that do nothing, or something else than they seem to. `nodes` is
/// the number of nodes that run jobs.
pub(super) fn about_values(spec: &Spec, nodes: usize) -> Vec<String> {
    let has_backoff = spec.retry_backoff != NEW_JOB.retry_backoff;
    let has_max = spec.catchup_max != NEW_JOB.catchup_max;
    let has_command = spec.executor == Executor::Http && !spec.command.is_empty();
    let mut warnings = Vec::new();
    for (key, is_unused, needed) in [
        ("command", has_command, "\"executor\": \"shell\""),
        ("catchup_max", has_max && spec.catchup != Catchup::All, "\"catchup\": \"all\""),
        (
            "catchup_window",
            spec.catchup_window.is_some() && spec.catchup == Catchup::Skip,
            "another value of catchup",
        ),
        (
            "queue_max",
            spec.queue_max > 1 && spec.concurrency != Concurrency::Queue,
            "\"concurrency\": \"queue\"",
        ),
        ("retry_backoff", has_backoff && spec.retries == 0, "retries"),
    ] {
        if is_unused {
            warnings.push(format!("{key}: has no effect without {needed}"));
        }
    }
    for (key, is_unused) in spec.unused_lock_keys(&NEW_JOB) {
        if is_unused {
            warnings.push(format!("{key}: has no effect without lock"));
        }
    }
    warnings.extend(about_retries(spec).map(str::to_owned));
    if spec.executor == Executor::Http {
        warnings.extend(about_http(spec));
    }
    for (name, value) in &spec.env {
        if RUN_VARIABLES.contains(&name.as_str()) {
            warnings.push(format!("env.{name}: has no effect, because the agent sets it"));
        }
        if name.contains(':') {
            warnings.push(format!("env.{MASK}: the name has \":\"; is \"=\" meant?"));
        }
        let name = shown_name(shown_part("env", name, value));
        warnings.extend(unexpanded(value, spec).map(|what| format!("env.{name}: {what}")));
    }
    warnings.extend(unexpanded(&spec.cwd, spec).map(|what| format!("cwd: {what}")));
    if !spec.secrets.0.is_empty() && !spec.processors.files.is_empty() {
        let why =
            "secrets are not masked in these files, so only the user of the job may read them";
        warnings.push(format!("processors.files: {why}"));
    }
    if spec.limits.run != RunLimits::default() && opens_login(&spec.command) {
        let why = "su and runuser -l may move the command out of the cgroup of the run, and so \
                   out of total_memory, cpu_percent and tasks; use run_as_user instead";
        warnings.push(format!("limits: {why}"));
    }
    if let RunOn::Count(count) = spec.run_on {
        let is_more = nodes > 0 && usize::try_from(count).is_ok_and(|count| count > nodes);
        if is_more {
            let nodes = counted(nodes, "node");
            warnings.push(format!("run_on: is {count}, but the job can run on at most {nodes}"));
        }
    }
    warnings
}

/// Warns of retries that can hold up other runs for hours.
fn about_retries(spec: &Spec) -> Option<&'static str> {
    if spec.retries <= FEW_RETRIES_MAX || spec.lock.is_empty() {
        return None;
    }
    Some("retries: more than 10 can take hours, and the run keeps its lock meanwhile")
}

/// The warnings about a request that its receiver will probably misread.
fn about_http(spec: &Spec) -> Vec<String> {
    let mut warnings = Vec::new();
    let body = http::body(spec);
    for (key, text) in
        [(URL, http::get(spec, URL)), (HEADERS, http::get(spec, HEADERS)), ("body", body)]
    {
        if let Some(variable) = variable_in(text, spec) {
            warnings.push(format!(
                "executor_config.{key}: \"{variable}\" is not expanded; write the value, or put a \
                 secret into a header with secrets"
            ));
        }
    }
    if body.trim_start().starts_with(['{', '['])
        && !has_header(spec, "content-type")
        && serde_json::from_str::<Value>(body).is_ok()
    {
        let remedy = "add \"Content-Type: application/json\"";
        warnings.push(format!("executor_config.headers: the JSON body has no type; {remedy}"));
    }
    warnings
}

/// Whether `command` may open a login session, to which `pam_systemd` gives a cgroup.
fn opens_login(command: &str) -> bool {
    let words: Vec<&str> = command.split([' ', '\t', '\n', ';', '&', '|', '(']).collect();
    let has = |names: &[&str]| words.iter().any(|word| names.contains(&file_name(word)));
    has(&["su"]) || has(&["runuser"]) && has(&["-", "-l", "--login"])
}

/// The first variable in `text`, with its `$`. Other words after a `$` may be part of a password.
fn variable_in(text: &str, spec: &Spec) -> Option<String> {
    let is_known = |name: &str| {
        STANDARD_VARIABLES.contains(&name)
            || name == DIRECTORY_VARIABLE
            || spec.env.contains_key(name)
            || spec.secrets.has_variable(name)
    };
    text.split('$').skip(1).find_map(|rest| {
        let rest = rest.strip_prefix('{').unwrap_or(rest);
        let end = rest.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        let name = &rest[..end.unwrap_or(rest.len())];
        is_known(name).then(|| format!("${name}"))
    })
}

/// Warns of a variable in `text` that only a shell would replace by its value, as in
/// `$PATH:/opt/bin`.
pub(super) fn unexpanded(text: &str, spec: &Spec) -> Option<String> {
    let what = match variable_in(text, spec) {
        // Its value differs from run to run.
        Some(variable) if variable[1..] == *DIRECTORY_VARIABLE => {
            let remedy = "use it in command instead, with shell = bash";
            return Some(format!("\"{variable}\" is not expanded; {remedy}"));
        }
        Some(variable) => variable,
        None if text == "~" || text.starts_with("~/") => "~".to_owned(),
        None => return None,
    };
    Some(format!("\"{what}\" is not expanded; write the whole value"))
}

/// The key of a job for what other schedulers call `key`.
pub(super) fn same_meaning(key: &str) -> Option<&'static str> {
    let mut key = key.to_ascii_lowercase();
    key.retain(|c| c.is_ascii_alphanumeric());
    OTHER_KEYS.iter().find(|(others, _)| others.contains(&&*key)).map(|(_, own)| *own)
}

/// Warns that a job leaves `run_on` to the default, if that makes a difference.
pub(super) fn about_nodes(default: RunOn, nodes: usize) -> Option<String> {
    let (runs, other) = match default {
        RunOn::All => ("each of the", "\"run_on\": \"any\" runs it on one"),
        RunOn::Any | RunOn::Count(_) | RunOn::Parent => {
            ("one of the", "\"run_on\": \"all\" runs it on each")
        }
    };
    if nodes <= 1 {
        return None;
    }
    Some(format!("run_on: is not set, so the job runs on {runs} {nodes} nodes; {other}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Shell;

    #[test]
    fn characters_that_deceive_get_a_warning() {
        let deceptive = |what: &str| {
            let end = "write a plain character instead, or put the word in quotes";
            vec![format!("command: it has {what}; {end}")]
        };
        for (command, wanted) in [
            ("echo 'a; b' \"c | d\" e\\;f {} (x)", vec![]),
            ("curl http://a/#top -d a=1", vec![]),
            ("cdrecord cd", vec![]),
            ("ls \u{2013}l", deceptive("'–' (U+2013)")),
            ("echo \u{201c}a b\u{201d}", deceptive("'“' (U+201C)")),
            ("ls\u{a0}-l", deceptive("'\\u{a0}'")),
            ("echo été 日本 \u{2014} it\u{2019}s '\u{2013}l'", vec![]),
            ("a\r\n", vec![]),
            ("echo a\n", vec![]),
            ("echo a \\\n  b", vec![]),
        ] {
            assert_eq!(about_command(command, &Shell::None), wanted, "{command:?}");
        }
        for (command, wanted) in
            [("cd /tmp && ls $HOME > x", vec![]), ("ls | wc \u{2013}l", deceptive("'–' (U+2013)"))]
        {
            assert_eq!(about_command(command, &Shell::Standard), wanted, "{command:?}");
        }
    }

    #[test]
    fn a_redirection_that_goes_wrong_gets_a_warning() {
        let at = |path: &str| Shell::At(path.into());
        for (command, shell, wanted) in [
            ("backup &> b.log", Shell::Standard, "exit code is lost"),
            ("backup&>>\"$LOG\"", at("/usr/bin/dash"), "exit code is lost"),
            ("backup &> b.log", at("/bin/bash"), ""),
            ("bash -c 'backup &> b.log'", Shell::Standard, ""),
            ("bash -c \"$HOME/backup &> b.log\"", Shell::Standard, ""),
            ("backup >b.log 2>&1 && b", Shell::Standard, ""),
            ("backup > /proc/1/fd/1 2>/proc/1/fd/2", at("/bin/bash"), "processors.log"),
            ("ls /proc/1/fd/", Shell::Standard, ""),
        ] {
            let spec = Spec { command: command.into(), shell, ..Spec::default() };
            let warnings = lasting(&spec.to_bytes(), &|_| true);
            assert_eq!(warnings.len(), usize::from(!wanted.is_empty()), "{command}");
            assert!(warnings.concat().contains(wanted), "{command}: {warnings:?}");
        }
    }

    #[test]
    fn lasting_warnings_are_computed_from_the_stored_bytes() {
        let spec = |command: &str, shell, tag: &str| {
            let tags = tag.split_once('=').map(|(key, value)| (key.into(), value.into()));
            let name = "a".into();
            let command = command.into();
            let shell = if shell { Shell::Standard } else { Shell::None };
            Spec { name, command, shell, tags: tags.into_iter().collect(), ..Spec::default() }
        };
        let has_node = |tags: &[u8]| tags == br#"{"dc":"north"}"#;
        for (spec, wanted) in [
            (spec("true", false, ""), ""),
            (spec("a | b", true, "dc=north"), ""),
            (spec("a | b", false, ""), ""),
            (spec("true", false, "dc=south"), "tags"),
            (spec("a &> b", true, "role=web:2"), "command tags"),
        ] {
            let warnings = lasting(&spec.to_bytes(), &has_node);
            let keys: Vec<&str> =
                warnings.iter().filter_map(|w| Some(w.split_once(':')?.0)).collect();
            assert_eq!(keys.join(" "), wanted, "{warnings:?}");
        }
        assert!(lasting(b"no object", &|_| true).is_empty());
    }

    #[test]
    fn the_number_and_the_length_of_warnings_are_limited() {
        let warnings = |count: usize| (0..count).map(|number| format!("number {number}"));
        assert_eq!(limited(warnings(WARNINGS_MAX)).len(), WARNINGS_MAX);
        let most = limited(warnings(WARNINGS_MAX + 1));
        assert_eq!(most.len(), WARNINGS_MAX);
        assert_eq!(most[WARNINGS_MAX - 1], "there are 2 more warnings");
        assert_eq!(limited(["a".to_owned(), "a".to_owned()]), ["a"]);
        let long = limited(["é".repeat(WARNING_MAX_CHARS + 1)]);
        assert_eq!(long, ["é".repeat(WARNING_MAX_CHARS)]);
    }

    #[test]
    fn many_retries_get_a_warning_if_they_hold_up_other_runs() {
        for (retries, lock, concurrency, wanted) in [
            (10, "a", Concurrency::Forbid, 0),
            (11, "", Concurrency::Allow, 0),
            (11, "a", Concurrency::Allow, 1),
            (11, "", Concurrency::Forbid, 0),
        ] {
            let spec = Spec { retries, lock: lock.into(), concurrency, ..NEW_JOB.clone() };
            assert_eq!(about_values(&spec, 1).len(), wanted, "{retries} {lock} {concurrency:?}");
        }
    }
}
