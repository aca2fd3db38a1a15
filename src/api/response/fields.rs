//! The query parameter `fields`, with which a client gets only some keys of the objects in a list.

use bellwether_base::english::did_you_mean;
use bellwether_base::text::{escape_control, nearest};
use bellwether_json::compact::pairs;

use crate::Call;
use crate::error::ApiError;
use crate::router::call::bad_query;
use crate::router::params::FIELDS;
use crate::types::JobStateKeys;

/// Most characters of an unknown key that an error message shows.
const SHOWN_MAX: usize = 64;

/// The keys that a client wants; all of them by default.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Fields(Option<Vec<&'static str>>);

impl Fields {
    /// Reads `fields` from the query. `known` are the keys that the objects of the list can have.
    ///
    /// # Errors
    /// 400 for an unknown key. The message names the nearest known one.
    pub(crate) fn of(
        call: &Call<'_>,
        known: impl Iterator<Item = &'static str> + Clone,
    ) -> Result<Self, ApiError> {
        let Some(list) = call.text(&FIELDS) else {
            return Ok(Self::default());
        };
        let mut keys = Vec::new();
        for word in list.split(',').map(str::trim) {
            let Some(key) = known.clone().find(|key| *key == word) else {
                return Err(unknown_key(word, known));
            };
            if !keys.contains(&key) {
                keys.push(key);
            }
        }
        Ok(Self(Some(keys)))
    }

    /// Appends an array with the wanted keys of compact JSON objects.
    pub(crate) fn put_array(&self, objects: impl Iterator<Item = Vec<u8>>, out: &mut Vec<u8>) {
        out.push(b'[');
        for (at, object) in objects.enumerate() {
            if at > 0 {
                out.push(b',');
            }
            let start = out.len();
            out.extend(object);
            self.pick(out, start);
        }
        out.push(b']');
    }

    /// Whether the client wants `key`.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.0.as_ref().is_none_or(|keys| keys.contains(&key))
    }

    /// Whether the query names `key`.
    pub(crate) fn names(&self, key: &str) -> bool {
        self.0.as_ref().is_some_and(|keys| keys.contains(&key))
    }

    /// Whether the query names a key with the state of a job.
    pub(crate) fn names_state(&self) -> bool {
        JobStateKeys::keys().any(|key| self.names(key))
    }

    /// Removes the other keys from the compact JSON object that `out` has from `start` on.
    pub(crate) fn pick(&self, out: &mut Vec<u8>, start: usize) {
        let Some(keys) = &self.0 else { return };
        let whole = out.split_off(start);
        let wanted = |key: &[u8]| keys.iter().any(|wanted| wanted.as_bytes() == key);
        out.push(b'{');
        for (key, value) in pairs(&whole).filter(|(key, _)| wanted(key)) {
            if out.len() > start + 1 {
                out.push(b',');
            }
            out.push(b'"');
            out.extend_from_slice(key);
            out.extend_from_slice(b"\":");
            out.extend_from_slice(value);
        }
        out.push(b'}');
    }
}

fn unknown_key(word: &str, known: impl Iterator<Item = &'static str> + Clone) -> ApiError {
    let hint = did_you_mean(nearest(word, known));
    let shown: String = escape_control(word).chars().take(SHOWN_MAX).collect();
    let message = format!("fields: these objects have no key \"{shown}\"{hint}");
    FIELDS.blame(bad_query(&message))
}
