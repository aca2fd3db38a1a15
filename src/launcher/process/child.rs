//! Starts the processes of runs, and owns their pipes.
//!
//! Standard output and standard error share one pipe, which keeps their order. A run may leave a
//! process that still holds the pipe, such as a service. The launcher then keeps the pipe open and
//! drops what arrives, because the process would get SIGPIPE otherwise.

use std::collections::{BTreeMap, HashMap};
use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use bellwether_base::codec::fields;
use bellwether_base::exec::order::{Process, Program, SpawnOrder, StartStage};
use bellwether_base::exec::{NICE_MAX, OUTPUT_FILE, ProcessLimits, is_delivery};
use bellwether_base::ident::{BootId, RunId};
use bellwether_base::time::Mono;
use bellwether_sys::limits::Resource;
use bellwether_sys::process::{self, Pid};
use bellwether_sys::spawn::{
    self, Containment, Image, OrRoot, SpawnReport, SpawnStep, Spawned, StartError,
};
use bellwether_sys::{clock, file, limits, signal};

use super::mounts;
use crate::policy::Policy;
use crate::policy::users::JobUser;
use crate::programs::LAUNCHER_PROGRAM;
use crate::rights::FileRights;
use crate::secrets::RunSecrets;

/// Maximum number of pipes that processes hold after the end of their runs, and never more than a
/// quarter of all descriptors. A further pipe is closed when its run ends.
pub(crate) const LEFT_OPEN_MAX: usize = 4_096;

/// The umask of jobs.
pub const JOB_UMASK: u32 = 0o022;
/// The `PATH` of jobs that set none.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// The shell for all jobs, as in cron. The login shell of a system user often refuses to run
/// commands.
const SHELL: &str = "/bin/sh";
const DEFAULT_LANG: &str = "C.UTF-8";

/// The properties that all job processes share. They are looked up once.
#[derive(Debug)]
pub(crate) struct Surroundings {
    null: File,
    pub(crate) descriptors: limits::Limit,
    signals: signal::Changed,
    /// Which users jobs may have.
    pub(crate) policy: Policy,
}

/// Why a process can't be started: the step, its errno, and a message, or an empty text.
pub(crate) type SpawnError = (StartStage, i32, String);

impl Surroundings {
    /// Looks up the properties.
    ///
    /// # Errors
    /// If there are no free descriptors.
    pub(crate) fn new(policy: Policy) -> io::Result<Self> {
        let null = file::empty()?;
        let descriptors = limits::original_descriptors()?;
        let signals = signal::Changed::now();
        Ok(Self { null, descriptors, signals, policy })
    }

