//! The types of the fields of [`Settings`](super::Settings).

use std::path::PathBuf;
use std::time::Duration;

use log::Level;

use super::parse;
use super::types::{Fallback, Setting, ValueKind};
use crate::job::RunOn;

/// The value of the field of `setting`. `given` is its text, which must be valid.
pub(super) fn read<T: Field>(setting: &Setting, given: Option<&str>) -> T {
    let value = match (given, setting.fallback) {
        (Some(text), _) | (None, Fallback::Text(text)) => T::parse(&setting.kind, text),
        (None, Fallback::Nothing | Fallback::Words(_)) => T::absent(),
    };
    value.unwrap_or_else(|| unreachable!("the field of {} does not fit its row", setting.name))
}

pub(super) trait Field: Sized {
    /// `None` if a setting of this kind has another type.
    fn parse(kind: &ValueKind, text: &str) -> Option<Self>;

    /// What the field is if the setting has neither a value nor a default.
    fn absent() -> Option<Self> {
        None
    }
}

impl<T: Field> Field for Option<T> {
    fn parse(kind: &ValueKind, text: &str) -> Option<Self> {
        T::parse(kind, text).map(Some)
    }

    fn absent() -> Option<Self> {
        Some(None)
    }
}

impl Field for bool {
    fn parse(_: &ValueKind, text: &str) -> Option<Self> {
        parse::flag(text).ok()
    }
}

impl Field for u64 {
    fn parse(kind: &ValueKind, text: &str) -> Option<Self> {
        match kind {
            ValueKind::Count(range) => parse::count(text, range).ok(),
            ValueKind::Size(range) => parse::size(text, range).ok(),
            _ => None,
        }
    }
}

impl Field for usize {
    fn parse(kind: &ValueKind, text: &str) -> Option<Self> {
        u64::parse(kind, text)?.try_into().ok()
    }
}

impl Field for Duration {
    fn parse(kind: &ValueKind, text: &str) -> Option<Self> {
        match kind {
            ValueKind::Duration(range) => parse::time(text, range).ok(),
            _ => None,
        }
    }
}

impl Field for String {
    fn parse(kind: &ValueKind, text: &str) -> Option<Self> {
        match kind {
            ValueKind::Word(words, synonyms) => parse::word(text, words, synonyms).ok(),
            _ => Some(text.to_owned()),
        }
    }
}

impl Field for PathBuf {
    fn parse(_: &ValueKind, text: &str) -> Option<Self> {
        Some(text.into())
    }
}

impl Field for Level {
    fn parse(kind: &ValueKind, text: &str) -> Option<Self> {
        <String as Field>::parse(kind, text)?.parse().ok()
    }
}

impl Field for RunOn {
    fn parse(kind: &ValueKind, text: &str) -> Option<Self> {
        match <String as Field>::parse(kind, text)?.as_str() {
            "any" => Some(Self::Any),
            "all" => Some(Self::All),
            _ => None,
        }
    }
}
