//! Reads the files that define jobs, and reports what has become of them. A reload is over only
//! when the leader has stored them, or the node has given a reason why it has not.

use std::collections::BTreeSet;
use std::path::Path;

use log::{error, info, warn};

use bellwether_api::host::ProblemKind;
use bellwether_base::time::Mono;
use bellwether_job::node_files::is_job_file;
use bellwether_launcher::ReloadReport;
use bellwether_node::{FileDelay, FileProgress, Input};
use bellwether_scheduler::problems::{HostFacts, cron_line_of, warning};
use bellwether_scheduler::store::{Finding, ProblemCause, ProblemSubject};

use super::super::RELOAD_SOCKET;
use super::Agent;
use crate::AgentSettings;
use bellwether_job_files::directories::{FileProblem, JobDirs, Reading};
use bellwether_job_files::local_context;
use bellwether_job_files::watch::{FileWatch, Look};

/// Most errors in files that `/ready` shows.
pub(super) const SHOWN_MAX: usize = 16;

/// Why the files are read.
pub(super) enum Occasion {
    Start,
    /// They have changed, and seem to be complete.
    Change,
    /// The report is sent now or later.
    Reload(ReloadReport),
}

/// The files of this node.
pub(super) struct JobFiles {
    dirs: JobDirs,
    node: String,
    reading: Reading,
    watch: FileWatch,
    /// Whether changed files are read without a reload.
    follows_changes: bool,
    /// Whether the leader may have to change a job for that reading.
    is_awaited: bool,
    /// The report of a reload that waits for that.
    report: Option<ReloadReport>,
    /// The first error of each file, and those that the leader has found. One that concerns a
    /// directory or all files counts once.
    errors: Vec<Finding>,
    /// Why the files may differ from the reading.
    changes: Vec<Finding>,
    /// The problems of the jobs on this host, each with the `PATH:LINE` of its job.
    of_jobs: Vec<(String, Finding)>,
    /// The warnings about jobs at the last reload. The next one does not repeat them.
    shown_warnings: BTreeSet<u64>,
}

impl JobFiles {
    pub(super) fn new(settings: &AgentSettings, now: Mono) -> Self {
        let dirs = JobDirs::of(&settings.values);
        Self {
            watch: FileWatch::new(dirs.fingerprint(), now),
            dirs,
            node: settings.node_name.clone(),
            reading: Reading::default(),
            follows_changes: settings.values.watches_files,
            is_awaited: false,
            report: None,
            errors: Vec::new(),
            changes: Vec::new(),
            of_jobs: Vec::new(),
            shown_warnings: BTreeSet::new(),
        }
    }

    /// How many have an error; `None` if the settings name no directory.
    pub(super) fn invalid(&self) -> Option<usize> {
        self.dirs.has_any().then_some(self.errors.len())
    }

