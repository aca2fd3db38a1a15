//! Tests the main guarantee with the real program. Agents and launchers are killed at random
//! moments. Nevertheless, each due second of each job is decided once, runs at most once, and is
//! reported correctly.
//!
//! The moments are drawn from a seed. A failure prints it, and `SURVIVAL_SEED` repeats it.

pub(crate) mod audit;
pub(crate) mod jobs;
pub(crate) mod observer;

use crate::common::{Agent, DEADLINE, Pid, Seed, alive, pass, wait_for_a_file_beside, wait_until};
use bellwether::rng::Rng;
use jobs::{by_hand, is_busy, testify};
use observer::Observer;
use serde_json::json;
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::time::Duration;

/// Jobs whose every due second is audited.
const JOBS: usize = 20;
/// Jobs with much output, so that the logs grow and are rewritten.
const LOUD_JOBS: usize = 8;
/// Bytes that each of them prints every second: the most that is kept of any run.
const LOUD_BYTES: usize = 16 * 1024;

#[test]
fn an_agent_that_is_killed_thirty_times_starts_each_run_once() {
    let mut trial = Trial::begin("agent", 0);
    let mut kills = 0;
    while kills < 30 {
        trial.wait_for_a_moment();
        if trial.rng.chance(1, 8) {
            // An orderly stop must preserve just as much as a kill.
            trial.stop_in_good_order();
        } else {
            trial.agent.kill9();
            kills += 1;
        }
        trial.agent.relaunch();
    }
    trial.end(audit::Losses::None);
}

#[test]
fn a_launcher_that_is_killed_repeatedly_loses_only_its_own_runs() {
    let mut trial = Trial::begin("launcher", 0);
    for _ in 0..15 {
        trial.wait_for_a_moment();
        trial.kill_launcher();
    }
    trial.end(audit::Losses::WithLaunchers);
}

#[test]
fn kills_while_logs_are_rewritten_lose_no_record() {
    let mut trial = Trial::begin("both", LOUD_JOBS);
    let mut rounds = 0;
    // A slow machine needs more rounds to fill a log.
    while rounds < 12 || (trial.observer.compactions() == 0 && rounds < 60) {
        trial.wait_for_a_moment();
        match trial.rng.below(4) {
            0 => trial.agent.kill9(),
            1 => {
                trial.kill_launcher();
                trial.agent.kill9();
            }
            _ => {
                trial.agent.kill9();
                trial.kill_launcher();
            }
        }
        trial.agent.relaunch();
        rounds += 1;
    }
    assert!(trial.agent.data_dir().join("snapshot").exists(), "no snapshot was written");
    assert!(trial.observer.compactions() > 0, "the runs log was never rewritten");
    trial.end(audit::Losses::WithLaunchers);
}

#[test]
fn the_next_start_completes_an_interrupted_first_start() {
    let mut seed = Seed::new("genesis");
    let mut killed_before_it_listened = 0;
    for _ in 0..30 {
        let mut agent = Agent::builder().launch();
        for _ in 0..=seed.rng.below(3) {
            pass(Duration::from_micros(seed.rng.below(200_000) / (1 + seed.rng.below(8))));
            killed_before_it_listened += u32::from(!agent.log().contains("listening"));
            agent.kill9();
            agent.relaunch();
        }
        agent.wait_until_listening();
        agent.wait_until_ready();
        let job = json!({"name": "a", "schedule": "@manually", "command": "true"});
        agent.post("/v1/jobs", job).expect(201);
        agent.kill9();
        agent.restart();
        agent.get("/v1/jobs/a").expect(200);
    }
    assert!(killed_before_it_listened > 0, "no start was killed in the middle");
    seed.passed();
}

/// One agent with its jobs, which is killed repeatedly.
struct Trial {
    agent: Agent,
    rng: Rng,
    observer: Observer,
    jobs: Vec<audit::Job>,
    /// It prints the seed when it is dropped, if the test fails.
    seed: Seed,
}

impl Trial {
    fn begin(name: &str, loud: usize) -> Self {
        let mut seed = Seed::new(name);
        let mut builder = Agent::builder();
        if loud > 0 {
            builder = builder.flag("--snapshot-after", "16384");
        }
        let agent = builder.start();
        let jobs: Vec<audit::Job> = (0..JOBS)
            .map(|number| every_second(number, agent.home()))
            .chain((0..loud).map(|number| self::loud(number, agent.home())))
            .chain([by_hand(agent.home())])
            .collect();
        for job in &jobs {
            agent.post("/v1/jobs", &job.definition).expect(201);
        }
        let names = jobs.iter().map(|job| job.name.clone()).collect();
        let observer = Observer::start(agent.unix(), names, agent.data_dir());
        let rng = Rng::new(seed.rng.next_u64());
        Self { agent, rng, observer, jobs, seed }
    }

