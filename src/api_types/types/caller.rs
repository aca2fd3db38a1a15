//! The response about the caller.

use bellwether_base::time::Wall;
use bellwether_json::object::{is_default, json_struct};
use bellwether_json::rfc3339;

use super::JsonStr;

json_struct! {
    /// Who the caller is, and what it may do.
    pub struct Identity<'a> {
        /// The name of the token, the user as in `uid 1000 (ann)`, or an address.
        pub name: JsonStr<'a>,
        /// The user who has logged in and then become that user, as with sudo.
        #[serde(skip_serializing_if = "is_default")]
        pub login: Option<JsonStr<'a>>,
        /// proxy, if the sign-on proxy has named the caller.
        #[serde(skip_serializing_if = "is_default")]
        pub via: Option<JsonStr<'a>>,
        /// The roles. A token has one; of several, the first that allows a request counts.
        pub roles: Vec<CallerRole<'a>>,
        /// When the token expires, if it does.
        #[serde(skip_serializing_if = "is_default")]
        #[serde(with = "rfc3339")]
        pub expires_at: Option<Wall>,
    }

    /// A role, and the jobs that it applies to. Without limits it applies to all jobs.
    pub struct CallerRole<'a> {
        /// What the caller may do: read, audit, run, write or admin.
        pub role: JsonStr<'a>,
        /// The name of a job must match one of these patterns.
        #[serde(skip_serializing_if = "is_default")]
        pub jobs: Vec<JsonStr<'a>>,
        /// A job must have this `run_as_user`.
        #[serde(skip_serializing_if = "is_default")]
        pub user: Option<JsonStr<'a>>,
        /// A job must have this tag `node`.
        #[serde(skip_serializing_if = "is_default")]
        pub node: Option<JsonStr<'a>>,
        /// A job may only call a URL below one of these.
        #[serde(skip_serializing_if = "is_default")]
        pub urls: Vec<JsonStr<'a>>,
    }
}
