//! The jobs that a restore cannot store, and whether they end it.

use super::{ERRORS_MAX, REFUSED_MAX, Restore};
use crate::error::{ApiError, ErrorCode, Remedy};
use crate::jobs::definition::invalid;

impl Restore {
    /// Counts an invalid job.
    pub(super) fn refuse(&mut self, error: ApiError) -> Result<(), ApiError> {
        if self.refused.len() < REFUSED_MAX {
            self.refused.push(error);
            return Ok(());
        }
        self.refused_more += 1;
        // A restore that leaves out so much is a mistake.
        if self.partial { self.check_refused() } else { Ok(()) }
    }

    /// Refuses the next job whose parent job never came. Returns false if there is none.
    pub(super) fn refuse_waiting(&mut self) -> Result<bool, ApiError> {
        let Some(mut entry) = self.waiting.first_entry() else { return Ok(false) };
        let parent = entry.key().clone();
        let Some(part) = entry.get_mut().pop() else {
            entry.remove();
            return Ok(true);
        };
        let why = if self.names.contains_key(&parent) {
            format!("\"{parent}\" can't be restored, or both would run after each other")
        } else {
            format!("there would be no job named \"{parent}\"")
        };
        self.names.remove(&part.put.name);
        self.refuse(invalid(why).in_field("parent_job").of_job(part.put.name))?;
        Ok(true)
    }

    /// Ends the restore if invalid jobs must not be left out, or if they are too many.
    pub(super) fn check_refused(&self) -> Result<(), ApiError> {
        let refused = self.refused.len() + self.refused_more;
        // `partial` leaves out invalid jobs, not those that need another role.
        let is_forbidden = self.refused.iter().any(|error| error.code == ErrorCode::Forbidden);
        if refused == 0 || (self.partial && self.refused_more == 0 && !is_forbidden) {
            return Ok(());
        }
        let all = self.names.len() + refused;
        let jobs = if self.partial && self.refused_more > 0 {
            // The rest of the body may not have been read.
            format!("more than {REFUSED_MAX} jobs")
        } else {
            format!("{refused} of {all} jobs")
        };
        let code = if is_forbidden { ErrorCode::Forbidden } else { ErrorCode::Invalid };
        let mut error = ApiError::new(code, format!("{jobs} can't be restored, so none was"));
        if self.refused_more == 0 && all > refused && !is_forbidden {
            error = error.with_remedy(Remedy::Partial);
        }
        let mut named = Vec::new();
        for error in &self.refused {
            named.push(match &error.job {
                Some(name) => error.clone().in_job(name).message,
                None => error.message.clone(),
            });
        }
        if !self.partial && self.refused_more > 0 {
            named.push(format!("and {} more", self.refused_more));
        }
        error.message += &format!(": {}", named.join(" | "));
        error.detail = format!("{jobs} can't be stored; nothing was changed");
        error.errors = self.refused.iter().take(ERRORS_MAX).cloned().collect();
        Err(error)
    }

    /// Leaves out the jobs below the callbacks that are left out.
    pub(super) fn leave_out_children(&mut self) {
        let parents = self.callbacks.left_out().filter(|name| self.waiting.contains_key(*name));
        let mut parents = Vec::from_iter(parents.cloned());
        while let Some(parent) = parents.pop() {
            for part in self.waiting.remove(&parent).unwrap_or_default() {
                self.names.remove(&part.put.name);
                parents.push(part.put.name.clone());
                self.callbacks.leave_out_child(part.put.name);
            }
        }
    }
}
