//! Notifications about each run, and alerts that end without a success.

use serde_json::Value;

use super::*;
use FinalState::{Failed, Succeeded};
use bellwether_job::NotificationKind::{Failure, Output, Recovery, Start, Success};
use bellwether_notification::WebhookFormat;
use bellwether_scheduler::store::{RUNS_WAITING_MAX, Retry};

const PRE: &str = "http://pre/";
const POST: &str = "http://post/";

/// A job whose program wants these events.
fn job_with(name: &str, on: &[NotificationKind]) -> Spec {
    let mut spec = job(name);
    spec.notify[0].on = on.into();
    spec
}

pub(super) fn plain(name: &str) -> Spec {
    Spec { notify: Vec::new(), ..job(name) }
}

impl Office {
    /// Restarts the agent with Dkron's webhooks. That for the ends of runs wants `on`.
    pub(super) fn use_webhooks(&mut self, on: &[NotificationKind]) {
        let rule = |url: &str, on: &[NotificationKind]| NotificationRule {
            webhook: url.into(),
            on: on.into(),
            each_run: true,
            ..NotificationRule::default()
        };
        let settings = &mut self.node.local.settings.notifications;
        settings.rules = vec![rule(POST, on), rule(PRE, &[Start])];
        let format = WebhookFormat { url: PRE.into(), template: None, headers: Vec::new() };
        settings.start_webhook = Some(format);
        self.restart(self.journal.len());
    }

    /// Appends the end of a run that has printed something.
    pub(super) fn finish_printing(&mut self, run: RunId, end: FinalState) {
        let decided = Ending::decided(end, Reason::Overlap, at(self.second).wall);
        let ending = Ending { reason: None, output_bytes: 5, ..decided };
        let finished = Finished { run, ending, tail: b"hello".to_vec() };
        self.node.append(Record::Finished(finished), "test");
    }

    pub(super) fn put(&mut self, spec: &Spec) {
        let Some(Record::JobPut(put)) = records_of(spec).pop() else { panic!("a job") };
        let facts = Facts { disabled: spec.disabled, ..put.facts };
        self.append(Record::JobPut(JobPut { facts, ..put }));
    }

    /// The event and the job of each notification that programs have got since the last call.
    pub(super) fn told(&mut self) -> Vec<String> {
        let messages: Vec<Value> = self.sent.drain(..).map(|sent| json_of(&sent)).collect();
        let all = messages.iter().flat_map(|json| match json["jobs"].as_array() {
            Some(jobs) => jobs,
            None => std::slice::from_ref(json),
        });
        let text = |json: &Value| json.as_str().expect("a text").to_owned();
        all.map(|json| format!("{} {}", text(&json["event"]), text(&json["job_name"]))).collect()
    }
}

pub(super) fn sorted(mut texts: Vec<String>) -> Vec<String> {
    texts.sort();
    texts
}

/// The input of a command, or the body of a request.
fn json_of(sent: &Sent) -> Value {
    let body = sent.text.lines().find_map(|line| line.strip_prefix("data-raw = "));
    let body = body.map(|quoted| serde_json::from_str::<String>(quoted).expect("a string"));
    serde_json::from_str(body.as_ref().unwrap_or(&sent.text)).expect("JSON")
}

#[test]
fn each_run_that_prints_is_a_message_at_once_also_without_a_history() {
    let jobs = [Spec { keep: 0, ..job_with("a", &[Output]) }, job("usual")];
    let mut office = Office::new(&jobs);
    office.run("a", Succeeded);
    office.run("a", Failed);
    let runs = ["usual"].into_iter().chain(["a"; 40]).map(|name| office.claim(name));
    let runs: Vec<RunId> = runs.collect();
    office.turn();
    for (run, end) in runs.into_iter().zip([Succeeded, Failed].into_iter().cycle()) {
        office.finish_printing(run, end);
    }
    office.turn();
    for sent in &office.sent {
        assert_eq!(json_of(sent)["execution"]["output"], "disk full\\n");
    }
    assert_eq!(office.events(), ["output"; 40]);
}

