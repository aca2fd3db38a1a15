//! What version 0.5.0 exported, and the program no longer uses.

use std::time::Duration;

use bellwether_base::time::Wall;
use bellwether_job::spec::RETRY_WAIT_MAX;

use crate::store::Run;

/// How long after `now` a retry must wait, if its job has at most ten retries.
#[deprecated(since = "0.6.0", note = "use `backoff_left`")]
pub fn wait_left(run: &Run, now: Wall) -> Duration {
    if !run.is_retry() {
        return Duration::ZERO;
    }
    let left_ms = u64::try_from(run.not_before.unwrap_or(now).ms_since(now)).unwrap_or(0);
    Duration::from_millis(left_ms).min(RETRY_WAIT_MAX)
}
