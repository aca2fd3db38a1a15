//! Regression tests for faults that the simulation has found.

use bellwether_base::ident::{Epoch, Index, NodeId};
use bellwether_base::time::{Mono, Now, Wall};

use super::super::*;
use super::disk::WRITE;
use super::network::Letter;
use super::node;
use super::scenarios::staged;
use super::world::MS;
use crate::journal::RawRecord;

const NOW: Now = Now { mono: Mono(MS), wall: Wall(0) };

fn voters(ids: &[u32]) -> Config {
    Config::of(Voters::new(ids.iter().map(|&id| node(id)).collect()).unwrap())
}

fn place(epoch: u64, index: u64) -> EntryId {
    EntryId { epoch: Epoch(epoch), index: Index(index) }
}

/// The first of three voters, whose journal has this many records of epoch 1.
fn follower(records: u64) -> Consensus {
    let mut shape = LogShape::default();
    (0..records).for_each(|_| {
        shape.push(Epoch(1));
    });
    let start = Start {
        me: node(1),
        promise: Promise { epoch: Epoch(1), to: Some(node(3)) },
        shape,
        committed: Index(0),
        configs: vec![(Index(0), voters(&[1, 2, 3]))],
        seed: 1,
    };
    Consensus::new(start, NOW)
}

fn append(epoch: u64, prev: EntryId, records: &[u64]) -> Envelope {
    let raw = |(&of, index): (&u64, u64)| RawRecord {
        index: Index(index),
        epoch: Epoch(of),
        kind: WRITE,
        schema: 1,
        payload: vec![1],
    };
    let records = records.iter().zip(prev.index.0 + 1..).map(raw).collect();
    let append = Append { prev, records, commit: Index(0), round: 1 };
    Envelope { epoch: Epoch(epoch), message: Message::Append(append) }
}

fn sent(consensus: &mut Consensus) -> Vec<(NodeId, Envelope)> {
    let acts = std::iter::from_fn(|| consensus.poll());
    let letter = |act| {
        if let ConsensusAction::Send(to, envelope) = act { Some((to, envelope)) } else { None }
    };
    acts.filter_map(letter).collect()
}

#[test]
fn a_stale_answer_waits_for_the_durable_promise() {
    let mut consensus = follower(0);
    consensus.handle(node(2), append(2, EntryId::default(), &[]), NOW);
    sent(&mut consensus);
    consensus.handle(node(3), append(1, EntryId::default(), &[]), NOW);
    let tail = EntryId::default();
    let candidacy = Message::VoteRequest { tail, transfer_of: None };
    consensus.handle(node(3), Envelope { epoch: Epoch(1), message: candidacy }, NOW);
    let early = sent(&mut consensus);
    assert!(!early.iter().any(|(_, letter)| matches!(letter.message, Message::Stale { .. })));
    consensus.promise_durable(Promise { epoch: Epoch(2), to: Some(node(2)) }, NOW);
    consensus.handle(node(3), append(1, EntryId::default(), &[]), NOW);
    let promised = Epoch(2);
    let late = sent(&mut consensus);
    assert!(late.iter().any(|(_, letter)| letter.message == Message::Stale { promised }));
}

#[test]
fn a_removed_leader_can_be_elected_until_its_removal_is_committed() {
    let mut world = staged(2, 0);
    world.begin();
    world.crash(node(1));
    assert!(world.change(node(2), voters(&[1])));
    world.until(3_000, "it steps down", |world| world.leaders().is_empty());
    world.start(node(1));
    world.until(12_000, "the one that stays leads", |world| world.leaders() == [node(1)]);
    assert!(world.checks.end() >= Index(2), "and the change is committed");
    assert_eq!(world.checks.broken, None);
}

#[test]
fn a_candidate_waits_for_votes_of_slow_disks() {
    let mut world = staged(3, 0);
    world.begin();
    world.slow(1, 1_500);
    world.crash(node(3));
    world.is_led_by(2, 15_000);
    assert_eq!(world.checks.broken, None);
}

#[test]
fn one_slow_write_delays_the_next_candidacy_only_briefly() {
    let mut world = staged(3, 0);
    world.begin();
    world.crash(node(3));
    world.slow(2, 5_000);
    world.slow(1, 5_000);
    world.run_for(8_000);
    world.slow(2, 1);
    world.crash(node(1));
    world.slow(1, 1);
    world.run_for(6_000);
    world.start(node(1));
    world.until(10_000, "there is a leader", |world| !world.leaders().is_empty());
    assert_eq!(world.checks.broken, None);
}

#[test]
fn many_reads_on_a_slow_network_depose_no_leader() {
    let mut world = staged(3, 0);
    world.begin();
    world.net.delay = (100_000, 100_000);
    for _ in 0..5_000 {
        world.read(node(3));
        world.run_for(1);
    }
    assert_eq!((world.leaders(), world.checks.counts.wins), (vec![node(3)], 1));
    assert!(world.checks.counts.reads > 1_000);
    assert_eq!(world.checks.broken, None);
}

