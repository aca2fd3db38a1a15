//! Which nodes get through to which receivers, as far as the ends of their calls tell.
//!
//! Only a receiver with a failed call is remembered. The dispatch avoids the nodes on which calls
//! have just failed. A node that gets no connection while another one does is a standing problem.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bellwether_base::ident::NodeId;
use bellwether_base::time::Mono;

use crate::store::{Finding, MemberState, ProblemCause, ProblemSubject, State};

/// For how long a failed call counts against its node.
const FAILURE_COUNTS_FOR: Duration = Duration::from_secs(10);
/// For how long one node must fail while another gets through, until that is a problem.
const PROBLEM_AFTER: Duration = Duration::from_mins(5);
/// A node that has not called a receiver for this time has no problem with it.
const FORGOTTEN_AFTER: Duration = Duration::from_hours(1);
const SWEEP_EVERY: Duration = Duration::from_mins(1);
/// Most receivers that are remembered. The failures of further ones are not.
pub(super) const RECEIVERS_MAX: usize = 10_000;

const MESSAGE: &str = "other nodes reach it; check the firewall, the routes, the name lookup and \
                       the trusted certificates";

/// How a call has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CallEnd {
    /// The response was as expected.
    Succeeded,
    /// There was another response.
    Refused,
    /// The node has got no connection.
    Unsent,
    /// It has failed in another way, which does not tell whether the receiver can be reached.
    Unanswered,
}

/// What the leader knows about the ways from its nodes to the receivers.
#[derive(Debug, Default)]
pub struct Reach {
    receivers: BTreeMap<String, BTreeMap<NodeId, Route>>,
    next_sweep: Mono,
    has_changed: bool,
}

/// The calls of one node to one receiver.
#[derive(Debug, Default)]
struct Route {
    last_call: Mono,
    /// When calls have failed since the last success, oldest first; only the recent ones.
    failures: VecDeque<Mono>,
    /// The first response since the last call without a connection.
    reached_since: Option<Mono>,
    /// The first and the last call without a connection since the last response.
    unreached: Option<(Mono, Mono)>,
    is_problem: bool,
}

impl Reach {
    /// What a new leader knows: the problems that its predecessors have recorded.
    pub fn new(state: &State, now: Mono) -> Self {
        let mut reach = Self::default();
        for (_, problem) in state.standing_problems() {
            let ProblemSubject::Receiver(name) = &problem.finding.subject else { continue };
            for &node in &problem.nodes {
                let route = Route { last_call: now, is_problem: true, ..Route::default() };
                reach.receivers.entry(name.clone()).or_default().insert(node, route);
            }
        }
        reach
    }

    /// Whether no receiver is remembered, so that a success tells nothing.
    pub fn is_empty(&self) -> bool {
        self.receivers.is_empty()
    }

    /// Notes the end of a call of `node`.
    pub fn note(&mut self, receiver: &str, node: NodeId, end: CallEnd, now: Mono) {
        self.sweep(now);
        let is_new = !self.receivers.contains_key(receiver);
        if is_new && (end == CallEnd::Succeeded || self.receivers.len() >= RECEIVERS_MAX) {
            return;
        }
        let routes = self.receivers.entry(receiver.to_owned()).or_default();
        let route = routes.entry(node).or_default();
        if route.is_forgotten(now) {
            *route = Route::default();
        }
        route.note(end, now);
        if !matches!(end, CallEnd::Succeeded | CallEnd::Refused) {
            return;
        }
        self.has_changed |= std::mem::take(&mut route.is_problem);
        // The other node must have failed while this one got through both before and afterwards.
        // Otherwise the receiver may have been down for all.
        let reached_since = route.reached_since.unwrap_or(now);
        for other in routes.values_mut().filter(|other| !other.is_problem) {
            if let Some((first, last)) = other.unreached
                && last.since(first.max(reached_since)) >= PROBLEM_AFTER
            {
                other.is_problem = true;
                self.has_changed = true;
            }
        }
    }

    fn sweep(&mut self, now: Mono) {
        if now < self.next_sweep {
            return;
        }
        self.next_sweep = now + SWEEP_EVERY;
        self.receivers.retain(|_, routes| {
            routes.retain(|_, route| !route.is_forgotten(now));
            routes
                .values()
                .any(|it| it.is_problem || it.unreached.is_some() || it.failures(now) > 0)
        });
    }

    fn route(&self, receiver: &str, node: NodeId) -> Option<&Route> {
        self.receivers.get(receiver)?.get(&node)
    }

    /// How many calls of `node` have just failed, without a success after them.
    pub fn failures(&self, receiver: &str, node: NodeId, now: Mono) -> usize {
        self.route(receiver, node).map_or(0, |route| route.failures(now))
    }

    /// Whether `node` has just got no connection.
    pub fn is_unreached(&self, receiver: &str, node: NodeId, now: Mono) -> bool {
        let unreached = self.route(receiver, node).and_then(|route| route.unreached);
        unreached.is_some_and(|(_, last)| now < last + FAILURE_COUNTS_FOR)
    }

    /// Whether a problem has begun or ended since the last call of this function.
    pub fn take_change(&mut self) -> bool {
        std::mem::take(&mut self.has_changed)
    }

    /// The problems with their nodes.
    pub(super) fn findings(&self, state: &State, now: Mono) -> Vec<(NodeId, Finding)> {
        let mut findings = Vec::new();
        for (receiver, routes) in &self.receivers {
            for (&node, route) in routes {
                let is_member = state.member(node).is_some_and(|it| it.state != MemberState::Left);
                if route.is_problem && !route.is_forgotten(now) && is_member {
                    let subject = ProblemSubject::receiver(receiver);
                    let cause = ProblemCause::ReceiverUnreachable;
                    findings.push((node, Finding::new(cause, subject, MESSAGE)));
                }
            }
        }
        findings
    }
}

impl Route {
    fn note(&mut self, end: CallEnd, now: Mono) {
        self.last_call = now;
        if end == CallEnd::Succeeded {
            self.failures.clear();
        } else {
            self.failures.drain(..self.failures.len() - self.failures(now));
            self.failures.push_back(now);
        }
        match end {
            CallEnd::Succeeded | CallEnd::Refused => {
                self.reached_since.get_or_insert(now);
                self.unreached = None;
            }
            CallEnd::Unsent => {
                self.reached_since = None;
                self.unreached = Some((self.unreached.map_or(now, |(first, _)| first), now));
            }
            CallEnd::Unanswered => {}
        }
    }

    fn failures(&self, now: Mono) -> usize {
        self.failures.len() - self.failures.partition_point(|at| *at + FAILURE_COUNTS_FOR <= now)
    }

    fn is_forgotten(&self, now: Mono) -> bool {
        now.since(self.last_call) >= FORGOTTEN_AFTER
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limited_number_of_receivers_is_remembered_for_a_limited_time() {
        let mut reach = Reach::default();
        let now = Mono(0);
        for number in 0..=RECEIVERS_MAX {
            reach.note(&number.to_string(), NodeId::MIN, CallEnd::Unsent, now);
        }
        let failures = |number: usize| reach.failures(&number.to_string(), NodeId::MIN, now);
        assert_eq!([RECEIVERS_MAX - 1, RECEIVERS_MAX].map(failures), [1, 0]);
        reach.note("0", NodeId::MIN, CallEnd::Succeeded, now + FORGOTTEN_AFTER);
        assert!(reach.is_empty());
    }
}
