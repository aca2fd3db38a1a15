//! Tests of fires that wait for reachable nodes.

use bellwether_base::ident::comparisons::counted;
use bellwether_base::ident::{ClusterId, RunId};
use bellwether_job::RunOn;

use super::*;
use crate::store::{
    Claim, Condition, Ending, FinalState, Finished, Impairment, Inputs, Reason, SCHEMA, Servers,
    Skip,
};

fn node(number: u32) -> NodeId {
    NodeId::new(number).unwrap()
}

/// A leader since time 0 with this number of unreachable nodes and the job `spec`.
fn leadership(nodes: u32, spec: &Spec) -> (Office, JobId) {
    let mut leader = Office::default();
    for number in 1..=nodes {
        leader.register(number);
        leader.away.insert(node(number));
    }
    let id = leader.put(spec, 0);
    leader.lead(0);
    (leader, id)
}

fn on(run_on: RunOn, schedule: &str) -> Spec {
    Spec { run_on, ..spec(schedule) }
}

#[test]
fn reachable_nodes_are_chosen_and_missing_nodes_are_counted() {
    let tagged = |count: &str| {
        let mut tagged = on(RunOn::All, "@yearly");
        tagged.tags.insert("role".into(), count.into());
        tagged
    };
    let count = |count| on(RunOn::Count(count), "@yearly");
    // The job, the reachable nodes of five, the number of chosen nodes, and the number of missing
    // nodes.
    for (spec, there, chosen, missing) in [
        (on(RunOn::Any, "@yearly"), &[][..], 0, 1),
        (on(RunOn::Any, "@yearly"), &[3], 1, 0),
        (on(RunOn::Any, "@yearly"), &[1, 2, 3, 4, 5], 1, 0),
        (count(3), &[2], 1, 2),
        (count(3), &[2, 4, 5], 3, 0),
        (count(3), &[1, 2, 4, 5], 3, 0),
        // A fire does not wait for more nodes than there are.
        (count(9), &[2, 4], 2, 3),
        (count(9), &[1, 2, 3, 4, 5], 5, 0),
        (tagged("web:2"), &[4], 1, 1),
        (tagged("web:2"), &[4, 5], 2, 0),
        (tagged("db:2"), &[4, 5], 0, 0),
        (on(RunOn::All, "@yearly"), &[], 5, 0),
        (tagged("web"), &[1], 5, 0),
        (tagged("db"), &[1], 0, 0),
    ] {
        let (leader, id) = leadership(5, &spec);
        let there: BTreeSet<NodeId> = there.iter().copied().map(node).collect();
        let mut all = BTreeSet::new();
        for salt in 0..50 {
            let is_reachable = |node| there.contains(&node);
            let choice = choose_targets(&leader.state, &spec, id, salt, &is_reachable);
            let what = format!("{:?} {:?} of {there:?}", spec.run_on, spec.tags);
            assert_eq!((choice.targets.len(), choice.missing), (chosen, missing), "{what}");
            assert!(choice.targets.is_sorted(), "{what}");
            all.extend(choice.targets);
        }
        if !spec.runs_on_each() && chosen > 0 {
            assert_eq!(
                all, there,
                "every reachable node is chosen for some salt, and no other node"
            );
        }
    }
}

#[test]
fn a_fire_waits_for_its_nodes_until_its_deadline() {
    let short = Spec { start_deadline: Duration::from_secs(4), ..on(RunOn::Any, "@every 20s") };
    let pair = on(RunOn::Count(2), "@every 100s");
    let quick = Spec { start_deadline: Duration::from_secs(4), ..pair.clone() };
    let each = spec("@every 20s");
    type Moment = (i64, &'static [u32], &'static str);
    // A job on three nodes. Each moment has a time, the nodes that become reachable, and the
    // decision.
    let rows: [(&str, Spec, &[Moment]); 10] = [
        (
            "one node becomes reachable",
            on(RunOn::Any, "@every 100s"),
            &[(100, &[], ""), (103, &[2], "c100")],
        ),
        (
            "one node is reachable",
            on(RunOn::Any, "@every 100s"),
            &[(1, &[2], ""), (100, &[], "c100")],
        ),
        (
            "no node is reachable",
            on(RunOn::Any, "@every 100s"),
            &[(100, &[], ""), (159, &[], ""), (160, &[], "a100-100(1)")],
        ),
        ("two nodes become reachable", pair.clone(), &[(100, &[1], ""), (104, &[2], "c100")]),
        ("one of two nodes", pair.clone(), &[(100, &[1], ""), (109, &[], ""), (110, &[], "c100")]),
        ("one of two nodes, late", pair, &[(100, &[], ""), (110, &[], ""), (120, &[3], "c100")]),
        (
            "one of two nodes, short deadline",
            quick,
            &[(100, &[1], ""), (103, &[], ""), (104, &[], "c100")],
        ),
        (
            "further due times during the wait, of which the newest is caught up",
            on(RunOn::Any, "@every 20s"),
            &[(20, &[], ""), (80, &[], "a20-20(1)"), (81, &[2], "a40-40(1) a60-60(1) c80")],
        ),
        (
            "further due times during the wait, of which all are caught up",
            Spec { catchup: Catchup::All, ..on(RunOn::Any, "@every 20s") },
            &[(20, &[], ""), (79, &[], ""), (80, &[], "a20-20(1)"), (81, &[2], "c40 c60 c80")],
        ),
        ("all nodes", each, &[(20, &[], "c20")]),
    ];
    for (what, spec, moments) in rows {
        let (mut leader, _) = leadership(3, &spec);
        for &(now, come, decisions) in moments {
            for &number in come {
                leader.away.remove(&node(number));
                leader.scheduler.node_came(at(now));
            }
            assert_eq!(leader.fire(now), decisions, "{what} at {now}");
            assert_eq!(leader.fire(now), "", "{what} at {now}, second poll");
            let next = leader.scheduler.next_alarm().expect("there is a next due time");
            assert!(
                next > at(now).wall.second(),
                "{what}: the next alarm at {now} is in the future"
            );
        }
    }
    // Nodes need time to connect to a new leader.
    let (mut leader, _) = leadership(3, &short);
    leader.lead(25);
    assert_eq!(leader.fire(25), "");
    assert_eq!(leader.fire(34), "");
    assert_eq!(leader.fire(35), "a20-20(1)");
}

