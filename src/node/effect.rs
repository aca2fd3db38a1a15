//! The inputs and the effects of a node: plain data.

use std::collections::{BTreeSet, VecDeque};

use crate::metrics::SystemMeasures;
use bellwether_api::Caller;
use bellwether_api::host::ProblemKind;
use bellwether_base::exec::Tracking;
use bellwether_base::exec::leftover::{Leftover, LeftoverQuestion};
use bellwether_base::exec::order::{LauncherCommand, LauncherEvent, OrphanEnd, Process};
use bellwether_base::exec::output::{LoggedRun, OutputPart, OutputQuestion};
use bellwether_base::exec::policy::PolicyStatus;
use bellwether_base::ident::{
    Boot, Digest, Epoch, Index, Lineage, NodeId, RequestId, RunId, StreamId, Ticket,
};
use bellwether_consensus::cluster::{Envelope, Promise};
use bellwether_consensus::journal::LogPosition;
use bellwether_consensus::journal::RawRecord;
use bellwether_consensus::mesh::{NodeIdentity, ProvenRole};
use bellwether_http::{BodyPiece, Request, Response};
use bellwether_job::node_files::{FileFault, NodeFiles};
use bellwether_notification::NotificationSettings;
use bellwether_scheduler::audit::{
    Actor, ArchiveEvent, AuditTask, Excerpt, LogName, RefusedRequest,
};
use bellwether_scheduler::problems::HostReport;
use bellwether_scheduler::run::runs_log::RunsRecord;
use bellwether_scheduler::run::session;
use bellwether_scheduler::store::{Entry, State};

pub use log::Level;

/// An event outside the node.
#[derive(Debug)]
pub enum Input {
    /// Only time has passed.
    Tick,
    /// A request, which gets one response, by [`Effect::Reply`]. It is complete, except that
    /// [`Effect::ReadBody`] asks for the body of a restore.
    Request {
        /// The number to use in the reply.
        id: RequestId,
        /// The client.
        peer: Caller,
        /// The request.
        request: Box<Request>,
    },
    /// The caller of this request has lost its rights. The request gets this response instead,
    /// unless its change is in the journal already.
    Revoked(RequestId, Box<Response>),
    /// A request that the agent has refused by itself, for the audit log.
    Refused(Actor, RefusedRequest),
    /// The piece of a body that [`Effect::ReadBody`] has requested. `None` if the client is gone:
    /// the rest of the body will not arrive, and the request needs no response.
    Body(RequestId, Option<BodyPiece>),
    /// The client has closed this stream.
    StreamClosed(StreamId),
    /// This batch and all batches before it are durable.
    Durable(Durable),
    /// The progress in writing the snapshot at this index.
    Snapshot(Index, SnapshotEvent),
    /// The outputs that [`Effect::ReadOutputs`] has requested, by record; `None` if a record has
    /// none.
    Outputs(StreamId, Vec<(Index, Option<Vec<u8>>)>),
    /// The part of an output that [`Effect::ReadSpool`] has requested for this node, and the number
    /// of the question.
    Spool(NodeId, u64, OutputPart),
    /// What [`Effect::Measure`] has requested for this request.
    Measured(RequestId, Box<SystemMeasures>),
    /// The first address of an [`Effect::Probe`] that has accepted a connection, if any.
    Probed(RequestId, Option<core::net::SocketAddr>),
    /// A report of the audit log.
    Audit(ArchiveEvent),
    /// A message from the launcher, or the end of the connection to it.
    Launcher(LauncherEvent),
    /// The watched process of this run has ended, or can't be watched. `None` if nobody knows how
    /// it has ended.
    ProcessGone(RunId, Option<OrphanEnd>),
    /// The free space of the disk has changed. The disk reports that before it completes the
    /// batches that have waited for space.
    Space(DiskSpace),
    /// For about how many runs the reserve of the logs lasts; 0 if there is none to rely on.
    RunsLeft(u32),
    /// The wall clock was set, or the machine slept.
    ClockSet,
    /// The time zones on disk may have changed.
    ZonesChanged,
    /// New jobs that name no time zone get this one from now on.
    DefaultZone(String),
    /// The agent has read the files that define jobs.
    Files(Box<NodeFiles>),
    /// The agent has looked at its host.
    Host(Box<HostReport>),
    /// The password of the mail server has changed to this one.
    MailPassword(String),
    /// The settings for notifications have changed to these.
    Notifications(Box<NotificationSettings>),
    /// The launcher has reported the state of its policy.
    Policy(Box<PolicyStatus>),
    /// The launcher finds the processes of runs by this method.
    Tracking(Tracking),
    /// These are now all problems of this kind on the host.
    Problems(ProblemKind, Vec<String>),
    /// A message from another node. The agent has verified the identity of the sender.
    Peer(NodeId, PeerMessage),
    /// The machine of this node has refused a connection, so its agent does not run. A firewall may
    /// do the same.
    PeerGone(NodeId),
    /// The server at this address belongs to a cluster that was recovered from this one.
    Superseded(core::net::SocketAddr),
    /// A server refuses to communicate with this node, for this reason.
    TurnedAway(String),
    /// This start of a node was refused, because another start of it is still connected.
    SecondStart(NodeIdentity, ProvenRole),
    /// The names and addresses at which this node looks for its cluster.
    Sought(Vec<String>),
    /// The connection to this node has closed. Its agent may still run, and connect again.
    PeerDisconnected(NodeId),
    /// The part of a snapshot that [`Effect::ReadSnapshot`] has requested for this node.
    SnapshotPart(NodeId, SnapshotPart),
    /// The servers and their names according to gossip. The node shows them, and chooses among them
    /// whom to ask for the leader. The agent sends these questions only to nodes that have proved
    /// to be servers.
    Servers(Vec<(NodeId, String)>),
    /// The other nodes that are alive according to gossip. This is only shown to users.
    Live(BTreeSet<NodeId>),
    /// The records that [`Effect::ReadRecords`] has requested, in order.
    Records(Vec<RawRecord>),
    /// Stop: start nothing new, wait until all batches are durable, then exit.
    Stop,
    /// The host shuts down: end the jobs at once, report their ends, and stop.
    Shutdown,
}

