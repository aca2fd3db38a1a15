//! The commands that give access to the agent's API as a whole: a raw request, the dashboard, and
//! the rights of the caller.

pub(crate) mod api;
pub(crate) mod ui;
pub(crate) mod whoami;
