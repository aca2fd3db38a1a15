//! One simulation: it lets time pass, sends the requests of the users, and notes the facts.

use std::collections::BTreeMap;

use bellwether_base::ident::RunId;
use bellwether_base::rng::{Rng, mix};
use bellwether_http::Method;
use bellwether_job::NotificationRule;
use serde_json::Value;

use super::super::machine::MS;
use super::super::plan::Plan;
use super::super::script::Script;
use super::super::world::World;
use super::actions::setup;
use super::evidence::Sight;
use super::generator::{Course, Draft, Event, Swarm};
use super::story::{NOTICE_MS, Node, SLACK_MS, Scope, Version};
use super::time::{FOREVER, Periods, Span, Track, moment, span};
use crate::tests::witness::Witness;
use crate::tests::world::BEGIN;

/// How often the nodes are looked at.
const LOOK_MS: i64 = 100;
/// How long after the end of a fault its effects may last.
const SETTLE_MS: i64 = 3_000;
/// How long a user waits for a response.
const PATIENCE_MS: i64 = 1_500;

pub(super) struct Trial {
    pub(super) world: World,
    pub(super) rng: Rng,
    pub(super) swarm: Swarm,
    pub(super) jobs: Vec<Draft>,
    /// What the generator has done so far.
    pub(super) script: Script,
    /// Each version that a user has tried to store, by edition.
    pub(super) editions: Vec<Version>,
    /// The requests that were sent, by their name. Some have no effect.
    pub(super) wishes: Vec<(String, Wish)>,
    /// What users will try from some time on, until it works.
    pub(super) agenda: Vec<(i64, Wish)>,
    /// When the file is put back, while it is absent.
    pub(super) absent_until: Option<i64>,
    pub(super) happenings: Vec<Happening>,
    /// What has happened in the simulations with slow jobs, for the counts.
    pub(super) chores: Vec<&'static str>,
    /// What users have seen of each job.
    pub(super) sights: Vec<(usize, Sight)>,
    pub(super) nodes: Vec<Node>,
    /// Until when each agent has a fault that a look at its machine does not show.
    pub(super) sick_until: Vec<i64>,
    /// Until when each disk is full, and the network loses messages.
    pub(super) full_until: Vec<Option<i64>>,
    pub(super) lossy_until: i64,
    pub(super) stops: Vec<(usize, i64)>,
    pub(super) power_losses: Vec<(usize, i64)>,
    pub(super) leaderless: Periods,
    pub(super) stalled: Periods,
    pub(super) shaky: Periods,
    /// By how much all clocks are wrong now, and when they were.
    pub(super) clock_error_ms: i64,
    pub(super) wrong_clocks: Vec<(Span, i64)>,
    /// For each record, by when it was committed, and the error of the clocks then.
    pub(super) commits: Vec<(i64, i64)>,
    /// Each process with its node, on a clock that is right.
    pub(super) witnesses: BTreeMap<RunId, (usize, Witness)>,
    /// The starts of each agent, and the leaderships, until the last look.
    lives: Vec<u64>,
    leaderships: u64,
}

/// A change that a user requests.
#[derive(Clone, Debug)]
pub(super) enum Wish {
    Create(usize),
    Edit(usize),
    Delete(usize),
    /// A manual run, with the value for a job that has the parameter.
    Run(usize, &'static str),
    Ack(usize),
    /// A suspension or a silence, with its end.
    Disable(usize, Option<i64>),
    Enable(usize),
    Pause(Option<i64>),
    Unpause,
    Silence(usize, i64),
    Drain(usize, bool),
    Remove(usize),
    Rerun {
        job: usize,
        at: i64,
        scope: Scope,
        /// A run of that due time, because the fires of a child may share a second.
        id: Option<String>,
    },
    Kill {
        job: usize,
        id: String,
        due: i64,
    },
}

/// An event, and the job or the node to which it is limited.
#[derive(Clone, Copy, Debug)]
pub(super) struct Happening {
    pub(super) event: Event,
    pub(super) when: Span,
    pub(super) job: Option<usize>,
    pub(super) node: Option<usize>,
}

impl Trial {
    pub(super) fn new(seed: u64) -> Self {
        Self::of(seed, Course::of(seed))
    }

