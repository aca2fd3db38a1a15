//! An application's callbacks: HTTP jobs that run once.

mod calls;
mod cancel;
mod clients;
mod credentials;
pub(crate) mod crowd;
mod delivery;
mod endings;
pub(crate) mod process;
pub(crate) mod receiver;
pub(crate) mod recipe;
mod reuse;
mod selection;
mod threads;
mod unsent;

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use bellwether_needs::{Need, has};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::common::commands::{screen, wait_for_text};
use crate::common::{Agent, DEADLINE, isolated, program, wait_until};
use receiver::{OK, Receiver, Response};

pub(crate) fn callback(url: &str, at: Timestamp) -> Value {
    json!({
        "name": "a", "schedule": format!("@at {at}"), "ephemeral": true, "executor": "http",
        "executor_config": {"method": "POST", "url": url},
    })
}

#[test]
fn a_callback_for_now_arrives_once_and_can_schedule_itself_again() {
    let mut agent = Agent::start();
    let api = agent.unix();
    let now = Timestamp::now();
    let receiver = Receiver::start(move |earlier, address| {
        if earlier == 0 {
            let later = Timestamp::now() + SignedDuration::from_secs(2);
            api.post("/v1/jobs", callback(&format!("http://{address}/second"), later)).expect(201);
        }
        Response::Close(OK.into())
    });
    let stored = agent.post("/v1/jobs", callback(&receiver.url(), now)).expect(201).json();
    assert_eq!(stored["warnings"], Value::Null);
    receiver.wait_for("POST /second ");
    wait_until(DEADLINE, "the job is deleted", || {
        (agent.get("/v1/jobs/a").status == 404).then_some(())
    });

    // The application has not got the response, and repeats its request.
    agent.restart();
    let repeated = agent.post("/v1/jobs", callback(&receiver.url(), now)).expect(201).text();
    assert!(repeated.contains("has already had its run"), "{repeated}");
    let last = callback(&format!("{}last", receiver.url()), now - SignedDuration::from_secs(1));
    agent.post("/v1/jobs", last).expect(201);
    receiver.wait_for("POST /last ");
    assert_eq!(receiver.take().len(), 3);
}

#[test]
fn a_retry_that_is_cancelled_or_overtaken_by_a_success_raises_no_alarm() {
    let hook = Receiver::always(OK);
    let down = Receiver::always(&OK.replace("200", "500"));
    let agent = Agent::builder().flag("--notify-webhook", &hook.url()).start();
    let now = Timestamp::now();
    for name in ["cancelled", "overtaken", "last"] {
        let mut job = callback(&down.url(), now - SignedDuration::from_secs(1));
        job["name"] = name.into();
        job["retries"] = u8::from(name != "last").into();
        job["retry_backoff"] = "5m".into();
        agent.post("/v1/jobs", job).expect(201);
        let path = format!("/v1/jobs/{name}");
        wait_until(DEADLINE, "the call has failed", || {
            agent.get(&format!("{path}/executions")).text().contains("status 500").then_some(())
        });
        let again =
            json!({"schedule": format!("@at {now}"), "executor_config": {"url": hook.url()}});
        match name {
            "cancelled" => agent.delete(&format!("{path}?kill"), "").expect(200),
            "overtaken" => agent.patch(&path, again).expect(201),
            _ => break,
        };
        wait_until(DEADLINE, "it is deleted", || (agent.get(&path).status == 404).then_some(()));
    }
    let first = hook.wait_for("failure");
    assert!(!first.contains("cancelled") && !first.contains("overtaken"), "{first}");
}

#[test]
fn the_setting_chooses_the_client_of_jobs_webhooks_and_the_heartbeat() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    for (setting, user_agent) in [("built-in", "bellwether/"), ("curl", "curl/")] {
        let receivers = Receivers::start();
        let agent = Agent::builder().flag("--http-client", setting).args(receivers.flags()).start();
        receivers.check(&agent, user_agent);
    }
}

/// The servers for the three kinds of requests.
pub(crate) struct Receivers {
    working: Receiver,
    flags: [String; 2],
}

impl Receivers {
    pub(crate) fn start() -> Self {
        let working = Receiver::always(OK);
        let webhook = format!("--notify-webhook={}hook", working.url());
        Self { flags: [webhook, format!("--heartbeat={}beat", working.url())], working }
    }

    pub(crate) fn flags(&self) -> impl Iterator<Item = &str> {
        self.flags.iter().map(String::as_str)
    }

    /// `agent` has the flags, and must send each kind with this `user_agent`.
    #[track_caller]
    pub(crate) fn check(&self, agent: &Agent, user_agent: &str) {
        let mut job = callback(&format!("{}job", self.working.url()), Timestamp::now());
        job["executor_config"]["expectCode"] = "204".into();
        job["env"] = json!({"BELLWETHER_HTTP_CLIENT": "built-in"});
        agent.post("/v1/jobs?runoncreate", job).expect(201);
        for start in ["POST /job ", "POST /hook ", "GET /beat "] {
            let request = self.working.wait_for(start);
            assert!(request.contains(&format!("User-Agent: {user_agent}")), "{request}");
        }
        self.working.wait_for("the response has the status 200, not 204");
        let tested = agent.post("/v1/jobs/a/notify-test", "").expect(200).json();
        assert_eq!(tested[0]["delivered"], true, "{tested}");
    }
}

