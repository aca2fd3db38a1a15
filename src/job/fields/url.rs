//! A URL that gets requests. Validation, masking, labels and the request all read this one type.

use core::net::IpAddr;
use std::ops::Range;

use bellwether_base::text::{percent_decoded, percent_encode};

/// The characters that end the user, the password, the host and the port.
pub(crate) const ENDS: [char; 3] = ['/', '?', '#'];

/// Whether a text begins as a URL for HTTP.
pub fn is_url(text: &str) -> bool {
    let scheme = text.split_once("://").map(|(scheme, _)| scheme.to_ascii_lowercase());
    matches!(scheme.as_deref(), Some("http" | "https"))
}

/// The parts of a valid URL, as they were written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Url<'a> {
    scheme: &'a str,
    /// The user and the password, without the `@`; empty if there are none.
    pub credentials: &'a str,
    /// The position of the credentials in the text, in bytes.
    credentials_at: usize,
    /// The host and the port.
    server: &'a str,
    /// The path, the query and the fragment.
    pub path: &'a str,
}

impl<'a> Url<'a> {
    /// Reads `text` as curl does.
    ///
    /// # Errors
    /// A clause that does not quote the text. Any part of such a text may be a password.
    pub fn parse(text: &'a str) -> Result<Self, &'static str> {
        let trimmed = text.trim();
        let parts = if is_url(trimmed) { trimmed.split_once("://") } else { None };
        let (scheme, rest) = parts.ok_or("is not an HTTP URL")?;
        // curl passes over a third slash.
        let rest = rest.strip_prefix('/').unwrap_or(rest);
        let (authority, path) = rest.split_at(rest.find(ENDS).unwrap_or(rest.len()));
        let (credentials, server) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (host, port) = host_and_port(server);
        // What is no port is the beginning of a password.
        if port.is_some_and(|port| !is_port(port)) && path.contains('@') {
            return Err("has \"/\", \"?\" or \"#\" in its password; write %2F, %3F or %23 instead");
        }
        if host.is_empty() || host.contains(char::is_whitespace) {
            return Err("has no valid host");
        }
        if port.is_some_and(|port| !port.is_empty() && !is_port(port)) {
            return Err("has a port that is not 0-65535");
        }
        let credentials_at = text.trim_end().len() - rest.len();
        Ok(Self { scheme, credentials, credentials_at, server, path })
    }

    /// The scheme, the host and the port.
    pub fn origin(&self) -> String {
        format!("{}://{}", self.scheme, self.server)
    }

    /// The scheme, the host and the port, in one spelling for all URLs that have the same.
    pub fn receiver(&self) -> String {
        let host = self.host().to_ascii_lowercase();
        match (self.is_https(), self.port()) {
            (true, 443) => format!("https://{host}"),
            (false, 80) => format!("http://{host}"),
            (true, port) => format!("https://{host}:{port}"),
            (false, port) => format!("http://{host}:{port}"),
        }
    }

    /// Whether the scheme is `https`.
    pub fn is_https(&self) -> bool {
        self.scheme.eq_ignore_ascii_case("https")
    }

    /// The host. An IPv6 address has its brackets.
    pub fn host(&self) -> &'a str {
        host_and_port(self.server).0
    }

    /// Whether each host that sends a request to this URL reaches itself.
    pub fn is_loopback(&self) -> bool {
        let host = self.host().trim_end_matches('.').to_ascii_lowercase();
        match host.trim_matches(['[', ']']).parse::<IpAddr>() {
            Ok(address) => address.to_canonical().is_loopback() || address.is_unspecified(),
            Err(_) => host == "localhost" || host.ends_with(".localhost"),
        }
    }

    /// The port, or else that of the scheme.
    pub fn port(&self) -> u16 {
        let written = host_and_port(self.server).1.and_then(|port| port.parse().ok());
        written.unwrap_or(if self.is_https() { 443 } else { 80 })
    }

    /// The position of the password in the text; `None` if there is none.
    pub(crate) fn password(&self) -> Option<Range<usize>> {
        let found = password_in(self.credentials)?;
        Some(self.credentials_at + found.start..self.credentials_at + found.end)
    }

