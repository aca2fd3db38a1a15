//! What the directory with the daily backups of a server says about its cluster.

use std::collections::BTreeSet;

use bellwether_base::english::counted;
use bellwether_base::ident::ClusterId;

use crate::store::{BackupName, Finding, ProblemCause, ProblemSubject, Retirement, State};

/// Most earlier clusters that a server reports.
const CLUSTERS_MAX: usize = 4;

/// The problem of a server whose last backup has failed.
pub fn backup_failed() -> Finding {
    let message = "the last daily backup has failed; \"journalctl -u bellwether-backup\" says why, \
                   and \"systemctl start bellwether-backup\" tries again";
    Finding::new(ProblemCause::BackupFailed, ProblemSubject::Settings, message)
}

/// A server and its directory with backups.
#[derive(Debug)]
pub struct BackupHost {
    /// The name of the node.
    pub node: String,
    /// Its cluster.
    pub cluster: ClusterId,
    /// The path of the directory.
    pub dir: String,
}

impl BackupHost {
    /// A problem for each other cluster in which the files `names` show jobs, newest first. The
    /// leader knows which of them are restored.
    pub fn unrestored(&self, names: &[String]) -> Vec<Finding> {
        let retired = names.iter().filter_map(|name| Retirement::parse(name)).max();
        let mut backups = Vec::from_iter(names.iter().filter_map(|name| BackupName::parse(name)));
        backups.sort_unstable();
        let mut seen = BTreeSet::from([self.cluster.family()]);
        let mut findings = Vec::new();
        for backup in backups.into_iter().rev() {
            let is_newest = seen.insert(backup.cluster.family());
            let is_retired = Some(Retirement(backup.taken)) <= retired;
            if is_newest && !is_retired && backup.jobs > 0 && findings.len() < CLUSTERS_MAX {
                findings.push(self.finding(backup));
            }
        }
        findings
    }

    fn finding(&self, backup: BackupName) -> Finding {
        let Self { node, dir, .. } = self;
        let jobs = counted(backup.jobs, "job");
        let path = format!("{dir}/{backup}");
        let message = format!(
            "an earlier cluster had {jobs}, and its backup is not restored; run \"sudo bellwether \
             restore {path}\" on {node}, or do without with \"bellwether ack {backup} --reason \
             TEXT\""
        );
        Finding::new(ProblemCause::BackupUnrestored, ProblemSubject::file(&path), &message)
    }
}

/// Removes the `findings` of a node that are about backups, except the first that is not settled.
/// The restore of that one may settle the older ones.
pub(super) fn keep_newest_backup(state: &State, findings: &mut Vec<Finding>) {
    let mut backups = findings.iter().filter_map(Finding::backup);
    let newest = backups.find(|backup| !state.settled_backups().contains(backup));
    findings.retain(|finding| finding.backup().is_none_or(|backup| Some(backup) == newest));
}
