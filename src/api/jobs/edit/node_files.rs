//! Decides which records make the jobs of a node equal to its files.
//!
//! A file is stored as a whole, or its former jobs stay. The node may lie, so nothing that it has
//! checked counts here.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bellwether_base::ident::JobId;
use bellwether_base::sort::StableSort;
use bellwether_base::text::quoted;
use bellwether_base::time::Second;
use bellwether_job::fields::value::Texts;
use bellwether_job::format::canonical;
use bellwether_job::node_files::{
    FileFault, LockDefinitions, NODE_TAG, NodeFile, NodeFiles, Source, check_together,
    first_beyond_limits,
};
use bellwether_job::traps::is_recent_one_off;
use bellwether_job::{Context, DefinitionError, Draft, Spec, ValidJob};
use bellwether_scheduler::audit::Actor;
use bellwether_scheduler::schedule::fits;
use bellwether_scheduler::store::{AuditAction, JOBS_MAX, Job, LatePut, Record};

use super::{overdue, times};
use crate::ApiView;
use crate::change::{Times, put_of};
use crate::jobs::definition::context;

/// What the files of a node mean for its jobs.
#[derive(Debug, Default)]
pub struct FilePlan {
    /// The changes, in an order in which each takes effect.
    pub changes: Vec<FileChange>,
    /// Why files are not stored.
    pub faults: Vec<FileFault>,
}

/// The change of one job.
#[derive(Debug)]
pub struct FileChange {
    /// The name of the job.
    pub name: String,
    /// The job, if it exists.
    pub stored: Option<JobId>,
    /// The author of the record: the node and the file.
    pub author: String,
    /// Stores or deletes the job.
    pub record: Record,
}

/// A stored job of the node.
struct StoredJob<'a> {
    job: &'a Job,
    source: Source,
    /// `None` if it can't be read.
    spec: Option<Spec>,
}

/// Why a job of a file cannot be stored.
struct InvalidJob {
    /// The position of the job in its file.
    position: usize,
    error: DefinitionError,
}

/// The changes that delete jobs. If a child job must first get another parent, its parent is only
/// disabled at first, and deleted last.
struct Deletions {
    /// The changes before those that store jobs.
    first: Vec<FileChange>,
    /// The changes after those.
    last: Vec<FileChange>,
}

type StoredJobs<'a> = BTreeMap<&'a str, StoredJob<'a>>;
/// The jobs of the files that are to be stored, by name.
type WantedJobs = BTreeMap<String, ValidJob>;

/// Compares the `files` of the node with the name `node` with its stored jobs.
pub fn plan_files(view: &ApiView<'_>, node: &str, files: &NodeFiles) -> FilePlan {
    let refusal = |fault: FileFault| FilePlan { faults: vec![fault], ..FilePlan::default() };
    if !files.files.is_empty()
        && let Err(why) = check_placement(view, node)
    {
        return refusal(FileFault::of_all(why));
    }
    let mut stored = StoredJobs::new();
    for job in view.state.jobs_of_files(node) {
        let Some(source) = job.source() else { continue };
        stored.insert(&job.name, StoredJob { job, source, spec: Spec::from_bytes(&job.spec).ok() });
    }
    let mut selection = FileSelection::new(view, node, files);
    let wanted = selection.accept(&stored);
    let staying = selection.staying(&stored, &wanted);
    let mut removed = Vec::new();
    let mut sizes: Vec<usize> = wanted.values().map(|job| job.canonical().len()).collect();
    for old in stored.values().filter(|old| !wanted.contains_key(&*old.job.name)) {
        if staying.contains(&*old.job.name) {
            sizes.push(old.job.spec.len());
        } else {
            removed.push(old);
        }
    }
    if first_beyond_limits(&sizes).is_some() {
        return refusal(FileFault::of_size());
    }
    if view.state.jobs().len() - stored.len() + sizes.len() > JOBS_MAX {
        return refusal(FileFault::of_all(format!("there would be more than {JOBS_MAX} jobs")));
    }
    // A job that gets another name must never exist under both.
    let Deletions { first: mut changes, last } = deletions(view, removed.clone());
    changes.extend(definitions(view, node, wanted, &stored, &removed));
    changes.extend(last);
    FilePlan { changes, faults: selection.faults }
}

