//! Turns the end of a process, as its node reports it, into the end of its run.
//!
//! Only the definition of the job says which exit code, or which response to an HTTP request, is a
//! success. Whoever records or logs the end of a run uses these rules.

use std::rc::Rc;

use bellwether_base::ident::RunId;
use bellwether_job::fields::exit_codes::ExitMeanings;
use bellwether_job::fields::http;
use bellwether_job::fields::response::CallResult;
use bellwether_job::{Executor, Spec, SpecReader};

use crate::store::{Ending, FinalState, Finished, Fire, Reason, State};

/// Changes `report` into the record of the run's end. Returns the definition that ran, if it has
/// keys that concern the result or the output of a process.
pub fn judge(state: &State, fire: Option<&Fire>, report: &mut Finished) -> Option<Spec> {
    let Finished { run, ending, tail } = report;
    // With another reason, there is no output of a process.
    let has_run = ending.reason.is_none_or(Reason::explains_status);
    // A shutdown is no request to kill the run, but it may have left the work half done.
    let may_repeat = fire.is_some_and(|it| it.idempotent && run.attempt <= u32::from(it.retries));
    if ending.end == FinalState::Killed && ending.is_interrupted() && may_repeat {
        ending.end = FinalState::Failed;
    }
    let definition = match fire {
        Some(fire) => Rc::clone(fire.spec_of(*run)),
        None => definition_of_lost(state, *run)?,
    };
    if !has_run || !has_keys_about_result(&definition) {
        return None;
    }
    let spec = Spec::from_bytes(&definition).ok()?;
    match spec.executor {
        Executor::Shell => *ending = judge_exit(spec.exit_meanings(), *ending),
        Executor::Http => judge_response(&spec, ending, tail),
    }
    Some(spec)
}

/// The definition of a lost run, or else the current one.
fn definition_of_lost(state: &State, run: RunId) -> Option<Rc<[u8]>> {
    let job = state.job_or_deleted(state.lost_run(run)?)?;
    let number = state.version_of(job, run);
    let own = state.versions(job).into_iter().find(|version| Some(version.number) == number);
    Some(own.map_or(Rc::clone(&job.spec), |version| version.spec))
}

/// Few jobs have such keys, and parsing a whole definition takes longer than all else here.
fn has_keys_about_result(definition: &[u8]) -> bool {
    let mut spec = SpecReader::new(definition);
    !spec.processors().is_default()
        || !spec.executor().is_default()
        || !spec.success_codes().is_default()
        || !spec.skip_codes().is_default()
}

/// The end of a run whose job gives exit codes these meanings.
pub fn judge_exit(codes: ExitMeanings, ending: Ending) -> Ending {
    if matches!(ending.reason, Some(Reason::MemoryLimit | Reason::Unit(_))) {
        return ending;
    }
    match ending.own_exit_code() {
        None => ending,
        Some(code) if codes.skip.contains(code) => {
            Ending { end: FinalState::Skipped, reason: Some(Reason::SkipCode), ..ending }
        }
        Some(code) if codes.success.contains(code) => {
            Ending { end: FinalState::Succeeded, reason: None, ..ending }
        }
        Some(_) => Ending { end: FinalState::Failed, ..ending },
    }
}

/// Changes the end of a run with an HTTP request if the response is not as expected.
fn judge_response(spec: &Spec, ending: &mut Ending, tail: &mut Vec<u8>) {
    if ending.reason.is_some() {
        return;
    }
    let Some(code) = ending.own_exit_code() else { return };
    let result = CallResult::read(tail);
    if http::is_incomplete(code, &result) {
        // Nobody has read the whole response, because the launcher was killed.
        let lost = Ending::decided(FinalState::Lost, Reason::LauncherGone, ending.finished);
        *ending = Ending { started: ending.started, output_bytes: ending.output_bytes, ..lost };
        return;
    }
    let (code, length) = http::judge(spec, code, &result);
    ending.end = if code == 0 { FinalState::Succeeded } else { FinalState::Failed };
    ending.exit_code = Some(code);
    if matches!(code, 0 | http::UNEXPECTED)
        && let Some(status) = result.status
        && http::STATUSES.contains(&status)
    {
        ending.http_status = Some(status);
    }
    if code == http::UNEXPECTED
        && result.status.is_some_and(|status| http::is_final_status(spec, status))
    {
        ending.reason = Some(Reason::FinalStatus);
    }
    ending.output_bytes = ending.output_bytes.saturating_sub((tail.len() - length) as u64);
    tail.truncate(length);
}
