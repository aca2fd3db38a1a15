//! Finds the jobs that cannot run because a node does not respond, or is unable to work.

use bellwether_base::ident::JobId;
use bellwether_scheduler::run::blocked::Blockage;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::JobCursor;

use crate::ApiView;
use crate::index::Pending;
use crate::types::BlockedJob;

/// Most jobs in [`BlockedJobs::affected`].
const AFFECTED_MAX: usize = 100;

/// A scan of all jobs, in steps. While all nodes work, it reads no job.
pub(crate) struct BlockedJobs {
    cursor: JobCursor,
    /// The first of the blocked jobs.
    pub(super) found: Vec<BlockedJob<'static>>,
    /// The number of all blocked jobs.
    pub(super) count: usize,
    /// The first of the jobs that are blocked, or have an open run on a node that does not respond
    /// or is unable to work.
    pub(crate) affected: Vec<JobId>,
}

impl BlockedJobs {
    pub(crate) fn new() -> Self {
        Self { cursor: JobCursor::START, found: Vec::new(), count: 0, affected: Vec::new() }
    }

    /// Reads the next jobs. `found` gets at most `max` of the blocked ones.
    pub(crate) fn step(
        &mut self,
        view: &ApiView<'_>,
        budget: &mut Budget,
        max: usize,
    ) -> Result<(), Pending> {
        let mut failed = view.failed_nodes();
        let impaired = view.state.conditions().map(|(node, _)| node);
        failed.extend(impaired.filter(|&node| view.state.is_unable(node)));
        while !failed.is_empty() && !self.cursor.is_done() {
            if budget.is_spent() {
                return Err(Pending::Turn);
            }
            let Some(job) = self.cursor.next_job(view.state) else { break };
            budget.scan_entries(1);
            if !job.has_open_fire() && job.timing.parent.is_empty() {
                continue;
            }
            budget.spend(1);
            // `blockage` may read one run of the parent's newest fire for each node.
            budget.scan_entries(view.state.members().len());
            let blockage = view.blockage(job, &|node| failed.contains(&node));
            let has_run = || job.open_runs().any(|run| failed.contains(&run.node));
            if self.affected.len() < AFFECTED_MAX && (blockage.is_some() || has_run()) {
                self.affected.push(job.id);
            }
            let Some(Blockage { node, since, reason, advice, .. }) = blockage else { continue };
            self.count += 1;
            if self.found.len() < max {
                self.found.push(BlockedJob {
                    job_name: job.name.to_string().into(),
                    node_name: node.into(),
                    since,
                    reason: reason.into(),
                    advice: advice.into(),
                });
            }
        }
        Ok(())
    }
}
