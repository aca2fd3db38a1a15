//! Chains and rolls on a server and five workers, judged by what the jobs write into files.

use std::fs;
use std::net::SocketAddr;
use std::sync::mpsc::Receiver;

use serde_json::{Value, json};

use super::{AGAIN_WITHIN, Cluster};
use crate::common::commands::{command, row_of, screen, wait_for_text};
use crate::common::{Agent, wait_until};
use crate::notify::serve;

/// The nodes are n1 to n6.
struct Hosts {
    cluster: Cluster,
    webhook: SocketAddr,
    requests: Receiver<(String, String)>,
}

impl Hosts {
    fn start() -> Self {
        let home = tempfile::tempdir().expect("a directory can be made");
        let mut cluster = Cluster::of_one(home, Agent::builder());
        for _ in 0..5 {
            let worker = cluster.builder(&cluster.key()).args(["--server=false"]).launch();
            cluster.agents.push(worker);
        }
        cluster.wait_until_ready();
        let (webhook, requests) = serve();
        Self { cluster, webhook, requests }
    }

    fn server(&self) -> &Agent {
        &self.cluster.agents[0]
    }

    /// Stores a job that notes each start, and hangs or fails where [`Hosts::set`] says so.
    fn store(&self, name: &str, mut job: Value) {
        let home = self.cluster.home.path().display();
        job["command"] = format!(
            "cd {home}; n=$BELLWETHER_NODE_NAME; echo $n:$BELLWETHER_PARENT_RESULT >> {name}; \
             while [ -e '{name} hangs on '$n ]; do sleep 0.05; done; \
             [ ! -e '{name} fails on '$n ]"
        )
        .into();
        job["name"] = name.into();
        job["shell"] = true.into();
        job["start_deadline"] = "5s".into();
        // With an address of its own, the first message about a job does not wait for others.
        job["notify"]["webhook"] = format!("http://{}/{name}", self.webhook).into();
        self.server().post("/v1/jobs", job).expect(201);
    }

    fn set(&self, fault: &str) {
        fs::write(self.cluster.home.path().join(fault), "").expect("room");
    }

    fn repair(&self, fault: &str) {
        fs::remove_file(self.cluster.home.path().join(fault)).expect("it was set");
    }

    /// The starts of the job `name` in their order, each with the result of a parent that has not
    /// succeeded.
    fn starts(&self, name: &str) -> Vec<String> {
        let text = fs::read_to_string(self.cluster.home.path().join(name)).unwrap_or_default();
        text.lines().map(|it| it.replace("succeeded", "").trim_end_matches(':').into()).collect()
    }

    /// Waits until the job `name` has had these starts, in any order, and no others.
    #[track_caller]
    fn await_starts(&self, name: &str, wanted: &str) {
        let count = wanted.split(' ').count();
        let mut starts = wait_until(AGAIN_WITHIN, &format!("{name} starts on {wanted}"), || {
            Some(self.starts(name)).filter(|starts| starts.len() >= count)
        });
        starts.sort_unstable();
        assert_eq!(starts.join(" "), wanted, "{name}");
    }

    /// Runs a command, and checks its exit code and these `parts` of its output.
    #[track_caller]
    fn check(&self, words: &str, code: i32, parts: &[&str]) -> String {
        let (exit_code, text) = command(self.server(), words);
        println!("$ bellwether {words}\n{text}");
        assert_eq!(exit_code, Some(code), "{words}: {text}");
        for part in parts {
            assert!(text.contains(part), "{words} lacks {part}:\n{text}");
        }
        text
    }

    /// Runs the command that follows `purpose` in `text`, and follows it.
    #[track_caller]
    fn obey(&self, text: &str, purpose: &str) {
        let (_, rest) = text.split_once(&format!("{purpose}: bellwether ")).expect(text);
        let words = rest.split(['.', '\n']).next().expect("a command");
        let follow = if words.starts_with("rerun") { " -f" } else { "" };
        self.check(&format!("{words}{follow}"), 0, &[]);
    }

    fn await_rest(&self) {
        wait_until(AGAIN_WITHIN, "no run is open", || {
            (self.server().get("/v1/busy").json() == json!([])).then_some(())
        });
    }

