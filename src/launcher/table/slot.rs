//! One run in the launcher's table: its state, and the last part of its output.

use std::collections::VecDeque;
use std::time::Duration;

use bellwether_base::codec::{Codec, Decoded, Decoder, Encoder, fields, variants};
use bellwether_base::exec::order::{
    AbnormalEnd, EndCause, Exit, ExitStatus, ListedRun, OUTPUT_KEPT_BYTES, Process, SpawnOrder,
    StartFailure, StartStage, TAIL_MAX_BYTES,
};
use bellwether_base::time::{Mono, Now, Wall};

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
    End(EndFailure),
}

/// What has gone wrong with the end of a run, and when.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EndFailure {
    pub(crate) how: AbnormalEnd,
    pub(crate) at: Wall,
}

impl Failure {
    /// Whether the launcher may not signal the processes of the run.
    pub(crate) fn is_refused_signal(self) -> bool {
        matches!(self, Self::End(EndFailure { how: AbnormalEnd::SignalRefused(_), .. }))
    }
}

/// The numbers of the stages tell the two apart.
impl Codec for Failure {
    fn encode(&self, out: &mut Encoder) {
        match self {
            Self::Start(failure) => out.put(failure),
            Self::End(failure) => out.put(failure),
        };
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        let (stage, errno, at) = input.get()?;
        if let Some(how) = AbnormalEnd::from_numbers(stage, errno) {
            return Ok(Self::End(EndFailure { how, at }));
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
    /// The run has ended.
    Ended(Exit, Option<EndFailure>),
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
    pub(crate) fn restored(listed: ListedRun, now: Now) -> Option<Self> {
        let state = match listed {
            ListedRun::Running(..) => return None,
            ListedRun::Ended(exit) => SlotState::Ended(exit, None),
            ListedRun::EndedAbnormally(exit, how, at) => {
                SlotState::Ended(exit, Some(EndFailure { how, at }))
            }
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
    pub(crate) fn report(
        &mut self,
        identify: impl FnOnce() -> Option<Process>,
    ) -> Option<ListedRun> {
        match &self.state {
            SlotState::Ended(exit, None) => Some(ListedRun::Ended(exit.clone())),
            SlotState::Ended(exit, Some(EndFailure { how, at })) => {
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
                if self.process.is_none() {
                    self.process = identify();
                }
                let process = self.process?;
                self.is_reported = true;
                Some(ListedRun::Running(process, self.started.wall))
            }
        }
    }

    /// Enters the final state. The leader has ended with `end` at `ended_at`.
    pub(crate) fn finish(&mut self, cause: EndCause, end: LeaderExit, ended_at: Now) {
        // A run that was reported as running can only end, unless it is refused.
        if let Some(Failure::Start(failure)) = self.failure
            && (!self.is_reported || failure.stage == StartStage::Refused)
        {
            self.state = SlotState::Failed(failure, self.tail.take());
            return;
        }
        let duration = ended_at.mono.since(self.started.mono);
        let exit = Exit {
            status: end.status,
            cause,
            started: self.started.wall,
            finished: ended_at.wall,
            duration_ms: u64::try_from(duration.as_millis()).unwrap_or(u64::MAX),
            cpu_ms: end.cpu_ms,
            max_rss_bytes: end.max_rss_bytes,
            output_bytes: self.tail.total_bytes(),
            tail: self.tail.take(),
        };
        let failure = match self.failure {
            // This would replace the exit status, which decides the result.
            Some(failure) if failure.is_refused_signal() && cause == EndCause::Own => None,
            Some(Failure::End(failure)) => Some(failure),
            Some(Failure::Start(_)) | None => None,
        };
        self.state = SlotState::Ended(exit, failure);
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
    pub(crate) fn with_usage(self, usage: Usage) -> Self {
        Self {
            status: self.status,
            cpu_ms: self.cpu_ms.max(usage.cpu_ms),
            max_rss_bytes: self.max_rss_bytes.max(usage.max_rss_bytes),
        }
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
fields!(EndFailure { how, at });
fields!(LeaderExit { status, cpu_ms, max_rss_bytes });
fields!(TailBuffer { bytes, limit, total });

#[cfg(test)]
mod tests {
    use super::*;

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
}
