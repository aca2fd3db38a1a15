//! The lines that the client prints between the body of a response and its status: an
//! [`EmptyingRedirect`] or the target of a redirect that it has not followed, and then the wait of
//! `Retry-After`.
//!
//! Each begins with a line end and has none of its own. A body that ends like one of them gets a
//! line end, so that it cannot pass for it.

use std::fmt;

use bellwether_base::text::shortened;

use super::http::{
    self, LINE_MAX_BYTES, LOCATION, RETRY_AFTER, split_line, split_location, split_wait,
};
use super::url::Url;

/// So many of the last bytes of a body decide whether it ends like the lines of the client.
pub const BODY_END_BYTES: usize = 3 * LINE_MAX_BYTES + 1;
/// A busy launcher keeps only 256 bytes of an output.
const HOST_MAX_BYTES: usize = 64;
const LOCATION_MAX_BYTES: usize = 160;
/// The words around the status and the host. The audit log depends on them, so they never change.
const WORDS: [&str; 3] = ["a ", " redirect to ", " made the request an empty GET"];

/// A redirect that has taken its method or its body from a request. It is shown as a clause.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct EmptyingRedirect {
    status: u16,
    host: String,
}

impl EmptyingRedirect {
    /// A shorter output names none.
    pub const MIN_BYTES: u64 = (WORDS[0].len() + WORDS[1].len() + WORDS[2].len()) as u64;

    /// The redirect with this `status` to the absolute URL `location`.
    pub fn new(status: u16, location: &str) -> Self {
        Self::to_host(status, Url::parse(location).map_or("?", |url| url.host()))
    }

    /// The one that the recorded `output` of a run names.
    pub fn of(output: &[u8]) -> Option<Self> {
        Response::read(output).redirect
    }

    fn to_host(status: u16, host: &str) -> Self {
        let shown =
            |c: char| if c.is_ascii_alphanumeric() || "-._:[]".contains(c) { c } else { '?' };
        Self { status, host: host.chars().take(HOST_MAX_BYTES).map(shown).collect() }
    }

    fn parse(line: &str) -> Option<Self> {
        let [start, middle, end] = WORDS;
        let (status, host) = line.strip_prefix(start)?.strip_suffix(end)?.split_once(middle)?;
        Some(Self::to_host(status.parse().ok()?, host))
    }
}

impl fmt::Display for EmptyingRedirect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [start, middle, end] = WORDS;
        write!(f, "{start}{}{middle}{}{end}", self.status, self.host)
    }
}

/// The parts of the recorded output of a request.
pub struct Response<'a> {
    /// The body or its end, and the error of the client.
    pub body: &'a [u8],
    /// `None` if the leader has removed it, because it does not matter.
    pub status: Option<u16>,
    redirect: Option<EmptyingRedirect>,
    location: Option<&'a str>,
}

impl<'a> Response<'a> {
    /// Any other `output` is all body.
    pub fn read(output: &'a [u8]) -> Self {
        let mut response = Self { body: output, status: None, redirect: None, location: None };
        if let Some((before, _)) = output.strip_suffix(b"\n").and_then(split_line)
            && let Some((_, status)) = http::status(&output[before.len()..])
        {
            (response.body, response.location) = split_location(split_wait(before).0, status);
            response.status = Some(status);
        }
        if response.location.is_none()
            && let Some((body, line)) = split_line(response.body)
            && let Some(redirect) = EmptyingRedirect::parse(line)
        {
            response.body = body;
            response.redirect = Some(redirect);
        }
        response
    }

    /// The target of a redirect that was not followed.
    pub fn location(&self) -> Option<&'a str> {
        self.location
    }
}

/// Like [`lines`], after a redirect to `url` that was not followed.
pub fn lines_with_location(body_end: &str, url: &str, wait_seconds: Option<u32>) -> String {
    let shown = shortened(url, LOCATION_MAX_BYTES);
    let rest = if shown.len() < url.len() { "…" } else { "" };
    let wait = lines("", None, wait_seconds);
    format!("{}\n{LOCATION}{shown}{rest}{wait}", lines(body_end, None, None))
}

