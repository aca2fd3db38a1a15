//! The scripts in packaging/notify, and the programs that an agent starts for notices, with real
//! servers on this host.

mod alertmanager;
mod healthchecks;
pub(crate) mod incidents;
mod outages;
pub(crate) mod outputs;
mod settings;

use crate::common::server::read_request;
use crate::common::{Agent, DEADLINE, isolated, wait_until, write_program};
use bellwether_needs::{Need, has};
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener};
use std::process::{Output, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::thread;

/// The head and the body of a request.
type Request = (String, String);

const OK: &str = "200 OK\r\nContent-Length: 0";

/// Starts a server that accepts every request, and passes it on.
pub(crate) fn serve() -> (SocketAddr, Receiver<Request>) {
    serve_with(&[])
}

/// Starts a server that gives these answers first, and then accepts every request.
fn serve_with(answers: &'static [&'static str]) -> (SocketAddr, Receiver<Request>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    let (sender, requests) = channel();
    thread::spawn(move || {
        let mut answers = answers.iter().chain(std::iter::repeat(&OK));
        for client in listener.incoming().flatten() {
            let Ok((head, body)) = read_request(&client) else { continue };
            let body = String::from_utf8(body).expect("UTF-8");
            // The test may be over.
            let answer = answers.next().expect("they never end");
            if !answer.is_empty() {
                let (head, body) = answer.split_once("\r\n\r\n").unwrap_or((answer, ""));
                let _ = write!(&client, "HTTP/1.1 {head}\r\nConnection: close\r\n\r\n{body}");
            }
            let _ = sender.send((head, body));
        }
    });
    (address, requests)
}

/// Starts a mail server, and passes on what clients send in each connection. It rejects addresses
/// with the word `gone`, and defers those with `grey` that are not the first.
fn serve_mail() -> (SocketAddr, Receiver<String>) {
    serve_mail_with("250 AUTH GSSAPI NTLM CRAM-MD5 PLAIN")
}

/// The same with this `offer` of methods to log in, of which only the last one works.
fn serve_mail_with(offer: &'static str) -> (SocketAddr, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    let (sender, mails) = channel();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let mut said = String::new();
            let mut in_data = false;
            let reply = |text: &str| (&client).write_all(format!("{text}\r\n").as_bytes());
            let _ = reply("220 here");
            for line in BufReader::new(&client).lines().map_while(Result::ok) {
                said += &format!("{line}\n");
                let answer = match &line[..line.len().min(4)] {
                    "." if in_data => "250 taken",
                    _ if in_data => continue,
                    "DATA" => "354 go on",
                    "EHLO" => offer,
                    "AUTH" if !offer.ends_with(&line[4..]) => "535 not this way",
                    "RCPT" if line.contains("gone") => "550 no such user",
                    "RCPT" if line.contains("grey") && said.matches("RCPT").count() > 1 => {
                        "450 later"
                    }
                    "AUTH" => "334 ",
                    "QUIT" => "221 bye",
                    _ if said.contains("AUTH") && !said.contains("MAIL") => "235 welcome",
                    _ => "250 fine",
                };
                in_data = answer.starts_with("354");
                let _ = reply(answer);
            }
            let _ = sender.send(said);
        }
    });
    (address, mails)
}

/// Runs a script with the options in `config` and the notice `json`, which it must deliver.
fn run_script(name: &str, config: &str, json: &Value) {
    let output = output_of(name, config, json);
    assert!(output.status.success(), "{name}: {output:?}");
}

/// Runs a script, whose name an option may follow, to its end.
fn output_of(words: &str, config: &str, json: &Value) -> Output {
    let mut words = words.split(' ');
    let name = words.next().expect("a name");
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("options");
    fs::write(&file, config).expect("a file");
    let script = format!("{}/packaging/notify/{name}", env!("CARGO_MANIFEST_DIR"));
    let mut child = isolated(script)
        .args(words)
        .arg(&file)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the script runs");
    let mut input = child.stdin.take().expect("an input");
    input.write_all(format!("{json}\n").as_bytes()).expect("the script reads");
    drop(input);
    child.wait_with_output().expect("the script ends")
}

fn notice(event: &str, job_name: &str, text: &str) -> Value {
    json!({
        "id": "17-00000000000000c5", "event": event, "job_name": job_name,
        "text": text, "text_without_output": text,
        "since": "2026-12-17T03:31:00Z", "url": "http://a.example/ui/#/", "cluster": "c5",
        "execution": { "output": "no space\n\"left\"" },
    })
}

