//! How several empty servers found a cluster together: all of them agree on its voters, or none of
//! them starts.
//!
//! Each server waits until gossip shows exactly as many empty servers as it expects. Then the one
//! with the lowest number proposes a [`Genesis`]. A node agrees to only one genesis in its life,
//! and saves this agreement on its disk. From then on, it asks the other servers to agree to the
//! same genesis. When all of them have agreed, the genesis is final: no other genesis can get all
//! agreements, because each node agrees only once. Therefore, servers may crash at any time, and it
//! does not matter which server has made the proposal.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::time::Duration;

use bellwether_base::codec::{Codec, DecodeError, Decoded, Decoder, Encoder, variants};
use bellwether_base::ident::{ClusterId, NodeId};
use bellwether_base::time::{Mono, Now, Wall};

use crate::cluster::{VOTERS_MAX, Voters};

/// How often a node asks the others to agree.
const REPEAT_EVERY: Duration = Duration::from_secs(1);
/// How long gossip must have shown the same servers before one of them makes a proposal.
const CALM: Duration = Duration::from_secs(2);

/// The initial data of a cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Genesis {
    /// The number of the cluster.
    pub cluster: ClusterId,
    /// The time of the first record. It is the same on all disks.
    pub wall: Wall,
    /// The servers that found the cluster. They are its first voters.
    pub founders: Voters,
}

/// A message between founders.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GenesisMessage {
    /// The sender has agreed to this genesis, and asks the receiver to agree, too.
    Propose(Genesis),
    /// The sender has agreed to the genesis of this cluster.
    Agree(ClusterId),
    /// The sender does not agree to it.
    Refuse(ClusterId, GenesisError),
}

/// Why a node does not agree to a genesis.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum GenesisError {
    /// The node has agreed to another genesis.
    Another,
    /// The node expects this many servers, but the genesis has another number of servers.
    Expects(u8),
}

impl Codec for Genesis {
    fn encode(&self, out: &mut Encoder) {
        out.put(&self.cluster).put(&self.wall).put(&self.founders.nodes().to_vec());
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let (cluster, wall, nodes): (ClusterId, Wall, Vec<NodeId>) = input.get()?;
        let founders = Voters::new(nodes.clone()).filter(|founders| founders.nodes() == nodes);
        match founders {
            Some(founders) if cluster != ClusterId(0) => Ok(Self { cluster, wall, founders }),
            Some(_) | None => Err(DecodeError::Invalid("genesis")),
        }
    }
}

variants!(GenesisMessage "message of a founder" {
    Propose = 0 (genesis),
    Agree = 1 (cluster),
    Refuse = 2 (cluster, why),
});

/// One byte: the number of servers that the node expects, or 0.
impl Codec for GenesisError {
    fn encode(&self, out: &mut Encoder) {
        out.u8(if let Self::Expects(count) = self { *count } else { 0 });
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let count = input.u8()?;
        Ok(if count == 0 { Self::Another } else { Self::Expects(count) })
    }
}

impl fmt::Display for GenesisError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Another => f.write_str("has agreed to found another cluster"),
            Self::Expects(count) => write!(f, "waits for {count} servers"),
        }
    }
}

/// What the caller must do, in this order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GenesisAction {
    /// Save this genesis, then call [`Founding::kept`].
    Keep(Genesis),
    /// Send this message. It may be lost.
    Send(NodeId, GenesisMessage),
    /// All servers have agreed: begin the journal with this genesis. This is the last action.
    Stands(Genesis),
}

/// The state of an empty server that founds a cluster with other servers.
#[derive(Debug)]
pub struct Founding {
    me: NodeId,
    expect: u8,
    /// The number of the cluster, if this node proposes the genesis.
    draw: ClusterId,
    /// The empty servers that expect the same number of servers, including this one, and the time
    /// at which this set last changed.
    seen: BTreeSet<NodeId>,
    seen_since: Mono,
    /// The genesis that this node has agreed to, and whether it is saved.
    agreed: Option<(Genesis, bool)>,
    agree: BTreeSet<NodeId>,
    refuse: BTreeMap<NodeId, GenesisError>,
    repeat_at: Mono,
    stands: bool,
    out: VecDeque<GenesisAction>,
}

impl Founding {
    /// An empty server that expects a cluster of 2 to [`VOTERS_MAX`] servers, including itself.
    /// `agreed` is the genesis on its disk, `draw` a random number that is not 0.
    pub fn new(
        me: NodeId,
        expect: u8,
        agreed: Option<Genesis>,
        draw: ClusterId,
        now: Mono,
    ) -> Self {
        Self {
            me,
            expect,
            draw,
            seen: BTreeSet::from([me]),
            seen_since: now,
            agreed: agreed.map(|genesis| (genesis, true)),
            agree: BTreeSet::from([me]),
            refuse: BTreeMap::new(),
            repeat_at: now,
            stands: false,
            out: VecDeque::new(),
        }
    }

    /// Sets the other empty servers that expect the same number of servers and are alive according
    /// to gossip.
    pub fn seen(&mut self, others: impl IntoIterator<Item = NodeId>, now: Now) {
        let seen: BTreeSet<NodeId> = others.into_iter().chain([self.me]).collect();
        if seen != self.seen {
            self.seen = seen;
            self.seen_since = now.mono;
        }
        self.tick(now);
    }

