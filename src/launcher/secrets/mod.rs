//! Hands secrets to the processes of runs, and keeps what is needed to mask and to remove them.
//!
//! The files of a run are in a directory of their own, on a file system in memory. Its name tells
//! the data directory of the launcher, so that the next launcher finds what a crash has left.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::fs::{self, File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bellwether_base::codec::{Codec, Encoder, fields};
use bellwether_base::exec::order::{Process, SpawnOrder};
use bellwether_base::exec::secret::{DIRECTORY_VARIABLE, SecretRequest};
use bellwether_base::ident::RunId;
use bellwether_base::mask::{MASKED_VARIABLES, OutputMask};
use bellwether_base::text::without_bom;
use bellwether_base::time::Mono;
use bellwether_sys::file::{self, Access, Dir, TMPFS_MAGIC};
use bellwether_sys::{process, random, user};

use crate::policy::Policy;
use crate::policy::secret_source::{PathOwner, read_value};
use crate::policy::users::JobUser;
use crate::rights::FileRights;

/// The directory with the secrets of a launcher without a policy, in the data directory.
const OWN_SECRETS: &str = "secrets";
/// Where the directories of runs may be. systemd-logind removes the files of a user who logs out
/// from the second one.
const PARENT_DIRS: [&str; 2] = ["/run", "/dev/shm"];
/// The file that names the process of the run. No secret has this name.
const PROCESS_FILE: &str = ".process";
/// Most bytes of secrets that all open runs have together.
const HELD_MAX_BYTES: usize = 16 << 20;
/// How often the runs of earlier launchers are checked for their end.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// The secrets of the open runs.
pub(super) struct RunSecrets {
    rights: FileRights,
    own_secrets_dir: PathBuf,
    /// How the names of this launcher's directories begin.
    prefix: String,
    runs: BTreeMap<RunId, HeldSecrets>,
    /// The directories of runs of earlier launchers.
    stale_dirs: Vec<PathBuf>,
    sweep_at: Mono,
}

#[derive(Default)]
struct HeldSecrets {
    directory: Option<String>,
    mask: OutputMask,
}

fields!(HeldSecrets { directory, mask });

impl RunSecrets {
    /// The secrets of the launcher of `data`, which is at `data_dir`. After an upgrade, `inherited`
    /// is the descriptor of the file of [`RunSecrets::save`].
    pub(super) fn open(
        data: &Dir,
        data_dir: &Path,
        rights: FileRights,
        inherited: Option<u32>,
    ) -> io::Result<Self> {
        let runs = match inherited {
            Some(descriptor) => read_saved(descriptor)?,
            None => BTreeMap::new(),
        };
        let (device, inode) = data.id()?;
        let prefix = format!("bellwether-secrets.{device:x}-{inode:x}.");
        let mut stale_dirs = existing_directories(&prefix, rights);
        for held in runs.values() {
            stale_dirs.retain(|path| path.to_str() != held.directory.as_deref());
        }
        let own_secrets_dir = data_dir.join(OWN_SECRETS);
        Ok(Self { rights, own_secrets_dir, prefix, runs, stale_dirs, sweep_at: Mono(0) })
    }

    /// A file in memory for the next program in this process; `None` if no run has secrets.
    pub(super) fn save(&self) -> io::Result<Option<File>> {
        if self.runs.is_empty() {
            return Ok(None);
        }
        let mut out = Encoder::new();
        out.list(self.runs.iter(), |out, (run, held)| {
            out.put(run).put(held);
        });
        Ok(Some(file::in_memory(&out.into_bytes())?))
    }

    /// Reads the secrets of `order`, writes their files and adds their variables to `env`. Call
    /// [`RunSecrets::release`] afterwards, also after an error.
    ///
    /// # Errors
    /// A message that says which secret the job cannot have, and why.
    pub(super) fn provide(
        &mut self,
        order: &SpawnOrder,
        user: &JobUser,
        policy: &Policy,
        env: &mut Vec<CString>,
    ) -> Result<(), String> {
        for request in &order.extras.secrets {
            match self.read_and_add(order.run, request, user, policy) {
                Ok(assignment) => set_variable(env, assignment),
                Err(why) => return Err(format!("secrets.{}: {why}", request.name)),
            }
        }
        if order.program.wraps_curl()
            && let Some(assignment) = masked_variables(&order.extras.secrets)
        {
            set_variable(env, assignment);
            self.release(order.run);
        }
        Ok(())
    }

