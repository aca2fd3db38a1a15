//! When a leader orders runs that were queued, and what it does for those that replace others.

use bellwether_base::ident::ClusterId;
use bellwether_job::callback::Endpoint;

use super::*;
use crate::store::{Condition, Impairment, Inputs, Servers};

impl Leader {
    /// Applies a record at this second, and returns the tasks of the leader.
    fn take(&mut self, record: Record, second: i64) -> String {
        let change = apply(&mut self.state, record, at(second));
        self.dispatch.update(&self.state, &Scheduler::default(), &change, at(second));
        polled(&mut self.dispatch)
    }

    /// Claims another fire. The tasks must be `says`.
    fn claim(&mut self, due: i64, says: &str) -> RunId {
        let claim = Claim {
            job: self.job,
            version: self.job.0,
            due: Some(Second(BEGIN + due)),
            clock_era: 0,
            trigger: FireTrigger::Schedule,
            targets: vec![self.run.node],
            parent: None,
            inputs: Inputs::default(),
        };
        assert_eq!(self.take(Record::Claim(claim), due), says);
        RunId { group: self.state.applied(), ..self.run }
    }

    /// Another leader takes over at this second. The node reports that the first run has a process.
    fn fail_over(&mut self, second: i64) {
        let Self { state, dispatch, run, .. } = self;
        *dispatch = new_dispatch(Epoch(2), state, &Scheduler::default(), at(second));
        dispatch.session_began(state, run.node, at(second));
        assert_eq!(polled(dispatch), "ask", "the node knows nothing of a queued run");
        dispatch.report(state, *run, RunReport::Running(Wall(5)), at(second));
    }
}

fn end(run: RunId, end: FinalState, second: i64) -> Record {
    let ending = Ending::decided(end, Reason::LauncherGone, at(second).wall);
    Record::Finished(Finished { run, ending, tail: Vec::new() })
}

#[test]
fn a_queued_run_is_ordered_when_its_turn_comes_and_has_its_whole_start_deadline_then() {
    let queue = Spec { concurrency: Concurrency::Queue, ..spec() };
    for fails_over in [false, true] {
        let mut leader = leader(&queue);
        leader.dispatch.claimed(&leader.state, &Scheduler::default(), leader.job, at(10));
        assert_eq!(polled(&mut leader.dispatch), "order");
        let second = leader.claim(20, "");
        if fails_over {
            leader.fail_over(500);
        }
        let first = leader.run;
        assert_eq!(leader.take(end(first, FinalState::Succeeded, 1_000), 1_000), "settle order");
        let Leader { state, dispatch, .. } = &mut leader;
        for (at_second, says) in [(1_059, "order"), (1_060, "finish missed")] {
            dispatch.report(state, second, RunReport::NeverStarted, at(at_second));
            assert_eq!(polled(dispatch), says, "{fails_over}, {at_second}");
        }
    }
}

