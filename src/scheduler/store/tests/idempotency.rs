//! Requests with idempotency keys.

use super::*;

pub(super) fn with_key(text: &str, record: Record) -> Record {
    let key = RequestKey { text: text.to_owned(), print: 5, status: 200 };
    Record::Keyed(Box::new(KeyedRecord { key, record }))
}

#[test]
fn the_answer_to_a_request_with_a_key_is_stored_for_an_hour() {
    let mut world = World::default();
    let put = world.record(&["put", "a"]);
    assert_eq!(world.apply(with_key("made", put)), StateChange::JobPut(JobId(1)));
    let claim = world.record(&["claim", "1", "hand"]);
    world.apply(with_key("ran", claim));
    world.line("end 2.1 succeeded");
    world.apply(with_key("gone", Record::JobDelete { job: JobId(1), kill: false }));
    let known = |world: &World, text: &str| {
        let found = world.state.stored_response(text, world.state.newest_wall());
        found.map(|(index, of)| (index.0, of.job.0, of.name.to_string(), of.claimed))
    };
    let a = || "a".to_owned();
    assert_eq!(known(&world, "made"), Some((1, 1, a(), false)));
    assert_eq!(known(&world, "ran"), Some((2, 1, a(), true)));
    assert_eq!(
        known(&world, "gone"),
        Some((4, 1, a(), false)),
        "the answer contains the name of the deleted job"
    );
    assert_eq!(known(&world, "other"), None);

    // A change without an effect may be tried again, so its answer is not stored.
    world.apply(with_key("void", Record::JobDelete { job: JobId(1), kill: false }));
    assert_eq!(known(&world, "void"), None);

    let last = world.state.applied().0;
    let late = Entry {
        index: Index(last + 1),
        epoch: Epoch(1),
        wall: Second(101 + 3_600).wall(),
        actor: String::new(),
        record: Record::JobDelete { job: JobId(9), kill: false },
    };
    world.state.apply(late);
    assert_eq!(known(&world, "made"), None);
    assert_eq!(world.state.responses.iter().len(), 2);
    world.state.check();
}

#[test]
fn snapshots_with_unsorted_future_or_duplicate_answers_are_refused() {
    let mut world = World::default();
    for name in ["a", "b"] {
        let put = world.record(&["put", name]);
        world.apply(with_key(name, put));
    }
    let mut good = entries(&world.state);
    let responses = good.split_off(good.len() - 2).concat();
    assert!(load(&[good.clone(), vec![responses.clone()]].concat()).unwrap() == world.state);
    assert!(load(&[good.clone(), vec![responses.clone(), responses]].concat()).is_err(), "twice");
    for (what, first, second) in [("order", (2, "x"), (1, "y")), ("key", (1, "x"), (2, "x"))] {
        let mut state = load(&good).unwrap();
        let (_, one) = world.state.stored_response("a", Wall(0)).unwrap();
        let mut bytes = Vec::new();
        for (index, text) in [first, second] {
            let mut one = one.clone();
            text.clone_into(&mut one.key.text);
            let mut alone = State::new();
            std::mem::swap(&mut alone.responses, &mut state.responses);
            alone.responses.put(Index(index), one);
            bytes.push(snapshot::entries(&alone).pop().unwrap());
        }
        assert!(load(&[good.clone(), bytes].concat()).is_err(), "{what}");
    }
}
