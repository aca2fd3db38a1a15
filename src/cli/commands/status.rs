//! `bellwether status`: how the cluster is, what needs attention, what runs, and what is next.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use bellwether_api::host::ProblemKind;
use bellwether_api::types::{
    ActivityName, AgentStatus, Execution, ExecutionState, GroupPart, Job, JobGroup, JobProblems,
    JobState, JobStateName, JsonStr, Keyword, Member, MemberRole, MemberStatus, NodeStatus,
    PauseState, Readiness, StandingProblemItem, Summary, Suspension, SuspensionKind, UpcomingJob,
    VoterList,
};
use bellwether_api::{ErrorCode, NODE_FAILED, NODE_IMPAIRED, REDUNDANCY_LOST, listed};
use bellwether_base::english::{counted, plural};
use bellwether_base::text::{abridged, escape_control};
use bellwether_base::time::Wall;
use bellwether_core::job::UndeliveredNotification;
use bellwether_core::job::fields::value::Word;
use bellwether_core::store::{Impairment, ProblemCause};

use super::states::{CAUSES_MAX, Detail, clauses};
use super::{groups, voters};
use crate::cli::client::failure::Failure;
use crate::cli::client::http::REFUSED;
use crate::cli::client::{Request, read_json};
use crate::cli::context::Context;
use crate::cli::format::table::{Format, copy, each, length};
use crate::cli::terminal::Content;

/// How long the agent may say nothing: less than a health check may take.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How many items each part shows without `--all`. Those before the jobs must leave room for them.
const JOBS_SHOWN: usize = 10;
const STANDING_SHOWN: usize = 3;
const SUSPENSIONS_SHOWN: usize = 5;
const RUNS_SHOWN: usize = 10;
const NODES_SHOWN: usize = 3;
const FILES_SHOWN: usize = 3;
/// How many causes are shown for a group.
const CAUSES_SHOWN: usize = 3;
/// How many jobs a line names.
const NAMED_MAX: usize = 3;
/// Most suspensions in one response.
const SUSPENSIONS_PAGE: usize = 200;
/// How many of the oldest open runs are sorted into the lines.
const RUNS_READ: usize = 200;

/// What the codes of `/ready` mean that come without a message.
const REASONS: [(&str, &str); 11] = [
    ("starting", "it does not have the current journal yet"),
    ("no_leader", "it reaches no leader"),
    ("not_registered", "it has no connection that a leader has accepted"),
    ("no_launcher", "the process that starts the jobs is missing"),
    ("clock", "its clock is wrong"),
    ("zone_missing", "the system lacks the time zone of a job; see the log"),
    ("overdue", "jobs are more than five seconds late"),
    ("disk_full", "the disk of the data directory is full or nearly full"),
    ("leaving", "the agent is stopping"),
    ("clock_set_back", "the clock was set back; jobs at fixed times wait until it has caught up"),
    ("anonymous", "callers without a token have a role; see the setting anonymous"),
];