    pub(super) fn of(seed: u64, course: Course) -> Self {
        let mut rng = Rng::new(mix(seed ^ 0x1ed6e2));
        let swarm = Swarm::drawn(&mut rng, course);
        let jobs = swarm.jobs(&mut rng);
        Self::with(swarm, jobs, rng)
    }

    pub(super) fn with(swarm: Swarm, jobs: Vec<Draft>, mut rng: Rng) -> Self {
        let plan = Plan { steps: swarm.events.iter().any(|it| it.sets_clock()), ..Plan::calm(0) };
        let mut world = World::of(swarm.crew(), plan, Rng::new(rng.next_u64())).without_clients();
        let rule = NotificationRule { command: "tell".into(), ..NotificationRule::default() };
        world.notifications.rules = vec![rule];
        world.clients.keeps_bodies = true;
        world.watch.corrects = world.watch.steps;
        for machine in &mut world.machines {
            machine.running_max = 100;
        }
        let node = |_| Node {
            down: Periods::default(),
            shaky: Periods::default(),
            closed: Periods::default(),
            starts: Periods::default(),
            drained: Track::new(false),
            joined: moment(-FOREVER),
            removed: None,
        };
        Self {
            world,
            rng,
            script: setup(&swarm, &jobs),
            jobs,
            editions: Vec::new(),
            wishes: Vec::new(),
            agenda: Vec::new(),
            absent_until: None,
            happenings: Vec::new(),
            chores: Vec::new(),
            sights: Vec::new(),
            nodes: (0..swarm.nodes).map(node).collect(),
            sick_until: vec![0; swarm.nodes],
            full_until: vec![None; swarm.nodes],
            lossy_until: 0,
            stops: Vec::new(),
            power_losses: Vec::new(),
            leaderless: Periods::default(),
            stalled: Periods::default(),
            shaky: Periods::default(),
            clock_error_ms: 0,
            wrong_clocks: Vec::new(),
            commits: Vec::new(),
            witnesses: BTreeMap::new(),
            lives: vec![0; swarm.nodes],
            leaderships: 0,
            swarm,
        }
    }

    pub(super) fn now(&self) -> i64 {
        (self.world.t / MS) as i64
    }

    pub(super) fn pass(&mut self, ms: i64) {
        let end = self.now() + ms;
        while self.now() < end {
            self.world.pass((end - self.now()).min(LOOK_MS) as u64 * MS);
            self.repair();
            self.look();
        }
    }

    /// The name under which the cluster knows a job.
    pub(super) fn name_of(&self, job: usize) -> String {
        let Draft { name, keys, .. } = &self.jobs[job];
        if keys.is_from_file {
            format!("{name}.{}", self.world.machines[self.swarm.home].name)
        } else {
            name.clone()
        }
    }

    /// Sends a request to the leader. Returns its name, and the body if it has succeeded soon.
    pub(super) fn request(&mut self, method: Method, path: &str, body: &str) -> (String, Response) {
        let Some(at) = self.world.leader() else { return (String::new(), Err(None)) };
        let who = match method {
            Method::Get => self.world.intent(at, (method, path), ""),
            _ => self.world.operate_with(at, (method, path.to_owned()), body.to_owned()),
        };
        let end = self.now() + PATIENCE_MS;
        while !self.world.uploads.complete.contains_key(&who) && self.now() < end {
            self.pass(10);
        }
        let response = match (self.world.wishes.get(&who), self.world.uploads.complete.remove(&who))
        {
            (Some(200..300), body) => Ok(body.unwrap_or_default()),
            (Some(&status), body) => Err(Some((status, body.unwrap_or_default()))),
            (None, _) => Err(None),
        };
        (who, response)
    }

