//! Checks files that define jobs, without an agent.
//!
//! `bellwether job check` calls [`check`], and so does the agent when it reads its `directories`.
//! `cron` turns a file in the format of `/etc/cron.d` into the sections of a job file.
#![forbid(unsafe_code)]

mod cron;
pub mod directories;
mod misnamed;
#[cfg(test)]
mod tests;
pub mod watch;

use bellwether_base::sort::StableSort;
use bellwether_base::time::Wall;
use bellwether_cron::Zones;
use bellwether_job::format::file::{FileError, FileJob, parse_at_most};
use bellwether_job::node_files::{FileFault, NODE_JOBS_MAX, Source, check_together};
use bellwether_job::{Context, DefinitionError, Draft, Mode, RunOn, Spec, ValidJob};
use serde_json::{Map, Value};

use bellwether_crontab::ImportRules;
use bellwether_crontab::session::StricterUmasks;

pub use cron::{is_crontab, rules_of_host};

/// What is wrong with an empty file. A failed copy or template leaves one.
pub const IS_EMPTY: &str = "the file is empty; restore it, remove it, or add a comment";

/// What reads a file, which decides its format and its rules.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FileKind<'a> {
    /// `bellwether job apply`.
    Applied,
    /// The agent, in `jobs-dir`.
    Jobs,
    /// The agent, in `cron-dir`.
    Cron(&'a ImportRules),
}

/// What is found in a file. Errors and warnings are in the order of their lines.
#[derive(Debug, Default)]
pub struct CheckedFile {
    /// Each job as the file has it, and as it would be stored. With errors, some may be missing or
    /// have other values.
    pub jobs: Vec<(FileJob, Spec)>,
    /// Why the file would be refused.
    pub errors: Vec<FileError>,
    /// What is valid, but probably not meant.
    pub warnings: Vec<FileError>,
    /// What can be read, but would not do what it says. A job file is then refused. The other
    /// lines of a crontab run.
    pub traps: Vec<FileError>,
    /// The same for commands that are new or changed, which only the leader knows.
    pub command_traps: Vec<FileError>,
    /// Whether it exceeds the limits of a node by itself. Then that is its only error.
    is_too_large: bool,
}

impl CheckedFile {
    /// A file that was not read beyond `line`, where it exceeds the limits of a node.
    fn too_large(line: usize) -> Self {
        let errors = vec![(line, FileFault::of_size().detail)];
        Self { errors, is_too_large: true, ..Self::default() }
    }
}

/// What a check needs on a host with these `zones`, apart from any cluster.
pub fn local_context(zones: &dyn Zones, now: Wall) -> Context<'_> {
    Context { zones, default_zone: "UTC", default_run_on: RunOn::All, now: now.second(), nodes: 0 }
}

