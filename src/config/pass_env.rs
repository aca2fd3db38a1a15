//! Chooses the environment variables of the agent that its jobs get.

use std::collections::BTreeMap;
use std::ffi::OsString;

use bellwether_base::text::quoted;
use bellwether_settings::types::VARIABLE_PREFIX;

use super::given::Findings;
use super::value::EffectiveValues;

/// Most variables that jobs get from the agent. Together with the variables of a job, they stay
/// below the limit of an order to the launcher.
pub(crate) const PASSED_MAX: usize = 3_072;
/// Most bytes of the names and values of these variables. Each order to the launcher contains them.
pub(crate) const PASSED_MAX_BYTES: usize = 256 * 1024;

/// Always passed: without it, `date` in a job shows another time than the same command in a shell.
const TIME_ZONE: &str = "TZ";

/// These describe the process of the agent, not its host: `*` leaves them out.
const OF_THE_AGENT: [&str; 18] = [
    "_",
    "CREDENTIALS_DIRECTORY",
    "INVOCATION_ID",
    "JOURNAL_STREAM",
    "LISTEN_FDNAMES",
    "LISTEN_FDS",
    "LISTEN_PID",
    "MAINPID",
    "MANAGERPID",
    "MEMORY_PRESSURE_WATCH",
    "MEMORY_PRESSURE_WRITE",
    "NOTIFY_SOCKET",
    "OLDPWD",
    "PWD",
    "SHLVL",
    "SYSTEMD_EXEC_PID",
    "WATCHDOG_PID",
    "WATCHDOG_USEC",
];

/// The variables that jobs get, sorted by name.
pub(super) fn choose(
    values: &EffectiveValues,
    variables: &[(OsString, OsString)],
    found: &mut Findings,
) -> Vec<(String, String)> {
    let mut passed = BTreeMap::from_iter(selected(variables, TIME_ZONE));
    for (given, _) in values.all("pass-env") {
        let selected = selected(variables, &given.text);
        if selected.is_empty() && given.text != "*" {
            let name = quoted(&given.text);
            found.warn(format!("{given}: the environment of the agent has no variable {name}"));
        }
        passed.extend(selected);
    }
    let mut texts = Vec::new();
    for (name, value) in passed {
        match value.into_string() {
            Ok(value) => texts.push((name, value)),
            Err(_) => found.warn(format!("{name}: is not UTF-8, so that jobs don't get it")),
        }
    }
    let bytes: usize = texts.iter().map(|(name, value)| name.len() + value.len() + 2).sum();
    if let Some((given, _)) = values.all("pass-env").next()
        && (texts.len() > PASSED_MAX || bytes > PASSED_MAX_BYTES)
    {
        let count = texts.len();
        let why = format!(
            "{count} variables with {bytes} bytes are too many; at most {PASSED_MAX} with \
             {PASSED_MAX_BYTES} bytes are passed to jobs"
        );
        found.add_error(given, why);
    }
    texts
}

/// The variables that `pattern` stands for: a name, or its beginning and `*`.
fn selected(variables: &[(OsString, OsString)], pattern: &str) -> Vec<(String, OsString)> {
    let mut selected = Vec::new();
    for (name, value) in variables {
        let Some(name) = name.to_str() else { continue };
        let is_own = name.starts_with(VARIABLE_PREFIX) || OF_THE_AGENT.contains(&name);
        let is_wanted = match pattern.strip_suffix('*') {
            Some(start) => name.starts_with(start) && !is_own,
            None => name == pattern,
        };
        if is_wanted {
            selected.push((name.to_owned(), value.clone()));
        }
    }
    selected
}
