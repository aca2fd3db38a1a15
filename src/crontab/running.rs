//! Whether the cron of a system runs, and the lines that it has in `/etc`.

use std::fs::{self, File, Metadata};
use std::path::{Path, PathBuf};

use bellwether_base::sort::StableSort;
use bellwether_base::text::escape_control;
use bellwether_scheduler::problems::{CRON_LINES_MAX, cron_line};
use bellwether_sys::file::read_limited;

use super::files::{installed_dialect, is_read_by_cron};
use super::read::{FILE_MAX_BYTES, read_crontab};
use super::session::session_env;
use super::types::ImportRules;

/// Where Debian's cron and cronie write their process id, and where SUSE's does.
const PID_FILES: [&str; 2] = ["run/crond.pid", "run/cron.pid"];
/// systemd-cron turns crontabs into timers, and has no process.
const GENERATORS: [&str; 2] = [
    "lib/systemd/system-generators/systemd-crontab-generator",
    "usr/lib/systemd/system-generators/systemd-crontab-generator",
];
/// Most files in `/etc/cron.d` that are read.
const FILES_MAX: usize = 500;

/// The [`cron_line`] and the `PATH:LINE` of each line in `/etc/crontab` and `/etc/cron.d` below
/// `root`. None unless cron runs. It asks no name service, so it does not wait.
///
/// A file that only root may read counts as equal to the one in `copies` that has its name and
/// size.
pub fn running_lines(root: &Path, copies: Option<&Path>) -> Vec<(u64, String)> {
    if is_running(root) { system_lines(root, copies) } else { Vec::new() }
}

/// Like [`running_lines`], whether cron runs or not.
pub fn system_lines(root: &Path, copies: Option<&Path>) -> Vec<(u64, String)> {
    let mut lines = Vec::new();
    let dialect = installed_dialect(root);
    let session_env = session_env(root, dialect);
    let rules =
        ImportRules { is_system: true, takes_all: true, session_env, ..ImportRules::new(dialect) };
    let entries = fs::read_dir(root.join("etc/cron.d")).into_iter().flatten().flatten();
    let mut paths: Vec<PathBuf> = entries.take(FILES_MAX).map(|entry| entry.path()).collect();
    paths.stable_sort();
    paths.push(root.join("etc/crontab"));
    for path in paths.iter().filter(|path| is_read_by_cron(path, dialect)) {
        if lines.len() >= CRON_LINES_MAX {
            break;
        }
        let Some(file) = File::open(path).ok().or_else(|| open_copy(path, copies)) else {
            continue;
        };
        let Ok(bytes) = read_limited(file, FILE_MAX_BYTES) else { continue };
        let shown = Path::new("/").join(path.strip_prefix(root).unwrap_or(path));
        let shown = escape_control(&shown.to_string_lossy());
        for job in read_crontab(&bytes, &rules).jobs {
            let schedule = job.get("schedule").unwrap_or_default();
            let command = job.get("command").unwrap_or_default();
            let env = job.keys.iter();
            let env = env.filter_map(|(key, value)| Some((key.strip_prefix("env.")?, &**value)));
            let hash = cron_line(&job.user, schedule, command, env);
            lines.push((hash, format!("{shown}:{}", job.line)));
        }
    }
    lines
}

fn open_copy(path: &Path, copies: Option<&Path>) -> Option<File> {
    let copy = copies?.join(path.file_name()?);
    let found = fs::metadata(&copy).ok().filter(Metadata::is_file)?;
    if found.len() == fs::metadata(path).ok()?.len() { File::open(copy).ok() } else { None }
}

/// Whether cron runs on the system below `root`.
pub fn is_running(root: &Path) -> bool {
    let name_of = |pid: u32| fs::read_to_string(root.join(format!("proc/{pid}/comm"))).ok();
    recorded_pids(root).filter_map(name_of).any(|name| ["cron", "crond"].contains(&name.trim()))
}

