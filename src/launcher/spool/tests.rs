//! When output that is held back gets its file.

use super::*;
use crate::testing::run;

/// Each word of a row is an event of run 1, unless it says otherwise: a write of so many bytes, a
/// flush, a turn after so many seconds, a change of the disk, or an end with or without a copy in
/// the journal.
#[test]
fn a_short_output_gets_a_file_only_when_it_is_needed() {
    for (events, wanted) in [
        ("w6 w4090 t59", None),
        ("w6 copied", None),
        ("w6 ended", Some(6)),
        ("w6 w4091", Some(4_097)),
        ("w6 t61", Some(6)),
        ("w6 flush w1", Some(7)),
        ("flush w6", None),
        ("w6 flush-other", None),
        ("crowd w6", Some(6)),
        ("w6 full flush w1 freed flush", Some(7)),
        ("w6 full flush freed w5000", Some(5_006)),
        ("w6 full ended freed t61", None),
    ] {
        let temp = tempfile::tempdir().unwrap();
        let mut spool = Spool::open(Dir::open(temp.path()).unwrap(), FileRights::OWN, None);
        let position = |offset| OutputPosition { offset, limit: u64::MAX };
        let mut offset = 0;
        for event in events.split(' ') {
            match event {
                "flush" => spool.flush(run(1)),
                "flush-other" => spool.flush(run(2)),
                "copied" | "ended" => spool.end(run(1), event == "copied"),
                "full" | "freed" => {
                    let reserve_bytes = if event == "full" { u64::MAX } else { 0 };
                    spool.limit(SpoolLimits { bytes: None, reserve_bytes });
                    spool.retry_at = None;
                }
                "crowd" => {
                    for number in 0..HELD_RUNS_MAX as u64 {
                        spool.write(run(2 + number), position(0), b"x");
                    }
                }
                _ => {
                    let number: u64 = event[1..].parse().unwrap();
                    if event.starts_with('t') {
                        spool.handle_timeout(clock::mono() + Duration::from_secs(number));
                    } else {
                        spool.write(run(1), position(offset), &vec![b'x'; number as usize]);
                        offset += number;
                    }
                }
            }
        }
        let file = temp.path().join(DIRECTORY).join(file_name(run(1), 0));
        assert_eq!(file.metadata().ok().map(|found| found.len()), wanted, "{events}");
    }
}

#[test]
fn each_run_has_its_own_time() {
    let temp = tempfile::tempdir().unwrap();
    let mut spool = Spool::open(Dir::open(temp.path()).unwrap(), FileRights::OWN, None);
    let first = OutputPosition { offset: 0, limit: u64::MAX };
    spool.write(run(2), first, b"early");
    let due = spool.poll_timeout().unwrap();
    while clock::mono() + HELD_FOR <= due {}
    spool.write(run(1), first, b"late");
    spool.handle_timeout(due);
    let files = Dir::open(&temp.path().join(DIRECTORY)).unwrap().list().unwrap();
    assert_eq!(files, [file_name(run(2), 0).as_str()]);
    assert!(spool.poll_timeout().unwrap() > due);
}
