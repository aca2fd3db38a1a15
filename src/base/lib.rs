//! The vocabulary of all other crates. It uses only the standard library, and no clock, file,
//! socket, thread or random source. The launcher may run it as root, so it knows no job.
#![forbid(unsafe_code)]

pub mod buffer;
pub mod codec;
pub mod english;
pub mod exec;
pub mod fault;
pub mod ident;
pub mod key_value;
pub mod mask;
pub mod rng;
#[cfg(any(test, feature = "testing"))]
pub mod seeds;
pub mod sort;
pub mod text;
pub mod time;
pub mod timer;
