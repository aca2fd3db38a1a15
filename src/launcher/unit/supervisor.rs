//! The process that starts a unit and follows it to its end. Its files are those of `record`.
//!
//! After a crash of the launcher, a run can have two supervisors: the old one, and one that the
//! next launcher starts. The new one prints the output from the beginning, and stops the unit if
//! it must. Each unit has a lock file. Only its holder starts the unit and *judges*, that is,
//! derives the outcome from the unit's state. So the old supervisor does that unless it dies.
//!
//! Two outcomes do not depend on that state, and are written without the lock: that this
//! supervisor has not started the unit, and that systemd is out of reach.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use bellwether_base::exec::order::AbnormalEnd;
use bellwether_base::exec::unit::{UnitFailure, timer_warning};
use bellwether_base::time::Mono;
use bellwether_sys::signal::{Signal, SignalPipe};
use bellwether_sys::{clock, file};

use super::bus::{Bus, CALL_WAIT};
use super::message::{Properties, Reply};
use super::output::{UnitOutput, print};
use super::record::{Outcome, Record, UnitAttempt, UnitEnd, UnitOrigin};
use super::shutdown;
use super::verdict::{self, FAILED, Observation, Verdict, property};

/// The first argument of a supervisor that starts its unit. The directory of the run follows, and
/// then the deadline in nanoseconds, if there is one.
const START: &str = "job-unit";
/// The first argument of one that continues a run.
const RESUME: &str = "job-unit-resume";

/// The shortest and the longest pause between two reads of the journal.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// Within these limits, the pause is this many times as long as the last read.
const PAUSE_FACTOR: u32 = 20;
/// How long systemd may be out of reach before the result counts as unknown.
const UNREACHABLE_MAX: Duration = Duration::from_mins(2);

/// The end of a supervisor whose order has expired before it could start the unit.
const EXPIRED: UnitEnd = UnitEnd::Failed(FAILED, AbnormalEnd::DeadlinePassed);
/// The end of a run that was stopped, or has lost its launcher, before the start. It is reported as
/// a plain exit code, while [`UnitEnd::Failed`] would also give the run a reason.
const NOT_STARTED: UnitEnd = UnitEnd::Exited(FAILED);

/// The task of a supervisor.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Mode {
    /// To start the unit, but not after this deadline.
    Start(Option<Mono>),
    /// To continue a run that another supervisor has begun.
    Resume,
}

impl Mode {
    /// The arguments of the supervisor for the directory `run`.
    pub(crate) fn arguments(self, run: &Path) -> Vec<String> {
        let run = run.to_string_lossy().into_owned();
        match self {
            Self::Start(Some(Mono(deadline))) => vec![START.into(), run, deadline.to_string()],
            Self::Start(None) => vec![START.into(), run],
            Self::Resume => vec![RESUME.into(), run],
        }
    }

    fn parse(args: &[OsString]) -> Option<Self> {
        match args {
            [mode, _dir, deadline] if mode == START => {
                let deadline_ns = deadline.to_str()?.parse().ok()?;
                Some(Self::Start(Some(Mono(deadline_ns))))
            }
            [mode, _dir] if mode == START => Some(Self::Start(None)),
            [mode, _dir] if mode == RESUME => Some(Self::Resume),
            _ => None,
        }
    }
}

/// If `args` are those of a supervisor, acts as one until its run has ended.
pub fn supervise(args: &[OsString]) -> Option<ExitCode> {
    let mode = Mode::parse(args)?;
    let dir = Path::new(&args[1]);
    match Supervisor::open(dir).and_then(|mut supervisor| supervisor.run(mode)) {
        Ok(()) => Some(ExitCode::SUCCESS),
        Err(why) => {
            print(&format!("bellwether: cannot follow the unit: {why}\n"));
            Some(ExitCode::FAILURE)
        }
    }
}

