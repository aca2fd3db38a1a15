//! What recipients are told about missed due times while other alerts begin and end.

use super::*;
use FinalState::{Failed, Lost, Missed, Succeeded};
use bellwether_scheduler::store::Inputs;

impl Office {
    /// A fire of the job `a` on two nodes ends so.
    fn run_on_both(&mut self, ends: [FinalState; 2]) {
        let job = self.node.state().job_named("a").expect("it exists");
        let due = Some(job.decided_until.max(at(self.second).wall.second()).plus(1));
        let targets = vec![worker(0), worker(1)];
        let claim = Claim {
            job: job.id,
            version: job.version,
            due,
            clock_era: 0,
            trigger: FireTrigger::Schedule,
            targets: targets.clone(),
            parent: None,
            inputs: Inputs::default(),
        };
        let group = self.node.append(Record::Claim(claim), "test");
        self.turn();
        for (node, end) in targets.into_iter().zip(ends) {
            self.end(RunId { group, node, attempt: 1 }, end);
        }
        self.wait(61);
    }
}

#[test]
fn misses_are_told_once_until_a_success_on_all_nodes_whatever_other_alerts_do() {
    let [good, partial, bad] = [[Succeeded; 2], [Succeeded, Missed], [Failed, Missed]];
    for (fires, wanted) in [
        (&[partial, bad, partial, partial][..], "missed, failure, recovery of a part"),
        (&[bad, partial, partial, good, partial], "failure, missed, recovery of a part, missed"),
        (&[bad, good, partial], "failure, missed, recovery, missed"),
        (&[[Lost, Failed], bad, bad], "failure, missed"),
        (&[good, partial, partial, [Missed; 2], [Missed; 2], partial], "missed, missed"),
        (&[good, [Missed; 2], [Missed; 2], partial], "missed"),
    ] {
        for restarts in [false, true] {
            let mut office = Office::new(&[job("a")]);
            for ends in fires {
                office.run_on_both(*ends);
                if restarts {
                    office.restart(office.journal.len());
                }
            }
            let mut told = Vec::new();
            for sent in &office.sent {
                let json: serde_json::Value = serde_json::from_str(&sent.text).expect("JSON");
                for one in json["jobs"].as_array().map_or(std::slice::from_ref(&json), |all| all) {
                    let is_part = one["text"].to_string().contains("its missed runs stays open.");
                    let part = if is_part { " of a part" } else { "" };
                    told.push(format!("{}{part}", one["event"].as_str().expect("a text")));
                }
            }
            assert_eq!(told.join(", "), wanted, "{fires:?}, {restarts}");
        }
    }
}

#[test]
fn the_misses_of_one_node_are_told_once_although_the_history_drops_their_beginning() {
    let mut office = Office::new(&[Spec { keep: 2, ..job("a") }]);
    office.run_on_both([Succeeded; 2]);
    for _ in 0..6 {
        office.run_on_both([Succeeded, Missed]);
    }
    assert_eq!(office.events(), ["missed"]);
}

#[test]
fn the_end_of_a_long_run_does_not_end_the_misses() {
    let mut office = Office::new(&[Spec { warn_after: Some(Duration::from_secs(30)), ..job("a") }]);
    let run = office.begin("a");
    office.report_process(run);
    office.miss("a");
    office.wait(70);
    let ending = Ending::decided(FinalState::Killed, Reason::Replaced, at(office.second).wall);
    office.append(Record::Finished(Finished { run, ending, tail: Vec::new() }));
    office.wait(100);
    office.miss("a");
    office.wait(100);
    assert!(office.sent[2].text.contains("its missed runs stays open."), "{:?}", office.sent);
    assert_eq!(office.events(), ["missed", "long", "resolved"]);
}

#[test]
fn a_success_ends_the_misses_of_a_job_without_a_history() {
    let mut office = Office::new(&[Spec { keep: 0, ..job("a") }]);
    for _ in 0..2 {
        office.miss("a");
        office.wait(100);
        office.run("a", Succeeded);
    }
    assert_eq!(office.events(), ["missed", "missed"]);
}

#[test]
fn the_misses_of_a_deleted_job_are_forgotten() {
    let mut office = Office::new(&[job("a")]);
    office.miss("a");
    let job = office.node.state().job_named("a").expect("it exists").id;
    office.append(Record::JobDelete { job, kill: false });
    office.wait(100);
    assert_eq!(office.node.state().notifications().alerted_jobs().count(), 0);
    assert_eq!(office.events(), ["missed"]);
}

#[test]
fn a_drained_node_that_a_rerun_leaves_out_is_no_new_alert() {
    for (reason, count) in [(Reason::Drained, 0), (Reason::Unreachable, 1)] {
        let mut office = Office::new(&[job("a")]);
        let run = office.begin("a");
        let ending = Ending::decided(Missed, reason, at(office.second).wall);
        office.append(Record::Finished(Finished { run, ending, tail: Vec::new() }));
        office.wait(61);
        assert_eq!(office.sent.len(), count, "{reason:?}");
    }
}

#[test]
fn a_scheduled_run_whose_node_is_drained_while_it_waits_is_told() {
    let mut office = Office::new(&[Spec { catchup: bellwether_job::Catchup::Skip, ..job("a") }]);
    let job = office.node.state().job_named("a").expect("it exists");
    let node = NodeId::new(99).expect("not 0");
    let claim = Claim {
        job: job.id,
        version: job.version,
        due: Some(job.decided_until.plus(1)),
        clock_era: 0,
        trigger: FireTrigger::Schedule,
        targets: vec![node],
        parent: None,
        inputs: Inputs::default(),
    };
    let group = office.node.append(Record::Claim(claim), "test");
    office.turn();
    let run = RunId { group, node, attempt: 1 };
    let ending = Ending::decided(Missed, Reason::Drained, at(office.second).wall);
    office.append(Record::Finished(Finished { run, ending, tail: Vec::new() }));
    office.wait(61);
    assert_eq!(office.sent.len(), 1);
}

#[test]
fn a_success_on_one_node_says_whether_the_job_is_still_in_trouble() {
    let [good, partial, bad] = [[Succeeded; 2], [Succeeded, Missed], [Succeeded, Failed]];
    for (fires, is_open) in [
        (&[good, good][..], false),
        (&[bad, bad, bad], true),
        (&[bad, bad, good], false),
        (&[partial, partial, partial], true),
        (&[bad, partial, partial], true),
        (&[partial, partial, good], false),
    ] {
        let mut spec = job("a");
        spec.notify[0].on = {
            use NotificationKind::{Failure, Missed, Recovery, Success};
            vec![Failure, Recovery, Missed, Success]
        };
        let mut office = Office::new(&[spec]);
        for ends in fires {
            office.run_on_both(*ends);
        }
        office.wait(61);
        let mut last = None;
        for sent in &office.sent {
            let json: serde_json::Value = serde_json::from_str(&sent.text).expect("JSON");
            for one in json["jobs"].as_array().map_or(std::slice::from_ref(&json), |all| all) {
                if one["event"] == "success" {
                    last = one["alert_open"].as_bool();
                }
            }
        }
        assert_eq!(last, Some(is_open), "{fires:?}");
    }
}
