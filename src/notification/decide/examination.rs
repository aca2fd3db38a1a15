//! The result of looking at one job.

use bellwether_base::ident::{JobId, RecipientId};
use bellwether_base::time::Second;
use bellwether_scheduler::store::Notification;

/// How often a job is examined while an announced absence holds back an alert. Its node may be
/// undrained or removed.
pub(super) const HELD_CHECK_SECONDS: i64 = 30;

/// The notifications that are due about a job now.
#[derive(Debug, Default)]
pub(super) struct Examination {
    pub(super) notifications: Vec<Notification>,
    /// Those who need not be notified that the job works again.
    pub(super) forgotten: Vec<(JobId, RecipientId)>,
    /// When the job must be looked at again even if nothing happens to it.
    pub(super) again: Option<Second>,
}
