//! The commands that add, show, export, enable, disable and delete jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use serde_json::{Map, Value, json};

use bellwether_api::ErrorCode;
use bellwether_api::types::{Job, JobStateName, JobVersion, NotifyResult, PauseState};
use bellwether_base::text::escape_control;
use bellwether_base::time::Wall;
use bellwether_cron::civil;
use bellwether_job::Feature;
use bellwether_job::format::file;
use bellwether_sys::clock;

use super::edit::as_file;
use super::list::{STATE_FIELDS, job_row, last_outcome};
use super::silence::{Ending, change, change_job, period, planned, until};
use crate::client::failure::Failure;
use crate::client::http::REFUSED;
use crate::client::{Request, job_path};
use crate::command::{CommandLine, Kind};
use crate::commands::common::selection::{self, JobsOfUser, Selected};
use crate::commands::common::states::{Detail, clause, user_of};
use crate::context::{Context, named_jobs};
use crate::format::table::{Format, copy, each};

pub(crate) fn add(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let job = definition(cx.line).map_err(Failure::usage)?;
    let name = escape_control(cx.line.arg(0));
    let exists = || {
        Failure::refused(format!(
            "there is a job {name} already; to change it: bellwether job edit {name}"
        ))
    };
    cx.client.require_keys(job.as_object().unwrap_or(&Map::new()))?;
    // Older agents ignore the precondition.
    if cx.client.has_job(cx.line.arg(0))? {
        return Err(exists());
    }
    let request = Request::post("/v1/jobs").json(&job).header("If-None-Match", "*".into());
    match cx.client.fetch(request) {
        Err(failure) if failure.is(ErrorCode::VersionMismatch) => return Err(exists()),
        stored => report(cx, &stored?, "was added", "add")?,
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
    keys.insert("command".into(), command(line.args.get(2..).unwrap_or_default()).into());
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
    if keys.contains_key("unit") {
        return Ok(keys.into());
    }
    if line.args.len() <= 2 {
        return Err("COMMAND is missing; give it after --, or give --unit".into());
    }
    keys.entry("shell").or_insert(true.into());
    Ok(keys.into())
}

/// A processor that is given as `NAME`, or as `NAME=OBJECT` with its options.
fn processor(text: &str) -> Option<(&str, Map<String, Value>)> {
    let (name, options) = text.split_once('=').unwrap_or((text, "{}"));
    if name.is_empty() || !name.chars().all(char::is_alphanumeric) {
        return None;
    }
    Some((name, serde_json::from_str(options).ok()?))
}

/// The words after `--` as one shell command. A single word is the command as it stands.
fn command(words: &[String]) -> String {
    match words {
        [script] => script.clone(),
        words => words.iter().map(|word| shell_word(word)).collect::<Vec<_>>().join(" "),
    }
}

pub(crate) fn shell_word(word: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_./=:,@%+".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', "'\\''"))
    }
}

/// Reports a stored job, with the warnings of the agent and the next run.
fn report(cx: &Context<'_>, job: &Job, done: &str, planned: &str) -> Result<(), Failure> {
    let name = &job.name;
    for warning in &job.totals.warnings {
        log::warn!("{name}: {warning}");
    }
    let next = next_run(cx, job);
    cx.report(&format!("{name} {done}{next}"), &format!("{planned} {name}{next}"))
}

/// The clause about the next run of a stored job.
fn next_run(cx: &Context<'_>, job: &Job) -> String {
    let is_paused = |next: Wall| {
        let pause = cx.client.get::<PauseState<'_>>("/v1/pause");
        pause.is_ok_and(|pause| pause.paused && pause.until.is_none_or(|until| next < until))
    };
    match cx.time(job.totals.next) {
        _ if job.totals.next.is_some_and(is_paused) => {
            "; it does not run while the cluster is paused".to_owned()
        }
        next if !next.is_empty() => format!("; next run: {next}"),
        _ if cx.line.is_dry_run() => String::new(),
        _ => "; it has no next run".to_owned(),
    }
}

