//! Where a hop goes: the parts of its URL, and the URL of a redirect (RFC 3986, section 5).

use std::net::Ipv6Addr;

use bellwether_base::text::percent_encode;
use bellwether_job::fields::url::Url;

#[derive(PartialEq, Eq, Debug)]
pub(super) struct Destination {
    pub(super) is_https: bool,
    /// A name, or an IP address without brackets.
    pub(super) host: String,
    pub(super) port: u16,
    /// `USER:PASSWORD`, decoded.
    pub(super) credentials: Option<Vec<u8>>,
    /// With the query.
    pub(super) path: String,
}

impl Destination {
    /// The error is a clause that does not quote the text.
    pub(super) fn parse(text: &str) -> Result<Self, &'static str> {
        let url = Url::parse(text)?;
        if text.bytes().any(|byte| byte.is_ascii_control() || byte == b' ') {
            return Err("has a blank or a control character");
        }
        let is_of_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        let host = match url.host().strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            Some(address) if address.parse::<Ipv6Addr>().is_ok() => address,
            None if url.host().bytes().all(is_of_name) => url.host(),
            Some(_) | None => return Err("has an unusual host, which needs curl"),
        };
        let (path, query) = path_and_query(url.path);
        Ok(Self {
            is_https: url.is_https(),
            host: host.to_owned(),
            port: url.port(),
            credentials: url.basic_credentials(),
            path: without_dots(path) + query,
        })
    }

    /// The value of the header `Host`.
    pub(super) fn authority(&self) -> String {
        let Self { host, port, .. } = self;
        let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
        match (self.is_https, port) {
            (true, 443) | (false, 80) => host,
            _ => format!("{host}:{port}"),
        }
    }
}

/// The absolute URL for the header `Location` in the response to the valid URL `base`.
pub(super) fn resolve(base: &str, location: &[u8]) -> String {
    let location = percent_encode(location, |byte| byte.is_ascii_graphic());
    let Ok(url) = Url::parse(base) else { return location };
    if has_scheme(&location) {
        return location;
    }
    if location.starts_with("//") {
        let scheme = if url.is_https() { "https" } else { "http" };
        return format!("{scheme}:{location}");
    }
    let server = base.strip_suffix(url.path).unwrap_or(base);
    let (base_path, base_query) = path_and_query(url.path);
    let (path, rest) = location.split_at(location.find(['?', '#']).unwrap_or(location.len()));
    let path = match path {
        "" if rest.starts_with('?') => base_path.to_owned(),
        "" => format!("{base_path}{base_query}"),
        _ if path.starts_with('/') => without_dots(path),
        _ => {
            let directory = base_path.rsplit_once('/').map_or("", |(directory, _)| directory);
            without_dots(&format!("{directory}/{path}"))
        }
    };
    format!("{server}{path}{rest}")
}

fn has_scheme(reference: &str) -> bool {
    let Some((scheme, _)) = reference.split_once(":/") else { return false };
    scheme.starts_with(|first: char| first.is_ascii_alphabetic())
        && scheme.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
}

/// Splits before the question mark, and leaves out the fragment.
fn path_and_query(text: &str) -> (&str, &str) {
    let text = text.split('#').next().unwrap_or_default();
    text.split_at(text.find('?').unwrap_or(text.len()))
}

/// `path` without the segments `.` and `..`. It begins with a slash.
fn without_dots(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/').skip(1) {
        match segment {
            "." => {}
            ".." => drop(segments.pop()),
            _ => segments.push(segment),
        }
    }
    if path.ends_with("/.") || path.ends_with("/..") {
        segments.push("");
    }
    format!("/{}", segments.join("/"))
}

#[cfg(test)]
mod tests {
    use bellwether_base::rng::Rng;

    use super::*;

    #[test]
    fn a_location_is_relative_to_the_url_of_its_request() {
        for (location, wanted) in [
            ("x", "https://u:p@h/a/b/x"),
            ("./x/.", "https://u:p@h/a/b/x/"),
            ("../x?y/../z", "https://u:p@h/a/x?y/../z"),
            ("../../../..", "https://u:p@h/"),
            ("/x?to=http://o/", "https://u:p@h/x?to=http://o/"),
            ("?y", "https://u:p@h/a/b/c?y"),
            ("#y", "https://u:p@h/a/b/c?q/r#y"),
            ("@o", "https://u:p@h/a/b/@o"),
            ("//o/x", "https://o/x"),
            ("HTTP://o", "HTTP://o"),
            ("/\u{e4} \r\nA: b", "https://u:p@h/%C3%A4%20%0D%0AA:%20b"),
        ] {
            assert_eq!(resolve("https://u:p@h/a/b/c?q/r#f", location.as_bytes()), wanted);
        }
    }

    #[test]
    fn no_location_breaks_the_request_line_or_takes_credentials_to_another_host() {
        let pieces = [
            "/", "//", ".", "..", "@", ":", "?", "#", "o", "http:", "[", "]", " ", "\n", "\\", "%",
        ];
        for seed in 0..20_000 {
            let mut rng = Rng::new(seed);
            let mut location = String::new();
            for _ in 0..=rng.below(7) {
                location.push_str(pieces[rng.below(pieces.len() as u64) as usize]);
            }
            let url = resolve("http://u:p@h", location.as_bytes());
            let Ok(target) = Destination::parse(&url) else { continue };
            let is_plain = target.path.bytes().all(|byte| byte.is_ascii_graphic());
            assert!(is_plain && target.path.starts_with('/'), "seed {seed}: {url}");
            assert!(target.host == "h" || !url.contains("u:p"), "seed {seed}: {url}");
        }
    }
}
