//! Responds to `GET /metrics`.
//!
//! First the agent measures what only the system knows. The response is then produced in short
//! steps, because a leader may have to read many jobs: a scrape must not delay a run.
//!
//! A caller with a scope gets only the metrics of its jobs, and whether this node leads.

use crate::metrics::{JobSeries, Metric, ScopedJobs, SystemMeasures};
use bellwether_api::{self as api, Scope};
use bellwether_api_types::types::{Receiver, Stage};
use bellwether_base::ident::{JobId, RequestId, StreamId};
use bellwether_http::{Body, Response};
use bellwether_job::fields::value::Word;
use bellwether_scheduler::run::dispatch::Dispatch;
use bellwether_scheduler::run::dispatch::OpenRunCounts;
use bellwether_scheduler::schedule::Budget;

use super::{Responder, Stream};
use crate::effect::Produced;
use crate::unavailable::overloaded_by;
use crate::view::View;

/// Most responses that are being produced. Each may hold the values of 10,000 jobs.
const SCRAPES_MAX: usize = 64;
/// How many jobs one step writes.
const JOBS_AT_ONCE: usize = 256;

const LEADS: Metric = Metric::gauge("bellwether_leader", "Whether this node leads the cluster.");
const NOT_READY: Metric =
    Metric::gauge("bellwether_not_ready", "Whether /ready has this reason not to be ready.");
const RUNS: Metric = Metric::gauge("bellwether_node_runs", "Processes of runs on this node.");
const SYNCS: Metric = Metric::histogram(
    "bellwether_journal_sync_seconds",
    "How long this node has needed to write records to its disk.",
);
const JOURNAL: Metric = Metric::gauge(
    "bellwether_journal_bytes",
    "Size of the journal on this node, without its snapshot.",
);
const BUILD: Metric = Metric::gauge("bellwether_build_info", "The versions that this node uses.");
const OPEN_RUNS: Metric = Metric::gauge("bellwether_open_runs", "Runs that have not ended.");
const MEMBERS: Metric = Metric::gauge("bellwether_members", "Nodes of the cluster by status.");
const ABSENCES: Metric = Metric::gauge(
    "bellwether_expected_absences",
    "Failed nodes that are away as announced, or transient.",
);
const VOTERS: Metric = Metric::gauge("bellwether_voters", "Voters by whether they store records.");
const IMPAIRED: Metric =
    Metric::gauge("bellwether_impaired_nodes", "Nodes by what is wrong with them.");
const PROBLEMS: Metric = Metric::gauge(
    "bellwether_standing_problems",
    "What is certain to make a job fail, not run, run twice or notify nobody.",
);
const TOLERANCE: Metric = Metric::gauge(
    "bellwether_failure_tolerance",
    "How many more voters may fail before the cluster stops.",
);
const UNDELIVERED: Metric = Metric::gauge(
    "bellwether_oldest_notice_timestamp_seconds",
    "The time of the oldest notification that is not delivered yet. Missing if there is none.",
);
const NOTIFICATIONS: Metric = Metric::counter(
    "bellwether_notices_total",
    "Notifications by result since this node became the leader.",
);

const CALLBACKS: Metric =
    Metric::gauge("bellwether_receiver_callbacks", "Stored callbacks by receiver and stage.");
const QUEUED_CALLBACKS: Metric = Metric::gauge(
    "bellwether_receiver_queued_callbacks",
    "Waiting callbacks that are due already.",
);
const OLDEST_CALLBACK: Metric = Metric::gauge(
    "bellwether_receiver_oldest_due_timestamp_seconds",
    "The earliest due time of a queued, running or retrying callback. Missing if there is none.",
);

/// A response that is being produced.
#[derive(Debug)]
pub(super) struct Scrape {
    step: ScrapeStep,
    open_runs: OpenRunCounts,
    /// The jobs whose values are still to be computed, in reverse order.
    jobs: Vec<JobId>,
    /// The jobs that the caller may know.
    scope: Scope,
    series: Vec<JobSeries>,
}

#[derive(Debug)]
enum ScrapeStep {
    /// The metrics of the node, which are ready.
    Node(Vec<u8>, Option<Scope>),
    /// The callbacks are counted.
    Receivers(Option<Scope>),
    /// The jobs of a scope are found. This replaces the next two steps.
    Scoped(Scope, ScopedJobs),
    /// The leader reads the jobs, if it has not done so since its election.
    ReadJobs,
    /// The open runs are counted.
    CountRuns,
    /// The values of single jobs are computed.
    Jobs,
    /// The values of the jobs from this one on are written for this metric.
    Series(usize, usize),
}

