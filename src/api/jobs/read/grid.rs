//! Lays out one due time of a chain or a roll as a table, for the page of a job.
//!
//! Each job is a column, and the hosts with the same states share a row. A step without a run, or
//! with one run after all hosts, has a single cell for all rows. The chain begins at the highest
//! job that the caller may know. "Chains and rolls" in `docs/dashboard.md` describes the result.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use bellwether_job::ParentOn;
use bellwether_job::fields::value::Word;
use bellwether_scheduler::run::launch::node_name;
use bellwether_scheduler::store::{DueTime, Execution, FinalState, Job, ParentResult};

use crate::ApiView;
use crate::runs::activity::OpenRun;
use crate::runs::render::{HistoryEntry, Style};
use crate::runs::rerun::remedies;
use crate::types::{Grid, GridCell, GridRow, GridStep, HostState, JsonStr, RemedyKind};

/// Most columns. The requested job and those above it are always among them.
pub(crate) const STEPS_MAX: usize = 20;
/// Most rows.
pub(crate) const ROWS_MAX: usize = 50;
/// Most hosts that a row names.
pub(crate) const NODES_MAX: usize = 200;
/// Most due times of a job that are searched here.
const SEARCHED_MAX: usize = 100;

const WAITING: &str = "waiting";
const STOPPED: &str = "stopped";
const NOT_NEEDED: &str = "not_needed";
const DISABLED: &str = "disabled";
const NO_RUN: &str = "no_run";

/// The grid of `job`; `None` unless it rolls, or the caller knows another job of its chain.
pub(crate) fn of(view: &ApiView<'_>, job: &Job) -> Option<Grid> {
    let mut grid = Grid::default();
    let mut path = vec![job];
    path.extend(view.state.ancestors(job).take_while(|above| view.selects(above)));
    let first = *path.last()?;
    let mut room = STEPS_MAX.saturating_sub(path.len());
    let mut columns: Vec<Column<'_>> = Vec::new();
    let mut unread = vec![(first, None)];
    while let Some((step, parent)) = unread.pop() {
        let is_on_path = |other: &Job| path.iter().any(|it| it.id == other.id);
        let mut others = view.children(&step.name).filter(|child| !is_on_path(child));
        let mut children = Vec::from_iter(others.by_ref().take(room));
        room -= children.len();
        grid.more |= others.next().is_some();
        children.extend(path.iter().filter(|it| *it.timing.parent == *step.name));
        children.sort_unstable_by_key(|child| &child.name);
        unread.extend(children.into_iter().rev().map(|child| (child, Some(columns.len()))));
        columns.push(Column::of(view, step, parent.and_then(|at| columns.get(at))));
    }
    if columns.len() == 1 && job.rolling().is_none() {
        return None;
    }
    grid.scheduled_for = columns.first()?.due.as_ref().map(DueTime::scheduled_for);
    grid.steps = columns.iter().map(|column| column.step(view, first)).collect();
    add_rows(view, &columns, &mut grid);
    Some(grid)
}

/// What one job has done for the due time of the grid.
struct Column<'a> {
    job: &'a Job,
    due: Option<DueTime<'a>>,
    /// The run that counts on each host.
    runs: BTreeMap<Cow<'a, str>, Execution>,
    /// The cell for all rows.
    cell: Option<GridCell>,
}

impl<'a> Column<'a> {
    fn of(view: &ApiView<'a>, job: &'a Job, parent: Option<&Self>) -> Self {
        let due = match parent {
            Some(parent) => parent.due_time_of_child(view, job),
            None => newest_due_time(job),
        };
        let mut runs = BTreeMap::new();
        for run in due.iter().flat_map(|due| job.hosts_of(due).into_values()) {
            runs.insert(node_name(view.state, run.id()), run);
        }
        let follows_all = parent
            .is_some_and(|it| it.cell.is_some() || (it.runs.len() > 1 && !job.runs_on_parent()));
        let cell = match (runs.values().next(), due.as_ref().and_then(|due| due.skip)) {
            (Some(run), _) if follows_all && runs.len() == 1 => {
                Some(cell_of(view, job, HistoryEntry::Run(*run)))
            }
            (Some(_), _) => None,
            (None, Some(it)) => {
                Some(cell_of(view, job, HistoryEntry::Skip(it.index, it.wall, &it.skip)))
            }
            (None, None) => {
                let state = parent.map_or(NO_RUN, |parent| parent.state_of_child(view, job));
                Some(GridCell { state: state.into(), ..GridCell::default() })
            }
        };
        Self { job, due, runs, cell }
    }

