//! An HTTP request in the process that sends it: its secrets, and what a redirect makes of it.
//!
//! It is written as the options of curl, because the client may hand a request over. curl alone is
//! not enough: after a redirect, it repeats a method such as `DELETE` even where HTTP wants `GET`,
//! and would send the headers with secrets to any server.

use std::time::Duration;

use super::config::{FINAL_CODE, HEADERS};
use super::http::{
    self, EXPECT_BODY, OPTIONS_MAX_BYTES, REDIRECTIONS_MAX, config, header, header_name, is_header,
};
use super::limits::Limits;
use super::response::STATUS;
use super::secrets::Secrets;
use super::url::Url;
use crate::error::DefinitionError;
use crate::spec::Spec;

/// What curl prints before the URL of a redirect.
const LOCATION: &str = "\nHTTP location ";
/// What curl prints before the bytes that it has sent, and the times of its two handshakes.
const PROGRESS: &str = "\nHTTP progress ";
/// The option with the milliseconds within which the first server must be connected. With it, the
/// client also says if it has sent nothing.
const CONNECT_LIMIT: &str = "#connect-limit";
/// The option that names a secret, its variable, and the text of its header before the value.
const SECRET_HEADER: &str = "#secret-header";
/// The option that names the secret which signs the request.
const SIGNING_SECRET: &str = "#signing-secret";
/// The option with which a redirect is the response.
const NO_REDIRECTS: &str = "#no-redirects";
/// The option with which only a redirect to another spelling of the URL is followed.
pub const SAME_URL_ONLY: &str = "#same-url-only";
/// With that option, one redirect leads to HTTPS, and one changes the final slash.
const SAME_URL_REDIRECTS_MAX: u32 = 2;
/// The header that is the same in all attempts of a call.
pub const ID_HEADER: &str = "webhook-id";
const ATTEMPT_HEADER: &str = "bellwether-attempt";
/// Stands for the number of redirects that curl has followed itself.
const REDIRECTS: &str = "%{num_redirects}";
/// The headers that a redirect takes to another server, beside those of the body. Any other one may
/// be a credential.
const PUBLIC_HEADERS: [&str; 6] =
    ["accept-encoding", "connection", "expect", "idempotency-key", ID_HEADER, ATTEMPT_HEADER];
/// The headers that describe a body.
const BODY_HEADERS: [&str; 4] =
    ["content-type", "content-length", "content-encoding", "transfer-encoding"];
/// What a server sends if it has given up on a connection, or takes the unread body of an earlier
/// request for the beginning of the next.
const STALE_STATUSES: [u16; 4] = [400, 405, 408, 501];

/// The exit codes with which curl gives up on a connection, see curl(1).
const CONNECTION_ERRORS: [i32; 7] = [5, 6, 7, 28, 35, 60, 77];

/// A request, as the options of curl.
pub struct HttpRequest {
    options: Vec<(String, Option<String>)>,
    /// The headers with secrets. Only the server in the job's URL gets them.
    secret_headers: Vec<String>,
    secret_values: Vec<String>,
    redirects: u32,
    /// Whether redirects follow the rules of curl, and not those of Go.
    is_like_curl: bool,
}

/// What curl has printed on its standard error after the head of a response.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CurlReport<'a> {
    /// Its error message; may be empty.
    pub error: &'a str,
    /// The URL in the header `Location`, made absolute; may be empty.
    pub location: &'a str,
    /// What follows [`PROGRESS`]; may be empty.
    progress: &'a str,
    /// What the job's own `write-out` has made.
    pub status_line: &'a str,
}

impl HttpRequest {
    /// Reads what [`options`](super::http::options) has written.
    pub fn read(text: &str) -> Self {
        let option = |line: &str| match line.split_once(" = \"") {
            Some((name, value)) => (name.to_owned(), value.strip_suffix('"').map(unescaped)),
            None => (line.to_owned(), None),
        };
        Self {
            options: text.lines().map(option).collect(),
            secret_headers: Vec::new(),
            secret_values: Vec::new(),
            redirects: 0,
            is_like_curl: false,
        }
    }