/// A disk completion.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Durable {
    /// The batch.
    pub ticket: Ticket,
    /// Bytes of the journal after the snapshot.
    pub journal_bytes: u64,
    /// Bytes of the snapshot.
    pub snapshot_bytes: u64,
    /// Bytes of the runs log.
    pub runs_bytes: u64,
    /// How long writing and syncing the batch has taken, in microseconds. 0 for the other batches
    /// that were written with it.
    pub synced_us: u64,
    /// The next snapshot must list the outputs to keep in records before this one; 0 while there is
    /// space for all outputs.
    pub outputs_old: Index,
}

/// The progress of a snapshot that is being written.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SnapshotEvent {
    /// The part is written, and the next one may come.
    PartWritten,
    /// The whole snapshot is durable and in use; this is its SHA-256.
    InForce(Digest),
    /// The snapshot was given up. Further parts of it are ignored.
    GivenUp,
}

/// A step in writing a snapshot.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SnapshotWork {
    /// Begin a snapshot.
    Begin,
    /// Begin a snapshot that the leader sends. It replaces all records up to this position, and the
    /// journal may lack some of them.
    BeginFrom(LogPosition),
    /// Write its next chunks.
    Part(Vec<Vec<u8>>),
    /// Write its last chunks. Then drop the outputs in records before the index, except for those
    /// in the listed records, which are in order. Index 0 drops nothing.
    End(Vec<Vec<u8>>, Vec<Index>, Index),
    /// Give it up.
    Abort,
}

/// How much space the disk has.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum DiskSpace {
    /// Enough.
    #[default]
    Enough,
    /// Little, or only the reserve of the logs: it is kept for runs.
    Low,
    /// Only the last part of the reserve: batches use that up, and then wait for free space.
    Full,
}

