//! Decides which records make the standing problems in the state equal to what the leader finds.
//!
//! After a change, the leader examines all nodes, a few in each step, and then compares. What is
//! recorded about a node that has not reported to this leader stays as it is.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_base::ident::{JobId, NodeId};
use bellwether_base::sort::StableSort;
use bellwether_base::text::quoted;
use bellwether_base::time::{Mono, Now, Wall};
use bellwether_job::fields::recipient::CRONTAB_KEY;
use bellwether_job::{Spec, SpecReader};

use super::backups::keep_newest_backup;
use super::copies::Copies;
use super::host::{HostFacts, HostReport, condense, subjects_of, too_many};
use super::left_out::LeftOut;
use super::log_files::LogFiles;
use super::namesakes::{check_namesake, shares_name};
use super::needs::{LiveName, NeedIndex, with_jobs};
use super::orphans::Orphans;
use super::reach::Reach;
use super::rebuilt::RebuiltHosts;
use super::words::{is_about, zone_of};
use crate::schedule::Scheduler;
use crate::store::{
    Finding, Job, JobCursor, Member, MemberState, PROBLEMS_KEPT_MAX, ProblemCause, ProblemId,
    ProblemSubject, Record, StandingProblem, State, StateChange,
};

/// Most standing problems of a cluster. The last one then says that there are more.
pub const PROBLEMS_MAX: usize = 256;
const _: () = assert!(PROBLEMS_MAX < PROBLEMS_KEPT_MAX);

/// The shortest time between two comparisons.
const COMPARE_EVERY: Duration = Duration::from_millis(100);
/// A problem also ends when the last due time of its jobs has passed, and begins when a moved line
/// has settled.
const REVIEW_EVERY: Duration = Duration::from_mins(1);
/// A problem that returns within this time keeps its beginning.
const RETURNS_WITHIN: Duration = Duration::from_mins(1);
/// How long a problem is kept after its end, for the notification that may still wait.
const ENDED_KEPT: Duration = Duration::from_hours(24);
/// The work of one step. A unit is the look at one job, or at the needs of one group of jobs.
const STEP_WORK: usize = 2_000;
/// The work of parsing a definition.
const PARSE_WORK: usize = 20;

/// What the leader knows about the standing problems.
#[derive(Debug)]
pub struct ProblemTracker {
    index: NeedIndex,
    /// The jobs that the index does not have yet.
    unread: JobCursor,
    copies: Copies,
    left_out: LeftOut,
    log_files: LogFiles,
    orphans: Orphans,
    rebuilt: RebuiltHosts,
    reports: BTreeMap<NodeId, HostReport>,
    /// The findings of each node that has reported, when it was last examined.
    found: BTreeMap<NodeId, Vec<Finding>>,
    /// The nodes that are examined before the next comparison; `None` between two rounds.
    round: Option<Vec<NodeId>>,
    /// When the next round begins; `None` if nothing can change by itself.
    next_round: Option<Mono>,
    compared_at: Option<Mono>,
}

/// A problem that is found now.
struct Wanted {
    finding: Finding,
    nodes: BTreeSet<NodeId>,
}

impl ProblemTracker {
    /// The tracker of a new leader.
    pub fn new(state: &State, now: Mono) -> Self {
        let mut tracker = Self {
            index: NeedIndex::default(),
            unread: JobCursor::START,
            copies: Copies::new(state, now),
            left_out: LeftOut::new(state),
            log_files: LogFiles::default(),
            orphans: Orphans::default(),
            rebuilt: RebuiltHosts::new(state, now),
            reports: BTreeMap::new(),
            found: BTreeMap::new(),
            round: None,
            next_round: None,
            compared_at: None,
        };
        tracker.read_jobs(state);
        if !tracker.unread.is_done() || tracker.has_subjects(state) {
            tracker.begin_soon(now);
        }
        tracker
    }

    /// The facts that `node` has reported.
    pub fn facts(&self, node: NodeId) -> Option<&HostFacts> {
        self.reports.get(&node).map(|report| &report.facts)
    }

