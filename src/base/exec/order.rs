//! The messages about processes between an agent and its launcher.
//!
//! The launcher owns the processes and decides nothing. So a [`SpawnOrder`] contains everything
//! that a start depends on, and an [`Exit`] contains everything that is known about the end of a
//! process.

use std::time::Duration;

use super::leftover::{Leftover, LeftoverQuestion};
use super::secret::SecretRequest;
use super::unit::UnitFailure;
use super::{ProcessLimits, RunLimits};
use crate::codec::{Codec, DecodeError, Decoded, Decoder, Encoder, fields, variants};
use crate::ident::{BootId, Instance, NodeId, RunId};
use crate::time::{Mono, Wall};

/// Most words in the command line of an order.
pub const WORDS_MAX: usize = 4_096;
/// Most variables in the environment of an order.
pub const VARIABLES_MAX: usize = 4_096;
/// Most bytes of the [`SpawnExtras::input`] of a job.
pub const INPUT_MAX_BYTES: usize = 64 * 1024;
/// The same for a delivery.
pub const DELIVERY_INPUT_MAX_BYTES: usize = 900 * 1024;
/// How many bytes of the output of a run stay on its node, unless the order says another number.
pub const OUTPUT_KEPT_BYTES: u64 = 16 * 1024 * 1024;
/// Most bytes of output that an [`Exit`] carries.
pub const TAIL_MAX_BYTES: usize = 16 * 1024;

/// The scripts that stand for a program whose output is discarded. The launcher of 0.8.0 runs them.
/// A later one leaves out the shell, which would change the environment and hide a failed start.
const DISCARDING: [(Discarded, &str); 3] = [
    (Discarded { stdout: true, stderr: false }, r#"exec "$@" >/dev/null"#),
    (Discarded { stdout: false, stderr: true }, r#"exec "$@" 2>/dev/null"#),
    (Discarded { stdout: true, stderr: true }, r#"exec "$@" >/dev/null 2>&1"#),
];

/// The streams of a process that go to `/dev/null`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Discarded {
    /// Its standard output.
    pub stdout: bool,
    /// Its standard error.
    pub stderr: bool,
}

/// The program to execute.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Program {
    /// A program, looked up in the order's `PATH` unless it holds a slash, and its arguments.
    Words(Vec<String>),
    /// A text for `/bin/sh -c`.
    Shell(String),
}

impl Program {
    /// The program with these words.
    pub fn of(words: &[&str]) -> Self {
        Self::Words(words.iter().map(|word| (*word).to_owned()).collect())
    }

    /// The program with these `words`, of whose output a part may be `discarded`.
    pub fn discarding(discarded: Discarded, words: Vec<String>) -> Self {
        let Some((_, script)) = DISCARDING.iter().find(|(it, _)| *it == discarded) else {
            return Self::Words(words);
        };
        let shell = ["/bin/sh", "-c", script, "sh"].map(str::to_owned);
        // A node would take a longer order for a damaged message.
        if shell.len() + words.len() > WORDS_MAX {
            return Self::Words(words);
        }
        Self::Words(shell.into_iter().chain(words).collect())
    }

    /// The arguments from which [`Self::discarding`] has made these `words`.
    pub fn split_discarding(words: &[String]) -> (Discarded, &[String]) {
        for (discarded, script) in DISCARDING {
            if let Some((shell, rest @ [_, ..])) = words.split_first_chunk::<4>()
                && *shell == ["/bin/sh", "-c", script, "sh"]
            {
                return (discarded, rest);
            }
        }
        (Discarded::default(), words)
    }

    /// Whether it is one of the programs of an HTTP job.
    pub fn sends_request(&self) -> bool {
        self.wraps_curl() || matches!(self, Self::Words(words) if *words == super::CURL)
    }

    /// Whether it is [`REQUEST`](super::REQUEST).
    pub fn wraps_curl(&self) -> bool {
        matches!(self, Self::Words(words) if *words == super::REQUEST)
    }
}

/// One process to start.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SpawnOrder {
    /// The run. If the launcher has it in its table, it responds with its state and starts nothing.
    pub run: RunId,
    /// The launcher that may carry out the order. Any other launcher refuses it.
    pub instance: Instance,
    /// The program to execute.
    pub program: Program,
    /// The environment. The launcher adds `PATH`, `HOME`, `USER`, `LOGNAME`, `SHELL` and `LANG` if
    /// they are missing, and the variables of [`SpawnExtras::secrets`].
    pub env: Vec<(String, String)>,
    /// The working directory; the home directory of the user if `None`.
    pub cwd: Option<String>,
    /// How long it may run before it is terminated, in milliseconds; 0 means no limit.
    pub timeout_ms: u64,
    /// The time from SIGTERM to SIGKILL, in milliseconds.
    pub kill_grace_ms: u64,
    /// How many of the last bytes of output to keep, at most [`TAIL_MAX_BYTES`].
    pub tail_max_bytes: u32,
    /// Further properties of the process.
    pub extras: Box<SpawnExtras>,
}

