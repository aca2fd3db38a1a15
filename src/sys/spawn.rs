//! Starts a program in a new session.
//!
//! The steps have the same order as in vixie cron's `do_command` and sudo-rs's `exec`: all memory
//! is allocated before the child is created. If a step fails, the child writes it with its errno
//! into a pipe. execve(2) closes that pipe, so the parent reads either an error or the end of file.
//!
//! The child shares the memory of its parent until its execve(2), as with posix_spawn(3), because
//! copying the memory takes longer than all other steps together. Unlike posix_spawn(3), the parent
//! does not wait for the execve(2), because a chdir(2) or execve(2) on a dead network file system
//! never returns. Therefore, the child has its own stack, writes only there and into its own plan,
//! reads nothing that its parent may change, and makes its system calls without the C library
//! ([`direct`]).

use std::cell::Cell;
use std::ffi::{CStr, CString, OsStr, c_char, c_int, c_void};
use std::fs::File;
use std::io::{self, Read};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::ptr::NonNull;

use super::limits::Resource;
use super::process::Pid;
use super::procfs::ProcessMark;
use super::user::Identity;
use super::{check, direct, file, limits, retry, signal};

/// A program to execute, and its environment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Image {
    /// Files to try, in this order, as execvp(3) tries the directories in `PATH`. A script without
    /// a `#!` line runs under [`SHELL`].
    pub paths: Vec<CString>,
    /// The arguments, beginning with the name of the program.
    pub words: Vec<CString>,
    /// The whole environment, `NAME=value` each.
    pub env: Vec<CString>,
    /// The working directory.
    pub directory: CString,
    /// When to use `/` because that directory cannot be entered.
    pub or_root: OrRoot,
    /// Permission bits that new files do not get, umask(2).
    pub umask: u32,
    /// The limit on open descriptors.
    pub descriptors: limits::Limit,
    /// Lower limits of the program.
    pub limits: Vec<(Resource, u64)>,
    /// The niceness; that of this process if `None`.
    pub nice: Option<u8>,
    /// The user; that of this process if `None`.
    pub user: Option<Identity>,
    /// The signals whose default actions must be restored.
    pub signals: signal::Changed,
}

/// When a child starts in `/` instead of its working directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OrRoot {
    /// The start fails instead.
    Never,
    /// If there is no such directory, and neither a broken link nor autofs stands for it.
    IfAbsent,
    /// After any error.
    Always,
}

/// How the descendants of a child can be found later.
#[derive(Clone, Copy, Debug, Default)]
pub struct Containment<'a> {
    /// The directory of the cgroup in which the child starts, see [`can_start_in_cgroup`].
    pub cgroup: Option<BorrowedFd<'a>>,
    /// The label of its [`ProcessMark`].
    pub label: Option<u32>,
}

/// The step that failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SpawnStep {
    /// Making the pipe for the report.
    Pipe,
    /// Making the child, clone(2).
    Fork,
    /// setsid(2).
    Session,
    /// Setting up standard input, output and error, and closing all other descriptors.
    Descriptors,
    /// setrlimit(2) and setpriority(2).
    Limits,
    /// setgroups(2), setresgid(2) and setresuid(2).
    User,
    /// chdir(2).
    Directory,
    /// execve(2), and the signal mask right before it.
    Exec,
}

/// Why a program did not start.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StartError {
    /// The step.
    pub step: SpawnStep,
    /// Its errno(3).
    pub errno: i32,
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
    said: Option<StartError>,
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

/// The shell that runs scripts without a `#!` line.
pub const SHELL: &CStr = c"/bin/sh";

/// Exit code of a child that could not execute its program, the same as in a shell.
pub const FAILED_CODE: i32 = 127;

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
    Containment { cgroup, label }: Containment<'_>,
) -> Result<Spawned, StartError> {
    // `writer` is closed at the end of this function. Then only the child holds the writing end of
    // the pipe, and no other child inherits it.
    let (pipe, writer) = file::pipe().map_err(|error| failed(SpawnStep::Pipe, &error))?;
    // Another user must not get at the memory of this process, not even for a moment.
    let shares_memory = direct::LEAVES_ERRNO && image.user.is_none();
    let plan = ChildPlan { label, ..ChildPlan::new(image, [input, output, writer.as_fd()]) };
    let plan = NonNull::from(Box::leak(Box::new(plan)));
    match cgroup.map_or_else(|| start(plan, shares_memory), |cgroup| start_in(plan, cgroup)) {
        Ok(pid) => Ok(Spawned {
            pid,
            report: SpawnReport { pipe, said: None, image: None, plan: Some(plan) },
        }),
        Err(error) => {
            // SAFETY: the plan was leaked above, and no child uses it because none was created.
            drop(unsafe { Box::from_raw(plan.as_ptr()) });
            Err(failed(SpawnStep::Fork, &error))
        }
    }
}

