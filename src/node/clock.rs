//! Decides whether the wall clock can be trusted.
//!
//! The node detects a step of the wall clock by comparing it with the monotonic clock. As in
//! cron(8), a step back by more than three hours is a correction: jobs become due again from the
//! new time on. After a smaller step back, only jobs that follow elapsed time do. If the clock is
//! wrong when the node starts, NTP gets two minutes to set it. A leader also compares its clock
//! with those of the other voters, and trusts it only while it is close to their median.

use std::time::Duration;

use bellwether_base::time::{Mono, Now, Second, Wall};
use bellwether_scheduler::store::{Entry, RELEASE, Record, State};

use super::rules::{self, CORRECTION_MS, STEP_MS};

/// How long a node waits after its start for a wrong clock to be set.
pub(crate) const CLOCK_TIMEOUT: Duration = Duration::from_mins(2);

/// A leader decides nothing while its clock differs by more than this from the voters' clocks.
pub(super) const OFF_MS: i64 = 5_000;
/// After this time with a wrong clock, a leader hands over.
const OFF_TIMEOUT: Duration = Duration::from_secs(10);
/// When the clock goes forward at once by more than this, the journal says so: it explains why runs
/// were missed.
const JUMP_MS: i64 = 10_000;
/// A leader's clock may be ahead of the voters' clocks by this when it decides what is due.
const AHEAD_MS: i64 = 1_000;

/// The result of comparing the clocks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ClockReading {
    /// No step of the wall clock was found.
    Fine,
    /// The wall clock was set. The node has not checked the due times between the old and the new
    /// time.
    Stepped,
    /// The clock was corrected. Due times after this second count as undecided again.
    Correct(Second),
}

/// The guard of one node's wall clock.
#[derive(Debug)]
pub(super) struct ClockGuard {
    last: Now,
    /// The latest wall time that was known when this clock was first distrusted.
    found: Wall,
    /// The clock is wrong. The node waits until this time for it to be set.
    distrust_until: Option<Mono>,
    /// The median of the voters' clocks; `None` unless this node leads several voters.
    voters: Option<Wall>,
    /// The time since which the clock differs too much from the median.
    off_since: Option<Mono>,
    /// The last decision time, if the voters' clocks have just followed a step of this one.
    held_at: Option<Wall>,
}

impl ClockGuard {
    /// Starts at `now`; `newest` is the latest wall time in the journal.
    pub(super) fn new(newest: Wall, now: Now) -> Self {
        let wrong = now.wall < RELEASE || newest.ms_since(now.wall) > CORRECTION_MS;
        Self {
            last: now,
            found: newest,
            distrust_until: if wrong { Some(now.mono + CLOCK_TIMEOUT) } else { None },
            voters: None,
            off_since: None,
            held_at: None,
        }
    }

    /// The wall time of the last check, if the clock has gone so far forward since then that the
    /// journal should say so. Call before [`ClockGuard::check`].
    pub(super) fn jumped_from(&self, now: Now) -> Option<Wall> {
        (self.step_ms(now) > JUMP_MS).then_some(self.last.wall).or(self.held_at)
    }

    /// How much further the wall clock has gone since the last check than the monotonic clock.
    fn step_ms(&self, now: Now) -> i64 {
        let went = i64::try_from(now.mono.since(self.last.mono).as_millis()).unwrap_or(i64::MAX);
        now.wall.ms_since(self.last.wall).saturating_sub(went)
    }

    /// Compares the clocks with the last call. Call at every turn; `newest` is the latest wall time
    /// among the applied records. Returns [`ClockReading::Correct`] only if `may_correct` is true.
    pub(super) fn check(&mut self, newest: Wall, now: Now, may_correct: bool) -> ClockReading {
        let step = self.step_ms(now);
        self.last = now;
        // Right after a start, the newest records are not applied yet.
        let newest = newest.max(self.found);
        let wrong = now.wall < RELEASE || newest.ms_since(now.wall) > CORRECTION_MS;
        let may_correct = may_correct && self.off_since.is_none();
        match self.distrust_until {
            // The clock was set, for instance by NTP.
            Some(_) if !wrong => {
                self.distrust_until = None;
                ClockReading::Stepped
            }
            Some(until) if now.mono < until || !may_correct => ClockReading::Fine,
            Some(_) if !rules::wrong_clock_is_believed() => ClockReading::Fine,
            Some(_) => {
                self.distrust_until = None;
                ClockReading::Correct(now.wall.second())
            }
            None if rules::is_correction(step) && may_correct => {
                ClockReading::Correct(now.wall.second())
            }
            None if rules::is_correction(step) => {
                // This node has decided nothing by the later time, which only its own clock has
                // shown.
                self.found = newest;
                self.distrust_until = Some(now.mono);
                ClockReading::Stepped
            }
            None if step.abs() > STEP_MS || self.held_at.is_some() => ClockReading::Stepped,
            None => ClockReading::Fine,
        }
    }

