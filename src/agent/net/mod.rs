//! The sockets of an agent.
//!
//! For the API, a `listener` accepts a client, whose user the kernel may name (`owner`, `login`).
//! The `pool` then holds its `connection`, whose `socket` may use `tls`. `access` says what the
//! client may do at each moment, with the help of `accounts` and `local_users`. `peers` has the
//! sockets between nodes, `dns` looks up the nodes to join, and `route` the address of this one.
//! `probe` looks for the servers of a backup.

pub(super) mod access;
pub(super) mod accounts;
pub(super) mod connection;
pub(super) mod dns;
pub(super) mod listener;
pub(super) mod local_users;
mod login;
mod owner;
pub(super) mod peers;
pub(super) mod pool;
pub(super) mod probe;
mod received;
pub(super) mod route;
mod socket;
mod tls;
mod user_ids;
