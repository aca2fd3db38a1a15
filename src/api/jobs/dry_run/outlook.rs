//! Finds the jobs that are due in a pause or a drain, and asks the scheduler what they catch up.

use std::collections::BTreeMap;

use bellwether_base::ident::NodeId;
use bellwether_base::time::Second;
use bellwether_cron::one_off_time;
use bellwether_scheduler::schedule::{Budget, Recovery, awaited_catchups, is_node_of};
use bellwether_scheduler::store::{Job, Member, MemberState, State};

use crate::ApiView;
use crate::jobs::read::placement::{DrainEffect, Placement};
use crate::jobs::stored::stored_spec;

/// The work of one dry run, which cannot be continued in another turn of the event loop.
const STEPS_MAX: usize = 15;
/// What the fate of a due job costs, in searches for a due time and in units of [`Budget`].
const FATE_SEARCHES: usize = 20;

/// What becomes of the due times of a job, worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fate {
    /// Those of a one-off job are lost.
    Cancelled,
    Lost,
    LeftOut,
    /// In a drain without an end, on which their catch-up depends.
    Missed,
    /// The same in a pause.
    Deferred,
    Newest,
    CaughtUp,
}

/// Why a job has too few nodes without a certain one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    Only,
    OneOfSeveral,
}

/// The jobs that are due before `end`.
#[derive(Default)]
pub(super) struct Outlook<'a> {
    pub(super) end: Option<Second>,
    /// By the number of their due times, because a rare job has most to lose; then the soonest.
    pub(super) jobs: BTreeMap<Fate, BTreeMap<(u64, Second, &'a str), &'a Job>>,
    /// Those that run on other nodes meanwhile, and are still owed by the drained one.
    pub(super) awaited: Vec<&'a Job>,
    /// Whether a drain would catch up more if it had an end.
    pub(super) is_end_better: bool,
    /// Whether some jobs were not examined.
    pub(super) is_partial: bool,
}

impl<'a> Outlook<'a> {
    /// Of a pause, which `keeps` its due times unless it skips them.
    pub(super) fn of_pause(view: &ApiView<'a>, end: Option<Second>, keeps: bool) -> Self {
        let since = view.state.owed_until(view.now.wall.second());
        let mut outlook = Self { end, ..Self::default() };
        let mut budget = Budget::steps(STEPS_MAX);
        for job in view.state.jobs() {
            let first = view.scheduler.planned_runs(job).and_then(|times| times.next_after(since));
            if let Some(first) = outlook.within(view, job, first, &mut budget) {
                let is_kept = keeps || (job.facts.ends.is_ephemeral() && is_one_off(job));
                let fate =
                    if is_kept { outlook.catchup(view, job, first, true) } else { Fate::Lost };
                outlook.add(view, job, first, fate);
            } else if outlook.is_partial {
                break;
            }
        }
        outlook
    }

    /// Of a drain of `member`. A dependent job is left out if its parent needs that node too.
    pub(super) fn of_drain(view: &ApiView<'a>, member: &Member, end: Option<Second>) -> Self {
        let state = view.state;
        let mut outlook = Self { end, ..Self::default() };
        let mut budget = Budget::steps(STEPS_MAX);
        let others = state.jobs().filter(|job| job.source().is_none());
        for job in state.jobs_of_files(&member.name).chain(others) {
            let first = first_in_drain(view, job, member.id, &mut budget);
            let Some(first) = outlook.within(view, job, first, &mut budget) else {
                if outlook.is_partial {
                    break;
                }
                continue;
            };
            budget.scan_entries(2 * state.members().len() * (1 + state.ancestors(job).count()));
            let Some(need) = need_of(state, member, job) else { continue };
            if state.ancestors(job).any(|parent| need_of(state, member, parent) == Some(Need::Only))
            {
                continue;
            }
            let catches_up = job.rolling().is_none();
            let has_other_node = need == Need::OneOfSeveral;
            let effect_of = |has_end| DrainEffect::of(job.facts.per_node, has_other_node, has_end);
            let effect = effect_of(end.is_some() && catches_up);
            outlook.is_end_better |= effect != effect_of(catches_up);
            if has_other_node && effect == DrainEffect::CaughtUp {
                outlook.awaited.push(job);
            }
            let fate = match effect {
                DrainEffect::LeftOut => Fate::LeftOut,
                DrainEffect::Missed if !catches_up => Fate::Lost,
                DrainEffect::Missed | DrainEffect::CaughtUp => {
                    outlook.catchup(view, job, first, false)
                }
            };
            outlook.add(view, job, first, fate);
        }
        outlook
    }

