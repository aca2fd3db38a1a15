//! The callbacks of a list, sorted into classes. Counting them then costs as much for a million
//! callbacks as for ten.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bellwether_base::ident::JobId;
use bellwether_base::time::{Second, Wall};
use bellwether_job::callback::receiver;
use bellwether_scheduler::store::{Closure, Job};

use super::order::{JobOrder, Rank};
use crate::ApiView;
use crate::jobs::read::stage::OneOff;
use crate::types::Stage;

/// With this many classes, the callbacks of further ones are counted without their receiver.
pub(crate) const CLASSES_MAX: usize = 1_000;

/// What callbacks have in common that are counted together.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Class {
    /// `None` beyond [`CLASSES_MAX`].
    pub(crate) receiver: Option<String>,
    pub(crate) stage: Stage,
    /// Of the response to the last attempt, in the stages `retrying` and `failed`.
    pub(crate) http_status: Option<u16>,
    pub(crate) is_disabled: bool,
    /// Only in the stages `failed` and `missed`.
    pub(crate) is_acknowledged: bool,
}

/// The callbacks of one class.
#[derive(Debug, Default)]
pub(crate) struct ClassMembers {
    /// Ranked by the second of their due time.
    pub(crate) by_time: JobOrder,
    /// Those whose last attempt has failed, by its end.
    pub(crate) failures: BTreeSet<(Wall, JobId)>,
}

/// Where one callback belongs.
#[derive(PartialEq, Eq, Debug)]
pub(super) struct Place {
    class: Rc<Class>,
    time: Second,
    failed_at: Option<Wall>,
}

impl Place {
    /// `None` unless `job` is a callback.
    pub(super) fn of(view: &ApiView<'_>, job: &Job) -> Option<Self> {
        let receiver = Some(receiver(&job.spec)?);
        let one_off = OneOff::of(view, job)?;
        let stage = one_off.stage();
        let last = job.last_attempt().and_then(|attempt| attempt.run.outcome());
        let failure = last.filter(|ending| ending.is_error());
        let http_status = match stage {
            Stage::Retrying | Stage::Failed => failure.and_then(|ending| ending.http_status),
            _ => None,
        };
        let last_end = job.incidents().ended().last().and_then(|incident| incident.end.as_ref());
        let is_acknowledged = matches!(stage, Stage::Failed | Stage::Missed)
            && job.incidents().open().is_empty()
            && last_end.is_some_and(|end| matches!(end.closure, Closure::Acknowledged { .. }));
        let is_disabled = job.facts.disabled;
        let class = Class { receiver, stage, http_status, is_disabled, is_acknowledged };
        let failed_at = failure.map(|ending| ending.finished);
        Some(Self { class: Rc::new(class), time: one_off.time, failed_at })
    }
}

#[derive(Debug, Default)]
pub(crate) struct Callbacks {
    /// None of them is empty.
    classes: BTreeMap<Rc<Class>, ClassMembers>,
    places: BTreeMap<JobId, Place>,
    /// The text of all ranks.
    empty: Rc<str>,
}

impl Callbacks {
    /// The classes, with those of one receiver together.
    pub(crate) fn classes(&self) -> impl Iterator<Item = (&Class, &ClassMembers)> {
        self.classes.iter().map(|(class, members)| (&**class, members))
    }

    pub(super) fn len(&self) -> usize {
        self.places.len()
    }

    /// Moves the job `id` to `place`, or removes it.
    pub(super) fn set(&mut self, id: JobId, place: Option<Place>) {
        if self.places.get(&id) == place.as_ref() {
            return;
        }
        self.remove(id);
        let Some(mut place) = place else { return };
        if self.classes.len() >= CLASSES_MAX && !self.classes.contains_key(&place.class) {
            place.class = Rc::new(Class { receiver: None, http_status: None, ..*place.class });
        }
        if let Some((shared, _)) = self.classes.get_key_value(&place.class) {
            place.class = Rc::clone(shared);
        }
        let rank = self.rank_of(&place);
        let members = self.classes.entry(Rc::clone(&place.class)).or_default();
        members.by_time.insert(rank, id);
        members.failures.extend(place.failed_at.map(|at| (at, id)));
        self.places.insert(id, place);
    }

    /// Frees one entry. Returns false if there is none.
    pub(super) fn free_one(&mut self) -> bool {
        let Some(&id) = self.places.keys().next_back() else { return false };
        self.remove(id);
        true
    }

    fn remove(&mut self, id: JobId) {
        let Some(place) = self.places.remove(&id) else { return };
        let rank = self.rank_of(&place);
        let Some(members) = self.classes.get_mut(&place.class) else { return };
        members.by_time.remove(&rank, id);
        if let Some(at) = place.failed_at {
            members.failures.remove(&(at, id));
        }
        if members.by_time.len() == 0 {
            self.classes.remove(&place.class);
        }
    }

    fn rank_of(&self, place: &Place) -> Rank {
        Rank { number: place.time.0, text: Rc::clone(&self.empty) }
    }
}
