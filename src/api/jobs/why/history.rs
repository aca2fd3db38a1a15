//! What the history of a job says about a due time.

use std::cmp::Reverse;
use std::ops::RangeBounds;
use std::time::Duration;

use bellwether_base::time::{Second, Wall};
use bellwether_cron::civil::format_utc;
use bellwether_cron::one_off_time;
use bellwether_job::Catchup;
use bellwether_job::callback::is_callback;
use bellwether_job::fields::params::ParamValues;
use bellwether_job::{Lock, Spec, Status, ValidJob};
use bellwether_scheduler::run::blocked::{advice, blocks_runs};
use bellwether_scheduler::run::launch::{execution_id, node_name};
use bellwether_scheduler::schedule::{AwaitedCatchup, NO_END, awaited_catchup, is_node_of};
use bellwether_scheduler::store::{
    Closure, DueTime, Ending, Execution, FinalState, FireTrigger, Hindrance, Incident,
    InterruptionCause, Job, Overlap, Reason, Removed, Role, RunState, Skip, SkipReason, WorkValues,
};

use super::WhyQuestion;
use super::explanation::{
    Account, Act, CatchupLimit, Ended, Event, Holder, LaterEvent, Note, Outage, ParentEnd,
    ParentResult, Remedy, RunResult, Skipped, Unstarted,
};
use crate::jobs::read::state;
use crate::jobs::stored::stored_spec;
use crate::runs::activity::OpenRun;
use crate::runs::dropped;
use crate::runs::holders::holder_name;
use crate::runs::outcomes::{self, decisive, has_succeeded, newest_runs};
use crate::runs::render::HistoryEntry;
use crate::runs::rerun::remedies::{self, NextStep};
use crate::types::HostState;
use bellwether_api_types::execution::{values_of_dropped, work_values};
use bellwether_api_types::reason::Cause;

/// Most jobs of a lock, and most runs of each, that are searched for a former holder.
const SEARCHED_MAX: usize = 200;

fn is_ended_and_done(due: &DueTime<'_>) -> bool {
    !due.is_open() && due.is_done()
}

fn is_manual(due: &DueTime<'_>) -> bool {
    due.trigger() == FireTrigger::Manual
}