#[test]
fn each_script_sends_what_its_service_wants() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    let text = "a \"b\" \\ <!channel> & @/etc/passwd é";
    let summary = json!({
        "id": "18-00000000000000c5", "event": "summary", "cluster": "c5", "url": "",
        "text": text, "text_without_output": text,
        "jobs": [notice("failure", "Backup.1", text), notice("recovery", "b", "b works again.")],
    });
    let escaped = r#"{"text":"a \"b\" \\ &lt;!channel&gt; &amp; @/etc/passwd é","mrkdwn":false}"#;
    let long = "я".repeat(3_000);
    let failure = notice("failure", "backup", text);
    for (script, path, json, wanted) in [
        ("slack", "/hook", &failure, vec![("POST /hook ", escaped)]),
        ("slack", "/hook", &summary, vec![("POST /hook ", escaped)]),
        ("ntfy", "/topic", &failure, vec![("POST /topic ", text)]),
        // A longer text would become an attachment.
        ("ntfy", "/topic", &notice("late", "a", &long), vec![("POST /topic ", &long[..2_000])]),
        (
            "matrix",
            "/send/m.room.message",
            &failure,
            vec![(
                "PUT /send/m.room.message/17-00000000000000c5 ",
                r#""body":"a \"b\" \\ <!channel> & @/etc/passwd é","m.mentions":{}}"#,
            )],
        ),
        ("healthchecks", "/key", &failure, vec![("POST /key/backup/fail?create=1 ", text)]),
        (
            "healthchecks",
            "/key",
            &summary,
            vec![
                ("POST /key/backup-1-1216868416/fail?create=1 ", text),
                ("POST /key/b?create=1 ", "b works again."),
            ],
        ),
        (
            "healthchecks",
            "/key",
            &notice("test", "отчёт", text),
            vec![("POST /key/-d0-be-d1-82-d1-87-d1-91-d1-82-1140219259/log?create=1 ", text)],
        ),
        ("healthchecks", "/k", &notice("output", "a", text), vec![("POST /k/a/log?", text)]),
        ("healthchecks", "/k", &notice("resolved", "a", text), vec![("POST /k/a/log?", text)]),
        ("alertmanager", "/api/v2/alerts", &summary, vec![("POST /api/v2/alerts ", "b works")]),
    ] {
        let (address, requests) = serve();
        let token = "header = \"Authorization: Bearer secret\"";
        run_script(script, &format!("url = \"http://{address}{path}\"\n{token}\n"), json);
        for (line, part) in wanted {
            let (head, body) = requests.recv_timeout(DEADLINE).expect("a request");
            assert!(head.starts_with(line), "{script}: {head}");
            assert!(body.contains(part), "{script}: {body}");
            let has_token = head.contains("Authorization: Bearer secret");
            assert!(has_token || script == "healthchecks", "{script}: {head}");
            assert!(script != "ntfy" || body.len() <= 4_096, "{}", body.len());
        }
    }
}

#[test]
fn a_script_sends_output_only_on_request() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    let mut failure = notice("failure", "a", "failed: hush");
    failure["text_without_output"] = "failed".into();
    failure["execution"]["output"] = "hush".into();
    failure["url"] = "".into();
    let mut summary = failure.clone();
    summary["jobs"] = json!([failure]);
    for (option, mail_text) in [("", "failed\n\n"), (" --with-output", "failed: hush\n\nhush\n\n")]
    {
        for script in ["slack", "ntfy", "matrix", "healthchecks", "alertmanager"] {
            for json in [&failure, &summary] {
                let (address, requests) = serve();
                let config = format!("url = \"http://{address}/a\"\n");
                run_script(&format!("{script}{option}"), &config, json);
                let (_, body) = requests.recv_timeout(DEADLINE).expect("a request");
                assert!(body.contains("failed"), "{script}{option}: {body}");
                assert_eq!(body.contains("hush"), !option.is_empty(), "{script}{option}: {body}");
            }
        }
        let (address, mails) = serve_mail();
        let config = format!("url = \"smtp://{address}\"\nmail-rcpt = \"ann@a.example\"\n");
        run_script(&format!("mail{option}"), &config, &failure);
        let mail = mails.recv_timeout(DEADLINE).expect("a mail");
        let encoded = bellwether::text::to_base64(mail_text.as_bytes());
        assert!(mail.contains(&format!("\n\n{encoded}\n")), "{option}: {mail}");
    }
}

