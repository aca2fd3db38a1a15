//! What the table of routes says of each route.

use serde_json::Value;

use bellwether_http::Method;
use bellwether_json::object::JsonSchema;

use super::params::{DRY_RUN, RouteParam};
use crate::{Call, Handled, Role};

pub(crate) type Handler = fn(&Call<'_>) -> Handled;

/// One route of the table.
pub(crate) struct Route {
    pub(crate) method: Method,
    /// The path, in which `{name}` stands for any one segment.
    pub(crate) path: &'static str,
    /// The role that the route needs; `None` if it needs no authorisation.
    pub(crate) role: Option<Role>,
    /// What a caller with a scope gets.
    pub(crate) scoping: Scoping,
    /// Whether the handler changes something. This does not depend on the method.
    pub(crate) changes: bool,
    /// Whether a node that is not the leader calls the handler of a change itself.
    pub(crate) is_local: bool,
    /// Whether no record shows that the change was made, so that a node must not repeat it.
    pub(crate) is_unrecorded: bool,
    /// Who responds, if the handler changes nothing.
    pub(crate) served_by: ServedBy,
    /// Whether workers handle the request, too.
    pub(crate) on_worker: bool,
    /// Whether the handler reads the body while it is still arriving.
    pub(crate) is_streamed: bool,
    /// What the route does, in the imperative and without a full stop.
    pub(crate) summary: &'static str,
    /// The parameters of the query that the handler reads.
    pub(crate) query: Vec<RouteParam>,
    /// What the handler reads in the body of the request.
    pub(crate) body: BodyKind,
    /// The status of the response if the request succeeds.
    pub(crate) status: u16,
    /// What that response has as its body.
    pub(crate) reply: ReplyBody,
    pub(crate) handler: Handler,
}

/// How a route treats a caller whose role is only for some jobs. The tests compare the responses of
/// each route with what its row says.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Scoping {
    /// The handler responds as if the other jobs did not exist.
    Filtered,
    /// The handler wants the name of a job, and compares only that with the scope.
    ByName,
    /// The response tells nothing of any job.
    Jobless,
    /// The caller gets 403, because the route concerns all jobs or the cluster.
    Refused,
}

/// Which node responds to a read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ServedBy {
    /// The node that gets the request.
    ThisNode,
    /// The server that gets the request, from its copy of the state. This keeps long lists from the
    /// leader.
    AnyServer,
    /// The leader, because the response needs what only the leader knows.
    Leader,
}

/// The kinds of bodies of requests.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum BodyKind {
    /// The handler reads no body.
    None,
    /// The definition of a job, as keys or as a job file.
    Job,
    /// Some keys of the definition of a job.
    JobKeys,
    /// An object with some of these keys.
    Keys(&'static [RouteParam]),
    /// The lines of a backup, or a list of jobs.
    Backup,
}

/// The kinds of successful responses. A new route needs no variant of its own, see [`json`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum ReplyBody {
    /// JSON with this description and schema.
    Json(&'static str, fn() -> Value),
    Job,
    Jobs,
    /// The job, or its executions if the client has waited for them.
    Run,
    /// A list of times, or an object that also explains the schedule.
    Preview,
    Execution,
    Executions,
    /// The output of a run as text.
    Output,
    Member,
    Members,
    /// Whether this node leads, as a sentence.
    Leads,
    Backup,
    /// Entries of the audit log, one on each line.
    AuditLog,
    Readiness,
    Metrics,
    /// The description of the API.
    Document,
}

/// A response that is the JSON of a `T`.
pub(super) fn json<T: JsonSchema>(description: &'static str) -> ReplyBody {
    ReplyBody::Json(description, T::schema)
}

pub(super) fn reads(path: &'static str, reply: ReplyBody, handler: Handler) -> Route {
    Route {
        method: Method::Get,
        path,
        role: Some(Role::Read),
        scoping: Scoping::Refused,
        changes: false,
        is_local: true,
        is_unrecorded: false,
        served_by: ServedBy::Leader,
        on_worker: false,
        is_streamed: false,
        summary: "",
        query: Vec::new(),
        body: BodyKind::None,
        status: 200,
        reply,
        handler,
    }
}

pub(crate) fn changes(
    method: Method,
    path: &'static str,
    role: Role,
    reply: ReplyBody,
    handler: Handler,
) -> Route {
    let route = reads(path, reply, handler);
    Route { method, role: Some(role), changes: true, is_local: false, ..route }.takes(&[DRY_RUN])
}

/// A change that each node makes by itself, also a worker.
pub(crate) fn local(
    method: Method,
    path: &'static str,
    reply: ReplyBody,
    handler: Handler,
) -> Route {
    let route = changes(method, path, Role::Admin, reply, handler);
    Route { is_local: true, on_worker: true, ..route }
}

pub(crate) fn open(path: &'static str, reply: ReplyBody, handler: Handler) -> Route {
    Route { role: None, on_worker: true, ..reads(path, reply, handler) }
        .served_by(ServedBy::ThisNode)
}

impl Route {
    /// Says what the route does, and how it treats a caller with a scope.
    pub(super) fn does(self, summary: &'static str, scoping: Scoping) -> Self {
        Self { summary, scoping, ..self }
    }

    /// Says who serves a read, if not the leader.
    pub(super) fn served_by(self, served_by: ServedBy) -> Self {
        Self { served_by, ..self }
    }

    /// Says that no record shows the change.
    pub(super) fn unrecorded(self) -> Self {
        Self { is_unrecorded: true, ..self }
    }

    /// Says what the handler reads in the body.
    pub(crate) fn with(self, body: BodyKind) -> Self {
        Self { body, ..self }
    }

    /// Adds parameters of the query.
    pub(crate) fn takes(mut self, query: &[RouteParam]) -> Self {
        self.query.extend_from_slice(query);
        self
    }
}
