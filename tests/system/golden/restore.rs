//! What the released versions gave as backups, and jobs as Dkron gives them, restored.

use super::agent;
use super::answers::{MASKED, entries, path_of, told};
use super::baselines::{Baseline, selected};
use super::compare::check_answers;
use bellwether_needs::{Need, has};
use std::fs;

/// Restores the recorded file into an empty agent, and compares what that answers then, but for the
/// values of the keys `without` and for the texts `corrected`.
#[track_caller]
fn check_restore(baseline: &Baseline, name: &str, without: &[&str], corrected: &[(&str, &str)]) {
    // The version of a job is the record that wrote it.
    let without = [&MASKED, without, &["version:"]].concat();
    let text = fs::read_to_string(baseline.path(name)).expect("it was recorded");
    // No job has a warning because of its tags.
    let flags = ["--node-name", "golden", "--tag", "role=web", "--tag", "zone=a ß"];
    let agent = agent().args(flags).flag("--timezone", "UTC").start();
    let client = agent.unix();
    let restored = client.post("/v1/restore", &text);
    let mut all = told(baseline, "/v1/restore", &restored, &without);
    let jobs = client.get("/v1/jobs?_end=1000").expect(200);
    for path in ["/v1/jobs?_end=1000", "/v1/backup", "/v1/busy"] {
        all.push_str(&told(baseline, path, &client.get(path), &without));
    }
    for job in entries(&jobs.json()) {
        let path = format!("{}/next", path_of(&job));
        all.push_str(&told(baseline, &path, &client.get(&path), &without));
    }
    for (now, before) in corrected {
        assert!(all.contains(now) || all.contains(before), "{now}");
        all = all.replace(now, before);
    }
    check_answers(baseline, &format!("{name}.answers"), &all);
    let mut again = entries(&client.post("/v1/restore?replace", &text).expect(200).json());
    // The pause in a backup has a row without a name.
    again.retain(|row| !row["name"].is_null());
    assert_eq!(again.len(), entries(&jobs.json()).len());
    assert!(again.iter().all(|job| job["result"] == "replaced"), "{again:?}");
}

#[test]
fn a_backup_is_restored_as_it_was() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    for baseline in selected() {
        check_restore(baseline, "jobs.backup", &["cluster", "decided_until"], &[]);
    }
}

#[test]
fn the_jobs_of_a_dkron_are_restored_as_they_were() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    for baseline in selected() {
        // Dkron does not tell since when they are there.
        let moments = ["anchor", "created_at", "updated_at"];
        let without = [&["cluster", "decided_until"], &moments[..]].concat();
        check_restore(baseline, "dkron.json", &without, baseline.rewrite_dkron);
    }
}
