//! Measures the dashboard with 100,000 jobs, and with 200 hosts. See "Performance" in
//! docs/dashboard.md.

use super::driver::{Browser, Tab};
use super::fleet::{Fleet, nightly};
use super::{address, open, run_to_end};
use crate::common::commands::command;
use crate::common::pass;
use crate::common::{Agent, DEADLINE, Net, leader_of, say, wait_until};
use serde_json::{Value, json};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::{Duration, Instant};

const JOBS: usize = 100_000;
const SENT_AT_ONCE: usize = 5_000;
const FAILING_JOBS: usize = 30;
const HOSTS: usize = 200;
const JOBS_OF_HOST: usize = 50;
const HEALTH_DELAY_MAX_MS: f64 = 50.0;
const LOADS: usize = 11;
const FIRST_ROWS_MAX_MS: f64 = 500.0;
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
const WATCHED: Duration = Duration::from_secs(60);
const CORE_SHARE_MAX: f64 = 0.05;

/// Notes when the first frame with a row is drawn, in milliseconds since the page
/// was requested.
const STOPWATCH: &str = "new MutationObserver((_, observer) => {
    if (!document.querySelector('tbody tr')) return;
    observer.disconnect();
    requestAnimationFrame(() => setTimeout(() => { window.firstRowsMs = performance.now(); }));
}).observe(document, {childList: true, subtree: true})";

#[test]
#[ignore = "takes minutes, and needs an optimised program"]
fn with_100_000_jobs_first_rows_come_at_once_and_ten_tabs_cost_little() {
    let Some(browser) = Browser::start() else { return };
    let home = tempfile::tempdir().expect("a directory can be made");
    let servers = Net::draw().found(3, home.path(), |server| server);
    make_jobs(&servers[leader_of(&servers)]);
    let leader = leader_of(&servers);
    let follower = &servers[(leader + 1) % 3];
    let leader = &servers[leader];
    wait_until(DEADLINE, "the follower has all jobs", || {
        (follower.get("/v1").json()["agent"]["jobs"] == *JOBS.to_string()).then_some(())
    });

    let tab = browser.tab();
    tab.resize(1280, false);
    tab.call("Network.setCacheDisabled", json!({"cacheDisabled": true}));
    tab.call("Page.addScriptToEvaluateOnNewDocument", json!({"source": STOPWATCH}));
    let medians = ["#/", "#/jobs", "#/jobs?sort=next", "#/runs"]
        .map(|view| first_rows_ms(&tab, &format!("{}{view}", address(follower))));
    tab.load("about:blank");

    let idle = core_shares([leader, follower]);
    let tabs = TABS.map(|view| open(&browser, follower, view));
    tabs.iter().for_each(|tab| tab.wait("document.querySelector('tbody tr')"));
    let busy = core_shares([leader, follower]);
    for tab in &tabs {
        assert_eq!(tab.eval("document.hidden"), false, "a hidden tab asks for nothing");
    }
    say(&format!("cores of leader and follower: {idle:.4?} idle, {busy:.4?} with ten tabs"));
    say(&format!("load: {}", std::fs::read_to_string("/proc/loadavg").expect("Linux")));
    assert!(medians.iter().all(|&ms| ms < FIRST_ROWS_MAX_MS), "{medians:?}");
    assert!(busy.iter().sum::<f64>() - idle.iter().sum::<f64>() < CORE_SHARE_MAX);
}

