//! The bytes of the messages in sessions.
//!
//! Each message is a frame between nodes. The header of the frame has its kind and epoch; this
//! module reads and writes the rest. The input is untrusted: everything that no correct node sends
//! is refused.

use core::net::SocketAddr;
use std::ops::RangeInclusive;

use bellwether_base::codec::{Codec, DecodeError, Decoded, Decoder, Encoder, fields, variants};
use bellwether_base::exec::order::{
    INPUT_MAX_BYTES, Program, SpawnOrder, TAIL_MAX_BYTES, VARIABLES_MAX, WORDS_MAX,
};
use bellwether_base::exec::output::LABEL_MAX_BYTES;
use bellwether_base::exec::secret::SECRETS_MAX;
use bellwether_base::ident::{Epoch, check_name};
use bellwether_consensus::cluster::VOTERS_MAX;

use super::reported_end::ExactEnd;
use super::session::{Briefing, Order, RunReport, SessionBody, SessionMessage};
use crate::store::{Impairment, Member};

/// The kinds of the messages of a session.
pub const KINDS: RangeInclusive<u8> = 14..=31;

/// Most bytes of a registration, because gossip can't send more.
pub const MEMBER_MAX_BYTES: usize = 544;
/// Longest reason for the end of a session, in bytes.
pub const OVER_MAX_BYTES: usize = 4 * 1024;

impl SessionMessage {
    /// The number of its kind, one of [`KINDS`].
    pub fn kind(&self) -> u8 {
        self.body.kind()
    }

    /// Checks whether other nodes would accept the message.
    ///
    /// # Errors
    /// Returns the part that they would refuse, as a noun.
    pub fn check(&self) -> Result<(), &'static str> {
        match &self.body {
            SessionBody::Greeting(member) => check_member(member),
            SessionBody::Report(_, RunReport::Ended(_, tail)) if tail.len() > TAIL_MAX_BYTES => {
                Err("length of an output tail")
            }
            SessionBody::Order(order) if order.epoch != self.epoch => Err("epoch of an order"),
            SessionBody::Order(order) => check_order(&order.spawn),
            SessionBody::Over(Some(why)) if why.len() > OVER_MAX_BYTES => Err("length of a reason"),
            SessionBody::Publish(_, logged)
                if logged.job.len().max(logged.execution.len()) > LABEL_MAX_BYTES =>
            {
                Err("length of a name")
            }
            SessionBody::Beat(_, beat) | SessionBody::Welcome(_, beat) => {
                match u64::try_from(beat.as_nanos()) {
                    Ok(_) => Ok(()),
                    Err(_) => Err("time between beats"),
                }
            }
            SessionBody::Condition(Some(Impairment::NoResponse)) => Err("reported condition"),
            SessionBody::Files(files) if !files.is_valid() => Err("list of files"),
            SessionBody::Host(report) if !report.is_valid() => Err("report about a host"),
            SessionBody::Briefing(briefing) if briefing.voters.len() > VOTERS_MAX => {
                Err("list of voters")
            }
            SessionBody::Report(..)
            | SessionBody::Files(_)
            | SessionBody::FilesStored(_)
            | SessionBody::Withdraw(_)
            | SessionBody::ConditionWanted
            | SessionBody::Briefing(_)
            | SessionBody::Retired
            | SessionBody::Host(_)
            | SessionBody::Condition(_)
            | SessionBody::Question(_)
            | SessionBody::Kill(_)
            | SessionBody::Publish(..)
            | SessionBody::Settle(_)
            | SessionBody::Over(_) => Ok(()),
        }
    }

    /// Encodes the message for [`SessionMessage::decode`], which accepts it if
    /// [`SessionMessage::check`] returns no error.
    pub fn encode(&self, out: &mut Encoder) {
        self.body.encode_fields(out.u64(self.session).u64(self.number));
    }

    /// Reads a message of that kind and epoch.
    ///
    /// # Errors
    /// When the kind is none of [`KINDS`], there are too few bytes, or [`SessionMessage::check`]
    /// returns an error.
    pub fn decode(kind: u8, epoch: Epoch, input: &mut Decoder<'_>) -> Decoded<Self> {
        let (session, number) = input.get()?;
        let mut body = SessionBody::decode_fields(kind, input)?;
        if let SessionBody::Order(order) = &mut body {
            order.epoch = epoch;
        }
        let message = Self { epoch, session, number, body };
        message.check().map_err(DecodeError::Invalid)?;
        Ok(message)
    }
}

