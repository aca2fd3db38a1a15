//! The REST API. Each route has a handler, which turns a request into a response or into a change
//! that must be committed before the response is sent.
//!
//! This module reads the state but never changes it. For a change, the handler returns a record;
//! the node commits the record and then sends the response. Authorisation depends on the route that
//! is found, never on the text of the path. The API follows Dkron's REST API 0.7.2, and v4 where
//! 0.7.2 specifies nothing.
//!
//! `router` finds the handler, and `auth` decides whether the client may call it. The handlers are
//! in `jobs`, `runs`, `status`, `cluster`, `backup` and `dashboard`. They read lists from the
//! `index`, and share `response` and `error`. Every change of a job goes through `change`.
#![forbid(unsafe_code)]

mod auth;
mod backup;
mod change;
mod cluster;
mod dashboard;
mod error;
pub mod host;
mod index;
mod jobs;
mod response;
mod router;
mod runs;
mod status;

pub use auth::authorize::{revocation, revoked};
pub use auth::caller::{Caller, CallerOrigin, Grant, SignOnError, TokenError};
pub use auth::cross_site::{ForeignPage, check_origin};
pub use auth::forward::{EPOCH_FIELD, RESPONSE_FIELDS, SENT_FIELDS, forwarded};
pub use auth::host_header::HostRule;
pub use auth::refusal::RequestLine;
pub use auth::role::{Role, SocketRole};
pub use auth::scope::Scope;
pub use auth::sign_on::{ProxyRole, signed_on};
pub use auth::token_check::{CheckedToken, TokenCheck};
pub use auth::tokens::{ApiToken, TokenFileError, TokenRights, read_tokens, token_line};
pub use backup::former::FormerServers;
pub use backup::reader::{ObjectReader, ReadStep};
pub use backup::settle::unlinked;
pub use backup::{Restore, Uploader, streamed};
pub use bellwether_api_types::execution::execution_object;
pub use bellwether_api_types::reason::{
    Cause, is_failed_start, of_skip as why_skipped, of_start as why_not_started,
};
pub use bellwether_api_types::{Quorum, listed, problem_object, types};
pub use cluster::audit::{AGE_FIELD, LAST_FIELD, NEXT_FIELD, PENDING_FIELD, audit_page};
pub use cluster::health::{
    LastHeard, NO_COMMIT, NODE_FAILED, NODE_IMPAIRED, REDUNDANCY_LOST, members_by_impairment,
};
pub use cluster::members_by_status;
pub use cluster::voters::why_no_journal;
pub use dashboard::dashboard_page;
pub use error::{ApiError, ErrorCode, Remedy};
pub use host::HostStatus;
pub use index::Overview;
pub use jobs::control::trigger::{EPHEMERAL_WARNING, RunWait, runs_of_group};
pub use jobs::definition::{ROLLBACK_FIELD, RunOnce, StoredJobResponse};
pub use jobs::edit::node_files::{FileChange, FilePlan, plan_files};
pub use jobs::notify::recipients::{DeliveryTools, UnconfirmedMessage};
pub use jobs::notify::{NotificationTest, NotificationTestResult};
pub use jobs::read::render::JobStyle;
pub use jobs::read::render::undelivered;
pub use response::group::group_of;
pub use response::incremental::IncrementalRead;
pub use response::stream::{ResponseStream, StreamProgress};
pub use router::flags::remove_false_flags;
pub use router::idempotency::{add_key, key_text};
pub use router::ignored::IgnoredInput;
pub use router::params::ACTIONS as AUDIT_ACTIONS;
pub use router::source::{LEADER_WAIT, STALE_FIELD};
pub use runs::leftovers::{LeftoverQuery, NodeLeftovers};
pub use runs::output::{OutputHead, OutputRequest, output_head};
pub use runs::rerun::remedies::can_rerun;
pub use status::callbacks::is_folded;
pub use status::groups::group_status;
pub use status::standing::problems_by_kind;

use core::net::SocketAddr;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use router::route::ReplyBody;