/// Creates the child, which shares the memory of this process or has a copy of it.
fn start(plan: NonNull<ChildPlan>, shares_memory: bool) -> io::Result<Pid> {
    // Block all signals until the child has restored the default actions: the parent's handlers
    // must not run in the child, and no signal may be lost.
    let _blocked = signal::block_all()?;
    // SAFETY: nothing else uses the stack before the child starts.
    let stack = unsafe { &mut (*plan.as_ptr()).stack }.as_mut_ptr_range().end;
    let flags = if shares_memory { libc::CLONE_VM | libc::SIGCHLD } else { libc::SIGCHLD };
    // SAFETY: the child runs the function `child` on the stack in the plan. The plan is neither
    // moved nor freed while the child uses this memory. This process reads nothing that the child
    // writes: this stack, and a cell of the plan.
    let pid = unsafe { libc::clone(child, stack.cast(), flags, plan.as_ptr().cast::<c_void>()) };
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
    let args = CloneArgs {
        flags: CLONE_INTO_CGROUP,
        exit_signal: libc::SIGCHLD as u64,
        cgroup: cgroup.as_raw_fd().unsigned_abs().into(),
        ..CloneArgs::default()
    };
    let args = [(&raw const args).expose_provenance(), size_of::<CloneArgs>(), 0, 0, 0];
    // SAFETY: the kernel reads one CloneArgs. As after fork(2), the child continues here with its
    // own memory, and only runs the function `child`.
    match unsafe { direct::call(libc::SYS_clone3, args) } {
        Ok(0) => child_pid(child(plan.as_ptr().cast())),
        Ok(pid) => child_pid(pid),
        Err(errno) => Err(io::Error::from_raw_os_error(errno)),
    }
}

/// Whether this process may call clone3(2), which some seccomp filters forbid.
pub fn can_start_in_cgroup() -> bool {
    // SAFETY: the kernel refuses the size 0 before it reads anything.
    unsafe { direct::call(libc::SYS_clone3, [0; 5]) == Err(libc::EINVAL) }
}

fn child_pid(number: impl TryInto<u32>) -> io::Result<Pid> {
    let pid = number.try_into().ok().and_then(Pid::new);
    pid.ok_or_else(|| io::Error::from_raw_os_error(libc::EIO))
}

impl SpawnReport {
    /// The report to a program that this process has executed before. It does not have the image.
    pub fn inherited(pipe: File) -> Self {
        Self { pipe, said: None, image: None, plan: None }
    }