    /// Adds the headers with secrets. `variable` returns the value of a variable of this process.
    ///
    /// # Errors
    /// A message that names a secret that no header can hold.
    pub fn add_secrets(&mut self, variable: &dyn Fn(&str) -> Option<String>) -> Result<(), String> {
        for (_, text) in self.options.extract_if(.., |(name, _)| name == SECRET_HEADER) {
            let text = text.unwrap_or_default();
            let mut words = text.splitn(3, ' ');
            let name = words.next().unwrap_or_default();
            let key = words.next().unwrap_or_default();
            let start = words.next().unwrap_or_default();
            let value = variable(key).map(|value| value.trim().to_owned());
            let line = value.as_ref().and_then(|value| header(&format!("{start} {value}")));
            self.secret_values.extend(value);
            let why = || format!("secrets.{name}: a header needs one line of UTF-8 text");
            self.secret_headers.push(line.ok_or_else(why)?);
        }
        if !self.secret_headers.is_empty() {
            // curl would send them to any server that it is redirected to.
            self.options.retain(|(name, _)| name != "location");
        }
        Ok(())
    }

    /// The values that [`Self::add_secrets`] has put into headers.
    pub fn secret_values(&self) -> &[String] {
        &self.secret_values
    }

    /// The name of the secret that must sign the request.
    pub fn signing_secret(&self) -> Option<&str> {
        self.get(SIGNING_SECRET)
    }

    /// Replaces the header `name`, in lower case, by one that no other server gets.
    pub fn set_secret_header(&mut self, name: &str, value: &str) {
        self.remove_headers(|line| is_header(line, name));
        self.secret_headers.push(format!("{name}: {value}"));
    }

    /// Corrects what a user may have copied from another request, or written without escapes. The
    /// server is asked to close the connection, unless it `is_kept`.
    pub fn make_well_formed(&mut self, is_kept: bool) {
        let has_body = self.has("data-raw");
        self.remove_headers(|line| match &*line.to_ascii_lowercase() {
            "connection: close" | "connection: keep-alive" => true,
            // Some servers demand this, and the clients compute only the length of a body.
            "content-length: 0" => has_body,
            _ => is_header(line, "content-length"),
        });
        if !is_kept {
            self.options.push(("header".into(), Some("Connection: close".into())));
        }
        if let Some((_, Some(text))) = self.options.iter_mut().rfind(|(name, _)| name == "url")
            && let Ok(url) = Url::parse(text)
            && let Some(server) = text.strip_suffix(url.path)
        {
            *text = format!("{server}{}", url.escaped_path());
        }
    }

    fn remove_headers(&mut self, is_meant: impl Fn(&str) -> bool) {
        self.options
            .retain(|(name, line)| name != "header" || !line.as_deref().is_some_and(&is_meant));
        self.secret_headers.retain(|line| !is_meant(line));
    }

    /// The expression that the body must match.
    pub fn expected_body(&self) -> Option<&str> {
        self.get(EXPECT_BODY)
    }

    /// How long connecting may take. `None` after a redirect, because the request has arrived.
    pub fn connect_limit(&self) -> Option<Duration> {
        let ms = self.get(CONNECT_LIMIT)?.parse().ok()?;
        if self.redirects == 0 { Some(Duration::from_millis(ms)) } else { None }
    }

    /// Whether the caller must follow redirects. curl then prints each head on its standard error.
    pub fn needs_heads(&self) -> bool {
        !self.has("location")
    }

    /// Lets the caller follow the redirects that curl would follow. Returns whether it would.
    pub fn follow_in_place_of_curl(&mut self) -> bool {
        self.is_like_curl = self.has("location");
        self.options.retain(|(name, _)| name != "location");
        self.is_like_curl
    }

    /// Whether the caller must follow a response with this `status` to the absolute `location`.
    pub fn follows(&self, status: u16, location: &str) -> bool {
        if self.has(NO_REDIRECTS) {
            return false;
        }
        if self.has(SAME_URL_ONLY) {
            // A 303 says that the request was handled.
            let is_repeatable = status != 303 || !(self.has("request") || self.has("data-raw"));
            return matches!(status, 301..=303 | 307 | 308)
                && is_repeatable
                && self.redirects < SAME_URL_REDIRECTS_MAX
                && is_respelled(self.get("url").unwrap_or_default(), location);
        }
        if self.is_like_curl {
            return (300..400).contains(&status);
        }
        self.needs_heads() && matches!(status, 301..=303 | 307 | 308)
    }

