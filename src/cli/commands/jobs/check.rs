//! `bellwether job check`: finds the errors in files of jobs, without an agent.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use bellwether_base::english::counted;
use bellwether_base::ident::check_name;
use bellwether_base::sort::StableSort;
use bellwether_base::text::quoted;
use bellwether_job::format::file::{self, FileJob};
use bellwether_job::node_files::{FileFault, Source, check_together, first_beyond_limits};
use bellwether_job::{Context, Hosts, Spec};
use bellwether_sys::clock;

use super::apply::{STDIN, read};
use crate::command::CommandLine;
use crate::commands::host::check_config::POLICY_FILE;
use crate::commands::host::readers;
use crate::crontab::host::session_remarks;
use crate::print;
use bellwether_agent::FileZones;
use bellwether_config::{World, load};
use bellwether_crontab::ImportRules;
use bellwether_crontab::files::account;
use bellwether_crontab::session::StricterUmasks;
use bellwether_job_files::directories::{self, FileProblem, NOT_REGULAR, list};
use bellwether_job_files::{FileKind, check, is_crontab, local_context, located, rules_of_host};

/// Prints the errors of the files on the command line.
pub(crate) fn run(line: &CommandLine, world: &World, out: &mut dyn Write) -> ExitCode {
    let zones = FileZones::system();
    let cron = rules_of_host();
    let node = if check_name(&world.hostname).is_ok() { &world.hostname } else { "node" };
    let default_run_on = load::default_run_on(world);
    let mut checker = Checker {
        node,
        context: Context { default_run_on, ..local_context(&zones, clock::now().wall) },
        cron: &cron,
        directories: agent_directories(world),
        chosen: None,
        files: 0,
        jobs: Vec::new(),
        errors: Vec::new(),
    };
    if line.has("jobs-dir") {
        checker.chosen = Some(FileKind::Jobs);
    } else if line.has("cron-dir") {
        checker.chosen = Some(FileKind::Cron(&cron));
    }
    for path in &line.args {
        checker.add(Path::new(path));
    }
    checker.compare_files();
    checker.check_hosts();
    let Checker { files, jobs, errors, .. } = checker;
    let files = counted(files, "file");
    if errors.is_empty() {
        return print(&format!("OK: {} in {files}\n", counted(jobs.len(), "job")), out);
    }
    let lines: String = errors.iter().map(|error| format!("{error}\n")).collect();
    let _ = print(&lines, out);
    ExitCode::FAILURE
}

/// Where the agent of this host reads files. The package names its directories in the unit of the
/// service, and not in the settings.
fn agent_directories(world: &World) -> Vec<PathBuf> {
    let mut directories = load::job_directories(world);
    for name in ["jobs.d", "cron.d"] {
        directories.push(Path::new(POLICY_FILE).with_file_name(name));
    }
    directories
}

/// The user or the working directory of a job, if it does not exist. The agent can't tell this at
/// a reload, because its sandbox hides directories.
fn missing_on_host(spec: &Spec) -> Option<String> {
    let user = &spec.run_as_user;
    if !user.is_empty() && matches!(account(user), Ok(None)) {
        return Some(format!("user {}", quoted(user)));
    }
    let is_missing = spec.cwd.starts_with('/') && matches!(fs::exists(&spec.cwd), Ok(false));
    is_missing.then(|| format!("directory {}", quoted(&spec.cwd)))
}

struct Checker<'a> {
    node: &'a str,
    context: Context<'a>,
    cron: &'a ImportRules,
    directories: Vec<PathBuf>,
    /// What an option says about all files.
    chosen: Option<FileKind<'a>>,
    files: usize,
    /// The jobs of the files without an error.
    jobs: Vec<(PathBuf, FileJob, Spec)>,
    errors: Vec<FileProblem>,
}

impl<'a> Checker<'a> {
    /// Checks the file at `path`, or the files in that directory.
    fn add(&mut self, path: &Path) {
        if path == Path::new(STDIN) || !path.is_dir() {
            return self.add_file(path, path.parent().and_then(|dir| self.kind_in(dir)));
        }
        let kind = self.kind_in(path).unwrap_or(FileKind::Applied);
        match list(path, kind) {
            Err(error) => self.errors.push(FileProblem::new(path, error.to_string())),
            Ok(listing) => {
                for ignored in listing.ignored {
                    log::warn!("{ignored}");
                }
                for file in listing.files {
                    if fs::metadata(&file).is_ok_and(|found| !found.is_file()) {
                        self.errors.push(FileProblem::new(&file, NOT_REGULAR.into()));
                    } else {
                        self.add_file(&file, Some(kind));
                    }
                }
            }
        }
    }