#[test]
fn a_standalone_failure_fires_for_an_hour_beside_the_alert_of_its_job() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    let (address, requests) = serve();
    let mut failure = notice("failure", "a", "x");
    failure["standalone"] = true.into();
    run_script("alertmanager", &format!("url = \"http://{address}/\"\n"), &failure);
    let (_, body) = requests.recv_timeout(DEADLINE).expect("a request");
    let alerts: Value = serde_json::from_str(&body).expect("JSON");
    assert_eq!(alerts[0]["labels"]["alertname"], "BellwetherRunFailed");
    let end: jiff::Timestamp =
        alerts[0]["endsAt"].as_str().expect("a text").parse().expect("a time");
    let seconds = end.as_second() - jiff::Timestamp::now().as_second();
    assert!((3_000..=3_600).contains(&seconds), "{alerts}");
}

/// The agent tries again only if the script fails. A redirection delivers nothing.
#[test]
fn each_script_fails_if_its_service_does_not_take_the_notice() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    for script in ["slack", "ntfy", "matrix", "healthchecks", "alertmanager"] {
        let (address, _requests) = serve_with(&[
            "429 Too Many Requests\r\n\r\nslow down",
            "301 Moved Permanently\r\nLocation: /\r\nContent-Length: 0",
        ]);
        let config = format!("url = \"http://{address}/x\"\n");
        for (reason, body) in [("error: 429", "slow down"), ("redirects", "")] {
            let output = output_of(script, &config, &notice("failure", "backup", "x"));
            let said = String::from_utf8_lossy(&output.stderr);
            assert!(!output.status.success() && said.contains(reason), "{script}: {output:?}");
            if script == "healthchecks" {
                assert!(said.trim_end().ends_with(body), "{said}");
            } else {
                assert_eq!(output.stdout, body.as_bytes(), "{script}");
            }
        }
    }
}

#[test]
fn a_script_fails_if_the_first_of_two_addresses_fails() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    for script in ["slack", "ntfy", "matrix", "alertmanager"] {
        let (bad, _requests) = serve_with(&["503 No\r\nContent-Length: 0"]);
        let (good, _requests) = serve();
        let config = format!("url = \"http://{bad}/x\"\nurl = \"http://{good}/x\"\n");
        let output = output_of(script, &config, &notice("failure", "backup", "x"));
        assert!(!output.status.success(), "{script}: {output:?}");
    }
}

#[test]
fn a_refused_check_holds_up_no_other() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    const GONE: &str = "404 Not Found\r\n\r\nnot found";
    let summary = json!({"jobs": [notice("success", "a", "x"), notice("failure", "b", "x")]});
    for (answers, is_done, is_set_aside) in [
        (&[GONE][..], true, false),
        (&[GONE, GONE], false, true),
        (&[GONE, "503 No"], false, false),
    ] {
        let (address, requests) = serve_with(answers);
        let output = output_of("healthchecks", &format!("url = \"http://{address}\"\n"), &summary);
        assert_eq!(output.status.success(), is_done, "{output:?}");
        let last = b"\nset aside: b: error: 404: not found\n";
        assert_eq!(output.stderr.ends_with(last), is_set_aside, "{output:?}");
        assert!(output.stderr.starts_with(b"not delivered: a: error: 404: not found\n"));
        for wanted in ["POST /a?", "POST /b/fail?"] {
            assert!(requests.recv_timeout(DEADLINE).expect("a request").0.starts_with(wanted));
        }
    }
}

#[test]
fn jobs_with_similar_names_have_their_own_checks() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    let long = "я".repeat(17);
    let names = ["db.backup", "db-backup", "DB-backup", &format!("{long}1"), &format!("{long}2")];
    let summary = json!({"jobs": names.map(|name| notice("success", name, "x"))});
    for (plain, wanted) in [(false, 5), (true, 2)] {
        let (address, requests) = serve();
        let config = format!("url = \"http://{address}\"\nplain-slugs = \"{plain}\"\n");
        run_script("healthchecks", &config, &summary);
        let mut slugs = std::collections::BTreeSet::new();
        for _ in names {
            let (head, _) = requests.recv_timeout(DEADLINE).expect("a request");
            slugs.extend(head.split(['/', '?']).nth(1).map(str::to_owned));
        }
        assert_eq!(slugs.len(), wanted, "{slugs:?}");
        assert!(slugs.contains("db-backup") && slugs.iter().all(|slug| slug.len() <= 100));
    }
}

