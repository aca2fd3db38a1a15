//! Shows the [`DueTime`]s of a job, and tells which of its executions still stand.

use std::cell::OnceCell;
use std::cmp::Reverse;
use std::collections::BTreeSet;

use bellwether_base::ident::{Index, RunId};
use bellwether_base::time::Wall;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{DueTime, Execution, FinalState, Job, Role};

use super::activity::OpenRun;
use super::history::id_of;
use super::render::HistoryEntry;
use crate::ApiView;
use crate::types::{DueTimeOutcome, HostState};
use bellwether_api_types::reason::{self, Cause};

/// How well a pending run shows the state of its due time. The fields count in their order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Relevance {
    is_open: bool,
    /// It waits neither for its parent nor for its turn in a roll.
    is_reached: bool,
    is_past_offset: bool,
    /// Of the runs that wait for their offset, the next one says most.
    next_start: Option<Reverse<Wall>>,
    lacks_success: bool,
}

impl Relevance {
    fn of(execution: &Execution) -> Self {
        let awaits_offset = execution.run.awaits_offset();
        Self {
            is_open: execution.run.is_open(),
            is_reached: !execution.run.awaits_parent() && !execution.run.awaits_turn(),
            is_past_offset: !awaits_offset,
            next_start: if awaits_offset {
                Some(Reverse(execution.recorded_start()))
            } else {
                None
            },
            lacks_success: !has_succeeded(execution),
        }
    }
}

/// The execution that shows what has become of `due`: an open one, or else the worst result.
pub(crate) fn decisive<'a>(due: &DueTime<'a>) -> Option<HistoryEntry<'a>> {
    let pending = runs_in(due, Role::Pending).max_by_key(|execution| Relevance::of(execution));
    let mut worst = due.worst().map(|(run, _)| run);
    // The host that has stopped a roll says more than those after it.
    if worst.is_some_and(|run| HostState::of(run) == HostState::Stopped) {
        let mut results = due.results().map(|(run, _)| run);
        worst = results.find(|run| HostState::of(run) == HostState::Missed).or(worst);
    }
    let run = pending.or(worst);
    let skip = due.skip.map(|entry| HistoryEntry::Skip(entry.index, entry.wall, &entry.skip));
    run.copied().map(HistoryEntry::Run).or(skip)
}

/// The newest run on each node of `due`: those of its open fire, or else its results.
pub(crate) fn newest_runs<'d>(due: &'d DueTime<'_>) -> impl Iterator<Item = &'d Execution> {
    runs_in(due, if due.is_open() { Role::Pending } else { Role::Result })
}

fn runs_in<'d>(due: &'d DueTime<'_>, wanted: Role) -> impl Iterator<Item = &'d Execution> {
    due.runs.iter().filter(move |run| run.role == wanted).map(|run| &run.execution)
}

pub(crate) fn has_succeeded(execution: &Execution) -> bool {
    execution.run.outcome().is_some_and(|ending| ending.end == FinalState::Succeeded)
}

/// The JSON object of `due`.
pub(crate) fn object(view: &ApiView<'_>, job: &Job, due: &DueTime<'_>) -> Option<DueTimeOutcome> {
    let shown = decisive(due)?;
    let outcome = if due.is_open() { None } else { due.outcome() };
    let measured = if outcome.is_some_and(FinalState::is_measured) { due.worst() } else { None };
    // An open rerun leaves the results of the other nodes.
    let pending_nodes: BTreeSet<_> = runs_in(due, Role::Pending).map(|run| run.run.node).collect();
    let other_results =
        runs_in(due, Role::Result).filter(|run| !pending_nodes.contains(&run.run.node));
    let counted = runs_in(due, Role::Pending).chain(other_results);
    Some(DueTimeOutcome {
        scheduled_for: view.past().last_due_time(job, due).wall(),
        trigger: due.trigger().name().into(),
        outcome: outcome.map_or("open", |end| end.name()).into(),
        count: due.count,
        skipped_from: due.range().map(|skip| skip.first.wall()),
        finished_at: if outcome.is_some() { due.finished() } else { None },
        duration_ms: measured.map(|(_, ending)| ending.duration_ms),
        execution_id: id_of(view, &shown).into(),
        node_name: node_of(view, &shown).into(),
        attempt: shown.attempt(),
        nodes: pending_nodes.len().max(due.results().count()),
        succeeded_nodes: counted.filter(|run| has_succeeded(run)).count(),
        reruns: due.reruns(),
        reason: reason_of(view, job, &shown).into(),
    })
}