/// What the client prints before the status, after a body that ends with `body_end`.
pub fn lines(
    body_end: &str,
    redirect: Option<&EmptyingRedirect>,
    wait_seconds: Option<u32>,
) -> String {
    let mut text = String::new();
    let last_line = split_line(body_end.as_bytes()).map_or("", |(_, line)| line);
    let has_field = last_line.starts_with(RETRY_AFTER) || last_line.starts_with(LOCATION);
    if has_field || EmptyingRedirect::of(body_end.as_bytes()).is_some() {
        text.push('\n');
    }
    if let Some(redirect) = redirect {
        text += &format!("\n{redirect}");
    }
    if let Some(seconds) = wait_seconds {
        text += &format!("\n{RETRY_AFTER}{seconds}");
    }
    text
}

/// The end of `output` that explains the exit code `code`.
pub fn without_body(output: &[u8], code: i32) -> &[u8] {
    if code == http::UNEXPECTED {
        return &output[Response::read(output).body.len()..];
    }
    let text = output.utf8_chunks().last().map_or("", |chunk| chunk.valid());
    http::curl_error(text, code).map_or(&[], |line| &text.as_bytes()[line.start..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_body_can_fake_or_hide_the_target_of_a_redirect() {
        let long = format!("http://a/{}", "é".repeat(300));
        let cut = format!("{}…", &long[..LOCATION_MAX_BYTES - 1]);
        for body in ["", "\nLocation: http://fake/", "\nLocation: http://fake/\nRetry-After: 9"] {
            for (url, wait, wanted) in [
                (None, None, None),
                (None, Some(1), None),
                (Some("http://a/"), None, Some("http://a/")),
                (Some(&long), Some(u32::MAX), Some(&cut)),
            ] {
                let added = match url {
                    Some(url) => lines_with_location(body, url, wait),
                    None => lines(body, None, wait),
                };
                let output = format!("{body}{added}\nHTTP status 308\n");
                assert!(output.len() - body.len() + http::BODY_DIFFERS.len() < 256);
                assert_eq!(Response::read(output.as_bytes()).location(), wanted, "{output}");
            }
        }
    }

    #[test]
    fn no_body_can_fake_or_hide_the_lines_of_the_client() {
        let real = EmptyingRedirect::new(302, &format!("http://u:p@<{}/a", "é".repeat(300)));
        assert_eq!(real.host, "?".repeat(HOST_MAX_BYTES));
        let fake = EmptyingRedirect::new(301, "http://fake/");
        for body in [
            String::new(),
            "Retry-After: 9".into(),
            "\nRetry-After: 9".into(),
            format!("\nRetry-After: {}9", "0".repeat(BODY_END_BYTES)),
            format!("\n{fake}"),
            format!("\n{fake}\nRetry-After: 9"),
            format!("\n{fake}\nHTTP status 200"),
            format!("\n{fake}\nRetry-After: 9\nHTTP status 429\n"),
        ] {
            for (redirect, wait) in [(None, None), (None, Some(1)), (Some(&real), Some(u32::MAX))] {
                let end = &body[body.len().saturating_sub(BODY_END_BYTES)..];
                let output = format!("{body}{}\nHTTP status 429\n", lines(end, redirect, wait));
                assert!(output.len() - body.len() + http::BODY_DIFFERS.len() < 256);
                let found = http::retry_after(output.as_bytes());
                assert_eq!(found.map(|it| it.as_secs() as u32), wait, "{output}");
                let of_success = body.clone() + &lines(end, redirect, None);
                for output in [output, of_success] {
                    assert_eq!(
                        EmptyingRedirect::of(output.as_bytes()).as_ref(),
                        redirect,
                        "{output}"
                    );
                }
            }
        }
    }
}
