//! Calls methods of systemd on the system bus, after the D-Bus Specification.
//!
//! systemctl(1) cannot do this work: systemd forgets the result of a unit as soon as no client
//! holds a reference to it, and `systemctl start` reports a false condition as a success. All
//! arguments are strings, and all values of a reply or a signal become strings.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use bellwether_base::time::Mono;
use bellwether_sys::clock;

const SOCKET: &str = "/run/dbus/system_bus_socket";
/// How long a call may usually take: the default of D-Bus.
pub(super) const CALL_WAIT: Duration = Duration::from_secs(25);
/// The longest message: the limit of the system bus.
const MESSAGE_MAX_BYTES: usize = 32 << 20;
/// How deeply values may be nested.
const DEPTH_MAX: usize = 16;
/// The length of a header before its fields.
const FIXED_BYTES: usize = 16;

/// The kinds of messages.
const RESULT: u8 = 2;
const ERROR: u8 = 3;
const SIGNAL: u8 = 4;
/// The codes of the fields of a header.
const FIELD_MEMBER: &str = "3";
const FIELD_REPLY_SERIAL: &str = "5";
const FIELD_DESTINATION: &str = "6";
const FIELD_SIGNATURE: &str = "8";

const DAEMON: &str = "org.freedesktop.DBus";
const SYSTEMD: &str = "org.freedesktop.systemd1";

/// The properties of a unit by their names. The parts of a value are separated by spaces.
pub(super) type Properties = BTreeMap<String, String>;
/// The values of a reply, or the message of an error that came instead.
pub(super) type Reply = Result<Vec<String>, String>;

/// A connection. It is of no use after an `io::Error`.
#[derive(Debug)]
pub(super) struct Bus {
    stream: UnixStream,
    serial: u32,
    call_wait: Duration,
    deadline: Mono,
    /// What has changed in the unit that is held, oldest first.
    changes: Vec<Properties>,
}

impl Bus {
    /// Connects as root. Each call may take `call_wait`.
    pub(super) fn connect(call_wait: Duration) -> io::Result<Self> {
        // Unlike that of `std`, this does not wait if the daemon accepts no connections.
        let stream = UnixStream::from(OwnedFd::from(mio::net::UnixStream::connect(SOCKET)?));
        stream.set_nonblocking(false)?;
        stream.set_write_timeout(Some(call_wait))?;
        let deadline = clock::mono() + call_wait;
        let mut bus = Self { stream, serial: 0, call_wait, deadline, changes: Vec::new() };
        bus.stream.write_all(b"\0AUTH EXTERNAL 30\r\nBEGIN\r\n")?;
        // The line has an ID of 32 digits.
        if !bus.read(37)?.starts_with(b"OK ") {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        bus.daemon("Hello", "", &[])?;
        Ok(bus)
    }

    /// Keeps `unit` loaded while this connection lasts, and makes it readable after each change.
    pub(super) fn hold(&mut self, unit: &str) -> io::Result<()> {
        let path = path_of(unit);
        let rule = format!("type='signal',sender='{SYSTEMD}',path='{path}'");
        self.daemon("AddMatch", "s", &[&rule])?;
        let held = self.call([&path, &format!("{SYSTEMD}.Unit"), "Ref", SYSTEMD, ""], &[])?;
        held.map(drop).map_err(io::Error::other)
    }

    /// The changes of the unit that have arrived before the last reply.
    pub(super) fn take_changes(&mut self) -> Vec<Properties> {
        std::mem::take(&mut self.changes)
    }

    /// Calls a method of the manager, see org.freedesktop.systemd1(5).
    pub(super) fn manager(
        &mut self,
        method: &str,
        types: &str,
        args: &[&str],
    ) -> io::Result<Reply> {
        let interface = format!("{SYSTEMD}.Manager");
        self.call(["/org/freedesktop/systemd1", &interface, method, SYSTEMD, types], args)
    }

    /// The properties of `unit` at one moment.
    pub(super) fn properties(&mut self, unit: &str) -> io::Result<Result<Properties, String>> {
        let interface = format!("{DAEMON}.Properties");
        Ok(self.call([&path_of(unit), &interface, "GetAll", SYSTEMD, "s"], &[""])?.map(pairs))
    }

    fn daemon(&mut self, method: &str, types: &str, args: &[&str]) -> io::Result<()> {
        let reply = self.call(["/org/freedesktop/DBus", DAEMON, method, DAEMON, types], args)?;
        reply.map(drop).map_err(io::Error::other)
    }

    fn call(&mut self, fields: [&str; 5], args: &[&str]) -> io::Result<Reply> {
        self.serial = self.serial.checked_add(1).unwrap_or(1);
        self.deadline = clock::mono() + self.call_wait;
        self.stream.write_all(&encode_call(self.serial, fields, args))?;
        loop {
            let mut message = self.read(FIXED_BYTES)?;
            let length = length_of(&message).ok_or(io::ErrorKind::InvalidData)?;
            message.extend(self.read(length - FIXED_BYTES)?);
            if let Some(reply) = decode_reply(&message, self.serial) {
                return Ok(reply);
            }
            self.changes.extend(decode_change(&message));
        }
    }

    /// Reads no further, so that a signal behind a reply leaves the socket readable.
    fn read(&mut self, count: usize) -> io::Result<Vec<u8>> {
        let left = self.deadline.since(clock::mono());
        self.stream.set_read_timeout(Some(left)).map_err(|_| io::ErrorKind::TimedOut)?;
        let mut bytes = vec![0; count];
        match self.stream.read_exact(&mut bytes) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                Err(io::ErrorKind::TimedOut.into())
            }
            read => read.map(|()| bytes),
        }
    }
}