#[test]
fn dkrons_webhooks_get_one_request_for_each_run_in_order() {
    let runs = [("b", Failed), ("a", Failed), ("b", Failed), ("b", Succeeded), ("b", Succeeded)];
    for (on, wanted) in [
        (&[Failure, Success][..], "failure b, failure a, failure b, success b, success b"),
        (&[Failure, Recovery, Success], "failure b, failure a, failure b, success b, success b"),
        (&[Failure], "failure b, failure a, failure b"),
        (&[Failure, Recovery], "failure b, failure a, failure b, recovery b"),
        (&[], ""),
    ] {
        let mut office = Office::new(&[plain("a"), plain("b")]);
        office.run("a", Succeeded);
        office.use_webhooks(on);
        runs.into_iter().for_each(|(name, end)| office.run(name, end));
        let starts = office.sent.extract_if(.., |sent| sent.text.contains(PRE));
        let starts: Vec<Value> = starts.map(|sent| json_of(&sent)["job_name"].clone()).collect();
        assert_eq!(starts, runs.map(|(name, _)| name));
        assert_eq!(office.sent.len(), wanted.split_terminator(", ").count(), "{on:?}");
        assert_eq!(office.told().join(", "), wanted);
    }
}

#[test]
fn dkrons_webhooks_get_the_runs_of_a_job_with_rules_of_its_own() {
    let usual = NotificationRule::default;
    for (rule, others) in [
        (NotificationRule { command: "tell".into(), ..usual() }, 1),
        (NotificationRule { on: Vec::new(), ..usual() }, 0),
        (NotificationRule { webhook: POST.into(), ..usual() }, 0),
    ] {
        let mut office = Office::new(&[Spec { notify: vec![rule.clone()], ..job("a") }]);
        office.use_webhooks(&[Failure, Success]);
        office.run("a", Failed);
        office.run("a", Failed);
        office.wait(100);
        assert_eq!(office.sent.extract_if(.., |sent| sent.to == "tell").count(), others);
        assert_eq!(office.told(), ["start a", "failure a"].repeat(2), "{rule:?}");
    }
}

#[test]
fn the_end_of_a_run_waits_only_a_minute_for_its_start() {
    let mut office = Office::new(&[plain("a"), plain("b")]);
    office.use_webhooks(&[Success]);
    // The request about `a` takes 50 s, and that about `b` never ends.
    office.hangs = |sent| sent.text.contains(PRE);
    office.begin("a");
    office.run("b", Succeeded);
    office.wait(50);
    let answered = LauncherEvent::Run(office.sent[0].run, exit(0));
    office.node.handle(Input::Launcher(answered), at(office.second));
    office.wait(20);
    assert_eq!(office.sent.last().map(|sent| sent.second), Some(60));
    assert_eq!(office.told(), ["start a", "start b", "success b"]);
}

#[test]
fn only_the_last_attempt_is_reported_also_if_its_retry_is_cancelled() {
    for is_cancelled in [false, true] {
        let mut office = Office::new(&[Spec { retries: 1, ..plain("a") }]);
        office.use_webhooks(&[Failure, Success]);
        let run = office.begin("a");
        office.finish(run, Failed);
        let retry = Retry { run, node: run.node, not_before: at(0).wall };
        let kill = Record::Operation(Operation::Kill(run));
        office.append(if is_cancelled { kill } else { Record::Retry(retry) });
        office.end(RunId { attempt: 2, ..run }, Succeeded);
        let end = if is_cancelled { "failure a" } else { "success a" };
        assert_eq!(office.told(), ["start a", end]);
    }
}

#[test]
fn a_request_that_is_rejected_does_not_hold_up_later_runs() {
    let unknown: fn(&Sent) -> u16 = |sent| if json_of(sent)["job_name"] == "a" { 404 } else { 200 };
    let away: fn(&Sent) -> u16 = |sent| if sent.second == 0 { 503 } else { 200 };
    let moved: fn(&Sent) -> u16 = |_| 301;
    let unconfirmed: fn(&Sent) -> u16 = |_| 303;
    for (status, wanted) in [
        (unknown, "success a, success b"),
        (moved, "success a, success b"),
        (unconfirmed, "success a, success b"),
        (away, "success a, success a, success b"),
    ] {
        let mut office = Office::new(&[plain("a"), plain("b")]);
        office.use_webhooks(&[Success]);
        office.status = status;
        office.run("a", Succeeded);
        office.run("b", Succeeded);
        office.wait(5);
        office.sent.retain(|sent| sent.text.contains(POST));
        assert_eq!(office.told().join(", "), wanted);
    }
}

