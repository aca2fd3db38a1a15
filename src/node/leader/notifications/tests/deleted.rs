//! Runs that fail although their job is deleted.

use super::reports::plain;
use super::*;
use FinalState::{Failed, Killed, Lost, Succeeded, TimedOut};
use bellwether_job::NotificationKind::{Failure, Missed, Output, Recovery};
use bellwether_scheduler::store::Retry;

impl Office {
    /// The events since the last call. Neither time nor a new leader adds one, and no alert is
    /// left.
    #[track_caller]
    fn final_events(&mut self) -> String {
        self.wait(100);
        let events = self.events().join(" ");
        self.restart(self.journal.len());
        self.wait(100);
        assert_eq!(self.events(), [""; 0], "after {events:?}");
        assert_eq!(self.node.state().notifications().alerted_jobs().count(), 0);
        events
    }
}

#[test]
fn the_failure_of_a_deleted_job_goes_once_to_those_who_would_have_got_it() {
    let usual = &[Failure, Recovery, Missed][..];
    for (on, after, end, wanted) in [
        (usual, 1, Failed, "failure"),
        (usual, 1, TimedOut, "failure"),
        (usual, 1, Lost, "failure"),
        (usual, 1, Succeeded, ""),
        (usual, 1, Killed, ""),
        (usual, 2, Failed, ""),
        (usual, 2, Lost, "missed"),
        (&[Missed], 1, Lost, "missed"),
        (&[Recovery, Missed], 1, Failed, ""),
    ] {
        for keep in [0, 5] {
            let mut spec = Spec { keep, retries: 2, ..job("a") };
            spec.notify[0].on = on.into();
            spec.notify[0].after = after;
            let mut office = Office::new(&[spec]);
            let run = office.begin("a");
            office.delete("a");
            office.wait(5);
            office.end(run, end);
            assert_eq!(office.final_events(), wanted, "{on:?} {after} {end:?} {keep}");
        }
    }
}

#[test]
fn the_message_says_that_the_job_is_deleted_and_does_not_replace_the_output() {
    let mut spec = job("a");
    spec.notify[0].on = vec![Failure, Output];
    let mut office = Office::new(&[spec]);
    let run = office.begin("a");
    office.delete("a");
    office.finish_printing(run, TimedOut);
    office.turn();
    let json: serde_json::Value = serde_json::from_str(&office.sent[1].text).expect("JSON");
    let text = json["text"].as_str().expect("a text");
    assert!(text.starts_with("a failed on "), "{text}");
    assert!(text.ends_with(". The job has been deleted, so the run is not retried."), "{text}");
    assert_eq!(json["execution"]["job_deleted"], true);
    assert_eq!(office.final_events(), "output failure");
}

#[test]
fn a_silence_or_a_suspension_outlasts_the_deletion() {
    let silence: fn(&mut Office) = |office| office.silence(20);
    let disable: fn(&mut Office) = |office| office.put(&Spec { disabled: true, ..job("a") });
    for (suspend, seconds, wanted) in [(silence, 5, ""), (silence, 30, "failure"), (disable, 5, "")]
    {
        let mut office = Office::new(&[job("a")]);
        let run = office.begin("a");
        suspend(&mut office);
        office.delete("a");
        office.wait(seconds);
        office.end(run, Failed);
        assert_eq!(office.final_events(), wanted, "{seconds}");
    }
}

/// The agent is restarted without the records that follow the end and the deletion.
#[test]
fn a_new_leader_notifies_the_failure_whether_it_precedes_or_follows_the_deletion() {
    for (is_deleted_first, retries) in [(true, 0), (false, 0), (false, 1)] {
        for end in [Failed, Lost] {
            let mut office = Office::new(&[Spec { retries, ..plain("a") }]);
            office.use_rules(&job("a").notify);
            let run = office.begin("a");
            let before = office.journal.len();
            if is_deleted_first {
                office.delete("a");
                office.finish(run, end);
            } else {
                office.finish(run, end);
                office.delete("a");
            }
            let case = format!("{is_deleted_first} {retries} {end:?}");
            assert_eq!(office.final_events(), "failure", "{case}");
            office.restart(before + 2);
            assert_eq!(office.final_events(), "failure", "the decision was lost: {case}");
        }
    }
}

#[test]
fn a_failure_whose_retry_the_deletion_cancels_is_notified_unless_the_job_is_ephemeral() {
    for (ephemeral, wanted) in [(false, "failure"), (true, "")] {
        let mut office = Office::new(&[Spec { retries: 1, ephemeral, ..job("a") }]);
        let run = office.begin("a");
        office.finish(run, Failed);
        office.append(Record::Retry(Retry { run, node: run.node, not_before: at(600).wall }));
        assert_eq!(office.events(), [""; 0]);
        office.delete("a");
        assert_eq!(office.final_events(), wanted);
    }
}

#[test]
fn a_deletion_does_not_repeat_what_was_notified() {
    for (on, end, wanted) in [
        (&[Failure, Recovery][..], Failed, "failure resolved"),
        (&[Failure], Failed, "failure"),
        (&[Missed], Lost, "missed"),
    ] {
        let mut spec = job("a");
        spec.notify[0].on = on.into();
        let mut office = Office::new(&[spec]);
        office.run("a", end);
        office.delete("a");
        assert_eq!(office.final_events(), wanted);
    }
}

#[test]
fn the_runs_of_one_due_time_on_several_nodes_are_one_failure() {
    for ends in [[Failed, Succeeded, Succeeded], [Failed, Failed, Failed]] {
        let mut office = Office::new(&[job("a")]);
        let nodes = [97, 98, 99].map(|id| NodeId::new(id).expect("not 0"));
        let group = office.claim_on("a", nodes.into());
        let runs = nodes.map(|node| RunId { group, node, attempt: 1 });
        office.delete("a");
        office.end(runs[0], ends[0]);
        office.end(runs[1], ends[1]);
        office.end(runs[2], ends[2]);
        assert_eq!(office.final_events(), "failure", "{ends:?}");
    }
}

#[test]
fn a_failure_on_one_node_is_notified_while_the_others_run_and_not_again_after_a_deletion() {
    for (is_deleted, wanted) in [(false, ""), (true, "resolved")] {
        let mut office = Office::new(&[job("a")]);
        let nodes = [98, 99].map(|id| NodeId::new(id).expect("not 0"));
        let group = office.claim_on("a", nodes.into());
        let runs = nodes.map(|node| RunId { group, node, attempt: 1 });
        office.end(runs[0], Failed);
        assert_eq!(office.events(), ["failure"]);
        if is_deleted {
            office.delete("a");
        }
        office.end(runs[1], Failed);
        office.wait(100);
        assert_eq!(office.events().join(" "), wanted);
    }
}

#[test]
fn dkrons_webhook_gets_the_failure_of_a_deleted_job_once() {
    let mut office = Office::new(&[plain("a")]);
    office.use_webhooks(&[Failure, Missed]);
    let run = office.begin("a");
    office.delete("a");
    office.end(run, Lost);
    assert_eq!(office.told(), ["start a", "failure a"]);
}

#[test]
fn an_ephemeral_job_recovers_by_the_success_that_deletes_it() {
    let mut office = Office::new(&[Spec { ephemeral: true, ..job("a") }]);
    office.run("a", Failed);
    office.run("a", Succeeded);
    assert_eq!(office.final_events(), "failure recovery");
}