impl AsFd for Bus {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}

/// The object of a unit, see `sd_bus_path_encode(3)`.
fn path_of(unit: &str) -> String {
    let mut path = "/org/freedesktop/systemd1/unit/".to_owned();
    for (at, byte) in unit.bytes().enumerate() {
        if byte.is_ascii_alphabetic() || at > 0 && byte.is_ascii_digit() {
            path.push(byte.into());
        } else {
            path += &format!("_{byte:02x}");
        }
    }
    path
}

/// A call. `fields` has its path, interface, method, destination and the types of `args`: `s` for
/// a string, and `as` for a list of one string.
fn encode_call(serial: u32, fields: [&str; 5], args: &[&str]) -> Vec<u8> {
    let mut body = Vec::new();
    for (kind, arg) in fields[4].split_inclusive('s').zip(args) {
        body.resize(body.len().next_multiple_of(4), 0);
        if kind == "as" {
            body.extend((arg.len() as u32 + 5).to_le_bytes());
        }
        put_text(&mut body, 4, arg);
    }
    let mut header = Vec::new();
    for (text, [code, kind]) in
        fields.iter().zip([b"\x01o", b"\x02s", b"\x03s", b"\x06s", b"\x08g"])
    {
        header.resize(header.len().next_multiple_of(8), 0);
        header.extend([*code, 1, *kind, 0]);
        put_text(&mut header, width_of(*kind), text);
    }
    let mut message = b"l\x01\0\x01".to_vec();
    for number in [body.len() as u32, serial, header.len() as u32] {
        message.extend(number.to_le_bytes());
    }
    header.resize(header.len().next_multiple_of(8), 0);
    [message, header, body].concat()
}

fn put_text(out: &mut Vec<u8>, width: usize, text: &str) {
    out.extend(&text.len().to_le_bytes()[..width]);
    out.extend(text.bytes().chain([0]));
}

/// The length of the message that begins with these [`FIXED_BYTES`]; `None` if it is too long.
fn length_of(message: &[u8]) -> Option<usize> {
    let mut input = Values { message, at: 4 };
    let [body, _, header] = [input.number(4)?, input.number(4)?, input.number(4)?];
    let length = FIXED_BYTES + (header.next_multiple_of(8) + body) as usize;
    (length <= MESSAGE_MAX_BYTES).then_some(length)
}

/// The reply in a message of the system bus; `None` unless it is one to the call `serial`.
pub fn decode_reply(message: &[u8], serial: u32) -> Option<Result<Vec<String>, String>> {
    // Every user may send signals, but only the receiver of a call may send its result or error.
    let kind = message.get(1).filter(|kind| [RESULT, ERROR].contains(*kind))?;
    let (fields, values) = decode(message)?;
    if *fields.get(FIELD_REPLY_SERIAL)? != serial.to_string() {
        return None;
    }
    Some(if *kind == RESULT { Ok(values) } else { Err(values.join(" ")) })
}

