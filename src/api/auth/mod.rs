//! Who may do what: `tokens` identifies clients over TCP, and `authorize` checks the role and the
//! origin of each request.

pub(super) mod authorize;
pub(super) mod tokens;
