//! Tests of the messages: tables of notifications with the texts that people and programs get.

mod incidents;
mod outages;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use bellwether_api_types::Quorum;
use bellwether_base::exec::order::{INPUT_MAX_BYTES, Program};
use bellwether_base::ident::{
    Boot, ClusterId, Epoch, Index, Instance, JobId, NodeId, NotificationId, RecipientId, RunId,
    StoreId,
};
use bellwether_base::time::{Mono, Now, Wall};
use bellwether_cron::Zone;
use bellwether_cron::civil::parse_rfc3339;
use bellwether_job::fields::http;
use bellwether_job::fields::response::CallResult;
use bellwether_job::{Concurrency, Executor, NotificationKind, NotificationRule, Spec};
use bellwether_scheduler::schedule::{Scheduler, earliest_start, timing};
use bellwether_scheduler::store::{
    Claim, Condition, Ending, Entry, Facts, FinalState, Finding, Finished, FireTrigger, Impairment,
    Inputs, JobPut, Member, MemberState, Notification, NotificationChanges, Operation, Overlap,
    ProblemCause, ProblemSubject, Reason, Record, Servers, Skip, SkipReason, StandingProblem,
    State, StateChange, Subject,
};

use super::*;

/// A Thursday.
const NOW: &str = "2026-12-17T12:00:00Z";

struct World {
    state: State,
    scheduler: Scheduler,
    zones: BTreeMap<String, Zone>,
    settings: NotificationSettings,
    outputs: BTreeMap<Index, Vec<u8>>,
    failed: BTreeSet<NodeId>,
    runs_left: BTreeMap<NodeId, u32>,
    quorum: Quorum,
}

fn at(time: &str) -> Wall {
    let time = if time.len() == 5 { format!("2026-12-17T{time}:00Z") } else { time.to_owned() };
    parse_rfc3339(&time).unwrap()
}

fn node() -> NodeId {
    NodeId::new(1).unwrap()
}

fn put(spec: Spec) -> Record {
    let schedule = "0 3 * * *".to_owned();
    let spec = Spec { schedule, timezone: "UTC".into(), command: "true".into(), ..spec };
    let put = JobPut {
        name: spec.name.clone(),
        spec: spec.to_bytes(),
        timing: timing(&spec),
        facts: Facts {
            keep: spec.keep as u16,
            overlap: if spec.concurrency == Concurrency::Replace {
                Overlap::Replace
            } else {
                Overlap::Allow
            },
            ..Facts::default()
        },
        mark: None,
        anchor: None,
    };
    Record::JobPut(put)
}

impl World {
    fn new() -> Self {
        let mut world = Self {
            state: State::new(),
            scheduler: Scheduler::default(),
            zones: [("UTC".to_owned(), Zone::utc())].into(),
            settings: NotificationSettings::default(),
            outputs: BTreeMap::new(),
            failed: BTreeSet::new(),
            runs_left: BTreeMap::new(),
            quorum: Quorum { voters: 1, responding: 1, full: 0, has_leader: true },
        };
        world.apply("00:00", Record::Config(Servers::of(ClusterId(5), vec![node()])));
        let now = Now { mono: Mono(0), wall: at("00:00") };
        world.scheduler.become_leader(&world.state, &world.zones, now);
        world.apply(
            "00:00",
            Record::Node(Member {
                id: node(),
                store: StoreId(1),
                boot: Boot(1),
                name: "db1".into(),
                address: String::new(),
                server: true,
                work: true,
                tags: Vec::new(),
                version: "1.0".into(),
                schema: bellwether_scheduler::store::SCHEMA,
                refused: None,
                state: MemberState::Registered,
            }),
        );
        world
    }

    fn apply(&mut self, time: &str, record: Record) -> Index {
        let index = Index(self.state.applied().0 + 1);
        let actor = "test".to_owned();
        self.state.apply(Entry { index, epoch: Epoch(1), wall: at(time), actor, record });
        index
    }

    fn job(&mut self, spec: Spec) -> JobId {
        let id = JobId(self.apply("00:00", put(spec)).0);
        self.scheduler.job_put(&self.state, id, &self.zones);
        id
    }

    /// The miss of the due time `due`.
    fn skip(&self, job: JobId, due: &str) -> Skip {
        Skip {
            job,
            clock_era: 0,
            after: self.state.job(job).expect("it exists").decided_until,
            until: at(due).second(),
            first: at(due).second(),
            count: 1,
            more: false,
            reason: SkipReason::WindowPassed,
            parent: None,
            node: None,
        }
    }

    fn claim(&mut self, job: JobId, time: &str, inputs: Inputs) -> RunId {
        let claim = Claim {
            job,
            version: self.state.job(job).map_or(0, |job| job.version),
            due: None,
            clock_era: self.state.clock_era(),
            trigger: FireTrigger::Manual,
            targets: vec![node()],
            parent: None,
            inputs,
        };
        RunId { group: self.apply(time, Record::Claim(claim)), node: node(), attempt: 1 }
    }

    /// A run of `job` that began at `started`, and has ended after 31 minutes if `end` says how.
    fn run(&mut self, job: JobId, started: &str, end: Option<(FinalState, &[u8])>) -> RunId {
        let run = self.claim(job, started, Inputs::default());
        if let Some((end, output)) = end {
            let started = at(started);
            let duration_ms = 31 * 60_000;
            let code = if CallResult::read(output).status.is_some() { http::UNEXPECTED } else { 1 };
            let ending = Ending {
                exit_code: (end == FinalState::Failed).then_some(code),
                reason: (end == FinalState::Lost).then_some(Reason::Unreachable),
                started,
                finished: Wall(started.0 + duration_ms),
                duration_ms: duration_ms as u64,
                output_bytes: output.len() as u64,
                ..Ending::decided(end, Reason::Killed, started)
            };
            let finished = Finished { run, ending, tail: output.to_vec() };
            let record = self.apply("12:00", Record::Finished(finished));
            self.outputs.insert(record, output.to_vec());
        }
        run
    }

    /// Lets a new leader decide the notifications that are due, and records them.
    fn decide(&mut self, time: &str) -> Vec<Notification> {
        let mut watch = Watch::new(&self.state, &[], false);
        let changes = watch.decide(&self.state, &self.scheduler, &earliest_start, &[], at(time));
        let decided = changes.decided.clone();
        self.apply(time, Record::Notifications(Box::new(changes)));
        decided
    }

    fn context(&self) -> MessageContext<'_> {
        MessageContext {
            attempt: 1,
            state: &self.state,
            scheduler: &self.scheduler,
            zones: &self.zones,
            default_zone: "UTC",
            groups: &[],
            can_rerun: &|_, _| true,
            settings: &self.settings,
            failed: &self.failed,
            runs_left: &self.runs_left,
            quorum: self.quorum,
            now: at(NOW),
        }
    }

    fn compose(&self, to: &Recipient, notifications: &[Notification], dropped: u32) -> Delivery {
        let context = self.context();
        let wanted = output_records(&self.state, &notifications.iter().collect::<Vec<_>>());
        let is_response =
            |index| self.outputs.get(index).is_some_and(|it| CallResult::read(it).status.is_some());
        assert!(wanted.iter().skip(OUTPUTS_MAX).all(is_response));
        let outputs: Vec<_> =
            wanted.into_iter().map(|index| (index, self.outputs.get(&index).cloned())).collect();
        let numbered: Vec<_> = notifications
            .iter()
            .enumerate()
            .map(|(at, one)| (NotificationId(at as u64 + 17), one))
            .collect();
        let delivery = compose(&context, to, &numbered, dropped, &outputs);
        assert!(delivery.input.len() <= INPUT_MAX_BYTES, "{}", delivery.input.len());
        delivery
    }

    fn json(&self, notifications: &[Notification], dropped: u32) -> Value {
        let command = Recipient::Command("tell 'a b'".into());
        let delivery = self.compose(&command, notifications, dropped);
        assert_eq!(delivery.program, Program::Words(vec!["tell".into(), "a b".into()]));
        serde_json::from_str(&delivery.input).unwrap()
    }

    fn mail(&self, notifications: &[Notification], dropped: u32) -> String {
        let delivery =
            self.compose(&Recipient::Mail("ann@example.org".into()), notifications, dropped);
        let mut words = vec!["sendmail", "-i", "-t"];
        let from = delivery.input.lines().next().and_then(|it| it.strip_prefix("From: "));
        if let Some(from) = from.filter(|from| from.contains('@')) {
            words.extend(["-f", from.rsplit('<').next().unwrap().trim_end_matches('>')]);
        }
        assert_eq!(delivery.program, Program::of(&words));
        assert!(delivery.input.len() <= 10 * 1024, "{}", delivery.input.len());
        assert!(delivery.input.is_ascii());
        delivery.input
    }
}

