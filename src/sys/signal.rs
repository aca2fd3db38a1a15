//! Receives the signals for this process through a descriptor, signalfd(2), and defines the two
//! signals that this process sends.

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd};

use super::{check, direct, retry};

/// A signal that a daemon reacts to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Signal {
    /// SIGTERM.
    Terminate,
    /// SIGINT.
    Interrupt,
    /// SIGHUP.
    Hangup,
    /// SIGUSR1.
    User1,
    /// SIGPWR.
    Power,
    /// SIGCHLD; one signal may stand for several children.
    Child,
}

/// A signal that ends a process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FatalSignal {
    /// SIGTERM, which the process can handle.
    Terminate,
    /// SIGKILL, which the process cannot handle.
    Kill,
}

impl FatalSignal {
    pub(super) fn number(self) -> rustix::process::Signal {
        match self {
            Self::Terminate => rustix::process::Signal::TERM,
            Self::Kill => rustix::process::Signal::KILL,
        }
    }
}

/// Receives each [`Signal`] through a descriptor that does not block.
#[derive(Debug)]
pub struct SignalPipe {
    fd: OwnedFd,
}

impl SignalPipe {
    /// Blocks each [`Signal`] in the calling thread and receives it through a descriptor instead.
    /// Must be called before other threads start, because they inherit the mask; a thread that does
    /// not block a signal would receive it. Other signals are not blocked afterwards, whatever the
    /// process has inherited.
    ///
    /// # Errors
    /// Those of signal(2) and signalfd(2).
    pub fn new() -> io::Result<Self> {
        let set = set_of(&Signal::ALL.map(Signal::number));
        for signal in Signal::ALL {
            // A process inherits ignored signals. If SIGCHLD is ignored, the kernel neither sends
            // it nor keeps the exit status of children.
            set_action(signal.number(), libc::SIG_DFL)?;
        }
        set_mask(&set)?;
        let flags = libc::SFD_NONBLOCK | libc::SFD_CLOEXEC;
        // SAFETY: the kernel reads one sigset_t from `set`.
        let fd = check(unsafe { libc::signalfd(-1, &raw const set, flags) })?;
        // SAFETY: signalfd(2) has just created the descriptor, so it has no other owner.
        Ok(Self { fd: unsafe { OwnedFd::from_raw_fd(fd) } })
    }

    /// The next signal, or `None`. Call this until it returns `None`.
    ///
    /// # Errors
    /// Those of read(2).
    pub fn next(&self) -> io::Result<Option<Signal>> {
        // SAFETY: a signalfd_siginfo contains only numbers, so all-zero bytes are a valid value.
        let mut info: libc::signalfd_siginfo = unsafe { std::mem::zeroed() };
        let fd = self.fd.as_raw_fd();
        let size = size_of::<libc::signalfd_siginfo>();
        let result = retry(|| {
            // SAFETY: the kernel writes at most `size` bytes, which is the size of `info`.
            let count = unsafe { libc::read(fd, (&raw mut info).cast(), size) };
            check(count as libc::c_int)
        });
        match result {
            Ok(_) => Ok(Signal::from_number(info.ssi_signo)),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            Err(error) => Err(error),
        }
    }
}

impl AsFd for SignalPipe {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}

impl Signal {
    const ALL: [Self; 6] =
        [Self::Terminate, Self::Interrupt, Self::Hangup, Self::User1, Self::Power, Self::Child];

    fn from_number(number: u32) -> Option<Self> {
        Self::ALL.into_iter().find(|signal| signal.number().cast_unsigned() == number)
    }

    fn number(self) -> libc::c_int {
        match self {
            Self::Terminate => libc::SIGTERM,
            Self::Interrupt => libc::SIGINT,
            Self::Hangup => libc::SIGHUP,
            Self::User1 => libc::SIGUSR1,
            Self::Power => libc::SIGPWR,
            Self::Child => libc::SIGCHLD,
        }
    }
}

/// Blocks all signals of the calling thread until this value is dropped.
#[derive(Debug)]
pub struct Blocked {
    before: libc::sigset_t,
}

/// Blocks every signal of the calling thread.
///
/// # Errors
/// Those of pthread_sigmask(3).
pub fn block_all() -> io::Result<Blocked> {
    let mut all = set_of(&[]);
    // SAFETY: writes one sigset_t into `all`.
    unsafe { libc::sigfillset(&raw mut all) };
    let before = set_mask(&all)?;
    Ok(Blocked { before })
}

impl Drop for Blocked {
    fn drop(&mut self) {
        // This only fails for an invalid mask.
        let restored = set_mask(&self.before);
        debug_assert!(restored.is_ok());
    }
}

/// Makes a write to a closed pipe or socket return an error instead of ending the process.
///
/// # Errors
/// Those of signal(2).
pub fn ignore_broken_pipes() -> io::Result<()> {
    set_action(libc::SIGPIPE, libc::SIG_IGN)
}

