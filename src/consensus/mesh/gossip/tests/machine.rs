//! Tests of one node.

use super::*;
use std::time::Duration;

fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// Calls `tick` up to `until`, always in time, and returns all actions.
fn run(gossip: &mut Gossip, until: Mono) -> Vec<GossipAction> {
    let mut done = acts(gossip);
    while let Some(at) = gossip.poll_timeout().filter(|&at| at <= until) {
        gossip.tick(at);
        check(gossip);
        done.extend(acts(gossip));
    }
    done
}

/// Calls `tick` until the first ping. Returns its time, its target and its sequence number.
fn first_ping(gossip: &mut Gossip) -> (Mono, NodeId, u32) {
    loop {
        let at = gossip.poll_timeout().unwrap();
        gossip.tick(at);
        for (_, datagram) in sent(&acts(gossip)) {
            if let GossipBody::Ping { seq, target, .. } = datagram.body {
                return (at, target, seq);
            }
        }
    }
}

fn receive(
    gossip: &mut Gossip,
    from: u32,
    body: GossipBody,
    updates: &[Update],
    now: Mono,
) -> Vec<GossipAction> {
    gossip.handle(address(from), &datagram(header(from, 1), body, updates), now);
    check(gossip);
    acts(gossip)
}

/// The header of a member that has refuted so many claims.
fn refuted(number: u32, incarnation: u32) -> GossipHeader {
    GossipHeader {
        sender: update(number, 1, incarnation, MemberStatus::Alive),
        ..header(number, 1)
    }
}

fn incarnation(gossip: &Gossip) -> u32 {
    gossip.me().update.incarnation
}

#[test]
fn a_node_without_members_and_join_addresses_waits_for_nothing() {
    let mut gossip = started(1, 1, 1);
    gossip.tick(Mono(0));
    assert_eq!(gossip.poll_timeout(), None);
    assert_eq!(gossip.poll(), None);
}

#[test]
fn claims_about_this_node_are_refuted_with_a_higher_incarnation() {
    for (claim, after) in [
        ((1, 0, MemberStatus::Alive), 0),
        ((1, 0, MemberStatus::Suspect), 1),
        ((1, 0, MemberStatus::Dead), 1),
        ((1, 0, MemberStatus::Left), 1),
        ((1, 5, MemberStatus::Alive), 6),
        ((1, 5, MemberStatus::Dead), 6),
        ((0, 9, MemberStatus::Dead), 0),
        ((2, 0, MemberStatus::Dead), 0),
    ] {
        let mut gossip = among(5, Mono(0));
        let (boot, at, state) = claim;
        let ping = GossipBody::Ping { seq: 1, target: id(1), origin: id(2) };
        let acts = receive(&mut gossip, 2, ping, &[update(1, boot, at, state)], Mono(0));
        assert_eq!(incarnation(&gossip), after, "{claim:?}");
        let answer = &sent(&acts)[0].1;
        assert_eq!(
            answer.header.sender,
            update(1, 1, after, MemberStatus::Alive),
            "announced at once"
        );
        let is_spread = answer.updates.iter().any(|update| update.node == id(1));
        assert_eq!(is_spread, after > 0, "{claim:?}");
    }
}

#[test]
fn a_later_start_of_this_node_is_reported_once_and_not_refuted() {
    let mut gossip = among(3, Mono(0));
    let rumors = gossip.updates.len();
    for (boot, is_reported) in [(2, true), (2, false), (3, true), (1, false), (2, false)] {
        let acts = receive(
            &mut gossip,
            2,
            GossipBody::Updates,
            &[update(1, boot, 0, MemberStatus::Alive)],
            Mono(0),
        );
        let wanted =
            if is_reported { vec![MembershipEvent::DuplicateNode(Boot(boot))] } else { vec![] };
        assert_eq!(reports(&acts), wanted, "boot {boot}");
    }
    assert_eq!(gossip.me().update, update(1, 1, 0, MemberStatus::Alive));
    // The other one itself, and an echo of my own updates.
    gossip.handle(address(9), &datagram(header(1, 4), GossipBody::Updates, &[]), Mono(0));
    gossip.handle(address(9), &datagram(header(1, 1), GossipBody::Updates, &[]), Mono(0));
    assert_eq!(reports(&acts(&mut gossip)), [MembershipEvent::DuplicateNode(Boot(4))]);
    assert_eq!(gossip.updates.len(), rumors, "nothing was refuted");
}

