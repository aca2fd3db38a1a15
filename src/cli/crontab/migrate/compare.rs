//! Compares a crontab with the jobs of its host, which both may have changed since a migration.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::exec::crontab::{fingerprint, outdated_checksums};
use bellwether_base::sort::StableSort;
use bellwether_job::fields::value::MASK;
use bellwether_job::guard;
use bellwether_scheduler::problems::original_command;

use super::marker;
use super::plan::{JobState, MovedJob, RENAMED};
use bellwether_crontab::ImportedJob;

/// An enabled job that runs on this host.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct HostJob {
    pub(super) name: String,
    pub(super) user: String,
    pub(super) command: String,
    pub(super) schedule: String,
    pub(super) timezone: String,
    pub(super) env: BTreeMap<String, String>,
    /// Whether a crontab has been its origin: by a migration, or as a file in `cron-dir`.
    pub(super) is_from_cron: bool,
}

impl HostJob {
    /// The keys that a migration copies once, and that its `line` would now get with other values.
    /// `zone` is that of the host.
    pub(super) fn differing_keys(&self, line: &ImportedJob, zone: &str) -> Vec<String> {
        let mut names = BTreeSet::from_iter(self.env.keys().map(String::as_str));
        names.extend(line.keys.iter().filter_map(|(key, _)| key.strip_prefix("env.")));
        let mut keys = Vec::new();
        for name in names {
            let key = format!("env.{name}");
            let stored = self.env.get(name).map(String::as_str);
            if stored != Some(MASK) && stored != line.get(&key) {
                keys.push(key);
            }
        }
        if self.timezone != line.get("timezone").unwrap_or(zone) {
            keys.push("timezone".into());
        }
        keys
    }

    /// The command that lets a false test skip the run, if the job has the `if` with which version
    /// 0.6.0 has moved its `line`.
    pub(super) fn command_with_skip(&self, line: &ImportedJob) -> Option<String> {
        let original = line.get("command")?;
        let umask = self.command.strip_suffix(&guard::wrapped(original)?)?;
        Some(format!("{umask}{}", guard::with_skip(original)?))
    }
}

/// How a crontab and a job disagree.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Mismatch {
    /// The number of the line; `None` if it is gone.
    pub(super) line: Option<usize>,
    pub(super) job: String,
    pub(super) kind: MismatchKind,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum MismatchKind {
    /// Cron runs the line, and the job runs the same command.
    Twice,
    /// The line is moved, and its job is gone or was never enabled.
    Nowhere,
    /// The line is cron's, and cron is gone. There is no job.
    NoCron,
    /// The job is bound to a node that does not exist.
    NoNode,
    /// The comment of a moved line was edited.
    Edited,
    /// That comment was removed.
    Removed,
    /// A variable above this checksum has changed. The value is the checksum that would be right.
    Variables(String),
}

impl Mismatch {
    /// What is wrong, and the remedy.
    pub(super) fn message(&self) -> String {
        let job = &self.job;
        match &self.kind {
            MismatchKind::Twice => format!(
                "runs twice: the job {job} has the same command; remove the line or the job"
            ),
            MismatchKind::Nowhere => format!(
                "runs nowhere: the job {job} is gone, unfinished or from another crontab; \
                 {RENAMED}; otherwise use migrate cron --undo, or remove the line"
            ),
            MismatchKind::NoCron => {
                "runs nowhere: cron does not run; install and start it, or remove the line".into()
            }
            MismatchKind::NoNode => {
                format!("runs nowhere: tags.node of the job {job} names no node; use job edit")
            }
            MismatchKind::Edited => format!(
                "runs with its old text: the job {job} does not follow this comment; use job edit, \
                 or migrate cron --undo and migrate again"
            ),
            MismatchKind::Removed => format!(
                "the line of the job {job} is gone, but the job still runs; to stop it, use job \
                 delete"
            ),
            MismatchKind::Variables(checksum) => format!(
                "a variable above has changed, and the jobs keep the old value; use migrate cron \
                 --undo and migrate again, or use job edit and change the checksum to {checksum}"
            ),
        }
    }
}

/// The mismatches of `crontab`, in which cron runs the lines `active`. `moved` are the jobs that
/// were made from it, and `on_host` all jobs that its lines might double.
pub(super) fn compare(
    crontab: &[u8],
    active: &[ImportedJob],
    moved: &[MovedJob],
    on_host: &[HostJob],
) -> Vec<Mismatch> {
    let mut found = Vec::new();
    let mut note = |line, job: &str, kind| found.push(Mismatch { line, job: job.into(), kind });
    let by_name: BTreeMap<&str, &MovedJob> = moved.iter().map(|job| (&*job.name, job)).collect();
    let mut marked = BTreeSet::new();
    for (number, line) in marker::lines(crontab) {
        let Some(marker) = marker::parse(line) else { continue };
        marked.insert(marker.job);
        match by_name.get(marker.job) {
            Some(job) if job.state == JobState::Staged => {
                note(Some(number), marker.job, MismatchKind::Nowhere);
            }
            Some(job) if job.fingerprint != fingerprint(marker.original) => {
                note(Some(number), marker.job, MismatchKind::Edited);
            }
            Some(_) => {}
            None => note(Some(number), marker.job, MismatchKind::Nowhere),
        }
    }
    if let Some(job) = marked.first() {
        for (number, checksum) in outdated_checksums(crontab) {
            note(Some(number), job, MismatchKind::Variables(checksum));
        }
    }
    let mut by_command: BTreeMap<_, Vec<&HostJob>> = BTreeMap::new();
    for job in on_host {
        by_command.entry((&*job.user, original_command(&job.command))).or_default().push(job);
    }
    let mut doubled = BTreeSet::new();
    for line in active {
        let command = original_command(line.get("command").unwrap_or_default());
        for job in by_command.get(&(&*line.user, command)).into_iter().flatten() {
            // A second line may run a command at other times on purpose.
            let has_lost_its_line = job.is_from_cron && !marked.contains(&*job.name);
            if has_lost_its_line || line.get("schedule") == Some(&job.schedule) {
                doubled.insert(&*job.name);
                note(Some(line.line), &job.name, MismatchKind::Twice);
            }
        }
    }
    for job in moved.iter().filter(|job| job.state == JobState::Enabled) {
        if !marked.contains(&*job.name) && !doubled.contains(&*job.name) {
            note(None, &job.name, MismatchKind::Removed);
        }
    }
    found.stable_sort();
    found
}

