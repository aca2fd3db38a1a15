//! What keeps the job of a line from doing more than cron would, and from failing when all is well.

use bellwether_core::problems::CATCHUP_VARIABLE;
use bellwether_job::guard;

use super::types::ImportedJob;
use super::variables::Keys;

/// Cron catches nothing up. This covers a restart or a failover, and no more.
const START_DEADLINE: &str = "5m";
/// The shells whose `if` is that of POSIX.
const POSIX_SHELLS: [&str; 7] = ["sh", "ash", "bash", "dash", "ksh", "mksh", "zsh"];

impl ImportedJob {
    /// Gives the job cron's rule for late lines, unless its crontab has chosen one, and puts its
    /// guard into an `if`. Its names depend on its keys, so they must be taken first.
    #[doc(hidden)]
    pub fn follow_cron(&mut self) {
        if self.get("catchup").is_none() {
            self.keys.extend(without_catchup());
        }
        if let Some(wrapped) = self.wrapped_command()
            && let Some((_, command)) = self.keys.iter_mut().find(|(key, _)| key == "command")
        {
            *command = wrapped;
        }
    }

    /// The command in an `if`, if it is a guard and its shell understands that.
    pub(super) fn wrapped_command(&self) -> Option<String> {
        let shell = self.get("shell")?;
        if shell != "true" && !POSIX_SHELLS.contains(&shell.rsplit('/').next()?) {
            return None;
        }
        guard::wrapped(self.get("command")?)
    }
}

/// The keys for this `value` of [`CATCHUP_VARIABLE`].
pub(super) fn catchup_keys(value: &str) -> Result<Keys, String> {
    match value {
        "" => Ok(Keys::new()),
        "skip" => Ok(without_catchup()),
        "latest" | "all" => Ok(vec![("catchup".into(), value.into())]),
        _ => Err(format!("{CATCHUP_VARIABLE} must be latest, all or skip")),
    }
}

fn without_catchup() -> Keys {
    vec![("catchup".into(), "skip".into()), ("start_deadline".into(), START_DEADLINE.into())]
}
