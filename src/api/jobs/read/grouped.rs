//! The list of jobs for people: a group is one item, and problems come first; those of callbacks
//! after the others.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bellwether_base::ident::JobId;
use bellwether_scheduler::schedule::Budget;

use super::placement::{Obstacles, Placement, stops_next_run};
use crate::ApiView;
use crate::index::Pending;
use crate::index::order::{OrderSnapshot, RankedJob};
use crate::response::incremental::{next_within, once};
use crate::response::paging::Page;
use crate::runs::history::outcomes;
use crate::status::blocked::BlockedJobs;
use crate::status::callbacks::is_folded;
use crate::status::groups::{GroupRow, GroupRows, GroupTally};
use crate::status::problems::ProblemCandidates;
use crate::types::{JobGroup, Stop};

/// The letters of [`outcomes`], worst last.
const BY_SEVERITY: &str = "skmltf";

/// Collects a page of that list, in steps.
pub(super) struct GroupedPage {
    /// Whether the groups get the last results of their hosts.
    has_history: bool,
    blocked: BlockedJobs,
    candidates: ProblemCandidates,
    /// The jobs that probably need attention.
    troubled: BTreeSet<JobId>,
    rows: GroupRows,
    items: Items,
    /// The page, and the number of all items.
    page: Option<(Vec<RankedJob>, usize)>,
    /// Each with the position of its group on the page.
    tallies: VecDeque<(usize, GroupTally)>,
    /// The groups on the page, by the job that stands for each.
    pub(super) groups: BTreeMap<JobId, JobGroup>,
}

/// The list in its final order.
#[derive(Default)]
struct Items {
    /// How many rows were read.
    read: usize,
    troubled: Vec<RankedJob>,
    troubled_callbacks: Vec<RankedJob>,
    others: Vec<RankedJob>,
    /// The jobs that stand for their group.
    groups: BTreeSet<JobId>,
}

impl GroupedPage {
    pub(super) fn new(has_history: bool) -> Self {
        Self {
            has_history,
            blocked: BlockedJobs::new(),
            candidates: ProblemCandidates::default(),
            troubled: BTreeSet::new(),
            rows: GroupRows::default(),
            items: Items::default(),
            page: None,
            tallies: VecDeque::new(),
            groups: BTreeMap::new(),
        }
    }

    /// Reads the next jobs of `unread`, which keep their order if the client has chosen it. The
    /// last step returns the page, and the number of all items.
    pub(super) fn step(
        &mut self,
        view: &ApiView<'_>,
        unread: &mut OrderSnapshot,
        keeps_order: bool,
        page: &Page,
        budget: &mut Budget,
    ) -> Result<(OrderSnapshot, usize), Pending> {
        if !keeps_order {
            self.find_troubled(view, budget)?;
        }
        self.rows.add(view.state, unread, budget)?;
        while let Some(row) = next_within(budget, &mut self.rows.rows[self.items.read..].iter())? {
            self.items.add(view, row, &self.troubled, budget);
        }
        let (entries, total) = once(&mut self.page, || {
            let Items { troubled, troubled_callbacks, others, groups, .. } = &self.items;
            let all = troubled.iter().chain(troubled_callbacks).chain(others);
            let entries = Vec::from(page.cut(all.copied()));
            for (position, RankedJob { id, .. }) in entries.iter().enumerate() {
                if groups.contains(id)
                    && let Some(group) = view.state.group_of(*id)
                {
                    self.tallies.push_back((position, GroupTally::new(view.state, group)));
                }
            }
            Ok((entries, troubled.len() + troubled_callbacks.len() + others.len()))
        })?;
        while let Some((position, tally)) = self.tallies.front_mut() {
            let mut group = tally.step(view, budget)?;
            let id = &mut entries[*position].id;
            *id = due_first(view, *id, budget).unwrap_or(*id);
            if self.has_history {
                add_history(view, *id, &mut group, budget);
                group.drain = stop_of_group(view, *id, Obstacles::Drains, budget);
                group.stop = stop_of_group(view, *id, Obstacles::All, budget);
            }
            self.groups.insert(*id, group);
            self.tallies.pop_front();
        }
        Ok((std::mem::take(entries).into(), *total))
    }

