//! Reads the stored definition of a job.

use bellwether_cron::Zone;
use bellwether_job::Spec;
use bellwether_job::format::canonical::CanonicalError;
use bellwether_scheduler::store::{Job, JobTiming};

use crate::ApiView;
use crate::error::{ApiError, ErrorCode};

/// The definition of `job`.
///
/// # Errors
/// 500 if this version can't read it.
pub(crate) fn stored_spec(job: &Job) -> Result<Spec, ApiError> {
    let unreadable = |error| ApiError::new(ErrorCode::Bug, unreadable(&error)).of_job(&*job.name);
    Spec::from_bytes(&job.spec).map_err(unreadable)
}

/// The error message for a stored definition that this version can't read.
pub(super) fn unreadable(error: &CanonicalError) -> String {
    format!("the stored definition {error}")
}

/// The zone in which the times of a job are shown.
pub(crate) fn zone_of(view: &ApiView<'_>, timing: &JobTiming) -> Zone {
    let own = view.past().schedule(timing).map(|(_, zone)| zone);
    own.or_else(|| view.zones.zone(view.default_zone)).unwrap_or_else(Zone::utc)
}
