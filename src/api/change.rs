//! The one path of every change of a job: parse, validate, authorize, commit.
//!
//! Each step takes the result of the previous one, which nothing else can make: a
//! [`Draft`](bellwether_job::Draft), a [`ValidJob`], an [`Authorized`] value, a [`Change`].

use std::ops::Deref;

use bellwether_base::ident::JobId;
use bellwether_base::time::Second;
use bellwether_cron::would_repeat;
use bellwether_job::fields::recipient::{Recipient, recipients};
use bellwether_job::node_files::Source;
use bellwether_job::{
    Concurrency, Draft, Feature, JobField, Mode, NotificationRule, RunOnOrigin, Spec, ValidJob,
    differences,
};
use bellwether_scheduler::schedule::{NODE_TAG, timing};
use bellwether_scheduler::store::{
    Claim, EndRules, Facts, Finished, Job, JobPut, LatePut, Member, MemberState, Operation,
    Overlap, Record, Rollback, Servers,
};

use super::ApiView;
use super::error::{ApiError, ErrorCode};
use super::jobs::edit::locks;
use super::{Caller, Role, Scope};

/// How a message names a child job outside the scope.
pub(super) const HIDDEN_CHILD: &str = "a job that is not yours";

/// What a request may commit.
#[derive(Debug)]
pub(super) enum Change {
    /// Creates or replaces a job.
    Put(Authorized<JobPut>),
    /// Replaces a callback, and withdraws what it has yet to send.
    Withdrawal(Authorized<JobPut>),
    /// Stores a job that has missed its one-off time, perhaps as a withdrawal.
    LatePut { put: Authorized<JobPut>, withdraws: bool },
    /// Stores the earlier version `to` of a job again.
    Rollback { put: Authorized<JobPut>, to: u64 },
    /// Deletes a job, and with `kill` stops its open runs.
    Delete { job: Authorized<JobId>, kill: bool },
    /// Clears the history of a job.
    ClearHistory(Authorized<JobId>),
    /// Starts a manual run or a rerun.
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
#[derive(Clone, Debug)]
pub(super) struct Editor {
    pub(super) is_admin: bool,
    pub(super) scope: Scope,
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
        debug_assert!(caller.has(Role::Write), "the route must require the role");
        let scope = caller.scope().clone();
        Self { is_admin: caller.has(Role::Admin) && !scope.is_limited(), scope }
    }

    /// Begins to store `draft` as the job `name`: gives it the user and the node of the scope, if
    /// it names none. This must come before any other look at the stored job.
    ///
    /// # Errors
    /// 403 if the name is outside the scope, or if a job outside the scope has it.
    pub(super) fn prepare(
        &self,
        view: &ApiView<'_>,
        (name, mode): (&str, Mode),
        draft: &mut Draft,
    ) -> Result<(), ApiError> {
        self.check_name(view, name)?;
        let keeps_omitted = mode == Mode::Merge && view.state.job_named(name).is_some();
        let is_replaced = |draft: &Draft, key| !keeps_omitted || draft.has(key);
        if let Some(user) = self.scope.user()
            && is_replaced(draft, "run_as_user")
        {
            draft.set_default("run_as_user", None, user);
        }
        if let Some(node) = self.scope.node()
            && is_replaced(draft, "tags")
        {
            draft.set_default("tags", Some(NODE_TAG), node);
        }
        if self.scope.has_urls() && is_replaced(draft, "executor_config") {
            draft.set_default("executor_config", Some("redirects"), "false");
        }
        Ok(())
    }

    /// Whether the job `name` may follow the stored job `parent`: that one is in the scope, or
    /// somebody else has linked the two already.
    pub(super) fn may_follow(&self, view: &ApiView<'_>, name: &str, parent: &str) -> bool {
        let is_linked =
            || view.state.job_named(name).is_some_and(|job| job.timing.parent == parent);
        view.state.job_named(parent).is_some_and(|job| self.scope.contains(job) || is_linked())
    }