use bellwether_base::ident::{Epoch, Index, JobId, NodeId, RecipientId};
use bellwether_base::time::{Mono, Now};
use bellwether_cron::Zones;
use bellwether_http::{Request, Response};
use bellwether_job::NotificationRule;
use bellwether_job::fields::value::Texts;
use bellwether_scheduler::audit::{AuditQuery, NodeAction};
use bellwether_scheduler::problems::ProblemTracker;
use bellwether_scheduler::run::dispatch::Dispatch;
use bellwether_scheduler::run::session::Sessions;
use bellwether_scheduler::schedule::Scheduler;
use bellwether_scheduler::store::{Job, KeyedRecord, Record, RequestKey, State, Unapplied};
use bellwether_settings::Settings;

use auth::{authorize, forward, host_header};
use cluster::voters;
use jobs::control::trigger;
use jobs::dry_run;
use jobs::read::render as job_object;
use response::group::with_group;
use response::pretty;
use router::call::Call;
use router::{idempotency, params, source, table};

/// The code in [`ApiView::not_ready`] of a node that has not yet applied its journal after a
/// restart. Such a node must not show its state, which may be older than in its responses before
/// the restart.
pub const STARTING: &str = "starting";

/// The error code for a full disk: changes are refused, or the node is not ready.
pub const DISK_FULL: &str = "disk_full";

/// The query key with which a client requests a response that includes all changes already
/// confirmed to any client.
pub const CONSISTENT: &str = "consistent";

/// The query key with which a client that runs a job waits for its end.
pub const WAIT: &str = "wait";

/// What only the leader knows.
#[derive(Clone, Copy)]
pub struct LeaderView<'a> {
    /// What nodes have reported about open runs.
    pub dispatch: &'a Dispatch,
    /// The connections to the other nodes.
    pub sessions: &'a Sessions,
    /// The paths of the files and directories of each node whose jobs were not stored.
    pub invalid_files: &'a BTreeMap<NodeId, Vec<String>>,
    /// What nodes have reported about their hosts.
    pub problems: &'a ProblemTracker,
    /// Why the last attempt to reach each recipient has failed.
    pub delivery_failures: &'a BTreeMap<RecipientId, String>,
    /// The webhooks that have not confirmed their last message.
    pub unconfirmed: &'a BTreeMap<RecipientId, UnconfirmedMessage>,
}

/// The data that a handler may read.
#[derive(Clone)]
pub struct ApiView<'a> {
    /// The jobs that the caller may see. [`handle`] sets it.
    pub scope: Scope,
    /// The applied state, with the jobs outside the scope. Find jobs with the view's own methods.
    pub state: &'a State,
    /// The records of the journal that follow. They may never be committed.
    pub unapplied: &'a Unapplied,
    /// What was read from the state for the latest requests.
    pub overview: &'a Overview,
    /// The leader's schedule.
    pub scheduler: &'a Scheduler,
    /// What this node knows if it is the established leader. Only that node may change the state.
    pub leads: Option<LeaderView<'a>>,
    /// Time zones.
    pub zones: &'a dyn Zones,
    /// The time zone of jobs that don't set one.
    pub default_zone: &'a str,
    /// The settings that stand by themselves.
    pub settings: &'a Settings,
    /// The recipients of notifications about jobs that have no rules of their own.
    pub notification_rules: &'a [NotificationRule],
    /// What this node has to deliver notifications with.
    pub delivery: DeliveryTools<'a>,
    /// This node.
    pub me: NodeId,
    /// The name of this node.
    pub node_name: &'a str,
    /// The TCP address of the API on this node, if it has one.
    pub api_address: Option<SocketAddr>,
    /// Whether this node is a server, which keeps the journal. A worker has no state to show.
    pub is_server: bool,
    /// The leader and its epoch; `None` while no leader is known.
    pub leader: Option<(NodeId, Epoch)>,
    /// Whether the leader was lost a moment ago, so that requests wait for the next one.
    pub awaits_leader: bool,
    /// The other nodes that this node believes to be alive.
    pub live: &'a BTreeSet<NodeId>,
    /// Until when servers count as responding, because they have taken part in the consensus.
    pub heard_until: &'a BTreeMap<NodeId, Mono>,
    /// When messages of the consensus have last arrived.
    pub last_heard: &'a LastHeard,
    /// The other servers that this node believes to be alive, with their names.
    pub live_servers: &'a [(NodeId, String)],
    /// The same for those that it no longer believes to be alive.
    pub former_servers: &'a [(NodeId, String)],
    /// How many runs have a process on this node.
    pub processes: usize,
    /// How many runs this node has yet to finish, if it is a drained worker.
    pub remaining_runs: Option<u32>,
    /// Whether the nodes encrypt their messages to each other.
    pub encrypted: bool,
    /// The reasons why this node is not ready, as codes. Empty if it is ready.
    pub not_ready: Vec<&'static str>,
    /// How long the oldest of the runs has been waiting that this node is to start.
    pub behind: Duration,
    /// Warnings that don't make the node unready, as codes.
    pub warnings: &'a [&'static str],
    /// How long the node has been up.
    pub uptime: Duration,
    /// The current time.
    pub now: Now,
    /// The names that requests may contain in addition to those of this node itself.
    pub hosts: &'a HostRule,
    /// The state of this node's launcher and configuration files.
    pub host: &'a HostStatus,
}

