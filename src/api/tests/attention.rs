//! Tests of the list of jobs that need someone.

use serde_json::{Value, json};

use bellwether_job::NotificationKind;
use bellwether_job::fields::recipient::Recipient;

use super::*;
use bellwether_scheduler::run::session::RunReport;

fn wait(world: &mut World, minutes: i64) {
    world.now.wall = Wall(world.now.wall.0 + minutes * 60_000);
}

/// Runs the job by hand, and ends the run.
fn run(world: &mut World, job: &str, end: FinalState) {
    world.body(&format!("POST /v1/jobs/{job}"), 200);
    world.end(world.state.applied().0, 1, end, b"");
}

#[test]
fn jobs_that_fail_are_late_or_hang_are_listed_newest_first() {
    let mut world = World::new();
    world.hear_nodes();
    for job in ["good", "bad", "off", "hangs"] {
        world.body(&put(job, ""), 201);
    }
    let late = r#"{"name":"late","schedule":"0 13 * * *","command":"true"}"#;
    world.body(&format!("POST /v1/jobs\n\n{late}"), 201);
    world.talk(&[("GET /v1/attention", "200 | X-Total-Count: 0 | = []")]);
    for (job, end) in [
        ("good", FinalState::Failed),
        ("good", FinalState::Succeeded),
        ("bad", FinalState::Failed),
        ("off", FinalState::Failed),
        ("hangs", FinalState::Succeeded),
        ("hangs", FinalState::Succeeded),
        ("hangs", FinalState::Succeeded),
    ] {
        run(&mut world, job, end);
    }
    world.body("POST /v1/jobs/off/disable", 200);
    wait(&mut world, 10);
    run(&mut world, "bad", FinalState::TimedOut);
    world.body("POST /v1/jobs/hangs", 200);
    let hanging = RunId { group: world.state.applied(), node: node(1), attempt: 1 };
    world.dispatch.report(&world.state, hanging, RunReport::Running(world.now.wall), world.now);
    let bad = concat!(
        r#"{"job_name":"bad","failing_since":"2026-06-01T12:00:01Z","failures_in_a_row":2,"#,
        r#""execution_id":"23-n1-1"}"#
    );
    world.talk(&[("GET /v1/attention", &format!("200 | X-Total-Count: 1 | = [{bad}]"))]);
    wait(&mut world, 1);
    let hangs =
        r#"{"job_name":"hangs","long_since":"2026-06-01T12:11:00Z","execution_id":"25-n1-1"}"#;
    world.talk(&[
        ("GET /v1/attention", &format!("200 | X-Total-Count: 2 | = [{hangs},{bad}]")),
        ("GET /v1/attention?_end=1", &format!("200 | -X-Total-Count | = [{hangs}]")),
        ("GET /v1/attention?_end=1001", "400 | ~ at most 1000"),
    ]);
    // The history has only the last failure.
    world.body("PATCH /v1/jobs/good\n\n{\"keep\":1}", 201);
    run(&mut world, "good", FinalState::Failed);
    run(&mut world, "good", FinalState::Failed);
    wait(&mut world, 1);
    let good = r#""good","failing_since":"2026-06-01T12:11:01Z","execution_id""#;
    world.talk(&[("GET /v1/attention", &format!("200 | ~ {good}"))]);
    world.body("DELETE /v1/jobs/good", 200);
    let id = world.state.job_named("late").unwrap().id;
    let due = NOON.second().plus(3_600);
    wait(&mut world, 24 * 60);
    world.apply(Record::Skip(Skip {
        job: id,
        clock_era: 0,
        after: NOON.second(),
        until: due,
        first: due,
        count: 1,
        more: false,
        reason: SkipReason::WindowPassed,
        parent: None,
        node: None,
    }));
    world.talk(&[
        (
            "GET /v1/attention?_end=1",
            "200 | ~ {\"job_name\":\"late\",\"late_since\":\"2026-06-01T13:",
        ),
        ("POST /v1/pause", "200"),
        ("GET /v1/attention?_end=1", "200 | ! late"),
    ]);
}

