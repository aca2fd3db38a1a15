//! Processes: reaping children, sending signals, and reading /proc.

use std::ffi::{CStr, CString, OsStr};
use std::io::{self, Read};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;

use bellwether_base::exec::order::ExitStatus;
use rustix::io::{Errno, FdFlags};
use rustix::process::{self as calls, DumpableBehavior, PidfdFlags};

use bellwether_base::ident::BootId;

use super::clock::UNKNOWN_BOOT;
use super::signal::FatalSignal;
use super::{check, invalid, null_terminated, retry};

/// The number of a process. It is always positive, so kill(2) never takes it for a process group or
/// for all processes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Pid(pub(super) calls::Pid);

impl Pid {
    /// The process with that number; `None` for 0 and for numbers that the kernel never uses.
    pub fn new(pid: u32) -> Option<Self> {
        let raw = i32::try_from(pid).ok()?;
        calls::Pid::from_raw(raw).map(Self)
    }

    /// The process or thread that has the directory `name` in /proc.
    pub(super) fn parse(name: &OsStr) -> Option<Self> {
        let number = name.to_str()?.parse().ok()?;
        Self::new(number)
    }

    /// This process.
    pub fn own() -> Self {
        Self(calls::getpid())
    }

    /// The number.
    pub fn get(self) -> u32 {
        self.raw().unsigned_abs()
    }

    pub(super) fn raw(self) -> libc::pid_t {
        self.0.as_raw_pid()
    }
}

/// How a process ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProcessEnd {
    /// It exited with this code.
    Code(i32),
    /// This signal ended it.
    Signal(i32),
}

impl ProcessEnd {
    /// What the status of wait(2) says about a process that has ended.
    fn of_status(status: i32) -> Self {
        if libc::WIFSIGNALED(status) {
            Self::Signal(libc::WTERMSIG(status))
        } else {
            Self::Code(libc::WEXITSTATUS(status))
        }
    }
}

/// A child that has ended, and the resources that it and its reaped children used.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Reaped {
    /// How it ended.
    pub ended: ProcessEnd,
    /// Processor time, user and system, in milliseconds.
    pub cpu_ms: u64,
    /// The largest resident set of one process, in bytes. A child that shares the memory of this
    /// process until its execve(2) reports at least the resident set of this process.
    pub max_rss_bytes: u64,
}

/// Longest line of /proc/PID/stat: about 50 numbers of up to 20 digits, and a name.
const STAT_MAX_BYTES: usize = 2_048;

/// A line of /proc/PID/stat, proc_pid_stat(5).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stat {
    /// Whether all its threads have ended, and it was not reaped.
    pub is_zombie: bool,
    /// Its parent.
    pub parent: u32,
    /// Its process group.
    pub group: u32,
    /// Its session.
    pub session: u32,
    /// When it started, in clock ticks since the boot.
    pub start_ticks: u64,
    /// Its resident set, in bytes.
    pub resident_bytes: u64,
}

