//! What people had decided when a backup was taken: the suspensions of jobs from files, silences,
//! acknowledgements and a pause.
//!
//! A restore into another cluster brings back those that have not expired. In the cluster of the
//! backup, people may have decided otherwise since, so they are left alone. Either way, a warning
//! names each one but the acknowledgements.

use serde_json::{Map, Value};

use bellwether_base::time::Wall;
use bellwether_job::{Context, Draft, JobSilence, Kept, Mode, Spec, ValidJob};
use bellwether_scheduler::store::{
    ACTOR_MAX_BYTES, DELETED_MAX, ForeignBackup, Job, JobDecisions, JobPut, PAUSE_NOTE_MAX_BYTES,
    PLANNED_SILENCES_MAX, RestoredPause, Silence,
};

use crate::change::{Times, put_of};
use crate::jobs::control::suspension::Terms;
use crate::jobs::definition::{OldZones, context, invalid};
use crate::types::BackupHeader;
use crate::{ApiError, ApiView};

const UNKNOWN_CLUSTER: &str = "the input does not say of which cluster it is";

/// What one restore does with the decisions in its input.
#[derive(Debug)]
pub(super) struct Decisions {
    /// Why none is brought back.
    obstacle: Option<&'static str>,
    /// What the commit needs, unless there is an obstacle.
    pub(super) foreign: Option<Box<ForeignBackup>>,
    /// The warning that says what becomes of the pause.
    pub(super) about_pause: Option<String>,
    /// The number of jobs whose decisions wait for their files.
    waiting: usize,
}

/// What is stored for the job of a file.
pub(super) struct FileJob {
    pub(super) put: JobPut,
    pub(super) decisions: JobDecisions,
}

impl Decisions {
    /// For an input without the first line of a backup.
    pub(super) fn new() -> Self {
        Self { obstacle: Some(UNKNOWN_CLUSTER), foreign: None, about_pause: None, waiting: 0 }
    }

    /// For the backup that begins with `header`.
    ///
    /// # Errors
    /// 400 if its pause is invalid.
    pub(super) fn of(
        view: &ApiView<'_>,
        header: &BackupHeader,
        is_admin: bool,
    ) -> Result<Self, ApiError> {
        let own = view.state.servers().cluster;
        let is_own = header.cluster_id().is_some_and(|id| id.family() == own.family());
        let obstacle = match header.cluster_id() {
            None => Some(UNKNOWN_CLUSTER),
            Some(_) if is_own => Some("the backup is of this cluster"),
            Some(_) if !is_admin => Some("that needs the role admin"),
            Some(_) => None,
        };
        let mut decisions = Self { obstacle, ..Self::new() };
        let mut restored = None;
        if let Some(pause) = &header.pause {
            let author = pause.author.raw();
            let note = pause.note.raw();
            check_texts(author, note).map_err(|error| error.in_field("pause"))?;
            let terms = Terms { noun: "pause", until: pause.until, reason: note };
            let has_own = view.state.paused().is_some();
            let obstacle = obstacle.or(has_own.then_some("the cluster has a pause of its own"));
            let mut warnings = Vec::new();
            if is_restored(view, terms, obstacle, &mut warnings) {
                restored = Some(RestoredPause {
                    note: note.to_owned(),
                    until: pause.until.map(Wall::second),
                    author: author.to_owned(),
                    skips: pause.skips,
                });
            }
            decisions.about_pause = warnings.pop();
        }
        if obstacle.is_none() {
            let backup = ForeignBackup { settles: header.settles(), pause: restored };
            decisions.foreign = Some(Box::new(backup));
        }
        Ok(decisions)
    }

    /// What is brought back of the job `name`, which no file defines; `None` if there is nothing.
    ///
    /// # Errors
    /// 400 if its silences are invalid.
    pub(super) fn of_job(
        &self,
        view: &ApiView<'_>,
        name: &str,
        kept: &Kept,
        warnings: &mut Vec<String>,
    ) -> Result<Option<Box<JobDecisions>>, ApiError> {
        let stored = view.state.job_named(name);
        let silences = restored_silences(view, stored, &kept.silences, self.obstacle, warnings)?;
        let is_acknowledged = kept.acknowledged && stored.is_none() && self.obstacle.is_none();
        if silences.is_empty() && !is_acknowledged {
            return Ok(None);
        }
        Ok(Some(Box::new(JobDecisions { is_of_file: false, is_acknowledged, silences })))
    }

