//! Carries out the steps of a handover with the real crontab and the agent.

use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use serde::Deserialize;
use serde_json::{Value, json};

use bellwether_api::ErrorCode;
use bellwether_api_types::types::{Member, RestoredJob};
use bellwether_base::time::Wall;
use bellwether_cron::civil::format_utc;
use bellwether_job::fields::recipient::{
    BESIDE_CRON, CRONTAB_KEY, DEFAULT_MAIL, LIKE_CRON, LINE_KEY,
};
use bellwether_job::node_files::{NODE_TAG, SourceKeys};
use bellwether_job::spec::split_tag;
use bellwether_sys::signal::{self, Blocked};
use bellwether_sys::user::User;
use bellwether_sys::{clock, user};

use super::compare::HostJob;
use super::handover::Site;
use super::host::MigrationHost;
use super::plan::{JobState, MovedJob, PlannedJob};
use super::source::LocalCrontab;
use crate::client::failure::Failure;
use crate::client::http::{NO_RESPONSE, UNKNOWN};
use crate::client::{ApiRequest, in_path, job_path};
use crate::commands::jobs::apply::parse_file;
use crate::context::CliContext;
use crate::datadir::shown;
use crate::format::table::each;
use crate::poll::pause;
use crate::replace::replace;
use bellwether_crontab::files::account;

/// The `disabled_reason` of a staged job.
const STAGED: &str = "bellwether migrate cron has not finished; repeat it";
/// That of a job whose line cron has got at a removal. It stays staged, so that a later migration
/// continues its history.
const GIVEN_BACK: &str =
    "cron has got its line back at the removal of bellwether; to move it again, use migrate cron";
/// How often a step is tried while there is no leader. There are five tries in a second.
const TRIES: u32 = 100;

/// A crontab of this host.
pub(super) struct RealSite<'a, 'b> {
    cx: &'a CliContext<'b>,
    host: &'a MigrationHost,
    pub(super) source: LocalCrontab,
    /// The set of its jobs.
    pub(super) set: String,
    /// The copy of the crontab from before the last change.
    pub(super) saved: Option<PathBuf>,
    /// Defers signals until the handover has ended.
    pub(super) blocked: Option<Blocked>,
}

#[derive(Deserialize)]
pub(super) struct ListedJob {
    pub(super) name: String,
    disabled: bool,
    #[serde(default)]
    disabled_reason: String,
    metadata: BTreeMap<String, String>,
    #[serde(flatten)]
    keys: SourceKeys,
    #[serde(default)]
    run_as_user: String,
    #[serde(default)]
    command: String,
    #[serde(default)]
    schedule: String,
    #[serde(default)]
    timezone: String,
    env: Option<BTreeMap<String, String>>,
}

impl ListedJob {
    /// The request for all jobs.
    pub(super) const ALL: &str = "/v1/jobs?consistent&fields=name,disabled,disabled_reason,\
        metadata,tags,run_as_user,command,schedule,timezone,env,source_file";

    /// The job, if it is enabled and runs on `node` and nowhere else.
    pub(super) fn on_host(&self, node: &str) -> Option<HostJob> {
        if self.disabled || self.keys.node()? != node {
            return None;
        }
        let is_of_cron_dir = self.keys.source().is_some_and(|source| source.is_crontab());
        Some(HostJob {
            name: self.name.clone(),
            user: self.run_as_user.clone(),
            command: self.command.clone(),
            schedule: self.schedule.clone(),
            timezone: self.timezone.clone(),
            env: self.env.clone().unwrap_or_default(),
            is_from_cron: is_of_cron_dir || self.is_from_crontab(),
        })
    }

    pub(super) fn is_from_crontab(&self) -> bool {
        self.metadata.contains_key(CRONTAB_KEY)
    }

    /// Whether the job is enabled, and bound to none of these `nodes`.
    pub(super) fn lacks_node(&self, nodes: &[Member<'_>]) -> bool {
        let Some(tag) = self.keys.node() else { return false };
        let (name, _count) = split_tag(tag);
        !self.disabled && nodes.iter().all(|node| node.name != name)
    }

    /// The job and its [origin](RealSite::origin); `None` if it is not from a crontab.
    pub(super) fn moved(mut self) -> Option<(String, MovedJob)> {
        let state = match (self.disabled, &*self.disabled_reason) {
            (false, _) => JobState::Enabled,
            (true, STAGED | GIVEN_BACK) => JobState::Staged,
            (true, _) => JobState::Disabled,
        };
        let fingerprint = self.metadata.remove(LINE_KEY).unwrap_or_default();
        Some((self.metadata.remove(CRONTAB_KEY)?, MovedJob { name: self.name, fingerprint, state }))
    }
}

impl<'a, 'b> RealSite<'a, 'b> {
    pub(super) fn new(
        cx: &'a CliContext<'b>,
        host: &'a MigrationHost,
        source: LocalCrontab,
    ) -> Self {
        let (kind, name) = source.set_name();
        let set = host.qualified(kind, &name);
        Self { cx, host, source, set, saved: None, blocked: None }
    }

    /// Has the agent validate `jobs`, and adds their names to each of its `warnings`.
    pub(super) fn validate(
        &self,
        jobs: &BTreeMap<String, PlannedJob>,
        warnings: &mut BTreeMap<String, Vec<String>>,
    ) -> Result<(), Failure> {
        let response = self.cx.client.preview(self.creation(jobs)?)?;
        each(response, &mut |job: RestoredJob<'_>| {
            for warning in &job.warnings {
                let names = warnings.entry(warning.to_string()).or_default();
                names.extend(job.name.as_ref().map(ToString::to_string));
            }
            Ok(())
        })
    }

