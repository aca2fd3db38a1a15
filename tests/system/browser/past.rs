//! Looking back: dropped runs, the lanes of the timeline, the plot of a job, and backfills.

use std::time::Duration;

use serde_json::{Value, json};

use super::access::inspect;
use super::driver::{Browser, Tab};
use super::{add_job, address, open, run_to_end};
use crate::common::{Agent, pass};

/// Takes pictures of the element `selector`, and checks the page.
#[track_caller]
fn look_at(tab: &Tab<'_>, selector: &str, name: &str) {
    for width in [390, 1280] {
        tab.resize(width, false);
        tab.eval(&format!(
            "document.querySelector('{selector}').scrollIntoView({{block: 'center'}})"
        ));
        tab.shoot(&format!("{name}-light-{width}"));
    }
    inspect(tab, name);
    assert_eq!(tab.complaints(), Vec::<Value>::new());
}

/// Adds a job that fails once, and then succeeds `successes` times. Returns the failed run.
fn fail_once(agent: &Agent, name: &str, keep: u64, successes: usize) -> String {
    add_job(agent, name, json!({"command": "false", "keep": keep}));
    let failure = run_to_end(agent, name);
    agent.patch(&format!("/v1/jobs/{name}"), json!({"command": "true"})).expect(201);
    for _ in 0..successes {
        run_to_end(agent, name);
    }
    failure
}

#[test]
fn a_list_of_failures_points_out_those_that_are_no_longer_kept() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let failure = fail_once(&agent, "export", 2, 2);
    fail_once(&agent, "sync", 100, 2);
    let tab = open(&browser, &agent, "#/runs");
    tab.click("main", "Failed");
    tab.sees("Some runs are no longer kept.");
    assert_eq!(tab.texts(".banner .name"), ["export"]);
    look_at(&tab, "main .banner", "dropped");
    tab.click("main .banner", "Show the run");
    tab.wait(&format!("location.hash === '{failure}'"));
    tab.sees("xited with status 1");

    let is_read = "performance.getEntriesByType('resource')
        .some(({name}) => name.includes('/incidents?state='))";
    for (filter, is_pointed_out) in [
        ("failed&job=export&since=1h", true),
        ("failed&job=sync", false),
        ("failed&node=other", false),
        ("failed&since=2999-01-01", false),
        ("missed,skipped", false),
    ] {
        tab.eval("performance.clearResourceTimings()");
        tab.go(&format!("#/runs?state={filter}"), "Filter");
        tab.wait(is_read);
        // The page draws 30 ms after a response.
        pass(Duration::from_millis(200));
        if is_pointed_out {
            tab.sees("no longer kept");
        }
        assert_eq!(tab.text().contains("no longer kept"), is_pointed_out, "{filter}");
    }
}

#[test]
fn the_timeline_prefers_failed_and_long_runs_and_has_no_empty_lane() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    for name in ["a-idle", "b-idle"] {
        add_job(&agent, name, json!({"command": "true"}));
    }
    let tab = open(&browser, &agent, "");
    tab.sees("No runs or due times to show in this period.");
    for number in 10..24 {
        let name = format!("job-{number}");
        let job = json!({"name": name, "schedule": "@every 4h", "command": "true"});
        agent.post("/v1/jobs", job).expect(201);
    }
    add_job(&agent, "x-long", json!({"command": "sleep 1"}));
    run_to_end(&agent, "x-long");
    fail_once(&agent, "y-healed", 100, 1);
    tab.sees("15 of 18 jobs, failures first, then long runs");
    assert_eq!(tab.texts(".lane-name")[..3], ["y-healed", "x-long", "job-10"]);
    tab.click("main", "More lanes");
    tab.sees("16 of 18 jobs, failures first; the rest are empty");
    assert_eq!(tab.texts(".lane-name").len(), 16);
    assert_eq!(tab.texts(".timeline + .card-foot button"), ["Fewer lanes"]);
    look_at(&tab, ".timeline", "lanes");
}

