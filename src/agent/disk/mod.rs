//! The disk thread: the only thread that syncs the journal.
//!
//! The thread takes the node's tasks from a queue, in order. All waiting batches form one group,
//! which needs one write and one fdatasync for each log. Batches that arrive in the meantime form
//! the next group. If a write finds no space, the thread keeps the group and tries every second.
//! Between groups, it writes the next step of a snapshot. After any other error the thread ends,
//! and so does the process: the next start determines which data is durable.
//!
//! `datadir` opens or creates the data directory, and `storage` gives the journal its files. The
//! thread writes with `group_commit`, serves `read`, and watches the free `space`. `audit` is
//! a thread of its own, which a snapshot waits for.

pub(super) mod audit;
pub(super) mod audit_copy;
pub(super) mod datadir;
mod group_commit;
pub(super) mod read;
pub(super) mod space;
pub(super) mod storage;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, TryRecvError, bounded, unbounded};
use log::warn;
use mio::Waker;

use bellwether_base::ident::Index;
use bellwether_base::time::Mono;
use bellwether_consensus::journal::{Outputs, SnapshotProgress, WriteError};
use bellwether_node::{Batch, DiskSpace, Input, SnapshotEvent, SnapshotWork};
use bellwether_scheduler::run::runs_log::RunsRecord;
use bellwether_sys::{clock, process};
use datadir::Files;
use group_commit::{WriteGroup, raw_runs};
use read::{Read, SnapshotParts};
use space::Room;

/// Maximum number of tasks in the queue. If the queue were full, the event loop would wait for the
/// disk. The node's limits on runs and requests keep the number of tasks far below this. The
/// channel has no limit of its own, because it would then allocate memory for all tasks at once.
const QUEUE_MAX: usize = 16_384;
/// How long the thread waits between two checks of the free space, or between two attempts to
/// write, while disk space is low.
const ROOM_PAUSE: Duration = Duration::from_secs(1);
/// How often it checks the free space while there is enough, and nothing is written.
const IDLE_PAUSE: Duration = Duration::from_mins(1);
/// For how long the free space counts as known while there is enough. A write that finds none says
/// so by itself.
const SPACE_KNOWN: Duration = Duration::from_millis(20);

/// How long a snapshot waits for the audit log between two groups.
const AUDIT_PAUSE: Duration = Duration::from_millis(1);

/// A task for the disk thread.
#[derive(Debug)]
pub(super) enum DiskTask {
    Commit(Batch),
    Snapshot(Index, SnapshotWork),
    Read(Read),
    CompactRuns(Vec<RunsRecord>),
    StoreVoters(Vec<SocketAddr>),
    /// Remember the alerts that this node has sent by itself.
    StoreOutages(Vec<u8>),
}

/// What the disk thread reports: input for the node, or why the disk has failed. Nothing more
/// becomes durable after a failure.
pub(super) type DiskResult = Result<Input, String>;

/// The event loop's side of the disk thread.
#[derive(Debug)]
pub(super) struct Disk {
    /// `None` ends the thread.
    tasks: Option<Sender<DiskTask>>,
    /// Has a message if the thread has taken tasks since the last one was received.
    taken: Receiver<()>,
    done: Receiver<DiskResult>,
    thread: Option<JoinHandle<()>>,
    /// Keeps the waker open after the thread has ended. The thread's last report is that the disk
    /// has failed. If the waker were closed with the thread, the event loop might miss this event.
    _waker: Arc<Waker>,
}

impl Disk {
    /// Starts the thread, which writes to `files` and monitors the free disk space with `room`. It
    /// wakes the event loop through `waker` when it has results.
    pub(super) fn start(
        files: Files,
        room: Room,
        audit: audit::Queue,
        waker: &Arc<Waker>,
    ) -> std::io::Result<Self> {
        let (tasks, tasks_in) = unbounded();
        let (done_out, done) = unbounded();
        let (taken_out, taken) = bounded(1);
        let mut thread = Thread {
            files,
            room,
            audit,
            space_checked_at: None,
            has_written: false,
            done: done_out,
            taken: taken_out,
            waker: Arc::clone(waker),
            stuck: None,
            snapshot: None,
            parts: SnapshotParts::default(),
        };
        // Cutting a torn write frees the reserve of its log, and other programs may take that.
        thread.check_space();
        let builder = thread::Builder::new().name("disk".into()).stack_size(256 * 1024);
        let thread = builder.spawn(move || thread.run(&tasks_in))?;
        Ok(Self {
            tasks: Some(tasks),
            taken,
            done,
            thread: Some(thread),
            _waker: Arc::clone(waker),
        })
    }

