//! What the history of a job says about a due time.

use super::reply::with_cause;
use super::{Explained, WhyQuestion};
use crate::runs::history::newest_first;
use crate::runs::reason;
use crate::runs::reason::Cause;
use crate::runs::render::HistoryEntry;
use crate::types::ExecutionState;
use bellwether_base::time::{Second, Wall};
use bellwether_core::cron::duration;
use bellwether_core::job::{Catchup, Spec};
use bellwether_core::run::blocked::advice;
use bellwether_core::run::launch::{execution_id, node_name};
use bellwether_core::store::{
    Ending, Execution, FinalState, InterruptionCause, Job, Reason, RunState, Skip, SkipReason,
};
use std::ops::RangeBounds;
use std::time::Duration;

/// The due time of a run, or the last one of a skip.
pub(super) fn due_time(shown: &HistoryEntry<'_>) -> Second {
    match shown {
        HistoryEntry::Run(execution) => execution.scheduled_for().second(),
        HistoryEntry::Skip(_, _, skip) => skip.until,
    }
}

/// The due time of the newest run in `range` that has not succeeded, or else of the newest run.
pub(super) fn newest(job: &Job, range: impl RangeBounds<Second>) -> Option<Second> {
    let all: Vec<_> = newest_first(job).filter(|item| range.contains(&due_time(item))).collect();
    let has_succeeded = |item: &&HistoryEntry<'_>| match item {
        HistoryEntry::Run(execution) => match execution.run.state {
            RunState::Ended(ending) => ending.end == FinalState::Succeeded,
            RunState::Open | RunState::Queued(_) => false,
        },
        HistoryEntry::Skip(..) => false,
    };
    all.iter().find(|item| !has_succeeded(item)).or(all.first()).map(due_time)
}

/// How the last run of a parent job ended before the question, as a clause.
pub(super) fn last_end(question: &WhyQuestion<'_>, parent: &Job) -> Option<String> {
    let until = question.until;
    let mut ended = parent.executions().filter_map(|execution| match execution.run.state {
        RunState::Ended(ending) if ending.finished.second() < until => Some((ending, execution)),
        RunState::Ended(_) | RunState::Open | RunState::Queued(_) => None,
    });
    let last = ended.by_ref().max_by_key(|(ending, execution)| (ending.finished, execution.id()));
    let (ending, last) = last?;
    let state = state_text(ending.end);
    let at = question.show(ending.finished.second());
    // A success on one node is none of the parent, which must succeed on all of its nodes.
    let fire = parent.executions().filter(|one| one.group == last.group && !one.run.retried);
    let mut others = fire.filter(|one| one.id() != last.id());
    let unsuccessful = others.find_map(|one| {
        let other = one.run.outcome().filter(|other| other.finished.second() < until);
        let what = match other.map(|other| other.end) {
            Some(FinalState::Succeeded) => return None,
            Some(end) => state_text(end),
            None => "had not ended",
        };
        Some(format!(", but {what} on {}", node_name(question.view.state, one.id())))
    });
    Some(match unsuccessful {
        Some(but) if ending.end == FinalState::Succeeded => {
            format!("{state} on {} at {at}{but}", node_name(question.view.state, last.id()))
        }
        _ => format!("{state} at {at}"),
    })
}

