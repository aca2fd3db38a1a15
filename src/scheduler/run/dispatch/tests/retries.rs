//! How a leader retries failed runs.

use crate::store::Inputs;
use bellwether_base::ident::comparisons::counted;

use super::*;

/// A leader at second 20. A run of `spec`, which allows retries, has just ended as `end`.
fn failed(spec: &Spec, end: FinalState) -> Leader {
    let mut leader = leader(spec);
    let Leader { state, dispatch, job, run } = &mut leader;
    dispatch.claimed(state, &Scheduler::default(), *job, at(10));
    polled(dispatch);
    finish(state, *run, end, 20);
    leader
}

fn finish(state: &mut State, run: RunId, end: FinalState, second: i64) {
    let ending = Ending::decided(end, Reason::LauncherGone, at(second).wall);
    apply(state, Record::Finished(Finished { run, ending, tail: Vec::new() }), at(second));
}

fn often() -> Spec {
    let retry_backoff = Duration::from_secs(100);
    Spec { retries: 2, retry_backoff, catchup: bellwether_job::Catchup::Skip, ..spec() }
}

/// The first second from `from` on in which the leader has tasks, and these tasks.
fn next_said(leader: &mut Leader, from: i64) -> (i64, String) {
    let Leader { state, dispatch, .. } = leader;
    for second in from..from + 1_000 {
        dispatch.tick(state, at(second));
        let tasks = polled(dispatch);
        if !tasks.is_empty() {
            return (second, tasks);
        }
    }
    panic!("nothing is ever said");
}

/// Applies the retry that the leader proposes, and returns the new run.
fn write(leader: &mut Leader, second: i64) -> RunId {
    let Leader { state, dispatch, job, .. } = leader;
    let mut retry = None;
    while let Some(task) = dispatch.poll() {
        if let DispatchTask::Append(record) = task {
            assert_eq!(retry.replace(*record), None, "it is proposed once");
        }
    }
    let change = apply(state, retry.expect("it is proposed"), at(second));
    let StateChange::Retried(_, run) = change else { panic!("{change:?}") };
    dispatch.retried(state, &Scheduler::default(), *job, run, at(second));
    run
}

#[test]
fn a_failed_run_is_ordered_again_after_its_wait() {
    let mut leader = failed(&often(), FinalState::Failed);
    leader.dispatch.ended(&leader.state, leader.run, at(20));
    let run = write(&mut leader, 20);
    assert_eq!(run, RunId { attempt: 2, ..leader.run });
    assert_eq!(leader.dispatch.phase(run), Phase::Unsent);
    let (second, tasks) = next_said(&mut leader, 20);
    assert!((110..=130).contains(&second), "{second}");
    assert_eq!(tasks, "order");
    let order = launch::spawn_order(&leader.state, leader.job, run, &often()).unwrap();
    let env: BTreeMap<&str, &str> =
        order.env.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
    assert_eq!((env["BELLWETHER_ATTEMPT"], env["BELLWETHER_TRIGGER"]), ("2", "retry"));
    assert_eq!(env["BELLWETHER_EXECUTION_ID"], "3-n1-2");
    assert_eq!(env["BELLWETHER_SCHEDULED_FOR"], "2026-06-01T00:00:10Z");
    // Its start deadline counts from the time at which it may start.
    leader.dispatch.report(&leader.state, run, RunReport::NeverStarted, at(second + 58));
    assert_eq!(polled(&mut leader.dispatch), "order");
    leader.dispatch.report(&leader.state, run, RunReport::NeverStarted, at(second + 61));
    assert_eq!(polled(&mut leader.dispatch), "finish missed");
}

#[test]
fn only_failed_runs_are_retried() {
    let lost_again = Spec { idempotent: true, ..often() };
    for (spec, end, says) in [
        (often(), FinalState::Failed, "settle retry on 00000001"),
        (often(), FinalState::TimedOut, "settle retry on 00000001"),
        (often(), FinalState::Succeeded, "settle"),
        (often(), FinalState::Killed, "settle"),
        (often(), FinalState::Lost, "settle"),
        (lost_again, FinalState::Lost, "settle retry on 00000001"),
        (spec(), FinalState::Failed, "settle"),
    ] {
        let Leader { state, mut dispatch, run, .. } = failed(&spec, end);
        dispatch.ended(&state, run, at(20));
        assert_eq!(polled(&mut dispatch), says, "{end:?}");
        dispatch.members_changed(&state, at(20));
        assert_eq!(polled(&mut dispatch), "", "{end:?}: it is on its way");
    }
}

