//! Starts a program in a new session.
//!
//! The steps have the same order as in vixie cron's `do_command` and sudo-rs's `exec`: all memory
//! is allocated before the child is created. If a step fails, the child writes it with its errno
//! into a pipe. execve(2) closes that pipe, so the parent reads either an error or the end of file.
//!
//! The child shares the memory of its parent until its execve(2), as with posix_spawn(3), because
//! copying the memory takes longer than all other steps together. Unlike posix_spawn(3), the parent
//! does not wait for the execve(2), because a chdir(2) or execve(2) on a dead network file system
//! never returns.

mod child;
mod image;

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};
use std::ptr::NonNull;

use super::process::Pid;
use super::{check, direct, file, retry, signal};
pub(crate) use child::close_above;
use child::{ChildFds, ChildPlan, REPORT_BYTES, child, decode_report};
pub use image::{FileRole, Image, NewFile, SHELL, SpawnStep, StartError};

/// How the descendants of a child can be found later.
#[derive(Clone, Copy, Debug, Default)]
pub struct Containment<'a> {
    /// The directory of the cgroup in which the child starts, see [`can_start_in_cgroup`].
    pub cgroup: Option<BorrowedFd<'a>>,
    /// The label of its [`ProcessMark`].
    pub label: Option<u32>,
}

/// A new child, which may not have reached its execve(2) yet.
#[derive(Debug)]
pub struct Spawned {
    /// The child. The caller must reap it.
    pub pid: Pid,
    /// Its report about the start.
    pub report: SpawnReport,
}

/// The report of a child about its start. Its descriptor is readable when [`SpawnReport::read`]
/// returns a new result.
#[derive(Debug)]
pub struct SpawnReport {
    pipe: File,
    /// What the child has reported.
    error: Option<StartError>,
    /// The program, if it has failed to start.
    image: Option<Image>,
    /// Memory that the child uses. It is freed when the child has closed the pipe. If the report is
    /// dropped before that, the memory is never freed.
    plan: Option<NonNull<ChildPlan>>,
}

/// How far a child has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SpawnProgress {
    /// The child has not reached its execve(2) yet.
    Pending,
    /// The program runs, or the child was killed before that.
    Started,
    /// The program does not run; the child exits with [`FAILED_CODE`].
    Failed(StartError),
}

/// Starts a child that becomes `image`, with `input` as its standard input and `output` as its
/// standard output and error. It has no other descriptors, no blocked or ignored signals, and leads
/// its own session and group. Does not wait for the execve(2).
///
/// # Errors
/// Those of [`SpawnStep::Pipe`] and [`SpawnStep::Fork`]. The report contains later ones.
pub fn spawn(
    image: Image,
    input: BorrowedFd<'_>,
    output: BorrowedFd<'_>,
) -> Result<Spawned, StartError> {
    spawn_contained(image, input, output, Containment::default())
}

/// [`spawn`] with a [`Containment`].
///
/// # Errors
/// Those of [`spawn`].
pub fn spawn_contained(
    image: Image,
    input: BorrowedFd<'_>,
    output: BorrowedFd<'_>,
    containment: Containment<'_>,
) -> Result<Spawned, StartError> {
    // `writer` is closed at the end of this function. Then only the child holds the writing end of
    // the pipe, and no other child inherits it.
    let (pipe, writer) = file::pipe().map_err(|error| failed(SpawnStep::Pipe, &error))?;
    // Another user must not have access to the memory of this process, not even for a moment.
    let can_share_memory = direct::LEAVES_ERRNO && image.user.is_none();
    let fds = ChildFds { input, output, report: writer.as_fd() };
    let plan = Box::new(ChildPlan::new(image, fds, containment.label));
    let plan = NonNull::from(Box::leak(plan));
    let started = match containment.cgroup {
        Some(cgroup) => start_in(plan, cgroup),
        None if can_share_memory => start_sharing_memory(plan),
        None => start(plan, false),
    };
    match started {
        Ok(pid) => Ok(Spawned {
            pid,
            report: SpawnReport { pipe, error: None, image: None, plan: Some(plan) },
        }),
        Err(error) => {
            // SAFETY: the plan was leaked above, and no child uses it because none was created.
            drop(unsafe { Box::from_raw(plan.as_ptr()) });
            Err(failed(SpawnStep::Fork, &error))
        }
    }
}

