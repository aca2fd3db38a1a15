//! Finds the comments that `migrate cron` has left in crontabs, so that the agent can tell when one
//! is gone or edited, a variable has changed, or its job is missing. Only their hashes and the
//! names of their jobs leave the launcher.

use std::collections::{BTreeSet, HashSet};
use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bellwether_base::exec::crontab::{
    CrontabKind, Dialect, MovedLine, fingerprint, ignored_name, moved_line, outdated_checksums,
};
use bellwether_base::ident::check_job_name;
use bellwether_base::time::Mono;
use bellwether_sys::file::read_limited;

/// The directories in which the cron of Debian, of SUSE, or of others has crontabs.
const DIRS: [(&str, CrontabKind); 4] = [
    ("etc/cron.d", CrontabKind::System),
    ("var/spool/cron/crontabs", CrontabKind::Spool),
    ("var/spool/cron/tabs", CrontabKind::Spool),
    ("var/spool/cron", CrontabKind::Spool),
];
const SYSTEM_FILE: &str = "etc/crontab";
/// How often the crontabs are read while the launcher is awake.
const INTERVAL: Duration = Duration::from_secs(30);
/// Most files, bytes in all of them, and comments. Beyond these, nothing is reported.
const FILES_MAX: usize = 5_000;
const BYTES_MAX: u64 = 8 << 20;
const LINES_MAX: usize = 10_000;
/// Most names of jobs that are reported. An empty data directory lacks these too.
const JOBS_MAX: usize = 500;

/// The latest result.
#[derive(Debug, Default)]
pub(super) struct MovedLines {
    pub(super) found: Option<Comments>,
    due: Mono,
}

/// The comments whose line is not there again.
#[derive(PartialEq, Eq, Debug, Default)]
pub(super) struct Comments {
    /// Their hashes, except in a crontab in which a variable has changed.
    pub(super) hashes: BTreeSet<u64>,
    /// The names of their jobs.
    pub(super) jobs: BTreeSet<String>,
}

impl MovedLines {
    /// Reads the crontabs if that is due. Needs the rights of root.
    pub(super) fn step(&mut self, now: Mono) {
        if now >= self.due {
            self.due = now + INTERVAL;
            self.found = search(Path::new("/"));
        }
    }
}

/// The comments below `root`; `None` if some may be missing.
fn search(root: &Path) -> Option<Comments> {
    let mut found = Comments::default();
    let mut room = BYTES_MAX;
    for path in crontabs(root)?.iter().filter(|path| path.is_file()) {
        let text = read_limited(File::open(path).ok()?, room).ok()?;
        room -= text.len() as u64;
        found.add(&text);
    }
    (found.hashes.len() <= LINES_MAX).then_some(found)
}

impl Comments {
    fn add(&mut self, crontab: &[u8]) {
        let is_unchanged = outdated_checksums(crontab).is_empty();
        let lines = || crontab.split(|byte| *byte == b'\n');
        let all: HashSet<&[u8]> = lines().map(<[u8]>::trim_ascii).collect();
        for MovedLine { job, since, original } in lines().filter_map(MovedLine::split) {
            if all.contains(original.trim_ascii()) {
                continue;
            }
            if is_unchanged {
                self.hashes.insert(moved_line(job, &fingerprint(original)));
            }
            // A line that runs `bellwether` and is commented out begins in the same way.
            let has_time = since.first().is_some_and(u8::is_ascii_digit) && since.ends_with(b"Z");
            let name = String::from_utf8_lossy(job);
            if has_time && check_job_name(&name).is_ok() && self.jobs.len() < JOBS_MAX {
                self.jobs.insert(name.into_owned());
            }
        }
    }
}

fn crontabs(root: &Path) -> Option<Vec<PathBuf>> {
    let mut paths = vec![root.join(SYSTEM_FILE)];
    let dialect = Dialect::of_system(|path| root.join(path).exists());
    for (dir, kind) in DIRS {
        let entries = match fs::read_dir(root.join(dir)) {
            Ok(entries) => entries,
            Err(error)
                if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
            {
                continue;
            }
            Err(_) => return None,
        };
        for entry in entries.take(FILES_MAX) {
            let entry = entry.ok()?;
            if ignored_name(&entry.file_name().to_string_lossy(), kind, dialect).is_none() {
                paths.push(entry.path());
            }
        }
    }
    (paths.len() <= FILES_MAX).then_some(paths)
}

#[cfg(test)]
mod tests {
    use super::*;
    use bellwether_base::exec::crontab::checksum_comment;

    #[test]
    fn the_comments_of_all_crontabs_are_found_within_the_limits() {
        let comment = |name: &str| format!("#bellwether {name} 2026-01-02T03:04:15Z @daily x\n");
        let many: String = (0..=LINES_MAX).map(|number| comment(&number.to_string())).collect();
        let below = comment("b") + &checksum_comment(b"A=1\n");
        let long = " ".repeat(BYTES_MAX as usize);
        let rows: [(&str, String, Option<&[&str]>); 14] = [
            ("etc/cron.d/shop", comment("b") + &comment("c"), Some(&["a", "b", "c"])),
            ("var/spool/cron/crontabs/ann", comment("b"), Some(&["a", "b"])),
            ("var/spool/cron/tabs/ann", comment("b"), Some(&["a", "b"])),
            ("var/spool/cron/ann.lee", comment("b"), Some(&["a", "b"])),
            ("etc/cron.d/shop", format!("#{}", comment("b")), Some(&["a"])),
            ("etc/cron.d/shop", comment("b") + " @daily x \n", Some(&["a"])),
            ("etc/cron.d/shop", comment("b") + "#@daily x\n@daily y\n", Some(&["a", "b"])),
            ("etc/cron.d/shop", format!("A=1\n{below}"), Some(&["a", "b"])),
            ("etc/cron.d/shop", format!("A=2\n{below}"), Some(&["a"])),
            ("etc/cron.d/shop.dpkg-old", comment("b"), Some(&["a"])),
            ("etc/cron.d/shop.disabled", comment("b"), Some(&["a"])),
            ("etc/cron.d/shop~", comment("b"), Some(&["a"])),
            ("etc/cron.d/shop", many, None),
            ("etc/cron.d/shop", long, None),
        ];
        for (name, text, wanted) in rows {
            let root = tempfile::tempdir().unwrap();
            let debian = ("etc/debian_version", &String::new());
            for (name, text) in [debian, (SYSTEM_FILE, &comment("a")), (name, &text)] {
                let path = root.path().join(name);
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, text).unwrap();
            }
            let hash = |name: &&str| moved_line(name.as_bytes(), &fingerprint(b"@daily x\n"));
            let wanted = wanted.map(|all| all.iter().map(hash).collect());
            assert_eq!(search(root.path()).map(|found| found.hashes), wanted, "{name}");
        }
    }

    #[test]
    fn a_line_that_cron_does_not_run_names_its_job() {
        let comment = |name: &str| format!("#bellwether {name} 2026-01-02T03:04:15Z @daily x\n");
        let many: String = (0..=JOBS_MAX).map(|number| comment(&number.to_string())).collect();
        for (crontab, count) in [
            (comment("a") + &comment("b"), 2),
            (format!("A=2\n{}{}", comment("a"), checksum_comment(b"A=1\n")), 1),
            (comment("a") + "@daily x\n", 0),
            (comment("a\u{1b}[2J"), 0),
            ("#bellwether run report --follow\n".to_owned(), 0),
            (many, JOBS_MAX),
        ] {
            let mut found = Comments::default();
            found.add(crontab.as_bytes());
            assert_eq!(found.jobs.len(), count, "{crontab}");
        }
    }
}
