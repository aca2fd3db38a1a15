//! The request target: its forms, its path's segments and its query (RFC 9112, section 3.2, and
//! RFC 3986).
//!
//! Each part is percent-decoded once, after the target was split, so that an escaped `/` or `&`
//! never separates parts.

use bellwether_base::text::{from_hex, percent_decoded};

use std::fmt;

use super::error::HttpError;

/// Why a part of a target is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TargetError {
    /// A `%` without two hexadecimal digits after it.
    BadEscape,
    /// The decoded bytes are not UTF-8.
    NotUtf8,
    /// A NUL, escaped.
    Nul,
    /// A segment `.` or `..`, escaped or not.
    DotSegment,
}

impl fmt::Display for TargetError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::BadEscape => "has a '%' that two hexadecimal digits do not follow",
            Self::NotUtf8 => "is not UTF-8 after percent-decoding",
            Self::Nul => "holds an escaped NUL, which nothing may hold",
            Self::DotSegment => "has a segment '.' or '..', which is not resolved here",
        })
    }
}

impl std::error::Error for TargetError {}

/// The parts of a target.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Target<'a> {
    /// The path, not decoded: `/…` or `*`.
    pub(super) path: &'a str,
    /// The text after the first `?`, not decoded.
    pub(super) query: &'a str,
    /// The authority, if the target is a URL.
    pub(super) authority: Option<&'a str>,
}

impl<'a> Target<'a> {
    /// Splits `target`. Only the method OPTIONS may have the target `*`.
    pub(super) fn parse(target: &'a str, is_options: bool) -> Result<Self, HttpError> {
        if let Some(byte) = target.bytes().find(|byte| !byte.is_ascii()) {
            return Err(HttpError::bad_byte(byte, "the request target"));
        }
        if target.contains('#') {
            return Err(HttpError::TARGET_FORM);
        }
        if target == "*" && is_options {
            return Ok(Target { path: target, query: "", authority: None });
        }
        if target.starts_with('/') {
            let (path, query) = target.split_once('?').unwrap_or((target, ""));
            return Ok(Target { path, query, authority: None });
        }
        let rest = without_scheme(target).ok_or(HttpError::TARGET_FORM)?;
        let (authority, rest) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if authority.is_empty() {
            return Err(HttpError::TARGET_FORM);
        }
        check_host(authority)?;
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
        let path = if path.is_empty() { "/" } else { path };
        Ok(Target { path, query, authority: Some(authority) })
    }
}

/// Checks that `host` is empty or `name[:port]`, where the name may be an IPv6 address in brackets.
/// Other names consist of letters, digits, `-`, `.`, `_` and `~`.
pub(super) fn check_host(host: &str) -> Result<(), HttpError> {
    let (name_is_valid, port) = if let Some(rest) = host.strip_prefix('[') {
        let (address, port) = rest.split_once(']').ok_or(HttpError::HOST_INVALID)?;
        let allowed = |b: u8| b.is_ascii_hexdigit() || matches!(b, b':' | b'.');
        (!address.is_empty() && address.bytes().all(allowed), port)
    } else {
        let (name, port) = host.split_at(host.find(':').unwrap_or(host.len()));
        let allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'.' | b'_' | b'~');
        (name.bytes().all(allowed) && (port.is_empty() || !name.is_empty()), port)
    };
    let port_is_valid = match port.strip_prefix(':') {
        Some(digits) => digits.len() <= 5 && digits.bytes().all(|b| b.is_ascii_digit()),
        None => port.is_empty(),
    };
    if name_is_valid && port_is_valid { Ok(()) } else { Err(HttpError::HOST_INVALID) }
}

/// The decoded segments of `path`. A `/` at the end is ignored.
pub(super) fn segments(path: &str) -> Result<Vec<String>, TargetError> {
    let path = path.strip_prefix('/').unwrap_or(path);
    let path = path.strip_suffix('/').unwrap_or(path);
    if path.is_empty() {
        return Ok(Vec::new());
    }
    path.split('/')
        .map(|segment| {
            let segment = decode(segment)?;
            if matches!(segment.as_str(), "." | "..") {
                return Err(TargetError::DotSegment);
            }
            Ok(segment)
        })
        .collect()
}

/// The decoded pairs of `query`, in order. A key without `=` has an empty value, and `+` stands for
/// a space.
pub(super) fn pairs(query: &str) -> Result<Vec<(String, String)>, TargetError> {
    query
        .split('&')
        .filter(|pair| !pair.is_empty())
        .map(|pair| {
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            Ok((decode(&key.replace('+', " "))?, decode(&value.replace('+', " "))?))
        })
        .collect()
}

fn decode(text: &str) -> Result<String, TargetError> {
    let is_escape = |part: &str| part.as_bytes().get(..2).and_then(from_hex::<1>).is_some();
    if !text.split('%').skip(1).all(is_escape) {
        return Err(TargetError::BadEscape);
    }
    let decoded = percent_decoded(text);
    if decoded.contains(&0) {
        return Err(TargetError::Nul);
    }
    String::from_utf8(decoded).map_err(|_| TargetError::NotUtf8)
}

