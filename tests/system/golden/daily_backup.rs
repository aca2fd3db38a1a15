//! The directory of daily backups of a host that ran 8f731b79, and has lost its data since.

use super::agent_after_the_recording;
use super::answers::{MASKED, told};
use super::baselines::NINTH;
use super::compare::check_answers;
use crate::common::commands::{command, wait_for_text};
use crate::common::{DEADLINE, wait_until};
use bellwether_needs::{Need, has};
use std::fs;

const FILE: &str = "[purge-daily]\nschedule = @at 2222-02-22T22:22:22Z\ncommand = true\n";
const PATHS: [&str; 3] = [
    "/v1/jobs?fields=name,status,disabled,disabled_reason,silence,planned_silences",
    "/v1/pause",
    "/v1/attention",
];

#[test]
fn the_backup_is_found_and_brings_back_what_people_had_decided() {
    if !has(&[Need::Program("faketime")]) {
        return;
    }
    let host = tempfile::tempdir().expect("a directory");
    let path = |name: &str| host.path().join(name);
    for dir in ["lib", "backups/bellwether", "jobs.d"] {
        fs::create_dir_all(path(dir)).expect("room");
    }
    fs::write(path("jobs.d/a.conf"), FILE).expect("room");
    let recorded = fs::read_dir(NINTH.path("backups")).expect("it was recorded").flatten().next();
    let recorded = recorded.expect("it has a backup");
    let backup = path("backups/bellwether").join(recorded.file_name());
    fs::copy(recorded.path(), &backup).expect("room");
    let mut agent = agent_after_the_recording()
        .flag("--node-name", "golden")
        .flag("--jobs-dir", &path("jobs.d").to_string_lossy())
        .data_dir(path("lib/bellwether"))
        .start();

    let restore = format!("restore {}", backup.display());
    wait_for_text(&agent, "jobs", "purge-daily.golden");
    wait_for_text(&agent, "status", &restore);
    let (code, said) = command(&agent, &restore);
    assert_eq!(code, Some(0), "{said}");
    let client = agent.unix();
    wait_until(DEADLINE, "the backup is no problem any more", || {
        (!client.get("/v1/summary").expect(200).text().contains("backup_unrestored")).then_some(())
    });
    // The pause begins anew.
    let without = [&MASKED[..], &["since"]].concat();
    let answers = PATHS.map(|path| told(&NINTH, path, &client.get(path), &without));
    // If it is killed, libfaketime leaves a semaphore that fails the next one with that PID.
    assert!(agent.stop().success());
    check_answers(&NINTH, "backups.answers", &answers.concat());
}
