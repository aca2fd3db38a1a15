mod noise;

use std::assert_matches;

use bellwether_base::ident::{Boot, ClusterId, Lineage, NAME_MAX_BYTES, StoreId};
use bellwether_base::rng::Rng;

use super::*;
use crate::cluster::wire::FRAME_MAX_BYTES;
use crate::mesh::seal::crypto::TAG_BYTES;
use crate::mesh::seal::ephemeral;
use crate::mesh::seal::keys::{KeyPurpose, Keys, generate};

fn id(node: u32) -> NodeIdentity {
    let cluster = ClusterId(77);
    let store = StoreId(u64::from(node) << 40);
    NodeIdentity {
        node: NodeId::new(node).unwrap(),
        store,
        found: Lineage::of(Boot(4)),
        boot: Boot(5),
        cluster,
    }
}

fn keys(bytes: &[u8], purpose: KeyPurpose) -> Option<Keys> {
    let lines: Vec<String> = bytes.iter().map(|&byte| generate([byte; 32])).collect();
    Some(Keys::parse(&lines.join("\n"), purpose).unwrap())
}

fn gossip(bytes: &[u8]) -> Keyring {
    Keyring { gossip: keys(bytes, KeyPurpose::Gossip), ..Keyring::default() }
}

/// A server's ring: the gossip key 1, and these.
fn server(bytes: &[u8]) -> Keyring {
    Keyring { server: keys(bytes, KeyPurpose::Server), ..gossip(&[1]) }
}

/// A worker's ring: the gossip key 1, and what follows from these and the name.
fn worker(bytes: &[u8], name: &str) -> Keyring {
    let lines: Vec<String> =
        bytes.iter().map(|&byte| server(&[byte]).server.unwrap().worker_line(name)).collect();
    let worker = Some(Keys::parse(&lines.join("\n"), KeyPurpose::Worker).unwrap());
    Keyring { worker, ..gossip(&[1]) }
}

/// One end with its ring, its random bytes made of its number and `nth`.
struct End {
    ring: Keyring,
    handshake: Handshake,
}

fn accept(node: u32, ring: &Keyring, nth: u8) -> End {
    accept_as(id(node), ring, nth)
}

fn accept_as(me: NodeIdentity, ring: &Keyring, nth: u8) -> End {
    let random = random(me.node.get(), nth);
    let handshake = Handshake::accept(me, random, ephemeral(random[0].into()));
    End { ring: ring.clone(), handshake }
}

/// With the first message.
fn try_initiate(
    node: u32,
    ring: &Keyring,
    proof: Proof,
    nth: u8,
) -> Result<(End, Vec<u8>), SealError> {
    let mut out = Vec::new();
    let random = random(node, nth);
    let key = ephemeral(random[0].into());
    let handshake = Handshake::initiate(id(node), None, proof, ring, random, key, &mut out)?;
    Ok((End { ring: ring.clone(), handshake }, out))
}

fn initiate(node: u32, ring: &Keyring, proof: Proof, nth: u8) -> (End, Vec<u8>) {
    try_initiate(node, ring, proof, nth).unwrap()
}

fn shake(one: &Keyring, two: &Keyring, proof: Proof, nth: u8) -> Result<Done, SealError> {
    complete(initiate(1, one, proof, nth), accept(2, two, nth))
}

fn shaken(nth: u8) -> Done {
    shake(&server(&[2]), &server(&[2]), Proof::Server, nth).unwrap()
}

impl End {
    /// Feeds all of `bytes`; what it says, and its session.
    fn feed(&mut self, mut bytes: &[u8]) -> Result<(Vec<u8>, Option<SealedSession>), SealError> {
        let mut out = Vec::new();
        let session = self.handshake.take(&self.ring, &mut bytes, &mut out)?;
        assert!(session.is_some() || bytes.is_empty());
        Ok((out, session))
    }

    fn error(&mut self, bytes: &[u8]) -> SealError {
        self.feed(bytes).expect_err("it must be refused")
    }
}

