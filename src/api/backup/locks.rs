//! Checks that all jobs agree about each lock after a restore.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::rc::Rc;

use bellwether_job::{Lock, Spec};
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::{Job, JobPut};

use super::settle::Pruned;
use crate::jobs::edit::locks::{about_sharing, check_agreement, check_scope, disagreement, joined};
use crate::{ApiError, ApiView};

/// The locks of the jobs of a restore.
#[derive(Debug, Default)]
pub(super) struct RestoredLocks {
    /// Each lock, with the first job that has it.
    locks: BTreeMap<Rc<str>, (Lock, String)>,
    /// The stored jobs with a lock that the restore replaces.
    replaced: BTreeSet<Rc<str>>,
    /// The locks that a job of the restore did not have before.
    joined: BTreeSet<Rc<str>>,
    /// The last lock that was compared with the stored jobs.
    checked: Option<Rc<str>>,
}

impl RestoredLocks {
    /// Adds a job, which replaces `stored`.
    ///
    /// # Errors
    /// 409 if an earlier job of the restore defines its lock differently.
    pub(super) fn add(&mut self, put: &JobPut, stored: Option<&Job>) -> Result<(), ApiError> {
        if let Some(lock) = Lock::of(&put.spec) {
            let first = || (lock.clone(), put.name.clone());
            let (other, owner) = self.locks.entry(Rc::clone(&lock.name)).or_insert_with(first);
            if *other != lock {
                return Err(disagreement(
                    (&put.name, &lock),
                    (&format!("the job \"{owner}\""), other),
                ));
            }
        }
        let stored = stored.filter(|job| Lock::of(&job.spec).is_some());
        self.replaced.extend(stored.map(|job| Rc::clone(&job.name)));
        Ok(())
    }

    /// The warning of [`about_sharing`], for the first job that joins each lock.
    pub(super) fn warning(&mut self, view: &ApiView<'_>, spec: &Spec) -> Option<String> {
        let lock = joined(view, spec)?;
        if !self.joined.insert(Rc::clone(&lock.name)) {
            return None;
        }
        about_sharing(view, spec, &lock)
    }

    /// Compares the next locks with the stored jobs that stay. Returns whether all are compared.
    ///
    /// # Errors
    /// 409 if such a job defines a lock differently, and 403 if it is outside the scope and has got
    /// the lock since the restore began.
    pub(super) fn step(
        &mut self,
        view: &ApiView<'_>,
        pruned: &Pruned,
        budget: &mut Budget,
    ) -> Result<bool, ApiError> {
        let is_replaced = |job: &Job| {
            self.replaced.contains(&job.name) || pruned.iter().any(|pruned| pruned.name == job.name)
        };
        let start = self.checked.clone().map_or(Unbounded, Excluded);
        for (name, (lock, job)) in self.locks.range((start, Unbounded)) {
            if budget.is_spent() {
                return Ok(false);
            }
            budget.spend(1);
            check_scope(view, job, lock)?;
            check_agreement(view, (job, lock), &is_replaced)?;
            self.checked = Some(Rc::clone(name));
        }
        Ok(true)
    }
}
