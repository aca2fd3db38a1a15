//! A small process between the test and the agent, which can find and kill all descendants of the
//! agent.
//!
//! The keeper is a child subreaper (prctl(2)). If a process below it loses its parent, for instance
//! the launcher of a killed agent or a daemon that forked twice, it becomes a child of the keeper.
//! The keeper reaps processes like init. It holds one end of a pipe, the life line, which closes
//! when the test drops the keeper or is killed. Then the keeper kills its children until it has
//! none. Each started agent has its own keeper, so tests in the same process don't affect each
//! other, and the standard library handles the test's own children. Needs Linux 5.9 (close_range)
//! with CONFIG_PROC_CHILDREN.

use super::process::Pid;
use std::io::{self, PipeReader, PipeWriter, Read};
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus};
use std::time::{Duration, Instant};

/// How long the keeper may take to kill all processes below it.
const END_DEADLINE: Duration = Duration::from_secs(20);

/// A started program with all its descendants. They are killed when this is dropped.
pub(crate) struct Keeper {
    child: Child,
    program: Pid,
    exit: Option<ExitStatus>,
    reports: PipeReader,
    /// This pipe closes when it is dropped, and also when this process is killed.
    life_line: Option<PipeWriter>,
}

impl Keeper {
    /// Starts `command` below a keeper, each of the two in a session of its own.
    pub(crate) fn start(mut command: Command) -> io::Result<Self> {
        keep_the_heap_small();
        let (keeper_life, life_line) = io::pipe()?;
        let (mut reports, keeper_reports) = io::pipe()?;
        let life = keeper_life.as_raw_fd();
        let report = keeper_reports.as_raw_fd();
        // SAFETY: `split` and all it calls only make system calls on integers and on memory of
        // their own stack; none allocates or takes a lock, so it may run after a fork.
        unsafe { command.pre_exec(move || split(life, report)) };
        let child = command.spawn()?;
        drop((keeper_life, keeper_reports));
        let program = read_number(&mut reports)?;
        Ok(Self { child, program, exit: None, reports, life_line: Some(life_line) })
    }

    /// The process number of the program (of the agent, not of the keeper).
    pub(crate) fn program(&self) -> Pid {
        self.program
    }

    /// The process number of the keeper: the ancestor of all that was started.
    pub(crate) fn ancestor(&self) -> Pid {
        Pid::try_from(self.child.id()).expect("process numbers are small")
    }

    /// The exit status of the program; `None` if it has not ended within `deadline`.
    pub(crate) fn wait(&mut self, deadline: Duration) -> Option<ExitStatus> {
        if self.exit.is_none() && readable(&self.reports, deadline) {
            let status = read_number(&mut self.reports).expect("the keeper reports before it ends");
            self.exit = Some(ExitStatus::from_raw(status));
        }
        self.exit
    }
}

impl Drop for Keeper {
    fn drop(&mut self) {
        self.life_line = None;
        let end = Instant::now() + END_DEADLINE;
        // The pipe closes when the keeper ends.
        loop {
            if !readable(&self.reports, end.saturating_duration_since(Instant::now())) {
                eprintln!("keeper {} cannot kill its children", self.child.id());
                return;
            }
            if read_number(&mut self.reports).is_err() {
                break;
            }
        }
        let _ = self.child.wait();
        // A killed program leaves these files of libfaketime, which fail the next one with its PID.
        for name in ["faketime_shm", "sem.faketime_sem"] {
            let _ = std::fs::remove_file(format!("/dev/shm/{name}_{}", self.program));
        }
    }
}

/// A fork takes time for each page of this process. After the first tests with large buffers, glibc
/// would keep hundreds of megabytes that are free.
fn keep_the_heap_small() {
    #[cfg(target_env = "gnu")]
    for threshold in [libc::M_MMAP_THRESHOLD, libc::M_TRIM_THRESHOLD] {
        // SAFETY: mallopt takes two integers, and locks what it changes.
        unsafe { libc::mallopt(threshold, 1 << 20) };
    }
}

fn read_number(pipe: &mut PipeReader) -> io::Result<i32> {
    let mut bytes = [0; 4];
    pipe.read_exact(&mut bytes)?;
    Ok(i32::from_ne_bytes(bytes))
}

fn readable(pipe: &PipeReader, deadline: Duration) -> bool {
    let mut polled = [pollfd(pipe.as_raw_fd())];
    poll(&mut polled, i32::try_from(deadline.as_millis()).unwrap_or(i32::MAX));
    polled[0].revents != 0
}

// All functions below, except `poll` and `pollfd`, run in the keeper after the fork.

/// Forks. The function returns only in the child, which then executes the program. The parent
/// becomes the keeper.
fn split(life: RawFd, reports: RawFd) -> io::Result<()> {
    // SAFETY: PR_SET_CHILD_SUBREAPER takes one integer.
    check(unsafe { libc::prctl(libc::PR_SET_CHILD_SUBREAPER, 1) })?;
    // SAFETY: setsid has no argument.
    check(unsafe { libc::setsid() })?;
    // SAFETY: after the fork, both processes only make system calls until exec or _exit.
    match check(unsafe { libc::fork() })? {
        // The program gets its own session, as under an init system. So signals to its process
        // group don't reach the keeper. SAFETY: setsid has no argument.
        0 => check(unsafe { libc::setsid() }).map(drop),
        program => keep(program, life, reports),
    }
}

