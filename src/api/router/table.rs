//! The table of routes. Each route has a method, a path, the role that it needs, a handler, and
//! a way to treat scopes. The document of the API is written from this table.

use std::sync::LazyLock;

use serde_json::Value;

use bellwether_http::{Method, Request, Response};
use bellwether_json::object::ToJson;

use super::idempotency::RoutedPath;
use super::openapi;
use super::params::{
    ACK_NODE, ACK_REASON, ADD, ADOPT, AFTER_ENTRY, ALL_DUE, APPLY, AT, AUDIT_FILTERS, BEFORE,
    BEFORE_ENTRY, CALLBACK_FILTERS, CLUSTER, COUNT, DAYS, DELETE_UP_TO, DUE_AT, DUE_BEFORE,
    DUE_SINCE, DUE_UNTIL, END, ENDED_SINCE, ENDS_AFTER, ENDS_AT, ENTRIES, EXECUTION, EXPLAIN,
    EXTEND, FIELDS, FOLLOW, FORCE, FORCE_RERUN, FREQUENT, FROM, GROUPED, IF_SEEN, IF_UNDONE,
    INCIDENT_STATE, JOB, JOB_AGAIN, JOB_FILTERS, JOB_NOTE, JOB_SORT, KEEP_DISABLED, KILL,
    LAST_FAILURES, LOCAL_ZONE, LOGGED_SINCE, LOGGED_UNTIL, MASKED, MEMBER_SORT, NAME, NEW, NODE,
    NOTE, OLD, ON_NODE, OPEN_RUN_SORT, OUTPUT_MAX, OWED_SINCE, PAGE, PARAMS, PARTIAL, PLAN, PRUNE,
    REACHES, READER_ZONE, REASON, RECEIVER_STEP, REMOVE, REPLACE, RUN_ON_CREATE, RUN_SORT,
    SCHEDULE, SCHEMA, SELECTORS, SET, SILENCE_KEYS, SINCE, SKIP, START, STATE, STEP, TIMEZONE, TO,
    UNTIL, USER, VERSION, VOTER, WAIT, WITHDRAW, WITHOUT_NEXT,
};
use super::route::Scoping::{ByName, Filtered, Jobless, Refused};
use super::route::{BodyKind, ReplyBody, Route, ServedBy, changes, json, local, open, reads};
use crate::auth::role::Role;
use crate::auth::whoami;
use crate::cluster::operations::{forget, kill};
use crate::cluster::{audit, operations, voters};
use crate::error::{ApiError, ErrorCode};
use crate::jobs::control::{acknowledge, silence, trigger};
use crate::jobs::edit::{self, versions};
use crate::jobs::read::{self, preview};
use crate::jobs::{notify, why};
use crate::runs::{all_jobs, leftovers, output, rerun};
use crate::status::{
    incidents, lanes, locks, metadata, receivers, stats, summary, suspensions, timeline, upcoming,
};
use crate::types::{
    Acknowledgement, AllowedMethods, AttentionItem, AuditItem, DeletedJob, DueTimeOutcome,
    Explanation, Health, HeldLock, Identity, IncidentItem, JobVersion, JsonStr, Lanes,
    LeftoverList, MetadataSummary, NodeStatus, NotifyResult, PauseState, Receiver, RerunPreview,
    RestoredJob, Stats, Summary, Suspension, Timeline, UpcomingJob, VoterList,
};
use crate::{ApiAction, Call, Handled, backup, cluster, runs};

/// The route of a request, and the segments of its path that have names in the table.
pub(crate) struct RouteMatch {
    pub(crate) route: &'static Route,
    pub(crate) segments: Vec<String>,
}

impl RouteMatch {
    pub(crate) fn path(&self) -> RoutedPath<'_> {
        let Route { path, is_streamed, .. } = *self.route;
        RoutedPath { pattern: path, segments: &self.segments, is_streamed }
    }
}

