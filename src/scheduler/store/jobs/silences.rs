//! The silences of one job. [`Silences::at`] decides whether the job is silenced.
//!
//! A job has one silence that began with its request, and some that were planned for a later time.
//! They add up: none changes another one. The rules are in `docs/incidents.md`.

use bellwether_base::codec::fields;
use bellwether_base::time::Wall;

use crate::store::interruptions::PauseNote;

/// Most planned silences of a job that have not ended.
pub const PLANNED_SILENCES_MAX: usize = 16;

/// A time in which no notifications about a job are sent. It begins and ends without a record.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Silence {
    /// Its first moment.
    pub since: Wall,
    /// The first moment after it.
    pub until: Wall,
    /// Who requested it, see [`crate::store::Entry::actor`].
    pub author: String,
    /// The operator's note; may be empty.
    pub note: String,
}

/// The silences of a job. One that has ended stays until its place is needed.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Silences {
    immediate: Option<Silence>,
    /// In the order of their starts, which differ.
    planned: Vec<Silence>,
}

fields!(Silence { since, until, author, note: PauseNote });
// Older schemas lack the planned ones, so they have an entry of their own in a snapshot.
fields!(Silences { immediate, ..Self::default() });

impl Silences {
    pub(super) const NONE: &'static Self = &Self { immediate: None, planned: Vec::new() };

    /// The silence in force at `at`; of several, the one that lasts longest.
    pub fn at(&self, at: Wall) -> Option<&Silence> {
        self.all().filter(|silence| silence.covers(at)).max_by_key(|silence| silence.until)
    }

    /// The silences that begin after `now`, soonest first.
    pub fn planned_after(&self, now: Wall) -> impl Iterator<Item = &Silence> {
        self.planned.iter().filter(move |silence| now < silence.since)
    }

    /// The silences that are in force at `now`, then those that begin later.
    pub fn unended(&self, now: Wall) -> impl Iterator<Item = &Silence> {
        self.all().filter(move |silence| silence.covers(now)).chain(self.planned_after(now))
    }

    /// The silence that has ended last by `now`.
    pub fn last_ended(&self, now: Wall) -> Option<&Silence> {
        self.all().filter(|silence| silence.until <= now).max_by_key(|silence| silence.until)
    }

    /// When the last silence ends, or has ended.
    pub fn end(&self) -> Option<Wall> {
        self.all().map(|silence| silence.until).max()
    }

    /// The silence whose place a new one takes at `now`: the one that is planned for the same
    /// `start`, or without a start the one in force that was not planned.
    pub fn replaced_by(&self, start: Option<Wall>, now: Wall) -> Option<&Silence> {
        match start {
            Some(start) => self.planned.iter().find(|silence| silence.since == start),
            None => self.immediate.as_ref().filter(|silence| silence.covers(now)),
        }
    }

    /// Adds a silence that is requested at its start. If it replaces one that is in force, it takes
    /// over the start of that one.
    pub fn begin(&mut self, silence: Silence) {
        let since = self.replaced_by(None, silence.since).map_or(silence.since, |it| it.since);
        self.immediate = Some(Silence { since, ..silence });
    }

    /// Adds a silence that begins later. Returns false, and changes nothing, if there are
    /// [`PLANNED_SILENCES_MAX`] others that have not ended by `now`.
    pub fn plan(&mut self, silence: Silence, now: Wall) -> bool {
        self.planned.retain(|other| other.since != silence.since);
        if self.planned.len() >= PLANNED_SILENCES_MAX {
            let Some(ended) = self.planned.iter().position(|other| other.until <= now) else {
                return false;
            };
            self.planned.remove(ended);
        }
        let position = self.planned.partition_point(|other| other.since < silence.since);
        self.planned.insert(position, silence);
        true
    }

    /// Adds the silence of a backup beside the others. Returns false, and changes nothing, if it
    /// has ended by `now`, is there already, or has no room.
    pub fn restore(&mut self, silence: Silence, now: Wall) -> bool {
        if silence.until <= now || self.all().any(|other| other.since == silence.since) {
            return false;
        }
        if silence.covers(now) && self.replaced_by(None, now).is_none() {
            self.immediate = Some(silence);
            return true;
        }
        self.plan(silence, now)
    }

    /// Ends the silences that are in force at `now`, and removes those that begin later.
    pub(crate) fn end_all(&mut self, now: Wall) {
        self.planned.retain(|silence| silence.since <= now);
        for silence in self.immediate.iter_mut().chain(&mut self.planned) {
            silence.until = silence.until.min(now);
        }
    }

    /// The planned silences, also those that have begun or ended.
    pub fn planned(&self) -> &[Silence] {
        &self.planned
    }

    /// Takes the planned silences of a snapshot. Returns false if they are invalid, or if the job
    /// has some already.
    pub(in crate::store) fn restore_planned(&mut self, planned: Vec<Silence>) -> bool {
        let is_valid = self.planned.is_empty()
            && (1..=PLANNED_SILENCES_MAX).contains(&planned.len())
            && planned.is_sorted_by(|one, next| one.since < next.since);
        self.planned = planned;
        is_valid
    }

    fn all(&self) -> impl Iterator<Item = &Silence> {
        self.immediate.iter().chain(&self.planned)
    }
}

impl Silence {
    fn covers(&self, at: Wall) -> bool {
        (self.since..self.until).contains(&at)
    }
}
