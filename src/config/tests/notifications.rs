//! The settings for notices.

use std::io::Write;

use bellwether_job::{NotificationKind, NotificationRule};
use bellwether_notification::{Heartbeat, MailServer, NotificationSettings, Template};

use super::*;
use crate::load;

fn notifications(flags: &[&str]) -> NotificationSettings {
    load(flags, &[]).unwrap().notifications
}

fn rule(mail: &str) -> NotificationRule {
    let remind = Some(std::time::Duration::from_hours(24));
    NotificationRule { mail: mail.into(), remind, ..NotificationRule::default() }
}

#[test]
fn the_settings_make_rules_for_jobs_that_have_none() {
    use NotificationKind::{Failure, Start, Success};
    let webhook =
        |url: &str| NotificationRule { webhook: url.into(), mail: String::new(), ..rule("") };
    let each_run = |url, on: &[NotificationKind]| NotificationRule {
        on: on.into(),
        each_run: true,
        ..webhook(url)
    };
    for (flags, rules) in [
        (&[][..], vec![rule("").into_fallback("root")]),
        (&["--default-notify-mail=none"], vec![]),
        (&["--notify-mail", "ann@a.org,bob"], vec![rule("ann@a.org, bob")]),
        (&["--notify-mail", "Ann <ann@a.org>"], vec![rule("ann@a.org")]),
        (&["--notify-webhook=http://a/"], vec![webhook("http://a/")]),
        (
            &["--notify-mail=a", "--notify-on=success,failure", "--notify-after=2"],
            vec![NotificationRule { on: vec![Failure, Success], after: 2, ..rule("a") }],
        ),
        (
            &["--notify-command=tell me", "--notify-remind=never"],
            vec![NotificationRule { command: "tell me".into(), remind: None, ..rule("") }],
        ),
        (&["--default-notify-mail=ann"], vec![rule("").into_fallback("ann")]),
        (&["--default-notify-mail=root", "--notify-webhook=http://a/"], vec![webhook("http://a/")]),
        (&["--default-notify-mail=root", "--mail-host=localhost"], vec![rule("owner_email")]),
        (
            &["--default-notify-mail=root", "--webhook-url=http://a/"],
            vec![each_run("http://a/", &[Failure, Success])],
        ),
        (&["--mail-host=localhost"], vec![rule("owner_email")]),
        (&["--mail-host=localhost", "--notify-mail=a"], vec![rule("a")]),
        (&["--webhook-url=http://a/"], vec![each_run("http://a/", &[Failure, Success])]),
        (
            &["--webhook-endpoint=http://a/", "--pre-webhook-endpoint=http://b/"],
            vec![each_run("http://a/", &[Failure, Success]), each_run("http://b/", &[Start])],
        ),
        (
            &["--webhook-endpoint=http://a/", "--notify-on=failure"],
            vec![each_run("http://a/", &[Failure])],
        ),
    ] {
        assert_eq!(notifications(flags).rules, rules, "{flags:?}");
    }
}

#[test]
fn a_mail_server_has_an_address_a_port_and_perhaps_a_password() {
    for (flags, host, port) in [
        (&["--mail-host=mail.a.org"][..], "mail.a.org", 25),
        (&["--mail-host=mail.a.org", "--mail-port=587"], "mail.a.org", 587),
        (&["--mail-host=mail.a.org:465"], "mail.a.org", 465),
        (&["--mail-host=127.0.0.1", "--mail-port=2525"], "127.0.0.1", 2_525),
        (&["--mail-host=::1"], "[::1]", 25),
    ] {
        let host = host.to_owned();
        let client_name = "alpha.example".to_owned();
        let server = MailServer { host, port, client_name, ..MailServer::default() };
        let notifications = notifications(flags);
        assert_eq!(notifications.mail_server, Some(server), "{flags:?}");
        assert_eq!(notifications.mail_from, "bellwether@alpha.example");
    }
    let secret = ["--mail-host=a", "--mail-username=b", "--mail-password=c", "--mail-from=d@a"];
    let settings = load(&secret, &[]).unwrap();
    let server = settings.notifications.mail_server.unwrap();
    assert_eq!((&*server.username, &*server.password), ("b", "c"));
    assert_eq!(settings.notifications.mail_from, "d@a");
    assert!(settings.warnings[0].contains("list of processes"), "{:?}", settings.warnings);
}

