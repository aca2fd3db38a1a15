//! One entry of the audit log, and how a change becomes one.
//!
//! Servers of different versions must write the same bytes for the same change, or their hashes
//! differ. Therefore a new key may appear only in entries of a new record schema.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use bellwether_base::time::{Second, Wall};
use bellwether_job::fields::params::ParamValues;
use bellwether_job::fields::processors::Processors;
use bellwether_job::fields::value::MASK;
use bellwether_job::{ALL_FIELDS, MaskRules, Spec};
use bellwether_json::object::{is_default, json_struct};
use bellwether_json::rfc3339;
use bellwether_json::string::JsonStr;

use super::LogName;
use super::actor::Actor;
use crate::store::{AuditDetails, AuditEntry, AuditEvent};

/// The action of an entry that stands for entries that are not there.
pub const GAP: &str = "gap";
/// The action of a refused request.
pub const REFUSE: &str = "refuse";

/// The reasons for a gap.
pub(super) const EXPIRED: &str = "expired";
pub(super) const LOST: &str = "lost";
pub(super) const DAMAGED: &str = "damaged";

json_struct! {
    /// One line of the audit log.
    pub struct LogEntry {
        /// The number of the entry in its log, from 1. A gap has the last number that it covers.
        pub number: u64,
        /// changes, runs, refusals or node.
        pub log: JsonStr<'static>,
        /// When it happened. A gap has the time of the entry before it, if that is known.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub time: Option<Wall>,
        /// The name of the local user or of the token.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub user: JsonStr<'static>,
        /// The ID of a local user.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub uid: Option<u32>,
        /// The user who has logged in and then become `user`, as with sudo.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub login: JsonStr<'static>,
        /// The ID of that user.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub login_uid: Option<u32>,
        /// proxy, if the sign-on proxy has named the user.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub via: JsonStr<'static>,
        /// The address that the request came from; missing for a Unix socket.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub from: JsonStr<'static>,
        /// What was done, refuse, or gap.
        pub action: JsonStr<'static>,
        /// The job, the job and its run, the node, the note of a pause, or a rule of access.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub name: JsonStr<'static>,
        /// The version of the job after the change; the journal index for other changes.
        #[serde(skip_serializing_if = "is_default")]
        pub version: u64,
        /// The keys of the job that have changed.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub changes: Vec<KeyChange>,
        /// The version that a rollback has stored again.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub rolled_back_to: Option<u64>,
        /// The due time that a rerun repeats, or the start of a planned silence.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub scheduled_for: Option<Wall>,
        /// When a pause or a silence ends.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub until: Option<Wall>,
        /// The time from which an enabled job owes its due times, if that is in the past.
        #[serde(skip_serializing_if = "Option::is_none")]
        #[serde(with = "rfc3339")]
        pub since: Option<Wall>,
        /// What a run or rerun has overridden: pause or lost_run.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub force: JsonStr<'static>,
        /// The values of the parameters of a run or rerun.
        #[serde(skip_serializing_if = "ParamValues::is_empty")]
        pub params: ParamValues,
        /// Whether a deletion has also ended the processes of the job.
        #[serde(skip_serializing_if = "is_default")]
        pub kill: bool,
        /// The note of a silence, what a rule of access gives, or more about the action.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub note: JsonStr<'static>,
        /// The node whose own log has the entry.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub node: JsonStr<'static>,
        /// The method and the path of a refused request; missing if there were various ones.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub request: JsonStr<'static>,
        /// The status of the response to a refused request.
        #[serde(skip_serializing_if = "is_default")]
        pub status: u16,
        /// How many requests were refused, or how many entries a gap covers.
        #[serde(skip_serializing_if = "is_default")]
        pub count: u64,
        /// Why a request was refused; or why there is a gap: expired, lost or damaged.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub reason: JsonStr<'static>,
        /// The SHA-256 of the line before this one. A gap that is not stored has none.
        #[serde(skip_serializing_if = "JsonStr::is_empty")]
        pub previous: JsonStr<'static>,
    }

    /// A key of a job that has changed. The strings in `old` and `new` are not escaped.
    pub struct KeyChange {
        /// The key, or a part of it such as env.PATH.
        pub key: JsonStr<'static>,
        /// The value before the change; null for the default.
        pub old: Value,
        /// The value after the change; null for the default.
        pub new: Value,
    }
}

