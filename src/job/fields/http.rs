//! `"executor": "http"`: a job that sends an HTTP request, with Dkron's keys in `executor_config`.
//!
//! Its process is this program, see [`request`](super::request), which may hand over to curl(1).
//! Both read the options of curl from their standard input, so that neither the list of processes
//! nor a shell ever has a text of the user. The leader compares the [`CallResult`] in the output
//! with what the job expects, see [`judge`].

use std::ops::RangeInclusive;
use std::time::Duration;

use bellwether_json::compact::CompactObject;

use super::config::{CALLBACK_KEYS, FINAL_CODE, HEADERS, REDIRECTS, URL};
use super::expression;
use super::process::Executor;
use super::response::{CallResult, STATUS};
use super::url::{Url, is_url};
use super::value;
use crate::Feature;
use crate::error::DefinitionError;
use crate::spec::Spec;
use crate::spec::reader::SpecReader;

pub use bellwether_base::exec::CURL;

const UNKNOWN_ENCODING: &str = "the response has an unknown Content-Encoding; with the header \
                                \"Accept-Encoding: identity\", it is taken as it is";

/// Most bytes of options for curl.
pub const OPTIONS_MAX_BYTES: usize = 64 * 1024;
/// How long a request may take if the job has no `timeout`. Dkron has the same limit.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// Like Dkron, curl follows so many redirections.
pub const REDIRECTIONS_MAX: u32 = 10;
/// The exit code of a run with an unexpected response. With its option `--fail`, curl has the same.
pub const UNEXPECTED: i32 = 22;
/// The statuses that a response can have.
pub const STATUSES: RangeInclusive<u16> = 100..=999;
/// The exit code of curl when nobody reads its output.
pub const WRITE_FAILED: i32 = 23;
/// The exit code of a request that has timed out.
pub const TIMED_OUT: i32 = 28;
/// Higher exit codes stand for the signal that has ended curl.
const SIGNALLED: i32 = 128;
/// The exit code of a run whose body nobody has searched. curl has it for a missing feature.
const NOT_SEARCHED: i32 = 4;
const OLD_LAUNCHER: &str = "the response is too long for a search for expectBody without the \
                            current launcher; upgrade or restart the launcher of the node";
const OTHER_BODY: &str = "expectBody does not match the response";
/// The option with `expectBody`, which is a comment to curl.
pub(super) const EXPECT_BODY: &str = "#expect-body";

/// The variable whose secret signs a request.
pub const SIGNING_KEY: &str = "WEBHOOK_SIGNING_KEY";

/// What follows the status with `debug`. Nothing of this has an unlimited length.
const DETAILS: &str = " over HTTP %{http_version} from %{remote_ip} port %{remote_port}: \
                       %{size_download} bytes in %{time_total} seconds, %{num_redirects} \
                       redirections";

/// The options for curl, as its configuration file has them.
///
/// # Errors
/// If a value is invalid.
pub fn options(spec: &Spec) -> Result<String, DefinitionError> {
    let text = config(request(spec)?.into_iter().chain(response(spec)?));
    match text.len() {
        ..=OPTIONS_MAX_BYTES => Ok(text),
        length => Err(DefinitionError::new(
            "executor_config",
            format!("the request has {length} bytes, at most {OPTIONS_MAX_BYTES} are allowed"),
        )),
    }
}

/// An option of curl without its dashes, and its value. An option without a value is a flag.
pub type CurlOption = (&'static str, Option<String>);

/// The options with which curl trusts only the CAs in `file` and in `directories`. By default it
/// adds a directory of the system.
pub fn trust_only(file: &str, directories: &str) -> [CurlOption; 2] {
    let directories = if directories.is_empty() { "/dev/null" } else { directories };
    [("cacert", Some(file.into())), ("capath", Some(directories.into()))]
}

/// `options` as the configuration file of curl has them.
pub fn config<'a>(options: impl IntoIterator<Item = (&'a str, Option<String>)>) -> String {
    let mut text = String::new();
    for (name, value) in options {
        text.push_str(name);
        if let Some(value) = value {
            text.push_str(" = \"");
            for c in value.chars() {
                match c {
                    '\\' | '"' => text.extend(['\\', c]),
                    '\n' => text.push_str("\\n"),
                    '\r' => text.push_str("\\r"),
                    _ => text.push(c),
                }
            }
            text.push('"');
        }
        text.push('\n');
    }
    text
}

