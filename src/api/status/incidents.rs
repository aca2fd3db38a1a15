//! Lists the incidents of all jobs.
//!
//! The incidents are ordered by the creation of their jobs, so that a further failure moves no
//! incident to another page.

use std::ops::Range;

use bellwether_base::time::Wall;
use bellwether_cron::moment::Direction;
use bellwether_job::fields::value::Word;
use bellwether_json::object::ToJson;
use bellwether_scheduler::run::launch::execution_id;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{Closure, Incident, IncidentKind, Job, JobCursor, WorkValues};

use crate::index::Pending;
use crate::jobs::read::state::of_incident;
use crate::response::etag::TaggedReply;
use crate::response::incremental;
use crate::response::paging::Page;
use crate::router::params::{END, ENDED_SINCE, EXECUTION, INCIDENT_STATE, JOB};
use crate::runs::all_jobs::jobs_named;
use crate::runs::dropped::{has_id, lacks_first};
use crate::types::{IncidentItem, IncidentKindName, IncidentState};
use crate::{ApiView, Call, Handled};

/// Most incidents in one response.
const PAGE_MAX: usize = 1_000;

/// Lists the open incidents, and the incidents that have ended since the time in the query.
pub(crate) fn list(call: &Call<'_>) -> Handled {
    let positions = Page::limited(call, PAGE_MAX, usize::MAX)?.positions(usize::MAX);
    if positions.len() > PAGE_MAX {
        return Err(END.invalid(format!("must be at most {PAGE_MAX} more than _start")));
    }
    let mut list = IncidentList {
        since: call.time(&ENDED_SINCE, Direction::Past)?,
        states: call.words(&INCIDENT_STATE)?,
        execution: call.text(&EXECUTION).map(str::to_owned),
        positions,
        total: 0,
        body: vec![b'['],
    };
    let mut cursor = Some(JobCursor::START);
    let mut named = Vec::new().into_iter();
    if let Some(name) = call.text(&JOB) {
        named = jobs_named(call, name)?.into_iter();
        cursor = None;
    }
    let mut job = None;
    let mut unread = Vec::new();
    let responder = TaggedReply::of(call);
    Ok(incremental::start(call.view, move |view, budget| {
        while !budget.is_spent() {
            if let Some(incident) = unread.pop() {
                if let Some(job) = job.and_then(|id| view.job_or_deleted(id)) {
                    list.write(view, job, &incident, budget);
                }
            } else if let Some(id) = named.next() {
                job = Some(id);
                if let Some(next) = view.job(id) {
                    unread = list.count(view, next, budget);
                }
            } else if let Some(next) = cursor.as_mut().and_then(|it| it.next_with_runs(view.state))
            {
                job = Some(next.id);
                unread = list.count(view, next, budget);
            } else {
                list.body.push(b']');
                return Ok(responder.json(std::mem::take(&mut list.body), Some(list.total)));
            }
        }
        Err(Pending::Turn)
    }))
}

/// One page of incidents, as far as it is written.
struct IncidentList {
    since: Option<Wall>,
    /// Empty for all states.
    states: Vec<&'static str>,
    execution: Option<String>,
    positions: Range<usize>,
    total: usize,
    body: Vec<u8>,
}

impl IncidentList {
    fn takes(&self, view: &ApiView<'_>, incident: &Incident) -> bool {
        if let Some(id) = &self.execution
            && !has_id(view, incident.first_run, id)
            && !has_id(view, incident.last.run(), id)
        {
            return false;
        }
        if !self.states.is_empty() && !self.states.contains(&state_of(incident).as_str()) {
            return false;
        }
        match (&incident.end, self.since) {
            (None, _) => true,
            (Some(end), Some(since)) => end.at >= since,
            (Some(_), None) => !self.states.is_empty(),
        }
    }

    /// Adds the incidents of `job` that match the query to `total`. Returns the ones that are on
    /// the page, in reverse order.
    fn count(&mut self, view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> Vec<Incident> {
        let open = job.incidents().open();
        let ended = job.incidents().ended();
        budget.scan_entries(4 + open.len() + ended.len());
        let mut on_page = Vec::new();
        if (open.is_empty() && ended.is_empty()) || !view.selects_within(job, budget) {
            return on_page;
        }
        for incident in open.iter().chain(ended.iter().rev()) {
            if !self.takes(view, incident) {
                continue;
            }
            if self.positions.contains(&self.total) {
                on_page.push(incident.clone());
            }
            self.total += 1;
        }
        on_page.reverse();
        on_page
    }

    fn write(&mut self, view: &ApiView<'_>, job: &Job, incident: &Incident, budget: &mut Budget) {
        let start = self.body.len();
        if start > 1 {
            self.body.push(b',');
        }
        object(view, job, incident).write_json(&mut self.body);
        budget.read_job(view.scheduler, job);
        budget.scan_bytes(self.body.len() - start);
    }
}

pub(super) fn state_of(incident: &Incident) -> IncidentState {
    match incident.end.as_ref().map(|end| &end.closure) {
        None => IncidentState::Open,
        Some(Closure::Recovered(_)) => IncidentState::Recovered,
        Some(Closure::Acknowledged { .. }) => IncidentState::Acknowledged,
        Some(Closure::Gone(_)) => IncidentState::Ended,
    }
}

/// The JSON object of `incident`.
pub(crate) fn object(view: &ApiView<'_>, job: &Job, incident: &Incident) -> IncidentItem {
    let last = of_incident(view, job, incident);
    let kind = match incident.kind {
        IncidentKind::Failed => IncidentKindName::Failed,
        IncidentKind::Lost => IncidentKindName::Lost,
        IncidentKind::Missed => IncidentKindName::Missed,
    };
    let first_run = incident.first_run.map(|run| execution_id(view.state, run));
    let mut item = IncidentItem {
        job_name: job.name.to_string().into(),
        job_disabled: job.facts.disabled,
        job_deleted: view.state.job(job.id).is_none(),
        kind: kind.into(),
        state: state_of(incident).into(),
        node_name: last.node_name,
        per_node: incident.node.is_some(),
        params: last.params,
        various_params: incident.values == WorkValues::Various,
        count: incident.count(),
        more: incident.due.more,
        since: incident.since,
        first_scheduled_for: incident.due.first.wall(),
        scheduled_for: incident.due.last.wall(),
        first_execution_id: first_run.unwrap_or_default().into(),
        first_execution_dropped: incident.first_run.is_some_and(|run| job.execution(run).is_none()),
        history_incomplete: lacks_first(job, incident),
        execution_id: last.execution_id,
        reason: last.reason,
        ended_at: incident.end.as_ref().map(|end| end.at),
        ..IncidentItem::default()
    };
    if incident.is_unstarted() {
        item.scheduled_for = last.scheduled_for.unwrap_or(item.scheduled_for);
    }
    if let Some(name) = incident.node.and_then(|node| view.state.last_name(node)) {
        item.node_name = name.to_owned().into();
    }
    match incident.end.as_ref().map(|end| &end.closure) {
        Some(Closure::Recovered(run)) => item.recovered_by = execution_id(view.state, *run).into(),
        Some(Closure::Acknowledged { author, reason }) => {
            item.acknowledged_by = author.to_string().into();
            item.acknowledged_reason = reason.to_string().into();
        }
        Some(Closure::Gone(_)) | None => {}
    }
    item
}
