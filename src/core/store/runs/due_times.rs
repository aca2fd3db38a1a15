//! What has become of each due time of a job, over all its nodes, attempts and reruns.
//!
//! This is the only place that decides an outcome. The API, the metrics and the notifications read
//! a [`DueTime`]. A manual run and a run after a parent job count as due when they were claimed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::iter::Peekable;

use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::time::{Second, Wall};

use super::fires::{Execution, success_of, verdict_of};
use super::summary::Summary;
use crate::job::Status;
use crate::store::jobs::Job;
use crate::store::record::{Ending, FinalState, FireTrigger, Skip};
use crate::store::rules;

/// An entry of the skips of a job: the index and the time of its record, and the range.
pub type SkipEntry = (Index, Wall, Skip);

/// One due time, or a range of skipped ones.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DueTime<'a> {
    /// The due time, or the last one of the range.
    pub at: Second,
    /// The number of due times. That of a range leaves out those that were rerun.
    pub count: u32,
    /// The entry that has skipped it.
    pub skip: Option<&'a SkipEntry>,
    /// All its runs that the history keeps, in order of claim, node and attempt.
    pub runs: Vec<(Execution, Role)>,
}

/// What a run means for the outcome of its due time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    /// It is the result for one of the nodes.
    Result,
    /// A retry or a rerun has taken its place, or it is one that never started.
    Superseded,
    /// Its fire is still open.
    Pending,
}

impl<'a> DueTime<'a> {
    /// Whether one of its runs has not ended, or needs a retry.
    pub fn is_open(&self) -> bool {
        self.runs.iter().any(|(_, role)| *role == Role::Pending)
    }

    /// The result for each node. While a rerun is open, these are the results before it.
    pub fn results(&self) -> impl Iterator<Item = (&Execution, Ending)> + Clone {
        let results = self.runs.iter().filter(|(_, role)| *role == Role::Result);
        results.filter_map(|(execution, _)| Some((execution, execution.run.outcome()?)))
    }

    /// The results, and the retries that did not start after them.
    pub(super) fn last_attempts(&self) -> impl Iterator<Item = (&Execution, Ending)> {
        let retries = self
            .runs
            .iter()
            .filter(|(it, role)| *role == Role::Superseded && it.run.is_unstarted_retry());
        self.results().chain(retries.filter_map(|(it, _)| Some((it, it.run.outcome()?))))
    }

    /// The result that says most: a failure, else a run that did not start, else a success, else a
    /// run that has had nothing to do.
    pub fn worst(&self) -> Option<(&Execution, Ending)> {
        self.results()
            .max_by_key(|(it, ending)| (severity(ending), !ending.is_idle(), it.run.attempt))
    }

    /// The same among the runs that may have had a process.
    pub fn worst_started(&self) -> Option<(RunId, Ending)> {
        let started = self.results().filter(|(_, ending)| ending.end.may_have_started());
        let (execution, ending) = started.max_by_key(|(_, it)| (it.is_error(), severity(it)))?;
        Some((execution.id(), ending))
    }

