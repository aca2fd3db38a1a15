//! The bytes of a request that is forwarded to the leader, and of its response.
//!
//! Methods and the names of header fields are sent as positions in fixed lists. So a peer can't add
//! a name of its own to the header of a response.

use bellwether_api::{
    Caller, CallerOrigin, EPOCH_FIELD, ErrorCode, Grant, RESPONSE_FIELDS, Role, SENT_FIELDS, Scope,
};
use bellwether_api_types::types::ErrorBody;
use bellwether_base::codec::{DecodeError, Decoded, Decoder, Encoder};
use bellwether_base::ident::Epoch;
use bellwether_http::{Body, Headers, Method, Request, Response};
use bellwether_scheduler::store::ACTOR_MAX_BYTES;

use crate::effect::{ForwardedRequest, ForwardedResponse};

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

const ROLES: [Role; 5] = [Role::Read, Role::Run, Role::Write, Role::Admin, Role::Audit];
/// Added to the number of a role that a scope follows. So no version can miss the scope.
const SCOPED: u8 = 0x80;
/// Added as well if the ID of a user follows that scope.
const WITH_UID: u8 = 0x40;
/// Added as well if prefixes of URLs come last.
const WITH_URLS: u8 = 0x20;

/// The origin is sent as a boolean: false if a browser may have sent the request over the network.
/// Forwarded requests are decoded with the origin `Forwarded`.
pub(super) mod sent_caller {
    use super::{
        Caller, CallerOrigin, Decoded, Decoder, Encoder, Grant, ROLES, SCOPED, WITH_UID, WITH_URLS,
        decode_grant, position_of,
    };

    pub(crate) fn encode(caller: &Caller, out: &mut Encoder) {
        out.option(caller.active_grant(), |out, Grant { role, scope }| {
            let scoped = if scope.has_urls() { SCOPED | WITH_URLS } else { SCOPED };
            if let Some(uid) = scope.uid() {
                out.u8(position_of(&ROLES, role) | scoped | WITH_UID).put(scope).put(&uid);
            } else if scope.is_limited() {
                out.u8(position_of(&ROLES, role) | scoped).put(scope);
            } else {
                out.u8(position_of(&ROLES, role));
            }
            if scope.has_urls() {
                out.str(&scope.urls().join(","));
            }
        });
        out.put(&caller.who.to_string()).bool(caller.origin != CallerOrigin::Network);
    }

    pub(crate) fn decode(input: &mut Decoder<'_>) -> Decoded<Caller> {
        let grant = input.option(decode_grant)?;
        let who: String = input.get()?;
        let origin = if input.bool()? { CallerOrigin::Forwarded } else { CallerOrigin::Network };
        Ok(Caller { grants: Vec::from_iter(grant), who: who.into(), origin, expires: None })
    }
}

fn decode_grant(input: &mut Decoder<'_>) -> Decoded<Grant> {
    let number = input.u8()?;
    let flags = if number & SCOPED == 0 { 0 } else { SCOPED | WITH_UID | WITH_URLS };
    let role = *ROLES.get(usize::from(number & !flags)).ok_or(DecodeError::Invalid("role"))?;
    if number & SCOPED == 0 {
        return Ok(Grant::for_all_jobs(role));
    }
    let mut scope: Scope = input.get()?;
    let uid = if number & WITH_UID == 0 { None } else { Some(input.get()?) };
    if number & WITH_URLS != 0 {
        scope = scope.with_urls(input.str()?).map_err(|_| DecodeError::Invalid("scope"))?;
    }
    if !scope.is_limited() || uid.is_some() && scope.user().is_none() {
        return Err(DecodeError::Invalid("scope"));
    }
    Ok(Grant { role, scope: scope.with_uid(uid) })
}

/// What makes a request unfit for another node.
pub(super) fn check_forward(forwarded: &ForwardedRequest) -> Result<(), &'static str> {
    let ForwardedRequest { caller, request, epoch } = forwarded;
    let Request { method, path, query, headers, body: _, host, version_10 } = request;
    if caller.who.to_string().len() > ACTOR_MAX_BYTES {
        return Err("name of the caller");
    }
    if !METHODS.contains(method) {
        return Err("method");
    }
    if !path.starts_with('/') || !path.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err("path");
    }
    let fields = headers.iter().count() + usize::from(epoch.is_some());
    if query.len() > PAIRS_MAX || fields > PAIRS_MAX {
        return Err("number of fields");
    }
    if !headers.iter().all(|(name, _)| name != EPOCH_FIELD && SENT_FIELDS.contains(&name)) {
        return Err("header field of a request");
    }
    if host.is_none() && !version_10 { Ok(()) } else { Err("host of a request") }
}