/// Shows jobs as a file would have them, and their state in comments.
pub(crate) fn show(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let names = selection::to_read(cx)?;
    if names.is_empty() {
        return Err(selection::missing(cx));
    }
    for name in names {
        if Format::of(cx) == Format::Json {
            copy(cx, cx.client.open(&job_path(&name))?)?;
            continue;
        }
        let (mut job, definition) = cx.client.job_with_definition(&name)?;
        match cx.client.get(&format!("{}?fields={STATE_FIELDS}", job_path(&name))) {
            Ok(Job { states, last_outcome, next_run, .. }) => {
                job = Job { states, last_outcome, next_run, ..job };
            }
            // An older agent does not have these keys.
            Err(failure) if failure.is(ErrorCode::BadQuery) => {}
            Err(failure) => return Err(failure),
        }
        let [.., next, last] = job_row(cx, &job);
        let mut lines = as_file(cx, &definition) + &format!("# next run: {next}\n");
        let mut outcome = last_outcome(&job);
        let mut states = String::new();
        for state in job.states.iter().flatten().filter(|it| !it.state.is(JobStateName::Silenced)) {
            let clause = clause(cx, &name, state, Detail::Reason);
            let is_last = job.last_outcome.as_ref().is_some_and(|last| {
                state.state.is(JobStateName::Failing) && last.execution_id == state.execution_id
            });
            if is_last {
                outcome = clause;
            } else {
                states += &format!("# state: {clause}\n");
            }
        }
        if !last.is_empty() {
            lines += &format!("# last run: {last}, {}\n", cx.marked(&outcome));
        }
        lines += &states;
        // An older agent does not have this key.
        let standing =
            cx.client.get::<Job>(&format!("{}?fields=standing_problems", job_path(&name)));
        for problem in standing.unwrap_or_default().standing_problems {
            lines += &format!("# standing problem: {}\n", problem.message);
        }
        if let Some(silence) = &job.totals.silence {
            lines +=
                &format!("# silenced{} by {}\n", until(cx, Some(silence.until)), silence.author);
        }
        for silence in &job.totals.planned_silences {
            lines += &format!("# silence planned{} by {}\n", period(cx, silence), silence.author);
        }
        lines.extend(job.totals.warnings.iter().map(|warning| format!("# warning: {warning}\n")));
        cx.print(lines.as_bytes())?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints the selected jobs, or all, as a file of jobs.
pub(crate) fn export(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let mut print = |job: Value| cx.print((as_file(cx, &job) + "\n").as_bytes());
    match selection::to_read(cx)?.as_slice() {
        [] => each(cx.client.open("/v1/jobs")?, &mut print)?,
        names => {
            for name in names {
                print(cx.client.job_with_definition(name)?.1)?;
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn enable(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let mut names = selection::names(&selection::to_change(cx)?);
    if let Some(reason) = cx.line.option("if-reason") {
        for name in std::mem::take(&mut names) {
            let job = cx.client.job_with_definition(&name)?.1;
            if job["disabled"] != true {
                names.push(name);
            } else if !is_disabled_for(&job, reason) {
                cx.report(&format!("{name} stays disabled"), &format!("not change {name}"))?;
            } else if let Some(earlier) = earlier_suspension(cx, &name, reason)? {
                let request = Request::post(&format!("{}/disable", job_path(&name))).json(&earlier);
                let (job, _) = change::<Job>(cx, request).map_err(|it| it.about(&name))?;
                let rest = format!("{}, as before", until(cx, job.disabled_until));
                cx.report(&format!("{name} is disabled{rest}"), &format!("disable {name}{rest}"))?;
            } else {
                names.push(name);
            }
        }
    }
    switch(cx, &names, ("enable", "note"), false)
}

fn is_disabled_for(job: &Value, reason: &str) -> bool {
    job["disabled"] == true && job["disabled_reason"].as_str().unwrap_or_default() == reason
}

/// The end and the reason of the suspension that the one with `reason` has taken over, unless that
/// end has passed.
fn earlier_suspension(
    cx: &Context<'_>,
    name: &str,
    reason: &str,
) -> Result<Option<Value>, Failure> {
    if !cx.client.has_feature(Feature::Controls)? {
        return Ok(None);
    }
    let versions: Vec<JobVersion> = cx.client.get(&format!("{}/versions", job_path(name)))?;
    let mut newest_first = versions.iter().map(|version| &version.definition);
    let Some(earlier) = newest_first.find(|job| !is_disabled_for(job, reason)) else {
        return Ok(None);
    };
    let end = earlier["disabled_until"].as_str().and_then(civil::parse_rfc3339);
    if end.is_none_or(|end| end.second() <= clock::now().wall.second().plus(1)) {
        return Ok(None);
    }
    let reason = earlier["disabled_reason"].as_str().unwrap_or_default();
    Ok(Some(json!({ "until": earlier["disabled_until"], "reason": reason })))
}

pub(crate) fn disable(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let names = selection::names(&selection::to_change(cx)?);
    switch(cx, &names, ("disable", "reason"), selection::is_for_many(cx))
}

/// Enables or disables jobs. `option` is sent as the key of the same name in the body.
fn switch(
    cx: &Context<'_>,
    names: &[String],
    (action, option): (&str, &str),
    only_extends: bool,
) -> Result<ExitCode, Failure> {
    let keys = cx.line.option(option).map(|value| (option.to_owned(), value.into()));
    let ending = Ending::of(cx, keys.into_iter().collect(), only_extends)?;
    let request = |name: &str| ending.request(&format!("{}/{action}", job_path(name)));
    selection::check_all(cx, names, request)?;
    for name in names {
        let (job, is_changed) = change_job(cx, name, request(name))?;
        let has_reason = cx.line.option("reason").is_some_and(|reason| !reason.is_empty());
        if has_reason && is_changed && job.disabled_reason.is_empty() {
            log::warn!("{name}: the reason is not stored; that needs an upgrade of all servers");
        }
        let rest = match until(cx, job.disabled_until) {
            until if until.is_empty() => next_run(cx, &job),
            until => until,
        };
        let name = &job.name;
        let planned = planned(is_changed, action, name, &rest);
        cx.report(&format!("{name} is {action}d{rest}"), &planned)?;
    }
    Ok(ExitCode::SUCCESS)
}

pub(crate) fn delete(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let Some(JobsOfUser { existing, deleted, query }) = selection::all_of_user(cx)? else {
        delete_jobs(cx, &selection::to_change(cx)?, None)?;
        return Ok(ExitCode::SUCCESS);
    };
    // The next account with this name and ID could read the secrets in the former versions.
    let mut names = BTreeSet::from_iter(deleted);
    names.extend(selection::names(&existing));
    let names = Vec::from_iter(names);
    let what = format!("{}, with all former versions", named_jobs(&names));
    delete_jobs(cx, &existing, Some(&what))?;
    for name in &names {
        let request = Request::change("DELETE", &format!("{}/versions{query}", job_path(name)));
        match cx.client.send(request) {
            // Only the newest deletions are kept.
            Err(failure) if !failure.is(ErrorCode::NotFound) => return Err(failure.about(name)),
            Ok(_) | Err(_) => {}
        }
    }
    let what = format!("the former versions of {}", named_jobs(&names));
    cx.report(&format!("Deleted {what}."), &format!("delete {what}"))?;
    Ok(ExitCode::SUCCESS)
}

/// `what` is for the question at a terminal, if it is more than the jobs.
fn delete_jobs(cx: &Context<'_>, jobs: &[Selected], what: Option<&str>) -> Result<(), Failure> {
    let request = |name: &str| Request::change("DELETE", &cx.with_options(&job_path(name)));
    let names = deletion_order(jobs).map_err(|(parent, why)| {
        // Deleting its child jobs would not help if a file defines the job.
        match cx.client.preview(request(parent)) {
            Err(failure) if failure.is(ErrorCode::Conflict) => failure.about(parent),
            Err(_) | Ok(_) => Failure::refused(why),
        }
    })?;
    selection::check_all(cx, &names, request)?;
    let is_named = names.len() == 1 && cx.line.args.contains(&names[0]);
    if !is_named && cx.must_confirm() {
        cx.confirm_deletion(what.unwrap_or(&named_jobs(&names)))?;
    }
    for name in &names {
        match cx.client.send(request(name).with_effect()) {
            Ok(_) => {}
            // The child jobs would be gone by now.
            Err(failure) if cx.line.is_dry_run() && failure.is(ErrorCode::HasDependents) => {}
            Err(failure) => return Err(failure.about(name)),
        }
        cx.report(&format!("{name} was deleted"), &format!("delete {name}"))?;
    }
    Ok(())
}

/// The names of `jobs`, each after those of its child jobs.
///
/// # Errors
/// A job with a child job that is not among them, and the message.
fn deletion_order(jobs: &[Selected]) -> Result<Vec<String>, (&str, String)> {
    let mut unvisited: BTreeMap<_, _> = jobs.iter().map(|job| (&job.name, job)).collect();
    for Selected { name, children } in jobs {
        let kept = children.iter().filter(|child| !unvisited.contains_key(child));
        let kept: Vec<String> = kept.cloned().collect();
        if !kept.is_empty() {
            let kept = named_jobs(&kept);
            let why = format!("{name} is the parent_job of {kept}; delete or change those, too");
            return Err((name, why));
        }
    }
    // Depth first without recursion, because a chain may be long.
    let mut stack: Vec<_> = jobs.iter().rev().map(|job| (&job.name, false)).collect();
    let mut order = Vec::new();
    while let Some((name, is_expanded)) = stack.pop() {
        if is_expanded {
            order.push(name.clone());
        } else if let Some(job) = unvisited.remove(name) {
            stack.push((name, true));
            stack.extend(job.children.iter().rev().map(|child| (child, false)));
        }
    }
    Ok(order)
}

/// Sends a test to each recipient. The exit code is 1 if there is none, or one is not reached.
pub(crate) fn notify_test(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let mut code = 0;
    for Selected { name, .. } in selection::to_change(cx)? {
        let results: Vec<NotifyResult<'_>> =
            cx.client.fetch(Request::post(&(job_path(&name) + "/notify-test")))?;
        if results.is_empty() {
            let rest = format!("about {name}; set notify.mail: bellwether job edit {name}");
            cx.report(
                &format!("no recipient is notified {rest}"),
                &format!("notify no recipient {rest}"),
            )?;
            code = REFUSED;
        }
        for NotifyResult { to, delivered, reason } in results {
            let outcome = if delivered == Some(true) || cx.line.is_dry_run() {
                match reason.to_string() {
                    remark if remark.is_empty() => "delivered".to_owned(),
                    remark => format!("sent, but {remark}; check that it has arrived"),
                }
            } else {
                code = REFUSED;
                format!("not delivered: {reason}")
            };
            cx.report(&format!("{to}: {outcome}"), &format!("send a test to {to}"))?;
        }
    }
    Ok(ExitCode::from(code))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use bellwether_job::FIELDS;

    use super::*;
    use crate::tests::command_line;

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
        let settable = FIELDS.iter().filter(|field| !field.is_set_by_node);
        for key in settable.map(|field| field.key).filter(|key| plain.get(key).is_none()) {
            assert!(line.command.options().any(|option| option.job_key == Some(key)), "{key}");
        }
    }

    #[test]
    fn child_jobs_are_deleted_before_their_parents() {
        for (jobs, wanted) in [
            ("b a", Some("b a")),
            ("a>b b", Some("b a")),
            ("b>c x a>b>d c d", Some("c b x d a")),
            ("a>b>c b", None),
        ] {
            let job = |text: &str| {
                let mut names = text.split('>').map(str::to_owned);
                Selected { name: names.next().unwrap(), children: names.collect() }
            };
            let selected: Vec<Selected> = jobs.split(' ').map(job).collect();
            let order = deletion_order(&selected);
            assert_eq!(order.ok().map(|names| names.join(" ")).as_deref(), wanted, "{jobs}");
        }
    }
}
