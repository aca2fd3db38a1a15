//! A definition that may be stored. Only this module can make one, so that no change of a job can
//! skip validation.

use std::time::Duration;

use serde_json::{Map, Value};

use bellwether_base::time::Wall;

use super::error::DefinitionError;
use super::spec::reader::SpecReader;
use super::spec::{ALL_FIELDS, JobField, SPEC_MAX_BYTES, Spec};
use super::traps::lasting;

/// A valid definition, with the remarks for the response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ValidJob {
    pub(super) spec: Spec,
    pub(super) canonical: Vec<u8>,
    /// Where `run_on` comes from; `None` if that stays as it is in the stored job.
    pub run_on_origin: Option<RunOnOrigin>,
    /// Whether `run_on` is only a guess until [`ValidJob::choose_hosts`] has seen the parent job.
    pub awaits_parent_hosts: bool,
    /// Whether a default has just decided on how many of the nodes with its tags it runs.
    pub(super) has_default_for_tags: bool,
    /// Whether it comes from a backup or an export that has not given it an empty directory.
    pub starts_in_root: bool,
    /// Whether a file of `job apply` disables the job.
    pub is_disabled_by_file: bool,
    /// Why the definition must be refused, unless it is from a backup: see [`traps`](crate::traps).
    pub traps: Vec<DefinitionError>,
    /// The same, unless the stored job has this command and this shell.
    pub command_trap: Option<DefinitionError>,
    /// At most [`IGNORED_MAX`](super::format::request::IGNORED_MAX) unknown keys, for a response
    /// header. They have only visible ASCII characters and no commas.
    pub ignored: Vec<String>,
    /// Warnings for the user, including those about the command that
    /// [`lasting`](super::warnings::lasting) also gives.
    pub warnings: Vec<String>,
}

/// Where the `run_on` of a job comes from. The definition does not say that.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RunOnOrigin {
    /// A default of the agent.
    Default,
    /// A client has given it.
    Chosen,
    /// The job was restored, or stored by a version that did not note this.
    Unknown,
}

impl ValidJob {
    /// `stored` is the canonical form of the job that this one replaces.
    ///
    /// # Errors
    /// The first trap. If the command is unchanged, those that `status` reports do not count, and
    /// neither does the [`command_trap`](Self::command_trap).
    pub fn check_traps(&self, stored: Option<&[u8]>) -> Result<(), DefinitionError> {
        self.spec.check_day_steps(stored)?;
        let Some(first) = self.traps.first().or(self.command_trap.as_ref()) else { return Ok(()) };
        let Spec { command, shell, executor, .. } = &self.spec;
        let Some(stored) = stored.and_then(|it| Spec::from_bytes(it).ok()) else {
            return Err(first.clone());
        };
        if (&stored.command, &stored.shell, &stored.executor) != (command, shell, executor) {
            return Err(first.clone());
        }
        let known = lasting(&stored);
        match self.traps.iter().find(|trap| !known.contains(trap)) {
            Some(trap) => Err(trap.clone()),
            None => Ok(()),
        }
    }

    /// Gives the job another `start_deadline`.
    pub fn set_start_deadline(&mut self, deadline: Duration) {
        self.spec.start_deadline = deadline;
        self.spec.sent.values.remove("start_deadline");
        self.canonical = self.spec.to_bytes();
    }

    /// The last step of validation, for a `spec` whose values are checked. `stored` is the job that
    /// it replaces.
    ///
    /// # Errors
    /// If the definition is too large.
    pub(super) fn new(mut spec: Spec, stored: Option<&Spec>) -> Result<Self, DefinitionError> {
        let warnings = clear_disabling(&mut spec, stored);
        let mut job = Self::unchecked(spec, warnings);
        if excess_size(&job.canonical).is_some() && !job.spec.sent.is_empty() {
            job.spec.sent.values.clear();
            job.canonical = job.spec.to_bytes();
        }
        match excess_size(&job.canonical) {
            None => Ok(job),
            Some(size) => Err(DefinitionError::of_whole(format!(
                "the job is {size} bytes long as it is stored, at most {SPEC_MAX_BYTES} are allowed"
            ))),
        }
    }

    /// Takes `spec` as valid, without a check of its size.
    pub(super) fn unchecked(spec: Spec, warnings: Vec<String>) -> Self {
        Self {
            canonical: spec.to_bytes(),
            spec,
            run_on_origin: None,
            awaits_parent_hosts: false,
            has_default_for_tags: false,
            starts_in_root: false,
            is_disabled_by_file: false,
            traps: Vec::new(),
            command_trap: None,
            ignored: Vec::new(),
            warnings,
        }
    }

