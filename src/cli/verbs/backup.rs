//! `bellwether backup` and `bellwether restore`: all jobs in one file.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use tempfile::NamedTempFile;

use super::super::client::{ClientAnswer, REFUSED, RequestBody};
use super::super::{USAGE, quoted};
use super::report::Report;
use super::rows::{copy, each};
use super::{Asked, Refusal};

/// The name of a file for standard input or output.
const STANDARD: &str = "-";

/// Writes all jobs into a file, or to standard output.
pub(super) fn backup(asked: &Asked<'_>) -> Result<ExitCode, Refusal> {
    let path = Some(asked.word(0)).filter(|path| !path.is_empty() && *path != STANDARD);
    let Some(path) = path else {
        copy(asked, asked.asker.ask("GET", "/v1/backup", None)?)?;
        return Ok(ExitCode::SUCCESS);
    };
    let refuse = |error: io::Error| Refusal::new(REFUSED, format!("{}: {error}", quoted(path)));
    let place = place_of(Path::new(path)).map_err(refuse)?;
    let answer = asked.asker.ask("GET", "/v1/backup", None)?;
    let jobs = save(answer, &place).map_err(refuse)?;
    asked.print(format!("{jobs} jobs are in {}; keep it secret\n", quoted(path)).as_bytes())?;
    Ok(ExitCode::SUCCESS)
}

/// The path of the file itself, if `path` is a link to it.
fn place_of(path: &Path) -> io::Result<PathBuf> {
    match path.metadata() {
        Ok(found) if found.is_file() => path.canonicalize(),
        Ok(_) => Err(io::Error::other("it is not a file; to write there, use > instead")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            folder_of(path).metadata()?;
            Ok(path.to_owned())
        }
        Err(error) => Err(error),
    }
}

fn folder_of(path: &Path) -> &Path {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    folder.unwrap_or(Path::new("."))
}

/// Writes a backup to `place` when it is complete. Returns the number of its jobs.
fn save(mut answer: ClientAnswer, place: &Path) -> io::Result<usize> {
    // Nobody else can read a temporary file.
    let mut file = NamedTempFile::new_in(folder_of(place))?;
    let (mut buffer, mut lines) = (vec![0; 64 * 1024], 0);
    loop {
        match answer.read_some(&mut buffer).map_err(io::Error::other)? {
            [] => break,
            piece => {
                lines += piece.iter().filter(|byte| **byte == b'\n').count();
                file.write_all(piece)?;
            }
        }
    }
    file.as_file().sync_all()?;
    file.persist(place)?;
    // The first and the last line are about the backup.
    Ok(lines.saturating_sub(2))
}

/// Stores the jobs of a backup.
pub(super) fn restore(asked: &Asked<'_>) -> Result<ExitCode, Refusal> {
    let path = asked.word(0);
    let body = match path {
        STANDARD => RequestBody::Stream(Box::new(io::stdin())),
        path => {
            let opened = File::open(path).and_then(|file| Ok((file.metadata()?, file)));
            let refuse = |error| Refusal::new(USAGE, format!("{}: {error}", quoted(path)));
            let (found, file) = opened.map_err(refuse)?;
            if found.is_file() {
                RequestBody::Sized(Box::new(file), found.len())
            } else {
                RequestBody::Stream(Box::new(file.take(u64::MAX)))
            }
        }
    };
    let flags = ["dry-run", "replace", "partial"].into_iter().filter(|flag| asked.has(flag));
    let query = flags.map(|flag| format!("&{flag}")).collect::<String>().replacen('&', "?", 1);
    let answer = asked.asker.upload(&format!("/v1/restore{query}"), body)?;
    let mut report = Report::new(asked);
    each(answer, &mut |job| report.add(job, None))?;
    report.finish()?;
    Ok(ExitCode::SUCCESS)
}
