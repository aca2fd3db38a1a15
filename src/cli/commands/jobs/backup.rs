//! `bellwether backup` and `bellwether restore`: all jobs in one file.

use std::fs::File;
use std::io::{self, Seek, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use tempfile::NamedTempFile;

use bellwether_api::ApiError;
use bellwether_base::text::quoted;

use crate::client::ApiRequest;
use crate::client::failure::Failure;
use crate::client::http::{ClientResponse, RequestBody};
use crate::context::{CliContext, count_of_jobs};
use crate::format::report::{RestoreSummary, confirm_removals};
use crate::format::table::{copy, each};

/// The name of a file for standard input or output.
const STANDARD: &str = "-";

/// Writes all jobs into a file, or to standard output.
pub(crate) fn backup(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let path = cx.line.arg(0);
    let is_file = !path.is_empty() && path != STANDARD;
    let shown = if is_file { quoted(path) } else { "standard output".into() };
    let refuse = |error: io::Error| Failure::refused(format!("{shown}: {error}"));
    let mut target = None;
    if is_file {
        target = Some(resolve(Path::new(path)).map_err(refuse)?);
    }
    let response = cx.client.open("/v1/backup")?;
    let count = if cx.line.is_dry_run() {
        write_jobs(response, &mut io::sink()).map_err(refuse)?
    } else if let Some(target) = target {
        save(response, &target).map_err(refuse)?
    } else {
        copy(cx, response)?;
        return Ok(ExitCode::SUCCESS);
    };
    let jobs = count_of_jobs(count);
    let are = if count == 1 { "is" } else { "are" };
    let done = format!("{jobs} {are} in {shown}; keep it secret");
    cx.report(&done, &format!("write {jobs} to {shown}"))?;
    Ok(ExitCode::SUCCESS)
}

/// The path of the file itself, if `path` is a link to it.
fn resolve(path: &Path) -> io::Result<PathBuf> {
    match path.metadata() {
        Ok(found) if found.is_file() => path.canonicalize(),
        Ok(_) => Err(io::Error::other("it is not a file; to write there, use > instead")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            directory_of(path).metadata()?;
            Ok(path.to_owned())
        }
        Err(error) => Err(error),
    }
}

fn directory_of(path: &Path) -> &Path {
    match path.parent() {
        Some(directory) if !directory.as_os_str().is_empty() => directory,
        Some(_) | None => Path::new("."),
    }
}

/// Writes a backup to `target` when it is complete. Returns the number of its jobs.
fn save(response: ClientResponse, target: &Path) -> io::Result<usize> {
    // Nobody else can read a temporary file.
    let mut file = NamedTempFile::new_in(directory_of(target))?;
    let count = write_jobs(response, &mut file)?;
    file.as_file().sync_all()?;
    file.persist(target)?;
    Ok(count)
}

/// Copies a backup to `file`. Returns the number of its jobs.
fn write_jobs(mut response: ClientResponse, file: &mut impl Write) -> io::Result<usize> {
    let mut buffer = vec![0; 64 * 1024];
    let mut lines = 0;
    loop {
        match response.read_some(&mut buffer).map_err(io::Error::other)? {
            [] => break,
            piece => {
                lines += piece.iter().filter(|byte| **byte == b'\n').count();
                file.write_all(piece)?;
            }
        }
    }
    // The first and the last line are about the backup.
    Ok(lines.saturating_sub(2))
}

/// Stores the jobs of a backup.
pub(crate) fn restore(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let path = cx.line.arg(0);
    let unreadable = |error| Failure::usage(format!("{}: {error}", quoted(path)));
    let located = |failure: Failure| failure.located(cx.line, &|error| location(path, error));
    let mut body = RequestBody::open(path).map_err(unreadable)?;
    if cx.line.has("replace") && cx.must_confirm() {
        // What is restored must be what was confirmed, and a pipe can be read only once.
        let copy = temporary_copy(body).map_err(unreadable)?;
        let preview = from_start(&copy).map_err(unreadable)?;
        confirm_removals(cx, restore_request(cx, preview)).map_err(located)?;
        body = from_start(&copy).map_err(unreadable)?;
    }
    let mut report = RestoreSummary::new(cx);
    let response = cx.client.send(restore_request(cx, body)).map_err(located)?;
    each(response, &mut |job| report.add(&job, None))?;
    report.finish()?;
    Ok(ExitCode::SUCCESS)
}

fn restore_request(cx: &CliContext<'_>, body: RequestBody) -> ApiRequest {
    ApiRequest::post(&cx.with_options("/v1/restore")).body(body).without_timeout()
}

/// Where in the backup at `path` the cause of `error` is; `None` if it is not about the backup.
fn location(path: &str, error: &ApiError) -> Option<String> {
    match error.line {
        Some(line) => Some(format!("{path}:{line}")),
        None if error.job.is_some() => Some(path.to_owned()),
        None => None,
    }
}

fn temporary_copy(body: RequestBody) -> io::Result<File> {
    let mut file = tempfile::tempfile()?;
    if let RequestBody::Sized(mut reader, _) | RequestBody::Stream(mut reader) = body {
        io::copy(&mut reader, &mut file)?;
    }
    Ok(file)
}

fn from_start(mut file: &File) -> io::Result<RequestBody> {
    file.rewind()?;
    RequestBody::of_file(file.try_clone()?)
}
