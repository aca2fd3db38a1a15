//! The HTTP/1.1 client that the commands and the requests of jobs share. It blocks, and sends one
//! request on each connection.

pub(crate) mod body;
pub(crate) mod head;
pub(crate) mod tcp;
pub(crate) mod trust;
