//! The bytes of a request that is forwarded to the leader, and of its answer.
//!
//! Methods and the names of header fields are sent as positions in fixed lists. So a peer can't add
//! a name of its own to the header of a response.

use bellwether_api::{ANSWER_FIELDS, Caller, CallerOrigin, Role, SENT_FIELDS, Scope};
use bellwether_base::codec::{DecodeError, Decoded, Decoder, Encoder};
use bellwether_core::store::ACTOR_MAX_BYTES;
use bellwether_http::{Body, Headers, Method, Request, Response};

/// Most pairs in the query of a forwarded request, and most header fields.
const PAIRS_MAX: usize = 1_024;

const METHODS: [Method; 7] = [
    Method::Get,
    Method::Head,
    Method::Post,
    Method::Put,
    Method::Patch,
    Method::Delete,
    Method::Options,
];

/// Released versions know the first four, and refuse a message with another number.
const ROLES: [Role; 5] = [Role::Read, Role::Run, Role::Write, Role::Admin, Role::Audit];
/// Added to the number of a role that a scope follows. So no version can miss the scope.
const SCOPED: u8 = 0x80;

/// The origin is sent as a boolean: false if a browser may have sent the request over the network.
/// Forwarded requests are decoded with the origin `Forwarded`.
pub(super) mod sent_caller {
    use super::{
        Caller, CallerOrigin, Decoded, Decoder, Encoder, ROLES, SCOPED, decode_role, place_of,
    };

    pub(crate) fn encode(caller: &Caller, out: &mut Encoder) {
        out.option(caller.role, |out, role| {
            if caller.scope.is_limited() {
                out.u8(place_of(&ROLES, &role) | SCOPED).put(&caller.scope);
            } else {
                out.u8(place_of(&ROLES, &role));
            }
        });
        out.put(&caller.who).bool(caller.origin != CallerOrigin::Network);
    }

    pub(crate) fn decode(input: &mut Decoder<'_>) -> Decoded<Caller> {
        let (role, scope) = input.option(decode_role)?.unzip();
        let who: String = input.get()?;
        let origin = if input.bool()? { CallerOrigin::Forwarded } else { CallerOrigin::Network };
        Ok(Caller { scope: scope.unwrap_or_default(), ..Caller::new(role, who, origin) })
    }
}

fn decode_role(input: &mut Decoder<'_>) -> Decoded<(Role, Scope)> {
    let number = input.u8()?;
    let role = *ROLES.get(usize::from(number & !SCOPED)).ok_or(DecodeError::Invalid("role"))?;
    if number & SCOPED == 0 {
        return Ok((role, Scope::default()));
    }
    let scope = Some(input.get()?).filter(Scope::is_limited);
    Ok((role, scope.ok_or(DecodeError::Invalid("scope"))?))
}

/// What makes a request unfit for another node.
pub(super) fn check_forward(caller: &Caller, request: &Request) -> Result<(), &'static str> {
    let Request { method, path, query, headers, body: _, host, version_10 } = request;
    if caller.who.len() > ACTOR_MAX_BYTES {
        return Err("name of the caller");
    }
    if !METHODS.contains(method) {
        return Err("method");
    }
    if !path.starts_with('/') || !path.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err("path");
    }
    if query.len() > PAIRS_MAX || headers.iter().count() > PAIRS_MAX {
        return Err("number of fields");
    }
    if !headers.iter().all(|(name, _)| SENT_FIELDS.contains(&name)) {
        return Err("header field of a request");
    }
    if host.is_none() && !version_10 { Ok(()) } else { Err("host of a request") }
}

/// What makes an answer unfit for another node.
pub(super) fn check_answer(response: &Response) -> Result<(), &'static str> {
    if !(200..=599).contains(&response.status) {
        return Err("status");
    }
    if response.headers.len() > PAIRS_MAX {
        return Err("number of fields");
    }
    if !response.headers.iter().all(|(name, _)| ANSWER_FIELDS.contains(name)) {
        return Err("header field of a response");
    }
    match response.body {
        Body::Empty | Body::Bytes(_) => Ok(()),
        Body::Stream(_) => Err("a body that is made piece by piece"),
    }
}

/// A request without a host, of HTTP/1.1.
pub(super) mod sent_request {
    use super::{
        Decoded, Decoder, Encoder, Headers, METHODS, Request, SENT_FIELDS, at_place, place_of,
    };

    pub(crate) fn encode(request: &Request, out: &mut Encoder) {
        out.u8(place_of(&METHODS, &request.method)).put(&request.path).put(&request.query);
        let headers = request.headers.iter();
        let headers =
            headers.map(|(name, value)| (place_of(&SENT_FIELDS, &name), value.to_owned()));
        out.put(&headers.collect::<Vec<(u8, String)>>()).put(&request.body);
    }

    pub(crate) fn decode(input: &mut Decoder<'_>) -> Decoded<Box<Request>> {
        let method = at_place(&METHODS, input, "method")?;
        let (path, query) = input.get()?;
        let mut headers = Headers::default();
        input.list(|input| {
            let name = at_place(&SENT_FIELDS, input, "header field of a request")?;
            headers.push(name, input.str()?);
            Ok(())
        })?;
        let body = input.get()?;
        let host = None;
        let version_10 = false;
        Ok(Box::new(Request { method, path, query, headers, body, host, version_10 }))
    }
}

/// An answer whose body is complete.
pub(super) mod sent_response {
    use super::{ANSWER_FIELDS, Body, Decoded, Decoder, Encoder, Response, at_place, place_of};

    pub(crate) fn encode(response: &Response, out: &mut Encoder) {
        out.u16(response.status).list(response.headers.iter(), |out, (name, value)| {
            out.u8(place_of(&ANSWER_FIELDS, name)).put(value);
        });
        let body = match &response.body {
            Body::Bytes(body) => Some(body),
            Body::Empty | Body::Stream(_) => None,
        };
        out.option(body, |out, body| {
            out.put(body);
        });
    }

    pub(crate) fn decode(input: &mut Decoder<'_>) -> Decoded<Box<Response>> {
        let status = input.u16()?;
        let headers = input.list(|input| {
            Ok((at_place(&ANSWER_FIELDS, input, "header field of a response")?, input.get()?))
        })?;
        let body = input.get::<Option<Vec<u8>>>()?.map_or(Body::Empty, Body::Bytes);
        Ok(Box::new(Response { status, headers, body }))
    }
}

/// The position of `wanted` in the list, which must contain it.
fn place_of<T: PartialEq>(list: &[T], wanted: &T) -> u8 {
    list.iter().position(|one| one == wanted).unwrap_or(list.len()) as u8
}

fn at_place<T: Clone>(list: &[T], input: &mut Decoder<'_>, what: &'static str) -> Decoded<T> {
    list.get(usize::from(input.u8()?)).cloned().ok_or(DecodeError::Invalid(what))
}