#[test]
fn the_end_of_the_incarnations_is_reported_once() {
    let mut gossip = among(3, Mono(0));
    for events in [vec![MembershipEvent::CannotRefute], vec![]] {
        let worst = update(1, 1, INCARNATION_MAX, MemberStatus::Dead);
        assert_eq!(
            reports(&receive(&mut gossip, 2, GossipBody::Updates, &[worst], Mono(0))),
            events
        );
    }
}

/// How often `target` was pinged, and how many others were asked to ping it.
fn pings(acts: &[GossipAction], target: NodeId) -> (usize, usize) {
    let sent = sent(acts);
    let count =
        |is_one: &dyn Fn(&GossipBody) -> bool| sent.iter().filter(|s| is_one(&s.1.body)).count();
    let direct =
        count(&|body| matches!(body, GossipBody::Ping { target: of, .. } if *of == target));
    let indirect =
        count(&|body| matches!(body, GossipBody::PingRequest { target: of, .. } if *of == target));
    let to_itself = |(to, sent): &(SocketAddr, Datagram)| {
        let for_it =
            matches!(sent.body, GossipBody::PingRequest { target: of, .. } if of == target);
        for_it && *to == address(target.get())
    };
    assert!(!sent.iter().any(to_itself), "nobody is asked to ping itself");
    (direct, indirect)
}

#[test]
fn a_silent_member_is_pinged_by_others_then_suspected_then_dead() {
    let mut gossip = among(10, Mono(0));
    let (at, target, _) = first_ping(&mut gossip);
    for (until, wanted) in
        [(249, (0, 0)), (250, (1, 0)), (500, (1, 3)), (750, (1, 3)), (999, (0, 0))]
    {
        assert_eq!(pings(&run(&mut gossip, at + ms(until)), target), wanted, "{until} ms");
    }
    assert_eq!(state_of(&gossip, target.get()), Some(MemberStatus::Alive));
    let events = reports(&run(&mut gossip, at + ms(1_000)));
    assert!(events.contains(&is_now(target.get(), 1, MemberStatus::Suspect)));
    // Ten nodes: four seconds, whatever else is suspected meanwhile, and at the end it is asked.
    run(&mut gossip, at + ms(3_999));
    gossip.updates = PendingUpdates::default();
    let last_asked = run(&mut gossip, at + ms(4_999));
    assert_eq!(pings(&last_asked, target), (4, 6));
    let suspicion = update(target.get(), 1, 0, MemberStatus::Suspect);
    let is_question = |body: &GossipBody| match body {
        GossipBody::Ping { target: of, .. } | GossipBody::PingRequest { target: of, .. } => {
            *of == target
        }
        GossipBody::Ack { .. }
        | GossipBody::Query(_)
        | GossipBody::Descriptions(_)
        | GossipBody::Updates => false,
    };
    for (_, question) in sent(&last_asked).iter().filter(|sent| is_question(&sent.1.body)) {
        assert!(question.updates.contains(&suspicion), "{question:?}");
    }
    assert!(!reports(&last_asked).contains(&is_now(target.get(), 1, MemberStatus::Dead)));
    let events = reports(&run(&mut gossip, at + ms(5_000)));
    assert!(events.contains(&is_now(target.get(), 1, MemberStatus::Dead)));
}

