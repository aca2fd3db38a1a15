//! `bellwether job apply`: stores the jobs of files, all of them or none.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use serde_json::{Map, Value};

use bellwether_api::types::RestoredJob;
use bellwether_api::{ApiError, ErrorCode};
use bellwether_base::text::{escape_control, quoted};
use bellwether_core::job::format::file::{FILE_MAX_BYTES, FileError, FileJob, parse};
use bellwether_core::json::rfc3339;

use super::silence::until;
use crate::cli::client::Request;
use crate::cli::client::failure::Failure;
use crate::cli::context::Context;
use crate::cli::format::report::{Report, confirm_removals};
use crate::cli::format::table::each;

/// The name of a file for standard input.
const STDIN: &str = "-";

/// Jobs by name, each with the name of its file.
type Jobs = BTreeMap<String, (String, FileJob)>;

/// The keys that keep a job disabled for some time, by the name of the job.
type Suspensions = BTreeMap<String, Map<String, Value>>;

/// Stores the jobs of the files that `--file` names.
pub(in crate::cli) fn apply(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let path = cx.line.option("file").ok_or_else(|| Failure::usage("job apply needs -f PATH"))?;
    let jobs = load(path).map_err(Failure::usage)?;
    let locate = |error: &ApiError| {
        let (file, job) = jobs.get(error.job.as_ref()?)?;
        Some(place(file, job, error))
    };
    let located = |failure: Failure| failure.located(cx.line, &locate);
    for (_, job) in jobs.values() {
        cx.client.require_keys(&job.keys)?;
    }
    if cx.line.has("set") {
        cx.client.require_support("--set")?;
    }
    let mut target = cx.with_options("/v1/restore?apply");
    if cx.line.has("prune") && cx.must_confirm() {
        let body = body(cx, &jobs, &kept_suspensions(cx, &jobs)?);
        let confirmed =
            confirm_removals(cx, Request::post(&target).json(&body)).map_err(located)?;
        // The set may have grown while the question was open.
        if let Some(count) = confirmed
            && !cx.line.has("delete-up-to")
        {
            target += &format!("&delete-up-to={count}");
        }
    }
    let kept = kept_suspensions(cx, &jobs)?;
    let request = Request::post(&target).json(&body(cx, &jobs, &kept));
    let response = cx.client.send(request).map_err(located)?;
    let mut report = Report::new(cx);
    each(response, &mut |result: RestoredJob<'_>| {
        let place = result.name.as_ref().and_then(|name| jobs.get(name.raw()));
        let place = place.map(|(file, job)| format!("{file}:{}", job.line));
        report.add(&result, place.as_deref())
    })?;
    for (name, keys) in &kept {
        let end = keys.get("disabled_until").and_then(|end| rfc3339::deserialize(end).ok());
        log::info!("{name} stays disabled{}", until(cx, end));
    }
    let is_changed = report.finish()?;
    Ok(if is_changed && cx.line.has("exit-code") { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// The definitions to store.
fn body(cx: &Context<'_>, jobs: &Jobs, kept: &Suspensions) -> Value {
    let mut all = Vec::new();
    for (name, (_, job)) in jobs {
        let mut keys = job.keys.clone();
        if cx.line.has("disabled") {
            keys.insert("disabled".into(), true.into());
        }
        keys.extend(kept.get(name).cloned().unwrap_or_default());
        all.push(keys);
    }
    all.into()
}

/// The suspensions with an end of those `jobs` for which `disabled` is not given.
fn kept_suspensions(cx: &Context<'_>, jobs: &Jobs) -> Result<Suspensions, Failure> {
    let mut kept = Suspensions::new();
    if cx.line.has("disabled") {
        return Ok(kept);
    }
    let fields = "name,disabled,disabled_reason,disabled_until";
    let response =
        match cx.client.open(&format!("/v1/jobs?consistent&disabled=true&fields={fields}")) {
            // An older agent refuses a key that it does not have.
            Err(failure) if failure.is(ErrorCode::BadQuery) => return Ok(kept),
            response => response?,
        };
    each(response, &mut |mut keys: Map<String, Value>| {
        if let Some(Value::String(name)) = keys.remove("name")
            && keys.get("disabled_until").is_some_and(Value::is_string)
            && jobs.get(&name).is_some_and(|(_, job)| !job.keys.contains_key("disabled"))
        {
            kept.insert(name, keys);
        }
        Ok(())
    })?;
    Ok(kept)
}

/// Reads the jobs at `path`.
///
/// # Errors
/// A line for each error in any of the files, or that there is no job.
fn load(path: &str) -> Result<Jobs, String> {
    let mut jobs = Jobs::new();
    let mut errors = Vec::new();
    for file in files(Path::new(path))? {
        let shown = escape_control(&file.to_string_lossy());
        let bytes = read(&file).map_err(|error| format!("{shown}: {error}"))?;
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
    if errors.is_empty() && jobs.is_empty() {
        errors.push(format!("{} has no job", quoted(path)));
    }
    if errors.is_empty() { Ok(jobs) } else { Err(errors.join("\n")) }
}

/// Parses the content of `file`, and prints its warnings.
///
/// # Errors
/// A line for each error.
pub(in crate::cli) fn parse_file(file: &str, bytes: &[u8]) -> Result<Vec<FileJob>, String> {
    let located = |(line, message): &FileError| format!("{file}:{line}: {message}");
    let jobs =
        parse(bytes).map_err(|all| all.iter().map(located).collect::<Vec<_>>().join("\n"))?;
    for warning in jobs.iter().flat_map(|job| &job.warnings) {
        log::warn!("{}", located(warning));
    }
    Ok(jobs)
}

/// The `FILE:LINE` of the key that `error` is about, or else of the job.
pub(in crate::cli) fn place(file: &str, job: &FileJob, error: &ApiError) -> String {
    let line = error.field.as_deref().map_or(job.line, |field| job.line_of(field));
    format!("{file}:{line}")
}

/// The files that a path means: itself, or those in a directory that end with `.conf`.
fn files(path: &Path) -> Result<Vec<PathBuf>, String> {
    if path == Path::new(STDIN) || !path.is_dir() {
        return Ok(vec![path.into()]);
    }
    let shown = quoted(&path.to_string_lossy());
    let entries = fs::read_dir(path).map_err(|error| format!("{shown}: {error}"))?;
    let mut files: Vec<PathBuf> = entries.filter_map(|entry| Some(entry.ok()?.path())).collect();
    files.retain(|file| file.extension().is_some_and(|end| end == "conf"));
    files.sort();
    if files.is_empty() {
        Err(format!("{shown}: no file in it ends with .conf"))
    } else {
        Ok(files)
    }
}

fn read(path: &Path) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let limit = FILE_MAX_BYTES as u64 + 1;
    if path == Path::new(STDIN) {
        std::io::stdin().take(limit).read_to_end(&mut bytes)?
    } else {
        fs::File::open(path)?.take(limit).read_to_end(&mut bytes)?
    };
    Ok(bytes)
}