/// The value of `key` in `executor_config`; empty if there is none.
pub(crate) fn get<'s>(spec: &'s Spec, key: &str) -> &'s str {
    spec.executor_config.get(key).map_or("", String::as_str)
}

/// An error in the value that `executor_config` has under `key`.
fn invalid(key: &str, detail: impl Into<String>) -> DefinitionError {
    DefinitionError::new(format!("executor_config.{key}"), detail)
}

/// The options that say what to send.
pub(crate) fn request(spec: &Spec) -> Result<Vec<CurlOption>, DefinitionError> {
    let url = get(spec, URL).trim();
    if !is_url(url) || url.contains(char::is_control) {
        let example = "give one such as \"https://example.com/path\"";
        return Err(match url {
            "" => invalid(URL, format!("is missing; {example}")),
            // The text may hold a secret, and the errors of files go to the log.
            _ => invalid(URL, format!("is not an HTTP URL; {example}")),
        });
    }
    // Released versions have stored invalid URLs, which are left to curl.
    let url = Url::parse(url).map_or_else(|_| url.replace(' ', "%20"), |url| url.for_curl());
    let mut options =
        vec![("url", Some(url)), ("globoff", None), ("proto", Some("=http,https".into()))];
    let method = get(spec, "method").trim().to_ascii_uppercase();
    if !method.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'-') {
        return Err(invalid("method", "is not an HTTP method"));
    }
    let body = body(spec);
    let has_body = !body.is_empty() || matches!(&*method, "POST" | "PUT" | "PATCH");
    match &*method {
        "HEAD" if has_body => {
            return Err(invalid("body", "a request with the method HEAD has no body"));
        }
        "HEAD" => options.push(("head", None)),
        "" | "GET" if !has_body => {}
        "POST" => {}
        "" => options.push(("request", Some("GET".into()))),
        _ => options.push(("request", Some(method.clone()))),
    }
    // After a redirection, curl would repeat a method that it was told, even where HTTP wants GET.
    if options.iter().all(|(name, _)| *name != "request") {
        options.extend([("location", None), ("max-redirs", Some(REDIRECTIONS_MAX.to_string()))]);
    }
    let headers = headers(get(spec, HEADERS))?;
    let has = |name: &str| headers.iter().any(|line| is_header(line, name));
    // Like Go, leave the encoding alone if the job cares about it.
    if method != "HEAD" && !has("accept-encoding") && !has("range") {
        options.extend([("compressed", None), ("header", Some("Accept-Encoding: gzip".into()))]);
    }
    if has_body {
        options.push(("data-raw", Some(body.to_owned())));
        // Without these, curl adds a type that the body probably does not have, and may wait.
        let unwanted = ["Content-Type:", "Expect:"];
        let unwanted = unwanted.into_iter().skip(usize::from(has("content-type")));
        options.extend(unwanted.map(|header| ("header", Some(header.to_owned()))));
    }
    options.extend(headers.into_iter().map(|header| ("header", Some(header))));
    Ok(options)
}

/// The body of the request. The `payload` is free for that, because the input has the options.
pub(crate) fn body(spec: &Spec) -> &str {
    match get(spec, "body") {
        "" => &spec.payload,
        body => body,
    }
}

