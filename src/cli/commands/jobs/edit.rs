//! `bellwether job edit`: a job as text in the editor of the user.

use std::ffi::OsString;
use std::io::Write;
use std::path::Path;
use std::process::{Command, ExitCode};

use serde::Deserialize;
use serde_json::Value;
use tempfile::NamedTempFile;

use bellwether_api::{ApiError, ErrorCode};
use bellwether_api_types::types::{Job, JobDifference, RestoreResult, RestoredJob};
use bellwether_base::text::escape_control;
use bellwether_job as job;
use bellwether_job::format::file;
use bellwether_job::node_files::{Source, SourceKeys};
use bellwether_job::{ALL_FIELDS, RunOn};

use super::apply::{parse_file, place};
use crate::client::failure::Failure;
use crate::client::{ApiRequest, incomplete, job_path, with_definition};
use crate::commands::common::selection;
use crate::context::CliContext;
use crate::format::report::RestoreSummary;
use bellwether_config::World;

/// The variables that name an editor, and the editor of a user without them.
const VARIABLES: [&str; 2] = ["VISUAL", "EDITOR"];
const EDITOR: &str = "vi";
/// Lets a shell split the words of the variable, such as `code --wait`. `$1` is the file.
const SCRIPT: &str = "\"$1\"";

pub(crate) fn edit(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    for job in selection::to_change(cx)? {
        edit_job(cx, &job.name)?;
    }
    Ok(ExitCode::SUCCESS)
}

/// Opens the job `name` in an editor, and stores what the user has made of it.
fn edit_job(cx: &CliContext<'_>, name: &str) -> Result<(), Failure> {
    let (job, definition) = cx.client.job_with_definition(name)?;
    let keys = SourceKeys::deserialize(&definition).map_err(incomplete)?;
    if let Some(Source { node, path }) = keys.source() {
        let why = format!("{path} on {node} defines {name}; edit that file, and reload that node");
        return Err(Failure::refused(escape_control(&why)));
    }
    let before = as_file(cx, &definition);
    let refuse = |error| Failure::refused(format!("there is no file for the editor: {error}"));
    let file = tempfile::Builder::new().prefix(&format!("{name}-")).suffix(".conf").tempfile();
    let mut file = file.map_err(refuse)?;
    file.write_all(before.as_bytes()).map_err(refuse)?;
    run_editor(cx.world, file.path())?;
    let after = std::fs::read(file.path()).map_err(refuse)?;
    if after == before.as_bytes() {
        return cx.report(&format!("{name} was not changed"), &format!("not change {name}"));
    }
    let path = escape_control(&file.path().to_string_lossy());
    let edited = only_job(&path, &after, name).map_err(Failure::usage);
    let (stored, new_definition) = match edited.and_then(|edited| store(cx, &job, &edited, &path)) {
        Ok(stored) => stored,
        Err(Failure { code, message, .. }) => {
            return Err(Failure::new(code, format!("{message}\n{}", keep(file, &path))));
        }
    };
    let changes = changes(&definition, &new_definition);
    if changes.is_empty() && stored.totals.version == job.totals.version {
        return cx.report(&format!("{name} was not changed"), &format!("not change {name}"));
    }
    let shown = RestoredJob {
        warnings: stored.totals.warnings,
        next: Some(stored.totals.next),
        changes: Some(changes),
        ..RestoredJob::new(name, RestoreResult::Replaced)
    };
    RestoreSummary::new(cx).add(&shown, None)?;
    if cx.line.is_dry_run() {
        log::info!("would change {name}; {}", keep(file, &path));
    }
    Ok(())
}

/// Replaces the job `old` by the one from the file at `path`, unless it has changed since.
fn store(
    cx: &CliContext<'_>,
    old: &Job,
    new: &file::FileJob,
    path: &str,
) -> Result<(Job, Value), Failure> {
    let name = &old.name;
    let request = ApiRequest::change("PUT", &job_path(name.raw())).json(&new.keys.clone().into());
    let locate = |error: &ApiError| error.field.as_ref().map(|_| place(path, new, error));
    match cx.client.fetch(request.header("If-Match", format!("\"{}\"", old.totals.version))) {
        Err(failure) if failure.is(ErrorCode::VersionMismatch) => Err(Failure::refused(format!(
            "{name} was changed concurrently; see: bellwether job show {name}"
        ))),
        result => with_definition(result.map_err(|failure| failure.located(cx.line, &locate))?),
    }
}

/// The job as a part of a file of jobs.
pub(super) fn as_file(cx: &CliContext<'_>, job: &Value) -> String {
    let context = job::Context {
        zones: cx.zones(),
        default_zone: "UTC",
        // The file may be applied where that is the default.
        default_run_on: RunOn::Any,
        now: cx.now.second(),
        nodes: 0,
    };
    file::write(job, &context)
}

/// Runs the editor of the user, and waits for its end.
fn run_editor(world: &World, file: &Path) -> Result<(), Failure> {
    let given = VARIABLES.iter().find_map(|name| world.variable(name).filter(|v| !v.is_empty()));
    let editor = given.unwrap_or_else(|| EDITOR.to_owned());
    let script: OsString = format!("{editor} {SCRIPT}").into();
    let ended = Command::new("/bin/sh").arg("-c").arg(script).arg("editor").arg(file).status();
    match ended {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => {
            let message = format!("the editor \"{editor}\" failed ({status}); nothing was changed");
            Err(Failure::refused(message))
        }
        Err(error) => Err(Failure::refused(format!("cannot run /bin/sh: {error}"))),
    }
}

/// The job in the text, which must still be the only one and have its name.
fn only_job(path: &str, bytes: &[u8], name: &str) -> Result<file::FileJob, String> {
    let mut jobs = parse_file(path, bytes)?;
    match (jobs.pop(), jobs.is_empty()) {
        (Some(mut job), true) if job.keys.get("name").is_some_and(|own| own == name) => {
            // The agent may have another default for new jobs than the text, which leaves this out.
            job.keys.entry("run_on").or_insert_with(|| "all".into());
            Ok(job)
        }
        (Some(_), true) => {
            Err(format!("a job keeps its name: write [{name}], or store the file as a new job"))
        }
        _ => Err(format!("the file must have one job, [{name}]")),
    }
}

/// Keeps a text that was not stored. Returns a message that says where.
fn keep(file: NamedTempFile, path: &str) -> String {
    match file.keep() {
        Ok(_) => format!("your edits are kept; to store it: bellwether job apply -f {path}"),
        Err(error) => format!("your edits are lost: {error}"),
    }
}

/// The keys of a definition that differ, with their values. `executor_config` repeats others.
pub(super) fn changes(old: &Value, new: &Value) -> Vec<JobDifference> {
    let keys = ALL_FIELDS.iter().map(|field| field.key).filter(|key| old[*key] != new[*key]);
    let mut all: Vec<_> =
        keys.map(|key| JobDifference::new(key, old[key].clone(), new[key].clone())).collect();
    if all.len() > 1 {
        all.retain(|change| change.key != "executor_config");
    }
    all
}