#[test]
fn the_neighbour_is_the_next_live_number_in_the_ring() {
    let mut gossip = among(5, Mono(0));
    for (changed, state, of_1, of_3, of_5) in [
        (9, MemberStatus::Alive, 2, 4, 2),
        (2, MemberStatus::Suspect, 3, 4, 3),
        (3, MemberStatus::Dead, 4, 4, 4),
        (5, MemberStatus::Left, 4, 4, 4),
    ] {
        receive(&mut gossip, 4, GossipBody::Updates, &[update(changed, 1, 0, state)], Mono(0));
        let neighbours = [1, 3, 5].map(|number| gossip.members.neighbour_of(id(number)));
        assert_eq!(neighbours, [of_1, of_3, of_5].map(|number| Some(id(number))), "{changed}");
    }
    let mut gossip = among(40, Mono(0));
    let mut pinged = 0;
    for second in 1..=10 {
        pinged += pings(&run(&mut gossip, Mono(0) + ms(1_000 * second)), id(2)).0;
        gossip.handle(
            address(2),
            &datagram(refuted(2, second as u32), GossipBody::Updates, &[]),
            Mono(0),
        );
        let ack = GossipBody::Ack { seq: gossip.seq, subject: id(2), origin: id(1) };
        receive(&mut gossip, 2, ack, &[], Mono(0) + ms(1_000 * second));
    }
    assert!(pinged >= 10, "in every period: {pinged}");
}

#[test]
fn an_ack_counts_from_the_target_or_a_helper_and_for_this_probe_only() {
    for (from, of_seq, of_subject, counts) in [
        ("target", 0, "target", true),
        ("helper", 0, "target", true),
        ("stranger", 0, "target", false),
        ("target", 1, "target", false),
        ("helper", 0, "helper", false),
    ] {
        let mut gossip = among(10, Mono(0));
        let (at, target, seq) = first_ping(&mut gossip);
        let asked = sent(&run(&mut gossip, at + ms(500)));
        let body = GossipBody::PingRequest { seq, target };
        let is_asked = |n: &u32| asked.iter().any(|a| a.0 == address(*n) && a.1.body == body);
        // The neighbour is probed itself.
        let (helpers, others): (Vec<u32>, Vec<u32>) = (3..=10).partition(is_asked);
        let stranger = others.into_iter().find(|n| id(*n) != target).unwrap();
        let who = |name| match name {
            "target" => target.get(),
            "helper" => helpers[0],
            _ => stranger,
        };
        let ack =
            GossipBody::Ack { seq: seq + of_seq, subject: id(who(of_subject)), origin: id(1) };
        receive(&mut gossip, who(from), ack, &[], at + ms(600));
        run(&mut gossip, at + ms(1_000));
        let state = if counts { MemberStatus::Alive } else { MemberStatus::Suspect };
        assert_eq!(state_of(&gossip, target.get()), Some(state), "{from} {of_subject}");
    }
}

#[test]
fn a_helper_pings_the_target_and_forwards_the_ack() {
    let mut gossip = among(5, Mono(0));
    let ping_for = GossipBody::PingRequest { seq: 7, target: id(3) };
    let acts = receive(&mut gossip, 2, ping_for, &[], Mono(0));
    let (to, ping) = &sent(&acts)[0];
    assert_eq!(
        (*to, &ping.body),
        (address(3), &GossipBody::Ping { seq: 7, target: id(3), origin: id(2) })
    );
    let ack = GossipBody::Ack { seq: 7, subject: id(3), origin: id(2) };
    let acts = receive(&mut gossip, 3, ack.clone(), &[], Mono(0));
    assert_eq!((sent(&acts)[0].0, &sent(&acts)[0].1.body), (address(2), &ack));
    // What is known of it goes with the answer, and with the question before that.
    receive(&mut gossip, 4, GossipBody::Updates, &[update(3, 1, 2, MemberStatus::Alive)], Mono(0));
    gossip.updates = PendingUpdates::default();
    let acts =
        receive(&mut gossip, 3, ack.clone(), &[update(3, 1, 1, MemberStatus::Suspect)], Mono(0));
    assert_eq!(sent(&acts)[0].1.updates[0], update(3, 1, 2, MemberStatus::Alive));
    // Nobody speaks for a third one, and nothing goes to a stranger.
    assert!(sent(&receive(&mut gossip, 4, ack, &[], Mono(0))).is_empty());
    let ack = GossipBody::Ack { seq: 7, subject: id(3), origin: id(99) };
    assert!(sent(&receive(&mut gossip, 3, ack, &[], Mono(0))).is_empty());
}