    /// The range that it stands for, if it is the part of a skip that was not rerun.
    pub fn range(&self) -> Option<&'a Skip> {
        let (.., skip) = self.skip?;
        self.runs.is_empty().then_some(skip)
    }

    /// How it has ended; `None` until its first fire has.
    pub fn outcome(&self) -> Option<FinalState> {
        match self.worst() {
            Some((_, ending)) => Some(ending.end),
            None => self.skip.map(|(.., skip)| skip.reason.outcome()),
        }
    }

    /// Whether it has ended, and has succeeded or had nothing to do on each node.
    pub fn is_done(&self) -> bool {
        self.worst().is_some_and(|(_, ending)| ending.is_done())
    }

    /// The nodes on which it has succeeded. `None` unless that is its outcome.
    pub fn success(&self) -> Option<Vec<NodeId>> {
        let results = self.results().map(|(execution, ending)| (execution.run.node, Some(ending)));
        success_of(results).filter(|nodes| !nodes.is_empty())
    }

    /// The status that it gives its job; `None` if no process can have started.
    pub fn verdict(&self) -> Option<Status> {
        verdict_of(self.results().map(|(_, ending)| ending))
    }

    /// When its outcome was reached.
    pub fn finished(&self) -> Option<Wall> {
        let of_runs = self.last_attempts().map(|(_, ending)| ending.finished).max();
        of_runs.or(self.skip.map(|(_, wall, _)| *wall))
    }

    /// When it first failed on a node, after all attempts there.
    pub fn first_failure(&self) -> Option<Wall> {
        let last_attempts = self.runs.iter().filter(|(execution, _)| !execution.run.retried);
        let ends = last_attempts.filter_map(|(execution, _)| execution.run.outcome());
        ends.filter(Ending::is_error).map(|ending| ending.finished).min()
    }

    /// What has caused it. That is a rerun if the history has dropped the original.
    pub fn trigger(&self) -> FireTrigger {
        match (self.skip, self.runs.first()) {
            (Some((.., skip)), _) if skip.parent.is_some() => FireTrigger::Parent,
            (None, Some((first, _))) => first.trigger,
            (Some(_), _) | (None, None) => FireTrigger::Schedule,
        }
    }

    /// The time that its processes get. A manual run has milliseconds, which its reruns keep.
    pub fn scheduled_for(&self) -> Wall {
        self.runs.first().map_or(self.at.wall(), |(first, _)| first.scheduled_for())
    }

    /// The number of its reruns.
    pub fn reruns(&self) -> usize {
        let fires = self.runs.chunk_by(|(one, _), (next, _)| one.group == next.group);
        fires.filter(|fire| fire[0].0.trigger == FireTrigger::Rerun).count()
    }

    fn new(at: Second, skip: Option<&'a SkipEntry>) -> Self {
        Self { at, count: 1, skip, runs: Vec::new() }
    }

    /// A run of `rerun` that has not started replaces no result, except the success on a node that
    /// has missed what the other nodes have done again. One with nothing to do ends no failure.
    fn add_rerun(&mut self, mut rerun: FireRuns) {
        let has_failed = self.results().any(|(_, ending)| ending.is_error());
        let has_started = |execution: &Execution| {
            let ending = execution.run.outcome();
            ending.is_some_and(|ending| ending.was_tried() && !(has_failed && ending.is_idle()))
        };
        let has_work = rerun.iter().any(|(it, role)| *role == Role::Result && has_started(it));
        if self.worst().is_some() || self.skip.is_some() && !has_work {
            let succeeded = self.results().filter(|(_, it)| it.end == FinalState::Succeeded);
            let succeeded: BTreeSet<_> = succeeded.map(|(it, _)| it.run.node).collect();
            for (execution, role) in &mut rerun {
                let is_outdated = has_work
                    && execution.run.outcome().is_some_and(|it| it.end == FinalState::Missed)
                    && succeeded.contains(&execution.run.node);
                if *role == Role::Result && !has_started(execution) && !is_outdated {
                    *role = Role::Superseded;
                }
            }
        }
        self.supersede(&rerun);
        self.runs.append(&mut rerun);
    }

    /// Each result of `rerun` replaces the one on its node, or else one that is no success.
    fn supersede(&mut self, rerun: &FireRuns) {
        let results = rerun.iter().filter(|(_, role)| *role == Role::Result);
        let mut nodes: Vec<_> = results.map(|(execution, _)| execution.run.node).collect();
        for (execution, role) in &mut self.runs {
            if *role == Role::Result
                && let Ok(at) = nodes.binary_search(&execution.run.node)
            {
                nodes.remove(at);
                *role = Role::Superseded;
            }
        }
        let mut left: Vec<_> =
            self.runs.iter_mut().filter(|(_, role)| *role == Role::Result).collect();
        let rank = |execution: &Execution| execution.run.outcome().map_or(0, |it| severity(&it));
        left.retain(|(execution, _)| rank(execution) > 0);
        left.sort_by_key(|(execution, _)| std::cmp::Reverse(rank(execution)));
        for (_, role) in left.into_iter().take(nodes.len()) {
            *role = Role::Superseded;
        }
    }
}

