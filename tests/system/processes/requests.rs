//! Jobs that send an HTTP request, to a server in this test.

use super::demands::run_with;
use super::text;
use crate::common::server::read_request;
use crate::common::{Agent, free_address};
use serde_json::{Value, json};
use std::fs;
use std::io::Write;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;

/// A part of a header that no command line may have.
const SECRET: &str = "c2VjcmV0IGluIGEgaGVhZGVy";

/// `ok`, compressed.
const GZIP_OK: &[u8] =
    b"\x1f\x8b\x08\x00\x00\x00\x00\x00\x02\x03\xcb\xcf\x06\x00\x47\xdd\xdc\x79\x02\x00\x00\x00";

/// Starts a server that answers until the test ends. The path of a request is the status and the
/// body of the response: `/404/gone`.
pub(crate) fn serve() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    thread::spawn(move || {
        for client in listener.incoming() {
            // A client may be gone before it has its response.
            let _ = client.and_then(answer);
        }
    });
    address
}

/// With the path `/200/echo`, the body of the response is the request. `/308/200/echo` redirects
/// there, and `/308/to/ADDRESS/200/echo` to another server.
fn answer(client: TcpStream) -> std::io::Result<()> {
    let (head, body) = read_request(&client)?;
    let path = head.split(' ').nth(1).unwrap_or_default();
    let (status, wanted) = path[1..].split_once('/').unwrap_or_default();
    let location =
        if wanted.starts_with(|c: char| c.is_ascii_digit()) { wanted } else { "200/moved" };
    let mut location = format!("/{location}");
    let mut more = "";
    if let Some(other) = wanted.strip_prefix("to/") {
        location = format!("http://{other}");
    }
    let answer = match wanted {
        "again" => {
            location = path.to_owned();
            "again".into()
        }
        "long" => format!("<title>UP</title>{}", "x".repeat(40_000)).into_bytes(),
        "gzip" => {
            more = "Content-Encoding: gzip\r\n";
            GZIP_OK.into()
        }
        "echo" => [head.replace('\r', "").into_bytes(), body].concat(),
        "processes" => format!("{} processes show it", processes_with(SECRET)).into(),
        other => other.into(),
    };
    let length = answer.len();
    let fields = format!("Content-Length: {length}\r\nLocation: {location}\r\n{more}");
    (&client)
        .write_all(&[format!("HTTP/1.1 {status} X\r\n{fields}\r\n").into_bytes(), answer].concat())
}

/// How many processes have `text` in their command line or their environment.
fn processes_with(text: &str) -> usize {
    let processes = fs::read_dir("/proc").expect("proc(5)").flatten();
    let has_text =
        |file| fs::read(file).is_ok_and(|all| String::from_utf8_lossy(&all).contains(text));
    let shows = |process: &fs::DirEntry| {
        ["cmdline", "environ"].iter().any(|file| has_text(process.path().join(file)))
    };
    processes.filter(shows).count()
}

#[test]
fn a_job_sends_a_request_and_checks_the_response() {
    let agent = Agent::start();
    let server = serve();
    let refused = free_address().to_string();
    let secret = json!([format!("Authorization: Basic {SECRET}")]).to_string();
    let emptied = "a 303 redirect to 127.0.0.1 made the request an empty GET";
    for (path, more, state, output, reason) in [
        ("/200/ok", json!({}), "succeeded", "ok", ""),
        ("/200/{a}[1-9]", json!({}), "succeeded", "%7Ba%7D[1-9]", ""),
        ("/302/", json!({}), "succeeded", "moved", ""),
        ("/204/", json!({}), "succeeded", "", ""),
        (
            "/404/gone",
            json!({}),
            "failed",
            "gone\nHTTP status 404\n",
            "the response has the status 404, not 200-299",
        ),
        ("/404/gone", json!({"expectCode": "200,404"}), "succeeded", "gone", ""),
        ("/200/good", json!({"expectBody": "^go+d$"}), "succeeded", "good", ""),
        (
            "/200/bad",
            json!({"expectBody": "^go+d$"}),
            "failed",
            "bad\nHTTP status 200\n",
            "expectBody does not match the response",
        ),
        ("/200/gzip", json!({}), "succeeded", "ok", ""),
        ("/302/200/gzip", json!({"expectBody": "^ok$"}), "succeeded", "ok", ""),
        (
            "/303/200/gzip",
            json!({"expectBody": "^ok$", "method": "PUT"}),
            "succeeded",
            &format!("ok\n{emptied}"),
            emptied,
        ),
        (
            "/307/again",
            json!({"method": "PUT"}),
            "failed",
            "curl: (47) more than 10 redirects\n",
            "curl: (47) more than 10 redirects",
        ),
        ("/200/processes", json!({"headers": secret}), "succeeded", "0 processes show it", ""),
    ] {
        let mut config = more;
        config["url"] = json!(format!("http://{server}{path}"));
        config["redirects"] = "true".into();
        let run = run_with(&agent, &json!({"executor": "http", "executor_config": config}));
        let found = (text(&run, "state"), text(&run, "output"), text(&run, "reason"));
        assert_eq!(found, (state, output, reason), "{config}");
        assert_eq!(run["output_bytes"], output.len(), "{config}");
    }
    for (keys, reason) in [
        (json!({}), "curl: (7) Failed to connect to 127.0.0.1 port "),
        (
            json!({"env": {"PATH": "/none", "https_proxy": refused}}),
            "install curl, which https_proxy needs",
        ),
    ] {
        let mut keys: Value = keys;
        keys["executor"] = json!("http");
        keys["executor_config"] = json!({"url": format!("http://{refused}/")});
        let run = run_with(&agent, &keys);
        assert!(text(&run, "reason").contains(reason), "{run}");
    }
}

