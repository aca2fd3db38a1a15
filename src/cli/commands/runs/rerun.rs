//! `bellwether rerun`: repeats a run, one due time, or the due times of a period.

use std::process::ExitCode;

use bellwether_api::{ErrorCode, listed};
use bellwether_api_types::types::{
    Backfill, Execution, ExecutionState, FailedDueTime, JsonStr, Keyword, PauseState, RerunPlan,
    RerunPreview, UndoneDueTime, UndoneWork,
};
use bellwether_base::english::counted;
use bellwether_base::text::escape_control;
use bellwether_base::time::Wall;
use bellwether_cron::civil;
use bellwether_cron::moment::{self, Direction};
use bellwether_scheduler::store::FinalState;

use super::lookup::run_with_id;
use super::start::{RepeatedTime, conclude_start, confirm_repetition, start};
use crate::client::failure::Failure;
use crate::client::http::{ClientResponse, REFUSED};
use crate::client::{ApiRequest, in_path, job_path};
use crate::commands::common::selection;
use crate::commands::common::times::{foreign_zone, with_times};
use crate::context::{CliContext, confirm};

const SUCCEEDED: ExecutionState = ExecutionState::Ended(FinalState::Succeeded);
const MISSED: ExecutionState = ExecutionState::Ended(FinalState::Missed);

/// The parameter with which a rerun does not repeat what has succeeded since it was listed.
const IF_UNDONE: &str = "if_undone&";

/// One rerun that is to be requested.
struct Planned {
    at: Wall,
    /// It ends where another parameter may follow.
    target: String,
    /// What a message says about it.
    outcome: Option<Keyword<ExecutionState>>,
    params: String,
}

impl Planned {
    fn by_time(name: &str, at: Wall, outcome: Keyword<ExecutionState>) -> Self {
        Self { at, target: due_path(name, at) + "&", outcome: Some(outcome), params: String::new() }
    }

    fn of_undone(name: &str, due: &UndoneDueTime) -> Self {
        let mut planned = Self::by_time(name, due.scheduled_for, due.state.clone());
        if !due.execution_id.is_empty() {
            planned.target = run_path(name, due.execution_id.raw());
        }
        planned.target += IF_UNDONE;
        if due.earlier_failures {
            planned.target += "last_failures&";
        }
        if !due.state.is(MISSED) {
            planned.outcome = None;
        }
        planned.params = due.params.to_string();
        planned
    }
}

pub(crate) fn rerun(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let has_time = cx.line.has("since") || cx.line.has("at");
    if cx.line.args.is_empty() && !selection::is_selecting(cx) {
        return Err(Failure::usage("rerun needs JOB|RUN... or --set NAME or --user USER"));
    }
    if cx.line.has("all") && !has_time {
        return Err(Failure::usage("--all needs a JOB with --since or --at"));
    }
    let words = match selection::selected(cx)? {
        Some(jobs) => selection::names(&jobs),
        None if cx.line.args.len() == 1 && selection::only_group(cx, cx.line.arg(0))?.is_none() => {
            let code = rerun_one(cx, cx.line.arg(0))?;
            return code.map(ExitCode::from).ok_or_else(|| nothing_to_rerun(cx.line.arg(0)));
        }
        None => checked_words(cx)?,
    };
    // One that cannot be rerun must not hold up the others.
    let mut code = 0;
    let mut fine = Vec::new();
    for word in &words {
        let last = match rerun_one(cx, word) {
            Ok(Some(last)) => last,
            Ok(None) => {
                fine.push(word.as_str());
                continue;
            }
            // The retry of a callback has succeeded in the meantime.
            Err(_) if selection::is_selecting(cx) && !cx.client.has_job(word)? => continue,
            Err(failure) => {
                log::error!("{}", failure.message);
                failure.code
            }
        };
        code = if code == 0 { last } else { code };
    }
    if !fine.is_empty() {
        let names = escape_control(&listed(&fine));
        let nothing = format!("no failure and no missed due time to rerun: {names}");
        cx.report(cx.wrap(nothing.clone()).trim_end(), &format!("find {nothing}"))?;
    }
    Ok(ExitCode::from(code))
}

/// The runs and the jobs that the arguments name.
///
/// # Errors
/// If one is neither a run nor a job.
fn checked_words(cx: &CliContext<'_>) -> Result<Vec<String>, Failure> {
    let words = selection::with_groups(cx)?;
    for word in &words {
        if run_with_id(cx, word)?.is_none() {
            cx.client.job(word)?;
        }
    }
    Ok(words)
}

