//! The first part of the model: which work a schedule owes.
//!
//! The rules are those of "Where a job runs" in `docs/jobs.md`, and of "Pause the cluster" in
//! `docs/incidents.md`.

use std::collections::BTreeSet;

use super::catch_up::WINDOW_MS;
use super::story::{Catchup, NOTICE_MS, Place, RunOn, SLACK_MS, Schedule, Story};
use super::time::{moment, span};
use super::work::{Cause, Ending, Rank, Waiver, Work};

/// Each due time of a schedule is a multiple of this.
pub(super) const GRID_MS: i64 = 5_000;
/// A leader that is frozen for longer has had an outage.
const STALL_MS: i64 = 10_000;

/// The work of the due times and of the manual runs of a job without a parent.
pub(super) fn scheduled(story: &Story, job: usize) -> Vec<Work> {
    let own = &story.jobs[job];
    let mut works = Vec::new();
    for due in (0..story.stopped + GRID_MS).step_by(GRID_MS as usize) {
        let when = moment(due).widened(SLACK_MS);
        let is_valid = own.keys.valid.is_none_or(|valid| valid.covers(moment(due)));
        if !is_valid {
            continue;
        }
        let absent = while_absent(story, job, due);
        if !own.versions.may(when, |version| version.schedule.has(due)) {
            works.extend(absent);
            continue;
        }
        let decided = span(due, story.known_by(&[], due));
        let mut common = Work::new(job, due, decided);
        if !own.versions.always(when, |version| version.schedule.has(due)) {
            common.endings.insert(Ending::Waived(Waiver::NotDue));
        }
        if absent.is_some() {
            common.endings.insert(Ending::Missed(Cause::AbsentFile));
        }
        if story.may_be_suspended(job, when) {
            common.endings.insert(Ending::Waived(Waiver::Suspension));
        }
        common.may_start = !story.is_suspended(job, when);
        if story.may_be_deferred(decided.widened(SLACK_MS)) {
            defer(story, &mut common);
        }
        for mut work in at_each_place(story, &common, &[]) {
            let offset = story.offset(job, work.place);
            work.turn = span(due + offset.from, story.known_by(&[], due + offset.until));
            // A leader whose clock is behind counts the offset again from its own start.
            for (wrong, _) in story.wrong_clocks.iter().filter(|it| it.1 < 0) {
                if wrong.meets(span(due, due + offset.until)) {
                    work.turn.until =
                        work.turn.until.max(story.known_by(&[], wrong.until + offset.until));
                }
            }
            if let Some(outage) = story.leaderless.around(moment(due).widened(SLACK_MS)) {
                work.turn.from = work.turn.from.max(outage.until);
            }
            if own.keys.spread_ms.is_some() {
                work.turn = story.resumed(work.turn);
            }
            if story.may_be_deferred(decided.widened(SLACK_MS)) {
                work.turn.from = work.turn.from.max(common.turn.from);
                work.turn.until = work.turn.until.max(common.turn.until);
            }
            // A clock that is ahead makes a one-off job due at once.
            for (wrong, _) in story.wrong_clocks.iter().filter(|it| it.1 > 0) {
                if own.versions.may(*wrong, |version| version.schedule == Schedule::At(due)) {
                    work.turn.from = work.turn.from.min(wrong.from);
                }
            }
            if is_caught_up(story, job, due) {
                work.rank = Rank::CaughtUp;
            }
            works.push(work);
        }
    }
    for request in story.manual_runs.iter().filter(|request| request.job == job) {
        let rank = if own.keys.has_params { Rank::Owed } else { Rank::Ordinary };
        let common = Work { is_manual: true, rank, ..Work::new(job, request.due, request.at) };
        works.extend(at_each_place(story, &common, &[]));
    }
    works
}

