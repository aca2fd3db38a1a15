//! The description of the API in OpenAPI 3.1. All of it comes from the tables that the code uses.

use serde_json::{Map, Value, json};

use bellwether_base::time::Wall;
use bellwether_job::{definition_schema, job_schema};
use bellwether_json::object::{JsonSchema, described};
use bellwether_scheduler::audit::LogEntry;

use super::params::{CONSISTENT, PRETTY, ParamKind, RouteParam};
use super::route::{BodyKind, ReplyBody, Route, Scoping};
use crate::types::{
    ErrorBody, Execution, GridKeys, GroupKeys, JobStateKeys, JsonStr, Member, Readiness,
    RecipientKeys, SchedulePreview, StageKeys,
};

const JSON: &str = "application/json";

/// The header fields of a request that changes or runs a job, with their help.
const CHANGE_FIELDS: [(&str, &str); 3] = [
    KEY_FIELD,
    ("If-Match", "Refuse the change unless the job has this ETag or version"),
    ("If-None-Match", "With *, refuse the change if the job exists"),
];
const KEY_FIELD: (&str, &str) = (
    "Idempotency-Key",
    "A request that is repeated with this key within an hour takes effect once",
);

/// The document that describes `routes`.
pub(crate) fn document(routes: &[Route]) -> Value {
    let mut paths = Map::new();
    for route in routes {
        let path = paths.entry(route.path).or_insert_with(|| json!({}));
        path[route.method.name().to_ascii_lowercase()] = operation(route);
    }
    json!({
        "openapi": "3.1.0",
        "info": { "title": "bellwether", "version": env!("CARGO_PKG_VERSION") },
        "paths": paths,
        // The empty one is for callers whom the agent knows without a token.
        "security": [{ "token": [] }, { "password": [] }, {}],
        "components": {
            "securitySchemes": security_schemes(),
            "schemas": {
                "Job": job_with_state_schema(),
                "JobDefinition": definition_schema(),
                "Execution": Execution::schema(),
                "AuditLogEntry": LogEntry::schema(),
                "Member": Member::schema(),
                "SchedulePreview": SchedulePreview::schema(),
                "Error": ErrorBody::schema(),
            },
        },
    })
}

fn job_with_state_schema() -> Value {
    let mut schema = job_schema();
    let added = [StageKeys::rows(), JobStateKeys::rows(), GroupKeys::rows(), RecipientKeys::rows()];
    for row in added.into_iter().flatten().chain(GridKeys::rows()) {
        schema["properties"][row.key] = row.schema;
    }
    // A repeated request gets only these if the job is gone, and clients fail without the others.
    schema["required"] = json!(["id", "name"]);
    schema
}

/// How a client sends its token, see [`auth`](crate::auth::tokens).
fn security_schemes() -> Value {
    let as_password = "The name of a token, and the token as the password.";
    json!({
        "token": { "type": "http", "scheme": "bearer" },
        "password": { "type": "http", "scheme": "basic", "description": as_password },
    })
}

fn operation(route: &Route) -> Value {
    let names = route.path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let in_path = names.map(|name| {
        json!({ "name": name, "in": "path", "required": true, "schema": { "type": "string" } })
    });
    let mut query = route.query.clone();
    query.push(PRETTY);
    if !route.changes && !route.on_worker {
        query.push(CONSISTENT);
    }
    let in_query = query.into_iter().map(parameter);
    let fields = match route.reply {
        ReplyBody::Job | ReplyBody::Run if route.changes => &CHANGE_FIELDS[..],
        _ if route.is_streamed => &[KEY_FIELD],
        _ => &[],
    };
    let in_header = fields.iter().map(|(name, help)| {
        json!({ "name": name, "in": "header", "description": help, "schema": { "type": "string" } })
    });
    let role = route.role.map_or("This needs no role.".to_owned(), |role| {
        let scope = match route.scoping {
            Scoping::Refused => " A caller that is limited to some jobs is refused.",
            Scoping::ByName => " A caller that is limited to some jobs must name one of them.",
            Scoping::Filtered | Scoping::Jobless => "",
        };
        format!("This needs the role {}.{scope}", role.name())
    });
    let mut operation = json!({
        "summary": route.summary,
        "description": role,
        "operationId": operation_id(route),
        "parameters": in_path.chain(in_query).chain(in_header).collect::<Vec<_>>(),
        "responses": responses(route),
    });
    if let Some(body) = request_body(route.body) {
        operation["requestBody"] = body;
    }
    if route.role.is_none() {
        operation["security"] = json!([]);
    }
    operation
}

/// The method and the words of the path, such as `post_jobs_job_run`.
fn operation_id(route: &Route) -> String {
    let words = route.path.split(['/', '{', '}', '.']).filter(|word| !["", "v1"].contains(word));
    let method = route.method.name().to_ascii_lowercase();
    [&*method].into_iter().chain(words).collect::<Vec<_>>().join("_")
}

