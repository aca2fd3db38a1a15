//! The jobs of the users, as they have defined them.

use serde_json::{Value, json};

use crate::tests::witness::{EDITION, FAILS_PERCENT, LASTS_MAX_MS, LASTS_MIN_MS};

/// After this time, a run of any job is long.
pub(super) const WARN_AFTER_MS: i64 = 4_000;

#[derive(Clone, Copy, Debug)]
pub(super) struct Job {
    pub(super) name: &'static str,
    fails_percent: u64,
    lasts_max_ms: u64,
    /// The keys that it has beyond those of all jobs.
    keys: &'static str,
}

/// Its history drops runs, so only its processes say what is right.
pub(super) const SHORT: &str = "short";
pub(super) const PINNED: &str = "pinned";
pub(super) const CHILD: &str = "child";
/// It never fails by itself.
pub(super) const STEADY: &str = "steady";

/// A child follows its parent.
pub(super) const JOBS: [Job; 7] = [
    Job {
        name: "flaky",
        fails_percent: 45,
        lasts_max_ms: 1_500,
        keys: r#"{"run_on":"any","retries":1,"timeout":"1400ms","catchup":"all"}"#,
    },
    Job { name: STEADY, fails_percent: 0, lasts_max_ms: 300, keys: r#"{"run_on":"all"}"# },
    Job {
        name: "each",
        fails_percent: 25,
        lasts_max_ms: 2_500,
        keys: r#"{"run_on":"all","retries":1,"concurrency":"forbid","schedule":"*/10 * * * * *"}"#,
    },
    Job {
        name: "slow",
        fails_percent: 20,
        lasts_max_ms: 8_000,
        keys: r#"{"run_on":"any","retries":1,"idempotent":true,"lock":"db","lock_timeout":"6s",
                  "schedule":"*/10 * * * * *"}"#,
    },
    Job {
        name: PINNED,
        fails_percent: 20,
        lasts_max_ms: 800,
        keys: r#"{"run_on":"all","tags":{"node":"n4"},"lock":"db","lock_timeout":"4s",
                  "concurrency":"queue","catchup":"skip"}"#,
    },
    Job {
        name: SHORT,
        fails_percent: 50,
        lasts_max_ms: 300,
        keys: r#"{"run_on":"any","retries":1,"keep":3}"#,
    },
    Job {
        name: CHILD,
        fails_percent: 20,
        lasts_max_ms: 300,
        keys: r#"{"run_on":"any","schedule":"","parent_job":"flaky"}"#,
    },
];

impl Job {
    pub(super) fn named(name: &str) -> Self {
        JOBS.into_iter().find(|job| job.name == name).expect("a job of the users")
    }

    pub(super) fn path(&self) -> String {
        format!("/v1/jobs/{}", self.name)
    }

    pub(super) fn definition(&self) -> Value {
        let mut definition = json!({
            "name": self.name, "command": "work", "schedule": "*/5 * * * * *", "keep": 1_000,
            "start_deadline": "8s", "retry_backoff": "300ms", "kill_grace": "1s",
            "warn_after": format!("{WARN_AFTER_MS}ms"), "env": self.env(0, self.fails_percent),
        });
        for (key, value) in self.own_keys().as_object().expect("an object") {
            definition[key] = value.clone();
        }
        definition
    }

    /// The variables with which so many of 100 processes fail.
    pub(super) fn env(&self, edition: u64, fails_percent: u64) -> Value {
        env(edition, fails_percent, (0, self.lasts_max_ms))
    }

    /// Whether each of several nodes has work of its own to do.
    pub(super) fn is_per_node(&self) -> bool {
        self.name != PINNED && self.own_keys()["run_on"] == "all"
    }

    pub(super) fn catches_all_up(self) -> bool {
        self.keys.contains(r#""catchup":"all""#)
    }

    pub(super) fn is_idempotent(&self) -> bool {
        self.own_keys()["idempotent"] == true
    }

    fn own_keys(&self) -> Value {
        serde_json::from_str(self.keys).expect("JSON")
    }
}

pub(super) fn env(edition: u64, fails_percent: u64, (least_ms, most_ms): (u64, u64)) -> Value {
    json!({
        EDITION: edition.to_string(), FAILS_PERCENT: fails_percent.to_string(),
        LASTS_MIN_MS: least_ms.to_string(), LASTS_MAX_MS: most_ms.to_string(),
    })
}
