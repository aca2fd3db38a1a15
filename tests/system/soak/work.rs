//! Jobs that fail, are retried and run on several nodes, and what their witness files say about
//! each due time.

use bellwether::cron::civil;
use bellwether::time::Wall;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

/// The jobs are due at each even second.
pub(crate) const PERIOD_S: i64 = 2;
/// The part of the work of a job that any node may do.
const ANY_NODE: &str = "any";

pub(crate) struct Job {
    pub(crate) name: &'static str,
    pub(crate) definition: Value,
    witness: PathBuf,
    /// The nodes that must each succeed, or [`ANY_NODE`].
    parts: Vec<String>,
}

/// What the processes have done for a due time, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Outcome {
    Failed,
    Missed,
    Succeeded,
}

/// The processes of one part of a due time.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(crate) struct Tries {
    pub(crate) failures: usize,
    pub(crate) successes: usize,
    /// Whether the first process was a rerun, as when a node catches up.
    was_missed: bool,
}

/// The tries of each part, by due time.
pub(crate) type Work = BTreeMap<i64, BTreeMap<String, Tries>>;

/// Until the file `repaired` exists, some due times fail on all attempts. Others always need a
/// retry. The job `stranded` has no node, so it misses its due times without a fault.
pub(crate) fn jobs(home: &Path, repaired: &Path, nodes: usize) -> Vec<Job> {
    let names: Vec<String> = (1..=nodes).map(|number| format!("n{number}")).collect();
    // The patterns match the last digit of the due time, the node and the attempt.
    let rows = [
        ("broken", "*", "none", json!({"run_on": "any"})),
        ("retried", "0Z-*", "[246]Z-*-1", json!({"run_on": "any", "catchup": "skip"})),
        ("everywhere", "[02]Z-n2-*", "[24]Z-n4-1", json!({"run_on": "all"})),
        ("stranded", "none", "none", json!({"run_on": "any", "tags": {"node": "none"}})),
    ];
    let job = |(name, fails, needs_retry, keys): (&'static str, &str, &str, Value)| {
        let witness = home.join(name);
        let is_per_node = keys["run_on"] == "all";
        let part = if is_per_node { "$BELLWETHER_NODE_NAME" } else { ANY_NODE };
        let command = format!(
            "code=0; run=$BELLWETHER_SCHEDULED_FOR-$BELLWETHER_NODE_NAME-$BELLWETHER_ATTEMPT; \
             case $run in *{fails}) test -e '{}' || code=1;; esac; \
             case $run in *{needs_retry}) code=1;; esac; \
             echo $BELLWETHER_SCHEDULED_FOR {part} $code $BELLWETHER_TRIGGER >> '{}'; exit $code",
            repaired.display(),
            witness.display()
        );
        let mut definition = json!({
            "name": name, "schedule": "*/2 * * * * *", "timezone": "UTC", "shell": true,
            "command": command, "keep": 10_000, "retries": 1, "retry_backoff": "100ms",
            "start_deadline": "3s",
        });
        for (key, value) in keys.as_object().expect("an object") {
            definition[key] = value.clone();
        }
        let parts = if is_per_node { names.clone() } else { vec![ANY_NODE.to_owned()] };
        Job { name, definition, witness, parts }
    };
    rows.into_iter().map(job).collect()
}

impl Job {
    /// What was done for the due times in `seconds`.
    pub(crate) fn work(&self, seconds: RangeInclusive<i64>) -> Work {
        let witness = fs::read_to_string(&self.witness).unwrap_or_default();
        read_work(&witness, &self.parts, seconds)
    }
}

fn read_work(witness: &str, parts: &[String], seconds: RangeInclusive<i64>) -> Work {
    let untried = || parts.iter().map(|part| (part.clone(), Tries::default())).collect();
    let due_times = seconds.filter(|second| second % PERIOD_S == 0);
    let mut work: Work = due_times.map(|due| (due, untried())).collect();
    for line in witness.lines() {
        let words: Vec<&str> = line.split(' ').collect();
        let [due, part, code, trigger] = words[..] else { panic!("a witness has the line {line}") };
        let tries = work.get_mut(&second_of(due)).and_then(|parts| parts.get_mut(part));
        let tries = tries.unwrap_or_else(|| panic!("this was not due: {line}"));
        if *tries == Tries::default() {
            tries.was_missed = trigger == "rerun";
        }
        if code == "0" {
            tries.successes += 1;
        } else {
            tries.failures += 1;
        }
    }
    work
}

/// The outcome of the worst part.
pub(crate) fn outcome(parts: &BTreeMap<String, Tries>) -> Outcome {
    let of_part = |tries: &Tries| match (tries.successes, tries.failures) {
        (0, 0) => Outcome::Missed,
        (0, _) => Outcome::Failed,
        _ => Outcome::Succeeded,
    };
    parts.values().map(of_part).min().expect("a job has a part")
}

/// The problems that `status` must name: `failing` if the newest due time with a process has
/// failed, and `missed` if a part has missed a due time after its newest success. A catch-up that
/// fails does not make up for that.
pub(crate) fn problems(work: &Work) -> BTreeSet<&'static str> {
    let is_untried = |tries: &Tries| *tries == Tries::default();
    let newest = work.values().rfind(|parts| !parts.values().all(is_untried));
    let mut problems = BTreeSet::new();
    if newest.is_some_and(|parts| outcome(parts) == Outcome::Failed) {
        problems.insert("failing");
    }
    let mut missing = BTreeSet::new();
    for (part, tries) in work.values().flatten() {
        if tries.successes > 0 {
            missing.remove(part);
        } else if is_untried(tries) || tries.was_missed {
            missing.insert(part);
        }
    }
    if !missing.is_empty() {
        problems.insert("missed");
    }
    problems
}

impl Outcome {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Missed => "missed",
            Self::Succeeded => "succeeded",
        }
    }
}

pub(crate) fn second_of(time: &str) -> i64 {
    civil::parse_rfc3339(time).unwrap_or_else(|| panic!("{time} is no time")).second().0
}

pub(crate) fn time_of(second: i64) -> String {
    civil::format_utc(Wall(second * 1_000))
}

#[test]
fn the_witness_gives_the_outcome_of_the_worst_node() {
    for (lines, wanted, wanted_problems) in [
        (&["a 0 schedule", "b 0 schedule"][..], Outcome::Succeeded, &[][..]),
        (&["a 1 schedule", "a 0 schedule", "b 0 schedule"], Outcome::Succeeded, &[]),
        (&["a 1 schedule", "a 1 schedule", "b 0 schedule"], Outcome::Failed, &["failing"]),
        (&["a 0 schedule"], Outcome::Missed, &["missed"]),
        (&["a 1 schedule"], Outcome::Failed, &["failing", "missed"]),
        (&["a 1 rerun", "b 0 schedule"], Outcome::Failed, &["failing", "missed"]),
        (&["a 0 rerun", "b 0 schedule"], Outcome::Succeeded, &[]),
        (&["a 1 schedule", "a 1 rerun", "b 0 schedule"], Outcome::Failed, &["failing"]),
        (&[], Outcome::Missed, &["missed"]),
    ] {
        let witness: String = lines.iter().map(|line| format!("{} {line}\n", time_of(2))).collect();
        let work = read_work(&witness, &["a".into(), "b".into()], 1..=3);
        assert_eq!(work.values().map(outcome).collect::<Vec<_>>(), [wanted], "{lines:?}");
        assert_eq!(Vec::from_iter(problems(&work)), wanted_problems, "{lines:?}");
    }
}
