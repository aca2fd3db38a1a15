//! Planned changes of the leader and of the voters, and the end of a node.
//!
//! Before a leader stops, it hands over to a voter with a complete journal, so that the cluster
//! does not have to wait for an election timeout. During the handover it decides nothing new. The
//! leader also adds and removes voters, one at a time, until the configuration is the wanted one.

use std::time::Duration;

use bellwether_api as api;
use bellwether_base::ident::{NodeId, RequestId};
use bellwether_base::time::Mono;
use bellwether_consensus::cluster::Config;
use bellwether_core::store::{Record, Servers};

use super::clock::OFF_MS;
use super::effect::{Effect, Level};
use super::leader::Leader;
use super::{BY_NODE, Core, Leaving, OUTCOME_WAIT};

/// How long a leader tries to hand over.
pub(super) const HANDOVER_WAIT: Duration = Duration::from_secs(5);

/// How long a leader that has handed over because of a time zone does not do so again.
const ZONES_TRIED: Duration = Duration::from_secs(3_600);
/// When all live voters have responded to a new leader. Before that, it could skip one of them.
const VOTERS_HEARD_AFTER: Duration = Duration::from_millis(500);

/// How long a node that leaves the cluster waits until the registry has recorded this.
const LEAVE_WAIT: Duration = Duration::from_secs(15);

/// How long jobs that end with this node have from SIGTERM to SIGKILL, if the stop may take that
/// long; the `kill_grace` of a job can be shorter.
const GRACE: Duration = Duration::from_secs(10);

/// How long this node has to record the ends of killed jobs.
const RECORD_WAIT: Duration = Duration::from_secs(1);

/// A handover in progress.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Handover {
    /// The next leader; `None` for the voter with the longest journal.
    to: Option<NodeId>,
    until: Mono,
    /// The request to answer after the handover.
    request: Option<RequestId>,
}

impl Leader {
    /// Hands over to the voter `to`, or to any; `request` is answered when this has succeeded or
    /// failed.
    pub(super) fn hand_over(
        &self,
        core: &mut Core,
        to: Option<NodeId>,
        request: Option<RequestId>,
    ) {
        let is_possible = to.or(core.consensus.transfer_target()).is_some();
        if !is_possible || core.handover.is_some() {
            let sentence = "no other voter can lead at the moment";
            return core.reply(request, api::unavailable(api::ErrorCode::NoLeader, sentence));
        }
        core.log(Level::Info, "handing over", Vec::new());
        core.handover = Some(Handover { to, until: core.now.mono + HANDOVER_WAIT, request });
    }

    /// Hands over to a voter with a correct clock, if this leader's clock has been wrong for too
    /// long.
    pub(super) fn hand_over_for_clock(&self, core: &mut Core) {
        let Some(wall) = core.clock.off_for_long(core.now).filter(|_| core.handover.is_none())
        else {
            return;
        };
        let nearest = core.consensus.nearest_clock(wall, core.now);
        if let Some((to, _)) = nearest.filter(|&(_, off)| off <= OFF_MS) {
            core.log(Level::Warn, "the clock differs from the other voters' clocks", Vec::new());
            self.hand_over(core, Some(to), None);
        }
    }

    /// Hands over to the next voter if a job can't run because this system lacks its time zone.
    /// That voter may lack it, too, and then does the same, until each of them has tried once.
    pub(super) fn hand_over_for_zones(&self, core: &mut Core) {
        let now = core.now.mono;
        let is_tried = core.zones_tried.is_some_and(|at| now.since(at) < ZONES_TRIED);
        let is_free = core.leaving == Leaving::No && core.handover.is_none();
        let stuck = core.scheduler.waiting_for_zone() + core.scheduler.unreadable_jobs();
        if stuck == 0 || is_tried || !is_free || self.sessions.age(now) < VOTERS_HEARD_AFTER {
            return;
        }
        if let Some(to) = core.consensus.next_voter() {
            core.zones_tried = Some(now);
            core.log(Level::Warn, "another voter may have the missing time zones", Vec::new());
            self.hand_over(core, Some(to), None);
        }
    }

    /// Continues the handover, or gives it up when the time is up.
    pub(super) fn continue_handover(&self, core: &mut Core) {
        let Some(Handover { to, until, request }) = core.handover else { return };
        if until <= core.now.mono {
            core.handover = None;
            core.log(Level::Warn, "no other voter took over", Vec::new());
            let sentence = "the other voter did not take over in time; this node still leads";
            core.reply(request, api::unavailable(api::ErrorCode::NoLeader, sentence));
            if matches!(core.leaving, Leaving::Registry { .. }) {
                core.append(Record::Node(core.registration()), BY_NODE);
            } else if let Some(next) = self.next_config(core)
                && !next.voters.contains(core.identity.node)
            {
                core.configure(next);
            }
            return;
        }
        let to = to.or(core.consensus.transfer_target());
        if let Some(to) = to.filter(|_| !core.consensus.is_handing_over()) {
            // The consensus refuses until that voter has a complete journal.
            core.consensus.transfer(to);
        }
    }

