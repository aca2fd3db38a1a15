//! Refuses changes that a browser sends for a page of another site (cross-site request forgery), or
//! by following a link. The setting `cors-origin` makes exceptions, which [`ForeignPage`] tells the
//! browser.

use bellwether_http::{Method, Request, Response};

use super::forward::RESPONSE_FIELDS;
use super::host_header::HostRule;
use crate::error::{ApiError, ErrorCode};

/// The fields of a request that a page may set, apart from those that need no permission.
const ALLOWED_FIELDS: &str =
    "Authorization, Content-Type, Idempotency-Key, If-Match, If-None-Match, Range, X-Dkron-Token";
/// Fields of responses that pages may see in addition to [`RESPONSE_FIELDS`].
const MORE_FIELDS: &str = "Content-Range, X-Stale, X-Whom, X-Audit-Age, X-Audit-Last, \
                           X-Audit-Next, X-Audit-Pending";
/// How long a browser may remember what is allowed, in seconds.
const MAX_AGE: &str = "600";
/// Fields of a request that only browsers send, besides those that begin with `sec-fetch-`.
const BROWSER_FIELDS: [&str; 4] = ["origin", "referer", "purpose", "sec-purpose"];

/// Refuses changes that a page of another site sends. Command-line tools send neither header. A
/// browser says in `Sec-Fetch-Site` whether the page is from the site that it sends the request to,
/// whatever a proxy then writes into `Host`. Browsers leave this field out if they are old, or if
/// the connection is not encrypted; then `Origin` must be the site that `Host` names.
///
/// # Errors
/// The 403 response.
pub fn check_origin(hosts: &HostRule, request: &Request) -> Result<(), ApiError> {
    if allowed_foreign_origin(hosts, request).is_some() {
        return Ok(());
    }
    let mut sites = request.headers.all("Sec-Fetch-Site");
    if let Some(site) = sites.next() {
        let is_repeated = sites.next().is_some();
        if is_repeated || !matches!(site, "same-origin" | "none") {
            return Err(cross_site("Sec-Fetch-Site"));
        }
        return Ok(());
    }
    let mut origins = request.headers.all("Origin");
    if let Some(origin) = origins.next() {
        let is_repeated = origins.next().is_some();
        if is_repeated || !is_own_origin(hosts, request, origin) {
            return Err(cross_site(
                "Origin differs from Host; if a proxy such as nginx is between them, let it send \
                 the browser's own: proxy_set_header Host $http_host; and name that host in \
                 http-host",
            ));
        }
    }
    Ok(())
}

/// Refuses a change by GET if it comes from a browser, which may send GET just to follow or
/// prefetch a link. Old clients use GET to leave the cluster, so other GET requests are allowed.
///
/// # Errors
/// The 405 response.
pub(super) fn check_not_prefetch(request: &Request) -> Result<(), ApiError> {
    if request.method == Method::Get && is_from_browser(request) {
        let error = ApiError::new(ErrorCode::MethodNotAllowed, "use POST");
        return Err(error.header("Allow", "POST, OPTIONS"));
    }
    Ok(())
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
        let origin = allowed_foreign_origin(hosts, request)?.to_owned();
        let names_method = request.headers.get("Access-Control-Request-Method").is_some();
        Some(Self { origin, is_preflight: names_method && request.method == Method::Options })
    }

    /// Adds to `response` what the browser needs to show it to the page.
    pub fn share(&self, response: Response) -> Response {
        let response = response
            .header("Access-Control-Allow-Origin", self.origin.as_str())
            .header("Vary", "Origin");
        if !self.is_preflight {
            let exposed = format!("{}, {MORE_FIELDS}", RESPONSE_FIELDS.join(", "));
            return response.header("Access-Control-Expose-Headers", exposed);
        }
        let allow = response.headers.iter().find(|(name, _)| *name == "Allow");
        let methods = allow.map(|(_, methods)| methods.clone()).unwrap_or_default();
        response
            .header("Access-Control-Allow-Methods", methods)
            .header("Access-Control-Allow-Headers", ALLOWED_FIELDS)
            .header("Access-Control-Max-Age", MAX_AGE)
    }
}

/// The origin of the page that sends `request`, if `cors-origin` lists it.
fn allowed_foreign_origin<'a>(hosts: &HostRule, request: &'a Request) -> Option<&'a str> {
    let mut origins = request.headers.all("Origin");
    let origin = origins.next()?;
    let is_repeated = origins.next().is_some();
    let is_listed = hosts.origins.iter().any(|listed| listed == origin);
    if is_listed && !is_repeated { Some(origin) } else { None }
}

/// Whether `origin` is the site that the `Host` of `request` names.
fn is_own_origin(hosts: &HostRule, request: &Request, origin: &str) -> bool {
    let Some(host) = &request.host else { return false };
    if let Some(authority) = origin.strip_prefix("https://") {
        return authority.eq_ignore_ascii_case(host);
    }
    // A proxy may add TLS, but a page without it must not use an agent that has it.
    if let Some(authority) = origin.strip_prefix("http://") {
        return !hosts.is_https && authority.eq_ignore_ascii_case(host);
    }
    false
}

fn is_from_browser(request: &Request) -> bool {
    for (name, _) in request.headers.iter() {
        let name = name.to_ascii_lowercase();
        if name.starts_with("sec-fetch-") || BROWSER_FIELDS.contains(&name.as_str()) {
            return true;
        }
    }
    false
}

fn cross_site(why: &str) -> ApiError {
    ApiError::new(ErrorCode::CrossSite, format!("cross-site changes are not allowed ({why})"))
}
