//! The words for the response of `/ready`.

use bellwether_api::{NODE_FAILED, NODE_IMPAIRED, REDUNDANCY_LOST};
use bellwether_api_types::types::{JsonStr, Readiness};
use bellwether_base::text::escape_control;

/// What the codes of `/ready` mean that come without a message.
const REASONS: [(&str, &str); 11] = [
    ("starting", "it does not have the current journal yet"),
    ("no_leader", "it reaches no leader"),
    ("not_registered", "it has no connection that a leader has accepted"),
    ("no_launcher", "the process that starts the jobs is missing"),
    ("clock", "its clock is wrong"),
    ("zone_missing", "the system lacks the time zone of a job; see the log"),
    ("overdue", "jobs are more than five seconds late"),
    ("disk_full", "the disk of the data directory is full or nearly full"),
    ("leaving", "the agent is stopping"),
    ("clock_set_back", "the clock was set back; jobs at fixed times wait until it has caught up"),
    ("anonymous", "callers without a token have a role; see the setting anonymous"),
];

pub(super) fn not_ready(ready: &Readiness<'_>) -> String {
    format!("This node is not ready: {}", messages(ready, &ready.reasons).join("; "))
}

/// The messages for some of the `codes` in the response of `/ready`. A pause and the other nodes
/// have their own lines.
pub(super) fn messages(ready: &Readiness<'_>, codes: &[JsonStr<'_>]) -> Vec<String> {
    let mut messages = Vec::new();
    let own_lines = ["paused", NODE_FAILED, NODE_IMPAIRED, REDUNDANCY_LOST];
    for code in codes.iter().map(JsonStr::raw).filter(|code| !own_lines.contains(code)) {
        let before = messages.len();
        let sent = ready.problems.iter().filter(|problem| problem.code == code);
        messages.extend(sent.map(|problem| problem.message.to_string()));
        if messages.len() == before {
            let known = REASONS.iter().find(|(known, _)| *known == code);
            messages.push(escape_control(known.map_or(code, |(_, message)| message)));
        }
    }
    messages
}
