//! Births on a disk that loses power at any step: what is found is a newcomer or a member, with the
//! identity that it has told others, and never something between.

use bellwether_consensus::journal::sim::{DiskFault, SimStorage, Survival};

use super::*;
use crate::disk::datadir;
use crate::disk::datadir::DirectoryContents;

/// What is left of what was not yet durable; `None` when the process alone has ended.
const SURVIVALS: [Option<Survival>; 7] = [
    None,
    Some(Survival::Nothing),
    Some(Survival::Everything),
    Some(Survival::Writes),
    Some(Survival::Names),
    Some(Survival::Some(1)),
    Some(Survival::Some(2)),
];

fn node(number: u32) -> NodeId {
    NodeId::new(number).unwrap()
}

fn drawn(number: u32) -> Drawn {
    let store = StoreId(u64::from(number) * 10);
    let cluster = ClusterId(u64::from(number) * 100);
    Drawn { node: node(number), store, cluster, wall: Wall(1_000) }
}

/// A cluster of the nodes 1 to 3.
fn genesis() -> Genesis {
    let founders = Voters::new(vec![node(1), node(2), node(3)]).unwrap();
    Genesis { cluster: ClusterId(9), wall: Wall(5_000), founders }
}

/// A start that would draw the numbers of node `number`.
fn start(disk: &mut SimStorage, birth: Birth, number: u32) -> Result<DirectoryContents, BootError> {
    let identity = identity(disk, birth, &drawn(number))?;
    datadir::read(disk, identity, Default::default())
}

/// A newcomer that is node 1 and has agreed to the genesis.
fn newcomer() -> SimStorage {
    let mut disk = SimStorage::new();
    let contents = start(&mut disk, Birth::Newcomer, 1).unwrap();
    assert_eq!(contents.files.hard.cluster, ClusterId(0));
    assert!(contents.found.records.is_empty() && contents.found.runs.is_empty());
    agree_on(&mut disk, &genesis()).unwrap();
    disk
}

/// The cluster, the node and its first voters.
fn membership(contents: &DirectoryContents) -> (u64, u32, Vec<u32>) {
    let hard = &contents.files.hard;
    assert_eq!(hard.store.0, u64::from(hard.node.get()) * 10, "one node's identity in one piece");
    let voters = contents.found.records.first().map(|entry| match &entry.record {
        store::Record::Config(servers) => {
            assert_eq!(servers.cluster, hard.cluster);
            servers.voters.iter().map(|node| node.get()).collect()
        }
        other => panic!("the first record is {other:?}"),
    });
    (hard.cluster.0, hard.node.get(), voters.unwrap_or_default())
}

#[test]
fn a_directory_is_born_as_it_is_asked_for() {
    for (birth, cluster, voters) in [(Birth::Alone, 100, vec![1]), (Birth::Newcomer, 0, vec![])] {
        let mut disk = SimStorage::new();
        for number in [1, 2] {
            let contents = start(&mut disk, birth, number).unwrap();
            assert_eq!(membership(&contents), (cluster, 1, voters.clone()), "{birth:?}");
        }
        // Who is a member stays it, whatever is asked for, and who is none can found its own.
        let again = |disk: &mut SimStorage, birth| membership(&start(disk, birth, 3).unwrap());
        assert_eq!(again(&mut disk, Birth::Newcomer), (cluster, 1, voters), "{birth:?}");
        let own = if cluster == 0 { 300 } else { cluster };
        assert_eq!(again(&mut disk, Birth::Alone), (own, 1, vec![1]), "{birth:?}");
    }
}

#[test]
fn who_has_agreed_to_a_cluster_does_not_found_another() {
    let mut disk = newcomer();
    assert_eq!(agreed_on(&disk).unwrap(), Some(genesis()));
    assert!(matches!(start(&mut disk, Birth::Alone, 4), Err(BootError::Agreed)));
    assert_eq!(membership(&start(&mut disk, Birth::Newcomer, 4).unwrap()), (0, 1, vec![]));
    assert_eq!(agreed_on(&disk).unwrap(), Some(genesis()));
}

#[test]
fn founders_have_the_same_first_record() {
    let journals = [1, 2, 3].map(|number| {
        let mut disk = SimStorage::new();
        start(&mut disk, Birth::Newcomer, number).unwrap();
        announce(&mut disk, Beginning::Founded(genesis())).unwrap();
        let contents = start(&mut disk, Birth::Newcomer, 7).unwrap();
        assert_eq!(membership(&contents), (9, number, vec![1, 2, 3]));
        let first = &contents.found.records[0];
        assert_eq!((first.index, first.epoch, first.wall), (Index(1), Epoch(0), Wall(5_000)));
        assert_eq!(contents.found.records.len(), 1);
        // The chain goes over every byte of every record since the genesis.
        contents.files.journal.last()
    });
    assert!(journals.iter().all(|position| *position == journals[0]), "{journals:?}");
}

