//! Compares the notifications that the cluster has decided with what had happened by then.

use bellwether_core::store::Record;

use super::history::{Fire, History, Run, id_of};
use super::jobs::{PINNED, SHORT};
use super::live::{NO_PROCESS_IS_NOT_LONG, is_long};
use super::trial::{SKEW_MS, Trial};
use crate::tests::disk::decode;

const FAILURE_IS_TRUE: &str = "a failure is about a last attempt that has failed";
const RECOVERY_IS_TRUE: &str = "a recovery follows a success of the failed due time or a newer one";
const RESOLVED_IS_TRUE: &str = "no alert is resolved while its problem lasts";
const UNSTABLE_IS_TRUE: &str = "only a job whose due times fail and succeed in turn is unstable";
const MISS_IS_TRUE: &str = "a missed follows a miss or a loss";
const ONE_MISSED: &str = "one missed is sent for a node until the job has run there again";
const ONE_FAILURE: &str = "one failure is sent until the alert has ended";
const ALL_IS_TOLD: &str = "the recipient knows of each failure, and of its end";

/// A job with more changes between failures and successes is unstable.
const CHANGES_MAX: usize = 6;

#[derive(Clone, Debug)]
struct Notification {
    event: &'static str,
    at: i64,
    /// The id of the execution.
    run: Option<String>,
}

/// A notification, and what came before it.
struct Case<'a> {
    history: &'a History,
    before: &'a [Notification],
    new: &'a Notification,
}

impl Trial {
    pub(super) fn check_alerts(&mut self, histories: &[History]) {
        let entries: Vec<_> = self.world.watch.committed.iter().map(decode).collect();
        for history in histories.iter().filter(|history| history.job.name != SHORT) {
            let job = self.world.watch.oracle.state.job_named(history.job.name).expect("a job").id;
            let mut all = Vec::new();
            for entry in &entries {
                let Record::Notifications(changes) = &entry.record else { continue };
                for decided in changes.decided.iter().filter(|decided| decided.job == job) {
                    let run = decided.run.map(id_of);
                    all.push(Notification { event: decided.kind.name(), at: entry.wall.0, run });
                }
            }
            for (at, new) in all.iter().enumerate() {
                let case = Case { history, before: &all[..at], new };
                self.count(new.event, true);
                for (rule, holds) in self.rules_of(&case) {
                    let before = &all[at.saturating_sub(3)..at];
                    self.check(rule, holds, || {
                        format!("{}: {new:?} after {before:?}", history.job.name)
                    });
                }
            }
            self.check_complete(history, &all);
        }
    }

    /// The rules for a notification, and whether each holds.
    fn rules_of(&self, case: &Case<'_>) -> Vec<(&'static str, bool)> {
        let Case { history, new, .. } = *case;
        match new.event {
            "failure" => {
                let mut parts = history.fires.iter().flat_map(|fire| fire.parts.values());
                let has_failed = |it: &Run| {
                    it.has_failed() && !it.is("killed") && it.finished <= new.at + SKEW_MS
                };
                let is_true = parts.any(|it| new.is_about(it) && (it.was_lost || has_failed(it)));
                let known = case.alert().filter(|alert| alert.event == "failure");
                let is_news = known.is_none_or(|known| self.was_suspended_since(case, known));
                vec![(FAILURE_IS_TRUE, is_true), (ONE_FAILURE, is_news)]
            }
            "recovery" => {
                let alert = case.alert().filter(|alert| alert.event == "failure");
                let is_failed = |fire: &&Fire| {
                    alert.is_some_and(|alert| fire.parts.values().any(|it| alert.is_about(it)))
                };
                let failed = history.fires.iter().find(is_failed).map(|fire| fire.due);
                let mut good = case.ended_fires().filter(|fire| fire.has_succeeded());
                vec![(RECOVERY_IS_TRUE, good.any(|fire| Some(fire.due) >= failed))]
            }
            "long" => {
                let witness = new.run.as_ref().and_then(|id| self.witness(id));
                let is_true = witness.is_some_and(|it| is_long(new.at - it.started.0));
                vec![(NO_PROCESS_IS_NOT_LONG, is_true)]
            }
            "unstable" => vec![(UNSTABLE_IS_TRUE, case.changes() > CHANGES_MAX)],
            "resolved" => vec![(RESOLVED_IS_TRUE, self.may_resolve(case))],
            "missed" => {
                vec![(MISS_IS_TRUE, case.follows_miss()), (ONE_MISSED, self.is_new_miss(case))]
            }
            _ => Vec::new(),
        }
    }

    /// An alert may end without a success if a user has suspended the job or just removed a node,
    /// or the long run is over. A job is no longer late when its schedule has changed.
    fn may_resolve(&self, case: &Case<'_>) -> bool {
        let Some(alert) = case.alert() else { return false };
        let run = case.history.runs.iter().find(|run| Some(&run.id) == alert.run.as_ref());
        let is_over = run.is_some_and(|run| run.finished <= case.new.at + SKEW_MS || run.was_lost);
        self.was_suspended_since(case, alert)
            || case.history.removals.iter().any(|it| (it.at..it.at + 1_000).contains(&case.new.at))
            || alert.event == "long" && is_over
            || alert.event == "late"
    }

