//! Reads the directories of the settings `jobs-dir` and `cron-dir`.
//!
//! Whatever cannot be read, is not safe or has an error keeps its former jobs. Only a file that is
//! certainly gone loses them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::{self, File, Metadata};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;

use bellwether_base::ident::check_job_name;
use bellwether_base::rng::stable_hash;
use bellwether_base::sort::StableSort;
use bellwether_base::text::escape_control;
use bellwether_crontab::session::{ENVIRONMENT_FILE, StricterUmasks};
use bellwether_job::format::file::{FileError, FileJob, parse_partly};
use bellwether_job::node_files::{
    FileFault, NodeFile, NodeFiles, Source, check_path, first_beyond_limits, is_job_file,
};
use bellwether_job::{Context, DefinitionError, Spec};
use bellwether_scheduler::store::JOBS_MAX;
use bellwether_settings::Settings;
use bellwether_sys::file::read_limited;
use bellwether_sys::user;

use super::cron::umasks_of_host;
use super::misnamed::{has_jobs, is_set_aside};
use super::watch::Fingerprint;
use super::{CheckedFile, FileKind, IS_EMPTY, check, located, rules_of_host};
use bellwether_crontab::CrontabKind;
use bellwether_crontab::files::ignored_name;

/// Largest file, in bytes.
pub const FILE_MAX_BYTES: u64 = 1 << 20;
/// Why a FIFO or a device in a directory is not read.
pub const NOT_REGULAR: &str = "it is not a regular file";
/// Most entries in a directory.
pub(super) const ENTRIES_MAX: usize = 4_096;
/// The same for `job apply`, where each job of a cluster may have a file of its own.
const APPLIED_ENTRIES_MAX: usize = JOBS_MAX;

/// The directories of an agent.
#[derive(Clone, Debug, Default)]
pub struct JobDirs {
    pub(super) jobs: Option<PathBuf>,
    /// The `cron-dir`.
    pub cron: Option<PathBuf>,
}

/// What was found in them.
#[derive(Debug, Default)]
pub struct Reading {
    /// What the leader gets.
    pub files: NodeFiles,
    /// The jobs of each of these files.
    jobs: Vec<Vec<(FileJob, Spec)>>,
    /// The bytes of each of these jobs for the leader.
    sizes: Vec<usize>,
    /// The file with which the limits of a node are exceeded. No later one is read.
    excess: Option<PathBuf>,
    /// The hashes of the job files that were taken although their last line has no end.
    unterminated: BTreeSet<u64>,
    /// The only such files that may be taken; `None` if all may.
    confirmed: Option<BTreeSet<u64>>,
    umasks: StricterUmasks,
    /// Why files or jobs were not taken.
    pub errors: Vec<FileProblem>,
    /// The files that are passed over because of their names, or because they are empty.
    pub ignored: Vec<FileProblem>,
    /// Those of them that are probably meant to define jobs.
    pub unread: Vec<FileProblem>,
    /// What is valid, but probably not meant.
    pub warnings: Vec<FileProblem>,
    /// The [`traps`](CheckedFile::traps) of all files.
    pub traps: Vec<FileProblem>,
}

/// What is wrong with a file or a directory. It is displayed as `PATH:LINE: MESSAGE`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FileProblem {
    /// The path, with control characters escaped.
    pub path: String,
    /// The line, from 1, if the problem has one.
    pub line: Option<usize>,
    pub(crate) message: String,
}

/// The files in a directory, in the order of their names.
#[derive(Debug, Default)]
pub struct Listing {
    /// Those that are read.
    pub files: Vec<PathBuf>,
    /// Those that are passed over because of their names.
    pub ignored: Vec<FileProblem>,
}

impl JobDirs {
    /// The directories that `settings` name.
    pub fn of(settings: &Settings) -> Self {
        // A job keeps the path of its file, so each directory must have one spelling.
        let whole = |dir: &PathBuf| -> PathBuf {
            std::path::absolute(dir).unwrap_or_else(|_| dir.clone()).components().collect()
        };
        Self {
            jobs: settings.jobs_dir.as_ref().map(whole),
            cron: settings.cron_dir.as_ref().map(whole),
        }
    }

    /// Whether a directory is set.
    pub fn has_any(&self) -> bool {
        self.jobs.is_some() || self.cron.is_some()
    }