    /// Queues a task, and waits for that while the queue is full. Does nothing if the thread has
    /// ended after an error.
    pub(super) fn push(&self, task: DiskTask) {
        let Some(tasks) = &self.tasks else { return };
        let Some(thread) = &self.thread else { return };
        while tasks.len() >= QUEUE_MAX {
            if self.taken.recv().is_err() {
                break;
            }
        }
        let _ = tasks.send(task);
        thread.thread().unpark();
    }

    /// How many results are there. The waker reports those that come later.
    pub(super) fn results(&self) -> usize {
        self.done.len()
    }

    /// The next result, if there is one.
    pub(super) fn poll(&self) -> Option<DiskResult> {
        self.done.try_recv().ok()
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.tasks = None;
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            let _ = thread.join();
        }
    }
}

/// What the thread waits for before it takes tasks. It stops waiting when the queue is closed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum DiskWait {
    Nothing,
    /// A task, but no longer than this.
    Task(Duration),
}

impl DiskWait {
    /// The next task; `Empty` if none came.
    fn next(self, tasks: &Receiver<DiskTask>) -> Result<DiskTask, TryRecvError> {
        let Self::Task(longest) = self else { return tasks.try_recv() };
        let began = clock::mono();
        // The channel's own blocking receive spins and yields before it sleeps. On a busy machine,
        // the thread would give up the processor just before the next task arrives.
        loop {
            let left = longest.saturating_sub(clock::mono().since(began));
            match tasks.try_recv() {
                Err(TryRecvError::Empty) if !left.is_zero() => thread::park_timeout(left),
                next => return next,
            }
        }
    }
}

struct Thread {
    files: Files,
    room: Room,
    audit: audit::Queue,
    /// When the free space was last checked after a write.
    space_checked_at: Option<Mono>,
    /// Whether a log was written since then. It may be in a new file, which has no reserve yet.
    has_written: bool,
    done: Sender<DiskResult>,
    taken: Sender<()>,
    waker: Arc<Waker>,
    /// The group that could not be written because the disk was full.
    stuck: Option<WriteGroup>,
    snapshot: Option<OpenSnapshot>,
    parts: SnapshotParts,
}

/// A snapshot that is being written.
struct OpenSnapshot {
    index: Index,
    /// Set once all chunks are written.
    ending: Option<KeptOutputs>,
    /// Receives whether the audit log has the changes in the records that the snapshot replaces.
    /// `None` once it has said so, and for a snapshot from the leader.
    audited: Option<Receiver<bool>>,
}

/// Of the records before `keep_before`, only those in `keep` keep their output.
struct KeptOutputs {
    keep: Vec<Index>,
    keep_before: Index,
}

impl Thread {
    fn run(&mut self, tasks: &Receiver<DiskTask>) {
        // Best effort: on older kernels commits take longer while the machine is busy.
        let _ = process::ask_for_short_slices();
        let mut pulled = VecDeque::new();
        loop {
            let next = self.wait(&pulled).next(tasks);
            let is_open = !matches!(next, Err(TryRecvError::Disconnected));
            if let Ok(task) = next {
                pulled.push_back(task);
            }
            pulled.extend(tasks.try_iter());
            // A message that was not received yet says the same.
            let _ = self.taken.try_send(());
            // When the agent stops, the thread does not wait for free disk space. The group that
            // could not be written was never reported as durable.
            if !is_open && (pulled.is_empty() || self.stuck.is_some()) {
                return;
            }
            if let Err(error) = self.turn(&mut pulled) {
                return self.report(Err(error.to_string()));
            }
        }
    }

    fn wait(&self, pulled: &VecDeque<DiskTask>) -> DiskWait {
        if self.stuck.is_some() {
            return DiskWait::Task(ROOM_PAUSE);
        }
        let ends = self.snapshot.as_ref().is_some_and(|snapshot| snapshot.ending.is_some());
        if !pulled.is_empty() || ends {
            return DiskWait::Nothing;
        }
        if self.has_written {
            return DiskWait::Task(SPACE_KNOWN);
        }
        match self.room.space() {
            DiskSpace::Enough => DiskWait::Task(IDLE_PAUSE),
            DiskSpace::Low | DiskSpace::Full => DiskWait::Task(ROOM_PAUSE),
        }
    }

