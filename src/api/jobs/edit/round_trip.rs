//! Compares a job object that a client sends back with the version that it has read.

use bellwether_job::{Concurrency, Draft, Mode, RunOn, RunOnOrigin, Spec};
use bellwether_scheduler::store::Job;

use crate::ApiView;

/// A warning if the whole job in a `PATCH` omits what `old` has. Dkron's Go client omits false and
/// empty values, and means to reset them.
pub(super) fn about_omitted(draft: &Draft, old: &Spec) -> Option<String> {
    let mut kept = Vec::new();
    for (key, is_set) in [
        ("disabled", old.disabled),
        ("tags", !old.tags.is_empty()),
        ("retries", old.retries > 0),
        ("parent_job", !old.parent_job.is_empty()),
        ("concurrency", old.concurrency != Concurrency::Allow),
        ("ephemeral", old.ephemeral),
        ("expires_at", old.expires_at.is_some()),
    ] {
        if is_set && !draft.has(key) {
            kept.push(key);
        }
    }
    if kept.is_empty() {
        return None;
    }
    let why = "unlike in Dkron, PATCH changes only the given keys; POST replaces the job";
    Some(format!("{}: kept as before; {why}", kept.join(", ")))
}

/// Removes from `draft` what would undo the client's edits of the job `name`. Returns where the
/// `run_on` of the result comes from.
pub(super) fn keep_edits(
    view: &ApiView<'_>,
    name: &str,
    mode: Mode,
    draft: &mut Draft,
) -> RunOnOrigin {
    let read = read_version(view, name, draft);
    if let Some(read) = &read {
        draft.drop_stale_copies(&read.spec, mode);
    }
    if draft.chooses_run_on(read.as_ref().map(|read| &read.spec)) {
        return RunOnOrigin::Chosen;
    }
    if mode == Mode::Merge
        && let Some(stored) = view.job_named(name)
    {
        let origin = stored.facts.ends.run_on_origin();
        let is_outdated = |spec: Spec| draft.outdates_run_on(&spec, mode);
        if origin == RunOnOrigin::Default
            && (draft.has_counted_tag() || Spec::from_bytes(&stored.spec).is_ok_and(is_outdated))
        {
            draft.reset_run_on();
        }
        return origin;
    }
    let read = if draft.has("run_on") { read } else { None };
    let Some(ReadVersion { spec, run_on_origin }) = read else {
        return keep_default_run_on(view.job_named(name), draft);
    };
    let is_default = run_on_origin == RunOnOrigin::Default;
    let gains_or_loses_tags = draft.has_tags() == spec.tags.is_empty();
    if draft.has_counted_tag()
        || (is_default && (gains_or_loses_tags || draft.outdates_run_on(&spec, mode)))
    {
        draft.reset_run_on();
    }
    run_on_origin
}

/// Lets a `draft` without `run_on` keep the one that a default has given to the `stored` job.
/// Returns where the result comes from.
pub(crate) fn keep_default_run_on(stored: Option<&Job>, draft: &mut Draft) -> RunOnOrigin {
    let Some(stored) = stored else { return RunOnOrigin::Default };
    let origin = stored.facts.ends.run_on_origin();
    let Ok(spec) = Spec::from_bytes(&stored.spec) else { return RunOnOrigin::Default };
    let may_be_default = match (origin, spec.run_on) {
        (RunOnOrigin::Default, _) => true,
        (RunOnOrigin::Chosen, _) | (RunOnOrigin::Unknown, RunOn::Count(_)) => false,
        // Dkron, and earlier versions without the package, had the default `all`.
        (RunOnOrigin::Unknown, RunOn::All | RunOn::Parent) => true,
        (RunOnOrigin::Unknown, RunOn::Any) => !spec.parent_job.is_empty() && spec.tags.is_empty(),
    };
    if may_be_default && draft.keep_run_on(&spec) { origin } else { RunOnOrigin::Default }
}

struct ReadVersion {
    spec: Spec,
    run_on_origin: RunOnOrigin,
}

/// The definition that `draft` names, if that is still kept. It may be that of another job, or of
/// one that has been deleted since.
fn read_version(view: &ApiView<'_>, name: &str, draft: &Draft) -> Option<ReadVersion> {
    let (id, number) = draft.origin();
    let number = number?;
    let name = id.unwrap_or(name);
    for job in view.job_named(name).into_iter().chain(view.deleted_named(name)) {
        if let Some(version) = view.state.versions(job).iter().find(|it| it.number == number) {
            let spec = Spec::from_bytes(&version.spec).ok()?;
            return Some(ReadVersion { spec, run_on_origin: job.facts.ends.run_on_origin() });
        }
    }
    None
}