    /// For about how many runs the reserve of `node` lasts, if it has reported that.
    pub fn runs_left(&self, node: NodeId) -> Option<u32> {
        self.reports.get(&node).map(|report| report.runs_left)
    }

    /// Takes the newest report of `node`.
    pub fn receive(&mut self, node: NodeId, report: HostReport, now: Mono) {
        self.reports.insert(node, report);
        self.begin_soon(now);
    }

    /// Notes that the files of `node` delete `job`, before that record is applied.
    pub fn note_deletion(&mut self, state: &State, node: NodeId, job: &Job) {
        self.rebuilt.note_deletion(state, node, job);
    }

    /// Notes whether a run of `job` on `node` has lacked the file of its processor `files`.
    pub fn note_log_file(&mut self, job: JobId, node: NodeId, lacks_file: bool, now: Mono) {
        if self.log_files.note(job, node, lacks_file) {
            self.begin_soon(now);
        }
    }

    /// Notes that a start of `member` was rejected, and was certainly a copy until `proved_until`.
    pub fn note_copy(&mut self, member: &Member, proved_until: Option<Mono>, now: Mono) {
        if self.copies.note(member, proved_until, now) {
            self.begin_soon(now);
        }
    }

    /// Notes what the last applied record has changed.
    pub fn applied(&mut self, state: &State, change: &StateChange, now: Mono) {
        let has_changed = match change {
            StateChange::JobPut(id)
            | StateChange::JobDeleted(id)
            | StateChange::Completed(id, ..) => {
                let was_indexed = self.index.remove(*id);
                let read = if self.unread.has_passed(*id) { state.job(*id) } else { None };
                let is_indexed = read.is_some_and(|job| self.index.add(job));
                let has_unit = self.orphans.note(*id, read);
                let is_about_job = |finding: &Finding| !finding.job.is_empty();
                let is_of_file = state.job_or_deleted(*id).is_some_and(|it| it.source().is_some());
                was_indexed
                    || is_indexed
                    || has_unit
                    || (state.job(*id).is_none() && self.is_moved_job(state, *id))
                    || (is_of_file
                        && (self.index.groups() > 0 || self.rebuilt.has_lost_file_jobs()))
                    || state.job(*id).is_some_and(|job| shares_name(state, job))
                    || state.standing_problems().any(|(_, it)| is_about_job(&it.finding))
                    || self.reports.values().any(|it| it.findings.iter().any(is_about_job))
            }
            StateChange::Claimed(job, group) => {
                self.left_out.claimed(state, (*job, *group), self.index.node_count(*job))
            }
            StateChange::Restored(_) => {
                self.index = NeedIndex::default();
                self.orphans.forget_jobs();
                self.unread = JobCursor::START;
                self.round = None;
                self.read_jobs(state);
                !self.unread.is_done() || !self.reports.is_empty() || self.has_subjects(state)
            }
            StateChange::Members => !self.reports.is_empty() || self.has_subjects(state),
            _ => false,
        };
        if has_changed {
            self.begin_soon(now);
        }
    }

    /// When [`ProblemTracker::step`] must be called at the latest.
    pub fn poll_timeout(&self, now: Mono) -> Option<Mono> {
        if self.round.is_some() { Some(now) } else { self.next_round }
    }

    /// Continues for a short time. The records of the last step must be applied.
    pub fn step(
        &mut self,
        state: &State,
        scheduler: &Scheduler,
        reach: &Reach,
        now: Now,
    ) -> Vec<Record> {
        if !self.unread.is_done() {
            self.read_jobs(state);
            return Vec::new();
        }
        if self.round.is_none() {
            self.reports.retain(|node, _| may_report(state, *node));
            self.found.retain(|node, _| may_report(state, *node));
            self.round = Some(self.reports.keys().copied().collect());
            self.next_round = None;
        }
        let live_name = |id: JobId| {
            let job = state.job(id).filter(|job| may_run_again(scheduler, job, now))?;
            Some(&*job.name)
        };
        if !self.examine_nodes(state, &live_name, now.wall) {
            return Vec::new();
        }
        self.round = None;
        self.compared_at = Some(now.mono);
        self.left_out.prune(state, &live_name);
        self.rebuilt.update(state, now.mono);
        let mut of_runs = self.log_files.findings(state, &live_name);
        of_runs.extend(reach.findings(state, now.mono));
        of_runs.extend(self.copies.findings(state, now.mono));
        of_runs.extend(self.orphans.findings(state, &self.reports, now.mono));
        let wanted = self.wanted(state, scheduler, &live_name, of_runs, now.mono);
        let review = if !wanted.is_empty() || self.index.has_moved_jobs() {
            Some(now.mono + REVIEW_EVERY)
        } else if state.kept_problems().len() > 0 {
            Some(now.mono + ENDED_KEPT)
        } else {
            None
        };
        let review = review.into_iter().chain(self.orphans.next_settled(now.mono)).min();
        self.next_round = self.next_round.or(review);
        differences(state, wanted, now.wall)
    }

