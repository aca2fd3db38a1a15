//! The two clocks, an alarm, and the id of the current boot.

use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustix::io::{Errno, retry_on_intr};
use rustix::time::{
    ClockId, Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};

use bellwether_base::ident::BootId;
use bellwether_base::time::{Mono, Now, Wall};

/// The current time of both clocks.
pub fn now() -> Now {
    Now { mono: mono(), wall: wall() }
}

/// The processor time that this process has used.
pub fn processor_time() -> Duration {
    Duration::try_from(rustix::time::clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default()
}

/// The processor time that this thread has used.
pub fn thread_time() -> Duration {
    Duration::try_from(rustix::time::clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

/// The boot of a system that hides its id.
pub const UNKNOWN_BOOT: BootId = BootId(0);

/// The first 64 bits of the random id of the current boot; [`UNKNOWN_BOOT`] if /proc shows only
/// processes, as with `ProcSubset=pid` in systemd.exec(5).
///
/// # Errors
/// When the id cannot be read or has another format.
pub fn boot_id() -> io::Result<BootId> {
    let text = match std::fs::read_to_string("/proc/sys/kernel/random/boot_id") {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(UNKNOWN_BOOT),
        Err(error) => return Err(error),
    };
    let digits: String = text.chars().filter(char::is_ascii_hexdigit).take(16).collect();
    if digits.len() < 16 {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the boot id has too few digits"));
    }
    u64::from_str_radix(&digits, 16)
        .map(BootId)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// The current time of the monotonic clock, which counts while the machine sleeps, too.
pub fn mono() -> Mono {
    let time = rustix::time::clock_gettime(ClockId::Boottime);
    Mono(0) + Duration::try_from(time).unwrap_or_default()
}

fn wall() -> Wall {
    let ms = |span: Duration| i64::try_from(span.as_millis()).unwrap_or(i64::MAX);
    match SystemTime::now().duration_since(UNIX_EPOCH) {
        Ok(after) => Wall(ms(after)),
        Err(before) => Wall(-ms(before.duration())),
    }
}

/// A timer on the wall clock that also fires when the clock is set, timerfd_create(2). Its
/// descriptor is readable when the timer has something to report.
#[derive(Debug)]
pub struct WallTimer {
    fd: OwnedFd,
}

/// What a [`WallTimer`] reports.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Alarm {
    /// The timer has expired.
    Fired,
    /// The wall clock was changed, or the machine slept: read the clock and set the timer again.
    ClockSet,
    /// The timer has nothing to report.
    NotYet,
}

/// A time that is never reached, but is within the range of the kernel, which ends in the year
/// 2262.
const FAR_SECONDS: i64 = 9_000_000_000;
const NS_PER_MS: i64 = 1_000_000;

impl WallTimer {
    /// Creates a timer. It is not set, and does not notice changes of the clock until
    /// [`WallTimer::arm`] is called.
    ///
    /// # Errors
    /// Those of timerfd_create(2).
    pub fn new() -> io::Result<Self> {
        let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
        Ok(Self { fd: timerfd_create(TimerfdClockId::Realtime, flags)? })
    }

    /// Sets the timer to `at`; with `None` it only notices changes of the clock. Returns whether
    /// the clock has changed since the last call without [`WallTimer::read`] reporting it: the
    /// kernel reports each change once. The timer is set in either case.
    ///
    /// # Errors
    /// Those of timerfd_settime(2).
    pub fn arm(&self, at: Option<Wall>) -> io::Result<bool> {
        let expiry = match at {
            // Zero would turn the timer off. Every time before 1970 is due already.
            Some(Wall(ms)) if ms <= 0 => Timespec { tv_sec: 0, tv_nsec: NS_PER_MS },
            Some(Wall(ms)) => {
                Timespec { tv_sec: (ms / 1_000).min(FAR_SECONDS), tv_nsec: ms % 1_000 * NS_PER_MS }
            }
            None => Timespec { tv_sec: FAR_SECONDS, tv_nsec: 0 },
        };
        let value = Itimerspec { it_interval: Timespec::default(), it_value: expiry };
        let flags = TimerfdTimerFlags::ABSTIME | TimerfdTimerFlags::CANCEL_ON_SET;
        match timerfd_settime(&self.fd, flags, &value) {
            Ok(_) => Ok(false),
            Err(Errno::CANCELED) => Ok(true),
            Err(error) => Err(error.into()),
        }
    }

    /// What has happened since the last call. Does not wait.
    ///
    /// # Errors
    /// Those of read(2).
    pub fn read(&self) -> io::Result<Alarm> {
        match retry_on_intr(|| rustix::io::read(&self.fd, &mut [0; 8])) {
            Ok(_) => Ok(Alarm::Fired),
            Err(Errno::AGAIN) => Ok(Alarm::NotYet),
            Err(Errno::CANCELED) => Ok(Alarm::ClockSet),
            Err(error) => Err(error.into()),
        }
    }
}

impl AsFd for WallTimer {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_clocks_go_forward_and_the_boot_id_stays() {
        let first = now();
        let second = now();
        assert!(second.mono >= first.mono);
        assert!(first.mono > Mono(0));
        assert!(first.wall > Wall(1_700_000_000_000), "{first:?}");
        assert_eq!(boot_id().unwrap(), boot_id().unwrap());
    }

    #[test]
    fn a_timer_fires_at_its_time_and_not_before() {
        let timer = WallTimer::new().unwrap();
        assert_eq!(timer.read().unwrap(), Alarm::NotYet);
        assert!(!timer.arm(Some(now().wall + Duration::from_hours(1))).unwrap());
        assert_eq!(timer.read().unwrap(), Alarm::NotYet);
        let moment = now().wall + Duration::from_millis(20);
        timer.arm(Some(moment)).unwrap();
        assert!(crate::file::wait_readable(timer.as_fd(), Duration::from_secs(10)).unwrap());
        assert!(now().wall >= moment);
        assert_eq!(timer.read().unwrap(), Alarm::Fired);
        assert_eq!(timer.read().unwrap(), Alarm::NotYet);
    }

    #[test]
    fn every_moment_can_be_armed() {
        let timer = WallTimer::new().unwrap();
        for (at, due) in [
            (Some(Wall(0)), true),
            (Some(Wall(i64::MIN)), true),
            (Some(Wall(1)), true),
            (Some(Wall(i64::MAX)), false),
            (None, false),
        ] {
            timer.arm(at).unwrap();
            let wait = if due { Duration::from_secs(10) } else { Duration::ZERO };
            let readable = crate::file::wait_readable(timer.as_fd(), wait).unwrap();
            assert_eq!(readable, due, "{at:?}");
        }
    }
}
