//! Sends the output of a run to clients.
//!
//! The node of the run keeps the output. A server asks it for one part after the other, and only
//! when the client has taken the last part, so a slow client costs neither memory nor traffic.
//! Questions are repeated, because messages may get lost. The end of the output is also in the
//! journal: a short output comes from there, and so does what is left when the files are gone.

mod text;

use std::time::Duration;

use bellwether_api::{self as api, OutputRequest};
use bellwether_base::exec::output::{OutputPart, OutputQuestion};
use bellwether_base::ident::{Index, NodeId, RequestId, StreamId};
use bellwether_base::time::Mono;
use bellwether_http::{Body, Response};
use bellwether_scheduler::run::launch::node_name;
use bellwether_scheduler::store::{Ending, Execution, FinalState, Reason, RunState, State};

use super::{Requests, Responder, Stream};
use crate::effect::{Effect, Produced};
use crate::output_reader::OutputsFor;
use crate::unavailable::overloaded_by;
use text::OutputText;

/// Most clients that read outputs at the same time.
const READERS_MAX: usize = 256;
/// How long to wait for a response before the question is repeated, and before it is given up.
const ASK_AGAIN: Duration = Duration::from_secs(1);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a client that follows a run waits for the next look at its output.
const FOLLOW_PAUSE: Duration = Duration::from_millis(250);
/// Every so many looks, the node also looks for output after a missing part, which takes longer.
const LOOKS_AROUND_EVERY: u32 = 8;

/// A client that reads an output.
#[derive(Debug)]
pub(super) struct OutputReader {
    wanted: OutputRequest,
    /// The request, until the head of its response is sent.
    request: Option<RequestId>,
    text: OutputText,
    end: Option<RunOutputEnd>,
    step: ReaderStep,
    /// How many responses in a row had no output.
    misses: u32,
    /// The last applied record when the reader has looked whether its run has ended.
    seen: Index,
}

/// What the journal knows about the output of an ended run.
#[derive(Debug)]
struct RunOutputEnd {
    total: u64,
    /// The last bytes; empty if they are no longer kept.
    tail: Vec<u8>,
    /// Whether the run may have printed more, because nobody knows how it has ended.
    is_unsure: bool,
    /// Why output may have been lost before it was on the disk.
    why_lost: Option<&'static str>,
}

impl RunOutputEnd {
    fn tail_start(&self) -> u64 {
        self.total.saturating_sub(self.tail.len() as u64)
    }
}

#[derive(Debug)]
enum ReaderStep {
    /// The client has not taken the last part yet.
    Idle,
    /// The disk reads the end of the output in the journal.
    ReadsEnd,
    /// The node of the run is asked this question.
    SentRequest { question: OutputQuestion, again_at: Mono, late_at: Mono },
    /// There was no new output. The node is asked again at this time.
    Rests(Mono),
    /// The next part of the response; `None` if it can't be continued.
    Here(Option<Vec<u8>>),
}

impl Requests {
    /// When [`Responder::continue_outputs`] must be called at the latest.
    pub(super) fn outputs_timeout(&self) -> Option<Mono> {
        let times = self.streams.outputs().filter_map(|(_, reader)| match reader.step {
            ReaderStep::SentRequest { again_at: at, .. } | ReaderStep::Rests(at) => Some(at),
            ReaderStep::Idle | ReaderStep::ReadsEnd | ReaderStep::Here(_) => None,
        });
        times.min()
    }
}

