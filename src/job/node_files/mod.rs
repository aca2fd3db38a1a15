//! The jobs that a file on a node defines.
//!
//! Such a job runs only on that node. Its name, its parent job and its lock end in the name of the
//! node, so the same file on two nodes defines jobs that have nothing in common. The node checks
//! its files by these rules, and the leader, which does not trust a worker, checks them again.

mod delivery;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::Deserialize;

use bellwether_base::sort::StableSort;
use bellwether_base::text::{escape_control, quoted};

use super::fields::recipient::{Recipient, recipients};
use super::fields::value::Texts;
use super::spec::NEW_JOB;
use super::{Context, DefinitionError, Draft, Lock, Mode, RunOn, Spec, SpecReader, ValidJob};

pub use delivery::{
    FileFault, FileReceipt, NODE_JOBS_MAX, NODE_JOBS_MAX_BYTES, NodeFile, NodeFiles, check_path,
    first_beyond_limits,
};

/// The tag of a job that matches the name of a node. A tag of the node with this key replaces its
/// name, unless it is the name of another node.
pub const NODE_TAG: &str = "node";
/// The key of `metadata` that names the set of a job.
pub const SET_KEY: &str = "set";
/// The key of `metadata` that has the name of the file, to select its jobs on all nodes.
pub const FILE_KEY: &str = "file";

/// A file on a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Source {
    /// The name of the node.
    pub node: String,
    /// The absolute path of the file.
    pub path: String,
}

/// The keys of a job that say which file defines it. A client reads them from the job object.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct SourceKeys {
    tags: Option<Texts>,
    source_file: String,
}

impl SourceKeys {
    /// The node to which the job is bound, also if no file defines it.
    pub fn node(&self) -> Option<&str> {
        self.tags.as_ref()?.get(NODE_TAG).map(String::as_str)
    }

    /// The file that defines the job, if one does.
    pub fn source(&self) -> Option<Source> {
        if self.source_file.is_empty() {
            return None;
        }
        Some(Source { node: self.node()?.into(), path: self.source_file.clone() })
    }
}

impl Source {
    /// The file that defines the job with the canonical form `stored`, if one does.
    pub fn of(stored: &[u8]) -> Option<Self> {
        // Most jobs have none, and this search is much faster than reading all keys.
        if !std::str::from_utf8(stored).ok()?.contains(",\"source_file\":") {
            return None;
        }
        let mut spec = SpecReader::new(stored);
        SourceKeys { tags: Some(spec.tags().get()), source_file: spec.source_file().get() }.source()
    }

    /// Whether the file is one of `cron-dir`. A node takes no crontab with the name of a job file.
    pub fn is_crontab(&self) -> bool {
        !is_job_file(Path::new(&self.path))
    }

    /// The last part of the path.
    pub fn file_name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }

    /// The name of the section that defines the job `name` of this file.
    pub fn section_of<'n>(&self, name: &'n str) -> &'n str {
        name.strip_suffix(&*self.node).and_then(|it| it.strip_suffix('.')).unwrap_or(name)
    }

    /// The job for the section `draft` of this file.
    ///
    /// # Errors
    /// The first value that is invalid, or that such a file may not have.
    pub fn define(&self, draft: Draft, context: &Context<'_>) -> Result<ValidJob, DefinitionError> {
        let context = Context { nodes: 1, default_run_on: RunOn::All, ..*context };
        let ValidJob { mut spec, warnings, traps, command_trap, .. } =
            draft.finish(None, Mode::Replace, None, &context)?;
        check_keys(&spec)?;
        // Not among those keys, because stored jobs have come from such files.
        let command_trap = command_trap.or_else(|| promises_one_node(&spec));
        for name in [&mut spec.name, &mut spec.parent_job, &mut spec.lock] {
            if !name.is_empty() {
                *name = format!("{name}.{}", self.node);
            }
        }
        spec.metadata.insert(FILE_KEY.into(), self.file_name().into());
        spec.tags.insert(NODE_TAG.into(), self.node.clone());
        spec.run_on = RunOn::All;
        spec.source_file.clone_from(&self.path);
        spec.source_disabled = spec.disabled;
        spec.sent.values.clear();
        spec.check().map_err(|mut error| {
            error.detail = format!("with the name of the node, it {}", error.detail);
            error
        })?;
        spec.check_new(None)?;
        // The stored job must be readable, also with one more key in its metadata.
        let job = ValidJob::new(spec, None)?;
        Spec::from_bytes(&job.canonical)
            .map_err(|why| DefinitionError::of_whole(why.to_string()))?;
        Ok(ValidJob { warnings, traps, command_trap, ..job })
    }
}

impl ValidJob {
    /// This job of a file, with the suspension that a user has given to the `stored` one.
    pub fn keeping_suspension(mut self, stored: &Spec) -> Self {
        if stored.disabled && !stored.source_disabled && !self.spec.source_disabled {
            self.spec.disabled = true;
            self.spec.disabled_until = stored.disabled_until;
        }
        if self.spec.disabled {
            self.spec.disabled_reason.clone_from(&stored.disabled_reason);
        }
        self.canonical = self.spec.to_bytes();
        self
    }

    /// The `stored` job as if its file disabled it.
    pub fn retired(stored: &Spec) -> Self {
        let mut spec = Spec { disabled: true, source_disabled: true, ..stored.clone() };
        spec.set_disabled_until(None);
        Self::unchecked(spec, Vec::new())
    }
}

