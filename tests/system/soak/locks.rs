//! Jobs that share locks, and write to a witness file when they begin and end.

use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// A lock with the two jobs that compete for it.
pub(crate) struct SharedLock {
    name: String,
    slots: usize,
    pub(crate) witness: PathBuf,
}

impl SharedLock {
    pub(crate) fn new(slots: usize, home: &Path) -> Self {
        let name = format!("lock-{slots}");
        Self { witness: home.join(&name), name, slots }
    }

    /// One job runs on all nodes. The other one runs on any node, fails, and is retried.
    pub(crate) fn jobs(&self) -> [Value; 2] {
        let say =
            |what| format!("echo {what} $BELLWETHER_EXECUTION_ID >> {}", self.witness.display());
        // A run that has begun must write its end, even if its launcher is terminated.
        let command = format!("trap '' TERM; {}; sleep 0.2; {}", say("begin"), say("end"));
        [("all", 0), ("any", 1)].map(|(run_on, exit_code)| {
            json!({
                "name": format!("{}-{run_on}", self.name), "schedule": "* * * * * *",
                "command": format!("{command}; exit {exit_code}"), "shell": true,
                "run_on": run_on, "concurrency": "forbid", "retries": 1, "retry_backoff": "100ms",
                "lock": self.name, "lock_slots": self.slots,
            })
        })
    }

    /// Checks that the slots were all in use, and never exceeded. Returns a summary.
    pub(crate) fn check(&self) -> String {
        let witness = fs::read_to_string(&self.witness).expect("the jobs have run");
        let name = &self.name;
        let runs = witness.lines().count() / 2;
        assert_eq!(most_holders(&witness), Ok(self.slots), "{name}:\n{witness}");
        format!("{name}: {runs} runs, at most {} at once", self.slots)
    }
}

/// The largest number of runs between their two lines; an error if a line is missing or repeated.
fn most_holders(witness: &str) -> Result<usize, String> {
    let mut holders = BTreeSet::new();
    let mut most = 0;
    for line in witness.lines() {
        match line.split_once(' ') {
            Some(("begin", run)) if holders.insert(run) => most = most.max(holders.len()),
            Some(("end", run)) if holders.remove(run) => {}
            _ => return Err(line.to_owned()),
        }
    }
    holders.first().map_or(Ok(most), |run| Err(format!("begin {run}")))
}

#[test]
fn the_checker_counts_the_runs_that_overlap() {
    for (witness, wanted) in [
        ("begin a\nend a\nbegin b\nend b\n", Ok(1)),
        ("begin a\nbegin b\nend a\nend b\n", Ok(2)),
        ("begin a\nbegin a\nend a\n", Err("begin a")),
        ("begin a\nend a\nbegin b\n", Err("begin b")),
        ("end a\n", Err("end a")),
    ] {
        assert_eq!(most_holders(witness), wanted.map_err(str::to_owned), "{witness}");
    }
}
