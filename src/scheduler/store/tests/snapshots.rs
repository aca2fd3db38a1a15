//! Snapshots: a state is the same after loading one midway, and damaged ones are refused.

use super::*;
use crate::store::snapshot::walk;

#[test]
fn equal_histories_give_equal_snapshots() {
    for seed in 0..4 {
        let mut first = State::new();
        let entries = apply_random(&mut Rng::new(seed), &mut first, 3_000);
        let mut second = State::new();
        for entry in entries {
            // Apply a record that was decoded from the journal, as a follower does.
            let payload = entry.record.encode(entry.wall, &entry.actor);
            let index = entry.index;
            let epoch = entry.epoch;
            let kind = entry.record.kind();
            second.apply(Entry::decode(index, epoch, kind, SCHEMA, &payload).unwrap());
        }
        assert!(first == second, "seed {seed}");
        assert_eq!(chunks(&first), chunks(&second), "seed {seed}");
    }
}

#[test]
fn a_loaded_snapshot_equals_the_state_and_accepts_further_records() {
    for seed in 0..6 {
        let rng = &mut Rng::new(1_000 + seed);
        let mut straight = State::new();
        for part in 0..8 {
            let size = 1 + rng.below(600) as usize;
            apply_random(rng, &mut straight, size);
            let mut carried = load(&chunks(&straight)).unwrap();
            carried.check();
            assert!(straight == carried, "seed {seed}, part {part}: right after loading");
            for entry in apply_random(rng, &mut straight, 300) {
                carried.apply(entry);
            }
            assert!(straight == carried, "seed {seed}, part {part}: 300 records later");
            assert_eq!(chunks(&straight), chunks(&carried), "seed {seed}, part {part}");
        }
    }
}

/// Records are applied while a snapshot is taken. The snapshot must contain the state from when it
/// was started, in the same chunks.
#[test]
fn a_snapshot_shows_the_state_at_its_start_despite_later_changes() {
    let mut completed = 0;
    let mut voided = 0;
    for seed in 0..12 {
        let rng = &mut Rng::new(4_000 + seed);
        let mut state = State::new();
        apply_random(rng, &mut state, 600);
        let wanted = chunks(&state);
        let newest = newest_outputs(&state, Index(450));
        state.begin_snapshot(Index(450));
        let mut taken = Vec::new();
        loop {
            let count = rng.below(4) as usize;
            apply_random(rng, &mut state, count);
            match state.snapshot_piece() {
                Piece::Chunk(chunk) => taken.push(chunk),
                Piece::Done(outputs, before) => {
                    assert!(taken == wanted, "seed {seed}");
                    assert_eq!((&outputs, before), (&newest, Index(450)), "seed {seed}");
                    completed += 1;
                    break;
                }
                Piece::Void => {
                    voided += 1;
                    break;
                }
            }
        }
        assert_eq!(state.snapshot_piece(), Piece::Void, "no snapshot is in progress");
    }
    assert!(completed > 6, "{completed} completed, {voided} void");
}

fn newest_outputs(state: &State, before: Index) -> Vec<Index> {
    let jobs = state.jobs.values().chain(state.deleted.values());
    let newest = jobs.filter_map(|job| {
        let ended = job.past.as_ref()?.history.summaries().map(|summary| summary.execution());
        ended.filter(Execution::may_have_output).map(|one| one.run.record).next_back()
    });
    let mut newest: Vec<Index> = newest.filter(|&record| record < before).collect();
    newest.sort();
    newest
}

