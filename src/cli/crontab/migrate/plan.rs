//! Decides which lines of a crontab change hands, and what happens to the jobs for them.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::exec::crontab::fingerprint;
use bellwether_base::time::{Second, Wall};

use super::marker;
use bellwether_crontab::read::why_ignored;
use bellwether_crontab::{ImportRules, ImportedJob};

/// The remedy for a job that names the crontab of another node.
pub(super) const RENAMED: &str =
    "if the node was renamed, correct the job's tags.node and metadata.crontab";

/// A stored job that was made from a line of the crontab.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct MovedJob {
    pub(super) name: String,
    /// The [`fingerprint`] of that line.
    pub(super) fingerprint: String,
    pub(super) state: JobState,
}

/// Whether a job has due times.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum JobState {
    Enabled,
    /// It is disabled while a migration or its undo is in progress.
    Staged,
    /// A user has disabled it.
    Disabled,
}

/// Who gets the lines.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Direction {
    #[default]
    FromCron,
    ToCron,
}

/// The changes for one crontab.
#[derive(Clone, Debug, Default)]
pub(super) struct MigrationPlan {
    pub(super) direction: Direction,
    /// The content of the crontab on which the plan depends.
    pub(super) crontab: Vec<u8>,
    /// The lines that change hands, by number, with the names of their jobs.
    pub(super) lines: BTreeMap<usize, String>,
    /// The jobs to store, by name.
    pub(super) new_jobs: BTreeMap<String, PlannedJob>,
    /// The jobs to delete when cron has their lines.
    pub(super) old_jobs: BTreeSet<String>,
    /// Whether these stay staged instead.
    pub(super) keeps_old_jobs: bool,
    /// From this time on, cron may run a line at a random time, so the crontab must not change.
    pub(super) deadline: Option<Second>,
    /// Whether an undo leaves a moved line behind.
    pub(super) is_incomplete: bool,
    /// What a person should know, with the number of the line.
    pub(super) remarks: Vec<(usize, String)>,
}

/// A job that is not stored yet.
#[derive(Clone, Debug)]
pub(super) struct PlannedJob {
    pub(super) definition: ImportedJob,
    pub(super) fingerprint: String,
}

impl MigrationPlan {
    /// Moves the lines of `crontab` that were imported as `found`. `moved` are the jobs that exist
    /// for this crontab. `new_name` reserves a name that no job has.
    pub(super) fn from_cron(
        crontab: Vec<u8>,
        found: Vec<ImportedJob>,
        moved: &[MovedJob],
        new_name: &mut dyn FnMut(&ImportedJob) -> String,
    ) -> Self {
        let lines: BTreeMap<usize, &[u8]> = marker::lines(&crontab).collect();
        let marked: BTreeSet<&str> =
            lines.values().filter_map(|line| marker::parse(line)).map(|it| it.job).collect();
        // These are left from an interrupted migration, or their lines were written again.
        let mut spare: BTreeMap<&str, Vec<&MovedJob>> = BTreeMap::new();
        for job in moved.iter().rev() {
            if job.state != JobState::Disabled && !marked.contains(&*job.name) {
                spare.entry(&job.fingerprint).or_default().push(job);
            }
        }
        let mut plan = Self::default();
        for definition in found.into_iter().filter(|job| !job.is_disabled) {
            let number = definition.line;
            let fingerprint = fingerprint(lines.get(&number).copied().unwrap_or_default());
            let existing = spare.get_mut(&*fingerprint).and_then(Vec::pop);
            let name = existing.map_or_else(|| new_name(&definition), |job| job.name.clone());
            if existing.is_some_and(|job| job.state == JobState::Enabled) {
                plan.remarks.push((number, format!("both cron and the job {name} run this line")));
            } else {
                plan.new_jobs.insert(name.clone(), PlannedJob { definition, fingerprint });
            }
            plan.lines.insert(number, name);
        }
        let unused = spare.into_values().flatten().filter(|job| job.state == JobState::Staged);
        plan.old_jobs = unused.map(|job| job.name.clone()).collect();
        Self { crontab, ..plan }
    }

