//! The import of a crontab.

use super::checks::check_message;
use bellwether::cli::commands::crontab::Imported;
use bellwether::crontab::{Dialect, ImportRules, read_crontab};
use bellwether::job::format::file;
use bellwether::job::guard::{unwrapped, wrapped};
use std::collections::BTreeSet;

/// The keys that an import writes. Any other key was injected by a value.
const KEYS: [&str; 14] = [
    "name",
    "schedule",
    "timezone",
    "command",
    "shell",
    "payload",
    "run_as_user",
    "cwd",
    "env",
    "notify",
    "disabled",
    "note",
    "catchup",
    "start_deadline",
];

/// The result is a job file with at most one job for each line. The jobs have unique names, valid
/// schedules and the user that was asked for. Each remark is printable and names the file.
pub(crate) fn crontab_import(bytes: &[u8]) {
    let of_ann = ImportRules { user: "ann".into(), ..ImportRules::new(Dialect::Debian) };
    let cronie = ImportRules::new(Dialect::Cronie);
    let of_system =
        ImportRules { is_system: true, takes_disabled: true, takes_all: true, ..cronie };
    for (rules, user) in [(of_ann, Some("ann")), (of_system, None)] {
        let mut imported = Imported::default();
        imported.add("crontab", "web1", &read_crontab(bytes, &rules));
        for remark in &imported.remarks {
            check_message(remark);
            assert!(remark.starts_with("crontab:"), "{remark}");
        }
        let text = &imported.text;
        let jobs = file::parse(text.as_bytes()).unwrap_or_else(|why| panic!("{why:?}\n{text}"));
        assert!(jobs.len() <= bytes.split(|byte| *byte == b'\n').count());
        let names: BTreeSet<_> = jobs.iter().map(|job| job.keys["name"].as_str()).collect();
        assert_eq!(names.len(), jobs.len(), "{text}");
        for job in &jobs {
            assert!(job.keys.keys().all(|key| KEYS.contains(&key.as_str())), "{text}");
            let schedule = job.keys["schedule"].as_str().expect("a string");
            assert!(bellwether::cron::parse(schedule).is_ok(), "{text}");
            assert!(user.is_none_or(|user| job.keys["run_as_user"] == user), "{text}");
            let line = job.keys["command"].as_str().expect("a string");
            assert_eq!(unwrapped(&wrapped(line).unwrap_or(line.into())), unwrapped(line));
        }
    }
}
