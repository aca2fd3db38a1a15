//! What version 0.3.0 exported, and the program no longer uses.

use bellwether_base::ident::{Index, RunId};
use bellwether_base::time::Wall;
use bellwether_job::Lock;

use crate::store::State;
use crate::store::jobs::Job;
use crate::store::jobs::origins::Origin;
use crate::store::record::Skip;

/// The index and the time of the record of a skip, and its range.
#[deprecated(since = "0.4.0", note = "use `RecordedSkip`")]
pub type SkipEntry = (Index, Wall, Skip);

impl State {
    /// The name in version 0.3.0.
    #[deprecated(since = "0.4.0", note = "use `conflicting_locks`")]
    pub fn disagreeing(&self, lock: &Lock) -> impl Iterator<Item = (&Lock, &Job)> {
        self.conflicting_locks(lock)
    }

    /// The name in version 0.3.0.
    #[deprecated(since = "0.4.0", note = "use `predecessor_runs`")]
    pub fn namesake_runs(&self, job: &Job) -> impl Iterator<Item = RunId> {
        self.predecessor_runs(job).into_iter()
    }
}

impl Job {
    /// The newest success in the history, or the newest one before `skip` of a child.
    #[deprecated(since = "0.4.0", note = "use `State::last_origin`")]
    pub fn last_origin(&self, skip: Option<&(Index, Wall, Skip)>) -> Option<Origin> {
        for due in self.ended_due_times() {
            if let Some(&(index, wall, _)) = skip
                && due.last_record() > index
                && due.finished() > Some(wall)
            {
                continue;
            }
            if let Some(nodes) = due.success() {
                return Some(Origin {
                    due: self.due_for_children(&due),
                    nodes,
                    ..Origin::default()
                });
            }
        }
        None
    }
}
