//! Reads and checks the definition of a job in the body of a request.
//!
//! A client can send back a job object that it received. For this purpose, read-only keys are
//! ignored and null means that a key is not given. If a value is given under both bellwether's and
//! Dkron's key, the one that differs from the stored job wins. Other clients send a default value
//! under the key that they don't use. `edited` knows more if the body names its version.

mod edited;

use std::borrow::Cow;

use serde_json::{Map, Value};

use bellwether_base::ident::check_job_name;
use bellwether_base::text::quoted;
use bellwether_base::time::Second;
use bellwether_cron as cron;
use bellwether_cron::{Expression, JobTraits, Schedule, Zone, Zones, civil};
use bellwether_json as json;
use bellwether_json::kind;

use super::canonical::repair_note;
use super::schema::read_only_keys;
use super::times::LocalTimes;
use crate::dkron::spelling::{FieldValues, GivenValues, Mode, is_config_text, sent_values};
use crate::dkron::{is_default_zone, match_keys, memory_limit, payload, variables};
use crate::error::DefinitionError;
use crate::fields::policy::{Concurrency, RunOn};
use crate::fields::process::{Executor, Shell};
use crate::fields::request::check_secrets;
use crate::fields::value::{MASK, requests_nothing};
use crate::fields::{http, processors};
use crate::mask::unmask_password;
use crate::script::{about_script, bash_for};
use crate::shell_words::{SyntaxKind, command_words};
use crate::spec::{ALL_FIELDS, ALL_FIELDS_COUNT, JobField, NEW_JOB, Spec};
use crate::traps::ShellKey;
use crate::valid::ValidJob;
use crate::warnings::limited;
use crate::{dkron, spread, traps, warnings};

/// Most unknown keys that a response lists.
pub const IGNORED_MAX: usize = 32;
/// Most characters of each unknown key that a response lists.
pub const IGNORED_MAX_CHARS: usize = 64;

/// The key of the time zone that the agent has chosen.
pub(super) const ZONE: &str = "zone";
/// In what a node delivers, the name of a job from a crontab if its `name` may hold a credential.
pub(super) const SAFE_NAME: &str = "safe_name";

/// The data that the validation of a definition needs.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// Time zones.
    pub zones: &'a dyn Zones,
    /// The time zone of jobs that don't set one.
    pub default_zone: &'a str,
    /// The `run_on` of new jobs that set neither this key nor `tags`.
    pub default_run_on: RunOn,
    /// The current time. A schedule without later due times gets a warning.
    pub now: Second,
    /// The number of nodes that run jobs; 0 if it is not known.
    pub nodes: usize,
}

/// A JSON object that is not yet checked as a definition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Draft {
    object: Map<String, Value>,
}

impl Draft {
    /// Parses the body of a request as strict JSON.
    ///
    /// # Errors
    /// If the body is not a valid JSON object.
    pub fn parse(body: &[u8]) -> Result<Self, String> {
        json::read_body(body).map(Self::of)
    }

    /// Creates a draft from a parsed object.
    pub fn of(mut object: Map<String, Value>) -> Self {
        match_keys(&mut object, known_keys());
        Self { object }
    }

    /// Gives the job its `SAFE_NAME`, if it has one.
    pub fn use_safe_name(&mut self) {
        if let Some(name) = self.object.remove(SAFE_NAME) {
            self.object.insert("name".into(), name);
        }
    }

    /// The text of the job file that the body has instead of the keys of a job.
    pub fn file(&self) -> Option<&str> {
        let (key, value) = self.object.iter().next()?;
        if self.object.len() == 1 && key.eq_ignore_ascii_case("file") {
            value.as_str()
        } else {
            None
        }
    }

    /// The names under the read-only key `dependent_jobs`.
    pub fn dependent_jobs(&self) -> impl Iterator<Item = &str> {
        let names = self.object.get("dependent_jobs").and_then(Value::as_array);
        names.into_iter().flatten().filter_map(Value::as_str)
    }

    /// Whether a value has the mask of a secret, which stands for the stored value.
    pub fn has_mask(&self) -> bool {
        self.object.values().any(has_mask)
    }

    /// Sets the label `key` in `metadata`, and returns the string that it had.
    pub fn set_label(&mut self, key: &str, value: &str) -> Option<String> {
        let metadata = self.object.entry("metadata").or_insert(Value::Null);
        if is_unset(metadata) {
            *metadata = Map::new().into();
        }
        let old = metadata.as_object_mut()?.insert(key.to_owned(), value.into())?;
        old.as_str().map(str::to_owned)
    }