fn notification(
    job: JobId,
    kind: NotificationKind,
    since: &str,
    run: Option<RunId>,
) -> Notification {
    let recipient = RecipientId(5);
    let since = at(since);
    Notification {
        job,
        recipient,
        kind,
        at: at(NOW),
        since,
        count: 1,
        run,
        report: None,
        first: None,
    }
}

fn named(name: &str) -> Spec {
    Spec { name: name.into(), ..Spec::default() }
}

#[test]
fn each_kind_of_notice_has_a_subject_and_a_sentence() {
    use FinalState::{Failed, Lost, Succeeded};
    use NotificationKind::*;
    let good: Option<(FinalState, &[u8])> = Some((Succeeded, b""));
    let bad: Option<(FinalState, &[u8])> = Some((Failed, b"no space left\n"));
    for (kind, count, runs, subject, sentence) in [
        (
            Failure,
            1,
            &[("03:00", bad)][..],
            "[failing] backup on db1: exit 1",
            "backup failed on db1 at 03:31 (UTC), after 31m: it exited with status 1: \"no space \
             left\".",
        ),
        (
            Failure,
            3,
            &[("03:00", bad)],
            "[failing] backup on db1: exit 1, 3 times in a row",
            "backup failed on db1 at 03:31 (UTC), after 31m: it exited with status 1: \"no space \
             left\".",
        ),
        (
            Recovery,
            0,
            &[("03:00", bad), ("10:00", bad), ("11:00", good)],
            "[recovered] backup: recovered after 9h and 2 failures",
            "backup recovered at 11:31 (UTC), after 9h and 2 failures.",
        ),
        (
            Missed,
            1,
            &[("11:00", Some((Lost, b"")))],
            "[lost] backup on db1: nobody knows how it ended",
            "A run of backup on db1 was lost at 11:31 (UTC): the node could not be reached in \
             time. It may have done its work.",
        ),
        (Late, 0, &[], "[late] backup: no success yet", "backup is late: no success yet."),
        (
            Long,
            0,
            &[("01:00", good), ("02:00", good), ("03:00", good), ("11:18", None)],
            "[long] backup on db1: runs for 42m, usually 31m",
            "backup runs on db1 for 42m, usually 31m.",
        ),
        (
            Long,
            0,
            &[("11:00", good)],
            "[long] backup on db1: ran for 31m",
            "backup ran on db1 for 31m.",
        ),
        (
            Start,
            1,
            &[("11:00", None)],
            "[started] backup on db1",
            "backup started on db1 at 12:00 (UTC).",
        ),
        (
            Success,
            1,
            &[("11:00", good)],
            "[succeeded] backup on db1, after 31m",
            "backup succeeded on db1 at 11:31 (UTC), after 31m.",
        ),
        (
            Reminder,
            4,
            &[("11:00", bad)],
            "[still failing] backup on db1: exit 1, 4 times in a row",
            "backup is still failing since 03:00 (UTC), 4 times in a row: it exited with status \
             1: \"no space left\".",
        ),
        (
            Unstable,
            1,
            &[("11:00", bad)],
            "[unstable] backup: flapping",
            "backup has been flapping since 11:31 (UTC), so you are notified only once a \
             day until it is stable.",
        ),
    ] {
        let mut world = World::new();
        let job = world.job(named("backup"));
        let runs: Vec<RunId> =
            runs.iter().map(|(started, end)| world.run(job, started, *end)).collect();
        let notification =
            Notification { count, ..notification(job, kind, "03:00", runs.last().copied()) };
        let mail = world.mail(std::slice::from_ref(&notification), 0);
        assert!(mail.contains(&format!("Subject: {subject}\n")), "{subject}: {mail}");
        let json = world.json(&[notification], 0);
        assert_eq!((&json["event"], &json["text"]), (&kind.name().into(), &sentence.into()));
    }
}

#[test]
fn the_failure_of_a_lost_run_does_not_say_that_it_has_failed() {
    let mut world = World::new();
    let job = world.job(named("a"));
    let run = world.run(job, "11:00", Some((FinalState::Lost, b"")));
    let json = world.json(&[notification(job, NotificationKind::Failure, "11:31", Some(run))], 0);
    let wanted = "A run of a on db1 was lost at 11:31 (UTC): the node could not be reached in \
                  time. It may have done its work.";
    assert_eq!((&json["event"], &json["text"]), (&"failure".into(), &wanted.into()));
}

#[test]
fn a_short_history_gives_the_number_of_failures_and_the_cause_of_a_later_one() {
    use NotificationKind::{Failure, Recovery};
    for (keep, at) in [(100, "03:31"), (3, "07:31")] {
        let mut world = World::new();
        let job = world.job(Spec { keep, ..named("a") });
        let runs = ["03:00", "04:00", "05:00", "06:00", "07:00"]
            .map(|started| world.run(job, started, Some((FinalState::Failed, b"no space\n"))));
        let failure =
            [Notification { count: 3, ..notification(job, Failure, "03:31", Some(runs[0])) }];
        let mail = world.mail(&failure, 0);
        assert!(mail.contains("a on db1: exit 1, 3 times in a row\n"), "{mail}");
        let json = world.json(&failure, 0);
        let cause = "it exited with status 1: \"no space\"";
        let text = format!("a failed on db1 at {at} (UTC), after 31m: {cause}.");
        assert_eq!(json["text"], text);
        assert_eq!(json["execution"]["output"], "no space\n");
        let good = world.run(job, "08:00", Some((FinalState::Succeeded, b"")));
        let json = world.json(&[notification(job, Recovery, "03:31", Some(good))], 0);
        let end = " and 5 failures.";
        assert!(json["text"].as_str().is_some_and(|text| text.ends_with(end)), "{json}");
    }
}

#[test]
fn each_notification_about_a_rerun_names_its_due_time() {
    use NotificationKind::*;
    let mut world = World::new();
    let job = world.job(named("a"));
    let claim = Claim {
        job,
        version: job.0,
        due: Some(at("01:00").second()),
        clock_era: world.state.clock_era(),
        trigger: FireTrigger::Rerun,
        targets: vec![node()],
        parent: None,
        inputs: Inputs::default(),
    };
    let run = RunId { group: world.apply(NOW, Record::Claim(claim)), node: node(), attempt: 1 };
    for kind in [Failure, Recovery, Missed, Long, Start, Success, Output, Reminder] {
        let text =
            world.json(&[notification(job, kind, "03:00", Some(run))], 0)["text"].to_string();
        assert!(text.contains(" in a rerun for 01:00 (UTC)"), "{text}");
    }
}