/// The result of a handler.
#[derive(Debug)]
pub enum ApiAction {
    /// A response that can be sent at once.
    Now(Response),
    /// A large response: the head without a body, and the stream that produces the body in pieces.
    Stream(Response, Box<ResponseStream>),
    /// The output of a run, which the node has to read first. See [`output_head`].
    Output(OutputRequest),
    /// The processes of ended runs, for which the node has to ask the launchers first.
    Leftovers(Box<LeftoverQuery>),
    /// A page of the audit log, which the node has to search first. See [`audit_page`].
    Audit(Box<AuditQuery>),
    /// The metrics of this node, which the node has to collect first.
    Metrics,
    /// The metrics of the leader, which is another node.
    LeaderMetrics,
    /// A change that must be committed first.
    Change(Box<ChangeRequest>),
    /// A restore, which reads the body of the request in pieces. Only the leader can carry it out.
    Restore(Box<Restore>),
    /// This node must leave the cluster and then respond.
    Leave,
    /// This node, the leader, must hand over to the given voter. With `None` it hands over to the
    /// voter whose journal is the most complete.
    Transfer(Option<NodeId>),
    /// The leader must send a test to each recipient of a job, and then respond.
    TestNotifications(NotificationTest),
    /// The response must include every change that was confirmed before the request arrived. When
    /// that is certain, the caller passes the request to [`handle`] again, without [`CONSISTENT`].
    Consistent,
    /// No client may see the state as it is: a restore is only partly applied, or the leader has
    /// yet to raise the schema. The caller passes the request to [`handle`] again after the next
    /// record.
    Later,
    /// The response takes more than one turn. The caller continues the [`IncrementalRead`] until it
    /// ends.
    IncrementalRead(Box<IncrementalRead>),
    /// The client waits for the end of the run that it starts. The caller passes the request to
    /// [`handle`] again, without [`WAIT`], and responds with [`runs_of_group`].
    Wait(Box<RunWait>),
    /// Only the leader can handle the request. The client is authorised, so the node may forward
    /// it. While [`ApiView::awaits_leader`] holds, the node passes it to [`handle`] again later.
    Forward,
    /// The same for a change that no record shows, so that the node must never repeat it.
    ForwardOnce,
}

impl ApiAction {
    /// What the audit log of the node that carries this out says of it, since no record will.
    pub fn node_action(&self) -> Option<NodeAction> {
        match self {
            Self::Leave => Some(NodeAction::Leave),
            Self::Transfer(_) => Some(NodeAction::Transfer),
            Self::Stream(_, stream) if stream.is_backup() => Some(NodeAction::Backup),
            _ => None,
        }
    }
}

/// The object of a change. Changes of the same object are made one after another, so that each sees
/// the result of the previous one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ChangeKey {
    /// The job of this name, or one of its runs.
    Job(String),
    /// The members of the cluster, including the voters.
    Members,
    /// Whether the cluster is paused.
    Pause,
}

impl ChangeKey {
    /// The job that is changed; `None` if it does not exist or the change is not about one job.
    pub fn job<'s>(&self, state: &'s State) -> Option<&'s Job> {
        match self {
            Self::Job(name) => state.job_named(name),
            Self::Members | Self::Pause => None,
        }
    }

    /// The name of the job that is changed; empty if the change is not about one job.
    fn name(&self) -> &str {
        match self {
            Self::Job(name) => name,
            Self::Members | Self::Pause => "",
        }
    }
}