/// Lets `act` be struck at each of its steps, and looks at what each crash leaves. What was found
/// after it must be durable by then.
fn strike(
    before: &SimStorage,
    act: impl Fn(&mut SimStorage) -> Result<(), BootError>,
    check: impl Fn(&mut SimStorage, &str),
) {
    let mut whole = before.clone();
    act(&mut whole).unwrap();
    assert!(whole.steps() > before.steps() + 3, "it has steps");
    for step in before.steps()..whole.steps() {
        for fault in [DiskFault::Crash, DiskFault::Error, DiskFault::ShortError, DiskFault::NoSpace]
        {
            for survival in SURVIVALS {
                let what = format!("{fault:?} at step {step}, {survival:?} survives");
                let mut disk = before.clone();
                disk.set_fault(step, fault);
                // Without space for a copy, a start writes its files in place.
                let is_noticed = act(&mut disk).is_err();
                assert!(is_noticed || fault == DiskFault::NoSpace, "{what}: it was not noticed");
                match survival {
                    Some(survival) => disk.crash(survival),
                    None => disk.restart(),
                }
                check(&mut disk, &what);
                let identity = |disk: &SimStorage| HardFile::read(disk).unwrap().unwrap().hard;
                let found = identity(&disk);
                disk.crash(Survival::Nothing);
                assert_eq!(identity(&disk), found, "{what}");
                assert_eq!(disk.length(GENESIS), Err(StorageError::NotFound), "{what}");
            }
        }
    }
}

#[test]
fn a_birth_that_is_cut_short_is_finished_as_one_node() {
    for birth in [Birth::Alone, Birth::Newcomer] {
        let born = |disk: &mut SimStorage| start(disk, birth, 1).map(drop);
        strike(&SimStorage::new(), born, |disk, what| {
            let (cluster, number, voters) = membership(&start(disk, birth, 2).unwrap());
            assert!([1, 2].contains(&number), "{what}");
            match birth {
                Birth::Alone => {
                    assert_eq!(
                        (cluster, voters),
                        (u64::from(number) * 100, vec![number]),
                        "{what}"
                    );
                }
                Birth::Newcomer => assert_eq!((cluster, voters), (0, vec![]), "{what}"),
            }
        });
    }
}

#[test]
fn a_newcomer_becomes_a_member_at_once_or_stays_what_it_was() {
    for (begin, cluster, voters) in [
        (Beginning::Founded(genesis()), 9, vec![1, 2, 3]),
        (Beginning::Joined(ClusterId(8)), 8, vec![]),
    ] {
        let become_member = |disk: &mut SimStorage| {
            announce(disk, begin.clone())?;
            start(disk, Birth::Newcomer, 2).map(drop)
        };
        let before = newcomer();
        let boot = HardFile::read(&before).unwrap().unwrap().hard.starts.newest();
        strike(&before, become_member, |disk, what| {
            let contents = start(disk, Birth::Newcomer, 3).unwrap();
            assert!(contents.files.hard.starts.newest() > boot, "{what}: a start counts once");
            let agreed = agreed_on(disk).unwrap();
            if contents.files.hard.cluster == ClusterId(0) {
                assert_eq!(
                    (membership(&contents), agreed),
                    ((0, 1, vec![]), Some(genesis())),
                    "{what}"
                );
                become_member(disk).unwrap();
            } else {
                assert_eq!(agreed, None, "{what}");
            }
            let contents = start(disk, Birth::Alone, 4).unwrap();
            assert_eq!(membership(&contents), (cluster, 1, voters.clone()), "{what}");
        });
    }
}

#[test]
fn an_agreement_is_there_whole_or_not_at_all() {
    let mut before = SimStorage::new();
    start(&mut before, Birth::Newcomer, 1).unwrap();
    strike(
        &before,
        |disk| agree_on(disk, &genesis()),
        |disk, what| {
            let agreed = agreed_on(disk).unwrap();
            assert!(agreed.is_none_or(|agreed| agreed == genesis()), "{what}");
            agree_on(disk, &genesis()).unwrap();
            disk.crash(Survival::Nothing);
            assert_eq!(agreed_on(disk).unwrap(), Some(genesis()), "{what}: it was told to others");
        },
    );
}

/// What an accident has changed is no word of this node, and no plan.
#[test]
fn a_changed_byte_in_mark_or_agreement_is_damage() {
    let mut disk = newcomer();
    announce(&mut disk, Beginning::Founded(genesis())).unwrap();
    for file in [AGREED, GENESIS] {
        let whole = disk.bytes(file).unwrap().to_vec();
        for at in 0..=whole.len() {
            let mut bytes = whole.clone();
            match bytes.get_mut(at) {
                Some(byte) => *byte ^= 0x10,
                None => bytes.push(0),
            }
            disk.plant(file, &bytes);
            let found = if file == AGREED {
                agreed_on(&disk).map(drop)
            } else {
                start(&mut disk, Birth::Newcomer, 2).map(drop)
            };
            let damaged = matches!(found, Err(BootError::Open(OpenError::Damaged(_))));
            assert!(damaged, "{file}, byte {at}");
        }
        disk.plant(file, &whole);
    }
    disk.plant(GENESIS, &vec![0; 10 * FILE_MAX_BYTES]);
    assert!(start(&mut disk, Birth::Newcomer, 2).is_err());
}
