//! The plan of a simulation: a list of faults that is drawn before the simulation begins. A failing
//! plan can be shrunk by removing faults.

use std::collections::BTreeSet;

use bellwether_base::rng::Rng;

use super::machine::{MS, SECOND};
use super::network::Weather;
use crate::DiskSpace;

/// A fault. All durations are in nanoseconds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Fault {
    /// The agent dies, and is started again after this time.
    Agent(usize, u64),
    /// The launcher dies, and is started again after this time. Its processes continue.
    Launcher(usize, u64),
    /// The machine loses its power.
    Machine(usize, u64),
    /// All machines lose their power at the same time.
    All(u64),
    /// The agent is paused for this time.
    Pause(usize, u64),
    /// The connection between the agent and the launcher is cut.
    Wire(usize),
    /// The agent is asked to stop, and is started again after this time.
    Stop(usize, u64),
    /// The wall clock is set forward or back by this many milliseconds.
    Step(usize, i64),
    /// The disk is slow, or does nothing.
    SlowDisk(usize, u64),
    StuckDisk(usize, u64),
    /// These machines can't reach the others for this time.
    Part(BTreeSet<usize>, u64),
    /// No message from the first machine reaches the second one for this time.
    OneWay(usize, usize, u64),
    /// The connection between two machines breaks, and all messages in it are lost.
    Break(usize, usize),
    /// The node leaves the cluster, and is started again after this time.
    Leave(usize, u64),
    /// The leader is asked to hand over to this voter.
    Transfer(usize),
    /// A client asks the leader to add this node to the voters, or to remove it.
    Vote(usize, bool),
    /// The free space of the disk changes.
    Room(usize, DiskSpace),
    /// A client sends a restore to the leader or to the next node.
    Restore,
    /// `Save` makes an image of the disk. `PutBack` restores it, if the other nodes know of a later
    /// start.
    Save(usize),
    PutBack(usize),
    /// The machine is lost, and another one with an empty disk gets its name.
    Replace(usize),
    /// The fault happens to the machine that leads at that time.
    Leader(Box<Self>),
}

/// The faults of a simulation, and their times.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) items: Vec<(u64, Fault)>,
    pub(super) weather: Weather,
    /// The duration of the part with faults.
    pub(super) span: u64,
    /// Whether wall clocks are set at all.
    pub(super) steps: bool,
    /// The agent may die between any two effects, with a probability of one in this number.
    pub(super) mid: u64,
}

impl Plan {
    /// Nothing goes wrong.
    pub(super) fn calm(span: u64) -> Self {
        Self { items: Vec::new(), weather: Weather::default(), span, steps: false, mid: 0 }
    }

    /// Draws the plan for this many nodes. `changes` says whether voters and leaders are also
    /// changed on purpose.
    pub(super) fn drawn(rng: &mut Rng, count: usize, changes: bool) -> Self {
        let span = match rng.below(8) {
            0 => 240 * SECOND,
            _ => (20 + rng.below(50)) * SECOND,
        };
        let steps = rng.chance(1, 4);
        let mut kinds: Vec<u64> = (0..KINDS).filter(|_| rng.chance(1, 3)).collect();
        if changes {
            kinds.extend(KINDS..KINDS + CHANGES);
        }
        kinds.retain(|&kind| kind != STEP || steps);
        let mut one_in = |most: u64| if rng.chance(1, 2) { 2 + rng.below(most) } else { 0 };
        let weather = match count {
            1 => Weather::default(),
            _ => Weather {
                loss: one_in(40),
                twice: one_in(30),
                late: one_in(60),
                replay: one_in(200),
            },
        };
        let mid = one_in(9_000) * 2;
        let gap = (500 + rng.below(8_000)) * MS;
        let mut items = Vec::new();
        let mut at = 0;
        while !kinds.is_empty() {
            at += rng.below(2 * gap);
            if at >= span {
                break;
            }
            let kind = kinds[rng.below(kinds.len() as u64) as usize];
            items.push((at, fault(kind, rng, count)));
        }
        Self { items, weather, span, steps, mid }
    }
}

