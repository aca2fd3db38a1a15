//! Lists the jobs that need attention, worst first, with their states.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use bellwether_base::ident::JobId;
use bellwether_base::sort::StableSort;
use bellwether_scheduler::schedule::{Budget, RecentRuns};
use bellwether_scheduler::store::{GroupName, Job};

use super::callbacks::{CallbackParts, Remark, is_folded};
use super::groups::GroupTally;
use crate::ApiView;
use crate::index::Pending;
use crate::index::job_lists::ListQuery;
use crate::index::order::{OrderSnapshot, RankedJob};
use crate::jobs::read::state::{health, is_held, problems_of};
use crate::response::incremental::{next_within, once};
use crate::types::{JobGroup, JobProblems, JobStateName};

/// Most jobs and job groups that are examined for each [`CandidateKind`]. Further candidates are
/// only counted.
const EXAMINED_MAX: usize = 100;
/// The number of entries of `problem_groups` that every client shows.
const LEADING: usize = 5;

/// The jobs that may have a problem according to the indexes, in two lists. Each list has the
/// newest problem first.
#[derive(Default)]
pub(crate) struct ProblemCandidates {
    of_health: Option<OrderSnapshot>,
    of_incidents: Option<OrderSnapshot>,
}

/// The candidates that have not been read yet.
pub(crate) struct CandidateLists<'a> {
    /// The jobs that may be failing, late or long.
    pub(crate) of_health: &'a mut OrderSnapshot,
    /// The jobs with an open incident that is not part of a failure streak, such as a miss. A job
    /// can be in both lists.
    pub(crate) of_incidents: &'a mut OrderSnapshot,
}

impl ProblemCandidates {
    pub(crate) fn lists(&mut self, view: &ApiView<'_>) -> Result<CandidateLists<'_>, Pending> {
        let of_health = once(&mut self.of_health, || needing_attention(view))?;
        let of_incidents = once(&mut self.of_incidents, || {
            let jobs = view.overview.list(view, ListQuery::OtherIncidents)?;
            Ok(jobs.snapshot(0..jobs.count_before(i64::MAX)).reversed())
        })?;
        Ok(CandidateLists { of_health, of_incidents })
    }
}

/// The jobs that may be failing, late or long, the newest problem first.
pub(super) fn needing_attention(view: &ApiView<'_>) -> Result<OrderSnapshot, Pending> {
    let is_paused = view.state.paused().is_some();
    let jobs = view.overview.list(view, ListQuery::Attention { is_paused })?;
    let count = jobs.count_before(view.now.wall.second().0.saturating_add(1));
    Ok(jobs.snapshot(0..count).reversed())
}

/// The jobs that need attention.
#[derive(Default)]
pub(super) struct Problems {
    pub(super) jobs: Vec<JobProblems>,
    /// One entry for each job group, and one for each job without a group.
    pub(super) groups: Vec<JobGroup>,
    /// The number of all jobs with a problem.
    pub(super) count: usize,
    /// How many of the jobs with a problem are silenced, or have their alerts held back.
    pub(super) silenced: usize,
    /// The callbacks among them, apart from the silenced and held ones.
    pub(super) callbacks: CallbackParts<JobStateName>,
    pub(super) silenced_callbacks: CallbackParts<JobStateName>,
}

/// Examines the jobs that may have a problem, in steps.
#[derive(Default)]
pub(super) struct ProblemList {
    candidates: ProblemCandidates,
    progress: BTreeMap<CandidateKind, SearchProgress>,
    seen_jobs: BTreeSet<JobId>,
    seen_groups: BTreeSet<Rc<GroupName>>,
    /// The jobs that are only counted, by their group. A job can occur once for each list of
    /// candidates that has it.
    unexamined: BTreeMap<Option<Rc<GroupName>>, Vec<JobId>>,
    /// The jobs without a group that were examined.
    single_jobs: BTreeSet<JobId>,
    /// The candidates that are silenced, or whose alerts are held back.
    silenced: BTreeSet<JobId>,
    /// Whether any node is in the grace period of an announced absence. If none is, no alert is
    /// held back, and the slow check of each job is skipped.
    has_grace: bool,
    tallies: VecDeque<GroupTally>,
    seen_callbacks: BTreeSet<JobId>,
    /// The first callbacks with a problem.
    listed_callbacks: Vec<JobProblems>,
    found: Problems,
}

/// Why a job is examined. Each kind has its own limit, so that many jobs of one kind do not crowd
/// out the others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum CandidateKind {
    FailedNode,
    Health,
    Incidents,
    /// Replaces the other kinds for a job that is silenced, or whose alerts are held back.
    Silenced,
}

