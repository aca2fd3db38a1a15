//! `bellwether job apply`: stores the jobs of files, all of them or none.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use serde_json::Value;

use super::super::{USAGE, quoted};
use super::asker::{in_path, text};
use super::report::Report;
use super::rows::each;
use super::{Asked, Refusal};
use crate::job::file::{FILE_MAX_BYTES, FileJob, FileMistake, parse};
use crate::text::escape_control;

/// The name of a file for standard input.
const STDIN: &str = "-";

/// Stores the jobs of the files that `--file` names.
pub(super) fn apply(asked: &Asked<'_>) -> Result<ExitCode, Refusal> {
    let wrong = |sentence: String| Refusal::new(USAGE, sentence);
    let path = asked
        .option("file")
        .ok_or_else(|| wrong("name a file or a folder: bellwether job apply -f PATH".to_owned()))?;
    let mut jobs = BTreeMap::<String, (String, FileJob)>::new();
    let mut complaints = Vec::new();
    for file in files(Path::new(path)).map_err(wrong)? {
        let name = escape_control(&file.to_string_lossy());
        let bytes = read(&file).map_err(|error| wrong(format!("{name}: {error}")))?;
        match parse(&bytes) {
            Err(more) => complaints.extend(in_file(&name, more)),
            Ok(found) => {
                for job in found {
                    let key = text(&Value::from(job.keys.clone()), "name");
                    let line = job.line;
                    if let Some((first, _)) = jobs.insert(key.clone(), (name.clone(), job)) {
                        complaints.push(format!("{name}:{line}: {key} is in {first}, too"));
                    }
                }
            }
        }
    }
    if !complaints.is_empty() {
        return Err(wrong(complaints.join("\n")));
    }
    if jobs.is_empty() {
        return Err(wrong(format!("{} has no job", quoted(path))));
    }
    let is_disabled = asked.has("disabled");
    let body: Vec<Value> = jobs
        .values()
        .map(|(_, job)| {
            let mut keys = job.keys.clone();
            if is_disabled {
                keys.insert("disabled".into(), true.into());
            }
            keys.into()
        })
        .collect();
    let body = Value::from(body).to_string().into_bytes();
    let answer = asked.asker.ask("POST", &format!("/v1/restore{}", query(asked)?), Some(body));
    let answer = answer.map_err(|refusal| with_places(refusal, &jobs))?;
    let mut report = Report::new(asked);
    each(answer, &mut |result| {
        let place = jobs.get(&text(result, "name"));
        let place = place.map(|(file, job)| format!("{file}:{}", job.line));
        report.add(result, place.as_deref())
    })?;
    let is_changed = report.finish()?;
    let says_so = asked.has("exit-code") && asked.has("dry-run") && is_changed;
    Ok(if says_so { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// The mistakes in the file `name` as lines for the terminal.
pub(super) fn in_file(name: &str, mistakes: Vec<FileMistake>) -> Vec<String> {
    mistakes.into_iter().map(|(line, what)| format!("{name}:{line}: {what}")).collect()
}

/// The options as parameters of a restore.
fn query(asked: &Asked<'_>) -> Result<String, Refusal> {
    let mut query = String::new();
    if let Some(set) = asked.option("set") {
        query += &format!("&set={}", in_path(set));
    } else if asked.has("prune") || asked.has("adopt") {
        let sentence = "--prune and --adopt are about the jobs of a set; name it with --set";
        return Err(Refusal::new(USAGE, sentence));
    }
    for flag in ["prune", "adopt", "dry-run"] {
        if asked.has(flag) {
            query += &format!("&{flag}");
        }
    }
    if let Some(count) = asked.option("delete-up-to") {
        query += &format!("&delete-up-to={}", in_path(count));
    }
    Ok(query.replacen('&', "?", 1))
}

/// The files that a path means: itself, or those in a folder that end with `.conf`.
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

/// Adds file and line to what the agent says about a job, as in `job "a": schedule: …`.
fn with_places(refusal: Refusal, jobs: &BTreeMap<String, (String, FileJob)>) -> Refusal {
    let place = |sentence: &str| {
        let (name, rest) = sentence.split_once("job \"")?.1.split_once("\": ")?;
        let (file, job) = jobs.get(name)?;
        // The agent counts the lines of the JSON that it got.
        let own = |rest: &str| rest.starts_with("job ") && rest.contains(" (line ");
        let rest = rest.split_once("): ").filter(|_| own(rest)).map_or(rest, |(_, rest)| rest);
        Some(format!("{file}:{}", job.line_of(rest).unwrap_or(job.line)))
    };
    match place(&refusal.sentence) {
        Some(place) => Refusal::new(refusal.code, format!("{place}: {}", refusal.sentence)),
        None => refusal,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_names_the_line_of_the_key() {
        let jobs = parse(b"[a]\nnote = x\nschedule = 0 25 * * *\n").expect("valid");
        let jobs = jobs.into_iter().map(|job| ("a".to_owned(), ("f".to_owned(), job))).collect();
        for (sentence, wanted) in [
            ("job \"a\": schedule: 25 is too much", "f:3: job \"a\": schedule: 25 is too much"),
            (
                "job \"a\": job 1 (line 1): note: is long",
                "f:2: job \"a\": job 1 (line 1): note: is long",
            ),
            ("job \"a\": command: is empty", "f:1: job \"a\": command: is empty"),
            ("job \"b\": note: x", "job \"b\": note: x"),
            ("the disk is full", "the disk is full"),
        ] {
            assert_eq!(with_places(Refusal::new(1, sentence), &jobs).sentence, wanted);
        }
    }
}
