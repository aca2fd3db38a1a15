//! The structs of responses. [`json_struct`] derives their JSON with serde, and their schema in the
//! description of the API from the same fields and doc comments.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::{Map, Value, json};

use bellwether_base::time::{Second, Wall};

use super::string::JsonStr;

/// Defines structs that implement `Serialize`, `Deserialize`, `Default` and [`JsonSchema`].
///
/// A missing key is read as the default of its field, and an unknown key is ignored. The doc
/// comment of a field is its description in the schema. After it, a field may have
/// `#[serde(rename = …)]` and `#[serde(skip_serializing_if = …)]`, which makes its key optional.
/// A time has `#[serde(with = "rfc3339")]` last.
/// The first field may have `#[serde(flatten)]` before its doc comment.
#[macro_export]
macro_rules! json_struct {
    ($(
        $(#[$attribute:meta])+
        pub struct $name:ident $(<$life:lifetime>)? {
            $(#[serde(flatten)] #[doc = $base_help:literal] pub $base:ident: $base_type:ty,)?
            $(
                $(#[doc = $help:literal])+
                $(#[serde(rename = $key:literal)])?
                $(#[serde(skip_serializing_if = $skip:literal)])?
                $(#[serde(with = $with:literal)])?
                pub $field:ident: $type:ty,
            )+
        }
    )+) => {$(
        $(#[$attribute])+
        #[derive(Clone, PartialEq, Eq, Debug, Default, serde::Serialize, serde::Deserialize)]
        #[serde(default)]
        pub struct $name $(<$life>)? {
            $(#[serde(flatten)] #[doc = $base_help] pub $base: $base_type,)?
            $(
                $(#[doc = $help])+
                $(#[serde(rename = $key)])?
                $(#[serde(skip_serializing_if = $skip)])?
                $(#[serde(with = $with)])?
                pub $field: $type,
            )+
        }

        impl $(<$life>)? $name $(<$life>)? {
            /// The keys, in the order in which they are written.
            pub fn keys() -> impl Iterator<Item = &'static str> + Clone + use<> {
                const KEYS: &[&str] = &[$([$($key,)? stringify!($field)][0]),+];
                std::iter::empty()$(.chain(<$base_type>::keys()))?.chain(KEYS.iter().copied())
            }

            /// The keys with their schemas.
            pub fn rows() -> Vec<$crate::object::KeyRow> {
                let own = [$($crate::object::KeyRow::of::<$type>(
                    [$($key,)? stringify!($field)][0],
                    concat!($($help),+),
                    !concat!($($skip)?).is_empty(),
                )),+];
                std::iter::empty()$(.chain(<$base_type>::rows()))?.chain(own).collect()
            }
        }

        impl $(<$life>)? $crate::object::JsonSchema for $name $(<$life>)? {
            fn schema() -> serde_json::Value {
                $crate::object::object_schema(Self::rows())
            }
        }
    )+};
}
pub use json_struct;

/// A type that the fields of a [`json_struct`] may have. `String` is left out on purpose, so that
/// every string of a response is a [`JsonStr`].
pub trait JsonSchema {
    /// The JSON Schema of all values of the type.
    fn schema() -> Value;

    /// The schema under an optional key, which is left out in place of `None`.
    fn optional_schema() -> Value {
        Self::schema()
    }
}

/// Writes compact JSON.
pub trait ToJson: Serialize {
    /// Appends the value.
    fn write_json(&self, out: &mut Vec<u8>) {
        let written = serde_json::to_writer(out, self);
        assert!(written.is_ok(), "only a map whose keys are not strings has no JSON");
    }

    /// Returns the value.
    fn to_json(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.write_json(&mut out);
        out
    }

    /// Appends the keys of this object to the one at the end of `out`, and closes that. It must
    /// have at least one key and no closing brace.
    fn finish_object(&self, out: &mut Vec<u8>) {
        let start = out.len();
        self.write_json(out);
        if out[start..] == *b"{}" {
            out.remove(start);
        } else {
            out[start] = b',';
        }
    }
}

impl<T: Serialize + ?Sized> ToJson for T {}

/// One key of a JSON object, for the description of the API.
pub struct KeyRow {
    /// The key.
    pub key: &'static str,
    /// Whether objects may lack the key.
    pub is_optional: bool,
    /// The JSON Schema of the value, with a description.
    pub schema: Value,
}

impl KeyRow {
    /// The row of a key whose values have the type `T`.
    pub fn of<T: JsonSchema>(key: &'static str, help: &str, is_optional: bool) -> Self {
        let schema = if is_optional { T::optional_schema() } else { T::schema() };
        Self { key, is_optional, schema: described(schema, help.trim()) }
    }
}

/// Adds a description to a schema.
pub fn described(mut schema: Value, help: &str) -> Value {
    schema["description"] = help.replace('`', "").into();
    schema
}

/// The JSON Schema of an object with the keys in `rows`.
pub fn object_schema(rows: Vec<KeyRow>) -> Value {
    let required: Vec<&str> =
        rows.iter().filter(|row| !row.is_optional).map(|row| row.key).collect();
    let required = json!(required);
    let properties: Map<String, Value> =
        rows.into_iter().map(|row| (row.key.to_owned(), row.schema)).collect();
    json!({ "type": "object", "required": required, "properties": properties })
}

/// For `skip_serializing_if`: whether a value is 0, false or empty.
pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl<T: JsonSchema> JsonSchema for Option<T> {
    fn schema() -> Value {
        let mut schema = T::schema();
        let kind = schema["type"].take();
        schema["type"] = json!([kind, "null"]);
        schema
    }

    fn optional_schema() -> Value {
        T::schema()
    }
}

impl<T: JsonSchema> JsonSchema for Vec<T> {
    fn schema() -> Value {
        json!({ "type": "array", "items": T::schema() })
    }
}

/// Implements [`JsonSchema`] from rows of `types = schema;`.
macro_rules! schemas {
    ($($($type:ty)|+ = $schema:tt;)+) => {
        $($(impl JsonSchema for $type {
            fn schema() -> Value {
                json!($schema)
            }
        })+)+
    };
}

schemas! {
    JsonStr<'_> = { "type": "string" };
    bool = { "type": "boolean" };
    u8 | u16 | u32 | u64 | usize = { "type": "integer", "minimum": 0 };
    i32 = { "type": "integer" };
    Wall | Second = { "type": "string", "format": "date-time" };
    Value = {};
    BTreeMap<JsonStr<'_>, JsonStr<'_>> =
        { "type": "object", "additionalProperties": { "type": "string" } };
}