/// Nothing was due since the last success, but the job itself says how often it must succeed.
#[test]
fn a_job_without_an_expected_success_is_late() {
    let mut world = World::new();
    world.body(&put("feed", r#""expect":"30m""#), 201);
    run(&mut world, "feed", FinalState::Succeeded);
    for (minutes, late) in
        [(30, "[]"), (1, r#"[{"job_name":"feed","late_since":"2026-06-01T12:30:"#)]
    {
        wait(&mut world, minutes);
        world.talk(&[
            ("GET /v1/attention", &format!("200 | ~ {late}")),
            ("GET /v1/summary", &format!("200 | ~ \"attention\":{late}")),
        ]);
    }
}

/// A notice usually waits for a minute at most, to share a message with others.
#[test]
fn notices_that_wait_for_long_are_shown_with_their_recipient() {
    let mut world = World::new();
    let rule = |mail: &str| NotificationRule { mail: mail.into(), ..NotificationRule::default() };
    world.notification_rules = vec![rule("ops@example.org")];
    let hook = r#""notify":{"webhook":"https://u:pass@example.org/hook?token=x"}"#;
    for (job, more) in [("a", ""), ("b", hook), ("c", r#""notify":{"mail":"other"}"#)] {
        world.body(&put(job, more), 201);
    }
    let hook = Recipient::Webhook("https://u:pass@example.org/hook?token=x".into());
    let decided =
        [("a", Recipient::Mail("ops@example.org".into())), ("b", hook.clone()), ("c", hook)];
    let decided = decided.map(|(job, to)| store::Notification {
        job: world.state.job_named(job).unwrap().id,
        recipient: to.id(),
        kind: NotificationKind::Failure,
        at: NOON,
        since: NOON,
        count: 1,
        run: None,
        report: None,
        first: None,
    });
    let changes = store::NotificationChanges { decided: decided.into(), ..Default::default() };
    world.apply(Record::Notifications(Box::new(changes)));
    let notification = |job: &str, to: &str| {
        format!(r#"{{"job_name":"{job}","to":"{to}","since":"2026-06-01T12:00:00Z"}}"#)
    };
    let [mail, hook] =
        [notification("a", "ops@example.org"), notification("b", "https://example.org")];
    for (minutes, is_late) in [(1, false), (1, true)] {
        wait(&mut world, minutes);
        let shown = |notification: &str| {
            if is_late {
                format!(r#"200 | ~ "undelivered":[{notification}]"#)
            } else {
                "200 | ! since".into()
            }
        };
        world.talk(&[
            ("GET /v1/jobs/a", &shown(&mail)),
            ("GET /v1/jobs/b", &shown(&hook)),
            ("GET /v1/jobs/c", "200 | ! undelivered"),
            ("GET /v1/jobs", "200 | ! undelivered"),
        ]);
        let summary = world.body("GET /v1/summary", 200);
        let found = summary["undelivered"].as_array().unwrap();
        assert_eq!(found.len(), if is_late { 2 } else { 0 }, "{summary}");
    }
    world.peer = peer(Some(Role::Read));
    world.talk(&[
        ("GET /v1/jobs/b", r#"200 | ~ "to":"a webhook" | ! example.org"#),
        ("GET /v1/summary", r#"200 | ~ "to":"ops@example.org" | ! https://example.org"#),
    ]);
    world.peer.set_scope(Scope::default().with_jobs("a").unwrap());
    world.talk(&[("GET /v1/jobs/a", r#"200 | ~ "to":"a recipient of the agent" | ! ops@"#)]);
}

#[test]
fn a_test_names_only_the_recipients_that_the_caller_may_know() {
    let mut world = World::new();
    world.body(&put("a", ""), 201);
    let results = [
        (Recipient::Mail("ann".into()), true),
        (Recipient::Command("/bin/tell hush".into()), true),
        (Recipient::Webhook("https://h/hush".into()), true),
        (Recipient::Mail("ops".into()), false),
    ];
    let results = results.map(|(to, is_of_job)| {
        let result = Some(Err(format!("{} fails", to.label())));
        NotificationTestResult { to, is_of_job, result }
    });
    let limited = Scope::default().with_jobs("a").unwrap();
    let of_agent = "a recipient of the agent";
    for (role, scope, wanted) in [
        (Role::Write, Scope::default(), ["ann", "/bin/tell", "https://h", "ops"]),
        (Role::Run, Scope::default(), ["ann", "a program", "a webhook", "ops"]),
        (Role::Write, limited.clone(), ["ann", "/bin/tell", "https://h", of_agent]),
        (Role::Run, limited, ["ann", "a program", "a webhook", of_agent]),
    ] {
        let caller = peer(Some(role)).with_scope(scope);
        let action = handle(world.view(), &request("POST /v1/jobs/a/notify-test"), &caller);
        let ApiAction::TestNotifications(test) = action else { panic!("{role:?} may test") };
        let Body::Bytes(body) = test.response(&results).body else { panic!("it is short") };
        let shown: Value = serde_json::from_slice(&body).unwrap();
        for (at, to) in wanted.into_iter().enumerate() {
            let hidden = "the reason is hidden like the recipient".to_owned();
            let reason = if to.starts_with("a ") { hidden } else { format!("{to} fails") };
            assert_eq!(shown[at], json!({"to": to, "delivered": false, "reason": reason}));
        }
    }
}

#[test]
fn a_rule_that_can_never_deliver_is_a_warning() {
    let mail = r#""notify":{"mail":"root"}"#;
    for (keys, has_mail_server, wanted) in [
        (mail, false, r#"nothing reaches "root", because n1 has no "sendmail"; install a mail"#),
        (mail, true, ""),
        (
            r#""notify":{"command":"'/usr/bin/no such' secret"}"#,
            true,
            r#"no "/usr/bin/no ********""#,
        ),
        (r#""notify":{"command":"curl x","webhook":"http://a/"}"#, false, ""),
        (r#""notify":{"mail":"owner_email"}"#, true, "stands for the owner only in notify-mail"),
        (r#""owner_email":"ask Ann""#, true, "owner_email: has an invalid mail address"),
        (r#""owner_email":"ann@example.org","keep":0"#, true, ""),
        (r#""keep":3,"notify":{"mail":"a","after":3}"#, true, ""),
    ] {
        let mut world = World::new();
        let rule = NotificationRule { mail: "owner_email".into(), ..NotificationRule::default() };
        world.notification_rules = vec![rule];
        world.settings.prefers_curl = Some(true);
        world.delivery = DeliveryTools { has_mail_server, is_missing: &|name| name != "curl" };
        let job = world.body(&put("a", keys), 201);
        let warnings = job["warnings"].as_array().into_iter().flatten();
        let found: Vec<&str> = warnings.filter_map(|warning| warning.as_str()).collect();
        assert_eq!(found.len(), usize::from(!wanted.is_empty()), "{keys}: {found:?}");
        assert!(found.iter().all(|warning| warning.contains(wanted)), "{keys}: {found:?}");
    }
}

#[test]
fn a_webhook_lacks_curl_only_if_the_settings_prefer_it() {
    let rules = [NotificationRule { webhook: "http://a/".into(), ..NotificationRule::default() }];
    for (prefers_curl, wanted) in [(None, 0), (Some(false), 0), (Some(true), 1)] {
        let settings = Settings { prefers_curl, ..Settings::default() };
        let tools = DeliveryTools { has_mail_server: false, is_missing: &|_| true };
        assert_eq!(tools.warnings(&settings, &rules, "n1").len(), wanted);
    }
}

#[test]
fn a_child_job_is_late_by_its_own_expect() {
    let mut world = World::new();
    world.body(&put("parent", ""), 201);
    world.body(&put("child", r#""parent_job":"parent","expect":"1h""#), 201);
    for late in ["13:00:00", "15:00:01"] {
        world.talk(&[("GET /v1/attention", "200 | = []")]);
        world.now.wall = Wall(world.now.wall.0 + 7_200_000);
        let wanted = format!(r#"200 | ~ "child","late_since":"2026-06-01T{late}Z""#);
        world.talk(&[("GET /v1/attention", &wanted), ("POST /v1/jobs/child", "200")]);
        world.end(world.state.applied().0, 1, FinalState::Succeeded, b"");
    }
}

#[test]
fn the_summary_names_the_jobs_with_a_problem_that_nobody_is_notified_of() {
    let mut world = World::new();
    world.body(&put("own", r#""notify":[{"mail":"ann@example.org"}]"#), 201);
    for job in ["a", "b", "good"] {
        world.body(&put(job, ""), 201);
    }
    let warned = |world: &mut World| {
        let summary = world.body("GET /v1/summary", 200);
        let warning = summary["notify_warnings"][0].as_str().unwrap_or_default();
        warning.split(';').next().unwrap().replace("nobody is notified about ", "")
    };
    for (job, end, wanted) in [
        ("good", FinalState::Succeeded, ""),
        ("own", FinalState::Failed, ""),
        ("a", FinalState::Failed, "a"),
        ("b", FinalState::Failed, "b and other jobs"),
    ] {
        run(&mut world, job, end);
        wait(&mut world, 1);
        assert_eq!(warned(&mut world), wanted, "{job}");
    }
    world.notification_rules = vec![NotificationRule { command: "x".into(), ..Default::default() }];
    assert_eq!(warned(&mut world), "");
    world.body(&put("a", r#""notify":"none""#), 201);
    assert_eq!(warned(&mut world), "a");
    world.talk(&[("GET /v1/summary", "200 | ~ its key notify names nobody | ! notify-mail")]);

    let moved = r#""notify":{"mail":"ann","on":"output"},"metadata":{"crontab_alerts":"settings"}"#;
    world.talk(&[(&put("a", moved), "201 | ! reaches nobody")]);
    assert_eq!(warned(&mut world), "");
    world.notification_rules = vec![NotificationRule::default().into_fallback("root")];
    world.talk(&[
        (&put("a", moved), "201 | ~ reaches nobody; set notify-mail"),
        ("GET /v1/summary", "200 | ~ about a; only its output is mailed; set notify-mail"),
    ]);
}
