//! The frames between an agent and its launcher.
//!
//! A frame consists of the length of its payload as a `u32`, its kind as one byte, and the payload.
//! The agent first sends a hello message. The launcher answers with a welcome message, the runs in
//! its table, and a message that ends this list. If the launcher does not speak that version, it
//! answers with a mismatch message instead. Neither side trusts the other: a frame that is too
//! long, malformed or out of order ends the connection.

pub mod caller;

use std::fmt;

use bellwether_base::buffer::Buffer;
use bellwether_base::codec::{Codec, DecodeError, Decoded, Decoder, Encoder, fields, variants};
use bellwether_base::exec::Tracking;
use bellwether_base::exec::leftover::Leftover;
use bellwether_base::exec::order::{LauncherCommand, LauncherEvent, ListedRun};
use bellwether_base::exec::policy::PolicyStatus;
use bellwether_base::ident::{Instance, NodeId, RunId};
use bellwether_base::time::Mono;

use crate::spool::SpoolLimits;

/// The version of this protocol.
pub const VERSION: u32 = 9;
/// The number with which each welcome begins. It never changes, because `launcher.ends` has it too.
const WELCOME_FORMAT: u32 = 1;
/// Maximum number of bytes in the payload of a frame.
pub const PAYLOAD_MAX_BYTES: usize = 1024 * 1024;
/// Maximum number of runs that an agent accepts in one welcome. A launcher keeps fewer runs than
/// this.
pub const LISTED_MAX: usize = 20_000;

/// The kind of the agent's first message. The other kinds are the numbers of [`LauncherCommand`]
/// and [`LauncherReply`].
const HELLO: u8 = 1;
/// The kind of the agent's message about the spool.
const SPOOL: u8 = 5;
/// The kind of the agent's message that ends all runs.
const STOP: u8 = 6;
/// The kind of the agent's message about its program.
const PROGRAM: u8 = 7;
/// The kind of the agent's beat.
const BEAT: u8 = 11;
/// The kind of the deadline of an order.
const DEADLINE: u8 = 12;
/// The kind of the agent's request to write held output.
const FLUSH: u8 = 13;

/// Why a connection has to end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProtocolError {
    /// The payload of a frame has this many bytes, more than [`PAYLOAD_MAX_BYTES`].
    TooLong(usize),
    /// A frame of this kind is malformed, or the kind is unknown.
    Payload(u8, DecodeError),
    /// A frame of this kind arrived out of order.
    Order(u8),
    /// A welcome lists more runs than [`LISTED_MAX`].
    TooMany,
    /// The two sides have different protocol versions.
    Version {
        /// The version of the agent.
        agent: u32,
        /// The version of the launcher.
        launcher: u32,
    },
}

impl fmt::Display for ProtocolError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLong(bytes) => {
                write!(f, "a frame of {bytes} bytes is above the {PAYLOAD_MAX_BYTES} allowed")
            }
            Self::Payload(kind, error) => write!(f, "a frame of kind {kind} {error}"),
            Self::Order(kind) => write!(f, "a frame of kind {kind} comes at the wrong moment"),
            Self::TooMany => write!(f, "a welcome lists more than the {LISTED_MAX} runs allowed"),
            Self::Version { agent, launcher } => write!(
                f,
                "the launcher speaks protocol {launcher}, but the agent {agent}; run bellwether \
                 reload --launcher, and if that fails, stop the launcher when its jobs are done"
            ),
        }
    }
}

impl std::error::Error for ProtocolError {}

/// A message to the launcher.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LauncherRequest {
    /// The first message: the version of the agent.
    Hello(u32),
    /// How much space the output of runs may take.
    Spool(SpoolLimits),
    /// End all runs, and then the launcher, unless it is a service of its own. The second time, the
    /// runs are killed.
    Stop,
    /// The path of the program that the agent runs. The launcher follows an upgrade.
    Program(String),
    /// Respond with a [`LauncherReply::Beat`].
    Beat,
    /// Refuse the next order unless it starts before this time of the launcher's clock.
    Deadline(Mono),
    /// Write what this run has printed into the spool, and respond with [`LauncherReply::Flushed`].
    Flush(RunId),
    /// Any other.
    Command(LauncherCommand),
}

