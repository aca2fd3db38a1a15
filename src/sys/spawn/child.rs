//! The code that a child runs between clone(2) and execve(2), and the memory that it uses.
//!
//! The child may share the memory of its parent, which continues meanwhile. Therefore, it has its
//! own stack, writes only there and into its own plan, reads nothing that its parent may change,
//! and makes its system calls without the C library: through [`direct`], as do the functions whose
//! names end in `_directly`.
//!
//! A child that changes its user never shares memory: see [`super::spawn_contained`]. All signals
//! are blocked until the last step of [`prepare`], so no handler of the parent runs in the child.

use std::cell::Cell;
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, BorrowedFd, RawFd};

use super::image::{FAILED_CODE, FileRole, Image, SHELL, SpawnStep, StartError};
use crate::limits::{self, Resource};
use crate::procfs::ProcessMark;
use crate::{direct, null_terminated};

/// All memory that a child reads or writes, allocated before it is created.
#[derive(Debug)]
pub(super) struct ChildPlan {
    pub(super) image: Image,
    /// The argv for a script without a `#!` line: [`SHELL`], and then the arguments. Any other
    /// program gets it without the first element.
    shell_argv: Vec<Cell<*const c_char>>,
    envp: Vec<Cell<*const c_char>>,
    input: RawFd,
    output: RawFd,
    report: RawFd,
    label: Option<u32>,
    pub(super) stack: Box<[MaybeUninit<StackLine>]>,
}

/// The descriptors that a child keeps of those that it inherits.
pub(super) struct ChildFds<'a> {
    /// Becomes its standard input.
    pub(super) input: BorrowedFd<'a>,
    /// Becomes its standard output and error.
    pub(super) output: BorrowedFd<'a>,
    /// The pipe into which it writes a [`StartError`].
    pub(super) report: BorrowedFd<'a>,
}

impl ChildPlan {
    /// With a `label`, a number that stands for its run, the child sets a [`ProcessMark`] by which
    /// its descendants can be found.
    pub(super) fn new(image: Image, fds: ChildFds<'_>, label: Option<u32>) -> Self {
        let input = fds.input.as_raw_fd();
        let output = fds.output.as_raw_fd();
        let report = fds.report.as_raw_fd();
        // The child replaces its standard descriptors first, so these descriptors must have other
        // numbers. The Rust runtime makes sure that 0, 1 and 2 are open at the start of a process.
        assert!(input > 2 && output > 2 && report > 2, "a standard descriptor was closed");
        let mut shell_argv = Vec::with_capacity(image.words.len() + 2);
        shell_argv.push(Cell::new(SHELL.as_ptr()));
        for pointer in null_terminated(&image.words) {
            shell_argv.push(Cell::new(pointer));
        }
        Self {
            shell_argv,
            envp: null_terminated(&image.env).into_iter().map(Cell::new).collect(),
            image,
            input,
            output,
            report,
            label,
            stack: Box::new_uninit_slice(STACK_BYTES / size_of::<StackLine>()),
        }
    }
}

/// The stack of a child until its execve(2). Only one page, because a thousand children may start
/// at once. It has no guard page: the child does not recurse, and a test checks that it leaves a
/// quarter unused, even in a debug build.
pub(super) const STACK_BYTES: usize = 4 * 1024;

/// The stack pointer must be a multiple of this size.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(C, align(16))]
pub(super) struct StackLine(pub(super) [u8; 16]);

/// The descriptor of the report in the child. One call can then close all higher descriptors.
const REPORT_FD: RawFd = 3;
/// The socket of [`Image::new_file`] takes the place of standard error until it has been used.
const FILE_SOCKET_FD: RawFd = libc::STDERR_FILENO;
pub(super) const REPORT_BYTES: usize = 8;

