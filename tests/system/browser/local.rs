//! `bellwether ui`, which brings the dashboard of an agent to a browser on the same host.

use super::driver::Browser;
use crate::common::{Agent, Client, DEADLINE, Keeper, Reply, isolated, wait_until};
use serde_json::json;
use std::io::{self, BufRead, BufReader};
use std::process::Stdio;

/// How many connections the verb accepts at the same time.
const CONNECTIONS_MAX: usize = 64;

/// A running `bellwether ui` for the Unix socket of an agent.
struct Local {
    _keeper: Keeper,
    /// The printed address.
    address: String,
}

impl Local {
    #[track_caller]
    fn start(agent: &Agent) -> Self {
        let (reader, writer) = io::pipe().expect("a pipe");
        let mut command = isolated(env!("CARGO_BIN_EXE_bellwether"));
        command.arg("ui").env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
        command.stdin(Stdio::null()).stdout(writer).stderr(Stdio::null());
        let keeper = Keeper::start(command).expect("the program starts");
        let mut address = String::new();
        BufReader::new(reader).read_line(&mut address).expect("it prints its address");
        Self { _keeper: keeper, address: address.trim().to_owned() }
    }

    fn secret(&self) -> &str {
        self.address.split_once("#t=").expect("a secret").1
    }

    fn client(&self) -> Client {
        let host = self.address.trim_start_matches("http://").split('/').next();
        Client::Tcp(host.and_then(|host| host.parse().ok()).expect("an address"))
    }

    /// Sends a request with these header fields.
    #[track_caller]
    fn ask(&self, request: &str, fields: &str) -> Reply {
        let mut connection = self.client().connect().expect("it listens");
        let text = format!("{request} HTTP/1.1\r\n{fields}Connection: close\r\n\r\n");
        connection.send(text.as_bytes()).expect("it reads");
        connection.reply("GET").unwrap_or_else(|error| panic!("{request}, {fields}: {error}"))
    }
}

#[test]
fn only_those_who_know_the_secret_reach_the_agent() {
    let agent = Agent::start();
    let job = json!({"name": "a", "schedule": "@manually", "command": "true"});
    agent.post("/v1/jobs", job).expect(201);
    let local = Local::start(&agent);
    let own = "Host: localhost:1\r\n";
    let token = format!("Authorization: Bearer {}\r\n", local.secret());
    for (request, fields, status) in [
        ("GET /ui/", String::new(), 200),
        ("GET /v1/jobs", String::new(), 401),
        ("GET /v1/jobs", "Authorization: Bearer bw_0\r\n".to_owned(), 401),
        ("GET /metrics", String::new(), 401),
        ("GET /ui/../v1/jobs", String::new(), 401),
        ("GET /v1/jobs?q=a&fields=name", token.clone(), 200),
        ("GET /v1/jobs/%61?pretty", token.clone(), 200),
        ("GET /v1/jobs/none", token.clone(), 404),
        ("GET /ui/../v1/jobs", token.clone(), 400),
        ("POST /v1/jobs/a/run", token.clone(), 200),
        ("POST /v1/jobs/a/run", format!("{token}Sec-Fetch-Site: same-origin\r\n"), 200),
        ("POST /v1/jobs/a/run", format!("{token}Sec-Fetch-Site: cross-site\r\n"), 403),
        ("POST /v1/jobs/a/run", format!("{token}Origin: http://evil.example\r\n"), 403),
        ("POST /v1/jobs/a/run", format!("{token}Origin: http://localhost:1\r\n"), 200),
    ] {
        let reply = local.ask(request, &format!("{own}{fields}"));
        assert_eq!(reply.status, status, "{request}, {fields}: {}", reply.text());
        if status == 200 {
            // Another site has directed its name to this host.
            let fields = format!("Host: evil.example\r\n{fields}");
            assert_eq!(local.ask(request, &fields).status, 421, "{request}, {fields}");
        }
    }
    let changes = agent.unix().get("/v1/audit?action=run").expect(200).json();
    assert_eq!(changes.as_array().map(Vec::len), Some(3), "{changes}");
    assert!(changes[0]["who"].as_str().is_some_and(|who| who.starts_with("uid ")), "{changes}");
}

#[test]
fn an_answer_keeps_what_a_browser_needs_of_it() {
    let mut agent = Agent::start();
    let job = json!({"name": "a", "schedule": "@manually", "command": "seq 1000"});
    agent.post("/v1/jobs", job).expect(201);
    let run = agent.post("/v1/jobs/a/run?wait=10s", "").expect(200).json();
    let output = format!("/v1/jobs/a/executions/{}/output", run[0]["id"].as_str().expect("an id"));
    let local = Local::start(&agent);
    let token = format!("Host: localhost\r\nAuthorization: Bearer {}\r\n", local.secret());
    let list = local.ask("GET /v1/jobs", &token);
    assert_eq!(list.header("x-total-count"), Some("1"));
    let tag = list.header("etag").expect("a tag");
    let again = local.ask("GET /v1/jobs", &format!("{token}If-None-Match: {tag}\r\n"));
    assert_eq!(again.status, 304);
    let part = local.ask(&format!("GET {output}"), &format!("{token}Range: bytes=-5\r\n"));
    assert_eq!((part.status, &*part.text()), (206, "1000\n"));
    assert_eq!(part.header("content-range"), Some("bytes 3888-3892/3893"));
    agent.delete("/v1/jobs/a", "").expect(200);
    wait_until(DEADLINE, "the log has a further page", || {
        let page = local.ask("GET /v1/audit/changes?count=1", &token);
        page.header("x-audit-next").and(page.header("x-audit-last")).map(drop)
    });
    agent.stop();
    let refused = local.ask("GET /v1/jobs", &token).expect(503);
    assert_eq!(refused.json()["code"], "no_answer");
}

#[test]
fn there_is_a_limit_for_connections() {
    let agent = Agent::start();
    let local = Local::start(&agent);
    let connect = |_| local.client().connect().expect("the system accepts it");
    let mut open: Vec<_> = (0..CONNECTIONS_MAX).map(connect).collect();
    let refused = connect(0).rest().expect("it is closed");
    assert_eq!(refused, b"");
    // One that has ended makes room for another.
    let mut last = open.pop().expect("one of them");
    last.finish().expect("it is open");
    assert_eq!(last.rest().expect("it is closed"), b"");
    let token = format!("Host: localhost\r\nAuthorization: Bearer {}\r\n", local.secret());
    local.ask("GET /v1", &token).expect(200);
}

#[test]
fn the_printed_address_shows_the_dashboard() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let local = Local::start(&agent);
    let tab = browser.tab();
    tab.load(&local.address);
    tab.sees("There are no jobs yet");
    assert!(!tab.eval("location.href").to_string().contains(local.secret()));
    assert_eq!(tab.complaints(), Vec::<serde_json::Value>::new());

    let other = browser.tab();
    other.load(&local.address.replace(&format!("t={}", local.secret()), "/runs"));
    other.sees("No matching runs");
    other.click("header", "Sign out");
    tab.sees("Open the whole address that bellwether ui has printed");
    assert_eq!(tab.texts("input"), Vec::<String>::new());
    tab.events("Page.loadEventFired");
    tab.call("Page.navigate", json!({"url": local.address}));
    tab.wait_for_load();
    tab.sees("There are no jobs yet");
}
