//! The times in which the cluster decided no due times, each with the reason. They explain why a
//! run was missed.
//!
//! A leader that takes over does not know when the last one failed. So an interruption begins at
//! the time of the last record before the takeover, although the cluster may have had a leader for
//! longer.

use std::collections::VecDeque;

use bellwether_base::codec::{DecodeError, Decoded, Decoder, Encoder, fields, variants};
use bellwether_base::ident::{Index, NodeId};
use bellwether_base::time::{Second, Wall};

use super::State;

/// Maximum length of the note of a pause or a silence, in bytes.
pub const PAUSE_NOTE_MAX_BYTES: usize = 4_096;
/// Maximum number of interruptions. Beyond it, the oldest is forgotten.
pub(crate) const INTERRUPTIONS_MAX: usize = 1_000;
/// Shortest interruption that is kept, in milliseconds. A leader may hand over in less.
const SHORTEST_MS: i64 = 1_000;

/// A time in which the cluster decided no due times.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Interruption {
    /// The last time at which the cluster is known to have decided due times.
    pub from: Wall,
    /// When the cluster continued to decide due times.
    pub until: Wall,
    /// The reason.
    pub cause: InterruptionCause,
}

/// Why the cluster decided no due times for some time.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum InterruptionCause {
    /// There was no leader until this node took over.
    NoLeader(NodeId),
    /// The cluster was paused, with this note, and has dropped the due times.
    Pause(String),
    /// The leader had a full disk, or a voter that the majority needed had one.
    DiskFull,
    /// The clock of the leader jumped forward: its machine slept, or the clock was set.
    ClockJump,
    /// The cluster was paused, with this note, and has left the due times to `catchup`.
    Deferral(String),
}

fields!(Interruption { from, until, cause } check Interruption::check);

variants!(InterruptionCause "reason of an interruption" {
    NoLeader = 0 "no_leader" (leader),
    Pause = 1 "pause" (note: PauseNote as (note.show())),
    DiskFull = 2 "disk_full",
    ClockJump = 3 "clock_jump",
    Deferral = 4 "deferral" (note: PauseNote as (note.show())),
});

impl Interruption {
    fn check(&self) -> Result<(), &'static str> {
        if self.from <= self.until { Ok(()) } else { Err("order of times") }
    }
}

/// The reason and the start of a pause.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Paused {
    /// The last second whose due times are still run.
    pub since: Second,
    /// The operator's note; may be empty.
    pub note: String,
    /// The first second after the pause, if it ends by itself.
    pub until: Option<Second>,
    /// Who requested it, see [`super::Entry::actor`]; empty if that is not known.
    pub author: String,
    /// The record that has begun it; 0 if that was before `Feature::Steps`.
    pub began: Index,
    /// Whether its end drops its due times, although it defers all other work.
    pub skips: bool,
}

impl Paused {
    /// Whether dependent jobs and offsets wait for its end, instead of being missed.
    pub fn defers(&self) -> bool {
        self.began != Index(0)
    }

    /// Whether its due times follow `catchup` when it ends.
    pub fn keeps_due_times(&self) -> bool {
        self.defers() && !self.skips
    }

    /// Whether it has more than the header of a snapshot holds.
    pub(super) fn has_details(&self) -> bool {
        self.until.is_some() || !self.author.is_empty() || self.defers() || self.skips
    }
}

// Older schemas lack the other fields, so they have an entry of their own in a snapshot.
fields!(Paused { since, note: PauseNote, ..Self::default() });

/// Encodes the note of a pause, whose length is limited.
pub(super) enum PauseNote {}

impl PauseNote {
    pub(super) fn encode(note: &String, out: &mut Encoder) {
        assert!(note.len() <= PAUSE_NOTE_MAX_BYTES, "the caller limits the length of the note");
        out.put(note);
    }

    pub(super) fn decode(input: &mut Decoder<'_>) -> Decoded<String> {
        let note: String = input.get()?;
        if note.len() <= PAUSE_NOTE_MAX_BYTES {
            Ok(note)
        } else {
            Err(DecodeError::Invalid("length of a note"))
        }
    }
}

/// The interruptions, in the order in which they ended.
pub(super) type Interruptions = VecDeque<Interruption>;

impl State {
    /// The interruptions, oldest first; at most [`INTERRUPTIONS_MAX`]. The current pause is not
    /// among them.
    pub fn interruptions(
        &self,
    ) -> impl ExactSizeIterator<Item = &Interruption> + DoubleEndedIterator {
        self.interruptions.iter()
    }

    /// The past pause that has dropped the due time `due`, and its note.
    pub fn former_pause(&self, due: Second) -> Option<(&Interruption, &str)> {
        self.interruptions_at(due).find_map(|it| match &it.cause {
            InterruptionCause::Pause(note) => Some((it, note.as_str())),
            _ => None,
        })
    }

    /// The past pause that has deferred the due time `due`, and its note.
    pub fn former_deferral(&self, due: Second) -> Option<(&Interruption, &str)> {
        self.interruptions_at(due).find_map(|it| match &it.cause {
            InterruptionCause::Deferral(note) => Some((it, note.as_str())),
            _ => None,
        })
    }

    /// When the last pause that has deferred its due times has ended.
    pub(crate) fn last_deferral_end(&self) -> Option<Wall> {
        let is_deferral = |it: &&Interruption| matches!(it.cause, InterruptionCause::Deferral(_));
        // An end after the newest record was written by a clock that was ahead.
        self.interruptions().rfind(is_deferral).map(|it| it.until.min(self.newest_wall))
    }

    fn interruptions_at(&self, due: Second) -> impl Iterator<Item = &Interruption> {
        self.interruptions()
            .rev()
            .filter(move |it| it.from.second() < due && due <= it.until.second())
    }

    /// Keeps an interruption, if all servers can read it.
    pub(super) fn keep_interruption(&mut self, interruption: Interruption) {
        let Interruption { from, until, .. } = interruption;
        if until.ms_since(from) < SHORTEST_MS || !self.keeps_past() {
            return;
        }
        self.interruptions.push_back(interruption);
        if self.interruptions.len() > INTERRUPTIONS_MAX {
            self.interruptions.pop_front();
        }
    }
}