/// Gives some lines of the output.
type Part<'a> = &'a dyn Fn(&Context<'_>) -> Result<String, Failure>;

/// Shows the state of the jobs and the cluster. The exit code is 1 if the node is not ready, or
/// could not load one of its files.
pub(in crate::cli) fn status(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    cx.client.timeout.set(TIMEOUT);
    let ready: Readiness<'_> = read_json(cx.client.exchange(Request::get("/ready"))?)?;
    let is_ready = ready.ready;
    let faults = [ProblemKind::AuditLog, ProblemKind::JobFilesPending].map(ProblemKind::code);
    let is_fault = |code: &str| code.ends_with("_invalid") || faults.contains(&code);
    let is_healthy = is_ready && !ready.warnings.iter().any(|code| is_fault(code.raw()));
    let code = if is_healthy { ExitCode::SUCCESS } else { ExitCode::from(REFUSED) };
    if is_healthy && cx.line.has("quiet") {
        return Ok(code);
    }
    if Format::of(cx) == Format::Json {
        let response = match cx.client.open("/v1/summary") {
            Err(failure) if failure.is(ErrorCode::NotAServer) => cx.client.open("/v1"),
            response => response,
        };
        copy(cx, response?)?;
        return Ok(code);
    }
    if !is_ready {
        let reasons = problems(&ready, &ready.reasons).join("; ");
        cx.print(cx.wrap(format!("This node is not ready: {reasons}")).as_bytes())?;
    }
    if cx.line.has("quiet") {
        print_warnings(cx, &ready, &[])?;
        return Ok(code);
    }
    // An error is reported by the part that needs the summary.
    let summary = if is_ready { cx.client.get::<Summary<'_>>("/v1/summary").ok() } else { None };
    let standing = summary.as_ref().and_then(|it| it.standing_problems.as_deref());
    let has_files = standing.is_some_and(|all| has_kind(all, ProblemCause::FileInvalid));
    let mut listed = Vec::new();
    if standing.is_some() {
        listed.extend([ProblemKind::TimerActive, ProblemKind::Standing]);
    }
    // This one decides the exit code, so it must be shown even before it is recorded.
    if has_files {
        listed.push(ProblemKind::JobFileInvalid);
    }
    print_warnings(cx, &ready, &listed)?;
    let needs = |cx: &Context<'_>| match summary.clone() {
        Some(summary) => needs(cx, summary),
        None => needs(cx, cx.client.get("/v1/summary")?),
    };
    let cluster = |cx: &Context<'_>| cluster(cx, &ready, has_files);
    let parts: [Part<'_>; 6] = [&paused, &cluster, &needs, &suspended, &running, &next];
    for (at, part) in parts.into_iter().enumerate() {
        match part(cx) {
            Ok(text) => cx.print_as(Content::Coloured, text.as_bytes())?,
            Err(failure) if at == 0 && is_denied(&failure) => {
                report_denial(cx, is_ready, &failure)?;
                break;
            }
            Err(failure) if failure.is(ErrorCode::NotAServer) => {
                cx.print(worker(cx, &ready)?.as_bytes())?;
                break;
            }
            // The rest would fail for the same reason.
            Err(failure) if failure.code == REFUSED || !is_ready => {
                log::warn!("{}", failure.message);
                break;
            }
            Err(failure) => return Err(failure),
        }
    }
    Ok(code)
}

/// Prints the warnings of this node, except those of the kinds in `hidden`.
fn print_warnings(
    cx: &Context<'_>,
    ready: &Readiness<'_>,
    hidden: &[ProblemKind],
) -> Result<(), Failure> {
    let mut codes = ready.warnings.clone();
    codes.retain(|code| hidden.iter().all(|kind| *code != kind.code()));
    for warning in problems(ready, &codes) {
        cx.print(cx.wrap(format!("Warning: {warning}")).as_bytes())?;
    }
    Ok(())
}

/// How many items a part shows that has this `limit`.
fn shown_max(cx: &Context<'_>, limit: usize) -> usize {
    if cx.line.has("all") { usize::MAX } else { limit }
}

/// The line that ends a part which shows only some of its `count` items.
fn rest_line(count: usize, shown: usize) -> String {
    match count.saturating_sub(shown) {
        0 => String::new(),
        more => format!("  and {more} more; see: bellwether status --all\n"),
    }
}

fn is_denied(failure: &Failure) -> bool {
    failure.is(ErrorCode::Forbidden) || failure.is(ErrorCode::Unauthorized)
}

/// Tells a caller without a role what the exit code does not cover, and how to get a role.
fn report_denial(cx: &Context<'_>, is_ready: bool, failure: &Failure) -> Result<(), Failure> {
    let ready = if is_ready { "This node is ready. " } else { "" };
    cx.print(format!("{ready}No job was checked, because you may not see them.\n").as_bytes())?;
    log::warn!("{}", failure.message);
    // The message about a token says how to get one.
    if failure.is(ErrorCode::Forbidden) {
        log::info!(
            "use sudo, or have your account added to a group in socket-role, such as \
             bellwether with the packages, and log in again"
        );
    }
    Ok(())
}

/// The messages for some of the `codes` in the response of `/ready`. A pause and the other nodes
/// have their own lines.
fn problems(ready: &Readiness<'_>, codes: &[JsonStr<'_>]) -> Vec<String> {
    let mut messages = Vec::new();
    let own_lines = ["paused", NODE_FAILED, NODE_IMPAIRED, REDUNDANCY_LOST];
    for code in codes.iter().map(JsonStr::raw).filter(|code| !own_lines.contains(code)) {
        let before = messages.len();
        let sent = ready.problems.iter().filter(|problem| problem.code == code);
        messages.extend(sent.map(|problem| problem.message.to_string()));
        if messages.len() == before {
            let known = REASONS.iter().find(|(known, _)| *known == code);
            messages.push(escape_control(known.map_or(code, |(_, message)| message)));
        }
    }
    messages
}

fn paused(cx: &Context<'_>) -> Result<String, Failure> {
    let pause: PauseState<'_> = cx.client.get("/v1/pause")?;
    if !pause.paused {
        return Ok(String::new());
    }
    let since = pause.since.flatten().map_or(String::new(), |since| cx.since(since));
    let details = details(cx, pause.until, &pause.author, &pause.note.unwrap_or_default());
    let line = format!("All schedules have been paused {since}{details}");
    Ok(cx.wrap(line) + "  To resume: bellwether unpause\n")
}

/// The jobs that need someone, and why.
fn needs(cx: &Context<'_>, mut summary: Summary<'_>) -> Result<String, Failure> {
    let mut groups = problem_groups(&mut summary);
    let listed: usize = groups.iter().map(JobGroup::problem_jobs).sum();
    if cx.line.has("all") && summary.problem_jobs > listed {
        groups.extend(further_problems(cx, &groups)?);
        summary.problem_jobs = 0;
    }
    let standing = summary.standing_problems.as_deref().unwrap_or_default();
    let mut lines = standing_lines(cx, standing);
    if standing.is_empty() || !groups.is_empty() {
        lines += &attention_lines(cx, &groups, summary.problem_jobs);
    }
    if has_kind(standing, ProblemCause::RecipientUnreachable) {
        summary.notify_warnings.clear();
    }
    Ok(notification_lines(cx, &summary.undelivered, &summary.notify_warnings) + &lines)
}

fn has_kind(problems: &[StandingProblemItem], cause: ProblemCause) -> bool {
    problems.iter().any(|problem| problem.kind == cause.as_str())
}

fn standing_lines(cx: &Context<'_>, problems: &[StandingProblemItem]) -> String {
    if problems.is_empty() {
        return String::new();
    }
    let mut lines = format!("{}:\n", counted(problems.len(), "standing problem"));
    let shown = shown_max(cx, STANDING_SHOWN);
    for problem in problems.iter().take(shown) {
        lines += &cx.wrap(format!("  {}", problem.message));
    }
    lines + &rest_line(problems.len(), shown)
}

/// The groups and the single jobs with a problem, also from the summary of an older agent.
fn problem_groups(summary: &mut Summary<'_>) -> Vec<JobGroup> {
    if let Some(groups) = summary.problem_groups.take() {
        return groups;
    }
    let jobs = summary.problems.take().unwrap_or_else(|| named_by_older_agent(summary));
    jobs.into_iter().map(JobGroup::from).collect()
}

/// An agent of version 0.2 or older has no states, but its lists name the jobs.
fn named_by_older_agent(summary: &Summary<'_>) -> Vec<JobProblems> {
    let mut jobs = BTreeMap::new();
    for run in &summary.unstarted.0 {
        jobs.insert(run.job_name.to_string(), (run.state.to_string(), run.reason.to_string()));
    }
    for job in &summary.attention {
        let what = if job.failing_since.is_some() { "failed" } else { "late or long" };
        jobs.insert(job.job_name.to_string(), (what.into(), String::new()));
    }
    for job in &summary.blocked {
        jobs.insert(job.job_name.to_string(), ("blocked".into(), job.reason.to_string()));
    }
    let mut problems = Vec::new();
    for (name, (word, reason)) in jobs {
        let state = Keyword::Unknown(word.into());
        let states = vec![JobState { state, reason: reason.into(), ..JobState::default() }];
        problems.push(JobProblems { job_name: name.into(), states, silenced_until: None });
    }
    problems
}

/// The problems besides the `known` ones, for which the summary has no room.
fn further_problems(cx: &Context<'_>, known: &[JobGroup]) -> Result<Vec<JobGroup>, Failure> {
    let plain = "/v1/jobs?fields=name,states,silence";
    let mut found = Vec::new();
    each(
        cx.client.open_first([format!("{plain},group&grouped"), plain.into()])?,
        &mut |job: Job| {
            let mut states = job.states.unwrap_or_default();
            states.retain(JobState::needs_attention);
            let silenced_until = job.totals.silence.map(|silence| silence.until);
            let alone = JobProblems { job_name: job.name, states, silenced_until };
            let group = job.group.unwrap_or_else(|| alone.into());
            let is_known = known.iter().any(|it| it.name == group.name && it.file == group.file);
            if group.problem_jobs() > 0 && !is_known {
                found.push(group);
            }
            Ok(())
        },
    )?;
    Ok(found)
}

/// Warnings about recipients that get no notifications.
fn notification_lines(
    cx: &Context<'_>,
    undelivered: &[UndeliveredNotification],
    warnings: &[JsonStr<'_>],
) -> String {
    let about = |UndeliveredNotification { job_name, to, since, reason }: &_| {
        let why = if reason.is_empty() { String::new() } else { format!(": {reason}") };
        let (subject, test) = if job_name.is_empty() {
            ("a node".to_owned(), "the log of the leader".to_owned())
        } else {
            (job_name.to_string(), format!("bellwether job notify-test {job_name}"))
        };
        let since = cx.since(*since);
        format!("a notification to {to} about {subject} is undelivered {since}{why}; see {test}")
    };
    let all = warnings.iter().map(ToString::to_string).chain(undelivered.iter().map(about));
    let shown = shown_max(cx, STANDING_SHOWN);
    let lines: String = all.take(shown).map(|text| cx.wrap(format!("Warning: {text}"))).collect();
    lines + &rest_line(warnings.len() + undelivered.len(), shown)
}

/// The first of `groups` with their problems. At least `count` jobs need attention.
fn attention_lines(cx: &Context<'_>, groups: &[JobGroup], count: usize) -> String {
    if groups.is_empty() {
        return "No job needs attention.\n".into();
    }
    let count = count.max(groups.iter().map(JobGroup::problem_jobs).sum());
    let shown = &groups[..groups.len().min(shown_max(cx, JOBS_SHOWN))];
    let width = shown.iter().map(|it| it.name.to_string().chars().count()).max().unwrap_or(0);
    let mut lines = match count {
        1 => "1 job needs attention:\n".to_owned(),
        count => format!("{count} jobs need attention:\n"),
    };
    for (at, group) in shown.iter().enumerate() {
        let detail = if at < CAUSES_MAX { Detail::Since } else { Detail::Known };
        lines += &problem_lines(cx, group, width, detail);
    }
    lines += &rest_line(count, shown.iter().map(JobGroup::problem_jobs).sum());
    lines += "  See: bellwether why JOB, bellwether output JOB\n";
    let mut states = shown.iter().flat_map(JobGroup::problems).map(|part| &part.state);
    if states.any(|state| *state == JobStateName::Missed.as_str()) {
        lines += "  To repeat missed due times: bellwether rerun JOB...\n";
    }
    lines
}

/// The problems of one job; or the state of a group, and a line for each cause.
fn problem_lines(cx: &Context<'_>, group: &JobGroup, width: usize, detail: Detail) -> String {
    let name = group.name.to_string();
    if let [GroupPart { first: job, nodes, .. }] = &group.parts[..]
        && nodes.is_empty()
    {
        let mut clauses = clauses(cx, job.job_name.raw(), &job.states, detail);
        if job.silenced_until.is_some() {
            clauses.push("silenced".into());
        }
        let line = cx.wrap(format!("  {name:width$}  {}", cx.marked(&clauses.join("; "))));
        return cx.painted(line, width + 4);
    }
    let mut lines = cx.wrap(format!("  {name:width$}  {}", group.text));
    let shown = shown_max(cx, CAUSES_SHOWN);
    for part in group.problems().take(shown) {
        let line = cx.wrap(format!("    {}", cx.marked(&groups::clause(cx, part, detail))));
        lines += &cx.painted(line, 4);
    }
    if group.problems().count() > shown {
        lines += &format!("    and other causes; see: bellwether why {name}\n");
    }
    lines
}

/// The jobs that are silenced or disabled: since when, by whom, until when and why. Those without
/// an end come first, because they are easily forgotten.
fn suspended(cx: &Context<'_>) -> Result<String, Failure> {
    let (mut list, count) = read_suspensions(cx)?;
    list.sort_by_key(|one| one.until.is_some());
    let mut alike: Vec<Vec<&Suspension<'_>>> = Vec::new();
    for one in &list {
        match alike.iter_mut().find(|known| is_alike(known[0], one)) {
            Some(known) if !cx.line.has("all") => known.push(one),
            Some(_) | None => alike.push(vec![one]),
        }
    }
    alike.truncate(shown_max(cx, SUSPENSIONS_SHOWN));
    let mut lines = String::new();
    if !alike.is_empty() {
        lines += "Silenced or disabled:\n";
    }
    for jobs in &alike {
        let Suspension { kind, since, until, author, note, .. } = jobs[0];
        let head = match *since {
            Some(start) if kind.is(SuspensionKind::Planned) => {
                format!("silence planned to begin at {}", cx.time(start))
            }
            Some(since) => format!("{kind} {}", cx.since(since)),
            None => kind.to_string(),
        };
        let names = by_group(jobs.iter().map(|one| (&one.job, &one.job_group)));
        lines += &cx.wrap(format!("  {names}  {head}{}", details(cx, *until, author, note)));
    }
    Ok(lines + &rest_line(count, alike.iter().map(Vec::len).sum()))
}

/// The suspensions, and their number. Without `--all`, these are the first ones and the last ones,
/// which are those of the disabled jobs.
fn read_suspensions(cx: &Context<'_>) -> Result<(Vec<Suspension<'static>>, usize), Failure> {
    let response = match cx.client.open(&format!("/v1/suspensions?_end={SUSPENSIONS_PAGE}")) {
        // An agent of an older version does not have this list.
        Err(failure) if failure.is(ErrorCode::NotFound) => return Ok((Vec::new(), 0)),
        response => response?,
    };
    let count = response.total.unwrap_or(0) as usize;
    let mut list: Vec<Suspension<'_>> = read_json(response)?;
    let mut start = list.len();
    if !cx.line.has("all") {
        start = start.max(count.saturating_sub(SUSPENSIONS_PAGE));
    }
    while start < count {
        let page: Vec<_> =
            cx.client.get(&format!("/v1/suspensions?_start={start}&_end={count}"))?;
        if page.is_empty() {
            break;
        }
        start += page.len();
        list.extend(page);
    }
    Ok((list, count))
}

/// Whether one command has probably made both. It changes one job after the other.
fn is_alike(one: &Suspension<'_>, other: &Suspension<'_>) -> bool {
    let is_near = |one: Option<Wall>, other: Option<Wall>| match one.zip(other) {
        Some((one, other)) => one.ms_since(other).abs() < 60_000,
        None => one == other,
    };
    (&one.kind, &one.author, &one.note) == (&other.kind, &other.author, &other.note)
        && is_near(one.since, other.since)
        && is_near(one.until, other.until)
}

/// The first names of jobs, each of which comes with that of its group. Several of one group become
/// one, such as `backup on 12 hosts`.
fn by_group<'a>(jobs: impl Iterator<Item = (&'a JsonStr<'a>, &'a JsonStr<'a>)>) -> String {
    let mut rows: Vec<(&JsonStr<'_>, &JsonStr<'_>, usize)> = Vec::new();
    for (job, group) in jobs {
        match rows.iter_mut().find(|(_, known, _)| !group.is_empty() && *known == group) {
            Some((.., count)) => *count += 1,
            None => rows.push((job, group, 1)),
        }
    }
    let mut names = Vec::new();
    for (job, group, count) in rows {
        names.push(if count > 1 { format!("{group} on {count} hosts") } else { job.to_string() });
    }
    abridged(&names, NAMED_MAX)
}

/// Who has suspended something, when that ends, and why.
fn details(
    cx: &Context<'_>,
    end: Option<Wall>,
    author: &JsonStr<'_>,
    note: &JsonStr<'_>,
) -> String {
    let by = if author.is_empty() { String::new() } else { format!(" by {author}") };
    let end = end.map_or(String::new(), |end| format!(", ends at {}", cx.time(end)));
    let note = if note.is_empty() { String::new() } else { format!(": {note}") };
    by + &end + &note
}

/// The open runs: those with a process, and the time that each usually takes; then the others.
fn running(cx: &Context<'_>) -> Result<String, Failure> {
    let end = if cx.line.has("all") { String::new() } else { format!("&_end={RUNS_READ}") };
    // An agent of an older version would refuse `fields` with a key that it does not know.
    let response = cx.client.open(&format!("/v1/busy?output_size_limit=0{end}"))?;
    let count = response.total.unwrap_or(0) as usize;
    let runs: Vec<Execution<'_>> = read_json(response)?;
    let mut lines = String::new();
    if runs.iter().all(|run| activity(run) == ActivityName::Queued) {
        lines += "Running: nothing\n";
    }
    let mut shown = 0;
    for (label, wanted) in [
        ("Running", ActivityName::Running),
        ("Terminating", ActivityName::Terminating),
        ("Queued", ActivityName::Queued),
        ("Unknown", ActivityName::Unknown),
    ] {
        let mut alike: Vec<Vec<&Execution<'_>>> = Vec::new();
        for run in runs.iter().filter(|run| activity(run) == wanted) {
            let is_grouped = !run.job_group.is_empty() && !cx.line.has("all");
            let is_of_group = |known: &&mut Vec<&Execution<'_>>| {
                known[0].job_group == run.job_group
                    && known.iter().all(|it| it.node_name != run.node_name)
            };
            match alike.iter_mut().find(is_of_group) {
                Some(known) if is_grouped => known.push(run),
                Some(_) | None => alike.push(vec![run]),
            }
        }
        for runs in alike.iter().take(shown_max(cx, RUNS_SHOWN)) {
            lines += &cx.wrap(format!("{label}: {}", open_runs(cx, runs)));
            shown += runs.len();
        }
    }
    Ok(lines + &rest_line(count, shown))
}

