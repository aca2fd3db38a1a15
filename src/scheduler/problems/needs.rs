//! What the jobs that no file defines need of their nodes.
//!
//! Jobs with the same needs and tags share an entry, so that the work for a node does not grow with
//! the number of jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use bellwether_base::exec::crontab::moved_line;
use bellwether_base::ident::JobId;
use bellwether_base::text::quoted;
use bellwether_base::time::Wall;
use bellwether_job::fields::process::BASH;
use bellwether_job::fields::recipient::{BESIDE_CRON, CRONTAB_KEY, LINE_KEY};
use bellwether_job::fields::value::Texts;
use bellwether_job::{Spec, SpecReader, traps};

use super::host::{HostFacts, subjects_of};
use crate::schedule::{any_node_fits, fits, wanted_nodes};
use crate::store::{Finding, Job, Member, ProblemCause, ProblemSubject, State};

/// How long a launcher may take to report the comment of a line that has just been moved.
pub(super) const MOVE_SETTLES_IN: Duration = Duration::from_mins(2);

#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Needs {
    tags: Texts,
    subjects: Vec<ProblemSubject>,
    /// Whether the jobs have [`BESIDE_CRON`].
    expects_cron: bool,
}

impl Needs {
    fn node_count(&self) -> Option<u64> {
        match self.subjects.last() {
            Some(&ProblemSubject::NodeCount(count)) => Some(count),
            _ => None,
        }
    }
}

#[derive(Debug)]
struct IndexedJob {
    needs: Rc<Needs>,
    /// Apart from the needs, because hardly two jobs have the same.
    cron_line: Option<u64>,
    /// The [`moved_line`], if it has one.
    moved_line: Option<u64>,
}