/// Texts that would be options, names of files or lines of a configuration file elsewhere.
#[test]
fn a_request_has_exactly_the_texts_of_its_job() {
    let agent = Agent::start();
    let server = serve();
    let url = format!("http://{server}/200/echo");
    let address = server.to_string();
    for (method, headers, body, wanted) in [
        ("GET", json!([]), "", "GET /200/echo HTTP/1.1\nHost: X\n\n"),
        (
            "POST",
            json!(["A: @/etc/passwd", "B:", "Content-Type: text/x"]),
            "@/etc/passwd",
            "POST /200/echo HTTP/1.1\nHost: X\nA: @/etc/passwd\nB:\nContent-Type: text/x\n\
             Content-Length: 12\n\n@/etc/passwd",
        ),
        (
            "PUT",
            json!(["Host: other"]),
            "-o \"/x\" \\n\\\n\turl = é%{http_code}\"\n",
            "PUT /200/echo HTTP/1.1\nHost: other\nContent-Length: 35\n\n\
             -o \"/x\" \\n\\\n\turl = é%{http_code}\"\n",
        ),
        ("DELETE", json!([]), "", "DELETE /200/echo HTTP/1.1\nHost: X\n\n"),
        ("POST", json!([]), "", "POST /200/echo HTTP/1.1\nHost: X\nContent-Length: 0\n\n"),
    ] {
        let config =
            json!({"method": method, "url": url, "headers": headers.to_string(), "body": body});
        let run = run_with(&agent, &json!({"executor": "http", "executor_config": config}));
        let is_of_client = |line: &&str| {
            line.starts_with("User-Agent: ")
                || line.starts_with("webhook-id: ")
                || [
                    "Accept: */*\n",
                    "Accept-Encoding: gzip\n",
                    "Connection: close\n",
                    "bellwether-attempt: 1\n",
                ]
                .contains(line)
        };
        let lines = text(&run, "output").split_inclusive('\n');
        let sent: String = lines.filter(|line| !is_of_client(line)).collect();
        assert_eq!(sent, wanted.replace("Host: X", &format!("Host: {address}")));
    }
}

#[test]
fn with_redirects_a_request_is_redirected_as_in_dkron() {
    let agent = Agent::start();
    let server = serve();
    let long = "b".repeat(5_000);
    for (method, status, wanted, keeps_body) in [
        ("PUT", 308, "PUT", true),
        ("PATCH", 307, "PATCH", true),
        ("PUT", 301, "GET", false),
        ("DELETE", 303, "GET", false),
        ("GET", 301, "GET", false),
        ("POST", 302, "GET", false),
        ("POST", 307, "POST", true),
    ] {
        let url = format!("http://{server}/{status}/200/echo");
        let config = json!({"method": method, "url": url, "body": long, "redirects": "true"});
        let run = run_with(&agent, &json!({"executor": "http", "executor_config": config}));
        let output = text(&run, "output");
        assert!(output.starts_with(&format!("{wanted} /200/echo ")), "{method} {status}: {run}");
        assert_eq!((text(&run, "state"), output.ends_with(&long)), ("succeeded", keeps_body));
    }
}

#[test]
fn the_whole_body_is_searched_and_a_failure_keeps_its_reason() {
    let agent = Agent::start();
    let server = serve();
    let closed = free_address();
    for (address, expected, path, reason) in [
        (server, "title.{0,100}UP", "/usr/bin:/bin", ""),
        (server, "^x", "/usr/bin:/bin", "expectBody does not match the response"),
        (closed, "x", "/usr/bin:/bin", "curl: (7) Failed to connect"),
        (server, "x", "/none", ""),
    ] {
        let url = format!("http://{address}/200/long");
        let config = json!({"method": "PUT", "url": url, "expectBody": expected});
        let keys = json!({"executor": "http", "executor_config": config, "env": {"PATH": path}});
        let run = run_with(&agent, &keys);
        assert!(text(&run, "reason").starts_with(reason), "{expected}: {}", run["reason"]);
        assert_eq!(text(&run, "state") == "succeeded", reason.is_empty(), "{expected}");
    }
}
