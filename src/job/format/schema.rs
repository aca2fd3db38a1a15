//! The keys of jobs, and their JSON Schemas for the description of the API.

use serde_json::{Map, Value, json};

use bellwether_json::object::{KeyRow, described, object_schema};
use bellwether_json::string::JsonStr;

use super::render::{NamedKeys, RunTotals};
use crate::fields::config::REQUEST_HELP;
use crate::fields::part_names::CONFIG;
use crate::spec::{ALL_FIELDS, JobField};

/// The keys of a job object that requests can't set. They are ignored, so that a client can send
/// back a job object that it received.
pub(super) fn read_only_keys() -> impl Iterator<Item = &'static str> + Clone {
    ["id", "stage"].into_iter().chain(RunTotals::keys())
}

/// The schema of the definition in a request. Values in other forms are accepted, too, such as a
/// number in a string.
pub fn definition_schema() -> Value {
    let property = |field: &JobField| {
        let mut schema = described((field.json_schema)(), &field.manual());
        if let Ok(example) = serde_json::from_str::<Value>(field.example) {
            schema["examples"] = json!([example]);
        }
        if field.key == CONFIG {
            for (key, help) in REQUEST_HELP {
                schema["properties"][key] = described(schema["additionalProperties"].clone(), help);
            }
        }
        (field.key.to_owned(), schema)
    };
    let properties: Map<String, Value> = ALL_FIELDS.iter().map(property).collect();
    json!({
        "type": "object",
        "properties": properties,
    })
}

/// The schema of the job object in a response.
pub fn job_schema() -> Value {
    let fields = ALL_FIELDS.iter().map(|field| KeyRow {
        key: field.key,
        // A definition of a newer version is shown with its name only.
        is_optional: field.key != "name",
        schema: described(shown_schema(&(field.json_schema)()), field.meaning.trim()),
    });
    let string = KeyRow::of::<JsonStr<'_>>;
    let more = [
        string("zone", "The time zone, if timezone leaves it to the agent.", true),
        string("error", "Why the rest of the definition is missing.", true),
    ];
    let id = [string("id", "The name of the job.", false)];
    let set = NamedKeys::rows().into_iter().chain(RunTotals::rows());
    object_schema(id.into_iter().chain(fields).chain(more).chain(set).collect())
}

/// The schema of a value in a job object. The object has the value as the client sent it, so only
/// the type is certain.
fn shown_schema(given: &Value) -> Value {
    let mut shown = json!({ "type": given["type"] });
    if let Some(kind) = given["additionalProperties"].get("type") {
        shown["additionalProperties"] = json!({ "type": kind });
    }
    // Generators of clients reject an array without this.
    if given.get("items").is_some() {
        shown["items"] = json!({});
    }
    shown
}
