//! Tests that exceed each limit.

use super::*;
use crate::mesh::gossip::message::{LIST_MAX, QUERY_MAX};
use crate::mesh::gossip::meta::DESCRIPTION_MAX_BYTES;
use crate::mesh::gossip::update::UPDATE_BYTES;
use bellwether_base::codec::Codec;
use std::time::Duration;

#[test]
fn the_longest_datagram_is_accepted_and_a_longer_one_is_not() {
    let room = updates_that_fit(&GossipBody::Updates);
    let updates: Vec<Update> =
        (1..=room as u32).map(|n| update(n, 1, 0, MemberStatus::Alive)).collect();
    let bytes = datagram(header(2, 1), GossipBody::Updates, &updates);
    assert!(bytes.len() <= PAYLOAD_BYTES_MAX && bytes.len() + UPDATE_BYTES > PAYLOAD_BYTES_MAX);
    assert!(Datagram::decode(&bytes).is_ok());
    let longer = [&bytes[..], &bytes[HEADER_BYTES..HEADER_BYTES + UPDATE_BYTES]].concat();
    assert!(Datagram::decode(&longer).is_err());
}

#[test]
fn the_longest_description_is_accepted_and_a_longer_one_is_not() {
    let mut me = LocalMember { node: id(1), boot: Boot(1), meta: meta(1) };
    let size = |meta: &Meta| {
        let node = id(1);
        let boot = Boot(1);
        let meta = meta.clone();
        Description { node, boot, version: 1, meta }.to_bytes().len()
    };
    let rest = DESCRIPTION_MAX_BYTES - size(&me.meta);
    me.meta.tags[0].1.push_str(&"x".repeat(rest));
    assert_eq!(size(&me.meta), DESCRIPTION_MAX_BYTES);
    assert!(Gossip::new(me.clone(), 1).is_ok());
    me.meta.tags[0].1.push('x');
    assert!(Gossip::new(me, 1).is_err());
}

#[test]
fn a_query_for_too_many_descriptions_is_refused() {
    let ask = |count: usize| {
        let nodes = (1..=count as u32).map(id).collect();
        Datagram::decode(&datagram(header(2, 1), GossipBody::Query(nodes), &[]))
    };
    assert!(ask(QUERY_MAX).is_ok());
    assert!(ask(QUERY_MAX + 1).is_err());
}

#[test]
fn descriptions_leave_room_for_the_suspicion_of_their_receiver() {
    for length in 0..64 {
        let mut gossip = among(3, Mono(0));
        let described = |number: u32| {
            let mut description = description(number, 1, 1);
            description.meta.tags[0].1 = "x".repeat(length);
            description
        };
        let updates: Vec<Update> =
            (4..40).map(|number| update(number, 1, 0, MemberStatus::Alive)).collect();
        gossip.handle(address(2), &datagram(header(2, 1), GossipBody::Updates, &updates), Mono(0));
        for number in 3..40 {
            let descriptions = GossipBody::Descriptions(vec![described(number)]);
            gossip.handle(address(2), &datagram(header(2, 1), descriptions, &[]), Mono(0));
        }
        let suspicion = update(3, 1, 0, MemberStatus::Suspect);
        gossip.handle(
            address(2),
            &datagram(header(2, 1), GossipBody::Updates, &[suspicion]),
            Mono(0),
        );
        acts(&mut gossip);
        let ask = GossipBody::Query((8..8 + QUERY_MAX as u32).map(id).collect());
        gossip.handle(address(3), &datagram(header(3, 1), ask, &[]), Mono(0));
        let (_, answer) = &sent(&acts(&mut gossip))[0];
        assert!(
            matches!(&answer.body, GossipBody::Descriptions(all) if all.len() > 3),
            "{answer:?}"
        );
        assert_eq!(answer.updates[0], suspicion, "{length}");
    }
}

#[test]
fn a_list_of_all_members_fits_and_one_more_entry_is_refused() {
    let mut described = description(1, 1, 1);
    described.meta.name = "n".repeat(bellwether_base::ident::NAME_MAX_BYTES);
    described.meta.tags = vec![("k".into(), "v".repeat(310))];
    assert!(described.check().is_ok());
    let list = |count: u32| {
        let entry = |number| {
            let description = Description { node: id(number), ..described.clone() };
            (update(number, 1, 0, MemberStatus::Alive), Some(description))
        };
        let entries = (1..=count).map(entry).collect();
        List { header: header(1, 1), is_answer: false, entries }.encode()
    };
    let largest = list(LIST_MAX as u32);
    assert!(largest.len() > 600_000 && largest.len() <= LIST_BYTES_MAX);
    assert!(List::decode(&largest).is_ok());
    assert!(List::decode(&list(LIST_MAX as u32 + 1)).is_err());
    assert!(List::decode(&vec![0; LIST_BYTES_MAX + 1]).is_err());
    let mut lying = List { header: header(1, 1), is_answer: false, entries: vec![] }.encode();
    lying[HEADER_BYTES..].copy_from_slice(&u32::MAX.to_le_bytes());
    assert!(List::decode(&lying).is_err());
}

