//! Checks that each due time has exactly one claim or skip, whatever edits, pauses, restores and
//! steps of the clock happen.

use std::rc::Rc;

use bellwether_base::ident::{Index, JobId};
use bellwether_base::time::{Second, Wall};
use bellwether_cron::{self as cron, JobTraits, Zone};
use bellwether_job::node_files::Source;
use bellwether_job::{RunOn, Spec};
use bellwether_scheduler::store::{
    Claim, ClockReturn, FireTrigger, Job, JobPut, Record, Restored, SetBack, Skip,
};

use super::Oracle;

/// How long a job waits at most, in seconds, after the clock was set back.
const SET_BACK_WAIT_MAX: i64 = 3 * 3_600;
/// The due times of a skip are counted up to this number.
const COUNT_MAX: u32 = 10_000;

pub(super) fn time_of_at(spec: &Spec) -> Option<Second> {
    if !spec.parent_job.is_empty() {
        return None;
    }
    let time = spec.schedule.strip_prefix("@at ")?;
    Some(cron::civil::parse_rfc3339(time).unwrap().second())
}

impl Oracle {
    /// The first undecided due time of `job`.
    pub(crate) fn owes(&mut self, job: &Job) -> Option<Second> {
        if job.facts.disabled {
            return None;
        }
        let spec = Spec::from_bytes(&job.spec).unwrap();
        let due = self.next(job, &spec, job.decided_until);
        due.filter(|&due| self.state.owed_until(due) == due)
    }

    fn next(&mut self, job: &Job, spec: &Spec, after: Second) -> Option<Second> {
        if !spec.parent_job.is_empty() {
            return None;
        }
        let schedule = self
            .schedules
            .entry(spec.schedule.clone())
            .or_insert_with(|| cron::parse(&spec.schedule).unwrap().schedule);
        let zone = Zone::utc();
        let place = JobTraits { zone: &zone, name: &job.name, anchor: job.anchor };
        let after = spec.starts_at.map_or(after, |at| after.max(at.second().plus(-1)));
        let expires = spec.expires_at.map_or(Second(i64::MAX), Wall::second);
        schedule.next_after(after, &place).filter(|&due| due <= expires)
    }

    /// `is_stopped` says that the claim only records what its parent has not let start.
    pub(super) fn claim(&mut self, claim: &Claim, job: &Job, is_stopped: bool, wall: Wall) {
        self.counts.claims += 1;
        // The success of a rerun repeats the due time of a child.
        if claim.trigger != FireTrigger::Rerun {
            assert_eq!(claim.parent.is_some(), claim.trigger == FireTrigger::Parent);
        }
        // `admit` checks that such a run has ended at once.
        let is_bound = Spec::from_bytes(&job.spec).unwrap().run_on == RunOn::Parent;
        let has_other = claim.targets.iter().any(|&node| !self.state.is_drained(node));
        let may_name = (claim.trigger == FireTrigger::Rerun || is_bound) && has_other
            || claim.parent.is_some() && (is_bound || is_stopped);
        let is_owed = |node| job.facts.per_node && self.state.drain_end(node).is_some();
        let drained =
            claim.targets.iter().find(|&&node| self.state.is_drained(node) && !is_owed(node));
        assert!(drained.is_none() || may_name, "{}: a drained node gets nothing new", job.name);
        if let Some(end) = claim.parent {
            self.counts.chained += 1;
            let owed = self.chains.pending.remove(&(job.id, end));
            assert!(owed.is_some(), "{}: no fire is expected after the end at {end}", job.name);
        }
        self.counts.reruns += u64::from(claim.trigger == FireTrigger::Rerun);
        if claim.trigger == FireTrigger::Rerun {
            return;
        }
        let Some(due) = claim.due else { return };
        assert!(!job.facts.disabled, "a disabled job is not claimed");
        let spec = Spec::from_bytes(&job.spec).unwrap();
        let expected = self.next(job, &spec, job.decided_until);
        assert_eq!(Some(due), expected, "{}: due times are decided in order", job.name);
        assert!(due <= wall.second(), "{}: no fire before its time", job.name);
        assert_eq!(self.state.owed_until(due), due, "{}: nothing is due in a pause", job.name);
        self.decide(job, due, due);
    }

