//! The forms in which a job is read and written.
//!
//! A job arrives in a [`request`] or a [`file`](mod@file), and is stored in its [`canonical`] form.
//! [`render`] writes it for responses, and [`backup`] for a backup. `schema` describes the JSON
//! forms, and `times` reads local times.

pub mod backup;
pub mod canonical;
mod codec;
pub mod file;
pub mod render;
pub mod request;
pub(super) mod schema;
pub mod shown;
mod times;
