//! Joins the fires, the reruns and the skips in the history of a job into its due times.

use std::collections::{BTreeMap, VecDeque};
use std::iter::Peekable;

use bellwether_base::time::Second;

use super::due_times::{DueRun, DueTime, FireRuns, Role, with_roles};
use super::fires::Execution;
use super::guessed::Candidates;
use super::summary::Summary;
use crate::store::jobs::{Job, RecordedSkip};
use crate::store::record::FireTrigger;
use crate::store::record::inputs::Original;
use crate::store::rules;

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
}

/// Reads a history backwards, so that the newest due times cost the same however long it is.
struct DueTimes<'a, R: Iterator> {
    job: &'a Job,
    runs: Peekable<R>,
    /// In order of due time, so the newest is last.
    skips: Vec<&'a RecordedSkip>,
    /// The reruns whose original has not been reached, by due time, newest first.
    reruns: BTreeMap<Second, Vec<FireRuns>>,
    candidates: Candidates<'a>,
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
                return Some(self.read_orphan(at));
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
        let mut skips: Vec<&RecordedSkip> = job.skips().collect();
        skips.sort_by_key(|entry| (entry.skip.clock_era, entry.skip.until));
        let runs = newest_first.peekable();
        let candidates = Candidates::new(job);
        Self { job, runs, skips, reruns: BTreeMap::new(), candidates, ready: VecDeque::new() }
    }

    /// The next due time, if it has only reruns: the history has dropped its original, or it never
    /// had one.
    fn next_without_original(&mut self) -> Option<Second> {
        let at = *self.reruns.last_key_value()?.0;
        if self.skips.iter().any(|entry| entry.skip.until >= at) {
            return None;
        }
        let Some(fire) = self.runs.peek() else { return Some(at) };
        (fire.due_second() < at && self.candidates.is_empty_at(at)).then_some(at)
    }

    /// The next skip, unless a fire is newer.
    fn next_skip(&mut self) -> Option<&'a RecordedSkip> {
        let fire = self.runs.peek().map(|run| (run.group, run.due_second()));
        self.skips.pop_if(|RecordedSkip { index, skip, .. }| {
            fire.is_none_or(|(group, at)| *index > group && skip.until >= at)
        })
    }

    /// All runs of the fire whose `last` run was just taken.
    fn fire_of(&mut self, last: Execution) -> FireRuns {
        let mut runs = vec![DueRun { execution: last, role: Role::Result }];
        while let Some(run) = self.runs.next_if(|run| run.group == last.group) {
            runs.push(DueRun { execution: run, role: Role::Result });
        }
        runs.reverse();
        with_roles(self.job, runs)
    }

    fn read_fire(&mut self, last: Execution) -> DueTime<'a> {
        let at = last.due_second();
        let mut due = DueTime { runs: self.fire_of(last), ..DueTime::new(at, None) };
        let unnamed = self.take_reruns(at, None);
        if !unnamed.is_empty() {
            let left = self.candidates.add_to_fire(&mut due, unnamed);
            self.put_back(at, left);
        }
        self.add_named(&mut due, Original::Fire(last.group));
        due
    }

    /// Makes a due time of each one in the range that was rerun, and one of all others.
    fn read_skip(&mut self, entry: &'a RecordedSkip) {
        let RecordedSkip { index, skip, .. } = entry;
        let rerun = self.reruns.range(skip.first..).map(|(at, _)| *at);
        let rerun: Vec<Second> = rerun.take_while(|at| *at <= skip.until).collect();
        for at in rerun {
            let mut due = DueTime::new(at, Some(entry));
            let unnamed = self.take_reruns(at, None);
            if !unnamed.is_empty() {
                let left = self.candidates.add_to_skip(&mut due, unnamed);
                self.put_back(at, left);
            }
            self.add_named(&mut due, Original::Skip(*index));
            if !due.runs.is_empty() {
                self.ready.push_front(due);
            }
        }
        let count =
            if rules::rerun_settles_skip() { self.job.not_rerun(entry) } else { skip.count };
        if count > 0 {
            let rest = DueTime { count, ..DueTime::new(skip.until, Some(entry)) };
            self.ready.insert(self.ready.partition_point(|due| due.at == skip.until), rest);
        }
    }

    /// The due time at `at` whose original is not in the history.
    fn read_orphan(&mut self, at: Second) -> DueTime<'a> {
        let mut due = DueTime::new(at, None);
        for rerun in self.take_reruns(at, None).into_iter().rev() {
            due.add_guessed_rerun(rerun);
        }
        let newest = self.reruns.get(&at).and_then(|reruns| reruns.first());
        if let Some(original) = newest.and_then(|rerun| named_original(self.job, rerun)) {
            self.add_named(&mut due, original);
        }
        due
    }

    fn add_named(&mut self, due: &mut DueTime<'a>, original: Original) {
        for rerun in self.take_reruns(due.at, Some(original)).into_iter().rev() {
            due.add_rerun(rerun);
        }
    }

    /// Takes the reruns of the second `at` that name `original`, or none; newest first.
    fn take_reruns(&mut self, at: Second, original: Option<Original>) -> Vec<FireRuns> {
        let Some(reruns) = self.reruns.get_mut(&at) else { return Vec::new() };
        let job = self.job;
        let taken = reruns.extract_if(.., |rerun| named_original(job, rerun) == original).collect();
        if reruns.is_empty() {
            self.reruns.remove(&at);
        }
        taken
    }

    fn put_back(&mut self, at: Second, mut left: Vec<FireRuns>) {
        if !left.is_empty() {
            let reruns = self.reruns.entry(at).or_default();
            reruns.append(&mut left);
            reruns.sort_by_key(|rerun| std::cmp::Reverse(rerun[0].execution.group));
        }
    }
}

fn named_original(job: &Job, rerun: &FireRuns) -> Option<Original> {
    let repeat = job.repeat_of(rerun[0].execution.group)?;
    rules::original_is_read().then_some(repeat.original)
}
