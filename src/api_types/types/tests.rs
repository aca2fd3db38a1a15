use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use bellwether_base::time::Wall;
use bellwether_job::{RunTotals, Spec, job_schema, render};
use bellwether_json::object::ToJson;

use super::*;

fn read<T: DeserializeOwned>(json: &Value) -> T {
    serde_json::from_slice(&json.to_json()).unwrap_or_else(|error| panic!("{json}: {error}"))
}

#[test]
fn a_client_reads_the_job_that_the_server_wrote() {
    let schema = job_schema();
    let added = JobStateKeys::keys().chain(GroupKeys::keys()).chain(StageKeys::keys());
    let added = Vec::from_iter(added);
    for key in Job::keys().filter(|key| !added.contains(key)) {
        assert!(schema["properties"].get(key).is_some(), "{key}");
    }
    let spec = Spec { name: "a".into(), retries: 2, disabled: true, ..Spec::default() };
    let warnings = vec!["b".into()];
    let totals = RunTotals { next: Some(Wall(1_500)), version: 7, warnings, ..Default::default() };
    let mut out = Vec::new();
    render(&spec.to_bytes(), &totals, &mut out);
    let job: Job = serde_json::from_slice(&out).unwrap();
    assert_eq!((job.name.raw(), job.retries, job.disabled, job.totals), ("a", 2, true, totals));
}

#[test]
fn missing_keys_have_defaults_and_unknown_keys_are_ignored() {
    let newer = json!({ "new": [{ "a": 1.5 }] });
    assert_eq!(read::<Job>(&newer), Job::default());
    assert_eq!(read::<Execution<'_>>(&newer), Execution::default());
    assert_eq!(read::<Summary<'_>>(&newer), Summary::default());
    let mut list: VoterList<'_> = read(&json!({ "voters": [{ "id": "7" }] }));
    assert_eq!(Member::from(list.voters.remove(0)).id, "7");
}

#[test]
fn a_keyword_of_another_version_is_kept() {
    let job: Job = read(&json!({ "status": "running" }));
    assert_eq!((job.status.known(), job.status.to_string()), (None, "running".to_owned()));
    for (name, known) in [("queued", Some(ExecutionState::Queued)), ("frozen", None)] {
        let run: Execution<'_> = read(&json!({ "state": name, "skipped_count": "10000+" }));
        assert_eq!((run.state.known(), run.state.to_string()), (known, name.to_owned()));
    }
}

#[test]
fn control_characters_are_escaped_for_a_terminal_but_not_in_json() {
    let run: Execution<'_> = read(&json!({ "reason": "a\u{1b}[2J\n", "state": "\u{7}" }));
    assert_eq!(format!("{:12}|{}", run.reason, run.state), r"a\x1b[2J\n  |\x07");
    assert_eq!(run.reason.to_json(), br#""a\u001b[2J\n""#);
}
