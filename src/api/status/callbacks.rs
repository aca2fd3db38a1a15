//! Folds the callbacks that have the same problem, so that a thousand of them take one row.
//!
//! Callbacks share a *part* if they have the same receiver, state, stage, status and note. Without
//! a status, the cause takes its place.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use bellwether_base::english::counted;
use bellwether_base::ident::JobId;
use bellwether_base::sort::StableSort;
use bellwether_base::text::abridged;
use bellwether_base::time::Wall;
use bellwether_job::callback::{is_callback, receiver, short_receiver};
use bellwether_job::fields::value::Word;
use bellwether_scheduler::run::last_lines::gist;
use bellwether_scheduler::store::{Job, State};

use super::fold::{Fold, FoldedJobs};
use crate::ApiView;
use crate::jobs::read::stage;
use crate::runs::outcomes::reason_of;
use crate::runs::render::HistoryEntry;
use crate::types::{ATTENTION, CallbackSet, JsonStr, NO_STATUS, RowKind, Stage, TriageRow};

/// Most callbacks that are examined for one list of rows. Further ones are only counted.
pub(crate) const EXAMINED_MAX: usize = if cfg!(test) { 500 } else { 10_000 };
/// Most rows for callbacks in one list. The further callbacks share one more.
pub(crate) const ROWS_MAX: usize = 10;
/// Most callbacks that a row names.
const NAMED_MAX: usize = 10;
/// Most authors that a row names.
const AUTHORS_MAX: usize = 2;
/// Most jobs in one action of the dashboard, and so most callbacks that a row lists for one.
pub(crate) const SELECTED_MAX: usize = 500;
/// The filter for the stage of a [`Key`] that is `retrying`.
pub(super) const RETRYING: &str = "running,retrying";

/// Whether `job` is folded with others. The jobs of a group have their own row already.
pub fn is_folded(state: &State, job: &Job) -> bool {
    is_callback(&job.spec) && state.group_of(job.id).is_none()
}

/// Callbacks in parts. `S` is what tells their states apart, the worst first.
pub(super) struct CallbackParts<S> {
    fold: Fold<(S, Key), FirstCallback>,
    examined: usize,
    unexamined: usize,
}

/// What the callbacks of a part have in common, apart from their state.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    pub(super) receiver: String,
    /// `retrying` also stands for `running`, so that no callback changes its row at each attempt.
    pub(super) stage: Stage,
    pub(super) answer: Answer,
    pub(super) note: String,
}

/// Who has silenced or acknowledged a problem, and why. It is empty if nobody has.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Remark {
    pub(super) author: String,
    pub(super) note: String,
}

/// What has become of the last attempt of a callback.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Answer {
    Status(u16),
    /// It had no response, for a cause with this gist.
    NoResponse(String),
    /// There was none, for a cause with this gist.
    NoAttempt(String),
}

/// The callback with which a part begins.
struct FirstCallback {
    id: JobId,
    /// Its cause, as a clause.
    reason: String,
    /// Those of the remarks on all callbacks of the part.
    authors: BTreeSet<String>,
}

impl<S> Default for CallbackParts<S> {
    fn default() -> Self {
        Self { fold: Fold::default(), examined: 0, unexamined: 0 }
    }
}

impl<S: Ord + Copy> CallbackParts<S> {
    /// Whether the next callback is to be [added](Self::add). Otherwise, this counts it.
    pub(super) fn takes_next(&mut self) -> bool {
        if self.examined == EXAMINED_MAX {
            self.unexamined += 1;
            return false;
        }
        self.examined += 1;
        true
    }

    /// Adds `job`, which is in `state` since that time. `reason` says why, if it had no attempt.
    pub(super) fn add(
        &mut self,
        view: &ApiView<'_>,
        job: &Job,
        state: S,
        since: Option<Wall>,
        reason: &str,
        Remark { author, note }: Remark,
    ) {
        let (answer, reason) = answer_of(view, job, reason);
        let stage = match stage::of(view, job) {
            Some(Stage::Running) => Stage::Retrying,
            stage => stage.unwrap_or(Stage::Missed),
        };
        let key = Key { receiver: receiver(&job.spec).unwrap_or_default(), stage, answer, note };
        let first = FirstCallback { id: job.id, reason, authors: BTreeSet::new() };
        let place = self.fold.place((state, key), first);
        let part = &mut self.fold.parts[place];
        part.add(&job.name, since);
        part.first.authors.insert(author);
    }

    /// The number of all callbacks.
    pub(super) fn count(&self) -> usize {
        self.unexamined + self.fold.parts.iter().map(|part| part.names.len()).sum::<usize>()
    }

    /// The names of those that are retried after the same `status` of one `receiver`.
    pub(super) fn retrying(&self, receiver: &str, status: Option<u16>) -> Vec<&str> {
        let mut found = Vec::new();
        for FoldedJobs { key: (_, key), names, .. } in &self.fold.parts {
            let has_status = match key.answer {
                Answer::Status(own) => status == Some(own),
                Answer::NoResponse(_) => status.is_none(),
                Answer::NoAttempt(_) => false,
            };
            if key.stage == Stage::Retrying && has_status && key.receiver == receiver {
                found.extend(names.iter().map(JsonStr::raw));
            }
        }
        found
    }

