//! What the history of a job says about a due time.

use std::ops::RangeBounds;
use std::time::Duration;

use bellwether_base::english::counted;
use bellwether_base::time::{Second, Wall};
use bellwether_core::cron::civil::format_utc;
use bellwether_core::cron::duration;
use bellwether_core::job::{Catchup, Feature, Spec, Status};
use bellwether_core::run::blocked::{advice, advice_if_lost};
use bellwether_core::run::launch::{execution_id, node_name};
use bellwether_core::schedule::{AwaitedCatchup, awaited_catchup, is_node_of};
use bellwether_core::store::{
    DueTime, Ending, Execution, FinalState, FireTrigger, Hindrance, InterruptionCause, Job, Reason,
    Role, RunState, Skip, SkipReason, State,
};

use super::reply::with_cause;
use super::{Explained, WhyQuestion};
use crate::jobs::state;
use crate::jobs::stored::stored_spec;
use crate::listed;
use crate::runs::contact::unknown_since;
use crate::runs::outcomes::{self, decisive, has_succeeded, newest_runs};
use crate::runs::reason::{self, Cause};
use crate::runs::render::HistoryEntry;
use crate::types::ExecutionState;

/// How the last due time of a parent job ended before the question, as a clause.
pub(super) fn last_end(question: &WhyQuestion<'_>, parent: &Job) -> Option<String> {
    let end =
        |run: &Execution| run.run.outcome().filter(|it| it.finished.second() < question.until);
    let due = parent.due_times().find(|due| newest_runs(due).any(|run| end(run).is_some()))?;
    let ended = newest_runs(&due).filter_map(|run| Some((end(run)?, run)));
    let (ending, last) = ended.max_by_key(|(it, run)| {
        (it.end == FinalState::Succeeded, !it.is_idle(), it.finished, run.id())
    })?;
    let state = end_text(&ending);
    let at = question.show(if ending.was_tried() { ending.finished.second() } else { due.at });
    let node = |run: &Execution| node_name(question.view.state, run.id());
    // A success on one node is none of the parent, which must succeed on all of its nodes.
    let unsuccessful = newest_runs(&due).find(|run| end(run).is_none_or(|it| !it.is_done()));
    Some(match unsuccessful {
        Some(other) if ending.end == FinalState::Succeeded => {
            let what = end(other).map_or("had not ended", |it| end_text(&it));
            format!("{state} on {} at {at}, but {what} on {}", node(last), node(other))
        }
        None if question.is_paused_at(ending.finished) => {
            format!("{state} at {at}, but in a pause, when no dependent job starts")
        }
        _ => format!("{state} at {at}"),
    })
}

impl WhyQuestion<'_> {
    /// Names the due time of the parent job that has not started this job yet, and what would.
    pub(super) fn add_awaited_parent(&self, explained: &mut Explained, is_latest: bool) {
        let state = self.view.state;
        let Some(parent) = self.view.job_named(&self.job.timing.parent) else { return };
        let is_asked = is_latest || explained.slug == "parent";
        if !is_asked || self.job.facts.disabled || !state.supports(Feature::OwedWork) {
            return;
        }
        let is_meant = |due: &DueTime<'_>| {
            (is_latest || due.at < self.until) && due.finished() >= Some(self.job.created)
        };
        let Some(due) = state.awaited_due_time(parent).filter(is_meant) else { return };
        let Some((run, ending)) = due.worst() else { return };
        let parent_due = parent.due_for_children(&due);
        if state.passed_over(self.job, parent_due).is_some_and(|own| own.reruns() > 0) {
            return;
        }
        let node = node_name(state, run.id());
        let name = &parent.name;
        explained.text = format!(
            "It has not run for the due time {} of {name}, which {} on {node}. {}",
            self.show(due.at),
            end_text(&ending),
            explained.text
        );
        explained.advice = format!("To start it: {}", rerun_command(state, parent, &due));
        if parent.facts.per_node && self.view.has_failed(run.run.node) {
            explained.advice += &format!(". {}", advice_if_lost(state, run.run.node, None));
        }
    }
}