/// Moves `work` to the end of the pause. It is then caught up, unless `catchup` leaves it out.
fn defer(story: &Story, work: &mut Work) {
    let job = &story.jobs[work.job];
    let due = work.due;
    work.turn = story.resumed(work.turn.widened(SLACK_MS));
    work.turn.from = work.turn.from.max(due);
    if job.keys.run_on == RunOn::Any {
        // As after an outage, its claim gives the nodes time to connect.
        let back = story.known_by(&story.nodes_of(work.job, None), work.turn.until);
        work.turn.until = back.min(work.turn.until + NOTICE_MS);
    }
    let waits = span(due, work.turn.until);
    let is_kept = job.keeps_schedule(waits) && !job.disabled.may_be_on(waits);
    if !is_kept {
        work.endings.insert(Ending::Waived(Waiver::Suspension));
    }
    for version in job.versions.during(work.turn) {
        let later = (due + GRID_MS..=waits.until).step_by(GRID_MS as usize);
        let newer = later.filter(|&time| version.schedule.has(time)).count();
        let is_old = waits.until - due > job.keys.window_ms.unwrap_or(WINDOW_MS);
        let is_left_out = match version.catchup {
            Catchup::Latest => newer > 0 || is_old,
            Catchup::All => job.keys.catchup_max.is_some_and(|most| newer >= most) || is_old,
            Catchup::Skip => newer > 0 || waits.until - due > job.keys.deadline_ms,
        };
        let is_over = job.keys.valid.is_some_and(|valid| valid.until < waits.until + WINDOW_MS);
        let has_next = matches!(version.schedule, Schedule::Every(_)) && !is_over;
        if is_left_out && version.catchup != Catchup::All {
            work.endings.insert(Ending::Waived(Waiver::Deferred));
        }
        if is_left_out && (version.catchup == Catchup::All || !has_next) {
            work.endings.insert(Ending::Missed(Cause::Deferred));
        }
    }
}

/// A job that returns with the same schedule has missed what it would have owed meanwhile.
fn while_absent(story: &Story, job: usize, due: i64) -> Option<Work> {
    let own = &story.jobs[job];
    let (gone, schedule) = own.absent?;
    let when = moment(due).widened(SLACK_MS);
    let was_decided = story.resumed(span(due, story.known_by(&[], when.until))).until < gone.from
        || story.runs.iter().any(|run| run.job == job && run.due == due && run.is_former);
    let is_same = own.versions.may(own.created, |version| version.schedule == schedule);
    if !schedule.has(due)
        || !is_same
        || was_decided
        || story.is_suspended(job, when)
        || when.from > own.created.until
    {
        return None;
    }
    let turn = span(own.created.from, story.known_by(&[], own.created.until));
    let mut work = Work { place: own.keys.pinned, may_start: false, ..Work::new(job, due, turn) };
    work.endings.insert(Ending::Missed(Cause::AbsentFile));
    if !span(gone.until, own.created.from).covers(when) || story.may_be_suspended(job, when) {
        work.endings.insert(Ending::Waived(Waiver::NotDue));
    }
    Some(work)
}

/// Whether there was certainly no leader, or a pause that defers, until it was too late for `due`.
fn is_caught_up(story: &Story, job: usize, due: i64) -> bool {
    let mut late_ms = story.offset(job, None).until + story.jobs[job].keys.deadline_ms;
    if story.stalled.meets(span(due, due + STALL_MS)) {
        late_ms = late_ms.max(STALL_MS);
    }
    let in_time = span(due - SLACK_MS, due + late_ms + 1_500);
    story.leaderless.around(in_time).is_some() || !story.pauses_skip && story.paused.is_on(in_time)
}

/// A drained node owes nothing, unless the job has no other one.
pub(super) fn at_each_place(story: &Story, common: &Work, of_parent: &[usize]) -> Vec<Work> {
    let keys = story.jobs[common.job].keys;
    let nodes = story.nodes_of(common.job, None);
    let places: BTreeSet<Place> = match keys.run_on {
        RunOn::Any | RunOn::All => nodes.iter().map(|&node| keys.place(node)).collect(),
        RunOn::Parent => of_parent.iter().map(|&node| Some(node)).collect(),
    };
    let when = common.turn.widened(SLACK_MS);
    let mut works = Vec::new();
    for place in places {
        let mut work = Work { place, ..common.clone() };
        if let Some(node) = place.map(|node| &story.nodes[node]) {
            if node.removed.is_some_and(|removed| removed.until < when.from)
                || when.until < node.joined.from
            {
                continue;
            }
            if node.removed.is_some_and(|removed| removed.from <= when.until)
                || when.meets(node.joined)
            {
                work.endings.insert(Ending::Waived(Waiver::NotDue));
            }
            if keys.run_on == RunOn::All && nodes.len() > 1 && node.drained.may_be_on(when) {
                work.endings.insert(Ending::Waived(Waiver::Drained));
                work.is_left_out = node.drained.is_on(when);
            }
        }
        works.push(work);
    }
    works
}
