//! The code that a child runs between clone(2) and execve(2), and the memory that it uses.
//!
//! The child may share the memory of its parent, which continues meanwhile. Therefore, it has its
//! own stack, writes only there and into its own plan, reads nothing that its parent may change,
//! and makes its system calls without the C library ([`direct`]).

use std::cell::Cell;
use std::ffi::{CStr, CString, OsStr, c_char, c_int, c_void};
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, BorrowedFd, RawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use super::image::{FAILED_CODE, Image, OrRoot, SHELL, SpawnStep, StartError};
use crate::direct;
use crate::limits::{self, Resource};
use crate::procfs::ProcessMark;

/// All memory that a child reads or writes, allocated before it is created.
#[derive(Debug)]
pub(super) struct ChildPlan {
    pub(super) image: Image,
    /// [`SHELL`], which only a script without a `#!` line needs, and then the arguments.
    words: Vec<Cell<*const c_char>>,
    env: Vec<*const c_char>,
    paths: Vec<*const c_char>,
    /// The working directory, and then each directory above it.
    ancestors: Vec<CString>,
    input: RawFd,
    output: RawFd,
    report: RawFd,
    pub(super) label: Option<u32>,
    pub(super) stack: Box<[MaybeUninit<StackLine>]>,
}

impl ChildPlan {
    /// A plan with these descriptors for input, output and the report.
    pub(super) fn new(image: Image, descriptors: [BorrowedFd<'_>; 3]) -> Self {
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
pub(super) const STACK_BYTES: usize = 4 * 1024;

/// The stack pointer must be a multiple of this size.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(C, align(16))]
pub(super) struct StackLine(pub(super) [u8; 16]);

/// Pointers to `texts`, followed by a null pointer.
fn pointers(texts: &[CString]) -> Vec<*const c_char> {
    texts.iter().map(|text| text.as_ptr()).chain([std::ptr::null()]).collect()
}

/// The descriptor of the report in the child. One call can then close all higher descriptors.
const REPORT_FD: RawFd = 3;
pub(super) const REPORT_BYTES: usize = 8;

/// The code of the child. It allocates no memory, takes no lock, does not call the C library, does
/// not panic and never returns.
pub(super) extern "C" fn child(plan: *mut c_void) -> c_int {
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
    if let Some((path, mode)) = &image.new_file {
        let flags = (libc::O_WRONLY | libc::O_CREAT | libc::O_EXCL) as usize;
        let path = path.as_ptr().expose_provenance();
        let args = [libc::AT_FDCWD as usize, path, flags, *mode as usize, 0];
        // SAFETY: reads a text that ends with NUL.
        let _ = unsafe { direct::call(libc::SYS_openat, args) };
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
pub(crate) fn close_above(last: RawFd) {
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

pub(super) fn encode_report(error: StartError) -> [u8; REPORT_BYTES] {
    let [a, b, c, d] = error.errno.to_ne_bytes();
    [error.step as u8, 0, 0, 0, a, b, c, d]
}

pub(super) fn decode_report(bytes: [u8; REPORT_BYTES]) -> StartError {
    let [step, _, _, _, a, b, c, d] = bytes;
    let step = STEPS.get(usize::from(step)).copied().unwrap_or(SpawnStep::Exec);
    StartError { step, errno: i32::from_ne_bytes([a, b, c, d]) }
}