#[test]
fn a_notification_names_the_values_that_a_user_has_given() {
    let mut world = World::new();
    let job = world.job(named("a"));
    let text_after = |world: &mut World, (trigger, day): (FireTrigger, &str), end, kind| {
        let mut inputs = Inputs::new([("DAY".to_owned(), day.to_owned())].into(), None);
        inputs.is_other_work = trigger == FireTrigger::Manual;
        let due = (trigger == FireTrigger::Schedule).then(|| at("03:00").second());
        let targets = vec![node()];
        let clock_era = world.state.clock_era();
        let claim =
            Claim { job, version: job.0, due, clock_era, trigger, targets, parent: None, inputs };
        let run = RunId { group: world.apply(NOW, Record::Claim(claim)), node: node(), attempt: 1 };
        let ending = Ending { reason: None, ..Ending::decided(end, Reason::Killed, at(NOW)) };
        world.apply(NOW, Record::Finished(Finished { run, ending, tail: Vec::new() }));
        let message = world.json(&[notification(job, kind, "03:00", Some(run))], 0);
        message["text"].as_str().expect("a text").to_owned()
    };
    for (run, end, kind, wanted) in [
        (
            (FireTrigger::Schedule, "today"),
            FinalState::Succeeded,
            NotificationKind::Success,
            "a succeeded on db1 at 12:00 (UTC), after",
        ),
        (
            (FireTrigger::Manual, "03\n"),
            FinalState::Failed,
            NotificationKind::Failure,
            "a failed on db1 at 12:00 (UTC), with DAY=\"03\\n\"",
        ),
        (
            (FireTrigger::Manual, "03\n"),
            FinalState::Succeeded,
            NotificationKind::Recovery,
            "a recovered at 12:00 (UTC), with DAY=\"03\\n\"",
        ),
    ] {
        let text = text_after(&mut world, run, end, kind);
        assert!(text.starts_with(wanted), "{text}");
    }
}

#[test]
fn a_late_job_whose_runs_are_replaced_says_so() {
    let mut world = World::new();
    let job = world.job(Spec { concurrency: Concurrency::Replace, ..named("sync") });
    for cause in ["", "; each run is replaced by the next one before it ends"] {
        let run = world.run(job, "03:00", None);
        let ending = Ending::decided(FinalState::Killed, Reason::Replaced, at("03:01"));
        world.apply("03:01", Record::Finished(Finished { run, ending, tail: Vec::new() }));
        let json = world.json(&[notification(job, NotificationKind::Late, "03:00", None)], 0);
        assert_eq!(json["text"], format!("sync is late: no success yet{cause}."));
    }
}

#[test]
fn the_subject_has_the_cause_of_a_failed_request() {
    let mut world = World::new();
    let job = world.job(Spec { executor: Executor::Http, ..named("ping") });
    let run = world.run(job, "03:00", Some((FinalState::Failed, b"curl: (1) no HTTP\n")));
    let mail = world.mail(&[notification(job, NotificationKind::Failure, "03:31", Some(run))], 0);
    assert!(mail.contains("Subject: [failing] ping on db1: curl: (1) no HTTP\n"), "{mail}");
}

#[test]
fn missed_due_times_have_a_reason() {
    let mut world = World::new();
    let job = world.job(named("invoices"));
    let skip = Skip {
        job,
        clock_era: world.state.clock_era(),
        after: at("00:00").second(),
        until: at("05:00").second(),
        first: at("03:00").second(),
        count: 2,
        more: false,
        reason: SkipReason::NoNode,
        parent: None,
        node: None,
    };
    world.apply("05:01", Record::Skip(skip));
    let missed =
        Notification { count: 2, ..notification(job, NotificationKind::Missed, "05:01", None) };
    let folded = Some(RunId { group: Index(1), node: node(), attempt: 1 });
    let first = notification(job, NotificationKind::Missed, "03:01", folded);
    let mail = world.mail(&[Notification { at: at("03:01"), ..first }], 0);
    assert!(mail.contains("invoices missed 1 run at 03:00"), "{mail}");
    let mail = world.mail(&[missed], 0);
    assert!(mail.contains("invoices missed 2 runs up to 05:00"), "{mail}");
    assert!(
        mail.contains("Subject: [missed] invoices: 2 runs, no registered node may run it\n"),
        "{mail}"
    );
}

#[test]
fn misses_end_with_the_last_due_time_if_an_earlier_run_is_missed_last() {
    let mut world = World::new();
    let job = world.job(named("invoices"));
    let claim = Claim {
        job,
        version: world.state.job(job).map_or(0, |job| job.version),
        due: Some(at("03:00").second()),
        clock_era: 0,
        trigger: FireTrigger::Schedule,
        targets: vec![node()],
        parent: None,
        inputs: Inputs::default(),
    };
    let run = RunId { group: world.apply("03:00", Record::Claim(claim)), node: node(), attempt: 1 };
    world.apply("05:01", Record::Skip(world.skip(job, "05:00")));
    let ending = Ending::decided(FinalState::Missed, Reason::Unreachable, at("05:02"));
    world.apply("05:02", Record::Finished(Finished { run, ending, tail: Vec::new() }));
    let missed = notification(job, NotificationKind::Missed, "05:02", Some(run));
    let mail = world.mail(&[Notification { count: 2, ..missed }], 0);
    assert!(mail.contains("invoices missed 2 runs up to 05:00"), "{mail}");
}

#[test]
fn the_link_names_a_run_only_if_that_has_started() {
    for (end, has_run) in [(FinalState::Missed, false), (FinalState::Lost, true)] {
        let mut world = World::new();
        world.settings.url = "http://cron.example.org".into();
        let job = world.job(named("invoices"));
        let run = world.run(job, "03:00", Some((end, b"")));
        let json =
            world.json(&[notification(job, NotificationKind::Missed, "03:31", Some(run))], 0);
        let rest = json["url"].as_str().unwrap().split_once("/ui/#/jobs/invoices").unwrap().1;
        assert_eq!(rest.starts_with("/runs/"), has_run, "{json}");
    }
}

#[test]
fn a_mail_has_the_output_and_what_to_do() {
    let mut world = World::new();
    world.settings.url = "http://cron.example.org".into();
    world.settings.mail_subject_prefix = "[Dkron] ".into();
    let note = "Call Ann\nbefore you delete anything.".into();
    let job = world.job(Spec { note, ..named("backup") });
    world.run(job, "2026-12-15T03:00:00Z", Some((FinalState::Succeeded, b"")));
    let output: String = (0..30).map(|line| format!("line {line}\n")).collect();
    let run = world.run(job, "03:00", Some((FinalState::Failed, output.as_bytes())));
    let first = Some(NotificationId(11));
    let failure =
        Notification { first, ..notification(job, NotificationKind::Failure, "03:31", Some(run)) };
    let shown: String = (10..30).map(|line| format!("  line {line}\n")).collect();
    let id = format!("{}-db1-1", run.group);
    let wanted = format!(
        "To: ann@example.org\n\
         Subject: [Dkron] [failing] backup on db1: exit 1\n\
         Date: Thu, 17 Dec 2026 12:00:00 +0000\n\
         Message-ID: <notice.17@0000000000000005.bellwether>\n\
         Auto-Submitted: auto-generated\n\
         References: <notice.11@0000000000000005.bellwether>\n\
         MIME-Version: 1.0\n\
         Content-Type: text/plain; charset=utf-8\n\
         Content-Transfer-Encoding: 7bit\n\n\
         backup failed on db1 at 03:31 (UTC), after 31m: it exited with status 1. The last \
         success was Tue 03:31 (UTC).\n\n\
         {shown}\n\
         Due:          03:00 (UTC)\n\
         Next run:     Fri 03:00 (UTC)\n\
         All output:   bellwether output {id}\n\
         Run again:    bellwether rerun {id} -f\n\
         Acknowledge:  bellwether ack backup --reason TEXT\n\
         Dashboard:    http://cron.example.org/ui/#/jobs/backup/runs/{id}\n\n\
         Note of the job:\n  Call Ann\n  before you delete anything.\n"
    );
    assert_eq!(world.mail(&[failure], 0), wanted);
}