    /// Takes the next step towards the wanted voters, if one is possible now.
    pub(super) fn change_voters(&self, core: &mut Core) {
        if core.leaving != Leaving::No || core.handover.is_some() {
            return;
        }
        let Some(next) = self.next_config(core) else { return };
        if !next.voters.contains(core.identity.node) && core.consensus.transfer_target().is_some() {
            // The next leader removes this one from the voters.
            return self.hand_over(core, None, None);
        }
        core.configure(next);
    }

    fn next_config(&self, core: &Core) -> Option<Config> {
        core.consensus.next_config(&core.state.servers().wanted, &self.servers)
    }
}

impl Core {
    fn configure(&mut self, next: Config) {
        let servers = self.state.servers();
        let cluster = servers.cluster;
        let wanted = servers.wanted.clone();
        let voters = next.voters.nodes().to_vec();
        let learners = next.learners;
        let fields = vec![("voters", listed(&voters)), ("learners", listed(&learners))];
        self.log(Level::Info, "another configuration", fields);
        self.append(Record::Config(Servers { cluster, voters, learners, wanted }), BY_NODE);
    }

    /// Ends the handover of a former leader when another node leads, or the time is up.
    pub(super) fn end_handover(&mut self) {
        let now = self.now.mono;
        let knows_leader = self.known_leader(None).is_some();
        let over = self.handover.take_if(|handover| knows_leader || handover.until <= now);
        if let Some(request) = over.and_then(|handover| handover.request) {
            let response = api::handed_over(&self.view(None));
            self.reply(request, response);
        }
    }

    /// Begins to stop: hands over if this node leads, and does not become leader again.
    pub(super) fn stop(&mut self, leader: Option<&mut Leader>) {
        if self.leaving == Leaving::No {
            self.log(Level::Info, "stopping", Vec::new());
            self.end_jobs();
            self.consensus.set_electable(false);
            if let Some(leader) = leader.filter(|_| self.consensus.transfer_target().is_some()) {
                leader.hand_over(self, None, None);
            }
        }
    }

    /// Leaves the cluster. `request` is answered when the registry has recorded this.
    pub(super) fn leave(&mut self, leader: Option<&mut Leader>, request: RequestId) {
        let now = self.now.mono;
        let request = Some((request, now + OUTCOME_WAIT));
        self.leaving = Leaving::Registry { request, until: now + LEAVE_WAIT };
        self.consensus.set_electable(false);
        match leader {
            // The greeting asks the leader to record that this node has left.
            None => self.leader_session.greet_again(now),
            // The next leader will record it.
            Some(leader) if self.consensus.transfer_target().is_some() => {
                leader.hand_over(self, None, None);
            }
            Some(_) => drop(self.append(Record::Node(self.registration()), BY_NODE)),
        }
    }

    /// Stops this node if it was leaving, because the registry has recorded this.
    pub(super) fn finish_leaving(&mut self, leader: Option<&Leader>) {
        let Leaving::Registry { request, .. } = self.leaving else { return };
        if let Some((request, _)) = request {
            let response = api::left(&self.view(leader));
            self.reply(request, response);
        }
        self.log(Level::Info, "left the cluster", Vec::new());
        self.end_jobs();
    }

    /// Goes on stopping. If the jobs of this node end with it, they get some time for that first:
    /// they are terminated [`GRACE`] before they are killed, and killed [`RECORD_WAIT`] before the
    /// stop must be complete.
    fn end_jobs(&mut self) {
        let Some(wait) = self.settings.stops_jobs.filter(|_| !self.worker.is_settled()) else {
            self.leaving = Leaving::Stopping;
            return;
        };
        let kill_after = wait.saturating_sub(RECORD_WAIT);
        let after = [kill_after.saturating_sub(GRACE), kill_after];
        self.log(Level::Info, "waiting for the ends of all runs", Vec::new());
        self.leaving = Leaving::Jobs(after.map(|after| self.now.mono + after).into());
        self.worker.retire();
        self.leader_session.greet_again(self.now.mono);
    }

    /// Ends the runs that have had their time. Stops when their ends are recorded, or when they are
    /// on this disk and nobody leads who could record them.
    fn continue_ending_jobs(&mut self, knows_leader: bool) {
        let Leaving::Jobs(times) = &mut self.leaving else { return };
        let is_over = !self.worker.has_processes() && !knows_leader;
        if self.worker.is_settled() || is_over {
            self.leaving = Leaving::Stopping;
        } else if times.first().is_some_and(|at| *at <= self.now.mono) {
            times.remove(0);
            self.effects.push_back(Effect::StopLauncher);
        }
    }

    /// When the handover or [`Core::continue_leaving`] must continue at the latest.
    pub(super) fn leaving_timeout(&self) -> Option<Mono> {
        let leave = match &self.leaving {
            Leaving::Registry { request, until } => {
                Some(request.map_or(*until, |(_, late_at)| late_at))
            }
            Leaving::Jobs(times) => times.first().copied(),
            Leaving::No | Leaving::Stopping | Leaving::Gone => None,
        };
        self.handover.map(|handover| handover.until).into_iter().chain(leave).min()
    }

