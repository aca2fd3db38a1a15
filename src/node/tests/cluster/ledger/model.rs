//! The model: what may become of each due time at each place.
//!
//! It follows "Runs that would overlap" and "After an outage" in `docs/jobs.md`, and knows only the
//! [`Story`]. `owed` and `chains` say which work there is, and `catch_up` what the leader must
//! repeat. Work that has got a process has run. For other work, the model collects each waiver and
//! each cause of a miss that may have applied. If it finds none, the work must have run.

use std::collections::BTreeSet;

use super::story::{Concurrency, KILL_GRACE_MS, NOTICE_MS, Process, Run, RunOn, SLACK_MS, Story};
use super::time::{Span, Track, moment, span};
use super::work::{Cause, Ending, Rank, Waiver, Work};
use super::{chains, owed};

/// A run that may be open when other work has its turn.
struct Rival {
    rank: Rank,
    entry: Span,
    until: i64,
    is_certain: bool,
    may_have_process: bool,
    nodes: Vec<usize>,
}

/// All work of the story, with its possible endings.
pub(super) fn judge(story: &Story) -> Vec<Work> {
    let mut judged = Vec::new();
    for job in 0..story.jobs.len() {
        let mut works = match story.jobs[job].parent {
            None => owed::scheduled(story, job),
            Some(_) => chains::following(story, job, &judged),
        };
        works.sort_by_key(|work| work.turn);
        let first = judged.len();
        judged.extend(works);
        for at in first..judged.len() {
            let mut work = judged[at].clone();
            decide(story, &judged[first..], &mut work);
            judged[at] = work;
        }
    }
    judged
}

fn decide(story: &Story, of_job: &[Work], work: &mut Work) {
    if !work.may_start {
        let is_recorded = |cause| work.endings.contains(&Ending::Missed(cause));
        if !is_recorded(Cause::AbsentFile) && !is_recorded(Cause::ParentWaived) {
            work.endings = [Ending::Waived(Waiver::Suspension)].into();
        }
    } else if work.is_left_out {
        work.may_start = false;
    } else {
        cancel_before_offset(story, work);
    }
    if story.runs_for(work.job, work.due, work.place).iter().any(|run| !run.is_rerun()) {
        work.endings = [Ending::Ran].into();
        return;
    }
    if story.was_killed(work.job, work.due) {
        work.endings.insert(Ending::Waived(Waiver::Kill));
    }
    if !work.may_start {
        return;
    }
    let mut when = work.turn;
    if story.jobs[work.job].keys.run_on == RunOn::Any && work.place.is_some() {
        // Its claim waits for the node.
        let back = story.known_by(&story.nodes_of(work.job, work.place), when.until);
        when.until = back.min(when.until + story.jobs[work.job].keys.deadline_ms);
    }
    let rivals = rivals(story, of_job, work, when.widened(SLACK_MS));
    if story.jobs[work.job].parent.is_none() && story.shaky.meets(span(work.due, work.turn.until)) {
        work.endings.insert(Ending::Missed(Cause::Outage));
    }
    if absences(story, work, work.turn).contains(&Cause::Drained) {
        work.endings.insert(Ending::Missed(Cause::Drained));
    }
    if !refuse(story, work, &rivals) {
        admit(story, of_job, work, &rivals);
    }
}

/// Disabling cancels the runs that wait for their offset.
fn cancel_before_offset(story: &Story, work: &mut Work) {
    let job = &story.jobs[work.job];
    if job.keys.spread_ms.is_none() || work.is_manual {
        return;
    }
    if job.disabled.may_be_on(span(work.due, work.turn.until)) {
        work.endings.insert(Ending::Missed(Cause::Suspension));
    }
    let waits = span(work.due, work.turn.from).widened(-SLACK_MS);
    let is_claimed = story.is_calm(work.job, work.place, span(work.due, work.turn.until));
    let is_claimed = is_claimed
        && !absences(story, work, work.turn).contains(&Cause::Drained)
        && !may_be_caught_up(story, work);
    if is_claimed && job.disabled.is_ever_on(waits) {
        work.may_start = false;
    }
}