    /// The input of curl, after earlier requests have taken the time `spent`.
    pub fn config(&self, spent: Duration) -> String {
        let options = self.options.iter().map(|(name, value)| match (&**name, value) {
            ("write-out", Some(text)) => {
                let own = if self.needs_heads() { &self.redirects.to_string() } else { REDIRECTS };
                let text = text.replace(REDIRECTS, own);
                let progress = "%{size_request} %{time_connect} %{time_appconnect}";
                let location = "%{redirect_url}";
                (
                    &**name,
                    Some(format!("%{{stderr}}{PROGRESS}{progress}{LOCATION}{location}{text}")),
                )
            }
            ("max-time", Some(seconds)) => {
                let seconds: u64 = seconds.parse().unwrap_or_default();
                // For curl, 0 is no limit.
                (&**name, Some(seconds.saturating_sub(spent.as_secs()).max(1).to_string()))
            }
            (name, value) => (name, value.clone()),
        });
        let mut added = Vec::new();
        if self.needs_heads() {
            added.push(("dump-header", Some("/dev/stderr".into())));
            added.push(("suppress-connect-headers", None));
        }
        if let Some(limit) = self.connect_limit() {
            let seconds = limit.saturating_sub(spent).as_secs_f64().max(0.001);
            added.push(("connect-timeout", Some(format!("{seconds:.3}"))));
        }
        let secrets = self.secret_headers.iter().map(|line| ("header", Some(line.clone())));
        config(options.chain(secrets).chain(added))
    }

    /// Becomes the request that follows a redirect. Returns false if there were too many.
    pub fn follow(&mut self, status: u16, location: &str) -> bool {
        let mut is_same_server = false;
        let mut url = location.to_owned();
        if let Some(Ok(old)) = self.get("url").map(Url::parse)
            && let Ok(mut new) = Url::parse(location)
        {
            is_same_server = stays_on_server(&old, &new);
            if is_same_server && new.credentials.is_empty() {
                new.credentials = old.credentials;
                url = new.for_curl();
            }
        }
        let keeps_body = match status {
            _ if self.has(SAME_URL_ONLY) => true,
            // A leader of 0.8.0 has these two options for its webhooks.
            301 => self.has("post301"),
            302 => self.has("post302"),
            _ => status != 303,
        };
        let is_like_curl = self.is_like_curl;
        self.options.retain(|(name, value)| match (&**name, value) {
            ("url", _) => false,
            ("request" | "data-raw", _) => keeps_body,
            ("header", Some(header)) => match &*header_name(header) {
                "content-type" if is_like_curl && is_same_server => true,
                name if BODY_HEADERS.contains(&name) => keeps_body,
                name => is_same_server || PUBLIC_HEADERS.contains(&name),
            },
            _ => true,
        });
        if !is_same_server {
            self.secret_headers.clear();
        }
        self.options.push(("url".into(), Some(url)));
        self.redirects += 1;
        self.redirects <= REDIRECTIONS_MAX
    }

    /// How many redirects the caller has followed.
    pub fn redirects(&self) -> u32 {
        self.redirects
    }

    /// The names of all options.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.options.iter().map(|(name, _)| name.as_str())
    }

    /// The headers as curl wants them, including those with secrets.
    pub fn headers(&self) -> impl Iterator<Item = &str> {
        let options = self.options.iter().filter(|(name, _)| name == "header");
        let lines = options.filter_map(|(_, line)| line.as_ref()).chain(&self.secret_headers);
        lines.map(String::as_str)
    }

    /// Whether there is the option `name`.
    pub fn has(&self, name: &str) -> bool {
        self.names().any(|known| known == name)
    }

    /// The value of the option `name`. Of several, the last applies.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.options.iter().rfind(|(known, _)| known == name)?.1.as_deref()
    }
}

