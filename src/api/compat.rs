//! The caller that an older leader can read.

use crate::auth::caller::Caller;
use crate::auth::role::Role;
use crate::error::{ApiError, ErrorCode};

/// The caller as a leader of a released version can read it. Such a leader knows neither
/// scopes nor the role `audit`.
///
/// # Errors
/// 503 for a caller with a scope, which that leader would not apply.
pub fn for_older_leader(mut caller: Caller) -> Result<Caller, ApiError> {
    if caller.scope().is_limited() {
        let message = "the leader is of an older version, which cannot limit you to some jobs; \
                        upgrade all servers first";
        return Err(ApiError::new(ErrorCode::NotUpgraded, message));
    }
    if let Some(grant) = caller.grants.first_mut()
        && grant.role == Role::Audit
    {
        grant.role = Role::Read;
    }
    Ok(caller)
}
