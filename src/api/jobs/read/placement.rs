//! Says on which nodes a job runs, and whether a drain or a broken node keeps it from that.

use std::collections::BTreeSet;

use bellwether_api_types::listed;
use bellwether_base::time::Second;
use bellwether_job::ParentOn;
use bellwether_job::fields::value::Word;
use bellwether_scheduler::schedule::{Budget, is_node_of, wanted_nodes};
use bellwether_scheduler::store::{Impairment, Job, Member, MemberState, State};

use crate::ApiView;
use crate::jobs::stored::stored_spec;
use crate::types::Stop;

const DRAINED: &str = "drained";

/// The nodes of a job, or of some jobs of a group.
#[derive(Default)]
pub(crate) struct Placement<'a> {
    /// Those that may run it unless they are drained.
    pub(crate) nodes: Vec<&'a Member>,
    /// On how many of them a due time runs.
    pub(crate) wanted: usize,
    /// Whether each of them has its own run, which no other one can do.
    per_node: bool,
    /// Whether each of them has a job of its own, whose dependent jobs wait for no other node.
    is_group: bool,
    /// Whether they run it in turn, so that a broken one stops the rest, and none catches up.
    rolls: bool,
}

/// What counts as keeping a node from running jobs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Obstacles {
    Drains,
    /// Also an impairment that stops runs.
    All,
}

impl Obstacles {
    /// Whether any node has one.
    pub(crate) fn exist(self, view: &ApiView<'_>) -> bool {
        view.state.drained_nodes().next().is_some()
            || (self == Self::All && view.state.members().any(|it| outage(view, it).is_some()))
    }
}

/// What becomes of the due times of a job when a drain leaves it fewer nodes than it wants.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DrainEffect {
    CaughtUp,
    Missed,
    /// They run without the drained node, which does not catch them up.
    LeftOut,
}

impl DrainEffect {
    pub(crate) fn of(per_node: bool, has_other_node: bool, has_end: bool) -> Self {
        match (has_end, has_other_node) {
            (true, true) if per_node => Self::CaughtUp,
            (true, false) => Self::CaughtUp,
            (false, false) => Self::Missed,
            (_, true) => Self::LeftOut,
        }
    }

    fn clause(self) -> &'static str {
        match self {
            Self::CaughtUp => {
                "its due times there are caught up afterwards, as far as catchup allows"
            }
            Self::Missed => "it misses its due times until the drain ends",
            Self::LeftOut => "it runs only on its other nodes",
        }
    }
}

impl<'a> Placement<'a> {
    pub(crate) fn of(state: &'a State, job: &Job) -> Self {
        let mut placement = Self::by_tags(state, job);
        let mut follows_parent = job.runs_on_parent();
        for parent in state.ancestors(job) {
            if !follows_parent {
                break;
            }
            let above = Self::by_tags(state, parent);
            let ids = BTreeSet::from_iter(above.nodes.iter().map(|member| member.id));
            placement.nodes.retain(|member| ids.contains(&member.id));
            placement.wanted = above.wanted.min(placement.nodes.len());
            placement.per_node = above.per_node;
            follows_parent = parent.runs_on_parent();
        }
        placement
    }

    /// Several `jobs` must be of one group, in which each job has its own node.
    pub(crate) fn of_all(state: &'a State, jobs: &[&Job]) -> Self {
        if let [only] = jobs {
            return Self::of(state, only);
        }
        let mut names = BTreeSet::new();
        for job in jobs {
            names.extend(state.group_of(job.id).map(|group| group.node_of(job)));
        }
        let mut nodes = Vec::from_iter(state.members());
        nodes.retain(|it| it.state == MemberState::Registered && names.contains(&*it.name));
        Self { wanted: nodes.len(), nodes, per_node: true, is_group: true, rolls: false }
    }

    fn by_tags(state: &'a State, job: &Job) -> Self {
        let Ok(spec) = stored_spec(job) else { return Self::default() };
        let nodes = Vec::from_iter(state.members().filter(|it| is_node_of(state, it, &spec)));
        let wanted = wanted_nodes(&spec).min(nodes.len());
        let rolls = job.rolling().is_some();
        Self { wanted, nodes, per_node: job.facts.per_node, is_group: false, rolls }
    }

    /// The one of the `obstacles` that leaves too few nodes.
    pub(crate) fn stop(&self, view: &ApiView<'_>, obstacles: Obstacles) -> Option<Stop> {
        if obstacles == Obstacles::All
            && let Some(stop) = self.outage(view)
        {
            return Some(stop);
        }
        self.drain(view.state)
    }