    /// How far the child has come; does not wait.
    pub fn read(&mut self) -> SpawnProgress {
        loop {
            let mut bytes = [0; REPORT_BYTES];
            match retry(|| self.pipe.read(&mut bytes)) {
                Ok(0) => break,
                // A write of eight bytes to a pipe is atomic. The child exits after it.
                Ok(_) => self.said = Some(decode_report(bytes)),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    return SpawnProgress::Pending;
                }
                Err(error) => return SpawnProgress::Failed(failed(SpawnStep::Pipe, &error)),
            }
        }
        if let Some(plan) = self.plan.take() {
            // SAFETY: `spawn` has leaked the plan for this report alone. Both in execve(2) and at
            // its exit, a child stops using the shared memory before the kernel closes its
            // descriptors. The pipe is closed, so the child no longer uses the plan.
            let plan = unsafe { Box::from_raw(plan.as_ptr()) };
            self.image = self.said.is_some().then_some(plan.image);
        }
        self.said.map_or(SpawnProgress::Started, SpawnProgress::Failed)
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
                    let hour = std::time::Duration::from_secs(3_600);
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

/// All memory that a child reads or writes, allocated before it is created.
#[derive(Debug)]
struct ChildPlan {
    image: Image,
    /// [`SHELL`], which only a script without a `#!` line needs, and then the arguments.
    words: Vec<Cell<*const c_char>>,
    env: Vec<*const c_char>,
    paths: Vec<*const c_char>,
    /// The working directory, and then each directory above it.
    ancestors: Vec<CString>,
    input: RawFd,
    output: RawFd,
    report: RawFd,
    label: Option<u32>,
    stack: Box<[MaybeUninit<StackLine>]>,
}

impl ChildPlan {
    /// A plan with these descriptors for input, output and the report.
    fn new(image: Image, descriptors: [BorrowedFd<'_>; 3]) -> Self {
        let [input, output, report] = descriptors.map(|fd| fd.as_raw_fd());
        // The child replaces its standard descriptors first, so these descriptors must have other
        // numbers. The Rust runtime makes sure that 0, 1 and 2 are open at the start of a process.
        assert!(input.min(output).min(report) > 2, "a standard descriptor was closed");
        let directory = Path::new(OsStr::from_bytes(image.directory.to_bytes()));
        let ancestors = directory.components().as_path().ancestors();
        Self {
            ancestors: ancestors.flat_map(|it| CString::new(it.as_os_str().as_bytes())).collect(),
            words: [SHELL.as_ptr()]
                .into_iter()
                .chain(pointers(&image.words))
                .map(Cell::new)
                .collect(),
            env: pointers(&image.env),
            paths: pointers(&image.paths),
            image,
            input,
            output,
            report,
            label: None,
            stack: Box::new_uninit_slice(STACK_BYTES / size_of::<StackLine>()),
        }
    }
}

/// The stack of a child until its execve(2): twice as much as it needs without optimization. Only
/// one page, because a thousand children may start at once.
const STACK_BYTES: usize = 4 * 1024;

/// The stack pointer must be a multiple of this size.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(C, align(16))]
struct StackLine([u8; 16]);

/// Pointers to `texts`, followed by a null pointer.
fn pointers(texts: &[CString]) -> Vec<*const c_char> {
    texts.iter().map(|text| text.as_ptr()).chain([std::ptr::null()]).collect()
}

/// The descriptor of the report in the child. One call can then close all higher descriptors.
const REPORT_FD: RawFd = 3;
const REPORT_BYTES: usize = 8;

/// The code of the child. It allocates no memory, takes no lock, does not call the C library, does
/// not panic and never returns.
extern "C" fn child(plan: *mut c_void) -> c_int {
    // SAFETY: `start` passes a pointer to a plan, which is valid for as long as this process uses
    // it.
    let plan = unsafe { &*plan.cast::<ChildPlan>() };
    let mut report = plan.report;
    let error = match arrange(plan, &mut report) {
        Err(error) => error,
        Ok(()) => StartError { step: SpawnStep::Exec, errno: execute(plan) },
    };
    let bytes = encode_report(error);
    // SAFETY: reads `bytes.len()` bytes from `bytes`. If the write fails, the exit code still
    // reports the error.
    let _ = unsafe {
        number_call(libc::SYS_write, report, bytes.as_ptr().expose_provenance(), bytes.len())
    };
    loop {
        // SAFETY: all arguments are numbers. It ends the child and never returns.
        let _ = unsafe { number_call(libc::SYS_exit_group, FAILED_CODE, 0, 0) };
    }
}

/// A system call whose first argument is a number.
///
/// # Safety
/// That of [`direct::call`].
unsafe fn number_call(
    call: libc::c_long,
    first: c_int,
    second: usize,
    third: usize,
) -> Result<usize, i32> {
    // SAFETY: the caller's promise is the same.
    unsafe { direct::call(call, [first as usize, second, third, 0, 0]) }
}

fn arrange(plan: &ChildPlan, report: &mut RawFd) -> Result<(), StartError> {
    let at = |step| move |errno| StartError { step, errno };
    let image = &plan.image;
    // SAFETY: the call has no arguments.
    let session = unsafe { direct::call(libc::SYS_setsid, [0; 5]) };
    let pid = session.map_err(at(SpawnStep::Session))?;
    if let Some(label) = plan.label {
        // Best effort: most descendants can be found without the mark.
        let _ = limits::mark_directly(ProcessMark::new(label, pid as u32));
    }
    for (from, to) in [(plan.input, 0), (plan.output, 1), (plan.output, 2)] {
        // SAFETY: all arguments are numbers; this process owns all its descriptors now.
        unsafe { number_call(libc::SYS_dup3, from, to, 0) }.map_err(at(SpawnStep::Descriptors))?;
    }
    if *report != REPORT_FD {
        let to = REPORT_FD as usize;
        let flags = libc::O_CLOEXEC as usize;
        // SAFETY: as above.
        unsafe { number_call(libc::SYS_dup3, *report, to, flags) }
            .map_err(at(SpawnStep::Descriptors))?;
        *report = REPORT_FD;
    }
    close_above(REPORT_FD);
    // SAFETY: the argument is a number, and the call never fails.
    let _ = unsafe { direct::call(libc::SYS_umask, [image.umask as usize, 0, 0, 0, 0]) };
    set_limits(image).map_err(at(SpawnStep::Limits))?;
    if let Some(user) = &image.user {
        user.take_on().map_err(at(SpawnStep::User))?;
    }
    change_directory(plan).map_err(at(SpawnStep::Directory))?;
    image.signals.set_defaults().map_err(at(SpawnStep::Exec))
}

fn set_limits(image: &Image) -> Result<(), i32> {
    limits::set_directly(Resource::Descriptors, image.descriptors)?;
    for &(resource, value) in &image.limits {
        limits::lower_directly(resource, value)?;
    }
    let Some(nice) = image.nice else { return Ok(()) };
    let args = [libc::PRIO_PROCESS as usize, 0, usize::from(nice), 0, 0];
    // SAFETY: all arguments are numbers.
    unsafe { direct::call(libc::SYS_setpriority, args) }.map(drop)
}

/// Closes all descriptors above `last`, in a child that no longer uses them.
pub(super) fn close_above(last: RawFd) {
    let first = last + 1;
    let every = libc::c_uint::MAX as usize;
    // SAFETY: all arguments are numbers; no descriptor above is used any more.
    if unsafe { number_call(libc::SYS_close_range, first, every, 0) }.is_ok() {
        return;
    }
    // The call fails on Linux before 5.9, or with a seccomp filter that does not know it.
    let limit = limits::get_directly(Resource::Descriptors);
    let limit = limit.map_or(limits::DESCRIPTORS_MAX, |limit| limit.soft);
    for fd in first..RawFd::try_from(limit).unwrap_or(RawFd::MAX) {
        // SAFETY: as above. Closing a descriptor that is not open is harmless.
        let _ = unsafe { number_call(libc::SYS_close, fd, 0, 0) };
    }
}

fn change_directory(plan: &ChildPlan) -> Result<(), i32> {
    let Err(errno) = change_to(&plan.image.directory) else { return Ok(()) };
    match plan.image.or_root {
        OrRoot::Always => change_to(c"/"),
        OrRoot::IfAbsent if is_absent(&plan.ancestors, errno) => change_to(c"/"),
        OrRoot::IfAbsent | OrRoot::Never => Err(errno),
    }
}

fn change_to(directory: &CStr) -> Result<(), i32> {
    // SAFETY: reads a text that ends with NUL.
    unsafe { direct::call(libc::SYS_chdir, [directory.as_ptr().expose_provenance(), 0, 0, 0, 0]) }
        .map(drop)
}

/// Whether nothing stands for the first of `ancestors`, where chdir(2) has failed with `errno`.
/// Changes the working directory.
fn is_absent(ancestors: &[CString], mut errno: i32) -> bool {
    const AUTOFS_SUPER_MAGIC: u64 = 0x0187;
    // A `struct statfs`, which begins with the type of the file system.
    let mut buffer = [0_u64; size_of::<libc::statfs>() / 8];
    let at = buffer.as_mut_ptr().expose_provenance();
    for pair in ancestors.windows(2) {
        let args = [libc::AT_FDCWD as usize, pair[0].as_ptr().expose_provenance(), at, 1, 0];
        // This finds a link or a mount point of autofs without following it.
        // SAFETY: reads a text that ends with NUL, and writes at most one byte to `buffer`.
        let read_link = || unsafe { direct::call(libc::SYS_readlinkat, args) };
        if errno != libc::ENOENT || read_link() != Err(errno) {
            return errno == libc::ENOTDIR;
        }
        let Err(next) = change_to(&pair[1]) else {
            let args = [c".".as_ptr().expose_provenance(), at, 0, 0, 0];
            // SAFETY: reads a text that ends with NUL, and writes one statfs to `buffer`.
            let _ = unsafe { direct::call(libc::SYS_statfs, args) };
            return buffer[0] != AUTOFS_SUPER_MAGIC;
        };
        errno = next;
    }
    true
}

/// Tries the paths in order. Returns the most helpful errno if none of them can be executed.
fn execute(plan: &ChildPlan) -> i32 {
    let mut result = libc::ENOENT;
    let (Some(name), Some(arguments)) = (plan.words.get(1), plan.words.get(1..)) else {
        return libc::EINVAL;
    };
    for &path in plan.paths.iter().take_while(|path| !path.is_null()) {
        match replace_program(plan, path, arguments) {
            // The program is not in this directory: try the next path.
            libc::ENOENT | libc::ENOTDIR => {}
            // Not permitted: report that unless a later path works.
            libc::EACCES => result = libc::EACCES,
            libc::ENOEXEC if !is_binary(path) => {
                // The shell gets the path of the script instead of its name.
                name.set(path);
                return replace_program(plan, SHELL.as_ptr(), &plan.words);
            }
            error => return error,
        }
    }
    result
}

/// Calls execve(2), and returns its errno. `words` ends with a null pointer.
fn replace_program(plan: &ChildPlan, path: *const c_char, words: &[Cell<*const c_char>]) -> i32 {
    let args = [
        path.expose_provenance(),
        words.as_ptr().expose_provenance(),
        plan.env.as_ptr().expose_provenance(),
        0,
        0,
    ];
    // SAFETY: the path ends with NUL, and both arrays end with a null pointer. All of them are in
    // the plan, which stays valid, or constant.
    unsafe { direct::call(libc::SYS_execve, args) }.err().unwrap_or(libc::EIO)
}

/// Whether the file is a compiled program, which no shell can run: one for another processor.
fn is_binary(path: *const c_char) -> bool {
    const MAGIC: [u8; 4] = *b"\x7fELF";
    let mut start = [0_u8; MAGIC.len()];
    let flags = libc::O_RDONLY | libc::O_CLOEXEC;
    let at = start.as_mut_ptr().expose_provenance();
    // SAFETY: the path ends with NUL.
    let opened = unsafe {
        number_call(libc::SYS_openat, libc::AT_FDCWD, path.expose_provenance(), flags as usize)
    };
    // SAFETY: the kernel writes at most `start.len()` bytes to `start`.
    let read = |fd| unsafe { number_call(libc::SYS_read, fd as c_int, at, start.len()) };
    let _ = opened.and_then(read);
    start == MAGIC
}

fn failed(step: SpawnStep, error: &io::Error) -> StartError {
    StartError { step, errno: error.raw_os_error().unwrap_or(libc::EIO) }
}

const STEPS: [SpawnStep; 8] = [
    SpawnStep::Pipe,
    SpawnStep::Fork,
    SpawnStep::Session,
    SpawnStep::Descriptors,
    SpawnStep::Limits,
    SpawnStep::User,
    SpawnStep::Directory,
    SpawnStep::Exec,
];

fn encode_report(error: StartError) -> [u8; REPORT_BYTES] {
    let [a, b, c, d] = error.errno.to_ne_bytes();
    [error.step as u8, 0, 0, 0, a, b, c, d]
}

fn decode_report(bytes: [u8; REPORT_BYTES]) -> StartError {
    let [step, _, _, _, a, b, c, d] = bytes;
    let step = STEPS.get(usize::from(step)).copied().unwrap_or(SpawnStep::Exec);
    StartError { step, errno: i32::from_ne_bytes([a, b, c, d]) }
}

/// Runs `body` in a forked copy of this process and returns its exit code: 0 when it returned, 101
/// when it panicked, minus a signal's number. For tests of what belongs to a whole process.
#[cfg(any(test, feature = "testing"))]
pub fn in_fork(body: impl FnOnce()) -> i32 {
    let pid = fork_running(body);
    let mut status = 0;
    // SAFETY: the kernel writes one number into `status`.
    let found = unsafe { libc::waitpid(pid.raw(), &raw mut status, 0) };
    assert_eq!(found, pid.raw());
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
        // SAFETY: ends the copy without running the harness's own end.
        unsafe { libc::_exit(if done.is_ok() { 0 } else { 101 }) }
    }
    Pid::new(u32::try_from(pid).unwrap()).unwrap()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_read_as_it_was_written() {
        for step in STEPS {
            let error = StartError { step, errno: 13 };
            assert_eq!(decode_report(encode_report(error)), error);
        }
    }

