//! Decides the present state of a job, with its cause and its node.
//!
//! The list of jobs, its filter and the summary all show what [`states`] returns. The commands and
//! the dashboard read these routes.

use std::collections::BTreeSet;

use bellwether_api_types::reason;
use bellwether_api_types::steps::{Holdup, is_mended, is_of_stopped_roll};
use bellwether_base::ident::Index;
use bellwether_base::sort::StableSort;
use bellwether_base::time::Second;
use bellwether_cron::civil::format_local;
use bellwether_cron::one_off_time;
use bellwether_job::SpecReader;
use bellwether_job::fields::params::ParamValues;
use bellwether_job::format::canonical::disabled_reason;
use bellwether_scheduler::run::blocked::advice_if_lost;
use bellwether_scheduler::run::launch::execution_id;
use bellwether_scheduler::schedule::{
    Budget, JobHealth, RecentRuns, deadline_source, departed_nodes, is_job_held, is_node_of,
    replaced_in_a_row,
};
use bellwether_scheduler::store::{
    DueTime, Execution, Fire, Incident, IncidentKind, Job, SkipReason, WorkValues,
};

use super::placement::{self, Obstacles};
use super::stage::{self, OneOff};
use crate::jobs::deferred;
use crate::jobs::stored::{stored_spec, zone_of};
use crate::runs::activity::{Activity, OpenRun, unknown_since};
use crate::runs::history::id_of;
use crate::runs::outcomes::{self, decisive, node_of, reason_of};
use crate::runs::render::HistoryEntry;
use crate::status::standing;
use crate::types::{BlockingRun, JobProblems, JobState, JobStateKeys, JobStateName, Stage};
use crate::{ApiView, listed};

/// The keys of the JSON object of `job` that describe its state. Those that must examine the nodes
/// or the deadlines again are there only if the client `wants` them.
pub(crate) fn keys(view: &ApiView<'_>, job: &Job, wants: impl Fn(&str) -> bool) -> JobStateKeys {
    let states = states(view, job);
    let last = job.due_times().find(|due| !due.is_open());
    let worst = states.iter().find(|it| it.needs_attention()).and_then(|it| it.state.known());
    JobStateKeys {
        can_acknowledge: wants("can_acknowledge")
            && worst.is_some_and(|worst| ends_by_acknowledgement(view, job, worst)),
        state: Some(states.first().map_or(JobStateName::Idle.into(), |it| it.state.clone())),
        states: Some(states),
        stage_text: if wants("stage_text") { stage_text(view, job).into() } else { "".into() },
        last_outcome: last.and_then(|due| outcomes::object(view, job, &due)),
        next_run: view.scheduler.next_run(view.state, job, view.now).map(Second::wall),
        standing_problems: standing::of_job(view, job),
        drain: if wants("drain") { placement::stop_of(view, job, Obstacles::Drains) } else { None },
        stop: if wants("stop") { placement::stop_of(view, job, Obstacles::All) } else { None },
    }
}

/// Accounts for the work of [`keys`].
pub(crate) fn spend_on_keys(
    view: &ApiView<'_>,
    job: &Job,
    wants: impl Fn(&str) -> bool,
    budget: &mut Budget,
) {
    spend_on_states(view, job, budget);
    if wants("drain") || wants("stop") {
        let jobs = 1 + view.state.ancestors(job).count();
        budget.scan_entries(4 * jobs * view.state.members().len());
    }
}

/// Accounts for the work of finding the states of `job`.
pub(crate) fn spend_on_states(view: &ApiView<'_>, job: &Job, budget: &mut Budget) {
    budget.read_state(view.scheduler, job);
    for (between, above) in view.state.ancestors(job).enumerate() {
        if let incidents @ 1.. = above.active_incidents().len() {
            budget.spend((between + 1) * (4 + incidents / 8));
        }
    }
}

