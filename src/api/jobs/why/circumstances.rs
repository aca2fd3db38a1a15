//! What holds for a job as a whole, beside the account of one time; and which remedy comes first.

use std::collections::BTreeSet;

use bellwether_api_types::steps::Holdup;
use bellwether_base::ident::RunId;
use bellwether_base::time::{Second, Wall};
use bellwether_job::ParentOn;
use bellwether_scheduler::run::blocked::Blockage;
use bellwether_scheduler::run::launch::{execution_id, node_name};
use bellwether_scheduler::schedule::{is_node_of, replaced_in_a_row};
use bellwether_scheduler::store::{Execution, FinalState, Impairment, Job, Reason, Silence};

use super::WhyQuestion;
use super::explanation::{
    Account, Circumstance, Event, Explained, LaterEvent, ParentEnd, ParentResult, Remedy,
};
use crate::cluster::health::{NO_COMMIT, why_no_commit};
use crate::jobs::read::state::problems_of;
use crate::jobs::stored::stored_spec;
use crate::runs::holders::awaited;
use crate::runs::outcomes::has_succeeded;
use crate::runs::rerun::remedies;
use crate::status::standing::host_facts;
use crate::types::{JobState, JobStateName, RemedyKind};

impl WhyQuestion<'_> {
    /// Completes `account`. `is_latest` says that the question is about the present.
    pub(super) fn explained(
        &self,
        mut account: Account,
        last_problem: Option<Account>,
        is_latest: bool,
    ) -> Explained {
        let mut circumstances = Vec::new();
        // The first remedy counts, because a more general cause must be removed first.
        let mut remedy = None;
        for silence in self.silences(is_latest) {
            circumstances.push(Circumstance::Silence(silence.clone(), self.view.now.wall));
        }
        if is_latest || account.event.is_waiting() {
            circumstances.extend(self.stall());
        }
        if let Some(Blockage { reason, advice, .. }) = self.blockage(&account.event, is_latest) {
            circumstances.push(Circumstance::Blocked(reason));
            remedy.get_or_insert(Remedy::AboutNode(advice));
        }
        let is_asked = (is_latest || account.event.is_about_parent()) && !self.is_deleted();
        let holdups = if is_asked { self.view.holdups(self.job) } else { Vec::new() };
        if let Some(first) = holdups.last() {
            circumstances.push(Circumstance::Stopped(holdups.iter().map(Holdup::clause).collect()));
            remedy = remedy.or_else(|| self.resumption(first.job));
        } else if is_latest && let Some(end) = self.unsuccessful_parent(&account.event) {
            circumstances.push(Circumstance::UnsuccessfulParent(end));
        }
        if let Some(progress) = account.progress.as_ref().filter(|it| !it.advice.is_empty()) {
            remedy.get_or_insert(Remedy::AboutNode(progress.advice.raw().to_owned()));
        }
        if self.is_deleted() {
            if let Some(at) = self.completion() {
                circumstances.push(Circumstance::Completed(at));
            } else if !matches!(account.event, Event::Deleted(_)) {
                circumstances.push(Circumstance::Deleted(self.deletion()));
            }
            return Explained { circumstances, account, last_problem, remedy: None };
        }
        if let Some(count) = replaced_in_a_row(self.job)
            && self.is_replaced(&account)
        {
            circumstances.push(Circumstance::AlwaysReplaced(count));
            remedy.get_or_insert(Remedy::RunLessOften);
        }
        match self.awaited_lock(&account.event) {
            Some(clause) => account.later = Some(LaterEvent::AwaitedLock(clause)),
            None => remedy = remedy.or(account.remedy.take()),
        }
        if account.later.is_none()
            && let Some((run, since)) = self.overlapping_run(&account.event)
        {
            let id = execution_id(self.view.state, run);
            let node = node_name(self.view.state, run).into_owned();
            remedy.get_or_insert(Remedy::Kill(id.clone()));
            account.later = Some(LaterEvent::StillRunning { id, node, since: since.second() });
        }
        if is_latest && let Some(long) = self.long_run() {
            let node = long.node_name.raw().to_owned();
            circumstances.push(Circumstance::Long { node, clause: long.reason.raw().to_owned() });
            remedy.get_or_insert(Remedy::Kill(long.execution_id.raw().to_owned()));
        }
        if let Some(first) = holdups.last().filter(|it| !it.job.facts.disabled) {
            remedy.get_or_insert(Remedy::AskAbout(first.job.name.to_string()));
        } else if let Event::Unstarted(run) = &account.event
            && matches!(run.reason, Some(Reason::Parent(_)))
            && let Some(parent) = self.view.job_named(&self.job.timing.parent)
        {
            let cause = if is_latest { self.step_with_cause() } else { None };
            remedy.get_or_insert(Remedy::AskAbout(cause.unwrap_or(parent).name.to_string()));
        }
        Explained { circumstances, account, last_problem, remedy }
    }

    fn long_run(&self) -> Option<JobState> {
        problems_of(self.view, self.job)
            .states
            .into_iter()
            .find(|it| it.state.is(JobStateName::Long))
    }

    /// The nearest job above whose last result is its own, and not passed on from its parent.
    fn step_with_cause(&self) -> Option<&Job> {
        let is_passed_on = |above: &Job| {
            let due = above.ended_due_times().next();
            due.is_some_and(|due| due.worst().is_some_and(|(_, it)| it.parent_result().is_some()))
        };
        let ancestors = self.view.state.ancestors(self.job);
        ancestors.take_while(|it| self.view.scope.contains(it)).find(|it| !is_passed_on(it))
    }

    /// When the job was deleted, if the end of one of its runs has done that.
    fn completion(&self) -> Option<Second> {
        let deletion = self.job.deletion()?;
        let is_cause = |it: Execution| it.run.record == deletion.index && has_succeeded(&it);
        self.job.newest_executions().any(is_cause).then_some(deletion.until.second())
    }

    /// The users who run the job, as far as its nodes have reported them. A unit has its own.
    pub(super) fn users(&self) -> BTreeSet<String> {
        let state = self.view.state;
        let mut users = BTreeSet::new();
        let Ok(spec) = stored_spec(self.job) else { return users };
        if !spec.unit.is_empty() || self.is_deleted() {
            return users;
        }
        if !spec.run_as_user.is_empty() {
            return [spec.run_as_user].into();
        }
        for member in state.members().filter(|member| is_node_of(state, member, &spec)) {
            let facts = host_facts(self.view, member.id);
            let Some(policy) = facts.and_then(|facts| facts.policy.as_ref()) else { continue };
            match policy.path {
                Some(_) => users.extend(policy.default_user.clone()),
                None => users.extend(policy.users.first().map(|(own, _)| own.clone())),
            }
        }
        users
    }

    /// The silence that holds now or at the time of the question, and the next one.
    fn silences(&self, is_latest: bool) -> Vec<&Silence> {
        let then = self.job.silence_at(self.from.wall());
        if !is_latest {
            return Vec::from_iter(then);
        }
        let now = self.view.now.wall;
        let next = self.job.silences().planned_after(now).next();
        self.job.silence_at(now).or(then).into_iter().chain(next).collect()
    }

    /// Why the leader starts nothing.
    fn stall(&self) -> Option<Circumstance> {
        let view = self.view;
        let is_full = view.impairment(view.me) == Some(Impairment::DiskFull);
        if !view.not_ready.contains(&NO_COMMIT) && !is_full {
            return None;
        }
        Some(Circumstance::Stalled(why_no_commit(view, !view.scope.is_limited())))
    }

    /// What lets the jobs go on that `above` stops.
    fn resumption(&self, above: &Job) -> Option<Remedy> {
        let name = &above.name;
        if above.facts.disabled {
            let has_end = above.disabled_until().is_some();
            let command = format!("bellwether job enable {name}");
            return if has_end { None } else { Some(Remedy::Resume(command)) };
        }
        let remedies = remedies::of_job(self.view, above);
        let rerun = remedies.iter().find(|it| it.kind.is(RemedyKind::Rerun))?;
        Some(Remedy::Resume(rerun.command.raw().to_owned()))
    }

    /// The last end of the parent job, if that is no success, and `event` is about an earlier run.
    fn unsuccessful_parent(&self, event: &Event) -> Option<ParentEnd> {
        if !matches!(event, Event::Ended(_)) || self.job.parent_on() != ParentOn::Success {
            return None;
        }
        let present = self.about(self.view.now.wall.second(), 1);
        let end = present.parent_end(&self.job.timing.parent);
        let is_failure = matches!(end.last, ParentResult::Ended { result, .. }
            if result.end != FinalState::Succeeded);
        is_failure.then_some(end)
    }

    /// What blocks the job, if the question is about the present or a time that this explains.
    fn blockage(&self, event: &Event, is_latest: bool) -> Option<Blockage> {
        let view = self.view;
        let blockage = view.blockage(view.state.job(self.job.id)?, &|id| view.has_failed(id))?;
        let is_effect = event.is_overlap() || event.is_about_parent() || event.is_pending();
        (is_latest || is_effect && blockage.since.second() < self.until).then_some(blockage)
    }

    /// Whether `account` is about a run that is open or was replaced.
    fn is_replaced(&self, account: &Account) -> bool {
        let runs = self.job.newest_executions();
        let mut latest =
            runs.take_while(|run| run.run.outcome().is_none_or(|end| end.is_replaced()));
        !account.executions.is_empty()
            && latest.any(|run| run.scheduled_for().second() < self.until)
    }

    /// The run that has caused an overlap, and its start, if it still has a process.
    fn overlapping_run(&self, event: &Event) -> Option<(RunId, Wall)> {
        if !event.is_overlap() {
            return None;
        }
        let earlier = self.job.open_fires().filter(|fire| fire.claimed.second() < self.from);
        let mut runs = earlier.flat_map(|fire| fire.executions());
        runs.find_map(|run| Some((run.id(), self.view.running_since(&run)?)))
    }

    /// The clause about the holders of the lock, if the run that has caused an overlap still waits
    /// for them.
    fn awaited_lock(&self, event: &Event) -> Option<String> {
        let is_cause = |run: &RunId| {
            let fire = self.view.state.fire(self.job.id, run.group);
            event.is_overlap() && fire.is_some_and(|it| it.claimed.second() < self.until)
        };
        awaited(self.view, self.job.lock_waiter().filter(is_cause)?)
    }
}
