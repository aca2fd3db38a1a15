//! What the jobs that no file defines need of their nodes.
//!
//! Jobs with the same needs and tags share an entry, so that the work for a node does not grow with
//! the number of jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bellwether_base::ident::JobId;

use super::host::{HostFacts, missing_shell, subjects_of};
use crate::job::fields::value::Texts;
use crate::job::{Spec, SpecReader};
use crate::schedule::fits;
use crate::store::{Finding, Job, Member, ProblemCause, ProblemSubject, State};

#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Needs {
    tags: Texts,
    subjects: Vec<ProblemSubject>,
}

#[derive(Debug)]
struct IndexedJob {
    needs: Rc<Needs>,
    /// Apart from the needs, because hardly two jobs have the same.
    cron_line: Option<u64>,
}

/// The enabled jobs that may have a problem.
#[derive(Debug, Default)]
pub(super) struct NeedIndex {
    jobs: BTreeMap<JobId, IndexedJob>,
    groups: BTreeMap<Rc<Needs>, BTreeSet<JobId>>,
    cron_lines: BTreeSet<(u64, JobId)>,
    /// The problems that a job has on any node.
    of_definitions: BTreeMap<JobId, Finding>,
}

/// Returns the name of a job, unless it will never run again.
pub(super) type LiveName<'a> = &'a dyn Fn(JobId) -> Option<&'a str>;

impl NeedIndex {
    /// How much work [`NeedIndex::check`] is at most.
    pub(super) fn groups(&self) -> usize {
        self.groups.len()
    }

    /// Returns whether the job was in the index.
    pub(super) fn remove(&mut self, id: JobId) -> bool {
        let Some(IndexedJob { needs, cron_line }) = self.jobs.remove(&id) else { return false };
        self.of_definitions.remove(&id);
        if let Some(line) = cron_line {
            self.cron_lines.remove(&(line, id));
        }
        if let Some(group) = self.groups.get_mut(&needs) {
            group.remove(&id);
            if group.is_empty() {
                self.groups.remove(&needs);
            }
        }
        true
    }

    /// Adds `job`, which is not in the index. Returns whether its definition had to be parsed.
    pub(super) fn add(&mut self, job: &Job) -> bool {
        if job.facts.disabled || !may_have_problem(job) {
            return false;
        }
        let Ok(spec) = Spec::from_bytes(&job.spec) else { return true };
        if let Some(error) = missing_shell(&spec) {
            let subject = ProblemSubject::Job(spec.name.clone());
            let finding = Finding::new(ProblemCause::ShellMissing, subject, &error.to_string());
            self.of_definitions.insert(job.id, Finding { job: spec.name.clone(), ..finding });
        }
        let mut subjects = Vec::new();
        let mut cron_line = None;
        for subject in subjects_of(&spec) {
            if let ProblemSubject::CronLine(line) = subject {
                self.cron_lines.insert((line, job.id));
                cron_line = Some(line);
            } else {
                subjects.push(subject);
            }
        }
        let needs = Needs { tags: spec.tags, subjects };
        let needs = match self.groups.get_key_value(&needs) {
            Some((shared, _)) => Rc::clone(shared),
            None => Rc::new(needs),
        };
        self.groups.entry(Rc::clone(&needs)).or_default().insert(job.id);
        self.jobs.insert(job.id, IndexedJob { needs, cron_line });
        true
    }

    /// The problems that jobs have on any node.
    pub(super) fn of_definitions(&self) -> &BTreeMap<JobId, Finding> {
        &self.of_definitions
    }

    /// The problems that jobs have on `member`, whose host has these `facts`.
    pub(super) fn check(
        &self,
        state: &State,
        member: &Member,
        facts: &HostFacts,
        live_name: LiveName<'_>,
    ) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (needs, jobs) in
            self.groups.iter().filter(|(needs, _)| fits(state, member, &needs.tags))
        {
            for finding in needs.subjects.iter().filter_map(|subject| facts.check(subject)) {
                findings.extend(with_jobs(finding, jobs.iter().copied().filter_map(live_name)));
            }
        }
        for &(line, _) in &facts.cron_lines {
            let alike = self.cron_lines.range((line, JobId(0))..=(line, JobId(u64::MAX)));
            let runs_here = |id: &JobId| fits(state, member, &self.jobs[id].needs.tags);
            let mut names =
                alike.map(|(_, id)| *id).filter(runs_here).filter_map(live_name).peekable();
            if names.peek().is_some()
                && let Some(finding) = facts.check(&ProblemSubject::CronLine(line))
            {
                findings.extend(with_jobs(finding, names));
            }
        }
        findings
    }
}

/// `finding` with the first of the jobs that it concerns; `None` if there is none.
pub(super) fn with_jobs<'a>(
    finding: Finding,
    mut names: impl Iterator<Item = &'a str>,
) -> Option<Finding> {
    let job = names.next()?.to_owned();
    Some(Finding { job, has_other_jobs: names.next().is_some(), ..finding })
}

/// Most jobs have none of these keys, and this is much faster than parsing all.
fn may_have_problem(job: &Job) -> bool {
    let mut spec = SpecReader::new(&job.spec);
    // In JSON, the end of a line begins with a backslash.
    let has_syntax = spec.command().json().iter().any(|byte| b">&|;\\".contains(byte));
    let may_need_shell = has_syntax && spec.shell().is_default();
    let has_needs = !spec.run_as_user().is_default()
        || !spec.secrets().is_default()
        || !spec.unit().is_default();
    (may_need_shell || has_needs) && spec.source_file().is_default()
}
