//! The jobs that a host has lost when it was installed anew.
//!
//! `dump` runs on all nodes with `role=db`. db2 is rebuilt, and joins without that tag. No run is
//! missed, since db2 owes none now. But its old entry still has the tag, and so tells what is lost.
//!
//! The old entry may stay for years, while the role of the host changes on purpose. So a problem
//! begins only right after the host has joined. That is also why disabled jobs count: when one is
//! enabled again, it would be too late to compare.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::ident::{JobId, NodeId};
use bellwether_base::time::Mono;
use bellwether_cron::one_off_time;
use bellwether_job::fields::value::Texts;
use bellwether_job::{RunOn, Spec};

use super::needs::{LiveName, NeedIndex, with_jobs};
use crate::store::selection::has_tags;
use crate::store::{
    Finding, Job, Member, MemberState, ProblemCause, ProblemSubject, StandingProblem, State,
};

/// Most jobs of files that are remembered for one host. These keep its problem standing.
const JOBS_MAX: usize = 100;
/// For how long a host counts as just installed. Its tags and files arrive within seconds.
const NEW_FOR: Duration = Duration::from_mins(10);
/// The longest time from the deletion of a job to the record of its problem.
const RECORDED_WITHIN: Duration = Duration::from_mins(1);

/// The hosts that are compared with their old entries.
#[derive(Debug)]
pub(super) struct RebuiltHosts {
    /// Until when a problem may begin for a node.
    new_until: BTreeMap<NodeId, Mono>,
    /// For the name of each rebuilt host, the jobs that its files no longer define.
    file_jobs: BTreeMap<String, BTreeMap<String, JobId>>,
}

impl RebuiltHosts {
    /// For a new leader, which goes on with the recorded problems, and reads the deleted jobs.
    pub(super) fn new(state: &State, now: Mono) -> Self {
        let new_until = state.members().map(|member| (member.id, now)).collect();
        let mut lost = Self { new_until, file_jobs: BTreeMap::new() };
        for (_, problem) in state.standing_problems() {
            let Some(host) = old_entry(state, problem).map(|old| &old.name) else { continue };
            let named = &problem.finding.job;
            // The deleted jobs may no longer have it.
            if named.ends_with(&format!(".{host}")) && state.job_named(named).is_none() {
                lost.add(host, named, JobId(0));
            }
            for job in state.deleted_jobs() {
                if job.deletion().is_some_and(|it| it.until + RECORDED_WITHIN >= problem.since)
                    && job.source().is_some_and(|source| source.node == *host)
                    && is_enabled_in_file(job)
                {
                    lost.add(host, &job.name, job.id);
                }
            }
        }
        lost
    }

    pub(super) fn has_lost_file_jobs(&self) -> bool {
        !self.file_jobs.is_empty()
    }

    /// Notes that the files of `node` are about to delete `job`.
    pub(super) fn note_deletion(&mut self, state: &State, node: NodeId, job: &Job) {
        let has_started = job.executions().any(|it| {
            it.run.node == node && it.run.outcome().is_none_or(|it| it.end.may_have_started())
        });
        if let Some((old, _)) = rebuilt_hosts(state).find(|(_, new)| new.id == node)
            && !has_started
            && is_enabled_in_file(job)
        {
            self.add(&old.name, &job.name, job.id);
        }
    }

    fn add(&mut self, host: &str, name: &str, id: JobId) {
        let jobs = self.file_jobs.entry(host.to_owned()).or_default();
        if jobs.len() < JOBS_MAX {
            jobs.insert(name.to_owned(), id);
        }
    }

    /// Notes new hosts. Forgets the jobs that are back, and the hosts that are no longer compared.
    pub(super) fn update(&mut self, state: &State, now: Mono) {
        self.new_until.retain(|node, _| state.member(*node).is_some());
        for member in state.members() {
            self.new_until.entry(member.id).or_insert(now + NEW_FOR);
        }
        for jobs in self.file_jobs.values_mut() {
            jobs.retain(|name, id| state.job_named(name).is_none_or(|job| job.id == *id));
        }
        let compared = self.compared(state, now);
        let is_compared = |host: &str| compared.iter().any(|(old, _)| old.name == host);
        self.file_jobs.retain(|host, jobs| !jobs.is_empty() && is_compared(host));
    }