    /// What the files are like now. It reads none of them.
    pub fn fingerprint(&self) -> Fingerprint {
        let mut hasher = DefaultHasher::new();
        for dir in [&self.jobs, &self.cron].into_iter().flatten() {
            fs::metadata(dir).ok().map(|found| (found.mode(), found.uid())).hash(&mut hasher);
            for path in entries(dir, ENTRIES_MAX).unwrap_or_default() {
                if is_hidden(&path) {
                    continue;
                }
                path.hash(&mut hasher);
                stamp(&path).hash(&mut hasher);
            }
        }
        // Cron reads it for each start, and the lines get their variables when they are read.
        if self.cron.is_some() {
            stamp(Path::new(ENVIRONMENT_FILE)).hash(&mut hasher);
        }
        Fingerprint(hasher.finish())
    }

    /// Reads all files, for the node with the name `node`. If nobody has said that they are
    /// complete, `former` is the last reading: a job file that has changed since then must end with
    /// a line end, as a file of cron must.
    pub fn read(&self, node: &str, former: Option<&Reading>, context: &Context<'_>) -> Reading {
        let confirmed = former.map(|former| former.unterminated.clone());
        let mut reading = Reading { confirmed, ..Reading::default() };
        if let Some(dir) = &self.jobs {
            reading.add_directory(dir, FileKind::Jobs, node, context);
        }
        if let Some(dir) = &self.cron
            && reading.excess.is_none()
        {
            let rules = rules_of_host();
            reading.umasks = umasks_of_host(&rules);
            reading.add_directory(dir, FileKind::Cron(&rules), node, context);
        }
        if reading.excess.is_some() || !reading.files.is_valid() {
            let mut why = FileFault::of_size().detail;
            if let Some(path) = &reading.excess {
                why += &format!("; {} passes that limit", escape_control(&path.to_string_lossy()));
            }
            reading.files = NodeFiles::default();
            reading.jobs.clear();
            for dir in [&self.jobs, &self.cron].into_iter().flatten() {
                reading.keep(dir, None, why.clone());
            }
        }
        reading
    }
}

impl Reading {
    /// The error for a fault that the leader has found in these files.
    pub fn locate(&self, fault: FileFault) -> FileProblem {
        let FileFault { place, field, detail } = fault;
        let error = DefinitionError { field, detail: escape_control(&detail), column: None };
        let found = place.and_then(|(file, job)| {
            let (job, _) = self.jobs.get(file as usize)?.get(job as usize)?;
            Some((&self.files.files.get(file as usize)?.path, located(job, &error)))
        });
        match found {
            Some((path, error)) => FileProblem::at(Path::new(path), error),
            None => FileProblem::new(Path::new("jobs-dir, cron-dir"), error.to_string()),
        }
    }

    /// The traps for which a file was not taken.
    pub fn refusing_traps(&self) -> impl Iterator<Item = &FileProblem> {
        self.traps.iter().filter(|trap| is_job_file(Path::new(&trap.path)))
    }

    /// The files that have other jobs than in `other`, or an error in only one of the two.
    pub fn differences(&self, other: &Self) -> BTreeSet<String> {
        let mut paths = BTreeSet::new();
        for (one, other) in [(self, other), (other, self)] {
            let changed = one.files.files.iter().filter(|file| !other.files.files.contains(file));
            paths.extend(changed.map(|file| file.path.clone()));
            let kept = one.files.kept.iter().filter(|path| !other.files.kept.contains(path));
            paths.extend(kept.cloned());
            let unread = one.unread.iter().filter(|file| !other.unread.contains(file));
            paths.extend(unread.map(|file| file.path.clone()));
        }
        paths
    }

    /// The [`warnings`](Self::warnings) without those about a job that has not changed since
    /// `shown` was last passed here.
    pub fn new_warnings(&self, shown: &mut BTreeSet<u64>) -> Vec<&FileProblem> {
        let before = std::mem::take(shown);
        let mut jobs = BTreeMap::new();
        for (path, line, spec) in self.jobs() {
            jobs.insert((escape_control(path), Some(line)), spec);
        }
        let mut new = Vec::new();
        for warning in &self.warnings {
            let above = (warning.path.clone(), None)..=(warning.path.clone(), warning.line);
            let Some((_, spec)) = jobs.range(above).next_back() else {
                new.push(warning);
                continue;
            };
            let hash = stable_hash(&[&spec.to_bytes(), warning.message.as_bytes()].concat());
            shown.insert(hash);
            if !before.contains(&hash) {
                new.push(warning);
            }
        }
        new
    }

    /// Each job with the path of its file and its line.
    pub fn jobs(&self) -> impl Iterator<Item = (&str, usize, &Spec)> {
        self.jobs.iter().flatten().map(|(job, spec)| (&*spec.source_file, job.line, spec))
    }

