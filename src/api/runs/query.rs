//! Which runs a client wants to see in a list.

use std::rc::Rc;

use bellwether_base::time::Wall;
use bellwether_cron::moment::Direction;
use bellwether_job::SpecReader;
use bellwether_job::fields::value::Word;
use bellwether_scheduler::schedule::{Budget, NODE_TAG};
use bellwether_scheduler::store::{FinalState, Job};

use super::history::{id_of, newest_first};
use super::outcomes::ExecutionSelection;
use super::render::HistoryEntry;
use crate::error::ApiError;
use crate::index::order::Rank;
use crate::router::params::{BEFORE, NODE, SINCE, STATE, UNTIL};
use crate::router::source::require_leader;
use crate::types::ExecutionState;
use crate::{ApiView, Call};

/// A list of jobs is used for all values of `since` and `until` in this many milliseconds, because
/// a client that requests the last hour again and again means another time in each request.
const TIME_STEP_MS: i64 = 600_000;

/// Which runs a client wants.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct RunQuery {
    states: Vec<ExecutionState>,
    node: Option<String>,
    /// The first and the last start.
    since: Option<Wall>,
    until: Option<Wall>,
    /// Only runs with a smaller group.
    before: Option<i64>,
    /// The id of the last run before the page, whose fire may have more.
    last: Option<String>,
    /// Whether only the runs are wanted that nothing has taken the place of, by their end.
    hides_repeated: bool,
}

impl RunQuery {
    /// Reads the filters from the query of a request.
    ///
    /// # Errors
    /// 400 for an unknown state or an invalid time or number.
    pub(crate) fn of(call: &Call<'_>) -> Result<Self, ApiError> {
        let before = call.text(&BEFORE);
        let last = before.filter(|text| text.contains('-')).map(str::to_owned);
        let group = before.map(|text| text.split('-').next().unwrap_or_default().parse::<i64>());
        let before = match group.transpose() {
            Ok(group) => group.map(|group| group.saturating_add(last.is_some().into())),
            Err(_) => return Err(BEFORE.invalid("must be the id or the group of an execution")),
        };
        let since = call.time(&SINCE, Direction::Past)?;
        Ok(Self {
            states: states(call)?,
            node: call.text(&NODE).map(str::to_owned),
            since,
            until: call.end_time(&UNTIL, Direction::Past, since)?,
            before,
            last,
            hides_repeated: false,
        })
    }

    /// The runs since `since` that were missed or lost, and were not rerun.
    pub(crate) fn unstarted(since: Wall) -> Self {
        let states = [FinalState::Lost, FinalState::Missed].map(ExecutionState::Ended).into();
        Self {
            states,
            node: None,
            since: Some(since),
            until: None,
            before: None,
            last: None,
            hides_repeated: true,
        }
    }

    /// The query for the jobs that have such runs.
    pub(crate) fn for_jobs(&self) -> Self {
        let floor = |at: Wall| Wall(at.0.div_euclid(TIME_STEP_MS) * TIME_STEP_MS);
        let until = self.until.map(|until| Wall(floor(until).0 + TIME_STEP_MS));
        Self { since: self.since.map(floor), until, before: None, last: None, ..self.clone() }
    }

    /// The place of `job` in the order of the newest such run; `None` if it has none.
    pub(crate) fn rank(&self, view: &ApiView<'_>, job: &Job, budget: &mut Budget) -> Option<Rank> {
        // The state of an open run changes without a record.
        let may_be = |shown: &HistoryEntry<'_>| match shown.finished_at() {
            None => self.states.iter().any(|state| state.is_open()),
            Some(_) => self.states.contains(&shown.state(view)),
        };
        let is_hidden = self.hides(job);
        for shown in newest_first(job) {
            budget.scan_entries(1);
            if may_be(&shown)
                && self.takes_otherwise(view, job, &shown)
                && !is_hidden(&shown, budget)
            {
                return Some(Rank { number: group(&shown), text: Rc::clone(&job.name) });
            }
        }
        None
    }

    /// Tells whether a run of `job` that the query otherwise takes is left out.
    pub(super) fn hides<'a>(
        &self,
        job: &'a Job,
    ) -> impl Fn(&HistoryEntry<'_>, &mut Budget) -> bool + use<'a> {
        let unaccounted = self.hides_repeated.then(|| ExecutionSelection::unaccounted(job));
        move |shown, budget| unaccounted.as_ref().is_some_and(|it| !it.contains(shown, budget))
    }

    /// Tells whether runs follow the last one before the page. They must be passed in order.
    pub(super) fn follows(&self, view: &ApiView<'_>) -> impl FnMut(&HistoryEntry<'_>) -> bool {
        let mut last = self.last.as_ref();
        move |shown| match last {
            Some(id) if self.before == Some(group(shown) + 1) => {
                if id_of(view, shown) == *id {
                    last = None;
                }
                false
            }
            _ => true,
        }
    }

    /// Whether the client wants this run.
    pub(crate) fn takes(&self, view: &ApiView<'_>, job: &Job, shown: &HistoryEntry<'_>) -> bool {
        self.states.contains(&shown.state(view)) && self.takes_otherwise(view, job, shown)
    }

    /// Whether the client wants the run, if it is in one of the wanted states.
    fn takes_otherwise(&self, view: &ApiView<'_>, job: &Job, shown: &HistoryEntry<'_>) -> bool {
        let is_on = |name: &String| match shown.node_name(view.state) {
            Some(node) => node == **name,
            // Skipped due times name no node, but the job may have only one.
            None => SpecReader::new(&job.spec).tags().get().get(NODE_TAG) == Some(name),
        };
        // A run may be lost long after its start.
        let end = if self.hides_repeated { shown.finished_at() } else { None };
        let at = end.unwrap_or(shown.recorded_start());
        self.before.is_none_or(|before| group(shown) < before)
            && self.since.is_none_or(|since| at >= since)
            && self.until.is_none_or(|until| at <= until)
            && self.node.as_ref().is_none_or(is_on)
    }
}

/// The states that a list of runs shows. Without `state` in the query, skipped and missed runs are
/// left out.
///
/// # Errors
/// 400 for an unknown state, and 503 for one that only the leader can tell from another.
pub(super) fn states(call: &Call<'_>) -> Result<Vec<ExecutionState>, ApiError> {
    let given = call.words(&STATE)?;
    let reported = [ExecutionState::Claimed, ExecutionState::Starting, ExecutionState::Running];
    let named = reported.iter().filter(|state| given.contains(&state.name())).count();
    if named > 0 && named < reported.len() && !given.contains(&"all") {
        require_leader(call.view, "which open runs have started")?;
    }
    let is_wanted = |state: &ExecutionState| {
        if given.is_empty() {
            !state.is_unstarted()
        } else {
            given.contains(&state.name()) || given.contains(&"all")
        }
    };
    Ok(ExecutionState::WORDS.iter().map(|(state, _)| *state).filter(is_wanted).collect())
}

/// The group of a run as a signed number.
pub(crate) fn group(shown: &HistoryEntry<'_>) -> i64 {
    i64::try_from(shown.group().0).unwrap_or(i64::MAX)
}
