//! Tests of a leader whose jobs fail, with a launcher that delivers messages or not.

use std::collections::BTreeMap;

use bellwether_base::exec::is_delivery;
use bellwether_base::exec::order::{EndCause, Exit, ExitStatus, LauncherEvent, ListedRun, Program};
use bellwether_base::exec::output::OutputQuestion;
use bellwether_base::ident::{Instance, NodeId};
use bellwether_base::time::Wall;
use bellwether_consensus::journal::PAYLOAD_MAX_BYTES;
use bellwether_http::Method;
use bellwether_job::fields::notify::RULES_MAX;
use bellwether_job::{NotificationKind, NotificationRule, Spec};
use bellwether_scheduler::run::session::RunReport;
use bellwether_scheduler::store::{
    Claim, Ending, Entry, Facts, FinalState, Finished, FireTrigger, Inputs, JobPut, Member,
    Operation, Reason, SCHEMA, Skip, SkipReason,
};

use super::*;
use crate::testing::{answered, ask, at, every_second, node_after, node_id, records_of};
use crate::{DiskSpace, Durable, Input, Node};

mod addresses;
mod deleted;
mod misses;
mod outputs;
mod params;
mod reports;
mod silences;

const LAUNCHER: Instance = Instance(5);

/// A message that a process has got.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Sent {
    second: i64,
    run: RunId,
    /// The program with its arguments.
    to: String,
    text: String,
}

/// A leader with one or more jobs that only run by hand, and the people who are told.
struct Office {
    node: Node,
    /// All records that are durable, for a restart.
    journal: Vec<Record>,
    second: i64,
    sent: Vec<Sent>,
    /// Whether a process delivers its message, by the number of the attempt.
    accepts: fn(usize) -> bool,
    /// The processes that the launcher remembers.
    table: BTreeMap<RunId, ListedRun>,
    /// The status with which a webhook responds to a message.
    status: fn(&Sent) -> u16,
    /// What a mail server says to a message, as the log of curl has it.
    dialogue: fn(&Sent) -> Option<(i32, String)>,
    /// Whether the process for a message does not end.
    hangs: fn(&Sent) -> bool,
    /// The warnings in the log.
    warnings: Vec<String>,
    /// The last question for a part of an output.
    question: Option<OutputQuestion>,
    /// The run that a test has claimed on this node, and ends itself.
    local_run: Option<RunId>,
}

/// A job whose failures a program is told.
fn job(name: &str) -> Spec {
    let rule = NotificationRule { command: "tell".into(), ..NotificationRule::default() };
    let schedule = "@manually".into();
    Spec { name: name.into(), schedule, notify: vec![rule], ..every_second() }
}

fn exit(code: i32) -> ListedRun {
    ListedRun::Ended(Exit {
        status: ExitStatus::Code(code),
        cause: EndCause::Own,
        started: Wall(0),
        finished: Wall(0),
        duration_ms: 1,
        cpu_ms: 1,
        max_rss_bytes: 1,
        output_bytes: 0,
        tail: b"no such host\\n".to_vec(),
    })
}

impl Office {
    fn new(jobs: &[Spec]) -> Self {
        let mut records = records_of(&jobs[0]);
        let Some(Record::JobPut(put)) = records.pop() else { panic!("a job") };
        let Some(Record::Node(member)) = records.pop() else { panic!("a registration") };
        records.push(Record::Node(Member { schema: SCHEMA, ..member }));
        records.extend(jobs.iter().map(|spec| {
            let timing = bellwether_scheduler::schedule::timing(spec);
            let keep = spec.keep as u16;
            let retries = spec.retries as u8;
            let ends = bellwether_scheduler::store::EndRules::new(false, spec.ephemeral);
            let facts = Facts { keep, retries, ends, ..put.facts };
            let name = spec.name.clone();
            let spec = spec.to_bytes();
            Record::JobPut(JobPut { name, spec, timing, facts, ..put.clone() })
        }));
        let journal = records.clone();
        let node = node_after(records, 0);
        let sent = Vec::new();
        let table = BTreeMap::new();
        let accepts = |_| true;
        let status = |_: &Sent| 200;
        let warnings = Vec::new();
        let second = 0;
        let dialogue = |_: &Sent| None;
        let hangs = |_: &Sent| false;
        let mut office = Self {
            node,
            journal,
            second,
            sent,
            accepts,
            table,
            status,
            dialogue,
            hangs,
            warnings,
            question: None,
            local_run: None,
        };
        office.connect();
        office
    }

