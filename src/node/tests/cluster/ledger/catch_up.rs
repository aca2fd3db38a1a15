//! The last part of the model: which missed work the leader must, may or must not catch up.
//!
//! The rules are those of "After an outage" in `docs/jobs.md`. They are the same for a cluster that
//! had no leader, and for a node that was down or drained.

use super::story::{Catchup, Concurrency, NOTICE_MS, Run, SLACK_MS, Schedule, Story};
use super::story::{Outcome, Trigger, Version};
use super::time::{FOREVER, Span, moment, span};
use super::undone;
use super::work::{Cause, Ending, Rank, Work};

/// The default window of a short period, and that of a child.
pub(super) const WINDOW_MS: i64 = 60_000;
const CHILD_WINDOW_MS: i64 = 12 * 3_600_000;
/// How long the leader may take to act on the return of a node.
const REACTION_MS: i64 = 2_000;
/// The causes of the misses that may be caught up.
const ABSENCES: [Cause; 4] = [Cause::Outage, Cause::Node, Cause::Drained, Cause::BehindNode];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Duty {
    Must,
    May,
    MustNot(&'static str),
}

/// What the leader has to do about `work`, which is one of `of_job`.
pub(super) fn duty(story: &Story, of_job: &[Work], work: &Work) -> Duty {
    if let Some(reason) = bar(story, of_job, work) {
        Duty::MustNot(reason)
    } else if is_selected(story, of_job, work) {
        Duty::Must
    } else {
        Duty::May
    }
}

/// Why the leader must not rerun the work.
fn bar(story: &Story, of_job: &[Work], work: &Work) -> Option<&'static str> {
    let job = &story.jobs[work.job];
    let later = span(work.turn.from, FOREVER);
    let is_missed = ABSENCES.iter().any(|it| work.endings.contains(&Ending::Missed(*it)));
    if work.is_manual || !(is_missed || may_have_missed_retry(story, work)) {
        return Some("it was not missed for its node");
    }
    if job.versions.always(later, |version| version.catchup == Catchup::Skip) {
        return Some("catchup is skip");
    }
    let back = absence(story, work)?;
    if story.has_wrong_clock(later) {
        return None;
    }
    if back.from - work.own_due.until > window(story, work).until + 1_000 {
        return Some("it is older than the window");
    }
    let after = span(back.from - SLACK_MS, back.until + REACTION_MS);
    let is_over = !story.shaky.meets(later) && is_only_absence(story, work, back);
    if is_over && story.is_suspended(work.job, after) {
        return Some("the node has returned during a suspension");
    }
    if job.keys.valid.is_some_and(|valid| valid.until + 1_000 < back.from) {
        return Some("the job has expired");
    }
    let is_newer = |it: &&Work| it.place == work.place && it.own_due.from > work.own_due.until;
    let is_eligible = |it: &&Work| is_eligible(story, it) && absence(story, it) == Some(back);
    // A leader that comes after the deadline may find the node back, and so see no absence.
    let is_judged = |it: &&Work| {
        it.rank == Rank::CaughtUp
            || !story.shaky.meets(moment(it.turn.until + job.keys.deadline_ms))
    };
    let newer = of_job.iter().filter(is_newer).filter(is_eligible).filter(is_judged).count();
    let most = |catchup| if catchup == Catchup::All { job.keys.catchup_max } else { Some(1) };
    if job.versions.always(later, |it| most(it.catchup).is_some_and(|most| newer >= most)) {
        return Some("newer due times take its place");
    }
    None
}

fn may_have_missed_retry(story: &Story, work: &Work) -> bool {
    let Some(&run) = story.runs_for(work.job, work.due, work.place).first() else { return false };
    let open = story.may_be_open(run);
    !run.has_succeeded()
        && run.last().attempt <= story.jobs[work.job].keys.retries
        && !story.is_calm(work.job, work.place, open)
}

