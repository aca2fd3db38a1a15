//! The route that says in one response what needs attention, what runs, and what comes next.
//!
//! A dashboard requests this every few seconds. All lists in it are kept from one request to the
//! next, see [`crate::index::job_lists`].

use bellwether_base::ident::JobId;
use bellwether_base::time::{Second, Wall};
use bellwether_json::object::ToJson;
use bellwether_scheduler::store::MemberState;

use super::attention::JobAlerts;
use super::blocked::BlockedJobs;
use super::problems::ProblemList;
use super::suspensions::SilencedCount;
use super::timeline::AlertList;
use super::triage::TriageList;
use super::visible::VisibleProblems;
use crate::cluster::operations::pause_object;
use crate::cluster::{count_members, leader_name};
use crate::index::job_lists::ListQuery;
use crate::index::order::Rank;
use crate::jobs::notify::recipients::{settings_name_recipient, without_recipient};
use crate::jobs::read::render::undelivered;
use crate::response::etag::TaggedReply;
use crate::response::incremental;
use crate::response::incremental::once;
use crate::response::paging::{JobQuery, Page};
use crate::response::stream::ExecutionItem;
use crate::router::params::WITHOUT_NEXT;
use crate::runs::OpenRunList;
use crate::runs::all_jobs::NewestRuns;
use crate::runs::query::RunQuery;
use crate::runs::render::Style;
use crate::types::{
    BriefExecutions, DrainedNode, JobProblems, JsonStr, MemberStatus, NextJob, Summary,
};
use crate::{ApiView, Call, Handled};

/// Most objects in each list.
const SHOWN_MAX: usize = 20;
/// How far back the list `unstarted` reaches, in milliseconds.
const UNSTARTED_MS: i64 = 24 * 3_600_000;

pub(crate) fn show(call: &Call<'_>) -> Handled {
    let page = Page::first(SHOWN_MAX);
    let responder = TaggedReply::of(call);
    let style = call.job_style();
    let wants_next = !call.has(&WITHOUT_NEXT);
    let since = Wall(call.view.now.wall.0.saturating_sub(UNSTARTED_MS));
    let mut runs = NewestRuns::new(RunQuery::unstarted(since), page);
    let mut alerts = AlertList::new(page);
    let mut attention = None;
    let mut unstarted = None;
    let mut blocked = BlockedJobs::new();
    let mut examined = ProblemList::default();
    let mut problems = None;
    let mut triage = TriageList::default();
    let mut standing = VisibleProblems::new();
    let mut disabled = None;
    let mut silenced = SilencedCount::new(call.view);
    let mut open = OpenRunList::default();
    // `once` keeps each result for the later steps, so the cache need not hold all lists of jobs at
    // the same time.
    Ok(incremental::start(call.view, move |view, budget| {
        let disabled_jobs = *once(&mut disabled, || {
            Ok(view.overview.list(view, ListQuery::Jobs(JobQuery::disabled()))?.len())
        })?;
        let attention = once(&mut attention, || Ok(Vec::from(alerts.step(view, budget)?.items)))?;
        let unstarted = once(&mut unstarted, || Ok(Vec::from(runs.step(view, budget)?.items)))?;
        blocked.step(view, budget, SHOWN_MAX)?;
        let problems = once(&mut problems, || examined.step(view, &mut blocked.affected, budget))?;
        triage.step(view, problems, budget)?;
        standing.step(view, budget)?;
        let silenced_jobs = silenced.step(view, budget)?;
        let mut jobs = view.state.jobs().len();
        let mut first = None;
        if wants_next || view.scope.is_limited() {
            let by_next = view.overview.list(view, ListQuery::Jobs(JobQuery::by_next()))?;
            if view.scope.is_limited() {
                jobs = by_next.len();
            }
            if wants_next {
                first = by_next.first();
            }
        }
        let next = first.filter(|first| first.number < Rank::LAST).and_then(|first| {
            let job_name = (&*view.job(first.id)?.name).into();
            Some(NextJob { job_name, next: Second(first.number).wall() })
        });
        let open = open.step(view, budget)?;
        let open_runs = open.len();
        let open = open.iter().take(SHOWN_MAX).map(|&(run, job)| (job, ExecutionItem::Run(run)));
        let open: Vec<_> = open.collect();
        let undelivered = undelivered(view, SHOWN_MAX, style);
        problems.count = problems.count.max(blocked.count);
        let triage = std::mem::take(&mut triage).finish(view, problems, &standing, &undelivered);
        let summary = Summary {
            jobs,
            triage,
            problems: problems.jobs.iter().take(SHOWN_MAX).cloned().collect(),
            problem_jobs: problems.count,
            problem_groups: problems.groups.iter().take(SHOWN_MAX).cloned().collect(),
            disabled_jobs,
            silenced_jobs,
            standing_problems: standing.objects(view),
            attention: attention.iter().map(JobAlerts::object).collect(),
            blocked: blocked.found.clone(),
            blocked_jobs: blocked.count,
            unstarted: brief(view, unstarted),
            undelivered,
            notify_warnings: notify_warnings(view, &problems.jobs),
            no_recipient: !view.scope.keeps_secrets() && !settings_name_recipient(view),
            open_runs,
            open: brief(view, &open),
            next,
            leader: leader_name(view).into(),
            nodes_alive: count_members(view, MemberStatus::Alive),
            nodes_failed: count_members(view, MemberStatus::Failed),
            drained: drained_nodes(view),
            pause: pause_object(view),
        };
        Ok(responder.json(summary.to_json(), None))
    }))
}

fn drained_nodes(view: &ApiView<'_>) -> Vec<DrainedNode> {
    let mut drained = Vec::new();
    for member in view.state.drained_nodes().filter_map(|node| view.state.member(node)) {
        if member.state == MemberState::Registered {
            let until = view.state.drain_end(member.id).map(Second::wall);
            drained.push(DrainedNode { node_name: member.name.clone().into(), until });
        }
    }
    drained.sort_unstable_by(|one, other| one.node_name.cmp(&other.node_name));
    drained
}

fn brief<'a>(view: &ApiView<'a>, runs: &[(JobId, ExecutionItem)]) -> BriefExecutions<'a> {
    let style = Style { output_max: Some(0), ..Style::default() };
    let found = runs.iter().filter_map(|(job, item)| item.find(view, *job));
    BriefExecutions(found.map(|(job, shown)| shown.object(view, job, style, None).into()).collect())
}

/// Warnings about recipients in the settings that cannot be reached, and about jobs among
/// `problems` that have no recipient. A caller with a scope gets only the latter.
fn notify_warnings(view: &ApiView<'_>, problems: &[JobProblems]) -> Vec<JsonStr<'static>> {
    let rules = if view.scope.keeps_secrets() { &[] } else { view.notification_rules };
    let mut warnings = view.delivery.warnings(view.settings, rules, view.node_name);
    let jobs = problems.iter().filter_map(|it| view.job_named(it.job_name.raw()));
    warnings.extend(without_recipient(view, jobs));
    JsonStr::all(warnings)
}
