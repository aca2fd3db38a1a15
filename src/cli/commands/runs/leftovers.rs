//! The processes that ended runs have left: the command `leftovers`, and that part of `kill`.

use std::process::ExitCode;

use bellwether_api::ErrorCode;
use bellwether_api_types::types::{LeftoverList, LeftoverRun};

use crate::client::failure::Failure;
use crate::client::{ApiRequest, in_path, job_path};
use crate::context::CliContext;
use crate::format::table::{Format, TableRows, copy};

pub(crate) fn leftovers(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let job = cx.line.args.first().map(String::as_str);
    if Format::of(cx) == Format::Json {
        return copy(cx, cx.client.open(&path(job))?).map(|()| ExitCode::SUCCESS);
    }
    let list: LeftoverList = cx.client.get(&path(job))?;
    if let Some(job) = job
        && list.runs.is_empty()
    {
        // The name may be misspelt.
        cx.client.job(job)?;
    }
    let head = ["RUN", "JOB", "NODE", "STATE", "PROCESSES", "PIDS"];
    let mut rows = TableRows::new(cx, &head, "no process of an ended run was found");
    for run in &list.runs {
        let pids: Vec<String> = run.pids.iter().map(u32::to_string).collect();
        let more = if pids.len() < run.processes as usize { ",..." } else { "" };
        rows.push([
            run.id.to_string(),
            run.job_name.to_string(),
            run.node_name.to_string(),
            if run.terminating { "terminating" } else { "running" }.to_owned(),
            run.processes.to_string(),
            pids.join(",") + more,
        ])?;
    }
    rows.finish()?;
    warn_of_unknown(&list);
    Ok(ExitCode::SUCCESS)
}

/// The runs with processes that `word` names, by their job or, if it `may_be_id`, by their id.
pub(super) fn find(
    cx: &CliContext<'_>,
    word: &str,
    may_be_id: bool,
) -> Result<Vec<LeftoverRun>, Failure> {
    let job = if may_be_id { None } else { Some(word) };
    let mut list: LeftoverList = match cx.client.get(&path(job)) {
        // No job can have this name.
        Err(failure) if failure.is(ErrorCode::NotFound) || failure.is(ErrorCode::BadQuery) => {
            return Ok(Vec::new());
        }
        result => result?,
    };
    warn_of_unknown(&list);
    list.runs.retain(|run| run.job_name == word || run.id == word);
    Ok(list.runs)
}

/// Ends the processes of `run`.
pub(super) fn kill(cx: &CliContext<'_>, run: &LeftoverRun) -> Result<(), Failure> {
    let LeftoverRun { id, job_name: job, processes, .. } = run;
    let path = format!("{}/leftovers/{}/kill", job_path(job.raw()), in_path(id.raw()));
    cx.client.send(ApiRequest::post(&path)).map_err(|failure| failure.about(&id.to_string()))?;
    let plural = if *processes == 1 { "" } else { "es" };
    let what = format!("{processes} leftover process{plural}");
    cx.report(
        &format!("{id} of {job}: terminating {what}"),
        &format!("kill {what} of {id} of {job}"),
    )
}

fn path(job: Option<&str>) -> String {
    job.map_or("/v1/leftovers".into(), |job| format!("/v1/leftovers?job={}", in_path(job)))
}

fn warn_of_unknown(list: &LeftoverList) {
    for node in &list.unknown {
        log::warn!("leftover processes on {} are unknown: {}", node.node_name, node.reason);
    }
}