    /// The `stored` job with the values that `keys` has for `disabled`, `note` and
    /// `disabled_reason`, and with `until` as its `disabled_until`. Null keeps a value. The other
    /// keys of the job are not checked again: it must be possible to disable a job that would be
    /// refused today.
    ///
    /// # Errors
    /// If one of these values is invalid.
    pub fn annotated(
        stored: &Spec,
        keys: &Map<String, Value>,
        until: Option<Wall>,
    ) -> Result<Self, DefinitionError> {
        let mut spec = stored.clone();
        for field in ALL_FIELDS.iter().filter(|field| is_annotation(field)) {
            if let Some(value) = keys.get(field.key).filter(|value| !value.is_null()) {
                (field.read)(&mut spec, field.key, value)?;
            }
        }
        spec.set_disabled_until(until);
        let warnings = clear_disabling(&mut spec, Some(stored));
        Ok(Self::unchecked(spec, warnings))
    }

    /// The earlier definition `spec`, to replace `stored` at `now`. It is not checked again. An
    /// existing job stays enabled or disabled as it is; a deleted one is enabled if its
    /// `disabled_until` has passed.
    pub fn rolled_back(mut spec: Spec, stored: Option<&Spec>, now: Wall) -> Self {
        if let Some(stored) = stored {
            spec.disabled = stored.disabled;
            spec.set_disabled_until(stored.disabled_until);
            spec.disabled_reason.clone_from(&stored.disabled_reason);
        } else if spec.disabled_until.is_some_and(|until| until <= now) {
            spec.disabled = false;
            clear_disabling(&mut spec, None);
        }
        let mut warnings = Vec::new();
        if spec.disabled {
            warnings.push("disabled: the job stays disabled".into());
        }
        Self::unchecked(spec, warnings)
    }

    /// The same job for the account `uid` of its user.
    pub fn of_account(&self, uid: u32) -> Self {
        let mut job = self.clone();
        job.spec.run_as_uid = Some(uid);
        job.spec.sent.values.remove("run_as_uid");
        job.canonical = job.spec.to_bytes();
        job
    }

    /// The definition.
    pub fn spec(&self) -> &Spec {
        &self.spec
    }

    /// The canonical form of the definition.
    pub fn canonical(&self) -> &[u8] {
        &self.canonical
    }
}

impl Spec {
    /// Sets the end of the suspension. The spelling in which a client sent another one is dropped.
    pub fn set_disabled_until(&mut self, until: Option<Wall>) {
        if self.disabled_until != until {
            self.sent.values.remove("disabled_until");
        }
        self.disabled_until = until;
    }
}

/// Removes the reason for disabling and its end from an enabled job. Returns a warning for each of
/// them that is new.
fn clear_disabling(spec: &mut Spec, stored: Option<&Spec>) -> Vec<String> {
    if spec.disabled {
        return Vec::new();
    }
    let reason = std::mem::take(&mut spec.disabled_reason);
    let until = spec.disabled_until;
    spec.set_disabled_until(None);
    let has_reason = !reason.is_empty() && stored.is_none_or(|old| old.disabled_reason != reason);
    let has_end = until.is_some() && stored.is_none_or(|old| old.disabled_until != until);
    let mut warnings = Vec::new();
    for (key, is_new) in [("disabled_reason", has_reason), ("disabled_until", has_end)] {
        if is_new {
            warnings.push(format!("{key}: is not stored, because the job is enabled"));
        }
    }
    warnings
}

/// Whether enabling and disabling a job may change the field. No other key depends on these, and
/// they do not count towards [`SPEC_MAX_BYTES`]. So every job can be disabled.
fn is_annotation(field: &JobField) -> bool {
    field.is_suspension || field.key == "note"
}

/// The size of a definition without its annotations, if that exceeds [`SPEC_MAX_BYTES`].
fn excess_size(canonical: &[u8]) -> Option<usize> {
    if canonical.len() <= SPEC_MAX_BYTES {
        return None;
    }
    let mut size = canonical.len();
    let mut reader = SpecReader::new(canonical);
    for (at, field) in ALL_FIELDS.iter().enumerate() {
        let value = reader.json_at(at);
        if is_annotation(field) && value != field.stored_default.as_bytes() {
            size -= ",".len() + field.label.len() + value.len();
        }
    }
    (size > SPEC_MAX_BYTES).then_some(size)
}