/// Adds the endings if `forbid` or a full `queue` refuses the work. Returns whether it surely does.
fn refuse(story: &Story, work: &mut Work, rivals: &[Rival]) -> bool {
    let job = &story.jobs[work.job];
    let is_calm = !story.shaky.meets(work.turn) && !may_be_caught_up(story, work);
    let mut is_certain = is_calm && work.rank == Rank::Ordinary;
    for version in job.versions.during(work.turn.widened(SLACK_MS)) {
        let room = match version.concurrency {
            Concurrency::Forbid if work.rank == Rank::Ordinary => 0,
            Concurrency::Queue if work.rank == Rank::Ordinary => job.keys.queue_max,
            _ => {
                is_certain = false;
                continue;
            }
        };
        let certain = || rivals.iter().filter(|rival| rival.is_certain);
        let ordinary = certain().filter(|rival| rival.rank == Rank::Ordinary).count();
        is_certain &= ordinary > room || room == 0 && certain().count() > 0;
        for (at, holder) in rivals.iter().enumerate() {
            let waits = certain().any(|other| other.entry.until < holder.entry.from);
            let others = || (0..rivals.len()).filter(|&it| it != at).map(|it| &rivals[it]);
            let queued = others().filter(|other| other.rank != Rank::CaughtUp).count();
            if (holder.may_have_process || !waits) && queued >= room {
                let backlog: Vec<&Rival> =
                    others().filter(|it| it.rank == Rank::CaughtUp).collect();
                behind(story, work, holder, &backlog);
            }
        }
    }
    // A job that chooses its node is refused only when it has one.
    is_certain && (job.keys.run_on != RunOn::Any || !may_lack_node(story, work, work.turn))
}

/// Whether a pause may have deferred the due time that `work` has or follows.
fn may_be_caught_up(story: &Story, work: &Work) -> bool {
    !work.is_manual && story.may_be_deferred(moment(work.due).widened(SLACK_MS))
}

/// Only an ordinary run on a node that works waives the due times behind it.
fn behind(story: &Story, work: &mut Work, holder: &Rival, backlog: &[&Rival]) {
    if holder.nodes.iter().any(|&node| story.nodes[node].shaky.meets(work.turn)) {
        work.endings.insert(Ending::Missed(Cause::BehindNode));
    }
    if holder.nodes.iter().all(|&node| story.is_known_away(node, work.turn)) {
        return;
    }
    let is_caught_up = holder.rank == Rank::CaughtUp;
    if holder.rank == Rank::Owed || is_caught_up && !backlog.is_empty() {
        work.endings.insert(Ending::Missed(Cause::BehindOwedWork));
    }
    let is_waiting =
        |it: &&Rival| it.is_certain && !it.may_have_process && it.entry.from >= holder.entry.from;
    if holder.rank == Rank::Ordinary || is_caught_up && !backlog.iter().any(is_waiting) {
        work.endings.insert(Ending::Waived(Waiver::Overlap));
    }
}

/// Adds the endings of work that was not refused, and still has got no process.
fn admit(story: &Story, of_job: &[Work], work: &mut Work, rivals: &[Rival]) {
    let job = &story.jobs[work.job];
    let may = |when, concurrency| job.versions.may(when, |it| it.concurrency == concurrency);
    let turn = work.turn.widened(SLACK_MS);
    let may_queue = may(turn, Concurrency::Queue)
        || work.rank != Rank::Ordinary
        || story.shaky.meets(turn)
        || may_be_caught_up(story, work);
    let is_behind = !rivals.is_empty() && (may_queue || may(turn, Concurrency::Replace));
    let mut waits = work.turn;
    if is_behind {
        waits.until = rivals.iter().map(|rival| rival.until).fold(waits.until, i64::max);
        if !may_queue && !rivals.iter().any(|rival| rival.rank == Rank::Owed) {
            waits.until = waits.until.min(turn.until + KILL_GRACE_MS + job.keys.deadline_ms);
        }
    }
    let mut causes = BTreeSet::new();
    if let Some(timeout_ms) = job.keys.lock_timeout_ms
        && may_lack_lock(story, work, waits)
    {
        waits.until = end_of_lock_wait(&job.disabled, waits.until, timeout_ms);
        causes.insert(Cause::Lock);
    }
    let absences = absences(story, work, waits);
    let mut open = span(turn.from, waits.until + SLACK_MS);
    if !absences.is_empty() {
        // A run that was sent stays open until its node tells that it has not started.
        open.until += job.keys.deadline_ms;
        let is_closed =
            |node: usize| story.nodes[node].closed.around(open.widened(1_000)).is_some();
        if !work.place.is_some_and(is_closed) || story.shaky.meets(open.widened(NOTICE_MS)) {
            open.until = story.known_by(&story.nodes_of(work.job, work.place), open.until);
        }
    }
    causes.extend(absences);
    if is_behind && job.may_become_forbid(open) {
        causes.insert(Cause::ChangeToForbid);
    }
    let mut found = BTreeSet::new();
    if may(open, Concurrency::Replace) && work.rank != Rank::Owed {
        if rivals.iter().any(|rival| rival.rank == Rank::Owed) {
            causes.insert(Cause::BehindOwedWork);
        }
        if is_behind && !story.is_calm(work.job, work.place, waits) {
            causes.insert(Cause::BehindNode);
        }
        if (is_behind || !causes.is_empty()) && has_successor(story, of_job, work, open) {
            found.insert(Ending::Waived(Waiver::Replaced));
        }
    }
    found.extend(causes.into_iter().map(Ending::Missed));
    if !found.is_empty() || work.endings.contains(&Ending::Waived(Waiver::Kill)) {
        work.waits_until = Some(open.until);
    }
    work.endings.extend(found);
}

