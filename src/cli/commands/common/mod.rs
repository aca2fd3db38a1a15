//! What the commands of several subjects share: the selection of jobs, and the words for what the
//! agent reports.

pub(super) mod groups;
pub(crate) mod incidents;
pub(super) mod selection;
pub(super) mod states;