    /// Notes the process of `run` for the next launcher, in case this one crashes.
    pub(super) fn started(&self, run: RunId, identify: impl FnOnce() -> Option<Process>) {
        let Some(held) = self.runs.get(&run) else { return };
        let Some(directory) = &held.directory else { return };
        let bytes = match identify() {
            Some(process) => process.to_bytes(),
            None => Vec::new(),
        };
        // Without this file, the next launcher removes the directory at once.
        let _ = self.rights.as_root(|| create(directory, PROCESS_FILE)?.write_all(&bytes));
    }

    /// The filter for the output of `run`, if it has secrets.
    pub(super) fn mask(&mut self, run: RunId) -> Option<&mut OutputMask> {
        self.runs.get_mut(&run).map(|held| &mut held.mask)
    }

    /// The runs that have secrets.
    pub(super) fn runs(&self) -> impl Iterator<Item = RunId> {
        self.runs.keys().copied()
    }

    /// Forgets the secrets of `run`, and removes their files.
    pub(super) fn release(&mut self, run: RunId) {
        if let Some(held) = self.runs.remove(&run)
            && let Some(directory) = held.directory
        {
            self.rights.as_root(|| remove(Path::new(&directory)));
        }
    }

    /// When [`RunSecrets::sweep`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        if self.stale_dirs.is_empty() { None } else { Some(self.sweep_at) }
    }

    /// Removes the files of the runs of earlier launchers whose first process has ended.
    pub(super) fn sweep(&mut self, now: Mono) {
        if self.stale_dirs.is_empty() || now < self.sweep_at {
            return;
        }
        self.sweep_at = now + SWEEP_INTERVAL;
        self.rights.as_root(|| {
            for directory in std::mem::take(&mut self.stale_dirs) {
                if is_in_use(&directory) {
                    self.stale_dirs.push(directory);
                } else {
                    remove(&directory);
                }
            }
        });
    }

    /// Reads one secret if the policy grants it to `user`, and passes it to [`RunSecrets::add`].
    fn read_and_add(
        &mut self,
        run: RunId,
        request: &SecretRequest,
        user: &JobUser,
        policy: &Policy,
    ) -> Result<CString, String> {
        let path = match policy.secret_path(&request.name, user) {
            Some(granted) => granted?,
            None => self.own_secrets_dir.join(&request.name),
        };
        let rights = self.rights;
        let owner = if rights.is_privileged() { PathOwner::Root } else { PathOwner::Any };
        let value = rights.as_root(|| read_value(&path, owner))?;
        rights.as_root(|| self.add(run, request, &value, user))
    }

    /// Gives `run` one secret. Returns the variable that leads to it, as `NAME=value`.
    fn add(
        &mut self,
        run: RunId,
        request: &SecretRequest,
        value: &[u8],
        user: &JobUser,
    ) -> Result<CString, String> {
        let held_bytes: usize = self.runs.values().map(|held| held.mask.size_bytes()).sum();
        if held_bytes + value.len() > HELD_MAX_BYTES {
            return Err(format!("the open runs would have over {HELD_MAX_BYTES} bytes of secrets"));
        }
        let held = self.runs.entry(run).or_default();
        let content = without_bom(value);
        held.mask.add(content);
        let assignment = if let Some(variable) = &request.variable {
            [variable.as_bytes(), b"=", trim_line_ends(content)].concat()
        } else {
            let failed = |error: io::Error| format!("cannot write its file: {error}");
            let directory = match &mut held.directory {
                Some(directory) => directory,
                None => {
                    let directory = make_directory(&self.prefix, self.rights).map_err(failed)?;
                    held.directory.insert(directory)
                }
            };
            write_file(directory, &request.name, value, user).map_err(failed)?;
            format!("{DIRECTORY_VARIABLE}={directory}").into()
        };
        CString::new(assignment)
            .map_err(|_| "a variable cannot hold its NUL; ask for a file".into())
    }
}

/// Reads the file of [`RunSecrets::save`].
fn read_saved(descriptor: u32) -> io::Result<BTreeMap<RunId, HeldSecrets>> {
    let mut bytes = Vec::new();
    File::from(process::inherited(descriptor)?).read_to_end(&mut bytes)?;
    let saved = Vec::<(RunId, HeldSecrets)>::from_bytes(&bytes).map_err(io::Error::other)?;
    let mut runs = BTreeMap::new();
    runs.extend(saved);
    Ok(runs)
}

