//! The ballast on a real disk, and how much room is enough.

use bellwether_consensus::journal::sim::{DiskFault, SimStorage};
use bellwether_consensus::journal::{RUNS_FILE, Storage};
use bellwether_settings::Settings;
use bellwether_sys::file::{Access, Dir};

use super::*;
use crate::disk::storage::FileStorage;
use bellwether_sys::log_capture::logged;

const MIB: u64 = 1024 * 1024;

#[test]
fn what_is_free_is_judged_with_some_slack_on_the_way_back() {
    for (free, ballast, before, after) in [
        (16 * MIB, 16 * MIB, DiskSpace::Enough, DiskSpace::Enough),
        (16 * MIB - 1, 16 * MIB, DiskSpace::Enough, DiskSpace::Low),
        (20 * MIB - 1, 16 * MIB, DiskSpace::Low, DiskSpace::Low),
        (20 * MIB - 1, 16 * MIB, DiskSpace::Full, DiskSpace::Low),
        (20 * MIB, 16 * MIB, DiskSpace::Low, DiskSpace::Enough),
        (20 * MIB, 16 * MIB, DiskSpace::Full, DiskSpace::Enough),
        (0, 0, DiskSpace::Enough, DiskSpace::Enough),
        (0, 0, DiskSpace::Full, DiskSpace::Enough),
        (u64::MAX, u64::MAX, DiskSpace::Full, DiskSpace::Enough),
    ] {
        assert_eq!(judge(free, ballast, before), after, "{free} of {ballast}, {before:?}");
    }
}

#[test]
fn a_ballast_never_makes_the_disk_full_by_itself() {
    for ballast in [1, 1_000, MIB, 16 * MIB, 1 << 40] {
        // The least that is enough, by halving.
        let mut no = 0;
        let mut yes = ballast * 8;
        assert!(!leaves_enough(no, ballast) && leaves_enough(yes, ballast));
        while yes - no > 1 {
            let middle = no + (yes - no) / 2;
            let enough = leaves_enough(middle, ballast);
            (no, yes) = if enough { (no, middle) } else { (middle, yes) };
        }
        let left = yes - ballast;
        assert_eq!(judge(left, ballast, DiskSpace::Low), DiskSpace::Enough, "{yes} and {ballast}");
        // Nor is the node at the edge of too little from then on.
        assert!(left >= ballast + ballast / 2, "{yes} and {ballast}");
    }
}

/// A disk with both logs, and the `Room` of a `ballast` on it.
fn with_logs(ballast: u64) -> (SimStorage, Room) {
    let mut disk = SimStorage::new();
    for log in ["old", "new", RUNS_FILE] {
        disk.create_new(log).unwrap();
    }
    let mut room = Room::open(&mut disk, ballast);
    assert_eq!(room.check(&mut disk, "old", Mono(0)), None);
    (disk, room)
}

#[test]
fn the_reserve_grows_with_the_ballast_and_lasts_for_5000_runs_by_default() {
    let default = Settings::default().ballast_bytes;
    for (ballast, bytes, runs) in [(0, 0, 0), (MIB, 384 << 10, 360), (default, 6 * MIB, 5_800)] {
        let (mut disk, mut room) = with_logs(ballast);
        assert_eq!(room.runs_left(), runs, "{ballast}");
        assert_eq!(room.check(&mut disk, "new", Mono(0)), None);
        let reserves = ["new", RUNS_FILE].map(|log| disk.bytes_beyond(log).unwrap());
        assert_eq!(reserves, [bytes, bytes], "{ballast}");
    }
}

#[test]
fn runs_stop_at_the_last_part_of_the_reserve_and_go_on_with_room_for_many() {
    use DiskSpace::{Enough, Full, Low};
    const KIB: u64 = 1024;
    let (mut disk, mut room) = with_logs(MIB);
    for (log, written, freed, space, runs) in [
        (RUNS_FILE, 8, 0, Low, 350),
        ("old", 300, 0, Low, 22),
        ("old", 20, 0, Low, 1),
        ("old", 1, 0, Full, 1),
        ("old", 0, 64, Full, 71),
        ("old", 0, 16, Low, 89),
        ("old", 0, 600, Low, 360),
        ("old", 0, 4_096, Enough, 360),
    ] {
        // Root has taken more than the agent can free.
        disk.set_capacity(Some(if freed == 0 { 0 } else { disk.used_bytes() + freed * KIB }));
        disk.append(log, &vec![0; (written * KIB) as usize]).unwrap();
        room.check(&mut disk, "old", Mono(0));
        assert_eq!((room.space(), room.runs_left()), (space, runs), "{written} KiB, {freed} KiB");
    }
}