#[test]
#[ignore = "takes minutes, and needs an optimised program"]
fn with_50_failing_jobs_on_200_hosts_the_problems_come_at_once() {
    let Some(browser) = Browser::start() else { return };
    let mut fleet = Fleet::new(|server| server);
    let section = |number| format!("[job-{number}]\n{}\ncommand = ls /missing\n", nightly());
    fleet.write_file("all.conf", &String::from_iter((0..JOBS_OF_HOST).map(section)));
    for _ in 0..HOSTS {
        fleet.add_worker(Agent::builder());
    }
    fleet.wait_for_jobs("", HOSTS * JOBS_OF_HOST);
    let leader = fleet.leader();
    for job in fleet.names("") {
        run_to_end(leader, &job);
    }
    fleet.wait_for_jobs("state=failing", HOSTS * JOBS_OF_HOST);

    let tab = browser.tab();
    tab.resize(1280, false);
    tab.call("Network.setCacheDisabled", json!({"cacheDisabled": true}));
    tab.call("Page.addScriptToEvaluateOnNewDocument", json!({"source": STOPWATCH}));
    let follower = fleet.follower();
    let (_, idle) = with_longest_health_ms(leader, || pass(Duration::from_secs(3)));
    let (status, during_status) = with_longest_health_ms(leader, || status_ms(follower));
    let now = address(follower);
    let (rows, during_rows) = with_longest_health_ms(leader, || first_rows_ms(&tab, &now));
    tab.sees("No such file");
    assert_eq!(tab.texts(".problems td[data-label=Hosts]"), ["200 of 200"; JOBS_OF_HOST]);
    say(&format!("longest /health: {idle:.0} ms idle, {during_status:.0} ms during status"));
    say(&format!("longest /health: {during_rows:.0} ms while the page loads"));
    assert!(status.max(rows) < FIRST_ROWS_MAX_MS);
    assert!(during_status.max(during_rows) - idle < HEALTH_DELAY_MAX_MS);
}

/// Runs `bellwether status` several times. Returns the median time.
fn status_ms(agent: &Agent) -> f64 {
    let times = [0.0; LOADS].map(|_| {
        let started = Instant::now();
        let (_, text) = command(agent, "status");
        assert!(text.contains("200 of 200 hosts failing"), "{text}");
        started.elapsed().as_secs_f64() * 1e3
    });
    median_of("status", times)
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

/// Adds the jobs, and lets some fail. None becomes due during the test.
fn make_jobs(agent: &Agent) {
    let hour = (bellwether::sys::clock::now().wall.second().utc().hour + 3) % 24;
    for first in (0..JOBS).step_by(SENT_AT_ONCE) {
        let jobs = (first..first + SENT_AT_ONCE).map(|number| {
            json!({
                "name": format!("job-{number}"), "command": "false", "run_on": "any",
                "schedule": format!("{} {hour} * * *", number % 60), "timezone": "UTC",
                "metadata": {"team": format!("team-{}", number % 40)},
            })
        });
        let jobs = Value::from_iter(jobs);
        let restore = || (agent.unix().post("/v1/restore", &jobs).status == 200).then_some(());
        wait_until(DEADLINE, "the jobs are stored", restore);
    }
    for number in 0..FAILING_JOBS {
        run_to_end(agent, &format!("job-{number}"));
    }
}

/// Loads a page several times without the cache of the browser. Returns the median time.
fn first_rows_ms(tab: &Tab<'_>, url: &str) -> f64 {
    let times = [0.0; LOADS].map(|_| {
        tab.load("about:blank");
        tab.load(url);
        tab.wait("window.firstRowsMs");
        tab.eval("firstRowsMs").as_f64().expect("a number")
    });
    median_of(url, times)
}

/// Prints the spread of some times in milliseconds, and returns their median.
fn median_of(what: &str, mut times: [f64; LOADS]) -> f64 {
    let first = times[0];
    times.sort_by(f64::total_cmp);
    let [least, median, most] = [0, LOADS / 2, LOADS - 1].map(|at| times[at]);
    say(&format!("{what}: first {first:.0} ms, median {median:.0} ms, {least:.0} to {most:.0} ms"));
    median
}

/// The share of a core that each agent uses while it is watched.
fn core_shares(agents: [&Agent; 2]) -> [f64; 2] {
    let before = agents.map(processor_seconds);
    let started = Instant::now();
    wait_until(2 * WATCHED, "the time is over", || (started.elapsed() >= WATCHED).then_some(()));
    let seconds = started.elapsed().as_secs_f64();
    [0, 1].map(|at| (processor_seconds(agents[at]) - before[at]) / seconds)
}

/// The fields utime and stime of proc_pid_stat(5), which count hundredths of a second.
fn processor_seconds(agent: &Agent) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", agent.pid())).expect("it runs");
    let fields = stat.rsplit_once(") ").expect("a name in parentheses").1.split(' ');
    fields.skip(11).take(2).map(|ticks| ticks.parse::<f64>().expect("a number") / 100.0).sum()
}