    fn add_directory(&mut self, dir: &Path, kind: FileKind<'_>, node: &str, context: &Context<'_>) {
        let listing = match check_directory(dir).and_then(|()| list(dir, kind)) {
            Ok(listing) => listing,
            Err(error) => return self.keep(dir, None, unreadable(&error)),
        };
        let misnamed = listing.ignored.iter().filter(|it| is_meant_to_be_read(Path::new(&it.path)));
        self.unread.extend(misnamed.cloned());
        self.ignored.extend(listing.ignored);
        for path in listing.files {
            let read = path_text(&path).and_then(|text| Ok((text, read_regular(&path)?)));
            let (text, (bytes, found)) = match read {
                Ok(read) => read,
                Err(error) => {
                    self.keep(&path, None, unreadable(&error));
                    continue;
                }
            };
            let known_kept = self.files.kept.len();
            if let Err(error) = check_writers(&found) {
                self.keep(&path, None, error.to_string());
            } else if bytes.is_empty() && kind != FileKind::Jobs {
                self.ignored.push(FileProblem::new(&path, IS_EMPTY.into()));
                self.unread.push(FileProblem::new(&path, IS_EMPTY.into()));
            } else if kind == FileKind::Jobs && !self.take_as_complete(&bytes) {
                let why = "its last line has no end, so it may be half written; add one, or reload";
                self.keep(&path, None, why.into());
            } else {
                let source = Source { node: node.into(), path: text };
                self.add_file(&path, check(&bytes, &source, kind, &self.umasks, context), source);
            }
            if self.excess.is_some() {
                return;
            }
            if self.files.kept.len() > known_kept && kind == FileKind::Jobs {
                self.keep_sections(&bytes);
            }
        }
    }

    /// Whether a job file with this content is taken. If so, it stays so in later readings.
    fn take_as_complete(&mut self, bytes: &[u8]) -> bool {
        if bytes.last().is_none_or(|last| *last == b'\n') {
            return true;
        }
        let hash = stable_hash(bytes);
        let is_taken = self.confirmed.as_ref().is_none_or(|confirmed| confirmed.contains(&hash));
        if is_taken {
            self.unterminated.insert(hash);
        }
        is_taken
    }

    fn add_file(&mut self, path: &Path, checked: CheckedFile, source: Source) {
        if checked.is_too_large {
            self.excess = Some(path.to_owned());
            return;
        }
        if !checked.traps.is_empty() && !source.is_crontab() {
            self.files.kept.push(source.path);
        } else if checked.errors.is_empty() && !checked.jobs.is_empty() {
            let json = |(job, _): &(FileJob, Spec)| serde_json::to_vec(&job.delivered_keys()).ok();
            let jobs: Vec<Vec<u8>> = checked.jobs.iter().filter_map(json).collect();
            self.sizes.extend(jobs.iter().map(Vec::len));
            if first_beyond_limits(&self.sizes).is_some() {
                self.excess = Some(path.to_owned());
            }
            self.files.files.push(NodeFile { path: source.path, jobs });
            self.jobs.push(checked.jobs);
        }
        self.warnings.extend(checked.warnings.into_iter().map(|it| FileProblem::at(path, it)));
        self.traps.extend(checked.traps.into_iter().map(|it| FileProblem::at(path, it)));
        for (line, message) in checked.errors {
            self.keep(path, Some(line), message);
        }
    }

    /// Notes the sections of a file with an error. Their jobs may have moved there from another.
    fn keep_sections(&mut self, bytes: &[u8]) {
        for job in parse_partly(bytes).0 {
            let name = job.keys.get("name").and_then(|name| name.as_str()).unwrap_or_default();
            if check_job_name(name).is_ok() {
                self.files.kept_sections.push(name.into());
            }
        }
    }

    /// Notes an error of the file or directory at `path`, whose jobs therefore stay.
    fn keep(&mut self, path: &Path, line: Option<usize>, message: String) {
        // No job can have another path.
        if let Ok(path) = path_text(path)
            && self.files.kept.last() != Some(&path)
        {
            self.files.kept.push(path);
        }
        self.errors.push(FileProblem { line, ..FileProblem::new(path, message) });
    }
}

impl FileProblem {
    /// A problem of the whole file.
    pub fn new(path: &Path, message: String) -> Self {
        Self { path: escape_control(&path.to_string_lossy()), line: None, message }
    }

    /// A problem in one line of the file.
    pub fn at(path: &Path, (line, message): FileError) -> Self {
        Self { line: Some(line), ..Self::new(path, message) }
    }
}