    /// Writes one group of batches or does one other task, then one step of the snapshot.
    fn turn(&mut self, pulled: &mut VecDeque<DiskTask>) -> Result<(), WriteError> {
        let group = match self.stuck.take() {
            Some(stuck) => {
                self.read_all(pulled);
                stuck
            }
            None => WriteGroup::new(next_group(pulled)),
        };
        if !group.is_empty() {
            if !self.commit(group)? {
                return Ok(());
            }
        } else if pulled.is_empty() || self.room.space() != DiskSpace::Enough {
            self.check_space();
        }
        match pulled.pop_front() {
            None => {}
            Some(DiskTask::Commit(batch)) => pulled.push_front(DiskTask::Commit(batch)),
            Some(DiskTask::CompactRuns(live)) => self.compact_runs(&live)?,
            Some(DiskTask::Snapshot(index, work)) => self.snapshot_work(index, work)?,
            Some(DiskTask::Read(read)) => self.read(read),
            Some(DiskTask::StoreVoters(addresses)) => self.store_voters(&addresses),
            Some(DiskTask::StoreOutages(bytes)) => {
                crate::outages::store(self.files.storage.top(), &bytes);
            }
        }
        self.step_snapshot()
    }

    /// Makes a group durable and reports it, or keeps it if the disk is full. Returns whether it is
    /// durable.
    fn commit(&mut self, mut group: WriteGroup) -> Result<bool, WriteError> {
        let has_snapshot = self.snapshot.is_some();
        let begun = clock::mono();
        let (written, gave_up) =
            group.write_or_make_room(&mut self.files, &mut self.room, has_snapshot);
        if gave_up {
            self.give_up_snapshot(WriteError::NoSpace)?;
        }
        match written {
            Ok(()) => {}
            Err(WriteError::NoSpace) => {
                self.stuck = Some(group);
                let change = self.room.exhausted(&self.files.storage, begun);
                self.report_space(change);
                return Ok(false);
            }
            Err(error) => return Err(error),
        }
        let synced_us = clock::mono().since(begun).as_micros().try_into().unwrap_or(u64::MAX);
        // Report the free space before the completions, so that the node knows that the full disk
        // delayed these batches.
        self.has_written = true;
        let is_known = self.space_checked_at.is_some_and(|at| begun.since(at) < SPACE_KNOWN);
        if !is_known || self.room.space() != DiskSpace::Enough {
            self.space_checked_at = Some(begun);
            self.check_space();
        }
        for durable in group.completions(&self.files, synced_us) {
            self.send(Ok(Input::Durable(durable)));
        }
        self.wake();
        Ok(true)
    }

    fn check_space(&mut self) {
        self.has_written = false;
        let before = self.room.runs_left();
        let segment = self.files.journal.newest_segment();
        let change = self.room.check(&mut self.files.storage, segment, clock::mono());
        if self.room.runs_left() != before {
            self.report(Ok(Input::RunsLeft(self.room.runs_left())));
        }
        self.report_space(change);
    }

    fn report_space(&self, change: Option<DiskSpace>) {
        if let Some(space) = change {
            self.report(Ok(Input::Space(space)));
        }
    }

