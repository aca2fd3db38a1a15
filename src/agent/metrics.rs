//! Measures what `GET /metrics` shows of the system.
//!
//! A disk may be slow to tell its free space, and the directory with the output of runs may have
//! thousands of files. So a thread of its own measures. If it takes too long, the last values are
//! used: the metrics are needed most when a disk hangs.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};
use mio::Waker;

use bellwether_base::ident::RequestId;
use bellwether_base::time::{Mono, Wall};
use bellwether_node::metrics::SystemMeasures;
use bellwether_sys::file::Dir;
use bellwether_sys::{clock, limits, process};

use super::processes::spool::spool_bytes;

/// How long a request waits for new values.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// Stack size of the thread, in bytes.
const STACK_BYTES: usize = 256 * 1024;

/// The measurements of one agent.
#[derive(Debug)]
pub(super) struct Meter {
    /// The data directory, until the thread has it.
    dir: Option<Dir>,
    waker: Arc<Waker>,
    started: Wall,
    /// `None` until the first request.
    thread: Option<MeterThread>,
    last: SystemMeasures,
    waiting: Vec<WaitingRequest>,
}

/// The channels to the thread, which ends when they are dropped.
#[derive(Debug)]
struct MeterThread {
    /// Starts a measurement.
    trigger: Sender<()>,
    results: Receiver<SystemMeasures>,
}

/// A request that waits for new values.
#[derive(Debug)]
struct WaitingRequest {
    id: RequestId,
    /// When it gets the last values instead.
    deadline: Mono,
}

impl Meter {
    /// A meter for the data directory `dir`, which wakes the event loop through `waker`.
    pub(super) fn new(dir: &Dir, waker: Arc<Waker>) -> Self {
        let started = clock::now().wall;
        let last = SystemMeasures::default();
        Self { dir: dir.try_clone().ok(), waker, started, thread: None, last, waiting: Vec::new() }
    }

    /// Begins to measure for a request.
    pub(super) fn request(&mut self, request: RequestId, now: Mono) {
        if let Some(dir) = self.dir.take() {
            self.thread = start(dir, self.started, Arc::clone(&self.waker)).ok();
        }
        // One measurement at a time serves all requests. Without a thread, nothing is known.
        let mut deadline = now;
        if let Some(thread) = &self.thread {
            let _ = thread.trigger.try_send(());
            deadline = now + WAIT_MAX;
        }
        self.waiting.push(WaitingRequest { id: request, deadline });
    }

    /// The requests that can be served, with the values for them.
    pub(super) fn take(&mut self, now: Mono) -> Vec<(RequestId, SystemMeasures)> {
        let mut has_new_values = false;
        if let Some(thread) = &self.thread
            && let Some(measures) = thread.results.try_iter().last()
        {
            self.last = measures;
            has_new_values = true;
        }
        let served =
            self.waiting.extract_if(.., |request| has_new_values || request.deadline <= now);
        served.map(|request| (request.id, self.last)).collect()
    }

    /// When [`Meter::take`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        self.waiting.first().map(|request| request.deadline)
    }
}

fn start(dir: Dir, started: Wall, waker: Arc<Waker>) -> std::io::Result<MeterThread> {
    let (trigger, triggers) = bounded(1);
    let (sender, results) = bounded(1);
    thread::Builder::new().name("meter".into()).stack_size(STACK_BYTES).spawn(move || {
        for () in triggers {
            if sender.send(measure(&dir, started)).is_err() || waker.wake().is_err() {
                return;
            }
        }
    })?;
    Ok(MeterThread { trigger, results })
}

fn measure(dir: &Dir, started: Wall) -> SystemMeasures {
    SystemMeasures {
        responses: [0; 4],
        certificate_expiry: None,
        invalid_job_files: None,
        cpu: Some(clock::processor_time()),
        resident_bytes: process::resident_bytes().ok(),
        open_files: process::open_files().ok(),
        open_files_max: limits::descriptors().ok().map(|limit| limit.soft),
        started: Some(started),
        free_bytes: dir.free_bytes().ok(),
        spool_bytes: spool_bytes(dir).ok(),
    }
}
