//! Draws the cluster and the jobs of a seed, and says what may happen to them.
//!
//! Each seed has only some of the features and events, so that a rare pair is dense in some seeds.

use bellwether_base::rng::Rng;
use bellwether_cron::civil;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::super::world::Crew;
use super::owed::GRID_MS;
use super::routine::OF_SLOW_JOBS;
use super::story::{Catchup, Concurrency, KILL_GRACE_MS, Keys, RunOn, Schedule, Version};
use super::time::span;
use crate::tests::witness::{EDITION, FAILS_PERCENT, IDLE_CODE, IDLE_PERCENT};
use crate::tests::witness::{LASTS_MAX_MS, LASTS_MIN_MS, PARAMETER};
use crate::tests::world::BEGIN;

/// How long users act and nodes fail.
pub(super) const ACTIVE_MS: i64 = 130_000;
/// The values of the parameter.
pub(super) const DEFAULT_VALUE: &str = "today";
pub(super) const OTHER_VALUES: [&str; 4] = ["other", "monday", "friday", "sunday"];

/// Declares an enum with a list of its variants.
macro_rules! listed {
    ($(#[$doc:meta])* $name:ident: $($variant:ident),+) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub(super) enum $name { $($variant),+ }

        impl $name {
            pub(super) const ALL: &[Self] = &[$(Self::$variant),+];
        }
    };
}

listed! {
    /// What a job may have.
    Feature: CatchupAll, CatchupSkip, CatchupWindow, CatchupMax, Forbid, Queue, Replace, Retries,
    Lock, Spread, RunOnAll, RunOnParent, Pinned, Child, SkipCodes, Params, File, Expiry, Once
}

listed! {
    /// What a user may do, and what may fail.
    Event: Rerun, Backfill, ManualRun, Kill, Disable, TimedDisable, Pause, TimedPause, Silence, Ack,
    Drain, Removal, Rename, Edit, Recreation, ClockBack, ClockAhead, BootInThePast, Crash, Stop,
    PowerLoss, Partition, Freeze, NoLauncher, FullDisk, SlowDisk, BrokenLink, LossyNetwork,
    Failover, Blackout
}

/// The kind of a simulation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Course {
    /// Frequent jobs meet actions and faults.
    Unattended,
    /// Likewise, and users look at the states, acknowledge, and try several values.
    Attended,
    /// Rare and slow jobs meet a few actions and faults.
    Slow,
    /// Nothing fails.
    Healthy,
}

/// What a seed has.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Swarm {
    pub(super) course: Course,
    pub(super) voters: usize,
    pub(super) nodes: usize,
    /// The node that has the files, and to which jobs are pinned.
    pub(super) home: usize,
    /// Whether its users ask each pause to skip its due times.
    pub(super) pauses_skip: bool,
    #[serde(skip)]
    pub(super) features: Vec<Feature>,
    #[serde(skip)]
    pub(super) events: Vec<Event>,
}

/// A job as its user wants it. A child follows its parent.
#[derive(Clone, Debug)]
pub(super) struct Draft {
    pub(super) name: String,
    pub(super) parent: Option<usize>,
    pub(super) keys: Keys,
    pub(super) version: Version,
    /// The number of that version among those of all jobs.
    pub(super) edition: usize,
}

/// A number from `least` to `most`.
pub(super) fn between(rng: &mut Rng, least: i64, most: i64) -> i64 {
    least + rng.below((most - least + 1) as u64) as i64
}

pub(super) fn time_text(ms: i64) -> String {
    civil::format_utc(bellwether_base::time::Wall(BEGIN + ms))
}

impl Course {
    pub(super) fn of(seed: u64) -> Self {
        match seed % 9 {
            1 | 4 | 7 => Self::Healthy,
            2 => Self::Unattended,
            3 => Self::Slow,
            _ => Self::Attended,
        }
    }
}

