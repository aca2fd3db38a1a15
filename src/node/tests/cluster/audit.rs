//! The audit log of a simulated machine, and what must hold for those of a cluster.

use std::time::Duration;

use bellwether_consensus::journal::Storage;
use bellwether_consensus::journal::sim::SimStorage;
use bellwether_scheduler::audit::{Archive, ArchiveEvent, ArchiveStatus, AuditTask, Retention};
use bellwether_scheduler::store::AuditCounts;

/// An archive that writes as late as the agent's may: a crash loses the newest entries.
pub(super) struct AuditLog {
    disk: SimStorage,
    archive: Archive,
    status: ArchiveStatus,
}

impl AuditLog {
    pub(super) fn on(disk: SimStorage) -> Self {
        let archive = Archive::new("n".into(), Retention { age: Duration::MAX, bytes: u64::MAX });
        Self { disk, archive, status: ArchiveStatus::default() }
    }

    pub(super) fn restart(&mut self) {
        *self = Self::on(std::mem::take(&mut self.disk));
    }

    pub(super) fn carry_out(&mut self, task: AuditTask) -> Vec<ArchiveEvent> {
        let is_entry = matches!(task, AuditTask::Append(_) | AuditTask::Refuse(_));
        if !is_entry {
            self.flush();
        }
        let mut event = Vec::from_iter(self.archive.handle(task, Ok(&self.disk)));
        if !is_entry {
            self.flush();
            let status = self.archive.status(None);
            if std::mem::replace(&mut self.status, status.clone()) != status {
                event.push(ArchiveEvent::Status(status.into()));
            }
        }
        event
    }

    pub(super) fn flush(&mut self) {
        self.archive.flush(&mut self.disk).expect("the disk has no faults");
    }

    /// The text of the logs that all servers share. They must have each entry up to `counts`.
    pub(super) fn whole(&mut self, counts: AuditCounts) -> String {
        self.flush();
        let files = self.disk.list().expect("the disk has no faults");
        let shared =
            files.iter().filter(|file| file.starts_with("changes") || file.starts_with("runs"));
        let bytes: Vec<u8> =
            shared.flat_map(|file| self.disk.bytes(file)).flatten().copied().collect();
        let text = String::from_utf8(bytes).expect("JSON is text");
        assert!(!text.contains("\"gap\""), "the audit log has a gap");
        assert_eq!(text.lines().count() as u64, counts.changes + counts.runs, "audited changes");
        text
    }
}