#[test]
fn a_mail_server_with_only_cram_md5_gets_the_mail() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    let (address, mails) = serve_mail_with("250 AUTH CRAM-MD5");
    let config = format!("url = smtp://{address}\nuser = a:b\nmail-rcpt = \"ann@a.example\"\n");
    run_script("mail", &config, &notice("failure", "a", "x"));
    let password = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&password, "secret\n").expect("a password");
    let agent = Agent::builder()
        .flag("--mail-host", "127.0.0.1")
        .flag("--mail-port", &address.port().to_string())
        .flag("--mail-username", "ann")
        .flag("--mail-password-file", &password.path().display().to_string())
        .flag("--notify-mail", "ann@a.example")
        .start();
    let job = json!({"name": "a", "schedule": "@manually", "command": "false"});
    agent.post("/v1/jobs?runoncreate=true", &job).expect(201);
    for is_sent in [false, true, false, true] {
        let said = mails.recv_timeout(DEADLINE).expect("a connection");
        assert_eq!(said.contains("\nSubject: "), is_sent, "{said}");
    }
}

/// The worst notice comes first in a summary, and not the oldest.
#[test]
fn a_check_learns_only_the_last_thing_that_has_happened() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    let at = |event: &str, minute: u32| {
        let mut notice = notice(event, "backup", event);
        notice["execution"]["finished_at"] = format!("2026-12-17T04:{minute}:00Z").into();
        notice
    };
    let mut elsewhere = at("success", 20);
    elsewhere["alert_open"] = true.into();
    for (jobs, last) in [
        ([at("failure", 20), at("success", 10)], "/fail"),
        ([at("failure", 10), at("success", 20)], ""),
        // It has worked since, although its trouble began before.
        ([at("missed", 10), at("recovery", 20)], ""),
        // What sets no check up or down hides nothing.
        ([at("failure", 10), at("start", 20)], "/fail"),
        ([at("success", 10), at("output", 20)], ""),
        ([at("failure", 10), elsewhere], "/fail"),
    ] {
        let (address, requests) = serve();
        let summary = json!({ "id": "1-c5", "event": "summary", "jobs": jobs });
        let config = format!("url = \"http://{address}/key\"\n");
        run_script("healthchecks", &config, &summary);
        run_script("healthchecks", &config, &notice("test", "next", "x"));
        for wanted in [&format!("backup{last}"), "next/log"] {
            let (head, _) = requests.recv_timeout(DEADLINE).expect("a request");
            assert!(head.starts_with(&format!("POST /key/{wanted}?create=1 ")), "{wanted}: {head}");
        }
    }
}

#[test]
fn with_a_key_a_check_expects_the_next_success_when_the_job_is_due() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    let (address, requests) = serve();
    let config = format!(
        "url = \"http://{address}/key\"\napi-url = \"http://{address}/api\"\napi-key = \"k\"\n"
    );
    let now = std::time::UNIX_EPOCH.elapsed().expect("a time").as_millis() as i64;
    let week = bellwether::cron::civil::format_utc(bellwether::time::Wall(now + 604_800_000));
    for (event, next, wanted) in [
        ("failure", json!(week), None),
        ("success", json!(null), None),
        ("success", json!(week), Some(611_900..=612_000)),
        ("recovery", json!("2001-01-01T00:00:00+00:00"), Some(60..=60)),
        ("success", json!("2999-01-01T00:00:00Z"), Some(31_536_000..=31_536_000)),
    ] {
        let mut notice = notice(event, "backup", "x");
        notice["next"] = next;
        notice["execution"]["duration_ms"] = 7_200_000.into();
        run_script("healthchecks", &config, &notice);
        let (head, _) = requests.recv_timeout(DEADLINE).expect("a request");
        assert!(head.starts_with("POST /key/backup") && !head.contains("X-Api-Key"), "{head}");
        let Some(wanted) = wanted else { continue };
        let (head, body) = requests.recv_timeout(DEADLINE).expect("a request");
        assert!(head.starts_with("POST /api ") && head.contains("X-Api-Key: k\r"), "{head}");
        let body: Value = serde_json::from_str(&body).expect("JSON");
        assert_eq!((&body["slug"], &body["unique"]), (&json!("backup"), &json!(["slug"])));
        assert!(wanted.contains(&body["timeout"].as_i64().expect("a number")), "{body}");
    }
}

