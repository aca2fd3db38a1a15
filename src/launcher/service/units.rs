//! How a launcher starts the supervisor of a unit, finds its run again, and takes its result.

use std::time::Duration;

use bellwether_base::exec::order::{
    AbnormalEnd, ExitStatus, LauncherCommand, SpawnOrder, StartStage,
};
use bellwether_base::exec::unit::UnitFailure;
use bellwether_base::ident::RunId;
use bellwether_sys::clock;

use super::Service;
use crate::process::children::Child;
use crate::process::spawner::SpawnError;
use crate::process::tracker::TrackedRun;
use crate::table::slot::LeaderExit;
use crate::unit::record::{UnitEnd, UnitOrigin};
use crate::unit::supervisor::Mode;

impl Service {
    /// Starts the supervisor for `order`. It needs no cgroup, because the unit has its own.
    pub(super) fn start_unit(&mut self, order: &SpawnOrder) -> Result<Option<Child>, SpawnError> {
        let run = order.run;
        let is_new = !self.units.has(run);
        if is_new {
            let refused = |why| SpawnError::with_message(StartStage::Refused, why);
            if let Some(why) = self.policy.status().unit_refusal(&order.extras.unit) {
                return Err(refused(why));
            }
            let added = self.units.add(&UnitOrigin { started: clock::now(), order: order.clone() });
            added.map_err(|why| refused(format!("unit: cannot write to /run: {why}")))?;
        }
        let dir = self.units.dir_of(run);
        let mode = if is_new { Mode::Start(self.start_deadline) } else { Mode::Resume };
        let child =
            self.spawner.start_supervisor(run, mode.arguments(&dir), self.policy.rights())?;
        self.tracker.insert(run, TrackedRun::new(run, child.pid, false, None), clock::mono());
        Ok(Some(child))
    }

    /// Continues the runs of units that a launcher has left when it crashed.
    pub(super) fn resume_units(&mut self, origins: Vec<UnitOrigin>) {
        for UnitOrigin { started, mut order } in origins {
            if self.table.has(order.run) {
                continue;
            }
            let deadline = started.mono + Duration::from_millis(order.timeout_ms);
            if self.units.outcome(order.run).is_some_and(|outcome| outcome.at.mono < deadline) {
                // The unit has ended in time, so the run must not time out now.
                order.timeout_ms = 0;
            }
            order.instance = self.table.instance();
            self.table.command(LauncherCommand::Spawn(order), started);
            self.apply_effects();
        }
    }

    /// The end of the unit of `run`, whose supervisor has ended with `end`.
    pub(super) fn unit_ended(&mut self, run: RunId, end: LeaderExit) -> LeaderExit {
        let now = clock::now();
        let outcome = self.units.outcome(run);
        let unit_end = outcome.as_ref().map_or(UnitEnd::Unknown, |outcome| outcome.end);
        match unit_end {
            UnitEnd::Succeeded => self.table.mark_succeeded(run),
            UnitEnd::Exited(_) => {}
            UnitEnd::Failed(_, why) | UnitEnd::Skipped(why) => {
                self.table.mark_abnormal_end(run, why, now);
            }
            UnitEnd::Shutdown => self.table.stop_run(run, AbnormalEnd::Shutdown, now),
            UnitEnd::Unknown => {
                self.table.mark_abnormal_end(run, AbnormalEnd::Unit(UnitFailure::Unknown), now);
            }
        }
        let status = match unit_end {
            UnitEnd::Exited(status) | UnitEnd::Failed(status, _) => status,
            UnitEnd::Succeeded | UnitEnd::Skipped(_) | UnitEnd::Shutdown => ExitStatus::Code(0),
            UnitEnd::Unknown => end.status,
        };
        LeaderExit { status, cpu_ms: outcome.map_or(0, |outcome| outcome.cpu_ms), max_rss_bytes: 0 }
    }
}