    /// Whether the body gives `key` a value.
    pub fn sets(&self, key: &str) -> bool {
        self.object.get(key).is_some_and(|value| !is_unset(value))
    }

    /// Whether the body has `key`, with any value.
    pub fn has(&self, key: &str) -> bool {
        self.object.contains_key(key)
    }

    /// Sets `key`, or this `part` of the object under `key`, to `value` unless it has a value.
    pub fn set_default(&mut self, key: &str, part: Option<&str>, value: &str) {
        let mut slot = self.object.entry(key).or_insert(Value::Null);
        if let Some(part) = part {
            if is_unset(slot) {
                *slot = Map::new().into();
            }
            let Value::Object(parts) = slot else { return };
            slot = parts.entry(part).or_insert(Value::Null);
        }
        if is_unset(slot) {
            *slot = value.into();
        }
    }

    /// Gives a command in the form of Dkron `shell = false`, as it has there, unless it has a list,
    /// a pipe or a redirection.
    pub fn imply_shell(&mut self) {
        if shell_key(&self.object) == ShellKey::Implied
            && let Some(Value::String(command)) = config_value(&self.object, "command")
            && let Ok(words) = command_words(command)
            && words.shell_syntax().iter().all(|it| it.kind != SyntaxKind::Operator)
        {
            self.object.insert("shell".into(), false.into());
        }
    }

    /// Replaces each NUL in the note by a space, and returns a warning if there was one. Version
    /// 0.1.0 stored such notes, so its backups may have them.
    pub fn repair_note(&mut self) -> Option<String> {
        repair_note(&mut self.object).map(|_| "note: each NUL is replaced by a space".into())
    }

    /// The name of the job, from the body or the path. If both have a name, the two must be equal.
    ///
    /// # Errors
    /// If the name is missing or invalid, or if the two names differ.
    pub fn name<'n>(&'n self, path_name: Option<&'n str>) -> Result<&'n str, DefinitionError> {
        let invalid = |detail: String| DefinitionError::new("name", detail);
        let body_name = match self.object.get("name") {
            None | Some(Value::Null) => None,
            Some(Value::String(name)) => Some(name.as_str()),
            Some(other) => return Err(invalid(format!("must be a string, not {}", kind(other)))),
        };
        if let (Some(body), Some(path)) = (body_name, path_name)
            && body != path
        {
            let body = quoted(body);
            let path = quoted(path);
            return Err(invalid(format!("{body} differs from {path} in the path")));
        }
        let Some(name) = body_name.or(path_name) else {
            let suggestion = misspelt("name", &self.object);
            return Err(invalid(format!("is missing; every job needs one{suggestion}")));
        };
        check_job_name(name).map_err(|why| invalid(why.to_string()))?;
        Ok(name)
    }

