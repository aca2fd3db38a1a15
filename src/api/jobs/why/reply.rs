//! The response that says why a job did or did not run. It owns its data, because it may have to
//! wait until the output of a run is read.

use crate::api::runs::reason::Cause;
use crate::ident::Index;
use crate::json::object::{JsonValue, json_object};
use crate::time::Wall;

/// The reason why a job did or did not run.
#[derive(Debug)]
pub(super) struct Explained {
    /// A word for programs. The man page bellwether-job(5) lists all of them.
    pub(super) slug: &'static str,
    /// A few sentences.
    pub(super) text: String,
    /// When the cluster decided this, if it did.
    pub(super) decided: Option<Wall>,
    /// What would have made the job run, if something would.
    pub(super) advice: String,
    /// The ids of the executions.
    pub(super) executions: Vec<String>,
    /// The cause with which `text` must still be completed, and the record with its output.
    pub(super) pending: Option<(Cause, Index)>,
}

impl Explained {
    pub(super) fn new(slug: &'static str, text: impl Into<String>) -> Self {
        let (decided, advice, executions) = (None, String::new(), Vec::new());
        Self { slug, text: text.into(), decided, advice, executions, pending: None }
    }
}

/// The answer to a question.
#[derive(Debug)]
pub(in crate::api) struct WhyReply {
    pub(super) explained: Explained,
    pub(super) job_name: String,
    pub(super) at: Wall,
    pub(super) timezone: String,
    pub(super) schedule: Option<String>,
    pub(super) next: Option<Wall>,
}

impl WhyReply {
    /// Appends the JSON object. `output` is that of the explained run; `None` if it was dropped.
    pub(in crate::api) fn write(mut self, output: Option<&[u8]>, out: &mut Vec<u8>) {
        if let Some((cause, _)) = &self.explained.pending {
            self.explained.text = with_cause(&self.explained.text, cause, output);
        }
        self.put(out);
    }
}

json_object! {
    reply: WhyReply;
    /// The reason as a word; bellwether-job(5) lists all of them.
    slug: &str = reply.explained.slug;
    /// What happened, in a few sentences.
    text: &str = &reply.explained.text;
    /// The job.
    job_name: &str = &reply.job_name;
    /// The time that the response is about.
    at: Wall = reply.at;
    /// The time zone of the times in the text.
    timezone: &str = &reply.timezone;
    /// The schedule of the job at that time.
    schedule: Option<&str> = reply.schedule.as_deref();
    /// When the cluster decided this.
    decided_at: Option<Wall> = reply.explained.decided;
    /// What would have made the job run.
    advice: &str = &reply.explained.advice;
    /// The ids of the executions.
    executions: Vec<&str> = reply.explained.executions.iter().map(String::as_str).collect();
    /// When the job is due next.
    next: Option<Wall> = reply.next;
}

/// Ends the sentence about a run with its cause.
pub(super) fn with_cause(sentence: &str, cause: &Cause, output: Option<&[u8]>) -> String {
    match cause.describe(output).trim_end_matches('.') {
        "" => format!("{sentence}."),
        cause => format!("{sentence}: {cause}."),
    }
}
