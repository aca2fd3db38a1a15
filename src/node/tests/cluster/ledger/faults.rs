//! What fails in a simulation, and how its clocks go wrong.

use super::super::machine::{MS, SECOND};
use super::super::network::Weather;
use super::super::plan::Fault;
use super::actions::Action;
use super::generator::{Event, between};
use super::owed::GRID_MS;
use super::time::span;
use super::trial::{Happening, Trial, Wish};
use crate::tests::world::BEGIN;
use crate::{DiskSpace, Input};

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const YEAR_MS: i64 = 365 * 24 * HOUR_MS;
/// A node believes even an absurd clock after this time.
const BELIEF_MS: i64 = 135_000;

impl Event {
    pub(super) fn sets_clock(self) -> bool {
        matches!(self, Self::ClockBack | Self::ClockAhead | Self::BootInThePast)
    }

    pub(super) fn is_fault(self) -> bool {
        self >= Self::Crash
    }
}

impl Trial {
    /// Draws the node and the duration of a fault.
    pub(super) fn draw_fault(&mut self, event: Event) {
        let count = self.swarm.nodes;
        let any = self.rng.below(count as u64) as usize;
        let mut at = self.rng.pick(&[any, any, self.swarm.home, self.swarm.last()]);
        let most_ms = self.rng.pick(&[4_000, 25_000, 45_000, 45_000, 80_000]);
        let mut ms = between(&mut self.rng, most_ms / 3, most_ms);
        match event {
            Event::Failover => at = self.world.leader().unwrap_or(at),
            Event::Partition if self.swarm.voters == 1 => at = at.max(1),
            Event::SlowDisk | Event::BrokenLink | Event::LossyNetwork => ms = ms.min(6_000),
            _ => {}
        }
        if self.world.machines[at].is_gone {
            return;
        }
        let has_two_forms =
            event == Event::SlowDisk || event == Event::BrokenLink && at >= self.swarm.voters;
        let is_mild = has_two_forms && self.rng.chance(1, 2);
        self.act(Action::Fail { event, node: at, ms, other: any, is_mild });
    }

    /// Lets a node, the network or the whole cluster fail for some time.
    pub(super) fn fail(&mut self, event: Event, at: usize, ms: i64, other: usize, is_mild: bool) {
        let count = self.swarm.nodes;
        let now = self.now();
        let lasts = ms as u64 * MS;
        let is_general = matches!(event, Event::LossyNetwork | Event::Blackout);
        let fault = match event {
            Event::Crash | Event::Failover => Fault::Agent(at, lasts),
            Event::Stop => {
                self.stops.push((at, now));
                Fault::Stop(at, lasts)
            }
            Event::PowerLoss => Fault::Machine(at, lasts),
            Event::Partition => Fault::Part([at].into(), lasts),
            Event::Freeze => Fault::Pause(at, lasts),
            Event::NoLauncher => Fault::Launcher(at, lasts),
            Event::FullDisk => Fault::Room(at, DiskSpace::Full),
            Event::SlowDisk if is_mild => Fault::SlowDisk(at, lasts),
            Event::SlowDisk => Fault::StuckDisk(at, lasts),
            Event::BrokenLink if at < self.swarm.voters => Fault::Wire(at),
            Event::BrokenLink if is_mild => Fault::OneWay(at, 0, lasts),
            Event::BrokenLink | Event::LossyNetwork => Fault::Break(at, other),
            Event::Blackout => Fault::All(lasts),
            _ => unreachable!("{event:?} is no fault"),
        };
        for node in (0..count).filter(|&node| node == at || is_general) {
            if matches!(event, Event::PowerLoss | Event::Blackout) {
                self.power_losses.push((node, now));
            }
            if event != Event::NoLauncher {
                self.sick_until[node] = self.sick_until[node].max(now + ms);
            }
        }
        if event == Event::FullDisk {
            self.full_until[at] = self.full_until[at].max(Some(now + ms));
        }
        if event == Event::LossyNetwork {
            self.world.net.weather = Weather { loss: 10, twice: 10, late: 20, replay: 0 };
            self.lossy_until = now + ms;
        }
        self.world.fault(fault);
        let node = if is_general || self.swarm.voters == 1 && at == 0 { None } else { Some(at) };
        self.happenings.push(Happening { event, when: span(now, now + ms), job: None, node });
        self.look();
        if event == Event::Blackout {
            self.await_belief(ms);
        }
    }

