//! The keys in `executor_config` that are no field of the job, and which of them are secret.

use super::value::Texts;

/// The keys in `executor_config` that describe an HTTP request.
pub(crate) const REQUEST_KEYS: [&str; 11] = [
    URL,
    "method",
    HEADERS,
    "body",
    "expectCode",
    "expectBody",
    "debug",
    "tlsNoVerifyPeer",
    "tlsCertificateFile",
    "tlsCertificateKeyFile",
    "tlsRootCAsFile",
];
/// The key in `executor_config` with the URL.
pub(crate) const URL: &str = "url";
/// The key in `executor_config` with the headers.
pub(crate) const HEADERS: &str = "headers";
/// The key in `executor_config` with the statuses that are not retried.
pub(crate) const FINAL_CODE: &str = "finalCode";
/// The key in `executor_config` that says whether redirects are followed.
pub(crate) const REDIRECTS: &str = "redirects";
/// The keys of a request that servers before [`Feature::Callbacks`](crate::Feature) mask as unknown
/// ones.
pub(crate) const CALLBACK_KEYS: [&str; 2] = [FINAL_CODE, REDIRECTS];

/// What the description of the API says about these keys.
pub(crate) const REQUEST_HELP: [(&str, &str); REQUEST_KEYS.len() + CALLBACK_KEYS.len()] = [
    (URL, "The URL of an HTTP job."),
    ("method", "The method; GET by default."),
    (HEADERS, "A JSON array of header lines, as a string."),
    ("body", "The body of the request."),
    ("expectCode", "The statuses that count as success, such as 200,204; 200 to 299 by default."),
    (FINAL_CODE, "The statuses that are not retried, such as 400,410."),
    (
        REDIRECTS,
        "If true, all redirects are followed; if false, none. By default, only those that add or \
         remove a final slash, or lead to HTTPS.",
    ),
    ("expectBody", "A regular expression that must occur in the body of the response."),
    ("debug", "If true, the output has the status, the address and the time."),
    ("tlsNoVerifyPeer", "If true, any certificate is accepted."),
    ("tlsCertificateFile", "The path of the client's certificate on the node."),
    ("tlsCertificateKeyFile", "The path of its key."),
    ("tlsRootCAsFile", "The path of the CAs that replace those of the system."),
];

/// The strings that clients without the right to see secrets don't get, whatever the executor is.
/// An unknown key may be a misspelt one, or hold the password for a plugin of Dkron.
pub(crate) fn secret_texts(config: &mut Texts) -> Vec<(&str, &mut String)> {
    let all = config.iter_mut().map(|(key, text)| (key.as_str(), text));
    all.filter(|(key, _)| *key == HEADERS || !REQUEST_KEYS.contains(key)).collect()
}
