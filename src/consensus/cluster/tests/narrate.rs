//! Describes the events of a simulation in its transcript. Omits messages that repeat the last one
//! of the same kind to the same server.

use super::super::*;
use super::checks::show;
use super::network::Letter;
use super::world::World;
use crate::transcript;

/// Adds a line to the transcript of a world, if there is one.
macro_rules! note {
    ($world:expr, $($what:tt)*) => {
        if $world.transcript.is_some() {
            let line = format!($($what)*);
            $world.note(&line);
        }
    };
}
pub(super) use note;

impl World {
    pub(super) fn note(&mut self, line: &str) {
        transcript::add(&mut self.transcript, self.now, line);
    }

    /// Adds a comment to the transcript.
    pub(super) fn remark(&mut self, remark: &str) {
        transcript::remark(&mut self.transcript, remark);
    }
}

/// Adds a message to the transcript, unless it is a repetition.
pub(super) fn message_sent(world: &mut World, (from, to, envelope): &Letter, lost: bool) {
    if world.transcript.is_none() {
        return;
    }
    let (kind, text) = in_words(envelope);
    let text = if lost { format!("{text} (lost)") } else { text };
    let Some(up) = world.up(*from) else { return };
    let before = up.said.insert((*to, kind), text.clone());
    if before.as_ref() != Some(&text) {
        world.note(&format!("{from} → {to}  {text}"));
    }
}

/// The kind of a message, and a description of its content.
fn in_words(envelope: &Envelope) -> (u8, String) {
    let epoch = envelope.epoch.0;
    match &envelope.message {
        Message::Append(append) => {
            let prev = show(append.prev);
            let commit = append.commit.0;
            let ends = (append.records.first(), append.records.last());
            let records = match ends {
                (Some(first), Some(last)) if first.index < last.index => {
                    format!(" {} to {}", show(first.place()), show(last.place()))
                }
                (Some(first), _) => format!(" {}", show(first.place())),
                (None, _) => String::new(),
            };
            let what = format!("append in {epoch}, behind {prev}:{records}; committed {commit}");
            (if records.is_empty() { 0 } else { 9 }, what)
        }
        Message::Ack { matched, .. } => (1, format!("ack in {epoch}: to {}", matched.0)),
        Message::PreVoteRequest { tail, .. } => {
            (2, format!("probe: my journal ends at {}", show(*tail)))
        }
        Message::PreVote { promised, log_ok, sticky, outranks, .. } => {
            let follows = match (log_ok, sticky) {
                (_, true) => "I hear a leader",
                (true, false) => "I would follow",
                (false, false) => "my journal has more",
            };
            let outranks = if *outranks { ", I rank higher" } else { "" };
            (3, format!("answer: {follows}{outranks}; promised {}", promised.0))
        }
        Message::VoteRequest { tail, transfer_of } => {
            let handed =
                transfer_of.map_or(String::new(), |of| format!(", handed over by {}", of.0));
            (4, format!("candidacy for {epoch}: my journal ends at {}{handed}", show(*tail)))
        }
        Message::Vote { granted: true, .. } => (5, format!("vote for {epoch}: yes")),
        Message::Vote { granted: false, promised } => {
            (5, format!("vote for {epoch}: no, promised {}", promised.0))
        }
        Message::Conflict { prev, found, first } => {
            let found = show(*found);
            let first = first.0;
            (6, format!("conflict at {} in {epoch}: {found} here, from {first} on", prev.0))
        }
        Message::Stale { promised } => {
            (7, format!("epoch {epoch} is over: promised {}", promised.0))
        }
        Message::Transfer => (8, format!("lead after {epoch}")),
    }
}