/// The headers in a JSON array, as curl wants them.
pub(crate) fn headers(json: &str) -> Result<Vec<String>, DefinitionError> {
    if json.trim().is_empty() {
        return Ok(Vec::new());
    }
    let refused = |why: &str| Err(invalid(HEADERS, why));
    let Ok(lines) = serde_json::from_str::<Vec<String>>(json) else {
        return refused(
            "must be a JSON array of strings, such as \"[\\\"Accept: text/plain\\\"]\"",
        );
    };
    let lines = lines.iter().filter(|line| !line.is_empty());
    // The text may be a secret.
    let why = "each string must be the name of a header, a colon and a value in one line";
    lines.map(|line| header(line)).collect::<Option<_>>().ok_or(()).or_else(|()| refused(why))
}

/// A header such as `Accept: text/plain`, as curl wants it; `None` if the text is none.
pub fn header(line: &str) -> Option<String> {
    let is_sign = |byte| b"!#$%&'*+-.^_`|~".contains(&byte);
    let is_name = |name: &str| {
        !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || is_sign(byte))
    };
    let (name, value) = line.split_once(':')?;
    let value = value.trim();
    if !is_name(name) || value.contains(char::is_control) {
        return None;
    }
    Some(match value {
        // With a colon, curl would leave the header out.
        "" => format!("{name};"),
        _ => format!("{name}: {value}"),
    })
}

/// The name of a header in lower case. The `line` may be `Name;`, as curl wants an empty one.
pub fn header_name(line: &str) -> String {
    written_name(line).to_ascii_lowercase()
}

/// Whether `line` is the header `name`, in any case.
pub fn is_header(line: &str, name: &str) -> bool {
    written_name(line).eq_ignore_ascii_case(name)
}

fn written_name(line: &str) -> &str {
    line.split([':', ';']).next().unwrap_or_default()
}

/// The options that say what to do with the response.
fn response(spec: &Spec) -> Result<Vec<CurlOption>, DefinitionError> {
    let mut options = vec![("silent", None), ("show-error", None), ("no-buffer", None)];
    if spec.timeout.is_none() {
        options.push(("max-time", Some(DEFAULT_TIMEOUT.as_secs().to_string())));
    }
    if is_on(spec, "tlsNoVerifyPeer")? {
        options.push(("insecure", None));
    }
    for (key, name) in [
        ("tlsCertificateFile", "cert"),
        ("tlsCertificateKeyFile", "key"),
        ("tlsRootCAsFile", "cacert"),
    ] {
        let path = get(spec, key);
        if !path.is_empty() && !path.starts_with('/') {
            return Err(invalid(key, "is not an absolute path; begin it with \"/\""));
        }
        let path = match name {
            // A password may follow after a colon.
            "cert" => path.replace('\\', "\\\\").replace(':', "\\:"),
            _ => path.to_owned(),
        };
        if !path.is_empty() {
            options.push((name, Some(path)));
        }
    }
    let details = if has_debug(spec) { DETAILS } else { "" };
    options.push(("write-out", Some(format!("{STATUS}%{{http_code}}{details}\n"))));
    let expected = get(spec, "expectBody");
    if !expected.is_empty() {
        options.push((EXPECT_BODY, Some(expected.to_owned())));
    }
    Ok(options)
}

fn is_on(spec: &Spec, key: &str) -> Result<bool, DefinitionError> {
    let mut flag = false;
    let text = get(spec, key);
    if !text.is_empty() {
        value::read(&mut flag, &format!("executor_config.{key}"), &text.into(), &())?;
    }
    Ok(flag)
}

/// Dkron takes every text for yes.
fn has_debug(spec: &Spec) -> bool {
    is_on(spec, "debug").unwrap_or(true)
}

/// Checks the values in `executor_config`.
///
/// # Errors
/// If a value is invalid.
pub(crate) fn check(spec: &Spec) -> Result<(), DefinitionError> {
    options(spec)?;
    expected_status(spec)?;
    match get(spec, "expectBody") {
        "" => Ok(()),
        text => expression::compile(text).map(drop).map_err(|error| {
            invalid("expectBody", format!("is not a valid regular expression: {error}"))
        }),
    }
}

