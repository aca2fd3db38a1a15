//! Tests that the end, a tear and damage are told apart in files with padding.

use std::panic::catch_unwind;

use bellwether_base::fault::{InjectedFault, Injection};

use super::*;

const BLOCK: usize = 4_096;
const SEGMENT_FILE: &str = "journal/0000000000000001";

/// A node whose only segment has one record, which ends at the offset `end`.
fn ending_at(end: usize) -> (Rig, Open) {
    let mut rig = Rig::new();
    let size = end - 64 - 44;
    let mut open = rig.live(&[Act::Append(1, size, 1), Act::Runs(1, size)]).unwrap();
    open.journal.settings.segment_bytes = SEGMENT_BYTES_DEFAULT;
    (rig, open)
}

#[test]
fn only_the_write_that_passes_the_end_of_a_block_changes_the_length() {
    let (mut rig, mut open) = ending_at(1_000);
    for (frame, length) in [(3_000, 4_096), (96, 4_096), (44, 8_192), (5_000, 12_288)] {
        for (act, file) in
            [(Act::Append(1, frame - 44, 0), SEGMENT_FILE), (Act::Runs(1, frame - 44), RUNS_FILE)]
        {
            rig.act(&mut open, act).unwrap();
            assert_eq!(rig.disk.length(file), Ok(length), "{act:?}");
        }
    }
    check_restart(rig, "padded");
}

#[test]
fn a_complete_segment_has_neither_padding_nor_a_reserve() {
    let mut rig = Rig::new();
    let mut open = rig.live(&[Act::Append(1, 1_000, 1)]).unwrap();
    rig.disk.allocate_beyond(SEGMENT_FILE, 20_000).unwrap();
    rig.append(&mut open, 1, 1_000, 0).unwrap();
    assert_eq!(rig.disk.bytes_beyond(SEGMENT_FILE), Ok(0));
    rig.disk.crash(Survival::Nothing);
    assert_eq!(rig.disk.length(SEGMENT_FILE), Ok(64 + 44 + 1_000));
}

/// What a start makes of a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Verdict {
    /// It ends after this many records.
    End(usize),
    /// A torn group follows this many records.
    Tear(usize),
    Damage,
}

fn verdict(disk: &mut SimStorage, file: &str) -> Verdict {
    let opened = if file == RUNS_FILE {
        let mut count = 0;
        let opened = RunsLog::open(disk, OWNER.store, &mut |_| {
            count += 1;
            Ok(())
        });
        opened.map(|(_, torn)| (count, torn))
    } else {
        read_all(disk).map(|(_, report, read)| (read.len(), report.torn))
    };
    match opened {
        Ok((count, None)) => Verdict::End(count),
        Ok((count, Some(_))) => Verdict::Tear(count),
        Err(OpenError::Damaged(_)) => Verdict::Damage,
        Err(error) => panic!("{error}"),
    }
}

/// A change of a file whose first group ends at byte 1,000.
type Change = fn(&mut Vec<u8>);

fn check_rules_of_the_reader() {
    use Verdict::{Damage, End, Tear};
    // The group with two records ends at byte 1,489, and the one that passes the block at 5,089.
    let short = [Act::Append(2, 200, 0), Act::Runs(2, 200)];
    let long = [Act::Append(2, 2_000, 0), Act::Runs(2, 2_000)];
    let two = [short, short].concat();
    let mixed = [short, long].concat();
    let open = [Act::Unsynced(2, 200)];
    let third = GROUP_MAX_BYTES / 3 - 45;
    let longest = [Act::Append(3, third, 0), Act::Runs(3, third)];
    let rows: [(&str, &[Act], Change, Verdict); 17] = [
        ("padding", &short, |_| {}, End(3)),
        ("no padding", &[], |file| file.truncate(1_000), End(1)),
        ("a part of the padding", &short, |file| file.truncate(2_048), End(3)),
        ("a byte in the padding", &short, |file| file[BLOCK - 1] = 1, Tear(3)),
        ("zeros in a further block", &short, |file| file.push(0), Tear(3)),
        ("zeros for a group in the last block", &short, |file| file[1_000..].fill(0), End(1)),
        ("zeros for a group in two blocks", &long, |file| file[1_000..].fill(0), Tear(1)),
        ("no first sector", &short, |file| file[1_000..1_024].fill(0), Tear(1)),
        ("no last sector", &short, |file| file[1_024..].fill(0), Tear(1)),
        ("a gap before a later group", &two, |file| file[1_000..1_024].fill(0), Damage),
        ("a gap before a later byte", &short, |file| (file[1_000], file[3_000]) = (0, 1), Damage),
        ("a gap before a later block", &short, |file| zero_and_extend(file, BLOCK + 1), Damage),
        ("zeros after a last header", &mixed, |file| file[1_300..].fill(0), Damage),
        ("the longest tear", &longest, |file| file[1_100] ^= 1, Tear(1)),
        ("more than the longest tear", &[], |file| file.resize(GROUP_MAX_BYTES + 4_097, 0), Damage),
        ("an open group", &open, |_| {}, End(3)),
        ("a byte after an open group", &open, |file| file[BLOCK - 1] = 1, Tear(3)),
    ];
    for (name, acts, change, wanted) in rows {
        let (mut rig, mut node) = ending_at(1_000);
        for &act in acts {
            rig.act(&mut node, act).unwrap();
        }
        let is_open = matches!(acts, [Act::Unsynced(..)]);
        let files: &[&str] = if is_open { &[RUNS_FILE] } else { &[SEGMENT_FILE, RUNS_FILE] };
        for file in files {
            let mut bytes = rig.disk.bytes(file).unwrap().to_vec();
            change(&mut bytes);
            rig.disk.plant(file, &bytes);
            assert_eq!(verdict(&mut rig.disk, file), wanted, "{name}: {file}");
        }
    }
}