#[test]
fn alertmanager_learns_which_trouble_is_over() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    let (address, requests) = serve();
    let config = format!("url = \"http://{address}/\"\n");
    let mut ends = Vec::new();
    for event in ["failure", "recovery", "start", "output", "test"] {
        run_script("alertmanager", &config, &notice(event, "backup", "x"));
        let (_, body) = requests.recv_timeout(DEADLINE).expect("a request");
        let alerts: Vec<Value> = serde_json::from_str(&body).expect("JSON");
        ends.extend(alerts.first().map(|alert| {
            // A test must not end the alert of a job that is in trouble.
            let name = if event == "test" { "BellwetherTest" } else { "BellwetherJobInTrouble" };
            assert_eq!(alert["labels"]["alertname"], name);
            alert["endsAt"].as_str().expect("a time").to_owned()
        }));
    }
    assert!(ends.len() == 3 && ends[0] > ends[2] && ends[2] > ends[1], "{ends:?}");
}

#[test]
fn a_node_has_an_alert_of_its_own_but_no_check() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    let (address, requests) = serve();
    let config = format!("url = \"http://{address}/key\"\n");
    let mut alerts = Vec::new();
    for event in ["node_failure", "node_recovery"] {
        let mut notice = notice(event, "", "x");
        notice["node_name"] = "w1".into();
        run_script("healthchecks", &config, &notice);
        run_script("alertmanager", &config, &notice);
        let (head, body) = requests.recv_timeout(DEADLINE).expect("a request");
        assert!(head.starts_with("POST /key "), "{head}");
        alerts.extend(serde_json::from_str::<Vec<Value>>(&body).expect("JSON"));
    }
    assert_eq!(alerts[0]["labels"], alerts[1]["labels"]);
    assert_eq!(alerts[0]["labels"]["alertname"], "BellwetherNodeFailed");
    assert_eq!(alerts[0]["labels"]["node_name"], "w1");
    assert!(alerts[0]["endsAt"].as_str() > alerts[1]["endsAt"].as_str(), "{alerts:?}");
}

#[test]
fn a_standing_problem_has_an_alert_of_its_own_but_no_check() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    let (address, requests) = serve();
    let config = format!("url = \"http://{address}/key\"\n");
    let mut alerts = Vec::new();
    for event in ["problem", "problem_recovery"] {
        let mut notice = notice(event, "", "x");
        notice["problem"] = json!({"id": "7f", "kind": "user_refused", "nodes": [event]});
        run_script("healthchecks", &config, &notice);
        run_script("alertmanager", &config, &notice);
        let (head, body) = requests.recv_timeout(DEADLINE).expect("a request");
        assert!(head.starts_with("POST /key "), "{head}");
        alerts.extend(serde_json::from_str::<Vec<Value>>(&body).expect("JSON"));
    }
    assert_eq!(alerts[0]["labels"], alerts[1]["labels"]);
    assert_eq!(alerts[0]["labels"]["alertname"], "BellwetherStandingProblem");
    assert_eq!(alerts[0]["labels"]["problem"], "7f");
    assert!(alerts[0]["endsAt"].as_str() > alerts[1]["endsAt"].as_str(), "{alerts:?}");
}

#[test]
fn the_script_for_mails_sends_a_whole_mail() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    let (address, mails) = serve_mail();
    let config = format!(
        "url = \"smtp://{address}\"\nuser = \"ann:secret\"\nmail-from = \"cron@a.example\"\n\
         mail-rcpt = \"ann@a.example\"\nmail-rcpt = \"gone@a.example\"\n\
         mail-rcpt = \"bob@a.example\"\n"
    );
    let output = output_of("mail", &config, &notice("failure", "backup", "backup failed."));
    let said = (output.status.code(), String::from_utf8_lossy(&output.stdout));
    assert_eq!(said, (Some(0), "not delivered: gone@a.example: 550 no such user\n".into()));
    let mail = mails.recv_timeout(DEADLINE).expect("a mail");
    for wanted in [
        "RCPT TO:<bob@a.example>",
        "\nFrom: cron@a.example\nTo: ann@a.example,gone@a.example,bob@a.example\n",
        "\nSubject: =?UTF-8?B?YmFja3VwIGZhaWw=?=\n =?UTF-8?B?ZWQu?=\nMessage-ID: <notice.17-",
        "\nDate: ",
    ] {
        assert!(mail.contains(wanted), "{wanted}: {mail}");
    }
}

