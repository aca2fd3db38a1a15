//! What a node does while it does not lead: it looks for the leader, and keeps a session with it.

use bellwether_api::host::ProblemKind;
use bellwether_base::exec::Tracking;
use bellwether_base::ident::NodeId;
use bellwether_base::time::Mono;
use bellwether_scheduler::run::session::{SessionBody, SessionMessage};

use crate::Node;
use crate::effect::Level;

impl Node {
    /// When [`Node::follow`] must be called at the latest.
    pub(super) fn follow_timeout(&self) -> Option<Mono> {
        let session = self.runner.session();
        let search = if session.is_answered() { None } else { self.peers.search_timeout() };
        let greeting = if self.view().may_greet() { session.poll_timeout() } else { None };
        let report = self.view().other_leader().and(self.health.next_report());
        [search, greeting, report, self.replica.transfer_timeout()].into_iter().flatten().min()
    }

    /// Does what is due on a node that does not lead.
    pub(super) fn follow(&mut self) {
        let now = self.now.mono;
        self.end_handover();
        if self.runner.session().is_answered() {
            self.peers.postpone_search(now);
        } else {
            self.health.set_problems(ProblemKind::Rejected, Vec::new());
            self.peers.look_for_leader(now, &mut self.effects);
        }
        self.keep_session();
        self.report_condition();
        let leader = self.view().other_leader().map(|(leader, _)| leader);
        self.replica.request_next_part(leader, now, &mut self.effects);
        if leader.is_some() {
            self.runner.deliveries_mut().forget_ended(&[], &mut self.effects);
        }
    }

    /// Handles a message of a session.
    pub(super) fn receive_session(&mut self, from: NodeId, message: SessionMessage) {
        // Nodes greet a new leader at once. It may not have applied all committed records yet.
        if self.replica.elected() == Some(message.epoch) {
            return self.peers.keep_early_message(from, message);
        }
        let Some(body) = self.runner.accept(from, message, self.now.mono) else { return };
        if let SessionBody::Over(Some(why)) = body {
            return self.health.rejected(why, &mut self.effects);
        }
        if let SessionBody::FilesStored(receipt) = body {
            return self.files.stored(receipt, &mut self.effects);
        }
        let is_welcome = matches!(body, SessionBody::Welcome(..));
        self.runner.receive(body, self.now);
        if is_welcome {
            self.health.set_problems(ProblemKind::Rejected, Vec::new());
            // The leader has registered this node. A server finds in its own state that it has
            // left.
            if !self.local.settings.server {
                self.finish_leaving();
            }
        }
    }

    /// Notes how the launcher finds the processes of runs, and registers that if it has changed.
    pub(super) fn set_tracking(&mut self, method: Tracking) {
        if self.runner.tracking() == Some(method) {
            return;
        }
        let before = self.view().registration();
        self.runner.set_tracking(method);
        if self.view().registration() == before {
            return;
        }
        if self.replica.elected().is_none() {
            self.runner.greet_again(self.now.mono);
        } else if !self.lifecycle.is_handing_over() {
            self.register();
        }
    }

    /// Tells the leader what is wrong with this node, when that changes and from time to time.
    fn report_condition(&mut self) {
        let Some((_, epoch)) = self.view().other_leader() else { return };
        let cause = self.view().impairment();
        if self.health.take_report(epoch, cause, self.now.mono)
            && let Some((leader, message)) = self.runner.session().condition(cause)
        {
            self.effects.send_session(leader, message);
        }
    }

    /// Greets the leader, or sends it a beat, when this is due.
    fn keep_session(&mut self) {
        let now = self.now.mono;
        let leader = self.view().other_leader();
        if self.runner.follow(leader, now) {
            if let Some((leader, epoch)) = leader {
                let member = self.state().member(leader);
                let name = member.map_or_else(|| leader.to_string(), |member| member.name.clone());
                let fields = vec![("leader", name), ("epoch", epoch.to_string())];
                self.effects.log(Level::Info, "following", fields);
                if !self.schedule.is_read() {
                    self.read_schedules();
                }
            } else if self.replica.elected().is_none() {
                self.effects.log(Level::Warn, "no message from a leader", Vec::new());
            }
        }
        if self.runner.session().poll_timeout().is_some_and(|at| at <= now) {
            let me = self.view().registration();
            let may_greet = self.view().may_greet();
            self.runner.tick_session(&me, may_greet, now, &mut self.effects);
        }
    }
}
