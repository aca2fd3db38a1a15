//! Where the package keeps the daily backups of a server, and what the agent finds there.

use std::fs;
use std::path::{Path, PathBuf};

use bellwether_base::ident::ClusterId;
use bellwether_scheduler::problems::{BackupHost, backup_failed};
use bellwether_scheduler::store::Finding;

use crate::AgentSettings;

/// The file in the data directory with which `bellwether-backup.service` marks a failure.
const FAILURE_MARK: &str = "backup-failed";
/// Most files in the directory that are looked at.
const FILES_MAX: usize = 10_000;

/// The directory with the backups of the data directory `PREFIX/lib/bellwether`, which is
/// `PREFIX/backups/bellwether`. Another agent on the same host has none.
pub fn backup_dir(data_dir: &Path) -> Option<PathBuf> {
    if !data_dir.ends_with("lib/bellwether") {
        return None;
    }
    Some(data_dir.parent()?.parent()?.join("backups/bellwether"))
}

/// The backups of a server.
#[derive(Debug)]
pub(crate) struct Backups {
    failure_mark: PathBuf,
    host: BackupHost,
}

impl Backups {
    /// `None` unless the agent is a server of `cluster`, and has a directory for backups.
    pub(crate) fn of(settings: &AgentSettings, cluster: ClusterId) -> Option<Self> {
        let is_worker = settings.peers.as_ref().is_some_and(|peers| !peers.server);
        if is_worker || cluster == ClusterId(0) {
            return None;
        }
        let data_dir = &settings.values.data_dir;
        let host = BackupHost {
            node: settings.node_name.clone(),
            cluster,
            dir: backup_dir(data_dir)?.to_string_lossy().into_owned(),
        };
        Some(Self { failure_mark: data_dir.join(FAILURE_MARK), host })
    }

    /// The problems that they show.
    pub(crate) fn findings(&self) -> Vec<Finding> {
        let entries = fs::read_dir(&self.host.dir).into_iter().flatten().flatten().take(FILES_MAX);
        let names = Vec::from_iter(entries.filter_map(|it| it.file_name().into_string().ok()));
        let mut findings = self.host.unrestored(&names);
        if self.failure_mark.exists() {
            findings.push(backup_failed());
        }
        findings
    }
}
