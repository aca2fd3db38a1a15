//! Rebuilds the state from a journal.

use bellwether_consensus::journal::{JournalItem, SnapshotMeta};

use super::{Entry, SnapshotError, SnapshotLoader, State};

/// Reads the items of a journal in the order of [`JournalItem`]. Each error is a clause about the
/// bytes, such as "has ..." or "does not ...", as [`bellwether_consensus::journal::Visit`] expects.
#[derive(Debug, Default)]
pub struct Replay {
    loading: Option<(SnapshotMeta, SnapshotLoader)>,
    state: State,
}

impl Replay {
    /// Starts with the empty state, before the first record.
    pub fn new() -> Self {
        Self::default()
    }

    /// Reads the next item, and returns the record if the item is one. The end of a snapshot
    /// replaces the state by that of the snapshot.
    ///
    /// # Errors
    /// When this version can't read the item.
    pub fn take(&mut self, item: JournalItem<'_>) -> Result<Option<Entry>, String> {
        match item {
            JournalItem::Snapshot(meta) => self.loading = Some((meta, SnapshotLoader::new())),
            JournalItem::SnapshotChunk(bytes) => {
                let loaded = self.loading.as_mut().map(|(_, loader)| loader.chunk(bytes));
                loaded.unwrap_or(Ok(())).map_err(|error| clause(&error))?;
            }
            JournalItem::SnapshotEnd => {
                let Some((meta, loader)) = self.loading.take() else { return Ok(None) };
                let state = loader.finish().map_err(|error| clause(&error))?;
                if (state.applied(), state.epoch()) != (meta.position.index, meta.position.epoch) {
                    return Err(
                        "has a state whose index or epoch differs from its header".to_owned()
                    );
                }
                self.state = state;
            }
            JournalItem::Record(raw) => {
                let entry = Entry::decode(raw.index, raw.epoch, raw.kind, raw.schema, raw.payload);
                return entry.map(Some).map_err(|error| error.to_string());
            }
        }
        Ok(None)
    }

    /// Applies a record that [`Self::take`] returned, unless the snapshot already includes it.
    ///
    /// # Errors
    /// When the record does not continue the state: records are missing before it, or its epoch is
    /// too low.
    pub fn apply(&mut self, entry: Entry) -> Result<(), String> {
        let next = self.state.applied().0 + 1;
        if entry.index.0 > next || (entry.index.0 == next && entry.epoch < self.state.epoch()) {
            return Err("does not continue the state".to_owned());
        }
        if entry.index.0 == next {
            self.state.apply(entry);
        }
        Ok(())
    }

    /// The current state.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Returns the final state.
    pub fn into_state(self) -> State {
        self.state
    }
}

fn clause(error: &SnapshotError) -> String {
    match error {
        SnapshotError::Bytes(error) => error.to_string(),
        SnapshotError::Order(what) => format!("has {what}"),
    }
}
