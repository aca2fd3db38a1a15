//! Prints what a change of several jobs has done, or would do: a line for each job that is not as
//! before, the keys that change, and the counts.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use bellwether_api::ErrorCode;
use bellwether_api_types::types::RestoreResult::{
    self, Created, LeftOut, Pause, Removed, Replaced, Skipped, Unchanged,
};
use bellwether_api_types::types::RestoredJob;
use bellwether_base::text::escape_control;
use bellwether_job::fields::value::{MASK, Word};
use bellwether_job::{ALL_FIELDS, masked_command};
use bellwether_json::object::ToJson;
use bellwether_json::rfc3339;
use bellwether_scheduler::audit::shown_changed_part;

use super::table::{Format, each};
use crate::client::ApiRequest;
use crate::client::failure::Failure;
use crate::context::{CliContext, named_jobs};

/// Collects the results of a restore while they arrive.
pub(crate) struct RestoreSummary<'a, 'b> {
    cx: &'a CliContext<'b>,
    counts: BTreeMap<RestoreResult, usize>,
    /// The warnings that were printed, each with the further jobs that have it.
    warnings: BTreeMap<String, Vec<String>>,
}

impl<'a, 'b> RestoreSummary<'a, 'b> {
    pub(crate) fn new(cx: &'a CliContext<'b>) -> Self {
        Self { cx, counts: BTreeMap::new(), warnings: BTreeMap::new() }
    }

    /// Prints the result of one job. `place` is its file and line, if it comes from one.
    pub(crate) fn add(
        &mut self,
        job: &RestoredJob<'_>,
        place: Option<&str>,
    ) -> Result<(), Failure> {
        let name = job.name.clone().unwrap_or_default();
        let Some(result) = job.result.known() else { return Ok(()) };
        *self.counts.entry(result).or_default() += 1;
        for warning in job.warnings.iter().map(ToString::to_string) {
            if result == Pause {
                log::warn!("{warning}");
            } else if let Some(further) = self.warnings.get_mut(&warning) {
                further.push(name.to_string());
            } else {
                log::warn!("{name}: {warning}");
                self.warnings.insert(warning, Vec::new());
            }
        }
        if self.is_json() {
            let separator = if self.counts.values().sum::<usize>() == 1 { b"[" } else { b"," };
            let row = [&separator[..], &without_secrets(job).to_json()].concat();
            return self.cx.print(&row).or_else(Failure::unless_closed_pipe);
        }
        let mark = match result {
            Created => '+',
            Replaced => '~',
            Removed => '-',
            LeftOut => '!',
            Skipped => '=',
            Unchanged | Pause => return Ok(()),
        };
        let changes = job.changes.as_deref().unwrap_or_default();
        let change_of = |key: &str| changes.iter().find(|change| change.key == key);
        let next = match self.cx.time(job.next.flatten()) {
            next if next.is_empty() || change_of("next").is_some() => String::new(),
            next => format!("next run: {next}"),
        };
        let mut out = format!("{mark} {name}");
        let error = job.error.as_ref().map_or(String::new(), ToString::to_string);
        for part in [place.unwrap_or_default(), &error, &next] {
            out += &if part.is_empty() { String::new() } else { format!("  {part}") };
        }
        out.push('\n');
        for change in changes {
            out += &match change.key.raw() {
                "next" => {
                    let time = |value: &Value| match self.cx.time(rfc3339::deserialize(value).ok())
                    {
                        time if time.is_empty() => Value::Null,
                        time => time.into(),
                    };
                    difference("next run", &time(&change.old), &time(&change.new))
                }
                key => difference(key, &change.old, &change.new),
            };
        }
        self.cx.print(out.as_bytes()).or_else(Failure::unless_closed_pipe)?;
        if change_of("disabled").is_some_and(|change| change.new == false) {
            let verb = if self.cx.line.is_dry_run() { "would be" } else { "is now" };
            log::warn!("{name} was disabled, and {verb} enabled");
        }
        Ok(())
    }

    /// Prints the counts. Returns whether anything has changed, or would change.
    pub(crate) fn finish(self) -> Result<bool, Failure> {
        for (warning, further) in &self.warnings {
            match further.as_slice() {
                [] => {}
                [name] => log::warn!("{name}: {warning}"),
                names => log::warn!("also {}: {warning}", named_jobs(names)),
            }
        }
        let count = |result| self.counts.get(&result).copied().unwrap_or(0);
        if self.is_json() {
            let end = if self.counts.is_empty() { "[]\n" } else { "]\n" };
            self.cx.print(end.as_bytes()).or_else(Failure::unless_closed_pipe)?;
        } else {
            let is_shown = |result| match result {
                Created | Replaced | Removed | Unchanged => true,
                LeftOut | Skipped => count(result) > 0,
                Pause => false,
            };
            let shown = RestoreResult::WORDS.iter().filter(|(result, _)| is_shown(*result));
            let counts = shown
                .map(|(result, word)| format!("{} {}", count(*result), word.replace('_', " ")));
            let counts = counts.collect::<Vec<_>>().join(", ");
            self.cx.report(&counts, &format!("be {counts}; nothing was changed"))?;
        }
        if count(Skipped) > 0 {
            log::info!("the jobs with = are skipped: only their source_file can define them");
        }
        Ok([Created, Replaced, Removed].into_iter().any(|result| count(result) > 0))
    }

    fn is_json(&self) -> bool {
        Format::of(self.cx) == Format::Json
    }
}

