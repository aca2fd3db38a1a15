//! A simulated web server. It responds as the query of the URL says, and knows only what a real one
//! knows.
//!
//! `ms` is the time of a response. Until the second `until` of the simulation, the response has
//! the `status`, by default 500, and perhaps `retry-after`. Later, it has 200. The status 0 stands
//! for no response. The node with the number `broken` always gets 500.
//!
//! `dropped`, `rejected` and `mute` have a digit for each node that they concern. A firewall drops
//! or rejects the packets of that node, until the second `mended`; or its requests arrive, but get
//! no response.

use std::time::Duration;

use bellwether_base::exec::order::SpawnOrder;
use bellwether_base::exec::{CALL_MARK, KEEP_ALIVE};
use bellwether_base::ident::RunId;
use bellwether_base::time::Wall;
use bellwether_job::fields::request::HttpRequest;

use super::world::BEGIN;

/// A request that has arrived, or has been tried.
#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) run: RunId,
    /// The host and the path.
    pub(super) target: String,
    pub(super) id: Option<String>,
    /// The milliseconds since the beginning of the simulation.
    pub(super) at_ms: u64,
    pub(super) lasts: Duration,
    pub(super) status: u64,
    /// Whether it may have come on a used connection.
    pub(super) is_shared: bool,
    retry_after: Option<u64>,
    /// The exit code of the client, if it has got no connection.
    pub(super) unsent: Option<i32>,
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
        let is_broken = number("broken=") == Some(order.run.node.get().into());
        let is_down = is_broken || at_ms < 1_000 * number("until=").unwrap_or(0);
        let node = order.run.node.get().to_string();
        let concerns = |key| number(key).is_some_and(|nodes| nodes.to_string().contains(&node));
        let has_firewall = number("mended=").is_none_or(|second| at_ms < 1_000 * second);
        let mut lasts = Duration::from_millis(number("ms=")?);
        let mut status = if is_down { number("status=").unwrap_or(500) } else { 200 };
        let mut unsent = None;
        if has_firewall && concerns("dropped=") {
            lasts = request.connect_limit().expect("a callback has one");
            unsent = Some(28);
        } else if has_firewall && concerns("rejected=") {
            lasts = Duration::from_millis(1);
            unsent = Some(7);
        } else if concerns("mute=") {
            status = 0;
        }
        let id = request.headers().find_map(|line| line.strip_prefix("webhook-id: "));
        Some(Self {
            run: order.run,
            target: target.into(),
            id: id.map(String::from),
            at_ms,
            lasts,
            status,
            unsent,
            is_shared: order.env.contains(&(CALL_MARK.into(), KEEP_ALIVE.into())),
            retry_after: if is_down { number("retry-after=") } else { None },
        })
    }

    pub(super) fn is_open_at(&self, ms: u64) -> bool {
        (self.at_ms..self.at_ms + self.lasts.as_millis() as u64).contains(&ms)
    }

    /// The exit code of the client.
    pub(super) fn exit_code(&self) -> i32 {
        self.unsent.unwrap_or(if self.status == 0 { 52 } else { 0 })
    }

    /// What the client prints.
    pub(super) fn output(&self) -> Vec<u8> {
        if let Some(code) = self.unsent {
            let error = format!("curl: ({code}) Failed to connect");
            return format!("{error}\n\nHTTP status 000\nnothing was sent\n").into();
        }
        if self.status == 0 {
            return b"curl: (52) Empty reply from server\n".into();
        }
        let wait = self.retry_after.map(|seconds| format!("\nRetry-After: {seconds}"));
        format!("body{}\nHTTP status {}\n", wait.unwrap_or_default(), self.status).into()
    }
}