fn random(node: u32, nth: u8) -> [u8; RANDOM_BYTES] {
    [node as u8 * 16 + nth; RANDOM_BYTES]
}

/// The three messages between node 1, which begins, and node 2, and the sessions.
struct Done {
    messages: [Vec<u8>; 3],
    first: SealedSession,
    second: SealedSession,
}

fn complete((mut a, hello): (End, Vec<u8>), mut b: End) -> Result<Done, SealError> {
    let (reply, none) = b.feed(&hello)?;
    assert!(none.is_none());
    let (finish, first) = a.feed(&reply)?;
    let (nothing, second) = b.feed(&finish)?;
    assert!(nothing.is_empty());
    let messages = [hello, reply, finish];
    Ok(Done { messages, first: first.unwrap(), second: second.unwrap() })
}

fn sealed(session: &mut SealedSession, frame: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    session.seal(frame, &mut out).unwrap();
    out
}

fn opened(session: &mut SealedSession, bytes: &[u8]) -> Result<Option<Vec<u8>>, SealError> {
    session.open(&mut &bytes[..])
}

#[test]
fn both_ends_learn_the_identity_and_the_proof_of_the_other() {
    let name = "x".repeat(NAME_MAX_BYTES);
    let as_worker = Proof::Worker(name.clone());
    for (one, two, proof) in [
        (Keyring::default(), Keyring::default(), Proof::Clear),
        (gossip(&[1]), gossip(&[1]), Proof::Gossip),
        (gossip(&[1]), server(&[2]), Proof::Gossip),
        (server(&[2]), server(&[2]), Proof::Server),
        (worker(&[2], &name), server(&[2]), as_worker),
    ] {
        let mut done = shake(&one, &two, proof.clone(), 0).unwrap();
        assert_eq!((done.first.peer, done.second.peer), (id(2), id(1)));
        assert_eq!((&done.first.proof, &done.second.proof), (&proof, &proof));
        assert_eq!(done.first.key, done.second.key);
        assert_eq!(done.first.key.is_none(), proof == Proof::Clear);
        let from_initiator = done.messages[0].len() + done.messages[2].len();
        assert!(
            from_initiator <= NOISE_UNPROVED_MAX_BYTES && done.messages[1].len() <= 256,
            "{proof:?}"
        );
        for n in 0..3 {
            let there = sealed(&mut done.first, &[n]);
            let back = sealed(&mut done.second, b"back");
            assert_eq!(opened(&mut done.second, &there), Ok(Some(vec![n])));
            assert_eq!(opened(&mut done.first, &back), Ok(Some(b"back".to_vec())));
        }
    }
    assert_eq!(server(&[2]).best("n"), Proof::Server);
    assert_eq!(worker(&[2], "n").best("n"), Proof::Worker("n".into()));
    assert_eq!(gossip(&[2]).best("n"), Proof::Gossip);
    assert_eq!(Keyring::default().best("n"), Proof::Clear);
}

#[test]
fn a_handshake_works_byte_by_byte_with_frames_right_behind_it() {
    let ring = server(&[2]);
    let (mut a, hello) = initiate(1, &ring, Proof::Server, 0);
    let mut b = accept(2, &ring, 0);
    let mut reply = Vec::new();
    for byte in &hello {
        assert!(reply.is_empty());
        reply = b.feed(&[*byte]).unwrap().0;
    }
    let (mut bytes, session) = a.feed(&reply).unwrap();
    let mut first = session.unwrap();
    first.seal(b"one", &mut bytes).unwrap();
    first.seal(b"", &mut bytes).unwrap();
    let mut input = bytes.as_slice();
    let mut second = b.handshake.take(&ring, &mut input, &mut Vec::new()).unwrap().unwrap();
    let mut frames = Vec::new();
    for byte in input {
        frames.extend(opened(&mut second, &[*byte]).unwrap());
    }
    assert_eq!(frames, [b"one".to_vec(), vec![]]);
    assert_eq!(b.feed(b"more").map(drop), Err(SealError::Broken), "a handshake ends once");
}

