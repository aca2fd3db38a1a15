//! Turns off the flags whose value is false.

use bellwether_http::Request;

use super::params::{ParamKind, given_by, is_false};
use super::table;

/// Removes each flag that is off from the query. Do this when a request arrives, because the hash
/// of an idempotency key must not depend on it.
pub fn remove_false_flags(request: &mut Request) {
    if !has_false_value(request) {
        return;
    }
    let Ok(found) = table::find(request) else { return };
    let is_flag =
        |key: &str| given_by(&found.route.query, key).is_some_and(|it| it.kind == ParamKind::Flag);
    request.query.retain(|(key, value)| !(is_flag(key) && is_false(value)));
}

fn has_false_value(request: &Request) -> bool {
    request.query.iter().any(|(_, value)| is_false(value))
}