fn severity(ending: &Ending) -> u8 {
    match ending.end {
        FinalState::Succeeded => 0,
        FinalState::Skipped if ending.is_idle() => 0,
        FinalState::Killed if ending.is_replaced() => 1,
        FinalState::Skipped => 1,
        FinalState::Missed => 2,
        FinalState::Killed | FinalState::Lost => 3,
        FinalState::Failed | FinalState::TimedOut => 4,
    }
}

/// The runs of one fire, in order of node and attempt; at least one.
type FireRuns = Vec<(Execution, Role)>;

/// The position of the attempt that the retry at `retry` follows: the one on its own node, or else
/// one that has no next attempt on its node.
fn attempt_before(runs: &FireRuns, retry: usize) -> Option<usize> {
    let attempt = runs[retry].0.run.attempt;
    let is_continued = |at: usize| {
        let next = RunId { attempt, ..runs[at].0.id() };
        runs.get(at + 1).is_some_and(|(it, _)| it.id() == next)
    };
    let is_earlier = |at: &usize| {
        let (execution, role) = &runs[*at];
        *role == Role::Superseded && execution.run.retried && execution.run.attempt + 1 == attempt
    };
    let own = retry.checked_sub(1).filter(|at| is_earlier(at) && is_continued(*at));
    own.or_else(|| (0..runs.len()).filter(is_earlier).find(|at| !is_continued(*at)))
}

impl Job {
    /// The due times in the history, newest first. A rerun belongs to the due time that it repeats,
    /// however late it is.
    pub fn due_times(&self) -> impl Iterator<Item = DueTime<'_>> {
        DueTimes::new(self, self.newest_executions())
    }

    /// The same without the open fires, of which a job may have thousands.
    pub fn ended_due_times(&self) -> impl Iterator<Item = DueTime<'_>> {
        let ended = self.past.iter().flat_map(|past| past.history.summaries().rev());
        DueTimes::new(self, ended.map(Summary::execution))
    }

    /// Whether the work of a result is certainly still wanted. A lost run may have succeeded, and
    /// other ends were intended.
    pub fn needs_rerun(&self, ending: &Ending) -> bool {
        match ending.end {
            FinalState::Succeeded | FinalState::Skipped => false,
            FinalState::Failed | FinalState::TimedOut | FinalState::Missed => true,
            // The node may have reported its end later.
            FinalState::Lost => self.facts.ends.is_idempotent() && ending.exit_code != Some(0),
            FinalState::Killed => ending.is_interrupted(),
        }
    }

    /// Whether a fire after the parent job has run at `at` without success. A rerun is then for
    /// that one, and not for a skipped one of the same second.
    pub(super) fn has_unsuccessful_child_fire(&self, at: Second) -> bool {
        self.ended_due_times().any(|due| {
            due.at == at
                && due.skip.is_none()
                && due.trigger() == FireTrigger::Parent
                && due.outcome() != Some(FinalState::Succeeded)
        })
    }

    /// Whether the history may have dropped a fire of `due`. Nobody then knows on which other nodes
    /// it has succeeded.
    pub fn may_lack_runs_of(&self, due: &DueTime<'_>) -> bool {
        match due.skip {
            Some((index, ..)) => {
                let oldest = self.executions().next().map(|run| run.group);
                !due.runs.is_empty() && oldest > Some(*index) && self.has_full_history()
            }
            None => due.trigger() == FireTrigger::Rerun,
        }
    }

    /// Whether the history has as many fires as it keeps, so that it may have dropped older ones.
    pub fn has_full_history(&self) -> bool {
        self.past.as_ref().is_some_and(|past| past.history.is_full(self.facts.keep.into()))
    }
}