fn zero_and_extend(file: &mut Vec<u8>, length: usize) {
    file[1_000..1_024].fill(0);
    file.resize(length, 0);
}

#[test]
fn zeros_are_the_end_only_up_to_the_end_of_their_block() {
    check_rules_of_the_reader();
}

#[test]
fn each_broken_rule_of_the_reader_is_detected() {
    for (fault, row) in [
        (InjectedFault::PaddingIsTorn, "padding:"),
        (InjectedFault::RestOfBlockIsPadding, "a byte in the padding:"),
        (InjectedFault::AnyZerosArePadding, "zeros in a further block:"),
        (InjectedFault::PaddingProvesLaterWrite, "no first sector:"),
        (InjectedFault::PaddingLengthensTear, "the longest tear:"),
        (InjectedFault::PaddingTearsOpenGroup, "an open group:"),
    ] {
        let _injection = Injection::new(Some(fault));
        let failure = catch_unwind(check_rules_of_the_reader).expect_err("it is detected");
        let message = failure.downcast_ref::<String>().unwrap();
        assert!(message.contains(&format!("failed: {row}")), "{fault:?}: {message}");
    }
}

/// The power fails at each step of `acts`, and keeps each subset of the sectors that are not
/// synced. With `room`, the disk has only so many free bytes.
fn check_each_subset(end: usize, acts: &[Act], room: Option<u64>) -> u64 {
    let mut crashes = 0;
    for step in 0.. {
        let (mut rig, mut open) = ending_at(end);
        rig.disk.set_capacity(room.map(|room| rig.disk.used_bytes() + room));
        rig.disk.set_fault(rig.disk.steps() + step, DiskFault::Crash);
        for &act in acts {
            let outcome = rig.act(&mut open, act);
            if rig.disk.is_dead() {
                break;
            }
            if outcome.is_err() {
                assert_eq!(outcome, Err(WriteError::NoSpace.to_string()));
                // A record that was refused must never come back.
                rig.runs.truncate(1);
            }
        }
        if !rig.disk.is_dead() {
            break;
        }
        rig.disk.set_capacity(None);
        for subset in 0..1 << rig.disk.unsynced_parts() {
            let mut rig = rig.clone();
            rig.disk.crash(Survival::Subset(subset));
            let scenario = format!("{acts:?} after {end}, {room:?}, step {step}, {subset:b}");
            check_restart(rig, &scenario);
            crashes += 1;
        }
    }
    crashes
}

#[test]
fn a_power_failure_that_keeps_any_sectors_of_a_group_loses_nothing() {
    for (end, acts) in [
        (1_000, &[Act::Append(3, 600, 0)][..]),
        (1_000, &[Act::Unsynced(2, 400), Act::Runs(2, 400)]),
        // These pass the end of the block, and have seven sectors of padding.
        (3_500, &[Act::Append(2, 400, 0)]),
        (3_500, &[Act::Unsynced(1, 300), Act::Runs(1, 400)]),
        (BLOCK, &[Act::Append(2, 400, 0)]),
    ] {
        assert!(check_each_subset(end, acts, None) >= 32, "{acts:?}");
    }
}

/// The first group finds the disk full, and the second one takes its place.
#[test]
fn a_power_failure_on_a_full_disk_loses_nothing() {
    for room in [0, 1_000] {
        for acts in [
            [Act::Append(2, 1_000, 0), Act::Append(2, 150, 0)],
            [Act::Runs(2, 1_000), Act::Runs(2, 150)],
        ] {
            assert!(check_each_subset(3_500, &acts, Some(room)) >= 16, "{acts:?}");
        }
    }
}
