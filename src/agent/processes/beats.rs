//! Checks that a connected launcher responds, and holds orders back until it has done so.
//!
//! An order that was sent may have a process, so its run stays on this node until the launcher
//! says more. Therefore a beat goes ahead of the orders: those for a launcher that is suspended
//! never leave the agent, and their runs can move. Other beats are sent only when the agent is
//! awake anyway, and rarely if only its own timers have woken it.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::ident::RunId;
use bellwether_base::time::Mono;

/// The shortest time between two beats without an order, and between two checks for a response.
const INTERVAL: Duration = Duration::from_millis(500);
/// The same for the beats of an idle agent.
const IDLE_INTERVAL: Duration = Duration::from_secs(50);
/// A launcher is silent when this many checks in a row have found nothing from it. Checks are
/// counted instead of time, so that the launcher is not blamed for a suspension of the agent.
const CHECKS_MAX: u32 = 4;
/// How long after the worker has requested a process it may still be created. A run may be
/// recorded as lost five seconds after its order has expired.
const ORDER_VALID_FOR: Duration = Duration::from_secs(3);

/// The beats of one connection.
#[derive(Debug)]
pub(super) struct Beats {
    /// By how much the clock of the launcher is at least ahead of that of the agent.
    ahead_ns: i128,
    /// When the next beat or check is due.
    next_at: Mono,
    /// How many checks have found nothing, if a response is awaited.
    missed: Option<u32>,
    /// The frames of the orders that wait for the response. The worker limits their number.
    pub(super) held: BTreeMap<RunId, Vec<u8>>,
}

/// What the link has to do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum BeatTask {
    /// Send a beat.
    Send,
    /// Close the connection, because the launcher is silent.
    GiveUp,
}

impl Beats {
    /// Begins with the first beat of the launcher. See [`Beats::responded`] for the arguments.
    pub(super) fn new(clock: Mono, now: Mono) -> Self {
        let mut new =
            Self { ahead_ns: i128::MIN, next_at: now, missed: None, held: BTreeMap::new() };
        new.responded(clock, now);
        new
    }

    /// Notes a beat with the `clock` of the launcher. `now` must be read after the beat, so that a
    /// delay can only make deadlines earlier. Returns the frames that may be sent now.
    pub(super) fn responded(&mut self, clock: Mono, now: Mono) -> Vec<Vec<u8>> {
        self.ahead_ns = self.ahead_ns.max(i128::from(clock.0) - i128::from(now.0));
        self.next_at = now + INTERVAL;
        self.missed = None;
        std::mem::take(&mut self.held).into_values().collect()
    }

    /// Notes that the launcher has sent something. Its response may be behind much else.
    pub(super) fn heard(&mut self) {
        self.missed = self.missed.map(|_| 0);
    }

    /// The deadline, by the clock of the launcher, of a process that was requested at `now`.
    pub(super) fn deadline(&self, now: Mono) -> Mono {
        let ns = i128::from((now + ORDER_VALID_FOR).0) + self.ahead_ns;
        Mono(u64::try_from(ns).unwrap_or(0))
    }

    /// What is due. Call this once in each turn, after reading from the launcher.
    pub(super) fn step(&mut self, is_idle: bool, now: Mono) -> Option<BeatTask> {
        let unhurried = if is_idle { self.next_at + IDLE_INTERVAL } else { self.next_at };
        if now < self.poll_timeout().unwrap_or(unhurried) {
            return None;
        }
        self.next_at = now + INTERVAL;
        self.missed = Some(self.missed.map_or(0, |missed| missed + 1));
        match self.missed {
            Some(0) => Some(BeatTask::Send),
            Some(CHECKS_MAX..) => Some(BeatTask::GiveUp),
            Some(_) | None => None,
        }
    }

    /// When [`Beats::step`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        match self.missed {
            Some(_) => Some(self.next_at),
            None if self.held.is_empty() => None,
            None => Some(Mono(0)),
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::ident::{Index, NodeId};

    use super::*;

    fn at(ms: u64) -> Mono {
        Mono(ms * 1_000_000)
    }

    /// Each word of a row is an event and its time in milliseconds: a turn, an idle turn, an order,
    /// other bytes from the launcher, or its response.
    #[test]
    fn a_launcher_is_silent_when_it_has_sent_nothing_while_the_agent_was_awake() {
        for (events, wanted, wakes_at) in [
            ("t499", "", None),
            ("i30000 i60000 r60001 i90000", "Send 60000", None),
            ("i60000 i60500 i61000 i61500 i62000", "Send 60000, GiveUp 62000", Some(62_500)),
            ("t500 r501 t502", "Send 500", None),
            ("o1 t2 r3", "Send 1, frames 1", None),
            ("o1 o2 r3 o4", "Send 1, frames 2, Send 4", Some(504)),
            ("o0 t500 t1000 t1500 t1999", "Send 0", Some(2_000)),
            ("o0 t500 t1000 t1500 t2000", "Send 0, GiveUp 2000", Some(2_500)),
            ("o0 t500 t1000 t1500 h1600 t2000 t2500 t3000", "Send 0", Some(3_500)),
            ("o0 t60000 t60001 r60002", "Send 0, frames 1", None),
        ] {
            let mut beats = Beats::new(at(0), at(0));
            let mut seen = Vec::new();
            for event in events.split(' ') {
                let (kind, ms) = event.split_at(1);
                let ms = ms.parse().unwrap();
                match kind {
                    "o" => {
                        let run = RunId { group: Index(ms), node: NodeId::MIN, attempt: 1 };
                        beats.held.insert(run, Vec::new());
                    }
                    "h" => beats.heard(),
                    "r" => match beats.responded(at(ms), at(ms)).len() {
                        0 => {}
                        count => seen.push(format!("frames {count}")),
                    },
                    _ => {}
                }
                seen.extend(beats.step(kind == "i", at(ms)).map(|task| format!("{task:?} {ms}")));
            }
            assert_eq!(seen.join(", "), wanted, "{events}");
            assert_eq!(beats.poll_timeout(), wakes_at.map(at), "{events}");
        }
    }

    /// Each beat has the clock of the launcher, and that of the agent when it has read the beat.
    #[test]
    fn a_deadline_follows_the_clock_of_the_launcher_and_is_never_too_late() {
        for (first, second, wanted) in [
            ((10, 10), (20, 20), 103_000),
            ((90_010, 10), (90_020, 20), 193_000),
            ((10, 50_010), (20, 50_020), 53_000),
            ((10, 10), (20, 60_000), 103_000),
            ((10, 60_000), (60_001, 60_002), 102_999),
        ] {
            let mut beats = Beats::new(at(first.0), at(first.1));
            beats.responded(at(second.0), at(second.1));
            assert_eq!(beats.deadline(at(100_000)), at(wanted), "{first:?} {second:?}");
        }
    }
}