/// What makes a response unfit for another node.
pub(super) fn check_response(response: &Response) -> Result<(), &'static str> {
    if !(200..=599).contains(&response.status) {
        return Err("status");
    }
    if response.headers.len() > PAIRS_MAX {
        return Err("number of fields");
    }
    if !response.headers.iter().all(|(name, _)| RESPONSE_FIELDS.contains(name)) {
        return Err("header field of a response");
    }
    match response.body {
        Body::Empty | Body::Bytes(_) => Ok(()),
        Body::Stream(_) => Err("a body that is made piece by piece"),
    }
}

/// A request without a host, of HTTP/1.1, after its caller. The epoch is its last header field.
pub(super) mod sent_request {
    use super::{
        DecodeError, Decoded, Decoder, EPOCH_FIELD, Encoder, Epoch, ForwardedRequest, Headers,
        METHODS, Request, SENT_FIELDS, decode_listed, position_of, sent_caller,
    };

    pub(crate) fn encode(forwarded: &ForwardedRequest, out: &mut Encoder) {
        let ForwardedRequest { caller, request, epoch } = forwarded;
        sent_caller::encode(caller, out);
        out.u8(position_of(&METHODS, &request.method)).put(&request.path).put(&request.query);
        let mut fields = Vec::new();
        for (name, value) in request.headers.iter() {
            fields.push((position_of(&SENT_FIELDS, &name), value.to_owned()));
        }
        if let Some(epoch) = epoch {
            fields.push((position_of(&SENT_FIELDS, &EPOCH_FIELD), epoch.to_string()));
        }
        out.put(&fields).put(&request.body);
    }

    pub(crate) fn decode(input: &mut Decoder<'_>) -> Decoded<Box<ForwardedRequest>> {
        let caller = sent_caller::decode(input)?;
        let method = decode_listed(&METHODS, input, "method")?;
        let (path, query) = input.get()?;
        let mut headers = Headers::default();
        let mut epoch = None;
        input.list(|input| {
            let name = decode_listed(&SENT_FIELDS, input, "header field of a request")?;
            let value = input.str()?;
            if epoch.is_some() {
                return Err(DecodeError::Invalid("header field of a request"));
            }
            if name == EPOCH_FIELD {
                epoch = Some(parse_epoch(value).ok_or(DecodeError::Invalid("epoch"))?);
            } else {
                headers.push(name, value);
            }
            Ok(())
        })?;
        let body = input.get()?;
        let request = Request { method, path, query, headers, body, host: None, version_10: false };
        Ok(Box::new(ForwardedRequest { caller, request, epoch }))
    }

    /// Accepts only the spelling that [`encode`] writes.
    fn parse_epoch(text: &str) -> Option<Epoch> {
        let epoch = Epoch(text.parse().ok()?);
        (epoch.to_string() == text).then_some(epoch)
    }
}

/// A response whose body is complete.
pub(super) mod sent_response {
    use super::{
        Body, Decoded, Decoder, Encoder, ForwardedResponse, RESPONSE_FIELDS, Response,
        decode_listed, position_of,
    };

    pub(crate) fn encode(forwarded: &ForwardedResponse, out: &mut Encoder) {
        let response = &forwarded.response;
        out.u16(response.status).list(response.headers.iter(), |out, (name, value)| {
            out.u8(position_of(&RESPONSE_FIELDS, name)).put(value);
        });
        let body = match &response.body {
            Body::Bytes(body) => Some(body),
            Body::Empty | Body::Stream(_) => None,
        };
        out.option(body, |out, body| {
            out.put(body);
        });
    }

    pub(crate) fn decode(input: &mut Decoder<'_>) -> Decoded<Box<ForwardedResponse>> {
        let status = input.u16()?;
        let headers = input.list(|input| {
            Ok((
                decode_listed(&RESPONSE_FIELDS, input, "header field of a response")?,
                input.get()?,
            ))
        })?;
        let body = input.get::<Option<Vec<u8>>>()?.map_or(Body::Empty, Body::Bytes);
        Ok(Box::new(Response { status, headers, body }.into()))
    }
}

impl From<Response> for ForwardedResponse {
    fn from(response: Response) -> Self {
        Self { has_no_leader: has_no_leader(&response), response }
    }
}

/// The message between nodes says this only in the body.
fn has_no_leader(response: &Response) -> bool {
    let (503, Body::Bytes(body)) = (response.status, &response.body) else { return false };
    let error = serde_json::from_slice::<ErrorBody>(body);
    error.is_ok_and(|error| error.code == ErrorCode::NoLeader.name())
}

/// The position of `wanted` in the list, which must contain it.
fn position_of<T: PartialEq>(list: &[T], wanted: &T) -> u8 {
    list.iter().position(|one| one == wanted).unwrap_or(list.len()) as u8
}

fn decode_listed<T: Clone>(list: &[T], input: &mut Decoder<'_>, what: &'static str) -> Decoded<T> {
    list.get(usize::from(input.u8()?)).cloned().ok_or(DecodeError::Invalid(what))
}