    fn connect(&mut self) {
        let table = self.table.iter().map(|(run, entry)| (*run, entry.clone())).collect();
        let welcome = LauncherEvent::Welcome { instance: LAUNCHER, table };
        self.node.handle(Input::Launcher(welcome), at(self.second));
        self.settle();
    }

    /// Carries out all effects.
    fn settle(&mut self) {
        let now = at(self.second);
        while let Some(effect) = self.node.poll_effect() {
            let input = match effect {
                Effect::Commit(batch) => {
                    for raw in &batch.records {
                        assert!(raw.payload.len() <= PAYLOAD_MAX_BYTES, "{}", raw.payload.len());
                        let entry =
                            Entry::decode(raw.index, raw.epoch, raw.kind, raw.schema, &raw.payload);
                        let entry = entry.expect("the node has just written it");
                        self.journal.push(entry.record);
                    }
                    Input::Durable(Durable { ticket: batch.ticket, ..Durable::default() })
                }
                Effect::ReadOutputs(id, records) => {
                    let output = |record| (record, Some(b"disk full\\n".to_vec()));
                    Input::Outputs(id, records.into_iter().map(output).collect())
                }
                Effect::ReadSpool(_, question) => {
                    self.question = Some(question);
                    continue;
                }
                Effect::Launcher(LauncherCommand::Spawn(order)) => {
                    if self.local_run == Some(order.run) {
                        continue;
                    }
                    assert!(is_delivery(order.run), "no run is ordered here");
                    let Program::Words(words) = order.program else { panic!("no shell is needed") };
                    let second = self.second;
                    let run = order.run;
                    let text = order.extras.input;
                    self.sent.push(Sent { second, run, to: words.join(" "), text });
                    let code = i32::from(!(self.accepts)(self.sent.len()));
                    let mut end = exit(code);
                    if let (ListedRun::Ended(exit), Some(sent)) = (&mut end, self.sent.last()) {
                        exit.tail = format!("\nHTTP status {}\n", (self.status)(sent)).into();
                        if let Some((code, log)) = (self.dialogue)(sent) {
                            (exit.status, exit.tail) = (ExitStatus::Code(code), log.into());
                        }
                        if (self.hangs)(sent) {
                            continue;
                        }
                    }
                    self.table.insert(run, end.clone());
                    Input::Launcher(LauncherEvent::Run(run, end))
                }
                Effect::Log(note) if [Level::Warn, Level::Error].contains(&note.level) => {
                    self.warnings.push(format!("{} {:?}", note.message, note.fields));
                    continue;
                }
                Effect::Launcher(LauncherCommand::Ack(run)) => {
                    self.table.remove(&run);
                    continue;
                }
                _ => continue,
            };
            self.node.handle(input, now);
        }
    }

    /// Lets the time pass, with a look at the node whenever it wants one.
    fn wait(&mut self, seconds: i64) {
        let end = self.second + seconds;
        while self.second < end {
            self.second += 1;
            self.node.handle(Input::Tick, at(self.second));
            self.settle();
        }
    }

    /// Restarts the agent with the first `records` of its journal. The launcher goes on.
    fn restart(&mut self, records: usize) {
        self.journal.truncate(records);
        let settings = self.node.local.settings.notifications.clone();
        self.node = node_after(self.journal.clone(), self.second);
        self.node.local.settings.notifications = settings;
        self.connect();
    }

    /// A run of the job begins and ends now.
    fn run(&mut self, name: &str, end: FinalState) {
        let run = self.begin(name);
        self.end(run, end);
    }

