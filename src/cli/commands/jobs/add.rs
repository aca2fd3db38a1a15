//! `bellwether add`: creates a job from one command line.

use std::process::ExitCode;

use serde_json::{Map, Value};

use bellwether_api::ErrorCode;
use bellwether_api_types::types::Job;
use bellwether_base::text::{escape_control, quoted};
use bellwether_job::fields::process::BASH;
use bellwether_job::format::file;
use bellwether_job::script::bash_for;
use bellwether_job::shell_words::{SyntaxKind, command_words, file_name, shell_word};

use crate::client::ApiRequest;
use crate::client::failure::Failure;
use crate::command::{CommandLine, Kind};
use crate::commands::common::changes::next_run;
use crate::commands::common::states::user_of;
use crate::context::CliContext;

/// The programs for whose arguments `*` and `$` are usual.
const WITH_OWN_SYNTAX: [&str; 9] =
    ["awk", "egrep", "flock", "gawk", "grep", "jq", "perl", "php", "sed"];

pub(crate) fn add(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let job = definition(cx.line).map_err(Failure::usage)?;
    let name = escape_control(cx.line.arg(0));
    let request = ApiRequest::post("/v1/jobs").json(&job).header("If-None-Match", "*".into());
    match cx.client.fetch(request) {
        Err(failure) if failure.is(ErrorCode::VersionMismatch) => {
            return Err(Failure::refused(format!(
                "there is a job {name} already; to change it: bellwether job edit {name}"
            )));
        }
        stored => report(cx, &stored?, "was added", "add")?,
    }
    if !cx.line.has("shell") && job["shell"] == BASH {
        log::info!(
            "{name} gets shell = {BASH}, because a reader in its pipe stops early; as at a \
             prompt, only the last command of a pipe then counts"
        );
    }
    if !cx.line.is_dry_run()
        && let Some(user) = user_of(cx, cx.line.arg(0))
    {
        log::info!("{name} runs as the user {user}");
    }
    Ok(ExitCode::SUCCESS)
}

/// The job that the arguments and options of `add` define.
fn definition(line: &CommandLine) -> Result<Value, String> {
    let mut keys = Map::new();
    keys.insert("name".into(), line.arg(0).into());
    keys.insert("schedule".into(), line.arg(1).into());
    let words = line.args.get(2..).unwrap_or_default();
    let command = command(words);
    keys.insert("command".into(), command.as_str().into());
    for (option, value) in &line.options {
        let Some(key) = option.job_key else { continue };
        if key == "processors"
            && let Some((name, options)) = processor(value)
        {
            // This refuses a name that is given twice.
            file::add(&mut keys, &format!("{key}.{name}"), "{}".into())?;
            keys[key][name] = options.into();
            continue;
        }
        let is_part = option.kind == Kind::Part && !value.starts_with(['{', '[']);
        let (key, value) = match value.split_once('=') {
            _ if option.value.is_none() => (key.to_owned(), "true"),
            Some((part, value)) if is_part => (format!("{key}.{part}"), value),
            None if is_part && (key, value.as_str()) != ("notify", "none") => {
                return Err(format!("--{}: must be KEY=VALUE", option.name));
            }
            _ => (key.to_owned(), value.as_str()),
        };
        file::add(&mut keys, &key, value.to_owned())?;
    }
    check_schedule(line)?;
    check_operators(words)?;
    if !line.option("shell").is_some_and(|shell| shell.eq_ignore_ascii_case("false")) {
        check_expansions(words)?;
    }
    let has_command = line.args.len() > 2;
    if let Some(url) = line.option("url") {
        if has_command {
            return Err(format!(
                "COMMAND cannot be used with --url; remove {}, or quote a schedule that has spaces",
                quoted(line.arg(2))
            ));
        }
        if *keys.entry("executor").or_insert("http".into()) != "http" {
            return Err("--url can only be used with the executor http".into());
        }
        file::add(&mut keys, "executor_config.url", url.to_owned())?;
    }
    if keys.contains_key("unit") {
        return Ok(keys.into());
    }
    if has_command {
        keys.entry("shell").or_insert(bash_for(&command).into());
    } else if keys.get("executor").is_none_or(|executor| executor == "shell") {
        return Err("COMMAND is missing; give it after --, or give --url or --unit".into());
    }
    Ok(keys.into())
}

