//! The jobs that a client has chosen to see: by a part of the name, by metadata and by tags.

use bellwether_core::schedule::Budget;
use bellwether_core::store::Job;
use bellwether_job::SpecReader;
use bellwether_job::fields::value::Texts;

/// The jobs that meet all of its conditions. The default has none.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Selection {
    /// A part of the name or of the display name, in lower case.
    text: Option<String>,
    metadata: Vec<(String, String)>,
    tags: Vec<(String, String)>,
}

impl Selection {
    pub(crate) fn new(
        text: Option<&str>,
        metadata: &[(&str, &str)],
        tags: &[(&str, &str)],
    ) -> Self {
        Self { text: text.map(str::to_lowercase), metadata: owned(metadata), tags: owned(tags) }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.text.is_none() && self.metadata.is_empty() && self.tags.is_empty()
    }

    pub(crate) fn contains(&self, job: &Job) -> bool {
        let mut spec = SpecReader::new(&job.spec);
        if let Some(text) = &self.text
            && !job.name.to_lowercase().contains(text)
            && !spec.displayname().get().to_lowercase().contains(text)
        {
            return false;
        }
        (self.tags.is_empty() || has_all(&spec.tags().get(), &self.tags))
            && (self.metadata.is_empty() || has_all(&spec.metadata().get(), &self.metadata))
    }

    /// Charges `budget` for the conditions, but not for reading a definition.
    pub(crate) fn charge(&self, budget: &mut Budget) {
        budget.scan_entries(self.metadata.len() + self.tags.len());
    }
}

fn owned(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
    pairs.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn has_all(own: &Texts, wanted: &[(String, String)]) -> bool {
    wanted.iter().all(|(key, value)| own.get(key) == Some(value))
}
