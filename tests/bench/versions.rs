//! This version beside the one that `BENCH_BASE` names: their memory for the same directories, and
//! how long they take for the same questions, which they get in turns.

use super::idle::field;
use super::large;
use super::numbers::{Sample, Spread};
use crate::common::{Agent, program};
use bellwether::store::{FinalState, State};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;
use tempfile::TempDir;

/// `BENCH_JOBS` sets another number.
const JOBS: u64 = 100_000;
/// How many of them have a history, and its length. The last run of every other one has failed.
const OLD_JOBS: u64 = 2_000;
const EXECUTIONS: u64 = 100;
/// How often a question is repeated.
const ASKED: usize = 51;

const FIGURES: [&str; 6] = [
    "bytes per job",
    "bytes per ended run",
    "first page, ms",
    "first page again, ms",
    "status, ms",
    "status again, ms",
];
/// Those for jobs that have all run once, with the same result.
const UNIFORM_FIGURES: [&str; 3] = ["bytes per job", "status, ms", "status again, ms"];

struct Version {
    program: PathBuf,
    agent: Agent,
    _dir: TempDir,
}

pub(crate) fn measure(runs: usize) {
    let Some(base) = std::env::var_os("BENCH_BASE") else {
        println!("\nbeside another version: left out, because BENCH_BASE is not set");
        return;
    };
    let programs = [program(), base.into()];
    let states = [large::begun(), state(0), state(EXECUTIONS)];
    let turns: Vec<_> = (0..runs).map(|_| turn(&programs, &states)).collect();
    println!("\n{} jobs beside {}", jobs(), programs[1].display());
    print(FIGURES, &turns);
    for (what, end) in [("succeeded", FinalState::Succeeded), ("failed", FinalState::Failed)] {
        let state = uniform_state(end);
        let turns: Vec<_> = (0..runs).map(|_| uniform_turn(&programs, &state)).collect();
        println!("\nafter each has {what} once");
        print(UNIFORM_FIGURES, &turns);
    }
}

fn jobs() -> u64 {
    std::env::var("BENCH_JOBS").map_or(JOBS, |jobs| jobs.parse().expect("a number"))
}

fn print<const N: usize>(names: [&str; N], turns: &[[[f64; 2]; N]]) {
    for (at, name) in names.into_iter().enumerate() {
        let own = Spread::of(turns.iter().map(|turn| turn[at][0]));
        let ratio = Spread::of(turns.iter().map(|turn| turn[at][0] / turn[at][1]));
        println!("{name:22} {own}, / base: {ratio}");
    }
}

/// The [`FIGURES`], each for both programs.
fn turn(programs: &[PathBuf; 2], [empty, idle, used]: &[State; 3]) -> [[f64; 2]; 6] {
    let start = |state| programs.each_ref().map(|program| Version::start(program, state));
    let memory = |versions: &[Version; 2]| versions.each_ref().map(Version::memory);
    let of_empty = memory(&start(empty));
    let of_idle = memory(&start(idle));
    let versions = start(used);
    let of_used = memory(&versions);
    [
        [0, 1].map(|at| (of_idle[at] - of_empty[at]) / jobs() as f64),
        [0, 1].map(|at| (of_used[at] - of_idle[at]) / (OLD_JOBS.min(jobs()) * EXECUTIONS) as f64),
        median_ms(&versions, 1, Version::first_page),
        median_ms(&versions, ASKED, Version::first_page),
        median_ms(&versions, 1, Version::status),
        median_ms(&versions, ASKED, Version::status),
    ]
}

/// The [`UNIFORM_FIGURES`], each for both programs.
fn uniform_turn(programs: &[PathBuf; 2], state: &State) -> [[f64; 2]; 3] {
    let of_empty = programs.each_ref().map(|it| Version::start(it, &large::begun()).memory());
    let versions = programs.each_ref().map(|program| Version::start(program, state));
    [
        [0, 1].map(|at| (versions[at].memory() - of_empty[at]) / jobs() as f64),
        median_ms(&versions, 1, Version::status),
        median_ms(&versions, ASKED, Version::status),
    ]
}

fn uniform_state(end: FinalState) -> State {
    let mut state = large::begun();
    for number in 0..jobs() {
        let job = large::put(&mut state, number);
        large::add_run(&mut state, job, end);
    }
    state
}

fn state(executions: u64) -> State {
    let mut state = large::begun();
    for number in 0..jobs() {
        let job = large::put(&mut state, number);
        if number >= OLD_JOBS {
            continue;
        }
        for run in 1..=executions {
            let fails = run == executions && number % 2 == 0;
            let end = if fails { FinalState::Failed } else { FinalState::Succeeded };
            large::add_run(&mut state, job, end);
        }
    }
    state
}

fn median_ms(versions: &[Version; 2], count: usize, ask: fn(&Version)) -> [f64; 2] {
    let mut times = [Vec::new(), Vec::new()];
    for _ in 0..count {
        for (version, times) in versions.iter().zip(&mut times) {
            let start = Instant::now();
            ask(version);
            times.push(start.elapsed().as_secs_f64() * 1_000.0);
        }
    }
    times.map(|times| Sample::new(times).percentile(50))
}

impl Version {
    fn start(program: &Path, state: &State) -> Self {
        let dir = large::write(state);
        let agent = Agent::builder().program(program).data_dir(dir.path()).start();
        Self { program: program.into(), agent, _dir: dir }
    }

    /// The bytes of memory that are no pages of a file.
    fn memory(&self) -> f64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.agent.pid()));
        field(&status.expect("it lives"), "RssAnon:") as f64 * 1_024.0
    }

    fn first_page(&self) {
        self.agent.unix().get("/v1/jobs?_end=50").expect(200);
    }

    fn status(&self) {
        let mut status = Command::new(&self.program);
        status.arg("status").env("BELLWETHER_ADDR", self.agent.data_dir().join("api.sock"));
        let output = status.output().expect("it runs");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}