/// Sets the action of a signal to `SIG_DFL` or `SIG_IGN`.
fn set_action(number: libc::c_int, action: libc::sighandler_t) -> io::Result<()> {
    assert!(matches!(action, libc::SIG_DFL | libc::SIG_IGN), "no handler may run here");
    // SAFETY: the action is not a function, so the kernel calls no handler.
    let before = unsafe { libc::signal(number, action) };
    if before == libc::SIG_ERR { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// The signals whose actions are not the default.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Changed {
    /// A bit for each number.
    numbers: u128,
    /// Size of a set of signals in the kernel, in bytes.
    set_bytes: usize,
    /// The signals that a child keeps blocked, as a set of the kernel.
    blocked: [u64; 2],
}

impl Changed {
    /// The signals whose actions currently differ from the default in this process.
    pub fn now() -> Self {
        let last = libc::SIGRTMAX().min(127);
        let mut numbers = 0;
        for number in 1..=last {
            if has_changed_action(number) {
                numbers |= 1 << number;
            }
        }
        Self {
            numbers,
            set_bytes: usize::try_from(last).unwrap_or(64).div_ceil(8),
            blocked: [0; 2],
        }
    }

    /// Also keeps SIGTERM blocked in the child, until that has created its [`SignalPipe`].
    #[must_use]
    pub fn blocking_sigterm(self) -> Self {
        Self { blocked: [1 << (libc::SIGTERM - 1), 0], ..self }
    }

    /// Restores the default actions of these signals and unblocks all but `blocked`, as a new
    /// program expects. For a child before its execve(2): allocates no memory and does not use
    /// errno(3).
    pub(super) fn set_defaults(self) -> Result<(), i32> {
        // This is larger than a sigaction on any system. Zero means the default action.
        let zero = [0_u64; 16];
        for number in 0..128_usize {
            if self.numbers & (1 << number) == 0 {
                continue;
            }
            let args = [number, zero.as_ptr().expose_provenance(), 0, self.set_bytes, 0];
            // SAFETY: the kernel reads one sigaction from `zero`. The default action calls no
            // handler.
            unsafe { direct::call(libc::SYS_rt_sigaction, args) }?;
        }
        let blocked = self.blocked.as_ptr().expose_provenance();
        let args = [libc::SIG_SETMASK as usize, blocked, 0, self.set_bytes, 0];
        // SAFETY: the kernel reads one set of signals, of at most 128 bits, from `blocked`.
        unsafe { direct::call(libc::SYS_rt_sigprocmask, args) }?;
        Ok(())
    }
}

/// Whether this process handles or ignores the signal `number`.
fn has_changed_action(number: libc::c_int) -> bool {
    // SAFETY: a sigaction contains only numbers and optional addresses, so all-zero bytes are a
    // valid value.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    // SAFETY: writes one sigaction into `action`, and changes nothing.
    let result = unsafe { libc::sigaction(number, std::ptr::null(), &raw mut action) };
    // For signals that the C library reserves, the call returns EINVAL. Children do not inherit
    // their actions.
    result == 0 && action.sa_sigaction != libc::SIG_DFL
}

fn set_of(numbers: &[libc::c_int]) -> libc::sigset_t {
    // SAFETY: a sigset_t is an array of numbers, so all-zero bytes are a valid value.
    let mut set: libc::sigset_t = unsafe { std::mem::zeroed() };
    // SAFETY: writes one sigset_t into `set`.
    unsafe { libc::sigemptyset(&raw mut set) };
    for &number in numbers {
        // SAFETY: changes one sigset_t, which sigemptyset(3) has filled.
        unsafe { libc::sigaddset(&raw mut set, number) };
    }
    set
}

/// Replaces the signal mask of the calling thread, and returns the previous one.
fn set_mask(set: &libc::sigset_t) -> io::Result<libc::sigset_t> {
    let mut before = set_of(&[]);
    // SAFETY: reads one sigset_t from `set` and writes one into `before`.
    match unsafe { libc::pthread_sigmask(libc::SIG_SETMASK, set, &raw mut before) } {
        0 => Ok(before),
        error => Err(io::Error::from_raw_os_error(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spawn::in_fork;

    #[test]
    fn signals_come_out_typed_and_do_not_end_the_process() {
        // In a process of its own, whose one thread holds the mask.
        let code = in_fork(|| {
            let pipe = SignalPipe::new().unwrap();
            assert_eq!(pipe.next().unwrap(), None);
            for signal in Signal::ALL {
                // SAFETY: sends a signal that is blocked to this very thread.
                unsafe { libc::raise(signal.number()) };
                assert_eq!(pipe.next().unwrap(), Some(signal));
            }
            assert_eq!(pipe.next().unwrap(), None);
        });
        assert_eq!(code, 0);
    }

    #[test]
    fn blocked_signals_wait_until_the_mask_is_restored() {
        let code = in_fork(|| {
            let pipe = SignalPipe::new().unwrap();
            // Some programs, such as perf, start the tests with this signal ignored.
            set_action(libc::SIGUSR2, libc::SIG_DFL).unwrap();
            let blocked = block_all().unwrap();
            // SAFETY: sends a signal that is blocked to this very thread.
            unsafe { libc::raise(libc::SIGUSR2) };
            drop(pipe);
            drop(blocked);
            // Not reached: the default action of SIGUSR2 has ended the process.
        });
        assert_eq!(code, -libc::SIGUSR2);
    }
}
