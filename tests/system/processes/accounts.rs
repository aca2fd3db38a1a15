//! What becomes of jobs when accounts expire, are replaced, or join and leave groups.

use super::text;
use super::users::{GROUP, PASSWD, POLICY, run_as, start, start_with};
use crate::common::{Agent, DEADLINE, as_user, wait_until};
use serde_json::{Value, json};
use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;

/// Checks that a job of `user` with further keys runs, or that its run gives this reason.
#[track_caller]
fn check(agent: &Agent, user: &str, more: &Value, refusal: Option<&str>) {
    let run = run_as(agent, user, "true", more);
    assert_eq!(text(&run, "state") == "succeeded", refusal.is_none(), "{user} {more}: {run}");
    assert!(refusal.is_none_or(|why| text(&run, "reason").contains(why)), "{user} {more}: {run}");
}

#[test]
fn a_job_runs_neither_for_an_expired_account_nor_for_a_new_one_with_its_name() {
    let Some((home, agent)) = start(&[]) else { return };
    let tied = json!({"run_as_uid": 6002});
    let untied = json!({});
    let expired = Some("the account \"alice\" has expired");
    for (shadow, user, more, refusal) in [
        ("alice:!:1:0:1:7:::", "alice", &tied, None),
        ("alice:*:1:::::999999:", "alice", &tied, None),
        ("alice:*:1:::::1:", "alice", &tied, expired),
        ("alice:*:1:::::0:", "alice", &untied, expired),
        ("cronjob:*:1:::::1:", "", &untied, None),
        ("root:*:1:::::1:", "root", &untied, None),
        ("root:*:1:::::1:", "root", &json!({"run_as_uid": 0}), Some("has expired")),
    ] {
        fs::write(home.path().join("shadow"), format!("{shadow}\n")).expect("written");
        check(&agent, user, more, refusal);
    }
    fs::write(home.path().join("passwd"), PASSWD.replace(":6002:", ":6004:")).expect("written");
    check(&agent, "alice", &untied, None);
    check(&agent, "alice", &tied, Some("now has the user id 6004, not 6002"));
}

#[test]
fn the_id_of_a_user_stays_with_its_name() {
    let agent = Agent::start();
    let job = json!({"name": "a", "schedule": "@manually", "command": "true",
        "run_as_user": "ann", "run_as_uid": 0});
    for (change, wanted) in [
        (json!({"note": "x"}), json!(0)),
        (json!({"run_as_uid": null}), Value::Null),
        (json!({"run_as_uid": "7"}), json!(7)),
        (json!({"run_as_user": "bob"}), Value::Null),
        (json!({"executor_config": {"su": "bob"}}), Value::Null),
        (json!({"run_as_user": "bob", "run_as_uid": 0}), json!(0)),
        (json!({"run_as_user": "", "run_as_uid": 0}), Value::Null),
    ] {
        agent.post("/v1/jobs", job.clone()).expect(201);
        agent.patch("/v1/jobs/a", change.clone()).expect(201);
        assert_eq!(agent.get("/v1/jobs/a").json()["run_as_uid"], wanted, "{change}");
    }
    for uid in [json!(5), json!(-1), json!(u32::MAX), json!(false)] {
        let refused = agent.patch("/v1/jobs/a", json!({"run_as_uid": uid})).expect(400).json();
        assert!(text(&refused, "error").starts_with("run_as_uid: "), "{refused}");
    }
}