/// The stage of a one-off job with its cause, as a clause; empty for other jobs.
pub(crate) fn stage_text(view: &ApiView<'_>, job: &Job) -> String {
    let Some(one_off) = OneOff::of(view, job) else { return String::new() };
    let zone = zone_of(view, &job.timing);
    one_off.text(view, &|at| format_local(at, &zone, None))
}

/// What the list of jobs can be filtered by.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StateFilter {
    /// This state applies.
    Is(JobStateName),
    /// The job needs attention.
    Attention,
}

impl StateFilter {
    pub(super) fn takes(self, view: &ApiView<'_>, job: &Job) -> bool {
        let states = states(view, job);
        match self {
            Self::Is(JobStateName::Idle) => states.is_empty(),
            Self::Is(name) => states.iter().any(|it| it.state.is(name)),
            Self::Attention => !problems(states).is_empty(),
        }
    }
}

/// All states that apply to `job`, worst first.
fn states(view: &ApiView<'_>, job: &Job) -> Vec<JobState> {
    let recent = RecentRuns::of(job);
    let health = health(view, job, &recent);
    let mut states = of_open_runs(view, job);
    states.extend(blocked(view, job));
    for incidents in job.active_incidents().chunk_by(|one, next| one.kind == next.kind) {
        states.extend(of_incidents(view, job, incidents));
    }
    states.extend(long(view, job, &health, &recent));
    states.extend(suspended(view, job));
    let holdups = view.holdups(job);
    states.extend(stopped(&holdups));
    states.stable_sort_by_key(|it| it.state.known());
    if let Some(since) = health.late_from {
        let late = late(view, job, since, &states);
        // The job that stops it has the problem, unless the reader is not shown that.
        let source = deadline_source(view.state, job)
            .filter(|it| view.selects(it) && it.silence_at(view.now.wall).is_none());
        if holdups.iter().any(|it| source.is_some_and(|source| source.id == it.job.id)) {
            states.push(JobState { secondary: true, ..late });
        } else {
            states.push(late);
            states.stable_sort_by_key(|it| it.state.known());
        }
    }
    states.extend(silenced(view, job));
    states
}

/// The problems of `job`.
pub(crate) fn problems_of(view: &ApiView<'_>, job: &Job) -> JobProblems {
    let all = states(view, job);
    let is_long = all.iter().any(|it| it.state.is(JobStateName::Long));
    let states = problems(all);
    JobProblems {
        job_name: job.name.to_string().into(),
        silenced_until: job.silence_at(view.now.wall).map(|silence| silence.until),
        alerts_held: !states.is_empty() && !is_long && is_explained_by_absence(view, job),
        states,
    }
}

/// Whether an acknowledgement would end `state`, the worst problem of `job`.
pub(crate) fn ends_by_acknowledgement(view: &ApiView<'_>, job: &Job, state: JobStateName) -> bool {
    match state {
        JobStateName::Failing | JobStateName::Lost | JobStateName::Missed => true,
        JobStateName::Late => {
            let starts = |run: &Execution| view.presumed_start(run);
            view.scheduler.acknowledgement_ends_lateness(view.state, job, &starts, view.now.wall)
        }
        _ => false,
    }
}

/// Whether the alerts of `job` are held back: an expected absence explains its problems, and none
/// of its runs is long. [`problems_of`] says the same, but also computes all states.
pub(crate) fn is_held(view: &ApiView<'_>, job: &Job) -> bool {
    if !is_explained_by_absence(view, job) {
        return false;
    }
    if job.open_runs().next().is_none() {
        return true;
    }
    let recent = RecentRuns::of(job);
    long(view, job, &health(view, job, &recent), &recent).is_none()
}

/// Whether `job` has no incident of a failed or lost run, and an expected absence of a node
/// explains its misses or its lateness.
fn is_explained_by_absence(view: &ApiView<'_>, job: &Job) -> bool {
    let has_only_misses = job.active_incidents().iter().all(Incident::is_unstarted);
    has_only_misses && is_job_held(view.state, job, view.now.wall)
}