#[test]
fn the_recipes_of_the_manual_work() {
    if !has(&[Need::Program("curl"), Need::Program("jq")]) {
        return;
    }
    let receiver = Receiver::start(|earlier, _| {
        Response::Close(OK.replace("200", if earlier == 0 { "503" } else { "200" }).into())
    });
    let dir = tempfile::tempdir().expect("a directory");
    let page = include_str!("../../../docs/callbacks.md")
        .replace("/etc/bellwether", &dir.path().display().to_string())
        .replace("http://shop.example/", &receiver.url())
        .replace("-m 640 -g bellwether", "-m 600");
    let blocks = page.split("```").skip(1).step_by(2);
    let blocks = Vec::from_iter(blocks.map(|block| block.split_once('\n').expect("a language").1));
    let recipe = |phrase: &str| {
        let block = blocks.iter().find(|block| block.contains(phrase)).expect(phrase);
        if !block.starts_with("$ ") {
            return (*block).to_owned();
        }
        // The commands of a transcript continue on indented lines.
        let lines = block
            .lines()
            .filter_map(|line| line.strip_prefix("$ ").or_else(|| line.strip_prefix("    ")));
        Vec::from_iter(lines).join("\n").replace("1043", "1042")
    };
    let [token, settings, create] = &["keygen", "token-file", "+10 minutes"].map(recipe);
    let [postpone, cancel, search] = &["-X PATCH", "-X DELETE", "/v1/audit"].map(recipe);
    let [rerun, select] = &["rerun shop-remind", "--receiver"].map(recipe);
    let shell = |script: &str| {
        let programs = program().with_file_name("");
        let script = format!("PATH={}:$PATH\n{script}", programs.display());
        let output = isolated("sh").args(["-ec", &script]).output().expect("it starts");
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };
    let said = shell(token);
    let token = said.split_whitespace().find(|word| word.starts_with("bw_")).expect("a token");
    let config = dir.path().join("bellwether.conf");
    fs::write(&config, settings).expect("room");
    fs::set_permissions(&config, Permissions::from_mode(0o600)).expect("it is ours");
    let agent = Agent::builder().flag("--config", &config.display().to_string()).start();
    let send = |script: &str| {
        let script = script.replace("127.0.0.1:8080", &agent.address().to_string());
        shell(&format!("TOKEN={token}\n{script}"))
    };
    let minutes_left = || {
        let job = agent.unix().get("/v1/jobs/shop-remind-1042").json();
        let next: Timestamp = job["next"].as_str()?.parse().ok()?;
        Some((next.duration_since(Timestamp::now()).as_secs() + 30) / 60)
    };
    for (script, wanted) in [(create, Some(10)), (postpone, Some(60)), (cancel, None)] {
        send(script);
        assert_eq!(minutes_left(), wanted, "{script}");
    }
    assert!(!send(search).contains("has succeeded"));
    send(&create.replace("+10 minutes", "now"));
    wait_until(DEADLINE, "the retry has succeeded", || {
        (agent.unix().get("/v1/jobs/shop-remind-1042").status == 404).then_some(())
    });
    let requests = receiver.take();
    assert!(requests.len() == 2 && requests[1].ends_with(r#"{"order": 1042}"#), "{requests:?}");
    wait_until(DEADLINE, "the log says so", || {
        send(search).contains("has succeeded").then_some(())
    });
    // That makes the agent forget the job.
    agent.unix().delete("/v1/jobs/shop-remind-1042/versions", "").expect(200);
    let why = Vec::from_iter(screen(&agent, "why shop-remind-1042").split_whitespace()).join(" ");
    assert!(why.contains("The audit log says") && why.contains("200, at attempt 2."), "{why}");
    let patient = create.replace(r#""retries""#, r#""retry_backoff": "5m", "retries""#);
    send(&patient.replace("+10 minutes", "now").replace("1042", "1043"));
    wait_for_text(&agent, "why shop-remind-1043", "it is retried at");
    let socket = agent.data_dir().join("api.sock");
    send(&format!("BELLWETHER_ADDR={} {}", socket.display(), rerun.replace("1044", "1043")));
    wait_until(DEADLINE, "the rerun has succeeded", || {
        (agent.unix().get("/v1/jobs/shop-remind-1043").status == 404).then_some(())
    });
    let requests = receiver.take();
    let id = |at: usize| requests[at].lines().find(|line| line.starts_with("webhook-id"));
    assert!(requests.len() == 2 && id(0).is_some() && id(0) == id(1), "{requests:?}");

    send(&patient.replace("+10 minutes", "now").replace("1042", "1044"));
    wait_for_text(&agent, "why shop-remind-1044", "it is retried at");
    let (select, _delete) = select.trim_end().rsplit_once('\n').expect("several commands");
    let select = select.replace("shop.example", receiver.url().trim_end_matches('/'));
    let said = send(&format!("export BELLWETHER_ADDR={}\n{select}", socket.display()));
    assert!(said.contains("shop-remind-1044"), "{said}");
    wait_until(DEADLINE, "the selected call has succeeded", || {
        (agent.unix().get("/v1/jobs/shop-remind-1044").status == 404).then_some(())
    });
}

#[test]
fn a_callback_says_that_it_waits_for_the_end_of_a_pause() {
    let agent = Agent::builder().start();
    agent.post("/v1/pause", "").expect(200);
    let due = Timestamp::now() + SignedDuration::from_secs(1);
    let schedule = format!("@at {due:.0}");
    let job = json!({"name": "a", "schedule": schedule, "command": "true", "ephemeral": true});
    agent.post("/v1/jobs", job).expect(201);
    let list = wait_for_text(&agent, "jobs", "it is due, and waits for the end of the pause");
    assert!(!list.contains("never"), "{list}");
    agent.post("/v1/unpause", "").expect(200);
    wait_for_text(&agent, "api /v1/executions", "succeeded");
}
