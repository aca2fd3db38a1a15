//! Judges generated histories from outside, by nine laws.
//!
//! `generator` draws a script, `stage` plays it, and `judge` and `twins` read the `history`: what
//! the processes have done, and what the API has said. They see no state of the product, and call
//! none of its rules. `known.txt` lists the laws that the product still breaks.
//!
//! A *pass* is one due time or manual request of a chain's first job. A *cell* is one step on one
//! host. A *lane* is a host's cells, up to a step that waits for all hosts.
//!
//! `LAW_SEEDS=n` runs n histories, from `LAW_FROM` on, and `LAW_SEED=n` repeats one. A find is
//! printed as a shrunk script. `LAW_SCRIPT=name` prints the history of a script in `scripts`.

mod actions;
mod generator;
mod history;
mod judge;
mod known;
mod stage;
mod twins;
mod words;

use std::collections::BTreeMap;
use std::panic::catch_unwind;

use bellwether_base::fault::{InjectedFault, Injection};
use bellwether_base::seeds::Seeds;
use serde::Deserialize;

use super::script::{JITTERS, Script};
use actions::Action;
use generator::generate;
use history::History;
use known::{KNOWN, Known, is_known};
use stage::{Variant, play};
use words::Words;

/// Number of histories in an ordinary test run.
const SEEDS: u64 = 150;
/// The least that these must have of each kind of order, and of processes with each trigger: about
/// a third of what they do.
const MINIMUMS: [(&str, u64); 9] = [
    ("Run", 8),
    ("Rerun", 25),
    ("Ack", 23),
    ("Kill", 9),
    ("schedule", 600),
    ("parent", 600),
    ("retry", 12),
    ("catchup", 15),
    ("rerun", 65),
];

/// The laws, each in the parts that can fail on their own.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Deserialize)]
enum Law {
    /// 1. No cell starts twice without a retry or a rerun, or before a fitting end of its parent.
    StartsOnce,
    FollowsItsParent,
    WaitsForAllHosts,
    /// 2. Under `forbid`, in reruns, or with a clean-up, two passes never interleave on a host.
    ForbidHoldsTheFirstJob,
    ForbidHoldsTheLane,
    RerunsTakeTurns,
    CleanUpHoldsTheLane,
    /// 3. Each lane that has begun gets its clean-up, or `status --check` fails, or somebody has
    ///    given it up.
    CleanUpRunsOrIsReported,
    /// 4. At the start of a turn, busy and down hosts together do not exceed `rolling`. No turn
    ///    follows a recorded failure until a rerun or an acknowledgement.
    RollCountsTheFirstJob,
    RollCountsLanes,
    RollCountsDownHosts,
    RollStops,
    RollStaysStopped,
    /// 5. One attempt never starts both a step's rollback and its next step on one host.
    RollbackOrNextStep,
    /// 6. No stranger holds a lock between consecutive steps that could start at once.
    LockIsHandedOver,
    /// 7. Nothing disabled starts by itself, and nothing paused, except in a lane that owes a
    ///    clean-up.
    DisabledRests,
    PausedRests,
    /// 8. Neither `keep` nor the way of editing changes what starts. Under `catchup = all`, neither
    ///    does a brief pause.
    KeepChangesNothing,
    WayChangesNothing,
    PauseChangesNothing,
    /// 9. Each due time has a process or a visible record.
    DueTimeIsRecorded,
    StepIsRecorded,
}

const OF_TWINS: [Law; 3] =
    [Law::KeepChangesNothing, Law::WayChangesNothing, Law::PauseChangesNothing];

#[derive(Debug)]
struct Breach {
    law: Law,
    evidence: String,
}

