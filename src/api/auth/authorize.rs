//! Decides whether a caller may use a route. [`admit`] runs before each handler, and [`revocation`]
//! when rights may have changed while a request is open.
//!
//! Both look at the active grant, which [`caller_for`](crate::caller_for) has chosen before.
//! Whether a particular job is in its scope is checked later, when the handler looks the job up
//! through `scoped_view`.

use bellwether_cron::civil::format_utc;
use bellwether_http::{Request, Response};

use super::caller::{Caller, CallerOrigin, Grant, SignOnError, TokenError};
use super::cross_site::{check_not_prefetch, check_origin};
use super::host_header::check_host;
use crate::ApiView;
use crate::error::{ApiError, ErrorCode};
use crate::router::route::{Route, Scoping};

/// Values of `WWW-Authenticate` (RFC 6750).
const NEEDS_TOKEN: &str = "Bearer";
const INVALID_TOKEN: &str = "Bearer error=\"invalid_token\"";

/// Checks whether a request may reach the handler of `route`.
///
/// # Errors
/// The error response: 421 for a foreign `Host`, 405 for a browser's `GET` that would change
/// something, 429 after too many wrong tokens, and otherwise 401 or 403.
pub(crate) fn admit(
    view: &ApiView<'_>,
    request: &Request,
    caller: &Caller,
    route: &Route,
) -> Result<(), ApiError> {
    // Only `/health` and `/ready` need no role. Probes send any `Host` or none, so it is not
    // checked for these routes; they show no names to a caller that may be a foreign web page.
    if route.role.is_some() {
        check_host(view, request, caller)?;
    }
    let is_change = route.changes;
    if is_change {
        check_not_prefetch(request)?;
        check_origin(view.hosts, request)?;
    }
    let Some(needed) = route.role else { return Ok(()) };
    let Some(Grant { role, scope }) = caller.active_grant() else {
        return Err(without_rights(caller.origin));
    };
    if !role.includes(needed) {
        let message = format!("this needs the role {}; you have {}", needed.name(), role.name());
        return Err(forbidden(&message));
    }
    let needs_all_jobs = route.scoping == Scoping::Refused;
    if needs_all_jobs && scope.is_limited() {
        let message = format!("this concerns all jobs; your role {} is for {scope}", role.name());
        return Err(forbidden(&message));
    }
    Ok(())
}

/// The refusal of an open request, if its caller can no longer do all that its grant allowed.
/// `admitted` is the caller as it was when the request began, and `current` as it is now.
pub fn revocation(admitted: &Caller, current: &Caller) -> Option<Response> {
    let grant = admitted.active_grant()?;
    if current.covers(grant) {
        return None;
    }
    if current.grants.is_empty() {
        return Some(without_rights(current.origin).into());
    }
    Some(revoked())
}

/// The response to a request whose caller has fewer rights than at its beginning. A change gets it
/// only before it is in the journal. A stream that has begun is aborted instead.
pub fn revoked() -> Response {
    forbidden("your rights have changed since this request began, and nothing was done").into()
}

/// The response to a caller without any rights. It says how to get some.
fn without_rights(origin: CallerOrigin) -> ApiError {
    match origin {
        CallerOrigin::UnixSocket => forbidden(
            "this socket serves root, the user that the agent runs as, and the accounts in the \
             setting socket-role",
        ),
        CallerOrigin::Nameless => forbidden(
            "socket-role gives you your own jobs, but the agent has found no name for your user \
             that a job can have in run_as_user",
        ),
        CallerOrigin::NotSignedOn(why) => not_signed_on(why),
        CallerOrigin::WithoutToken(why) => without_token(why),
        // Only `Network` is expected: a valid token has a role, and `admit` precedes forwarding.
        CallerOrigin::Network | CallerOrigin::WithToken | CallerOrigin::Forwarded => unauthorized(
            NEEDS_TOKEN,
            "this address serves root and the user that the agent runs as; call as one of them, \
             use the Unix socket, or set token-file and send a token",
        ),
    }
}

/// The status is 403: with 401, the dashboard would ask for a token.
fn not_signed_on(why: SignOnError) -> ApiError {
    match why {
        SignOnError::NotTheProxy => forbidden(
            "only the user with the socket-role proxy may send X-Remote-User and \
             X-Remote-Groups; that cannot be root or the user of the agent",
        ),
        SignOnError::NoUser => forbidden(
            "the sign-on proxy must send one X-Remote-User, with up to 100 ASCII characters and \
             no space, and at most one X-Remote-Groups",
        ),
        SignOnError::NoRole => {
            forbidden("the setting proxy-role names neither you nor your groups")
        }
    }
}

fn without_token(why: TokenError) -> ApiError {
    let hint = "bellwether help keygen says how to get one";
    match why {
        TokenError::Missing => unauthorized(
            NEEDS_TOKEN,
            &format!("a token is needed, as in \"Authorization: Bearer TOKEN\"; {hint}"),
        ),
        // With Basic authentication a client also sends a name, which must be that of the token.
        TokenError::Wrong => unauthorized(
            INVALID_TOKEN,
            &format!(
                "the token is not in the token-file of this node, or has another name; {hint}"
            ),
        ),
        TokenError::Expired(at) => {
            unauthorized(INVALID_TOKEN, &format!("the token expired at {}; {hint}", format_utc(at)))
        }
        TokenError::TooMany => {
            let message = "too many invalid tokens from this address; try again in a second";
            ApiError::new(ErrorCode::TooMany, message)
        }
    }
}

fn unauthorized(challenge: &'static str, message: &str) -> ApiError {
    ApiError::new(ErrorCode::Unauthorized, message).header("WWW-Authenticate", challenge)
}

fn forbidden(message: &str) -> ApiError {
    ApiError::new(ErrorCode::Forbidden, message)
}
