//! What the definition of a job says about the end of its process: which exit code or response to
//! an HTTP request is a success, and where the output goes.

use super::{Dispatch, DispatchTask};
use crate::exec::output::LoggedRun;
use crate::ident::{JobId, RunId};
use crate::job::fields::http;
use crate::job::format::canonical::peek;
use crate::job::{Executor, Processors, Spec};
use crate::run::launch::{claimed_spec, execution_id, judge_exit, schema_of};
use crate::run::memory;
use crate::run::session::SessionBody;
use crate::store::{Ending, FinalState, Fire, Reason, State};

/// A node that reads this schema of the records knows [`SessionBody::Publish`].
const PUBLISH_SCHEMA: u16 = 3;

impl Dispatch {
    /// Records the end of `run`, whose node has reported it.
    pub(super) fn process_ended(
        &mut self,
        state: &State,
        job: JobId,
        run: RunId,
        ending: Ending,
        mut tail: Vec<u8>,
    ) {
        let mut ending = memory::unpack(ending, state.schema());
        // Reading the whole definition takes longer than everything else here.
        let is_special = |fire: &&Fire| {
            let usual = [&b"{}"[..], b"\"shell\"", b"[0]"];
            peek(&fire.spec, ["processors", "executor", "success_codes"]) != usual
        };
        let fire = state.fire(job, run.group).filter(is_special);
        // With another reason, there is no output of a process.
        let has_run = ending.reason.is_none_or(Reason::is_memory);
        if let Some(spec) = fire.and_then(claimed_spec).filter(|_| has_run) {
            match spec.executor {
                Executor::Shell => ending = judge_exit(&spec.success_codes, ending),
                Executor::Http => judge_response(&spec, &mut ending, &mut tail),
            }
            if !tail.is_empty() {
                self.publish(state, job, run, &spec);
            }
        }
        self.finish(run, ending, tail);
    }

    /// Has the node of `run` write the output to its logs, if the job wants that.
    fn publish(&mut self, state: &State, job: JobId, run: RunId, spec: &Spec) {
        let Processors { log: to_log, syslog: to_syslog, .. } = spec.processors;
        let Some(job) = state.job_or_deleted(job).filter(|_| to_log || to_syslog) else { return };
        if schema_of(state, run.node) < PUBLISH_SCHEMA {
            return;
        }
        let logged = LoggedRun {
            job: job.name.to_string(),
            execution: execution_id(state, run),
            to_log,
            to_syslog,
        };
        let message = SessionBody::Publish(run, Box::new(logged));
        self.tasks.push_back(DispatchTask::Send(run.node, message));
    }
}

/// Changes the end of a run with an HTTP request if the response is not as expected.
fn judge_response(spec: &Spec, ending: &mut Ending, tail: &mut Vec<u8>) {
    let Some(code) = ending.own_exit_code().filter(|_| ending.reason.is_none()) else { return };
    if matches!(code, 0 | http::WRITE_FAILED) && !http::has_status(tail) {
        // Nobody has read the whole response, because the launcher was killed.
        let lost = Ending::decided(FinalState::Lost, Reason::LauncherGone, ending.finished);
        *ending = Ending { started: ending.started, output_bytes: ending.output_bytes, ..lost };
        return;
    }
    let (code, length) = http::judge(spec, code, tail);
    ending.end = if code == 0 { FinalState::Succeeded } else { FinalState::Failed };
    ending.exit_code = Some(code);
    ending.output_bytes = ending.output_bytes.saturating_sub((tail.len() - length) as u64);
    tail.truncate(length);
}
