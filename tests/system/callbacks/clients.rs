//! The built-in client and curl send the same requests, and make the same of the responses, in a
//! process of their own and in a caller.

use std::assert_matches;
use std::io::{Read, Write};
use std::net::{Ipv6Addr, TcpListener, TcpStream};
use std::{fs, thread};

use bellwether_needs::{Need, has};
use flate2::Compression;
use flate2::read::{DeflateEncoder, GzEncoder, ZlibEncoder};

use super::process::{HttpClient, SENDERS, WITH_FALLBACK, impatient, job};
use super::receiver::Response::{self, Close, Endless, Hold};
use super::receiver::{OK, Receiver, redirect};
use crate::common::{isolated, program};

const CHUNKED: &str = "Transfer-Encoding: chunked\r\n\r\n";
const SUCCESS: &str = "ok\nHTTP status 200\n";

/// What a client has made of a request, and what the servers have got.
#[derive(PartialEq, Debug)]
struct Exchange {
    code: i32,
    output: String,
    requests: Vec<String>,
}

/// Sends `input` with all senders, whose results must be equal.
#[track_caller]
fn exchange(input: &str, receivers: &[&Receiver]) -> Exchange {
    let [first, others @ ..] = SENDERS.map(|sender| {
        let (code, output) = sender.send(input, &[]);
        let name = if sender.client() == HttpClient::Curl { "curl" } else { "bellwether" };
        let is_other = |line: &&str| !line.starts_with(&format!("User-Agent: {name}/"));
        let requests = receivers.iter().flat_map(|receiver| receiver.take());
        let requests = requests.map(|it| it.split_inclusive('\n').filter(is_other).collect());
        // Nobody can say how much of an endless body arrives.
        Exchange {
            code,
            output: output.trim_start_matches('.').into(),
            requests: requests.collect(),
        }
    });
    for (other, sender) in others.iter().zip(&SENDERS[1..]) {
        assert_eq!(first, *other, "{sender:?}: {input}");
    }
    first
}

/// One request gets `response`, and ends with this exit code, body and status.
#[track_caller]
fn check_response(response: Response, code: i32, body: &str, status: u16) {
    let shown = format!("{response:?}");
    let receiver = Receiver::start(move |_, _| response.clone());
    let input = job(&receiver.url(), &[]);
    let found = exchange(&if code == 28 { impatient(&input) } else { input }, &[&receiver]);
    let error = if code == 0 { String::new() } else { format!("curl: ({code})") };
    let output = format!("{body}{error}\nHTTP status {status:03}\n");
    assert_eq!((found.code, found.output, found.requests.len()), (code, output, 1), "{shown:.400}");
}

/// A response with the status 200.
fn ok(rest: impl AsRef<[u8]>) -> Vec<u8> {
    [b"HTTP/1.1 200 OK\r\n", rest.as_ref()].concat()
}

#[test]
fn untidy_responses_are_read() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let sized = "Content-Length: 2\r\n\r\nok";
    for response in [
        Hold(ok(sized)),
        Hold(ok(format!("{sized} and more"))),
        Close(ok("\r\nok")),
        Close("HTTP/1.0 200 OK\r\n\r\nok".into()),
        Hold("HTTP/1.1 200\ncontent-length:2 \n\nok".into()),
        Hold(ok(format!("A : c\r\nA b: c\r\nB: \u{e4}\u{7f}\r\n{sized}"))),
        Hold(ok(format!("A: b\r\n c\r\n{sized}"))),
        Hold(ok("A: b\r\n".repeat(150) + sized)),
        Hold(ok(format!("A: {}\r\n{sized}", "b".repeat(80_000)))),
        Hold(ok(format!("Content-Length: 2\r\nLocation: /b\r\n{sized}"))),
        Hold(format!("HTTP/1.1 100 Go\r\n\r\nHTTP/1.1 103 Hint\r\nLink: a\r\n\r\n{OK}").into()),
        Hold(ok(format!("{CHUNKED}1\r\no\r\n01;a=b\r\nk\r\n0\r\nA: b\r\n\r\n"))),
        Hold(ok(format!("{CHUNKED}2 \nok\n0\n\n"))),
        Hold(ok(format!("Content-Length: 9\r\n{CHUNKED}2\r\nok\r\n0\r\n\r\n"))),
    ] {
        check_response(response, 0, "ok", 200);
    }
    for status in [204, 304] {
        let head = format!("HTTP/1.1 {status} X\r\nContent-Length: 9\r\n\r\n");
        check_response(Hold(head.into()), 0, "", status);
    }
    check_response(Hold(format!("HTTP/1.1 302 X\r\n{sized}").into()), 0, "ok", 302);
}

