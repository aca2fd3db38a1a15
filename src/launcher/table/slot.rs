//! One run in the launcher's table: its state, the last part of its output, and the check of its
//! order.

use std::collections::VecDeque;
use std::time::Duration;

use bellwether_base::codec::{Codec, Decoded, Decoder, Encoder, fields, variants};
use bellwether_base::exec::NICE_MAX;
use bellwether_base::exec::order::{
    AbnormalEnd, EndCause, Exit, ExitStatus, INPUT_MAX_BYTES, ListedRun, OUTPUT_KEPT_BYTES,
    Process, Program, SpawnOrder, StartFailure, StartStage, TAIL_MAX_BYTES, VARIABLES_MAX,
    WORDS_MAX,
};
use bellwether_base::exec::secret::{SECRETS_MAX, SecretRequest};
use bellwether_base::exec::unit::check_name;
use bellwether_base::time::{Mono, Now, Wall};

/// Longest working directory, in bytes, with its final NUL: PATH_MAX of Linux.
const PATH_MAX_BYTES: usize = 4_096;
/// Longest argument or variable, in bytes, with its final NUL: 32 pages, a limit of Linux.
const STRING_MAX_BYTES: usize = 128 * 1024;
/// The grace period of a supervisor, in milliseconds. systemd decides when to kill a unit, and the
/// run must stay open until then.
const UNIT_GRACE_MS: u64 = 24 * 3_600_000;

/// A run.
#[derive(Clone, Debug)]
pub(crate) struct RunSlot {
    pub(crate) state: SlotState,
    pub(crate) started: Now,
    /// The process of the run. It is looked up for the first reply that needs it.
    pub(crate) process: Option<Process>,
    /// Whether the launcher may have reported to an agent that the run is running.
    pub(crate) is_reported: bool,
    /// Why it could not start, or not end as usual.
    pub(crate) failure: Option<Failure>,
    /// Whether a process may still write to its output.
    pub(crate) has_writer: bool,
    pub(crate) timeout: Option<Duration>,
    pub(crate) kill_grace: Duration,
    pub(crate) deadline: Option<Mono>,
    pub(crate) tail: TailBuffer,
    /// How many bytes of its output the spool keeps.
    pub(crate) output_limit: u64,
}

/// What has gone wrong with a run.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Failure {
    Start(StartFailure),
    End(AbnormalEnd, Wall),
}

/// The numbers of the stages tell the two apart.
impl Codec for Failure {
    fn encode(&self, out: &mut Encoder) {
        match self {
            Self::Start(failure) => out.put(failure),
            Self::End(how, at) => out.put(how).put(at),
        };
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let (stage, errno, at) = input.get()?;
        if let Some(how) = AbnormalEnd::from_numbers(stage, errno) {
            return Ok(Self::End(how, at));
        }
        Ok(Self::Start(StartFailure { stage: StartStage::from_bytes(&[stage])?, errno, at }))
    }
}

/// How far a run has come.
#[derive(Clone, Debug)]
pub(crate) enum SlotState {
    /// Between fork(2) and execve(2).
    Starting,
    /// The program runs.
    Running,
    /// TERM has been sent; KILL follows.
    Terminating(EndCause),
    /// KILL has been sent.
    Killed(EndCause),
    /// The leader has been reaped after a signal, but other processes of the run may still be
    /// running: in their grace period, or because the launcher may not end them.
    Lingering(EndCause, LeaderExit),
    /// The run has ended at this time, but another process may still print what belongs to it.
    Draining(EndCause, LeaderExit, Now),
    /// The run has ended. With what has gone wrong with that, and when.
    Ended(Exit, Option<(AbnormalEnd, Wall)>),
    /// The run could not start. The bytes are a message about the reason, or empty.
    Failed(StartFailure, Vec<u8>),
}

impl RunSlot {
    /// A run that is ordered at `now`.
    pub(crate) fn new(order: &SpawnOrder, now: Now) -> Self {
        let grace_ms =
            if order.extras.unit.is_empty() { order.kill_grace_ms } else { UNIT_GRACE_MS };
        Self {
            state: SlotState::Starting,
            started: now,
            process: None,
            is_reported: false,
            failure: None,
            has_writer: true,
            timeout: order.timeout(),
            kill_grace: Duration::from_millis(grace_ms),
            deadline: None,
            tail: TailBuffer::new(order.tail_max_bytes as usize),
            output_limit: order.extras.output_limit.unwrap_or(OUTPUT_KEPT_BYTES),
        }
    }

