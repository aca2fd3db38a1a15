//! The thread that writes and searches the audit log.
//!
//! No response waits for it: the journal has each change, and keeps it until the thread confirms
//! that its entry is durable. The thread therefore collects entries for a moment, and syncs them
//! together. A failed write does not stop the agent: it is reported and repeated.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded, unbounded};
use log::warn;
use mio::Waker;

use bellwether_base::ident::StoreId;
use bellwether_base::time::Mono;
use bellwether_consensus::journal::{Storage, StorageError};
use bellwether_scheduler::audit::{Archive, ArchiveEvent, ArchiveStatus, AuditTask, LogName};
use bellwether_scheduler::store::AuditCounts;
use bellwether_sys::clock;
use bellwether_sys::file::{Access, Dir};

use super::audit_copy::JournaldCopy;
use super::storage::FileStorage;

/// The directory of the audit log in a data directory.
pub const AUDIT: &str = "audit";
/// The file in it with the ID of the data directory whose journal has numbered the entries.
const OWNER: &str = "store";

/// Maximum number of tasks in the queue. Beyond it, the event loop waits for the thread.
const QUEUE_MAX: usize = 16_384;
/// How long entries are collected, and how long the thread waits after a failed write.
const FLUSH_AFTER: Duration = Duration::from_secs(1);
/// Entries are written at once if they have this many bytes.
const FLUSH_BYTES: usize = 256 * 1024;
/// The thread is woken early if this many tasks wait.
const WAKE_AT: usize = 512;
/// When old entries first expire after the start, and how often then. One segment goes at a time,
/// so that a clock that is wrong for a while does not empty the log.
const EXPIRE_FIRST: Duration = Duration::from_mins(10);
const EXPIRE_EVERY: Duration = Duration::from_hours(1);

/// The event loop's side of the thread.
#[derive(Debug)]
pub(crate) struct AuditWriter {
    queue: Queue,
    /// Has a message if the thread has taken tasks since the last one was received.
    taken: Receiver<()>,
    events: Receiver<ArchiveEvent>,
    /// Whether the thread waits without a flush ahead, and must be woken for the next entry.
    is_idle: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

/// A way to ask whether the entries so far are durable.
#[derive(Clone, Debug)]
pub(crate) struct Queue {
    work: Sender<Work>,
    /// The thread waits for this channel, so that an entry need not wake it.
    wake: Sender<()>,
}

#[derive(Debug)]
enum Work {
    Task(AuditTask),
    Confirm(Sender<bool>),
    Stop,
}

struct AuditThread {
    dir: Dir,
    store: StoreId,
    storage: Result<FileStorage, StorageError>,
    archive: Archive,
    copy: Option<JournaldCopy>,
    status: ArchiveStatus,
    /// The logs that have a [`marker`].
    marked: BTreeSet<LogName>,
    flush_at: Option<Mono>,
    events: Sender<ArchiveEvent>,
    waker: Arc<Waker>,
}

impl AuditWriter {
    /// Starts the thread for the data directory `dir` with the ID `store`. It wakes the event loop
    /// through `waker` when it has events.
    pub(crate) fn start(
        (dir, store): (Dir, StoreId),
        mut archive: Archive,
        copy: Option<JournaldCopy>,
        waker: &Arc<Waker>,
    ) -> io::Result<Self> {
        if copy.is_some() {
            archive.keep_written();
        }
        let (work, work_in) = unbounded();
        let (events_out, events) = unbounded();
        let (taken_out, taken) = bounded(1);
        let (wake, woken) = bounded(1);
        let is_idle = Arc::new(AtomicBool::new(false));
        let mut worker = AuditThread {
            dir,
            store,
            storage: Err(StorageError::NotFound),
            archive,
            copy,
            status: ArchiveStatus::default(),
            marked: BTreeSet::new(),
            flush_at: None,
            events: events_out,
            waker: Arc::clone(waker),
        };
        let idle = Arc::clone(&is_idle);
        let builder = thread::Builder::new().name("audit".into()).stack_size(512 * 1024);
        let thread = builder.spawn(move || worker.run((&work_in, &woken), &taken_out, &idle))?;
        let queue = Queue { work, wake };
        Ok(Self { queue, taken, events, is_idle, thread: Some(thread) })
    }

    /// Queues a task, and waits for that while the queue is full.
    pub(crate) fn push(&self, task: AuditTask) {
        let Queue { work, wake } = &self.queue;
        while work.len() >= QUEUE_MAX && self.taken.recv().is_ok() {}
        let can_wait = matches!(task, AuditTask::Append(_) | AuditTask::Refuse(_));
        let _ = work.send(Work::Task(task));
        if self.is_idle.swap(false, Ordering::SeqCst) || !can_wait || work.len() >= WAKE_AT {
            let _ = wake.try_send(());
        }
    }

    /// The handle for the disk thread.
    pub(crate) fn queue(&self) -> Queue {
        self.queue.clone()
    }