impl fmt::Display for FileProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.line {
            Some(line) => write!(f, "{}:{line}: {}", self.path, self.message),
            None => write!(f, "{}: {}", self.path, self.message),
        }
    }
}

/// The files in `dir` that are read as `kind`.
///
/// # Errors
/// If the list may not be complete.
pub fn list(dir: &Path, kind: FileKind<'_>) -> io::Result<Listing> {
    let entries_max = if kind == FileKind::Applied { APPLIED_ENTRIES_MAX } else { ENTRIES_MAX };
    let mut listing = Listing::default();
    for path in entries(dir, entries_max)? {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let why_not = match kind {
            // With `--prune`, to pass over one of these would delete its jobs.
            FileKind::Applied if is_job_file(&path) => None,
            _ if is_hidden(&path) => continue,
            _ if path.is_dir() => Some("it is a directory"),
            FileKind::Cron(rules) => ignored_name(&name, CrontabKind::System, rules.dialect),
            FileKind::Jobs if is_job_file(&path) => None,
            FileKind::Applied | FileKind::Jobs => Some("its name does not end with .conf"),
        };
        match why_not {
            Some(why) => listing.ignored.push(FileProblem::new(&path, format!("not read: {why}"))),
            None => listing.files.push(path),
        }
    }
    Ok(listing)
}

/// The sorted paths of all entries in `dir`, if they are at most `max`.
fn entries(dir: &Path, max: usize) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(dir)? {
        if paths.len() == max {
            return Err(io::Error::other(format!("it has more than {max} entries")));
        }
        paths.push(entry?.path());
    }
    paths.stable_sort();
    Ok(paths)
}

/// Whether the file at `path`, or one in that directory, has jobs that nobody has set aside.
fn is_meant_to_be_read(path: &Path) -> bool {
    let is_meant = |path: &Path| {
        !is_set_aside(path) && read_regular(path).is_ok_and(|(bytes, _)| has_jobs(&bytes))
    };
    let inner = if is_set_aside(path) { None } else { entries(path, ENTRIES_MAX).ok() };
    is_meant(path) || inner.is_some_and(|inner| inner.iter().any(|path| is_meant(path)))
}

fn stamp(path: &Path) -> Option<impl Hash> {
    let file = fs::metadata(path).ok().filter(Metadata::is_file)?;
    // Unlike the time of modification, no tool keeps this one.
    Some((file.ino(), file.len(), file.ctime(), file.ctime_nsec()))
}

/// Editors and configuration management write such files before they rename them.
fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}

/// The directory of a Kubernetes volume has the mode 0777, but the one with its files does not.
fn check_directory(dir: &Path) -> io::Result<()> {
    let checked = check_writers(&fs::metadata(dir)?);
    let data = dir.join("..data");
    if checked.is_err() && data.is_dir() {
        let why = format!("others may write to it; for a ConfigMap, name {}", data.display());
        return Err(io::Error::other(escape_control(&why)));
    }
    checked
}

fn path_text(path: &Path) -> io::Result<String> {
    let text = path.to_str().ok_or_else(|| io::Error::other("its path is not UTF-8"))?;
    check_path(text).map_err(io::Error::other)?;
    Ok(text.to_owned())
}

/// The content and the owner of the file at `path`, or of the one to which it links.
///
/// # Errors
/// Also if it is too large, or not a regular file.
fn read_regular(path: &Path) -> io::Result<(Vec<u8>, Metadata)> {
    // A FIFO must not block the agent.
    let flags = OFlags::NONBLOCK.bits().cast_signed();
    let file = File::options().read(true).custom_flags(flags).open(path)?;
    let found = file.metadata()?;
    if !found.is_file() {
        return Err(io::Error::other(NOT_REGULAR));
    }
    Ok((read_limited(file, FILE_MAX_BYTES)?, found))
}

/// `error` with its remedy.
fn unreadable(error: &io::Error) -> String {
    if error.kind() != io::ErrorKind::PermissionDenied {
        return error.to_string();
    }
    format!("{error}; let the group of the agent read it, and keep it out of home directories")
}

/// Whoever can write the file can run commands as each user in the policy.
fn check_writers(found: &Metadata) -> io::Result<()> {
    if found.uid() != 0 && found.uid() != user::uid() {
        let why = format!("it belongs to the user {}; give it to root with chown", found.uid());
        return Err(io::Error::other(why));
    }
    if found.mode() & 0o022 != 0 {
        return Err(io::Error::other("others than its owner may write to it; use chmod go-w"));
    }
    Ok(())
}