    pub(super) fn skip(&mut self, skip: &Skip, job: &Job, wall: Wall) {
        self.counts.skips += 1;
        assert!(!job.facts.disabled, "a disabled job has no due times");
        if let Some(end) = skip.parent {
            self.counts.unchained += 1;
            let owed = self.chains.pending.remove(&(job.id, end));
            assert!(owed.is_some(), "{}: no fire is expected after the end at {end}", job.name);
            return;
        }
        let spec = Spec::from_bytes(&job.spec).unwrap();
        let first = self.next(job, &spec, job.decided_until);
        assert_eq!(Some(skip.first), first, "{}: a skip begins where the mark is", job.name);
        let mut at = skip.first;
        let mut count = 1;
        while at < skip.until && count < COUNT_MAX {
            at = self.next(job, &spec, at).expect("a skip ends with a due time");
            count += 1;
        }
        assert_eq!(skip.count, count, "{}: a skip counts its due times", job.name);
        assert_eq!(skip.more, at < skip.until, "{}: or says that there are more", job.name);
        let last = self.next(job, &spec, skip.until.plus(-1));
        assert_eq!(last, Some(skip.until), "{}: a skip ends with a due time", job.name);
        assert!(skip.until <= wall.second(), "{}: nothing is skipped before its time", job.name);
        self.decide(job, skip.first, skip.until);
    }

    fn decide(&mut self, job: &Job, first: Second, last: Second) {
        let era = self.state.clock_era();
        let before = self.decided.insert(job.id, (era, last));
        if let Some((_, newest)) = before.filter(|&(decided_in, _)| decided_in == era) {
            assert!(first > newest, "{}: {first:?} is decided twice", job.name);
        }
    }

    /// Notes how far the jobs and the journal have come, if `record` sets the clock back.
    pub(super) fn note_step_back(&mut self, record: &Record, wall: Wall) {
        // A step back has no record of its own if no job would wait.
        let newest = self.state.newest_wall().second();
        if wall.second() < newest {
            self.decided_before_step = self.decided_before_step.max(newest);
        }
        if matches!(record, Record::ClockCorrected { .. } | Record::ClockSetBack(_)) {
            let marks = self.state.jobs().map(|job| job.decided_until);
            let latest = marks.fold(newest, Second::max);
            self.decided_before_step = self.decided_before_step.max(latest);
        }
    }

    /// Checks that only due times that the clock has passed before go without a claim or a skip.
    pub(super) fn returned(&self, returned: ClockReturn, job: &Job, wall: Wall) {
        let is_known = returned.until <= self.decided_before_step
            || job.decided_until < crate::RELEASE.second();
        assert!(is_known && returned.until <= wall.second(), "{}: {returned:?}", job.name);
    }

    /// Checks that no fixed time is decided again after the clock was set back a little.
    pub(super) fn set_back(&mut self, set_back: &SetBack) {
        self.counts.set_back += 1;
        let era = self.state.clock_era();
        for (id, (decided_in, last)) in &mut self.decided {
            let Some(job) = self.state.job(*id) else { continue };
            // No job waits longer than that, even if its last due time is then repeated.
            if set_back.jobs.contains(id) && *last - set_back.to > SET_BACK_WAIT_MAX {
                continue;
            }
            let text = Spec::from_bytes(&job.spec).unwrap().schedule;
            let hour = text.split_whitespace().rev().nth(3).unwrap_or_default();
            if !text.starts_with("@every") && !hour.starts_with(['*', '?']) {
                // An edit in the same turn may have given the job other due times.
                let is_lowered = set_back.jobs.contains(id) && job.decided_until > set_back.to;
                assert!(!is_lowered || *last <= set_back.to, "{}: {text} is repeated", job.name);
                // Its due times go on to be different in the new era.
                *decided_in = if *decided_in + 1 == era { era } else { *decided_in };
            }
        }
    }

