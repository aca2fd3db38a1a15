//! The course of a simulation, and what its users do.

use bellwether_http::Method;
use bellwether_job::node_files::{NodeFile, NodeFiles};
use serde_json::{Value, json};

use super::super::fleet::{chain_due_of, items, second_of};
use super::super::machine::Machine;
use super::actions::Action;
use super::generator::{ACTIVE_MS, Draft, Event, between, time_text};
use super::generator::{Course, DEFAULT_VALUE, OTHER_VALUES};
use super::owed::GRID_MS;
use super::story::{Concurrency, Schedule, Scope, Version};
use super::time::{moment, span};
use super::trial::{Happening, Trial, Wish};
use crate::Input;
use crate::tests::witness::PARAMETER;

/// How often a user asks for the reruns of a job at the end. Each plan has at most 100.
const ROUNDS_MAX: usize = 3;

impl Trial {
    pub(super) fn create_jobs(&mut self) {
        self.hold_back_node();
        while self.world.leader().is_none() {
            self.pass(100);
        }
        self.pass(3_500);
        for job in 0..self.jobs.len() {
            self.next_edition(job, self.jobs[job].version);
            if self.jobs[job].keys.is_from_file {
                continue;
            }
            if self.swarm.course == Course::Healthy && job + 1 == self.jobs.len() {
                self.agenda.push((4 * GRID_MS, Wish::Create(job)));
            } else {
                assert!(self.wish(Wish::Create(job)), "{:?} is refused", self.jobs[job]);
            }
        }
        self.reload();
    }

    /// Lets the users act and the nodes fail. Faults rarely overlap, so that most have an effect
    /// that the model can tell.
    pub(super) fn live(&mut self) {
        if self.swarm.course == Course::Healthy {
            return self.follow_routine();
        }
        if self.swarm.course == Course::Slow && self.rng.chance(1, 2) {
            self.draw_loss_of_servers();
        }
        let faults: Vec<Event> =
            self.swarm.events.iter().copied().filter(|event| event.is_fault()).collect();
        let actions: Vec<Event> =
            self.swarm.events.iter().copied().filter(|event| !event.is_fault()).collect();
        let mut end = ACTIVE_MS;
        while self.now() < end {
            let wait_ms = between(&mut self.rng, 500, 1_500);
            self.pass(wait_ms);
            self.follow_agenda();
            self.request_other_work();
            if self.swarm.course != Course::Unattended && self.rng.chance(1, 4) {
                self.look_at_states();
            }
            let now = self.now();
            let is_calm = self.nodes.iter().all(|node| !node.shaky.meets(span(now - 6_000, now)));
            if !faults.is_empty() && self.rng.chance(1, if is_calm { 14 } else { 120 }) {
                let fault = self.rng.pick(&faults);
                self.draw_fault(fault);
            } else if !actions.is_empty() && self.rng.chance(1, 6) {
                let action = self.rng.pick(&actions);
                self.draw_action(action);
                end += (self.now() - now - 20_000).max(0);
            }
        }
    }

    /// Ends the faults, the suspensions and then the schedules, and repairs the jobs. Returns when
    /// the schedules were ended.
    pub(super) fn calm_down(&mut self) -> i64 {
        let now = self.now();
        self.note(&Action::End);
        self.world.stop_faults();
        for until in &mut self.sick_until {
            *until = now.min(*until);
        }
        if self.absent_until.take().is_some() {
            self.reload();
        }
        self.pass(4_000);
        // A request without a response may have taken effect after the one that was to undo it.
        for (_, wish) in &self.wishes {
            let undo = match *wish {
                Wish::Disable(job, None) => Wish::Enable(job),
                Wish::Pause(None) => Wish::Unpause,
                Wish::Drain(node, true) => Wish::Drain(node, false),
                _ => continue,
            };
            self.agenda.push((0, undo));
        }
        for _ in 0..60 {
            self.follow_agenda();
            if self.agenda.is_empty() {
                break;
            }
            self.pass(1_000);
        }
        assert!(self.agenda.is_empty(), "the cluster refuses {:?}", self.agenda);
        let ends = self.happenings.iter().filter(|it| !it.event.is_fault()).map(|it| it.when.until);
        self.pass((ends.max().unwrap_or(0) - self.now()).max(0) + 12_000);
        let stopped = self.now();
        self.end_behaviours();
        for job in 0..self.jobs.len() {
            let old = self.jobs[job].version;
            let schedule = Schedule::Never;
            let old = Version { lasts_min_ms: 0, ..old };
            self.next_edition(job, Version { schedule, fails_percent: 0, lasts_max_ms: 20, ..old });
            if !self.jobs[job].keys.is_from_file {
                self.wish(Wish::Edit(job));
            }
        }
        self.reload();
        self.wait_until_idle();
        self.pass(3_000);
        stopped
    }