/// Checks the values that released versions have stored without reading them.
pub(crate) fn check_callback_key(spec: &Spec, key: &str) -> Result<(), DefinitionError> {
    if key == FINAL_CODE { statuses(spec, key).map(drop) } else { is_on(spec, key).map(drop) }
}

/// The oldest schema whose leaders obey all that the canonical form `stored` says about a request.
pub(crate) fn schema(stored: &[u8]) -> u16 {
    if !is_request(stored) {
        return 1;
    }
    let mut spec = SpecReader::new(stored);
    let config = CompactObject(spec.executor_config().json());
    let has_key = CALLBACK_KEYS.iter().any(|key| config.get(key).is_some());
    let signs = format!("\"env:{SIGNING_KEY}\"");
    let is_signed =
        CompactObject(spec.secrets().json()).pairs().any(|(_, how)| how == signs.as_bytes());
    if has_key || is_signed { Feature::Callbacks.schema() } else { 1 }
}

/// The status codes that the job expects; empty if it names none.
pub(super) fn expected_status(spec: &Spec) -> Result<Vec<u16>, DefinitionError> {
    statuses(spec, "expectCode")
}

/// The status codes that `executor_config` lists under `key`.
pub(super) fn statuses(spec: &Spec, key: &str) -> Result<Vec<u16>, DefinitionError> {
    let text = get(spec, key);
    let codes = text.split(',').map(str::trim).filter(|code| !code.is_empty());
    let codes = codes.map(|code| code.parse().ok().filter(|code| STATUSES.contains(code)));
    let error = || invalid(key, "must be status codes, such as \"200,204\"");
    codes.collect::<Option<_>>().ok_or_else(error)
}

/// Whether a call with this unexpected `status` is not retried: `finalCode` lists it, or it is how
/// many servers say that they have handled a `POST`.
pub fn is_final_status(spec: &Spec, status: u16) -> bool {
    let method = get(spec, "method").trim().to_ascii_uppercase();
    let may_be_handled = matches!(status, 302 | 303) && matches!(&*method, "POST" | "PATCH");
    may_be_handled || statuses(spec, FINAL_CODE).is_ok_and(|codes| codes.contains(&status))
}

/// Whether the job has `redirects = true`.
pub(super) fn follows_all_redirects(spec: &Spec) -> bool {
    is_on(spec, REDIRECTS) == Ok(true)
}

/// Whether the canonical form `stored` says nothing about redirects.
pub fn may_allow_redirects(stored: &[u8]) -> bool {
    CompactObject(SpecReader::new(stored).executor_config().json()).get(REDIRECTS).is_none()
}

/// Whether the job has `redirects = false`.
pub(super) fn forbids_redirects(spec: &Spec) -> bool {
    !get(spec, REDIRECTS).is_empty() && is_on(spec, REDIRECTS).is_ok_and(|is_on| !is_on)
}

/// Whether the job takes a redirect as the response.
pub(super) fn stops_at_redirect(spec: &Spec) -> bool {
    if !get(spec, REDIRECTS).is_empty() {
        return forbids_redirects(spec);
    }
    let codes = expected_status(spec).unwrap_or_default();
    // A 304 is no redirect, and may come after one.
    codes.iter().all(|code| (300..400).contains(code)) && codes.iter().any(|code| *code != 304)
}

/// Whether nobody has read the whole output of a client that has exited with `code`.
pub fn is_incomplete(code: i32, result: &CallResult<'_>) -> bool {
    matches!(code, 0 | WRITE_FAILED) && result.status.is_none()
}

/// Whether a client that has exited with `code` has certainly sent nothing. One that was cut short
/// has not printed its own last lines, so these may be those of a body.
pub fn is_unsent(code: i32, result: &CallResult<'_>) -> bool {
    let is_own_end = (1..SIGNALLED).contains(&code) && code != WRITE_FAILED;
    is_own_end && result.says_unsent && result.status == Some(0)
}

