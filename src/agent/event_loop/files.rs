//! Reads the files that define jobs, and reports what has become of them. A reload is over only
//! when the leader has stored them, or the node has given a reason why it has not.

use std::collections::BTreeMap;

use log::{error, info, warn};

use bellwether_api::host::ProblemKind;
use bellwether_base::time::Mono;
use bellwether_launcher::ReloadReport;
use bellwether_node::{FileDelay, FileProgress, Input};

use super::super::RELOAD_SOCKET;
use super::Agent;
use crate::agent::AgentSettings;
use crate::job_files::directories::{FileProblem, JobDirs, Reading};
use crate::job_files::local_context;
use crate::job_files::watch::{FileWatch, Look};

/// Most errors in files that `/ready` shows.
const SHOWN_MAX: usize = 16;

/// The files of this node.
pub(super) struct JobFiles {
    dirs: JobDirs,
    node: String,
    reading: Reading,
    /// `None` without a directory.
    watch: Option<FileWatch>,
    /// Whether changed files are read without a reload.
    follows_changes: bool,
    /// Whether the leader may have to change a job for that reading.
    is_awaited: bool,
    /// The report of a reload that waits for that.
    report: Option<ReloadReport>,
    /// How many of them have an error. One that concerns a directory or all files counts once.
    invalid: usize,
}

impl JobFiles {
    pub(super) fn new(settings: &AgentSettings) -> Self {
        Self {
            dirs: JobDirs::of(&settings.values),
            node: settings.node_name.clone(),
            reading: Reading::default(),
            watch: None,
            follows_changes: settings.values.watches_files,
            is_awaited: false,
            report: None,
            invalid: 0,
        }
    }

    /// How many have an error; `None` if the settings name no directory.
    pub(super) fn invalid(&self) -> Option<usize> {
        self.dirs.has_any().then_some(self.invalid)
    }

    /// When [`Agent::watch_job_files`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        // The report of a reload is sent within seconds, and belongs to that reading.
        self.watch.as_ref().filter(|_| self.report.is_none()).map(FileWatch::next_look)
    }
}