impl WhyQuestion<'_> {
    /// The runs that were due, or were started manually, at the time of the question.
    pub(super) fn ran(&self) -> Option<Explained> {
        let is_meant = |execution: &Execution| {
            let at = execution.scheduled_for().second();
            self.from <= at && at < self.until
        };
        self.of_runs(self.job.executions().filter(is_meant).collect())
    }

    /// Explains one fire among these runs; `None` if there are none.
    pub(super) fn of_runs(&self, all: Vec<Execution>) -> Option<Explained> {
        // Of several runs, the newest one that was due says more than one by hand.
        let group = all.iter().max_by_key(|run| (run.due.is_some(), run.group))?.group;
        let runs: Vec<Execution> = all.into_iter().filter(|run| run.group == group).collect();
        // A failure on one node says more than a run that did not start, and that more than the
        // successes on the others.
        let last =
            runs.iter().max_by_key(|run| (run.run.is_open(), severity(run), run.run.attempt))?;
        let mut explained = match last.run.state {
            RunState::Open | RunState::Queued(_) => self.open(last),
            RunState::Ended(ending) if ending.end.may_have_started() => {
                self.ended(&runs, last, &ending)
            }
            RunState::Ended(ending) => {
                let mut why = reason::of_run(self.job, group, &ending, Some(&[]));
                if matches!(ending.reason, Some(Reason::Lock(_))) {
                    why += &self.former_holder(ending.finished);
                }
                let slug = match ending.reason {
                    Some(Reason::Overlap) => "overlap",
                    Some(Reason::Unreachable | Reason::NodeRemoved) => "unreachable",
                    Some(Reason::Killed) => "killed",
                    Some(Reason::Lock(_)) => "lock",
                    _ => "too_late",
                };
                let has_succeeded = |run: &&Execution| {
                    run.run.outcome().is_some_and(|ending| ending.end == FinalState::Succeeded)
                };
                let node = node_name(self.view.state, last.id());
                let text = match runs.iter().filter(has_succeeded).count() {
                    0 => format!("It was claimed, but did not start: {why}."),
                    1 => format!("It succeeded on one node, but did not start on {node}: {why}."),
                    n => format!("It succeeded on {n} nodes, but did not start on {node}: {why}."),
                };
                Explained { decided: Some(ending.finished), ..Explained::new(slug, text) }
            }
        };
        self.add_origin(&mut explained, last);
        explained.executions =
            runs.iter().map(|run| execution_id(self.view.state, run.id())).collect();
        Some(explained)
    }

    fn open(&self, run: &Execution) -> Explained {
        let shown = HistoryEntry::Run(*run);
        let node = node_name(self.view.state, run.id());
        let runs =
            matches!(shown.state(self.view), ExecutionState::Running | ExecutionState::Terminating);
        let since = self.show(shown.started_at(self.view).second());
        if run.run.state == RunState::Open && self.view.has_failed(run.run.node) {
            let advice = advice(self.view.state, run.run.node, Some(run.id()));
            let (slug, text) = if runs {
                ("running", format!("It is open since {since}, but {node} does not respond."))
            } else {
                ("waiting", format!("It was claimed and waits: {node} does not respond."))
            };
            return Explained { advice, ..Explained::new(slug, text) };
        }
        if runs {
            return Explained::new("running", format!("It runs since {since} on {node}."));
        }
        let leads = self.view.leads;
        let why = leads.map(|leads| reason::of_waiting(self.view, leads.dispatch, run));
        let why = why.filter(|why| !why.is_empty());
        let why = why.unwrap_or_else(|| format!("{node} is about to start it"));
        let state = if run.run.is_queued() { "is queued" } else { "was claimed and waits" };
        Explained::new("waiting", format!("It {state}: {why}."))
    }

    fn ended(&self, runs: &[Execution], last: &Execution, ending: &Ending) -> Explained {
        let node = node_name(self.view.state, last.id());
        let took = duration::format(Duration::from_millis(ending.duration_ms));
        let started = self.show(ending.started.second());
        let tries = match last.run.attempt {
            1 => String::new(),
            attempt => format!(" at attempt {attempt}"),
        };
        let is_alike = |run: &&Execution| {
            run.run.attempt == last.run.attempt
                && matches!(run.run.state, RunState::Ended(other) if other.end == ending.end)
        };
        let nodes = runs.iter().filter(is_alike).count();
        let others = match nodes {
            0 | 1 => String::new(),
            2 => " and one other node".into(),
            _ => format!(" and {} other nodes", nodes - 1),
        };
        let state = state_text(ending.end);
        let text = format!("It ran at {started} on {node}{others} and {state}{tries} after {took}");
        let cause = Cause::new(self.job, last.group, *ending);
        if cause.needs_output() && last.may_have_output() {
            Explained { pending: Some((cause, last.run.record)), ..Explained::new("ran", text) }
        } else {
            Explained::new("ran", with_cause(&text, &cause, Some(&[])))
        }
    }

    /// The due time was skipped.
    pub(super) fn skipped(&self) -> Option<Explained> {
        let due = self.due()?;
        let covers = |skip: &Skip| skip.parent.is_none() && skip.first <= due && due <= skip.until;
        let mut skips = self.job.skips().filter(|(.., skip)| covers(skip));
        let (_, wall, skip) = skips.next()?;
        let mut explained = self.of_skip(due, *wall, skip);
        if self.job.was_rerun(due) {
            explained.text += " It was rerun later, but that run is no longer kept.";
        }
        Some(explained)
    }

    /// Explains the due time `due` of a skip that was recorded at `wall`.
    pub(super) fn of_skip(&self, due: Second, wall: Wall, skip: &Skip) -> Explained {
        let clause = reason::of_skip(skip.reason);
        let (slug, text) = match skip.reason {
            SkipReason::WindowPassed => self.interrupted(due, wall),
            SkipReason::Overlap => ("overlap", format!("It was not started: {clause}.")),
            SkipReason::NoNode => ("no_node", format!("It was not started: {clause}.")),
            SkipReason::Unreachable => ("unreachable", format!("It was not started: {clause}.")),
            SkipReason::Lock(_) => {
                ("lock", format!("It was not started: {clause}{}.", self.former_holder(wall)))
            }
            SkipReason::Lost => ("lost", format!("It may have run: {clause}.")),
            SkipReason::DeadlinePassed | SkipReason::Backlog | SkipReason::Withdrawn => {
                ("too_late", format!("It was not started: {clause}."))
            }
        };
        let advice = match skip.reason {
            SkipReason::WindowPassed => self.catchup_advice(due, wall),
            SkipReason::Overlap => "With concurrency = queue, it would have waited.".into(),
            _ => String::new(),
        };
        Explained { decided: Some(wall), advice, ..Explained::new(slug, text) }
    }

    /// Why a due time was decided so late that it could no longer be caught up.
    fn interrupted(&self, due: Second, decided: Wall) -> (&'static str, String) {
        let covers = |from: Wall, until: Wall| from.second() <= due && due <= until.second();
        let mut all = self.view.state.interruptions();
        let found = all.find(|one| {
            covers(one.from, one.until) && !matches!(one.cause, InterruptionCause::Pause(_))
        });
        let Some(found) = found else {
            let at = self.show(decided.second());
            return ("too_late", format!("It was decided only at {at}, too late to be caught up."));
        };
        let from = self.show(found.from.second());
        let until = self.show(found.until.second());
        match &found.cause {
            InterruptionCause::NoLeader(node) => {
                let node = self.view.state.member(*node).map_or("a server", |node| &node.name);
                let text = format!(
                    "No server led the cluster: its last record before is from {from}, and {node} \
                     took over at {until}."
                );
                ("no_leader", text)
            }
            InterruptionCause::DiskFull => {
                ("disk_full", format!("The disk of the leader was full from {from} to {until}."))
            }
            InterruptionCause::ClockJump | InterruptionCause::Pause(_) => {
                let text = format!(
                    "The leader's clock went from {from} to {until} at once: its machine slept, or \
                     the clock was set."
                );
                ("clock", text)
            }
        }
    }

    /// What would have made the job run although it was late.
    fn catchup_advice(&self, due: Second, decided: Wall) -> String {
        let Ok(spec) = Spec::from_bytes(&self.job.spec) else { return String::new() };
        let late = Duration::from_secs((decided.second() - due).unsigned_abs());
        match spec.catchup {
            Catchup::Skip => "With catchup = latest, it would have run later.".into(),
            Catchup::Latest | Catchup::All => {
                format!("It was {} late, which exceeds its catchup_window.", duration::format(late))
            }
        }
    }
}

fn state_text(end: FinalState) -> &'static str {
    match end {
        FinalState::Succeeded => "succeeded",
        FinalState::Failed => "failed",
        FinalState::Killed => "was killed",
        FinalState::TimedOut => "timed out",
        FinalState::Lost => "was lost",
        FinalState::Skipped | FinalState::Missed => "did not start",
    }
}

fn severity(run: &Execution) -> u8 {
    match run.run.outcome() {
        None => 0,
        Some(ending) if run.run.retried || ending.end == FinalState::Succeeded => 0,
        Some(ending) if ending.end.may_have_started() => 2,
        Some(_) => 1,
    }
}
