//! The rules that decide which other nodes a node accepts.
//!
//! A test build can break some of these rules on purpose, see [`bellwether_base::fault`]. At least
//! one test must then fail.
//!
//! [`Starts`] detects a data directory that was restored from an older copy. Such a directory lacks
//! promises and records that its node has acknowledged, so the node must not take part in elections
//! and commits. Each node sends the list of starts that is recorded in its directory. If the latest
//! start that another node has met is not in this list, the directory was restored from a copy.
//! This check works regardless of how often the node has started since then. It fails only if no
//! other node has met any start after the copy was made.

use std::collections::BTreeMap;

use bellwether_base::fault::{InjectedFault, is_injected};
use bellwether_base::ident::{Boot, ClusterId, Lineage, NodeId, StoreId};

use super::NodeIdentity;

/// Maximum number of nodes whose starts this node remembers. The starts of all other nodes are
/// known only from the registry.
pub(crate) const MET_MAX: usize = 2_048;

const PUT_BACK: &str = "its data directory was restored from an older copy; stop its agent, and \
                        give it an empty one: bellwether reset --rejoin DIR";
const REPLACED: &str = "its number belongs to another data directory; an empty one gets its own";

/// Whether nodes of these two clusters may communicate: both belong to the same cluster, or one of
/// them has not joined a cluster yet.
pub(super) fn may_talk(one: ClusterId, other: ClusterId) -> bool {
    one == other || one == ClusterId(0) || other == ClusterId(0)
}

/// Whether a datagram may be opened: only if its counter `is_new`, so that a replay is refused.
pub(super) fn may_open(is_new: bool) -> bool {
    is_new || is_injected(InjectedFault::ReplayWindowOff)
}

/// What is known about the starts of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KnownStarts {
    /// Its data directory.
    pub store: StoreId,
    /// The latest start that was accepted.
    pub boot: Boot,
    /// The latest start that was refused. All later starts of the same copied directory are
    /// refused, too.
    pub refused: Option<Boot>,
}

/// The starts of other nodes that this node has met, each with those before the accepted one.
#[derive(Clone, Debug, Default)]
pub struct Starts(BTreeMap<NodeId, (KnownStarts, Lineage)>);

impl Starts {
    /// Checks whether this node may communicate with `peer`. `registered` contains the starts of
    /// the peer that the registry knows. Returns true if this start of the peer is new to this
    /// node.
    ///
    /// # Errors
    /// A clause that explains the refusal. All later starts of the same copied directory are
    /// refused as well.
    pub fn meet(
        &mut self,
        peer: &NodeIdentity,
        registered: Option<KnownStarts>,
    ) -> Result<bool, &'static str> {
        let known = self.get(peer.node);
        let own = KnownStarts { store: peer.store, boot: peer.boot, refused: None };
        let mut met = known.or(registered).unwrap_or(own);
        if met.store != peer.store && !is_injected(InjectedFault::WipedSameId) {
            return Err(REPLACED);
        }
        let mut before = self.0.get(&peer.node).map(|(_, before)| *before).unwrap_or_default();
        if let Some(registered) = registered.filter(|registered| registered.store == met.store) {
            // Of two copies that start together, the leader may have met the other one first.
            let is_other_copy = before.newest() < registered.boot && before.newest() != Boot(0);
            met.boot = if is_other_copy { registered.boot } else { met.boot.max(registered.boot) };
            met.refused = met.refused.max(registered.refused);
        }
        let is_accepted = met.accepts(peer) || is_injected(InjectedFault::RolledBackDisk);
        if is_accepted {
            met.boot = met.boot.max(peer.boot);
            before = peer.found;
        } else if peer.boot > met.boot {
            // Do not record an earlier start as refused: it may come from a delayed message of the
            // original directory.
            met.refused = met.refused.max(Some(peer.boot));
        }
        if self.0.len() < MET_MAX || known.is_some() {
            self.0.insert(peer.node, (met, before));
        }
        let is_new = known.is_none_or(|known| known.boot < peer.boot);
        if is_accepted { Ok(is_new) } else { Err(PUT_BACK) }
    }

    /// What is known about `node`, if this node has met it.
    pub fn get(&self, node: NodeId) -> Option<KnownStarts> {
        self.0.get(&node).map(|(known, _)| *known)
    }
}