    /// If no record has followed a clock that was ahead, the nodes boot in the past after `ms`.
    fn await_belief(&mut self, ms: i64) {
        let Some(&(when, error_ms)) = self.wrong_clocks.last() else { return };
        if error_ms > 0 && self.now() < when.until + GRID_MS {
            // A leader that distrusts its clock decides nothing, not even a notification.
            self.shaky.add(span(self.now(), self.now() + ms + BELIEF_MS));
            self.pass(ms + BELIEF_MS);
            self.wrong_clocks.push((span(when.until, self.now()), error_ms));
        }
    }

    /// Ends the faults that do not end by themselves.
    pub(super) fn repair(&mut self) {
        let now = self.now();
        for at in 0..self.swarm.nodes {
            if self.full_until[at].take_if(|until| *until <= now).is_some() {
                self.world.fault(Fault::Room(at, DiskSpace::Enough));
            }
        }
        if self.lossy_until <= now {
            self.world.net.weather = Weather::default();
        }
    }

    /// The last node goes for good, and is removed after some time.
    pub(super) fn retire_node(&mut self, removed_after_ms: i64) {
        let at = self.swarm.last();
        let now = self.now();
        self.world.fault(Fault::Machine(at, SECOND));
        self.world.machines[at].is_gone = true;
        self.power_losses.push((at, now));
        self.agenda.push((now + removed_after_ms, Wish::Remove(at)));
    }

    /// Restarts the last node under another name.
    pub(super) fn rename_node(&mut self) {
        let at = self.swarm.last();
        let machine = &mut self.world.machines[at];
        if machine.is_gone || machine.name.starts_with('m') {
            return;
        }
        machine.name = format!("m{}", at + 1);
        self.world.fault(Fault::Agent(at, SECOND));
        let when = span(self.now(), self.now() + 1_000);
        self.happenings.push(Happening { event: Event::Rename, when, job: None, node: Some(at) });
    }

    /// Draws how wrong the clocks are, and for how long.
    pub(super) fn draw_clocks(&mut self, event: Event) {
        let mut ms = between(&mut self.rng, 3_000, 20_000);
        let error_ms = match event {
            Event::ClockAhead => self.rng.pick(&[30 * HOUR_MS, YEAR_MS]),
            Event::ClockBack => self.rng.pick(&[-45 * MINUTE_MS, -4 * HOUR_MS, -YEAR_MS]),
            _ => self.rng.pick(&[-45 * MINUTE_MS, -45 * MINUTE_MS, -BEGIN]),
        };
        if error_ms == -BEGIN && self.rng.chance(1, 2) {
            ms = BELIEF_MS;
        }
        self.act(Action::Clocks { event, error_ms, ms });
    }

    /// Sets all clocks wrong, and right again after some time, in which the users do nothing.
    pub(super) fn confuse_clocks(&mut self, event: Event, error_ms: i64, ms: i64) {
        let from = self.now();
        if event == Event::BootInThePast {
            self.world.fault(Fault::All(SECOND));
            self.power_losses.extend((0..self.swarm.nodes).map(|node| (node, from)));
        }
        self.set_clocks(error_ms);
        self.pass(ms);
        self.set_clocks(0);
        let when = span(from, self.now());
        self.wrong_clocks.push((when, error_ms));
        self.happenings.push(Happening { event, when, job: None, node: None });
    }

    fn set_clocks(&mut self, error_ms: i64) {
        self.look();
        self.collect_witnesses();
        self.clock_error_ms = error_ms;
        for machine in &mut self.world.machines {
            machine.clock.offset = error_ms;
        }
        for at in 0..self.swarm.nodes {
            if self.world.machines[at].paused_until <= self.world.t {
                self.world.input(at, Input::ClockSet);
            }
        }
        self.look();
    }
}