    /// The arguments of execve(2) for `order`, which must already be validated.
    fn image(&self, order: &SpawnOrder, user: &JobUser) -> io::Result<Image> {
        let mut env: BTreeMap<&str, &str> = BTreeMap::from([
            ("HOME", &*user.home),
            ("LANG", DEFAULT_LANG),
            ("LOGNAME", &*user.name),
            ("PATH", DEFAULT_PATH),
            ("SHELL", SHELL),
            ("USER", &*user.name),
        ]);
        env.extend(order.env.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        let (paths, words) = match &order.program {
            Program::Words(words) => {
                let program = words.first().map_or("", String::as_str);
                let path = env.get("PATH").copied().unwrap_or(DEFAULT_PATH);
                (candidates(program, path), words.clone())
            }
            Program::Shell(text) => {
                (vec![SHELL.into()], vec![SHELL.into(), "-c".into(), text.clone()])
            }
        };
        let directory = order.cwd.as_deref().unwrap_or(&user.home);
        Ok(Image {
            paths: texts(paths)?,
            words: texts(words)?,
            env: texts(env.iter().map(|(name, value)| format!("{name}={value}")))?,
            directory: CString::new(directory)?,
            or_root: match order.cwd {
                Some(_) => OrRoot::Never,
                // A request needs no directory, and a notification may be about this one.
                None if is_delivery(order.run) || order.program.sends_request() => OrRoot::Always,
                None => OrRoot::IfAbsent,
            },
            umask: JOB_UMASK,
            descriptors: self.descriptors,
            limits: limits_of(&order.extras.limits),
            nice: order.extras.limits.nice.map(|nice| nice.min(NICE_MAX) as u8),
            user: user.identity.clone(),
            new_file: None,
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
        secrets: &mut RunSecrets,
    ) -> Result<Option<Child>, SpawnError> {
        let at = |stage| {
            move |error: io::Error| (stage, error.raw_os_error().unwrap_or(0), String::new())
        };
        let user = self.policy.user(order).map_err(|why| (StartStage::User, 0, why))?;
        let mut image = self.image(order, &user).map_err(at(StartStage::Refused))?;
        if image.or_root == OrRoot::IfAbsent {
            mounts::check(&user.home).map_err(|why| (StartStage::Directory, 0, why))?;
        }
        let handed = secrets.hand_over(order, &user, &self.policy, &mut image.env);
        handed.map_err(|why| (StartStage::Refused, 0, why))?;
        // The process can open its standard descriptors again only if they belong to its user.
        let made = self.policy.rights().as_job(image.user.as_ref(), || {
            let (output, writer) = file::pipe().map_err(at(StartStage::Pipe))?;
            let input = match &*order.extras.input {
                "" => self.null.try_clone(),
                text => file::in_memory(text.as_bytes()),
            };
            Ok((output, writer, input.map_err(at(StartStage::Descriptors))?))
        });
        let (output, writer, input) = made.map_err(at(StartStage::User))??;
        let file = order.variable(OUTPUT_FILE);
        // Nothing is masked in this file.
        let mode = if order.extras.secrets.is_empty() { 0o666 } else { 0o600 };
        let copied = file.map(|file| self.copy_output(&image, file, mode, writer.as_fd()));
        let (copier, writer) = match copied.transpose().map_err(refused)? {
            Some((copier, end)) => (Some(copier), end),
            None => (None, writer),
        };
        // Only root may put a process into the cgroups of a launcher with a policy.
        let rights =
            if containment.cgroup.is_some() { self.policy.rights() } else { FileRights::OWN };
        if deadline.is_some_and(|at| at <= clock::mono()) {
            return Ok(None);
        }
        let started = rights
            .as_root(|| spawn::spawn_contained(image, input.as_fd(), writer.as_fd(), containment));
        let Spawned { pid, report } = started.map_err(refused)?;
        Ok(Some(Child { run: order.run, pid, output: Some(output), report: Some(report), copier }))
    }

    /// Starts this program as root with `args`, as the supervisor for `run`. It does not miss a
    /// SIGTERM that comes at once.
    pub(crate) fn start_supervisor(
        &self,
        run: RunId,
        args: Vec<String>,
    ) -> Result<Child, SpawnError> {
        let failed = |error: io::Error| (StartStage::Pipe, 0, error.to_string());
        let (output, writer) = file::pipe().map_err(failed)?;
        let image = Image {
            paths: vec![c"/proc/self/exe".into()],
            words: texts([LAUNCHER_PROGRAM.to_owned()].into_iter().chain(args)).map_err(failed)?,
            env: texts([format!("PATH={DEFAULT_PATH}")]).map_err(failed)?,
            directory: c"/".into(),
            or_root: OrRoot::Never,
            umask: 0o077,
            descriptors: self.descriptors,
            limits: Vec::new(),
            nice: None,
            user: None,
            new_file: None,
            signals: self.signals.blocking_sigterm(),
        };
        let started =
            self.policy.rights().as_root(|| spawn::spawn(image, self.null.as_fd(), writer.as_fd()));
        let Spawned { pid, report } = started.map_err(refused)?;
        Ok(Child { run, pid, output: Some(output), report: Some(report), copier: None })
    }

    /// Starts a process of the job's user that writes all output into the new `file` and passes it
    /// on to `output`. Returns the pipe for the output. A slow disk delays only this job.
    fn copy_output(
        &self,
        job: &Image,
        file: &str,
        mode: u32,
        output: BorrowedFd<'_>,
    ) -> Result<(SpawnReport, OwnedFd), StartError> {
        let at = |step| {
            move |error: io::Error| StartError { step, errno: error.raw_os_error().unwrap_or(0) }
        };
        let words = texts(["sh", "-c", COPY, "sh", file]).map_err(at(SpawnStep::Exec))?;
        let new_file = words.last().map(|path| (path.clone(), mode));
        let env = texts([format!("PATH={DEFAULT_PATH}")]).map_err(at(SpawnStep::Exec))?;
        let directory = c"/".into();
        let paths = vec![spawn::SHELL.into()];
        let image =
            Image { paths, words, env, directory, new_file, limits: Vec::new(), ..job.clone() };
        let pipe = self.policy.rights().as_job(job.user.as_ref(), io::pipe);
        let (reader, writer) = pipe.and_then(|made| made).map_err(at(SpawnStep::Pipe))?;
        let Spawned { report, .. } = spawn::spawn(image, reader.as_fd(), output)?;
        Ok((report, writer.into()))
    }
}

/// Copies the output of a job into the file. It goes on if nobody reads the output any more.
/// Nothing is written by name, because others may write to the directory. Without the file, the
/// shell finds out why.
const COPY: &str = r#"trap '' PIPE; [ -f /proc/self/fd/4 ] && exec tee /proc/self/fd/4
if [ -e "$1" ]; then echo "sh: cannot create $1: File exists"
elif ls -d -- "${1%/*}/." > /dev/null; then set -C; true > "$1"; fi
exec cat"#;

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
    let file_in = |dir: &str| match dir {
        "" => program.to_string(),
        dir => format!("{dir}/{program}"),
    };
    path.split(':').map(file_in).collect()
}

fn texts<T: Into<Vec<u8>>>(list: impl IntoIterator<Item = T>) -> io::Result<Vec<CString>> {
    Ok(list.into_iter().map(CString::new).collect::<Result<_, _>>()?)
}

fn refused(error: StartError) -> SpawnError {
    let (stage, errno) = stage_of(error);
    (stage, errno, String::new())
}

/// The stage and errno of a failed start, in the form that the launcher reports to the agent.
pub(crate) fn stage_of(error: StartError) -> (StartStage, i32) {
    let stage = match error.step {
        SpawnStep::Pipe => StartStage::Pipe,
        SpawnStep::Fork => StartStage::Fork,
        SpawnStep::Session => StartStage::Session,
        SpawnStep::Descriptors => StartStage::Descriptors,
        SpawnStep::Limits => StartStage::Limits,
        SpawnStep::User => StartStage::User,
        SpawnStep::Directory => StartStage::Directory,
        SpawnStep::Exec => StartStage::Exec,
    };
    (stage, error.errno)
}

/// A process and its pipes.
#[derive(Debug)]
pub(crate) struct Child {
    /// The run.
    pub(crate) run: RunId,
    /// The leader of the run's session. After the leader was reaped, this is only the number of the
    /// session.
    pub(crate) pid: Pid,
    /// The pipe with its output, until the end of file.
    pub(crate) output: Option<File>,
    /// The pipe with the result of its execve(2), until the result has been read.
    pub(crate) report: Option<SpawnReport>,
    /// The report of the process that copies the output, if there is one.
    pub(crate) copier: Option<SpawnReport>,
}

/// A child and its descriptors, for the next program in this process.
#[derive(Debug)]
pub(crate) struct HeldChild {
    run: RunId,
    pid: u32,
    /// Whether the run has not ended.
    is_open: bool,
    is_reaped: bool,
    output: Option<u32>,
    report: Option<u32>,
}

fields!(HeldChild { run, pid, is_open, is_reaped, output, report });

/// The children, by serial, run and process id.
#[derive(Debug, Default)]
pub(crate) struct Children {
    by_serial: HashMap<usize, Child>,
    by_run: HashMap<RunId, usize>,
    by_pid: HashMap<Pid, usize>,
    next_serial: usize,
    left_open_max: usize,
}

impl Children {
    /// No children. `descriptors` is the maximum number of open descriptors of this process.
    pub(crate) fn new(descriptors: u64) -> Self {
        let quarter = usize::try_from(descriptors / 4).unwrap_or(usize::MAX);
        Self { left_open_max: quarter.min(LEFT_OPEN_MAX), ..Self::default() }
    }

    /// Whether there is neither a run nor an open pipe of one.
    pub(crate) fn is_empty(&self) -> bool {
        self.by_serial.is_empty()
    }

    /// Adds a child, and returns its unique serial number.
    pub(crate) fn insert(&mut self, child: Child) -> usize {
        let serial = self.next_serial;
        self.next_serial += 1;
        self.by_run.insert(child.run, serial);
        self.by_pid.insert(child.pid, serial);
        self.by_serial.insert(serial, child);
        serial
    }

    /// All children, for the next program in this process.
    pub(crate) fn held(&self) -> Vec<HeldChild> {
        let held = |(serial, child): (&usize, &Child)| HeldChild {
            run: child.run,
            pid: child.pid.get(),
            is_open: self.by_run.get(&child.run) == Some(serial),
            is_reaped: self.by_pid.get(&child.pid) != Some(serial),
            output: child.output.as_ref().map(process::number),
            report: child.report.as_ref().map(process::number),
        };
        self.by_serial.iter().map(held).collect()
    }

    /// The descriptors of all children.
    pub(crate) fn descriptors(&self) -> Vec<BorrowedFd<'_>> {
        let all = self.by_serial.values().flat_map(|child| {
            let output = child.output.as_ref().map(AsFd::as_fd);
            output.into_iter().chain(child.report.as_ref().map(AsFd::as_fd))
        });
        all.collect()
    }

    /// Adds a child that the program before this one has left, and returns its serial number.
    ///
    /// # Errors
    /// If its descriptors are not open.
    pub(crate) fn resume(&mut self, held: &HeldChild) -> io::Result<usize> {
        let inherited = |number: Option<u32>| number.map(process::inherited).transpose();
        let pid = Pid::new(held.pid).ok_or(io::ErrorKind::InvalidData)?;
        let output = inherited(held.output)?.map(File::from);
        let report = inherited(held.report)?.map(|pipe| SpawnReport::inherited(pipe.into()));
        let serial = self.next_serial;
        self.next_serial += 1;
        let child = Child { run: held.run, pid, output, report, copier: None };
        self.by_serial.insert(serial, child);
        if held.is_open {
            self.by_run.insert(held.run, serial);
        }
        if !held.is_reaped {
            self.by_pid.insert(pid, serial);
        }
        Ok(serial)
    }

    /// The child with this serial number.
    pub(crate) fn get_mut(&mut self, serial: usize) -> Option<&mut Child> {
        self.by_serial.get_mut(&serial)
    }

    /// The serial number of the child with this process id; `None` after the child was reaped.
    pub(crate) fn of_pid(&self, pid: Pid) -> Option<usize> {
        self.by_pid.get(&pid).copied()
    }

    /// The serial number of the run's child.
    pub(crate) fn serial_of(&self, run: RunId) -> Option<usize> {
        self.by_run.get(&run).copied()
    }

    /// The process id of the run, and whether the process has not been reaped yet.
    pub(crate) fn pid_of(&self, run: RunId) -> Option<(Pid, bool)> {
        let serial = self.by_run.get(&run)?;
        let pid = self.by_serial.get(serial)?.pid;
        Some((pid, self.by_pid.get(&pid) == Some(serial)))
    }

    /// The process of the run, with the data that distinguishes it from later processes with the
    /// same number. `boot` is the id of the current boot of the system.
    pub(crate) fn process_of(&self, run: RunId, boot: BootId) -> Option<Process> {
        let (pid, _) = self.pid_of(run)?;
        // The process is missing only if the leader was reaped before the rest of its run ended.
        // The start time is then 0, which no running process has.
        let known = process::stat(pid).ok().flatten();
        let start_ticks = known.map_or(0, |stat| stat.start_ticks);
        Some(Process { pid: pid.get(), start_ticks, boot })
    }

    /// Notes that the process was reaped. The kernel may now reuse its number.
    pub(crate) fn reaped(&mut self, pid: Pid) {
        self.by_pid.remove(&pid);
    }

    /// Forgets a run. If a process still holds its pipe, the pipe stays until that process closes
    /// it. Returns false if the pipe was closed instead, because too many are open.
    pub(crate) fn release(&mut self, run: RunId) -> bool {
        let Some(serial) = self.by_run.remove(&run) else { return true };
        let Some(child) = self.by_serial.get(&serial) else { return true };
        // The kernel may have reused the number for another child.
        if self.by_pid.get(&child.pid) == Some(&serial) {
            self.by_pid.remove(&child.pid);
        }
        let is_held = child.output.is_some();
        let keeps = is_held && self.by_serial.len() - self.by_run.len() <= self.left_open_max;
        if !keeps {
            self.forget(serial);
        }
        keeps || !is_held
    }

    /// Closes the pipe with the output of a child. Returns the run, if the child still has one.
    pub(crate) fn output_ended(&mut self, serial: usize) -> Option<RunId> {
        let child = self.by_serial.get_mut(&serial)?;
        child.output = None;
        // The process has ended, and this frees the memory for its start.
        child.copier.take().map(|mut report| report.read());
        let run = child.run;
        if self.by_run.get(&run) == Some(&serial) {
            return Some(run);
        }
        self.forget(serial);
        None
    }

    fn forget(&mut self, serial: usize) {
        self.by_serial.remove(&serial);
        if self.by_serial.is_empty() {
            let next_serial = self.next_serial;
            let left_open_max = self.left_open_max;
            *self = Self { next_serial, left_open_max, ..Self::default() };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::run;

    #[test]
    fn pipes_that_are_held_after_the_end_of_their_runs_stay_open_up_to_a_limit() {
        let mut children = Children::new(12);
        let mut writers = Vec::new();
        let mut serials = Vec::new();
        for number in 1..=5 {
            let (output, writer) = file::pipe().unwrap();
            writers.push(writer);
            let pid = Pid::new(number as u32).unwrap();
            let child =
                Child { run: run(number), pid, output: Some(output), report: None, copier: None };
            serials.push(children.insert(child));
        }
        assert_eq!(children.output_ended(serials[0]), Some(run(1)), "the run is still known");
        for (number, is_kept) in [(1, true), (2, true), (3, true), (4, true), (5, false)] {
            assert_eq!(children.release(run(number)), is_kept, "run {number}");
        }
        let open = |writer: &OwnedFd| !file::is_closed(writer.as_fd());
        assert_eq!(writers.iter().map(open).collect::<Vec<_>>(), [false, true, true, true, false]);
        assert!(!children.is_empty());
        for &serial in &serials {
            assert_eq!(children.output_ended(serial), None);
        }
        assert!(children.is_empty() && !writers.iter().any(open));
    }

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