    /// Whether the new job of `put` owes due times before `now` for deleted lines of its crontab,
    /// none of which has had a process for them.
    fn replaces_line(&self, put: &JobPut, now: Second) -> bool {
        let Some(mark) = put.mark.filter(|mark| *mark < now) else { return false };
        let Some(file) = Source::of(&put.spec).filter(Source::is_crontab) else { return false };
        let is_alike =
            |job: &&Job| *job.timing == put.timing && job.source().as_ref() == Some(&file);
        // One with a dependent job is deleted last.
        let is_retired = |job: &&Job| job.facts.disabled && self.state.job(job.id).is_some();
        let jobs = self.state.deleted_jobs().chain(self.state.jobs().filter(is_retired));
        let former: Vec<&Job> = jobs.filter(is_alike).collect();
        let mut later =
            former.iter().flat_map(|job| job.executions()).filter(|it| it.due > Some(mark));
        !former.is_empty()
            && later.all(|it| it.run.outcome().is_none_or(|ending| !ending.end.may_have_started()))
    }

    pub(super) fn put(&mut self, put: &JobPut, stored: Option<&Job>, is_late: bool, wall: Wall) {
        let spec = Spec::from_bytes(&put.spec).unwrap();
        let now = wall.second();
        if is_late {
            let has_passed = time_of_at(&spec).is_some_and(|at| at <= now);
            assert!(has_passed && !spec.disabled, "this time is not missed at {now:?}: {put:?}");
        }
        let start = spec.starts_at.map_or(now, |at| at.second().plus(-1));
        let mut expected = now.max(start);
        if let Some(at) = time_of_at(&spec).filter(|at| *at <= now)
            && put.anchor == Some(at.plus(-1))
        {
            let is_new = !self.one_offs.contains(&(put.name.clone(), at));
            assert!(is_new, "{}: an @at runs once for each name and time", put.name);
            let is_in_time = now.wall() <= at.wall() + spec.start_deadline;
            assert!(is_in_time && !spec.disabled, "{}: this @at is not owed", put.name);
            expected = at.plus(-1);
            self.decided.retain(|id, _| stored.is_none_or(|job| job.id != *id));
        }
        let Some(job) = stored else {
            // The clock of a former leader may have been ahead.
            let was_decided = |former: &Job| {
                Some(former.decided_until) == put.mark && former.decided_until > expected
            };
            if !self.replaces_line(put, expected) && !self.state.deleted_jobs().any(was_decided) {
                assert_eq!(put.mark, Some(expected), "{}: earlier due times don't count", put.name);
            }
            return;
        };
        let old = Spec::from_bytes(&job.spec).unwrap();
        let waits = old.starts_at.is_some_and(|at| at.second().plus(-1) == job.decided_until);
        if waits {
            // The mark represents the new start time. Earlier decisions are no longer known.
            self.decided.remove(&job.id);
        }
        let read = |spec: &Spec| {
            let is_child = !spec.parent_job.is_empty();
            (!is_child).then(|| cron::parse(&spec.schedule).unwrap().schedule)
        };
        if read(&old) != read(&spec) {
            // The clock was set back behind what an earlier schedule had decided.
            self.decided.retain(|id, (_, last)| *id != job.id || *last <= job.decided_until);
        }
        let moves = read(&old) != read(&spec)
            || old.starts_at != spec.starts_at
            || (old.disabled && !spec.disabled)
            // There are no due times between its old end and now, whatever the new end is.
            || (old.expires_at != spec.expires_at
                && old.expires_at.is_some_and(|at| at.second() < now));
        if put.facts.disabled || spec.parent_job.is_empty() {
            // The end of a parent's run may have been recorded after the decisions for the edit.
            let is_owed =
                |&&(id, end): &&(JobId, Index)| id == job.id && self.has_work(&old, &spec, id, end);
            let mut owed = self.chains.pending.keys().filter(is_owed).count() as u64;
            owed += u64::from(is_late);
            self.edits.misses = Some((job.id, job.counts().missed_count + owed));
        }
        if spec.disabled && !old.disabled {
            self.edits.disabled_at.insert(job.id, now);
        }
        let Some(mark) = put.mark else {
            // An enable may leave due times undecided if the job was enabled at each of them.
            let mut may_stay = !moves;
            if let Some(&since) = self.edits.disabled_at.get(&job.id)
                && moves
                && put.timing == *job.timing
            {
                let until = old.disabled_until.map_or(now, |at| at.second_rounded_up().plus(-1));
                may_stay = self.next(job, &spec, since).is_none_or(|due| due > until.min(now));
            }
            assert!(may_stay, "{}: an edit of the times or an enable moves the mark", put.name);
            return;
        };
        assert!(moves, "{}: other edits leave the mark", put.name);
        let expiry = old.disabled_until.map(|until| until.second_rounded_up().plus(-1));
        if mark < expected
            && let Some(last) = expiry
        {
            self.counts.expiries += 1;
            let expected = last.max(job.updated.second()).max(job.decided_until);
            let is_start = spec.starts_at.is_some_and(|_| mark == start);
            assert!(mark == expected || is_start, "{}: it is owed from its expiry", put.name);
            return;
        }
        assert!(mark >= expected, "{}: nothing is owed from before an edit", put.name);
        assert!(mark == expected || mark == job.decided_until);
        let owed = self.owes(job).filter(|&due| due <= now);
        assert_eq!(owed, None, "{}: due times are decided before an edit", put.name);
    }