#[test]
fn a_clock_correction_or_too_many_changes_cancel_a_snapshot() {
    let mut world = World::default();
    world.line("put a mark=5000");
    world.state.begin_snapshot(Index(0));
    world.line("back 1000");
    assert_eq!(world.state.snapshot_piece(), Piece::Void);

    let spec = vec![b'x'; 60 << 10];
    let put = |name: String| {
        let facts = Facts { disabled: false, per_node: false, keep: 1, ..Facts::default() };
        let spec = spec.clone();
        let timing = timing("day");
        Record::JobPut(JobPut { name, spec, timing, facts, mark: None, anchor: None })
    };
    let jobs = walk::BEFORE_MAX_BYTES / spec.len() + 1;
    let mut state = State::new();
    let apply = |state: &mut State, record| {
        let index = Index(state.applied().0 + 1);
        let wall = Wall(0);
        let actor = String::new();
        state.apply(Entry { index, epoch: Epoch(1), wall, actor, record });
    };
    (0..jobs).for_each(|number| apply(&mut state, put(format!("job{number}"))));
    for (changed, void) in [(jobs / 2, false), (jobs, true)] {
        state.begin_snapshot(Index(0));
        (0..changed).for_each(|number| apply(&mut state, put(format!("job{number}"))));
        assert_eq!(state.snapshot_piece() == Piece::Void, void, "{changed} jobs changed");
        state.end_snapshot();
    }
}

#[test]
fn a_snapshot_of_the_empty_state_can_be_loaded() {
    assert!(load(&chunks(&State::new())).unwrap() == State::new());
}

#[test]
fn chunks_stay_small_for_a_job_with_a_long_history() {
    let mut world = World::default();
    world.line("put a");
    world.line("put a keep=10000");
    for _ in 0..700 {
        world.line("claim 1 hand");
        let group = world.state.applied();
        world.line(&format!("end {group}.1 failed"));
    }
    let all: Vec<String> = (1..=TARGETS_MAX).map(|number| number.to_string()).collect();
    for _ in 0..10 {
        world.line(&format!("claim 1 hand on={}", all.join(",")));
    }
    let chunks = chunks(&world.state);
    let largest = chunks.iter().map(Vec::len).max().unwrap();
    assert!(largest < 2 * 64 * 1024, "{largest} bytes in one chunk");
    assert!(chunks.len() > 2, "{} chunks", chunks.len());
    assert!(load(&chunks).unwrap() == world.state);
}

#[test]
fn entries_in_the_wrong_order_are_refused() {
    let mut world = World::default();
    for line in [
        "put a keep=200",
        "claim 1 due=500",
        "end 2.1 failed tail=5",
        "skip 1 after=500 until=600",
        "claim 1 hand",
        "put b",
        "claim 6 hand",
        "delete 6",
    ] {
        world.line(line);
    }
    world.apply(with_key("k", world.record(&["put", "c"])));
    let entries = entries(&world.state);
    let tags: Vec<u8> = entries.iter().map(|entry| entry[0]).collect();
    assert_eq!(tags, [1, 2, 3, 4, 5, 2, 3, 2, 6], "header, two jobs with a past, a third, answer");
    let in_order = |order: &[usize]| {
        let chosen: Vec<_> = order.iter().map(|&at| entries[at].clone()).collect();
        load(&chosen).map(|state| state.check())
    };
    assert_eq!(in_order(&[0, 1, 2, 3, 4, 5, 6, 7, 8]), Ok(()));
    let parts = "the parts of a job out of order";
    for (order, complaint) in [
        (&[][..], "no header"),
        (&[1][..], "no header"),
        (&[0, 0], "two headers"),
        (&[0, 1, 0], "two headers"),
        (&[0, 2], "a history without a job"),
        (&[0, 3], "a history without a job"),
        (&[0, 4], "a history without a job"),
        (&[0, 7, 4], "a history without a job"),
        (&[0, 1, 4, 3], parts),
        (&[0, 1, 3, 2], parts),
        (&[0, 1, 2, 2], "fires out of order"),
        (&[0, 1, 3, 3], "fires out of order"),
        (&[0, 1, 4, 4], "skips out of order"),
        (&[0, 1, 1], "jobs out of order"),
        (&[0, 5, 6, 1], "jobs out of order"),
        (&[0, 5, 6, 5, 6], "jobs out of order"),
        (&[0, 5], "a deleted job without an open run"),
        (&[0, 5, 8], "a deleted job without an open run"),
        (&[0, 8, 1], "jobs out of order"),
        (&[0, 1, 8, 2], parts),
        (&[0, 8, 8], "answers out of order"),
    ] {
        assert_eq!(in_order(order), Err(SnapshotError::Order(complaint)), "{order:?}");
    }
}