#[test]
fn whatever_ends_the_wait_of_a_queued_run_causes_one_order() {
    let queue = Spec { concurrency: Concurrency::Queue, retries: 1, ..spec() };
    let put = |leader: &Leader, overlap| {
        let job = leader.state.job(leader.job).unwrap();
        let facts = Facts { overlap, ..job.facts };
        let spec = job.spec.to_vec();
        let timing = (*job.timing).clone();
        let name = job.name.to_string();
        Record::JobPut(JobPut { name, spec, timing, facts, mark: None, anchor: None })
    };
    let kill = |leader: &Leader| Record::Operation(Operation::Kill(leader.run));
    let edit = |leader: &Leader| put(leader, Overlap::Allow);
    type Cause<'a> = &'a dyn Fn(&Leader) -> Record;
    for (what, cause, has_failed, says) in [
        ("the cancelled retry of the first run", &kill as Cause<'_>, true, "order"),
        ("an edit", &edit, false, "order"),
    ] {
        let mut leader = leader(&queue);
        leader.dispatch.claimed(&leader.state, &Scheduler::default(), leader.job, at(10));
        polled(&mut leader.dispatch);
        leader.claim(20, "");
        if has_failed {
            let failed = end(leader.run, FinalState::Failed, 30);
            assert_eq!(leader.take(failed, 30), "settle retry on 00000001", "{what}");
        }
        let record = cause(&leader);
        assert_eq!(leader.take(record, 40), says, "{what}");
        let record = put(&leader, Overlap::Allow);
        assert_eq!(leader.take(record, 50), "", "{what}: it is ordered once");
    }
}

#[test]
fn a_run_that_replaces_another_one_waits_for_its_end_but_not_for_ever() {
    let kill_grace = Duration::from_secs(5);
    let replace = Spec { concurrency: Concurrency::Replace, kill_grace, ..spec() };
    // The second run is claimed at second 20, so that it waits until second 85.
    for fails_over in [false, true] {
        for ends_at in [Some(84), None] {
            let mut leader = leader(&replace);
            leader.dispatch.claimed(&leader.state, &Scheduler::default(), leader.job, at(10));
            assert_eq!(polled(&mut leader.dispatch), "order");
            let second = leader.claim(20, "kill");
            if fails_over {
                let Leader { state, dispatch, run, .. } = &mut leader;
                *dispatch = new_dispatch(Epoch(2), state, &Scheduler::default(), at(50));
                dispatch.session_began(state, run.node, at(50));
                assert_eq!(polled(dispatch), "kill");
            }
            leader.dispatch.tick(&leader.state, at(84));
            assert_eq!(polled(&mut leader.dispatch), "", "{fails_over}");
            if let Some(ends_at) = ends_at {
                let killed = end(leader.run, FinalState::Killed, ends_at);
                assert_eq!(leader.take(killed, ends_at), "settle order", "{fails_over}");
            }
            leader.dispatch.tick(&leader.state, at(85));
            let says = if ends_at.is_none() { "finish skipped" } else { "" };
            assert_eq!(polled(&mut leader.dispatch), says, "{fails_over}");
            assert_eq!(leader.state.is_queued(second), ends_at.is_none());
        }
    }
}

/// It has no process that must be ended.
#[test]
fn a_run_that_is_replaced_before_its_order_is_skipped() {
    let mut leader = leader(&Spec { concurrency: Concurrency::Replace, ..spec() });
    leader.dispatch.session_ended(leader.run.node, at(9));
    leader.dispatch.claimed(&leader.state, &Scheduler::default(), leader.job, at(10));
    assert_eq!(polled(&mut leader.dispatch), "");
    leader.claim(20, "finish skipped");
}

fn locked() -> Spec {
    Spec { lock: "db".into(), lock_timeout: Duration::from_secs(500), retries: 1, ..spec() }
}

#[test]
fn a_run_waits_for_its_lock_until_its_timeout_whoever_leads() {
    for fails_over in [false, true] {
        for ends_at in [Some(519), None] {
            let mut leader = leader(&locked());
            leader.dispatch.claimed(&leader.state, &Scheduler::default(), leader.job, at(10));
            assert_eq!(polled(&mut leader.dispatch), "order");
            leader.claim(20, "");
            if fails_over {
                leader.fail_over(300);
            }
            leader.dispatch.tick(&leader.state, at(519));
            assert_eq!(polled(&mut leader.dispatch), "");
            if let Some(second) = ends_at {
                let ended = end(leader.run, FinalState::Succeeded, second);
                assert_eq!(leader.take(ended, second), "settle order", "{fails_over}");
                assert_eq!(leader.dispatch.queued.next_deadline(), None);
            }
            leader.dispatch.tick(&leader.state, at(520));
            let says = if ends_at.is_none() { "finish missed" } else { "" };
            assert_eq!(polled(&mut leader.dispatch), says, "{fails_over}");
        }
    }
}

#[test]
fn a_retry_that_gets_its_lock_early_still_waits_for_its_time() {
    let mut leader = leader(&locked());
    leader.dispatch.claimed(&leader.state, &Scheduler::default(), leader.job, at(10));
    polled(&mut leader.dispatch);
    let first = leader.run;
    let second = leader.claim(20, "");
    let says = leader.take(end(first, FinalState::Failed, 30), 30);
    assert_eq!(says, "settle retry on 00000001 order");
    let retry = crate::store::Retry { run: first, node: first.node, not_before: at(50).wall };
    assert_eq!(leader.take(Record::Retry(retry), 30), "");
    assert_eq!(leader.take(end(second, FinalState::Succeeded, 40), 40), "settle");
    leader.dispatch.tick(&leader.state, at(50));
    assert_eq!(polled(&mut leader.dispatch), "order");
}

#[test]
fn a_waiter_on_a_node_that_is_long_away_does_not_keep_the_lock() {
    let mut leader = leader(&locked());
    leader.dispatch.claimed(&leader.state, &Scheduler::default(), leader.job, at(10));
    polled(&mut leader.dispatch);
    leader.claim(20, "");
    leader.dispatch.session_ended(leader.run.node, at(30));
    assert_eq!(leader.take(end(leader.run, FinalState::Lost, 200), 200), "settle finish missed");
}

#[test]
fn a_waiter_whose_node_returns_in_time_has_its_whole_start_deadline() {
    let mut leader = leader(&locked());
    leader.dispatch.claimed(&leader.state, &Scheduler::default(), leader.job, at(10));
    polled(&mut leader.dispatch);
    let waiter = leader.claim(20, "");
    leader.dispatch.session_ended(waiter.node, at(30));
    assert_eq!(leader.take(end(leader.run, FinalState::Missed, 80), 80), "settle");
    let Leader { state, dispatch, .. } = &mut leader;
    dispatch.session_began(state, waiter.node, at(89));
    assert_eq!(polled(dispatch), "order");
    for (second, says) in [(139, "order"), (140, "finish missed")] {
        dispatch.report(state, waiter, RunReport::NeverStarted, at(second));
        assert_eq!(polled(dispatch), says, "{second}");
    }
}

/// Each agent lacks its launcher for a moment after its start.
#[test]
fn a_moment_without_a_launcher_takes_nothing_from_the_deadline_of_a_lock_waiter() {
    for (unable_ms, deadline) in [(999, 140), (1_000, 139)] {
        let mut leader = leader(&locked());
        leader.dispatch.claimed(&leader.state, &Scheduler::default(), leader.job, at(10));
        polled(&mut leader.dispatch);
        let waiter = leader.claim(20, "");
        let since = Wall(at(80).wall.0 - unable_ms);
        let condition = Condition { cause: Impairment::NoLauncher, since };
        leader.dispatch.nodes.get_mut(waiter.node).condition = Some(condition);
        assert_eq!(leader.take(end(leader.run, FinalState::Succeeded, 80), 80), "settle order");
        let Leader { state, dispatch, .. } = &mut leader;
        let just_before = Now { mono: Mono(at(deadline).mono.0 - 1), ..at(deadline) };
        for (now, says) in [(just_before, "order"), (at(deadline), "finish missed")] {
            dispatch.report(state, waiter, RunReport::NeverStarted, now);
            assert_eq!(polled(dispatch), says, "unable for {unable_ms} ms");
        }
    }
}

#[test]
fn the_lock_timeout_of_a_retry_begins_after_its_delay() {
    let mut leader = leader(&locked());
    leader.dispatch.claimed(&leader.state, &Scheduler::default(), leader.job, at(10));
    let first = leader.run;
    polled(&mut leader.dispatch);
    leader.claim(20, "");
    leader.take(end(first, FinalState::Failed, 30), 30);
    let retry = crate::store::Retry { run: first, node: first.node, not_before: at(50).wall };
    leader.take(Record::Retry(retry), 30);
    assert_eq!(leader.dispatch.queued.next_deadline(), Some(at(550).mono));
}

fn callback() -> Spec {
    let schedule = "@at 2026-06-01T00:00:10Z".into();
    let executor_config = [("url".to_owned(), "http://shop/".to_owned())].into();
    Spec { executor: Executor::Http, executor_config, schedule, ..spec() }
}

#[test]
fn too_many_callbacks_leave_no_room_for_manual_runs_until_one_ends() {
    let mut dispatch = Dispatch::default();
    let run = |group| RunId { group: Index(group as u64), node: NodeId::MIN, attempt: 1 };
    let endpoint = Endpoint::of(&callback().to_bytes()).unwrap();
    for group in 0..CALLS_MAX {
        assert!(dispatch.has_room_for_manual());
        dispatch.receivers.add(run(group), &endpoint, Wall(0), Duration::ZERO);
    }
    assert!(!dispatch.has_room_for_manual());
    dispatch.receivers.remove(run(0));
    assert!(dispatch.has_room_for_manual());
}

#[test]
fn a_new_leader_asks_about_many_callbacks_in_steps_and_about_each_once() {
    let Leader { mut state, job, run, .. } = leader(&callback());
    for _ in 0..inherited::ADOPTED_PER_TURN {
        let claim = Claim {
            job,
            version: job.0,
            due: None,
            clock_era: 0,
            trigger: FireTrigger::Manual,
            targets: vec![run.node],
            parent: None,
            inputs: Inputs::default(),
        };
        apply(&mut state, Record::Claim(claim), at(10));
    }
    let mut dispatch = Dispatch::new(Epoch(2), &state, &Scheduler::default(), 0, at(20));
    assert!(dispatch.may_have_process(&state, run.node) && dispatch.may_start_later(run));
    assert_eq!(dispatch.poll_timeout(), Some(at(20).mono + ORDERS_END_AFTER));
    dispatch.session_began(&state, run.node, at(21));
    let mut asked = vec![polled(&mut dispatch).matches("ask").count()];
    while dispatch.poll_timeout().is_some_and(|next| next <= at(21).mono) {
        dispatch.adopt_callbacks(&state, &Scheduler::default(), at(21));
        asked.push(polled(&mut dispatch).matches("ask").count());
    }
    assert_eq!(asked, [0, inherited::ADOPTED_PER_TURN, 1]);
}

#[test]
fn a_new_leader_releases_many_waiting_callbacks_in_steps_and_asks_about_none() {
    let Leader { mut state, job, run, .. } = leader(&callback());
    apply(&mut state, Record::Config(Servers::of(ClusterId(1), vec![run.node])), at(10));
    apply(&mut state, end(run, FinalState::Succeeded, 10), at(10));
    for _ in 0..=inherited::ADOPTED_PER_TURN {
        let claim = Claim {
            job,
            version: job.0,
            due: None,
            clock_era: 0,
            trigger: FireTrigger::Manual,
            targets: vec![run.node],
            parent: None,
            inputs: Inputs::default(),
        };
        apply(&mut state, Record::Claim(claim), at(10));
    }
    let scheduler = Scheduler::default();
    let mut dispatch = Dispatch::new(Epoch(2), &state, &scheduler, 0, at(20));
    dispatch.session_began(&state, run.node, at(20));
    for count in [inherited::ADOPTED_PER_TURN, 1, 0] {
        dispatch.adopt_callbacks(&state, &scheduler, at(20));
        assert_eq!(polled(&mut dispatch), vec!["release"; count].join(" "));
    }
}
