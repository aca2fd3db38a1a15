//! Compares a job object that a client sends back with the version that it has read.

use bellwether_job::{Concurrency, Draft, Mode, RunOn, Spec};

use crate::ApiView;

const NOW_ALL: &str = "run_on: is now \"all\", as for a new job with tags; for one node, end the \
                       value of a tag with \":1\"";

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

/// Removes from `draft` what would undo the client's edits of the job `name`. Returns whether the
/// `run_on` of the result is left to `default-run-on`.
pub(super) fn keep_edits(
    view: &ApiView<'_>,
    name: &str,
    mode: Mode,
    draft: &mut Draft,
    warnings: &mut Vec<String>,
) -> bool {
    let read = read_version(view, name, draft);
    if let Some(read) = &read {
        draft.drop_stale_copies(&read.spec, mode);
    }
    if draft.chooses_run_on(read.as_ref().map(|read| &read.spec)) {
        return false;
    }
    if mode == Mode::Merge
        && let Some(stored) = view.job_named(name)
    {
        let is_default = stored.facts.ends.has_default_run_on();
        if is_default && draft.has_counted_tag() {
            draft.reset_run_on();
        }
        return is_default;
    }
    let Some(ReadVersion { spec, has_default_run_on }) = read.filter(|_| draft.has("run_on"))
    else {
        // With `all`, the default is the same with and without tags.
        return view.settings.default_run_on != RunOn::All;
    };
    if draft.has_counted_tag() {
        draft.reset_run_on();
    } else if has_default_run_on && draft.has_tags() == spec.tags.is_empty() {
        draft.reset_run_on();
        if spec.run_on == RunOn::Any && draft.has_tags() {
            warnings.push(NOW_ALL.into());
        }
    }
    has_default_run_on
}

struct ReadVersion {
    spec: Spec,
    has_default_run_on: bool,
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
            let has_default_run_on = job.facts.ends.has_default_run_on();
            return Some(ReadVersion { spec, has_default_run_on });
        }
    }
    None
}