#[derive(Default)]
struct SearchProgress {
    read: usize,
    /// How many candidates were examined. All jobs of a group count as one.
    examined: usize,
}

impl ProblemList {
    /// Reads the next candidates. The last step returns the problems. `at_failed_nodes` are the
    /// jobs that wait for a node that does not work; no index has these jobs.
    pub(super) fn step(
        &mut self,
        view: &ApiView<'_>,
        at_failed_nodes: &mut Vec<JobId>,
        budget: &mut Budget,
    ) -> Result<Problems, Pending> {
        self.has_grace = view.state.has_any_grace(view.now.wall);
        while let Some(id) = next_within(budget, &mut std::iter::from_fn(|| at_failed_nodes.pop()))?
        {
            self.examine(view, CandidateKind::FailedNode, id, budget);
        }
        while let Some(RankedJob { id, .. }) =
            next_within(budget, self.candidates.lists(view)?.of_health)?
        {
            if is_unhealthy(view, id, budget) {
                self.examine(view, CandidateKind::Health, id, budget);
            }
        }
        while let Some(RankedJob { id, .. }) =
            next_within(budget, self.candidates.lists(view)?.of_incidents)?
        {
            self.examine(view, CandidateKind::Incidents, id, budget);
        }
        while let Some(tally) = self.tallies.front_mut() {
            let group = tally.step(view, budget)?;
            self.tallies.pop_front();
            if group.problem_jobs() > 0 {
                self.found.groups.push(group);
            }
        }
        Ok(self.finish())
    }

    fn finish(&mut self) -> Problems {
        let mut found = std::mem::take(&mut self.found);
        let unexamined = self.take_unexamined();
        found.silenced = unexamined.iter().filter(|id| self.silenced.contains(id)).count();
        found.count = unexamined.len();
        for part in found.groups.iter().flat_map(JobGroup::problems) {
            found.count += part.nodes.len().max(1);
            if part.first.is_muted() {
                found.silenced += part.nodes.len().max(1);
            }
        }
        found.silenced += found.silenced_callbacks.count();
        found.count += found.callbacks.count() + found.silenced_callbacks.count();

        let mut callbacks = std::mem::take(&mut self.listed_callbacks);
        callbacks.stable_sort_by_key(rank);
        found.jobs.stable_sort_by_key(rank);
        found.groups = ordered(found.groups);
        // Callbacks follow the other jobs, but precede the silenced ones.
        found.groups.extend(callbacks.iter().cloned().map(JobGroup::from));
        found.groups.stable_sort_by_key(|it| it.problems().all(|part| part.first.is_muted()));
        found.jobs.extend(callbacks);
        found.jobs.stable_sort_by_key(JobProblems::is_muted);
        found
    }

    fn take_unexamined(&mut self) -> Vec<JobId> {
        let mut jobs = Vec::new();
        for mut of_group in std::mem::take(&mut self.unexamined).into_values() {
            jobs.append(&mut of_group);
        }
        // If all candidates come from one index, no job occurs twice. Sorting very many would be
        // slow.
        if let [CandidateKind::Health | CandidateKind::Incidents] =
            Vec::from_iter(self.progress.keys())[..]
        {
            return jobs;
        }
        jobs.sort_unstable();
        jobs.dedup();
        jobs.retain(|id| !self.single_jobs.contains(id));
        jobs
    }

    fn examine(
        &mut self,
        view: &ApiView<'_>,
        mut kind: CandidateKind,
        id: JobId,
        budget: &mut Budget,
    ) {
        budget.scan_entries(2);
        if is_silenced(view, id, budget) || (self.has_grace && is_held_back(view, id, budget)) {
            kind = CandidateKind::Silenced;
            self.silenced.insert(id);
        }
        budget.scan_entries(4);
        if let Some(job) = view.state.job(id).filter(|job| is_folded(view.state, job)) {
            return self.examine_callback(view, job, kind == CandidateKind::Silenced, budget);
        }
        let progress = self.progress.entry(kind).or_default();
        progress.read += 1;
        let group = view.state.group_of(id);
        let is_known = match group {
            Some(group) => self.seen_groups.contains(group),
            None => self.seen_jobs.contains(&id),
        };
        let is_taken = !is_known && progress.examined < EXAMINED_MAX;
        if is_taken {
            progress.examined += 1;
        } else if !is_known {
            self.unexamined.entry(group.cloned()).or_default().push(id);
        }
        if is_taken && let Some(group) = group {
            budget.scan_entries(4 * view.state.members().len());
            self.unexamined.remove(&Some(Rc::clone(group)));
            self.seen_groups.insert(Rc::clone(group));
            self.tallies.push_back(GroupTally::new(view.state, group));
        }
        let stands_alone = is_taken && group.is_none();
        if stands_alone {
            self.single_jobs.insert(id);
        }
        let is_listed = stands_alone || progress.read <= EXAMINED_MAX;
        if !is_listed || !self.seen_jobs.insert(id) {
            return;
        }
        let Some(job) = view.job(id) else { return };
        budget.read_state(view.scheduler, job);
        let problems = problems_of(view, job);
        if problems.states.is_empty() {
            return;
        }
        if stands_alone {
            self.found.groups.push(problems.clone().into());
        }
        self.found.jobs.push(problems);
    }

