//! Which jobs are in a scope with URLs: HTTP jobs that call one of them, and do nothing else.
//!
//! `scope` asks this both for a definition that is to be stored and for each job of a list. So it
//! reads the canonical form, which has one spelling of each key, and no key with a default value.

use bellwether_base::text::shown_name;
use bellwether_job::DefinitionError;
use bellwether_job::fields::http::{SIGNING_KEY, header_name};
use bellwether_job::fields::url::Url;
use bellwether_json::compact::{CompactObject, pairs};

/// How each refusal of such a scope begins.
pub(crate) const ONLY_CALLS: &str = "your token may only call its URLs";

/// Most prefixes of a scope.
const PREFIXES_MAX: usize = 16;
/// Longest prefix, in bytes.
const PREFIX_MAX_BYTES: usize = 256;

/// The keys that name, time, place and retry a job. `sent` has only spellings of other keys.
const JOB_KEYS: &[&str] = &[
    "name",
    "displayname",
    "owner",
    "note",
    "metadata",
    "sent",
    "schedule",
    "timezone",
    "starts_at",
    "expires_at",
    "spread",
    "ephemeral",
    "disabled",
    "disabled_reason",
    "disabled_until",
    "timeout",
    "start_deadline",
    "lock_timeout",
    "expect",
    "warn_after",
    "catchup",
    "catchup_window",
    "catchup_max",
    "concurrency",
    "queue_max",
    "tags",
    "run_on",
    "retries",
    "retry_backoff",
    "idempotent",
];
/// The keys of a request that may have any value.
const REQUEST_KEYS: &[&str] = &["method", "body", "expectCode", "expectBody", "finalCode"];
/// These choose another site, or let the body pass for a second request.
const REFUSED_HEADERS: [&str; 3] = ["Host", "Content-Length", "Transfer-Encoding"];
/// A server may take these for a step out of a directory, the last one if it decodes twice.
const REFUSED_IN_PATH: [&str; 5] = ["..", "%2e", "%2f", "%5c", "%25"];

/// How an allowed URL begins.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct UrlPrefix {
    /// As it was written.
    pub(super) text: String,
    target: UrlTarget,
}

/// What a scope with URLs allows.
pub(super) struct CallLimits<'a> {
    pub(super) prefixes: &'a [UrlPrefix],
    /// Whether the scope names a user, which it then compares itself.
    pub(super) has_user: bool,
    pub(super) may_sign_with: &'a dyn Fn(&str) -> bool,
}

/// Where a request goes.
#[derive(Clone, PartialEq, Eq, Debug)]
struct UrlTarget {
    receiver: String,
    /// Without the query. It begins with a slash.
    path: String,
}

/// Reads prefixes that are separated by commas. The error is a clause without the text.
pub(super) fn parse_prefixes(list: &str) -> Result<Vec<UrlPrefix>, String> {
    let mut prefixes = Vec::new();
    for text in list.split(',') {
        if prefixes.len() == PREFIXES_MAX || text.len() > PREFIX_MAX_BYTES {
            return Err(format!("must be at most {PREFIXES_MAX} URLs of {PREFIX_MAX_BYTES} bytes"));
        }
        let is_plain = text.bytes().all(|byte| byte.is_ascii_graphic() && !b"?*".contains(&byte));
        if !is_plain || Url::parse(text).is_err() {
            return Err("must be URLs such as https://shop.example/hooks/, separated by commas, \
                        in ASCII and without \"?\" or \"*\""
                .into());
        }
        prefixes.push(UrlPrefix { text: text.into(), target: UrlTarget::parse(text)? });
    }
    Ok(prefixes)
}

impl CallLimits<'_> {
    /// Checks the definition with the canonical form `spec`. An unknown key is refused.
    pub(super) fn check(&self, spec: &[u8]) -> Result<(), DefinitionError> {
        if CompactObject(spec).get("executor") != Some(b"\"http\"") {
            return Err(refused("executor", "write \"http\""));
        }
        let mut request: &[u8] = b"{}";
        for (key, value) in pairs(spec) {
            match str::from_utf8(key).unwrap_or_default() {
                "executor" => {}
                "executor_config" => request = value,
                "secrets" => self.check_secrets(value)?,
                "run_as_user" | "run_as_uid" if self.has_user => {}
                key if JOB_KEYS.contains(&key) => {}
                key => return Err(refused(key, "leave this key out")),
            }
        }
        self.check_request(request)
    }

    fn check_request(&self, request: &[u8]) -> Result<(), DefinitionError> {
        let in_key = |key: &str, advice: &str| {
            refused(&format!("executor_config.{}", shown_name(key)), advice)
        };
        let mut url = String::new();
        let mut follows_redirects = true;
        for (key, value) in pairs(request) {
            match str::from_utf8(key).unwrap_or_default() {
                "url" => url = serde_json::from_slice(value).unwrap_or_default(),
                "redirects" => follows_redirects = value != b"\"false\"",
                "headers" if are_allowed_headers(value) => {}
                "headers" => {
                    let advice = format!("send none of {}", REFUSED_HEADERS.join(", "));
                    return Err(in_key("headers", &advice));
                }
                key if REQUEST_KEYS.contains(&key) => {}
                key => return Err(in_key(key, "leave this key out")),
            }
        }
        let target =
            UrlTarget::parse(&url).map_err(|why| in_key("url", &format!("this one {why}")))?;
        if !self.prefixes.iter().any(|prefix| prefix.target.contains(&target)) {
            let all: Vec<&str> = self.prefixes.iter().map(|prefix| &*prefix.text).collect();
            return Err(in_key("url", &format!("give one below {}", all.join(" or "))));
        }
        if follows_redirects {
            return Err(in_key("redirects", "write \"false\""));
        }
        Ok(())
    }

    fn check_secrets(&self, secrets: &[u8]) -> Result<(), DefinitionError> {
        for (name, how) in pairs(secrets) {
            let name = String::from_utf8_lossy(name);
            let how: &str = serde_json::from_slice(how).unwrap_or_default();
            let advice = if how.strip_prefix("env:") != Some(SIGNING_KEY) {
                format!("a secret can only sign the call, as \"env:{SIGNING_KEY}\"")
            } else if !(self.may_sign_with)(&name) {
                "the name of a secret must match the --jobs of the token".into()
            } else {
                continue;
            };
            return Err(refused(&format!("secrets.{name}"), &advice));
        }
        Ok(())
    }
}

