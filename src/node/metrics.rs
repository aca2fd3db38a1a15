//! Answers `GET /metrics`.
//!
//! First the shell measures what only the system knows. The response is then produced in short
//! steps, because a leader may have to read many jobs: a scrape must not delay a run.
//!
//! A caller with a scope gets only the metrics of its jobs, and whether this node leads.

use bellwether_api::{self as api, Scope};
use bellwether_base::ident::{JobId, RequestId, StreamId};
use bellwether_core::metrics::{JobSeries, Metric, ScopedJobs, SystemMeasures};
use bellwether_core::run::dispatch::OpenRunCounts;
use bellwether_core::schedule::Budget;
use bellwether_http::{Body, Response};

use super::effect::Produced;
use super::leader::Leader;
use super::unavailable::overloaded_by;
use super::{Core, Node};

/// The bounds of the times that the disk needs for a group of batches, in seconds.
pub(super) const SYNC_TIMES: [f64; 7] = [0.0005, 0.001, 0.005, 0.01, 0.05, 0.1, 1.0];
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
const VOTERS: Metric = Metric::gauge("bellwether_voters", "Voters by whether they respond.");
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

/// A response that is being produced.
#[derive(Debug)]
pub(super) struct Scrape {
    step: ScrapeStep,
    open_runs: OpenRunCounts,
    /// The jobs whose values are still to be computed, in reverse order.
    jobs: Vec<JobId>,
    series: Vec<JobSeries>,
}

#[derive(Debug)]
enum ScrapeStep {
    /// The metrics of the node, which are ready.
    Node(Vec<u8>, Option<Scope>),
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

impl Core {
    /// Begins to answer `request`.
    pub(super) fn begin_scrape(
        &mut self,
        leader: Option<&Leader>,
        request: RequestId,
        measures: &SystemMeasures,
    ) {
        let mut text = Vec::new();
        self.write_node_metrics(leader, &mut text);
        measures.write(&mut text);
        self.add_scrape(request, ScrapeStep::Node(text, None));
    }

    /// Begins to answer the `request` of a caller with `scope`.
    pub(super) fn begin_scoped_scrape(&mut self, leads: bool, request: RequestId, scope: Scope) {
        let mut text = Vec::new();
        LEADS.single(&mut text, f64::from(u8::from(leads)));
        self.add_scrape(request, ScrapeStep::Node(text, Some(scope)));
    }

    fn add_scrape(&mut self, request: RequestId, step: ScrapeStep) {
        if self.scrapes.len() >= SCRAPES_MAX {
            return self.reply(request, overloaded_by("too many clients read the metrics"));
        }
        self.next_stream += 1;
        let stream = StreamId(self.next_stream);
        let open_runs = OpenRunCounts::default();
        let scrape = Scrape { step, open_runs, jobs: Vec::new(), series: Vec::new() };
        self.scrapes.insert(stream, scrape);
        let head = Response::new(200, Body::Stream(stream));
        self.reply(
            request,
            head.header("Content-Type", "text/plain; version=0.0.4; charset=utf-8"),
        );
    }

    fn write_node_metrics(&self, leader: Option<&Leader>, out: &mut Vec<u8>) {
        let flag = |holds: bool| f64::from(u8::from(holds));
        LEADS.single(out, flag(leader.is_some()));
        let reasons = self.readiness(leader).map(|(holds, code)| (code, flag(holds)));
        NOT_READY.by(out, "reason", reasons);
        RUNS.single(out, self.worker.processes() as f64);
        self.syncs.write(&SYNCS, out);
        JOURNAL.single(out, self.checkpoints.journal_bytes as f64);
        BUILD.describe(out);
        let tzdata = self.zones.version().unwrap_or_default();
        let labels = [("version", env!("CARGO_PKG_VERSION")), ("tzdata", &tzdata)];
        BUILD.sample(out, &labels, 1.0);
    }

