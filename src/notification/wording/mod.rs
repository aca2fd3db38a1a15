//! What a notification says, and its form as a mail, as JSON or by a template.

mod cluster;
pub(crate) mod context;
pub(crate) mod escaping;
pub(crate) mod facts;
mod incidents;
pub(crate) mod mail;
pub(crate) mod message;
pub(crate) mod output;
pub(crate) mod payload;
pub(crate) mod readable;
mod steps;
pub(crate) mod template;
