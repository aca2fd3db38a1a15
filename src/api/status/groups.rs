//! Sums up a job group in one object. A group is the jobs from the same section of the same file,
//! one on each host.
//!
//! [`GroupTally`] divides the jobs into *parts*, each with the same worst problem and the same
//! cause. [`GroupRows`] gives a group one place in a list.

use std::collections::BTreeMap;
use std::rc::Rc;

use bellwether_base::ident::JobId;
use bellwether_base::sort::StableSort;
use bellwether_job::fields::value::Word;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{
    Execution, FinalState, GroupName, IncidentKind, Job, Reason, State,
};

use super::fold::{CauseKey, Fold, FoldedJobs, OTHER_CAUSES};
use super::standing;
use crate::ApiView;
use crate::index::Pending;
use crate::index::order::RankedJob;
use crate::jobs::read::stage;
use crate::jobs::read::state::{name_of, problems_of, spend_on_states};
use crate::response::incremental::next_within;
use crate::types::{GroupPart, JobGroup, JobStateName, MISCONFIGURED, Stage};

/// With this many parts, jobs with a new cause share one part, "other causes", for each state.
pub(crate) const CAUSES_MAX: usize = 10;

/// Counts the jobs of a group, in steps.
pub(crate) struct GroupTally {
    name: Rc<GroupName>,
    unread: std::vec::IntoIter<JobId>,
    fold: Fold<PartKey, GroupPart>,
    /// A cache of the position in `fold` for each kind of failure. Finding the kind takes far less
    /// time than computing the states of a job.
    failures: Vec<(FailureKind, usize)>,
    /// The schedule of the first job, see [`schedule_of`].
    schedule: Option<[String; 2]>,
    schedules_differ: bool,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct PartKey {
    condition: Condition,
    is_silenced: bool,
    is_held: bool,
    cause: CauseKey,
}

/// Worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Condition {
    Problem(JobStateName),
    /// The work of a one-off job is not done, but needs no attention.
    Stage(Stage),
    Disabled,
    Paused,
    Stopped,
    Misconfigured,
    Fine,
}

impl Condition {
    fn word(self) -> &'static str {
        match self {
            Self::Problem(state) => state.as_str(),
            Self::Stage(stage) => stage.as_str(),
            Self::Disabled => "disabled",
            Self::Paused => "paused",
            Self::Stopped => JobStateName::Stopped.as_str(),
            Self::Misconfigured => MISCONFIGURED,
            Self::Fine => "fine",
        }
    }
}

/// How the last failed run of a job has ended. Only for a job whose worst problem is `failing`.
#[derive(PartialEq, Eq)]
struct FailureKind {
    end: FinalState,
    reason: Option<Reason>,
    exit_code: Option<i32>,
    signal: Option<i32>,
    last_line: Option<u64>,
    is_silenced: bool,
}

impl FailureKind {
    fn of(view: &ApiView<'_>, job: &Job, node: &str) -> Option<Self> {
        let execution = last_failure(job)?;
        let run = execution.id();
        let ending = execution.run.outcome()?;
        // Only `blocked` and `unknown` are worse than `failing`, and both need a node that does not
        // work.
        let works = view.state.member(run.node).is_some_and(|member| member.name == node)
            && !view.has_failed(run.node)
            && !view.state.is_unable(run.node);
        (works && view.leads.is_some()).then(|| Self {
            end: ending.end,
            reason: ending.reason,
            exit_code: ending.exit_code,
            signal: ending.signal,
            last_line: view.overview.last_lines.digest(job.id, run),
            is_silenced: job.silence_at(view.now.wall).is_some(),
        })
    }
}

fn last_failure(job: &Job) -> Option<Execution> {
    let failed = job.active_incidents().iter().filter(|it| it.kind == IncidentKind::Failed);
    failed.max_by_key(|incident| incident.last.record)?.last.execution()
}

impl GroupTally {
    pub(crate) fn new(state: &State, name: &Rc<GroupName>) -> Self {
        let mut jobs: Vec<&Job> =
            state.jobs_of_group(name).filter_map(|id| state.job(id)).collect();
        jobs.sort_unstable_by_key(|job| &job.name);
        let unread = Vec::from_iter(jobs.iter().map(|job| job.id)).into_iter();
        Self {
            name: Rc::clone(name),
            unread,
            fold: Fold::default(),
            failures: Vec::new(),
            schedule: None,
            schedules_differ: false,
        }
    }

    /// Reads the next jobs. The last step returns the group, without the jobs outside the caller's
    /// scope.
    pub(crate) fn step(
        &mut self,
        view: &ApiView<'_>,
        budget: &mut Budget,
    ) -> Result<JobGroup, Pending> {
        while let Some(id) = next_within(budget, &mut self.unread)? {
            budget.spend(2);
            let Some(job) = view.job(id) else { continue };
            let node = self.name.node_of(job);
            let schedule = schedule_of(job, node);
            let first = self.schedule.get_or_insert_with(|| schedule.map(str::to_owned));
            self.schedules_differ |= *first != schedule;
            let failure = FailureKind::of(view, job, node);
            let known = self.failures.iter().find(|(kind, _)| Some(kind) == failure.as_ref());
            let part = match known {
                Some((_, part)) => *part,
                None => {
                    spend_on_states(view, job, budget);
                    let part = self.part_for(view, job, budget);
                    self.failures.extend(failure.map(|kind| (kind, part)));
                    part
                }
            };
            add(&mut self.fold.parts[part], job, node);
        }
        Ok(self.finish())
    }