    /// Looks for problems again, as is needed when a job turns out to lack its time zone.
    pub fn begin_soon(&mut self, now: Mono) {
        self.next_round = Some(self.compared_at.map_or(now, |at| now.max(at + COMPARE_EVERY)));
    }

    fn has_subjects(&self, state: &State) -> bool {
        self.index.groups() > 0 || state.kept_problems().len() > 0
    }

    /// Whether the job `id`, which may be deleted, was made of a line of a crontab.
    fn is_moved_job(&self, state: &State, id: JobId) -> bool {
        let mut policies = self.reports.values().filter_map(|it| it.facts.policy.as_ref());
        let Some(job) = state.job_or_deleted(id) else { return false };
        !job.facts.ends.is_ephemeral() && policies.any(|it| it.moved_jobs.contains(&*job.name))
    }

    fn read_jobs(&mut self, state: &State) {
        let mut work = 0;
        while work < STEP_WORK {
            let Some(job) = self.unread.next_job(state) else { return };
            self.orphans.note(job.id, Some(job));
            work += if self.index.add(job) { PARSE_WORK } else { 1 };
        }
    }

    /// Examines the next nodes of the round. Returns whether none is left.
    fn examine_nodes(&mut self, state: &State, live_name: LiveName<'_>, now: Wall) -> bool {
        let mut work = 0;
        while work < STEP_WORK {
            let Some(node) = self.round.as_mut().and_then(Vec::pop) else { return true };
            let Some((member, report)) = state.member(node).zip(self.reports.get(&node)) else {
                continue;
            };
            let mut findings = Vec::new();
            for finding in &report.findings {
                findings.extend(confirmed(state, member, finding, live_name));
            }
            keep_newest_backup(state, &mut findings);
            findings.extend(self.index.check(state, member, &report.facts, live_name, now));
            for job in state.jobs_of_files(&member.name) {
                findings.extend(check_namesake(state, member, job, live_name));
                work += 1;
            }
            self.found.insert(node, condense(findings));
            work += 1 + self.index.groups() + report.facts.cron_lines.len();
        }
        false
    }