#[test]
fn any_changed_bit_of_a_handshake_is_refused() {
    let ring = server(&[2]);
    let messages = shaken(0).messages;
    for (nth, message) in messages.iter().enumerate() {
        for bit in 0..message.len() * 8 {
            let mut bad = message.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            let (mut a, hello) = initiate(1, &ring, Proof::Server, 0);
            let mut b = accept(2, &ring, 0);
            // A changed first message is noticed by the end that sent it, in the answer.
            let result = match nth {
                0 => b.feed(&bad).and_then(|(reply, _)| a.feed(&reply)),
                1 => a.feed(&bad),
                _ => b.feed(&hello).and_then(|_| b.feed(&bad)),
            };
            let is_complete = result.is_ok_and(|(_, session)| session.is_some());
            assert!(!is_complete, "message {nth}, bit {bit}");
        }
    }
}

#[test]
fn a_handshake_that_is_cut_off_never_completes() {
    let ring = server(&[2]);
    let messages = shaken(0).messages;
    for end in 0..messages[0].len() {
        let mut b = accept(2, &ring, 0);
        let (reply, session) = b.feed(&messages[0][..end]).unwrap();
        assert!(reply.is_empty() && session.is_none(), "{end}");
    }
    for end in 0..messages[1].len() {
        let (mut a, _) = initiate(1, &ring, Proof::Server, 0);
        let (finish, session) = a.feed(&messages[1][..end]).unwrap();
        assert!(finish.is_empty() && session.is_none(), "{end}");
    }
    for end in 0..messages[2].len() {
        let mut b = accept(2, &ring, 0);
        b.feed(&messages[0]).unwrap();
        assert!(b.feed(&messages[2][..end]).unwrap().1.is_none(), "{end}");
    }
}

#[test]
fn a_replayed_handshake_is_refused() {
    let ring = server(&[2]);
    let [hello, reply, finish] = shaken(0).messages;
    let mut b = accept(2, &ring, 1);
    let (fresh, _) = b.feed(&hello).unwrap();
    // No key seals twice: the same identity looks different without its tag, too.
    let identity = reply.len() - TAG_BYTES - id(2).to_bytes().len()..reply.len() - TAG_BYTES;
    assert_ne!(fresh[identity.clone()], reply[identity]);
    assert_eq!(b.error(&finish), SealError::Forged);
    let (mut a, _) = initiate(1, &ring, Proof::Server, 1);
    assert_eq!(a.error(&reply), SealError::Forged);
}

#[test]
fn a_reflected_handshake_is_refused() {
    let ring = server(&[2]);
    let [hello, reply, finish] = shaken(0).messages;
    // The head of a hello is also that of an old reply.
    for (message, error) in [(&hello, SealError::OldHandshake), (&finish, SealError::NotOurs)] {
        let (mut a, _) = initiate(1, &ring, Proof::Server, 0);
        assert_eq!(a.error(message), error);
    }
    let mut b = accept(2, &ring, 0);
    b.feed(&hello).unwrap();
    assert_eq!(b.error(&reply), SealError::Forged);
    // Somebody leads a node to itself: the bytes are right, the number is its own.
    let (mut a, hello) = initiate(1, &ring, Proof::Server, 0);
    let mut same = accept(1, &ring, 1);
    let (reply, _) = same.feed(&hello).unwrap();
    assert_eq!(a.error(&reply), SealError::Own);
}

#[test]
fn messages_of_another_handshake_are_refused() {
    let ring = server(&[2]);
    let [(mut a, hello_a), (mut c, hello_c)] =
        [1, 3].map(|node| initiate(node, &ring, Proof::Server, 0));
    let [mut for_a, mut for_c] = [0, 1].map(|nth| accept(2, &ring, nth));
    let (reply_a, _) = for_a.feed(&hello_a).unwrap();
    let (reply_c, _) = for_c.feed(&hello_c).unwrap();
    let [(mut other_a, _), (mut other_c, _)] =
        [1, 3].map(|node| initiate(node, &ring, Proof::Server, 0));
    assert_eq!(other_a.error(&reply_c), SealError::Forged);
    assert_eq!(other_c.error(&reply_a), SealError::Forged);
    let (finish_a, _) = a.feed(&reply_a).unwrap();
    c.feed(&reply_c).unwrap();
    assert_eq!(for_c.error(&finish_a), SealError::Forged);
    assert!(for_a.feed(&finish_a).unwrap().1.is_some());
}