    /// Gives the moved lines of `crontab` back. `exists` says whether any job has a name.
    pub(super) fn to_cron(
        crontab: Vec<u8>,
        moved: &[MovedJob],
        exists: &dyn Fn(&str) -> bool,
    ) -> Self {
        let mut plan = Self { direction: Direction::ToCron, ..Self::default() };
        let states: BTreeMap<&str, JobState> =
            moved.iter().map(|job| (&*job.name, job.state)).collect();
        let mut in_cron = BTreeSet::new();
        for (number, line) in marker::lines(&crontab) {
            let Some(marker) = marker::parse(line) else {
                in_cron.insert(fingerprint(line));
                continue;
            };
            let name = marker.job;
            let mut remark = |text| plan.remarks.push((number, text));
            match states.get(name) {
                // The owner of a crontab can write any name into it.
                None if exists(name) => {
                    remark(format!("left out: the job {name} is not from this crontab; {RENAMED}"));
                    plan.is_incomplete = true;
                    continue;
                }
                None => remark(format!("the job {name} no longer exists; cron will run the line")),
                Some(JobState::Disabled) => {
                    remark(format!("the job {name} is disabled; cron will run the line"));
                }
                Some(JobState::Enabled | JobState::Staged) => {}
            }
            in_cron.insert(fingerprint(marker.original));
            plan.lines.insert(number, name.to_owned());
        }
        let named: BTreeSet<&String> = plan.lines.values().collect();
        let is_old = |job: &&MovedJob| {
            named.contains(&job.name)
                || job.state == JobState::Staged
                || job.state == JobState::Enabled && in_cron.contains(&job.fingerprint)
        };
        plan.old_jobs = moved.iter().filter(is_old).map(|job| job.name.clone()).collect();
        Self { crontab, ..plan }
    }

    /// Gives back those moved lines of `crontab` whose jobs are enabled and among `only_here`, and
    /// keeps the jobs.
    pub(super) fn at_removal(
        crontab: Vec<u8>,
        moved: &[MovedJob],
        only_here: &BTreeSet<String>,
    ) -> Self {
        let mut plan =
            Self { direction: Direction::ToCron, keeps_old_jobs: true, ..Self::default() };
        let states = BTreeMap::from_iter(moved.iter().map(|job| (&*job.name, job.state)));
        for (number, line) in marker::lines(&crontab) {
            let Some(marker::Marker { job, .. }) = marker::parse(line) else { continue };
            let why = match states.get(job) {
                None => "is gone, or not from this crontab",
                Some(JobState::Disabled) => "is disabled",
                Some(_) if !only_here.contains(job) => "is not only for this node",
                Some(JobState::Enabled | JobState::Staged) => {
                    plan.lines.insert(number, job.to_owned());
                    plan.old_jobs.insert(job.to_owned());
                    continue;
                }
            };
            plan.remarks.push((number, format!("stays a comment: the job {job} {why}")));
        }
        Self { crontab, ..plan }
    }

    /// Why crontab(1) would refuse the crontab once the lines are comments.
    pub(super) fn why_refused(&self, rules: &ImportRules) -> Option<String> {
        if self.direction == Direction::ToCron || self.lines.is_empty() {
            return None;
        }
        let marked = marker::comment_out(&self.crontab, &self.lines, Wall(0));
        let (line, why) = why_ignored(&marked, rules)?;
        Some(format!(
            "cron would refuse it with the moved lines: at line {line}, {why}; put a line such as \
             MOVED=1 after each 50 of them"
        ))
    }

