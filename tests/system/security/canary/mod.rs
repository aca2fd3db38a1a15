//! Puts a unique text into each place that may hold a secret, makes typos around it, and searches
//! for it in all that people without the role `write` get.

mod typos;

use super::routes;
use crate::common::server::read_request;
use crate::common::{
    Agent, Builder, DEADLINE, Reply, isolated, program, wait_until, write_program,
};
use bellwether::api::{Role, token_line};
use bellwether_needs::{Need, has};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs::{self, Permissions};
use std::io::Write;
use std::net::{SocketAddr, TcpListener};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::{Arc, Mutex};
use tempfile::TempDir;
use typos::mutations;

/// Stands for `SECRET` in a template. Nobody without the role `write` may see it.
const SECRET: &str = "Zq8vXw4kLm";
/// Stands for `ARGUMENT`, which is in a command. Only the definition of its job may have it.
const ARGUMENT: &str = "Jy7rTb3nPc";
const TOKEN: &str = "auditor";

/// After a line with free text, a lost line end is only noticed if the next line has no typo.
const JOB_FILES: [&str; 17] = [
    "command = false|\n|env.PASSWORD = SECRET\n",
    "command = false\nowner = ann|\n|env.PASSWORD=SECRET\n",
    "command = false\nnote = Ask 'Ann'|\n|notify.command = false SECRET\n",
    "command = false\nretries = 0|\nenv.PASSWORD = SECRET\n|keep = 1\n",
    "command = false\ntimeout = 9s|\nenv.KEY=SECRET==\n|",
    "command = false\nconcurrency = allow|\nenv.KEY <<END\nSECRET\nSECRET=\nEND\n|",
    "command = false\n|env.KEY = -----BEGIN\nSECRET+a/b\nSECRET==\n|",
    "command = false\ndisabled = false|\nenv = {\"KEY\": \"SECRET\"}\n|",
    "command = false\ntimezone = UTC|\nexecutor_config.env = A=SECRET==,B=1\n|",
    "command = false\nparent_job = other|\nexecutor_config.password=SECRET=\n|",
    "command = false\nnotify.mail = ann@example.org|\n|env.KEY=SECRET\n",
    "command = false\nnotify.mail = ann|\nnotify.webhook=http://SERVER/SECRET?a=b\n|",
    "command = false\nrun_on = all|\nnotify.command = KEY=SECRET false\n|",
    "command = false\nlock = a|\nnotify = [{\"webhook\":\"http://SERVER/SECRET\"}]\n|",
    "executor = http|\nexecutor_config.url = http://ann:SECRET@SERVER/\n|",
    "command = false\ncatchup = all|\nexecutor_config.url=http://ann:SECRET@SERVER/?a=b\n|",
    "executor = http\nexecutor_config.url = http://SERVER/\nexecutor_config.method = PUT|\n\
     executor_config.headers = [\"Key: SECRET=\"]\n|",
];

const CRONTABS: [&str; 14] = [
    "HOME=/|\n|PASSWORD=SECRET\n0 1 1 1 * root true\n",
    "SHELL=/bin/sh|\n|PASSWORD=SECRET\n0 1 1 1 * root true\n",
    "SHELL=sh|\nPASSWORD=SECRET\n|0 1 1 1 * root true\n",
    "MAILTO=ann|\nKEY='SECRET=='\n|0 1 1 1 * root true\n",
    "|KEY=-----BEGIN\nSECRET+a/b\nSECRET==\n|0 1 1 1 * root true\n",
    "|KEY = SECRET a b c d e f\n|0 1 1 1 * root true\n",
    "0 1 1 1 * |root /usr/local/bin/dump.sh --password ARGUMENT|\n",
    "0 1 1 1 * |root dump.sh -p 'ARGUMENT' --key=ARGUMENT|\n",
    "0 1 1 1 * |root PASSWORD=ARGUMENT dump.sh|\n",
    "0 1 1 1 * root |curl -u ann:ARGUMENT https://example.org|\n",
    "0 1 1 1 * root |curl https://ann:ARGUMENT@example.org|\n",
    "0 1 1 1 * root |curl -s https://example.org/ping/ARGUMENT|\n",
    "0 1 1 1 * root |sh -c \"sshpass -p ARGUMENT ssh db\"|\n",
    "0 1 1 1 * root true|\nPASSWORD=ARGUMENT\n|",
];

/// Commands of job files, about which there are warnings and problems.
const COMMANDS: [&str; 2] =
    ["command = false |--password 'a$ARGUMENT'|\n", "command = false |--password 'a>ARGUMENT'|\n"];

