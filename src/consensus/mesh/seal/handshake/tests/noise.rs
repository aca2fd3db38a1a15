//! What only Noise does, and when two nodes use it.

use super::*;
use crate::mesh::seal::noise::{MESSAGE_MAX_BYTES, PAYLOAD_MAX_BYTES};

/// Where the random bytes of a hello end.
const RANDOM_END: usize = 44;

#[test]
fn two_nodes_use_noise_exactly_if_they_have_a_key() {
    let name = "x".repeat(NAME_MAX_BYTES);
    for (one, two, proof) in [
        (Keyring::default(), Keyring::default(), Proof::Clear),
        (gossip(&[1]), server(&[2]), Proof::Gossip),
        (server(&[2]), server(&[2]), Proof::Server),
        (worker(&[2], &name), server(&[2]), Proof::Worker(name.clone())),
    ] {
        let has_key = proof != Proof::Clear;
        let [hello, reply, _] = shake(&one, &two, proof.clone(), 0).unwrap().messages;
        assert_eq!(hello[..RANDOM_END].ends_with(b"bw-noise"), has_key, "{proof:?}");
        assert_eq!(reply[6], if has_key { 2 } else { 1 }, "{proof:?}");
    }
}

/// The thief plays the acceptor again, with the key and all that was readable.
#[test]
fn a_stolen_key_opens_no_recording() {
    let ring = server(&[2]);
    let [hello, _, finish] = shaken(0).messages;
    let handshake = Handshake::accept(id(2), random(2, 0), ephemeral(99));
    let mut thief = End { ring, handshake };
    thief.feed(&hello).unwrap();
    assert_eq!(thief.error(&finish), SealError::Forged);
}

#[test]
fn a_frame_takes_as_many_messages_as_it_needs() {
    let full = PAYLOAD_MAX_BYTES;
    assert_eq!(full, 65_519);
    let Done { mut first, mut second, .. } = shaken(0);
    for (length, messages) in
        [(0, 1), (full - 1, 1), (full, 2), (full + 1, 2), (2 * full, 3), (FRAME_MAX_BYTES, 17)]
    {
        let frame: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
        let bytes = sealed(&mut first, &frame);
        assert_eq!(bytes.len(), length + messages * (LENGTH_BYTES + TAG_BYTES), "{length}");
        let (start, last) = bytes.split_at(bytes.len() - 1);
        assert_eq!(opened(&mut second, start), Ok(None), "{length}");
        assert!(opened(&mut second, last) == Ok(Some(frame)), "{length}");
    }
    let mut out = vec![1];
    let too_long = FRAME_MAX_BYTES + 1;
    assert_eq!(first.seal(&vec![0; too_long], &mut out), Err(SealError::TooLong(too_long)));
    assert_eq!(out, [1]);
    let announced = (MESSAGE_MAX_BYTES as u32 + 1).to_le_bytes();
    assert_eq!(opened(&mut second, &announced), Err(SealError::TooLong(65_536)));
}

#[test]
fn a_dropped_or_reordered_part_of_a_frame_is_refused() {
    for order in [&[0, 2][..], &[1, 0, 2], &[0, 0], &[2]] {
        let Done { mut first, mut second, .. } = shaken(0);
        let bytes = sealed(&mut first, &vec![7; 2 * PAYLOAD_MAX_BYTES + 1]);
        let parts: Vec<&[u8]> = bytes.chunks(LENGTH_BYTES + MESSAGE_MAX_BYTES).collect();
        let changed: Vec<u8> = order.iter().flat_map(|&at| parts[at]).copied().collect();
        assert_eq!(opened(&mut second, &changed), Err(SealError::Forged), "{order:?}");
    }
}

#[test]
fn a_peer_with_the_key_cannot_send_a_longer_frame_in_parts() {
    let ring = server(&[2]);
    let (_, hello) = initiate(1, &ring, Proof::Server, 0);
    let mut acceptor = accept(2, &ring, 0);
    let (reply, _) = acceptor.feed(&hello).unwrap();
    let key = ring.server.as_ref().unwrap().first();
    let head = noise_head(&Proof::Server);
    let mut noise =
        begin_noise(Side::Responder, key, &hello[LENGTH_BYTES..], head, ephemeral(1)).unwrap();
    noise.read(&reply[LENGTH_BYTES + head.len()..]).unwrap();
    let mut finish = Vec::new();
    append_message(&noise.write(&id(1).to_bytes()).unwrap(), &mut finish);
    let mut session = acceptor.feed(&finish).unwrap().1.unwrap();
    let mut noise = noise.finish().unwrap();
    let mut results = Vec::new();
    for _ in 0..17 {
        let mut bytes = (MESSAGE_MAX_BYTES as u32).to_le_bytes().to_vec();
        noise.write(&vec![0; PAYLOAD_MAX_BYTES], &mut bytes).unwrap();
        results.push(opened(&mut session, &bytes));
    }
    assert_eq!(results.pop(), Some(Err(SealError::TooLong(17 * PAYLOAD_MAX_BYTES))));
    assert!(results.iter().all(|result| *result == Ok(None)));
}

#[test]
fn the_key_is_needed_even_if_the_hello_is_right() {
    let ring = server(&[2]);
    let (mut dialer, hello) = initiate(1, &ring, Proof::Server, 0);
    let other = server(&[3]).server.unwrap();
    let head = noise_head(&Proof::Server);
    let mut noise =
        begin_noise(Side::Initiator, other.first(), &hello[LENGTH_BYTES..], head, ephemeral(1))
            .unwrap();
    let mut reply = Vec::new();
    append_message(&[&head[..], &noise.write(&id(2).to_bytes()).unwrap()].concat(), &mut reply);
    assert_eq!(dialer.error(&reply), SealError::Forged);
}