impl SpawnOrder {
    /// How long the process may run; `None` means no limit.
    pub fn timeout(&self) -> Option<Duration> {
        if self.timeout_ms == 0 { None } else { Some(Duration::from_millis(self.timeout_ms)) }
    }

    /// The value that the order gives the variable `name`. Of several, the last applies.
    pub fn variable(&self, name: &str) -> Option<&str> {
        self.env.iter().rfind(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }
}

/// Properties of a process that many orders do without.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SpawnExtras {
    /// The standard input, at most [`INPUT_MAX_BYTES`] for a job.
    pub input: String,
    /// How many bytes of its output stay on the node, if not [`OUTPUT_KEPT_BYTES`].
    pub output_limit: Option<u64>,
    /// Limits of the process. The niceness is at most [`NICE_MAX`](super::NICE_MAX).
    pub limits: ProcessLimits,
    /// The user of the process; if empty, the launcher chooses it.
    pub user: String,
    /// Limits of all processes together.
    pub run_limits: RunLimits,
    /// The secrets without which it must not start, at most
    /// [`SECRETS_MAX`](super::secret::SECRETS_MAX).
    pub secrets: Vec<SecretRequest>,
    /// Whether the other processes of the run are ended when the first one has exited.
    pub kills_leftovers: bool,
    /// The number that the account of `user` must have.
    pub uid: Option<u32>,
    /// The systemd unit to start in place of the program; empty if there is none.
    pub unit: String,
}

impl SpawnOrder {
    /// Where [`CALL_MARK`](super::CALL_MARK) is in `env`, if a caller may carry out the order.
    pub fn call_mark(&self) -> Option<usize> {
        if !self.program.wraps_curl() {
            return None;
        }
        self.env.iter().position(|(name, _)| name == super::CALL_MARK)
    }
}

impl SpawnExtras {
    /// Whether there is none of these properties.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// How many optional parts the encoding has: all up to the last one that is not empty.
    fn optional_parts(&self) -> u8 {
        if self.kills_leftovers || self.uid.is_some() || !self.unit.is_empty() {
            4
        } else if !self.secrets.is_empty() {
            3
        } else if self.run_limits != RunLimits::default() {
            2
        } else if !self.user.is_empty() {
            1
        } else {
            0
        }
    }
}

/// A process, and the data that distinguish it from later processes with the same number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Process {
    /// The process id, also that of its session and group.
    pub pid: u32,
    /// When it started, in clock ticks since the system booted (field 22 of proc_pid_stat(5)).
    pub start_ticks: u64,
    /// The boot of the system during which both numbers are valid.
    pub boot: BootId,
}

impl Process {
    /// When it started, to a hundredth of a second. `None` if /proc hides that.
    pub fn started(&self) -> Option<Mono> {
        if self.start_ticks == 0 {
            return None;
        }
        // Linux has 100 of these ticks in a second on all processors that this program supports.
        Some(Mono(self.start_ticks.saturating_mul(10_000_000)))
    }
}

/// How a process ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ExitStatus {
    /// It exited with this code.
    Code(i32),
    /// This signal ended it.
    Signal(i32),
}

/// Why a process has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum EndCause {
    /// It ended by itself.
    Own,
    /// The launcher terminated it when its timeout had passed.
    TimedOut,
    /// The launcher killed it because the agent requested that.
    Killed,
}

/// Everything that is known about a process that has ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Exit {
    /// How it ended.
    pub status: ExitStatus,
    /// Why it ended.
    pub cause: EndCause,
    /// When it was started, by the launcher's wall clock.
    pub started: Wall,
    /// When it ended, by the launcher's wall clock.
    pub finished: Wall,
    /// How long it ran, by the monotonic clock, in milliseconds.
    pub duration_ms: u64,
    /// User and system processor time in milliseconds: of the cgroup of the run, or else of the
    /// process and its reaped children.
    pub cpu_ms: u64,
    /// The largest resident set in bytes: of one process, or of all together if that was sampled.
    /// It is at least that of the launcher.
    pub max_rss_bytes: u64,
    /// The total number of bytes of output.
    pub output_bytes: u64,
    /// The last bytes of output.
    pub tail: Vec<u8>,
}

