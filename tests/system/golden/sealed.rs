//! Handshakes, sealed frames and sealed datagrams: with the same keys and random bytes, each end
//! says what it said, and understands the other.

use super::baselines::FIRST;
use super::compare::check;
use super::program;
use bellwether::ident::{Boot, ClusterId, Lineage, NodeId, StoreId};
use bellwether::mesh::seal::{
    Cookies, Handshake, KeyPurpose, Keyring, Keys, NodeIdentity, Opener, Proof, Sealer, generate,
};
use bellwether::time::Mono;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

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

/// All that both ends of a stream say: the handshake, and two frames from each.
fn stream(name: &str, proof: Proof, (ours, theirs): (&Keyring, &Keyring)) -> String {
    let mut said = Vec::new();
    let mut answered = Vec::new();
    let begun = Handshake::initiate(identity(1), Some(node(2)), proof, ours, [1; 32], &mut said);
    let mut initiator = begun.expect("the ring has the key");
    let mut acceptor = Handshake::accept(identity(2), [2; 32]);
    let first = acceptor.take(theirs, &mut said.as_slice(), &mut answered);
    assert!(matches!(first, Ok(None)), "{first:?}");
    let hello = said.len();
    let mine = initiator.take(ours, &mut answered.as_slice(), &mut said);
    let mut mine = mine.expect("the answer is good").expect("it is complete");
    let yours = acceptor.take(theirs, &mut &said[hello..], &mut Vec::new());
    let mut yours = yours.expect("the last message is good").expect("it is complete");
    assert_eq!((&mine.peer, &yours.peer), (&identity(2), &identity(1)));
    for frame in [&b"first"[..], b""] {
        let before = (said.len(), answered.len());
        mine.seal(frame, &mut said).expect("it is short");
        yours.seal(frame, &mut answered).expect("it is short");
        assert_eq!(yours.open(&mut &said[before.0..]), Ok(Some(frame.to_vec())));
        assert_eq!(mine.open(&mut &answered[before.1..]), Ok(Some(frame.to_vec())));
    }
    line(&format!("{name}-initiator"), &said) + &line(&format!("{name}-acceptor"), &answered)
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
fn what_is_sealed_has_the_bytes_that_it_had() {
    let gossip = keys(1, KeyPurpose::Gossip);
    let server = keys(2, KeyPurpose::Server);
    let worker = server.as_ref().map(|keys| keys.worker_line("w1"));
    let worker = worker.and_then(|line| Keys::parse(&line, KeyPurpose::Worker).ok());
    let none = Keyring::default();
    let node = Keyring { gossip: gossip.clone(), ..Keyring::default() };
    let server = Keyring { gossip: gossip.clone(), server, worker: None };
    let worker = Keyring { gossip: gossip.clone(), server: None, worker };
    let all = [
        stream("clear", Proof::Clear, (&none, &none)),
        stream("gossip", Proof::Gossip, (&node, &server)),
        stream("server", Proof::Server, (&server, &server)),
        stream("worker", Proof::Worker("w1".into()), (&worker, &server)),
        datagrams("clear-datagram", None),
        datagrams("sealed-datagram", gossip),
    ];
    check(&FIRST, "sealed", &all.concat());
}

#[test]
fn the_key_of_a_worker_follows_from_that_of_the_servers_as_it_did() {
    let home = tempfile::tempdir().expect("a directory");
    let file = home.path().join("server.key");
    fs::write(&file, generate([2; 32])).expect("it can be written");
    fs::set_permissions(&file, Permissions::from_mode(0o600)).expect("it is ours");
    let mut command = Command::new(program());
    let made = command.args(["keygen", "--worker", "w1", "--server-key"]).arg(&file).output();
    let made = made.expect("the program can be started");
    check(&FIRST, "worker.key", &String::from_utf8(made.stdout).expect("UTF-8"));
}