struct Supervisor {
    /// The directory of the run.
    dir: PathBuf,
    /// The name of the unit.
    name: String,
    /// The file that all supervisors of this unit try to lock.
    lock: File,
    signals: SignalPipe,
    /// `None` before the first call, and after one that has failed.
    bus: Option<Bus>,
    seen: Observation,
    output: UnitOutput,
    /// Whether this process has received SIGTERM, with which the launcher asks to stop the unit.
    must_stop: bool,
}

/// Whether systemd was asked to start the unit.
enum StartRequest {
    Sent,
    DeadlinePassed,
}

/// What has come of [`Supervisor::start`].
enum StartResult {
    /// systemd was asked, or may have been. The state of the unit tells the rest.
    Requested,
    /// systemd was certainly not asked.
    NotStarted(Verdict),
}

impl Supervisor {
    fn open(dir: &Path) -> io::Result<Self> {
        let origin = UnitOrigin::read(dir).ok_or(io::ErrorKind::NotFound)?;
        let name = origin.order.extras.unit;
        // Only root can change the parent of `dir`: see `UnitRuns::add`.
        // The table has accepted the order, so `name` ends in ".service" and has no slash.
        let lock_path = dir.with_file_name(&name);
        Ok(Self {
            signals: SignalPipe::new()?,
            lock: File::create(lock_path)?,
            output: UnitOutput::new(&name, dir),
            dir: dir.into(),
            name,
            bus: None,
            seen: Observation::default(),
            must_stop: false,
        })
    }

    fn run(&mut self, mode: Mode) -> io::Result<()> {
        match mode {
            Mode::Start(deadline) => match self.start(deadline)? {
                StartResult::Requested => {}
                StartResult::NotStarted(verdict) => self.write_outcome(verdict, 0)?,
            },
            Mode::Resume => {
                // This process has not seen what the unit has done so far.
                self.seen.has_gap = true;
                if let Some(attempt) = UnitAttempt::read(&self.dir) {
                    self.output.watch_streams(&attempt);
                }
            }
        }
        let outcome = self.follow()?;
        // Print nothing for an expired order: the run may be ordered again, with its own output.
        if outcome.end == EXPIRED {
            return Ok(());
        }
        match UnitAttempt::read(&self.dir) {
            Some(attempt) => self.output.finish(&attempt, &outcome),
            None => print(&outcome.message),
        }
        Ok(())
    }

    /// Starts the unit, unless something speaks against that.
    fn start(&mut self, deadline: Option<Mono>) -> io::Result<StartResult> {
        let name = self.name.clone();
        let has_lock = file::try_lock_exclusive(&self.lock)?;
        let unit = match self.call(|bus| bus.properties(&name)) {
            Ok(unit) => unit,
            Err(why) => {
                let remedy = "the node needs systemd and the system bus of D-Bus";
                let why = format!("cannot be started: {why}; {remedy}");
                let end = verdict::failed(UnitFailure::NoSystemd);
                return Ok(StartResult::NotStarted(Verdict::new(end, &why)));
            }
        };
        // The changes so far belong to an earlier invocation.
        self.seen = Observation::default();
        let warnings = self.timer_warnings(&unit);
        let has_other_supervisor = !has_lock;
        if let Some(refusal) = verdict::refusal(&name, &unit, has_other_supervisor) {
            print(&warnings);
            return Ok(StartResult::NotStarted(refusal));
        }
        self.read_signals()?;
        // If the launcher has crashed, the next one's supervisor may have had the lock before this
        // one, found no attempt, and ended the run.
        if self.must_stop || Outcome::read(&self.dir).is_some() {
            return Ok(StartResult::NotStarted(Verdict::new(NOT_STARTED, "was not started")));
        }
        let attempt = UnitAttempt {
            since: clock::now().wall,
            namespace: property(&unit, "LogNamespace").into(),
            old_invocation: property(&unit, "InvocationID").into(),
            old_condition_time: property(&unit, "ConditionTimestampMonotonic").into(),
            invocation: String::new(),
            warnings,
        };
        attempt.write(&self.dir)?;
        self.output.watch_streams(&attempt);
        // A new connection may take long, so the deadline is checked after it is made.
        match self.call(|bus| start_before(deadline, bus, &name)) {
            Ok(StartRequest::Sent) => {}
            Ok(StartRequest::DeadlinePassed) => {
                return Ok(StartResult::NotStarted(Verdict::new(EXPIRED, "")));
            }
            // The call may have worked despite an error, so only the state of the unit decides.
            Err(why) => print(&format!("bellwether: {name} may not have started: {why}\n")),
        }
        Ok(StartResult::Requested)
    }

