//! Which `@at` runs although it has passed, and which success deletes an ephemeral job.

use serde_json::{Value, json};

use bellwether_base::exec::order::{LauncherEvent, ListedRun, Process};
use bellwether_base::ident::{BootId, Instance};
use bellwether_cron::civil::format_utc;
use bellwether_http::{Body, Method};
use bellwether_job::Spec;
use bellwether_scheduler::store::{
    DELETED_MAX, Ending, FinalState, Finished, Reason, Record, SnapshotLoader,
};

use crate::testing::{ask, at, every_second, node_after, records_of, sync};
use crate::{Input, Node};

/// A node that was upgraded at second 0.
struct Story {
    node: Node,
    /// The due times of the runs of the job `x`; `manual` for a run without one.
    runs: Vec<String>,
}

impl Story {
    /// Carries out the steps of `script`, which begins at second 100.
    fn of(script: &str) -> Self {
        let idle = Spec { schedule: "@manually".into(), ..every_second() };
        let mut records = records_of(&idle);
        let Record::Node(member) = &mut records[2] else { panic!("a registration") };
        member.schema = 1;
        let mut story = Self { node: node_after(records, 0), runs: Vec::new() };
        let welcome = LauncherEvent::Welcome { instance: Instance(1), table: Vec::new() };
        story.node.handle(Input::Launcher(welcome), story.node.now);
        sync(&mut story.node);
        for step in ["time 100"].into_iter().chain(script.split("; ")) {
            let before = story.node.state().applied();
            story.step(step);
            sync(&mut story.node);
            story.node.handle(Input::Tick, story.node.now);
            sync(&mut story.node);
            story.start_processes();
            let runs = story.node.state().job_named("x").into_iter().flat_map(|it| it.executions());
            for run in runs.filter(|run| run.group > before) {
                let due = run.due.map(|due| (due - at(0).wall.second()).to_string());
                story.runs.push(due.unwrap_or("manual".into()));
            }
        }
        let mut loader = SnapshotLoader::new();
        for chunk in story.node.state().snapshot() {
            loader.chunk(&chunk).unwrap();
        }
        let loaded = loader.finish().unwrap();
        for second in (0..200).map(|second| at(second).wall.second()) {
            let wanted = story.node.state().one_off_result("x", second);
            assert_eq!(loaded.one_off_result("x", second), wanted, "{script}");
        }
        story
    }

