//! The handshake of Noise and its frames: with the same keys and random bytes, each end says what
//! is recorded. Python's `noiseprotocol` has made the record from `docs/formats.md`.

use crate::common::crowd::identity;
use bellwether::mesh::seal::{Ephemeral, Handshake, KeyPurpose, Keyring, Keys, Proof, generate};
use ring::digest::{SHA256, digest};

const RECORDED: &str = include_str!("../../testdata/links/noise");

#[allow(deprecated, reason = "ring makes a fixed key in no other way")]
pub(super) fn ephemeral(byte: u8) -> Ephemeral {
    Ephemeral::generate(&ring::test::rand::FixedByteRandom { byte }).expect("it does not fail")
}

fn line(name: &str, bytes: &[u8]) -> String {
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    format!("{name} {hex}\n")
}

/// The three messages, a short frame from each end, and the digest of a long one.
fn stream(name: &str, proof: Proof, ours: &Keyring, theirs: &Keyring) -> String {
    let mut hello = Vec::new();
    let me = identity(1);
    let dialer = Handshake::initiate(me, None, proof, ours, [1; 32], ephemeral(3), &mut hello);
    let mut acceptor = Handshake::accept(identity(2), [2; 32], ephemeral(4));
    let mut reply = Vec::new();
    acceptor.take(theirs, &mut hello.as_slice(), &mut reply).expect("the hello is good");
    let mut finish = Vec::new();
    let mine = dialer.expect("a key").take(ours, &mut reply.as_slice(), &mut finish);
    let mut mine = mine.expect("the reply is good").expect("it is complete");
    let yours = acceptor.take(theirs, &mut finish.as_slice(), &mut Vec::new());
    let mut yours = yours.expect("the last message is good").expect("it is complete");
    let mut there = Vec::new();
    mine.seal(b"there", &mut there).expect("it is short");
    let mut back = Vec::new();
    yours.seal(b"back", &mut back).expect("it is short");
    let mut long = Vec::new();
    mine.seal(&[7; 65_519], &mut long).expect("it fits");
    let long = digest(&SHA256, &long).as_ref().to_vec();
    let parts = [hello, reply, finish, there, back, long];
    let labels = ["hello", "reply", "finish", "there", "back", "long"];
    labels.iter().zip(parts).map(|(label, part)| line(&format!("{name}-{label}"), &part)).collect()
}

#[test]
fn what_noise_seals_has_the_bytes_that_it_had() {
    let gossip = Keys::parse(&generate([1; 32]), KeyPurpose::Gossip).ok();
    let server = Keys::parse(&generate([2; 32]), KeyPurpose::Server).expect("a key");
    let worker = Keys::parse(&server.worker_line("w1"), KeyPurpose::Worker).ok();
    let worker = Keyring { gossip: gossip.clone(), server: None, worker };
    let server = Keyring { gossip, server: Some(server), worker: None };
    let all = [
        stream("gossip", Proof::Gossip, &worker, &server),
        stream("server", Proof::Server, &server, &server),
        stream("worker", Proof::Worker("w1".into()), &worker, &server),
    ];
    assert_eq!(all.concat(), RECORDED);
}
