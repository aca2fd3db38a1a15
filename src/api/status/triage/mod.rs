//! Makes the list of problems that `bellwether status` and the dashboard show. It decides the
//! order, which problems are folded into one row, and the headline (`verdict`).
//!
//! `jobs` makes the rows about jobs and finds their causes, and `callbacks` makes theirs. `cluster`
//! makes the rows about nodes, standing problems and notifications, and `ended` the rows about
//! incidents that have ended.

mod callbacks;
mod cluster;
mod ended;
mod jobs;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::mem::take;

use bellwether_base::sort::StableSort;
use bellwether_base::text::abridged;
use bellwether_job::UndeliveredNotification;
use bellwether_job::fields::value::Word;
use bellwether_scheduler::schedule::Budget;

use super::callbacks::is_folded;
use super::problems::Problems;
use super::visible::VisibleProblems;
use crate::ApiView;
use crate::index::Pending;
use crate::response::incremental::{next_within, once};
use crate::types::{JobStateName, RowKind, Triage, TriageRow};
use ended::EndedList;
use jobs::{Cause, JobRow};

/// Most open rows about nodes and jobs.
const OPEN_MAX: usize = 100;
/// Most rows about standing problems, and about silenced jobs.
const OTHERS_MAX: usize = 20;
/// Most jobs and groups that a folded row names before it counts the others.
const NAMED_MAX: usize = 2;

/// Collects the rows, in steps.
#[derive(Default)]
pub(super) struct TriageList {
    /// How many groups were read.
    read: usize,
    jobs: Vec<JobRow>,
    retrying: Option<Vec<TriageRow>>,
    ended: EndedList,
}

impl TriageList {
    pub(super) fn step(
        &mut self,
        view: &ApiView<'_>,
        problems: &Problems,
        budget: &mut Budget,
    ) -> Result<(), Pending> {
        while let Some(group) = next_within(budget, &mut problems.groups[self.read..].iter())? {
            self.read += 1;
            if view.state.job_named(group.name.raw()).is_some_and(|job| is_folded(view.state, job))
            {
                continue;
            }
            for part in group.problems() {
                self.jobs.extend(JobRow::of(view, group, part, budget));
            }
        }
        once(&mut self.retrying, || callbacks::retrying(view, problems))?;
        self.ended.step(view, budget)
    }

    pub(super) fn finish(
        mut self,
        view: &ApiView<'_>,
        problems: &mut Problems,
        visible: &VisibleProblems,
        undelivered: &[UndeliveredNotification],
    ) -> Triage {
        self.jobs.stable_sort_by_key(|it| {
            (it.state, Reverse(it.row.job_count()), Reverse(it.row.since))
        });
        name_blocked_jobs_once(&mut self.jobs);
        let (muted, loud): (Vec<_>, Vec<_>) = self.jobs.into_iter().partition(|it| it.is_muted);
        let mut silenced = Vec::from_iter(cluster::absent_nodes(view));
        silenced.extend(muted.into_iter().take(OTHERS_MAX).map(|it| it.row));
        silenced.extend(callbacks::with_problem(view, take(&mut problems.silenced_callbacks)));

        let mut open = arranged(cluster::impaired_nodes(view), loud);
        open.extend(callbacks::with_problem(view, take(&mut problems.callbacks)));
        let jobs = problems.count - problems.silenced;
        let (held, standing): (Vec<_>, Vec<_>) = visible
            .sorted(view)
            .into_iter()
            .partition(|(_, problem)| view.state.is_problem_held(problem, view.now.wall));
        for (id, problem) in held.into_iter().take(OTHERS_MAX) {
            // A held problem only means that a job has run without a node that was away as
            // announced. That is a miss, not a misconfiguration.
            let state = JobStateName::Missed.as_str().into();
            let row = cluster::standing_problem(view, problem, visible.object(view, id, problem));
            silenced.push(TriageRow { state, ..row });
        }
        for row in silenced.iter_mut().filter(|row| row.until.is_none()) {
            row.expected_until = cluster::end_of_absence(view, &row.nodes);
        }
        let omitted = without_row(jobs, &open) + standing.len().saturating_sub(OTHERS_MAX);
        for (id, problem) in standing.into_iter().take(OTHERS_MAX) {
            open.push(cluster::standing_problem(view, problem, visible.object(view, id, problem)));
        }
        for (position, notification) in undelivered.iter().enumerate() {
            open.push(cluster::undelivered(position, notification));
        }
        Triage {
            verdict: verdict(open.len(), omitted).into(),
            jobs,
            open,
            omitted,
            retrying: self.retrying.unwrap_or_default(),
            omitted_silenced: without_row(problems.silenced, &silenced),
            silenced,
            omitted_ended: without_row(self.ended.jobs, &self.ended.rows),
            ended: self.ended.rows,
        }
    }
}