#[test]
fn what_users_write_stays_text() {
    for text in [
        "a\r\nBcc: eve@example.org\r\n\r\n.\r\n",
        "\x1b[2J\0\x07\u{202e}\u{9b}",
        "{{ .Output }} =?UTF-8?B?AAAA?= \"\\ $(id) `id`",
        "\u{1f600}\u{1f600}",
        "50%\r100%\r\ndone\tnow",
    ] {
        let mut world = World::new();
        world.settings.mail_subject_prefix = text.into();
        let job = world.job(Spec { note: text.into(), ..named("резерв") });
        let outputs = [text.as_bytes(), &text.as_bytes()[1..], b"\xff\xfe\xf0\x9f"].concat();
        let run = world.run(job, "03:00", Some((FinalState::Failed, &outputs)));
        let failure = notification(job, NotificationKind::Failure, "03:31", Some(run));
        let mail = world.mail(std::slice::from_ref(&failure), 0);
        let (headers, body) = mail.split_once("\n\n").unwrap();
        for line in headers.lines() {
            let name = line.split(':').next().unwrap();
            let known = ["To", "Subject", "Date", "Message-ID", "Auto-Submitted", "MIME-Version"];
            let is_known = known.contains(&name) || name.starts_with("Content-");
            assert!(is_known || line.starts_with(' '), "{text:?}: {headers}");
            assert!(line.len() <= 900, "{text:?}: {headers}");
        }
        let is_allowed = |byte: u8| byte.is_ascii_graphic() || b" \t\n".contains(&byte);
        assert!(mail.bytes().all(is_allowed), "{text:?}: {mail}");
        assert!(!body.lines().any(|line| line == "."), "{text:?}: {body}");
        let json = world.json(&[failure], 0);
        assert_eq!(json["note"], text);
        assert_eq!(json["execution"]["output"], String::from_utf8_lossy(&outputs).as_ref());
        assert!(!json["text"].as_str().unwrap().contains(char::is_control));
    }
}

#[test]
fn the_longest_texts_fit() {
    for (text, jobs) in [("\u{1}", 120), ("\"", 12), ("\u{202e}", 12), ("\u{1f600}", 12)] {
        let repeated = |bytes: usize| text.repeat(bytes / text.len());
        let mut world = World::new();
        world.settings.url = format!("http://{}", "x".repeat(1_000));
        let url = format!("http://127.0.0.1/{}", "\"".repeat(2_000));
        let template = Template::read(&format!("{{{}", "\"{{.Report}}\"".repeat(20))).unwrap();
        let headers = vec![format!("A: {}", "\"".repeat(1_000)); 8];
        let format = WebhookFormat { url: url.clone(), template: Some(template), headers };
        let name = "я".repeat(128);
        let output = repeated(16 * 1024);
        let mut notifications = Vec::new();
        for number in 0..jobs {
            let name = format!("{}{number:03}", &name[..250]);
            let job = world.job(Spec { note: repeated(4_096), ..named(&name) });
            let end = Some((FinalState::Failed, output.as_bytes()));
            let run = (number < 10).then(|| world.run(job, "03:00", end));
            notifications.push(notification(job, NotificationKind::Failure, "03:31", run));
        }
        for notifications in [&notifications[..1], &notifications] {
            for webhook in [None, Some(format.clone())] {
                world.settings.webhook = webhook;
                world.compose(&Recipient::Webhook(url.clone()), notifications, 0);
            }
            world.json(notifications, 7);
            world.mail(notifications, 7);
            let addresses = vec!["ann@example.org"; 120].join(", ");
            let mail = world.compose(&Recipient::Mail(addresses), notifications, 0);
            assert!(mail.input.lines().all(|line| line.len() <= 900));
        }
    }
}

#[test]
fn several_notices_are_a_summary_with_the_broken_jobs_first() {
    use NotificationKind::{Failure, Late, Missed, Recovery, Start};
    for (kinds, dropped, subject, text) in [
        (
            &[(1, Recovery), (2, Failure), (3, Failure)][..],
            0,
            "[failing] 2 jobs since 03:00 (UTC), and 1 other",
            "2 jobs failing since 03:00 (UTC): j2, j3; 1 job recovered: j1.",
        ),
        (
            &[(1, Failure), (2, Late), (1, Recovery)],
            2,
            "[late] 1 job since 03:00 (UTC), and 3 others",
            "1 job late since 03:00 (UTC): j2; 1 job recovered: j1; 2 more notifications were \
             dropped.",
        ),
        (&[(1, Failure), (1, Recovery)], 0, "[recovered] j1: recovered after 9h", ""),
        (
            &[(1, Failure), (1, Missed)],
            0,
            "[failing] 1 job since 03:00 (UTC), and 1 other",
            "1 job failing since 03:00 (UTC): j1; 1 job with missed runs: j1.",
        ),
        (
            &[(1, Start), (2, Start), (3, Start), (4, Start), (5, Start), (6, Start), (7, Start)],
            0,
            "[started] 7 jobs",
            "7 jobs started: j1, j2, j3, j4, j5 and 2 more.",
        ),
        (&[], 1, "[summary] 1 more notification was dropped", "1 more notification was dropped."),
    ] {
        let mut world = World::new();
        let jobs: Vec<JobId> = (1..=7).map(|job| world.job(named(&format!("j{job}")))).collect();
        let notifications: Vec<Notification> = kinds
            .iter()
            .map(|(job, kind)| notification(jobs[job - 1], *kind, "03:00", None))
            .collect();
        let mail = world.mail(&notifications, dropped);
        assert!(mail.contains(&format!("Subject: {subject}\n")), "{subject}: {mail}");
        let json = world.json(&notifications, dropped);
        assert_eq!(json["event"] == "summary", !text.is_empty());
        assert!(text.is_empty() || json["text"] == text, "{text}: {json}");
    }
}

#[test]
fn a_notice_about_a_deleted_job_is_still_right() {
    let mut world = World::new();
    let job = world.job(named("backup"));
    let run = world.run(job, "03:00", Some((FinalState::Failed, b"no")));
    let failure = notification(job, NotificationKind::Failure, "03:31", Some(run));
    world.apply("12:00", Record::JobDelete { job, kill: false });
    let mail = world.mail(std::slice::from_ref(&failure), 0);
    assert!(mail.contains("backup failed on db1") && !mail.contains("rerun"), "{mail}");
    let unknown = Notification { job: JobId(999), ..failure };
    let json = world.json(std::slice::from_ref(&unknown), 0);
    assert_eq!(json["text"], "deleted job 999 failed on db1 at 12:00 (UTC).");
    assert_eq!(json["execution"], Value::Null);
    assert!(
        world.mail(&[unknown], 0).contains("Subject: [failing] deleted job 999 on db1: failed")
    );
}

/// The options in the input of curl, without its quotes.
fn options(delivery: &Delivery) -> Vec<String> {
    use bellwether_base::exec::{CURL, REQUEST};
    let is_http = delivery.input.starts_with("url = \"http");
    assert_eq!(delivery.program, Program::of(if is_http { &REQUEST } else { &CURL }));
    delivery.input.lines().map(str::to_owned).collect()
}

#[test]
fn a_webhook_gets_a_request_with_a_key() {
    let mut world = World::new();
    world.settings.path = "/opt/bin".into();
    let job = world.job(named("backup"));
    let failure = notification(job, NotificationKind::Failure, "03:31", None);
    let url = "http://127.0.0.1:9/\"hook".to_owned();
    let usual = options(&world.compose(
        &Recipient::Webhook(url.clone()),
        std::slice::from_ref(&failure),
        0,
    ));
    for wanted in [
        r#"url = "http://127.0.0.1:9/\"hook""#,
        r#"write-out = "\nHTTP status %{http_code}\n""#,
        "#same-url-only",
        r#"max-time = "20""#,
        r#"header = "Idempotency-Key: 17-0000000000000005""#,
        r#"header = "Content-Type: application/json""#,
    ] {
        assert!(usual.iter().any(|option| option == wanted), "{wanted}: {usual:?}");
    }
    for (template, headers, body) in [
        (
            r#"{"job":"{{ .JobName }}","ok":{{.Success}}}"#,
            vec![],
            r#"{\"job\":\"backup\",\"ok\":false}"#,
        ),
        ("payload={\"text\":\"{{.text}}\"}", vec![], "payload={\\\"text\\\":\\\"backup%20failed"),
        (
            r#"{"run":{{.execution}},"job":{{.JobName}},"node":{{.node_name}}}"#,
            vec![],
            r#"{\"run\":null,\"job\":\"backup\",\"node\":null}"#,
        ),
        ("a b {{ .event }}", vec!["Content-Type: text/plain".to_owned()], "a b failure"),
    ] {
        let template = Some(Template::read(template).unwrap());
        world.settings.webhook = Some(WebhookFormat { url: url.clone(), template, headers });
        let delivery =
            world.compose(&Recipient::Webhook(url.clone()), std::slice::from_ref(&failure), 0);
        assert_eq!(delivery.env, [("PATH".to_owned(), "/opt/bin".to_owned())]);
        let all = options(&delivery);
        let data = all.iter().find(|option| option.starts_with("data-raw")).unwrap();
        assert!(data.starts_with(&format!("data-raw = \"{body}")), "{body}: {data}");
        let kinds = all.iter().filter(|option| option.contains("Content-Type")).count();
        assert_eq!(kinds, 1, "{all:?}");
    }
}

