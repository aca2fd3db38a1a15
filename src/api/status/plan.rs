//! Says what happens at a due time: where the job runs, for how long, which jobs follow it, and
//! what stops them.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bellwether_api_types::NAMED_MAX;
use bellwether_base::time::Second;
use bellwether_job::ParentOn;
use bellwether_job::fields::value::Word;
use bellwether_scheduler::schedule::{Budget, JobTimeline, usual_duration};
use bellwether_scheduler::store::{Job, State};

use crate::index::order::Rank;
use crate::jobs::read::placement::{Obstacles, Placement, is_on_node};
use crate::types::{HostGroup, HostState, JobPlan, JsonStr, PlanStep, Progress, Stop};
use crate::{ApiView, Scope};

/// Most steps of a plan.
pub(crate) const STEPS_MAX: usize = 25;
/// Most children of one step that are read, and most jobs below one job that are searched.
const EXAMINED_MAX: usize = 2_000;

/// Which due jobs a client wants.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct UpcomingQuery {
    /// With the selection of the request.
    pub(super) scope: Scope,
    pub(super) node: Option<String>,
    /// Whether a pause is ignored, and a job is also listed for the jobs that follow it.
    pub(super) is_plan: bool,
}

impl UpcomingQuery {
    pub(super) fn has_filter(&self) -> bool {
        self.scope.selection().is_some() || self.node.is_some()
    }

    /// Ranks `job` by its next due time; `None` if it has none, or is not wanted.
    pub(crate) fn rank(&self, view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> Option<Rank> {
        let is_wanted = if self.is_plan {
            job.timing.parent.is_empty() && self.wants_any_from(view, job, budget)
        } else {
            self.wants(view, job, budget)
        };
        if !is_wanted {
            return None;
        }
        budget.spend(view.scheduler.search_cost(job));
        let next = self.due_times(view, job)?.next_after(view.now.wall.second())?;
        Some(Rank { number: next.0, text: Rc::clone(&job.name) })
    }

    pub(super) fn due_times<'a>(
        &self,
        view: &ApiView<'a>,
        job: &'a Job,
    ) -> Option<JobTimeline<'a>> {
        if self.is_plan {
            view.scheduler.planned_runs(job)
        } else {
            view.scheduler.coming_runs(view.state, job)
        }
    }

    fn wants(&self, view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> bool {
        self.scope.selects_within(view, job, budget)
            && self.node.as_ref().is_none_or(|node| is_on_node(view.state, job, node, budget))
    }

    /// Whether `first` or a job that follows it is wanted.
    fn wants_any_from(&self, view: &ApiView<'_>, first: &Job, budget: &mut Budget) -> bool {
        let mut unread = vec![first];
        let mut room = EXAMINED_MAX;
        while let Some(job) = unread.pop() {
            if self.wants(view, job, budget) {
                return true;
            }
            for child in view.state.children(&job.name).take(room) {
                room -= 1;
                if self.follows(child) {
                    unread.push(child);
                }
            }
        }
        false
    }

    /// Whether a plan may have `child` after its parent.
    fn follows(&self, child: &Job) -> bool {
        (!child.facts.disabled || child.disabled_until().is_some()) && self.scope.contains(child)
    }
}

/// The jobs of one step, with what they get from the steps above them.
struct Branch<'a> {
    jobs: Vec<&'a Job>,
    depth: usize,
    stops_above: Vec<Stop>,
    is_wanted: bool,
}