#[test]
fn a_flood_of_invented_members_removes_only_dead_ones() {
    let mut now = Mono(0);
    let mut gossip = among(1_001, now);
    let dead = update(1_001, 1, 0, MemberStatus::Dead);
    gossip.handle(address(2), &datagram(header(2, 1), GossipBody::Updates, &[dead]), now);
    let real: Vec<NodeId> = (2..=1_000).map(id).collect();
    for invented in 0..100 {
        let first = 100_000 + invented * 60;
        let states = [MemberStatus::Alive, MemberStatus::Suspect];
        let updates: Vec<Update> =
            (first..first + 60).map(|n| update(n, 9, 1, states[n as usize % 2])).collect();
        gossip.handle(address(2), &datagram(header(2, 1), GossipBody::Updates, &updates), now);
        gossip.tick(now);
        check(&gossip);
        now = now + Duration::from_millis(1);
    }
    assert_eq!(gossip.members().count(), MEMBERS_MAX);
    assert!(real.iter().all(|&node| gossip.member(node).is_some_and(|m| m.meta.is_some())));
    assert_eq!(state_of(&gossip, 1_001), None, "who was dead has made room");
    assert!(reports(&acts(&mut gossip)).contains(&MembershipEvent::Removed(id(1_001))));
    // Nobody describes the invented ones; when their time is up they are gone.
    for _ in 0..2 * 60_000 {
        let Some(next) = gossip.poll_timeout().filter(|&at| at < Mono(62_000_000_000)) else {
            break;
        };
        gossip.tick(next);
        acts(&mut gossip);
    }
    let invented =
        gossip.members().filter(|view| view.meta.is_none() && view.update.state.is_live());
    assert_eq!(invented.count(), 0);
}

#[test]
fn the_number_of_join_addresses_is_limited() {
    let mut gossip = started(1, 1, 1);
    gossip.set_join((2..=JOIN_MAX as u32 + 2).map(address).collect(), Mono(0));
    assert_eq!(gossip.join.len(), JOIN_MAX);
}

#[test]
fn an_update_is_sent_four_times_for_each_digit_of_the_number_of_nodes() {
    for (nodes, sends) in [(0, 4), (1, 4), (9, 4), (10, 8), (99, 8), (100, 12), (1_000, 16)] {
        let mut pending = PendingUpdates::default();
        pending.push(update(2, 1, 0, MemberStatus::Dead));
        let sent = (0..100).filter(|_| !pending.take(5, nodes).is_empty()).count();
        assert_eq!(sent, sends, "{nodes} nodes");
    }
}

#[test]
fn the_number_of_last_pings_in_a_period_is_limited() {
    for (suspects, asked) in [(31, 31), (32, 32), (33, 32), (60, 32)] {
        let mut gossip = among(100, Mono(0));
        let updates: Vec<Update> =
            (31..31 + suspects).map(|number| update(number, 1, 0, MemberStatus::Suspect)).collect();
        gossip.handle(address(2), &datagram(header(2, 1), GossipBody::Updates, &updates), Mono(0));
        let suspicion = suspicion_among(100);
        let deadline = Mono(0) + suspicion;
        let due = gossip.members.suspects_until(deadline, deadline + Duration::from_nanos(1));
        assert_eq!(due.count(), suspects as usize);
        gossip.begin_period(Mono(0) + (suspicion - PROBE_EVERY));
        let is_suspect = |probe: &&Probe| (31..31 + suspects).contains(&probe.target.get());
        // The round may have come to one of them by itself.
        let pinged = gossip.probes.iter().filter(is_suspect).count();
        assert!(pinged == asked || pinged == asked + 1 && asked < suspects as usize, "{pinged}");
    }
}

#[test]
fn a_suspicion_lasts_longer_in_a_large_cluster() {
    for (nodes, ms) in [(0, 4_000), (10, 4_000), (50, 6_500), (100, 8_000), (1_000, 12_000)] {
        assert_eq!(suspicion_among(nodes).as_millis(), ms, "{nodes} nodes");
    }
}