/// What the agent says that `run` is doing. An older one says it with other keys.
fn activity(run: &Execution<'_>) -> ActivityName {
    if let Some(known) = run.activity.as_ref().and_then(Keyword::known) {
        return known;
    }
    match run.state.known() {
        _ if run.unknown_since.is_some() => ActivityName::Unknown,
        Some(ExecutionState::Claimed) if run.reachable.is_none() => ActivityName::Unknown,
        Some(ExecutionState::Claimed | ExecutionState::Queued) => ActivityName::Queued,
        Some(_) | None => ActivityName::Running,
    }
}

/// One open run, or those of a group that do the same, the oldest first.
fn open_runs(cx: &Context<'_>, runs: &[&Execution<'_>]) -> String {
    let run = runs[0];
    let head = match runs.len() {
        1 => format!("{} on {}", run.job_name, run.node_name),
        count => format!("{} on {count} hosts, the first", run.job_group),
    };
    let reason = if run.reason.is_empty() { String::new() } else { format!(": {}", run.reason) };
    match (activity(run), run.unknown_since) {
        (_, Some(since)) => format!("{head} {}", cx.since(since)),
        (ActivityName::Running | ActivityName::Terminating, None) => {
            format!("{head} {}{}{reason}", cx.since(run.started_at), usual(run))
        }
        (ActivityName::Queued | ActivityName::Unknown, None) if runs.len() > 1 => {
            format!("{head} on {}{reason}", run.node_name)
        }
        (ActivityName::Queued | ActivityName::Unknown, None) => head + &reason,
    }
}

