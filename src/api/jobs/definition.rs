//! The definition of a job in requests and responses, as keys or as a job file.

use serde_json::{Map, Value};

use bellwether_base::exec::Tracking;
use bellwether_base::text::quoted;
use bellwether_cron::{Zone, Zones};
use bellwether_http::Response;
use bellwether_job::NamedKeys;
use bellwether_job::fields::value::Texts;
use bellwether_job::format::file;
use bellwether_job::format::file::FileJob;
use bellwether_job::{Context, Draft, Hosts, Mode, Spec};
use bellwether_json as json;
use bellwether_scheduler::run::tracking;
use bellwether_scheduler::schedule::{fits, is_node_of};
use bellwether_scheduler::store::Member;

use super::read::render;
use crate::error::{ApiError, ErrorCode};
use crate::response::fields::Fields;
use crate::router::params::RouteParam;
use crate::status::standing;
use crate::{ApiView, Call, Handled};

/// The key with the job as a job file. Only those get it who name it. A request can have it instead
/// of all others.
pub(crate) const FILE: &str = "file";

/// The header field with the version that a rollback has stored again.
pub const ROLLBACK_FIELD: &str = "X-Rolled-Back-To";
/// The header that lists the keys of a body that were ignored.
pub(crate) const IGNORED_FIELD: &str = "X-Ignored-Keys";

/// The data that the validation of a definition needs.
pub(crate) fn context<'a>(view: &ApiView<'a>) -> Context<'a> {
    Context {
        zones: view.zones,
        default_zone: view.default_zone,
        default_run_on: view.settings.default_run_on,
        now: view.now.wall.second(),
        nodes: node_count(view, &Texts::new()),
    }
}

/// The number of nodes that run jobs and have these `tags`.
pub(crate) fn node_count(view: &ApiView<'_>, tags: &Texts) -> usize {
    view.state.members().filter(|member| fits(view.state, member, tags)).count()
}

/// The hosts of the stored job `name`, if the caller may see it.
pub(crate) fn stored_hosts(view: &ApiView<'_>, name: &str) -> Option<Hosts> {
    Some(Hosts::of(&Spec::from_bytes(&view.job_named(name)?.spec).ok()?))
}

/// The time zones of the system, and those that it had when a definition was stored. The latter can
/// no longer say when a job is due, but the definition stays valid.
pub(crate) struct OldZones<'a> {
    pub(crate) zones: &'a dyn Zones,
    pub(crate) is_old: &'a dyn Fn(&str) -> bool,
}

impl Zones for OldZones<'_> {
    fn zone(&self, name: &str) -> Option<Zone> {
        match self.zones.zone(name) {
            None if (self.is_old)(name) => Some(Zone::utc()),
            zone => zone,
        }
    }
}

/// Reads the definition in the body of `call`, and passes it to `store`.
///
/// # Errors
/// 400 if it can't be read, and the errors of `store`. If the body has a file, they name the line.
pub(crate) fn read(call: &Call<'_>, mode: Mode, store: impl FnOnce(Draft) -> Handled) -> Handled {
    let draft = Draft::parse(call.body()).map_err(malformed)?;
    let Some(text) = draft.file() else { return store(draft) };
    if mode == Mode::Merge {
        return Err(invalid("has a whole definition; send it with POST or PUT").in_field(FILE));
    }
    let job = file::parse_one(text);
    let job = job.map_err(|(line, what)| invalid(what).at_line(line))?;
    store(Draft::of(job.keys.clone())).map_err(|refused| with_line(refused, &job))
}

/// Adds the line of the key that `error` is about.
fn with_line(error: ApiError, job: &FileJob) -> ApiError {
    match error.field.as_deref().map(|field| job.line_of(field)) {
        Some(line) => error.at_line(line),
        None => error,
    }
}

/// The JSON object in the body of `call`; an empty one if there is no body.
///
/// # Errors
/// 400 if the body is anything else.
pub(crate) fn optional_object(call: &Call<'_>) -> Result<Map<String, Value>, ApiError> {
    if call.body().is_empty() {
        return Ok(Map::new());
    }
    json::read_body(call.body()).map_err(malformed)
}