/// Checks that `node` would run the jobs of its files.
fn check_placement(view: &ApiView<'_>, node: &str) -> Result<(), String> {
    let tags = Texts::from([(NODE_TAG.to_owned(), node.to_owned())]);
    let members: Vec<_> = view.state.members().filter(|member| member.name == node).collect();
    if members.iter().any(|member| fits(view.state, member, &tags)) {
        Ok(())
    } else if members.iter().any(|member| !member.work) {
        Err(format!("{node} runs no jobs; see the setting work"))
    } else {
        Err(format!("{node} has a tag {NODE_TAG} of its own; remove it, and restart the agent"))
    }
}

/// Decides which files are stored.
struct FileSelection<'a> {
    files: &'a [NodeFile],
    /// The jobs of the files that are valid by themselves, by the position of the file.
    valid: BTreeMap<usize, Vec<ValidJob>>,
    /// The files and directories whose jobs stay.
    kept: BTreeSet<&'a str>,
    /// The names of the sections in these files. Their jobs may have moved there.
    kept_sections: BTreeSet<String>,
    faults: Vec<FileFault>,
}

impl<'a> FileSelection<'a> {
    fn new(view: &ApiView<'_>, node: &str, files: &'a NodeFiles) -> Self {
        let mut selection = Self {
            files: &files.files,
            valid: BTreeMap::new(),
            kept: files.kept.iter().map(String::as_str).collect(),
            kept_sections: files.kept_sections.iter().cloned().collect(),
            faults: Vec::new(),
        };
        let context = Context { default_zone: &files.zone, ..context(view) };
        for (at, file) in files.files.iter().enumerate() {
            let source = Source { node: node.into(), path: file.path.clone() };
            match define(view, &source, file, &context) {
                Ok(jobs) => {
                    selection.valid.insert(at, jobs);
                }
                Err(invalid) => selection.refuse(at, &invalid),
            }
        }
        selection
    }

    fn refuse(&mut self, file: usize, invalid: &InvalidJob) {
        self.kept.insert(&self.files[file].path);
        for keys in &self.files[file].jobs {
            if let Ok(draft) = Draft::parse(keys)
                && let Ok(name) = draft.name(None)
            {
                self.kept_sections.insert(name.into());
            }
        }
        self.faults.push(FileFault::new(file, invalid.position, &invalid.error));
    }

    /// The names of the stored jobs that stay because of an error, and of their parents.
    fn staying<'s>(&self, stored: &StoredJobs<'s>, wanted: &WantedJobs) -> BTreeSet<&'s str> {
        let mut staying = BTreeSet::new();
        for old in stored.values() {
            let section = old.source.section_of(&old.job.name);
            if !self.keeps(&old.source.path) && !self.kept_sections.contains(section) {
                continue;
            }
            let mut next = Some(old.job);
            while let Some(job) = next
                && !wanted.contains_key(&*job.name)
                && staying.insert(&*job.name)
            {
                next = stored.get(&*job.timing.parent).map(|parent| parent.job);
            }
        }
        staying
    }

    /// Whether the stored jobs of the file at `path` stay.
    fn keeps(&self, path: &str) -> bool {
        let (directory, _) = path.rsplit_once('/').unwrap_or_default();
        self.kept.contains(path) || self.kept.contains(directory)
    }

    /// The jobs of the valid files that agree with the others. Of two files that disagree about a
    /// job or a lock, the one that has not changed it comes first.
    fn accept(&mut self, stored: &StoredJobs<'_>) -> WantedJobs {
        let mut paths: BTreeMap<String, String> = BTreeMap::new();
        let mut locks = LockDefinitions::default();
        for old in stored.values().filter(|old| self.keeps(&old.source.path)) {
            paths.insert(old.job.name.to_string(), old.source.path.clone());
            if let Some(spec) = &old.spec {
                locks.add(spec);
            }
        }
        for spec in self.valid.values().flatten().map(ValidJob::spec) {
            let Some(old) = stored.get(&*spec.name) else { continue };
            if old.source.path == spec.source_file {
                paths.insert(spec.name.clone(), spec.source_file.clone());
            }
            if old.spec.as_ref().is_some_and(|old| old.lock() == spec.lock()) {
                locks.add(spec);
            }
        }
        let mut wanted = WantedJobs::new();
        for (file, jobs) in std::mem::take(&mut self.valid) {
            if let Err(invalid) = check_against_other_files(&jobs, &paths, &locks) {
                self.refuse(file, &invalid);
                continue;
            }
            for job in jobs {
                let spec = job.spec();
                paths.insert(spec.name.clone(), spec.source_file.clone());
                locks.add(spec);
                wanted.insert(spec.name.clone(), job);
            }
        }
        wanted
    }
}

