//! The part of the model that says which work a dependent job owes, as `docs/chains.md` does.
//!
//! A child with `run_on = parent` owes a run on each node on which its parent has succeeded. Any
//! other child is a barrier, and owes its runs when the parent lacks a success on no node.

use std::collections::{BTreeMap, BTreeSet};

use super::owed::at_each_place;
use super::story::{Run, RunOn, SLACK_MS, Story, Trigger};
use super::time::{Span, moment, span};
use super::work::{Cause, Ending, Rank, Waiver, Work};
use crate::tests::witness::ProcessEnd;

/// How a due time of a parent job has come to succeed, on one node or on all.
struct Success {
    due: i64,
    at: Span,
    /// From the earliest to the latest time at which the same fire may have ended on a node.
    fire: Span,
    nodes: Vec<usize>,
    rank: Rank,
    /// Whether it was skipped or replaced on some nodes, so that a barrier is missed.
    is_partly_waived: bool,
    /// Whether a node may have stopped a barrier before it was removed, so that it is missed.
    may_be_stopped: bool,
    /// Whether a process has ended without a success, so that no barrier may start.
    has_failure: bool,
    /// False if it is unclear on which nodes the due time had to succeed.
    is_certain: bool,
}

/// The work of `job` after the successes of its parent, whose work is among the `earlier` one.
pub(super) fn following(story: &Story, job: usize, earlier: &[Work]) -> Vec<Work> {
    let own = &story.jobs[job];
    let parent = own.parent.expect("it is a child");
    let of_parent = earlier.iter().filter(|work| work.job == parent);
    let mut successes = Vec::new();
    for due in BTreeSet::from_iter(of_parent.map(|work| work.due)) {
        if own.keys.run_on == RunOn::Parent {
            successes.extend(on_each_node(story, parent, due, earlier));
        } else {
            successes.extend(on_all_nodes(story, parent, due, earlier));
        }
    }
    // A run of the parent may have outlasted the absence of its file.
    for run in story.runs.iter().filter(|run| run.job == parent && run.is_former) {
        if story.jobs[parent].absent.is_some() && run.has_succeeded() {
            // It may be from before its node got another name.
            let is_certain = !own.name.contains(".m");
            successes.push(Success { is_certain, ..Success::of(story, run) });
        }
    }
    let mut works = Vec::new();
    for success in successes.iter().filter(|success| success.fire.until >= own.created.from) {
        works.extend(at_each_place(story, &work_after(story, job, success), &success.nodes));
    }
    works
}

fn work_after(story: &Story, job: usize, success: &Success) -> Work {
    let own = &story.jobs[job];
    let mut work = Work::new(job, success.due, story.resumed(success.at));
    work.rank = success.rank;
    let is_new = success.at.from <= own.created.until;
    if !success.is_certain || is_new {
        work.endings.insert(Ending::Waived(Waiver::NotDue));
    }
    // A job that is created or enabled before its parent has ended on the last node follows all.
    let may_be_disabled = own.disabled.may_be_on(span(success.at.from, work.turn.until));
    if is_new || may_be_disabled {
        work.turn.until = story.resumed(span(success.at.from, success.fire.until)).until;
    }
    // Disabling drops a fire that a pause has deferred, and holds the runs that wait.
    let waits = span(success.fire.from, work.turn.until);
    if own.disabled.may_be_on(waits) {
        work.endings.insert(Ending::Waived(Waiver::Suspension));
        work.endings.insert(Ending::Missed(Cause::Suspension));
        if success.fire != success.at {
            work.turn.until = work.turn.until.max(own.disabled.off_after(waits) + SLACK_MS);
        }
    }
    let is_once = success.is_certain && !story.may_follow_twice(job, success.due);
    work.may_start = !is_once || !own.disabled.is_on(success.fire);
    work.may_start &= !success.has_failure || story.may_follow_twice(job, success.due);
    if success.is_partly_waived {
        work.endings.insert(Ending::Missed(Cause::ParentWaived));
    }
    if success.may_be_stopped {
        work.endings.insert(Ending::Missed(Cause::Removal));
    }
    work.own_due = span(success.fire.from, work.turn.until);
    work
}

/// The first success of `parent` for `due` on each node.
fn on_each_node(story: &Story, parent: usize, due: i64, earlier: &[Work]) -> Vec<Success> {
    let fire = span_of(story, story.chooser_of(parent), parent, due, earlier);
    let mut successes = BTreeMap::new();
    for run in story.runs.iter().filter(|run| run.job == parent && run.due == due) {
        if run.has_succeeded() && !run.is_former {
            let mut success = Success::of(story, run);
            success.fire = span(fire.from.min(success.at.from), fire.until.max(success.at.until));
            if story.nodes_of(story.chooser_of(parent), None).len() == 1 && !run.is_rerun() {
                success.fire = success.at;
            }
            successes.entry(run.last().node).or_insert(success);
        }
    }
    successes.into_values().collect()
}

/// When the runs for `due` of the jobs from `first` to `last` of a chain may have ended, before
/// the last reruns.
fn span_of(story: &Story, first: usize, last: usize, due: i64, earlier: &[Work]) -> Span {
    let is_own = |job: usize| job == first || job == last;
    let mut whole = span(i64::MAX, 0);
    for work in earlier.iter().filter(|work| is_own(work.job) && work.due == due) {
        whole.from = whole.from.min(work.own_due.from - SLACK_MS);
        whole.until = whole.until.max(work.waits_until.unwrap_or(work.turn.until));
    }
    for run in story.runs.iter().filter(|run| is_own(run.job) && run.due == due) {
        whole.until = whole.until.max(story.may_be_open(run).until);
    }
    whole
}