    /// When [`Agent::watch_job_files`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        // The report of a reload is sent within seconds, and belongs to that reading.
        self.report.is_none().then(|| self.watch.next_look())
    }

    /// The problems that the files have on any host.
    pub(super) fn findings(&self) -> Vec<Finding> {
        let mut findings = [&self.errors[..], &self.changes].concat();
        for file in &self.reading.unread {
            findings.push(finding(ProblemCause::FileNotRead, &file.path, &file.to_string()));
        }
        // They are no `errors`, which fail the health check: an upgrade may have brought them.
        for trap in &self.reading.traps {
            findings.push(finding(ProblemCause::FileInvalid, &trap.path, &trap.to_string()));
        }
        findings
    }

    /// Whether `finding` keeps the jobs of a file from being stored.
    pub(super) fn is_error(&self, finding: &Finding) -> bool {
        self.errors.contains(finding)
    }

    /// The directory with the crontabs of this node.
    pub(super) fn cron_dir(&self) -> Option<&Path> {
        self.dirs.cron.as_deref()
    }

    /// Whether a file in `cron-dir` defines a job.
    pub(super) fn has_crontabs(&self) -> bool {
        self.reading.jobs().any(|(path, ..)| !is_job_file(Path::new(path)))
    }

    /// Finds the problems that the enabled jobs have on a host with these `facts`, and adds the
    /// lines of the crontabs to them. Equal lines in one file are taken to be meant.
    pub(super) fn check_jobs(&mut self, facts: &mut HostFacts) -> &[(String, Finding)] {
        self.of_jobs.clear();
        let jobs = Vec::from_iter(self.reading.jobs().filter(|(.., spec)| !spec.disabled));
        let (job_files, crontabs): (Vec<_>, Vec<_>) =
            jobs.chunk_by(|a, b| a.0 == b.0).partition(|file| is_job_file(Path::new(file[0].0)));
        for (at, file) in crontabs.iter().chain(&job_files).enumerate() {
            for (path, line, spec) in *file {
                for finding in facts.check_job(spec) {
                    self.of_jobs.push((format!("{path}:{line}"), finding));
                }
            }
            if at < crontabs.len() {
                for (path, line, spec) in *file {
                    facts.cron_lines.push((cron_line_of(spec), format!("{path}:{line}")));
                }
            }
        }
        &self.of_jobs
    }
}

