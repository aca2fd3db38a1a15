//! Which calls share a connection, and what arrives if the server closes it without notice.

use std::collections::BTreeSet;
use std::io::Write;
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{self, Sender};
use std::thread;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use serde_json::json;

use super::callback;
use super::process::{Caller, job};
use super::receiver::{OK, redirect};
use crate::common::server::read_request;
use crate::common::{Agent, DEADLINE, pass, wait_until};

const SECOND: Duration = Duration::from_secs(1);
const CALLBACKS: usize = 40;

/// A request, and how many its connection has carried before.
#[derive(Debug)]
struct Arrival {
    head: String,
    earlier: usize,
}

/// Starts a server that sends these `responses` on each connection. After them, it reads one more
/// request, and closes.
fn serve(responses: Vec<String>) -> (String, mpsc::Receiver<Arrival>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}/", listener.local_addr().expect("it listens"));
    let (log, arrivals) = mpsc::channel();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let responses = responses.clone();
            let log = log.clone();
            thread::spawn(move || converse(client, &responses, &log));
        }
    });
    (url, arrivals)
}

fn converse(mut client: TcpStream, responses: &[String], log: &Sender<Arrival>) -> Option<()> {
    for earlier in 0.. {
        let (head, _) = read_request(&client).ok().filter(|(head, _)| !head.is_empty())?;
        log.send(Arrival { head, earlier }).ok()?;
        client.write_all(responses.get(earlier)?.as_bytes()).ok()?;
    }
    None
}

#[test]
fn a_connection_is_reused_only_after_a_complete_success() {
    let chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n";
    let keep = ["keep-alive"; 2];
    let mut caller = Caller::start();
    for (response, marks, is_reused) in [
        (OK, keep, true),
        (chunked, keep, true),
        ("HTTP/1.1 204 X\r\n\r\n", keep, true),
        (OK, ["close", "keep-alive"], false),
        (OK, ["keep-alive", "close"], false),
        (&OK.replace("OK", "OK\r\nConnection: a, Close"), keep, false),
        (&OK.replace("1.1", "1.0"), keep, false),
        (&OK.replace("200", "413"), keep, false),
        (&OK.replace("OK", "OK\r\nContent-Encoding: gzip"), keep, false),
        (&OK.repeat(2), keep, false),
    ] {
        let (results, arrivals) = wait_until(DEADLINE, "two calls take under a second", || {
            let (url, arrivals) = serve(vec![response.into(); 2]);
            let began = Instant::now();
            let results = marks.map(|mark| caller.send(&job(&url, &[]), mark));
            (began.elapsed() < SECOND).then_some((results, Vec::from_iter(arrivals.try_iter())))
        });
        assert_eq!(results[0], results[1]);
        assert_eq!((arrivals.len(), arrivals[1].earlier == 1), (2, is_reused), "{response}");
        for (arrival, mark) in arrivals.iter().zip(marks) {
            assert_eq!(arrival.head.contains("Connection: close"), mark == "close");
        }
    }
}

#[test]
fn a_redirected_call_takes_no_used_connection() {
    let (url, arrivals) = serve(vec![OK.into(); 2]);
    let (moved, _log) = serve(vec![redirect(307, &url)]);
    let mut caller = Caller::start();
    for url in [url, moved] {
        assert_eq!(caller.send(&job(&url, &[]), "keep-alive").0, 0);
    }
    assert_eq!(Vec::from_iter(arrivals.try_iter().map(|arrival| arrival.earlier)), [0, 0]);
}

/// Such a server accepts no other connection meanwhile.
#[test]
fn a_connection_is_closed_soon_whether_it_is_busy_or_idle() {
    for is_busy in [true, false] {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let input = job(&format!("http://{}/", listener.local_addr().expect("it listens")), &[]);
        let (log, _arrivals) = mpsc::channel();
        let server = thread::spawn(move || {
            converse(listener.accept().ok()?.0, &vec![OK.into(); 100_000], &log)
        });
        let mut caller = Caller::start();
        assert_eq!(caller.send(&input, "keep-alive").0, 0);
        wait_until(DEADLINE, "the connection is closed", || {
            if is_busy {
                caller.send(&input, "keep-alive");
            }
            server.is_finished().then_some(())
        });
    }
}

#[test]
fn each_attempt_arrives_once_and_the_last_one_has_a_new_connection() {
    for (limit, retries, (key, value), may_reuse) in [
        ("2", 1, ("finalCode", "410"), true),
        ("2", 0, ("finalCode", "410"), false),
        ("2", 1, ("headers", r#"["Connection: close"]"#), false),
        ("2", 1, ("finalCode", "400,410"), false),
        ("40", 1, ("finalCode", "410"), false),
        ("0", 1, ("finalCode", "410"), false),
    ] {
        let (url, arrivals) = serve(vec![OK.into()]);
        let agent = Agent::builder().flag("--max-callbacks", limit).start();
        agent.post("/v1/pause", "").expect(200);
        for number in 0..CALLBACKS {
            let mut job = callback(&format!("{url}{number}"), Timestamp::now());
            job["name"] = format!("a{number}").into();
            job["retries"] = retries.into();
            job["executor_config"][key] = value.into();
            agent.post("/v1/jobs", job).expect(201);
        }
        pass(SECOND);
        agent.post("/v1/unpause", "").expect(200);
        wait_until(DEADLINE, "all have succeeded", || {
            (agent.get("/v1/jobs").json() == json!([])).then_some(())
        });
        let arrivals = Vec::from_iter(arrivals.try_iter());
        let mut attempts = BTreeSet::new();
        let mut served = BTreeSet::new();
        for Arrival { head, earlier } in &arrivals {
            let line = head.lines().next();
            assert!(attempts.insert((line, head.contains("bellwether-attempt: 1"))), "{head}");
            assert!(*earlier > 0 || served.insert(line), "{head}");
        }
        let found = (served.len(), arrivals.len() > CALLBACKS);
        assert_eq!(found, (CALLBACKS, may_reuse), "{limit} {retries} {value}");
    }
}
