//! Divides the disk space that a data directory has found among everything that grows in it.
//!
//! The journal, its tail files and each of the four audit logs get a twentieth, and the spool a
//! tenth. The rest is for the ballast, for files while they are rewritten, and for other programs.

use bellwether_base::exec::output::SPOOL_MAX_BYTES;
use bellwether_consensus::journal::TAILS_MAX_BYTES;

use super::Settings;

const MIB: u64 = 1024 * 1024;
const JOURNAL_MAX_BYTES: u64 = 64 * MIB;
const AUDIT_MAX_BYTES: u64 = 256 * MIB;

/// The most free bytes that a data directory has had at a start. `None` for one that was created
/// without a budget, whose limits must not shrink.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DiskBudget(pub Option<u64>);

impl DiskBudget {
    /// By how much the journal grows until a snapshot.
    pub fn journal_bytes(self, settings: &Settings) -> u64 {
        settings.snapshot_bytes.unwrap_or(self.share(JOURNAL_MAX_BYTES))
    }

    /// The limit of all tail files.
    pub fn tails_bytes(self) -> u64 {
        self.share(TAILS_MAX_BYTES)
    }

    /// The limit of each audit log.
    pub fn audit_bytes(self, settings: &Settings) -> u64 {
        settings.audit_bytes.unwrap_or(self.share(AUDIT_MAX_BYTES))
    }

    /// The default limit of a spool in the data directory; `None` leaves it to the launcher.
    pub fn spool_bytes(self) -> Option<u64> {
        self.0.map(|bytes| (bytes / 10).min(SPOOL_MAX_BYTES))
    }

    fn share(self, max: u64) -> u64 {
        self.0.map_or(max, |bytes| (bytes / 20).clamp(MIB, max))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_follow_the_free_space_and_settings_override_them() {
        let defaults = Settings::default();
        let size = Some(500 * MIB);
        let given = Settings { snapshot_bytes: size, audit_bytes: size, ..Settings::default() };
        for (free, settings, wanted, spool) in [
            (Some(10), &defaults, [1, 1, 1], Some(1)),
            (Some(200), &defaults, [10, 10, 10], Some(20)),
            (Some(200), &given, [500, 10, 500], Some(20)),
            (Some(1 << 20), &defaults, [64, 64, 256], Some(32 * 1024)),
            (None, &defaults, [64, 64, 256], None),
        ] {
            let budget = DiskBudget(free.map(|free| free * MIB));
            let found = [
                budget.journal_bytes(settings),
                budget.tails_bytes(),
                budget.audit_bytes(settings),
            ];
            assert_eq!(found.map(|bytes| bytes / MIB), wanted, "{free:?}");
            assert_eq!(budget.spool_bytes().map(|bytes| bytes / MIB), spool);
        }
    }
}
