//! `bellwether pause` and `unpause`: suspend and resume the schedules of all jobs.

use std::process::ExitCode;

use bellwether_api_types::types::PauseState;
use bellwether_base::english::counted;
use bellwether_base::ident::check_job_name;
use bellwether_base::text::nearest;

use crate::client::ApiRequest;
use crate::client::failure::Failure;
use crate::commands::common::changes::{TimedRequest, after_pause, change};
use crate::commands::common::times::until;
use crate::context::{CliContext, confirm, is_interactive};

/// Words that follow `pause` in the belief that they are subcommands.
const NO_NOTES: [&str; 8] = ["help", "status", "show", "list", "off", "stop", "end", "resume"];

pub(crate) fn pause(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let words = cx.line.args.join(" ");
    let note = cx.line.option("note");
    if note.is_some() && !cx.line.args.is_empty() {
        return Err(Failure::usage("NOTE cannot be used with --note"));
    }
    check_note(cx, &words)?;
    // Without a note, an earlier pause keeps its own.
    let note = if words.is_empty() { note } else { Some(words.as_str()) };
    let keys = note.map(|note| ("note".to_owned(), note.into())).into_iter().collect();
    let request = TimedRequest::of(cx, keys, false)?.request("/v1/pause").with_effect();
    let (pause, is_changed) = change::<PauseState<'_>>(cx, request)?;
    for warning in &pause.warnings {
        log::warn!("{warning}");
    }
    let until = until(cx, pause.until);
    let done = match until.as_str() {
        "" => "No job is started by its schedule now. To resume: bellwether unpause".to_owned(),
        until => format!("No job is started by its schedule{until}."),
    };
    let planned = format!("suspend the schedules of all jobs{until}");
    cx.report(&done, if is_changed { &planned } else { "not change the pause" })?;
    if !cx.line.is_dry_run() {
        log::info!("{}", after_pause(&pause));
    }
    Ok(ExitCode::SUCCESS)
}

/// Refuses arguments of `pause` that were not meant as its note.
fn check_note(cx: &CliContext<'_>, words: &str) -> Result<(), Failure> {
    // The first word is enough: `pause nightly until monday` is about one job, too.
    let first = cx.line.arg(0);
    if let Some(job) = job_meant(cx, first)? {
        return Err(Failure::usage(format!(
            "{job} is a job, but pause suspends all jobs; nothing was changed\n\
             to suspend this job: bellwether job disable {job}\n\
             to suspend all jobs: bellwether pause --reason TEXT"
        )));
    }
    if NO_NOTES.contains(&words) {
        return Err(Failure::usage(format!(
            "pause takes \"{words}\" as its note, and suspends all jobs; nothing was changed\n\
             to see whether the cluster is paused: bellwether status\n\
             to end a pause: bellwether unpause\n\
             to suspend all jobs: bellwether pause --reason TEXT"
        )));
    }
    if bellwether_cron::duration::parse_human(first).is_ok() {
        return Err(Failure::usage(format!(
            "pause takes \"{first}\" as its note, and would not end; nothing was changed\n\
             to pause for that time: bellwether pause --for {first}"
        )));
    }
    if cx.must_confirm() && check_job_name(words).is_ok() {
        confirm(&format!("there is no job {words}; suspend all jobs, with this as the note"))
            .map_err(Failure::refused)?;
    }
    Ok(())
}

/// The job that `word` names. A person may have mistyped it; the note of a script must not be
/// refused because somebody adds a job with a similar name.
fn job_meant(cx: &CliContext<'_>, word: &str) -> Result<Option<String>, Failure> {
    if check_job_name(word).is_ok() && cx.client.has_job(word)? {
        return Ok(Some(word.into()));
    }
    if word.is_empty() || !is_interactive() {
        return Ok(None);
    }
    let names = cx.client.names("")?;
    Ok(nearest(word, names.iter().map(String::as_str)).map(str::to_owned))
}

pub(crate) fn unpause(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let request = ApiRequest::post(&cx.with_options("/v1/unpause"));
    let ended: PauseState<'_> = cx.client.fetch(request)?;
    cx.report("Jobs are started by their schedules again.", "resume the schedules of all jobs")?;
    if cx.line.has("skip") {
        log::info!("{}", after_pause(&ended));
    } else if ended.deferred_jobs > 0 {
        let jobs = counted(ended.deferred_jobs, "job");
        log::info!("the pause has deferred due times of {jobs}; they run as far as catchup allows");
    }
    Ok(ExitCode::SUCCESS)
}