    /// Checks that there has been just one notification since the last call, and that no other one
    /// waits. Returns its text, which must have these `parts`.
    #[track_caller]
    fn check_alert(&self, parts: &[&str]) -> String {
        let (_, body) = self.requests.recv_timeout(AGAIN_WITHIN).expect("a message comes");
        wait_until(AGAIN_WITHIN, "no further notification waits", || {
            let metrics = self.server().get("/metrics").text();
            (!metrics.contains("\nbellwether_oldest_notice_timestamp_seconds ")).then_some(())
        });
        assert_eq!(self.requests.try_recv().ok(), None);
        let message: Value = serde_json::from_str(&body).expect("JSON");
        let text = message["text"].as_str().expect("a text");
        println!("{text}");
        assert!(parts.iter().all(|part| text.contains(part)), "{text}");
        text.to_owned()
    }
}

fn soon() -> String {
    let at = jiff::Timestamp::from_second(jiff::Timestamp::now().as_second() + 3);
    format!("@at {}", at.expect("a time"))
}

fn backup(hosts: &Hosts) {
    hosts.store("dump", json!({"schedule": "@manually", "run_on": "all"}));
    hosts.store("upload", json!({"parent_job": "dump", "run_on": "parent"}));
    hosts.store("prune", json!({"parent_job": "upload", "run_on": "parent"}));
}

#[test]
fn each_host_finishes_its_backup_while_one_fails_one_hangs_and_one_is_down() {
    let mut hosts = Hosts::start();
    backup(&hosts);
    hosts.store("report", json!({"parent_job": "prune", "run_on": "any", "tags": {"node": "n1"}}));
    hosts.set("dump fails on n2");
    hosts.set("dump hangs on n3");
    hosts.cluster.agents[3].stop();
    hosts.server().patch("/v1/jobs/dump", json!({"schedule": soon()})).expect(201);
    hosts.await_starts("prune", "n1 n5 n6");

    let progress = "done on n1, n5, n6; waiting on n3; stopped on n2, n4";
    wait_for_text(hosts.server(), "why prune", progress);
    let why = hosts.check("why prune", 0, &["It is stopped: dump has not succeeded on n2, n4."]);
    let all = "done on n1, n5, n6; open on n3; failed on n2; missed on n4";
    hosts.check("why dump", 0, &[all, "Stops: upload, prune on n2, n4; report"]);
    let waiting = "Queued: upload on n3: it waits until its parent_job has ended on its node";
    hosts.check("status", 0, &[all, "└ upload, prune", "└ report", waiting]);
    hosts.check("runs upload", 0, &["an earlier step has failed", "an earlier step was missed"]);
    hosts.check("jobs --state stopped -o name", 0, &["prune\nreport\nupload\n"]);
    let jobs = screen(hosts.server(), "jobs");
    assert!(jobs.contains("1 failing, 2 stopped"), "{jobs}");

    hosts.cluster.agents[3].restart();
    hosts.await_starts("prune", "n1 n4 n5 n6");
    hosts.repair("dump fails on n2");
    hosts.obey(&why, "To resume it");
    hosts.await_starts("prune", "n1 n2 n4 n5 n6");
    assert_eq!(hosts.starts("report"), [""; 0]);
    hosts.repair("dump hangs on n3");
    hosts.await_starts("report", "n1");
    hosts.await_rest();
    hosts.await_starts("dump", "n1 n2 n2 n3 n4 n5 n6");
    hosts.await_starts("upload", "n1 n2 n3 n4 n5 n6");
    hosts.await_starts("prune", "n1 n2 n3 n4 n5 n6");
    hosts.check("status", 0, &["No job needs attention"]);
    assert_eq!(hosts.check("jobs --state stopped -o name", 0, &[]), "");
}

