//! Authorisation of requests, and protection against web pages that misuse a user's browser.
//!
//! Two checks run before each handler. The first is whether the caller has the role that the route
//! needs, and no scope unless the route applies it. The second is for all callers: the name in
//! `Host` prevents DNS rebinding, and `Sec-Fetch-Site`, or else `Origin`, prevents cross-site
//! request forgery. The setting `cors-origin` makes exceptions, which [`ForeignPage`] tells the
//! browser.

use core::net::SocketAddr;
use std::borrow::Cow;

use bellwether_core::cron::civil::format_utc;
use bellwether_http::{Headers, Method, Request, Response};

use super::caller::{Caller, CallerOrigin, SignOnError, TokenError};
use super::role::Role;
use crate::ApiView;
use crate::error::{ApiError, ErrorCode};
use crate::router::params::{DRY_RUN, Param, SET};
use crate::router::route::{Route, Scoping};

/// The names that requests may contain in addition to those of this node itself.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HostRule {
    /// Names for the `Host` header in lower case, without a port. The node's name, addresses, and
    /// names that nobody can register are always accepted.
    pub names: Vec<String>,
    /// The origins of other sites whose pages may use the API, as browsers write them.
    pub origins: Vec<String>,
    /// Whether the origin of this node's own pages begins with `https`.
    pub is_https: bool,
}

/// The request header fields that are forwarded to the leader. Nodes identify a field by its
/// position in this list, so new fields must be added at the end.
pub const SENT_FIELDS: [&str; 5] =
    ["Content-Type", "Idempotency-Key", "If-Match", "If-None-Match", EPOCH_FIELD];

/// The field in which a node names the only epoch that may handle a forwarded request.
pub const EPOCH_FIELD: &str = "X-Epoch";

/// The header fields of a response that the leader returns to the forwarding node. Nodes identify a
/// field by its position in this list, so new fields must be added at the end.
pub const RESPONSE_FIELDS: [&str; 12] = [
    "Allow",
    "Content-Type",
    "ETag",
    "Idempotent-Replayed",
    "Location",
    "Retry-After",
    "WWW-Authenticate",
    "X-Execution-Group",
    "X-Ignored-Keys",
    "X-Total-Count",
    "X-Unchanged",
    crate::ROLLBACK_FIELD,
];

/// The fields of a request that a page may set, apart from those that need no permission.
const ALLOWED_FIELDS: &str =
    "Authorization, Content-Type, Idempotency-Key, If-Match, If-None-Match, Range";
/// Fields of responses that pages may see in addition to [`RESPONSE_FIELDS`].
const MORE_FIELDS: &str =
    "Content-Range, X-Stale, X-Whom, X-Audit-Age, X-Audit-Last, X-Audit-Next, X-Audit-Pending";
/// How long a browser may remember what is allowed, in seconds.
const MAX_AGE: &str = "600";

/// What the path of a forwarded request begins with if its query has one of [`LIMITING`]. A server
/// of an older version does not know these parameters and would do more than the client wants, but
/// it refuses this path.
const LIMITED_PATH: &str = "/limited";
/// Parameters that limit what a change does.
const LIMITING: [Param; 2] = [DRY_RUN, SET];

/// Whether the client wants a dry run, if the request is one for a change.
pub(crate) fn is_dry_run(request: &Request) -> bool {
    request.query.iter().any(|(key, _)| key == DRY_RUN.key)
}

fn is_limited(request: &Request) -> bool {
    request.query.iter().any(|(key, _)| LIMITING.iter().any(|param| param.key == key))
}

/// The request with the path that the client has sent.
pub(crate) fn received<'r>(request: &'r Request, peer: &Caller) -> Cow<'r, Request> {
    if peer.origin == CallerOrigin::Forwarded
        && is_limited(request)
        && let Some(path) = request.path.strip_prefix(LIMITED_PATH)
    {
        return Cow::Owned(Request { path: path.to_owned(), ..request.clone() });
    }
    Cow::Borrowed(request)
}

