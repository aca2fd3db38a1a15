//! The effect of each route, with each method and each role.

use bellwether_http::Method;

use super::routes::{ROLES, ROUTES, may, world};
use super::*;

const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

/// Whether the node leaves or hands over, which changes nothing in the state.
fn is_told_to_the_node(world: &World, text: &str) -> bool {
    matches!(
        handle(world.view(), &request(text), &world.peer),
        ApiAction::Leave | ApiAction::Transfer(_)
    )
}

#[test]
fn only_a_caller_with_the_role_of_a_route_has_an_effect() {
    let target = |text: &str| text.split([' ', '\n']).nth(1).unwrap().to_owned();
    let targets: BTreeSet<String> = ROUTES.iter().map(|row| target(row.0)).collect();
    let mut refused = 0;
    let mut changed = 0;
    let mut idle = BTreeSet::new();
    for target_of_row in targets {
        for method in METHODS {
            let row = ROUTES.iter().find(|(text, ..)| {
                target(text) == target_of_row && text.starts_with(&format!("{method} "))
            });
            let text = row.map_or(format!("{method} {target_of_row}"), |row| row.0.to_owned());
            for has in ROLES {
                let mut world = world();
                world.peer = peer(Role::from_name(has));
                let before = world.state.applied();
                let is_told = is_told_to_the_node(&world, &text);
                let answer = world.ask(&text);
                let has_changed = is_told || world.state.applied() > before;
                let what = format!("{text} as {has}: {}", answer.status);
                match row {
                    Some((_, needed, status, _)) if may(has, needed) => {
                        assert_eq!(answer.status, *status, "{what}");
                        let is_change =
                            request(&text).method != Method::Get || target_of_row == "/v1/leave";
                        assert!(!has_changed || (is_change && *status < 300), "{what}");
                        if is_change && *status < 300 && !has_changed {
                            idle.insert(text.clone());
                        }
                        changed += u32::from(has_changed);
                    }
                    Some(_) => {
                        let status = if has == "none" { 401 } else { 403 };
                        assert!(answer.status == status && !has_changed, "{what}");
                        refused += 1;
                    }
                    None => assert!(!has_changed, "{what}"),
                }
            }
        }
    }
    assert!(refused > 100 && changed > 30, "{refused} {changed}");
    // What these request is so already, or is no change of the state.
    let expected = [
        incidents::ACK,
        "POST /v1/jobs/a/enable",
        "POST /v1/jobs/a/notify-test",
        "POST /v1/jobs/a/unsilence",
        "POST /v1/members/n1/undrain",
        "POST /v1/unpause",
    ];
    assert_eq!(idle, expected.map(str::to_owned).into());
}
