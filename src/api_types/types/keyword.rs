//! Enums in responses.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use bellwether_job::fields::value::Word;
use bellwether_json::object::JsonSchema;
use bellwether_json::string::JsonStr;

/// A value of the enum `T`, or one that only another version knows.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Keyword<T> {
    /// A value that this version knows.
    Known(T),
    /// Any other string; empty if the key is missing.
    Unknown(JsonStr<'static>),
}

/// Defines an enum from rows of `variant = string in JSON,`.
macro_rules! keywords {
    ($(#[doc = $about:literal])+ pub enum $name:ident {$(
        #[doc = $help:literal] $variant:ident = $word:literal,
    )+}) => {
        $(#[doc = $about])+
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub enum $name {
            $(#[doc = $help] $variant,)+
        }

        impl bellwether_job::fields::value::Word for $name {
            const WORDS: &'static [(Self, &'static str)] = &[$((Self::$variant, $word)),+];
        }

        impl bellwether_json::object::JsonSchema for $name {
            fn schema() -> serde_json::Value {
                serde_json::json!({ "type": "string" })
            }
        }
    };
}
pub(super) use keywords;

impl<T: Word> Keyword<T> {
    /// The value that `word` stands for.
    pub fn of_word(word: JsonStr<'static>) -> Self {
        T::from_word(word.raw()).map_or(Self::Unknown(word), Self::Known)
    }

    /// The value, if this version knows it.
    pub fn known(&self) -> Option<T> {
        match self {
            Self::Known(value) => Some(*value),
            Self::Unknown(_) => None,
        }
    }

    /// Whether this is `value`.
    pub fn is(&self, value: T) -> bool {
        self.known() == Some(value)
    }
}

impl<T: Word> From<T> for Keyword<T> {
    fn from(value: T) -> Self {
        Self::Known(value)
    }
}

impl<T> Default for Keyword<T> {
    fn default() -> Self {
        Self::Unknown(JsonStr::default())
    }
}

impl<T: Word> fmt::Display for Keyword<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Known(value) => f.pad(value.as_str()),
            Self::Unknown(word) => word.fmt(f),
        }
    }
}

impl<T: Word> Serialize for Keyword<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Known(value) => serializer.serialize_str(value.as_str()),
            Self::Unknown(word) => word.serialize(serializer),
        }
    }
}

impl<'de, T: Word> Deserialize<'de> for Keyword<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        JsonStr::deserialize(deserializer).map(Self::of_word)
    }
}

impl<T: JsonSchema> JsonSchema for Keyword<T> {
    fn schema() -> Value {
        T::schema()
    }
}
