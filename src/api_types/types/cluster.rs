//! The responses about nodes and the cluster.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use bellwether_base::time::Wall;
use bellwether_json::object::{JsonSchema, is_default, json_struct};
use bellwether_json::rfc3339;
use bellwether_scheduler::store::Impairment;

use super::keyword::keywords;
use super::{JsonStr, Keyword};

json_struct! {
    /// The state of a node. All values inside its objects are strings, as in Dkron.
    pub struct NodeStatus<'a> {
        /// This node, and what it knows of the cluster.
        pub agent: AgentStatus<'a>,
        /// The members of the cluster.
        pub serf: MemberCounts,
        /// The tags of this node.
        pub tags: BTreeMap<JsonStr<'a>, JsonStr<'a>>,
    }

    /// A node and the role of its caller.
    pub struct AgentStatus<'a> {
        /// Whether this node is drained. A worker knows that only while it reaches the leader.
        pub drained: JsonStr<'a>,
        /// How often a leader has been elected.
        pub epoch: JsonStr<'a>,
        /// The number of jobs.
        pub jobs: JsonStr<'a>,
        /// The number of the last change that this node knows.
        pub journal_index: JsonStr<'a>,
        /// The name of the leader; empty if there is none.
        pub leader: JsonStr<'a>,
        /// The number of nodes.
        pub members: JsonStr<'a>,
        /// The name of this node.
        pub name: JsonStr<'a>,
        /// The number of open runs.
        pub open_runs: JsonStr<'a>,
        /// Whether the cluster is paused.
        pub paused: JsonStr<'a>,
        /// How many runs have a process on this node.
        pub processes: JsonStr<'a>,
        /// On a drained worker, the runs that are open or will be retried there; otherwise empty.
        pub remaining_runs: JsonStr<'a>,
        /// What the caller may do: read, audit, run, write or admin.
        pub role: JsonStr<'a>,
        /// The names of the servers that respond, separated by commas.
        pub servers: JsonStr<'a>,
        /// The version of the time zones.
        pub tzdata: JsonStr<'a>,
        /// How long the agent has been running.
        pub uptime_seconds: JsonStr<'a>,
        /// The version of the program.
        pub version: JsonStr<'a>,
    }

    /// How many members a cluster has.
    pub struct MemberCounts {
        /// Whether the nodes encrypt their messages.
        pub encrypted: JsonStr<'static>,
        /// How many of them do not respond.
        pub failed: JsonStr<'static>,
        /// How many of them have left.
        pub left: JsonStr<'static>,
        /// The number of nodes.
        pub members: JsonStr<'static>,
    }

    /// The response of `/health`.
    pub struct Health {
        /// The agent runs.
        pub status: JsonStr<'static>,
        /// Whether this node is the leader.
        pub leader: bool,
    }

    /// The response of `/ready`.
    pub struct Readiness<'a> {
        /// For how many seconds the oldest run has been waiting that this node is to start.
        #[serde(skip_serializing_if = "is_default")]
        pub behind: u64,
        /// What is wrong with the files, users and jobs of this node, and with other nodes.
        pub problems: Vec<Problem<'a>>,
        /// Whether the node does all that it should.
        pub ready: bool,
        /// Codes of the reasons why it does not.
        pub reasons: Vec<JsonStr<'a>>,
        /// Codes of what may surprise, but is no failure of the node.
        pub warnings: Vec<JsonStr<'a>>,
    }

    /// The message for a code in [`Readiness`].
    pub struct Problem<'a> {
        /// One of the codes in `reasons` or `warnings`.
        pub code: JsonStr<'a>,
        /// What is wrong. It has names and paths only if the caller has a role.
        pub message: JsonStr<'a>,
    }

    /// A node: the member object of Dkron 0.7.2, with the keys that v4 and bellwether add.
    pub struct Member<'a> {
        /// Its address for other nodes.
        #[serde(rename = "Addr")]
        pub address: JsonStr<'a>,
        /// The same as `ProtocolCur`.
        #[serde(rename = "DelegateCur")]
        pub delegate_current: u16,
        /// The same as `ProtocolMax`.
        #[serde(rename = "DelegateMax")]
        pub delegate_max: u16,
        /// The same as `ProtocolMin`.
        #[serde(rename = "DelegateMin")]
        pub delegate_min: u16,
        /// The name of the node.
        #[serde(rename = "Name")]
        pub name: JsonStr<'a>,
        /// The port of this address.
        #[serde(rename = "Port")]
        pub port: u16,
        /// The form of messages that the cluster uses.
        #[serde(rename = "ProtocolCur")]
        pub protocol_current: u16,
        /// The newest form of messages that the node reads.
        #[serde(rename = "ProtocolMax")]
        pub protocol_max: u16,
        /// The oldest form of messages that the node reads.
        #[serde(rename = "ProtocolMin")]
        pub protocol_min: u16,
        /// 1 is alive, 3 has left, 4 does not respond.
        #[serde(rename = "Status")]
        pub status_code: u8,
        /// Its tags.
        #[serde(rename = "Tags")]
        pub tags: BTreeMap<JsonStr<'a>, JsonStr<'a>>,
        /// What is wrong with the node, if anything is.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub condition: Option<NodeCondition>,
        /// Whether the node gets no new runs.
        pub drained: bool,
        /// When its drain ends, if it does so by itself.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub drained_until: Option<Wall>,
        /// Whether it is away as announced, or as a transient worker; missing otherwise.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        pub expected_absence: bool,
        /// How often a leader has been elected; only the leader has this.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub epoch: Option<u64>,
        /// The number of the node.
        pub id: JsonStr<'a>,
        /// The first files and directories of the node with an error. Their former jobs stay.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub invalid_files: Vec<JsonStr<'a>>,
        /// When it last responded. Without a leader, this may be some seconds off.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub last_seen: Option<Wall>,
        /// In the list: how many runs and retries a drained node has yet to finish. A caller with
        /// a scope does not get it.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub remaining_runs: Option<u32>,
        /// leader, server or worker.
        pub role: Keyword<MemberRole>,
        /// The same as a word: alive, left or failed.
        #[serde(rename = "statusText")]
        pub status: Keyword<MemberStatus>,
        /// The version of its time zones. Each node shows only its own.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub tzdata: Option<JsonStr<'a>>,
        /// The version of the program.
        pub version: JsonStr<'a>,
        /// How the node finds the processes of a run: `cgroup`, `session` or `process-group`.
        pub tracking: Option<JsonStr<'a>>,
        /// In the response to a change: what may surprise.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub warnings: Vec<JsonStr<'a>>,
    }

    /// What keeps a node from working, or soon will.
    pub struct NodeCondition {
        /// no_response, disk_low, disk_full or no_launcher.
        pub cause: Keyword<Impairment>,
        /// With disk_low: for about how many runs its reserve lasts; 0 if it has none. Only the
        /// node itself and the leader show this.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub runs_left: Option<u32>,
        /// When that began.
        #[serde(with = "rfc3339")]
        pub since: Wall,
    }

    /// The current and the wanted voters.
    pub struct VoterList<'a> {
        /// The nodes that get the journal, and will vote.
        pub learners: Vec<Voter<'a>>,
        /// How many more of the voters that respond may fail; 0 without a leader.
        pub tolerates: usize,
        /// Whether other nodes are to vote than those that do.
        pub under_way: bool,
        /// The nodes that vote.
        pub voters: Vec<Voter<'a>>,
        /// The names of the nodes that are to vote.
        pub wanted: Vec<JsonStr<'a>>,
        /// Their numbers, in the same order. Two nodes can have one name.
        pub wanted_ids: Vec<JsonStr<'a>>,
        /// What to know about this number of voters.
        pub warnings: Vec<JsonStr<'a>>,
    }

    /// Whether the cluster is paused. The response to a change has only `paused`.
    pub struct PauseState<'a> {
        /// The note about the pause.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub note: Option<JsonStr<'a>>,
        /// Whether the cluster is paused.
        pub paused: bool,
        /// The last second whose due times still ran.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub since: Option<Option<Wall>>,
        /// When the pause ends by itself. The response to a change has this, too.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub until: Option<Wall>,
        /// Who requested the pause, if that is known.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub author: JsonStr<'a>,
        /// Whether the due times of the pause follow `catchup` when it ends, instead of being
        /// dropped. The response to a change has this, too.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        pub defers: bool,
        /// In the response to its end: the number of jobs whose due times now follow `catchup`.
        #[serde(skip_serializing_if = "is_default")]
        pub deferred_jobs: usize,
        /// In the response to a change: its effect on an earlier pause and on queued runs.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub warnings: Vec<JsonStr<'a>>,
    }

    /// One change in the audit trail.
    pub struct AuditItem<'a> {
        /// The version of the job after the change; the number of the change for others.
        pub version: u64,
        /// When the change was made.
        #[serde(with = "rfc3339")]
        pub time: Wall,
        /// Who requested it: the name of a token, or the number of a user of the host.
        pub who: JsonStr<'a>,
        /// The name of that token or user; empty for an anonymous client.
        pub user: JsonStr<'a>,
        /// The user who has logged in and then become that user, as with sudo.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub login: JsonStr<'a>,
        /// proxy, if the sign-on proxy has named the user.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub via: JsonStr<'a>,
        /// The address that the request came from; empty for a local socket.
        pub from: JsonStr<'a>,
        /// What was done.
        pub action: JsonStr<'a>,
        /// The job, the job and its run, the node, or the note of a pause.
        pub name: JsonStr<'a>,
    }
}

