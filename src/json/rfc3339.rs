//! Times in JSON, for `#[serde(with = "rfc3339")]`. The types of times don't implement serde's
//! traits, because the launcher uses them and must not depend on serde.

use bellwether_base::time::{Second, Wall};
use bellwether_cron::civil;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A time, or an optional one.
pub trait Time: Copy {
    /// The same value as a type that serde knows.
    type Json: Serialize + for<'de> Deserialize<'de>;

    /// Converts the value for writing.
    fn to_json(self) -> Self::Json;

    /// Converts a value that was read.
    fn from_json(json: Self::Json) -> Self;
}

/// Writes a field.
///
/// # Errors
/// Those of the serializer.
pub fn serialize<T: Time, S: Serializer>(time: &T, serializer: S) -> Result<S::Ok, S::Error> {
    time.to_json().serialize(serializer)
}

/// Reads a field.
///
/// # Errors
/// If the value is not a time in RFC 3339 format.
pub fn deserialize<'de, T: Time, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    T::Json::deserialize(deserializer).map(T::from_json)
}

/// A time that is a string in JSON.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Rfc3339(pub Wall);

impl Serialize for Rfc3339 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut buffer = [0; civil::UTC_MAX_BYTES];
        let ascii = civil::utc_in(self.0, &mut buffer);
        serializer.serialize_str(std::str::from_utf8(ascii).unwrap_or_default())
    }
}

impl<'de> Deserialize<'de> for Rfc3339 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        match civil::parse_rfc3339(&String::deserialize(deserializer)?) {
            Some(at) => Ok(Self(at)),
            None => Err(D::Error::custom("a time is not in RFC 3339 format")),
        }
    }
}

impl Time for Wall {
    type Json = Rfc3339;

    fn to_json(self) -> Rfc3339 {
        Rfc3339(self)
    }

    fn from_json(json: Rfc3339) -> Self {
        json.0
    }
}

impl Time for Second {
    type Json = Rfc3339;

    fn to_json(self) -> Rfc3339 {
        Rfc3339(self.wall())
    }

    fn from_json(json: Rfc3339) -> Self {
        json.0.second()
    }
}

impl<T: Time> Time for Option<T> {
    type Json = Option<T::Json>;

    fn to_json(self) -> Self::Json {
        self.map(T::to_json)
    }

    fn from_json(json: Self::Json) -> Self {
        json.map(T::from_json)
    }
}
