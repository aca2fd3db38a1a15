//! Looks for the programs that deliver notifications.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path};
use std::time::Duration;

use bellwether_base::time::Mono;
use bellwether_sys::clock;

/// How long a result is remembered, and how many programs are looked for in that time. A restore
/// asks for each of its jobs, on the event loop.
const REMEMBERED: Duration = Duration::from_secs(1);
const LOOKUPS_MAX: usize = 100;

/// Where a program with a path is looked for. Other directories may be hidden from the agent, or be
/// on a server that does not respond.
const SYSTEM_DIRECTORIES: [&str; 5] = ["/bin", "/etc", "/opt", "/sbin", "/usr"];

/// A function that says whether a program is known to be missing in `path`.
pub(super) fn checker(path: String) -> impl Fn(&str) -> bool {
    let known = RefCell::new(KnownPrograms::default());
    move |program| {
        known.borrow_mut().is_missing(program, clock::now().mono, || is_missing(program, &path))
    }
}

#[derive(Default)]
struct KnownPrograms {
    until: Mono,
    missing: BTreeMap<String, bool>,
}

impl KnownPrograms {
    fn is_missing(&mut self, program: &str, now: Mono, look: impl FnOnce() -> bool) -> bool {
        if self.until <= now {
            *self = Self { until: now + REMEMBERED, missing: BTreeMap::new() };
        }
        if self.missing.len() >= LOOKUPS_MAX {
            return self.missing.get(program) == Some(&true);
        }
        *self.missing.entry(program.to_owned()).or_insert_with(look)
    }
}

/// Whether `program` certainly does not exist, or nobody may execute it. `path` has the directories
/// for a name without a slash, and is empty if they are unknown.
pub(super) fn is_missing(program: &str, path: &str) -> bool {
    let is_absent = |file: &Path| match file.metadata() {
        Ok(found) => found.mode() & 0o111 == 0,
        Err(error) => error.kind() == ErrorKind::NotFound,
    };
    let file = Path::new(program);
    if !program.contains('/') {
        return !path.is_empty()
            && path.split(':').all(|dir| is_absent(&Path::new(dir).join(file)));
    }
    SYSTEM_DIRECTORIES.iter().any(|dir| file.starts_with(dir))
        && !file.components().any(|part| part == Component::ParentDir)
        && is_absent(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_programs_are_looked_for_in_a_second_and_each_only_once() {
        let mut known = KnownPrograms::default();
        for now in [Mono(0), Mono(0) + REMEMBERED] {
            let mut lookups = 0;
            for number in (0..=LOOKUPS_MAX).chain(0..=LOOKUPS_MAX) {
                let is_missing = known.is_missing(&number.to_string(), now, || {
                    lookups += 1;
                    true
                });
                assert_eq!(is_missing, number < LOOKUPS_MAX);
            }
            assert_eq!(lookups, LOOKUPS_MAX);
        }
    }

    #[test]
    fn a_program_is_missing_only_where_the_agent_can_know_that() {
        for (program, path, wanted) in [
            ("sh", "/no/such:/bin", false),
            ("no-such", "/no/such:/bin", true),
            ("no-such", "", false),
            ("/bin/sh", "", false),
            ("/usr/bin/no-such", "", true),
            ("/home/ann/no-such", "/bin", false),
            ("/usr/../home/no-such", "/bin", false),
        ] {
            assert_eq!(is_missing(program, path), wanted, "{program} in {path}");
        }
    }
}