#[test]
fn an_end_without_the_key_learns_and_proves_nothing() {
    let ring = server(&[2]);
    let (mut a, hello) = initiate(1, &server(&[3]), Proof::Server, 0);
    let unknown = server(&[3]).server.unwrap().ids().next().unwrap();
    assert_eq!(accept(2, &ring, 0).error(&hello), SealError::UnknownKey(unknown));
    // It names the right key, without having it.
    let named = |hello: &[u8]| {
        let mut hello = hello.to_vec();
        hello[8..12].copy_from_slice(&ring.server.as_ref().unwrap().ids().next().unwrap().0);
        hello
    };
    let mut b = accept(2, &ring, 0);
    let (reply, _) = b.feed(&named(&hello)).unwrap();
    assert_eq!(a.error(&reply), SealError::Forged);
    let store = id(2).store.0.to_le_bytes();
    let cluster = id(2).cluster.0.to_le_bytes();
    for secret in [store, cluster] {
        assert!(!reply.windows(8).any(|part| part == secret), "sent in the clear");
    }
    let guess = [&44u32.to_le_bytes()[..], &[7; 44]].concat();
    assert_eq!(b.error(&guess), SealError::Forged);
}

#[test]
fn a_worker_proves_its_own_name_and_is_no_server() {
    let ring = server(&[2]);
    let w1 = worker(&[2], "w1");
    let as_other = Proof::Worker("w2".into());
    let (_, hello) = initiate(1, &w1, as_other.clone(), 0);
    let w1_key = w1.worker.as_ref().unwrap().ids().next().unwrap();
    assert_eq!(accept(2, &ring, 0).error(&hello), SealError::UnknownKey(w1_key));
    // The id of the other's key is public, the key is not.
    let w2_key = worker(&[2], "w2").worker.unwrap().ids().next().unwrap();
    let mut named = hello.clone();
    named[8..12].copy_from_slice(&w2_key.0);
    let (mut a, _) = initiate(1, &w1, as_other, 0);
    let (reply, _) = accept(2, &ring, 0).feed(&named).unwrap();
    assert_eq!(a.error(&reply), SealError::Forged);
    // Of two workers neither accepts the other as such, and none is taken for a server.
    let (_, hello) = initiate(1, &w1, Proof::Worker("w1".into()), 0);
    let other = worker(&[2], "w2");
    assert_eq!(accept(2, &other, 0).error(&hello), SealError::UnknownKey(w1_key));
    let begun = try_initiate(1, &w1, Proof::Server, 0);
    assert_eq!(begun.map(drop), Err(SealError::NoKey));
    let stolen = Keyring { server: w1.worker.clone(), ..w1.clone() };
    let (_, hello) = initiate(1, &stolen, Proof::Server, 0);
    assert_matches!(accept(2, &ring, 0).error(&hello), SealError::UnknownKey(_));
    for name in ["", "-w", "a b", "é"] {
        let (_, hello) = initiate(1, &w1, Proof::Worker(name.into()), 0);
        assert_eq!(accept(2, &ring, 0).error(&hello), SealError::NotOurs, "{name:?}");
    }
}