    /// Handles a message of another server.
    pub fn handle(&mut self, from: NodeId, message: GenesisMessage, now: Now) {
        match message {
            GenesisMessage::Propose(genesis) => self.proposed(from, genesis),
            GenesisMessage::Agree(cluster) if self.is_of_mine(from, cluster) => {
                self.refuse.remove(&from);
                self.agree.insert(from);
            }
            GenesisMessage::Refuse(cluster, why) if self.is_of_mine(from, cluster) => {
                if !self.agree.contains(&from) {
                    self.refuse.insert(from, why);
                }
            }
            GenesisMessage::Agree(_) | GenesisMessage::Refuse(..) => {}
        }
        self.tick(now);
    }

    /// Notes that the genesis of [`GenesisAction::Keep`] is saved.
    pub fn kept(&mut self, now: Now) {
        if let Some((_, durable)) = &mut self.agreed {
            *durable = true;
        }
        self.repeat_at = now.mono;
        self.tick(now);
    }

    /// Carries out everything that is due at `now`.
    pub fn tick(&mut self, now: Now) {
        if self.stands {
            return;
        }
        match &self.agreed {
            None if self.may_propose(now.mono) => {
                let founders = Voters::new(self.seen.iter().copied().collect());
                if let Some(founders) = founders {
                    self.agree_to(Genesis { cluster: self.draw, wall: now.wall, founders });
                }
            }
            Some((genesis, true)) => {
                let agrees = |node: &NodeId| self.agree.contains(node);
                if genesis.founders.nodes().iter().all(agrees) {
                    self.stands = true;
                    self.out.push_back(GenesisAction::Stands(genesis.clone()));
                } else if self.repeat_at <= now.mono {
                    self.repeat_at = now.mono + REPEAT_EVERY;
                    let others = genesis.founders.nodes().iter().filter(|node| !agrees(node));
                    let message = GenesisMessage::Propose(genesis.clone());
                    self.out.extend(others.map(|&to| GenesisAction::Send(to, message.clone())));
                }
            }
            None | Some((_, false)) => {}
        }
    }

    /// When [`Founding::tick`] must be called at the latest.
    pub fn poll_timeout(&self) -> Option<Mono> {
        match &self.agreed {
            _ if self.stands => None,
            None if self.is_first_of_all() => Some(self.seen_since + CALM),
            Some((_, true)) => Some(self.repeat_at),
            None | Some((_, false)) => None,
        }
    }

    /// The next action. Call this until it returns `None` after every other call.
    pub fn poll(&mut self) -> Option<GenesisAction> {
        self.out.pop_front()
    }

    /// The genesis that this node has agreed to.
    pub fn agreed(&self) -> Option<&Genesis> {
        self.agreed.as_ref().map(|(genesis, _)| genesis)
    }

    /// How many servers found the cluster.
    pub fn expect(&self) -> u8 {
        self.expect
    }

    /// The founders that have not agreed yet, with the reason if it is known.
    pub fn missing(&self) -> Vec<(NodeId, Option<GenesisError>)> {
        let founders = self.agreed().map(|genesis| genesis.founders.nodes()).unwrap_or_default();
        let missing = founders.iter().filter(|node| !self.agree.contains(node));
        missing.map(|node| (*node, self.refuse.get(node).copied())).collect()
    }

    fn is_first_of_all(&self) -> bool {
        self.seen.len() == usize::from(self.expect) && self.seen.first() == Some(&self.me)
    }

    fn may_propose(&self, now: Mono) -> bool {
        let sized = (2..=VOTERS_MAX).contains(&usize::from(self.expect));
        sized && self.is_first_of_all() && now.since(self.seen_since) >= CALM
    }

    fn is_of_mine(&self, from: NodeId, cluster: ClusterId) -> bool {
        let mine = self.agreed().filter(|genesis| genesis.cluster == cluster);
        mine.is_some_and(|genesis| genesis.founders.contains(from))
    }

    fn agree_to(&mut self, genesis: Genesis) {
        self.agreed = Some((genesis.clone(), false));
        self.out.push_back(GenesisAction::Keep(genesis));
    }

    fn proposed(&mut self, from: NodeId, genesis: Genesis) {
        let founders = &genesis.founders;
        if !founders.contains(from) || !founders.contains(self.me) || from == self.me {
            return;
        }
        let cluster = genesis.cluster;
        let response = match &self.agreed {
            Some((mine, durable)) if *mine == genesis => {
                self.agree.insert(from);
                self.refuse.remove(&from);
                // Do not confirm an agreement before it is saved: a crash could lose it. The sender
                // asks again.
                durable.then_some(GenesisMessage::Agree(cluster))
            }
            Some(_) => Some(GenesisMessage::Refuse(cluster, GenesisError::Another)),
            None if founders.nodes().len() != usize::from(self.expect) => {
                Some(GenesisMessage::Refuse(cluster, GenesisError::Expects(self.expect)))
            }
            None => {
                self.agree_to(genesis);
                self.agree.insert(from);
                None
            }
        };
        self.out.extend(response.map(|message| GenesisAction::Send(from, message)));
    }
}

#[cfg(test)]
mod tests;