    /// The old and the present entries of the hosts that are new, or have a problem already.
    fn compared<'s>(&self, state: &'s State, now: Mono) -> Vec<(&'s Member, &'s Member)> {
        let recorded = state.standing_problems().filter_map(|(_, it)| old_entry(state, it));
        let with_problem: Vec<&str> = recorded.map(|old| old.name.as_str()).collect();
        let is_new = |node: NodeId| self.new_until.get(&node).is_some_and(|until| now < *until);
        rebuilt_hosts(state)
            .filter(|(old, new)| is_new(new.id) || with_problem.contains(&old.name.as_str()))
            .collect()
    }

    /// One problem for each host that has lost jobs, with the ID that the host has now.
    pub(super) fn findings(
        &self,
        state: &State,
        index: &NeedIndex,
        live_name: LiveName<'_>,
        now: Mono,
    ) -> BTreeMap<NodeId, Finding> {
        let name_if_wanted = |id: JobId| match state.job(id) {
            Some(job) if job.facts.disabled && !has_ended(state, job) => Some(&*job.name),
            _ => live_name(id),
        };
        let mut findings = BTreeMap::new();
        for (old, new) in self.compared(state, now) {
            let untagged = index.jobs_with_tags(|tags| has_lost_tags(state, old, new, tags));
            let of_tags = untagged.filter(|id| {
                let spec = state.job(*id).and_then(|job| Spec::from_bytes(&job.spec).ok());
                spec.is_some_and(|spec| is_for_all_nodes(&spec))
            });
            let of_files = self.file_jobs.get(&old.name).into_iter().flat_map(BTreeMap::keys);
            let deleted = of_files.map(String::as_str).filter(|it| state.job_named(it).is_none());
            let mut names: Vec<&str> = of_tags.filter_map(name_if_wanted).take(2).collect();
            names.extend(deleted);
            if let Some(finding) = with_jobs(finding_of(old), names.into_iter()) {
                findings.entry(new.id).or_insert(finding);
            }
        }
        findings
    }
}

/// Each old entry of a host, with its present one. An autoscaler reuses the names of transient
/// workers for other roles.
fn rebuilt_hosts(state: &State) -> impl Iterator<Item = (&Member, &Member)> {
    let left = state.members().filter(|it| it.state == MemberState::Left);
    left.filter(|old| old.remove_after().is_none()).filter_map(|old| {
        let new = state.member(state.successor(old.id))?;
        if new.id == old.id { None } else { Some((old, new)) }
    })
}

fn finding_of(old: &Member) -> Finding {
    let message = format!(
        "the host was installed anew, and lacks the tags or job files for that work; restore them, \
         or confirm the change with \"bellwether node remove {}\"",
        old.id
    );
    Finding::new(ProblemCause::NodeLeftOut, ProblemSubject::SeveralNodes, &message)
}

/// The old entry of the host, if `problem` is that the host has lost jobs.
pub fn old_entry<'s>(state: &'s State, problem: &StandingProblem) -> Option<&'s Member> {
    if problem.finding.cause != ProblemCause::NodeLeftOut {
        return None;
    }
    let id = problem.finding.id();
    rebuilt_hosts(state).map(|(old, _)| old).find(|old| finding_of(old).id() == id)
}

/// Whether the job `spec` ran on the host of the entry `old`, and lacks its tags there now.
pub(super) fn has_lost_job(state: &State, old: &Member, spec: &Spec) -> bool {
    let Some(new) = state.member(state.successor(old.id)) else { return false };
    is_for_all_nodes(spec) && has_lost_tags(state, old, new, &spec.tags)
}

fn has_lost_tags(state: &State, old: &Member, new: &Member, tags: &Texts) -> bool {
    has_tags(state, old, tags) && !has_tags(state, new, tags)
}

fn is_enabled_in_file(job: &Job) -> bool {
    Spec::from_bytes(&job.spec).is_ok_and(|spec| !spec.source_disabled)
}

/// Whether `job` would never be due again, even if it were enabled.
fn has_ended(state: &State, job: &Job) -> bool {
    let ends = [one_off_time(&job.timing.schedule), job.timing.expires];
    ends.into_iter().flatten().any(|end| end.wall() <= state.newest_wall())
}

fn is_for_all_nodes(spec: &Spec) -> bool {
    spec.runs_on_each() && spec.run_on != RunOn::Parent && spec.source_file.is_empty()
}
