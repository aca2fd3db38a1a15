//! The output of a call: how the client writes its own lines, and [`CallResult`], which reads them.
//!
//! After the body and the error of the client come an [`EmptyingRedirect`] or the target of a
//! redirect that was not followed, the wait of `Retry-After`, the status, and whether `expectBody`
//! matches or that nothing was sent.
//!
//! Each line before the status begins with a line end and has none of its own. A body that ends
//! like one of them gets a line end, so that it cannot pass for it.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use bellwether_base::text::shortened;

/// What the client prints before the status of the response.
pub const STATUS: &str = "\nHTTP status ";
/// The line after the status if the node has found `expectBody` in the body.
pub const BODY_MATCHES: &str = "expectBody matches\n";
/// The line after the status if the node has searched the body in vain.
pub const BODY_DIFFERS: &str = "expectBody does not match\n";
/// The line after the status if the node has got no connection for a callback.
pub const NOTHING_SENT: &str = "nothing was sent\n";
/// How the error begins with which curl gives up a body because of its `Content-Encoding`, and not
/// for damage.
pub const UNKNOWN_ENCODING: &str = "curl: (61) Unrecognized content encoding";
/// How the line begins that has the wait of `Retry-After`, in seconds.
const RETRY_AFTER: &str = "Retry-After: ";
/// How the line begins that has the target of a redirect which was not followed.
const LOCATION: &str = "Location: ";

/// No line that the client prints after the body of a job's response is so long.
const LINE_MAX_BYTES: usize = 200;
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

    /// The redirect with this `status` to `host`.
    pub fn new(status: u16, host: &str) -> Self {
        let shown =
            |c: char| if c.is_ascii_alphanumeric() || "-._:[]".contains(c) { c } else { '?' };
        Self { status, host: host.chars().take(HOST_MAX_BYTES).map(shown).collect() }
    }

    fn parse(line: &str) -> Option<Self> {
        let [start, middle, end] = WORDS;
        let (status, host) = line.strip_prefix(start)?.strip_suffix(end)?.split_once(middle)?;
        Some(Self::new(status.parse().ok()?, host))
    }
}

impl fmt::Display for EmptyingRedirect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [start, middle, end] = WORDS;
        write!(f, "{start}{}{middle}{}{end}", self.status, self.host)
    }
}

/// What the output of a call says: as the client has printed it, or as the leader has recorded it.
#[derive(Default)]
pub struct CallResult<'a> {
    /// The output without the line after the status.
    pub output: &'a [u8],
    /// The same without the lines of the location, the wait and the status.
    pub without_status: &'a [u8],
    /// The body or its end, and the error of the client. Only the last lines of an output are taken
    /// for those of the client, so any other output is all body.
    pub body: &'a [u8],
    /// The last status anywhere in the output; 0 if there was no response. `None` if the client has
    /// not come so far, or if the leader has removed the status, because it does not matter.
    pub status: Option<u16>,
    /// The `status` if its line is the last one. Use this for an output that may be a command's.
    pub closing_status: Option<u16>,
    /// What follows the `status`.
    pub details: &'a [u8],
    /// How long the server has asked the client to wait before it tries again.
    pub wait: Option<Duration>,
    /// The target of a redirect that was not followed.
    pub location: Option<&'a str>,
    /// The redirect that has emptied the request.
    pub redirect: Option<EmptyingRedirect>,
    /// Whether the client has found `expectBody` in the body; `None` if it has not searched.
    pub matches: Option<bool>,
    /// Whether the last line is [`NOTHING_SENT`].
    pub says_unsent: bool,
}