/// What is known about the end of a process whose launcher is gone.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OrphanEnd {
    /// How it ended.
    pub status: ExitStatus,
    /// How many bytes of output the launcher has read.
    pub output_bytes: u64,
    /// The last of these bytes, at most [`TAIL_MAX_BYTES`].
    pub tail: Vec<u8>,
}

/// The step that failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StartStage {
    /// Making pipes for output and errors.
    Pipe,
    /// fork(2).
    Fork,
    /// Creating a session.
    Session,
    /// Standard input, output and error.
    Descriptors,
    /// Resource limits.
    Limits,
    /// Supplementary groups, group or user.
    User,
    /// The working directory.
    Directory,
    /// execve(2).
    Exec,
    /// The launcher's table is full, the order breaks one of its limits, or it lacks a secret.
    Refused,
}

/// What has gone wrong with the end of a run whose program was executed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AbnormalEnd {
    /// The launcher may not send signals to its processes: the errno(3).
    SignalRefused(i32),
    /// The launcher was stopped, and has therefore ended the run.
    LauncherStopped,
    /// The processes of the run have reached [`RunLimits::memory`], and were killed.
    MemoryLimit,
    /// The kernel has killed a process of the run, because the machine or the service had no
    /// memory.
    OutOfMemory,
    /// systemd has not started the unit, because a condition of it is false.
    ConditionFalse,
    /// The unit was not started, because it is active already.
    AlreadyActive,
    /// Like `LauncherStopped`, at a shutdown of the host.
    Shutdown,
    /// The unit was not started, because the deadline of the order had passed.
    DeadlinePassed,
    /// The unit has not succeeded.
    Unit(UnitFailure),
}

/// The number of the first [`AbnormalEnd::Unit`].
const FIRST_UNIT_STAGE: u8 = 32;

impl AbnormalEnd {
    /// All formats write this like a failed start: a number that follows those of [`StartStage`],
    /// and an errno(3).
    pub fn to_numbers(self) -> (u8, i32) {
        match self {
            Self::SignalRefused(errno) => (9, errno),
            Self::LauncherStopped => (10, 0),
            Self::MemoryLimit => (11, 0),
            Self::OutOfMemory => (12, 0),
            Self::ConditionFalse => (13, 0),
            Self::AlreadyActive => (14, 0),
            Self::Shutdown => (15, 0),
            Self::DeadlinePassed => (16, 0),
            Self::Unit(failure) => (FIRST_UNIT_STAGE + failure.kind(), 0),
        }
    }

    /// The reverse of [`AbnormalEnd::to_numbers`]; `None` for a failed start.
    pub fn from_numbers(stage: u8, errno: i32) -> Option<Self> {
        if let Some(kind) = stage.checked_sub(FIRST_UNIT_STAGE)
            && errno == 0
        {
            return UnitFailure::from_bytes(&[kind]).ok().map(Self::Unit);
        }
        let all = [
            Self::SignalRefused(errno),
            Self::LauncherStopped,
            Self::MemoryLimit,
            Self::OutOfMemory,
            Self::ConditionFalse,
            Self::AlreadyActive,
            Self::Shutdown,
            Self::DeadlinePassed,
        ];
        all.into_iter().find(|end| end.to_numbers() == (stage, errno))
    }
}

/// Why a process could not be started.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StartFailure {
    /// The step.
    pub stage: StartStage,
    /// The errno(3) of the failure; 0 if there is none.
    pub errno: i32,
    /// When it failed, by the launcher's wall clock.
    pub at: Wall,
}

/// One run in a launcher's table.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ListedRun {
    /// A process that has not been reaped, and when it was started.
    Running(Process, Wall),
    /// Ended, and not yet acknowledged by the agent.
    Ended(Exit),
    /// Never started, and not yet acknowledged by the agent.
    Failed(StartFailure),
    /// Like `Failed`, with a message that says what was wrong and what would be right.
    Explained(StartFailure, Vec<u8>),
    /// Like `Ended`, but something has gone wrong with the end, at this time.
    EndedAbnormally(Exit, AbnormalEnd, Wall),
}

/// A message from an agent to its launcher.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LauncherCommand {
    /// Start this process.
    Spawn(SpawnOrder),
    /// Terminate a run: send SIGTERM to its processes, then SIGKILL after the grace period of its
    /// order.
    Kill(RunId),
    /// Forget this run, because the agent has its end on disk.
    Ack(RunId),
    /// Terminate all processes of a run that a launcher that is gone has begun with this process.
    /// [`LauncherEvent::OrphanEnded`] follows.
    KillOrphan(RunId, Process),
    /// List or end what ended runs have left. [`LauncherEvent::Leftovers`] may follow.
    Leftovers(LeftoverQuestion),
}

