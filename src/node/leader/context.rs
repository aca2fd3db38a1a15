//! What a leader may read and change outside itself.

use bellwether_base::ident::{Epoch, Index, RequestId};
use bellwether_base::time::Now;
use bellwether_http::Response;
use bellwether_scheduler::schedule::Scheduler;
use bellwether_scheduler::store::Record;

use crate::clock::ClockGuard;
use crate::effect::Effects;
use crate::health::NodeHealth;
use crate::lifecycle::Lifecycle;
use crate::local::Local;
use crate::peers::Peers;
use crate::replication::Replica;
use crate::requests::{Requests, Responder};
use crate::runner::Runner;
use crate::view::View;

/// The other parts of a node that leads in `epoch`.
pub(crate) struct LeaderContext<'a> {
    pub(crate) epoch: Epoch,
    pub(crate) local: &'a Local,
    pub(crate) now: Now,
    pub(crate) clock: &'a ClockGuard,
    pub(crate) peers: &'a Peers,
    pub(crate) health: &'a NodeHealth,
    /// The leader appends records.
    pub(crate) replica: &'a mut Replica,
    /// It decides due times.
    pub(crate) scheduler: &'a mut Scheduler,
    /// It orders the runs of its own node, and delivers notifications.
    pub(crate) runner: &'a mut Runner,
    /// It hands over.
    pub(crate) lifecycle: &'a mut Lifecycle,
    /// It lets requests wait, and responds to them.
    pub(crate) requests: &'a mut Requests,
    pub(crate) effects: &'a mut Effects,
}

impl LeaderContext<'_> {
    pub(crate) fn view(&self) -> View<'_> {
        View {
            local: self.local,
            now: self.now,
            clock: self.clock,
            replica: self.replica,
            peers: self.peers,
            scheduler: self.scheduler,
            runner: self.runner,
            health: self.health,
            lifecycle: self.lifecycle,
            own_epoch: Some(self.epoch),
        }
    }

    pub(super) fn responder(&mut self) -> Responder<'_> {
        let view = View {
            local: self.local,
            now: self.now,
            clock: self.clock,
            replica: self.replica,
            peers: self.peers,
            scheduler: self.scheduler,
            runner: self.runner,
            health: self.health,
            lifecycle: self.lifecycle,
            own_epoch: Some(self.epoch),
        };
        Responder::new(self.requests, view, None, self.effects)
    }

    /// See [`Responder::reply`].
    pub(super) fn reply(&mut self, id: impl Into<Option<RequestId>>, response: Response) {
        self.responder().reply(id, response);
    }

    /// See [`Replica::append`].
    pub(super) fn append(&mut self, record: Record, actor: &str) -> Index {
        self.replica.append(record, actor, self.now.wall)
    }
}