/// The work that decides how `job` has ended for `due` on each node: its own, or that of the
/// earlier step which has not let it start there.
fn deciding<'a>(story: &Story, job: usize, due: i64, earlier: &'a [Work]) -> Vec<&'a Work> {
    let mut works = Vec::from_iter(earlier.iter().filter(|it| it.job == job && it.due == due));
    if story.chooser_of(job) != job
        && let Some(parent) = story.jobs[job].parent
    {
        let mut above = deciding(story, parent, due, earlier);
        above.retain(|it| it.place.is_some() && works.iter().all(|own| own.place != it.place));
        works.extend(above);
    }
    works
}

/// The first time at which `parent` lacks a success for `due` on none of its nodes.
fn on_all_nodes(story: &Story, parent: usize, due: i64, earlier: &[Work]) -> Option<Success> {
    let works = deciding(story, parent, due, earlier);
    let mut success = Success::new(due);
    let mut has_rerun = false;
    let mut removed = Vec::new();
    for &work in &works {
        let runs = story.runs_for(work.job, work.due, work.place);
        has_rerun |= runs.iter().any(|run| run.is_rerun());
        if let Some(done) = runs.iter().position(|run| story.is_done(run)) {
            // A backfill may fail or be missed where the due time has succeeded before.
            success.is_certain &= done + 1 == runs.len() && runs[done].trigger != Trigger::Backfill;
            // A rerun of an earlier step that has nothing to do starts no child.
            success.is_certain &= work.job == parent || !runs[done].is_rerun();
            success.add(story, runs[done], work.job == parent);
        } else if !work.is_left_out || !runs.is_empty() {
            let removal = work.place.and_then(|node| story.nodes[node].removed);
            if !success.excuse(story, work, &runs) && removal.is_none() {
                return None;
            }
            success.has_failure |= !runs.is_empty() && removal.is_none();
            removed.extend(removal.map(|removal| (work, removal)));
        }
    }
    success.is_certain &= removed.is_empty();
    // A removal starts no child, but it may end the last run of the due time.
    for (work, removal) in removed.into_iter().filter(|it| it.1.until >= success.at.from) {
        let runs = story.runs_for(work.job, work.due, work.place);
        let ends = runs.iter().map(|run| story.may_be_open(run).until);
        let end = ends.fold(work.waits_until.unwrap_or(work.turn.until), i64::max);
        let may_be_open = end.max(success.at.until) >= removal.from || has_rerun;
        if !may_be_open && !success.is_partly_waived && !work.may_lack_record() {
            return None;
        }
        let deadline = work.turn.from + story.jobs[work.job].keys.deadline_ms;
        let earliest_end = runs.last().map_or(deadline, |run| run.last().alive.until);
        success.may_be_stopped |= earliest_end <= removal.until;
        success.at.until = success.at.until.max(story.known_by(&[], removal.until));
    }
    // A rerun may use a node that was drained at first, and leave out one that is drained now.
    let since = span(works[0].own_due.from.min(due) - SLACK_MS, success.at.until);
    let has_drain = story.nodes.iter().any(|node| node.drained.may_be_on(since));
    success.is_certain &= !(has_rerun && has_drain && works.len() > 1);
    success.at.from -= SLACK_MS;
    success.fire = success.at;
    if has_rerun {
        // The barrier may have been recorded as skipped or missed before.
        success.fire.from = due.min(success.at.from);
    }
    if story.has_rerun_skip(parent, due) {
        success.at.from = due;
        success.is_partly_waived = true;
        success.is_certain = false;
    }
    if success.nodes.is_empty() { None } else { Some(success) }
}

impl Success {
    fn new(due: i64) -> Self {
        Self {
            due,
            at: moment(0),
            fire: moment(0),
            nodes: Vec::new(),
            rank: Rank::Ordinary,
            is_partly_waived: false,
            may_be_stopped: false,
            has_failure: false,
            is_certain: true,
        }
    }

    fn of(story: &Story, run: &Run) -> Self {
        let mut success = Self::new(run.due);
        success.add(story, run, true);
        success.at.from -= SLACK_MS;
        Self { fire: success.at, ..success }
    }

    fn add(&mut self, story: &Story, run: &Run, is_of_parent: bool) {
        let process = run.last();
        if run.has_succeeded() && is_of_parent {
            self.nodes.push(process.node);
        }
        if process.alive.until >= self.at.from {
            self.at.from = process.alive.until;
            self.rank = story.rank_of(run);
        }
        let mut known = span(self.at.from, story.known_by(&[process.node], process.alive.until));
        if !is_of_parent {
            known = story.resumed(known);
        }
        self.at.until = self.at.until.max(known.until);
    }

    /// Returns whether `work`, which has no success among its `runs`, may have been waived.
    fn excuse(&mut self, story: &Story, work: &Work, runs: &[&Run]) -> bool {
        let was_killed = story.was_killed(work.job, work.due);
        let end = match runs.last() {
            Some(run) if run.last().end == Some(ProcessEnd::Killed) => story.may_be_open(run).until,
            Some(run) if story.may_have_given_way(run) => {
                self.is_certain = false;
                story.may_be_open(run).until
            }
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