/// Whether it is certain that nothing runs the crontabs of the system below `root`.
pub fn is_gone(root: &Path, has_crontab_program: bool) -> bool {
    // With the mount option hidepid, only root sees the processes of others.
    let may_be_hidden = !root.join("proc/1").exists() && recorded_pids(root).next().is_some();
    let has_generator = GENERATORS.iter().any(|path| root.join(path).exists());
    // A cron without this file may be of a kind whose process cannot be recognised.
    let is_other_kind = has_crontab_program && !root.join("etc/crontab").exists();
    !is_running(root) && !may_be_hidden && !has_generator && !is_other_kind
}

fn recorded_pids(root: &Path) -> impl Iterator<Item = u32> {
    let read = |file: &str| fs::read_to_string(root.join(file)).ok()?.trim().parse().ok();
    PID_FILES.into_iter().filter_map(read)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use bellwether_needs::{Need, has};

    use super::*;

    #[test]
    fn only_the_lines_that_a_running_cron_reads_count() {
        const LINE: &str = "MAILTO=\"\"\n15 2 * * * root dump\n";
        // Cron reads only the files of root.
        if !has(&[Need::Root]) {
            return;
        }
        for (process, name, mode, text, is_found) in [
            ("cron", "etc/cron.d/dump", 0o644, LINE, true),
            ("cron", "etc/crontab", 0o644, LINE, true),
            ("sshd", "etc/cron.d/dump", 0o644, LINE, false),
            ("cron", "etc/cron.d/dump.disabled", 0o644, LINE, false),
            ("cron", "etc/cron.d/dump", 0o666, LINE, false),
            ("cron", "etc/cron.d/dump", 0o644, "\n#15 2 * * * root dump\n", false),
            ("cron", "etc/cron.d/dump", 0o644, "99 1 * * * root a\n15 2 * * * root dump\n", false),
        ] {
            let root = tempfile::tempdir().unwrap();
            for (path, text) in [
                ("etc/debian_version", "12"),
                ("run/crond.pid", "7\n"),
                ("proc/7/comm", process),
                (name, text),
            ] {
                let path = root.path().join(path);
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(&path, text).unwrap();
                fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            }
            let line = (
                cron_line("root", "15 2 * * *", "dump || true", std::iter::empty()),
                format!("/{name}:2"),
            );
            let wanted = Vec::from_iter(is_found.then_some(line));
            assert_eq!(
                running_lines(root.path(), None),
                wanted,
                "{process} {name} {mode:o} {text}"
            );
        }
    }

    #[test]
    fn cron_is_gone_only_if_that_is_certain() {
        let pid = ("run/crond.pid", "7\n");
        let init = ("proc/1/comm", "systemd\n");
        for (files, wanted) in [
            (&[init][..], true),
            (&[init, pid], true),
            (&[init, pid, ("proc/7/comm", "sshd\n")], true),
            (&[init, pid, ("proc/7/comm", "crond\n")], false),
            (&[init, (GENERATORS[1], "")], false),
            (&[pid], false),
            (&[], true),
            (&[init, ("bin/crontab", "")], false),
            (&[init, ("bin/crontab", ""), ("etc/crontab", "")], true),
        ] {
            let root = tempfile::tempdir().unwrap();
            for (path, text) in files {
                let path = root.path().join(path);
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(&path, text).unwrap();
            }
            let has_program = root.path().join("bin/crontab").exists();
            assert_eq!(is_gone(root.path(), has_program), wanted, "{files:?}");
        }
    }

    #[test]
    fn a_copy_stands_for_a_file_only_with_its_name_and_size() {
        let [system, copies] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let path = system.path().join("a");
        fs::write(&path, "line").unwrap();
        for (name, text, wanted) in
            [("b", "line", false), ("a", "other", false), ("a", "line", true)]
        {
            fs::write(copies.path().join(name), text).unwrap();
            assert_eq!(open_copy(&path, Some(copies.path())).is_some(), wanted, "{name} {text}");
        }
    }
}