/// The `states` of a job that need attention. A state that only follows from another one is left
/// out: a blocked job has no further problem, and `late` counts only if the job has no other one.
fn problems(mut states: Vec<JobState>) -> Vec<JobState> {
    states.retain(JobState::needs_attention);
    if states.first().is_some_and(|worst| worst.state.is(JobStateName::Blocked)) {
        states.truncate(1);
    }
    states
}

/// Whether `job` is failing, late or long now.
pub(crate) fn health(view: &ApiView<'_>, job: &Job, recent: &RecentRuns) -> JobHealth {
    let starts = |run: &Execution| view.presumed_start(run);
    let mut health = JobHealth::of(view.state, view.scheduler, job, recent, &starts, 1);
    if view.leads.is_none() {
        // A run is long only if it is known to have a process.
        health.long_from = None;
    }
    health.active(view.state.paused().is_some()).at(view.now.wall.second())
}

/// The name of a node that could run `job` if it were not drained.
fn drained_node<'a>(view: &ApiView<'a>, job: &Job) -> Option<&'a str> {
    let spec = stored_spec(job).ok()?;
    let mut drained = view.state.members().filter(|member| view.state.is_drained(member.id));
    drained.find(|member| is_node_of(view.state, member, &spec)).map(|member| &*member.name)
}

/// What an operator can do about a job that cannot run, because its node is drained or has left the
/// cluster.
pub(in crate::jobs) fn advice_without_node(view: &ApiView<'_>, job: &Job) -> Option<String> {
    if let Some(node) = drained_node(view, job) {
        return Some(format!("{node} is drained: bellwether node undrain {node}"));
    }
    let spec = stored_spec(job).ok()?;
    let is_served = view.state.members().any(|member| is_node_of(view.state, member, &spec));
    if is_served || !view.can_judge_nodes() {
        return None;
    }
    let member = departed_nodes(view.state, &spec).next()?;
    let advice = advice_if_lost(view.state, member.id, None);
    Some(format!("{} has left the cluster. {advice}", member.name))
}

/// The state `name`, with the reason, the node and the due time of the run or skip `shown`.
fn about(view: &ApiView<'_>, job: &Job, name: JobStateName, shown: &HistoryEntry<'_>) -> JobState {
    JobState {
        state: name.into(),
        reason: reason_of(view, job, shown).into(),
        node_name: node_of(view, shown).into(),
        execution_id: id_of(view, shown).into(),
        scheduled_for: Some(shown.due_time().wall()),
        ..JobState::default()
    }
}

/// The states `queued`, `running` and `unknown`, as far as they apply. Each counts its runs and
/// describes the earliest. A lost run that still has a process counts as running, and comes first.
fn of_open_runs(view: &ApiView<'_>, job: &Job) -> Vec<JobState> {
    let mut states: Vec<JobState> = Vec::new();
    let lost = view.still_running(job).filter_map(|run| job.execution(run));
    let open = job.open_fires().flat_map(Fire::executions).filter(|it| it.run.is_open());
    let mut open = Vec::from_iter(open);
    open.stable_sort_by_key(|it| (it.group, it.recorded_start()));
    for execution in lost.chain(open) {
        let Some(open) = OpenRun::of(view, &execution) else { continue };
        let (name, since) = match open.activity {
            Activity::Queued(_) => (JobStateName::Queued, Some(execution.claimed)),
            Activity::Running | Activity::Lost => (JobStateName::Running, Some(open.started)),
            Activity::Unknown(since) => (JobStateName::Unknown, since),
        };
        match states.iter_mut().find(|known| known.state.is(name)) {
            Some(known) => known.count = known.count.map(|count| count + 1),
            None => {
                let shown = about(view, job, name, &HistoryEntry::Run(execution));
                states.push(JobState { since, count: Some(1), ..shown });
            }
        }
    }
    states
}

