//! Tells a file that is not read by mistake from one that somebody has set aside.

use std::path::Path;

use bellwether_job::format::file::{FileJob, parse_at_most};
use bellwether_job::node_files::NODE_JOBS_MAX;

use super::cron::rules_of;
use bellwether_crontab::Dialect;
use bellwether_crontab::read::has_job;

/// Words with which people, editors and packages set a file or a directory aside.
const SET_ASIDE: [&str; 22] = [
    "archive", "bak", "disable", "disabled", "dist", "dpkg", "example", "examples", "ignore",
    "inactive", "md", "off", "old", "orig", "readme", "rpmnew", "rpmorig", "rpmsave", "sample",
    "save", "swp", "ucf",
];

/// Whether the name of `path` says that it is not to be read.
pub(super) fn is_set_aside(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    if name.starts_with(['.', '#']) || name.ends_with('~') {
        return true;
    }
    // In `old-logs.cfg`, the word says what the job does.
    let Some((_, end)) = name.split_once('.') else { return SET_ASIDE.contains(&&*name) };
    let mut words = end.split(|c: char| !c.is_ascii_alphabetic());
    let is_copy = end.starts_with("conf") && end != "conf" && end != "config";
    is_copy && !end.ends_with("txt") || words.any(|word| SET_ASIDE.contains(&word))
}

/// Whether `bytes` define a job, in the format of either directory.
pub(super) fn has_jobs(bytes: &[u8]) -> bool {
    let is_job =
        |job: &FileJob| ["schedule", "parent_job"].iter().any(|it| job.keys.contains_key(*it));
    parse_at_most(bytes, NODE_JOBS_MAX).0.iter().any(is_job)
        || has_job(bytes, &rules_of(Dialect::Debian))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backups_and_disabled_files_are_set_aside() {
        for (names, wanted) in [
            ("a.conf.bak a.conf~ a.conf.20260101 a.conf.dpkg-old a.disabled a.conf.j2", true),
            ("#a.conf# README README.md old disabled a.conf.17.2026-01-02@03:04:05~", true),
            ("a.cfg a.config a.conf.txt a.CONF a backup a.cron a.sh old-logs.cfg", false),
        ] {
            for name in names.split(' ') {
                assert_eq!(is_set_aside(Path::new(name)), wanted, "{name}");
            }
        }
    }

    #[test]
    fn scripts_and_notes_have_no_jobs() {
        for (text, wanted) in [
            ("[a]\nschedule = @daily\ncommand = true\n", true),
            ("0 1 * * * root true\n", true),
            ("#!/bin/sh\n[ -d /srv ] && dump\n", false),
            ("* one file for each service\n[links]\nwiki = there\n", false),
            ("", false),
        ] {
            assert_eq!(has_jobs(text.as_bytes()), wanted, "{text}");
        }
    }
}
