use super::*;

/// The same key for the same bytes.
#[allow(deprecated, reason = "ring makes a fixed key in no other way")]
fn fixed_ephemeral(bytes: &[u8]) -> Ephemeral {
    Ephemeral::generate(&ring::test::rand::FixedSliceRandom { bytes }).unwrap()
}

pub(crate) fn ephemeral(number: u64) -> Ephemeral {
    fixed_ephemeral(&[number.to_be_bytes(); 4].concat())
}

fn hex(text: &str) -> Vec<u8> {
    let digits: Vec<u32> = text.chars().filter_map(|c| c.to_digit(16)).collect();
    digits.chunks(2).map(|pair| (pair[0] * 16 + pair[1]) as u8).collect()
}

/// The test vector of this protocol from Cacophony, by John Galt, which is in the public domain.
#[test]
fn the_messages_are_those_of_the_published_vector() {
    let prologue = hex("4a6f686e2047616c74");
    let psk = hex("54686973206973206d7920417573747269616e20706572737065637469766521");
    let begin = |side, key| {
        let psk = psk.as_slice().try_into().unwrap();
        NoiseHandshake::new(side, psk, &prologue, fixed_ephemeral(&hex(key))).unwrap()
    };
    let mut ends = [
        begin(Side::Initiator, "893e28b9dc6ca8d611ab664754b8ceb7bac5117349a4439a6b0569da977c464a"),
        begin(Side::Responder, "bbdb4cdbd309f1a1f2e1456967fe288cadd6f712d65dc7b7793d5e63da6b375b"),
    ];
    let of_handshake = [
        (
            "4c756477696720766f6e204d69736573",
            "ca35def5ae56cec33dc2036731ab14896bc4c75dbb07a61f879f8e3afa4c7944\
             79b962b8aff8485742ac32f905ba45369e2465fb59e138a93d67a0d1266b6a54",
        ),
        (
            "4d757272617920526f746862617264",
            "95ebc60d2b1fa672c1f46a8aa265ef51bfe38e7ccb39ec5be34069f144808843\
             d6062704d5a9c422a8e834423f8c1feada7e8d0d910a1a2cd030fb584221e3",
        ),
    ];
    for (from, (payload, message)) in of_handshake.into_iter().enumerate() {
        assert_eq!(ends[from].write(&hex(payload)), Ok(hex(message)));
        assert_eq!(ends[1 - from].read(&hex(message)), Ok(hex(payload)));
    }
    let mut ends = ends.map(|end| end.finish().unwrap());
    let of_transport = [
        ("462e20412e20486179656b", "e632c3763d7669067383433197a3baddf146e9e70ad4b4e9e59e0f"),
        ("4361726c204d656e676572", "64c6bee32ea91c8474bb4c21d7a700109ad45af77b29764ba5eb1e"),
        (
            "4a65616e2d426170746973746520536179",
            "e2fa0bed0603b62d3ccac2ecabbf3fe33f3e86514909b323361626266cb2471cc8",
        ),
        (
            "457567656e2042f6686d20766f6e2042617765726b",
            "0c01dc9cec1fe4ddd692e8dd32188aa351088dc91183639a53b57aa4692b5ebdef8b8ca111",
        ),
    ];
    for (nth, (payload, message)) in of_transport.into_iter().enumerate() {
        let mut written = Vec::new();
        ends[nth % 2].write(&hex(payload), &mut written).unwrap();
        let mut read = Vec::new();
        ends[1 - nth % 2].read(&hex(message), &mut read).unwrap();
        assert_eq!((written, read), (hex(message), hex(payload)), "{nth}");
    }
}

/// Has the shared key, and sends a public key of all zeros, with which every secret is all zeros.
struct ZeroKey;

impl Dh for ZeroKey {
    fn name(&self) -> &'static str {
        "25519"
    }

    fn pub_len(&self) -> usize {
        DH_BYTES
    }

    fn priv_len(&self) -> usize {
        DH_BYTES
    }

    fn set(&mut self, _: &[u8]) {}

    fn generate(&mut self, _: &mut dyn Random) -> Result<(), snow::Error> {
        Ok(())
    }

    fn pubkey(&self) -> &[u8] {
        &[0; DH_BYTES]
    }

    fn privkey(&self) -> &[u8] {
        &[0; DH_BYTES]
    }

    fn dh(&self, _: &[u8], out: &mut [u8]) -> Result<(), snow::Error> {
        out.fill(0);
        Ok(())
    }
}

impl CryptoResolver for ZeroKey {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        Some(Box::new(NoRandom))
    }

    fn resolve_dh(&self, _: &DHChoice) -> Option<Box<dyn Dh>> {
        Some(Box::new(Self))
    }

    fn resolve_hash(&self, choice: &HashChoice) -> Option<Box<dyn Hash>> {
        RingResolver.resolve_hash(choice)
    }

    fn resolve_cipher(&self, choice: &CipherChoice) -> Option<Box<dyn Cipher>> {
        RingResolver.resolve_cipher(choice)
    }
}

#[test]
fn a_public_key_of_all_zeros_is_refused_by_either_side() {
    let psk = [3; KEY_BYTES];
    let builder = || {
        let builder = Builder::with_resolver(PROTOCOL.parse().unwrap(), Box::new(ZeroKey));
        builder.psk(0, &psk).unwrap()
    };
    let weak = |state| NoiseHandshake(AssertUnwindSafe(Box::new(state)));
    let honest = |side| NoiseHandshake::new(side, &psk, &[], ephemeral(1)).unwrap();

    let first = weak(builder().build_initiator().unwrap()).write(b"a").unwrap();
    let mut responder = honest(Side::Responder);
    assert_eq!(responder.read(&first), Ok(b"a".to_vec()), "it has the shared key");
    assert_eq!(responder.write(b"b"), Err(SealError::Forged));

    let mut initiator = honest(Side::Initiator);
    let mut responder = weak(builder().build_responder().unwrap());
    responder.read(&initiator.write(b"a").unwrap()).unwrap();
    assert_eq!(initiator.read(&responder.write(b"b").unwrap()), Err(SealError::Forged));
}
