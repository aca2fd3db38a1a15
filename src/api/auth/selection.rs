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
    /// A piece of JSON that the stored definition of each selected job has. Searching for that is
    /// much faster than reading the definition.
    piece: Option<String>,
}

impl Selection {
    pub(crate) fn new(
        text: Option<&str>,
        metadata: &[(&str, &str)],
        tags: &[(&str, &str)],
    ) -> Self {
        let mut pairs = metadata.iter().chain(tags);
        let plain = pairs.find(|(key, value)| needs_no_escape(key) && needs_no_escape(value));
        Self {
            text: text.map(str::to_lowercase),
            metadata: owned(metadata),
            tags: owned(tags),
            piece: plain.map(|(key, value)| format!(r#""{key}":"{value}""#)),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.text.is_none() && self.metadata.is_empty() && self.tags.is_empty()
    }

    pub(crate) fn contains(&self, job: &Job) -> bool {
        if let Some(piece) = &self.piece
            && str::from_utf8(&job.spec).is_ok_and(|spec| !spec.contains(piece))
        {
            return false;
        }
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

fn needs_no_escape(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

fn owned(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
    pairs.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn has_all(own: &Texts, wanted: &[(String, String)]) -> bool {
    wanted.iter().all(|(key, value)| own.get(key) == Some(value))
}
