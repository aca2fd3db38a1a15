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
/// The keys of a request that servers before [`Gate::CALLBACKS`](crate::Gate) mask as unknown ones.
pub(crate) const CALLBACK_KEYS: [&str; 2] = [FINAL_CODE, REDIRECTS];

/// The strings that clients without the right to see secrets don't get, whatever the executor is.
/// An unknown key may be a misspelt one, or hold the password for a plugin of Dkron.
pub(crate) fn secret_texts(config: &mut Texts) -> Vec<(&str, &mut String)> {
    let all = config.iter_mut().map(|(key, text)| (key.as_str(), text));
    all.filter(|(key, _)| *key == HEADERS || !REQUEST_KEYS.contains(key)).collect()
}
