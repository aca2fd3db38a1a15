//! The responses to requests that were not carried out.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use bellwether_json::object::{JsonSchema, is_default, json_struct};

use super::JsonStr;

json_struct! {
    /// An error of the API in JSON.
    pub struct ErrorBody {
        /// What is wrong, for people.
        pub error: JsonStr<'static>,
        /// What is wrong, for programs.
        pub code: JsonStr<'static>,
        /// The message without the location and the remedy, if it has any.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub detail: Option<JsonStr<'static>>,
        /// The name of the job that the error is about.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub job: Option<JsonStr<'static>>,
        /// The invalid key of the job, such as `schedule` or `env.PATH`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub field: Option<JsonStr<'static>>,
        /// The line in the job file or the backup, from 1.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub line: Option<usize>,
        /// The position in the value of `field` or `parameter`, in bytes from 1.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub column: Option<u32>,
        /// The invalid query parameter.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub parameter: Option<JsonStr<'static>>,
        /// The query parameter that overrides this error, such as `force` or `delete-up-to=3`.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub remedy: Option<JsonStr<'static>>,
        /// An object like this one for each of the first 100 jobs that a restore refuses.
        #[serde(skip_serializing_if = "is_default")]
        pub errors: NestedErrors,
    }

    /// The response to OPTIONS.
    pub struct AllowedMethods<'a> {
        /// The methods that the path takes.
        pub allow: Vec<JsonStr<'a>>,
    }
}

/// The errors within an error. Their schema is not spelt out, because it would be endless.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NestedErrors(pub Vec<ErrorBody>);

impl JsonSchema for NestedErrors {
    fn schema() -> Value {
        json!({ "type": "array", "items": { "type": "object" } })
    }
}
