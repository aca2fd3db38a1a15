//! The part of `status --since` about the incidents that have ended.

use std::cmp::Reverse;

use bellwether_api_types::types::IncidentItem;
use bellwether_base::english::counted;
use bellwether_base::sort::StableSort;

use super::lines::shown_max;
use crate::client::failure::Failure;
use crate::client::http::ClientResponse;
use crate::client::read_json;
use crate::commands::common::incidents::{ENDED_STATES, clause, end_clause};
use crate::commands::common::selection::narrowed;
use crate::commands::common::times::with_times;
use crate::context::CliContext;

/// How many jobs are shown without `--all`, and how many incidents of each.
const JOBS_SHOWN: usize = 20;
const INCIDENTS_SHOWN: usize = 3;
/// How many incidents are read without `--all`.
const READ_MAX: usize = 10_000;

/// Requests a list of incidents for the time of `--since`.
pub(super) fn open(cx: &CliContext<'_>, target: &str) -> Result<ClientResponse, Failure> {
    cx.client.open(&narrowed(cx, &with_times(cx, target)))
}

/// The incidents by job, with the last end first.
pub(super) fn ended(cx: &CliContext<'_>) -> Result<String, Failure> {
    let (incidents, total) = read(cx)?;
    if incidents.is_empty() {
        return Ok("No incident has ended in that time.\n".into());
    }
    let mut jobs = Vec::from_iter(incidents.chunk_by(|one, next| one.job_name == next.job_name));
    jobs.stable_sort_by_key(|of_job| Reverse(of_job[0].ended_at));
    let mut lines = format!("{} ended in that time:\n", counted(total, "incident"));
    let mut shown = 0;
    for of_job in jobs.into_iter().take(shown_max(cx, JOBS_SHOWN)) {
        for incident in of_job.iter().take(shown_max(cx, INCIDENTS_SHOWN)) {
            let name = &incident.job_name;
            let end = end_clause(cx, incident);
            lines += &cx.wrap(format!("  {name}  {}; {end}", clause(cx, incident)));
            shown += 1;
        }
    }
    if total > shown {
        lines += &format!("  and {} more; add --all\n", total - shown);
    }
    Ok(lines)
}

/// The incidents, and the number of all.
fn read(cx: &CliContext<'_>) -> Result<(Vec<IncidentItem>, usize), Failure> {
    let mut incidents = Vec::new();
    loop {
        let start = incidents.len();
        let response = open(cx, &format!("/v1/incidents?state={ENDED_STATES}&_start={start}"))?;
        let total = response.total.unwrap_or(0) as usize;
        incidents.extend(read_json::<Vec<IncidentItem>>(response)?);
        if incidents.len() == start || incidents.len() >= total.min(shown_max(cx, READ_MAX)) {
            return Ok((incidents, total));
        }
    }
}
