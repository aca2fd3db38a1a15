//! Sessions: a leader and each node that runs jobs check that they can reach each other.
//!
//! A node greets the leader and is registered. After that, both of them send beats. The messages of
//! a session are numbered. A node or leader that detects a missing message ends the session. In the
//! next session, the leader asks about every run whose state it does not know. This module does not
//! decide what happens to a run.

mod leader_session;
mod sessions;

use core::net::SocketAddr;
use std::time::Duration;

use bellwether_base::exec::order::SpawnOrder;
use bellwether_base::exec::output::LoggedRun;
use bellwether_base::ident::{Epoch, RunId};
use bellwether_base::time::{Mono, Wall};
use bellwether_job::node_files::{FileReceipt, NodeFiles};

use crate::problems::HostReport;
use crate::store::{Ending, Impairment, Member};

pub use leader_session::LeaderSession;
pub use sessions::{SESSIONS_MAX, Sessions};

/// The shortest time between two beats.
pub(crate) const BEAT_MIN: Duration = Duration::from_secs(2);
/// A beat may be early or late by this part of its interval. The leader then sends many beats at
/// once, and each node responds with its own, so that an idle leader rarely wakes up.
const BEAT_SLACK_DIVISOR: u32 = 4;
/// A session ends when one side has received nothing for the time of this many beats.
const BEATS_UNTIL_OVER: u32 = 10;

/// A message of a session.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SessionMessage {
    /// The leader's epoch.
    pub epoch: Epoch,
    /// The number of the session, chosen at random by the node that greeted.
    pub session: u64,
    /// Counted from 0 in each direction.
    pub number: u64,
    /// The content.
    pub body: SessionBody,
}

/// The messages between a leader and a node that runs jobs. A leader and its own node use the same
/// messages, without a session.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SessionBody {
    /// To the leader: the node requests a session and this registration.
    Greeting(Box<Member>),
    /// To the leader: the state of a run.
    Report(RunId, RunReport),
    /// In both directions: the sender is alive. Contains its clock, and the time until its next
    /// beat.
    Beat(Mono, Duration),
    /// To the node: the session has begun. Contains the same times as a beat.
    Welcome(Mono, Duration),
    /// To the node: start this run.
    Order(Box<Order>),
    /// To the node: report the state of this run.
    Question(RunId),
    /// To the node: end this run or do not start it, and report its state.
    Kill(RunId),
    /// To the node: write the output of this run, which has ended, to these logs.
    Publish(RunId, Box<LoggedRun>),
    /// To the node: the end of this run is committed.
    Settle(RunId),
    /// To the node: there is no such session. Contains a reason if the leader refuses the node.
    Over(Option<String>),
    /// To the node: give back the order for this run, unless it may have a process. The response is
    /// [`RunReport::Withdrawn`] or [`RunReport::Kept`].
    Withdraw(RunId),
    /// To the node, and without effect. Only a leader of version 0.8.0 sends it.
    ConditionWanted,
    /// To the leader: what is wrong with the node. This needs no session, so that a new leader
    /// knows it before it gives the node any work.
    Condition(Option<Impairment>),
    /// To the leader: the files of the node, in each session and after each reload.
    Files(Box<NodeFiles>),
    /// To the node: these files are stored.
    FilesStored(FileReceipt),
    /// To the node, in each session and after each change.
    Briefing(Box<Briefing>),
    /// To the leader, if that has sent a briefing: the node is stopping, and starts no further run.
    /// The leader confirms it by repeating its briefing. As the only server, it sends this too.
    Retired,
    /// To the leader: in each session, and after each change.
    Host(Box<HostReport>),
}

/// What a node must know of the state, although it may have no journal.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Briefing {
    /// How many runs it has yet to finish, if it is a drained worker.
    pub remaining_runs: Option<u32>,
    /// The addresses of the voters.
    pub voters: Vec<SocketAddr>,
}

/// An order to start a run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Order {
    /// The epoch of the leader that gave it.
    pub epoch: Epoch,
    /// No process may be started for the run after this time. In a message, this is the time of the
    /// leader's clock.
    pub deadline: Mono,
    /// The process. The worker fills in the instance of its launcher.
    pub spawn: SpawnOrder,
}

/// The state of a run on its node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RunReport {
    /// It has no process and never had one; it may be ordered again.
    NeverStarted,
    /// The node has accepted it, and starts its process as soon as it can.
    Starting,
    /// It has a process, which started at this time.
    Running(Wall),
    /// It has ended, and the node has recorded this on its disk. Contains the end of the output.
    Ended(Ending, Vec<u8>),
    /// It never had a process, and gets none without another order.
    Withdrawn,
    /// It may have a process, so its order can't be withdrawn.
    Kept,
}

#[cfg(test)]
mod tests;