/// Whether `path` has the name of a job file.
pub fn is_job_file(path: &Path) -> bool {
    path.extension().is_some_and(|end| end == "conf")
}

/// Refuses what would reach beyond the node, or would fight with the commands of users.
fn check_keys(spec: &Spec) -> Result<(), DefinitionError> {
    const OF_NODE: &str = "a file of a node cannot have this key";
    let is_mail = |to: Recipient| matches!(to, Recipient::Mail(_));
    let rules = [
        ("tags", !spec.tags.is_empty(), "its jobs run on that node"),
        ("rolling", spec.rolling > 0, "its jobs run only on that node"),
        ("metadata.set", spec.metadata.contains_key(SET_KEY), "its jobs belong to the file"),
        ("metadata.file", spec.metadata.contains_key(FILE_KEY), "it is the name of the file"),
        ("lock_scope", spec.lock_scope != NEW_JOB.lock_scope, "each node has its own locks"),
        ("ephemeral", spec.ephemeral, "each reload would create the job again"),
        ("disabled_until", spec.disabled_until.is_some(), "use starts_at, or job disable --until"),
        ("disabled_reason", !spec.disabled_reason.is_empty(), "use note"),
        ("source_file", !spec.source_file.is_empty(), "the node sets it"),
        ("source_disabled", spec.source_disabled, "use disabled"),
    ];
    for (key, is_set, why) in rules {
        if is_set {
            return Err(DefinitionError::new(key, format!("{OF_NODE}; {why}")));
        }
    }
    if spec.notify.iter().flat_map(recipients).all(is_mail) {
        return Ok(());
    }
    let why = "a file of a node can name only mail, because the leader would run programs and \
               call webhooks; put these into the settings of the servers";
    Err(DefinitionError::new("notify", why))
}

/// The error for a `run_on` that a file on several nodes would not keep. A unit belongs to its host
/// anyway, and `import timer` has written the key for it up to 0.8.0.
fn promises_one_node(spec: &Spec) -> Option<DefinitionError> {
    let why = "each node that has this file runs the job; remove the key, or to choose among the \
               nodes of the cluster, store the job with job apply";
    match spec.run_on {
        RunOn::Any | RunOn::Count(_) if spec.unit.is_empty() => {
            Some(DefinitionError::new("run_on", why))
        }
        RunOn::Any | RunOn::Count(_) | RunOn::All | RunOn::Parent => None,
    }
}

/// What is wrong with `jobs` together, each with the position of its job: a name that occurs twice,
/// jobs that run after each other, and a lock with two definitions. If `is_complete`, each parent
/// job must be among them.
pub fn check_together(jobs: &[&Spec], is_complete: bool) -> Vec<(usize, DefinitionError)> {
    let mut errors = Vec::new();
    let mut named: BTreeMap<&str, &Spec> = BTreeMap::new();
    let mut locks = LockDefinitions::default();
    for (at, job) in jobs.iter().enumerate() {
        if let Some(other) = named.insert(&job.name, job) {
            let mut why = "another job has this name".to_owned();
            if other.source_file != job.source_file {
                why += &format!(", in {}", escape_control(&other.source_file));
            }
            errors.push((at, DefinitionError::new("name", why)));
        }
        errors.extend(locks.check(job).err().map(|error| (at, error)));
        locks.add(job);
    }
    let mut seen = BTreeSet::new();
    for (at, job) in jobs.iter().enumerate() {
        let parent = named.get(&*job.parent_job);
        let why = if parent.is_none() && is_complete && !job.parent_job.is_empty() {
            "names no job of this file"
        } else if parent.is_some_and(|parent| parent.ephemeral) {
            "names an ephemeral job, which is deleted when it has succeeded"
        } else if begins_cycle(job, &named, &mut seen) {
            "the jobs run after each other, so none would start"
        } else {
            continue;
        };
        errors.push((at, DefinitionError::new("parent_job", why)));
    }
    errors.stable_sort_by_key(|(at, _)| *at);
    errors
}

/// Whether the parents of `job` lead to a cycle that none of the jobs in `seen` leads to.
fn begins_cycle<'a>(
    job: &'a Spec,
    named: &BTreeMap<&str, &'a Spec>,
    seen: &mut BTreeSet<&'a str>,
) -> bool {
    let mut chain = BTreeSet::new();
    let mut next = Some(job);
    while let Some(job) = next {
        if !seen.insert(&job.name) {
            return chain.contains(&job.name);
        }
        chain.insert(&job.name);
        next = named.get(&*job.parent_job).copied();
    }
    false
}

/// The first definition of each lock, with the name of its job.
#[derive(Debug, Default)]
pub struct LockDefinitions(BTreeMap<String, (Lock, String)>);

impl LockDefinitions {
    /// Notes the lock of `job`, unless it is known.
    pub fn add(&mut self, job: &Spec) {
        if let Some(lock) = job.lock() {
            self.0.entry(job.lock.clone()).or_insert_with(|| (lock, job.name.clone()));
        }
    }

    /// # Errors
    /// If `job` defines a known lock in another way.
    pub fn check(&self, job: &Spec) -> Result<(), DefinitionError> {
        let Some((own, (known, other))) = job.lock().zip(self.0.get(&job.lock)) else {
            return Ok(());
        };
        if own == *known {
            return Ok(());
        }
        let key = if own.slots == known.slots { "lock_scope" } else { "lock_slots" };
        let why = format!("differs from that of {}, which has the same lock", quoted(other));
        Err(DefinitionError::new(key, why))
    }
}
