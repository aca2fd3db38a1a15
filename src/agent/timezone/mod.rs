//! Time zones from the system's files.

pub(crate) mod system;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use bellwether_core::cron::{TZIF_MAX_BYTES, Zone, Zones, check_zone_name};

/// The directory of the time zone files, tzfile(5), unless the environment variable `TZDIR` is set.
pub const ZONE_DIR: &str = "/usr/share/zoneinfo";
/// Maximum number of zones in memory. The system has about 600 names.
const CACHED_MAX: usize = 1_024;

/// Longest first line of `tzdata.zi`, which names the release.
const VERSION_MAX_BYTES: u64 = 64;

/// Reads TZif files below one directory, each once until [`FileZones::forget`].
#[derive(Debug)]
pub struct FileZones {
    dir: PathBuf,
    cache: RefCell<BTreeMap<String, Zone>>,
    version: RefCell<Option<String>>,
}

impl FileZones {
    /// The zones below `dir`.
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        let dir = dir.into();
        let version = RefCell::new(version_of(&dir));
        Self { dir, cache: RefCell::default(), version }
    }

    /// The system's zones.
    pub fn system() -> Self {
        Self::new(std::env::var_os("TZDIR").map_or_else(|| ZONE_DIR.into(), PathBuf::from))
    }

    /// Clears the cache, so that the files are read again.
    pub fn forget(&self) {
        self.cache.borrow_mut().clear();
        *self.version.borrow_mut() = version_of(&self.dir);
    }

    /// The directory of the files.
    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }
}

impl Zones for FileZones {
    fn zone(&self, name: &str) -> Option<Zone> {
        if let Some(zone) = self.cache.borrow().get(name) {
            return Some(zone.clone());
        }
        // UTC needs no file, so that it also works on a machine without tzdata.
        let read = || read_zone(name, &self.dir.join(name));
        let zone = match check_zone_name(name).ok().and_then(|()| read()) {
            Some(zone) => zone,
            None if name == "UTC" => Zone::utc(),
            None => return None,
        };
        let mut cache = self.cache.borrow_mut();
        if cache.len() < CACHED_MAX {
            cache.insert(name.to_owned(), zone.clone());
        }
        Some(zone)
    }

    fn version(&self) -> Option<String> {
        self.version.borrow().clone()
    }
}

/// Reads the TZif file at `path` as the zone `name`.
pub(super) fn read_zone(name: &str, path: &Path) -> Option<Zone> {
    let mut bytes = Vec::new();
    // The parser refuses a file that is longer than the limit.
    let limit = TZIF_MAX_BYTES as u64 + 1;
    File::open(path).ok()?.take(limit).read_to_end(&mut bytes).ok()?;
    Zone::from_tzif(name, &bytes).ok()
}

/// The release of the zones below `dir`, as the first line of `tzdata.zi` has it.
fn version_of(dir: &Path) -> Option<String> {
    let mut line = String::new();
    let file = File::open(dir.join("tzdata.zi")).ok()?;
    BufReader::new(file.take(VERSION_MAX_BYTES)).read_line(&mut line).ok()?;
    line.strip_prefix("# version ").map(|version| version.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_never_leads_out_of_the_directory_and_no_other_file_is_a_zone() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("Bogus"), b"no zone").unwrap();
        let inner = dir.path().join("inner");
        std::fs::create_dir(&inner).unwrap();
        let zones = FileZones::new(&inner);
        for name in ["../Bogus", "Bogus", "", "/etc/passwd", "a/../../Bogus"] {
            assert!(zones.zone(name).is_none(), "{name}");
        }
        assert!(FileZones::new(dir.path()).zone("Bogus").is_none());
        assert_eq!(zones.version(), None);
        std::fs::write(inner.join("tzdata.zi"), "# version 2031c\n# more\n").unwrap();
        zones.forget();
        assert_eq!(zones.version().as_deref(), Some("2031c"));
        assert!(zones.zone("UTC").is_some(), "UTC needs no file");
    }
}