/// Prepares a request and its caller for forwarding to the leader. This node has already authorised
/// the caller, so the forwarded request has no credentials and no `Host`. It keeps only the header
/// fields in [`SENT_FIELDS`].
pub fn forwarded(mut peer: Caller, request: Request) -> (Caller, Request) {
    let mut headers = Headers::default();
    for (name, value) in request.headers.iter() {
        let known = SENT_FIELDS.iter().find(|known| known.eq_ignore_ascii_case(name));
        if let Some(&known) = known.filter(|known| **known != EPOCH_FIELD) {
            headers.push(known, value);
        }
    }
    let request = Request { headers, host: None, version_10: false, ..request };
    let path =
        if is_limited(&request) { LIMITED_PATH.to_owned() + &request.path } else { request.path };
    let request = Request { path, ..request };
    peer.grants.truncate(1);
    (Caller { origin: CallerOrigin::Forwarded, expires: None, ..peer }, request)
}

/// The caller as a leader of a released version can read it. Such a leader knows neither
/// scopes nor the role `audit`.
///
/// # Errors
/// 503 for a caller with a scope, which that leader would not apply.
pub fn for_older_leader(mut peer: Caller) -> Result<Caller, ApiError> {
    if peer.scope().is_limited() {
        let message = "the leader is of an older version, which cannot limit you to some jobs; \
                        upgrade all servers first";
        return Err(ApiError::new(ErrorCode::NotUpgraded, message));
    }
    if let Some(grant) = peer.grants.first_mut()
        && grant.role == Role::Audit
    {
        grant.role = Role::Read;
    }
    Ok(peer)
}

/// Checks whether a request may reach the handler of `route`.
///
/// # Errors
/// The error response: 401, 403, 405 or 421.
pub(crate) fn admit(
    view: &ApiView<'_>,
    request: &Request,
    peer: &Caller,
    route: &Route,
) -> Result<(), ApiError> {
    // Health checks name an address, a load balancer, or nothing, and show only codes.
    if route.role.is_some() {
        check_host(view, request, peer)?;
    }
    if route.changes {
        check_not_looked_at(request)?;
        check_origin(view.hosts, request)?;
    }
    let Some(needed) = route.role else { return Ok(()) };
    let has = peer.role().ok_or_else(|| unknown_caller(peer.origin))?;
    let message = if !has.includes(needed) {
        format!("this needs the role {}; you have {}", needed.name(), has.name())
    } else if peer.scope().is_limited() && route.scoping == Scoping::Refused {
        format!("this concerns all jobs; your role {} is for {}", has.name(), peer.scope())
    } else {
        return Ok(());
    };
    Err(ApiError::new(ErrorCode::Forbidden, message))
}

/// The response to a request that was admitted for `admitted`, if that caller has lost any of
/// these rights. `current` is the same caller now.
pub fn revocation(admitted: &Caller, current: &Caller) -> Option<Response> {
    if current.covers(admitted.active_grant()?) {
        return None;
    }
    Some(if current.role().is_some() { revoked() } else { unknown_caller(current.origin).into() })
}

/// The response to a request whose caller has fewer rights than at its beginning.
pub fn revoked() -> Response {
    let message = "your rights have changed since this request began, and nothing was done";
    ApiError::new(ErrorCode::Forbidden, message).into()
}