/// Asks for confirmation if the restore `request` would delete jobs. Returns their number, if the
/// agent can tell it in advance.
pub(crate) fn confirm_removals(
    cx: &CliContext<'_>,
    request: ApiRequest,
) -> Result<Option<usize>, Failure> {
    let preview = match cx.client.preview(request) {
        // A dry run has a lower limit than the restore itself.
        Err(failure) if failure.is(ErrorCode::TooManyJobs) => {
            return cx.confirm_deletion("the jobs that the input does not have").map(|()| None);
        }
        preview => preview?,
    };
    let mut names = Vec::new();
    each(preview, &mut |job: RestoredJob<'_>| {
        if let Some(name) = job.name
            && job.result.is(Removed)
        {
            names.push(name.to_string());
        }
        Ok(())
    })?;
    if !names.is_empty() {
        cx.confirm_deletion(&named_jobs(&names))?;
    }
    Ok(Some(names.len()))
}

/// The [`diff`] of a key, or of each changed part of an object. Values that may be secret are
/// masked, because this output often ends up in a log.
pub(crate) fn difference(key: &str, old: &Value, new: &Value) -> String {
    // Objects look the same if only their masked secrets differ.
    if let Some((before, after)) = old.as_object().zip(new.as_object())
        && old != new
    {
        let parts: BTreeSet<_> = before.keys().chain(after.keys()).collect();
        let changed = parts.into_iter().filter(|part| old[*part] != new[*part]);
        let mut lines = String::new();
        for part in changed {
            let name = shown_changed_part(key, part, [&old[part], &new[part]]);
            lines += &difference(&format!("{key}.{name}"), &old[part], &new[part]);
        }
        return lines;
    }
    let shown = |value: &Value| match value {
        Value::Array(_) | Value::Object(_) | Value::String(_) if is_secret(key) => MASK.into(),
        _ => masked(key, value),
    };
    diff(key, &shown(old), &shown(new))
}

/// Whether the values under `key`, which may be that of a part, may be secret.
fn is_secret(key: &str) -> bool {
    ALL_FIELDS.iter().any(|field| field.is_secret && key.split('.').next() == Some(field.key))
}

/// The value of `key` with masks in the place of the texts that may be secret.
fn masked(key: &str, value: &Value) -> Value {
    match value {
        Value::String(command) if key == "command" => masked_command(command).into(),
        _ if !is_secret(key) => value.clone(),
        Value::String(text) if !text.is_empty() => MASK.into(),
        Value::Array(items) => items.iter().map(|item| masked(key, item)).collect(),
        Value::Object(parts) => {
            let mut shown = Map::new();
            for (name, part) in parts {
                shown.insert(shown_changed_part(key, name, [part; 2]).into(), masked(key, part));
            }
            shown.into()
        }
        _ => value.clone(),
    }
}

fn without_secrets<'a>(job: &RestoredJob<'a>) -> RestoredJob<'a> {
    let mut shown = job.clone();
    for change in shown.changes.iter_mut().flatten() {
        change.old = masked(change.key.raw(), &change.old);
        change.new = masked(change.key.raw(), &change.new);
    }
    shown
}

/// The lines `- key = old` and `+ key = new`, as the dashboard has them. Null has no line.
pub(crate) fn diff(key: &str, old: &Value, new: &Value) -> String {
    let mut lines = String::new();
    for (sign, value) in [('-', old), ('+', new)] {
        let text = match value {
            Value::Null => continue,
            Value::String(text) if !text.is_empty() => text.clone(),
            other => other.to_string(),
        };
        lines += &escape_control(&format!("    {sign} {key} = {text}"));
        lines.push('\n');
    }
    lines
}

#[cfg(test)]
mod tests {
    use bellwether_api_types::types::JobDifference;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_difference_names_the_parts_that_change_and_no_secret() {
        for (key, old, new, wanted) in [
            ("note", json!(""), json!("a\nb"), "- note = \"\"\n    + note = a\\nb"),
            ("tags", json!({"a": "1", "b": "2"}), json!({"a": "1"}), "- tags.b = 2"),
            (
                "env",
                json!({"PW": "1"}),
                json!({"PW": "2"}),
                "- env.PW = ********\n    + env.PW = ********",
            ),
            ("command", json!(null), json!("mysql -p2"), "+ command = mysql -p********"),
            ("env", json!({}), json!({"PW": "2"}), "+ env.PW = ********"),
            (
                "env",
                json!({"PW": "*"}),
                json!({"PW": "*"}),
                "- env = ********\n    + env = ********",
            ),
            (
                "notify",
                json!([]),
                json!([{"webhook": "x"}]),
                "- notify = ********\n    + notify = ********",
            ),
        ] {
            assert_eq!(difference(key, &old, &new), format!("    {wanted}\n"));
        }
    }

    #[test]
    fn the_changes_in_json_keep_their_form_and_have_no_secret() {
        for (key, value, wanted) in [
            ("tags", json!({"a": "1"}), json!({"a": "1"})),
            ("env", json!({"PW": "1", "A:b": "2"}), json!({"PW": MASK, MASK: MASK})),
            (
                "notify",
                json!([{"webhook": "x", "after": 2}]),
                json!([{"webhook": MASK, "after": 2}]),
            ),
            ("executor_config", json!({"url": "x", "body": ""}), json!({"url": MASK, "body": ""})),
            ("command", json!("mysql -p2"), json!("mysql -p********")),
        ] {
            let change = JobDifference { key: key.into(), old: value.clone(), new: value };
            let job = RestoredJob { changes: Some(vec![change]), ..RestoredJob::default() };
            let shown = without_secrets(&job).changes.unwrap().remove(0);
            assert_eq!([shown.old, shown.new], [wanted.clone(), wanted]);
        }
    }
}