#[test]
fn unconfirmed_alerts_are_sent_once_and_only_so_many_are_shown_for_a_day() {
    let names = Vec::from_iter((0..=UNCONFIRMED_MAX).map(|number| format!("j{number}")));
    let jobs = Vec::from_iter(names.iter().map(|name| {
        let webhook = format!("http://hook/{name}");
        Spec { notify: vec![NotificationRule { webhook, ..Default::default() }], ..job(name) }
    }));
    let mut office = Office::new(&jobs);
    office.status = |_| 302;
    for name in &names {
        office.run(name, Failed);
    }
    office.wait(200);
    assert_eq!(office.sent.len(), names.len());
    for (later, wanted) in [(0, UNCONFIRMED_MAX), (24 * 3_600, 0)] {
        let leads = office.node.leader.as_ref().map(|leader| leader.view());
        let mut view = office.node.requests.api_view(office.node.view(), leads);
        view.now = at(office.second + later);
        let style = bellwether_api::JobStyle { secrets: true };
        let shown = bellwether_api::undelivered(&view, usize::MAX, style);
        assert_eq!(shown.len(), wanted);
        assert!(shown.iter().all(|one| one.reason.raw() == "unconfirmed: HTTP status 302"));
    }
}

#[test]
fn a_webhook_delays_its_retry_by_at_most_five_minutes() {
    let mut office = Office::new(&[plain("a")]);
    office.use_webhooks(&[Success]);
    office.dialogue = |sent| {
        let seconds = match sent.second {
            0 => 0,
            1 => 20,
            _ => u64::MAX,
        };
        Some((0, format!("\nRetry-After: {seconds}\nHTTP status 429\n")))
    };
    office.run("a", Succeeded);
    office.wait(400);
    office.sent.retain(|sent| sent.text.contains(PRE));
    assert_eq!(Vec::from_iter(office.sent.iter().map(|sent| sent.second)), [0, 1, 21, 321]);
}

#[test]
fn the_end_of_a_run_does_not_overtake_its_start_unless_that_webhook_fails() {
    let mut office = Office::new(&[plain("a"), plain("b"), plain("c")]);
    office.use_webhooks(&[Success]);
    let runs = ["a", "b", "c"].map(|name| office.claim(name));
    office.finish(runs[2], Succeeded);
    office.turn();
    assert_eq!(office.told(), ["start a", "start b", "start c", "success c"]);
    office.status = |sent| if sent.text.contains(PRE) { 503 } else { 200 };
    office.run("c", Succeeded);
    assert_eq!(office.told(), ["start c", "success c"]);
}

#[test]
fn runs_beyond_the_limit_of_the_queue_are_counted_and_logged() {
    let mut office = Office::new(&[Spec { keep: 0, ..job_with("a", &[Output]) }]);
    office.accepts = |_| false;
    for _ in 0..RUNS_WAITING_MAX / 100 + 1 {
        let runs: Vec<RunId> = (0..100).map(|_| office.claim("a")).collect();
        runs.into_iter().for_each(|run| office.finish_printing(run, Succeeded));
        office.turn();
    }
    let counts = office.node.leader.as_ref().expect("it leads").notifier.outbox.counts;
    assert_eq!(counts.dropped, 100);
    let line = r#"notifications were dropped [("to", "tell"), ("count", "100"), "#;
    assert!(office.warnings.iter().any(|one| one.starts_with(line)), "{:?}", office.warnings);
}

/// The agent is restarted without the records that follow the end of the run.
#[test]
fn a_new_leader_reports_the_runs_that_its_predecessor_has_left_and_no_others() {
    let mut office = Office::new(&[plain("a"), job_with("b", &[Output])]);
    office.use_webhooks(&[Success]);
    let both = ["output b", "start b", "success b"];
    for (name, wanted) in [("a", &["start a", "success a"][..]), ("b", &both)].repeat(2) {
        let before = office.journal.len();
        let run = office.claim(name);
        office.finish_printing(run, Succeeded);
        office.turn();
        assert_eq!(sorted(office.told()), wanted);
        office.restart(before + 2);
        assert_eq!(sorted(office.told()), wanted, "the decision was lost");
        office.restart(office.journal.len());
        assert_eq!(office.told(), [""; 0]);
    }
    office.run("a", Failed);
    office.run("b", Failed);
    office.sent.clear();
    office.use_webhooks(&[Failure]);
    assert_eq!(office.told(), [""; 0], "new rules do not apply to the past");
}

