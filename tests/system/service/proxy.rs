//! The agent behind a real nginx that has the lines from the manual.

use crate::common::{Agent, Client, DEADLINE, NOBODY, as_user, isolated, wait_until};
use bellwether_needs::{Need, has};
use serde_json::{Value, json};
use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

const HOST: &str = "cron.example.org";

struct Nginx {
    process: Child,
    socket: PathBuf,
    /// The URL of the agent behind it.
    base: String,
}

impl Nginx {
    /// Starts nginx with the example in `docs/dashboard.md`. Its usual timeout of a minute is a
    /// second here.
    fn start(agent: &Agent, http_version: &str) -> Self {
        let Client::Tcp(address) = agent.tcp() else { panic!("no address") };
        let manual = include_str!("../../../docs/dashboard.md");
        let example = manual.split("```nginx").nth(1).and_then(|rest| rest.split("```").next());
        let example = example.unwrap().replace("127.0.0.1:8080", &address.to_string());
        let example = example.replace("version 1.1", &format!("version {http_version}"));
        Self::serving(agent.home(), &example, "", None)
    }

    /// Starts nginx in `home`, perhaps as another user, with a server of these `locations`. `more`
    /// may have other servers.
    fn serving(home: &Path, locations: &str, more: &str, uid: Option<u32>) -> Self {
        let dir = home.display();
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|name| format!("{name}_temp_path {dir}/nginx-temp;"))
            .concat();
        let settings = format!(
            "daemon off; master_process off; pid {dir}/nginx.pid; events {{}}
             http {{ access_log off; proxy_read_timeout 1s; {temporary}
             server {{ listen unix:{dir}/nginx.sock; {locations} }} {more} }}"
        );
        let file = home.join("nginx.conf");
        let socket = home.join("nginx.sock");
        fs::write(&file, settings).unwrap();
        let mut command = isolated("nginx");
        command.env("PATH", std::env::var("PATH").unwrap() + ":/usr/sbin");
        if let Some(uid) = uid {
            command.uid(uid).gid(uid);
        }
        let process = command.args(["-e", "stderr", "-c"]).arg(file).spawn().unwrap();
        let nginx = Self { process, socket, base: format!("http://{HOST}/cron") };
        wait_until(DEADLINE, "nginx listens", || UnixStream::connect(&nginx.socket).ok());
        nginx
    }

    fn curl(&self, path: &str) -> Command {
        let mut curl = isolated("curl");
        curl.args(["-q", "--fail-with-body", "-sSN", "--noproxy", "*", "--max-time"]);
        curl.arg(DEADLINE.as_secs().to_string()).arg("--unix-socket").arg(&self.socket);
        curl.args(["-H", &format!("Origin: http://{HOST}"), &format!("{}{path}", self.base)]);
        curl
    }

    fn post(&self, path: &str, body: &str) -> Value {
        let options = ["-H", "Content-Type: application/json", "--data-binary", body];
        let output = self.curl(path).args(options).output().unwrap();
        assert!(output.status.success(), "{path}: {output:?}");
        serde_json::from_slice(&output.stdout).unwrap()
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
fn behind_nginx_output_is_live_and_requests_may_be_slow_and_large() {
    if !has(&[Need::Program("curl"), Need::Program("nginx")]) {
        return;
    }
    check("1.1");
}

/// That is the default of nginx, with which it fills a buffer first unless the response forbids it.
#[test]
fn output_is_also_live_if_nginx_speaks_http_1_0() {
    if !has(&[Need::Program("curl"), Need::Program("nginx")]) {
        return;
    }
    check("1.0");
}

fn check(http_version: &str) {
    let agent = Agent::builder().flag("--http-host", HOST).start();
    let nginx = Nginx::start(&agent, http_version);
    let gate = agent.home().join("gate");
    let waits =
        format!("echo first; until [ -e {} ]; do sleep 0.1; done; echo last", gate.display());
    let job = |name: &str, command: &str| {
        json!({
            "name": name, "schedule": "@manually", "shell": true, "command": command,
        })
    };
    let jobs = json!([job("waits", &waits), job("slow", "sleep 2")]).to_string();
    let backup = agent.home().join("jobs.json");
    fs::write(&backup, " ".repeat(2 << 20) + &jobs).unwrap();
    nginx.post("/v1/restore", &format!("@{}", backup.display()));

    nginx.post("/v1/jobs/waits/run", "");
    let id = wait_until(DEADLINE, "the job runs", || {
        Some(agent.get("/v1/busy").json()[0]["id"].as_str()?.to_owned())
    });
    let mut follow = nginx.curl(&format!("/v1/jobs/waits/executions/{id}/output?follow"));
    let mut follow = follow.stdout(Stdio::piped()).spawn().unwrap();
    let mut reader = BufReader::new(follow.stdout.take().unwrap());
    let mut output = String::new();
    reader.read_line(&mut output).unwrap();
    assert_eq!(output, "first\n");

    assert_eq!(nginx.post("/v1/jobs/slow/run?wait=1m", "")[0]["state"], "succeeded");
    fs::write(gate, "").unwrap();
    reader.read_to_string(&mut output).unwrap();
    assert_eq!((&*output, follow.wait().unwrap().success()), ("first\nlast\n", true));
}

/// The first block in this language in the manual's section on the sign-on proxy.
fn sign_on_example(language: &str) -> &'static str {
    let manual = include_str!("../../../docs/security.md");
    let (_, section) = manual.split_once("### Single sign-on").unwrap();
    let (_, block) = section.split_once(&format!("```{language}\n")).unwrap();
    block.split_once("```").unwrap().0
}