#[test]
fn nothing_is_promised_where_a_write_needs_new_space() {
    let (mut disk, _) = with_logs(MIB);
    let mut reserve = Reserve::new(MIB, false);
    assert!(reserve.refill(&mut disk, "old"));
    assert_eq!(reserve.runs_left(), 0);
    let mut reserve = Reserve::new(MIB, true);
    disk.set_fault(disk.steps(), DiskFault::Error);
    let (is_refilled, messages) = logged(|| reserve.refill(&mut disk, "new"));
    assert_eq!(messages, "there is no reserve, so runs stop on a full disk\n");
    assert!(is_refilled && reserve.runs_left() == 0);
    assert!(reserve.refill(&mut disk, "new") && reserve.runs_left() > 0, "it tries again");
}

#[test]
fn without_a_reserve_to_rely_on_a_disk_stays_full_until_it_has_more_space() {
    use DiskSpace::{Enough, Full, Low};
    // The free KiB when a write fails, and after so many seconds, when a write has succeeded.
    for (at_failure, later, seconds, wanted) in [
        (0, 0, 60, Full),
        (0, 127, 60, Full),
        (0, 128, 9, Full),
        (0, 128, 10, Low),
        (500, 627, 10, Full),
        (500, 628, 10, Low),
        (0, 9_000, 9, Full),
        (1_270, 1_280, 10, Enough),
    ] {
        let (mut disk, mut room) = with_logs(MIB);
        room.reserve = Reserve::new(MIB, false);
        disk.set_capacity(Some(disk.used_bytes() + (at_failure << 10)));
        assert_eq!(room.exhausted(&disk, Mono(0)), Some(Full));
        disk.set_capacity(Some(disk.used_bytes() + (later << 10)));
        room.check(&mut disk, "old", Mono(0) + Duration::from_secs(seconds));
        assert_eq!(room.space(), wanted, "{at_failure} KiB, {later} KiB, {seconds} s");
    }
}

fn data_dir() -> (tempfile::TempDir, Dir, FileStorage) {
    let temp = tempfile::tempdir().unwrap();
    let dir = Dir::open(temp.path()).unwrap();
    let disk = FileStorage::open(dir.try_clone().unwrap()).unwrap();
    (temp, dir, disk)
}

#[test]
fn a_ballast_is_made_kept_given_up_and_made_again() {
    let (_temp, dir, mut disk) = data_dir();
    let is_there = || dir.metadata(BALLAST).unwrap().is_some();
    let mut room = Room::open(&mut disk, MIB);
    assert!(!is_there(), "it is made when there was a look");
    assert_eq!(room.look(&mut disk), None);
    assert!(is_there());
    assert!(room.release(&mut disk) && !is_there());
    assert!(!room.release(&mut disk), "there is none");
    assert_eq!(room.exhausted(&disk, Mono(0)), Some(DiskSpace::Full));
    assert_eq!(room.exhausted(&disk, Mono(0)), None, "no news");
    assert_eq!(room.look(&mut disk), Some(DiskSpace::Enough));
    assert!(is_there());
    // The next start finds it, unless it is to have another size, or none.
    assert!(Room::open(&mut disk, MIB).has_ballast && is_there());
    assert!(!Room::open(&mut disk, 2 * MIB).has_ballast && !is_there());
    disk.reserve(BALLAST, MIB).unwrap();
    let mut room = Room::open(&mut disk, 0);
    assert!(!is_there());
    assert_eq!(room.look(&mut disk), None);
    assert!(!is_there());
    // One that has holes is none.
    dir.file(BALLAST, Access::CreateNew).unwrap().set_len(MIB).unwrap();
    assert!(!Room::open(&mut disk, MIB).has_ballast && !is_there());
}

#[test]
fn a_ballast_that_is_no_file_is_left_alone_with_a_warning() {
    let (_temp, dir, mut disk) = data_dir();
    dir.make_dir(BALLAST).unwrap();
    for bytes in [0, MIB] {
        let (mut room, messages) = logged(|| Room::open(&mut disk, bytes));
        assert_eq!(messages, "the ballast is not used\n");
        assert_eq!(room.look(&mut disk), None);
        assert!(!room.release(&mut disk) && !release(&mut disk));
        assert!(dir.metadata(BALLAST).unwrap().is_some());
    }
}
