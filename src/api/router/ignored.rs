//! Warns of what a route has ignored in the body of a request. The table of routes
//! decides that, so no handler can forget it. The reader of definitions does the same for the keys
//! of a job.

use serde_json::{Map, Value};

use bellwether_base::text::{nearest, quoted};
use bellwether_http::{Body, Request, Response};
use bellwether_job::format::request::listed_keys;

use super::params::{REASON, RouteParam};
use super::route::{BodyKind, Route};
use super::table;
use crate::jobs::definition::{IGNORED_FIELD, malformed};
use crate::response::pretty;
use crate::{ApiError, wants_pretty};

/// What clients send if they have nothing to say.
const EMPTY_BODIES: [&[u8]; 4] = [b"", b"null", b"[]", b"\"\""];

/// The parts of a request that its route does not read.
#[derive(Debug, Default)]
pub struct IgnoredInput {
    /// The value of the header that names them.
    keys: Option<String>,
    /// Only the response to a change gets these: in `/ready`, `warnings` has codes.
    warnings: Vec<String>,
    is_pretty: bool,
}

impl IgnoredInput {
    /// `None` if nothing is ignored.
    pub fn of(request: &Request) -> Option<Box<Self>> {
        if EMPTY_BODIES.contains(&request.body.trim_ascii()) {
            return None;
        }
        let route = table::find(request).ok()?.route;
        let mut ignored = Self { is_pretty: wants_pretty(request), ..Self::default() };
        ignored.check_body(route, &request.body);
        if ignored.warnings.is_empty() {
            return None;
        }
        if !route.changes {
            ignored.warnings.clear();
        }
        Some(Box::new(ignored))
    }

    fn check_body(&mut self, route: &Route, body: &[u8]) {
        let known = match route.body {
            BodyKind::None => &[],
            BodyKind::Keys(known) => known,
            BodyKind::Job | BodyKind::JobKeys | BodyKind::Backup => return,
        };
        let Ok(mut unknown) = bellwether_json::read_body(body) else {
            return self.warnings.push("the body is ignored, because it is no JSON object".into());
        };
        unknown.retain(|key, _| !known.iter().any(|param| names(param, key)));
        if unknown.is_empty() {
            return;
        }
        let keys = listed_keys(&unknown).join(", ");
        let verb = if unknown.len() == 1 { "is" } else { "are" };
        let known: Vec<&str> = known.iter().map(|param| param.key).collect();
        let known = if known.is_empty() { "no keys".into() } else { known.join(", ") };
        self.warnings.push(format!("{keys}: {verb} ignored; the body takes {known}"));
        self.keys = Some(keys);
    }

    /// Adds the warnings to a successful `response`. That may be the JSON of another node.
    pub fn warn(self, mut response: Response) -> Response {
        if response.status >= 400 {
            return response;
        }
        if !self.warnings.is_empty()
            && let Body::Bytes(body) = &mut response.body
            && let Ok(mut object) = serde_json::from_slice::<Map<String, Value>>(body)
            && let Value::Array(warnings) = object.entry("warnings").or_insert(Value::Array(vec![]))
        {
            warnings.extend(self.warnings.into_iter().map(Value::from));
            *body = Value::Object(object).to_string().into_bytes();
            if self.is_pretty {
                pretty::indent(&mut response);
            }
        }
        if let Some(keys) = self.keys {
            response = response.header(IGNORED_FIELD, keys);
        }
        response
    }
}

/// Refuses a body with a misspelt key, such as `untill`. The change would last for ever.
pub(crate) fn refuse_misspelt_keys(route: &Route, body: &[u8]) -> Result<(), ApiError> {
    let BodyKind::Keys(known) = route.body else { return Ok(()) };
    for key in bellwether_json::read_body(body).unwrap_or_default().keys() {
        if !key.starts_with('_')
            && !known.iter().any(|param| names(param, key))
            && let Some(meant) = nearest(key, known.iter().map(|param| param.key))
        {
            return Err(malformed(format!("the body takes {meant}, not {}", quoted(key))));
        }
    }
    Ok(())
}

/// A reason may also have the key that it has in a job.
fn names(param: &RouteParam, key: &str) -> bool {
    param.key == key || *param == REASON && key == "disabled_reason"
}