    /// A line for each active timer that starts the unit, too.
    fn timer_warnings(&mut self, unit: &Properties) -> String {
        let mut lines = String::new();
        for trigger in property(unit, "TriggeredBy").split(' ') {
            if !trigger.ends_with(".timer") {
                continue;
            }
            let Ok(timer) = self.call(|bus| bus.properties(trigger)) else { continue };
            if property(&timer, "ActiveState") == "active" {
                lines += &format!("bellwether: warning: {}\n", timer_warning(&self.name, trigger));
            }
        }
        lines
    }

    /// Prints the output until there is an outcome.
    fn follow(&mut self) -> io::Result<Outcome> {
        let name = self.name.clone();
        let mut print_at = clock::mono() + PAUSE_MIN;
        let mut last_reply_at = clock::mono();
        let mut is_stopping = false;
        loop {
            // Lock first, then read: an earlier holder cannot write an outcome between the two.
            let has_lock = file::try_lock_exclusive(&self.lock)?;
            if let Some(outcome) = Outcome::read(&self.dir) {
                return Ok(outcome);
            }
            let attempt = UnitAttempt::read(&self.dir);
            if print_at <= clock::mono() {
                print_at = self.print_new_output(attempt.as_ref());
            }
            self.read_signals()?;
            let must_send_stop = self.must_stop && attempt.is_some() && !is_stopping;
            match self.call(|bus| bus.properties(&name)) {
                Ok(unit) => {
                    last_reply_at = clock::mono();
                    self.seen.add(unit.clone());
                    if has_lock {
                        let has_ended = self.judge(&unit, attempt)?;
                        if has_ended {
                            continue;
                        }
                    }
                    if must_send_stop && verdict::is_busy(&unit) {
                        is_stopping = self.call(|bus| bus.stop_unit(&name)).is_ok();
                        // Do not wait: the unit's last change may have arrived before the reply.
                        if is_stopping {
                            continue;
                        }
                    }
                }
                // The holder of the lock may have written the outcome during this call.
                Err(_) if Outcome::read(&self.dir).is_some() => continue,
                // This ends the run with or without the lock.
                Err(why) if clock::mono().since(last_reply_at) >= UNREACHABLE_MAX => {
                    let why = format!("may still be active: {why}");
                    self.write_outcome(Verdict::new(UnitEnd::Unknown, &why), 0)?;
                }
                Err(_) => {}
            }
            self.wait_until(print_at)?;
        }
    }

    /// Waits for a signal or a message on the bus, at most until `deadline`.
    fn wait_until(&self, deadline: Mono) -> io::Result<()> {
        let mut sources = vec![self.signals.as_fd()];
        if let Some(bus) = &self.bus {
            sources.push(bus.as_fd());
        }
        file::wait_for_any(&sources, deadline.since(clock::mono()))
    }

