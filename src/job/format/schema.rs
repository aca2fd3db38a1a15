//! The keys of jobs, and their JSON Schemas for the description of the API.

use serde_json::{Map, Value, json};

use super::render::{Counts, RunTotals};
use crate::job::spec::{FIELDS, JobField};
use crate::json::object::{JsonObject, KeyRow, Maybe, described, object_schema};

/// The keys of a job object that requests can't set. They are ignored, so that a client can send
/// back a job object that it received.
pub(super) fn read_only_keys() -> impl Iterator<Item = &'static str> + Clone {
    ["id"].into_iter().chain(Counts::KEYS.iter().chain(RunTotals::KEYS).copied())
}

/// The schema of the definition in a request. Values in other forms are accepted, too, such as a
/// number in a string.
pub fn definition_schema() -> Value {
    let property = |field: &JobField| {
        let mut schema = described((field.json_schema)(), &field.manual());
        if let Ok(example) = serde_json::from_str::<Value>(field.example) {
            schema["examples"] = json!([example]);
        }
        (field.key.to_owned(), schema)
    };
    let properties: Map<String, Value> = FIELDS.iter().map(property).collect();
    json!({
        "type": "object",
        "properties": properties,
    })
}

/// The schema of the job object in a response.
pub fn job_schema() -> Value {
    let fields = FIELDS.iter().map(|field| KeyRow {
        key: field.key,
        // A definition of a newer version is shown with its name only.
        is_optional: field.key != "name",
        schema: described(shown_schema(&(field.json_schema)()), field.meaning.trim()),
    });
    let more = [
        KeyRow::of::<Maybe<String>>("zone", "The time zone, if timezone leaves it to the agent."),
        KeyRow::of::<Maybe<String>>("schedule_text", "The schedule in words, if fields names it."),
        KeyRow::of::<Maybe<String>>("file", "The job as a job file, if fields names it."),
        KeyRow::of::<Maybe<u64>>("open_runs", "The number of open runs, if fields names it."),
        KeyRow::of::<Maybe<String>>("error", "Why the rest of the definition is missing."),
    ];
    let id = [KeyRow::of::<String>("id", "The name of the job.")];
    let set = Counts::rows().into_iter().chain(RunTotals::rows());
    object_schema(id.into_iter().chain(fields).chain(more).chain(set).collect())
}

/// The schema of a value in a job object. The object has the value as the client sent it, so only
/// the type is certain.
fn shown_schema(given: &Value) -> Value {
    let mut shown = json!({ "type": given["type"] });
    if let Some(kind) = given["additionalProperties"].get("type") {
        shown["additionalProperties"] = json!({ "type": kind });
    }
    shown
}