#[test]
fn an_agent_tells_of_a_failure_by_mail_and_by_webhook() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let (hook, requests) = serve();
    let (server, mails) = serve_mail();
    let mut password = tempfile::NamedTempFile::new().expect("a file");
    password.write_all(b"old\n").expect("a password");
    let mut agent = Agent::builder()
        .flag("--notify-webhook", &format!("http://{hook}/hook"))
        .flag("--notify-mail", "ann@a.example, owner_email")
        .flag("--mail-host", &server.to_string())
        .flag("--mail-username", "ann")
        .flag("--mail-password-file", &password.path().display().to_string())
        .start();
    fs::write(&password, "secret\n").expect("another password");
    agent.signal(libc::SIGHUP);
    agent.wait_for_log("the mail password was read again");
    let job = json!({
        "name": "backup", "schedule": "@manually", "shell": true, "note": "Call Ann.",
        "command": "echo 'no \"space\"'; exit 3", "owner_email": "bob@a.example",
    });
    agent.post("/v1/jobs?runoncreate=true", &job).expect(201);
    let (head, body) = requests.recv_timeout(DEADLINE).expect("a request");
    assert!(head.starts_with("POST /hook ") && head.contains("\r\nIdempotency-Key: "), "{head}");
    let body: Value = serde_json::from_str(&body).expect("JSON");
    assert_eq!((&body["event"], &body["job_name"]), (&"failure".into(), &"backup".into()));
    assert_eq!(body["execution"]["output"], "no \"space\"\n");
    let mail = mails.recv_timeout(DEADLINE).expect("a mail");
    for wanted in [
        // In base64: ann and secret, with a NUL before each.
        "\nAGFubgBzZWNyZXQ=\n",
        "RCPT TO:<bob@a.example>",
        "\nTo: ann@a.example, bob@a.example\n",
        "\nSubject: [failing] backup on ",
        "\n  no \"space\"\n",
        "\n  Call Ann.\n",
    ] {
        assert!(mail.contains(wanted), "{wanted}: {mail}");
    }
}

#[test]
fn a_rejected_address_harms_no_other_and_is_named() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let (server, mails) = serve_mail();
    let mut agent = Agent::builder()
        .flag("--mail-host", &server.to_string())
        .flag("--mail-from", "Cron <cron@a.example>")
        .start();
    let job = |name: &str, to: &str| {
        json!({
            "name": name, "schedule": "@manually", "command": "false", "owner_email": to,
        })
    };
    let both = job("both", "gone@a.example, Ann <ann@a.example>");
    agent.post("/v1/jobs?runoncreate=true", &both).expect(201);
    let mail = mails.recv_timeout(DEADLINE).expect("a mail");
    for wanted in [
        "\nMAIL FROM:<cron@a.example>",
        "\nRCPT TO:<ann@a.example>\nDATA\n",
        "\nFrom: Cron <cron@a.example>\n",
    ] {
        assert!(mail.contains(wanted), "{wanted}: {mail}");
    }
    let rejected = "gone@a.example: 550 no such user";
    let line = agent.wait_for_log("has not reached all its addresses");
    assert!(line.contains(rejected), "{line}");
    let stored = agent.post("/v1/jobs", job("alone", "the team, gone@a.example")).expect(201);
    let warning = "owner_email: has an invalid mail address; write ann@example.org";
    assert_eq!(stored.json()["warnings"], json!([warning]));
    for (name, others) in [("both", true), ("alone", false)] {
        let tested = agent.post(&format!("/v1/jobs/{name}/notify-test"), "").expect(200).json();
        let reason = tested[0]["reason"].as_str().expect("a reason");
        assert!(tested[0]["delivered"] == false && reason.contains(rejected), "{tested}");
        assert_eq!(reason.ends_with("the others have got it"), others, "{tested}");
    }
}

#[test]
fn a_deferred_address_gets_the_mail_later() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let (server, mails) = serve_mail();
    let agent = Agent::builder().flag("--mail-host", &server.to_string()).start();
    let to = "ann@a.example, grey@a.example";
    let job = json!({"name": "a", "schedule": "@manually", "command": "false", "owner_email": to});
    agent.post("/v1/jobs?runoncreate=true", &job).expect(201);
    let [_, mail] = [(); 2].map(|()| mails.recv_timeout(DEADLINE).expect("a mail"));
    assert!(mail.contains("RCPT TO:<grey@a.example>\nDATA") && !mail.contains("ann@"), "{mail}");
    assert!(mail.contains("\nSubject: [failing] a on "), "{mail}");
}

