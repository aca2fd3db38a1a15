//! The series of single jobs.

use std::ops::Range;
use std::rc::Rc;

use bellwether_api::is_folded;
use bellwether_api_types::steps::{Holdup, IsVisible};
use bellwether_base::ident::JobId;
use bellwether_base::time::{Now, Second, Wall};
use bellwether_job::callback::receiver;

use super::text::Metric;
use bellwether_scheduler::run::dispatch::Dispatch;
use bellwether_scheduler::schedule::{RecentRuns, Scheduler, is_job_held};
use bellwether_scheduler::store::{Execution, IncidentKind, State};

const INCIDENTS: Metric = Metric::gauge(
    "bellwether_job_incidents",
    "Open incidents of the job. Missing if it has none of this kind, or is disabled.",
);

const CALLBACK: Metric = Metric::gauge(
    "bellwether_job_callback",
    "1 for a callback, with its receiver. Missing for other jobs.",
);
/// How many metrics have a second label.
const LABELLED: usize = 2;

/// The metrics of a job with one value each. The last ones are those of Dkron.
const METRICS: [Metric; 13] = [
    Metric::gauge(
        "bellwether_job_success_due_timestamp_seconds",
        "From this time on, a success of the job is overdue.",
    ),
    Metric::gauge(
        "bellwether_job_end_due_timestamp_seconds",
        "From this time on, an open run of the job takes much longer than usual.",
    ),
    Metric::gauge(
        "bellwether_job_last_success_timestamp_seconds",
        "When the job last succeeded wherever it started.",
    ),
    Metric::gauge(
        "bellwether_job_last_duration_seconds",
        "How long the last run of the job has taken.",
    ),
    Metric::gauge("bellwether_job_last_exit_code", "The exit code of the last run of the job."),
    Metric::gauge(
        "bellwether_job_failures_in_a_row",
        "How often the job has failed since its last success, as far as its history has the runs.",
    ),
    Metric::gauge(
        "bellwether_job_next_due_timestamp_seconds",
        "The next due time of the job that will run.",
    ),
    Metric::gauge(
        "bellwether_job_silenced_until_timestamp_seconds",
        "When the silence of the job ends. Missing if it is not silenced.",
    ),
    Metric::gauge(
        "bellwether_job_next_silence_timestamp_seconds",
        "When the next planned silence of the job begins. Missing if none is planned.",
    ),
    Metric::gauge(
        "bellwether_job_alerts_held",
        "1 while an expected absence holds back missed and late for the job; otherwise missing.",
    ),
    Metric::gauge(
        "bellwether_job_stopped",
        "1 while a job above it is disabled or holds it up, on any host; otherwise missing.",
    ),
    Metric::counter(
        "dkron_job_executions_succeeded_total",
        "Successful runs of the job, under the name that Dkron uses.",
    ),
    Metric::counter(
        "dkron_job_executions_failed_total",
        "Failed runs of the job, under the name that Dkron uses.",
    ),
];
/// How many of them are Dkron's.
const OF_DKRON: usize = 2;

/// The values of the metrics of one job.
#[derive(Clone, PartialEq, Debug)]
pub struct JobSeries {
    name: Rc<str>,
    /// In the order of [`METRICS`].
    values: [Option<f64>; METRICS.len()],
    /// In the order of [`IncidentKind::ALL`].
    incidents: [usize; IncidentKind::ALL.len()],
    /// The receiver by which the alerts of a callback are folded.
    receiver: Option<String>,
}

impl JobSeries {
    /// The values of the job `id` at `now`; `None` if it was deleted.
    pub fn of(
        state: &State,
        scheduler: &Scheduler,
        dispatch: &Dispatch,
        id: JobId,
        now: Now,
        is_visible: IsVisible<'_>,
    ) -> Option<Self> {
        let job = state.job(id)?;
        let recent = RecentRuns::of(job);
        let counts = job.counts();
        let at = |second: Second| second.0 as f64;
        let starts = |run: &Execution| dispatch.presumed_start(run, now);
        let late_from = if state.paused().is_some() {
            None
        } else {
            scheduler.success_due(state, job, &recent, &starts, 1)
        };
        let values = [
            late_from.map(at),
            recent.long_run(job, &|run| dispatch.running_since(run)).map(|(from, _)| at(from)),
            recent.last_success.map(|Wall(ms)| ms as f64 / 1_000.0),
            recent.last.map(|(_, ending)| ending.duration_ms as f64 / 1_000.0),
            recent.last.and_then(|(_, ending)| ending.exit_code).map(f64::from),
            if job.facts.disabled { None } else { Some(recent.failures.into()) },
            scheduler.next_run(state, job, now).map(at),
            job.silence_at(now.wall).map(|silence| at(silence.until.second())),
            job.silences().planned_after(now.wall).next().map(|it| at(it.since.second())),
            is_job_held(state, job, now.wall).then_some(1.0),
            if Holdup::all(state, job, is_visible).is_empty() { None } else { Some(1.0) },
            Some(counts.success_count as f64),
            Some(counts.error_count as f64),
        ];
        let open = job.active_incidents();
        let incidents =
            IncidentKind::ALL.map(|kind| open.iter().filter(|it| it.kind == kind).count());
        let receiver = if is_folded(state, job) { receiver(&job.spec) } else { None };
        Some(Self { name: Rc::clone(&job.name), values, incidents, receiver })
    }

    /// The number of metrics that [`JobSeries::write`] knows, with those of Dkron or without them.
    pub fn metrics(with_dkron: bool) -> usize {
        let all = LABELLED + METRICS.len();
        if with_dkron { all } else { all - OF_DKRON }
    }

    /// Appends the metric with the number `metric` for these of the `jobs`. The description comes
    /// before the first one.
    pub fn write(jobs: &[Self], metric: usize, range: Range<usize>, out: &mut Vec<u8>) {
        let metric = match metric {
            0 => return Self::write_incidents(jobs, range, out),
            1 => return Self::write_callbacks(jobs, range, out),
            _ => metric - LABELLED,
        };
        if range.start == 0 {
            METRICS[metric].describe(out);
        }
        for Self { name, values, .. } in &jobs[range] {
            if let Some(value) = values[metric] {
                METRICS[metric].sample(out, &[("job_name", name)], value);
            }
        }
    }

    fn write_callbacks(jobs: &[Self], range: Range<usize>, out: &mut Vec<u8>) {
        if range.start == 0 {
            CALLBACK.describe(out);
        }
        for job in &jobs[range] {
            if let Some(receiver) = &job.receiver {
                CALLBACK.sample(out, &[("job_name", &job.name), ("receiver", receiver)], 1.0);
            }
        }
    }

    fn write_incidents(jobs: &[Self], range: Range<usize>, out: &mut Vec<u8>) {
        if range.start == 0 {
            INCIDENTS.describe(out);
        }
        for job in &jobs[range] {
            for (kind, count) in IncidentKind::ALL.into_iter().zip(job.incidents) {
                if count > 0 {
                    let labels = [("job_name", &*job.name), ("kind", kind.name())];
                    INCIDENTS.sample(out, &labels, count as f64);
                }
            }
        }
    }
}