const REQUESTS: [&str; 8] = [
    r#""command":"false","notify":{"command":"|'/bin/false --token SECRET'|"}"#,
    r#""command":"false",|"env":{"KEY":"SECRET"}|"#,
    r#""command":"false",|"env":"KEY=SECRET=="|"#,
    r#""executor_config":{"command":"false",|"env":"A=SECRET=,B=1"|}"#,
    r#""executor":"http","executor_config":{"url":"|http://ann:SECRET@SERVER/|"}"#,
    r#""command":"false","notify":{"webhook":"|http://ann:SECRET@SERVER/SECRET|"}"#,
    r#""command":"false","notify":{"command":"|KEY=SECRET /bin/false|"}"#,
    r#""command":"false","notify":{"command":"|env 'KEY=SECRET' false --key=SECRET|"}"#,
];

const SETTINGS: [&str; 9] = [
    "token-file = /none|\n|mail-password=SECRET\n",
    "token-file = /none|\n|mail-password = SECRET\n",
    "|mail-host = smtp://ann:SECRET@SERVER\n|",
    "server = true|\nencrypt = SECRET==\n|",
    "max-running = 9|\nnotify-webhook=http://ann:SECRET@SERVER/SECRET?a=b\n|",
    "http-addr = 127.0.0.1:0|\nwebhook-headers = Key: SECRET=\n|",
    "log-level = info|\nnotify-command = KEY=SECRET /bin/false\n|",
    "timezone = UTC|\nheartbeat = http://SERVER/SECRET\n|",
    "socket-role = user:root read|\nmail-password = SECRET\n|",
];

/// The directories of an agent, and a server that fails each request but those for notifications.
struct Site {
    home: TempDir,
    server: SocketAddr,
    notifications: Arc<Mutex<String>>,
}

impl Site {
    fn new() -> Self {
        let home = tempfile::tempdir().expect("a directory");
        for dir in ["jobs.d", "cron.d"] {
            let dir = home.path().join(dir);
            fs::create_dir(&dir).expect("a directory");
            fs::set_permissions(dir, Permissions::from_mode(0o700)).expect("it is ours");
        }
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let server = listener.local_addr().expect("it listens");
        let notifications = Arc::new(Mutex::new(String::new()));
        let received = Arc::clone(&notifications);
        std::thread::spawn(move || {
            for mut client in listener.incoming().flatten() {
                let Ok((head, body)) = read_request(&client) else { continue };
                *received.lock().expect("no panic") += &String::from_utf8_lossy(&body);
                let status = if head.contains(" /alerts ") { 200 } else { 404 };
                let _ = write!(client, "HTTP/1.1 {status} X\r\nContent-Length: 0\r\n\r\n");
            }
        });
        Self { home, server, notifications }
    }

    /// The texts of `templates` with their typos.
    fn texts(&self, templates: &[&str]) -> Vec<String> {
        let fill = |text: &String| {
            let text = text.replace("SERVER", &self.server.to_string());
            text.replace("SECRET", SECRET).replace("ARGUMENT", ARGUMENT)
        };
        mutations(templates).iter().map(fill).collect()
    }

    fn write(&self, name: &str, text: &str) -> String {
        let path = self.home.path().join(name);
        fs::write(&path, text).expect("room");
        fs::set_permissions(&path, Permissions::from_mode(0o600)).expect("it is ours");
        path.display().to_string()
    }

    fn agent(&self) -> Builder {
        let dir = |name: &str| self.home.path().join(name).display().to_string();
        let line = token_line("ann", Role::Audit, TOKEN).expect("a name");
        let agent = Agent::builder().flag("--token-file", &self.write("tokens", &line));
        let agent = agent.flag("--log-level", "debug");
        // No mail must reach the mail server of the host.
        write_program(&self.home.path().join("sendmail"), "#!/bin/sh\ncat >/dev/null\n");
        let agent =
            agent.env("PATH", &format!("{}:{}", dir(""), std::env::var("PATH").expect("set")));
        let agent = agent.flag("--notify-webhook", &format!("http://{}/alerts", self.server));
        agent.flag("--jobs-dir", &dir("jobs.d")).flag("--cron-dir", &dir("cron.d"))
    }