/// Whether the leader has started `rerun` although it knew of a newer success under `latest`.
pub(super) fn is_overtaken(story: &Story, work: &Work, rerun: &Run) -> bool {
    let job = &story.jobs[work.job];
    let is_newer = |run: &&Run| match run.trigger {
        _ if run.value.is_some() => false,
        Trigger::Parent => run.claimed.from > work.turn.until,
        _ => job.parent.is_none() && run.due > work.due && run.due < story.made_up,
    };
    let is_known = |run: &Run| story.may_be_open(run).until < rerun.claimed.from;
    let there = story.runs.iter().filter(|run| run.job == work.job && run.place == work.place);
    job.versions.always(rerun.claimed.widened(SLACK_MS), |it| it.catchup == Catchup::Latest)
        && story.wrong_clocks.is_empty()
        && there.filter(is_newer).any(|run| run.has_succeeded() && is_known(run))
}

/// Whether a user has acknowledged the work that `rerun` has then repeated.
pub(super) fn is_acknowledged(story: &Story, rerun: &Run) -> bool {
    let job = &story.jobs[rerun.job];
    let Some(own) = job.outcomes.iter().find(|it| it.group == rerun.group) else { return false };
    let is_cause = |it: &&Outcome| {
        (it.node.is_none() || it.node == rerun.place)
            && it.due.covers(own.due)
            && it.at.index < rerun.group
    };
    let Some(cause) = job.outcomes.iter().rfind(is_cause) else { return false };
    undone::incidents(story, rerun.job).iter().any(|incident| {
        incident.outcomes.iter().any(|it| std::ptr::eq(*it, cause))
            && incident.ended.index < rerun.group
            && job.acks.iter().any(|ack| ack.at == incident.ended)
    })
}

/// Whether `catchup` certainly selects the work, and nothing can keep it from running then.
fn is_selected(story: &Story, of_job: &[Work], work: &Work) -> bool {
    let job = &story.jobs[work.job];
    let Some(back) = absence(story, work) else { return false };
    let ready = back.until + REACTION_MS;
    let quiet = quiet_from(story, work, ready);
    let whole = span(work.turn.from - SLACK_MS, quiet);
    let after = span(back.until, quiet);
    let is_newer = |it: &&Work| {
        let is_later = it.own_due.until >= work.own_due.from;
        it.place == work.place && it.due != work.due && is_later
    };
    let newer = of_job.iter().filter(is_newer).filter(|it| it.own_due.from <= ready).count();
    let is_chosen = job.versions.always(whole, |version| match version.catchup {
        _ if work.rank == Rank::CaughtUp && version.concurrency == Concurrency::Replace => false,
        Catchup::Latest => newer == 0,
        Catchup::All => job.keys.catchup_max.is_none_or(|most| newer < most),
        Catchup::Skip => false,
    });
    let is_drained = |node: usize| story.nodes[node].drained.may_be_on(after);
    let mut requests = story.kills.iter().chain(&story.reruns);
    is_eligible(story, work)
        && is_chosen
        && ready - work.own_due.from < window(story, work).from
        && story.is_calm(work.job, work.place, after)
        && (work.rank == Rank::CaughtUp || !story.shaky.meets(span(whole.from - NOTICE_MS, quiet)))
        && back.until - back.from < NOTICE_MS
        && !has_just_started(story, work)
        && !story.nodes_of(work.job, work.place).into_iter().any(is_drained)
        && !job.disabled.may_be_on(span(back.from - SLACK_MS, quiet))
        && !story.paused.may_be_on(span(back.from - SLACK_MS, quiet))
        && !story.has_wrong_clock(whole)
        && !may_be_passed(story, work)
        && !job.may_become_forbid(whole)
        && job.keeps_schedule(span(work.due - SLACK_MS, quiet))
        && !job.may_be_acknowledged(whole)
        && !requests.any(|it| {
            it.job == work.job && (it.due == work.due || job.parent.is_some()) && it.at.meets(whole)
        })
        && job.keys.valid.is_none_or(|valid| quiet < valid.until)
        && job.keys.lock_timeout_ms.is_none()
        && quiet < story.stopped
}

/// Whether the work was certainly missed for an absence, and not behind a process.
fn is_eligible(story: &Story, work: &Work) -> bool {
    let there = story.runs.iter().filter(|run| run.job == work.job && run.place == work.place);
    let mut others = there.filter(|run| run.due != work.due);
    let job = &story.jobs[work.job];
    let allows = job.versions.always(work.turn, |it| it.concurrency == Concurrency::Allow);
    let when = work.turn.widened(SLACK_MS);
    !work.is_manual
        && work.endings.iter().all(|it| matches!(it, Ending::Missed(it) if ABSENCES.contains(it)))
        && (allows
            || work.rank == Rank::CaughtUp
            || !others.any(|it| story.may_be_open(it).meets(when)))
        && story.runs_for(work.job, work.due, work.place).iter().all(|run| run.is_rerun())
}