#[test]
fn cut_stalled_and_endless_responses_fail() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let rows = [
        (Close(Vec::new()), 52, "", 0),
        (Hold("SSH-2.0-OpenSSH\r\n".into()), 1, "", 0),
        (Close(ok("Content-Length: 3\r\n\r\nok")), 18, "ok", 200),
        (Close(ok("Content-Length: x\r\n\r\nok")), 8, "", 200),
        (Close(ok(format!("{CHUNKED}3\r\nok"))), 18, "ok", 200),
        (Close(ok(format!("{CHUNKED}2\r\nok\r\n"))), 18, "ok", 200),
        (Close(ok(format!("{CHUNKED}2\r\nok\r\n0\r\n"))), 18, "ok", 200),
        (Close(ok(format!("{CHUNKED}2\r\nok\r\nx\r\n"))), 56, "ok", 200),
        (Hold(Vec::new()), 28, "", 0),
        (Hold(ok("Content-Length: 3\r\n\r\nok")), 28, "ok", 200),
        (Hold(ok(format!("{CHUNKED}2\r\nok\r\n"))), 28, "ok", 200),
        (Endless(ok("\r\n")), 28, "", 200),
    ];
    thread::scope(|scope| {
        for (response, code, body, status) in rows {
            scope.spawn(move || check_response(response, code, body, status));
        }
    });
}

#[test]
fn a_compressed_body_is_unpacked() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let all = |reader: &mut dyn Read| {
        let mut bytes = Vec::new();
        reader.read_to_end(&mut bytes).expect("it is in memory");
        bytes
    };
    let gzip = |bytes: &[u8]| all(&mut GzEncoder::new(bytes, Compression::fast()));
    let long = "long ".repeat(50_000);
    for (encoding, packed, code, body) in [
        ("gzip", gzip(long.as_bytes()), 0, &*long),
        ("X-GZIP", gzip(b"ok"), 0, "ok"),
        ("gzip, gzip", gzip(&gzip(b"ok")), 0, "ok"),
        ("deflate", all(&mut ZlibEncoder::new(&b"ok"[..], Compression::fast())), 0, "ok"),
        ("deflate", all(&mut DeflateEncoder::new(&b"ok"[..], Compression::fast())), 0, "ok"),
        ("gzip", all(&mut ZlibEncoder::new(&b"ok"[..], Compression::fast())), 0, "ok"),
        ("identity", b"ok".into(), 0, "ok"),
        ("gzip", Vec::new(), 0, ""),
        ("gzip", b"this is not compressed".into(), 61, ""),
        ("gzip", b"no".into(), 61, ""),
        ("none,none,none,none,none,none", b"ok".into(), 61, ""),
        ("utf-8", b"ok".into(), 61, ""),
    ] {
        let length = packed.len();
        let head = ok(format!("Content-Encoding: {encoding}\r\n"));
        let sized =
            [&head, format!("Content-Length: {length}\r\n\r\n").as_bytes(), &packed].concat();
        check_response(Hold(sized), code, body, 200);
        let chunk = [format!("{CHUNKED}{length:x}\r\n").as_bytes(), &packed].concat();
        check_response(Hold([&head, &chunk, &b"\r\n0\r\n\r\n"[..]].concat()), code, body, 200);
    }
}

