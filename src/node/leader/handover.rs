//! Planned changes of the leader and of the voters.
//!
//! A leader hands over on request, before it stops, and when another voter would do better. It also
//! adds and removes voters, one at a time, until the configuration is the wanted one.

use std::time::Duration;

use bellwether_api as api;
use bellwether_base::ident::{NodeId, RequestId};
use bellwether_consensus::cluster::Config;
use bellwether_scheduler::store::{Record, Servers};

use super::{Leader, LeaderContext};
use crate::BY_NODE;
use crate::clock::OFF_MS;
use crate::effect::Level;
use crate::lifecycle::Handover;
use crate::view::View;

/// When all live voters have responded to a new leader. Before that, it could skip one of them.
const VOTERS_HEARD_AFTER: Duration = Duration::from_millis(500);

impl Leader {
    /// Hands over to the voter `to`, or to any; `request` gets its response when this has succeeded
    /// or failed.
    pub(crate) fn hand_over(
        &self,
        cx: &mut LeaderContext<'_>,
        to: Option<NodeId>,
        request: Option<RequestId>,
    ) {
        let is_possible = to.or(cx.replica.consensus().transfer_target()).is_some();
        if !is_possible || cx.lifecycle.is_handing_over() {
            let message = "no other voter can lead at the moment";
            return cx.reply(request, api::unavailable(api::ErrorCode::NoLeader, message));
        }
        cx.effects.log(Level::Info, "handing over", Vec::new());
        cx.lifecycle.begin_handover(to, request, cx.now.mono);
    }

    /// Hands over to any voter. Returns false if none can lead.
    pub(crate) fn try_handover(&self, cx: &mut LeaderContext<'_>) -> bool {
        if cx.replica.consensus().transfer_target().is_none() {
            return false;
        }
        self.hand_over(cx, None, None);
        true
    }

    /// Hands over to a voter with a correct clock, if this leader's clock has been wrong for too
    /// long.
    pub(crate) fn hand_over_for_clock(&self, cx: &mut LeaderContext<'_>) {
        if cx.lifecycle.is_handing_over() {
            return;
        }
        let Some(wall) = cx.clock.off_for_long(cx.now) else { return };
        let nearest = cx.replica.consensus().nearest_clock(wall, cx.now);
        if let Some((to, _)) = nearest.filter(|&(_, off)| off <= OFF_MS) {
            cx.effects.log(
                Level::Warn,
                "the clock differs from the other voters' clocks",
                Vec::new(),
            );
            self.hand_over(cx, Some(to), None);
        }
    }

    /// Hands over to the next voter if a job can't run because this system lacks its time zone.
    /// That voter may lack it, too, and then does the same, until each of them has tried once.
    pub(super) fn hand_over_for_zones(&self, cx: &mut LeaderContext<'_>) {
        let now = cx.now.mono;
        let is_tried = cx.lifecycle.has_tried_zones(now);
        let is_free = !cx.lifecycle.is_leaving() && !cx.lifecycle.is_handing_over();
        let stuck = cx.scheduler.waiting_for_zone() + cx.scheduler.unreadable_jobs().len();
        if stuck == 0 || is_tried || !is_free || self.sessions.age(now) < VOTERS_HEARD_AFTER {
            return;
        }
        if let Some(to) = cx.replica.consensus().next_voter() {
            cx.lifecycle.set_zones_tried(Some(now));
            cx.effects.log(
                Level::Warn,
                "another voter may have the missing time zones",
                Vec::new(),
            );
            self.hand_over(cx, Some(to), None);
        }
    }

    /// Continues the handover, or gives it up when the time is up.
    pub(super) fn continue_handover(&self, cx: &mut LeaderContext<'_>) {
        let Some(Handover { to, until, request }) = cx.lifecycle.handover() else { return };
        if until <= cx.now.mono {
            cx.lifecycle.end_handover();
            cx.effects.log(Level::Warn, "no other voter took over", Vec::new());
            let name = &cx.local.settings.name;
            let message = format!("no other voter took over in time; {name} still leads");
            cx.reply(request, api::unavailable(api::ErrorCode::NoLeader, &message));
            if cx.lifecycle.awaits_registry() {
                cx.append(Record::Node(cx.view().registration()), BY_NODE);
            } else if let Some(next) = self.next_config(cx.view())
                && !next.voters.contains(cx.local.me())
            {
                configure(cx, next);
            }
            return;
        }
        let to = to.or(cx.replica.consensus().transfer_target());
        if let Some(to) = to
            && !cx.replica.consensus().is_handing_over()
        {
            cx.replica.transfer_leadership(to);
        }
    }

    /// Takes the next step towards the wanted voters, if one is possible now.
    pub(super) fn change_voters(&self, cx: &mut LeaderContext<'_>) {
        if cx.lifecycle.is_leaving() || cx.lifecycle.is_handing_over() {
            return;
        }
        let Some(next) = self.next_config(cx.view()) else { return };
        // The next leader removes this one from the voters.
        if !next.voters.contains(cx.local.me()) && self.try_handover(cx) {
            return;
        }
        configure(cx, next);
    }

    fn next_config(&self, view: View<'_>) -> Option<Config> {
        view.replica.consensus().next_config(&view.state().servers().wanted, &self.servers)
    }
}

fn configure(cx: &mut LeaderContext<'_>, next: Config) {
    let servers = cx.replica.state().servers();
    let cluster = servers.cluster;
    let wanted = servers.wanted.clone();
    let voters = next.voters.nodes().to_vec();
    let learners = next.learners;
    let fields = vec![("voters", listed(&voters)), ("learners", listed(&learners))];
    cx.effects.log(Level::Info, "another configuration", fields);
    cx.append(Record::Config(Servers { cluster, voters, learners, wanted }), BY_NODE);
}

fn listed(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(",")
}