/// A fire that is no rerun.
#[derive(Clone, Copy)]
struct Original {
    group: Index,
    trigger: FireTrigger,
    needs_rerun: bool,
}

/// Reads a history backwards, so that the newest due times cost the same however long it is.
struct DueTimes<'a, R: Iterator> {
    job: &'a Job,
    runs: Peekable<R>,
    /// In order of due time, so the newest is last.
    skips: Vec<&'a SkipEntry>,
    /// The reruns whose original has not been reached, by due time, newest first.
    reruns: BTreeMap<Second, Vec<FireRuns>>,
    /// The other fires by their due time. They are read when the first rerun needs them.
    originals: Option<BTreeMap<Second, Vec<Original>>>,
    /// The rest of a skip, some of whose due times were rerun.
    ready: VecDeque<DueTime<'a>>,
}

impl<'a, R: Iterator<Item = Execution>> Iterator for DueTimes<'a, R> {
    type Item = DueTime<'a>;

    fn next(&mut self) -> Option<DueTime<'a>> {
        while self.ready.is_empty() {
            while let Some(run) = self.runs.next_if(|run| run.trigger == FireTrigger::Rerun) {
                let fire = self.fire_of(run);
                self.reruns.entry(run.due_second()).or_default().push(fire);
            }
            if let Some(at) = self.next_without_original() {
                return Some(self.with_reruns(DueTime::new(at, None)));
            } else if let Some(entry) = self.next_skip() {
                self.read_skip(entry);
            } else {
                let run = self.runs.next()?;
                return Some(self.read_fire(run));
            }
        }
        self.ready.pop_front()
    }
}

impl<'a, R: Iterator<Item = Execution>> DueTimes<'a, R> {
    fn new(job: &'a Job, newest_first: R) -> Self {
        // A fire that waits in vain becomes a skip only when it ends, so the index does not tell.
        let mut skips: Vec<&SkipEntry> = job.skips().collect();
        skips.sort_by_key(|(.., skip)| (skip.clock_era, skip.until));
        let runs = newest_first.peekable();
        Self { job, runs, skips, reruns: BTreeMap::new(), originals: None, ready: VecDeque::new() }
    }

    /// The next due time, if it has only reruns: the history has dropped its original, or it never
    /// had one.
    fn next_without_original(&mut self) -> Option<Second> {
        let at = *self.reruns.last_key_value()?.0;
        if self.skips.iter().any(|(.., skip)| skip.until >= at) {
            return None;
        }
        let Some(fire) = self.runs.peek() else { return Some(at) };
        (fire.due_second() < at && self.originals_at(at).is_empty()).then_some(at)
    }