impl Responder<'_> {
    /// Begins the response to `request`.
    pub(crate) fn begin_scrape(&mut self, request: RequestId, measures: &SystemMeasures) {
        let mut text = Vec::new();
        self.write_node_metrics(&mut text);
        measures.write(&mut text);
        self.add_scrape(request, ScrapeStep::Node(text, None));
    }

    /// Begins the response to the `request` of a caller with `scope`.
    pub(crate) fn begin_scoped_scrape(&mut self, request: RequestId, scope: Scope) {
        let mut text = Vec::new();
        LEADS.single(&mut text, flag(self.view.leads()));
        self.add_scrape(request, ScrapeStep::Node(text, Some(scope)));
    }

    /// Takes the next step of a response to `GET /metrics`, and appends what it gives to `buf`.
    pub(super) fn produce_metrics(&mut self, id: StreamId, buf: &mut Vec<u8>) -> Produced {
        let Some(Stream::Scrape(mut scrape)) = self.requests.streams.remove(id) else {
            return Produced::Done;
        };
        let produced = self.continue_scrape(&mut scrape, buf);
        self.requests.streams.insert(id, Stream::Scrape(scrape));
        produced
    }

    fn add_scrape(&mut self, request: RequestId, step: ScrapeStep) {
        if self.requests.streams.scrape_count() >= SCRAPES_MAX {
            return self.reply(request, overloaded_by("too many clients read the metrics"));
        }
        let open_runs = OpenRunCounts::default();
        let scope = Scope::default();
        let scrape = Scrape { step, open_runs, jobs: Vec::new(), scope, series: Vec::new() };
        let stream = self.requests.streams.open(Stream::Scrape(Box::new(scrape)));
        let head = Response::new(200, Body::Stream(stream));
        let head = head.header("Content-Type", "text/plain; version=0.0.4; charset=utf-8");
        self.reply(request, head);
    }

    fn write_node_metrics(&self, out: &mut Vec<u8>) {
        LEADS.single(out, flag(self.view.leads()));
        let reasons = self.view.readiness().map(|check| (check.code, flag(check.fails)));
        NOT_READY.by(out, "reason", reasons);
        RUNS.single(out, self.view.runner.worker().processes() as f64);
        self.view.replica.syncs().write(&SYNCS, out);
        JOURNAL.single(out, self.view.replica.journal_bytes() as f64);
        BUILD.describe(out);
        let tzdata = self.view.local.zones.version().unwrap_or_default();
        let labels = [("version", env!("CARGO_PKG_VERSION")), ("tzdata", &tzdata)];
        BUILD.sample(out, &labels, 1.0);
    }

    fn write_cluster_metrics(&self, scrape: &Scrape, out: &mut Vec<u8>) {
        let Some(leader) = &self.leader else { return };
        leader.metrics.write(self.view.state(), self.view.scheduler, scrape.jobs.len(), out);
        OPEN_RUNS.by(out, "state", scrape.open_runs.by_state(self.view.state()));
        let view = self.api_view();
        let members = api::members_by_status(&view);
        let quorum = view.quorum();
        MEMBERS.by(out, "status", members.map(|(status, count)| (status, count as f64)));
        let voters = [("alive", quorum.working()), ("failed", quorum.voters - quorum.working())];
        VOTERS.by(out, "status", voters.map(|(status, count)| (status, count as f64)));
        let mut expected = view.failed_nodes();
        expected.retain(|node| view.is_absence_expected(*node));
        let voting = view.state.servers().voters.iter().filter(|it| expected.contains(it)).count();
        let absences = [("true", voting), ("false", expected.len() - voting)];
        let absences = absences.into_iter().filter(|(_, count)| *count > 0);
        ABSENCES.by(out, "voter", absences.map(|(is_voter, count)| (is_voter, count as f64)));
        IMPAIRED.by(out, "cause", api::members_by_impairment(&view));
        PROBLEMS.by(out, "kind", api::problems_by_kind(view.state));
        TOLERANCE.single(out, quorum.tolerates() as f64);
        UNDELIVERED.describe(out);
        let notifications = self.view.state().notifications();
        let first = notifications.recipients().filter_map(|to| notifications.waiting(to).next());
        if let Some(oldest) = first.map(|(_, notification)| notification.at).min() {
            UNDELIVERED.sample(out, &[], oldest.second().0 as f64);
        }
        let counts = leader.notifications;
        let results = [
            ("delivered", counts.delivered),
            ("failed", counts.failed),
            ("dropped", counts.dropped),
        ];
        NOTIFICATIONS.by(out, "result", results.map(|(result, count)| (result, count as f64)));
    }

    fn continue_scrape(&mut self, scrape: &mut Scrape, buf: &mut Vec<u8>) -> Produced {
        let View { local, scheduler, now, .. } = self.view;
        let state = self.view.state();
        let jobs_max = local.settings.values.metrics_jobs;
        // A node that ceases to lead in the meantime leaves out the rest.
        let Some(leader) = &mut self.leader else {
            if let ScrapeStep::Node(text, _) = &mut scrape.step {
                buf.append(text);
            }
            return Produced::Done;
        };
        match &mut scrape.step {
            ScrapeStep::Node(text, scope) => {
                buf.append(text);
                scrape.step = ScrapeStep::Receivers(scope.take());
            }
            ScrapeStep::Receivers(scope) => {
                if let Some(receivers) = self.count_callbacks(&scope.clone().unwrap_or_default()) {
                    write_receivers(receivers, buf);
                    scrape.step = match scope.take() {
                        Some(scope) => ScrapeStep::Scoped(scope, ScopedJobs::new(jobs_max)),
                        None => ScrapeStep::ReadJobs,
                    };
                }
            }
            ScrapeStep::Scoped(scope, jobs) => {
                let is_in = |job: &_, budget: &mut _| scope.contains_within(job, budget);
                if jobs.read_on(state, scheduler, now, &is_in) {
                    scrape.jobs = jobs.finish(state, buf);
                    scrape.scope = scope.clone();
                    scrape.jobs.reverse();
                    scrape.step = ScrapeStep::Jobs;
                }
            }
            ScrapeStep::ReadJobs => {
                if leader.metrics.read_on(state, scheduler) {
                    scrape.step = ScrapeStep::CountRuns;
                }
            }
            ScrapeStep::CountRuns => {
                if leader.view.dispatch.count_runs(state, &mut scrape.open_runs) {
                    scrape.jobs = leader.metrics.shown_jobs(state, now.wall.second(), jobs_max);
                    scrape.jobs.reverse();
                    self.write_cluster_metrics(scrape, buf);
                    scrape.step = ScrapeStep::Jobs;
                }
            }
            ScrapeStep::Jobs => scrape.compute_jobs(self.view, leader.view.dispatch),
            ScrapeStep::Series(metric, from) => {
                let to = scrape.series.len().min(*from + JOBS_AT_ONCE);
                JobSeries::write(&scrape.series, *metric, *from..to, buf);
                if to < scrape.series.len() {
                    *from = to;
                } else {
                    *metric += 1;
                    *from = 0;
                }
                if *metric == JobSeries::metrics(local.settings.values.metrics_dkron) {
                    return Produced::Done;
                }
            }
        }
        Produced::More
    }
}

