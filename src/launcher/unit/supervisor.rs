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

use bellwether_base::exec::order::{AbnormalEnd, ExitStatus};
use bellwether_base::exec::unit::{UnitFailure, timer_warning};
use bellwether_base::time::{Mono, Wall};
use bellwether_sys::signal::{Signal, SignalPipe};
use bellwether_sys::{clock, file};

use super::bus::{Bus, CALL_WAIT, Properties};
use super::record::{Attempt, Origin, Outcome, Record, UnitEnd};
use super::verdict::{self, FAILED, Observation, Verdict, get};
use super::{journal, shutdown, streams};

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
            [mode, _, deadline] if mode == START => {
                Some(Self::Start(Some(Mono(deadline.to_str()?.parse().ok()?))))
            }
            [mode, _] if mode == START => Some(Self::Start(None)),
            [mode, _] if mode == RESUME => Some(Self::Resume),
            _ => None,
        }
    }
}

/// Is a supervisor until its run has ended, if `args` are those of one.
pub fn supervise(args: &[OsString]) -> Option<ExitCode> {
    let mode = Mode::parse(args)?;
    let ended = Supervisor::open(args[1].as_ref()).and_then(|mut it| it.run(mode));
    let Err(why) = ended else { return Some(ExitCode::SUCCESS) };
    print(&format!("bellwether: cannot follow the unit: {why}\n"));
    Some(ExitCode::FAILURE)
}

struct Supervisor {
    dir: PathBuf,
    name: String,
    lock: File,
    signals: SignalPipe,
    bus: Option<Bus>,
    seen: Observation,
    /// `None` until the first output is printed.
    output: Option<journal::Reader>,
    /// Why the journal may lack the last output.
    sync_error: Option<journal::Failure>,
    must_stop: bool,
}

impl Supervisor {
    fn open(dir: &Path) -> io::Result<Self> {
        let name = Origin::read(dir).ok_or(io::ErrorKind::NotFound)?.order.extras.unit;
        Ok(Self {
            signals: SignalPipe::new()?,
            lock: File::create(dir.with_file_name(&name))?,
            dir: dir.into(),
            name,
            bus: None,
            seen: Observation::default(),
            output: None,
            sync_error: None,
            must_stop: false,
        })
    }

    fn run(&mut self, mode: Mode) -> io::Result<()> {
        match mode {
            Mode::Start(deadline) => {
                if let Some(verdict) = self.start(deadline)? {
                    self.conclude(verdict, 0)?;
                }
            }
            Mode::Resume => {
                self.seen.has_gap = true;
                if let Some(attempt) = Attempt::read(&self.dir) {
                    self.watch_streams(&attempt);
                }
            }
        }
        let outcome = self.follow()?;
        // The run may be ordered again, and its output begins then.
        if outcome.end == EXPIRED {
            return Ok(());
        }
        if let Some(attempt) = Attempt::read(&self.dir) {
            self.print_rest(&attempt, &outcome);
        }
        print(&outcome.message);
        Ok(())
    }

    /// Starts the unit, or says why not.
    fn start(&mut self, deadline: Option<Mono>) -> io::Result<Option<Verdict>> {
        let name = self.name.clone();
        let is_taken = !file::lock_exclusive(&self.lock)?;
        let unit = match self.ask(|bus| bus.properties(&name)) {
            Ok(unit) => unit,
            Err(why) => {
                let remedy = "the node needs systemd and the system bus of D-Bus";
                let why = format!("cannot be started: {why}; {remedy}");
                return Ok(Some((verdict::failed(UnitFailure::NoSystemd), why)));
            }
        };
        // The changes so far belong to an earlier invocation.
        self.seen = Observation::default();
        let warnings = self.warnings(&unit);
        if let Some(refusal) = verdict::refusal(&name, &unit, is_taken) {
            print(&warnings);
            return Ok(Some(refusal));
        }
        // The supervisor of the next launcher may have been faster.
        if self.must_stop()? || Outcome::read(&self.dir).is_some() {
            return Ok(Some((UnitEnd::Exited(FAILED), "was not started".into())));
        }
        let attempt = Attempt {
            since: clock::now().wall,
            namespace: get(&unit, "LogNamespace").into(),
            old_invocation: get(&unit, "InvocationID").into(),
            old_check: get(&unit, "ConditionTimestampMonotonic").into(),
            invocation: String::new(),
            warnings,
        };
        attempt.write(&self.dir)?;
        self.watch_streams(&attempt);
        // A new connection may take long, so the deadline is checked after it is made.
        let mut is_late = false;
        let reply = self.ask(|bus| {
            is_late = deadline.is_some_and(|at| at <= clock::mono());
            if is_late {
                return Ok(Ok(Vec::new()));
            }
            bus.manager("StartUnit", "ss", &[&name, "replace"])
        });
        if is_late {
            return Ok(Some((EXPIRED, String::new())));
        }
        // The call may have worked despite an error, so only the state of the unit decides.
        if let Err(why) = reply {
            print(&format!("bellwether: {name} may not have started: {why}\n"));
        }
        Ok(None)
    }