impl Plan {
    /// Adds disk faults and restores. Each kind occurs in some simulations only. `may_lose` says
    /// whether a disk may be lost.
    pub(super) fn with_disks(mut self, rng: &mut Rng, count: usize, may_lose: bool) -> Self {
        let kinds = [rng.chance(1, 4), rng.chance(1, 4), may_lose && rng.chance(1, 4)];
        for _ in 0..1 + rng.below(4) {
            let at = rng.below(self.span);
            let one = rng.below(count as u64) as usize;
            let until = at + rng.below(20 * SECOND);
            if kinds[0] {
                let space = if rng.chance(1, 4) { DiskSpace::Low } else { DiskSpace::Full };
                self.items.push((at, Fault::Room(one, space)));
                self.items.push((until, Fault::Room(one, DiskSpace::Enough)));
            }
            if kinds[1] {
                self.items.push((rng.below(self.span), Fault::Restore));
            }
        }
        if kinds[2] {
            let at = rng.below(self.span);
            let one = rng.below(count as u64) as usize;
            if rng.chance(1, 3) {
                self.items.push((at, Fault::Replace(one)));
            } else {
                self.items.push((at / 2, Fault::Save(one)));
                self.items.push((at / 2 + 1, Fault::Machine(one, SECOND)));
                self.items.push((at, Fault::PutBack(one)));
            }
        }
        self.items.sort_by_key(|&(at, _)| at);
        self
    }
}

const KINDS: u64 = 13;
/// Faults with this number or a higher one change the voters or the leader. They occur only if such
/// changes are allowed.
const CHANGES: u64 = 3;
const STEP: u64 = 7;

fn fault(kind: u64, rng: &mut Rng, count: usize) -> Fault {
    let one = rng.below(count as u64) as usize;
    let other = rng.below(count as u64) as usize;
    let short = rng.below(4 * SECOND);
    let long = rng.below(30 * SECOND);
    let span = if rng.chance(2, 3) { short } else { long };
    let fault = match kind {
        0 => Fault::Agent(one, span),
        1 => Fault::Launcher(one, span),
        2 => Fault::Machine(one, SECOND + span),
        3 => Fault::All(SECOND + short),
        4 if rng.chance(1, 6) => Fault::Pause(one, 60 * SECOND),
        4 => Fault::Pause(one, short),
        5 => Fault::Wire(one),
        6 => Fault::Stop(one, span),
        STEP => {
            let spans = [2_000, 20_000, 600_000, 1_200_000];
            let most = spans[rng.below(4) as usize];
            Fault::Step(one, rng.below(2 * most) as i64 - most as i64)
        }
        8 => Fault::SlowDisk(one, long),
        9 => Fault::StuckDisk(one, short),
        10 => {
            let side = (0..count).filter(|_| rng.chance(1, 2)).collect();
            let longer = if rng.chance(1, 8) { 130 * SECOND } else { span };
            Fault::Part(side, longer)
        }
        11 => Fault::OneWay(one, other, span),
        KINDS => Fault::Leave(one, span),
        14 => Fault::Transfer(one),
        15 => Fault::Vote(one, rng.chance(2, 3)),
        _ => Fault::Break(one, other),
    };
    if rng.chance(1, 3) { Fault::Leader(Box::new(fault)) } else { fault }
}

impl Fault {
    /// The same fault for another machine.
    pub(super) fn at(self, one: usize) -> Self {
        match self {
            Self::Agent(_, span) => Self::Agent(one, span),
            Self::Launcher(_, span) => Self::Launcher(one, span),
            Self::Machine(_, span) => Self::Machine(one, span),
            Self::Pause(_, span) => Self::Pause(one, span),
            Self::Wire(_) => Self::Wire(one),
            Self::Stop(_, span) => Self::Stop(one, span),
            Self::Step(_, ms) => Self::Step(one, ms),
            Self::SlowDisk(_, span) => Self::SlowDisk(one, span),
            Self::StuckDisk(_, span) => Self::StuckDisk(one, span),
            Self::Part(_, span) => Self::Part(BTreeSet::from([one]), span),
            Self::OneWay(_, to, span) => Self::OneWay(one, to, span),
            Self::Break(_, to) => Self::Break(one, to),
            Self::Leave(_, span) => Self::Leave(one, span),
            Self::Transfer(to) => Self::Transfer(to),
            Self::Vote(_, votes) => Self::Vote(one, votes),
            Self::Room(_, space) => Self::Room(one, space),
            Self::Save(_) => Self::Save(one),
            Self::PutBack(_) => Self::PutBack(one),
            Self::Replace(_) => Self::Replace(one),
            Self::Restore => Self::Restore,
            Self::All(span) => Self::All(span),
            Self::Leader(fault) => fault.at(one),
        }
    }
}