#[test]
fn a_request_has_the_same_bytes() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let receiver = Receiver::always(OK);
    let own = r#"["A: b", "A: c", "Empty:", "user-agent: me", "Accept: a/b", "Host: other"]"#;
    for (url, keys, wanted) in [
        ("HERE", &[][..], "GET / HTTP/1.1\n"),
        ("HERE?a=b#c", &[], "GET /?a=b HTTP/1.1\n"),
        ("HERE/a/../b/./c//d e?f=../{\"g\"}|<", &[], "GET /b/c//d%20e?f=../{\"g\"}|< "),
        ("HERE?name=J\u{fc}rgen%20[1]+%zz", &[], "GET /?name=J%C3%BCrgen%20[1]+%zz "),
        ("ann:p%40s%s@HERE", &[], "Authorization: Basic YW5uOnBAcyVz\n"),
        ("token@HERE", &[], "Authorization: Basic dG9rZW46\n"),
        ("ann:x@HERE", &[("headers", r#"["Authorization: a"]"#)], "Authorization: a\n"),
        ("HERE", &[("headers", own)], "A: b\nA: c\nEmpty:\nuser-agent: me\n"),
        ("HERE", &[("method", "HEAD")], "HEAD / "),
        ("HERE", &[("method", "POST")], "Content-Length: 0\n"),
        ("HERE", &[("method", "PATCH"), ("body", "\u{e4}\t\\\"\n")], "6\n\n\u{e4}\t\\\"\n"),
        ("HERE", &[("body", "a"), ("headers", r#"["content-length: 1"]"#)], "Length: 1\n\na"),
        ("HERE", &[("body", "abc"), ("headers", r#"["Content-Length: 1"]"#)], ": 3\n\nabc"),
        ("HERE", &[("headers", r#"["Content-Length: 9"]"#)], "gzip\nConnection: close\n\n"),
        ("HERE", &[("headers", r#"["Content-Length: 0"]"#)], "Content-Length: 0\n"),
        ("HERE", &[("headers", r#"["Connection: Keep-Alive"]"#)], "gzip\nConnection: close\n\n"),
        ("HERE/a|{\"}<>\\^`\u{e4}", &[], "GET /a%7C%7B%22%7D%3C%3E%5C%5E%60%C3%A4 "),
        ("HERE/%2F[]!$&'()*+,;=:@~", &[], "GET /%2F[]!$&'()*+,;=:@~ "),
        ("app.localhost:PORT", &[], "Host: app.localhost:"),
    ] {
        let port = receiver.address.port().to_string();
        let url = format!("http://{url}").replace("HERE", "127.0.0.1:PORT").replace("PORT", &port);
        let found = exchange(&job(&url, keys), &[&receiver]);
        assert!(found.code == 0 && found.requests.concat().contains(wanted), "{url}: {found:?}");
    }
}

#[test]
fn a_redirect_keeps_the_method_by_its_status_and_the_credentials_for_their_server() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let other = Receiver::always(OK);
    let headers = ("headers", r#"["Cookie: c", "Content-Type: a/b"]"#);
    // The methods after a POST and a PUT.
    for (status, location, methods, is_same_server) in [
        (301, "../c", ["GET", "GET"], true),
        (302, "/c", ["GET", "GET"], true),
        (303, "/c", ["GET", "GET"], true),
        (307, "/a/../c", ["POST", "PUT"], true),
        (308, &format!("//{}/c", other.address), ["POST", "PUT"], false),
        (302, &format!("{}c", other.url()), ["GET", "GET"], false),
    ] {
        let moved = redirect(status, location);
        let first = Receiver::start(move |earlier, _| Close([&moved, OK][earlier.min(1)].into()));
        let url = format!("http://ann:x@{}/a/b", first.address);
        let with = |method| job(&url, &[("method", method), ("body", "{}"), headers]);
        for (input, method) in [with("POST"), with("PUT")].iter().zip(methods) {
            let found = exchange(input, &[&first, &other]);
            let [_, second] = &found.requests[..] else { panic!("{found:?}") };
            assert!(second.starts_with(&format!("{method} /c ")), "{status}: {second}");
            assert_eq!(second.ends_with("{}"), method != "GET", "{status}: {second}");
            let has_credentials = second.contains("Basic") || second.contains("Cookie");
            assert_eq!(has_credentials, is_same_server, "{location}: {second}");
            assert!(found.code == 0 && !found.output.contains("moved"), "{found:?}");
        }
    }
    let circle = Receiver::always(&redirect(307, "/"));
    let url = circle.url();
    for input in [job(&url, &[]), job(&url, &[("method", "PUT")])] {
        let found = exchange(&input, &[&circle]);
        assert_eq!((found.code, found.requests.len()), (47, 11));
    }
}

#[test]
fn the_wait_of_a_refusal_precedes_its_status() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let date = "Date: Sun, 06 Nov 1994 08:49:37 GMT\r\n";
    for (status, date, value, seconds) in [
        (429, "", "20", Some(20)),
        (503, "", "0.5", Some(1)),
        (503, "", &"9".repeat(400), Some(u32::MAX)),
        (429, date, "Sun, 06 Nov 1994 08:50:07 GMT", Some(30)),
        (429, date, "Sunday, 06-Nov-94 08:50:07 GMT", Some(30)),
        (429, date, "Sun Nov  6 08:50:07 1994", Some(30)),
        (429, date, "Mon, 6 nov 1994 08:50:07 +0000", Some(30)),
        (429, date, "Sun, 06-Nov-1994 08:50:07 UTC", Some(30)),
        (429, date, "Sun, 06 Nov 1994 08:50:07 CET", None),
        (429, "", "Sun, 06 Nov 1994 08:50:07 GMT", Some(0)),
        (429, "Date: no\r\n", "Fri, 01 Jan 9999 00:00:00 GMT", Some(u32::MAX)),
        (429, date, "Sun, 31 Nov 1994 08:50:07 GMT", None),
        (429, "", "-1", None),
        (429, "", "", None),
        (403, "", "20", Some(20)),
    ] {
        let response = format!("HTTP/1.1 {status} X\r\n{date}retry-after: {value}\r\n\r\nno");
        let line = seconds.map(|seconds| format!("\nRetry-After: {seconds}")).unwrap_or_default();
        check_response(Close(response.into()), 0, &format!("no{line}"), status);
    }
    let fake = "HTTP/1.1 103 X\r\nRetry-After: 1\r\n\r\nHTTP/1.1 429 X\r\n\r\n\nRetry-After: 9";
    check_response(Close(fake.into()), 0, "\nRetry-After: 9\n", 429);

    let receiver = Receiver::always("HTTP/1.1 429 X\r\nRetry-After: 5\r\n\r\nno");
    let found = exchange(&job(&receiver.url(), &[("expectBody", "^no$")]), &[]);
    assert_eq!(found.output, "no\nRetry-After: 5\nHTTP status 429\nexpectBody matches\n");
}

#[test]
fn a_head_may_be_larger_than_a_pipe() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let head =
        format!("HTTP/1.1 200 X\r\n{}\r\n", "A: bbbbbbbbbbbbbbbbbbbbbbbbb\r\n".repeat(3_000));
    let found = exchange(&job(&Receiver::always(&head).url(), &[("method", "HEAD")]), &[]);
    assert_eq!(found.output, head + "\nHTTP status 200\n");
}

#[test]
fn a_response_may_come_before_the_body_is_read() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}/", listener.local_addr().expect("it listens"));
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            client.read_exact(&mut [0]).expect("a request begins");
            client.write_all(OK.replace("200", "413").as_bytes()).expect("it is open");
        }
    });
    let found = exchange(&job(&url, &[("method", "POST"), ("body", &"x".repeat(32_000))]), &[]);
    assert_eq!((found.code, &*found.output), (0, "ok\nHTTP status 413\n"));
}

#[test]
fn a_name_whose_ipv6_address_is_dead_is_reached_by_ipv4() {
    if !has(&[Need::Program("curl"), Need::Privileges]) {
        return;
    }
    let receiver = Receiver::always(OK);
    let port = receiver.address.port();
    // A listener with a full queue is silent. On a host without IPv6, the address is dead anyway.
    let _silent = TcpListener::bind((Ipv6Addr::LOCALHOST, port)).map(|listener| {
        bellwether::sys::tcp::queue_up_to(0, &listener).expect("it listens");
        (TcpStream::connect((Ipv6Addr::LOCALHOST, port)), listener)
    });
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join("hosts"), "::1 app.test\n127.0.0.1 app.test\n").expect("room");
    fs::write(dir.path().join("nsswitch.conf"), "hosts: files\n").expect("room");
    let script = "for file in *; do /bin/mount --bind $file /etc/$file; done; exec \"$@\"";
    for (host, code, output) in
        [("app.test", 0, SUCCESS), ("other.test", 6, "curl: (6)\nHTTP status 000\n")]
    {
        for client in SENDERS {
            let mut command = isolated("/usr/bin/unshare");
            command.args(["-m", "/bin/sh", "-ec", script, "sh"]).arg(program()).current_dir(&dir);
            let found =
                client.send_through(command, &job(&format!("http://{host}:{port}"), &[]), &[]);
            assert_eq!(found, (code, output.to_owned()), "{client:?}");
        }
    }
}

#[test]
fn curl_gets_what_is_unusual_and_without_it_nothing_is_sent() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let receiver = Receiver::always(OK);
    let url = receiver.url();
    let chunked = [("headers", r#"["Transfer-Encoding: identity"]"#)];
    for (input, env, code_without_curl) in [
        (job(&url, &[]), &[("http_proxy", &*url)][..], 127),
        (job(&url, &[]) + "http1.0\n", &[], 4),
        (job(&url, &chunked), &[], 4),
        (job(&url.replace("127.0.0.1", "%6cocalhost"), &[]), &[], 3),
    ] {
        assert_eq!(HttpClient::BuiltIn.send(&input, env).0, code_without_curl, "{input}");
        for sender in WITH_FALLBACK {
            assert_eq!(sender.send(&input, env), (0, SUCCESS.into()), "{input}");
            let requests = receiver.take();
            assert_matches!(&requests[..], [only] if only.contains("curl/"));
        }
    }
    let file = tempfile::NamedTempFile::new().expect("a file");
    let to_file = Receiver::always(&redirect(302, &format!("file://{}", file.path().display())));
    assert_eq!(HttpClient::Either.send(&job(&to_file.url(), &[]), &[]).0, 1);
}