    /// Whether the plan changes nothing.
    pub(super) fn is_empty(&self) -> bool {
        self.lines.is_empty() && self.old_jobs.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::JobState::{Disabled, Enabled, Staged};
    use super::*;
    use crate::crontab::migrate::testing::imported;
    use bellwether_crontab::{Dialect, read_crontab};

    const MARKER: &str = "#bellwether j 1970-01-01T00:00:15Z @daily a\n";

    /// The job `j`, which was made from `line`.
    fn stored(job: Option<(&str, JobState)>) -> Vec<MovedJob> {
        Vec::from_iter(job.map(|(line, state)| MovedJob {
            name: "j".into(),
            fingerprint: fingerprint(line.as_bytes()),
            state,
        }))
    }

    fn shown(plan: &MigrationPlan) -> String {
        let lines = plan.lines.iter().map(|(number, name)| format!("{number}={name}"));
        let new = plan.new_jobs.keys().map(|name| format!("+{name}"));
        let old = plan.old_jobs.iter().map(|name| format!("-{name}"));
        let remarks = plan.remarks.iter().map(|(_, text)| format!("({text})"));
        lines.chain(new).chain(old).chain(remarks).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_line_gets_one_job_and_no_job_of_a_user_is_replaced() {
        let both = "1=j (both cron and the job j run this line)";
        for (crontab, job, wanted) in [
            ("@daily a\n@daily a\n", None, "1=n1 2=n2 +n1 +n2"),
            ("@daily a\n@daily a\n", Some(("@daily a", Staged)), "1=j 2=n2 +j +n2"),
            ("@daily b\n", Some(("@daily a", Staged)), "1=n1 +n1 -j"),
            ("@daily b\n", Some(("@daily a", Enabled)), "1=n1 +n1"),
            ("@daily a\n", Some(("@daily a", Enabled)), both),
            ("@daily a\n", Some(("@daily a", Disabled)), "1=n1 +n1"),
            (MARKER, None, ""),
            (MARKER, Some(("@daily a", Staged)), ""),
            (&format!("{MARKER}@daily a\n"), Some(("@daily a", Enabled)), "2=n2 +n2"),
        ] {
            let found = imported(crontab.as_bytes());
            let name = &mut |job: &ImportedJob| format!("n{}", job.line);
            let plan = MigrationPlan::from_cron(crontab.into(), found, &stored(job), name);
            assert_eq!(shown(&plan), wanted, "{crontab} {job:?}");
        }
    }

    #[test]
    fn a_crontab_is_not_moved_if_cronie_would_refuse_so_many_comments() {
        let lines = format!("0 3 * * * {}\n", "x".repeat(72)).repeat(50);
        for (block, dialect, is_refused) in [
            (lines.clone(), Dialect::Cronie, true),
            (lines.clone(), Dialect::Debian, false),
            (lines + "MOVED=1\n", Dialect::Cronie, false),
        ] {
            let rules = ImportRules::new(dialect);
            let crontab = block.repeat(6).into_bytes();
            let found = read_crontab(&crontab, &rules).jobs;
            let plan =
                MigrationPlan::from_cron(crontab, found, &[], &mut |job| format!("n{}", job.line));
            assert_eq!(plan.why_refused(&rules).is_some(), is_refused, "{dialect:?}");
        }
    }

    #[test]
    fn an_undo_deletes_only_jobs_of_this_crontab_whose_lines_cron_gets() {
        let disabled = "1=j -j (the job j is disabled; cron will run the line)";
        for (crontab, job, exists, wanted) in [
            (MARKER, Some(("@daily a", Enabled)), true, "1=j -j"),
            (MARKER, Some(("@daily a", Disabled)), true, disabled),
            (MARKER, None, false, "1=j (the job j no longer exists; cron will run the line)"),
            (
                MARKER,
                None,
                true,
                &format!("(left out: the job j is not from this crontab; {RENAMED})"),
            ),
            ("@daily a\n", Some(("@daily a", Enabled)), true, "-j"),
            ("@daily a\n", Some(("@daily a", Staged)), true, "-j"),
            ("@daily a\n", Some(("@daily a", Disabled)), true, ""),
            ("", Some(("@daily a", Enabled)), true, ""),
        ] {
            let plan = MigrationPlan::to_cron(crontab.into(), &stored(job), &|_| exists);
            assert_eq!(shown(&plan), wanted, "{crontab} {job:?}");
        }
    }
}
