//! The types of the fields in the table of [`super::spec`].
//!
//! [`value`] says what each type must do, and has the simple ones. The other files have the types
//! of one field or of a few related ones.

pub(super) mod config;
mod events;
pub mod exit_codes;
pub mod expression;
pub mod http;
pub mod limits;
pub mod lock;
pub mod mailbox;
pub mod notify;
pub mod params;
pub(super) mod part_names;
pub mod policy;
pub mod process;
pub mod processors;
pub mod recipient;
pub mod request;
pub mod response;
pub mod secrets;
mod unicode;
mod unit;
pub mod url;
pub mod value;