/// Whether a redirect from `old` to `new` stays on its server, or leads to HTTPS on its host.
fn stays_on_server(old: &Url<'_>, new: &Url<'_>) -> bool {
    let is_same_port = old.is_https() == new.is_https() && old.port() == new.port();
    let is_step_to_https = !old.is_https() && new.is_https();
    old.host().eq_ignore_ascii_case(new.host()) && (is_same_port || is_step_to_https)
}

/// Whether the URL `new` differs from `old`, but only by a final slash or the step to HTTPS.
fn is_respelled(old: &str, new: &str) -> bool {
    let (Ok(old), Ok(new)) = (Url::parse(old), Url::parse(new)) else { return false };
    let [old_target, new_target] = [&old, &new].map(Url::escaped_path);
    let (old_path, old_query) = path_and_query(&old_target);
    let (new_path, new_query) = path_and_query(&new_target);
    let differs = old.is_https() != new.is_https() || old_path != new_path;
    differs
        && stays_on_server(&old, &new)
        && old_path.trim_end_matches('/') == new_path.trim_end_matches('/')
        && old_query == new_query
}

fn path_and_query(target: &str) -> (&str, &str) {
    let target = target.split('#').next().unwrap_or_default();
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    (path.strip_prefix('/').unwrap_or(path), query)
}

impl<'a> CurlReport<'a> {
    /// Finds the parts in `text`, which may begin with the trailers of the response.
    pub fn read(text: &'a str) -> Self {
        let (before, status_line) = text.split_at(text.rfind(STATUS).unwrap_or(text.len()));
        let (messages, location) = before.rsplit_once(LOCATION).unwrap_or((before, ""));
        let (messages, progress) = messages.rsplit_once(PROGRESS).unwrap_or((messages, ""));
        let error = messages.find("curl: ").map_or("", |at| &messages[at..]);
        // Otherwise this advice would be quoted as the cause, being the last line.
        let error = error.split_once("More details here: ").map_or(error, |(cause, _)| cause);
        Self { error, location, progress, status_line }
    }

    /// Whether curl, which has exited with `code`, has never had a connection to the server.
    pub fn is_unconnected(&self, code: i32, is_https: bool) -> bool {
        let is_zero = |number: &str| number.bytes().all(|byte| b"0.,".contains(&byte));
        let numbers = Vec::from_iter(self.progress.split_whitespace().map(is_zero));
        let [has_no_bytes, has_no_tcp, has_no_tls] = numbers[..] else { return false };
        // The bytes include the request for a tunnel, and some versions of curl do not count them.
        let has_no_connection = if is_https { has_no_tls } else { has_no_tcp && has_no_bytes };
        has_no_connection && CONNECTION_ERRORS.contains(&code)
    }
}

/// The input of the process for this `attempt` of the call `id`.
///
/// # Errors
/// If a value is invalid, or there is no room for what the job demands.
pub fn input(spec: &Spec, id: u128, attempt: u32) -> Result<String, DefinitionError> {
    let own = http::options(spec)? + &secret_options(&spec.secrets);
    let mut added = Vec::new();
    if http::stops_at_redirect(spec) {
        added.push((NO_REDIRECTS, None));
    } else if !http::follows_all_redirects(spec) {
        added.push((SAME_URL_ONLY, None));
    }
    let signing_secret = spec.secrets.in_variable(http::SIGNING_KEY);
    if let Some(name) = signing_secret {
        added.push((SIGNING_SECRET, Some(name.to_owned())));
    }
    for (name, value) in
        [(ID_HEADER, format!("msg_{id:032x}")), (ATTEMPT_HEADER, attempt.to_string())]
    {
        if !has_header(spec, name) {
            added.push(("header", Some(format!("{name}: {value}"))));
        }
    }
    let text = own.clone() + &config(added);
    if text.len() <= OPTIONS_MAX_BYTES {
        return Ok(text);
    }
    if signing_secret.is_some() || http::forbids_redirects(spec) {
        let why = format!("with the added headers, the request has over {OPTIONS_MAX_BYTES} bytes");
        return Err(DefinitionError::new("executor_config", why));
    }
    Ok(own)
}

/// Lets the request in `input` connect only within `limit`, if there is room for that option.
pub fn limit_connecting(input: &mut String, limit: Duration) {
    let option = config([(CONNECT_LIMIT, Some(limit.as_millis().to_string()))]);
    if input.len() + option.len() <= OPTIONS_MAX_BYTES {
        *input += &option;
    }
}

