//! From a request to its handler.
//!
//! `table` has a row for each route, of the types in `route`, and `params` lists the parameters. A
//! handler gets the request as a `call`. `flags` removes the flags that are off, `selectors` reads
//! which jobs are meant, `ignored` names what no route reads, `idempotency` recognises repeated
//! changes, and `openapi` describes the API from these tables.

pub(super) mod call;
pub(super) mod flags;
pub(super) mod idempotency;
pub(super) mod ignored;
mod openapi;
pub(super) mod params;
pub(super) mod route;
pub(super) mod selectors;
pub(super) mod source;
pub(super) mod table;
