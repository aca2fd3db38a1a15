use std::collections::BTreeMap;

use crate::metrics::SystemMeasures;
use bellwether_base::ident::{Index, JobId, RunId, StreamId};
use bellwether_base::time::Wall;
use bellwether_http::{Body, Method, Response};
use bellwether_job::Spec;
use bellwether_scheduler::store::{
    Claim, Ending, FinalState, Finished, FireTrigger, Inputs, JobPut, Reason, Record, Skip,
    SkipReason,
};

use super::SCRAPES_MAX;
use crate::testing::{ask, at, every_second, node_after, node_id, records_of, sync};
use crate::{Effect, Input, Node, Produced};

/// The samples of one response, by name with labels.
type Samples = BTreeMap<String, f64>;

/// Asks the node for its metrics, and returns the stream with them.
fn begin(node: &mut Node) -> Result<StreamId, Response> {
    let now = node.now;
    ask(node, Method::Get, "/metrics", "");
    let mut answer = None;
    while let Some(effect) = node.poll_effect() {
        match effect {
            Effect::Measure(id) => {
                let measures = SystemMeasures { spool_bytes: Some(5), ..SystemMeasures::default() };
                node.handle(Input::Measured(id, Box::new(measures)), now);
            }
            Effect::Reply(_, response) => answer = Some(response),
            _ => {}
        }
    }
    let response = answer.expect("an answer");
    if let Body::Stream(id) = response.body { Ok(id) } else { Err(response) }
}

/// Scrapes the node. Checks that each metric is described once, before all of its samples.
fn scrape(node: &mut Node) -> Samples {
    let stream = begin(node).expect("a stream");
    let mut text = Vec::new();
    while node.produce(stream, &mut text) == Produced::More {}
    assert_eq!(node.requests.streams.scrape_count(), 0);
    samples(&String::from_utf8(text).expect("it is text"))
}

fn samples(text: &str) -> Samples {
    let mut samples = Samples::new();
    let mut described = Vec::new();
    let mut last = "";
    for line in text.lines() {
        if let Some(name) = line.strip_prefix("# HELP ") {
            last = name.split(' ').next().expect("a name");
            assert!(!described.contains(&last), "{last} is described twice");
            described.push(last);
        } else if !line.starts_with("# TYPE ") {
            assert!(line.starts_with(last), "{line} follows {last}");
            let (name, value) = line.rsplit_once(' ').expect("a value");
            let before = samples.insert(name.to_owned(), value.parse().expect("a number"));
            assert_eq!(before, None, "{name} appears twice");
        }
    }
    samples
}

/// A leader that has just been elected and finds these records after the job `a`.
fn leader(more: Vec<Record>, seconds: i64) -> Node {
    let mut spec = every_second();
    spec.schedule = "@hourly".into();
    let records = records_of(&spec).into_iter().chain(more).collect();
    let mut node = node_after(records, seconds);
    sync(&mut node);
    assert!(node.leads());
    node
}

fn claim(due: Option<i64>) -> Record {
    claim_of(JobId(4), due)
}

fn claim_of(job: JobId, due: Option<i64>) -> Record {
    Record::Claim(Claim {
        job,
        version: job.0,
        due: due.map(|due| at(due).wall.second()),
        clock_era: 0,
        trigger: if due.is_some() { FireTrigger::Schedule } else { FireTrigger::Manual },
        targets: vec![node_id()],
        parent: None,
        inputs: Inputs::default(),
    })
}

fn finished(group: u64, end: FinalState, started: i64, seconds: i64) -> Record {
    let run = RunId { group: Index(group), node: node_id(), attempt: 1 };
    let finished = at(started + seconds).wall;
    let started = at(started).wall;
    let reason = (!end.may_have_started()).then_some(Reason::DeadlinePassed);
    let decided = Ending::decided(end, Reason::Overlap, finished);
    let duration_ms = seconds as u64 * 1_000;
    let ending = Ending { reason, started, finished, duration_ms, exit_code: Some(3), ..decided };
    Record::Finished(Finished { run, ending, tail: Vec::new() })
}

fn skip(reason: SkipReason, from: i64) -> Record {
    let second = |hour: i64| at(3_600 * hour).wall.second();
    Record::Skip(Skip {
        job: JobId(4),
        clock_era: 0,
        after: second(from),
        until: second(from + 2),
        first: second(from + 1),
        count: 2,
        more: false,
        reason,
        parent: None,
        node: None,
    })
}

fn seconds(wall: Wall) -> f64 {
    wall.0 as f64 / 1_000.0
}

