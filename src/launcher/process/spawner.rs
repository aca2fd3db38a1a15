//! Starts the first process of a run.
//!
//! Standard output and standard error share one pipe, which keeps their order.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bellwether_base::exec::order::{Discarded, Program, SpawnOrder, StartStage};
use bellwether_base::exec::{
    CALLER, EMPTY_DIRECTORY_MARK, NICE_MAX, NO_HOME, OUTPUT_FILE, ProcessLimits, is_delivery,
};
use bellwether_base::ident::RunId;
use bellwether_base::time::Mono;
use bellwether_sys::limits::Resource;
use bellwether_sys::spawn::{
    self, Containment, FileRole, Image, NewFile, SpawnReport, SpawnStep, Spawned, StartError,
};
use bellwether_sys::{clock, file, limits, signal, unix_socket};

use super::caller::{CallerProcess, Profile};
use super::children::Child;
use crate::policy::Policy;
use crate::policy::users::JobUser;
use crate::programs::LAUNCHER_PROGRAM;
use crate::rights::FileRights;
use crate::secrets::RunSecrets;

/// The umask of jobs.
pub const JOB_UMASK: u32 = 0o022;
/// The `PATH` of jobs that set none.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// The shell for all jobs, as in cron. The login shell of a system user often refuses to run
/// commands.
const SHELL: &str = "/bin/sh";
const DEFAULT_LANG: &str = "C.UTF-8";
/// How long a job waits for the name of the file for its output. It starts even if that hangs.
const FILE_WAIT: Duration = Duration::from_secs(3);

/// The empty directory of a launcher with a policy. Its jobs cannot enter the data directory.
const EMPTY_DIR: &str = "/run/bellwether-empty";
const EMPTY_DIR_MODE: u32 = 0o555;

/// Starts processes, with the defaults that all of them share. These are looked up once.
#[derive(Debug)]
pub(crate) struct Spawner {
    null: File,
    pub(crate) descriptors: limits::ResourceLimit,
    signals: signal::Changed,
    /// The empty directory of a launcher without a policy.
    own_empty_dir: PathBuf,
}

/// Why a process can't be started.
pub(crate) struct SpawnError {
    pub(crate) stage: StartStage,
    /// 0 if no system call has failed.
    pub(crate) errno: i32,
    /// The reason for the user; empty if `errno` tells it.
    pub(crate) message: String,
}

impl SpawnError {
    pub(crate) fn with_message(stage: StartStage, message: String) -> Self {
        Self { stage, errno: 0, message }
    }

    fn from_io(stage: StartStage, error: &io::Error) -> Self {
        Self { stage, errno: error.raw_os_error().unwrap_or(0), message: String::new() }
    }
}

impl From<StartError> for SpawnError {
    fn from(error: StartError) -> Self {
        Self { stage: stage_of(error.step), errno: error.errno, message: String::new() }
    }
}

/// The standard descriptors of a job.
struct Stdio {
    input: File,
    output_reader: File,
    output_writer: OwnedFd,
}

/// The process that copies the output of a job into a file.
struct Copier {
    report: SpawnReport,
    /// The pipe to which the job must write.
    input: OwnedFd,
    /// Where the job hears which name the file has got.
    _socket: UnixStream,
}

impl Spawner {
    /// Looks up the defaults.
    ///
    /// # Errors
    /// If there are no free descriptors.
    pub(crate) fn new(data_dir: &Path) -> io::Result<Self> {
        let null = file::empty()?;
        let descriptors = limits::original_descriptors()?;
        let signals = signal::Changed::now();
        Ok(Self { null, descriptors, signals, own_empty_dir: data_dir.join("empty") })
    }

    /// A directory that is empty, and in which a job cannot write. Relative paths lead nowhere
    /// from there, whereas from `/` they reach every file of the user.
    fn empty_dir(&self, policy: &Policy) -> Result<CString, SpawnError> {
        let path = match policy {
            Policy::Own(_) => &self.own_empty_dir,
            Policy::File(_) => Path::new(EMPTY_DIR),
        };
        let create = || {
            if !path.is_dir() {
                fs::create_dir(path)?;
            }
            if fs::metadata(path)?.permissions().mode() & 0o777 != EMPTY_DIR_MODE {
                fs::set_permissions(path, Permissions::from_mode(EMPTY_DIR_MODE))?;
            }
            io::Result::Ok(CString::new(path.as_os_str().as_bytes())?)
        };
        policy.rights().as_root(create).map_err(|error| {
            let path = path.display();
            let message = format!("the user has no home, and {path} fails: {error}; set cwd");
            SpawnError::with_message(StartStage::Directory, message)
        })
    }

