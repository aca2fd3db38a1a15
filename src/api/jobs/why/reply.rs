//! The response that says why a job did or did not run. It owns its data, because it may have to
//! wait until the output of a run is read.

use bellwether_base::ident::Index;
use bellwether_base::time::Wall;
use bellwether_core::json::object::ToJson;

use crate::runs::reason::Cause;
use crate::types::{DueTimeOutcome, Explanation, JsonStr, Offsets, StandingProblemItem};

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
    /// What has become of the due time.
    pub(super) outcome: Option<DueTimeOutcome>,
    /// The cause with which `text` must still be completed, and the record with its output.
    pub(super) pending: Option<(Cause, Index)>,
}

impl Explained {
    pub(super) fn new(slug: &'static str, text: impl Into<String>) -> Self {
        Self {
            slug,
            text: text.into(),
            decided: None,
            advice: String::new(),
            executions: Vec::new(),
            outcome: None,
            pending: None,
        }
    }
}

/// The response to a question.
#[derive(Debug)]
pub(crate) struct WhyReply {
    pub(super) explained: Explained,
    pub(super) job_name: String,
    pub(super) at: Wall,
    pub(super) timezone: String,
    pub(super) schedule: Option<String>,
    pub(super) next: Option<Wall>,
    pub(super) next_run: Option<Wall>,
    pub(super) offsets: Option<Offsets>,
    pub(super) standing_problems: Vec<StandingProblemItem>,
}

impl WhyReply {
    /// Appends the JSON object. `output` is that of the explained run; `None` if it was dropped.
    pub(crate) fn write(mut self, output: Option<&[u8]>, out: &mut Vec<u8>) {
        if let Some((cause, _)) = &self.explained.pending {
            self.explained.text = with_cause(&self.explained.text, cause, output);
        }
        self.object().write_json(out);
    }

    pub(super) fn object(self) -> Explanation<'static> {
        Explanation {
            slug: self.explained.slug.into(),
            text: self.explained.text.into(),
            job_name: self.job_name.into(),
            at: self.at,
            timezone: self.timezone.into(),
            schedule: self.schedule.map(Into::into),
            decided_at: self.explained.decided,
            advice: self.explained.advice.into(),
            executions: JsonStr::all(self.explained.executions),
            next: self.next,
            next_run: self.next_run,
            outcome: self.explained.outcome,
            offsets: self.offsets,
            standing_problems: self.standing_problems,
        }
    }
}

/// Ends the sentence about a run with its cause.
pub(super) fn with_cause(message: &str, cause: &Cause, output: Option<&[u8]>) -> String {
    match cause.describe(output).trim_end_matches('.') {
        "" => format!("{message}."),
        cause => format!("{message}: {cause}."),
    }
}