    pub(super) fn restored(
        &mut self,
        jobs: &[(Rc<str>, JobId, Restored)],
        before: &[Job],
        now: Second,
    ) {
        self.counts.restored += 1;
        for (name, id, result) in jobs {
            let old = before.iter().find(|job| job.id == *id);
            assert_eq!(old.is_some(), *result != Restored::Created, "{name}: {result:?}");
            if *result == Restored::Removed {
                assert_eq!(self.state.job(*id), None, "{name} is removed");
                continue;
            }
            let job = self.state.job(*id).cloned().expect("it is restored");
            // A pause keeps what it has deferred, unless the job gets another schedule.
            let is_same = |old: &Job| old.timing == job.timing;
            let was_disabled = old.is_some_and(|old| old.facts.disabled);
            if job.facts.disabled && !was_disabled {
                self.edits.disabled_at.insert(*id, now);
            }
            // An enable may leave due times undecided if the job was enabled at each of them.
            let mut may_stay = was_disabled && job.facts.disabled;
            if was_disabled && let Some(&since) = self.edits.disabled_at.get(id) {
                let spec = Spec::from_bytes(&job.spec).unwrap();
                may_stay |= self.next(&job, &spec, since).is_none_or(|due| due > now);
            }
            let decided = match self.state.paused() {
                _ if may_stay && old.is_some_and(is_same) => job.decided_until,
                Some(pause) if pause.defers() && old.is_some_and(is_same) => pause.since.min(now),
                Some(_) | None => now,
            };
            assert!(
                job.decided_until >= decided,
                "{name}: due times from before a restore don't count"
            );
            let Some(old) = old else { continue };
            if old.waits_for_start() {
                self.decided.remove(id);
            } else {
                assert!(job.decided_until >= old.decided_until, "{name}: a mark went back");
            }
            let owed = self.owes(old).filter(|&due| due <= now);
            assert_eq!(owed, None, "{name}: due times are decided before a restore");
        }
    }

    /// Checks that a pause which `skips` has decided the due times up to `last`, except those of
    /// callbacks.
    pub(super) fn unpaused(&mut self, last: Second, skips: bool, wall: Wall) {
        self.counts.operations += 1;
        self.counts.expiries += u64::from(last < wall.second());
        for job in self.state.jobs().filter(|job| skips && job.decided_until < last) {
            assert!(self.outlasts_pause(job), "due times that a pause skips are not caught up");
        }
    }

    /// Whether `job` is a callback, whose due time stays owed even if a pause skips.
    pub(super) fn outlasts_pause(&self, job: &Job) -> bool {
        let spec = Spec::from_bytes(&job.spec).unwrap();
        spec.ephemeral && spec.schedule.starts_with("@at ")
    }
}