#[test]
fn an_end_without_keys_and_one_with_keys_refuse_each_other() {
    let keyed = gossip(&[1]);
    let bare = Keyring::default();
    let (mut a, clear) = initiate(1, &bare, Proof::Clear, 0);
    let (mut b, sealed) = initiate(1, &keyed, Proof::Gossip, 0);
    assert_eq!(accept(2, &keyed, 0).error(&clear), SealError::Clear);
    assert_eq!(accept(2, &bare, 0).error(&sealed), SealError::Sealed);
    let (clear_reply, _) = accept(2, &bare, 0).feed(&clear).unwrap();
    let (sealed_reply, _) = accept(2, &keyed, 0).feed(&sealed).unwrap();
    assert_eq!(a.error(&sealed_reply), SealError::Version(2));
    assert_eq!(b.error(&clear_reply), SealError::Clear);
    let begun = try_initiate(1, &keyed, Proof::Clear, 0);
    assert_eq!(begun.map(drop), Err(SealError::NoKey), "a node with keys never goes without");
}

#[test]
fn another_cluster_or_node_is_refused_by_the_end_that_sees_it() {
    let ring = server(&[2]);
    let try_it = |one: NodeIdentity, two: NodeIdentity, expected: Option<u32>| {
        let (mut a, hello) = initiate(1, &ring, Proof::Server, 0);
        a.handshake.me = one;
        a.handshake.expected = expected.map(|node| NodeId::new(node).unwrap());
        let mut b = accept_as(two, &ring, 0);
        let (finish, _) = a.feed(&b.feed(&hello)?.0)?;
        b.feed(&finish).map(drop)
    };
    let in_cluster = |node, cluster| NodeIdentity { cluster: ClusterId(cluster), ..id(node) };
    assert_eq!(try_it(id(1), id(2), Some(2)), Ok(()));
    assert_eq!(try_it(id(1), id(2), Some(3)), Err(SealError::WrongPeer(id(2).node)));
    let foreign = SealError::Foreign(ClusterId(78));
    assert_eq!(try_it(id(1), in_cluster(2, 78), None), Err(foreign));
    assert_eq!(try_it(in_cluster(1, 0), id(2), None), Ok(()));
    assert_eq!(try_it(id(1), in_cluster(2, 0), None), Ok(()));
    // An acceptor that has joined a cluster since it answered looks again.
    let (mut a, hello) = initiate(1, &ring, Proof::Server, 0);
    let mut b = accept(2, &ring, 0);
    a.handshake.me.cluster = ClusterId(78);
    b.handshake.me.cluster = ClusterId(0);
    let (reply, _) = b.feed(&hello).unwrap();
    let (finish, _) = a.feed(&reply).unwrap();
    b.handshake.me.cluster = ClusterId(77);
    assert_eq!(b.error(&finish), foreign);
}

#[test]
fn keys_are_changed_while_a_node_is_away() {
    let works = |one: &Keyring, two: &Keyring, proof: Proof| shake(one, two, proof, 0).is_ok();
    let old = server(&[2]);
    let both = server(&[2, 3]);
    let moved = server(&[3, 2]);
    let new = server(&[3]);
    for (one, two, fits) in [
        (&old, &both, true),
        (&both, &moved, true),
        (&moved, &both, true),
        (&moved, &new, true),
        (&old, &moved, true),
        (&moved, &old, false),
        (&old, &new, false),
    ] {
        assert_eq!(works(one, two, Proof::Server), fits, "{one:?} and {two:?}");
    }
    let as_worker = || Proof::Worker("w1".into());
    assert!(works(&worker(&[2], "w1"), &moved, as_worker()));
    assert!(works(&worker(&[3, 2], "w1"), &both, as_worker()));
    assert!(!works(&worker(&[2], "w1"), &new, as_worker()));
}