/// All routes. A request for a listed path with an unlisted method gets the response 405.
pub(crate) static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(|| {
    [
        jobs_routes(),
        timeline_routes(),
        execution_routes(),
        leftover_routes(),
        overview_routes(),
        control_routes(),
        incident_routes(),
        cluster_routes(),
        data_routes(),
        audit_routes(),
    ]
    .into_iter()
    .flatten()
    .collect()
});

fn jobs_routes() -> Vec<Route> {
    use Method::{Delete, Patch, Post, Put};
    let stores = |method, path, handler| Route {
        status: 201,
        ..changes(method, path, Role::Write, ReplyBody::Job, handler)
            .takes(&[RUN_ON_CREATE, WITHDRAW, FIELDS])
            .with(BodyKind::Job)
    };
    let merges = |path| stores(Patch, path, edit::merge).with(BodyKind::JobKeys);
    let sets = |path, handler, keys| {
        changes(Post, path, Role::Write, ReplyBody::Job, handler).with(BodyKind::Keys(keys))
    };
    let runs = |path| {
        changes(Post, path, Role::Run, ReplyBody::Run, trigger::run)
            .takes(&[FORCE, WAIT])
            .with(BodyKind::Keys(&[PARAMS]))
    };
    let results = json::<Vec<NotifyResult<'_>>>("the delivery result for each recipient");
    let ended = json::<Vec<DueTimeOutcome>>("the outcomes");
    let reason = json::<Explanation<'_>>("why the job did or did not run");
    vec![
        reads("/v1/jobs", ReplyBody::Jobs, read::list)
            .does("List the jobs", Filtered)
            .served_by(ServedBy::AnyServer)
            .takes(&JOB_FILTERS)
            .takes(&CALLBACK_FILTERS)
            .takes(&PAGE)
            .takes(&[JOB_SORT, GROUPED, FIELDS]),
        stores(Post, "/v1/jobs", edit::replace)
            .does("Create a job, or replace its definition", Filtered),
        merges("/v1/jobs").does("Create a job, or change the given keys", Filtered),
        reads("/v1/jobs/{job}", ReplyBody::Job, read::show)
            .does("Show a job", Filtered)
            .takes(&[FIELDS, MASKED]),
        stores(Put, "/v1/jobs/{job}", edit::replace)
            .does("Create the job of this name, or replace its definition", Filtered),
        merges("/v1/jobs/{job}")
            .does("Create the job of this name, or change the given keys", Filtered),
        changes(Delete, "/v1/jobs/{job}", Role::Write, ReplyBody::Job, edit::delete)
            .does("Delete a job", Filtered)
            .takes(&[KILL, IF_SEEN]),
        runs("/v1/jobs/{job}").does("Run a job now, even a disabled one", Filtered),
        runs("/v1/jobs/{job}/run").does("Run a job now", Filtered),
        sets("/v1/jobs/{job}/toggle", edit::toggle, &[REASON, JOB_NOTE, ENDS_AFTER, ENDS_AT])
            .does("Enable a disabled job, or disable an enabled one", Filtered)
            .takes(&[LOCAL_ZONE]),
        sets("/v1/jobs/{job}/enable", edit::enable, &[JOB_NOTE])
            .does("Enable a job", Filtered)
            .takes(&[OWED_SINCE, LOCAL_ZONE, IF_SEEN]),
        sets("/v1/jobs/{job}/disable", edit::disable, &[REASON, JOB_NOTE, ENDS_AFTER, ENDS_AT])
            .does("Disable a job", Filtered)
            .takes(&[EXTEND, LOCAL_ZONE, IF_SEEN]),
        changes(Post, "/v1/jobs/{job}/notify-test", Role::Run, results, notify::test)
            .does("Send a test notification to each recipient of a job", Filtered)
            .unrecorded(),
        reads("/v1/jobs/{job}/next", ReplyBody::Preview, preview::of_job)
            .does("List the next due times of a job", Filtered)
            .takes(&[COUNT, EXPLAIN]),
        reads("/v1/jobs/{job}/why", reason, why::explain)
            .does("Explain why a job did or did not run", Filtered)
            .takes(&[AT, READER_ZONE]),
        reads("/v1/jobs/{job}/outcomes", ended, runs::list_outcomes)
            .does("List what has become of each due time of a job, newest first", Filtered)
            .takes(&[START, END, FIELDS]),
    ]
}

