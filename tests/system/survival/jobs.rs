//! What jobs of a trial write down, and the one that is run by hand.

use super::audit::{Job, Kind};
use crate::common::Client;
use serde_json::json;
use std::path::Path;

/// The job that is run by hand while everything dies.
pub(crate) const BY_HAND: &str = "by-hand";

pub(crate) fn by_hand(home: &Path) -> Job {
    let name = BY_HAND.to_owned();
    let witness = home.join(BY_HAND);
    let definition = json!({
        "name": name, "schedule": "@manually", "shell": true, "keep": 10_000,
        "run_on": "any",
        "command": testify(&witness),
    });
    Job { name, witness, definition, kind: Kind::ByHand }
}

/// A job that is due every second, runs on one node, and writes a line into a witness file.
pub(crate) fn every_second(number: usize, home: &Path) -> Job {
    let name = format!("job-{number}");
    let witness = home.join(&name);
    let concurrency = ["allow", "forbid"][number % 2];
    let definition = json!({
        "name": name, "schedule": "* * * * * *", "shell": true, "keep": 10_000, "run_on": "any",
        "command": testify(&witness), "concurrency": concurrency,
    });
    Job { name, witness, definition, kind: Kind::EverySecond }
}

/// A line in the witness, by one write(2) at its end.
pub(crate) fn testify(witness: &Path) -> String {
    let line = r#"printf '%s %s\n' "$BELLWETHER_SCHEDULED_FOR" "$BELLWETHER_EXECUTION_ID""#;
    format!("{line} >> '{}'", witness.display())
}

/// Whether any run is open, as far as `client` tells.
pub(crate) fn is_busy(client: &Client) -> bool {
    match client.try_request("GET", "/v1/busy", &[], None) {
        Ok(reply) if reply.status == 200 => reply.json().as_array().is_none_or(|a| !a.is_empty()),
        Ok(_) | Err(_) => true,
    }
}
