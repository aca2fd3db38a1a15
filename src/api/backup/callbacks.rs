//! Keeps a restore into the cluster of its backup from reviving a callback. The same holds for
//! other ephemeral one-off jobs.
//!
//! That cluster knows better than the backup. If it has the callback, its definition is the newer
//! one. If it lacks the callback, that was delivered or cancelled, however long ago.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use bellwether_base::ident::ClusterId;
use bellwether_cron::one_off_time;
use bellwether_job::{Kept, render_kept};
use bellwether_scheduler::store::{Job, OneOffResult};

use crate::{ApiError, ApiView, ErrorCode};

pub(super) const CHANGED: &str = "this keeps the definition that the job has got since the backup";
const GONE: &str =
    "it was delivered or cancelled since the backup; to store it anyway, restore its line alone";
const BELOW_GONE: &str = "it runs after a callback that was deleted since the backup";

/// The callbacks of one restore.
#[derive(Debug, Default)]
pub(super) struct Callbacks {
    /// The cluster of the backup.
    pub(super) cluster: Option<ClusterId>,
    /// The jobs that are left out, with the reason.
    left_out: BTreeMap<String, &'static str>,
}

/// What has become of a callback since the backup.
pub(super) enum Fate<'a> {
    /// It is this job.
    Stored(&'a Job),
    Gone,
}

impl Callbacks {
    /// `None` unless `object` is a callback whose fate this cluster knows.
    pub(super) fn fate<'a>(
        &self,
        view: &ApiView<'a>,
        object: &Map<String, Value>,
    ) -> Option<Fate<'a>> {
        let cluster = self.cluster?;
        let own = view.state.servers().cluster;
        let text = |key| object.get(key).and_then(Value::as_str);
        let is_ephemeral = object.get("ephemeral") == Some(&Value::Bool(true));
        if cluster.family() != own.family() || !(is_ephemeral || text("executor") == Some("http")) {
            return None;
        }
        let at = one_off_time(text("schedule")?)?;
        let name = text("name")?;
        if let Some(job) = view.state.job_named(name) {
            return Some(Fate::Stored(job));
        }
        // A cluster that was recovered may have lost the record that created the callback.
        let has_known_it = || {
            let result = view.state.one_off_result(name, at);
            !matches!(result, OneOffResult::Unknown | OneOffResult::Unclaimed)
                || view.deleted_named(name).next().is_some()
        };
        if cluster == own || has_known_it() { Some(Fate::Gone) } else { None }
    }

    pub(super) fn leave_out(&mut self, name: String) {
        self.left_out.insert(name, GONE);
    }

    pub(super) fn leave_out_child(&mut self, name: String) {
        self.left_out.insert(name, BELOW_GONE);
    }

    /// The names of the jobs that are left out.
    pub(super) fn left_out(&self) -> impl ExactSizeIterator<Item = &String> {
        self.left_out.keys()
    }

    /// Why each job is left out.
    pub(super) fn take_reasons(&mut self) -> impl Iterator<Item = ApiError> + use<> {
        let all = std::mem::take(&mut self.left_out).into_iter();
        all.map(|(name, why)| ApiError::new(ErrorCode::Conflict, why).of_job(name))
    }
}

/// Makes `object` the line that a new backup would have for `job`. Returns whether that has another
/// definition.
pub(super) fn update(object: &mut Map<String, Value>, job: &Job) -> bool {
    let kept = Kept {
        anchor: Some(job.anchor),
        decided_until: Some(job.decided_until),
        ..Kept::default()
    };
    let mut line = Vec::new();
    render_kept(&job.spec, &kept, &mut line);
    let mut former = std::mem::replace(object, serde_json::from_slice(&line).unwrap_or_default());
    Kept::take(&mut former).is_err()
        || former.iter().any(|(key, value)| object.get(key).is_some_and(|new| new != value))
}