    /// The next skip, unless a fire is newer.
    fn next_skip(&mut self) -> Option<&'a SkipEntry> {
        let fire = self.runs.peek().map(|run| (run.group, run.due_second()));
        self.skips.pop_if(|(index, _, skip)| {
            fire.is_none_or(|(group, at)| *index > group && skip.until >= at)
        })
    }

    /// All runs of the fire whose `last` run was just taken.
    fn fire_of(&mut self, last: Execution) -> FireRuns {
        let is_open = self.job.fire(last.group).is_some();
        let with_role = |execution: Execution| {
            if execution.run.retried {
                (execution, Role::Superseded)
            } else if is_open {
                (execution, Role::Pending)
            } else {
                (execution, Role::Result)
            }
        };
        let mut runs = vec![with_role(last)];
        while let Some(run) = self.runs.next_if(|run| run.group == last.group) {
            runs.push(with_role(run));
        }
        runs.reverse();
        for at in 0..runs.len() {
            if runs[at].1 == Role::Result
                && runs[at].0.run.is_unstarted_retry()
                && let Some(before) = attempt_before(&runs, at)
            {
                runs[before].1 = Role::Result;
                runs[at].1 = Role::Superseded;
            }
        }
        runs
    }

    /// Several fires may have the same second. A rerun then belongs to one whose inputs it has.
    /// Among those it belongs to one that needed it, else to one without a success, and to a manual
    /// one last.
    fn read_fire(&mut self, last: Execution) -> DueTime<'a> {
        let at = last.due_second();
        let mut due = DueTime { runs: self.fire_of(last), ..DueTime::new(at, None) };
        let Some(reruns) = self.reruns.remove(&at) else { return due };
        let job = self.job;
        let older = self.originals_at(at).iter().filter(|it| it.group < last.group);
        let (older, others): (Vec<Original>, Vec<Original>) =
            older.partition(|it| job.inputs(it.group) == job.inputs(last.group));
        let (mut of_others, mut reruns): (Vec<_>, Vec<_>) = reruns.into_iter().partition(|rerun| {
            let repeats = |group| job.has_inputs_of(rerun[0].0.group, group);
            !repeats(last.group) && others.iter().any(|it| repeats(it.group))
        });
        let were_due = older.iter().filter(|it| it.trigger != FireTrigger::Manual);
        let was_due = were_due.clone().next().is_some() || self.job.was_rerun(at);
        let left = if last.trigger == FireTrigger::Manual && was_due {
            reruns.len()
        } else if due.results().any(|(_, ending)| self.job.needs_rerun(&ending)) {
            0
        } else {
            were_due.filter(|it| it.needs_rerun).count()
        };
        let mut left = reruns.split_off(reruns.len().saturating_sub(left));
        while (older.is_empty() || due.outcome() != Some(FinalState::Succeeded))
            && let Some(rerun) = reruns.pop()
        {
            due.add_rerun(rerun);
        }
        reruns.append(&mut left);
        reruns.append(&mut of_others);
        reruns.sort_by_key(|rerun| std::cmp::Reverse(rerun[0].0.group));
        if !reruns.is_empty() {
            self.reruns.insert(at, reruns);
        }
        due
    }

    /// Makes a due time of each one in the range that was rerun, and one of all others.
    fn read_skip(&mut self, entry: &'a SkipEntry) {
        let (.., skip) = entry;
        let rerun = self.reruns.range(skip.first..).map(|(at, _)| *at);
        let rerun: Vec<Second> = rerun.take_while(|at| *at <= skip.until).collect();
        for at in rerun {
            if self.originals_at(at).iter().all(|it| it.trigger == FireTrigger::Manual) {
                let due = self.with_reruns(DueTime::new(at, Some(entry)));
                self.ready.push_front(due);
            }
        }
        let count = if rules::rerun_settles_skip() { self.job.not_rerun(skip) } else { skip.count };
        if count > 0 {
            let rest = DueTime { count, ..DueTime::new(skip.until, Some(entry)) };
            self.ready.insert(self.ready.partition_point(|due| due.at == skip.until), rest);
        }
    }

    fn with_reruns(&mut self, mut due: DueTime<'a>) -> DueTime<'a> {
        for rerun in self.reruns.remove(&due.at).into_iter().flatten().rev() {
            due.add_rerun(rerun);
        }
        due
    }

    fn originals_at(&mut self, at: Second) -> &[Original] {
        let job = self.job;
        let originals = self.originals.get_or_insert_with(|| originals_of(job));
        originals.get(&at).map_or(&[], Vec::as_slice)
    }
}

fn originals_of(job: &Job) -> BTreeMap<Second, Vec<Original>> {
    let mut originals = BTreeMap::<Second, Vec<Original>>::new();
    for execution in job.executions().filter(|it| it.trigger != FireTrigger::Rerun) {
        let Execution { group, trigger, run, .. } = execution;
        let needs_rerun = !run.retried && run.outcome().is_some_and(|it| job.needs_rerun(&it));
        let fires = originals.entry(execution.due_second()).or_default();
        match fires.last_mut() {
            Some(fire) if fire.group == group => fire.needs_rerun |= needs_rerun,
            Some(_) | None => fires.push(Original { group, trigger, needs_rerun }),
        }
    }
    originals
}
