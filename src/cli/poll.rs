//! The pause of a command that polls, because no event tells it when to go on.

use std::thread::sleep;
use std::time::Duration;

/// The pause between two checks, such as whether a run has ended.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Waits a moment before the next check.
pub(crate) fn pause() {
    sleep(POLL_INTERVAL);
}
