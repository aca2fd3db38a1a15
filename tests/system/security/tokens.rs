//! Clients with a token, over TCP.

use super::{ROLES, jobs, may, routes, with_job};
use crate::common::{Agent, Builder, Client, Reply, isolated};
use serde_json::json;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Output;
use tempfile::TempDir;

/// A token, and the line for the agent's file.
pub(crate) struct Made {
    pub(crate) token: String,
    pub(crate) line: String,
}

/// Makes a token as a user does.
#[track_caller]
pub(crate) fn make(name: &str, role: &str) -> Made {
    let made = bellwether(&["keygen", "token", name, role], &[]);
    assert!(made.status.success(), "{made:?}");
    let said = String::from_utf8(made.stderr).expect("text");
    let token = said.split_whitespace().find(|word| word.starts_with("bw_")).expect("a token");
    Made { token: token.to_owned(), line: String::from_utf8(made.stdout).expect("text") }
}

pub(super) fn bellwether(args: &[&str], env: &[(&str, &str)]) -> Output {
    let mut command = isolated(env!("CARGO_BIN_EXE_bellwether"));
    command.args(args).envs(env.iter().copied()).output().expect("the program runs")
}

/// A token file that only its owner can read, with these lines.
pub(crate) struct TokenFile {
    dir: TempDir,
}

impl TokenFile {
    pub(crate) fn new(lines: &str) -> Self {
        let file = Self { dir: tempfile::tempdir().expect("a directory") };
        file.write(lines);
        file
    }

    pub(crate) fn path(&self) -> PathBuf {
        self.dir.path().join("tokens")
    }

    pub(crate) fn write(&self, lines: &str) {
        write_private(&self.path(), lines);
    }

    pub(crate) fn agent(&self) -> Builder {
        Agent::builder().flag("--token-file", self.path().to_str().expect("a path"))
    }
}

pub(crate) fn write_private(path: &Path, text: &str) {
    fs::write(path, text).expect("it is ours");
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).expect("it is ours");
}

#[track_caller]
pub(crate) fn ask(
    client: &Client,
    token: &str,
    method: &str,
    path: &str,
    body: Option<&str>,
) -> Reply {
    let bearer = format!("Bearer {token}");
    let fields = [("Authorization", bearer.as_str())];
    client.try_request(method, path, &fields, body).expect("a reply")
}

#[test]
fn each_route_needs_a_token_of_its_role_and_a_refused_request_changes_nothing() {
    let made = ROLES.map(|role| make(role, role));
    let file = TokenFile::new(&made.iter().map(|made| made.line.as_str()).collect::<String>());
    let agent = file.agent().start();
    with_job(&agent);
    let tcp = agent.tcp();
    let index = || agent.unix().get("/v1").expect(200).json()["agent"]["journal_index"].clone();
    let before = (index(), jobs(&agent));
    let mut refused = 0;
    for route in routes(&agent) {
        let needed = route.role.as_deref();
        let path = route.path_for("quiet");
        let reply = tcp.request(&route.method, &path, Some("{}"));
        assert_eq!(reply.status == 401, needed.is_some(), "{path} without a token");
        for (has, Made { token, .. }) in ROLES.iter().zip(&made) {
            if needed.is_some_and(|needed| !may(has, needed)) {
                let reply = ask(&tcp, token, &route.method, &path, Some("{}")).expect(403);
                let sentence = reply.json()["error"].as_str().expect("a sentence").to_owned();
                assert!(sentence.starts_with("this needs the role "), "{sentence}");
                refused += 1;
            }
        }
    }
    assert!(refused > 40, "{refused}");
    assert_eq!((index(), jobs(&agent)), before);
    // With the role, the same requests work.
    for (has, path) in [(2, "/v1/jobs/quiet/run"), (3, "/v1/pause"), (4, "/v1/members/x/drain")] {
        let reply = ask(&tcp, &made[has].token, "POST", path, None);
        assert_eq!(reply.status, if has == 4 { 404 } else { 200 }, "{}", reply.text());
    }
    assert_ne!(index(), before.0);
    ask(&tcp, &made[3].token, "DELETE", "/v1/jobs/quiet?kill", None).expect(200);
    assert_eq!(jobs(&agent), json!([]));
}