    /// The node of `run` says that its process has just started.
    fn report_process(&mut self, run: RunId) {
        let now = at(self.second);
        let Node { leader: Some(leader), replica, .. } = &mut self.node else { panic!("it leads") };
        leader.dispatch.session_began(replica.state(), run.node, now);
        leader.dispatch.report(replica.state(), run, RunReport::Running(now.wall), now);
    }

    fn begin(&mut self, name: &str) -> RunId {
        let run = self.claim(name);
        self.turn();
        run
    }

    fn end(&mut self, run: RunId, end: FinalState) {
        self.finish(run, end);
        self.turn();
    }

    /// Appends the beginning of a run. It takes effect in the next turn.
    fn claim(&mut self, name: &str) -> RunId {
        // A node without a session, so that no process starts.
        let node = NodeId::new(99).expect("not 0");
        RunId { group: self.claim_on(name, vec![node]), node, attempt: 1 }
    }

    fn claim_on(&mut self, name: &str, targets: Vec<NodeId>) -> Index {
        self.claim_with(name, targets, Inputs::default())
    }

    fn claim_with(&mut self, name: &str, targets: Vec<NodeId>, inputs: Inputs) -> Index {
        let job = self.node.state().job_named(name).expect("it exists");
        let version = job.version;
        let job = job.id;
        let claim = Record::Claim(Claim {
            job,
            version,
            due: None,
            clock_era: 0,
            trigger: FireTrigger::Manual,
            targets,
            parent: None,
            inputs,
        });
        self.node.append(claim, "test")
    }

    /// Appends the end of a run.
    fn finish(&mut self, run: RunId, end: FinalState) {
        let decided = Ending::decided(end, Reason::Overlap, at(self.second).wall);
        let ending = Ending { reason: None, exit_code: Some(1), ..decided };
        let finished = Record::Finished(Finished { run, ending, tail: Vec::new() });
        self.node.append(finished, "test");
    }

    /// Three due times of the job are missed.
    fn miss(&mut self, name: &str) {
        let job = self.node.state().job_named(name).expect("it exists");
        let decided = job.decided_until;
        let job = job.id;
        self.append(Record::Skip(Skip {
            job,
            clock_era: 0,
            after: decided,
            until: decided.plus(9),
            first: decided.plus(1),
            count: 3,
            more: false,
            reason: SkipReason::WindowPassed,
            parent: None,
            node: None,
        }));
    }

    fn append(&mut self, record: Record) {
        self.node.append(record, "test");
        self.turn();
    }

    fn turn(&mut self) {
        self.node.handle(Input::Tick, at(self.second));
        self.settle();
    }

    /// The events that were told since the last call.
    fn events(&mut self) -> Vec<String> {
        let event = |sent: Sent| {
            let json: serde_json::Value = serde_json::from_str(&sent.text).expect("JSON");
            json["event"].as_str().expect("a text").to_owned()
        };
        self.sent.drain(..).map(event).collect()
    }
}

#[test]
fn people_are_told_once_that_a_job_fails_and_once_that_it_works_again() {
    use FinalState::{Failed, Succeeded};
    let mut office = Office::new(&[job("a")]);
    for (end, expected) in [
        (Succeeded, &[][..]),
        (Failed, &["failure"]),
        (Failed, &[]),
        (Failed, &[]),
        (Succeeded, &["recovery"]),
        (Succeeded, &[]),
    ] {
        office.run("a", end);
        assert_eq!(office.events(), expected, "{end:?}");
        office.wait(100);
        assert_eq!(office.events(), [""; 0], "{end:?}, later");
    }
}

/// Two rules may name the same recipient, in any order.
#[test]
fn a_recipient_of_several_rules_is_told_once() {
    let rule = |kinds: &[NotificationKind]| NotificationRule {
        command: "tell".into(),
        on: kinds.to_vec(),
        ..NotificationRule::default()
    };
    let [starts, failures] = [
        &[NotificationKind::Success][..],
        &[NotificationKind::Failure, NotificationKind::Recovery],
    ]
    .map(rule);
    for rules in [[starts.clone(), failures.clone()], [failures, starts]] {
        let mut office = Office::new(&[Spec { notify: rules.to_vec(), ..job("a") }]);
        for (end, expected) in [
            (FinalState::Failed, &["failure"][..]),
            (FinalState::Failed, &[]),
            (FinalState::Succeeded, &["recovery"]),
            (FinalState::Succeeded, &["success"]),
        ] {
            office.run("a", end);
            office.wait(100);
            assert_eq!(office.events(), expected, "{end:?}");
        }
    }
}

