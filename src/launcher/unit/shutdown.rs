//! Asks systemd whether the host is shutting down.

use std::io;
use std::time::Duration;

use super::bus::Bus;
use super::message::Reply;
use super::verdict;

/// How long each call may take. The launcher waits for the reply before it ends its runs.
const CALL_WAIT: Duration = Duration::from_secs(2);

/// `false` also if there is no systemd, or it does not respond. Needs the rights of root.
pub(crate) fn is_shutting_down() -> bool {
    let Ok(mut bus) = Bus::connect(CALL_WAIT) else { return false };
    matches!(query(&mut bus), Ok(Ok(true)))
}

/// Whether `shutdown.target` is active or about to be.
pub(super) fn query(bus: &mut Bus) -> io::Result<Reply<bool>> {
    let target = bus.properties("shutdown.target")?;
    Ok(target.map(|target| verdict::is_busy(&target)))
}
