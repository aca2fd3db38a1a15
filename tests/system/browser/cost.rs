//! Compares the dashboard with that of the program in `BENCH_BASE`, with 100,000 jobs, with 200
//! hosts, and with 500,000 callbacks. Each version has its own servers. They are measured in turn,
//! so that a busy machine slows both. See "Performance" in docs/dashboard.md.

use super::driver::{Browser, Tab};
use super::fleet::{Fleet, nightly};
use super::{address, open, run_to_end};
use crate::callbacks::callback;
use crate::common::{Agent, DEADLINE, isolated, pass, program, refuse_test_hooks, say, wait_until};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

const JOBS: usize = 100_000;
const CALLBACKS: usize = 500_000;
const MEMORY_RATIO_MAX: f64 = 1.2;
const SENT_AT_ONCE: usize = 5_000;
const FAILING_JOBS: usize = 30;
const HOSTS: usize = 200;
const JOBS_OF_HOST: usize = 50;
const TEAMS_OF_HOST: usize = 10;
const RUNS_AT_ONCE: usize = 8;
const NOW: &str = "#/";
const NOW_OF_TEAM: &str = "#/?q=team%3Dteam-3";
const ROUNDS: usize = 11;
/// This version is slower if three quarters of the rounds have a higher ratio.
const RATIO_MAX: f64 = 1.1;
/// The views of the ten tabs.
const TABS: [&str; 10] = [
    "#/",
    "#/",
    "#/",
    "#/",
    "#/jobs",
    "#/jobs?state=failing",
    "#/jobs/job-0",
    "#/runs",
    "#/nodes",
    "#/audit",
];
const WATCHED: Duration = Duration::from_secs(15);

/// Notes when the first frame with a row is drawn, in milliseconds since the page
/// was requested.
const STOPWATCH: &str = "new MutationObserver((_, observer) => {
    if (!document.querySelector('tbody tr')) return;
    observer.disconnect();
    requestAnimationFrame(() => setTimeout(() => { window.firstRowsMs = performance.now(); }));
}).observe(document, {childList: true, subtree: true})";

/// The name of something that is measured, and what measures it once, in milliseconds.
type Trial<'a> = (&'a str, &'a dyn Fn() -> f64);

#[test]
#[ignore = "takes minutes; run it by make bench-dashboard"]
fn with_100_000_jobs_the_first_rows_come_no_later_than_in_the_release() {
    let Some(browser) = Browser::start() else { return };
    let fleets = programs().map(|program| with_many_jobs(&program));
    let [release, this] = fleets.each_ref().map(Fleet::follower);
    let tab = tab_with_stopwatch(&browser);
    let mut slower = compare_now(&tab, release, this);
    for view in ["#/jobs", "#/jobs?sort=next", "#/runs"] {
        slower.extend(compare(
            (&format!("{view} of the release"), &|| first_rows_ms(&tab, release, view)),
            &[(view, &|| first_rows_ms(&tab, this, view))],
        ));
    }
    tab.load("about:blank");
    let [before, now] = fleets.each_ref().map(|fleet| cores_for_ten_tabs(&browser, fleet));
    say(&format!("cores for ten tabs: {now:.4}, and {before:.4} in the release"));
    assert!(slower.is_empty(), "slower than in the release: {slower:?}");
}

