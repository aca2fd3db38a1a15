//! For `status --all`: the rows for which the summary has no room.

use std::collections::BTreeSet;

use bellwether_api_types::types::{Job, JobProblems, JobState, Summary, Triage, TriageRow};

use crate::client::failure::Failure;
use crate::commands::common::selection::narrowed;
use crate::context::CliContext;
use crate::format::table::each;

/// Adds the omitted rows to the triage of `summary`.
pub(super) fn complete(cx: &CliContext<'_>, summary: &mut Summary<'_>) -> Result<(), Failure> {
    let triage = &mut summary.triage;
    if triage.omitted + triage.omitted_silenced > 0 {
        add_jobs(cx, triage)?;
    }
    let ids = BTreeSet::from_iter(rows(triage).map(|row| row.id.clone()));
    for problem in &summary.standing_problems {
        let row = TriageRow::from(problem.clone());
        let list = if problem.alerts_held { &mut triage.silenced } else { &mut triage.open };
        if !ids.contains(&row.id) {
            list.push(row);
        }
    }
    triage.omitted = 0;
    triage.omitted_silenced = 0;
    Ok(())
}

fn add_jobs(cx: &CliContext<'_>, triage: &mut Triage) -> Result<(), Failure> {
    let shown = BTreeSet::from_iter(rows(triage).flat_map(TriageRow::jobs));
    let target = narrowed(cx, "/v1/jobs?fields=name,states,silence,group&grouped");
    each(cx.client.open(&target)?, &mut |job: Job| {
        let mut states = job.states.unwrap_or_default();
        states.retain(JobState::needs_attention);
        let silenced_until = job.totals.silence.map(|silence| silence.until);
        let alone = JobProblems { job_name: job.name, states, silenced_until, alerts_held: false };
        let group = job.group.unwrap_or_else(|| alone.into());
        for part in group.problems().filter(|part| !shown.contains(&part.first.job_name)) {
            let list = if part.first.is_muted() { &mut triage.silenced } else { &mut triage.open };
            list.extend(TriageRow::of_part(&group, part));
        }
        Ok(())
    })
}

fn rows(triage: &Triage) -> impl Iterator<Item = &TriageRow> {
    triage.open.iter().chain(&triage.silenced)
}
