//! What the agent does with the connections of a port for TLS.

use std::fs;
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::process::Stdio;

use bellwether::tls::Stream;
use bellwether_needs::{Need, has};
use serde_json::json;

use super::{DAY_S, Site, TOKEN, reload};
use crate::browser::driver::Browser;
use crate::common::{Agent, Certificate, DEADLINE, LOCAL, NOBODY, as_user, wait_until};

const CURL: &str = "curl -sS -m 20 --cacert tls.crt -w ' status %{http_code}'";

/// Sends a GET with the token on a connection that stays open, and returns the status and the body.
fn get(stream: &mut dyn Stream, path: &str) -> String {
    let head = format!("GET {path} HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {TOKEN}\r\n\r\n");
    stream.write_all(head.as_bytes()).expect("it is open");
    let mut reader = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert_ne!(reader.read_line(&mut head).expect("a response"), 0, "{head}");
    }
    let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: "));
    let mut body = vec![0; length.expect("a length").parse().expect("a number")];
    reader.read_exact(&mut body).expect("a body");
    format!("{} {}", &head[9..12], String::from_utf8_lossy(&body))
}

#[test]
fn curl_and_openssl_get_tls_1_2_and_1_3_and_nothing_else() {
    let Some(site) = Site::new() else { return };
    let mut agent = site.certificate.serves(Agent::builder()).start();
    let at = agent.address();
    let job = r#"--json '{"name": "a", "schedule": "@manually", "command": "true"}'"#;
    let openssl = format!(
        "printf 'GET /v1/jobs HTTP/1.0\\r\\nHost: a\\r\\n\\r\\n' | openssl s_client -connect {at} \
         -CAfile tls.crt -verify_return_error -ign_eof"
    );
    for (script, code, wanted) in [
        (format!("{CURL} --tlsv1.3 https://{at}/v1/jobs"), 0, "[] status 200"),
        (format!("{CURL} --tls-max 1.2 https://{at}/v1/jobs"), 0, "[] status 200"),
        (format!("{CURL} --http1.0 https://{at}/v1/jobs"), 0, "[] status 200"),
        (format!("{openssl} -tls1_2"), 0, "closed\n"),
        (format!("{openssl} -tls1_3 -sess_out session"), 0, "closed\n"),
        (format!("{openssl} -tls1_3 -sess_in session"), 0, "Reused, TLSv1.3"),
        (format!("{openssl} -groups X25519:P-256:P-384"), 0, "secp384r1"),
        (format!("{openssl} -groups X25519"), 0, "X25519"),
        (format!("{openssl} -tls1_1 -cipher DEFAULT@SECLEVEL=0"), 1, "alert"),
        (format!("{openssl} -tls1_2 -cipher ECDHE-ECDSA-AES128-SHA"), 1, "alert handshake failure"),
        (format!("{CURL} {job} http://{at}/v1/jobs"), 0, r#""https_required"} status 400"#),
        (format!("{CURL} {job} -H 'Origin: http://{at}' https://{at}/v1/jobs"), 0, "status 403"),
        (format!("{CURL} https://{at}/v1/jobs"), 0, "[] status 200"),
        (format!("{CURL} {job} -H 'Origin: https://{at}' https://{at}/v1/jobs"), 0, "status 201"),
    ] {
        site.check(&script, code, wanted);
    }
    agent.wait_for_log("a TLS connection has failed");
    let grants = agent.unix().get("/v1/audit/node?action=grant").expect(200).text();
    assert!(grants.contains("client-cert-auth"), "{grants}");
    if has(&[Need::Root]) {
        let stream = as_user(NOBODY, || TcpStream::connect(at)).expect("it listens");
        let stream = site.certificate.client(None).0.connect("127.0.0.1", Box::new(stream));
        assert!(get(&mut *stream.expect("a handshake"), "/v1/jobs").starts_with("401"));
    }
}

#[test]
fn each_kind_of_key_and_a_long_chain_work() {
    let Some(site) = Site::new() else { return };
    let agent = site.agent().start();
    let ask = format!("{} && {CURL} https://{}/health", reload(&agent), agent.address());
    let names: Vec<_> = (0..1_500).map(|number| format!("DNS:host-{number}.example.com")).collect();
    for options in [
        format!("{LOCAL} -newkey rsa:2048"),
        format!("{LOCAL} -newkey ed25519"),
        format!("{LOCAL} -newkey ec -pkeyopt ec_paramgen_curve:P-384 -days 20000"),
        format!("{LOCAL},{}", names.join(",")),
    ] {
        Certificate::new(site.path(), "tls", &options);
        site.check(&ask, 0, "status 200");
    }
    let root = Certificate::new(site.path(), "root", "");
    let middle = format!("-CA {} -CAkey {}", root.file, root.key);
    let middle = Certificate::new(site.path(), "middle", &middle);
    Certificate::new(site.path(), "tls", &format!("{LOCAL} {}", middle.issues()));
    let old_format = "openssl ec -in tls.key -out old.key && mv old.key tls.key";
    let ask = ask.replace("--cacert tls.crt", "--cacert root.crt");
    site.check(&format!("{old_format}; cat middle.crt >> tls.crt; {ask}"), 0, "status 200");
    let jobs = format!("bellwether jobs --addr https://{} --ca-file root.crt", agent.address());
    site.check(&jobs, 0, "");
}

#[test]
fn a_client_certificate_is_a_gate_before_the_token() {
    let Some(site) = Site::new() else { return };
    let dir = site.path();
    let ca = Certificate::new(dir, "ca", "");
    let other_ca = Certificate::new(dir, "other", "");
    let ann = Certificate::new(dir, "ann", &ca.issues());
    Certificate::new(dir, "eve", &other_ca.issues());
    Certificate::new(dir, "self", "");
    Certificate::new(dir, "web", &format!("{} -addext extendedKeyUsage=serverAuth", ca.issues()));
    Certificate::made_at(-9 * DAY_S, dir, "old", &format!("-days 2 {}", ca.issues()));
    Certificate::made_at(-9 * DAY_S, dir, "old-self", "-days 2");
    site.check("cat ca.crt self.crt old-self.crt > clients.crt", 0, "");
    let agent = site.agent().flag("--trusted-ca-file", &site.file("clients.crt")).start();
    let at = agent.address();
    let token = format!("-H 'Authorization: Bearer {TOKEN}'");
    site.check(&format!("chmod 644 tokens; {}", reload(&agent)), 1, "chmod 600");
    for (own, options, path, wanted) in [
        ("ann", &*token, "/v1/jobs", "[] status 200"),
        ("ann", &format!("{token} --tls-max 1.2"), "/v1/jobs", "[] status 200"),
        ("self", &token, "/v1/jobs", "[] status 200"),
        ("ann", "", "/v1/jobs", "status 401"),
        ("", &token, "/v1/jobs", "a client certificate is required"),
        ("", &format!("{token} --tls-max 1.2"), "/metrics", "status 403"),
        ("", "", "/ui/", "status 403"),
        ("", &token, "/health/../v1/jobs", "status 403"),
        ("", "-X POST", "/health", "status 403"),
        ("eve", &token, "/v1/jobs", "is not issued by a CA in the trusted-ca-file"),
        ("other", &token, "/v1/jobs", "is not issued by a CA in the trusted-ca-file"),
        ("old", &token, "/v1/jobs", "the client certificate expired at"),
        ("old-self", &token, "/v1/jobs", "the client certificate expired at"),
        ("web", &token, "/v1/jobs", "the client certificate is not accepted"),
        ("", "", "/health", "status 200"),
        ("eve", "-I", "/ready", "status 200"),
        ("", &token, "/ready", "the token file has an error"),
        ("ann", &token, "/ready", "chmod 600"),
    ] {
        let own = if own.is_empty() { "" } else { &format!("--cert {own}.crt --key {own}.key") };
        site.check(&format!("{CURL} --path-as-is {own} {options} https://{at}{path}"), 0, wanted);
    }

    let refusals = agent.unix().get("/v1/audit/refusals").expect(200).text();
    assert!(refusals.contains(r#""request":"GET /metrics","status":403"#), "{refusals}");
    let node = agent.unix().get("/v1/audit/node?action=grant").expect(200).text();
    assert!(node.contains(r#""name":"client "#), "{node}");

    let mut without = site.certificate.client(None).connect(at).expect("a handshake");
    assert!(get(&mut *without, "/health").starts_with("200"));
    assert!(get(&mut *without, "/v1/members").starts_with("403"), "/health opens no gate");
    let mut open = site.certificate.client(Some(&ann)).connect(at).expect("a handshake");
    site.check(&format!("chmod 600 tokens; {}", reload(&agent)), 0, "reloaded");
    assert!(get(&mut *open, "/v1/members").starts_with("200"));
    let uploads = ["/v1/jobs", "/v1/restore"].map(|path| {
        let mut upload = site.certificate.client(Some(&ann)).connect(at).expect("a handshake");
        let head = format!(
            "POST {path} HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {TOKEN}\r\n\
             Content-Length: 99\r\n\r\n"
        );
        assert!(get(&mut *upload, "/v1/members").starts_with("200"));
        upload.write_all(head.as_bytes()).expect("it is open");
        upload
    });
    assert!(get(&mut *open, "/v1/members").starts_with("200"));
    site.check(&format!("cp other.crt clients.crt; {}", reload(&agent)), 0, "reloaded");
    for mut upload in uploads {
        let mut status = [0; 12];
        upload.read_exact(&mut status).expect("a response before the body");
        assert_eq!(&status, b"HTTP/1.1 403");
    }
    assert!(get(&mut *open, "/v1/members").contains("is not issued by a CA"));
    let eve = format!("{CURL} --cert eve.crt --key eve.key {token} https://{at}/v1/jobs");
    site.check(&eve, 0, "[] status 200");
}

#[test]
fn large_bodies_and_followed_output_arrive_whole() {
    let Some(site) = Site::new() else { return };
    let agent = site.agent().start();
    let at = agent.address();
    let gate = site.file("gate");
    let waits = format!("echo first; until [ -e {gate} ]; do sleep 0.05; done; seq 900000");
    let job = json!({"name": "waits", "schedule": "@manually", "shell": true, "command": waits});
    site.write("jobs.json", &(" ".repeat(6 << 20) + &json!([job]).to_string()));
    let remote = format!("export BELLWETHER_ADDR=https://{at} BELLWETHER_CA_FILE=tls.crt;");
    site.write("wrong", "bw_wrong");
    let restore = "bellwether restore jobs.json";
    site.check(
        &format!("{remote} BELLWETHER_TOKEN_FILE=wrong {restore}"),
        1,
        "the token is not in",
    );
    site.check(&format!("{remote} {restore}"), 0, "");
    site.check(&format!("{remote} cat jobs.json | bellwether restore -"), 0, "");

    let mut run = site.shell(&format!("{remote} exec bellwether run waits --follow"));
    let mut run = run.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("it starts");
    let mut reader = BufReader::new(run.stdout.take().expect("a pipe"));
    let mut output = String::new();
    reader.read_line(&mut output).expect("text");
    assert_eq!(output, "first\n");
    fs::write(gate, "").expect("room");
    // Nobody reads meanwhile, so the sockets fill up.
    let id = wait_until(DEADLINE, "the run has ended", || {
        let runs = agent.unix().get("/v1/jobs/waits/executions").json();
        if runs[0]["state"] != "succeeded" {
            return None;
        }
        runs[0]["id"].as_str().map(str::to_owned)
    });
    reader.read_to_string(&mut output).expect("text");
    let whole: String = (1..=900_000).map(|number| format!("{number}\n")).collect();
    assert!(output == format!("first\n{whole}") && run.wait().expect("it ends").success());

    // Requests that are decrypted at once wait behind long responses, and no event reports them.
    let request = |path: &str, more: &str| {
        format!("GET {path} HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {TOKEN}\r\n{more}\r\n")
    };
    let requests = request(&format!("/v1/jobs/waits/executions/{id}/output"), "")
        + &request("/v1/jobs/waits", "").repeat(400)
        + &request("/ui/style.css", "Connection: close\r\n");
    let mut stream = site.certificate.client(None).connect(at).expect("a handshake");
    stream.write_all(requests.as_bytes()).expect("it is open");
    let mut responses = String::new();
    stream.read_to_string(&mut responses).expect("they end with close_notify");
    assert_eq!(responses.matches("HTTP/1.1 200 OK").count(), 402);
    assert!(responses.ends_with(include_str!("../../../ui/style.css")));
}

#[test]
fn stalled_handshakes_give_way_and_cannot_hoard_memory() {
    let Some(site) = Site::new() else { return };
    // The beginning of a ClientHello of 65,000 bytes, in records of the largest size.
    let mut hello = [&[22, 3, 1, 0x40, 0][..], &[0; 0x4000]].concat().repeat(3);
    hello[5..9].copy_from_slice(&[1, 0, 0xfd, 0xe8]);
    for (connections_max, count, sent) in [("8", 20, &hello[..3]), ("4096", 400, &hello)] {
        let agent = site.agent().flag("--max-connections", connections_max).start();
        let stall = |_| {
            let mut stream = TcpStream::connect(agent.address()).expect("it listens");
            // The agent may have closed it already.
            let _ = stream.write_all(sent);
            stream.set_nonblocking(true).expect("it is a socket");
            stream
        };
        let stalled: Vec<_> = (0..count).map(stall).collect();
        let is_closed = |stream: &TcpStream| {
            !stream.peek(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
        };
        wait_until(DEADLINE / 4, "one is closed", || stalled.iter().any(is_closed).then_some(()));
        site.check(&format!("{CURL} https://{}/ready", agent.address()), 0, "status 200");
        assert!(!stalled.iter().all(is_closed));
    }
}

#[test]
fn chromium_shows_the_dashboard_and_changes_a_job() {
    let Some(browser) = Browser::start() else { return };
    let Some(site) = Site::new() else { return };
    let agent = site.certificate.serves(Agent::builder()).start();
    let tab = browser.tab();
    // As a user does who confirms the warning about a self-signed certificate.
    tab.call("Security.setIgnoreCertificateErrors", json!({"ignore": true}));
    tab.load(&format!("https://{}/#/new", agent.address()));
    tab.wait("document.activeElement.name === 'name'");
    for (name, text) in [("name", "hello"), ("schedule", "@daily"), ("command", "true")] {
        tab.focus(&format!("[name={name}]"));
        tab.write(text);
    }
    tab.focus("form button:not([type=button])");
    tab.press("Enter");
    tab.wait("location.hash === '#/jobs/hello' && location.protocol === 'https:'");
    agent.unix().get("/v1/jobs/hello").expect(200);
}
