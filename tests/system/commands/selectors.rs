//! `KEY=VALUE` and `tags.KEY=VALUE` for `status`, `runs` and `upcoming`.

use serde_json::json;

use super::check_command;
use super::mistakes::{line, succeed};
use super::on_call::{add, check_seen, piped};
use crate::common::{Agent, at_terminal};

/// An agent on which each of two teams has a job in each state.
fn two_teams() -> Agent {
    let agent = Agent::builder().flag("--tag", "role=db").start();
    for (team, tags) in [("shop", json!({"role": "db"})), ("wiki", json!({}))] {
        for (name, schedule, command) in [
            ("bad", "@manually", "false"),
            ("acked", "@manually", "false"),
            ("busy", "@manually", "exec sleep 600"),
            ("off", "@manually", "true"),
            ("due", "@every 5h", "true"),
        ] {
            let mut keys = json!({"schedule": schedule, "command": command, "tags": tags});
            keys["metadata"] = json!({"team": team, "kind": name});
            add(&agent, &format!("{team}-{name}"), keys);
        }
        check_command(&mut line(&agent, &format!("run {team}-bad {team}-acked -f")), 1, &[], &[]);
        succeed(&agent, &format!("ack {team}-acked --reason known"), &[], &[]);
        succeed(&agent, &format!("run {team}-busy"), &[], &[]);
        succeed(&agent, &format!("job disable {team}-off"), &[], &[]);
    }
    agent
}

/// Checks that a command names the `jobs` of the shop and none of the wiki, for any reader.
#[track_caller]
fn check_selected(agent: &Agent, words: &str, jobs: &[&str]) {
    for text in [piped(agent, words), at_terminal(&mut line(agent, words), 120).1] {
        assert!(!text.contains("wiki-"), "{words}: {text}");
        for job in jobs {
            assert!(text.contains(&format!("shop-{job}")), "{words}: no {job} in {text}");
        }
    }
}

#[test]
fn a_selector_leaves_out_the_other_jobs_and_status_says_so() {
    let agent = two_teams();
    for (words, jobs) in [
        ("status team=shop", &["bad", "busy", "off", "due"][..]),
        ("status tags.role=db --all", &["bad", "busy", "off", "due"]),
        ("status team=shop --since 1h", &["acked"]),
        ("status team=shop --since 1h -o json", &["acked"]),
        ("status team=shop -o json", &["bad"]),
        ("runs team=shop", &["bad", "acked", "busy"]),
        ("runs tags.role=db --failed --since 1h", &["bad", "acked"]),
        ("runs team=shop shop-bad", &["bad"]),
        ("runs shop-bad team=shop -o json", &["bad"]),
        ("runs kind=busy team=shop", &["busy"]),
        ("upcoming team=shop", &["due"]),
        ("upcoming tags.role=db --for 6h -o name", &["due"]),
    ] {
        check_selected(&agent, words, jobs);
    }
    let calm = ["Showing only the 2 jobs with kind=due.\nNo job needs attention"];
    succeed(&agent, "status kind=due", &calm, &[]);
    let hints = ["status team=shop --all$", "status team=shop --since 24h$"];
    check_seen(&agent, "status team=shop", 80, &hints);
    check_seen(&agent, "status team=shop", 80, &["^Showing only the 5 jobs with team=shop"]);
    assert!(!piped(&agent, "status").contains("Showing only"));
}

#[test]
fn a_typing_error_is_no_good_news() {
    let agent = Agent::start();
    add(&agent, "a", json!({"metadata": {"team": "shop"}}));
    for (words, code, wanted) in [
        ("status team=shpo", 1, "no job has \"team=shpo\""),
        ("status team=shpo --quiet", 1, "no job has \"team=shpo\""),
        ("status team=shpo -o json", 1, "no job has \"team=shpo\""),
        ("status team=shop tags.a=b", 1, "no job has \"team=shop\" and has \"tags.a=b\""),
        ("runs team=shpo", 1, "no job has \"team=shpo\""),
        ("upcoming team=shpo", 1, "no job has \"team=shpo\""),
        ("runs typo", 1, "there is no job \"typo\""),
        ("runs team=shop typo", 1, "there is no job \"typo\""),
        ("runs a team=shop typo", 2, "unexpected argument \"typo\""),
        ("status typo", 2, "unexpected argument \"typo\"; for one job: bellwether job show typo"),
        ("upcoming team=shop typo", 2, "unexpected argument \"typo\""),
    ] {
        let done = line(&agent, words).output().expect("it runs");
        let err = String::from_utf8_lossy(&done.stderr);
        assert!(done.status.code() == Some(code) && err.contains(wanted), "{words}: {err}");
        assert!(done.stdout.is_empty(), "{words}: {done:?}");
    }
}
