//! Finds the file and the drop-ins of a unit, by the rules of systemd.unit(5).

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use bellwether_base::exec::unit::{is_listed, timer_of};
use bellwether_base::text::escape_control;
use bellwether_scheduler::problems::UnitFiles;
use bellwether_sys::file::read_limited;

use super::name::UnitName;
use super::unit::Unit;
use bellwether_job_files::directories::NOT_REGULAR;

/// Largest unit file or drop-in, in bytes.
const FILE_MAX_BYTES: u64 = 256 << 10;
/// Most drop-ins of a unit.
const DROP_INS_MAX: usize = 64;
/// Most aliases that lead to a unit.
const ALIASES_MAX: usize = 8;

/// What a masked unit links to.
const MASK: &str = "/dev/null";

/// Where the system's manager looks for units. The first one that has a file wins.
const SYSTEM_DIRS: [&str; 13] = [
    "/etc/systemd/system.control",
    "/run/systemd/system.control",
    "/run/systemd/transient",
    "/run/systemd/generator.early",
    "/etc/systemd/system",
    "/etc/systemd/system.attached",
    "/run/systemd/system",
    "/run/systemd/system.attached",
    "/run/systemd/generator",
    "/usr/local/lib/systemd/system",
    "/lib/systemd/system",
    "/usr/lib/systemd/system",
    "/run/systemd/generator.late",
];

/// Directories with units.
pub struct UnitPath(pub Vec<PathBuf>);

impl UnitPath {
    /// That of systemd. `variable` is `SYSTEMD_UNIT_PATH`, which replaces the usual directories
    /// unless it ends in a colon.
    pub fn system(variable: Option<&str>) -> Self {
        let given = variable.unwrap_or(":");
        let mut dirs: Vec<&str> = given.split(':').filter(|dir| !dir.is_empty()).collect();
        if given.ends_with(':') {
            dirs.extend(SYSTEM_DIRS);
        }
        Self(dirs.into_iter().map(PathBuf::from).collect())
    }

    /// The unit that `name` stands for; `None` if it has no file.
    ///
    /// # Errors
    /// If one of its files cannot be read, or a limit is exceeded.
    pub fn load(&self, name: &UnitName) -> Result<Option<Unit>, String> {
        let mut names = Vec::new();
        let mut name = name.clone();
        let path = loop {
            let Some(path) = self.file_of(&name)? else { return Ok(None) };
            names.insert(0, name.clone());
            match self.alias_target(&path).map(|target| target.used_by(&name)) {
                Some(target) if target != name && target.kind() == name.kind() => name = target,
                Some(_) | None => break path,
            }
            if names.len() > ALIASES_MAX {
                return Err(at(&path, format!("more than {ALIASES_MAX} aliases lead here")));
            }
        };
        let drop_ins = self.drop_ins(&names, name.kind())?;
        let mut unit = Unit::new(name);
        for path in [path].into_iter().chain(drop_ins) {
            unit.add(&path.to_string_lossy(), &read(&path).map_err(|error| at(&path, error))?);
        }
        for (suffix, key) in [("wants", "Wants"), ("requires", "Requires")] {
            for dir in &self.0 {
                let links = dir.join(format!("{}.{suffix}", unit.name));
                for timer in names_in(&links, ".timer").map_err(|error| at(&links, error))? {
                    let link = links.join(&timer);
                    unit.add(&link.to_string_lossy(), format!("[Unit]\n{key}={timer}").as_bytes());
                }
            }
        }
        Ok(Some(unit))
    }

    /// The names of the timers that each boot starts.
    ///
    /// # Errors
    /// If a directory cannot be read.
    pub fn enabled_timers(&self) -> Result<BTreeSet<String>, String> {
        let mut names = BTreeSet::new();
        for dir in &self.0 {
            let links = dir.join("timers.target.wants");
            names.extend(names_in(&links, ".timer").map_err(|error| at(&links, error))?);
        }
        Ok(names)
    }

    /// The templates of services, and the services that one of `patterns` matches. For each that
    /// one names exactly, also the timer of the same name.
    ///
    /// # Errors
    /// If a directory cannot be read.
    pub fn services(&self, patterns: &[String]) -> io::Result<UnitFiles> {
        let mut services = UnitFiles::default();
        for dir in self.0.iter().rev() {
            for name in names_in(dir, ".service")? {
                if !name.ends_with("@.service") && !is_listed(&name, patterns) {
                    continue;
                }
                if fs::read_link(dir.join(&name)).is_ok_and(|target| target == Path::new(MASK)) {
                    services.masked.insert(name.clone());
                } else {
                    services.masked.remove(&name);
                }
                services.names.insert(name);
            }
        }
        for unit in patterns {
            if services.names.contains(unit)
                && let Some(timer) = timer_of(unit)
                && self.0.iter().any(|dir| dir.join(&timer).symlink_metadata().is_ok())
            {
                services.names.insert(timer);
            }
        }
        Ok(services)
    }

