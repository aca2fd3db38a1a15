//! What the API, the notifications and the command line all report: the JSON objects, and the words
//! for why a run did not succeed. Each is made here once, so that they cannot disagree.
#![forbid(unsafe_code)]

pub mod clean_ups;
pub mod execution;
mod problem;
mod quorum;
pub mod reason;
pub mod steps;
pub mod types;

pub use problem::problem_object;
pub use quorum::Quorum;

use bellwether_base::text::abridged;

/// Most names in a list for people.
pub const NAMED_MAX: usize = 5;

/// The first of `names` for people, such as `a, b, c, d, e and 7 more`.
pub fn listed(names: &[&str]) -> String {
    abridged(names, NAMED_MAX)
}