variants!(SessionBody "kind" {
    Host = 14 (report),
    Retired = 15,
    Greeting = 16 (member),
    Report = 17 (run, report),
    Beat = 18 (sent, beat),
    Welcome = 19 (sent, beat),
    Order = 20 (order: WithoutEpoch),
    Question = 21 (run),
    Settle = 22 (run),
    Over = 23 (why),
    Kill = 24 (run),
    Publish = 25 (run, logged),
    Withdraw = 26 (run),
    ConditionWanted = 27,
    Condition = 28 (cause),
    Files = 29 (files),
    FilesStored = 30 (receipt),
    Briefing = 31 (briefing),
});

impl Member {
    /// Replaces a tag that the agent sets, unless the registration would become too large.
    pub(crate) fn set_own_tag(&mut self, key: &str, value: Option<String>) {
        self.tags.retain(|(other, _)| other != key);
        let Some(value) = value else { return };
        let at = self.insert_tag(key, value);
        if self.to_bytes().len() > MEMBER_MAX_BYTES {
            self.tags.remove(at);
        }
    }
}

fields!(Briefing { remaining_runs, voters: Addresses });

/// Addresses as texts, as in a registration.
enum Addresses {}

impl Addresses {
    fn encode(addresses: &[SocketAddr], out: &mut Encoder) {
        out.put(&Vec::from_iter(addresses.iter().map(SocketAddr::to_string)));
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Vec<SocketAddr>> {
        let texts: Vec<String> = input.get()?;
        texts.iter().map(|text| text.parse().map_err(|_| DecodeError::Invalid("address"))).collect()
    }
}

/// An order, whose epoch is that of the frame.
enum WithoutEpoch {}

impl WithoutEpoch {
    fn encode(order: &Order, out: &mut Encoder) {
        out.put(&order.deadline).put(&order.spawn);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Box<Order>> {
        let (deadline, spawn) = input.get()?;
        Ok(Box::new(Order { epoch: Epoch(0), deadline, spawn }))
    }
}

variants!(RunReport "report" {
    NeverStarted = 0,
    Starting = 1,
    Running = 2 (since),
    Ended = 3 (ending: ExactEnd, tail),
    Withdrawn = 4,
    Kept = 5,
});

/// A registration is written to the journal, and is also published by gossip and the API. So it
/// must respect the limits of all three.
fn check_member(member: &Member) -> Result<(), &'static str> {
    let mut out = Encoder::new();
    member.encode(&mut out);
    if out.len() > MEMBER_MAX_BYTES {
        return Err("length of a registration");
    }
    if check_name(&member.name).is_err() {
        return Err("name of a node");
    }
    if [&member.address, &member.version].iter().any(|text| text.contains(char::is_control)) {
        return Err("address or version of a node");
    }
    if member.tags.is_sorted_by(|(a, _), (b, _)| a < b) { Ok(()) } else { Err("list of tags") }
}

/// Checks the sizes of an order. The launcher checks its texts, and refuses the order if one is
/// invalid.
fn check_order(order: &SpawnOrder) -> Result<(), &'static str> {
    let words = match &order.program {
        Program::Words(words) => words.len(),
        Program::Shell(_) => 1,
    };
    if words > WORDS_MAX
        || order.env.len() > VARIABLES_MAX
        || order.extras.secrets.len() > SECRETS_MAX
    {
        return Err("length of an order");
    }
    if order.extras.input.len() > INPUT_MAX_BYTES {
        return Err("length of an input");
    }
    if order.tail_max_bytes as usize <= TAIL_MAX_BYTES {
        Ok(())
    } else {
        Err("length of an output tail")
    }
}
