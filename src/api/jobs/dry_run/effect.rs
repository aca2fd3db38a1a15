//! Says what a record would do to the present state.
//!
//! Dry runs have this, so the dialogs of the dashboard and `--dry-run` show the same. It lists only
//! what is wide or cannot be undone: a change without a consequence needs no confirmation. No text
//! begins with a name, because clients turn it into a sentence.

use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::english::counted;
use bellwether_base::ident::{JobId, NodeId, RunId};
use bellwether_base::text::abridged;
use bellwether_base::time::Second;
use bellwether_job::ParentOn;
use bellwether_scheduler::audit::changes;
use bellwether_scheduler::run::launch::{execution_id, node_name};
use bellwether_scheduler::store::{
    Claim, DELETED_KEEP, DueTime, Execution, FinalState, Fire, FireTrigger, Job, Member, Newcomer,
    Operation, Overlap, ParentResult, Queue, Record, Servers,
};

use super::outlook::{Fate, Need, Outlook, need_of};
use crate::cluster::voters::name_of;
use crate::jobs::control::trigger::replaced_time;
use crate::jobs::deferred::pause_defers;
use crate::jobs::read::stage::{Basis, OneOff};
use crate::runs::activity::{Activity, OpenRun, Wait};
use crate::runs::holders::{HIDDEN, job_of};
use crate::types::{Consequence, ConsequenceKind as Kind, Effect};
use crate::{ApiView, ChangeRequest};

/// Most jobs or nodes that one consequence names.
const NAMED_MAX: usize = 10;
/// Most jobs that are examined for one consequence.
const EXAMINED_MAX: usize = 1_000;

/// What `change` would do.
pub(super) fn of(view: &ApiView<'_>, change: &ChangeRequest) -> Effect {
    let mut effect = Effect::default();
    let stored = change.lock.job(view.state);
    if let Some(put) = change.record.job_put() {
        effect.changes = changes(stored.map_or(&[], |job| &job.spec), &put.spec);
    }
    let mut found = Consequences::default();
    match (&change.record, stored) {
        (Record::Claim(claim), Some(job)) => found.start(view, job, claim),
        (Record::JobDelete { kill, .. }, Some(job)) => found.delete(view, job, *kill),
        (Record::Finished(finished), _) => found.give_up(view, &[finished.run]),
        (Record::Config(servers), _) => found.change_voters(view, servers),
        (Record::Operation(Operation::Kill(run)), _) => found.kill(view, *run),
        (Record::Operation(Operation::Remove(node)), _) => {
            let open = view.state.open_runs().map(|(run, _)| run);
            let own = open.filter(|run| run.node == *node);
            let (staying, ending): (Vec<_>, Vec<_>) =
                own.partition(|run| view.state.awaits_any_node(*run));
            found.give_up(view, &ending);
            found.count_runs(staying.len(), "queued run", "will wait for another node");
            found.delete_files(view, *node);
            found.release_children(view, &ending);
            found.abandon_jobs(view, *node);
        }
        (Record::Operation(Operation::Pause(_)), _) => found.pause(view, None, false),
        (Record::Operation(Operation::PauseUntil(_, end)), _) => {
            found.pause(view, Some(*end), false);
        }
        (Record::Operation(Operation::PauseSkipping(_, end)), _) => found.pause(view, *end, true),
        (Record::Operation(Operation::Drain(node, true)), _) => found.drain(view, *node, None),
        (Record::Operation(Operation::DrainUntil(node, end)), _) => {
            found.drain(view, *node, Some(*end));
        }
        _ => {}
    }
    effect.consequences = found.0;
    effect
}

/// Says which jobs a pause would keep from following the open runs; `None` if there are none.
pub(crate) fn children_in_pause(view: &ApiView<'_>) -> Option<String> {
    let open: BTreeSet<JobId> = view.state.open_runs().map(|(_, job)| job).collect();
    let parents = open.into_iter().filter_map(|job| view.job(job)).collect();
    let names = followers(view, parents)?;
    if pause_defers(view.state) {
        return Some(format!("the runs of {names} will wait for the end of the pause"));
    }
    Some(format!("a success within the pause does not start {names}"))
}

