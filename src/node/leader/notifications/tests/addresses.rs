//! Recipients that no rule names any more, addresses that a mail server defers, and full records.

use super::reports::{plain, sorted};
use super::*;
use FinalState::{Failed, Succeeded};
use bellwether_notification::MailServer;
use bellwether_scheduler::store::DELETED_MAX;

impl Office {
    fn run_all(&mut self, jobs: &[Spec], end: FinalState) {
        for jobs in jobs.chunks(500) {
            let runs: Vec<RunId> = jobs.iter().map(|job| self.claim(&job.name)).collect();
            self.turn();
            runs.into_iter().for_each(|run| self.finish(run, end));
            self.turn();
        }
    }

    /// Restarts the agent with `rules` in its settings.
    pub(super) fn use_rules(&mut self, rules: &[NotificationRule]) {
        self.node.local.settings.notifications.rules = rules.into();
        self.restart(self.journal.len());
    }

    pub(super) fn delete(&mut self, name: &str) {
        let job = self.node.state().job_named(name).expect("it exists").id;
        self.node.append(Record::JobDelete { job, kill: false }, "test");
    }

    /// The second and the envelope of each attempt to send a mail since the last call.
    fn envelopes(&mut self) -> Vec<String> {
        let shown = |sent: Sent| format!("{} {}", sent.second, addresses(&sent).join(","));
        self.sent.drain(..).map(shown).collect()
    }

    /// What `GET /v1/summary` lists as undelivered.
    fn undelivered(&self) -> Vec<String> {
        let all = bellwether_api::undelivered(
            &self.node.requests.api_view(self.node.view(), None),
            usize::MAX,
            bellwether_api::JobStyle { secrets: true },
        );
        all.iter().map(|one| format!("{} {}", one.job_name, one.to)).collect()
    }

    /// The reason of the first of them, for a caller who may see `secrets`, or not.
    fn failure(&self, secrets: bool) -> String {
        let leads = self.node.leader.as_ref().map(|leader| leader.view());
        let view = self.node.requests.api_view(self.node.view(), leads);
        let all = bellwether_api::undelivered(&view, 1, bellwether_api::JobStyle { secrets });
        all[0].reason.to_string()
    }
}

fn addresses(sent: &Sent) -> Vec<&str> {
    let quoted = sent.text.lines().filter_map(|line| line.strip_prefix("mail-rcpt = "));
    quoted.map(|address| address.trim_matches('"')).collect()
}

fn program(command: &str) -> NotificationRule {
    NotificationRule { command: command.into(), ..NotificationRule::default() }
}

fn numbered(count: usize, spec: impl Fn(&str) -> Spec) -> Vec<Spec> {
    (0..count).map(|number| spec(&format!("j{number:05}"))).collect()
}

#[test]
fn a_new_leader_ends_the_alert_of_a_recipient_that_an_edit_has_removed() {
    for is_decided in [false, true] {
        let mut office = Office::new(&[job("a")]);
        office.run("a", Failed);
        office.accepts = |_| false;
        let edit = office.journal.len() + 1;
        office.put(&plain("a"));
        (office.sent, office.table, office.accepts) = (Vec::new(), BTreeMap::new(), |_| true);
        office.restart(if is_decided { office.journal.len() } else { edit });
        office.wait(100);
        assert_eq!(office.told(), ["resolved a"], "{is_decided}");
        assert_eq!(office.node.state().notifications().subscriptions(), 0, "no secret is kept");
    }
}

#[test]
fn the_alerts_of_more_deleted_jobs_than_are_kept_end_with_their_names() {
    for spec in [job, plain] {
        let jobs = numbered(DELETED_MAX + 2, spec);
        let mut office = Office::new(&jobs);
        office.use_rules(&[program("tell all")]);
        office.run_all(&jobs, Failed);
        office.wait(61);
        assert_eq!(office.told().len(), jobs.len());
        jobs.iter().for_each(|job| office.delete(&job.name));
        office.wait(61);
        let wanted: Vec<String> = jobs.iter().map(|job| format!("resolved {}", job.name)).collect();
        assert!(sorted(office.told()) == wanted);
    }
}

#[test]
fn alerts_that_stay_open_because_their_recipient_has_left_the_settings_are_logged() {
    let mail = NotificationRule { mail: "ann".into(), ..program("tell secret") };
    let mut office = Office::with_workers(1, NotificationRule::default(), &[plain("a")]);
    office.use_rules(&[mail]);
    office.run("a", Failed);
    office.wait(130);
    assert!(!format!("{:?}", office.journal).contains("secret"));
    office.warnings.clear();
    office.use_rules(&[]);
    office.wait(10);
    let logged: Vec<&String> =
        office.warnings.iter().filter(|it| it.contains("stay open")).collect();
    let fields = r#"[("to", "tell"), ("count", "2"), ("about", "node w0, a")]"#;
    assert!(logged.len() == 1 && logged[0].ends_with(fields), "{logged:?}");
    assert_eq!(office.node.state().notifications().subscriptions(), 0);
}

/// `ok` takes all mail, `gone` none, `full` none for now, and `grey` all after ten seconds.
fn mail_server(sent: &Sent) -> Option<(i32, String)> {
    let reply = |address: &str| match address {
        "gone" => "550 unknown",
        "full" => "452 full",
        "grey" if sent.second < 10 => "450 later",
        _ => "250 fine",
    };
    let lines =
        addresses(sent).into_iter().map(|to| format!("> RCPT TO:<{to}>\n< {}\n", reply(to)));
    let log: String = lines.collect();
    Some((if log.contains("250") { 0 } else { 55 }, log))
}

