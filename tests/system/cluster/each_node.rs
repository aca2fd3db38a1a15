//! Jobs for all nodes on a server and two workers, judged by a webhook and by what has run.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::sync::mpsc::Receiver;

use bellwether_needs::{Need, has};
use serde_json::{Value, json};

use super::Cluster;
use crate::common::commands::{command, screen, wait_for_text};
use crate::common::{Agent, Builder, DEADLINE, wait_until};
use crate::notify::serve;

const MANUAL: &str = include_str!("../../../docs/incidents.md");

/// The nodes are n1, n2 and n3.
struct Hosts {
    cluster: Cluster,
    webhook: SocketAddr,
    requests: Receiver<(String, String)>,
    messages: Vec<Value>,
}

impl Hosts {
    fn start(adapt: impl Fn(Builder) -> Builder) -> Self {
        let home = tempfile::tempdir().expect("a directory can be made");
        let mut cluster = Cluster::of_one(home, adapt(Agent::builder()));
        for _ in 0..2 {
            let worker = adapt(cluster.builder(&cluster.key())).args(["--server=false"]).start();
            cluster.agents.push(worker);
        }
        let (webhook, requests) = serve();
        Self { cluster, webhook, requests, messages: Vec::new() }
    }

    fn server(&self) -> &Agent {
        &self.cluster.agents[0]
    }

    /// Stores a job that exits on each node with its one of the `codes`.
    fn store(&self, name: &str, schedule: &str, codes: [u8; 3]) {
        let witness = self.cluster.home.path().join(name);
        let [one, two, three] = codes;
        let script = format!(
            "echo $BELLWETHER_NODE_NAME >> {}; case $BELLWETHER_NODE_NAME in \
             n1) exit {one};; n2) exit {two};; n3) exit {three};; esac",
            witness.display()
        );
        // With an address of its own, the first message about a job does not wait for others.
        let job = json!({
            "name": name, "schedule": schedule, "run_on": "all", "shell": true, "command": script,
            "skip_codes": [75], "start_deadline": "3s",
            "notify": {"webhook": format!("http://{}/{name}", self.webhook)},
        });
        self.server().post("/v1/jobs", job).expect(201);
    }

    fn run(&self, name: &str, codes: [u8; 3]) {
        self.store(name, "@manually", codes);
        self.server().post(&format!("/v1/jobs/{name}/run?wait=20s"), "").expect(200);
    }

    fn runs_on(&self, name: &str, node: &str) -> usize {
        let witness = fs::read_to_string(self.cluster.home.path().join(name)).unwrap_or_default();
        witness.lines().filter(|line| *line == node).count()
    }

    #[track_caller]
    fn succeed(&self, words: &str) -> String {
        let (code, text) = command(self.server(), words);
        assert_eq!(code, Some(0), "{words}: {text}");
        text
    }

    /// The job and the node of each open incident.
    fn open(&self) -> Vec<String> {
        let incidents = self.server().get("/v1/incidents").json();
        let shown = |it: &Value| format!("{} {}", it["job_name"], it["node_name"]).replace('"', "");
        let mut open = Vec::from_iter(incidents.as_array().expect("a list").iter().map(shown));
        open.sort_unstable();
        open
    }

    /// Waits until so many messages have come in all.
    #[track_caller]
    fn receive(&mut self, count: usize) {
        while self.messages.len() < count {
            let Ok((_, body)) = self.requests.recv_timeout(DEADLINE) else {
                panic!("{count} messages are wanted: {:?}", self.messages);
            };
            self.note(&body);
        }
    }

    /// A message whose delivery was interrupted comes again with the same id.
    fn note(&mut self, body: &str) {
        let message: Value = serde_json::from_str(body).expect("JSON");
        if self.messages.iter().all(|known| known["id"] != message["id"]) {
            self.messages.push(message);
        }
    }

    fn messages_about(&self, name: &str) -> Vec<&Value> {
        self.messages.iter().filter(|message| message["job_name"] == name).collect()
    }

    /// The commands that `status` and `why` print for the job `name`, without the program.
    fn remedies(&self, name: &str) -> BTreeSet<String> {
        let why = format!("why {name}");
        let texts = [screen(self.server(), "status"), self.succeed(&why)];
        let mut commands = BTreeSet::new();
        for part in texts.iter().flat_map(|text| text.split("bellwether ").skip(1)) {
            let words = part.split([';', ',', '\r', '\n']).next().unwrap_or_default();
            if ["rerun ", "ack ", "node undrain "].iter().any(|it| words.starts_with(it)) {
                commands.insert(words.to_owned());
            }
        }
        for words in &commands {
            self.succeed(&format!("{words} --dry-run"));
        }
        commands
    }
}