fn parameter(param: RouteParam) -> Value {
    let mut parameter = json!({
        "name": param.key,
        "in": "query",
        "description": param.help,
        "schema": param.kind.schema(),
    });
    match param.kind {
        ParamKind::Flag | ParamKind::DkronFlag => {
            let is_ours = param.kind == ParamKind::Flag;
            let values = if is_ours { "off with false, 0, no or off" } else { "on with any value" };
            parameter["description"] = format!("{} ({values})", param.help).into();
            parameter["allowEmptyValue"] = true.into();
        }
        ParamKind::Texts => parameter["style"] = "deepObject".into(),
        // The words are separated by commas.
        ParamKind::Words(_) => parameter["explode"] = false.into(),
        ParamKind::Number
        | ParamKind::Text
        | ParamKind::Time
        | ParamKind::Word(_)
        | ParamKind::Names => {}
    }
    parameter
}

fn request_body(body: BodyKind) -> Option<Value> {
    let content = match body {
        BodyKind::None => return None,
        // With anyOf, a generated client would take a definition only in a wrapper.
        BodyKind::Job => {
            let help = "The job. In place of all these keys, the key file may have it as in a file \
                        of bellwether job export.";
            json!({ JSON: { "schema": described(reference("JobDefinition"), help) } })
        }
        BodyKind::JobKeys => json!({ JSON: { "schema": reference("JobDefinition") } }),
        BodyKind::Keys(keys) => {
            let property =
                |key: &RouteParam| (key.key.to_owned(), described(key.kind.schema(), key.help));
            let properties: Map<String, Value> = keys.iter().map(property).collect();
            json!({ JSON: { "schema": { "type": "object", "properties": properties } } })
        }
        // openapi-python-client writes broken code for a list beside another media type.
        BodyKind::Backup => {
            let help = "The jobs. The body may also be a backup as application/x-ndjson, or \
                        multipart/form-data with one file.";
            json!({ JSON: { "schema": described(list(reference("JobDefinition")), help) } })
        }
    };
    let is_required = !matches!(body, BodyKind::Keys(_));
    Some(json!({ "required": is_required, "content": content }))
}

fn responses(route: &Route) -> Value {
    let (description, schema) = success(route.reply);
    let media = json!({ "schema": schema });
    let content = match route.reply {
        ReplyBody::Output | ReplyBody::Metrics => json!({ "text/plain": media }),
        // Generated clients know no lines of JSON, but can take them as bytes.
        ReplyBody::Backup | ReplyBody::AuditLog => {
            json!({ "application/x-ndjson": media, "application/octet-stream": media })
        }
        _ => json!({ JSON: media }),
    };
    let success = json!({ "description": description, "content": content });
    let mut responses = json!({
        "default": {
            "description": "the request has failed",
            "content": { JSON: { "schema": reference("Error") } },
        },
    });
    let other_status = match route.reply {
        ReplyBody::Output => Some(206),
        ReplyBody::Leads => Some(404),
        ReplyBody::Run => Some(202),
        ReplyBody::Readiness => Some(503),
        _ => None,
    };
    for status in [Some(route.status), other_status].into_iter().flatten() {
        responses[status.to_string()] = success.clone();
    }
    responses
}

/// What the body of a successful response is, and its schema.
fn success(reply: ReplyBody) -> (&'static str, Value) {
    match reply {
        ReplyBody::Json(description, schema) => (description, schema()),
        ReplyBody::Job => ("the job", reference("Job")),
        ReplyBody::Jobs => ("the jobs", list(reference("Job"))),
        ReplyBody::Run => {
            let either = json!({ "oneOf": [reference("Job"), list(reference("Execution"))] });
            ("the job, or with wait its executions", either)
        }
        ReplyBody::Preview => {
            let either = json!({ "oneOf": [list(Wall::schema()), reference("SchedulePreview")] });
            ("the times, or with explain an object that has them", either)
        }
        ReplyBody::Execution => ("the execution", reference("Execution")),
        ReplyBody::Executions => ("the executions", list(reference("Execution"))),
        ReplyBody::Output => ("the output", JsonStr::schema()),
        ReplyBody::Member => ("the node", reference("Member")),
        ReplyBody::Members => ("the nodes", list(reference("Member"))),
        ReplyBody::Leads => ("whether this node is the leader, as a message", JsonStr::schema()),
        ReplyBody::Backup => ("a first line, each job, and a last line", bytes()),
        ReplyBody::AuditLog => ("an AuditLogEntry on each line", bytes()),
        ReplyBody::Readiness => ("whether the node is ready, and why not", Readiness::schema()),
        ReplyBody::Metrics => ("the metrics", JsonStr::schema()),
        ReplyBody::Document => ("this description", json!({ "type": "object" })),
    }
}

fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

fn bytes() -> Value {
    json!({ "type": "string", "format": "binary" })
}

fn list(item: Value) -> Value {
    json!({ "type": "array", "items": item })
}