/// Root and the agent's user are in the group, under all their names.
#[test]
fn a_group_admits_its_present_members_but_never_root_or_the_agent() {
    let group = format!("{GROUP}staff:x:6200:alice,root,toor,nobody,twin\n");
    let prepare = |home: &Path| {
        fs::write(home.join("group"), &group).expect("written");
        let policy = "agent-user = nobody\ndefault-user = cronjob\nusers = group:bob\n\
                      any-writer = group:staff\n";
        fs::write(home.join("policy"), policy).expect("written");
    };
    let Some((home, agent)) = start_with(&[], &prepare) else { return };
    let none = json!({});
    for (user, refusal) in [
        ("alice", None),
        ("bob", None),
        ("root", Some("does not name \"root\"")),
        ("toor", Some("is root under another name")),
        ("nobody", Some("has the user id of the agent")),
        ("twin", Some("has the user id of the agent")),
        ("eve", Some("there is no user \"eve\"")),
    ] {
        check(&agent, user, &none, refusal);
    }
    let tcp = agent.tcp();
    let store = |user: &str| {
        let job = json!({"name": "y", "schedule": "@daily", "command": "id", "run_as_user": user});
        as_user(2, || tcp.post("/v1/jobs", job))
    };
    let stored = wait_until(DEADLINE, "the members are known", || {
        Some(store("alice")).filter(|response| response.status == 201)
    });
    assert_eq!(stored.json().get("warnings"), None);
    assert_eq!([store("root").status, store("bob").status], [403, 403]);
    fs::write(home.path().join("group"), group.replace("6200:alice,", "6200:")).expect("written");
    check(&agent, "alice", &none, Some("does not name \"alice\" or one of its groups"));
    wait_until(DEADLINE, "alice has left", || (store("alice").status == 403).then_some(()));
}

#[test]
fn a_secret_goes_to_a_group_and_a_job_that_would_not_get_one_has_a_warning() {
    let prepare = |home: &Path| {
        let db = home.join("db");
        fs::write(&db, "value").expect("written");
        fs::set_permissions(&db, Permissions::from_mode(0o600)).expect("it is ours");
        fs::write(home.join("group"), GROUP.replace("6100:", "6100:root,")).expect("written");
        let lines = format!("secret = db {0} group:disk\nsecret = own {0} bob\n", db.display());
        fs::write(home.join("policy"), [POLICY, &lines].concat()).expect("written");
    };
    let Some((_home, agent)) = start_with(&[], &prepare) else { return };
    let refused = "does not grant it to the user";
    for (user, secret, is_granted, warns) in [
        ("alice", "db", true, false),
        ("bob", "db", false, false),
        ("root", "db", false, true),
        ("bob", "own", true, false),
        ("", "own", false, true),
        ("bob", "onw", false, true),
    ] {
        check(&agent, user, &json!({"secrets": [secret]}), (!is_granted).then_some(refused));
        let job = json!({"name": "y", "schedule": "@daily", "command": "id", "run_as_user": user,
            "secrets": [secret]});
        let stored = agent.post("/v1/jobs", job).expect(201).json();
        assert_eq!(stored["warnings"].to_string().contains(refused), warns, "{stored}");
    }
}

/// The IDs of runs are consecutive, so another user can guess the name of the file.
#[test]
fn output_is_never_written_to_a_name_that_somebody_else_has_prepared() {
    let Some((home, agent)) = start(&[]) else { return };
    let open = |path: &Path, mode| {
        fs::set_permissions(path, Permissions::from_mode(mode)).expect("it is ours");
    };
    for kind in ["file", "link", "broken-link", "pipe"] {
        let dir = home.path().join(kind);
        fs::create_dir(&dir).expect("a directory");
        open(&dir, 0o777);
        let more = json!({"processors": {"files": {"log_dir": dir}}});
        let first = run_as(&agent, "alice", "echo private", &more);
        let (number, rest) = text(&first, "id").split_once('-').expect("an id");
        let number: u64 = number.parse().expect("a number");
        let target = dir.join("target");
        match kind {
            "pipe" => super::upgrades::make_pipe(&target),
            _ => fs::write(&target, "").expect("written"),
        }
        open(&target, 0o666);
        for next in number + 1..number + 200 {
            let path = dir.join(format!("{next}-{rest}.log"));
            match kind {
                "link" => symlink(&target, path),
                "broken-link" => symlink(dir.join("absent"), path),
                _ => fs::hard_link(&target, path),
            }
            .expect("a link");
        }
        let run = run_as(&agent, "alice", "echo $BELLWETHER_OUTPUT_FILE; echo private", &more);
        let (file, rest) = text(&run, "output").split_once('\n').expect("two lines");
        assert_eq!(rest, "private\n", "{kind}: {run}");
        let found = fs::symlink_metadata(file).expect("the run has a file");
        assert!(found.is_file() && found.nlink() == 1, "{kind}: {run}");
        assert_eq!(fs::read_to_string(file).expect("a text"), text(&run, "output"), "{kind}");
        assert_eq!(fs::metadata(&target).expect("it is there").size(), 0, "{kind}");
        assert!(!dir.join("absent").exists(), "{kind}");
    }
}
