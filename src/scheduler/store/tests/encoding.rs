//! The encoding of records.

use super::*;
use crate::store::Inputs;

pub(super) fn decode(
    kind: u8,
    payload: &[u8],
) -> Result<Entry, bellwether_base::codec::DecodeError> {
    Entry::decode(Index(7), Epoch(3), kind, SCHEMA, payload)
}

#[test]
fn every_record_survives_encoding_and_truncated_ones_are_refused() {
    for seed in 0..40 {
        let rng = &mut Rng::new(seed);
        for kind in KINDS {
            let wall = Wall(any_number(rng) as i64);
            let actor = any_text(rng, ACTOR_MAX_BYTES as u64);
            let record = any_record(rng, kind);
            let payload = record.encode(wall, &actor);
            let entry = Entry { index: Index(7), epoch: Epoch(3), wall, actor, record };
            assert_eq!(decode(kind, &payload), Ok(entry), "seed {seed}, kind {kind}");
            for end in 0..payload.len() {
                let cut = decode(kind, &payload[..end]);
                assert!(cut.is_err(), "seed {seed}, kind {kind}, {end} bytes: {cut:?}");
            }
            let longer = [&payload[..], &[0]].concat();
            assert!(decode(kind, &longer).is_err(), "seed {seed}, kind {kind}, one byte more");
        }
    }
}

/// Servers are upgraded one by one, and none may receive a record that it can't read.
#[test]
fn the_schema_is_the_newest_that_every_server_can_read() {
    let mut world = World::default();
    let registers = |id, schema| Record::Node(Member { schema, ..member(id, "n") });
    assert_eq!(world.state.schema(), 1);
    let servers = Servers { learners: vec![node(3)], ..Servers::of(ClusterId(5), nodes("1,2")) };
    world.apply(Record::Config(servers));
    for (id, schema, all) in
        [(1, 99, 1), (2, 99, 1), (4, 0, 1), (3, 0, 0), (3, 9, 9), (3, 99, SCHEMA)]
    {
        world.apply(registers(id, schema));
        assert_eq!(world.state.schema(), all, "{id} reads {schema}");
    }
}

#[test]
fn unknown_kinds_schemas_and_numbers_are_refused() {
    let put = any_record(&mut Rng::new(1), 4).encode(Wall(0), "");
    for kind in [0, 11, 12, 13, 14, 15, 16, 17, 18, 19, 255] {
        assert!(decode(kind, &put).is_err(), "kind {kind}");
    }
    for schema in [0, SCHEMA + 1, 255] {
        let entry = Entry::decode(Index(1), Epoch(1), 4, schema, &put);
        let error = entry.expect_err("it is none of this version");
        assert_eq!(error.to_string().contains("a later version"), schema > SCHEMA, "{error}");
    }
    // The last byte of a skip and of a member is the number of an enum variant.
    for kind in [3, 8] {
        let mut payload = any_record(&mut Rng::new(1), kind).encode(Wall(0), "");
        *payload.last_mut().unwrap() = 99;
        assert!(decode(kind, &payload).is_err(), "kind {kind}");
    }
}

#[test]
fn an_actor_that_is_too_long_is_refused() {
    for (length, accepted) in [(ACTOR_MAX_BYTES, true), (ACTOR_MAX_BYTES + 1, false)] {
        let mut payload = bellwether_base::codec::Encoder::new();
        payload.i64(0).str(&"x".repeat(length)).i64(0);
        assert_eq!(decode(9, &payload.into_bytes()).is_ok(), accepted, "{length} bytes");
    }
}

#[test]
fn targets_must_be_sorted_unique_and_within_the_limit() {
    let most = TARGETS_MAX as u32;
    for (targets, accepted) in [
        (vec![], true),
        ((1..=most).collect(), true),
        ((1..=most + 1).collect(), false),
        (vec![1, 2, 9], true),
        (vec![2, 1], false),
        (vec![1, 2, 2], false),
        (vec![0], false),
    ] {
        let none = vec![];
        let job = JobId(1);
        let trigger = FireTrigger::Manual;
        let claim = Claim {
            job,
            version: 1,
            due: None,
            clock_era: 0,
            trigger,
            targets: none,
            parent: None,
            inputs: Inputs::default(),
        };
        let mut payload = Record::Claim(claim).encode(Wall(0), "");
        payload.truncate(payload.len() - 4);
        payload.extend((targets.len() as u32).to_le_bytes());
        payload.extend(targets.iter().copied().flat_map(u32::to_le_bytes));
        assert_eq!(decode(6, &payload).is_ok(), accepted, "{} targets", targets.len());
    }
}

#[test]
#[should_panic(expected = "list of targets")]
fn encoding_an_invalid_claim_panics() {
    let job = JobId(1);
    let trigger = FireTrigger::Manual;
    let targets = vec![node(2), node(1)];
    let claim = Claim {
        job,
        version: 1,
        due: None,
        clock_era: 0,
        trigger,
        targets,
        parent: None,
        inputs: Inputs::default(),
    };
    Record::Claim(claim).encode(Wall(0), "");
}

#[test]
fn random_bytes_never_make_the_decoder_panic() {
    for seed in 0..3_000 {
        let rng = &mut Rng::new(seed);
        let noise = any_bytes(rng, 120);
        let kind = any(rng, &KINDS);
        if let Ok(entry) = decode(kind, &noise) {
            assert_eq!(entry.record.encode(entry.wall, &entry.actor), noise, "seed {seed}");
        }
        let mut payload = any_record(rng, kind).encode(Wall(0), "somebody");
        mutate(rng, &mut payload);
        if let Ok(entry) = decode(kind, &payload) {
            assert_eq!(entry.record.encode(entry.wall, &entry.actor), payload, "seed {seed}");
        }
    }
}

#[test]
fn nested_keys_and_keys_of_invalid_length_are_refused() {
    let keyed = |text: &str, status| {
        let key = RequestKey { text: text.to_owned(), print: 1, status };
        Record::Keyed(Box::new(KeyedRecord {
            key,
            record: Record::JobDelete { job: JobId(1), kill: false },
        }))
    };
    let read = |payload: &[u8]| decode(10, payload).map(|entry| entry.record);
    let longest = "k".repeat(KEY_MAX_BYTES);
    let whole = keyed(&longest, 201).encode(Wall(0), "");
    assert_eq!(read(&whole), Ok(keyed(&longest, 201)));
    let head = 8 + 4;
    for (what, at, byte) in [("length", head, 65), ("status", head + 4 + 64 + 8, 0)] {
        let mut wrong = whole.clone();
        wrong[at] = byte;
        assert!(read(&wrong).is_err(), "{what}");
    }
    let mut nested = whole[..head + 4 + 64 + 8 + 2].to_vec();
    nested.push(10);
    nested.extend_from_slice(&whole[head..]);
    assert_eq!(
        read(&nested),
        Err(bellwether_base::codec::DecodeError::Invalid("kind within a record with a key"))
    );
}
