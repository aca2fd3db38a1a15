//! Reading requests that may take more than one turn of the event loop.
//!
//! A handler parses its parameters once and passes a task to [`start`]. The task keeps its progress
//! and is called again, with a new [`Budget`], until it has a response. The state may change
//! between two calls, so a task keeps ids and snapshots, never references. Each call gets a view
//! with the scope of the request.

use std::fmt;

use bellwether_http::Response;
use bellwether_scheduler::schedule::Budget;

use super::pretty;
use super::stream::ResponseStream;
use crate::index::{Need, Overview, Pending};
use crate::{ApiAction, ApiView, Scope};

type Task = Box<dyn FnMut(&ApiView<'_>, &mut Budget) -> Result<Outcome, Pending>>;

/// How a task ends.
pub(crate) enum Outcome {
    Response(Response),
    /// The head of the response, and its body.
    Stream(Response, Box<ResponseStream>),
    /// Another task does the rest.
    Next(Task),
}

/// A request that is served in steps. In each turn, call [`IncrementalRead::prepare`] and, if that
/// returns true, [`IncrementalRead::resume`].
pub struct IncrementalRead {
    task: Task,
    need: Option<Need>,
    scope: Scope,
    /// Whether the JSON is indented for people (`?pretty`).
    pub(super) is_pretty: bool,
}

/// Takes the first step of `task`, which is the only one for most requests.
pub(crate) fn start(
    view: &ApiView<'_>,
    task: impl FnMut(&ApiView<'_>, &mut Budget) -> Result<Outcome, Pending> + 'static,
) -> ApiAction {
    let mut incremental = IncrementalRead {
        task: Box::new(task),
        need: None,
        scope: view.scope.clone(),
        is_pretty: false,
    };
    match incremental.resume(view) {
        Some((response, None)) => ApiAction::Now(response),
        Some((head, Some(stream))) => ApiAction::Stream(head, stream),
        None => ApiAction::IncrementalRead(Box::new(incremental)),
    }
}

impl IncrementalRead {
    /// The number of values of [`IncrementalRead::queue`].
    pub const QUEUES: usize = 5;

    /// The queue in which this read must wait. Reads that fill the same cache would displace
    /// each other's results, so only the first of a queue may be prepared.
    pub fn queue(&self) -> usize {
        match self.need {
            Some(Need::List(_)) => 0,
            Some(Need::Timeline(_) | Need::EndedRuns) => 1,
            Some(Need::Second(_)) => 2,
            Some(Need::Metadata) => 3,
            None => 4,
        }
    }

    /// Takes a step to fill the cache that the read waits for. Returns whether it can resume.
    pub fn prepare(&self, overview: &mut Overview, view: &ApiView<'_>) -> bool {
        let view = &view.within(&self.scope);
        self.need.as_ref().is_none_or(|need| overview.fill(view, need, &mut Budget::step()))
    }

    /// Takes a step. The last one returns the response, and its body if that is a stream.
    pub fn resume(
        &mut self,
        view: &ApiView<'_>,
    ) -> Option<(Response, Option<Box<ResponseStream>>)> {
        let (mut response, mut stream) = self.step(view)?;
        if self.is_pretty {
            pretty::indent_result(&mut response, stream.as_deref_mut());
        }
        Some((response, stream))
    }

    fn step(&mut self, view: &ApiView<'_>) -> Option<(Response, Option<Box<ResponseStream>>)> {
        let view = &view.within(&self.scope);
        let mut budget = Budget::step();
        self.need = loop {
            match (self.task)(view, &mut budget) {
                Ok(Outcome::Response(response)) => return Some((response, None)),
                Ok(Outcome::Stream(head, mut stream)) => {
                    stream.limit_to(&self.scope);
                    return Some((head, Some(stream)));
                }
                Ok(Outcome::Next(task)) => self.task = task,
                Err(Pending::Turn) => break None,
                Err(Pending::Cache(need)) => break Some(need),
            }
        };
        None
    }
}

impl fmt::Debug for IncrementalRead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IncrementalRead").field("need", &self.need).finish_non_exhaustive()
    }
}

/// The value in `slot`, which `compute` provides if no earlier step has.
pub(crate) fn once<T>(
    slot: &mut Option<T>,
    compute: impl FnOnce() -> Result<T, Pending>,
) -> Result<&mut T, Pending> {
    match slot {
        Some(value) => Ok(value),
        None => Ok(slot.insert(compute()?)),
    }
}

/// The next of `items`, unless the budget is spent.
pub(crate) fn next_within<T>(
    budget: &Budget,
    items: &mut impl Iterator<Item = T>,
) -> Result<Option<T>, Pending> {
    if budget.is_spent() { Err(Pending::Turn) } else { Ok(items.next()) }
}
