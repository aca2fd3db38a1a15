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
        (r#""for":"a while""#, "400 | ~ \"field\":\"for\""),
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
fn a_request_names_the_suspension_that_it_replaces_and_with_extend_shortens_none() {
    // Each row has the earlier and the wanted hours, the query, and the warning. 0 is no end.
    for (earlier, wanted, query, verb) in [
        (2, 1, "", "shortens"),
        (0, 1, "", "shortens"),
        (1, 2, "", "extends"),
        (1, 0, "", "removes the end of"),
        (1, 1, "", "replaces the reason of"),
        (2, 1, "extend", "keeps"),
        (0, 1, "extend", "keeps"),
        (1, 1, "extend", "keeps"),
        (0, 0, "extend", "keeps"),
        (1, 2, "extend", "extends"),
        (1, 0, "extend", "removes the end of"),
    ] {
        for (path, key, noun, list) in [
            ("jobs/a/silence", "note", "silence", "GET /v1/suspensions"),
            ("jobs/a/disable", "reason", "suspension", "GET /v1/suspensions"),
            ("pause", "note", "pause", "GET /v1/pause"),
        ] {
            if noun == "silence" && earlier * wanted == 0 {
                continue;
            }
            let request = |query: &str, hours, reason| {
                let end = if hours == 0 { String::new() } else { format!(r#","for":"{hours}h""#) };
                format!("POST /v1/{path}?{query}\n\n{{\"{key}\":\"{reason}\"{end}}}")
            };
            let time = |hours| format!("2026-06-01T{}:00:00Z", 12 + hours);
            let in_force = |hours, reason| match hours {
                0 => format!("200 | ~ {reason} | ! \"until\":\""),
                _ => format!("200 | ~ {reason} | ~ \"until\":\"{}", time(hours)),
            };
            let end = if earlier == 0 {
                "without an end".into()
            } else {
                format!("until {}", time(earlier))
            };
            let is_kept = verb == "keeps";
            let unchanged = if is_kept { "X-Unchanged: true" } else { "-X-Unchanged" };
            let warned =
                format!(r#"200 | ~ {verb} the earlier {noun} ({end}: \"old\") | {unchanged}"#);
            let after = if is_kept { in_force(earlier, "old") } else { in_force(wanted, "new") };
            let mut world = world();
            world.talk(&[
                (&put("a", ""), "201"),
                (&request(query, earlier, "old"), "200 | ! earlier"),
                (&request(query, earlier, "old"), "200 | ! earlier"),
                (&request(&format!("dry-run&{query}"), wanted, "new"), &warned),
                (list, &in_force(earlier, "old")),
                (&request(query, wanted, "new"), &warned),
                (list, &after),
            ]);
        }
    }
}

#[test]
fn no_change_of_a_job_ends_its_suspension_without_a_warning() {
    for (request, wanted) in [
        (&*put("a", ""), "201 | ~ ends the earlier suspension (until 2026-06-01T14:00:00Z"),
        (&put("a", r#""disabled":true"#), "201 | ~ removes the end of the earlier suspension"),
        ("PATCH /v1/jobs/a\n\n{\"disabled_until\":\"1h\"}", "201 | ~ shortens the earlier"),
        ("PATCH /v1/jobs/a\n\n{\"owner\":\"ann\"}", "201 | ~ T14:00:00Z | ! earlier"),
        ("POST /v1/jobs/a/rollback", "200 | ~ T14:00:00Z | ! earlier"),
        ("POST /v1/jobs/a/toggle", "200 | ~ ends the earlier"),
        ("POST /v1/jobs/a/enable", "200 | ~ ends the earlier"),
    ] {
        world().talk(&[
            (&put("a", r#""owner":"bob""#), "201"),
            (&put("a", ""), "201"),
            ("POST /v1/jobs/a/disable\n\n{\"for\":\"2h\"}", "200"),
            (request, wanted),
        ]);
    }
}

#[test]
fn the_note_of_a_job_is_not_the_reason_of_its_suspension() {
    world().talk(&[
        (&put("a", r#""note":"fixed""#), "201"),
        ("POST /v1/jobs/a/disable", "200"),
        ("GET /v1/suspensions", "200 | ~ \"note\":\"\""),
    ]);
}

#[test]
fn a_silence_is_shown_while_it_lasts_and_explained_afterwards() {
    let mut world = world();
    pass(&mut world, -1);
    world.talk(&[(&hourly(""), "201"), ("POST /v1/jobs/a", "200")]);
    world.end(5, 1, FinalState::Failed, b"");
    pass(&mut world, 0);
    let tag = |world: &mut World| header(&world.ask("GET /v1/jobs"), "ETag").unwrap().to_owned();
    let before = tag(&mut world);
    world.talk(&[
        (&silence(""), "400 | ~ needs an end"),
        (&silence(r#""for":"1h","reason":"x""#), "400 | ~ takes from, for, until, note, not"),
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

fn silence(keys: &str) -> String {
    format!("POST /v1/jobs/a/silence\n\n{{{keys}}}")
}

#[test]
fn the_end_of_a_planned_silence_counts_from_its_start() {
    let period = |since, until| {
        let times = format!(r#""since":"2026-06-{since}:00:00Z","until":"2026-06-{until}:00:00Z""#);
        format!(r#"200 | ~ "planned_silences":[{{{times} | ! "silence":"#)
    };
    for (keys, wanted) in [
        (r#""from":"22:00","for":"4h""#, &*period("01T22", "02T02")),
        (r#""from":"2h","until":"3h""#, &period("01T14", "01T15")),
        (r#""from":"2026-06-06 22:00","until":"2:00""#, &period("06T22", "07T02")),
        (r#""from":"tomorrow 22:00","until":"tomorrow 23:00""#, &period("02T22", "02T23")),
        (r#""from":"2h","until":"1h""#, "400 | ~ must end after the start"),
        (r#""from":"2h","for":"0s""#, "400 | ~ must end after the start"),
        (r#""from":"366d","for":"1h""#, "400 | ~ at most 366 days"),
        (r#""from":"9999-12-31","for":"366d""#, "400 | ~ at most 366 days"),
        (r#""from":"yesterday","for":"3d""#, "400 | ~ omit it to begin now"),
        (r#""from":"soon","for":"1h""#, "400 | ~ \"field\":\"from\""),
        (r#""from":"2h""#, "400 | ~ needs an end"),
    ] {
        world().talk(&[(&put("a", ""), "201"), (&silence(keys), wanted)]);
    }
}

#[test]
fn silences_add_up_and_a_planned_one_is_shown_as_such() {
    let mut world = world();
    let in_force = |since, until| {
        let times = format!(r#""since":"2026-06-01T{since}:00Z","until":"2026-06-01T{until}:00Z""#);
        format!(r#"200 | ~ "silence":{{{times}"#)
    };
    world.talk(&[
        (&hourly(""), "201"),
        (&silence(r#""for":"30m""#), "200"),
        (&silence(r#""from":"12:10","for":"5m""#), "200 | ! earlier"),
        (&silence(r#""from":"13:00","for":"2h","note":"disk""#), "200 | ! earlier"),
        (&silence(r#""from":"13:00","for":"1h""#), "200 | ~ shortens the earlier silence"),
        (&silence(r#""from":"18:00","for":"1h""#), "200"),
        (&silence(r#""for":"40m""#), "200 | ~ extends the earlier silence"),
        ("GET /v1/suspensions", r#"200 | X-Total-Count: 4 | ~ "kind":"planned""#),
    ]);
    pass(&mut world, 12);
    world.talk(&[("GET /v1/jobs/a", &in_force("12:00", "12:40"))]);
    pass(&mut world, 50);
    world.talk(&[
        ("DELETE /v1/jobs/a/executions", r#"200 | ! "silence": | ~ planned_silences"#),
        ("GET /v1/jobs/a/why", "200 | ~ A silence is planned from 2026-06-01 13:00 to"),
        ("GET /v1/suspensions", "200 | X-Total-Count: 2 | ! silenced"),
    ]);
    pass(&mut world, 60);
    let window =
        "the silence that was planned from 2026-06-01T13:00:00Z until 2026-06-01T14:00:00Z";
    world.talk(&[
        (&silence(r#""for":"1m""#), &format!("200 | ~ keeps {window}")),
        ("GET /v1/jobs/a", &in_force("13:00", "14:00")),
        ("POST /v1/jobs/a/unsilence", &format!("200 | ~ removes {window} | ~ from 2026-06-01T18")),
        ("GET /v1/jobs/a", "200 | ! silence"),
        ("GET /v1/suspensions", "200 | = []"),
        ("POST /v1/jobs/a/unsilence", "200 | X-Unchanged: true"),
    ]);
}

#[test]
fn planned_silences_are_limited_until_one_has_ended() {
    let mut world = world();
    let plan = |hours: usize| silence(&format!(r#""from":"{hours}h","for":"1m""#));
    world.talk(&[(&put("a", ""), "201")]);
    for hours in 1..=store::PLANNED_SILENCES_MAX {
        world.talk(&[(&plan(hours), "200")]);
    }
    world.talk(&[(&plan(99), "400 | ~ at most 16 planned silences"), (&plan(2), "200")]);
    pass(&mut world, 61);
    world.talk(&[(&plan(99), "200"), (&plan(100), "400")]);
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
        ("POST /v1/jobs/a/enable", "200 | ~ \"disabled_until\":null | ! not stored"),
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

#[test]
fn a_suspension_is_that_of_the_request_that_has_set_its_terms() {
    let mut world = world();
    world.talk(&[(&hourly(""), "201")]);
    for (minute, request, since) in [
        (1, "POST /v1/jobs/a/disable\n\n{\"reason\":\"disk\"}", "12:01"),
        (2, "PATCH /v1/jobs/a\n\n{\"retries\":1}", "12:01"),
        (3, "POST /v1/jobs/a/disable\n\n{\"reason\":\"audit\"}", "12:03"),
        (4, "PATCH /v1/jobs/a\n\n{\"retries\":2}", "12:03"),
    ] {
        pass(&mut world, minute);
        world.talk(&[(request, if minute % 2 == 1 { "200" } else { "201" })]);
        world.talk(&[("GET /v1/suspensions", &format!("200 | ~ T{since}:00Z"))]);
    }
}

#[test]
fn a_restored_job_is_not_said_to_be_disabled_since_its_creation() {
    let job = r#"{"name":"a","schedule":"@daily","command":"x","disabled":true,
        "created_at":"2025-01-01T00:00:00Z","updated_at":"2025-02-01T00:00:00Z"}"#;
    world().talk(&[
        (&format!("POST /v1/restore\n\n[{job}]"), "200"),
        ("GET /v1/suspensions", "200 | ~ disabled | ! 2025"),
    ]);
}

#[test]
fn only_a_pause_without_a_body_warns_of_the_difference_to_dkron() {
    world().talk(&[("POST /v1/pause", "200 | ~ unlike in Dkron")]);
    world().talk(&[("POST /v1/pause\n\n{}", "200 | ! Dkron")]);
}
