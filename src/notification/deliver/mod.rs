//! Collects notifications into messages, delivers these, and retries them.

mod batch;
pub(crate) mod delivery;
pub(crate) mod dropped;
pub(crate) mod outbox;
pub(crate) mod outcome;
mod smtp;