#[test]
fn a_snapshot_also_replaces_the_configurations_in_the_journal() {
    let mut consensus = follower(0);
    consensus.handle(node(3), append(1, EntryId::default(), &[1, 1, 1]), NOW);
    sent(&mut consensus);
    consensus.configured(Index(3), voters(&[1, 2, 3, 4]));
    consensus.replaced(place(2, 2), voters(&[1, 2, 3]));
    assert_eq!(consensus.config(), Some(&voters(&[1, 2, 3])));
    assert_eq!(consensus.log().last(), place(2, 2));
}

#[test]
fn durable_records_of_a_replaced_journal_no_longer_count() {
    let mut consensus = follower(5);
    consensus.replaced(place(2, 3), voters(&[1, 2, 3]));
    consensus.handle(node(3), append(2, place(2, 3), &[2, 2]), NOW);
    assert_eq!((consensus.log().tail(), consensus.log().last()), (place(2, 3), place(2, 5)));
}

#[test]
fn a_delayed_snapshot_removes_no_records() {
    let mut consensus = follower(9);
    let mut heard = append(1, place(1, 9), &[]);
    if let Message::Append(append) = &mut heard.message {
        append.commit = Index(9);
    }
    consensus.handle(node(3), heard, NOW);
    consensus.rebased(Index(7));
    consensus.replaced(place(1, 4), voters(&[1, 2]));
    assert_eq!(consensus.log().last(), place(1, 9));
    assert_eq!(consensus.log().tail(), place(1, 9));
    assert_eq!(consensus.config(), Some(&voters(&[1, 2, 3])));
    let acked = |(_, letter): &(NodeId, Envelope)| match letter.message {
        Message::Ack { matched, .. } => Some(matched),
        _ => None,
    };
    assert_eq!(sent(&mut consensus).iter().filter_map(acked).next_back(), Some(Index(9)));
}

#[test]
fn a_follower_that_needs_a_snapshot_gets_few_heartbeats() {
    let mut world = staged(3, 0);
    world.begin();
    world.crash(node(1));
    for _ in 0..5 {
        world.write(node(3));
    }
    world.run_for(50);
    world.snapshot(node(3));
    world.run_for(50);
    world.start(node(1));
    world.net.recorded.clear();
    world.run_for(1_500);
    let to_it = |letter: &&Letter| letter.0 == node(3) && letter.1 == node(1);
    let count = world.net.recorded.iter().filter(to_it).count();
    assert!(count < 12, "{count} messages in 1.5 s");
    world.run_for(4_000);
    world.agree();
    assert_eq!(world.checks.broken, None);
}

#[test]
fn a_server_does_not_send_a_snapshot_that_it_did_not_need() {
    let mut consensus = follower(9);
    let mut heard = append(1, place(1, 9), &[]);
    if let Message::Append(append) = &mut heard.message {
        append.commit = Index(9);
    }
    consensus.handle(node(3), heard, NOW);
    consensus.replaced(place(1, 4), voters(&[1, 2, 3]));
    assert_eq!(consensus.log().shape.base(), EntryId::default());
}

/// The disk of a follower was replaced with an older image from the same start that the other
/// servers knew. Its earlier acknowledgements still counted, so the leader never sent the missing
/// records again.
#[test]
fn acknowledgements_of_an_earlier_start_no_longer_count() {
    let mut world = staged(3, 0);
    world.begin();
    world.servers.get_mut(&node(1)).unwrap().disk.save();
    for _ in 0..3 {
        world.write(node(3));
        world.run_for(10);
    }
    world.crash(node(1));
    world.servers.get_mut(&node(1)).unwrap().disk.roll_back();
    world.start(node(1));
    world.agree();
    assert_eq!((world.last(1), world.checks.broken), (place(1, 4), None));
}

#[test]
fn a_voter_that_is_removed_does_not_outrank_one_that_stays() {
    for (newest, outranks) in [(voters(&[1, 2, 3]), true), (voters(&[1, 3]), false)] {
        let start = Start {
            me: node(2),
            promise: Promise { epoch: Epoch(1), to: Some(node(2)) },
            shape: follower(2).log().shape.clone(),
            committed: Index(0),
            configs: vec![(Index(0), voters(&[1, 2, 3])), (Index(2), newest)],
            seed: 1,
        };
        let mut consensus = Consensus::new(start, NOW);
        let probe = Message::PreVoteRequest { nonce: 1, tail: place(1, 2) };
        consensus.handle(node(1), Envelope { epoch: Epoch(1), message: probe }, NOW);
        let says = |(_, letter): &(NodeId, Envelope)| match letter.message {
            Message::PreVote { outranks, .. } => Some(outranks),
            _ => None,
        };
        assert_eq!(sent(&mut consensus).iter().find_map(says), Some(outranks));
    }
}
