//! Tells a caller who it is, and what it may do.

use bellwether_http::Response;
use bellwether_json::object::ToJson;

use super::caller::Grant;
use crate::types::{CallerRole, Identity, JsonStr};
use crate::{ApiAction, Call, Handled};

/// Handles `GET /v1/whoami`.
pub(crate) fn show(call: &Call<'_>) -> Handled {
    let caller = call.peer;
    let identity = Identity {
        name: caller.who.name().into(),
        login: caller.who.login.as_ref().map(|login| login.to_string().into()),
        via: caller.who.via().map(Into::into),
        roles: caller.grants.iter().map(role_object).collect(),
        expires_at: caller.expires,
    };
    Ok(ApiAction::Now(Response::json(200, identity.to_json())))
}

fn role_object(grant: &Grant) -> CallerRole<'_> {
    CallerRole {
        role: grant.role.name().into(),
        jobs: JsonStr::all(grant.scope.patterns().iter().map(String::as_str)),
        user: grant.scope.user().map(Into::into),
        node: grant.scope.node().map(Into::into),
        urls: JsonStr::all(grant.scope.urls()),
    }
}