/// A job with an open row as `blocked` is left out of the jobs that another row stops.
fn name_blocked_jobs_once(jobs: &mut [JobRow]) {
    let blocked = jobs.iter().filter(|it| it.state == JobStateName::Blocked && !it.is_muted);
    let blocked = BTreeSet::from_iter(blocked.map(|it| it.row.job_name.clone()));
    for JobRow { row, .. } in jobs {
        for stopped in &mut row.stopped_jobs {
            stopped.job_names.retain(|name| !blocked.contains(name));
        }
        row.stopped_jobs.retain(|stopped| !stopped.job_names.is_empty());
    }
}

fn verdict(rows: usize, omitted: usize) -> String {
    match (rows, omitted) {
        (0, 0) => "No job needs attention".into(),
        (0, _) => "Some jobs may need attention".into(),
        (1, 0) => "1 problem needs attention".into(),
        (_, 0) => format!("{rows} problems need attention"),
        _ => format!("More than {rows} problems need attention"),
    }
}

/// How many jobs no row shows, if there are `jobs` in all.
fn without_row(jobs: usize, rows: &[TriageRow]) -> usize {
    jobs.saturating_sub(rows.iter().map(TriageRow::job_count).sum())
}

/// The rows of `nodes` and then the rows of `jobs`. A job whose problem follows from another row
/// comes directly after that row, one level deeper.
fn arranged(nodes: Vec<TriageRow>, jobs: Vec<JobRow>) -> Vec<TriageRow> {
    // A job that waits for its parent does not count as a cause here. This rules out a circle of
    // causes, whose rows would never be placed.
    let causes = jobs.iter().filter(|it| !matches!(it.cause, Some(Cause::Job(_))));
    let causes = Vec::from_iter(nodes.iter().chain(causes.map(|it| &it.row)));
    let has_cause = Vec::from_iter(
        jobs.iter()
            .map(|job| job.cause.is_some() && causes.iter().any(|row| job.follows_from(row))),
    );
    let mut first_level = nodes;
    let mut consequences = Vec::new();
    for (job, has_cause) in jobs.into_iter().zip(has_cause) {
        if has_cause {
            consequences.push(job);
        } else {
            first_level.push(job.row);
        }
    }
    // The consequences of one cause must not push another cause off the list.
    first_level.truncate(OPEN_MAX);
    let mut room = OPEN_MAX - first_level.len();
    let mut rows = Vec::new();
    let mut unplaced = Vec::from_iter(first_level.into_iter().rev());
    while let Some(cause) = unplaced.pop() {
        let mut own = folded(consequences.extract_if(.., |job| job.follows_from(&cause)));
        own.truncate(room);
        room -= own.len();
        for row in own.into_iter().rev() {
            unplaced.push(TriageRow { caused_by: cause.id.clone(), depth: cause.depth + 1, ..row });
        }
        rows.push(cause);
    }
    rows
}

/// The rows for the `consequences` of one cause. All missed jobs share one row, and all late jobs
/// another. Any other job keeps its own row, because it has a run that somebody must look at. So
/// does one that stops further jobs or hosts, which have nothing to do with the other jobs.
fn folded(consequences: impl Iterator<Item = JobRow>) -> Vec<TriageRow> {
    let may_share = |job: &JobRow| {
        let stops_roll = job.row.progress.as_ref().is_some_and(|it| !it.advice.is_empty());
        matches!(job.state, JobStateName::Missed | JobStateName::Late)
            && job.row.stopped_jobs.is_empty()
            && !stops_roll
    };
    let mut jobs = Vec::from_iter(consequences);
    jobs.stable_sort_by_key(|job| (job.state, may_share(job)));
    let is_alike = |one: &JobRow, next: &JobRow| one.state == next.state && may_share(one);
    jobs.chunk_by(is_alike).map(joined).collect()
}

fn joined(alike: &[JobRow]) -> TriageRow {
    let first = alike[0].row.clone();
    if alike.len() == 1 {
        return first;
    }
    let mut all = TriageRow { kind: RowKind::Jobs.into(), file: "".into(), group_jobs: 0, ..first };
    all.progress = None;
    let mut names = Vec::new();
    for JobRow { row, .. } in alike {
        names.push(row.name.raw());
        all.job_names.extend(row.jobs());
        all.nodes.extend_from_slice(&row.nodes);
        all.since = all.since.into_iter().chain(row.since).min();
        all.count = all.count.max(row.count);
        all.more |= row.more;
    }
    names.sort_unstable();
    names.dedup();
    // "and 1 more" is no shorter than a name.
    let named = if names.len() == NAMED_MAX + 1 { names.len() } else { NAMED_MAX };
    all.name = abridged(&names, named).into();
    all.nodes.sort_unstable();
    all.nodes.dedup();
    all
}
