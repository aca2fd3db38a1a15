//! What the program learns from its host. Tests replace it, so that they need no separate process.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use bellwether_cron::Zones;

use bellwether_agent::{Account, FileZones};

/// Everything that determines the settings, apart from the flags.
#[derive(Clone)]
pub struct World {
    /// The environment.
    pub variables: Vec<(OsString, OsString)>,
    /// The host's name, as the system has it.
    pub hostname: String,
    /// Whether this is process 1: the end of a container's first process ends all others.
    pub is_first_process: bool,
    /// Reads at most the given number of bytes of a file.
    pub read_file: fn(&Path, u64) -> io::Result<Vec<u8>>,
    /// Whether there is a time zone of that name.
    pub knows_zone: fn(&str) -> bool,
    /// The number of a user or a group of this host; `None` if there is none.
    pub find_account: fn(&Account) -> io::Result<Option<u32>>,
}

impl World {
    /// The real environment of this process.
    pub fn real() -> Self {
        Self {
            variables: std::env::vars_os().collect(),
            hostname: bellwether_sys::hostname(),
            is_first_process: std::process::id() == 1,
            read_file: |path, max_bytes| {
                let mut bytes = Vec::new();
                File::open(path)?.take(max_bytes).read_to_end(&mut bytes)?;
                Ok(bytes)
            },
            knows_zone: |name| FileZones::system().zone(name).is_some(),
            find_account: Account::look_up,
        }
    }

    /// The value of an environment variable, if it is UTF-8.
    pub fn variable(&self, name: &str) -> Option<String> {
        let found = self.variables.iter().find(|(known, _)| known == name);
        found.and_then(|(_, value)| value.to_str()).map(str::to_owned)
    }
}