    /// Checks the definition. `stored` is the existing job of the same name, if there is one. The
    /// caller must check whether the parent job exists.
    ///
    /// # Errors
    /// The first invalid value.
    pub fn finish(
        self,
        stored: Option<&Spec>,
        mode: Mode,
        path_name: Option<&str>,
        context: &Context<'_>,
    ) -> Result<ValidJob, DefinitionError> {
        let name = self.name(path_name)?.to_owned();
        let Self { mut object } = self;
        // Only a job object that was received has a version.
        let is_copy = object.contains_key("version");
        object.remove("name");
        let stored = stored.filter(|stored| stored.name == name);
        if let Some(stored) = stored {
            stored.unmask_request(&mut object);
            keep_stored_note(&mut object, stored);
        }
        let mut spec = match (mode, stored) {
            (Mode::Merge, Some(stored)) => stored.clone(),
            (Mode::Merge, None) | (Mode::Replace, _) => Spec { name, ..Spec::default() },
        };
        let run_on_given = object.get("run_on").is_some_and(|value| !is_unset(value));
        let has_run_on = object.contains_key("run_on");
        let shell_key = shell_key(&object);
        let mut warnings = processors::warnings(&object);
        let mut traps = Vec::new();
        let base = (stored.unwrap_or(&NEW_JOB), is_copy);
        let local_times = LocalTimes::take(&mut object, context.now.wall());
        let chooses_uid = !is_copy && object.contains_key("run_as_uid");
        let given = read_fields(&mut spec, base, &mut object, &mut traps)?;
        drop_former_uid(&mut spec, base.0, chooses_uid);
        unmask_password(&mut spec, base.0)?;
        if spec.concurrency == Concurrency::Queue {
            spec.queue_max = spec.queue_max.max(1);
        }
        spec.check()?;

        let expression = check_schedule(&mut spec, stored, context, &object)?;
        if !local_times.is_empty() {
            let zone = zone_of(&spec, context);
            warnings.extend(local_times.read(&mut spec, &zone)?);
        }
        warnings
            .extend(expression.iter().flat_map(|parsed| about_due_times(&spec, parsed, context)));
        check_parent(&spec)?;
        let schedule = expression.as_ref().map(|(expression, _)| &expression.schedule);
        warnings.extend(check_starts(&spec, schedule, context.now)?);
        check_command(&spec, &object)?;
        warnings.extend(about_command(&spec, shell_key));
        warnings.extend(warnings::about_request(&spec, &object));
        warnings.extend(warnings::about_values(&spec, context.nodes));
        check_times(&spec)?;
        let is_or_was_child = !spec.parent_job.is_empty() || !base.0.parent_job.is_empty();
        let is_reset = has_run_on && (is_or_was_child || spec.calls_other_host());
        let is_anew = stored.is_none() || mode == Mode::Replace || is_reset;
        check_targets(&mut spec, run_on_given, is_anew)?;
        let is_default = is_anew && !run_on_given;
        if is_default {
            warnings.extend(set_default_run_on(&mut spec, stored.is_none(), context));
        }
        let changed = if mode == Mode::Merge { stored } else { None };
        spec.sent.values = sent_values(given, changed, &spec);
        if is_copy && spec.env == base.0.env {
            traps.retain(|trap| !trap.field.as_ref().is_some_and(|key| key.ends_with("env")));
        }
        let is_edit = mode == Mode::Merge || is_copy || spec.disabled;
        let edited = if is_edit { stored } else { None };
        traps.extend(new_traps(&spec, edited, shell_key, context.now));
        traps.extend(traps::misspelt_keys(&object));
        let mut job = ValidJob::new(spec, stored)?;
        job.awaits_parent_hosts =
            is_default && job.spec.depends_on_parent_hosts(context.default_run_on);
        job.has_default_for_tags = is_default && job.spec.leaves_count_to_default();
        job.traps = traps;
        job.command_trap = traps::of_new_command(&job.spec, shell_key);
        job.ignored = listed_keys(&object);
        job.warnings = limited(warnings.into_iter().chain(job.warnings));
        Ok(job)
    }
}

/// Chooses the nodes of a job without `run_on`, and returns a warning about that.
fn set_default_run_on(spec: &mut Spec, is_new: bool, context: &Context<'_>) -> Option<String> {
    if spec.leaves_count_to_default() && spec.calls_other_host() {
        spec.run_on = context.default_run_on;
    }
    if !spec.tags.is_empty() || spec.rolling > 0 {
        return None;
    }
    if spec.depends_on_parent_hosts(context.default_run_on) {
        spec.run_on = RunOn::Parent;
        return None;
    }
    spec.run_on = context.default_run_on;
    let is_call_after_parent = !spec.parent_job.is_empty() && spec.run_on == RunOn::Any;
    if !is_new || is_call_after_parent {
        return None;
    }
    warnings::about_nodes(spec.run_on, context.nodes)
}

/// What a request says about `shell`, under either of its keys.
fn shell_key(object: &Map<String, Value>) -> ShellKey {
    if value_of(object, "shell").or(config_value(object, "shell")).is_some() {
        ShellKey::Given
    } else if value_of(object, "command").is_none() && config_value(object, "command").is_some() {
        ShellKey::Implied
    } else {
        ShellKey::Missing
    }
}

fn config_value<'o>(object: &'o Map<String, Value>, key: &str) -> Option<&'o Value> {
    value_of(object.get("executor_config")?.as_object()?, key)
}

fn value_of<'o>(object: &'o Map<String, Value>, key: &str) -> Option<&'o Value> {
    let mut entries = object.iter();
    Some(entries.find(|(name, value)| name.eq_ignore_ascii_case(key) && !is_unset(value))?.1)
}

