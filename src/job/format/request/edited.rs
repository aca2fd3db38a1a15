//! Finds what a client has changed in a job object that it sends back.
//!
//! A job object has some values twice: under their own key, and in Dkron's `executor_config`. A
//! client edits one copy. The other one is then as in the version that the client has read, and
//! must not undo the edit.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::{Draft, is_unset};
use crate::dkron::as_sent::CONFIG;
use crate::dkron::spelling::Mode;
use crate::fields::config::URL;
use crate::fields::limits::TOTAL_MEMORY;
use crate::fields::policy::RunOn;
use crate::fields::url::Url;
use crate::format::canonical;
use crate::spec::{ALL_FIELDS, Spec, split_tag};

/// The job objects that a client may have read: with secrets, and with masks.
struct Shown([Value; 2]);

impl Shown {
    fn of(spec: &Spec) -> Self {
        Self([spec.to_bytes(), spec.masked().to_bytes()].map(|stored| {
            let mut json = Vec::new();
            canonical::show(&stored, &mut json);
            json.push(b'}');
            serde_json::from_slice(&json).unwrap_or_default()
        }))
    }

    /// Whether `body` has another value at the JSON pointer `path`.
    fn is_edited(&self, body: &Value, path: &str, mode: Mode) -> bool {
        let sent = body.pointer(path);
        if sent.is_none() && mode == Mode::Merge {
            return false;
        }
        self.0.iter().all(|shown| unless_empty(shown.pointer(path)) != unless_empty(sent))
    }
}

impl Draft {
    /// The `id` and the `version` of the job object that the body is a copy of, if it names them.
    pub fn origin(&self) -> (Option<&str>, Option<u64>) {
        let id = self.object.get("id").and_then(Value::as_str);
        (id, self.object.get("version").and_then(Value::as_u64))
    }

    /// Removes the other copy of each value that the client has edited in the definition `read`.
    pub fn drop_stale_copies(&mut self, read: &Spec, mode: Mode) {
        let Some(Value::Object(config)) = self.object.get(CONFIG) else { return };
        // A client that leaves out one of the two forms has not removed its values.
        let has_config = config.contains_key("command") || config.contains_key(URL);
        let own_mode = if self.has("command") { mode } else { Mode::Merge };
        let config_mode = if has_config { mode } else { Mode::Merge };
        let shown = Shown::of(read);
        let mut body = Value::Object(std::mem::take(&mut self.object));
        for field in ALL_FIELDS {
            let Some(key) = field.dkron else { continue };
            let own = own_path(field.key, read);
            let in_config = format!("/{CONFIG}/{key}");
            let is_own_edited = shown.is_edited(&body, &own, own_mode);
            let is_config_edited = shown.is_edited(&body, &in_config, config_mode);
            if is_own_edited == is_config_edited {
                continue;
            }
            let (edited, stale) = if is_own_edited { (own, in_config) } else { (in_config, own) };
            // No job is without a command, so an empty one only leaves it to the other copy.
            if field.key == "command" && unless_empty(body.pointer(&edited)).is_none() {
                continue;
            }
            if let Some(value) = body.pointer_mut(&stale) {
                *value = Value::Null;
            }
            if field.key == "limits" && is_config_edited {
                copy_mem_limit(&mut body, &edited);
            }
        }
        if let Value::Object(object) = body {
            self.object = object;
        }
    }

    /// Whether the body has a `run_on` that is not just that of the definition `read`.
    pub fn chooses_run_on(&self, read: Option<&Spec>) -> bool {
        let Some(sent) = unless_empty(self.object.get("run_on")) else { return false };
        read.is_none_or(|read| Shown::of(read).0[0]["run_on"] != *sent)
    }

    /// Whether the body has any tags.
    pub fn has_tags(&self) -> bool {
        unless_empty(self.object.get("tags")).is_some()
    }

    /// Whether a tag in the body says how many nodes run the job.
    pub fn has_counted_tag(&self) -> bool {
        let tags = self.object.get("tags").and_then(Value::as_object);
        let mut values = tags.into_iter().flatten().filter_map(|(_, value)| value.as_str());
        values.any(|value| split_tag(value).1.is_some())
    }

    /// Gives a body without `run_on` that of the `stored` job, if it has the tags of that job and
    /// does not [outdate](Self::outdates_run_on) it. Returns whether it did.
    pub fn keep_run_on(&mut self, stored: &Spec) -> bool {
        if self.sets("run_on")
            || !self.has_tags_of(stored)
            || self.outdates_run_on(stored, Mode::Replace)
        {
            return false;
        }
        let word = match stored.run_on {
            RunOn::All => "all",
            RunOn::Any => "any",
            RunOn::Parent => "parent",
            RunOn::Count(_) => return false,
        };
        self.set_default("run_on", None, word);
        true
    }

    /// Whether the `run_on` that a default has given to the `stored` job would be wrong for the
    /// parent job, the tags, the `rolling` or the URL in the body.
    pub fn outdates_run_on(&self, stored: &Spec, mode: Mode) -> bool {
        let is_kept = |key| mode == Mode::Merge && !self.has(key);
        let parent = self.object.get("parent_job").and_then(Value::as_str).unwrap_or_default();
        let is_moved = !is_kept("parent_job") && parent != stored.parent_job;
        let is_retagged = !is_kept("tags") && !self.has_tags_of(stored);
        let rolls = unless_empty(self.object.get("rolling")).is_some_and(|count| *count != 0);
        let url = self.object.get(CONFIG).and_then(|config| config.get(URL)?.as_str());
        if let Some(url) = url.and_then(|text| Url::parse(text).ok())
            && stored.leaves_count_to_default()
            && url.is_loopback() == stored.calls_other_host()
        {
            return true;
        }
        match stored.run_on {
            RunOn::Parent => is_moved || is_retagged || rolls,
            RunOn::Any => rolls || (is_moved && !parent.is_empty() && stored.tags.is_empty()),
            RunOn::All | RunOn::Count(_) => false,
        }
    }

    fn has_tags_of(&self, stored: &Spec) -> bool {
        let tags = self.object.get("tags").and_then(Value::as_object);
        let tags = tags.into_iter().flatten().map(|(key, value)| (key, value.as_str()));
        let stored_tags = stored.tags.iter().map(|(key, value)| (key, Some(value.as_str())));
        BTreeMap::from_iter(tags).into_iter().eq(stored_tags)
    }

    /// Leaves `run_on` to the default.
    pub fn reset_run_on(&mut self) {
        self.object.insert("run_on".into(), Value::Null);
    }
}

/// Where a job object has the value that Dkron's key for the field `key` stands for.
fn own_path(key: &str, read: &Spec) -> String {
    match key {
        "limits" if read.limits.run.memory == read.limits.mem_limit() => {
            format!("/limits/{TOTAL_MEMORY}")
        }
        "limits" => "/limits/memory".into(),
        _ => format!("/{key}"),
    }
}

/// The other `limits` stay in the body, so they must agree with the `mem_limit` at `path`.
fn copy_mem_limit(body: &mut Value, path: &str) {
    let Some(limit) = unless_empty(body.pointer(path)) else { return };
    if let Ok(Value::Object(new)) = crate::dkron::memory_limit(path, limit)
        && let Some(Value::Object(limits)) = body.get_mut("limits")
    {
        limits.extend(new);
    }
}

fn unless_empty(value: Option<&Value>) -> Option<&Value> {
    value.filter(|value| !is_unset(value) && !value.as_object().is_some_and(Map::is_empty))
}