    /// The kind of the files in `dir`, if an option or its name tells.
    fn kind_in(&self, dir: &Path) -> Option<FileKind<'a>> {
        let whole = || fs::canonicalize(Path::new(".").join(dir)).unwrap_or_default();
        if self.chosen.is_some() {
            self.chosen
        } else if whole().ends_with("jobs.d") {
            Some(FileKind::Jobs)
        } else if whole().ends_with("cron.d") {
            Some(FileKind::Cron(self.cron))
        } else {
            None
        }
    }

    fn is_read_by_agent(&self, path: &Path) -> bool {
        let parent = std::path::absolute(path).ok().and_then(|it| it.parent()?.canonicalize().ok());
        parent.is_some() && self.directories.iter().any(|dir| dir.canonicalize().ok() == parent)
    }

    fn add_file(&mut self, path: &Path, kind: Option<FileKind<'a>>) {
        self.files += 1;
        let max_bytes = match kind {
            Some(FileKind::Jobs | FileKind::Cron(_)) => directories::FILE_MAX_BYTES,
            Some(FileKind::Applied) | None => file::FILE_MAX_BYTES as u64,
        };
        let bytes = match read(path, max_bytes) {
            Ok(bytes) => bytes,
            Err(error) => return self.errors.push(FileProblem::new(path, error.to_string())),
        };
        if self.is_read_by_agent(path)
            && let Some(why) = readers::about_agent(path, Path::new(POLICY_FILE))
        {
            log::warn!("{}", FileProblem::new(path, why));
        }
        let guess = if is_crontab(&bytes) { FileKind::Cron(self.cron) } else { FileKind::Applied };
        let source = Source { node: self.node.into(), path: path.to_string_lossy().into_owned() };
        let kind = kind.unwrap_or(guess);
        let mut checked = check(&bytes, &source, kind, &StricterUmasks::default(), &self.context);
        for warning in checked.warnings {
            log::warn!("{}", FileProblem::at(path, warning));
        }
        let mut users = BTreeSet::new();
        for (job, spec) in checked.jobs.iter().filter(|(_, spec)| !spec.source_file.is_empty()) {
            if matches!(kind, FileKind::Cron(_)) && users.insert(&spec.run_as_user) {
                for remark in session_remarks(self.cron, &spec.run_as_user) {
                    log::warn!("{}", FileProblem::at(path, (job.line, remark)));
                }
            }
            if let Some(what) = missing_on_host(spec) {
                let why = format!("the job would fail on this host, which has no {what}");
                log::warn!("{}", FileProblem::at(path, (job.line, why)));
            }
        }
        if checked.errors.is_empty() {
            self.jobs.extend(checked.jobs.into_iter().map(|(job, spec)| (path.into(), job, spec)));
        }
        checked.errors.extend(checked.traps);
        checked.errors.extend(checked.command_traps);
        checked.errors.stable_sort();
        self.errors.extend(checked.errors.into_iter().map(|error| FileProblem::at(path, error)));
    }

    /// Finds the dependent jobs that `job apply` would not create without a `run_on`.
    fn check_hosts(&mut self) {
        let named = BTreeMap::from_iter(self.jobs.iter().map(|(.., spec)| (&*spec.name, spec)));
        let find = |name: &str| Some(Hosts::of(named.get(name)?));
        for (path, job, spec) in &self.jobs {
            if job.keys.contains_key("run_on")
                || !spec.depends_on_parent_hosts(self.context.default_run_on)
            {
                continue;
            }
            match Hosts::of(spec).choose(&find).map(|choice| choice.warning) {
                Ok(None) => {}
                Ok(Some(warning)) => log::warn!("{}", FileProblem::at(path, (job.line, warning))),
                Err(error) => self.errors.push(FileProblem::at(path, located(job, &error))),
            }
        }
    }

    /// Finds the errors that only several files together have.
    fn compare_files(&mut self) {
        let specs: Vec<&Spec> = self.jobs.iter().map(|(.., spec)| spec).collect();
        for (at, error) in check_together(&specs, false) {
            let (path, job, _) = &self.jobs[at];
            self.errors.push(FileProblem::at(path, located(job, &error)));
        }
        let of_node: Vec<_> =
            self.jobs.iter().filter(|(.., spec)| !spec.source_file.is_empty()).collect();
        let sizes: Vec<usize> = of_node.iter().map(|(.., spec)| spec.to_bytes().len()).collect();
        if let Some(at) = first_beyond_limits(&sizes) {
            let (path, job, _) = of_node[at];
            self.errors.push(FileProblem::at(path, (job.line, FileFault::of_size().detail)));
        }
    }
}
