//! The lines of crontabs and the timers that were handed over to jobs which no longer exist, as
//! after the loss of a data directory. Their work is done nowhere.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::{JobId, NodeId};
use bellwether_base::time::Mono;
use bellwether_job::SpecReader;

use super::host::{HostFacts, HostReport};
use super::needs::{MOVE_SETTLES_IN, with_jobs};
use crate::store::{Finding, Job, ProblemCause, ProblemId, ProblemSubject, State};

/// What the leader needs to find such lines and timers.
#[derive(Debug, Default)]
pub(super) struct Orphans {
    /// The unit of each job that has one, also if it is disabled or a file defines it.
    units: BTreeMap<JobId, String>,
    /// Since when each problem is found. A line or a timer and its job do not change at once.
    found: BTreeMap<(NodeId, ProblemId), Mono>,
}

impl Orphans {
    /// Notes the present definition of the job `id`. Returns whether it has or had a unit.
    pub(super) fn note(&mut self, id: JobId, job: Option<&Job>) -> bool {
        let unit = job.map(|job| SpecReader::new(&job.spec).unit().get()).unwrap_or_default();
        if unit.is_empty() {
            return self.units.remove(&id).is_some();
        }
        self.units.insert(id, unit);
        true
    }

    /// Forgets the jobs, which are then noted again.
    pub(super) fn forget_jobs(&mut self) {
        self.units.clear();
    }

    /// When the next of the problems that are found has lasted long enough.
    pub(super) fn next_settled(&self, now: Mono) -> Option<Mono> {
        self.found.values().map(|since| *since + MOVE_SETTLES_IN).filter(|at| *at > now).min()
    }

    /// The problems of the nodes that have made these `reports`.
    pub(super) fn findings(
        &mut self,
        state: &State,
        reports: &BTreeMap<NodeId, HostReport>,
        now: Mono,
    ) -> Vec<(NodeId, Finding)> {
        let started: BTreeSet<&str> = self.units.values().map(String::as_str).collect();
        let earlier = std::mem::take(&mut self.found);
        let mut findings = Vec::new();
        for (&node, HostReport { facts, .. }) in reports {
            let units = facts.units_of_stopped_timers().into_iter();
            let timers = units.filter(|unit| !started.contains(unit)).map(timer_without_job);
            for finding in timers.chain(lines_without_jobs(state, facts)) {
                let key = (node, finding.id());
                let since = earlier.get(&key).copied().unwrap_or(now);
                self.found.insert(key, since);
                let is_recorded = state.problem(finding.id()).is_some_and(|it| it.ended.is_none());
                if is_recorded || since + MOVE_SETTLES_IN <= now {
                    findings.push((node, finding));
                }
            }
        }
        findings
    }
}

fn lines_without_jobs(state: &State, facts: &HostFacts) -> Option<Finding> {
    let names = facts.policy.as_ref()?.moved_jobs.iter().map(String::as_str);
    // A job that was exported into a job file has its former name as that of its section.
    let is_missing = |name: &&str| {
        state.job_named(name).is_none() && state.jobs_of_section(name).next().is_none()
    };
    let message = "restore a backup, or give the line back to cron: remove \"#bellwether NAME \
                   TIME\" before it; to retire the line, delete it; \"sudo bellwether migrate cron \
                   --all --check\" lists all such lines";
    let subject = ProblemSubject::Crontab(String::new());
    with_jobs(Finding::new(ProblemCause::JobMissing, subject, message), names.filter(is_missing))
}

fn timer_without_job(unit: &str) -> Finding {
    let message = format!(
        "neither a job nor a timer starts {unit}; restore a backup, enable its timer again, or \
         remove it from units in the policy"
    );
    Finding::new(ProblemCause::JobMissing, ProblemSubject::Unit(unit.to_owned()), &message)
}
