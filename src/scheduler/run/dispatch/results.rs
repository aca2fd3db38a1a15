//! Records the end of a process, and sends its output where the definition of the job wants it.

use bellwether_base::exec::output::LoggedRun;
use bellwether_base::ident::{JobId, NodeId, RunId};
use bellwether_base::time::Now;
use bellwether_job::fields::http;
use bellwether_job::fields::response::CallResult;
use bellwether_job::{Executor, Processors, Spec};

use super::{Dispatch, DispatchTask};
use crate::problems::lacks_log_file;
use crate::run::judge::judge;
use crate::run::launch::execution_id;
use crate::run::session::SessionBody;
use crate::store::{Finished, State};

impl Dispatch {
    /// Records the end of a run, which its node has reported.
    pub(super) fn process_ended(
        &mut self,
        state: &State,
        job: JobId,
        mut report: Finished,
        now: Now,
    ) {
        let run = report.run;
        let code = report.ending.own_exit_code();
        // Judging removes that line from the output.
        let is_unsent = report.ending.reason.is_none()
            && code.is_some_and(|code| {
                code != 0 && http::is_unsent(code, &CallResult::read(&report.tail))
            });
        let spec = judge(state, state.fire(job, run.group), &mut report);
        if let Some(spec) = &spec
            && !spec.processors.files.is_empty()
            && report.ending.exit_code.is_some()
            && report.ending.output_bytes == report.tail.len() as u64
        {
            let lacks_file = lacks_log_file(&report.tail, &spec.processors.files);
            self.log_files.push((job, run.node, lacks_file));
        }
        if let Some(spec) = spec
            && !report.tail.is_empty()
        {
            self.publish(state, job, run, &spec);
            if spec.executor == Executor::Http
                && report.ending.exit_code == Some(http::UNEXPECTED)
                && let Some(wait) = CallResult::read(&report.tail).wait
            {
                self.retries.retry_after.insert(run, wait);
            }
        }
        self.call_ended(state, (job, run), &mut report.ending, is_unsent, now);
        self.finish(run, report.ending, report.tail);
    }

    /// For each run that has ended since the last call, with its job and its node: whether it has
    /// lacked the file of the processor `files`.
    pub fn take_log_files(&mut self) -> Vec<(JobId, NodeId, bool)> {
        std::mem::take(&mut self.log_files)
    }

    /// Has the node of `run` write the output to its logs, if the job wants that.
    fn publish(&mut self, state: &State, job: JobId, run: RunId, spec: &Spec) {
        let Processors { log: to_log, syslog: to_syslog, .. } = spec.processors;
        if !to_log && !to_syslog {
            return;
        }
        let Some(job) = state.job_or_deleted(job) else { return };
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
