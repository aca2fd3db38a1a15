//! Tests of messages that are worded after their incidents have changed.

use bellwether_job::fields::params::{Param, Params};
use bellwether_scheduler::store::{EndRules, Interruption, InterruptionCause, Retry, StateChange};

use super::*;

/// Takes one of the `steps` each minute, and returns what the leader decides about the job `a`. A
/// run may have a value for the parameter `C`.
fn decided(keep: u64, steps: &str) -> (World, Vec<Notification>) {
    let mut world = World::new();
    let rule = NotificationRule { command: "tell".into(), ..NotificationRule::default() };
    let params = Params([("C".to_owned(), Param::default())].into());
    let spec = Spec { notify: vec![rule], keep, params, ..named("a") };
    let job = world.job(spec.clone());
    let mut decided = Vec::new();
    for (minute, step) in ["wait"].into_iter().chain(steps.split(", ")).enumerate() {
        let time = &format!("03:{minute:02}");
        let record = match step.split_once(' ').unwrap_or((step, "")) {
            ("ok", value) => end_of_run(&mut world, job, time, value, FinalState::Succeeded),
            ("fail", value) => end_of_run(&mut world, job, time, value, FinalState::Failed),
            ("lose", value) => end_of_run(&mut world, job, time, value, FinalState::Lost),
            ("ack", reason) => {
                Record::Operation(Operation::Acknowledge(job, world.state.applied(), reason.into()))
            }
            ("clear", _) => Record::HistoryCleared(job),
            ("edit", _) => put(Spec { params: Params::default(), ..spec.clone() }),
            ("outage", _) => outage(&mut world, job, time),
            _ => Record::Notifications(Box::default()),
        };
        world.apply(time, record);
        decided.extend(world.decide(time));
    }
    (world, decided)
}

fn end_of_run(world: &mut World, job: JobId, time: &str, value: &str, end: FinalState) -> Record {
    let mut inputs = Inputs::default();
    if !value.is_empty() {
        inputs = Inputs::new([("C".to_owned(), value.to_owned())].into(), None);
        inputs.is_other_work = true;
    }
    let run = world.claim(job, time, inputs);
    let ending = Ending {
        reason: (end == FinalState::Lost).then_some(Reason::Unreachable),
        exit_code: (end == FinalState::Failed).then_some(1),
        ..Ending::decided(end, Reason::Killed, at(time))
    };
    Record::Finished(Finished { run, ending, tail: Vec::new() })
}

fn outage(world: &mut World, job: JobId, time: &str) -> Record {
    let cause = InterruptionCause::NoLeader(node());
    let interruption = Interruption { from: at("02:00"), until: at(time), cause };
    world.apply(time, Record::Interruption(interruption));
    Record::Skip(world.skip(job, time))
}

#[test]
fn a_message_that_has_waited_tells_of_its_own_incident() {
    use NotificationKind::{Failure, Missed, Recovery, Resolved};
    let flapping = "fail, fail, ok, fail, ok, fail, fail, fail";
    let left_open = "It has still not succeeded with C=\"x\", C=\"y\".";
    for (steps, kind, wanted) in [
        (flapping, Recovery, &["after 2m and 2 failures.", "after 1m and 1 failure."][..]),
        ("fail x, fail y, ok, fail z", Recovery, &[left_open]),
        ("fail x, fail x, fail y, ok, ok", Failure, &["with C=\"x\"", "with C=\"y\""]),
        ("fail, ack by\x1bhand", Resolved, &["it was acknowledged by test: \"by\\x1bhand\"."]),
        ("fail, ack one, fail, ack two, fail", Resolved, &["\"one\".", "\"two\"."]),
        ("fail, clear", Resolved, &["ended: the history of the job was cleared."]),
        ("fail x, edit", Resolved, &["ended: a parameter of the failed run was removed."]),
        ("outage", Missed, &["at 03:01 (UTC): the agent was not running from 02:00 to 03:01"]),
        ("outage, outage, ok, outage", Missed, &["1 run at 03:01", "1 run at 03:04"]),
        ("outage, ok", Missed, &["It has succeeded since."]),
    ] {
        for keep in [100, 1] {
            let (world, mut all) = decided(keep, steps);
            all.retain(|notification| notification.kind == kind);
            assert_eq!(all.len(), wanted.len(), "{steps}: {all:?}");
            for (notification, part) in all.into_iter().zip(wanted) {
                let json = world.json(&[notification], 0);
                let text = json["text"].as_str().unwrap();
                assert!(text.contains(part), "{steps}, keep {keep}: {text}");
            }
        }
    }
}

