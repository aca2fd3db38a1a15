//! Tests with the real program that answered changes survive a crash. The agent is killed at random
//! moments while many clients change jobs as fast as they can. After the restart, it has all
//! confirmed changes, none of the refused ones, and each change with an unknown outcome completely
//! or not at all.
//!
//! Moments and requests are drawn from a seed. A failure prints it, and `SURVIVAL_SEED` repeats it.
#![allow(clippy::print_stdout, reason = "how much was tried is for the person")]

mod client;
mod ledger;
mod reader;

use crate::common::{Agent, Client, DEADLINE, Seed, pass, wait_for_a_file_beside, wait_until};
use bellwether::store::VERSIONS_MAX;
use client::{Counts, Writer, executions};
use reader::{Shown, is_over};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Clients that change jobs, half of them over TCP.
const WRITERS: usize = 8;
/// So many rounds of 600 KB are three times as much as the largest snapshot.
const SNAPSHOT_ROUNDS_MAX: usize = 40;
/// Kills in each of the four trials.
const ROUNDS: u32 = 50;

/// How many former versions of jobs the state has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum History {
    /// Those that the writers leave.
    Small,
    /// Also as many as are kept of the job [`scratch`], which make each snapshot 6 MB large.
    Large,
}

#[test]
fn answered_changes_survive_kills_during_snapshots() {
    trial("many snapshots", "4096", History::Small);
}

#[test]
fn answered_changes_survive_kills_during_snapshots_with_another_seed() {
    trial("many snapshots again", "64KiB", History::Small);
}

#[test]
fn answered_changes_survive_kills_between_snapshots() {
    trial("some snapshots", "512KiB", History::Small);
}

#[test]
fn answered_changes_survive_kills_long_before_a_snapshot() {
    trial("few snapshots", "2MiB", History::Large);
}

fn trial(title: &str, snapshot_after: &str, history: History) {
    let began = Instant::now();
    let mut trial = Trial::begin(title, snapshot_after, history);
    let mut rounds = 0;
    // A slow machine needs more rounds to fill a segment.
    while rounds < ROUNDS || (!trial.has_compacted() && rounds < 4 * ROUNDS) {
        trial.round();
        rounds += 1;
    }
    let killing = began.elapsed();
    let snapshots = trial.snapshots.len();
    let firsts = trial.firsts.len();
    assert!(trial.has_compacted(), "{snapshots} snapshots and {firsts} first segments");
    let counts = trial.counts();
    let Counts { answered, refused, kept, dropped, replayed } = counts;
    let least = [answered, refused, kept, dropped, replayed].into_iter().min();
    assert!(least >= Some(u64::from(ROUNDS / 2)), "too little was tried: {counts:?}");
    trial.end();
    println!(
        "{title}: {rounds} rounds in {killing:?}, all in {:?}; {snapshots} snapshots, {firsts} \
         first segments; {counts:?}",
        began.elapsed()
    );
}

struct Trial {
    agent: Agent,
    writers: Vec<Writer>,
    history: History,
    /// The different snapshot files that were found after kills.
    snapshots: BTreeSet<(u64, i64)>,
    /// The names of the first journal segments that were found after kills.
    firsts: BTreeSet<String>,
    seed: Seed,
}

impl Trial {
    fn begin(title: &str, snapshot_after: &str, history: History) -> Self {
        let seed = Seed::new(title);
        let agent = Agent::builder().flag("--snapshot-after", snapshot_after).start();
        // Fill most of the first segment, so that the next one begins early in the trial.
        for number in 0..120 {
            agent.unix().post("/v1/jobs", scratch(number % 10)).expect(201);
        }
        if history == History::Small {
            remove_scratch(&agent.unix());
        }
        let writers = (0..WRITERS).map(Writer::new).collect();
        Self { agent, writers, history, snapshots: BTreeSet::new(), firsts: BTreeSet::new(), seed }
    }