#[test]
fn a_failed_dump_sends_one_alert_and_a_disabled_one_shows_what_it_stops() {
    let hosts = Hosts::start();
    backup(&hosts);
    hosts.set("dump fails on n2");
    hosts.check("run dump -f", 1, &[]);
    hosts.await_starts("prune", "n1 n3 n4 n5 n6");
    hosts.await_rest();
    hosts.check_alert(&["dump failed on n2", "its rerun succeeds: upload, prune on n2."]);
    let status = hosts.check("status", 0, &["1 problem needs attention"]);
    let row = row_of(&status, "upload,");
    assert_eq!(row.as_deref(), Some("stopped upload, prune n2 until dump succeeds on n2"));
    let metrics = hosts.server().get("/metrics").text();
    assert_eq!(metrics.matches("\nbellwether_job_stopped{").count(), 2, "{metrics}");

    hosts.check("job disable dump", 0, &["this also stops its dependent jobs"]);
    hosts.check("status", 0, &["No job needs attention", "└ stopped: upload, prune"]);
    let why = hosts.check("why prune", 0, &["It is stopped: dump is disabled."]);
    hosts.obey(&why, "To resume it");

    // A step that waits for its parent is cancelled, and with it the steps after it.
    hosts.set("dump hangs on n3");
    hosts.check("run dump", 0, &[]);
    wait_for_text(hosts.server(), "why prune", "done on n1, n4, n5, n6; waiting on n3");
    hosts.check("kill upload --dry-run", 0, &["the run will not start"]);
    hosts.check("kill upload", 0, &["-n3-1 of upload"]);
    hosts.repair("dump hangs on n3");
    hosts.await_rest();
    hosts.await_starts("prune", "n1 n1 n3 n4 n4 n5 n5 n6 n6");
}

#[test]
fn the_kill_of_a_step_that_hangs_spares_the_hosts_that_are_still_to_come() {
    let hosts = Hosts::start();
    backup(&hosts);
    hosts.set("upload hangs on n2");
    hosts.set("dump hangs on n3");
    hosts.check("run dump", 0, &[]);
    hosts.await_starts("upload", "n1 n2 n4 n5 n6");
    hosts.await_starts("prune", "n1 n4 n5 n6");
    hosts.check("kill upload", 0, &["-n2-1 of upload", "upload still starts where it waits"]);
    hosts.repair("dump hangs on n3");
    hosts.await_starts("prune", "n1 n3 n4 n5 n6");
}

#[test]
fn a_clean_up_runs_on_each_host_whatever_has_happened_there() {
    let hosts = Hosts::start();
    hosts.store("mount", json!({"schedule": "@manually", "run_on": "all"}));
    hosts.store("copy", json!({"parent_job": "mount", "run_on": "parent", "timeout": "4s"}));
    let after_copy = |on| json!({"parent_job": "copy", "run_on": "parent", "parent_on": on});
    hosts.store("unmount", after_copy("always"));
    hosts.store("page", after_copy("failure"));
    for fault in ["mount fails on n2", "copy fails on n3", "copy hangs on n4", "mount hangs on n5"]
    {
        hosts.set(fault);
    }
    hosts.check("run mount --dry-run", 0, &["success also starts copy, unmount"]);
    hosts.check("run mount", 0, &[]);
    hosts.await_starts("unmount", "n1 n2:failed n3:failed n4:timed_out n6");
    hosts.check("kill mount --dry-run", 0, &["end also starts page, unmount"]);
    hosts.check("kill mount", 0, &[]);
    hosts.await_rest();
    hosts.await_starts("unmount", "n1 n2:failed n3:failed n4:timed_out n5:killed n6");
    hosts.await_starts("page", "n2:failed n3:failed n4:timed_out n5:killed");
    hosts.await_starts("copy", "n1 n3 n4 n6");
    assert_eq!(hosts.check("jobs --state stopped -o name", 0, &[]), "copy\n");
    hosts.check("runs page", 0, &["no earlier step has failed"]);
    hosts.check("why page", 0, &["done on n2, n3, n4, n5; skipped on n1, n6"]);
    hosts.check("why copy", 0, &["stopped on n2, n5"]);
}

