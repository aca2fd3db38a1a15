//! Tests that hold for the query parameters of all reading routes.

use super::*;
use crate::router::params::{ParamKind, RouteParam};
use crate::router::table::ROUTES;

/// A cluster with the job `a`, whose run `4-n1-1` started at noon.
fn world() -> World {
    let mut world = World::new();
    world.zones.insert("Europe/Paris".into(), Zone::paris());
    world.talk(&[(&put("a", ""), "201"), ("POST /v1/jobs/a", "200")]);
    world.apply(Record::Node(member(1, "n1")));
    world.state.continue_audit_log(store::AuditCounts { changes: 1, runs: 1 });
    world
}

/// Each parameter of each reading route, with a request that lacks only its value.
fn all_params() -> impl Iterator<Item = (RouteParam, String)> {
    ROUTES.iter().filter(|route| !route.changes).flat_map(|route| {
        let path = route.path.replace("{job}", "a").replace("{id}", "4-n1-1");
        route.query.iter().map(move |param| (*param, format!("GET {path}?{}=", param.key)))
    })
}

#[test]
fn every_time_parameter_takes_every_form() {
    let mut world = world();
    for (_, request) in all_params().filter(|(param, _)| param.kind == ParamKind::Time) {
        for text in ["2026-06-01T13:00:00+01:00", "2026-06-01+13:00", "3:00", "today+9:00", "2d"] {
            world.talk(&[(&format!("{request}{text}"), "200")]);
        }
    }
}

#[test]
fn an_invalid_value_names_its_parameter() {
    let mut world = world();
    for (param, request) in all_params() {
        let needed = if request.contains("/schedule/") { "&schedule=@daily" } else { "" };
        let response = world.ask(&format!("{request}nonsense{needed}"));
        let is_free = matches!(
            param.kind,
            ParamKind::Flag | ParamKind::Text | ParamKind::Texts | ParamKind::Names
        );
        // Like Dkron, `/v1/stats` takes its default for an invalid number of days.
        let has_default = param.key == "days";
        if response.status == 400 || !is_free && !has_default {
            let body = body_text(&response);
            assert!(body.contains(&format!(r#""parameter":"{}""#, param.key)), "{request}: {body}");
        }
    }
}

#[test]
fn local_times_are_in_the_zone_of_the_request() {
    let mut world = world();
    for (query, wanted) in [
        ("since=today+13:00", "200 | = []"),
        ("since=today+13:00&timezone=Europe/Paris", "200 | ~ 4-n1-1"),
        ("until=13:00", "200 | = []"),
        ("since=11:00&until=13:00", "200 | ~ 4-n1-1"),
        ("since=1h&timezone=Mars/Gale", "200 | ~ 4-n1-1"),
        ("since=3:00&timezone=Mars/Gale", r#"400 | ~ "parameter":"timezone""#),
    ] {
        world.talk(&[(&format!("GET /v1/executions?{query}"), wanted)]);
    }
}

#[test]
fn times_of_a_job_are_shown_as_rfc_3339_however_they_were_sent() {
    let mut world = world();
    world.apply(Record::Node(member(1, "n1")));
    for key in ["starts_at", "expires_at"] {
        for text in ["2030-01-02 03:04:00Z", "2030-01-02T04:04:00+0100", "2030-01-02 03:04"] {
            let wanted = format!(r#"201 | ~ "{key}":"2030-01-02T03:04:00Z""#);
            world.talk(&[(&put("a", &format!(r#""{key}":"{text}""#)), &wanted)]);
        }
    }
}