    /// Notes the median of the voters' clocks; `None` if this node does not lead, or knows no other
    /// clock. Call before [`ClockGuard::check`].
    pub(super) fn compare(&mut self, voters: Option<Wall>, now: Now) {
        let off = voters.map(|wall| now.wall.ms_since(wall).saturating_abs());
        let was_ahead = self.ahead_ms();
        let last_decision = self.decision_time(self.last).wall;
        self.voters = voters;
        let has_followed = voters.is_some()
            && self.step_ms(now).abs() <= STEP_MS
            && was_ahead - now.wall.ms_since(self.decision_time(now).wall) > JUMP_MS;
        self.held_at = has_followed.then_some(last_decision);
        self.off_since = if off.is_some_and(|off| off > OFF_MS) {
            self.off_since.or(Some(now.mono))
        } else {
            None
        };
    }

    /// The time by which a leader decides what is due: its own clock, but never much later than the
    /// voters' clocks.
    pub(super) fn decision_time(&self, now: Now) -> Now {
        let latest = self.voters.map(|wall| Wall(wall.0.saturating_add(AHEAD_MS)));
        Now { wall: latest.map_or(now.wall, |latest| latest.min(now.wall)), ..now }
    }

    /// By how much the clock is ahead of [`ClockGuard::decision_time`], in milliseconds.
    pub(super) fn ahead_ms(&self) -> i64 {
        self.last.wall.ms_since(self.decision_time(self.last).wall)
    }

    /// The median of the voters' clocks, if this clock has been wrong for so long that another node
    /// should lead.
    pub(super) fn off_for_long(&self, now: Now) -> Option<Wall> {
        let long = self.off_since.is_some_and(|at| now.mono.since(at) >= OFF_TIMEOUT);
        if long { self.voters } else { None }
    }

    /// Whether this node may decide by its clock what is due.
    pub(super) fn is_trusted(&self) -> bool {
        self.distrust_until.is_none() && self.off_since.is_none()
    }

    /// When [`ClockGuard::check`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        // After this deadline, no timeout is needed: each response of a voter causes a turn.
        let off = self.off_since.map(|at| at + OFF_TIMEOUT).filter(|&at| at > self.last.mono);
        self.distrust_until.into_iter().chain(off).min()
    }
}

/// The latest wall time in `state` and in `records`, which follow it. A correction of the clock
/// replaces the times before it.
pub(super) fn newest_wall(state: &State, records: &[Entry]) -> Wall {
    records.iter().fold(state.newest_wall(), |newest, entry| match entry.record {
        Record::ClockCorrected { to } => to.wall(),
        _ => newest.max(entry.wall),
    })
}

#[cfg(test)]
mod tests {
    use bellwether_http::Method;
    use bellwether_job::Spec;
    use bellwether_scheduler::store::JobPut;

    use super::*;
    use crate::testing::{self, ask, every_second, get, node_after, records_of};
    use crate::{Durable, Effect, Input, Node};

    const HOUR: i64 = 3_600_000;

    fn at(mono_s: u64, wall: i64) -> Now {
        Now { mono: Mono(mono_s * 1_000_000_000), wall: Wall(wall) }
    }

    #[test]
    fn all_steps_are_detected_and_only_large_steps_back_are_corrections() {
        let start = RELEASE.0 + 1_000 * HOUR;
        for (step, look) in [
            (0, ClockReading::Fine),
            (999, ClockReading::Fine),
            (-999, ClockReading::Fine),
            (1_001, ClockReading::Stepped),
            (-1_001, ClockReading::Stepped),
            (HOUR, ClockReading::Stepped),
            (-3 * HOUR, ClockReading::Stepped),
            (-3 * HOUR - 1, ClockReading::Correct(Wall(start + 10_000 - 3 * HOUR - 1).second())),
        ] {
            let mut guard = ClockGuard::new(Wall(start), at(100, start));
            let now = at(110, start + 10_000 + step);
            assert_eq!(guard.check(Wall(start), now, true), look, "a step of {step} ms");
            assert!(guard.is_trusted());
            assert_eq!(guard.check(Wall(0), at(111, now.wall.0 + 1_000), true), ClockReading::Fine);
        }
    }

