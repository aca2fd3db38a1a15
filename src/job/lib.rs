//! The definition of a job: this crate reads it from a request, checks it, stores it as canonical
//! bytes, and renders it as JSON.
//!
//! This crate keeps no jobs, reads no clock and does not decide when or where a job runs. The
//! `api` crate passes in request bodies and the [`Context`]; the `store` of `scheduler` keeps the
//! bytes that [`Spec::to_bytes`] returns. The JSON keys and their special cases follow Dkron's REST
//! API, 0.7.2 and v4.
//!
//! [`SpecReader`] reads single fields of these bytes.
//!
//! [`spec`] has the table of fields, [`fields`] their types, [`format`](mod@format) the forms of a
//! whole job, and `dkron` the spellings of Dkron's clients. [`node_files`] has the rules for the
//! jobs that a file on a node defines.
#![forbid(unsafe_code)]

pub mod callback;
mod dkron;
mod error;
mod feature;
pub mod fields;
pub mod format;
pub mod guard;
mod hosts;
mod lock;
mod mask;
mod new;
pub mod node_files;
pub mod rolling;
pub mod script;
pub mod shell_words;
pub mod spec;
mod spread;
pub mod traps;
mod valid;
pub mod warnings;

#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use dkron::spelling::Mode;
pub use error::DefinitionError;
pub use feature::Feature;
pub use fields::lock::LockScope;
pub use fields::notify::{NotificationKind, NotificationRule};
pub use fields::part_names::shown_part;
pub use fields::policy::{Catchup, Concurrency, ParentOn, RunOn};
pub use fields::process::{Executor, Shell};
pub use fields::processors::Processors;
pub use format::backup::{Kept, render_kept};
pub use format::render::{
    Counts, JobSilence, NamedKeys, RunTotals, Status, UndeliveredNotification, differences, render,
};
pub use format::request::{Context, Draft, known_keys};
pub use format::schema::{definition_schema, job_schema};
pub use hosts::{HostChoice, HostLookup, Hosts};
pub use lock::Lock;
pub use mask::MaskRules;
pub use mask::command::masked as masked_command;
pub use mask::masked_url;
pub use mask::response::response_mask;
pub use new::script;
pub use spec::reader::{FromStored, SpecReader, StoredValue};
pub use spec::{ALL_FIELDS, JobField, Spec};
pub use spread::Spread;
pub use valid::{RunOnOrigin, ValidJob};