/// How long the job of a run usually takes, if enough of its runs have succeeded.
fn usual(run: &Execution<'_>) -> String {
    match run.usual_ms {
        None => String::new(),
        Some(..1_000) => ", usually less than 1s".into(),
        Some(usual) => format!(", usually {}", length(usual / 1_000)),
    }
}

/// The next due time, or why there is none.
fn next(cx: &Context<'_>) -> Result<String, Failure> {
    let pause: PauseState<'_> = cx.client.get("/v1/pause")?;
    if pause.paused {
        let first = match cx.client.get::<Summary<'_>>("/v1/summary")?.next {
            // An older agent names a due time that the pause covers.
            Some(job) if pause.until.is_some_and(|until| until <= job.next) => {
                format!("{} at {}", job.job_name, cx.time(job.next))
            }
            Some(_) | None => "nothing".into(),
        };
        return Ok(cx.wrap(format!("Next:    {first}; the schedules are paused")));
    }
    let response = cx.client.open("/v1/upcoming?_end=1&grouped")?;
    let count = response.total.unwrap_or(0);
    let jobs: Vec<UpcomingJob<'_>> = read_json(response)?;
    let Some(job) = jobs.first() else {
        return Ok("Next:    nothing in the next 24 hours\n".into());
    };
    let more = counted(count, "job");
    let name = &job.job_name;
    let hosts = if job.jobs > 1 { format!(" on {} hosts", job.jobs) } else { String::new() };
    let at = cx.time(job.next);
    Ok(cx.wrap(format!("Next:    {name}{hosts} at {at}; {more} in the next 24 hours")))
}

