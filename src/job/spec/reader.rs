//! Reads single fields of a stored definition. Parsing the whole definition would take too long for
//! a list of all jobs, or for the end of each run.

use std::marker::PhantomData;
use std::time::Duration;

use bellwether_base::time::Wall;
use bellwether_cron::{civil, duration};
use bellwether_json::compact::value_len;

use super::{ALL_FIELDS, JobField};
use crate::fields::notify::{NotificationRule, stored_rules};
use crate::fields::policy::RunOn;
use crate::fields::process::Shell;
use crate::fields::value::{FieldType, Texts, Word};

/// Finds fields in the canonical form of a definition. It has a method for each key of a job.
///
/// Fields may be read in any order. In that of [`ALL_FIELDS`], they take one pass together, which
/// ends at the last of them.
#[derive(Clone, Debug)]
pub struct SpecReader<'s> {
    /// The canonical form after its opening brace.
    fields: &'s [u8],
    /// The position in [`ALL_FIELDS`] of the first field that was not passed yet.
    next: usize,
    /// The part of `fields` that was not passed yet.
    rest: &'s [u8],
}

/// The value of a field of type `T`, which is not parsed yet.
#[derive(Clone, Copy, Debug)]
pub struct StoredValue<'s, T> {
    json: &'s [u8],
    default: &'static str,
    of_type: PhantomData<T>,
}

/// A type of fields whose stored values can be parsed by themselves. The bounds of the field are
/// not checked again.
pub trait FromStored: Sized {
    /// Parses a value of the canonical form; `None` if this version cannot read it.
    fn from_stored(json: &[u8]) -> Option<Self>;
}

impl<'s> SpecReader<'s> {
    /// A reader of the canonical form `stored`. In other bytes, and after a key of a newer version,
    /// it finds default values.
    pub fn new(stored: &'s [u8]) -> Self {
        let fields = stored.strip_prefix(b"{").unwrap_or_default();
        Self { fields, next: 0, rest: fields }
    }

    /// The JSON value, stored or default, of the field at this position in [`ALL_FIELDS`].
    pub(crate) fn json_at(&mut self, position: usize) -> &'s [u8] {
        if position < self.next {
            self.next = 0;
            self.rest = self.fields;
        }
        for field in &ALL_FIELDS[self.next..position] {
            field.take_value(&mut self.rest);
        }
        self.next = position + 1;
        let field = &ALL_FIELDS[position];
        field.take_value(&mut self.rest).unwrap_or(field.stored_default.as_bytes())
    }

    pub(super) fn value_at<T>(&mut self, position: usize) -> StoredValue<'s, T> {
        let json = self.json_at(position);
        StoredValue { json, default: ALL_FIELDS[position].stored_default, of_type: PhantomData }
    }
}

impl<'s, T> StoredValue<'s, T> {
    /// Whether the value is [`JobField::stored_default`]. Nothing is parsed.
    pub fn is_default(&self) -> bool {
        self.json == self.default.as_bytes()
    }

    /// The value as compact JSON.
    pub fn json(&self) -> &'s [u8] {
        self.json
    }
}

impl<T: FromStored + Default> StoredValue<'_, T> {
    /// The value; an empty one if this version cannot read it.
    pub fn get(&self) -> T {
        self.try_get().unwrap_or_default()
    }

    /// The value; `None` if this version cannot read it.
    pub fn try_get(&self) -> Option<T> {
        T::from_stored(self.json)
    }
}

impl JobField {
    /// Removes this field from the start of `rest` and returns its value; `None` if another key is
    /// there.
    pub(crate) fn take_value<'s>(&self, rest: &mut &'s [u8]) -> Option<&'s [u8]> {
        let label = self.label.as_bytes();
        // Most fields are missing, and a comparison of one letter finds most of those.
        if rest.get(1) != label.get(1) {
            return None;
        }
        let after = rest.strip_prefix(label)?;
        let (value, after) = after.split_at(value_len(after));
        *rest = after.strip_prefix(b",").unwrap_or(after);
        Some(value)
    }
}

