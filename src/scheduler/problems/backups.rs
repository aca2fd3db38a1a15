//! What the directory with the daily backups of a server says about its cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_base::english::counted;
use bellwether_base::ident::ClusterId;
use bellwether_base::time::{Mono, Now};

use crate::store::{BackupName, Finding, ProblemCause, ProblemSubject, Retirement, State};

/// Most earlier clusters that a server reports.
const CLUSTERS_MAX: usize = 4;
/// How old the newest backup may be, and how long a server may lack its first one.
const AGE_MAX: Duration = Duration::from_hours(48);
/// How long the timer gets to make up for the days on which the host or the agent was off.
const MADE_UP_WITHIN: Duration = Duration::from_hours(1);

/// The problem of a server whose last backup has failed.
pub fn backup_failed() -> Finding {
    let message = "the last daily backup has failed; \"journalctl -u bellwether-backup\" says why, \
                   and \"systemctl start bellwether-backup\" tries again";
    Finding::new(ProblemCause::BackupFailed, ProblemSubject::Settings, message)
}

/// The problem of a server whose timer takes no backups.
pub fn backup_overdue() -> Finding {
    let message = "no daily backup was taken for two days; \"systemctl list-timers --all\" shows \
                   whether bellwether-backup.timer runs, and \"systemctl start \
                   bellwether-backup\" takes one";
    Finding::new(ProblemCause::BackupFailed, ProblemSubject::Settings, message)
}

/// Decides whether the daily backup of a server is overdue.
#[derive(Debug)]
pub struct BackupWatch {
    /// Since when this agent has seen that a backup is lacking.
    lacking_since: Option<Mono>,
    is_overdue: bool,
}

impl BackupWatch {
    /// The watch of an agent that starts. A backup that `was_overdue` before gets no more time.
    pub fn new(was_overdue: bool) -> Self {
        Self { lacking_since: None, is_overdue: was_overdue }
    }

    /// Looks at the `names` of the files in which a daily timer keeps backups of `cluster`. They
    /// are `None` if there is no such timer.
    pub fn look(&mut self, names: Option<&[String]>, cluster: ClusterId, now: Now) {
        let mut backups = Vec::new();
        for name in names.unwrap_or_default() {
            backups.extend(
                BackupName::parse(name).filter(|it| it.cluster.family() == cluster.family()),
            );
        }
        // A backup from a wrong clock must not pass for recent until its day has come.
        let distance_ms =
            |backup: &BackupName| now.wall.ms_since(backup.taken.wall()).unsigned_abs();
        let has_recent = backups.iter().any(|it| Duration::from_millis(distance_ms(it)) <= AGE_MAX);
        if names.is_none() || has_recent {
            *self = Self::new(false);
            return;
        }
        let patience = if backups.is_empty() { AGE_MAX } else { MADE_UP_WITHIN };
        self.is_overdue |= now.mono.since(*self.lacking_since.get_or_insert(now.mono)) >= patience;
    }

    /// The result of the last look.
    pub fn is_overdue(&self) -> bool {
        self.is_overdue
    }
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
