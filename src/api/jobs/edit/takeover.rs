//! Checks a PATCH that gives a job another user.
//!
//! The former user may have written the keys that the job keeps, such as `env` and `notify`. A
//! client that defines a job may not even know that its name is taken.

use bellwether_base::text::quoted;
use bellwether_job::{Context, Draft, JobField, Mode, Spec, ValidJob, differences};

use crate::error::ApiError;
use crate::{Call, conflict};

/// Whether `sent` may change the user of a job.
pub(super) fn names_user(sent: &Draft) -> bool {
    sent.has("run_as_user") || sent.has("executor_config")
}

/// Checks that `sent` may make `new` of `old`. Returns a warning that names the keys which the new
/// user gets from the old one.
///
/// # Errors
/// 409 if there are such keys although `sent` says what is to run, and names no version.
pub(super) fn check(
    call: &Call<'_>,
    sent: &Draft,
    (old, new): (&Spec, &ValidJob),
    context: &Context<'_>,
) -> Result<Option<String>, ApiError> {
    let names_version = call.headers().get("If-Match").is_some_and(|tags| !tags.contains('*'));
    if old.run_as_user == new.spec().run_as_user || names_version {
        return Ok(None);
    }
    // What the request would make of a job that nobody else has written.
    let name = Some(&*old.name);
    let alone = sent.clone().finish(None, Mode::Replace, name, context);
    let is_whole = alone.is_ok();
    let blank = Spec {
        name: old.name.clone(),
        schedule: "@manually".into(),
        command: "-".into(),
        ..Spec::default()
    };
    let own = alone.or_else(|_| sent.clone().finish(Some(&blank), Mode::Merge, name, context));
    let own = own.map_or_else(|_| blank.to_bytes(), |job| job.canonical().to_vec());
    let mut kept: Vec<String> =
        differences(&own, new.canonical()).into_iter().map(|(key, ..)| key).collect();
    // `zone` shows the value of `timezone`.
    kept.retain(|key| key != "zone" && !JobField::named(key).is_some_and(|it| it.is_inheritable));
    if kept.is_empty() {
        return Ok(None);
    }
    let kept = kept.join(", ");
    let user = user_of(old);
    if is_whole || sent.has("command") || old.command != new.spec().command {
        let detail = format!(
            "the job exists, runs as {user}, and would keep its {kept}; replace it with PUT, or \
             send its version in If-Match"
        );
        return Err(conflict(&detail).in_field("run_as_user").of_job(&*old.name));
    }
    if old.run_as_user.is_empty() {
        return Ok(None);
    }
    Ok(Some(format!("run_as_user: the job keeps keys that {user} may have written: {kept}")))
}

/// How a message names the user of a job.
pub(super) fn user_of(spec: &Spec) -> String {
    if spec.run_as_user.is_empty() { "the default user".into() } else { quoted(&spec.run_as_user) }
}
