//! Finds the incidents of a job that has none stored, by replaying its history through the rules of
//! [`incidents`](crate::store::incidents). This is needed for the data of schemas before 11, and
//! for a job from a backup, which has only its counts.
//!
//! An upgrade must not open an incident for what version 0.4.0 no longer showed: a miss or a loss
//! that is older than a day, or a failure that any success has followed.

use std::collections::BTreeSet;

use bellwether_base::ident::{Index, JobId};
use bellwether_base::sort::StableSort;
use bellwether_base::time::Wall;
use bellwether_job::Status;

use crate::store::State;
use crate::store::incidents::list::{Incidents, Undone};
use crate::store::incidents::results::{Context, IncidentNodes, undone_run};
use crate::store::incidents::{
    Cause, Closure, Incident, IncidentKind, Occurrence, Removed, WorkValues,
};
use crate::store::jobs::Job;
use crate::store::record::{DueRange, FireTrigger, Skip};
use crate::store::runs::due_times::DueTime;

const DAY_MS: i64 = 24 * 3_600_000;

impl State {
    /// Gives all jobs the incidents that their histories show.
    pub(in crate::store) fn inherit_all_incidents(&mut self, wall: Wall) {
        let all = self.jobs().chain(self.deleted_jobs());
        let affected = Vec::from_iter(all.filter(|job| has_had_trouble(job)).map(|job| job.id));
        for id in affected {
            self.inherit_incidents(id, wall);
        }
    }

    pub(in crate::store) fn inherit_incidents(&mut self, id: JobId, wall: Wall) {
        let has_any = self.job(id).is_some_and(has_had_trouble);
        let has_alert = self.notifications.notified_misses(id).next().is_some();
        self.change_incidents(id, wall, |list, cx| {
            *list = if has_any { from_history(cx, has_alert) } else { Incidents::default() };
        });
    }
}

fn has_had_trouble(job: &Job) -> bool {
    let counts = job.counts();
    counts.error_count > 0 || counts.missed_count > 0 || counts.status.is_failure()
}

/// The incidents of the job of `cx`. `has_miss_alert` is whether a recipient knows of its misses.
fn from_history(cx: &Context<'_>, has_miss_alert: bool) -> Incidents {
    let job = cx.job;
    let mut due_times: Vec<DueTime<'_>> = job.ended_due_times().collect();
    due_times.reverse();
    due_times.stable_sort_by_cached_key(newest_record);
    let mut list = Incidents::default();
    let mut past = Context {
        last_success: None,
        is_stored: false,
        has_node_rules: false,
        has_steps: false,
        ..*cx
    };
    for due in &due_times {
        past.record = newest_record(due);
        past.wall = due.finished().unwrap_or(cx.wall);
        note(&mut list, due, &past);
        if due.verdict() == Some(Status::Success) {
            past.last_success = Some(past.wall);
        }
    }
    let has_result = due_times.iter().any(|due| due.verdict().is_some());
    if !has_result && job.counts().status.is_failure() {
        list.add(dropped_failure(cx), cx.has_room, cx.last_success);
    }
    for execution in job.open_fires().flat_map(|fire| fire.executions()) {
        if !execution.run.retried
            && let Some(undone) = undone_run(job, &execution)
            && job.owed_retries().all(|run| run != execution.id())
        {
            past.record = execution.end_record();
            past.wall = execution.run.outcome().map_or(cx.wall, |ending| ending.finished);
            list.note_run(&undone, &past);
        }
    }
    let yesterday = Wall(cx.wall.0.saturating_sub(DAY_MS));
    list.open.retain(|it| was_shown(job, it, yesterday) || (has_miss_alert && it.is_unstarted()));
    list.end_streak_if_over(&cx.end(Closure::Gone(Removed::History)));
    list.ended.retain(|incident| incident.last.at >= yesterday);
    list.streaks.retain(|streak| streak.end.is_none() || streak.last_failure >= yesterday);
    let may_be_longer = past.last_success.is_none() && job.has_full_history();
    for incident in list.open.iter_mut().chain(&mut list.ended) {
        incident.is_inherited = true;
        incident.due.more |= may_be_longer && incident.holds_alert;
    }
    for streak in &mut list.streaks {
        streak.more |= may_be_longer;
    }
    list
}

fn newest_record(due: &DueTime<'_>) -> Index {
    let records = due.results().map(|(execution, _)| execution.end_record());
    records.max().or(due.skip.map(|entry| entry.index)).unwrap_or_default()
}

fn note(list: &mut Incidents, due: &DueTime<'_>, cx: &Context<'_>) {
    if let Some(entry) = due.skip
        && due.worst().is_none()
    {
        let first = due.range().map_or(due.at, |skip| skip.first);
        let skip = Skip { first, until: due.at, count: due.count, ..entry.skip.clone() };
        return list.note_skip(&skip, cx);
    }
    let mut fires = BTreeSet::<Index>::new();
    for (execution, _) in due.results() {
        fires.insert(execution.group);
        list.note_run(execution, cx);
    }
    for group in fires {
        list.note_successes(due, group, &IncidentNodes::new(), cx);
    }
}

fn was_shown(job: &Job, incident: &Incident, yesterday: Wall) -> bool {
    if !incident.holds_alert {
        return incident.kind != IncidentKind::Failed && incident.last.at >= yesterday;
    }
    let Some(run) = incident.last.execution() else { return true };
    if incident.values != WorkValues::Defaults {
        // Version 0.4.0 did not tell the values of a job without a schedule apart, so any later
        // success has ended this failure.
        let is_other_work = job.inputs(run.group).is_some_and(|inputs| inputs.is_other_work);
        return is_other_work || job.counts().last_success <= Some(incident.last.at);
    }
    let is_backfill = |due: DueTime<'_>| due.trigger() == FireTrigger::Rerun;
    !(incident.is_overtaken && job.ended_due_time_of(run.group).is_some_and(is_backfill))
}

/// The failure of a job that keeps no history, or comes from a backup.
fn dropped_failure(cx: &Context<'_>) -> Undone {
    let at = cx.job.counts().last_error.unwrap_or(cx.wall);
    let record = cx.job.past.as_ref().map_or(Index(0), |past| past.judged);
    Undone {
        kind: IncidentKind::Failed,
        values: WorkValues::Defaults,
        node: None,
        occurrence: Occurrence { record, at, due: at.second(), cause: Cause::Unknown },
        since: at,
        due: DueRange { more: true, ..DueRange::single(at.second()) },
        claim: record,
        is_rerun: false,
        is_each_owed: false,
        is_overtaken: false,
    }
}