/// A message to the agent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum LauncherReply {
    /// The first message: the instance of the launcher.
    Welcome(Instance),
    /// The current state of a run in the table. These messages come between `Welcome` and
    /// `ListedAll`.
    Listed(RunId, ListedRun),
    /// All runs have been listed.
    ListedAll,
    /// The state of a run has changed, or the agent has ordered the run again.
    Run(RunId, ListedRun),
    /// The launcher has not carried out an order, for instance because it names another instance.
    Refused(RunId),
    /// The versions of both sides, which differ. The launcher sends this instead of a welcome.
    Mismatch {
        /// The version of the agent.
        agent: u32,
        /// The version of the launcher.
        launcher: u32,
    },
    /// The launcher may not end this run, and the errno(3).
    Resists(RunId, i32),
    /// Jobs may run as these users even if the caller of the API is no administrator. This may come
    /// at any time, and replaces the users from before.
    AnyWriter(Vec<String>),
    /// The state of the policy. This may come at any time, and replaces the state from before.
    Policy(PolicyStatus),
    /// No process is left of the run of a [`LauncherCommand::KillOrphan`].
    OrphanEnded(RunId),
    /// How the launcher finds the processes of runs. This may come at any time.
    Tracking(Tracking),
    /// See [`LauncherEvent::Leftovers`]. Only an agent that has asked gets this, at any time.
    Leftovers((NodeId, u64), Option<Vec<Leftover>>),
    /// The launcher works, and this is its clock: that of an agent in another time namespace
    /// differs. It comes before the welcome, and for each [`LauncherRequest::Beat`].
    Beat(Mono),
    /// So many more of the [`LauncherRequest::Flush`] are done, in their order.
    Flushed(u32),
}

fields!(SpoolLimits { bytes, reserve_bytes });

variants!(LauncherReply "kind" {
    Welcome = 65 (instance: Versioned),
    Listed = 66 (run, entry),
    ListedAll = 67,
    Run = 68 (run, entry),
    Refused = 69 (run),
    Mismatch = 70 { agent, launcher },
    Resists = 71 (run, errno),
    AnyWriter = 72 (users),
    Policy = 73 (status),
    OrphanEnded = 74 (run),
    Tracking = 75 (method),
    Leftovers = 76 (asker, found),
    Beat = 77 (clock),
    Flushed = 78 (count),
});

/// The instance of a launcher, after [`WELCOME_FORMAT`].
enum Versioned {}