impl Swarm {
    pub(super) fn drawn(rng: &mut Rng, course: Course) -> Self {
        let (voters, nodes) = rng.pick(&[(1, 1), (1, 2), (1, 3), (1, 3), (1, 3), (3, 4)]);
        let mut features = Vec::new();
        for &feature in Feature::ALL {
            let is_basic = matches!(feature, Feature::Child | Feature::RunOnParent);
            if rng.chance(if is_basic { 3 } else { 2 }, 5) {
                features.push(feature);
            }
        }
        let mut events = Vec::new();
        for &event in Event::ALL {
            if event == Event::Ack && course == Course::Unattended {
                continue;
            }
            let one_in = match event {
                Event::ClockBack | Event::ClockAhead | Event::BootInThePast => 12,
                Event::Rerun | Event::Ack | Event::Failover => 2,
                Event::Crash | Event::Partition => 4,
                _ if event < Event::ClockBack => 4,
                _ => 6,
            };
            let is_possible = match event {
                Event::Failover => voters > 1,
                Event::Removal => nodes > 2,
                Event::Rename | Event::Partition | Event::LossyNetwork => nodes > 1,
                _ => true,
            };
            if rng.chance(1, one_in) && is_possible {
                events.push(event);
            }
        }
        let home = if rng.chance(1, 4) { rng.below(nodes as u64) as usize } else { nodes - 1 };
        let pauses_skip = features.len().is_multiple_of(3);
        let mut swarm = Self { course, voters, nodes, home, pauses_skip, features, events };
        if matches!(course, Course::Slow | Course::Healthy) {
            swarm.simplify();
        }
        swarm
    }

    fn simplify(&mut self) {
        use Feature::{Child, File, Params, Pinned, Retries, RunOnAll, RunOnParent, SkipCodes};
        let kept = [Child, File, Params, Pinned, Retries, RunOnAll, RunOnParent, SkipCodes];
        self.features.retain(|it| kept.contains(it));
        self.events.retain(|it| self.course == Course::Slow && OF_SLOW_JOBS.contains(it));
        if self.course == Course::Healthy {
            // The last of several workers comes and goes.
            self.home = self.home.min(1);
        }
    }

    pub(super) fn crew(&self) -> Crew {
        Crew { voters: self.voters, spares: 0, workers: self.nodes - self.voters }
    }

    /// The node that may be renamed or removed.
    pub(super) fn last(&self) -> usize {
        self.nodes - 1
    }

    pub(super) fn jobs(&self, rng: &mut Rng) -> Vec<Draft> {
        let mut jobs: Vec<Draft> = Vec::new();
        for at in 0..between(rng, 2, 4) as usize {
            let mut parent = None;
            if at > 0 && self.uses(rng, Feature::Child) {
                parent = Some(rng.below(at as u64) as usize);
            }
            let mut keys = self.keys(rng, parent.map(|parent| jobs[parent].keys));
            let mut version = self.version(rng, parent.is_some());
            if parent.is_none() && self.uses(rng, Feature::Once) && rng.chance(1, 2) {
                let due = GRID_MS * between(rng, 3, 16);
                version.schedule = Schedule::At(due);
                // A job that could never run is refused.
                keys.valid = keys.valid.map(|it| span(it.from.min(due), it.until.max(due)));
            } else if let Schedule::Every(period_ms) = version.schedule
                && self.uses(rng, Feature::Spread)
            {
                keys.spread_ms = Some(rng.pick(&[period_ms, GRID_MS]));
            }
            let name = char::from(b'a' + at as u8).to_string();
            let mut job = Draft { name, parent, keys, version, edition: 0 };
            match self.course {
                Course::Healthy => Self::make_healthy(rng, &mut job),
                Course::Slow => Self::make_slow(rng, &mut job),
                Course::Unattended | Course::Attended => {}
            }
            // A barrier is missed if `forbid` skips its parent on only some of the nodes.
            if self.course == Course::Healthy
                && let Some(parent) = parent
                && jobs[parent].keys.run_on == RunOn::All
            {
                jobs[parent].version.concurrency = Concurrency::Allow;
            }
            jobs.push(job);
        }
        if self.course == Course::Attended && self.uses(rng, Feature::Params) {
            jobs.push(self.manual_job(rng));
        }
        jobs
    }

    /// A job that only users start, and that fails for many of their values.
    fn manual_job(&self, rng: &mut Rng) -> Draft {
        let keys =
            Keys { has_params: true, valid: None, lock_timeout_ms: None, ..self.keys(rng, None) };
        let version = Version {
            concurrency: Concurrency::Allow,
            fails_percent: 50,
            ..self.version(rng, true)
        };
        Draft { name: "x".to_owned(), parent: None, keys, version, edition: 0 }
    }