fn without_scheme(target: &str) -> Option<&str> {
    ["http://", "https://"].into_iter().find_map(|scheme| {
        let start = target.get(..scheme.len())?;
        if start.eq_ignore_ascii_case(scheme) { target.get(scheme.len()..) } else { None }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_are_taken_apart_by_their_form() {
        let origin = |path, query| Ok(Target { path, query, authority: None });
        let absolute = |host, path, query| Ok(Target { path, query, authority: Some(host) });
        for (target, wanted) in [
            ("/", origin("/", "")),
            ("/v1/jobs?a=b?c", origin("/v1/jobs", "a=b?c")),
            ("//host/x", origin("//host/x", "")),
            ("http://n1:8080/v1?x", absolute("n1:8080", "/v1", "x")),
            ("HTTPS://n1", absolute("n1", "/", "")),
            ("http://[::1]:80?x=1", absolute("[::1]:80", "/", "x=1")),
            ("http://", Err(HttpError::TARGET_FORM)),
            ("http:///v1", Err(HttpError::TARGET_FORM)),
            ("http://user@n1/", Err(HttpError::HOST_INVALID)),
            ("http://n1:x/", Err(HttpError::HOST_INVALID)),
            ("ftp://n1/", Err(HttpError::TARGET_FORM)),
            ("v1/jobs", Err(HttpError::TARGET_FORM)),
            ("?a", Err(HttpError::TARGET_FORM)),
            ("*", Err(HttpError::TARGET_FORM)),
        ] {
            assert_eq!(Target::parse(target, false), wanted, "{target}");
        }
        assert_eq!(Target::parse("*", true), origin("*", ""));
        assert_eq!(Target::parse("*x", true), Err(HttpError::TARGET_FORM));
    }

    #[test]
    fn hosts_are_names_with_an_optional_port() {
        for host in ["", "n1", "n1:8080", "n1:", "127.0.0.1:80", "[::1]", "[::ffff:1.2.3.4]:80"] {
            assert_eq!(check_host(host), Ok(()), "{host}");
        }
        for host in [
            ":80", "a b", "a,b", "a/b", "u@h", "h:8a", "h:123456", "h:1:2", "[]", "[::1", "[::1]x",
            "[g]", "é", "h%41", "a\\b", "a#b",
        ] {
            assert_eq!(check_host(host), Err(HttpError::HOST_INVALID), "{host}");
        }
    }

    #[test]
    fn segments_are_decoded_once_and_matched_as_they_are() {
        let ok = |segments: &[&str]| Ok(segments.iter().map(|s| s.to_string()).collect());
        for (path, wanted) in [
            ("/", ok(&[])),
            ("*", ok(&["*"])),
            ("/v1/jobs", ok(&["v1", "jobs"])),
            ("/v1/jobs/", ok(&["v1", "jobs"])),
            ("/v1//jobs", ok(&["v1", "", "jobs"])),
            ("//", ok(&[])),
            ("/v1//", ok(&["v1", ""])),
            ("/a%2Fb/%c3%a9", ok(&["a/b", "é"])),
            ("/a%252e", ok(&["a%2e"])),
            ("/a+b", ok(&["a+b"])),
            ("/...", ok(&["..."])),
            ("/v1/.", Err(TargetError::DotSegment)),
            ("/v1/../x", Err(TargetError::DotSegment)),
            ("/v1/%2E%2e/x", Err(TargetError::DotSegment)),
            ("/v1/.%2e", Err(TargetError::DotSegment)),
            ("/a%00b", Err(TargetError::Nul)),
            ("/a%", Err(TargetError::BadEscape)),
            ("/a%4", Err(TargetError::BadEscape)),
            ("/a%4/b", Err(TargetError::BadEscape)),
            ("/a%+1", Err(TargetError::BadEscape)),
            ("/%ff", Err(TargetError::NotUtf8)),
            ("/%c0%ae", Err(TargetError::NotUtf8)),
        ] {
            assert_eq!(segments(path), wanted, "{path}");
        }
    }

    #[test]
    fn a_query_is_a_list_of_decoded_pairs() {
        let ok = |pairs: &[(&str, &str)]| {
            Ok(pairs.iter().map(|(k, v)| (k.to_string(), v.to_string())).collect())
        };
        for (query, wanted) in [
            ("", ok(&[])),
            ("pretty", ok(&[("pretty", "")])),
            ("a=1&a=2", ok(&[("a", "1"), ("a", "2")])),
            ("&&a=&&=b&", ok(&[("a", ""), ("", "b")])),
            ("a=b=c", ok(&[("a", "b=c")])),
            ("metadata[k]=v%26w", ok(&[("metadata[k]", "v&w")])),
            ("s=0+30%2B*", ok(&[("s", "0 30+*")])),
            ("a=%zz", Err(TargetError::BadEscape)),
            ("%80=", Err(TargetError::NotUtf8)),
            ("a=%00", Err(TargetError::Nul)),
        ] {
            assert_eq!(pairs(query), wanted, "{query}");
        }
    }
}
