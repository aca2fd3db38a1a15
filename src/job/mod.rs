//! The definition of a job: this module reads it from a request, checks it, stores it as canonical
//! bytes, and renders it as JSON.
//!
//! This module keeps no jobs, reads no clock and does not decide when or where a job runs. The
//! `api` module passes in request bodies and the [`Context`]; the `store` module keeps the bytes
//! that [`Spec::to_bytes`] returns. The JSON keys and their special cases follow Dkron's REST API,
//! 0.7.2 and v4.
#![forbid(unsafe_code)]

pub mod canonical;
mod dkron;
mod error;
pub mod file;
pub mod http;
pub mod json;
pub mod kept;
mod mask;
pub mod notify;
pub mod object;
pub mod policy;
pub mod process;
pub mod processors;
pub mod recipient;
pub mod request;
mod schema;
pub mod sent;
pub mod show;
pub mod spec;
mod spelling;
mod valid;
pub mod value;
pub mod warnings;
pub mod words;
pub mod write;

#[cfg(test)]
pub(crate) mod testing;

pub use error::DefinitionError;
pub use kept::{Kept, render_kept};
pub use notify::{NoticeKind, NoticeRule};
pub use policy::{Catchup, Concurrency, RunOn};
pub use process::{Executor, Shell};
pub use processors::Processors;
pub use request::{Context, Draft, known_keys};
pub use schema::{definition_schema, job_schema};
pub use show::{Counts, Pretty, RunTotals, Status, UndeliveredNotice, differences, pretty, render};
pub use spec::{FIELDS, JobField, Spec};
pub use spelling::Mode;
pub use valid::ValidJob;
