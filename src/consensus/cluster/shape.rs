//! Stores the epochs of all records in a journal, without the records themselves.

use bellwether_base::ident::{Epoch, Index};

use super::message::EntryId;
use super::rules::may_follow;

/// Where a journal begins and ends, and where each epoch begins.
///
/// The records up to the base are in a snapshot. The epochs before the base are not known.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LogShape {
    base: EntryId,
    last: Index,
    /// The first record of each epoch behind the base, in order.
    epochs: Vec<EntryId>,
}

impl LogShape {
    /// An empty journal after `base`.
    pub fn behind(base: EntryId) -> Self {
        Self { base, last: base.index, epochs: Vec::new() }
    }

    /// The last record, or the base.
    pub fn last(&self) -> EntryId {
        let epoch = self.epochs.last().map_or(self.base.epoch, |first| first.epoch);
        EntryId { epoch, index: self.last }
    }

    /// The last record that is only in a snapshot.
    pub fn base(&self) -> EntryId {
        self.base
    }

    /// The epoch of the record at `index`; `None` before the base and after the last record.
    pub fn epoch_at(&self, index: Index) -> Option<Epoch> {
        if index < self.base.index || index > self.last {
            return None;
        }
        let behind = self.epochs.partition_point(|first| first.index <= index);
        Some(behind.checked_sub(1).map_or(self.base.epoch, |at| self.epochs[at].epoch))
    }

    /// Whether this record is in the journal.
    pub fn holds(&self, entry: EntryId) -> bool {
        self.epoch_at(entry.index) == Some(entry.epoch)
    }

    /// The record at `index`, which must be between the base and the last record.
    pub(crate) fn id_at(&self, index: Index) -> EntryId {
        let Some(epoch) = self.epoch_at(index) else { return self.base };
        EntryId { epoch, index }
    }

    /// The first record of the same epoch as the record at `index`, as far as it is known.
    pub(crate) fn first_of_epoch_at(&self, index: Index) -> Index {
        let behind = self.epochs.partition_point(|first| first.index <= index);
        behind.checked_sub(1).map_or(self.base.index, |at| self.epochs[at].index)
    }

    /// The last record with this epoch or a lower one.
    pub(crate) fn last_up_to(&self, epoch: Epoch) -> EntryId {
        let later = self.epochs.iter().find(|first| first.epoch > epoch);
        let index = later.map_or(self.last, |first| Index(first.index.0 - 1));
        self.id_at(index)
    }

    /// Appends a record of `epoch`, and returns its identity.
    ///
    /// # Panics
    /// When the last record has a higher epoch.
    pub fn push(&mut self, epoch: Epoch) -> EntryId {
        let last = self.last();
        assert!(
            may_follow(last.epoch, epoch),
            "invariant: epochs never decrease along the journal"
        );
        let entry = EntryId { epoch, index: Index(last.index.0 + 1) };
        if epoch != last.epoch {
            self.epochs.push(entry);
        }
        self.last = entry.index;
        entry
    }

    /// Removes all records after `index`, which is not below the base.
    pub fn cut(&mut self, index: Index) {
        assert!(index >= self.base.index, "invariant: records in a snapshot are never removed");
        self.last = self.last.min(index);
        self.epochs.retain(|first| first.index <= index);
    }

    /// Makes the record at `index` the base, as a snapshot contains the records up to it.
    pub(crate) fn rebase(&mut self, index: Index) {
        if index <= self.base.index || index > self.last {
            return;
        }
        self.base = self.id_at(index);
        self.epochs.retain(|first| first.index > index);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(epoch: u64, index: u64) -> EntryId {
        EntryId { epoch: Epoch(epoch), index: Index(index) }
    }

    /// Against the plain list of epochs.
    #[test]
    fn a_shape_is_equivalent_to_a_list_of_epochs() {
        let mut rng = bellwether_base::rng::Rng::new(7);
        for round in 0..300 {
            let mut base = rng.below(5);
            let mut epochs = vec![base; base as usize + 1];
            let mut shape = LogShape::behind(place(base, base));
            for _ in 0..rng.below(40) {
                match rng.below(10) {
                    0 => {
                        let keep = base + rng.below(epochs.len() as u64 - base);
                        epochs.truncate(keep as usize + 1);
                        shape.cut(Index(keep));
                    }
                    1 => {
                        base += rng.below(epochs.len() as u64 - base);
                        shape.rebase(Index(base));
                    }
                    _ => {
                        let epoch = epochs.last().unwrap() + rng.below(5) / 3;
                        epochs.push(epoch);
                        let wanted = place(epoch, epochs.len() as u64 - 1);
                        assert_eq!(shape.push(Epoch(epoch)), wanted, "round {round}");
                    }
                }
                let last = epochs.len() as u64 - 1;
                assert_eq!(shape.last(), place(epochs[last as usize], last));
                for index in 0..last + 2 {
                    let known = (base..=last).contains(&index);
                    let wanted = known.then(|| Epoch(epochs[index as usize]));
                    assert_eq!(shape.epoch_at(Index(index)), wanted, "round {round}");
                    let Some(epoch) = wanted else { continue };
                    let first = (base..=last).find(|&i| epochs[i as usize] == epoch.0);
                    assert_eq!(Some(shape.first_of_epoch_at(Index(index))), first.map(Index));
                    let up_to = (base..=last).rfind(|&i| epochs[i as usize] <= epoch.0);
                    assert_eq!(Some(shape.last_up_to(epoch).index), up_to.map(Index));
                }
            }
        }
    }
}
