//! Counts the callbacks of each receiver, for `GET /v1/receivers` and for the metrics.
//!
//! It reads the classes in [`Callbacks`], and no callback but the last failed one of a receiver.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bellwether_base::ident::JobId;
use bellwether_base::sort::StableSort;
use bellwether_base::time::{Second, Wall};
use bellwether_json::object::ToJson;
use bellwether_scheduler::schedule::Budget;

use crate::index::callbacks::{Callbacks, Class, ClassMembers};
use crate::index::due_times::Steps;
use crate::index::job_lists::ListQuery;
use crate::response::etag::TaggedReply;
use crate::response::incremental;
use crate::router::params::{ON_NODE, RECEIVER_STEP};
use crate::runs::history::id_of;
use crate::runs::outcomes::reason_of;
use crate::runs::render::HistoryEntry;
use crate::types::{CallbackError, Receiver, ReceiverStep, ResponseCount, Stage, StageCounts};
use crate::{ApiView, Call, Handled, Overview};

/// Most receivers that have an item of their own.
pub(crate) const RECEIVERS_MAX: usize = 20;

type Classes<'a> = Vec<(&'a Class, &'a ClassMembers)>;

/// Lists the receivers, those with the most undelivered callbacks first.
pub(crate) fn list(call: &Call<'_>) -> Handled {
    let (_, until) = call.timeline_range()?;
    let mut bounds = Vec::new();
    if call.text(&RECEIVER_STEP).is_some() {
        bounds = Steps::of(call, &RECEIVER_STEP)?.bounds();
    }
    let node = call.text(&ON_NODE).map(str::to_owned);
    let query = node.map_or(ListQuery::Callbacks, ListQuery::CallbacksOn);
    let responder = TaggedReply::of(call);
    Ok(incremental::start(call.view, move |view, _| {
        let callbacks = view.overview.callbacks(view, query.clone())?;
        Ok(responder.json(receivers(view, callbacks, until, &bounds).to_json(), None))
    }))
}

impl Overview {
    /// Takes a step to count the callbacks in the scope of `view`. The last one returns them.
    pub fn count_callbacks(&mut self, view: &ApiView<'_>) -> Option<Vec<Receiver>> {
        if !self.lists.fill(view, &ListQuery::Callbacks, &mut Budget::step()) {
            return None;
        }
        let callbacks = self.lists.callbacks(view, &ListQuery::Callbacks)?;
        Some(receivers(view, callbacks, view.now.wall.second(), &[]))
    }
}

fn receivers(
    view: &ApiView<'_>,
    callbacks: &Callbacks,
    until: Second,
    bounds: &[i64],
) -> Vec<Receiver> {
    let now = view.now.wall.second();
    let mut by_receiver = BTreeMap::<&str, Classes<'_>>::new();
    let mut others = Classes::new();
    for (class, members) in callbacks.classes() {
        match &class.receiver {
            Some(receiver) => by_receiver.entry(receiver).or_default().push((class, members)),
            None => others.push((class, members)),
        }
    }
    let mut named = Vec::from_iter(by_receiver);
    named.stable_sort_by_cached_key(|(_, classes)| Reverse(weight(classes, now)));
    for (_, classes) in named.drain(named.len().min(RECEIVERS_MAX)..) {
        others.extend(classes);
    }
    if !others.is_empty() {
        named.push(("", others));
    }
    let mut items = Vec::new();
    for (name, classes) in named {
        items.push(Receiver {
            receiver: name.to_owned().into(),
            responses: responses(&classes),
            last_error: last_error(view, &classes),
            steps: steps(&classes, bounds),
            ..counts(&classes, now, until)
        });
    }
    items
}

/// How many callbacks should have been delivered but are not, and the number of all.
fn weight(classes: &Classes<'_>, now: Second) -> (usize, usize) {
    let Receiver { stages, queued, acknowledged, .. } = counts(classes, now, now);
    let all = classes.iter().map(|(_, members)| members.by_time.len()).sum();
    (queued + stages.retrying + stages.failed + stages.missed - acknowledged, all)
}

fn counts(classes: &Classes<'_>, now: Second, until: Second) -> Receiver {
    let mut item = Receiver::default();
    for (class, ClassMembers { by_time, .. }) in classes {
        *item.stages.of(class.stage) += by_time.len();
        if class.is_acknowledged {
            item.acknowledged += by_time.len();
        }
        let past = by_time.count_before(now.0 + 1);
        let time_at = |position: usize| {
            let entry = by_time.snapshot(position..position + 1).next()?;
            Some(Second(entry.number).wall())
        };
        if past > 0 && matches!(class.stage, Stage::Waiting | Stage::Running | Stage::Retrying) {
            item.oldest = earlier(item.oldest, time_at(0));
        }
        if class.stage == Stage::Waiting {
            item.queued += past;
        }
        if class.stage == Stage::Waiting && !class.is_disabled {
            item.upcoming += by_time.count_before(until.0.saturating_add(1)).saturating_sub(past);
            item.next = earlier(item.next, time_at(past));
        }
    }
    item
}

fn earlier(one: Option<Wall>, other: Option<Wall>) -> Option<Wall> {
    one.into_iter().chain(other).min()
}

fn responses(classes: &Classes<'_>) -> Vec<ResponseCount> {
    let mut counts = BTreeMap::<(Stage, Option<u16>), ResponseCount>::new();
    for (&Class { stage, http_status, is_acknowledged, .. }, members) in classes.iter().copied() {
        if matches!(stage, Stage::Retrying | Stage::Failed) {
            let empty = ResponseCount { stage: stage.into(), http_status, ..Default::default() };
            let item = counts.entry((stage, http_status)).or_insert(empty);
            item.count += members.by_time.len();
            if is_acknowledged {
                item.acknowledged += members.by_time.len();
            }
        }
    }
    let mut items = Vec::from_iter(counts.into_values());
    items.stable_sort_by_key(|item| Reverse(item.count));
    items
}

fn last_error(view: &ApiView<'_>, classes: &Classes<'_>) -> Option<CallbackError> {
    let failures = classes.iter().filter_map(|(_, members)| members.failures.last());
    let &(at, id): &(Wall, JobId) = failures.max()?;
    let job = view.state.job(id)?;
    let attempt = HistoryEntry::Run(job.last_attempt()?);
    Some(CallbackError {
        job_name: job.name.to_string().into(),
        execution_id: id_of(view, &attempt).into(),
        at,
        reason: reason_of(view, job, &attempt).into(),
    })
}

/// `bounds` has the beginning of each step, and the end of the last one.
fn steps(classes: &Classes<'_>, bounds: &[i64]) -> Vec<ReceiverStep> {
    let mut by_start = BTreeMap::<i64, StageCounts>::new();
    for (class, members) in classes {
        let counts = members.by_time.counts_before(bounds);
        for (start, [before, after]) in bounds.iter().zip(counts.array_windows()) {
            if before < after {
                *by_start.entry(*start).or_default().of(class.stage) += after - before;
            }
        }
    }
    let mut items = Vec::new();
    for (start, stages) in by_start {
        items.push(ReceiverStep { at: Second(start).wall(), stages });
    }
    items
}
