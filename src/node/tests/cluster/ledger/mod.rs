//! Checks what becomes of each due time against a model of the rules in `docs/jobs.md`.
//!
//! `generator` draws jobs for a seed, `users` and `faults` act on the simulated cluster, and
//! `evidence` writes down the `story`. From that alone, `owed`, `chains`, `model` and `catch_up`
//! say how each due time may have ended. `books` compares this with the history and the reruns of
//! the cluster. `undone` and `overdue` say when a job needs attention, and `attention` compares
//! this with the states and the messages. A third of the simulations only follow a healthy
//! `routine`.
//!
//! `LEDGER_SEEDS=n` runs n simulations, from `LEDGER_FROM` on. `LEDGER_SEED=n` repeats one, and
//! prints the story of the jobs that break a rule. `CLUSTER_TELL` and `CLUSTER_MISTAKE` work as for
//! the other simulations.

mod attention;
mod books;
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

pub(super) use attention::{LATE_IS_OVERDUE, SHOWN_IS_UNDONE, UNDONE_IS_SHOWN};
use attention::{NEEDLESS, UNTOLD};
use books::Balance;
pub(super) use books::{
    ACKNOWLEDGED_RESTS, CHILD_IS_PROMPT, IS_CAUGHT_UP, NOTHING_RUNS_TWICE, ONLY_WAIVERS_SKIP,
    OWED_WORK_WAITS, SUCCESS_STAYS,
};
use coverage::Coverage;
use evidence::Account;
use generator::Course;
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
fn the_books_balance_in_rare_cases() {
    for (seed, case) in [
        (161, "two fires with the same values fail on one node in reverse order"),
        (179, "a retry never starts while its fire is open on another node"),
        (788, "a blackout follows a clock that was ahead"),
        (1_260, "a pause begins on a full disk, after the last one has expired"),
        (1_599, "a due time of a clock that was ahead is missed after a success"),
        (1_739, "a removal loses a parent, and takes away the only node of its child"),
        (1_792, "the parent has two fires for one due time"),
        (2_567, "the first due time after `starts_at` is open when the host boots in 1970"),
    ] {
        Audit::of(Trial::of(seed, Course::Unattended)).assert_balance(seed, case);
    }
}

#[test]
fn the_books_balance_in_rare_cases_with_an_operator() {
    for (seed, case) in [
        (72, "a catch-up closes a due time that was replaced on its other nodes"),
        (191, "a job is disabled and enabled while its run waits for a lock"),
        (266, "a barrier is stopped by a miss whose catch-up is missed too"),
        (431, "a fire begins an alert, and fails on another node after a change of the defaults"),
        (573, "a rerun repeats a parent whose retry has given way"),
        (692, "a user reruns a child that has two fires in one second"),
        (852, "the defaults change between the failures of one fire on two nodes"),
        (863, "a child that was disabled misses the backfill of its parent"),
        (879, "a leader restarts after the end of a silence, which has no record"),
        (923, "a rerun has nothing to do where the first step of a chain has failed"),
        (1_014, "a child that was disabled misses the rerun of its parent"),
        (1_052, "a miss is sent while the clock is ahead, beside an older one"),
        (1_175, "the misses of a clock that was ahead are acknowledged, and then missed again"),
        (1_316, "a rerun completes a backfill on a node that was drained at the due time"),
        (1_617, "a backfill moves to another node, and has nothing to do there"),
        (1_691, "a silence ends, and the incidents of two nodes have the same last fire"),
        (1_728, "a miss with other values has the same millisecond as the message before it"),
        (1_955, "a file returns during a pause that defers"),
        (2_159, "the end of a pause and a release into the queue are decided together"),
        (2_330, "a backfill replaces the retry of its due time"),
        (2_493, "a silence has hidden a miss, and ends while the node has announced a stop"),
        (2_529, "a failure is sent while the clock is behind, after those of other nodes"),
        (2_697, "two fires of a child share a second, and one is missed"),
        (2_789, "a leader that distrusts its clock sends a failure together with its recovery"),
        (2_843, "a failure is sent while the clock is behind the end of a silence"),
        (4_727, "a child has missed one of its fires in a second, and another one is rerun"),
        (5_106, "fourteen long runs with other values and reruns wait for each other"),
        (5_171, "an acknowledgement cancels a catch-up, whose place a child then gets"),
        (6_197, "the newest due time of a parent is missed on one node, and open on another"),
        (6_468, "a drained node misses two backfills, and another node's miss is sent in between"),
        (10_599, "a child is disabled in a pause, in which its parent has not succeeded"),
        (10_695, "a job is acknowledged between the attempts of an overdue run"),
        (1_182_874_967, "a clock that was ahead has missed a one-off time, which a pause defers"),
        (1_696_740_485, "the clock steps past an offset, and the next due time is caught up"),
        (1_768_609_247, "a parent is replaced while its agent is away, and fails by itself"),
        (1_992_155_426, "a job is acknowledged while its run is open on a node that has crashed"),
    ] {
        Audit::of(Trial::new(seed)).assert_balance(seed, case);
    }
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
            audit.print_complaints(seed);
            failed.push(seed);
        }
        if seeds.is_replay() {
            audit.print_story();
        }
        coverage.add(&audit.story, &audit.works, &audit.trial.happenings);
        for (what, count) in audit.balance.counts {
            *counts.entry(what).or_default() += count;
        }
    }
    let count = |what: &str| counts.get(what).copied().unwrap_or(0);
    let doubts = count("due times with two answers");
    let unstarted = count("due times without a process");
    if !seeds.is_replay() {
        println!("{counts:#?}\n{}", coverage.report());
        let all = count("due times");
        println!("two answers for {doubts} of {all} due times, {unstarted} without a process");
    }
    println!("{UNTOLD}: {}\n{NEEDLESS}: {}", count(UNTOLD), count(NEEDLESS));
    assert!(failed.is_empty(), "the books do not balance with the seeds {failed:?}");
    if seeds.has_all_fixed() {
        for (what, minimum) in MINIMUMS {
            assert!(count(what) >= minimum, "only {} {what}, and not {minimum}", count(what));
        }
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

    fn assert_balance(&self, seed: u64, case: &str) {
        if !self.balance.complaints.is_empty() {
            self.print_complaints(seed);
            self.print_story();
            panic!("{case}");
        }
    }

    fn print_complaints(&self, seed: u64) {
        for (rule, cases) in &self.balance.complaints {
            let (job, case) = &cases[0];
            let name = &self.story.jobs[*job].name;
            println!("LEDGER_SEED={seed} breaks {} times: {rule}\n  {name}: {case}", cases.len());
        }
    }

    /// Prints the jobs with a complaint, and their parents. Times are in milliseconds, and jobs and
    /// nodes are numbered from 0.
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