/// A change of one job, of one run, or of the cluster.
#[derive(Debug)]
pub struct ChangeRequest {
    /// The object that is changed.
    pub lock: ChangeKey,
    /// The job whose undecided due times must be decided before this change.
    pub settle: Option<JobId>,
    /// The record to commit. The claim for [`RunOnce::Wanted`] is a separate record.
    pub record: Record,
    /// The response if nothing is to be committed: this is a dry run, or the job is already as the
    /// request wants it.
    pub instead: Option<Response>,
    /// The name of the caller, for the journal.
    pub actor: String,
    /// The scope of the caller, for the view that [`applied`] gets.
    pub scope: Scope,
    /// The client's idempotency key. [`keyed`] adds it to the last record of the change.
    pub key: Option<RequestKey>,
    /// The response to send when the change is applied.
    pub then: OnApplied,
}

/// The kind of response to an applied change.
#[derive(Debug)]
pub enum OnApplied {
    /// The stored job as JSON.
    Stored(StoredJobResponse),
    /// The job as JSON, with the journal index of the claim in a header.
    Claimed {
        /// How the client gets the job.
        style: JobStyle,
        /// Whether the JSON is indented for people (`?pretty`).
        is_pretty: bool,
        /// Warnings about the run.
        warnings: Vec<String>,
    },
    /// A response that was prepared before the change.
    Fixed(Response),
    /// What the launcher of a run says, which the node has to ask first.
    Leftovers(Box<LeftoverQuery>),
    /// The voters as JSON.
    Voters {
        /// Whether the JSON is indented for people (`?pretty`).
        is_pretty: bool,
    },
}

impl OnApplied {
    /// Indents `response` if the client wants that. A fixed response is indented already.
    fn finish(&self, mut response: Response) -> Response {
        let is_pretty = match self {
            Self::Stored(stored) => stored.is_pretty,
            Self::Claimed { is_pretty, .. } | Self::Voters { is_pretty } => *is_pretty,
            Self::Fixed(_) | Self::Leftovers(_) => false,
        };
        if is_pretty {
            pretty::indent(&mut response);
        }
        response
    }
}

/// Handles one request of `peer`.
pub fn handle(mut view: ApiView<'_>, request: &Request, peer: &Caller) -> ApiAction {
    view.scope = peer.scope().clone();
    let bound = view.api_address;
    view.api_address = bound.and_then(|bound| host_header::called_address(bound, request));
    match route(&view, request, peer) {
        Ok(action) => action,
        Err(mut refused) => {
            if wants_pretty(request) {
                pretty::indent(&mut refused);
            }
            ApiAction::Now(refused)
        }
    }
}

/// `peer` with the grant that suits `request` as its active one. A token has only one.
pub fn caller_for(peer: &Caller, request: &Request) -> Caller {
    let mut caller = peer.clone();
    if caller.grants.len() > 1
        && let Ok(found) = table::find(request)
        && let Some(needed) = found.route.role
    {
        let job = if found.route.path.contains("{job}") { found.segments.first() } else { None };
        caller.activate_grant_for(needed, job.map(String::as_str));
    }
    caller
}

/// Why the response of this server to a read may differ from the leader's; `None` if it does not.
pub fn staleness(view: &ApiView<'_>, request: &Request) -> Option<ErrorCode> {
    source::staleness(view, table::find(request).ok()?.route)
}

/// Adds the idempotency key, if there is one, to the last record of a change.
pub fn keyed(record: Record, key: Option<RequestKey>) -> Record {
    match key {
        Some(key) => Record::Keyed(Box::new(KeyedRecord { key, record })),
        None => record,
    }
}

/// The response to a change of `lock` that is applied. `group` is the journal index of its record.
pub fn applied(view: &ApiView<'_>, lock: &ChangeKey, then: OnApplied, group: Index) -> Response {
    if let OnApplied::Fixed(response) = then {
        return response;
    }
    let job = lock.job(view.state).filter(|job| view.scope.contains(job));
    let response = match (&then, job) {
        (OnApplied::Voters { .. }, _) => Response::json(200, voters::shown(view)),
        (OnApplied::Stored(stored), Some(job)) => {
            // Whoever may store a job may see its secrets.
            let style = JobStyle { secrets: true };
            let body = job_object::job(view, job, stored.warnings.clone(), style);
            let response = stored.response(view, &job.name, body);
            match stored.run_once {
                RunOnce::Done => with_group(response, group),
                RunOnce::No | RunOnce::Wanted => response,
            }
        }
        (OnApplied::Claimed { style, warnings, .. }, Some(job)) => {
            let body = job_object::job(view, job, warnings.clone(), *style);
            with_group(Response::json(200, body), group)
        }
        _ => return overtaken(),
    };
    then.finish(response)
}

