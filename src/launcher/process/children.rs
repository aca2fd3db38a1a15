//! The child processes of the launcher that belong to runs, and their pipes.
//!
//! A run may leave a process that still holds the pipe of its output, such as a service. The
//! launcher then keeps the pipe open and drops what arrives, because the process would get SIGPIPE
//! otherwise.

use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};

use bellwether_base::codec::fields;
use bellwether_base::exec::order::Process;
use bellwether_base::ident::{BootId, RunId};
use bellwether_sys::process::{self, Pid};
use bellwether_sys::spawn::SpawnReport;

/// Maximum number of pipes that processes hold after the end of their runs, and never more than a
/// quarter of all descriptors. A further pipe is closed when its run ends.
pub(crate) const LEFT_OPEN_MAX: usize = 4_096;

/// A process and its pipes.
#[derive(Debug)]
pub(crate) struct Child {
    /// The run.
    pub(crate) run: RunId,
    /// The leader of the run's session. After the leader was reaped, this is only the number of the
    /// session.
    pub(crate) pid: Pid,
    /// The pipe with its output, until the end of file.
    pub(crate) output: Option<File>,
    /// The pipe with the result of its execve(2), until the result has been read.
    pub(crate) report: Option<SpawnReport>,
    /// The report of the process that copies the output, if there is one.
    pub(crate) copier: Option<SpawnReport>,
}

/// A child and its descriptors, for the next program in this process.
#[derive(Debug)]
pub(crate) struct SavedChild {
    run: RunId,
    pid: u32,
    /// Whether the run has not ended.
    is_open: bool,
    is_reaped: bool,
    output: Option<u32>,
    report: Option<u32>,
}

fields!(SavedChild { run, pid, is_open, is_reaped, output, report });

/// The children, by serial, run and process id.
#[derive(Debug, Default)]
pub(crate) struct Children {
    by_serial: HashMap<usize, Child>,
    by_run: HashMap<RunId, usize>,
    by_pid: HashMap<Pid, usize>,
    next_serial: usize,
    left_open_max: usize,
}

impl Children {
    /// No children. `descriptors` is the maximum number of open descriptors of this process.
    pub(crate) fn new(descriptors: u64) -> Self {
        let quarter = usize::try_from(descriptors / 4).unwrap_or(usize::MAX);
        Self { left_open_max: quarter.min(LEFT_OPEN_MAX), ..Self::default() }
    }

    /// Whether there is neither a run nor an open pipe of one.
    pub(crate) fn is_empty(&self) -> bool {
        self.by_serial.is_empty()
    }

    /// Adds a child, and returns its unique serial number.
    pub(crate) fn insert(&mut self, child: Child) -> usize {
        let serial = self.next_serial;
        self.next_serial += 1;
        self.by_run.insert(child.run, serial);
        self.by_pid.insert(child.pid, serial);
        self.by_serial.insert(serial, child);
        serial
    }

    /// All children, for the next program in this process.
    pub(crate) fn save(&self) -> Vec<SavedChild> {
        let mut saved = Vec::new();
        for (serial, child) in &self.by_serial {
            saved.push(SavedChild {
                run: child.run,
                pid: child.pid.get(),
                is_open: self.by_run.get(&child.run) == Some(serial),
                is_reaped: self.by_pid.get(&child.pid) != Some(serial),
                output: child.output.as_ref().map(process::number),
                report: child.report.as_ref().map(process::number),
            });
        }
        saved
    }