fn blocked(view: &ApiView<'_>, job: &Job) -> Option<JobState> {
    let blockage = view.blockage(job, &|node| view.has_failed(node))?;
    let blocked_by = view.unselected().job_or_deleted(blockage.holder).map(|holder| BlockingRun {
        job_name: holder.name.to_string().into(),
        id: execution_id(view.state, blockage.run).into(),
        unknown_since: holder.execution(blockage.run).and_then(|it| unknown_since(view, &it)),
    });
    Some(JobState {
        state: JobStateName::Blocked.into(),
        blocked_by,
        since: Some(blockage.since).max(view.condition(blockage.run.node).map(|it| it.since)),
        reason: blockage.reason.into(),
        advice: blockage.advice.into(),
        node_name: blockage.node.into(),
        ..JobState::default()
    })
}

/// The state that the open `incidents` of one kind give `job`. Its details are from the newest
/// incident. The hosts that a roll has not reached say less than the one that has stopped it.
fn of_incidents(view: &ApiView<'_>, job: &Job, incidents: &[Incident]) -> Option<JobState> {
    let newest = incidents.iter().max_by_key(|it| (!is_of_stopped_roll(it), it.last.record))?;
    let mut state = of_incident(view, job, newest);
    state.secondary = is_of_stopped_roll(newest) && job.incidents().streak().is_some();
    if let Some(advice) = about_mended(view, job, incidents) {
        state.advice = advice.into();
    }
    let count = due_time_count(incidents);
    let more = incidents.iter().any(|incident| incident.due.more);
    if newest.kind != IncidentKind::Failed {
        let first_scheduled_for = incidents.iter().map(|incident| incident.due.first.wall()).min();
        let since = Some(newest.last.at);
        return Some(JobState { since, count: Some(count), more, first_scheduled_for, ..state });
    }
    state.since = incidents.iter().map(|incident| incident.since).min();
    state.count = if more { None } else { Some(count) };
    state.overtaken = newest.is_overtaken;
    if let Some(run) = newest.last.run()
        && let Some(due) = job.ended_due_time_of(run.group)
    {
        state.nodes = due.results().count();
        state.failed_nodes = due.results().filter(|(_, ending)| ending.is_error()).count();
    } else if newest.node.is_some()
        && let Some(due) = newest.last.run().and_then(|run| job.due_time_of(run))
    {
        let nodes = due.executions().map(|it| view.state.successor(it.run.node));
        state.nodes = BTreeSet::from_iter(nodes).len();
    }
    // The results of a due time include the nodes that have recovered, or were acknowledged.
    let nodes = incidents.iter().filter_map(|it| it.node).map(|node| view.state.successor(node));
    let own_count = BTreeSet::from_iter(nodes).len();
    if own_count > 0 {
        state.failed_nodes = own_count;
        state.nodes = state.nodes.max(own_count);
    } else if state.nodes <= 1 && state.params.is_empty() {
        let first = incidents.iter().filter_map(|it| it.first_run).map(|run| run.group).min();
        let nodes = failed_nodes(job, first.unwrap_or_default());
        state.nodes_in_all = if nodes > 1 { nodes } else { 0 };
    }
    Some(state)
}

/// Why `incidents` are still open on nodes that have succeeded since, if any are.
fn about_mended(view: &ApiView<'_>, job: &Job, incidents: &[Incident]) -> Option<String> {
    let mended = incidents.iter().filter(|incident| is_mended(job, incident));
    let names = BTreeSet::from_iter(mended.filter_map(|it| view.state.last_name(it.node?)));
    if names.is_empty() {
        return None;
    }
    let names = listed(&Vec::from_iter(names));
    Some(format!(
        "{} has since succeeded on {names}, which counts when its other runs have ended",
        job.name
    ))
}

/// How many due times `incidents` cover. Incidents on different nodes count as the same due times:
/// three failures on db1 and two on db2 make three. Incidents with different parameters add up.
fn due_time_count(incidents: &[Incident]) -> u64 {
    let mut count = 0;
    for same in incidents.chunk_by(|one, next| one.values == next.values) {
        for part in same.chunk_by(|one, next| one.node.is_some() == next.node.is_some()) {
            count += u64::from(part.iter().map(Incident::count).max().unwrap_or(0));
        }
    }
    count
}