    #[test]
    fn a_clock_wrong_at_the_start_gets_two_minutes() {
        let newest = Wall(RELEASE.0 + 1_000 * HOUR);
        for wrong in [0, newest.0 - 4 * HOUR] {
            let mut guard = ClockGuard::new(newest, at(0, wrong));
            assert!(!guard.is_trusted());
            assert_eq!(guard.check(newest, at(119, wrong + 119_000), true), ClockReading::Fine);
            assert!(!guard.is_trusted());
            let late = at(120, wrong + 120_000);
            assert_eq!(guard.check(newest, late, true), ClockReading::Correct(late.wall.second()));
            assert!(guard.is_trusted());

            let mut guard = ClockGuard::new(newest, at(0, wrong));
            assert_eq!(
                guard.check(newest, at(60, newest.0), true),
                ClockReading::Stepped,
                "set by NTP"
            );
            assert!(guard.is_trusted());
        }
        assert!(ClockGuard::new(newest, at(0, newest.0 - 3 * HOUR)).is_trusted());
    }

    #[test]
    fn recovered_times_count_before_they_are_applied_and_only_a_leader_corrects_the_clock() {
        let newest = Wall(RELEASE.0 + 1_000 * HOUR);
        let wrong = newest.0 - 4 * HOUR;
        let mut guard = ClockGuard::new(newest, at(0, wrong));
        // No record is applied yet, and there is no leader.
        assert_eq!(guard.check(Wall(0), at(1, wrong + 1_000), false), ClockReading::Fine);
        assert!(!guard.is_trusted());
        assert_eq!(guard.check(Wall(0), at(200, wrong + 200_000), false), ClockReading::Fine);
        assert!(!guard.is_trusted());
        let late = at(201, wrong + 201_000);
        assert_eq!(guard.check(newest, late, true), ClockReading::Correct(late.wall.second()));
        assert!(guard.is_trusted());

        // A large step back before the node leads is corrected when it begins to lead.
        let mut guard = ClockGuard::new(newest, at(0, newest.0));
        assert_eq!(guard.check(Wall(0), at(1, wrong), false), ClockReading::Stepped);
        assert!(!guard.is_trusted());
        let next = at(2, wrong + 1_000);
        assert_eq!(guard.check(newest, next, true), ClockReading::Correct(next.wall.second()));
    }

    #[test]
    fn a_leader_trusts_its_clock_only_while_it_is_close_to_the_voters_clocks() {
        let noon = RELEASE.0 + 12 * HOUR;
        let mut guard = ClockGuard::new(Wall(noon), at(0, noon));
        // Each row: the second, how far the clock is ahead of the voters' clocks, whether it is
        // trusted, and how far the time that decides what is due is ahead of their clocks.
        for (seconds, ahead, trusted, decides) in [
            (1, 0, true, 0),
            (2, 900, true, 900),
            (3, 5_000, true, 1_000),
            (4, -5_000, true, -5_000),
            (5, 5_001, false, 1_000),
            (6, HOUR, false, 1_000),
            (7, 0, true, 0),
            (8, -5_001, false, -5_001),
        ] {
            let voters = noon + 1_000 * seconds as i64;
            let now = at(seconds, voters + ahead);
            guard.compare(Some(Wall(voters)), now);
            assert_eq!(guard.is_trusted(), trusted, "{ahead}");
            assert_eq!(guard.decision_time(now).wall.0 - voters, decides, "{ahead}");
            assert_eq!(guard.off_for_long(now), None);
        }
        let now = at(18, noon + HOUR);
        guard.compare(Some(Wall(noon)), now);
        assert_eq!(guard.off_for_long(now), Some(Wall(noon)), "for ten seconds");
        // Four hours back, and the others do not agree.
        assert_eq!(guard.check(Wall(noon), at(19, noon - 4 * HOUR), true), ClockReading::Stepped);
        guard.compare(None, now);
        assert_eq!((guard.off_for_long(now), guard.decision_time(now)), (None, now));
    }

