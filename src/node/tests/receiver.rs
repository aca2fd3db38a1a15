//! A simulated web server. It responds as the query of the URL says, and knows only what a real one
//! knows.
//!
//! `ms` is the time of a response. Until the second `until` of the simulation, the response has
//! the `status`, by default 500, and perhaps `retry-after`. Later, it has 200.

use std::time::Duration;

use bellwether_base::exec::order::SpawnOrder;
use bellwether_base::time::Wall;
use bellwether_job::fields::request::HttpRequest;

use super::world::BEGIN;

/// A request that has arrived.
#[derive(Clone, Debug)]
pub(super) struct Call {
    /// The host and the path.
    pub(super) target: String,
    pub(super) id: Option<String>,
    /// The milliseconds since the beginning of the simulation.
    pub(super) at_ms: u64,
    pub(super) lasts: Duration,
    pub(super) status: u64,
    retry_after: Option<u64>,
}

impl Call {
    /// `None` if `order` sends no request to this server.
    pub(super) fn of(order: &SpawnOrder, now: Wall) -> Option<Self> {
        let request = HttpRequest::read(&order.extras.input);
        let (target, query) = request.get("url")?.strip_prefix("http://")?.split_once('?')?;
        let number = |key: &str| -> Option<u64> {
            query.split('&').find_map(|pair| pair.strip_prefix(key))?.parse().ok()
        };
        let at_ms = u64::try_from(now.0 - BEGIN).ok()?;
        let is_down = at_ms < 1_000 * number("until=").unwrap_or(0);
        let id = request.headers().find_map(|line| line.strip_prefix("webhook-id: "));
        Some(Self {
            target: target.into(),
            id: id.map(String::from),
            at_ms,
            lasts: Duration::from_millis(number("ms=")?),
            status: if is_down { number("status=").unwrap_or(500) } else { 200 },
            retry_after: if is_down { number("retry-after=") } else { None },
        })
    }

    pub(super) fn is_open_at(&self, ms: u64) -> bool {
        (self.at_ms..self.at_ms + self.lasts.as_millis() as u64).contains(&ms)
    }

    /// What the client prints.
    pub(super) fn output(&self) -> Vec<u8> {
        let wait = self.retry_after.map(|seconds| format!("\nRetry-After: {seconds}"));
        format!("body{}\nHTTP status {}\n", wait.unwrap_or_default(), self.status).into()
    }
}
