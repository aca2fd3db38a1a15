//! Collects what a turn writes into one batch, and follows the batches until they are durable.

use std::collections::VecDeque;
use std::time::Duration;

use crate::metrics::Histogram;
use bellwether_base::ident::{Index, Ticket};
use bellwether_base::time::Now;
use bellwether_consensus::cluster::Promise;
use bellwether_consensus::journal::RawRecord;
use bellwether_scheduler::run::runs_log::RunsRecord;

use super::Replica;
use crate::effect::{Batch, Durable, Effect, Effects};

/// The bounds of the times that the disk needs for a group of batches, in seconds.
const SYNC_TIMES: [f64; 7] = [0.0005, 0.001, 0.005, 0.01, 0.05, 0.1, 1.0];

/// The data that is not durable yet.
pub(super) struct Batches {
    next: Batch,
    /// Records of the runs log that are not worth a sync. Each follows one that was, so there are
    /// no more of them than runs in the worker.
    later: Vec<RunsRecord>,
    last_ticket: Ticket,
    /// The batches that the disk has, oldest first.
    pending: VecDeque<PendingBatch>,
    /// How often records were removed from the end of the journal, including removals in batches
    /// that are not durable yet.
    generation: u64,
    syncs: Histogram,
}

/// The parts of a batch that the node acts on when it is durable.
#[derive(Debug)]
pub(crate) struct PendingBatch {
    ticket: Ticket,
    promise: Option<Promise>,
    /// If the batch changes the journal: the last record of the journal after it, and the
    /// `generation`.
    end: Option<(Index, u64)>,
    runs: Vec<RunsRecord>,
}

impl PendingBatch {
    /// Its records of the runs log.
    pub(crate) fn runs(&self) -> &[RunsRecord] {
        &self.runs
    }
}

impl Batches {
    pub(super) fn new() -> Self {
        Self {
            next: Batch::default(),
            later: Vec::new(),
            last_ticket: Ticket(0),
            pending: VecDeque::new(),
            generation: 0,
            syncs: Histogram::new(&SYNC_TIMES),
        }
    }

    pub(super) fn last_ticket(&self) -> Ticket {
        self.last_ticket
    }

    pub(super) fn set_generation(&mut self, generation: u64) {
        self.generation = generation;
    }

    pub(super) fn add_records(&mut self, records: impl IntoIterator<Item = RawRecord>) {
        self.next.records.extend(records);
    }

    /// Each promise gets its own batch: it must be durable before it is sent.
    pub(super) fn add_promise(&mut self, promise: Promise, effects: &mut Effects) {
        if self.next.promise.is_some() {
            self.flush(effects);
        }
        self.next.promise = Some(promise);
    }

    /// Removes the records after `keep`.
    pub(super) fn cut(&mut self, keep: Index, effects: &mut Effects) {
        // Records that wait for the disk belong to the journal before the cut.
        self.flush(effects);
        self.next.cut = Some(keep);
        self.generation += 1;
    }

    pub(super) fn flush(&mut self, effects: &mut Effects) {
        let end = self.next.records.last().map(|raw| raw.index).or(self.next.cut);
        if self.next.promise.is_none() && end.is_none() && self.next.runs.is_empty() {
            return;
        }
        self.last_ticket.0 += 1;
        let mut batch = std::mem::take(&mut self.next);
        batch.ticket = self.last_ticket;
        self.pending.push_back(PendingBatch {
            ticket: batch.ticket,
            promise: batch.promise,
            end: end.map(|index| (index, self.generation)),
            runs: batch.runs.clone(),
        });
        effects.push(Effect::Commit(batch));
    }
}

impl Replica {
    /// Adds a record of the runs log to the next batch.
    pub(crate) fn append_run(&mut self, record: RunsRecord) {
        if record.needs_sync() {
            self.append_later_runs();
        }
        self.batches.next.runs.push(record);
    }

    /// Keeps a record of the runs log until another one needs a sync.
    pub(crate) fn append_run_later(&mut self, record: RunsRecord) {
        self.batches.later.push(record);
    }

    /// Adds the kept records to the next batch.
    pub(crate) fn append_later_runs(&mut self) {
        self.batches.next.runs.append(&mut self.batches.later);
    }

    /// The records of the runs log that wait for another one.
    #[cfg(test)]
    pub(crate) fn later_runs(&self) -> &[RunsRecord] {
        &self.batches.later
    }

    /// Sends all new data to the disk as one batch.
    pub(crate) fn flush(&mut self, effects: &mut Effects) {
        self.batches.flush(effects);
    }

    /// Whether all batches are durable, and no committed record waits.
    pub(crate) fn is_at_rest(&self) -> bool {
        self.batches.pending.is_empty() && !self.is_applying()
    }

    /// How long the disk has needed for the batches.
    pub(crate) fn syncs(&self) -> &Histogram {
        &self.batches.syncs
    }

    /// Takes the batch that has become durable. Pass it to [`Replica::promise_durable`], and then
    /// to [`Replica::records_durable`].
    pub(crate) fn take_durable(&mut self, durable: &Durable) -> Option<PendingBatch> {
        let batch = self.batches.pending.pop_front()?;
        assert_eq!(batch.ticket, durable.ticket, "batches become durable in the order given");
        if durable.synced_us > 0 {
            self.batches.syncs.observe(Duration::from_micros(durable.synced_us));
        }
        Some(batch)
    }

    /// Lets the promise of a durable batch count. Returns whether it has one.
    pub(crate) fn promise_durable(&mut self, batch: &PendingBatch, now: Now) -> bool {
        let Some(promise) = batch.promise else { return false };
        self.consensus.promise_durable(promise, now);
        true
    }

    /// Lets the records of a durable batch count. Returns whether it has changed the journal.
    pub(crate) fn records_durable(&mut self, batch: &PendingBatch, now: Now) -> bool {
        let Some((last, generation)) = batch.end else { return false };
        self.consensus.log_durable(last, generation, now);
        true
    }
}
