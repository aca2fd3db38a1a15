//! An application whose token may only call its own URLs.

use std::io::Write;
use std::net::TcpListener;

use serde_json::{Value, json};

use super::tokens::{TokenFile, ask, bellwether};
use crate::common::server::read_request;
use crate::common::{DEADLINE, Net, leader_of, wait_until};

/// The URL of a receiver that takes one call.
fn receiver() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}/hooks", listener.local_addr().expect("an address"));
    std::thread::spawn(move || {
        let (mut client, _) = listener.accept().expect("a call");
        read_request(&client).expect("a request");
        client.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").expect("it is sent");
    });
    url
}

fn callback(name: &str, url: &str) -> String {
    let request = json!({"method": "POST", "url": url, "redirects": "false"});
    let job = json!({
        "name": name, "schedule": "@at 2099-01-01T00:00:00Z", "ephemeral": true, "run_on": "any",
        "executor": "http", "executor_config": request
    });
    job.to_string()
}

#[test]
fn through_a_follower_it_calls_only_these_and_learns_what_was_sent() {
    let url = receiver();
    let made = bellwether(
        &["keygen", "token", "app", "write", "--jobs", "shop-*,n*", "--urls", &url],
        &[],
    );
    let said = String::from_utf8_lossy(&made.stderr);
    assert!(!said.contains("warning"), "{said}");
    let token = said.split_whitespace().find(|word| word.starts_with("bw_")).expect("a token");
    let file = TokenFile::new(&String::from_utf8_lossy(&made.stdout));
    let home = tempfile::tempdir().expect("a directory");
    let path = file.path().display().to_string();
    let servers = Net::draw().found(2, home.path(), |agent| agent.flag("--token-file", &path));
    let follower = &servers[1 - leader_of(&servers)];
    let elsewhere = callback("shop-other", &format!("{url}2"));
    let now = json!({"schedule": format!("@at {:.0}", jiff::Timestamp::now())}).to_string();
    for (method, path, body, status) in [
        ("POST", "/v1/jobs", &*elsewhere, 403),
        ("POST", "/v1/restore", &elsewhere, 403),
        ("POST", "/v1/jobs", &callback("shop-cancelled", &url), 201),
        ("PATCH", "/v1/jobs/shop-cancelled", r#"{"executor":"shell","command":"true"}"#, 403),
        ("DELETE", "/v1/jobs/shop-cancelled?kill", "", 200),
        ("POST", "/v1/jobs", &callback("shop-sent", &url), 201),
        ("PATCH", "/v1/jobs/shop-sent", &now, 201),
    ] {
        ask(&follower.tcp(), token, method, path, Some(body)).expect(status);
    }
    let changes = |name: &str| {
        let path = format!("/v1/audit/changes?job={name}");
        ask(&follower.tcp(), token, "GET", &path, None).expect(200).text()
    };
    wait_until(DEADLINE, "it is sent", || changes("shop-sent").contains("delete").then_some(()));
    for line in changes("shop-cancelled").lines() {
        let entry: Value = serde_json::from_str(line).expect("JSON");
        let keys = Vec::from_iter(entry.as_object().expect("an object").keys());
        assert_eq!(keys, ["action", "log", "number", "time"]);
    }
    follower.unix().post("/v1/members/n1/drain", "").expect(200);
    wait_until(DEADLINE, "the node has an entry", || {
        follower.unix().get("/v1/audit/changes?name=n1").text().contains("drain").then_some(())
    });
    assert_eq!(changes("n1"), "");

    let own = TokenFile::new(token);
    let own = own.path().display().to_string();
    let address = follower.address().to_string();
    let env = [("BELLWETHER_ADDR", &*address), ("BELLWETHER_TOKEN_FILE", &*own)];
    for (words, end) in [
        ("whoami", &*format!("write, for jobs named shop-* or n* calling {url}")),
        ("audit shop-sent", "ephemeral, and has succeeded with the status 204, at attempt 1"),
        ("audit shop-cancelled", "  delete"),
        ("audit --job shop-unknown", "no entry matches"),
        ("why shop-unknown", "has no such job either, as far back as it reaches"),
    ] {
        let output = bellwether(&Vec::from_iter(words.split(' ')), &env);
        let text = String::from_utf8([output.stdout, output.stderr].concat()).expect("text");
        assert!(text.trim_end().ends_with(end), "{words}: {text}");
    }
}