#[test]
fn a_message_is_tried_again_for_an_hour() {
    for (accepted, seconds) in [(1, &[0][..]), (2, &[0, 1]), (6, &[0, 1, 4, 13, 40, 100])] {
        let mut office = Office::new(&[job("a")]);
        office.accepts = match accepted {
            1 => |_| true,
            2 => |number| number == 2,
            _ => |number| number == 6,
        };
        office.run("a", FinalState::Failed);
        office.wait(200);
        let found: Vec<i64> = office.sent.iter().map(|sent| sent.second).collect();
        assert_eq!(found, seconds);
        assert!(office.sent.iter().all(|sent| sent.text == office.sent[0].text));
        assert!(office.table.is_empty(), "the launcher may forget them");
    }
}

#[test]
fn an_alert_that_was_given_up_is_tried_again_while_its_problem_lasts() {
    for (end, is_over, wanted) in [
        (FinalState::Failed, false, &["failure"][..]),
        (FinalState::Missed, false, &["missed"]),
        (FinalState::Failed, true, &["recovery"]),
    ] {
        let mut office = Office::new(&[job("a")]);
        office.accepts = |_| false;
        office.run("a", end);
        office.wait(3_600);
        assert_eq!(office.events().len(), 4 + 3_600 / 60);
        if is_over {
            office.run("a", FinalState::Succeeded);
        }
        office.wait(7_500);
        assert!(office.events().len() >= 7_500 / 60);
        office.accepts = |_| true;
        office.wait(7_500);
        assert_eq!(office.events(), wanted, "{end:?}");
    }
}

/// The agent may be restarted after any record. Before the record of the decision, nothing was
/// sent. After it, the launcher knows the process that has delivered the message, until a record
/// says that too.
#[test]
fn a_restart_repeats_nothing_and_forgets_nothing() {
    for (lost, is_sent, is_listed) in [(0, true, false), (1, true, true), (2, false, false)] {
        let mut office = Office::new(&[job("a")]);
        office.run("a", FinalState::Failed);
        let run = office.sent[0].run;
        assert_eq!(office.events(), ["failure"]);
        if is_listed {
            office.table.insert(run, exit(0));
        }
        office.restart(office.journal.len() - lost);
        office.wait(100);
        let expected = if is_sent { &[][..] } else { &["failure"] };
        assert_eq!(office.events(), expected, "{lost} records are lost");
        assert!(office.table.is_empty());
        office.run("a", FinalState::Succeeded);
        assert_eq!(office.events(), ["recovery"], "{lost} records are lost");
    }
}

#[test]
fn a_storm_of_failures_is_two_mails_and_a_program_gets_each_of_them() {
    const JOBS: usize = 5_000;
    let mut storm = job("");
    storm.notify[0].mail = "ann".into();
    let jobs = (0..JOBS).map(|number| Spec { name: format!("j{number}"), ..storm.clone() });
    let jobs: Vec<Spec> = jobs.collect();
    let mut office = Office::new(&jobs);
    office.run("j0", FinalState::Failed);
    for jobs in jobs[1..].chunks(100) {
        let runs: Vec<RunId> = jobs.iter().map(|job| office.claim(&job.name)).collect();
        office.turn();
        runs.into_iter().for_each(|run| office.finish(run, FinalState::Failed));
        office.turn();
    }
    office.wait(61);
    let mails: Vec<Sent> = office.sent.extract_if(.., |sent| sent.to != "tell").collect();
    assert_eq!(mails.len(), 2);
    assert!(mails[1].text.contains("[failing] 1000 jobs since "), "{}", mails[1].text);
    assert!(mails[1].text.contains(", and 3999 others\n"), "all others are counted");
    let wanted: Vec<String> = jobs.iter().map(|job| format!("failure {}", job.name)).collect();
    assert_eq!(office.told(), wanted);
}