/// The directories of runs whose names begin with `prefix`, if they belong to this user.
fn existing_directories(prefix: &str, rights: FileRights) -> Vec<PathBuf> {
    let mut directories = Vec::new();
    for parent in PARENT_DIRS {
        if rights.open_dir(Path::new(parent)).is_err() {
            continue;
        }
        let Ok(entries) = fs::read_dir(parent) else { continue };
        for entry in entries.flatten() {
            if entry.file_name().to_string_lossy().starts_with(prefix)
                && let Ok(metadata) = entry.metadata()
                && metadata.uid() == user::uid()
            {
                directories.push(entry.path());
            }
        }
    }
    directories
}

/// Whether the first process of the run with this directory may still be alive.
fn is_in_use(directory: &Path) -> bool {
    let bytes = fs::read(directory.join(PROCESS_FILE)).unwrap_or_default();
    let Ok(leader) = Process::from_bytes(&bytes) else { return false };
    process::is_alive(leader.pid, leader.start_ticks, leader.boot).unwrap_or(true)
}

/// The assignment of [`MASKED_VARIABLES`]; `None` unless there are `secrets`, all in variables.
fn masked_variables(secrets: &[SecretRequest]) -> Option<CString> {
    let names: Vec<&str> =
        secrets.iter().map(|it| it.variable.as_deref()).collect::<Option<_>>()?;
    if names.is_empty() {
        return None;
    }
    CString::new(format!("{MASKED_VARIABLES}={}", names.join(" "))).ok()
}

/// Adds `NAME=value` to `env`, in place of another value of that variable.
fn set_variable(env: &mut Vec<CString>, assignment: CString) {
    let mut parts = assignment.to_bytes().split_inclusive(|byte| *byte == b'=');
    let name_with_equals = parts.next().unwrap_or_default();
    env.retain(|other| !other.to_bytes().starts_with(name_with_equals));
    env.push(assignment);
}

fn trim_line_ends(mut bytes: &[u8]) -> &[u8] {
    while let [rest @ .., b'\r' | b'\n'] = bytes {
        bytes = rest;
    }
    bytes
}

/// Writes the file of a secret. A job of another user cannot change the directory.
fn write_file(directory: &str, name: &str, value: &[u8], user: &JobUser) -> io::Result<()> {
    let dir = Dir::open(Path::new(directory))?;
    let mut file = dir.file(name, Access::CreateNew)?;
    file.write_all(value)?;
    file.set_permissions(Permissions::from_mode(0o400))?;
    if let Some(owner) = &user.identity {
        fchown(&file, Some(owner.uid), Some(owner.gid))?;
        dir.give_to_root(owner.gid)?;
    }
    Ok(())
}

/// Makes a directory that no other user can replace, so that its path is safe to use.
fn make_directory(prefix: &str, rights: FileRights) -> io::Result<String> {
    // Other users may create names in /dev/shm, but cannot guess this one.
    let name = format!("{prefix}{:016x}", random::u64()?);
    for parent in PARENT_DIRS {
        if let Ok(dir) = rights.open_dir(Path::new(parent))
            && dir.file_system() == Some(TMPFS_MAGIC)
            && dir.make_dir(&name).is_ok()
        {
            return Ok(format!("{parent}/{name}"));
        }
    }
    Err(io::Error::other("/run or /dev/shm must be a writable tmpfs, and sticky if it is shared"))
}

fn create(directory: &str, name: &str) -> io::Result<File> {
    Dir::open(Path::new(directory))?.file(name, Access::CreateNew)
}

fn remove(directory: &Path) {
    match fs::remove_dir_all(directory) {
        Err(why) if why.kind() != io::ErrorKind::NotFound => {
            log::error!(directory:?, why:%; "cannot remove the secrets of a run");
        }
        Ok(()) | Err(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::run;

    #[test]
    fn open_runs_hold_a_limited_amount_of_secrets() {
        let path = Path::new("/");
        let data = Dir::open(path).unwrap();
        let mut secrets = RunSecrets::open(&data, path, FileRights::OWN, None).unwrap();
        let request = SecretRequest { name: "a".into(), variable: Some("A".into()) };
        let user = JobUser { name: "a".into(), home: "/".into(), identity: None };
        let large = vec![b'x'; HELD_MAX_BYTES - 1];
        for (number, value, fits) in [(1, &large[..], true), (2, b"x", true), (3, b"x", false)] {
            assert_eq!(secrets.add(run(number), &request, value, &user).is_ok(), fits, "{number}");
        }
        secrets.release(run(2));
        assert_eq!(secrets.add(run(3), &request, b"x", &user), Ok(c"A=x".into()));
        secrets.release(run(1));
        assert_eq!(secrets.add(run(4), &request, b"\xef\xbb\xbfx\r\n", &user), Ok(c"A=x".into()));
    }
}