impl Versioned {
    fn encode(instance: &Instance, out: &mut Encoder) {
        out.u32(WELCOME_FORMAT).put(instance);
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Instance> {
        match input.u32()? {
            WELCOME_FORMAT => input.get(),
            _ => Err(DecodeError::Invalid("version")),
        }
    }
}

/// Appends the agent's first message, which asks for this version.
pub fn encode_hello(version: u32, out: &mut Vec<u8>) {
    append(&(HELLO, version).to_bytes(), out);
}

/// Appends the limits of the spool.
pub fn encode_spool_limits(limits: SpoolLimits, out: &mut Vec<u8>) {
    append(&(SPOOL, limits).to_bytes(), out);
}

/// Appends the request to end all runs.
pub fn encode_stop(out: &mut Vec<u8>) {
    append(&[STOP], out);
}

/// Appends the path of the agent's program.
pub fn encode_program(path: &str, out: &mut Vec<u8>) {
    append(&(PROGRAM, path.to_owned()).to_bytes(), out);
}

/// Appends a beat.
pub fn encode_beat(out: &mut Vec<u8>) {
    append(&[BEAT], out);
}

/// Appends the deadline of the next order.
pub fn encode_deadline(deadline: Mono, out: &mut Vec<u8>) {
    append(&(DEADLINE, deadline).to_bytes(), out);
}

/// Appends the request to write the held output of `run`.
pub fn encode_flush(run: RunId, out: &mut Vec<u8>) {
    append(&(FLUSH, run).to_bytes(), out);
}

/// Appends a command.
///
/// # Errors
/// [`ProtocolError::TooLong`] if the launcher would refuse the frame. Nothing is appended then.
pub fn encode_command(command: &LauncherCommand, out: &mut Vec<u8>) -> Result<(), ProtocolError> {
    let bytes = command.to_bytes();
    let payload_bytes = bytes.len() - 1;
    if payload_bytes > PAYLOAD_MAX_BYTES {
        return Err(ProtocolError::TooLong(payload_bytes));
    }
    append(&bytes, out);
    Ok(())
}

/// Appends a reply.
pub fn encode_answer(reply: &LauncherReply, out: &mut Vec<u8>) {
    append(&reply.to_bytes(), out);
}

/// Appends the frame of a message, whose first byte is the kind.
fn append(message: &[u8], out: &mut Vec<u8>) {
    out.extend_from_slice(&(message.len() as u32 - 1).to_le_bytes());
    out.extend_from_slice(message);
}

/// A received frame.
struct Frame {
    kind: u8,
    /// What was passed to [`append`]: the kind, and then the payload.
    message: Vec<u8>,
}

/// Removes the next complete frame from `bytes`.
fn next_frame(bytes: &mut Buffer) -> Result<Option<Frame>, ProtocolError> {
    let Some((header, rest)) = bytes.rest().split_first_chunk() else { return Ok(None) };
    let payload_bytes = u32::from_le_bytes(*header) as usize;
    if payload_bytes > PAYLOAD_MAX_BYTES {
        return Err(ProtocolError::TooLong(payload_bytes));
    }
    let message_bytes = 1 + payload_bytes;
    let Some(message) = rest.get(..message_bytes) else { return Ok(None) };
    let frame = Frame { kind: message[0], message: message.to_vec() };
    bytes.consume(size_of::<u32>() + message_bytes);
    Ok(Some(frame))
}

/// Decodes the messages of an agent.
#[derive(Debug, Default)]
pub struct RequestReader {
    bytes: Buffer,
    greeted: bool,
}

impl RequestReader {
    /// Adds received bytes. Afterwards, call [`RequestReader::next`] until it returns `None`.
    pub fn push(&mut self, bytes: &[u8]) {
        self.bytes.end().extend_from_slice(bytes);
    }

    /// The number of received bytes that [`RequestReader::next`] has not decoded yet.
    pub fn buffered(&self) -> usize {
        self.bytes.len()
    }

    /// The next message. Only the first message is a hello.
    ///
    /// # Errors
    /// The connection must be closed.
    #[allow(clippy::should_implement_trait)] // An iterator would go on after an error.
    pub fn next(&mut self) -> Result<Option<LauncherRequest>, ProtocolError> {
        let Some(Frame { kind, message }) = next_frame(&mut self.bytes)? else { return Ok(None) };
        let is_in_order = if self.greeted { kind != HELLO } else { kind == HELLO };
        if !is_in_order {
            return Err(ProtocolError::Order(kind));
        }
        self.greeted = true;
        let payload = &message[1..];
        let request = match kind {
            HELLO => u32::from_bytes(payload).map(LauncherRequest::Hello),
            SPOOL => SpoolLimits::from_bytes(payload).map(LauncherRequest::Spool),
            PROGRAM => String::from_bytes(payload).map(LauncherRequest::Program),
            STOP => Decoder::new(payload).finish().map(|()| LauncherRequest::Stop),
            BEAT => Decoder::new(payload).finish().map(|()| LauncherRequest::Beat),
            DEADLINE => Mono::from_bytes(payload).map(LauncherRequest::Deadline),
            FLUSH => RunId::from_bytes(payload).map(LauncherRequest::Flush),
            _ => LauncherCommand::from_bytes(&message).map(LauncherRequest::Command),
        };
        request.map(Some).map_err(|error| ProtocolError::Payload(kind, error))
    }
}

/// Decodes the messages of a launcher, and combines the messages of a welcome into one event.
#[derive(Debug, Default)]
pub struct EventReader {
    bytes: Buffer,
    listing: ListingReader,
    resisting: Vec<(RunId, i32)>,
    policy: Option<PolicyStatus>,
    tracking: Option<Tracking>,
    beat: Option<Mono>,
    flushed: u32,
}

#[derive(Debug, Default)]
enum ListingReader {
    #[default]
    NotYet,
    Open(Instance, Vec<(RunId, ListedRun)>),
    Done,
}

impl EventReader {
    /// Adds received bytes. Afterwards, call [`EventReader::next`] until it returns `None`.
    pub fn push(&mut self, bytes: &[u8]) {
        self.bytes.end().extend_from_slice(bytes);
    }