/// The end of `output` that explains the exit code `code`.
pub fn without_body(output: &[u8], code: i32) -> &[u8] {
    let result = CallResult::read(output);
    if code == UNEXPECTED {
        return &output[result.body.len()..];
    }
    result.error_range(code).map_or(&[], |error| &output[error.start..])
}

/// The exit code of a run whose client has exited with `code`, and how many bytes of its output to
/// show. The status is shown only if it matters.
pub fn judge(spec: &Spec, code: i32, result: &CallResult<'_>) -> (i32, usize) {
    // The server has done the work, and Go would pass such a body on.
    let needs_body = !get(spec, "expectBody").is_empty();
    let code = if !needs_body && result.has_unknown_encoding(code) { 0 } else { code };
    let verdict = match code {
        0 if result.status.is_none_or(|status| unexpected_status(spec, status).is_some()) => {
            Some(UNEXPECTED)
        }
        0 => match result.matches.or_else(|| end_matches(spec, result.without_status)) {
            Some(true) => None,
            Some(false) => Some(UNEXPECTED),
            None => Some(NOT_SEARCHED),
        },
        _ => None,
    };
    let shows_status = verdict.is_some() || has_debug(spec);
    let shown = if shows_status { result.output } else { result.without_status };
    (verdict.unwrap_or(code), shown.len())
}

/// Whether the definition with the canonical form `stored` sends a request.
pub fn is_request(stored: &[u8]) -> bool {
    SpecReader::new(stored).executor().try_get() == Some(Executor::Http)
}

/// Why a request failed whose run exited with `code`, as a clause. `stored` is the canonical form
/// of the definition that ran. Without it, returns `None` unless `result` is that of a client.
pub fn failure(stored: Option<&[u8]>, code: i32, result: &CallResult<'_>) -> Option<String> {
    if result.has_unknown_encoding(code) {
        return Some(UNKNOWN_ENCODING.to_owned());
    }
    if code != UNEXPECTED {
        if let Some(error) = result.error(code) {
            return Some(error.into_owned());
        }
        if code == NOT_SEARCHED && result.status.is_some() {
            return Some(OLD_LAUNCHER.to_owned());
        }
        let meaning = match code {
            6 => ": the host was not found",
            7 => ": no connection could be made",
            28 => ": it timed out, so the receiver may have handled it",
            60 => ": the certificate is not trusted",
            _ => "",
        };
        return stored.map(|_| format!("curl failed with error {code}{meaning}"));
    }
    let Some(status) = result.status else {
        return stored.map(|_| "the response was not as expected".into());
    };
    Some(unexpected_response(stored, status))
}

/// Like [`failure`], for a run that has exited with [`UNEXPECTED`] after this `status`.
pub fn unexpected_response(stored: Option<&[u8]>, status: u16) -> String {
    match stored.and_then(|stored| Spec::from_bytes(stored).ok()) {
        // The search in the body takes too long for a list of runs.
        Some(spec) => unexpected_status(&spec, status).unwrap_or_else(|| OTHER_BODY.into()),
        None => format!("the response, with the status {status}, was not as expected"),
    }
}

/// Whether `expectBody` is in the end of the `body`; `None` if that is not known. An old runs log
/// may have the output of plain curl, which has not searched.
fn end_matches(spec: &Spec, body: &[u8]) -> Option<bool> {
    match get(spec, "expectBody") {
        "" => Some(true),
        text => expression::search_briefly(text, &String::from_utf8_lossy(body)),
    }
}

