//! Counts the wrong tokens of each address, so that nobody can guess quickly.

use core::net::{IpAddr, Ipv6Addr};
use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_base::time::Mono;

/// How many wrong tokens an address may send in each [`WINDOW`]. Further ones get 429.
const WRONG_MAX: u32 = 10;
const WINDOW: Duration = Duration::from_secs(1);
/// For how many addresses wrong tokens are counted. Above this limit, the oldest count is lost.
const ADDRESSES_MAX: usize = 4_096;

/// The recent wrong tokens, by the [`network`] that they came from.
#[derive(Debug, Default)]
pub(super) struct RateLimit {
    windows: BTreeMap<IpAddr, FailureWindow>,
}

/// The wrong tokens of one network during one [`WINDOW`].
#[derive(Debug)]
struct FailureWindow {
    start: Mono,
    count: u32,
}

impl RateLimit {
    /// Whether `from` has sent all the wrong tokens that it may for the moment.
    pub(super) fn is_reached(&self, from: IpAddr, now: Mono) -> bool {
        match self.windows.get(&network(from)) {
            Some(window) => window.is_open(now) && window.count >= WRONG_MAX,
            None => false,
        }
    }

    /// Counts a wrong token.
    pub(super) fn count(&mut self, from: IpAddr, now: Mono) {
        let network = network(from);
        if self.windows.len() >= ADDRESSES_MAX && !self.windows.contains_key(&network) {
            self.evict(now);
        }
        let window = self.windows.entry(network).or_insert(FailureWindow::new(now));
        if !window.is_open(now) {
            *window = FailureWindow::new(now);
        }
        window.count += 1;
    }

    /// Removes the windows that have ended, or else the oldest one.
    fn evict(&mut self, now: Mono) {
        self.windows.retain(|_, window| window.is_open(now));
        if self.windows.len() < ADDRESSES_MAX {
            return;
        }
        if let Some((&oldest, _)) = self.windows.iter().min_by_key(|(_, window)| window.start) {
            self.windows.remove(&oldest);
        }
    }
}

impl FailureWindow {
    fn new(start: Mono) -> Self {
        Self { start, count: 0 }
    }

    fn is_open(&self, now: Mono) -> bool {
        now.since(self.start) < WINDOW
    }
}

/// The address, or its network if it is an IPv6 address: one client usually has 2^64 of these.
fn network(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => {
            IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX)))
        }
    }
}