#[test]
fn the_journal_says_who_has_changed_something_and_from_where() {
    let made = make("ann", "write");
    let file = TokenFile::new(&made.line);
    let home = tempfile::tempdir().expect("a directory");
    let dir = home.path().join("data");
    let mut agent = file.agent().data_dir(&dir).start();
    let job = |name: &str| json!({"name": name, "schedule": "@manually", "command": "true"});
    // The owner of the agent needs a token, too, but not over the socket.
    agent.tcp().post("/v1/jobs", job("a")).expect(401);
    ask(&agent.tcp(), &made.token, "POST", "/v1/jobs", Some(&job("a").to_string())).expect(201);
    agent.unix().post("/v1/jobs", job("b")).expect(201);
    agent.stop();
    drop(agent);
    let mut agent = Agent::builder().data_dir(&dir).start();
    agent.tcp().post("/v1/jobs", job("c")).expect(201);
    agent.stop();
    let dump = bellwether(&["journal", "dump", dir.to_str().expect("a path")], &[]);
    let dump = String::from_utf8(dump.stdout).expect("text");
    // SAFETY: geteuid takes nothing and cannot fail.
    let uid = unsafe { libc::geteuid() };
    let user = isolated("id").arg("-un").output().expect("id runs").stdout;
    let user = format!("uid {uid} ({})", String::from_utf8_lossy(&user).trim());
    for (name, who) in [
        ("a", "ann from 127.0.0.1".to_owned()),
        ("b", user.clone()),
        ("c", format!("{user} from 127.0.0.1")),
    ] {
        let name = format!("\"name\":\"{name}\"");
        let line = dump.lines().find(|line| line.contains(&name)).expect("the job is there");
        // Someone may run the tests with sudo.
        let ends = ["\"", " for uid "].map(|end| format!("\"actor\":\"{who}{end}"));
        assert!(ends.iter().any(|actor| line.contains(actor)), "{line}");
    }
}

#[test]
fn tokens_are_read_again_and_a_bad_file_adds_none() {
    let old = make("old", "read");
    let new = make("new", "read");
    let file = TokenFile::new(&old.line);
    let mut agent = file.agent().start();
    let status =
        |agent: &Agent, made: &Made| ask(&agent.tcp(), &made.token, "GET", "/v1/jobs", None).status;
    let mut open = agent.tcp().connect().expect("it listens");
    let text = format!(
        "GET /v1/jobs HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {}\r\n\r\n",
        old.token
    );
    open.send(text.as_bytes()).expect("it is sent");
    open.reply("GET").expect("a reply").expect(200);
    let place = file.path().display().to_string();
    for (lines, mode, why) in [
        (
            format!("{}new read secret\n{}", old.line, new.line),
            0o600,
            format!("{place}:2: the SHA-256"),
        ),
        (old.line.clone() + &new.line, 0o644, format!("{place}: can be read or written by others")),
    ] {
        file.write(&lines);
        fs::set_permissions(file.path(), fs::Permissions::from_mode(mode)).expect("it is ours");
        agent.signal(libc::SIGHUP);
        let line = agent.wait_for_log(&why);
        assert!(line.contains("it grants nothing new") && !line.contains("secret"), "{line}");
        assert_eq!([&old, &new].map(|made| status(&agent, made)), [200, 401]);
    }
    file.write(&new.line);
    agent.signal(libc::SIGHUP);
    agent.wait_for_log("the tokens were read again");
    assert_eq!([&old, &new].map(|made| status(&agent, made)), [401, 200]);
    // A connection that is open has no more rights than a new one.
    open.send(text.as_bytes()).expect("it is sent");
    open.reply("GET").expect("a reply").expect(401);
}