/// The traps of `spec`, without those that it leaves in the job `edited`: a client may disable that
/// job, or change its other keys.
fn new_traps(
    spec: &Spec,
    edited: Option<&Spec>,
    shell_key: ShellKey,
    now: Second,
) -> Vec<DefinitionError> {
    let mut found = traps::of(spec, shell_key, now);
    if let Some(stored) = edited
        && !found.is_empty()
    {
        let mut known = traps::of(stored, ShellKey::Missing, now);
        if stored.command != spec.command {
            known.retain(|trap| trap.field.as_deref() != Some("command"));
        }
        found.retain(|trap| !known.contains(trap));
    }
    found
}

fn about_command(spec: &Spec, shell_key: ShellKey) -> Vec<String> {
    if spec.executor != Executor::Shell {
        return Vec::new();
    }
    let mut warnings = warnings::about_command(&spec.command, &spec.shell);
    if shell_key == ShellKey::Implied {
        warnings.extend(traps::unread_syntax(spec, |_| true).map(|it| it.to_string()));
    }
    if spec.shell != Shell::Bash
        && let Some(shell) = spec.shell.path()
    {
        let to_use_bash = format!("shell = {}", bash_for(&spec.command));
        for warning in about_script(&spec.command, shell, [&to_use_bash, "set shell = bash"]) {
            warnings.push(format!("command: {warning}"));
        }
    }
    warnings
}

/// Removes the ID of the user that the job had before, unless the request chooses it for the new
/// one.
fn drop_former_uid(spec: &mut Spec, stored: &Spec, is_chosen: bool) {
    let is_former = spec.run_as_user != stored.run_as_user && spec.run_as_uid == stored.run_as_uid;
    if is_former && (!is_chosen || spec.run_as_user.is_empty()) {
        spec.run_as_uid = None;
    }
}

/// All keys of a job object.
pub fn known_keys() -> impl Iterator<Item = &'static str> + Clone {
    ALL_FIELDS.iter().map(|field| field.key).chain(read_only_keys()).chain([ZONE])
}

/// Removes the time zone that a job object shows beside an empty `timezone`. Returns `None` if the
/// request has another `timezone`.
fn take_zone(object: &mut Map<String, Value>) -> Option<Value> {
    let zone = object.remove(ZONE).filter(|zone| !is_unset(zone))?;
    let is_default = match object.get("timezone") {
        None | Some(Value::Null) => true,
        Some(timezone) => timezone.as_str().is_some_and(is_default_zone),
    };
    is_default.then_some(zone)
}

/// Removes the known keys from `object`, stores their values in `spec`, and returns them. `base` is
/// the stored job, or the defaults of a new one, and whether `object` is a copy of a job object.
fn read_fields(
    spec: &mut Spec,
    base: (&Spec, bool),
    object: &mut Map<String, Value>,
    traps: &mut Vec<DefinitionError>,
) -> Result<GivenValues, DefinitionError> {
    let zone = take_zone(object);
    dkron::read_old_env(object, traps)?;
    let is_stored = object.get("processors") == base.0.sent.get("processors");
    if !is_stored {
        traps.extend(processors::unusable_directory(object));
    }
    let (mut config, has_config) = match object.remove("executor_config") {
        None => (Map::new(), false),
        Some(Value::Null) => {
            spec.executor_config.clear();
            (Map::new(), false)
        }
        Some(Value::Object(config)) => (config, true),
        Some(other) => {
            let detail = format!("must be an object, not {}", kind(&other));
            return Err(DefinitionError::new("executor_config", detail));
        }
    };
    let dkron_keys = ALL_FIELDS.iter().filter_map(|field| field.dkron);
    match_keys(&mut config, dkron_keys);
    let own = take_fields(object, |field| Some(field.key));
    object.retain(|key, _| !read_only_keys().any(|known| known == key));
    let in_config =
        if has_config { Some(take_fields(&mut config, |field| field.dkron)) } else { None };
    for (at, field) in ALL_FIELDS.iter().enumerate() {
        let zone = if field.key == "timezone" { zone.as_ref() } else { None };
        let in_config = in_config.as_ref().and_then(|values| values[at].as_ref());
        let values = (zone.or(own[at].as_ref()), in_config);
        if values != (None, None) {
            read_field(field, values, spec, base, traps)?;
        }
    }
    for value in config.values_mut() {
        if let Value::Bool(_) | Value::Number(_) = value {
            *value = Value::String(value.to_string());
        }
    }
    if let Some(rest) = JobField::named("executor_config") {
        (rest.read)(spec, rest.key, &Value::Object(config))?;
        rest.unmask(spec, base.0)?;
    }
    Ok(GivenValues { own, in_config })
}

