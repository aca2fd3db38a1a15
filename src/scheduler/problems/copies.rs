//! The nodes of which a second agent, with a copy of the data directory, keeps being rejected.
//!
//! The start that came first has the place of the node, even if it is a clone for a test. The other
//! one asks again and again, until somebody stops or resets it. A single rejection means nothing:
//! a message of the former start may be late, or its connection may outlast a power failure.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::ident::{Boot, NodeId};
use bellwether_base::time::Mono;

use crate::store::{Finding, Member, MemberState, ProblemCause, ProblemSubject, State};

/// For how long an agent must be rejected, until that is a problem.
const PROBLEM_AFTER: Duration = Duration::from_secs(10);
/// An agent that has not asked for this time is gone. One that knows no leader asks all servers.
const GONE_AFTER: Duration = Duration::from_mins(1);

const MESSAGE: &str = "an agent is rejected, because another one has started from a copy of the \
                       same data directory; the log of the leader has its address; stop the wrong \
                       one, and if you need the rejected one, run there: bellwether cluster join \
                       ADDRESS --reset";

/// The rejections of each registered node.
#[derive(Debug)]
pub(super) struct Copies(BTreeMap<NodeId, Rejections>);

#[derive(Debug)]
struct Rejections {
    /// The registered start at the first of them.
    beside: Boot,
    first: Mono,
    last: Mono,
    is_problem: bool,
}

impl Copies {
    /// For a new leader, which waits for the agents of the recorded problem to ask again.
    pub(super) fn new(state: &State, now: Mono) -> Self {
        let mut copies = BTreeMap::new();
        for (_, problem) in state.standing_problems() {
            if problem.finding.cause == ProblemCause::NodeCopied {
                for node in &problem.nodes {
                    let known =
                        Rejections { beside: Boot(0), first: now, last: now, is_problem: true };
                    copies.insert(*node, known);
                }
            }
        }
        Self(copies)
    }

    /// Notes that another start of `member` was rejected. Returns whether that begins a problem.
    pub(super) fn note(&mut self, member: &Member, proved_until: Option<Mono>, now: Mono) -> bool {
        let new = || Rejections { beside: member.boot, first: now, last: now, is_problem: false };
        let known = self.0.entry(member.id).or_insert_with(new);
        if known.are_over(now) || (!known.is_problem && known.beside != member.boot) {
            *known = new();
        }
        known.last = now;
        let has_lasted = proved_until.is_some_and(|until| known.first + PROBLEM_AFTER <= until);
        let begins = has_lasted && !known.is_problem;
        known.is_problem |= begins;
        begins
    }

    /// The problem with each of its nodes.
    pub(super) fn findings(&mut self, state: &State, now: Mono) -> Vec<(NodeId, Finding)> {
        self.0.retain(|node, known| {
            let member = state.member(*node);
            !known.are_over(now) && member.is_some_and(|it| it.state == MemberState::Registered)
        });
        let cause = ProblemCause::NodeCopied;
        let mut findings = Vec::new();
        for (&node, known) in &self.0 {
            if known.is_problem {
                findings.push((node, Finding::new(cause, ProblemSubject::Settings, MESSAGE)));
            }
        }
        findings
    }
}

impl Rejections {
    fn are_over(&self, now: Mono) -> bool {
        self.last + GONE_AFTER <= now
    }
}
