//! Measures the dashboard with 100,000 jobs. See "Performance" in docs/dashboard.md.

use super::driver::{Browser, Tab};
use super::{address, open, run_to_end};
use crate::common::{Agent, DEADLINE, Net, leader_of, say, wait_until};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

const JOBS: usize = 100_000;
const SENT_AT_ONCE: usize = 5_000;
const FAILING_JOBS: usize = 30;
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

/// Notes when the first frame with a row or a problem is drawn, in milliseconds since the page
/// was requested.
const STOPWATCH: &str = "new MutationObserver((_, observer) => {
    if (!document.querySelector('tbody tr, .problems li')) return;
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
    tabs.iter().for_each(|tab| tab.wait("document.querySelector('tbody tr, .problems li')"));
    let busy = core_shares([leader, follower]);
    for tab in &tabs {
        assert_eq!(tab.eval("document.hidden"), false, "a hidden tab asks for nothing");
    }
    say(&format!("cores of leader and follower: {idle:.4?} idle, {busy:.4?} with ten tabs"));
    say(&format!("load: {}", std::fs::read_to_string("/proc/loadavg").expect("Linux")));
    assert!(medians.iter().all(|&ms| ms < FIRST_ROWS_MAX_MS), "{medians:?}");
    assert!(busy.iter().sum::<f64>() - idle.iter().sum::<f64>() < CORE_SHARE_MAX);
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
    let mut times = [0.0; LOADS].map(|_| {
        tab.load("about:blank");
        tab.load(url);
        tab.wait("window.firstRowsMs");
        tab.eval("firstRowsMs").as_f64().expect("a number")
    });
    let first = times[0];
    times.sort_by(f64::total_cmp);
    let [least, median, most] = [0, LOADS / 2, LOADS - 1].map(|at| times[at]);
    say(&format!("{url}: first {first:.0} ms, median {median:.0} ms, {least:.0} to {most:.0} ms"));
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
