//! Counts what the oracle has seen.

/// The numbers of events in a simulation, which show whether enough has happened.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Counts {
    pub(crate) claims: u64,
    pub(crate) skips: u64,
    pub(crate) ends: u64,
    pub(crate) lost: u64,
    pub(crate) missed: u64,
    pub(crate) corrections: u64,
    /// How often jobs went on after the clock was set back a little.
    pub(crate) set_back: u64,
    pub(crate) crashes: u64,
    pub(crate) answers: u64,
    /// How often the disk was reported as full, and how many answers said that the outcome is
    /// unknown.
    pub(crate) full: u64,
    pub(crate) unknown: u64,
    pub(crate) restored: u64,
    pub(crate) retries: u64,
    /// Retries that ended because their job was deleted.
    pub(crate) dropped: u64,
    /// Fires that followed other jobs, and how many of them were given up.
    pub(crate) chained: u64,
    pub(crate) unchained: u64,
    /// Decisions of operators.
    pub(crate) operations: u64,
    /// Ephemeral jobs that were deleted after their success.
    pub(crate) completed: u64,
    /// Runs that were queued, and those that were ended for a later one.
    pub(crate) queued: u64,
    pub(crate) replaced: u64,
    /// Histories that were cleared.
    pub(crate) cleared: u64,
    pub(crate) reruns: u64,
    pub(crate) moves: u64,
    /// Runs whose offset has passed, and those that a suspension or a deletion has ended before.
    pub(crate) released: u64,
    pub(crate) cancelled: u64,
    /// Runs with nothing to do, and fires on the nodes of a parent job.
    pub(crate) idle: u64,
    pub(crate) on_parent: u64,
    /// Jobs that were enabled, and pauses that were ended, because their time had come.
    pub(crate) expiries: u64,
}

impl Counts {
    pub(crate) fn add(&mut self, other: Self) {
        self.claims += other.claims;
        self.skips += other.skips;
        self.ends += other.ends;
        self.lost += other.lost;
        self.missed += other.missed;
        self.corrections += other.corrections;
        self.set_back += other.set_back;
        self.crashes += other.crashes;
        self.answers += other.answers;
        self.full += other.full;
        self.unknown += other.unknown;
        self.restored += other.restored;
        self.retries += other.retries;
        self.dropped += other.dropped;
        self.chained += other.chained;
        self.unchained += other.unchained;
        self.operations += other.operations;
        self.completed += other.completed;
        self.queued += other.queued;
        self.replaced += other.replaced;
        self.cleared += other.cleared;
        self.reruns += other.reruns;
        self.moves += other.moves;
        self.released += other.released;
        self.cancelled += other.cancelled;
        self.idle += other.idle;
        self.on_parent += other.on_parent;
        self.expiries += other.expiries;
    }
}
