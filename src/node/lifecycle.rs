//! The planned ends of a leadership and of a node.
//!
//! Before a leader stops, it hands over to a voter with a complete journal, so that the cluster
//! does not have to wait for an election timeout. During the handover it decides nothing new. A
//! node that leaves the cluster first waits until the registry has recorded that. If its jobs end
//! with it, it then waits for their ends.

use std::time::Duration;

use bellwether_base::ident::{NodeId, RequestId};
use bellwether_base::time::Mono;

use crate::OUTCOME_WAIT;
use crate::effect::{Effect, Effects};

/// How long a leader tries to hand over.
pub(crate) const HANDOVER_WAIT: Duration = Duration::from_secs(5);
/// How long a leader that has handed over because of a time zone does not do so again.
const ZONES_TRIED: Duration = Duration::from_hours(1);
/// How long a node that leaves the cluster waits until the registry has recorded this.
const LEAVE_WAIT: Duration = Duration::from_secs(15);
/// How long jobs that end with this node have from SIGTERM to SIGKILL at most; the `kill_grace` of
/// a job can be shorter.
const GRACE: Duration = Duration::from_secs(10);
/// How long this node has to record the ends of killed jobs.
const RECORD_WAIT: Duration = Duration::from_secs(1);
/// How long it waits at most for a leader to record the ends, when no process is left.
const LEADER_WAIT: Duration = Duration::from_secs(15);

/// How long it waits at most for a leader to record that it stops.
pub(crate) const ANNOUNCE_WAIT: Duration = Duration::from_secs(2);

/// When the jobs of a node that stops are ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum JobEnds {
    Never,
    /// As late as possible, so that the stop is complete after this time.
    Within(Duration),
    /// They are terminated at once, and the launcher kills them after their grace period.
    AtOnce,
}

/// Whether this node hands over or stops.
#[derive(Debug, Default)]
pub(crate) struct Lifecycle {
    stage: Stage,
    /// It ends when another node leads, which is after this node has stopped leading.
    handover: Option<Handover>,
    /// When this node last handed over because it lacks a time zone.
    zones_tried: Option<Mono>,
    /// Until when this node waits for a leader to record its stop.
    announce_until: Option<Mono>,
    leaves_cluster: bool,
}

/// How far a node is on its way out.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) enum Stage {
    #[default]
    Running,
    /// The node waits until the registry records that it has left the cluster.
    Registry {
        /// The request that gets its response then, and the deadline for that.
        request: Option<(RequestId, Mono)>,
        /// The time at which the node stops even if the registry has not recorded this.
        until: Mono,
    },
    /// The node waits for the ends of its runs. At each of these times, it asks the launcher to end
    /// them.
    Jobs(Vec<Mono>),
    /// No process is left. The node waits until the ends are recorded, at most until this time.
    Records(Mono),
    /// The node stops as soon as all batches are durable, and the launcher has taken its orders.
    Stopping,
    /// The node has stopped.
    Gone,
}

/// A handover in progress.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Handover {
    /// The next leader; `None` for the voter with the longest journal.
    pub(crate) to: Option<NodeId>,
    pub(crate) until: Mono,
    /// The request to respond to after the handover.
    pub(crate) request: Option<RequestId>,
}

impl Lifecycle {
    pub(crate) fn stage(&self) -> &Stage {
        &self.stage
    }

    /// Whether the node has begun to stop, or to leave the cluster.
    pub(crate) fn is_leaving(&self) -> bool {
        self.stage != Stage::Running
    }

    /// Whether the node waits until the registry records that it has left.
    pub(crate) fn awaits_registry(&self) -> bool {
        matches!(self.stage, Stage::Registry { .. })
    }

    pub(crate) fn handover(&self) -> Option<Handover> {
        self.handover
    }

    pub(crate) fn is_handing_over(&self) -> bool {
        self.handover.is_some()
    }

    /// When the handover or the stop must continue at the latest.
    pub(crate) fn poll_timeout(&self) -> Option<Mono> {
        let stop = match &self.stage {
            Stage::Registry { request: Some((_, late_at)), .. } => Some(*late_at),
            Stage::Registry { request: None, until } => Some(*until),
            Stage::Jobs(times) => times.first().copied(),
            Stage::Records(until) => Some(*until),
            Stage::Running | Stage::Stopping | Stage::Gone => None,
        };
        let handover = self.handover.map(|handover| handover.until);
        [handover, stop, self.announce_until].into_iter().flatten().min()
    }

    pub(crate) fn begin_handover(
        &mut self,
        to: Option<NodeId>,
        request: Option<RequestId>,
        now: Mono,
    ) {
        self.handover = Some(Handover { to, until: now + HANDOVER_WAIT, request });
    }

