//! The sockets of an agent.
//!
//! For the API, a `listener` accepts a client and finds its role, with the help of `owner`,
//! `accounts` and `local_users`; the `pool` then holds its `connection`, whose `socket` may use
//! `tls`. `peers` has the sockets between nodes, and `dns` looks up the nodes to join.

pub(super) mod accounts;
pub(super) mod connection;
pub(super) mod dns;
pub(super) mod listener;
pub(super) mod local_users;
mod owner;
pub(super) mod peers;
pub(super) mod pool;
mod received;
mod socket;
mod tls;
