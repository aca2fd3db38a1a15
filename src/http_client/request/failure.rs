//! Why a request has failed, with the exit code that curl has for it.

use std::{fmt, io};

use bellwether_job::fields::response::error_start;

/// An exit code, see EXIT CODES in curl(1).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Code {
    NotHttp = 1,
    BadUrl = 3,
    NotBuiltIn = 4,
    UnknownHost = 6,
    NoConnection = 7,
    BadResponse = 8,
    CutBody = 18,
    NoResources = 27,
    TimedOut = 28,
    Handshake = 35,
    BadArgument = 43,
    TooManyRedirects = 47,
    EmptyResponse = 52,
    NotSent = 55,
    NotReceived = 56,
    OwnCertificate = 58,
    ServerCertificate = 60,
    BadEncoding = 61,
    TrustStore = 77,
    /// That of a shell that does not find a program.
    NotStarted = 127,
}

impl Code {
    /// Whether curl may get a connection where the built-in client has failed like this.
    pub(super) fn may_work_with_curl(self) -> bool {
        !matches!(self, Self::UnknownHost | Self::NoConnection | Self::TimedOut)
    }
}

#[derive(Debug)]
pub(super) struct RequestFailure {
    pub(super) code: Code,
    message: String,
}

impl RequestFailure {
    pub(super) fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }
}

/// The line in which the leader looks for the reason.
impl fmt::Display for RequestFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}{}", error_start(self.code as i32), self.message)
    }
}

/// The text of `error` without its number.
pub(super) fn text_of(error: &io::Error) -> String {
    error.to_string().split(" (os error").next().unwrap_or_default().to_owned()
}
