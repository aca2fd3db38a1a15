//! The process that starts a unit and follows it to its end.
//!
//! It keeps the unit's file locked, and only the holder of that lock judges. A supervisor that has
//! outlived its launcher thus still writes the outcome, while that of the next launcher prints the
//! output from the beginning, stops the unit if it must, and judges if the first one dies.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use bellwether_base::exec::order::ExitStatus;
use bellwether_base::exec::unit::timer_warning;
use bellwether_base::time::{Mono, Wall};
use bellwether_sys::signal::{Signal, SignalPipe};
use bellwether_sys::{clock, file};

use super::bus::{Bus, Properties};
use super::journal;
use super::record::{Attempt, Origin, Outcome, Record, UnitEnd};
use super::verdict::{self, FAILED, Verdict, get};

/// The first argument of a supervisor that starts its unit. The second is the directory of the run.
pub(crate) const START: &str = "job-unit";
/// The first argument of one that continues a run.
pub(crate) const RESUME: &str = "job-unit-resume";

/// The shortest and the longest pause between two reads of the journal.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// Within these limits, the pause is this many times as long as the last read.
const PAUSE_FACTOR: u32 = 20;
/// How long systemd may be out of reach before the result counts as unknown.
const SILENCE_MAX: Duration = Duration::from_secs(120);

/// Is a supervisor until its run has ended, if `args` are those of one.
pub fn supervise(args: &[OsString]) -> Option<ExitCode> {
    let [mode, dir] = args else { return None };
    if ![START, RESUME].map(OsStr::new).contains(&mode.as_os_str()) {
        return None;
    }
    let ended = Supervisor::open(dir.as_ref()).and_then(|mut it| it.run(mode == START));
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
    /// Whether there may have been a time when no supervisor held the unit.
    has_gap: bool,
    must_stop: bool,
    has_warned: bool,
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
            has_gap: false,
            must_stop: false,
            has_warned: false,
        })
    }

    fn run(&mut self, starts: bool) -> io::Result<()> {
        self.has_gap = !starts;
        if starts && let Some(verdict) = self.start()? {
            self.conclude(verdict, 0)?;
        }
        let outcome = self.follow()?;
        if let Some(attempt) = Attempt::read(&self.dir) {
            self.print_output(&attempt, Some(outcome.at.wall));
            if outcome.end != UnitEnd::Exited(ExitStatus::Code(0)) {
                let attempt = Attempt { namespace: String::new(), ..attempt };
                let fields = ["_PID=1".into(), format!("UNIT={}", self.name)];
                let _ = journal::print(&attempt, &fields, None, Some(outcome.at.wall));
            }
        }
        print(&outcome.message);
        Ok(())
    }

    /// Starts the unit, or says why not.
    fn start(&mut self) -> io::Result<Option<Verdict>> {
        let name = self.name.clone();
        let is_taken = !file::lock_exclusive(&self.lock)?;
        let unit = match self.ask(|bus| bus.properties(&name)) {
            Ok(unit) => unit,
            Err(why) => {
                let remedy = "the node needs systemd and the system bus of D-Bus";
                return Ok(Some((FAILED, format!("cannot be started: {why}; {remedy}"))));
            }
        };
        let warnings = self.warnings(&unit);
        if let Some(refusal) = verdict::refusal(&name, &unit, is_taken) {
            print(&warnings);
            return Ok(Some(refusal));
        }
        // The supervisor of the next launcher may have been faster.
        if self.must_stop()? || Outcome::read(&self.dir).is_some() {
            return Ok(Some((FAILED, "was not started".into())));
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
        // The call may have worked despite an error, so only the state of the unit decides.
        if let Err(why) = self.ask(|bus| bus.manager("StartUnit", "ss", &[&name, "replace"])) {
            print(&format!("bellwether: {name} may not have started: {why}\n"));
        }
        Ok(None)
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
            return self.conclude((FAILED, why.into()), 0).map(|()| true);
        };
        let mut attempt = known.clone();
        let Some(mut verdict) = verdict::judge(unit, &mut attempt, self.has_gap) else {
            if attempt != known {
                // Only a later supervisor needs it, and this one notes it again.
                let _ = attempt.write(&self.dir);
            }
            return Ok(false);
        };
        // At a shutdown, systemd stops the unit and the launcher in any order.
        let target = self.ask(|bus| bus.properties("shutdown.target"));
        if target.is_ok_and(|target| verdict::is_busy(&target)) {
            verdict = (UnitEnd::Shutdown, "was stopped, because the system shuts down".into());
        }
        let _ = journal::sync(&attempt);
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
            self.print_output(attempt, None);
        }
        let now = clock::mono();
        now + (now.since(begun) * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX)
    }

    fn print_output(&mut self, attempt: &Attempt, until: Option<Wall>) {
        if !std::mem::replace(&mut self.has_warned, true) {
            print(&attempt.warnings);
        }
        let cursor = self.dir.join(format!("cursor.{}", std::process::id()));
        let fields = [format!("_SYSTEMD_UNIT={}", self.name)];
        // An earlier call that fails leaves its part to the last one.
        if let Err(why) = journal::print(attempt, &fields, Some(&cursor), until)
            && until.is_some()
        {
            print(&format!("bellwether: output may be missing: journalctl: {why}\n"));
        }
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
        let connect = || Bus::connect().and_then(|mut bus| bus.hold(&self.name).map(|()| bus));
        let bus = self.bus.take().map_or_else(connect, Ok);
        match bus.and_then(|mut bus| Ok((call(&mut bus)?, bus))) {
            Ok((reply, bus)) => {
                self.bus = Some(bus);
                reply
            }
            Err(error) => {
                self.has_gap = true;
                Err(format!("cannot reach systemd: {error}"))
            }
        }
    }
}

fn print(text: &str) {
    // The launcher may be gone.
    let _ = io::stdout().write_all(text.as_bytes());
}