/// A new rule of the agent concerns all jobs at once.
#[test]
fn many_notices_at_once_need_several_records() {
    let silent = |number| Spec { notify: Vec::new(), ..job(&format!("j{number}")) };
    let jobs: Vec<Spec> = (0..800).map(silent).collect();
    let mut office = Office::new(&jobs);
    for job in &jobs {
        office.run(&job.name, FinalState::Failed);
    }
    assert_eq!(office.events(), [""; 0]);
    let rule = |number: usize| NotificationRule {
        command: format!("tell {number}"),
        mail: format!("a{number}"),
        webhook: format!("http://a{number}"),
        ..NotificationRule::default()
    };
    office.node = node_after(office.journal.clone(), office.second);
    office.node.local.settings.notifications.rules = (0..RULES_MAX).map(rule).collect();
    office.node.handle(Input::Tick, at(office.second));
    office.settle();
    let notifications = office.node.state().notifications();
    let waiting =
        notifications.recipients().map(|to| notifications.waiting(to).count()).sum::<usize>();
    assert_eq!(waiting, jobs.len() * 3 * RULES_MAX);
}

/// The client would wait for an answer that never comes.
#[test]
fn a_leader_that_no_longer_leads_answers_the_tests_of_notices() {
    let mut office = Office::new(&[job("a")]);
    ask(&mut office.node, Method::Post, "/v1/jobs/a/notify-test", "");
    assert_eq!(answered(&mut office.node), [""; 0], "the message is on its way");
    assert!(office.node.leads());
    office.node.step_down();
    assert_eq!(answered(&mut office.node), ["200"]);
}

#[test]
fn further_notices_wait_for_the_rest_of_the_minute_but_a_recovery_does_not() {
    let mut office = Office::new(&[job("a"), job("b"), job("c")]);
    office.run("a", FinalState::Failed);
    assert_eq!(office.events(), ["failure"]);
    office.wait(10);
    office.run("b", FinalState::Failed);
    assert_eq!(office.events(), [""; 0]);
    office.run("a", FinalState::Succeeded);
    assert_eq!(office.events(), ["summary"], "the recovery takes the failure along");
    office.run("b", FinalState::Succeeded);
    office.run("c", FinalState::Failed);
    assert_eq!(office.events(), [""; 0], "only one message goes early");
    office.wait(60);
    assert_eq!(office.events(), ["summary"]);
}

#[test]
fn long_runs_and_missed_due_times_are_told() {
    let slow = Spec { warn_after: Some(Duration::from_secs(30)), ..job("slow") };
    let mut office = Office::new(&[slow, job("a")]);
    let run = office.begin("slow");
    office.wait(45);
    assert_eq!(office.events(), [""; 0], "it has no process yet");
    office.report_process(run);
    office.wait(29);
    assert_eq!(office.events(), [""; 0]);
    office.wait(2);
    assert_eq!(office.events(), ["long"]);
    office.end(run, FinalState::Succeeded);
    assert_eq!(office.events(), ["recovery"]);
    office.wait(100);
    office.miss("a");
    assert_eq!(office.events(), ["missed"]);
}

/// After a restart, the runs log says that a run has a process, until the launcher is asked.
#[test]
fn a_run_that_has_ended_while_the_agent_was_down_is_not_long() {
    for (has_ended, wanted) in [(true, &[][..]), (false, &["long"])] {
        let slow = Spec { warn_after: Some(Duration::from_secs(30)), ..job("a") };
        let mut office = Office::new(&[slow]);
        let run = office.begin("a");
        let started = office.node.now.wall;
        office.second += 40;
        office.restart(office.journal.len());
        let (leader, cx) = office.node.leading().expect("it leads");
        leader.dispatch.session_began(cx.replica.state(), run.node, cx.now);
        leader.dispatch.report(cx.replica.state(), run, RunReport::Running(started), cx.now);
        office.wait(2);
        if has_ended {
            office.end(run, FinalState::Succeeded);
        }
        office.wait(20);
        assert_eq!(office.events(), wanted);
    }
}

