//! The absences of nodes that somebody has announced: stops, and drains with an end.
//!
//! An announced absence does not excuse the node from any run. It only gives the node a grace
//! period, in which the alerts that the absence causes are held back.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use bellwether_base::codec::fields;
use bellwether_base::ident::NodeId;
use bellwether_base::time::{Second, Wall};

use super::record::condition::{Condition, Impairment};
use super::{ProblemCause, StandingProblem, State, StateChange, rules};

/// How long a node may be away after its stop, or after the end of its drain. A node that has been
/// back for this long gets a new grace period at its next stop.
pub const ABSENCE_GRACE: Duration = Duration::from_mins(10);
/// A silence counts from the last message of a node, so it may seem to begin this much too early.
const LAST_MESSAGE_WITHIN: Duration = Duration::from_secs(5);

/// The last announced absences of one node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Absences {
    stop: Option<AnnouncedStop>,
    drain: Option<TimedDrain>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct AnnouncedStop {
    /// The start and the end of the grace period.
    since: Wall,
    until: Wall,
    /// When the node last started; `None` while it is stopped.
    returned: Option<Wall>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct TimedDrain {
    since: Wall,
    end: Second,
}

fields!(Absences { stop, drain });
fields!(AnnouncedStop { since, until, returned });
fields!(TimedDrain { since, end });

impl AnnouncedStop {
    fn new(at: Wall) -> Self {
        Self { since: at, until: at + ABSENCE_GRACE, returned: None }
    }

    /// The grace period after a further stop at `at`. A node that stops again soon gets only the
    /// rest of its period, so that a restart loop is reported. The time for which the node was up
    /// extends the period, to at most twice [`ABSENCE_GRACE`], because a reboot often follows an
    /// upgrade.
    fn repeated(self, at: Wall) -> Self {
        let Some(returned) = self.returned else { return self };
        if !(returned..returned + ABSENCE_GRACE).contains(&at) || !rules::grace_needs_presence() {
            return Self::new(at);
        }
        let presence = Duration::from_millis(at.0.abs_diff(returned.0));
        let until = (self.until + presence).min(self.since + 2 * ABSENCE_GRACE);
        Self { until, returned: None, ..self }
    }
}

impl State {
    /// When the drain of `node` ends by itself; `None` if it is not drained, or without an end.
    pub fn drain_end(&self, node: NodeId) -> Option<Second> {
        let drain = self.absences.get(&node)?.drain?;
        if self.is_drained(node) { Some(drain.end) } else { None }
    }

    /// Whether `node` is drained without an end, so that jobs with `run_on = all` do not expect it.
    pub fn is_left_out(&self, node: NodeId) -> bool {
        self.is_drained(node) && self.drain_end(node).is_none()
    }

    /// How many runs and retries each drained node has yet to finish. One that any node can take
    /// does not count.
    pub fn remaining_runs(&self) -> BTreeMap<NodeId, u32> {
        let mut remaining = BTreeMap::from_iter(self.drained.iter().map(|node| (*node, 0)));
        if remaining.is_empty() {
            return remaining;
        }
        for (run, _) in self.open_runs().chain(self.owed_retries()) {
            if let Some(count) = remaining.get_mut(&run.node)
                && !self.awaits_any_node(run)
            {
                *count += 1;
            }
        }
        remaining
    }

    /// Whether `node` has announced a stop, and has not started since.
    pub fn has_stopped(&self, node: NodeId) -> bool {
        self.last_stop(node).is_some_and(|stop| stop.returned.is_none())
    }

    /// The grace period of the last announced stop of `node`.
    pub fn grace_of_stop(&self, node: NodeId) -> Option<Range<Wall>> {
        self.last_stop(node).map(|stop| stop.since..stop.until)
    }

    /// The grace period of the last timed drain of `node`.
    pub fn grace_of_drain(&self, node: NodeId) -> Option<Range<Wall>> {
        let drain = self.absences.get(&node)?.drain?;
        Some(drain.since..drain.end.wall() + ABSENCE_GRACE)
    }

    /// Whether the `condition` of `node` at `now` needs no alert: the node is in a grace period and
    /// has not been back at work, or is a transient worker that does not respond. A lack of disk
    /// space is never expected.
    pub fn is_absence_expected(&self, node: NodeId, condition: Condition, now: Wall) -> bool {
        if condition.cause.is_about_disk() {
            return false;
        }
        if condition.cause == Impairment::NoResponse && self.is_transient(node) {
            return true;
        }
        if let Some(stop) = self.last_stop(node)
            && (stop.since..stop.until).contains(&now)
            && stop.returned.is_none_or(|returned| condition.since < returned)
        {
            return true;
        }
        let Some(grace) = self.grace_of_drain(node) else { return false };
        let began_in_drain = condition.since + LAST_MESSAGE_WITHIN + ABSENCE_GRACE < grace.end;
        grace.contains(&now) && (self.is_drained(node) || began_in_drain)
    }

    /// Whether `now` is in a grace period of any node.
    pub fn has_any_grace(&self, now: Wall) -> bool {
        self.absences.keys().any(|node| self.has_grace(*node, now))
    }

    /// Whether the alert for `problem` is held back at `now`: a job has left out some nodes, but
    /// all of them were away as announced and are still in a grace period. The next run may include
    /// them.
    pub fn is_problem_held(&self, problem: &StandingProblem, now: Wall) -> bool {
        let is_expected = |node: &NodeId| {
            self.has_grace(*node, problem.since)
                && self.has_grace(*node, now)
                && !self.is_left_out(*node)
        };
        problem.finding.cause == ProblemCause::NodeLeftOut && problem.nodes.iter().all(is_expected)
    }

    fn has_grace(&self, node: NodeId, at: Wall) -> bool {
        let graces = [self.grace_of_stop(node), self.grace_of_drain(node)];
        graces.iter().flatten().any(|grace| grace.contains(&at))
    }

    fn last_stop(&self, node: NodeId) -> Option<AnnouncedStop> {
        self.absences.get(&node)?.stop
    }

    /// Applies [`Record::Stop`](super::Record::Stop).
    pub(super) fn note_stop(&mut self, node: NodeId, wall: Wall) -> StateChange {
        if self.members.contains_key(&node) {
            let stop =
                self.last_stop(node).map_or(AnnouncedStop::new(wall), |last| last.repeated(wall));
            self.absences.entry(node).or_default().stop = Some(stop);
        }
        StateChange::Noted
    }

    pub(super) fn note_start(&mut self, node: NodeId, wall: Wall) {
        if let Some(Absences { stop: Some(stop), .. }) = self.absences.get_mut(&node) {
            stop.returned = Some(wall);
        }
    }

    /// Gives the drain of `node` an `end`, or none. A drain that is extended keeps its beginning.
    pub(super) fn set_drain_end(&mut self, node: NodeId, end: Option<Second>, wall: Wall) {
        if let Some(end) = end {
            let current = self.grace_of_drain(node).filter(|grace| grace.contains(&wall));
            let since = current.map_or(wall, |grace| grace.start);
            self.absences.entry(node).or_default().drain = Some(TimedDrain { since, end });
        } else if let Some(absences) = self.absences.get_mut(&node) {
            absences.drain = None;
        }
    }

    pub(super) fn note_undrain(&mut self, node: NodeId, wall: Wall) {
        if let Some(Absences { drain: Some(drain), .. }) = self.absences.get_mut(&node) {
            drain.end = drain.end.min(wall.second());
        }
    }
}