/// Corrects what [`compare`] has `found` if cron is gone. It would run the lines with these
/// `numbers`.
pub(super) fn without_cron(found: &mut Vec<Mismatch>, mut numbers: BTreeSet<usize>) {
    for doubled in found.extract_if(.., |mismatch| mismatch.kind == MismatchKind::Twice) {
        numbers.remove(&doubled.line.unwrap_or_default());
    }
    for number in numbers {
        found.push(Mismatch { line: Some(number), job: String::new(), kind: MismatchKind::NoCron });
    }
    found.stable_sort();
}

#[cfg(test)]
mod tests {
    use super::JobState::{Disabled, Enabled, Staged};
    use super::*;
    use bellwether_base::exec::crontab::checksum_comment;
    use bellwether_crontab::{Dialect, ImportRules, read_crontab};

    #[test]
    fn what_a_job_has_copied_from_its_host_is_compared() {
        let import = |crontab: &str, session: &[(&str, &str)]| {
            let session_env = session.iter().map(|it| (it.0.into(), it.1.into())).collect();
            let rules = ImportRules {
                session_env,
                user: "ann".into(),
                ..ImportRules::new(Dialect::Debian)
            };
            read_crontab(crontab.as_bytes(), &rules).jobs.remove(0)
        };
        for (crontab, stored, session, zone, wanted) in [
            ("@daily dump\n", "1", &[("A", "1")][..], "UTC", ""),
            ("@daily dump\n", "1", &[("A", "2")], "UTC", "env.A"),
            ("@daily dump\n", "1", &[("B", "1")], "Asia/Tokyo", "env.A env.B timezone"),
            ("@daily dump\n", MASK, &[("A", "2")], "UTC", ""),
            ("A=3\n@daily dump\n", "3", &[("A", "2")], "UTC", ""),
        ] {
            let mut job = HostJob { timezone: "UTC".into(), ..HostJob::default() };
            for (key, value) in import(crontab, &[]).keys {
                job.env.extend(key.strip_prefix("env.").map(|name| (name.into(), value)));
            }
            job.env.insert("A".into(), stored.into());
            let keys = job.differing_keys(&import(crontab, session), zone);
            assert_eq!(keys.join(" "), wanted, "{crontab} {stored} {session:?}");
        }
    }

    #[test]
    fn each_way_in_which_a_crontab_and_its_job_drift_apart_is_found() {
        const LINE: &str = "15 2 * * * dump\n";
        let moved = |line: &str| format!("#bellwether j 1970-01-01T00:00:15Z {line}");
        let checked = |start: &str| format!("{start}{}", checksum_comment(b"A=1"));
        let changed = "3 Variables(\"2164eae8d26c1aeb\")";
        for (crontab, state, wanted) in [
            (checked(&format!("A=1\n{}", moved(LINE))), Some(Enabled), ""),
            (checked(&format!("A=2\n{}", moved(LINE))), Some(Enabled), changed),
            (checked("A=2\n"), None, ""),
            (moved(LINE), Some(Enabled), ""),
            (moved(LINE), Some(Disabled), ""),
            (moved(LINE) + "0 9 * * * dump\n@daily other\n", Some(Enabled), ""),
            (moved(LINE) + LINE, Some(Enabled), "2 Twice"),
            (LINE.into(), Some(Enabled), "1 Twice"),
            ("45 2 * * * dump\n".into(), Some(Enabled), "1 Twice"),
            ("@daily dump || true\n".into(), Some(Enabled), "1 Twice"),
            ("@daily umask 002; dump\n".into(), Some(Enabled), "1 Twice"),
            (LINE.into(), Some(Disabled), ""),
            (LINE.into(), None, ""),
            (moved(LINE), None, "1 Nowhere"),
            (moved(LINE), Some(Staged), "1 Nowhere"),
            (moved("15 3 * * * dump\n"), Some(Enabled), "1 Edited"),
            ("15 2 * * * dump --v2\n".into(), Some(Enabled), "0 Removed"),
            (String::new(), Some(Enabled), "0 Removed"),
            (String::new(), Some(Disabled), ""),
        ] {
            let rules = ImportRules { user: "ann".into(), ..ImportRules::new(Dialect::Debian) };
            let active = read_crontab(&marker::blanked(crontab.as_bytes()), &rules).jobs;
            let fingerprint = fingerprint(LINE.as_bytes());
            let job = state.map(|state| MovedJob { name: "j".into(), fingerprint, state });
            let on_host = (state == Some(Enabled)).then(|| HostJob {
                name: "j".into(),
                user: "ann".into(),
                command: "dump".into(),
                schedule: "15 2 * * *".into(),
                is_from_cron: true,
                ..HostJob::default()
            });
            let found = compare(crontab.as_bytes(), &active, job.as_slice(), on_host.as_slice());
            let shown = |it: &Mismatch| format!("{} {:?}", it.line.unwrap_or(0), it.kind);
            assert_eq!(found.iter().map(shown).collect::<String>(), wanted, "{crontab} {state:?}");
        }
    }
}