    /// Searches all that `agent` shows and sends.
    fn check(&self, agent: &Agent, leaks: &mut Leaks) {
        let job = json!({"name": "fails", "schedule": "@manually", "command": "false"});
        agent.unix().post("/v1/jobs", job).expect(201);
        agent.unix().post("/v1/jobs/fails/run", "").expect(200);
        let names = job_names(agent);
        leaks.search("a name", &names.join("\n"), &[SECRET, ARGUMENT]);
        for route in routes(agent).iter().filter(|route| route.method == "GET") {
            let is_for_job = route.path.starts_with("/v1/jobs/*");
            let has_commands =
                ["/v1/jobs", "/v1/audit"].iter().any(|it| route.path.starts_with(it));
            let canaries = if has_commands { &[SECRET][..] } else { &[SECRET, ARGUMENT] };
            let names = if is_for_job { &names[..] } else { &names[..1] };
            if route.path.ends_with("/leave") {
                continue;
            }
            for name in names {
                let reply = as_auditor(agent, "GET", &route.path_for(name), None);
                assert_ne!(reply.status, 401);
                leaks.search(&route.path, &reply.text(), canaries);
            }
        }
        wait_until(DEADLINE, "a notification has arrived", || {
            (!self.notifications.lock().expect("no panic").is_empty()).then_some(())
        });
        let notifications = self.notifications.lock().expect("no panic").clone();
        leaks.search("a notification", &notifications, &[SECRET, ARGUMENT]);
        let metrics = as_auditor(agent, "GET", "/metrics", None).expect(200).text();
        leaks.search("a metric", &metrics, &[SECRET, ARGUMENT]);
        leaks.search("the log", &agent.log(), &[SECRET, ARGUMENT]);
        let audit = read_all(&agent.data_dir().join("audit"));
        assert!(audit.contains("********"), "the audit log has no job with a secret");
        leaks.search("the audit log", &audit, &[SECRET]);
    }
}

/// The places that have a canary, each with the text before it.
#[derive(Default)]
struct Leaks(BTreeSet<String>);

impl Leaks {
    fn search(&mut self, place: &str, text: &str, canaries: &[&str]) {
        let text = text.to_ascii_lowercase();
        for canary in canaries {
            for (at, _) in text.match_indices(&canary.to_ascii_lowercase()[..6]) {
                let before = String::from_utf8_lossy(&text.as_bytes()[at.saturating_sub(70)..at]);
                self.0.insert(format!("{place}: {}{canary}", before.escape_debug()));
            }
        }
    }

    #[track_caller]
    fn assert_none(&self) {
        let first = Vec::from_iter(self.0.iter().take(60).cloned()).join("\n");
        assert!(self.0.is_empty(), "seed {}: {} leaks\n{first}", typos::seed(), self.0.len());
    }
}

/// A request with the role `audit`, which includes `read`.
fn as_auditor(agent: &Agent, method: &str, path: &str, body: Option<&str>) -> Reply {
    let token = format!("Bearer {TOKEN}");
    agent.tcp().try_request(method, path, &[("Authorization", &token)], body).expect("a response")
}

fn job_names(agent: &Agent) -> Vec<String> {
    let jobs = agent.unix().get("/v1/jobs?fields=name").expect(200).json();
    let name = |job: &Value| job["name"].as_str().expect("a name").to_owned();
    jobs.as_array().expect("a list").iter().map(name).collect()
}

fn read_all(dir: &Path) -> String {
    let files = fs::read_dir(dir).expect("a directory").flatten();
    files.map(|file| fs::read_to_string(file.path()).unwrap_or_default()).collect()
}

/// The exit code of `bellwether ARGS`, and all that it prints.
fn run(args: &[&str]) -> (Option<i32>, String) {
    let done = isolated(program()).args(args).output().expect("it runs");
    (done.status.code(), String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into())
}

/// Reloads `agent`, and searches what the command says. Returns the names of the jobs.
fn reload(agent: &Agent, leaks: &mut Leaks) -> Vec<String> {
    let (_, said) = run(&["reload", "--data-dir", &agent.data_dir().to_string_lossy()]);
    leaks.search("reload", &said, &[SECRET, ARGUMENT]);
    wait_until(DEADLINE, "the jobs are stored", || {
        Some(job_names(agent)).filter(|it| it.len() > 50)
    })
}

fn run_all(agent: &Agent) {
    for name in job_names(agent) {
        agent.unix().post(&format!("/v1/jobs/{name}/run"), "");
    }
    wait_until(DEADLINE * 3, "all runs have ended", || {
        (agent.unix().get("/v1/busy").json() == json!([])).then_some(())
    });
}