    /// The `first` due time of `job`, if it is before the end and `budget` allows for its fate.
    fn within(
        &mut self,
        view: &ApiView<'_>,
        job: &Job,
        first: Option<Second>,
        budget: &mut Budget,
    ) -> Option<Second> {
        self.is_partial = budget.is_spent();
        let search = view.scheduler.search_cost(job).max(1);
        budget.spend(search);
        let first =
            first.filter(|first| !self.is_partial && self.end.is_none_or(|end| *first < end))?;
        budget.spend(FATE_SEARCHES * search);
        budget.scan_bytes(4 * job.spec.len());
        Some(first)
    }

    fn catchup(&self, view: &ApiView<'_>, job: &Job, first: Second, is_pause: bool) -> Fate {
        let Ok(spec) = stored_spec(job) else { return Fate::Lost };
        let Some(end) = self.end else {
            return match view.scheduler.catchup_window(job, &spec, first) {
                None => Fate::Lost,
                Some(_) if is_pause => Fate::Deferred,
                Some(_) => Fate::Missed,
            };
        };
        match view.scheduler.recovery(view.state, job, &spec, first, end, is_pause) {
            Recovery::Incomplete => Fate::Lost,
            Recovery::Newest => Fate::Newest,
            Recovery::Complete => Fate::CaughtUp,
        }
    }

    fn add(&mut self, view: &ApiView<'_>, job: &'a Job, first: Second, fate: Fate) {
        let fate = if fate == Fate::Lost && is_one_off(job) { Fate::Cancelled } else { fate };
        let times = view.scheduler.planned_runs(job).zip(self.end);
        let later = times.map_or(0, |(times, end)| times.count(first, end));
        self.jobs.entry(fate).or_default().insert((later, first, &job.name), job);
    }
}

/// `None` if `job` has enough nodes without `member`, or runs wherever its parent does.
pub(super) fn need_of(state: &State, member: &Member, job: &Job) -> Option<Need> {
    // A node that has left the cluster can be removed, too.
    let member = &Member { state: MemberState::Registered, ..member.clone() };
    if job.runs_on_parent() || !is_node_of(state, member, &stored_spec(job).ok()?) {
        return None;
    }
    let Placement { mut nodes, wanted, .. } = Placement::of(state, job);
    nodes.retain(|it| it.id != member.id && !state.is_drained(it.id));
    match nodes.len() {
        0 => Some(Need::Only),
        others if others < wanted => Some(Need::OneOfSeveral),
        _ => None,
    }
}

/// The first time at which `job` wants a node. It has passed if a catch-up waits for `node`.
fn first_in_drain(
    view: &ApiView<'_>,
    job: &Job,
    node: NodeId,
    budget: &mut Budget,
) -> Option<Second> {
    let ApiView { state, scheduler, now, .. } = *view;
    if state.is_drained(node) && !job.active_incidents().is_empty() {
        budget.read_state(scheduler, job);
        let spec = stored_spec(job).ok()?;
        let owed = awaited_catchups(view.past(), scheduler, job, &spec, &|it| it != node, now.wall);
        if let Some((due, _)) = owed.first() {
            return Some(due.at);
        }
    }
    let mut head = job;
    for parent in state.ancestors(job) {
        budget.spend(1);
        if head.facts.disabled {
            return None;
        }
        if parent.has_open_fire() {
            return Some(now.wall.second());
        }
        head = parent;
    }
    scheduler.planned_runs(head)?.next_after(now.wall.second())
}

fn is_one_off(job: &Job) -> bool {
    one_off_time(&job.timing.schedule).is_some()
}