    fn image(words: &[&str], paths: &[&str]) -> Image {
        let texts = |list: &[&str]| list.iter().map(|text| CString::new(*text).unwrap()).collect();
        Image {
            paths: texts(paths),
            words: texts(words),
            env: texts(&["A=1"]),
            directory: c"/".into(),
            or_root: OrRoot::Never,
            umask: 0o022,
            descriptors: limits::original_descriptors().unwrap(),
            limits: Vec::new(),
            nice: None,
            user: None,
            signals: signal::Changed::now(),
        }
    }

    fn run(image: &Image) -> Result<String, StartError> {
        let (mut reader, writer) = file::pipe().unwrap();
        let null = File::open("/dev/null").unwrap();
        let spawned = spawn(image.clone(), null.as_fd(), writer.as_fd())?;
        drop(writer);
        let started = spawned.report.wait();
        let mut text = Vec::new();
        loop {
            file::wait_readable(reader.as_fd(), std::time::Duration::from_secs(10)).unwrap();
            match reader.read_to_end(&mut text) {
                Ok(_) => break,
                Err(error) => assert_eq!(error.kind(), io::ErrorKind::WouldBlock),
            }
        }
        reap(spawned.pid);
        started.map(|()| String::from_utf8(text).unwrap())
    }

    #[test]
    fn steps_that_fail_are_told_apart() {
        let env = image(&["env"], &["/nowhere/env", "/bin/env", "/usr/bin/env"]);
        assert_eq!(run(&env), Ok("A=1\n".into()), "the next directory is tried");
        let file = tempfile::NamedTempFile::new().unwrap();
        let plain = file.path().to_str().unwrap();
        for (paths, directory, wanted) in [
            (&["/nowhere/env"][..], c"/", (SpawnStep::Exec, libc::ENOENT)),
            (&[plain, "/nowhere/x"][..], c"/", (SpawnStep::Exec, libc::EACCES)),
            (&["/bin/env"][..], c"/nowhere", (SpawnStep::Directory, libc::ENOENT)),
            (&["/bin/env"][..], c"/dev/null", (SpawnStep::Directory, libc::ENOTDIR)),
        ] {
            let image = Image { directory: directory.into(), ..image(&["env"], paths) };
            let (step, errno) = wanted;
            assert_eq!(run(&image), Err(StartError { step, errno }), "{paths:?} {directory:?}");
        }
    }