/// The servers and workers, which of them do not respond, and how many voters may fail. It names
/// the files with an error, unless the list of standing problems does.
fn cluster(cx: &Context<'_>, ready: &Readiness<'_>, lists_files: bool) -> Result<String, Failure> {
    let mut members: Vec<Member<'_>> = cx.client.get("/v1/members")?;
    if members.iter().any(lacks_runs_left) {
        members = cx.client.get("/v1/members?cluster").unwrap_or(members);
    }
    let voters: VoterList<'_> = cx.client.get("/v1/voters")?;
    let quorum = voters::quorum(&voters, &members);
    let leader = match members.iter().find(|node| node.role.is(MemberRole::Leader)) {
        Some(node) => format!("{} leads", node.name),
        None => "no leader".into(),
    };
    let present = || members.iter().filter(|node| !node.status.is(MemberStatus::Left));
    let count = |is_worker: bool| {
        let found = present().filter(|node| node.role.is(MemberRole::Worker) == is_worker);
        let mut all = 0;
        let mut alive = 0;
        for node in found {
            all += 1;
            if node.status.is(MemberStatus::Alive) {
                alive += 1;
            }
        }
        let kind = if is_worker { "worker" } else { "server" };
        let kind = plural(all, kind);
        if all == alive {
            (all, format!("{all} {kind}"))
        } else {
            (all, format!("{alive} of {all} {kind}"))
        }
    };
    let (servers, server_text) = count(false);
    let (workers, worker_text) = count(true);
    let workers = if workers == 0 { String::new() } else { format!(", {worker_text}") };
    let mut notes = impaired(cx, &members);
    if !lists_files {
        notes.extend(invalid_files(cx, ready, &members)?);
    }
    notes.extend(out_of_service(&members));
    if quorum.working() < quorum.voters && quorum.is_worth_naming() {
        notes.push(quorum.describe());
        notes.extend(voters.warnings.iter().map(ToString::to_string));
    }
    if quorum.voters < servers {
        let verb = if quorum.voters == 1 { "votes" } else { "vote" };
        let command = voters::command_to_add(&voters, &members);
        let command = command.map_or(String::new(), |command| format!("; to add more: {command}"));
        notes.push(format!("{} of {servers} servers {verb}{command}", quorum.voters));
    }
    let notes: String = notes.iter().map(|note| cx.wrap(format!("  {note}"))).collect();
    Ok(cx.cut(format!("Cluster: {server_text}, {leader}{workers}")) + "\n" + &notes)
}

