//! Directories of the cgroup v2 hierarchy, see cgroups(7) and the kernel's `cgroup-v2.rst`.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::PathBuf;

use rustix::fs::XattrFlags;

/// Where systemd mounts the hierarchy: alone, or beside those of cgroup v1.
const MOUNTS: [&str; 2] = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"];
/// Longest extended attribute that is read, in bytes.
const ATTRIBUTE_MAX_BYTES: usize = 1_024;
/// How many levels of cgroups below a cgroup are visited.
pub const DEPTH_MAX: usize = 8;

/// A cgroup, which need not exist. All methods return the errors of the file system.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Cgroup(PathBuf);

impl Cgroup {
    /// The cgroup at `path`, as /proc/PID/cgroup shows it; `None` if it is not mounted.
    pub fn at(path: &str) -> Option<Self> {
        for mount in MOUNTS {
            let dir = PathBuf::from(format!("{mount}{path}"));
            if dir.join("cgroup.controllers").exists() {
                return Some(Self(dir));
            }
        }
        None
    }

    /// The cgroup `name` below this one.
    pub fn child(&self, name: &str) -> Self {
        Self(self.0.join(name))
    }

    /// The names of the cgroups below this one.
    pub fn children(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.0)?.flatten() {
            if entry.file_type().is_ok_and(|kind| kind.is_dir())
                && let Ok(name) = entry.file_name().into_string()
            {
                names.push(name);
            }
        }
        Ok(names)
    }

    /// Creates the cgroup.
    pub fn create(&self) -> io::Result<()> {
        fs::create_dir(&self.0)
    }

    /// Opens the directory, to start a process in it.
    pub fn open(&self) -> io::Result<File> {
        File::open(&self.0)
    }

    /// Removes the cgroup with those below it. Fails while one of them has a process.
    pub fn remove(&self) -> io::Result<()> {
        self.remove_levels(DEPTH_MAX)
    }

    fn remove_levels(&self, depth: usize) -> io::Result<()> {
        match fs::remove_dir(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            // A service that still runs may need the empty cgroups below it.
            Err(_) if depth > 0 && !self.is_populated() => {
                for name in self.children()? {
                    self.child(&name).remove_levels(depth - 1)?;
                }
                fs::remove_dir(&self.0)
            }
            result => result,
        }
    }

    /// The content of an interface file.
    pub fn read(&self, file: &str) -> io::Result<String> {
        fs::read_to_string(self.0.join(file))
    }

    /// Writes an interface file.
    pub fn write(&self, file: &str, value: &str) -> io::Result<()> {
        OpenOptions::new().write(true).open(self.0.join(file))?.write_all(value.as_bytes())
    }

    /// The values of `keys` in a file with lines such as `oom_kill 1`; 0 for what is missing.
    pub fn counters<const N: usize>(&self, file: &str, keys: [&str; N]) -> [u64; N] {
        let text = self.read(file).unwrap_or_default();
        keys.map(|key| counter(&text, key).unwrap_or(0))
    }

    /// Whether a process is in this cgroup or below it.
    pub fn is_populated(&self) -> bool {
        self.counters("cgroup.events", ["populated"]) == [1]
    }

    /// The extended attribute `name`; `None` if it is missing or cannot be read.
    pub fn attribute(&self, name: &str) -> Option<Vec<u8>> {
        let mut value = [0; ATTRIBUTE_MAX_BYTES];
        let length = rustix::fs::getxattr(&self.0, name, &mut value[..]).ok()?;
        value.get(..length).map(<[u8]>::to_vec)
    }

    /// Sets the extended attribute `name`.
    pub fn set_attribute(&self, name: &str, value: &[u8]) -> io::Result<()> {
        Ok(rustix::fs::setxattr(&self.0, name, value, XattrFlags::empty())?)
    }
}

/// The number in the first line of `text` that has `key`.
fn counter(text: &str, key: &str) -> Option<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(' '))?;
    value.parse().ok()
}