#[test]
fn the_plot_of_a_job_reaches_back_beyond_100_due_times() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let failure = fail_once(&agent, "often", 1_000, 124);
    let tab = open(&browser, &agent, "#/jobs/often");
    tab.sees("124 of 125 due times succeeded");
    run_to_end(&agent, "often");
    tab.sees("125 of 126 due times succeeded");
    tab.click_on("document.querySelector('.plot .broken .sign')");
    tab.wait(&format!("location.hash === '{failure}'"));
}

/// Gives each job 10,000 hourly due times, whose runs grow from one minute to two. One has failed
/// at once, between two misses, and one has hung for five hours.
const LONG_HISTORY: &str = "{
    const newest = Math.floor(Date.now() / 3600e3) * 3600e3;
    const all = Array.from({length: 10000}, (_, age) => ({
        scheduled_for: new Date(newest - age * 3600e3).toISOString().replace('.000', ''),
        outcome: 'succeeded', count: 1, attempt: 1, reruns: 0, execution_id: `${20000 - age}-n1-1`,
        duration_ms: 115000 - 6 * age + age * age % 9973,
    }));
    Object.assign(all[9000], {outcome: 'failed', duration_ms: 5});
    for (const age of [8900, 9001]) Object.assign(all[age], {outcome: 'missed', duration_ms: null});
    all[3000].duration_ms = 5 * 3600e3;
    const original = fetch;
    window.pagesRead = 0;
    window.fetch = async (url, options) => {
        if (!url.includes('/outcomes')) return original(url, options);
        const query = new URL(url, location).searchParams;
        const [start, end] = [query.get('_start'), query.get('_end')].map(Number);
        const headers = end >= all.length ? {'X-Total-Count': all.length} : {};
        window.pagesRead += 1;
        return Response.json(all.slice(start, end), {headers});
    };
}";

#[test]
fn the_plot_of_10000_due_times_shows_one_failure_and_a_slow_trend() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    add_job(&agent, "hourly", json!({"command": "true"}));
    let tab = browser.tab();
    tab.call("Page.addScriptToEvaluateOnNewDocument", json!({"source": LONG_HISTORY}));
    tab.resize(390, false);
    tab.load(&format!("{}#/jobs/hourly", address(&agent)));
    tab.sees("9,997 of 10,000 due times succeeded");
    tab.sees("longest 5 h");
    run_to_end(&agent, "hourly");
    tab.sees("Last outcome: succeeded");
    let heights = "[...document.querySelectorAll('.plot .fine rect:not([opacity])')]
        .map((bar) => bar.getBBox().height)";
    for check in [
        // A new run makes the page read only the newest due times again.
        "pagesRead > 11 && pagesRead < 21",
        "document.querySelectorAll('.plot *').length < 600",
        "document.querySelectorAll('.plot .broken').length === 1",
        "document.querySelector('.plot .column:last-of-type').matches('.broken')",
        "document.querySelector('.plot .broken rect').getBoundingClientRect().width > 1.5",
        &format!("{heights}.at(-1) - {heights}[0] > 10"),
    ] {
        assert_eq!(tab.eval(check), true, "{check}");
    }
    look_at(&tab, ".plot", "long-plot");
    tab.click_on("document.querySelector('.plot .broken .sign')");
    tab.wait("location.hash.endsWith('/runs/11000-n1-1')");
}

#[test]
fn backfilled_runs_show_their_due_times() {
    let Some(browser) = Browser::start() else { return };
    let agent = Agent::start();
    let job =
        json!({"name": "report", "schedule": "0 3 1 1 *", "timezone": "UTC", "command": "true"});
    agent.post("/v1/jobs", job).expect(201);
    run_to_end(&agent, "report");
    for year in [2020, 2021] {
        let rerun = format!("/v1/jobs/report/rerun?all&at={year}-01-01T03:00:00Z&wait=20s");
        agent.post(&rerun, "").expect(200);
    }
    let tab = browser.tab();
    tab.call("Emulation.setTimezoneOverride", json!({"timezoneId": "UTC"}));
    tab.load(&address(&agent));
    for view in ["#/jobs/report", "#/runs"] {
        tab.sees("report");
        tab.go(view, "rerun");
        let wanted = ["due 1 Jan 2021, 03:00", "due 1 Jan 2020, 03:00"];
        assert_eq!(tab.texts("td[data-label=Started] .below"), wanted, "{view}");
    }
    look_at(&tab, "main table", "backfill");
}