/// A message from a launcher to its agent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LauncherEvent {
    /// The first message of a connection: the identity of the launcher, and the runs in its table.
    Welcome {
        /// The launcher process.
        instance: Instance,
        /// Its table, sorted by run.
        table: Vec<(RunId, ListedRun)>,
    },
    /// A run has changed, or was ordered again.
    Run(RunId, ListedRun),
    /// The order named another instance.
    Refused(RunId),
    /// The users for whose jobs the role `write` is enough. There are none until this comes.
    AnyWriter(Vec<String>),
    /// No process is left of the run of a [`LauncherCommand::KillOrphan`].
    OrphanEnded(RunId),
    /// The response for a [`LeftoverQuestion::asker`]; `None` if the launcher cannot tell.
    Leftovers((NodeId, u64), Option<Vec<Leftover>>),
    /// The connection has ended.
    Gone,
}

// An order is always the last part of a message.
fields!(SpawnOrder {
    run,
    instance,
    program,
    env,
    cwd,
    timeout_ms,
    kill_grace_ms,
    tail_max_bytes,
    extras: TrailingExtras
});

/// Empty parts at the end have no bytes.
impl Codec for SpawnExtras {
    fn encode(&self, out: &mut Encoder) {
        out.put(&self.input).put(&self.output_limit).put(&self.limits);
        let parts = self.optional_parts();
        if parts >= 1 {
            out.put(&self.user);
        }
        if parts >= 2 {
            out.put(&self.run_limits);
        }
        if parts >= 3 {
            out.put(&self.secrets);
        }
        if parts >= 4 {
            out.put(&self.kills_leftovers).put(&self.uid).put(&self.unit);
        }
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let mut extras = Self {
            input: input.get()?,
            output_limit: input.get()?,
            limits: input.get()?,
            ..Self::default()
        };
        let mut parts = 0;
        if input.remaining() > 0 {
            extras.user = input.get()?;
            parts = 1;
        }
        if input.remaining() > 0 {
            extras.run_limits = input.get()?;
            parts = 2;
        }
        if input.remaining() > 0 {
            extras.secrets = input.get()?;
            parts = 3;
        }
        if input.remaining() > 0 {
            extras.kills_leftovers = input.get()?;
            extras.uid = input.get()?;
            extras.unit = input.get()?;
            parts = 4;
        }
        // Each value has one encoding, so refuse fields that the encoder leaves out.
        if parts != extras.optional_parts() {
            return Err(DecodeError::Invalid("last extra"));
        }
        Ok(extras)
    }
}

/// Encodes nothing if there are no extras.
enum TrailingExtras {}

impl TrailingExtras {
    fn encode(extras: &SpawnExtras, out: &mut Encoder) {
        if !extras.is_empty() {
            out.put(extras);
        }
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Box<SpawnExtras>> {
        if input.remaining() == 0 {
            return Ok(Box::default());
        }
        let extras: SpawnExtras = input.get()?;
        if extras.is_empty() {
            Err(DecodeError::Invalid("list of extras"))
        } else {
            Ok(Box::new(extras))
        }
    }
}

variants!(Program "program" { Words = 0 (words), Shell = 1 (text) });

fields!(Process { pid, start_ticks as _, boot as _ });

fields!(Exit {
    status,
    cause,
    started,
    finished,
    duration_ms,
    cpu_ms,
    max_rss_bytes,
    output_bytes,
    tail: OutputTail
});

variants!(ExitStatus "exit status" { Code = 0 (code), Signal = 1 (signal) });
variants!(EndCause "cause of an exit" { Own = 0, TimedOut = 1, Killed = 2 });

/// The last output of a run, at most [`TAIL_MAX_BYTES`].
pub enum OutputTail {}

impl OutputTail {
    /// Encodes a tail.
    pub fn encode(tail: &Vec<u8>, out: &mut Encoder) {
        out.put(tail);
    }