/// The response to a caller without any rights. It says how to get some.
fn unknown_caller(origin: CallerOrigin) -> ApiError {
    let how = "bellwether help keygen says how to get one";
    let (challenge, message) = match origin {
        CallerOrigin::UnixSocket => {
            let message = "this socket serves root, the user that the agent runs as, and the \
                            accounts in the setting socket-role";
            return ApiError::new(ErrorCode::Forbidden, message);
        }
        CallerOrigin::Nameless => {
            let message = "socket-role gives you your own jobs, but the agent has found no name \
                            for your user that a job can have in run_as_user";
            return ApiError::new(ErrorCode::Forbidden, message);
        }
        // With 401, the dashboard would ask for a token.
        CallerOrigin::NotSignedOn(why) => {
            let message = match why {
                SignOnError::NotTheProxy => {
                    "only the user with the socket-role proxy may send X-Remote-User and \
                     X-Remote-Groups; that cannot be root or the user of the agent"
                }
                SignOnError::NoUser => {
                    "the sign-on proxy must send one X-Remote-User, with up to 100 ASCII \
                     characters and no space, and at most one X-Remote-Groups"
                }
                SignOnError::NoRole => "the setting proxy-role names neither you nor your groups",
            };
            return ApiError::new(ErrorCode::Forbidden, message);
        }
        CallerOrigin::WithoutToken(TokenError::Expired(at)) => {
            let message = format!("the token expired at {}; {how}", format_utc(at));
            ("Bearer error=\"invalid_token\"", message)
        }
        CallerOrigin::WithoutToken(TokenError::TooMany) => {
            let message = "too many invalid tokens from this address; try again in a second";
            return ApiError::new(ErrorCode::TooMany, message);
        }
        CallerOrigin::WithoutToken(TokenError::Missing) => {
            ("Bearer", format!("a token is needed, as in \"Authorization: Bearer TOKEN\"; {how}"))
        }
        CallerOrigin::WithoutToken(TokenError::Wrong) => {
            let message = format!(
                "the token is not in the token-file of this node, or has another name; {how}"
            );
            ("Bearer error=\"invalid_token\"", message)
        }
        CallerOrigin::Network | CallerOrigin::WithToken | CallerOrigin::Forwarded => {
            let message = "this address serves root and the user that the agent runs as; call as \
                            one of them, use the Unix socket, or set token-file and send a token";
            ("Bearer", message.to_owned())
        }
    };
    ApiError::new(ErrorCode::Unauthorized, message).header("WWW-Authenticate", challenge)
}

/// A page that directs its own name to this node (DNS rebinding) would send no token. So the name
/// matters only where none is needed.
///
/// # Errors
/// The 421 response.
pub(crate) fn check_host(
    view: &ApiView<'_>,
    request: &Request,
    peer: &Caller,
) -> Result<(), ApiError> {
    if peer.origin != CallerOrigin::Network {
        return Ok(());
    }
    let misdirected = |message: &str| Err(ApiError::new(ErrorCode::Misdirected, message));
    let Some(host) = &request.host else {
        return misdirected("the Host header is missing; it must name this node");
    };
    let name = host_name(host).to_ascii_lowercase();
    let is_ours = is_unregistrable(&name)
        || name == view.node_name.to_ascii_lowercase()
        || view.hosts.names.contains(&name);
    if is_ours {
        return Ok(());
    }
    misdirected(&format!(
        "the Host header names \"{name}\", which this node does not know as its own; if it is, \
         write http-host = {name} in its configuration"
    ))
}

/// Whether `name` is an address, or a name that no outsider can register and then direct to this
/// node (DNS rebinding): a single word, as in a compose file, or a name that is reserved for use
/// inside a host or a cluster.
fn is_unregistrable(name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    let last = name.rsplit('.').next().unwrap_or_default();
    let is_address = name.starts_with('[') || last.bytes().all(|byte| byte.is_ascii_digit());
    let reserved = ["localhost", "internal", "svc"].contains(&last);
    !last.is_empty()
        && (is_address || reserved || !name.contains('.') || name.ends_with(".svc.cluster.local"))
}

/// Refuses changes that a page of another site sends. Command-line tools send neither header. A
/// browser says in `Sec-Fetch-Site` whether the page is from the site that it sends the request to,
/// whatever a proxy then writes into `Host`. Browsers leave this field out if they are old, or if
/// the connection is not encrypted; then `Origin` must be the site that `Host` names.
///
/// # Errors
/// The 403 response.
pub fn check_origin(hosts: &HostRule, request: &Request) -> Result<(), ApiError> {
    if foreign_origin(hosts, request).is_some() {
        return Ok(());
    }
    let refuse = |what: &str| {
        let message = format!("cross-site changes are not allowed ({what})");
        Err(ApiError::new(ErrorCode::CrossSite, message))
    };
    let mut sites = request.headers.all("Sec-Fetch-Site");
    match (sites.next(), sites.next()) {
        (None, None) => {}
        (Some("same-origin" | "none"), None) => return Ok(()),
        _ => return refuse("Sec-Fetch-Site"),
    }
    let is_own = |origin: &str| {
        // A proxy may add TLS, but a page without it must not use an agent that has it.
        let plain = origin.strip_prefix("http://").filter(|_| !hosts.is_https);
        let place = origin.strip_prefix("https://").or(plain);
        place
            .zip(request.host.as_ref())
            .is_some_and(|(place, host)| place.eq_ignore_ascii_case(host))
    };
    let mut origins = request.headers.all("Origin");
    match (origins.next(), origins.next()) {
        (None, None) => Ok(()),
        (Some(origin), None) if is_own(origin) => Ok(()),
        _ => refuse(
            "Origin differs from Host; if a proxy such as nginx is between them, let it send the \
             browser's own: proxy_set_header Host $http_host; and name that host in http-host",
        ),
    }
}