fn mailing_to(addresses: &str) -> Office {
    let notify = vec![NotificationRule { mail: addresses.into(), ..NotificationRule::default() }];
    let mut office = Office::new(&[Spec { notify, ..job("a") }]);
    office.node.local.settings.notifications.mail_server = Some(MailServer::default());
    office.dialogue = mail_server;
    office
}

#[test]
fn only_the_deferred_addresses_get_a_mail_again_also_from_a_new_leader() {
    let mut office = mailing_to("grey, ok, gone");
    office.run("a", Failed);
    office.wait(5);
    assert_eq!(office.envelopes(), ["0 grey,ok,gone", "0 grey", "1 grey", "4 grey"]);
    office.second = 20;
    office.restart(office.journal.len());
    office.wait(200);
    assert!(office.sent[0].text.contains("Subject: [failing] a"));
    assert_eq!(office.envelopes(), ["20 grey"]);
    office.run("a", Succeeded);
    assert_eq!(office.envelopes(), ["220 grey,ok,gone"]);
}

#[test]
fn a_deferred_address_holds_up_no_other_and_is_shown_as_undelivered() {
    let mut office = mailing_to("full, ok, grey");
    office.run("a", Failed);
    office.wait(95);
    assert_eq!(office.undelivered(), ["a full"]);
    office.run("a", Succeeded);
    let envelopes = office.envelopes();
    assert!(envelopes.contains(&"95 full,ok,grey".into()), "{envelopes:?}");
    let later = envelopes.iter().filter(|it| it.contains("grey")).count();
    assert_eq!(later, 6, "grey gets the first mail at its fifth attempt: {envelopes:?}");
}

#[test]
fn a_notification_that_was_given_up_is_shown_until_a_delivery_or_for_a_day() {
    for works_again in [false, true] {
        let mut ending = job("a");
        ending.notify[0].on = vec![NotificationKind::Failure];
        let mut office = Office::new(&[ending, job("b")]);
        office.accepts = |_| false;
        office.run("a", Failed);
        office.run("a", Succeeded);
        office.second += 3_600;
        office.wait(2);
        assert_eq!(office.node.state().notifications().recipients().count(), 0);
        assert_eq!(office.undelivered(), ["a tell"]);
        assert_eq!(office.failure(true), "exit code 1: HTTP status 200");
        assert_eq!(office.failure(false), "", "the reason may quote a secret program");
        office.accepts = |_| true;
        if works_again {
            office.run("b", Failed);
        } else {
            office.second += 86_400;
            office.turn();
        }
        assert_eq!(office.undelivered(), [""; 0]);
    }
}

#[test]
fn more_notifications_than_one_message_settles_are_two_mails() {
    let mut office = mailing_to("ok");
    office.run("a", Failed);
    let job = office.node.state().job_named("a").expect("it exists").id;
    let recipient = Recipient::Mail("ok".into()).id();
    let kind = NotificationKind::Start;
    let at = Wall(0);
    let count = 1;
    let run = None;
    let report = None;
    let first = None;
    let start = Notification { job, recipient, kind, at, since: at, count, run, report, first };
    let changes =
        NotificationChanges { decided: vec![start; MESSAGE_MAX + 1], ..Default::default() };
    office.append(Record::Notifications(Box::new(changes)));
    let before = office.journal.len();
    office.wait(61);
    let sizes = changes_since(&office, before).flat_map(|changes| &changes.settled);
    assert_eq!(Vec::from_iter(sizes.map(|it| it.notifications.len())), [MESSAGE_MAX, 1]);
    assert_eq!(office.envelopes(), ["0 ok", "60 ok", "60 ok"]);
}

fn changes_since(office: &Office, first: usize) -> impl Iterator<Item = &NotificationChanges> {
    office.journal[first..].iter().filter_map(|record| match record {
        Record::Notifications(changes) => Some(&**changes),
        _ => None,
    })
}

#[test]
fn more_ends_of_alerts_than_one_record_repeats_all_wait_again() {
    // With fewer programs, the jobs would not fit into one summary.
    const PROGRAMS: usize = 35;
    const JOBS: usize = REPEATED_MAX / (PROGRAMS - 3) + 1;
    let jobs = numbered(JOBS, plain);
    let mut office = Office::new(&jobs);
    office.use_rules(&Vec::from_iter((0..PROGRAMS).map(|it| program(&format!("tell {it}")))));
    office.run_all(&jobs, Failed);
    office.wait(61);
    office.accepts = |_| false;
    office.run_all(&jobs, Succeeded);
    // All messages are given up in the same turn.
    let outbox = &mut office.node.leader.as_mut().expect("it leads").notifier.outbox;
    outbox.messages().for_each(|(_, it)| it.set_step(DeliveryStep::Ended { delivered: false }));
    let before = office.journal.len();
    office.turn();
    let sizes = Vec::from_iter(changes_since(&office, before).map(|it| it.decided.len()));
    assert_eq!(sizes, [PROGRAMS - 3, 3].map(|messages| messages * JOBS));
    (office.sent, office.accepts) = (Vec::new(), |_| true);
    office.wait(130);
    assert_eq!(office.told().len(), PROGRAMS * JOBS);
}
