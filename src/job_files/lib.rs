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
use bellwether_job::format::file::{FileError, FileJob, parse_partly};
use bellwether_job::node_files::{Source, check_together};
use bellwether_job::{Context, DefinitionError, Draft, Mode, RunOn, Spec, ValidJob};
use bellwether_scheduler::problems::missing_shell;
use serde_json::{Map, Value};

use bellwether_crontab::ImportRules;

pub use cron::{LineOptions, is_crontab, rules_of_host};

/// What is wrong with an empty file of a node. A failed copy or template leaves one.
const IS_EMPTY: &str = "is empty, so it defines no job; restore it, remove it, or add a comment";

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
    /// What is certainly not meant. It fails `job check`, but released versions have read such a
    /// file, so its jobs are stored.
    pub traps: Vec<Trap>,
}

/// What is valid in a file, but certainly not meant.
#[derive(Debug)]
pub struct Trap {
    /// Its line and its message.
    pub error: FileError,
    /// The name of the job, if its command needs a shell and has none.
    pub job_without_shell: Option<String>,
}

/// What a check needs on a host with these `zones`, apart from any cluster.
pub fn local_context(zones: &dyn Zones, now: Wall) -> Context<'_> {
    Context { zones, default_zone: "UTC", default_run_on: RunOn::All, now: now.second(), nodes: 0 }
}

/// Checks the content of the file `source`. The `options` apply to the lines of a crontab.
pub fn check(
    bytes: &[u8],
    source: &Source,
    kind: FileKind<'_>,
    options: &LineOptions,
    context: &Context<'_>,
) -> CheckedFile {
    let mut checked = CheckedFile::default();
    if bytes.is_empty() && kind != FileKind::Applied {
        let error = (1, format!("the file {IS_EMPTY}"));
        checked.traps.push(Trap { error, job_without_shell: None });
    }
    let jobs = match kind {
        FileKind::Cron(_) if !source.is_crontab() => {
            let why = "the name of a crontab in cron-dir must not end with .conf; rename it";
            checked.errors.push((1, why.into()));
            Vec::new()
        }
        FileKind::Cron(rules) => {
            cron::sections(bytes, source.file_name(), rules, options, &mut checked)
        }
        FileKind::Applied | FileKind::Jobs => {
            let (jobs, errors) = parse_partly(bytes);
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
        checked.warnings.extend(job.warnings.iter().cloned());
        for error in &job.traps {
            checked.traps.push(Trap { error: error.clone(), job_without_shell: None });
        }
        if let Some(valid) = valid {
            if let Some(error) = missing_shell(valid.spec()) {
                let job_without_shell = Some(valid.spec().name.clone());
                checked.traps.push(Trap { error: located(&job, &error), job_without_shell });
            }
            // The reader of crontabs has its own words for these.
            if errors.is_empty() && !matches!(kind, FileKind::Cron(_)) {
                checked.warnings.extend(
                    valid.warnings.iter().map(|it| located_warning(&job, &in_file_syntax(it))),
                );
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
    checked.warnings.retain(|(line, _)| checked.traps.iter().all(|trap| trap.error.0 != *line));
    checked.warnings.stable_sort();
    checked.traps.stable_sort_by_key(|trap| trap.error.0);
    checked
}

/// A `warning` of the API, with the advice that a job file can follow.
pub fn in_file_syntax(warning: &str) -> String {
    warning.replace("set \"shell\": true", "set shell = true")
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