/// A child that has ended and was not reaped; until then no other process gets its number.
///
/// # Errors
/// Those of waitid(2), except for having no child.
pub fn next_ended() -> io::Result<Option<Pid>> {
    // SAFETY: a siginfo_t contains only numbers, so all-zero bytes are a valid value.
    let mut info: libc::siginfo_t = unsafe { std::mem::zeroed() };
    let flags = libc::WEXITED | libc::WNOHANG | libc::WNOWAIT;
    let result = retry(|| {
        // SAFETY: the kernel writes one siginfo_t into `info`.
        check(unsafe { libc::waitid(libc::P_ALL, 0, &raw mut info, flags) })
    });
    match result {
        Ok(_) => {
            // SAFETY: waitid(2) has either filled in the fields for SIGCHLD or left them zero.
            let pid = unsafe { info.si_pid() };
            Ok(u32::try_from(pid).ok().and_then(Pid::new))
        }
        Err(error) if error.raw_os_error() == Some(libc::ECHILD) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Reaps the child `pid` if it has ended; does not wait.
///
/// # Errors
/// Those of wait4(2): `ECHILD` when it is no child of this process.
pub fn reap(pid: Pid) -> io::Result<Option<Reaped>> {
    let mut status = 0;
    // SAFETY: a rusage contains only numbers, so all-zero bytes are a valid value.
    let mut usage: libc::rusage = unsafe { std::mem::zeroed() };
    let reaped_pid = retry(|| {
        // SAFETY: the kernel writes one number into `status` and one rusage into `usage`.
        check(unsafe { libc::wait4(pid.raw(), &raw mut status, libc::WNOHANG, &raw mut usage) })
    })?;
    if reaped_pid == 0 {
        return Ok(None);
    }
    Ok(Some(Reaped {
        ended: ProcessEnd::of_status(status),
        cpu_ms: milliseconds(usage.ru_utime) + milliseconds(usage.ru_stime),
        max_rss_bytes: u64::try_from(usage.ru_maxrss).unwrap_or(0).saturating_mul(1_024),
    }))
}

/// Sends the signal to the process group of the child `leader`, or to the child alone if it has not
/// created its group yet. The caller must not have reaped the leader unless the group has other
/// processes: otherwise, the number could belong to another group. Returns whether a process
/// received the signal.
///
/// # Errors
/// Those of kill(2).
pub fn signal_group(leader: Pid, signal: FatalSignal) -> io::Result<bool> {
    assert!(leader.get() > 1, "kill(-1) would reach every process");
    send(signal, |number| match calls::kill_process_group(leader.0, number) {
        Err(Errno::SRCH) => calls::kill_process(leader.0, number),
        result => result,
    })
}

/// Sends the signal to the process `pid` if that has started at `start_ticks`, and so never to a
/// later process with the same number. Returns whether the process received the signal.
///
/// # Errors
/// Those of pidfd_send_signal(2) and [`stat`].
pub fn signal_process(pid: Pid, start_ticks: u64, signal: FatalSignal) -> io::Result<bool> {
    // The handle is opened first, so that it refers to the process whose start time is checked.
    let handle = PidFd::open(pid);
    if stat(pid)?.is_none_or(|stat| stat.start_ticks != start_ticks) {
        return Ok(false);
    }
    match handle {
        Ok(Some(handle)) => handle.signal(signal),
        Ok(None) => Ok(false),
        // Some containers forbid pidfd_open(2).
        Err(_) => send(signal, |number| calls::kill_process(pid.0, number)),
    }
}

/// The session of this process; 0 if its leader is outside of this PID namespace.
pub fn own_session() -> u32 {
    // SAFETY: the argument is a number, and the call never fails for this process.
    unsafe { libc::getsid(0) }.unsigned_abs()
}

/// Sends SIGHUP to a process.
///
/// # Errors
/// Those of kill(2).
pub fn hang_up(pid: Pid) -> io::Result<()> {
    Ok(calls::kill_process(pid.0, calls::Signal::HUP)?)
}

/// Sends the signal with `kill`, and returns whether a process received it. SIGCONT follows
/// SIGTERM, as in systemd, so that a stopped process can handle it.
fn send(
    signal: FatalSignal,
    kill: impl Fn(calls::Signal) -> Result<(), Errno>,
) -> io::Result<bool> {
    match kill(signal.number()) {
        Ok(()) if signal == FatalSignal::Terminate => {
            let _ = kill(calls::Signal::CONT);
            Ok(true)
        }
        Ok(()) => Ok(true),
        Err(Errno::SRCH) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Whether the group of `leader` has a process, even one that has ended and was not reaped.
pub fn group_exists(leader: Pid) -> bool {
    matches!(calls::test_kill_process_group(leader.0), Ok(()) | Err(Errno::PERM))
}

/// Whether the group of `leader` has processes, and this process may signal none of them. /proc may
/// hide such processes: see `hidepid` in proc(5).
pub fn is_group_foreign(leader: Pid) -> bool {
    calls::test_kill_process_group(leader.0) == Err(Errno::PERM)
}

/// The line of `pid` in /proc; `None` if there is no such process.
///
/// # Errors
/// When /proc cannot be read or has another format.
pub fn stat(pid: Pid) -> io::Result<Option<Stat>> {
    let mut line = [0; STAT_MAX_BYTES];
    match read_stat_line(pid, &mut line) {
        Ok(length) => read_stat(&line[..length]),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        // The process ended while its file was open.
        Err(error) if error.raw_os_error() == Some(libc::ESRCH) => Ok(None),
        Err(error) => Err(error),
    }
}

fn read_stat_line(pid: Pid, line: &mut [u8]) -> io::Result<usize> {
    let mut file = std::fs::File::open(format!("/proc/{}/stat", pid.get()))?;
    // Use a single read(2), because the kernel generates the line again for each call.
    retry(|| file.read(line))
}

/// The resident set of the process `pid` whose [`stat`] is `process`, in bytes. When its first
/// thread has ended, only the other threads report it.
pub fn resident(pid: Pid, process: &Stat) -> u64 {
    if process.resident_bytes > 0 {
        return process.resident_bytes;
    }
    let Ok(threads) = std::fs::read_dir(format!("/proc/{}/task", pid.get())) else { return 0 };
    for entry in threads.flatten() {
        if let Some(id) = Pid::parse(&entry.file_name())
            && let Ok(Some(thread)) = stat(id)
            && thread.resident_bytes > 0
        {
            return thread.resident_bytes;
        }
    }
    0
}

/// Whether the process with that number, start time and boot is running. If one of the two boots is
/// unknown, the number and the start time decide. If /proc hides the process, the number does.
///
/// # Errors
/// Those of [`stat`] and [`super::clock::boot_id`].
pub fn is_alive(pid: u32, start_ticks: u64, boot: BootId) -> io::Result<bool> {
    Ok(liveness(pid, start_ticks, boot)? == Liveness::Alive)
}

/// Whether there is a process with that number, start time and boot: like [`is_alive`], but also
/// true if it has ended and was not reaped.
///
/// # Errors
/// Those of [`is_alive`].
pub fn exists(pid: u32, start_ticks: u64, boot: BootId) -> io::Result<bool> {
    Ok(liveness(pid, start_ticks, boot)? != Liveness::Gone)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Liveness {
    Alive,
    /// It has ended, and was not reaped.
    Zombie,
    Gone,
}

fn liveness(pid: u32, start_ticks: u64, boot: BootId) -> io::Result<Liveness> {
    let current = super::clock::boot_id()?;
    if boot != current && boot != UNKNOWN_BOOT && current != UNKNOWN_BOOT {
        return Ok(Liveness::Gone);
    }
    let Some(pid) = Pid::new(pid) else { return Ok(Liveness::Gone) };
    let Some(stat) = stat(pid)? else {
        // /proc may hide the processes of other users: see `hidepid` in proc(5). It does so for the
        // agent of the package.
        let is_hidden = calls::test_kill_process(pid.0) == Err(Errno::PERM);
        return Ok(if is_hidden { Liveness::Alive } else { Liveness::Gone });
    };
    if stat.start_ticks != start_ticks {
        Ok(Liveness::Gone)
    } else if stat.is_zombie {
        Ok(Liveness::Zombie)
    } else {
        Ok(Liveness::Alive)
    }
}

/// The resident memory of this process, in bytes.
///
/// # Errors
/// When /proc cannot be read or has another format.
pub fn resident_bytes() -> io::Result<u64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let kib = resident_kib(&status).ok_or(io::ErrorKind::InvalidData)?;
    Ok(kib * 1_024)
}

/// The largest resident set that this process has had, in KiB.
pub fn peak_resident_kib() -> u32 {
    // SAFETY: a rusage contains only numbers, so all-zero bytes are a valid value.
    let mut usage: libc::rusage = unsafe { std::mem::zeroed() };
    // SAFETY: the kernel writes one rusage into `usage`. With these arguments, it never fails.
    unsafe { libc::getrusage(libc::RUSAGE_THREAD, &raw mut usage) };
    u32::try_from(usage.ru_maxrss).unwrap_or(u32::MAX)
}

fn resident_kib(status: &str) -> Option<u64> {
    let value = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    value.trim().strip_suffix(" kB")?.parse().ok()
}

/// How many file descriptors this process has open.
///
/// # Errors
/// When /proc cannot be read.
pub fn open_files() -> io::Result<u64> {
    let count = std::fs::read_dir("/proc/self/fd")?.count() as u64;
    // One of them is the directory itself.
    Ok(count.saturating_sub(1))
}

/// The effective user of a process.
///
/// # Errors
/// If there is no such process.
pub fn owner(pid: Pid) -> io::Result<u32> {
    Ok(std::fs::metadata(format!("/proc/{}", pid.get()))?.uid())
}

/// The `struct pidfd_info` of linux/pidfd.h, in its first version.
#[repr(C)]
struct PidFdInfo {
    /// What is asked for, and then what is known.
    mask: u64,
    /// Identifiers that nobody here needs.
    ids: [u32; 13],
    status: i32,
}

const PIDFD_INFO_EXIT: u64 = 1 << 3;
/// `_IOWR(0xFF, 11, struct pidfd_info)`.
const PIDFD_GET_INFO: u32 = (3 << 30) | ((size_of::<PidFdInfo>() as u32) << 16) | (0xFF << 8) | 11;

/// A handle to a process. It refers to the same process even if the kernel reuses the number. Its
/// descriptor is readable when the process has ended.
#[derive(Debug)]
pub struct PidFd {
    fd: OwnedFd,
}

impl PidFd {
    /// A handle to the process that has the number `pid`; `None` if there is none. To be sure of
    /// the process, compare its start time *after* this call.
    ///
    /// # Errors
    /// Those of pidfd_open(2); `Unsupported` before Linux 5.3.
    pub fn open(pid: Pid) -> io::Result<Option<Self>> {
        match calls::pidfd_open(pid.0, PidfdFlags::empty()) {
            Ok(fd) => Ok(Some(Self { fd })),
            Err(Errno::SRCH) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// How the process has ended, whoever its parent was; `None` until the parent has reaped it.
    /// The descriptor then reports the end of file. Only a handle that was opened before that can
    /// tell.
    ///
    /// # Errors
    /// Those of ioctl(2): kernels before Linux 6.15 can't tell.
    pub fn end(&self) -> io::Result<Option<ProcessEnd>> {
        let mut info = PidFdInfo { mask: PIDFD_INFO_EXIT, ids: [0; 13], status: 0 };
        let fd = self.fd.as_raw_fd();
        // SAFETY: the number of the request contains the size of `info`, which the kernel writes.
        check(unsafe { libc::ioctl(fd, PIDFD_GET_INFO as _, &raw mut info) })?;
        if info.mask & PIDFD_INFO_EXIT == 0 {
            return Ok(None);
        }
        Ok(Some(ProcessEnd::of_status(info.status)))
    }

    /// Sends the signal; returns `false` if the process has ended.
    ///
    /// # Errors
    /// Those of pidfd_send_signal(2).
    pub fn signal(&self, signal: FatalSignal) -> io::Result<bool> {
        send(signal, |number| calls::pidfd_send_signal(&self.fd, number))
    }
}

impl AsFd for PidFd {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}

/// Sets the name of this process for ps(1) and pkill(1), at most 15 bytes.
///
/// # Errors
/// Those of prctl(2).
pub fn set_name(name: &CStr) -> io::Result<()> {
    Ok(rustix::thread::set_name(name)?)
}

/// Makes this process the parent of descendants whose own parent has ended, so that it can reap
/// them (`PR_SET_CHILD_SUBREAPER`).
///
/// # Errors
/// Those of prctl(2).
pub fn become_subreaper() -> io::Result<()> {
    Ok(calls::set_child_subreaper(Some(calls::getpid()))?)
}

/// Forbids other processes of this user to read the memory of this one, and the kernel to write it
/// into a core file.
///
/// # Errors
/// Those of prctl(2).
pub fn forbid_dumps() -> io::Result<()> {
    Ok(calls::set_dumpable_behavior(DumpableBehavior::NotDumpable)?)
}

/// Executes another program in this process. Returns only if that fails. The new program gets the
/// environment, the blocked signals, and the descriptors that are [set](set_inherited)
/// to be inherited. Children stay its children.
pub fn execute(program: &CStr, words: &[CString]) -> io::Error {
    let argv = null_terminated(words);
    // SAFETY: all strings end with NUL, and `argv` with a null pointer. They outlive the call.
    unsafe { libc::execv(program.as_ptr(), argv.as_ptr()) };
    io::Error::last_os_error()
}

/// Decides whether the next program in this process gets the descriptor.
///
/// # Errors
/// Those of fcntl(2).
pub fn set_inherited(fd: BorrowedFd<'_>, is_inherited: bool) -> io::Result<()> {
    let flags = if is_inherited { FdFlags::empty() } else { FdFlags::CLOEXEC };
    Ok(rustix::io::fcntl_setfd(fd, flags)?)
}

/// The number of a descriptor, for the next program in this process.
pub fn number(fd: &impl AsFd) -> u32 {
    fd.as_fd().as_raw_fd().unsigned_abs()
}

/// Takes over a descriptor that the program before this one has left open in this process. The next
/// program does not get it. Each number may be taken only once, and only if this program has not
/// opened it.
///
/// # Errors
/// If it is not open, or is a standard descriptor.
pub fn inherited(number: u32) -> io::Result<OwnedFd> {
    let fd = match i32::try_from(number) {
        Ok(fd) if fd > libc::STDERR_FILENO => fd,
        _ => return Err(invalid("not an inherited descriptor")),
    };
    // SAFETY: all arguments are numbers.
    check(unsafe { libc::fcntl(fd, libc::F_SETFD, libc::FD_CLOEXEC) })?;
    // SAFETY: fcntl(2) has shown that it is open. The caller must ensure that nothing else in this
    // program owns it.
    Ok(unsafe { OwnedFd::from_raw_fd(fd) })
}

/// The argument of sched_setattr(2), in its first version.
#[repr(C)]
struct SchedAttr {
    size: u32,
    policy: u32,
    flags: u64,
    nice: i32,
    priority: u32,
    runtime_ns: u64,
    deadline_ns: u64,
    period_ns: u64,
}

/// The shortest time slice of the kernel.
const SLICE_NS: u64 = 100_000;
/// SCHED_FLAG_RESET_ON_FORK of linux/sched.h.
const RESET_ON_FORK: u64 = 1;

/// Asks for short time slices for the calling thread, so that it runs again soon after each wait
/// even if the machine is busy. Its share of the processor stays the same. New threads and children
/// get normal time slices. Does nothing if the process has a niceness below 0: children could not
/// inherit that, because the kernel resets the niceness together with the slices.
///
/// # Errors
/// Those of sched_getattr(2) and sched_setattr(2). The caller may ignore them. Kernels before 6.12
/// accept the request without effect.
pub fn ask_for_short_slices() -> io::Result<()> {
    const SIZE: u32 = size_of::<SchedAttr>() as u32;
    // SAFETY: a SchedAttr contains only numbers, so all-zero bytes are a valid value.
    let mut attr: SchedAttr = unsafe { std::mem::zeroed() };
    // SAFETY: the kernel writes at most `SIZE` bytes, which is the size of `attr`.
    let got = unsafe { libc::syscall(libc::SYS_sched_getattr, 0, &raw mut attr, SIZE, 0) };
    if got != 0 {
        return Err(io::Error::last_os_error());
    }
    if attr.policy != libc::SCHED_OTHER.cast_unsigned() || attr.nice < 0 {
        // The administrator has decided how soon this process and its children run.
        return Ok(());
    }
    attr = SchedAttr { size: SIZE, flags: RESET_ON_FORK, runtime_ns: SLICE_NS, ..attr };
    // SAFETY: the kernel reads `SIZE` bytes from `attr`.
    let set = unsafe { libc::syscall(libc::SYS_sched_setattr, 0, &raw const attr, 0) };
    if set == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

fn read_stat(text: &[u8]) -> io::Result<Option<Stat>> {
    // Linux shows a process that is being reaped with the parent 0, and -1 as group and session.
    if let Some(fields) = stat_fields(text)
        && fields.skip(1).take(3).eq(["0", "-1", "-1"])
    {
        return Ok(None);
    }
    match parse_stat(text) {
        Some(stat) => Ok(Some(stat)),
        None => Err(io::Error::new(io::ErrorKind::InvalidData, "not a line of /proc/PID/stat")),
    }
}

/// The fields after the name of the program.
fn stat_fields(text: &[u8]) -> Option<std::str::SplitAsciiWhitespace<'_>> {
    // The name is in brackets and may itself contain brackets and spaces, so the last closing
    // bracket ends it.
    let end = text.iter().rposition(|&byte| byte == b')')?;
    let rest = std::str::from_utf8(text.get(end + 1..)?).ok()?;
    Some(rest.split_ascii_whitespace())
}

fn parse_stat(text: &[u8]) -> Option<Stat> {
    let mut fields = stat_fields(text)?;
    let state = fields.next()?; // Field 3.
    let parent = fields.next()?.parse().ok()?; // Field 4.
    let group = fields.next()?.parse().ok()?; // Field 5.
    let session = fields.next()?.parse().ok()?; // Field 6.
    let threads: u64 = fields.nth(13)?.parse().ok()?; // Field 20.
    let start_ticks = fields.nth(1)?.parse().ok()?; // Field 22.
    let pages: u64 = fields.nth(1)?.parse().ok()?; // Field 24.
    // The state is that of the first thread, which may end before the others.
    let is_zombie = matches!(state, "Z" | "X" | "x") && threads <= 1;
    let resident_bytes = pages.saturating_mul(rustix::param::page_size() as u64);
    Some(Stat { is_zombie, parent, group, session, start_ticks, resident_bytes })
}

fn milliseconds(time: libc::timeval) -> u64 {
    let seconds = u64::try_from(time.tv_sec).unwrap_or(0);
    let micros = u64::try_from(time.tv_usec).unwrap_or(0);
    seconds.saturating_mul(1_000).saturating_add(micros / 1_000)
}

impl From<ProcessEnd> for ExitStatus {
    fn from(end: ProcessEnd) -> Self {
        match end {
            ProcessEnd::Code(code) => Self::Code(code),
            ProcessEnd::Signal(signal) => Self::Signal(signal),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Stdio};
    use std::time::Duration;

    use super::*;
    use crate::clock;

    #[test]
    fn a_stat_line_is_read_whatever_the_name_of_the_program() {
        let rest = "Z 2 20 30 0 -1 4 5 6 7 8 9 10 11 12 13 14 1 16 98765 0 3";
        for name in ["sh", "a b", "a) R 9 9 9", "", "\u{fffd}("] {
            let found = parse_stat(format!("7 ({name}) {rest}\n").as_bytes()).unwrap();
            let wanted = Stat {
                is_zombie: true,
                parent: 2,
                group: 20,
                session: 30,
                start_ticks: 98_765,
                resident_bytes: 3 * rustix::param::page_size() as u64,
            };
            assert_eq!(found, wanted, "{name}");
        }
        let with_thread = format!("7 (sh) {}", rest.replace(" 14 1 ", " 14 2 "));
        assert!(!parse_stat(with_thread.as_bytes()).unwrap().is_zombie);
        for broken in ["", "7", "7 (sh", "7 (sh) R 1 2", "7 (sh) R 1 x 3"] {
            assert!(read_stat(broken.as_bytes()).is_err(), "{broken}");
        }
    }

    #[test]
    fn a_process_that_is_being_reaped_is_gone() {
        let rest = "0 -1 4228108 0 0 0 0 0 0 0 0 20 0 0 0 98765 0 0";
        for (start, is_gone) in [
            ("7 (sh) X 0 -1 -1", true),
            // The state is read first, and may be older.
            ("7 (sh) Z 0 -1 -1", true),
            ("7 (sh) R 0 -1 -1", true),
            // Its parent, group and session are outside of this PID namespace.
            ("7 (sh) S 0 0 0", false),
            ("7 () X 0 -1 -1) S 1 7 7", false),
        ] {
            let found = read_stat(format!("{start} {rest}\n").as_bytes()).unwrap();
            assert_eq!(found.is_none(), is_gone, "{start}");
        }
    }

    #[test]
    fn the_stat_of_a_process_can_be_read_while_it_ends() {
        for _ in 0..200 {
            let mut child = Command::new("true").spawn().unwrap();
            let pid = Pid::new(child.id()).unwrap();
            std::thread::scope(|scope| {
                scope.spawn(|| child.wait().unwrap());
                while stat(pid).unwrap().is_some() {}
            });
        }
    }

    #[test]
    fn short_slices_are_granted_and_not_inherited() {
        let of = |pid: i32| {
            // SAFETY: as in the function.
            let mut attr: SchedAttr = unsafe { std::mem::zeroed() };
            let size = size_of::<SchedAttr>();
            // SAFETY: as in the function.
            let got =
                unsafe { libc::syscall(libc::SYS_sched_getattr, pid, &raw mut attr, size, 0) };
            assert_eq!(got, 0);
            (attr.policy, attr.nice, attr.flags, attr.runtime_ns)
        };
        let asked = std::thread::spawn(move || {
            if of(0).1 < 0 {
                // SAFETY: all arguments are numbers. In Linux, this changes only the thread.
                assert_eq!(unsafe { libc::setpriority(libc::PRIO_PROCESS, 0, 0) }, 0);
            }
            let before = of(0);
            ask_for_short_slices().unwrap();
            let after = of(0);
            assert_eq!((before.0, before.1), (after.0, after.1), "policy and niceness stay");
            assert_eq!(after.2, RESET_ON_FORK);
            let child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
            let inherited = of(i32::try_from(child.id()).unwrap());
            drop(child.wait_with_output());
            (before, inherited)
        });
        let (before, inherited) = asked.join().unwrap();
        assert_eq!(before, inherited, "a child is as if nobody had asked");
    }

    #[test]
    fn a_process_is_alive_until_it_has_ended_even_if_nobody_has_waited() {
        let boot = clock::boot_id().unwrap();
        let mut child = Command::new("cat").stdin(Stdio::piped()).spawn().unwrap();
        let ticks = stat(Pid::new(child.id()).unwrap()).unwrap().unwrap().start_ticks;
        assert!(is_alive(child.id(), ticks, boot).unwrap());
        assert!(!is_alive(child.id(), ticks + 1, boot).unwrap(), "another start time");
        assert!(!is_alive(child.id(), ticks, BootId(!boot.0)).unwrap(), "another boot");
        let held = PidFd::open(Pid::new(child.id()).unwrap());
        let held = held.unwrap().unwrap();
        drop(child.stdin.take());
        let limit = Duration::from_secs(10);
        assert!(crate::file::wait_readable(held.as_fd(), limit).unwrap());
        assert!(!is_alive(child.id(), ticks, boot).unwrap(), "a zombie");
        child.wait().unwrap();
        assert!(!is_alive(child.id(), ticks, boot).unwrap());
        assert!(!is_alive(0, ticks, boot).unwrap());
        assert!(!is_alive(u32::MAX, ticks, boot).unwrap());
    }

    #[test]
    fn a_handle_tells_how_the_process_has_ended_once_it_is_reaped_if_the_kernel_can() {
        for (script, wanted) in
            [("read x; exit 7", ProcessEnd::Code(7)), ("read x; kill -9 $$", ProcessEnd::Signal(9))]
        {
            let mut child =
                Command::new("sh").args(["-c", script]).stdin(Stdio::piped()).spawn().unwrap();
            let held = PidFd::open(Pid::new(child.id()).unwrap()).unwrap().unwrap();
            let alive = held.end();
            drop(child.stdin.take());
            let limit = Duration::from_secs(10);
            assert!(crate::file::wait_readable(held.as_fd(), limit).unwrap());
            let zombie = held.end();
            child.wait().unwrap();
            match held.end() {
                Ok(end) => {
                    assert_eq!((alive.unwrap(), zombie.unwrap(), end), (None, None, Some(wanted)));
                }
                // Before Linux 6.13, there is no such call, and before 6.15, it knows no status.
                Err(error) => println!("NOT checked: {error}"),
            }
        }
    }

    #[test]
    fn a_pidfd_becomes_readable_when_its_process_is_killed() {
        let mut child = Command::new("sleep").arg("600").spawn().unwrap();
        let pid = Pid::new(child.id()).unwrap();
        let fd = PidFd::open(pid).unwrap().unwrap();
        assert!(!crate::file::wait_readable(fd.as_fd(), Duration::ZERO).unwrap());
        assert!(fd.signal(FatalSignal::Kill).unwrap());
        assert!(crate::file::wait_readable(fd.as_fd(), Duration::from_secs(10)).unwrap());
        child.wait().unwrap();
        assert!(!fd.signal(FatalSignal::Kill).unwrap());
        assert!(PidFd::open(pid).unwrap().is_none());
    }
}