    fn write_cluster_metrics(&self, leader: &Leader, scrape: &Scrape, out: &mut Vec<u8>) {
        leader.metrics.write(&self.state, &self.scheduler, scrape.jobs.len(), out);
        OPEN_RUNS.by(out, "state", scrape.open_runs.by_state(&self.state));
        let view = self.view(Some(leader));
        let members = api::members_by_status(&view);
        let quorum = view.quorum();
        MEMBERS.by(out, "status", members.map(|(status, count)| (status, count as f64)));
        let voters = [("alive", quorum.responding), ("failed", quorum.voters - quorum.responding)];
        VOTERS.by(out, "status", voters.map(|(status, count)| (status, count as f64)));
        TOLERANCE.single(out, quorum.tolerates() as f64);
        UNDELIVERED.describe(out);
        let notifications = self.state.notifications();
        let first = notifications.recipients().filter_map(|to| notifications.waiting(to).next());
        if let Some(oldest) = first.map(|(_, notification)| notification.at).min() {
            UNDELIVERED.sample(out, &[], oldest.second().0 as f64);
        }
        let counts = leader.notifier.outbox.counts;
        let results = [
            ("delivered", counts.delivered),
            ("failed", counts.failed),
            ("dropped", counts.dropped),
        ];
        NOTIFICATIONS.by(out, "result", results.map(|(result, count)| (result, count as f64)));
    }
}

impl Node {
    /// Takes the next step of a response to `GET /metrics`, and appends what it gives to `buf`.
    /// `None` if the stream is something else.
    pub(super) fn produce_metrics(&mut self, id: StreamId, buf: &mut Vec<u8>) -> Option<Produced> {
        let mut scrape = self.core.scrapes.remove(&id)?;
        let produced = self.scrape_on(&mut scrape, buf);
        if produced == Produced::More {
            self.core.scrapes.insert(id, scrape);
        }
        Some(produced)
    }

    fn scrape_on(&mut self, scrape: &mut Scrape, buf: &mut Vec<u8>) -> Produced {
        let Self { core, leader } = self;
        let jobs_max = core.settings.values.metrics_jobs;
        let dkron = core.settings.values.metrics_dkron;
        // A node that ceases to lead in the meantime leaves out the rest.
        let Some(leader) = leader else {
            if let ScrapeStep::Node(text, _) = &mut scrape.step {
                buf.append(text);
            }
            return Produced::Done;
        };
        let next = match &mut scrape.step {
            ScrapeStep::Node(text, scope) => {
                buf.append(text);
                let scoped = |scope| ScrapeStep::Scoped(scope, ScopedJobs::new(jobs_max));
                Some(scope.take().map_or(ScrapeStep::ReadJobs, scoped))
            }
            ScrapeStep::Scoped(scope, jobs) => {
                let is_in = |job: &_, budget: &mut _| scope.contains_within(job, budget);
                jobs.read_on(&core.state, &core.scheduler, core.now, &is_in).then(|| {
                    scrape.jobs = jobs.finish(&core.state, buf);
                    scrape.jobs.reverse();
                    ScrapeStep::Jobs
                })
            }
            ScrapeStep::ReadJobs => {
                let is_read = leader.metrics.read_on(&core.state, &core.scheduler);
                is_read.then_some(ScrapeStep::CountRuns)
            }
            ScrapeStep::CountRuns => {
                if leader.dispatch.count_runs(&core.state, &mut scrape.open_runs) {
                    let now = core.now.wall.second();
                    scrape.jobs = leader.metrics.shown_jobs(&core.state, now, jobs_max);
                    scrape.jobs.reverse();
                    core.write_cluster_metrics(leader, scrape, buf);
                    Some(ScrapeStep::Jobs)
                } else {
                    None
                }
            }
            ScrapeStep::Jobs => {
                let mut budget = Budget::step();
                while let Some(id) = scrape.jobs.pop_if(|_| !budget.is_spent()) {
                    let Some(job) = core.state.job(id) else { continue };
                    budget.read_job(&core.scheduler, job);
                    scrape.series.extend(JobSeries::of(&core.state, &core.scheduler, id, core.now));
                }
                scrape.jobs.is_empty().then_some(ScrapeStep::Series(0, 0))
            }
            ScrapeStep::Series(metric, from) => {
                let to = scrape.series.len().min(*from + JOBS_AT_ONCE);
                JobSeries::write(&scrape.series, *metric, *from..to, buf);
                let next = if to < scrape.series.len() { (*metric, to) } else { (*metric + 1, 0) };
                if next.0 == JobSeries::metrics(dkron) {
                    return Produced::Done;
                }
                Some(ScrapeStep::Series(next.0, next.1))
            }
        };
        if let Some(next) = next {
            scrape.step = next;
        }
        Produced::More
    }
}

#[cfg(test)]
mod tests;