fn timeline_routes() -> Vec<Route> {
    let due = json::<Vec<UpcomingJob<'_>>>("the jobs that are due");
    let attention = json::<Vec<AttentionItem<'_>>>("the jobs that need attention");
    vec![
        reads("/v1/upcoming", due, upcoming::list)
            .does("List the jobs that are due next, soonest first", Filtered)
            .takes(&[START, END, DUE_UNTIL, LOCAL_ZONE, GROUPED, FIELDS, ON_NODE, PLAN])
            .takes(&SELECTORS),
        reads("/v1/attention", attention, timeline::attention)
            .does(
                "List the jobs that fail, are late, or run longer than usual, newest first",
                Filtered,
            )
            .takes(&[START, END])
            .takes(&SELECTORS),
        reads("/v1/schedule/next", ReplyBody::Preview, preview::of_schedule)
            .does("List the next due times of a schedule", Filtered)
            .takes(&[SCHEDULE, TIMEZONE, NAME, COUNT, EXPLAIN]),
    ]
}

fn execution_routes() -> Vec<Route> {
    use Method::{Delete, Post};
    let lists = |path| {
        let route = reads(path, ReplyBody::Executions, runs::list);
        route.takes(&PAGE).takes(&[RUN_SORT, STATE, OUTPUT_MAX, FIELDS, JOB_AGAIN])
    };
    // The handler forwards the request itself, unless the run is over already.
    let ends = |path, role, handler| {
        let route = changes(Post, path, role, ReplyBody::Execution, handler).takes(&[OUTPUT_MAX]);
        Route { is_local: true, ..route }
    };
    vec![
        lists("/v1/jobs/{job}/executions").does("List the executions of a job", Filtered),
        reads("/v1/executions", ReplyBody::Executions, all_jobs::list)
            .does("List the executions of all jobs, newest first", Filtered)
            .takes(&[START, END, STATE, JOB, NODE, SINCE, UNTIL, LOCAL_ZONE, BEFORE])
            .takes(&SELECTORS)
            .takes(&[OUTPUT_MAX, FIELDS]),
        reads(
            "/v1/timeline",
            json::<Timeline>("what ended and what is due in each step"),
            timeline::show,
        )
        .does("Count the runs of all jobs or of one, and the due times, in equal steps", Filtered)
        .takes(&[FROM, REACHES, LOCAL_ZONE, STEP, JOB, FREQUENT])
        .takes(&SELECTORS),
        reads(
            "/v1/summary",
            json::<Summary<'_>>(
                "the jobs that need attention, the open runs, and the next due job",
            ),
            summary::show,
        )
        .does("Show the jobs that need attention, the open runs, and what is due next", Filtered)
        .takes(&[WITHOUT_NEXT])
        .takes(&SELECTORS),
        lists("/v1/executions/{job}")
            .does("List the executions of a job, as in Dkron 0.7", Filtered),
        reads("/v1/jobs/{job}/executions/{id}", ReplyBody::Execution, runs::show)
            .does("Show an execution", Filtered)
            .takes(&[OUTPUT_MAX]),
        changes(
            Delete,
            "/v1/jobs/{job}/executions",
            Role::Write,
            ReplyBody::Job,
            edit::clear_history,
        )
        .does("Clear the history of a job", Filtered),
        reads("/v1/jobs/{job}/executions/{id}/output", ReplyBody::Output, output::show)
            .does("Show the full output of a run", Filtered)
            .served_by(ServedBy::AnyServer)
            .takes(&[FOLLOW]),
        ends("/v1/jobs/{job}/executions/{id}/kill", Role::Run, kill).does("Kill a run", Filtered),
        ends("/v1/jobs/{job}/executions/{id}/forget", Role::Write, forget)
            .does("Abandon a run on a node that will not return", Filtered),
        reads("/v1/busy", ReplyBody::Executions, runs::busy)
            .does("List the open runs of all jobs", Filtered)
            .takes(&PAGE)
            .takes(&[OPEN_RUN_SORT, OUTPUT_MAX, FIELDS])
            .takes(&SELECTORS),
    ]
}

