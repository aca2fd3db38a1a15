//! The systemd units that jobs start.

use crate::codec::variants;
use crate::text::glob_matches;

/// The exit code of a run that has failed although no main process has. env(1) has the same code.
pub const UNIT_FAILED: i32 = 125;

/// Why the run of a unit has not succeeded, if its exit status does not tell.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum UnitFailure {
    /// The system bus, or systemd on it, does not respond.
    NoSystemd,
    /// The unit does not exist.
    Missing,
    /// It is masked.
    Masked,
    /// Its name is an alias.
    Alias,
    /// systemd cannot load it.
    Invalid,
    /// It has a setting with which a run has no single start and end.
    Unsuitable,
    /// One of its `Assert…=` is false.
    Assertion,
    /// systemd has ended the job for its start without an invocation.
    NotStarted,
    /// It was stopped before its main process had ended.
    Stopped,
    /// The result `timeout` of systemd.
    Timeout,
    /// The result `watchdog`.
    Watchdog,
    /// The result `resources`.
    Resources,
    /// The result `protocol`.
    Protocol,
    /// A command other than the main one has failed, such as `ExecStartPre=`.
    ControlProcess,
    /// Nobody knows its result.
    Unknown,
}

variants!(UnitFailure "failure of a unit" {
    NoSystemd = 0 "no_systemd",
    Missing = 1 "missing",
    Masked = 2 "masked",
    Alias = 3 "alias",
    Invalid = 4 "invalid",
    Unsuitable = 5 "unsuitable",
    Assertion = 6 "assertion",
    NotStarted = 7 "not_started",
    Stopped = 8 "stopped",
    Timeout = 9 "timeout",
    Watchdog = 10 "watchdog",
    Resources = 11 "resources",
    Protocol = 12 "protocol",
    ControlProcess = 13 "control_process",
    Unknown = 14 "unknown",
});

/// Longest name of a unit, in bytes: see systemd.unit(5).
pub const NAME_MAX_BYTES: usize = 255;

/// Checks that `name` is the name of one service, and neither a pattern nor an option.
///
/// # Errors
/// What is wrong with it, as a predicate.
pub fn check_name(name: &str) -> Result<(), &'static str> {
    let Some(stem) = name.strip_suffix(".service") else {
        return Err("is not the name of a service, such as backup.service");
    };
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || ":-_.\\@".contains(c);
    if name.len() > NAME_MAX_BYTES {
        Err("is longer than the name of a unit may be")
    } else if stem.is_empty() || stem.starts_with(['-', '@']) || !stem.chars().all(is_allowed) {
        Err("is not the name of a unit; see systemd.unit(5)")
    } else if stem.ends_with('@') {
        Err("is a template; name an instance, as in backup@home.service")
    } else {
        Ok(())
    }
}

/// Checks an entry of `units` in a policy: a name, in which each `*` stands for any characters.
///
/// # Errors
/// Those of [`check_name`].
pub fn check_pattern(pattern: &str) -> Result<(), &'static str> {
    let mut example = pattern.replace('*', "x");
    if pattern.ends_with('*') {
        example.push_str(".service");
    }
    check_name(&example)
}

/// Whether one of `patterns` matches the whole `name`.
pub fn is_listed(name: &str, patterns: &[String]) -> bool {
    patterns.iter().any(|pattern| glob_matches(pattern, name))
}

/// The timer that starts the service `unit`, unless it names another one.
pub fn timer_of(unit: &str) -> Option<String> {
    Some(format!("{}.timer", unit.strip_suffix(".service")?))
}

/// The warning about a job whose `unit` is also started by the active `timer`.
pub fn timer_warning(unit: &str, timer: &str) -> String {
    format!("{timer} is active and also starts {unit}; stop and disable it, or mask it if static")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_is_a_name_with_stars_and_matches_whole_names() {
        for (pattern, name, wanted) in [
            ("a.service", "a.service", true),
            ("a.service", "aa.service", false),
            ("shop-*", "shop-a@b.service", true),
            ("shop-*", "my-shop-a.service", false),
            ("a@*.service", "a@b.service", true),
            ("a@*.service", "ab@b.service", false),
            ("*a*b*", "xaxbx.service", true),
            ("*a*b*", "xbxax.service", false),
            ("a.s*.service", "a.service", false),
        ] {
            assert_eq!(check_pattern(pattern), Ok(()));
            assert_eq!(
                is_listed(name, &["x*y".into(), pattern.into()]),
                wanted,
                "{pattern} {name}"
            );
        }
        for pattern in ["a", "a.timer", "*.timer", "a@.service", "a?.service", "a b*", "-*"] {
            assert!(check_pattern(pattern).is_err(), "{pattern}");
        }
    }
}