#[test]
fn a_ping_request_for_a_member_that_has_left_is_answered_with_that() {
    for (state, is_answered) in
        [(MemberStatus::Suspect, false), (MemberStatus::Dead, false), (MemberStatus::Left, true)]
    {
        let mut gossip = among(5, Mono(0));
        let known = update(3, 1, 0, state);
        receive(&mut gossip, 4, GossipBody::Updates, &[known], Mono(0));
        let ping_for = GossipBody::PingRequest { seq: 7, target: id(3) };
        let acts =
            receive(&mut gossip, 2, ping_for, &[update(3, 1, 0, MemberStatus::Suspect)], Mono(0));
        let (to, answer) = &sent(&acts)[0];
        assert_eq!((*to, &answer.updates[0]), (address(if is_answered { 2 } else { 3 }), &known));
        assert_eq!(answer.body == GossipBody::Updates, is_answered, "{state:?}");
    }
}

#[test]
fn updates_are_sent_at_once_and_then_five_times_a_second() {
    let mut gossip = among(30, Mono(0));
    let news = update(30, 1, 0, MemberStatus::Left);
    receive(&mut gossip, 2, GossipBody::Updates, &[news], Mono(0));
    let mut tellings = 0;
    for (until, messages) in [(0, 3), (199, 0), (200, 3), (399, 0), (999, 2)] {
        let sent = sent(&run(&mut gossip, Mono(0) + ms(until)));
        tellings += sent.iter().filter(|(_, sent)| sent.updates.contains(&news)).count();
        let spread = sent.iter().filter(|(_, sent)| sent.body == GossipBody::Updates).count();
        // Pings carry the update, too.
        assert!(
            if until < 400 { spread == messages } else { spread <= messages },
            "{until}: {spread}"
        );
    }
    assert_eq!(tellings, 8, "4 times the digits of 29 nodes");
    assert!(!gossip.timers.is_armed(Timer::Spread), "no news, no waking");
    let mut gossip = among(2, Mono(0));
    let goodbye = GossipHeader { sender: update(2, 1, 0, MemberStatus::Left), ..header(2, 1) };
    gossip.handle(address(2), &datagram(goodbye, GossipBody::Updates, &[]), Mono(0));
    run(&mut gossip, Mono(0) + ms(999));
    let is_armed = gossip.timers.is_armed(Timer::Spread);
    assert_eq!((gossip.updates.len(), is_armed), (1, false), "no receiver, no timer");
}

#[test]
fn a_ping_for_another_node_is_not_answered() {
    let mut gossip = among(3, Mono(0));
    let ping = GossipBody::Ping { seq: 1, target: id(9), origin: id(2) };
    assert!(sent(&receive(&mut gossip, 2, ping, &[], Mono(0))).is_empty());
}

#[test]
fn messages_to_a_suspect_begin_with_the_suspicion() {
    for state in [MemberStatus::Suspect, MemberStatus::Dead, MemberStatus::Left] {
        let mut gossip = among(5, Mono(0));
        let held = update(3, 1, 0, state);
        receive(&mut gossip, 2, GossipBody::Updates, &[held], Mono(0));
        for _ in 0..50 {
            let ping = GossipBody::Ping { seq: 1, target: id(1), origin: id(3) };
            let acts = receive(&mut gossip, 3, ping, &[], Mono(0));
            assert_eq!(sent(&acts)[0].1.updates[0], held);
        }
        gossip.handle(address(3), &datagram(refuted(3, 1), GossipBody::Updates, &[]), Mono(0));
        assert_eq!(state_of(&gossip, 3), Some(MemberStatus::Alive));
        run(&mut gossip, Mono(0));
    }
}

