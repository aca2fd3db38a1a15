//! Parses the address of an agent: the path of a socket, `HOST:PORT`, or a URL.

use std::net::{Ipv6Addr, TcpStream};
use std::time::{Duration, Instant};

use bellwether_base::text::escape_control;
use bellwether_http_client::tcp::{self, Deadline};

const SCHEMES: &str = "a URL begins with https:// or http://";

/// Where an agent listens.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Address {
    /// The path of a Unix socket.
    Socket(String),
    Url(AgentUrl),
}

/// The address of an agent in the network, or of a proxy before it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct AgentUrl {
    pub(super) is_https: bool,
    /// `HOST[:PORT]` as it was written.
    pub(super) authority: String,
    /// A name, or an IP address without brackets.
    pub(super) host: String,
    port: u16,
    /// What the paths of all requests begin with. It does not end with `/`.
    pub(super) prefix: String,
}

impl Address {
    /// Parses what a user has written.
    ///
    /// # Errors
    /// A message that says what would be right. It omits `text`, which may have a password.
    pub(super) fn parse(text: &str) -> Result<Self, &'static str> {
        let (is_https, default_port, rest) = match text.split_once("://") {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("https") => (true, Some(443), rest),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => (false, Some(80), rest),
            Some(_) => return Err(SCHEMES),
            None if text.starts_with("https:/") || text.starts_with("http:/") => {
                return Err(SCHEMES);
            }
            None if text.contains('/') => return Ok(Self::Socket(text.into())),
            None => (false, None, text),
        };
        let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        if authority.contains('@') {
            return Err("a URL has no user or password; see BELLWETHER_TOKEN_FILE");
        }
        if !rest.bytes().all(|byte| byte.is_ascii_graphic()) || rest.contains(['?', '#']) {
            return Err("a URL has no query, fragment or white space, and only ASCII characters");
        }
        let split = if authority.ends_with(']') { None } else { authority.rsplit_once(':') };
        let (host, port) = match split {
            Some((host, port)) => (host, port.parse().map_err(|_| "the port is not a number")?),
            None => (authority, default_port.ok_or("write HOST:PORT, a URL, or a path with a /")?),
        };
        let host = match host.strip_prefix('[').and_then(|inner| inner.strip_suffix(']')) {
            Some(inner) => inner,
            None if host.is_empty() => return Err("the host is missing"),
            None if host.contains(':') && host.parse::<Ipv6Addr>().is_err() => {
                return Err("write an IPv6 address in brackets, as in [::1]:8080");
            }
            None => host,
        };
        let authority = authority.into();
        let prefix = path.trim_end_matches('/').into();
        Ok(Self::Url(AgentUrl { is_https, authority, host: host.into(), port, prefix }))
    }
}

impl AgentUrl {
    pub(super) fn connect(&self, timeout: Option<Duration>) -> std::io::Result<TcpStream> {
        let deadline = Deadline(timeout.map(|timeout| Instant::now() + timeout));
        tcp::connect(&tcp::resolve(&self.host, self.port, deadline)?, deadline)
    }
}

/// What a user has written as an address, for a message or the log.
pub(super) fn without_secrets(text: &str) -> String {
    let is_path = text.starts_with(['/', '.']) && !text.starts_with("//");
    // A URL with a password is invalid, but without its scheme it may pass for a path.
    match (Address::parse(text), text.rsplit_once('@')) {
        (Err(_), _) => "an invalid address".into(),
        (Ok(_), _) if is_path => escape_control(text),
        (Ok(_), Some((_, rest))) => format!("...@{}", escape_control(without_query(rest))),
        (Ok(_), None) => escape_control(without_query(text)),
    }
}

/// `text` without a query or a fragment, which may hold anything that a user has written.
pub(super) fn without_query(text: &str) -> &str {
    text.split(['?', '#']).next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_gets_an_address_escaped_and_without_secrets() {
        for (text, wanted) in [
            ("https://a:1/cron", "https://a:1/cron"),
            ("./a\n\x1b.sock", "./a\\n\\x1b.sock"),
            ("https://u:secret@a", "an invalid address"),
            ("https://a/?token=secret", "an invalid address"),
            ("u:secret@a/cron", "...@a/cron"),
            ("https://secret@a", "an invalid address"),
            ("//secret@a", "...@a"),
            ("/run/b@1/api.sock", "/run/b@1/api.sock"),
            ("https://u:1/secret@a", "...@a"),
            ("a:1/cron?token=secret", "a:1/cron"),
        ] {
            assert_eq!(without_secrets(text), wanted);
        }
    }

    #[test]
    fn an_address_is_a_socket_or_has_a_host_a_port_and_a_prefix() {
        for (text, wanted) in [
            ("./api.sock", "socket ./api.sock"),
            ("a:1", "false a 1 "),
            ("http://a:1/", "false a 1 "),
            ("http://a/cron/", "false a 80 /cron"),
            ("HTTPS://a", "true a 443 "),
            ("https://[::1]/x/y", "true ::1 443 /x/y"),
            ("https://[::1]:8443", "true ::1 8443 "),
            ("a", "write HOST:PORT"),
            ("htps://a", "a URL begins with"),
            ("https:/a", "a URL begins with"),
            ("https://", "the host is missing"),
            ("https://a:65536", "the port is not"),
            ("https://::1", "write an IPv6 address in brackets"),
            ("https://u:secret@a", "a URL has no user"),
            ("https://a/x?y", "a URL has no query"),
            ("https://a/x\r\nHost: b", "a URL has no query"),
        ] {
            let found = match Address::parse(text) {
                Ok(Address::Socket(path)) => format!("socket {path}"),
                Ok(Address::Url(AgentUrl { is_https, host, port, prefix, .. })) => {
                    format!("{is_https} {host} {port} {prefix}")
                }
                Err(why) => why.get(..wanted.len()).unwrap_or(why).to_owned(),
            };
            assert_eq!(found, wanted, "{text}");
        }
    }
}
