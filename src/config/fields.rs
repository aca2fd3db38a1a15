//! Converts checked values to the types of the fields of [`Settings`].

use std::path::PathBuf;
use std::time::Duration;

use log::Level;

use super::value::{Value, Values};
use crate::job::RunOn;
use crate::settings::{Settings, Source};

impl Default for Settings {
    fn default() -> Self {
        Self::read(&Values::default())
    }
}

/// The type of a field.
trait FromValue: Sized {
    /// `None` if the value is of another kind.
    fn from_value(value: Value) -> Option<Self>;

    /// What the field is if the setting has neither a value nor a default.
    fn absent() -> Option<Self> {
        None
    }
}

impl<T: FromValue> Source<T> for Values {
    fn get(&self, name: &str) -> T {
        let field = self.value(name).map_or_else(T::absent, T::from_value);
        field.unwrap_or_else(|| unreachable!("the field of {name} does not fit its row"))
    }
}

impl<T: FromValue> FromValue for Option<T> {
    fn from_value(value: Value) -> Option<Self> {
        T::from_value(value).map(Some)
    }

    fn absent() -> Option<Self> {
        Some(None)
    }
}

/// Implements [`FromValue`] for types, each from one variant of [`Value`].
macro_rules! from_value {
    ($($type:ty: $variant:pat => $field:expr;)*) => {$(
        impl FromValue for $type {
            fn from_value(value: Value) -> Option<Self> {
                if let $variant = value { $field } else { None }
            }
        }
    )*};
}

from_value! {
    bool: Value::Flag(flag) => Some(flag);
    u64: Value::Count(count) => Some(count);
    usize: Value::Count(count) => count.try_into().ok();
    String: Value::Text(text) => Some(text);
    PathBuf: Value::Text(path) => Some(path.into());
    Duration: Value::Duration(duration) => duration;
    Level: Value::Text(level) => level.parse().ok();
    RunOn: Value::Text(word) => Some(if word == "any" { Self::Any } else { Self::All });
}