fn rerun_command(state: &State, job: &Job, due: &DueTime<'_>) -> String {
    match due.worst() {
        Some((run, _)) if due.trigger() == FireTrigger::Manual => {
            format!("bellwether rerun {}", execution_id(state, run.id()))
        }
        Some(_) | None => {
            format!("bellwether rerun {} --at {}", job.name, format_utc(due.at.wall()))
        }
    }
}

fn cause_text(due: &DueTime<'_>) -> &'static str {
    if due.trigger() == FireTrigger::Manual { "requested" } else { "due" }
}

impl<'a> WhyQuestion<'a> {
    /// The newest due time in `range` that has not succeeded, or else the newest one.
    pub(super) fn newest(&self, range: impl RangeBounds<Second>) -> Option<DueTime<'a>> {
        let mut all = self.job.due_times().filter(|due| range.contains(&due.at)).peekable();
        let first = all.peek().cloned();
        let is_settled = |due: &DueTime<'_>| !due.is_open() && due.is_done();
        let due = all.find(|due| !is_settled(due)).or(first)?;
        Some(DueTime { at: self.view.past().last_due_time(self.job, &due), ..due })
    }

    /// Explains a due time that the question did not name, so the text must.
    pub(super) fn of_latest(&self, due: &DueTime<'_>) -> Explained {
        let mut explained = self.of_due_time(due);
        let what = cause_text(due);
        let at = self.show(due.at);
        let newest = self.job.last_result().filter(|last| last.at > due.at);
        let success = newest.filter(|last| last.verdict() == Some(Status::Success));
        if let Some(finished) = success.and_then(|last| last.finished()) {
            let last = self.show(finished.second());
            let text = format!("It last succeeded at {last}. Before that, it was {what} at {at}. ");
            explained.text.insert_str(0, &text);
        } else if explained.slug != "ran" && !due.is_open() {
            explained.text.insert_str(0, &format!("It was {what} at {at}. "));
        }
        explained
    }

    /// The sentences about the failure that stands, or else about the newest due time that was
    /// missed or lost, and not rerun.
    pub(super) fn last_problem(&self) -> Option<String> {
        let failure = self.job.last_result().filter(|last| last.verdict() != Some(Status::Success));
        let miss = || self.job.due_times().find(|due| !outcomes::unaccounted(due).is_empty());
        let due = failure.or_else(miss)?;
        let due = DueTime { at: self.view.past().last_due_time(self.job, &due), ..due };
        let explained = self.of_due_time(&due);
        let end = if explained.pending.is_some() { "." } else { "" };
        let at = self.show(due.at);
        Some(format!(" It was {} at {at}. {}{end}", cause_text(&due), explained.text))
    }

    /// The due time of the question, or a manual run at that time, if it has runs.
    pub(super) fn ran(&self) -> Option<Explained> {
        let is_meant = |due: &DueTime<'_>| (self.from..self.until).contains(&due.at);
        let all = self.job.due_times().filter(|due| is_meant(due) && !due.runs.is_empty());
        // Of several, the newest one that was due says more than one by hand.
        let due = all.min_by_key(|due| due.trigger() == FireTrigger::Manual)?;
        Some(self.of_due_time(&due))
    }

    /// Explains one execution, and says so if it is not the last word on its due time.
    pub(super) fn of_execution(&self, shown: &HistoryEntry<'_>) -> Explained {
        let run = match *shown {
            HistoryEntry::Run(run) => run,
            HistoryEntry::Skip(_, wall, skip) => return self.of_skip(skip.until, wall, skip),
        };
        let mut explained = self.of_run(&run, &[]);
        explained.executions = vec![execution_id(self.view.state, run.id())];
        let role = |due: &DueTime<'_>| due.runs.iter().find(|(it, _)| it.id() == run.id()).copied();
        let found = self.job.due_times().find_map(|due| Some((role(&due)?.1, due)));
        let Some((role, due)) = found else { return explained };
        if role == Role::Superseded {
            let outcome = match due.worst() {
                Some((_, ending)) if !due.is_open() => end_text(&ending),
                _ => due.outcome().filter(|_| !due.is_open()).map_or("is still open", state_text),
            };
            let text = format!("Another run decides its due time, which {outcome}. ");
            explained.text.insert_str(0, &text);
        }
        explained.outcome = outcomes::object(self.view, self.job, &due);
        explained
    }

    fn of_due_time(&self, due: &DueTime<'_>) -> Explained {
        let mut explained = match decisive(due) {
            Some(HistoryEntry::Run(run)) => {
                self.of_run(&run, &newest_runs(due).copied().collect::<Vec<_>>())
            }
            Some(HistoryEntry::Skip(_, wall, skip)) => self.of_skip(due.at, wall, skip),
            None => self.forgotten(),
        };
        let ids = due.runs.iter().map(|(run, _)| execution_id(self.view.state, run.id()));
        explained.executions = ids.collect();
        if let Some(catchup) = self.awaited_catchup(due) {
            self.add_catchup(&mut explained, &catchup);
        } else if explained.advice.is_empty() {
            explained.advice = self.advice_after_miss(due);
        }
        explained.outcome = outcomes::object(self.view, self.job, due);
        explained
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
        awaited_catchup(
            (view.past(), view.scheduler),
            (self.job, &spec),
            due,
            &works,
            view.now.wall,
        )
    }

    /// A rerun would only be missed again, so the advice is about the node.
    fn add_catchup(&self, explained: &mut Explained, catchup: &AwaitedCatchup) {
        let state = self.view.state;
        let mut names: Vec<&str> =
            catchup.nodes.iter().filter_map(|it| state.last_name(*it)).collect();
        names.sort_unstable();
        let nodes = match names.as_slice() {
            [name] => (*name).to_owned(),
            _ if self.job.facts.per_node => format!("each of {}", listed(&names)),
            _ => format!("one of {}", listed(&names)),
        };
        explained.text += &format!(
            " It is caught up if {nodes} can work again by {}, unless a newer due time takes its \
             place.",
            self.show(catchup.until)
        );
        let drained = catchup.nodes.iter().find(|node| state.is_drained(**node));
        if let Some(name) = drained.and_then(|node| state.last_name(*node)) {
            explained.advice = format!("To end the drain: bellwether node undrain {name}");
        }
    }

    /// How the work of `due` still gets done, if it was missed.
    fn advice_after_miss(&self, due: &DueTime<'_>) -> String {
        let is_missed = !due.is_open() && due.outcome() == Some(FinalState::Missed);
        let is_current = decisive(due).is_some_and(|it| self.view.state.may_catch_up(it.group()));
        if !is_missed || !is_current {
            return String::new();
        }
        let state = self.view.state;
        let mut lacking = due.results().filter(|(_, ending)| !ending.is_done()).peekable();
        let is_bound = self.job.facts.per_node && lacking.peek().is_some();
        let node = lacking.find_map(|(it, _)| state.member(state.successor(it.run.node)));
        let Ok(spec) = stored_spec(self.job) else { return String::new() };
        if !state.members().any(|member| is_node_of(state, member, &spec)) {
            return format!("No node has its tags: bellwether job edit {}", self.job.name);
        }
        let command = rerun_command(state, self.job, due);
        match node {
            None if is_bound && due.results().any(|(_, ending)| ending.is_done()) => String::new(),
            Some(member) if is_bound && state.is_drained(member.id) => {
                format!("To repeat it: bellwether node undrain {}; {command}", member.name)
            }
            Some(_) | None => format!("To repeat it: {command}"),
        }
    }

    /// Explains `run`. `all` are the newest runs on all nodes of its due time.
    fn of_run(&self, run: &Execution, all: &[Execution]) -> Explained {
        let mut explained = match run.run.state {
            RunState::Open | RunState::Queued(_) => self.open(run),
            RunState::Ended(ending) if ending.was_tried() => self.ended(all, run, &ending),
            RunState::Ended(ending) => self.not_started(all, run, &ending),
        };
        self.add_origin(&mut explained, run);
        explained
    }

    fn not_started(&self, all: &[Execution], run: &Execution, ending: &Ending) -> Explained {
        let mut why = outcomes::reason_of(self.view, self.job, &HistoryEntry::Run(*run));
        if matches!(ending.reason, Some(Reason::Lock(_))) {
            why += &self.former_holder(ending.finished);
        }
        let slug = match ending.reason {
            Some(Reason::Overlap | Reason::AlreadyActive) => "overlap",
            Some(Reason::Hindered(cause)) => slug_of(cause),
            Some(Reason::Suspended) if self.is_paused_at(ending.finished) => "paused",
            Some(Reason::Suspended) => "disabled",
            Some(Reason::Unreachable | Reason::NodeRemoved | Reason::Forgotten) => "unreachable",
            Some(Reason::Drained) => "no_node",
            Some(Reason::Killed) => "killed",
            Some(Reason::Lock(_)) => "lock",
            _ => "too_late",
        };
        let node = node_name(self.view.state, run.id());
        let text = match all.iter().filter(|run| has_succeeded(run)).count() {
            _ if run.run.is_retry() => {
                format!("It failed at attempt {}: {why}.", run.run.attempt - 1)
            }
            0 => format!("It was claimed, but did not start: {why}."),
            1 => format!("It succeeded on one node, but did not start on {node}: {why}."),
            n => format!("It succeeded on {n} nodes, but did not start on {node}: {why}."),
        };
        Explained { decided: Some(ending.finished), ..Explained::new(slug, text) }
    }

    fn is_paused_at(&self, at: Wall) -> bool {
        let state = self.view.state;
        let is_current = state.paused().is_some_and(|pause| pause.since <= at.second());
        is_current || state.former_pause(at.second().plus(1)).is_some()
    }

    fn open(&self, run: &Execution) -> Explained {
        let shown = HistoryEntry::Run(*run);
        let node = node_name(self.view.state, run.id());
        let runs =
            matches!(shown.state(self.view), ExecutionState::Running | ExecutionState::Terminating);
        let since = self.show(shown.started_at(self.view).second());
        let is_stuck =
            self.view.has_failed(run.run.node) || self.view.state.is_unable(run.run.node);
        if run.run.state == RunState::Open && is_stuck {
            let what = self.view.state.impairment_of_stuck(run.run.node).predicate();
            let advice = advice(self.view.state, run.run.node, Some(run.id()));
            let (slug, text) = if runs {
                ("running", format!("It is open since {since}, but {node} {what}."))
            } else if unknown_since(self.view, run).is_some() {
                ("waiting", format!("It may be running since {since}, but {node} {what}."))
            } else {
                ("waiting", format!("It was claimed and waits: {node} {what}."))
            };
            return Explained { advice, ..Explained::new(slug, text) };
        }
        if runs {
            return Explained::new("running", format!("It runs since {since} on {node}."));
        }
        let mut why = reason::of_open(self.view, run).reason;
        if why.is_empty() {
            why = format!("{node} is about to start it");
        }
        let state = if run.run.is_queued() { "is queued" } else { "was claimed and waits" };
        Explained::new("waiting", format!("It {state}: {why}."))
    }

    fn ended(&self, runs: &[Execution], last: &Execution, ending: &Ending) -> Explained {
        let node = node_name(self.view.state, last.id());
        let took = duration::format(Duration::from_millis(ending.duration_ms));
        let started = self.show(ending.started.second());
        let tries = match last.run.attempt {
            1 => String::new(),
            attempt => format!(" at attempt {attempt}"),
        };
        let is_alike = |run: &&Execution| run.run.outcome().is_some_and(|it| it.end == ending.end);
        let nodes = runs.iter().filter(is_alike).count();
        let others = match nodes {
            0 | 1 => String::new(),
            2 => " and one other node".into(),
            _ => format!(" and {} other nodes", nodes - 1),
        };
        let state = end_text(ending);
        let is_reported = ending.exit_code.is_some() || ending.signal.is_some();
        let mut text = if ending.end == FinalState::Lost && is_reported {
            let how = match ending.exit_code {
                Some(code) => format!("status {code}"),
                None => "a signal".into(),
            };
            format!(
                "{node} has later reported that it ran at {started} and ended with {how} after \
                 {took}. It had been given up as lost"
            )
        } else if ending.end == FinalState::Lost {
            let lost = self.show(ending.finished.second());
            let is_known = ending.started < ending.finished;
            let since = if is_known { format!(" since {started}") } else { String::new() };
            format!("It may have run{since} on {node}{others}, and {state}{tries} at {lost}")
        } else {
            format!("It ran at {started} on {node}{others} and {state}{tries} after {took}")
        };
        let succeeded = runs.iter().filter(|run| has_succeeded(run)).count();
        if ending.end != FinalState::Succeeded && succeeded > 0 {
            let all = counted(runs.len(), "node");
            text = format!("It succeeded on {succeeded} of {all}. {text}");
        }
        let is_lost =
            |run: &&Execution| run.run.outcome().is_some_and(|it| it.end == FinalState::Lost);
        if ending.end != FinalState::Lost
            && let Some(lost) = runs.iter().find(is_lost)
        {
            let node = node_name(self.view.state, lost.id());
            text = format!("Its run on {node} was lost. {text}");
        }
        if self.view.is_still_running(last.id()) {
            let id = execution_id(self.view.state, last.id());
            let advice = format!("To end it: bellwether kill {id}");
            let text = format!("{text}: {}.", reason::STILL_RUNNING);
            return Explained { advice, ..Explained::new("ran", text) };
        }
        let Some(cause) = Cause::of_result(self.job, last) else { unreachable!("it has ended") };
        if cause.needs_output() && last.may_have_output() {
            Explained { pending: Some((cause, last.run.record)), ..Explained::new("ran", text) }
        } else {
            Explained::new("ran", with_cause(&text, &cause, Some(&[])))
        }
    }

    /// The due time was skipped.
    pub(super) fn skipped(&self) -> Option<Explained> {
        let due = self.due()?;
        let covers = |skip: &Skip| skip.parent.is_none() && skip.first <= due && due <= skip.until;
        let mut skips = self.job.skips().filter(|(.., skip)| covers(skip));
        let entry = skips.next()?;
        if self.job.was_rerun(due) {
            let mut explained = self.of_skip(due, entry.1, &entry.2);
            explained.text += " It was rerun later, but that run is no longer kept.";
            return Some(explained);
        }
        Some(self.of_due_time(&DueTime { at: due, count: 1, skip: Some(entry), runs: Vec::new() }))
    }

    /// Explains the due time `due` of a skip that was recorded at `wall`.
    pub(super) fn of_skip(&self, due: Second, wall: Wall, skip: &Skip) -> Explained {
        let mut clause = reason::of_skip(skip.reason).into_owned();
        if let Some(node) = skip.node.and_then(|node| self.view.state.last_name(node)) {
            clause += &format!(" ({node})");
        }
        let (slug, text) = match skip.reason {
            SkipReason::WindowPassed => self.interrupted(due, wall),
            SkipReason::Overlap => ("overlap", format!("It was not started: {clause}.")),
            SkipReason::Hindered(cause) => {
                (slug_of(cause), format!("It was not started: {clause}."))
            }
            SkipReason::NoNode | SkipReason::Drained => {
                ("no_node", format!("It was not started: {clause}."))
            }
            SkipReason::Unreachable => ("unreachable", format!("It was not started: {clause}.")),
            SkipReason::Lock(_) => {
                ("lock", format!("It was not started: {clause}{}.", self.former_holder(wall)))
            }
            SkipReason::Lost => ("lost", format!("It may have run: {clause}.")),
            SkipReason::DeadlinePassed
            | SkipReason::Unable(_)
            | SkipReason::Backlog
            | SkipReason::Withdrawn => ("too_late", format!("It was not started: {clause}.")),
        };
        let advice = match skip.reason {
            SkipReason::WindowPassed => self.catchup_advice(due, wall),
            SkipReason::Overlap => "With concurrency = queue, it would have waited.".into(),
            SkipReason::NoNode | SkipReason::Drained => {
                state::advice_without_node(self.view, self.job)
            }
            _ => String::new(),
        };
        Explained { decided: Some(wall), advice, ..Explained::new(slug, text) }
    }

    /// Why a due time was decided so late that it could no longer be caught up.
    fn interrupted(&self, due: Second, decided: Wall) -> (&'static str, String) {
        let covers = |from: Wall, until: Wall| from.second() <= due && due <= until.second();
        let mut all = self.view.state.interruptions();
        // A new leader adds that the disk was full to the time without a leader.
        let found = all.rfind(|one| {
            covers(one.from, one.until) && !matches!(one.cause, InterruptionCause::Pause(_))
        });
        let Some(found) = found else {
            let at = self.show(decided.second());
            return ("too_late", format!("It was decided only at {at}, too late to be caught up."));
        };
        let from = self.show(found.from.second());
        let until = self.show(found.until.second());
        match &found.cause {
            InterruptionCause::NoLeader(node) => {
                let node = self.view.state.member(*node).map_or("a server", |node| &node.name);
                let text = format!(
                    "No server led the cluster: its last record before is from {from}, and {node} \
                     took over at {until}."
                );
                ("no_leader", text)
            }
            InterruptionCause::DiskFull => {
                ("disk_full", format!("The disk of a server was full from {from} to {until}."))
            }
            InterruptionCause::ClockJump | InterruptionCause::Pause(_) => {
                let text = format!(
                    "The leader's clock went from {from} to {until} at once: its machine slept, or \
                     the clock was set."
                );
                ("clock", text)
            }
        }
    }

    /// What would have made the job run although it was late.
    fn catchup_advice(&self, due: Second, decided: Wall) -> String {
        let Ok(spec) = Spec::from_bytes(&self.job.spec) else { return String::new() };
        let late = Duration::from_secs((decided.second() - due).unsigned_abs());
        let schedule = self.view.past().schedule(&self.job.timing);
        let next = schedule.and_then(|(it, zone)| it.next_after(due, &self.traits(&zone)));
        let is_newest = next.is_none_or(|next| next > decided.second());
        match spec.catchup {
            Catchup::Skip | Catchup::Latest if !is_newest => format!(
                "With catchup = all and a catchup_window of {}, it would have run later.",
                duration::format(late)
            ),
            Catchup::Skip => "With catchup = latest, it would have run later.".into(),
            Catchup::All if spec.catchup_window.is_none_or(|window| late <= window) => {
                format!("Its catchup_max allows only the newest {} to run.", spec.catchup_max)
            }
            Catchup::Latest | Catchup::All => {
                format!("It was {} late, which exceeds its catchup_window.", duration::format(late))
            }
        }
    }
}

fn slug_of(cause: Hindrance) -> &'static str {
    match cause {
        Hindrance::PartialParent => "parent",
        Hindrance::Pause => "paused",
        Hindrance::Rerun
        | Hindrance::CaughtUp
        | Hindrance::StuckRun
        | Hindrance::DeletedJob
        | Hindrance::Unreplaced
        | Hindrance::Edit
        | Hindrance::Limit => "overlap",
    }
}

fn end_text(ending: &Ending) -> &'static str {
    if ending.is_idle() { "had nothing to do" } else { state_text(ending.end) }
}

fn state_text(end: FinalState) -> &'static str {
    match end {
        FinalState::Succeeded => "succeeded",
        FinalState::Failed => "failed",
        FinalState::Killed => "was killed",
        FinalState::TimedOut => "timed out",
        FinalState::Lost => "was lost",
        FinalState::Skipped | FinalState::Missed => "did not start",
    }
}
