//! A simulated process that behaves as the variables of its job say, and writes down what it has
//! done. It knows only what a real process knows.

use std::time::Duration;

use bellwether_base::exec::order::{EndCause, ExitStatus, SpawnOrder};
use bellwether_base::rng::{Rng, stable_hash};
use bellwether_base::time::Wall;
use bellwether_cron::civil::parse_rfc3339;
use serde::{Deserialize, Serialize};

use super::world::BEGIN;

/// The variables: how many of 100 processes fail, the shortest and the longest time that one takes,
/// and a number that the user increases with each change of them.
pub(super) const FAILS_PERCENT: &str = "FAILS_PERCENT";
pub(super) const LASTS_MIN_MS: &str = "LASTS_MIN_MS";
pub(super) const LASTS_MAX_MS: &str = "LASTS_MAX_MS";
pub(super) const EDITION: &str = "EDITION";
/// An optional variable: how many of 100 processes that do not fail exit with [`IDLE_CODE`].
pub(super) const IDLE_PERCENT: &str = "IDLE_PERCENT";
pub(super) const IDLE_CODE: i32 = 75;
/// An optional variable: jobs with the same value behave alike on the same node, in the same ten
/// seconds, and for the same trigger and attempt.
pub(super) const FATE_SEED: &str = "FATE_SEED";
/// An optional variable with a letter for each node: its processes succeed (`S`), fail (`F`), have
/// nothing to do (`I`), or are left to chance (`?`).
pub(super) const ENDS: &str = "ENDS";
/// The name of the parameter that a job may have.
pub(super) const PARAMETER: &str = "DAY";
/// How long a process of a script takes unless it has a [`Behaviour`].
pub(super) const USUAL_MS: u64 = 1_000;

#[derive(Clone, Debug)]
pub(super) struct Witness {
    pub(super) id: String,
    pub(super) job: String,
    pub(super) scheduled_for: String,
    pub(super) parent_scheduled_for: Option<String>,
    pub(super) parent_result: Option<String>,
    pub(super) trigger: String,
    pub(super) node: String,
    pub(super) attempt: u64,
    pub(super) edition: u64,
    pub(super) value: Option<String>,
    pub(super) started: Wall,
    pub(super) lasts: Duration,
    /// How it ends unless it is killed.
    fate: ProcessEnd,
    /// `None` while it runs, and if its machine has lost its power.
    pub(super) ended: Option<(Wall, ProcessEnd)>,
}

/// How the processes of a job behave in a script, whatever their variables say. It concerns only
/// those that match each key that it has.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Behaviour {
    pub(super) job: String,
    pub(super) node: Option<String>,
    /// See [`Witness::due_s`].
    pub(super) due_s: Option<i64>,
    /// How many processes of the job the node has started for that due time before.
    pub(super) earlier: Option<usize>,
    pub(super) ends: ProcessEnd,
    pub(super) lasts_ms: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ProcessEnd {
    Succeeded,
    /// It has found nothing to do.
    Idle,
    Failed,
    TimedOut,
    Killed,
}

impl Witness {
    /// The process of `order`; `None` if its job does not have the variables.
    pub(super) fn of(order: &SpawnOrder, started: Wall, rng: &mut Rng) -> Option<Self> {
        let text = |name| order.variable(name).map(str::to_owned);
        let number = |name| order.variable(name)?.parse::<u64>().ok();
        let mut own_rng = rng_of_fate(order);
        let rng = own_rng.as_mut().unwrap_or(rng);
        let fails = rng.chance(number(FAILS_PERCENT)?, 100);
        let least_ms = number(LASTS_MIN_MS)?;
        let lasts_ms = least_ms + rng.below(number(LASTS_MAX_MS)? - least_ms + 1);
        let fate = if (1..=lasts_ms).contains(&order.timeout_ms) {
            ProcessEnd::TimedOut
        } else if let Some(end) = given_end(order) {
            end
        } else if fails {
            ProcessEnd::Failed
        } else if number(IDLE_PERCENT).is_some_and(|percent| rng.chance(percent, 100)) {
            ProcessEnd::Idle
        } else {
            ProcessEnd::Succeeded
        };
        Some(Self {
            id: text("BELLWETHER_EXECUTION_ID")?,
            job: text("BELLWETHER_JOB_NAME")?,
            scheduled_for: text("BELLWETHER_SCHEDULED_FOR")?,
            parent_scheduled_for: text("BELLWETHER_PARENT_SCHEDULED_FOR"),
            parent_result: text("BELLWETHER_PARENT_RESULT"),
            trigger: text("BELLWETHER_TRIGGER")?,
            node: text("BELLWETHER_NODE_NAME")?,
            attempt: number("BELLWETHER_ATTEMPT")?,
            edition: number(EDITION)?,
            value: order.variable(&format!("BELLWETHER_PARAM_{PARAMETER}")).map(str::to_owned),
            started,
            lasts: Duration::from_millis(lasts_ms),
            fate,
            ended: None,
        })
    }

