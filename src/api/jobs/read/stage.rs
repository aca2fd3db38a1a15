//! Decides how far a job with a one-off time has come, and says it in words.
//!
//! Lists, `why` and the dashboard all show what [`OneOff::of`] returns. The stage is derived from
//! the state and the time; only the leader also knows that a released run still waits. It raises no
//! alert: only an incident does.

use bellwether_base::time::{Second, Wall};
use bellwether_cron::civil::{FIRST, LAST};
use bellwether_cron::{is_after, one_off_time};
use bellwether_job::callback::is_callback;
use bellwether_scheduler::store::{
    DueTime, Ending, Execution, FinalState, Fire, FireTrigger, IncidentKind, Job, OneOffResult,
    Reason, RunState, SkipReason, Status,
};

use crate::ApiView;
use crate::jobs::deferred;
use crate::runs::activity::OpenRun;
use crate::runs::outcomes::{decisive, reason_of};
use crate::runs::render::HistoryEntry;
use crate::types::Stage;

/// The clause about a one-off time that a pause has deferred.
pub(super) const AWAITS_UNPAUSE: &str = "it is due, and waits for the end of the pause";

/// A job with `@at` or `@after`.
pub(crate) struct OneOff<'a> {
    job: &'a Job,
    /// Its due time; `None` if it has none, as after the grace period of `@after`.
    pub(crate) due: Option<Second>,
    /// Its due time, or else the time in its schedule.
    pub(crate) time: Second,
    pub(crate) basis: Basis<'a>,
}

/// The fact from which the stage follows.
pub(crate) enum Basis<'a> {
    /// This run is open, or has failed and gets a retry.
    Open(Stage, Execution),
    /// What the history has for its time.
    Result(DueTime<'a>),
    /// The history lacks its runs, as after a restore, but they were counted.
    Counted(Status),
    /// An earlier job of this name has succeeded for its time, perhaps with this run.
    EarlierJob(Option<Execution>),
    /// Its time is still to be decided.
    Coming,
    /// It was deleted before that.
    Deleted,
    /// `starts_at` or `expires_at` excludes its time.
    Excluded,
    /// Its time had passed when it was stored.
    StoredLate,
    /// It was disabled at its time.
    Disabled,
    /// The cluster was paused at its time.
    Paused,
    /// It should have run, but nothing is kept of that.
    Unrecorded,
}

/// The stage of `job`, which may be deleted; `None` unless it has a one-off time.
pub(crate) fn of(view: &ApiView<'_>, job: &Job) -> Option<Stage> {
    Some(OneOff::of(view, job)?.stage())
}

/// The time of a one-off job that only waits for it. Its earlier runs were for other times.
pub(crate) fn coming_time(view: &ApiView<'_>, job: &Job) -> Option<Second> {
    let one_off = OneOff::of(view, job)?;
    if matches!(one_off.basis, Basis::Coming) { one_off.due } else { None }
}

/// The coming second in which the stage of `job` may change without a record.
pub(crate) fn lasts_until(view: &ApiView<'_>, job: &Job) -> Option<Second> {
    let is_suspended = job.facts.disabled || view.state.paused().is_some();
    if !is_suspended && !job.has_open_fire() {
        return None;
    }
    let change = match OneOff::of(view, job)?.basis {
        Basis::Coming => coming_time(view, job)?,
        // No record says when its process starts.
        Basis::Open(Stage::Waiting | Stage::Retrying, it) if it.run.state == RunState::Open => {
            view.now.wall.second().plus(1)
        }
        _ => return None,
    };
    if change > view.now.wall.second() { Some(change) } else { None }
}

impl<'a> OneOff<'a> {
    pub(crate) fn of(view: &ApiView<'a>, job: &'a Job) -> Option<Self> {
        if !job.timing.parent.is_empty() {
            return None;
        }
        let at = one_off_time(&job.timing.schedule)?;
        let is_excluded = job.timing.starts.is_some_and(|starts| at < starts)
            || job.timing.expires.is_some_and(|expires| expires < at);
        let mut due = if is_excluded { None } else { Some(at) };
        if is_after(job.timing.schedule.as_bytes()) {
            due = view.past().scheduled(job, &(FIRST..=LAST)).next();
        }
        let time = due.unwrap_or(at);
        let basis = open(view, job)
            .or_else(|| result(view, job, time).map(Basis::Result))
            .or_else(|| counted(job, time))
            .unwrap_or_else(|| match due {
                None if is_excluded => Basis::Excluded,
                Some(due) if is_coming(view, job, due) => Basis::Coming,
                _ => without_result(view, job, at, time),
            });
        Some(Self { job, due, time, basis })
    }

