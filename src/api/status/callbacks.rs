//! Folds the callbacks that have the same problem, so that a thousand of them take one row.
//!
//! Callbacks share a *part* if they have the same receiver, state, stage and status. Without a
//! status, the cause takes its place.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bellwether_base::english::counted;
use bellwether_base::ident::JobId;
use bellwether_base::sort::StableSort;
use bellwether_base::time::Wall;
use bellwether_job::callback::{is_callback, receiver, short_receiver};
use bellwether_job::fields::value::Word;
use bellwether_scheduler::run::last_line::gist;
use bellwether_scheduler::store::Job;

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

/// Whether `job` is folded with others. The jobs of a group have their own row already.
pub(crate) fn is_folded(view: &ApiView<'_>, job: &Job) -> bool {
    is_callback(&job.spec) && view.state.group_of(job.id).is_none()
}

/// Callbacks in parts. `S` is what tells their states apart, the worst first.
pub(super) struct Parts<S> {
    parts: BTreeMap<(S, Key), Part>,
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

pub(super) struct Part {
    pub(super) first: JobId,
    /// The cause of the first one, as a clause.
    reason: String,
    pub(super) count: usize,
    names: Vec<JsonStr<'static>>,
    since: Option<Wall>,
}

/// The largest parts, and the number of all other callbacks.
pub(super) struct Folded<S> {
    pub(super) parts: Vec<(S, Key, Part)>,
    pub(super) others: usize,
    /// The worst state of the others, as far as they were examined.
    pub(super) worst_other: Option<S>,
    /// Whether some of the others may belong to the parts.
    pub(super) is_incomplete: bool,
}

impl<S> Default for Parts<S> {
    fn default() -> Self {
        Self { parts: BTreeMap::new(), examined: 0, unexamined: 0 }
    }
}

impl<S: Ord + Copy> Parts<S> {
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
    ) {
        let (answer, reason) = answer_of(view, job, reason);
        let stage = match stage::of(view, job) {
            Some(Stage::Running) => Stage::Retrying,
            stage => stage.unwrap_or(Stage::Missed),
        };
        let key = Key { receiver: receiver(&job.spec).unwrap_or_default(), stage, answer };
        let empty = Part { first: job.id, reason, count: 0, names: Vec::new(), since };
        let part = self.parts.entry((state, key)).or_insert(empty);
        part.count += 1;
        part.since = part.since.into_iter().chain(since).min();
        if part.names.len() < NAMED_MAX {
            part.names.push(job.name.to_string().into());
        }
    }

    /// The number of all callbacks.
    pub(super) fn count(&self) -> usize {
        self.unexamined + self.parts.values().map(|part| part.count).sum::<usize>()
    }

    /// How many are retried after the same `status` of one `receiver`.
    pub(super) fn retrying(&self, receiver: &str, status: Option<u16>) -> usize {
        let mut count = 0;
        for ((_, key), part) in &self.parts {
            let has_status = match key.answer {
                Answer::Status(own) => status == Some(own),
                Answer::NoResponse(_) => status.is_none(),
                Answer::NoAttempt(_) => false,
            };
            if key.stage == Stage::Retrying && has_status && key.receiver == receiver {
                count += part.count;
            }
        }
        count
    }

    pub(super) fn fold(self) -> Folded<S> {
        let mut parts = Vec::new();
        for ((state, key), part) in self.parts {
            parts.push((state, key, part));
        }
        parts.stable_sort_by_key(|(_, _, part)| Reverse(part.count));
        let rest = parts.split_off(parts.len().min(ROWS_MAX));
        parts.stable_sort_by_key(|(state, ..)| *state);
        Folded {
            parts,
            others: self.unexamined + rest.iter().map(|(_, _, part)| part.count).sum::<usize>(),
            worst_other: rest.iter().map(|(state, ..)| *state).min(),
            is_incomplete: self.unexamined > 0,
        }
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
    fn set(&self, count: usize) -> CallbackSet {
        let stage =
            if self.stage == Stage::Retrying { "running,retrying" } else { self.stage.as_str() };
        let http_status = match self.answer {
            Answer::Status(status) => status.to_string(),
            Answer::NoResponse(_) => NO_STATUS.to_owned(),
            Answer::NoAttempt(_) => String::new(),
        };
        CallbackSet {
            count,
            receiver: self.receiver.clone().into(),
            stage: stage.into(),
            http_status: http_status.into(),
            state: JsonStr::default(),
            except_state: ATTENTION.into(),
            can_delete: self.stage != Stage::Waiting,
        }
    }

    /// A row for such callbacks, without its cause. `position` makes its ID unique.
    pub(super) fn row(&self, count: usize, position: usize, like: TriageRow) -> TriageRow {
        let set = self.set(count);
        let id = match &self.answer {
            Answer::Status(status) => status.to_string(),
            Answer::NoResponse(_) | Answer::NoAttempt(_) => position.to_string(),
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
}

impl Part {
    /// The row of the part, which is `first`, that of its first callback, unless it has several.
    pub(super) fn row(
        self,
        key: &Key,
        position: usize,
        is_incomplete: bool,
        first: TriageRow,
    ) -> TriageRow {
        if self.count == 1 && !is_incomplete {
            return first;
        }
        let least = if is_incomplete { "at least " } else { "" };
        let cause = format!("{least}{} {}", counted(self.count, "callback"), self.what(key));
        let row = key.row(self.count, position, first);
        TriageRow { cause: cause.into(), job_names: self.names, since: self.since, ..row }
    }

    /// What has happened to the callbacks, as the words after their number.
    fn what(&self, key: &Key) -> String {
        let reason = &self.reason;
        match (key.stage, &key.answer) {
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
