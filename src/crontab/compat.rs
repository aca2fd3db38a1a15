//! The names that an older version gave to imported jobs, and that stored jobs still have.

use super::names::{Naming, name_of};
use super::types::ImportedJob;

impl ImportedJob {
    /// The job with the name that version 0.3.0 gave it.
    pub fn with_former_name(&self) -> Self {
        let mut job = self.clone();
        if !self.is_named {
            job.name = name_of(self.get("command").unwrap_or_default(), Naming::Former);
        }
        job
    }
}
