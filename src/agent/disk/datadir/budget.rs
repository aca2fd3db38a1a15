//! Keeps the [`DiskBudget`] in a file. A start on a disk that is full for the moment must not lower
//! the limits, because that would delete output and entries of the audit log.

use std::io::Read;

use bellwether_consensus::journal::HARD_FILE;
use bellwether_settings::DiskBudget;
use bellwether_sys::file::{Access, Dir};

const FILE: &str = "disk-budget";
const FILE_MAX_BYTES: u64 = 32;

/// The budget of `dir` for this start. Call it before a new directory gets its files.
pub(super) fn find(dir: &Dir) -> DiskBudget {
    let stored = stored(dir);
    let is_new = matches!(dir.metadata(HARD_FILE), Ok(None));
    if stored.is_none() && !is_new {
        return DiskBudget(None);
    }
    // Some file systems do not know their size.
    let free = dir.free_bytes().ok().filter(|&bytes| bytes > 0);
    DiskBudget(stored.max(free))
}

pub(super) fn store(dir: &Dir, DiskBudget(budget): DiskBudget) {
    if let Some(bytes) = budget
        && budget != stored(dir)
        && let Err(why) = dir.replace(FILE, format!("{bytes}\n").as_bytes())
    {
        log::warn!(why:%; "cannot store the disk budget");
    }
}

fn stored(dir: &Dir) -> Option<u64> {
    let mut text = String::new();
    dir.file(FILE, Access::Read).ok()?.take(FILE_MAX_BYTES).read_to_string(&mut text).ok()?;
    text.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::datadir::{Birth, open};

    #[test]
    fn a_budget_only_grows_and_an_older_directory_gets_none() {
        let temp = tempfile::tempdir().unwrap();
        let file = temp.path().join(FILE);
        let start = || {
            let opened = open(temp.path(), Birth::Alone).unwrap();
            assert_eq!(stored(&opened.dir), opened.budget.0);
            opened.budget.0
        };
        assert!(start() > Some(1));
        std::fs::write(&file, "1").unwrap();
        assert!(start() > Some(1));
        std::fs::write(&file, u64::MAX.to_string()).unwrap();
        assert_eq!(start(), Some(u64::MAX));
        std::fs::remove_file(&file).unwrap();
        assert_eq!(start(), None);
    }
}
