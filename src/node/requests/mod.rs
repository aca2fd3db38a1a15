//! The requests that have no response yet, and the responses that are being sent.
//!
//! `table` holds each open request with what it waits for. The queues of the other modules hold
//! only IDs and deadlines, so that no turn has to look at all requests. `streams` holds each large
//! response. All work is done by a [`Responder`], which changes nothing but these and the effects.
//! A request that has waited is returned to the caller, who passes it to the API again.

mod audit;
mod failover;
mod forward;
mod incremental;
mod leftovers;
mod outputs;
mod pieces;
mod reads;
mod revocation;
mod run_waits;
mod scrapes;
mod streams;
mod table;

pub(crate) use table::{ClientRequest, PeerRequest};

use std::collections::BTreeMap;

use crate::metrics::LeaderMetrics;
use bellwether_api::{
    self as api, ApiView, ErrorCode, LeaderView, Overview, ResponseStream, Scope,
};
use bellwether_base::ident::RequestId;
use bellwether_base::time::Mono;
use bellwether_http::Response;
use bellwether_notification::NotificationCounts;
use bellwether_scheduler::audit::Refusals;

use crate::effect::{Effect, Effects, Level};
use crate::unavailable::overloaded_by;
use crate::view::View;

use failover::Failover;
use forward::Forwards;
use incremental::IncrementalReads;
use leftovers::LeftoverSearch;
use outputs::OutputReader;
use pieces::{LongBodies, PassedBody};
use reads::Reads;
use run_waits::RunWaits;
use scrapes::Scrape;
use streams::Streams;
use table::{AuditedRequest, Origin, RequestTable, Wait};

/// Most open requests. It is far above the number of connections.
const REQUESTS_MAX: usize = 100_000;

/// The open requests and responses of a node.
pub(crate) struct Requests {
    table: RequestTable,
    streams: Streams,
    forwards: Forwards,
    failover: Failover,
    bodies: LongBodies,
    reads: Reads,
    incremental: IncrementalReads,
    run_waits: RunWaits,
    /// The questions for leftover processes, by their numbers.
    leftovers: BTreeMap<u64, LeftoverSearch>,
    /// The number of the last question for these, or for an output.
    last_question: u64,
    /// The refused requests that the audit log has only counted so far.
    refusals: Refusals,
    /// How many requests wait for a search of the audit log.
    audit_searches: usize,
}

/// Works on the requests of a node during a turn.
pub(crate) struct Responder<'a> {
    requests: &'a mut Requests,
    view: View<'a>,
    /// `None` also in calls from the leader itself, which brings complete responses.
    leader: Option<LeaderData<'a>>,
    effects: &'a mut Effects,
}

/// What responses show of a leader.
pub(crate) struct LeaderData<'a> {
    pub(crate) view: LeaderView<'a>,
    /// A scrape lets them read the jobs.
    pub(crate) metrics: &'a mut LeaderMetrics,
    pub(crate) notifications: NotificationCounts,
}

/// Where the body of a response comes from.
#[derive(Debug)]
enum Stream {
    /// The API produces it from the state.
    Api {
        body: Box<ResponseStream>,
        /// Whether it waits for outputs from the disk.
        is_waiting: bool,
    },
    /// The metrics.
    Scrape(Box<Scrape>),
    /// The output of a run, which the node of that run has.
    Output(Box<OutputReader>),
    /// The leader has it, and this node passes it on.
    Passed(PassedBody),
}

