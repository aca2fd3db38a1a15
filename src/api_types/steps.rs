//! Decides what people are told about chains and rolls: which jobs are stopped, and how far a due
//! time has come on each host. The API, the metrics and the notifications all read it here.
//!
//! Suppose `dump` has failed on db2. Its child `upload` has `run_on = parent`, so it has a
//! [`Holdup`] on db2 alone. Its child `report` waits for all hosts, so it is stopped as a whole.
//! Its child `unmount` has `parent_on = always`, so nothing holds it up.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bellwether_base::ident::NodeId;
use bellwether_base::time::Wall;
use bellwether_job::fields::value::Word;
use bellwether_job::{ParentOn, Spec};
use bellwether_scheduler::run::launch::{execution_id, node_name};
use bellwether_scheduler::schedule::is_node_of;
use bellwether_scheduler::store::{
    DueTime, Execution, FinalState, Fire, Hindrance, Incident, IncidentKind, Job, ParentResult,
    Reason, State, WorkValues,
};

use crate::types::{HostGroup, HostState, JobRemedy, JsonStr, Progress, RemedyKind, StoppedJobs};
use crate::{NAMED_MAX, listed};

/// Most jobs below one job that [`stopped_jobs`] examines.
pub const EXAMINED_MAX: usize = 25;
/// Most children of one job among which the visible ones are searched.
const READ_MAX: usize = 1_000;

/// A function that returns whether the reader may know a job.
pub type IsVisible<'a> = &'a dyn Fn(&Job) -> bool;
/// A function that returns whether a node that has missed a run may still be out of reach.
pub type IsAway<'a> = &'a dyn Fn(NodeId) -> bool;

/// A job that stops a dependent job below it.
pub struct Holdup<'a> {
    /// The job above.
    pub job: &'a Job,
    /// The worst of its incidents that count; `None` if it is disabled.
    pub kind: Option<IncidentKind>,
    /// When it began, if that is known.
    pub since: Option<Wall>,
    /// The hosts on which the dependent job is stopped; empty if it is stopped as a whole.
    pub nodes: BTreeSet<&'a str>,
}

impl<'a> Holdup<'a> {
    /// What stops `job`, the nearest job first. It has the state `stopped` if there is anything.
    pub fn all(state: &'a State, job: &'a Job, is_visible: IsVisible<'_>) -> Vec<Self> {
        let mut all = Vec::new();
        if job.facts.disabled || job.timing.parent.is_empty() {
            return all;
        }
        let mut steps = vec![job];
        for above in state.ancestors(job).take_while(|it| is_visible(it)) {
            all.extend(Self::of(state, above, &steps));
            steps.push(above);
        }
        all
    }

    /// How `above` stops a job. `steps` are that job, and all jobs between the two.
    fn of(state: &'a State, above: &'a Job, steps: &[&Job]) -> Option<Self> {
        let mut found = Self { job: above, kind: None, since: None, nodes: BTreeSet::new() };
        if above.facts.disabled {
            let enabled = above.revisions().iter().rfind(|revision| !revision.disabled);
            return Some(Self { since: enabled.map(|revision| revision.until), ..found });
        }
        if above.active_incidents().is_empty() {
            return None;
        }
        let specs: Vec<Spec> =
            steps.iter().filter_map(|it| Spec::from_bytes(&it.spec).ok()).collect();
        let is_per_host = steps.iter().all(|step| step.runs_on_parent());
        // It may have succeeded without the node of an incident, for example during a drain.
        let last_done = LazyCell::new(|| {
            above.ended_due_times().next().filter(DueTime::is_done).map(|it| it.at)
        });
        let mut is_whole = false;
        for incident in above.active_incidents() {
            if !holds_up(above, incident, &specs, is_per_host) || is_mended(above, incident) {
                continue;
            }
            if is_per_host && let Some(node) = incident.node {
                let Some(host) = state.member(state.successor(node)) else { continue };
                if !specs.iter().all(|spec| is_node_of(state, host, spec)) {
                    continue;
                }
                found.nodes.insert(&host.name);
            } else if incident.is_overtaken && *last_done >= Some(incident.due.last) {
                continue;
            } else {
                is_whole = true;
            }
            found.kind = found.kind.into_iter().chain([incident.kind]).min();
            found.since = found.since.into_iter().chain([incident.since]).min();
        }
        if is_whole {
            found.nodes.clear();
        }
        if found.kind.is_some() { Some(found) } else { None }
    }