#[test]
fn generated_histories_keep_the_laws() {
    let seeds = Seeds::choose(env!("CARGO_PKG_NAME"), "LAW", SEEDS);
    let mut counts = BTreeMap::<String, u64>::new();
    for seed in seeds.iter() {
        let script = generate(seed);
        let judged = catch_unwind(|| {
            let history = play(&script, Variant::AsWritten, JITTERS[0]);
            let found = breaches_in(&script, &history, JITTERS[0], |law| !is_known(law, &script));
            (history, found)
        });
        let Ok((history, found)) = judged else { panic!("LAW_SEED={seed} panics:\n{script}") };
        if let Some(Breach { law, evidence }) = found.first() {
            panic!("LAW_SEED={seed} breaks {law:?}: {evidence}\n{}", report(script, *law));
        }
        let orders = history.orders.iter().map(|it| format!("{:?}", it.kind));
        let triggers = history.processes.iter().map(|it| it.trigger.clone());
        for what in orders.chain(triggers) {
            *counts.entry(what).or_default() += 1;
        }
    }
    println!("{counts:?}");
    seeds.assert_minimums(&counts, &MINIMUMS);
}

#[test]
fn each_known_breach_is_shown_by_its_script() {
    for Known { law, script: name, needs } in KNOWN.iter() {
        let script = Script::read("laws", name);
        assert!(Words::of(&script).has(needs), "{name} does without {needs}");
        assert!(breaks(&script, JITTERS[0], *law), "{name} keeps {law:?} now: delete its row");
    }
}

#[test]
fn each_script_keeps_the_laws_that_it_is_not_known_to_break() {
    let mut names = Script::names("laws");
    if let Ok(name) = std::env::var("LAW_SCRIPT") {
        let script = Script::read("laws", &name);
        println!("{}", play(&script, Variant::AsWritten, JITTERS[0]));
        println!("{:#?}", breaches(&script, JITTERS[0], |_| true));
        names = vec![name];
    }
    for name in names {
        let script = Script::read("laws", &name);
        let found = breaches(&script, JITTERS[0], |law| !is_known(law, &script));
        assert!(found.is_empty(), "{name}: {found:#?}");
    }
}

#[test]
fn the_laws_detect_each_fault_from_outside() {
    for (fault, law, name) in [
        (InjectedFault::ChildFollowsTwice, Law::StartsOnce, "two_hosts_follow"),
        (
            InjectedFault::FailureBeforeLastRetry,
            Law::FollowsItsParent,
            "rollback_after_the_last_retry",
        ),
        (InjectedFault::RollIgnoresFailure, Law::RollStops, "failure_stops_a_held_roll"),
        (InjectedFault::PauseDropsWork, Law::PauseChangesNothing, "pause_defers_a_due_time"),
        (InjectedFault::ResumeFromNow, Law::DueTimeIsRecorded, "due_time_without_a_leader"),
        (InjectedFault::ChildLostOnFailover, Law::StepIsRecorded, "step_after_a_failover"),
    ] {
        let script = Script::read("laws", name);
        assert!(!breaks(&script, JITTERS[0], law), "{name} breaks {law:?} without {fault:?}");
        let _injection = Injection::new(Some(fault));
        assert!(breaks(&script, JITTERS[0], law), "{fault:?} is not caught");
    }
}

/// The breaches of the laws for which `is_judged` holds.
fn breaches(script: &Script, jitter: u64, is_judged: impl Fn(Law) -> bool) -> Vec<Breach> {
    breaches_in(script, &play(script, Variant::AsWritten, jitter), jitter, is_judged)
}

/// The same for a `history` that the script has already made.
fn breaches_in(
    script: &Script,
    history: &History,
    jitter: u64,
    is_judged: impl Fn(Law) -> bool,
) -> Vec<Breach> {
    let mut all = judge::judge(history);
    all.retain(|breach| is_judged(breach.law));
    for law in OF_TWINS {
        if is_judged(law) {
            all.extend(twins::compare(script, history, jitter, law));
        }
    }
    all
}

fn breaks(script: &Script, jitter: u64, law: Law) -> bool {
    !breaches(script, jitter, |judged| judged == law).is_empty()
}

/// The shortest script that still breaks `law`, with its history.
fn report(script: Script, law: Law) -> String {
    let short = script.shrunk::<Action>(|it| breaks(it, JITTERS[0], law));
    let found = breaches(&short, JITTERS[0], |judged| judged == law);
    let history = play(&short, Variant::AsWritten, JITTERS[0]);
    let is_robust = JITTERS.into_iter().all(|jitter| breaks(&short, jitter, law));
    let doubt = if is_robust { "" } else { "It depends on the timing.\n" };
    format!("{short}{doubt}{}\n{history}", found[0].evidence)
}
