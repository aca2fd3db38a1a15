//! Encodes calls, and decodes replies and signals, after the D-Bus Specification.
//!
//! All arguments are strings, and all values of a reply or a signal become strings.

use std::collections::BTreeMap;

/// The length of a header before its fields: four single bytes, then the length of the body, the
/// serial, and the length of the fields.
pub(super) const FIXED_BYTES: usize = 16;
const BODY_LENGTH_OFFSET: usize = 4;
const FIELDS_LENGTH_OFFSET: usize = 12;
/// The longest message: the limit of the system bus.
const MESSAGE_MAX_BYTES: usize = 32 << 20;
/// How deeply values may be nested.
const DEPTH_MAX: usize = 16;

const LITTLE_ENDIAN: u8 = b'l';
const NO_FLAGS: u8 = 0;
const PROTOCOL_VERSION: u8 = 1;

// The types of messages.
const METHOD_CALL: u8 = 1;
const METHOD_RETURN: u8 = 2;
const ERROR: u8 = 3;
const SIGNAL: u8 = 4;

// The codes of the fields of a header.
const FIELD_PATH: u8 = 1;
const FIELD_INTERFACE: u8 = 2;
const FIELD_MEMBER: u8 = 3;
const FIELD_REPLY_SERIAL: u8 = 5;
const FIELD_DESTINATION: u8 = 6;
const FIELD_SIGNATURE: u8 = 8;

/// The properties of a unit by their names. The parts of a value are separated by spaces.
pub(super) type Properties = BTreeMap<String, String>;
/// The result of a call, or the message of an error that came instead.
pub(super) type Reply<T> = Result<T, String>;

/// A call of a method.
pub(super) struct MethodCall<'a> {
    pub(super) destination: &'a str,
    pub(super) path: &'a str,
    pub(super) interface: &'a str,
    pub(super) member: &'a str,
    /// The types of `args`: `s` for a string, and `as` for an array of one string.
    pub(super) signature: &'a str,
    pub(super) args: &'a [&'a str],
}

impl MethodCall<'_> {
    /// The message for this call. Its reply refers to `serial`.
    pub(super) fn encode(&self, serial: u32) -> Vec<u8> {
        let mut fields = Vec::new();
        put_field(&mut fields, FIELD_PATH, b'o', self.path);
        put_field(&mut fields, FIELD_INTERFACE, b's', self.interface);
        put_field(&mut fields, FIELD_MEMBER, b's', self.member);
        put_field(&mut fields, FIELD_DESTINATION, b's', self.destination);
        put_field(&mut fields, FIELD_SIGNATURE, b'g', self.signature);
        let body = self.encode_body();

        let mut message = vec![LITTLE_ENDIAN, METHOD_CALL, NO_FLAGS, PROTOCOL_VERSION];
        put_u32(&mut message, body.len() as u32);
        put_u32(&mut message, serial);
        put_u32(&mut message, fields.len() as u32);
        message.extend_from_slice(&fields);
        pad(&mut message, 8);
        message.extend_from_slice(&body);
        message
    }

    fn encode_body(&self) -> Vec<u8> {
        let mut body = Vec::new();
        for (arg_type, arg) in self.signature.split_inclusive('s').zip(self.args) {
            pad(&mut body, 4);
            if arg_type == "as" {
                // The bytes of the array: the length of its string, the string, and a NUL.
                put_u32(&mut body, 4 + arg.len() as u32 + 1);
            }
            put_string(&mut body, arg);
        }
        body
    }
}

/// Appends a field of a header: its code, and a variant with a `value` of the type `type_code`.
fn put_field(out: &mut Vec<u8>, code: u8, type_code: u8, value: &str) {
    pad(out, 8);
    out.push(code);
    // The signature of the variant: its length, the type, and a NUL.
    out.extend_from_slice(&[1, type_code, 0]);
    if type_code == b'g' {
        put_signature(out, value);
    } else {
        put_string(out, value);
    }
}

fn put_string(out: &mut Vec<u8>, string: &str) {
    put_u32(out, string.len() as u32);
    out.extend_from_slice(string.as_bytes());
    out.push(0);
}

