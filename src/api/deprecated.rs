//! What version 0.3.0 exported, and the program no longer uses.
#![allow(deprecated, reason = "these call each other")]

use bellwether_base::exec::unit::timer_warning;
use bellwether_core::audit;
use bellwether_core::store::ProblemSubject;
use bellwether_job::Spec;

use crate::host::HostStatus;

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
