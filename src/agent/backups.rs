//! Where the package keeps the daily backups of a server, and what the agent finds there.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use bellwether_base::ident::ClusterId;
use bellwether_base::time::Now;
use bellwether_scheduler::problems::{BackupHost, BackupWatch, backup_failed, backup_overdue};
use bellwether_scheduler::store::Finding;
use bellwether_timers::lookup::UnitPath;
use bellwether_timers::{Timer, UnitName};

use crate::AgentSettings;

/// The file in the data directory with which `bellwether-backup.service` marks a failure.
const FAILURE_MARK: &str = "backup-failed";
/// The file there that keeps a backup overdue across a restart, so that no all-clear is sent.
const OVERDUE_MARK: &str = "backup-overdue";
const TIMER: &str = "bellwether-backup.timer";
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
    data_dir: PathBuf,
    host: BackupHost,
    watch: BackupWatch,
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
        Some(Self::new(data_dir, host))
    }

    fn new(data_dir: &Path, host: BackupHost) -> Self {
        let watch = BackupWatch::new(data_dir.join(OVERDUE_MARK).exists());
        Self { data_dir: data_dir.to_owned(), host, watch }
    }

    /// The problems that they show. `units` is `None` on a host without systemd.
    pub(crate) fn findings(&mut self, units: Option<&UnitPath>, now: Now) -> Vec<Finding> {
        let names = self.names();
        let mut findings = self.host.unrestored(names.as_deref().unwrap_or_default());
        let has_timer = units.is_some_and(|units| has_daily_timer(units, &self.host.dir));
        let was_overdue = self.watch.is_overdue();
        self.watch.look(if has_timer { names.as_deref() } else { None }, self.host.cluster, now);
        let mark = self.data_dir.join(OVERDUE_MARK);
        // Without the mark, the problem only returns later after a restart.
        let _ = match (was_overdue, self.watch.is_overdue()) {
            (false, true) => fs::write(mark, ""),
            (true, false) => fs::remove_file(mark),
            _ => Ok(()),
        };
        if self.data_dir.join(FAILURE_MARK).exists() {
            findings.push(backup_failed());
        } else if self.watch.is_overdue() {
            findings.push(backup_overdue());
        }
        findings
    }

    /// The files in the directory; `None` if the agent cannot list it.
    fn names(&self) -> Option<Vec<String>> {
        let entries = match fs::read_dir(&self.host.dir) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Some(Vec::new()),
            entries => entries.ok()?.flatten().take(FILES_MAX),
        };
        Some(entries.filter_map(|it| it.file_name().into_string().ok()).collect())
    }
}

/// Whether the timer of the package is meant to put a backup into `dir` each day.
fn has_daily_timer(units: &UnitPath, dir: &str) -> bool {
    let load = |name: &UnitName| units.load(name).ok().flatten();
    let Some(unit) = UnitName::parse(TIMER).ok().as_ref().and_then(load) else { return false };
    let Ok(timer) = Timer::of(&unit) else { return false };
    timer.is_daily() && load(&timer.service).is_some_and(|it| it.starts_with_argument(dir))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bellwether_base::time::{Mono, Wall};
    use bellwether_scheduler::store::BackupName;

    use super::*;

    /// Each step of `script` is a number of hours that pass, an event, or what a look must find.
    #[track_caller]
    fn check(script: &str) {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("backups");
        let timer = root.path().join(TIMER);
        let service = format!("[Service]\nExecStart=bellwether backup {}\n", dir.display());
        fs::write(root.path().join("bellwether-backup.service"), service).unwrap();
        let set = |calendar: &str| fs::write(&timer, format!("[Timer]\nOnCalendar={calendar}\n"));
        set("*-*-* 04:10").unwrap();
        let start = || {
            let dir = dir.to_string_lossy().into_owned();
            Backups::new(root.path(), BackupHost { node: "n".into(), cluster: ClusterId(1), dir })
        };
        let back_up = |wall: Wall, cluster| {
            let name = BackupName { taken: wall.second(), cluster, jobs: 0 };
            fs::create_dir_all(&dir).and_then(|()| fs::write(dir.join(name.to_string()), ""))
        };
        let mut units = Some(UnitPath(vec![root.path().into()]));
        let mut backups = start();
        let mut now = Now { mono: Mono(0), wall: Wall(1_800_000_000_000) };
        for (at, step) in script.split(' ').enumerate() {
            match step {
                "backup" => back_up(now.wall, ClusterId(1)).unwrap(),
                "foreign" => back_up(now.wall, ClusterId(u64::MAX)).unwrap(),
                "future" => back_up(now.wall + Duration::from_hours(999), ClusterId(1)).unwrap(),
                "failure" => fs::write(root.path().join(FAILURE_MARK), "").unwrap(),
                "restart" => backups = start(),
                "mask" => fs::write(&timer, "").unwrap(),
                "remove" => fs::remove_file(&timer).unwrap(),
                "weekly" | "daily" => set(step).unwrap(),
                "no-systemd" => units = None,
                "CALM" => assert_eq!(backups.findings(units.as_ref(), now), [], "{script}: {at}"),
                "OVERDUE" | "FAILED" => {
                    let wanted = if step == "FAILED" { backup_failed() } else { backup_overdue() };
                    assert_eq!(backups.findings(units.as_ref(), now), [wanted], "{script}: {at}");
                }
                hours => {
                    let span = Duration::from_hours(hours.parse().unwrap());
                    now = Now { mono: now.mono + span, wall: now.wall + span };
                }
            }
        }
    }

    #[test]
    fn a_backup_is_overdue_only_if_a_daily_timer_has_had_time_for_it() {
        for script in [
            "backup CALM 48 CALM 1 CALM 1 OVERDUE restart OVERDUE backup CALM restart CALM",
            "CALM 47 CALM 1 OVERDUE backup CALM",
            "backup 999 restart CALM backup 1 CALM",
            "backup CALM 999 CALM backup 1 CALM",
            "backup 999 restart CALM 1 OVERDUE",
            "foreign 999 CALM 47 CALM foreign 1 OVERDUE",
            "backup future 49 CALM 1 OVERDUE",
            "backup 49 CALM 1 OVERDUE failure FAILED",
            "backup 49 CALM 1 OVERDUE mask CALM 999 CALM daily restart CALM 1 OVERDUE",
            "backup remove 49 CALM 99 CALM",
            "backup weekly 49 CALM 99 CALM",
            "backup no-systemd 49 CALM 99 CALM",
        ] {
            check(script);
        }
    }
}
