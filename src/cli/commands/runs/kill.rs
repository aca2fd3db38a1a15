//! `bellwether kill`: ends runs, and the processes that ended runs have left.

use std::collections::BTreeSet;
use std::process::ExitCode;

use bellwether_api_types::types::{Awaited, Job};
use bellwether_cron::one_off_time;

use super::leftovers;
use super::lookup::{Execution, awaits, is_open, is_run, run_with_id, waits};
use crate::client::failure::Failure;
use crate::client::{ApiRequest, in_path, job_path};
use crate::context::CliContext;

/// How often the kill of a roll may come too late for the host that has the turn.
const ROUNDS_MAX: u32 = 20;

/// What one round of kills has achieved.
#[derive(PartialEq, Eq)]
enum Round {
    Done,
    /// A run of a roll has succeeded before its kill, so another host has the turn.
    TurnHasPassed,
}

/// Ends runs, or all open runs of jobs. Where none is open, it ends what ended runs have left.
pub(crate) fn kill(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    until_done(|| kill_once(cx))
}

fn until_done(mut round: impl FnMut() -> Result<Round, Failure>) -> Result<ExitCode, Failure> {
    for _ in 0..ROUNDS_MAX {
        if round()? == Round::Done {
            return Ok(ExitCode::SUCCESS);
        }
    }
    Err(Failure::refused(format!(
        "the roll goes on: {ROUNDS_MAX} times, a run has ended before its kill; to hold the roll, \
         disable its job"
    )))
}

fn kill_once(cx: &CliContext<'_>) -> Result<Round, Failure> {
    let (action, of_process) = if cx.line.has("forget") {
        ("forget", "; its process goes on until you kill the run")
    } else {
        ("kill", "; its process is being killed")
    };
    let busy: Vec<Execution> = cx.client.get("/v1/busy?output_size_limit=0")?;
    let mut runs = Vec::new();
    let mut idle = Vec::new();
    let mut left = Vec::new();
    for word in &cx.line.args {
        let before = runs.len();
        let is_meant = |run: &&Execution| run.job_name == word.as_str() || run.id == word.as_str();
        runs.extend(busy.iter().filter(is_meant).cloned());
        if runs.len() > before {
            continue;
        }
        let named = run_with_id(cx, word);
        let subject = if let Ok(Some(run)) = &named { run.id.raw() } else { word };
        let found =
            if action == "kill" { leftovers::find(cx, subject, is_run(word))? } else { Vec::new() };
        match named {
            // Its retry may still have to be cancelled.
            Ok(Some(run)) => runs.push(run),
            // Processes may outlive the history of their run, and their job.
            _ if !found.is_empty() => {}
            Ok(None) => idle.push(format!("{} has no open run", cx.client.job(word)?.name)),
            Err(failure) => return Err(failure),
        }
        left.extend(found);
    }
    // The kill of the host that has the turn stops a roll, so that a rerun can resume it.
    let is_unnamed = |run: &Execution| cx.line.args.iter().all(|word| run.id != word.as_str());
    let awaits_turn = |run: &mut Execution| awaits(run, Awaited::Turn) && is_unnamed(run);
    let rolls = BTreeSet::from_iter(runs.extract_if(.., awaits_turn).map(|run| run.job_name));
    // Whoever kills a step that hangs on one host does not mean the hosts that are still to come.
    let begun = runs.iter().filter(|run| !awaits(run, Awaited::Parent));
    let begun = BTreeSet::from_iter(begun.map(|run| run.job_name.clone()));
    let is_to_come = |run: &mut Execution| {
        awaits(run, Awaited::Parent) && is_unnamed(run) && begun.contains(&run.job_name)
    };
    let spared = BTreeSet::from_iter(runs.extract_if(.., is_to_come).map(|run| run.job_name));
    let mut unstopped = rolls.clone();
    let mut advised = BTreeSet::new();
    let mut seen = BTreeSet::new();
    for run in runs.iter().filter(|run| seen.insert(&run.id)) {
        let job = run.job_name.to_string();
        let id = run.id.to_string();
        let request =
            ApiRequest::post(&format!("{}/executions/{}/{action}", job_path(&job), in_path(&id)));
        let after: Execution =
            cx.client.fetch(request.with_effect()).map_err(|failure| failure.about(&id))?;
        let planned = match action {
            "forget" if run.still_running => "stop no process for the lost run",
            _ if is_open(run) => action,
            _ => "stop no process for the ended run",
        };
        let fate = if run.still_running { of_process } else { "" };
        let done = format!("{id} of {job}: {}{fate}", after.state);
        cx.report(&done, &format!("{planned} {id} of {job}"))?;
        if !after.success && !after.nothing_to_do {
            unstopped.remove(&run.job_name);
        }
        // The runs that have waited for their parent may be hundreds.
        let is_new = advised.insert(run.group) || !waits(run);
        if action == "kill" && is_open(run) && is_new && !cx.line.is_dry_run() {
            advise(cx, run);
        }
    }
    if runs.iter().any(|run| unstopped.contains(&run.job_name)) {
        return Ok(Round::TurnHasPassed);
    }
    if !cx.line.is_dry_run() {
        for job in &rolls {
            log::info!("the roll of {job} stops; to resume it: bellwether rerun {job}");
        }
    }
    for job in &spared {
        log::info!(
            "{job} still starts where it waits for its parent; to hold it there: bellwether job \
             disable {job}"
        );
    }
    let mut seen = BTreeSet::new();
    for run in left.iter().filter(|run| seen.insert(&run.id)) {
        leftovers::kill(cx, run)?;
    }
    // A run that has just ended by itself is no reason to let the others continue.
    if idle.is_empty() { Ok(Round::Done) } else { Err(Failure::refused(idle.join("\n"))) }
}

/// Says what is left to do after the kill of `run`, if its job's schedule has wanted that run.
fn advise(cx: &CliContext<'_>, run: &Execution) {
    if !matches!(run.trigger.raw(), "schedule" | "catchup" | "parent") {
        return;
    }
    // The job may be deleted.
    let fields = "dependent_jobs,schedule";
    let target = format!("{}?fields={fields}", job_path(run.job_name.raw()));
    let Ok(job) = cx.client.get::<Job>(&target) else { return };
    let Execution { id, job_name, .. } = run;
    let has_children = !job.totals.dependent_jobs.is_empty();
    let children = if has_children { ", and no job starts that needs its success" } else { "" };
    log::info!("the work of {id} is not done{children}");
    log::info!("to repeat it: bellwether rerun {id}");
    let incidents = format!("/v1/incidents?job={}&state=open&_end=1", in_path(job_name.raw()));
    // An acknowledgement would end these too.
    let has_incident = cx.client.open(&incidents).is_ok_and(|list| list.total > Some(0));
    if run.trigger != "parent" && one_off_time(job.schedule.raw()).is_none() && !has_incident {
        log::info!("otherwise {job_name} becomes late");
        log::info!("to give the work up: bellwether ack {job_name} --reason TEXT");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kill_of_a_roll_follows_the_turn_only_so_often() {
        for (passes, rounds, is_done) in
            [(0, 1, true), (ROUNDS_MAX - 1, ROUNDS_MAX, true), (u32::MAX, ROUNDS_MAX, false)]
        {
            let mut count = 0;
            let result = until_done(|| {
                count += 1;
                Ok(if count > passes { Round::Done } else { Round::TurnHasPassed })
            });
            assert_eq!((count, result.is_ok()), (rounds, is_done), "{passes} passes");
        }
    }
}