/// The new values in a signal `PropertiesChanged` of the unit that is held.
fn decode_change(message: &[u8]) -> Option<Properties> {
    if message.get(1) != Some(&SIGNAL) {
        return None;
    }
    let (fields, mut values) = decode(message)?;
    // Every user may address a signal to us. One without a destination has passed our match rule.
    if fields.contains_key(FIELD_DESTINATION) || fields.get(FIELD_MEMBER)? != "PropertiesChanged" {
        return None;
    }
    // The first value is the interface. The last ones name properties without their values.
    Some(pairs(values.split_off(values.len().min(1))))
}

/// The fields of the header of a message, and the values of its body.
fn decode(message: &[u8]) -> Option<(Properties, Vec<String>)> {
    let mut input = Values { message, at: 12 };
    let fields = pairs(input.all(b"a(yv)", 0)?);
    input.at = input.at.next_multiple_of(8);
    let values = input.all(fields.get(FIELD_SIGNATURE).map_or("", String::as_str).as_bytes(), 0)?;
    Some((fields, values))
}

fn pairs(values: Vec<String>) -> Properties {
    values.chunks_exact(2).map(|pair| (pair[0].clone(), pair[1].clone())).collect()
}

/// The alignment of a type, which is also the size of a number or of the length of a text.
fn width_of(code: u8) -> usize {
    match code {
        b'y' | b'g' | b'v' => 1,
        b'n' | b'q' => 2,
        b'x' | b't' | b'd' | b'(' | b'{' => 8,
        _ => 4,
    }
}

/// The first complete type of a signature, and the rest.
fn split_type(types: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut depth = 0;
    let last = types.iter().position(|code| {
        depth += i32::from(b"({".contains(code)) - i32::from(b")}".contains(code));
        depth == 0 && *code != b'a'
    })?;
    Some(types.split_at(last + 1))
}

struct Values<'a> {
    message: &'a [u8],
    at: usize,
}