#[test]
#[ignore = "takes minutes; run it by make bench-dashboard"]
fn with_50_failing_jobs_on_200_hosts_the_problems_come_no_later_than_in_the_release() {
    let Some(browser) = Browser::start() else { return };
    let hosts = size("BENCH_WORKERS", HOSTS);
    let programs = programs();
    let fleets = programs.each_ref().map(|program| with_failing_hosts(program, hosts));
    let [release, this] = fleets.each_ref().map(Fleet::follower);
    let tab = tab_with_stopwatch(&browser);
    let mut slower = compare_now(&tab, release, this);
    let failing = format!("{hosts}/{hosts}");
    slower.extend(compare(
        ("status of the release", &|| status_ms(&programs[0], release, &failing)),
        &[("status", &|| status_ms(&programs[1], this, &failing))],
    ));
    for (version, fleet) in ["the release", "this version"].into_iter().zip(&fleets) {
        let leader = fleet.leader();
        let follower = fleet.follower();
        tab.load("about:blank");
        let (_, idle) = with_longest_health_ms(leader, || pass(Duration::from_secs(3)));
        let (_, busy) = with_longest_health_ms(leader, || {
            for _ in 0..3 {
                first_rows_ms(&tab, follower, NOW);
            }
        });
        say(&format!("longest /health of {version}: {idle:.0} ms idle, {busy:.0} ms for Now"));
    }
    for (agent, view, rows) in [
        (release, NOW, JOBS_OF_HOST),
        (this, NOW, JOBS_OF_HOST),
        (this, NOW_OF_TEAM, JOBS_OF_HOST / TEAMS_OF_HOST),
    ] {
        first_rows_ms(&tab, agent, view);
        tab.sees("No such file");
        let wanted = vec![format!("{hosts} of {hosts}"); rows];
        assert_eq!(tab.texts(".problems td[data-label=Hosts]"), wanted, "{view}");
    }
    assert!(slower.is_empty(), "slower than in the release: {slower:?}");
}

#[test]
#[ignore = "takes minutes; run it by make bench-dashboard"]
fn with_500_000_waiting_callbacks_the_views_come_no_later_and_need_little_more_memory() {
    let Some(browser) = Browser::start() else { return };
    let programs = programs();
    let [release, this] = &programs.each_ref().map(|program| with_waiting_callbacks(program));
    let mut slower = compare(
        ("status of the release", &|| status_ms(&programs[0], release, "job-0")),
        &[("status", &|| status_ms(&programs[1], this, "job-0"))],
    );
    let tab = tab_with_stopwatch(&browser);
    // Otherwise, the parts that load in the background would slow the next trial.
    let now_ms = |agent| {
        let first_ms = first_rows_ms(&tab, agent, NOW);
        tab.wait("document.querySelector('.timeline') && document.querySelector('.plan td')");
        [first_ms, tab.eval("performance.now()").as_f64().expect("a number")]
    };
    for (part, name) in ["first rows of Now", "all of Now"].into_iter().enumerate() {
        slower.extend(compare(
            (&format!("{name} of the release"), &|| now_ms(release)[part]),
            &[(name, &|| now_ms(this)[part])],
        ));
    }
    let [before, now] = [release, this].map(|agent| {
        agent.get("/metrics").expect(200);
        peak_megabytes(agent)
    });
    say(&format!("peak memory: {now:.0} MB, and {before:.0} MB in the release"));
    assert!(slower.is_empty(), "slower than in the release: {slower:?}");
    assert!(now <= MEMORY_RATIO_MAX * before);
}

/// The release and this version.
fn programs() -> [PathBuf; 2] {
    refuse_test_hooks();
    let release = std::env::var_os("BENCH_BASE").expect("run this by make bench-dashboard");
    [std::path::absolute(release).expect("a path"), program()]
}

fn size(variable: &str, default: usize) -> usize {
    std::env::var(variable).map_or(default, |text| text.parse().expect("a number"))
}

/// Three servers with jobs, of which some have failed. None becomes due during the test.
fn with_many_jobs(program: &Path) -> Fleet {
    let fleet = Fleet::new(|server| server.program(program));
    let count = size("BENCH_JOBS", JOBS);
    let hour = (bellwether::sys::clock::now().wall.second().0 / 3_600 + 3) % 24;
    for first in (0..count).step_by(SENT_AT_ONCE) {
        let jobs = (first..count.min(first + SENT_AT_ONCE)).map(|number| {
            json!({
                "name": format!("job-{number}"), "command": "false", "run_on": "any",
                "schedule": format!("{} {hour} * * *", number % 60), "timezone": "UTC",
                "metadata": {"team": format!("team-{}", number % 40)},
            })
        });
        let jobs = Value::from_iter(jobs);
        let is_stored = || fleet.leader().unix().post("/v1/restore", &jobs).status == 200;
        wait_until(DEADLINE, "the jobs are stored", || is_stored().then_some(()));
    }
    for number in 0..FAILING_JOBS.min(count) {
        run_to_end(fleet.leader(), &format!("job-{number}"));
    }
    wait_until(DEADLINE, "the follower has all jobs", || {
        (fleet.follower().get("/v1").json()["agent"]["jobs"] == *count.to_string()).then_some(())
    });
    fleet
}

