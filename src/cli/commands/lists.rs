//! The commands that show lists and reasons: `jobs`, `runs`, `upcoming`, `nodes` and `why`.

use std::collections::BTreeSet;
use std::process::ExitCode;

use bellwether_api::ErrorCode;
use bellwether_api::types::{
    DeletedJob, Execution, ExecutionState, Explanation, Job, JobStateName, Member, Offsets,
    PauseState, SkippedCount, UpcomingJob,
};
use bellwether_base::text::{escape_control, quoted};
use bellwether_core::cron::{self, Zones};
use bellwether_core::job::fields::value::Word;
use bellwether_core::job::{Feature, Status};

use super::follow::{run_with_id, runs_of};
use super::selection::user_to_send;
use super::silence::until;
use super::states::{CAUSES_MAX, Detail, clauses};
use crate::agent::FileZones;
use crate::cli::client::failure::Failure;
use crate::cli::client::http::ClientResponse;
use crate::cli::client::{in_path, job_path, read_json};
use crate::cli::commands;
use crate::cli::context::Context;
use crate::cli::format::table::{Format, Rows, copy, each, is_unstarted, names, took};

/// The keys of a job that the list needs, and those that version 0.2 and older don't have.
const JOB_FIELDS: &str = "name,schedule,next,disabled,parent_job,status,last_success,last_error,\
                          timezone,zone,command,run_as_user";
pub(super) const STATE_FIELDS: &str = "states,last_outcome,next_run,unit";
/// Jobs that are due more often come last in the list of what is next. Otherwise, nobody would see
/// the others.
const OFTEN: u64 = 24;
/// Most characters of a schedule in words, so that a row fits a terminal.
const WORDS_MAX_CHARS: usize = 32;
/// How many runs are listed by default.
const RUNS: &str = "50";
/// The states of the runs that count against their job.
const FAILED: [&str; 4] = ["failed", "timed_out", "killed", "lost"];

