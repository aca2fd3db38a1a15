//! The filters with which a request narrows its jobs, such as `?metadata[team]=shop`.
//!
//! A scope says which jobs a caller may see. A [`Selection`] says which of them it wants to see.

use bellwether_job::SpecReader;
use bellwether_job::callback::{is_callback, receiver, short_receiver};
use bellwether_job::fields::http::is_request;
use bellwether_job::fields::value::Texts;
use bellwether_scheduler::schedule::Budget;
use bellwether_scheduler::store::Job;

use crate::ApiView;
use crate::jobs::read::stage;
use crate::types::Stage;

/// Conditions that a job must all meet. The default has no condition, and so selects every job.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Selection {
    /// A part of the name or of the display name, in lower case.
    pub(crate) text: Option<String>,
    pub(crate) metadata: Vec<(String, String)>,
    pub(crate) tags: Vec<(String, String)>,
    pub(crate) is_callback: Option<bool>,
    /// The server that the job calls, with or without the scheme of its URL.
    pub(crate) receiver: Option<String>,
    /// The job must be in one of these stages. An empty list is no condition.
    pub(crate) stages: Vec<Stage>,
    /// The last attempt must have got one of these HTTP statuses, where `None` stands for no
    /// response. An empty list is no condition.
    pub(crate) statuses: Vec<Option<u16>>,
}

impl Selection {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether it selects by stage. A stage changes with time alone, so the selected jobs can then
    /// change without a record: see [`stage::lasts_until`].
    pub(crate) fn has_stages(&self) -> bool {
        !self.stages.is_empty()
    }

    pub(crate) fn contains(&self, view: &ApiView<'_>, job: &Job) -> bool {
        self.has_definition(job) && self.has_status(job) && self.has_stage(view, job)
    }

    /// Charges `budget` for the conditions, but not for reading a definition.
    pub(crate) fn charge(&self, budget: &mut Budget) {
        budget.scan_entries(self.metadata.len() + self.tags.len());
        if self.receiver.is_some() || self.has_stages() || !self.statuses.is_empty() {
            budget.spend(2);
        }
    }

    fn has_definition(&self, job: &Job) -> bool {
        let mut spec = SpecReader::new(&job.spec);
        if let Some(text) = &self.text
            && !job.name.to_lowercase().contains(text)
            && !spec.displayname().get().to_lowercase().contains(text)
        {
            return false;
        }
        if let Some(wanted) = &self.receiver
            && receiver(&job.spec)
                .is_none_or(|own| own != *wanted && short_receiver(&own) != wanted)
        {
            return false;
        }
        self.is_callback.is_none_or(|wanted| wanted == is_callback(&job.spec))
            && (self.tags.is_empty() || has_all(&spec.tags().get(), &self.tags))
            && (self.metadata.is_empty() || has_all(&spec.metadata().get(), &self.metadata))
    }

    fn has_status(&self, job: &Job) -> bool {
        if self.statuses.is_empty() {
            return true;
        }
        let Some(ending) = job.last_attempt().and_then(|it| it.run.outcome()) else { return false };
        self.statuses.contains(&ending.http_status) && is_request(&job.spec)
    }

    fn has_stage(&self, view: &ApiView<'_>, job: &Job) -> bool {
        !self.has_stages() || stage::of(view, job).is_some_and(|own| self.stages.contains(&own))
    }
}

fn has_all(own: &Texts, wanted: &[(String, String)]) -> bool {
    wanted.iter().all(|(key, value)| own.get(key) == Some(value))
}
