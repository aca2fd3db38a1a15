//! What nodes tell each other, what an agent and its launcher do, and the records of both logs.
//! Each line of `frames` has the kind of its bytes, a name, and the bytes.

use super::baselines::FIRST;
use bellwether::cluster::wire::FrameHeader;
use bellwether::codec::Codec;
use bellwether::exec::order::LauncherEvent;
use bellwether::ident::{Epoch, Index};
use bellwether::launcher::protocol::{
    self, EventReader, LauncherReply, LauncherRequest, ProtocolError, RequestReader,
};
use bellwether::mesh::genesis::GenesisMessage;
use bellwether::mesh::gossip::{Datagram, List};
use bellwether::node::PeerMessage;
use bellwether::run::runs_log::RunsRecord;
use bellwether::store::Entry;
use std::collections::BTreeSet;
use std::fmt::Display;

/// Reads the bytes and writes what was read.
type Again = fn(&[u8]) -> Result<Vec<u8>, String>;

const KINDS: [(&str, Again); 10] = [
    ("datagram", |bytes| Ok(Datagram::decode(bytes).map_err(text)?.encode())),
    ("founding", founding),
    ("from-launcher", from_launcher),
    ("list", list),
    ("opening", opening),
    ("record", record),
    ("refusal", refusal),
    ("runs-record", runs_record),
    ("stream", stream),
    ("to-launcher", to_launcher),
];

fn text(error: impl Display) -> String {
    error.to_string()
}

fn stream(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let told = PeerMessage::read(bytes).map_err(text)?;
    told.message.frame(told.from, told.config).map_err(text)
}

/// What opens a stream, and the lists and words of founders in such frames.
fn opening(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let (header, body) = FrameHeader::read(bytes).map_err(text)?;
    let body = match header.kind {
        48 | 49 if body.is_empty() => Vec::new(),
        50 | 51 => list(body)?,
        52 => founding(body)?,
        kind => return Err(format!("a frame of the kind {kind} does not open a stream so")),
    };
    in_frame(&header, &body)
}

/// Why a node wants no stream: any text.
fn refusal(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let (header, body) = FrameHeader::read(bytes).map_err(text)?;
    in_frame(&header, body)
}

fn in_frame(header: &FrameHeader, body: &[u8]) -> Result<Vec<u8>, String> {
    let frame = header.frame(|out| {
        out.raw(body);
    });
    frame.map_err(text)
}

fn list(bytes: &[u8]) -> Result<Vec<u8>, String> {
    Ok(List::decode(bytes).map_err(text)?.encode())
}

fn founding(bytes: &[u8]) -> Result<Vec<u8>, String> {
    Ok(GenesisMessage::from_bytes(bytes).map_err(text)?.to_bytes())
}

/// The kind, the schema and the payload of a record.
fn split(bytes: &[u8]) -> Result<(u8, u16, &[u8]), String> {
    match bytes {
        [kind, low, high, payload @ ..] => Ok((*kind, u16::from_le_bytes([*low, *high]), payload)),
        _ => Err("too short".into()),
    }
}

fn record(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let (kind, schema, payload) = split(bytes)?;
    let entry = Entry::decode(Index(1), Epoch(1), kind, schema, payload).map_err(text)?;
    let again = entry.record.encode(entry.wall, &entry.actor);
    Ok([&[entry.record.kind()], &schema.to_le_bytes()[..], &again].concat())
}

fn runs_record(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let (kind, schema, payload) = split(bytes)?;
    let record = RunsRecord::decode(kind, schema, payload).map_err(text)?;
    Ok([&[record.kind()], &schema.to_le_bytes()[..], &record.encode()].concat())
}