    /// The file of the unit, or else that of its template.
    fn file_of(&self, name: &UnitName) -> Result<Option<PathBuf>, String> {
        for name in [name.clone()].into_iter().chain(name.template()) {
            for dir in &self.0 {
                let path = dir.join(name.to_string());
                match path.symlink_metadata() {
                    Ok(_) => return Ok(Some(path)),
                    Err(error) if is_absent(&error) => {}
                    Err(error) => return Err(at(&path, error)),
                }
            }
        }
        Ok(None)
    }

    /// The name that `path` links to, if that is in one of the directories.
    fn alias_target(&self, path: &Path) -> Option<UnitName> {
        let real = |dir: &Path| fs::canonicalize(Path::new(".").join(dir)).ok();
        let target = path.parent()?.join(fs::read_link(path).ok()?);
        let target_dir = real(target.parent()?)?;
        self.0.iter().filter_map(|dir| real(dir)).find(|dir| target_dir.starts_with(dir))?;
        UnitName::parse(target.file_name()?.to_str()?).ok()
    }

    /// The drop-ins of a unit with these `names`, in the order in which they apply.
    fn drop_ins(&self, names: &[UnitName], kind: &str) -> Result<Vec<PathBuf>, String> {
        let mut dirs = Vec::new();
        for name in names {
            for dir in &self.0 {
                dirs.extend(name.drop_in_dirs().iter().map(|own| dir.join(own)));
            }
        }
        dirs.extend(self.0.iter().map(|dir| dir.join(format!("{kind}.d"))));
        let mut files: BTreeMap<OsString, PathBuf> = BTreeMap::new();
        for dir in dirs {
            let entries = match fs::read_dir(&dir) {
                Err(error) if is_absent(&error) => continue,
                entries => entries.map_err(|error| at(&dir, error))?,
            };
            for entry in entries {
                let name = entry.map_err(|error| at(&dir, error))?.file_name();
                let bytes = name.as_encoded_bytes();
                if bytes.ends_with(b".conf") && !bytes.starts_with(b".") {
                    files.entry(name).or_insert_with_key(|name| dir.join(name));
                }
                if files.len() > DROP_INS_MAX {
                    return Err(at(&dir, format!("a unit may have {DROP_INS_MAX} drop-ins")));
                }
            }
        }
        Ok(files.into_values().collect())
    }
}

/// The names in `dir` that end with `suffix`; none if it does not exist.
fn names_in(dir: &Path, suffix: &str) -> io::Result<Vec<String>> {
    let entries = match fs::read_dir(dir) {
        Err(error) if is_absent(&error) => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut names = Vec::new();
    for entry in entries {
        names.extend(entry?.file_name().into_string().ok().filter(|name| name.ends_with(suffix)));
    }
    Ok(names)
}

/// The content of a file; empty for a mask.
fn read(path: &Path) -> io::Result<Vec<u8>> {
    if fs::canonicalize(path)? == Path::new(MASK) {
        Ok(Vec::new())
    } else if path.is_file() {
        read_limited(File::open(path)?, FILE_MAX_BYTES)
    } else {
        Err(io::Error::other(NOT_REGULAR))
    }
}

fn is_absent(error: &io::Error) -> bool {
    use ErrorKind::{InvalidFilename, NotADirectory, NotFound};
    matches!(error.kind(), NotFound | NotADirectory | InvalidFilename)
}

fn at(path: &Path, what: impl std::fmt::Display) -> String {
    escape_control(&format!("{}: {what}", path.display()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn the_services_are_the_listed_ones_and_the_templates() {
        let root = tempfile::tempdir().unwrap();
        let dirs = ["etc", "absent", "lib"].map(|name| root.path().join(name));
        fs::create_dir(&dirs[0]).unwrap();
        fs::create_dir(&dirs[2]).unwrap();
        for name in ["a1.service", "a2.service", "a1.timer", "b.service", "t@.service"] {
            fs::write(dirs[2].join(name), "[Unit]").unwrap();
        }
        symlink(MASK, dirs[0].join("a2.service")).unwrap();
        symlink("/hidden/a3.service", dirs[0].join("a3.service")).unwrap();
        let path = UnitPath(dirs.into());
        let named = path.services(&["a1.service".into(), "b.service".into()]).unwrap();
        let names = ["a1.service", "a1.timer", "b.service", "t@.service"];
        assert_eq!(Vec::from_iter(named.names), names);
        let found = path.services(&["a*".into()]).unwrap();
        let names = ["a1.service", "a2.service", "a3.service", "t@.service"];
        assert_eq!(Vec::from_iter(found.names), names);
        assert_eq!(Vec::from_iter(found.masked), ["a2.service"]);
    }
}