    /// All problems, those of the settings and the files first if not all have room.
    fn wanted(
        &self,
        state: &State,
        scheduler: &Scheduler,
        live_name: LiveName<'_>,
        of_runs: Vec<(NodeId, Finding)>,
        now: Mono,
    ) -> BTreeMap<ProblemId, Wanted> {
        let mut wanted = BTreeMap::new();
        for node in self.differing_voters(state, |report| report.recipients) {
            let message = "the settings name other recipients than those of other servers, so \
                           who is notified depends on the leader; give all servers the same";
            let cause = ProblemCause::RecipientsDiffer;
            add(&mut wanted, &Finding::new(cause, ProblemSubject::Settings, message), Some(node));
        }
        for node in self.differing_voters(state, |report| report.tokens) {
            let message = "the agent accepts other tokens than other servers, so a revoked one may \
                           still work; give all servers the same token file, and reload them";
            let cause = ProblemCause::TokensDiffer;
            add(&mut wanted, &Finding::new(cause, ProblemSubject::Settings, message), Some(node));
        }
        for (_, problem) in state.standing_problems() {
            for &node in &problem.nodes {
                let is_unknown = !self.knows(node, problem.finding.cause)
                    || self.hides_crontab(state, node, &problem.finding);
                if may_report(state, node) && is_unknown {
                    add(&mut wanted, &problem.finding, Some(node));
                }
            }
        }
        for (node, findings) in &self.found {
            for finding in findings {
                add(&mut wanted, finding, Some(*node));
            }
        }
        for (node, finding) in self.left_out.findings(state, live_name).into_iter().chain(of_runs) {
            add(&mut wanted, &finding, Some(node));
        }
        for (node, finding) in self.rebuilt.findings(state, &self.index, live_name, now) {
            add(&mut wanted, &finding, Some(node));
        }
        for finding in self.index.check_counts(state, live_name) {
            add(&mut wanted, &finding, None);
        }
        let without_zone = scheduler.jobs_without_zone().filter_map(|id| state.job(id));
        for job in without_zone.filter(|job| !job.facts.disabled).take(PROBLEMS_MAX) {
            add(&mut wanted, &missing_zone(job), None);
        }
        let unreadable = scheduler.unreadable_jobs().iter().filter_map(|id| state.job(*id));
        for job in unreadable.filter(|job| !job.facts.disabled).take(PROBLEMS_MAX) {
            add(&mut wanted, &unreadable_job(job), None);
        }
        let live = self.index.of_definitions().iter().filter(|(job, _)| live_name(**job).is_some());
        for (_, finding) in live.take(PROBLEMS_MAX) {
            add(&mut wanted, finding, None);
        }
        wanted
    }

    /// Whether the report of `node` says if it has a problem with this `cause`.
    fn knows(&self, node: NodeId, cause: ProblemCause) -> bool {
        let needs_policy = matches!(
            cause,
            ProblemCause::UserRefused
                | ProblemCause::UnitRefused
                | ProblemCause::SecretRefused
                | ProblemCause::UnitMissing
                | ProblemCause::TimerActive
                | ProblemCause::CrontabChanged
                | ProblemCause::JobMissing
        );
        if matches!(
            cause,
            ProblemCause::NodeLeftOut
                | ProblemCause::NodeCopied
                | ProblemCause::LogFileMissing
                | ProblemCause::ReceiverUnreachable
        ) {
            return true;
        }
        let has_policy = self.facts(node).is_some_and(|facts| facts.policy.is_some());
        self.found.contains_key(&node) && (has_policy || !needs_policy)
    }

    /// Whether `finding` is about a moved job, and `node` no longer reports its crontabs, as when
    /// cron was stopped. That solves nothing.
    fn hides_crontab(&self, state: &State, node: NodeId, finding: &Finding) -> bool {
        let policy = self.facts(node).and_then(|facts| facts.policy.as_ref());
        let is_moved = |job: &Job| {
            !job.facts.disabled
                && SpecReader::new(&job.spec).metadata().get().contains_key(CRONTAB_KEY)
        };
        finding.cause == ProblemCause::CrontabChanged
            && policy.is_some_and(|policy| policy.moved_lines.is_none())
            && state.job_named(&finding.job).is_some_and(is_moved)
    }

    /// The voters whose report has another `hash` than that of most voters.
    fn differing_voters(&self, state: &State, hash: fn(&HostReport) -> Option<u64>) -> Vec<NodeId> {
        let mut groups: BTreeMap<u64, Vec<NodeId>> = BTreeMap::new();
        for voter in &state.servers().voters {
            if let Some(hash) = self.reports.get(voter).and_then(hash) {
                groups.entry(hash).or_default().push(*voter);
            }
        }
        let mut groups: Vec<Vec<NodeId>> = groups.into_values().collect();
        groups.stable_sort_by_key(Vec::len);
        groups.pop();
        groups.concat()
    }
}

fn may_report(state: &State, node: NodeId) -> bool {
    let member = state.member(node);
    member.is_some_and(|it| it.state == MemberState::Registered)
}

