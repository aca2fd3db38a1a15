//! The route that says in one response what needs attention, what runs, and what comes next.
//!
//! A dashboard asks for this every few seconds. All lists in it are kept from one request to the
//! next, see [`crate::api::index::job_lists`].

use serde_json::{Value, json};

use super::attention::JobTrouble;
use super::timeline::Troubles;
use crate::api::cluster::operations::PauseState;
use crate::api::cluster::{leader_name, members_by_status};
use crate::api::index::job_lists::ListQuery;
use crate::api::index::order::Rank;
use crate::api::jobs::render::undelivered;
use crate::api::response::etag::Responder;
use crate::api::response::fields::Fields;
use crate::api::response::paging::{JobQuery, Page};
use crate::api::response::search;
use crate::api::response::search::once;
use crate::api::response::stream::ExecutionItem;
use crate::api::runs::all_jobs::NewestRuns;
use crate::api::runs::execution::ExecutionObject;
use crate::api::runs::open_runs;
use crate::api::runs::query::RunQuery;
use crate::api::runs::render::Style;
use crate::api::{ApiView, Call, Handled};
use crate::ident::JobId;
use crate::job::UndeliveredNotification;
use crate::json::object::{JsonValue, json_object};
use crate::time::{Second, Wall};

/// Most objects in each list.
const SHOWN_MAX: usize = 20;
/// How long a run that did not start is shown, in milliseconds.
const UNSTARTED_MS: i64 = 24 * 3_600_000;
/// The keys of the runs.
const RUN_KEYS: [&str; 13] = [
    "id",
    "job_name",
    "node_name",
    "group",
    "state",
    "trigger",
    "scheduled_for",
    "started_at",
    "finished_at",
    "usual_ms",
    "reason",
    "kill_at",
    "skipped_count",
];

pub(in crate::api) fn show(call: &Call<'_>) -> Handled {
    let (page, responder) = (Page::first(SHOWN_MAX), Responder::of(call));
    let since = Wall(call.view.now.wall.0.saturating_sub(UNSTARTED_MS));
    let mut runs = NewestRuns::new(RunQuery::unstarted(since), page);
    let mut troubles = Troubles::new(page);
    let (mut attention, mut unstarted) = (None, None);
    // The result of each list is kept, so the lists need not be in the cache at the same time.
    Ok(search::start(call.view, move |view, budget| {
        let attention = once(&mut attention, || Ok(Vec::from(troubles.step(view, budget)?.0)))?;
        let unstarted = once(&mut unstarted, || Ok(Vec::from(runs.step(view, budget)?.0)))?;
        let by_next = view.overview.list(view, ListQuery::Jobs(JobQuery::by_next()))?;
        let next = by_next.first().filter(|&(at, _)| at < Rank::LAST);
        let (open, open_count) = open_runs(view);
        let open = open.take(SHOWN_MAX).map(|(run, job)| (job, ExecutionItem::Run(run))).collect();
        let summary = ClusterSummary { view, attention, unstarted, open, open_count, next };
        Ok(responder.json(summary.to_json(), None))
    }))
}

/// What somebody wants to know first.
pub(in crate::api) struct ClusterSummary<'a> {
    view: &'a ApiView<'a>,
    attention: &'a Vec<JobTrouble>,
    unstarted: &'a [(JobId, ExecutionItem)],
    open_count: usize,
    open: Vec<(JobId, ExecutionItem)>,
    next: Option<(i64, JobId)>,
}

impl<'a> ClusterSummary<'a> {
    fn next(&self) -> Option<NextJob<'a>> {
        let (at, id) = self.next?;
        Some(NextJob { name: &self.view.state.job(id)?.name, at: Second(at).wall() })
    }
}

json_object! {
    summary: ClusterSummary<'_>;
    /// The number of jobs.
    jobs: u64 = summary.view.state.jobs_by_name().len() as u64;
    /// The jobs that need attention, the newest problem first.
    attention: &Vec<JobTrouble> = summary.attention;
    /// The newest missed and lost runs of the last 24 hours.
    unstarted: RunRows<'_> = RunRows(summary.view, summary.unstarted);
    /// The notifications that could not be delivered yet, the oldest for each recipient.
    undelivered: Vec<UndeliveredNotification> = undelivered(summary.view, SHOWN_MAX);
    /// The number of open runs.
    open_runs: u64 = summary.open_count as u64;
    /// The oldest of them.
    open: RunRows<'_> = RunRows(summary.view, &summary.open);
    /// The job that is due next.
    next: Option<NextJob<'_>> = summary.next();
    /// The name of the leader; empty if there is none.
    leader: &str = leader_name(summary.view);
    /// How many nodes respond.
    nodes_alive: u64 = members_by_status(summary.view)[0].1 as u64;
    /// How many nodes do not respond.
    nodes_failed: u64 = members_by_status(summary.view)[1].1 as u64;
    /// Whether the cluster is paused.
    pause: PauseState<'_> = PauseState::of(summary.view);
}

struct NextJob<'a> {
    name: &'a str,
    at: Wall,
}

json_object! {
    job: NextJob<'_>;
    /// The name of the job.
    job_name: &str = job.name;
    /// The due time.
    next: Wall = job.at;
}

/// Runs with the keys [`RUN_KEYS`].
struct RunRows<'a>(&'a ApiView<'a>, &'a [(JobId, ExecutionItem)]);

impl JsonValue for RunRows<'_> {
    fn put(&self, out: &mut Vec<u8>) {
        let style = Style { output_max: Some(0), ..Style::default() };
        let found = self.1.iter().filter_map(|(job, item)| item.find(self.0, *job));
        let objects = found.map(|(job, shown)| {
            let mut object = Vec::new();
            shown.render(self.0, job, style, None, &mut object);
            object
        });
        Fields::only(&RUN_KEYS).put_array(objects, out);
    }

    fn schema() -> Value {
        let mut schema = ExecutionObject::schema();
        schema["required"] = json!([]);
        if let Value::Object(properties) = &mut schema["properties"] {
            properties.retain(|key, _| RUN_KEYS.contains(&key.as_str()));
        }
        json!({ "type": "array", "items": schema })
    }
}