#[test]
fn starts_have_a_webhook_format_of_their_own() {
    let mut world = World::new();
    let job = world.job(named("backup"));
    let url = "http://127.0.0.1:9/".to_owned();
    let format = |text: &str| {
        let template = Some(Template::read(text).unwrap());
        Some(WebhookFormat { url: url.clone(), template, headers: Vec::new() })
    };
    world.settings.webhook = format("end");
    world.settings.start_webhook = format("start {{.StartTime}}");
    let run = world.run(job, "03:00", None);
    let start = "start 2026-12-17T03:00:00Z";
    for (kind, body) in [(NotificationKind::Start, start), (NotificationKind::Failure, "end")] {
        let one = notification(job, kind, "03:00", Some(run));
        let delivery = world.compose(&Recipient::Webhook(url.clone()), &[one], 0);
        assert!(delivery.input.ends_with(&format!("data-raw = \"{body}\"\n")), "{kind:?}");
    }
}

#[test]
fn a_mail_server_gets_the_password_and_the_mail_on_the_standard_input() {
    let mut world = World::new();
    let job = world.job(named("backup"));
    let run = world.run(job, "03:00", Some((FinalState::Failed, b"\"a\\b\"")));
    world.settings.mail_from = "cron@example.org".into();
    for (host, port, password, wanted) in [
        ("mail.example.org", 587, "s\"ecret", &["ssl-reqd", r#"user = "ann:s\"ecret""#][..]),
        ("localhost", 25, "a", &["ssl", r#"url = "smtp://localhost:25/n1.example.org""#]),
        ("mail.example.org", 465, "", &[r#"url = "smtps://mail.example.org:465/n1.example.org""#]),
    ] {
        let host = host.into();
        let username = "ann".into();
        let password = password.into();
        let ca_file = None;
        let client_name = "n1.example.org".into();
        world.settings.mail_server =
            Some(MailServer { host, port, username, password, ca_file, client_name });
        let failure = notification(job, NotificationKind::Failure, "03:31", Some(run));
        let to = Recipient::Mail("ann@example.org, bob@example.org".into());
        let options = options(&world.compose(&to, &[failure], 0));
        let always = [
            r#"mail-from = "cron@example.org""#,
            r#"mail-rcpt = "bob@example.org""#,
            r#"header = "Subject: [failing] backup on db1: exit 1""#,
        ];
        for wanted in wanted.iter().chain(&always) {
            assert!(options.iter().any(|option| option == wanted), "{wanted}: {options:?}");
        }
    }
}

#[test]
fn a_sender_may_have_any_name() {
    let mut world = World::new();
    let job = world.job(named("backup"));
    for (from, header) in [
        ("cron", "cron"),
        ("Cron Daemon <a@b>", "Cron Daemon <a@b>"),
        (r#"Cron: "db" <a@b>"#, r#""Cron: \"db\"" <a@b>"#),
        ("\"Jörg, Ops\" <a@b>", "=?UTF-8?B?SsO2cmcsIE9wcw==?= <a@b>"),
    ] {
        world.settings.mail_from = from.into();
        let mail = world.mail(&[notification(job, NotificationKind::Late, "03:31", None)], 0);
        assert!(mail.starts_with(&format!("From: {header}\n")), "{mail}");
    }
}

#[test]
fn only_known_names_are_allowed_in_templates() {
    let long = "x".repeat(TEMPLATE_MAX_BYTES + 1);
    let many = "{{.Output}}".repeat(TEMPLATE_NAMES_MAX + 1);
    for (template, error) in [
        ("", None),
        ("{{.JobName}}{{ .Success }}{{- .job_name -}}", None),
        ("{ {.JobName}", None),
        ("{{ .Jobname }}", Some("has {{ .Jobname }}, which is none of .Report, .JobName")),
        ("{{ JobName }}", Some("has {{ JobName }}")),
        ("{{ if .Success }}", Some("has {{ if .Success }}")),
        ("{{ .JobName", Some("has {{ without }}")),
        (&long, Some("has 8193 bytes, at most 8192 are allowed")),
        (&many, Some("has 21 names, at most 20 are allowed")),
    ] {
        match (Template::read(template), error) {
            (Ok(_), None) => {}
            (Err(why), Some(wanted)) => assert!(why.starts_with(wanted), "{template}: {why}"),
            (read, _) => panic!("{template}: {read:?}"),
        }
    }
}

#[test]
fn a_job_of_which_nothing_is_left_counts_as_one_off() {
    let mut world = World::new();
    let backup = world.job(named("backup"));
    for (job, wanted) in [(backup, false), (JobId(999), true)] {
        let json = world.json(&[notification(job, NotificationKind::Success, "03:31", None)], 0);
        assert_eq!(json["one_off"], wanted, "{json}");
    }
}

#[test]
fn templates_can_have_all_keys_of_the_json() {
    let mut world = World::new();
    let job = world.job(named("backup"));
    let json = world.json(&[notification(job, NotificationKind::Late, "03:31", None)], 0);
    let keys: Vec<&String> = json.as_object().unwrap().keys().collect();
    assert_eq!(keys.len(), 16, "{keys:?}");
    for key in keys {
        assert!(Template::read(&format!("{{{{ .{key} }}}}")).is_ok(), "{key}");
    }
}

#[test]
fn a_summary_has_each_status_and_the_first_bodies() {
    let mut world = World::new();
    let mut notifications = Vec::new();
    for number in 0..=OUTPUTS_MAX {
        let mut spec = named(&format!("j{number}"));
        spec.executor = Executor::Http;
        spec.executor_config.insert("url".into(), "http://a/".into());
        let job = world.job(spec);
        let run = world.run(job, "03:00", Some((FinalState::Failed, b"paid\nHTTP status 422\n")));
        notifications.push(notification(job, NotificationKind::Failure, "03:31", Some(run)));
    }
    let json = world.json(&notifications, 0);
    for (at, job) in json["jobs"].as_array().unwrap().iter().enumerate() {
        let bare = job["text_without_output"].to_string();
        assert!(bare.contains("the status 422") && !bare.contains("paid"), "{job}");
        assert_eq!(job["text"].to_string().contains("paid"), at < OUTPUTS_MAX, "{job}");
    }
}

#[test]
fn a_summary_does_not_say_that_outputs_are_gone() {
    let mut world = World::new();
    let mut notifications = Vec::new();
    for number in 0..=OUTPUTS_MAX {
        let job = world.job(named(&format!("j{number}")));
        let run = world.run(job, "03:00", Some((FinalState::Failed, b"no space")));
        notifications.push(notification(job, NotificationKind::Failure, "03:31", Some(run)));
    }
    let json = world.json(&notifications, 0);
    for job in json["jobs"].as_array().unwrap() {
        assert_eq!(job["execution"]["reason"], "it exited with status 1");
    }
    let has_output = |job: &&Value| job["execution"]["output"] == "no space";
    assert_eq!(json["jobs"].as_array().unwrap().iter().filter(has_output).count(), OUTPUTS_MAX);
}

#[test]
fn each_name_in_a_template_has_its_value() {
    let mut world = World::new();
    world.settings.node_name = "n9".into();
    let job = world.job(named("backup"));
    let run = world.run(job, "03:00", Some((FinalState::Failed, b"no\nspace\x1b")));
    for (template, text) in [
        ("{{.JobName}} {{.NodeName}} {{.ReportingNode}}", "backup db1 n9"),
        ("{{.StartTime}} {{.FinishedAt}}", "2026-12-17T03:00:00Z 2026-12-17T03:31:00Z"),
        ("{{.Success}} {{.Output}}", "false no\nspace\\x1b"),
        ("{{.event}} {{.failures_in_a_row}} {{.next}}", "failure 1 2026-12-18T03:00:00Z"),
        ("[{{.JobName}}] {{.Output}}", "[backup] no\nspace"),
        ("{ {{.Output}}", "{ no\nspace"),
        ("output={{.Output}}", "output=no\nspace"),
        ("{{.Report}}", "backup failed on db1"),
    ] {
        world.settings.mail_template = Some(Template::read(template).unwrap());
        let mail =
            world.mail(&[notification(job, NotificationKind::Failure, "03:31", Some(run))], 0);
        let (_, body) = mail.split_once("\n\n").unwrap();
        assert!(body.starts_with(text), "{template}: {body}");
    }
}

#[test]
fn a_merged_mail_fills_its_template_once_for_each_notification() {
    let mut world = World::new();
    let template = "{{.JobName}} {{.Success}}: {{.Output}}";
    world.settings.mail_template = Some(Template::read(template).unwrap());
    let failure = |name: &str| {
        let job = world.job(named(name));
        let run = world.run(job, "03:00", Some((FinalState::Failed, name.as_bytes())));
        notification(job, NotificationKind::Failure, "03:31", Some(run))
    };
    let names: Vec<String> = (0..102).map(|number| format!("j{number}")).collect();
    let all: Vec<Notification> = names.iter().map(String::as_str).map(failure).collect();
    let mail = world.mail(&all[..2], 0);
    assert!(mail.ends_with("\n\nj0 false: j0\n\nj1 false: j1\n"), "{mail}");
    let mail = world.mail(&all, 3);
    assert!(mail.ends_with("\n\nj99 false: \n\nand 5 more\n"), "{mail}");
}

#[test]
fn a_heartbeat_is_a_command_or_a_request() {
    let mut settings = NotificationSettings::default();
    assert_eq!(heartbeat(&settings), None);
    settings.heartbeat = Some(Heartbeat::Command("touch '/tmp/a b'".into()));
    let beat = heartbeat(&settings).unwrap();
    assert_eq!(beat.program, Program::Words(vec!["touch".into(), "/tmp/a b".into()]));
    settings.heartbeat = Some(Heartbeat::Url("http://127.0.0.1:9/ping".into()));
    let options = options(&heartbeat(&settings).unwrap());
    assert!(options.contains(&r#"url = "http://127.0.0.1:9/ping""#.to_owned()), "{options:?}");
}

#[test]
fn the_rules_of_the_agent_can_name_the_owner_of_a_job() {
    let rule = |mail: &str| NotificationRule { mail: mail.into(), ..NotificationRule::default() };
    let defaults = [rule("ops, owner_email")];
    let mut world = World::new();
    for (number, (owner_email, notify, mail)) in [
        ("ann@example.org", vec![], "ops, ann@example.org"),
        ("ann@example.org,bob", vec![], "ops, ann@example.org, bob"),
        ("", vec![], "ops"),
        ("Ann <ann@example.org>", vec![], "ops, ann@example.org"),
        ("the shop team, ann@example.org", vec![], "ops, ann@example.org"),
        ("ann@example.org", vec![rule("own")], "own"),
    ]
    .into_iter()
    .enumerate()
    {
        let owner_email = owner_email.into();
        let id = world.job(Spec { owner_email, notify, ..named(&format!("j{number}")) });
        let job = world.state.job(id).unwrap();
        assert_eq!(rules(&job.spec, &defaults).as_ref(), [rule(mail)], "{number}");
    }
}

/// A busy leader may not have noted until when all was notified.
#[test]
fn a_new_leader_does_not_repeat_missed_due_times() {
    let mut world = World::new();
    let rule = NotificationRule { command: "tell".into(), ..NotificationRule::default() };
    let job = world.job(Spec { name: "a".into(), notify: vec![rule], ..Spec::default() });
    world.apply("03:00", Record::Skip(world.skip(job, "03:00")));
    for expected in [&[NotificationKind::Missed][..], &[]] {
        let mut watch = Watch::new(&world.state, &[], false);
        let changes =
            watch.decide(&world.state, &world.scheduler, &earliest_start, &[], at("03:01"));
        let kinds: Vec<NotificationKind> =
            changes.decided.iter().map(|notification| notification.kind).collect();
        assert_eq!(kinds, expected);
        let changes = NotificationChanges { until: Wall(0), ..changes };
        world.apply("03:01", Record::Notifications(Box::new(changes)));
    }
}

/// Each step claims a due time, or ends the claim with that number at the time of its node.
#[test]
fn a_failure_is_told_whenever_it_ends_and_only_a_later_success_ends_its_alert() {
    let overtaken = "due 01:00, due 02:00, ok 1 02:01, fail 0 02:02";
    let twice = "due 01:00, fail 0 01:01, due 02:00, fail 1 02:01";
    for (after, steps, wanted) in [
        (1, overtaken.to_owned(), "failure 0"),
        (1, format!("{overtaken}, due 03:00, ok 2 03:01"), "failure 0, recovery 2"),
        (1, format!("{overtaken}, rerun 01:00, ok 2 03:01"), "failure 0, recovery 2 rerun"),
        (1, "due 01:00, due 02:00, fail 0 02:02, ok 1 02:01".into(), "failure 0, recovery 1"),
        (
            1,
            "due 01:00, fail 0 01:01, due 02:00, fail 1 02:01, due 03:00, rerun 01:00, ok 3 03:01, \
             ok 2 03:02"
                .into(),
            "failure 0, recovery 2",
        ),
        (2, format!("{twice}, rerun 01:00, ok 2 03:00"), "failure 1"),
        (2, format!("{twice}, rerun 02:00, ok 2 03:00"), "failure 1, recovery 2"),
    ] {
        let mut world = World::new();
        let on = vec![NotificationKind::Failure, NotificationKind::Recovery];
        let rule = NotificationRule { command: "tell".into(), on, after, ..Default::default() };
        let job = world.job(Spec { notify: vec![rule], ..named("a") });
        let mut groups = Vec::new();
        let mut told = Vec::new();
        for step in steps.split(", ") {
            match step.split(' ').collect::<Vec<_>>()[..] {
                [how, time] => {
                    let trigger =
                        if how == "due" { FireTrigger::Schedule } else { FireTrigger::Rerun };
                    let claim = Claim {
                        job,
                        version: job.0,
                        due: Some(at(time).second()),
                        clock_era: world.state.clock_era(),
                        trigger,
                        targets: vec![node()],
                        parent: None, inputs: Inputs::default() };
                    groups.push(world.apply(NOW, Record::Claim(claim)));
                }
                [how, claim, time] => {
                    let group = groups[claim.parse::<usize>().expect("a number")];
                    let end = if how == "ok" { FinalState::Succeeded } else { FinalState::Failed };
                    let ending =
                        Ending { reason: None, ..Ending::decided(end, Reason::Killed, at(time)) };
                    let run = RunId { group, node: node(), attempt: 1 };
                    world.apply(NOW, Record::Finished(Finished { run, ending, tail: Vec::new() }));
                }
                _ => panic!("{step}"),
            }
            let mut watch = Watch::new(&world.state, &[], false);
            let changes =
                watch.decide(&world.state, &world.scheduler, &earliest_start, &[], at(NOW));
            for one in &changes.decided {
                let claim = groups.iter().position(|it| Some(*it) == one.run.map(|run| run.group));
                let text = world.json(std::slice::from_ref(one), 0)["text"].to_string();
                let of = if text.contains(", in a rerun for 01:00") { " rerun" } else { "" };
                told.push(format!("{} {}{of}", one.kind.name(), claim.expect("it has a run")));
            }
            world.apply(NOW, Record::Notifications(Box::new(changes)));
        }
        assert_eq!(told.join(", "), wanted, "{steps}");
    }
}

#[test]
fn a_lost_run_is_told_unless_it_is_the_failure_that_is_told() {
    use NotificationKind::{Failure, Missed};
    for (other, wanted) in [
        (FinalState::Failed, &[Missed, Failure][..]),
        (FinalState::Missed, &[Failure, Missed]),
        (FinalState::Succeeded, &[Failure]),
    ] {
        let mut world = World::new();
        let rule = NotificationRule { command: "tell".into(), ..NotificationRule::default() };
        let job = world.job(Spec { notify: vec![rule], ..named("a") });
        world.decide("00:00");
        let targets = vec![node(), NodeId::new(2).expect("it is not 0")];
        let claim = Claim {
            job,
            version: job.0,
            due: None,
            clock_era: world.state.clock_era(),
            trigger: FireTrigger::Manual,
            targets: targets.clone(),
            parent: None,
            inputs: Inputs::default(),
        };
        let group = world.apply(NOW, Record::Claim(claim));
        for (node, end) in targets.into_iter().zip([other, FinalState::Lost]) {
            let run = RunId { group, node, attempt: 1 };
            let ending = Ending::decided(end, Reason::LauncherGone, at(NOW));
            world.apply(NOW, Record::Finished(Finished { run, ending, tail: Vec::new() }));
        }
        let mut watch = Watch::new(&world.state, &[], false);
        let changes = watch.decide(&world.state, &world.scheduler, &earliest_start, &[], at(NOW));
        let kinds: Vec<_> = changes.decided.iter().map(|one| one.kind).collect();
        assert_eq!(kinds, wanted, "{other:?}");
    }
}

/// The former leader has recorded the miss, but no notification.
#[test]
fn a_new_leader_tells_what_its_predecessor_has_missed_also_if_the_job_runs_at_once() {
    for is_lost in [false, true] {
        let mut world = World::new();
        let rule = NotificationRule { command: "tell".into(), ..NotificationRule::default() };
        let rule = NotificationRule { on: vec![NotificationKind::Missed], ..rule };
        let job = world.job(Spec { notify: vec![rule], ..named("a") });
        world.decide("00:00");
        let run = world.run(job, "03:00", None);
        world.run(job, "04:00", Some((FinalState::Succeeded, b"")));
        let end = if is_lost { FinalState::Lost } else { FinalState::Missed };
        let ending = Ending::decided(end, Reason::LauncherGone, at(NOW));
        world.apply(NOW, Record::Finished(Finished { run, ending, tail: Vec::new() }));
        let mut watch = Watch::new(&world.state, &[], false);
        let next = world.run(job, NOW, None);
        watch.applied(&world.state, &StateChange::Claimed(job, next.group));
        let changes = watch.decide(&world.state, &world.scheduler, &earliest_start, &[], at(NOW));
        let found: Vec<_> = changes.decided.iter().map(|one| (one.kind, one.run)).collect();
        assert_eq!(found, [(NotificationKind::Missed, Some(run))], "{end:?}");
    }
}

/// A leader that wants to act at once, but cannot, uses a whole processor until it can.
#[test]
fn recipients_that_fail_leave_room_for_others_and_waiting_messages_want_no_turn() {
    use deliver::outbox::{DELIVERIES_MAX, RETRIES_MAX};
    let mut world = World::new();
    let job = world.job(named("backup"));
    let rule = |number| NotificationRule {
        command: format!("tell {number}"),
        ..NotificationRule::default()
    };
    world.settings.rules = (0..DELIVERIES_MAX + 4).map(rule).collect();
    let decided = world.settings.rules.iter().flat_map(recipients).map(|to| {
        let recipient = to.id();
        Notification { recipient, ..notification(job, NotificationKind::Failure, "03:00", None) }
    });
    let changes =
        NotificationChanges { decided: decided.collect(), ..NotificationChanges::default() };
    world.apply("03:00", Record::Notifications(Box::new(changes)));
    let mut outbox = Outbox::default();
    let mut now = Mono(1);
    for id in outbox.ready(&world.state, now) {
        assert_eq!(outbox.begin(&world.context(), id, &[], now), None);
    }
    assert_eq!(outbox.poll_timeout(), Some(now));
    for wanted in [DELIVERIES_MAX, 4 + RETRIES_MAX, RETRIES_MAX] {
        let later = now + std::time::Duration::from_secs(20);
        let mut begun = 0;
        while let Some(message) = outbox.next_due(now) {
            message.set_step(DeliveryStep::Runs(Instance(1), later));
            begun += 1;
        }
        assert_eq!((begun, outbox.poll_timeout()), (wanted, Some(later)));
        let runs = |message: &&mut OpenMessage| matches!(message.step(), DeliveryStep::Runs(..));
        for message in outbox.messages().map(|(_, message)| message).filter(runs) {
            assert!(message.attempted(false, now));
        }
        now = later;
    }
}

#[test]
fn a_mail_about_output_has_all_that_is_kept_and_says_what_is_missing() {
    use FinalState::{Failed, Succeeded};
    let lines: String = (0..2_000).map(|line| format!("{line:07}\n")).collect();
    let escapes = "\u{1}".repeat(16_384);
    for (end, output, is_kept, subject, start) in [
        (Succeeded, "hello", true, "backup on db1", "hello\n"),
        (Failed, &lines, true, "backup on db1: exit 1", &lines),
        (Succeeded, "ERROR\rok\r\n", true, "backup on db1", "ERROR\nok\n"),
        (Succeeded, "hello", false, "backup on db1", "[This is the last 0 of 5 bytes. All output"),
        (Succeeded, &escapes, true, "backup on db1", "[This is the last 10240 of 16384 bytes."),
    ] {
        let mut world = World::new();
        world.settings.mail_template = Some(Template::read("{{.JobName}}").unwrap());
        let job = world.job(named("backup"));
        let run = world.run(job, "03:00", Some((end, output.as_bytes())));
        let report = world.state.job(job).unwrap().execution(run).map(|run| Box::new(run.report()));
        world.apply("12:00", Record::HistoryCleared(job));
        world.outputs.retain(|_, _| is_kept);
        let one = notification(job, NotificationKind::Output, "03:31", Some(run));
        let to = Recipient::Mail("root".into());
        let mail = world.compose(&to, &[Notification { report, ..one }], 0).input;
        let (head, body) = mail.split_once("\n\n").unwrap();
        assert!(head.starts_with(&format!("To: root\nSubject: [output] {subject}\n")), "{head}");
        assert!(body.starts_with(start), "{body}");
    }
}

#[test]
fn a_notification_about_a_node_says_how_many_voters_may_fail() {
    use NotificationKind::{Failure, Recovery};
    let lost = "Node db1 has not responded since 11:00 (UTC). 2 of 3 voters respond; if another \
                fails, nothing is started. Run bellwether status on db1. If it will neither \
                return nor be rebuilt: bellwether voters remove db1, then bellwether node remove \
                db1.";
    let low = "Node db1 has had a nearly full disk since 11:00 (UTC); its reserve lasts for about \
               5800 more runs. The cluster survives the loss of 1 server. Free space on the disk \
               with the data \
               directory of db1.";
    let back = "Node db1 works again, after 1h. The cluster survives the loss of 1 server.";
    let reinstalled = "Node db1 was reinstalled, and has joined again.";
    let removed = "Node db1 has left the cluster, or was removed or replaced.";
    for (kind, responding, label, event, text) in [
        (Failure, 2, "unreachable", "node_failure", lost),
        (Failure, 3, "impaired", "node_failure", low),
        (Recovery, 3, "recovered", "node_recovery", back),
        (Recovery, 2, "recovered", "node_recovery", "Node db1 works again, after 1h."),
        (Recovery, 3, "removed", "node_recovery", removed),
        (Recovery, 3, "reinstalled", "node_recovery", reinstalled),
    ] {
        let mut world = World::new();
        world.quorum = Quorum { voters: 3, responding, full: 0, has_leader: true };
        world.runs_left.insert(node(), 5_800);
        if responding == 2 {
            world.failed.insert(node());
        }
        if text == removed || text == reinstalled {
            let name = if text == removed { "db2" } else { "db1" };
            let other = vec![NodeId::new(2).unwrap()];
            let member = Member { id: other[0], ..world.state.member(node()).unwrap().clone() };
            world.apply("11:30", Record::Node(Member { name: name.into(), ..member }));
            world.apply("11:30", Record::Config(Servers::of(ClusterId(5), other)));
            world.apply("11:30", Record::Operation(Operation::Remove(node())));
        }
        let about_node = notification(Subject::Node(node()).stored(), kind, "11:00", None);
        let notifications = [Notification { count: u32::from(text == low), ..about_node }];
        let json = world.json(&notifications, 0);
        let found = ["event", "text", "node_name", "job_name"].map(|key| json[key].as_str());
        assert_eq!(found, [event, text, "db1", ""].map(Some));
        assert_eq!(json["failures_in_a_row"], 0);
        let mail = world.mail(&notifications, 0);
        assert!(mail.contains(&format!("Subject: [{label}] node db1\n")), "{mail}");
    }
}

#[test]
fn a_notification_about_a_blocked_job_names_the_node_and_the_remedy() {
    let mut world = World::new();
    let member = world.state.member(node()).unwrap().clone();
    let other = Member { id: NodeId::new(2).unwrap(), name: "db2".into(), ..member };
    world.apply("00:00", Record::Config(Servers::of(ClusterId(5), vec![other.id])));
    world.apply("00:00", Record::Node(other));
    let job = world.job(Spec { concurrency: Concurrency::Replace, ..named("backup") });
    let run = world.run(job, "03:00", None);
    world.failed.insert(node());
    let end = "The job is blocked: run 6-db1-1 is open on db1, which does not respond. Run \
               bellwether status on db1. If it will neither return nor be rebuilt: bellwether \
               kill 6-db1-1 --forget, or bellwether node remove db1.";
    for (kind, run) in [(NotificationKind::Long, Some(run)), (NotificationKind::Late, None)] {
        for dropped in [0, 1] {
            let json = world.json(&[notification(job, kind, "04:00", run)], dropped);
            assert!(json["text"].as_str().unwrap().ends_with(end), "{json}");
        }
    }
}

#[test]
fn a_summary_counts_each_job_once() {
    let mut world = World::new();
    let [a, b] = ["a", "b"].map(|name| world.job(named(name)));
    let missed = [a, a, b, a].map(|job| notification(job, NotificationKind::Missed, "03:00", None));
    assert_eq!(world.json(&missed, 0)["text"], "2 jobs with missed runs: a, b.");
    assert!(world.mail(&missed[..2], 0).contains("Subject: [missed] 1 job\n"));
}

#[test]
fn a_summary_says_what_impairs_a_node() {
    let mut world = World::new();
    let job = world.job(named("a"));
    let [of_job, mut of_node] = [job, Subject::Node(node()).stored()]
        .map(|it| notification(it, NotificationKind::Failure, "03:00", None));
    of_node.count = Impairment::DiskFull.kind().into();
    let text = world.json(&[of_job, of_node], 0)["text"].to_string();
    assert!(text.contains("Node db1 has had a full disk since "), "{text}");
}

/// The leader computes the beginning from two clocks, each of which is rounded.
#[test]
fn one_silence_of_a_node_is_notified_once() {
    let on = [NotificationKind::Failure].into();
    let rules = [NotificationRule { on, mail: "ops@example.org".into(), ..Default::default() }];
    let mut world = World::new();
    for (later_ms, wanted) in [(0, 1), (0, 0), (1, 0), (-1, 0), (120_000, 1)] {
        let since = Wall(at("11:00").0 + later_ms);
        let condition = Some(Condition { cause: Impairment::NoResponse, since });
        world.apply(NOW, Record::Condition { node: node(), condition });
        let mut changes = NotificationChanges::default();
        examine_nodes(&world.state, &rules, &|_| condition, at(NOW), &mut changes);
        assert_eq!(changes.decided.len(), wanted, "{later_ms} ms later");
        world.apply(NOW, Record::Notifications(Box::new(changes)));
    }
}

#[test]
fn a_notification_about_a_standing_problem_has_its_remedy_and_an_id_that_its_end_repeats() {
    let mut world = World::new();
    let mut subjects = Vec::new();
    for user in ["ann", "bob"] {
        let subject = ProblemSubject::User(user.into());
        let finding = Finding::new(ProblemCause::UserRefused, subject, &format!("add {user}"));
        let finding = Finding { job: "backup".into(), ..finding };
        subjects.push(Subject::Problem(finding.id()).stored());
        let problem =
            StandingProblem { finding, nodes: vec![node()], since: at("03:00"), ended: None };
        world.apply(NOW, Record::Problem(Box::new(problem)));
    }
    let [begun, ended] = [NotificationKind::Failure, NotificationKind::Recovery]
        .map(|kind| world.json(&[notification(subjects[0], kind, "03:00", None)], 0));
    let text = begun["text"].as_str().unwrap();
    assert!(text.starts_with("Standing problem since "), "{text}");
    assert!(text.ends_with(": backup would fail on db1: add ann."), "{text}");
    assert_eq!(ended["text"], "No longer a standing problem: backup would fail on db1: add ann.");
    assert_eq!([&begun["event"], &ended["event"]], ["problem", "problem_recovery"]);
    assert_eq!((&begun["job_name"], begun.get("node_name")), (&"".into(), None));
    assert_eq!(begun["problem"]["kind"], "user_refused");
    assert_eq!(begun["problem"]["id"], ended["problem"]["id"]);
    let both = Vec::from_iter(
        subjects.iter().map(|it| notification(*it, NotificationKind::Failure, "03:00", None)),
    );
    assert!(world.mail(&both[..1], 0).contains("Subject: [problem] user ann on db1\n"));
    let mail = world.mail(&both, 0);
    for part in ["Subject: [problem] 2 standing problems", "add ann", "add bob"] {
        assert!(mail.contains(part), "{mail}");
    }
}

/// The jobs that the file `backup.conf` defines on three hosts, each of which has failed.
fn failing_group(world: &mut World) -> Vec<Notification> {
    let mut failures = Vec::new();
    for host in ["db1", "db2", "db3"] {
        let job = world.job(Spec {
            source_file: "/etc/jobs.d/backup.conf".into(),
            tags: [("node".to_owned(), host.to_owned())].into_iter().collect(),
            ..named(&format!("backup.{host}"))
        });
        let run = world.run(job, "03:00", Some((FinalState::Failed, b"dumping\nno space\n")));
        failures.push(notification(job, NotificationKind::Failure, "03:31", Some(run)));
    }
    failures
}

#[test]
fn the_jobs_of_a_group_are_named_once_with_the_cause_of_the_first() {
    let mut world = World::new();
    let failures = failing_group(&mut world);
    assert_eq!(
        world.json(&failures, 0)["text"],
        "3 jobs failing since 03:31 (UTC): backup on 3 hosts. backup.db1: it exited with status \
         1: \"dumping | no space\"."
    );
    let numbered = Vec::from_iter(failures.iter().map(|one| (NotificationId(1), one)));
    assert_eq!(grouped_jobs(&world.state, &numbered).len(), 1);
}

#[test]
fn a_template_without_the_output_does_not_get_its_last_line() {
    for (template, has_line) in [("{{ .text }}", false), ("{{ .text }} {{ .Output }}", true)] {
        let mut world = World::new();
        world.settings.mail_template = Some(Template::read(template).unwrap());
        let failure = failing_group(&mut world).remove(0);
        let mail = world.mail(&[failure], 0).replace("=\n", "");
        assert_eq!(mail.contains("status 1: \"dumping | no space\""), has_line, "{mail}");
        assert_eq!(mail.contains("no space"), has_line, "{mail}");
    }
}

#[test]
fn each_text_has_a_form_without_output() {
    let mut world = World::new();
    let failures = failing_group(&mut world);
    let summary = world.json(&failures, 0);
    for json in [&world.json(&failures[..1], 0), &summary, &summary["jobs"][0]] {
        let (before, after) =
            json["text"].as_str().unwrap().split_once(": \"dumping | no space\"").unwrap();
        assert_eq!(json["text_without_output"], format!("{before}{after}"));
    }
}

#[test]
fn a_silence_does_not_read_as_a_recovery() {
    let mut world = World::new();
    let mut ends = failing_group(&mut world);
    for end in &mut ends {
        let silence = Operation::Silence(end.job, at("13:00").second(), String::new());
        world.apply("12:00", Record::Operation(silence));
        end.kind = NotificationKind::Resolved;
    }
    assert_eq!(world.json(&ends, 0)["text"], "3 jobs silenced, still failing: backup on 3 hosts.");
}