/// The code of the child. It allocates no memory, takes no lock, does not call the C library, does
/// not panic and never returns.
pub(super) extern "C" fn child(plan: *mut c_void) -> c_int {
    // SAFETY: `super::start` and `super::start_in` pass a pointer to a plan, which is valid for as
    // long as this process uses it.
    let plan = unsafe { &*plan.cast::<ChildPlan>() };
    let mut report = plan.report;
    let error = match prepare(plan, &mut report) {
        Err(error) => error,
        Ok(()) => StartError { step: SpawnStep::Exec, errno: execute(plan) },
    };
    let bytes = encode_report(error);
    // SAFETY: reads `bytes.len()` bytes from `bytes`. If the write fails, the exit code still
    // reports the error.
    let _ = unsafe {
        call_with_int(libc::SYS_write, report, bytes.as_ptr().expose_provenance(), bytes.len())
    };
    loop {
        // SAFETY: all arguments are numbers. It ends the child and never returns.
        let _ = unsafe { call_with_int(libc::SYS_exit_group, FAILED_CODE, 0, 0) };
    }
}

/// A system call whose first argument is an `int`, such as a descriptor.
///
/// # Safety
/// That of [`direct::call`].
unsafe fn call_with_int(
    call: libc::c_long,
    first: c_int,
    second: usize,
    third: usize,
) -> Result<usize, i32> {
    // SAFETY: the caller guarantees what the call needs.
    unsafe { direct::call(call, [first as usize, second, third, 0, 0]) }
}

/// All steps before execve(2). Keeps the current descriptor of the report in `report`.
fn prepare(plan: &ChildPlan, report: &mut RawFd) -> Result<(), StartError> {
    let image = &plan.image;
    // SAFETY: the call has no arguments.
    let session = unsafe { direct::call(libc::SYS_setsid, [0; 5]) };
    // The ID of a new session is the PID of its leader.
    let pid = in_step(SpawnStep::Session, session)?;
    if let Some(label) = plan.label {
        // Best effort: most descendants can be found without the mark.
        let _ = limits::mark_directly(ProcessMark::new(label, pid as u32));
    }
    in_step(SpawnStep::Descriptors, set_descriptors(plan, report))?;
    // SAFETY: the argument is a number, and the call never fails.
    let _ = unsafe { direct::call(libc::SYS_umask, [image.umask as usize, 0, 0, 0, 0]) };
    in_step(SpawnStep::Limits, set_limits(image))?;
    if let Some(user) = &image.user {
        in_step(SpawnStep::User, user.assume())?;
    }
    if let Some(file) = &image.new_file {
        match &file.role {
            FileRole::Create(paths, mode) => create_file(paths, *mode),
            FileRole::Await(at, variable) => await_file(plan.envp.get(*at), variable),
        }
        in_step(SpawnStep::Descriptors, duplicate(libc::STDOUT_FILENO, FILE_SOCKET_FD, 0))?;
    }
    if image.discarded.stdout {
        in_step(SpawnStep::Descriptors, discard(libc::STDOUT_FILENO))?;
    }
    if image.discarded.stderr {
        in_step(SpawnStep::Descriptors, discard(libc::STDERR_FILENO))?;
    }
    in_step(SpawnStep::Directory, change_directory(plan))?;
    // The signals have no step of their own.
    in_step(SpawnStep::Exec, image.signals.set_defaults())
}

/// Adds the step to the errno in `result`.
fn in_step<T>(step: SpawnStep, result: Result<T, i32>) -> Result<T, StartError> {
    result.map_err(|errno| StartError { step, errno })
}

/// Sets the standard descriptors, moves the report to [`REPORT_FD`], and closes all others.
fn set_descriptors(plan: &ChildPlan, report: &mut RawFd) -> Result<(), i32> {
    duplicate(plan.input, libc::STDIN_FILENO, 0)?;
    duplicate(plan.output, libc::STDOUT_FILENO, 0)?;
    match &plan.image.new_file {
        Some(file) => duplicate(file.socket, FILE_SOCKET_FD, 0)?,
        None => duplicate(plan.output, libc::STDERR_FILENO, 0)?,
    }
    if *report != REPORT_FD {
        duplicate(*report, REPORT_FD, libc::O_CLOEXEC)?;
        *report = REPORT_FD;
    }
    close_above(REPORT_FD);
    Ok(())
}

fn duplicate(from: RawFd, to: RawFd, flags: c_int) -> Result<(), i32> {
    // SAFETY: all arguments are numbers. The child has its own table of descriptors, and never
    // returns to the owner of `to`.
    unsafe { call_with_int(libc::SYS_dup3, from, to as usize, flags as usize) }?;
    Ok(())
}