    /// As in `dump is failing on db2`.
    pub fn clause(&self) -> String {
        let kinds = BTreeSet::from_iter(self.job.active_incidents().iter().map(|it| it.kind));
        let what = match self.kind {
            None => "is disabled",
            Some(_) if kinds.len() > 1 && self.nodes.len() > 1 => "has not succeeded",
            Some(IncidentKind::Failed) => "is failing",
            Some(IncidentKind::Lost) => "was lost",
            Some(IncidentKind::Missed) => "was missed",
        };
        let mut clause = format!("{} {what}", self.job.name);
        if !self.nodes.is_empty() {
            clause += &format!(" on {}", listed(&Vec::from_iter(self.nodes.iter().copied())));
        }
        clause
    }
}

/// Whether `incident` keeps the last of the jobs with these `specs` from a run that it would have
/// had. A job that starts after a failure has a result of its own, which the next ones follow.
fn holds_up(above: &Job, incident: &Incident, specs: &[Spec], is_per_host: bool) -> bool {
    let is_miss = incident.is_unstarted();
    // A job that always runs, but only once, needs a result on just one host.
    let lacks_results = || {
        let due = incident.last.run().and_then(|run| above.ended_due_time_of(run.group));
        let is_start = |ending| ParentResult::of(&ending).starts(ParentOn::Always);
        is_per_host
            || incident.node.is_none()
            || above.skip_of(incident).is_some()
            || due.is_some_and(|due| !due.results().any(|(_, ending)| is_start(ending)))
    };
    incident.values == WorkValues::Defaults
        && specs.iter().all(|spec| match spec.parent_on {
            ParentOn::Success => true,
            ParentOn::Always => is_miss && lacks_results(),
            ParentOn::Failure => false,
        })
}

/// Whether the node of `incident` has succeeded since, in a fire that is still open on others. The
/// incident ends only with that fire, but the chain of the node goes on.
pub fn is_mended(job: &Job, incident: &Incident) -> bool {
    job.open_fires().flat_map(Fire::executions).any(|it| {
        Some(it.run.node) == incident.node
            && it.run.record > incident.last.record
            && it.due_second() >= incident.due.last
            && it.run.outcome().is_some_and(|ending| ending.end == FinalState::Succeeded)
            && WorkValues::of(job, &it) == incident.values
    })
}

/// The jobs that `job` stops, the nearest first.
pub fn stopped_jobs(state: &State, job: &Job, is_visible: IsVisible<'_>) -> Vec<StoppedJobs> {
    let mut all: Vec<StoppedJobs> = Vec::new();
    if !job.facts.disabled && job.active_incidents().is_empty() {
        return all;
    }
    let mut room = EXAMINED_MAX;
    let mut unread = VecDeque::from([(job, Vec::new())]);
    while let Some((parent, steps_above)) = unread.pop_front() {
        for child in state.children(&parent.name).take(READ_MAX).filter(|it| is_visible(it)) {
            if room == 0 {
                if let Some(last) = all.last_mut() {
                    last.more = true;
                }
                return all;
            }
            room -= 1;
            let mut steps = steps_above.clone();
            steps.push(child);
            let Some(holdup) = Holdup::of(state, job, &steps) else { continue };
            unread.push_back((child, steps));
            if child.facts.disabled {
                continue;
            }
            let name = state.group_of(child.id).map_or(&*child.name, |group| &group.section);
            let name = JsonStr::from(name.to_owned());
            let nodes = JsonStr::all(holdup.nodes.into_iter().map(str::to_owned));
            match all.iter_mut().find(|known| known.nodes == nodes) {
                Some(known) => known.job_names.push(name),
                None => all.push(StoppedJobs { job_names: vec![name], nodes, more: false }),
            }
        }
    }
    all
}

impl HostState {
    /// The state of the host on which `execution` is the run that counts.
    pub fn of(execution: &Execution) -> Self {
        let run = execution.run;
        let Some(ending) = run.outcome() else {
            return if run.is_queued() && !run.is_retry() { Self::Waiting } else { Self::Open };
        };
        match (ending.reason, ending.end) {
            (Some(Reason::Hindered(Hindrance::Stopped)), _) => Self::Stopped,
            (Some(Reason::Parent(result)), _) if result > ParentResult::Succeeded => Self::Stopped,
            (Some(Reason::Parent(_) | Reason::Transient), _) => Self::Skipped,
            _ if ending.is_done() => Self::Done,
            (_, FinalState::Failed | FinalState::TimedOut) => Self::Failed,
            (_, FinalState::Killed) => Self::Killed,
            (_, FinalState::Lost) => Self::Lost,
            (_, FinalState::Missed) => Self::Missed,
            (_, FinalState::Skipped | FinalState::Succeeded) => Self::Skipped,
        }
    }
}