impl Responder<'_> {
    /// Begins to respond to a request for the output of a run.
    pub(crate) fn begin_output(&mut self, request: RequestId, wanted: OutputRequest) {
        if self.requests.streams.output_count() >= READERS_MAX {
            return self.reply(request, overloaded_by("too many clients read outputs"));
        }
        let reader = OutputReader {
            wanted,
            request: Some(request),
            text: OutputText::new(0, u64::MAX),
            end: None,
            step: ReaderStep::Idle,
            misses: 0,
            seen: Index(0),
        };
        let id = self.requests.streams.open(Stream::Output(Box::new(reader)));
        self.read_on(id);
    }

    /// Appends the next part of an output to `buf`, or requests it.
    pub(super) fn produce_output(&mut self, id: StreamId, buf: &mut Vec<u8>) -> Produced {
        let Some(reader) = self.requests.streams.output_mut(id) else { return Produced::Done };
        match std::mem::replace(&mut reader.step, ReaderStep::Idle) {
            ReaderStep::Here(None) => Produced::Cut,
            ReaderStep::Here(Some(part)) => {
                buf.extend_from_slice(&part);
                if !reader.text.is_complete() {
                    return Produced::More;
                }
                if reader.wanted.may_explain()
                    && let Some(RunOutputEnd { why_lost: Some(why), .. }) = reader.end
                {
                    reader.text.note(&format!("bellwether: output may be missing: {why}"), buf);
                }
                Produced::Done
            }
            ReaderStep::Idle => {
                self.read_on(id);
                Produced::Waiting
            }
            step @ (ReaderStep::ReadsEnd
            | ReaderStep::SentRequest { .. }
            | ReaderStep::Rests(_)) => {
                reader.step = step;
                Produced::Waiting
            }
        }
    }

    /// Handles the end of an output that the journal has.
    pub(super) fn output_end_read(&mut self, id: StreamId, tail: Option<Vec<u8>>) {
        let Some(reader) = self.requests.streams.output_mut(id) else { return };
        if let (ReaderStep::ReadsEnd, Some(end)) = (&reader.step, &mut reader.end) {
            end.tail = tail.unwrap_or_default();
            self.read_on(id);
        }
    }

    /// Handles the response of the node `from` to a question.
    pub(crate) fn output_received(&mut self, from: NodeId, number: u64, part: OutputPart) {
        let is_waiting = |reader: &OutputReader| {
            let ReaderStep::SentRequest { question, .. } = reader.step else { return false };
            (question.number, question.run.node) == (number, from)
                && (question.offset, question.wants_ranges) == (part.wanted, part.has_ranges)
        };
        let reader = self.requests.streams.outputs().find(|(_, reader)| is_waiting(reader));
        if let Some((id, _)) = reader {
            self.take_part(id, part);
        }
    }

    /// Asks again where a response is missing, new output may have come, or the run has ended.
    pub(crate) fn continue_outputs(&mut self) {
        let now = self.view.now.mono;
        let state = self.view.state();
        let is_behind = |(_, reader): (_, &OutputReader)| {
            matches!(reader.step, ReaderStep::Rests(_)) && reader.seen != state.applied()
        };
        let is_due = self.requests.outputs_timeout().is_some_and(|at| at <= now);
        if !is_due && !self.requests.streams.outputs().any(is_behind) {
            return;
        }
        for id in self.requests.streams.outputs().map(|(id, _)| id).collect::<Vec<_>>() {
            let Some(reader) = self.requests.streams.output_mut(id) else { continue };
            reader.stop_resting_at_end(self.view.state(), now);
            match &mut reader.step {
                ReaderStep::SentRequest { late_at, .. } if *late_at <= now => {
                    self.give_up_output(id);
                }
                ReaderStep::SentRequest { question, again_at, .. } if *again_at <= now => {
                    *again_at = now + ASK_AGAIN;
                    let question = *question;
                    self.effects.read_output(self.view.local.me(), question);
                }
                ReaderStep::Rests(at) if *at <= now => self.read_on(id),
                _ => {}
            }
        }
    }

    /// Ends the responses that would continue until their run ends, because this node stops.
    pub(crate) fn leave_followers(&mut self) {
        let followers = self.requests.streams.outputs().filter(|(_, reader)| !reader.is_over());
        for id in followers.map(|(id, _)| id).collect::<Vec<_>>() {
            self.give_up_output(id);
        }
    }

    /// Takes the next step to get output: reads the end of an ended run first, so that the end of
    /// the output is known before the last question.
    fn read_on(&mut self, id: StreamId) {
        let Some(reader) = self.requests.streams.output_mut(id) else { return };
        if reader.end.is_none() {
            let execution = reader.execution(self.view.state());
            reader.end = match execution.map(|execution| execution.run.state) {
                Some(RunState::Open | RunState::Queued(_)) => return self.ask(id),
                Some(RunState::Ended(ending)) => Some(RunOutputEnd {
                    total: ending.output_bytes,
                    tail: Vec::new(),
                    is_unsure: ending.end == FinalState::Lost,
                    why_lost: why_output_is_lost(&ending),
                }),
                // The history no longer has the run.
                None => Some(RunOutputEnd {
                    total: 0,
                    tail: Vec::new(),
                    is_unsure: true,
                    why_lost: None,
                }),
            };
            if let Some(execution) = execution.filter(Execution::may_have_output) {
                reader.step = ReaderStep::ReadsEnd;
                let records = vec![execution.run.record];
                return self
                    .effects
                    .push(Effect::ReadOutputs(OutputsFor::Response(id).into(), records));
            }
        }
        let is_whole = |end: &RunOutputEnd| end.tail.len() as u64 == end.total && !end.is_unsure;
        if reader.request.is_some() && reader.end.as_ref().is_some_and(is_whole) {
            return self.take_part(id, nothing_at(0));
        }
        self.ask(id);
    }

    fn ask(&mut self, id: StreamId) {
        let Some(reader) = self.requests.streams.output_mut(id) else { return };
        let run = reader.wanted.run;
        let offset = reader.text.next();
        // A removed node keeps nothing.
        if run.node != self.view.local.me() && self.view.state().member(run.node).is_none() {
            return self.take_part(id, nothing_at(offset));
        }
        let wants_ranges = reader.request.is_some()
            || reader.misses > 0 && (reader.is_over() || reader.misses % LOOKS_AROUND_EVERY == 1);
        self.requests.last_question += 1;
        let number = self.requests.last_question;
        let question = OutputQuestion { number, run, offset, wants_ranges };
        let again_at = self.view.now.mono + ASK_AGAIN;
        let late_at = self.view.now.mono + RESPONSE_TIMEOUT;
        reader.step = ReaderStep::SentRequest { question, again_at, late_at };
        self.effects.read_output(self.view.local.me(), question);
    }

    fn give_up_output(&mut self, id: StreamId) {
        let Some(reader) = self.requests.streams.output_mut(id) else { return };
        let Some(request) = reader.request else {
            reader.step = ReaderStep::Here(None);
            return self.effects.push(Effect::StreamReady(id));
        };
        let name = node_name(self.view.state(), reader.wanted.run);
        self.requests.streams.remove(id);
        let message = format!(
            "the output is on node \"{name}\", which does not respond; try again when it is back"
        );
        self.reply(request, api::unavailable(api::ErrorCode::Unreachable, &message));
    }

    /// Sends the head of the response, if that is still missing, and keeps the part for the client.
    fn take_part(&mut self, id: StreamId, part: OutputPart) {
        let Some(reader) = self.requests.streams.output_mut(id) else { return };
        if let Some(request) = reader.request.take() {
            match reader.head(&part.kept) {
                Ok(head) => self.reply(request, Response { body: Body::Stream(id), ..head }),
                Err(refused) => {
                    self.requests.streams.remove(id);
                    return self.reply(request, refused);
                }
            }
        }
        let Some(reader) = self.requests.streams.output_mut(id) else { return };
        if part.wanted != reader.text.next() {
            // The range begins elsewhere.
            reader.step = ReaderStep::Idle;
            return;
        }
        reader.step = match reader.read(&part) {
            Some(text) => ReaderStep::Here(text),
            // The next output may be in another file.
            None if !part.has_ranges && (reader.is_over() || reader.misses == 1) => {
                return self.ask(id);
            }
            None if reader.is_over() => ReaderStep::Here(reader.finish()),
            None => ReaderStep::Rests(self.view.now.mono + FOLLOW_PAUSE),
        };
        self.effects.push(Effect::StreamReady(id));
    }
}