/// A leader dies at different points. The next one continues from the state, whichever leader has
/// ordered a run.
#[test]
fn a_new_leader_continues_the_retries() {
    let mut leader = failed(&often(), FinalState::Failed);
    // The retry was not recorded yet.
    leader.dispatch = new_dispatch(Epoch(2), &leader.state, &Scheduler::default(), at(22));
    leader.dispatch.session_began(&leader.state, leader.run.node, at(23));
    let run = write(&mut leader, 23);
    // The retry was recorded, and waits.
    leader.dispatch = new_dispatch(Epoch(3), &leader.state, &Scheduler::default(), at(40));
    leader.dispatch.session_began(&leader.state, run.node, at(41));
    assert_eq!(polled(&mut leader.dispatch), "ask", "a clock that is ahead has sent it, maybe");
    leader.dispatch.report(&leader.state, run, RunReport::NeverStarted, at(42));
    assert_eq!(polled(&mut leader.dispatch), "");
    let (second, tasks) = next_said(&mut leader, 42);
    assert!((113..=133).contains(&second) && tasks == "order", "{second}: {tasks}");
    // If the clock is set back, the retry waits no longer than the usual maximum.
    leader.dispatch = new_dispatch(Epoch(4), &leader.state, &Scheduler::default(), at(-90_000));
    leader.dispatch.session_began(&leader.state, run.node, at(-90_000));
    leader.dispatch.report(&leader.state, run, RunReport::NeverStarted, at(-90_000));
    assert_eq!(polled(&mut leader.dispatch), "ask");
    assert_eq!(next_said(&mut leader, -90_000), (-89_700, "order".into()));
}

#[test]
fn a_retry_moves_to_another_node_if_its_node_is_unreachable_and_the_job_allows_it() {
    let any = Spec { run_on: bellwether_job::RunOn::Any, ..often() };
    for (spec, away, waits, node) in [
        (any.clone(), false, false, 1),
        (any.clone(), true, false, 2),
        (any, true, true, 2),
        (often(), true, false, 1),
    ] {
        let mut leader = failed(&spec, FinalState::Failed);
        let second = NodeId::new(2).unwrap();
        let mut member = leader.state.member(leader.run.node).unwrap().clone();
        (member.id, member.name) = (second, "n2".into());
        apply(&mut leader.state, Record::Node(member), at(20));
        if waits {
            // A new leader first waits for the session of the node.
            leader.dispatch = new_dispatch(Epoch(2), &leader.state, &Scheduler::default(), at(20));
        }
        if away {
            leader.dispatch.session_ended(leader.run.node, at(20));
        }
        leader.dispatch.session_began(&leader.state, second, at(20));
        if waits {
            assert_eq!(polled(&mut leader.dispatch), "");
            leader.dispatch.tick(&leader.state, at(29));
            assert_eq!(polled(&mut leader.dispatch), "");
            leader.dispatch.tick(&leader.state, at(30));
        } else {
            leader.dispatch.ended(&leader.state, leader.run, at(20));
        }
        let run = write(&mut leader, 30);
        assert_eq!(run.node, NodeId::new(node).unwrap(), "away {away}, waits {waits}");
    }
}

#[test]
fn a_retry_leaves_a_drained_node_if_the_job_allows_it() {
    let any = Spec { run_on: bellwether_job::RunOn::Any, ..often() };
    for (spec, node) in [(any, 2), (often(), 1)] {
        let mut leader = failed(&spec, FinalState::Failed);
        let first = leader.run.node;
        let second = NodeId::new(2).unwrap();
        let mut member = leader.state.member(first).unwrap().clone();
        (member.id, member.name) = (second, "n2".into());
        apply(&mut leader.state, Record::Node(member), at(20));
        apply(&mut leader.state, Record::Operation(Operation::Drain(first, true)), at(20));
        leader.dispatch.session_began(&State::new(), second, at(20));
        leader.dispatch.ended(&leader.state, leader.run, at(20));
        assert_eq!(write(&mut leader, 30).node, NodeId::new(node).unwrap());
    }
}

#[test]
fn a_retry_that_was_not_ordered_ends_when_its_job_is_deleted() {
    for is_ordered in [false, true] {
        let mut leader = failed(&often(), FinalState::Failed);
        leader.dispatch.ended(&leader.state, leader.run, at(20));
        let run = write(&mut leader, 20);
        if is_ordered {
            assert_eq!(next_said(&mut leader, 20).1, "order");
        }
        apply(&mut leader.state, Record::JobDelete { job: leader.job, kill: false }, at(140));
        let job = leader.job;
        leader.dispatch.end_unwanted(&leader.state, job, at(140));
        let says = if is_ordered { "withdraw" } else { "finish skipped" };
        assert_eq!(polled(&mut leader.dispatch), says);
        if !is_ordered {
            continue;
        }
        leader.dispatch = new_dispatch(Epoch(2), &leader.state, &Scheduler::default(), at(141));
        leader.dispatch.session_began(&leader.state, run.node, at(141));
        leader.dispatch.report(&leader.state, run, RunReport::NeverStarted, at(141));
        assert_eq!(polled(&mut leader.dispatch), "ask finish skipped");
    }
}

