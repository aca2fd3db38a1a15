//! The response that says why a job did or did not run. It owns its data, because it may have to
//! wait until the output of a run is read.

use std::collections::BTreeSet;

use bellwether_base::time::Wall;
use bellwether_json::object::ToJson;
use bellwether_scheduler::run::last_lines::last_line;

use super::explanation::Explained;
use super::words::{self, Wording};
use crate::types::{
    ChangeSinceSuccess, Explanation, IncidentItem, JsonStr, Offsets, Stage, StandingProblemItem,
    Stop, StoppedJobs,
};

/// The response to a question.
#[derive(Debug)]
pub(crate) struct WhyReply {
    pub(super) explained: Explained,
    pub(super) wording: Wording,
    pub(super) job_name: String,
    pub(super) at: Wall,
    pub(super) schedule: Option<String>,
    pub(super) next: Option<Wall>,
    pub(super) next_run: Option<Wall>,
    pub(super) stop: Option<Stop>,
    pub(super) stopped_jobs: Vec<StoppedJobs>,
    pub(super) offsets: Option<Offsets>,
    pub(super) standing_problems: Vec<StandingProblemItem>,
    pub(super) incidents: Vec<IncidentItem>,
    pub(super) further_incidents: usize,
    pub(super) users: BTreeSet<String>,
    pub(super) warnings: Vec<String>,
    pub(super) note: String,
    pub(super) since_success: Option<ChangeSinceSuccess>,
    pub(super) late: Option<JsonStr<'static>>,
    pub(super) stage: Option<Stage>,
    pub(super) stage_text: String,
}

impl WhyReply {
    /// Appends the JSON object. `output` is that of the explained run; `None` if it was dropped.
    pub(crate) fn write(self, output: Option<&[u8]>, out: &mut Vec<u8>) {
        let text = self.wording.text(&self.explained, output);
        let Explained { account, remedy, .. } = self.explained;
        let object = Explanation {
            slug: account.event.slug().into(),
            text: text.into(),
            job_name: self.job_name.into(),
            at: self.at,
            timezone: self.wording.zone.name().into(),
            schedule: self.schedule.map(Into::into),
            decided_at: account.decided,
            advice: remedy.as_ref().map(words::remedy).unwrap_or_default().into(),
            last_line: last_line(output.unwrap_or_default()).into(),
            executions: JsonStr::all(account.executions),
            next: self.next,
            next_run: self.next_run,
            stop: self.stop,
            outcome: account.outcome,
            progress: account.progress,
            stopped_jobs: self.stopped_jobs,
            offsets: self.offsets,
            standing_problems: self.standing_problems,
            incidents: self.incidents,
            further_incidents: self.further_incidents,
            users: JsonStr::all(self.users),
            warnings: JsonStr::all(self.warnings),
            note: self.note.into(),
            since_success: self.since_success,
            late: self.late,
            stage: self.stage.map(Into::into),
            stage_text: self.stage_text.into(),
        };
        object.write_json(out);
    }
}