    pub(super) fn get(&mut self, path: &str) -> Option<Value> {
        let text = self.request(Method::Get, path, "").1.ok()?;
        serde_json::from_str(&text).ok()
    }

    /// Copies what the processes have done since the clocks were last set.
    pub(super) fn collect_witnesses(&mut self) {
        let error_ms = BEGIN + self.clock_error_ms;
        for (node, machine) in self.world.machines.iter().enumerate() {
            for (&run, witness) in &machine.launcher.witnesses {
                let (_, copy) = self.witnesses.entry(run).or_insert_with(|| {
                    let mut copy = witness.clone();
                    copy.started.0 -= error_ms;
                    copy.ended = None;
                    (node, copy)
                });
                if copy.ended.is_none()
                    && let Some((mut at, end)) = witness.ended
                {
                    at.0 -= error_ms;
                    copy.ended = Some((at, end));
                }
            }
        }
    }

    /// A new leader believes the recorded condition of a disk until its node could have reported.
    fn note_stale_conditions(&mut self) {
        let now = self.now();
        for full in self.happenings.iter().filter(|it| it.event == Event::FullDisk) {
            if let Some(node) = full.node
                && self.shaky.around(span(full.when.until.min(now), now)).is_some()
            {
                self.nodes[node].shaky.add(span(now, now + NOTICE_MS + SETTLE_MS));
            }
        }
    }

    /// Notes which nodes work, and whether the cluster does.
    pub(super) fn look(&mut self) {
        if self.leaderships != self.world.watch.leaderships {
            self.note_stale_conditions();
        }
        let now = self.now();
        let t = self.world.t;
        let world = &self.world;
        self.commits.resize(world.watch.committed.len(), (now, self.clock_error_ms));
        let leader = world.leader();
        let recently = span(now - LOOK_MS - SLACK_MS, now + SETTLE_MS);
        let last = span(now - LOOK_MS, now);
        let mut sick_voters = 0;
        let mut is_shaky = std::mem::replace(&mut self.leaderships, world.watch.leaderships)
            != world.watch.leaderships;
        for (at, machine) in world.machines.iter().enumerate() {
            if self.nodes[at].removed.is_some() {
                continue;
            }
            let is_cut = leader.is_some_and(|leader| {
                world.net.is_cut((leader, at), t) && world.net.is_cut((at, leader), t)
            });
            let is_silent = machine.node.is_none() || machine.paused_until > t || is_cut;
            let is_down = is_silent || machine.launcher.instance().is_none();
            let has_restarted =
                std::mem::replace(&mut self.lives[at], machine.life) != machine.life;
            let is_sick = is_silent || has_restarted || self.sick_until[at] >= now;
            let node = &mut self.nodes[at];
            let lacks_one = machine.node.is_some() != machine.launcher.instance().is_some();
            let is_new = !node.shaky.meets(last)
                && self.happenings.last().is_none_or(|it| it.event != Event::Stop);
            if lacks_one
                && !is_cut
                && machine.paused_until <= t
                && (is_new || node.closed.meets(last))
            {
                node.closed.extend_to(last);
            }
            if has_restarted {
                node.starts.add(last);
            }
            if is_down {
                node.down.extend_to(last);
            }
            if is_down || is_sick {
                node.shaky.add(recently);
            }
            sick_voters += usize::from(is_sick && at < self.swarm.voters);
            is_shaky |= is_sick && leader == Some(at);
        }
        if leader.is_none_or(|leader| world.machines[leader].paused_until > t) {
            self.leaderless.extend_to(last);
            if leader.is_some() {
                self.stalled.extend_to(last);
            }
            is_shaky = true;
        }
        if is_shaky || 2 * sick_voters > self.swarm.voters || self.clock_error_ms != 0 {
            self.shaky.add(recently);
        }
    }
}

/// The body of a success, or else the status and the body if there was a response.
pub(super) type Response = Result<String, Option<(u16, String)>>;