    /// Writes the outcome if the run has ended. Returns whether it has.
    fn judge(&mut self, unit: &Properties, stored: Option<UnitAttempt>) -> io::Result<bool> {
        let Some(stored) = stored else {
            let why = "was not started, because the launcher has crashed";
            self.write_outcome(Verdict::new(NOT_STARTED, why), 0)?;
            return Ok(true);
        };
        let mut attempt = stored.clone();
        let Some(mut verdict) = verdict::judge(unit, &mut attempt, &self.seen) else {
            if attempt != stored {
                // A failure is no reason to give up: the next call finds the invocation again, and
                // repeats the write.
                let _ = attempt.write(&self.dir);
            }
            return Ok(false);
        };
        // At a shutdown, systemd may stop the unit before the launcher hears of it. Any end but
        // a certain success may then be its doing, and is attributed to the shutdown.
        if verdict.end != UnitEnd::Succeeded && self.call(shutdown::query) == Ok(true) {
            verdict = Verdict::new(UnitEnd::Shutdown, "was stopped, because the system shuts down");
        }
        self.output.sync(&attempt);
        let cpu_ms = if attempt.invocation.is_empty() { 0 } else { cpu_ms_of(unit) };
        self.write_outcome(verdict, cpu_ms)?;
        Ok(true)
    }

    fn write_outcome(&self, verdict: Verdict, cpu_ms: u64) -> io::Result<()> {
        let message = if verdict.explanation.is_empty() {
            String::new()
        } else {
            format!("bellwether: {} {}\n", self.name, verdict.explanation)
        };
        let outcome = Outcome { end: verdict.end, message, cpu_ms, at: clock::now() };
        outcome.write(&self.dir)
    }

    /// Prints the new output, and returns when to do that again.
    fn print_new_output(&mut self, attempt: Option<&UnitAttempt>) -> Mono {
        let began = clock::mono();
        if let Some(attempt) = attempt {
            self.output.print_new(attempt);
        }
        let now = clock::mono();
        let pause = now.since(began) * PAUSE_FACTOR;
        now + pause.clamp(PAUSE_MIN, PAUSE_MAX)
    }

    fn read_signals(&mut self) -> io::Result<()> {
        while let Some(signal) = self.signals.next()? {
            if signal == Signal::Terminate {
                self.must_stop = true;
            }
        }
        Ok(())
    }

    /// Makes a call, on a new connection if the last one has failed. The error is that of the
    /// connection or that of systemd.
    fn call<T>(&mut self, method: impl FnOnce(&mut Bus) -> io::Result<Reply<T>>) -> Reply<T> {
        match self.with_bus(method) {
            Ok(reply) => reply,
            Err(error) => {
                self.seen.has_gap = true;
                Err(format!("cannot reach systemd: {error}"))
            }
        }
    }

    /// Keeps the connection only if `method` returns no error.
    fn with_bus<T>(&mut self, method: impl FnOnce(&mut Bus) -> io::Result<T>) -> io::Result<T> {
        let mut bus = self.take_or_connect()?;
        let reply = method(&mut bus)?;
        for changes in bus.take_changes() {
            self.seen.add(changes);
        }
        self.bus = Some(bus);
        Ok(reply)
    }

    fn take_or_connect(&mut self) -> io::Result<Bus> {
        if let Some(bus) = self.bus.take() {
            return Ok(bus);
        }
        let mut bus = Bus::connect(CALL_WAIT)?;
        bus.hold(&self.name)?;
        Ok(bus)
    }
}

/// Asks systemd to start `unit`, unless the deadline has passed.
fn start_before(
    deadline: Option<Mono>,
    bus: &mut Bus,
    unit: &str,
) -> io::Result<Reply<StartRequest>> {
    if deadline.is_some_and(|deadline| deadline <= clock::mono()) {
        return Ok(Ok(StartRequest::DeadlinePassed));
    }
    let reply = bus.start_unit(unit)?;
    Ok(reply.map(|()| StartRequest::Sent))
}

/// The processor time of the last invocation; 0 if systemd has not measured it.
fn cpu_ms_of(unit: &Properties) -> u64 {
    match property(unit, "CPUUsageNSec").parse() {
        // The largest number stands for an unknown time.
        Ok(u64::MAX) | Err(_) => 0,
        Ok(cpu_ns) => cpu_ns / 1_000_000,
    }
}
