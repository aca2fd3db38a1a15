//! Draws a script from a seed: one chain, perhaps another job, and what happens to them.
//!
//! Each seed has only some of the features and of the kinds of actions, so that a rare combination
//! is dense in some seeds. It knows nothing of what will be running when it acts.

use bellwether_base::rng::{Rng, mix};
use serde_json::{Value, json};

use super::super::script::Script;
use super::actions::{Action, FILE, Keys, Outage, Way, host_name, word};
use crate::tests::witness::{Behaviour, IDLE_CODE, ProcessEnd};

/// Due times and the ends of their processes are near whole seconds, and actions in between.
const HALF_MS: i64 = 500;
const CREATED_S: i64 = 8;
const LAST_ACTION_S: i64 = 70;
const LASTS_S: [u64; 8] = [1, 2, 2, 3, 4, 7, 13, 24];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Feature {
    Barriers,
    CleanUps,
    Rollbacks,
    Roll,
    AnyHost,
    File,
    Locks,
    Retries,
    Keep,
    Concurrency,
    CatchUpAll,
    Interval,
    SkipCodes,
    Failures,
    SlowRuns,
}

/// How many of 12 seeds have each feature.
const FEATURES: [(Feature, u64); 15] = [
    (Feature::Barriers, 5),
    (Feature::CleanUps, 5),
    (Feature::Rollbacks, 3),
    (Feature::Roll, 3),
    (Feature::AnyHost, 2),
    (Feature::File, 1),
    (Feature::Locks, 4),
    (Feature::Retries, 3),
    (Feature::Keep, 4),
    (Feature::Concurrency, 4),
    (Feature::CatchUpAll, 4),
    (Feature::Interval, 2),
    (Feature::SkipCodes, 2),
    (Feature::Failures, 8),
    (Feature::SlowRuns, 8),
];

/// Adds an action at this second, and what follows from it.
type Move = fn(&mut Generator, i64);

const MOVES: [Move; 15] = [
    Generator::change_behaviour,
    Generator::edit,
    Generator::relink,
    Generator::restore,
    Generator::run,
    Generator::rerun,
    Generator::backfill,
    Generator::acknowledge,
    Generator::kill,
    Generator::disable,
    Generator::deploy,
    Generator::pause,
    Generator::drain,
    Generator::take_away,
    Generator::fail_over,
];

struct Generator {
    rng: Rng,
    features: Vec<Feature>,
    hosts: usize,
    period_s: i64,
    /// A step comes after its parent.
    jobs: Vec<Keys>,
    script: Script,
}

pub(super) fn generate(seed: u64) -> Script {
    let mut rng = Rng::new(mix(seed ^ 0x1a35));
    let mut features = Vec::new();
    for (feature, of_twelve) in FEATURES {
        if rng.chance(of_twelve, 12) {
            features.push(feature);
        }
    }
    let mut generator = Generator {
        rng,
        features,
        hosts: 0,
        period_s: 0,
        jobs: Vec::new(),
        script: Script::default(),
    };
    generator.draw_jobs();
    generator.draw_behaviours();
    generator.draw_actions();
    generator.script
}

impl Generator {
    fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    /// Whether the seed has a feature, and uses it here.
    fn uses(&mut self, feature: Feature) -> bool {
        self.has(feature) && self.rng.chance(2, 3)
    }

    fn add(&mut self, second: i64, action: &Action) {
        self.script.add(1_000 * second + HALF_MS, action);
    }

    fn any_host(&mut self) -> String {
        host_name(self.rng.below(self.hosts as u64) as usize)
    }

    fn first_job(&self) -> String {
        word(&self.jobs[0], "name").to_owned()
    }

    /// The first job is drawn more often, because all others depend on it.
    fn any_job(&mut self) -> String {
        let at = self.rng.below(self.jobs.len() as u64 + 1) as usize;
        word(&self.jobs[at.saturating_sub(1)], "name").to_owned()
    }

    fn any_span_s(&mut self) -> i64 {
        self.rng.pick(&[2, 3, 5, 8, 12, 25])
    }