    /// `USER:PASSWORD`, as the header `Authorization` encodes it.
    pub fn basic_credentials(&self) -> Option<Vec<u8>> {
        match self.credentials {
            "" => None,
            pair if pair.contains(':') => Some(percent_decoded(pair)),
            user => Some(percent_decoded(&format!("{user}:"))),
        }
    }

    /// What precedes the password in the credentials.
    pub(crate) fn user(&self) -> &'a str {
        let password = password_in(self.credentials);
        password.map_or(self.credentials, |password| &self.credentials[..password.start])
    }

    /// [`Self::path`], with the bytes percent-encoded that Go allows in no path, and those of the
    /// query that are not ASCII.
    pub fn escaped_path(&self) -> String {
        let path_bytes = self.path.find(['?', '#']).unwrap_or(self.path.len());
        let (path, rest) = self.path.as_bytes().split_at(path_bytes);
        let is_of_path = |byte: u8| byte.is_ascii_graphic() && !b"\"<>\\^`{|}".contains(&byte);
        percent_encode(path, is_of_path) + &percent_encode(rest, |byte| byte.is_ascii())
    }

    /// The URL in a spelling that every version of curl splits in the same way.
    pub fn for_curl(&self) -> String {
        let Self { scheme, server, path, .. } = self;
        let credentials = self.credentials.replace('@', "%40");
        let sign = if credentials.is_empty() { "" } else { "@" };
        format!("{scheme}://{credentials}{sign}{server}{path}").replace(' ', "%20")
    }
}

/// The position of the password in `credentials`. A user without a password is a token, and counts
/// as one.
pub(crate) fn password_in(credentials: &str) -> Option<Range<usize>> {
    let found = match credentials.split_once(':') {
        None => 0..credentials.len(),
        Some((token, "")) => 0..token.len(),
        Some((user, _)) => user.len() + ":".len()..credentials.len(),
    };
    if found.is_empty() { None } else { Some(found) }
}

pub(crate) fn host_and_port(server: &str) -> (&str, Option<&str>) {
    // An IPv6 address has colons within its brackets.
    let brackets = if server.starts_with('[') { server.find(']').unwrap_or(0) } else { 0 };
    match server[brackets..].find(':') {
        Some(colon) => (&server[..brackets + colon], Some(&server[brackets + colon + 1..])),
        None => (server, None),
    }
}

pub(crate) fn is_port(text: &str) -> bool {
    !text.starts_with('+') && text.parse::<u16>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_password_and_the_server_are_those_that_curl_gets() {
        for (text, password, origin, sent) in [
            ("http://h", None, "http://h", "http://h"),
            ("HTTP://h:/", None, "HTTP://h:", "HTTP://h:/"),
            ("http://[::1]:81/a:b@c", None, "http://[::1]:81", "http://[::1]:81/a:b@c"),
            ("http://u@h:81?mail=a:b@c", Some("u"), "http://h:81", "http://u@h:81?mail=a:b@c"),
            ("https://u:a:b@c@h:81/", Some("a:b@c"), "https://h:81", "https://u:a:b%40c@h:81/"),
            ("http://u:a%2Fb@h/", Some("a%2Fb"), "http://h", "http://u:a%2Fb@h/"),
            (" http:///u:é@h/a b ", Some("é"), "http://h", "http://u:é@h/a%20b"),
        ] {
            let url = Url::parse(text).unwrap();
            assert_eq!(url.password().map(|at| &text[at]), password, "{text}");
            assert_eq!((&*url.origin(), &*url.for_curl()), (origin, sent));
        }
    }

    #[test]
    fn a_url_that_cannot_work_is_refused_with_its_fault() {
        let cut = "has \"/\", \"?\" or \"#\" in its password";
        for (text, fault) in [
            ("http://svc:kJ8/x9Qz@host/", cut),
            ("http://svc:/x9Qz@host/", cut),
            ("http:///svc:a#b?c@host:81", cut),
            ("http://svc:99999/x@host", cut),
            ("svc:é://x@host", "is not an HTTP URL"),
            ("http:/u:p@h", "is not an HTTP URL"),
            ("http://h:http/", "has a port that"),
            ("http://[::1/", "has a port that"),
            ("http://u:p@/", "has no valid host"),
            ("http:////u:p@h/", "has no valid host"),
            ("http://a b/", "has no valid host"),
        ] {
            assert!(Url::parse(text).is_err_and(|why| why.starts_with(fault)), "{text}");
        }
    }
}