    /// Another version of `job`, which differs in one key.
    pub(super) fn edited(&self, rng: &mut Rng, job: &Draft) -> Version {
        let other = self.version(rng, job.parent.is_some());
        let is_free = |schedule| match (job.version.schedule, schedule) {
            (Schedule::Every(_), Schedule::Every(ms)) => job.keys.spread_ms.unwrap_or(0) <= ms,
            _ => false,
        };
        match rng.below(5) {
            _ if job.is_manual() => job.version,
            0 if is_free(other.schedule) => Version { schedule: other.schedule, ..job.version },
            1 => Version { catchup: other.catchup, ..job.version },
            2 => Version { fails_percent: other.fails_percent, ..job.version },
            3 if job.version.concurrency == Concurrency::Queue => {
                Version { concurrency: Concurrency::Forbid, ..job.version }
            }
            _ => Version { concurrency: other.concurrency, ..job.version },
        }
    }

    fn uses(&self, rng: &mut Rng, feature: Feature) -> bool {
        self.features.contains(&feature) && rng.chance(2, 3)
    }

    fn keys(&self, rng: &mut Rng, parent: Option<Keys>) -> Keys {
        let mut keys = Keys {
            run_on: if self.uses(rng, Feature::RunOnAll) { RunOn::All } else { RunOn::Any },
            pinned: None,
            is_from_file: parent.map_or(self.uses(rng, Feature::File), |it| it.is_from_file),
            deadline_ms: rng.pick(&[3_000, 4_000, 8_000]),
            window_ms: None,
            catchup_max: None,
            queue_max: rng.pick(&[1, 1, 3]),
            retries: if self.uses(rng, Feature::Retries) { 1 + rng.below(2) } else { 0 },
            backoff_ms: rng.pick(&[300, 2_000]),
            lock_timeout_ms: None,
            spread_ms: None,
            warn_after_ms: None,
            has_skip_codes: self.uses(rng, Feature::SkipCodes),
            has_params: self.uses(rng, Feature::Params),
            default: DEFAULT_VALUE,
            valid: None,
        };
        // The tags of a job would have to follow the name of its node.
        let may_go = self.events.contains(&Event::Rename) || self.events.contains(&Event::Removal);
        if keys.is_from_file {
            keys.run_on = RunOn::All;
            keys.pinned = Some(self.home);
        } else if parent.is_some() && self.uses(rng, Feature::RunOnParent) {
            keys.run_on = RunOn::Parent;
        } else if self.uses(rng, Feature::Pinned) && rng.chance(2, 3) {
            keys.pinned = Some(self.home - usize::from(may_go && self.home == self.last()));
        } else if rng.chance(1, 2) {
            keys.run_on = RunOn::All;
        }
        if self.uses(rng, Feature::CatchupWindow) {
            keys.window_ms = Some(rng.pick(&[12_000, 25_000, 600_000]));
        }
        if self.uses(rng, Feature::CatchupMax) {
            keys.catchup_max = Some(rng.pick(&[1, 2, 3]));
        }
        if !keys.is_from_file && self.uses(rng, Feature::Lock) && rng.chance(2, 3) {
            keys.lock_timeout_ms = Some(rng.pick(&[3_000, 9_000]));
        }
        // A clock that is ahead would catch up the last due times, and later pass them again.
        let may_expire = parent.is_none() && !self.events.contains(&Event::ClockAhead);
        if may_expire && self.uses(rng, Feature::Expiry) && rng.chance(1, 2) {
            keys.valid = Some(span(1_000 * between(rng, 1, 30), 1_000 * between(rng, 60, 120)));
        }
        keys
    }

    fn version(&self, rng: &mut Rng, is_child: bool) -> Version {
        let period_ms = rng.pick(&[5_000, 10_000, 10_000, 20_000, 30_000]);
        let mut concurrencies = vec![Concurrency::Allow];
        for (feature, concurrency) in [
            (Feature::Forbid, Concurrency::Forbid),
            (Feature::Queue, Concurrency::Queue),
            (Feature::Replace, Concurrency::Replace),
        ] {
            if self.features.contains(&feature) {
                concurrencies.extend([concurrency; 3]);
            }
        }
        let catchup = if self.uses(rng, Feature::CatchupAll) {
            Catchup::All
        } else if self.uses(rng, Feature::CatchupSkip) && rng.chance(1, 2) {
            Catchup::Skip
        } else {
            Catchup::Latest
        };
        Version {
            schedule: if is_child { Schedule::Never } else { Schedule::Every(period_ms) },
            concurrency: rng.pick(&concurrencies),
            catchup,
            fails_percent: rng.pick(&[0, 0, 15, 50]),
            lasts_min_ms: 0,
            lasts_max_ms: rng.pick(&[300, 300, 2_500, 2_500, 9_000, 16_000]),
        }
    }
}

impl Draft {
    pub(super) fn is_manual(&self) -> bool {
        self.parent.is_none() && self.version.schedule == Schedule::Never
    }