/// On how many nodes `job` has failed, in the fire `first` and all later ones.
fn failed_nodes(job: &Job, first: Index) -> usize {
    let mut nodes = BTreeSet::new();
    for execution in job.newest_executions().take_while(|it| it.group >= first) {
        let run = execution.run;
        if run.outcome().is_some_and(|it| it.is_error()) && !run.is_unstarted_retry() {
            nodes.insert(execution.run.node);
        }
    }
    nodes.len()
}

/// The state that an open incident of this kind gives its job.
pub(crate) fn name_of(kind: IncidentKind) -> JobStateName {
    match kind {
        IncidentKind::Failed => JobStateName::Failing,
        IncidentKind::Lost => JobStateName::Lost,
        IncidentKind::Missed => JobStateName::Missed,
    }
}

/// What has happened last in `incident`: the cause, the node, the execution and its due time.
pub(crate) fn of_incident(view: &ApiView<'_>, job: &Job, incident: &Incident) -> JobState {
    let name = name_of(incident.kind);
    let skip_reason = incident.last.skip_reason();
    let mut state = match last_entry(job, incident) {
        Some(shown) => about(view, job, name, &shown),
        None => {
            let reason =
                skip_reason.map_or("the failed run is no longer kept".into(), reason::of_skip);
            JobState {
                state: name.into(),
                reason: reason.into_owned().into(),
                ..JobState::default()
            }
        }
    };
    if incident.is_unstarted() {
        let last = incident.last_lacking();
        let range = job.skips().rfind(|entry| entry.skip.until == last && incident.end.is_none());
        let due = view.past().last_due_time(job, &DueTime::new(last, range));
        state.scheduled_for = Some(due.wall());
    }
    if let WorkValues::Other(values) = &incident.values {
        state.params = ParamValues((**values).clone());
    }
    if matches!(skip_reason, Some(SkipReason::NoNode | SkipReason::Drained)) {
        state.advice = advice_without_node(view, job).unwrap_or_default().into();
    }
    if skip_reason == Some(SkipReason::NoNode)
        && let Some(node) = drained_node(view, job)
    {
        state.reason = format!("{}; {node} is drained", state.reason.raw()).into();
    }
    state
}

/// The last run or skip of `incident`, from the history. If the history has dropped a run, this is
/// the copy in the incident.
pub(crate) fn last_entry<'a>(job: &'a Job, incident: &Incident) -> Option<HistoryEntry<'a>> {
    if let Some(execution) = incident.last.run().and_then(|run| job.execution(run)) {
        return Some(HistoryEntry::Run(execution));
    }
    match job.skip_of(incident) {
        Some(entry) => Some(HistoryEntry::Skip(entry.index, entry.wall, &entry.skip)),
        None => incident.last.execution().map(HistoryEntry::Run),
    }
}

/// The state `late`, with the best known reason. `others` are the other states of `job`, worst
/// first.
fn late(view: &ApiView<'_>, job: &Job, since: Second, others: &[JobState]) -> JobState {
    let name = JobStateName::Late;
    let newest = job.due_times().find(|due| !due.is_open() && !job.is_other_work(due));
    let unsuccessful = newest.filter(|due| !due.is_done());
    let mut state = JobState { state: name.into(), ..JobState::default() };
    if let Some(giver) = deadline_source(view.state, job) {
        let is_visible = view.scope.contains(giver);
        let name = if is_visible { &giver.name } else { "a job" };
        let problem = if is_visible && giver.is_failing() { "failing" } else { "late" };
        state.reason = format!("it runs after {name}, which is {problem}").into();
    } else if replaced_in_a_row(job).is_some() {
        state.reason = "each run is replaced by the next one before it ends".into();
    } else if let Some(cause) = others.iter().find(|it| !it.reason.is_empty()) {
        state.reason = cause.reason.clone();
        if cause.state.is(JobStateName::Queued) && stage::of(view, job) == Some(Stage::Retrying) {
            state.reason = format!("{}; {}", stage_text(view, job), cause.reason.raw()).into();
        }
        state.node_name = cause.node_name.clone();
    } else if job.has_open_fire() {
        state.reason = "its run has not ended".into();
    } else if let Some(shown) = unsuccessful.as_ref().and_then(decisive) {
        state = about(view, job, name, &shown);
    } else {
        state.reason = "it has not run as often as its key expect says".into();
    }
    let secondary = others.iter().any(JobState::needs_attention);
    JobState { since: Some(since.wall()), secondary, ..state }
}

