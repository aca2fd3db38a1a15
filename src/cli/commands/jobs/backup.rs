//! `bellwether backup` and `bellwether restore`: all jobs in one file.

use std::fs::{self, File};
use std::io::ErrorKind::{NotFound, PermissionDenied};
use std::io::{self, BufRead, BufReader, Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use tempfile::NamedTempFile;

use bellwether_api::ApiError;
use bellwether_api_types::types::BackupHeader;
use bellwether_base::english::counted;
use bellwether_base::ident::ClusterId;
use bellwether_base::text::{quoted, without_bom};
use bellwether_scheduler::store::BackupName;

use crate::client::ApiRequest;
use crate::client::failure::Failure;
use crate::client::http::{ClientResponse, RequestBody};
use crate::context::CliContext;
use crate::datadir::shown;
use crate::format::report::{RestoreSummary, confirm_removals};
use crate::format::table::{copy, each};

/// The name of a file for standard input or output.
const STANDARD: &str = "-";
/// How many backups of one cluster a directory keeps.
const KEPT: usize = 7;
/// Longest first line of a backup, in bytes. The note of a pause may be escaped.
const HEADER_MAX_BYTES: usize = 32 * 1024;

/// Where a backup goes.
enum Target {
    File(PathBuf),
    Directory(PathBuf),
}

/// Writes all jobs into a file, a directory, or to standard output.
pub(crate) fn backup(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let path = cx.line.arg(0);
    if path.is_empty() || path == STANDARD {
        let response = cx.client.open("/v1/backup")?;
        if cx.line.is_dry_run() {
            let name = write_jobs(response, &mut io::sink());
            let jobs = name.map_err(|error| Failure::refused(error.to_string()))?.jobs;
            cx.report("", &format!("write {} to standard output", counted(jobs, "job")))?;
        } else {
            copy(cx, response)?;
        }
        return Ok(ExitCode::SUCCESS);
    }
    let refuse = |error: io::Error| Failure::refused(format!("{}: {error}", quoted(path)));
    let target = resolve(Path::new(path)).map_err(refuse)?;
    let response = cx.client.open("/v1/backup")?;
    let saved = save(response, &target, cx.line.is_dry_run()).map_err(refuse)?;
    let place = match target {
        Target::File(_) => quoted(path),
        Target::Directory(_) => shown(&saved.path),
    };
    if let Some(other) = &saved.renamed {
        let what = format!("the backup of another cluster from {place} to {}", shown(other));
        cx.report(&format!("renamed {what}"), &format!("rename {what}"))?;
    }
    let jobs = counted(saved.name.jobs, "job");
    let are = if saved.name.jobs == 1 { "is" } else { "are" };
    let done = format!("{jobs} {are} in {place}; keep it secret");
    cx.report(&done, &format!("write {jobs} to {place}"))?;
    if let Target::Directory(dir) = &target {
        for old in outdated(dir, saved.name).map_err(refuse)? {
            if !cx.line.is_dry_run() {
                fs::remove_file(dir.join(old.to_string())).map_err(refuse)?;
            }
            cx.report(&format!("deleted {old}"), &format!("delete {old}"))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// What `path` is. A link stands for the file that it leads to.
fn resolve(path: &Path) -> io::Result<Target> {
    let means_directory = path.to_string_lossy().ends_with('/');
    match path.metadata() {
        Ok(found) if found.is_file() => path.canonicalize().map(Target::File),
        Ok(found) if found.is_dir() => Ok(Target::Directory(path.to_owned())),
        Ok(_) => Err(io::Error::other("it is not a file; to write there, use > instead")),
        Err(error) if error.kind() == NotFound && !means_directory => {
            directory_of(path).metadata()?;
            Ok(Target::File(path.to_owned()))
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

/// What [`save`] has done, or would do.
struct Saved {
    name: BackupName,
    path: PathBuf,
    /// Where the backup of another cluster has gone.
    renamed: Option<PathBuf>,
}

/// Writes a backup to `target` when it is complete.
fn save(response: ClientResponse, target: &Target, is_dry: bool) -> io::Result<Saved> {
    if is_dry {
        return place(write_jobs(response, &mut io::sink())?, target);
    }
    let dir = match target {
        Target::File(path) => directory_of(path),
        Target::Directory(dir) => dir,
    };
    // Nobody else can read a temporary file.
    let mut file = NamedTempFile::new_in(dir)?;
    let saved = place(write_jobs(response, &mut file)?, target)?;
    file.as_file().sync_all()?;
    if let Some(renamed) = &saved.renamed {
        fs::rename(&saved.path, renamed)?;
    }
    file.persist(&saved.path)?;
    // Older backups are deleted next.
    if let Some(dir) = if_readable(File::open(dir))? {
        dir.sync_all()?;
    }
    Ok(saved)
}

/// Where in `target` the backup `name` belongs.
fn place(name: BackupName, target: &Target) -> io::Result<Saved> {
    let path = match target {
        Target::File(path) => path.clone(),
        Target::Directory(dir) => dir.join(name.to_string()),
    };
    let former = if_readable(File::open(&path).and_then(cluster_of))?.flatten();
    let other = former.filter(|former| *former != name.cluster);
    let renamed = other.map(|other| path.with_added_extension(format!("{:016x}", other.0)));
    Ok(Saved { name, path, renamed })
}

/// `None` for what is absent or secret. A drop directory may only be written.
fn if_readable<T>(opened: io::Result<T>) -> io::Result<Option<T>> {
    match opened {
        Ok(opened) => Ok(Some(opened)),
        Err(error) if matches!(error.kind(), NotFound | PermissionDenied) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Copies a backup to `file`. Returns its name in a directory.
fn write_jobs(mut response: ClientResponse, file: &mut impl Write) -> io::Result<BackupName> {
    let mut buffer = vec![0; 64 * 1024];
    let mut start = Vec::new();
    let mut lines: u64 = 0;
    loop {
        match response.read_some(&mut buffer).map_err(io::Error::other)? {
            [] => break,
            piece => {
                if lines == 0 && start.len() < HEADER_MAX_BYTES {
                    start.extend_from_slice(piece);
                }
                lines += piece.iter().filter(|byte| **byte == b'\n').count() as u64;
                file.write_all(piece)?;
            }
        }
    }
    let header = header_of(&start).unwrap_or_default();
    let cluster = header.cluster_id().ok_or(io::Error::other("the response is no backup"))?;
    // The first and the last line are about the backup.
    Ok(BackupName { taken: header.time.second(), cluster, jobs: lines.saturating_sub(2) })
}

/// The cluster of the `backup`, if it is one.
fn cluster_of(backup: impl Read) -> io::Result<Option<ClusterId>> {
    let line = first_line(&mut BufReader::new(backup))?;
    Ok(header_of(&line).and_then(|header| header.cluster_id()))
}

fn first_line(backup: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut line = Vec::new();
    backup.take(HEADER_MAX_BYTES as u64).read_until(b'\n', &mut line)?;
    Ok(line)
}

fn header_of(start: &[u8]) -> Option<BackupHeader> {
    let line = without_bom(start).split(|byte| *byte == b'\n').next()?;
    serde_json::from_slice(line).ok()
}

/// The backups in `dir` that the `newest` one of their cluster displaces.
fn outdated(dir: &Path, newest: BackupName) -> io::Result<Vec<BackupName>> {
    let mut others = Vec::new();
    for entry in if_readable(fs::read_dir(dir))?.into_iter().flatten() {
        if let Some(name) = BackupName::parse(&entry?.file_name().to_string_lossy())
            && name.cluster == newest.cluster
            && name != newest
        {
            others.push(name);
        }
    }
    others.sort_unstable();
    others.truncate(others.len().saturating_sub(KEPT - 1));
    Ok(others)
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
