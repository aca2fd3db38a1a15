//! This host as a node of the cluster, and the check that its jobs can run as cron's did.

use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde_json::{Value, json};

use bellwether_api_types::types::{Execution, Member, MemberStatus, NodeStatus, PauseState};
use bellwether_base::text::{escape_control, quoted};
use bellwether_scheduler::schedule::NODE_TAG;
use bellwether_sys::user;

use crate::client::failure::Failure;
use crate::client::{ApiRequest, job_path};
use crate::context::CliContext;
use crate::datadir::shown;
use bellwether_agent::{FileZones, zone_of_files};

/// Where root's copies of crontabs go.
const SAVE_DIR: &str = "/var/backups/bellwether";
/// Where those of other users go, in the home directory.
const USER_SAVE_DIR: &str = ".local/state/bellwether";
/// Most characters of a user or a node in the name of a job.
const NAME_PART_MAX_CHARS: usize = 28;
/// How long the trial run may take. The timeout of the client is longer.
const TRIAL_TIMEOUT: &str = "30s";

/// A warning if SELinux confines processes on the system below `root`.
pub(super) fn selinux_warning(root: &Path) -> Option<&'static str> {
    let mode = std::fs::read_to_string(root.join("sys/fs/selinux/enforce")).ok()?;
    (mode.trim() == "1").then_some(
        "SELinux is enforcing: cron runs a line in the context of its user, but a job has that of \
         the launcher, which may be unconfined; leave the lines of confined users in cron",
    )
}

/// A warning if the system below `root` has `user` only from a directory service. Not all of them
/// have shadow entries, and only root could find out.
pub(super) fn expiry_warning(root: &Path, user: &str) -> Option<String> {
    let local = std::fs::read_to_string(root.join("etc/passwd")).ok()?;
    if local.lines().any(|line| line.split(':').next() == Some(user)) {
        return None;
    }
    Some(format!(
        "{} is not a local user: cron asks PAM whether the account has expired, but jobs go on \
         unless getent shadow shows that, which it does not with sssd; delete the jobs when the \
         person leaves",
        quoted(user)
    ))
}

/// What all crontabs of this host have in common.
pub(super) struct MigrationHost {
    /// The name of its node.
    pub(super) node: String,
    /// The time zone in which cron reads schedules.
    pub(super) zone: String,
    pub(super) save_dir: PathBuf,
}

#[derive(Deserialize)]
struct Warned {
    #[serde(default)]
    warnings: Vec<String>,
}

impl MigrationHost {
    pub(super) fn find(cx: &CliContext<'_>, caller: &user::User) -> Result<Self, Failure> {
        let node = match cx.line.option("node") {
            Some(node) => node.to_owned(),
            None => cx.client.get::<NodeStatus<'static>>("/v1/")?.agent.name.to_string(),
        };
        let zone = zone_of_files(&FileZones::system()).map_err(Failure::refused)?;
        let save_dir = match cx.line.option("save-dir") {
            Some(dir) => dir.into(),
            None if caller.uid == 0 => SAVE_DIR.into(),
            None => PathBuf::from(&caller.home).join(USER_SAVE_DIR),
        };
        Ok(Self { node, zone, save_dir })
    }

    /// How the origin of each job from a crontab of this host begins.
    pub(super) fn origin_prefix(&self) -> String {
        format!("{}:", self.node)
    }

    /// The name of a job or a set: `base`, followed by `owner` and the node.
    pub(super) fn qualified(&self, base: &str, owner: &str) -> String {
        let part = |text: &str| -> String {
            let plain = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' };
            text.chars().take(NAME_PART_MAX_CHARS).map(plain).collect()
        };
        format!("{base}.{}.{}", part(owner), part(&self.node))
    }

    /// Checks without a change that crontabs can be saved.
    ///
    /// # Errors
    /// If the directory cannot be made or written.
    pub(super) fn check_save_dir(&self) -> Result<(), Failure> {
        let mut ancestors = self.save_dir.ancestors();
        let existing = ancestors.find(|dir| dir.symlink_metadata().is_ok());
        tempfile::tempfile_in(existing.unwrap_or(Path::new("."))).map(drop).map_err(|error| {
            let dir = shown(&self.save_dir);
            Failure::refused(format!("cannot save crontabs in {dir}: {error}; see --save-dir"))
        })
    }

