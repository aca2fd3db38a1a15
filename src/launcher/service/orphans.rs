//! How a launcher ends processes that an earlier one has started and left behind when it crashed.
//!
//! They are not its children, so the kernel may have given their numbers to other processes. The
//! agent may also be wrong, so the launcher checks what it is told.

use std::io;
use std::time::Duration;

use super::super::users::LOOKUP_TIMEOUT;
use super::Service;
use crate::exec::order::Process;
use crate::sys::clock;
use crate::sys::process::{self, Pid};
use crate::sys::signal::FatalSignal;

/// The time between SIGTERM and SIGKILL.
const ORPHAN_GRACE: Duration = Duration::from_secs(10);
/// Most processes that are ended at the same time. The agent repeats further requests.
const ORPHANS_MAX: usize = 10_000;

impl Service {
    /// Terminates the process with its group, and later kills it.
    pub(super) fn end_orphan(&mut self, process: Process) {
        let is_known = self.orphans.iter().any(|(known, ..)| *known == process);
        if !is_known && self.orphans.len() < ORPHANS_MAX {
            // Whether the process belongs to a user of jobs is known only after the lookups.
            let is_complete = self.surroundings.policy.is_complete();
            let delay = if is_complete { Duration::ZERO } else { LOOKUP_TIMEOUT };
            self.orphans.push((process, FatalSignal::Terminate, clock::mono() + delay));
        }
    }

    /// Sends the signals that are due.
    pub(super) fn signal_orphans(&mut self) {
        let now = clock::mono();
        let due: Vec<_> = self.orphans.extract_if(.., |(.., at)| *at <= now).collect();
        for (process, signal, _) in due {
            self.signal_orphan(process, signal);
            if signal == FatalSignal::Terminate {
                self.orphans.push((process, FatalSignal::Kill, now + ORPHAN_GRACE));
            }
        }
    }

    fn signal_orphan(&self, process: Process, signal: FatalSignal) {
        let sent = self.find_orphan(process).and_then(|found| match found {
            Some(pid) => process::signal_group(pid, signal),
            None => Ok(false),
        });
        if let Err(why) = sent {
            log::error!(pid = process.pid, why:%; "cannot end a process of an earlier launcher");
        }
    }

    /// The number of the process, if it still belongs to it and to the leader of a job's session.
    fn find_orphan(&self, process: Process) -> io::Result<Option<Pid>> {
        let Some(pid) = Pid::new(process.pid).filter(|pid| pid.get() > 1) else { return Ok(None) };
        if !process::is_alive(process.pid, process.start_ticks, process.boot)? {
            return Ok(None);
        }
        let leads = |stat: process::Stat| (stat.session, stat.group) == (pid.get(), pid.get());
        let may_end = self.surroundings.policy.may_be_job(process::owner(pid)?);
        Ok(process::stat(pid)?.filter(|stat| leads(*stat) && may_end).map(|_| pid))
    }
}
