//! `bellwether why`: says why a job, or the jobs of a group, did or did not run.

use std::collections::BTreeSet;
use std::process::ExitCode;

use bellwether_api::ErrorCode;
use bellwether_api_types::types::{
    ChangeSinceSuccess, ExecutionState, Explanation, JobGroup, JsonStr, Offsets, RemedyKind,
    RerunPreview, Stop, StoppedJobs,
};
use bellwether_base::text::escape_control;
use bellwether_cron::{self as cron, Zones};
use bellwether_json::object::ToJson;
use bellwether_scheduler::audit::LogEntry;
use bellwether_scheduler::run::last_lines::gist;

use super::lookup::{run_with_id, runs_of};
use crate::client::failure::Failure;
use crate::client::{JobWithSource, in_path, job_path};
use crate::commands::audit::{LastDeletion, last_deletion};
use crate::commands::common::states::{next_run_clause, users, word_of_run};
use crate::commands::common::times::is_foreign;
use crate::commands::common::{groups, incidents};
use crate::context::CliContext;
use crate::format::report::difference;
use crate::format::table::{Format, copy, is_unstarted};
use bellwether_job::shell_words::command_words;
use serde_json::Value;

/// Most explanations that are shown for one group.
const SHOWN_MAX: usize = 10;

/// What a name stands for.
enum Meant {
    Jobs(Vec<String>),
    /// A job that only the audit log still knows.
    Forgotten(Box<Explanation<'static>>),
}

/// Hosts of a group to which the same has happened.
struct SharedCause {
    key: ExplanationKey,
    state: JsonStr<'static>,
    hosts: Vec<JsonStr<'static>>,
    /// The explanation for the first of them.
    why: Explanation<'static>,
}

#[derive(PartialEq, Eq)]
struct ExplanationKey {
    state: String,
    slug: String,
    outcome: String,
    exit: String,
    last_line: String,
}

pub(crate) fn why(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let subject = cx.line.arg(0);
    let time = cx.line.args[1..].join(" ");
    let (name, at) = match run_with_id(cx, subject)? {
        Some(_) if !time.is_empty() => return Err(Failure::usage("TIME cannot be used with RUN")),
        Some(run) => (run.job_name.to_string(), run.id.to_string()),
        None => (subject.to_owned(), time),
    };
    let mut query = format!("?timezone={}", in_path(cx.zone().name()));
    if !at.is_empty() {
        query += &format!("&at={}", in_path(&at));
    }
    let mut jobs = match meant(cx, &name, &query)? {
        Meant::Jobs(jobs) => jobs,
        Meant::Forgotten(why) if Format::of(cx) == Format::Json => {
            return cx.print(&[&why.to_json()[..], b"\n"].concat()).map(|()| ExitCode::SUCCESS);
        }
        Meant::Forgotten(why) => {
            return cx.print(of_job(cx, &why).as_bytes()).map(|()| ExitCode::SUCCESS);
        }
    };
    if jobs.len() > 1 && Format::of(cx) != Format::Json {
        for group in groups::named(cx, &name)? {
            cx.print(of_group(cx, &group, &query)?.as_bytes())?;
            let hosts = group.parts.iter().flat_map(|part| &part.nodes);
            let shown: BTreeSet<String> = hosts.map(|host| job_on(&group, host)).collect();
            jobs.retain(|job| !shown.contains(job));
        }
    }
    for job in jobs {
        if Format::of(cx) == Format::Json {
            copy(cx, cx.client.open(&path(&job, &query))?)?;
        } else {
            cx.print(of_job(cx, &cx.client.get(&path(&job, &query))?).as_bytes())?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn path(job: &str, query: &str) -> String {
    format!("{}/why{query}", job_path(job))
}

/// A deleted job is known only under its whole name, and only if no group has that. It comes before
/// the jobs that begin with `name`: `remind-10` is not meant by a question about `remind-1`.
fn meant(cx: &CliContext<'_>, name: &str, query: &str) -> Result<Meant, Failure> {
    if cx.client.has_job(name)? || !cx.client.group(name)?.is_empty() {
        return cx.client.jobs_named(name).map(Meant::Jobs);
    }
    match cx.client.open(&path(name, query)) {
        Err(failure) if failure.is(ErrorCode::NotFound) => {}
        deleted => return deleted.map(|_| Meant::Jobs(vec![name.to_owned()])),
    }
    let LastDeletion { entry, doubt } = last_deletion(cx, name);
    if let Some(entry) = entry {
        return Ok(Meant::Forgotten(Box::new(of_entry(cx, name, &entry, doubt))));
    }
    cx.client.jobs_named(name).map(Meant::Jobs).map_err(|mut unknown| {
        unknown.message += &match doubt {
            Some(why) => format!("\nIf it has existed, only the audit log knows, but {why}"),
            None => "\nThe audit log has no such job either, as far back as it reaches".into(),
        };
        unknown
    })
}

/// Quotes the `entry` of the deletion of the job `name`.
fn of_entry(
    cx: &CliContext<'_>,
    name: &str,
    entry: &LogEntry,
    doubt: Option<String>,
) -> Explanation<'static> {
    let mut text = format!("The audit log says that it was deleted at {}", cx.time(entry.time));
    if !entry.note.is_empty() {
        text += &format!(": {}.", entry.note.raw());
    } else if entry.user.is_empty() {
        text += " on request. An earlier or open run may have done its work.";
    } else {
        text +=
            &format!(" by {}. An earlier or open run may have done its work.", entry.user.raw());
    }
    if let Some(why) = doubt {
        text += &format!(" The log may lack a later job of this name: {why}.");
    }
    Explanation {
        slug: "deleted".into(),
        text: text.into(),
        job_name: name.to_owned().into(),
        at: entry.time.unwrap_or_default(),
        timezone: cx.zone().name().to_owned().into(),
        ..Explanation::default()
    }
}

fn of_job(cx: &CliContext<'_>, why: &Explanation<'_>) -> String {
    let mut lines = cx.wrap(format!("{}: {}", why.job_name, why.text));
    lines += &definition_lines(cx, why, "  ");
    let mut next = cx.time(why.next_run);
    if cx.is_terminal && why.next_run.is_some() && is_foreign(cx, why.timezone.raw()) {
        next += &format!(", {}", cx.zone().name());
    }
    for (label, value) in [
        ("Time", if cx.line.args.len() > 1 { understood(cx, why) } else { String::new() }),
        ("Stage", why.stage.as_ref().map(ToString::to_string).unwrap_or_default()),
        ("Late", why.late.clone().unwrap_or_default().to_string()),
        ("Hosts", why.progress.as_ref().map(|it| it.text.to_string()).unwrap_or_default()),
        ("Stops", StoppedJobs::in_words(&why.stopped_jobs)),
        ("Hint", why.advice.to_string()),
        ("Schedule", why.schedule.clone().unwrap_or_default().to_string()),
        ("Next run", next),
        ("Offsets", why.offsets.as_ref().map(Offsets::in_words).unwrap_or_default()),
    ] {
        if !value.is_empty() {
            lines += &cx.wrap(format!("  {label}: {value}"));
        }
    }
    if let Some(stop) = &why.stop {
        lines += &stop_line(cx, stop);
    }
    for run in started(cx, why) {
        lines += &format!("  Output: bellwether output {run}\n");
    }
    if let Some(redirections) = redirections_of_failed(cx, why) {
        lines += &cx.wrap(format!("  The command redirects its output: {redirections}"));
    }
    lines + &incident_lines(cx, why)
}

fn stop_line(cx: &CliContext<'_>, stop: &Stop) -> String {
    cx.wrap(format!("  Warning: {}", next_run_clause(cx, stop)))
}

/// Where the output has gone, if the run has failed without any.
fn redirections_of_failed(cx: &CliContext<'_>, why: &Explanation<'_>) -> Option<String> {
    if why.outcome.as_ref()?.outcome != "failed" || !why.last_line.is_empty() {
        return None;
    }
    let path = format!("{}?fields=command,shell", job_path(why.job_name.raw()));
    let job: Value = cx.client.get(&path).ok()?;
    let words = command_words(job["command"].as_str()?).ok()?;
    let redirections = words.redirections().join(" ");
    let has_effect = job["shell"] != false && redirections.contains('>');
    if has_effect { Some(escape_control(&redirections)) } else { None }
}

/// What to know about the definition of the job.
fn definition_lines(cx: &CliContext<'_>, why: &Explanation<'_>, indent: &str) -> String {
    let mut lines = String::new();
    for problem in &why.standing_problems {
        lines += &cx.wrap(format!("{indent}Standing problem: {}", problem.message));
    }
    for warning in &why.warnings {
        lines += &cx.wrap(format!("{indent}Warning: {warning}"));
    }
    if let Some(ChangeSinceSuccess { time, author, changes, version }) = &why.since_success {
        let by = if author.is_empty() { String::new() } else { format!(" by {author}") };
        let time = cx.time(*time);
        lines += &cx.wrap(format!("{indent}Changed at {time}{by}, after its last success:"));
        lines.extend(changes.iter().map(|it| difference(it.key.raw(), &it.old, &it.new)));
        let name = &why.job_name;
        if cx
            .client
            .get(&job_path(name.raw()))
            .is_ok_and(|it: JobWithSource| it.keys.source().is_none())
        {
            lines += &format!("{indent}To undo that: bellwether job rollback {name} {version}\n");
        }
    }
    for line in why.note.raw().lines() {
        lines += &cx.wrap(format!("{indent}Note: {}", escape_control(line)));
    }
    if !why.users.is_empty() {
        lines += &cx.wrap(format!("{indent}User: {}", users(why)));
    }
    lines
}

/// The open incidents, and the commands that end them.
fn incident_lines(cx: &CliContext<'_>, why: &Explanation<'_>) -> String {
    let name = &why.job_name;
    let mut lines = String::new();
    for incident in &why.incidents {
        lines += &cx.wrap(format!("  Open incident: {}", incidents::clause(cx, incident)));
    }
    if why.further_incidents > 0 {
        lines += &format!("  and {} more\n", why.further_incidents);
    }
    if why.incidents.is_empty() {
        return lines;
    }
    let preview = cx.client.get::<RerunPreview>(&format!("{}/rerun", job_path(name.raw())));
    let mut remedies = preview.ok().and_then(|it| it.undone).unwrap_or_default().remedies;
    remedies.retain(|remedy| !has_command(why.advice.raw(), remedy.command.raw()));
    let (of_nodes, others): (Vec<_>, Vec<_>) =
        remedies.iter().partition(|remedy| remedy.kind.is(RemedyKind::AcknowledgeNode));
    lines.extend(others.into_iter().map(incidents::remedy_line));
    lines += &format!("  If nothing is left to do: bellwether ack {name} --reason TEXT\n");
    lines.extend(of_nodes.into_iter().map(incidents::remedy_line));
    lines
}

/// Whether `advice` has `command` as a whole, and not only as the beginning of another one.
fn has_command(advice: &str, command: &str) -> bool {
    let mut clauses = advice.split([',', ';']).flat_map(|part| part.split(". "));
    clauses.any(|clause| clause.ends_with(command))
}

fn job_on(group: &JobGroup, host: &JsonStr<'_>) -> String {
    format!("{}.{}", group.name.raw(), host.raw())
}

/// The state of `group`, and one explanation for the hosts with the same cause.
fn of_group(cx: &CliContext<'_>, group: &JobGroup, query: &str) -> Result<String, Failure> {
    let is_about_present = cx.line.args.len() == 1;
    let causes = shared_causes(cx, group, query, is_about_present)?;
    let mut lines = cx.wrap(format!("{} ({}): {}", group.name, group.file, group.text));
    if let Some(stop) = &group.stop {
        lines += &stop_line(cx, stop);
    }
    for SharedCause { state, hosts, why, .. } in causes.iter().take(SHOWN_MAX) {
        let hosts = groups::hosts(cx, hosts);
        let head = if is_about_present { cx.marked(&format!("{state} on")) } else { "On".into() };
        lines += &cx.wrap(format!("  {head} {hosts}"));
        lines += &cx.wrap(format!("    {}: {}", why.job_name, why.text));
        lines += &definition_lines(cx, why, "    ");
        if !why.advice.is_empty() {
            lines += &cx.wrap(format!("    Hint: {}", why.advice));
        }
    }
    let others: usize = causes.iter().skip(SHOWN_MAX).map(|it| it.hosts.len()).sum();
    if others > 0 {
        lines += &format!("  and {others} more; see: bellwether jobs {}\n", group.name);
    }
    Ok(lines)
}

fn shared_causes(
    cx: &CliContext<'_>,
    group: &JobGroup,
    query: &str,
    is_about_present: bool,
) -> Result<Vec<SharedCause>, Failure> {
    let mut causes: Vec<SharedCause> = Vec::new();
    for part in &group.parts {
        for host in &part.nodes {
            let why: Explanation<'static> = cx.client.get(&path(&job_on(group, host), query))?;
            let outcome = why.outcome.clone().unwrap_or_default();
            let key = ExplanationKey {
                state: if is_about_present { part.state.to_string() } else { String::new() },
                slug: why.slug.to_string(),
                outcome: outcome.outcome.to_string(),
                exit: outcome.reason.raw().replace(host.raw(), ""),
                last_line: gist(why.last_line.raw(), host.raw()),
            };
            match causes.iter_mut().find(|known| known.key == key) {
                Some(known) => known.hosts.push(host.clone()),
                None => {
                    let hosts = vec![host.clone()];
                    causes.push(SharedCause { key, state: part.state.clone(), hosts, why });
                }
            }
        }
    }
    Ok(causes)
}

/// The time that `why` is about, in the zone in which the agent has read it.
fn understood(cx: &CliContext<'_>, why: &Explanation<'_>) -> String {
    let own = cx.zones().zone(why.timezone.raw());
    let zone = own.as_ref().unwrap_or(cx.zone());
    format!("{} ({})", cron::civil::format_in(why.at.second(), zone), zone.name())
}

/// The ids of the runs in `why`, without those that are known not to have started. Each of several
/// has its result in a comment.
fn started(cx: &CliContext<'_>, why: &Explanation<'_>) -> Vec<String> {
    let ids = &why.executions;
    let groups: BTreeSet<u64> =
        ids.iter().filter_map(|id| id.raw().split('-').next()?.parse().ok()).collect();
    let mut runs = Vec::new();
    for group in groups {
        runs.extend(runs_of(cx, &job_path(why.job_name.raw()), group).unwrap_or_default());
    }
    let mut lines = Vec::new();
    for id in ids {
        match runs.iter().find(|run| run.id == *id) {
            Some(run) if is_unstarted(run) || run.state.is(ExecutionState::Queued) => {}
            Some(run) if ids.len() > 1 => {
                lines.push(format!("{id}  # {} on {}", word_of_run(cx, run), run.node_name));
            }
            Some(_) | None => lines.push(id.to_string()),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_has_a_command_only_as_a_whole() {
        for (advice, wanted) in [
            ("To repeat it: bellwether rerun a", true),
            ("To start it: bellwether rerun a. It runs on n1.", true),
            ("To repeat it: bellwether rerun a --at 2026-06-01T13:00:00Z", false),
            ("To start it: bellwether rerun a.b", false),
        ] {
            assert_eq!(has_command(advice, "bellwether rerun a"), wanted, "{advice}");
        }
    }
}