#[test]
fn an_agent_mails_through_sendmail_and_sends_heartbeats() {
    let dir = tempfile::tempdir().expect("a directory");
    let mail = dir.path().join("mail");
    let beat = dir.path().join("beat");
    let sendmail = dir.path().join("sendmail");
    // The file appears as a whole.
    let script = "#!/bin/sh\ncat >\"$0.new\" && echo \"$*\" >>\"$0.new\" && mv \"$0.new\" ";
    write_program(&sendmail, &format!("{script}'{}'\n", mail.display()));
    let path = std::env::var("PATH").expect("a path");
    let path = format!("{}:{path}", dir.path().display());
    let agent = Agent::builder()
        .env("PATH", &path)
        .flag("--notify-mail", "ann@a.example")
        .flag("--heartbeat", &format!("touch '{}'", beat.display()))
        .start();
    let job = json!({ "name": "backup", "schedule": "@manually", "command": "false" });
    agent.post("/v1/jobs?runoncreate=true", &job).expect(201);
    let mail = wait_until(DEADLINE, "a mail is there", || fs::read_to_string(&mail).ok());
    assert!(mail.starts_with("To: ann@a.example\nSubject: [failing] backup on "), "{mail}");
    assert!(mail.ends_with("\n-i -t\n"), "{mail}");
    wait_until(DEADLINE, "a heartbeat was sent", || beat.exists().then_some(()));
}

#[test]
fn dkrons_webhooks_get_the_facts_of_each_run() {
    let (hook, requests) = serve();
    let agent = Agent::builder()
        .flag("--pre-webhook-endpoint", &format!("http://{hook}/pre"))
        .flag("--pre-webhook-payload", "start {{.JobName}}")
        .flag("--webhook-endpoint", &format!("http://{hook}/post"))
        .flag("--webhook-payload", "end {{.JobName}} {{.Success}} {{.Output}}")
        .start();
    let runs = [("a", "false"), ("b", "false"), ("c", "true")];
    for (name, result) in runs {
        let command = format!("printf out-{name}; {result}");
        let job =
            json!({ "name": name, "schedule": "@manually", "command": command, "shell": true });
        agent.post("/v1/jobs?runoncreate=true", &job).expect(201);
    }
    let next = |_| requests.recv_timeout(DEADLINE).expect("a request").1;
    let bodies: Vec<String> = (0..2 * runs.len()).map(next).collect();
    for (name, result) in runs {
        let place = |wanted: String| bodies.iter().position(|body| *body == wanted);
        let start = place(format!("start {name}"));
        let end = place(format!("end {name} {result} out-{name}"));
        assert!(start.is_some() && start < end, "{name}: {bodies:?}");
    }
}

#[test]
fn the_output_of_each_run_is_mailed_and_a_missing_program_is_a_warning() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let mails = dir.path().join("mails");
    let sendmail = dir.path().join("sendmail");
    let script = format!("#!/bin/sh\n/bin/cat >>'{}'\n", mails.display());
    write_program(&sendmail, &script);
    let path = format!("{}:/usr/bin:/bin", dir.path().display());
    let agent = Agent::builder().env("PATH", &path).start();
    let file = "[a]\nschedule = @manually\ncommand = seq 9999\n\
                notify.mail = root\nnotify.on = output\n";
    let job = agent.post("/v1/jobs?runoncreate=true", json!({ "file": file })).expect(201).json();
    assert!(!job["warnings"].to_string().contains("notify"), "{job}");
    agent.post("/v1/jobs/a", "").expect(200);
    let mails = wait_until(DEADLINE, "both mails are there", || {
        fs::read_to_string(&mails).ok().filter(|mails| mails.matches("\n9999\n").count() == 2)
    });
    assert!(mails.starts_with("To: root\nSubject: [output] a on "), "{mails}");
    assert_eq!(mails.matches("\n\n1\n2\n").count(), 2, "{mails}");
    let typo = json!({ "notify": { "command": "/usr/bin/no-such" } });
    let job = agent.patch("/v1/jobs/a", &typo).expect(201).json();
    assert!(job["warnings"].to_string().contains("nothing reaches"), "{job}");
}

/// The first attempt gets no answer, the second one an error, and the third one a final slash.
#[test]
fn a_webhook_that_fails_at_first_gets_the_same_notice_again() {
    let (hook, requests) = serve_with(&[
        "",
        "500 Internal Server Error\r\nContent-Length: 0",
        "302 Found\r\nLocation: /hook/\r\nContent-Length: 0",
    ]);
    let agent = Agent::builder().flag("--notify-webhook", &format!("http://{hook}/hook")).start();
    let job = json!({ "name": "backup", "schedule": "@manually", "command": "false" });
    agent.post("/v1/jobs?runoncreate=true", &job).expect(201);
    let mut seen = Vec::new();
    for path in ["/hook", "/hook", "/hook", "/hook/"] {
        let (head, body) = requests.recv_timeout(DEADLINE).expect("a request");
        assert!(head.starts_with(&format!("POST {path} ")), "{head}");
        let key = head.lines().find(|line| line.starts_with("Idempotency-Key: "));
        seen.push((key.expect("each request has one").to_owned(), body));
    }
    assert!(seen.iter().all(|one| *one == seen[0]), "{seen:?}");
    wait_until(DEADLINE, "the notice counts as delivered", || {
        let metrics = agent.get("/metrics").text().to_owned();
        metrics.contains("bellwether_notices_total{result=\"delivered\"} 1\n").then_some(())
    });
}