#[test]
fn other_protocols_are_refused_at_once() {
    let ring = gossip(&[1]);
    let (_, hello) = initiate(1, &ring, Proof::Gossip, 0);
    let changed = |at: usize, byte: u8| {
        let mut hello = hello.clone();
        hello[at] = byte;
        hello
    };
    let longer = [&41u32.to_le_bytes()[..], &hello[4..], b"x"].concat();
    let max = (UNPROVED_MAX_BYTES - LENGTH_BYTES) as u32;
    for (bytes, error) in [
        (b"GET / HTTP/1.1\r\n".to_vec(), SealError::TooLong(0x2054_4547)),
        ((max + 1).to_le_bytes().to_vec(), SealError::TooLong(max as usize + 1)),
        ([&max.to_le_bytes()[..], &vec![0; max as usize]].concat(), SealError::NotOurs),
        (vec![0; 4], SealError::NotOurs),
        (changed(4, b'x'), SealError::NotOurs),
        (changed(6, 2), SealError::Version(2)),
        (changed(7, 4), SealError::NotOurs),
        (longer, SealError::NotOurs),
        ([&hello[..5], &[0; 39]].concat(), SealError::NotOurs),
    ] {
        let mut b = accept(2, &ring, 0);
        assert_eq!(b.error(&bytes), error, "{bytes:?}");
        assert_eq!(b.error(&hello), SealError::Broken, "it is over");
    }
}

#[test]
fn the_bytes_before_the_proof_are_limited() {
    let name = "x".repeat(NAME_MAX_BYTES);
    let ring = server(&[2]);
    let (_, hello) = initiate(1, &worker(&[2], &name), Proof::Worker(name), 0);
    let mut b = accept(2, &ring, 0);
    b.feed(&hello).unwrap();
    let left = NOISE_UNPROVED_MAX_BYTES - hello.len() - LENGTH_BYTES;
    assert_eq!(b.error(&(left as u32 + 1).to_le_bytes()), SealError::TooLong(left + 1));
    let mut b = accept(2, &ring, 0);
    b.feed(&hello).unwrap();
    let most = [&(left as u32).to_le_bytes()[..], &vec![0; left]].concat();
    assert_eq!(b.error(&most), SealError::Forged);
}

#[test]
fn any_changed_bit_of_a_frame_ends_the_session() {
    let length = sealed(&mut shaken(0).first, b"frame").len();
    for bit in 0..length * 8 {
        let Done { mut first, mut second, .. } = shaken(0);
        let mut bad = sealed(&mut first, b"frame");
        bad[bit / 8] ^= 1 << (bit % 8);
        let good = sealed(&mut first, b"next");
        match opened(&mut second, &bad) {
            // The length grew: what follows is taken for the rest, and does not fit.
            Ok(None) => assert!(bit < 32),
            Ok(Some(frame)) => panic!("bit {bit} opens as {frame:?}"),
            Err(SealError::Forged | SealError::TooLong(_)) => {
                assert_eq!(opened(&mut second, &good), Err(SealError::Broken));
            }
            Err(error) => panic!("bit {bit}: {error}"),
        }
    }
}

#[test]
fn a_repeated_missing_or_reflected_frame_is_refused() {
    type Attack = fn(&[Vec<u8>], Vec<u8>) -> Vec<u8>;
    let attacks: [(Attack, bool); 5] = [
        (|sent, _| sent[0].clone(), true),
        (|sent, _| [&sent[0][..], &sent[0]].concat(), false),
        (|sent, _| sent[1].clone(), false),
        (|_, own| own, false),
        (|sent, _| [&sent[1][..], &sent[0]].concat(), false),
    ];
    for (nth, (attack, passes)) in attacks.into_iter().enumerate() {
        let Done { mut first, mut second, .. } = shaken(0);
        let sent = [sealed(&mut first, b"a"), sealed(&mut first, b"b")];
        let own = sealed(&mut second, b"a");
        let bytes = attack(&sent, own);
        let mut input = bytes.as_slice();
        let result = (|| {
            while second.open(&mut input)?.is_some() {}
            Ok::<(), SealError>(())
        })();
        let wanted = if passes { Ok(()) } else { Err(SealError::Forged) };
        assert_eq!(result, wanted, "attack {nth}");
    }
    // Nor does a frame of another session with the same key pass, in either direction.
    let mut one = shaken(0);
    let mut other = shaken(1);
    let frame = sealed(&mut one.first, b"a");
    assert_eq!(opened(&mut other.second, &frame), Err(SealError::Forged));
    assert_eq!(opened(&mut other.first, &frame), Err(SealError::Forged));
}

