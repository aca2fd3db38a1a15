//! What the generators do not do: edits, drains, removals, and reruns of a step in the middle.

use serde_json::{Value, json};

use bellwether_base::rng::Rng;
use bellwether_http::Method;

use super::super::fleet::{items, text};
use super::super::machine::SECOND;
use super::super::plan::Fault;
use super::{History, env, started_ms};
use crate::tests::witness::{EDITION, ENDS, IDLE_CODE, LASTS_MIN_MS};

/// What the operator does.
#[derive(Clone, Debug)]
enum Act {
    /// Gives the processes of a job these [`ends`].
    Mend(&'static str, &'static str),
    Post(&'static str),
    /// Stores a job, or applies a list of jobs.
    Store(Value),
    /// Sends this verb about the newest run of a job on the worker with this number, and expects
    /// this status.
    OnRun(&'static str, &'static str, usize, u16),
    Refused(&'static str),
    /// Sends `rerun JOB`, which must start so many due times.
    Rerun(&'static str, usize),
    /// Runs the command with which the remedies of a job begin its chain again.
    Restart(&'static str),
    Remove(&'static str),
    /// The worker with this number is away for so many seconds.
    Away(usize, u64),
    /// It loses its power instead.
    Crash(usize, u64),
}

use Act::{Away, Crash, Mend, OnRun, Post, Refused, Remove, Rerun, Restart, Store};

/// The variables of a process that takes ten seconds, and ends on n4, n5 and n6 as `letters` say.
fn ends(letters: &str, edition: u64) -> Value {
    let mut env = env(0, 10_000);
    env[LASTS_MIN_MS] = "10000".into();
    env[ENDS] = format!("???{letters}").into();
    env[EDITION] = edition.to_string().into();
    env
}

fn job(name: &str, letters: &str, keys: &Value) -> Value {
    let mut job = json!({
        "name": name, "command": "work", "env": ends(letters, 1), "start_deadline": "20s",
        "skip_codes": IDLE_CODE.to_string(),
    });
    job.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
    job
}

/// The job `a`, which is due on all hosts at second 60.
fn first(letters: &str, mut keys: Value) -> Value {
    keys["run_on"] = "all".into();
    if keys["schedule"].is_null() {
        keys["schedule"] = "0 1 0 * * *".into();
    }
    job("a", letters, &keys)
}

fn child(name: &str, parent: &str, letters: &str, (run_on, on): (&str, &str)) -> Value {
    job(name, letters, &json!({"parent_job": parent, "run_on": run_on, "parent_on": on}))
}

const EACH: (&str, &str) = ("parent", "success");
const BARRIER: (&str, &str) = ("any", "success");
const CLEAN_UP: (&str, &str) = ("parent", "always");

/// A process is written as its job, the digit of its host and the tens of its second, such as
/// `a4@6`; with `'` if it has a mended definition. An incident is written as `a4`.
#[track_caller]
fn check(jobs: &[Value], acts: &[(u64, Act)], processes: &str, incidents: &str) -> History {
    let mut history = History::new(3, Rng::new(7));
    history.fleet.pass_seconds(20);
    for job in jobs {
        history.fleet.post("/v1/jobs", job);
    }
    for (second, act) in acts {
        history.fleet.pass_until(1_000 * second);
        let mut status = |method, path: &str| history.fleet.request(method, path, &Value::Null);
        match act {
            Mend(job, letters) => history.edit(job, &json!({"env": ends(letters, 2)})),
            Post(path) => drop(history.fleet.post(path, &Value::Null)),
            Store(jobs) if jobs.is_array() => apply(&mut history, jobs),
            Store(job) => drop(history.fleet.post("/v1/jobs", job)),
            OnRun(verb, job, number, wanted) => {
                let (_, runs) = status(
                    Method::Get,
                    &format!("/v1/executions?job={job}&node=n{number}&state=all"),
                );
                let path = format!("/v1/jobs/{job}/executions/{}/{verb}", text(&runs[0]["id"]));
                let (found, body) = status(Method::Post, &path);
                assert_eq!(found, *wanted, "{path}: {body}");
            }
            Refused(path) => assert_eq!(status(Method::Post, path).0, 409, "{path}"),
            Rerun(job, count) => assert_eq!(history.rerun(job, false), *count, "{acts:?}"),
            Restart(job) => restart(&mut history, job),
            Remove(path) => assert!(status(Method::Delete, path).0 < 300, "{path}"),
            Crash(number, seconds) => {
                history.fleet.world.fault(Fault::Machine(number - 1, seconds * SECOND));
            }
            Away(number, seconds) => {
                history.fleet.world.fault(Fault::Stop(number - 1, seconds * SECOND));
            }
        }
    }
    history.fleet.pass_until(600_000);
    let mut found = Vec::new();
    for it in history.fleet.processes() {
        let mended = if it.edition == 2 { "'" } else { "" };
        let tens = started_ms(it) / 10_000;
        found.push((tens, format!("{}{}{mended}@{tens}", it.job, &it.node[1..])));
    }
    found.sort();
    let found = Vec::from_iter(found.into_iter().map(|(_, process)| process));
    assert_eq!(found.join(" "), processes, "{acts:?}");
    let mut open = Vec::new();
    for incident in history.fleet.open_incidents() {
        let host = text(&incident["node_name"]).trim_start_matches('n');
        open.push(format!("{}{host}", text(&incident["job_name"])));
    }
    open.sort();
    assert_eq!(open.join(" "), incidents, "{acts:?}");
    history
}

fn apply(history: &mut History, jobs: &Value) {
    let sent = history.fleet.now_ms();
    history.fleet.post("/v1/restore?apply", jobs);
    let took = history.fleet.now_ms() - sent;
    assert!(took < 2_000, "a chain has held up a deployment for {took} ms");
}

fn restart(history: &mut History, job: &str) {
    let remedies = history.fleet.get(&format!("/v1/jobs/{job}/rerun"))["undone"]["remedies"].take();
    let words = Vec::from_iter(text(&remedies[0]["command"]).split(' '));
    let paths = match words[1..] {
        ["rerun", "a", "--all", "--at", time] => vec![format!("rerun?all&at={time}")],
        ["rerun", ref ids @ ..] => ids.iter().map(|id| format!("executions/{id}/rerun")).collect(),
        _ => panic!("{remedies}"),
    };
    for path in paths {
        history.fleet.post(&format!("/v1/jobs/a/{path}"), &Value::Null);
    }
}

/// The states of the runs of `job`, in order.
fn states(history: &mut History, job: &str) -> String {
    let runs = history.fleet.get(&format!("/v1/jobs/{job}/executions?state=all"));
    let mut states = Vec::from_iter(items(&runs).iter().map(|run| text(&run["state"])));
    states.sort_unstable();
    states.join(" ")
}

const FIRST_NIGHT: &str = "a4@6 a5@6 a6@6";

#[test]
fn a_step_that_its_parent_has_not_started_is_recorded_and_follows_the_rerun() {
    let jobs = [first("SFS", json!({})), child("b", "a", "", EACH), child("c", "a", "", BARRIER)];
    let healthy = format!("{FIRST_NIGHT} b4@7 b6@7");
    let mut history = check(&jobs, &[(100, Rerun("b", 0)), (100, Rerun("c", 0))], &healthy, "a5");
    assert_eq!(states(&mut history, "b"), "skipped succeeded succeeded");
    assert_eq!(states(&mut history, "c"), "skipped");
    let acts = [(100, Mend("a", "SSS")), (100, Rerun("a", 1))];
    let mut history = check(&jobs[..2], &acts, &format!("{healthy} a5'@10 b5@11"), "");
    let due_times = history.fleet.get("/v1/jobs/b/rerun")["due_times"].take();
    assert_eq!(due_times, json!([]), "the rerun has taken the place of the skip");
}

#[test]
fn the_success_of_one_host_does_not_hide_the_failure_of_a_step_on_another() {
    let jobs = [first("SFS", json!({})), child("b", "a", "FSS", EACH)];
    let acts = [(100, Mend("a", "SSS")), (100, Rerun("a", 1))];
    let after_rerun = format!("{FIRST_NIGHT} b4@7 b6@7 a5'@10 b5@11");
    check(&jobs, &acts, &after_rerun, "b4");
    let acts = [&acts[..], &[(200, Mend("b", "SSS")), (200, Rerun("b", 1))]].concat();
    check(&jobs, &acts, &format!("{after_rerun} b4'@20"), "");
}

#[test]
fn a_host_that_was_away_goes_through_the_chain_after_its_catch_up() {
    let jobs = [first("", json!({})), child("b", "a", "", EACH), child("c", "b", "", CLEAN_UP)];
    let healthy = "a4@6 a6@6 b4@7 b6@7 c4@8 c6@8";
    check(&jobs, &[(50, Away(5, 150))], &format!("{healthy} a5@20 b5@21 c5@22"), "");
    check(&jobs, &[(50, Away(5, 900)), (150, Remove("/v1/members/n5"))], healthy, "");
}

#[test]
fn a_parent_with_nothing_to_do_leaves_no_entry_unless_a_clean_up_is_below() {
    let jobs = [first("III", json!({})), child("b", "a", "", EACH), child("c", "b", "", CLEAN_UP)];
    let mut history = check(&jobs[..2], &[], FIRST_NIGHT, "");
    assert_eq!(states(&mut history, "b"), "");
    check(&jobs, &[], &format!("{FIRST_NIGHT} c4@7 c5@7 c6@7"), "");
}

#[test]
fn a_child_for_some_hosts_ignores_a_rerun_on_the_others() {
    let mut only_n4 = child("b", "a", "", EACH);
    only_n4["tags"] = json!({"node": "n4"});
    let acts = [(100, Mend("a", "SSS")), (100, Rerun("a", 1))];
    check(&[first("SFS", json!({})), only_n4], &acts, &format!("{FIRST_NIGHT} b4@7 a5'@10"), "");
}

#[test]
fn a_clean_up_does_not_run_under_the_copy_that_has_taken_its_parents_place() {
    let keys = json!({"retries": 1, "retry_backoff": "100s"});
    let jobs = [first("SFS", keys), child("c", "a", "", CLEAN_UP)];
    let acts = [(100, Mend("a", "SSS")), (100, Rerun("a", 1))];
    check(&jobs, &acts, &format!("{FIRST_NIGHT} c4@7 c6@7 a5'@10 c5@11"), "");
}

#[test]
fn a_step_is_not_rerun_before_its_parent_has_ended_on_its_host() {
    let jobs = [first("", json!({"start_deadline": "10m"})), child("b", "a", "", EACH)];
    let acts = [
        (50, Away(6, 50)),
        (90, OnRun("kill", "b", 6, 200)),
        (105, OnRun("rerun", "b", 6, 409)),
        (130, OnRun("rerun", "b", 6, 200)),
    ];
    check(&jobs, &acts, "a4@6 a5@6 b4@7 b5@7 a6@10 b6@13", "");
}

#[test]
fn a_chain_that_is_changed_under_way_runs_each_step_once_on_each_host() {
    let jobs = [
        first("", json!({"start_deadline": "10m"})),
        child("b", "a", "", EACH),
        child("c", "b", "", EACH),
    ];
    let below = |name, parent| (100, Store(child(name, parent, "", EACH)));
    let away = (50, Away(6, 70));
    let early = "a4@6 a5@6 b4@7 b5@7 c4@8 c5@8 a6@12";
    let inserted = [away.clone(), below("v", "b"), below("c", "v")];
    check(&jobs, &inserted, &format!("{early} b6@13 v6@14 c6@15"), "");
    let both = Store(json!([child("c", "v", "", EACH), child("v", "b", "", EACH)]));
    check(&jobs, &[away.clone(), (100, both)], &format!("{early} b6@13 v6@14 c6@15"), "");
    let renamed = [away.clone(), below("u", "a"), below("c", "u"), (100, Remove("/v1/jobs/b"))];
    check(&jobs, &renamed, &format!("{early} u6@13 c6@14"), "");
    check(&jobs, &[away.clone(), below("c", "a")], &format!("{early} b6@13 c6@13"), "");
    let swapped = [(85, Store(child("c", "a", "", EACH))), (85, Store(child("b", "c", "", EACH)))];
    check(&jobs, &swapped, &format!("{FIRST_NIGHT} b4@7 b5@7 b6@7 c4@8 c5@8 c6@8"), "");

    let mut report = child("r", "c", "", BARRIER);
    report["tags"] = json!({"node": "n4"});
    let mut jobs = [&jobs[..], &[report]].concat();
    for (acts, rest) in
        [(&inserted[..], "b6@13 v6@14 c6@15 r4@16"), (&renamed, "u6@13 c6@14 r4@15")]
    {
        let history = check(&jobs, acts, &format!("{early} {rest}"), "");
        assert!(!history.fleet.messages().iter().any(|it| it.names("r")), "{acts:?}");
    }
    jobs[2] = child("c", "b", "FSS", EACH);
    let inserted = [away, below("v", "a"), below("b", "v")];
    check(&jobs, &inserted, &format!("{early} v6@13 b6@14 c6@15"), "c4");
}

#[test]
fn a_step_that_its_new_chain_has_passed_follows_its_former_parent_or_is_missed() {
    let report = |parent| {
        let mut report = child("r", parent, "", BARRIER);
        report["tags"] = json!({"node": "n4"});
        report
    };
    let each = |name, parent| child(name, parent, "", EACH);
    let a = first("", json!({"start_deadline": "10m"}));
    let jobs = [a, each("b", "a"), each("c", "b"), report("c")];
    let until_b = format!("{FIRST_NIGHT} b4@7 b5@7 b6@7");
    let until_c = format!("{until_b} c4@8 c5@8 c6@8");
    let whole = format!("{until_c} r4@9");
    let at = |second, job| (second, Store(job));
    let rename_b = [at(75, each("u", "a")), at(75, each("c", "u")), (75, Remove("/v1/jobs/b"))];
    let rename_c = [at(85, each("v", "b")), at(85, report("v")), (85, Remove("/v1/jobs/c"))];
    // The second request comes while the barrier waits for its former parent.
    let applied = [at(82, json!([each("v", "b"), report("v")])), at(83, json!([each("w", "v")]))];
    for acts in [&rename_b[..], &rename_c, &applied, &[at(75, each("c", "a"))]] {
        let history = check(&jobs, acts, &whole, "");
        assert!(history.fleet.messages().is_empty(), "{acts:?}");
    }
    // One host is behind, so that both chains pass there.
    let acts = [(50, Away(6, 70)), at(75, each("c", "a"))];
    let late = "a4@6 a5@6 b4@7 b5@7 c4@8 c5@8 a6@12 b6@13 c6@14 r4@15";
    check(&jobs, &acts, late, "");
    let acts = [&acts[..1], &rename_b].concat();
    check(&jobs, &acts, &late.replace("b6", "u6"), "");
    // The former parent has not begun.
    let history = check(&jobs, &[at(75, report("a"))], &until_c, "r");
    assert!(history.fleet.messages().iter().any(|it| it.event() == "missed" && it.names("r")));
    let acts = [at(75, report("a")), (200, Rerun("r", 1))];
    check(&jobs, &acts, &format!("{until_c} r4@20"), "");
    // A barrier that has had its run does not run again further down.
    let early = [&jobs[..3], &[report("a")]].concat();
    check(&early, &[at(85, report("c"))], &format!("{until_b} r4@7 c4@8 c5@8 c6@8"), "");
}

#[test]
fn a_step_is_missed_if_the_former_parent_that_it_follows_is_called_off() {
    let each = |name, parent| child(name, parent, "", EACH);
    let a = first("", json!({"start_deadline": "10m"}));
    // n6 is five seconds behind, so that `c` waits for `b` there at second 82.
    let behind = (50, Away(6, 15));
    let begun = format!("{FIRST_NIGHT} b4@7 b5@7 b6@7 c4@8 c5@8");
    // On each host, a rerun would have to follow the new parent, which has never run.
    for (run_on, ran, rerun) in [(EACH, " d4@9 d5@9", None), (BARRIER, "", Some("d4@20"))] {
        let last = |parent| {
            let mut job = child("d", parent, "", run_on);
            if run_on == BARRIER {
                job["tags"] = json!({"node": "n4"});
            }
            job
        };
        let jobs = [a.clone(), each("b", "a"), each("c", "b"), last("c")];
        let renamed = [each("u", "a"), each("v", "u"), last("v")].map(|job| (82, Store(job)));
        for end in [Remove("/v1/jobs/c"), OnRun("kill", "c", 6, 200)] {
            let mut acts = [std::slice::from_ref(&behind), &renamed, &[(83, end)]].concat();
            let history = check(&jobs, &acts, &format!("{begun}{ran}"), "d");
            let messages = history.fleet.messages();
            assert!(messages.iter().any(|it| it.event() == "missed" && it.names("d")), "{acts:?}");
            acts.push((200, Rerun("d", rerun.iter().count())));
            match rerun {
                Some(process) => check(&jobs, &acts, &format!("{begun} {process}"), ""),
                None => check(&jobs, &acts, &format!("{begun}{ran}"), "d"),
            };
        }
    }
}

#[test]
fn a_barrier_is_missed_if_the_host_that_has_stopped_it_is_removed() {
    let mut report = child("r", "a", "", BARRIER);
    report["tags"] = json!({"node": "n4"});
    let mut late_report = report.clone();
    late_report["parent_job"] = "b".into();
    let direct = [first("", json!({})), report];
    let after_step = [first("", json!({})), child("b", "a", "", EACH), late_report];
    for (jobs, night) in [(&direct[..], "a4@6 a6@6"), (&after_step, "a4@6 a6@6 b4@7 b6@7")] {
        let acts = [(50, Away(5, 900)), (200, Remove("/v1/members/n5")), (300, Rerun("r", 1))];
        let mut history = check(jobs, &acts[..2], night, "r4");
        assert_eq!(history.fleet.get("/v1/jobs/r?fields=state")["state"], "missed");
        check(jobs, &acts, &format!("{night} r4@30"), "");
    }
}

#[test]
fn a_due_time_in_a_pause_outlasts_a_suspension_in_which_the_job_is_not_due() {
    let [pause, unpause, disable, enable] =
        ["/v1/pause", "/v1/unpause", "/v1/jobs/a/disable", "/v1/jobs/a/enable"].map(Post);
    let apply = |disabled: bool| Store(json!([first("SSS", json!({"disabled": disabled}))]));
    let [apply_off, apply_on] = [true, false].map(apply);
    let deployment =
        [(30, &pause), (70, &disable), (72, &apply_off), (80, &enable), (100, &unpause)];
    let deployment = deployment.map(|(second, act)| (second, act.clone()));
    check(&[first("", json!({}))], &deployment, "a4@10 a5@10 a6@10", "");
    for (acts, wanted) in [
        ([(30, &pause), (70, &apply_off), (80, &apply_on), (100, &unpause)], "a4@10 a5@10 a6@10"),
        ([(30, &pause), (70, &apply_off), (80, &unpause), (100, &apply_on)], "a4@10 a5@10 a6@10"),
        ([(30, &pause), (50, &apply_off), (80, &apply_on), (100, &unpause)], ""),
        ([(30, &pause), (50, &apply_off), (55, &unpause), (100, &apply_on)], ""),
        ([(30, &pause), (70, &disable), (80, &enable), (100, &unpause)], "a4@10 a5@10 a6@10"),
        ([(30, &pause), (70, &disable), (80, &unpause), (100, &enable)], "a4@10 a5@10 a6@10"),
        ([(30, &pause), (50, &disable), (80, &enable), (100, &unpause)], ""),
    ] {
        let acts = acts.map(|(second, act)| (second, act.clone()));
        check(&[first("", json!({}))], &acts, wanted, "");
    }
}

const ROLL: &str = "a4@6 a5@7 a6@8";

fn roll(letters: &str, mut keys: Value) -> [Value; 1] {
    keys["rolling"] = 1.into();
    [first(letters, keys)]
}

#[test]
fn a_roll_stops_at_a_host_that_is_down_and_passes_over_one_that_is_drained() {
    let healthy = roll("", json!({}));
    check(&healthy, &[(50, Away(5, 150))], "a4@6", "a5 a6");
    let acts = [(50, Away(5, 150)), (300, Rerun("a", 1))];
    check(&healthy, &acts, "a4@6 a5@30 a6@31", "");
    check(&healthy, &[(65, Post("/v1/members/n5/drain"))], "a4@6 a6@7", "a5");
    check(&roll("SIS", json!({})), &[], ROLL, "");
}

#[test]
fn a_host_that_is_down_during_its_turn_starts_on_its_return_unless_the_roll_has_stopped() {
    for (letters, wanted) in [("SS", "succeeded succeeded"), ("SF", "failed missed")] {
        let mut history = History::new(2, Rng::new(7));
        history.fleet.pass_seconds(20);
        let keys = json!({"rolling": 2, "schedule": "25 0 0 * * *", "start_deadline": "10m"});
        history.fleet.post("/v1/jobs", &first(letters, keys));
        history.fleet.world.fault(Fault::Stop(3, 20 * SECOND));
        history.fleet.pass_until(55_000);
        assert_eq!(states(&mut history, "a"), wanted);
        let has_started = history.fleet.processes().any(|it| it.node == "n4");
        assert_eq!(has_started, letters == "SS", "{letters}");
    }
}

#[test]
fn a_roll_that_hangs_is_not_excused_by_the_restart_of_a_host_that_waits_for_its_turn() {
    let mut history = History::new(3, Rng::new(7));
    history.fleet.pass_seconds(20);
    history.fleet.post("/v1/jobs", &roll("", json!({}))[0]);
    history.fleet.world.fault(Fault::Stop(5, 5 * SECOND));
    history.fleet.pass_until(65_000);
    history.fleet.world.fault(Fault::Machine(3, 900 * SECOND));
    history.fleet.pass_until(100_000);
    let triage = history.fleet.get("/v1/summary")["triage"].take();
    assert!(items(&triage["open"]).iter().any(|row| row["job_name"] == "a"), "{triage}");
}

#[test]
fn a_roll_resumes_behind_a_lost_host() {
    let acts = [(75, Crash(5, 20)), (200, Rerun("a", 1))];
    check(&roll("", json!({})), &acts, "a4@6 a5@7 a6@20", "a5");
}

#[test]
fn a_roll_that_has_stopped_three_times_is_resumed_once() {
    let broken = roll("SFS", json!({"schedule": "0 1-3 0 * * *"}));
    let acts = [(300, Mend("a", "")), (300, Rerun("a", 1))];
    check(&broken, &acts, "a4@6 a5@7 a5@12 a5@18 a5'@30 a4'@31 a6'@32", "");
}

#[test]
fn a_roll_goes_on_with_the_corrected_command_when_its_job_is_enabled_again() {
    let acts =
        [(65, Post("/v1/jobs/a/disable")), (100, Mend("a", "")), (200, Post("/v1/jobs/a/enable"))];
    let history = check(&roll("", json!({})), &acts, "a4@6 a5'@20 a6'@21", "");
    assert!(history.fleet.messages().is_empty(), "{:?}", history.fleet.messages());
}

#[test]
fn an_open_roll_refuses_another_one() {
    let keys = json!({"schedule": "0,15 1 0 * * *"});
    let history = check(&roll("", keys), &[(72, Refused("/v1/jobs/a/run"))], ROLL, "");
    assert!(history.fleet.messages().is_empty(), "{:?}", history.fleet.messages());
}

#[test]
fn chains_and_rolls_continue_after_a_pause_without_an_alert() {
    let acts = [(65, Post("/v1/pause")), (400, Post("/v1/unpause"))];
    let history = check(&roll("", json!({})), &acts, "a4@6 a5@40 a6@41", "");
    assert!(history.fleet.messages().is_empty(), "{:?}", history.fleet.messages());
    let jobs = [first("", json!({})), child("b", "a", "", EACH)];
    let history = check(&jobs, &acts, &format!("{FIRST_NIGHT} b4@40 b5@40 b6@40"), "");
    assert!(history.fleet.messages().is_empty(), "{:?}", history.fleet.messages());
    let forced = [(30, Post("/v1/pause")), (30, Post("/v1/jobs/a/run?force"))];
    check(&roll("", json!({})), &forced, "a4@3 a5@4 a6@5", "");
}

#[test]
fn a_long_roll_is_not_late() {
    let mut slow = roll("", json!({}));
    slow[0]["env"][LASTS_MIN_MS] = "100000".into();
    slow[0]["env"]["LASTS_MAX_MS"] = "100000".into();
    let history = check(&slow, &[], "a4@6 a5@16 a6@26", "");
    assert!(history.fleet.messages().is_empty(), "{:?}", history.fleet.messages());
}

#[test]
fn a_step_whose_clean_up_has_run_is_repeated_from_the_first_job_on() {
    const ALONE: &str = "/v1/jobs/b/rerun?at=2026-06-01T00:01:10Z";
    let each =
        [first("SSS", json!({})), child("b", "a", "FSF", EACH), child("c", "b", "", CLEAN_UP)];
    let night = format!("{FIRST_NIGHT} b4@7 b5@7 b6@7 c4@8 c5@8 c6@8");
    let acts = [(100, Mend("b", "SSS")), (100, Refused(ALONE)), (100, Restart("b"))];
    check(&each, &acts, &format!("{night} a4@10 a6@11 b4'@11 b6'@12 c4@12 c6@13"), "");
    let acts = [(100, Mend("b", "SSS")), (100, Post("/v1/jobs/b/rerun?force&at=2026-06-01"))];
    check(&each, &acts, &format!("{night} b4'@10 b6'@10 c4@11 c6@11"), "");

    let mut once = each.clone();
    once[1] = child("b", "a", "FFF", BARRIER);
    once[1]["tags"] = json!({"node": "n5"});
    let acts = [(100, Mend("b", "SSS")), (100, Refused(ALONE)), (100, Restart("b"))];
    check(&once, &acts, &format!("{FIRST_NIGHT} b5@7 c5@8 a4@10 a5@10 a6@10 b5'@11 c5@12"), "");
}

#[test]
fn a_roll_is_not_resumed_after_its_clean_up() {
    let mut jobs = [
        first("", json!({"tags": {"node": "n4"}})),
        child("b", "a", "", ("all", "success")),
        child("c", "b", "", ("any", "always")),
    ];
    jobs[1]["rolling"] = 1.into();
    jobs[2]["tags"] = json!({"node": "n4"});
    let acts = [(50, Away(5, 100)), (200, Refused("/v1/jobs/b/rerun?at=2026-06-01"))];
    check(&jobs, &acts, "a4@6 b4@7 c4@10", "b5 b6");
}

#[test]
fn the_clean_up_of_a_roll_that_has_started_nowhere_is_reported_and_follows_the_rerun() {
    let [first] = roll("", json!({}));
    let mut jobs = [first, child("c", "a", "", ("any", "always"))];
    jobs[1]["tags"] = json!({"node": "n6"});
    let history = check(&jobs, &[(50, Away(4, 900))], "", "a4 a5 a6");
    let messages = history.fleet.messages();
    assert!(messages.iter().any(|it| it.event() == "missed" && it.names("c")), "{messages:?}");
    check(&jobs, &[(50, Away(4, 100)), (200, Rerun("a", 1))], "a4@20 a5@21 a6@22 c6@23", "");
}

#[test]
fn a_disabled_step_stops_its_clean_up_visibly_unless_it_has_started() {
    let jobs = [first("", json!({})), child("b", "a", "", EACH), child("c", "b", "", CLEAN_UP)];
    let mut history = check(&jobs, &[(65, Post("/v1/jobs/b/disable"))], FIRST_NIGHT, "");
    assert_eq!(history.fleet.get("/v1/jobs/c?fields=state")["state"], "stopped");
    let night = format!("{FIRST_NIGHT} b4@7 b5@7 b6@7 c4@8 c5@8 c6@8");
    check(&jobs, &[(75, Post("/v1/jobs/b/disable"))], &night, "");
}

#[test]
fn a_clean_up_for_all_hosts_gets_the_worst_result_also_after_a_catch_up() {
    let mut jobs = [first("FSS", json!({})), child("b", "a", "", ("any", "always"))];
    jobs[1]["tags"] = json!({"node": "n5"});
    let history = check(&jobs, &[(50, Away(6, 65))], "a4@6 a5@6 b5@8 a6@11 b5@12", "a4");
    let results = history.fleet.processes().filter_map(|it| it.parent_result.as_deref());
    assert_eq!(Vec::from_iter(results), ["failed", "failed"]);
}