    /// Does what `rerun --since` does, for each job after its parent.
    pub(super) fn make_up(&mut self) {
        for job in 0..self.jobs.len() {
            for _ in 0..ROUNDS_MAX {
                if self.rerun_lacking(job, usize::MAX) == 0 {
                    break;
                }
                self.wait_until_idle();
            }
        }
    }

    fn draw_action(&mut self, event: Event) {
        let job = self.rng.below(self.jobs.len() as u64) as usize;
        let node = self.rng.below(self.swarm.nodes as u64) as usize;
        let node = self.rng.pick(&[node, self.swarm.home]);
        let now = self.now();
        let most_s = self.rng.pick(&[4, 12, 30]);
        let end = (now / 1_000 + between(&mut self.rng, 2, most_s)) * 1_000;
        let is_root = self.jobs[job].parent.is_none();
        let name = self.jobs[job].name.clone();
        let lasts = |it: &&Happening| it.event == event && it.when.until + 5_000 > now;
        let is_repeated = self.happenings.iter().any(|it| lasts(&it));
        let is_first = !self.happenings.iter().any(|it| it.event.sets_clock());
        match event {
            Event::Rerun => {
                let most = self.rng.pick(&[1, 6]);
                self.act(Action::Rerun { job: name, most });
            }
            Event::Backfill if is_root => self.backfill(job),
            Event::ManualRun => self.run_manually(job),
            Event::Kill => self.draw_kill(),
            Event::Ack => self.act(Action::Ack { job: name }),
            Event::Edit => self.edit(job),
            Event::Recreation if !is_repeated && self.jobs[job].keys.is_from_file => {
                // The model does not know what a wrong clock makes of the time in between.
                if !self.swarm.events.iter().any(|event| event.sets_clock()) {
                    self.act(Action::RemoveFile { until_ms: end + 5_000 });
                }
            }
            Event::Recreation if !is_repeated => self.act(Action::Recreate { job: name }),
            Event::Removal if self.rng.chance(1, 2) => {
                if !self.world.machines[self.swarm.last()].is_gone {
                    let removed_after_ms = between(&mut self.rng, 26_000, 50_000);
                    self.act(Action::Retire { removed_after_ms });
                }
            }
            Event::Rename => self.act(Action::Rename),
            _ if event.sets_clock() && is_first && now > 25_000 => self.draw_clocks(event),
            _ if is_repeated => {}
            Event::Disable | Event::TimedDisable => {
                let is_timed = event == Event::TimedDisable;
                self.act(Action::Disable { job: name, until_ms: end, is_timed });
            }
            Event::Pause | Event::TimedPause => {
                self.act(Action::Pause { until_ms: end, is_timed: event == Event::TimedPause });
            }
            Event::Silence => self.act(Action::Silence { job: name, until_ms: end + 15_000 }),
            Event::Drain => self.act(Action::Drain { node, until_ms: end + 10_000 }),
            _ => {}
        }
    }

    /// Runs with other parameters meet a due time only if they are more frequent than the other
    /// actions.
    fn request_other_work(&mut self) {
        let may_meet =
            |job: &Draft| job.keys.has_params && job.version.concurrency != Concurrency::Allow;
        if let Some(job) = self.jobs.iter().position(may_meet)
            && self.rng.chance(1, 5)
        {
            self.run_manually(job);
        }
        if let Some(job) = self.jobs.iter().position(Draft::is_manual) {
            self.run_manually(job);
            if self.rng.chance(1, 15) {
                let value = self.rng.pick(&OTHER_VALUES).to_owned();
                self.act(Action::NewDefault { job: self.jobs[job].name.clone(), value });
                self.chores.push("new defaults");
            }
        }
    }