/// Replaces `stream` by `/dev/null`, which gets the lowest free descriptor. The limits of the child
/// may allow no further one.
fn discard(stream: RawFd) -> Result<(), i32> {
    // SAFETY: the argument is a number. The child has its own table of descriptors.
    unsafe { call_with_int(libc::SYS_close, stream, 0, 0) }?;
    let path = c"/dev/null".as_ptr().expose_provenance();
    // SAFETY: reads a string that ends in a NUL.
    unsafe { call_with_int(libc::SYS_openat, libc::AT_FDCWD, path, libc::O_WRONLY as usize) }?;
    Ok(())
}

/// Creates [`Image::new_file`] with the rights of the child's user. The program is meant to inherit
/// it, as the next descriptor after [`REPORT_FD`], and to report a failure if that is closed. The
/// launcher uses this for the process that copies a job's output to a file, not for the job.
fn create_file([first, second]: &[CString; 2], mode: u32) {
    let is_taken = open_new(first, mode) == Err(libc::EEXIST);
    if is_taken {
        let _ = open_new(second, mode);
    }
    let byte = [u8::from(is_taken)];
    // The other child may have stopped waiting.
    let flags = libc::MSG_NOSIGNAL as usize;
    let args = [FILE_SOCKET_FD as usize, byte.as_ptr().expose_provenance(), byte.len(), flags, 0];
    // SAFETY: reads one byte from `byte`. Without an address, the sixth argument is not used.
    let _ = unsafe { direct::call(libc::SYS_sendto, args) };
}

/// Creates a file, unless anything is at `path`, even a link.
fn open_new(path: &CStr, mode: u32) -> Result<usize, i32> {
    let flags = (libc::O_WRONLY | libc::O_CREAT | libc::O_EXCL) as usize;
    let args =
        [libc::AT_FDCWD as usize, path.as_ptr().expose_provenance(), flags, mode as usize, 0];
    // SAFETY: reads a string that ends with NUL.
    unsafe { direct::call(libc::SYS_openat, args) }
}

/// Waits for [`create_file`] in another child. If that took its second path, sets `variable`.
fn await_file(place: Option<&Cell<*const c_char>>, variable: &CStr) {
    let mut is_taken = [0_u8];
    let address = is_taken.as_mut_ptr().expose_provenance();
    // SAFETY: writes at most one byte to `is_taken`.
    let _ = unsafe { call_with_int(libc::SYS_read, FILE_SOCKET_FD, address, is_taken.len()) };
    if is_taken == [1]
        && let Some(place) = place
        && !place.get().is_null()
    {
        place.set(variable.as_ptr());
    }
}

fn set_limits(image: &Image) -> Result<(), i32> {
    limits::set_directly(Resource::Descriptors, image.descriptors)?;
    for &(resource, value) in &image.limits {
        limits::lower_directly(resource, value)?;
    }
    if let Some(nice) = image.nice {
        let args = [libc::PRIO_PROCESS as usize, 0, usize::from(nice), 0, 0];
        // SAFETY: all arguments are numbers.
        unsafe { direct::call(libc::SYS_setpriority, args) }?;
    }
    Ok(())
}

/// Closes all descriptors above `last`, in a child that no longer uses them.
pub(crate) fn close_above(last: RawFd) {
    let first = last + 1;
    let highest = libc::c_uint::MAX as usize;
    // SAFETY: all arguments are numbers; no descriptor above is used any more.
    if unsafe { call_with_int(libc::SYS_close_range, first, highest, 0) }.is_ok() {
        return;
    }
    // The call fails on Linux before 5.9, or with a seccomp filter that does not know it.
    let limit = match limits::get_directly(Resource::Descriptors) {
        Ok(limit) => limit.soft,
        Err(_) => limits::DESCRIPTORS_MAX,
    };
    for fd in first..RawFd::try_from(limit).unwrap_or(RawFd::MAX) {
        // SAFETY: as above. Closing a descriptor that is not open is harmless.
        let _ = unsafe { call_with_int(libc::SYS_close, fd, 0, 0) };
    }
}

fn change_directory(plan: &ChildPlan) -> Result<(), i32> {
    let Err(errno) = chdir(&plan.image.directory) else { return Ok(()) };
    if plan.image.falls_back_to_root { chdir(c"/") } else { Err(errno) }
}

