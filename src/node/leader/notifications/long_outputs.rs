//! Fetches the output for a mail from the node of its run, because the journal has only its end.
//!
//! Only the first attempt has this. A mail server may refuse a long mail, and the retry must then
//! get through.

use std::ops::Range;
use std::time::Duration;

use bellwether_base::exec::output::{OutputPart, OutputQuestion};
use bellwether_base::ident::{Index, NodeId, RunId, StreamId};
use bellwether_base::time::Mono;
use bellwether_notification::{MAILED_OUTPUT_MAX_BYTES, OpenMessage, mailed_run};
use bellwether_scheduler::run::dispatch::Dispatch;

use crate::leader::{Leader, LeaderContext};
use crate::output_reader::OutputsFor;

/// How long a mail waits for each part.
const PART_TIMEOUT: Duration = Duration::from_secs(5);

/// An output that is being fetched.
pub(super) struct LongOutput {
    run: RunId,
    /// The record with the end of the run.
    record: Index,
    fetched: Vec<u8>,
    /// The offsets between `fetched` and `tail`.
    missing: Range<u64>,
    tail: Vec<u8>,
    pub(super) late_at: Mono,
}

impl LongOutput {
    /// Asks for the first part, if `message` needs more than the `outputs` from the journal.
    pub(super) fn begin(
        cx: &mut LeaderContext<'_>,
        message: &OpenMessage,
        outputs: &[(Index, Option<Vec<u8>>)],
        dispatch: &Dispatch,
    ) -> Option<Self> {
        let [(record, tail)] = outputs else { return None };
        let state = cx.replica.state();
        let execution = mailed_run(state, &message.recipient, &message.shown(state))?;
        let run = execution.id();
        let total = execution.run.outcome()?.output_bytes;
        let tail = tail.clone().unwrap_or_default();
        let start = total.saturating_sub(MAILED_OUTPUT_MAX_BYTES as u64);
        let missing = start..total.saturating_sub(tail.len() as u64);
        let can_respond = dispatch.is_reachable(run.node);
        if missing.is_empty() || message.attempt > 1 || !can_respond {
            return None;
        }
        let late_at = cx.now.mono;
        let mut output = Self { run, record: *record, fetched: Vec::new(), missing, tail, late_at };
        output.ask(cx);
        Some(output)
    }

    /// The number of its questions. No other run has it, not even after a restart.
    fn number(&self) -> u64 {
        StreamId::from(OutputsFor::Notification(self.record.0)).0
    }

    fn ask(&mut self, cx: &mut LeaderContext<'_>) {
        self.late_at = cx.now.mono + PART_TIMEOUT;
        let question = OutputQuestion {
            number: self.number(),
            run: self.run,
            offset: self.missing.start,
            wants_ranges: false,
        };
        cx.effects.read_output(cx.local.me(), question);
    }

    /// Returns whether there is more to fetch.
    fn add(&mut self, part: &OutputPart) -> bool {
        if part.bytes.is_empty() || part.start != self.missing.start {
            return false;
        }
        let count = part.bytes.len().min((self.missing.end - self.missing.start) as usize);
        self.fetched.extend_from_slice(&part.bytes[..count]);
        self.missing.start += count as u64;
        !self.missing.is_empty()
    }

    /// The end of the output, without a gap.
    fn into_bytes(self) -> Vec<u8> {
        if self.missing.is_empty() { [self.fetched, self.tail].concat() } else { self.tail }
    }
}

impl Leader {
    /// Handles the response of the node `from` to the question with this `number`.
    pub(crate) fn mailed_part_received(
        &mut self,
        cx: &mut LeaderContext<'_>,
        from: NodeId,
        number: u64,
        part: &OutputPart,
    ) {
        let mut ended = Vec::new();
        for (read, output) in &mut self.notifier.long_outputs {
            let is_awaited = output.run.node == from
                && output.number() == number
                && output.missing.start == part.wanted;
            if !is_awaited {
                continue;
            }
            if output.add(part) {
                output.ask(cx);
            } else {
                ended.push(*read);
            }
        }
        self.deliver_long_outputs(cx, &ended);
    }

    /// Sends the mails whose node has not responded.
    pub(super) fn give_up_long_outputs(&mut self, cx: &mut LeaderContext<'_>) {
        let mut late = Vec::new();
        for (read, output) in &self.notifier.long_outputs {
            if output.late_at <= cx.now.mono {
                late.push(*read);
            }
        }
        self.deliver_long_outputs(cx, &late);
    }

    fn deliver_long_outputs(&mut self, cx: &mut LeaderContext<'_>, reads: &[u64]) {
        for read in reads {
            if let Some(output) = self.notifier.long_outputs.remove(read) {
                self.deliver_with(cx, *read, &[(output.record, Some(output.into_bytes()))]);
            }
        }
    }
}
