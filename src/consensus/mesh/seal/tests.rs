//! A scenario with a transcript: which nodes accept each other while their keys are changed.

use bellwether_base::ident::{Boot, ClusterId, Lineage, NodeId, StoreId};

use super::*;
use crate::transcript::{self, Transcript};

const SECOND: u64 = 1_000_000_000;

/// A server and its keys.
#[derive(Clone)]
struct Server {
    me: NodeIdentity,
    ring: Keyring,
}

fn server(id: u32, keys: &[u8]) -> Server {
    let found = Lineage::of(Boot(1));
    let boot = Boot(2);
    let cluster = ClusterId(1);
    let node = NodeId::new(id).unwrap();
    let store = StoreId(id.into());
    let me = NodeIdentity { node, store, found, boot, cluster };
    let lines: Vec<String> = keys.iter().map(|&key| generate([key; 32])).collect();
    let keys = Keys::parse(&lines.join("\n"), KeyPurpose::Server).ok();
    Server { me, ring: Keyring { server: keys, ..Keyring::default() } }
}

/// Opens a stream from one server to another. Returns who closes it, and why.
fn streams(from: &Server, to: &Server, nth: u8) -> Result<(), (NodeIdentity, SealError)> {
    let mut sent = Vec::new();
    let mut answer = Vec::new();
    let proof = if from.ring.server.is_some() { Proof::Server } else { Proof::Clear };
    let random = |of: &Server| [nth.wrapping_mul(16) + of.me.node.get() as u8; RANDOM_BYTES];
    let expected = Some(to.me.node);
    let begun = Handshake::initiate(
        from.me,
        expected,
        proof,
        &from.ring,
        random(from),
        ephemeral(1),
        &mut sent,
    );
    let mut one = begun.map_err(|error| (from.me, error))?;
    let mut other = Handshake::accept(to.me, random(to), ephemeral(2));
    let closes = |of: &Server| {
        let me = of.me;
        move |error| (me, error)
    };
    other.take(&to.ring, &mut &sent[..], &mut answer).map_err(closes(to))?;
    sent.clear();
    one.take(&from.ring, &mut &answer[..], &mut sent).map_err(closes(from))?;
    let session = other.take(&to.ring, &mut &sent[..], &mut answer).map_err(closes(to))?;
    assert_eq!(session.expect("both have proved themselves").peer, from.me);
    Ok(())
}

/// Opens a stream from each server to each other. Returns whether all are accepted.
fn meet(log: &mut Transcript, at: u64, servers: &[Server]) -> bool {
    let mut all = true;
    for (nth, from) in (1..).zip(servers) {
        for to in servers.iter().filter(|to| to.me.node != from.me.node) {
            let line = match streams(from, to, nth) {
                Ok(()) => continue,
                Err((who, why)) => {
                    format!("{} → {}  closed by {}: {why}", from.me.node, to.me.node, who.node)
                }
            };
            all = false;
            transcript::add(log, at * SECOND, &line);
        }
    }
    if all {
        transcript::add(log, at * SECOND, "all let each other in");
    }
    all
}

#[test]
fn the_replacement_of_keys_matches_its_transcript() {
    let mut log = Some(Vec::new());
    let mut at = 0;
    let mut stage = |log: &mut Transcript, what: &str, keys: [&[u8]; 3], whole: bool| {
        at += 1;
        transcript::remark(log, what);
        let servers: Vec<Server> = (1..).zip(keys).map(|(id, keys)| server(id, keys)).collect();
        assert_eq!(meet(log, at, &servers), whole, "{what}");
    };
    let t = &mut log;
    stage(t, "a new key is added everywhere, but n3 is offline", [&[1, 2], &[1, 2], &[1]], true);
    stage(t, "it is moved to the front, and n3 is back", [&[2, 1], &[2, 1], &[1]], false);
    stage(t, "n3 gets the new key, too", [&[2, 1], &[2, 1], &[2, 1]], true);
    stage(t, "the old one is removed", [&[2], &[2], &[2]], true);
    stage(t, "had it been removed without n3", [&[2], &[2], &[1]], false);

    transcript::remark(t, "a server of another cluster has the same key");
    let mut foreign = server(2, &[2]);
    foreign.me.cluster = ClusterId(9);
    assert!(!meet(t, 6, &[server(1, &[2]), foreign]));
    transcript::remark(t, "a peer without a key speaks in clear");
    assert!(!meet(t, 7, &[server(1, &[2]), server(2, &[])]));
    transcript::check("30-keys-and-strangers", log);
}
