//! The script for Alertmanager, with an agent and the real Alertmanager.

use std::fs;
use std::io::Write;
use std::net::TcpListener;
use std::process::{Child, Stdio};

use bellwether_needs::{Need, has};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::incidents::acknowledge;
use super::{notice, output_of};
use crate::common::{Agent, DEADLINE, free_address, isolated, wait_until};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/packaging/notify/alertmanager");

struct Alertmanager {
    process: Child,
    dir: TempDir,
    url: String,
}

impl Alertmanager {
    fn start() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let config = dir.path().join("config.yml");
        let log = dir.path().join("log");
        fs::write(&config, "route: {receiver: none}\nreceivers: [{name: none}]\n").expect("a file");
        let process = isolated("prometheus-alertmanager")
            .args(["--web.listen-address=127.0.0.1:0", "--cluster.listen-address="])
            .arg(format!("--config.file={}", config.display()))
            .arg(format!("--storage.path={}", dir.path().display()))
            .stderr(fs::File::create(&log).expect("a file"))
            .spawn()
            .expect("Alertmanager is installed");
        let mut this = Self { process, dir, url: String::new() };
        let port: u16 = wait_until(DEADLINE, "Alertmanager listens", || {
            let log = fs::read_to_string(&log).ok()?;
            log.rsplit_once("address=127.0.0.1:")?.1.split_once('\n')?.0.parse().ok()
        });
        this.url = format!("http://127.0.0.1:{port}/api/v2/alerts");
        fs::write(this.options(), format!("url = \"{}\"\n", this.url)).expect("a file");
        this
    }

    /// The path of the options for the script.
    fn options(&self) -> String {
        format!("{}/options", self.dir.path().display())
    }

    fn firing(&self) -> usize {
        let output = isolated("curl").args(["-qsS", &self.url]).output().expect("curl runs");
        serde_json::from_slice::<Vec<Value>>(&output.stdout).expect("a list of alerts").len()
    }
}

impl Drop for Alertmanager {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// `ALERT_JOBS` sets the number of jobs.
#[test]
fn the_alerts_of_many_jobs_all_fire_and_all_resolve() {
    if !has(&[Need::Program("curl"), Need::Program("jq"), Need::Program("prometheus-alertmanager")])
    {
        return;
    }
    let jobs = std::env::var("ALERT_JOBS").map_or(120, |jobs| jobs.parse().expect("a number"));
    let alertmanager = Alertmanager::start();
    let command = format!("{SCRIPT} {}", alertmanager.options());
    let mut agent = Agent::builder().flag("--notify-command", &command).start();
    let mended = alertmanager.dir.path().join("mended");
    let check = |agent: &mut Agent, outcome: &str, runs: usize, firing: usize| {
        let line = format!("bellwether_runs_total{{outcome=\"{outcome}\"}} {runs}\n");
        let have_ended = || agent.get("/metrics").text().contains(&line).then_some(());
        wait_until(DEADLINE, "all runs have ended", have_ended);
        // A new leader sends at once what would wait for the rest of a minute.
        agent.restart();
        let what = format!("{firing} alerts fire");
        wait_until(DEADLINE, &what, || (alertmanager.firing() == firing).then_some(()));
    };
    // Three more jobs never recover.
    for number in 0..jobs + 3 {
        let name = format!("j{number}");
        let command = format!("test -e {}", mended.display());
        let job = json!({ "name": name, "schedule": "@manually", "command": command });
        agent.post("/v1/jobs?runoncreate=true", &job).expect(201);
    }
    check(&mut agent, "failed", jobs + 3, jobs + 3);
    fs::write(&mended, "").expect("a file");
    for number in 0..jobs {
        agent.post(&format!("/v1/jobs/j{number}"), "").expect(200);
    }
    agent.delete(&format!("/v1/jobs/j{jobs}"), "").expect(200);
    agent.patch(&format!("/v1/jobs/j{}", jobs + 1), json!({ "disabled": true })).expect(201);
    acknowledge(&agent, &format!("j{}", jobs + 2));
    check(&mut agent, "succeeded", jobs, 0);
}

#[test]
fn an_alert_ends_although_the_clock_of_the_sender_is_ahead() {
    if !has(&[
        Need::Program("curl"),
        Need::Program("jq"),
        Need::Program("prometheus-alertmanager"),
        Need::Program("faketime"),
    ]) {
        return;
    }
    let alertmanager = Alertmanager::start();
    for offset in ["+0", "+3", "+2h"] {
        for (event, firing) in [("failure", 1), ("recovery", 0)] {
            let mut notice = notice(event, "backup", "x");
            notice["since"] = "2020-01-01T00:00:00.5Z".into();
            let mut script = isolated("faketime")
                .args(["-f", offset, SCRIPT, &alertmanager.options()])
                .stdin(Stdio::piped())
                .spawn()
                .expect("faketime is installed");
            writeln!(script.stdin.take().expect("an input"), "{notice}").expect("the script reads");
            assert!(script.wait().expect("the script ends").success());
            assert_eq!(alertmanager.firing(), firing, "{event} at {offset}");
        }
    }
}

#[test]
fn each_instance_is_told_although_the_first_one_is_dead_or_hangs() {
    if !has(&[Need::Program("curl"), Need::Program("jq"), Need::Program("prometheus-alertmanager")])
    {
        return;
    }
    let instances = [Alertmanager::start(), Alertmanager::start()];
    let lines = String::from_iter(instances.iter().map(|it| format!("url = \"{}\"\n", it.url)));
    let hangs = TcpListener::bind("127.0.0.1:0").expect("a port");
    let dead = free_address();
    for (first, is_done) in
        [(None, true), (Some(dead), false), (Some(hangs.local_addr().expect("an address")), false)]
    {
        let first = first.map_or(String::new(), |it| format!("url = \"http://{it}/\"\n"));
        for (event, firing) in [("failure", 1), ("recovery", 0)] {
            let mut notice = notice(event, "backup", "x");
            notice["since"] = "2020-01-01T00:00:00.5Z".into();
            let output = output_of("alertmanager", &(first.clone() + &lines), &notice);
            assert_eq!(instances.each_ref().map(Alertmanager::firing), [firing; 2], "{first}");
            assert_eq!(output.status.success(), is_done, "{output:?}");
            let said = String::from_utf8_lossy(&output.stderr);
            let last = said.lines().last().unwrap_or_default();
            assert_eq!(last.starts_with("set aside: 2 of 3 instances"), !is_done, "{said}");
        }
    }
}