/// Finds a missing schedule, and the command of a child job in the place of one.
fn check_schedule(line: &CommandLine) -> Result<(), String> {
    let schedule = line.arg(1).trim();
    let is_child = line.option("parent-job").is_some_and(|parent| !parent.is_empty());
    if !is_child && schedule.is_empty() {
        return Err("SCHEDULE is missing; give it after NAME, or give --parent-job".into());
    }
    if is_child && !schedule.is_empty() && bellwether_cron::parse(schedule).is_err() {
        return Err(format!(
            "{} is not a schedule; a child job needs none, but -- before its COMMAND",
            quoted(schedule)
        ));
    }
    Ok(())
}

/// A processor that is given as `NAME`, or as `NAME=OBJECT` with its options.
fn processor(text: &str) -> Option<(&str, Map<String, Value>)> {
    let (name, options) = text.split_once('=').unwrap_or((text, "{}"));
    if name.is_empty() || !name.chars().all(char::is_alphanumeric) {
        return None;
    }
    Some((name, serde_json::from_str(options).ok()?))
}

/// Refuses a sign of the shell that is a word of its own. [`command`] would quote it.
fn check_operators(words: &[String]) -> Result<(), String> {
    let is_remote = words.first().is_some_and(|program| program.ends_with("ssh"));
    for [before, word] in words.array_windows() {
        // After an option, `|` may be a separator.
        let is_value = before.len() == 2 && before.starts_with('-') && word == "|";
        if ["&&", "||", "|", ">", ">>"].contains(&word.as_str()) && !is_value && !is_remote {
            let sign = quoted(word);
            return Err(format!("{sign} would be an argument; put the whole COMMAND in quotes"));
        }
    }
    Ok(())
}

/// Refuses one of several words that a shell is meant to expand. [`command`] would quote it.
fn check_expansions(words: &[String]) -> Result<(), String> {
    let has_own_syntax = |word: &String| WITH_OWN_SYNTAX.contains(&file_name(word));
    if words.len() < 2 || words.iter().any(has_own_syntax) {
        return Ok(());
    }
    let script = Vec::from_iter(words.iter().map(|word| left_to_shell(word))).join(" ");
    let Ok(read) = command_words(&script) else { return Ok(()) };
    for syntax in read.shell_syntax() {
        if matches!(syntax.kind, SyntaxKind::Pattern | SyntaxKind::Choice | SyntaxKind::Expansion) {
            return Err(format!(
                "{} would not be expanded; give the whole COMMAND as one word, in quotes, or add \
                 --shell false if that is meant",
                quoted(syntax.word)
            ));
        }
    }
    Ok(())
}

/// `word` with only the quotes that keep it one word. `$1` and `$lt` are left to the program.
fn left_to_shell(word: &str) -> String {
    let mut escaped = String::new();
    for (at, c) in word.char_indices() {
        let begins_variable = |c: char| c.is_ascii_uppercase() || "({".contains(c);
        if "\"\\".contains(c) || (c == '$' && !word[at + 1..].starts_with(begins_variable)) {
            escaped.push('\\');
        }
        escaped.push(c);
    }
    let is_one = !word.is_empty() && !word.contains(|c: char| " \t\r\n'|&;<>".contains(c));
    if is_one { escaped } else { format!("\"{escaped}\"") }
}

/// The words after `--` as one shell command. A single word is the command as it stands.
fn command(words: &[String]) -> String {
    match words {
        [script] => script.clone(),
        words => words.iter().map(|word| shell_word(word)).collect::<Vec<_>>().join(" "),
    }
}