impl Requests {
    /// No requests. `seed` decides the first numbers in messages, so that a late response to a
    /// message from before a restart does not match a new one.
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            table: RequestTable::default(),
            streams: Streams::default(),
            forwards: Forwards::new(seed >> 2),
            failover: Failover::default(),
            bodies: LongBodies::default(),
            reads: Reads::new(seed.rotate_left(21) >> 2),
            incremental: IncrementalReads::default(),
            run_waits: RunWaits::default(),
            leftovers: BTreeMap::new(),
            last_question: seed.rotate_left(35) >> 2,
            refusals: Refusals::default(),
            audit_searches: 0,
        }
    }

    /// When a waiting request or response must continue at the latest.
    pub(crate) fn poll_timeout(&self, now: Mono) -> Option<Mono> {
        let timeouts = [
            self.incremental.is_busy().then_some(now),
            self.forwards.poll_timeout(),
            self.failover.poll_timeout(),
            self.bodies_timeout(),
            self.reads.poll_timeout(),
            self.run_waits.poll_timeout(),
            self.outputs_timeout(),
            self.leftovers_timeout(),
            self.refusals.poll_timeout(),
        ];
        timeouts.into_iter().flatten().min()
    }

    /// What the API may read. `leads` is `None` if this node does not lead.
    pub(crate) fn api_view<'a>(
        &'a self,
        view: View<'a>,
        leads: Option<LeaderView<'a>>,
    ) -> ApiView<'a> {
        let settings = &view.local.settings;
        ApiView {
            scope: Scope::default(),
            state: view.state(),
            unapplied: view.replica.unapplied(),
            overview: &self.incremental.overview,
            scheduler: view.scheduler,
            leads,
            zones: &*view.local.zones,
            default_zone: &settings.default_zone,
            settings: &settings.values,
            notification_rules: &settings.notifications.rules,
            delivery: view.local.delivery_tools(),
            me: view.local.me(),
            node_name: &settings.name,
            api_address: settings.api_address,
            is_server: settings.server,
            leader: view.known_leader(),
            awaits_leader: !view.leads() && self.failover.awaits_leader(),
            live: view.peers.live(),
            heard_until: view.peers.heard_until(),
            last_heard: view.peers.last_heard(),
            live_servers: view.peers.servers(),
            former_servers: view.peers.former_servers(),
            processes: view.runner.worker().processes(),
            remaining_runs: view.runner.session().briefing().and_then(|it| it.remaining_runs),
            encrypted: settings.encrypted,
            not_ready: view.not_ready(),
            behind: view.behind(),
            warnings: &settings.warnings,
            uptime: view.now.mono.since(view.local.started),
            now: view.now,
            hosts: &settings.hosts,
            host: view.health.host(),
        }
    }

    /// What was read from the state for the latest lists.
    pub(crate) fn overview(&mut self) -> &mut Overview {
        &mut self.incremental.overview
    }

    /// Notes what the route ignores in the request of a client of this node.
    pub(crate) fn note_ignored(&mut self, client: &ClientRequest) {
        if let Some(open) = self.table.get_mut(client.id)
            && matches!(open.origin, Origin::Client(_))
        {
            open.ignored = api::IgnoredInput::of(&client.request);
        }
    }

    /// Notes why this node serves the read `id` instead of the leader; `None` if it need not say
    /// so.
    pub(crate) fn set_stale(&mut self, id: RequestId, why: Option<ErrorCode>) {
        if let Some(open) = self.table.get_mut(id) {
            open.stale = why;
        }
    }

    /// Keeps a request while the leader makes another change.
    pub(crate) fn wait_for_change(&mut self, client: ClientRequest) {
        self.table.set_wait(client.id, Wait::OtherChange(client));
    }

    /// Ends the wait of the request `id`, and returns it to be handled again.
    pub(crate) fn resume(&mut self, id: RequestId) -> Option<ClientRequest> {
        self.table.take_request(id)
    }
}

impl<'a> Responder<'a> {
    pub(crate) fn new(
        requests: &'a mut Requests,
        view: View<'a>,
        leader: Option<LeaderData<'a>>,
        effects: &'a mut Effects,
    ) -> Self {
        Self { requests, view, leader, effects }
    }

    /// Adds the request of a client of this node to the table. Returns false if it is refused.
    pub(crate) fn open(&mut self, client: &ClientRequest) -> bool {
        if self.requests.table.len() >= REQUESTS_MAX {
            self.reply(client.id, overloaded_by("too many requests are open"));
            return false;
        }
        let attempt = AuditedRequest::new(&client.caller, &client.request);
        self.requests.table.open(client.id, Origin::Client(Some(attempt)));
        true
    }

    /// Responds to a request; does nothing with `None`, which is a request that has had its
    /// response or that no client has made.
    pub(crate) fn reply(&mut self, id: impl Into<Option<RequestId>>, mut response: Response) {
        let Some(id) = id.into() else { return };
        if self.begin_run_wait(id, &response) {
            return;
        }
        let open = self.requests.table.close(id).unwrap_or_default();
        // Only the node of the client knows why its rights have ended.
        if let Some(refusal) = open.revoked
            && response.status == 403
        {
            response = *refusal;
        }
        let attempt = match open.origin {
            Origin::Node(forwarder) => return self.reply_to_node(forwarder, response),
            Origin::Client(attempt) => attempt,
        };
        if let Some(ignored) = open.ignored {
            response = ignored.warn(response);
        }
        if let Some(why) = open.stale
            && response.status != 503
        {
            response = response.header(api::STALE_FIELD, why.name());
        }
        if response.status == 500 {
            let fields = vec![("request", id.to_string())];
            self.effects.log(Level::Error, "internal error in a request", fields);
        }
        if let Some(attempt) = attempt {
            self.audit_response(&attempt, &response);
        }
        self.effects.push(Effect::Reply(id, response));
    }

    /// What the API may read.
    pub(crate) fn api_view(&self) -> ApiView<'_> {
        self.requests.api_view(self.view, self.leader.as_ref().map(|leader| leader.view))
    }
}

#[cfg(test)]
impl Requests {
    /// An ID that no open request of a client has.
    pub(crate) fn unused_id(&self) -> RequestId {
        (1..).map(RequestId).find(|id| self.table.get(*id).is_none()).expect("one is free")
    }

    /// How many requests have no response yet.
    pub(crate) fn open_count(&self) -> usize {
        self.table.len()
    }
}
