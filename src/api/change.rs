//! The one path of every change of a job: parse, validate, authorize, commit.
//!
//! Each step takes the result of the previous one, which nothing else can make: a
//! [`Draft`](crate::job::Draft), a [`ValidJob`], an [`Authorized`] value, a [`Change`].

use std::ops::Deref;

use super::ApiView;
use super::auth::authorize::{Caller, Role};
use super::error::{ApiError, ErrorCode};
use crate::ident::JobId;
use crate::job::{Concurrency, Spec, ValidJob};
use crate::schedule::timing;
use crate::store::{
    Claim, EndRules, Facts, Finished, Job, JobPut, Operation, Overlap, Record, Servers,
};
use crate::time::Second;

/// What a request may commit.
#[derive(Debug)]
pub(super) enum Change {
    /// Creates or replaces a job.
    Put(Authorized<JobPut>),
    /// Deletes a job, and with `kill` stops its open runs.
    Delete { job: Authorized<JobId>, kill: bool },
    /// Clears the history of a job.
    ClearHistory(Authorized<JobId>),
    /// Starts a manual run.
    Claim(Claim),
    /// Records the end of a run.
    Finish(Finished),
    /// A decision of an operator about a run, a node or the cluster.
    Operation(Operation),
    /// Changes the voters.
    Voters(Servers),
}

/// A job, or the definition of one, that an [`Editor`] may change.
#[derive(Debug)]
pub(super) struct Authorized<T>(T);

/// A caller who has at least the role `write`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Editor {
    pub(super) is_admin: bool,
}

/// The times that a new definition sets; `None` keeps that of the stored job.
#[derive(Clone, Copy, Debug)]
pub(super) struct Times {
    /// The time up to which due times count as decided.
    pub(super) mark: Option<Second>,
    /// The time from which `@every` counts.
    pub(super) anchor: Option<Second>,
}

impl Editor {
    /// The caller of a route that needs the role `write`.
    pub(super) fn of(caller: &Caller) -> Self {
        debug_assert!(caller.role >= Some(Role::Write), "the route must require the role");
        Self { is_admin: caller.role >= Some(Role::Admin) }
    }

    /// Authorizes a change of the stored `job`.
    ///
    /// # Errors
    /// 403 if the job runs as a user whose jobs need the role `admin`, or if that is unknown.
    pub(super) fn change(
        self,
        view: &ApiView<'_>,
        job: &Job,
    ) -> Result<Authorized<JobId>, ApiError> {
        if !self.is_admin {
            let unreadable = |error| {
                let detail = format!("this needs the role admin: the stored definition {error}");
                ApiError::new(ErrorCode::Forbidden, detail).of_job(&*job.name)
            };
            check_user(view, &Spec::from_bytes(&job.spec).map_err(unreadable)?)?;
        }
        Ok(Authorized(job.id))
    }

    /// Authorizes storing `job`, against both its definition and the one that it replaces.
    ///
    /// # Errors
    /// Those of [`Editor::change`], for either definition.
    pub(super) fn put(
        self,
        view: &ApiView<'_>,
        job: &ValidJob,
        times: Times,
    ) -> Result<Authorized<JobPut>, ApiError> {
        if let Some(stored) = view.state.job_named(&job.spec().name) {
            self.change(view, stored)?;
        }
        if !self.is_admin {
            check_user(view, job.spec())?;
        }
        Ok(Authorized(put_of(view, job, times)))
    }

    /// Like [`Editor::put`], but a job that stays as it is needs no permission. The caller must not
    /// store such a job.
    pub(super) fn put_or_keep(
        self,
        view: &ApiView<'_>,
        job: &ValidJob,
        times: Times,
    ) -> Result<Authorized<JobPut>, ApiError> {
        self.put(view, job, times).or_else(|error| {
            let put = put_of(view, job, times);
            let stored = view.state.job_named(&put.name);
            let is_kept = stored.is_some_and(|stored| put.leaves_unchanged(stored));
            if is_kept { Ok(Authorized(put)) } else { Err(error) }
        })
    }
}

impl<T> Authorized<T> {
    pub(super) fn into_inner(self) -> T {
        self.0
    }
}

impl<T> Deref for Authorized<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl From<Change> for Record {
    fn from(change: Change) -> Self {
        match change {
            Change::Put(put) => Self::JobPut(put.0),
            Change::Delete { job, kill } => Self::JobDelete { job: job.0, kill },
            Change::ClearHistory(job) => Self::HistoryCleared(job.0),
            Change::Claim(claim) => Self::Claim(claim),
            Change::Finish(finished) => Self::Finished(finished),
            Change::Operation(operation) => Self::Operation(operation),
            Change::Voters(servers) => Self::Config(servers),
        }
    }
}

fn put_of(view: &ApiView<'_>, job: &ValidJob, Times { mark, anchor }: Times) -> JobPut {
    let spec = job.spec();
    JobPut {
        name: spec.name.clone(),
        spec: job.canonical_for(view.state.schema()),
        timing: timing(spec),
        facts: facts(spec),
        mark,
        anchor,
    }
}

/// Refuses a job of a user, unless the policy of this node's launcher leaves that user to the role
/// `write`.
fn check_user(view: &ApiView<'_>, spec: &Spec) -> Result<(), ApiError> {
    let user = &spec.run_as_user;
    if user.is_empty() || view.host.any_writer.contains(user) {
        return Ok(());
    }
    let detail = format!(
        "a job of \"{user}\" needs the role admin, or the line any-writer in the policy file of \
         the launcher"
    );
    Err(ApiError::new(ErrorCode::Forbidden, detail).in_field("run_as_user").of_job(&*spec.name))
}

/// The properties of a definition that the state keeps outside the stored bytes, so that it need
/// not parse them.
pub(super) fn facts(spec: &Spec) -> Facts {
    let overlap = match spec.concurrency {
        Concurrency::Allow => Overlap::Allow,
        Concurrency::Forbid => Overlap::Forbid,
        Concurrency::Replace => Overlap::Replace,
        Concurrency::Queue => Overlap::Queue(u8::try_from(spec.queue_max).unwrap_or(u8::MAX)),
    };
    Facts {
        disabled: spec.disabled,
        overlap,
        per_node: spec.runs_on_each(),
        keep: u16::try_from(spec.keep).unwrap_or(u16::MAX),
        retries: u8::try_from(spec.retries).unwrap_or(u8::MAX),
        ends: EndRules::new(spec.idempotent, spec.ephemeral),
    }
}