impl Agent<'_> {
    /// Looks whether the files have changed, if that is due.
    pub(super) fn watch_job_files(&mut self) {
        if self.files.poll_timeout().is_none_or(|at| at > self.now.mono) {
            return;
        }
        let JobFiles { dirs, node, reading, watch, follows_changes, .. } = &mut self.files;
        let Some(watch) = watch else { return };
        let problem = match watch.look(dirs.fingerprint(), self.now.mono) {
            Look::Nothing => return,
            Look::Changed if *follows_changes => {
                info!("the files that define jobs have changed");
                return self.read_job_files(None);
            }
            Look::Changed => {
                let found = dirs.read(node, &local_context(&*self.zones, self.now.wall));
                found.first_difference(reading).map(|path| {
                    format!("{path} differs from what was read; reload, or set watch-files")
                })
            }
            Look::Restless => Some(
                "a file in jobs-dir or cron-dir keeps changing, so none is read without a reload"
                    .to_owned(),
            ),
        };
        self.report(ProblemKind::JobFilesChanged, Vec::from_iter(problem));
    }

    /// Reads the files, and gives them to the node. A `report` is sent now or later.
    pub(super) fn read_job_files(&mut self, mut report: Option<ReloadReport>) {
        self.report(ProblemKind::JobFilesChanged, Vec::new());
        let JobFiles { dirs, node, reading, is_awaited, watch, .. } = &mut self.files;
        // First, so that a change during the reading is noticed later.
        *watch = dirs.has_any().then(|| FileWatch::new(dirs.fingerprint(), self.now.mono));
        let mut new = dirs.read(node, &local_context(&*self.zones, self.now.wall));
        new.files.number = reading.files.number + 1;
        *is_awaited |= !new.files.is_empty() || !reading.files.is_empty();
        *reading = new;
        for why in &reading.errors {
            error!(why:%; "a file has an error, so its former jobs stay");
        }
        for why in &reading.ignored {
            warn!(why:%; "a file defines no jobs");
        }
        if let Some(report) = &mut report {
            report.errors.extend(reading.errors.iter().map(ToString::to_string));
            report.warnings.extend(self.outside_cluster());
            report.warnings.extend(self.refused_jobs());
            let Reading { ignored, warnings, traps, .. } = &self.files.reading;
            let all = ignored.iter().chain(traps).chain(warnings);
            report.warnings.extend(all.map(ToString::to_string));
        }
        self.files.report = report;
        self.show_file_errors(Vec::new());
        self.show_active_timers();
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
                let errors: Vec<String> = located.collect();
                for why in &errors {
                    error!(why; "the leader refuses a file, so its former jobs stay");
                }
                self.files.is_awaited = false;
                self.report(ProblemKind::JobFilesPending, Vec::new());
                self.show_file_errors(errors.clone());
                self.send_report(|report| report.errors.extend(errors));
            }
            FileProgress::Delayed(_) if !self.files.is_awaited => {}
            FileProgress::Delayed(delay) => {
                let why = explain(delay);
                warn!(why; "the jobs of files are not stored yet");
                let message = format!("{}: {why}", ProblemKind::JobFilesPending.summary());
                self.report(ProblemKind::JobFilesPending, vec![message.clone()]);
                self.send_report(|report| match delay {
                    FileDelay::NotUpgraded => report.errors.push(message),
                    FileDelay::NoLeader | FileDelay::LeaderBusy => report.warnings.push(message),
                });
            }
        }
    }

    fn send_report(&mut self, complete: impl FnOnce(&mut ReloadReport)) {
        if let Some(mut report) = self.files.report.take() {
            complete(&mut report);
            report.send(&self.dir, RELOAD_SOCKET);
        }
    }

    /// Lets `/ready` show the first error of each file, and those that the leader has found.
    fn show_file_errors(&mut self, of_leader: Vec<String>) {
        let mut first: Vec<&FileProblem> = self.files.reading.errors.iter().collect();
        first.dedup_by_key(|error| &error.path);
        let mut messages = Vec::new();
        for error in first {
            let path = &error.path;
            messages.push(match error.line {
                // The message may quote a password, which no caller of the API may see.
                Some(line) => {
                    format!("{path}:{line} has an error; see: bellwether job check {path}")
                }
                None => error.to_string(),
            });
        }
        messages.extend(of_leader);
        self.files.invalid = messages.len();
        messages.truncate(SHOWN_MAX);
        self.report(ProblemKind::JobFileInvalid, messages);
    }

    /// Lets `/ready` show the jobs whose unit a timer starts, too.
    pub(super) fn show_active_timers(&mut self) {
        let mut messages = Vec::new();
        for (path, line, spec) in self.files.reading.jobs() {
            if !spec.disabled
                && let Some(why) = self.node.host().timer_warning(spec)
            {
                messages.push(format!("{path}:{line}: {why}"));
            }
        }
        messages.truncate(SHOWN_MAX);
        self.report(ProblemKind::TimerActive, messages);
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

    /// A warning for each reason why the launcher would not start a job, with the first such job.
    fn refused_jobs(&self) -> Vec<String> {
        let host = self.node.host();
        let mut places = BTreeMap::new();
        for (path, line, spec) in self.files.reading.jobs() {
            if let Some(why) = host.refusal_of_job(spec) {
                places.entry(why).or_insert((path, line));
            }
        }
        let warning = |(why, (path, line))| format!("{path}:{line}: the job would fail: {why}");
        places.into_iter().map(warning).collect()
    }
}

fn explain(delay: FileDelay) -> &'static str {
    match delay {
        FileDelay::NoLeader => "this node has no leader, and delivers them when it has one",
        FileDelay::LeaderBusy => "the leader makes no changes now, and stores them when it can",
        FileDelay::NotUpgraded => {
            "all servers must first be upgraded to version 0.3.0 or later; see: bellwether nodes"
        }
    }
}
