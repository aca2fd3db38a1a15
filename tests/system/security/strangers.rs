//! Clients without any rights take no memory, no connection and no time from those with a token.

use super::tokens::{TokenFile, ask, make};
use crate::common::{Agent, Connection, DEADLINE, raise_descriptors, wait_until};

const HEALTH: &str = "GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n";

#[track_caller]
fn connect(agent: &Agent, text: &str) -> Connection {
    let mut connection = agent.tcp().connect().expect("it listens");
    connection.send(text.as_bytes()).expect("it is sent");
    connection
}

/// Opens a connection and shows that the agent has accepted it.
#[track_caller]
fn accepted(agent: &Agent) -> Connection {
    let mut connection = connect(agent, HEALTH);
    connection.reply("GET").expect("a reply").expect(200);
    connection
}

#[track_caller]
fn is_open(connection: &mut Connection) -> bool {
    connection.send(HEALTH.as_bytes()).is_ok() && connection.reply("GET").is_ok()
}

#[test]
fn a_stranger_is_refused_before_the_body_arrives() {
    let agent = TokenFile::new("").agent().start();
    for fields in ["Content-Length: 1000000", "Transfer-Encoding: chunked"] {
        for token in ["", "Authorization: Bearer x\r\n"] {
            let head = "POST /v1/jobs HTTP/1.1\r\nHost: localhost";
            let mut connection = connect(&agent, &format!("{head}\r\n{token}{fields}\r\n\r\n"));
            let reply = connection.reply("POST").expect("a reply").expect(401);
            assert_eq!(reply.header("connection"), Some("close"), "{fields}");
        }
    }
    // A short body comes with the head, so the connection can go on.
    let short = "POST /v1/jobs HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2\r\n\r\n{}";
    let mut connection = connect(&agent, &short.repeat(2));
    for _ in 0..2 {
        connection.reply("POST").expect("a reply").expect(401);
    }
}

#[test]
fn the_connection_that_has_waited_longest_makes_room_for_a_new_one() {
    let agent = Agent::builder().flag("--max-connections", "3").start();
    let [mut first, mut second, mut third] = [(); 3].map(|()| accepted(&agent));
    // The first one gets another answer, so the second one has waited longest.
    assert!(is_open(&mut first));
    let mut newest = accepted(&agent);
    assert!(!is_open(&mut second));
    for connection in [&mut first, &mut third, &mut newest] {
        assert!(is_open(connection));
    }
}

/// Waits until the agent closes one of `connections`, which all send a part of a request. One that
/// was closed because it is slow would have an answer.
#[track_caller]
fn check_that_one_is_closed(mut connections: Vec<Connection>) {
    let mut closed = wait_until(DEADLINE, "a connection is closed", || {
        let at = connections.iter_mut().position(|one| one.send(b"x").is_err())?;
        Some(connections.swap_remove(at))
    });
    assert_eq!(closed.rest().expect("it is closed"), b"");
}

#[test]
fn strangers_hold_a_limited_amount_of_memory_and_a_client_with_a_token_goes_on() {
    // Together more than the 16 MiB that strangers may hold.
    const STRANGERS: usize = 1_300;
    assert!(raise_descriptors() > 2 * STRANGERS + 100, "the system allows too few open files");
    let made = make("ann", "read");
    let agent = TokenFile::new(&made.line).agent().start();
    let fields = format!("Host: localhost\r\nAuthorization: Bearer {}", made.token);
    let question = format!("GET /v1/jobs HTTP/1.1\r\n{fields}\r\n\r\n");
    let mut known = connect(&agent, &question);
    known.reply("GET").expect("a reply").expect(200);
    let long = format!("GET /v1 HTTP/1.1\r\nHost: localhost\r\nX: {}", "x".repeat(15_000));
    check_that_one_is_closed((0..STRANGERS).map(|_| connect(&agent, &long)).collect());
    known.send(question.as_bytes()).expect("it is sent");
    known.reply("GET").expect("a reply").expect(200);
}

#[test]
fn clients_with_a_role_hold_a_limited_amount_of_memory_too() {
    for role in ["read", "admin"] {
        let made = make("ann", role);
        let agent = TokenFile::new(&made.line).agent().start();
        // Bodies of almost 1 MiB, together more than 64 MiB.
        let head = format!(
            "POST /v1/jobs HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {}\r\n\
             Content-Length: 1048576\r\n\r\n",
            made.token
        );
        let text = head + &" ".repeat(1_040_000);
        check_that_one_is_closed((0..66).map(|_| connect(&agent, &text)).collect());
        ask(&agent.tcp(), &made.token, "GET", "/v1/jobs", None).expect(200);
    }
}

#[test]
fn jobs_run_while_all_connections_are_taken_and_descriptors_are_few() {
    // 100 descriptors leave (100 - 64) / 2 = 18 connections.
    let agent = Agent::builder().through(r#"ulimit -n 100; exec "$@""#).start();
    let strangers: Vec<Connection> = (0..30).map(|_| connect(&agent, "GET ")).collect();
    let job = r#"{"name":"a","schedule":"@manually","command":"true"}"#;
    agent.post("/v1/jobs?runoncreate", job).expect(201);
    wait_until(DEADLINE, "the job has run", || {
        (agent.get("/v1/jobs/a").expect(200).json()["success_count"] == 1).then_some(())
    });
    drop(strangers);
    assert!(!agent.log().contains("level=error"), "{}", agent.log());
}

/// `make bench` measures the same with more strangers.
#[test]
fn beside_many_slow_strangers_clients_are_served_and_jobs_run() {
    let made = make("ann", "write");
    let agent = TokenFile::new(&made.line).agent().flag("--max-connections", "50").start();
    let job = r#"{"name":"a","schedule":"@manually","command":"true"}"#;
    let mut strangers = Vec::new();
    for number in 1..=8 {
        let slow = ["", "GET /v1/jobs HTTP/1.1\r\nHost:", "POST /v1/jobs HTTP/1.1\r\n"];
        strangers.extend((0..50).map(|at| connect(&agent, slow[at % slow.len()])));
        ask(&agent.tcp(), &made.token, "POST", "/v1/jobs?runoncreate", Some(job)).expect(201);
        wait_until(DEADLINE, "the job has run", || {
            let job = ask(&agent.tcp(), &made.token, "GET", "/v1/jobs/a", None).expect(200).json();
            (job["success_count"] == number).then_some(())
        });
    }
}
