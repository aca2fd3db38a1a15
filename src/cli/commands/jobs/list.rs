//! `bellwether jobs`: lists the jobs with their next run and their state.

use std::process::ExitCode;

use serde_json::Value;

use bellwether_api_types::types::{
    ATTENTION, DeletedJob, Job, JobGroup, JobState, JobStateName, MISCONFIGURED, Stage,
};
use bellwether_base::sort::StableSort;
use bellwether_base::text::{escape_control, quoted};
use bellwether_cron as cron;
use bellwether_job::Status;
use bellwether_job::fields::value::Word;

use crate::client::failure::Failure;
use crate::client::http::ClientResponse;
use crate::client::{in_path, read_json};
use crate::commands;
use crate::commands::common::groups;
use crate::commands::common::selection::{self, Selector};
use crate::commands::common::states::{CAUSES_MAX, Detail, clauses, next_run_clause, word};
use crate::commands::common::times::{foreign_zone, zone_name};
use crate::context::CliContext;
use crate::format::table::{Format, TableRows, copy, each, length, names};

/// The keys of a job that the list needs.
const JOB_FIELDS: &str = "name,schedule,next,disabled,parent_job,status,last_success,last_error,\
                          timezone,zone,command,run_as_user";
pub(super) const STATE_FIELDS: &str = "states,last_outcome,next_run,unit,stage,stage_text";
/// Most characters of a schedule in words, so that a row fits a terminal.
const WORDS_MAX_CHARS: usize = 32;
/// The state of a job without a problem, in a count.
const FINE: &str = "fine";