/// The leader decides nothing while the disk is full.
#[test]
fn a_retry_is_not_decided_while_the_disk_is_full() {
    let mut leader = failed(&often(), FinalState::Failed);
    leader.dispatch.pause_for_full_disk();
    leader.dispatch.ended(&leader.state, leader.run, at(20));
    assert_eq!(polled(&mut leader.dispatch), "settle");
    leader.dispatch.resume(&leader.state, &Scheduler::default(), Index(0), at(900));
    let run = write(&mut leader, 900);
    assert_eq!(run.attempt, 2);
    assert!(next_said(&mut leader, 900).0 >= 990);
}

impl Leader {
    /// Applies a record at second 20, and returns the retries that this causes.
    fn follow(&mut self, record: Record) -> Vec<Record> {
        let change = apply(&mut self.state, record, at(20));
        self.dispatch.update(&self.state, &Scheduler::default(), &change, at(20));
        let mut retries = Vec::new();
        while let Some(task) = self.dispatch.poll() {
            match task {
                DispatchTask::Append(record) if matches!(*record, Record::Retry(_)) => {
                    retries.push(*record);
                }
                _ => {}
            }
        }
        retries
    }

    /// Lets a user start a run on the first node.
    fn run_manually(&mut self) -> RunId {
        self.follow(Record::Claim(Claim {
            job: self.job,
            version: self.job.0,
            due: None,
            clock_era: 0,
            trigger: FireTrigger::Manual,
            targets: vec![self.run.node],
            parent: None,
            inputs: Inputs::default(),
        }));
        RunId { group: self.state.applied(), ..self.run }
    }

    fn end(&mut self, run: RunId, end: FinalState, why: Reason) -> Vec<Record> {
        let ending = Ending::decided(end, why, at(20).wall);
        self.follow(Record::Finished(Finished { run, ending, tail: Vec::new() }))
    }

    fn fail_one(&mut self) -> Vec<Record> {
        let run = self.run_manually();
        self.end(run, FinalState::Failed, Reason::LauncherGone)
    }

    fn lose_one(&mut self) {
        let run = self.run_manually();
        self.end(run, FinalState::Lost, Reason::Unreachable);
    }

    fn delete_another_job(&mut self) {
        let job = self.state.job(self.job).unwrap();
        let name = "other".to_owned();
        let spec = job.spec.to_vec();
        let timing = (*job.timing).clone();
        let facts = job.facts;
        let put = JobPut { name, spec, timing, facts, mark: None, anchor: None };
        self.follow(Record::JobPut(put));
        self.follow(Record::JobDelete { job: JobId(self.state.applied().0), kill: false });
    }
}

/// Thousands of runs may be open, fail or be lost together. Each one cost a look at all others.
#[test]
fn the_work_for_a_run_does_not_depend_on_the_number_of_others() {
    let any = Spec { run_on: bellwether_job::RunOn::Any, ..often() };
    let third = NodeId::new(3).unwrap();
    type Step<'a> = &'a dyn Fn(&mut Leader);
    let retry: Step<'_> = &|leader| {
        let retry = leader.fail_one().pop().expect("it is retried");
        leader.follow(retry);
    };
    let session: Step<'_> = &|leader| {
        leader.dispatch.session_began(&leader.state, third, at(20));
        leader.dispatch.session_ended(third, at(20));
    };
    let mut slow = Vec::new();
    for (what, step) in [
        ("a retry", retry),
        ("a session", session),
        ("a lost run", &|leader| leader.lose_one()),
        ("a deleted job", &|leader| leader.delete_another_job()),
    ] {
        let work = |others: u64| {
            let mut leader = leader(&any);
            let second = NodeId::new(2).unwrap();
            let first = leader.state.member(leader.run.node).unwrap().clone();
            let member = Member { id: second, name: "n2".into(), ..first };
            leader.follow(Record::Node(member));
            leader.dispatch.session_ended(leader.run.node, at(20));
            leader.dispatch.session_began(&leader.state, second, at(20));
            (0..=crate::store::LOST_MAX).for_each(|_| leader.lose_one());
            for _ in 0..others {
                leader.run_manually();
                assert_eq!(leader.fail_one().len(), 1, "its retry is not applied yet");
            }
            counted(|| (0..50).for_each(|_| step(&mut leader))).1 / 50
        };
        let few = work(500);
        let many = work(4_000);
        if many >= 2 * few {
            slow.push(format!("{what}: {few} comparisons beside 500 runs, {many} beside 4,000"));
        }
    }
    assert!(slow.is_empty(), "{slow:#?}");
}
