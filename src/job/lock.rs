//! The lock of a definition.

use std::rc::Rc;
use std::time::Duration;

use super::fields::lock::LockScope;
use crate::{Spec, SpecReader};

/// A lock as a job defines it. All jobs with the same `name` must have the same definition.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Lock {
    /// The key `lock`.
    pub name: Rc<str>,
    /// How many runs may hold it at once, from 1 to [`SLOTS_MAX`](super::fields::lock::SLOTS_MAX).
    pub slots: u16,
    /// Whether the slots exist once, or once on each node.
    pub scope: LockScope,
}

impl Lock {
    /// The lock of the definition with the canonical form `stored`; `None` if it has none.
    pub fn of(stored: &[u8]) -> Option<Self> {
        // Few jobs have a lock, and this search is much faster than reading all keys.
        if !std::str::from_utf8(stored).ok()?.contains(",\"lock\":") {
            return None;
        }
        let mut spec = SpecReader::new(stored);
        let name = spec.lock().get();
        let slots = u16::try_from(spec.lock_slots().get()).ok()?;
        if name.is_empty() || slots == 0 {
            return None;
        }
        Some(Self { name: name.into(), slots, scope: spec.lock_scope().try_get()? })
    }

    /// How long a run of the definition `stored` may wait for its lock; `None` if the definition
    /// can't be read.
    pub fn timeout_of(stored: &[u8]) -> Option<Duration> {
        SpecReader::new(stored).lock_timeout().try_get()
    }
}

impl Spec {
    /// The lock of the job; `None` if it has none.
    pub fn lock(&self) -> Option<Lock> {
        if self.lock.is_empty() {
            return None;
        }
        let slots = u16::try_from(self.lock_slots).ok()?;
        Some(Lock { name: self.lock.as_str().into(), slots, scope: self.lock_scope })
    }

    /// The keys of the lock that are set, although the job has no lock.
    pub(crate) fn unused_lock_keys(&self, new: &Self) -> [(&'static str, bool); 3] {
        [
            ("lock_slots", self.lock_slots != new.lock_slots),
            ("lock_scope", self.lock_scope != new.lock_scope),
            ("lock_timeout", self.lock_timeout != new.lock_timeout && !self.is_callback()),
        ]
        .map(|(key, is_set)| (key, is_set && self.lock.is_empty()))
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::rng::Rng;

    use super::*;
    use crate::testing::random_spec;

    #[test]
    fn the_stored_form_has_the_lock_of_its_definition() {
        for seed in 0..500 {
            let mut spec = random_spec(&mut Rng::new(seed));
            spec.metadata.extend([("a".into(), "b".into()), ("lock".into(), "other".into())]);
            let stored = spec.to_bytes();
            assert_eq!(Lock::of(&stored), spec.lock(), "seed {seed}");
            assert_eq!(Lock::timeout_of(&stored), Some(spec.lock_timeout), "seed {seed}");
        }
    }
}