/// Reports a stored job, with the warnings of the agent and the next run.
fn report(cx: &CliContext<'_>, job: &Job, done: &str, planned: &str) -> Result<(), Failure> {
    let name = &job.name;
    for warning in &job.totals.warnings {
        log::warn!("{name}: {warning}");
    }
    let next = next_run(cx, job);
    cx.report(&format!("{name} {done}{next}"), &format!("{planned} {name}{next}"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use bellwether_job::ALL_FIELDS;

    use super::*;
    use crate::tests::command_line;

    #[test]
    fn a_sign_of_the_shell_is_no_word_of_its_own() {
        for (command, is_refused) in [
            ("dump && upload", true),
            ("dump --all | gzip", true),
            ("dump > file", true),
            ("cut -d | file", false),
            ("ssh db1 dump && upload", false),
            ("find -exec rm {} ;", false),
        ] {
            let words = Vec::from_iter(command.split(' ').map(str::to_owned));
            assert_eq!(check_operators(&words).is_err(), is_refused, "{command}");
        }
    }

    #[test]
    fn a_pattern_or_a_variable_is_not_one_of_several_words() {
        for (words, is_refused) in [
            (&["rm", "-f", "/srv/*.tmp"][..], true),
            (&["touch", "dump-$(date +%F)"], true),
            (&["tar", "-czf", "a.tgz", "$HOME"], true),
            (&["ls", "~/a"], true),
            (&["rm -f /srv/*.tmp"], false),
            (&["find", "/srv", "-name", "*.tmp", "-delete"], false),
            (&["psql", "-c", "select * from a where b = $1; -- it's \"\\"], false),
            (&["mongosh", "--eval", "db.a.find({b:{$lt:1}})", ""], false),
            (&["sh", "-c", "rm $HOME/*"], false),
            (&["/bin/awk", "{print $NF}"], false),
            (&["ssh", "db1", "rm", "/srv/*"], false),
        ] {
            let words = Vec::from_iter(words.iter().map(|word| (*word).to_owned()));
            assert_eq!(check_expansions(&words).is_err(), is_refused, "{words:?}");
        }
    }

    #[test]
    fn the_words_after_two_dashes_are_one_command() {
        for (words, wanted) in [
            (&["pg_dump shop | gzip > /srv/shop.gz"][..], "pg_dump shop | gzip > /srv/shop.gz"),
            (&["tar", "-czf", "/srv/a b.tgz", "/home"], "tar -czf '/srv/a b.tgz' /home"),
            (&["echo", "it's", ""], "echo 'it'\\''s' ''"),
        ] {
            let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
            assert_eq!(command(&words), wanted);
        }
    }

    #[test]
    fn options_of_add_are_keys_of_the_job() {
        for (options, key, wanted) in [
            ("--timeout 5m", "timeout", json!("5m")),
            ("--retries=3", "retries", json!(3)),
            ("--disabled", "disabled", json!(true)),
            ("--user ann", "run_as_user", json!("ann")),
            ("--run-as-user ann", "run_as_user", json!("ann")),
            ("--run_on any", "run_on", json!("any")),
            ("--shell false", "shell", json!(false)),
            ("--note a=b", "note", json!("a=b")),
            ("--env A=1=2 --env.B 3 --env.C=", "env", json!({"A": "1=2", "B": "3", "C": ""})),
            (r#"--tags {"a":"b=c"}"#, "tags", json!({"a": "b=c"})),
            ("--notify mail=a@b", "notify", json!({"mail": "a@b"})),
            (
                "--processors syslog --processors log={}",
                "processors",
                json!({"syslog": {}, "log": {}}),
            ),
            ("--processors files.log_dir=/a", "processors", json!({"files": {"log_dir": "/a"}})),
            (
                r#"--processors files={"log_dir":"/a"}"#,
                "processors",
                json!({"files": {"log_dir": "/a"}}),
            ),
            ("--notify none", "notify", json!("none")),
            ("-- df -h --dry-run", "command", json!("df -h --dry-run x")),
        ] {
            let job = definition(&command_line(&format!("add a @daily {options} x"))).unwrap();
            assert_eq!(job[key], wanted, "{options}");
        }
        let line = command_line("add a @daily x");
        let plain = definition(&line).unwrap();
        let settable = ALL_FIELDS.iter().filter(|field| !field.is_set_by_node);
        for key in settable.map(|field| field.key).filter(|key| plain.get(key).is_none()) {
            assert!(line.command.options().any(|option| option.job_key == Some(key)), "{key}");
        }
    }
}
