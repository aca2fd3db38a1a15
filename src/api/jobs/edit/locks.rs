//! Checks the lock of a definition against the other jobs.

use bellwether_base::text::quoted;
use bellwether_job::fields::value::Word;
use bellwether_job::{Lock, Spec, SpecReader};
use bellwether_scheduler::store::Job;

use crate::ApiView;
use crate::error::{ApiError, ErrorCode};
use crate::runs::holders::HIDDEN;

/// Refuses to give `lock` to the job `name` if another job defines the lock differently. Stored
/// jobs for which `is_replaced` returns true do not count.
///
/// # Errors
/// 409, which names one such job.
pub(crate) fn check_agreement(
    view: &ApiView<'_>,
    (name, lock): (&str, &Lock),
    is_replaced: &dyn Fn(&Job) -> bool,
) -> Result<(), ApiError> {
    match view
        .state
        .conflicting_locks(lock)
        .find(|(_, job)| *job.name != *name && !is_replaced(job))
    {
        None => Ok(()),
        Some((other, job)) if view.scope.contains(job) => {
            Err(disagreement((name, lock), (&format!("the job \"{}\"", job.name), other)))
        }
        Some((other, _)) => Err(disagreement((name, lock), (HIDDEN, other))),
    }
}

/// The error for a job whose lock `owner` defines as `other`.
pub(crate) fn disagreement((name, lock): (&str, &Lock), (owner, other): (&str, &Lock)) -> ApiError {
    let (key, own, theirs) = if lock.slots == other.slots {
        ("lock_scope", lock.scope.as_str().to_owned(), other.scope.as_str().to_owned())
    } else {
        ("lock_slots", lock.slots.to_string(), other.slots.to_string())
    };
    let detail = format!(
        "is {own}, but {owner} has {theirs} for the lock {}; use the same value, or change all \
         jobs of the lock at once with job apply",
        lock.name
    );
    ApiError::new(ErrorCode::Conflict, detail).in_field(key).of_job(name)
}

/// Refuses to let the job `name` join `lock` if a job outside the scope has that lock: it could
/// keep that job from running. A job that has the lock already may keep it.
///
/// # Errors
/// 403.
pub(crate) fn check_scope(view: &ApiView<'_>, name: &str, lock: &Lock) -> Result<(), ApiError> {
    let is_own = || view.state.jobs_with_lock(&lock.name).all(|job| view.scope.contains(job));
    if !view.scope.is_limited() || is_kept(view, name, lock) || is_own() {
        return Ok(());
    }
    let detail = format!("is used by {HIDDEN}; choose another name");
    Err(ApiError::new(ErrorCode::Forbidden, detail).in_field("lock").of_job(name))
}

/// The lock of `spec`, unless the stored job has it already.
pub(crate) fn joined(view: &ApiView<'_>, spec: &Spec) -> Option<Lock> {
    spec.lock().filter(|lock| !is_kept(view, &spec.name, lock))
}

/// A warning if a job of another user has `lock`, or a run of such a job. That user may have chosen
/// the name first.
pub(crate) fn about_sharing(view: &ApiView<'_>, spec: &Spec, lock: &Lock) -> Option<String> {
    let jobs = view.state.jobs_with_lock(&lock.name).chain(view.state.jobs_using_lock(&lock.name));
    for job in jobs.filter(|job| view.scope.contains(job)) {
        let user = SpecReader::new(&job.spec).run_as_user().get();
        if !user.is_empty() && user != spec.run_as_user {
            return Some(format!(
                "lock: is shared with \"{}\", which runs as {}; whoever may change that job can \
                 keep this one waiting",
                job.name,
                quoted(&user)
            ));
        }
    }
    None
}

fn is_kept(view: &ApiView<'_>, name: &str, lock: &Lock) -> bool {
    let stored = view.state.job_named(name).and_then(|job| Lock::of(&job.spec));
    stored.is_some_and(|stored| stored.name == lock.name)
}