impl KnownStarts {
    /// Whether the directory of `peer` contains the latest accepted start, and does not contain the
    /// refused start.
    fn accepts(&self, peer: &NodeIdentity) -> bool {
        let follows = |boot| if peer.boot == boot { Some(true) } else { peer.found.has(boot) };
        let is_copy = self.refused.is_some_and(|refused| follows(refused) == Some(true));
        // The list of starts has a limited length. If a node has started so often that the list no
        // longer covers the accepted start, accept the node unless one of its starts was refused.
        !is_copy && follows(self.boot).unwrap_or(self.refused.is_none())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start(node: u32, store: u64, found: Lineage, boot: u64) -> NodeIdentity {
        NodeIdentity {
            node: NodeId::new(node).unwrap(),
            store: StoreId(store),
            found,
            boot: Boot(boot),
            cluster: ClusterId(1),
        }
    }

    /// What a registry has that knows of this start.
    fn at(boot: u64) -> KnownStarts {
        KnownStarts { store: StoreId(1), boot: Boot(boot), refused: None }
    }

    /// That of a disk which has seen these starts.
    fn after(starts: &[u64]) -> Lineage {
        starts.iter().fold(Lineage::default(), |before, &boot| before.and(Boot(boot)))
    }

    #[test]
    fn a_directory_that_was_put_back_is_refused_with_all_later_starts() {
        let mut starts = Starts::default();
        let (old, new): (&[u64], &[u64]) = (&[10, 20, 30], &[10, 20, 30, 35, 40]);
        for (why, found, more, boot, registered, is) in [
            ("the first that is met", &old[..1], vec![], 20, None, Ok(true)),
            ("the same start, on another stream", &old[..1], vec![], 20, None, Ok(false)),
            ("the next one", &old[..2], vec![], 30, None, Ok(true)),
            ("some were met by nobody", &new[..4], vec![], 40, None, Ok(true)),
            ("an old message comes late", &old[..2], vec![], 30, None, Err(PUT_BACK)),
            ("it is put back", old, vec![], 50, None, Err(PUT_BACK)),
            ("it asks again", old, vec![], 50, None, Err(PUT_BACK)),
            ("it starts again", old, vec![50], 60, None, Err(PUT_BACK)),
            ("and more often", old, vec![50, 60, 70], 80, None, Err(PUT_BACK)),
            ("so often that it has forgotten", old, (81..110).collect(), 110, None, Err(PUT_BACK)),
            ("the right disk is back", new, vec![], 45, None, Ok(true)),
            ("and starts again", new, vec![45], 115, None, Ok(true)),
            ("the registry knows another one", new, vec![45, 115], 119, Some(117), Err(PUT_BACK)),
        ] {
            let registered = registered.map(at);
            let found = after(&[found, &more].concat());
            assert_eq!(starts.meet(&start(1, 1, found, boot), registered), is, "{why}");
        }
        // Who has just started himself knows it from the registry alone.
        let registered = Some(at(40));
        assert_eq!(Starts::default().meet(&start(1, 1, after(old), 50), registered), Err(PUT_BACK));
    }

    /// A machine that was put back and comes up without its network has started once before
    /// anybody meets it.
    #[test]
    fn a_directory_that_was_put_back_is_refused_after_unnoticed_starts() {
        for unmet in 0..=17 {
            let mut starts = Starts::default();
            assert_eq!(starts.meet(&start(1, 1, after(&[10, 20]), 30), None), Ok(true));
            let found: Vec<u64> = [10, 20].into_iter().chain(40..40 + unmet).collect();
            assert_eq!(
                starts.meet(&start(1, 1, after(&found), 60), None),
                Err(PUT_BACK),
                "{unmet}"
            );
        }
    }

    /// Servers start anew, too, and what they have met is forgotten then: a machine that was put
    /// back was let in after it had started so often that it told of none before.
    #[test]
    fn a_start_that_the_registry_refuses_is_refused_after_a_restart() {
        let found = after(&(50..80).collect::<Vec<_>>());
        for (refused, is_let_in) in [(None, true), (Some(Boot(49)), false), (Some(Boot(79)), false)]
        {
            let registered = Some(KnownStarts { refused, ..at(40) });
            let met = Starts::default().meet(&start(1, 1, found, 80), registered);
            assert_eq!(met.is_ok(), is_let_in, "{refused:?}");
        }
    }

    #[test]
    fn of_two_copies_the_registered_one_is_accepted_whichever_was_met_first() {
        for (met_first, registered) in [(21, 22), (22, 21)] {
            let copy = |boot| start(1, 1, after(&[10]), boot);
            let mut starts = Starts::default();
            assert_eq!(starts.meet(&copy(met_first), Some(at(10))), Ok(true));
            for _ in 0..2 {
                assert!(starts.meet(&copy(registered), Some(at(registered))).is_ok());
                assert_eq!(starts.meet(&copy(met_first), Some(at(registered))), Err(PUT_BACK));
            }
        }
        // A registry that is behind does not bring an earlier start back.
        let mut starts = Starts::default();
        assert_eq!(starts.meet(&start(1, 1, after(&[10, 20]), 30), Some(at(10))), Ok(true));
        assert_eq!(starts.meet(&start(1, 1, after(&[10]), 20), Some(at(20))), Err(PUT_BACK));
    }

    #[test]
    fn a_number_stays_with_its_data_directory() {
        let mut starts = Starts::default();
        assert_eq!(starts.meet(&start(1, 1, after(&[]), 10), None), Ok(true));
        assert_eq!(starts.meet(&start(1, 2, after(&[]), 20), None), Err(REPLACED));
    }

    #[test]
    fn only_so_many_nodes_are_remembered() {
        let mut starts = Starts::default();
        for node in 1..=MET_MAX as u32 + 1 {
            assert_eq!(starts.meet(&start(node, 1, after(&[10]), 20), None), Ok(true));
        }
        assert_eq!(starts.0.len(), MET_MAX);
        let last = MET_MAX as u32 + 1;
        let registered = Some(at(20));
        assert!(starts.meet(&start(last, 1, after(&[10]), 30), registered).is_err());
    }
}