#[test]
fn truncated_snapshot_entries_are_refused() {
    let rng = &mut Rng::new(3_000);
    let mut state = State::new();
    apply_random(rng, &mut state, 200);
    let whole = entries(&state);
    for at in 0..whole.len() {
        let with = |entry: Vec<u8>| {
            let mut loader = SnapshotLoader::new();
            whole[..at].iter().for_each(|before| loader.chunk(before).unwrap());
            loader.chunk(&entry)
        };
        assert_eq!(with(whole[at].clone()), Ok(()), "entry {at}");
        for end in [1, 5, whole[at].len() / 2, whole[at].len() - 1] {
            assert!(with(whole[at][..end].to_vec()).is_err(), "entry {at}, {end} bytes");
        }
        assert!(with([&whole[at][..], &[0]].concat()).is_err(), "entry {at}, one byte more");
    }
}

#[test]
fn inconsistent_snapshots_are_refused() {
    type Damage = fn(&mut State);
    let rows: [(&str, Damage); 6] = [
        ("a job that is newer than the snapshot", |state| state.applied = Index(0)),
        ("a fire that is newer than the snapshot", |state| state.applied = Index(1)),
        ("more fires than their job keeps", |state| job_one(state).facts.keep = 0),
        ("two jobs with the same name", |state| {
            let mut twin = job_one(state).clone();
            (twin.id, twin.past) = (JobId(2), None);
            state.jobs.insert(twin.id, Box::new(twin));
        }),
        ("a run that belongs to two jobs", |state| {
            let mut twin = job_one(state).clone();
            (twin.id, twin.name) = (JobId(2), "b".into());
            state.jobs.insert(twin.id, Box::new(twin));
        }),
        ("too many skips of a job", |state| {
            let skips = &mut job_one(state).past_mut().skips;
            let mut skip = skips[0].clone();
            for _ in 0..SKIPS_KEPT {
                skip.index.0 += 1;
                skips.push_back(skip.clone());
            }
        }),
    ];
    for (complaint, damage) in rows {
        let mut world = World::default();
        world.line("put a");
        world.line("claim 1 due=500");
        world.line("claim 1 due=501");
        world.line("end 2.1 failed");
        world.line("skip 1 after=501 until=502");
        damage(&mut world.state);
        let loaded = load(&snapshot::entries(&world.state)).map(|_| ());
        assert_eq!(loaded, Err(SnapshotError::Order(complaint)));
    }
}

fn job_one(state: &mut State) -> &mut Job {
    state.jobs.get_mut(&JobId(1)).unwrap()
}

#[test]
fn a_damaged_snapshot_is_refused_or_gives_a_valid_state() {
    for seed in 0..12 {
        let rng = &mut Rng::new(2_000 + seed);
        let mut state = State::new();
        apply_random(rng, &mut state, 400);
        let whole = entries(&state);
        let mut loaded = 0;
        for _ in 0..120 {
            let mut damaged = whole.clone();
            let at = rng.below(damaged.len() as u64) as usize;
            let to = rng.below(damaged.len() as u64) as usize;
            match rng.below(8) {
                0 => damaged.swap(at, to),
                1 => drop(damaged.remove(at)),
                2 => damaged.insert(to, whole[at].clone()),
                3 => damaged.insert(to, any_bytes(rng, 50)),
                _ => mutate(rng, &mut damaged[at]),
            }
            let Ok(mut other) = load(&damaged) else { continue };
            loaded += 1;
            other.check();
            if other.applied().0 < 1 << 40 && other.epoch().0 < 1 << 40 {
                apply_random(rng, &mut other, 20);
            }
        }
        assert!(loaded > 0, "seed {seed}: not every change can be seen");
    }
}
