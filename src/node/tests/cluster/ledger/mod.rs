//! Checks what becomes of each due time against a model of the rules in `docs/jobs.md`.
//!
//! `generator` draws jobs for a seed, `users` and `faults` act on the simulated cluster, and
//! `evidence` writes down the `story`. From that alone, `owed`, `chains`, `model` and `catch_up`
//! say how each due time may have ended. `books` compares this with the history and the reruns of
//! the cluster. `undone` and `overdue` say when a job needs attention, and `attention` compares
//! this with the states and the messages. A third of the simulations only follow a healthy
//! `routine`.
//!
//! `LEDGER_SEEDS=n` runs n simulations, from `LEDGER_FROM` on. `LEDGER_SEED=n` repeats one. If it
//! breaks a rule, it prints the story of the jobs, and a shrunk script of its `actions` for
//! `cases`. `CLUSTER_TELL` and `CLUSTER_MISTAKE` work as for the other simulations.

mod actions;
mod attention;
mod books;
mod cases;
mod catch_up;
mod chains;
mod coverage;
mod diary;
mod evidence;
mod faults;
mod generator;
mod model;
mod overdue;
mod owed;
mod routine;
mod story;
mod time;
mod trial;
mod undone;
mod users;
mod work;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};

use bellwether_base::fault::Injection;
use bellwether_base::seeds::Seeds;

use super::script::{JITTERS, Script};
use actions::Action;
pub(super) use attention::{LATE_IS_OVERDUE, SHOWN_IS_UNDONE, UNDONE_IS_SHOWN};
use attention::{NEEDLESS, UNTOLD};
use books::Balance;
pub(super) use books::{
    ACKNOWLEDGED_RESTS, CHILD_IS_PROMPT, IS_CAUGHT_UP, NOTHING_RUNS_TWICE, ONLY_WAIVERS_SKIP,
    OWED_WORK_WAITS, SUCCESS_STAYS,
};
use coverage::Coverage;
use evidence::Account;
use story::{Job, Story};
use trial::Trial;
use work::Work;

/// Number of simulations in an ordinary test run.
const SEEDS: u64 = 90;
/// The least that the fixed seeds must have exercised: about a third of what they do.
const MINIMUMS: [(&str, u64); 30] = [
    ("due times", 1_000),
    ("Waived(Overlap)", 8),
    ("Waived(Suspension)", 60),
    ("Waived(Deferred)", 3),
    ("Waived(Drained)", 5),
    ("Missed(Node)", 20),
    ("Missed(Outage)", 3),
    ("Missed(Drained)", 4),
    ("Missed(BehindOwedWork)", 3),
    ("Missed(AbsentFile)", 1),
    ("Missed(Lock)", 5),
    ("misses that must be caught up", 2),
    ("misses that must not be caught up", 50),
    (attention::MISS_IS_TOLD, 35),
    (attention::FAILURE_IS_TOLD, 100),
    (attention::VALUES_ARE_TOLD, 15),
    (attention::LOSS_IS_TOLD, 4),
    ("looks at a job with undone work", 250),
    ("looks at a stopped job", 80),
    ("stopped runs", 4),
    ("acknowledged incidents", 8),
    ("long absences of the leader", 2),
    ("deployments", 40),
    ("new defaults", 20),
    ("restarts", 30),
    ("handovers", 2),
    ("removed nodes", 4),
    ("reruns by the leader", 15),
    ("replaced processes", 5),
    ("due times that were made up at the end", 250),
];
const PAIRS_MIN: usize = 350;
/// Of 100 due times without a process, at most so many may be both waived and missed for the model.
const TWO_ANSWERS_MAX: u64 = 40;

/// A simulation that has ended, with all that is known about it.
struct Audit {
    trial: Trial,
    story: Story,
    works: Vec<Work>,
    accounts: Vec<Account>,
    balance: Balance,
}

