//! How commands print: lists as a `table`, the states of runs in `color`, and the `report` about a
//! change of several jobs. `wrap` breaks long lines.

pub(super) mod color;
pub(super) mod report;
pub(super) mod table;
pub(super) mod wrap;