#[test]
fn without_keys_the_longest_frame_is_accepted_and_a_longer_one_is_not() {
    let ring = Keyring::default();
    let Done { mut first, mut second, .. } = shake(&ring, &ring, Proof::Clear, 0).unwrap();
    let mut out = vec![1, 2, 3];
    let frame = vec![7; FRAME_MAX_BYTES + 1];
    let error = SealError::TooLong(frame.len());
    assert_eq!(first.seal(&frame, &mut out), Err(error));
    assert_eq!(out, [1, 2, 3]);
    first.seal(&frame[1..], &mut out).unwrap();
    assert_eq!(opened(&mut second, &out[3..]), Ok(Some(frame[1..].to_vec())));
    assert_eq!(opened(&mut second, &(frame.len() as u32).to_le_bytes()), Err(error));
}

#[test]
fn without_keys_a_wrong_reply_or_identity_is_refused() {
    let ring = Keyring::default();
    let [hello, reply, _] = shake(&ring, &ring, Proof::Clear, 0).unwrap().messages;
    let message = |body: &[u8]| [&(body.len() as u32).to_le_bytes(), body].concat();
    let body = &reply[LENGTH_BYTES..];
    let start = &body[..size_of::<Head>() + RANDOM_BYTES];
    let mut with_key = body.to_vec();
    with_key[3] = Proof::Gossip.kind();
    let foreign = NodeIdentity { cluster: ClusterId(78), ..id(3) };
    for (body, error) in [(&start[..35], SealError::NotOurs), (&with_key, SealError::Sealed)] {
        assert_eq!(initiate(1, &ring, Proof::Clear, 0).0.error(&message(body)), error);
    }
    for (identity, error) in [
        (Vec::new(), SealError::Malformed),
        (id(1).to_bytes(), SealError::Own),
        (foreign.to_bytes(), SealError::Foreign(foreign.cluster)),
    ] {
        let (mut dialer, _) = initiate(1, &ring, Proof::Clear, 0);
        assert_eq!(dialer.error(&message(&[start, &identity].concat())), error);
        let mut acceptor = accept(1, &ring, 0);
        acceptor.feed(&hello).unwrap();
        assert_eq!(acceptor.error(&message(&identity)), error);
    }
}

#[test]
fn a_handshake_without_keys_is_revoked_when_the_node_gets_a_key() {
    let ring = Keyring::default();
    let (dialer, hello) = initiate(1, &ring, Proof::Clear, 0);
    let mut acceptor = accept(2, &ring, 0);
    acceptor.feed(&hello).unwrap();
    for end in [dialer, acceptor] {
        assert!(!end.handshake.is_revoked(&ring));
        assert!(end.handshake.is_revoked(&gossip(&[1])));
    }
}

#[test]
fn random_pieces_give_the_same_frames() {
    for seed in 0..40 {
        let mut rng = Rng::new(seed);
        let Done { mut first, mut second, .. } = shaken(0);
        let mut bytes = Vec::new();
        let frames: Vec<Vec<u8>> = (0..30).map(|n| vec![n; rng.below(300) as usize]).collect();
        frames.iter().for_each(|frame| first.seal(frame, &mut bytes).unwrap());
        let mut got = Vec::new();
        let mut rest = bytes.as_slice();
        while !rest.is_empty() {
            let (mut piece, after) = rest.split_at(rng.below(rest.len() as u64 + 1) as usize);
            while let Some(frame) = second.open(&mut piece).unwrap() {
                got.push(frame);
            }
            assert!(piece.is_empty(), "seed {seed}: all that is given is taken");
            rest = after;
        }
        assert_eq!(got, frames, "seed {seed}");
    }
}

#[test]
fn no_secret_is_printed() {
    let Done { first, .. } = shaken(0);
    let shown = format!("{first:?} {:?}", accept(2, &server(&[2]), 0).handshake);
    assert_eq!(shown.matches("Secret").count() + shown.matches("0x").count(), 0);
    assert!(
        shown.starts_with("SealedSession with NodeIdentity") && shown.ends_with("first message")
    );
}