/// Something that the agent must do, in this order. The node holds back everything that depends on
/// the disk until the disk has finished, so the agent may carry out an effect at once.
#[derive(Debug)]
pub enum Effect {
    /// Respond to a request.
    Reply(RequestId, Response),
    /// Make this batch durable, then report it with [`Input::Durable`]. Batches keep their order.
    /// Several may share one fsync.
    Commit(Batch),
    /// Take this step of the snapshot at this index, between batches, and report the result with
    /// [`Input::Snapshot`].
    Snapshot(Index, SnapshotWork),
    /// Pass this to the archive of the audit log, and return its reports with [`Input::Audit`]. A
    /// snapshot of this node must not replace records whose entries are not durable there.
    Audit(AuditTask),
    /// Ask the launcher to end its runs and itself. The second time, it kills them.
    StopLauncher,
    /// What has become of the newest [`Input::Files`].
    Files(FileProgress),
    /// Send a message to another node. It may get lost.
    Send(NodeId, PeerMessage),
    /// Read records of the journal from this index on, as many as fit in one message, and return
    /// them with [`Input::Records`].
    ReadRecords(Index),
    /// Read a part of a snapshot for this node, and return it with [`Input::SnapshotPart`]. The
    /// index selects the snapshot, and the last value is the number of the part. If there is no
    /// such snapshot (any more), read the first part of the newest one. If there is none at all, do
    /// nothing.
    ReadSnapshot(NodeId, Index, u64),
    /// Read the outputs of runs that these records contain, and return them with
    /// [`Input::Outputs`].
    ReadOutputs(StreamId, Vec<Index>),
    /// Read a part of the output of a run that this node has kept, and return it with
    /// [`Input::Spool`]. The first value is the node that asks.
    ReadSpool(NodeId, OutputQuestion),
    /// Measure what the response to this request needs, and return it with [`Input::Measured`].
    Measure(RequestId),
    /// Try to connect to these addresses for a restore, and report with [`Input::Probed`].
    Probe(RequestId, Vec<core::net::SocketAddr>),
    /// Wait for the next piece of the body of a restore, and return it with [`Input::Body`]. For
    /// any other request, only report with [`Input::Body`] when the client sends nothing more.
    ReadBody(RequestId),
    /// A stream that was waiting can continue.
    StreamReady(StreamId),
    /// End the process at once and log why: the state of this node is wrong.
    Halt(String),
    /// Replace the runs log with these records, in order with the batches.
    CompactRuns(Vec<RunsRecord>),
    /// Send this to the launcher. If none is connected, drop the command: the node sends the next
    /// launcher everything that matters.
    Launcher(LauncherCommand),
    /// Report with [`Input::ProcessGone`] when the process of this run has ended.
    Watch(RunId, Process),
    /// Write these lines of the output of a run to the logs that it names.
    Publish(Box<LoggedRun>, Vec<String>),
    /// Write a line to the log.
    Log(LogRecord),
    /// Write the line about the end of a run of this node, which has a higher rate limit.
    LogRunEnd(LogRecord),
    /// Send all waiting data, then end the process.
    Exit,
}

/// How far the files of a node have come.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FileProgress {
    /// Their jobs are stored, except those of the files with these faults.
    Stored(Vec<FileFault>),
    /// They are not stored yet, and the node goes on trying.
    Delayed(FileDelay),
}

/// Why the files of a node are not stored yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FileDelay {
    /// The node has no leader.
    NoLeader,
    /// The leader has them, and makes no changes now.
    LeaderBusy,
}

/// A message between two nodes. The module `wire` defines its bytes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PeerMessage {
    /// About elections and the journal.
    Consensus(Envelope),
    /// About runs.
    Session(session::SessionMessage),
    /// Asks which node leads.
    WhoLeads,
    /// This node leads, in this epoch. The agent accepts this from servers only.
    Leads(NodeId, Epoch),
    /// Asks up to which index the journal must be applied for a consistent read.
    ReadIndex(u64),
    /// The response to [`PeerMessage::ReadIndex`]; `None` if the receiver can't determine the
    /// index.
    ReadAt(u64, Option<Index>),
    /// A client's request that only the leader can serve. The sender has authenticated the client.
    Forward(u64, Box<ForwardedRequest>),
    /// The response to [`PeerMessage::Forward`], and the last record that the leader had applied.
    /// If a restore's response has no body, [`PeerMessage::ResponseWanted`] asks for the body.
    Response(u64, Index, Box<ForwardedResponse>),
    /// The caller of the [`PeerMessage::Forward`] with this number has lost its rights.
    Revoked(u64),
    /// A part of a snapshot.
    SnapshotPart(SnapshotPart),
    /// Asks for a part of the snapshot at this index, by its number.
    SnapshotWanted(Index, u64),
    /// The leader asks for a piece of the body of a forwarded restore. The numbers are those of
    /// [`PeerMessage::Forward`] and of the piece, counted from 0.
    BodyWanted(u64, u64),
    /// The response to [`PeerMessage::BodyWanted`]; `None` if the client is gone.
    BodyPiece(u64, u64, Option<BodyPiece>),
    /// Asks the leader for a piece of its response to a forwarded restore. The numbers are those of
    /// [`PeerMessage::Forward`] and of the piece, counted from 0.
    ResponseWanted(u64, u64),
    /// The response to [`PeerMessage::ResponseWanted`]; `None` if the leader does not have the
    /// piece.
    ResponsePiece(u64, u64, Option<BodyPiece>),
    /// A server asks for the output of a run of the receiver.
    ReadOutput(OutputQuestion),
    /// The response to [`PeerMessage::ReadOutput`], with the number of the question.
    OutputPart(u64, OutputPart),
    /// A server asks for the entries of the audit log after this number.
    AuditWanted(LogName, u64),
    /// The response to [`PeerMessage::AuditWanted`].
    AuditExcerpt(LogName, u64, Excerpt),
    /// A server asks for the processes that ended runs of the receiver have left, or ends them.
    LeftoversWanted(LeftoverQuestion),
    /// The response to [`PeerMessage::LeftoversWanted`], with the number of the question; `None` if
    /// the launcher cannot tell.
    Leftovers(u64, Option<Vec<Leftover>>),
}