#[test]
fn a_webhook_hears_the_truth_about_each_node() {
    if !has(&[Need::Program("faketime")]) {
        return;
    }
    let clock = tempfile::NamedTempFile::new().expect("a file can be made");
    fs::write(clock.path(), "+0").expect("room");
    let path = clock.path().to_string_lossy();
    let mut hosts = Hosts::start(|agent| agent.fake_time("FAKETIME_TIMESTAMP_FILE", &path));

    // n2 fails while n3 reboots.
    hosts.cluster.agents[2].stop();
    let soon = jiff::Timestamp::from_second(jiff::Timestamp::now().as_second() + 2);
    hosts.store("export", &format!("@at {}", soon.expect("a time")), [0, 1, 0]);
    wait_until(DEADLINE, "n3 has missed its run", || (hosts.open().len() == 2).then_some(()));
    let recipe = MANUAL.lines().find(|line| line.contains(" --node db2 ")).expect("the recipe");
    let (words, _) = recipe["bellwether ".len()..].split_once(" '").expect("a reason");
    let words = words.replace("backup", "export").replace("db2", "n2");
    let text = hosts.succeed(&format!("{words} repaired"));
    assert!(text.contains("acknowledged 1 incident of export on n2"), "{text}");
    assert!(!text.contains("cancels"), "{text}");
    hosts.cluster.agents[2].restart();
    wait_until(DEADLINE, "n3 has caught up", || hosts.open().is_empty().then_some(()));
    assert_eq!(["n1", "n2", "n3"].map(|node| hosts.runs_on("export", node)), [1, 1, 1]);

    hosts.run("vacuum", [75, 1, 75]);
    hosts.run("renew", [1, 0, 0]);
    hosts.run("backup", [0, 1, 0]);
    hosts.receive(4);
    hosts.run("vacuum", [75, 75, 0]);
    hosts.run("renew", [1, 0, 1]);
    hosts.succeed("node drain n2");
    hosts.run("backup", [0, 0, 0]);
    assert_eq!(hosts.open(), ["backup n2", "renew n1", "renew n3"]);

    // A new leader sends at once what would wait for a minute.
    hosts.cluster.agents[0].stop();
    hosts.cluster.agents[0].restart();
    hosts.receive(6);
    assert_eq!(hosts.messages_about("renew").len(), 1);
    for agent in hosts.cluster.agents.iter_mut().rev() {
        agent.stop();
    }
    fs::write(clock.path(), "+61m").expect("room");
    for agent in &mut hosts.cluster.agents {
        agent.restart();
    }
    hosts.receive(7);
    wait_until(DEADLINE, "no notification waits", || {
        let metrics = hosts.server().get("/metrics").text();
        (!metrics.contains("\nbellwether_oldest_notice_timestamp_seconds ")).then_some(())
    });
    while let Ok((_, body)) = hosts.requests.try_recv() {
        hosts.note(&body);
    }
    for (name, wanted) in [
        ("backup", &["failure"][..]),
        ("renew", &["failure", "failure"]),
        ("vacuum", &["failure", "recovery"]),
        ("export", &["failure", "resolved"]),
    ] {
        let events = Vec::from_iter(hosts.messages_about(name).iter().map(|it| &it["event"]));
        assert_eq!(events, wanted, "{name}");
    }
    let further = hosts.messages_about("renew")[1]["text"].as_str().expect("a text");
    assert!(further.starts_with("renew failed on n3 "), "{further}");
    assert!(further.ends_with(" It is failing on 2 nodes, newly on 1: n3."), "{further}");

    // If it is killed, libfaketime leaves a semaphore that fails the next faketime with that PID.
    for agent in hosts.cluster.agents.iter_mut().rev() {
        agent.stop();
    }
}

#[test]
fn status_and_why_print_only_commands_that_work() {
    let mut hosts = Hosts::start(|agent| agent);
    let all = "ack a --reason TEXT";
    let only_n2 = "ack a --node n2 --reason TEXT";
    hosts.run("a", [0, 1, 0]);
    assert_eq!(Vec::from_iter(hosts.remedies("a")), [all, "rerun a"]);
    hosts.succeed("pause");
    assert_eq!(Vec::from_iter(hosts.remedies("a")), [all]);
    assert!(!command(hosts.server(), "status").1.contains("rerun"));
    hosts.succeed("unpause");
    hosts.succeed("node drain n2");
    assert_eq!(Vec::from_iter(hosts.remedies("a")), [only_n2, all, "node undrain n2"]);
    assert!(command(hosts.server(), "status").1.contains(only_n2));
    hosts.succeed("node undrain n2");
    hosts.store("a", "@manually", [0, 0, 0]);
    hosts.succeed("rerun a -f");
    assert_eq!(["n1", "n2", "n3"].map(|node| hosts.runs_on("a", node)), [1, 2, 1]);
    assert_eq!(hosts.open(), [""; 0]);

    hosts.run("a", [0, 2, 3]);
    let shown = screen(hosts.server(), "status");
    let causes = ["n2: it exited with status 2", "n3: it exited with status 3"];
    assert!(causes.iter().any(|cause| shown.contains(cause)), "{shown}");
    assert!(hosts.succeed(only_n2).contains("within an hour if other nodes fail"));
    hosts.succeed(all);

    assert_eq!(command(hosts.server(), "ack a --node n9 --reason TEXT").0, Some(1));
    assert!(hosts.succeed(only_n2).contains("a has nothing to acknowledge on n2"));

    // The removal of n2 makes its run lost.
    hosts
        .server()
        .patch("/v1/jobs/a", json!({"command": "[ $BELLWETHER_NODE_NAME != n2 ] || sleep 600"}))
        .expect(201);
    hosts.succeed("run a");
    wait_for_text(&hosts.cluster.agents[1], "status", "Running: 1 run");
    hosts.cluster.agents[1].kill9();
    wait_until(2 * DEADLINE, "n2 is removed", || {
        (command(hosts.server(), "node remove n2").0 == Some(0)).then_some(())
    });
    assert_eq!(hosts.open(), ["a n2"]);
    assert_eq!(Vec::from_iter(hosts.remedies("a")), [all]);
    hosts.store("b", "@manually", [0, 0, 0]);
    hosts.succeed("ack --all --node n2 --reason TEXT");
    assert_eq!(hosts.open(), [""; 0]);
    assert!(hosts.succeed("audit").contains("only on n2: TEXT"));
}