    #[test]
    fn a_directory_is_absent_only_if_nothing_stands_for_it() {
        let temp = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/nowhere", temp.path().join("broken")).unwrap();
        std::os::unix::fs::symlink("loop", temp.path().join("loop")).unwrap();
        std::os::unix::fs::symlink(".", temp.path().join("link")).unwrap();
        for (name, errno) in [
            ("none", None),
            ("none/a/b", None),
            ("link/none", None),
            ("/dev/null", None),
            ("/dev/null/a", None),
            ("broken", Some(libc::ENOENT)),
            ("broken/", Some(libc::ENOENT)),
            ("broken/a/b", Some(libc::ENOENT)),
            ("loop", Some(libc::ELOOP)),
        ] {
            let directory = CString::new(temp.path().join(name).as_os_str().as_bytes()).unwrap();
            let image = Image { directory, ..image(&["pwd"], &["/bin/pwd"]) };
            let always = Image { or_root: OrRoot::Always, ..image.clone() };
            assert_eq!(run(&always), Ok("/\n".into()), "{name}");
            let error = errno.map(|errno| StartError { step: SpawnStep::Directory, errno });
            let wanted = error.map_or(Ok("/\n".into()), Err);
            assert_eq!(run(&Image { or_root: OrRoot::IfAbsent, ..image }), wanted, "{name}");
        }
    }

