//! `bellwether rerun`: repeats a run, one due time, or all due times that have not succeeded.

use std::process::ExitCode;

use bellwether_api::ErrorCode;
use bellwether_api::types::{FailedDueTime, RerunPlan};
use bellwether_base::english::counted;
use bellwether_base::text::escape_control;
use bellwether_base::time::Wall;
use bellwether_core::cron::civil;
use bellwether_core::cron::moment::{self, Direction};

use super::follow::{conclude_start, run_with_id, start};
use super::lists::{foreign_zone, with_times};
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
            warn_of(cx, name);
            let due = shown(cx, run.scheduled_for);
            let target = format!("{}/executions/{}/rerun?", job_path(name), in_path(word));
            conclude_start(cx, (name, &format!(" for {due}")), request(cx, name, &target)?)?
        }
        (None, true) => by_time(cx, word)?,
        (None, false) => {
            let name = cx.client.job(word)?.name;
            return Err(Failure::usage(format!(
                "rerun needs a RUN, or a JOB with --since or --at; see: bellwether runs {name}"
            )));
        }
    };
    Ok(ExitCode::from(code))
}

/// Warns of what may surprise about a rerun of the job `name`.
fn warn_of(cx: &Context<'_>, name: &str) {
    // The rerun itself says why there is no such job.
    let Ok(job) = cx.client.job(name) else { return };
    let is_local = |text: &str| {
        moment::parse(text, cx.now, cx.zone(), Direction::Past).is_ok_and(|it| it.is_local)
    };
    let mut times = ["at", "since", "until"].into_iter().filter_map(|it| cx.line.option(it));
    if !cx.line.has("timezone")
        && times.any(is_local)
        && let Some(zone) = foreign_zone(cx, &job)
    {
        let host = cx.zone().name();
        log::warn!(
            "times are read in {host}, the zone of this host; for that of the job, add \
             --timezone {zone}"
        );
    }
    if job.concurrency != "allow" && job.totals.next.is_some() {
        log::warn!(
            "with concurrency = {}, a due time may be skipped while reruns are open; rerun it \
             with --at",
            job.concurrency
        );
    }
}

/// Reruns the due time of `--at`, or each one in the range that lacks a success. Returns the exit
/// code.
fn by_time(cx: &Context<'_>, name: &str) -> Result<u8, Failure> {
    warn_of(cx, name);
    let path = format!("{}/rerun", job_path(name));
    let plan = match cx.client.get(&with_times(cx, &path)) {
        // An older agent does not list the due time of `at`.
        Err(failure) if failure.is(ErrorCode::BadQuery) && cx.line.has("at") => {
            RerunPlan::default()
        }
        plan => plan.map_err(|failure| cx.client.or_unknown(name, failure))?,
    };
    // The agent then says what is wrong with this time.
    if let Some(at) = cx.line.option("at")
        && plan.due_times.is_empty()
    {
        let response = request(cx, name, &(with_times(cx, &path) + "&"))?;
        return conclude_start(cx, (name, &format!(" for {}", escape_control(at))), response);
    }
    warn_of_omissions(cx, &plan);
    let RerunPlan { due_times, more, limit, .. } = plan;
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

fn warn_of_omissions(cx: &Context<'_>, plan: &RerunPlan) {
    if let Some(complete) = plan.complete_since {
        let complete = shown(cx, complete);
        log::warn!("failed or missed runs before {complete} are no longer kept for a rerun");
    }
    if plan.lost > 0 {
        let lost = counted(plan.lost, "lost due time");
        log::warn!("{lost} may have succeeded; rerun repeats such a one only with --at or as RUN");
    }
    if plan.killed > 0 {
        let killed = counted(plan.killed, "due time");
        log::warn!("left out {killed} that a user has killed; --at or RUN repeats such a one");
    }
    if plan.without_node > 0 {
        let left = counted(plan.without_node, "due time");
        log::warn!("left out {left} with a node that the job no longer has, or that is drained");
    }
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
