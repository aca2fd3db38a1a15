//! Tells a caller who it is, and what it may do.

use bellwether_core::json::object::ToJson;
use bellwether_http::Response;

use crate::types::{CallerRole, Identity, JsonStr};
use crate::{ApiAction, Call, Caller, Handled, Role, Scope};

/// Handles `GET /v1/whoami`.
pub(crate) fn show(call: &Call<'_>) -> Handled {
    let Caller { who, expires, .. } = call.peer;
    let roles = call.peer.roles().map(shown).collect();
    let name = who.name().into();
    let login = who.login.as_ref().map(|login| login.to_string().into());
    let via = who.via().map(Into::into);
    let identity = Identity { name, login, via, roles, expires_at: *expires };
    Ok(ApiAction::Now(Response::json(200, identity.to_json())))
}

fn shown((role, scope): (Role, &Scope)) -> CallerRole<'_> {
    CallerRole {
        role: role.name().into(),
        jobs: JsonStr::all(scope.patterns().iter().map(String::as_str)),
        user: scope.user().map(Into::into),
        node: scope.node().map(Into::into),
    }
}
