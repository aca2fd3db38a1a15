//! The order of the steps that pass lines between cron and jobs.
//!
//! Cron reads its files and starts commands at the beginning of each minute. Replacing the crontab
//! in the middle of a minute is therefore the commit point: cron has run all due times until then,
//! and runs no later one. A job is enabled only while its line is a marker, so nothing runs twice.
//! It is enabled as of the time in that marker, so after an interruption each due time is either
//! run or reported as missed.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bellwether_base::time::{Second, Wall};

use super::marker;
use super::plan::{Direction, JobState, MigrationPlan, MovedJob, PlannedJob};
use crate::client::failure::Failure;

/// The seconds of a minute in which a handover begins. A busy cron wakes a few seconds late.
const BEGIN_SECONDS: RangeInclusive<i64> = 10..=45;
/// The last second of that minute in which the crontab may be replaced.
const COMMIT_SECOND_MAX: i64 = 54;
const MINUTE: i64 = 60;
/// How long a handover may take with its checks, in seconds.
pub(super) const DURATION_S: i64 = 2 * MINUTE;

/// One crontab, the jobs that were made from it, and the clock.
pub(super) trait Site {
    fn now(&self) -> Wall;
    /// Waits until `at`. From then on, a signal should not interrupt the handover.
    fn begin_at(&mut self, at: Wall);
    fn read(&mut self) -> Result<Vec<u8>, Failure>;
    /// Saves `old`, and replaces the crontab atomically.
    fn write(&mut self, old: &[u8], new: &[u8]) -> Result<(), Failure>;
    fn jobs(&mut self) -> Result<Vec<MovedJob>, Failure>;
    /// Stores all of `jobs` as staged, or none.
    fn create(&mut self, jobs: &BTreeMap<String, PlannedJob>) -> Result<(), Failure>;
    fn stage(&mut self, job: &str) -> Result<(), Failure>;
    /// Enables a job. It gets its due times after `since`, unless they are decided.
    fn enable(&mut self, job: &str, since: Wall) -> Result<(), Failure>;
    fn delete(&mut self, job: &str) -> Result<(), Failure>;
}

/// The staged jobs whose lines cron no longer has, each with the time of its marker. Nothing runs
/// these lines.
pub(super) fn stranded<'j>(jobs: &'j [MovedJob], crontab: &[u8]) -> Vec<(&'j str, Wall)> {
    let markers = marker::lines(crontab).filter_map(|(_, line)| marker::parse(line));
    let since: BTreeMap<&str, Wall> = markers.map(|marker| (marker.job, marker.since)).collect();
    let staged = jobs.iter().filter(|job| job.state == JobState::Staged);
    staged.filter_map(|job| Some((&*job.name, *since.get(&*job.name)?))).collect()
}

/// Enables the [`stranded`] jobs.
fn resume(site: &mut dyn Site) -> Result<(), Failure> {
    let jobs = site.jobs()?;
    let crontab = site.read()?;
    for (job, since) in stranded(&jobs, &crontab) {
        site.enable(job, since)?;
    }
    Ok(())
}

/// Carries out `plan`, when no job is [`stranded`]. After a failure, each line is run by cron or by
/// its job, unless the message says otherwise.
pub(super) fn hand_over(site: &mut dyn Site, plan: &MigrationPlan) -> Result<(), Failure> {
    let committed = commit(site, plan);
    if let Err(mut failure) = resume(site) {
        failure = committed.err().unwrap_or(failure);
        failure.message += "\nsome lines may now run neither in cron nor as jobs; repeat this \
                            command within five minutes, or their due times are missed";
        return Err(failure);
    }
    committed?;
    if !plan.keeps_old_jobs {
        for job in &plan.old_jobs {
            site.delete(job)?;
        }
    }
    Ok(())
}

/// Stages the jobs, and replaces the crontab.
fn commit(site: &mut dyn Site, plan: &MigrationPlan) -> Result<(), Failure> {
    if !plan.new_jobs.is_empty() {
        site.create(&plan.new_jobs)?;
    }
    if plan.lines.is_empty() {
        return Ok(());
    }
    site.begin_at(next_begin(site.now()));
    let began = site.now();
    if plan.deadline.is_some_and(|deadline| deadline <= began.second()) {
        return Err(Failure::refused("a range of random times has begun; repeat this command"));
    }
    let new = match plan.direction {
        Direction::FromCron => marker::comment_out(&plan.crontab, &plan.lines, began),
        Direction::ToCron => {
            let enabled = site.jobs()?.into_iter().filter(|job| job.state == JobState::Enabled);
            for job in enabled.filter(|job| plan.old_jobs.contains(&job.name)) {
                site.stage(&job.name)?;
            }
            let is_wanted = |number| plan.lines.contains_key(&number);
            marker::tidied(&marker::restore(&plan.crontab, is_wanted))
        }
    };
    if site.read()? != plan.crontab {
        return Err(Failure::refused("it has changed meanwhile; repeat this command"));
    }
    let minute = minute_of(began);
    let safe = *BEGIN_SECONDS.start()..=COMMIT_SECOND_MAX;
    if ![began, site.now()].iter().all(|at| safe.contains(&(at.second() - minute))) {
        return Err(Failure::refused("cron's next minute is too near; repeat this command"));
    }
    site.write(&plan.crontab, &new)?;
    if minute_of(site.now()) != minute {
        return ended_late(site, plan);
    }
    Ok(())
}

/// Handles a write that has lasted into another minute. Nobody knows which crontab cron has used
/// then, so the jobs must not catch up.
fn ended_late(site: &mut dyn Site, plan: &MigrationPlan) -> Result<(), Failure> {
    if plan.direction == Direction::FromCron {
        let now = site.now();
        for job in plan.new_jobs.keys() {
            site.enable(job, now)?;
        }
    }
    Err(Failure::refused(
        "it was replaced, but that has lasted into the next minute; see the log of cron for \
         whether it has run the lines that were due then",
    ))
}

fn minute_of(at: Wall) -> Second {
    at.second().plus(-at.second().0.rem_euclid(MINUTE))
}

/// The first time from `now` on at which a handover may begin.
fn next_begin(now: Wall) -> Wall {
    let minute = minute_of(now);
    let is_too_late = now.second() - minute > *BEGIN_SECONDS.end();
    let first = minute.plus(BEGIN_SECONDS.start() + if is_too_late { MINUTE } else { 0 });
    now.max(first.wall())
}