    #[test]
    fn a_child_has_only_the_rights_of_its_user() {
        let identity = Identity { uid: 65_533, gid: 65_532, groups: vec![65_530, 65_531] };
        let script = "id -u; id -g; id -G; grep -cE 'Cap(Prm|Eff|Amb):.0*$' /proc/self/status";
        let paths = ["/bin/sh"];
        let image = Image { user: Some(identity), ..image(&["sh", "-c", script], &paths) };
        let wanted = match crate::user::uid() {
            0 => Ok("65533\n65532\n65532 65530 65531\n3\n".into()),
            _ => Err(StartError { step: SpawnStep::User, errno: libc::EPERM }),
        };
        assert_eq!(run(&image), wanted);
    }

    fn reap(pid: Pid) {
        let mut status = 0;
        // SAFETY: the kernel writes one number into `status`.
        let found = unsafe { libc::waitpid(pid.raw(), &raw mut status, 0) };
        assert_eq!(found, pid.raw());
    }

    /// It has no page behind it that would catch one that takes more.
    #[test]
    fn a_child_leaves_a_quarter_of_its_stack_and_can_do_with_a_copy_of_it() {
        const UNTOUCHED: StackLine = StackLine([0xa5; 16]);
        let missing = Err(StartError { step: SpawnStep::Exec, errno: libc::ENOENT });
        for (path, shares_memory, wanted) in [
            ("/bin/true", true, Ok(())),
            ("/nowhere/true", true, missing),
            ("/bin/true", false, Ok(())),
            ("/nowhere/true", false, missing),
        ] {
            let (pipe, writer) = file::pipe().unwrap();
            let null = File::open("/dev/null").unwrap();
            let descriptors = [null.as_fd(), writer.as_fd(), writer.as_fd()];
            let mut plan = Box::new(ChildPlan::new(image(&["true"], &[path]), descriptors));
            plan.stack.fill(MaybeUninit::new(UNTOUCHED));
            let plan = NonNull::from(Box::leak(plan));
            let pid = start(plan, shares_memory).unwrap();
            drop(writer);
            let report = SpawnReport { pipe, said: None, image: None, plan: None };
            assert_eq!(report.wait(), wanted, "{path} {shares_memory}");
            reap(pid);
            // SAFETY: it was leaked above, and its child is gone.
            let plan = unsafe { Box::from_raw(plan.as_ptr()) };
            // SAFETY: all of it was filled above.
            let is_untouched = |line: &&MaybeUninit<_>| unsafe { line.assume_init() } == UNTOUCHED;
            let left = plan.stack.iter().take_while(is_untouched).count() * size_of::<StackLine>();
            // Where to begin, and with what, is written there before the child is made.
            let has_run_here = left < STACK_BYTES - 64;
            assert_eq!(has_run_here, shares_memory, "{path} {shares_memory}: {left} bytes left");
            assert!(left > STACK_BYTES / 4, "{path} {shares_memory}: {left} bytes left");
        }
    }

