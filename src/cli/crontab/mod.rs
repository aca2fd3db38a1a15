//! `bellwether import crontab`: turns crontabs into a file of jobs, and changes nothing.
//!
//! `sources` finds the files, [`bellwether_crontab`] reads them, and `host` compares the jobs with
//! this system. `migrate` has `bellwether migrate cron`, which moves the lines of crontabs into
//! jobs.

pub(super) mod host;
pub(super) mod migrate;
mod sources;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use bellwether_base::english::counted;
use bellwether_base::text::{escape_control, quoted};
use bellwether_sys::file::read_limited;
use bellwether_sys::user;

use crate::command::CommandLine;
use crate::commands::host::check_config::POLICY_FILE;
use bellwether_config::World;
use bellwether_crontab::files::{installed_dialect, spool_dir};
use bellwether_crontab::names::JobNames;
use bellwether_crontab::read::{FILE_MAX_BYTES, beyond_limits};
use bellwether_crontab::session::session_env;
use bellwether_crontab::{Crontab, CrontabKind, Dialect, ImportRules, Remark, read_crontab};
use host::check_on_host;
use sources::{ImportFile, STDIN, sources};

/// What `bellwether import crontab` reads, and how.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ImportCommand {
    /// Files and directories; `-` for standard input.
    files: Vec<PathBuf>,
    /// The rules as far as the options give them.
    rules: ImportRules,
}

/// Interprets the command line of `import crontab`.
///
/// # Errors
/// A clause that describes what is wrong with the arguments.
pub(crate) fn parse(line: &CommandLine) -> Result<ImportCommand, String> {
    let dialect = match line.option("dialect") {
        Some("cronie") => Dialect::Cronie,
        Some(_) => Dialect::Debian,
        None => installed_dialect(Path::new("/")),
    };
    let rules = ImportRules {
        is_system: line.has("system"),
        user: line.option("user").unwrap_or_default().to_owned(),
        takes_disabled: line.has("disabled"),
        takes_all: line.has("all"),
        mails_output: line.has("mail-output"),
        ..ImportRules::new(dialect)
    };
    if line.args.is_empty() && !rules.is_system && rules.user.is_empty() {
        let example = "crontab -l | bellwether import crontab -";
        return Err(format!("give --user, --system, a file, or - for standard input: {example}"));
    }
    Ok(ImportCommand { files: line.args.iter().map(PathBuf::from).collect(), rules })
}

impl ImportCommand {
    /// Reads the crontabs on the system below `root`.
    ///
    /// # Errors
    /// If one cannot be read, or is too large.
    pub(crate) fn run(&self, root: &Path, world: &World) -> Result<Imported, String> {
        let session_env = session_env(root, self.rules.dialect);
        let rules = ImportRules { session_env, ..self.rules.clone() };
        let mut imported = Imported::default();
        for path in self.paths(root) {
            for source in sources(&path, rules.is_system)? {
                import(&source, &rules, root, world, &mut imported)?;
            }
        }
        Ok(imported)
    }

    fn paths(&self, root: &Path) -> Vec<PathBuf> {
        if !self.files.is_empty() {
            self.files.clone()
        } else if self.rules.is_system {
            let all = ["etc/crontab", "etc/cron.d"].map(|path| root.join(path));
            all.into_iter().filter(|path| path.exists()).collect()
        } else {
            vec![spool_dir(root, self.rules.dialect).join(&self.rules.user)]
        }
    }
}