    /// The runs that the launcher may not end, with the errno(3), since the last call.
    pub fn take_resisting(&mut self) -> Vec<(RunId, i32)> {
        std::mem::take(&mut self.resisting)
    }

    /// The state of the policy, if the launcher has reported one since the last call.
    pub fn take_policy(&mut self) -> Option<PolicyStatus> {
        self.policy.take()
    }

    /// The method of tracking, if the launcher has reported one since the last call.
    pub fn take_tracking(&mut self) -> Option<Tracking> {
        self.tracking.take()
    }

    /// The clock of the launcher, if it has sent a beat since the last call.
    pub fn take_beat(&mut self) -> Option<Mono> {
        self.beat.take()
    }

    /// How many [`LauncherRequest::Flush`] the launcher has done since the last call.
    pub fn take_flushed(&mut self) -> u32 {
        std::mem::take(&mut self.flushed)
    }

    /// The next event. Nothing comes before the only welcome, but for [`LauncherEvent::AnyWriter`].
    /// The caller must create [`LauncherEvent::Gone`] itself.
    ///
    /// # Errors
    /// The connection must be closed.
    #[allow(clippy::should_implement_trait)] // An iterator would go on after an error.
    pub fn next(&mut self) -> Result<Option<LauncherEvent>, ProtocolError> {
        while let Some(Frame { kind, message }) = next_frame(&mut self.bytes)? {
            let reply = LauncherReply::from_bytes(&message)
                .map_err(|error| ProtocolError::Payload(kind, error))?;
            match (reply, &mut self.listing) {
                (LauncherReply::Mismatch { agent, launcher }, _) => {
                    return Err(ProtocolError::Version { agent, launcher });
                }
                (LauncherReply::Welcome(instance), ListingReader::NotYet) => {
                    self.listing = ListingReader::Open(instance, Vec::new());
                }
                (LauncherReply::Listed(..), ListingReader::Open(_, table))
                    if table.len() >= LISTED_MAX =>
                {
                    return Err(ProtocolError::TooMany);
                }
                (LauncherReply::Listed(run, entry), ListingReader::Open(_, table)) => {
                    table.push((run, entry));
                }
                (LauncherReply::ListedAll, ListingReader::Open(instance, table)) => {
                    let instance = *instance;
                    let table = std::mem::take(table);
                    self.listing = ListingReader::Done;
                    return Ok(Some(LauncherEvent::Welcome { instance, table }));
                }
                (LauncherReply::Run(run, entry), ListingReader::Done) => {
                    return Ok(Some(LauncherEvent::Run(run, entry)));
                }
                (LauncherReply::Resists(run, errno), ListingReader::Done) => {
                    self.resisting.push((run, errno));
                }
                (LauncherReply::Policy(status), _) => self.policy = Some(status),
                (LauncherReply::AnyWriter(users), _) => {
                    return Ok(Some(LauncherEvent::AnyWriter(users)));
                }
                (LauncherReply::Leftovers(asker, found), _) => {
                    return Ok(Some(LauncherEvent::Leftovers(asker, found)));
                }
                (LauncherReply::Tracking(method), _) => self.tracking = Some(method),
                (LauncherReply::Beat(clock), _) => self.beat = Some(clock),
                (LauncherReply::Flushed(count), _) => {
                    self.flushed = self.flushed.saturating_add(count);
                }
                (LauncherReply::OrphanEnded(run), ListingReader::Done) => {
                    return Ok(Some(LauncherEvent::OrphanEnded(run)));
                }
                (LauncherReply::Refused(run), ListingReader::Done) => {
                    return Ok(Some(LauncherEvent::Refused(run)));
                }
                _ => return Err(ProtocolError::Order(kind)),
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests;