#[test]
fn a_broken_roll_stops_sends_one_alert_and_resumes_after_its_repair() {
    let hosts = Hosts::start();
    hosts.store("restart", json!({"schedule": "0 5 1 1 *", "run_on": "all", "rolling": 1}));
    hosts.set("restart fails on n3");
    hosts.check("run restart --dry-run", 0, &["rolls over 6 nodes, 1 at a time"]);
    let progress = "done on n1, n2; failed on n3; stopped on n4, n5, n6";
    let resume = "resume the roll: bellwether rerun restart";
    hosts.check("run restart -f", 1, &["on n3, host 3 of 6", progress, resume]);
    assert_eq!(hosts.starts("restart"), ["n1", "n2", "n3"]);
    let alert = hosts.check_alert(&["restart failed on n3", progress, resume]);
    hosts.check("status", 0, &[progress, resume]);
    hosts.check("run restart --dry-run", 0, &["until one fails: n3, n1, n2, n4"]);
    hosts.check("why restart", 0, &[progress, resume]);
    hosts.check("runs restart", 0, &["the roll has stopped at another host"]);
    let upcoming = screen(hosts.server(), "upcoming --for 8784h");
    assert!(upcoming.contains("on 6 hosts, 1 at a time; now done on n1"), "{upcoming}");

    hosts.check("rerun restart -f", 1, &["on n3, host 1 of 4", progress]);
    hosts.repair("restart fails on n3");
    hosts.obey(&alert, "To resume the roll");
    assert_eq!(hosts.starts("restart"), ["n1", "n2", "n3", "n3", "n3", "n4", "n5", "n6"]);
    hosts.check("status", 0, &["No job needs attention"]);

    // Whoever does not hear of the failure must hear of the hosts that it has stopped.
    for (name, notify) in [("a", json!({"on": ["missed"]})), ("b", json!({"after": 2}))] {
        let job = json!({"schedule": "@manually", "run_on": "all", "rolling": 1, "notify": notify});
        hosts.store(name, job);
        hosts.set(&format!("{name} fails on n3"));
        hosts.check(&format!("run {name} -f"), 1, &[]);
        let texts = || hosts.requests.try_iter().map(|(_, body)| body);
        let missed = format!("{name} missed 3 runs");
        wait_until(AGAIN_WITHIN, &missed, || texts().find(|body| body.contains(&missed)));
    }
}

#[test]
fn a_roll_that_a_kill_or_an_outage_has_stopped_resumes_as_its_alert_says() {
    let mut hosts = Hosts::start();
    hosts.store("restart", json!({"schedule": "@manually", "run_on": "all", "rolling": 1}));
    hosts.set("restart hangs on n2");
    hosts.check("run restart", 0, &["restart rolls over 6 hosts, 1 at a time"]);
    hosts.await_starts("restart", "n1 n2");
    hosts.check("why restart", 0, &["done on n1; open on n2; waiting on n3, n4, n5, n6"]);
    hosts.check("status", 0, &["Queued: restart on n3, n4, n5, n6: it waits for its turn"]);
    hosts.check("output restart", 0, &["-n2-1"]);
    hosts.check("job disable restart --dry-run", 0, &["holds the roll before 4 hosts"]);
    hosts.check("kill restart --dry-run", 0, &["will stop before n3, n4, n5, n6"]);
    hosts.check("kill restart", 0, &["the roll of restart stops"]);
    hosts.await_rest();
    let alert =
        hosts.check_alert(&["restart missed 4 runs", "killed on n2; stopped on n3, n4, n5, n6"]);
    hosts.repair("restart hangs on n2");
    hosts.obey(&alert, "To resume the roll");
    hosts.obey(&alert, "To repeat it on n2 too");
    assert_eq!(hosts.starts("restart"), ["n1", "n2", "n3", "n4", "n5", "n6", "n2"]);

    hosts.store("renew", json!({"schedule": "@manually", "run_on": "all", "rolling": 1}));
    hosts.set("renew hangs on n1");
    hosts.check("run renew", 0, &[]);
    hosts.cluster.agents[3].kill9();
    hosts.repair("renew hangs on n1");
    wait_for_text(hosts.server(), "why renew", "missed on n4; stopped on n5, n6");
    hosts.check("why renew", 0, &["did not start on n4"]);
    hosts.check("status", 0, &["could not be reached", "bellwether node drain n4"]);
    let alert = &hosts.check_alert(&["renew missed 3 runs", "could not be reached"]);
    hosts.obey(alert, "To go on without n4, first");
    hosts.check("rerun renew -f", 125, &["did not start on 1 of 3 nodes"]);
    hosts.check("status", 0, &["To rerun it on n4, first: bellwether node undrain n4"]);
    hosts.await_rest();
    assert_eq!(hosts.starts("renew"), ["n1", "n2", "n3", "n5", "n6"]);
    hosts.check("why renew", 0, &["done on n1, n2, n3, n5, n6; missed on n4"]);
}
