//! An agent with much to do: how many runs it ends each second, how late runs start beside one that
//! prints without a pause, and how long a client waits while thousands of jobs are due.

use super::large;
use super::lateness::{self, Tools};
use super::numbers::{Sample, Spread};
use crate::common::{Agent, wait_until};
use serde_json::json;
use std::process::Command;
use std::time::{Duration, Instant};

/// Jobs that are due each second, more than two cores can start.
const HOT: usize = 3_000;
/// Programs that the bare loop starts, and how many of them run at once.
const BARE: usize = 10_000;
const AT_ONCE: usize = 50;
/// How long the agent works before it is measured, and how long it is measured.
const WARM_UP: Duration = Duration::from_secs(10);
const WATCHED: Duration = Duration::from_secs(15);

/// Jobs that are due at once while a client asks for one of them every few milliseconds.
const DUE_AT_ONCE: usize = 10_000;
const ASKED_EVERY: Duration = Duration::from_millis(5);
const ASKED_FOR: Duration = Duration::from_secs(15);

/// The jobs of the agent that is scraped, and how often.
const SCRAPED_JOBS: u64 = 100_000;
const SCRAPES: usize = 100;

/// Jobs that are due each second beside the run that prints, and the bytes that it prints.
const BESIDE: usize = 100;
const PRINTED: u64 = 4_000_000_000;

/// How many runs of `/bin/true` end each second, with few and with many other jobs in memory.
pub(crate) fn sustained(tools: &Tools, runs: usize) {
    println!("\nruns of /bin/true a second");
    println!("run  other jobs    agent     bare");
    // Together with those that are due, these are as many jobs as an agent may have.
    for others in [1_000, large::jobs().saturating_sub(HOT as u64)] {
        let dir = large::directory(others);
        let agent = Agent::builder().data_dir(dir.path()).start();
        for number in 0..HOT {
            let name = format!("hot-{number}");
            let job = json!({"name": name, "schedule": "* * * * * *", "command": "/bin/true"});
            agent.unix().post("/v1/jobs", job).expect(201);
        }
        pass(WARM_UP);
        let mut ratios = Vec::new();
        for number in 1..=runs {
            let begun = Instant::now();
            let before = successes(&agent);
            pass(WATCHED);
            // Each job is asked for after the same time, so the length of the questions cancels
            // out.
            let took = begun.elapsed();
            let rate = (successes(&agent) - before) as f64 / took.as_secs_f64();
            ratios.push(rate);
            println!("{number} {others:12} {rate:8.0}");
        }
        drop(agent);
        let bare = bare_rate(tools);
        println!("  {others:12}          {bare:8.0}");
        let ratios = ratios.into_iter().map(|rate| rate / bare);
        println!("agent / bare, {others} other jobs: {} (aim 0.7)", Spread::of(ratios));
    }
}

fn successes(agent: &Agent) -> u64 {
    let count = |number| {
        let job = agent.unix().get(&format!("/v1/jobs/hot-{number}")).expect(200).json();
        job["success_count"].as_u64().expect("a number")
    };
    (0..HOT).map(count).sum()
}

/// How many programs a second a loop starts, reads and waits for that does nothing else.
fn bare_rate(tools: &Tools) -> f64 {
    let begun = Instant::now();
    // All its turns were due long ago, so that one follows the other.
    let [at_once, turns] = [AT_ONCE, BARE / AT_ONCE].map(|number| number.to_string());
    let status = Command::new(&tools.bare).args([&at_once, "1", "0", &turns, "/bin/true"]).status();
    assert!(status.is_ok_and(|status| status.success()), "the bare loop failed");
    BARE as f64 / begun.elapsed().as_secs_f64()
}

/// How long a client waits for a job while thousands of them are due, beside a quiet agent.
pub(crate) fn asked(runs: usize) {
    println!("\nGET of a job, ms, while {DUE_AT_ONCE} jobs are due at once");
    println!("run         p50      p99      max");
    let mut found = Vec::new();
    for number in 1..=runs {
        let agent = Agent::start();
        let job = |number| {
            let name = format!("job-{number}");
            json!({"name": name, "schedule": "0 0 0 1 1 *", "command": "/bin/true"})
        };
        let jobs: Vec<_> = (0..DUE_AT_ONCE).map(job).collect();
        agent.post("/v1/restore", json!(jobs)).expect(200);
        let quiet = ask(&agent, Duration::from_secs(3));
        let due = lateness::unix_time().as_secs() + 8;
        let at = bellwether::cron::civil::format_utc(bellwether::time::Wall(due as i64 * 1_000));
        let jobs: Vec<_> = jobs
            .into_iter()
            .map(|mut job| {
                job["schedule"] = format!("@at {at}").into();
                job
            })
            .collect();
        agent.post("/v1/restore", json!(jobs)).expect(200);
        let before = Duration::from_secs(due).saturating_sub(lateness::unix_time());
        assert!(!before.is_zero(), "the restore took too long");
        pass(before);
        let busy = ask(&agent, ASKED_FOR);
        for (when, sample) in [("quiet", &quiet), ("busy", &busy)] {
            let [p50, p99] = [50, 99].map(|percent| sample.percentile(percent));
            println!("{number} {when:5} {p50:8.2} {p99:8.2} {:8.2}", sample.max());
        }
        found.push(busy.percentile(99));
    }
    println!("p99 while busy: {} ms (aim 100)", Spread::of(found));
}

