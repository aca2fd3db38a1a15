//! A *callback* is an HTTP job with a one-off time.

use bellwether_cron::one_off_time;
use bellwether_json::compact::CompactObject;

use crate::fields::config::URL;
use crate::fields::http::is_request;
use crate::fields::process::Executor;
use crate::fields::url::Url;
use crate::spec::Spec;
use crate::spec::reader::SpecReader;

/// Whether the definition with the canonical form `stored` is that of a callback.
pub fn is_callback(stored: &[u8]) -> bool {
    is_request(stored) && one_off_time(&SpecReader::new(stored).schedule().get()).is_some()
}

/// The scheme, the host and the port that such a definition calls; `None` for all other jobs.
pub fn receiver(stored: &[u8]) -> Option<String> {
    Some(Url::parse(&url_of(stored)?).ok()?.receiver())
}

/// A receiver for people: without its scheme.
pub fn short_receiver(receiver: &str) -> &str {
    receiver.split_once("://").map_or(receiver, |(_, server)| server)
}

fn url_of(stored: &[u8]) -> Option<String> {
    if !is_callback(stored) {
        return None;
    }
    // Parsing the body and the headers too would take long for a list of all callbacks.
    let config = SpecReader::new(stored).executor_config().json();
    serde_json::from_slice(CompactObject(config).get(URL)?).ok()
}

/// Where a callback is sent.
#[derive(Debug)]
pub struct Endpoint {
    /// The scheme, the host and the port.
    pub receiver: String,
    /// The path, without the query.
    pub path: String,
}

impl Endpoint {
    /// `None` unless `stored` is the canonical form of a callback.
    pub fn of(stored: &[u8]) -> Option<Self> {
        let text = url_of(stored)?;
        let url = Url::parse(&text).ok()?;
        let path = url.path.split(['?', '#']).next()?.to_owned();
        Some(Self { receiver: url.receiver(), path })
    }
}

impl Spec {
    /// Whether it is an HTTP job with a one-off time.
    pub fn is_callback(&self) -> bool {
        self.executor == Executor::Http && one_off_time(&self.schedule).is_some()
    }
}
