//! The import of a crontab.

use super::checks::check_message;
use bellwether::cli::commands::crontab::Imported;
use bellwether::cli::{Invocation, try_parse_from};
use bellwether::job::format::file;
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// The keys that an import writes. Any other key was injected by a value.
const KEYS: [&str; 12] = [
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
];

static COMMANDS: LazyLock<[Invocation; 2]> = LazyLock::new(|| {
    ["--dialect debian --user ann", "--dialect cronie --system --disabled --all"].map(|options| {
        let line = format!("import crontab - {options}");
        try_parse_from(line.split(' ').map(Into::into)).expect("the options are valid")
    })
});

/// The result is a job file with at most one job for each line. The jobs have unique names, valid
/// schedules and the user that was asked for. Each remark is printable and names the file.
pub(crate) fn crontab_import(bytes: &[u8]) {
    for (invocation, user) in COMMANDS.iter().zip([Some("ann"), None]) {
        let Invocation::Import(command) = invocation else { panic!("{invocation:?}") };
        let mut imported = Imported::default();
        command.import("crontab", bytes, &mut imported);
        for remark in &imported.remarks {
            check_message(remark);
            assert!(remark.starts_with("crontab:"), "{remark}");
        }
        let text = &imported.text;
        let jobs = file::parse(text.as_bytes()).unwrap_or_else(|why| panic!("{why:?}\n{text}"));
        assert!(jobs.len() <= bytes.split(|byte| b"\r\n".contains(byte)).count());
        let names: BTreeSet<_> = jobs.iter().map(|job| job.keys["name"].as_str()).collect();
        assert_eq!(names.len(), jobs.len(), "{text}");
        for job in &jobs {
            assert!(job.keys.keys().all(|key| KEYS.contains(&key.as_str())), "{text}");
            let schedule = job.keys["schedule"].as_str().expect("a string");
            assert!(bellwether::cron::parse(schedule).is_ok(), "{text}");
            assert!(user.is_none_or(|user| job.keys["run_as_user"] == user), "{text}");
        }
    }
}
