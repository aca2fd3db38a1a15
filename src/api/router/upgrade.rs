//! Refuses a request that needs a newer schema than all servers have.
//!
//! A leader of this version would refuse the record. An older leader would ignore the keys that it
//! does not know, and store a job without its lock or disable it for good. So the server that gets
//! the request checks it before it forwards it.

use serde_json::{Map, Value};

use bellwether_http::Request;
use bellwether_job::format::file;
use bellwether_job::{Draft, Feature, Gate};
use bellwether_json as json;
use bellwether_scheduler::store::SCHEMA;

use super::params::{ACK_NODE, CALLBACK_FILTERS, ENDS_AFTER, ENDS_AT, KEEP_DISABLED};
use super::route::{BodyKind, Route};
use crate::{ApiError, ApiView, ErrorCode};

/// # Errors
/// 503, which names the key that needs the upgrade, if it is not the whole route.
pub(crate) fn check(view: &ApiView<'_>, route: &Route, request: &Request) -> Result<(), ApiError> {
    let schema = view.state.schema();
    // A server that has no state yet does not know the other servers.
    if schema >= SCHEMA || view.state.member(view.me).is_none() {
        return Ok(());
    }
    let keys = || json::read_body(&request.body).unwrap_or_default();
    let what = match route.body {
        _ if route.schema > schema => Some("this request"),
        BodyKind::Job | BodyKind::JobKeys => job_keys(keys()).key_beyond(schema),
        BodyKind::Keys(known) if known.contains(&ENDS_AT) && !Feature::Controls.is_in(schema) => {
            let keys: Map<String, Value> = keys();
            let is_given = |key: &&str| keys.get(*key).is_some_and(|value| !value.is_null());
            [ENDS_AFTER.key, ENDS_AT.key].into_iter().find(is_given)
        }
        BodyKind::Keys(known) if known.contains(&ACK_NODE) => {
            let keys: Map<String, Value> = keys();
            (keys.contains_key(ACK_NODE.key) && !Gate::NODE_INCIDENTS.is_in(schema))
                .then_some(ACK_NODE.key)
        }
        BodyKind::Backup if !Feature::NodeFiles.is_in(schema) => {
            let is_given = request.query.iter().any(|(key, _)| key == KEEP_DISABLED.key);
            is_given.then_some(KEEP_DISABLED.key)
        }
        BodyKind::None if !Gate::CALLBACK_FILTERS.is_in(schema) => callback_filter(route, request),
        BodyKind::Keys(_) | BodyKind::None | BodyKind::Backup => None,
    };
    let Some(what) = what else { return Ok(()) };
    let message =
        format!("a server of an older version does not know {what}; upgrade all servers first");
    Err(ApiError::new(ErrorCode::NotUpgraded, message))
}

/// A filter in the query that an older server would ignore, and so select all jobs.
fn callback_filter(route: &Route, request: &Request) -> Option<&'static str> {
    let is_given = |key: &&str| request.query.iter().any(|(given, _)| given == key);
    let filters = CALLBACK_FILTERS.iter().filter(|filter| route.query.contains(filter));
    filters.map(|filter| filter.key).find(is_given)
}

/// The keys of the job in a body, which may have it as a job file.
fn job_keys(body: Map<String, Value>) -> Draft {
    let draft = Draft::of(body);
    let of_file = draft.file().and_then(|text| file::parse_one(text).ok());
    of_file.map_or(draft, |job| Draft::of(job.keys))
}