/// Why the rerun `claim` may do work that has been done already.
pub(crate) fn why_twice(view: &ApiView<'_>, job: &Job, claim: &Claim) -> Option<String> {
    let mut found = Consequences::default();
    found.repeat(view, job, claim);
    Some(found.0.first()?.text.raw().to_owned())
}

/// The consequences of a change that were found so far.
#[derive(Default)]
struct Consequences(Vec<Consequence>);

impl Consequences {
    fn add(&mut self, kind: Kind, text: impl Into<String>) {
        self.0.push(Consequence { kind: kind.into(), text: text.into().into(), hint: false });
    }

    fn start(&mut self, view: &ApiView<'_>, job: &Job, claim: &Claim) {
        // A rerun has a drained node only to record it as missed.
        let mut nodes = claim.targets.clone();
        nodes.retain(|node| !view.state.is_drained(*node));
        if claim.trigger == FireTrigger::Rerun {
            self.repeat(view, job, claim);
        } else if view.state.kind_of(claim).is_current() || job.facts.overlap == Overlap::Allow {
            let runs = view.state.replaced_runs(job, None, &claim.targets);
            let mut replaced = BTreeSet::from_iter(runs.queued.into_iter().chain(runs.active));
            let newcomer = Newcomer::of(claim.trigger, &claim.inputs);
            let is_target = |node| claim.targets.contains(&node);
            replaced.extend(view.state.yielding_retries(job, &newcomer, &is_target));
            self.count_runs(replaced.len(), "open run", "will be replaced");
            let others = job.open_runs().filter(|run| !replaced.contains(run)).count();
            self.count_runs(others, "earlier run", "will go on as well");
            let mut retries =
                job.owed_retries().chain(job.queued_runs().filter(|it| it.attempt > 1));
            if let Some(run) = retries.find(|run| !replaced.contains(run))
                && !claim.inputs.is_other_work
            {
                let id = execution_id(view.state, run);
                let text = "a retry that waits may do this work again; to cancel it";
                self.add(Kind::Repeat, format!("{text}: bellwether kill {id}"));
            }
        }
        if let Some(text) = replaced_time(view, job, claim) {
            self.add(Kind::Schedules, text);
        }
        if let Some(one_off) = OneOff::of(view, job)
            && matches!(one_off.basis, Basis::EarlierJob(_))
        {
            self.add(Kind::Repeat, "an earlier job of this name has done this work already");
        }
        self.count_runs(job.lost_runs().count(), "lost run", "may go on beside it");
        if job.facts.disabled {
            self.add(Kind::Disabled, "it runs although it is disabled");
        }
        if nodes.len() > 1 {
            let count = nodes.len();
            let text = if let Some(width) = job.rolling() {
                let mut order = nodes.clone();
                view.state.sort_by_turn(job, &mut order, |node| *node);
                let names = Vec::from_iter(order.into_iter().map(|node| name_of(view, node)));
                let names = abridged(&names, NAMED_MAX);
                format!("it rolls over {count} nodes, {width} at a time, until one fails: {names}")
            } else if job.facts.per_node {
                format!("it runs on {count} nodes: {}", node_names(view, &nodes))
            } else {
                // The choice of nodes may be another one next time.
                format!("it runs on {count} nodes")
            };
            self.add(Kind::Nodes, text);
        }
        nodes.retain(|node| view.has_failed(*node));
        if !nodes.is_empty() {
            let names = node_names(view, &nodes);
            let fate =
                if job.rolling().is_some() { "the roll may stop" } else { "it may be missed" };
            self.add(Kind::Nodes, format!("{fate}: there is no response from {names}"));
        }
        if view.state.paused().is_some() {
            if view.state.child_count(&job.name) > 0 {
                let text = if pause_defers(view.state) {
                    "its dependent jobs wait for the end of the pause"
                } else {
                    "a success within the pause starts none of its children"
                };
                self.add(Kind::Children, text);
            }
        } else if let Some(names) = followers(view, vec![job]) {
            self.add(Kind::Children, format!("its success also starts {names}"));
        }
    }