impl Agent<'_> {
    /// Looks whether the files or the host have changed, if that is due.
    pub(super) fn watch_job_files(&mut self) {
        if self.files.poll_timeout().is_none_or(|at| at > self.now.mono) {
            return;
        }
        self.manager.hurry(self.now.mono);
        self.watch_settings();
        self.watch_zones();
        let JobFiles { dirs, node, reading, watch, follows_changes, changes, .. } = &mut self.files;
        let cause = ProblemCause::FilesChanged;
        match watch.look(dirs.fingerprint(), self.now.mono) {
            Look::Nothing => {}
            Look::Changed if *follows_changes => {
                info!("the files that define jobs have changed");
                return self.read_job_files(Occasion::Change);
            }
            Look::Changed => {
                changes.clear();
                let found = dirs.read(node, None, &local_context(&*self.zones, self.now.wall));
                for path in found.differences(reading) {
                    let why = "differs from what was read; reload, or set watch-files";
                    changes.push(finding(cause, &path, &format!("{path} {why}")));
                }
            }
            Look::Restless => {
                let why = "a file in jobs-dir or cron-dir keeps changing, so none is read without \
                           a reload";
                *changes = vec![finding(cause, "jobs-dir, cron-dir", why)];
            }
        }
        self.look_at_host();
    }

    /// Reads the files, and gives them to the node.
    pub(super) fn read_job_files(&mut self, occasion: Occasion) {
        let JobFiles { dirs, node, reading, is_awaited, watch, changes, .. } = &mut self.files;
        changes.clear();
        // First, so that a change during the reading is noticed later.
        *watch = FileWatch::new(dirs.fingerprint(), self.now.mono);
        let former = matches!(occasion, Occasion::Change).then_some(&*reading);
        let mut new = dirs.read(node, former, &local_context(&*self.zones, self.now.wall));
        new.files.number = reading.files.number + 1;
        *is_awaited |= !new.files.is_empty() || !reading.files.is_empty();
        *reading = new;
        for why in reading.errors.iter().chain(reading.refusing_traps()) {
            error!(why:%; "a file has an error, so its former jobs stay");
        }
        for why in &reading.ignored {
            warn!(why:%; "a file defines no jobs");
        }
        self.show_file_errors(&[]);
        if let Occasion::Reload(report) = occasion {
            self.files.report = Some(self.with_reading(report));
        }
        if !self.files.is_awaited {
            self.send_report(|_| {});
        }
        self.input(Input::Files(Box::new(self.files.reading.files.clone())));
    }

    /// Handles what the node says about the files.
    pub(super) fn files_progressed(&mut self, progress: FileProgress) {
        match progress {
            FileProgress::Stored(faults) => {
                let located = faults.into_iter().map(|fault| self.files.reading.locate(fault));
                let located: Vec<FileProblem> = located.collect();
                let errors: Vec<String> = located.iter().map(ToString::to_string).collect();
                for why in &errors {
                    error!(why; "the leader refuses a file, so its former jobs stay");
                }
                self.files.is_awaited = false;
                self.report(ProblemKind::JobFilesPending, Vec::new());
                self.show_file_errors(&located);
                self.send_report(|report| report.errors.extend(errors));
            }
            FileProgress::Delayed(_) if !self.files.is_awaited => {}
            FileProgress::Delayed(delay) => {
                let why = explain(delay);
                warn!(why; "the jobs of files are not stored yet");
                let message = format!("{}: {why}", ProblemKind::JobFilesPending.summary());
                self.report(ProblemKind::JobFilesPending, vec![message.clone()]);
                self.send_report(|report| report.warnings.push(message));
            }
        }
    }

    fn send_report(&mut self, complete: impl FnOnce(&mut ReloadReport)) {
        if let Some(mut report) = self.files.report.take() {
            complete(&mut report);
            report.send(&self.dir, RELOAD_SOCKET);
        }
    }

    /// Notes the first error of each file, and those that the leader has found.
    fn show_file_errors(&mut self, of_leader: &[FileProblem]) {
        let mut first: Vec<&FileProblem> = self.files.reading.errors.iter().collect();
        first.dedup_by_key(|error| &error.path);
        let mut errors = Vec::new();
        for error in first {
            let path = &error.path;
            let message = match error.line {
                // The message may quote a password, which no caller of the API may see.
                Some(line) => {
                    format!("{path}:{line} has an error; see: bellwether job check {path}")
                }
                None => error.to_string(),
            };
            errors.push(finding(ProblemCause::FileInvalid, path, &message));
        }
        for error in of_leader {
            errors.push(finding(ProblemCause::FileInvalid, &error.path, &error.to_string()));
        }
        let messages = errors.iter().take(SHOWN_MAX).map(|it| it.message.clone()).collect();
        self.files.errors = errors;
        self.report(ProblemKind::JobFileInvalid, messages);
        self.look_at_host();
    }

    /// `report` with the errors and the warnings of the reading.
    fn with_reading(&mut self, mut report: ReloadReport) -> ReloadReport {
        let warnings = self.files.reading.new_warnings(&mut self.files.shown_warnings);
        let reading @ Reading { errors, ignored, traps, .. } = &self.files.reading;
        report
            .errors
            .extend(errors.iter().chain(reading.refusing_traps()).map(ToString::to_string));
        report.warnings.extend(self.outside_cluster());
        let mut seen = BTreeSet::new();
        for (place, finding) in &self.files.of_jobs {
            if seen.insert(finding.id()) {
                report.warnings.push(format!("{place}: {}", warning(finding, "the job", "")));
            }
        }
        let of_crontabs = traps.iter().filter(|trap| !is_job_file(Path::new(&trap.path)));
        let all = ignored.iter().chain(of_crontabs).chain(warnings);
        report.warnings.extend(all.map(ToString::to_string));
        report
    }

    /// A warning if the jobs of the files go to another cluster than the settings name.
    fn outside_cluster(&self) -> Option<String> {
        let why = self.node.host().problem(ProblemKind::NotJoined)?;
        self.files.reading.jobs().next()?;
        Some(format!(
            "the jobs of the files run here, but the cluster in the setting join does not see \
             them: {why}"
        ))
    }
}

fn finding(cause: ProblemCause, path: &str, message: &str) -> Finding {
    Finding::new(cause, ProblemSubject::file(path), message)
}

fn explain(delay: FileDelay) -> &'static str {
    match delay {
        FileDelay::NoLeader => "this node has no leader, and delivers them when it has one",
        FileDelay::LeaderBusy => "the leader makes no changes now, and stores them when it can",
    }
}
