//! The input of the launcher, which may run as root, and its replies to the agent.

use super::checks::{check_message, decode_canonical, in_pieces, split_once};
use bellwether::codec::Codec;
use bellwether::exec::order::{LauncherEvent, ListedRun, TAIL_MAX_BYTES};
use bellwether::launcher::protocol::caller::{CallerReply, CallerRequest};
use bellwether::launcher::protocol::{
    self, EventReader, LauncherReply, LauncherRequest, PAYLOAD_MAX_BYTES, RequestReader,
};
use bellwether::launcher::{
    Grants, ParsedPolicy, ReloadReport, SecretGrant, UpgradeState, decode_reply, parse_policy,
};

/// The length and the kind of a frame.
const HEADER_BYTES: usize = 5;

/// The split of the stream does not matter, only the first request is a hello, and each request has
/// one encoding.
pub(crate) fn launcher_request(bytes: &[u8]) {
    let (requests, error) = in_pieces(bytes, |size| {
        let mut reader = RequestReader::default();
        let mut requests = Vec::new();
        let error = bytes.chunks(size).find_map(|piece| {
            reader.push(piece);
            drain(|| reader.next(), &mut requests)
        });
        assert!(error.is_some() || reader.buffered() < HEADER_BYTES + PAYLOAD_MAX_BYTES);
        (requests, error)
    });
    error.inspect(|error| check_message(&error.to_string()));
    let mut encoded = Vec::new();
    for (index, request) in requests.iter().enumerate() {
        assert_eq!(matches!(request, LauncherRequest::Hello(_)), index == 0);
        match request {
            LauncherRequest::Hello(version) => protocol::encode_hello(*version, &mut encoded),
            LauncherRequest::Spool(limits) => protocol::encode_spool_limits(*limits, &mut encoded),
            LauncherRequest::Beat => protocol::encode_beat(&mut encoded),
            LauncherRequest::Deadline(at) => protocol::encode_deadline(*at, &mut encoded),
            LauncherRequest::Flush(run) => protocol::encode_flush(*run, &mut encoded),
            LauncherRequest::Stop => protocol::encode_stop(&mut encoded),
            LauncherRequest::Program(path) => protocol::encode_program(path, &mut encoded),
            LauncherRequest::Command(command) => {
                protocol::encode_command(command, &mut encoded).expect("it was decoded");
            }
        }
    }
    assert!(bytes.starts_with(&encoded), "{requests:?}");
}

/// The split of the stream does not matter, no run is reported before the only welcome, and each
/// reply has one encoding. The file with the results of unacknowledged runs has the same format.
pub(crate) fn launcher_reply(bytes: &[u8]) {
    let (events, error, ..) = in_pieces(bytes, |size| {
        let mut reader = EventReader::default();
        let mut events = Vec::new();
        let error = bytes.chunks(size).find_map(|piece| {
            reader.push(piece);
            drain(|| reader.next(), &mut events)
        });
        (events, error, reader.take_resisting(), reader.take_policy(), reader.take_tracking())
    });
    error.inspect(|error| check_message(&error.to_string()));
    let of_runs = events.iter().filter(|event| !matches!(event, LauncherEvent::AnyWriter(_)));
    for (index, event) in of_runs.enumerate() {
        assert_eq!(matches!(event, LauncherEvent::Welcome { .. }), index == 0);
    }
    let mut rest = bytes;
    while let Some((length, _)) = rest.split_first_chunk()
        && let Some((frame, after)) =
            rest.split_at_checked(HEADER_BYTES + u32::from_le_bytes(*length) as usize)
    {
        if let Some(reply) = decode_canonical(&frame[length.len()..]) {
            check_reply(&reply);
        }
        rest = after;
    }
    decode_canonical::<ReloadReport>(bytes);
    // As the header and the body of a reply on the system bus, whose types the input chooses.
    let (types, body) = split_once(bytes, 0);
    let types = &types[..types.len().min(255)];
    let mut message = b"l\x02\0\x01\0\0\0\0\x01\0\0\0".to_vec();
    message.extend((14 + types.len() as u32).to_le_bytes());
    message.extend(b"\x05\x01u\0\x01\0\0\0\x08\x01g\0");
    message.extend([&[types.len() as u8], types, &[0]].concat());
    message.resize(message.len().next_multiple_of(8), 0);
    message.extend(body);
    let values = decode_reply(&message, 1).and_then(Result::ok).unwrap_or_default();
    assert!(values.len() <= body.len());
}

