//! A position in a scan of jobs that takes several turns of the event loop.

use bellwether_base::ident::JobId;

use super::Job;
use crate::store::State;

/// Visits jobs in order of id. Jobs may be created and deleted between two calls. After a restore,
/// which can create jobs behind the cursor, the owner must start again.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct JobCursor {
    /// The lowest id that is not visited yet; `None` if no scan is under way.
    next: Option<JobId>,
}

impl JobCursor {
    /// A cursor before the first job. The default is one that is done.
    pub const START: Self = Self { next: Some(JobId(0)) };

    /// The lowest id that is not visited yet; `None` if the scan is done.
    pub fn position(self) -> Option<JobId> {
        self.next
    }

    /// Whether the scan has reached its end.
    pub fn is_done(self) -> bool {
        self.next.is_none()
    }

    /// Whether the scan will not come to the job `id` any more.
    pub fn has_passed(self, id: JobId) -> bool {
        self.next.is_none_or(|next| id < next)
    }

    /// Makes sure that the scan visits the job `id`, and all after it.
    pub fn rewind_to(&mut self, id: JobId) {
        if self.has_passed(id) {
            self.next = Some(id);
        }
    }

    /// Visits the next job that exists; `None` at the end.
    pub fn next_job<'s>(&mut self, state: &'s State) -> Option<&'s Job> {
        self.next_in(|from| state.jobs_from(from).next())
    }

    /// Visits the next job that may have runs to show, which may be deleted; `None` at the end.
    pub fn next_with_runs<'s>(&mut self, state: &'s State) -> Option<&'s Job> {
        self.next_in(|from| state.next_with_runs(from))
    }

    /// Visits the job that `first_from` finds from the position on; `None` at the end.
    pub fn next_in<'s>(
        &mut self,
        first_from: impl FnOnce(JobId) -> Option<&'s Job>,
    ) -> Option<&'s Job> {
        let job = self.next.and_then(first_from);
        self.next = job.map(|job| JobId(job.id.0 + 1));
        job
    }
}