    pub(crate) fn end_handover(&mut self) {
        self.handover = None;
    }

    /// Whether this node has recently handed over because it lacks a time zone.
    pub(crate) fn has_tried_zones(&self, now: Mono) -> bool {
        self.zones_tried.is_some_and(|at| now.since(at) < ZONES_TRIED)
    }

    pub(crate) fn set_zones_tried(&mut self, at: Option<Mono>) {
        self.zones_tried = at;
    }

    /// Begins to leave the cluster for `request`.
    pub(crate) fn leave(&mut self, request: RequestId, now: Mono) {
        let request = Some((request, now + OUTCOME_WAIT));
        self.stage = Stage::Registry { request, until: now + LEAVE_WAIT };
        self.leaves_cluster = true;
    }

    /// Whether the node leaves the cluster, or has left it.
    pub(crate) fn leaves_cluster(&self) -> bool {
        self.leaves_cluster
    }

    pub(crate) fn begin_announcement(&mut self, until: Mono) {
        self.announce_until = Some(until);
    }

    /// Whether the node waits for a leader to record its stop.
    pub(crate) fn is_announcing(&self) -> bool {
        self.announce_until.is_some()
    }

    /// Ends that wait if the stop `is_confirmed`, or the time is up.
    pub(crate) fn continue_announcement(&mut self, is_confirmed: bool, now: Mono) {
        self.announce_until.take_if(|until| is_confirmed || *until <= now);
    }

    /// Takes the request to leave, if it has waited too long for its response.
    pub(crate) fn take_late_request(&mut self, now: Mono) -> Option<RequestId> {
        let Stage::Registry { request, .. } = &mut self.stage else { return None };
        let (request, _) = request.take_if(|(_, late_at)| *late_at <= now)?;
        Some(request)
    }

    /// Plans the ends of the jobs. Those that get some time are killed [`RECORD_WAIT`] before its
    /// end. Their grace period takes at most a quarter of it, so that short runs can finish.
    pub(crate) fn wait_for_jobs(&mut self, ends: JobEnds, now: Mono) {
        self.stage = Stage::Jobs(match ends {
            JobEnds::Never => Vec::new(),
            JobEnds::AtOnce => vec![now],
            JobEnds::Within(wait) => {
                let kill_after = wait.saturating_sub(RECORD_WAIT);
                let grace = GRACE.min(wait / 4);
                vec![now + kill_after.saturating_sub(grace), now + kill_after]
            }
        });
    }

    pub(crate) fn wait_for_records(&mut self, now: Mono) {
        self.stage = Stage::Records(now + LEADER_WAIT);
    }

    /// Ends the runs that have had their time.
    pub(crate) fn end_late_jobs(&mut self, now: Mono, effects: &mut Effects) {
        if let Stage::Jobs(times) = &mut self.stage
            && times.first().is_some_and(|at| *at <= now)
        {
            times.remove(0);
            effects.push(Effect::StopLauncher);
        }
    }

    /// From now on, the node waits only for its batches and its handover.
    pub(crate) fn stop(&mut self) {
        self.stage = Stage::Stopping;
    }

    /// Whether the node stops, and neither a handover nor an announcement is under way.
    pub(crate) fn may_finish(&self) -> bool {
        self.stage == Stage::Stopping && !self.is_handing_over() && !self.is_announcing()
    }

    pub(crate) fn finish(&mut self) {
        self.stage = Stage::Gone;
    }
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
            (Some(15), false, vec![(12, "stop launcher"), (15, "stop launcher"), (20, "exit")]),
            (Some(8), true, vec![(3, "exit")]),
            (Some(8), false, vec![(6, "stop launcher"), (8, "stop launcher"), (20, "exit")]),
        ] {
            let mut node = node_after(records_of(&every_second()), 0);
            node.local.settings.stops_jobs = stops_jobs.map(Duration::from_secs);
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

    #[test]
    fn a_node_exits_only_when_it_knows_whether_its_runs_have_started() {
        let replies: [fn(RunId) -> LauncherEvent; 3] =
            [|run| ended(run, at(1)), LauncherEvent::Refused, |_| LauncherEvent::Gone];
        for reply in replies {
            let mut node = node_after(records_of(&every_second()), 0);
            let mut started = Vec::new();
            let welcome = LauncherEvent::Welcome { instance: Instance(5), table: Vec::new() };
            give(&mut node, Input::Launcher(welcome), at(0), &mut started);
            give(&mut node, Input::Tick, at(1), &mut started);
            assert_eq!(give(&mut node, Input::Stop, at(1), &mut started), [""; 0]);
            let reply = Input::Launcher(reply(started[0]));
            assert_eq!(give(&mut node, reply, at(1), &mut started), ["exit"]);
            assert_eq!(started.len(), 1);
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
