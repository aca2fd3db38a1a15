//! Puts the state of a group into words, for `status`, `jobs` and `why`. The agent has counted its
//! jobs.

use bellwether_api_types::types::{GroupPart, Job, JobGroup, JobStateName, JsonStr};
use bellwether_base::text::abridged;

use super::states::{Detail, EXPECTED, advice, cause, values};
use crate::client::failure::Failure;
use crate::client::in_path;
use crate::context::CliContext;

/// How many hosts a line names without `--all`.
const HOSTS_NAMED: usize = 3;

/// The groups with this name that have several jobs.
pub(crate) fn named(cx: &CliContext<'_>, name: &str) -> Result<Vec<JobGroup>, Failure> {
    let target = format!("/v1/jobs?group={}&grouped&fields=name,group", in_path(name));
    let jobs: Vec<Job> = cx.client.get(&target)?;
    Ok(jobs.into_iter().filter_map(|job| job.group).collect())
}

/// The names of `hosts`, or the first ones.
pub(crate) fn hosts(cx: &CliContext<'_>, hosts: &[JsonStr<'_>]) -> String {
    let names: Vec<String> = hosts.iter().map(ToString::to_string).collect();
    let is_whole = cx.line.has("all") || names.len() == HOSTS_NAMED + 1;
    abridged(&names, if is_whole { usize::MAX } else { HOSTS_NAMED })
}

/// A clause that begins with the state of `part`, names its hosts, and ends with the cause.
pub(crate) fn clause(cx: &CliContext<'_>, part: &GroupPart, detail: Detail) -> String {
    let mut text = format!("{} on {}", part.state, hosts(cx, &part.nodes));
    let Some(worst) = part.first.states.first() else { return text };
    let cause = cause(cx, part.first.job_name.raw(), worst, detail);
    if let [_] = part.nodes[..] {
        let is_event = worst.state.is(JobStateName::Missed) || worst.state.is(JobStateName::Lost);
        if is_event {
            text += &format!(", due at {}", cx.time(worst.scheduled_for));
        } else if let Some(since) = worst.since {
            text += &format!(" {}", cx.since(since));
        }
        text += &format!("{}: {cause}{}", values(worst), advice(worst));
    } else if cause == worst.reason.raw() {
        text += &format!(": {cause}");
    } else {
        // The others may have printed something else.
        let first = part.nodes.first().cloned().unwrap_or_default();
        text += &format!(": {cause} (on {first})");
    }
    if part.first.silenced_until.is_some() {
        text += "; silenced";
    } else if part.first.alerts_held {
        text += &format!("; {EXPECTED}");
    }
    text
}
