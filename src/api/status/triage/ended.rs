//! The rows about the incidents that have ended in the last day. A job or a group has one row for
//! each cause and each way to end. Callbacks are folded, and come last.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bellwether_api_types::reason;
use bellwether_base::ident::{JobId, NodeId};
use bellwether_base::sort::StableSort;
use bellwether_base::time::Wall;
use bellwether_job::fields::value::Word;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{Closure, FinalState, GroupName, Incident, IncidentKind, Job};

use crate::ApiView;
use crate::index::Pending;
use crate::index::job_lists::ListQuery;
use crate::index::order::OrderSnapshot;
use crate::jobs::read::state::{name_of, of_incident};
use crate::response::incremental::{next_within, once};
use crate::runs::history::id_of;
use crate::runs::outcomes::node_of;
use crate::runs::render::HistoryEntry;
use crate::status::callbacks::{CallbackParts, Remark, is_folded};
use crate::status::fold::{CauseKey, Fold, FoldedJobs, OTHER_CAUSES};
use crate::status::incidents::state_of;
use crate::types::{IncidentState, JsonStr, RowKind, TriageRow};

const ROWS_MAX: usize = 20;
/// With this many rows, the further causes of a job or a group share one.
const CAUSES_MAX: usize = 4;
/// For how long an ended incident is shown.
const SHOWN_FOR_MS: i64 = 24 * 3_600_000;

/// Collects the rows, in steps.
#[derive(Default)]
pub(super) struct EndedList {
    unread: Option<OrderSnapshot>,
    /// The job or the group that is being read.
    tally: Option<Tally>,
    /// The jobs that have a row.
    shown: BTreeSet<JobId>,
    is_complete: bool,
    callbacks: CallbackParts<IncidentState>,
    /// The last end first.
    pub(super) rows: Vec<TriageRow>,
    /// The number of all jobs whose incidents have ended in the last day, with or without a row. A
    /// job with several rows counts once for each.
    pub(super) jobs: usize,
}

impl EndedList {
    pub(super) fn step(&mut self, view: &ApiView<'_>, budget: &mut Budget) -> Result<(), Pending> {
        while !self.is_complete {
            if let Some(tally) = &mut self.tally {
                let parts = tally.step(view, budget)?;
                self.tally = None;
                self.add(parts);
                continue;
            }
            let unread = once(&mut self.unread, || {
                let all = view.overview.list(view, ListQuery::EndedIncidents)?;
                let recent = all.count_before(view.now.wall.0 - SHOWN_FOR_MS)..all.len();
                self.jobs = recent.len();
                Ok(all.snapshot(recent).reversed())
            })?;
            let Some(next) = next_within(budget, unread)? else { break };
            budget.scan_entries(6);
            if let Some(job) = view.state.job(next.id).filter(|job| is_folded(view.state, job)) {
                self.add_callback(view, job, budget);
            } else if !self.shown.contains(&next.id) {
                self.tally = Some(Tally::new(view, next.id, budget));
            }
        }
        self.rows.stable_sort_by_key(|row| Reverse(row.ended_at));
        // Otherwise, some callbacks were not read.
        if !self.is_complete {
            self.is_complete = true;
            self.add_callback_rows(view);
        }
        Ok(())
    }

    fn add_callback(&mut self, view: &ApiView<'_>, job: &Job, budget: &mut Budget) {
        if self.callbacks.takes_next()
            && let Some(incident) = recently_ended(view, job).next()
        {
            budget.read_state(view.scheduler, job);
            let reason = of_incident(view, job, incident).reason;
            let state = state_of(incident);
            let since = Some(incident.since);
            self.callbacks.add(view, job, state, since, reason.raw(), remark_of(incident));
        }
    }

    fn add_callback_rows(&mut self, view: &ApiView<'_>) {
        let (rows, _) = std::mem::take(&mut self.callbacks).rows(self.rows.len(), |_, id| {
            let budget = &mut Budget::step();
            Tally::new(view, id, budget).step(view, budget).ok()?.into_iter().next().map(into_row)
        });
        self.rows.extend(rows);
    }

