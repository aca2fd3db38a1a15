//! How a launcher starts the process of a run, and learns whether that has worked.

use std::os::fd::{AsFd, AsRawFd};

use mio::Interest;
use mio::unix::SourceFd;

use bellwether_base::exec::order::{SpawnOrder, StartStage};
use bellwether_sys::clock;
use bellwether_sys::spawn::{Containment, SpawnProgress};

use super::{Service, output_token, report_token};
use crate::process::children::Child;
use crate::process::explain::explain;
use crate::process::spawner::{SpawnError, stage_of};
use crate::process::tracker::{TrackedRun, label_of};

impl Service {
    /// Starts the process of `order`, unless a caller takes it.
    pub(super) fn spawn(&mut self, order: &SpawnOrder) {
        if self.start_call(order) {
            return;
        }
        match self.start(order) {
            Ok(Some(child)) => {
                let serial = self.children.insert(child);
                self.watch(serial);
                self.secrets.started(order.run, || self.children.process_of(order.run, self.boot));
            }
            Ok(None) => {
                self.secrets.release(order.run);
                self.table.expired(order.run);
            }
            Err(SpawnError { stage, errno, message }) => {
                self.secrets.release(order.run);
                let _ = self.table.output(order.run, message.as_bytes());
                self.table.fork_failed(order.run, stage, errno, clock::now());
            }
        }
    }

    fn start(&mut self, order: &SpawnOrder) -> Result<Option<Child>, SpawnError> {
        if !order.extras.unit.is_empty() {
            return self.start_unit(order);
        }
        let run = order.run;
        let limits = order.extras.run_limits;
        let cgroup = self
            .cgroups
            .create(run, limits)
            .map_err(|why| SpawnError::with_message(StartStage::Limits, why))?;
        if cgroup.is_some()
            && let Some(nice) = order.extras.limits.nice
        {
            self.cgroups.set_nice(run, nice);
        }
        let containment =
            Containment { cgroup: cgroup.as_ref().map(AsFd::as_fd), label: Some(label_of(run)) };
        let started = self.spawner.start(
            order,
            self.start_deadline,
            containment,
            &self.policy,
            &mut self.secrets,
        );
        match &started {
            Ok(Some(child)) => {
                let mut tracked = TrackedRun::new(run, child.pid, cgroup.is_some(), limits.memory);
                tracked.add_fallback_keys(order, child);
                self.tracker.insert(run, tracked, clock::mono());
                self.leftovers.started(order, &self.cgroups);
            }
            Ok(None) | Err(_) => self.cgroups.release(run, clock::mono()),
        }
        started
    }

    /// Waits for the output of a child, and for the result of its start.
    pub(super) fn watch(&mut self, serial: usize) {
        let Some(child) = self.children.get_mut(serial) else { return };
        let run = child.run;
        let output = child.output.as_ref().map(AsRawFd::as_raw_fd);
        let report = child.report.as_ref().map(|report| report.as_fd().as_raw_fd());
        for (fd, token) in [(output, output_token(serial)), (report, report_token(serial))] {
            let Some(fd) = fd else { continue };
            let added =
                self.poll.registry().register(&mut SourceFd(&fd), token, Interest::READABLE);
            if let Err(error) = added {
                // The launcher still learns from SIGCHLD when the process ends.
                log::error!(run:%, why:% = error; "cannot watch a run");
            }
        }
    }

    /// Reads whether the child has executed its program.
    pub(super) fn read_report(&mut self, serial: usize) {
        let Some(child) = self.children.get_mut(serial) else { return };
        let Some(report) = &mut child.report else { return };
        match report.read() {
            SpawnProgress::Pending => return,
            SpawnProgress::Started => self.table.executed(child.run),
            SpawnProgress::Failed(error) => {
                self.table.exec_failed(child.run, stage_of(error.step), error.errno, clock::now());
                let mut why = String::new();
                if let Some(image) = report.failed_image() {
                    let rights = self.policy.rights();
                    let explained = rights.as_job(image.user.as_ref(), || explain(image, error));
                    why = explained.unwrap_or_default();
                }
                // The process that copies the output may have a message of its own.
                if child.copier.is_some() && !why.is_empty() {
                    why.push('\n');
                }
                self.table.output(child.run, why.as_bytes());
            }
        }
        child.report = None;
    }
}
