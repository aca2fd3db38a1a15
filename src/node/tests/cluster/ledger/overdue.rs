//! The model of "Late and long" in `docs/jobs.md`. It knows only the [`Story`].

use super::story::{End, Process, Run, SLACK_MS, Story};
use super::time::{FOREVER, moment, span};
use super::work::Work;
use crate::tests::witness::ProcessEnd;

/// The time that each run has, however short the last ones were.
const SPARE_MS: i64 = 60_000;
/// With fewer successes, a job has no usual duration.
const SUCCESSES_MIN: usize = 3;
/// Deadlines are whole seconds.
const ROUNDING_MS: i64 = 1_000 + SLACK_MS;

/// Whether `job` may be late `at` that time. The recipient of a child hears of its parent instead.
pub(super) fn may_be_late(story: &Story, job: usize, works: &[Work], at: i64) -> bool {
    let own = &story.jobs[job];
    let mut settled = -FOREVER;
    // Runs with nothing to do settle no kill.
    let mut kills_settled = -FOREVER;
    for work in works.iter().filter(|work| !work.is_manual) {
        let mut whole = works.iter().filter(|it| it.due == work.due && !it.is_left_out);
        if whole.clone().all(|it| is_known_done(story, it, at)) {
            settled = settled.max(work.due);
            if whole.any(|it| has_end(story, it, ProcessEnd::Succeeded)) {
                kills_settled = kills_settled.max(work.due);
            }
        }
    }
    let acks = own.acks.iter().filter(|ack| ack.at.when.until < at);
    let acknowledged = acks.map(|ack| ack.at.when.from).max().unwrap_or(-FOREVER);
    // A run that is open or unreported is no incident yet, so nobody can acknowledge it.
    let is_unheard = |work: &Work| {
        let runs = story.runs_for(work.job, work.due, work.place);
        let is_on_silent_node =
            runs.iter().any(|run| story.nodes[run.last().node].down.meets(moment(acknowledged)));
        let mut outcomes = own.outcomes.iter().filter(|it| it.due == moment(work.due));
        outcomes.any(|it| {
            let counts = !it.is_rerun || it.end == End::Lost || is_on_silent_node;
            counts && it.at.when.until > acknowledged
        })
    };
    let is_overdue = |work: &Work| {
        let was_killed = story.was_killed(job, work.due);
        let settled = if was_killed { kills_settled } else { settled };
        !work.is_manual
            && settled < work.due
            && (acknowledged < work.due || is_unheard(work))
            && work.due + own.keys.deadline_ms + SPARE_MS <= at + ROUNDING_MS
    };
    let settled = settled.max(acknowledged);
    let awaited = || processes(story, job).filter(|(it, _)| it.value.is_none() && it.due > settled);
    let first_start = awaited().map(|(_, it)| it.alive.from).min().unwrap_or(at);
    let is_postponed = awaited().any(|(_, it)| is_live(story, it, at))
        && at + ROUNDING_MS < first_start + least_long_ms(story, job, at);
    own.parent.is_none() && works.iter().any(is_overdue) && !is_postponed
}

pub(super) fn may_be_long(story: &Story, job: usize, at: i64) -> bool {
    let long_ms = least_long_ms(story, job, at);
    processes(story, job).any(|(run, it)| {
        let long = span(it.alive.from + long_ms - ROUNDING_MS, story.may_be_open(run).until);
        long.meets(moment(at))
    })
}

/// Times at which `job` is certainly late or long, and stays so for `lasts_ms`.
pub(super) fn certain_times(story: &Story, job: usize, lasts_ms: i64) -> Vec<i64> {
    let own = &story.jobs[job];
    let Some(long_ms) = own.keys.warn_after_ms else { return Vec::new() };
    let mut times = Vec::new();
    for (run, process) in processes(story, job) {
        let long = process.alive.from + long_ms + ROUNDING_MS;
        if long + lasts_ms < process.alive.until && process.end != Some(ProcessEnd::Killed) {
            times.push(long);
        }
        // Each run is replaced before it is long.
        let late = long.max(run.due + own.keys.deadline_ms + SPARE_MS + ROUNDING_MS);
        let mut earlier = own.outcomes.iter().filter(|it| it.at.when.from < late + lasts_ms);
        if earlier.all(|it| it.end == End::Replaced)
            && own.parent.is_none()
            && own.acks.is_empty()
            && story.kills.is_empty()
            && late + lasts_ms < story.stopped
        {
            times.push(late);
        }
    }
    times.retain(|&at| story.is_calm(job, None, span(at - lasts_ms, at + lasts_ms)));
    times
}

fn processes(story: &Story, job: usize) -> impl Iterator<Item = (&Run, &Process)> {
    let runs = story.runs.iter().filter(move |run| run.job == job && !run.is_former);
    runs.flat_map(|run| run.processes.iter().map(move |process| (run, process)))
}

fn has_end(story: &Story, work: &Work, end: ProcessEnd) -> bool {
    story.runs_for(work.job, work.due, work.place).iter().any(|run| run.last().end == Some(end))
}

/// Whether the leader knows of a success of `work`, or only has to ask a node that works.
fn is_known_done(story: &Story, work: &Work, at: i64) -> bool {
    story.runs_for(work.job, work.due, work.place).last().is_some_and(|run| {
        let Process { node, alive, .. } = run.last();
        let can_tell = alive.until + SLACK_MS < at && !story.nodes[node].shaky.meets(moment(at));
        story.is_done(run) && (can_tell || story.may_be_open(run).until < at)
    })
}

fn is_live(story: &Story, process: &Process, at: i64) -> bool {
    process.alive.covers(moment(at).widened(ROUNDING_MS))
        && process.end.is_some()
        && !story.nodes[process.node].shaky.meets(moment(at))
}

/// The shortest time after which a process may be long. No simulation lasts six hours.
fn least_long_ms(story: &Story, job: usize, at: i64) -> i64 {
    let has_succeeded = |it: &Process| it.end == Some(ProcessEnd::Succeeded) && it.alive.until < at;
    let successes = || processes(story, job).filter(|(_, it)| has_succeeded(it));
    let is_overtaken = |run: &Run| {
        story.may_be_open(run).meets(moment(at)) && successes().any(|(it, _)| it.group > run.group)
    };
    let has_history = successes().count() >= SUCCESSES_MIN
        || processes(story, job).any(|(run, _)| is_overtaken(run));
    story.jobs[job].keys.warn_after_ms.unwrap_or(if has_history { SPARE_MS } else { FOREVER })
}