/// The record that claims a manual run of `job`.
///
/// # Errors
/// A message that says why the job can't run at the moment.
pub fn claim_manually(view: &ApiView<'_>, job: &Job) -> Result<Record, String> {
    trigger::claim_manually(view, job, false, Texts::new())
        .map(Record::Claim)
        .map_err(|error| error.message)
}

/// The response of a node that has left the cluster: the members as this node last knew them.
pub fn left(view: &ApiView<'_>) -> Response {
    Response::json(200, cluster::members_json(view))
}

/// The response to a transfer of leadership, when another node has become the leader.
pub fn handed_over(view: &ApiView<'_>) -> Response {
    Response::json(200, cluster::leader_json(view).unwrap_or_else(|| b"{}".to_vec()))
}

/// The response to a change whose record was no longer valid when it was applied.
pub fn overtaken() -> Response {
    conflict("the job was changed concurrently; nothing was done").into()
}

/// The 503 response of a node that can't handle the request at the moment.
pub fn unavailable(code: ErrorCode, message: &str) -> Response {
    debug_assert_eq!(code.status(), 503);
    ApiError::new(code, message).into()
}

/// The 409 response to a request that the current state does not allow.
fn conflict(message: &str) -> ApiError {
    ApiError::new(ErrorCode::Conflict, message)
}

/// The 504 response when it is unknown whether the change was made.
pub fn outcome_unknown() -> Response {
    let message = "timed out waiting for the commit: a disk is full, or the leader is \
                    unreachable; check whether the change was made, or retry with the same \
                    Idempotency-Key";
    ApiError::new(ErrorCode::OutcomeUnknown, message).into()
}

fn route(view: &ApiView<'_>, request: &Request, peer: &Caller) -> Result<ApiAction, Response> {
    if let Some(page) = dashboard_page(request) {
        host_header::check_host(view, request, peer)?;
        return Ok(ApiAction::Now(page));
    }
    let request = &*forward::with_original_path(request, peer);
    let found = &table::find(request)?;

    let is_dry = found.route.changes && wants_dry_run(request);
    let mut action = dispatch(view, request, peer, found, is_dry)?;
    if is_dry {
        dry_run::withhold(view, request, &found.route.query, &mut action);
    }
    if wants_pretty(request) {
        pretty::indent_action(&mut action);
    }
    if is_dry {
        action = dry_run::planned(view, action);
    }
    Ok(action)
}

