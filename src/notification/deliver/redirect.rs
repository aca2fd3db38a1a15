//! Redirects of a webhook: the options for curl, and what its output says about them.
//!
//! A 303 says that the request was handled (RFC 9110, section 15.4.4). A 302 may say the same, or
//! that the webhook has moved. So curl posts again after each redirect but a 303, and a 405 to that
//! request shows that a 302 has led to a mere page.

use bellwether_job::fields::http::CurlOption;
use bellwether_job::fields::response::{CallResult, STATUS};

/// Most redirects that curl follows.
pub(super) const REDIRECTS_MAX: &str = "10";
/// Other words in the URLs of pages for signing in.
const LOGIN_WORDS: [&str; 7] = ["auth", "authorize", "logon", "oauth", "saml", "signin", "sso"];

/// The options with which curl posts a message. They replace an earlier `write-out`.
pub(super) fn options() -> impl Iterator<Item = CurlOption> {
    let flags = ["location", "post301", "post302", "suppress-connect-headers"];
    let values = [
        ("max-redirs", REDIRECTS_MAX.to_owned()),
        ("dump-header", "-".to_owned()),
        ("write-out", format!("{STATUS}%{{http_code}} %{{num_redirects}} %{{url_effective}}\n")),
    ];
    let values = values.map(|(name, value)| (name, Some(value)));
    flags.map(|flag| (flag, None)).into_iter().chain(values)
}

/// What curl has printed about a request.
#[derive(Default)]
pub(super) struct CurlExchange<'a> {
    /// The statuses of the redirects; empty if the start of the output is missing.
    redirects: Vec<u16>,
    /// The last URL without its query, if curl has followed a redirect.
    pub(super) target: Option<&'a str>,
    /// The last status; 0 if there was no response.
    pub(super) status: u16,
    /// The last body or its end, and the messages of curl.
    pub(super) body: &'a str,
}

impl<'a> CurlExchange<'a> {
    pub(super) fn read(output: &'a str) -> Self {
        let result = CallResult::read(output.as_bytes());
        let status = result.status.unwrap_or(0);
        let mut words = str::from_utf8(result.details).unwrap_or_default().split_whitespace();
        let target = words.next().filter(|count| *count != "0").and_then(|_| words.next());
        let target = target.and_then(|url| url.split(['?', '#']).next());
        let body = &output[..result.without_status.len()];
        let mut exchange = Self { status, target, body, ..Self::default() };
        while let Some((status, rest)) = head(exchange.body) {
            exchange.body = rest;
            match status {
                100..200 => {}
                300..400 => exchange.redirects.push(status),
                _ => break,
            }
        }
        exchange
    }

    /// Whether the request to `url` has ended at a page for signing in. That may respond to a POST
    /// in any way.
    pub(super) fn is_at_login(&self, url: &str) -> bool {
        let Some(target) = self.target else { return false };
        let has_moved = matches!(self.redirects.last(), Some(301 | 307 | 308));
        let is_page = self.body.to_ascii_lowercase().contains("</html>");
        let has_taken_post = (200..300).contains(&self.status) && !self.was_handled();
        (names_login(target) && (is_page || !names_login(url)))
            || (has_taken_post && is_page && !has_moved)
    }

    /// Whether a redirect has said that the message was handled, whatever followed.
    pub(super) fn was_handled(&self) -> bool {
        self.redirects.contains(&303) || self.redirects.last() == Some(&302) && self.status == 405
    }
}

fn names_login(url: &str) -> bool {
    let url = url.to_ascii_lowercase().replace("sign_in", "signin").replace("sign-in", "signin");
    let mut words = url.split(|c: char| !c.is_ascii_alphabetic());
    words.any(|word| word.ends_with("login") || LOGIN_WORDS.contains(&word))
}

/// The status in the head at the start of `output`, and what follows that head.
fn head(output: &str) -> Option<(u16, &str)> {
    let status = output.strip_prefix("HTTP/")?.split_whitespace().nth(1)?.parse().ok()?;
    let ends = ["\n\r\n", "\n\n"].into_iter().filter_map(|end| Some(output.find(end)? + end.len()));
    Some((status, &output[ends.min()?..]))
}
