//! The standing problems, as the leader has recorded them.
//!
//! Every view and the notifications read them here. So a restart or another leader neither forgets
//! a problem nor notifies it again.

use bellwether_base::time::Wall;

use super::backup_name::{BackupName, SettledBackups};
use super::record::problem::{Finding, ProblemId, StandingProblem};
use super::{State, StateChange};

/// Most problems in the state, including those that have ended.
pub const PROBLEMS_KEPT_MAX: usize = 512;

impl State {
    /// The problem `id`, which may have ended.
    pub fn problem(&self, id: ProblemId) -> Option<&StandingProblem> {
        self.problems.get(&id)
    }

    /// All problems, including those that have ended, in order of id.
    pub fn kept_problems(&self) -> impl ExactSizeIterator<Item = (ProblemId, &StandingProblem)> {
        self.problems.iter().map(|(id, problem)| (*id, problem))
    }

    /// The problems that have not ended, in order of id.
    pub fn standing_problems(&self) -> impl Iterator<Item = (ProblemId, &StandingProblem)> {
        self.kept_problems().filter(|(_, problem)| problem.ended.is_none())
    }

    /// The backups of other clusters that somebody has restored or acknowledged.
    pub fn settled_backups(&self) -> &SettledBackups {
        &self.settled_backups
    }

    /// A clock that was wrong may have dated `backup` after `now`.
    pub(super) fn acknowledge_backup(&mut self, backup: BackupName, now: Wall) -> StateChange {
        let until = now.max(backup.taken.wall());
        self.settled_backups.add(&SettledBackups { until, restored: Vec::new() });
        StateChange::Members
    }

    /// Adds or replaces `problem`. Returns false if there is no room for it.
    pub(super) fn keep_problem(&mut self, problem: StandingProblem) -> bool {
        let id = problem.finding.id();
        let has_room = self.problems.len() < PROBLEMS_KEPT_MAX || self.problems.contains_key(&id);
        if has_room {
            self.problems.insert(id, problem);
        }
        has_room
    }

    pub(super) fn forget_problem(&mut self, finding: &Finding) -> StateChange {
        self.problems.remove(&finding.id());
        StateChange::Noted
    }
}