/// A change on its way to the archive. Unlike an [`AuditEvent`], another thread can own it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AuditedChange {
    /// The number of its entry.
    pub number: u64,
    /// Who has done what.
    pub entry: AuditEntry,
    /// The canonical definition of the job before the change; empty if there is none.
    pub before: Vec<u8>,
    /// The same after the change.
    pub after: Vec<u8>,
    /// The other values of the request.
    pub details: AuditDetails,
    /// The newest masks that all servers had.
    pub masks: MaskRules,
    /// Whether all servers knew that `finalCode` and `redirects` are no secrets.
    pub shows_callback_keys: bool,
}

impl From<AuditEvent> for AuditedChange {
    fn from(event: AuditEvent) -> Self {
        let AuditEvent { number, entry, before, after, details, masks, shows_callback_keys } =
            event;
        let bytes = |spec: Option<std::rc::Rc<[u8]>>| spec.as_deref().unwrap_or_default().to_vec();
        Self {
            number,
            entry: (*entry).clone(),
            before: bytes(before),
            after: bytes(after),
            details,
            masks,
            shows_callback_keys,
        }
    }
}

impl AuditedChange {
    /// The log that the change belongs to.
    pub fn log(&self) -> LogName {
        if self.entry.action.is_about_run() { LogName::Runs } else { LogName::Changes }
    }

    pub(super) fn into_entry(self) -> LogEntry {
        let log = self.log();
        let AuditEntry { index, wall, actor, action, subject } = self.entry;
        LogEntry {
            action: action.name().into(),
            name: subject.into(),
            version: index.0,
            changes: masked_changes(
                &self.before,
                &self.after,
                self.masks,
                self.shows_callback_keys,
            ),
            rolled_back_to: self.details.rolled_back_to,
            scheduled_for: self.details.due.map(Second::wall),
            until: self.details.until.map(Second::wall),
            since: self.details.since.map(Second::wall),
            force: self.details.force.map_or("", |force| force.name()).into(),
            params: ParamValues(self.details.params),
            kill: self.details.kill,
            note: self.details.note.into(),
            ..LogEntry::by(&actor, log, self.number, wall)
        }
    }
}

impl LogEntry {
    /// An entry without an action.
    pub(super) fn by(actor: &str, log: LogName, number: u64, time: Wall) -> Self {
        let actor = Actor::parse(actor);
        Self {
            number,
            log: log.name().into(),
            time: Some(time),
            user: actor.user.to_owned().into(),
            uid: actor.uid,
            login: actor.login.to_owned().into(),
            login_uid: actor.login_uid,
            via: actor.via.to_owned().into(),
            from: actor.address().to_owned().into(),
            ..Self::default()
        }
    }

    /// The entry that stands for the entries from `first` to `last`.
    pub(super) fn gap(log: LogName, first: u64, last: u64, reason: &'static str) -> Self {
        Self {
            number: last,
            log: log.name().into(),
            action: GAP.into(),
            count: last - first + 1,
            reason: reason.into(),
            ..Self::default()
        }
    }

    /// Whether the entry stands for entries that are not there.
    pub fn is_gap(&self) -> bool {
        self.action == GAP
    }

    /// The first number that the entry covers.
    pub fn first(&self) -> u64 {
        let others = if self.is_gap() { self.count.saturating_sub(1) } else { 0 };
        self.number.saturating_sub(others)
    }
}

/// The keys in which two canonical definitions differ. A secret that has changed is listed, with
/// its values masked.
pub fn changes(before: &[u8], after: &[u8]) -> Vec<KeyChange> {
    masked_changes(before, after, MaskRules::Narrow, true)
}