/// A `finding` of `member`, unless its jobs will not run. Only the leader knows that somebody has
/// disabled the job of a file.
fn confirmed(
    state: &State,
    member: &Member,
    finding: &Finding,
    live_name: LiveName<'_>,
) -> Option<Finding> {
    if finding.job.is_empty() {
        let is_harmless = finding.cause == ProblemCause::UserRefused && !member.work;
        return (!is_harmless).then(|| finding.clone());
    }
    if state.job_named(&finding.job).is_some_and(|job| live_name(job.id).is_some()) {
        return Some(finding.clone());
    }
    if !finding.has_other_jobs {
        return None;
    }
    let has_subject = |job: &&Job| {
        Spec::from_bytes(&job.spec).is_ok_and(|it| is_about(finding, &it, &subjects_of(&it)))
    };
    let live = state.jobs_of_files(&member.name).filter(|job| live_name(job.id).is_some());
    with_jobs(finding.clone(), live.filter(has_subject).map(|job| &*job.name))
}

fn missing_zone(job: &Job) -> Finding {
    let zone = zone_of(&job.timing.schedule, &job.timing.timezone);
    let message = format!(
        "no run is due, because the leader lacks the time zone {}; install it, or choose another",
        quoted(&zone)
    );
    let finding = Finding::new(ProblemCause::ZoneMissing, ProblemSubject::Zone(zone), &message);
    Finding { job: job.name.to_string(), ..finding }
}

fn unreadable_job(job: &Job) -> Finding {
    let message = "it does not run, because the leader cannot read its stored definition; define \
                   the job again, or delete it";
    let subject = ProblemSubject::Job(job.name.to_string());
    Finding {
        job: job.name.to_string(),
        ..Finding::new(ProblemCause::JobInvalid, subject, message)
    }
}

/// Not so if it is disabled, its only due time has passed, or it has expired.
fn may_run_again(scheduler: &Scheduler, job: &Job, now: Now) -> bool {
    if job.facts.disabled {
        return false;
    }
    let has_end = job.timing.schedule.starts_with("@at") || job.timing.expires.is_some();
    !has_end || scheduler.next_due(job, now).is_some() || !job.timing.parent.is_empty()
}

fn add(wanted: &mut BTreeMap<ProblemId, Wanted>, finding: &Finding, node: Option<NodeId>) {
    let has_room = wanted.len() < PROBLEMS_MAX - 1 || wanted.contains_key(&finding.id());
    let finding = if has_room { finding.clone() } else { too_many() };
    let first = || Wanted { finding: finding.clone(), nodes: BTreeSet::new() };
    let entry = wanted.entry(finding.id()).or_insert_with(first);
    entry.finding.add_jobs_of(&finding);
    entry.nodes.extend(node);
}

/// The records after which the state has the `wanted` problems, and no other that has not ended.
fn differences(state: &State, wanted: BTreeMap<ProblemId, Wanted>, now: Wall) -> Vec<Record> {
    let mut records = Vec::new();
    let mut gone: Vec<&StandingProblem> = Vec::new();
    for (id, problem) in state.kept_problems() {
        if !wanted.contains_key(&id) {
            gone.push(problem);
        }
    }
    gone.stable_sort_by_key(|problem| problem.ended.unwrap_or(now));
    let excess = (gone.len() + wanted.len()).saturating_sub(PROBLEMS_KEPT_MAX);
    for (at, problem) in gone.into_iter().enumerate() {
        if at < excess || problem.ended.is_some_and(|ended| ended + ENDED_KEPT <= now) {
            records.push(Record::ProblemForgotten(Box::new(problem.finding.clone())));
        } else if problem.ended.is_none() {
            let ended = StandingProblem { ended: Some(now), ..problem.clone() };
            records.push(Record::Problem(Box::new(ended)));
        }
    }
    for (id, Wanted { finding, nodes }) in wanted {
        let recorded = state.problem(id);
        let continued = recorded.filter(|it| it.ended.is_none_or(|at| now < at + RETURNS_WITHIN));
        // The clock may have been set back.
        let since = continued.map_or(now, |it| it.since.min(now));
        let problem = StandingProblem { finding, nodes: Vec::from_iter(nodes), since, ended: None };
        if recorded != Some(&problem) {
            records.push(Record::Problem(Box::new(problem)));
        }
    }
    records
}