#[test]
fn a_refuted_suspicion_has_no_effect() {
    let mut gossip = among(5, Mono(0));
    receive(
        &mut gossip,
        2,
        GossipBody::Updates,
        &[update(3, 1, 0, MemberStatus::Suspect)],
        Mono(0),
    );
    receive(
        &mut gossip,
        2,
        GossipBody::Updates,
        &[update(3, 1, 1, MemberStatus::Alive)],
        Mono(0) + ms(3_900),
    );
    assert_eq!(state_of(&gossip, 3), Some(MemberStatus::Alive));
    gossip.tick(Mono(0) + ms(4_001));
    assert_eq!(state_of(&gossip, 3), Some(MemberStatus::Alive));
    // The old suspicion again changes nothing.
    receive(
        &mut gossip,
        2,
        GossipBody::Updates,
        &[update(3, 1, 0, MemberStatus::Dead)],
        Mono(0) + ms(4_100),
    );
    assert_eq!(state_of(&gossip, 3), Some(MemberStatus::Alive));
}

#[test]
fn a_member_that_has_left_is_not_dead_and_returns_with_a_new_start() {
    let mut gossip = among(3, Mono(0));
    let mut goodbye = header(3, 1);
    goodbye.sender.state = MemberStatus::Left;
    gossip.handle(address(3), &datagram(goodbye, GossipBody::Updates, &[]), Mono(0));
    assert_eq!(reports(&acts(&mut gossip)), [is_now(3, 1, MemberStatus::Left)]);
    receive(&mut gossip, 2, GossipBody::Updates, &[update(3, 1, 0, MemberStatus::Dead)], Mono(0));
    assert_eq!(state_of(&gossip, 3), Some(MemberStatus::Left));
    let healed = exchanges(&run(&mut gossip, Mono(0) + ms(3_000_000)));
    assert!(healed.iter().filter(|&&to| to == address(2)).count() > 20, "the other one is dead");
    assert!(!healed.contains(&address(3)), "nobody looks for one that has left");
    let acts = receive(
        &mut gossip,
        2,
        GossipBody::Updates,
        &[update(3, 2, 0, MemberStatus::Alive)],
        Mono(0),
    );
    assert_eq!(reports(&acts), [is_now(3, 2, MemberStatus::Alive)]);
    assert!(
        gossip.member(id(3)).unwrap().meta.is_none(),
        "the old description is of the old start"
    );
}

#[test]
fn messages_of_an_old_start_are_answered_with_the_newer_one() {
    let mut gossip = among(5, Mono(0));
    let second = update(3, 2, 0, MemberStatus::Alive);
    receive(&mut gossip, 2, GossipBody::Updates, &[second], Mono(0));
    let before = format!("{:?}", gossip.members().collect::<Vec<_>>());
    receive(&mut gossip, 2, GossipBody::Updates, &[update(3, 1, 99, MemberStatus::Dead)], Mono(0));
    let ping = GossipBody::Ping { seq: 1, target: id(1), origin: id(3) };
    let acts = receive(&mut gossip, 3, ping, &[update(4, 1, 0, MemberStatus::Dead)], Mono(0));
    assert_eq!(format!("{:?}", gossip.members().collect::<Vec<_>>()), before);
    let (_, answer) = &sent(&acts)[0];
    assert_eq!((&answer.body, &answer.updates[..]), (&GossipBody::Updates, &[second][..]));
}

#[test]
fn dead_members_are_removed_after_a_day_and_undescribed_ones_after_a_minute() {
    let mut gossip = among(3, Mono(0));
    let updates = [update(3, 1, 0, MemberStatus::Left), update(8, 1, 0, MemberStatus::Alive)];
    receive(&mut gossip, 2, GossipBody::Updates, &updates, Mono(0));
    receive(&mut gossip, 2, GossipBody::Updates, &[update(9, 1, 0, MemberStatus::Dead)], Mono(0));
    assert_eq!(state_of(&gossip, 9), None, "a dead one is not added");
    let day = 24 * 3_600_000;
    for (at, known) in [(59_999, [3, 8].as_slice()), (60_001, &[3]), (day - 1, &[3]), (day, &[])] {
        gossip.tick(Mono(0) + ms(at));
        let left: Vec<u32> =
            [3, 8, 9].into_iter().filter(|n| state_of(&gossip, *n).is_some()).collect();
        assert_eq!(left, known, "{at} ms");
    }
    let events = reports(&acts(&mut gossip));
    assert!(
        events.contains(&MembershipEvent::Removed(id(3)))
            && !events.contains(&MembershipEvent::Removed(id(8)))
    );
}

