//! The server and the password in a URL of a job.
//!
//! People write passwords with `/`, `?` or `#` as they are. Each of these ends the server's part of
//! a URL, so such a URL cannot work. Its password is a secret all the same.

use std::ops::Range;

/// Whether a text begins as a URL for HTTP.
pub fn is_url(text: &str) -> bool {
    let scheme = text.split_once("://").map(|(scheme, _)| scheme.to_ascii_lowercase());
    matches!(scheme.as_deref(), Some("http" | "https"))
}

/// The characters that end the user, the password, the host and the port.
const ENDS: [char; 3] = ['/', '?', '#'];

/// The position of the password in `url`; `None` if it has none. A user without a password is a
/// token, and counts as one.
pub(in crate::job) fn password(url: &str) -> Option<Range<usize>> {
    let account = account(url)?;
    let found = match url[account.clone()].split_once(':') {
        None => account,
        Some((token, "")) => account.start..account.start + token.len(),
        Some((_, password)) => account.end - password.len()..account.end,
    };
    (!found.is_empty()).then_some(found)
}

/// The host and the port in `url`.
pub(in crate::job) fn server(url: &str) -> &str {
    let start = account(url).map_or(after_scheme(url), |account| account.end + "@".len());
    url[start..].split(ENDS).next().unwrap_or_default()
}

/// Checks that `url` names a server in a way that curl accepts.
///
/// # Errors
/// A clause that does not quote the URL.
pub(in crate::job) fn check(url: &str) -> Result<(), &'static str> {
    if account(url).is_some_and(|account| url[account].contains(ENDS)) {
        return Err("has \"/\", \"?\" or \"#\" in its password; write %2F, %3F or %23 instead");
    }
    // curl passes over a third slash.
    let rest = url[after_scheme(url)..].trim_end();
    let (host, port) = host_and_port(rest.strip_prefix('/').unwrap_or(rest));
    if host.is_empty() || host.contains(char::is_whitespace) {
        return Err("has no valid host");
    }
    match port {
        Some(port) if !port.is_empty() && !is_port(port) => Err("has a port that is not 0-65535"),
        Some(_) | None => Ok(()),
    }
}

/// The position of the user with the password.
fn account(url: &str) -> Option<Range<usize>> {
    let start = after_scheme(url);
    let rest = url[start..].trim_end();
    // What is no port is the beginning of a password.
    let is_cut = host_and_port(rest).1.is_some_and(|port| !is_port(port));
    let searched = if is_cut { rest } else { rest.split(ENDS).next()? };
    Some(start..start + searched.rfind('@')?)
}

fn after_scheme(url: &str) -> usize {
    match url.split_once("://") {
        Some((scheme, _)) if !scheme.contains([':', '/', '@']) => scheme.len() + "://".len(),
        Some(_) | None => 0,
    }
}

/// The host and the port as curl finds them in `rest`, which follows the scheme.
fn host_and_port(rest: &str) -> (&str, Option<&str>) {
    let authority = rest.split(ENDS).next().unwrap_or_default();
    let server = authority.rsplit('@').next().unwrap_or_default();
    // An IPv6 address has colons within its brackets.
    let brackets = if server.starts_with('[') { server.find(']').unwrap_or(0) } else { 0 };
    match server[brackets..].find(':') {
        Some(colon) => (&server[..brackets + colon], Some(&server[brackets + colon + 1..])),
        None => (server, None),
    }
}

fn is_port(text: &str) -> bool {
    !text.starts_with('+') && text.parse::<u16>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_password_and_the_server_are_found_even_if_the_url_cannot_work() {
        let cut = "has \"/\", \"?\" or \"#\" in its password";
        for (url, wanted_password, wanted_server, fault) in [
            ("http://h", None, "h", ""),
            ("http://h:/", None, "h:", ""),
            ("http://[::1]:81/a:b@c", None, "[::1]:81", ""),
            ("http://u@h:81?mail=a:b@c", Some("u"), "h:81", ""),
            ("https://u:a:b@c@h:81/", Some("a:b@c"), "h:81", ""),
            ("http://u:a%2Fb@h/", Some("a%2Fb"), "h", ""),
            ("http://svc:kJ8/x9Qz@host/", Some("kJ8/x9Qz"), "host", cut),
            ("http://svc:/x9Qz@host/", Some("/x9Qz"), "host", cut),
            ("http://svc:a#b?c@host:81", Some("a#b?c"), "host:81", cut),
            ("http://svc:99999/x@host", Some("99999/x"), "host", cut),
            ("svc:é://x@host", Some("é://x"), "host", cut),
            ("http://h:http/", None, "h:http", "has a port that"),
            ("http://[::1/", None, "[::1", "has a port that"),
            ("http://u:p@/", Some("p"), "", "has no valid host"),
            ("http://a b/", None, "a b", "has no valid host"),
        ] {
            assert_eq!(password(url).map(|at| &url[at]), wanted_password, "{url}");
            assert_eq!(server(url), wanted_server, "{url}");
            let found = check(url).err().unwrap_or_default();
            assert!(found.starts_with(fault) && found.is_empty() == fault.is_empty(), "{url}");
        }
    }
}
