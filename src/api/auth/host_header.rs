//! Checks the name in the `Host` header, which prevents DNS rebinding: a web page directs its own
//! name to this node, so that the browser lets it use the API.

use core::net::SocketAddr;

use bellwether_http::Request;

use super::caller::{Caller, CallerOrigin};
use crate::ApiView;
use crate::error::{ApiError, ErrorCode};

/// Top-level domains that are reserved for use inside a host or a cluster.
const RESERVED_DOMAINS: [&str; 3] = ["localhost", "internal", "svc"];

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

/// Checks that `request` names this node. A web page has no token and cannot use a Unix socket, so
/// the name matters only over TCP where no token is needed.
///
/// # Errors
/// The 421 response.
pub(crate) fn check_host(
    view: &ApiView<'_>,
    request: &Request,
    caller: &Caller,
) -> Result<(), ApiError> {
    if caller.origin != CallerOrigin::Network {
        return Ok(());
    }
    let Some(host) = &request.host else {
        let message = "the Host header is missing; it must name this node";
        return Err(ApiError::new(ErrorCode::Misdirected, message));
    };
    let name = host_name(host).to_ascii_lowercase();
    let is_ours = is_unregistrable(&name)
        || name == view.node_name.to_ascii_lowercase()
        || view.hosts.names.contains(&name);
    if is_ours {
        return Ok(());
    }
    let message = format!(
        "the Host header names \"{name}\", which this node does not know as its own; if it is, \
         write http-host = {name} in its configuration"
    );
    Err(ApiError::new(ErrorCode::Misdirected, message))
}

/// The address at which clients reach the API, which listens on `bound`. If it listens on all
/// addresses of the host, this is the one that the client of `request` has used; `None` if the
/// client has used a name.
pub(crate) fn called_address(bound: SocketAddr, request: &Request) -> Option<SocketAddr> {
    let mut ip = bound.ip();
    if ip.is_unspecified() {
        let name = host_name(request.host.as_deref()?);
        ip = name.trim_matches(['[', ']']).parse().ok()?;
    }
    Some(SocketAddr::new(ip, bound.port()))
}

/// Whether `name` is an address, or a name that no outsider can register: a single word, as in a
/// compose file, or a reserved name.
fn is_unregistrable(name: &str) -> bool {
    let name = name.strip_suffix('.').unwrap_or(name);
    let last_label = name.rsplit('.').next().unwrap_or_default();
    if last_label.is_empty() {
        return false;
    }
    let is_address = name.starts_with('[') || is_digits(last_label);
    let has_no_dot = !name.contains('.');
    let is_reserved =
        RESERVED_DOMAINS.contains(&last_label) || name.ends_with(".svc.cluster.local");
    is_address || has_no_dot || is_reserved
}

/// Removes the port from a `Host` value.
fn host_name(host: &str) -> &str {
    let Some((name, port)) = host.rsplit_once(':') else { return host };
    // The colons of an IPv6 address are between brackets.
    let has_paired_brackets = name.starts_with('[') == name.ends_with(']');
    if is_digits(port) && has_paired_brackets { name } else { host }
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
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