#[test]
fn links_and_heartbeats_are_read() {
    for (url, base) in [
        ("https://a.org/cron/", "https://a.org/cron"),
        ("http://a.org:8080/ui/", "http://a.org:8080"),
    ] {
        assert_eq!(notifications(&["--notify-url", url]).url, base);
    }
    for (text, heartbeat) in [
        ("HTTPS://a.org/ping", Heartbeat::Url("HTTPS://a.org/ping".into())),
        ("touch /tmp/x", Heartbeat::Command("touch /tmp/x".into())),
    ] {
        assert_eq!(notifications(&["--heartbeat", text]).heartbeat, Some(heartbeat));
    }
    for (path, wanted) in [("/bin", "/bin:/usr/sbin"), ("/usr/sbin:/bin", "/usr/sbin:/bin")] {
        assert_eq!(load(&[], &[("PATH", path)]).unwrap().notifications.path, wanted);
    }
}

#[test]
fn wrong_settings_for_notices_are_refused_with_a_reason() {
    for (flag, why) in [
        ("--notify-mail=Ann a@b", "has an invalid mail address; write ann@example.org"),
        ("--mail-from=Cron <>", "has an invalid mail address"),
        ("--mail-ca-file=ca.pem", "must be an absolute path"),
        ("--notify-mail=", "must not be empty"),
        ("--notify-on=failed", "must hold \"failure\", \"recovery\""),
        ("--notify-webhook=ftp://a", "must begin with http:// or https://"),
        ("--notify-command=a 'b", "never closed"),
        ("--webhook-headers=secret", "must be like \"Name: value\""),
        ("--webhook-payload={{ .Nobody }}", "has {{ .Nobody }}, which is none of .Report"),
        ("--mail-host=http://a", "is neither the address nor the name"),
        ("--notify-remind=1s", "is out of range"),
    ] {
        let errors = load(&[flag], &[]).unwrap_err();
        let name = flag.split('=').next().unwrap();
        assert_eq!(errors.len(), 1, "{errors:?}");
        assert!(errors[0].starts_with(name) && errors[0].contains(why), "{flag}: {errors:?}");
    }
}

#[test]
fn a_rule_without_recipients_is_told_to_have_no_effect() {
    let settings = load(&["--notify-after=2", "--default-notify-mail=none"], &[]).unwrap();
    let wanted = "--notify-after: has no effect without notify-mail, notify-command or \
                  notify-webhook";
    assert_eq!(settings.warnings, [wanted]);
}

#[test]
fn a_key_of_a_job_works_in_the_file() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(b"notify.mail = ann@example.org\n").unwrap();
    let settings = load::load_file(file.path(), &world(&[])).unwrap();
    assert_eq!(settings.notifications.rules, [rule("ann@example.org")]);
}

/// The settings in a file with the line `webhook-endpoint` and then `line`.
fn with_webhook(line: &str) -> Result<AgentSettings, Vec<String>> {
    let text = format!("webhook-endpoint = http://a/\n{line}\n");
    load::load_text(Path::new("f"), text.as_bytes(), &world(&[]))
}

#[test]
fn a_template_in_the_file_is_taken_whole_or_rejected() {
    let whole = r#"{"text": "a \" #b \\", "to": " #ops"}"#;
    for (value, wanted) in [
        (whole, whole),
        (&format!("{whole} # a \"comment\""), whole),
        ("a 5\" disk # a comment", "a 5\" disk"),
    ] {
        let settings = with_webhook(&format!("webhook-payload = {value}")).unwrap();
        assert_eq!(settings.notifications.webhook.unwrap().template, Template::read(wanted).ok());
        assert_eq!(settings.warnings, [""; 0]);
    }
    let errors = with_webhook(r#"webhook-payload = payload={\"a\": 1}"#).unwrap_err();
    assert!(errors[0].starts_with("f:2:19: webhook-payload: has a backslash"), "{errors:?}");
    let warnings = with_webhook("webhook-payload = {'a': 1}").unwrap().warnings;
    assert!(warnings[0].starts_with("f:2:19: webhook-payload: is not valid JSON"), "{warnings:?}");
}

#[test]
fn a_comma_separates_headers_only_before_a_name() {
    for (value, wanted) in [
        ("Accept: a/b, c/d", &["Accept: a/b, c/d"][..]),
        ("A:b,c, D: e,F:g", &["A: b,c", "D: e", "F: g"]),
        ("Date: Tue, 15 Nov 1994 08:12:31 GMT", &["Date: Tue, 15 Nov 1994 08:12:31 GMT"]),
        ("A: http://b, http://c", &["A: http://b, http://c"]),
    ] {
        let settings = with_webhook(&format!("webhook-headers = {value}")).unwrap();
        assert_eq!(settings.notifications.webhook.unwrap().headers, wanted);
    }
}

#[test]
fn the_name_before_an_address_may_have_quotes_in_the_file() {
    let from = "\"Cron, db\" <a@b>";
    let settings = with_webhook(&format!("mail-from = {from}")).unwrap();
    assert_eq!(settings.notifications.mail_from, from);
    assert!(with_webhook("mail-from = \"Cron <a@b>\"").unwrap_err()[0].ends_with("without quotes"));
}