    /// The due times of the first job, unless an edit changes them.
    fn due_times(&self) -> Vec<i64> {
        let first_s = if self.has(Feature::Interval) { CREATED_S } else { 0 } + self.period_s;
        (first_s..LAST_ACTION_S).step_by(self.period_s as usize).collect()
    }

    // ---- the jobs ----

    fn draw_jobs(&mut self) {
        let servers = self.rng.pick(&[1, 1, 1, 1, 1, 3]);
        self.hosts = self.rng.pick(&[1, 2, 2, 2, 3]);
        self.period_s = self.rng.pick(&[10, 10, 20]);
        self.script.add(0, &Action::Cluster { servers: Some(servers), hosts: Some(self.hosts) });
        let first = self.draw_first_job();
        self.add_job(first);
        for name in ["b", "c", "d"].into_iter().take(self.rng.pick(&[0, 1, 1, 2, 2, 2, 3])) {
            let step = self.draw_step(name);
            self.add_job(step);
        }
        if self.uses(Feature::Locks) {
            // Nothing says which of two jobs gets the lock if they are due in the same second.
            let keys = json!({ "name": "x", "schedule": "1/10 * * * * *", "run_on": "any",
                "lock": "db", "catchup": "all" });
            self.add_job(keys);
        }
    }

    fn add_job(&mut self, mut job: Value) {
        if self.uses(Feature::Locks) {
            // The lock of a file is that of its node.
            job["lock"] = if job[FILE].is_null() { "db" } else { "disk" }.into();
            if self.rng.chance(1, 4) {
                job["lock_timeout"] = "5s".into();
            }
        }
        if self.uses(Feature::Retries) {
            job["retries"] = 1.into();
        }
        if self.uses(Feature::Keep) {
            job["keep"] = self.rng.pick(&[0, 1, 2]).into();
        }
        if self.has(Feature::SkipCodes) {
            job["skip_codes"] = json!([IDLE_CODE]);
        }
        if self.rng.chance(1, 2) {
            job["start_deadline"] = "5s".into();
        }
        let Value::Object(keys) = job else { unreachable!("a job is an object") };
        self.add(CREATED_S, &Action::Job(keys.clone()));
        self.jobs.push(keys);
    }

    fn schedule(&self, period_s: i64) -> String {
        if self.has(Feature::Interval) {
            format!("@every {period_s}s")
        } else {
            format!("*/{period_s} * * * * *")
        }
    }

    fn draw_first_job(&mut self) -> Value {
        let mut job =
            json!({ "name": "a", "schedule": self.schedule(self.period_s), "run_on": "all" });
        if self.has(Feature::File) {
            job[FILE] = self.any_host().into();
        } else if self.has(Feature::Roll) {
            job["rolling"] = self.rng.pick(&[1, 1, 2]).into();
        } else if self.has(Feature::AnyHost) {
            job["run_on"] = "any".into();
        }
        if self.has(Feature::Concurrency) {
            job["concurrency"] = self.any_concurrency().into();
        }
        if self.has(Feature::CatchUpAll) {
            job["catchup"] = "all".into();
        }
        job
    }