    pub(crate) fn stage(&self) -> Stage {
        match &self.basis {
            Basis::Open(stage, _) => *stage,
            Basis::Result(due) if self.is_cut_short(due) => Stage::Cancelled,
            Basis::Result(due) => due.worst().map_or(Stage::Missed, |(_, ending)| after(&ending)),
            Basis::Counted(Status::Success) | Basis::EarlierJob(_) => Stage::Succeeded,
            Basis::Counted(_) => Stage::Failed,
            Basis::Coming => Stage::Waiting,
            Basis::Deleted | Basis::Excluded | Basis::Disabled | Basis::Paused => Stage::Cancelled,
            Basis::StoredLate | Basis::Unrecorded => Stage::Missed,
        }
    }

    /// Whether the deletion of the job has ended the attempts for `due`. Its result is then still
    /// the failure before the cancelled retry.
    fn is_cut_short(&self, due: &DueTime<'_>) -> bool {
        let mut reasons = due.executions().filter_map(|it| it.run.outcome()?.reason);
        self.job.deletion().is_some()
            && !due.is_done()
            && reasons.any(|reason| matches!(reason, Reason::JobDeleted | Reason::Killed))
    }

    /// The stage with its cause, as a clause. `time` puts a time into words.
    pub(crate) fn text(&self, view: &ApiView<'_>, time: &dyn Fn(Second) -> String) -> String {
        let job = self.job;
        match &self.basis {
            Basis::Open(Stage::Retrying, run) => self.retry_text(view, run),
            Basis::Open(Stage::Running, run) => format!("attempt {} is open", run.run.attempt),
            Basis::Open(..) => "it is due, and waits for its turn".into(),
            Basis::Result(due) => match due.worst() {
                Some((run, _)) if self.stage() == Stage::Succeeded => self.success_text(run, time),
                _ => result_text(view, job, due),
            },
            Basis::Counted(status) => {
                let result = if *status == Status::Success { self.success() } else { "has failed" };
                format!("it {result}, but that run is no longer kept")
            }
            Basis::EarlierJob(Some(run)) => {
                format!("{}, and was then stored again", self.success_text(run, time))
            }
            Basis::EarlierJob(None) => format!("it {}, and was then stored again", self.success()),
            Basis::Coming if deferred::first(view, job).is_some() => AWAITS_UNPAUSE.into(),
            Basis::Coming => {
                let due = self.due.map(time).unwrap_or_default();
                let condition = if job.facts.disabled { ", if it is enabled by then" } else { "" };
                format!("it is due at {due}{condition}")
            }
            Basis::Deleted => "it was deleted without a run".into(),
            Basis::Excluded => "its starts_at or expires_at excludes its time".into(),
            Basis::StoredLate => {
                "its time had passed when it was stored; an earlier job of this name may have run"
                    .into()
            }
            Basis::Disabled => "it was disabled at its time".into(),
            Basis::Paused => "the cluster was paused at its time".into(),
            Basis::Unrecorded => "its time has passed, and no result is kept".into(),
        }
    }

    fn success(&self) -> &'static str {
        if is_callback(&self.job.spec) { "was delivered" } else { "succeeded" }
    }

    fn success_text(&self, run: &Execution, time: &dyn Fn(Second) -> String) -> String {
        let mut text = format!("it {}", self.success());
        if let Some(ending) = run.run.outcome() {
            text += &format!(" at {}", time(ending.finished.second()));
            text.extend(ending.http_status.map(|status| format!(" with the status {status}")));
        }
        if run.run.is_retry() {
            text += &format!(", at attempt {}", run.run.attempt);
        }
        text
    }

    fn retry_text(&self, view: &ApiView<'_>, run: &Execution) -> String {
        let job = self.job;
        let failed = if run.run.is_open() { job.attempt_before(run.id()) } else { Some(*run) };
        let Some(failed) = failed else { return "an attempt has failed".into() };
        let reason = reason_of(view, job, &HistoryEntry::Run(failed));
        // The time limits such tries, and not their number.
        if failed.run.is_unsent_call() {
            return format!("attempt {} has failed: {reason}", failed.run.attempt);
        }
        let retries = view.state.fire(job.id, run.group).map_or(0, |fire| fire.retries);
        format!("attempt {} of {} has failed: {reason}", failed.run.attempt, u32::from(retries) + 1)
    }
}

fn result_text(view: &ApiView<'_>, job: &Job, due: &DueTime<'_>) -> String {
    match decisive(due) {
        Some(HistoryEntry::Skip(_, _, skip)) if skip.reason == SkipReason::Lost => {
            "its time has passed after the last backup or record, so it may have run".into()
        }
        Some(shown) => reason_of(view, job, &shown),
        None => String::new(),
    }
}

