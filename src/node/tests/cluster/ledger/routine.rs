//! The simulations with runs of minutes: the routine of a healthy team, and slow jobs in trouble.

use bellwether_base::rng::Rng;

use super::super::machine::{MS, NEVER, SECOND};
use super::super::plan::Fault;
use super::actions::Action;
use super::generator::{Course, Draft, Event, Swarm, between};
use super::owed::GRID_MS;
use super::story::{Concurrency, RunOn, Schedule, Version};
use super::time::{FOREVER, moment, span};
use super::trial::{Trial, Wish};

/// The default `start_deadline`. With it, a job without a history is overdue after two minutes.
const DEADLINE_MS: i64 = 60_000;
const SLOW_MS: i64 = 125_000;
/// Until when slow runs are set up, and by when the first of them have ended.
const SETUP_MS: i64 = 40_000;
const ROUTINE_MS: i64 = 185_000;

impl Swarm {
    /// Makes `job` one that never fails. It is quick, slow from the start, or has `warn_after`.
    pub(super) fn make_healthy(rng: &mut Rng, job: &mut Draft) {
        let Draft { keys, version, .. } = job;
        keys.deadline_ms = DEADLINE_MS;
        version.fails_percent = 0;
        version.lasts_max_ms = 300;
        if job.parent.is_some() {
            return;
        }
        version.concurrency = rng.pick(&[Concurrency::Allow, Concurrency::Forbid]);
        version.schedule = Schedule::Every(rng.pick(&[10_000, 30_000]));
        match rng.below(3) {
            0 => {}
            1 => keys.warn_after_ms = Some(10 * SLOW_MS),
            _ => {
                let once = [Schedule::Daily(SETUP_MS), Schedule::At(SETUP_MS)];
                version.schedule = rng.pick(&[once[0], once[1], Schedule::Every(30_000)]);
                *version = slowed(*version);
            }
        }
    }

    /// Makes `job` one whose success can be overdue without a miss.
    pub(super) fn make_slow(rng: &mut Rng, job: &mut Draft) {
        let Draft { keys, version, .. } = job;
        if job.parent.is_some() {
            return;
        }
        keys.warn_after_ms = rng.pick(&[None, None, Some(40_000), Some(80_000)]);
        version.lasts_min_ms = rng.pick(&[1_000, 15_000, 15_000, 95_000]);
        version.lasts_max_ms = version.lasts_min_ms + 5_000;
        version.fails_percent = rng.pick(&[0, 0, 100]);
        version.schedule = Schedule::Daily(GRID_MS * between(rng, 2, 4));
        if rng.chance(1, 4) {
            version.schedule = Schedule::Every(30_000);
            version.concurrency = rng.pick(&[Concurrency::Replace, Concurrency::Forbid]);
        }
    }
}

fn slowed(version: Version) -> Version {
    Version { lasts_min_ms: SLOW_MS, lasts_max_ms: SLOW_MS + 10_000, ..version }
}

impl Trial {
    /// Whether the last node is one that a healthy team adds and removes.
    fn is_scaled(&self) -> bool {
        self.swarm.course == Course::Healthy && self.swarm.last() >= self.swarm.voters.max(2)
    }

    pub(super) fn hold_back_node(&mut self) {
        if self.is_scaled() {
            self.world.machines[self.swarm.last()].agent_at = NEVER;
            self.nodes[self.swarm.last()].joined = moment(FOREVER);
        }
    }

    /// Does one thing after each due time, so that it is over before the next.
    pub(super) fn follow_routine(&mut self) {
        while self.now() < ROUTINE_MS {
            self.pass(2 * GRID_MS - self.now() % (2 * GRID_MS) + 1_500);
            self.follow_agenda();
            let node = self.rng.below(self.swarm.nodes as u64) as usize;
            let is_up = self.world.machines[node].node.is_some();
            match self.rng.below(5) {
                _ if (SETUP_MS - 2 * GRID_MS..SETUP_MS).contains(&self.now()) => self.deploy(),
                0 if self.now() > SETUP_MS => self.deploy(),
                1 if is_up => {
                    self.act(Action::Restart { node });
                    self.chores.push("restarts");
                }
                2 if node < self.swarm.voters && self.world.leader() != Some(node) => {
                    self.act(Action::HandOver { node });
                    self.chores.push("handovers");
                }
                3 | 4 if self.is_scaled() => self.act(Action::Scale),
                _ => {}
            }
        }
        self.pass(GRID_MS);
    }

    /// Stores each job again. Those with `warn_after` become slow at first. Later, jobs become
    /// quick unless that would make an overtaken run long.
    fn deploy(&mut self) {
        for job in 0..self.jobs.len() {
            let Draft { keys, mut version, .. } = self.jobs[job];
            // `forbid` does not hold back the first run of a new node.
            let may_be_overtaken = version.concurrency != Concurrency::Forbid
                || self.is_scaled() && keys.run_on == RunOn::All;
            if keys.warn_after_ms.is_some() && self.now() < SETUP_MS {
                version = slowed(version);
            } else if self.now() > SETUP_MS && (keys.warn_after_ms.is_some() || !may_be_overtaken) {
                version = Version { lasts_min_ms: 0, lasts_max_ms: 300, ..version };
            }
            self.act(Action::Edit { job: self.jobs[job].name.clone(), version });
        }
        self.chores.push("deployments");
    }

    /// The last node joins, or leaves while it is idle. A drain of over a minute may be reported.
    pub(super) fn scale(&mut self) {
        let at = self.swarm.last();
        let now = self.now();
        let is_idle = !self.world.machines[at].launcher.has_processes();
        if self.nodes[at].joined.from == FOREVER {
            self.world.machines[at].agent_at = self.world.t;
            self.nodes[at].joined = span(now, now + GRID_MS);
            self.chores.push("new nodes");
        } else if is_idle && !self.world.machines[at].is_gone {
            self.wish(Wish::Drain(at, true));
            self.world.fault(Fault::Stop(at, 1_000 * SECOND));
            self.pass(2_000);
            self.world.machines[at].is_gone = true;
            self.agenda.push((now, Wish::Remove(at)));
            self.chores.push("removed nodes");
        }
    }

    /// All servers are away until the runs that the workers have begun would be overdue.
    pub(super) fn draw_loss_of_servers(&mut self) {
        self.pass(4 * GRID_MS + 2_000 - self.now());
        let ms = between(&mut self.rng, 70_000, 85_000);
        self.act(Action::LoseServers { ms });
    }

    pub(super) fn lose_servers(&mut self, ms: i64) {
        for at in 0..self.swarm.voters {
            self.world.fault(Fault::Agent(at, ms as u64 * MS));
        }
        self.look();
        self.pass(ms);
        self.chores.push("long absences of the leader");
    }
}

/// What may happen to slow jobs.
pub(super) const OF_SLOW_JOBS: [Event; 6] =
    [Event::Ack, Event::Kill, Event::Rerun, Event::Crash, Event::Partition, Event::Failover];
