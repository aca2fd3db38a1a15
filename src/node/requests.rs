//! Answers requests, at once or when what they wait for has happened.

use std::borrow::Cow;

use bellwether_api::{self as api, ApiAction, ApiView, LeaderView, Scope};

use super::effect::Effect;
use super::forward::Effects;
use super::leader::Leader;
use super::unavailable::{disk_full, handing_over, stopping};
use super::{ClientRequest, Core, DiskSpace, Leaving};

impl ClientRequest {
    /// The idempotency key of the request, as the state keeps it.
    pub(super) fn key(&self) -> Option<Cow<'_, str>> {
        api::key_text(&self.request, &self.peer.scope)
    }
}

impl Core {
    /// Answers a request, or lets it wait.
    pub(super) fn request(&mut self, leader: Option<&mut Leader>, asked: ClientRequest) {
        self.handle_request(leader, asked);
    }

    /// Does the same, and returns whether the answer was there at once and nothing has changed.
    pub(super) fn handle_request(
        &mut self,
        mut leader: Option<&mut Leader>,
        asked: ClientRequest,
    ) -> bool {
        let Some(asked) = self.refuse_misdirected(leader.as_deref(), asked) else { return false };
        let asked = match leader.as_deref_mut() {
            Some(leader) => leader.let_repeated_wait(self, asked),
            None => Some(asked),
        };
        let Some(asked) = asked else { return false };
        let id = asked.id;
        let answer = api::handle(self.view(leader.as_deref()), &asked.request, &asked.peer);
        let is_own = leader.is_none() && !matches!(answer, ApiAction::Forward);
        let why = is_own.then(|| api::staleness(&self.view(None), &asked.request));
        self.forwards.set_stale(id, why.flatten());
        match (answer, leader) {
            (ApiAction::Now(response), _) => {
                self.reply(id, response);
                return true;
            }
            (ApiAction::Stream(head, stream), _) => self.reply_stream(id, head, *stream),
            (ApiAction::Output(wanted), _) => self.begin_output(id, wanted),
            (ApiAction::Audit(query), _) => self.search_audit(id, query),
            (ApiAction::Metrics, leader) if asked.peer.scope.is_limited() => {
                self.begin_scoped_scrape(leader.is_some(), id, asked.peer.scope);
            }
            (ApiAction::Metrics, _) => self.effects.push_back(Effect::Measure(id)),
            (ApiAction::LeaderMetrics, _) => self.forward_streamed(asked),
            (ApiAction::Consistent, leader) => self.read(leader.as_deref(), asked),
            (ApiAction::Later, _) => self.read_after_restore(asked),
            (ApiAction::Wait(wait), leader) => self.run_and_wait(leader, asked, *wait),
            (ApiAction::Search(search), leader) => self.search(leader, asked, *search),
            (ApiAction::Restore(_), None) => self.forward_streamed(asked),
            (
                ApiAction::Leave
                | ApiAction::Change(_)
                | ApiAction::Restore(_)
                | ApiAction::Transfer(_),
                _,
            ) if self.leaving != Leaving::No => {
                self.reply(id, stopping());
            }
            (ApiAction::Change(_) | ApiAction::Restore(_), _) if self.handover.is_some() => {
                self.reply(id, handing_over());
            }
            (ApiAction::Leave | ApiAction::Change(_) | ApiAction::Restore(_), _)
                if self.space != DiskSpace::Enough =>
            {
                self.reply(id, disk_full());
            }
            (ApiAction::TestNotifications(test), Some(leader)) => {
                leader.test_notifications(self, id, test);
            }
            (ApiAction::Leave, leader) => self.leave(leader, id),
            (ApiAction::Change(change), Some(leader)) => leader.make_change(self, asked, *change),
            (ApiAction::Restore(restore), Some(leader)) => {
                leader.begin_restore(self, id, restore, asked.request.body);
            }
            (ApiAction::Transfer(to), Some(leader)) => leader.hand_over(self, to, Some(id)),
            (ApiAction::Forward | ApiAction::Change(_), _) => self.forward(asked),
            (
                ApiAction::ForwardOnce | ApiAction::Transfer(_) | ApiAction::TestNotifications(_),
                _,
            ) => {
                self.forward_with(asked, Effects::Unrecorded);
            }
        }
        false
    }

    /// What the API may read. `leader` is `None` if this node does not lead.
    pub(super) fn view<'a>(&'a self, leader: Option<&'a Leader>) -> ApiView<'a> {
        let leads =
            leader.map(|Leader { dispatch, sessions, .. }| LeaderView { dispatch, sessions });
        ApiView {
            scope: Scope::default(),
            state: &self.state,
            unapplied: &self.log,
            overview: &self.searches.overview,
            scheduler: &self.scheduler,
            leads,
            zones: &*self.zones,
            default_zone: &self.settings.default_zone,
            settings: &self.settings.values,
            notification_rules: &self.settings.notifications.rules,
            delivery: self.delivery_tools(),
            me: self.identity.node,
            node_name: &self.settings.name,
            api_address: self.settings.api_address,
            is_server: self.settings.server,
            leader: self.known_leader(leader),
            awaits_leader: leader.is_none() && self.forwards.awaits_leader(),
            live: &self.live,
            heard_until: &self.heard_until,
            live_servers: &self.search.servers,
            processes: self.worker.processes(),
            encrypted: self.settings.encrypted,
            not_ready: self.not_ready(leader),
            behind: self.behind(leader),
            warnings: &self.settings.warnings,
            uptime: self.now.mono.since(self.started),
            now: self.now,
            hosts: &self.settings.hosts,
            host: &self.host,
        }
    }
}