    /// The keys of the job. Those that it lacks are null, so that an edit removes them.
    pub(super) fn definition(&self, jobs: &[Self]) -> Value {
        let Self { keys, version, .. } = self;
        let duration = |ms: i64| format!("{ms}ms");
        let word = |value: &dyn std::fmt::Debug| format!("{value:?}").to_lowercase();
        let mut all = json!({
            "name": self.name, "command": "work", "keep": 1_000,
            "kill_grace": duration(KILL_GRACE_MS),
            "start_deadline": duration(keys.deadline_ms), "retries": keys.retries,
            "retry_backoff": duration(keys.backoff_ms), "catchup": word(&version.catchup),
            "concurrency": word(&version.concurrency), "queue_max": null, "catchup_max": null,
            "catchup_window": null, "spread": null, "warn_after": keys.warn_after_ms.map(duration),
            "env": {
                EDITION: self.edition.to_string(), FAILS_PERCENT: version.fails_percent.to_string(),
                LASTS_MIN_MS: version.lasts_min_ms.to_string(),
                LASTS_MAX_MS: version.lasts_max_ms.to_string(),
            },
        });
        match (self.parent, version.schedule) {
            (Some(parent), _) => all["parent_job"] = json!(jobs[parent].name),
            (None, Schedule::Every(ms)) => {
                all["schedule"] = json!(format!("*/{} * * * * *", ms / 1_000));
                all["spread"] = json!(keys.spread_ms.map(duration));
            }
            (None, Schedule::Daily(ms)) => {
                all["schedule"] = json!(format!("{} {} 0 * * *", ms / 1_000 % 60, ms / 60_000));
            }
            (None, Schedule::At(ms)) => all["schedule"] = json!(format!("@at {}", time_text(ms))),
            (None, Schedule::Never) => all["schedule"] = json!("@manually"),
        }
        if !keys.is_from_file {
            all["run_on"] = json!(word(&keys.run_on));
            if let Some(node) = keys.pinned {
                all["tags"] = json!({ "node": format!("n{}", node + 1) });
            }
        }
        if version.concurrency == Concurrency::Queue {
            all["queue_max"] = json!(keys.queue_max);
        }
        if version.catchup == Catchup::All {
            all["catchup_max"] = json!(keys.catchup_max);
        }
        if version.catchup != Catchup::Skip {
            all["catchup_window"] = json!(keys.window_ms.map(duration));
        }
        if let Some(timeout_ms) = keys.lock_timeout_ms {
            all["lock"] = json!("db");
            all["lock_timeout"] = json!(duration(timeout_ms));
        }
        if keys.has_skip_codes {
            all["skip_codes"] = json!([IDLE_CODE]);
            all["env"][IDLE_PERCENT] = json!("25");
        }
        if keys.has_params {
            all["params"] = json!({ PARAMETER: { "default": keys.default, "pattern": "[a-z]+" } });
        }
        if let Some(valid) = keys.valid {
            all["starts_at"] = json!(time_text(valid.from));
            all["expires_at"] = json!(time_text(valid.until));
        }
        all
    }
}

impl Feature {
    pub(super) fn is_in(self, keys: &Keys, version: &Version, is_child: bool) -> bool {
        match self {
            Self::CatchupAll => version.catchup == Catchup::All,
            Self::CatchupSkip => version.catchup == Catchup::Skip,
            Self::CatchupWindow => keys.window_ms.is_some() && version.catchup != Catchup::Skip,
            Self::CatchupMax => keys.catchup_max.is_some() && version.catchup == Catchup::All,
            Self::Forbid => version.concurrency == Concurrency::Forbid,
            Self::Queue => version.concurrency == Concurrency::Queue,
            Self::Replace => version.concurrency == Concurrency::Replace,
            Self::Retries => keys.retries > 0,
            Self::Lock => keys.lock_timeout_ms.is_some(),
            Self::Spread => keys.spread_ms.is_some(),
            Self::RunOnAll => keys.run_on == RunOn::All && keys.pinned.is_none(),
            Self::RunOnParent => keys.run_on == RunOn::Parent,
            Self::Pinned => keys.pinned.is_some() && !keys.is_from_file,
            Self::Child => is_child,
            Self::SkipCodes => keys.has_skip_codes,
            Self::Params => keys.has_params,
            Self::File => keys.is_from_file,
            Self::Expiry => keys.valid.is_some(),
            Self::Once => matches!(version.schedule, Schedule::At(_)),
        }
    }
}
