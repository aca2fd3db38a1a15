//! `cluster init` and `cluster join` with real agents, and single nodes that are told to join. The
//! test takes the place of systemd; `make vm-test` uses the real one.

use crate::common::commands::wait_for_text;
use crate::common::{
    Agent, DEADLINE, DEFAULT_RUN_ON, Net, isolated, make_key, wait_until, write_program,
};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;
use tempfile::TempDir;

const PROGRAM: &str = env!("CARGO_BIN_EXE_bellwether");
/// Leaves its request in a file, and waits until the test has removed that.
const SYSTEMCTL: &str = "#!/bin/sh\necho $1 >$0.new; mv $0.new $0.asked
while [ -e $0.asked ]; do sleep 0.02; done\n";

/// A host with the service.
struct Host {
    agent: Agent,
    etc: TempDir,
    address: String,
    restarts: usize,
}

impl Host {
    fn install(net: &Net, number: usize, settings: &str) -> Self {
        let etc = tempfile::tempdir().expect("a directory");
        let config = etc.path().join("bellwether.conf");
        let data = etc.path().join("data");
        let text =
            format!("# ours\nnode-name = n{number}\ndata-dir = {}\n{settings}", data.display());
        fs::write(&config, text).expect("room");
        let systemctl = etc.path().join("systemctl");
        write_program(&systemctl, SYSTEMCTL);
        let agent = Agent::builder().data_dir(data).flag("--config", &config.to_string_lossy());
        let agent = agent.env(DEFAULT_RUN_ON, "");
        Self { agent: agent.start(), etc, address: net.address(number), restarts: 0 }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.etc.path().join(name)
    }

    /// Runs `bellwether LINE`, and checks its exit code and what it prints.
    #[track_caller]
    fn run(&mut self, line: &str, code: i32, wanted: &str) {
        let mut command = isolated(PROGRAM);
        command.args(line.split(' ')).current_dir(self.etc.path()).stdin(Stdio::null());
        if line.starts_with("cluster") {
            command.args(["--config", "bellwether.conf", "--bind-addr", &self.address]);
        }
        command.env("PATH", format!("{}:/usr/bin:/bin", self.etc.path().display()));
        command.env("BELLWETHER_ADDR", self.agent.data_dir().join("api.sock"));
        if let Ok(input) = fs::File::open(self.file("stdin")) {
            command.stdin(input);
        }
        let mut child =
            command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it runs");
        wait_until(3 * DEADLINE, line, || {
            self.serve_systemctl();
            child.try_wait().expect("it is a child")
        });
        let output = child.wait_with_output().expect("it has ended");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.code() == Some(code) && text.contains(wanted), "{line}: {text}");
    }

    fn serve_systemctl(&mut self) {
        let Ok(request) = fs::read_to_string(self.file("systemctl.asked")) else { return };
        if self.agent.is_running() {
            self.agent.stop();
        }
        if request == "restart\n" {
            self.restarts += 1;
            self.agent.relaunch();
            self.agent.wait_until_listening();
        }
        fs::remove_file(self.file("systemctl.asked")).expect("it is there");
    }

    /// Checks that `line` changes neither the files nor the jobs, and restarts nothing.
    #[track_caller]
    fn run_without_effect(&mut self, line: &str, code: i32, wanted: &str) {
        let state = |host: &Self| {
            let files =
                ["bellwether.conf", "cluster.key"].map(|name| fs::read(host.file(name)).ok());
            let jobs = host.agent.get("/v1/jobs?fields=name,version");
            (files, host.restarts, (jobs.status == 200).then(|| jobs.json()))
        };
        let before = state(self);
        self.run(line, code, wanted);
        assert_eq!(state(self), before, "{line}");
    }

    fn add_settings(&mut self, text: &str) {
        let path = self.file("bellwether.conf");
        fs::write(&path, fs::read_to_string(&path).expect("it is there") + text).expect("room");
        self.agent.stop();
        self.agent.relaunch();
        self.agent.wait_until_listening();
    }

    fn lose_data(&mut self) {
        if self.agent.is_running() {
            self.agent.stop();
        }
        fs::remove_dir_all(self.agent.data_dir()).expect("it is there");
        self.agent.relaunch();
        self.agent.wait_until_listening();
    }

    /// The status of `GET path`. There is none while the agent starts anew to join a cluster.
    fn status_of(&self, path: &str) -> Option<u16> {
        Some(self.agent.tcp().try_request("GET", path, &[], None).ok()?.status)
    }

    #[track_caller]
    fn assert_unready(&self) {
        assert_ne!(wait_until(DEADLINE, "it responds", || self.status_of("/ready")), 200);
    }

    /// The nodes on which a manual run of `job` has run.
    fn nodes_of(&mut self, job: &str) -> Vec<String> {
        self.run(&format!("run -f {job}"), 0, "");
        let Value::Array(runs) = self.agent.get(&format!("/v1/jobs/{job}/executions")).json()
        else {
            panic!("no list")
        };
        runs.iter().map(|run| run["node_name"].as_str().expect("a name").to_owned()).collect()
    }
}