/// The plan of `jobs`, which are one job or of one group. Below a wanted job it has all others, and
/// else only the way to the wanted ones.
pub(super) fn of<'a>(
    view: &ApiView<'a>,
    query: &UpcomingQuery,
    jobs: Vec<&'a Job>,
    budget: &mut Budget,
) -> JobPlan {
    let state = view.state;
    let mut plan = JobPlan::default();
    let mut unread = vec![Branch { jobs, depth: 0, stops_above: Vec::new(), is_wanted: false }];
    while plan.steps.len() < STEPS_MAX
        && let Some(Branch { jobs, depth, stops_above, is_wanted }) = unread.pop()
    {
        let placement = Placement::of_all(state, &jobs);
        budget.spend(8 + 2 * jobs.len());
        budget.scan_entries(2 * state.members().len());
        let mut step = step_of(state, &jobs, &placement);
        let stop = placement.stop(view, Obstacles::All);
        let own = Vec::from_iter(disabling(&jobs).into_iter().chain(stop));
        let inherited = stops_above.clone();
        let name = step.job_name.to_string();
        step.depth = depth;
        if let [only] = jobs[..] {
            step.progress = unfinished(view, only, budget);
        }
        step.stops = pause(state).into_iter().chain(stops_above).chain(own.clone()).collect();
        plan.steps.push(step);

        let is_wanted = is_wanted || jobs.iter().any(|job| query.wants(view, job, budget));
        let mut children = jobs.iter().flat_map(|job| state.children(&job.name));
        let mut shown = Vec::new();
        for child in children.by_ref().take(EXAMINED_MAX) {
            budget.spend(1);
            if query.follows(child) && (is_wanted || query.wants_any_from(view, child, budget)) {
                shown.push(child);
            }
        }
        plan.more |= children.next().is_some();
        for jobs in by_group(state, shown).into_iter().rev() {
            let mut stops_above = inherited.clone();
            stops_above.extend(own.iter().filter_map(|it| placement.inherited(it, &name, jobs[0])));
            unread.push(Branch { jobs, depth: depth + 1, stops_above, is_wanted });
        }
    }
    plan.more |= !unread.is_empty();
    plan
}

/// How far the last due time of `job` has come, unless nothing is left to do on any host.
fn unfinished(view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> Option<Progress> {
    if !job.has_open_fire() && job.active_incidents().is_empty() && view.holdups(job).is_empty() {
        return None;
    }
    budget.spend(view.state.members().len());
    let progress = view.progress(job, &job.due_times().next()?)?;
    let is_over = |it: &HostGroup| it.state.is(HostState::Done) || it.state.is(HostState::Skipped);
    if progress.hosts.iter().all(is_over) { None } else { Some(progress) }
}

fn step_of(state: &State, jobs: &[&Job], placement: &Placement<'_>) -> PlanStep {
    let names = BTreeSet::from_iter(placement.nodes.iter().map(|member| &member.name));
    let usual = jobs.iter().filter_map(|job| usual_duration(job)).max();
    let mut step = PlanStep {
        job_name: jobs[0].name.to_string().into(),
        nodes: JsonStr::all(names.into_iter().take(NAMED_MAX).cloned()),
        node_count: placement.nodes.len(),
        wanted_nodes: placement.wanted,
        usual_ms: usual.map(|usual| usual.as_millis() as u64),
        rolling: jobs[0].rolling().unwrap_or(0),
        ..PlanStep::default()
    };
    if jobs[0].parent_on() != ParentOn::Success {
        step.parent_on = jobs[0].parent_on().as_str().into();
    }
    if jobs.len() > 1
        && let Some(group) = state.group_of(jobs[0].id)
    {
        step.job_name = group.section.clone().into();
        step.jobs = jobs.len();
    }
    step
}

fn pause(state: &State) -> Option<Stop> {
    let pause = state.paused()?;
    let effect = if pause.keeps_due_times() {
        "its due times are caught up afterwards, as far as catchup allows"
    } else {
        "its due times are not caught up, unless it is ephemeral"
    };
    Some(Stop {
        until: pause.until.map(Second::wall),
        state: "paused".into(),
        reason: "the cluster is paused".into(),
        effect: effect.into(),
        partial: false,
    })
}

/// The suspension that all `jobs` have, until the first of them is enabled.
fn disabling(jobs: &[&Job]) -> Option<Stop> {
    if jobs.iter().any(|job| !job.facts.disabled) {
        return None;
    }
    Some(Stop {
        until: jobs.iter().filter_map(|job| job.disabled_until()).min().map(Second::wall),
        state: "disabled".into(),
        reason: format!("{} is disabled", jobs.first()?.name).into(),
        effect: "its due times are not caught up".into(),
        partial: false,
    })
}

/// `jobs` by name, with those of a group together.
fn by_group<'a>(state: &'a State, jobs: Vec<&'a Job>) -> Vec<Vec<&'a Job>> {
    let mut rows = BTreeMap::<(&str, &str), Vec<&Job>>::new();
    for job in jobs {
        let key = match state.group_of(job.id) {
            Some(group) => (&*group.section, &*group.file),
            None => (&*job.name, ""),
        };
        rows.entry(key).or_default().push(job);
    }
    rows.into_values().collect()
}