    fn examine_callback(
        &mut self,
        view: &ApiView<'_>,
        job: &Job,
        is_silenced: bool,
        budget: &mut Budget,
    ) {
        let Problems { callbacks, silenced_callbacks, .. } = &mut self.found;
        let parts = if is_silenced { silenced_callbacks } else { callbacks };
        budget.spend(1);
        if !view.selects(job) || !self.seen_callbacks.insert(job.id) || !parts.takes_next() {
            return;
        }
        budget.read_state(view.scheduler, job);
        budget.spend(4);
        let problems = problems_of(view, job);
        let Some(worst) = problems.states.first() else { return };
        let Some(state) = worst.state.known() else { return };
        let mut remark = Remark::default();
        if let Some(silence) = job.silence_at(view.now.wall) {
            remark = Remark { author: silence.author.clone(), note: silence.note.clone() };
        }
        parts.add(view, job, state, worst.since, worst.reason.raw(), remark);
        if self.listed_callbacks.len() < EXAMINED_MAX {
            self.listed_callbacks.push(problems);
        }
    }
}

fn is_silenced(view: &ApiView<'_>, id: JobId, budget: &mut Budget) -> bool {
    let now = view.now.wall;
    if view.state.silenced_jobs(now).next().is_none() {
        return false;
    }
    budget.scan_entries(4);
    view.state.job(id).is_some_and(|job| job.silence_at(now).is_some())
}

fn is_held_back(view: &ApiView<'_>, id: JobId, budget: &mut Budget) -> bool {
    let Some(job) = view.state.job(id) else { return false };
    budget.read_job(view.scheduler, job);
    budget.scan_entries(view.state.members().len());
    is_held(view, job)
}

/// Whether the candidate is really failing, late or long. The index does not know which open runs
/// have a process, and therefore lists each job from the earliest possible time.
fn is_unhealthy(view: &ApiView<'_>, id: JobId, budget: &mut Budget) -> bool {
    if view.state.open_runs().len() == 0 {
        return true;
    }
    let Some(job) = view.state.job(id) else { return false };
    if job.is_failing() {
        return true;
    }
    budget.read_job(view.scheduler, job);
    health(view, job, &RecentRuns::of(job)).times() != [None; 3]
}

/// The sort key of a job: the worst problem first, but silenced and held jobs after all others.
fn rank(job: &JobProblems) -> (bool, Option<JobStateName>) {
    (job.is_muted(), job.states.first().and_then(|worst| worst.state.known()))
}

/// Sorts `groups` by their worst problem, and then by the number of affected hosts. Many entries of
/// one kind must not hide another kind, so the first of each kind moves up among the [`LEADING`]
/// entries: with ten failing jobs and a late one, the late job is fifth. The kind is the worst
/// problem, and whether the entry is a single job. Silenced and held entries do not move up.
fn ordered(mut groups: Vec<JobGroup>) -> Vec<JobGroup> {
    let rank_of = |group: &JobGroup| group.problems().map(|part| rank(&part.first)).min();
    let kind_of = |group: &JobGroup| (rank_of(group), group.jobs == 1);
    let order_of = |group: &JobGroup| {
        // Single jobs keep their order, in which the newest problem is the first.
        let name = if group.jobs == 1 { String::new() } else { group.name.to_string() };
        (kind_of(group), Reverse(group.problem_jobs()), name)
    };
    groups.stable_sort_by_cached_key(order_of);
    let mut leading = Vec::new();
    let mut others = VecDeque::new();
    for group in groups {
        let is_silenced = rank_of(&group).is_some_and(|(is_silenced, _)| is_silenced);
        if is_silenced || leading.last().is_some_and(|last| kind_of(last) == kind_of(&group)) {
            others.push_back(group);
        } else {
            leading.push(group);
        }
    }
    let room = LEADING.saturating_sub(leading.len()).min(others.len());
    leading.extend(others.drain(..room));
    leading.stable_sort_by_cached_key(order_of);
    leading.extend(others);
    leading
}