    /// What to store for `object`, which is the job of a file; `None` if it has nothing to bring
    /// back. Only its file can define it.
    ///
    /// # Errors
    /// 400 if a job with a suspension or a silence is invalid.
    pub(super) fn file_job(
        &mut self,
        view: &ApiView<'_>,
        mut object: Map<String, Value>,
        warnings: &mut Vec<String>,
    ) -> Result<Option<FileJob>, ApiError> {
        let is_set = |key: &str| object.get(key) == Some(&Value::Bool(true));
        let is_suspended = is_set("disabled") && !is_set("source_disabled");
        if !is_suspended && !object.contains_key("silences") {
            return Ok(None);
        }
        let kept = Kept::take(&mut object)?;
        let zones = OldZones { zones: view.zones, is_old: &|_| true };
        let context = Context { zones: &zones, ..context(view) };
        let former = Draft::of(object).finish(None, Mode::Replace, None, &context)?;
        let stored = view.state.job_named(&former.spec().name);
        let obstacle = self.obstacle.or(match stored {
            Some(job) if job.source().is_none() => Some("another job has that name"),
            Some(job) if !job.has_user_of(former.canonical()) => Some("the job has another user"),
            None if self.waiting >= DELETED_MAX => {
                Some("too many jobs wait for their files; restore again when these have arrived")
            }
            Some(_) | None => None,
        });
        let silences = restored_silences(view, stored, &kept.silences, obstacle, warnings)?;
        let suspends = is_suspended
            && stored.is_none_or(|job| !job.facts.disabled)
            && Terms::of_job(former.spec())
                .is_some_and(|terms| is_restored(view, terms, obstacle, warnings));
        if silences.is_empty() && !suspends {
            return Ok(None);
        }
        let put = match stored {
            Some(job) => {
                let spec = Spec::from_bytes(&job.spec).map_err(|it| invalid(it.to_string()))?;
                let mut job = ValidJob::annotated(&spec, &Map::new(), spec.disabled_until)?;
                if suspends {
                    job = job.keeping_suspension(former.spec());
                }
                put_of(view, &job, Times { mark: None, anchor: None })
            }
            None => {
                self.waiting += 1;
                put_of(view, &former, Times { mark: None, anchor: kept.anchor })
            }
        };
        let decisions = JobDecisions { is_of_file: true, is_acknowledged: false, silences };
        Ok(Some(FileJob { put, decisions }))
    }
}

/// Those of the `silences` that the job, which may be `stored`, lacks and gets.
fn restored_silences(
    view: &ApiView<'_>,
    stored: Option<&Job>,
    silences: &[JobSilence],
    obstacle: Option<&str>,
    warnings: &mut Vec<String>,
) -> Result<Vec<Silence>, ApiError> {
    if silences.len() > PLANNED_SILENCES_MAX + 1 {
        let most = PLANNED_SILENCES_MAX + 1;
        return Err(invalid(format!("at most {most} are allowed")).in_field("silences"));
    }
    let mut restored = Vec::new();
    for JobSilence { since, until, author, note } in silences {
        let author = author.raw();
        let note = note.raw();
        check_texts(author, note).map_err(|error| error.in_field("silences"))?;
        let mut own = stored.into_iter().flat_map(|job| job.silences().unended(view.now.wall));
        let terms = Terms { noun: "silence", until: Some(*until), reason: note };
        if !own.any(|it| it.since == *since) && is_restored(view, terms, obstacle, warnings) {
            restored.push(Silence {
                since: *since,
                until: *until,
                author: author.into(),
                note: note.into(),
            });
        }
    }
    Ok(restored)
}

/// Whether a decision with these `terms` is brought back. Adds a warning that says so, or why not.
fn is_restored(
    view: &ApiView<'_>,
    terms: Terms<'_>,
    obstacle: Option<&str>,
    warnings: &mut Vec<String>,
) -> bool {
    let has_expired = terms.until.is_some_and(|until| until <= view.now.wall);
    let obstacle = if has_expired { Some("it has expired") } else { obstacle };
    let what = format!("the {} in the backup ({})", terms.noun, terms.end_and_reason());
    warnings.push(match obstacle {
        None => format!("this brings back {what}"),
        Some(why) => format!("this skips {what}, because {why}"),
    });
    obstacle.is_none()
}

fn check_texts(author: &str, note: &str) -> Result<(), ApiError> {
    if author.len() <= ACTOR_MAX_BYTES && note.len() <= PAUSE_NOTE_MAX_BYTES {
        return Ok(());
    }
    Err(invalid(format!(
        "an author has at most {ACTOR_MAX_BYTES} bytes, and a note {PAUSE_NOTE_MAX_BYTES}"
    )))
}