/// Shows the jobs.
pub(in crate::cli) fn jobs(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    if cx.line.has("deleted") {
        return deleted_jobs(cx);
    }
    check_words(cx)?;
    let filter = |word: &String| match word.split_once('=') {
        Some((key, value)) => match key.strip_prefix("tags.") {
            Some(tag) => format!("tags[{}]={}&", in_path(tag), in_path(value)),
            None => format!("metadata[{}]={}&", in_path(key), in_path(value)),
        },
        None => format!("q={}&", in_path(word)),
    };
    let mut filters: String = cx.line.args.iter().map(filter).collect();
    if let Some(user) = user_to_send(cx)? {
        filters += &format!("user={}&", in_path(user));
    }
    if cx.line.args.iter().any(|word| word.starts_with("run_as_user=")) {
        log::warn!("KEY=VALUE selects by metadata; to select by user, use --user");
    }
    for (option, status) in [("failing", "failing"), ("never-ran", "untriggered")] {
        if cx.line.has(option) {
            filters += &format!("status={status}&");
        }
    }
    if let Some(key) = cx.line.option("sort") {
        filters += &format!("_sort={key}&");
    }
    if let Some(word) = cx.line.option("state") {
        if JobStateName::from_word(word).is_none() {
            let words: Vec<_> = JobStateName::WORDS.iter().map(|(_, word)| *word).collect();
            return Err(Failure::usage(format!("--state must be one of {}", words.join(", "))));
        }
        cx.client.require_feature(Feature::Outcomes, "--state")?;
        filters += &format!("state={}&", in_path(word));
    }
    let open =
        |fields: &str| cx.client.open(format!("/v1/jobs?{filters}{fields}").trim_end_matches('&'));
    match Format::of(cx) {
        Format::Json => copy(cx, open("")?)?,
        Format::Name => names(cx, open("fields=name")?, |job: Job| job.name)?,
        Format::Columns | Format::Wide => {
            let response =
                match open(&format!("fields={JOB_FIELDS},{STATE_FIELDS},planned_silences")) {
                    // An older agent refuses a key that it does not have.
                    Err(failure) if failure.is(ErrorCode::BadQuery) => {
                        open(&format!("fields={JOB_FIELDS}"))
                    }
                    response => response,
                };
            job_table(cx, response?)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Shows the deleted jobs that can be restored.
fn deleted_jobs(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let word = cx.line.arg(0);
    if has_filter(cx) || cx.line.has("sort") || cx.line.args.len() > 1 || word.contains('=') {
        return Err(Failure::usage("--deleted can only be used with one WORD of a name"));
    }
    cx.client.require_feature(Feature::Outcomes, "--deleted")?;
    let response = cx.client.open(&format!("/v1/deleted-jobs?q={}", in_path(word)))?;
    match Format::of(cx) {
        Format::Json => copy(cx, response)?,
        Format::Name => names(cx, response, |job: DeletedJob| job.name)?,
        Format::Columns | Format::Wide => {
            let jobs: Vec<DeletedJob> = read_json(response)?;
            let mut rows = Rows::new(cx, &["NAME", "DELETED", "BY"], "no such deleted job is kept");
            for job in &jobs {
                rows.push([job.name.to_string(), cx.time(job.deleted_at), job.author.to_string()])?;
            }
            rows.finish()?;
            if cx.is_terminal && !jobs.is_empty() {
                cx.print(b"To restore one: bellwether job rollback JOB\n")?;
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn has_filter(cx: &Context<'_>) -> bool {
    ["failing", "never-ran", "state", "user"].into_iter().any(|option| cx.line.has(option))
}

/// Refuses `jobs delete backup`, which would succeed as a search for "delete". On its own, such a
/// word remains a filter if a job matches it.
fn check_words(cx: &Context<'_>) -> Result<(), Failure> {
    let words: Vec<&String> = cx.line.args.iter().filter(|word| !word.contains('=')).collect();
    let Some((first, others)) = words.split_first() else { return Ok(()) };
    let as_action = format!("job {first}");
    let meant = commands()
        .find(|command| command.is_named(&as_action) || command.guesses.contains(&&*as_action));
    if let Some(meant) = meant {
        let message =
            format!("jobs takes \"{first}\" as a filter; did you mean: bellwether {}", meant.name);
        let search = format!("/v1/jobs?q={first}&fields=name&_end=1");
        if !others.is_empty() || cx.client.get::<Vec<Job>>(&search)?.is_empty() {
            return Err(Failure::usage(message));
        }
        if meant == cx.line.command {
            log::warn!("{message}");
        }
    }
    for word in others {
        log::warn!("{} has no effect: jobs searches for one word only", quoted(word));
    }
    Ok(())
}

fn job_table(cx: &Context<'_>, response: ClientResponse) -> Result<(), Failure> {
    type Column = (&'static str, fn(&Job) -> String);
    let zone: Column = ("TIMEZONE", |job| zone_name(job).to_owned());
    let user: Column = ("USER", |job| job.run_as_user.to_string());
    let command: Column = ("COMMAND", |job| match &job.unit {
        unit if unit.is_empty() => job.command.to_string(),
        unit => format!("unit {unit}"),
    });
    let more: &[_] = match Format::of(cx) {
        Format::Wide if cx.is_terminal => &[zone, user, command],
        // Programs count columns, so a new one comes last.
        Format::Wide => &[zone, command, user],
        _ => &[],
    };
    let mut head = vec!["NAME", "SCHEDULE", "NEXT", "LAST", "RESULT"];
    if cx.is_fitted() {
        head.insert(0, "STATE");
    }
    head.extend(more.iter().map(|(name, _)| name));
    let empty = if cx.line.args.is_empty() && !has_filter(cx) {
        "there are no jobs yet; see: bellwether help add"
    } else {
        "there is no such job"
    };
    let mut rows = Rows::new(cx, &head, empty).optional(&["LAST", "SCHEDULE"]);
    let mut all = 0;
    let mut failing = 0;
    each(response, &mut |job: Job| {
        all += 1;
        if is_failing(&job) {
            failing += 1;
        }
        let detail = if failing <= CAUSES_MAX { Detail::Reason } else { Detail::Known };
        let mut row = Vec::from(job_row(cx, &job));
        let remark = job_remark(cx, &job, detail);
        if cx.is_fitted() {
            row.insert(0, cx.marked(&worst_state(&job)));
            row.push(outcome_word(&job).replace('_', " "));
            return rows.push_with_remark(row, remark);
        }
        row.push(cx.marked(&remark));
        rows.push(row.into_iter().chain(more.iter().map(|(_, value)| value(&job))))
    })?;
    rows.finish()?;
    if cx.is_terminal && all > 1 {
        cx.print(format!("{all} jobs, {failing} failing\n").as_bytes())?;
    }
    Ok(())
}

/// The name of the zone in which the schedule of `job` is read, unless that names its own.
pub(super) fn zone_name(job: &Job) -> &str {
    if job.zone.is_empty() { job.timezone.raw() } else { job.zone.raw() }
}

/// The zone of `job`, if its clocks show another time than those of this host.
pub(super) fn foreign_zone(cx: &Context<'_>, job: &Job) -> Option<String> {
    let own = cron::parse(job.schedule.raw()).ok().and_then(|expression| expression.zone);
    let name = own.as_deref().unwrap_or(zone_name(job));
    is_foreign(cx, name).then(|| escape_control(name))
}

fn is_foreign(cx: &Context<'_>, zone: &str) -> bool {
    if zone.is_empty() || zone == cx.zone().name() {
        return false;
    }
    let year = cx.now.second()..cx.now.second().plus(366 * 86_400);
    !FileZones::system().zone(zone).is_some_and(|it| it.agrees_with(cx.zone(), year))
}

/// `target` with the options, and with the zone in which the agent is to read their times.
pub(super) fn with_times(cx: &Context<'_>, target: &str) -> String {
    let has_time = ["since", "until", "for", "at"].into_iter().any(|option| cx.line.has(option));
    let mut target = cx.with_options(target);
    if has_time && !cx.line.has("timezone") {
        target += &format!("&timezone={}", in_path(cx.zone().name()));
    }
    target
}

/// A schedule in words for people, if they are short, and with a foreign zone. Programs get it as
/// it is.
fn readable(cx: &Context<'_>, job: &Job) -> String {
    let schedule = job.schedule.to_string();
    if !cx.is_terminal {
        return schedule;
    }
    let Ok(expression) = cron::parse(&schedule) else { return schedule };
    let words = cron::in_few_words(&expression);
    let text = words.filter(|words| words.chars().count() <= WORDS_MAX_CHARS).unwrap_or(schedule);
    if expression.schedule.is_every() || expression.schedule.is_manual() {
        return text;
    }
    match foreign_zone(cx, job) {
        Some(zone) if !text.contains(&zone) => format!("{text} ({zone})"),
        Some(_) | None => text,
    }
}

/// The name of a job, its schedule, the next run, and the end of the last one.
pub(super) fn job_row(cx: &Context<'_>, job: &Job) -> [String; 4] {
    let parent = &job.parent_job;
    let schedule = if parent.is_empty() { readable(cx, job) } else { format!("after {parent}") };
    let counts = job.totals.counts;
    let (next, last) = match (&job.states, &job.last_outcome) {
        (None, _) => (job.totals.next, counts.last_success.max(counts.last_error)),
        (Some(_), None) => (job.next_run, counts.last_success.max(counts.last_error)),
        (Some(_), Some(outcome)) => (job.next_run, outcome.finished_at),
    };
    let next = match cx.time(next) {
        next if !next.is_empty() => next,
        _ if job.disabled => "disabled".into(),
        _ if job.totals.next.is_some() => "paused".into(),
        _ if !parent.is_empty() => schedule.clone(),
        _ if job.schedule == "@manually" => "manual".into(),
        _ => "never".into(),
    };
    [job.name.to_string(), schedule, next, cx.time(last)]
}

fn is_failing(job: &Job) -> bool {
    match &job.states {
        Some(states) => states.iter().any(|state| state.state.is(JobStateName::Failing)),
        None => !job.disabled && job.status.known().is_some_and(Status::is_failure),
    }
}

/// Empty if an older agent does not tell.
fn worst_state(job: &Job) -> String {
    match job.states.as_deref() {
        Some([worst, ..]) => worst.state.to_string(),
        Some([]) => JobStateName::Idle.as_str().into(),
        None if is_failing(job) => JobStateName::Failing.as_str().into(),
        None => String::new(),
    }
}

/// The states of a job with their causes. The last outcome comes first if no state is about a run,
/// unless a column says all about it.
fn job_remark(cx: &Context<'_>, job: &Job, detail: Detail) -> String {
    let states = job.states.as_deref().unwrap_or_default();
    let mut clauses = clauses(cx, job.name.raw(), states, detail);
    let is_at_rest = states.iter().all(|it| {
        matches!(it.state.known(), Some(JobStateName::Suspended | JobStateName::Silenced))
    });
    let outcome = last_outcome(job);
    let is_shown = cx.is_fitted() && outcome == outcome_word(job);
    if is_at_rest && !is_shown && !outcome.is_empty() {
        clauses.insert(0, outcome);
    }
    if !job.totals.planned_silences.is_empty() {
        clauses.push("silence planned".into());
    }
    clauses.join("; ")
}

/// The [`outcome_word`] with its reason.
pub(super) fn last_outcome(job: &Job) -> String {
    match &job.last_outcome {
        Some(last) if !last.reason.is_empty() => format!("{}: {}", last.outcome, last.reason),
        Some(_) | None => outcome_word(job),
    }
}

/// The outcome of the last due time, or else the status that the counts of the job have.
fn outcome_word(job: &Job) -> String {
    match &job.last_outcome {
        Some(last) => last.outcome.to_string(),
        None if job.status.is(Status::Success) => "succeeded".into(),
        None => job.status.to_string(),
    }
}

/// Shows the runs of a job, or of all jobs.
pub(in crate::cli) fn runs(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    user_to_send(cx)?;
    let mut target = with_times(cx, "/v1/executions?output_size_limit=0");
    let states = match cx.line.option("state") {
        _ if cx.line.has("failed") => FAILED.join(","),
        Some(words) => words.split(',').map(states_of).collect::<Vec<_>>().join(","),
        None => "all".into(),
    };
    target += &format!("&state={}", in_path(&states));
    if !cx.line.has("count") {
        target += &format!("&_end={RUNS}");
    }
    if let Some(name) = cx.line.option("job") {
        target += &format!("&job={}", in_path(&cx.client.full_name(name)?));
    }
    let response = cx.client.open(&target)?;
    match Format::of(cx) {
        Format::Json => copy(cx, response)?,
        Format::Name => names(cx, response, |run: Execution<'static>| run.id)?,
        Format::Columns | Format::Wide => run_table(cx, response)?,
    }
    Ok(ExitCode::SUCCESS)
}

fn run_table(cx: &Context<'_>, response: ClientResponse) -> Result<(), Failure> {
    let is_wide = Format::of(cx) == Format::Wide;
    let mut head = vec!["ID", "JOB", "DUE", "STARTED", "TOOK", "NODE"];
    if cx.is_fitted() {
        head.insert(0, "STATE");
        head.push("TRIGGER");
    } else {
        head.push("RESULT");
    }
    if is_wide {
        head.extend(["TRIGGER", "EXIT"]);
    }
    let empty = match cx.line.option("state") {
        Some("failed") => "there is no such run; --failed also lists timed-out and lost ones",
        Some(_) | None => "there is no such run",
    };
    let mut rows = Rows::new(cx, &head, empty).optional(&["TOOK", "TRIGGER", "STARTED", "NODE"]);
    each(response, &mut |run: Execution<'_>| {
        let mut row = vec![
            run.id.to_string(),
            run.job_name.to_string(),
            cx.time(run.scheduled_for),
            cx.start(&run),
            took(&run),
            run.node_name.to_string(),
        ];
        let state = state_of(&run);
        let rest = after_state(cx, &run);
        if cx.is_fitted() {
            row.insert(0, cx.marked(&state.replace('_', " ")));
            row.push(run.trigger.to_string());
            return rows.push_with_remark(row, rest.trim_start_matches([':', ' ']).into());
        }
        row.push(cx.marked(&(state + &rest)));
        if is_wide {
            row.push(run.trigger.to_string());
            row.push(run.exit_code.map_or(String::new(), |code| code.to_string()));
        }
        rows.push(row)
    })?;
    rows.finish()
}

fn state_of(run: &Execution<'_>) -> String {
    if run.unknown_since.is_some() { "unknown".into() } else { run.state.to_string() }
}

/// What follows the state of a run in a clause: since when or how often, and the reason.
fn after_state(cx: &Context<'_>, run: &Execution<'_>) -> String {
    let mut result = run.unknown_since.map_or(String::new(), |at| format!(" {}", cx.since(at)));
    match &run.skipped_count {
        Some(SkippedCount::Exact(count @ 2..)) => result += &format!(" {count} times"),
        Some(SkippedCount::Many(count)) => result += &format!(" {count} times"),
        Some(SkippedCount::Exact(_)) | None => {}
    }
    if run.attempt > 1 {
        result += &format!(" at attempt {}", run.attempt);
    }
    if run.reason.is_empty() { result } else { format!("{result}: {}", run.reason) }
}

/// The states that a word of `--state` stands for.
fn states_of(word: &str) -> String {
    let open = ExecutionState::WORDS.iter().filter(|(state, _)| state.is_open());
    if word == "open" {
        open.map(|(_, word)| *word).collect::<Vec<_>>().join(",")
    } else {
        word.into()
    }
}

/// Shows when the jobs are due next.
pub(in crate::cli) fn upcoming(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    user_to_send(cx)?;
    let response = cx.client.open(&with_times(cx, "/v1/upcoming"))?;
    match Format::of(cx) {
        Format::Json => return copy(cx, response).map(|()| ExitCode::SUCCESS),
        Format::Name => {
            return names(cx, response, |job: UpcomingJob<'static>| job.job_name)
                .map(|()| ExitCode::SUCCESS);
        }
        Format::Columns | Format::Wide => {}
    }
    let mut jobs: Vec<UpcomingJob<'_>> = read_json(response)?;
    jobs.sort_by_key(|job| job.count > OFTEN);
    let has_offsets = jobs.iter().any(|job| job.offsets.is_some());
    let headers = &["NEXT", "JOB", "TIMES", "OFFSETS"][..if has_offsets { 4 } else { 3 }];
    let mut rows = Rows::new(cx, headers, "no job is due until then");
    for job in jobs {
        let mut row = vec![cx.time(job.next), job.job_name.to_string(), job.count.to_string()];
        if has_offsets {
            row.push(job.offsets.as_ref().map(Offsets::in_words).unwrap_or_default());
        }
        rows.push(row)?;
    }
    rows.finish()?;
    let pause: PauseState<'_> = cx.client.get("/v1/pause")?;
    if pause.paused {
        log::warn!("no due time runs while the cluster is paused{}", until(cx, pause.until));
    }
    Ok(ExitCode::SUCCESS)
}

/// Shows the nodes of the cluster.
pub(in crate::cli) fn nodes(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let response = cx.client.open("/v1/members")?;
    let format = Format::of(cx);
    match format {
        Format::Json => copy(cx, response)?,
        Format::Name => names(cx, response, |node: Member<'static>| node.name)?,
        Format::Columns | Format::Wide => {
            let is_wide = format == Format::Wide;
            let more = if is_wide { &["VERSION", "TRACKING", "TAGS"][..] } else { &[] };
            let head = [&["NAME", "ROLE", "STATUS", "ADDRESS"], more].concat();
            let mut rows = Rows::new(cx, &head, "there is no node");
            each(response, &mut |node: Member<'_>| {
                let address = if node.address.is_empty() {
                    String::new()
                } else {
                    format!("{}:{}", node.address, node.port)
                };
                let drained = if node.drained { ", drained" } else { "" };
                let status = format!("{}{drained}", super::voters::status_of(&node));
                let tags = node.tags.iter().map(|(key, value)| format!("{key}={value}"));
                let tags = tags.collect::<Vec<_>>().join(",");
                let tracking = node.tracking.map(|method| method.to_string()).unwrap_or_default();
                let mut row = vec![node.name.to_string(), node.role.to_string(), status, address];
                if is_wide {
                    row.extend([node.version.to_string(), tracking, tags]);
                }
                rows.push(row)
            })?;
            rows.finish()?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Says why a job did or did not run.
pub(in crate::cli) fn why(cx: &Context<'_>) -> Result<ExitCode, Failure> {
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
    let open = |job: &str| cx.client.open(&format!("{}/why{query}", job_path(job)));
    // A deleted job is known only under its whole name.
    let response = match open(&name) {
        Err(failure) if failure.is(ErrorCode::NotFound) => open(&cx.client.full_name(&name)?)?,
        response => response?,
    };
    if Format::of(cx) == Format::Json {
        copy(cx, response)?;
        return Ok(ExitCode::SUCCESS);
    }
    let why: Explanation<'_> = read_json(response)?;
    let mut lines = cx.wrap(format!("{}: {}", why.job_name, why.text));
    for problem in &why.standing_problems {
        lines += &cx.wrap(format!("  Standing problem: {}", problem.message));
    }
    let mut next = cx.time(why.next_run);
    if cx.is_terminal && why.next_run.is_some() && is_foreign(cx, why.timezone.raw()) {
        next += &format!(", {}", cx.zone().name());
    }
    for (label, value) in [
        ("Time", if cx.line.args.len() > 1 { understood(cx, &why) } else { String::new() }),
        ("Hint", why.advice.to_string()),
        ("Schedule", why.schedule.clone().unwrap_or_default().to_string()),
        ("Next run", next),
        ("Offsets", why.offsets.as_ref().map(Offsets::in_words).unwrap_or_default()),
    ] {
        if !value.is_empty() {
            lines += &cx.wrap(format!("  {label}: {value}"));
        }
    }
    for run in started(cx, &why) {
        lines += &format!("  Output: bellwether output {run}\n");
    }
    cx.print(lines.as_bytes())?;
    Ok(ExitCode::SUCCESS)
}

/// The time that `why` is about, in the zone in which the agent has read it.
fn understood(cx: &Context<'_>, why: &Explanation<'_>) -> String {
    let own = FileZones::system().zone(why.timezone.raw());
    let zone = own.as_ref().unwrap_or(cx.zone());
    format!("{} ({})", cron::civil::format_in(why.at.second(), zone), zone.name())
}

/// The ids of the runs in `why`, without those that are known not to have started. Each of several
/// has its result in a comment.
fn started(cx: &Context<'_>, why: &Explanation<'_>) -> Vec<String> {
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
                lines.push(format!("{id}  # {} on {}", state_of(run), run.node_name));
            }
            Some(_) | None => lines.push(id.to_string()),
        }
    }
    lines
}
