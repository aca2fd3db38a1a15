//! The JSON objects of responses. Each is written from a table of its keys, which also gives the
//! schema in the description of the API.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::write::{Object, push_number, push_text, push_texts, push_time};
use crate::time::Wall;

/// A type of values in the JSON objects of responses.
pub trait JsonValue {
    /// Whether an object may lack the key of such a value.
    const IS_OPTIONAL: bool = false;

    /// Appends the value as JSON.
    fn put(&self, out: &mut Vec<u8>);

    /// Whether the object lacks the key of this value.
    fn is_left_out(&self) -> bool {
        false
    }

    /// The JSON Schema of all values of the type.
    fn schema() -> Value;

    /// The value as JSON.
    fn to_json(&self) -> Vec<u8> {
        let mut out = Vec::new();
        self.put(&mut out);
        out
    }
}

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
    pub fn of<T: JsonValue>(key: &'static str, help: &str) -> Self {
        let schema = described(T::schema(), help.trim());
        Self { key, is_optional: T::IS_OPTIONAL, schema }
    }
}

/// Adds a description to a schema.
pub fn described(mut schema: Value, help: &str) -> Value {
    schema["description"] = help.replace('`', "").into();
    schema
}

/// A JSON object that is written from a table of its keys, see [`json_object`].
pub trait JsonObject {
    /// The keys, in the order in which they are written.
    const KEYS: &'static [&'static str];

    /// Writes the keys and their values.
    fn put_keys(&self, object: &mut Object<'_>);

    /// The table.
    fn rows() -> Vec<KeyRow>;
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

/// Makes a type a [`JsonObject`]. The first name stands for the value of the type in the table. A
/// row of the table is:
///
/// `/// What the key means.`
/// `key: type of the value = value;`
macro_rules! json_object {
    ($object:ident: $type:ty; $(
        $(#[doc = $help:literal])+
        $key:ident: $value_type:ty = $value:expr;
    )+) => {
        impl $crate::json::object::JsonObject for $type {
            const KEYS: &'static [&'static str] = &[$(stringify!($key)),+];

            fn put_keys(&self, out: &mut $crate::json::write::Object<'_>) {
                let $object = self;
                $({
                    let value: $value_type = $value;
                    if !$crate::json::object::JsonValue::is_left_out(&value) {
                        $crate::json::object::JsonValue::put(&value, out.key(stringify!($key)));
                    }
                })+
            }

            fn rows() -> Vec<$crate::json::object::KeyRow> {
                vec![$(
                    $crate::json::object::KeyRow::of::<$value_type>(
                        stringify!($key),
                        concat!($($help),+),
                    )
                ),+]
            }
        }

        impl $crate::json::object::JsonValue for $type {
            fn put(&self, out: &mut Vec<u8>) {
                let mut object = $crate::json::write::Object::begin(out);
                $crate::json::object::JsonObject::put_keys(self, &mut object);
                object.end();
            }

            fn schema() -> serde_json::Value {
                $crate::json::object::object_schema(
                    <Self as $crate::json::object::JsonObject>::rows(),
                )
            }
        }
    };
}
pub(crate) use json_object;

/// A value whose key is left out if there is none.
pub struct Maybe<T>(pub Option<T>);

impl<T: JsonValue> JsonValue for Maybe<T> {
    const IS_OPTIONAL: bool = true;

    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
    }

    fn is_left_out(&self) -> bool {
        self.0.is_none()
    }

    fn schema() -> Value {
        T::schema()
    }
}

impl<T: JsonValue> JsonValue for Option<T> {
    fn put(&self, out: &mut Vec<u8>) {
        match self {
            Some(value) => value.put(out),
            None => out.extend_from_slice(b"null"),
        }
    }

    fn schema() -> Value {
        let mut schema = T::schema();
        let kind = schema["type"].take();
        schema["type"] = json!([kind, "null"]);
        schema
    }
}

impl<T: JsonValue + ?Sized> JsonValue for &T {
    fn put(&self, out: &mut Vec<u8>) {
        T::put(self, out);
    }

    fn schema() -> Value {
        T::schema()
    }
}

impl<T: JsonValue> JsonValue for Vec<T> {
    fn put(&self, out: &mut Vec<u8>) {
        out.push(b'[');
        for (at, value) in self.iter().enumerate() {
            out.extend((at > 0).then_some(b','));
            value.put(out);
        }
        out.push(b']');
    }

    fn schema() -> Value {
        json!({ "type": "array", "items": T::schema() })
    }
}

/// Implements [`JsonValue`] for simple types: the schema, and how a value is appended.
macro_rules! json_values {
    ($($($type:ty)|+ = $schema:tt, |$value:ident, $out:ident| $put:expr;)+) => {
        $($(impl JsonValue for $type {
            fn put(&self, $out: &mut Vec<u8>) {
                let $value = self;
                $put;
            }

            fn schema() -> Value {
                json!($schema)
            }
        })+)+
    };
}

json_values! {
    str | String | Cow<'_, str> = { "type": "string" }, |text, out| push_text(out, text);
    bool = { "type": "boolean" },
        |flag, out| out.extend_from_slice(if *flag { b"true" } else { b"false" });
    u8 | u16 | u32 | u64 | usize = { "type": "integer", "minimum": 0 },
        |number, out| push_number(out, *number);
    i32 = { "type": "integer" }, |number, out| push_number(out, *number);
    Wall = { "type": "string", "format": "date-time" }, |at, out| push_time(out, *at);
    Value = {}, |json, out| out.extend_from_slice(json.to_string().as_bytes());
    BTreeMap<String, String> = { "type": "object", "additionalProperties": { "type": "string" } },
        |texts, out| push_texts(out, texts);
}