/// Checks the `jobs` of one file against those of the others. `paths` has the file of each job.
fn check_against_other_files(
    jobs: &[ValidJob],
    paths: &BTreeMap<String, String>,
    locks: &LockDefinitions,
) -> Result<(), InvalidJob> {
    for (position, job) in jobs.iter().enumerate() {
        let spec = job.spec();
        if let Some(other) = paths.get(&spec.name)
            && *other != spec.source_file
        {
            let error = DefinitionError::new("name", format!("{other} defines this job"));
            return Err(InvalidJob { position, error });
        }
        locks.check(spec).map_err(|error| InvalidJob { position, error })?;
    }
    Ok(())
}

/// The jobs of `file`.
///
/// # Errors
/// The first job that is invalid.
fn define(
    view: &ApiView<'_>,
    source: &Source,
    file: &NodeFile,
    context: &Context<'_>,
) -> Result<Vec<ValidJob>, InvalidJob> {
    let mut jobs = Vec::new();
    for (position, keys) in file.jobs.iter().enumerate() {
        let invalid = |error| InvalidJob { position, error };
        let mut draft =
            Draft::parse(keys).map_err(|why| invalid(DefinitionError::of_whole(why)))?;
        draft.use_safe_name();
        let job = source.define(draft, context).map_err(invalid)?;
        if !source.is_crontab() {
            let stored = view.state.job_named(&job.spec().name);
            job.check_traps(stored.map(|it| &*it.spec)).map_err(invalid)?;
        }
        if canonical::schema(job.canonical()) > view.state.schema() {
            let why =
                "an older server could not read the job; upgrade all servers first, and reload";
            return Err(invalid(DefinitionError::of_whole(why)));
        }
        check_others(view, &source.node, job.spec()).map_err(invalid)?;
        jobs.push(job);
    }
    let specs: Vec<&Spec> = jobs.iter().map(ValidJob::spec).collect();
    match check_together(&specs, true).into_iter().next() {
        Some((position, error)) => Err(InvalidJob { position, error }),
        None => Ok(jobs),
    }
}

/// Refuses to take the name of a job that no file of `node` defines, or to join its lock.
fn check_others(view: &ApiView<'_>, node: &str, spec: &Spec) -> Result<(), DefinitionError> {
    let is_other = |job: &Job| job.source().is_none_or(|source| source.node != node);
    let stored = view.state.job_named(&spec.name);
    if stored.is_some_and(is_other) {
        let name = quoted(&spec.name);
        let why =
            format!("{name} exists, and is not from a file of this node; delete it, and reload");
        return Err(DefinitionError::new("name", why));
    }
    let Some(lock) = spec.lock() else { return Ok(()) };
    let stored_lock = stored.and_then(|job| Spec::from_bytes(&job.spec).ok()?.lock());
    // An administrator may have given the lock to another job since.
    if stored_lock.as_ref() != Some(&lock)
        && let Some(other) = view.state.jobs_with_lock(&lock.name).find(|job| is_other(job))
    {
        let other = quoted(&other.name);
        let name = quoted(&lock.name);
        let why =
            format!("{other}, which is not from a file of this node, has {name}; choose another");
        return Err(DefinitionError::new("lock", why));
    }
    Ok(())
}