/// The input is a policy file, a NUL and a grants file, which the agent can write. The policy is
/// within its limits and survives a round trip. If it has an error, it grants only what both grant.
pub(crate) fn launcher_policy(bytes: &[u8]) {
    let (file, saved) = split_once(bytes, 0);
    let policy = parse_policy("policy", file);
    for error in &policy.errors {
        check_message(error);
        assert!(error.starts_with("policy:"), "{error}");
    }
    let grants = &policy.grants;
    assert!(grants.users.len() <= 256 && grants.any_writer.len() <= 256);
    assert!(grants.spool_dir.as_ref().is_none_or(|path| path.starts_with('/')));
    for name in grants.names().into_iter().chain(&policy.agent_user) {
        assert!((1..=256).contains(&name.len()) && !name.contains(['\0', '\n', ',']), "{name:?}");
        assert!(String::from_utf8_lossy(file).contains(name), "{name:?} is not in the file");
    }
    assert_eq!(decode_canonical(&grants.to_bytes()).as_ref(), Some(grants));
    if policy.errors.is_empty() {
        // Each user is written on its own line, without the neighbours whose quotes may have kept
        // a `#` in its name from beginning a comment.
        let mut plain = policy.clone();
        for names in [&mut plain.grants.users, &mut plain.grants.any_writer] {
            names.retain(|name| !name.contains(" #") && !name.contains("\t#"));
        }
        assert_eq!(parse_policy("policy", format_policy(&plain).as_bytes()), plain);
    }
    let saved: Grants = decode_canonical(saved).unwrap_or_default();
    let narrowed = grants.clone().within(&saved);
    check_subset(&narrowed, grants);
    check_subset(&narrowed, &saved);
}

/// The state that a launcher passes on in an upgrade has one encoding, and no other format is
/// accepted.
pub(crate) fn launcher_upgrade(bytes: &[u8]) {
    if decode_canonical::<UpgradeState>(bytes).is_some() {
        assert!((3..=UpgradeState::FORMAT).any(|format| bytes.starts_with(&format.to_le_bytes())));
        assert!(UpgradeState::from_bytes(&bytes[..bytes.len() - 1]).is_err());
    }
}

/// Each message has one encoding and one direction, and none is valid if a read has cut it.
pub(crate) fn launcher_caller(bytes: &[u8]) {
    let request = decode_canonical::<CallerRequest>(bytes);
    if decode_canonical::<CallerReply>(bytes).is_some() {
        assert!(request.is_none());
        assert!(CallerReply::from_bytes(&bytes[..bytes.len() - 1]).is_err());
    }
}

/// Moves the items of `next` to `items`, and returns the error that ends them.
fn drain<T, E>(mut next: impl FnMut() -> Result<Option<T>, E>, items: &mut Vec<T>) -> Option<E> {
    loop {
        match next() {
            Ok(Some(item)) => items.push(item),
            Ok(None) => return None,
            Err(error) => return Some(error),
        }
    }
}

fn check_reply(reply: &LauncherReply) {
    if let LauncherReply::Listed(_, run) | LauncherReply::Run(_, run) = reply {
        let tail_bytes = match run {
            ListedRun::Ended(exit) | ListedRun::EndedAbnormally(exit, ..) => exit.tail.len(),
            ListedRun::Explained(_, message) => message.len(),
            ListedRun::Running(..) | ListedRun::Failed(_) => 0,
        };
        assert!(tail_bytes <= TAIL_MAX_BYTES);
    }
}

/// The file for a valid policy. The comma keeps a quote from being the first character of a value.
fn format_policy(ParsedPolicy { agent_user, grants, .. }: &ParsedPolicy) -> String {
    let lines = |key: &str, names: &[String]| -> String {
        names.iter().map(|name| format!("{key}=,{name}\n")).collect()
    };
    let secret =
        |it: &SecretGrant| format!("secret={},{},{},\n", it.name, it.source, it.users.join(","));
    [
        lines("agent-user", agent_user.as_slice()),
        lines("default-user", grants.default_user.as_slice()),
        lines("users", &grants.users),
        lines("any-writer", &grants.any_writer),
        lines("units", &grants.units),
        grants.secrets.iter().map(secret).collect(),
        grants.spool_dir.iter().map(|path| format!("spool-dir={path}")).collect(),
    ]
    .concat()
}

fn check_subset(grants: &Grants, limit: &Grants) {
    assert!(grants.names().is_subset(&limit.names()), "{grants:?} exceeds {limit:?}");
    assert!(grants.any_writer.iter().all(|name| limit.any_writer.contains(name)));
    assert!(grants.units.iter().all(|pattern| limit.units.contains(pattern)));
    for SecretGrant { name, source, users } in &grants.secrets {
        let same = limit.secrets.iter().filter(|it| it.name == *name && it.source == *source);
        assert!(users.iter().all(|user| same.clone().any(|it| it.users.contains(user))));
    }
    assert!(grants.default_user.is_none() || grants.default_user == limit.default_user);
    assert!(grants.spool_dir.is_none() || grants.spool_dir == limit.spool_dir);
}