#[test]
fn one_node_with_jobs_grows_to_three_voters_and_a_worker_and_no_job_multiplies() {
    let net = Net::draw();
    let mut hosts = [1, 2, 3, 4].map(|number| Host::install(&net, number, ""));
    let [first, second, third, worker] = &mut hosts;
    fs::write(first.file("bellwether.conf"), "node-name = n1\ndefault-run-on = all\n")
        .expect("room");
    first.agent.restart();
    first.run("add invoices @manually true", 0, "");
    let key = first.file("cluster.key").display().to_string();
    let join = format!("cluster join {} --key-file {key}", first.address);

    first.run_without_effect("cluster init", 2, "1 job (invoices) would run on every node");
    first.run_without_effect("cluster init --pin --dry-run", 0, "would pin 1 job (invoices) to n1");
    first.run_without_effect("cluster init --pin --key-file systemctl", 1, "systemctl: ");
    second.run_without_effect(&format!("cluster join {}", first.address), 2, "key of the cluster");
    first.run("cluster init --pin", 0, "Voters: n1. The cluster needs each of them");
    first.run_without_effect("cluster init", 0, "Voters: n1.");
    assert_eq!(fs::metadata(&key).expect("a key").permissions().mode() & 0o007, 0);

    let nobody = format!("cluster join {} --key-file {key}", net.address(9));
    second.run_without_effect(&nobody, 1, "cannot reach");
    second.run_without_effect(&format!("{join} --dry-run"), 0, "would join the cluster as a voter");
    second.run(&join, 0, "Voters: n1, n2. The cluster needs each of them");
    second.run_without_effect(&join, 0, "Voters: n1, n2.");
    third.run("add own @manually true", 0, "");
    third.run_without_effect(&join, 1, "n3 has 1 job; joining would lose the history");
    third.run_without_effect(&format!("{join} --reset --dry-run"), 0, "would move the data");
    third.run(
        &format!("{join} --reset"),
        0,
        "Voters: n1, n2, n3. The cluster survives the loss of 1 server.",
    );
    worker.run(&format!("{join} --worker"), 0, "n4 is a worker of the cluster.");
    worker.run_without_effect(&format!("{join} --worker"), 0, "n4 is a worker");

    let settings = fs::read_to_string(third.file("bellwether.conf")).expect("it is there");
    let wanted = ["# ours\n", "default-run-on = all\n", &format!("join = {}\n", second.address)];
    assert!(wanted.iter().all(|line| settings.contains(line)), "{settings}");
    assert_eq!(third.nodes_of("invoices"), ["n1"]);
    third.run("add everywhere @manually true", 0, "");
    assert_eq!(third.nodes_of("everywhere").len(), 4);
}

/// Three voters with the job `invoices`. The first has founded them, and has `jobs.backup`.
fn three_voters(net: &Net) -> [Host; 3] {
    let mut hosts = [1, 2, 3].map(|number| Host::install(net, number, ""));
    hosts[0].run("add invoices @manually true", 0, "");
    hosts[0].run("cluster init --no-pin", 0, "Voters: n1.");
    let key = hosts[0].file("cluster.key");
    let join = format!("cluster join {} --key-file {}", hosts[0].address, key.display());
    hosts[1].run(&join, 0, "Voters: n1, n2.");
    hosts[2].run(&join, 0, "Voters: n1, n2, n3.");
    hosts[0].run("backup jobs.backup", 0, "1 job");
    hosts
}

#[test]
fn a_founder_that_has_lost_its_data_returns_to_its_cluster() {
    let [mut first, second, _third] = three_voters(&Net::draw());
    first.lose_data();
    first.assert_unready();
    // The others call an absent server once a minute, and keep its name for as long.
    wait_until(Duration::from_secs(200), "it has the job again", || {
        (first.status_of("/v1/jobs/invoices")? == 200).then_some(())
    });
    first.run(&format!("cluster join {}", second.address), 0, "survives the loss of 1 server");
    first.run("restore jobs.backup", 0, "1 unchanged");
    assert_eq!(first.nodes_of("invoices").len(), 1);
}

#[test]
fn after_the_loss_of_all_servers_any_one_founds_a_new_cluster_on_request() {
    for founder in [0, 1] {
        let mut hosts = three_voters(&Net::draw());
        let restore = format!("restore {}", hosts[0].file("jobs.backup").display());
        for host in &mut hosts {
            host.agent.stop();
        }
        hosts[0].lose_data();
        hosts[1].lose_data();
        let join = format!("cluster join {}", hosts[founder].address);
        let host = &mut hosts[founder];
        wait_for_text(&host.agent, "status", "cluster init");
        host.run_without_effect("cluster init", 2, "--yes");
        host.run_without_effect("cluster init --dry-run", 0, "would found a new cluster");
        host.run("cluster init --yes", 0, "Voters: n");
        host.run_without_effect("cluster init --yes", 0, "Voters: n");
        hosts[1 - founder].run(&join, 0, "Voters: n1, n2.");
        hosts[founder].run(&restore, 0, "1 created");
        assert_eq!(hosts[1 - founder].nodes_of("invoices").len(), 1);
        hosts[founder].lose_data();
        hosts[founder].assert_unready();
    }
}