#[test]
fn a_new_leader_that_knows_only_of_a_younger_run_does_not_resolve_a_long_one() {
    let mut office = Office::new(&[Spec { warn_after: Some(Duration::from_secs(30)), ..job("a") }]);
    let run = office.begin("a");
    office.report_process(run);
    office.wait(100);
    office.restart(office.journal.len());
    let younger = office.begin("a");
    office.report_process(younger);
    office.wait(20);
    assert_eq!(office.events(), ["long"]);
}

impl Office {
    /// An office whose agent has a recipient with this `rule`, and `count` workers that are silent.
    fn with_workers(count: u32, rule: NotificationRule, jobs: &[Spec]) -> Self {
        let mut office = Self::new(jobs);
        let rule = NotificationRule { command: "tell".into(), ..rule };
        office.node.local.settings.notifications.rules = vec![rule];
        let me = office.node.state().member(node_id()).expect("it is registered").clone();
        for number in 0..count {
            let id = worker(number);
            let name = format!("w{number}");
            let member = Member { id, name, server: false, ..me.clone() };
            office.node.append(Record::Node(member), "test");
        }
        office.turn();
        office
    }

    /// The texts that were told since the last call.
    fn texts(&mut self) -> Vec<String> {
        let text = |sent: Sent| {
            let json: serde_json::Value = serde_json::from_str(&sent.text).expect("JSON");
            json["text"].as_str().expect("a text").to_owned()
        };
        self.sent.drain(..).map(text).collect()
    }
}

/// The first is the node of all runs.
fn worker(number: u32) -> NodeId {
    NodeId::new(99 + number).expect("not 0")
}

#[test]
fn the_rules_of_the_agent_choose_what_is_told_about_a_node() {
    use NotificationKind::{Failure, Late, Recovery};
    let usual = NotificationRule::default;
    let [failure, recovery] = ["node_failure", "node_recovery"];
    for (rule, is_drained, wanted) in [
        (usual(), false, &[failure, recovery][..]),
        (usual(), true, &[]),
        (NotificationRule { on: vec![Failure], ..usual() }, false, &[failure]),
        (NotificationRule { on: vec![Recovery], ..usual() }, false, &[recovery]),
        (NotificationRule { each_run: true, ..usual() }, false, &[]),
        (NotificationRule { on: vec![Late], ..usual() }, false, &[]),
        (
            NotificationRule { remind: Some(Duration::from_secs(200)), ..usual() },
            false,
            &[failure, failure, recovery],
        ),
    ] {
        let mut office = Office::with_workers(1, rule.clone(), &[job("a")]);
        office.append(Record::Operation(Operation::Drain(worker(0), is_drained)));
        office.wait(400);
        office.append(Record::Operation(Operation::Remove(worker(0))));
        office.wait(100);
        assert_eq!(office.events(), wanted, "{rule:?}");
        assert_eq!(office.node.state().notifications().node_alerts().count(), 0);
    }
}

#[test]
fn a_single_node_tells_how_many_runs_are_left_and_when_they_stop() {
    let mut office = Office::with_workers(0, NotificationRule::default(), &[job("a")]);
    for (space, restarts, wanted) in [
        (DiskSpace::Low, false, Some("; its reserve lasts for about 5800 more runs. Free space")),
        (DiskSpace::Low, true, None),
        (DiskSpace::Full, false, Some("a full disk since")),
        (DiskSpace::Enough, false, Some("works again")),
    ] {
        if restarts {
            let settings = office.node.local.settings.notifications.clone();
            office.node = node_after(office.journal.clone(), office.second);
            office.node.local.settings.notifications = settings;
        }
        office.node.handle(Input::RunsLeft(5_800), at(office.second));
        office.node.handle(Input::Space(space), at(office.second));
        office.settle();
        office.connect();
        office.wait(10);
        let texts = office.texts();
        office.wait(200);
        assert_eq!(office.texts(), [""; 0], "{space:?}");
        assert_eq!(texts.len(), usize::from(wanted.is_some()), "{space:?}: {texts:?}");
        for text in texts {
            assert!(
                wanted.is_some_and(|it| text.contains(it)) && !text.contains("voter"),
                "{text}"
            );
        }
    }
}