    fn find_troubled(&mut self, view: &ApiView<'_>, budget: &mut Budget) -> Result<(), Pending> {
        self.blocked.step(view, budget, 0)?;
        self.troubled.extend(self.blocked.affected.drain(..));
        let lists = self.candidates.lists(view)?;
        for list in [lists.of_health, lists.of_incidents] {
            while let Some(RankedJob { id, .. }) = next_within(budget, list)? {
                budget.scan_entries(2);
                self.troubled.insert(id);
            }
        }
        Ok(())
    }
}

impl Items {
    fn add(
        &mut self,
        view: &ApiView<'_>,
        row: &GroupRow,
        troubled: &BTreeSet<JobId>,
        budget: &mut Budget,
    ) {
        self.read += 1;
        budget.scan_entries(1 + 4 * row.others.len());
        let entries = || [&row.first].into_iter().chain(&row.others);
        if is_whole_group(view, row) {
            self.groups.insert(row.first.id);
            self.push(view, row.first, entries().any(|entry| troubled.contains(&entry.id)));
        } else {
            for entry in entries() {
                self.push(view, *entry, troubled.contains(&entry.id));
            }
        }
    }

    fn push(&mut self, view: &ApiView<'_>, entry: RankedJob, is_troubled: bool) {
        if !is_troubled {
            self.others.push(entry);
        } else if view.state.job(entry.id).is_some_and(|job| is_folded(view.state, job)) {
            self.troubled_callbacks.push(entry);
        } else {
            self.troubled.push(entry);
        }
    }
}

/// The job in the group of `id` that runs next. The item of the group has its schedule.
fn due_first(view: &ApiView<'_>, id: JobId, budget: &mut Budget) -> Option<JobId> {
    let mut due = Vec::new();
    for job in view.state.jobs_of_group(view.state.group_of(id)?).filter_map(|id| view.job(id)) {
        budget.spend(view.scheduler.search_cost(job));
        due.extend(view.scheduler.next_run(view.state, job, view.now).map(|at| (at, job.id)));
    }
    due.into_iter().min().map(|(_, id)| id)
}

/// The one of the `obstacles` that stops the next run of the group in which the job `id` runs next.
fn stop_of_group(
    view: &ApiView<'_>,
    id: JobId,
    obstacles: Obstacles,
    budget: &mut Budget,
) -> Option<Stop> {
    if !obstacles.exist(view) {
        return None;
    }
    let jobs = view.state.jobs_of_group(view.state.group_of(id)?).filter_map(|id| view.job(id));
    let enabled = Vec::from_iter(jobs.filter(|job| !job.facts.disabled));
    budget.scan_entries(4 * (enabled.len() + view.state.members().len()));
    let stop = Placement::of_all(view.state, &enabled).stop(view, obstacles)?;
    stops_next_run(view, &stop, view.job(id)?).then_some(stop)
}

/// Adds the last results of its hosts to `group`, which is that of the job `id`.
fn add_history(view: &ApiView<'_>, id: JobId, group: &mut JobGroup, budget: &mut Budget) {
    let Some(name) = view.state.group_of(id) else { return };
    let mut newest_first: Vec<char> = Vec::new();
    for job in view.state.jobs_of_group(name).filter_map(|id| view.job(id)) {
        budget.spend(4);
        // Its last results would stay in the strip for as long as it is disabled.
        if job.facts.disabled {
            continue;
        }
        for (age, letter) in outcomes(job).chars().rev().enumerate() {
            match newest_first.get_mut(age) {
                Some(worst) if BY_SEVERITY.find(letter) > BY_SEVERITY.find(*worst) => {
                    *worst = letter;
                }
                Some(_) => {}
                None => newest_first.push(letter),
            }
        }
        let counts = job.counts();
        group.last_finished_at =
            group.last_finished_at.max(counts.last_success).max(counts.last_error);
        if let Some(last) = job.ended_due_times().next()
            && let Some((_, ending)) = last.worst()
            && ending.end.is_measured()
        {
            group.last_duration_ms = group.last_duration_ms.max(Some(ending.duration_ms));
        }
    }
    group.recent = String::from_iter(newest_first.iter().rev()).into();
}

/// If a filter takes only a part of a group, whoever selects the item must not get the others.
fn is_whole_group(view: &ApiView<'_>, row: &GroupRow) -> bool {
    if row.others.is_empty() {
        return false;
    }
    let Some(group) = view.state.group_of(row.first.id) else { return false };
    let visible = view.state.jobs_of_group(group).filter(|id| view.job(*id).is_some());
    visible.count() == 1 + row.others.len()
}
