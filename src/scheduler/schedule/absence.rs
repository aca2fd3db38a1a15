//! Continues the schedule of a job whose file was absent.
//!
//! The due times during the absence are recorded as missed. They are never caught up, because the
//! work may have been done elsewhere.

use bellwether_base::time::Second;
use bellwether_cron::JobTraits;

use super::set_back::{SAME_WITHIN, WAIT_MAX};
use super::{JobTimeline, PastTimes, earliest, undecided};
use crate::store::{DueRange, InterruptionCause, Job, JobPut, JobReturn, Record};

impl PastTimes<'_> {
    /// The record that creates the job of `put` at `now`, in place of the job `former`. If both
    /// have the same schedule and time zone, the new job continues the schedule of `former`.
    pub fn continuation(self, former: &Job, mut put: JobPut, now: Second) -> Record {
        let (Some((schedule, zone)), Some((former_schedule, former_zone))) =
            (self.schedule(&put.timing), self.schedule(&former.timing))
        else {
            return Record::JobPut(put);
        };
        if schedule != former_schedule || zone.name() != former_zone.name() {
            return Record::JobPut(put);
        }
        let anchor = former.anchor.min(now);
        put.anchor = Some(anchor);
        // The new job does not repeat the due times that `former` has decided. If the clock was set
        // back, it waits for them no longer than `former` would have.
        let wait_max = if schedule.follows_elapsed_time() { SAME_WITHIN } else { WAIT_MAX };
        if !former.waits_for_start() && former.decided_until - now <= wait_max {
            put.mark = put.mark.max(Some(former.decided_until));
        }
        let timeline = JobTimeline {
            schedule: &schedule,
            traits: JobTraits { zone: &zone, name: &put.name, anchor },
            starts: put.timing.starts.max(former.timing.starts),
            expires: earliest(put.timing.expires, former.timing.expires),
            gap: None,
        };
        match self.missed_since(former, &timeline, now) {
            Some(missed) if !put.facts.disabled => {
                Record::JobReturn(Box::new(JobReturn { missed, put }))
            }
            Some(_) | None => Record::JobPut(put),
        }
    }

    /// The due times that `former` would have run if it had not been deleted. `None` if it is not
    /// deleted yet, because it then still decides its due times itself.
    fn missed_since(
        self,
        former: &Job,
        timeline: &JobTimeline<'_>,
        now: Second,
    ) -> Option<DueRange> {
        former.deletion()?;
        // An autoscaler may give a new worker the name of an old one.
        let mut transient = self.state.members().filter(|it| self.state.is_transient(it.id));
        if former.source().is_some_and(|source| transient.any(|it| it.name == source.node)) {
            return None;
        }
        let mut after = former.decided_before_step(now).unwrap_or(former.decided_until);
        if former.facts.disabled {
            after = after.max(former.mark_after_disabling(former.disabled_until()?));
        }
        let is_deferred = self.state.paused().is_some_and(|pause| pause.keeps_due_times());
        let last = if is_deferred { now } else { self.state.owed_until(now) };
        let range = |after, last| undecided::between(timeline, after, last).before(None, timeline);
        let mut ranges = Vec::new();
        for pause in self.state.interruptions() {
            if matches!(pause.cause, InterruptionCause::Pause(_)) && pause.from.second() < last {
                ranges.extend(range(after, pause.from.second()));
                after = after.max(pause.until.second());
            }
        }
        ranges.extend(range(after, last));
        ranges.into_iter().reduce(|all, next| DueRange {
            first: all.first,
            last: next.last,
            count: all.count + next.count,
            more: all.more || next.more,
        })
    }
}