impl FromStored for String {
    fn from_stored(json: &[u8]) -> Option<Self> {
        serde_json::from_slice(json).ok()
    }
}

impl FromStored for u64 {
    fn from_stored(json: &[u8]) -> Option<Self> {
        serde_json::from_slice(json).ok()
    }
}

impl FromStored for Texts {
    fn from_stored(json: &[u8]) -> Option<Self> {
        serde_json::from_slice(json).ok()
    }
}

impl FromStored for Duration {
    fn from_stored(json: &[u8]) -> Option<Self> {
        duration::parse(serde_json::from_slice(json).ok()?).ok()
    }
}

impl FromStored for Option<Duration> {
    fn from_stored(json: &[u8]) -> Option<Self> {
        if json == super::EMPTY.as_bytes() {
            return Some(None);
        }
        Duration::from_stored(json).map(Some)
    }
}

impl FromStored for Option<Wall> {
    fn from_stored(json: &[u8]) -> Option<Self> {
        match serde_json::from_slice(json).ok()? {
            Some(text) => civil::parse_rfc3339(text).map(Some),
            None => Some(None),
        }
    }
}

impl<T: Word> FromStored for T {
    fn from_stored(json: &[u8]) -> Option<Self> {
        Self::from_word(serde_json::from_slice(json).ok()?)
    }
}

impl FromStored for RunOn {
    fn from_stored(json: &[u8]) -> Option<Self> {
        let mut run_on = Self::default();
        run_on.read(&serde_json::from_slice(json).ok()?, &()).ok()?;
        Some(run_on)
    }
}

impl FromStored for Shell {
    fn from_stored(json: &[u8]) -> Option<Self> {
        let mut shell = Self::default();
        shell.read(&serde_json::from_slice(json).ok()?, &()).ok()?;
        Some(shell)
    }
}

impl FromStored for Vec<NotificationRule> {
    fn from_stored(json: &[u8]) -> Option<Self> {
        Some(stored_rules(json))
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::rng::Rng;

    use super::*;
    use crate::spec::ALL_FIELDS_COUNT;
    use crate::testing::random_spec;

    #[test]
    fn fields_are_found_in_any_order() {
        for seed in 0..500 {
            let mut rng = Rng::new(seed);
            let spec = random_spec(&mut rng);
            let stored = spec.to_bytes();
            let mut reader = SpecReader::new(&stored);
            for _ in 0..20 {
                let position = rng.below(ALL_FIELDS_COUNT as u64) as usize;
                assert_eq!(
                    reader.json_at(position),
                    ALL_FIELDS[position].json(&spec),
                    "seed {seed}"
                );
            }
        }
    }

    #[test]
    fn each_type_of_value_is_read_as_it_was_stored() {
        for seed in 0..500 {
            let spec = random_spec(&mut Rng::new(seed));
            let stored = spec.to_bytes();
            let mut reader = SpecReader::new(&stored);
            assert_eq!(reader.note().try_get(), Some(spec.note), "seed {seed}");
            assert_eq!(reader.keep().try_get(), Some(spec.keep), "seed {seed}");
            assert_eq!(reader.tags().is_default(), spec.tags.is_empty(), "seed {seed}");
            assert_eq!(reader.tags().try_get(), Some(spec.tags), "seed {seed}");
            assert_eq!(reader.kill_grace().try_get(), Some(spec.kill_grace), "seed {seed}");
            assert_eq!(reader.timeout().try_get(), Some(spec.timeout), "seed {seed}");
            assert_eq!(reader.expires_at().try_get(), Some(spec.expires_at), "seed {seed}");
            assert_eq!(reader.catchup().try_get(), Some(spec.catchup), "seed {seed}");
            assert_eq!(reader.run_on().try_get(), Some(spec.run_on), "seed {seed}");
            assert_eq!(reader.notify().try_get(), Some(spec.notify), "seed {seed}");
        }
    }

    #[test]
    fn a_value_of_a_newer_version_is_neither_read_nor_the_default() {
        let executor = SpecReader::new(br#"{"name":"a","executor":"grpc"}"#).executor();
        assert_eq!(executor.try_get(), None);
        assert!(!executor.is_default());
    }
}
