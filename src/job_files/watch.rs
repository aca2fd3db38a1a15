//! Decides when the files of a node are looked at, and when they have changed.

use std::time::Duration;

use bellwether_base::time::Mono;

const LOOK_EVERY: Duration = Duration::from_mins(1);
/// Files that have not changed for this time count as completely written.
const SETTLED_AFTER: Duration = Duration::from_secs(5);
/// After so many looks that each find another change, somebody is told.
const RESTLESS_LOOKS: u32 = 12;

/// A number that changes with the names, the contents, the owners and the modes of all files.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Fingerprint(pub(super) u64);

/// What a look has found.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Look {
    /// The files are as before, or may still be being written.
    Nothing,
    /// They have changed, and are complete.
    Changed,
    /// They do not stop changing.
    Restless,
}

/// The files as they were last seen.
#[derive(Debug)]
pub struct FileWatch {
    seen: Fingerprint,
    /// How many looks in a row have found a change.
    changes: u32,
    next_look: Mono,
}

impl FileWatch {
    /// For files that are about to be read.
    pub fn new(seen: Fingerprint, now: Mono) -> Self {
        Self { seen, changes: 0, next_look: now + LOOK_EVERY }
    }

    /// When the files are to be checked again.
    pub fn next_look(&self) -> Mono {
        self.next_look
    }

    /// Notes what the files are like `now`.
    pub fn look(&mut self, found: Fingerprint, now: Mono) -> Look {
        if found == self.seen {
            let look = if self.changes > 0 { Look::Changed } else { Look::Nothing };
            *self = Self::new(found, now);
            return look;
        }
        self.seen = found;
        self.changes = self.changes.saturating_add(1);
        self.next_look = now + SETTLED_AFTER;
        if self.changes == RESTLESS_LOOKS { Look::Restless } else { Look::Nothing }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds of the first three minutes at which a look finds something, if the files change
    /// at the seconds in `changes`.
    fn findings(changes: &[u64]) -> Vec<(u64, Look)> {
        let mut watch = FileWatch::new(Fingerprint(0), Mono(0));
        let mut found = Vec::new();
        loop {
            let now = watch.next_look();
            let second = now.since(Mono(0)).as_secs();
            if second > 180 {
                return found;
            }
            let version = changes.iter().filter(|at| **at <= second).count() as u64;
            match watch.look(Fingerprint(version), now) {
                Look::Nothing => {}
                look => found.push((second, look)),
            }
        }
    }

    #[test]
    fn files_are_read_once_they_have_stopped_changing() {
        let always: Vec<u64> = (1..=150).collect();
        for (changes, wanted) in [
            (&[][..], &[][..]),
            (&[1], &[(65, Look::Changed)]),
            (&[59, 62], &[(70, Look::Changed)]),
            (&[1, 66], &[(65, Look::Changed), (130, Look::Changed)]),
            (&always, &[(115, Look::Restless), (155, Look::Changed)]),
        ] {
            assert_eq!(findings(changes), wanted, "{changes:?}");
        }
    }
}