#[test]
fn a_program_hears_of_the_end_of_an_alert_however_it_ends() {
    let mut usual = job("a");
    usual.notify[0].mail = "ann".into();
    let with = |rule| Some(Spec { notify: vec![rule], ..job("a") });
    let other = "it no longer applies, but the job has not succeeded since";
    for (changed, why) in [
        (None, "the job was deleted"),
        (Some(Spec { disabled: true, ..usual.clone() }), "the job was disabled"),
        (with(NotificationRule { after: 5, ..usual.notify[0].clone() }), other),
        (with(NotificationRule { on: Vec::new(), ..NotificationRule::default() }), other),
    ] {
        let mut office = Office::new(std::slice::from_ref(&usual));
        office.run("a", Failed);
        assert_eq!(office.sent.drain(..).count(), 2);
        office.restart(office.journal.len());
        let job = office.node.state().job_named("a").expect("it exists").id;
        match &changed {
            Some(spec) => office.put(spec),
            None => office.append(Record::JobDelete { job, kill: false }),
        }
        office.wait(100);
        assert_eq!(office.texts(), [format!("The alert about a has ended: {why}.")]);
    }
}

#[test]
fn a_program_gets_each_change_of_an_alert_in_order() {
    let mut office = Office::new(&[job("a"), job("b")]);
    for (name, end) in
        [("a", Failed), ("a", Succeeded), ("b", Failed), ("b", Succeeded), ("b", Failed)]
    {
        office.run(name, end);
    }
    office.wait(60);
    assert_eq!(office.told(), ["failure a", "recovery a", "failure b", "recovery b", "failure b"]);
}

#[test]
fn a_program_that_was_away_for_hours_still_hears_of_a_recovery() {
    for (hours, wanted) in [(3, &["recovery a"][..]), (7 * 24 + 3, &[])] {
        let mut office = Office::new(&[job("a")]);
        office.run("a", Failed);
        office.accepts = |_| false;
        office.run("a", Succeeded);
        for _ in 0..hours {
            office.second += 3_600;
            office.wait(2);
        }
        office.sent.clear();
        office.accepts = |_| true;
        office.wait(130);
        assert_eq!(office.told(), wanted, "{hours} hours");
    }
}

#[test]
fn a_rule_with_only_recovery_fires_after_failures() {
    let mut spec = job_with("a", &[Recovery]);
    spec.notify[0].after = 2;
    let mut office = Office::new(&[spec]);
    for (ends, wanted) in [
        (&[Succeeded, Failed, Succeeded][..], &[][..]),
        (&[Failed, Failed, Failed], &[]),
        (&[Succeeded], &["recovery a"]),
        (&[Succeeded], &[]),
    ] {
        ends.iter().for_each(|end| office.run("a", *end));
        office.wait(100);
        assert_eq!(office.told(), wanted, "{ends:?}");
        office.restart(office.journal.len());
    }
}

#[test]
fn a_message_that_a_command_sets_aside_holds_up_no_other_and_comes_again() {
    let told = |office: &mut Office| {
        let mut told = Vec::new();
        for json in office.sent.drain(..).map(|sent| json_of(&sent)) {
            for one in json["jobs"].as_array().map_or(std::slice::from_ref(&json), |all| all) {
                told.push(format!("{} {}", one["job_name"], one["event"]).replace('"', ""));
            }
        }
        told.sort_unstable();
        told
    };
    let mut office = Office::new(&[job("a"), job("b")]);
    office.dialogue = |_| Some((1, "set aside: 1 of 2 were told\n".into()));
    office.run("a", Failed);
    office.run("b", Failed);
    office.wait(61);
    assert_eq!(told(&mut office), ["a failure", "a failure", "b failure"]);
    office.run("a", Succeeded);
    office.wait(7_200);
    let attempts = office.sent.len();
    assert!((100..=250).contains(&attempts), "{attempts}");
    office.sent.clear();
    office.dialogue = |_| None;
    office.wait(600);
    assert_eq!(told(&mut office), ["a recovery", "b failure"]);
}
