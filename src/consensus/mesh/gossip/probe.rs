//! Failure detection: pings, suspicions, and the effects of a change in a member's state.

use super::members::KnownMember;
use super::message::GossipBody;
use super::timing::{
    LATE, PING_EVERY, PROBE_EVERY, REMOVE_AFTER, Timer, UNDESCRIBED, suspicion_among,
};
use super::update::{MemberStatus, Update};
use super::{Gossip, GossipAction, MembershipEvent};
use bellwether_base::ident::{Boot, NodeId};
use bellwether_base::time::Mono;
use std::time::Duration;

/// How many other members this node asks at a time to ping a member that does not respond.
const HELPERS: usize = 3;

/// How often a member that does not respond is pinged in one period.
const PINGS: u32 = 4;
/// From this ping on, this node also asks other members to ping the member.
const FIRST_WITH_HELPERS: u32 = 3;

/// Maximum number of suspects that are pinged once more in one period, before they are declared
/// dead. If more suspects have the same deadline, the network has probably failed, and another ping
/// is useless.
const LAST_PINGED_MAX: usize = 32;

/// A member that was pinged in this period and has not responded yet.
#[derive(Debug)]
pub(super) struct Probe {
    pub(super) target: NodeId,
    boot: Boot,
    /// The members that were asked to ping it.
    pub(super) helpers: Vec<NodeId>,
}

impl Gossip {
    /// Marks the members that have not responded in this period as suspects, and begins the next
    /// period.
    pub(super) fn begin_period(&mut self, now: Mono) {
        for probe in std::mem::take(&mut self.probes) {
            self.suspect(&probe, now);
        }
        self.seq = self.seq.wrapping_add(1);
        self.pings = 0;
        for target in self.targets(now) {
            let Some(member) = self.members.get(target) else { continue };
            let boot = member.update.boot;
            self.probes.push(Probe { target, boot, helpers: Vec::new() });
        }
        if !self.probes.is_empty() {
            self.timers.arm(Timer::Probe, now + PROBE_EVERY);
            self.ping(now);
        }
    }

    /// The members to probe in the period that begins.
    ///
    /// In the paper, a node probes only the next member of the round. One failure in a hundred then
    /// stays unnoticed for 4.6 periods. Therefore, each node also probes its neighbour in every
    /// period. Suspects that would be declared dead before the end of the next period are pinged
    /// once more, because their refutation may not have reached this node.
    fn targets(&mut self, now: Mono) -> Vec<NodeId> {
        let until = now + PROBE_EVERY + PROBE_EVERY;
        let from = std::mem::replace(&mut self.last_pinged_until, until);
        let mut targets: Vec<NodeId> = self.round.next(&mut self.rng).into_iter().collect();
        let neighbour = self.members.neighbour_of(self.me.node);
        let suspects = self.members.suspects_until(from, until).take(LAST_PINGED_MAX);
        for node in neighbour.into_iter().chain(suspects) {
            if !targets.contains(&node) {
                targets.push(node);
            }
        }
        targets
    }

    /// Pings the members that have not responded. The later pings go through other members, too, in
    /// case only the direct path is broken.
    pub(super) fn ping(&mut self, now: Mono) {
        self.pings += 1;
        let seq = self.seq;
        let origin = self.me.node;
        for at in 0..self.probes.len() {
            let target = self.probes[at].target;
            self.send_to(target, GossipBody::Ping { seq, target, origin });
            if self.pings >= FIRST_WITH_HELPERS {
                let helpers = self.round.sample(HELPERS, Some(target), &mut self.rng);
                self.probes[at].helpers.extend(&helpers);
                for helper in helpers {
                    self.send_to(helper, GossipBody::PingRequest { seq, target });
                }
            }
        }
        if self.pings < PINGS && !self.probes.is_empty() {
            self.timers.arm(Timer::Ping, now + PING_EVERY);
        }
    }

    fn suspect(&mut self, probe: &Probe, now: Mono) {
        let Some(member) = self.members.get(probe.target) else { return };
        // If the member has restarted, the pings went to its previous start and prove nothing about
        // the new one.
        if member.update.boot == probe.boot && member.update.state == MemberStatus::Alive {
            let update = Update { state: MemberStatus::Suspect, ..member.update };
            self.apply(update, true, now);
        }
    }

    /// If this node was suspended, drops its probes and gives all suspects more time, because this
    /// node has missed responses and refutations.
    pub(super) fn excuse_after_suspension(&mut self, late: Duration) {
        if late >= LATE {
            self.probes.clear();
            self.members.postpone_suspicions(late);
        }
    }

    /// Handles the deadline of `node`, which has passed.
    pub(super) fn expire(&mut self, node: NodeId, now: Mono) {
        let Some(member) = self.members.get(node) else { return };
        match member.update.state {
            MemberStatus::Suspect => {
                let update = Update { state: MemberStatus::Dead, ..member.update };
                self.apply(update, true, now);
            }
            MemberStatus::Alive | MemberStatus::Dead | MemberStatus::Left => {
                let removed = self.members.remove(node);
                self.member_removed(removed);
            }
        }
    }

    pub(super) fn member_removed(&mut self, removed: Option<KnownMember>) {
        let Some(member) = removed else { return };
        let node = member.update.node;
        self.updates.remove(node);
        if member.is_probed {
            self.round.remove(node);
        }
        if member.reported.is_some() {
            self.report(MembershipEvent::Removed(node));
        }
    }

    /// Replaces what is known about a member by `update`, and sends it on if `is_news`.
    pub(super) fn apply(&mut self, update: Update, is_news: bool, now: Mono) {
        let suspicion = suspicion_among(self.nodes());
        let Some(member) = self.members.get_mut(update.node) else { return };
        if update.boot != member.update.boot {
            member.description = None;
        }
        member.update = update;
        let deadline = match update.state {
            MemberStatus::Alive if member.description.is_some() => None,
            MemberStatus::Alive => Some(now + UNDESCRIBED),
            MemberStatus::Suspect => Some(now + suspicion),
            MemberStatus::Dead | MemberStatus::Left => Some(now + REMOVE_AFTER),
        };
        self.members.set_deadline(update.node, deadline);
        if is_news {
            self.updates.push(update);
        }
        self.member_changed(update.node);
    }

    /// Handles a change of a member's state or description.
    pub(super) fn member_changed(&mut self, node: NodeId) {
        let Some(member) = self.members.get_mut(node) else { return };
        let Update { boot, state, .. } = member.update;
        let is_described = member.description.is_some();
        let is_probed = state.is_live() && is_described;
        match (std::mem::replace(&mut member.is_probed, is_probed), is_probed) {
            (false, true) => self.round.insert(node, &mut self.rng),
            (true, false) => self.round.remove(node),
            (false, false) | (true, true) => {}
        }
        // Do not report a member without a description, because it may not exist.
        let is_reported = is_described || member.reported.is_some();
        if is_reported && member.reported != Some((boot, state)) {
            member.reported = Some((boot, state));
            let event = MembershipEvent::Member { node, boot, state };
            self.actions.push_back(GossipAction::Report(event));
        }
        self.members.set_undescribed(node, state.is_live() && !is_described);
    }
}