impl Values<'_> {
    /// A string for each number, text and variant in the next values, which have these `types`. A
    /// list of signed numbers is one string with commas, because its length matters.
    fn all(&mut self, mut types: &[u8], depth: usize) -> Option<Vec<String>> {
        let depth = (depth < DEPTH_MAX).then_some(depth + 1)?;
        let mut found = Vec::new();
        while !types.is_empty() {
            let (first, rest) = split_type(types)?;
            types = rest;
            let width = width_of(first[0]);
            self.at = self.at.next_multiple_of(width);
            match first {
                [b'a', element @ ..] => {
                    let length = self.number(width)? as usize;
                    self.at = self.at.next_multiple_of(width_of(*element.first()?));
                    let end = self.at + length;
                    let mut elements = Vec::new();
                    while self.at < end {
                        elements.extend(self.all(element, depth)?);
                    }
                    if element == b"i" {
                        found.push(elements.join(","));
                    } else {
                        found.extend(elements);
                    }
                }
                [b'(' | b'{', parts @ .., _] if !parts.is_empty() => {
                    found.extend(self.all(parts, depth)?);
                }
                [b'v'] => {
                    let inner = self.text(width)?;
                    found.push(self.all(inner.as_bytes(), depth)?.join(" "));
                }
                [b's' | b'o' | b'g'] => found.push(self.text(width)?),
                _ => found.push(self.number(width)?.to_string()),
            }
        }
        Some(found)
    }

    fn number(&mut self, width: usize) -> Option<u64> {
        let mut bytes = self.message.get(self.at..self.at + width)?.to_vec();
        self.at += width;
        if self.message[0] == b'l' {
            bytes.reverse();
        }
        Some(bytes.into_iter().fold(0, |number, byte| number << 8 | u64::from(byte)))
    }

    fn text(&mut self, width: usize) -> Option<String> {
        let length = self.number(width)? as usize;
        let bytes = self.message.get(self.at..self.at + length)?;
        self.at += length + 1;
        Some(String::from_utf8_lossy(bytes).into_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A message of this kind that responds to the call 7.
    fn message(kind: u8, types: &str, body: &[u8]) -> Vec<u8> {
        message_with(b"\x05\x01u\0\x07\0\0\0", kind, types, body)
    }

    fn message_with(fields: &[u8], kind: u8, types: &str, body: &[u8]) -> Vec<u8> {
        let mut header = [fields, b"\x08\x01g\0"].concat();
        put_text(&mut header, 1, types);
        let mut message = vec![b'l', kind, 0, 1];
        for number in [body.len() as u32, 1, header.len() as u32] {
            message.extend(number.to_le_bytes());
        }
        header.resize(header.len().next_multiple_of(8), 0);
        [&message, &header, body].concat()
    }

    #[test]
    fn the_values_of_a_reply_become_strings_and_a_malformed_one_is_none() {
        let nested = |depth| [b"\x01v\0".repeat(depth), b"\x01y\0\x09".to_vec()].concat();
        let job = b"\x1e\0\0\0\0\0\0\0\x03\0\0\0Job\0\x04(uo)\0\0\0\x05\0\0\0\x01\0\0\0/\0";
        for (types, body, wanted) in [
            ("", &b""[..], Some(&[][..])),
            ("yt", b"\x01\0\0\0\0\0\0\0\x02\x01\0\0\0\0\0\0", Some(&["1", "258"])),
            ("a{sv}", &[b"\x1a", &job[1..]].concat(), Some(&["Job", "5 /"])),
            ("a(s)y", b"\0\0\0\0\0\0\0\0\x03", Some(&["3"])),
            ("(aiai)", b"\0\0\0\0\x08\0\0\0\x0a\0\0\0\x0f\0\0\0", Some(&["", "10,15"])),
            ("v", &nested(DEPTH_MAX - 2), Some(&["9"])),
            ("v", &nested(DEPTH_MAX - 1), None),
            ("a{sv}", job, None),
            ("s", b"\xff\xff\xff\xffa\0", None),
            ("a()", b"\xff\xff\xff\xff\0\0\0\0", None),
            ("a", b"\0\0\0\0", None),
            ("(s", b"\0\0\0\0\0", None),
        ] {
            let message = message(2, types, body);
            assert_eq!(length_of(&message), Some(message.len()));
            let wanted = wanted.map(|all| Ok(all.iter().map(|it| (*it).to_owned()).collect()));
            assert_eq!(decode_reply(&message, 7), wanted, "{types}");
        }
    }

    #[test]
    fn only_the_result_or_the_error_of_the_call_is_its_reply() {
        for (kind, serial, wanted) in [
            (2, 7, Some(Ok(vec!["no".to_owned()]))),
            (3, 7, Some(Err("no".to_owned()))),
            (2, 8, None),
            (4, 7, None),
        ] {
            assert_eq!(decode_reply(&message(kind, "s", b"\x02\0\0\0no\0"), serial), wanted);
        }
        let big_endian = b"B\x02\0\x01\0\0\0\0\0\0\0\x01\0\0\0\x08\x05\x01u\0\0\0\0\x07";
        assert_eq!(decode_reply(big_endian, 7), Some(Ok(Vec::new())));
        assert_eq!(length_of(b"l\x04\0\x01\0\0\0\x02\x01\0\0\0\0\0\0\0"), None);
    }

    #[test]
    fn only_a_signal_that_has_passed_the_match_rule_is_a_change() {
        let member = b"\x03\x01s\0\x11\0\0\0PropertiesChanged\0\0\0\0\0\0\0".as_slice();
        let other = b"\x03\x01s\0\x04\0\0\0Gone\0\0\0\0".as_slice();
        let addressed = [member, b"\x06\x01s\0\x04\0\0\0:1.7\0\0\0\0"].concat();
        let body = b"\x01\0\0\0i\0\0\0\x0a\0\0\0\0\0\0\0\x01\0\0\0A\0\x01y\0\x09\0\0\0\0\0\0";
        for (fields, kind, is_change) in [
            (member, SIGNAL, true),
            (member, 1, false),
            (other, SIGNAL, false),
            (&addressed, SIGNAL, false),
        ] {
            let wanted = is_change.then(|| Properties::from([("A".into(), "9".into())]));
            assert_eq!(decode_change(&message_with(fields, kind, "sa{sv}as", body)), wanted);
        }
    }

    #[test]
    fn the_name_of_a_unit_is_escaped_in_its_path() {
        assert_eq!(path_of("0a-1@_.service").rsplit('/').next(), Some("_30a_2d1_40_5f_2eservice"));
    }
}