/// Like [`optional_object`], for a route where a misspelt key would change what it does.
///
/// # Errors
/// 400 also for a key that is not among `known`.
pub(super) fn known_body(
    call: &Call<'_>,
    known: &[RouteParam],
) -> Result<Map<String, Value>, ApiError> {
    let keys = optional_object(call)?;
    let known: Vec<&str> = known.iter().map(|param| param.key).collect();
    match keys.keys().find(|key| !known.contains(&key.as_str())) {
        None => Ok(keys),
        Some(key) => {
            Err(malformed(format!("the body takes {}, not {}", known.join(", "), quoted(key))))
        }
    }
}

/// A warning if `spec` may run on a node where it would fail or run twice.
pub(crate) fn launcher_warning(view: &ApiView<'_>, spec: &Spec) -> Option<String> {
    if let Some(warning) = standing::warning_for(view, spec) {
        return Some(warning);
    }
    let key = spec.limits.run.needs_cgroup()?;
    let targets = view.state.members().filter(|node| is_node_of(view.state, node, spec));
    let has_none =
        |node: &&Member| tracking::method_of(node).is_some_and(|it| it != Tracking::Cgroup);
    let node = &targets.filter(has_none).min_by_key(|node| &node.name)?.name;
    Some(format!("the job would fail on {node}: limits.{key} needs a node with cgroups"))
}

/// Says that no job can run after `parent`.
pub(crate) fn ephemeral_parent(parent: &str) -> String {
    format!("\"{parent}\" is ephemeral, so it is deleted when it has succeeded")
}

/// Leaves only the wanted keys in the compact JSON object of a job, and adds [`FILE`] if it is one
/// of them.
pub(crate) fn only(view: &ApiView<'_>, fields: &Fields, mut object: Vec<u8>) -> Vec<u8> {
    if fields.names(FILE) {
        let job = serde_json::from_slice(&object).unwrap_or_default();
        let file = Some(file::write(&job, &context(view)).into());
        NamedKeys { file, ..NamedKeys::default() }.add_to(&mut object);
    }
    fields.pick(&mut object, 0);
    object
}

/// The response to a request that stores a job.
#[derive(Clone, Debug, Default)]
pub struct StoredJobResponse {
    /// 200 or 201. A response with status 201 has a `Location` header.
    pub status: u16,
    /// Warnings about the definition.
    pub warnings: Vec<String>,
    /// Unknown keys of the request, which are ignored.
    pub ignored: Vec<String>,
    /// Whether the definition is the same as before the request.
    pub is_unchanged: bool,
    /// Whether the JSON is indented for people (`?pretty`).
    pub(crate) is_pretty: bool,
    /// The keys that the client wants.
    pub(crate) fields: Fields,
    /// Whether the job also runs once immediately.
    pub run_once: RunOnce,
    /// Whether the job gets a due time that has passed, and is known not to have run.
    pub is_overdue: bool,
    /// The version that a rollback stores again.
    pub rolled_back_to: Option<u64>,
}

impl StoredJobResponse {
    /// The response for the job `name`, whose compact JSON is `body`.
    pub(crate) fn response(&self, view: &ApiView<'_>, name: &str, body: Vec<u8>) -> Response {
        let body = only(view, &self.fields, body);
        let mut response = Response::json(self.status, body);
        if self.status == 201 {
            response = response.header("Location", render::location(name));
        }
        if self.is_unchanged {
            response = response.header("X-Unchanged", "true");
        }
        if let Some(version) = self.rolled_back_to {
            response = response.header(ROLLBACK_FIELD, version.to_string());
        }
        if self.ignored.is_empty() {
            return response;
        }
        response.header(IGNORED_FIELD, self.ignored.join(", "))
    }
}

/// Whether a job runs once immediately after it is stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum RunOnce {
    /// The job does not run.
    #[default]
    No,
    /// The job must run when it is stored.
    Wanted,
    /// The run is claimed.
    Done,
}

pub(crate) fn malformed(message: String) -> ApiError {
    ApiError::new(ErrorCode::Malformed, message)
}

pub(crate) fn invalid(detail: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::Invalid, detail)
}