#[test]
fn no_typo_in_a_job_file_shows_a_secret() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let site = Site::new();
    let mut leaks = Leaks::default();
    for (number, text) in site.texts(&[&JOB_FILES[..], &COMMANDS].concat()).iter().enumerate() {
        let text = format!("[j{number}]\nschedule = @manually\n{text}");
        site.write(&format!("jobs.d/{number}.conf"), &text);
    }
    let dir = site.home.path().join("jobs.d").display().to_string();
    let (code, said) = run(&["job", "check", &dir]);
    assert!(code == Some(1) && said.contains(".conf:4: "), "{said}");
    leaks.search("job check", &said, &[SECRET, ARGUMENT]);
    let agent = site.agent().start();
    reload(&agent, &mut leaks);
    run_all(&agent);
    site.check(&agent, &mut leaks);
    leaks.assert_none();
}

#[test]
fn no_typo_in_a_crontab_shows_a_secret() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let site = Site::new();
    let mut leaks = Leaks::default();
    for (number, text) in site.texts(&CRONTABS).iter().enumerate() {
        site.write(&format!("cron.d/{number}"), text);
    }
    let agent = site.agent().start();
    reload(&agent, &mut leaks);
    site.check(&agent, &mut leaks);
    leaks.assert_none();
}

#[test]
fn no_typo_in_a_request_shows_a_secret() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let site = Site::new();
    let mut leaks = Leaks::default();
    let agent = site.agent().start();
    for (number, keys) in site.texts(&REQUESTS).iter().enumerate() {
        let job = format!(r#"{{"name":"j{number}","schedule":"@manually",{keys}}}"#);
        // A script prints these responses, and the role `run` gets those of a test.
        let reply = agent.unix().post("/v1/jobs?masked", &job);
        if reply.status == 201 {
            leaks.search("a response", &reply.json()["warnings"].to_string(), &[SECRET]);
        } else {
            leaks.search("a refusal", &reply.text(), &[SECRET]);
            // A backup may have what is now refused.
            let backup = format!(r#"[{{"decided_until":"2026-01-01T00:00:00Z",{}]"#, &job[1..]);
            leaks.search("a restore", &agent.unix().post("/v1/restore", backup).text(), &[SECRET]);
        }
        as_auditor(&agent, "POST", "/v1/jobs", Some(&job)).expect(403);
        if keys.contains("notify") {
            let tested = agent.unix().post(&format!("/v1/jobs/j{number}/notify-test"), "");
            leaks.search("a test", &tested.text(), &[SECRET]);
        }
    }
    assert!(job_names(&agent).len() > 50);
    // Whatever is masked, a client that sends it back changes nothing.
    for name in job_names(&agent) {
        let path = format!("/v1/jobs/{name}");
        let before = agent.unix().get(&path).json();
        let masked = agent.unix().get(&format!("{path}?masked")).json();
        agent.unix().put(&path, &masked).expect(201);
        assert_eq!(agent.unix().get(&path).json(), before, "{masked}");
    }
    run_all(&agent);
    site.check(&agent, &mut leaks);
    leaks.assert_none();
}

#[test]
fn no_typo_in_the_settings_shows_a_secret() {
    let site = Site::new();
    let mut leaks = Leaks::default();
    let mut valid = 0;
    for text in site.texts(&SETTINGS) {
        let (code, said) = run(&["check-config", &site.write("agent.conf", &text)]);
        leaks.search("check-config", &said, &[SECRET]);
        valid += usize::from(code == Some(0));
    }
    assert!(valid > 20, "only {valid} files are valid");
    // Released versions have accepted these.
    for (key, value) in [
        ("--notify-webhook", "http://ann:SECRETSERVER/"),
        ("--notify-webhook", "http:////ann:SECRET@SERVER/"),
        ("--notify-command", "KEY=SECRET /bin/false"),
        ("--notify-command", "http:/SERVER/SECRET"),
    ] {
        let value = value.replace("SECRET", SECRET).replace("SERVER", &site.server.to_string());
        let agent = Agent::builder().flag(key, &value).start();
        let job = json!({"name": "a", "schedule": "@manually", "command": "false"});
        leaks.search("a response", &agent.post("/v1/jobs", job).text(), &[SECRET]);
        let tested = agent.post("/v1/jobs/a/notify-test", "").expect(200);
        assert_eq!(tested.json()[0]["delivered"], false, "{value}");
        leaks.search("a test", &tested.text(), &[SECRET]);
        leaks.search("/ready", &agent.get("/ready").text(), &[SECRET]);
        leaks.search("the log", &agent.log(), &[SECRET]);
    }
    leaks.assert_none();
}