    fn repeat(&mut self, view: &ApiView<'_>, job: &Job, claim: &Claim) {
        for (end, what) in [
            (FinalState::Succeeded, "has already succeeded"),
            (FinalState::Lost, "was lost, and may have succeeded,"),
        ] {
            let mut nodes = BTreeSet::new();
            let all = job.ended_due_times();
            for due in all.filter(|due| job.may_repeat(due, claim.due, Some(&claim.inputs))) {
                for (execution, ending) in due.results() {
                    // If each node has its own work, a rerun does not repeat what another has lost.
                    let is_own = job.facts.per_node && end == FinalState::Lost;
                    let is_repeated = claim.targets.contains(&execution.run.node)
                        || (due.outcome() == Some(end) && !is_own);
                    if ending.end == end && is_repeated {
                        nodes.insert(node_name(view.state, execution.id()));
                    }
                }
            }
            if !nodes.is_empty() {
                let nodes = abridged(&Vec::from_iter(nodes), NAMED_MAX);
                self.add(Kind::Repeat, format!("this due time {what} on {nodes}"));
            }
        }
        let is_later_manual = |due: &DueTime<'_>| {
            due.trigger() == FireTrigger::Manual
                && due.reruns() == 0
                && job.inputs_of(due).is_none_or(|it| it.params() == claim.inputs.params())
                && claim.due.is_some_and(|repeated| repeated < due.at)
        };
        // A manual run leaves out a drained node.
        let is_there = |nodes: Vec<NodeId>| {
            !job.facts.per_node || nodes.iter().any(|node| claim.targets.contains(node))
        };
        if job.ended_due_times().filter(is_later_manual).filter_map(|it| it.success()).any(is_there)
        {
            self.add(Kind::Repeat, "a manual run has succeeded since, and may have done this work");
        }
    }

    fn delete(&mut self, view: &ApiView<'_>, job: &Job, kill: bool) {
        let is_cancelled = |execution: &Execution| {
            let is_waiting = OpenRun::of(view, execution).is_some_and(|open| open.is_waiting());
            is_waiting && (kill || view.state.ends_with_job(execution.id()))
        };
        let queued = job.open_fires().flat_map(Fire::executions).filter(is_cancelled).count();
        let fate = if kill { "will be killed" } else { "will continue" };
        self.count_runs(job.open_runs().count() - queued, "open run", fate);
        self.count_runs(queued + job.owed_retries().count(), "queued run", "will not start");
        let ended = job.executions().filter(|it| !it.run.is_open()).count();
        if ended > 0 {
            let runs = counted(ended, "run");
            let text = format!(
                "a restored job will lack the history of {runs}; at most the last {DELETED_KEEP} \
                 due times stay in the list of all runs"
            );
            self.add(Kind::History, text);
        }
        if job.silences().unended(view.now.wall).next().is_some() {
            self.add(Kind::History, "a restored job will not be silenced");
        }
    }

    fn kill(&mut self, view: &ApiView<'_>, run: RunId) {
        let node = node_name(view.state, run);
        let execution = job_of(view.state, run).and_then(|job| job.execution(run));
        let open = execution.and_then(|execution| OpenRun::of(view, &execution));
        let text = match open.map(|open| open.activity) {
            _ if view.state.is_queued(run) => "the run will not start".into(),
            Some(Activity::Queued(Wait::Turn | Wait::Enabling)) => "the run will not start".into(),
            Some(Activity::Unknown(_)) => {
                format!("the run stays open until {node} responds again, or it is given up")
            }
            Some(Activity::Queued(_) | Activity::Running | Activity::Lost) => {
                format!("the run on {node} will be terminated, and not retried")
            }
            None => "the run will not continue, and not be retried".to_owned(),
        };
        self.add(Kind::OpenRuns, text);
        self.stop_roll(view, run);
        if open.is_some_and(|open| !open.is_waiting())
            && let Some(job) = view.state.open_run(run).and_then(|id| view.job(id))
            && let Some(names) = followers_of(view, vec![job], ParentResult::Killed)
        {
            self.add(Kind::Children, format!("its end also starts {names}"));
        }
    }

    /// A roll stops when `run` ends without a success, unless that has not had its turn.
    fn stop_roll(&mut self, view: &ApiView<'_>, run: RunId) {
        let Some(job) = view.state.open_run(run).and_then(|id| view.job(id)) else { return };
        let turns = job.open_fires().flat_map(|fire| fire.runs_in(Queue::Turn));
        let waiting = Vec::from_iter(turns.filter(|it| *it != run).map(|it| it.node));
        if !waiting.is_empty() && job.execution(run).is_some_and(|it| !it.run.awaits_turn()) {
            let names = node_names(view, &waiting);
            self.add(Kind::Nodes, format!("the roll of {} will stop before {names}", job.name));
        }
    }

    fn give_up(&mut self, view: &ApiView<'_>, runs: &[RunId]) {
        let (queued, started): (Vec<RunId>, Vec<RunId>) =
            runs.iter().partition(|run| view.state.queue_of(**run).is_some());
        if !started.is_empty() {
            let jobs = job_names(view, started.iter().filter_map(|run| job_of(view.state, *run)));
            let fate = format!("of {jobs} will be given up, but may still be running");
            self.count_runs(started.len(), "run", &fate);
        }
        self.count_runs(queued.len(), "queued run", "will not start there");
        for run in runs.iter().take(EXAMINED_MAX) {
            self.stop_roll(view, *run);
        }
        for (lock, waiters) in
            runs.iter().filter_map(|run| view.state.held_lock(*run)).take(NAMED_MAX)
        {
            let mut text = format!("the lock {lock} becomes free");
            let waiting = job_names(view, waiters.filter_map(|run| job_of(view.state, run)));
            if !waiting.is_empty() {
                text += &format!(" for {waiting}");
            }
            self.add(Kind::Lock, text);
        }
    }

    fn pause(&mut self, view: &ApiView<'_>, end: Option<Second>, skips: bool) {
        let keeps = pause_defers(view.state) && !skips;
        self.name_due_work(view, &Outlook::of_pause(view, end, keeps), "", "pause");
        let jobs = counted(view.state.jobs().len(), "job");
        let fate = if keeps {
            "follow each job's catchup when it ends"
        } else {
            "are not caught up, even that of a job that runs only once, unless that job is \
             ephemeral"
        };
        let text = format!("this suspends {jobs}; due times within the pause {fate}");
        self.add(Kind::Schedules, text);
        let waiting = view.state.open_runs().filter(|(run, _)| run.attempt > 1);
        let waiting = waiting.filter(|(run, _)| view.state.queue_of(*run).is_some());
        let retried =
            waiting.chain(view.state.owed_retries()).filter_map(|(_, it)| view.state.job(it));
        let enabled = Vec::from_iter(retried.filter(|job| !job.facts.disabled).take(EXAMINED_MAX));
        if !enabled.is_empty() {
            let more = if enabled.len() == EXAMINED_MAX { ", at least," } else { "" };
            let names = job_names(view, enabled);
            self.add(
                Kind::OpenRuns,
                format!("the retries of {names}{more} will start despite the pause"),
            );
        }
        let started = view.state.open_runs().filter(|(run, _)| is_admitted(view, *run));
        self.count_runs(started.count(), "open run", "will continue");
        if pause_defers(view.state) {
            let queues = view.state.open_runs().filter_map(|(run, _)| view.state.queue_of(run));
            let waiting = queues.filter(|queue| matches!(queue, Queue::Offset | Queue::Turn));
            self.count_runs(waiting.count(), "queued run", "will wait for the end of the pause");
        }
        if let Some(text) = children_in_pause(view) {
            self.add(Kind::Children, text);
        }
    }

    /// The end of `runs` may decide the children that wait for all nodes.
    fn release_children(&mut self, view: &ApiView<'_>, runs: &[RunId]) {
        let parents = BTreeSet::from_iter(runs.iter().filter_map(|run| view.state.open_run(*run)));
        let parents = parents.into_iter().filter_map(|job| view.job(job));
        let children = parents.flat_map(|parent| view.state.children(&parent.name));
        let names =
            job_names(view, children.filter(|it| !it.runs_on_parent() && !it.facts.disabled));
        if !names.is_empty() {
            self.add(Kind::Children, format!("the runs of {names} will no longer wait for it"));
        }
    }

    /// What has begun on a node goes on after its drain, but not what would follow there.
    fn drain(&mut self, view: &ApiView<'_>, node: NodeId, end: Option<Second>) {
        let state = view.state;
        if let Some(member) = state.member(node) {
            self.leave_jobs(view, member, end);
        }
        let runs = state.open_runs().chain(state.owed_retries());
        let runs: Vec<(RunId, JobId)> = runs.filter(|(run, _)| run.node == node).collect();
        let stays = |run: RunId| is_admitted(view, run) && !state.is_movable(run);
        let bound = runs.iter().filter(|(run, _)| stays(*run)).count();
        self.count_runs(bound, "run", "will continue there, with any retries");
        let parents: BTreeSet<JobId> = runs.into_iter().map(|(_, job)| job).collect();
        let parents = parents.into_iter().filter_map(|job| view.job(job));
        let children = parents.flat_map(|parent| state.children(&parent.name));
        let names =
            job_names(view, children.filter(|it| it.runs_on_parent() && !it.facts.disabled));
        if !names.is_empty() {
            self.add(
                Kind::Children,
                format!("the runs of {names} will be missed there after an open run"),
            );
        }
    }

    /// Names the jobs that have no node after the removal of `node`.
    fn abandon_jobs(&mut self, view: &ApiView<'_>, node: NodeId) {
        let Some(member) = view.state.member(node) else { return };
        let jobs = view.state.jobs().filter(|job| job.source().is_none()).take(EXAMINED_MAX);
        let needs_it = |job: &&Job| need_of(view.state, member, job) == Some(Need::Only);
        let names = job_names(view, jobs.filter(|job| !job.facts.disabled).filter(needs_it));
        if !names.is_empty() {
            let text =
                format!("the runs of {names} will be missed until another node matches the tags");
            self.add(Kind::Schedules, text);
        }
    }

    /// Names the due jobs that no other node does in the place of `member`.
    fn leave_jobs(&mut self, view: &ApiView<'_>, member: &Member, end: Option<Second>) {
        let outlook = Outlook::of_drain(view, member, end);
        self.name_due_work(view, &outlook, " there", "drain");
        let names = job_names(view, barriers(view, outlook.awaited));
        if !names.is_empty() {
            let text = format!(
                "the runs of {names} will wait for {}, and follow only what it catches up",
                member.name
            );
            self.add(Kind::Children, text);
        }
        if outlook.is_end_better {
            let command = format!("bellwether node drain {} --for DURATION", member.name);
            let text = format!("to catch up all jobs, without alerts: {command}").into();
            self.0.push(Consequence { kind: Kind::Schedules.into(), text, hint: true });
        }
    }

    /// Names the jobs that are due in a `period`, which is a pause or a drain, lost work first.
    fn name_due_work(
        &mut self,
        view: &ApiView<'_>,
        outlook: &Outlook<'_>,
        there: &str,
        period: &str,
    ) {
        let condition = if outlook.end.is_none() { ", if it lasts until they are due" } else { "" };
        for (fate, jobs) in &outlook.jobs {
            let names = names_in_order(view, jobs.values().copied());
            let text = match fate {
                Fate::Cancelled => {
                    format!("the {period} cancels the only run of {names}{there}{condition}")
                }
                Fate::Lost => {
                    format!("runs of {names} will be lost{there} in the {period}{condition}")
                }
                Fate::LeftOut => format!(
                    "the runs of {names} will start only on the other nodes, and not be caught up \
                     there"
                ),
                Fate::Missed => format!("the runs of {names} will be missed until the drain ends"),
                Fate::Deferred => {
                    format!("the runs of {names} will be deferred until the pause ends")
                }
                Fate::Newest => format!(
                    "only the newest run of {names} will be caught up{there} after the {period}"
                ),
                Fate::CaughtUp => {
                    format!("the runs of {names} will be caught up{there} after the {period}")
                }
            };
            self.add(if *fate <= Fate::LeftOut { Kind::Lost } else { Kind::Schedules }, text);
        }
        if outlook.is_partial {
            let text = "there are too many jobs to examine all, so runs of others may be lost";
            self.add(Kind::Lost, text);
        }
    }

    fn change_voters(&mut self, view: &ApiView<'_>, servers: &Servers) {
        let names = node_names(view, &servers.wanted);
        self.add(Kind::Voters, format!("the voters will be {names}"));
    }

    fn delete_files(&mut self, view: &ApiView<'_>, node: NodeId) {
        let Some(name) = view.state.member(node).map(|member| &member.name) else { return };
        let has_successor = view.state.members().any(|it| it.id != node && it.name == *name);
        let jobs = view.state.jobs_of_files(name).count();
        if jobs > 0 && !has_successor {
            let jobs = counted(jobs, "job");
            self.add(Kind::History, format!("{jobs} of its files will be deleted"));
        }
    }

    fn count_runs(&mut self, count: usize, noun: &str, fate: &str) {
        if count > 0 {
            self.add(Kind::OpenRuns, format!("{} {fate}", counted(count, noun)));
        }
    }
}