impl OutputReader {
    fn execution(&self, state: &State) -> Option<Execution> {
        let job = state.job_or_deleted(self.wanted.job)?;
        job.execution(self.wanted.run).or_else(|| job.incidents().execution(self.wanted.run))
    }

    /// Ends the pause of a follower whose run has ended, so that its client need not wait.
    fn stop_resting_at_end(&mut self, state: &State, now: Mono) {
        if !matches!(self.step, ReaderStep::Rests(_)) || self.seen == state.applied() {
            return;
        }
        self.seen = state.applied();
        let run = self.execution(state).map(|execution| execution.run.state);
        if matches!(run, Some(RunState::Ended(_))) {
            self.step = ReaderStep::Rests(now);
        }
    }

    /// Whether the client does not wait for further output of the run.
    fn is_over(&self) -> bool {
        self.end.is_some() || !self.wanted.follows
    }

    /// The head of the response, when the kept ranges are known.
    fn head(&mut self, kept: &[(u64, u64)]) -> Result<Response, Response> {
        let mut kept = kept.to_vec();
        let last = kept.last().map_or(0, |last| last.1);
        let mut total = None;
        if let Some(end @ RunOutputEnd { total: whole, tail, .. }) = &self.end {
            let start = end.tail_start();
            match kept.last_mut() {
                _ if *whole <= last => {}
                Some(range) if start <= range.1 => range.1 = *whole,
                _ if tail.is_empty() => {}
                _ => kept.push((start, *whole)),
            }
            // The end of a run whose launcher was killed is unknown.
            total = Some(last.max(*whole));
        }
        let head = api::output_head(&self.wanted, &kept, total)?;
        self.text = OutputText::new(head.body.start, head.body.end);
        Ok(head.response)
    }

