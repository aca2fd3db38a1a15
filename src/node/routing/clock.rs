//! Sets the time by which the node decides while it handles one input, which is called a *turn*.
//!
//! That is the wall clock, but a leader whose clock is ahead of the voters' clocks uses theirs, so
//! that one wrong clock starts no job early. `crate::clock` finds out whether the wall clock has
//! jumped, and this module acts on that.

use bellwether_base::time::{Now, Wall};
use bellwether_cron::civil::format_utc;
use bellwether_scheduler::store::Record;

use crate::clock::ClockReading;
use crate::effect::Level;
use crate::{BY_NODE, Node};

impl Node {
    /// The latest time of the wall clock at which [`Node::handle`] must be called. If the wall
    /// clock is set, call it at once, with [`Input::ClockSet`](crate::Input::ClockSet).
    pub fn poll_alarm(&self) -> Option<Wall> {
        let due = self.leader.as_ref()?.poll_alarm(self.view())?;
        // If this clock is ahead of the voters' clocks, their time decides what is due.
        Some(Wall(due.wall().0.saturating_add(self.clock.ahead_ms())))
    }

    /// Sets the time of this turn, and handles a jump of the clock. Returns false if the clock has
    /// jumped or was corrected, or if this node is handing over its leadership.
    pub(super) fn check_clock(&mut self, now: Now) -> bool {
        let leads = self.leads();
        let voters = if leads { self.replica.consensus().voters_clock(now) } else { None };
        self.clock.compare(voters, now);
        self.now = self.clock.decision_time(now);
        if let Some((leader, mut cx)) = self.leading() {
            leader.hand_over_for_clock(&mut cx);
        }
        let jumped_from = self.clock.jumped_from(now);
        match self.clock.check(self.replica.state().newest_wall(), now, leads) {
            ClockReading::Fine => return !self.lifecycle.is_handing_over(),
            ClockReading::Stepped => {
                self.effects.log(Level::Warn, "clock stepped", Vec::new());
                self.schedule.clock_jumped(self.replica.state(), self.now);
                if let Some((leader, mut cx)) = self.leading() {
                    leader.clock_jumped(&mut cx, jumped_from);
                }
            }
            ClockReading::Correct(to) => {
                self.effects.log(
                    Level::Warn,
                    "the clock is far behind the journal, or before 2026; jobs follow it",
                    vec![("to", format_utc(to.wall()))],
                );
                self.replica.append(Record::ClockCorrected { to }, BY_NODE, self.now.wall);
            }
        }
        false
    }
}
