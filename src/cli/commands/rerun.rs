//! `bellwether rerun`: repeats a run, one due time, or all due times that have not succeeded.

use std::process::ExitCode;

use bellwether_api::types::{FailedDueTime, RerunPlan};
use bellwether_base::english::counted;
use bellwether_base::text::escape_control;
use bellwether_base::time::Wall;
use bellwether_core::cron::civil;

use super::follow::{conclude_start, run_with_id, start};
use super::lists::with_times;
use crate::cli::client::failure::Failure;
use crate::cli::client::http::{ClientResponse, REFUSED};
use crate::cli::client::{Request, in_path, job_path};
use crate::cli::context::Context;

pub(in crate::cli) fn rerun(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let word = cx.line.arg(0);
    let has_time = cx.line.has("since") || cx.line.has("at");
    cx.client.require_upgrade("rerun")?;
    let code = match (run_with_id(cx, word)?, has_time) {
        (Some(_), true) => return Err(Failure::usage("--since and --at need a JOB, not a RUN")),
        (Some(run), false) => {
            let name = run.job_name.raw();
            let due = shown(cx, run.scheduled_for);
            let target = format!("{}/executions/{}/rerun?", job_path(name), in_path(word));
            conclude_start(cx, (name, &format!(" for {due}")), request(cx, name, &target)?)?
        }
        (None, true) if cx.line.has("at") => {
            let target = with_times(cx, &format!("{}/rerun", job_path(word))) + "&";
            let due = format!(" for {}", escape_control(cx.line.option("at").unwrap_or_default()));
            conclude_start(cx, (word, &due), request(cx, word, &target)?)?
        }
        (None, true) => since(cx, word)?,
        (None, false) => {
            let name = cx.client.job(word)?.name;
            return Err(Failure::usage(format!(
                "rerun needs a RUN, or a JOB with --since or --at; see: bellwether runs {name}"
            )));
        }
    };
    Ok(ExitCode::from(code))
}

/// Reruns each due time in the range that has failed or was missed. Returns the exit code.
fn since(cx: &Context<'_>, name: &str) -> Result<u8, Failure> {
    let path = format!("{}/rerun", job_path(name));
    let plan = cx.client.get(&with_times(cx, &path));
    let RerunPlan { due_times, more, limit, lost, complete_since } =
        plan.map_err(|failure| cx.client.or_unknown(name, failure))?;
    if let Some(complete) = complete_since {
        let complete = shown(cx, complete);
        log::warn!("failed runs before {complete} are no longer kept, so they are not rerun");
    }
    if lost > 0 {
        let lost = counted(lost, "lost due time");
        log::warn!("{lost} may have succeeded; rerun repeats such a one only with --at or as RUN");
    }
    if due_times.is_empty() && !more {
        let nothing = format!("{} has no failed or missed due time to rerun", escape_control(name));
        cx.report(&nothing, &format!("start nothing: {nothing}"))?;
    }
    let mut code = 0;
    let mut started = Vec::new();
    for FailedDueTime { scheduled_for, state, .. } in due_times {
        let target = format!("{path}?at={}&", in_path(&civil::format_utc(scheduled_for)));
        let due = format!(" for {} ({state})", shown(cx, scheduled_for));
        let response = request(cx, name, &target)?;
        // All are requested first, so that they also run if this command is interrupted.
        if cx.line.has("follow") {
            started.push((due, response.buffered()?));
        } else {
            conclude_start(cx, (name, &due), response)?;
        }
    }
    for (due, response) in started {
        let last = conclude_start(cx, (name, &due), response)?;
        code = if code == 0 { last } else { code };
    }
    if more {
        log::error!(
            "further due times were left out, because at most {limit} reruns of a job may be \
             open; repeat the command when these have ended"
        );
    }
    Ok(if code == 0 && more { REFUSED } else { code })
}

/// Requests one rerun. `target` ends where another parameter may follow.
fn request(cx: &Context<'_>, name: &str, target: &str) -> Result<ClientResponse, Failure> {
    let target = format!("{target}{}", if cx.line.has("force") { "force" } else { "" });
    let started = start(cx, || Request::post(target.trim_end_matches(['?', '&'])));
    started.map_err(|failure| cx.client.or_unknown(name, failure).about(name))
}

fn shown(cx: &Context<'_>, due: Wall) -> String {
    civil::format_in(due.second(), cx.zone())
}
