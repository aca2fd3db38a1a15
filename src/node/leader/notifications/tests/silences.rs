//! What recipients are told during a silence, and after it.

use super::*;
use FinalState::{Failed, Succeeded};
use bellwether_job::NotificationKind::{Failure, Recovery, Success};

impl Office {
    pub(super) fn silence(&mut self, seconds: i64) {
        let job = self.node.state().job_named("a").expect("it exists").id;
        let until = at(self.second + seconds).wall.second();
        self.append(Record::Operation(Operation::Silence(job, until, String::new())));
    }
}

#[test]
fn a_silence_holds_back_trouble_and_what_outlasts_it_is_told_once() {
    let failures = &[Failure][..];
    let both = &[Failure, Recovery][..];
    for (on, each_run, before, during, wanted) in [
        (failures, false, Succeeded, &[Failed, Failed][..], ["", "", "failure"]),
        (both, false, Succeeded, &[Failed, Succeeded], ["", "", ""]),
        (failures, false, Failed, &[Failed], ["failure", "", "failure"]),
        (both, false, Failed, &[Failed], ["failure", "resolved", "failure"]),
        (both, false, Failed, &[Succeeded], ["failure", "resolved", ""]),
        (&[Failure, Success], true, Succeeded, &[Succeeded, Failed], ["success", "", "failure"]),
    ] {
        for restarts in [false, true] {
            let mut spec = job("a");
            (spec.notify[0].on, spec.notify[0].each_run) = (on.into(), each_run);
            let mut office = Office::new(&[spec]);
            let phase = |office: &mut Office, seconds| {
                if restarts {
                    office.restart(office.journal.len());
                }
                office.wait(seconds);
                office.events().join(" ")
            };
            office.run("a", before);
            let first = phase(&mut office, 100);
            office.silence(300);
            for end in during {
                office.wait(1);
                office.run("a", *end);
            }
            let told = [first, phase(&mut office, 290), phase(&mut office, 500)];
            assert_eq!(told, wanted, "{on:?} {before:?} {during:?} {restarts}");
        }
    }
}

#[test]
fn a_planned_silence_begins_and_ends_without_a_record() {
    for restarts in [false, true] {
        let mut spec = job("a");
        spec.notify[0].on = vec![Failure, Recovery];
        let mut office = Office::new(&[spec]);
        let job = office.node.state().job_named("a").expect("it exists").id;
        let [start, until] = [200, 500].map(|later| at(office.second + later).wall.second());
        office.append(Record::Operation(Operation::PlanSilence(job, start, until, String::new())));
        office.run("a", Failed);
        for (seconds, wanted) in [(190, "failure"), (100, "resolved"), (200, ""), (100, "failure")]
        {
            if restarts {
                office.restart(office.journal.len());
            }
            office.wait(seconds);
            assert_eq!(office.events().join(" "), wanted, "{restarts}");
        }
    }
}

#[test]
fn people_who_know_of_a_failure_hear_of_the_recovery_during_a_silence() {
    let rule = NotificationRule { mail: "ann".into(), ..NotificationRule::default() };
    let mut office = Office::new(&[Spec { notify: vec![rule], ..job("a") }]);
    office.run("a", Failed);
    office.wait(100);
    office.silence(300);
    office.wait(100);
    assert_eq!(office.sent.len(), 1);
    office.run("a", Succeeded);
    office.wait(100);
    let [_, last] = &office.sent[..] else { panic!("two mails are wanted") };
    assert!(last.text.contains("Subject: [recovered] a"), "{}", last.text);
}

#[test]
fn the_misses_during_a_silence_are_told_when_it_ends_early() {
    let mut office = Office::new(&[job("a")]);
    office.silence(3_600);
    office.miss("a");
    office.run("a", Failed);
    office.wait(100);
    assert_eq!(office.events(), [""; 0]);
    let job = office.node.state().job_named("a").expect("it exists").id;
    office.append(Record::Operation(Operation::Unsilence(job)));
    office.wait(100);
    let [sent] = &office.sent[..] else { panic!("one message is wanted: {:?}", office.sent) };
    let summary: serde_json::Value = serde_json::from_str(&sent.text).expect("JSON");
    let events = summary["jobs"].as_array().expect("a summary").iter().map(|it| &it["event"]);
    assert_eq!(events.collect::<Vec<_>>(), ["failure", "missed"]);
}

#[test]
fn an_acknowledgement_resolves_the_alert_and_the_next_failure_is_news() {
    for flaps in [0, 5] {
        let mut office = Office::new(&[job("a")]);
        let flapping = [Failed, Succeeded].repeat(flaps);
        for end in flapping.into_iter().chain([Failed]) {
            office.run("a", end);
            office.wait(100);
        }
        office.sent.clear();
        let state = office.node.state();
        let id = state.job_named("a").expect("it exists").id;
        let operation = Operation::Acknowledge(id, state.applied(), "by hand".into());
        office.append(Record::Operation(operation));
        office.wait(100);
        office.run("a", Failed);
        office.wait(100);
        assert_eq!(office.events(), ["resolved", "failure"], "{flaps}");
    }
}

#[test]
fn each_run_that_was_lost_during_a_silence_or_before_a_restart_is_sent() {
    for is_silenced in [true, false] {
        let mut office = Office::new(&[job("a")]);
        let runs = [(); 3].map(|()| office.begin("a"));
        if is_silenced {
            office.silence(50);
        }
        let records = office.journal.len() + runs.len();
        for run in runs {
            office.finish(run, FinalState::Lost);
        }
        office.turn();
        if !is_silenced {
            office.sent.clear();
            office.restart(records);
        }
        office.wait(200);
        let texts = String::from_iter(office.sent.drain(..).map(|sent| sent.text));
        for run in runs {
            let id = format!(r#""id":"{}-{}-1""#, run.group, run.node);
            assert_eq!(texts.matches(&id).count(), 1, "{is_silenced}: {id} in {texts}");
        }
    }
}