    /// The arguments of execve(2) for `order`, which must already be validated.
    fn image(&self, order: &SpawnOrder, user: &JobUser) -> io::Result<Image> {
        // `BTreeMap::from` would add a sorting routine to the launcher, whose size is limited.
        let mut env: BTreeMap<&str, &str> = BTreeMap::new();
        env.extend([
            ("HOME", &*user.home),
            ("LANG", DEFAULT_LANG),
            ("LOGNAME", &*user.name),
            ("PATH", DEFAULT_PATH),
            ("SHELL", SHELL),
            ("USER", &*user.name),
        ]);
        env.extend(order.env.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        env.remove(EMPTY_DIRECTORY_MARK);
        let (discarded, words) = match &order.program {
            Program::Words(words) => {
                let (discarded, words) = Program::split_discarding(words);
                (discarded, words.to_vec())
            }
            Program::Shell(text) => {
                (Discarded::default(), vec![SHELL.into(), "-c".into(), text.clone()])
            }
        };
        let program = words.first().map_or("", String::as_str);
        let paths = candidates(program, env.get("PATH").copied().unwrap_or(DEFAULT_PATH));
        let directory = order.cwd.as_deref().unwrap_or(&user.home);
        // A request needs no directory, and a notification may be about this one.
        let is_command = !is_delivery(order.run) && !order.program.sends_request();
        let needs_home = is_command && !NO_HOME.contains(&&*user.home);
        Ok(Image {
            paths: c_strings(paths)?,
            words: c_strings(words)?,
            env: c_strings(env.iter().map(|(name, value)| format!("{name}={value}")))?,
            directory: CString::new(directory)?,
            falls_back_to_root: order.cwd.is_none() && !needs_home,
            umask: JOB_UMASK,
            descriptors: self.descriptors,
            limits: limits_of(&order.extras.limits),
            nice: order.extras.limits.nice.map(|nice| nice.min(NICE_MAX) as u8),
            user: user.identity.clone(),
            new_file: None,
            discarded,
            signals: self.signals,
        })
    }

    /// Starts the process of `order`. Does not wait for its execve(2). `None` if the `deadline` has
    /// passed, for instance while a secret was read from a file system that hangs.
    pub(crate) fn start(
        &self,
        order: &SpawnOrder,
        deadline: Option<Mono>,
        containment: Containment<'_>,
        policy: &Policy,
        secrets: &mut RunSecrets,
    ) -> Result<Option<Child>, SpawnError> {
        let rights = policy.rights();
        let user =
            policy.user(order).map_err(|why| SpawnError::with_message(StartStage::User, why))?;
        let mut image = self
            .image(order, &user)
            .map_err(|error| SpawnError::from_io(StartStage::Refused, &error))?;
        let has_home = user.home != "/" && !NO_HOME.contains(&&*user.home);
        if !has_home && order.variable(EMPTY_DIRECTORY_MARK).is_some() {
            image.directory = self.empty_dir(policy)?;
            image.falls_back_to_root = false;
        }
        if let Err(why) = secrets.provide(order, &user, policy, &mut image.env) {
            return Err(SpawnError::with_message(StartStage::Refused, why));
        }

        // The process can open its standard descriptors again only if they belong to its user.
        let stdio = match rights.as_job(image.user.as_ref(), || self.open_stdio(order)) {
            Ok(opened) => opened?,
            Err(error) => return Err(SpawnError::from_io(StartStage::User, &error)),
        };
        let mut copier = None;
        if let Some(path) = order.variable(OUTPUT_FILE) {
            // Nothing is masked in this file.
            let mode = if order.extras.secrets.is_empty() { 0o666 } else { 0o600 };
            let output = stdio.output_writer.as_fd();
            copier = Some(start_copier(&mut image, path, mode, output, rights)?);
        }
        let output = match &copier {
            Some(copier) => copier.input.as_fd(),
            None => stdio.output_writer.as_fd(),
        };

        if deadline.is_some_and(|at| at <= clock::mono()) {
            return Ok(None);
        }
        // Only root may put a process into the cgroups of a launcher with a policy.
        let spawn_rights = if containment.cgroup.is_some() { rights } else { FileRights::OWN };
        let Spawned { pid, report } = spawn_rights
            .as_root(|| spawn::spawn_contained(image, stdio.input.as_fd(), output, containment))?;
        Ok(Some(Child {
            run: order.run,
            pid,
            output: Some(stdio.output_reader),
            report: Some(report),
            copier: copier.map(|copier| copier.report),
        }))
    }

    fn open_stdio(&self, order: &SpawnOrder) -> Result<Stdio, SpawnError> {
        let (output_reader, output_writer) =
            file::pipe().map_err(|error| SpawnError::from_io(StartStage::Pipe, &error))?;
        let input = match order.extras.input.as_str() {
            "" => self.null.try_clone(),
            text => file::in_memory(text.as_bytes()),
        };
        let input = input.map_err(|error| SpawnError::from_io(StartStage::Descriptors, &error))?;
        Ok(Stdio { input, output_reader, output_writer })
    }

    /// Starts a caller for `order` and others like it. Nothing of that run is in its environment.
    pub(crate) fn start_caller(
        &self,
        order: &SpawnOrder,
        profile: Profile,
    ) -> io::Result<CallerProcess> {
        let own_order = SpawnOrder {
            program: Program::of(&CALLER),
            env: profile.env.clone(),
            // A resident process would keep a home directory from being unmounted.
            cwd: Some("/".into()),
            extras: Box::default(),
            ..*order
        };
        let image = self.image(&own_order, &profile.user)?;
        let [socket, input] = unix_socket::packet_pair()?;
        socket.set_nonblocking(true)?;
        let child = spawn::spawn(image, input.as_fd(), self.null.as_fd())
            .map_err(|error| io::Error::from_raw_os_error(error.errno))?;
        Ok(CallerProcess::started(child, socket, profile))
    }

    /// Starts this program as root with `args`, as the supervisor for `run`. It does not miss a
    /// SIGTERM that comes at once.
    pub(crate) fn start_supervisor(
        &self,
        run: RunId,
        args: Vec<String>,
        rights: FileRights,
    ) -> Result<Child, SpawnError> {
        let failed =
            |error: io::Error| SpawnError::with_message(StartStage::Pipe, error.to_string());
        let (output, writer) = file::pipe().map_err(failed)?;
        let mut words = vec![LAUNCHER_PROGRAM.to_owned()];
        words.extend(args);
        let image = Image {
            paths: vec![c"/proc/self/exe".into()],
            words: c_strings(words).map_err(failed)?,
            env: c_strings([format!("PATH={DEFAULT_PATH}")]).map_err(failed)?,
            directory: c"/".into(),
            falls_back_to_root: false,
            umask: 0o077,
            descriptors: self.descriptors,
            limits: Vec::new(),
            nice: None,
            user: None,
            new_file: None,
            discarded: Discarded::default(),
            signals: self.signals.blocking_sigterm(),
        };
        let Spawned { pid, report } =
            rights.as_root(|| spawn::spawn(image, self.null.as_fd(), writer.as_fd()))?;
        Ok(Child { run, pid, output: Some(output), report: Some(report), copier: None })
    }
}

/// Starts a process of the job's user that writes all output into a new file at `path` and passes
/// it on to `output`. A slow disk delays only this job.
fn start_copier(
    job: &mut Image,
    path: &str,
    mode: u32,
    output: BorrowedFd<'_>,
    rights: FileRights,
) -> Result<Copier, SpawnError> {
    let [own_socket, job_socket] =
        file_sockets().map_err(|error| SpawnError::from_io(StartStage::Pipe, &error))?;
    let image = share_file(job, path, mode, [&own_socket, &job_socket])
        .map_err(|error| SpawnError::from_io(StartStage::Exec, &error))?;
    let (reader, writer) = match rights.as_job(job.user.as_ref(), io::pipe) {
        Ok(Ok(pipe)) => pipe,
        Ok(Err(error)) | Err(error) => return Err(SpawnError::from_io(StartStage::Pipe, &error)),
    };
    let Spawned { report, .. } = spawn::spawn(image, reader.as_fd(), output)?;
    Ok(Copier { report, input: writer.into(), _socket: job_socket })
}

/// The socket of the copier and that of the job.
fn file_sockets() -> io::Result<[UnixStream; 2]> {
    let (copier, job) = UnixStream::pair()?;
    job.set_read_timeout(Some(FILE_WAIT))?;
    Ok([copier, job])
}

/// Lets `job` wait for the name of its file, and returns the image of the copier. The IDs of runs
/// begin anew in a new cluster, so `path` may be taken. The name then also gets the time.
fn share_file(
    job: &mut Image,
    path: &str,
    mode: u32,
    [copier_socket, job_socket]: [&UnixStream; 2],
) -> io::Result<Image> {
    let other = format!("{}.{}.log", path.trim_end_matches(".log"), clock::now().wall.0);
    let prefix = format!("{OUTPUT_FILE}=");
    if let Some(at) = job.env.iter().position(|it| it.as_bytes().starts_with(prefix.as_bytes())) {
        let role = FileRole::Await(at, CString::new(prefix + &other)?);
        job.new_file = Some(NewFile { socket: job_socket.as_raw_fd(), role });
    }
    let role = FileRole::Create([CString::new(path)?, CString::new(&*other)?], mode);
    Ok(Image {
        paths: vec![spawn::SHELL.into()],
        words: c_strings(["sh", "-c", COPY_SCRIPT, "sh", &other])?,
        env: c_strings([format!("PATH={DEFAULT_PATH}")])?,
        directory: c"/".into(),
        new_file: Some(NewFile { socket: copier_socket.as_raw_fd(), role }),
        limits: Vec::new(),
        discarded: Discarded::default(),
        ..job.clone()
    })
}

/// Copies the output of a job into the file. It goes on if nobody reads the output any more.
/// Nothing is written by name, because others may write to the directory. Without the file, the
/// shell finds out why. It prints that in one write, because the job shares its output.
const COPY_SCRIPT: &str = r#"trap '' PIPE; [ -f /proc/self/fd/4 ] && exec tee /proc/self/fd/4
why=$(exec 2>&1; if [ -e "$1" ]; then echo "sh: cannot create $1: File exists"
elif ls -d -- "${1%/*}/." > /dev/null; then set -C; true > "$1"; fi)
[ -z "$why" ] || printf '%s\n' "$why"; exec cat"#;

/// The limits that a process gets with setrlimit(2).
fn limits_of(limits: &ProcessLimits) -> Vec<(Resource, u64)> {
    let all = [
        (Resource::Memory, limits.memory),
        (Resource::Processor, limits.cpu_seconds),
        (Resource::Descriptors, limits.open_files),
        (Resource::Processes, limits.processes),
    ];
    all.into_iter().filter_map(|(resource, value)| Some((resource, value?))).collect()
}

/// The files to try for `program`, in the order of execvp(3).
fn candidates(program: &str, path: &str) -> Vec<String> {
    if program.contains('/') {
        return vec![program.into()];
    }
    let mut files = Vec::new();
    for dir in path.split(':') {
        // An empty directory is the working directory.
        files.push(if dir.is_empty() { program.into() } else { format!("{dir}/{program}") });
    }
    files
}

fn c_strings<T: Into<Vec<u8>>>(list: impl IntoIterator<Item = T>) -> io::Result<Vec<CString>> {
    Ok(list.into_iter().map(CString::new).collect::<Result<_, _>>()?)
}

/// The step of a failed start, in the form that the launcher reports to the agent.
pub(crate) fn stage_of(step: SpawnStep) -> StartStage {
    match step {
        SpawnStep::Pipe => StartStage::Pipe,
        SpawnStep::Fork => StartStage::Fork,
        SpawnStep::Session => StartStage::Session,
        SpawnStep::Descriptors => StartStage::Descriptors,
        SpawnStep::Limits => StartStage::Limits,
        SpawnStep::User => StartStage::User,
        SpawnStep::Directory => StartStage::Directory,
        SpawnStep::Exec => StartStage::Exec,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_are_looked_up_as_execvp_does() {
        for (program, path, wanted) in [
            ("ls", "/usr/bin:/bin", &["/usr/bin/ls", "/bin/ls"][..]),
            ("ls", "", &["ls"]),
            ("ls", ":/bin", &["ls", "/bin/ls"]),
            ("./ls", "/bin", &["./ls"]),
            ("/bin/ls", "/usr/bin", &["/bin/ls"]),
        ] {
            assert_eq!(candidates(program, path), wanted, "{program} {path}");
        }
    }
}
