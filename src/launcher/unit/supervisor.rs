//! The process that starts a unit and follows it to its end.
//!
//! It keeps the unit's file locked, and only the holder of that lock judges. A supervisor that has
//! outlived its launcher thus still writes the outcome, while that of the next launcher prints the
//! output from the beginning, stops the unit if it must, and judges if the first one dies.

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
use super::output::{Output, print};
use super::record::{Attempt, Origin, Outcome, Record, UnitEnd};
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
const SILENCE_MAX: Duration = Duration::from_secs(120);

/// The end of a supervisor whose order has expired before it could start the unit.
const EXPIRED: UnitEnd = UnitEnd::Failed(FAILED, AbnormalEnd::DeadlinePassed);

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
    output: Output,
    /// Whether this process has received SIGTERM.
    must_stop: bool,
}

/// Whether systemd was asked to start the unit.
enum StartRequest {
    Sent,
    DeadlinePassed,
}

impl Supervisor {
    fn open(dir: &Path) -> io::Result<Self> {
        let origin = Origin::read(dir).ok_or(io::ErrorKind::NotFound)?;
        let name = origin.order.extras.unit;
        Ok(Self {
            signals: SignalPipe::new()?,
            lock: File::create(dir.with_file_name(&name))?,
            output: Output::new(&name, dir),
            dir: dir.into(),
            name,
            bus: None,
            seen: Observation::default(),
            must_stop: false,
        })
    }

    fn run(&mut self, mode: Mode) -> io::Result<()> {
        match mode {
            Mode::Start(deadline) => {
                if let Some(verdict) = self.start(deadline)? {
                    self.write_outcome(verdict, 0)?;
                }
            }
            Mode::Resume => {
                self.seen.has_gap = true;
                if let Some(attempt) = Attempt::read(&self.dir) {
                    self.output.watch_streams(&attempt);
                }
            }
        }
        let outcome = self.follow()?;
        // The run may be ordered again, and its output begins then.
        if outcome.end == EXPIRED {
            return Ok(());
        }
        match Attempt::read(&self.dir) {
            Some(attempt) => self.output.finish(&attempt, &outcome),
            None => print(&outcome.message),
        }
        Ok(())
    }

    /// Starts the unit, or returns why it was not started.
    fn start(&mut self, deadline: Option<Mono>) -> io::Result<Option<Verdict>> {
        let name = self.name.clone();
        let has_lock = file::lock_exclusive(&self.lock)?;
        let unit = match self.call(|bus| bus.properties(&name)) {
            Ok(unit) => unit,
            Err(why) => {
                let remedy = "the node needs systemd and the system bus of D-Bus";
                let why = format!("cannot be started: {why}; {remedy}");
                return Ok(Some(Verdict::new(verdict::failed(UnitFailure::NoSystemd), &why)));
            }
        };
        // The changes so far belong to an earlier invocation.
        self.seen = Observation::default();
        let warnings = self.timer_warnings(&unit);
        if let Some(refusal) = verdict::refusal(&name, &unit, !has_lock) {
            print(&warnings);
            return Ok(Some(refusal));
        }
        self.read_signals()?;
        // The supervisor of the next launcher may have been faster.
        if self.must_stop || Outcome::read(&self.dir).is_some() {
            return Ok(Some(Verdict::new(UnitEnd::Exited(FAILED), "was not started")));
        }
        let attempt = Attempt {
            since: clock::now().wall,
            namespace: property(&unit, "LogNamespace").into(),
            old_invocation: property(&unit, "InvocationID").into(),
            old_check: property(&unit, "ConditionTimestampMonotonic").into(),
            invocation: String::new(),
            warnings,
        };
        attempt.write(&self.dir)?;
        self.output.watch_streams(&attempt);
        // A new connection may take long, so the deadline is checked after it is made.
        match self.call(|bus| start_before(deadline, bus, &name)) {
            Ok(StartRequest::Sent) => {}
            Ok(StartRequest::DeadlinePassed) => return Ok(Some(Verdict::new(EXPIRED, ""))),
            // The call may have worked despite an error, so only the state of the unit decides.
            Err(why) => print(&format!("bellwether: {name} may not have started: {why}\n")),
        }
        Ok(None)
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
            // In this order: whoever had the lock before has written all that it will.
            let has_lock = file::lock_exclusive(&self.lock)?;
            if let Some(outcome) = Outcome::read(&self.dir) {
                return Ok(outcome);
            }
            let attempt = Attempt::read(&self.dir);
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
                Err(why) if clock::mono().since(last_reply_at) >= SILENCE_MAX => {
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
    fn judge(&mut self, unit: &Properties, stored: Option<Attempt>) -> io::Result<bool> {
        let Some(stored) = stored else {
            let why = "was not started, because the launcher has crashed";
            self.write_outcome(Verdict::new(UnitEnd::Exited(FAILED), why), 0)?;
            return Ok(true);
        };
        let mut attempt = stored.clone();
        let Some(mut verdict) = verdict::judge(unit, &mut attempt, &self.seen) else {
            if attempt != stored {
                // Only a later supervisor needs it, and this one notes it again.
                let _ = attempt.write(&self.dir);
            }
            return Ok(false);
        };
        // At a shutdown, systemd stops the unit and the launcher in any order.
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
    fn print_new_output(&mut self, attempt: Option<&Attempt>) -> Mono {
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