/// Appends a record and applies it. Returns its index.
fn add(node: &mut Node, record: Record) -> Index {
    let index = node.append(record, "test");
    let now = node.now;
    node.handle(Input::Tick, now);
    sync(node);
    assert!(node.state().applied() >= index);
    index
}

#[test]
fn every_outcome_exists_from_the_start_and_is_counted() {
    let outcomes = ["succeeded", "failed", "timed_out", "killed", "lost", "skipped", "missed"];
    for (due, end, delay) in [
        (None, None, 0.0),
        (Some(3_600), Some(FinalState::Succeeded), 2.0),
        (Some(7_200), Some(FinalState::Failed), 2.0),
        (None, Some(FinalState::TimedOut), 0.0),
        (None, Some(FinalState::Killed), 0.0),
        (None, Some(FinalState::Lost), 0.0),
        (None, Some(FinalState::Missed), 0.0),
    ] {
        let mut node = leader(Vec::new(), 0);
        if let Some(end) = end {
            let group = add(&mut node, claim(due));
            add(&mut node, finished(group.0, end, due.unwrap_or(0) + 2, 7));
        }
        let found = scrape(&mut node);
        let outcome = end.map_or("", |end| end.name());
        for name in outcomes {
            let total = of_runs("total", name);
            let last = of_runs("last", name);
            assert_eq!(found[&total], f64::from(u8::from(name == outcome)), "{name}, {outcome}");
            assert_eq!(found[&last] > 0.0, name == outcome, "{name}, {outcome}");
        }
        let durations = found["bellwether_run_duration_seconds_sum"];
        let is_process = end.is_some_and(FinalState::may_have_started);
        assert_eq!(durations, if is_process { 7.0 } else { 0.0 }, "{outcome}");
        assert_eq!(found["bellwether_run_start_delay_seconds_sum"], delay, "{outcome}");
    }
}

#[test]
fn each_skipped_due_time_counts() {
    for (reason, outcome) in [
        (SkipReason::WindowPassed, "missed"),
        (SkipReason::Unreachable, "missed"),
        (SkipReason::Lost, "lost"),
    ] {
        let mut node = leader(Vec::new(), 0);
        add(&mut node, skip(reason, 0));
        assert_eq!(scrape(&mut node)[&of_runs("total", outcome)], 2.0, "{reason:?}");
    }
}

fn of_runs(what: &str, outcome: &str) -> String {
    match what {
        "total" => format!("bellwether_runs_total{{outcome=\"{outcome}\"}}"),
        _ => format!("bellwether_last_run_timestamp_seconds{{outcome=\"{outcome}\"}}"),
    }
}

/// The counters of a new leader begin at 0, so an alert about missed runs needs their time.
#[test]
fn a_new_leader_knows_the_last_runs_under_earlier_leaders() {
    let lost = [claim(Some(10_800)), finished(6, FinalState::Lost, 10_800, 9)];
    let records = [skip(SkipReason::WindowPassed, 0)].into_iter().chain(lost).collect();
    let mut node = leader(records, 11_000);
    let found = scrape(&mut node);
    for (outcome, wanted) in
        [("missed", seconds(at(0).wall)), ("lost", seconds(at(10_809).wall)), ("failed", 0.0)]
    {
        assert_eq!(found[&of_runs("last", outcome)], wanted, "{outcome}");
        assert_eq!(found[&of_runs("total", outcome)], 0.0, "{outcome}");
    }
}

/// The names of the jobs with metrics of their own.
fn shown(node: &mut Node) -> Vec<String> {
    let found = scrape(node);
    let name = "bellwether_job_failures_in_a_row{job_name=\"";
    let shown = found.keys().filter_map(|key| key.strip_prefix(name)?.strip_suffix("\"}"));
    let shown: Vec<String> = shown.map(str::to_owned).collect();
    let hidden = node.state().jobs().len() - shown.len();
    assert_eq!(found["bellwether_jobs_hidden"], hidden as f64);
    shown
}

fn put(name: &str) -> Record {
    let spec = Spec { schedule: "@hourly".into(), ..every_second() };
    let Some(Record::JobPut(put)) = records_of(&spec).pop() else { panic!("a job") };
    Record::JobPut(JobPut { name: name.into(), ..put })
}