/// With former `masks`, the result must stay what older servers write.
fn masked_changes(
    before: &[u8],
    after: &[u8],
    masks: MaskRules,
    shows_callback_keys: bool,
) -> Vec<KeyChange> {
    let without_secrets = |definition: &[u8]| {
        let masked =
            |spec: Spec| if shows_callback_keys { spec.masked() } else { spec.masked_by(masks) };
        Spec::from_bytes(definition)
            .map(|spec| object(&masked(spec).to_bytes()))
            .unwrap_or_default()
    };
    let old = object(before);
    let new = object(after);
    let mut masked = None;
    let mut found = Vec::new();
    // A definition has few of the keys, and this is faster than a lookup of each.
    let keys = Vec::from_iter(old.keys().chain(new.keys()).map(String::as_str));
    for field in ALL_FIELDS.iter().filter(|field| field.key != "name" && keys.contains(&field.key))
    {
        let values = [&old, &new].map(|job| job.get(field.key).unwrap_or(&Value::Null));
        if values[0] == values[1] {
            continue;
        }
        let is_masked = field.is_secret || (field.key == "command" && masks >= MaskRules::ByType);
        let shown = if is_masked {
            let jobs = masked.get_or_insert_with(|| [before, after].map(without_secrets));
            jobs.each_ref().map(|job| job.get(field.key).unwrap_or(&Value::Null))
        } else {
            values
        };
        found.extend(parts(field.key, values, shown, masks));
        if masks != MaskRules::ByExecutor && field.key == "processors" {
            found.extend(change_of_directory(values));
        }
    }
    found
}

/// Stored `processors` have the directory of `files` in the name of a key without a value.
fn change_of_directory(processors: [&Value; 2]) -> Option<KeyChange> {
    let [old, new] = processors.map(|stored| Processors::of_stored(stored).files);
    let shown = |directory: &str| if directory.is_empty() { Value::Null } else { MASK.into() };
    let key = "processors.files.log_dir".into();
    if old == new { None } else { Some(KeyChange { key, old: shown(&old), new: shown(&new) }) }
}

/// One change for a value, or one for each changed part of an object.
fn parts(key: &str, values: [&Value; 2], shown: [&Value; 2], masks: MaskRules) -> Vec<KeyChange> {
    if !values.iter().all(|value| value.is_object() || value.is_null()) {
        return vec![change(key.to_owned(), values, shown)];
    }
    let names: BTreeSet<&String> =
        values.iter().filter_map(|value| value.as_object()).flat_map(Map::keys).collect();
    let changed = names.into_iter().filter(|name| values[0][name] != values[1][name]);
    let mut found = Vec::new();
    for name in changed {
        let values = values.map(|all| &all[name]);
        let label = part_label(key, name, values, masks);
        found.push(change(format!("{key}.{label}"), values, shown.map(|all| &all[name])));
    }
    found
}

/// What everybody may see of the `name` of a part of `key`, whose old and new `values` differ.
pub fn shown_changed_part<'n>(key: &str, name: &'n str, values: [&Value; 2]) -> &'n str {
    part_label(key, name, values, MaskRules::Narrow)
}

fn part_label<'n>(key: &str, name: &'n str, values: [&Value; 2], masks: MaskRules) -> &'n str {
    let mut texts = values.into_iter().filter_map(Value::as_str);
    if texts.any(|text| masks.shown_part(key, name, text) == MASK) { MASK } else { name }
}

fn change(key: String, values: [&Value; 2], shown: [&Value; 2]) -> KeyChange {
    let old = shown_or_mask(values[0], shown[0]);
    let new = shown_or_mask(values[1], shown[1]);
    KeyChange { key: key.into(), old, new }
}

/// A definition that cannot be read cannot be masked either: `shown` is then null.
fn shown_or_mask(value: &Value, shown: &Value) -> Value {
    if shown.is_null() && !value.is_null() { MASK.into() } else { shown.clone() }
}

fn object(definition: &[u8]) -> Map<String, Value> {
    serde_json::from_slice(definition).unwrap_or_default()
}
