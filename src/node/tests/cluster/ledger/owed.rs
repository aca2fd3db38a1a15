//! The first part of the model: which work is owed, by a schedule or after a parent job.
//!
//! The rules are those of "Where a job runs" and "Dependent jobs" in `docs/jobs.md`.

use std::collections::{BTreeMap, BTreeSet};

use super::story::{Place, Request, Run, RunOn, SLACK_MS, Scope, Story};
use super::time::{Span, moment, span};
use super::work::{Cause, Ending, Rank, Waiver, Work};
use crate::tests::witness::ProcessEnd;

/// Each due time of a schedule is a multiple of this.
pub(super) const GRID_MS: i64 = 5_000;
/// A leader that is frozen for longer has had an outage.
const STALL_MS: i64 = 10_000;

/// How a due time of a parent job has come to succeed on all its nodes.
struct Success {
    due: i64,
    at: Span,
    nodes: Vec<usize>,
    rank: Rank,
    /// Whether the removal of a node has brought it about.
    is_settled: bool,
    /// Whether it was skipped or replaced on some nodes, so that its children are missed.
    is_partly_waived: bool,
    /// False if it is unclear on which nodes the due time had to succeed.
    is_certain: bool,
}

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
        common.may_start = !story.paused.is_on(when) && !own.disabled.is_on(when);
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

