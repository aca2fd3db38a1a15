//! Recognizes the data directory of a cluster of one node, which the package creates on each host.

use bellwether_node::RecoveredData;
use bellwether_scheduler::store::Record;

/// What a node would lose if it joined another cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Past {
    /// Nothing: it has always been alone, and has never had a job.
    Unused,
    /// Its jobs or their history. It has always been alone.
    Jobs,
    /// Its place among other nodes; or it has no cluster to lose.
    Shared,
}

/// The past of the node with this data.
pub(crate) fn past(found: &RecoveredData) -> Past {
    let me = found.identity.node;
    let state = &found.state;
    let mut nodes: Vec<_> = state.members().map(|member| member.id).collect();
    nodes.extend(&state.servers().voters);
    let mut has_had_jobs = state.has_had_jobs();
    for entry in &found.records {
        match &entry.record {
            Record::Config(servers) => nodes.extend(servers.voters.iter().chain(&servers.wanted)),
            Record::Node(member) => nodes.push(member.id),
            Record::EpochStart { .. }
            | Record::Checkpoint { .. }
            | Record::ClockCorrected { .. }
            | Record::ClockSetBack(_)
            | Record::Interruption(_)
            | Record::Condition { .. }
            | Record::Stop { .. }
            | Record::Notifications(_)
            | Record::Problem(_)
            | Record::ProblemForgotten(_)
            | Record::Operation(_) => {}
            _ => has_had_jobs = true,
        }
    }
    match (!nodes.is_empty() && nodes.iter().all(|node| *node == me), has_had_jobs) {
        (true, false) => Past::Unused,
        (true, true) => Past::Jobs,
        (false, _) => Past::Shared,
    }
}