#[test]
fn a_summary_keeps_recovered_nodes_and_jobs_apart() {
    let (world, all) = decided(100, "fail, ok");
    let of_job = all[1].clone();
    let of_node = Notification { job: Subject::Node(node()).stored(), run: None, ..of_job.clone() };
    let text = world.json(&[of_job, of_node], 0)["text"].to_string();
    assert!(text.contains("1 job recovered") && text.contains("1 node working again"), "{text}");
}

#[test]
fn a_summary_names_each_set_of_values_that_is_still_undone() {
    for (steps, wanted) in [
        ("fail x, fail y, fail z", "xyz"),
        ("fail x, fail y, fail z, ok y", "xz"),
        ("fail x, fail y, ok", "xy"),
        ("fail, lose x, fail y", "xy"),
    ] {
        let (world, all) = decided(100, steps);
        let chat = world.json(&all, 1)["text_without_output"].as_str().unwrap().to_owned();
        for text in [chat, world.mail(&all, 1)] {
            let named = "xyz".chars().filter(|value| text.contains(&format!("C=\"{value}\"")));
            assert_eq!(String::from_iter(named), wanted, "{steps}: {text}");
        }
    }
}

#[test]
fn a_mail_has_only_commands_that_apply() {
    for (keep, steps, wanted) in [
        (100, "fail x", "output rerun ack"),
        (100, "fail, lose", "output rerun ack"),
        (1, "fail x, ok y, ok y", "output rerun ack"),
        (100, "outage", "why ack"),
        (100, "fail x, ok", "output why ack"),
        (100, "fail x, ok x", "output why"),
    ] {
        let (world, mut all) = decided(keep, steps);
        all.retain(|notification| notification.kind != NotificationKind::Late);
        let mail = world.mail(&all[all.len() - 1..], 0);
        let commands = mail.split(" bellwether ").skip(1).filter_map(|it| it.split(' ').next());
        assert_eq!(Vec::from_iter(commands).join(" "), wanted, "{steps}: {mail}");
    }
}

#[test]
fn a_failure_that_nothing_will_end_is_standalone() {
    let unstable = "fail, ok, fail, ok, fail, ok, fail, ok, fail, fail x";
    for (steps, wanted) in [("fail x", false), ("fail, fail x", false), (unstable, true)] {
        let (world, all) = decided(100, steps);
        let json = world.json(&all[all.len() - 1..], 0);
        assert_eq!(json["event"], "failure", "{steps}");
        assert_eq!(json["standalone"], wanted, "{steps}");
    }
}

#[test]
fn a_miss_in_the_millisecond_of_the_last_message_is_sent() {
    let (mut world, _) = decided(100, "wait");
    let job = world.state.job_named("a").unwrap().id;
    let mut watch = Watch::new(&world.state, &[], false);
    for value in ["x", "y"] {
        let record = end_of_run(&mut world, job, "04:00", value, FinalState::Missed);
        world.apply("04:00", record);
        watch.applied(&world.state, &StateChange::Members);
        let changes =
            watch.decide(&world.state, &world.scheduler, &earliest_start, &[], at("04:00"));
        let kinds = Vec::from_iter(changes.decided.iter().map(|it| it.kind));
        assert_eq!(kinds, [NotificationKind::Missed], "{value}");
        world.apply("04:00", Record::Notifications(Box::new(changes)));
    }
}