/// Removes the values of all fields from `object`, where `key` is the key of a field.
fn take_fields(
    object: &mut Map<String, Value>,
    key: impl Fn(&JobField) -> Option<&'static str>,
) -> FieldValues {
    let mut values = [const { None }; ALL_FIELDS_COUNT];
    for (name, value) in std::mem::take(object) {
        match ALL_FIELDS.iter().position(|field| key(field) == Some(&*name)) {
            Some(at) => values[at] = Some(value),
            None => {
                object.insert(name, value);
            }
        }
    }
    values
}

/// Stores the value of one field in `spec`. The request may have a value under the field's own key
/// and another one in Dkron's `executor_config`. In a copy of a job object, the value that differs
/// from `base` wins. Elsewhere, this is so only if neither value is the default.
fn read_field(
    field: &JobField,
    (given, in_config): (Option<&Value>, Option<&Value>),
    spec: &mut Spec,
    (base, is_copy): (&Spec, bool),
    traps: &mut Vec<DefinitionError>,
) -> Result<(), DefinitionError> {
    // An empty `cwd` is not a missing value: it means the user's home directory.
    let is_set = |value: &&Value| {
        !is_unset(value) && !is_old_nothing(field, value) || field.key == "cwd" && value.is_string()
    };
    let mut given = given.filter(is_set);
    let in_config = in_config.filter(is_set);
    let env;
    if field.key == "env"
        && let Some(value @ Value::String(_)) = given
    {
        env = variables(field.key, value, [&base.env, &spec.env], traps)?;
        given = Some(&env);
    }
    if given.is_none() && in_config.is_none() {
        (field.reset)(spec);
    }
    if let Some(value) = given {
        (field.read)(spec, field.key, value)?;
        field.unmask(spec, base)?;
    }
    let Some(value) = in_config else { return Ok(()) };
    // Job objects have these values twice.
    let is_same = |text| given.is_some() && is_config_text(field, spec, text);
    if value.as_str().is_some_and(is_same) {
        return Ok(());
    }
    let key = format!("executor_config.{}", field.dkron.unwrap_or_default());
    let value = match field.key {
        "env" => Cow::Owned(variables(&key, value, [&base.env, &spec.env], traps)?),
        "payload" => Cow::Owned(payload(&key, value)?),
        // Dkron has only one of the limits.
        "limits" => Cow::Owned(memory_limit(&key, value)?),
        _ => Cow::Borrowed(value),
    };
    // Only this field of these definitions is used.
    let mut base = base;
    let mut default = Cow::Borrowed(&*NEW_JOB);
    let own_limits = spec.limits;
    let base_limits;
    if field.key == "limits" {
        // The others don't matter here.
        default.to_mut().limits = own_limits.with_mem_limit(None);
        let limits = own_limits.with_mem_limit(base.limits.mem_limit());
        base_limits = Spec { limits, ..Spec::default() };
        base = &base_limits;
    }
    let mut other = Spec::clone(&default);
    (field.read)(&mut other, &key, &value)?;
    field.unmask(&mut other, base)?;
    if field.key == "limits" {
        other.limits = own_limits.with_mem_limit(other.limits.run.memory);
    }
    let is_unused = |spec: &Spec| !is_copy && (field.is_same)(spec, &default);
    if given.is_none() || is_unused(spec) || (field.is_same)(spec, base) && !is_unused(&other) {
        (field.swap)(spec, &mut other);
    } else if !(field.is_same)(spec, &other) && !(field.is_same)(&other, base) && !is_unused(&other)
    {
        let why = format!("differs from {key}; give one of them");
        return Err(DefinitionError::new(field.key, why));
    }
    Ok(())
}