#[test]
fn the_log_and_a_test_have_the_reason_of_a_webhook() {
    let (hook, _requests) = serve_with(&["400 Bad Request\r\n\r\nno channel\nat /hook/key"; 20]);
    let url = format!("http://{hook}/hook/key");
    let mut agent =
        Agent::builder().flag("--notify-webhook", &url).flag("--heartbeat", &url).start();
    let job = json!({ "name": "backup", "schedule": "@manually", "command": "false" });
    agent.post("/v1/jobs?runoncreate=true", &job).expect(201);
    let reason = "HTTP status 400: no channel at ********";
    let tested = agent.post("/v1/jobs/backup/notify-test", "").expect(200).json();
    assert_eq!((&tested[0]["delivered"], &tested[0]["reason"]), (&json!(false), &json!(reason)));
    for message in ["the heartbeat failed", "notification failed"] {
        let line = agent.wait_for_log(message);
        assert!(line.contains(reason), "{line}");
    }
}

#[test]
fn a_webhook_uses_a_proxy_that_is_passed_and_the_log_names_one_that_is_not() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    for is_passed in [false, true] {
        let (hook, direct) = serve();
        let (proxy, proxied) = serve();
        let agent = Agent::builder()
            .env("http_proxy", &format!("http://{proxy}"))
            .flag("--notify-webhook", &format!("http://{hook}/hook"))
            .args(is_passed.then_some("--pass-env=http_proxy"))
            .start();
        let job = json!({ "name": "backup", "schedule": "@manually", "command": "false" });
        agent.post("/v1/jobs?runoncreate=true", &job).expect(201);
        let requests = if is_passed { proxied } else { direct };
        requests.recv_timeout(DEADLINE).expect("a request");
        assert_eq!(agent.log().contains("use no proxy unless pass-env"), !is_passed);
    }
}

#[test]
fn a_run_that_fails_after_its_job_was_deleted_is_notified() {
    let (hook, requests) = serve();
    let agent = Agent::builder().flag("--notify-webhook", &format!("http://{hook}/hook")).start();
    let dir = tempfile::tempdir().expect("a directory");
    let gate = dir.path().join("gate");
    let command =
        format!("touch {0}; while test -e {0}; do sleep 0.1; done; exit 3", gate.display());
    let job =
        json!({ "name": "backup", "schedule": "@manually", "shell": true, "command": command });
    agent.post("/v1/jobs?runoncreate=true", &job).expect(201);
    wait_until(DEADLINE, "the run has started", || gate.exists().then_some(()));
    agent.delete("/v1/jobs/backup", "").expect(200);
    fs::remove_file(&gate).expect("the run has made it");
    let (_, body) = requests.recv_timeout(DEADLINE).expect("a request");
    let message: Value = serde_json::from_str(&body).expect("JSON");
    assert_eq!(message["event"], "failure");
    assert_eq!(message["execution"]["job_deleted"], true);
    assert!(body.contains("status 3. The job has been deleted"), "{body}");
}

#[test]
fn an_explicit_sender_is_that_of_the_envelope_unless_sendmail_refuses_it() {
    for (check, wanted) in [(":", "-i -t -f cron@a.example\n"), ("[ $# = 2 ]", "-i -t\n")] {
        let dir = tempfile::tempdir().expect("a directory");
        let script = format!("#!/bin/sh -e\n{check}\ncat >/dev/null\necho \"$*\" >>\"$0.log\"\n");
        write_program(&dir.path().join("sendmail"), &script);
        let agent = Agent::builder()
            .env("PATH", &format!("{}:/usr/bin:/bin", dir.path().display()))
            .flag("--notify-mail", "ann@a.example")
            .flag("--mail-from", "Cron <cron@a.example>")
            .start();
        let job = json!({ "name": "backup", "schedule": "@manually", "command": "false" });
        agent.post("/v1/jobs?runoncreate=true", &job).expect(201);
        let log = || fs::read_to_string(dir.path().join("sendmail.log")).ok();
        let log = wait_until(DEADLINE, "a mail is there", || log().filter(|it| !it.is_empty()));
        assert_eq!(log, wanted);
    }
}