    /// The position of the part to which `job` belongs. Adds the part if it is new.
    fn part_for(&mut self, view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> usize {
        let mut first = problems_of(view, job);
        let mut key = PartKey {
            condition: Condition::Fine,
            is_silenced: false,
            is_held: false,
            cause: CauseKey::default(),
        };
        if let Some(worst) = first.states.first()
            && let Some(state) = worst.state.known()
        {
            key.condition = Condition::Problem(state);
            key.is_silenced = first.silenced_until.is_some();
            key.is_held = first.alerts_held;
            let run = last_failure(job).map(|execution| execution.id());
            let node = self.name.node_of(job);
            key.cause = CauseKey::of(view, job, state, worst.reason.raw(), run, node);
        } else {
            first.silenced_until = None;
            if let Some(stage) = stage::of(view, job).filter(|stage| !stage.is_fine()) {
                key.condition = Condition::Stage(stage);
            } else if job.facts.disabled {
                key.condition = Condition::Disabled;
            } else if view.state.paused().is_some() {
                key.condition = Condition::Paused;
            } else if !view.holdups(job).is_empty() {
                key.condition = Condition::Stopped;
            } else if standing::concerns(view, job, budget) {
                key.condition = Condition::Misconfigured;
            }
        }
        if self.fold.lacks_room(&key, CAUSES_MAX)
            && let Some(worst) = first.states.first_mut()
        {
            key.cause = CauseKey::other();
            worst.reason = OTHER_CAUSES.into();
            worst.execution_id = "".into();
        }
        let state = key.condition.word().into();
        self.fold.place(key, GroupPart { first, state, ..GroupPart::default() })
    }

    fn finish(&mut self) -> JobGroup {
        let mut parts = std::mem::take(&mut self.fold).parts;
        parts.stable_sort_by_key(|part| {
            let PartKey { condition, is_silenced, .. } = part.key;
            (condition, is_silenced, std::cmp::Reverse(part.names.len()))
        });
        let mut counts = BTreeMap::<Condition, usize>::new();
        for part in &parts {
            *counts.entry(part.key.condition).or_default() += part.names.len();
        }
        let jobs = counts.values().sum();
        if jobs == 1 {
            return parts.remove(0).first.first.into();
        }
        let parts = parts.into_iter().map(|FoldedJobs { first, names, since, .. }| GroupPart {
            nodes: names,
            began_at: since,
            ..first
        });
        JobGroup {
            name: self.name.section.clone().into(),
            file: self.name.file.clone().into(),
            jobs,
            text: in_words(counts, jobs).into(),
            schedules_differ: self.schedules_differ,
            parts: parts.collect(),
            ..JobGroup::default()
        }
    }
}

fn add(part: &mut FoldedJobs<PartKey, GroupPart>, job: &Job, node: &str) {
    let mut since = None;
    for incident in job.active_incidents() {
        if part.key.condition == Condition::Problem(name_of(incident.kind)) {
            let began =
                if incident.is_unstarted() { incident.due.first.wall() } else { incident.since };
            since = Some(began.min(since.unwrap_or(began)));
            part.first.due_times = part.first.due_times.max(incident.count().into());
        }
    }
    part.add(node, since);
}

/// What the jobs of a group are compared by to see whether their schedules differ: the schedule and
/// the time zone, or else the parent. The parent `dump.db1` of a job on the `node` `db1` counts as
/// `dump`, because each host has its own job of a parent group.
fn schedule_of<'a>(job: &'a Job, node: &str) -> [&'a str; 2] {
    let timing = &job.timing;
    if timing.parent.is_empty() {
        return [&timing.schedule, &timing.timezone];
    }
    let group = timing.parent.strip_suffix(node).filter(|rest| rest.ends_with('.'));
    [group.unwrap_or(&timing.parent), ""]
}

/// Such as `10 of 12 hosts fine, 1 missed, 1 disabled`.
fn in_words(mut counts: BTreeMap<Condition, usize>, jobs: usize) -> String {
    let fine = counts.remove_entry(&Condition::Fine);
    let mut clauses = Vec::new();
    for (condition, count) in fine.into_iter().chain(counts) {
        let of_all = if clauses.is_empty() { format!(" of {jobs} hosts") } else { String::new() };
        clauses.push(format!("{count}{of_all} {}", condition.word()));
    }
    clauses.join(", ")
}

/// The state of the group to which the job `id` belongs; `None` unless that group has several jobs.
pub fn group_status(view: &ApiView<'_>, id: JobId) -> Option<JobGroup> {
    let mut tally = GroupTally::new(view.state, view.state.group_of(id)?);
    loop {
        if let Ok(group) = tally.step(view, &mut Budget::step()) {
            return (group.jobs > 1).then_some(group);
        }
    }
}

/// A list of jobs in which each group has one row, at the position of its first job.
#[derive(Default)]
pub(crate) struct GroupRows {
    pub(crate) rows: Vec<GroupRow>,
    places: BTreeMap<Rc<GroupName>, usize>,
}

/// One job of a list, with the later ones of its group.
pub(crate) struct GroupRow {
    pub(crate) first: RankedJob,
    pub(crate) others: Vec<RankedJob>,
}

impl GroupRows {
    /// Adds the next entries of `list`, until the budget is spent.
    pub(crate) fn add(
        &mut self,
        state: &State,
        list: &mut impl Iterator<Item = RankedJob>,
        budget: &mut Budget,
    ) -> Result<(), Pending> {
        while let Some(entry) = next_within(budget, list)? {
            budget.scan_entries(2);
            let end = self.rows.len();
            let group = state.group_of(entry.id);
            let place = group.map_or(end, |it| *self.places.entry(Rc::clone(it)).or_insert(end));
            match self.rows.get_mut(place) {
                Some(row) => row.others.push(entry),
                None => self.rows.push(GroupRow { first: entry, others: Vec::new() }),
            }
        }
        Ok(())
    }
}