/// Creates the child in the memory of this process, or in a copy if that is refused.
fn start_sharing_memory(plan: NonNull<ChildPlan>) -> io::Result<Pid> {
    match start(plan, true) {
        // An emulator such as qemu-user shares memory only between threads.
        Err(error) if error.raw_os_error() == Some(libc::EINVAL) => start(plan, false),
        result => result,
    }
}

/// Creates the child, which shares the memory of this process or has a copy of it.
fn start(plan: NonNull<ChildPlan>, shares_memory: bool) -> io::Result<Pid> {
    // Block all signals until the child has restored the default actions: the parent's handlers
    // must not run in the child, and no signal may be lost.
    let _blocked = signal::block_all()?;
    // SAFETY: the plan is valid, and nothing else uses its stack before the child starts.
    let stack = unsafe { &mut (*plan.as_ptr()).stack };
    let stack_top = stack.as_mut_ptr_range().end;
    let flags = if shares_memory { libc::CLONE_VM | libc::SIGCHLD } else { libc::SIGCHLD };
    // SAFETY: the child runs the function `child` on the stack in the plan. The plan is neither
    // moved nor freed while the child uses this memory. This process reads nothing that the child
    // writes: this stack, and cells of the plan.
    let pid = unsafe { libc::clone(child, stack_top.cast(), flags, plan.as_ptr().cast()) };
    child_pid(check(pid)?)
}

/// The `struct clone_args` of linux/sched.h.
#[repr(C)]
#[derive(Default)]
struct CloneArgs {
    flags: u64,
    pidfd_and_thread_ids: [u64; 3],
    exit_signal: u64,
    stack_and_further_ids: [u64; 5],
    cgroup: u64,
}

const CLONE_INTO_CGROUP: u64 = 1 << 33;

/// Creates the child in a cgroup, with a copy of the memory of this process. Moving it there later
/// would take a lock that delays every fork(2) on the machine for milliseconds.
fn start_in(plan: NonNull<ChildPlan>, cgroup: BorrowedFd<'_>) -> io::Result<Pid> {
    let _blocked = signal::block_all()?;
    let clone_args = CloneArgs {
        flags: CLONE_INTO_CGROUP,
        exit_signal: libc::SIGCHLD as u64,
        cgroup: cgroup.as_raw_fd().unsigned_abs().into(),
        ..CloneArgs::default()
    };
    let args = [(&raw const clone_args).expose_provenance(), size_of::<CloneArgs>(), 0, 0, 0];
    // SAFETY: the kernel reads one CloneArgs. As after fork(2), the child continues here with its
    // own memory, and only runs the function `child`.
    match unsafe { direct::call(libc::SYS_clone3, args) } {
        Ok(0) => child_pid(child(plan.as_ptr().cast())),
        Ok(pid) => child_pid(pid),
        Err(errno) => Err(io::Error::from_raw_os_error(errno)),
    }
}

/// Whether clone3(2) can create a child in a cgroup. That needs Linux 5.7, and some seccomp filters
/// forbid the call.
pub fn can_start_in_cgroup() -> bool {
    let clone_args =
        CloneArgs { flags: CLONE_INTO_CGROUP, cgroup: u64::MAX, ..CloneArgs::default() };
    let args = [(&raw const clone_args).expose_provenance(), size_of::<CloneArgs>(), 0, 0, 0];
    // SAFETY: the kernel reads one CloneArgs, and creates no process: an older one refuses the
    // unknown field with E2BIG, and a newer one refuses this number as a descriptor.
    unsafe { direct::call(libc::SYS_clone3, args) == Err(libc::EINVAL) }
}

fn child_pid(number: impl TryInto<u32>) -> io::Result<Pid> {
    if let Ok(number) = number.try_into()
        && let Some(pid) = Pid::new(number)
    {
        return Ok(pid);
    }
    Err(io::Error::from_raw_os_error(libc::EIO))
}