    /// Authorizes a change of the stored `job`.
    ///
    /// # Errors
    /// 403 if the job runs as a user whose jobs need the role `admin`, or if that is unknown.
    pub(super) fn change(
        &self,
        view: &ApiView<'_>,
        job: &Job,
    ) -> Result<Authorized<JobId>, ApiError> {
        self.check_name(view, &job.name)?;
        if !self.is_admin {
            let unreadable = |error| {
                let detail = format!("this needs the role admin: the stored definition {error}");
                ApiError::new(ErrorCode::Forbidden, detail).of_job(&*job.name)
            };
            self.check_user(view, &Spec::from_bytes(&job.spec).map_err(unreadable)?)?;
        }
        Ok(Authorized(job.id))
    }

    /// Authorizes deleting `job`.
    ///
    /// # Errors
    /// Those of [`Editor::change`], and 409 if a file defines the job, unless its node has left
    /// or has been downgraded, so that it can't remove the job itself.
    pub(super) fn delete(
        &self,
        view: &ApiView<'_>,
        job: &Job,
    ) -> Result<Authorized<JobId>, ApiError> {
        let authorized = self.change(view, job)?;
        let Some(source) = job.source() else { return Ok(authorized) };
        let delivers =
            |member: &Member| member.name == source.node && member.state == MemberState::Registered;
        if !view.state.members().any(delivers) {
            return Ok(authorized);
        }
        Err(defined_by(&source, "remove it there").of_job(&*job.name))
    }

    /// Authorizes storing `job`, against both its definition and the one that it replaces.
    ///
    /// # Errors
    /// Those of [`Editor::change`], for either definition; 403 if `job` is outside the scope; and
    /// 409 if only a file may make this change.
    pub(super) fn put(
        &self,
        view: &ApiView<'_>,
        job: &ValidJob,
        times: Times,
    ) -> Result<Authorized<JobPut>, ApiError> {
        self.check_scope(view, job)?;
        let stored = view.state.job_named(&job.spec().name);
        if let Some(stored) = stored {
            self.change(view, stored)?;
        }
        if !self.is_admin {
            self.check_user(view, job.spec())?;
        }
        check_source(view, stored, job)?;
        Ok(Authorized(self.put_of(view, job, times)))
    }

    /// Like [`Editor::put`], but a job that stays as it is needs no permission. The caller must not
    /// store such a job.
    pub(super) fn put_or_keep(
        &self,
        view: &ApiView<'_>,
        job: &ValidJob,
        times: Times,
    ) -> Result<Authorized<JobPut>, ApiError> {
        self.put(view, job, times).or_else(|error| {
            let put = self.put_of(view, job, times);
            let stored = view.state.job_named(&put.name);
            let is_kept =
                stored.is_some_and(|job| self.scope.contains(job) && put.leaves_unchanged(job));
            if is_kept { Ok(Authorized(put)) } else { Err(error) }
        })
    }

    /// The record of `job`. It is tied to the account of the scope, whatever the request has.
    fn put_of(&self, view: &ApiView<'_>, job: &ValidJob, times: Times) -> JobPut {
        match self.scope.uid() {
            Some(uid) if job.spec().run_as_uid.is_none() && job.spec().source_file.is_empty() => {
                put_of(view, &job.of_account(uid), times)
            }
            Some(_) | None => put_of(view, job, times),
        }
    }

    /// Refuses a name that is outside the scope, or that a job outside the scope has.
    pub(super) fn check_name(&self, view: &ApiView<'_>, name: &str) -> Result<(), ApiError> {
        if !self.scope.allows_name(name) {
            return Err(self.outside("name", name));
        }
        // All users share the names of jobs, so this cannot be hidden.
        if view.state.job_named(name).is_some_and(|job| !self.scope.contains(job)) {
            let detail = "is taken by a job that is not yours; choose another one";
            return Err(ApiError::new(ErrorCode::Forbidden, detail).in_field("name").of_job(name));
        }
        Ok(())
    }

