//! Who may do what. The rules are in `docs/security.md`. Follow a request in this order:
//!
//! 1. The agent identifies the client (`net/access.rs`): by a token (`token_check`, with the file
//!    in `tokens`, and `rate_limit`), by its Unix user, or as a proxy names it (`sign_on`).
//! 2. That gives a `caller` with grants. Each is a `role`, which says what it may do, and a
//!    `scope`, which says with which jobs. [`caller_for`](crate::caller_for) activates one grant.
//! 3. [`authorize::admit`] decides, with `host_header` and `cross_site`. Start reading there.
//! 4. The handler finds jobs through `scoped_view`; `change` checks what it may do to them.
//!    `forward` passes the caller on if the leader must handle the request.
//! 5. [`authorize::revocation`] ends a request that loses its grant. `refusal` logs each refusal.

pub(super) mod authorize;
pub(super) mod caller;
pub(super) mod cross_site;
pub(super) mod forward;
pub(super) mod host_header;
mod rate_limit;
pub(super) mod refusal;
pub(super) mod role;
pub(super) mod scope;
mod scoped_view;
pub(super) mod selection;
pub(super) mod sign_on;
pub(super) mod token_check;
pub(super) mod tokens;
pub(super) mod urls;
pub(super) mod whoami;