#[test]
fn a_new_leader_claims_the_due_times_that_waited_for_a_node_until_their_deadline() {
    for (now, wanted) in [(100, "s20-20(1) u40 u60 u80 c100"), (101, "s20-40(2) u60 u80 u100")] {
        let (mut leader, _) = leadership(1, &on(RunOn::Any, "@every 20s"));
        let condition = Condition { cause: Impairment::NoResponse, since: at(10).wall };
        leader.apply(Record::Condition { node: node(1), condition: Some(condition) }, at(10));
        leader.away.clear();
        leader.lead(now);
        assert_eq!(leader.fire(now), wanted, "at {now}");
    }
}

/// A new connection leads to another try, but a thousand connections in one second lead to only
/// one.
#[test]
fn many_new_connections_cause_only_one_new_try() {
    let mut missing = on(RunOn::Count(3), "@every 100s");
    missing.start_deadline = Duration::from_mins(10);
    let (mut leader, _) = leadership(3, &missing);
    assert_eq!(leader.fire(100), "");
    let looks = Cell::new(0);
    let is_reachable = |_| {
        looks.set(looks.get() + 1);
        false
    };
    for _ in 0..1_000 {
        leader.scheduler.node_came(at(101));
        leader.scheduler.poll(&leader.state, &leader.unapplied, &is_reachable, None, at(101));
    }
    assert_eq!(looks.get(), 3, "each node is checked once");
    assert_eq!(leader.scheduler.next_alarm(), Some(at(102).wall.second()));
}

/// Lets a run of `job` succeed at this second.
fn succeed(leader: &mut Office, job: JobId, second: i64) {
    let claim = Claim {
        job,
        version: leader.state.job(job).unwrap().version,
        due: None,
        clock_era: leader.state.clock_era(),
        trigger: FireTrigger::Manual,
        targets: vec![node(1)],
        parent: None,
        inputs: Inputs::default(),
    };
    let StateChange::Claimed(_, group) = leader.apply(Record::Claim(claim), at(second)) else {
        panic!("the parent job is not claimed")
    };
    let run = RunId { group, node: node(1), attempt: 1 };
    let ending = Ending::decided(FinalState::Succeeded, Reason::JobDeleted, at(second).wall);
    let ending = Ending { reason: None, ..ending };
    leader.apply(Record::Finished(Finished { run, ending, tail: Vec::new() }), at(second));
}

/// Each poll looked at all fires that waited.
#[test]
fn the_work_of_a_poll_does_not_depend_on_the_number_of_waiting_children() {
    let work = |children: u32| {
        let parent = Spec { name: "parent".into(), ..spec("@manually") };
        let (mut leader, parent) = leadership(1, &parent);
        for number in 0..children {
            let name = format!("child{number}");
            let parent_job = "parent".into();
            leader.put(&Spec { name, parent_job, ..on(RunOn::Any, "") }, 0);
        }
        succeed(&mut leader, parent, 100);
        let Office { state, unapplied, scheduler, .. } = &mut leader;
        let mut poll = || scheduler.poll(state, unapplied, &|_| false, None, at(101));
        (0..children).step_by(JOBS_PER_POLL).for_each(|_| assert_eq!(poll(), []));
        counted(poll).1
    };
    let few = work(300);
    let many = work(2_400);
    assert!(many < 2 * few + 10, "{few} comparisons beside 300 fires, {many} beside 2,400");
}