    fn watch_streams(&self, attempt: &Attempt) {
        if let Err(why) = streams::watch(&self.name, &attempt.namespace, &self.dir) {
            print(&format!("bellwether: output may be missing: {why}\n"));
        }
    }

    /// A line for each active timer that starts the unit, too.
    fn warnings(&mut self, unit: &Properties) -> String {
        let mut lines = String::new();
        for timer in get(unit, "TriggeredBy").split(' ').filter(|it| it.ends_with(".timer")) {
            let found = self.ask(|bus| bus.properties(timer));
            if found.is_ok_and(|found| get(&found, "ActiveState") == "active") {
                lines += &format!("bellwether: warning: {}\n", timer_warning(&self.name, timer));
            }
        }
        lines
    }

    /// Prints the output until there is an outcome.
    fn follow(&mut self) -> io::Result<Outcome> {
        let name = self.name.clone();
        let mut print_at = clock::mono() + PAUSE_MIN;
        let mut heard = clock::mono();
        let mut is_stopping = false;
        loop {
            // In this order: whoever had the lock before has written all that it will.
            let judges = file::lock_exclusive(&self.lock)?;
            if let Some(outcome) = Outcome::read(&self.dir) {
                return Ok(outcome);
            }
            let attempt = Attempt::read(&self.dir);
            if print_at <= clock::mono() {
                print_at = self.print_some(attempt.as_ref());
            }
            let must_stop = self.must_stop()? && attempt.is_some();
            match self.ask(|bus| bus.properties(&name)) {
                Ok(unit) => {
                    heard = clock::mono();
                    self.seen.add(unit.clone());
                    if judges && self.judge(&unit, attempt)? {
                        continue;
                    }
                    if must_stop && !is_stopping && verdict::is_busy(&unit) {
                        let stop =
                            |bus: &mut Bus| bus.manager("StopUnit", "ss", &[&name, "replace"]);
                        is_stopping = self.ask(stop).is_ok();
                        // The reply may have come behind the last signal.
                        if is_stopping {
                            continue;
                        }
                    }
                }
                Err(why) if clock::mono().since(heard) >= SILENCE_MAX => {
                    self.conclude((UnitEnd::Unknown, format!("may still be active: {why}")), 0)?;
                }
                Err(_) => {}
            }
            let mut sources = vec![self.signals.as_fd()];
            sources.extend(self.bus.as_ref().map(AsFd::as_fd));
            file::wait_for_any(&sources, print_at.since(clock::mono()))?;
        }
    }