/// The jobs that the successes of `parents` start, and those after them; `None` if there are none.
fn followers<'a>(view: &ApiView<'a>, parents: Vec<&'a Job>) -> Option<String> {
    followers_of(view, parents, ParentResult::Succeeded)
}

/// The jobs that start after this `result` of `parents`, and those that follow if these succeed;
/// `None` if there are none.
fn followers_of<'a>(
    view: &ApiView<'a>,
    parents: Vec<&'a Job>,
    result: ParentResult,
) -> Option<String> {
    let mut found = Vec::new();
    let mut examined = 0;
    let mut unread = Vec::from_iter(parents.into_iter().map(|parent| (parent, result)));
    while let Some((parent, result)) = unread.pop() {
        for child in view.state.children(&parent.name) {
            examined += 1;
            if examined > EXAMINED_MAX {
                return Some("many other jobs, if they are enabled".to_owned());
            }
            if !view.state.follows_parent(child, view.now.wall) {
                continue;
            }
            let mut own_result = result;
            if result.starts(child.parent_on()) {
                found.push(child);
                own_result = ParentResult::Succeeded;
            } else if result == ParentResult::Succeeded {
                own_result = ParentResult::Idle;
            }
            if view.scope.contains(child) {
                unread.push((child, own_result));
            }
        }
    }
    if found.is_empty() { None } else { Some(job_names(view, found)) }
}