    /// Each lost run is reported, but a miss only if none on its node was since the job has run
    /// there. One without a run names no node; that of a pinned job may be about any.
    fn is_new_miss(&self, case: &Case<'_>) -> bool {
        let is_of_miss = |it: &&Notification| it.is_of_miss(case.history);
        let is_like = |it: &&Notification| is_of_miss(it) && it.node() == case.new.node();
        let Some(last) = case.before.iter().rfind(is_like) else { return true };
        let is_later =
            |part: &Run| self.known_by.get(&part.id).is_none_or(|at| *at + SKEW_MS >= last.at);
        let is_end = |fire: &Fire| {
            fire.parts.values().all(|it| it.is("succeeded")) && fire.parts.values().any(is_later)
        };
        let has_worked = |run: &Run| {
            let is_there = match case.new.node() {
                Some(node) => run.node == node && !run.was_lost,
                None => run.state == "succeeded",
            };
            let is_between = self.known_by.get(&run.id).is_none_or(|at| *at + SKEW_MS >= last.at)
                && run.finished <= case.new.at + SKEW_MS;
            is_there && is_between && self.witness(&run.id).is_some()
        };
        !is_of_miss(&case.new)
            || case.history.runs.iter().any(has_worked)
            || case.history.job.name == PINNED && case.new.run.is_none()
            || case.ended_fires().any(is_end)
            || case.follows_late_success()
            || self.was_suspended_since(case, last)
    }

    fn was_suspended_since(&self, case: &Case<'_>, earlier: &Notification) -> bool {
        self.was_suspended(case.history.job.name, earlier.at, case.new.at + SKEW_MS)
    }

    fn was_suspended(&self, job: &str, from: i64, until: i64) -> bool {
        let mut own = self.suspensions.iter().filter(|it| it.job == job || it.job.is_empty());
        own.any(|it| it.from <= until && from <= it.until)
    }

    fn check_complete(&mut self, history: &History, all: &[Notification]) {
        let job = history.job.name;
        let case = || format!("{job}: {all:?}");
        let last = all.iter().rfind(|it| it.event != "missed").map_or("recovery", |it| it.event);
        let is_known = if last == "failure" {
            history.may_be("failing") || history.may_be("lost")
        } else {
            !history.must_be("failing") && last != "long"
        };
        self.check(ALL_IS_TOLD, is_known || last == "unstable", case);
    }
}

impl Case<'_> {
    /// The last notification that has begun or ended an alert.
    fn alert(&self) -> Option<&Notification> {
        self.before.iter().rfind(|it| it.event != "missed")
    }

    /// The fires whose processes had ended.
    fn ended_fires(&self) -> impl Iterator<Item = &Fire> {
        let has_ended = |part: &Run| part.finished <= self.new.at + SKEW_MS || part.was_lost;
        self.history.fires.iter().filter(move |fire| fire.parts.values().all(has_ended))
    }

    /// The most changes between failure and success. A success counts when its fire is over. The
    /// place of a loss is not known, so each may be two changes.
    fn changes(&self) -> usize {
        let mut results = Vec::new();
        let mut losses = 0;
        let by = self.new.at + SKEW_MS;
        for fire in self.history.fires.iter().filter(|fire| fire.due * 1_000 <= by) {
            for part in fire.parts.values() {
                if part.was_lost {
                    losses += 1;
                } else if part.has_failed_by_itself() && part.finished <= by {
                    results.push((part.ended, false));
                }
            }
        }
        for fire in self.ended_fires().filter(|fire| fire.has_succeeded()) {
            results.push((fire.ended(), true));
        }
        // The first failure is a change if any run has succeeded before it.
        let successes = self.history.runs.iter().filter(|run| run.state == "succeeded");
        results.extend(successes.map(|run| (run.ended, true)).min());
        results.sort_unstable();
        results.windows(2).filter(|two| two[0].1 != two[1].1).count() + 2 * losses
    }

    /// Whether, since the last notification of a miss, a node has missed a due time and then done
    /// the one before it. Only then does that miss turn out to have a new cause.
    fn follows_late_success(&self) -> bool {
        let Some(last) = self.before.iter().rfind(|it| it.event == "missed") else { return false };
        let runs = &self.history.runs;
        for miss in runs.iter().filter(|run| run.state == "missed" && run.finished > last.at) {
            if let Some(earlier) =
                runs.iter().rfind(|it| it.node == miss.node && it.group < miss.group)
                && earlier.state == "succeeded"
                && (miss.finished..=self.new.at + SKEW_MS).contains(&earlier.finished)
            {
                return true;
            }
        }
        false
    }

    fn follows_miss(&self) -> bool {
        let by = self.new.at + SKEW_MS;
        let mut runs = self.history.runs.iter();
        let mut ranges = self.history.ranges.iter();
        runs.any(|run| run.was_lost || run.state == "missed" && run.finished <= by)
            || ranges.any(|range| range.state == "missed" && range.first * 1_000 <= by)
    }
}

impl Notification {
    /// Whether it is about missed due times, and not about a lost run.
    fn is_of_miss(&self, history: &History) -> bool {
        let mut lost = history.runs.iter().filter(|run| run.was_lost);
        self.event == "missed" && lost.all(|run| Some(&run.id) != self.run.as_ref())
    }

    fn node(&self) -> Option<&str> {
        self.run.as_ref()?.split('-').nth(1)
    }

    fn is_about(&self, part: &Run) -> bool {
        self.run.as_ref() == Some(&part.id)
    }
}
