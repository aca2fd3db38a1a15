//! Mails with the output of a run.

use bellwether_base::exec::order::StartStage;
use bellwether_base::exec::output::{OutputPart, PIECE_BYTES};
use bellwether_scheduler::store::ProcessFailure;

use super::*;

const PRINTED: u64 = 100_000;

fn mailed_job() -> Spec {
    let on = vec![NotificationKind::Output];
    let rule = NotificationRule { mail: "root".into(), on, ..NotificationRule::default() };
    Spec { notify: vec![rule], ..job("a") }
}

fn office() -> Office {
    Office::new(&[mailed_job()])
}

fn failed_at(stage: StartStage) -> Option<Reason> {
    Some(Reason::Process(ProcessFailure::Start { stage, errno: 0 }))
}

impl Office {
    fn fail_with_output(&mut self, output_bytes: u64, reason: Option<Reason>) {
        let node = node_id();
        let run = RunId { group: self.claim_on("a", vec![node]), node, attempt: 1 };
        self.local_run = Some(run);
        let decided = Ending::decided(FinalState::Failed, Reason::Overlap, at(self.second).wall);
        let ending = Ending { reason, output_bytes, ..decided };
        self.append(Record::Finished(Finished { run, ending, tail: Vec::new() }));
    }

    fn respond(&mut self, question: OutputQuestion, count: usize) {
        let part = OutputPart {
            wanted: question.offset,
            start: question.offset,
            bytes: b"x\n".repeat(count / 2),
            ..OutputPart::default()
        };
        self.node.handle(Input::Spool(node_id(), question.number, part), at(self.second));
        self.settle();
    }
}

fn is_whole(mail: &Sent) -> bool {
    let (_, text) = mail.text.split_once("\n\n").expect("it has headers");
    assert!(text.ends_with("disk full\\n\n"), "it has the end");
    if text.starts_with("[This is the last 11 of 100000 bytes.") {
        return false;
    }
    assert_eq!(text.len() as u64, PRINTED + 1);
    true
}

#[test]
fn a_mail_has_only_the_end_if_the_node_does_not_send_the_rest() {
    for (parts, second, wanted) in [
        (&[PIECE_BYTES, PIECE_BYTES][..], 0, true),
        (&[PIECE_BYTES, 0], 0, false),
        (&[0], 0, false),
        (&[PIECE_BYTES], 5, false),
        (&[], 5, false),
    ] {
        let mut office = office();
        office.fail_with_output(PRINTED, None);
        for count in parts {
            let question = office.question.take().expect("the leader has asked");
            office.respond(question, *count);
            // The network may repeat it.
            office.respond(question, *count);
        }
        office.wait(10);
        let sent = Vec::from_iter(office.sent.iter().map(|it| (it.second, is_whole(it))));
        assert_eq!(sent, [(second, wanted)], "{parts:?}");
    }
}

#[test]
fn a_long_mail_that_is_refused_is_retried_as_a_short_one() {
    let mut office = office();
    office.accepts = |attempt| attempt > 1;
    office.fail_with_output(PRINTED, None);
    while let Some(question) = office.question.take() {
        office.respond(question, PIECE_BYTES);
    }
    office.wait(2);
    assert_eq!(Vec::from_iter(office.sent.iter().map(is_whole)), [true, false]);
}

#[test]
fn why_a_job_cannot_start_is_mailed_once() {
    let mut office = office();
    for (reason, wanted) in [
        (None, 1),
        (None, 1),
        (failed_at(StartStage::Refused), 1),
        (failed_at(StartStage::Refused), 0),
        (failed_at(StartStage::Pipe), 1),
        (None, 1),
        (failed_at(StartStage::Pipe), 1),
    ] {
        office.fail_with_output(5, reason);
        office.wait(1);
        assert_eq!(office.sent.drain(..).count(), wanted, "{reason:?}");
    }
}

/// The number of mails for three more runs that cannot start.
fn mails_of_failed_starts(office: &mut Office) -> usize {
    for _ in 0..3 {
        office.fail_with_output(5, failed_at(StartStage::Refused));
        office.wait(1);
    }
    office.sent.drain(..).count()
}

#[test]
fn why_a_job_cannot_start_is_mailed_after_a_silence() {
    let mut office = office();
    office.silence(60);
    assert_eq!(mails_of_failed_starts(&mut office), 0);
    office.wait(60);
    assert_eq!(mails_of_failed_starts(&mut office), 1);
}

#[test]
fn why_a_job_cannot_start_is_mailed_to_a_new_recipient() {
    let mut office = Office::new(&[Spec { notify: Vec::new(), ..job("a") }]);
    assert_eq!(mails_of_failed_starts(&mut office), 0);
    office.put(&mailed_job());
    assert_eq!(mails_of_failed_starts(&mut office), 1);
}