fn ask(agent: &Agent, span: Duration) -> Sample {
    let begun = Instant::now();
    let mut waits = Vec::new();
    while begun.elapsed() < span {
        let asked = Instant::now();
        agent.unix().get("/v1/jobs/job-7").expect(200);
        waits.push(asked.elapsed().as_secs_f64() * 1_000.0);
        pass(ASKED_EVERY);
    }
    Sample::new(waits)
}

/// The processor time that an agent with many jobs needs for one `GET /metrics`.
pub(crate) fn scraped(runs: usize) {
    println!("\nprocessor time of one GET /metrics, ms, with {SCRAPED_JOBS} jobs");
    println!("run  failing jobs    first    next");
    let mut found = Vec::new();
    for (failing, number) in [0, 2_000].into_iter().flat_map(|f| (1..=runs).map(move |n| (f, n))) {
        let dir = large::directory(SCRAPED_JOBS);
        let agent = Agent::builder().data_dir(dir.path()).start();
        for number in 0..failing {
            let job = json!({"schedule": "@manually", "command": "/bin/false"});
            agent.unix().put(&format!("/v1/jobs/bad-{number}?runoncreate"), job).expect(201);
        }
        wait_until(Duration::from_mins(5), "all runs have ended", || {
            (agent.unix().get("/v1/busy").json() == json!([])).then_some(())
        });
        let before = process_time(&agent);
        agent.unix().get("/metrics").expect(200);
        let first = process_time(&agent);
        (0..SCRAPES).for_each(|_| drop(agent.unix().get("/metrics").expect(200)));
        let next = (process_time(&agent) - first) / SCRAPES as f64;
        println!("{number} {failing:15} {:8.2} {next:7.2}", first - before);
        // Only these jobs have metrics of their own.
        found.extend((failing > 0).then_some(next));
    }
    println!("one response with the most series: {} ms (aim 5)", Spread::of(found));
}

/// The processor time that the agent has used, in milliseconds.
pub(crate) fn process_time(agent: &Agent) -> f64 {
    let threads = std::fs::read_dir(format!("/proc/{}/task", agent.pid())).expect("it runs");
    let time = |thread: std::io::Result<std::fs::DirEntry>| {
        let file = thread.expect("a thread").path().join("schedstat");
        let text = std::fs::read_to_string(file).unwrap_or_default();
        text.split(' ').next().and_then(|time| time.parse::<f64>().ok()).unwrap_or(0.0)
    };
    threads.map(time).sum::<f64>() / 1_000_000.0
}

/// How late jobs start beside a run that prints without a pause.
pub(crate) fn noisy(tools: &Tools, runs: usize) {
    println!("\n{BESIDE} jobs each second, ms late, beside a run that prints all the time");
    println!("run           p50      p99      max");
    let mut found = Vec::new();
    for number in 1..=runs {
        let agent = Agent::start();
        let stamps = agent.home().join("stamps");
        let command = format!("{} {}", tools.stamp.display(), stamps.display());
        for number in 0..BESIDE {
            let name = format!("job-{number}");
            let job = json!({"name": name, "schedule": "* * * * * *", "command": command});
            agent.post("/v1/jobs", job).expect(201);
        }
        let command = format!("head -c {PRINTED} /dev/zero");
        let loud = json!({"name": "loud", "schedule": "@manually", "command": command});
        agent.post("/v1/jobs", loud).expect(201);
        pass(Duration::from_secs(3));
        let begun = lateness::unix_time().as_secs() + 1;
        agent.post("/v1/jobs/loud/run", "").expect(200);
        wait_until(Duration::from_mins(5), "it has printed all", || {
            let job = agent.unix().get("/v1/jobs/loud").expect(200).json();
            (job["success_count"] == 1).then_some(())
        });
        let ended = lateness::unix_time().as_secs();
        pass(Duration::from_secs(4));
        let p99 = [("beside", begun, ended), ("alone", ended + 1, ended + 3)].map(|span| {
            let (when, from, to) = span;
            let sample = Sample::new(lateness::read(&stamps, &(from..to).collect::<Vec<_>>()));
            let [p50, p99] = [50, 99].map(|percent| sample.percentile(percent));
            println!("{number} {when:7} {p50:8.2} {p99:8.2} {:8.2}", sample.max());
            p99
        });
        found.push(p99[0]);
    }
    println!("p99 beside the run: {} ms (aim 20)", Spread::of(found));
}

/// Waits for as long as `time`.
pub(crate) fn pass(time: Duration) {
    let end = Instant::now() + time;
    let is_over = || (Instant::now() >= end).then_some(());
    wait_until(time + Duration::from_mins(1), "the time has passed", is_over);
}
