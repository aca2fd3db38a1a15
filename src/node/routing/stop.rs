//! Takes a node through the stages of its [`Lifecycle`](crate::lifecycle::Lifecycle).

use bellwether_api as api;
use bellwether_base::ident::RequestId;

use crate::Node;
use crate::effect::{Effect, Level};
use crate::lifecycle::{ANNOUNCE_WAIT, JobEnds, Stage};

impl Node {
    /// Ends the handover of a former leader when another node leads, or the time is up.
    pub(super) fn end_handover(&mut self) {
        let Some(handover) = self.lifecycle.handover() else { return };
        if self.view().other_leader().is_none() && handover.until > self.now.mono {
            return;
        }
        self.lifecycle.end_handover();
        if let Some(request) = handover.request {
            let response = api::handed_over(&self.responder().api_view());
            self.responder().reply(request, response);
        }
    }

    /// Begins to stop: hands over if this node leads, and does not become leader again.
    pub(super) fn stop(&mut self, ends: JobEnds) {
        if self.lifecycle.is_leaving() {
            return;
        }
        self.effects.log(Level::Info, "stopping", Vec::new());
        self.end_jobs(ends);
        self.replica.set_electable(false);
        if let Some((leader, mut cx)) = self.leading() {
            leader.retire(&mut cx);
        } else if self.runner.session().has_been_briefed() {
            self.lifecycle.begin_announcement(self.now.mono + ANNOUNCE_WAIT);
            self.runner.retire();
        }
    }

    /// Leaves the cluster. `request` gets its response when the registry has recorded this.
    pub(super) fn leave(&mut self, request: RequestId) {
        self.lifecycle.leave(request, self.now.mono);
        self.replica.set_electable(false);
        let Some((leader, mut cx)) = self.leading() else {
            // The greeting asks the leader to record that this node has left.
            return self.runner.greet_again(self.now.mono);
        };
        // The next leader will record it, if there can be one.
        if !leader.try_handover(&mut cx) {
            self.register();
        }
    }

    /// Stops this node if it was leaving, because the registry has recorded this.
    pub(super) fn finish_leaving(&mut self) {
        let Stage::Registry { request, .. } = *self.lifecycle.stage() else { return };
        if let Some((request, _)) = request {
            let response = api::left(&self.responder().api_view());
            self.responder().reply(request, response);
        }
        self.effects.log(Level::Info, "left the cluster", Vec::new());
        self.shut_down();
    }

    /// Ends the process when all remaining work is done, or takes too long.
    pub(super) fn continue_leaving(&mut self) {
        if !self.lifecycle.is_leaving() {
            return;
        }
        let now = self.now.mono;
        let knows_leader = self.view().known_leader().is_some();
        if let Stage::Registry { until, .. } = *self.lifecycle.stage() {
            // If no other node can lead, this node leads once more, to hand over or to record that
            // it leaves.
            self.replica.set_electable(!knows_leader);
            let late = self.lifecycle.take_late_request(now);
            self.responder().reply(late, api::outcome_unknown());
            if until <= now {
                let message = "no leader has recorded that this node leaves";
                self.effects.log(Level::Warn, message, Vec::new());
                self.shut_down();
            }
        }
        self.lifecycle.continue_announcement(self.runner.session().is_stop_confirmed(), now);
        if matches!(self.lifecycle.stage(), Stage::Jobs(_) | Stage::Records(_))
            || self.lifecycle.is_announcing()
        {
            self.runner.announce_retirement(&mut self.effects);
        }
        if matches!(self.lifecycle.stage(), Stage::Jobs(_)) {
            if self.runner.worker().has_processes() {
                self.lifecycle.end_late_jobs(now, &mut self.effects);
            } else {
                self.lifecycle.wait_for_records(now);
            }
        }
        if let Stage::Records(until) = *self.lifecycle.stage() {
            // The ends of the runs are recorded, or they stay on this disk for the next start.
            let expects_leader = knows_leader || self.lifecycle.is_handing_over();
            if self.runner.has_reported_all() || !expects_leader || until <= now {
                self.lifecycle.stop();
            }
        }
        // Clients whose changes are still being applied get their responses first.
        if !self.replica.is_at_rest() || !self.lifecycle.may_finish() {
            return;
        }
        // The launcher drops its waiting orders with the connection. After a reboot, nobody could
        // tell that they never started.
        self.runner.retire();
        self.runner.announce_retirement(&mut self.effects);
        if !self.runner.worker().awaits_launcher() {
            self.lifecycle.finish();
            self.responder().leave_followers();
            self.effects.push(Effect::Exit);
        }
    }

    /// What the settings say about the jobs when this node stops.
    pub(super) fn job_ends(&self) -> JobEnds {
        self.local.settings.stops_jobs.map_or(JobEnds::Never, JobEnds::Within)
    }

    /// Stops a node that has left the cluster. Nobody would report the runs that outlive it.
    fn shut_down(&mut self) {
        self.end_jobs(self.local.settings.stops_jobs.map_or(JobEnds::AtOnce, JobEnds::Within));
        if self.view().other_leader().is_some() {
            self.lifecycle.begin_announcement(self.now.mono + ANNOUNCE_WAIT);
        }
    }

    /// Goes on stopping. If the jobs of this node end with it, it first waits for that.
    fn end_jobs(&mut self, ends: JobEnds) {
        if ends == JobEnds::Never || self.runner.worker().is_settled() {
            return self.lifecycle.stop();
        }
        self.effects.log(Level::Info, "waiting for the ends of all runs", Vec::new());
        self.lifecycle.wait_for_jobs(ends, self.now.mono);
        self.runner.retire();
    }
}
