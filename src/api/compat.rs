//! What serves only older versions: the caller that an older leader can read, and the names that
//! were released and that the program no longer uses.
#![allow(deprecated, reason = "the deprecated methods call each other")]

use bellwether_base::exec::unit::timer_warning;
use bellwether_core::audit;
use bellwether_core::settings::Settings;
use bellwether_core::store::ProblemSubject;
use bellwether_job::{NotificationRule, Spec};

use crate::auth::caller::Caller;
use crate::auth::role::Role;
use crate::error::{ApiError, ErrorCode};
use crate::host::HostStatus;
use crate::jobs::notify::recipients::DeliveryTools;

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

/// The name in version 0.3.0.
#[deprecated(since = "0.4.0", note = "use `audit::Actor`")]
pub type CallerName = audit::Actor;

/// The name in version 0.3.0.
#[deprecated(since = "0.4.0", note = "use `audit::Principal`")]
pub type Principal = audit::Principal;

impl HostStatus {
    /// Why the launcher would refuse a job with this `run_as_user`; `None` for an empty name.
    #[deprecated(since = "0.4.0", note = "use `facts().check`")]
    pub fn refusal_of(&self, user: &str) -> Option<String> {
        if user.is_empty() {
            return None;
        }
        self.policy()?.refusal(user)
    }

    /// Why the launcher would refuse the unit, the user or a secret of a job.
    #[deprecated(since = "0.4.0", note = "use `facts().check`")]
    pub fn refusal_of_job(&self, spec: &Spec) -> Option<String> {
        if !spec.unit.is_empty() {
            return self.policy()?.unit_refusal(&spec.unit);
        }
        self.refusal_of(&spec.run_as_user).or_else(|| self.secret_refusal(spec))
    }

    /// Why the launcher would not give a job one of its secrets.
    #[deprecated(since = "0.4.0", note = "use `facts().check`")]
    pub fn secret_refusal(&self, spec: &Spec) -> Option<String> {
        for request in spec.secrets.requests() {
            let secret = ProblemSubject::Secret(request.name, spec.run_as_user.clone());
            if let Some(finding) = self.facts().check(&secret) {
                return Some(finding.message);
            }
        }
        None
    }

    /// A warning if a timer of this node starts the unit of a job, too.
    #[deprecated(since = "0.4.0", note = "use `facts().check`")]
    pub fn timer_warning(&self, spec: &Spec) -> Option<String> {
        let timers = &self.policy()?.units.timers;
        let (unit, timer) = timers.iter().find(|(unit, _)| *unit == spec.unit)?;
        Some(timer_warning(unit, timer))
    }
}

impl DeliveryTools<'_> {
    /// Like [`Self::warnings_with`], for a node whose `http-client` is `curl`.
    #[deprecated(since = "0.5.0", note = "use `warnings_with`")]
    pub fn warnings(&self, rules: &[NotificationRule], node: &str) -> Vec<String> {
        let settings = Settings { prefers_curl: Some(true), ..Settings::default() };
        self.warnings_with(&settings, rules, node)
    }
}