/// Reruns what a run or a job has to repeat. Returns the exit code; `None` if there is nothing.
fn rerun_one(cx: &CliContext<'_>, word: &str) -> Result<Option<u8>, Failure> {
    let has_time = cx.line.has("since") || cx.line.has("at");
    let code = match (run_with_id(cx, word)?, has_time) {
        (Some(_), true) => return Err(Failure::usage("--since and --at need a JOB, not a RUN")),
        (Some(run), false) => repeat(cx, &run)?,
        (None, true) => by_time(cx, word)?,
        (None, false) => return repeat_undone(cx, word),
    };
    Ok(Some(code))
}

fn nothing_to_rerun(job: &str) -> Failure {
    let name = escape_control(job);
    Failure::usage(format!(
        "no present failure of {name} is known, so rerun needs a RUN, --since or --at; see: \
         bellwether runs {name}, or bellwether why {name}"
    ))
}

/// Reruns what the agent lists for the open incidents of a job. Returns the exit code; `None` if
/// there is nothing.
fn repeat_undone(cx: &CliContext<'_>, name: &str) -> Result<Option<u8>, Failure> {
    let preview = cx.client.get(&format!("{}/rerun?consistent", job_path(name)));
    let preview: RerunPreview = preview.map_err(|failure| cx.client.or_unknown(name, failure))?;
    let undone = preview.undone.unwrap_or_default();
    let shown_name = escape_control(name);
    warn_of_rest(&undone);
    let doubtful: Vec<String> = undone.doubtful.iter().map(only_by_id).collect();
    if undone.due_times.is_empty() {
        if !doubtful.is_empty() {
            // The name of a callback names its due time. For another job, the agent wants `at`.
            if cx.line.args.iter().any(|word| word == name) {
                match request(cx, name, &format!("{}/rerun?", job_path(name))) {
                    Err(failure) if failure.is(ErrorCode::BadQuery) => {}
                    response => return conclude_start(cx, name, None, response?).map(Some),
                }
            }
            return Err(Failure::usage(doubtful.join("\n")));
        }
        // A retry that has begun meanwhile is no reason to fail a whole selection.
        let open = if selection::is_selecting(cx) { 0 } else { undone.open };
        if open + undone.without_node == 0 && !undone.more && !undone.incomplete {
            return Ok(None);
        }
        return Err(Failure::refused(format!(
            "no due time of {shown_name} can be rerun now; see: bellwether why {shown_name}"
        )));
    }
    warn_of(cx, name);
    warn_of_earlier(cx, &shown_name, &undone);
    for message in doubtful {
        log::warn!("{message}");
    }
    let planned: Vec<_> = undone.due_times.iter().map(|it| Planned::of_undone(name, it)).collect();
    let why = undone.repetition.clone().unwrap_or_default();
    if !why.is_empty() {
        let first = shown(cx, planned[0].at);
        return Err(Failure::refused(format!(
            "{shown_name} was missed, but {why}; to repeat it anyway: bellwether rerun \
             {shown_name} --since {first}"
        )));
    }
    let code = rerun_each(cx, name, &planned, None)?;
    if undone.more {
        log::error!(
            "{shown_name} has further due times; when these have ended, repeat the command"
        );
    }
    Ok(Some(if code == 0 && undone.more { REFUSED } else { code }))
}

fn only_by_id(FailedDueTime { execution_id: id, state, .. }: &FailedDueTime) -> String {
    format!("the run {id} was {state}, so it is repeated only by its ID: bellwether rerun {id}")
}

fn warn_of_earlier(cx: &CliContext<'_>, name: &str, undone: &UndoneWork) {
    if undone.failures < 2 {
        return;
    }
    let mut text = format!("this repeats the last of {} failures in a row", undone.failures);
    let shared = undone.due_times.iter().filter(|due| due.earlier_failures);
    if let Some(first) = undone.earlier.iter().chain(shared).map(|due| due.scheduled_for).min() {
        let since = shown(cx, first);
        text += &format!("; for the earlier due times: bellwether rerun {name} --since {since}");
    }
    log::warn!("{text}");
}

fn warn_of_rest(undone: &UndoneWork) {
    warn_of_nodes(&undone.left_out_nodes);
    warn_of_left_out(undone.open, "with an open run");
    warn_of_left_out(undone.without_node, "for which no node is left");
    if undone.incomplete {
        log::warn!("older misses are no longer kept; --since with --all takes each one");
    }
}

fn warn_of_left_out(count: u64, which: &str) {
    if count > 0 {
        log::warn!("left out {} {which}", counted(count, "due time"));
    }
}