#[test]
fn a_suspended_node_declares_nobody_dead() {
    let mut gossip = among(10, Mono(0));
    let (at, target, _) = first_ping(&mut gossip);
    receive(&mut gossip, 2, GossipBody::Updates, &[update(9, 1, 0, MemberStatus::Suspect)], at);
    gossip.tick(at + ms(60_000));
    let states: Vec<Option<MemberStatus>> =
        [target.get(), 9].map(|n| state_of(&gossip, n)).to_vec();
    assert!(!states.contains(&Some(MemberStatus::Dead)));
    let woken = at + ms(60_000);
    run(&mut gossip, woken + ms(900));
    assert_ne!(state_of(&gossip, 9), Some(MemberStatus::Dead));
    run(&mut gossip, woken + ms(5_000));
    assert_eq!(state_of(&gossip, 9), Some(MemberStatus::Dead), "but not for ever");
}

#[test]
fn a_leaving_node_announces_that_to_a_few_members() {
    let mut gossip = among(10, Mono(0));
    gossip.leave(Mono(0));
    let done = run(&mut gossip, Mono(0) + ms(600_000));
    let datagrams = sent(&done);
    assert_eq!(datagrams.len(), 9);
    assert!(datagrams.iter().all(|(_, sent)| sent.header.sender.state == MemberStatus::Left));
    assert_eq!(reports(&done), [MembershipEvent::LeaveAnnounced]);
    let ping = GossipBody::Ping { seq: 1, target: id(1), origin: id(2) };
    let answer =
        &sent(&receive(&mut gossip, 2, ping, &[update(1, 1, 0, MemberStatus::Dead)], Mono(0)))[0].1;
    assert_eq!(answer.header.sender, update(1, 1, 0, MemberStatus::Left));
    assert_eq!(gossip.poll_timeout(), None);
    let mut alone = started(1, 1, 1);
    alone.leave(Mono(0));
    assert_eq!(reports(&run(&mut alone, Mono(0))), [MembershipEvent::LeaveAnnounced]);
}

#[test]
fn a_new_member_is_reported_when_its_description_has_arrived() {
    let mut gossip = among(3, Mono(0));
    let newcomer = update(7, 4, 0, MemberStatus::Alive);
    assert_eq!(reports(&receive(&mut gossip, 2, GossipBody::Updates, &[newcomer], Mono(0))), []);
    let is_question =
        |(_, sent): &(SocketAddr, Datagram)| matches!(sent.body, GossipBody::Query(_));
    let asked = sent(&run(&mut gossip, Mono(0))).into_iter().find(is_question).unwrap();
    assert_eq!(asked.0, address(2), "the source of the update is asked first");
    assert_eq!(asked.1.body, GossipBody::Query(vec![id(7)]));
    for (description, is_taken) in [
        (description(7, 3, 1), false),
        (description(8, 4, 1), false),
        (description(7, 4, 1), true),
        (description(7, 4, 1), false),
    ] {
        let acts =
            receive(&mut gossip, 2, GossipBody::Descriptions(vec![description]), &[], Mono(0));
        let wanted = [is_now(7, 4, MemberStatus::Alive), MembershipEvent::Described(id(7))];
        assert_eq!(reports(&acts), if is_taken { &wanted[..] } else { &[] });
    }
}

#[test]
fn a_query_is_answered_with_the_descriptions_that_fit() {
    let mut gossip = among(30, Mono(0));
    let ask = GossipBody::Query((1..=30).map(id).collect());
    let acts = receive(&mut gossip, 2, ask, &[], Mono(0));
    let GossipBody::Descriptions(descriptions) = &sent(&acts)[0].1.body else { panic!("{acts:?}") };
    assert!(descriptions.len() > 10 && descriptions[0] == description(1, 1, 1));
    assert!(
        sent(&receive(&mut gossip, 2, GossipBody::Query(vec![id(99)]), &[], Mono(0))).is_empty()
    );
}