    #[test]
    fn the_time_of_a_leader_steps_when_the_voters_follow_its_clock() {
        let noon = RELEASE.0 + 12 * HOUR;
        let mut guard = ClockGuard::new(Wall(noon), at(0, noon));
        for (second, own, voters, reading) in [
            (1, 0, 0, ClockReading::Fine),
            (2, HOUR, 0, ClockReading::Stepped),
            (3, HOUR, 0, ClockReading::Fine),
            (4, HOUR, HOUR, ClockReading::Stepped),
            (5, HOUR, HOUR, ClockReading::Fine),
        ] {
            let wall = noon + 1_000 * second as i64;
            let now = at(second, wall + own);
            guard.compare(Some(Wall(wall + voters)), now);
            assert_eq!(guard.check(Wall(noon), now, true), reading, "second {second}");
        }
    }

    /// The lines of the log after all batches are durable.
    fn logged(node: &mut Node) -> Vec<String> {
        let mut lines = Vec::new();
        while let Some(effect) = node.poll_effect() {
            match effect {
                Effect::Commit(batch) => {
                    let ticket = batch.ticket;
                    let now = node.now;
                    node.handle(Input::Durable(Durable { ticket, ..Durable::default() }), now);
                }
                Effect::Log(note) => {
                    let fields: Vec<String> =
                        note.fields.iter().map(|(key, value)| format!("{key}={value}")).collect();
                    lines.push(format!("{}: {}", note.message, fields.join(" ")));
                }
                _ => {}
            }
        }
        lines
    }

    fn fires(node: &Node, name: &str) -> usize {
        node.state().job_named(name).expect("it is there").executions().count()
    }

    /// The clock was an hour ahead, and was set right before the agent was started again.
    #[test]
    fn after_a_small_step_back_log_and_ready_say_which_jobs_wait() {
        let hour = 3_600;
        let mut records = records_of(&every_second());
        let Record::JobPut(often) = &mut records[3] else { panic!("a job") };
        often.mark = Some(RELEASE.second().plus(2 * hour));
        let spec = Spec { name: "b".into(), schedule: "0 2 * * *".into(), ..every_second() };
        let timing = bellwether_scheduler::schedule::timing(&spec);
        let bytes = spec.to_bytes();
        let fixed = JobPut { name: spec.name, spec: bytes, timing, ..often.clone() };
        records.push(Record::JobPut(fixed));
        let mut node = node_after(records, hour);
        let lines = logged(&mut node);
        let line = "go_on=1 wait=1 until=2026-01-01T02:00:00Z";
        assert_eq!(lines.iter().filter(|shown| shown.ends_with(line)).count(), 1, "{lines:?}");
        let warning = r#""clock_set_back""#;
        let next = 2 * hour + 1;
        for (second, often, is_told) in [(hour + 1, 1, true), (hour + 9, 9, true), (next, 0, false)]
        {
            node.handle(Input::Tick, testing::at(second));
            let lines = logged(&mut node);
            assert_eq!(lines.iter().filter(|line| line.contains("set back")).count(), 0);
            assert!(often == 0 || fires(&node, "a") == often, "{second}");
            assert_eq!(fires(&node, "b"), 0, "it was decided by the wrong clock");
            assert_eq!(get(&mut node, "/ready").1.contains(warning), is_told, "{second}");
        }
    }

    /// The first due time of the job stayed three days away.
    #[test]
    fn a_job_that_was_created_by_a_wrong_clock_is_due_by_the_right_one() {
        let days = 3 * 86_400;
        for schedule in ["@every 3s", "*/3 * * * * *", "3 0 0 * * *"] {
            for (ahead, minutes) in [(days, 0), (3_600, 0), (days, 5)] {
                let mut node = node_after(records_of(&every_second()), 0);
                logged(&mut node);
                let time = |second: u64, wall: i64| Now {
                    mono: Mono(second * 1_000_000_000),
                    wall: RELEASE.second().plus(wall).wall(),
                };
                node.handle(Input::ClockSet, time(1, ahead));
                let body = format!(r#"{{"name":"b","schedule":"{schedule}","command":"true"}}"#);
                ask(&mut node, Method::Post, "/v1/jobs", &body);
                logged(&mut node);
                let later = 2 + 60 * minutes;
                node.handle(Input::Tick, time(later, ahead + 60 * minutes as i64));
                logged(&mut node);
                let before = fires(&node, "b");
                node.handle(Input::ClockSet, time(later, 0));
                logged(&mut node);
                node.handle(Input::Tick, time(later + 3, 3));
                logged(&mut node);
                assert_eq!(fires(&node, "b"), before + 1, "{schedule}, {ahead} s, {minutes} min");
            }
        }
    }
}