    /// A run of an earlier launcher, whose end no agent has acknowledged. `None` if it had not
    /// ended.
    pub(crate) fn restored(entry: ListedRun, now: Now) -> Option<Self> {
        let state = match entry {
            ListedRun::Running(..) => return None,
            ListedRun::Ended(exit) => SlotState::Ended(exit, None),
            ListedRun::EndedAbnormally(exit, how, at) => SlotState::Ended(exit, Some((how, at))),
            ListedRun::Failed(failure) => SlotState::Failed(failure, Vec::new()),
            ListedRun::Explained(failure, text) => SlotState::Failed(failure, text),
        };
        Some(Self {
            state,
            started: now,
            process: None,
            is_reported: true,
            failure: None,
            has_writer: false,
            timeout: None,
            kill_grace: Duration::ZERO,
            deadline: None,
            tail: TailBuffer::new(0),
            output_limit: 0,
        })
    }

    /// The state of the run in the form that the launcher reports to the agent. After a run was
    /// reported as running, it can only end. `identify` returns the process of the run, and is
    /// called only if the process is needed and unknown.
    pub(crate) fn entry(
        &mut self,
        identify: impl FnOnce() -> Option<Process>,
    ) -> Option<ListedRun> {
        match &self.state {
            SlotState::Ended(exit, None) => Some(ListedRun::Ended(exit.clone())),
            SlotState::Ended(exit, Some((how, at))) => {
                Some(ListedRun::EndedAbnormally(exit.clone(), *how, *at))
            }
            SlotState::Failed(failure, text) if text.is_empty() => {
                Some(ListedRun::Failed(*failure))
            }
            SlotState::Failed(failure, text) => Some(ListedRun::Explained(*failure, text.clone())),
            SlotState::Starting
            | SlotState::Running
            | SlotState::Terminating(_)
            | SlotState::Killed(_)
            | SlotState::Lingering(..)
            | SlotState::Draining(..) => {
                self.process = self.process.or_else(identify);
                self.is_reported |= self.process.is_some();
                self.process.map(|process| ListedRun::Running(process, self.started.wall))
            }
        }
    }

    /// Whether the run has no process any more.
    pub(crate) fn is_over(&self) -> bool {
        matches!(self.state, SlotState::Ended(..) | SlotState::Failed(..))
    }

    /// How many bytes of its output are kept.
    pub(crate) fn kept_bytes(&self) -> usize {
        match &self.state {
            SlotState::Ended(exit, _) => exit.tail.len(),
            SlotState::Failed(_, text) => text.len(),
            _ => self.tail.len(),
        }
    }
}

/// The result of wait4(2) for the first process of a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct LeaderExit {
    /// How it ended.
    pub(crate) status: ExitStatus,
    /// Processor time in milliseconds.
    pub(crate) cpu_ms: u64,
    /// The largest resident set in bytes.
    pub(crate) max_rss_bytes: u64,
}

impl LeaderExit {
    /// The same end, with the usage of the whole run where that is higher.
    pub(crate) fn with(self, usage: Usage) -> Self {
        let cpu_ms = self.cpu_ms.max(usage.cpu_ms);
        Self { cpu_ms, max_rss_bytes: self.max_rss_bytes.max(usage.max_rss_bytes), ..self }
    }
}

/// What all processes of a run have used together; 0 if it is not known.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Usage {
    /// Processor time in milliseconds.
    pub(crate) cpu_ms: u64,
    /// The largest sample of their resident memory, in bytes.
    pub(crate) max_rss_bytes: u64,
}

/// The last bytes of a run's output, and the total number of bytes. An empty buffer allocates no
/// memory.
#[derive(Clone, Debug)]
pub(crate) struct TailBuffer {
    bytes: VecDeque<u8>,
    limit: u32,
    total: u64,
}