/// Somebody claims that the description of this node has changed, and that another node leads.
#[test]
fn versions_and_leaders_in_messages_are_ignored() {
    let mut gossip = among(3, Mono(0));
    let claim = Update { version: 9, ..update(1, 1, 0, MemberStatus::Alive) };
    let other = Update { version: 9, ..update(3, 1, 1, MemberStatus::Alive) };
    let leader = Some((Epoch(5), id(3)));
    let bytes =
        datagram(GossipHeader { leader, ..header(2, 1) }, GossipBody::Updates, &[claim, other]);
    gossip.handle(address(2), &bytes, Mono(0));
    assert_eq!(gossip.me().update, update(1, 1, 0, MemberStatus::Alive));
    assert!(!gossip.members.has_undescribed(), "the description is still the one of this start");
    let ping = GossipBody::Ping { seq: 1, target: id(1), origin: id(2) };
    let answer = &sent(&receive(&mut gossip, 2, ping, &[], Mono(0)))[0].1;
    assert_eq!(answer.header.leader, None);
    assert_eq!(answer.updates, [update(3, 1, 1, MemberStatus::Alive)]);
}

#[test]
fn a_node_without_a_cluster_never_merges_two_clusters() {
    let of = |cluster: u64, number: u32| GossipHeader {
        cluster: ClusterId(cluster),
        ..header(number, 1)
    };
    // (own cluster, clusters of those who speak, which of the members 12, 13, … are known after)
    for (own, speakers, known) in [
        (7, vec![8], vec![]),
        (7, vec![7], vec![2, 12]),
        (7, vec![0], vec![2]),
        (0, vec![0], vec![2, 12]),
        (0, vec![7], vec![2, 12]),
        (0, vec![7, 8, 0], vec![2, 4, 12, 14]),
        (0, vec![0, 8, 7], vec![2, 3, 12, 13]),
    ] {
        let me = LocalMember {
            node: id(1),
            boot: Boot(1),
            meta: Meta { cluster: ClusterId(own), ..meta(1) },
        };
        let mut gossip = Gossip::new(me, 1).unwrap();
        for (number, &cluster) in (2..).zip(&speakers) {
            let updates = [update(10 + number, 1, 0, MemberStatus::Alive)];
            gossip.handle(
                address(number),
                &datagram(of(cluster, number), GossipBody::Updates, &updates),
                Mono(0),
            );
        }
        let after: Vec<u32> = gossip.members().map(|view| view.update.node.get()).collect();
        assert_eq!(after, known, "{own} hears {speakers:?}");
    }
}

#[test]
fn a_foreign_message_is_reported_once_an_hour() {
    let mut gossip = among(3, Mono(0));
    let foreign = GossipHeader { cluster: ClusterId(8), ..header(9, 1) };
    for (at, is_reported) in [(0, true), (1, false), (3_599_999, false), (3_600_000, true)] {
        gossip.handle(address(9), &datagram(foreign, GossipBody::Updates, &[]), Mono(0) + ms(at));
        let wanted = if is_reported {
            vec![MembershipEvent::Foreign(ClusterId(8), address(9))]
        } else {
            vec![]
        };
        assert_eq!(reports(&acts(&mut gossip)), wanted, "{at} ms");
    }
}

#[test]
fn a_list_is_answered_with_the_missing_descriptions() {
    let mut gossip = among(5, Mono(0));
    let held =
        |number, version| (Update { version, ..update(number, 1, 0, MemberStatus::Alive) }, None);
    let entries = vec![held(2, 1), held(3, 1), held(4, 0)];
    let ask = List { header: header(2, 1), is_answer: false, entries }.encode();
    let answer = gossip.list_requested(address(2), &ask, Mono(0)).unwrap();
    let List { is_answer, entries, .. } = List::decode(&answer).unwrap();
    assert!(is_answer);
    let described: Vec<u32> = entries
        .iter()
        .filter_map(|(_, description)| description.as_ref())
        .map(|description| description.node.get())
        .collect();
    assert_eq!(described, [1, 4, 5]);
    assert_eq!(entries.len(), 5);
    assert_eq!(
        gossip.list_requested(address(2), &answer, Mono(0)),
        None,
        "an answer is no question"
    );
}

