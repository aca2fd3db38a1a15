//! The rows about the incidents that have ended in the last day.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::JobId;
use bellwether_core::schedule::Budget;
use bellwether_core::store::{Closure, Incident, Job};

use crate::ApiView;
use crate::index::Pending;
use crate::index::job_lists::ListQuery;
use crate::index::order::Snapshot;
use crate::response::incremental::{next_within, once};
use crate::status::incidents;
use crate::types::{RowKind, TriageRow};

const ROWS_MAX: usize = 20;
/// For how long an ended incident is shown.
const SHOWN_FOR_MS: i64 = 24 * 3_600_000;

/// Collects the rows, in steps.
#[derive(Default)]
pub(super) struct EndedList {
    unread: Option<Snapshot>,
    /// The jobs that have a row.
    shown: BTreeSet<JobId>,
    pub(super) rows: Vec<TriageRow>,
    /// The number of all jobs whose incidents have ended in the last day, with or without a row.
    pub(super) jobs: usize,
}

impl EndedList {
    pub(super) fn step(&mut self, view: &ApiView<'_>, budget: &mut Budget) -> Result<(), Pending> {
        while self.rows.len() < ROWS_MAX {
            let unread = once(&mut self.unread, || {
                let all = view.overview.list(view, ListQuery::EndedIncidents)?;
                let recent = all.count_before(view.now.wall.0 - SHOWN_FOR_MS)..all.len();
                self.jobs = recent.len();
                Ok(all.snapshot(recent).reversed())
            })?;
            let Some(next) = next_within(budget, unread)? else { break };
            budget.scan_entries(2);
            if !self.shown.contains(&next.id)
                && let Some(job) = view.job(next.id)
            {
                self.add(view, job, budget);
            }
        }
        Ok(())
    }

    /// Adds the row of `job`. The row also covers the jobs of its group whose last incident was of
    /// the same kind and has ended in the same way.
    fn add(&mut self, view: &ApiView<'_>, job: &Job, budget: &mut Budget) {
        let Some(last) = recently_ended(view, job).next() else { return };
        budget.read_state(view.scheduler, job);
        let mut row = row_of(view, job, last);
        let group = view.state.group_of(job.id);
        let mut jobs = vec![job];
        if let Some(group) = group {
            jobs = view.state.jobs_of_group(group).filter_map(|id| view.job(id)).collect();
        }
        budget.spend(jobs.len());
        let group_jobs = jobs.len();
        jobs.retain(|it| recently_ended(view, it).next().is_some_and(|own| is_alike(own, last)));
        for job in &jobs {
            self.shown.insert(job.id);
            add_incidents(view, job, last, &mut row);
        }
        if group_jobs > 1
            && let Some(group) = group
        {
            row.kind = RowKind::Group.into();
            row.name = group.section.clone().into();
            row.file = group.file.clone().into();
            row.group_jobs = group_jobs;
            row.nodes = jobs.iter().map(|job| group.node_of(job).to_owned().into()).collect();
        }
        row.nodes.sort_unstable();
        row.nodes.dedup();
        self.rows.push(row);
    }
}

/// The incidents of `job` that have ended in the last day, the last first; none while one is open.
fn recently_ended<'a>(view: &ApiView<'_>, job: &'a Job) -> impl Iterator<Item = &'a Incident> {
    let from = view.now.wall.0 - SHOWN_FOR_MS;
    let ended = if job.incidents().open().is_empty() { job.incidents().ended() } else { &[] };
    ended.iter().rev().take_while(move |it| it.end.as_ref().is_some_and(|end| end.at.0 >= from))
}

fn is_alike(one: &Incident, other: &Incident) -> bool {
    let closures = [one, other].map(|incident| incident.end.as_ref().map(|end| &end.closure));
    let have_recovered = closures.iter().all(|it| matches!(it, Some(Closure::Recovered(_))));
    one.kind == other.kind && (have_recovered || closures[0] == closures[1])
}

/// Adds the incidents of `job` that are like `last` to `row`. The count is the maximum over the
/// nodes, not the sum: a due time that has failed on three nodes counts once.
fn add_incidents(view: &ApiView<'_>, job: &Job, last: &Incident, row: &mut TriageRow) {
    let mut counts = BTreeMap::new();
    for incident in recently_ended(view, job).filter(|it| is_alike(it, last)) {
        *counts.entry(incident.node).or_default() += u64::from(incident.count());
        row.since = row.since.min(Some(incident.since));
        row.more |= incident.due.more;
    }
    for (node, count) in counts {
        row.count = row.count.max(count);
        if let Some(name) = node.and_then(|node| view.state.last_name(node)) {
            row.nodes.push(name.to_owned().into());
        }
    }
}

fn row_of(view: &ApiView<'_>, job: &Job, incident: &Incident) -> TriageRow {
    let item = incidents::object(view, job, incident);
    TriageRow {
        id: format!("job/{}", job.name).into(),
        kind: RowKind::Job.into(),
        state: item.state.to_string().into(),
        name: item.job_name.clone(),
        cause: item.reason,
        nodes: if item.node_name.is_empty() { Vec::new() } else { vec![item.node_name] },
        job_name: item.job_name,
        execution_id: item.execution_id,
        since: Some(item.since),
        author: item.acknowledged_by,
        note: item.acknowledged_reason,
        ended_at: item.ended_at,
        ..TriageRow::default()
    }
}