    fn run_manually(&mut self, job: usize) {
        let now = self.now();
        // A child could not tell a manual run of its parent from another run in that second.
        let is_near = |it: &Happening| it.event == Event::ManualRun && it.when.from + 2_000 > now;
        let second_of = |it: &Machine| it.clock.read(self.world.t).wall.second().0;
        let is_due = |it: &Machine| second_of(it) * 1_000 % GRID_MS == 0;
        let is_apart = (1_000..3_000).contains(&(now % GRID_MS))
            && !self.world.machines.iter().any(is_due)
            && !self.happenings.iter().any(is_near);
        if self.jobs[job].parent.is_none() && is_apart {
            let value = match self.swarm.course {
                Course::Unattended => OTHER_VALUES[0],
                _ if self.jobs[job].is_manual() && self.rng.chance(1, 4) => DEFAULT_VALUE,
                _ => self.rng.pick(&OTHER_VALUES),
            };
            self.act(Action::Run { job: self.jobs[job].name.clone(), value: value.to_owned() });
        }
    }

    /// Requests something that lasts until `end`, when the user requests `undo`.
    pub(super) fn wish_for(&mut self, event: Event, wish: Wish, end: i64, undo: Option<Wish>) {
        let when = span(self.now(), end);
        let node = if let Wish::Drain(node, _) = wish { Some(node) } else { None };
        self.happenings.push(Happening { event, when, job: wish.job(), node });
        self.wish(wish);
        if let Some(undo) = undo {
            self.agenda.push((end, undo));
        }
    }

    pub(super) fn follow_agenda(&mut self) {
        if self.absent_until.is_some_and(|until| until <= self.now()) {
            self.absent_until = None;
            self.reload();
        }
        for (at, wish) in std::mem::take(&mut self.agenda) {
            if at > self.now() || !self.wish(wish.clone()) {
                self.agenda.push((at, wish));
            } else if let Wish::Remove(node) = wish {
                let when = moment(self.now());
                self.nodes[node].removed = Some(when);
                let when = span(when.from - 30_000, when.until);
                let node = Some(node);
                self.happenings.push(Happening { event: Event::Removal, when, job: None, node });
            }
        }
    }