    fn any_concurrency(&mut self) -> &'static str {
        if self.has(Feature::Roll) {
            return "forbid";
        }
        self.rng.pick(&["forbid", "forbid", "queue", "replace"])
    }

    fn draw_step(&mut self, name: &str) -> Value {
        let last = self.jobs.len() - 1;
        let parent = self.rng.pick(&[last, last, last, last.saturating_sub(1)]);
        let parent = word(&self.jobs[parent], "name").to_owned();
        let mut job = json!({ "name": name, "parent_job": parent, "run_on": "parent" });
        if let Some(host) = self.jobs[0].get(FILE) {
            job[FILE] = host.clone();
        } else if self.uses(Feature::Barriers) {
            job["run_on"] = self.rng.pick(&["any", "any", "all"]).into();
        }
        if self.has(Feature::CleanUps) && self.rng.chance(1, 2) {
            job["parent_on"] = "always".into();
        } else if self.has(Feature::Rollbacks) && self.rng.chance(1, 2) {
            job["parent_on"] = "failure".into();
        }
        job
    }

    // ---- the processes ----

    fn draw_behaviour(&mut self, job: String) -> Behaviour {
        let mut behaviour = Behaviour { job, ..Behaviour::default() };
        if self.has(Feature::Failures) && self.rng.chance(2, 5) {
            behaviour.ends = ProcessEnd::Failed;
        } else if self.has(Feature::SkipCodes) && self.rng.chance(1, 4) {
            behaviour.ends = ProcessEnd::Idle;
        }
        if self.has(Feature::SlowRuns) {
            behaviour.lasts_ms = 1_000 * self.rng.pick(&LASTS_S);
        }
        behaviour
    }

    /// Gives single processes a fate: the first of a cell, and the one that repeats it.
    fn draw_behaviours(&mut self) {
        let of_four = self.rng.pick(&[1, 2, 3]);
        for job in self.jobs.clone() {
            // The host of a job for any node depends on the timing.
            let is_per_host = self
                .jobs
                .iter()
                .take_while(|it| **it != job)
                .chain([&job])
                .all(|it| it["run_on"] != "any");
            let hosts = if is_per_host { self.hosts } else { 1 };
            for due_s in self.due_times() {
                for cell in 0..2 * hosts {
                    if !self.rng.chance(of_four, 4) {
                        continue;
                    }
                    let mut behaviour = self.draw_behaviour(word(&job, "name").to_owned());
                    behaviour.due_s = Some(due_s);
                    if is_per_host {
                        behaviour.node = Some(host_name(cell / 2));
                        behaviour.earlier = Some(cell % 2);
                    }
                    self.script.add(0, &Action::Process(behaviour));
                }
            }
        }
    }

    // ---- the actions ----

    fn draw_actions(&mut self) {
        let mut moves = Vec::new();
        for _ in 0..self.rng.pick(&[1, 2, 2, 3, 3, 4, 6]) {
            moves.push(self.rng.pick(&MOVES));
        }
        let due_times = self.due_times();
        for _ in 0..self.rng.pick(&[2, 4, 6, 10]) {
            // Most happens soon after a due time.
            let delay_s = self.rng.pick(&[0, 0, 1, 1, 2, 3, 4, 5, 7, 9]);
            let second = self.rng.pick(&due_times) + delay_s;
            self.rng.pick(&moves)(self, second);
        }
        let last_ms = self.script.lines.last().map_or(0, |line| line.at_ms);
        self.add((last_ms / 1_000).max(LAST_ACTION_S), &Action::End);
    }

    /// Breaks, slows or mends a job, until the next such change.
    fn change_behaviour(&mut self, second: i64) {
        let job = self.any_job();
        let mut behaviour = self.draw_behaviour(job);
        if self.jobs.iter().all(|job| job["run_on"] != "any") && self.rng.chance(1, 2) {
            behaviour.node = Some(self.any_host());
        }
        self.add(second, &Action::Process(behaviour));
    }

    fn edit(&mut self, second: i64) {
        let job = self.any_job();
        let is_first = job == self.first_job();
        let keys = match self.rng.below(6) {
            0 if is_first => {
                let period_s = self.rng.pick(&[10, 20, 30]);
                json!({ "schedule": self.schedule(period_s) })
            }
            1 if is_first => json!({ "concurrency": self.any_concurrency() }),
            2 if is_first => json!({ "catchup": self.rng.pick(&["all", "latest", "skip"]) }),
            3 => json!({ "expires_at": format!("{}-01-01T00:00:00Z", 2_100 + second) }),
            4 => json!({ "retries": self.rng.pick(&[0, 1]) }),
            _ => json!({ "note": format!("changed at {second}") }),
        };
        self.add_edit(second, job, keys);
    }

    fn add_edit(&mut self, second: i64, job: String, keys: Value) {
        let Value::Object(keys) = keys else { unreachable!("keys are an object") };
        let way = self.rng.pick(&[Way::Patch, Way::Put, Way::Apply, Way::Apply]);
        self.add(second, &Action::Edit { job: job.clone(), keys, way });
        if self.rng.chance(1, 4) {
            let later = second + self.any_span_s();
            self.add(later, &Action::Rollback { job });
        }
    }

    /// Gives a step another parent on the same hosts.
    fn relink(&mut self, second: i64) {
        let lane = self.jobs.iter().skip(1).take_while(|job| job["run_on"] == "parent").count();
        if lane > 1 {
            let step = 2 + self.rng.below(lane as u64 - 1) as usize;
            let parent = self.rng.below(step as u64) as usize;
            let keys = json!({ "parent_job": self.jobs[parent]["name"] });
            self.add_edit(second, word(&self.jobs[step], "name").to_owned(), keys);
        }
    }

    fn restore(&mut self, second: i64) {
        let earlier = second - self.any_span_s();
        self.add(earlier.max(CREATED_S + 1), &Action::Backup);
        self.add(second, &Action::Restore);
    }

    /// The laws tell passes apart by their second, so no due time and no other run may share it.
    fn run(&mut self, second: i64) {
        let is_taken =
            self.script.lines.iter().any(|it| it.verb == "run" && it.at_ms / 1_000 == second);
        if second % 10 != 0 && !self.has(Feature::Interval) && !is_taken {
            self.add(second, &Action::Run { job: self.first_job() });
        }
    }

    fn rerun(&mut self, second: i64) {
        let job = self.any_job();
        self.rerun_job(second, job);
    }

    fn rerun_job(&mut self, second: i64, job: String) {
        let by_id = self.rng.chance(1, 3);
        self.add(second, &Action::Rerun { job, by_id });
    }

    fn backfill(&mut self, second: i64) {
        let mut past = self.due_times();
        past.retain(|due_s| *due_s < second);
        for due_s in past.into_iter().rev().take(self.rng.pick(&[1, 2, 3])).rev() {
            self.add(second, &Action::Backfill { job: self.first_job(), due_s });
        }
    }

    fn acknowledge(&mut self, second: i64) {
        let job = self.any_job();
        self.add(second, &Action::Ack { job });
    }

    /// Whoever kills a run often looks for what to repeat soon afterwards.
    fn kill(&mut self, second: i64) {
        let job = self.any_job();
        let node = if self.jobs.iter().any(|it| it["name"] == *job && it["run_on"] == "any") {
            None
        } else {
            Some(self.any_host())
        };
        self.add(second, &Action::Kill { job: job.clone(), node });
        if self.rng.chance(1, 2) {
            let later = second + self.any_span_s();
            self.rerun_job(later, job);
        }
    }

    fn disable(&mut self, second: i64) {
        let job = self.any_job();
        let later = second + self.any_span_s();
        self.add(second, &Action::Disable { job: job.clone() });
        self.add(later, &Action::Enable { job });
    }

    /// Disables all jobs for some time.
    fn deploy(&mut self, second: i64) {
        let later = second + self.any_span_s();
        for job in self.jobs.clone() {
            let job = word(&job, "name").to_owned();
            self.add(second, &Action::Disable { job: job.clone() });
            self.add(later, &Action::Enable { job });
        }
    }

    /// People often pause in order to change something.
    fn pause(&mut self, second: i64) {
        let span_s = self.any_span_s();
        let skip = self.rng.chance(1, 5);
        self.add(second, &Action::Pause { skip });
        if self.rng.chance(1, 4) {
            self.edit(second + span_s - 1);
        }
        self.add(second + span_s, &Action::Unpause);
    }

    fn drain(&mut self, second: i64) {
        let node = self.any_host();
        let later = second + self.any_span_s();
        self.add(second, &Action::Drain { node: node.clone() });
        self.add(later, &Action::Undrain { node });
    }

    fn take_away(&mut self, second: i64) {
        let node = self.any_host();
        let seconds = self.rng.pick(&[2, 6, 14, 28, 45]);
        let of = self.rng.pick(&[Outage::Agent, Outage::Network, Outage::Power]);
        self.add(second, &Action::Outage { node: node.clone(), seconds, of });
        if seconds > 20 && self.rng.chance(1, 3) {
            self.add(second + seconds - 3, &Action::Forget { node });
        }
    }

    fn fail_over(&mut self, second: i64) {
        let seconds = self.any_span_s();
        self.add(second, &Action::Failover { seconds });
    }
}
