//! Tests of what ends by itself: silences, disabled jobs and pauses.

use super::why::{hourly, pass, world};
use super::*;

#[test]
fn an_end_is_a_duration_or_a_time_in_the_next_year() {
    for (keys, wanted) in [
        (r#""for":"90m""#, "200 | ~ until\":\"2026-06-01T13:30:00Z\""),
        (r#""for":"1ms""#, "200 | ~ until\":\"2026-06-01T12:00:01Z\""),
        (r#""for":"366d""#, "200 | ~ until\":\"2027-06-02T12:00:00Z\""),
        (r#""until":"6:00""#, "200 | ~ until\":\"2026-06-02T06:00:00Z\""),
        (r#""for":"367d""#, "400 | ~ at most 366 days"),
        (r#""for":"0s""#, "400 | ~ must end in the future"),
        (r#""for":"2 hours""#, "400 | ~ \"field\":\"for\""),
        (r#""for":60"#, "400 | ~ must be a string"),
        (r#""until":"yesterday""#, "400 | ~ must end in the future, not at 2026-05-31T00:00:00Z"),
        (r#""until":"soon""#, "400 | ~ \"field\":\"until\""),
        (r#""for":"1h","until":"13:00""#, "400 | ~ exclude each other"),
    ] {
        for path in ["jobs/a/silence", "jobs/a/disable", "pause"] {
            let mut world = world();
            world.talk(&[(&put("a", ""), "201")]);
            let before = world.state.applied();
            world.talk(&[(&format!("POST /v1/{path}\n\n{{{keys}}}"), wanted)]);
            assert_eq!(world.state.applied() > before, wanted.starts_with("200"), "{path} {keys}");
        }
    }
}

#[test]
fn a_silence_is_shown_while_it_lasts_and_explained_afterwards() {
    let mut world = world();
    let silence = |keys: &str| format!("POST /v1/jobs/a/silence\n\n{{{keys}}}");
    pass(&mut world, -1);
    world.talk(&[(&hourly(""), "201"), ("POST /v1/jobs/a", "200")]);
    world.end(5, 1, FinalState::Failed, b"");
    pass(&mut world, 0);
    let tag = |world: &mut World| header(&world.ask("GET /v1/jobs"), "ETag").unwrap().to_owned();
    let before = tag(&mut world);
    world.talk(&[
        (&silence(""), "400 | ~ needs an end"),
        (&silence(r#""for":"1h","reason":"x""#), "400 | ~ takes for, until, note, not"),
        (&silence(r#""for":"10m","note":"disk""#), "200"),
        (&silence(r#""for":"30m""#), "200 | ~ \"note\":\"disk\"}"),
        (&hourly(r#","owner":"other""#), "201 | ~ \"silence\":{"),
        ("DELETE /v1/jobs/a/executions?dry-run", "200 | ~ \"silence\":{"),
        ("GET /v1/attention", "200 | ~ \"silenced_until\":\"2026-06-01T12:30:00Z\""),
        (
            "GET /v1/jobs/a/why",
            "200 | ~ is silenced from 2026-06-01 12:00 to 2026-06-01 12:30, by test",
        ),
        ("GET /v1/audit?action=silence&job=a", "200 | X-Total-Count: 2"),
    ]);
    let silenced = tag(&mut world);
    pass(&mut world, 30);
    assert!(before != silenced && silenced != tag(&mut world));
    world.talk(&[
        ("GET /v1/jobs/a", "200 | ! silence"),
        ("GET /v1/suspensions", "200 | = []"),
        ("GET /v1/jobs/a/why?at=12:10", "200 | ~ was silenced"),
        ("POST /v1/jobs/a/unsilence", "200 | X-Unchanged: true"),
        (&silence(r#""for":"1h""#), "200 | ~ \"note\":\"\"}"),
        ("DELETE /v1/jobs/a/executions", "200 | ~ \"silence\":{"),
        ("POST /v1/jobs/a/unsilence", "200 | -X-Unchanged | ! silence"),
        ("GET /v1/jobs/a", "200 | ! silence"),
    ]);
}

#[test]
fn the_list_says_who_has_suspended_what_until_when_and_why() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201"), (&put("b", r#""disabled":true"#), "201")]);
    pass(&mut world, 5);
    let item = |job, kind, since, until, note| {
        let since = format!("2026-06-01T12:{since}:00Z");
        let times = format!(r#""since":"{since}","until":{until}"#);
        format!(r#"{{"job":"{job}","kind":"{kind}",{times},"author":"test","note":"{note}"}}"#)
    };
    let all = [
        item("b", "silenced", "05", "\"2026-06-01T12:10:00Z\"", "known"),
        item("a", "disabled", "05", "\"2026-06-01T14:05:00Z\"", "disk"),
        item("b", "disabled", "00", "null", ""),
    ];
    world.talk(&[
        ("POST /v1/jobs/a/disable\n\n{\"for\":\"2h\",\"reason\":\"disk\"}", "200"),
        ("POST /v1/jobs/b/silence\n\n{\"for\":\"5m\",\"note\":\"known\"}", "200"),
        ("GET /v1/suspensions", &format!("200 | X-Total-Count: 3 | = [{}]", all.join(","))),
        ("GET /v1/suspensions?_start=2", &format!("200 | = [{}]", all[2])),
        ("GET /v1/suspensions?_end=2", &format!("200 | = [{}]", all[..2].join(","))),
        ("GET /v1/jobs/a/why", "200 | ~ It is enabled again at 2026-06-01 14:05."),
        ("GET /v1/jobs/a/why?at=today+15:00", "200 | ~ \"slug\":\"later\""),
        ("POST /v1/jobs/a/disable", "200 | ~ \"disabled_until\":null"),
        (
            "PATCH /v1/jobs/a\n\n{\"disabled_until\":\"2026-01-01\"}",
            "400 | ~ must end in the future",
        ),
        ("PATCH /v1/jobs/a\n\n{\"disabled_until\":\"1h\"}", "201 | ~ 2026-06-01T13:05:00Z"),
        ("POST /v1/jobs/a/enable", "200 | ~ \"disabled_until\":null | ! warnings"),
        ("POST /v1/pause\n\n{\"for\":\"1h\",\"note\":\"kernel\"}", "200"),
        ("POST /v1/pause\n\n{\"for\":\"2h\"}", "200"),
        (
            "GET /v1/pause",
            "200 | ~ kernel | ~ \"until\":\"2026-06-01T14:05:00Z\",\"author\":\"test\"",
        ),
        (
            "GET /v1/jobs/a/why",
            "200 | ~ It was paused by test. The pause ends at 2026-06-01 14:05.",
        ),
        ("POST /v1/pause", "200"),
        ("GET /v1/pause", "200 | ~ kernel | ! until"),
    ]);
}
