//! For how long a callback that has certainly sent nothing is tried again.
//!
//! Such a try cannot repeat a payment, so it needs neither `retries` nor `idempotent`.

use std::time::Duration;

use bellwether_base::time::Wall;
use bellwether_job::Spec;

use crate::store::{Execution, Fire, FireTrigger};

/// For how long after its first try a call is tried again.
const TRIED_FOR: Duration = Duration::from_hours(1);

/// The time in which a call is tried.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tries {
    pub(crate) first: Wall,
    pub(crate) last: Wall,
}

impl Tries {
    /// Those of the call of `run`, which was first tried at `first`.
    pub(crate) fn of(spec: &Spec, run: &Execution, first: Wall) -> Self {
        let mut last = first + TRIED_FOR;
        // A call with a lock keeps other jobs from running.
        if spec.start_deadline != Spec::default().start_deadline || !spec.lock.is_empty() {
            let is_on_time = run.trigger == FireTrigger::Schedule;
            let wanted_at = if is_on_time { run.scheduled_for() } else { first };
            last = last.min(wanted_at + spec.start_deadline);
        }
        Self { first, last }
    }

    /// Those of the open `fire`, whose attempt ends `now`. They count from the second attempt,
    /// because the clock of a leader has set its time. The first one may have waited for its turn.
    pub(crate) fn of_fire(spec: &Spec, fire: &Fire, now: Wall) -> Option<Self> {
        let second = fire.runs.iter().find(|run| run.attempt == 2);
        let first = second.and_then(|run| run.not_before).unwrap_or(now);
        Some(Self::of(spec, &fire.executions().next()?, first))
    }

    /// Whether a further try may begin.
    pub(crate) fn go_on(self, now: Wall) -> bool {
        now < self.last
    }
}