/// Shows the jobs.
pub(crate) fn jobs(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    if cx.line.has("deleted") {
        return deleted_jobs(cx);
    }
    check_words(cx)?;
    selection::check_filters(cx)?;
    let mut filters = String::new();
    for word in cx.line.args.iter().filter(|word| Selector::of(word).is_none()) {
        filters += &format!("q={}&", in_path(word));
    }
    if let Some(selectors) = selection::narrowed(cx, "").strip_prefix('?') {
        filters += &format!("{selectors}&");
    }
    if let Some(user) = cx.line.option("user") {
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
        filters += &state_filter(word)?;
    }
    let open =
        |fields: &str| cx.client.open(format!("/v1/jobs?{filters}{fields}").trim_end_matches('&'));
    match Format::of(cx) {
        Format::Json | Format::Name if wants_fine(cx) => fine_jobs(cx, open("")?)?,
        Format::Json => copy(cx, open("")?)?,
        Format::Name => names(cx, open("fields=name")?, |job: Job| job.name)?,
        Format::Columns | Format::Wide => {
            let mut query = format!("fields={JOB_FIELDS},{STATE_FIELDS},planned_silences");
            if cx.is_terminal {
                query += ",standing_problems";
            }
            if cx.is_fitted() {
                query += ",stop";
            }
            let is_overview = !has_filter(cx) || cx.line.option("state") == Some(ATTENTION);
            if cx.is_fitted() && cx.line.args.is_empty() && is_overview {
                query += ",group&grouped";
            }
            job_table(cx, open(&query)?)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn wants_fine(cx: &CliContext<'_>) -> bool {
    cx.line.option("state") == Some(FINE)
}

/// Prints the idle jobs in `response` as JSON or by name, without those whose work is not done.
fn fine_jobs(cx: &CliContext<'_>, response: ClientResponse) -> Result<(), Failure> {
    let mut lines = Vec::new();
    each(response, &mut |object: Value| {
        if object["stage"].as_str().and_then(Stage::from_word).is_none_or(Stage::is_fine) {
            let name = || escape_control(object["name"].as_str().unwrap_or_default()) + "\n";
            lines.push(if Format::of(cx) == Format::Json { object.to_string() } else { name() });
        }
        Ok(())
    })?;
    if Format::of(cx) == Format::Json {
        cx.print(format!("[{}]\n", lines.join(",")).as_bytes())
    } else {
        cx.print(lines.concat().as_bytes())
    }
}

/// The words that the commands print for states which the API names otherwise, with their filters.
const SHOWN_STATES: [(&str, &str); 3] = [
    ("disabled", "disabled=true&"),
    ("paused", "state=suspended&disabled=false&"),
    ("fine", "state=idle&"),
];

/// All words of `jobs --state`.
pub(crate) fn state_words() -> Vec<&'static str> {
    let mut words = Vec::new();
    words.extend(JobStateName::WORDS.iter().map(|(_, word)| *word));
    words.extend(SHOWN_STATES.iter().map(|(word, _)| *word));
    words.push(ATTENTION);
    words
}

/// The part of a query for a word of `--state`.
fn state_filter(word: &str) -> Result<String, Failure> {
    let words = state_words();
    if !words.contains(&word) {
        return Err(Failure::usage(format!("--state must be one of {}", words.join(", "))));
    }
    match SHOWN_STATES.iter().find(|(shown, _)| *shown == word) {
        Some((_, filter)) => Ok((*filter).to_owned()),
        None => Ok(format!("state={word}&")),
    }
}

/// Shows the deleted jobs that can be restored.
fn deleted_jobs(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let word = cx.line.arg(0);
    if has_filter(cx) || cx.line.has("sort") || cx.line.args.len() > 1 || word.contains('=') {
        return Err(Failure::usage("--deleted can only be used with one WORD of a name"));
    }
    let response = cx.client.open(&format!("/v1/deleted-jobs?q={}", in_path(word)))?;
    match Format::of(cx) {
        Format::Json => copy(cx, response)?,
        Format::Name => names(cx, response, |job: DeletedJob| job.name)?,
        Format::Columns | Format::Wide => {
            let jobs: Vec<DeletedJob> = read_json(response)?;
            let mut head = vec!["NAME", "DELETED", "BY"];
            if jobs.iter().any(|job| job.stage.is_some()) {
                head.push("STAGE");
            }
            let mut rows = TableRows::new(cx, &head, "no such deleted job is kept");
            for job in &jobs {
                let stage = job.stage.as_ref().map(ToString::to_string).unwrap_or_default();
                let row =
                    [job.name.to_string(), cx.time(job.deleted_at), job.author.to_string(), stage];
                rows.push(row.into_iter().take(head.len()))?;
            }
            rows.finish()?;
            let is_done =
                |job: &DeletedJob| job.stage.as_ref().is_some_and(|it| it.is(Stage::Succeeded));
            if cx.is_terminal && !jobs.iter().all(is_done) {
                cx.print(b"To restore one: bellwether job rollback JOB\n")?;
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn has_filter(cx: &CliContext<'_>) -> bool {
    ["failing", "never-ran", "state", "user"].into_iter().any(|option| cx.line.has(option))
        || selection::has_filter(cx)
}

/// Refuses `jobs delete backup`, which would succeed as a search for "delete". On its own, such a
/// word remains a filter if a job matches it.
fn check_words(cx: &CliContext<'_>) -> Result<(), Failure> {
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

fn job_table(cx: &CliContext<'_>, response: ClientResponse) -> Result<(), Failure> {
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
        head.insert(head.len() - 1, "TOOK");
    }
    head.extend(more.iter().map(|(name, _)| name));
    let empty = if cx.line.args.is_empty() && !has_filter(cx) {
        "there are no jobs yet; see: bellwether help add"
    } else if cx.line.has("failing") {
        "no such job is failing; for all problems, use --state attention"
    } else {
        "there is no such job"
    };
    let mut rows = TableRows::new(cx, &head, empty).optional(&["LAST", "SCHEDULE", "TOOK"]);
    let mut counts = StateCounts::default();
    let mut has_group = false;
    each(response, &mut |job: Job| {
        if wants_fine(cx) && undone_stage(&job).is_some() {
            return Ok(());
        }
        let detail = if counts.failing_rows < CAUSES_MAX { Detail::Reason } else { Detail::Known };
        counts.add(&job);
        let mut row = Vec::from(job_row(cx, &job));
        if let Some(group) = &job.group {
            has_group = true;
            return push_group(cx, &mut rows, row, group, detail);
        }
        let remark = job_remark(cx, &job, detail);
        if cx.is_fitted() {
            let state = worst_state(cx, &job);
            row.insert(0, cx.marked(&state));
            row.push(last_duration(job.last_outcome.as_ref().and_then(|last| last.duration_ms)));
            row.push(outcome_word(&job).replace('_', " "));
            return rows
                .push_with_remark(row, if remark == state { String::new() } else { remark });
        }
        row.push(cx.marked(&remark));
        rows.push(row.into_iter().chain(more.iter().map(|(_, value)| value(&job))))
    })?;
    rows.finish()?;
    if cx.is_terminal && counts.jobs > 1 {
        cx.print(cx.wrap(counts.in_words()).as_bytes())?;
    }
    if has_group {
        cx.print(b"For the hosts of a group: bellwether jobs NAME\n")?;
    }
    Ok(())
}

/// Adds the row of `group`. `first` is the [`job_row`] of one of its jobs.
fn push_group(
    cx: &CliContext<'_>,
    rows: &mut TableRows<'_, '_>,
    first: Vec<String>,
    group: &JobGroup,
    detail: Detail,
) -> Result<(), Failure> {
    let worst = group.parts.first().map(|part| part.state.to_string()).unwrap_or_default();
    let mut row = vec![cx.marked(&worst), group.name.to_string()];
    // The other jobs have other last runs.
    row.extend(first.into_iter().skip(1).take(2));
    if group.schedules_differ {
        row[2] = "differs by host".into();
    }
    let mut fine = 0;
    let mut clauses = Vec::new();
    for part in &group.parts {
        if part.state == FINE {
            fine += part.nodes.len();
        } else {
            clauses.push(groups::clause(cx, part, detail));
        }
    }
    clauses.extend(group.stop.iter().map(|stop| next_run_clause(cx, stop)));
    row.extend([
        cx.time(group.last_finished_at),
        last_duration(group.last_duration_ms),
        format!("{fine} of {} fine", group.jobs),
    ]);
    rows.push_with_remark(row, clauses.join("; "))
}

fn last_duration(ms: Option<u64>) -> String {
    match ms {
        None => String::new(),
        Some(..1_000) => "<1s".into(),
        Some(ms) => length(ms / 1_000),
    }
}

/// Counts the jobs of a list by their worst problem, or else as disabled, paused or fine.
#[derive(Default)]
struct StateCounts {
    jobs: usize,
    by_state: Vec<(String, usize)>,
    /// Each of these takes a request for its output.
    failing_rows: usize,
}

impl StateCounts {
    fn add(&mut self, job: &Job) {
        if let Some(group) = &job.group {
            for part in &group.parts {
                self.count(part.state.to_string(), part.nodes.len());
            }
            return;
        }
        if let Some(stage) = undone_stage(job) {
            return self.count(stage.as_str().into(), 1);
        }
        let problem = job.states.iter().flatten().find(|state| state.needs_attention());
        let is_suspended = |state: &JobState| state.state.is(JobStateName::Suspended);
        let is_stopped = |state: &JobState| state.state.is(JobStateName::Stopped);
        let word = match problem {
            Some(state) => state.state.to_string(),
            None if job.disabled => "disabled".into(),
            None if job.states.iter().flatten().any(is_suspended) => "paused".into(),
            None if job.states.iter().flatten().any(is_stopped) => {
                JobStateName::Stopped.as_str().into()
            }
            None if !job.standing_problems.is_empty() => MISCONFIGURED.into(),
            None => FINE.into(),
        };
        self.count(word, 1);
    }

    fn count(&mut self, word: String, jobs: usize) {
        self.jobs += jobs;
        if word == JobStateName::Failing.as_str() {
            self.failing_rows += 1;
        }
        match self.by_state.iter_mut().find(|(known, _)| *known == word) {
            Some((_, count)) => *count += jobs,
            None => self.by_state.push((word, jobs)),
        }
    }

    /// Such as `12 jobs: 10 fine, 1 missed, 1 disabled`.
    fn in_words(mut self) -> String {
        self.by_state.stable_sort_by_key(|(word, _)| {
            (word != FINE, JobStateName::from_word(word).unwrap_or(JobStateName::Idle))
        });
        let counts = self.by_state.iter().map(|(word, count)| format!("{count} {word}"));
        format!("{} jobs: {}", self.jobs, counts.collect::<Vec<_>>().join(", "))
    }
}

/// A schedule in words for people, if they are short, and with a foreign zone. Programs get it as
/// it is.
fn readable(cx: &CliContext<'_>, job: &Job) -> String {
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
pub(super) fn job_row(cx: &CliContext<'_>, job: &Job) -> [String; 4] {
    let parent = &job.parent_job;
    let schedule = if parent.is_empty() { readable(cx, job) } else { format!("after {parent}") };
    let counts = job.totals.counts;
    let last = match &job.last_outcome {
        Some(outcome) => outcome.finished_at,
        None => counts.last_success.max(counts.last_error),
    };
    let mut states = job.states.iter().flatten();
    let awaits_unpause =
        states.any(|it| it.state.is(JobStateName::Suspended) && it.scheduled_for.is_some());
    let next = match cx.time(job.next_run) {
        next if !next.is_empty() => next,
        _ if job.disabled => "disabled".into(),
        _ if job.totals.next.is_some() || awaits_unpause => "paused".into(),
        _ if !parent.is_empty() => schedule.clone(),
        _ if job.schedule == "@manually" => "manual".into(),
        _ => "never".into(),
    };
    [job.name.to_string(), schedule, next, cx.time(last)]
}

/// The stage of a one-off job that is not fine, unless the job has a problem, which says more.
fn undone_stage(job: &Job) -> Option<Stage> {
    let has_problem = job.states.iter().flatten().any(JobState::needs_attention);
    job.stage.as_ref()?.known().filter(|stage| !stage.is_fine() && !has_problem)
}

/// The stage of a one-off job with its cause.
pub(super) fn stage_clause(job: &Job) -> Option<String> {
    Some(format!("{}: {}", job.stage.as_ref()?, job.stage_text))
}

fn worst_state(cx: &CliContext<'_>, job: &Job) -> String {
    if let Some(stage) = undone_stage(job) {
        return stage.as_str().into();
    }
    match job.states.as_deref().unwrap_or_default() {
        all @ [first, ..] => word(cx, all.iter().find(|it| !it.secondary).unwrap_or(first)),
        [] if !job.standing_problems.is_empty() => MISCONFIGURED.into(),
        [] => FINE.into(),
    }
}

/// The states of a job with their causes. The last outcome comes first if no state is about a run,
/// unless a column says all about it.
fn job_remark(cx: &CliContext<'_>, job: &Job, detail: Detail) -> String {
    let states = job.states.as_deref().unwrap_or_default();
    let mut clauses = clauses(cx, job.name.raw(), states, detail);
    let is_at_rest = states.iter().all(|it| {
        matches!(it.state.known(), Some(JobStateName::Suspended | JobStateName::Silenced))
    });
    let outcome = last_outcome(job);
    let is_shown = cx.is_fitted() && outcome == outcome_word(job);
    // A job that was stored again after its success has no outcome of its own.
    let is_done =
        outcome.is_empty() && job.stage.as_ref().is_some_and(|it| it.is(Stage::Succeeded));
    if undone_stage(job).is_some() || is_done {
        clauses.splice(0..0, stage_clause(job));
    } else if is_at_rest && !is_shown && !outcome.is_empty() {
        clauses.insert(0, outcome);
    }
    clauses.extend(job.stop.iter().map(|stop| next_run_clause(cx, stop)));
    if !job.totals.planned_silences.is_empty() {
        clauses.push("silence planned".into());
    }
    clauses.extend(job.standing_problems.iter().map(|problem| problem.message.to_string()));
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