/// The jobs below `parents` that need a success on all their hosts.
fn barriers<'a>(view: &ApiView<'a>, mut parents: Vec<&'a Job>) -> Vec<&'a Job> {
    let mut found = Vec::new();
    let mut room = EXAMINED_MAX;
    while let Some(parent) = parents.pop() {
        for child in view.state.children(&parent.name).take(room) {
            room -= 1;
            if child.facts.disabled || child.parent_on() != ParentOn::Success {
                continue;
            }
            if !child.runs_on_parent() {
                found.push(child);
            } else if view.scope.contains(child) {
                parents.push(child);
            }
        }
    }
    found
}

fn job_names<'a>(view: &ApiView<'_>, jobs: impl IntoIterator<Item = &'a Job>) -> String {
    let by_name = BTreeMap::from_iter(jobs.into_iter().map(|job| (&job.name, job)));
    names_in_order(view, by_name.into_values())
}

fn names_in_order<'a>(view: &ApiView<'_>, jobs: impl Iterator<Item = &'a Job>) -> String {
    let (own, hidden): (Vec<_>, Vec<_>) = jobs.partition(|job| view.scope.contains(job));
    let listed = abridged(&Vec::from_iter(own.iter().map(|job| &*job.name)), NAMED_MAX);
    if hidden.is_empty() {
        listed
    } else if listed.is_empty() {
        HIDDEN.to_owned()
    } else {
        format!("{listed} and {HIDDEN}")
    }
}

fn node_names(view: &ApiView<'_>, nodes: &[NodeId]) -> String {
    let mut names: Vec<String> = nodes.iter().map(|node| name_of(view, *node)).collect();
    names.sort_unstable();
    abridged(&names, NAMED_MAX)
}

fn is_admitted(view: &ApiView<'_>, run: RunId) -> bool {
    matches!(view.state.queue_of(run), None | Some(Queue::Start))
}
