//! The commands among many callbacks.

use super::crowd::{Crowd, Sizes};
use crate::common::commands::{command, screen};

const SIZES: Sizes = Sizes { retrying: 12, gone: 4, broken: 3, waiting: 40 };

#[test]
fn status_and_upcoming_count_the_callbacks_after_the_other_jobs() {
    let crowd = Crowd::start(&SIZES);
    let [shop, mail] = [&crowd.shop, &crowd.mail].map(|it| it.address.to_string());
    let status = screen(&crowd.agent, "status");
    let words = Vec::from_iter(status.split_whitespace()).join(" ");
    let mut rest = words.as_str();
    for wanted in [
        "3 problems need attention",
        "failing backup",
        &format!("failing {mail}"),
        "4 callbacks failed with 410",
        "3 callbacks failed with 500",
        "Details: bellwether why backup",
        &format!("Retry: {shop}: 12 callbacks retrying after 503"),
        "25 jobs and 40 callbacks",
    ] {
        rest = rest.split_once(wanted).unwrap_or_else(|| panic!("{wanted}\n{status}")).1;
    }

    let upcoming = screen(&crowd.agent, "upcoming");
    assert!(upcoming.contains("40 callbacks from then on"), "{upcoming}");
    assert_eq!(upcoming.lines().count(), 1 + 25 + 1, "{upcoming}");
    assert!(screen(&crowd.agent, "upcoming --kind callback").contains("later-39"));
    assert_eq!(command(&crowd.agent, "upcoming -o name").1.lines().count(), 25 + 40);
}

#[test]
fn a_selection_is_listed_rerun_acknowledged_or_deleted() {
    let crowd = Crowd::start(&SIZES);
    let [shop, mail] = [&crowd.shop, &crowd.mail].map(|it| it.address.to_string());
    for (words, count) in [
        ("jobs --kind job", 25),
        ("jobs --kind callback", 59),
        (&format!("jobs --receiver {mail}"), 7),
        (&format!("jobs --receiver http://{shop} --stage waiting"), 40),
        ("jobs --http-status 410,500", 7),
        ("runs --http-status 410", 4),
    ] {
        let (code, names) = command(&crowd.agent, &format!("{words} -o name"));
        assert_eq!((code, names.lines().count()), (Some(0), count), "{words}: {names}");
    }
    for (words, error) in [
        ("job delete --http-status=", "--http-status needs a value"),
        ("job delete --http-status 4xx", "must be statuses such as"),
        ("job delete --stage sent", "stage"),
        ("job delete --http-status 404", "no job has the HTTP status"),
        ("job delete backup --kind callback", "JOB cannot be used with --kind"),
        (&format!("job delete --receiver {mail}/remind"), "without a path"),
    ] {
        let (code, text) = command(&crowd.agent, words);
        assert!(code != Some(0) && text.contains(error), "{words}: {text}");
    }
    crowd.wait_for("kind=callback", 59);

    crowd.repair();
    for words in [
        &format!("rerun --receiver {shop} --http-status 503"),
        "ack --http-status 500 --reason obsolete",
        "job delete --kind callback --http-status 410",
    ] {
        let (code, text) = command(&crowd.agent, words);
        assert_eq!(code, Some(0), "{words}: {text}");
    }
    crowd.check_sent_again(SIZES.retrying);
    crowd.wait_for("kind=callback", SIZES.broken + SIZES.waiting);
    crowd.wait_for("kind=job", 25);
    assert_eq!(command(&crowd.agent, "jobs --failing -o name").1, "backup\n");
}