    /// Adds all rows of a job or a group, or none: nothing would tell that some are missing.
    fn add(&mut self, parts: Vec<EndedPart>) {
        self.is_complete = self.rows.len() + parts.len() >= ROWS_MAX;
        if self.rows.len() + parts.len() > ROWS_MAX {
            return;
        }
        for part in parts {
            for job in BTreeSet::from_iter(part.first.counts.keys().map(|(job, _)| *job)) {
                if !self.shown.insert(job) {
                    self.jobs += 1;
                }
            }
            self.rows.push(into_row(part));
        }
    }
}

/// Divides the ended incidents of one job, or of its whole group, into parts.
struct Tally {
    /// `None` unless the group has several jobs in the scope.
    group: Option<Rc<GroupName>>,
    group_jobs: usize,
    unread: std::vec::IntoIter<JobId>,
    fold: Fold<Option<EndedKey>, EndedRow>,
}

/// What becomes one row. The part with the other causes has no key.
type EndedPart = FoldedJobs<Option<EndedKey>, EndedRow>;

struct EndedRow {
    row: TriageRow,
    /// The numbers of due times, by job and node.
    counts: BTreeMap<(JobId, Option<NodeId>), u64>,
}

fn into_row(EndedPart { first, mut names, since, .. }: EndedPart) -> TriageRow {
    // Not the sum: a due time that has failed on three nodes counts once.
    let count = first.counts.into_values().max().unwrap_or(0);
    names.retain(|node| !node.is_empty());
    names.sort_unstable();
    names.dedup();
    TriageRow { nodes: names, since, count, ..first.row }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct EndedKey {
    kind: IncidentKind,
    state: IncidentState,
    remark: Remark,
    cause: CauseKey,
}

fn remark_of(incident: &Incident) -> Remark {
    match incident.end.as_ref().map(|end| &end.closure) {
        Some(Closure::Acknowledged { author, reason }) => {
            Remark { author: author.to_string(), note: reason.to_string() }
        }
        Some(Closure::Recovered(_) | Closure::Gone(_)) | None => Remark::default(),
    }
}

impl Tally {
    fn new(view: &ApiView<'_>, first: JobId, budget: &mut Budget) -> Self {
        let group = view.state.group_of(first);
        let mut jobs = vec![first];
        if let Some(group) = group {
            let others = view.state.jobs_of_group(group).filter(|id| *id != first);
            jobs.extend(others.filter(|id| view.job(*id).is_some()));
        }
        budget.spend(jobs.len());
        Self {
            group: if jobs.len() > 1 { group.cloned() } else { None },
            group_jobs: jobs.len(),
            unread: jobs.into_iter(),
            fold: Fold::default(),
        }
    }

    /// Reads the next jobs. The last step returns the parts.
    fn step(&mut self, view: &ApiView<'_>, budget: &mut Budget) -> Result<Vec<EndedPart>, Pending> {
        while let Some(id) = next_within(budget, &mut self.unread)? {
            budget.scan_entries(2);
            let Some(job) = view.job(id) else { continue };
            for incident in recently_ended(view, job) {
                budget.read_job(view.scheduler, job);
                for share in Share::all_of(view, job, incident) {
                    budget.spend(2);
                    self.add(view, job, incident, share);
                }
            }
        }
        Ok(std::mem::take(&mut self.fold).parts)
    }

    fn add(&mut self, view: &ApiView<'_>, job: &Job, incident: &Incident, share: Share) {
        let own_node = incident.node.and_then(|node| view.state.last_name(node));
        let node = match &self.group {
            Some(group) => group.node_of(job),
            None => own_node.unwrap_or(&share.node),
        };
        let mut row = self.row_of(job);
        let mut own = row.clone();
        describe(&mut own, incident, &share);
        let state = name_of(incident.kind);
        let mut key = Some(EndedKey {
            kind: incident.kind,
            state: state_of(incident),
            remark: remark_of(incident),
            cause: CauseKey::of(view, job, state, &share.reason, incident.last.run(), node),
        });
        if self.fold.lacks_room(&key, CAUSES_MAX) {
            key = None;
        } else {
            row = own;
        }
        let place = self.fold.place(key, EndedRow { row, counts: BTreeMap::new() });
        let part = &mut self.fold.parts[place];
        part.add(node, Some(share.since));
        let EndedRow { row, counts } = &mut part.first;
        *counts.entry((job.id, incident.node)).or_default() += u64::from(share.count);
        row.ended_at = row.ended_at.max(incident.end.as_ref().map(|end| end.at));
        row.more |= share.more;
        if share.may_have_other_causes && part.key.is_some() {
            row.cause = format!("the last time, {}", share.reason).into();
            row.job_name = job.name.to_string().into();
            row.execution_id = share.execution_id;
        }
    }

    /// The next row, as that of the other causes.
    fn row_of(&self, job: &Job) -> TriageRow {
        let mut row = TriageRow {
            id: format!("job/{}", job.name).into(),
            kind: RowKind::Job.into(),
            state: IncidentState::Ended.as_str().into(),
            name: job.name.to_string().into(),
            cause: OTHER_CAUSES.into(),
            job_name: job.name.to_string().into(),
            ..TriageRow::default()
        };
        if self.fold.parts.iter().any(|part| part.first.row.id == row.id) {
            row.id = format!("job/{}/{}", job.name, self.fold.parts.len()).into();
        }
        if let Some(group) = &self.group {
            row.kind = RowKind::Group.into();
            row.name = group.section.clone().into();
            row.file = group.file.clone().into();
            row.group_jobs = self.group_jobs;
        }
        row
    }
}

/// The due times of an incident that have one cause.
struct Share {
    reason: String,
    /// Whether `reason` is only that of the last of several misses.
    may_have_other_causes: bool,
    execution_id: JsonStr<'static>,
    /// Empty if there is none.
    node: String,
    since: Wall,
    count: u32,
    more: bool,
}

impl Share {
    /// The newest first. An incident keeps only its last cause, but the history may have a skip
    /// with a reason for each of its due times.
    fn all_of(view: &ApiView<'_>, job: &Job, incident: &Incident) -> Vec<Self> {
        let mut shares = Vec::new();
        if incident.is_unstarted() {
            shares = Self::of_skips(view, job, incident);
        }
        let skipped: u64 = shares.iter().map(|share| u64::from(share.count)).sum();
        if skipped == u64::from(incident.count()) {
            return shares;
        }
        let last = of_incident(view, job, incident);
        vec![Self {
            reason: last.reason.raw().to_owned(),
            may_have_other_causes: incident.is_unstarted() && incident.count() > 1,
            execution_id: last.execution_id,
            node: last.node_name.raw().to_owned(),
            since: incident.since,
            count: incident.count(),
            more: incident.due.more,
        }]
    }

    fn of_skips(view: &ApiView<'_>, job: &Job, incident: &Incident) -> Vec<Self> {
        let is_lost = incident.kind == IncidentKind::Lost;
        let outcome = if is_lost { FinalState::Lost } else { FinalState::Missed };
        let mut shares = Vec::new();
        for entry in job.skips().rev() {
            let skip = &entry.skip;
            let is_own = skip.reason.outcome() == outcome
                && incident.node.is_none_or(|node| skip.node == Some(node))
                && incident.due.contains(skip.first)
                && incident.due.contains(skip.until);
            if is_own {
                let shown = HistoryEntry::Skip(entry.index, entry.wall, skip);
                shares.push(Self {
                    reason: reason::of_skip(skip.reason).into_owned(),
                    may_have_other_causes: false,
                    execution_id: id_of(view, &shown).into(),
                    node: node_of(view, &shown),
                    since: incident.since.max(skip.first.wall()),
                    count: skip.count,
                    more: skip.more,
                });
            }
        }
        shares
    }
}

/// The incidents of `job` that have ended in the last day, the last first; none while one is open.
fn recently_ended<'a>(view: &ApiView<'_>, job: &'a Job) -> impl Iterator<Item = &'a Incident> {
    let from = view.now.wall.0 - SHOWN_FOR_MS;
    let ended = if job.incidents().open().is_empty() { job.incidents().ended() } else { &[] };
    ended.iter().rev().take_while(move |it| it.end.as_ref().is_some_and(|end| end.at.0 >= from))
}

/// Gives `row` the cause of `share`, and says how `incident` has ended.
fn describe(row: &mut TriageRow, incident: &Incident, share: &Share) {
    row.state = state_of(incident).as_str().into();
    row.cause = share.reason.clone().into();
    row.execution_id = share.execution_id.clone();
    let Remark { author, note } = remark_of(incident);
    row.author = author.into();
    row.note = note.into();
}