fn chdir(directory: &CStr) -> Result<(), i32> {
    let args = [directory.as_ptr().expose_provenance(), 0, 0, 0, 0];
    // SAFETY: reads a string that ends with NUL.
    unsafe { direct::call(libc::SYS_chdir, args) }?;
    Ok(())
}

/// Tries the paths in order. Returns the most helpful errno if none of them can be executed.
fn execute(plan: &ChildPlan) -> i32 {
    let Some((_shell, argv)) = plan.shell_argv.split_first() else { return libc::EINVAL };
    let Some(program_name) = argv.first() else { return libc::EINVAL };
    let mut result = libc::ENOENT;
    for path in &plan.image.paths {
        // SAFETY: `ChildPlan::new` has built both arrays from the strings in the plan.
        match unsafe { execve(path, argv, &plan.envp) } {
            // The program is not in this directory: try the next path.
            libc::ENOENT | libc::ENOTDIR => {}
            // Not permitted: report that unless a later path works.
            libc::EACCES => result = libc::EACCES,
            libc::ENOEXEC if !is_elf(path) => {
                // The shell gets the path of the script instead of its name.
                program_name.set(path.as_ptr());
                // SAFETY: as above; `path` is in the plan, too.
                return unsafe { execve(SHELL, &plan.shell_argv, &plan.envp) };
            }
            errno => return errno,
        }
    }
    result
}

/// Calls execve(2), and returns its errno.
///
/// # Safety
/// `argv` and `envp` have pointers to C strings, followed by a null pointer.
unsafe fn execve(path: &CStr, argv: &[Cell<*const c_char>], envp: &[Cell<*const c_char>]) -> i32 {
    let args = [
        path.as_ptr().expose_provenance(),
        argv.as_ptr().expose_provenance(),
        envp.as_ptr().expose_provenance(),
        0,
        0,
    ];
    // SAFETY: the path ends with NUL, a `Cell` has the layout of its content, and the caller
    // guarantees the rest.
    match unsafe { direct::call(libc::SYS_execve, args) } {
        Err(errno) => errno,
        // execve(2) returns only if it fails.
        Ok(_) => libc::EIO,
    }
}

/// Whether the file begins like an ELF program. If the kernel has refused it, as one for another
/// processor, it must not be taken for a script.
fn is_elf(path: &CStr) -> bool {
    const ELF_MAGIC: [u8; 4] = *b"\x7fELF";
    let path_address = path.as_ptr().expose_provenance();
    let flags = (libc::O_RDONLY | libc::O_CLOEXEC) as usize;
    // SAFETY: reads a string that ends with NUL.
    let opened = unsafe { call_with_int(libc::SYS_openat, libc::AT_FDCWD, path_address, flags) };
    // The descriptor is closed by the execve(2) or the exit that follows.
    let Ok(fd) = opened else { return false };
    let mut magic = [0_u8; ELF_MAGIC.len()];
    let magic_address = magic.as_mut_ptr().expose_provenance();
    // SAFETY: the kernel writes at most `magic.len()` bytes to `magic`.
    let _ = unsafe { call_with_int(libc::SYS_read, fd as c_int, magic_address, magic.len()) };
    magic == ELF_MAGIC
}

/// All steps in the order of their declaration, which a test checks: a report has the index.
pub(super) const STEPS: [SpawnStep; 8] = [
    SpawnStep::Pipe,
    SpawnStep::Fork,
    SpawnStep::Session,
    SpawnStep::Descriptors,
    SpawnStep::Limits,
    SpawnStep::User,
    SpawnStep::Directory,
    SpawnStep::Exec,
];

/// The step in the first byte, and the errno in the last four.
pub(super) fn encode_report(error: StartError) -> [u8; REPORT_BYTES] {
    let [a, b, c, d] = error.errno.to_ne_bytes();
    [error.step as u8, 0, 0, 0, a, b, c, d]
}

pub(super) fn decode_report(bytes: [u8; REPORT_BYTES]) -> StartError {
    let [step, _, _, _, a, b, c, d] = bytes;
    let step = STEPS.get(usize::from(step)).copied().unwrap_or(SpawnStep::Exec);
    StartError { step, errno: i32::from_ne_bytes([a, b, c, d]) }
}