/// Checks the content of the file `source`. The `umasks` apply to the lines of a crontab.
pub fn check(
    bytes: &[u8],
    source: &Source,
    kind: FileKind<'_>,
    umasks: &StricterUmasks,
    context: &Context<'_>,
) -> CheckedFile {
    let mut checked = CheckedFile::default();
    // An empty template leaves a line end. A crontab is often emptied in that way.
    if bytes.is_empty() || (bytes.trim_ascii().is_empty() && !matches!(kind, FileKind::Cron(_))) {
        checked.traps.push((1, IS_EMPTY.into()));
    }
    let jobs = match kind {
        FileKind::Cron(_) if !source.is_crontab() => {
            let why = "the name of a crontab in cron-dir must not end with .conf; rename it";
            checked.errors.push((1, why.into()));
            Vec::new()
        }
        FileKind::Cron(rules) => {
            cron::sections(bytes, source.file_name(), rules, umasks, &mut checked)
        }
        FileKind::Applied | FileKind::Jobs => {
            let jobs_max = if kind == FileKind::Jobs { NODE_JOBS_MAX } else { usize::MAX };
            let (jobs, errors) = parse_at_most(bytes, jobs_max);
            if let Some(excess) = jobs.get(jobs_max) {
                return CheckedFile::too_large(excess.line);
            }
            checked.errors = errors;
            jobs
        }
    };
    let define = |keys: Map<String, Value>| match kind {
        FileKind::Applied if keys.contains_key("source_file") => {
            Err(DefinitionError::new("source_file", "only a node sets this key; remove it"))
        }
        FileKind::Applied => Draft::of(keys).finish(None, Mode::Replace, None, context),
        FileKind::Jobs | FileKind::Cron(_) => source.define(Draft::of(keys), context),
    };
    let wrong_lines: Vec<usize> = checked.errors.iter().map(|(line, _)| *line).collect();
    let mut jobs = jobs.into_iter().peekable();
    while let Some(job) = jobs.next() {
        let (valid, mut errors) = every_error(&job, &define);
        let lines = job.line..jobs.peek().map_or(usize::MAX, |next| next.line);
        // What seems to be missing may be in the line that could not be read.
        if !matches!(kind, FileKind::Cron(_)) && wrong_lines.iter().any(|it| lines.contains(it)) {
            errors.retain(|(line, _)| *line != job.line);
        }
        checked.traps.extend(job.traps.iter().cloned());
        if let Some(valid) = valid {
            // Cron would run a line in the same way, and the reader of crontabs has its own words.
            if !matches!(kind, FileKind::Cron(_)) {
                checked.traps.extend(valid.traps.iter().map(|trap| located(&job, trap)));
                if valid.traps.is_empty()
                    && let Some(trap) = &valid.command_trap
                {
                    checked.command_traps.push(located(&job, trap));
                }
                if errors.is_empty() {
                    let warnings = valid.warnings.iter();
                    checked.warnings.extend(warnings.map(|it| located_warning(&job, it)));
                }
            }
            checked.jobs.push((job, valid.spec().clone()));
        }
        checked.errors.extend(errors);
    }
    let specs: Vec<&Spec> = checked.jobs.iter().map(|(_, spec)| spec).collect();
    for (at, error) in check_together(&specs, kind != FileKind::Applied) {
        checked.errors.push(located(&checked.jobs[at].0, &error));
    }
    checked.errors.stable_sort();
    checked.errors.dedup();
    checked.warnings.retain(|(line, _)| checked.traps.iter().all(|trap| trap.0 != *line));
    checked.warnings.stable_sort();
    checked.traps.stable_sort();
    checked
}

/// `error` with the line of its key in `job`.
pub fn located(job: &FileJob, error: &DefinitionError) -> FileError {
    let line = error.field.as_deref().map_or(job.line, |field| job.line_of(field));
    (line, error.to_string())
}

fn located_warning(job: &FileJob, warning: &str) -> FileError {
    let key = warning.split(':').next().unwrap_or_default();
    (job.line_of(key), warning.to_owned())
}

/// All errors of `job`, and the job without the wrong values. `define` stops at the first one, so
/// it is called again without that value.
fn every_error(
    job: &FileJob,
    define: &dyn Fn(Map<String, Value>) -> Result<ValidJob, DefinitionError>,
) -> (Option<ValidJob>, Vec<FileError>) {
    let mut keys = job.keys.clone();
    let mut errors = Vec::new();
    loop {
        let error = match define(keys.clone()) {
            Ok(valid) => return (Some(valid), errors),
            Err(error) => error,
        };
        errors.push(located(job, &error));
        let before = keys.clone();
        match error.field.as_deref().and_then(|field| field.split(['.', '[']).next()) {
            Some("name") => drop(keys.insert("name".into(), format!("line-{}", job.line).into())),
            Some("command") => drop(keys.insert("command".into(), "true".into())),
            Some("unit") if !keys.contains_key("command") => {
                keys.insert("unit".into(), "any.service".into());
            }
            Some("schedule") => drop(keys.insert("schedule".into(), "@manually".into())),
            Some("parent_job") => {
                keys.remove("parent_job");
                keys.entry("schedule").or_insert("@manually".into());
            }
            // Other keys have no meaning without these.
            Some("executor" | "executor_config" | "shell") | None => {}
            Some(key) => drop(keys.remove(key)),
        }
        if keys == before {
            return (None, errors);
        }
    }
}
