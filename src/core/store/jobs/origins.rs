//! The success of a parent job that a fire of its child follows.

use bellwether_base::codec::fields;
use bellwether_base::ident::{Index, NodeId, RunId};
use bellwether_base::time::{Second, Wall};

use super::Job;
use crate::job::{RunOn, SpecReader};
use crate::store::record::inputs::Inputs;
use crate::store::runs::due_times::{DueTime, SkipEntry};

/// A due time of a parent job that has succeeded.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Origin {
    /// The due time. A parent that runs after another job has none, and passes on that job's.
    pub due: Wall,
    /// The nodes on which it has succeeded, in order.
    pub nodes: Vec<NodeId>,
}

fields!(Origin { due, nodes } check Origin::check);

impl Origin {
    fn check(&self) -> Result<(), &'static str> {
        if self.nodes.is_sorted_by(|a, b| a < b) { Ok(()) } else { Err("list of nodes") }
    }
}

impl Job {
    /// Whether the job runs on the nodes on which its parent has succeeded.
    pub fn runs_on_parent(&self) -> bool {
        SpecReader::new(&self.spec).run_on().get() == RunOn::Parent
    }

    /// The newest success in the history, or the newest one before `skip` of a child.
    pub fn last_origin(&self, skip: Option<&SkipEntry>) -> Option<Origin> {
        let is_before = |due: &DueTime<'_>| {
            let Some(&(index, wall, _)) = skip else { return true };
            due.last_record() <= index || due.finished() <= Some(wall)
        };
        self.ended_due_times().filter(is_before).find_map(|due| self.origin_of(&due))
    }

    /// What the children follow, if `due` has succeeded.
    pub(in crate::store) fn origin_of(&self, due: &DueTime<'_>) -> Option<Origin> {
        let nodes = due.success()?;
        let passed_on = self.inputs_of(due).and_then(|inputs| inputs.parent_due);
        Some(Origin { due: passed_on.unwrap_or(due.scheduled_for()), nodes })
    }

    /// The due time that `run` belongs to.
    pub fn due_time_of(&self, run: RunId) -> Option<DueTime<'_>> {
        self.due_times().find(|due| due.runs.iter().any(|(it, _)| it.id() == run))
    }

    /// The inputs of the oldest fire of `due` that has any.
    pub fn inputs_of(&self, due: &DueTime<'_>) -> Option<&Inputs> {
        due.runs.iter().find_map(|(execution, _)| self.inputs(execution.group))
    }

    /// The due time of the parent that `due` follows, if that is known.
    pub fn parent_due_of(&self, due: &DueTime<'_>) -> Option<Wall> {
        self.inputs_of(due)?.parent_due
    }

    /// Whether a rerun for the second `at` with these `inputs` may be one of `due`.
    pub fn may_repeat(
        &self,
        due: &DueTime<'_>,
        at: Option<Second>,
        inputs: Option<&Inputs>,
    ) -> bool {
        let both = self.parent_due_of(due).zip(inputs.and_then(|it| it.parent_due));
        at == Some(due.at) && both.is_none_or(|(own, other)| own == other)
    }

    /// Whether the fire `rerun` has the inputs of `original`. The job may have got more parameters.
    pub(in crate::store) fn has_inputs_of(&self, rerun: Index, original: Index) -> bool {
        let (Some(rerun), Some(original)) = (self.inputs(rerun), self.inputs(original)) else {
            return self.inputs(rerun) == self.inputs(original);
        };
        let mut params = original.params().iter();
        rerun.parent_due == original.parent_due
            && params.all(|(name, value)| rerun.params().get(name) == Some(value))
    }
}