/// A client's request on its way to the leader.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ForwardedRequest {
    /// The client.
    pub caller: Caller,
    /// The request, without credentials.
    pub request: Request,
    /// The only epoch that may handle it; `None` if the message names none.
    pub epoch: Option<Epoch>,
}

/// The leader's response to a [`ForwardedRequest`]. Make it from a [`Response`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ForwardedResponse {
    pub(crate) response: Response,
    /// Whether it is the error `no_leader`, so that the next leader may handle the request.
    pub(crate) has_no_leader: bool,
}

/// A part of a snapshot.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SnapshotPart {
    /// The last record that the snapshot contains.
    pub position: LogPosition,
    /// The SHA-256 of all its chunks.
    pub digest: Digest,
    /// Counted from 0.
    pub number: u64,
    /// Its chunks.
    pub chunks: Vec<Vec<u8>>,
    /// Whether this is the last part.
    pub is_last: bool,
}

/// What the disk must write after one turn of the node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Batch {
    /// The number to use in the completion.
    pub ticket: Ticket,
    /// The promise to be written, before anything else in the batch.
    pub promise: Option<Promise>,
    /// Records after this one are removed before new ones are appended.
    pub cut: Option<Index>,
    /// Records of the replicated journal.
    pub records: Vec<RawRecord>,
    /// Records of the runs log.
    pub runs: Vec<RunsRecord>,
}

/// A log line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogRecord {
    /// Its severity.
    pub level: Level,
    /// What happened: a fixed text.
    pub message: &'static str,
    /// The details, by name.
    pub fields: Vec<(&'static str, String)>,
}

/// The identity of a node and of its data directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DirectoryIdentity {
    /// The node.
    pub node: NodeId,
    /// Its data directory.
    pub store: bellwether_base::ident::StoreId,
    /// The starts that the directory had recorded before this one.
    pub found: Lineage,
    /// This start.
    pub boot: Boot,
    /// The last promise in an election.
    pub promise: Promise,
}

/// What a data directory holds.
#[derive(Debug)]
pub struct RecoveredData {
    /// The identity of this node.
    pub identity: DirectoryIdentity,
    /// The state in the snapshot; an empty state if there is no snapshot.
    pub state: State,
    /// The journal records after the snapshot, in order. Some of them may not be committed.
    pub records: Vec<Entry>,
    /// The records of the runs log.
    pub runs: Vec<RunsRecord>,
    /// The index and the SHA-256 of the snapshot.
    pub checkpoint: Option<(Index, Digest)>,
}

/// Whether a stream continues.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Produced {
    /// There is more.
    More,
    /// It continues after [`Effect::StreamReady`].
    Waiting,
    /// The stream is complete.
    Done,
    /// The rest can't be produced. The client must see that the response is incomplete.
    Cut,
}

/// The effects that the agent has not polled yet. All parts of a node add to the one queue, which
/// keeps their order.
#[derive(Debug, Default)]
pub(crate) struct Effects(VecDeque<Effect>);

impl Effects {
    pub(crate) fn push(&mut self, effect: Effect) {
        self.0.push_back(effect);
    }

    pub(crate) fn pop(&mut self) -> Option<Effect> {
        self.0.pop_front()
    }

    pub(crate) fn log(
        &mut self,
        level: Level,
        message: &'static str,
        fields: Vec<(&'static str, String)>,
    ) {
        self.push(Effect::Log(LogRecord { level, message, fields }));
    }

    /// Sends a message to another node.
    pub(crate) fn send(&mut self, to: NodeId, message: PeerMessage) {
        self.push(Effect::Send(to, message));
    }

    /// Asks the node of a run for a part of its output. This node is `me`.
    pub(crate) fn read_output(&mut self, me: NodeId, question: OutputQuestion) {
        if question.run.node == me {
            self.push(Effect::ReadSpool(me, question));
        } else {
            self.send(question.run.node, PeerMessage::ReadOutput(question));
        }
    }

    /// Sends a message of a session; does nothing with `None`: there is no session.
    pub(crate) fn send_session(
        &mut self,
        to: NodeId,
        message: impl Into<Option<session::SessionMessage>>,
    ) {
        if let Some(message) = message.into() {
            self.send(to, PeerMessage::Session(message));
        }
    }
}

#[cfg(test)]
impl Effects {
    pub(crate) fn queue(&mut self) -> &mut VecDeque<Effect> {
        &mut self.0
    }
}