    /// The beginning of its ID, which its retries and the other nodes of its fire share.
    pub(super) fn group(&self) -> &str {
        self.id.split('-').next().unwrap_or_default()
    }

    /// Takes on the last of the `behaviours` that concerns it. `before` are those of its node.
    pub(super) fn behave<'a>(
        &mut self,
        behaviours: &[Behaviour],
        before: impl Iterator<Item = &'a Self>,
        timeout_ms: u64,
    ) {
        if behaviours.is_empty() {
            return;
        }
        let earlier = before.filter(|other| other.is_same_work(self)).count();
        let concerns = |it: &&Behaviour| {
            it.job == self.section()
                && it.node.as_ref().is_none_or(|node| *node == self.node)
                && it.due_s.is_none_or(|due_s| due_s == self.due_s())
                && it.earlier.is_none_or(|count| count == earlier)
        };
        if let Some(behaviour) = behaviours.iter().rfind(concerns) {
            let is_too_long = (1..=behaviour.lasts_ms).contains(&timeout_ms);
            self.fate = if is_too_long { ProcessEnd::TimedOut } else { behaviour.ends };
            self.lasts = Duration::from_millis(behaviour.lasts_ms);
        }
    }

    /// The behaviour that repeats this process, and no other. `before` are those of its node.
    pub(super) fn behaviour<'a>(&self, before: impl Iterator<Item = &'a Self>) -> Behaviour {
        Behaviour {
            job: self.section().to_owned(),
            node: Some(self.node.clone()),
            due_s: Some(self.due_s()),
            earlier: Some(before.filter(|other| other.is_same_work(self)).count()),
            ends: self.fate,
            lasts_ms: self.lasts.as_millis() as u64,
        }
    }

    /// The name of its job, without the node that the job of a file has at its end.
    pub(super) fn section(&self) -> &str {
        self.job.split_once('.').map_or(&self.job, |(section, _)| section)
    }

    /// The due time of the first job of its chain, in seconds since the simulation began.
    pub(super) fn due_s(&self) -> i64 {
        let due = self.parent_scheduled_for.as_ref().unwrap_or(&self.scheduled_for);
        (parse_rfc3339(due).expect("a time").0 - BEGIN).div_euclid(1_000)
    }

    fn is_same_work(&self, other: &Self) -> bool {
        self.job == other.job && self.due_s() == other.due_s()
    }

    pub(super) fn finish(&mut self, is_killed: bool, at: Wall) -> ProcessEnd {
        let end = if is_killed { ProcessEnd::Killed } else { self.fate };
        self.ended = Some((at, end));
        end
    }

    pub(super) fn has_succeeded(&self) -> bool {
        matches!(self.ended, Some((_, ProcessEnd::Succeeded)))
    }
}

impl Default for Behaviour {
    fn default() -> Self {
        Self {
            job: String::new(),
            node: None,
            due_s: None,
            earlier: None,
            ends: ProcessEnd::Succeeded,
            lasts_ms: USUAL_MS,
        }
    }
}

fn rng_of_fate(order: &SpawnOrder) -> Option<Rng> {
    let key = [
        order.variable(FATE_SEED)?,
        order.variable("BELLWETHER_NODE_NAME")?,
        &order.variable("BELLWETHER_SCHEDULED_FOR")?[.."2026-06-01T00:00:0".len()],
        order.variable("BELLWETHER_TRIGGER")?,
        order.variable("BELLWETHER_ATTEMPT")?,
    ];
    Some(Rng::new(stable_hash(key.join(" ").as_bytes())))
}

fn given_end(order: &SpawnOrder) -> Option<ProcessEnd> {
    let number: usize = order.variable("BELLWETHER_NODE_NAME")?[1..].parse().ok()?;
    match order.variable(ENDS)?.as_bytes().get(number - 1)? {
        b'S' => Some(ProcessEnd::Succeeded),
        b'F' => Some(ProcessEnd::Failed),
        b'I' => Some(ProcessEnd::Idle),
        _ => None,
    }
}

impl ProcessEnd {
    pub(super) fn status(self) -> ExitStatus {
        match self {
            Self::Succeeded => ExitStatus::Code(0),
            Self::Idle => ExitStatus::Code(IDLE_CODE),
            Self::Failed => ExitStatus::Code(1),
            Self::TimedOut | Self::Killed => ExitStatus::Signal(15),
        }
    }

    pub(super) fn cause(self) -> EndCause {
        match self {
            Self::Succeeded | Self::Idle | Self::Failed => EndCause::Own,
            Self::TimedOut => EndCause::TimedOut,
            Self::Killed => EndCause::Killed,
        }
    }
}