#[test]
fn each_due_time_runs_or_is_waived_or_is_reported_and_made_up() {
    let seeds = Seeds::choose(env!("CARGO_PKG_NAME"), "LEDGER", SEEDS);
    let wrong = std::env::var("CLUSTER_MISTAKE").ok();
    let wrong =
        wrong.map(|name| super::injected_faults::named(&name).expect("a mistake of that name"));
    let _making = Injection::new(wrong);
    let mut counts = BTreeMap::<String, u64>::new();
    let mut coverage = Coverage::default();
    let mut failed = Vec::new();
    for seed in seeds.iter() {
        let Ok(audit) = catch_unwind(AssertUnwindSafe(|| Audit::of(Trial::new(seed)))) else {
            println!("LEDGER_SEED={seed} panics");
            failed.push(seed);
            continue;
        };
        if !audit.balance.complaints.is_empty() {
            audit.print_complaints(&format!("LEDGER_SEED={seed}"));
            failed.push(seed);
        }
        if seeds.is_replay() {
            audit.print_story();
            audit.print_shrunk();
        }
        coverage.add(&audit.story, &audit.works, &audit.trial.happenings);
        for (what, count) in audit.balance.counts {
            *counts.entry(what).or_default() += count;
        }
    }
    let count = |what: &str| counts.get(what).copied().unwrap_or(0);
    let doubts = count("due times with two answers");
    let unstarted = count("due times without a process");
    if !seeds.is_replay() && failed.is_empty() {
        println!("{counts:#?}\n{}", coverage.report());
        let all = count("due times");
        println!("two answers for {doubts} of {all} due times, {unstarted} without a process");
    }
    println!("{UNTOLD}: {}\n{NEEDLESS}: {}", count(UNTOLD), count(NEEDLESS));
    assert!(failed.is_empty(), "the books do not balance with the seeds {failed:?}");
    seeds.assert_minimums(&counts, &MINIMUMS);
    if seeds.has_all_fixed() {
        assert!(coverage.pairs_met() >= PAIRS_MIN, "too few pairs have met");
        assert!(100 * doubts <= TWO_ANSWERS_MAX * unstarted, "the model allows too much");
    }
}

/// Whether the model alone finds that the simulation of `seed` breaks `rule`.
pub(super) fn breaks(seed: u64, rule: &str) -> bool {
    let mut trial = Trial::new(seed);
    trial.world.watch.is_passive = true;
    Audit::of(trial).balance.complaints.contains_key(rule)
}

impl Audit {
    fn of(mut trial: Trial) -> Self {
        trial.create_jobs();
        trial.live();
        Self::after(trial)
    }

    fn of_script(script: &Script, jitter: u64) -> Self {
        Self::after(Trial::replay(script, jitter))
    }

    /// Ends a simulation whose users have acted, and judges it.
    fn after(mut trial: Trial) -> Self {
        let stopped = trial.calm_down();
        trial.look_at_states();
        let made_up = trial.now();
        trial.pass(500);
        trial.make_up();
        trial.pass(books::NOTIFY_MS);
        trial.look_at_states();
        let (story, accounts, of_cluster) = trial.evidence(stopped, made_up);
        let works = model::judge(&story);
        let mut balance = books::balance(&story, &works, &accounts);
        attention::check_cluster(&story, &of_cluster, &mut balance);
        balance.count("healthy histories", story.is_healthy);
        for chore in &trial.chores {
            balance.count(chore, true);
        }
        Self { trial, story, works, accounts, balance }
    }

    fn print_complaints(&self, title: &str) {
        for (rule, cases) in &self.balance.complaints {
            let (job, case) = &cases[0];
            let name = &self.story.jobs[*job].name;
            println!("{title} breaks {} times: {rule}\n  {name}: {case}", cases.len());
        }
    }

    /// Prints the shortest script that breaks the first of the rules that this simulation breaks.
    fn print_shrunk(&self) {
        let Some(rule) = self.balance.complaints.keys().next() else { return };
        let breaks = |script: &Script| {
            let breaks_with =
                |it| Self::of_script(script, it).balance.complaints.contains_key(rule);
            JITTERS.into_iter().all(breaks_with)
        };
        let script = self.trial.script.clone();
        if breaks(&script) {
            println!("# {rule}\n{}", script.shrunk::<Action>(breaks));
        } else {
            println!("# This depends on the timing, so it is not shrunk: {rule}\n{script}");
        }
    }

    /// Prints the jobs with a complaint and their parents, or else all. Times are in milliseconds,
    /// and jobs and nodes are numbered from 0.
    fn print_story(&self) {
        let story = &self.story;
        println!("{:?}\nshaky: {:?}, paused: {:?}", self.trial.swarm, story.shaky, story.paused);
        println!("stopped at {}, made up from {}", story.stopped, story.made_up);
        for node in &story.nodes {
            println!("{node:?}");
        }
        for happening in self.trial.happenings.iter().filter(|it| it.when.from < story.made_up) {
            println!("{happening:?}");
        }
        let mut jobs = BTreeSet::new();
        for (job, _) in self.balance.complaints.values().flatten() {
            jobs.extend(std::iter::successors(Some(*job), |&job| story.jobs[job].parent));
        }
        if jobs.is_empty() {
            jobs.extend(0..story.jobs.len());
        }
        for job in jobs {
            println!("{:?}", Job { outcomes: Vec::new(), ..story.jobs[job].clone() });
            for work in self.works.iter().filter(|work| work.job == job) {
                println!("  {work:?}");
            }
            for run in story.runs.iter().filter(|run| run.job == job) {
                println!("  {run:?}");
            }
            for line in self.accounts[job].history.iter().filter(|it| it.state != "succeeded") {
                println!("  {line:?}");
            }
            for outcome in &story.jobs[job].outcomes {
                println!("  {outcome:?}");
            }
            for message in &self.accounts[job].messages {
                println!("  {message:?}");
            }
        }
    }
}
