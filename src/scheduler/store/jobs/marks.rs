//! How far a job was decided before the clock was set back.

use bellwether_base::codec::fields;
use bellwether_base::time::Second;

use super::Job;
use crate::store::record::FireTrigger;

/// Most former marks of a job. Beyond it, the oldest is forgotten.
const MARKS_MAX: usize = 8;

/// The `decided_until` and the `anchor` of a job before a step back of the clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::store) struct Mark {
    pub(in crate::store) decided_until: Second,
    pub(in crate::store) anchor: Second,
}

/// The marks of a job, oldest first.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::store) struct FormerMarks {
    marks: Vec<Mark>,
}

fields!(Mark { decided_until, anchor });
fields!(FormerMarks { marks } check FormerMarks::check);

impl FormerMarks {
    fn check(&self) -> Result<(), &'static str> {
        if (1..=MARKS_MAX).contains(&self.marks.len()) { Ok(()) } else { Err("list of marks") }
    }
}

impl Job {
    /// The latest time up to `now` until which the job is known to have been decided before the
    /// clock was set back. `None` unless that is later than its `decided_until`.
    ///
    /// A mark after `now` is ignored, because it may come from a clock that was far ahead. So is
    /// the end of a skip that was recorded after `now`.
    pub fn decided_before_step(&self, now: Second) -> Option<Second> {
        let marks = self.former_marks.as_ref()?.marks.iter().map(|mark| mark.decided_until);
        let is_premature =
            |at| self.skips().any(|it| it.skip.until == at && it.wall.second() > now);
        let marks = marks.filter(|&at| !is_premature(at));
        let known = marks.chain(self.claimed_due_times()).chain([self.created.second()]);
        known.filter(|at| self.decided_until < *at && *at <= now).max()
    }

    /// Whether `due` has had a run before the clock was set back.
    pub(crate) fn has_run_before_step(&self, due: Second) -> bool {
        self.former_marks.is_some() && self.claimed_due_times().any(|at| at == due)
    }

    /// Lowers `decided_until` to `to`. With `remembers`, the job keeps the former one.
    pub(in crate::store) fn lower_mark(&mut self, to: Second, remembers: bool) {
        if remembers && self.decided_until > to && !self.waits_for_start() {
            self.remember_mark(Mark { decided_until: self.decided_until, anchor: self.anchor });
        }
        self.decided_until = self.decided_until.min(to);
    }

    pub(in crate::store) fn remember_mark(&mut self, mark: Mark) {
        let marks = &mut self.former_marks.get_or_insert_default().marks;
        if marks.len() == MARKS_MAX {
            marks.remove(0);
        }
        marks.push(mark);
    }

    /// Raises `decided_until` to `until`. If that is a former mark, an `@every` interval gets back
    /// the start that it had then.
    pub(in crate::store) fn restore_mark(&mut self, until: Second) {
        self.decided_until = until;
        let Some(former) = &mut self.former_marks else { return };
        if let Some(mark) = former.marks.iter().find(|mark| mark.decided_until == until) {
            self.anchor = mark.anchor;
        }
        former.marks.retain(|mark| mark.decided_until > until);
        if former.marks.is_empty() {
            self.former_marks = None;
        }
    }

    /// Sets the start of the `@every` interval, also in the former marks.
    pub(in crate::store) fn move_anchor(&mut self, anchor: Second) {
        self.anchor = anchor;
        for mark in self.former_marks.iter_mut().flat_map(|former| &mut former.marks) {
            mark.anchor = anchor;
        }
    }

    /// The due times that the history has runs of, and the last one with a result.
    fn claimed_due_times(&self) -> impl Iterator<Item = Second> + '_ {
        let originals = self.executions().filter(|run| run.trigger != FireTrigger::Rerun);
        originals.filter_map(|run| run.due).chain(self.forgotten_due_time())
    }

    /// The last due time with a result, if the history has lost its runs. A manual fire has the
    /// time of its claim instead, which decides nothing if the clock had jumped by then.
    fn forgotten_due_time(&self) -> Option<Second> {
        let past = self.past.as_ref()?;
        let marks = &self.former_marks.as_ref()?.marks;
        let was_reached = marks.iter().any(|mark| past.judged_due <= mark.decided_until);
        let is_kept = self.executions().any(|run| run.group == past.judged);
        if was_reached && !is_kept { Some(past.judged_due) } else { None }
    }
}