    /// Returns whether the request has certainly succeeded, or has found nothing to change.
    pub(super) fn wish(&mut self, wish: Wish) -> bool {
        let path = wish.job().map(|job| format!("/v1/jobs/{}", self.name_of(job)));
        let path = path.unwrap_or_default();
        let until = |end: Option<i64>| match end {
            Some(end) => json!({ "until": time_text(end) }).to_string(),
            None => String::new(),
        };
        let member = |node: usize| format!("/v1/members/{}", self.world.machines[node].name);
        let definition = |job: usize| self.jobs[job].definition(&self.jobs).to_string();
        let post = |path: String| (Method::Post, path, String::new());
        let skip = if self.swarm.pauses_skip { "?skip" } else { "" };
        let (method, path, body) = match wish {
            Wish::Create(job) => (Method::Post, "/v1/jobs".to_owned(), definition(job)),
            Wish::Edit(job) => (Method::Patch, path, definition(job)),
            Wish::Delete(_) => (Method::Delete, path, String::new()),
            Wish::Ack(_) => {
                (Method::Post, format!("{path}/ack"), r#"{"reason":"done"}"#.to_owned())
            }
            Wish::Run(job, value) if self.jobs[job].keys.has_params => {
                let body = json!({ "params": { PARAMETER: value } });
                (Method::Post, format!("{path}/run"), body.to_string())
            }
            Wish::Run(..) => post(format!("{path}/run")),
            Wish::Disable(_, end) => (Method::Post, format!("{path}/disable"), until(end)),
            Wish::Enable(_) => post(format!("{path}/enable")),
            Wish::Pause(end) => (Method::Post, format!("/v1/pause{skip}"), until(end)),
            Wish::Unpause => post("/v1/unpause".to_owned()),
            Wish::Silence(_, end) => (Method::Post, format!("{path}/silence"), until(Some(end))),
            Wish::Drain(node, true) => post(format!("{}/drain", member(node))),
            Wish::Drain(node, false) => post(format!("{}/undrain", member(node))),
            Wish::Remove(node) => (Method::Delete, self.member_path(node), String::new()),
            Wish::Rerun { id: Some(ref id), .. } => post(format!("{path}/executions/{id}/rerun")),
            Wish::Rerun { at, scope, .. } => {
                let all = if scope == Scope::All { "&all" } else { "" };
                post(format!("{path}/rerun?at={}{all}", time_text(at)))
            }
            Wish::Kill { ref id, .. } => post(format!("{path}/executions/{id}/kill")),
        };
        let (who, response) = self.request(method, &path, &body);
        let is_gone = matches!(response, Err(Some((404, _))));
        let is_moot = match wish {
            Wish::Enable(_) | Wish::Remove(_) => is_gone,
            Wish::Drain(node, _) => is_gone && self.world.machines[node].is_gone,
            _ => false,
        };
        if let (Wish::Create(_) | Wish::Edit(_), Err(Some((400 | 422, why)))) = (&wish, &response) {
            panic!("{body} is refused: {why}");
        }
        self.wishes.push((who, wish));
        response.is_ok() || is_moot
    }

    /// A node that went before the cluster knew its new name still has the old one.
    fn member_path(&self, node: usize) -> String {
        let member = self.world.watch.oracle.state.member(self.world.machines[node].id);
        format!("/v1/members/{}", member.map_or("none", |member| &member.name))
    }

    fn next_edition(&mut self, job: usize, version: Version) {
        self.jobs[job].version = version;
        self.jobs[job].edition = self.editions.len();
        self.editions.push(version);
    }

    fn edit(&mut self, job: usize) {
        let version = self.swarm.edited(&mut self.rng, &self.jobs[job]);
        self.act(Action::Edit { job: self.jobs[job].name.clone(), version });
    }

    pub(super) fn store(&mut self, job: usize, version: Version) {
        self.next_edition(job, version);
        if self.jobs[job].keys.is_from_file {
            let when = moment(self.now());
            self.happenings.push(Happening {
                event: Event::Edit,
                when,
                job: Some(job),
                node: None,
            });
            self.reload();
        } else {
            self.wish_for(Event::Edit, Wish::Edit(job), self.now(), None);
        }
    }

    pub(super) fn recreate(&mut self, job: usize) {
        let is_parent = self.jobs.iter().any(|other| other.parent == Some(job));
        if is_parent || !self.wish(Wish::Delete(job)) {
            return;
        }
        let when = span(self.now(), self.now() + 5_000);
        let event = Event::Recreation;
        self.happenings.push(Happening { event, when, job: Some(job), node: None });
        self.agenda.push((0, Wish::Create(job)));
        self.follow_agenda();
    }

    pub(super) fn remove_file(&mut self, until: i64) {
        let when = span(self.now(), until);
        let node = Some(self.swarm.home);
        self.happenings.push(Happening { event: Event::Recreation, when, job: None, node });
        self.absent_until = Some(until);
        self.reload();
    }

    /// Gives the node with the files their present content.
    fn reload(&mut self) {
        let mut jobs = Vec::new();
        for job in self.jobs.iter().filter(|job| job.keys.is_from_file) {
            let Value::Object(mut keys) = job.definition(&self.jobs) else { continue };
            keys.retain(|_, value| !value.is_null());
            jobs.push(serde_json::to_vec(&keys).expect("JSON"));
        }
        if jobs.is_empty() {
            return;
        }
        let at = self.swarm.home;
        let machine = &mut self.world.machines[at];
        let number = machine.files.as_ref().map_or(1, |old| old.number + 1);
        let mut files = Vec::new();
        if self.absent_until.is_none() {
            files.push(NodeFile { path: "/d/jobs.conf".into(), jobs });
        }
        let files = Box::new(NodeFiles { number, files, ..NodeFiles::default() });
        machine.files = Some(files.clone());
        if machine.paused_until <= self.world.t {
            self.world.input(at, Input::Files(files));
        }
    }

    pub(super) fn rerun(&mut self, job: usize, most: usize) {
        if self.rerun_lacking(job, most) == 0 && self.jobs[job].parent.is_none() {
            self.rerun_skipped(job);
        }
    }

    /// Reruns the oldest due times that lack a success. Returns how many there were.
    fn rerun_lacking(&mut self, job: usize, most: usize) -> usize {
        let Some(plan) = self.get(&format!("/v1/jobs/{}/rerun", self.name_of(job))) else {
            return 0;
        };
        let offered = items(&plan["due_times"]);
        for due in offered.iter().take(most) {
            let at = time_of(&due["scheduled_for"]).expect("a time");
            // The ID of a lost run would ask for that run too, and not only for what is lacking.
            let id =
                due["execution_id"].as_str().filter(|id| !id.is_empty() && due["state"] != "lost");
            let id = self.jobs[job].parent.and(id).map(str::to_owned);
            let wish = Wish::Rerun { job, at, scope: Scope::Lacking, id };
            self.wish_for(Event::Rerun, wish, self.now(), None);
        }
        offered.len()
    }

    /// Reruns the newest due time that was skipped, unless that may have been for nothing to do.
    fn rerun_skipped(&mut self, job: usize) {
        if self.jobs[job].keys.has_skip_codes {
            return;
        }
        let path = format!("/v1/jobs/{}/executions?state=skipped&_end=1", self.name_of(job));
        let Some(list) = self.get(&path) else { return };
        let newest = items(&list).first().and_then(|line| time_of(&line["scheduled_for"]));
        if let Some(at) = newest.filter(|at| at % GRID_MS == 0) {
            let wish = Wish::Rerun { job, at, scope: Scope::Skipped, id: None };
            self.wish_for(Event::Rerun, wish, self.now(), None);
        }
    }

    fn backfill(&mut self, job: usize) {
        let schedule = self.jobs[job].version.schedule;
        let past = (0..self.now()).step_by(GRID_MS as usize).filter(|&due| schedule.has(due));
        let past: Vec<i64> = past.collect();
        let first = past.len().saturating_sub(between(&mut self.rng, 1, 6) as usize);
        for &at in past[first..].iter().take(between(&mut self.rng, 1, 3) as usize) {
            self.act(Action::Backfill { job: self.jobs[job].name.clone(), due_ms: at });
        }
    }

    fn draw_kill(&mut self) {
        let mut open = self.open_runs();
        if open.is_empty() {
            return;
        }
        let run = open.swap_remove(self.rng.below(open.len() as u64) as usize);
        let job = (0..self.jobs.len()).find(|&job| run["job_name"] == self.name_of(job));
        if let Some(job) = job {
            let node = run["node_name"].as_str().map(str::to_owned);
            let name = self.jobs[job].name.clone();
            self.note(&Action::Kill { job: name, node, due_ms: Some(chain_due_ms(&run)) });
            self.kill(job, &run);
        }
    }

    pub(super) fn open_runs(&mut self) -> Vec<Value> {
        self.get("/v1/busy?output_size_limit=0").map_or(Vec::new(), |open| items(&open).to_vec())
    }

    pub(super) fn kill(&mut self, job: usize, run: &Value) {
        let id = run["id"].as_str().expect("an ID").to_owned();
        let wish = Wish::Kill { job, id, due: chain_due_ms(run) };
        self.wish_for(Event::Kill, wish, self.now(), None);
    }

    fn wait_until_idle(&mut self) {
        let mut idle = 0;
        // Some thirty manual runs and reruns of 100 seconds each may wait for each other.
        for _ in 0..8_000 {
            self.pass(500);
            let open = self.get("/v1/busy?output_size_limit=0&_end=1");
            idle = if open.is_some_and(|open| items(&open).is_empty()) { idle + 1 } else { 0 };
            if idle == 2 {
                return;
            }
        }
        panic!("runs stay open");
    }
}

impl Wish {
    pub(super) fn job(&self) -> Option<usize> {
        match *self {
            Self::Create(job)
            | Self::Edit(job)
            | Self::Delete(job)
            | Self::Run(job, _)
            | Self::Ack(job)
            | Self::Disable(job, _)
            | Self::Enable(job)
            | Self::Silence(job, _)
            | Self::Rerun { job, .. }
            | Self::Kill { job, .. } => Some(job),
            Self::Pause(_) | Self::Unpause | Self::Drain(..) | Self::Remove(_) => None,
        }
    }
}

pub(super) fn chain_due_ms(run: &Value) -> i64 {
    1_000 * chain_due_of(run).expect("a due time")
}

/// The time, in whole seconds. That of a manual run has a fraction.
pub(super) fn time_of(value: &Value) -> Option<i64> {
    Some(1_000 * second_of(value)?)
}
