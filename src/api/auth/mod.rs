//! Who may do what. `tokens` identifies clients over TCP, and `sign_on` the people behind a proxy.
//! A `caller` has a `role`, which says what it may do, and a `scope`, which says with which jobs.
//! `authorize` checks these and the origin of each request, and `whoami` shows them.
//! `refusal` says what the audit log gets of a refusal.

pub(super) mod authorize;
pub(super) mod caller;
pub(super) mod refusal;
pub(super) mod role;
pub(super) mod scope;
pub(super) mod sign_on;
pub(super) mod tokens;
pub(super) mod whoami;