/// Whether the request needs nothing that only a process of its own has.
pub fn can_share_process(spec: &Spec) -> bool {
    let signing_keys = usize::from(spec.secrets.has_variable(http::SIGNING_KEY));
    spec.env.is_empty()
        && spec.cwd.is_empty()
        && spec.limits == Limits::default()
        && spec.processors.files.is_empty()
        && spec.secrets.requests().len() == spec.secrets.headers().count() + signing_keys
        // A search takes much memory, and cannot be interrupted.
        && http::get(spec, "expectBody").is_empty()
        && http::get(spec, "tlsCertificateFile").is_empty()
}

/// Whether the job accepts a used connection, and would retry each response that this can cause.
pub fn can_share_connection(spec: &Spec) -> bool {
    let mut unretried = http::statuses(spec, FINAL_CODE).unwrap_or_default();
    unretried.extend(http::expected_status(spec).unwrap_or_default());
    !has_header(spec, "connection")
        && !unretried.iter().any(|status| STALE_STATUSES.contains(status))
}

/// Whether the job sets the header `name`, which is in lower case.
pub(crate) fn has_header(spec: &Spec, name: &str) -> bool {
    let plain = http::headers(http::get(spec, HEADERS)).unwrap_or_default();
    let secret = spec.secrets.headers().map(|(.., start)| start);
    plain.into_iter().chain(secret).any(|line| is_header(&line, name))
}

/// The options that [`HttpRequest::add_secrets`] replaces by headers; empty if there are none.
pub fn secret_options(secrets: &Secrets) -> String {
    let option = |(name, key, start)| (SECRET_HEADER, Some(format!("{name} {key} {start}")));
    config(secrets.headers().map(option))
}

/// Checks the headers with secrets of an HTTP job.
///
/// # Errors
/// If one is invalid, or they make the request too large.
pub(crate) fn check_secrets(spec: &Spec) -> Result<(), DefinitionError> {
    if let Some((name, ..)) = spec.secrets.headers().find(|(.., start)| header(start).is_none()) {
        let why = "is no header; write \"header:X-Key\" or \"header:Authorization: Bearer\"";
        return Err(DefinitionError::new(format!("secrets.{name}"), why));
    }
    if http::options(spec)?.len() + secret_options(&spec.secrets).len() > OPTIONS_MAX_BYTES {
        let why = format!("with these headers, the request has over {OPTIONS_MAX_BYTES} bytes");
        return Err(DefinitionError::new("secrets", why));
    }
    Ok(())
}

