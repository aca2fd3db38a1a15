//! The type of the strings in responses.

use std::borrow::Cow;
use std::fmt;

use serde::{Deserialize, Serialize};

use bellwether_base::text::escape_control;

/// A string in a response, which the server may borrow and a client must not trust.
///
/// `Display` and `to_string` escape control characters, so the obvious way to print it is safe for
/// a terminal. Only JSON and [`raw`](Self::raw) have the string as it is.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct JsonStr<'a>(Cow<'a, str>);

impl JsonStr<'_> {
    /// The string with its control characters. Do not print it.
    pub fn raw(&self) -> &str {
        &self.0
    }

    /// Whether the string is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Converts each of `strings`.
    pub fn all<S: Into<Self>>(strings: impl IntoIterator<Item = S>) -> Vec<Self> {
        strings.into_iter().map(Into::into).collect()
    }
}

impl<'a, S: Into<Cow<'a, str>>> From<S> for JsonStr<'a> {
    fn from(string: S) -> Self {
        Self(string.into())
    }
}

impl PartialEq<&str> for JsonStr<'_> {
    fn eq(&self, other: &&str) -> bool {
        self.0 == *other
    }
}

impl fmt::Display for JsonStr<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&escape_control(&self.0))
    }
}