fn has_mask(value: &Value) -> bool {
    match value {
        Value::String(text) => text.contains(MASK),
        Value::Array(values) => values.iter().any(has_mask),
        Value::Object(values) => values.values().any(has_mask),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Lets a client send back a stored note with a NUL, see [`repair_note`]. A new one stays invalid.
fn keep_stored_note(object: &mut Map<String, Value>, stored: &Spec) {
    if let Some(sent) = repair_note(object)
        && object["note"] != stored.note
    {
        object.insert("note".into(), sent.into());
    }
}

/// The time zone in which the local times of `spec` are read.
fn zone_of(spec: &Spec, context: &Context<'_>) -> Zone {
    let name = if spec.timezone.is_empty() { context.default_zone } else { &spec.timezone };
    context.zones.zone(name).unwrap_or_else(Zone::utc)
}

/// Whether a value stands for the default.
fn is_unset(value: &Value) -> bool {
    value.is_null() || value == ""
}

/// Whether `value` says with another type that something is not wanted, such as `"ephemeral": 0`.
/// Version 0.1.0 accepted this for fields that it did not have.
fn is_old_nothing(field: &JobField, value: &Value) -> bool {
    let has_other_type = matches!(value, Value::Bool(_) | Value::Number(_) | Value::Array(_));
    has_other_type && !field.is_strict && (field.schema)(b"0") > 1 && requests_nothing(value)
}

/// Checks the schedule with its time zone, sets the zone in `spec`, and returns both, unless
/// the job has no schedule. A zone at
/// the beginning of the schedule takes precedence over `timezone`. If `timezone` has a different
/// value, the request is refused, unless that value is the stored one, which the client only sent
/// back.
fn check_schedule(
    spec: &mut Spec,
    stored: Option<&Spec>,
    context: &Context<'_>,
    unknown: &Map<String, Value>,
) -> Result<Option<(Expression, Zone)>, DefinitionError> {
    let is_child = !spec.parent_job.is_empty();
    let is_blank = spec.schedule.trim().is_empty();
    spec.timezone = spec.timezone.trim().to_owned();
    if is_default_zone(&spec.timezone) {
        spec.timezone.clear();
    }
    if is_blank && !is_child {
        let suggestion = misspelt("schedule", unknown);
        let example = "give one, such as \"@hourly\" or \"30 4 * * *\"";
        return Err(DefinitionError::new("schedule", format!("is missing; {example}{suggestion}")));
    }
    if !spec.timezone.is_empty() && context.zones.zone(&spec.timezone).is_none() {
        let example = match context.zones.zone("Europe/Paris") {
            Some(_) => "give a name such as \"Europe/Paris\" or \"UTC\"",
            None => "this system has only \"UTC\"; install tzdata for others",
        };
        let detail = format!("is not a known time zone; {example}");
        return Err(DefinitionError::new("timezone", detail));
    }
    if is_blank {
        spec.schedule.clear();
        return Ok(None);
    }
    spec.schedule = spec.schedule.trim().to_owned();
    let expression =
        cron::parse(&spec.schedule).map_err(|error| DefinitionError::at("schedule", &error))?;
    if let Some(zone) = expression.zone.clone() {
        let is_given = !spec.timezone.is_empty() && spec.timezone != zone;
        if is_given && stored.is_none_or(|stored| stored.timezone != spec.timezone) {
            let given = quoted(&spec.timezone);
            let zone = quoted(&zone);
            let why = format!("differs from {zone}, with which schedule begins; give one of them");
            return Err(DefinitionError::new("timezone", format!("{given} {why}")));
        }
        spec.timezone = zone;
    } else if spec.timezone.is_empty() {
        spec.timezone = context.default_zone.to_owned();
    }
    let Some(zone) = context.zones.zone(&spec.timezone) else {
        let detail = format!("the time zone {} is not known here", quoted(&spec.timezone));
        return Err(DefinitionError::new("schedule", detail));
    };
    Ok(Some((expression, zone)))
}

/// The warnings about the valid schedule of `spec`.
fn about_due_times(
    spec: &Spec,
    (expression, zone): &(Expression, Zone),
    context: &Context<'_>,
) -> Vec<String> {
    if !spec.parent_job.is_empty() {
        let parent = quoted(&spec.parent_job);
        let why = format!("it is not followed, because the job runs after {parent}");
        return vec![format!("schedule: {why}")];
    }
    let mut warnings: Vec<String> =
        expression.warnings.iter().map(|warning| format!("schedule: {warning}")).collect();
    warnings.extend(cron::explain::about_seconds(expression).map(|it| format!("schedule: {it}")));
    if let Some(warning) = cron::explain::about_days(expression) {
        warnings.push(format!("schedule: {warning}; the first Tuesday of a month is TUE#1"));
    }
    let traits = JobTraits { zone, name: &spec.name, anchor: context.now };
    let schedule = &expression.schedule;
    // With a short interval, nobody cares at which minute the runs come.
    if spec.starts_at.is_some()
        && schedule.is_every()
        && let Some(first) = schedule.next_after(context.now, &traits)
        && first - context.now >= 3_600
    {
        let why = "@every counts from the time at which its schedule is stored, not from this one; \
                   for a certain day or hour, use a schedule with fields";
        warnings.push(format!("starts_at: {why}"));
    }
    let after = spec.starts_at.map_or(context.now, |at| context.now.max(at.second().plus(-1)));
    let is_in_time = |due: &Second| spec.expires_at.is_none_or(|expires| *due <= expires.second());
    if !schedule.is_manual() && schedule.next_after(after, &traits).filter(is_in_time).is_none() {
        warnings.push(warnings::NEVER_FIRES.into());
    }
    warnings
}

/// Checks the keys that depend on what starts the job, and returns a warning about them.
fn check_starts(
    spec: &Spec,
    schedule: Option<&Schedule>,
    now: Second,
) -> Result<Option<String>, DefinitionError> {
    let schedule = if spec.parent_job.is_empty() { schedule } else { None };
    spec.params.check_declarations(schedule.is_some_and(Schedule::is_manual))?;
    match schedule.filter(|schedule| !schedule.is_manual()) {
        Some(schedule) => spread::check(spec, schedule, now).map(|()| None),
        None => Ok(spec.spread.map(|_| "spread: has no effect on a job without due times".into())),
    }
}

fn check_parent(spec: &Spec) -> Result<(), DefinitionError> {
    if spec.parent_job.is_empty() {
        return Ok(());
    }
    let invalid = |detail: String| DefinitionError::new("parent_job", detail);
    check_job_name(&spec.parent_job).map_err(|why| invalid(why.to_string()))?;
    if spec.parent_job == spec.name {
        Err(invalid("a job can't run after itself; name another".into()))
    } else {
        Ok(())
    }
}

/// A hint for an error message about the missing `key`, if the body has an unknown key with a
/// similar name.
fn misspelt(key: &str, unknown: &Map<String, Value>) -> String {
    let suggestion = bellwether_base::text::nearest(key, unknown.keys().map(String::as_str));
    suggestion.map_or(String::new(), |suggestion| {
        format!("; the body has {} instead", quoted(suggestion))
    })
}

fn check_command(spec: &Spec, unknown: &Map<String, Value>) -> Result<(), DefinitionError> {
    if spec.executor == Executor::Http {
        return http::check(spec).and_then(|()| check_secrets(spec));
    }
    if !spec.unit.is_empty() {
        return Ok(());
    }
    if spec.command.trim().is_empty() {
        let suggestion = misspelt("command", unknown);
        let detail = format!("is missing; give the program to run{suggestion}");
        return Err(DefinitionError::new("command", detail));
    }
    if spec.shell == Shell::None {
        spec.argv().map_err(|why| DefinitionError::at("command", &why))?;
    }
    Ok(())
}

fn check_times(spec: &Spec) -> Result<(), DefinitionError> {
    match (spec.starts_at, spec.expires_at) {
        (Some(starts), Some(expires)) if expires <= starts => {
            let starts = civil::format_utc(starts);
            Err(DefinitionError::new(
                "expires_at",
                format!("must be later than starts_at, {starts}"),
            ))
        }
        _ => Ok(()),
    }
}

/// Checks that a job has only one limit on its number of nodes. If a tag has a count, `run_on` must
/// be "all".
fn check_targets(spec: &mut Spec, run_on_given: bool, anew: bool) -> Result<(), DefinitionError> {
    let Some((key, count)) = spec.counted_tag() else { return Ok(()) };
    let key = quoted(key);
    if !run_on_given && anew {
        spec.run_on = RunOn::All;
    }
    if spec.run_on != RunOn::All {
        let why = format!("whose count {count} says how many nodes run it");
        let detail = format!("must be \"all\" beside the tag {key}, {why}");
        return Err(DefinitionError::new("run_on", detail));
    }
    Ok(())
}

/// The first keys of `unknown`, as a response lists them.
pub fn listed_keys(unknown: &Map<String, Value>) -> Vec<String> {
    unknown.keys().take(IGNORED_MAX).map(|key| header_text(key)).collect()
}

/// Makes an unknown key safe for a header that lists keys with commas between them.
fn header_text(key: &str) -> String {
    let safe = |c: char| if c.is_ascii_graphic() && c != ',' { c } else { '?' };
    key.chars().take(IGNORED_MAX_CHARS).map(safe).collect()
}

#[cfg(test)]
mod tests;
