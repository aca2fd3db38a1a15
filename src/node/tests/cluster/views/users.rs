//! What the users do.

use bellwether_http::Method;
use serde_json::{Value, json};

use super::super::machine::SECOND;
use super::super::plan::Fault;
use super::jobs::{CHILD, JOBS, Job, PINNED, STEADY};
use super::trial::{NODES, SERVERS, Trial, WORKER, items, second_of, text, time_of};

impl Trial {
    pub(super) fn create_jobs(&mut self) {
        let mid = std::mem::take(&mut self.world.plan.mid);
        self.world.pass(5 * SECOND);
        for job in JOBS {
            let definition = job.definition().to_string();
            // Partitions may leave no majority until the faults end.
            if self.try_change(Method::Post, "/v1/jobs", &definition).is_err() {
                self.world.stop_faults();
                self.change(Method::Post, "/v1/jobs", &definition);
            }
        }
        self.world.plan.mid = mid;
    }

    /// Lets a user do something, or nothing.
    pub(super) fn act(&mut self) {
        let job = JOBS[self.rng.below(JOBS.len() as u64) as usize];
        let path = job.path();
        match self.rng.below(40) {
            0..=9 => self.rerun_one(job),
            10 | 11 => {
                self.send(Method::Post, &format!("{path}/run"), "");
            }
            12..=14 if job.name != STEADY => {
                let fails_percent = [0, 30, 100][self.rng.below(3) as usize];
                self.edition += 1;
                let env = job.env(self.edition, fails_percent);
                self.edit(job, &json!({ "env": env }));
            }
            15 => {
                let node = format!("n{}", 1 + self.rng.below(NODES as u64));
                self.edit(Job::named(PINNED), &json!({ "tags": { "node": node } }));
            }
            16 if job.name != CHILD => {
                let schedule = format!("*/{} * * * * *", 5 + 5 * self.rng.below(2));
                self.edit(job, &json!({ "schedule": schedule }));
            }
            17 | 18 => self.suspend(&format!("{path}/disable")),
            19 => self.suspend(&format!("{path}/silence")),
            20 if self.rng.chance(1, 3) => self.suspend("/v1/pause"),
            21 | 22 => self.end_a_run(),
            23 if self.rng.chance(1, 2) => {
                self.send(Method::Delete, &format!("/v1/members/n{}", WORKER + 1), "");
            }
            _ => {}
        }
    }

    fn edit(&mut self, job: Job, keys: &Value) {
        self.count("edits", true);
        self.send(Method::Patch, &job.path(), &keys.to_string());
    }

    fn suspend(&mut self, path: &str) {
        self.count("suspensions", true);
        let seconds = 2 + self.rng.below(10) as i64;
        self.send(Method::Post, path, &format!(r#"{{"for":"{seconds}s"}}"#));
    }

    fn end_a_run(&mut self) {
        let Some(at) = self.world.leader() else { return };
        let Some(open) = self.try_get(at, "/v1/busy?output_size_limit=0") else { return };
        let Some(run) = items(&open).first() else { return };
        let how = if run["reachable"] == false { "forget" } else { "kill" };
        let path =
            format!("/v1/jobs/{}/executions/{}/{how}", text(run, "job_name"), text(run, "id"));
        self.send(Method::Post, &path, "");
    }

    fn rerun_one(&mut self, job: Job) {
        let at = self.rng.below(SERVERS as u64) as usize;
        let asked = self.now();
        let Some(plan) = self.try_get(at, &format!("{}/rerun", job.path())) else { return };
        let offered = self.note_plan(job, &plan, asked);
        if !offered.is_empty() {
            let due = offered[self.rng.below(offered.len() as u64) as usize];
            self.send(Method::Post, &format!("{}/rerun?at={}", job.path(), time_of(due)), "");
        }
    }

    /// Returns the due times in a plan that was requested at `asked`.
    pub(super) fn note_plan(&mut self, job: Job, plan: &Value, asked: i64) -> Vec<i64> {
        let due_times = items(&plan["due_times"]).iter();
        let offered: Vec<i64> = due_times.map(|it| second_of(text(it, "scheduled_for"))).collect();
        self.offered.extend(offered.iter().map(|&due| (job.name, due, asked)));
        offered
    }

    /// Ends the faults and the suspensions. The jobs stay enabled, but are no longer due.
    pub(super) fn calm_down(&mut self) {
        self.world.stop_faults();
        self.world.pass(15 * SECOND);
        self.change(Method::Post, "/v1/unpause", "");
        for job in JOBS {
            self.change(Method::Post, &format!("{}/enable", job.path()), "");
            self.change(Method::Post, &format!("{}/unsilence", job.path()), "");
            if job.name != CHILD {
                self.change(Method::Patch, &job.path(), r#"{"schedule":"@manually"}"#);
            }
        }
        self.wait_until_idle();
    }

    /// Restarts all servers, which then have only their snapshots and journals.
    pub(super) fn restart_all(&mut self) {
        for at in 0..SERVERS {
            self.world.fault(Fault::Agent(at, SECOND));
        }
        self.world.pass(15 * SECOND);
        self.wait_until_idle();
    }

    pub(super) fn wait_until_idle(&mut self) {
        let mut idle = 0;
        for _ in 0..1_000 {
            self.world.pass(SECOND);
            idle = if self.look_at_open_runs() == Some(0) { idle + 1 } else { 0 };
            if idle == 2 {
                return;
            }
        }
        panic!("runs stay open");
    }
}
