//! Turns a file in the format of `/etc/cron.d` into the sections of a job file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::Map;

use bellwether_job::format::file::{FileJob, add};

use super::CheckedFile;
use bellwether_crontab::files::installed_dialect;
use bellwether_crontab::names::{JobNames, short_hash};
use bellwether_crontab::read::read_for_node;
use bellwether_crontab::session::{StricterUmasks, session_env};
use bellwether_crontab::{Dialect, ImportRules, ImportedJob, Remark};

const AT_BOOT: &str =
    "@reboot runs nowhere, though the other lines do; move this line to cron or to systemd";

/// How the cron of this host would read such a file.
pub fn rules_of_host() -> ImportRules {
    let root = Path::new("/");
    let dialect = installed_dialect(root);
    ImportRules { session_env: session_env(root, dialect), ..rules_of(dialect) }
}

/// The umasks that the cron of this host would give the lines.
pub(super) fn umasks_of_host(rules: &ImportRules) -> StricterUmasks {
    StricterUmasks::read(Path::new("/"), rules.dialect)
}

pub(super) fn rules_of(dialect: Dialect) -> ImportRules {
    ImportRules {
        is_system: true,
        takes_all: true,
        reads_past_errors: true,
        mails_output: true,
        ..ImportRules::new(dialect)
    }
}

/// Whether `bytes` have a line that begins with a schedule, and none that begins a section.
pub fn is_crontab(bytes: &[u8]) -> bool {
    let starts = || bytes.split(|byte| *byte == b'\n').filter_map(|it| it.trim_ascii().first());
    let is_schedule = |start: &u8| start.is_ascii_digit() || b"*@~".contains(start);
    starts().any(is_schedule) && starts().all(|start| *start != b'[')
}

/// A section for each line of the file `file_name`. A line that gets no job is an error in `found`.
pub(super) fn sections(
    bytes: &[u8],
    file_name: &str,
    rules: &ImportRules,
    umasks: &StricterUmasks,
    found: &mut CheckedFile,
) -> Vec<FileJob> {
    let bytes = bellwether_base::text::without_bom(bytes);
    let (crontab, excess) = read_for_node(bytes, rules);
    if let Some(line) = excess {
        *found = CheckedFile::too_large(line);
        return Vec::new();
    }
    let at_boot = BTreeSet::from_iter(crontab.boot_units.iter().map(|(line, _)| *line));
    for Remark { line, text, is_left_out, is_comment } in crontab.remarks {
        if is_left_out && at_boot.contains(&line) {
            found.traps.push((line, AT_BOOT.into()));
        } else if is_left_out && !is_comment {
            found.errors.push((line, text));
        } else if !is_comment {
            found.warnings.push((line, text));
        }
    }
    let names = section_names(&crontab.jobs, file_name);
    let former_jobs = Vec::from_iter(crontab.jobs.iter().map(ImportedJob::with_former_name));
    let former_names = section_names(&former_jobs, file_name);
    let mut sections = Vec::new();
    for ((mut job, name), former) in crontab.jobs.into_iter().zip(names).zip(former_names) {
        let former_name = Some(former).filter(|former| *former != name);
        let mut keys = Map::from_iter([("name".to_owned(), name.into())]);
        if job.takes_umask(rules) {
            job.umask = umasks.of(&job.user);
        }
        job.follow_cron();
        for (key, value) in job.entries() {
            found.errors.extend(add(&mut keys, key, value).err().map(|why| (job.line, why)));
        }
        sections.push(FileJob { keys, line: job.line, former_name, ..FileJob::default() });
    }
    sections
}

/// A name of its own for each of `jobs`.
fn section_names(jobs: &[ImportedJob], file_name: &str) -> Vec<String> {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for job in jobs {
        *counts.entry(job.lasting_name()).or_default() += 1;
    }
    let mut used = JobNames::default();
    let mut names = Vec::new();
    for job in jobs {
        let mut name = job.lasting_name();
        // With numbers, a line would get the job of the one before it when that is removed.
        if counts[&name] > 1 {
            name += &format!("-{}", short_hash(job.get("schedule").unwrap_or_default()));
        }
        names.push(format!("{}.{}", used.reserve(&name), JobNames::part_for_file(file_name)));
    }
    names
}