    /// The rows of the largest parts, the worst first, and the worst state of the other parts.
    /// `row_of` gives the row of a single callback. The rows begin at `position` of their list.
    pub(super) fn rows(
        self,
        position: usize,
        row_of: impl Fn(S, JobId) -> Option<TriageRow>,
    ) -> (Vec<TriageRow>, Option<S>) {
        let mut parts = self.fold.parts;
        parts.stable_sort_by_cached_key(|part| (Reverse(part.names.len()), part.key.clone()));
        let worst_other = parts.iter().skip(ROWS_MAX).map(|part| part.key.0).min();
        parts.truncate(ROWS_MAX);
        parts.stable_sort_by_key(|part| part.key.0);
        let least = if self.unexamined > 0 { "at least " } else { "" };
        let mut rows = Vec::new();
        for FoldedJobs { key: (state, key), first, mut names, since } in parts {
            let Some(mut row) = row_of(state, first.id) else { continue };
            let count = names.len();
            if count > 1 || self.unexamined > 0 {
                let cause =
                    format!("{least}{} {}", counted(count, "callback"), key.what(&first.reason));
                row = key.row(count, &names, position + rows.len(), row);
                names.truncate(NAMED_MAX);
                let author = abridged(&Vec::from_iter(first.authors), AUTHORS_MAX).into();
                row = TriageRow { cause: cause.into(), job_names: names, since, author, ..row };
            }
            rows.push(row);
        }
        (rows, worst_other)
    }
}

fn answer_of(view: &ApiView<'_>, job: &Job, reason: &str) -> (Answer, String) {
    let Some(attempt) = job.last_attempt() else {
        return (Answer::NoAttempt(gist(reason, "")), reason.to_owned());
    };
    if let Some(status) = job.last_http_status() {
        return (Answer::Status(status), String::new());
    }
    let reason = reason_of(view, job, &HistoryEntry::Run(attempt));
    (Answer::NoResponse(gist(&reason, "")), reason)
}

impl Key {
    /// The filters that select `count` such callbacks, if they need no attention.
    fn set(&self, count: usize, names: &[JsonStr<'static>]) -> CallbackSet {
        let stage = if self.stage == Stage::Retrying { RETRYING } else { self.stage.as_str() };
        let http_status = match self.answer {
            Answer::Status(status) => status.to_string(),
            Answer::NoResponse(_) => NO_STATUS.to_owned(),
            Answer::NoAttempt(_) => String::new(),
        };
        CallbackSet {
            count,
            names: if count > SELECTED_MAX { Vec::new() } else { names.to_vec() },
            receiver: self.receiver.clone().into(),
            stage: stage.into(),
            http_status: http_status.into(),
            state: JsonStr::default(),
            except_state: ATTENTION.into(),
            can_delete: self.stage != Stage::Waiting,
        }
    }

    /// A row for such callbacks, without its cause. `position` makes its ID unique.
    pub(super) fn row(
        &self,
        count: usize,
        names: &[JsonStr<'static>],
        position: usize,
        like: TriageRow,
    ) -> TriageRow {
        let set = self.set(count, names);
        let id = match &self.answer {
            Answer::Status(status) if self.note.is_empty() => status.to_string(),
            Answer::Status(_) | Answer::NoResponse(_) | Answer::NoAttempt(_) => {
                position.to_string()
            }
        };
        TriageRow {
            id: format!("callbacks/{}/{}/{}/{id}", self.receiver, like.state, self.stage.as_str())
                .into(),
            kind: RowKind::Jobs.into(),
            name: short_receiver(&self.receiver).to_owned().into(),
            nodes: Vec::new(),
            count: 0,
            more: false,
            callbacks: Some(set),
            ..like
        }
    }

    /// What has happened to the callbacks, as the words after their number.
    fn what(&self, reason: &str) -> String {
        match (self.stage, &self.answer) {
            (Stage::Retrying, Answer::Status(status)) => format!("retrying after {status}"),
            (Stage::Retrying, Answer::NoResponse(_)) => format!("retrying: {reason}"),
            (Stage::Retrying, Answer::NoAttempt(_)) => "with an open call".into(),
            (Stage::Waiting, Answer::Status(status)) => format!("waiting again after {status}"),
            (Stage::Succeeded, _) => "delivered in the end".into(),
            (Stage::Failed, Answer::Status(status)) => format!("failed with {status}"),
            (stage, Answer::Status(status)) => format!("{} after {status}", stage.as_str()),
            (stage, _) => format!("{}: {reason}", stage.as_str()),
        }
    }
}

/// The row for `count` callbacks that have no other one. `filter` is their state in a list of jobs.
pub(super) fn others_row(count: usize, state: &'static str, filter: &'static str) -> TriageRow {
    TriageRow {
        id: "callbacks".into(),
        kind: RowKind::Jobs.into(),
        state: state.into(),
        name: "other callbacks".into(),
        cause: counted(count, "further callback").into(),
        callbacks: Some(CallbackSet { count, state: filter.into(), ..CallbackSet::default() }),
        ..TriageRow::default()
    }
}