/// Adds the jobs of one file.
fn import(
    source: &ImportFile,
    given: &ImportRules,
    root: &Path,
    world: &World,
    to: &mut Imported,
) -> Result<(), String> {
    let path = source.path.to_string_lossy();
    let name = if path == STDIN { "crontab".into() } else { escape_control(&path) };
    if let Some(why) = source.why_left_out(given) {
        // Debian keeps the directory in its package with this file.
        if source.file_name() != ".placeholder" {
            to.files_left_out += 1;
            to.remarks.push(format!("{name}: left out: {}", escape_control(&why)));
        }
        return Ok(());
    }
    let bytes = if path == STDIN {
        read_limited(io::stdin(), FILE_MAX_BYTES).map_err(|error| format!("{name}: {error}"))?
    } else {
        let read = (world.read_file)(&source.path, FILE_MAX_BYTES + 1);
        read.map_err(|error| format!("{}: {error}", quoted(&path)))?
    };
    if let Some(why) = beyond_limits(&bytes) {
        return Err(format!("{name}: {why}"));
    }
    let mut rules = ImportRules { leaves_out_traps: true, ..given.clone() };
    rules.is_system = source.kind.map_or(given.is_system, |kind| kind == CrontabKind::System);
    let has_owner = rules.is_system || source.kind.is_some() || !given.user.is_empty();
    let has_policy = root.join(&POLICY_FILE[1..]).try_exists().unwrap_or(true);
    if !rules.is_system && rules.user.is_empty() {
        rules.user = owner_of(source, world, has_policy)?;
    }
    let mut crontab = read_crontab(&bytes, &rules);
    check_on_host(&mut crontab, root, &rules, source.is_installed);
    if !has_owner && !crontab.jobs.is_empty() {
        let user = quoted(&rules.user);
        let what = if has_policy {
            format!("the jobs run as {user}; --user names another owner")
        } else {
            "the jobs run as the agent's default user; --user names the owner".to_owned()
        };
        to.remarks.push(format!("{name}: {what}"));
        // A launcher without a policy refuses each job that names a user.
        if !has_policy {
            for job in &mut crontab.jobs {
                job.keys.retain(|(key, _)| key != "run_as_user");
            }
        }
    }
    to.add(&name, &world.hostname, &crontab);
    if !crontab.jobs.is_empty() {
        let arguments = if rules.is_system && source.is_installed {
            Some(format!(" {name}"))
        } else if rules.is_system {
            None
        } else if has_owner {
            Some(format!(" -u {}", escape_control(&rules.user)))
        } else {
            Some(String::new())
        };
        to.migrations.insert(arguments);
    }
    Ok(())
}

/// The user whose crontab `source` is: the name of a file in the spool, the owner of another file,
/// or the caller.
///
/// # Errors
/// If the jobs would get a user who may not be the owner.
fn owner_of(source: &ImportFile, world: &World, has_policy: bool) -> Result<String, String> {
    if source.kind == Some(CrontabKind::Spool) {
        return Ok(source.file_name());
    }
    let file = fs::metadata(&source.path).ok();
    let file = file.filter(|file| file.is_file() && source.path != Path::new(STDIN));
    let uid = file.as_ref().map_or_else(user::uid, MetadataExt::uid);
    // `crontab -l | sudo bellwether …` must not turn the lines of a user into jobs of root.
    let is_borrowed = file.is_none() && world.variable("SUDO_USER").is_some_and(|it| it != "root");
    let name = user::look_up(uid).ok().flatten().and_then(|user| user.name.into_string().ok());
    match name {
        Some(name) if !(is_borrowed && has_policy) => Ok(name),
        None if !has_policy => Ok(String::new()),
        Some(_) | None => Err("cannot tell whose crontab this is; give --user".into()),
    }
}

/// The result of an import.
#[derive(Debug, Default)]
pub struct Imported {
    /// The file of jobs.
    pub text: String,
    /// What a person should know, each with its file and line.
    pub remarks: Vec<String>,
    jobs: usize,
    lines_left_out: usize,
    files_left_out: usize,
    names: JobNames,
    /// The arguments of `migrate cron` for each crontab with jobs; `None` for a copy.
    migrations: BTreeSet<Option<String>>,
}

impl Imported {
    /// Adds what was found in the file `name` of `host`.
    pub fn add(&mut self, name: &str, host: &str, crontab: &Crontab) {
        for job in &crontab.jobs {
            self.text += &format!("# {name}:{}\n", job.line);
            job.write(&self.names.reserve(&job.full_name(host)), &mut self.text);
            self.text.push('\n');
        }
        for (line, unit) in &crontab.boot_units {
            self.text += &format!("# {name}:{line} runs at boot. As a service of systemd:\n");
            self.text.extend(unit.lines().map(|line| format!("#   {line}\n")));
            self.text.push('\n');
        }
        self.jobs += crontab.jobs.len();
        for Remark { line, text, is_left_out, .. } in &crontab.remarks {
            if *is_left_out {
                self.lines_left_out += 1;
            }
            let label = if *is_left_out { "left out: " } else { "" };
            self.remarks.push(format!("{name}:{line}: {label}{text}"));
        }
    }

    /// How many jobs were found, and what to do next.
    pub(crate) fn summary(&self) -> String {
        let mut left_out = counted(self.lines_left_out, "line");
        if self.files_left_out > 0 {
            left_out += &format!(" and {}", counted(self.files_left_out, "file"));
        }
        let advice = "; cron still runs its lines. Unlike cron, the jobs catch up, unless the \
                      crontab has BELLWETHER_CATCHUP=skip. To move the lines without a double \
                      run: bellwether migrate cron";
        let advice = match Vec::from_iter(&self.migrations)[..] {
            [] => String::new(),
            [Some(arguments)] => format!("{advice}{arguments}"),
            _ => format!("{advice} --help"),
        };
        let jobs = counted(self.jobs, "job");
        let remarks = counted(self.remarks.len(), "remark");
        format!("{jobs}, {left_out} left out, {remarks}{advice}")
    }
}