fn put_signature(out: &mut Vec<u8>, signature: &str) {
    out.push(signature.len() as u8);
    out.extend_from_slice(signature.as_bytes());
    out.push(0);
}

fn put_u32(out: &mut Vec<u8>, number: u32) {
    out.extend_from_slice(&number.to_le_bytes());
}

fn pad(out: &mut Vec<u8>, alignment: usize) {
    out.resize(out.len().next_multiple_of(alignment), 0);
}

/// The length of the message that begins with these [`FIXED_BYTES`]; `None` if it is too long.
pub(super) fn length_of(message: &[u8]) -> Option<usize> {
    let mut input = BusDecoder { message, offset: BODY_LENGTH_OFFSET };
    let body_length = input.number(4)?;
    let _serial = input.number(4)?;
    let fields_length = input.number(4)?;
    let length = FIXED_BYTES + (fields_length.next_multiple_of(8) + body_length) as usize;
    if length <= MESSAGE_MAX_BYTES { Some(length) } else { None }
}

/// The reply in a message of the system bus; `None` unless it is one to the call `serial`.
pub fn decode_reply(message: &[u8], serial: u32) -> Option<Result<Vec<String>, String>> {
    // Every user may send signals, but only the receiver of a call may send its result or error.
    let message_type = type_of(message)?;
    if message_type != METHOD_RETURN && message_type != ERROR {
        return None;
    }
    let reply = Message::decode(message)?;
    if reply.field(FIELD_REPLY_SERIAL)? != serial.to_string() {
        return None;
    }
    if message_type == ERROR {
        return Some(Err(reply.body.join(" ")));
    }
    Some(Ok(reply.body))
}

/// The new values in a signal `PropertiesChanged` of the unit that is held.
pub(super) fn decode_change(message: &[u8]) -> Option<Properties> {
    if type_of(message)? != SIGNAL {
        return None;
    }
    let signal = Message::decode(message)?;
    // Every user may address a signal to us. One without a destination has passed our match rule.
    if signal.field(FIELD_DESTINATION).is_some() {
        return None;
    }
    if signal.field(FIELD_MEMBER)? != "PropertiesChanged" {
        return None;
    }
    // The first value is the interface. The last ones name properties without their values.
    let changes = signal.body.get(1..).unwrap_or_default();
    Some(dictionary(changes))
}

/// The map of `values` that are a key and its value in turn.
pub(super) fn dictionary(values: &[String]) -> BTreeMap<String, String> {
    let mut map = BTreeMap::new();
    for [key, value] in values.as_chunks().0 {
        map.insert(key.clone(), value.clone());
    }
    map
}

fn type_of(message: &[u8]) -> Option<u8> {
    message.get(1).copied()
}

/// A message that was received.
struct Message {
    /// The fields of the header. Like all values, their codes are decoded as strings.
    fields: BTreeMap<String, String>,
    body: Vec<String>,
}

impl Message {
    fn decode(message: &[u8]) -> Option<Self> {
        let mut input = BusDecoder { message, offset: FIELDS_LENGTH_OFFSET };
        let fields = dictionary(&input.values(b"a(yv)", 0)?);
        let header = Self { fields, body: Vec::new() };
        input.align(8);
        let signature = header.field(FIELD_SIGNATURE).unwrap_or_default();
        let body = input.values(signature.as_bytes(), 0)?;
        Some(Self { body, ..header })
    }

    fn field(&self, code: u8) -> Option<&str> {
        self.fields.get(&code.to_string()).map(String::as_str)
    }
}

/// The alignment of a type, which is also the size of a number or of the length of a string.
fn width_of(type_code: u8) -> usize {
    match type_code {
        b'y' | b'g' | b'v' => 1,
        b'n' | b'q' => 2,
        b'x' | b't' | b'd' | b'(' | b'{' => 8,
        _ => 4,
    }
}

/// The length of the first complete type of a signature.
fn first_type_length(signature: &[u8]) -> Option<usize> {
    let mut open_brackets = 0;
    for (index, &type_code) in signature.iter().enumerate() {
        match type_code {
            b'(' | b'{' => open_brackets += 1,
            b')' | b'}' => open_brackets -= 1,
            _ => {}
        }
        // The type of its elements follows an `a`.
        if open_brackets == 0 && type_code != b'a' {
            return Some(index + 1);
        }
    }
    None
}

