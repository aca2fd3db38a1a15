//! Time zones from the system's files.

pub(crate) mod system;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use bellwether_cron::{TZIF_MAX_BYTES, Zone, Zones, check_zone_name};

/// The directory of the time zone files, tzfile(5), unless the environment variable `TZDIR` is set.
pub(crate) const ZONE_DIR: &str = "/usr/share/zoneinfo";
/// Maximum number of zones in memory. The system has about 600 names.
const CACHED_MAX: usize = 1_024;

/// The source of all zones, zic(8). Its first line names the release.
const SOURCE: &str = "tzdata.zi";
/// Longest first line of [`SOURCE`].
const VERSION_MAX_BYTES: u64 = 64;
/// How much of [`SOURCE`] is searched for links. It has about 110 kB.
const SOURCE_MAX_BYTES: u64 = 1_024 * 1_024;

/// Reads TZif files below one directory, each once until [`FileZones::forget`].
#[derive(Debug)]
pub struct FileZones {
    dir: PathBuf,
    cache: RefCell<BTreeMap<String, Zone>>,
    /// The zone for which each old name stands. It is read when the first name has no file.
    links: RefCell<Option<BTreeMap<String, String>>>,
    version: RefCell<Option<String>>,
}

impl FileZones {
    /// The zones below `dir`.
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        let dir = dir.into();
        let version = RefCell::new(version_of(&dir));
        Self { dir, cache: RefCell::default(), links: RefCell::default(), version }
    }

    /// The system's zones.
    pub fn system() -> Self {
        Self::new(std::env::var_os("TZDIR").map_or_else(|| ZONE_DIR.into(), PathBuf::from))
    }

    /// Clears the cache, so that the files are read again.
    pub fn forget(&self) {
        self.cache.borrow_mut().clear();
        self.links.take();
        *self.version.borrow_mut() = version_of(&self.dir);
    }

    /// Whether the files have other rules than those that were read.
    pub(crate) fn have_changed(&self) -> bool {
        let differs =
            |(name, zone): (&String, &Zone)| self.read(name).is_some_and(|it| it != *zone);
        version_of(&self.dir) != *self.version.borrow() || self.cache.borrow().iter().any(differs)
    }

    /// The directory of the files.
    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Debian 13 has no files for old names such as `US/Eastern`, but still lists them as links.
    fn read(&self, name: &str) -> Option<Zone> {
        let read_file = |file: &str| {
            check_zone_name(file).ok()?;
            read_zone(name, &self.dir.join(file))
        };
        if let Some(zone) = read_file(name) {
            return Some(zone);
        }
        let mut links = self.links.borrow_mut();
        read_file(links.get_or_insert_with(|| links_of(&self.dir)).get(name)?)
    }
}

impl Zones for FileZones {
    fn zone(&self, name: &str) -> Option<Zone> {
        if let Some(zone) = self.cache.borrow().get(name) {
            return Some(zone.clone());
        }
        let zone = match self.read(name) {
            Some(zone) => zone,
            // UTC needs no file, so that it also works on a machine without tzdata.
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

/// The lines `L ZONE NAME` of [`SOURCE`] below `dir`, by name.
fn links_of(dir: &Path) -> BTreeMap<String, String> {
    let mut links = BTreeMap::new();
    let Ok(file) = File::open(dir.join(SOURCE)) else { return links };
    for line in BufReader::new(file.take(SOURCE_MAX_BYTES)).lines().map_while(Result::ok) {
        if let Some((zone, name)) = line.strip_prefix("L ").and_then(|rest| rest.split_once(' ')) {
            links.insert(name.to_owned(), zone.to_owned());
        }
    }
    links
}

/// The release of the zones below `dir`.
fn version_of(dir: &Path) -> Option<String> {
    let mut line = String::new();
    let file = File::open(dir.join(SOURCE)).ok()?;
    BufReader::new(file.take(VERSION_MAX_BYTES)).read_line(&mut line).ok()?;
    line.strip_prefix("# version ").map(|version| version.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use bellwether_base::time::Second;
    use bellwether_cron::civil::format_in;
    use bellwether_needs::{Need, has};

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

    #[test]
    fn a_name_without_a_file_is_the_zone_that_it_links_to() {
        if !has(&[Need::TimeZones]) {
            return;
        }
        let dir = tempfile::tempdir().unwrap();
        let inner = dir.path().join("inner");
        std::fs::create_dir(&inner).unwrap();
        for (zone, to) in [("Asia/Kolkata", inner.join("New")), ("Asia/Tokyo", inner.join("Own"))] {
            std::fs::copy(Path::new(ZONE_DIR).join(zone), to).unwrap();
        }
        std::fs::copy(inner.join("New"), dir.path().join("Outside")).unwrap();
        let zones = FileZones::new(&inner);
        assert!(zones.zone("Old/Name").is_none());
        let far = "#\n".repeat(SOURCE_MAX_BYTES as usize / 2);
        let links = "L New Old/Name\nL New Own\nL ../Outside Out\nL Gone Dead\nL Loop Loop\n";
        std::fs::write(inner.join(SOURCE), format!("{links}{far}L New Far\n")).unwrap();
        zones.forget();
        for (name, offset) in [
            ("Old/Name", Some("+05:30")),
            ("Own", Some("+09:00")),
            ("Out", None),
            ("Dead", None),
            ("Loop", None),
            ("Far", None),
        ] {
            let zone = zones.zone(name);
            assert!(zone.as_ref().is_none_or(|zone| zone.name() == name), "{name}");
            let time = zone.map(|zone| format_in(Second(0), &zone));
            assert_eq!(time.as_deref().map(|time| &time[19..]), offset, "{name}");
        }
    }
}