    /// The text of a part; `None` if it has no output that is needed. The inner value is `None` if
    /// output is missing within a range.
    fn read(&mut self, part: &OutputPart) -> Option<Option<Vec<u8>>> {
        self.misses = if part.bytes.is_empty() { self.misses + 1 } else { 0 };
        if part.bytes.is_empty() {
            return None;
        }
        let is_after_gap = part.start > self.text.next();
        // `finish` adds the end from the journal, which has this part and maybe some of the gap.
        if let Some(end) = &self.end
            && is_after_gap
            && (end.tail_start()..end.total).contains(&part.start)
        {
            return None;
        }
        let mut text = Vec::new();
        let is_missing = is_after_gap && !self.wanted.may_explain();
        self.text.add(part.start, &part.bytes, &mut text);
        if is_missing { Some(None) } else { Some(Some(text)) }
    }

    /// What is left of the text when its node has no more output; `None` if a part is missing in a
    /// range.
    fn finish(&mut self) -> Option<Vec<u8>> {
        let mut text = Vec::new();
        let may_explain = self.wanted.may_explain();
        if let Some(end @ RunOutputEnd { total, tail, .. }) = &self.end {
            let start = end.tail_start();
            if may_explain || start <= self.text.next() {
                self.text.add(start, tail, &mut text);
            }
            if may_explain {
                self.text.skip_to(*total, &mut text);
            }
        }
        if !may_explain && !self.text.is_complete() {
            return None;
        }
        self.text.end_at(self.text.next());
        Some(text)
    }
}

fn why_output_is_lost(ending: &Ending) -> Option<&'static str> {
    if ending.is_lost_in_reboot() {
        Some("the host has rebooted")
    } else if ending.reason == Some(Reason::LauncherGone) {
        Some("the launcher has ended")
    } else {
        None
    }
}

/// The response of a node that has no output from `offset` on.
fn nothing_at(offset: u64) -> OutputPart {
    OutputPart { wanted: offset, start: offset, has_ranges: true, ..OutputPart::default() }
}

#[cfg(test)]
mod tests;