impl SpawnReport {
    /// The report of a child that was started before this process executed its current program. It
    /// does not have the image.
    pub fn inherited(pipe: File) -> Self {
        Self { pipe, error: None, image: None, plan: None }
    }

    /// How far the child has come; does not wait.
    pub fn read(&mut self) -> SpawnProgress {
        loop {
            let mut bytes = [0; REPORT_BYTES];
            match retry(|| self.pipe.read(&mut bytes)) {
                Ok(0) => break,
                // A write of eight bytes to a pipe is atomic. The child exits after it.
                Ok(_) => self.error = Some(decode_report(bytes)),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    return SpawnProgress::Pending;
                }
                Err(error) => return SpawnProgress::Failed(failed(SpawnStep::Pipe, &error)),
            }
        }
        if let Some(plan) = self.plan.take() {
            // SAFETY: `spawn_contained` has leaked the plan for this report alone. Both in
            // execve(2) and at its exit, a child stops using the shared memory before the kernel
            // closes its descriptors. The pipe is closed, so the child no longer uses the plan.
            let plan = unsafe { Box::from_raw(plan.as_ptr()) };
            if self.error.is_some() {
                self.image = Some(plan.image);
            }
        }
        match self.error {
            Some(error) => SpawnProgress::Failed(error),
            None => SpawnProgress::Started,
        }
    }

    /// What the child was to execute, after [`SpawnReport::read`] has returned its failure.
    pub fn failed_image(&self) -> Option<&Image> {
        self.image.as_ref()
    }

    /// Waits until the child has started or failed. An event loop must not call this.
    ///
    /// # Errors
    /// The error that the child reports.
    pub fn wait(mut self) -> Result<(), StartError> {
        loop {
            match self.read() {
                SpawnProgress::Started => return Ok(()),
                SpawnProgress::Failed(error) => return Err(error),
                SpawnProgress::Pending => {
                    let hour = std::time::Duration::from_hours(1);
                    file::wait_readable(self.pipe.as_fd(), hour)
                        .map_err(|error| failed(SpawnStep::Pipe, &error))?;
                }
            }
        }
    }
}

impl AsFd for SpawnReport {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.pipe.as_fd()
    }
}

fn failed(step: SpawnStep, error: &io::Error) -> StartError {
    StartError { step, errno: error.raw_os_error().unwrap_or(libc::EIO) }
}

/// Runs `body` in a forked copy of this process and returns its exit code: 0 when it returned, 101
/// when it panicked, minus a signal's number. For tests of what belongs to a whole process.
#[cfg(any(test, feature = "testing"))]
pub fn in_fork(body: impl FnOnce()) -> i32 {
    let pid = fork_running(body);
    let mut status = 0;
    // SAFETY: the kernel writes one number into `status`.
    let reaped = unsafe { libc::waitpid(pid.raw(), &raw mut status, 0) };
    assert_eq!(reaped, pid.raw());
    if libc::WIFSIGNALED(status) { -libc::WTERMSIG(status) } else { libc::WEXITSTATUS(status) }
}

/// Runs `body` in a forked copy of this process, which gets SIGKILL when the calling thread ends.
#[cfg(any(test, feature = "testing"))]
#[allow(clippy::unwrap_used, reason = "only tests use it")]
pub fn fork_running(body: impl FnOnce()) -> Pid {
    // SAFETY: glibc makes its allocator usable in the child; the body uses no other lock that a
    // thread of the parent may have held, and the child leaves by _exit.
    let pid = unsafe { libc::fork() };
    if pid == 0 {
        // SAFETY: all arguments are numbers.
        unsafe { libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL) };
        close_above(2);
        let done = std::panic::catch_unwind(std::panic::AssertUnwindSafe(body));
        // SAFETY: ends the child without returning into the test harness.
        unsafe { libc::_exit(if done.is_ok() { 0 } else { 101 }) }
    }
    Pid::new(u32::try_from(pid).unwrap()).unwrap()
}

#[cfg(test)]
mod tests;