fn long(
    view: &ApiView<'_>,
    job: &Job,
    health: &JobHealth,
    recent: &RecentRuns,
) -> Option<JobState> {
    let since = health.long_from?;
    let (_, run) = recent.long_run(job, &|run| view.running_since(run))?;
    let shown = about(view, job, JobStateName::Long, &HistoryEntry::Run(job.execution(run)?));
    let reason = match SpecReader::new(&job.spec).warn_after().get() {
        Some(_) => "it takes longer than its warn_after".into(),
        None => "it takes much longer than usual".into(),
    };
    Some(JobState { since: Some(since.wall()), reason, ..shown })
}

fn suspended(view: &ApiView<'_>, job: &Job) -> Option<JobState> {
    let is_one_off = one_off_time(&job.timing.schedule).is_some();
    let owed = if is_one_off { deferred::first(view, job) } else { None };
    let (since, until, what, note) = if job.facts.disabled {
        let disabling = job.revisions().iter().rfind(|revision| !revision.disabled);
        let since = disabling.map(|revision| revision.until);
        let mut until = job.disabled_until();
        if let Some(paused) = view.state.paused() {
            until = until.zip(paused.until).map(|(own, pause)| own.max(pause));
        }
        (since, until, "it is disabled", disabled_reason(&job.spec))
    } else {
        let paused = view.state.paused()?;
        let what = match owed {
            Some(_) => stage::AWAITS_UNPAUSE,
            None if deferred::has_step(view.state, job) => stage::AWAITS_UNPAUSE,
            None => "the cluster is paused",
        };
        (Some(paused.since.wall()), paused.until, what, paused.note.clone())
    };
    Some(JobState {
        state: JobStateName::Suspended.into(),
        scheduled_for: owed.map(Second::wall),
        since,
        until: until.map(Second::wall),
        reason: if note.is_empty() { what.into() } else { format!("{what}: {note}").into() },
        kind: if job.facts.disabled { "disabled" } else { "paused" }.into(),
        note: note.into(),
        ..JobState::default()
    })
}

fn stopped(holdups: &[Holdup<'_>]) -> Option<JobState> {
    let mut state = JobState {
        state: JobStateName::Stopped.into(),
        stopped_by: holdups.first()?.job.name.to_string().into(),
        since: holdups.iter().filter_map(|it| it.since).min(),
        reason: Vec::from_iter(holdups.iter().map(Holdup::clause)).join("; ").into(),
        ..JobState::default()
    };
    if holdups.iter().all(|it| !it.nodes.is_empty()) {
        let nodes = BTreeSet::from_iter(holdups.iter().flat_map(|it| &it.nodes));
        state.stopped_nodes = nodes.len();
        if let [only] = Vec::from_iter(nodes)[..] {
            state.node_name = (*only).to_owned().into();
        }
    }
    Some(state)
}

fn silenced(view: &ApiView<'_>, job: &Job) -> Option<JobState> {
    let silence = job.silence_at(view.now.wall)?;
    Some(JobState {
        state: JobStateName::Silenced.into(),
        since: Some(silence.since),
        until: Some(silence.until),
        reason: silence.note.clone().into(),
        ..JobState::default()
    })
}
