//! What keeps the job of a line from doing more than cron would, and from failing when all is well.

use bellwether_job::guard;
use bellwether_job::script::POSIX_SHELLS;
use bellwether_scheduler::problems::CATCHUP_VARIABLE;

use super::types::ImportedJob;
use super::variables::Keys;

/// Cron catches nothing up. This covers a restart or a failover, and no more.
const START_DEADLINE: &str = "5m";

impl ImportedJob {
    /// Gives the job cron's rule for late lines, unless its crontab has chosen one, and lets a
    /// false test skip its run. Its names depend on its keys, so they must be taken first.
    pub fn follow_cron(&mut self) {
        if self.get("catchup").is_none() {
            self.keys.extend(without_catchup());
        }
        if let Some(script) = self.guarded(guard::with_skip)
            && let Some((_, command)) = self.keys.iter_mut().find(|(key, _)| key == "command")
        {
            *command = script;
            self.keys.push(("skip_codes".into(), guard::SKIP_CODE.into()));
        }
    }

    /// The command as `rewrite` makes it, if it has a guard and its shell understands the result.
    pub(super) fn guarded(&self, rewrite: fn(&str) -> Option<String>) -> Option<String> {
        let shell = self.get("shell")?;
        if shell != "true" && !POSIX_SHELLS.contains(&shell.rsplit('/').next()?) {
            return None;
        }
        rewrite(self.get("command")?)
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
