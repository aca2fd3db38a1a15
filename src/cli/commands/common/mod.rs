//! What the commands of several subjects share: the selection of jobs, requests for changes, and
//! the words for what the agent reports. Nothing here uses a command.

pub(super) mod changes;
pub(super) mod conditions;
pub(super) mod groups;
pub(super) mod incidents;
pub(super) mod receivers;
pub(super) mod selection;
pub(super) mod states;
pub(super) mod times;