/// If it has crashed before it described itself, nobody probes it. Nodes that sent it to each other
/// would never forget it.
#[test]
fn a_list_leaves_out_a_live_member_without_a_description() {
    for (state, wanted) in [
        (MemberStatus::Alive, &[1, 2, 3][..]),
        (MemberStatus::Suspect, &[1, 2, 3]),
        (MemberStatus::Dead, &[1, 2, 3, 8]),
    ] {
        let mut gossip = among(3, Mono(0));
        let updates = [update(8, 1, 0, MemberStatus::Alive), update(8, 1, 0, state)];
        receive(&mut gossip, 2, GossipBody::Updates, &updates, Mono(0));
        assert_eq!(state_of(&gossip, 8), Some(state));
        let answer = gossip.list_requested(address(2), &list(2, 2..=3, false), Mono(0)).unwrap();
        let entries = List::decode(&answer).unwrap().entries;
        let listed = Vec::from_iter(entries.iter().map(|(update, _)| update.node.get()));
        assert_eq!(listed, wanted, "{state:?}");
    }
}

#[test]
fn a_dead_member_in_a_list_is_only_suspected() {
    let dead = update(3, 1, 0, MemberStatus::Dead);
    let mut gossip = among(5, Mono(0));
    let list = List { header: header(2, 1), is_answer: true, entries: vec![(dead, None)] }.encode();
    gossip.list_answered(address(2), &list, Mono(0));
    assert_eq!(state_of(&gossip, 3), Some(MemberStatus::Suspect));
    receive(&mut gossip, 2, GossipBody::Updates, &[dead], Mono(0));
    assert_eq!(state_of(&gossip, 3), Some(MemberStatus::Dead));
}

#[test]
fn lists_are_exchanged_with_live_and_dead_members_and_join_addresses() {
    let mut gossip = among(5, Mono(0));
    gossip.set_join(vec![address(2), address(77)], Mono(0));
    receive(&mut gossip, 2, GossipBody::Updates, &[update(5, 1, 0, MemberStatus::Dead)], Mono(0));
    // All others are kept alive, or the suspicions would get in the way.
    let mut with = Vec::new();
    for second in 0..120 {
        for number in 2..=4 {
            let bytes = datagram(refuted(number, second + 1), GossipBody::Updates, &[]);
            gossip.handle(address(number), &bytes, Mono(0) + ms(1_000 * u64::from(second)));
        }
        with.extend(exchanges(&run(&mut gossip, Mono(0) + ms(1_000 * u64::from(second) + 999))));
    }
    let count = |number: u32| with.iter().filter(|&&to| to == address(number)).count();
    assert_eq!((count(5), count(77)), (2, 2));
    assert_eq!(count(2) + count(3) + count(4), 4, "one in 30 seconds");
}

#[test]
fn a_node_without_members_tries_the_join_addresses_in_turn() {
    let mut gossip = started(1, 1, 1);
    gossip.set_join(vec![address(2), address(1), address(3)], Mono(0));
    let done = run(&mut gossip, Mono(0) + ms(15_000));
    let with = exchanges(&done);
    assert_eq!(with.len(), 16, "at once, and every second");
    assert!(!with.contains(&address(1)), "not with oneself");
    assert!(with.contains(&address(2)) && with.contains(&address(3)));
}

#[test]
fn bytes_that_are_no_message_are_ignored() {
    let mut gossip = among(3, Mono(0));
    let before = format!("{gossip:?}");
    gossip.handle(address(2), b"hello", Mono(0));
    gossip.list_answered(address(2), b"hello", Mono(0));
    assert_eq!(gossip.list_requested(address(2), &[], Mono(0)), None);
    assert_eq!(format!("{gossip:?}"), before);
}
