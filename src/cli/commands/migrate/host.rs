//! This host as a node of the cluster, and the check that its jobs can run as cron's did.

use std::path::PathBuf;

use serde_json::json;

use crate::agent::{FileZones, zone_of_files};
use crate::api::types::{Execution, NodeStatus};
use crate::cli::client::failure::Failure;
use crate::cli::client::{Request, job_path};
use crate::cli::context::Context;
use crate::schedule::NODE_TAG;
use crate::sys::user;
use crate::text::{escape_control, quoted};

/// Where root's copies of crontabs go.
const SAVE_DIR: &str = "/var/backups/bellwether";
/// Where those of other users go, in the home directory.
const USER_SAVE_DIR: &str = ".local/state/bellwether";
/// Most characters of a user or a node in the name of a job.
const NAME_PART_MAX_CHARS: usize = 28;
/// How long the trial run may take. The timeout of the client is longer.
const TRIAL_TIMEOUT: &str = "30s";

/// What all crontabs of this host have in common.
pub(super) struct Host {
    /// The name of its node.
    pub(super) node: String,
    /// The time zone in which cron reads schedules.
    pub(super) zone: String,
    pub(super) save_dir: PathBuf,
}

impl Host {
    pub(super) fn find(cx: &Context<'_>, caller: &user::User) -> Result<Self, Failure> {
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
        format!("{}: ", self.node)
    }

    /// The name of a job or a set: `base`, followed by `owner` and the node.
    pub(super) fn qualified(&self, base: &str, owner: &str) -> String {
        let part = |text: &str| -> String {
            let plain = |c: char| if c.is_ascii_alphanumeric() || c == '_' { c } else { '-' };
            text.chars().take(NAME_PART_MAX_CHARS).map(plain).collect()
        };
        format!("{base}.{}.{}", part(owner), part(&self.node))
    }

    /// Runs a temporary job as `user` on the node. Only a run shows that the role of the caller,
    /// the policy, the account and the state of the cluster all allow it.
    ///
    /// # Errors
    /// If the run fails, or if it takes place on another host.
    pub(super) fn try_user(&self, cx: &Context<'_>, user: &str) -> Result<(), Failure> {
        let name = self.qualified("migrate-cron-trial", user);
        let job = json!({
            "name": name, "schedule": "@manually", "command": "uname -n", "notify": "none",
            "run_as_user": user, "tags": { NODE_TAG: self.node },
        });
        cx.client.send(Request::post("/v1/jobs").json(&job))?;
        let run = Request::post(&format!("{}/run?wait={TRIAL_TIMEOUT}", job_path(&name)));
        let runs = cx.client.fetch::<Vec<Execution<'static>>>(run);
        cx.client.send(Request::change("DELETE", &(job_path(&name) + "?kill")))?;
        let run = runs?.pop().unwrap_or_default();
        let (reason, output) = (run.reason.to_string(), run.output.raw().trim());
        let why = match run.success {
            true if output == cx.world.hostname => return Ok(()),
            true => format!(
                "the node {} is the host {}, not this one; name this one with --node",
                escape_control(&self.node),
                quoted(output)
            ),
            false if reason.is_empty() => format!("it has not ended after {TRIAL_TIMEOUT}"),
            false => reason,
        };
        Err(Failure::refused(why))
    }
}