    /// Waits for a random observable event, and then for a short random time.
    fn wait_for_a_moment(&mut self) {
        let longer = match self.rng.below(8) {
            // The kill interrupts a start at any step.
            0 | 1 => 150_000,
            2 => {
                self.agent.wait_until_listening();
                50_000
            }
            // The agent is deciding and starting the missed due times.
            3 => {
                self.agent.wait_until_ready_again();
                100_000
            }
            4 => {
                self.agent.wait_until_ready_again();
                1_500_000
            }
            // The agent has just requested twenty processes.
            5 => {
                self.agent.wait_until_ready_again();
                wait_for_the_next(&self.jobs[0].witness);
                20_000
            }
            6 => {
                self.agent.wait_until_ready_again();
                let unix = self.agent.unix();
                wait_until(DEADLINE, "a run is open", || is_busy(&unix).then_some(()));
                1
            }
            _ => {
                self.agent.wait_until_ready_again();
                wait_for_a_file_beside(self.agent.data_dir(), Duration::from_secs(1));
                1
            }
        };
        pass(Duration::from_micros(self.rng.below(longer)));
    }

    /// Stops the agent with SIGTERM. An agent that does not listen yet may not have installed its
    /// signal handler, and may be killed by the signal.
    fn stop_in_good_order(&mut self) {
        let was_listening = self.agent.is_listening();
        let status = self.agent.stop();
        let died = status.signal() == Some(libc::SIGTERM) && !was_listening;
        assert!(status.success() || died, "{status:?}, listening: {was_listening}");
    }

    /// Kills the launcher, if there is one at the moment.
    fn kill_launcher(&mut self) {
        let file = self.agent.data_dir().join("launcher.pid");
        let pid = fs::read_to_string(file).ok().and_then(|text| text.trim().parse::<Pid>().ok());
        if pid.is_some_and(|pid| alive(pid) && self.agent.owns(pid)) {
            self.agent.kill9_launcher();
        }
    }

    /// Checks that a launcher ends on request only after all ends of runs are reported and on the
    /// agent's disk.
    fn check_that_the_launcher_holds_nothing(&mut self) {
        let pid = self.agent.launcher_pid();
        crate::common::send(pid, libc::SIGTERM).expect("it lives");
        wait_until(DEADLINE, "the launcher has ended", || (!alive(pid)).then_some(()));
    }

    /// Waits until all runs have ended, and checks the history. Repeats this after an orderly
    /// restart.
    fn end(mut self, losses: audit::Losses) {
        if !self.agent.is_running() {
            self.agent.relaunch();
        }
        self.agent.wait_until_ready_again();
        for job in &self.jobs {
            let shown = self.agent.post(&format!("/v1/jobs/{}/disable", job.name), "").json();
            assert_eq!(shown["disabled"], true, "{shown}");
        }
        let unix = self.agent.unix();
        wait_until(DEADLINE, "every run has ended", || (!is_busy(&unix)).then_some(()));
        let seen = self.observer.stop();
        assert_eq!(seen.unsure, 0, "a node alone knows what it has done");
        let first = audit::audit(&unix, &self.jobs, &seen, losses);
        self.check_that_the_launcher_holds_nothing();
        self.agent.restart();
        let second = audit::audit(&unix, &self.jobs, &seen, losses);
        assert!(first == second, "an orderly restart changed the history");
        self.seed.passed();
    }
}

/// A job that is due every second, and writes a line into its own witness file. The kinds differ in
/// the duration of a run, the output, and the handling of missed due times.
fn every_second(number: usize, home: &Path) -> audit::Job {
    let name = format!("job-{number}");
    let witness = home.join(&name);
    let catchup = ["latest", "all", "skip"][number % 3];
    let (rest, concurrency) = match number % 4 {
        0 => ("", "allow"),
        1 => ("; sleep 1.4", "forbid"),
        2 => ("; sleep 0.6", "allow"),
        _ => ("; echo out; echo more >&2", "forbid"),
    };
    let definition = json!({
        "name": name, "schedule": "* * * * * *", "shell": true, "keep": 10_000,
        "command": format!("{}{rest}", testify(&witness)),
        "concurrency": concurrency, "catchup": catchup, "catchup_max": 5,
    });
    audit::Job { name, witness, definition, kind: audit::Kind::EverySecond }
}

fn loud(number: usize, home: &Path) -> audit::Job {
    let name = format!("loud-{number}");
    let witness = home.join(&name);
    let definition = json!({
        "name": name, "schedule": "* * * * * *", "shell": true, "keep": 1,
        "command": format!("{}; head -c {LOUD_BYTES} /dev/zero | tr '\\0' x", testify(&witness)),
    });
    audit::Job { name, witness, definition, kind: audit::Kind::Loud }
}

fn wait_for_the_next(witness: &Path) {
    let length = || fs::metadata(witness).map_or(0, |found| found.len());
    let before = length();
    wait_until(DEADLINE, "a job has written a line", || (length() > before).then_some(()));
}