/// The jobs that may have a problem. Of a disabled one it has only the tags, for rebuilt hosts.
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
        let has_finding = self.of_definitions.remove(&id).is_some();
        let Some(IndexedJob { needs, cron_line, .. }) = self.jobs.remove(&id) else {
            return has_finding;
        };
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
        if (job.facts.disabled && !job.facts.per_node) || !may_have_problem(job) {
            return false;
        }
        let Ok(spec) = Spec::from_bytes(&job.spec) else { return true };
        if !spec.source_file.is_empty() {
            // Its node reports all else.
            if !job.facts.disabled
                && let Some(trap) = traps::of_command(&spec)
            {
                self.add_finding(job, ProblemCause::JobInvalid, &trap.to_string());
            }
            return true;
        }
        if job.facts.disabled {
            let needs = Needs { tags: spec.tags, subjects: Vec::new(), expects_cron: false };
            let needs = self.join_group(job.id, needs);
            self.jobs.insert(job.id, IndexedJob { needs, cron_line: None, moved_line: None });
            return true;
        }
        if let Some(trap) = traps::lasting(&spec).first() {
            // The message is a part of the stored ID, so another one would end an open alert.
            let (cause, message) = match traps::missing_shell(&spec) {
                Some(_) => {
                    let message = trap.to_string().replace(BASH, "true").replace("bash", "true");
                    (ProblemCause::ShellMissing, message)
                }
                None => (ProblemCause::JobInvalid, trap.to_string()),
            };
            self.add_finding(job, cause, &message);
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
        if !spec.lock.is_empty() {
            subjects.push(ProblemSubject::Lock(spec.lock.clone()));
        }
        subjects.extend(spec.metadata.get(CRONTAB_KEY).map(|it| ProblemSubject::crontab(it)));
        subjects.extend(node_count(&spec).map(ProblemSubject::NodeCount));
        let expects_cron = spec.metadata.contains_key(BESIDE_CRON.0);
        let needs = self.join_group(job.id, Needs { tags: spec.tags, subjects, expects_cron });
        let moved_line = spec.metadata.get(LINE_KEY).map(|it| moved_line(job.name.as_bytes(), it));
        self.jobs.insert(job.id, IndexedJob { needs, cron_line, moved_line });
        true
    }

    fn add_finding(&mut self, job: &Job, cause: ProblemCause, message: &str) {
        let finding = Finding::new(cause, ProblemSubject::Job(job.name.to_string()), message);
        self.of_definitions.insert(job.id, Finding { job: job.name.to_string(), ..finding });
    }

    fn join_group(&mut self, id: JobId, needs: Needs) -> Rc<Needs> {
        let needs = match self.groups.get_key_value(&needs) {
            Some((shared, _)) => Rc::clone(shared),
            None => Rc::new(needs),
        };
        self.groups.entry(Rc::clone(&needs)).or_default().insert(id);
        needs
    }

    /// Whether any job was moved from a crontab.
    pub(super) fn has_moved_jobs(&self) -> bool {
        let mut subjects = self.groups.keys().flat_map(|needs| &needs.subjects);
        subjects.any(|subject| matches!(subject, ProblemSubject::Crontab(_)))
    }

    /// The number of nodes that the job `id` asks for: see [`node_count`].
    pub(super) fn node_count(&self, id: JobId) -> Option<u64> {
        self.jobs.get(&id)?.needs.node_count()
    }

    /// The jobs whose tags are wanted.
    pub(super) fn jobs_with_tags(
        &self,
        is_wanted: impl Fn(&Texts) -> bool,
    ) -> impl Iterator<Item = JobId> {
        let groups = self.groups.iter().filter(move |(needs, _)| is_wanted(&needs.tags));
        groups.flat_map(|(_, jobs)| jobs).copied()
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
        now: Wall,
    ) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (needs, jobs) in
            self.groups.iter().filter(|(needs, _)| fits(state, member, &needs.tags))
        {
            for subject in &needs.subjects {
                if let ProblemSubject::Crontab(origin) = subject {
                    if !origin.strip_prefix(&member.name).is_some_and(|it| it.starts_with(':')) {
                        continue;
                    }
                    if needs.expects_cron {
                        findings.extend(facts.check_cron());
                    }
                    let all = jobs.iter().filter_map(|id| state.job(*id));
                    let settled = all.filter(|job| job.updated + MOVE_SETTLES_IN <= now);
                    let lines = settled
                        .filter_map(|job| live_name(job.id).zip(self.jobs[&job.id].moved_line));
                    findings.extend(check_crontab(facts, origin, lines));
                    continue;
                }
                let found = match subject {
                    ProblemSubject::Lock(name) => check_lock(state, member, name),
                    _ => facts.check(subject),
                };
                if let Some(finding) = found {
                    findings.extend(with_jobs(finding, jobs.iter().copied().filter_map(live_name)));
                }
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

    /// The problems of the jobs that have no node, or fewer than they ask for.
    pub(super) fn check_counts(&self, state: &State, live_name: LiveName<'_>) -> Vec<Finding> {
        let mut findings = Vec::new();
        // Groups with the same tags follow each other.
        let mut checked_tags = None;
        let mut without_node = None;
        for (needs, jobs) in &self.groups {
            if checked_tags != Some(&needs.tags) {
                checked_tags = Some(&needs.tags);
                without_node = check_tags(state, &needs.tags);
            }
            let too_few = needs.node_count().and_then(|it| check_count(state, &needs.tags, it));
            if let Some(finding) = too_few.or(without_node.clone()) {
                findings.extend(with_jobs(finding, jobs.iter().copied().filter_map(live_name)));
            }
        }
        findings
    }
}

/// The problem of the jobs with these `tags`, if no node has them. A drained one is expected back.
pub(super) fn check_tags(state: &State, tags: &Texts) -> Option<Finding> {
    if tags.is_empty() || any_node_fits(state, tags) {
        return None;
    }
    let message = "no registered node that runs jobs has all the tags; add one, or change the tags";
    Some(Finding::new(ProblemCause::TooFewNodes, ProblemSubject::Tags, message))
}

/// The number of nodes that the job `spec` asks for, if it can get some and yet too few.
pub(super) fn node_count(spec: &Spec) -> Option<u64> {
    let count = wanted_nodes(spec) as u64;
    if spec.runs_on_each() || count < 2 { None } else { Some(count) }
}

/// The problem of the jobs that ask for `count` nodes with these `tags`. If all are drained they
/// are missed, and a node that does not respond has an alert of its own.
pub(super) fn check_count(state: &State, tags: &Texts, count: u64) -> Option<Finding> {
    let mut found = 0;
    for member in state.members() {
        if fits(state, member, tags) && !state.is_left_out(member.id) {
            found += 1;
        }
        if found == count {
            return None;
        }
    }
    if found == 0 {
        return None;
    }
    let message = format!(
        "fewer nodes are available than the {count} that are asked for; add or undrain a node, or \
         lower the number"
    );
    Some(Finding::new(ProblemCause::TooFewNodes, ProblemSubject::NodeCount(count), &message))
}

/// The problem of the jobs with the lock `name`, if a file of `member` names it too.
fn check_lock(state: &State, member: &Member, name: &str) -> Option<Finding> {
    let of_node: Rc<str> = format!("{name}.{}", member.name).into();
    state.jobs_with_lock(&of_node).find(|job| !job.facts.disabled && job.source().is_some())?;
    let message = format!(
        "in a job file, the lock {} is one of its node, {}; define both jobs in files of that \
         node, or rename one of the locks",
        quoted(name),
        quoted(&format!("{name}.NODE"))
    );
    let subject = ProblemSubject::Lock(name.to_owned());
    Some(Finding::new(ProblemCause::LockNotShared, subject, &message))
}

/// The problem of those jobs whose comment the crontab `origin` lacks. `lines` has the name and
/// the [`moved_line`] of each job.
fn check_crontab<'a>(
    facts: &HostFacts,
    origin: &str,
    lines: impl Iterator<Item = (&'a str, u64)>,
) -> Option<Finding> {
    let comments = facts.policy.as_ref()?.moved_lines.as_ref()?;
    let message = "the moved line is back, or its comment or a variable has changed, and the job \
                   runs as before; run \"bellwether migrate cron --all --check\" there, or remove \
                   metadata.crontab from the job if all is well";
    let subject = ProblemSubject::Crontab(origin.to_owned());
    let finding = Finding::new(ProblemCause::CrontabChanged, subject, message);
    with_jobs(finding, lines.filter(|(_, line)| !comments.contains(line)).map(|(name, _)| name))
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
    let shell = spec.shell();
    let needs_bash = !shell.is_default() && shell.get().path() == Some(BASH);
    let has_needs = !spec.run_as_user().is_default()
        || !spec.secrets().is_default()
        || !spec.unit().is_default()
        || !spec.lock().is_default()
        || !spec.tags().is_default();
    let may_have_count = spec.run_on().json().first().is_some_and(u8::is_ascii_digit);
    ((needs_bash || has_needs || may_have_count) && spec.source_file().is_default())
        || traps::may_have_lasting(&job.spec)
}
