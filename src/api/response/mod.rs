//! What the responses of several routes share.
//!
//! Lists have `paging` and a choice of `fields`. A `search` spreads long work over several turns of
//! the event loop, and a `stream` a large body. `etag` handles conditional requests, for lists with
//! a `fingerprint`. `pretty` indents the JSON, and `group` names the runs that were started.

pub(super) mod etag;
pub(super) mod fields;
pub(super) mod fingerprint;
pub(super) mod group;
pub(super) mod incremental;
pub(super) mod paging;
pub(super) mod pretty;
pub(super) mod stream;
