//! Says on which nodes a job runs, and whether a drain keeps it from that.

use std::collections::BTreeSet;

use bellwether_base::time::Second;
use bellwether_core::schedule::{Budget, is_node_of, wanted_nodes};
use bellwether_core::store::{Job, Member, MemberState, State};
use bellwether_report::listed;

use crate::ApiView;
use crate::jobs::stored::stored_spec;
use crate::types::Stop;

/// The nodes of a job, or of some jobs of a group.
#[derive(Default)]
pub(crate) struct Placement<'a> {
    /// Those that may run it unless they are drained.
    pub(crate) nodes: Vec<&'a Member>,
    /// On how many of them a due time runs.
    pub(crate) wanted: usize,
    /// Whether each of them has its own run, which no other one can do.
    per_node: bool,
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
        Self { wanted: nodes.len(), nodes, per_node: true }
    }

    fn by_tags(state: &'a State, job: &Job) -> Self {
        let Ok(spec) = stored_spec(job) else { return Self::default() };
        let nodes = Vec::from_iter(state.members().filter(|it| is_node_of(state, it, &spec)));
        Self { wanted: wanted_nodes(&spec).min(nodes.len()), nodes, per_node: job.facts.per_node }
    }

    /// The drain that leaves too few nodes. It lasts until enough of them are back.
    pub(crate) fn drain(&self, state: &State) -> Option<Stop> {
        let mut drained = self.nodes.clone();
        drained.retain(|member| state.is_drained(member.id));
        let free = self.nodes.len() - drained.len();
        if free >= self.wanted {
            return None;
        }
        let mut ends = Vec::from_iter(drained.iter().filter_map(|it| state.drain_end(it.id)));
        ends.sort_unstable();
        let until = ends.get(self.wanted - free - 1).copied().map(Second::wall);
        let effect = match DrainEffect::of(self.per_node, free > 0, until.is_some()) {
            DrainEffect::CaughtUp => {
                "its due times there are caught up afterwards, as far as catchup allows"
            }
            DrainEffect::Missed => "it misses its due times until the drain ends",
            DrainEffect::LeftOut => "it runs only on its other nodes",
        };
        let mut names = Vec::from_iter(drained.iter().map(|member| &*member.name));
        names.sort_unstable();
        let verb = if names.len() == 1 { "is" } else { "are" };
        Some(Stop {
            state: "drained".into(),
            reason: format!("{} {verb} drained", listed(&names)).into(),
            effect: effect.into(),
            partial: free > 0,
            until,
        })
    }

    /// What a `stop` of this job, `parent`, means for the jobs after it. They do not wait for a
    /// node that it leaves out.
    pub(crate) fn inherited(&self, stop: &Stop, parent: &str) -> Option<Stop> {
        let own = DrainEffect::of(self.per_node, stop.partial, stop.until.is_some());
        if own == DrainEffect::LeftOut {
            return None;
        }
        let effect = format!("it waits for a success of {parent}").into();
        Some(Stop { effect, partial: false, ..stop.clone() })
    }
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

/// The drain that stops the next run of `job`, or of a job that it runs after.
pub(crate) fn drain_of(view: &ApiView<'_>, job: &Job) -> Option<Stop> {
    let state = view.state;
    if job.facts.disabled || state.drained_nodes().next().is_none() {
        return None;
    }
    let mut found = Placement::of(state, job).drain(state);
    let mut first = job;
    for parent in state.ancestors(job) {
        if parent.facts.disabled || !view.scope.permits(parent) {
            break;
        }
        first = parent;
        if found.as_ref().is_none_or(|own| own.partial) {
            let above = Placement::of(state, parent);
            found = above.drain(state).and_then(|it| above.inherited(&it, &parent.name)).or(found);
        }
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
