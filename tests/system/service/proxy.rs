//! The agent behind a real nginx that has the lines from the manual.

use crate::common::{Agent, Client, DEADLINE, wait_until};
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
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
        let home = agent.home();
        let dir = agent.home().display();
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|name| format!("{name}_temp_path {dir}/nginx-temp;"))
            .concat();
        let settings = format!(
            "daemon off; master_process off; pid {dir}/nginx.pid; events {{}}
             http {{ access_log off; proxy_read_timeout 1s; {temporary}
             server {{ listen unix:{dir}/nginx.sock; {example} }} }}"
        );
        let file = home.join("nginx.conf");
        let socket = home.join("nginx.sock");
        fs::write(&file, settings).unwrap();
        let mut command = Command::new("nginx");
        command.env("PATH", std::env::var("PATH").unwrap() + ":/usr/sbin");
        let process = command.args(["-e", "stderr", "-c"]).arg(file).spawn().unwrap();
        let nginx = Self { process, socket, base: format!("http://{HOST}/cron") };
        wait_until(DEADLINE, "nginx listens", || UnixStream::connect(&nginx.socket).ok());
        nginx
    }

    fn curl(&self, path: &str) -> Command {
        let mut curl = Command::new("curl");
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
    check("1.1");
}

/// That is the default of nginx, with which it fills a buffer first unless the response forbids it.
#[test]
fn output_is_also_live_if_nginx_speaks_http_1_0() {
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
