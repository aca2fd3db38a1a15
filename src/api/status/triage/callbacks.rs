//! The rows about callbacks: those with a problem, and those that wait for a retry.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::english::counted;
use bellwether_base::ident::JobId;
use bellwether_base::sort::StableSort;
use bellwether_job::fields::value::Word;
use bellwether_scheduler::schedule::Budget;

use super::jobs::JobRow;
use crate::ApiView;
use crate::index::Pending;
use crate::index::job_lists::ListQuery;
use crate::jobs::read::state::{problems_of, stage_text};
use crate::status::callbacks::{
    Answer, CallbackParts, EXAMINED_MAX, Key, RETRYING, ROWS_MAX, SELECTED_MAX, others_row,
};
use crate::status::problems::Problems;
use crate::types::{ATTENTION, JobGroup, JobStateName, JsonStr, RowKind, Stage, TriageRow};

/// So many retried callbacks include those for a row, whichever of them are among the problems.
const READ_MAX: usize = 2 * EXAMINED_MAX + SELECTED_MAX;

/// The rows of `parts`.
pub(super) fn with_problem(
    view: &ApiView<'_>,
    parts: CallbackParts<JobStateName>,
) -> Vec<TriageRow> {
    let count = parts.count();
    // The first one may have changed since it was examined.
    let (mut rows, worst_other) = parts
        .rows(0, |state, id| Some(TriageRow { state: state.as_str().into(), ..row_of(view, id)? }));
    for row in &mut rows {
        if let Some(callbacks) = &mut row.callbacks {
            let silenced = JobStateName::Silenced.as_str();
            if row.until.is_some() {
                callbacks.state = silenced.into();
                callbacks.except_state = JsonStr::default();
            } else {
                callbacks.state = row.state.clone();
                callbacks.except_state = silenced.into();
            }
            // A first attempt that is still open has no status, and no retry to replace.
            let has_failed = callbacks.stage == RETRYING && !callbacks.http_status.is_empty();
            row.can_rerun |= has_failed && view.state.paused().is_none();
            row.remedies.clear();
        }
    }
    if let others @ 1.. = count.saturating_sub(rows.iter().map(TriageRow::job_count).sum()) {
        let state = worst_other.unwrap_or(JobStateName::Failing);
        rows.push(others_row(others, state.as_str(), ATTENTION));
    }
    rows
}

fn row_of(view: &ApiView<'_>, id: JobId) -> Option<TriageRow> {
    let job = view.state.job(id)?;
    let group = JobGroup::from(problems_of(view, job));
    let row = JobRow::of(view, &group, &group.parts[0], &mut Budget::step());
    Some(row.map_or_else(|| named(&job.name), |it| it.row))
}

fn named(name: &str) -> TriageRow {
    TriageRow {
        id: format!("job/{name}").into(),
        kind: RowKind::Job.into(),
        name: name.to_owned().into(),
        job_name: name.to_owned().into(),
        ..TriageRow::default()
    }
}

/// A row for each receiver and status, without the callbacks that are among the `problems`.
pub(super) fn retrying(view: &ApiView<'_>, problems: &Problems) -> Result<Vec<TriageRow>, Pending> {
    let callbacks = view.overview.callbacks(view, ListQuery::OpenCallbacks)?;
    let mut found = BTreeMap::<(&str, Option<u16>), (usize, Vec<JobId>)>::new();
    for (class, members) in callbacks.classes() {
        if class.stage == Stage::Retrying
            && let Some(receiver) = &class.receiver
        {
            let (all, oldest) = found.entry((receiver, class.http_status)).or_default();
            *all += members.by_time.len();
            let first = members.by_time.snapshot(0..members.by_time.len().min(READ_MAX));
            oldest.extend(first.map(|it| it.id));
        }
    }
    let mut found = Vec::from_iter(found);
    found.stable_sort_by_key(|(_, (count, _))| Reverse(*count));
    let mut rows = Vec::new();
    for ((receiver, status), (all, oldest)) in found {
        let mut shown = BTreeSet::from_iter(problems.callbacks.retrying(receiver, status));
        shown.extend(problems.silenced_callbacks.retrying(receiver, status));
        let others = oldest.into_iter().filter_map(|id| view.state.job(id));
        let others = others.filter(|job| !shown.contains(&*job.name)).take(SELECTED_MAX);
        let others = Vec::from_iter(others);
        let count = all.saturating_sub(shown.len());
        let (Some(job), 1..) = (others.first(), count) else { continue };
        let mut row = TriageRow {
            state: Stage::Retrying.as_str().into(),
            cause: stage_text(view, job).into(),
            can_rerun: view.state.paused().is_none(),
            ..named(&job.name)
        };
        if all > 1 {
            let answer = status.map_or(Answer::NoResponse(String::new()), Answer::Status);
            let receiver = receiver.to_owned();
            let key = Key { receiver, stage: Stage::Retrying, answer, note: String::new() };
            let noun = if shown.is_empty() { "callback" } else { "further callback" };
            let after = status.map_or("no response".to_owned(), |status| status.to_string());
            let names = JsonStr::all(others.iter().map(|job| job.name.to_string()));
            row = key.row(count, &names, 0, row);
            row.cause = format!("{} retrying after {after}", counted(count, noun)).into();
        }
        row.since = job.executions().next().map(|first| first.scheduled_for());
        rows.push(row);
        if rows.len() == ROWS_MAX {
            break;
        }
    }
    Ok(rows)
}