    /// Makes those checks of [`MigrationHost::try_user`] that need no run. The command must be a
    /// dry run.
    ///
    /// # Errors
    /// If the run would fail.
    pub(super) fn check_user(&self, cx: &CliContext<'_>, user: &str) -> Result<(), Failure> {
        let members: Vec<Member<'_>> = cx.client.get("/v1/members")?;
        let named = members.iter().filter(|node| node.name == self.node.as_str());
        let best = named.max_by_key(|node| node.status.is(MemberStatus::Alive));
        let state = match best {
            None => Some("does not exist"),
            Some(node) if !node.status.is(MemberStatus::Alive) => Some("does not respond"),
            Some(node) if node.drained => Some("is drained"),
            Some(_) => None,
        };
        if let Some(state) = state {
            let node = escape_control(&self.node);
            return Err(Failure::refused(format!("the node {node} {state}")));
        }
        if cx.client.get::<PauseState<'_>>("/v1/pause")?.paused {
            return Err(Failure::refused("the cluster is paused"));
        }
        // This job causes no warning, unless it cannot run.
        let job: Warned =
            cx.client.fetch(ApiRequest::post("/v1/jobs").json(&self.trial_job(user).1))?;
        job.warnings.first().map_or(Ok(()), |why| Err(Failure::refused(escape_control(why))))
    }

    /// The name and the definition of the temporary job.
    fn trial_job(&self, user: &str) -> (String, Value) {
        let name = self.qualified("migrate-cron-trial", user);
        let job = json!({
            "name": name, "schedule": "@manually", "command": "uname -n", "notify": "none",
            "run_as_user": user, "tags": { NODE_TAG: self.node },
        });
        (name, job)
    }

    /// Runs a temporary job as `user` on the node. Only a run shows that the role of the caller,
    /// the policy, the account and the state of the cluster all allow it.
    ///
    /// # Errors
    /// If the run fails, or if it takes place on another host.
    pub(super) fn try_user(
        &self,
        cx: &CliContext<'_>,
        user: &str,
        needs_home: bool,
    ) -> Result<(), Failure> {
        let (name, mut job) = self.trial_job(user);
        if !needs_home {
            job["cwd"] = "/".into();
        }
        cx.client.send(ApiRequest::post("/v1/jobs").json(&job))?;
        let run = ApiRequest::post(&format!("{}/run?wait={TRIAL_TIMEOUT}", job_path(&name)));
        let runs = cx.client.fetch::<Vec<Execution<'static>>>(run);
        cx.client.send(ApiRequest::change("DELETE", &(job_path(&name) + "?kill")))?;
        let run = runs?.pop().unwrap_or_default();
        let reason = run.reason.to_string();
        let output = run.output.raw().trim();
        if run.success && output == cx.world.hostname {
            return Ok(());
        }
        let why = if run.success {
            format!(
                "the node {} is the host {}, not this one; name this one with --node",
                escape_control(&self.node),
                quoted(output)
            )
        } else if reason.is_empty() {
            format!("it has not ended after {TRIAL_TIMEOUT}")
        } else {
            reason
        };
        Err(Failure::refused(why))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_user_of_a_directory_service_gets_a_warning_about_expiry() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("etc")).unwrap();
        std::fs::write(root.path().join("etc/passwd"), "anna:x:7:7::/:\n").unwrap();
        for (user, warns) in [("anna", false), ("ann", true), ("anna@example.org", true)] {
            assert_eq!(expiry_warning(root.path(), user).is_some(), warns, "{user}");
        }
    }

    #[test]
    fn only_an_enforcing_selinux_gets_a_warning() {
        let root = tempfile::tempdir().unwrap();
        assert_eq!(selinux_warning(root.path()), None);
        let dir = root.path().join("sys/fs/selinux");
        std::fs::create_dir_all(&dir).unwrap();
        for (mode, warns) in [("0", false), ("1", true)] {
            std::fs::write(dir.join("enforce"), mode).unwrap();
            assert_eq!(selinux_warning(root.path()).is_some(), warns, "{mode}");
        }
    }
}