/// By when a wait for a lock that begins `at` that time is over. Disabling holds the run for up to
/// `timeout_ms`, and enabling begins the wait anew.
fn end_of_lock_wait(disabled: &Track<bool>, at: i64, timeout_ms: i64) -> i64 {
    let mut wait = span(at, at + timeout_ms);
    while disabled.may_be_on(wait) {
        let enabled = disabled.off_after(wait);
        if enabled > wait.until + timeout_ms {
            return wait.until + timeout_ms;
        }
        wait = span(enabled, enabled + timeout_ms);
    }
    wait.until
}

/// What may be away when the work is free to start, at some time in `waits`.
fn absences(story: &Story, work: &Work, waits: Span) -> Vec<Cause> {
    let keys = story.jobs[work.job].keys;
    let nodes = story.nodes_of(work.job, work.place);
    let claimed = if keys.spread_ms.is_some() { span(work.due, waits.until) } else { waits };
    let mut causes = Vec::new();
    if story.shaky.meets(waits) {
        causes.push(Cause::Outage);
    }
    if may_lack_node(story, work, if keys.run_on == RunOn::Any { claimed } else { waits }) {
        causes.push(Cause::Node);
    }
    let is_drained = |&node: &usize| story.nodes[node].drained.may_be_on(claimed.widened(SLACK_MS));
    let is_bound = story.nodes_of(work.job, None).len() == 1 || keys.run_on == RunOn::Parent;
    if nodes.iter().any(is_drained) && (is_bound || keys.spread_ms.is_some()) {
        causes.push(Cause::Drained);
    }
    causes
}

/// The other runs of the job at the place that may be open during `when`.
fn rivals(story: &Story, of_job: &[Work], work: &mut Work, when: Span) -> Vec<Rival> {
    let job = &story.jobs[work.job];
    let all_nodes = story.nodes_of(work.job, work.place);
    let mut rivals = Vec::new();
    let mut has_former = job.is_recreated && may_wait_since(story, work.job, job.created, when);
    for run in story.runs.iter().filter(|run| run.job == work.job) {
        let open = story.may_be_open(run);
        has_former |= run.is_former && open.meets(when);
        let is_own = run.due == work.due && run.is_rerun();
        if run.is_former || run.place != work.place || is_own || !open.meets(when) {
            continue;
        }
        let process = run.processes.iter().find(|process| {
            span(process.alive.from, story.known_by(&[process.node], process.alive.until))
                .meets(when)
        });
        let is_running = |it: &&Process| it.alive.from < when.from;
        // A rerun that waits for an earlier one on another node leaves its place free.
        let may_wait_elsewhere =
            story.rank_of(run) == Rank::Owed && work.place.is_some() && process.is_none();
        rivals.push(Rival {
            rank: story.rank_of(run),
            entry: story.entry_of(run),
            until: open.until,
            is_certain: story.is_open(run, when) && !may_wait_elsewhere,
            may_have_process: process.is_some(),
            nodes: process.filter(is_running).map_or(all_nodes.clone(), |it| vec![it.node]),
        });
    }
    for other in of_job.iter().filter(|it| it.place == work.place && it.due != work.due) {
        let Some(until) = other.waits_until.filter(|&it| span(other.turn.from, it).meets(when))
        else {
            continue;
        };
        let timeout_ms = job.keys.lock_timeout_ms.unwrap_or(0);
        let lacks_lock = other.endings.iter().eq(&[Ending::Missed(Cause::Lock)]);
        rivals.push(Rival {
            rank: other.rank,
            entry: other.turn,
            until,
            is_certain: lacks_lock
                && span(other.turn.until, other.turn.from + timeout_ms).covers(when),
            may_have_process: false,
            nodes: all_nodes.clone(),
        });
    }
    rivals.extend(unstarted_reruns(story, work, when));
    if has_former && job.versions.may(when, |it| it.concurrency != Concurrency::Allow) {
        work.endings.insert(Ending::Missed(Cause::BehindDeletedJob));
    }
    rivals
}