/// Reads the values of a message. Each method returns `None` if the message is malformed.
struct BusDecoder<'a> {
    message: &'a [u8],
    offset: usize,
}

impl BusDecoder<'_> {
    /// A string for each number, string and variant in the next values, which have the types of
    /// `signature`. They are inside `depth` other values.
    fn values(&mut self, mut signature: &[u8], depth: usize) -> Option<Vec<String>> {
        if depth >= DEPTH_MAX {
            return None;
        }
        let mut values = Vec::new();
        while !signature.is_empty() {
            let (value_type, rest) = signature.split_at(first_type_length(signature)?);
            signature = rest;
            let width = width_of(value_type[0]);
            self.align(width);
            match value_type {
                // A list of signed numbers is one string with commas, because its length matters.
                b"ai" => values.push(self.array(b"i", depth + 1)?.join(",")),
                [b'a', element_type @ ..] => values.extend(self.array(element_type, depth + 1)?),
                [b'(' | b'{', member_types @ .., _] if !member_types.is_empty() => {
                    values.extend(self.values(member_types, depth + 1)?);
                }
                b"v" => {
                    let inner_type = self.string(width)?;
                    values.push(self.values(inner_type.as_bytes(), depth + 1)?.join(" "));
                }
                b"s" | b"o" | b"g" => values.push(self.string(width)?),
                _ => values.push(self.number(width)?.to_string()),
            }
        }
        Some(values)
    }

    /// The [`Self::values`] of all elements of an array.
    fn array(&mut self, element_type: &[u8], depth: usize) -> Option<Vec<String>> {
        let length = self.number(4)? as usize;
        self.align(width_of(*element_type.first()?));
        let end = self.offset + length;
        let mut elements = Vec::new();
        while self.offset < end {
            elements.extend(self.values(element_type, depth)?);
        }
        Some(elements)
    }

    /// An unsigned number of `width` bytes, in the byte order of the message.
    fn number(&mut self, width: usize) -> Option<u64> {
        let mut bytes = self.message.get(self.offset..self.offset + width)?.to_vec();
        self.offset += width;
        if self.message[0] == LITTLE_ENDIAN {
            bytes.reverse();
        }
        let mut number = 0;
        for byte in bytes {
            number = (number << 8) | u64::from(byte);
        }
        Some(number)
    }

    /// A string that begins with its length in `width` bytes, and ends with a NUL.
    fn string(&mut self, width: usize) -> Option<String> {
        let length = self.number(width)? as usize;
        let bytes = self.message.get(self.offset..self.offset + length)?;
        self.offset += length + 1;
        Some(String::from_utf8_lossy(bytes).into_owned())
    }

    fn align(&mut self, alignment: usize) {
        self.offset = self.offset.next_multiple_of(alignment);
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
        put_signature(&mut header, types);
        let mut message = vec![b'l', kind, 0, 1];
        for number in [body.len() as u32, 1, header.len() as u32] {
            message.extend(number.to_le_bytes());
        }
        header.resize(header.len().next_multiple_of(8), 0);
        [&message, &header, body].concat()
    }

    #[test]
    fn a_call_is_encoded_with_its_padding() {
        let call = MethodCall {
            destination: "d.e",
            path: "/p",
            interface: "i.f",
            member: "M",
            signature: "sas",
            args: &["x", "yz"],
        };
        let wanted: [&[u8]; 8] = [
            b"l\x01\0\x01\x13\0\0\0\x07\0\0\0\x49\0\0\0",
            b"\x01\x01o\0\x02\0\0\0/p\0\0\0\0\0\0",
            b"\x02\x01s\0\x03\0\0\0i.f\0\0\0\0\0",
            b"\x03\x01s\0\x01\0\0\0M\0\0\0\0\0\0\0",
            b"\x06\x01s\0\x03\0\0\0d.e\0\0\0\0\0",
            b"\x08\x01g\0\x03sas\0\0\0\0\0\0\0\0",
            b"\x01\0\0\0x\0\0\0",
            b"\x07\0\0\0\x02\0\0\0yz\0",
        ];
        assert_eq!(call.encode(7), wanted.concat());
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
}
