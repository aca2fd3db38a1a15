//! `bellwether job apply`: stores the jobs of files, all of them or none.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use serde_json::Value;

use bellwether_api::ApiError;
use bellwether_api_types::types::RestoredJob;
use bellwether_base::text::{escape_control, quoted};
use bellwether_job::format::file::{FILE_MAX_BYTES, FileError, FileJob, parse};
use bellwether_sys::file::read_limited;

use crate::client::ApiRequest;
use crate::client::failure::Failure;
use crate::context::CliContext;
use crate::format::report::{RestoreSummary, confirm_removals};
use crate::format::table::each;
use bellwether_job_files::directories::list;
use bellwether_job_files::{FileKind, IS_EMPTY};

/// The name of a file for standard input.
pub(super) const STDIN: &str = "-";

/// Jobs by name, each with the name of its file.
type Jobs = BTreeMap<String, (String, FileJob)>;

/// Stores the jobs of the files that `--file` names.
pub(crate) fn apply(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let path = cx.line.option("file").ok_or_else(|| Failure::usage("job apply needs -f PATH"))?;
    // An empty file is more often a mistake than the wish to delete all jobs of the set.
    let jobs = load(path, cx.line.has("delete-up-to")).map_err(Failure::usage)?;
    let locate = |error: &ApiError| {
        let (file, job) = jobs.get(error.job.as_ref()?)?;
        Some(place(file, job, error))
    };
    let located = |failure: Failure| failure.located(cx.line, &locate);
    let mut target = cx.with_options("/v1/restore?apply");
    let body = body(cx, &jobs);
    if cx.line.has("prune") && cx.must_confirm() {
        let confirmed =
            confirm_removals(cx, ApiRequest::post(&target).json(&body)).map_err(located)?;
        // The set may have grown while the question was open.
        if let Some(count) = confirmed
            && !cx.line.has("delete-up-to")
        {
            target += &format!("&delete-up-to={count}");
        }
    }
    let request = ApiRequest::post(&target).json(&body);
    let response = cx.client.send(request).map_err(located)?;
    let mut report = RestoreSummary::new(cx);
    each(response, &mut |result: RestoredJob<'_>| {
        let place = result.name.as_ref().and_then(|name| jobs.get(name.raw()));
        let place = place.map(|(file, job)| format!("{file}:{}", job.line));
        report.add(&result, place.as_deref())
    })?;
    let is_changed = report.finish()?;
    Ok(if is_changed && cx.line.has("exit-code") { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// The definitions to store.
fn body(cx: &CliContext<'_>, jobs: &Jobs) -> Value {
    let mut all = Vec::new();
    for (_, job) in jobs.values() {
        let mut keys = job.keys.clone();
        if cx.line.has("disabled") {
            keys.insert("disabled".into(), true.into());
        }
        all.push(keys);
    }
    all.into()
}

/// Reads the jobs at `path`.
///
/// # Errors
/// A line for each error in any of the files, or that there is no job unless `may_be_empty`.
fn load(path: &str, may_be_empty: bool) -> Result<Jobs, String> {
    let mut jobs = Jobs::new();
    let mut errors = Vec::new();
    for file in files(Path::new(path))? {
        let shown = escape_control(&file.to_string_lossy());
        let bytes =
            read(&file, FILE_MAX_BYTES as u64).map_err(|error| format!("{shown}: {error}"))?;
        // With `--prune`, its jobs would be deleted.
        if bytes.trim_ascii().is_empty() && Path::new(path).is_dir() {
            errors.push(format!("{shown}: {IS_EMPTY}"));
        }
        let found = parse_file(&shown, &bytes).map_err(|lines| errors.push(lines));
        for job in found.unwrap_or_default() {
            let name = job.keys.get("name").and_then(Value::as_str).unwrap_or_default().to_owned();
            let line = job.line;
            if let Some((first, _)) = jobs.insert(name.clone(), (shown.clone(), job)) {
                errors
                    .push(format!("{shown}:{line}: {} is in {first}, too", escape_control(&name)));
            }
        }
    }
    if errors.is_empty() && jobs.is_empty() && !may_be_empty {
        let hint = if Path::new(path).is_dir() { " in a file that ends with .conf" } else { "" };
        errors.push(format!(
            "{} has no job{hint}; to empty a set, give --prune and --delete-up-to",
            quoted(path)
        ));
    }
    if errors.is_empty() { Ok(jobs) } else { Err(errors.join("\n")) }
}

/// Parses the content of `file`.
///
/// # Errors
/// A line for each error.
pub(crate) fn parse_file(file: &str, bytes: &[u8]) -> Result<Vec<FileJob>, String> {
    let located = |(line, message): &FileError| format!("{file}:{line}: {message}");
    parse(bytes).map_err(|all| all.iter().map(located).collect::<Vec<_>>().join("\n"))
}

/// The `FILE:LINE` of the key that `error` is about, or else of the job.
pub(crate) fn place(file: &str, job: &FileJob, error: &ApiError) -> String {
    let line = error.field.as_deref().map_or(job.line, |field| job.line_of(field));
    format!("{file}:{line}")
}

/// The files that a path means: itself, or those in a directory that end with `.conf`.
fn files(path: &Path) -> Result<Vec<PathBuf>, String> {
    if path == Path::new(STDIN) || !path.is_dir() {
        return Ok(vec![path.into()]);
    }
    match list(path, FileKind::Applied) {
        Ok(listing) => Ok(listing.files),
        Err(error) => Err(format!("{}: {error}", quoted(&path.to_string_lossy()))),
    }
}

/// The content of the file at `path`, or of standard input.
///
/// # Errors
/// Also if it has more than `max_bytes`.
pub(super) fn read(path: &Path, max_bytes: u64) -> io::Result<Vec<u8>> {
    if path == Path::new(STDIN) {
        read_limited(io::stdin(), max_bytes)
    } else {
        read_limited(File::open(path)?, max_bytes)
    }
}