keywords! {
    /// What a node does in the cluster.
    pub enum MemberRole {
        /// The server that makes all decisions.
        Leader = "leader",
        /// It keeps the journal.
        Server = "server",
        /// It only runs jobs.
        Worker = "worker",
    }
}

keywords! {
    /// The status of a node, as Serf defines it.
    pub enum MemberStatus {
        /// It sends messages.
        Alive = "alive",
        /// It has left the cluster.
        Left = "left",
        /// It sends no messages.
        Failed = "failed",
    }
}

impl Member<'_> {
    /// What is wrong with the node, if this version knows that.
    pub fn impairment(&self) -> Option<Impairment> {
        self.condition.as_ref()?.cause.known()
    }
}

impl MemberStatus {
    /// Serf's number for the status.
    pub fn code(self) -> u8 {
        match self {
            Self::Alive => 1,
            Self::Left => 3,
            Self::Failed => 4,
        }
    }
}

/// A node in the [`VoterList`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Voter<'a> {
    /// A member of the cluster.
    Registered(Box<Member<'a>>),
    /// A node that became a voter before it registered.
    Unregistered {
        /// The number of the node.
        id: JsonStr<'a>,
        /// Whether it responds.
        #[serde(rename = "statusText")]
        status: Keyword<MemberStatus>,
    },
}

impl<'a> From<Voter<'a>> for Member<'a> {
    fn from(voter: Voter<'a>) -> Self {
        match voter {
            Voter::Registered(member) => *member,
            Voter::Unregistered { id, status } => Self { id, status, ..Self::default() },
        }
    }
}

impl JsonSchema for Voter<'_> {
    fn schema() -> Value {
        let mut schema = Member::schema();
        schema["required"] = json!(["id"]);
        schema
    }
}