/// The wait of a fire after a parent job begins when the leader first checks the fire.
#[test]
fn a_child_job_waits_for_its_nodes_too() {
    for (comes, decisions) in [(Some(155), "claim"), (None, "skip")] {
        let (mut leader, parent) =
            leadership(1, &Spec { name: "parent".into(), ..spec("@manually") });
        let child = Spec { parent_job: "parent".into(), ..on(RunOn::Any, "") };
        leader.put(&child, 0);
        for end in [100, 130] {
            succeed(&mut leader, parent, end);
            let Office { state, unapplied, scheduler, .. } = &mut leader;
            assert_eq!(scheduler.poll(state, unapplied, &|_| false, None, at(end)), [], "at {end}");
        }
        let mut decided = Vec::new();
        for now in 131..200 {
            if comes == Some(now) {
                leader.scheduler.node_came(at(now));
            }
            let is_reachable = |_| comes.is_some_and(|comes| comes <= now);
            let Office { state, unapplied, scheduler, .. } = &mut leader;
            for record in scheduler.poll(state, unapplied, &is_reachable, None, at(now)) {
                let what = if matches!(record, Record::Claim(_)) { "claim" } else { "skip" };
                decided.push((now, what));
                leader.apply(record, at(now));
            }
        }
        let times = if comes.is_some() { [155, 155] } else { [161, 191] };
        assert_eq!(decided, times.map(|now| (now, decisions)));
    }
}

/// An edit of a waiting job moves the time up to which its due times are decided. The waiting due
/// time must not be lost.
#[test]
fn a_change_of_the_job_ends_the_wait() {
    for (there, settled) in [(&[2][..], "c100"), (&[], "c100")] {
        let (mut leader, id) = leadership(3, &on(RunOn::Count(2), "@every 100s"));
        assert_eq!(leader.fire(100), "");
        let is_reachable = |node: NodeId| there.contains(&node.get());
        let decision = leader.scheduler.settle(&leader.state, id, &is_reachable, at(101));
        let decisions: Vec<String> = decision.records.iter().map(show).collect();
        assert_eq!(decisions.join(" "), settled);
        let Record::Claim(claim) = &decision.records[0] else {
            panic!("the first record is not a claim")
        };
        let count = if there.is_empty() { 2 } else { 1 };
        assert_eq!(
            claim.targets.len(),
            count,
            "the reachable nodes, or else nodes that may still connect"
        );
    }
}

#[test]
fn a_due_time_that_a_wrong_clock_has_missed_too_is_caught_up_once() {
    let spec = Spec { catchup: Catchup::All, ..on(RunOn::Any, "0 * * * *") };
    let (mut leader, job) = leadership(1, &spec);
    let member = leader.state.member(node(1)).unwrap().clone();
    leader.apply(Record::Node(Member { schema: SCHEMA, ..member }), at(0));
    leader.apply(Record::Config(Servers::of(ClusterId(1), vec![node(1)])), at(0));
    let due = Second(BEGIN + 3_600);
    for (clock_era, reason) in [(0, SkipReason::Unreachable), (1, SkipReason::Drained)] {
        if clock_era == 1 {
            leader.apply(Record::ClockCorrected { to: Second(BEGIN) }, at(0));
        }
        let after = leader.state.job(job).unwrap().decided_until;
        let skip = Skip {
            job,
            clock_era,
            after,
            until: due,
            first: due,
            count: 1,
            more: false,
            reason,
            parent: None,
            node: None,
        };
        leader.apply(Record::Skip(skip), at(3_660));
    }
    let job = leader.state.job(job).unwrap();
    assert_eq!(job.skips().count(), 2);
    let past = PastTimes { state: &leader.state, zones: &Utc };
    let awaited = awaited_catchups(past, &leader.scheduler, job, &spec, &|_| false, at(3_700).wall);
    assert_eq!(awaited.len(), 1);
}

#[test]
fn a_manual_run_after_a_jump_of_the_clock_decides_no_due_time() {
    // The history limit, and the time from which the clock was corrected to 100.
    for (keep, wrong) in [(0, 200), (10, 200), (10, 90_000)] {
        let (mut leader, job) = leadership(1, &on(RunOn::Any, "@every 100s"));
        leader.away.clear();
        let member = leader.state.member(node(1)).unwrap().clone();
        leader.apply(Record::Node(Member { schema: SCHEMA, ..member }), at(0));
        leader.apply(Record::Config(Servers::of(ClusterId(1), vec![node(1)])), at(0));
        let Record::JobPut(mut put) = leader.anchored(job, 0) else { unreachable!() };
        put.facts.keep = keep;
        put.mark = Some(Second(BEGIN + wrong));
        leader.apply(Record::JobPut(put), at(wrong));
        leader.apply(Record::ClockCorrected { to: Second(BEGIN + 100) }, at(100));
        leader.lead(100);
        assert_eq!(leader.fire(200), "c200");
        succeed(&mut leader, job, 1_050);
        leader.lead(1_060);
        assert_eq!(leader.fire(1_060), "s300-900(7) u1000", "keep {keep}, from {wrong}");
    }
}
