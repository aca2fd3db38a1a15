//! The chains and rolls that 8f731b79 has left open on a server and two workers.
//!
//! Each job exists twice. The work of those called `early` is in the snapshot, and that of the
//! `late` ones has reached its state in the journal after it. All begin with a due time on all
//! hosts, and the file `witness` of a recording says what has run.
//!
//! | first job | dependent jobs | where it stood |
//! |---|---|---|
//! | `dump` | `upload`, then `prune`, and `report` for all hosts | n2 in `dump`, n3 in `upload` |
//! | `mount` | `copy`, then the clean-up `unmount` | n2 in `mount`, n3 in a `copy` that fails |
//! | `restart`, a roll | `check` | n1 done, n2 in its turn |
//! | `extract` | `load`, then `total` for all hosts | failed on n2 |
//! | `patch`, a roll | | stopped by a failure on n2 |
//! | `reboot`, a roll | | disabled in the turn of n1 |
//! | `build` | `deploy` | `deploy` disabled while it waited on n2 and n3 |
//!
//! In `open`, the running steps of the first three have ended after their agents, so only the files
//! `launcher.ends` have their results. In `paused`, they have ended in a pause, which also defers
//! the due time of `extract`; the other jobs are missing there.

use super::baselines::NINTH;
use super::directory::copy;
use super::witness::{Step, Witness};
use super::{agent_after_the_recording, program};
use crate::common::commands::command;
use crate::common::{Agent, DEADLINE, Net, make_key, wait_until};
use crate::survival::jobs::is_busy;
use bellwether_needs::{Need, has};
use serde_json::json;
use std::fs;
use tempfile::TempDir;

const PHASES: [&str; 2] = ["early-", "late-"];

/// What `dump`, `mount` and `restart` still have to do.
const REMAINING: [Step<'_>; 10] = [
    ("upload n2", &["dump n2"]),
    ("prune n2", &["upload n2"]),
    ("prune n3", &["upload n3"]),
    ("report n1", &["upload n1", "upload n2", "upload n3"]),
    ("copy n2", &["mount n2"]),
    ("unmount n2", &["copy n2"]),
    ("unmount n3 failed", &["copy n3"]),
    ("check n2", &["restart n2"]),
    ("restart n3", &["restart n2"]),
    ("check n3", &["restart n3"]),
];

#[test]
fn open_work_goes_on_by_itself_and_stopped_work_on_request() {
    if !has(&[Need::Program("faketime")]) {
        return;
    }
    let mut hosts = Hosts::start("open");
    hosts.check(&REMAINING);
    hosts.for_each_phase(&["rerun PHASE-extract", "rerun PHASE-patch"]);
    hosts.check(&[
        ("extract n2", &[]),
        ("load n2", &["extract n2"]),
        ("total n1", &["load n1", "load n2", "load n3"]),
        ("patch n2", &[]),
        ("patch n3", &["patch n2"]),
    ]);
    hosts.for_each_phase(&["job enable PHASE-reboot PHASE-deploy"]);
    hosts.check(&[
        ("reboot n2", &["reboot n1"]),
        ("reboot n3", &["reboot n2"]),
        ("deploy n2", &["build n2"]),
        ("deploy n3", &["build n3"]),
    ]);
    hosts.check_finished();
}

#[test]
fn paused_work_waits_for_the_end_of_the_pause() {
    if !has(&[Need::Program("faketime")]) {
        return;
    }
    let mut hosts = Hosts::start("paused");
    hosts.check(&[]);
    hosts.agents[0].post("/v1/unpause", "").expect(200);
    let deferred: [Step<'_>; 6] = [
        ("extract n1", &[]),
        ("extract n2", &[]),
        ("extract n3", &[]),
        ("load n1", &["extract n1"]),
        ("load n2", &["extract n2"]),
        ("load n3", &["extract n3"]),
    ];
    hosts.check(&[&REMAINING[..], &deferred].concat());
    hosts.check_finished();
}

/// The nodes of a recording. The first one is the server.
struct Hosts {
    agents: Vec<Agent>,
    witness: Witness,
    _dirs: Vec<TempDir>,
}

impl Hosts {
    fn start(name: &str) -> Self {
        let recorded = fs::read_to_string(NINTH.path(&format!("{name}/witness")));
        let witness = Witness::new(&recorded.expect("it was recorded"));
        let home = tempfile::tempdir().expect("a directory");
        let key = home.path().join("key");
        make_key(&program(), &key);
        let net = Net::draw();
        // The command of each recorded job is "$STEP".
        let agent = agent_after_the_recording().env("STEP", &witness.program());
        let mut agents = Vec::new();
        let mut dirs = vec![home];
        for number in 1..=3 {
            let dir = copy(&NINTH, &format!("{name}/n{number}"));
            let mut node = net.node(agent.clone(), number, &key).flag("--pass-env", "STEP");
            if number == 1 {
                node = node.args(["--server"]);
            }
            agents.push(node.data_dir(dir.path()).start());
            dirs.push(dir);
        }
        let job = json!({"name": "control", "schedule": "@manually", "command": "true"});
        agents[0].post("/v1/jobs", job).expect(201);
        Self { agents, witness, _dirs: dirs }
    }

    #[track_caller]
    fn for_each_phase(&self, commands: &[&str]) {
        for phase in PHASES {
            for words in commands {
                let (code, said) = command(&self.agents[0], &words.replace("PHASE-", phase));
                assert_eq!(code, Some(0), "{words}: {said}");
            }
        }
    }

    #[track_caller]
    fn check(&mut self, steps: &[Step<'_>]) {
        // A step that is taken for due starts no later than this run on each host.
        self.witness.check(&PHASES, steps, || {
            let runs = self.agents[0].post("/v1/jobs/control/run?force&wait=20s", "");
            let runs = runs.expect(200).json();
            assert_eq!([0, 1, 2].map(|at| &runs[at]["state"]), ["succeeded"; 3], "{runs}");
        });
    }

    /// Checks that no run is left, and that nothing has run since the last check.
    #[track_caller]
    fn check_finished(mut self) {
        let client = self.agents[0].unix();
        wait_until(DEADLINE, "no run is open", || (!is_busy(&client)).then_some(()));
        self.check(&[]);
        // If it is killed, libfaketime leaves a semaphore that fails the next one with that PID.
        for agent in self.agents.iter_mut().rev() {
            assert!(agent.stop().success());
        }
    }
}