/// When the cluster or the node was back, if it was certainly away until the work was too late.
fn absence(story: &Story, work: &Work) -> Option<Span> {
    let keys = story.jobs[work.job].keys;
    let nodes = story.nodes_of(work.job, work.place);
    if work.rank == Rank::CaughtUp && story.jobs[work.job].parent.is_none() {
        let end = story.leaderless.around(moment(work.due))?.until;
        return Some(span(end, story.known_by(&nodes, end)));
    }
    let node = &story.nodes[work.place?];
    if node.removed.is_some() || story.shaky.meets(work.turn) {
        return None;
    }
    let since = if keys.spread_ms.is_some() { work.due } else { work.turn.from };
    let waits = span(since - SLACK_MS, work.turn.until + keys.deadline_ms + 1_000);
    if let Some(down) = node.down.around(waits) {
        let is_drained = node.drained.may_be_on(down);
        return if is_drained {
            None
        } else {
            Some(span(down.until, story.known_by(&nodes, down.until)))
        };
    }
    if node.drained.is_on(waits) && work.endings.contains(&Ending::Missed(Cause::Drained)) {
        let end = node.drained.off_from(waits.until);
        let is_prompt = story.is_calm(work.job, work.place, span(end - NOTICE_MS, end));
        return if is_prompt { Some(moment(end).widened(SLACK_MS)) } else { None };
    }
    None
}

/// A one-off time is decided once, even by a clock that is ahead.
fn may_be_passed(story: &Story, work: &Work) -> bool {
    let is_once = |it: &Version| it.schedule == Schedule::At(work.due);
    story.jobs[work.job].versions.may(moment(work.due), is_once)
        && story.wrong_clocks.iter().any(|&(when, error_ms)| error_ms > 0 && when.from < work.due)
}

/// Each agent lacks its launcher for a moment after its start, which counts as no absence.
fn has_just_started(story: &Story, work: &Work) -> bool {
    let deadline = work.turn.until + story.jobs[work.job].keys.deadline_ms;
    let before = span(deadline - REACTION_MS, deadline);
    work.place.is_some_and(|node| story.nodes[node].starts.meets(before))
}

/// Whether the node has no further trouble after it is `back`.
fn is_only_absence(story: &Story, work: &Work, back: Span) -> bool {
    let later = span(back.until + SLACK_MS, FOREVER);
    let nodes = story.nodes_of(work.job, work.place);
    back.until - back.from < NOTICE_MS
        && story.is_calm(work.job, work.place, later)
        && !nodes.iter().any(|&node| story.nodes[node].drained.may_be_on(later))
}

/// The first time from `at` on at which the job has no run at the place of `work`.
fn quiet_from(story: &Story, work: &Work, mut at: i64) -> i64 {
    for run in story.runs.iter().filter(|run| run.job == work.job) {
        let open = story.may_be_open(run);
        if (run.place == work.place || run.is_rerun()) && open.from <= at + REACTION_MS {
            at = at.max(open.until);
        }
    }
    at + REACTION_MS
}

/// The shortest and the longest window that the work may have.
fn window(story: &Story, work: &Work) -> Span {
    let job = &story.jobs[work.job];
    let is_periodic = |it: &Version| matches!(it.schedule, Schedule::Every(_));
    let is_all = |it: &Version| it.catchup == Catchup::All;
    let later = span(work.due, FOREVER);
    match job.keys.window_ms {
        Some(window_ms) => moment(window_ms),
        None if job.versions.always(later, is_all) => moment(FOREVER),
        None if job.versions.may(later, is_all) => span(WINDOW_MS, FOREVER),
        None if job.parent.is_some() => moment(CHILD_WINDOW_MS),
        None if work.rank != Rank::CaughtUp
            && job.keys.valid.is_none()
            && job.versions.always(span(work.due, work.due + 2 * WINDOW_MS), is_periodic) =>
        {
            moment(WINDOW_MS)
        }
        None => span(WINDOW_MS, FOREVER),
    }
}