#[test]
fn a_thousand_lost_nodes_are_one_mail_and_leave_room_for_jobs() {
    let rule = NotificationRule { mail: "ann".into(), ..NotificationRule::default() };
    let mut office = Office::with_workers(1_000, rule, &[job("a")]);
    office.wait(300);
    let mails: Vec<Sent> = office.sent.extract_if(.., |sent| sent.to != "tell").collect();
    let [mail] = &mails[..] else { panic!("one mail is wanted") };
    let text = mail.text.replace("=\n", "");
    assert!(text.contains("\n\n100 nodes not responding since "), "{text}");
    assert!(text.contains("w4 and 95 more. In all, 1000 nodes do not respond.\n"), "{text}");
    assert_eq!(office.told(), ["node_failure "; notification::NODE_ALERTS_MAX]);
    let alerts = office.node.state().notifications().node_alerts().count();
    assert_eq!(alerts, 2 * notification::NODE_ALERTS_MAX);
    office.run("a", FinalState::Failed);
    assert_eq!(office.events(), ["failure"]);
}

#[test]
fn a_leader_that_has_stalled_does_not_blame_the_other_nodes_at_once() {
    let mut office = Office::with_workers(1, NotificationRule::default(), &[job("a")]);
    office.second += 300;
    office.wait(4);
    assert_eq!(office.events(), [""; 0]);
    office.wait(5);
    assert_eq!(office.events(), ["node_failure"]);
}

#[test]
fn missed_due_times_are_told_once_until_the_job_succeeds() {
    for (remind, fails, told) in [(None, false, 1), (None, true, 1), (Some(250), false, 2)] {
        let mut spec = job("a");
        spec.notify[0].remind = remind.map(Duration::from_secs);
        let mut office = Office::new(&[spec]);
        if fails {
            office.run("a", FinalState::Failed);
            assert_eq!(office.events(), ["failure"]);
        }
        for _ in 0..5 {
            office.wait(100);
            office.miss("a");
        }
        assert_eq!(office.events(), vec!["missed"; told], "{remind:?}, {fails}");
        office.wait(100);
        office.run("a", FinalState::Succeeded);
        office.wait(100);
        office.sent.clear();
        office.miss("a");
        assert_eq!(office.events(), ["missed"], "{remind:?}, {fails}");
    }
}

/// The job succeeds on the other nodes each time.
#[test]
fn a_job_on_all_nodes_that_misses_a_dead_one_is_told_once_with_its_blocked_children() {
    let child = Spec { parent_job: "a".into(), schedule: String::new(), ..job("b") };
    let quiet = NotificationRule { on: Vec::new(), ..NotificationRule::default() };
    let mut office = Office::with_workers(2, quiet, &[job("a"), child]);
    for _ in 0..4 {
        office.wait(100);
        let job = office.node.state().job_named("a").expect("it exists");
        let version = job.version;
        let job = job.id;
        let targets = vec![worker(0), worker(1)];
        let due = None;
        let clock_era = 0;
        let trigger = FireTrigger::Manual;
        let parent = None;
        let claim = Claim {
            job,
            version,
            due,
            clock_era,
            trigger,
            targets,
            parent,
            inputs: Inputs::default(),
        };
        let group = office.node.append(Record::Claim(claim), "test");
        office.turn();
        office.end(RunId { group, node: worker(1), attempt: 1 }, FinalState::Succeeded);
        office.end(RunId { group, node: worker(0), attempt: 1 }, FinalState::Missed);
    }
    office.wait(100);
    let [text] = &office.texts()[..] else { panic!("one message is wanted") };
    // No worker of an office sends heartbeats.
    let end = "w0 does not respond, which blocks the child jobs of a. No worker responds; check \
               their connection to the leader. Hosts: done on w1; missed on w0. Stopped until a or \
               its rerun succeeds: b.";
    assert!(text.ends_with(end), "{text}");
}