#[test]
fn a_rebuilt_server_cannot_restore_while_its_former_cluster_responds() {
    let net = Net::draw();
    let [mut first, mut second, mut third] = three_voters(&net);
    let backup = first.file("jobs.backup");
    let restore = format!("restore {}", backup.display());
    first.agent.stop();
    let mut rebuilt = Host::install(&net, 1, "");
    fs::copy(&backup, rebuilt.file("stdin")).expect("room");
    for line in [&restore, &format!("{restore} --replace --yes"), "restore -"] {
        rebuilt.run_without_effect(line, 1, "cluster join");
    }
    let text = fs::read_to_string(&backup).expect("the backup");
    let refusal = rebuilt.agent.unix().post("/v1/restore", text).expect(409).text();
    assert!(refusal.contains("still responds"), "{refusal}");
    assert_eq!(rebuilt.agent.get("/v1/jobs").text().trim(), "[]");
    Host::install(&net, 4, "").run(&restore, 0, "1 created");
    second.agent.stop();
    rebuilt.run_without_effect(&restore, 1, &format!("cluster join {} --reset", third.address));
    third.agent.stop();
    rebuilt.run("restore -", 0, "1 created");
}

#[test]
fn a_founder_without_jobs_can_still_join_another_cluster() {
    let net = Net::draw();
    let mut hosts = [1, 2].map(|number| Host::install(&net, number, ""));
    for host in &mut hosts {
        host.run("cluster init", 0, "Voters: n");
    }
    let key = hosts[0].file("cluster.key");
    let join = format!("cluster join {} --key-file {}", hosts[0].address, key.display());
    hosts[1].run(&join, 0, "Voters: n1, n2.");
}

#[test]
fn a_single_node_joins_by_its_settings_only_if_it_has_never_had_a_job() {
    let net = Net::draw();
    let mut hosts =
        [1, 2, 3, 4].map(|number| Host::install(&net, number, "default-run-on = all\n"));
    let key = hosts[0].file("key");
    make_key(PROGRAM.as_ref(), &key);
    for host in &mut hosts[2..] {
        host.run("add own @manually true", 0, "");
    }
    hosts[3].run("job delete own", 0, "");
    // The first node has the same settings, and so finds itself in the list.
    let first = hosts[0].address.clone();
    for host in &mut hosts {
        let own = &host.address;
        let key = key.display();
        host.add_settings(&format!(
            "bind-addr = {own}\njoin = {first}\nencrypt-file = {key}\nserver = true\n"
        ));
    }
    hosts.iter_mut().for_each(|host| host.agent.wait_until_ready());
    let count = |host: &Host| host.agent.get("/v1/members").json().as_array().map(Vec::len);
    wait_until(DEADLINE, "n2 has joined", || (count(&hosts[1]) == Some(2)).then_some(()));
    assert_eq!(count(&hosts[0]), Some(2));
    hosts[0].run("add shared @manually true", 0, "");
    assert_eq!(hosts[0].nodes_of("shared").len(), 2);
    for (host, is_joined) in hosts.iter_mut().zip([true, true, false, false]) {
        let warnings = host.agent.get("/ready").json()["warnings"].clone();
        assert_eq!(warnings.to_string().contains("not_joined"), !is_joined, "{warnings}");
    }
    hosts[2].run("status", 0, "bellwether cluster join");
    assert_eq!(hosts[2].nodes_of("own"), ["n3"]);
}

#[test]
fn single_nodes_without_jobs_create_a_cluster_with_bootstrap_expect() {
    let net = Net::draw();
    let mut hosts = [1, 2, 3].map(|number| Host::install(&net, number, ""));
    let key = hosts[0].file("key");
    make_key(PROGRAM.as_ref(), &key);
    let all = [1, 2, 3].map(|number| net.address(number)).join(", ");
    for host in &mut hosts {
        let own = &host.address;
        let key = key.display();
        host.add_settings(&format!(
            "bind-addr = {own}\njoin = {all}\nencrypt-file = {key}\nbootstrap-expect = 3\n"
        ));
    }
    hosts.iter_mut().for_each(|host| host.agent.wait_until_ready());
    let margin = || (hosts[0].agent.get("/v1/voters").json()["tolerates"] == 1).then_some(());
    wait_until(DEADLINE, "three voters", margin);
}

#[test]
fn a_new_job_of_a_file_follows_the_default_and_a_stored_one_keeps_all_nodes() {
    let mut host = Host::install(&Net::draw(), 1, "");
    let job = json!({"name": "old", "schedule": "@manually", "command": "true"});
    host.agent.post("/v1/restore", json!([job])).expect(200);
    let file = ["old", "new"].map(|name| format!("[{name}]\nschedule = @daily\ncommand = true\n"));
    fs::write(host.file("jobs.conf"), file.concat()).expect("room");
    for _ in 0..2 {
        host.run("job apply -f jobs.conf", 0, "");
        let run_on = |name| host.agent.get(&format!("/v1/jobs/{name}")).json()["run_on"].clone();
        assert_eq!(["old", "new"].map(run_on), ["all", "any"]);
    }
}