    fn step(&mut self, step: &str) {
        let (verb, rest) = step.split_once(' ').unwrap_or((step, ""));
        match verb {
            "time" => self.node.handle(Input::Tick, at(rest.parse().unwrap())),
            "post" => self.send(Method::Post, "/v1/jobs", &job(rest)),
            "runoncreate" => self.send(Method::Post, "/v1/jobs?runoncreate", &job(rest)),
            "restore" => self.send(Method::Post, "/v1/restore", &format!("[{}]", job(rest))),
            "delete" => self.send(Method::Delete, "/v1/jobs/x", ""),
            "pause" | "unpause" => self.send(Method::Post, &format!("/v1/{verb}?{rest}"), ""),
            "succeed" => self.end(FinalState::Succeeded),
            "fail" => self.end(FinalState::Failed),
            "rerun" => {
                let run = self.node.state().job_named("x").unwrap().executions().next().unwrap();
                let path = format!("/v1/jobs/x/executions/{}-n-1/rerun", run.group);
                self.send(Method::Post, &path, "");
            }
            "forget" => {
                for _ in 0..=DELETED_MAX {
                    self.send(Method::Post, "/v1/jobs", &job(r#"999 "name":"y""#));
                    self.send(Method::Delete, "/v1/jobs/y", "");
                }
            }
            _ => self.send(Method::Post, &format!("/v1/jobs/x/{verb}"), ""),
        }
    }

    fn send(&mut self, method: Method, path: &str, body: &str) {
        ask(&mut self.node, method, path, body);
        let mut responses = sync(&mut self.node);
        // A restore takes several turns.
        for _ in 0..5 {
            self.node.handle(Input::Tick, self.node.now);
            responses.extend(sync(&mut self.node));
        }
        assert!(matches!(&responses[..], [only] if only.status < 300), "{path}: {responses:?}");
    }

    /// A move would withdraw a run that has no process.
    fn start_processes(&mut self) {
        for run in Vec::from_iter(self.node.state().open_runs().map(|(run, _)| run)) {
            let running = ListedRun::Running(
                Process { pid: 9, start_ticks: 1, boot: BootId(1) },
                self.node.now.wall,
            );
            self.node.handle(Input::Launcher(LauncherEvent::Run(run, running)), self.node.now);
            sync(&mut self.node);
        }
    }

    /// Ends the oldest open run.
    fn end(&mut self, end: FinalState) {
        let (run, _) = self.node.state().open_runs().next().unwrap();
        let decided = Ending::decided(end, Reason::Killed, self.node.now.wall);
        let ending = Ending { reason: None, ..decided };
        self.node.append(Record::Finished(Finished { run, ending, tail: Vec::new() }), "test");
        self.node.handle(Input::Tick, self.node.now);
    }
}

/// The ephemeral job `x`. The text has the second of its `@at`, and perhaps further keys.
fn job(text: &str) -> String {
    let (second, keys) = text.split_once(' ').unwrap_or((text, ""));
    let time = format_utc(at(second.parse().unwrap()).wall);
    let schedule = format!("@at {time}");
    let mut job = json!({"name": "x", "schedule": schedule, "command": "true", "ephemeral": true});
    let keys: Value = serde_json::from_str(&format!("{{{keys}}}").replace("TIME", &time)).unwrap();
    job.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
    job.to_string()
}

#[test]
fn a_time_that_has_just_passed_runs_once_for_each_name() {
    for (script, wanted) in [
        ("post 100", "100"),
        (r#"post 40 "catchup":"skip""#, "40"),
        ("post 39", "39"),
        (r#"post 39 "start_deadline":"1m""#, ""),
        (r#"post 39 "start_deadline":"2m""#, "39"),
        (r#"post 39 "start_deadline":"1m"; post 39 "start_deadline":"2m""#, ""),
        (r#"post 0 "start_deadline":"2m""#, ""),
        ("post 150; post 95", "95"),
        (r#"post 99; post 99; post 99 "owner":"ann""#, "99"),
        ("post 99; post 98; post 99; post 150; post 98", "99 98"),
        ("post 99; delete; post 99", "99"),
        ("post 101; time 101; succeed; forget; post 101", "101"),
        ("post 101; delete; time 102; post 101", "101"),
        (r#"post 99 "name":"y"; post 99"#, "99"),
        (r#"post 99; post 99 "schedule":"@after TIME <PT1H"; time 105"#, "99"),
        (r#"post 99 "schedule":"@after TIME <PT1H"; time 101; post 99"#, "101"),
        (r#"post 0 "schedule":"* * * * * *"; time 101; post 150; post 101"#, "101"),
        ("runoncreate 100; time 102; post 100; succeed; post 100", "manual"),
        ("restore 100; post 100; time 102", ""),
        (r#"post 100 "disabled":true; enable"#, ""),
        (r#"pause skip; post 99 "ephemeral":false; unpause"#, ""),
        (r#"pause; post 99 "ephemeral":false; unpause"#, "99"),
        // As for any job, a pause holds back no due time before it.
        ("pause; post 99", "99"),
        ("pause; time 105; post 104; time 200", ""),
        ("pause; time 105; post 104; time 200; unpause; time 201", "104"),
        ("post 300; pause; time 105; post 105; post 105; unpause; time 106", "105"),
    ] {
        assert_eq!(Story::of(script).runs.join(" "), wanted, "{script}");
    }
}

#[test]
fn a_callback_for_a_time_before_an_upgrade_is_reported_as_missed() {
    for (second, is_missed) in [(0, true), (1, false)] {
        let mut node = Story::of("time 100").node;
        let job = job(&format!(r#"{second} "start_deadline":"2m""#));
        ask(&mut node, Method::Post, "/v1/jobs", &job);
        let Body::Bytes(body) = sync(&mut node).remove(0).body else { panic!("a body") };
        let body = String::from_utf8_lossy(&body);
        assert_eq!(body.contains("it is reported as missed"), is_missed, "{body}");
        assert_eq!(node.state().open_runs().len(), usize::from(!is_missed), "{second}");
    }
}

#[test]
fn a_success_deletes_an_ephemeral_job_unless_it_has_got_another_time() {
    for (script, is_kept) in [
        ("post 100; succeed", false),
        ("post 100; post 108; succeed", true),
        ("post 100; post 99; succeed", true),
        ("post 100; restore 108; succeed", true),
        (r#"post 100; post 108 "schedule":"@after TIME <PT1H"; succeed"#, true),
        ("post 100; post 108; succeed; time 108; succeed", false),
        ("post 100; post 108; post 100; succeed", false),
        (r#"post 100; post 100 "schedule":"@AT  TIME","owner":"ann"; succeed"#, false),
        (r#"post 100; post 0 "schedule":"@hourly"; succeed"#, false),
        ("post 150; run; succeed", false),
        ("post 150; run; post 160; succeed", true),
        ("post 100; fail; rerun; succeed", false),
        ("post 100; fail; post 150; rerun; succeed", true),
    ] {
        assert_eq!(Story::of(script).node.state().job_named("x").is_some(), is_kept, "{script}");
    }
}
