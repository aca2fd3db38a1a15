//! The names of the files in a directory of backups. They say enough for the agent, which may not
//! read these files, to notice that the jobs of an earlier cluster are missing.

use std::fmt;

use bellwether_base::codec::fields;
use bellwether_base::ident::ClusterId;
use bellwether_base::time::{Second, Wall};
use bellwether_cron::civil::{format_utc, parse_rfc3339_strict};

/// The name of a backup, such as `2027-01-08T041000Z-be2546494b635934-12-jobs.backup`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct BackupName {
    /// When it was taken.
    pub taken: Second,
    /// The cluster whose jobs it has.
    pub cluster: ClusterId,
    /// The number of these jobs.
    pub jobs: u64,
}

/// The name of an empty file, such as `2027-01-08T041000Z.retired`. It says that the host has left
/// its cluster on purpose at that time. The package writes one at a purge.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Retirement(pub Second);

/// Most clusters in [`SettledBackups`]. Beyond it, the first one is forgotten.
const RESTORED_MAX: usize = 32;

/// The backups of other clusters that are no problem.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SettledBackups {
    /// Somebody has decided to do without those up to this time.
    pub until: Wall,
    /// The clusters of which a backup was restored.
    pub restored: Vec<ClusterId>,
}

fields!(BackupName { taken, cluster, jobs });
fields!(SettledBackups { until, restored });

impl SettledBackups {
    /// Whether `backup` is one of them.
    pub fn contains(&self, backup: &BackupName) -> bool {
        backup.taken.wall() <= self.until || self.has_restored(backup.cluster)
    }

    /// Adds the `others`.
    pub fn add(&mut self, others: &Self) {
        self.until = self.until.max(others.until);
        for &cluster in &others.restored {
            if !self.has_restored(cluster) {
                self.restored.push(cluster);
            }
            if self.restored.len() > RESTORED_MAX {
                self.restored.remove(0);
            }
        }
    }

    fn has_restored(&self, cluster: ClusterId) -> bool {
        self.restored.iter().any(|restored| restored.family() == cluster.family())
    }
}

impl BackupName {
    /// `None` for any other name, such as that of a copy.
    pub fn parse(name: &str) -> Option<Self> {
        let mut parts = name.strip_suffix("-jobs.backup")?.rsplitn(3, '-');
        let jobs = parts.next()?.parse().ok()?;
        let cluster = ClusterId(u64::from_str_radix(parts.next()?, 16).ok()?);
        let parsed = Self { taken: parse_time(parts.next()?)?, cluster, jobs };
        if parsed.to_string() == name { Some(parsed) } else { None }
    }

    /// The name of the backup at `path`.
    pub fn of_path(path: &str) -> Option<Self> {
        Self::parse(path.rsplit('/').next()?)
    }
}

impl Retirement {
    /// `None` for any other name.
    pub fn parse(name: &str) -> Option<Self> {
        parse_time(name.strip_suffix(".retired")?).map(Self)
    }
}

impl fmt::Display for BackupName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{:016x}-{}-jobs.backup", format_time(self.taken), self.cluster.0, self.jobs)
    }
}

impl fmt::Display for Retirement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.retired", format_time(self.0))
    }
}

/// scp and tar take a name with a colon for that of a host.
fn format_time(at: Second) -> String {
    format_utc(at.wall()).replace(':', "")
}

fn parse_time(text: &str) -> Option<Second> {
    let with_colons = [text.get(..13)?, text.get(13..15)?, text.get(15..)?].join(":");
    Some(parse_rfc3339_strict(&with_colons)?.second())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_restored_clusters_are_kept() {
        let cluster = |number: usize| ClusterId((number as u64) << 32);
        let restored = (0..=RESTORED_MAX).flat_map(|number| [cluster(number); 2]).collect();
        let mut settled = SettledBackups::default();
        settled.add(&SettledBackups { until: Wall(0), restored });
        assert_eq!(settled.restored, Vec::from_iter((1..=RESTORED_MAX).map(cluster)));
    }
}