    /// Ends the process when all remaining work is done, or takes too long.
    pub(super) fn continue_leaving(&mut self, leader: Option<&Leader>) {
        let now = self.now.mono;
        let knows_leader = self.known_leader(leader).is_some();
        if let Leaving::Registry { request, until } = &mut self.leaving {
            // If no other node can lead, this node leads once more, to hand over or to record that
            // it leaves.
            self.consensus.set_electable(!knows_leader);
            let late = request.take_if(|(_, late_at)| *late_at <= now);
            let is_late = *until <= now;
            self.reply(late.map(|(request, _)| request), api::outcome_unknown());
            if is_late {
                self.log(Level::Warn, "no leader has recorded that this node leaves", Vec::new());
                self.end_jobs();
            }
        }
        self.continue_ending_jobs(knows_leader);
        // Clients whose changes are still being applied get their answers first.
        let is_applied = self.pending_batches.is_empty() && !self.state.is_applying();
        if self.leaving == Leaving::Stopping && is_applied && self.handover.is_none() {
            self.leaving = Leaving::Gone;
            self.leave_followers();
            self.effects.push_back(Effect::Exit);
        }
    }
}

fn listed(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use crate::testing::{at, every_second, node_after, records_of};
    use crate::{Durable, Effect, Input, Node};
    use bellwether_base::exec::order::{
        EndCause, Exit, ExitStatus, LauncherCommand, LauncherEvent, ListedRun, Process,
    };
    use bellwether_base::ident::{BootId, Instance, RunId};
    use bellwether_base::time::Now;
    use std::time::Duration;

    /// Gives the node `input`, and makes everything durable. Returns its other effects.
    fn give(
        node: &mut Node,
        input: Input,
        now: Now,
        started: &mut Vec<RunId>,
    ) -> Vec<&'static str> {
        node.handle(input, now);
        let mut effects = Vec::new();
        while let Some(effect) = node.poll_effect() {
            match effect {
                Effect::Commit(batch) => {
                    let durable = Durable { ticket: batch.ticket, ..Durable::default() };
                    node.handle(Input::Durable(durable), now);
                }
                Effect::Launcher(LauncherCommand::Spawn(order)) => started.push(order.run),
                Effect::StopLauncher => effects.push("stop launcher"),
                Effect::Exit => effects.push("exit"),
                _ => {}
            }
        }
        effects
    }

    #[test]
    fn a_node_whose_jobs_end_with_it_records_their_ends() {
        for (stops_jobs, is_quick, wanted) in [
            (None, false, vec![(1, "exit")]),
            (Some(15), true, vec![(3, "exit")]),
            (Some(15), false, vec![(5, "stop launcher"), (15, "stop launcher"), (20, "exit")]),
            (Some(8), false, vec![(1, "stop launcher"), (8, "stop launcher"), (20, "exit")]),
        ] {
            let mut node = node_after(records_of(&every_second()), 0);
            node.core.settings.stops_jobs = stops_jobs.map(Duration::from_secs);
            let mut started = Vec::new();
            let welcome = LauncherEvent::Welcome { instance: Instance(5), table: Vec::new() };
            give(&mut node, Input::Launcher(welcome), at(0), &mut started);
            give(&mut node, Input::Tick, at(1), &mut started);
            assert_eq!(started.len(), 1);
            let run = started[0];
            let process = Process { pid: 7, start_ticks: 1, boot: BootId(1) };
            let running = LauncherEvent::Run(run, ListedRun::Running(process, at(1).wall));
            give(&mut node, Input::Launcher(running), at(1), &mut started);
            let mut seen = Vec::new();
            for second in 1..=20 {
                let input = match second {
                    1 => Input::Stop,
                    3 if is_quick => Input::Launcher(ended(run, at(3))),
                    20 if !is_quick => Input::Launcher(ended(run, at(20))),
                    _ => Input::Tick,
                };
                let effects = give(&mut node, input, at(second), &mut started);
                seen.extend(effects.into_iter().map(|effect| (second, effect)));
                if seen.last().is_some_and(|(_, effect)| *effect == "exit") {
                    break;
                }
            }
            assert_eq!(seen, wanted, "{stops_jobs:?}");
            assert_eq!(started.len(), 1, "a stopping node starts nothing");
            assert_eq!(node.state().open_run(run).is_some(), stops_jobs.is_none());
        }
    }

    fn ended(run: RunId, now: Now) -> LauncherEvent {
        let exit = Exit {
            cause: EndCause::Killed,
            status: ExitStatus::Signal(15),
            started: at(1).wall,
            finished: now.wall,
            duration_ms: 1,
            cpu_ms: 0,
            max_rss_bytes: 0,
            output_bytes: 0,
            tail: Vec::new(),
        };
        LauncherEvent::Run(run, ListedRun::Ended(exit))
    }
}