impl UrlTarget {
    /// Refuses a URL that a client and a server may read in different ways.
    fn parse(text: &str) -> Result<Self, &'static str> {
        let url = Url::parse(text)?;
        if !url.credentials.is_empty() || text.contains(['\\', '#']) {
            return Err("must have no user, password, backslash or \"#\"");
        }
        let path = url.path.split('?').next().filter(|path| !path.is_empty()).unwrap_or("/");
        let lower = path.to_ascii_lowercase();
        if REFUSED_IN_PATH.iter().any(|part| lower.contains(part)) {
            return Err("must have no \"..\", %2E, %2F, %5C or %25 in its path");
        }
        Ok(Self { receiver: url.receiver(), path: path.into() })
    }

    fn contains(&self, other: &Self) -> bool {
        let Some(rest) = other.path.strip_prefix(&self.path) else { return false };
        let has_whole_segments =
            self.path.ends_with('/') || rest.is_empty() || rest.starts_with('/');
        has_whole_segments && self.receiver == other.receiver
    }
}

/// `json` is a string that holds a JSON array.
fn are_allowed_headers(json: &[u8]) -> bool {
    let Ok(array) = serde_json::from_slice::<String>(json) else { return false };
    let Ok(lines) = serde_json::from_str::<Vec<String>>(&array) else {
        return array.trim().is_empty();
    };
    let mut names = lines.iter().map(|line| header_name(line));
    !names.any(|name| REFUSED_HEADERS.iter().any(|refused| refused.eq_ignore_ascii_case(&name)))
}

fn refused(key: &str, advice: &str) -> DefinitionError {
    DefinitionError::new(key, format!("{ONLY_CALLS}; {advice}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_has_the_urls_with_its_receiver_and_its_whole_segments() {
        for (prefix, url, wanted) in [
            ("https://a.example", "https://a.example/x", true),
            ("https://a.example/", " HTTPS://A.example:443?x=../%2F", true),
            ("http://[::1]:81/", "http://[::1]:81/x", true),
            ("https://a.example", "https://a.example.org/", false),
            ("https://a.example", "https://a.example:444/", false),
            ("https://a.example", "http://a.example:443/", false),
            ("https://a.example", "https://a.example@b.example/", false),
            ("https://a.example", "https://b.example\\@a.example/", false),
            ("https://a.example", "https://u:p@a.example/", false),
            ("http://h/in", "http://h/in", true),
            ("http://h/in", "http://h/in?x", true),
            ("http://h/in", "http://h/in/a.b%20c", true),
            ("http://h/in/", "http://h/in", false),
            ("http://h/in", "http://h/inner", false),
            ("http://h/in", "http://h/IN", false),
            ("http://h/in", "http://h?/in", false),
            ("http://h/in", "http://h/in/../x", false),
            ("http://h/in", "http://h/in/..;/x", false),
            ("http://h/in", "http://h/in/.%2E/x", false),
            ("http://h/in", "http://h/in/%252e%252e/x", false),
            ("http://h/in", "http://h/in/a%2fb", false),
            ("http://h/in", "http://h/in/a%5Cb", false),
            ("http://h/in", "http://h/in/a\\b", false),
            ("http://h/in", "http://h/in/#?/../x", false),
        ] {
            let allowed = &parse_prefixes(prefix).unwrap()[0].target;
            let found = UrlTarget::parse(url).is_ok_and(|target| allowed.contains(&target));
            assert_eq!(found, wanted, "{prefix} {url}");
        }
    }

    #[test]
    fn prefixes_are_plain_and_limited() {
        let many = |count| vec!["http://h"; count].join(",");
        let long = |bytes| format!("{:x<bytes$}", "http://h/");
        for list in [many(PREFIXES_MAX), long(PREFIX_MAX_BYTES)] {
            assert!(parse_prefixes(&list).is_ok(), "{list}");
        }
        for list in [
            "",
            "h",
            "ftp://h",
            "http://h,",
            "http://*.h",
            "http://h/?a",
            "http://h/#a",
            "http://h/a b",
            "http://h/\n",
            "http://u@h",
            "http://h/..",
            &many(PREFIXES_MAX + 1),
            &long(PREFIX_MAX_BYTES + 1),
        ] {
            assert!(parse_prefixes(list).is_err(), "{list}");
        }
    }
}