    /// Writes the outcome if the run has ended. Returns whether it has.
    fn judge(&mut self, unit: &Properties, known: Option<Attempt>) -> io::Result<bool> {
        let Some(known) = known else {
            let why = "was not started, because the launcher has crashed";
            return self.conclude((UnitEnd::Exited(FAILED), why.into()), 0).map(|()| true);
        };
        let mut attempt = known.clone();
        let Some(mut verdict) = verdict::judge(unit, &mut attempt, &self.seen) else {
            if attempt != known {
                // Only a later supervisor needs it, and this one notes it again.
                let _ = attempt.write(&self.dir);
            }
            return Ok(false);
        };
        // At a shutdown, systemd stops the unit and the launcher in any order.
        if verdict.0 != UnitEnd::Succeeded && self.ask(shutdown::ask) == Ok(true) {
            verdict = (UnitEnd::Shutdown, "was stopped, because the system shuts down".into());
        }
        self.sync_error = journal::sync(&attempt.namespace).err();
        // The largest number stands for an unknown time.
        let cpu_ns = get(unit, "CPUUsageNSec").parse::<i64>().unwrap_or(0);
        let cpu_ns = if attempt.invocation.is_empty() { 0 } else { cpu_ns.unsigned_abs() };
        self.conclude(verdict, cpu_ns / 1_000_000).map(|()| true)
    }

    fn conclude(&self, (end, why): Verdict, cpu_ms: u64) -> io::Result<()> {
        let message =
            if why.is_empty() { why } else { format!("bellwether: {} {why}\n", self.name) };
        Outcome { end, message, cpu_ms, at: clock::now() }.write(&self.dir)
    }

    /// Prints the new output, and returns when to do that again.
    fn print_some(&mut self, attempt: Option<&Attempt>) -> Mono {
        let begun = clock::mono();
        if let Some(attempt) = attempt {
            // A call that fails leaves its part to the last one.
            let _ = self.print_output(attempt, None);
        }
        let now = clock::mono();
        now + (now.since(begun) * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX)
    }

    /// Prints the last output, and the messages of systemd unless the unit has succeeded.
    fn print_rest(&mut self, attempt: &Attempt, outcome: &Outcome) {
        let until = Some(outcome.at.wall);
        if let Some(why) = self.print_output(attempt, until).err().or(self.sync_error.take()) {
            print(&format!("bellwether: output may be missing: journalctl: {why}\n"));
        }
        if streams::noted(&self.dir).len() > streams::MAX {
            print("bellwether: output may be missing: the unit has too many commands\n");
        }
        if !matches!(outcome.end, UnitEnd::Succeeded | UnitEnd::Exited(ExitStatus::Code(0))) {
            let matches = ["_PID=1".into(), format!("UNIT={}", self.name)];
            let _ = journal::Reader::new("", attempt.since).print(&matches, until);
        }
    }

    fn print_output(
        &mut self,
        attempt: &Attempt,
        until: Option<Wall>,
    ) -> Result<(), journal::Failure> {
        if self.output.is_none() {
            print(&attempt.warnings);
        }
        let mut matches = vec![format!("_SYSTEMD_UNIT={}", self.name)];
        for id in streams::noted(&self.dir) {
            matches.extend(["+".into(), format!("_STREAM_ID={id}")]);
        }
        let first = || journal::Reader::new(&attempt.namespace, attempt.since);
        self.output.get_or_insert_with(first).print(&matches, until)
    }

    fn must_stop(&mut self) -> io::Result<bool> {
        while let Some(signal) = self.signals.next()? {
            self.must_stop |= signal == Signal::Terminate;
        }
        Ok(self.must_stop)
    }

    /// Makes a call, on a new connection if the last one has failed.
    fn ask<T>(
        &mut self,
        call: impl FnOnce(&mut Bus) -> io::Result<Result<T, String>>,
    ) -> Result<T, String> {
        match self.call(call) {
            Ok(reply) => reply,
            Err(error) => {
                self.seen.has_gap = true;
                Err(format!("cannot reach systemd: {error}"))
            }
        }
    }

    fn call<T>(&mut self, call: impl FnOnce(&mut Bus) -> io::Result<T>) -> io::Result<T> {
        let mut bus = match self.bus.take() {
            Some(bus) => bus,
            None => self.connect()?,
        };
        let reply = call(&mut bus)?;
        for changes in bus.take_changes() {
            self.seen.add(changes);
        }
        self.bus = Some(bus);
        Ok(reply)
    }

    fn connect(&self) -> io::Result<Bus> {
        let mut bus = Bus::connect(CALL_WAIT)?;
        bus.hold(&self.name)?;
        Ok(bus)
    }
}

fn print(text: &str) {
    journal::write_output(text.as_bytes());
}