/// Whether [`Progress::of`] says anything about `job`.
fn has_steps(state: &State, job: &Job, is_visible: IsVisible<'_>) -> bool {
    job.rolling().is_some()
        || !job.timing.parent.is_empty()
        || state.children(&job.name).take(READ_MAX).any(is_visible)
}

impl Progress {
    /// How far `due` has come; `None` unless `job` is a roll or in a chain, and has several hosts.
    pub fn of(
        state: &State,
        job: &Job,
        due: &DueTime<'_>,
        is_visible: IsVisible<'_>,
        is_away: IsAway<'_>,
    ) -> Option<Self> {
        if !has_steps(state, job, is_visible) {
            return None;
        }
        let runs = job.hosts_of(due);
        if runs.len() < 2 {
            return None;
        }
        let mut by_state = BTreeMap::<HostState, Vec<String>>::new();
        for run in runs.values() {
            let name = node_name(state, run.id()).into_owned();
            by_state.entry(HostState::of(run)).or_default().push(name);
        }
        let mut progress = Self::default();
        if job.rolling().is_some() && by_state.contains_key(&HostState::Stopped) {
            progress.remedies = resumption(state, job, &runs, is_away);
            let sentences =
                progress.remedies.iter().map(|it| format!("{}: {}", it.purpose, it.command));
            progress.advice = Vec::from_iter(sentences).join(". ").into();
        }
        let mut clauses = Vec::new();
        for (host_state, mut names) in by_state {
            names.sort_unstable();
            let all = Vec::from_iter(names.iter().map(String::as_str));
            clauses.push(format!("{} on {}", host_state.as_str(), listed(&all)));
            progress.hosts.push(HostGroup {
                state: host_state.into(),
                count: names.len(),
                nodes: JsonStr::all(names.into_iter().take(NAMED_MAX)),
            });
        }
        progress.text = clauses.join("; ").into();
        Some(progress)
    }

    /// The number of hosts with this state.
    pub fn count(&self, state: HostState) -> usize {
        self.hosts.iter().filter(|it| it.state.is(state)).map(|it| it.count).sum()
    }
}

/// What resumes the roll of `job`, which has stopped with these `runs`; empty if nothing would.
fn resumption(
    state: &State,
    job: &Job,
    runs: &BTreeMap<NodeId, Execution>,
    is_away: IsAway<'_>,
) -> Vec<JobRemedy> {
    if state.paused().is_some() || !job.incidents().open().iter().any(is_of_stopped_roll) {
        return Vec::new();
    }
    let mut omitted = None;
    let mut absent = None;
    for (&node, run) in runs {
        let Some(ending) = run.run.outcome() else { continue };
        let is_left_out = state.is_drained(node) || state.member(node).is_none();
        if is_left_out || ending.is_done() || HostState::of(run) == HostState::Stopped {
            continue;
        }
        if state.is_stuck(node) || (ending.reason == Some(Reason::Unreachable) && is_away(node)) {
            absent.get_or_insert(node_name(state, run.id()));
        } else if !job.needs_rerun(&ending) {
            omitted.get_or_insert(run.id());
        }
    }
    let mut remedies = Vec::new();
    let mut add = |kind: RemedyKind, purpose: String, command: String| {
        remedies.push(JobRemedy::new(kind, purpose, command));
    };
    add(RemedyKind::Rerun, "To resume the roll".into(), format!("bellwether rerun {}", job.name));
    if let Some(run) = omitted {
        let purpose = format!("To repeat it on {} too", node_name(state, run));
        let command = format!("bellwether rerun {}", execution_id(state, run));
        add(RemedyKind::RerunLost, purpose, command);
    }
    if let Some(node) = absent {
        let purpose = format!("To go on without {node}, first");
        add(RemedyKind::Drain, purpose, format!("bellwether node drain {node}"));
    }
    remedies
}

/// Whether `incident` is that of a host which a roll has not reached, because it has stopped.
pub fn is_of_stopped_roll(incident: &Incident) -> bool {
    let ending = incident.last.execution().and_then(|it| it.run.outcome());
    ending.is_some_and(|it| it.reason == Some(Reason::Hindered(Hindrance::Stopped)))
}
