//! Handshakes, sealed frames and sealed datagrams: with the same keys and random bytes, each end
//! says what it said, and understands the other.

use super::baselines::FIRST;
use super::compare::check;
use super::frames::bytes_of;
use super::noise::ephemeral;
use super::program;
use crate::common::isolated;
use bellwether::ident::{Boot, ClusterId, Lineage, NodeId, StoreId};
use bellwether::mesh::seal::{
    Cookies, Handshake, KeyPurpose, Keyring, Keys, NodeIdentity, Opener, Proof, SealError, Sealer,
    generate,
};
use bellwether::time::Mono;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

const CLUSTER: ClusterId = ClusterId(0x1234);

fn node(number: u32) -> NodeId {
    NodeId::new(number).expect("it is not 0")
}

fn identity(number: u32) -> NodeIdentity {
    let found = Lineage::of(Boot(0x44)).and(Boot(0x144));
    NodeIdentity {
        node: node(number),
        store: StoreId(0x33),
        found,
        boot: Boot(0x145),
        cluster: CLUSTER,
    }
}

fn keys(byte: u8, purpose: KeyPurpose) -> Option<Keys> {
    Keys::parse(&generate([byte; 32]), purpose).ok()
}

fn line(name: &str, bytes: &[u8]) -> String {
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{name} {hex}\n")
}

/// The recorded lines whose name begins with `start`.
fn recorded(start: &str) -> String {
    let all = fs::read_to_string(FIRST.path("sealed")).expect("it was recorded");
    all.split_inclusive('\n').filter(|line| line.starts_with(start)).collect()
}

/// Both ends of a stream. The hello is appended to `said`.
fn begin(proof: Proof, ring: &Keyring, said: &mut Vec<u8>) -> (Handshake, Handshake) {
    let begun =
        Handshake::initiate(identity(1), Some(node(2)), proof, ring, [1; 32], ephemeral(3), said);
    (begun.expect("the ring has the key"), Handshake::accept(identity(2), [2; 32], ephemeral(4)))
}

/// All that both ends of a stream without keys say: the handshake, and two frames from each.
fn clear_stream() -> String {
    let ring = &Keyring::default();
    let mut said = Vec::new();
    let mut answered = Vec::new();
    let (mut initiator, mut acceptor) = begin(Proof::Clear, ring, &mut said);
    let first = acceptor.take(ring, &mut said.as_slice(), &mut answered);
    assert!(matches!(first, Ok(None)), "{first:?}");
    let hello = said.len();
    let mine = initiator.take(ring, &mut answered.as_slice(), &mut said);
    let mut mine = mine.expect("the answer is good").expect("it is complete");
    let yours = acceptor.take(ring, &mut &said[hello..], &mut Vec::new());
    let mut yours = yours.expect("the last message is good").expect("it is complete");
    assert_eq!((&mine.peer, &yours.peer), (&identity(2), &identity(1)));
    for frame in [&b"first"[..], b""] {
        let before = (said.len(), answered.len());
        mine.seal(frame, &mut said).expect("it is short");
        yours.seal(frame, &mut answered).expect("it is short");
        assert_eq!(yours.open(&mut &said[before.0..]), Ok(Some(frame.to_vec())));
        assert_eq!(mine.open(&mut &answered[before.1..]), Ok(Some(frame.to_vec())));
    }
    line("clear-initiator", &said) + &line("clear-acceptor", &answered)
}

/// Datagrams from one to the other and back, until each knows that the other is alive.
fn datagrams(name: &str, keys: Option<Keys>) -> String {
    let sealer = |number| Sealer::new(node(number), Boot(0x145), 3, CLUSTER, keys.as_ref());
    let opener =
        |number: u8| Opener::new(node(u32::from(number)), CLUSTER, keys.clone(), [number; 32]);
    let mut sealers = [sealer(1), sealer(2)];
    let mut openers = [opener(1), opener(2)];
    let mut text = String::new();
    let mut cookies = Cookies::default();
    let mut is_verified = Vec::new();
    for turn in 0..4 {
        let from = turn % 2;
        let to = 1 - turn % 2;
        let target = (turn > 0).then(|| node(to as u32 + 1));
        let mut bytes = Vec::new();
        sealers[from].seal(target, cookies, b"payload", &mut bytes).expect("it is short");
        text.push_str(&line(name, &bytes));
        let opened = openers[to].open(&mut bytes, Mono(1)).expect("it is good");
        assert_eq!((opened.sender, opened.payload), (node(from as u32 + 1), &b"payload"[..]));
        (cookies, is_verified) = (opened.answer, [is_verified, vec![opened.verified]].concat());
    }
    assert_eq!(is_verified, [false, false, true, true]);
    text
}

#[test]
fn datagrams_and_streams_without_keys_have_the_bytes_that_they_had() {
    assert_eq!(clear_stream() + &datagrams("clear-datagram", None), recorded("clear-"));
    assert_eq!(datagrams("sealed-datagram", keys(1, KeyPurpose::Gossip)), recorded("sealed-"));
}

#[test]
fn a_node_with_a_key_but_without_noise_gets_no_byte_and_is_to_be_upgraded() {
    let gossip = keys(1, KeyPurpose::Gossip);
    let server = keys(2, KeyPurpose::Server);
    let worker = server.as_ref().map(|keys| keys.worker_line("w1"));
    let worker = worker.and_then(|line| Keys::parse(&line, KeyPurpose::Worker).ok());
    let node = Keyring { gossip: gossip.clone(), ..Keyring::default() };
    let server = Keyring { gossip: gossip.clone(), server, worker: None };
    let worker = Keyring { gossip, server: None, worker };
    for (name, proof, ring) in [
        ("gossip", Proof::Gossip, &node),
        ("server", Proof::Server, &server),
        ("worker", Proof::Worker("w1".into()), &worker),
    ] {
        let (initiator, acceptor) = begin(proof, ring, &mut Vec::new());
        for (mut end, ring, peer) in
            [(initiator, ring, "acceptor"), (acceptor, &server, "initiator")]
        {
            let line = recorded(&format!("{name}-{peer}"));
            let (_, hex) = line.trim_end().split_once(' ').expect("two words");
            let mut out = Vec::new();
            let taken = end.take(ring, &mut bytes_of(hex).as_slice(), &mut out);
            assert_eq!(
                (taken.err(), out),
                (Some(SealError::OldHandshake), vec![]),
                "{name}-{peer}"
            );
        }
    }
}

#[test]
fn the_key_of_a_worker_follows_from_that_of_the_servers_as_it_did() {
    let home = tempfile::tempdir().expect("a directory");
    let file = home.path().join("server.key");
    fs::write(&file, generate([2; 32])).expect("it can be written");
    fs::set_permissions(&file, Permissions::from_mode(0o600)).expect("it is ours");
    let mut command = isolated(program());
    let made = command.args(["keygen", "--worker", "w1", "--server-key"]).arg(&file).output();
    let made = made.expect("the program can be started");
    check(&FIRST, "worker.key", &String::from_utf8(made.stdout).expect("UTF-8"));
}