    /// Refuses a job in `set` if all jobs of that set are outside the scope. It would count when
    /// their owner prunes the set.
    pub(super) fn check_set(&self, view: &ApiView<'_>, set: &str) -> Result<(), ApiError> {
        if !self.scope.is_limited()
            || view.state.set_has(set, |job| self.scope.contains(job))
            || !view.state.set_has(set, |_| true)
        {
            return Ok(());
        }
        let detail = "is the set of jobs that are not yours; choose another name";
        Err(ApiError::new(ErrorCode::Forbidden, detail).in_field("metadata.set"))
    }

    /// Refuses a definition that is outside the scope, or has effects there.
    fn check_scope(&self, view: &ApiView<'_>, job: &ValidJob) -> Result<(), ApiError> {
        if !self.scope.is_limited() {
            return Ok(());
        }
        let spec = job.spec();
        self.check_name(view, &spec.name)?;
        if let Err(error) = self.scope.check_call(job.canonical()) {
            let mut error = ApiError::from(error).of_job(&*spec.name);
            error.code = ErrorCode::Forbidden;
            return Err(error);
        }
        view.within(&self.scope).check_only_calls(&spec.name)?;
        if let Some(key) = self.scope.key_outside(spec) {
            return Err(self.outside(key, &spec.name));
        }
        if let Some(own) = self.scope.uid()
            && spec.run_as_uid.is_some_and(|uid| uid != own)
        {
            let detail = format!("must be your own user ID, {own}; leave the key out");
            let error = ApiError::new(ErrorCode::Forbidden, detail);
            return Err(error.in_field("run_as_uid").of_job(&*spec.name));
        }
        if spec.ephemeral && view.within(&self.scope).has_hidden_child(&spec.name) {
            let detail = format!("the job is the parent_job of {HIDDEN_CHILD}; use false");
            let error = ApiError::new(ErrorCode::HasDependents, detail);
            return Err(error.in_field("ephemeral").of_job(&*spec.name));
        }
        if let Some(lock) = spec.lock() {
            locks::check_scope(&view.within(&self.scope), &spec.name, &lock)?;
        }
        let Some(user) = self.scope.user() else { return Ok(()) };
        let stored = view.state.job_named(&spec.name).map(|job| Spec::from_bytes(&job.spec));
        let stored = stored.and_then(Result::ok).map(|spec| spec.notify).unwrap_or_default();
        let is_mail = |to| matches!(to, Recipient::Mail(_));
        let is_allowed =
            |rule: &NotificationRule| stored.contains(rule) || recipients(rule).all(is_mail);
        if spec.notify.iter().all(is_allowed) {
            return Ok(());
        }
        let detail =
            format!("programs and webhooks do not run as {user}, so you may only send mail");
        Err(ApiError::new(ErrorCode::Forbidden, detail).in_field("notify").of_job(&*spec.name))
    }

    fn outside(&self, key: &str, job: &str) -> ApiError {
        let detail = format!("you may only change {}", self.scope);
        ApiError::new(ErrorCode::Forbidden, detail).in_field(key).of_job(job)
    }

    /// Refuses a job of a user, unless the scope names that user, or the policy of this node's
    /// launcher leaves that user to the role `write`. A unit may run as any user.
    fn check_user(&self, view: &ApiView<'_>, spec: &Spec) -> Result<(), ApiError> {
        if !spec.unit.is_empty() {
            let error =
                ApiError::new(ErrorCode::Forbidden, "a job with a unit needs the role admin");
            return Err(error.in_field("unit").of_job(&*spec.name));
        }
        let user = &spec.run_as_user;
        if user.is_empty() || self.scope.user() == Some(user) || view.host.any_writer.contains(user)
        {
            return Ok(());
        }
        let detail = format!(
            "a job of \"{user}\" needs the role admin, or the line any-writer in the policy file \
             of the launcher"
        );
        Err(ApiError::new(ErrorCode::Forbidden, detail).in_field("run_as_user").of_job(&*spec.name))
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
            Change::Withdrawal(put) => Self::Withdrawal(put.0),
            Change::LatePut { put, withdraws } => {
                Self::LatePut(Box::new(LatePut::new(put.0, withdraws)))
            }
            Change::Rollback { put, to } => Self::Rollback(Box::new(Rollback { to, put: put.0 })),
            Change::Delete { job, kill } => Self::JobDelete { job: job.0, kill },
            Change::ClearHistory(job) => Self::HistoryCleared(job.0),
            Change::Claim(claim) => Self::Claim(claim),
            Change::Finish(finished) => Self::Finished(finished),
            Change::Operation(operation) => Self::Operation(operation),
            Change::Voters(servers) => Self::Config(servers),
        }
    }
}