impl<'a> CallResult<'a> {
    /// Reads `output`, or its end. Audit lines depend on the wait, the status and the redirect, so
    /// all versions must read these alike.
    pub fn read(output: &'a [u8]) -> Self {
        let mut result = Self { output, without_status: output, body: output, ..Self::default() };
        if let Some((before, status, details)) = split_status(output) {
            result.status = Some(status);
            result.details = details;
            for (line, matches) in [(BODY_MATCHES, true), (BODY_DIFFERS, false)] {
                if let Some(rest) = output.strip_suffix(line.as_bytes()) {
                    result.output = rest;
                    result.matches = Some(matches);
                }
            }
            if let Some(rest) = output.strip_suffix(NOTHING_SENT.as_bytes()) {
                result.output = rest;
                result.says_unsent = true;
            }
            let (rest, wait) = split_wait(before);
            let (rest, location) = split_location(rest, status);
            result.wait = wait;
            result.without_status = rest;
            let last_line = output.strip_suffix(b"\n").and_then(split_line);
            if last_line.is_some_and(|(earlier, _)| earlier.len() == before.len()) {
                result.closing_status = Some(status);
                result.location = location;
                result.body = rest;
            }
        }
        if result.location.is_none()
            && let Some((body, line)) = split_line(result.body)
            && let Some(redirect) = EmptyingRedirect::parse(line)
        {
            result.body = body;
            result.redirect = Some(redirect);
        }
        result
    }

    /// The message with which the client explains its exit code `code`.
    pub fn error(&self, code: i32) -> Option<Cow<'a, str>> {
        Some(String::from_utf8_lossy(&self.output[self.error_range(code)?]))
    }

    /// Where that message is. It may begin within a line of the body, and advice may follow it.
    pub fn error_range(&self, code: i32) -> Option<Range<usize>> {
        let start = rfind(self.output, &error_start(code))?;
        let rest = &self.output[start..];
        let line = rest.split(|byte| *byte == b'\n').next()?;
        Some(start..start + line.strip_suffix(b"\r").unwrap_or(line).len())
    }

    /// Whether the [`error`](Self::error) is [`UNKNOWN_ENCODING`].
    pub fn has_unknown_encoding(&self, code: i32) -> bool {
        self.error(code).is_some_and(|error| error.starts_with(UNKNOWN_ENCODING))
    }
}

/// How the message begins with which the client explains its exit code `code`.
pub fn error_start(code: i32) -> String {
    format!("curl: ({code}) ")
}

fn rfind(output: &[u8], text: &str) -> Option<usize> {
    output.windows(text.len()).rposition(|bytes| bytes == text.as_bytes())
}

/// What precedes the last line with a status, that status, and what follows it.
fn split_status(output: &[u8]) -> Option<(&[u8], u16, &[u8])> {
    let at = rfind(output, STATUS)?;
    let (digits, details) = output[at + STATUS.len()..].split_at_checked(3)?;
    Some((&output[..at], str::from_utf8(digits).ok()?.parse().ok()?, details))
}

/// What is `before` the line with the status, without the line [`RETRY_AFTER`]; and its wait.
fn split_wait(before: &[u8]) -> (&[u8], Option<Duration>) {
    if let Some((rest, line)) = split_line(before)
        && let Some(Ok(seconds)) = line.strip_prefix(RETRY_AFTER).map(str::parse)
    {
        return (rest, Some(Duration::from_secs(seconds)));
    }
    (before, None)
}

/// What is `before` the lines with the wait and the `status`, without the line [`LOCATION`]; and
/// its URL.
fn split_location(before: &[u8], status: u16) -> (&[u8], Option<&str>) {
    if (300..400).contains(&status)
        && let Some((rest, line)) = split_line(before)
        && let Some(url) = line.strip_prefix(LOCATION)
    {
        return (rest, Some(url));
    }
    (before, None)
}