/// Whether only the leader can say how many runs `node` has left.
fn lacks_runs_left(node: &Member<'_>) -> bool {
    let condition = node.condition.as_ref();
    condition.is_some_and(|it| it.cause.is(Impairment::DiskLow) && it.runs_left.is_none())
}

/// What is wrong with the nodes. The first ones that respond get a remedy.
fn impaired(cx: &Context<'_>, members: &[Member<'_>]) -> Vec<String> {
    let mut notes = Vec::new();
    let mut failed = Vec::new();
    let mut others = Vec::new();
    for node in members {
        match node.impairment() {
            Some(Impairment::NoResponse) => failed.push(node.name.raw()),
            _ if node.status.is(MemberStatus::Failed) => failed.push(node.name.raw()),
            Some(cause) => others.extend(node.condition.as_ref().map(|it| (node, cause, it))),
            None => {}
        }
    }
    if !failed.is_empty() {
        failed.sort_unstable();
        let what = Impairment::NoResponse.said_of(failed.len());
        notes.push(format!("{} {what}", escape_control(&listed(&failed))));
    }
    for (node, cause, condition) in others.iter().take(shown_max(cx, NODES_SHOWN)) {
        let name = node.name.to_string();
        let remedy = cause.remedy(&name).unwrap_or_default();
        let mut note = format!("{name} {} {}", cause.lasting(), cx.since(condition.since));
        if let Some(outlook) = cause.outlook(condition.runs_left) {
            note += &format!("; {outlook}");
        }
        notes.push(format!("{note}. {remedy}"));
    }
    if let more @ 1.. = others.len().saturating_sub(shown_max(cx, NODES_SHOWN)) {
        notes.push(format!("and {more} more; see: bellwether nodes"));
    }
    notes
}

