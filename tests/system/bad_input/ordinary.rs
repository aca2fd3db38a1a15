//! Files as people and Windows save them, and requests as proxies and health checks send them.

use super::{Calm, check_refusal, names};
use crate::common::{Agent, Reply};

/// Sends a request with these header `fields` over TCP.
fn ask(agent: &Agent, line: &str, fields: &str, body: &[u8]) -> Reply {
    let length = body.len();
    let head = format!("{line}\r\n{fields}Content-Length: {length}\r\nConnection: close\r\n\r\n");
    let mut connection = agent.tcp().connect().expect("it listens");
    connection.send(&[head.as_bytes(), body].concat()).expect("it is sent");
    connection.reply(line.split(' ').next().unwrap_or_default()).expect("a reply")
}

const JOB: &str = r#"{"name":"x","schedule":"@daily","command":"echo café"}"#;
const HOST: &str = "Host: localhost\r\n";

#[test]
fn a_file_in_another_encoding_is_refused_by_the_name_of_the_cause() {
    let calm = Calm::start();
    let utf16: Vec<u8> = JOB.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let marked = [&b"\xff\xfe"[..], &utf16].concat();
    let windows: Vec<u8> = JOB.chars().map(|c| u8::try_from(c).expect("Latin-1")).collect();
    let zipped = b"\x1f\x8b\x08\0\0\0\0\0".to_vec();
    let not_utf8 = "this is not UTF-8: save it as plain text in UTF-8";
    for (body, part) in [
        (utf16, not_utf8),
        (marked, not_utf8),
        (windows, not_utf8),
        (zipped, not_utf8),
        (JOB.replace(":\"@", ":\u{a0}\"@").into(), "there is '\\u{a0}'"),
        (JOB.replace("@daily", "0 5\u{a0}* * *").into(), "there is '\\u{a0}'"),
        (JOB.replace("\"x\"", "\"x\u{200b}\"").into(), "has '\\u{200b}'"),
        (JOB.replace("\"x\"", "“x”").into(), "there is '“' (U+201C)"),
    ] {
        for path in ["/v1/jobs", "/v1/restore"] {
            let reply = ask(&calm.agent, &format!("POST {path} HTTP/1.1"), HOST, &body);
            check_refusal(&reply, 400, part, &format!("{path} {}", body.escape_ascii()));
        }
    }
    calm.check("files in other encodings");
}

#[test]
fn a_file_that_an_editor_has_changed_a_little_is_accepted() {
    let agent = Agent::start();
    for (number, text) in [
        format!("\u{feff}{JOB}"),
        format!("{JOB}\r\n\r\n"),
        JOB.replace(',', ",\r\n\t"),
        JOB.replace("@daily", "@daily\\n"),
        JOB.replace("@daily", " 0 5 * * *\u{a0}"),
    ]
    .into_iter()
    .enumerate()
    {
        for path in ["/v1/jobs", "/v1/restore"] {
            let name = format!("{}{number}", path.trim_start_matches("/v1/"));
            let text = text.replace("\"x\"", &format!("\"{name}\""));
            let reply = ask(&agent, &format!("POST {path} HTTP/1.1"), HOST, text.as_bytes());
            assert!([200, 201].contains(&reply.status), "{text}: {}", reply.text());
            assert!(reply.header("date").is_some_and(|date| date.ends_with(" GMT")), "{text}");
            assert!(names(&agent.tcp()).contains(&name), "{text}");
        }
    }
}

#[test]
fn the_name_of_the_host_tells_a_proxy_from_a_foreign_page() {
    let calm = Calm::start();
    for (line, fields, status) in [
        ("GET /v1/jobs HTTP/1.1", "Host: 192.0.2.1:8080\r\n", 200),
        ("GET /v1/jobs HTTP/1.1", "Host: dkron:8080\r\n", 200),
        ("GET /v1/jobs HTTP/1.1", "Host: cron.prod.svc.cluster.local\r\n", 200),
        ("GET /v1/jobs HTTP/1.1", "Host: rebound.example\r\n", 421),
        ("GET /v1/jobs HTTP/1.0", "", 421),
        ("GET /health HTTP/1.0", "", 200),
        ("GET /ready HTTP/1.1", "Host: rebound.example\r\n", 200),
        (
            "POST /v1/jobs/quiet/enable HTTP/1.1",
            "Host: dkron\r\nOrigin: https://cron.example\r\nSec-Fetch-Site: same-origin\r\n",
            200,
        ),
        (
            "DELETE /v1/jobs/quiet HTTP/1.1",
            "Host: rebound.example\r\nSec-Fetch-Site: same-origin\r\n",
            421,
        ),
        ("DELETE /v1/jobs/quiet HTTP/1.1", "Host: dkron\r\nOrigin: https://evil.example\r\n", 403),
        ("DELETE /v1/jobs/quiet HTTP/1.1", "Host: dkron\r\nSec-Fetch-Site: cross-site\r\n", 403),
    ] {
        let reply = ask(&calm.agent, line, fields, b"");
        assert_eq!(reply.status, status, "{line} {fields}: {}", reply.text());
    }
    assert_eq!(names(&calm.agent.tcp()).len(), 2);
}
