//! The jobs whose runs get no file in the `log_dir` of their processor `files`.
//!
//! Only the user of a job can tell whether it may write there, so the last run on each node does.

use std::collections::BTreeMap;

use bellwether_base::ident::{JobId, NodeId};
use bellwether_job::Spec;

use super::needs::LiveName;
use crate::store::{Finding, Job, ProblemCause, ProblemSubject, State};

/// The directory counts as a secret.
const MESSAGE: &str = "its runs get no file in log_dir, as the first line of their output says; \
                       create that directory, and let the user of the job write to it";

/// Whether the last run of each job on each node has lacked its file, since this node leads.
#[derive(Debug, Default)]
pub(super) struct LogFiles(BTreeMap<(JobId, NodeId), bool>);

impl LogFiles {
    /// Returns whether this may begin or end a problem.
    pub(super) fn note(&mut self, job: JobId, node: NodeId, lacks_file: bool) -> bool {
        self.0.insert((job, node), lacks_file) != Some(lacks_file)
    }

    /// The problems with their nodes. One that a former leader has recorded lasts until a run.
    pub(super) fn findings(
        &mut self,
        state: &State,
        live_name: LiveName<'_>,
    ) -> Vec<(NodeId, Finding)> {
        for (_, problem) in state.standing_problems() {
            if problem.finding.cause == ProblemCause::LogFileMissing
                && let Some(job) = state.job_named(&problem.finding.job)
            {
                for node in &problem.nodes {
                    self.0.entry((job.id, *node)).or_insert(true);
                }
            }
        }
        self.0.retain(|(job, node), _| {
            state.job(*job).is_some_and(wants_files) && state.member(*node).is_some()
        });
        let mut findings = Vec::new();
        for (&(job, node), &lacks_file) in &self.0 {
            if lacks_file && let Some(name) = live_name(job) {
                let subject = ProblemSubject::Job(name.to_owned());
                let finding = Finding::new(ProblemCause::LogFileMissing, subject, MESSAGE);
                findings.push((node, Finding { job: name.to_owned(), ..finding }));
            }
        }
        findings
    }
}

fn wants_files(job: &Job) -> bool {
    !job.facts.disabled
        && Spec::from_bytes(&job.spec).is_ok_and(|it| !it.processors.files.is_empty())
}

/// Whether the whole `output` of a run begins with the error of the process that would have copied
/// it into `log_dir`.
pub(crate) fn lacks_log_file(output: &[u8], log_dir: &str) -> bool {
    let line = output.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let line = String::from_utf8_lossy(line);
    (line.starts_with("ls: ") || line.starts_with("sh: "))
        && line.contains(log_dir.trim_end_matches('/'))
}