    /// Decodes a tail.
    ///
    /// # Errors
    /// If it is too long.
    pub fn decode(input: &mut Decoder<'_>) -> Decoded<Vec<u8>> {
        let tail: Vec<u8> = input.get()?;
        if tail.len() <= TAIL_MAX_BYTES {
            Ok(tail)
        } else {
            Err(DecodeError::Invalid("length of an output tail"))
        }
    }
}

variants!(ListedRun "entry" {
    Running = 0 (process, started),
    Ended = 1 (exit),
    Failed = 2 (failure),
    Explained = 3 (failure, text: OutputTail),
    EndedAbnormally = 4 (exit, how, at),
});
variants!(LauncherCommand "kind" {
    Spawn = 2 (order),
    Kill = 3 (run),
    Ack = 4 (run),
    KillOrphan = 9 (run, process),
    Leftovers = 10 (question),
});

fields!(StartFailure { stage, errno, at });

variants!(StartStage "stage" {
    Pipe = 0,
    Fork = 1,
    Session = 2,
    Descriptors = 3,
    Limits = 4,
    User = 5,
    Directory = 6,
    Exec = 7,
    Refused = 8,
});

impl Codec for AbnormalEnd {
    fn encode(&self, out: &mut Encoder) {
        let (stage, errno) = self.to_numbers();
        out.u8(stage).i32(errno);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let (stage, errno) = input.get()?;
        Self::from_numbers(stage, errno).ok_or(DecodeError::Invalid("stage"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_on_disk_are_decoded_as_they_were_encoded() {
        for (status, cause) in [
            (ExitStatus::Code(0), EndCause::Own),
            (ExitStatus::Code(255), EndCause::TimedOut),
            (ExitStatus::Signal(9), EndCause::Killed),
        ] {
            let exit = Exit {
                status,
                cause,
                started: Wall(5),
                finished: Wall(-7),
                duration_ms: 1,
                cpu_ms: 2,
                max_rss_bytes: 3,
                output_bytes: 4,
                tail: b"bye\n".to_vec(),
            };
            assert_eq!(Exit::from_bytes(&exit.to_bytes()), Ok(exit));
        }
    }

    /// Runs logs hold these bytes, and other nodes and running launchers accept no others.
    #[test]
    fn extras_end_after_their_last_part_that_is_not_empty() {
        let limits = ProcessLimits { nice: Some(7), ..ProcessLimits::default() };
        let plain =
            SpawnExtras { input: "a".into(), output_limit: Some(5), limits, ..Default::default() };
        let start = b"\x01\0\0\0a\x01\x05\0\0\0\0\0\0\0\0\0\0\0\x01\x07\0\0\0\0\0\0\0";
        let run_limits = RunLimits { tasks: Some(9), ..RunLimits::default() };
        let secrets = vec![SecretRequest { name: "c".into(), variable: None }];
        // Each row has the number of zeros for the empty parts, and the bytes that follow them.
        for (extras, zeros, end) in [
            (plain.clone(), 0, &b""[..]),
            (SpawnExtras { user: "b".into(), ..plain.clone() }, 0, b"\x01\0\0\0b"),
            (SpawnExtras { run_limits, ..plain.clone() }, 4, b"\0\0\x01\x09\0\0\0\0\0\0\0"),
            (SpawnExtras { secrets, ..plain.clone() }, 7, b"\x01\0\0\0\x01\0\0\0c\0"),
            (SpawnExtras { kills_leftovers: true, ..plain.clone() }, 11, b"\x01\0\0\0\0\0"),
            (SpawnExtras { uid: Some(3), ..plain.clone() }, 11, b"\0\x01\x03\0\0\0\0\0\0\0"),
            (SpawnExtras { unit: "d".into(), ..plain }, 11, b"\0\0\x01\0\0\0d"),
        ] {
            let bytes = [&start[..], &vec![0; zeros], end].concat();
            assert_eq!(extras.to_bytes(), bytes, "{extras:?}");
            assert_eq!(SpawnExtras::from_bytes(&bytes).as_ref(), Ok(&extras));
            for more in 1..=17 {
                let longer = [&bytes[..], &vec![0; more]].concat();
                assert!(SpawnExtras::from_bytes(&longer).is_err(), "{more} after {extras:?}");
            }
        }
    }

    #[test]
    fn a_tail_above_its_limit_is_refused() {
        let exit = |length| Exit {
            status: ExitStatus::Code(0),
            cause: EndCause::Own,
            started: Wall(0),
            finished: Wall(0),
            duration_ms: 0,
            cpu_ms: 0,
            max_rss_bytes: 0,
            output_bytes: 0,
            tail: vec![b'x'; length],
        };
        for (length, fits) in [(TAIL_MAX_BYTES, true), (TAIL_MAX_BYTES + 1, false)] {
            assert_eq!(Exit::from_bytes(&exit(length).to_bytes()).is_ok(), fits, "{length}");
        }
    }
}