    /// One round: clients change jobs, the agent is killed and restarted, and all jobs are checked.
    fn round(&mut self) {
        if self.history == History::Large {
            // A snapshot is due when the journal has grown by the size of the last one. The writers
            // alone would need minutes for that.
            for number in 0..4 {
                self.agent.unix().post("/v1/jobs", scratch(number)).expect(201);
            }
        }
        let shown = self.load_and_kill();
        self.note_files();
        self.agent.relaunch();
        if self.seed.rng.chance(1, 8) {
            // The next start may also be killed.
            pass(Duration::from_micros(self.seed.rng.below(60_000)));
            self.agent.kill9();
            self.agent.relaunch();
        }
        self.agent.wait_until_ready_again();
        self.check(&shown, false);
    }

    fn load_and_kill(&mut self) -> Shown {
        let clients = [self.agent.unix(), self.agent.tcp()];
        let names: Vec<String> = self.writers.iter().flat_map(Writer::names).collect();
        let dying = AtomicBool::new(false);
        let connect = |number: usize| clients[number % 2].connect().expect("the agent listens");
        let agent = &mut self.agent;
        let rng = &mut self.seed.rng;
        std::thread::scope(|scope| {
            for (number, writer) in self.writers.iter_mut().enumerate() {
                let connection = connect(number);
                let seed = rng.next_u64();
                let dying = &dying;
                scope.spawn(move || writer.work(connection, seed, dying));
            }
            let connection = connect(0);
            let names = &names;
            let seed = rng.next_u64();
            let reader = scope.spawn(move || Shown::read(connection, names, seed));
            pass(Duration::from_micros(rng.below(100_000)));
            if rng.chance(1, 3) {
                wait_for_a_file_beside(agent.data_dir(), Duration::from_millis(60));
            }
            dying.store(true, Ordering::SeqCst);
            agent.kill9();
            reader.join().expect("what the agent answers can be read")
        })
    }

    fn note_files(&mut self) {
        let dir = self.agent.data_dir();
        if let Ok(found) = fs::metadata(dir.join("snapshot")) {
            self.snapshots.insert((found.ino(), found.mtime_nsec()));
        }
        self.firsts.extend(segments(&self.agent).into_iter().next());
    }

    /// Whether enough snapshots were taken, and segments removed.
    fn has_compacted(&self) -> bool {
        self.snapshots.len() >= 2 && self.firsts.len() >= 2
    }

    fn check(&mut self, shown: &Shown, all_runs: bool) {
        let unix = self.agent.unix();
        let jobs = all_jobs(&unix);
        std::thread::scope(|scope| {
            for writer in &mut self.writers {
                scope.spawn(|| writer.check(&unix, &jobs, shown, all_runs));
            }
        });
        let wrong: Vec<&String> = self.writers.iter().flat_map(|writer| &writer.wrong).collect();
        assert!(wrong.is_empty(), "{} things are wrong: {wrong:#?}", wrong.len());
        let mut known: BTreeSet<String> = self.writers.iter().flat_map(Writer::names).collect();
        if self.history == History::Large {
            known.insert("scratch".to_owned());
        }
        let strange: Vec<&String> = jobs.keys().filter(|name| !known.contains(*name)).collect();
        assert!(strange.is_empty(), "no client made {strange:?}");
    }

    fn counts(&self) -> Counts {
        let mut sum = Counts::default();
        for Counts { answered, refused, kept, dropped, replayed } in
            self.writers.iter().map(|writer| writer.counts)
        {
            sum.answered += answered;
            sum.refused += refused;
            sum.kept += kept;
            sum.dropped += dropped;
            sum.replayed += replayed;
        }
        sum
    }