    fn due_time_of_child(&self, view: &ApiView<'_>, child: &'a Job) -> Option<DueTime<'a>> {
        let due = self.due.as_ref()?;
        let time = self.job.due_for_children(due);
        let mut newest = child.due_times().take(SEARCHED_MAX);
        if !view.state.due_has_steps(self.job, due) {
            return newest.find(|own| child.parent_due_of(own) == Some(time));
        }
        // A skip names only the fire that it follows.
        let is_its_skip = |own: &DueTime<'_>| {
            let fire = own.skip.and_then(|entry| entry.skip.parent);
            fire.is_some() && due.executions().any(|run| Some(run.group) == fire)
        };
        child.due_time_after(self.job.original_of(due), time).or_else(|| newest.find(is_its_skip))
    }

    /// The state of a `child` whose history has nothing for this due time.
    fn state_of_child(&self, view: &ApiView<'_>, child: &Job) -> &'static str {
        if child.facts.disabled {
            return DISABLED;
        }
        let Some(due) = &self.due else {
            return match self.cell.as_ref().map(|cell| cell.state.raw()) {
                Some(WAITING) => WAITING,
                Some(STOPPED | DISABLED) => STOPPED,
                Some(NOT_NEEDED) => NOT_NEEDED,
                _ => NO_RUN,
            };
        };
        if due.is_open() || view.state.chained_of(child.id).len() > 0 {
            return WAITING;
        }
        let on = child.parent_on();
        if due.results().any(|(_, ending)| ParentResult::of(&ending).starts(on)) {
            // The child is newer than the due time, was disabled then, or has dropped the run.
            NO_RUN
        } else if on == ParentOn::Failure || due.is_done() {
            NOT_NEEDED
        } else {
            STOPPED
        }
    }

    fn step(&self, view: &ApiView<'_>, first: &Job) -> GridStep {
        let job = self.job;
        let mut step = GridStep {
            job_name: job.name.to_string().into(),
            rolling: job.rolling(),
            cell: self.cell.clone(),
            ..GridStep::default()
        };
        if job.id != first.id {
            step.parent_job = job.timing.parent.to_string().into();
            step.parent_on = job.parent_on().as_str().into();
        }
        if let Some(due) = &self.due
            && !due.is_done()
            && !job.incidents().open().is_empty()
        {
            let remedies = remedies::of_job(view, job);
            step.can_rerun = remedies.iter().any(|remedy| remedy.kind.is(RemedyKind::Rerun));
            step.advice = view.progress(job, due).unwrap_or_default().advice;
        }
        step
    }

    /// The run that has a cell in the row of `host`.
    fn entry_on(&self, host: &str) -> Option<HistoryEntry<'a>> {
        if self.cell.is_some() { None } else { self.runs.get(host).copied().map(HistoryEntry::Run) }
    }
}

/// Passes over the due times that were skipped as a whole, so that those which an open roll refuses
/// do not hide that roll.
fn newest_due_time(job: &Job) -> Option<DueTime<'_>> {
    let is_shown = |due: &DueTime<'_>| {
        due.outcome() != Some(FinalState::Skipped)
            || due.is_open()
            || due.results().any(|(_, ending)| ending.was_tried())
    };
    job.due_times().take(SEARCHED_MAX).find(is_shown).or_else(|| job.due_times().next())
}

fn add_rows(view: &ApiView<'_>, columns: &[Column<'_>], grid: &mut Grid) {
    let per_host = columns.iter().filter(|column| column.cell.is_none());
    let hosts = BTreeSet::from_iter(per_host.flat_map(|column| column.runs.keys()));
    let mut by_states = BTreeMap::<Vec<Option<&str>>, Vec<&str>>::new();
    for host in hosts {
        let states = columns.iter().map(|column| Some(state_of(view, column.entry_on(host)?)));
        by_states.entry(states.collect()).or_default().push(host);
    }
    let mut rows = Vec::from_iter(by_states.into_values());
    rows.sort_unstable();
    grid.further_nodes = rows.iter().skip(ROWS_MAX).map(Vec::len).sum();
    for hosts in rows.iter().take(ROWS_MAX) {
        let cell =
            |column: &Column<'_>| Some(cell_of(view, column.job, column.entry_on(hosts[0])?));
        grid.rows.push(GridRow {
            nodes: JsonStr::all(hosts.iter().take(NODES_MAX).map(|&host| host.to_owned())),
            node_count: hosts.len(),
            cells: columns.iter().map(cell).collect(),
        });
    }
}

fn cell_of(view: &ApiView<'_>, job: &Job, entry: HistoryEntry<'_>) -> GridCell {
    let object = entry.object(view, job, Style { output_max: Some(0), ..Style::default() }, None);
    GridCell {
        state: state_of(view, entry).into(),
        execution_id: object.id.raw().to_owned().into(),
        node_name: object.node_name.raw().to_owned().into(),
        reason: object.reason.raw().to_owned().into(),
    }
}

fn state_of(view: &ApiView<'_>, entry: HistoryEntry<'_>) -> &'static str {
    if let HistoryEntry::Run(execution) = &entry {
        let ending = execution.run.outcome();
        match HostState::of(execution) {
            HostState::Waiting => return WAITING,
            HostState::Stopped => return STOPPED,
            _ if ending.is_some_and(|it| it.parent_result().is_some()) => return NOT_NEEDED,
            _ => {}
        }
        if let Some(activity) = OpenRun::of(view, execution).and_then(|run| run.name()) {
            return activity.as_str();
        }
    }
    entry.state(view).as_str()
}