    /// The descriptors of all children.
    pub(crate) fn descriptors(&self) -> Vec<BorrowedFd<'_>> {
        let mut descriptors = Vec::new();
        for child in self.by_serial.values() {
            if let Some(output) = &child.output {
                descriptors.push(output.as_fd());
            }
            if let Some(report) = &child.report {
                descriptors.push(report.as_fd());
            }
        }
        descriptors
    }

    /// Adds a child that the program before this one has left, and returns its serial number.
    ///
    /// # Errors
    /// If its descriptors are not open.
    pub(crate) fn resume(&mut self, saved: &SavedChild) -> io::Result<usize> {
        let pid = Pid::new(saved.pid).ok_or(io::ErrorKind::InvalidData)?;
        let mut child = Child { run: saved.run, pid, output: None, report: None, copier: None };
        if let Some(descriptor) = saved.output {
            child.output = Some(process::inherited(descriptor)?.into());
        }
        if let Some(descriptor) = saved.report {
            child.report = Some(SpawnReport::inherited(process::inherited(descriptor)?.into()));
        }
        let serial = self.next_serial;
        self.next_serial += 1;
        self.by_serial.insert(serial, child);
        if saved.is_open {
            self.by_run.insert(saved.run, serial);
        }
        if !saved.is_reaped {
            self.by_pid.insert(pid, serial);
        }
        Ok(serial)
    }

    /// The child with this serial number.
    pub(crate) fn get_mut(&mut self, serial: usize) -> Option<&mut Child> {
        self.by_serial.get_mut(&serial)
    }

    /// The serial number of the child with this process id; `None` after the child was reaped.
    pub(crate) fn serial_of_pid(&self, pid: Pid) -> Option<usize> {
        self.by_pid.get(&pid).copied()
    }

    /// The serial number of the run's child.
    pub(crate) fn serial_of_run(&self, run: RunId) -> Option<usize> {
        self.by_run.get(&run).copied()
    }

    /// The process id of the run's leader, also after that was reaped.
    pub(crate) fn pid_of(&self, run: RunId) -> Option<Pid> {
        let serial = self.by_run.get(&run)?;
        Some(self.by_serial.get(serial)?.pid)
    }

    /// Whether the run has a leader that has not been reaped.
    pub(crate) fn has_unreaped_leader(&self, run: RunId) -> bool {
        let Some(pid) = self.pid_of(run) else { return false };
        self.serial_of_pid(pid) == self.serial_of_run(run)
    }

    /// The process of the run. `boot` is the id of the current boot of the system.
    pub(crate) fn process_of(&self, run: RunId, boot: BootId) -> Option<Process> {
        Some(identify(self.pid_of(run)?, boot))
    }

    /// Notes that the process was reaped. The kernel may now reuse its number.
    pub(crate) fn reaped(&mut self, pid: Pid) {
        self.by_pid.remove(&pid);
    }

    /// Forgets a run. If a process still holds its pipe, the pipe stays until that process closes
    /// it. Returns false if the pipe was closed instead, because too many are open.
    pub(crate) fn release(&mut self, run: RunId) -> bool {
        let Some(serial) = self.by_run.remove(&run) else { return true };
        let Some(child) = self.by_serial.get(&serial) else { return true };
        // The kernel may have reused the number for another child.
        if self.by_pid.get(&child.pid) == Some(&serial) {
            self.by_pid.remove(&child.pid);
        }
        if child.output.is_none() {
            self.forget(serial);
            return true;
        }
        let left_open = self.by_serial.len() - self.by_run.len();
        if left_open > self.left_open_max {
            self.forget(serial);
            return false;
        }
        true
    }

    /// Closes the pipe with the output of a child. Returns the run, if the child still has one.
    pub(crate) fn output_ended(&mut self, serial: usize) -> Option<RunId> {
        let child = self.by_serial.get_mut(&serial)?;
        child.output = None;
        // The process has ended, and this frees the memory for its start.
        if let Some(mut report) = child.copier.take() {
            report.read();
        }
        let run = child.run;
        if self.by_run.get(&run) == Some(&serial) {
            return Some(run);
        }
        self.forget(serial);
        None
    }

    fn forget(&mut self, serial: usize) {
        self.by_serial.remove(&serial);
        if self.by_serial.is_empty() {
            // Free the memory of the maps.
            let next_serial = self.next_serial;
            let left_open_max = self.left_open_max;
            *self = Self { next_serial, left_open_max, ..Self::default() };
        }
    }
}

/// The child `pid`, with the data that distinguishes it from later processes with that number.
pub(super) fn identify(pid: Pid, boot: BootId) -> Process {
    // The process is missing only if the leader was reaped before the rest of its run ended. The
    // start time is then 0, which no running process has.
    let start_ticks = match process::stat(pid) {
        Ok(Some(stat)) => stat.start_ticks,
        Ok(None) | Err(_) => 0,
    };
    Process { pid: pid.get(), start_ticks, boot }
}

#[cfg(test)]
mod tests {
    use std::os::fd::OwnedFd;

    use bellwether_sys::file;

    use super::*;
    use crate::testing::run;

    #[test]
    fn pipes_that_are_held_after_the_end_of_their_runs_stay_open_up_to_a_limit() {
        let mut children = Children::new(12);
        let mut writers = Vec::new();
        let mut serials = Vec::new();
        for number in 1..=5 {
            let (output, writer) = file::pipe().unwrap();
            writers.push(writer);
            let pid = Pid::new(number as u32).unwrap();
            let child =
                Child { run: run(number), pid, output: Some(output), report: None, copier: None };
            serials.push(children.insert(child));
        }
        assert_eq!(children.output_ended(serials[0]), Some(run(1)), "the run is still known");
        for (number, is_kept) in [(1, true), (2, true), (3, true), (4, true), (5, false)] {
            assert_eq!(children.release(run(number)), is_kept, "run {number}");
        }
        let open = |writer: &OwnedFd| !file::is_closed(writer.as_fd());
        assert_eq!(writers.iter().map(open).collect::<Vec<_>>(), [false, true, true, true, false]);
        assert!(!children.is_empty());
        for &serial in &serials {
            assert_eq!(children.output_ended(serial), None);
        }
        assert!(children.is_empty() && !writers.iter().any(open));
    }
}