fn leftover_routes() -> Vec<Route> {
    let list = json::<LeftoverList>("the ended runs that still have processes");
    let path = "/v1/jobs/{job}/leftovers/{id}/kill";
    let kill = changes(Method::Post, path, Role::Run, list, leftovers::kill);
    vec![
        reads("/v1/leftovers", list, leftovers::list)
            .does("List the processes that ended runs have left", Filtered)
            .served_by(ServedBy::AnyServer)
            .takes(&[JOB])
            .takes(&SELECTORS),
        kill.does("End the processes that an ended run has left", Filtered),
    ]
}

fn overview_routes() -> Vec<Route> {
    let spans = json::<Lanes>("the runs and due times of each job");
    let counts = json::<MetadataSummary>("the values of each key, with their numbers of jobs");
    let numbers = json::<Vec<Receiver>>("the numbers of callbacks for each receiver");
    let receivers = reads("/v1/receivers", numbers, receivers::list);
    vec![
        receivers
            .does("Count the callbacks of each receiver by their stage", Filtered)
            .takes(&[FROM, REACHES, LOCAL_ZONE, RECEIVER_STEP, ON_NODE])
            .takes(&SELECTORS),
        reads("/v1/timeline/lanes", spans, lanes::show)
            .does("Show the runs and due times of each job, jobs with failures first", Filtered)
            .takes(&[START, END, FROM, REACHES, LOCAL_ZONE, JOB, GROUPED])
            .takes(&SELECTORS),
        reads("/v1/stats", json::<Stats>("the numbers of runs by day"), stats::show)
            .does("Count the successes and failures of each day", Filtered)
            .takes(&[DAYS])
            .takes(&SELECTORS),
        reads("/v1/metadata", counts, metadata::show)
            .does("Count the jobs and the failing jobs by set and by metadata", Filtered)
            .takes(&SELECTORS),
    ]
}