    /// The events that are there by now.
    pub(crate) fn take(&self) -> Vec<ArchiveEvent> {
        self.events.try_iter().collect()
    }
}

impl Drop for AuditWriter {
    fn drop(&mut self) {
        self.queue.send(Work::Stop);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Queue {
    /// Returns a channel that receives whether the entries of all changes so far are durable.
    pub(super) fn confirm(&self) -> Receiver<bool> {
        let (sender, receiver) = bounded(1);
        self.send(Work::Confirm(sender));
        receiver
    }

    fn send(&self, work: Work) {
        let _ = self.work.send(work);
        let _ = self.wake.try_send(());
    }
}

impl AuditThread {
    fn run(
        &mut self,
        (work, woken): (&Receiver<Work>, &Receiver<()>),
        taken: &Sender<()>,
        is_idle: &AtomicBool,
    ) {
        let mut expire_at = clock::mono() + EXPIRE_FIRST;
        for log in own_logs() {
            if matches!(self.dir.metadata(&marker(log)), Ok(Some(_))) {
                warn!(log = log.name(); "the last agent could not write entries of the audit log");
                self.archive.note_loss(log);
                self.marked.insert(log);
            }
        }
        self.flush();
        loop {
            for next in work.try_iter() {
                // A message that was not received yet says the same.
                let _ = taken.try_send(());
                match next {
                    Work::Task(task) => self.carry_out(task),
                    Work::Confirm(sender) => {
                        self.flush();
                        let _ = sender.send(self.archive.is_complete());
                    }
                    Work::Stop => return self.flush(),
                }
            }
            let now = clock::now();
            if self.flush_at.is_some_and(|at| at <= now.mono) {
                self.flush();
            }
            if expire_at <= now.mono {
                expire_at = now.mono + EXPIRE_EVERY;
                if let Ok(storage) = &mut self.storage
                    && let Err(error) = self.archive.expire(storage, now.wall)
                {
                    warn!(why:% = error; "old entries of the audit log cannot be removed");
                }
            }
            is_idle.store(self.flush_at.is_none(), Ordering::SeqCst);
            if work.is_empty() {
                let _ = woken.recv_timeout(self.flush_at.unwrap_or(expire_at).since(clock::mono()));
            }
        }
    }

    fn carry_out(&mut self, task: AuditTask) {
        let is_entry = matches!(task, AuditTask::Append(_) | AuditTask::Refuse(_));
        if matches!(task, AuditTask::Search(..) | AuditTask::Share(_)) {
            self.flush();
        }
        let storage = self.storage.as_ref().map(|storage| storage as &dyn Storage);
        if let Some(event) = self.archive.handle(task, storage.map_err(Clone::clone)) {
            return self.report(event);
        }
        let is_much = self.archive.waiting_bytes() >= FLUSH_BYTES && self.archive.can_write();
        if !is_entry || (is_much && self.status.error.is_none()) {
            self.flush();
        } else if self.flush_at.is_none() {
            self.flush_at = Some(clock::mono() + FLUSH_AFTER);
        }
    }

    /// Writes what can be written, and reports a new status.
    fn flush(&mut self) {
        // The directory may have been replaced since the last error.
        if self.storage.is_err() || self.status.error.is_some() {
            self.storage = open(&self.dir, self.store).map_err(|error| StorageError::Other {
                op: "open",
                file: AUDIT.to_owned(),
                detail: error.to_string(),
            });
        }
        let storage = self.storage.as_mut().map_err(|error| error.clone());
        let error = storage.and_then(|storage| self.archive.flush(storage)).err();
        self.mark_unwritten();
        if let Some(copy) = &mut self.copy {
            copy.send(&self.archive.take_written(), clock::mono());
        }
        self.flush_at = if error.is_some() { Some(clock::mono() + FLUSH_AFTER) } else { None };
        let status = self.archive.status(error.map(|error| error.to_string()));
        if status != self.status {
            self.status = status.clone();
            self.report(ArchiveEvent::Status(Box::new(status)));
        }
    }

    /// A failure is tried again with the next flush.
    fn mark_unwritten(&mut self) {
        for log in own_logs() {
            let has_unwritten = self.archive.has_unwritten(log);
            if has_unwritten == self.marked.contains(&log) {
                continue;
            }
            if has_unwritten {
                if self.dir.file(&marker(log), Access::Create).is_ok() {
                    self.marked.insert(log);
                }
            } else if self.dir.unlink(&marker(log)).is_ok() {
                self.marked.remove(&log);
            }
        }
    }

    fn report(&self, event: ArchiveEvent) {
        let _ = self.events.send(event);
        let _ = self.waker.wake();
    }
}

/// The logs whose entries are not in the journal.
fn own_logs() -> impl Iterator<Item = LogName> {
    LogName::ALL.into_iter().filter(|log| !log.is_shared())
}

/// The file in the data directory that exists while entries of `log` cannot be written. It is
/// empty, so that it fits on a full disk.
fn marker(log: LogName) -> String {
    format!("audit-unwritten-{}", log.name())
}

/// Lets the next data directory in `dir` continue the audit log that is there, and returns the
/// numbers of its newest entries.
///
/// # Errors
/// If the log cannot be read or changed.
pub fn hand_over_audit_log(dir: &Dir) -> Result<AuditCounts, Box<dyn std::error::Error>> {
    let audit = match dir.open_dir(AUDIT) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(AuditCounts::default()),
        audit => audit?,
    };
    audit.unlink(OWNER)?;
    audit.sync()?;
    Ok(Archive::counts(&mut FileStorage::flat(audit)?)?)
}

/// Opens the directory of the audit log, or creates it. One that belongs to an earlier data
/// directory is renamed, because the numbers of its entries are used again.
fn open(dir: &Dir, store: StoreId) -> io::Result<FileStorage> {
    match dir.make_dir(AUDIT) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        made => made.and_then(|()| dir.sync())?,
    }
    let audit = dir.open_dir(AUDIT)?;
    let id = format!("{:016x}\n", store.0);
    let mut owner = Vec::new();
    match audit.file(OWNER, Access::Read) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            audit.replace(OWNER, id.as_bytes())?;
        }
        file => {
            file?.take(id.len() as u64).read_to_end(&mut owner)?;
            if owner != id.as_bytes() {
                let aside = format!("{AUDIT}-{}", clock::now().wall.0);
                dir.rename(AUDIT, &aside)?;
                warn!(to:% = aside; "the audit log of an earlier cluster was moved");
                return open(dir, store);
            }
        }
    }
    FileStorage::flat(audit)
}