impl TailBuffer {
    /// Keeps at most `limit` bytes, and never more than [`TAIL_MAX_BYTES`].
    pub(crate) fn new(limit: usize) -> Self {
        Self { bytes: VecDeque::new(), limit: limit.min(TAIL_MAX_BYTES) as u32, total: 0 }
    }

    /// Adds output. Keeps at most the last `room` bytes of the whole output.
    pub(crate) fn push(&mut self, bytes: &[u8], room: usize) {
        self.total = self.total.saturating_add(bytes.len() as u64);
        let limit = room.min(self.limit as usize);
        let added = &bytes[bytes.len().saturating_sub(limit)..];
        let surplus = (self.bytes.len() + added.len()).saturating_sub(limit);
        self.bytes.drain(..surplus);
        self.bytes.reserve_exact(added.len());
        self.bytes.extend(added);
    }

    /// Removes and returns the bytes.
    pub(crate) fn take(&mut self) -> Vec<u8> {
        let mut bytes = Vec::from(std::mem::take(&mut self.bytes));
        bytes.shrink_to_fit();
        bytes
    }

    /// How many bytes are kept.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// The total number of output bytes, including those that were dropped.
    pub(crate) fn total_bytes(&self) -> u64 {
        self.total
    }
}

// The next program after an upgrade reads these.
fields!(RunSlot {
    state,
    started,
    process,
    is_reported,
    failure,
    has_writer,
    timeout,
    kill_grace,
    deadline,
    tail,
    output_limit,
});
variants!(SlotState "state of a run" {
    Starting = 0,
    Running = 1,
    Terminating = 2 (cause),
    Killed = 3 (cause),
    Lingering = 4 (cause, end),
    Draining = 5 (cause, end, at),
    Ended = 6 (exit, failure),
    Failed = 7 (failure, text),
});
fields!(LeaderExit { status, cpu_ms, max_rss_bytes });
fields!(TailBuffer { bytes, limit, total });