/// A server with 25 jobs, of which one has failed, and callbacks for the next 30 days.
fn with_waiting_callbacks(program: &Path) -> Agent {
    let agent = Agent::builder().program(program).start();
    let hour = (bellwether::sys::clock::now().wall.second().0 / 3_600 + 3) % 24;
    for number in 0..25 {
        let schedule = format!("{number} {hour} * * *");
        let job =
            json!({"name": format!("job-{number}"), "command": "false", "schedule": schedule});
        agent.post("/v1/jobs", job).expect(201);
    }
    run_to_end(&agent, "job-0");
    let count = size("BENCH_CALLBACKS", CALLBACKS);
    let start = Timestamp::now() + SignedDuration::from_hours(1);
    for first in (0..count).step_by(SENT_AT_ONCE) {
        let jobs = Value::from_iter((first..count.min(first + SENT_AT_ONCE)).map(|number| {
            let at = start + SignedDuration::from_secs((number * 30 * 86_400 / count) as i64);
            let mut job = callback(&format!("http://127.0.0.1:{}/remind", 1 + number % 5), at);
            job["name"] = format!("remind-{number}").into();
            job
        }));
        let is_stored = || agent.unix().post("/v1/restore", &jobs).status == 200;
        wait_until(DEADLINE, "the callbacks are stored", || is_stored().then_some(()));
    }
    agent
}

/// The field VmHWM of proc_pid_status(5).
fn peak_megabytes(agent: &Agent) -> f64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", agent.pid())).expect("it runs");
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).expect("Linux");
    line.trim_end_matches("kB").trim().parse::<f64>().expect("a number") * 1.024 / 1e3
}

/// Three servers, and workers whose jobs have all failed.
fn with_failing_hosts(program: &Path, hosts: usize) -> Fleet {
    let mut fleet = Fleet::new(|server| server.program(program));
    let mut file = String::new();
    for number in 0..JOBS_OF_HOST {
        file += &format!("[job-{number}]\n{}\ncommand = ls /missing\n", nightly());
        file += &format!("metadata.team = team-{}\n", number % TEAMS_OF_HOST);
    }
    fleet.write_file("all.conf", &file);
    for _ in 0..hosts {
        fleet.add_worker(Agent::builder().program(program));
    }
    fleet.wait_for_jobs("", hosts * JOBS_OF_HOST);
    let names = fleet.names("");
    std::thread::scope(|scope| {
        for jobs in names.chunks(names.len().div_ceil(RUNS_AT_ONCE)) {
            let client = fleet.leader().unix();
            scope.spawn(move || {
                for job in jobs {
                    client.post(&format!("/v1/jobs/{job}/run?wait=20s"), "").expect(200);
                }
            });
        }
    });
    fleet.wait_for_jobs("state=failing", hosts * JOBS_OF_HOST);
    fleet
}

fn tab_with_stopwatch(browser: &Browser) -> Tab<'_> {
    browser.report_network();
    let tab = browser.tab();
    tab.resize(1280, false);
    tab.call("Network.setCacheDisabled", json!({"cacheDisabled": true}));
    tab.call("Page.addScriptToEvaluateOnNewDocument", json!({"source": STOPWATCH}));
    tab
}

/// Compares Now, with and without a filter, with the release's Now without one.
fn compare_now(tab: &Tab<'_>, release: &Agent, this: &Agent) -> Vec<String> {
    compare(
        ("Now of the release", &|| first_rows_ms(tab, release, NOW)),
        &[
            ("Now", &|| first_rows_ms(tab, this, NOW)),
            ("Now with a filter", &|| first_rows_ms(tab, this, NOW_OF_TEAM)),
        ],
    )
}

