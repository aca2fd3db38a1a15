//! A *callback* is an HTTP job with a one-off time.

use bellwether_cron::one_off_time;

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
    Some(Endpoint::of(stored)?.receiver)
}

/// Where a callback is sent.
#[doc(hidden)]
#[derive(Debug)]
#[non_exhaustive]
pub struct Endpoint {
    /// The scheme, the host and the port.
    pub receiver: String,
    /// The path, without the query.
    pub path: String,
}

impl Endpoint {
    /// `None` unless `stored` is the canonical form of a callback.
    pub fn of(stored: &[u8]) -> Option<Self> {
        if !is_callback(stored) {
            return None;
        }
        let config = SpecReader::new(stored).executor_config().get();
        let url = Url::parse(config.get(URL)?).ok()?;
        let path = url.path.split(['?', '#']).next()?.to_owned();
        Some(Self { receiver: url.receiver(), path })
    }
}

impl Spec {
    pub(crate) fn is_callback(&self) -> bool {
        self.executor == Executor::Http && one_off_time(&self.schedule).is_some()
    }
}
