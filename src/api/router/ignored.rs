//! Warns of what a route has ignored in the body of a request. The table of routes decides that, so
//! no handler can forget it. The reader of definitions does the same for the keys of a job.

use serde_json::{Map, Value};

use bellwether_http::{Body, Request, Response};
use bellwether_job::format::request::listed_keys;

use super::params::{Param, REASON};
use super::route::BodyKind;
use super::table;
use crate::jobs::definition::IGNORED_FIELD;
use crate::response::pretty;
use crate::wants_pretty;

/// What clients send if they have nothing to say.
const EMPTY_BODIES: [&[u8]; 4] = [b"", b"null", b"[]", b"\"\""];

/// The part of a body that its route does not read.
#[derive(Debug)]
pub struct IgnoredBody {
    /// Empty if the body is no JSON object.
    keys: Vec<String>,
    known: &'static [Param],
    /// Only the response to a change gets `warnings`: in `/ready`, these are codes.
    is_change: bool,
    is_pretty: bool,
}

impl IgnoredBody {
    /// `None` if nothing is ignored.
    pub fn of(request: &Request) -> Option<Box<Self>> {
        if EMPTY_BODIES.contains(&request.body.trim_ascii()) {
            return None;
        }
        let route = table::find(request).ok()?.route;
        let known = match route.body {
            BodyKind::None => &[],
            BodyKind::Keys(known) => known,
            BodyKind::Job | BodyKind::JobKeys | BodyKind::Backup => return None,
        };
        let mut keys = Vec::new();
        if let Ok(mut object) = bellwether_json::read_body(&request.body) {
            object.retain(|key, _| !known.iter().any(|param| names(param, key)));
            if object.is_empty() {
                return None;
            }
            keys = listed_keys(&object);
        }
        let is_pretty = wants_pretty(request);
        Some(Box::new(Self { keys, known, is_change: route.changes, is_pretty }))
    }

    /// Adds the warning to a successful `response`. That may be the JSON of another node.
    pub fn warn(&self, mut response: Response) -> Response {
        if response.status >= 400 {
            return response;
        }
        if self.is_change
            && let Body::Bytes(body) = &mut response.body
            && let Ok(mut object) = serde_json::from_slice::<Map<String, Value>>(body)
            && let Value::Array(warnings) = object.entry("warnings").or_insert(Value::Array(vec![]))
        {
            warnings.push(self.warning().into());
            *body = Value::Object(object).to_string().into_bytes();
            if self.is_pretty {
                pretty::indent(&mut response);
            }
        }
        if self.keys.is_empty() {
            return response;
        }
        response.header(IGNORED_FIELD, self.keys.join(", "))
    }

    fn warning(&self) -> String {
        if self.keys.is_empty() {
            return "the body is ignored, because it is no JSON object".into();
        }
        let verb = if self.keys.len() == 1 { "is" } else { "are" };
        let known: Vec<&str> = self.known.iter().map(|param| param.key).collect();
        let known = if known.is_empty() { "no keys".into() } else { known.join(", ") };
        format!("{}: {verb} ignored; the body takes {known}", self.keys.join(", "))
    }
}

/// A reason may also have the key that it has in a job.
fn names(param: &Param, key: &str) -> bool {
    param.key == key || *param == REASON && key == "disabled_reason"
}