/// Reruns the due time of `run`. Returns the exit code.
fn repeat(cx: &CliContext<'_>, run: &Execution<'_>) -> Result<u8, Failure> {
    let name = run.job_name.raw();
    warn_of(cx, name);
    // The rerun itself says what is wrong.
    if let Ok(preview) = cx.client.get::<RerunPreview>(&due_path(name, run.scheduled_for)) {
        warn_of_nodes(&preview.left_out_nodes);
        confirm_if_mended(cx, run, &preview.plan)?;
    }
    let due = RepeatedTime::new(shown(cx, run.scheduled_for));
    let target = run_path(name, run.id.raw());
    conclude_start(cx, name, Some(&due), request(cx, name, &target)?)
}

/// Warns of what may surprise about a rerun of the job `name`.
fn warn_of(cx: &CliContext<'_>, name: &str) {
    // The rerun itself says why there is no such job.
    let Ok(job) = cx.client.job(name) else { return };
    let is_local = |text: &str| {
        moment::parse(text, cx.now, cx.zone(), Direction::Past).is_ok_and(|it| it.is_local)
    };
    let mut times = ["at", "since", "until"].into_iter().filter_map(|it| cx.line.option(it));
    if !cx.line.has("timezone")
        && times.any(is_local)
        && let Some(zone) = foreign_zone(cx, &job)
    {
        let host = cx.zone().name();
        log::warn!(
            "times are read in {host}, the zone of this host; for that of the job, add \
             --timezone {zone}"
        );
    }
    if cx.line.has("force")
        && !job.totals.dependent_jobs.is_empty()
        && cx.client.get("/v1/pause").is_ok_and(|pause: PauseState<'_>| pause.paused)
    {
        log::warn!("the jobs that run after {name} do not start while the cluster is paused");
    }
    if job.concurrency != "allow" && job.totals.next.is_some() {
        log::warn!(
            "with concurrency = {}, a due time that comes while reruns are open may not run",
            job.concurrency
        );
    }
}

/// Reruns the due time of `--at`, or those that the agent selects in the range. Returns the exit
/// code.
fn by_time(cx: &CliContext<'_>, name: &str) -> Result<u8, Failure> {
    warn_of(cx, name);
    let path = format!("{}/rerun", job_path(name));
    let preview = cx.client.get(&with_times(cx, &path));
    let preview = preview.map_err(|failure| cx.client.or_unknown(name, failure))?;
    let RerunPreview { plan, backfill, .. } = &preview;
    let mut due_times = Vec::new();
    for due in &plan.due_times {
        let mut planned = Planned::by_time(name, due.scheduled_for, due.state.clone());
        if cx.line.has("since") {
            planned.target += IF_UNDONE;
        }
        due_times.push(planned);
    }
    for due in backfill.iter().flat_map(|backfill| &backfill.due_times) {
        let outcome = Keyword::of_word(due.outcome.clone());
        due_times.push(Planned::by_time(name, due.scheduled_for, outcome));
    }
    // The agent then says what is wrong with this time.
    if let Some(at) = cx.line.option("at")
        && due_times.is_empty()
    {
        let response = request(cx, name, &(with_times(cx, &path) + "&"))?;
        let due = RepeatedTime::new(escape_control(at));
        return conclude_start(cx, name, Some(&due), response);
    }
    warn_of_omissions(cx, plan);
    warn_of_nodes(&preview.left_out_nodes);
    warn_of_left_out(preview.open, "with an open run");
    warn_of_left_out(preview.acknowledged, "that somebody has acknowledged; --all takes each one");
    if let Some(backfill) = backfill {
        warn_of_gaps(cx, backfill);
    }
    if due_times.is_empty() && plan.without_node > 0 {
        let name = escape_control(name);
        return Err(Failure::refused(format!("no due time of {name} can be rerun now")));
    }
    if due_times.is_empty() && !plan.more {
        let what = match backfill {
            Some(_) => "due time to rerun in that period",
            None if plan.lost + plan.killed + preview.open + preview.acknowledged > 0 => {
                "other due time to rerun"
            }
            None => "failed or missed due time to rerun; --all also takes the others",
        };
        let nothing = format!("{} has no {what}", escape_control(name));
        cx.report(&nothing, &format!("start nothing: {nothing}"))?;
    }
    if backfill.is_none()
        && cx.line.has("since")
        && let Some(first) = due_times.first()
    {
        confirm_repetition(cx, name, ApiRequest::post(&due_path(name, first.at)))?;
    }
    let code = rerun_each(cx, name, &due_times, backfill.as_ref())?;
    if plan.more {
        let rest = backfill.as_ref().and_then(|it| Some(continuation(cx, name, it.next?, it)));
        log::error!(
            "further due times were left out, because at most {} reruns of a job may be open; \
             when these have ended, {}",
            plan.limit,
            rest.as_deref().unwrap_or("repeat the command")
        );
    }
    Ok(if code == 0 && plan.more { REFUSED } else { code })
}

/// Reruns `due_times`. Returns the exit code.
fn rerun_each(
    cx: &CliContext<'_>,
    name: &str,
    due_times: &[Planned],
    backfill: Option<&Backfill>,
) -> Result<u8, Failure> {
    let all = if backfill.is_some() { "all&" } else { "" };
    let mut started = Vec::new();
    for (index, Planned { at, target, outcome, params }) in due_times.iter().enumerate() {
        let due =
            RepeatedTime { at: shown(cx, *at), outcome: outcome.clone(), params: params.clone() };
        let response = request(cx, name, &format!("{target}{all}"));
        if response.is_err()
            && index > 0
            && let Some(backfill) = backfill
        {
            log::warn!("stopped early; {}", continuation(cx, name, *at, backfill));
        }
        // All are requested first, so that they also run if this command is interrupted.
        if cx.line.has("follow") {
            started.push((due, response?.buffered()?));
        } else {
            conclude_start(cx, name, Some(&due), response?)?;
        }
    }
    let mut code = 0;
    for (due, response) in started {
        let last = conclude_start(cx, name, Some(&due), response)?;
        code = if code == 0 { last } else { code };
    }
    Ok(code)
}

/// How to go on with a backfill from `next` on. The same command would repeat what is done, and one
/// without an end also what has run since.
fn continuation(cx: &CliContext<'_>, name: &str, next: Wall, backfill: &Backfill) -> String {
    let name = escape_control(name);
    let since = shown(cx, next);
    let until = shown(cx, backfill.until);
    format!("continue with: bellwether rerun {name} --all --since {since} --until {until}")
}

fn warn_of_gaps(cx: &CliContext<'_>, backfill: &Backfill) {
    if let Some(first) = backfill.undecided {
        log::warn!(
            "left out the due times from {} on, which are not decided yet; a disabled job must \
             be enabled first, and a pause must end",
            shown(cx, first)
        );
    }
    if let Some(first) = backfill.unscheduled {
        log::warn!(
            "left out due times that the schedule does not have now, the first at {}; --at \
             repeats such a one",
            shown(cx, first)
        );
    }
}

fn warn_of_nodes(nodes: &[JsonStr<'_>]) {
    let names: Vec<&str> = nodes.iter().map(|name| name.raw()).collect();
    if !names.is_empty() {
        let names = escape_control(&listed(&names));
        log::warn!("not rerun on {names}: drained, or no longer a node of the job");
    }
}

fn confirm_if_mended(
    cx: &CliContext<'_>,
    run: &Execution<'_>,
    plan: &RerunPlan,
) -> Result<(), Failure> {
    let has_succeeded = plan.due_times.iter().any(|due| due.state.is(SUCCEEDED));
    if has_succeeded && !run.state.is(SUCCEEDED) {
        log::warn!("the due time of {} has succeeded since, so its work is done again", run.id);
        if cx.must_confirm() {
            confirm("repeat it").map_err(Failure::refused)?;
        }
    }
    Ok(())
}

fn warn_of_omissions(cx: &CliContext<'_>, plan: &RerunPlan) {
    if let Some(complete) = plan.complete_since {
        let complete = shown(cx, complete);
        log::warn!("failed or missed runs before {complete} are no longer kept for a rerun");
    }
    if plan.lost > 0 {
        let lost = counted(plan.lost, "lost due time");
        log::warn!("{lost} may have succeeded; rerun repeats such a one only with --at or as RUN");
    }
    warn_of_left_out(plan.killed, "that a user has killed; --at or RUN repeats such a one");
    warn_of_left_out(plan.without_node, "for which no node is left");
}

/// Requests one rerun. `target` ends where another parameter may follow.
fn request(cx: &CliContext<'_>, name: &str, target: &str) -> Result<ClientResponse, Failure> {
    let target = format!("{target}{}", if cx.line.has("force") { "force" } else { "" });
    let started = start(cx, || ApiRequest::post(target.trim_end_matches(['?', '&'])));
    started.map_err(|failure| cx.client.or_unknown(name, failure).about(name))
}

fn run_path(name: &str, id: &str) -> String {
    format!("{}/executions/{}/rerun?", job_path(name), in_path(id))
}

fn due_path(name: &str, due: Wall) -> String {
    format!("{}/rerun?at={}", job_path(name), in_path(&civil::format_utc(due)))
}

fn shown(cx: &CliContext<'_>, due: Wall) -> String {
    civil::format_in(due.second(), cx.zone())
}