/// The value that [`config`] has written as `text`.
fn unescaped(text: &str) -> String {
    let mut chars = text.chars();
    let next = || match chars.next()? {
        '\\' => match chars.next()? {
            'n' => Some('\n'),
            'r' => Some('\r'),
            c => Some(c),
        },
        c => Some(c),
    };
    std::iter::from_fn(next).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_shares_no_connection_if_a_status_that_this_causes_would_end_it() {
        for (key, value, can_share) in [
            ("finalCode", "410", true),
            ("finalCode", "410,400", false),
            ("expectCode", "200,404", true),
            ("expectCode", "200,400", false),
            ("headers", r#"["Connection: close"]"#, false),
        ] {
            let executor_config = [(key.to_owned(), value.to_owned())].into();
            let spec = Spec { executor_config, ..Spec::default() };
            assert_eq!(can_share_connection(&spec), can_share, "{key} {value}");
        }
    }

    fn put() -> HttpRequest {
        let options = [
            ("url", "http://ann:x@A:1/a"),
            ("request", "PUT"),
            ("data-raw", "a = \"\\n\"\r\n"),
            ("header", "Content-Type: a/b"),
            ("header", "authorization: c"),
            ("header", "X: d"),
            ("max-time", "30"),
        ];
        HttpRequest::read(&config(options.map(|(name, value)| (name, Some(value.into())))))
    }

    #[test]
    fn only_307_and_308_keep_the_body_and_only_the_same_server_gets_credentials() {
        let body = "PUT|a = \"\\n\"\r\n|Content-Type: a/b|";
        for (status, location, wanted) in [
            (308, "http://a:1/b", format!("{body}authorization: c|X: d|30|http://ann:x@a:1/b")),
            (307, "http://a:2/b", format!("{body}30|http://a:2/b")),
            (303, "http://a:1?b", "authorization: c|X: d|30|http://ann:x@a:1?b".into()),
            (302, "http://a:1@b/", "30|http://a:1@b/".into()),
            (301, "https://a/", "authorization: c|X: d|30|https://ann:x@a/".into()),
        ] {
            let mut request = put();
            assert!(request.follows(status, location) && request.follow(status, location));
            let values: Vec<_> = request.options.into_iter().filter_map(|(_, it)| it).collect();
            assert_eq!(values.join("|"), wanted);
        }
    }

    #[test]
    fn by_default_only_another_spelling_of_the_url_is_followed_and_gets_the_body() {
        for (url, status, location, is_followed) in [
            ("http://a/b?c", 301, "http://a/b/?c", true),
            ("http://a/b/", 302, "http://A/b", true),
            ("http://a:8080/b", 308, "https://a:8443/b/", true),
            ("http://a", 307, "https://a/", true),
            ("http://a", 302, "http://a/", false),
            ("http://a/b", 302, "http://a/b", false),
            ("http://a/b", 303, "http://a/b/", false),
            ("http://a/b", 304, "http://a/b/", false),
            ("http://a/b", 301, "http://a/login", false),
            ("http://a/b?c", 301, "http://a/b/", false),
            ("http://a/b", 301, "https://www.a/b", false),
            ("http://a/b", 301, "http://a:81/b/", false),
            ("https://a/b", 301, "http://a/b/", false),
        ] {
            let options = [("url", Some(url.into())), ("data-raw", Some("d".into()))];
            let mut request = HttpRequest::read(&(config(options) + SAME_URL_ONLY));
            assert_eq!(request.follows(status, location), is_followed, "{url} {location}");
            assert!(request.follow(status, location) && request.has("data-raw"));
        }
    }

    #[test]
    fn a_secret_needs_a_valid_header_and_room_in_the_request() {
        use crate::fields::secrets::SecretUse;
        let config = [("url".to_owned(), "http://a/".to_owned())].into();
        let spec = Spec { executor_config: config, payload: "x".into(), ..Spec::default() };
        let room = OPTIONS_MAX_BYTES - http::options(&spec).unwrap().len();
        for (start, body_bytes, is_valid) in [
            ("X-Key", 1, true),
            ("Authorization: Bearer", 1, true),
            ("Authorization Bearer", 1, false),
            ("A: b\nC:", 1, false),
            ("X-Key", room, false),
        ] {
            let secrets = Secrets([("a".into(), SecretUse::Header(start.into()))].into());
            let spec = Spec { secrets, payload: "x".repeat(body_bytes), ..spec.clone() };
            assert_eq!(check_secrets(&spec).is_ok(), is_valid, "{start} {body_bytes}");
        }
    }

    #[test]
    fn redirects_are_limited_in_number_and_share_one_time_limit() {
        let mut request = put();
        let followed = (0..).take_while(|_| request.follow(307, "http://a/")).count();
        assert_eq!(followed, REDIRECTIONS_MAX as usize);
        for (spent, left) in [(0, 30), (12, 18), (31, 1)] {
            let text = request.config(Duration::from_secs(spent));
            assert!(text.contains(&format!("max-time = \"{left}\"\n")), "{text}");
        }
    }

    #[test]
    fn a_full_request_goes_without_an_id_but_never_without_its_signature() {
        use crate::fields::secrets::SecretUse;
        let config = [("url".to_owned(), "http://a/".to_owned())].into();
        let mut spec = Spec { executor_config: config, payload: "x".into(), ..Spec::default() };
        spec.payload = "x".repeat(OPTIONS_MAX_BYTES - http::options(&spec).unwrap().len());
        assert_eq!(input(&spec, 1, 1), http::options(&spec));
        spec.secrets.0.insert("a".into(), SecretUse::Variable(http::SIGNING_KEY.into()));
        assert!(input(&spec, 1, 1).is_err());
    }
}