/// The files with an error, each with its nodes. Those of this node are among its warnings.
fn invalid_files(
    cx: &Context<'_>,
    ready: &Readiness<'_>,
    members: &[Member<'_>],
) -> Result<Vec<String>, Failure> {
    let mut has_warned = None;
    if ready.warnings.iter().any(|code| *code == ProblemKind::JobFileInvalid.code()) {
        has_warned = Some(cx.client.get::<NodeStatus<'_>>("/v1")?.agent.name);
    }
    let mut nodes: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for node in members.iter().filter(|node| Some(&node.name) != has_warned.as_ref()) {
        for path in &node.invalid_files {
            nodes.entry(path.to_string()).or_default().push(node.name.raw());
        }
    }
    let more = nodes.len().saturating_sub(shown_max(cx, FILES_SHOWN));
    let mut notes = Vec::new();
    for (path, mut names) in nodes.into_iter().take(shown_max(cx, FILES_SHOWN)) {
        names.sort_unstable();
        let names = escape_control(&listed(&names));
        notes.push(format!("{path} has an error on {names}; the log there names it"));
    }
    if more > 0 {
        notes.push(format!("and {} with an error", counted(more, "more file")));
    }
    Ok(notes)
}

/// The nodes that get no runs because somebody wants that.
fn out_of_service(members: &[Member<'_>]) -> Vec<String> {
    let has_left = |node: &Member<'_>| node.status.is(MemberStatus::Left);
    let mut drained = Vec::new();
    let mut left = Vec::new();
    for node in members {
        let is_successor = |other: &Member<'_>| other.name == node.name && !has_left(other);
        if has_left(node) && !members.iter().any(is_successor) {
            left.push(node.name.raw());
        } else if !has_left(node) && node.drained {
            drained.push(node.name.raw());
        }
    }
    let mut notes = Vec::new();
    for (mut names, one, several) in
        [(drained, "is drained", "are drained"), (left, "has left", "have left")]
    {
        names.sort_unstable();
        names.dedup();
        if !names.is_empty() {
            let what = if names.len() == 1 { one } else { several };
            notes.push(format!("{} {what}", escape_control(&listed(&names))));
        }
    }
    notes
}

/// The state of a worker, which knows neither the jobs nor the other workers.
fn worker(cx: &Context<'_>, ready: &Readiness<'_>) -> Result<String, Failure> {
    let AgentStatus { name, drained, leader, processes, remaining_runs, servers, .. } =
        cx.client.get::<NodeStatus<'_>>("/v1")?.agent;
    let mut text =
        format!("{name} is a worker. For the jobs, run bellwether status on a server.\n");
    // An agent of an older version does not tell more.
    if processes.is_empty() {
        return Ok(text);
    }
    text += &match processes.raw() {
        "0" => "Running: nothing on this node\n".to_owned(),
        "1" => "Running: 1 run on this node\n".to_owned(),
        _ => format!("Running: {processes} runs on this node\n"),
    };
    if drained == "true" {
        text += &match remaining_runs.raw() {
            "" => "Drained: it gets no new runs\n".to_owned(),
            "0" => "Drained: it gets no new runs, and has none left\n".to_owned(),
            _ => format!("Drained: it gets no new runs, but has {remaining_runs} left to finish\n"),
        };
    }
    let servers = if servers.is_empty() {
        "none responds".into()
    } else {
        servers.to_string().replace(',', ", ")
    };
    let leader = if !leader.is_empty() {
        format!("; {leader} {}", if ready.ready { "leads" } else { "was last known to lead" })
    } else if ready.reasons.iter().any(|code| *code == ProblemKind::NoMajority.code()) {
        "; no leader".into()
    } else {
        String::new()
    };
    Ok(text + &cx.wrap(format!("Servers: {servers}{leader}")))
}