/// An agent and nginx as in the manual. The sign-on service is a second server of nginx, which
/// takes a cookie for the name of the user. `tests/sign-on.sh` has the real one.
fn with_sign_on(home: &Path) -> (Agent, Nginx) {
    let dir = home.display();
    let socket = format!("{dir}/api.sock");
    let settings = sign_on_example("ini").replace("user:nginx", &format!("user:{PROXY}"));
    let settings = format!("{settings}socket = {socket}\nsocket-role = user:{PROXY} admin\n")
        + &format!("socket-role = user:{OTHER} read\n");
    let file = home.join("agent.conf");
    fs::write(&file, settings).unwrap();
    let agent = Agent::builder().flag("--config", file.to_str().unwrap()).start();
    let locations = sign_on_example("nginx")
        .replace("/run/bellwether/api.sock", &socket)
        .replace("127.0.0.1:4180", &format!("unix:{dir}/sign-on.sock"));
    let service = format!(
        "map $cookie_user $user_groups {{ ann ops,x; sam staff,shop; nameless ops; }}
         map $cookie_user $user_email {{ nameless ''; default $cookie_user@example.com; }}
         server {{ listen unix:{dir}/sign-on.sock;
           location = /oauth2/auth {{
             if ($cookie_user = '') {{ return 401; }}
             add_header X-Auth-Request-User f81d4fae always;
             add_header X-Auth-Request-Email $user_email always;
             add_header X-Auth-Request-Groups $user_groups always;
             return 202; }} }}"
    );
    (agent, Nginx::serving(home, &locations, &service, Some(PROXY)))
}

const PROXY: u32 = NOBODY - 1;
const OTHER: u32 = NOBODY - 2;

#[test]
fn people_sign_on_at_nginx_and_nobody_else_can_name_them() {
    if !has(&[Need::Root, Need::Program("curl"), Need::Program("nginx")]) {
        return;
    }
    let home = tempfile::tempdir().unwrap();
    fs::set_permissions(home.path(), Permissions::from_mode(0o777)).unwrap();
    let (agent, nginx) = with_sign_on(home.path());
    let browser = Client::Unix(nginx.socket.clone());
    let forged = [("X-Remote-User", "boss"), ("X-Remote-Groups", "ops")];
    let job = |name: &str| json!({"name": name, "schedule": "@manually", "command": "true"});
    for (user, method, path, body, status, wanted) in [
        ("", "GET", "/ui/", None, 302, ""),
        ("", "GET", "/v1/jobs", None, 401, "not signed on"),
        ("", "GET", "/ready", None, 401, "not signed on"),
        (
            "ann",
            "GET",
            "/v1/whoami",
            None,
            200,
            r#""ann@example.com","via":"proxy","roles":[{"role":"admin"}]"#,
        ),
        ("ann", "GET", "/ui/", None, 200, "<html"),
        ("ann", "POST", "/v1/jobs", Some(job("payroll")), 201, ""),
        ("sam", "GET", "/v1/jobs", None, 200, "payroll"),
        ("sam", "POST", "/v1/jobs", Some(job("shop-a")), 201, r#""run_as_user":"shop""#),
        ("sam", "DELETE", "/v1/jobs/payroll", None, 404, ""),
        ("sam", "POST", "/v1/pause", None, 403, "concerns all jobs"),
        ("bob", "GET", "/v1/whoami", None, 200, r#""roles":[{"role":"audit"}]"#),
        ("eve", "GET", "/v1/jobs", None, 403, "neither you nor your groups"),
        ("nameless", "GET", "/v1/jobs", None, 403, "must send one X-Remote-User"),
    ] {
        let cookie = format!("user={user}");
        let body = body.map(|job| job.to_string());
        let fields =
            [("Cookie", cookie.as_str()), forged[0], forged[1], ("X-Auth-Request-Email", "boss")];
        for fields in [&fields[..1], &fields] {
            let reply =
                browser.try_request(method, &format!("/cron{path}"), fields, body.as_deref());
            let reply = reply.unwrap().expect(status);
            assert!(reply.text().contains(wanted), "{user} {path}: {}", reply.text());
        }
    }
    for (origin, status) in [("http://evil.example", 403), ("http://localhost", 200)] {
        let fields = [("Cookie", "user=ann"), ("Origin", origin)];
        browser.try_request("POST", "/cron/v1/pause", &fields, None).unwrap().expect(status);
    }

    let socket = Client::Unix(home.path().join("api.sock"));
    let whoami = |client: &Client, fields| client.try_request("GET", "/v1/whoami", fields, None);
    for (uid, client, alone, with_fields) in [
        (PROXY, &socket, 403, 200),
        (OTHER, &socket, 200, 403),
        (0, &socket, 200, 403),
        (PROXY, &agent.tcp(), 401, 401),
    ] {
        let statuses =
            as_user(uid, || [&[][..], &forged].map(|it| whoami(client, it).unwrap().status));
        assert_eq!(statuses, [alone, with_fields], "{uid} at {client:?}");
    }

    wait_until(DEADLINE, "the audit log names the person", || {
        let log = agent.unix().get("/v1/audit/changes?who=sam@example.com").expect(200).text();
        log.contains(r#""user":"sam@example.com","via":"proxy","action":"create","name":"shop-a""#)
            .then_some(())
    });
    assert_eq!(agent.unix().get("/v1/audit?who=boss").expect(200).json(), json!([]));
}