#[test]
fn a_bad_token_file_revokes_what_it_no_longer_lists_and_fails_the_reload() {
    let made = make("ann", "write");
    let file = TokenFile::new(&made.line);
    let agent = file.agent().start();
    let reload = || bellwether(&["reload", "--data-dir", &agent.data_dir().to_string_lossy()], &[]);
    let with_role = |role| made.line.replace("write", role);
    for (lines, role) in [
        (Some(with_role("admin") + "typo"), Some("write")),
        (Some("typo\n".repeat(11) + &with_role("read")), Some("read")),
        (Some(format!("# {}typo", made.line)), None),
        (Some(with_role("raed")), None),
        (Some(with_role("write") + &with_role("read")), None),
        (None, None),
    ] {
        file.write(&made.line);
        assert!(reload().status.success());
        assert_eq!(agent.unix().get("/ready").json()["warnings"], json!([]));
        match &lines {
            Some(lines) => file.write(lines),
            None => fs::remove_file(file.path()).expect("it is there"),
        }
        let failed = reload();
        let errors = String::from_utf8_lossy(&failed.stderr).matches("/tokens:").count();
        assert!(failed.status.code() == Some(1) && (1..=10).contains(&errors), "{failed:?}");
        let status = ask(&agent.tcp(), &made.token, "GET", "/v1/", None).json();
        assert_eq!(status["agent"]["role"].as_str(), role, "{lines:?}");
    }
}

#[test]
fn an_agent_that_starts_with_a_bad_token_file_accepts_no_token_and_says_why() {
    let made = make("bob", "read");
    let file = TokenFile::new(&format!("ann read\n{}", made.line));
    let place = file.path().display().to_string();
    let mut agent = file.agent().start();
    agent.wait_for_log(&format!("{place}:1: a line has a name, a role"));
    ask(&agent.tcp(), &made.token, "GET", "/v1/jobs", None).expect(401);
    agent.tcp().get("/v1/jobs").expect(401);
    for (client, has_details) in [(agent.unix(), true), (agent.tcp(), false)] {
        let ready = client.get("/ready").expect(200);
        assert_eq!(ready.json()["warnings"], json!(["token_file_invalid"]));
        assert_eq!(ready.text().contains(&place), has_details);
    }
    let config = file.dir.path().join("conf");
    fs::write(&config, format!("token-file = {place}\n")).expect("it is ours");
    for path in [config, file.path()] {
        let checked = bellwether(&["check-config", path.to_str().expect("a path")], &[]);
        let said = String::from_utf8_lossy(&checked.stderr).into_owned();
        assert!(
            !checked.status.success() && said.contains(&format!("{place}:1: a line")),
            "{said}"
        );
    }
}

#[test]
fn many_wrong_tokens_are_refused_without_a_look_but_a_known_client_goes_on() {
    let made = make("ann", "read");
    let file = TokenFile::new(&made.line);
    let agent = file.agent().start();
    ask(&agent.tcp(), &made.token, "GET", "/v1/jobs", None).expect(200);
    let text = "GET /v1/jobs HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer x\r\n\r\n";
    let mut connection = agent.tcp().connect().expect("it listens");
    connection.send(text.repeat(100).as_bytes()).expect("it is sent");
    let replies = [(); 100].map(|()| connection.reply("GET").expect("a reply"));
    assert!(replies[..10].iter().all(|reply| reply.status == 401));
    let limited = replies.iter().find(|reply| reply.status == 429).expect("a limit");
    assert_eq!(limited.header("retry-after"), Some("1"));
    ask(&agent.tcp(), &made.token, "GET", "/v1/jobs", None).expect(200);
}

#[test]
fn the_command_line_sends_the_token_of_a_private_file() {
    let made = make("ann", "read");
    let file = TokenFile::new(&made.line);
    let agent = file.agent().start();
    with_job(&agent);
    let Client::Tcp(address) = agent.tcp() else { panic!("it is TCP") };
    let own = file.dir.path().join("own");
    write_private(&own, &format!("{}\n", made.token));
    let ask = |env: &[(&str, &str)]| {
        let asked = bellwether(&["api", "--addr", &address.to_string(), "/v1/jobs"], env);
        let text = [asked.stdout, asked.stderr].concat();
        (asked.status.code(), String::from_utf8(text).expect("text"))
    };
    let variable = [("BELLWETHER_TOKEN_FILE", own.to_str().expect("a path"))];
    let (code, text) = ask(&variable);
    assert!(code == Some(0) && text.contains("quiet"), "{text}");
    let (code, text) = ask(&[]);
    assert!(code == Some(1) && text.contains("a token is needed"), "{text}");
    fs::set_permissions(&own, fs::Permissions::from_mode(0o644)).expect("it is ours");
    let (code, text) = ask(&variable);
    assert!(code == Some(3) && text.contains("chmod 600") && !text.contains("bw_"), "{text}");
}