/// All that an agent says, from its hello on.
fn to_launcher(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let mut reader = RequestReader::default();
    let mut out = Vec::new();
    reader.push(bytes);
    while let Some(request) = reader.next().map_err(text)? {
        match request {
            LauncherRequest::Hello(version) => protocol::encode_hello(version, &mut out),
            LauncherRequest::Spool(limits) => protocol::encode_spool_limits(limits, &mut out),
            LauncherRequest::Program(path) => protocol::encode_program(&path, &mut out),
            LauncherRequest::Beat => protocol::encode_beat(&mut out),
            LauncherRequest::Deadline(at) => protocol::encode_deadline(at, &mut out),
            LauncherRequest::Flush(run) => protocol::encode_flush(run, &mut out),
            LauncherRequest::Stop => protocol::encode_stop(&mut out),
            LauncherRequest::Command(command) => {
                protocol::encode_command(&command, &mut out).map_err(text)?;
            }
        }
    }
    if reader.buffered() > 0 { Err("cut short".into()) } else { Ok(out) }
}

/// All that a launcher says, from its welcome on.
fn from_launcher(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let mut reader = EventReader::default();
    let mut out = Vec::new();
    reader.push(bytes);
    let mut say = |answer| protocol::encode_answer(&answer, &mut out);
    loop {
        let event = match reader.next() {
            Ok(Some(event)) => event,
            Ok(None) => break,
            Err(ProtocolError::Version { agent, launcher }) => {
                say(LauncherReply::Mismatch { agent, launcher });
                break;
            }
            Err(error) => return Err(text(error)),
        };
        match event {
            LauncherEvent::Welcome { instance, table } => {
                say(LauncherReply::Welcome(instance));
                table.into_iter().for_each(|(run, entry)| say(LauncherReply::Listed(run, entry)));
                say(LauncherReply::ListedAll);
            }
            LauncherEvent::Run(run, entry) => say(LauncherReply::Run(run, entry)),
            LauncherEvent::Refused(run) => say(LauncherReply::Refused(run)),
            LauncherEvent::AnyWriter(users) => say(LauncherReply::AnyWriter(users)),
            LauncherEvent::OrphanEnded(run) => say(LauncherReply::OrphanEnded(run)),
            LauncherEvent::Leftovers(asker, found) => say(LauncherReply::Leftovers(asker, found)),
            LauncherEvent::Gone => return Err("a launcher does not say that it is gone".into()),
        }
    }
    if out.len() == bytes.len() { Ok(out) } else { Err("not whole frames".into()) }
}

pub(super) fn bytes_of(hex: &str) -> Vec<u8> {
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("two digits");
    (0..hex.len()).step_by(2).map(byte).collect()
}

/// The first recorded bytes of that kind and name.
#[track_caller]
pub(crate) fn recorded_frame(kind: &str, name: &str) -> Vec<u8> {
    let frames = std::fs::read_to_string(FIRST.path("frames")).expect("they were recorded");
    let start = format!("{kind} {name} ");
    let found = frames.lines().find_map(|line| line.strip_prefix(&start));
    bytes_of(found.unwrap_or_else(|| panic!("{kind} {name} was not recorded")))
}

#[test]
fn each_frame_and_record_is_read_and_written_as_it_was() {
    let frames = std::fs::read_to_string(FIRST.path("frames")).expect("they were recorded");
    let mut kinds = BTreeSet::new();
    for (number, line) in frames.lines().enumerate() {
        let words: Vec<&str> = line.split(' ').collect();
        let [kind, name, hex] = words[..] else { panic!("three words are expected in {line}") };
        let known = KINDS.iter().find(|(known, _)| *known == kind);
        let &(kind, again) = known.unwrap_or_else(|| panic!("{kind} is no kind"));
        kinds.insert(kind);
        let bytes = bytes_of(hex);
        let place = format!("line {}, {kind} {name}", number + 1);
        assert_eq!(again(&bytes).as_ref(), Ok(&bytes), "{place}");
        if kind == "refusal" {
            continue;
        }
        // Updates and whole frames may be fewer; the last byte belongs to something.
        let (_, cut) = bytes.split_last().expect("it has bytes");
        assert!(again(cut).is_err(), "{place}: cut short");
        let longer = [&bytes[..], &[0]].concat();
        assert!(again(&longer).is_err(), "{place}: goes on");
    }
    assert_eq!(kinds.len(), KINDS.len(), "{kinds:?}");
}