#[test]
fn a_message_does_not_stand_for_another_due_time_that_is_missed_in_its_millisecond() {
    let (mut world, _) = decided(100, "wait");
    let job = world.state.job_named("a").unwrap().id;
    let spec = Spec::from_bytes(&world.state.job(job).unwrap().spec).unwrap();
    let mut for_all_nodes = put(spec);
    for_all_nodes.job_put_mut().unwrap().facts.per_node = true;
    world.apply("03:30", for_all_nodes);
    let mut watch = Watch::new(&world.state, &[], false);
    for (due, reason, node) in
        [("03:58", SkipReason::WindowPassed, None), ("03:59", SkipReason::Drained, Some(node()))]
    {
        world.apply("04:00", Record::Skip(Skip { reason, node, ..world.skip(job, due) }));
        watch.applied(&world.state, &StateChange::Members);
        let changes =
            watch.decide(&world.state, &world.scheduler, &earliest_start, &[], at("04:00"));
        let kinds = Vec::from_iter(changes.decided.iter().map(|it| it.kind));
        assert_eq!(kinds, [NotificationKind::Missed], "{due}");
        world.apply("04:00", Record::Notifications(Box::new(changes)));
    }
}

#[test]
fn two_failures_with_the_same_values_before_one_decision_are_sent_once() {
    let (mut world, _) = decided(100, "wait");
    let job = world.state.job_named("a").unwrap().id;
    let mut watch = Watch::new(&world.state, &[], false);
    for _ in 0..2 {
        let record = end_of_run(&mut world, job, "04:00", "x", FinalState::Failed);
        world.apply("04:00", record);
        watch.applied(&world.state, &StateChange::Members);
    }
    let changes = watch.decide(&world.state, &world.scheduler, &earliest_start, &[], at("04:00"));
    let kinds = Vec::from_iter(changes.decided.iter().map(|it| it.kind));
    assert_eq!(kinds, [NotificationKind::Failure]);
}

/// The incident names only one of the two lost runs.
#[test]
fn a_loss_is_sent_if_the_record_that_calls_off_its_retry_loses_another_run() {
    for started in [0, 1] {
        let mut world = World::new();
        let rule = NotificationRule { command: "tell".into(), ..NotificationRule::default() };
        let spec = Spec { notify: vec![rule], retries: 1, idempotent: true, ..named("a") };
        let Record::JobPut(mut put) = put(spec) else { panic!("a job") };
        let ends = EndRules::new(true, false);
        put.facts = Facts { retries: 1, per_node: true, ends, ..put.facts };
        let job = JobId(world.apply("00:00", Record::JobPut(put)).0);
        let mut lost = ["03:00", "04:00"].map(|time| {
            let run = world.run(job, time, Some((FinalState::Lost, b"")));
            world.apply(NOW, Record::Retry(Retry { run, node: node(), not_before: at(NOW) }));
            run
        });
        lost[started].attempt = 2;
        world.apply(NOW, Record::Release(lost[started]));
        let mut watch = Watch::new(&world.state, &[], false);
        let mut decide = |world: &World| {
            watch.applied(&world.state, &StateChange::Members);
            watch.decide(&world.state, &world.scheduler, &earliest_start, &[], at(NOW))
        };
        let changes = decide(&world);
        assert_eq!(changes.decided, [], "the retries may still do the work");
        world.apply(NOW, Record::Notifications(Box::new(changes)));
        world.apply(NOW, Record::Operation(Operation::Remove(node())));
        let mut sent = Vec::from_iter(decide(&world).decided.iter().filter_map(|it| it.run));
        sent.sort_unstable();
        assert_eq!(sent, lost, "retry {started} has started");
    }
}

#[test]
fn a_new_leader_does_not_repeat_what_the_end_of_a_silence_has_sent() {
    let (mut world, _) = decided(100, "wait");
    let job = world.state.job_named("a").unwrap().id;
    let silence = Operation::Silence(job, at("05:00").second(), String::new());
    world.apply("04:00", Record::Operation(silence));
    for (time, value) in [("04:01", "x"), ("04:02", "y"), ("04:03", "z")] {
        let record = end_of_run(&mut world, job, time, value, FinalState::Failed);
        world.apply(time, record);
        assert_eq!(world.decide(time), []);
    }
    assert_eq!(world.decide("05:00").len(), 3);
    assert_eq!(world.decide("05:01"), []);
}