/// Checks a request, and calls its handler if this node can do that now.
fn dispatch(
    view: &ApiView<'_>,
    request: &Request,
    peer: &Caller,
    found: &table::RouteMatch,
    is_dry: bool,
) -> Handled {
    authorize::admit(view, request, peer, found.route)?;
    if !view.is_server && !found.route.on_worker {
        let mut message =
            "this node is a worker, which keeps no jobs; send the request to a server".to_owned();
        if let Some((_, server)) = view.live_servers.first() {
            message += &format!(", such as {server}");
        }
        return Err(ApiError::new(ErrorCode::NotAServer, message));
    }
    // Even "not found" could contradict a response that this node sent before its restart. Only the
    // leader has metrics of jobs.
    let shows_jobs = found.route.role.is_some() && !matches!(found.route.reply, ReplyBody::Metrics);
    let is_starting = view.not_ready.contains(&STARTING);
    if shows_jobs && is_starting && !source::is_last_resort(view, found.route) {
        let message = "this node does not yet know all of its journal; try again";
        return Err(ApiError::new(ErrorCode::Starting, view.host.obstacle().unwrap_or(message)));
    }
    if found.route.changes && !found.route.is_local {
        source::require_current_leader(view)?;
    }
    let key = if found.route.changes && !is_dry {
        idempotency::key_of(view, request, found.path())?
    } else {
        None
    };
    let call = Call::new(view, peer, request, &found.route.query, &found.segments);
    call.refuse_unknown_keys()?;
    router::ignored::refuse_misspelt_keys(found.route, &request.body)?;
    let narrowed = narrowed_view(&call)?;
    let view = narrowed.as_ref().unwrap_or(view);
    let call = Call::new(view, peer, request, &found.route.query, &found.segments);
    if let Some(wait) = trigger::wait(&call)?
        && !is_dry
    {
        return Ok(ApiAction::Wait(Box::new(wait)));
    }
    // A repeated restore can only be recognised after its whole body is read.
    if !found.route.is_streamed
        && let Some(key) = &key
        && let Some(response) = idempotency::repeat(view, key, call.job_style())
    {
        return Ok(ApiAction::Now(response));
    }
    // The node must know that a request is a restore, to forward its body in pieces.
    let is_forwarded = !found.route.is_local && !found.route.is_streamed;
    if found.route.changes && view.leads.is_none() && is_forwarded {
        let is_once = found.route.is_unrecorded;
        return Ok(if is_once { ApiAction::ForwardOnce } else { ApiAction::Forward });
    }
    let consistent = request.query.iter().any(|(key, _)| key == CONSISTENT);
    if consistent && !found.route.changes && !found.route.on_worker {
        return Ok(ApiAction::Consistent);
    }
    if source::is_forwarded(view, found.route) {
        return Ok(ApiAction::Forward);
    }
    let awaits_schema = view.leads.is_some() && !view.state.has_current_schema();
    if found.route.role.is_some() && (awaits_schema || view.state.is_half_restored()) {
        return Ok(ApiAction::Later);
    }
    let mut action = (found.route.handler)(&call)?;
    dry_run::seen::check(&call, &action)?;
    if let ApiAction::Stream(_, stream) = &mut action {
        stream.limit_to(&view.scope);
    }
    attach_key(&mut action, key);
    Ok(action)
}

/// The view with only the jobs that the query selects; `None` if it has no selector.
fn narrowed_view<'a>(call: &Call<'a>) -> Result<Option<ApiView<'a>>, ApiError> {
    use params::{OF_METADATA, OF_USER};
    let view = call.view;
    let mut scope = view.scope.clone();
    if call.takes(&OF_USER)
        && let Some(user) = call.text(&OF_USER)
    {
        scope = scope.of_user(user).map_err(|why| OF_USER.invalid(why))?;
    }
    if call.takes(&OF_METADATA) {
        let selection = router::selectors::selection(call, &OF_METADATA)?;
        if !selection.is_empty() {
            scope = scope.selecting(selection);
        }
    }
    Ok(if scope == view.scope { None } else { Some(view.within(&scope)) })
}

/// Gives a change the idempotency key of its request.
fn attach_key(action: &mut ApiAction, key: Option<RequestKey>) {
    match action {
        // Repeating these decisions of an operator is harmless, so they need no idempotency key.
        ApiAction::Change(change) if idempotency::is_decision(&change.record) => {}
        ApiAction::Change(change) => {
            let status = idempotency::status_of(&change.then);
            change.key = key.map(|key| RequestKey { status, ..key });
        }
        ApiAction::Restore(restore) => restore.key = key,
        ApiAction::Now(_)
        | ApiAction::Stream(..)
        | ApiAction::Output(_)
        | ApiAction::Leftovers(_)
        | ApiAction::Audit(_)
        | ApiAction::Metrics
        | ApiAction::LeaderMetrics
        | ApiAction::Leave
        | ApiAction::Transfer(_)
        | ApiAction::TestNotifications(_)
        | ApiAction::Consistent
        | ApiAction::Later
        | ApiAction::IncrementalRead(_)
        | ApiAction::Wait(_)
        | ApiAction::Forward
        | ApiAction::ForwardOnce => {}
    }
}

fn wants_dry_run(request: &Request) -> bool {
    request.query.iter().any(|(key, _)| key == params::DRY_RUN.key)
}

fn wants_pretty(request: &Request) -> bool {
    request.query.iter().any(|(key, _)| key == params::PRETTY.key)
}

/// The result of a handler: a response, or an error response that ends the handler early.
type Handled = Result<ApiAction, ApiError>;

#[cfg(test)]
mod tests;
