//! Rights that end between the first byte of a request and its commit.

use super::tokens::{TokenFile, ask};
use super::{Route, jobs, routes, with_job};
use crate::common::{
    Agent, Connection, DEADLINE, Net, isolated, leader_of, make_key, program, wait_until,
};
use bellwether::api::{Role, token_line};
use bellwether::cron::civil::format_utc;
use bellwether::sys::clock;
use bellwether::time::Wall;
use serde_json::json;

const TOKEN: &str = "bw_late";
const JOB: &str = r#"{"name":"quiet","schedule":"@manually","command":"late"}"#;

fn line(role: Role, limits: &str) -> String {
    format!("{} {limits}\n", token_line("late", role, TOKEN).expect("a name"))
}

/// Gives the agent a new token file, and returns when that is in force.
fn reload(agent: &Agent, file: &TokenFile, lines: &str) {
    file.write(lines);
    let mut reload = isolated(program());
    reload.args(["reload", "--data-dir"]).arg(agent.data_dir());
    let done = reload.output().expect("the program runs");
    assert!(done.status.success(), "{done:?}");
}

/// Sends a request up to the first byte of `JOB`, which is its body.
fn begin(agent: &Agent, method: &str, path: &str) -> Connection {
    let mut connection = agent.tcp().connect().expect("it listens");
    let head = format!(
        "{method} {path} HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {TOKEN}\r\n\
         Content-Length: {}\r\n\r\n ",
        JOB.len() + 1
    );
    connection.send(head.as_bytes()).expect("it is sent");
    connection
}

/// Begins a request for each changing route at `agent`, and then takes the right away in each way.
fn check_each_route(agent: &Agent, file: &TokenFile) {
    let before = with_job(agent);
    let changes = || agent.unix().get("/v1/audit").expect(200).json();
    let changes_before = changes();
    let is_change = |route: &Route| route.method != "GET" || route.path == "/v1/leave";
    let routes: Vec<Route> = routes(agent).into_iter().filter(is_change).collect();
    let admin = line(Role::Admin, "");
    for (way, statuses) in [
        ("removed", &[401][..]),
        ("expired", &[401]),
        ("another role", &[403]),
        // A job outside the scope does not exist, and the body is wrong for some routes.
        ("another scope", &[400, 403, 404]),
        ("only URLs", &[400, 403, 404]),
    ] {
        reload(agent, file, &admin);
        let open = routes.iter().map(|route| begin(agent, &route.method, &route.path_for("quiet")));
        let open: Vec<Connection> = open.collect();
        ask(&agent.tcp(), TOKEN, "GET", "/v1/jobs", None).expect(200);
        let soon = format_utc(Wall(clock::now().wall.0 + 2_000));
        let lines = match way {
            "removed" => String::new(),
            "expired" => line(Role::Admin, &format!("expires={soon}")),
            "another role" => line(Role::Read, ""),
            "only URLs" => line(Role::Write, "urls=https://shop.example/"),
            _ => line(Role::Write, "jobs=other-*"),
        };
        reload(agent, file, &lines);
        for (Route { method, path, .. }, mut connection) in routes.iter().zip(open) {
            // A caller without any right, and an upload, get the response without the rest.
            if statuses != [401] && path != "/v1/restore" {
                connection.send(JOB.as_bytes()).expect("it is sent");
            }
            let reply = connection.reply(method).expect("a reply");
            assert!(statuses.contains(&reply.status), "{way}: {method} {path}: {}", reply.text());
        }
        assert_eq!((jobs(agent), changes()), (before.clone(), changes_before.clone()), "{way}");
    }
    let refusals = agent.unix().get("/v1/audit/refusals?who=late").expect(200).text();
    assert!(refusals.contains(r#""status":401"#), "{refusals}");

    reload(agent, file, &line(Role::Write, ""));
    for (path, status) in [("/v1/restore?apply", 200), ("/v1/jobs", 201)] {
        let mut connection = begin(agent, "POST", path);
        reload(agent, file, &line(Role::Write, "# a reload that takes nothing away"));
        connection.send(JOB.as_bytes()).expect("it is sent");
        connection.reply("POST").expect("a reply").expect(status);
    }
}

#[test]
fn no_route_changes_anything_for_a_token_that_has_lost_its_right_since_the_first_byte() {
    let file = TokenFile::new("");
    check_each_route(&file.agent().start(), &file);
}

#[test]
fn that_holds_through_a_follower_whose_leader_still_accepts_the_token() {
    let files = [(); 3].map(|()| TokenFile::new(&line(Role::Admin, "")));
    let key = files[0].path().with_file_name("key");
    make_key(&program(), &key);
    let net = Net::draw();
    let mut servers = Vec::new();
    for (number, file) in (1..).zip(&files) {
        servers.push(net.node(file.agent(), number, &key).flag("--bootstrap-expect", "3").launch());
    }
    for server in &mut servers {
        server.wait_until_listening();
        server.wait_until_ready();
    }
    wait_until(DEADLINE, "all servers vote", || {
        let voters = servers[0].unix().get("/v1/voters").json();
        (voters["voters"].as_array()?.len() == 3).then_some(())
    });
    let follower = (leader_of(&servers) + 1) % 3;
    check_each_route(&servers[follower], &files[follower]);
}

#[test]
fn live_output_ends_with_its_token() {
    let file = TokenFile::new(&line(Role::Read, ""));
    let agent = file.agent().start();
    let job = json!({"name": "a", "schedule": "@manually", "command": "sleep 600"});
    agent.unix().post("/v1/jobs?runoncreate", job).expect(201);
    let id = wait_until(DEADLINE, "the job runs", || {
        let run = agent.unix().get("/v1/busy").json()[0].take();
        (run["state"] == "running").then(|| run["id"].as_str().map(str::to_owned))?
    });
    let mut connection = begin(&agent, "GET", &format!("/v1/jobs/a/executions/{id}/output?follow"));
    connection.send(JOB.as_bytes()).expect("it is sent");
    // This reads only the head.
    connection.reply("HEAD").expect("a reply").expect(200);
    reload(&agent, &file, "");
    assert_eq!(connection.rest().expect("it is closed"), b"", "it must not look complete");
}
