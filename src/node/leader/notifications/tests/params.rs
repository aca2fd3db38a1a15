//! Failures with other values of the parameters, while the alert of their job is open.

use super::*;
use FinalState::{Failed, Killed, Lost, Succeeded};
use bellwether_job::NotificationKind::{Failure, Missed, Recovery};

impl Office {
    /// Begins a run of the job `a` with this value, or for `-` with the defaults.
    fn begin_with(&mut self, day: &str) -> RunId {
        let node = NodeId::new(99).expect("not 0");
        let inputs = match day {
            "-" => Inputs::default(),
            _ => Inputs::new([("DAY".into(), day.into())].into(), None),
        };
        let group = self.claim_with("a", vec![node], inputs);
        self.turn();
        RunId { group, node, attempt: 1 }
    }

    fn finish_with(&mut self, day: &str, end: FinalState) {
        let run = self.begin_with(day);
        self.finish(run, end);
    }

    /// The events since the last call, each with the value that its text names.
    fn events_with_values(&mut self) -> String {
        let mut events: Vec<String> = Vec::new();
        for sent in self.sent.drain(..) {
            let json: serde_json::Value = serde_json::from_str(&sent.text).expect("JSON");
            let text = json["text"].as_str().expect("a text");
            let value = text.split_once(", with DAY=\"").and_then(|(_, rest)| rest.get(..1));
            let event = json["event"].as_str().expect("a text");
            events.push(format!("{event} {}", value.unwrap_or("-")));
        }
        events.join(", ")
    }
}

/// In `runs`, a digit is a value. `!` after it is a failure, `?` a lost run and `/` a kill.
#[test]
fn an_open_alert_is_sent_again_for_each_value_that_fails() {
    let usual = &[Failure, Recovery, Missed][..];
    for (on, after, keep, runs, wanted) in [
        (usual, 1, 9, "1! 2! 3!", "failure 1, failure 2, failure 3"),
        (usual, 1, 9, "1! 2! 3 2!", "failure 1, failure 2"),
        (usual, 1, 9, "1! 2! 1 2 2!", "failure 1, failure 2, recovery 2, failure 2"),
        (usual, 1, 9, "1! - -!", "failure 1, recovery -, failure -"),
        (usual, 1, 9, "1! -! -!", "failure 1, failure -"),
        (usual, 1, 1, "1! 2! 1!", "failure 1, failure 2"),
        (usual, 1, 9, "1! 1! 2! 2! 1!", "failure 1, failure 2"),
        (usual, 1, 1, "1! 1! 1!", "failure 1"),
        (usual, 1, 2, "1! 2! 2! 2!", "failure 1, failure 2"),
        (usual, 1, 9, "1! 2?", "failure 1, missed 2"),
        (usual, 1, 9, "1! 2/", "failure 1"),
        (usual, 1, 9, "1! 2/ 2!", "failure 1, failure 2"),
        (usual, 2, 9, "1! 2! 3!", "failure 2, failure 3"),
        (&[Recovery], 1, 9, "1! 2! 3 2 1", "recovery 1"),
    ] {
        let mut spec = Spec { keep, ..job("a") };
        spec.notify[0].on = on.into();
        spec.notify[0].after = after;
        let mut office = Office::new(&[spec]);
        for run in runs.split(' ') {
            let end = match &run[1..] {
                "!" => Failed,
                "?" => Lost,
                "/" => Killed,
                _ => Succeeded,
            };
            office.finish_with(&run[..1], end);
            office.wait(100);
        }
        assert_eq!(office.events_with_values(), wanted, "{runs}");
        office.restart(office.journal.len());
        office.wait(100);
        assert_eq!(office.events_with_values(), "", "a new leader repeats nothing: {runs}");
    }
}

#[test]
fn a_program_gets_each_value_before_the_recovery() {
    let mut office = Office::new(&[job("a")]);
    for (day, end) in [("1", Failed), ("2", Failed), ("3", Failed), ("-", Succeeded)] {
        office.finish_with(day, end);
        office.turn();
    }
    office.wait(100);
    assert_eq!(office.events_with_values(), "failure 1, failure 2, failure 3, recovery -");
    assert_eq!(office.node.state().notifications().alerted_jobs().count(), 0);
}

#[test]
fn a_value_that_fails_while_the_alert_is_being_recorded_is_notified() {
    let mut office = Office::new(&[job("a")]);
    let first = office.begin_with("1");
    let second = office.begin_with("2");
    office.finish(first, Failed);
    office.node.handle(Input::Tick, at(office.second));
    office.finish(second, Failed);
    office.settle();
    office.wait(100);
    assert_eq!(office.events_with_values(), "failure 1, failure 2");
}

/// The agent is restarted without the records that follow the end.
#[test]
fn a_new_leader_notifies_a_further_value() {
    let mut office = Office::new(&[job("a")]);
    office.finish_with("1", Failed);
    office.wait(100);
    office.finish_with("2", Failed);
    let before = office.journal.len();
    office.wait(100);
    assert_eq!(office.events_with_values(), "failure 1, failure 2");
    office.restart(before + 1);
    office.wait(100);
    assert_eq!(office.events_with_values(), "failure 2");
}

#[test]
fn a_silence_a_suspension_or_a_deletion_keeps_a_further_value_from_opening_an_alert() {
    let silence: fn(&mut Office) = |office| office.silence(1_000);
    let disable: fn(&mut Office) = |office| office.put(&Spec { disabled: true, ..job("a") });
    let delete: fn(&mut Office) = |office| office.delete("a");
    for end_alert in [silence, disable, delete] {
        let mut office = Office::new(&[job("a")]);
        office.finish_with("1", Failed);
        office.wait(100);
        office.finish_with("2", Failed);
        end_alert(&mut office);
        office.wait(100);
        assert_eq!(office.events().last().map(String::as_str), Some("resolved"));
        assert_eq!(office.node.state().notifications().alerted_jobs().count(), 0);
    }
}

#[test]
fn a_failure_with_other_values_is_sent_while_the_job_is_unstable() {
    let mut office = Office::new(&[job("a")]);
    for end in [Failed, Succeeded].repeat(5) {
        office.finish_with("-", end);
        office.wait(100);
    }
    assert!(office.events_with_values().ends_with("unstable -"));
    office.finish_with("1", Failed);
    office.wait(100);
    assert_eq!(office.events_with_values(), "failure 1");
}

#[test]
fn the_failures_of_one_fire_with_other_values_are_sent_once() {
    let mut office = Office::new(&[job("a")]);
    let nodes = [97, 98, 99].map(|id| NodeId::new(id).expect("not 0"));
    for day in ["1", "2"] {
        let inputs = Inputs::new([("DAY".into(), day.into())].into(), None);
        let group = office.claim_with("a", nodes.into(), inputs);
        for node in nodes {
            office.finish(RunId { group, node, attempt: 1 }, Failed);
            office.wait(5);
        }
        office.wait(100);
        assert_eq!(office.events_with_values(), format!("failure {day}"));
    }
}
