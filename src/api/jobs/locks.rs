//! Checks the lock of a definition against the other jobs.

use bellwether_core::job::Lock;
use bellwether_core::job::fields::value::Word;
use bellwether_core::store::Job;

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
    match view.state.disagreeing(lock).find(|(_, job)| *job.name != *name && !is_replaced(job)) {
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
    let stored = view.state.job_named(name).and_then(|job| Lock::of(&job.spec));
    let is_kept = stored.is_some_and(|stored| stored.name == lock.name);
    let is_own = || view.state.jobs_with_lock(&lock.name).all(|job| view.scope.contains(job));
    if !view.scope.is_limited() || is_kept || is_own() {
        return Ok(());
    }
    let detail = format!("is used by {HIDDEN}; choose another name");
    Err(ApiError::new(ErrorCode::Forbidden, detail).in_field("lock").of_job(name))
}
