//! Looks for the programs that deliver notifications.

use std::io::ErrorKind;
use std::path::{Component, Path};

/// Where a program with a path is looked for. Other directories may be hidden from the agent, or be
/// on a server that does not respond.
const SYSTEM_DIRECTORIES: [&str; 5] = ["/bin", "/etc", "/opt", "/sbin", "/usr"];

/// Whether `program` certainly does not exist. `path` has the directories for a name without a
/// slash, and is empty if they are unknown.
pub(super) fn is_missing(program: &str, path: &str) -> bool {
    let is_absent =
        |file: &Path| file.metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound);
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