/// The unfinished run that has come furthest.
fn open(view: &ApiView<'_>, job: &Job) -> Option<Basis<'static>> {
    let mut found = None;
    for execution in job.open_fires().flat_map(Fire::executions) {
        let run = execution.run;
        let is_waiting = || {
            view.is_unsent(execution.id())
                || OpenRun::of(view, &execution).is_none_or(|it| it.is_waiting())
        };
        if run.is_open() && !is_waiting() {
            return Some(Basis::Open(Stage::Running, execution));
        }
        if run.is_open() && run.is_retry() {
            found = Some(Basis::Open(Stage::Retrying, execution));
        } else if run.is_open() {
            found.get_or_insert(Basis::Open(Stage::Waiting, execution));
        }
    }
    match job.owed_retries().find_map(|run| job.execution(run)) {
        Some(failed) => Some(Basis::Open(Stage::Retrying, failed)),
        None => found,
    }
}

/// The newest result for `time`. Once that has passed, a manual run counts too, unless it has not
/// even started.
fn result<'a>(view: &ApiView<'_>, job: &'a Job, time: Second) -> Option<DueTime<'a>> {
    // A manual success deletes an ephemeral job before its time.
    if job.facts.ends.is_ephemeral()
        && view.state.job(job.id).is_none()
        && let Some(last) = job.due_times().next()
        && last.trigger() == FireTrigger::Manual
        && job.deletion().is_some_and(|it| last.executions().any(|run| run.run.record == it.index))
    {
        return Some(last);
    }
    let was_tried = |due: &DueTime<'_>| due.worst().is_some_and(|(_, it)| it.was_tried());
    let mut since = job.due_times().take_while(|due| due.at >= time);
    since.find(
        |due| if due.trigger() == FireTrigger::Manual { was_tried(due) } else { due.at == time },
    )
}

fn counted(job: &Job, time: Second) -> Option<Basis<'static>> {
    let counts = job.counts();
    let last = counts.last_success.max(counts.last_error).map(Wall::second);
    let is_of_time = last.max(job.last_judged_due()) >= Some(time);
    let has_status = counts.status != Status::Untriggered;
    // A run in the history that does not count is for another time.
    let is_forgotten = job.executions().next().is_none();
    if is_of_time && has_status && is_forgotten {
        Some(Basis::Counted(counts.status))
    } else {
        None
    }
}

/// Whether the leader is still to claim `due`.
fn is_coming(view: &ApiView<'_>, job: &Job, due: Second) -> bool {
    if due <= job.decided_until || view.state.job(job.id).is_none() {
        return false;
    }
    let is_disabled = job.facts.disabled && job.disabled_until().is_none_or(|until| until > due);
    due > view.now.wall.second() || !(is_disabled || was_paused(view, job, due))
}

/// Whether a pause has dropped `due` of `job`. An ephemeral job runs after any pause.
fn was_paused(view: &ApiView<'_>, job: &Job, due: Second) -> bool {
    let is_paused = view
        .state
        .paused()
        .filter(|pause| !pause.keeps_due_times())
        .is_some_and(|pause| pause.since < due && pause.until.is_none_or(|until| due < until));
    !job.facts.ends.is_ephemeral() && (is_paused || view.state.former_pause(due).is_some())
}

/// Why `job` has had no run for `time`. `at` is the time in its schedule.
fn without_result(view: &ApiView<'_>, job: &Job, at: Second, time: Second) -> Basis<'static> {
    let revision = job.revision_at(time);
    if job.anchor >= time {
        earlier_job(view, job, at, time).unwrap_or(Basis::StoredLate)
    } else if job.deletion().is_some() && revision.is_none() {
        Basis::Deleted
    } else if job.was_disabled_at(time) == Some(true) {
        Basis::Disabled
    } else if was_paused(view, job, time) {
        Basis::Paused
    } else if job.was_disabled_at(time).is_none() {
        // Each other way to pass a due time without a run leaves a record.
        Basis::Disabled
    } else {
        // A backup may have been restored into the cluster that has done the work since.
        earlier_job(view, job, at, time).unwrap_or(Basis::Unrecorded)
    }
}

fn earlier_job(view: &ApiView<'_>, job: &Job, at: Second, time: Second) -> Option<Basis<'static>> {
    let run = earlier_success(view, job, time);
    if run.is_some() || view.state.one_off_result(&job.name, at) == OneOffResult::Succeeded {
        Some(Basis::EarlierJob(run))
    } else {
        None
    }
}

/// The run with which a deleted job of the same name has succeeded for `time`.
fn earlier_success(view: &ApiView<'_>, job: &Job, time: Second) -> Option<Execution> {
    let earlier = view.deleted_named(&job.name).filter(|other| other.id < job.id);
    let done = earlier.filter_map(|other| result(view, other, time));
    let last = done.filter(|due| due.success().is_some()).last()?;
    last.worst().map(|(run, _)| *run)
}

/// The stage after a last attempt.
fn after(ending: &Ending) -> Stage {
    match IncidentKind::of(ending) {
        Some(IncidentKind::Failed | IncidentKind::Lost) => Stage::Failed,
        Some(IncidentKind::Missed) => Stage::Missed,
        None if ending.end == FinalState::Succeeded => Stage::Succeeded,
        None if matches!(ending.reason, Some(Reason::Overlap | Reason::AlreadyActive)) => {
            Stage::Missed
        }
        None => Stage::Cancelled,
    }
}