/// Whether `order` may be carried out. The agent talks to the network, so the launcher checks its
/// orders again.
pub(crate) fn is_allowed(order: &SpawnOrder) -> bool {
    let fits = |text: &str, limit: usize| !text.contains('\0') && text.len() < limit;
    let has_program = match &order.program {
        _ if !order.extras.unit.is_empty() => check_name(&order.extras.unit).is_ok(),
        Program::Words(words) => {
            words.first().is_some_and(|program| !program.is_empty())
                && words.len() <= WORDS_MAX
                && words.iter().all(|word| fits(word, STRING_MAX_BYTES))
        }
        Program::Shell(text) => !text.is_empty() && fits(text, STRING_MAX_BYTES),
    };
    let is_variable = |(name, value): &(String, String)| {
        // The limit of Linux applies to the whole text `NAME=value`.
        let left = STRING_MAX_BYTES.saturating_sub(name.len() + 1);
        !name.is_empty() && !name.contains('=') && fits(name, STRING_MAX_BYTES) && fits(value, left)
    };
    has_program
        && order.env.len() <= VARIABLES_MAX
        && order.env.iter().all(is_variable)
        && order.cwd.as_ref().is_none_or(|cwd| cwd.starts_with('/') && fits(cwd, PATH_MAX_BYTES))
        && order.tail_max_bytes as usize <= TAIL_MAX_BYTES
        && order.extras.input.len() <= INPUT_MAX_BYTES
        && order.extras.secrets.len() <= SECRETS_MAX
        && order.extras.secrets.iter().all(SecretRequest::is_valid)
        && order.extras.limits.nice.is_none_or(|nice| nice <= NICE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::order;

    #[test]
    fn the_last_bytes_stay_and_all_are_counted() {
        for (limit, room, pushes, kept) in [
            (4, 100, &["ab", "cd", "ef"][..], "cdef"),
            (4, 100, &["abcdefgh"][..], "efgh"),
            (4, 100, &["abc", "defghijk"][..], "hijk"),
            (4, 2, &["abc", "d"][..], "cd"),
            (0, 100, &["abc"][..], ""),
            (4, 100, &[][..], ""),
        ] {
            let mut tail = TailBuffer::new(limit);
            for bytes in pushes.iter() {
                tail.push(bytes.as_bytes(), room);
            }
            let total: usize = pushes.iter().map(|bytes| bytes.len()).sum();
            assert_eq!(tail.total_bytes(), total as u64);
            assert_eq!(tail.take(), kept.as_bytes(), "{limit} {room} {pushes:?}");
            assert_eq!(tail.len(), 0);
        }
        let mut tail = TailBuffer::new(usize::MAX);
        assert_eq!(tail.bytes.capacity(), 0, "a silent run takes nothing");
        tail.push(&vec![b'x'; 3 * TAIL_MAX_BYTES], usize::MAX);
        assert_eq!(tail.len(), TAIL_MAX_BYTES);
    }

    #[test]
    fn an_order_is_refused_for_each_thing_that_can_be_wrong() {
        let words = |count: usize| Program::Words(vec!["x".into(); count]);
        let shell = |text: String| Program::Shell(text);
        let long = "x".repeat(STRING_MAX_BYTES);
        let path = "/".repeat(PATH_MAX_BYTES);
        let fine = |change: &dyn Fn(&mut SpawnOrder)| {
            let mut order = order(1, words(1));
            change(&mut order);
            is_allowed(&order)
        };
        assert!(fine(&|_| {}));
        for (program, wanted) in [
            (words(WORDS_MAX), true),
            (words(WORDS_MAX + 1), false),
            (words(0), false),
            (Program::Words(vec![String::new()]), false),
            (Program::Words(vec!["a".into(), "b\0".into()]), false),
            (Program::Words(vec!["a".into(), String::new()]), true),
            (shell(String::new()), false),
            (shell(long[1..].into()), true),
            (shell(long.clone()), false),
        ] {
            assert_eq!(fine(&|order| order.program = program.clone()), wanted);
        }
        for (count, name, value, wanted) in [
            (VARIABLES_MAX, "A", "b=c", true),
            (VARIABLES_MAX + 1, "A", "", false),
            (1, "", "", false),
            (1, "A=B", "", false),
            (1, "A\0", "", false),
            (1, "A", "\0", false),
            (1, "A", &long[3..], true),
            (1, "A", &long[2..], false),
        ] {
            let env = vec![(name.to_string(), value.to_string()); count];
            assert_eq!(fine(&|order| order.env = env.clone()), wanted, "{count} {name:?}");
        }
        for (cwd, wanted) in [
            ("/tmp", true),
            ("tmp", false),
            ("", false),
            ("/a\0", false),
            (&path[1..], true),
            (&path, false),
        ] {
            assert_eq!(fine(&|order| order.cwd = Some(cwd.into())), wanted);
        }
        for (length, wanted) in [(INPUT_MAX_BYTES, true), (INPUT_MAX_BYTES + 1, false)] {
            assert_eq!(fine(&|order| order.extras.input = "x".repeat(length)), wanted);
        }
        for (nice, wanted) in [(NICE_MAX, true), (NICE_MAX + 1, false)] {
            assert_eq!(fine(&|order| order.extras.limits.nice = Some(nice)), wanted);
        }
        for (count, name, variable, wanted) in [
            (SECRETS_MAX, "a.b", Some("A"), true),
            (SECRETS_MAX + 1, "a", None, false),
            (1, "../a", None, false),
            (1, "/a", None, false),
            (1, "", None, false),
            (1, "a", Some("A=B"), false),
            (1, "a", Some("PATH"), false),
        ] {
            let secret = SecretRequest { name: name.into(), variable: variable.map(str::to_owned) };
            assert_eq!(fine(&|order| order.extras.secrets = vec![secret.clone(); count]), wanted);
        }
        for (unit, wanted) in [("a.service", true), ("../a.service", false), ("*.service", false)] {
            let start_unit = |order: &mut SpawnOrder| {
                order.program = words(0);
                order.extras.unit = unit.into();
            };
            assert_eq!(fine(&start_unit), wanted, "{unit}");
        }
        let tail = TAIL_MAX_BYTES as u32;
        assert!(fine(&|order| order.tail_max_bytes = tail));
        assert!(!fine(&|order| order.tail_max_bytes = tail + 1));
    }
}