fn keep(program: Pid, life: RawFd, reports: RawFd) -> ! {
    for signal in [libc::SIGINT, libc::SIGTERM, libc::SIGHUP, libc::SIGQUIT, libc::SIGPIPE] {
        // SAFETY: ignoring a signal installs no code.
        unsafe { libc::signal(signal, libc::SIG_IGN) };
    }
    close_all_but(life.min(reports), life.max(reports));
    let child_ended = signal_descriptor(libc::SIGCHLD);
    report(reports, program);
    let mut ending = false;
    loop {
        reap(program, reports);
        if ending {
            kill_children();
        }
        // The list of children may have been incomplete, so the keeper also checks it regularly
        // while it ends. `poll` ignores negative descriptors.
        let (watched_life, timeout_ms) = if ending { (-1, 10) } else { (life, -1) };
        let mut polled = [pollfd(child_ended), pollfd(watched_life)];
        poll(&mut polled, timeout_ms);
        if polled[0].revents != 0 {
            let mut drained = [0; 128];
            read(child_ended, &mut drained);
        }
        ending |= polled[1].revents != 0;
    }
}

/// Reaps all ended children. Ends the keeper if it has no children left.
fn reap(program: Pid, reports: RawFd) {
    loop {
        let mut status = 0;
        // SAFETY: `status` outlives the call.
        match unsafe { libc::waitpid(-1, &raw mut status, libc::WNOHANG) } {
            0 => return,
            // SAFETY: _exit has no condition. Nothing is left to clean up.
            -1 => unsafe { libc::_exit(0) },
            pid if pid == program => report(reports, status),
            _ => {}
        }
    }
}

fn kill_children() {
    // SAFETY: the path is a constant that ends in a zero byte.
    let list = unsafe { libc::open(c"/proc/thread-self/children".as_ptr(), libc::O_RDONLY) };
    let mut pid: Pid = 0;
    let mut buffer = [0; 512];
    loop {
        let count = read(list, &mut buffer);
        if count == 0 {
            break;
        }
        for &byte in &buffer[..count] {
            if byte.is_ascii_digit() {
                pid = pid.wrapping_mul(10).wrapping_add(Pid::from(byte - b'0'));
                continue;
            }
            if pid > 1 {
                // SAFETY: kill takes two integers. The child is not reaped yet, so the number
                // is still its own.
                unsafe { libc::kill(pid, libc::SIGKILL) };
            }
            pid = 0;
        }
    }
    // SAFETY: `list` was opened above and is closed once.
    unsafe { libc::close(list) };
}

fn report(to: RawFd, number: i32) {
    let bytes = number.to_ne_bytes();
    // SAFETY: `bytes` outlives the call, which reads its four bytes. If the test is gone, the
    // report is not needed, so errors are ignored.
    unsafe { libc::write(to, bytes.as_ptr().cast(), bytes.len()) };
}

/// Returns the number of bytes read; 0 also for an error.
fn read(from: RawFd, buffer: &mut [u8]) -> usize {
    // SAFETY: the buffer is writable for its length and outlives the call.
    let count = unsafe { libc::read(from, buffer.as_mut_ptr().cast(), buffer.len()) };
    usize::try_from(count).unwrap_or(0)
}

/// Closes all inherited descriptors except these two. Otherwise, other processes could wait forever
/// for the end of an inherited pipe.
fn close_all_but(low: RawFd, high: RawFd) {
    for (first, last) in [(0, low - 1), (low + 1, high - 1), (high + 1, RawFd::MAX)] {
        if first <= last {
            // SAFETY: the keeper uses no other descriptor, and no value here owns one of them:
            // this process never returns to code that does.
            unsafe { libc::syscall(libc::SYS_close_range, first, last, 0) };
        }
    }
}

/// Blocks `signal` and returns a descriptor that is readable when it has come.
fn signal_descriptor(signal: libc::c_int) -> RawFd {
    let mut set = std::mem::MaybeUninit::<libc::sigset_t>::uninit();
    // SAFETY: sigemptyset initialises the set it is given.
    unsafe { libc::sigemptyset(set.as_mut_ptr()) };
    // SAFETY: the set was initialised above.
    unsafe { libc::sigaddset(set.as_mut_ptr(), signal) };
    // SAFETY: the set is initialised; a null pointer asks for no old mask.
    unsafe { libc::sigprocmask(libc::SIG_BLOCK, set.as_ptr(), std::ptr::null_mut()) };
    // SAFETY: the set is initialised; -1 asks for a new descriptor.
    unsafe { libc::signalfd(-1, set.as_ptr(), libc::SFD_CLOEXEC) }
}

fn pollfd(fd: RawFd) -> libc::pollfd {
    libc::pollfd { fd, events: libc::POLLIN, revents: 0 }
}

fn poll(polled: &mut [libc::pollfd], timeout_ms: i32) {
    let count = polled.len() as libc::nfds_t;
    // SAFETY: the slice is writable for `count` entries and outlives the call.
    unsafe { libc::poll(polled.as_mut_ptr(), count, timeout_ms) };
}

fn check(result: i32) -> io::Result<i32> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
}