/// The name of the node of an execution; empty if skipped due times name none.
pub(crate) fn node_of(view: &ApiView<'_>, shown: &HistoryEntry<'_>) -> String {
    shown.node_name(view.state).unwrap_or_default().into_owned()
}

/// Why an execution has ended so, or what it waits for, as far as that needs no output.
pub(crate) fn reason_of(view: &ApiView<'_>, job: &Job, shown: &HistoryEntry<'_>) -> String {
    match shown {
        HistoryEntry::Skip(_, _, skip) => reason::of_skip(skip.reason).into_owned(),
        HistoryEntry::Run(execution) => match OpenRun::of(view, execution) {
            Some(open) => open.reason(view),
            None => {
                let cause = Cause::of_result(view.state, job, execution);
                cause.map_or(String::new(), |it| it.describe(Some(&[]))) + &late_report(execution)
            }
        },
    }
}

/// The exit code that a node has reported for a run that was given up, as a further clause.
fn late_report(execution: &Execution) -> String {
    if let Some(ending) = execution.run.outcome()
        && ending.end == FinalState::Lost
        && let Some(code) = ending.exit_code
    {
        return format!("; its node has later reported that it exited with status {code}");
    }
    String::new()
}

/// The executions of `due` that were missed or lost, unless something has taken their place or is
/// about to.
pub(crate) fn unaccounted<'a>(due: &DueTime<'a>) -> Vec<(FinalState, HistoryEntry<'a>)> {
    let mut found = Vec::new();
    if due.is_open() && due.reruns() > 0 {
        return found;
    }
    for execution in newest_runs(due) {
        if let Some(ending) = execution.run.outcome() {
            found.push((ending.end, HistoryEntry::Run(*execution)));
        }
    }
    if found.is_empty()
        && let Some(entry) = due.skip
    {
        let shown = HistoryEntry::Skip(entry.index, entry.wall, &entry.skip);
        found.push((entry.skip.reason.outcome(), shown));
    }
    found.retain(|(end, _)| matches!(end, FinalState::Missed | FinalState::Lost));
    found
}

/// A set of executions of one job, which is read from its due times when it is first needed.
pub(crate) struct ExecutionSelection<'a> {
    job: &'a Job,
    select: fn(&DueTime<'a>) -> Vec<HistoryEntry<'a>>,
    found: OnceCell<BTreeSet<ExecutionKey>>,
}

impl<'a> ExecutionSelection<'a> {
    /// The executions in whose place no retry and no rerun has run.
    pub(crate) fn not_superseded(job: &'a Job) -> Self {
        Self { job, select: not_superseded, found: OnceCell::new() }
    }

    /// Those of [`unaccounted`].
    pub(crate) fn unaccounted(job: &'a Job) -> Self {
        let select = |due: &DueTime<'a>| unaccounted(due).into_iter().map(|(_, it)| it).collect();
        Self { job, select, found: OnceCell::new() }
    }

    pub(crate) fn contains(&self, shown: &HistoryEntry<'_>, budget: &mut Budget) -> bool {
        self.found.get_or_init(|| self.read(budget)).contains(&ExecutionKey::of(shown))
    }

    fn read(&self, budget: &mut Budget) -> BTreeSet<ExecutionKey> {
        budget.read_outcomes(self.job);
        let selected = self.job.due_times().flat_map(|due| (self.select)(&due));
        selected.map(|shown| ExecutionKey::of(&shown)).collect()
    }
}

fn not_superseded<'a>(due: &DueTime<'a>) -> Vec<HistoryEntry<'a>> {
    let runs = due.runs.iter().filter(|run| run.role != Role::Superseded);
    let mut found: Vec<_> = runs.map(|run| HistoryEntry::Run(run.execution)).collect();
    if due.worst().is_none()
        && let Some(entry) = due.skip
    {
        found.push(HistoryEntry::Skip(entry.index, entry.wall, &entry.skip));
    }
    found
}

/// Identifies an execution among those of its job.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum ExecutionKey {
    Run { group: Index, run: RunId },
    Skip(Index),
}

impl ExecutionKey {
    fn of(shown: &HistoryEntry<'_>) -> Self {
        match shown {
            HistoryEntry::Run(execution) => {
                Self::Run { group: execution.group, run: execution.id() }
            }
            HistoryEntry::Skip(index, ..) => Self::Skip(*index),
        }
    }
}
