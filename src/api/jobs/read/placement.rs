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
    /// Those that may run it unless they are drained, by name.
    pub(crate) nodes: Vec<&'a Member>,
    /// On how many of them a due time runs.
    pub(crate) wanted: usize,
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
        let nodes =
            sorted(state, |it| it.state == MemberState::Registered && names.contains(&*it.name));
        Self { wanted: nodes.len(), nodes }
    }

    fn by_tags(state: &'a State, job: &Job) -> Self {
        let Ok(spec) = stored_spec(job) else { return Self::default() };
        let nodes = sorted(state, |member| is_node_of(state, member, &spec));
        Self { wanted: wanted_nodes(&spec).min(nodes.len()), nodes }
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
        let effect = if until.is_some() && (free == 0 || self.wanted == self.nodes.len()) {
            "its due times there are caught up afterwards, as far as catchup allows"
        } else if free == 0 {
            "it misses its due times until the drain ends"
        } else {
            "it runs only on its other nodes"
        };
        let names = Vec::from_iter(drained.iter().map(|member| &*member.name));
        let verb = if names.len() == 1 { "is" } else { "are" };
        Some(Stop {
            state: "drained".into(),
            reason: format!("{} {verb} drained", listed(&names)).into(),
            effect: effect.into(),
            partial: free > 0,
            until,
        })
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
        if found.as_ref().is_none_or(|own| own.partial)
            && let Some(stop) = Placement::of(state, parent).drain(state)
        {
            found = inherited(&stop, &parent.name).or(found);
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

/// What a `stop` of the job `parent` means for the jobs after it. They do not wait for a node
/// that is drained without an end, if the parent has others.
pub(crate) fn inherited(stop: &Stop, parent: &str) -> Option<Stop> {
    if stop.partial && stop.until.is_none() {
        return None;
    }
    let effect = format!("it waits for a success of {parent}").into();
    Some(Stop { effect, partial: false, ..stop.clone() })
}

fn sorted(state: &State, is_wanted: impl Fn(&Member) -> bool) -> Vec<&Member> {
    let mut nodes = Vec::from_iter(state.members().filter(|member| is_wanted(member)));
    nodes.sort_unstable_by_key(|member| &member.name);
    nodes
}
