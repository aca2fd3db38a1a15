//! The agent on a host that gets another name or another time zone.

use crate::common::{Agent, Builder, DEADLINE, Net, isolated, program, wait_until};
use bellwether_needs::{Need, has};
use serde_json::json;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

/// An agent on a host whose name is in the file `name`.
fn on_host(name: &Path) -> Builder {
    let name = name.display();
    Agent::builder().through(&format!(
        "exec unshare --uts sh -c 'cat {name} >/proc/sys/kernel/hostname && exec \"$@\"' sh \"$@\""
    ))
}

#[track_caller]
fn check_name(agent: &mut Agent, file: &Path, host: &str, wanted: &str) {
    fs::write(file, host).unwrap();
    agent.restart();
    assert_eq!(agent.unix().get("/v1/").json()["agent"]["name"], wanted, "on {host}");
}

/// Runs a job that names `node`.
#[track_caller]
fn run_on(server: &Agent, node: &str) {
    let job =
        json!({"name": node, "schedule": "@manually", "command": "true", "tags": {"node": node}});
    server.post("/v1/jobs", job).expect(201);
    wait_until(DEADLINE, "the job has run", || {
        let runs = server.post(&format!("/v1/jobs/{node}/run?wait=10s"), "").json();
        (runs[0]["state"] == "succeeded").then_some(())
    });
}

#[test]
fn a_server_keeps_its_name_from_its_first_job_on_unless_it_is_given_one() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "image").unwrap();
    let mut agent = on_host(file.path()).start();
    check_name(&mut agent, file.path(), "first", "first");
    run_on(&agent, "first");
    check_name(&mut agent, file.path(), "db1.example.com", "first");
    assert!(agent.log().contains("the node keeps its name"), "{}", agent.log());
    let request = "GET /v1/jobs HTTP/1.1\r\nHost: db1.example.com\r\nConnection: close\r\n\r\n";
    assert!(agent.raw(request.as_bytes()).starts_with(b"HTTP/1.1 200"));
    agent.add_flag("--node-name", "given");
    check_name(&mut agent, file.path(), "db2", "given");
}

#[test]
fn a_worker_keeps_its_name_until_it_is_reset() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let home = tempfile::tempdir().unwrap();
    let net = Net::draw();
    let servers = net.found(2, home.path(), |server| server);
    let file = home.path().join("hostname");
    fs::write(&file, "first").unwrap();
    let key = home.path().join("key").display().to_string();
    let worker = on_host(&file).args(["--server=false", "--encrypt-file", &key]);
    let mut worker =
        worker.flag("--bind-addr", &net.address(3)).flag("--join", &net.address(1)).launch();
    worker.wait_until_ready_again();
    check_name(&mut worker, &file, "db1", "first");
    run_on(&servers[0], "first");
    worker.stop();
    let mut reset = isolated(program());
    reset.args(["reset", "--yes"]).arg(worker.data_dir()).env("BELLWETHER_ADDR", "/nowhere");
    assert!(reset.output().unwrap().status.success());
    worker.relaunch();
    worker.wait_until_ready_again();
    assert_eq!(worker.unix().get("/v1/").json()["agent"]["name"], "db1");
}

#[test]
fn a_reload_gives_new_jobs_the_new_zone_of_the_host() {
    if !has(&[Need::TimeZones]) {
        return;
    }
    let home = tempfile::tempdir().unwrap();
    let link = home.path().join("localtime");
    let set_zone = |zone: &str| {
        let _ = fs::remove_file(&link);
        symlink(Path::new("/usr/share/zoneinfo").join(zone), &link).unwrap();
    };
    let run = |agent: &Agent, line: &str| {
        let mut command = isolated(program());
        command.args(line.split(' ')).current_dir(agent.data_dir());
        command.env("BELLWETHER_ADDR", agent.data_dir().join("api.sock")).output().unwrap()
    };
    for (flags, wanted) in [
        (&[][..], ["Asia/Tokyo", "Europe/Berlin", "Europe/Berlin"]),
        (&["--timezone", "Asia/Kolkata"], ["Asia/Kolkata"; 3]),
    ] {
        set_zone("Asia/Tokyo");
        let builder = Agent::builder().env("TZ", link.to_str().unwrap());
        let agent = builder.args(flags.iter().copied()).start();
        for (name, zone, timezone, is_reloaded) in [
            ("a", "Asia/Tokyo", "", true),
            ("b", "Europe/Berlin", "Local", true),
            ("c", "Mars/Base", "", !flags.is_empty()),
        ] {
            set_zone(zone);
            assert_eq!(run(&agent, "reload --data-dir .").status.success(), is_reloaded, "{zone}");
            let mut job = json!({"name": name, "schedule": "@daily", "command": "true"});
            job["timezone"] = timezone.into();
            agent.post("/v1/jobs", job).expect(201);
        }
        let list = String::from_utf8(run(&agent, "jobs -o wide").stdout).unwrap();
        let zones = list.lines().skip(1).filter_map(|row| row.split_whitespace().nth_back(2));
        assert_eq!(zones.collect::<Vec<_>>(), wanted, "{list}");
    }
}