    fn compact_runs(&mut self, live: &[RunsRecord]) -> Result<(), WriteError> {
        let encoded: Vec<(u8, Vec<u8>)> =
            live.iter().map(|record| (record.kind(), record.encode())).collect();
        self.has_written = true;
        match self.files.runs.compact(&mut self.files.storage, &raw_runs(&encoded)) {
            // The old file stays in use; the node asks again when it has grown.
            Ok(()) | Err(WriteError::NoSpace) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn store_voters(&self, addresses: &[SocketAddr]) {
        let Files { storage, hard, .. } = &self.files;
        if let Err(why) = datadir::voters::store(storage.top(), hard, addresses) {
            warn!(why:%; "cannot store the addresses of the voters; a restart may need join");
        }
    }

    fn snapshot_work(&mut self, index: Index, work: SnapshotWork) -> Result<(), WriteError> {
        let Files { storage, journal, .. } = &mut self.files;
        let is_ours = self.snapshot.as_ref().is_some_and(|snapshot| snapshot.index == index);
        let done = match work {
            SnapshotWork::Begin => {
                let audited = Some(self.audit.confirm());
                self.snapshot = Some(OpenSnapshot { index, ending: None, audited });
                journal.snapshot_begin(storage, index)
            }
            SnapshotWork::BeginFrom(position) => {
                self.snapshot = Some(OpenSnapshot { index, ending: None, audited: None });
                journal.snapshot_begin_from_peer(storage, position)
            }
            // The thread has abandoned this snapshot, and the node did not know that yet.
            SnapshotWork::Part(_) | SnapshotWork::End(..) | SnapshotWork::Abort if !is_ours => {
                return Ok(());
            }
            SnapshotWork::Part(chunks) => {
                let written =
                    chunks.iter().try_for_each(|chunk| journal.snapshot_chunk(storage, chunk));
                if written.is_ok() {
                    self.report(Ok(Input::Snapshot(index, SnapshotEvent::PartWritten)));
                }
                written
            }
            SnapshotWork::End(chunks, keep, keep_before) => {
                if let Some(snapshot) = &mut self.snapshot {
                    snapshot.ending = Some(KeptOutputs { keep, keep_before });
                }
                chunks.iter().try_for_each(|chunk| journal.snapshot_chunk(storage, chunk))
            }
            SnapshotWork::Abort => {
                self.snapshot = None;
                return journal.snapshot_abort(storage);
            }
        };
        match done {
            Ok(()) => Ok(()),
            Err(error) => self.give_up_snapshot(error),
        }
    }

    fn step_snapshot(&mut self) -> Result<(), WriteError> {
        let Some(snapshot) = &mut self.snapshot else { return Ok(()) };
        let Some(KeptOutputs { keep, keep_before }) = &snapshot.ending else { return Ok(()) };
        let index = snapshot.index;
        if let Some(audited) = &snapshot.audited {
            match audited.recv_timeout(AUDIT_PAUSE) {
                Ok(true) => snapshot.audited = None,
                Err(error) if error.is_timeout() => return Ok(()),
                Ok(false) | Err(_) => {
                    warn!(why = "the audit log is not complete"; "snapshot aborted");
                    self.snapshot = None;
                    self.report(Ok(Input::Snapshot(index, SnapshotEvent::GivenUp)));
                    return self.files.journal.snapshot_abort(&mut self.files.storage);
                }
            }
        }
        let outputs = Outputs { extract: &read::output_of, keep, keep_before: *keep_before };
        let Files { storage, journal, .. } = &mut self.files;
        match journal.snapshot_finish_step(storage, &outputs) {
            Ok(SnapshotProgress::More) => Ok(()),
            Ok(SnapshotProgress::Done) => {
                self.snapshot = None;
                self.has_written = true;
                let digest = journal.snapshot_digest().unwrap_or_default();
                self.report(Ok(Input::Snapshot(index, SnapshotEvent::InForce(digest))));
                Ok(())
            }
            Err(error) => self.give_up_snapshot(error),
        }
    }

    /// Abandons the snapshot. The only consequence is that the old segments of the journal take up
    /// disk space for longer. Returns any error except a full disk.
    fn give_up_snapshot(&mut self, error: WriteError) -> Result<(), WriteError> {
        let given_up = self.snapshot.take();
        match error {
            WriteError::NoSpace | WriteError::Damaged(_) | WriteError::NotNewer => {
                warn!(why:% = error; "snapshot aborted");
                if let Some(OpenSnapshot { index, .. }) = given_up {
                    self.report(Ok(Input::Snapshot(index, SnapshotEvent::GivenUp)));
                }
                Ok(())
            }
            WriteError::Failed(_) | WriteError::Poisoned => Err(error),
        }
    }

    /// Carries out all waiting reads. They need no free space, so they continue while the disk is
    /// full.
    fn read_all(&mut self, pulled: &mut VecDeque<DiskTask>) {
        for work in std::mem::take(pulled) {
            match work {
                DiskTask::Read(read) => self.read(read),
                other @ (DiskTask::Commit(_)
                | DiskTask::Snapshot(..)
                | DiskTask::CompactRuns(_)
                | DiskTask::StoreVoters(_)
                | DiskTask::StoreOutages(_)) => {
                    pulled.push_back(other);
                }
            }
        }
    }

    fn read(&mut self, read: Read) {
        let Files { storage, journal, .. } = &mut self.files;
        let input = match read {
            Read::Outputs(stream, records) => {
                Input::Outputs(stream, read::outputs(storage, journal, &records))
            }
            Read::Spool(to, question) => {
                Input::Spool(to, question.number, read::spool(storage, &question))
            }
            Read::OrphanEnd(run, end) => {
                Input::ProcessGone(run, Some(read::orphan_end(storage, run, end)))
            }
            Read::Records(from) => Input::Records(read::records(storage, journal, from)),
            Read::Snapshot(to, index, part) => {
                match self.parts.read(storage, journal, index, part) {
                    Some(part) => Input::SnapshotPart(to, part),
                    // The follower asks again.
                    None => return,
                }
            }
        };
        self.report(Ok(input));
    }

    fn report(&self, result: DiskResult) {
        self.send(result);
        self.wake();
    }

    fn send(&self, result: DiskResult) {
        // When the event loop has ended, this thread ends at its next turn.
        let _ = self.done.send(result);
    }

    fn wake(&self) {
        let _ = self.waker.wake();
    }
}

/// All batches at the head of the queue.
fn next_group(pulled: &mut VecDeque<DiskTask>) -> Vec<Batch> {
    let mut group = Vec::new();
    while let Some(work) = pulled.pop_front() {
        match work {
            DiskTask::Commit(batch) => group.push(batch),
            other @ (DiskTask::Snapshot(..)
            | DiskTask::Read(_)
            | DiskTask::CompactRuns(_)
            | DiskTask::StoreVoters(_)
            | DiskTask::StoreOutages(_)) => {
                pulled.push_front(other);
                break;
            }
        }
    }
    group
}

#[cfg(test)]
mod tests {
    use bellwether_base::ident::{Epoch, Ticket};
    use bellwether_consensus::journal::{Blocks, RUNS_FILE, RawRecord};
    use bellwether_scheduler::audit::{Archive, Retention};

    use super::audit::AuditWriter;
    use super::datadir::Birth;
    use super::{datadir, *};

    fn audit_writer(files: &Files, waker: &Arc<Waker>) -> AuditWriter {
        let retention = Retention { age: Duration::MAX, bytes: u64::MAX };
        let dir = (files.storage.top().try_clone().unwrap(), files.hard.store);
        AuditWriter::start(dir, Archive::new("n".into(), retention), None, waker).unwrap()
    }

    #[test]
    fn a_new_runs_log_gets_its_reserve_without_a_further_write() {
        let temp = tempfile::tempdir().unwrap();
        let mut files = datadir::open(temp.path(), Birth::Alone).unwrap().files;
        let poll = mio::Poll::new().unwrap();
        let waker = Arc::new(Waker::new(poll.registry(), mio::Token(0)).unwrap());
        let audit = audit_writer(&files, &waker);
        let mut thread = Thread {
            room: Room::open(&mut files.storage, 1 << 20),
            files,
            audit: audit.queue(),
            space_checked_at: None,
            has_written: false,
            done: unbounded().0,
            taken: bounded(1).0,
            waker,
            stuck: None,
            snapshot: None,
            parts: SnapshotParts::default(),
        };
        for (task, has_reserve, pause) in [
            (None, true, IDLE_PAUSE),
            (Some(DiskTask::CompactRuns(Vec::new())), false, SPACE_KNOWN),
            (None, true, IDLE_PAUSE),
        ] {
            let mut pulled = VecDeque::from_iter(task);
            thread.turn(&mut pulled).unwrap();
            assert_eq!(thread.files.storage.bytes_beyond(RUNS_FILE).unwrap() > 0, has_reserve);
            assert_eq!(thread.wait(&pulled), DiskWait::Task(pause));
        }
    }

    #[test]
    fn tasks_are_done_in_order_and_all_of_them_before_the_end() {
        let temp = tempfile::tempdir().unwrap();
        let mut files = datadir::open(temp.path(), Birth::Alone).unwrap().files;
        let first = files.journal.last().index.0 + 1;
        let room = Room::open(&mut files.storage, 0);
        let poll = mio::Poll::new().unwrap();
        let waker = Arc::new(Waker::new(poll.registry(), mio::Token(0)).unwrap());
        let audit = audit_writer(&files, &waker);
        let disk = Disk::start(files, room, audit.queue(), &waker).unwrap();
        let done = disk.done.clone();
        // More than the queue holds, so that the sender has to wait.
        let count = QUEUE_MAX as u64 + 100;
        for number in 0..count {
            let index = Index(first + number);
            let payload = Vec::new();
            let record = RawRecord { index, epoch: Epoch(0), kind: 1, schema: 1, payload };
            let ticket = Ticket(number);
            disk.push(DiskTask::Commit(Batch {
                ticket,
                records: vec![record],
                ..Batch::default()
            }));
        }
        drop(disk);
        let tickets = done.try_iter().map(|done| match done {
            Ok(Input::Durable(durable)) => durable.ticket.0,
            other => panic!("{other:?}"),
        });
        assert!(tickets.eq(0..count));
    }
}