/// Says which other status the job expects, as a clause; `None` if it expects this one.
fn unexpected_status(spec: &Spec, status: u16) -> Option<String> {
    let wanted = match &expected_status(spec).unwrap_or_default()[..] {
        [] if (200..300).contains(&status) => return None,
        codes if codes.contains(&status) => return None,
        [] => "200-299",
        _ => get(spec, "expectCode"),
    };
    Some(format!("the response has the status {status}, not {wanted}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Feature;
    use crate::fields::response::{BODY_DIFFERS, BODY_MATCHES};
    use crate::spec::VALUE_MAX_BYTES;

    fn spec(config: &[(&str, &str)]) -> Spec {
        let config = config.iter().map(|(key, value)| ((*key).into(), (*value).into()));
        let executor = Executor::Http;
        let executor_config = config.collect();
        Spec { name: "a".into(), executor, executor_config, ..Spec::default() }
    }

    /// A request to `http://a/` with one more key, or two.
    fn with(more: &[(&str, &str)]) -> Spec {
        spec(&[&[("url", "http://a/")], more].concat())
    }

    /// What every request has. The first three options follow the URL.
    const ALWAYS: [&str; 7] = [
        "globoff",
        "proto = \"=http,https\"",
        "silent",
        "show-error",
        "no-buffer",
        "max-time = \"30\"",
        "write-out = \"\\nHTTP status %{http_code}\\n\"",
    ];
    const ENCODED: &str = "curl: (61) Unrecognized content encoding type.";
    const GZIP: [&str; 2] = ["compressed", "header = \"Accept-Encoding: gzip\""];
    const FOLLOWS: &str = "location|max-redirs = \"10\"";
    const UNWANTED: &str = "header = \"Content-Type:\"|header = \"Expect:\"";

    #[test]
    fn each_key_of_dkron_becomes_an_option_of_curl() {
        for (config, wanted) in [
            (&[][..], FOLLOWS.to_owned()),
            (&[("method", "get")], FOLLOWS.into()),
            (&[("method", "POST")], format!("{FOLLOWS}|data-raw = \"\"|{UNWANTED}")),
            (
                &[("method", "POST"), ("body", "@/etc/passwd")],
                format!("{FOLLOWS}|data-raw = \"@/etc/passwd\"|{UNWANTED}"),
            ),
            (
                &[("method", "GET"), ("body", "-K \"x\"\\\r\nurl = y")],
                format!(
                    "request = \"GET\"|data-raw = \"-K \\\"x\\\"\\\\\\r\\nurl = y\"|{UNWANTED}"
                ),
            ),
            (&[("method", "PUT")], format!("request = \"PUT\"|data-raw = \"\"|{UNWANTED}")),
            (&[("method", "DELETE")], "request = \"DELETE\"".into()),
            (&[("method", "HEAD")], format!("head|{FOLLOWS}")),
            (
                &[("headers", r#"["Authorization: Basic x:y","","X-Empty:"]"#)],
                format!("{FOLLOWS}|header = \"Authorization: Basic x:y\"|header = \"X-Empty;\""),
            ),
            (
                &[("method", "POST"), ("headers", r#"["content-type:text/plain"]"#)],
                format!(
                    "{FOLLOWS}|data-raw = \"\"|header = \"Expect:\"|header = \"content-type: \
                     text/plain\""
                ),
            ),
            (&[("tlsNoVerifyPeer", "true")], format!("{FOLLOWS}|insecure")),
            (&[("tlsNoVerifyPeer", "false"), ("debug", "0")], FOLLOWS.into()),
            (
                &[("tlsCertificateFile", "/a:b\\c"), ("tlsCertificateKeyFile", "/k:")],
                format!("{FOLLOWS}|cert = \"/a\\\\:b\\\\\\\\c\"|key = \"/k:\""),
            ),
            (&[("tlsRootCAsFile", "/ca")], format!("{FOLLOWS}|cacert = \"/ca\"")),
        ] {
            let text = options(&with(config)).unwrap();
            let lines: Vec<&str> = text.lines().collect();
            assert_eq!(lines[0], "url = \"http://a/\"");
            let is_own = |line: &&str| !ALWAYS.contains(line) && !GZIP.contains(line);
            assert!(ALWAYS.iter().all(|line| lines.contains(line)), "{text}");
            let own: Vec<&str> = lines[1..].iter().copied().filter(is_own).collect();
            assert_eq!(own.join("|"), wanted, "{config:?}");
        }
    }

    #[test]
    fn a_response_is_unpacked_unless_the_job_cares_about_its_encoding() {
        for (config, is_unpacked) in [
            (("method", "PUT"), true),
            (("method", "HEAD"), false),
            (("headers", r#"["accept-encoding: br"]"#), false),
            (("headers", r#"["Range: bytes=0-9"]"#), false),
        ] {
            let text = options(&with(&[config])).unwrap();
            assert_eq!(GZIP.map(|line| text.contains(line)), [is_unpacked; 2], "{text}");
        }
    }

    #[test]
    fn only_what_older_nodes_cannot_do_needs_newer_ones() {
        let longest = "x".repeat(VALUE_MAX_BYTES);
        let long = "x".repeat(VALUE_MAX_BYTES + 1);
        for (config, needed) in [
            (("body", &*longest), 3),
            (("body", &long), Feature::Request.schema()),
            (("method", "POST"), 3),
            (("finalCode", "410"), Feature::Callbacks.schema()),
            (("redirects", "false"), Feature::Callbacks.schema()),
            (("expectCode", "302"), 3),
            (("method", "DELETE"), 3),
            (("expectBody", "ok"), 3),
            (("expectBody", "{\"a\""), Feature::Request.schema()),
            (("expectBody", ".{1,100}"), Feature::Request.schema()),
        ] {
            let spec = with(&[config]);
            let schema = crate::format::canonical::schema(&spec.to_bytes());
            assert_eq!(schema, needed, "{config:?}");
        }
    }

    #[test]
    fn a_url_is_the_value_of_one_option() {
        for (url, wanted) in [
            ("http://a/", "http://a/"),
            (" HTTPS://a/b c?{x}[1-9]#\"\n", "HTTPS://a/b%20c?{x}[1-9]#\\\""),
        ] {
            let text = options(&spec(&[("url", url)])).unwrap();
            assert!(text.starts_with(&format!("url = \"{wanted}\"\n")), "{text}");
        }
        for url in [
            "file:///etc/passwd",
            "-K/etc/passwd",
            "a.example",
            "u:secret@a",
            "http://a/\nb",
            "://",
        ] {
            let why = check(&spec(&[("url", url)])).unwrap_err();
            let message = r#"is not an HTTP URL; give one such as "https://example.com/path""#;
            assert_eq!(why.to_string(), format!("executor_config.url: {message}"));
        }
    }

    #[test]
    fn values_that_curl_cannot_use_are_refused() {
        let header = "executor_config.headers: each string must be ";
        let long = "x".repeat(9_000);
        for (key, value, message) in [
            ("url", "", "executor_config.url: is missing; give one such as "),
            ("method", "GET /x", "executor_config.method: is not an HTTP method"),
            (
                "headers",
                "A: b",
                "executor_config.headers: must be a JSON array of strings, such as ",
            ),
            ("headers", r#"["@/etc/passwd"]"#, header),
            ("headers", r#"["@/etc/passwd: x"]"#, header),
            ("headers", r#"["A: b\r\nC: d"]"#, header),
            ("headers", r#"[": b"]"#, header),
            (
                "expectCode",
                "2xx",
                "executor_config.expectCode: must be status codes, such as \"200,204\"",
            ),
            ("expectBody", "(", "executor_config.expectBody: is not a valid regular "),
            ("expectBody", "(a{99}){99}", "executor_config.expectBody: is not a valid "),
            ("tlsNoVerifyPeer", "x", "executor_config.tlsNoVerifyPeer: must be true or false"),
            ("tlsRootCAsFile", "ca", "executor_config.tlsRootCAsFile: is not an absolute "),
            ("body", &"\"".repeat(40_000), "executor_config: the request has 80"),
        ] {
            let why = check(&with(&[(key, value)])).unwrap_err();
            assert!(why.to_string().starts_with(message), "{why}");
        }
        let why = check(&with(&[("method", "HEAD"), ("body", &long)])).unwrap_err();
        assert_eq!(
            why.to_string(),
            "executor_config.body: a request with the method HEAD has no body"
        );
        assert_eq!(
            check(&with(&[("expectBody", "\"status\":\\s*\"(ok|success)\""), ("body", &long)])),
            Ok(())
        );
    }

    #[test]
    fn a_run_succeeds_if_the_response_is_as_expected() {
        let good = "ok\nHTTP status 200\n";
        let bad = "no\n\nHTTP status 500\n";
        let not = |status: u16, wanted: &str| {
            format!("the response has the status {status}, not {wanted}")
        };
        let other_body = OTHER_BODY.to_owned();
        let long = "x".repeat(8_000) + good;
        for (config, code, output, shown, wanted) in [
            (&[][..], 0, good, "ok", Ok(())),
            (&[], 0, bad, bad, Err(not(500, "200-299"))),
            (&[], 0, "\nHTTP status 204\n", "", Ok(())),
            (&[("expectCode", "200, 500,")], 0, bad, "no\n", Ok(())),
            (&[("expectCode", "503")], 0, "no\nRetry-After: 1\nHTTP status 503\n", "no", Ok(())),
            (&[], 0, "ok\nRetry-After: 1\nHTTP status 202\n", "ok", Ok(())),
            (&[("expectCode", "301")], 0, "a\nLocation: b\nHTTP status 301\n", "a", Ok(())),
            (&[], 0, "a\nLocation: b\nHTTP status 201\n", "a\nLocation: b", Ok(())),
            (&[("expectCode", "201")], 0, good, good, Err(not(200, "201"))),
            (&[("expectBody", "^[a-o]k$")], 0, good, "ok", Ok(())),
            (&[("expectBody", r"^{?\p{L}{2}$")], 0, good, "ok", Ok(())),
            (&[("expectBody", ".{3,500}")], 0, good, good, Err(other_body.clone())),
            (&[("expectBody", ".{3,500}")], 0, &long, &long, Err(OLD_LAUNCHER.into())),
            (&[("expectBody", "HTTP")], 0, good, good, Err(other_body.clone())),
            (&[("expectBody", "x")], 0, &format!("{good}{BODY_MATCHES}"), "ok", Ok(())),
            (&[("expectBody", "ok")], 0, &format!("{good}{BODY_DIFFERS}"), good, Err(other_body)),
            (&[("debug", "yes")], 0, good, good, Ok(())),
            (&[], 61, &format!("{ENCODED}\nHTTP status 200\n"), ENCODED, Ok(())),
            (&[], 61, &format!("{ENCODED}\nHTTP status 500\n"), "", Err(not(500, "200-299"))),
            (&[("expectBody", "x")], 61, ENCODED, "", Err(UNKNOWN_ENCODING.into())),
            (&[], 61, "curl: (61) damaged", "", Err("curl: (61) damaged".into())),
            // The body can't say another status than curl.
            (&[], 0, "\nHTTP status 200\n\nHTTP status 404\n", "", Err(not(404, "200-299"))),
            (&[], 0, "ok", "ok", Err("the response was not as expected".into())),
            (
                &[],
                7,
                "curl: (7) why\n\nHTTP status 000\n",
                "curl: (7) why\n",
                Err("curl: (7) why".into()),
            ),
        ] {
            let spec = with(config);
            let (judged, length) = judge(&spec, code, &CallResult::read(output.as_bytes()));
            let shown = if shown.is_empty() && wanted.is_err() { output } else { shown };
            assert_eq!(&output[..length], shown, "{config:?}");
            assert_eq!(judged == 0, wanted.is_ok(), "{config:?} {output}");
            if let Err(why) = wanted {
                let found =
                    failure(Some(&spec.to_bytes()), judged, &CallResult::read(shown.as_bytes()));
                assert_eq!(found, Some(why), "{config:?} {output}");
                assert_eq!(failure(None, judged, &CallResult::default()), None);
            }
        }
    }
}
