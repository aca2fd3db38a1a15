//! Stored responses to requests with an idempotency key. A client that repeats such a request gets
//! the same response.
//!
//! The key is part of the change's record, so both are stored or neither. A response is kept for
//! one hour by the wall times of the records, and at most [`RESPONSES_MAX`] responses are kept; the
//! oldest are dropped first. The body of a response is not stored: it is created again from the
//! current state.

use std::collections::BTreeMap;
use std::rc::Rc;

use bellwether_base::ident::{Index, JobId};
use bellwether_base::time::Wall;

/// Maximum number of stored responses.
pub(crate) const RESPONSES_MAX: usize = 100_000;
/// How long a response is kept, in milliseconds.
pub(super) const RESPONSE_KEPT_MS: i64 = 3_600_000;
/// Maximum length of a key, in bytes.
pub const KEY_MAX_BYTES: usize = 64;

/// The idempotency key of a request, with the data that is needed to repeat the response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RequestKey {
    /// The key: 1 to [`KEY_MAX_BYTES`] bytes.
    pub text: String,
    /// A fingerprint of the request. It detects that a client uses one key for two different
    /// requests.
    pub print: u64,
    /// The HTTP status of the response.
    pub status: u16,
}

/// The stored response to a request with an idempotency key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoredResponse {
    /// The key and the response's status.
    pub key: RequestKey,
    /// When the response was sent.
    pub wall: Wall,
    /// The job that was changed.
    pub job: JobId,
    /// The job's name, kept here in case the job is deleted.
    pub name: Rc<str>,
    /// Whether the request started a fire. The index of its record then identifies the fire.
    pub claimed: bool,
}

/// All stored responses.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct StoredResponses {
    by_index: BTreeMap<Index, StoredResponse>,
    by_key: BTreeMap<String, Index>,
}

impl StoredResponses {
    /// Stores the response of the record at `index`. Returns the responses that it replaces: an
    /// older one with the same key, and the oldest beyond [`RESPONSES_MAX`].
    pub(super) fn put(
        &mut self,
        index: Index,
        response: StoredResponse,
    ) -> Vec<(Index, StoredResponse)> {
        let mut dropped = Vec::new();
        let with_same_key = self.by_key.insert(response.key.text.clone(), index);
        if let Some(older) = with_same_key
            && let Some(replaced) = self.by_index.remove_entry(&older)
        {
            dropped.push(replaced);
        }
        self.by_index.insert(index, response);
        while self.by_index.len() > RESPONSES_MAX
            && let Some(oldest) = self.drop_oldest()
        {
            dropped.push(oldest);
        }
        dropped
    }

    /// Removes and returns the oldest response if it has expired at `now`. Call this until it
    /// returns `None`.
    pub(super) fn expire(&mut self, now: Wall) -> Option<(Index, StoredResponse)> {
        let (_, oldest) = self.by_index.first_key_value()?;
        if is_expired(oldest, now) { self.drop_oldest() } else { None }
    }

    /// The responses of the records from `from` to `to`, both included, oldest first.
    pub(super) fn range(
        &self,
        from: Index,
        to: Index,
    ) -> impl Iterator<Item = (Index, &StoredResponse)> {
        let to = to.max(from);
        self.by_index.range(from..=to).map(|(&index, response)| (index, response))
    }

    /// The response to the request with the key `text`, unless it has expired at `now`.
    pub(super) fn get(&self, text: &str, now: Wall) -> Option<(Index, &StoredResponse)> {
        let index = *self.by_key.get(text)?;
        let response = self.by_index.get(&index)?;
        if is_expired(response, now) { None } else { Some((index, response)) }
    }

    /// All responses, oldest first.
    pub(super) fn iter(
        &self,
    ) -> impl ExactSizeIterator<Item = (Index, &StoredResponse)> + DoubleEndedIterator {
        self.by_index.iter().map(|(&index, response)| (index, response))
    }

    fn drop_oldest(&mut self) -> Option<(Index, StoredResponse)> {
        let (index, oldest) = self.by_index.pop_first()?;
        self.by_key.remove(&oldest.key.text);
        Some((index, oldest))
    }

    pub(super) fn check(&self) {
        assert_eq!(self.by_index.len(), self.by_key.len(), "invariant: each key has one answer");
        assert!(self.by_index.len() <= RESPONSES_MAX, "invariant: few responses are kept");
        for (text, index) in &self.by_key {
            assert_eq!(
                &self.by_index[index].key.text, text,
                "invariant: the index of keys agrees with the responses"
            );
        }
    }
}

fn is_expired(response: &StoredResponse, now: Wall) -> bool {
    now.ms_since(response.wall) >= RESPONSE_KEPT_MS
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(text: &str, at: i64) -> StoredResponse {
        StoredResponse {
            key: RequestKey { text: text.into(), print: 7, status: 201 },
            wall: Wall(at),
            job: JobId(1),
            name: "a".into(),
            claimed: false,
        }
    }

    #[test]
    fn a_response_is_kept_for_an_hour() {
        let mut responses = StoredResponses::default();
        responses.put(Index(1), response("k", 1_000));
        for (later, kept) in [(0, true), (RESPONSE_KEPT_MS - 1, true), (RESPONSE_KEPT_MS, false)] {
            let found = responses.get("k", Wall(1_000 + later));
            assert_eq!(found.is_some(), kept, "{later} ms later");
        }
        responses.expire(Wall(1_000 + RESPONSE_KEPT_MS - 1));
        assert_eq!(responses.iter().len(), 1);
        responses.expire(Wall(1_000 + RESPONSE_KEPT_MS));
        assert_eq!(responses, StoredResponses::default());
        assert_eq!(responses.get("k", Wall(1_000)), None);
    }

    #[test]
    fn the_oldest_responses_are_dropped_beyond_the_limit() {
        let mut responses = StoredResponses::default();
        for index in 0..=RESPONSES_MAX as u64 {
            responses.put(Index(index), response(&index.to_string(), 5));
        }
        responses.check();
        assert_eq!(responses.get("0", Wall(5)), None);
        assert!(responses.get("1", Wall(5)).is_some());
        assert_eq!(responses.iter().len(), RESPONSES_MAX);
    }

    #[test]
    fn reusing_a_key_replaces_its_response() {
        let mut responses = StoredResponses::default();
        responses.put(Index(1), response("k", 1));
        responses.put(Index(2), response("k", 2));
        responses.check();
        assert_eq!(responses.get("k", Wall(2)).unwrap().0, Index(2));
    }
}
