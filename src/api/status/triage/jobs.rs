//! The rows about jobs, and the cause of each: an impaired node, or a job that it waits for.

use std::collections::BTreeSet;
use std::rc::Rc;

use bellwether_api_types::steps::is_of_stopped_roll;
use bellwether_job::fields::value::Word;
use bellwether_scheduler::schedule::{Budget, deadline_source};
use bellwether_scheduler::store::{
    Hindrance, Impairment, Job, Member, MemberState, SkipReason, State,
};

use crate::ApiView;
use crate::jobs::read::placement::Placement;
use crate::jobs::read::state::{ends_by_acknowledgement, name_of};
use crate::runs::holders::job_of;
use crate::runs::rerun::remedies;
use crate::types::JobStateName::{self, Failing, Late, Long, Lost, Missed};
use crate::types::{
    GroupPart, JobGroup, JobState, JsonStr, Progress, RemedyKind, RowKind, TriageRow,
};

/// The row of one job, or of a part of a group.
pub(super) struct JobRow {
    pub(super) row: TriageRow,
    pub(super) state: JobStateName,
    pub(super) cause: Option<Cause>,
    pub(super) is_muted: bool,
}

/// Another problem from which the problem of a job follows.
pub(super) enum Cause {
    Nodes(Impairment),
    Job(Rc<str>),
}

impl JobRow {
    /// The row for `part` of `group`; `None` if its first job has been deleted in the meantime.
    pub(super) fn of(
        view: &ApiView<'_>,
        group: &JobGroup,
        part: &GroupPart,
        budget: &mut Budget,
    ) -> Option<Self> {
        let job = view.job_named(part.first.job_name.raw())?;
        let worst = part.first.states.first()?;
        let state = worst.state.known()?;
        budget.spend(8 + view.state.members().len() / 4);
        let remedies = remedies::of_job(view, job);
        budget.read_state(view.scheduler, job);
        let mut row = TriageRow {
            can_acknowledge: ends_by_acknowledgement(view, job, state),
            can_rerun: remedies.iter().any(|remedy| remedy.kind.is(RemedyKind::Rerun)),
            remedies,
            ..TriageRow::of_part(group, part)?
        };
        if group.jobs == 1 {
            row.nodes = nodes_of(view, job, worst);
            row.progress = progress_of(view, job, worst);
        }
        if state == Late
            && let Some(due) = job.ended_due_times().find(|due| !job.is_other_work(due))
            && let Some(run) = remedies::killed_run(view, job, &due)
        {
            row.advice = format!("To repeat the work: bellwether rerun {run}").into();
        }
        row.stopped_jobs = view.stopped_jobs(job);
        let stopped: usize = row.stopped_jobs.iter().map(|it| it.job_names.len()).sum();
        budget.spend(stopped * (4 + job.active_incidents().len() / 8));
        if let Some(silence) = job.silence_at(view.now.wall) {
            row.author = silence.author.clone().into();
            row.note = silence.note.clone().into();
        }
        let cause = match awaited_job(view, job, state) {
            Some(awaited) => Some(Cause::Job(Rc::clone(&awaited.name))),
            None => outage(view, &row.nodes, worst).map(Cause::Nodes),
        };
        Some(Self { row, state, cause, is_muted: part.first.is_muted() })
    }

    pub(super) fn follows_from(&self, other: &TriageRow) -> bool {
        match (&self.cause, other.kind.known()) {
            (Some(Cause::Nodes(cause)), Some(RowKind::Node)) => {
                other.state == cause.as_str()
                    && self.row.nodes.iter().any(|it| other.nodes.contains(it))
            }
            (Some(Cause::Job(name)), Some(RowKind::Job)) => other.job_name == &**name,
            (Some(Cause::Job(name)), Some(RowKind::Group)) => {
                let node = name.strip_prefix(other.name.raw()).and_then(|it| it.strip_prefix('.'));
                node.is_some_and(|node| other.nodes.iter().any(|it| *it == node))
            }
            (Some(Cause::Job(name)), Some(RowKind::Jobs)) => {
                other.job_names.iter().any(|it| *it == &**name)
            }
            _ => false,
        }
    }
}

/// How far the due time has come that shows the problem `worst`.
fn progress_of(view: &ApiView<'_>, job: &Job, worst: &JobState) -> Option<Progress> {
    let at = worst.scheduled_for?.second();
    view.progress(job, &job.due_times().find(|due| due.at == at)?)
}

/// The job that has made `job` late or missed, as `state` says: an ancestor that lacks a success,
/// or the holder of its lock.
fn awaited_job<'a>(view: &ApiView<'a>, job: &'a Job, state: JobStateName) -> Option<&'a Job> {
    let mut reasons = job.active_incidents().iter().filter_map(|it| it.last.skip_reason());
    match state {
        Late => deadline_source(view.state, job).or_else(|| lock_holder(view.state, job)),
        Missed if reasons.any(|it| it == SkipReason::Hindered(Hindrance::PartialParent)) => {
            view.state.job_named(&job.timing.parent)
        }
        _ => None,
    }
}

fn lock_holder<'a>(state: &'a State, job: &Job) -> Option<&'a Job> {
    let (_, mut holders) = state.awaited_lock(job.lock_waiter()?)?;
    job_of(state, holders.next()?)
}

/// The sorted names of the nodes on which `job` has the problem `worst`.
fn nodes_of(view: &ApiView<'_>, job: &Job, worst: &JobState) -> Vec<JsonStr<'static>> {
    let state = view.state;
    let mut names = BTreeSet::new();
    let mut stopped = BTreeSet::new();
    let mut lacks_node = false;
    for incident in job.active_incidents().iter().filter(|it| worst.state.is(name_of(it.kind))) {
        if is_of_stopped_roll(incident) {
            stopped.extend(incident.node.and_then(|node| state.last_name(node)));
            continue;
        }
        names.extend(incident.node.and_then(|node| state.last_name(node)));
        let reason = incident.last.skip_reason();
        lacks_node |= matches!(
            reason,
            Some(SkipReason::Unreachable | SkipReason::Unable(_) | SkipReason::Drained)
        );
    }
    if names.is_empty() {
        names = stopped;
    }
    if !worst.node_name.is_empty() {
        names.insert(worst.node_name.raw());
    }
    if names.is_empty() && lacks_node {
        names.extend(Placement::of(state, job).nodes.into_iter().map(|member| &*member.name));
    }
    JsonStr::all(names.into_iter().map(str::to_owned))
}

/// The impairment that explains the problem `worst`. All `nodes`, which must be sorted, have to
/// share it unexpectedly. For a missed, lost or late job, it must also have begun on one of them no
/// later than the problem.
fn outage(view: &ApiView<'_>, nodes: &[JsonStr<'_>], worst: &JobState) -> Option<Impairment> {
    if worst.state.is(Failing) || worst.state.is(Long) {
        return None;
    }
    let is_meant = |member: &&Member| {
        member.state == MemberState::Registered
            && nodes.binary_search(&member.name.as_str().into()).is_ok()
    };
    let is_event = worst.state.is(Missed) || worst.state.is(Lost) || worst.state.is(Late);
    let mut has_preceded = !is_event;
    let mut found = None;
    for member in view.state.members().filter(is_meant) {
        let cause = view.impairment(member.id).filter(|cause| cause.stops_runs())?;
        if view.is_absence_expected(member.id) || *found.get_or_insert(cause) != cause {
            return None;
        }
        has_preceded |= view.condition(member.id).is_some_and(|it| Some(it.since) <= worst.since);
    }
    if has_preceded { found } else { None }
}
