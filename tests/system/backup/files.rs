//! Which files `bellwether backup` writes, renames and deletes.

use crate::common::commands::command;
use crate::common::{Agent, NOBODY, copy_program, isolated, program};
use bellwether_needs::{Need, has};
use serde_json::json;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;

pub(super) fn names_in(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).expect("a directory").flatten();
    let mut names = Vec::from_iter(entries.map(|it| it.file_name().to_string_lossy().into_owned()));
    names.sort();
    names
}

/// Runs the command, which must succeed, and returns what it prints.
#[track_caller]
pub(super) fn succeed(agent: &Agent, words: &str) -> String {
    let (code, text) = command(agent, words);
    assert_eq!(code, Some(0), "{words}: {text}");
    text
}

fn cluster_of(agent: &Agent) -> String {
    let backup = agent.unix().get("/v1/backup").expect(200).text();
    backup.split('"').nth(3).expect("the first value").to_owned()
}

fn with_a_job() -> Agent {
    let agent = Agent::start();
    let job = json!({"name": "a", "schedule": "@manually", "command": "true"});
    agent.unix().post("/v1/jobs", job).expect(201);
    agent
}

#[test]
fn a_directory_keeps_seven_backups_of_this_cluster_and_all_other_files() {
    let agent = with_a_job();
    let own = cluster_of(&agent);
    let name = |year: u32, cluster: &str| format!("{year}-01-02T041000Z-{cluster}-9-jobs.backup");
    // A clock that was wrong must not make the new backup the oldest one.
    for first_year in [2001, 2101] {
        let dir = tempfile::tempdir().expect("a directory");
        let mut staying = vec!["notes.txt".to_owned(), name(2000, &own) + ".gz"];
        staying.extend((1991..2000).map(|year| name(year, "00000000000000ab")));
        staying.extend((2..8).map(|age| name(first_year + age, &own)));
        let outdated = [name(first_year, &own), name(first_year + 1, &own)];
        for name in staying.iter().chain(&outdated) {
            fs::write(dir.path().join(name), "old").expect("room");
        }
        let before = names_in(dir.path());
        let backup = format!("backup {}", dir.path().display());
        let planned = succeed(&agent, &format!("{backup} --dry-run"));
        assert!(outdated.iter().all(|name| planned.contains(name)), "{planned}");
        assert_eq!(names_in(dir.path()), before);

        let said = succeed(&agent, &backup);
        let mut new = names_in(dir.path());
        assert!(staying.iter().all(|name| new.contains(name)), "{new:?}");
        new.retain(|name| !staying.contains(name));
        let [new] = &new[..] else { panic!("one new file: {new:?}") };
        assert!(new.ends_with(&format!("Z-{own}-1-jobs.backup")) && said.contains(new), "{said}");
        let new = dir.path().join(new);
        assert_eq!(new.metadata().expect("a file").permissions().mode() & 0o777, 0o600);
        let restored = succeed(&agent, &format!("restore {} --dry-run", new.display()));
        assert!(restored.contains("1 unchanged"), "{restored}");
    }
}

#[test]
fn a_backup_that_fails_changes_no_file() {
    let mut agent = with_a_job();
    let dir = tempfile::tempdir().expect("a directory");
    for year in 2001..2010 {
        let name = format!("{year}-01-02T041000Z-{}-9-jobs.backup", cluster_of(&agent));
        fs::write(dir.path().join(name), "old").expect("room");
    }
    let before = names_in(dir.path());
    let (code, text) = command(&agent, &format!("backup {}/absent/", dir.path().display()));
    assert!(code == Some(1) && text.contains("No such file"), "{text}");
    agent.stop();
    assert_ne!(command(&agent, &format!("backup {}", dir.path().display())).0, Some(0));
    assert_eq!(names_in(dir.path()), before);
}

#[test]
fn the_backup_of_another_cluster_is_renamed_and_not_overwritten() {
    let lost = with_a_job();
    let empty = Agent::start();
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("jobs.backup");
    let backup = format!("backup {}", file.display());
    for _ in 0..2 {
        assert!(!succeed(&lost, &backup).contains("rename"));
    }
    let only_copy = fs::read(&file).expect("the backup");
    let renamed = format!("jobs.backup.{}", cluster_of(&lost));
    assert!(succeed(&empty, &format!("{backup} --dry-run")).contains(&renamed));
    assert_eq!(names_in(dir.path()), ["jobs.backup"]);
    assert!(succeed(&empty, &backup).contains(&renamed));
    assert!(!succeed(&empty, &backup).contains("rename"));
    assert_eq!(names_in(dir.path()), ["jobs.backup", &renamed]);
    assert_eq!(fs::read(dir.path().join(renamed)).expect("it stays"), only_copy);
}

#[test]
fn a_user_can_leave_a_backup_in_a_directory_that_only_others_can_read() {
    if !has(&[Need::Root]) {
        return;
    }
    let shared = tempfile::tempdir().expect("a directory");
    let path = |name: &str| shared.path().join(name);
    let set_mode = |name: &str, mode: u32| {
        fs::set_permissions(path(name), fs::Permissions::from_mode(mode)).expect("it is ours");
    };
    fs::create_dir(path("drop")).expect("room");
    fs::write(path("drop/collected"), "old").expect("room");
    for (name, mode) in [("", 0o755), ("drop", 0o733), ("drop/collected", 0o600)] {
        set_mode(name, mode);
    }
    let socket = path("api.sock").display().to_string();
    let role = format!("user:{NOBODY} admin");
    let _agent = Agent::builder().args(["--socket", &socket, "--socket-role", &role]).start();
    copy_program(program(), &path("bellwether"));
    for target in ["drop/new", "drop/new", "drop/collected", "drop/"] {
        let mut backup = isolated(path("bellwether"));
        backup.arg("backup").arg(path(target)).uid(NOBODY).gid(NOBODY);
        let done = backup.env("BELLWETHER_ADDR", &socket).output().expect("it runs");
        assert!(done.status.success(), "{target}: {done:?}");
    }
    let names = names_in(&path("drop"));
    assert_eq!(names.len(), 3, "{names:?}");
    for name in names {
        let text = fs::read_to_string(path("drop").join(&name)).expect("a file");
        assert!(text.contains("bellwether-backup"), "{name}: {text}");
    }
}