    /// Waits until all runs have ended. Then checks that an orderly stop, a kill and a snapshot
    /// don't change a byte of the answers.
    fn end(&mut self) {
        let unix = self.agent.unix();
        wait_until(DEADLINE, "every run has ended", || {
            (unix.get("/v1/busy").expect(200).json() == json!([])).then_some(())
        });
        self.check(&Shown::default(), true);
        for (name, job) in all_jobs(&unix) {
            let runs = executions(&unix, &name);
            assert!(runs.iter().all(is_over), "{name}: {runs:?}");
            let good = runs.iter().filter(|run| run["state"] == "succeeded").count();
            assert_eq!(job["success_count"], json!(good), "{job}");
        }
        if self.history == History::Large {
            let versions = unix.get("/v1/jobs/scratch/versions").expect(200).json();
            assert_eq!(versions.as_array().map(Vec::len), Some(VERSIONS_MAX + 1));
            remove_scratch(&unix);
        }
        let books = books(&unix);
        self.agent.restart();
        assert!(books == self::books(&unix), "an orderly restart changed what is answered");
        self.agent.kill9();
        self.agent.restart();
        assert!(books == self::books(&unix), "a kill changed what is answered");
        self.take_snapshot();
        assert!(books == self::books(&unix), "a snapshot changed what is answered");
        for _ in 0..2 {
            self.agent.restart();
            assert!(
                books == self::books(&unix),
                "a start from a snapshot changed what is answered"
            );
        }
        self.seed.passed();
    }

    /// Changes a job until a snapshot was taken, and deletes the job.
    fn take_snapshot(&mut self) {
        let unix = self.agent.unix();
        let file = self.agent.data_dir().join("snapshot");
        let found = || fs::metadata(&file).map(|found| (found.ino(), found.mtime_nsec())).ok();
        let before = found();
        // The journal must grow by the size of a snapshot, however long a busy machine takes.
        for _ in 0..SNAPSHOT_ROUNDS_MAX {
            for number in 0..10 {
                unix.post("/v1/jobs", scratch(number)).expect(201);
            }
            remove_scratch(&unix);
            if found() != before {
                return;
            }
        }
        wait_until(DEADLINE, "a snapshot was taken", || (found() != before).then_some(()));
    }
}

/// A job of 60 KB, different for each number of retries.
fn scratch(retries: u32) -> Value {
    let labels = (0..15).map(|number| (format!("k{number}"), json!("x".repeat(4_000))));
    let labels: serde_json::Map<String, Value> = labels.collect();
    json!({
        "name": "scratch", "schedule": "@manually", "command": "true", "retries": retries,
        "metadata": labels,
    })
}

/// Its former versions would make each snapshot large, and so the next one late.
fn remove_scratch(client: &Client) {
    client.delete("/v1/jobs/scratch", "").expect(200);
    client.delete("/v1/jobs/scratch/versions", "").expect(200);
}

/// All jobs by name.
fn all_jobs(client: &Client) -> BTreeMap<String, Value> {
    let jobs = client.get("/v1/jobs").expect(200).json();
    let jobs = jobs.as_array().expect("a list").iter();
    jobs.map(|job| (job["name"].as_str().expect("a name").to_owned(), job.clone())).collect()
}

/// All answers about jobs and their executions, byte for byte.
fn books(client: &Client) -> Vec<Vec<u8>> {
    let jobs = client.get("/v1/jobs").expect(200);
    let names = all_jobs(client).into_keys();
    let paths = names.flat_map(|name| {
        let executions = format!("/v1/jobs/{name}/executions?state=all");
        [format!("/v1/jobs/{name}"), format!("/v1/executions/{name}"), executions]
    });
    let others = paths.map(|path| client.get(&path).expect(200).body);
    [jobs.body].into_iter().chain(others).collect()
}

/// Names of the segments of the journal, oldest first.
fn segments(agent: &Agent) -> BTreeSet<String> {
    let entries = fs::read_dir(agent.data_dir().join("journal")).expect("a journal");
    let names = entries.map(|entry| entry.expect("an entry").file_name());
    names
        .map(|name| name.to_string_lossy().into_owned())
        .filter(|name| name != "segment.tmp")
        .collect()
}