fn control_routes() -> Vec<Route> {
    use Method::{Delete, Post};
    let reruns = |path, handler| {
        changes(Post, path, Role::Run, ReplyBody::Run, handler).takes(&[
            FORCE_RERUN,
            IF_SEEN,
            IF_UNDONE,
            LAST_FAILURES,
            WAIT,
        ])
    };
    let kept = json::<Vec<JobVersion>>("the versions that are kept");
    let suspended = json::<Vec<Suspension<'_>>>("the jobs that are silenced or disabled");
    vec![
        reads("/v1/jobs/{job}/versions", kept, versions::list)
            .does("List the versions of a job, even of a deleted one", Filtered)
            .served_by(ServedBy::AnyServer)
            .takes(&PAGE)
            .takes(&[MASKED]),
        reads("/v1/deleted-jobs", json::<Vec<DeletedJob>>("the jobs"), versions::list_deleted)
            .does("List the deleted jobs that can be restored, the last deletion first", Filtered)
            .served_by(ServedBy::AnyServer)
            .takes(&[START, END])
            .takes(&SELECTORS),
        changes(Delete, "/v1/jobs/{job}/versions", Role::Write, kept, versions::clear)
            .does("Forget the former versions of a job", Filtered)
            .takes(&[USER]),
        changes(Post, "/v1/jobs/{job}/rollback", Role::Write, ReplyBody::Job, versions::rollback)
            .does("Store an earlier version of a job again", Filtered)
            .with(BodyKind::Keys(&[VERSION])),
        reads("/v1/jobs/{job}/rerun", json::<RerunPreview>("the due times"), rerun::plan)
            .does("List the due times that lack a success, or all; oldest first", Filtered)
            .served_by(ServedBy::AnyServer)
            .takes(&[DUE_SINCE, DUE_BEFORE, DUE_AT, ALL_DUE, LOCAL_ZONE]),
        reruns("/v1/jobs/{job}/rerun", rerun::of_due_time)
            .does("Repeat a due time that has not succeeded, or any past one", Filtered)
            .takes(&[DUE_AT, ALL_DUE, LOCAL_ZONE]),
        reruns("/v1/jobs/{job}/executions/{id}/rerun", rerun::of_execution)
            .does("Repeat the due time of an execution", Filtered),
        changes(Post, "/v1/jobs/{job}/silence", Role::Write, ReplyBody::Job, silence::begin)
            .does("Send no notifications about a job for some time", Filtered)
            .takes(&[EXTEND, LOCAL_ZONE, IF_SEEN])
            .with(BodyKind::Keys(&SILENCE_KEYS)),
        changes(Post, "/v1/jobs/{job}/unsilence", Role::Write, ReplyBody::Job, silence::end)
            .does("End all silences of a job", Filtered)
            .takes(&[IF_SEEN]),
        reads("/v1/suspensions", suspended, suspensions::list)
            .does("List the jobs that are silenced or disabled", Filtered)
            .served_by(ServedBy::AnyServer)
            .takes(&[START, END])
            .takes(&SELECTORS),
        reads("/v1/locks", json::<Vec<HeldLock<'_>>>("the locks"), locks::list)
            .does("List the locks that are held", Refused)
            .served_by(ServedBy::AnyServer)
            .takes(&[START, END]),
    ]
}

fn incident_routes() -> Vec<Route> {
    let list = json::<Vec<IncidentItem>>("the incidents");
    let done = json::<Acknowledgement>("what was acknowledged");
    let path = "/v1/jobs/{job}/ack";
    let ack = changes(Method::Post, path, Role::Write, done, acknowledge::acknowledge);
    vec![
        reads("/v1/incidents", list, incidents::list)
            .does("List the work that has failed, was lost or was missed", Filtered)
            .served_by(ServedBy::AnyServer)
            .takes(&[START, END, ENDED_SINCE, LOCAL_ZONE, INCIDENT_STATE, JOB, EXECUTION])
            .takes(&SELECTORS),
        ack.does("Acknowledge the open incidents of a job", Filtered)
            .takes(&[IF_SEEN])
            .with(BodyKind::Keys(&[ACK_REASON, ACK_NODE])),
    ]
}

fn cluster_routes() -> Vec<Route> {
    use Method::{Delete, Get, Post};
    let manages = |method, path, reply, handler| changes(method, path, Role::Admin, reply, handler);
    let pause_state = json::<PauseState<'_>>("whether the cluster is paused");
    let voter_list = json::<VoterList<'_>>("the voters");
    let pauses = |path, handler| changes(Post, path, Role::Write, pause_state, handler);
    let status = json::<NodeStatus<'_>>("the state of this node");
    vec![
        Route { on_worker: true, ..reads("/v1", status, cluster::status) }
            .does("Show the state of this node", Filtered)
            .served_by(ServedBy::ThisNode),
        reads("/v1/members", ReplyBody::Members, cluster::members)
            .does("List the nodes of the cluster", Jobless)
            .takes(&PAGE)
            .takes(&[MEMBER_SORT, CLUSTER]),
        reads("/v1/leader", ReplyBody::Member, cluster::leader).does("Show the leader", Jobless),
        reads("/v1/isleader", ReplyBody::Leads, cluster::is_leader)
            .does("Check whether this node is the leader", Jobless)
            .served_by(ServedBy::ThisNode),
        local(Get, "/v1/leave", ReplyBody::Members, cluster::leave)
            .does("Leave the cluster and stop, for old clients", Refused),
        local(Post, "/v1/leave", ReplyBody::Members, cluster::leave)
            .does("Make this node leave the cluster and stop", Refused),
        manages(Delete, "/v1/members/{node}", ReplyBody::Member, operations::remove_member)
            .does("Remove a node permanently", Refused),
        manages(Post, "/v1/members/{node}/drain", ReplyBody::Member, operations::drain)
            .does("Drain a node: start no new runs on it", Refused)
            .takes(&[LOCAL_ZONE, IF_SEEN])
            .with(BodyKind::Keys(&[ENDS_AFTER, ENDS_AT])),
        manages(Post, "/v1/members/{node}/undrain", ReplyBody::Member, operations::undrain)
            .does("Allow new runs on a node again", Refused)
            .takes(&[IF_SEEN]),
        reads("/v1/pause", pause_state, operations::pause_state)
            .does("Show whether the cluster is paused", Jobless),
        pauses("/v1/pause", operations::pause)
            .does("Pause all schedules", Refused)
            .takes(&[EXTEND, SKIP, LOCAL_ZONE, IF_SEEN])
            .with(BodyKind::Keys(&[NOTE, ENDS_AFTER, ENDS_AT])),
        pauses("/v1/unpause", operations::unpause)
            .does("Resume all schedules", Refused)
            .takes(&[SKIP, IF_SEEN]),
        reads("/v1/voters", voter_list, voters::list).does("List the voters", Jobless),
        manages(Post, "/v1/voters", voter_list, voters::change)
            .does("Add and remove voters", Refused)
            .with(BodyKind::Keys(&[ADD, REMOVE])),
        manages(Delete, "/v1/voters/{node}", voter_list, voters::remove)
            .does("Remove a voter", Refused),
        manages(Post, "/v1/voters/replace", voter_list, voters::replace)
            .does("Replace a voter by another server", Refused)
            .with(BodyKind::Keys(&[OLD, NEW])),
        manages(Post, "/v1/voters/transfer", ReplyBody::Member, voters::transfer)
            .does("Transfer the leadership", Refused)
            .unrecorded()
            .with(BodyKind::Keys(&[TO])),
    ]
}

fn data_routes() -> Vec<Route> {
    let restored = json::<Vec<RestoredJob<'_>>>("what was done with each job");
    let identity = json::<Identity<'_>>("the name and the rights of the caller");
    let restore = |path, handler| Route {
        is_streamed: true,
        ..changes(Method::Post, path, Role::Write, restored, handler)
    };
    vec![
        restore("/v1/restore", backup::restore)
            .does("Store all jobs of a backup or a list", Filtered)
            .takes(&[REPLACE, PARTIAL, SET, ADOPT, PRUNE, DELETE_UP_TO, APPLY, KEEP_DISABLED])
            .with(BodyKind::Backup),
        Route { role: Some(Role::Admin), ..reads("/v1/backup", ReplyBody::Backup, backup::backup) }
            .does("Download all jobs", Refused)
            .served_by(ServedBy::AnyServer),
        Route { on_worker: true, ..reads("/v1/whoami", identity, whoami::show) }
            .does("Show who the caller is, and what it may do", Filtered)
            .served_by(ServedBy::ThisNode),
        reads("/v1/openapi.json", ReplyBody::Document, describe)
            .does("Describe this API", Jobless)
            .served_by(ServedBy::ThisNode)
            .takes(&[SCHEMA]),
        Route { on_worker: true, ..reads("/metrics", ReplyBody::Metrics, cluster::metrics) }
            .does("Show metrics for Prometheus", Filtered)
            .served_by(ServedBy::ThisNode)
            .takes(&[CLUSTER]),
        open("/health", json::<Health>("the agent runs"), cluster::health)
            .does("Check that the agent is running", Jobless),
        open("/ready", ReplyBody::Readiness, cluster::ready)
            .does("Check whether this node is ready", Filtered)
            .takes(&[VOTER]),
    ]
}

fn audit_routes() -> Vec<Route> {
    let audits = |path, reply, handler| {
        let route = Route { role: Some(Role::Audit), ..reads(path, reply, handler) };
        route.served_by(ServedBy::AnyServer).takes(&AUDIT_FILTERS)
    };
    let searches = |path, handler| {
        audits(path, ReplyBody::AuditLog, handler).takes(&[
            AFTER_ENTRY,
            BEFORE_ENTRY,
            ENTRIES,
            LOGGED_SINCE,
            LOGGED_UNTIL,
            LOCAL_ZONE,
        ])
    };
    vec![
        audits("/v1/audit", json::<Vec<AuditItem<'_>>>("the changes"), audit::list)
            .does("List the last changes, and who requested them", Refused)
            .takes(&PAGE),
        searches("/v1/audit/changes", audit::changes)
            .does("Search the audit log for changes of jobs and of the cluster", ByName),
        searches("/v1/audit/runs", audit::runs)
            .does("Search the audit log for runs that were started or killed on request", Refused),
        Route { on_worker: true, ..searches("/v1/audit/refusals", audit::refusals) }
            .does("Search the audit log for requests that this node has refused", Refused)
            .served_by(ServedBy::ThisNode),
        Route { on_worker: true, ..searches("/v1/audit/node", audit::node) }
            .does("Search the audit log for starts, backups and changes of access here", Refused)
            .served_by(ServedBy::ThisNode),
    ]
}

/// Finds the route of `request`.
///
/// # Errors
/// 400 for a path that can't be decoded, 404 for an unknown path, and 405 with `Allow` for a wrong
/// method. The response to OPTIONS, which needs no handler, is also returned as an error.
pub(crate) fn find(request: &Request) -> Result<RouteMatch, Response> {
    let segments = request.segments().map_err(|error| {
        ApiError::new(ErrorCode::BadRequest, format!("the path of the request {error}"))
    })?;
    // HEAD uses the GET route, unless that route changes something.
    let is_head = request.method == Method::Head;
    for route in ROUTES.iter() {
        let by_head = is_head && route.method == Method::Get && !route.changes;
        if route.method != request.method && !by_head {
            continue;
        }
        if let Some(segments) = matches(route.path, &segments) {
            return Ok(RouteMatch { route, segments });
        }
    }
    let mut allowed: Vec<&str> = Vec::new();
    for route in ROUTES.iter().filter(|route| matches(route.path, &segments).is_some()) {
        allowed.push(route.method.name());
        if route.method == Method::Get && !route.changes {
            allowed.push("HEAD");
        }
    }
    if request.method == Method::Options && request.path == "*" {
        allowed = vec!["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"];
    }
    if allowed.is_empty() {
        return Err(ApiError::new(ErrorCode::NotFound, "this path does not exist").into());
    }
    allowed.push("OPTIONS");
    allowed.dedup();
    Err(not_taken(request, &allowed))
}

/// The response to a request whose path has no handler for its method: to OPTIONS the `allowed`
/// methods, else 405.
pub(crate) fn not_taken(request: &Request, allowed: &[&str]) -> Response {
    let allow = allowed.join(", ");
    if request.method == Method::Options {
        let body = AllowedMethods { allow: JsonStr::all(allowed.iter().copied()) }.to_json();
        return Response::json(200, body).header("Allow", allow);
    }
    let message = format!("this path takes {allow}, not {}", request.method.name());
    ApiError::new(ErrorCode::MethodNotAllowed, message).header("Allow", allow).into()
}

/// The description of the API.
pub(crate) fn document() -> Value {
    openapi::document(&ROUTES)
}

fn describe(call: &Call<'_>) -> Handled {
    let mut document = document();
    if let Some(name) = call.text(&SCHEMA) {
        document = document["components"]["schemas"][name].take();
        if document.is_null() {
            return Err(SCHEMA.invalid("must be the name of one of the components/schemas"));
        }
    }
    Ok(ApiAction::Now(Response::json(200, document.to_string().into_bytes())))
}

/// The segments that have names in `path`; `None` if it is another path.
fn matches(path: &str, segments: &[String]) -> Option<Vec<String>> {
    let mut rest = path;
    let mut variables = Vec::new();
    for segment in segments {
        rest = rest.strip_prefix('/')?;
        if rest.starts_with('{') {
            rest = rest.split_once('}')?.1;
            variables.push(segment.clone());
        } else if segment.contains('/') {
            return None;
        } else {
            rest = rest.strip_prefix(segment.as_str())?;
        }
    }
    rest.is_empty().then_some(variables)
}