impl<'a> WhyQuestion<'a> {
    /// The newest due time in `range` that has not succeeded, or else the newest one.
    pub(super) fn newest(&self, range: impl RangeBounds<Second>) -> Option<DueTime<'a>> {
        let mut all = self.job.due_times().filter(|due| range.contains(&due.at)).peekable();
        let first = all.peek().cloned();
        let due = all.find(|due| !is_ended_and_done(due)).or(first)?;
        Some(DueTime { at: self.view.past().last_due_time(self.job, &due), ..due })
    }

    /// Explains a due time that the question did not name, so the text must.
    pub(super) fn of_latest(&self, due: &DueTime<'_>) -> Account {
        let mut account = self.of_due_time(due);
        let at = due.at;
        let is_manual = is_manual(due);
        let newest = self.job.last_result().filter(|last| last.at > due.at);
        let success = newest.filter(|last| last.verdict() == Some(Status::Success));
        if let Some(success) = success.and_then(|last| last.finished()).map(Wall::second) {
            account.notes.insert(0, Note::EarlierDue { at, is_manual, success });
            // The hosts of that due time would be taken for the present state.
            account.progress = None;
        } else if !matches!(account.event, Event::Ended(_)) && !due.is_open() {
            account.notes.insert(0, Note::Due { at, is_manual });
        } else if due.worst().is_some_and(|(_, ending)| ending.is_idle()) {
            account.notes.push(Note::LastSuccess(self.job.counts().last_success.map(Wall::second)));
        }
        account
    }

    /// The due time that a question without a time is about: the newest one without a success.
    /// If a success has followed that, work that is still undone says more.
    pub(super) fn most_telling(&self) -> Option<DueTime<'a>> {
        // A time from which a callback was moved without an incident no longer matters.
        if is_callback(&self.job.spec)
            && !self.job.has_open_fire()
            && self.job.incidents().open().is_empty()
        {
            let last = self.job.due_times().next();
            return last.filter(|due| due.is_done() || !self.job.is_postponed_from(due.at));
        }
        let newest = self.newest(..).filter(|due| !self.is_postponed(due));
        if self.job.has_open_fire()
            || self.job.due_times().next().is_some_and(|it| !is_ended_and_done(&it))
        {
            return newest;
        }
        self.last_undone().or(newest)
    }

    /// Whether `due` is the missed time of a one-off job that has got a later one.
    fn is_postponed(&self, due: &DueTime<'_>) -> bool {
        let incidents = self.job.incidents().all().filter(|it| it.due.contains(due.at));
        let mut ends = incidents.filter_map(|incident| incident.end.as_ref());
        ends.any(|end| end.closure == Closure::Gone(Removed::Time))
    }

    /// The last due time of the newest open incident of the worst kind.
    fn last_undone(&self) -> Option<DueTime<'a>> {
        let open = self.job.incidents().open().iter();
        self.last_of(open.max_by_key(|it| (Reverse(it.kind), it.last.record))?)
    }

    fn last_of(&self, incident: &Incident) -> Option<DueTime<'a>> {
        if let HistoryEntry::Run(run) = state::last_entry(self.job, incident)? {
            let due = dropped::due_time_of(self.job, &run);
            if !due.is_done() {
                return Some(due);
            }
        }
        let due = self.newest(incident.due.first..=incident.due.last)?;
        if due.is_done() { None } else { Some(due) }
    }

    /// The due time of the question, if only an incident still has its run.
    pub(super) fn kept_by_incident(&self) -> Option<Account> {
        let is_meant = |it: &&Incident| (self.from..self.until).contains(&it.last.due);
        let run = self.job.incidents().all().rfind(is_meant)?.last.execution()?;
        Some(self.of_due_time(&dropped::due_time_of(self.job, &run)))
    }

    /// What a deleted job of the same name has done at the only due time of this one.
    pub(super) fn ran_before(&self) -> Option<Account> {
        if self.view.scheduler.next_due(self.job, self.view.now).is_some() {
            return None;
        }
        let (schedule, zone) = self.view.past().schedule(&self.job.timing)?;
        let is_own = |due: &DueTime<'_>| {
            !due.runs.is_empty() && self.about(due.at, 1).due_by(&schedule, &zone).is_some()
        };
        let deleted = self.view.deleted_named(&self.job.name);
        let (job, due) =
            deleted.filter_map(|it| Some((it, it.due_times().find(is_own)?))).last()?;
        let mut account = Self { job, ..*self }.of_due_time(&due);
        account.notes = vec![Note::StoredAgain(due.at)];
        account.remedy = None;
        Some(account)
    }

    /// Who has acknowledged `due` and why, as long as its incident is kept.
    fn acknowledgement(&self, due: &DueTime<'_>) -> Option<LaterEvent> {
        if due.is_open() || due.is_done() {
            return None;
        }
        let values = match due.first_execution() {
            Some(run) => work_values(self.job, run),
            None => WorkValues::Defaults,
        };
        let is_of_schedule = values == WorkValues::Defaults;
        if is_of_schedule && !self.job.is_acknowledged(due) {
            return None;
        }
        for incident in self.job.incidents().all().rev() {
            if incident.values != values || !incident.due.contains(due.at) {
                continue;
            }
            if let Some(end) = &incident.end
                && let Closure::Acknowledged { author, reason } = &end.closure
            {
                let by = Act { at: end.at.second(), actor: author.to_string() };
                return Some(LaterEvent::Acknowledged(Some(by), reason.to_string()));
            }
            if !is_of_schedule {
                return None;
            }
        }
        if is_of_schedule { Some(LaterEvent::Acknowledged(None, String::new())) } else { None }
    }

    /// What is still undone.
    pub(super) fn last_problem(&self) -> Option<Account> {
        let due = self.last_undone()?;
        let mut account = self.of_due_time(&due);
        account.notes.insert(0, Note::Due { at: due.at, is_manual: is_manual(&due) });
        Some(account)
    }

    /// The attempt whose retry `due` waits for.
    pub(super) fn failed_attempt(&self, due: &DueTime<'_>) -> Option<Account> {
        let HistoryEntry::Run(retry) = decisive(due)? else { return None };
        if retry.run.outcome().is_some() || !retry.run.is_retry() {
            return None;
        }
        let failed = self.job.attempt_before(retry.id())?;
        Some(self.of_run(&failed, &[]).event.into())
    }

    /// A node on which the open `due` has already failed.
    pub(super) fn failed_host(&self, due: &DueTime<'_>) -> Option<Account> {
        if !due.is_open() {
            return None;
        }
        let unfinished = self.job.unfinished_nodes(due);
        let mut runs = self.job.hosts_of(due).into_values();
        let failed = runs.find(|it| {
            HostState::of(it) == HostState::Failed && !unfinished.contains(&it.run.node)
        })?;
        Some(self.of_run(&failed, &[]).event.into())
    }

    /// The due time of the question, or a manual run at that time, if it has runs.
    pub(super) fn ran(&self) -> Option<Account> {
        let is_meant = |due: &DueTime<'_>| (self.from..self.until).contains(&due.at);
        let all = self.job.due_times().filter(|due| is_meant(due) && !due.runs.is_empty());
        // Of several, the newest one that was due says more than one by hand.
        Some(self.of_due_time(&all.min_by_key(is_manual)?))
    }

    /// Explains one execution, and says so if it is not the last word on its due time.
    pub(super) fn of_execution(&self, shown: &HistoryEntry<'_>) -> Account {
        let run = match *shown {
            HistoryEntry::Run(run) => run,
            HistoryEntry::Skip(_, wall, skip) => return self.of_skip(skip.until, wall, skip),
        };
        let mut account = self.of_run(&run, &[]);
        account.executions = vec![execution_id(self.view.state, run.id())];
        account.later = self.acknowledgement(&dropped::due_time_of(self.job, &run));
        let role =
            |due: &DueTime<'_>| due.runs.iter().find(|it| it.execution.id() == run.id()).copied();
        let found = self.job.due_times().find_map(|due| Some((role(&due)?.role, due)));
        let Some((role, due)) = found else { return account };
        if role == Role::Superseded {
            let is_idle = due.worst().is_some_and(|(_, ending)| ending.is_idle());
            let end = if due.is_open() { None } else { due.outcome() };
            account.notes.insert(0, Note::Superseded(end.map(|end| RunResult { end, is_idle })));
        }
        account.outcome = outcomes::object(self.view, self.job, &due);
        account.progress = self.view.progress(self.job, &due);
        account
    }

    fn of_due_time(&self, due: &DueTime<'_>) -> Account {
        // The run that has had a process for the longest says more than one that waits.
        let open = newest_runs(due).filter(|it| it.run.is_open());
        let running = open.filter_map(|it| Some((self.view.running_since(it)?, *it)));
        let longest = running.min_by_key(|(since, _)| *since).map(|(_, it)| HistoryEntry::Run(it));
        let mut account = match longest.or_else(|| decisive(due)) {
            Some(HistoryEntry::Run(run)) => {
                self.of_run(&run, &newest_runs(due).copied().collect::<Vec<_>>())
            }
            Some(HistoryEntry::Skip(_, wall, skip)) => self.of_skip(due.at, wall, skip),
            None => self.forgotten(),
        };
        let ids = due.executions().map(|run| execution_id(self.view.state, run.id()));
        account.executions = ids.collect();
        if let Some(acknowledged) = self.acknowledgement(due) {
            account.later = Some(acknowledged);
        } else if let Some(catchup) = self.awaited_catchup(due) {
            self.add_catchup(&mut account, &catchup);
        } else if account.remedy.is_none() {
            account.remedy = self.remedy_after_miss(due).or_else(|| self.remedy_after_kill(due));
        }
        account.outcome = outcomes::object(self.view, self.job, due);
        account.progress = self.view.progress(self.job, due);
        account
    }

    fn awaited_catchup(&self, due: &DueTime<'_>) -> Option<AwaitedCatchup> {
        let view = self.view;
        if due.is_open() || due.outcome() != Some(FinalState::Missed) {
            return None;
        }
        let spec = stored_spec(self.job).ok()?;
        let can_start = |node| match view.leads {
            Some(leads) => leads.dispatch.can_start(node),
            None => !view.impairment(node).is_some_and(|it| it.stops_runs()),
        };
        let works = |node| !view.state.is_drained(node) && can_start(node);
        awaited_catchup(view.past(), view.scheduler, self.job, &spec, due, &works, view.now.wall)
    }

    /// A rerun would only be missed again, so the remedy is about the node.
    fn add_catchup(&self, account: &mut Account, catchup: &AwaitedCatchup) {
        let state = self.view.state;
        let names = catchup.nodes.iter().filter_map(|it| state.last_name(*it));
        let mut nodes: Vec<String> = names.map(str::to_owned).collect();
        nodes.sort_unstable();
        let needs_each = self.job.facts.per_node;
        let until = if catchup.until == NO_END { None } else { Some(catchup.until) };
        account.later = Some(LaterEvent::AwaitedCatchup { nodes, needs_each, until });
        let drained = catchup.nodes.iter().find(|node| state.is_drained(**node));
        if let Some(name) = drained.and_then(|node| state.last_name(*node)) {
            account.remedy = Some(Remedy::Undrain(name.into()));
        }
    }

    /// How the work of `due` still gets done, if it was missed.
    fn remedy_after_miss(&self, due: &DueTime<'_>) -> Option<Remedy> {
        let state = self.view.state;
        let is_missed = !due.is_open() && due.outcome() == Some(FinalState::Missed);
        if !is_missed || !state.may_catch_up(decisive(due)?.group()) {
            return None;
        }
        let spec = stored_spec(self.job).ok()?;
        if !state.members().any(|member| is_node_of(state, member, &spec)) {
            return Some(Remedy::EditTags(self.job.name.to_string()));
        }
        match remedies::of_due_time(self.view, self.job, due)? {
            NextStep::Rerun(command) => Some(Remedy::Rerun(command)),
            NextStep::Undrain(node) => Some(Remedy::Undrain(node)),
        }
    }

    /// How the work of `due` still gets done, if its kill makes the job late.
    fn remedy_after_kill(&self, due: &DueTime<'_>) -> Option<Remedy> {
        let run = remedies::killed_run(self.view, self.job, due)?;
        Some(Remedy::RerunOrAcknowledge { run, job: self.job.name.to_string() })
    }

    /// Explains `run`. `all` are the newest runs on all nodes of its due time.
    fn of_run(&self, run: &Execution, all: &[Execution]) -> Account {
        let result = run.run.outcome().zip(Cause::of_result(self.view.state, self.job, run));
        let mut account = match result {
            Some((ending, cause)) if ending.was_tried() => self.ended(all, run, ending, cause),
            Some((ending, cause)) => self.unstarted(all, run, ending, cause),
            None => self.open(run),
        };
        if run.trigger == FireTrigger::Rerun {
            account.notes.extend(run.due.map(Note::RerunOf));
        }
        if let Some(version) = self.view.state.version_of(self.job, run.id())
            && self.was_changed_since(version)
        {
            account.notes.push(Note::OlderVersion(version));
        }
        if let Some(inputs) = self.job.inputs(run.group).filter(|it| !it.params().is_empty()) {
            account.notes.push(Note::Params(ParamValues(inputs.params().clone())));
        } else if let Some(WorkValues::Other(values)) = values_of_dropped(self.job, run) {
            account.notes.push(Note::Params(ParamValues((**values).clone())));
        }
        account
    }

    fn open(&self, execution: &Execution) -> Account {
        let view = self.view;
        let Some(run) = OpenRun::of(view, execution) else { return self.forgotten() };
        let id = execution.id();
        let has_failed = |node| view.has_failed(node) && view.can_judge_nodes();
        let is_blocked = blocks_runs(view.state, id.node, &has_failed);
        let mut remedy = None;
        // Giving up such a run would only keep the next node from starting it.
        let is_bound = execution.run.state.is_admitted() && !view.state.awaits_any_node(id);
        if is_bound && is_blocked && !view.is_absence_expected(id.node) {
            remedy = Some(Remedy::AboutNode(advice(view.state, id.node, Some(id))));
        }
        let node = node_name(view.state, id).into_owned();
        Account { remedy, ..Event::Open { run, node, awaited: run.reason(view) }.into() }
    }

    fn unstarted(
        &self,
        all: &[Execution],
        run: &Execution,
        ending: Ending,
        cause: Cause,
    ) -> Account {
        let lacks_lock = matches!(ending.reason, Some(Reason::Lock(_)));
        let event = Event::Unstarted(Unstarted {
            reason: ending.reason,
            cause,
            is_in_pause: self.is_paused_at(ending.finished),
            holder: if lacks_lock { self.former_holder(ending.finished) } else { None },
            node: node_name(self.view.state, run.id()).into_owned(),
            attempt: run.run.attempt,
            succeeded: all.iter().filter(|run| has_succeeded(run)).count(),
        });
        Account { decided: Some(ending.finished), ..event.into() }
    }

    fn ended(&self, all: &[Execution], run: &Execution, ending: Ending, cause: Cause) -> Account {
        let state = self.view.state;
        let ended_as = |end: FinalState| {
            all.iter().filter(move |run| run.run.outcome().is_some_and(|it| it.end == end))
        };
        let lost =
            if ending.end == FinalState::Lost { None } else { ended_as(FinalState::Lost).next() };
        let is_still_running = self.view.is_still_running(run.id());
        let is_read = (cause.needs_output() || cause.has_last_line()) && run.may_have_output();
        let event = Event::Ended(Box::new(Ended {
            ending,
            cause,
            output: is_read.then_some(run.run.record),
            node: node_name(state, run.id()).into_owned(),
            attempt: run.run.attempt,
            nodes: all.len(),
            alike: ended_as(ending.end).filter(|other| other.group == run.group).count(),
            succeeded: ended_as(FinalState::Succeeded).count(),
            lost_on: lost.map(|lost| node_name(state, lost.id()).into_owned()),
            is_still_running,
        }));
        let remedy = is_still_running.then(|| Remedy::Kill(execution_id(state, run.id())));
        Account { remedy, ..event.into() }
    }

    fn is_paused_at(&self, at: Wall) -> bool {
        let state = self.view.state;
        let is_current = state.paused().is_some_and(|pause| pause.since <= at.second());
        is_current || state.former_pause(at.second().plus(1)).is_some()
    }

    /// A run that had the job's lock at `at`.
    fn former_holder(&self, at: Wall) -> Option<Holder> {
        let lock = Lock::of(&self.job.spec)?;
        let held = |execution: &Execution| match execution.run.state {
            state if state.is_admitted() => execution.recorded_start() <= at,
            RunState::Ended(ending) => {
                ending.was_tried() && (ending.started..=ending.finished).contains(&at)
            }
            RunState::Open | RunState::Queued(_) => false,
        };
        for job in self.view.state.jobs_with_lock(&lock.name).take(SEARCHED_MAX) {
            if let Some(run) = job.newest_executions().take(SEARCHED_MAX).find(held) {
                let name = holder_name(self.view, Some(job), run.id());
                return Some(Holder { lock: lock.name.to_string(), name });
            }
        }
        None
    }

    /// The due time was skipped.
    pub(super) fn skipped(&self) -> Option<Account> {
        let due = self.due()?;
        let covers = |skip: &Skip| skip.parent.is_none() && skip.first <= due && due <= skip.until;
        let mut skips = self.job.skips().filter(|entry| covers(&entry.skip));
        let entry = skips.next()?;
        if self.job.was_rerun(due) {
            let later = Some(LaterEvent::ForgottenRerun);
            return Some(Account { later, ..self.of_skip(due, entry.wall, &entry.skip) });
        }
        Some(self.of_due_time(&DueTime { at: due, count: 1, skip: Some(entry), runs: Vec::new() }))
    }

    /// Explains the due time `due` of a skip that was recorded at `wall`.
    fn of_skip(&self, due: Second, wall: Wall, skip: &Skip) -> Account {
        let node = match skip.reason {
            SkipReason::FullNode(node, _) => Some(node),
            _ => skip.node,
        };
        let node = node.and_then(|node| self.view.state.last_name(node)).map(str::to_owned);
        let mut skipped = Skipped { reason: skip.reason, node, holder: None, full_queue: None };
        let mut remedy = None;
        match (skip.reason, self.job.facts.overlap) {
            (SkipReason::WindowPassed | SkipReason::Paused, _) => {
                let later = self.catchup_limit(due, wall).map(LaterEvent::NotCaughtUp);
                return Account {
                    decided: Some(wall),
                    later,
                    ..self.interrupted(due, wall).into()
                };
            }
            (SkipReason::Overlap, Overlap::Queue(max)) if self.job.updated.second() < due => {
                skipped.full_queue = Some(max);
            }
            (SkipReason::Lost, _) if one_off_time(&self.job.timing.schedule) == Some(due) => {
                let command =
                    format!("bellwether rerun {} --at {}", self.job.name, format_utc(due.wall()));
                remedy = Some(Remedy::RunLate(command));
            }
            (SkipReason::Lock(_), _) => skipped.holder = self.former_holder(wall),
            (SkipReason::NoNode | SkipReason::Drained, _) => {
                remedy = state::advice_without_node(self.view, self.job).map(Remedy::AboutNode);
            }
            _ => {}
        }
        Account { decided: Some(wall), remedy, ..Event::Skipped(skipped).into() }
    }

    /// Which key kept `due` from being caught up; `None` if the job was changed since.
    fn catchup_limit(&self, due: Second, decided: Wall) -> Option<CatchupLimit> {
        if self.job.updated > decided {
            return None;
        }
        let spec = stored_spec(self.job).ok()?;
        let late = Duration::from_secs((decided.second() - due).unsigned_abs());
        let schedule = self.view.past().schedule(&self.job.timing);
        let next = schedule.and_then(|(it, zone)| it.next_after(due, &self.traits(&zone)));
        let is_newest = next.is_none_or(|next| next > decided.second());
        Some(match spec.catchup {
            Catchup::Skip => CatchupLimit::Skip,
            Catchup::Latest if !is_newest => CatchupLimit::Latest,
            Catchup::All if spec.catchup_window.is_none_or(|window| late <= window) => {
                CatchupLimit::Max(spec.catchup_max)
            }
            Catchup::Latest | Catchup::All => CatchupLimit::Window(late),
        })
    }

    /// Why a due time was decided so late that it could no longer be caught up.
    fn interrupted(&self, due: Second, decided: Wall) -> Event {
        if self.view.state.former_deferral(due).is_some()
            && let Some(pause) = self.was_paused(due)
        {
            return pause;
        }
        let covers = |from: Wall, until: Wall| from.second() <= due && due <= until.second();
        let mut all = self.view.state.interruptions();
        // A new leader adds that the disk was full to the time without a leader.
        let found = all.rfind(|one| {
            let is_pause =
                matches!(one.cause, InterruptionCause::Pause(_) | InterruptionCause::Deferral(_));
            covers(one.from, one.until) && !is_pause
        });
        let Some(found) = found else {
            return self.was_paused(due).unwrap_or(Event::DecidedLate(decided.second()));
        };
        let cause = match &found.cause {
            InterruptionCause::NoLeader(node) => {
                let state = self.view.state;
                match state.member(*node).map(|node| node.name.clone()) {
                    Some(name) if state.is_only_server(*node) => Outage::Stopped(name),
                    name => Outage::NoLeader(name),
                }
            }
            InterruptionCause::DiskFull => Outage::DiskFull,
            InterruptionCause::ClockJump
            | InterruptionCause::Pause(_)
            | InterruptionCause::Deferral(_) => Outage::Clock,
        };
        Event::Interrupted { cause, from: found.from.second(), until: found.until.second() }
    }

    /// Whether the job differs from its `version` by more than a suspension, as far as is known.
    fn was_changed_since(&self, version: u64) -> bool {
        if version == self.job.version {
            return false;
        }
        let versions = self.view.state.versions(self.job);
        let former = versions.iter().find(|it| it.number == version);
        let Some(Ok(former)) = former.map(|it| Spec::from_bytes(&it.spec)) else { return true };
        let Ok(current) = Spec::from_bytes(&self.job.spec) else { return true };
        *ValidJob::rolled_back(former, Some(&current), self.view.now.wall).spec() != current
    }

    /// How the last due time of the job `parent` ended before the question.
    pub(super) fn parent_end(&self, parent: &str) -> ParentEnd {
        let last = match self.view.job_named(parent) {
            Some(job) => self.last_result_of(job).unwrap_or(ParentResult::None),
            None if self.view.scope.is_limited() => ParentResult::Hidden,
            None => ParentResult::None,
        };
        ParentEnd { parent: parent.into(), starts_on: self.job.parent_on(), last }
    }

    fn last_result_of(&self, parent: &Job) -> Option<ParentResult> {
        let end =
            |run: &Execution| run.run.outcome().filter(|it| it.finished.second() < self.until);
        let due = parent.due_times().find(|due| newest_runs(due).any(|run| end(run).is_some()))?;
        let ended = newest_runs(&due).filter_map(|run| Some((end(run)?, run)));
        let (ending, last) = ended.max_by_key(|(it, run)| {
            (it.end == FinalState::Succeeded, !it.is_idle(), it.finished, run.id())
        })?;
        let at = if ending.was_tried() { ending.finished.second() } else { due.at };
        let node = |run: &Execution| node_name(self.view.state, run.id()).into_owned();
        let unsuccessful = newest_runs(&due).find(|run| end(run).is_none_or(|it| !it.is_done()));
        if ending.end == FinalState::Succeeded
            && let Some(other) = unsuccessful
        {
            let result = end(other).map(Into::into);
            return Some(ParentResult::Partial {
                node: node(last),
                at,
                other: node(other),
                result,
            });
        }
        // Only a pause that does not defer has cost a dependent job its run.
        let mut reasons = self.job.skips().map(|entry| entry.skip.reason);
        let is_in_pause = unsuccessful.is_none()
            && self.is_paused_at(ending.finished)
            && reasons.any(|reason| reason == SkipReason::Hindered(Hindrance::Pause));
        let was_disabled = ending.end == FinalState::Succeeded
            && self.about(at, 1).in_force().is_some_and(|valid| valid.disabled);
        Some(ParentResult::Ended { result: ending.into(), at, is_in_pause, was_disabled })
    }
}