/// The reruns of users that may wait at the place of `work` during `when`, and never start there.
fn unstarted_reruns(story: &Story, work: &Work, when: Span) -> Vec<Rival> {
    let keys = story.jobs[work.job].keys;
    let own = || story.runs.iter().filter(|run| run.job == work.job);
    let mut rivals = Vec::new();
    let mut until = 0;
    for request in story.reruns.iter().filter(|it| it.job == work.job && it.at.from <= when.until) {
        let earlier = own().filter(|run| run.group < request.group);
        let ends = earlier.map(|run| story.may_be_open(run).until);
        let free = ends.fold(until.max(request.at.until), i64::max);
        let has_fault = !story.is_calm(work.job, work.place, span(request.at.from, free));
        let was_killed =
            story.kills.iter().any(|kill| kill.job == work.job && kill.at.from <= free);
        let has_run = own().any(|run| run.group == request.group && run.place == work.place);
        until = free;
        if keys.lock_timeout_ms.is_some() || !story.is_calm(work.job, None, moment(free)) {
            until += keys.lock_timeout_ms.unwrap_or(0) + keys.deadline_ms;
            until = story.known_by(&story.nodes_of(work.job, None), until);
        }
        if !has_run
            && when.from <= until
            && (has_fault || was_killed || keys.lock_timeout_ms.is_some())
        {
            rivals.push(Rival {
                rank: Rank::Owed,
                entry: request.at,
                until,
                is_certain: false,
                may_have_process: false,
                nodes: story.nodes_of(work.job, work.place),
            });
        }
    }
    rivals
}

/// Whether a run from `claimed` that never gets a process may still be open during `when`.
fn may_wait_since(story: &Story, job: usize, claimed: Span, when: Span) -> bool {
    let keys = story.jobs[job].keys;
    let nodes = story.nodes_of(job, None);
    let wait_ms = keys.spread_ms.unwrap_or(0) + keys.lock_timeout_ms.unwrap_or(0);
    let until = story.known_by(&nodes, claimed.until + wait_ms + keys.deadline_ms);
    span(claimed.from, until).meets(when)
}

/// A job that may choose its node avoids those that are known to be away.
fn may_lack_node(story: &Story, work: &Work, when: Span) -> bool {
    let mut has_node = false;
    for at in story.nodes_of(work.job, work.place) {
        let node = &story.nodes[at];
        if !node.shaky.meets(when) {
            let is_removed = node.removed.is_some_and(|removed| removed.from <= when.until);
            has_node |= !is_removed && (work.place.is_some() || !node.drained.may_be_on(when));
        } else if !story.is_known_away(at, when) {
            return true;
        }
    }
    !has_node
}

/// Whether another run may hold the lock when the work asks for it.
fn may_lack_lock(story: &Story, work: &Work, when: Span) -> bool {
    let has_lock = |job: usize| story.jobs[job].keys.lock_timeout_ms.is_some();
    let is_own = |run: &Run| run.job == work.job && run.due == work.due && run.place == work.place;
    let mut others = story.runs.iter().filter(|run| has_lock(run.job) && !is_own(run));
    let recently = span(when.from - NOTICE_MS, when.until);
    others.any(|run| story.may_be_open(run).meets(when.widened(SLACK_MS)))
        || story.nodes.iter().any(|node| node.shaky.meets(recently))
}

/// Whether other work of the job comes to the place of `work` during `when`.
pub(super) fn has_successor(story: &Story, of_job: &[Work], work: &Work, when: Span) -> bool {
    let is_other = |job, due, place| job == work.job && due != work.due && place == work.place;
    let mut works = of_job.iter().filter(|it| is_other(it.job, it.due, it.place));
    let mut runs = story.runs.iter().filter(|it| is_other(it.job, it.due, it.place));
    works.any(|it| it.rank != Rank::Owed && it.turn.meets(when))
        || runs.any(|run| story.rank_of(run) != Rank::Owed && story.entry_of(run).meets(when))
        || story.has_wrong_clock(when)
}