/// The origin of the page that sends `request`, if the settings allow this page to use the API.
fn foreign_origin<'a>(hosts: &HostRule, request: &'a Request) -> Option<&'a str> {
    let mut origins = request.headers.all("Origin");
    let origin = origins.next()?;
    if origins.next().is_some() {
        return None;
    }
    hosts.origins.iter().any(|known| known == origin).then_some(origin)
}

/// A page of another site that sent a request. Its browser shows it the response only if the
/// response says so (CORS, <https://fetch.spec.whatwg.org/#http-cors-protocol>).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ForeignPage {
    origin: String,
    /// Whether the browser only asks what the page may send.
    is_preflight: bool,
}

impl ForeignPage {
    /// The page that sent `request`; `None` if there is none, or if it may not see the response.
    pub fn of(request: &Request, hosts: &HostRule) -> Option<Self> {
        let origin = foreign_origin(hosts, request)?.to_owned();
        let names_method = request.headers.get("Access-Control-Request-Method").is_some();
        Some(Self { origin, is_preflight: names_method && request.method == Method::Options })
    }

    /// Adds to `response` what the browser needs to show it to the page.
    pub fn share(&self, response: Response) -> Response {
        let allow = response.headers.iter().find(|(name, _)| *name == "Allow");
        let methods = allow.map(|(_, methods)| methods.clone()).unwrap_or_default();
        let response = response
            .header("Access-Control-Allow-Origin", self.origin.as_str())
            .header("Vary", "Origin");
        if !self.is_preflight {
            let shown = format!("{}, {MORE_FIELDS}", RESPONSE_FIELDS.join(", "));
            return response.header("Access-Control-Expose-Headers", shown);
        }
        response
            .header("Access-Control-Allow-Methods", methods)
            .header("Access-Control-Allow-Headers", ALLOWED_FIELDS)
            .header("Access-Control-Max-Age", MAX_AGE)
    }
}

/// Refuses a change by GET if it comes from a browser, which may send GET just to follow or
/// prefetch a link. Old clients use GET to leave the cluster, so other GET requests are allowed.
fn check_not_looked_at(request: &Request) -> Result<(), ApiError> {
    let hints = ["origin", "referer", "purpose", "sec-purpose"];
    let of_browser = |name: &str| {
        let name = name.to_ascii_lowercase();
        name.starts_with("sec-fetch-") || hints.contains(&name.as_str())
    };
    if request.method == Method::Get && request.headers.iter().any(|(name, _)| of_browser(name)) {
        return Err(
            ApiError::new(ErrorCode::MethodNotAllowed, "use POST").header("Allow", "POST, OPTIONS")
        );
    }
    Ok(())
}

/// The address at which clients reach the API, which listens on `bound`. If it listens on all
/// addresses of the host, this is the one that the client of `request` has used; `None` if the
/// client has used a name.
pub(crate) fn called_address(bound: SocketAddr, request: &Request) -> Option<SocketAddr> {
    let called = || host_name(request.host.as_deref()?).trim_matches(['[', ']']).parse().ok();
    let ip = if bound.ip().is_unspecified() { called()? } else { bound.ip() };
    Some(SocketAddr::new(ip, bound.port()))
}

/// Removes the port from a `Host` value.
fn host_name(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => {
            if name.starts_with('[') == name.ends_with(']') { name } else { host }
        }
        Some(_) | None => host,
    }
}

#[cfg(test)]
mod tests {
    use super::host_name;

    #[test]
    fn the_host_name_excludes_the_port() {
        for (host, name) in [
            ("localhost:8080", "localhost"),
            ("localhost", "localhost"),
            ("[::1]:8080", "[::1]"),
            ("[::1]", "[::1]"),
            ("127.0.0.1:1", "127.0.0.1"),
            ("a:b", "a:b"),
        ] {
            assert_eq!(host_name(host), name);
        }
    }
}