/// Measures all trials in each round, and prints their times and their ratios to `base`. Returns
/// the names of the `others` that are slower.
fn compare(base: Trial<'_>, others: &[Trial<'_>]) -> Vec<String> {
    let trials = [&[base], others].concat();
    let mut times = vec![Vec::new(); trials.len()];
    for round in 0..ROUNDS {
        // No trial always follows the same one.
        let mut order = Vec::from_iter(0..trials.len());
        if round % 2 == 1 {
            order.reverse();
        }
        for at in order {
            let (_, measure) = trials[at];
            times[at].push(measure());
        }
    }
    for ((name, _), own) in trials.iter().zip(&times) {
        let [least, _, median, _, most] = quartiles(own.clone());
        let first = own[0];
        say(&format!("{name}: median {median:.0} ms, {least:.0} to {most:.0}, first {first:.0}"));
    }
    let mut slower = Vec::new();
    for ((name, _), own) in others.iter().zip(&times[1..]) {
        let ratios = own.iter().zip(&times[0]).map(|(own_ms, base_ms)| own_ms / base_ms);
        let [least, lower, median, upper, most] = quartiles(ratios.collect());
        say(&format!(
            "{name}, ratio to the release: median {median:.2}, quartiles {lower:.2} and \
             {upper:.2}, range {least:.2} to {most:.2}"
        ));
        if lower > RATIO_MAX {
            slower.push((*name).to_owned());
        }
    }
    say(&format!("load: {}", std::fs::read_to_string("/proc/loadavg").expect("Linux").trim()));
    slower
}

/// The least value, the three quartiles, and the greatest value.
fn quartiles(mut values: Vec<f64>) -> [f64; 5] {
    values.sort_by(f64::total_cmp);
    let last = values.len() - 1;
    [0, last / 4, last / 2, last - last / 4, last].map(|at| values[at])
}

/// Loads a view without the cache of the browser.
fn first_rows_ms(tab: &Tab<'_>, agent: &Agent, view: &str) -> f64 {
    tab.load("about:blank");
    tab.load(&format!("{}{view}", address(agent)));
    tab.wait("window.firstRowsMs");
    tab.eval("firstRowsMs").as_f64().expect("a number")
}

fn status_ms(program: &Path, agent: &Agent, wanted: &str) -> f64 {
    let mut status = isolated(program);
    status.arg("status").env("BELLWETHER_ADDR", agent.data_dir().join("api.sock"));
    let started = Instant::now();
    let done = status.output().expect("the program runs");
    let took = started.elapsed();
    let text = String::from_utf8_lossy(&done.stdout);
    assert!(text.contains(wanted), "{text}");
    took.as_secs_f64() * 1e3
}

/// Asks `agent` for `/health` again and again during `work`.
fn with_longest_health_ms<T>(agent: &Agent, work: impl FnOnce() -> T) -> (T, f64) {
    let client = agent.unix();
    let (working, is_done) = channel::<()>();
    std::thread::scope(|scope| {
        let probe = scope.spawn(move || {
            let mut longest = Duration::ZERO;
            while is_done.recv_timeout(Duration::from_millis(5)) == Err(RecvTimeoutError::Timeout) {
                let started = Instant::now();
                client.get("/health").expect(200);
                longest = longest.max(started.elapsed());
            }
            longest.as_secs_f64() * 1e3
        });
        let result = work();
        drop(working);
        (result, probe.join().expect("the agent answers"))
    })
}

/// How much more of a core the leader and a follower use while ten tabs are open.
fn cores_for_ten_tabs(browser: &Browser, fleet: &Fleet) -> f64 {
    let agents = [fleet.leader(), fleet.follower()];
    let idle = core_share(agents);
    let tabs = TABS.map(|view| open(browser, agents[1], view));
    for tab in &tabs {
        tab.wait("document.querySelector('tbody tr')");
    }
    let busy = core_share(agents);
    for tab in &tabs {
        assert_eq!(tab.eval("document.hidden"), false, "a hidden tab asks for nothing");
        tab.load("about:blank");
    }
    busy - idle
}

/// The share of a core that the agents use together while they are watched.
fn core_share(agents: [&Agent; 2]) -> f64 {
    let used_seconds = || agents.map(processor_seconds).iter().sum::<f64>();
    let before = used_seconds();
    let started = Instant::now();
    pass(WATCHED);
    (used_seconds() - before) / started.elapsed().as_secs_f64()
}

/// The fields utime and stime of proc_pid_stat(5), which count hundredths of a second.
fn processor_seconds(agent: &Agent) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", agent.pid())).expect("it runs");
    let fields = stat.rsplit_once(") ").expect("a name in parentheses").1.split(' ');
    fields.skip(11).take(2).map(|ticks| ticks.parse::<f64>().expect("a number") / 100.0).sum()
}