    /// The value of [`CRONTAB_KEY`]. Unlike the name of the set, it is never shortened.
    pub(super) fn origin(&self) -> String {
        self.host.origin_prefix() + &self.source.key()
    }

    fn creation(&self, jobs: &BTreeMap<String, PlannedJob>) -> Result<ApiRequest, Failure> {
        let mut file = String::new();
        for (name, PlannedJob { definition, fingerprint }) in jobs {
            let mut job = definition.clone();
            job.follow_cron();
            if job.get("timezone").is_none() {
                job.keys.push(("timezone".into(), self.host.zone.clone()));
            }
            // The job stays on this host, so it can be tied to the account. Root's never changes.
            if let Ok(Some(account @ User { uid: 1.., .. })) = account(&job.user) {
                job.keys.push(("run_as_uid".into(), account.uid.to_string()));
            }
            job.keys.extend([
                (format!("tags.{NODE_TAG}"), self.host.node.clone()),
                (format!("metadata.{CRONTAB_KEY}"), self.origin()),
                (format!("metadata.{LINE_KEY}"), fingerprint.clone()),
                (format!("metadata.{}", LIKE_CRON.0), LIKE_CRON.1.into()),
                (format!("metadata.{}", DEFAULT_MAIL.0), DEFAULT_MAIL.1.into()),
                (format!("metadata.{}", BESIDE_CRON.0), BESIDE_CRON.1.into()),
                ("disabled".into(), "true".into()),
                ("disabled_reason".into(), STAGED.into()),
            ]);
            job.write(name, &mut file);
        }
        let parsed = parse_file(&self.set, file.as_bytes()).map_err(Failure::refused)?;
        let body: Value = parsed.into_iter().map(|job| job.keys).collect();
        Ok(ApiRequest::post(&format!("/v1/restore?apply&set={}", in_path(&self.set))).json(&body))
    }

    /// Repeats an idempotent `step` during a failover.
    fn persist<T>(mut step: impl FnMut() -> Result<T, Failure>) -> Result<T, Failure> {
        for _ in 1..TRIES {
            match step() {
                Err(failure) if [NO_RESPONSE, UNKNOWN].contains(&failure.code) => pause(),
                result => return result,
            }
        }
        step()
    }

    fn save(&mut self, crontab: &[u8]) -> Result<(), Failure> {
        let dir = &self.host.save_dir;
        let path = dir.join(format!("{}.{}", self.set, format_utc(self.now())));
        let made = DirBuilder::new().recursive(true).mode(0o700).create(dir);
        made.and_then(|()| replace(&path, crontab, (user::uid(), user::gid()), 0o600))
            .map_err(|error| Failure::refused(format!("cannot save {}: {error}", shown(&path))))?;
        self.saved = Some(path);
        Ok(())
    }
}

impl Site for RealSite<'_, '_> {
    fn now(&self) -> Wall {
        clock::now().wall
    }

    fn begin_at(&mut self, at: Wall) {
        if let Ok(wait_ms @ 1..) = u64::try_from(at.ms_since(self.now())) {
            log::info!("waiting {} s, until cron has begun its minute", wait_ms.div_ceil(1_000));
        }
        while self.now() < at {
            pause();
        }
        self.blocked = signal::block_all().ok();
    }

    fn read(&mut self) -> Result<Vec<u8>, Failure> {
        self.source.read(self.cx.world).map_err(Failure::refused)
    }

    fn write(&mut self, old: &[u8], new: &[u8]) -> Result<(), Failure> {
        self.save(old)?;
        self.source.write(new).map_err(Failure::refused)
    }

    fn jobs(&mut self) -> Result<Vec<MovedJob>, Failure> {
        let origin = in_path(&self.origin());
        let target = format!("{}&metadata%5B{CRONTAB_KEY}%5D={origin}", ListedJob::ALL);
        let listed: Vec<ListedJob> = Self::persist(|| self.cx.client.get(&target))?;
        Ok(listed.into_iter().filter_map(ListedJob::moved).map(|(_, job)| job).collect())
    }

    fn create(&mut self, jobs: &BTreeMap<String, PlannedJob>) -> Result<(), Failure> {
        each(self.cx.client.send(self.creation(jobs)?)?, &mut |_: RestoredJob<'_>| Ok(()))
    }

    fn stage(&mut self, job: &str) -> Result<(), Failure> {
        let request = ApiRequest::post(&(job_path(job) + "/disable"));
        let reason = if self.cx.line.has("uninstall") { GIVEN_BACK } else { STAGED };
        self.cx.client.send(request.json(&json!({ "reason": reason }))).map(drop)
    }

    fn enable(&mut self, job: &str, since: Wall) -> Result<(), Failure> {
        let target = format!("{}/enable?since={}", job_path(job), format_utc(since));
        Self::persist(|| self.cx.client.send(ApiRequest::post(&target))).map(drop)
    }

    fn delete(&mut self, job: &str) -> Result<(), Failure> {
        match Self::persist(|| self.cx.client.send(ApiRequest::change("DELETE", &job_path(job)))) {
            Err(failure) if !failure.is(ErrorCode::NotFound) => Err(failure.about(job)),
            _ => Ok(()),
        }
    }
}