    /// The broken nodes that leave too few, perhaps together with drained ones.
    fn outage(&self, view: &ApiView<'_>) -> Option<Stop> {
        let mut broken = Vec::<(Impairment, Vec<&str>)>::new();
        let mut drained = Vec::new();
        let mut free = 0;
        for member in &self.nodes {
            if view.state.is_drained(member.id) {
                drained.push(&*member.name);
            } else if let Some(cause) = outage(view, member) {
                match broken.iter_mut().find(|(known, _)| *known == cause) {
                    Some((_, names)) => names.push(&member.name),
                    None => broken.push((cause, vec![&member.name])),
                }
            } else {
                free += 1;
            }
        }
        if free >= self.wanted {
            return None;
        }
        let state = broken.first()?.0.as_str();
        let mut clauses = Vec::new();
        for (cause, mut names) in broken {
            names.sort_unstable();
            clauses.push(format!("{} {}", listed(&names), cause.said_of(names.len())));
        }
        if !drained.is_empty() {
            clauses.push(are_drained(drained));
        }
        let mut reason = clauses.join(", and ");
        let mut effect = DrainEffect::of(self.per_node, free > 0, true).clause();
        if self.rolls {
            reason += "; the roll stops there";
            effect = "the roll stops at such a node, unless that is drained";
        }
        Some(Stop {
            state: state.into(),
            reason: reason.into(),
            effect: effect.into(),
            partial: free > 0,
            until: None,
        })
    }

    /// The drain that leaves too few nodes. It lasts until enough of them are back.
    fn drain(&self, state: &State) -> Option<Stop> {
        let mut drained = self.nodes.clone();
        drained.retain(|member| state.is_drained(member.id));
        let free = self.nodes.len() - drained.len();
        if free >= self.wanted {
            return None;
        }
        let mut ends = Vec::from_iter(drained.iter().filter_map(|it| state.drain_end(it.id)));
        ends.sort_unstable();
        let until = ends.get(self.wanted - free - 1).copied().map(Second::wall);
        let effect = DrainEffect::of(self.per_node, free > 0, until.is_some() && !self.rolls);
        Some(Stop {
            state: DRAINED.into(),
            reason: are_drained(drained.iter().map(|member| &*member.name).collect()).into(),
            effect: effect.clause().into(),
            partial: free > 0,
            until,
        })
    }

    /// What a `stop` of this job, `parent`, means for `child`. That does not wait for a node that
    /// the parent leaves out, and for none at all if it follows each host, or needs no success.
    pub(crate) fn inherited(&self, stop: &Stop, parent: &str, child: &Job) -> Option<Stop> {
        let needs_all = !child.runs_on_parent() && child.parent_on() == ParentOn::Success;
        if stop.partial && !self.is_group && !needs_all {
            return None;
        }
        // A broken node is expected back, as after a drain with an end.
        let has_end = (stop.until.is_some() && !self.rolls) || stop.state != DRAINED;
        let own = DrainEffect::of(self.per_node, stop.partial, has_end);
        if own == DrainEffect::LeftOut {
            return None;
        }
        let effect = format!("it waits for a success of {parent}").into();
        Some(Stop { effect, partial: stop.partial && self.is_group, ..stop.clone() })
    }
}

fn are_drained(mut names: Vec<&str>) -> String {
    names.sort_unstable();
    let verb = if names.len() == 1 { "is" } else { "are" };
    format!("{} {verb} drained", listed(&names))
}

/// What keeps `member` from starting runs, apart from a drain.
fn outage(view: &ApiView<'_>, member: &Member) -> Option<Impairment> {
    view.impairment(member.id).filter(|cause| cause.stops_runs())
}

/// Whether the node `name` may run `job` unless it is drained.
pub(crate) fn is_on_node(state: &State, job: &Job, name: &str, budget: &mut Budget) -> bool {
    if let Some(group) = state.group_of(job.id) {
        return group.node_of(job) == name;
    }
    budget.spend(8);
    budget.scan_entries(state.members().len());
    Placement::of(state, job).nodes.iter().any(|member| member.name == name)
}

/// The one of the `obstacles` that stops the next run of `job`, or of a job that it runs after.
pub(crate) fn stop_of(view: &ApiView<'_>, job: &Job, obstacles: Obstacles) -> Option<Stop> {
    let state = view.state;
    if job.facts.disabled || !obstacles.exist(view) {
        return None;
    }
    let mut found = Placement::of(state, job).stop(view, obstacles);
    let mut first = job;
    for parent in state.ancestors(job) {
        if parent.facts.disabled || !view.scope.contains(parent) {
            break;
        }
        if found.as_ref().is_none_or(|own| own.partial) {
            let above = Placement::of(state, parent);
            let stop = above.stop(view, obstacles);
            found = stop.and_then(|it| above.inherited(&it, &parent.name, first)).or(found);
        }
        first = parent;
    }
    found.filter(|stop| stops_next_run(view, stop, first))
}

/// Whether `stop` lasts beyond the next due time of `job`. Without one, it stops a manual run.
pub(super) fn stops_next_run(view: &ApiView<'_>, stop: &Stop, job: &Job) -> bool {
    match (stop.until, view.scheduler.next_run(view.state, job, view.now)) {
        (Some(until), Some(next)) => next.wall() < until,
        _ => true,
    }
}