/// Keeps the jobs of files apart from the others. A client can only suspend and resume them.
fn check_source(view: &ApiView<'_>, stored: Option<&Job>, job: &ValidJob) -> Result<(), ApiError> {
    let spec = job.spec();
    let error = if let Some(stored) = stored
        && let Some(source) = stored.source()
    {
        let changed = differences(&stored.spec, job.canonical());
        let suspends = |key| JobField::named(key).is_some_and(|field| field.is_suspension);
        let is_edited = changed.iter().any(|(key, ..)| !suspends(key));
        let is_resumed = !spec.disabled || spec.disabled_until.is_some();
        if is_edited {
            defined_by(&source, "change it there")
        } else if spec.source_disabled && is_resumed {
            defined_by(&source, "remove disabled = true there")
        } else {
            return Ok(());
        }
    } else if !spec.source_file.is_empty() || spec.source_disabled {
        let detail = "only the file of a node can define such a job; put it there, or add a job \
                      without source_file and source_disabled";
        ApiError::new(ErrorCode::Conflict, detail).in_field("source_file")
    } else if let Some(source) = view.state.job_named(&spec.parent_job).and_then(Job::source) {
        let Source { node, path } = source;
        let detail = format!("{path} on {node} defines that job; only its jobs can run after it");
        ApiError::new(ErrorCode::Conflict, detail).in_field("parent_job")
    } else {
        return Ok(());
    };
    Err(error.of_job(&*spec.name))
}

fn defined_by(Source { node, path }: &Source, remedy: &str) -> ApiError {
    let detail = format!("{path} on {node} defines the job; {remedy}, and reload that node");
    ApiError::new(ErrorCode::Conflict, detail)
}

pub(super) fn put_of(view: &ApiView<'_>, job: &ValidJob, times: Times) -> JobPut {
    let Times { mark, mut anchor } = times;
    let spec = job.spec();
    // With a new anchor, a change within the grace period of `@after` would run the job again.
    let now = view.now.wall.second();
    let stored = view.state.job_named(&spec.name);
    if let Some(stored) = stored
        && would_repeat(&spec.schedule, &stored.timing.schedule, stored.anchor, now)
    {
        anchor = Some(stored.anchor);
    }
    let mut facts = facts(spec);
    let origin = job.run_on_origin.or(stored.map(|stored| stored.facts.ends.run_on_origin()));
    let origin = origin.unwrap_or(RunOnOrigin::Unknown);
    facts.ends = facts.ends.with_origins(origin, job.is_disabled_by_file);
    if has_empty_directory(view, job, stored) {
        facts.ends = facts.ends.with_empty_directory();
    }
    JobPut {
        name: spec.name.clone(),
        spec: job.canonical().to_vec(),
        timing: timing(spec),
        facts,
        mark,
        anchor,
    }
}

/// Whether `job` is to start in an empty directory if its user has no home. An older job that is
/// stored, returns or is restored may have relative paths that lead from `/`.
fn has_empty_directory(view: &ApiView<'_>, job: &ValidJob, stored: Option<&Job>) -> bool {
    let state = view.state;
    match stored.or_else(|| state.deleted_namesake(&job.spec().name, view.now.wall)) {
        Some(known) => known.facts.ends.has_empty_directory(),
        None => !job.starts_in_root && Feature::EmptyDirectory.is_in(state.schema()),
    }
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