/// A job that returns with the same schedule has missed what it would have owed meanwhile.
fn while_absent(story: &Story, job: usize, due: i64) -> Option<Work> {
    let own = &story.jobs[job];
    let (gone, schedule) = own.absent?;
    let when = moment(due).widened(SLACK_MS);
    let was_decided = story.known_by(&[], when.until) < gone.from
        || story.runs.iter().any(|run| run.job == job && run.due == due && run.is_former);
    let is_suspended = story.paused.is_on(when) || own.disabled.is_on(when);
    let is_same = own.versions.may(own.created, |version| version.schedule == schedule);
    if !schedule.has(due)
        || !is_same
        || was_decided
        || is_suspended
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

/// Whether there was certainly no leader until it was too late for `due`.
fn is_caught_up(story: &Story, job: usize, due: i64) -> bool {
    let mut late_ms = story.offset(job, None).until + story.jobs[job].keys.deadline_ms;
    if story.stalled.meets(span(due, due + STALL_MS)) {
        late_ms = late_ms.max(STALL_MS);
    }
    story.leaderless.around(span(due - SLACK_MS, due + late_ms + 1_500)).is_some()
}

/// The work of a job after each due time that has succeeded among the `earlier` work.
pub(super) fn following(story: &Story, job: usize, earlier: &[Work]) -> Vec<Work> {
    let own = &story.jobs[job];
    let mut of_parent = BTreeMap::<i64, Vec<&Work>>::new();
    for work in earlier.iter().filter(|work| Some(work.job) == own.parent) {
        of_parent.entry(work.due).or_default().push(work);
    }
    let mut successes: Vec<Success> =
        of_parent.values().filter_map(|works| success(story, works)).collect();
    // A run of the parent may have outlasted the absence of its file.
    for run in story.runs.iter().filter(|run| Some(run.job) == own.parent && run.is_former) {
        if story.jobs[run.job].absent.is_some() && run.has_succeeded() {
            let mut success = Success::new(run.due);
            success.add(story, run);
            success.at.from -= SLACK_MS;
            // It may be from before its node got another name.
            success.is_certain = !own.name.contains(".m");
            successes.push(success);
        }
    }
    let mut works = Vec::new();
    for success in successes.iter().filter(|success| success.at.until >= own.created.from) {
        let mut common = Work { rank: success.rank, ..Work::new(job, success.due, success.at) };
        let since = if success.is_settled { success.due } else { success.at.from };
        if !success.is_certain || since <= own.created.until {
            common.endings.insert(Ending::Waived(Waiver::NotDue));
        }
        if own.disabled.may_be_on(success.at) {
            common.endings.insert(Ending::Waived(Waiver::Suspension));
        }
        let is_once = success.is_certain && !story.may_follow_twice(job, success.due);
        common.may_start = !is_once || !own.disabled.is_on(success.at);
        if common.may_start && story.may_be_suspended(job, success.at) {
            common.endings.insert(Ending::Missed(Cause::Suspension));
        }
        let is_older = |other: &Success| other.is_settled && other.due > success.due;
        if success.is_settled && successes.iter().any(is_older) {
            common.endings.insert(Ending::Missed(Cause::Settled));
        }
        let overtakes = |other: &Success| {
            !other.is_settled && other.due > success.due && other.at.from <= success.at.until
        };
        if success.is_settled && successes.iter().any(overtakes) {
            common.endings.insert(Ending::Waived(Waiver::NotDue));
        }
        if success.is_partly_waived {
            common.endings.insert(Ending::Missed(Cause::ParentWaived));
        }
        works.extend(at_each_place(story, &common, &success.nodes));
    }
    works
}

/// A drained node owes nothing, unless the job has no other one.
fn at_each_place(story: &Story, common: &Work, of_parent: &[usize]) -> Vec<Work> {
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

/// The first time at which the due time of `works` lacks a success on none of its nodes.
fn success(story: &Story, works: &[&Work]) -> Option<Success> {
    // A rerun may come to a node that was left out, when a removal has already settled the others.
    let (left_out, owed): (Vec<&Work>, Vec<&Work>) = works.iter().partition(|it| it.is_left_out);
    let reruns = left_out.iter().flat_map(|it| story.runs_for(it.job, it.due, it.place));
    if let Some(rerun) = reruns.map(|run| run.claimed.from).min()
        && !owed.is_empty()
        && let Some(early) = success_of_all(story, &owed)
        && early.is_settled
        && early.at.until < rerun
    {
        return Some(early);
    }
    success_of_all(story, works)
}

fn success_of_all(story: &Story, works: &[&Work]) -> Option<Success> {
    let mut success = Success::new(works[0].due);
    let mut removal = None;
    let mut has_rerun = false;
    for work in works {
        let runs = story.runs_for(work.job, work.due, work.place);
        has_rerun |= runs.iter().any(|run| run.is_rerun());
        if let Some(done) = runs.iter().position(|run| story.is_done(run)) {
            // A backfill may fail where the due time has succeeded before.
            success.is_certain &= done + 1 == runs.len();
            success.add(story, runs[done]);
        } else if !work.is_left_out || !runs.is_empty() {
            let removed = work.place.and_then(|node| story.nodes[node].removed);
            if !success.excuse(story, work, &runs) && removed.is_none() {
                return None;
            }
            removal = removal.or(removed);
        }
    }
    // A rerun may use a node that was drained at first, and leave out one that is drained now.
    let since = span(works[0].turn.from - SLACK_MS, success.at.until);
    let has_drain = story.nodes.iter().any(|node| node.drained.may_be_on(since));
    success.is_certain &= !(has_rerun && has_drain && works.len() > 1);
    if let Some(removal) = removal.filter(|removal| removal.until >= success.at.from) {
        success.is_settled = true;
        if !success.is_partly_waived {
            if removal.from > success.at.until {
                success.rank = Rank::Owed;
            }
            success.at.from = success.at.from.max(removal.from);
        }
        success.at.until = success.at.until.max(story.known_by(&[], removal.until));
    }
    let is_skip = |it: &Request| it.scope == Scope::Skipped && it.due == success.due;
    if story.reruns.iter().any(|request| request.job == works[0].job && is_skip(request)) {
        success.at.from = success.due;
        success.is_partly_waived = true;
        success.is_certain = false;
    }
    success.at.from -= SLACK_MS;
    if success.nodes.is_empty() { None } else { Some(success) }
}

impl Success {
    fn new(due: i64) -> Self {
        Self {
            due,
            at: moment(0),
            nodes: Vec::new(),
            rank: Rank::Ordinary,
            is_settled: false,
            is_partly_waived: false,
            is_certain: true,
        }
    }

    fn add(&mut self, story: &Story, run: &Run) {
        let process = run.last();
        if run.has_succeeded() {
            self.nodes.push(process.node);
        }
        if process.alive.until >= self.at.from {
            self.at.from = process.alive.until;
            self.rank = story.rank_of(run);
        }
        self.at.until = self.at.until.max(story.known_by(&[process.node], process.alive.until));
    }

    /// Returns whether `work`, which has no success among its `runs`, may have been waived.
    fn excuse(&mut self, story: &Story, work: &Work, runs: &[&Run]) -> bool {
        let was_killed = story.kills.iter().any(|it| it.job == work.job && it.due == work.due);
        let end = match runs.last() {
            Some(run) if run.last().end == Some(ProcessEnd::Killed) => story.may_be_open(run).until,
            None if work.may_be_skipped() => work.waits_until.unwrap_or(work.turn.until),
            None if work.may_lack_record() => {
                self.is_certain = false;
                return true;
            }
            Some(_) | None => return false,
        };
        self.is_partly_waived = true;
        self.is_certain &= !was_killed && !work.may_be_missed() && !work.may_lack_record();
        self.at.until = self.at.until.max(end);
        true
    }
}
