//! Asks systemd whether the host is shutting down.

use std::io;
use std::time::Duration;

use super::bus::Bus;
use super::verdict;

/// How long each call may take. The launcher waits for the answer before it ends its runs.
const CALL_WAIT: Duration = Duration::from_secs(2);

/// `false` also if there is no systemd, or it does not respond. Needs the rights of root.
pub(crate) fn is_shutting_down() -> bool {
    let Ok(mut bus) = Bus::connect(CALL_WAIT) else { return false };
    matches!(ask(&mut bus), Ok(Ok(true)))
}

pub(super) fn ask(bus: &mut Bus) -> io::Result<Result<bool, String>> {
    let target = bus.properties("shutdown.target")?;
    Ok(target.map(|target| verdict::is_busy(&target)))
}