/// The changes that store those of `wanted` that differ, each after its parent job.
fn definitions(
    view: &ApiView<'_>,
    node: &str,
    wanted: WantedJobs,
    stored: &StoredJobs<'_>,
    removed: &[&StoredJob<'_>],
) -> Vec<FileChange> {
    let removed = Vec::from_iter(removed.iter().map(|old| old.job));
    let formers = LazyCell::new(|| view.state.former_file_jobs(node, &removed, view.now.wall));
    let mut ordered = Vec::new();
    for (name, job) in &wanted {
        let is_new = !stored.contains_key(name.as_str());
        let schedule = &job.spec().schedule;
        ordered
            .push((job, if is_new { formers.of(name, schedule, job.canonical()) } else { None }));
    }
    ordered.stable_sort_by_cached_key(|(job, former)| {
        (wanted_ancestors(job, &wanted), Reverse(former.map(|it| it.likeness)))
    });
    // A suspension passes only to the most similar of several new lines.
    let mut continued = BTreeSet::new();
    let mut changes = Vec::new();
    let now = view.now.wall.second();
    let joined = LazyCell::new(|| joined_by(view, node));
    for (wanted_job, former) in ordered {
        let old = stored.get(&*wanted_job.spec().name);
        let old_spec = old.and_then(|old| old.spec.as_ref());
        let former = former.map(|it| it.job);
        let mut job = wanted_job.clone();
        if let Some(old_spec) = old_spec {
            job = job.keeping_suspension(old_spec);
        } else if let Some(former) = former
            && continued.insert(former.id)
            && former.disabled_until().is_none_or(|until| until > now)
            && let Ok(former_spec) = Spec::from_bytes(&former.spec)
        {
            job = job.keeping_suspension(&former_spec);
        }
        let put = put_of(view, &job, times(old_spec, job.spec(), now));
        if old.is_none_or(|old| !put.leaves_unchanged(old.job)) {
            // A new host may get a file with work that other hosts have done long ago.
            let is_owed = |at| old.is_some() || is_recent_one_off(at, now) || at > *joined;
            let is_late = overdue::has_passed(job.spec(), now)
                && former.is_none_or(|former| former.timing.schedule != put.timing.schedule)
                && overdue::new_time(view, job.spec()).is_some_and(is_owed);
            changes.push(FileChange {
                name: put.name.clone(),
                stored: old.map(|old| old.job.id),
                author: Actor::job_file(node, &job.spec().source_file).to_string(),
                record: match former {
                    _ if is_late => Record::LatePut(Box::new(LatePut::new(put, false))),
                    Some(former) => view.past().continuation(former, put, now),
                    None => Record::JobPut(put),
                },
            });
        }
    }
    changes
}

/// A time by which `node` had joined the cluster.
fn joined_by(view: &ApiView<'_>, node: &str) -> Second {
    let joins = view.state.audit().filter(|it| it.action == AuditAction::Join);
    // If the audit trail has forgotten that, it was before the oldest change there.
    let join = joins.filter(|it| it.subject == node).last();
    let entry = join.or_else(|| view.state.audit().find(|it| it.action == AuditAction::Create));
    entry.map_or(view.now.wall, |entry| entry.wall).second()
}

/// How many of the `wanted` jobs are above `job` in its chain of parents.
fn wanted_ancestors(job: &ValidJob, wanted: &WantedJobs) -> usize {
    let mut count = 0;
    let mut job = job;
    while let Some(parent) = wanted.get(&job.spec().parent_job) {
        count += 1;
        job = parent;
    }
    count
}

/// How many stored jobs are above `job` in its chain of parents.
fn stored_ancestors(view: &ApiView<'_>, job: &Job) -> usize {
    let mut count = 0;
    let mut job = job;
    while let Some(parent) = view.state.job_named(&job.timing.parent) {
        count += 1;
        job = parent;
    }
    count
}

/// The changes that delete the jobs in `removed`, each after its child jobs.
fn deletions(view: &ApiView<'_>, mut removed: Vec<&StoredJob<'_>>) -> Deletions {
    removed.stable_sort_by_cached_key(|old| Reverse(stored_ancestors(view, old.job)));
    let mut deleted = BTreeSet::new();
    let mut first = Vec::new();
    let mut last = Vec::new();
    for StoredJob { job, source, spec } in removed {
        let change = |record| FileChange {
            name: job.name.to_string(),
            stored: Some(job.id),
            author: Actor::job_file(&source.node, &source.path).to_string(),
            record,
        };
        let deletion = change(Record::JobDelete { job: job.id, kill: false });
        if view.state.children(&job.name).all(|child| deleted.contains(&child.id)) {
            deleted.insert(job.id);
            first.push(deletion);
            continue;
        }
        if let Some(spec) = spec
            && !spec.disabled
        {
            let times = Times { mark: None, anchor: None };
            first.push(change(Record::JobPut(put_of(view, &ValidJob::retired(spec), times))));
        }
        last.push(deletion);
    }
    Deletions { first, last }
}