impl Scrape {
    /// Computes the values of the next jobs.
    fn compute_jobs(&mut self, view: View<'_>, dispatch: &Dispatch) {
        let mut budget = Budget::step();
        while !budget.is_spent()
            && let Some(id) = self.jobs.pop()
        {
            let Some(job) = view.state().job(id) else { continue };
            budget.read_job(view.scheduler, job);
            let is_visible = &|job: &_| self.scope.contains(job);
            let state = view.state();
            let series = JobSeries::of(state, view.scheduler, dispatch, id, view.now, is_visible);
            self.series.extend(series);
        }
        if self.jobs.is_empty() {
            self.step = ScrapeStep::Series(0, 0);
        }
    }
}

fn write_receivers(mut receivers: Vec<Receiver>, out: &mut Vec<u8>) {
    if receivers.is_empty() {
        return;
    }
    for item in receivers.iter_mut().filter(|item| item.receiver.is_empty()) {
        item.receiver = "others".into();
    }
    CALLBACKS.describe(out);
    for Receiver { receiver, stages, .. } in &mut receivers {
        for &(stage, word) in Stage::WORDS {
            let labels = [("receiver", receiver.raw()), ("stage", word)];
            CALLBACKS.sample(out, &labels, *stages.of(stage) as f64);
        }
    }
    let queued = receivers.iter().map(|item| (item.receiver.raw(), item.queued as f64));
    QUEUED_CALLBACKS.by(out, "receiver", queued);
    OLDEST_CALLBACK.describe(out);
    for item in &receivers {
        if let Some(oldest) = item.oldest {
            let labels = [("receiver", item.receiver.raw())];
            OLDEST_CALLBACK.sample(out, &labels, oldest.second().0 as f64);
        }
    }
}

fn flag(holds: bool) -> f64 {
    f64::from(u8::from(holds))
}

#[cfg(test)]
mod tests;
