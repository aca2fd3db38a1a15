//! One key of a random job is edited, and all others must stay as they are.

use super::{Browser, add_job, open};
use super::{differing, fill, save, turn, unfold, value};
use crate::common::{Agent, Seed};
use bellwether::rng::Rng;
use serde_json::{Value, json};

const JOBS: usize = 16;

/// What a textarea, a job file or JSON could change.
const PIECES: &[&str] = &[
    "a", "é😀", " ", "\t", "\n", "\r", "\r\n", "\r\n", "\u{1}", "\u{7f}", "\u{85}", "\u{a0}",
    "\u{202e}", "\u{2028}", "\u{feff}", "\"", "'", "\\", " # b", "=", ",", "\nEND\n", "<<END", "␍",
];

/// Fields, what is entered in each, and the JSON that the job then has there.
const EDITS: &[(&str, &str, &str)] = &[
    ("retries", "7", "7"),
    ("keep", "3", "3"),
    ("displayname", "New", r#""New""#),
    ("warn_after", "50s", r#""50s""#),
    ("limits.nice", "4", "4"),
    ("metadata.team", "new", r#""new""#),
];

fn random_text(rng: &mut Rng) -> String {
    (0..rng.below(8)).map(|_| rng.pick(PIECES)).collect()
}

fn random_job(rng: &mut Rng) -> Value {
    let rules = [
        json!({"mail": "ann@example.org", "on": ["start", "failure"]}),
        json!({"webhook": "http://127.0.0.1:1/a?b=c", "after": 2, "remind": "90m"}),
        json!({"command": "true", "mail": "ben@example.org"}),
    ];
    let mut job = json!({
        "note": random_text(rng), "owner": random_text(rng),
        "metadata": {"team": "old", "a.b": random_text(rng)},
        "env": {"A": random_text(rng), "PASSWORD": random_text(rng)},
        "notify": rules[rng.below(4) as usize..],
        "timezone": rng.pick(&["", "Asia/Tokyo"]),
        "timeout": rng.pick(&["", "90s", "1h0m0s"]),
        "starts_at": rng.pick(&[None, Some("2100-01-01T00:00:01.5+02:00")]),
        "output_limit": (1 << 20) + rng.below(1_000),
        "tags": rng.pick(&[json!({}), json!({"role": "web"}), json!({"role": "web:2"})]),
        "processors": rng.pick(&[json!({}), json!({"log": {"forward": "true"}})]),
        "disabled": rng.chance(1, 3),
    });
    let script = format!("true\n: 'a\r\n{}'", random_text(rng).replace(['\'', '"'], ""));
    match rng.below(3) {
        0 => {
            let headers = [r#"["Accept:a", "accept:  b"]"#, r#"["Authorization: Bearer x"]"#];
            job["executor"] = "http".into();
            job["executor_config"] = json!({
                "url": "http://127.0.0.1:1/", "method": "post", "headers": rng.pick(&headers),
                "body": format!("a\r\n{}", random_text(rng)),
            });
        }
        1 => job["executor_config"] = json!({"command": script, "shell": "true"}),
        _ => {
            job["command"] = script.into();
            job["shell"] = "bash".into();
            job["payload"] = random_text(rng).into();
            job["params"] = json!({"DAY": {"default": "a b", "pattern": "[a-z ]+"}});
        }
    }
    job
}

#[test]
fn an_edit_of_one_key_leaves_all_others_of_a_random_job() {
    let Some(browser) = Browser::start() else { return };
    let mut seed = Seed::new("editor");
    let agent = Agent::start();
    let tab = open(&browser, &agent, "#/jobs");
    for number in 0..JOBS {
        let name = format!("job{number}");
        add_job(&agent, &name, random_job(&mut seed.rng));
        let before = agent.get(&format!("/v1/jobs/{name}")).json();
        let (path, text, json) = seed.rng.pick(EDITS);
        unfold(&tab, &format!("#/jobs/{name}/edit"));
        if number % 4 == 0 {
            fill(&tab, path, text);
        } else {
            turn(&tab, "As text", "file");
            let file = value(&tab, "file");
            let others = file.as_str().expect("a text").replace("metadata.team = old\n", "");
            let team = if path == "metadata.team" { "" } else { "metadata.team = old\n" };
            fill(&tab, "file", &format!("{others}{team}{path} = {text}\n"));
        }
        if number % 4 == 1 {
            turn(&tab, "As a form", "schedule");
        }
        let mut wanted = before.clone();
        *path.split('.').fold(&mut wanted, |value, key| &mut value[key]) =
            serde_json::from_str(json).expect("JSON");
        let after = save(&tab, &agent, &name);
        assert!(differing(&wanted, &after).is_empty(), "{name}:\n{wanted}\n{after}");
    }
    seed.passed();
}