    /// As on a file system whose server is gone. Here it is a lease on the program, which must be
    /// given back before anybody else may open it.
    #[test]
    fn a_child_that_does_not_come_to_its_program_holds_up_nobody() {
        /// Of asm-generic/fcntl.h.
        const F_SETSIG: c_int = 10;
        let temp = tempfile::tempdir().unwrap();
        let program = temp.path().join("true");
        // In a process of its own: a lease is refused while anybody else has the file open, as a
        // child has that another thread makes at that moment.
        let code = in_fork(|| {
            std::fs::copy("/bin/true", &program).unwrap();
            let leased = File::open(&program).unwrap();
            let set = |what, value: c_int| {
                // SAFETY: all arguments are numbers.
                check(unsafe { libc::fcntl(leased.as_raw_fd(), what, value) }).unwrap();
            };
            // Who asks for the lease is told of by a signal that nobody minds.
            set(F_SETSIG, libc::SIGURG);
            set(libc::F_SETLEASE, libc::F_WRLCK);
            let null = File::open("/dev/null").unwrap();
            let held = image(&["true"], &[program.to_str().unwrap()]);
            let mut held = spawn(held, null.as_fd(), null.as_fd()).unwrap();
            let free = image(&["true"], &["/bin/true"]);
            let free = spawn(free, null.as_fd(), null.as_fd()).unwrap();
            assert_eq!(free.report.wait(), Ok(()), "another one starts meanwhile");
            reap(free.pid);
            assert_eq!(held.report.read(), SpawnProgress::Pending);
            set(libc::F_SETLEASE, libc::F_UNLCK);
            assert_eq!(held.report.wait(), Ok(()));
            reap(held.pid);
        });
        assert_eq!(code, 0);
    }
}