/// More jobs than `metrics-jobs`, which is 2 in these tests.
#[test]
fn of_many_jobs_only_those_that_need_someone_have_series_until_they_are_deleted() {
    let mut node = leader(vec![put("b")], 0);
    assert_eq!(shown(&mut node), ["a", "b"]);
    add(&mut node, put("c"));
    assert_eq!(shown(&mut node), [""; 0], "all are fine");
    let group = add(&mut node, claim(None));
    assert_eq!(shown(&mut node), [""; 0], "a run is open");
    add(&mut node, finished(group.0, FinalState::Failed, 5, 7));
    assert_eq!(shown(&mut node), ["a"]);
    add(&mut node, Record::JobDelete { job: JobId(4), kill: false });
    assert_eq!(shown(&mut node), ["b", "c"]);
}

#[test]
fn the_worst_jobs_have_series_first() {
    for is_scraped_before in [false, true] {
        let mut node = leader(Vec::new(), 0);
        let [long, fails, _] = ["long", "fails", "fine"].map(|name| add(&mut node, put(name)));
        if is_scraped_before {
            scrape(&mut node);
        }
        for start in [5, 15, 25] {
            let group = add(&mut node, claim_of(JobId(long.0), None));
            add(&mut node, finished(group.0, FinalState::Succeeded, start, 7));
        }
        add(&mut node, claim_of(JobId(long.0), None));
        let group = add(&mut node, claim_of(JobId(fails.0), None));
        add(&mut node, finished(group.0, FinalState::Failed, 5, 7));
        // The job `a` was missed.
        add(&mut node, skip(SkipReason::WindowPassed, 0));
        for (seconds, max, wanted) in [
            (0, 3, &["a", "fails"][..]),
            (59, 3, &["a", "fails"]),
            (61, 3, &["a", "fails", "long"]),
            (3_720, 0, &[]),
            (3_720, 1, &["fails"]),
            (3_720, 2, &["a", "fails"]),
            (3_720, 3, &["a", "fails", "long"]),
        ] {
            node.now = at(seconds);
            node.local.settings.values.metrics_jobs = max;
            assert_eq!(shown(&mut node), wanted, "{seconds}, {max}, {is_scraped_before}");
        }
    }
}

#[test]
fn a_starting_node_has_metrics_but_none_of_jobs() {
    let mut node = node_after(records_of(&every_second()), 0);
    let found = scrape(&mut node);
    assert_eq!(found["bellwether_not_ready{reason=\"starting\"}"], 1.0);
    assert!(!found.keys().any(|key| key.contains("job")), "{found:?}");
}

#[test]
fn further_clients_are_refused_while_many_read_the_metrics() {
    let mut node = leader(Vec::new(), 0);
    let streams: Vec<StreamId> =
        (0..SCRAPES_MAX).map(|_| begin(&mut node).expect("there is room")).collect();
    assert_eq!(begin(&mut node).expect_err("there is no room").status, 503);
    let now = node.now;
    node.handle(Input::StreamClosed(streams[0]), now);
    assert!(begin(&mut node).is_ok());
}

#[test]
fn a_caller_with_a_scope_gets_only_the_metrics_of_its_jobs() {
    let failed = vec![claim(None), finished(5, FinalState::Failed, 0, 1)];
    // The scope, the setting metrics-jobs, the jobs in the scope, and whether `a` has metrics.
    for (patterns, max, count, is_shown) in
        [("a", 1, 1.0, true), ("b", 1, 0.0, false), ("a", 0, 1.0, false)]
    {
        let mut node = leader(failed.clone(), 10);
        node.local.settings.values.metrics_jobs = max;
        let scope = bellwether_api::Scope::default().with_jobs(patterns).unwrap();
        node.responder().begin_scoped_scrape(bellwether_base::ident::RequestId(1), scope);
        let stream = node.requests.streams.newest();
        let mut text = Vec::new();
        while node.produce(stream, &mut text) == Produced::More {}
        let mut found = samples(&String::from_utf8(text).unwrap());
        let failures = found.get("bellwether_job_failures_in_a_row{job_name=\"a\"}");
        assert_eq!(failures, is_shown.then_some(&1.0), "{patterns} {max}");
        found.retain(|name, _| !(is_shown && name.contains("job_name")));
        let wanted = [
            ("bellwether_jobs_hidden", if is_shown { 0.0 } else { count }),
            ("bellwether_jobs{state=\"disabled\"}", 0.0),
            ("bellwether_jobs{state=\"enabled\"}", count),
            ("bellwether_leader", 1.0),
            ("bellwether_paused", 0.0),
        ];
        assert_eq!(found, wanted.map(|(name, value)| (name.to_owned(), value)).into());
    }
}
