//! The table of the requests that have no response yet.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bellwether_api::{
    self as api, Caller, ErrorCode, IncrementalRead, RequestLine, RunWait, Scope,
};
use bellwether_base::ident::{Epoch, NodeId, RequestId};
use bellwether_http::{Request, Response};
use bellwether_scheduler::audit::Actor;

/// A request with its sender.
#[derive(Debug)]
pub(crate) struct ClientRequest {
    pub(crate) id: RequestId,
    pub(crate) caller: Caller,
    pub(crate) request: Box<Request>,
}

/// Each request from its arrival until its response.
#[derive(Debug, Default)]
pub(super) struct RequestTable {
    open: BTreeMap<RequestId, OpenRequest>,
    /// How many of them other nodes have forwarded.
    of_nodes: usize,
}

#[derive(Debug, Default)]
pub(super) struct OpenRequest {
    pub(super) origin: Origin,
    /// Why this node serves the read instead of the leader.
    pub(super) stale: Option<ErrorCode>,
    pub(super) ignored: Option<Box<bellwether_api::IgnoredInput>>,
    /// The client wants the end of the run that it starts, instead of the usual response.
    pub(super) run_wait: Option<Box<RunWait>>,
    /// The caller has lost its rights, and gets this response unless its change is being made.
    pub(super) revoked: Option<Box<Response>>,
    pub(super) wait: Wait,
}

/// Who gets the response.
#[derive(Debug)]
pub(super) enum Origin {
    /// A client of this node; `None` if it is gone.
    Client(Option<AuditedRequest>),
    Node(Forwarder),
}

/// What the audit log says of a request if it is refused.
#[derive(Debug)]
pub(super) struct AuditedRequest {
    pub(super) actor: Actor,
    pub(super) scope: Scope,
    pub(super) line: RequestLine,
}

/// A forwarded request as one of its two nodes identifies it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct PeerRequest {
    /// The other node: the leader, or the node that has forwarded the request.
    pub(crate) node: NodeId,
    /// The number that the forwarding node has given to the request.
    pub(crate) number: u64,
}

/// The node that has forwarded a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Forwarder {
    pub(super) node: NodeId,
    /// The number that this node uses for the request.
    pub(super) number: u64,
    /// The only epoch that may handle the request, if the node has named one.
    pub(super) epoch: Option<Epoch>,
    /// Whether the request is a read whose response may be sent in pieces.
    pub(super) takes_pieces: bool,
}

impl Forwarder {
    pub(super) fn request(self) -> PeerRequest {
        PeerRequest { node: self.node, number: self.number }
    }
}

/// What a request waits for.
#[derive(Debug, Default)]
pub(super) enum Wait {
    /// Whatever handles it, which has its ID: the leader for a commit, a restore or a test of
    /// notifications; the agent for measurements or the audit log; a reader for the first output;
    /// or the node for its handover or its leave.
    #[default]
    Handler,
    /// The next leader, or its turn to be forwarded.
    NextLeader(ClientRequest),
    /// The response of the leader. That of a leader that has stepped down is kept, and counts if no
    /// other leader follows.
    Leader(ClientRequest, Option<Response>),
    /// This node must apply what the leader's response shows.
    CatchUp(Response),
    /// This node must apply everything that was committed when the read arrived.
    Read(ClientRequest),
    /// The proof that this node still leads, so that this response is right.
    Majority(Response),
    /// The next step of its read.
    IncrementalRead(Box<IncrementalRead>),
    /// The end of the runs that it has started.
    RunEnd(Box<RunWait>),
    /// The end of another change of the same object, or of a restore.
    OtherChange(ClientRequest),
}

impl ClientRequest {
    /// The idempotency key of the request, as the state keeps it.
    pub(crate) fn key(&self) -> Option<Cow<'_, str>> {
        api::key_text(&self.request, self.caller.scope())
    }
}

impl Default for Origin {
    fn default() -> Self {
        Self::Client(None)
    }
}

impl AuditedRequest {
    pub(super) fn new(caller: &Caller, request: &Request) -> Self {
        let line = RequestLine::of(request);
        Self { actor: caller.who.clone(), scope: caller.scope().clone(), line }
    }
}

impl RequestTable {
    pub(super) fn len(&self) -> usize {
        self.open.len()
    }

    /// How many requests other nodes have forwarded.
    pub(super) fn of_nodes(&self) -> usize {
        self.of_nodes
    }

    pub(super) fn open(&mut self, id: RequestId, origin: Origin) {
        if matches!(origin, Origin::Node(_)) {
            self.of_nodes += 1;
        }
        self.open.insert(id, OpenRequest { origin, ..OpenRequest::default() });
    }

    pub(super) fn close(&mut self, id: RequestId) -> Option<OpenRequest> {
        let open = self.open.remove(&id)?;
        if matches!(open.origin, Origin::Node(_)) {
            self.of_nodes -= 1;
        }
        Some(open)
    }

    pub(super) fn get(&self, id: RequestId) -> Option<&OpenRequest> {
        self.open.get(&id)
    }

    pub(super) fn get_mut(&mut self, id: RequestId) -> Option<&mut OpenRequest> {
        self.open.get_mut(&id)
    }

    /// `None` if the request is from a client of this node.
    pub(super) fn forwarder(&self, id: RequestId) -> Option<Forwarder> {
        match self.get(id)?.origin {
            Origin::Node(forwarder) => Some(forwarder),
            Origin::Client(_) => None,
        }
    }

    /// The request that a node has forwarded with its number.
    pub(super) fn forwarded_by(&self, sender: PeerRequest) -> Option<RequestId> {
        // Forwarded requests have the highest IDs.
        let mut forwarded = self.open.keys().rev().take(self.of_nodes).copied();
        forwarded.find(|&id| self.forwarder(id).is_some_and(|it| it.request() == sender))
    }

    pub(super) fn set_wait(&mut self, id: RequestId, wait: Wait) {
        if let Some(open) = self.get_mut(id) {
            open.wait = wait;
        }
    }

    /// Ends the wait of a request, which stays open.
    pub(super) fn take_wait(&mut self, id: RequestId) -> Wait {
        self.get_mut(id).map(|open| std::mem::take(&mut open.wait)).unwrap_or_default()
    }

    /// The request `id`, if it may have to be handled again.
    pub(super) fn request(&self, id: RequestId) -> Option<&ClientRequest> {
        match &self.get(id)?.wait {
            Wait::NextLeader(client)
            | Wait::Leader(client, _)
            | Wait::Read(client)
            | Wait::OtherChange(client) => Some(client),
            Wait::Handler
            | Wait::CatchUp(_)
            | Wait::Majority(_)
            | Wait::IncrementalRead(_)
            | Wait::RunEnd(_) => None,
        }
    }

    /// Ends the wait of a request, and returns it if it can be handled again.
    pub(super) fn take_request(&mut self, id: RequestId) -> Option<ClientRequest> {
        match self.take_wait(id) {
            Wait::NextLeader(client)
            | Wait::Leader(client, _)
            | Wait::Read(client)
            | Wait::OtherChange(client) => Some(client),
            Wait::Handler
            | Wait::CatchUp(_)
            | Wait::Majority(_)
            | Wait::IncrementalRead(_)
            | Wait::RunEnd(_) => None,
        }
    }
}