/// What precedes and what follows the last line end; `None` if that is no line of the client.
fn split_line(output: &[u8]) -> Option<(&[u8], &str)> {
    let length = output.iter().rev().take(LINE_MAX_BYTES).position(|byte| *byte == b'\n')?;
    let start = output.len() - length;
    Some((&output[..start - 1], str::from_utf8(&output[start..]).ok()?))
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
    if has_field || CallResult::read(body_end.as_bytes()).redirect.is_some() {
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

#[cfg(test)]
mod tests {
    use super::*;

    /// The body, and each part that `output` has.
    fn parts(output: &str) -> String {
        let result = CallResult::read(output.as_bytes());
        let parts = [
            Some(String::from_utf8_lossy(result.body).into_owned()),
            result.status.map(|status| format!("status {status}")),
            result.closing_status.map(|_| "closing".into()),
            result.wait.map(|wait| format!("wait {wait:?}")),
            result.location.map(|url| format!("location {url}")),
            result.redirect.as_ref().map(|redirect| format!("redirect {}", redirect.host)),
            result.matches.map(|matches| format!("matches {matches}")),
            result.error(7).map(|error| format!("error {error}")),
        ];
        Vec::from_iter(parts.into_iter().flatten()).join("|")
    }

    #[test]
    fn each_part_of_an_output_is_read() {
        let emptied = EmptyingRedirect::new(302, "h");
        // A star stands for the whole output.
        for (output, wanted) in [
            ("", ""),
            ("ok", "ok"),
            ("ok\nHTTP status 200\n", "ok|status 200|closing"),
            ("ok\nHTTP status 200 over HTTP 1.1\n", "ok|status 200|closing"),
            ("ok\nHTTP status ********\n", "*"),
            ("no\nRetry-After: 5\nHTTP status 429\n", "no|status 429|closing|wait 5s"),
            ("\nLocation: u\nHTTP status 302\n", "|status 302|closing|location u"),
            ("\nLocation: u\nHTTP status 201\n", "\nLocation: u|status 201|closing"),
            ("ok\nHTTP status 200\nexpectBody matches\n", "*|status 200|matches true"),
            ("no\nHTTP status 200\nexpectBody does not match\n", "*|status 200|matches false"),
            ("expectBody matches\n", "*"),
            ("\nLocation: u\nHTTP status 302\nthe caller has died\n", "*|status 302"),
            ("acurl: (7) no\r\nadvice\n", "*|error curl: (7) no"),
            ("curl: (6) no\n\nHTTP status 000\n", "curl: (6) no\n|status 0|closing"),
            (&format!("ok\n{emptied}"), "ok|redirect h"),
            (
                &format!("no\n{emptied}\nRetry-After: 1\nHTTP status 503\n"),
                "no|status 503|closing|wait 1s|redirect h",
            ),
            // The audit log has no note for such an output, because of its wait.
            (
                &format!("\nRetry-After: 1\nHTTP status 200\n{emptied}"),
                "\nRetry-After: 1\nHTTP status 200|status 200|wait 1s|redirect h",
            ),
        ] {
            assert_eq!(parts(output), wanted.replace('*', output));
        }
    }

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
                assert!(output.len() - body.len() + BODY_DIFFERS.len() < 256);
                assert_eq!(CallResult::read(output.as_bytes()).location, wanted, "{output}");
            }
        }
    }

    #[test]
    fn no_body_can_fake_or_hide_the_lines_of_the_client() {
        let real = EmptyingRedirect::new(302, &format!("<{}", "é".repeat(300)));
        assert_eq!(real.host, "?".repeat(HOST_MAX_BYTES));
        let fake = EmptyingRedirect::new(301, "fake");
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
                assert!(output.len() - body.len() + BODY_DIFFERS.len() < 256);
                let found = CallResult::read(output.as_bytes()).wait;
                assert_eq!(found.map(|it| it.as_secs() as u32), wait, "{output}");
                let of_success = body.clone() + &lines(end, redirect, None);
                for output in [output, of_success] {
                    assert_eq!(
                        CallResult::read(output.as_bytes()).redirect.as_ref(),
                        redirect,
                        "{output}"
                    );
                }
            }
        }
    }
}
