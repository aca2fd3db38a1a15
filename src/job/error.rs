//! Why a definition is not valid.

use std::fmt;

use bellwether_base::text::Diagnostic;

/// An error in the definition of a job. It is displayed as `FIELD: DETAIL`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DefinitionError {
    /// The invalid key, such as `schedule`, `env.PATH` or `notify[0].mail`; `None` if the error is
    /// about the whole definition.
    pub field: Option<String>,
    /// What is wrong and what would be right, as a lower-case clause.
    pub detail: String,
    /// The position in the value of `field`, in bytes from 1.
    pub column: Option<u32>,
}

impl DefinitionError {
    /// An error in the value of `field`.
    pub fn new(field: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { field: Some(field.into()), detail: detail.into(), column: None }
    }

    /// An error that no single key causes.
    pub fn of_whole(detail: impl Into<String>) -> Self {
        Self { field: None, detail: detail.into(), column: None }
    }

    /// An error at a position in the value of `field`.
    pub(super) fn at(field: &str, diagnostic: &Diagnostic) -> Self {
        let column = u32::try_from(diagnostic.column()).ok();
        Self { column, ..Self::new(field, diagnostic.to_string()) }
    }
}

impl fmt::Display for DefinitionError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.field {
            Some(field) => write!(f, "{field}: {}", self.detail),
            None => f.write_str(&self.detail),
        }
    }
}

impl std::error::Error for DefinitionError {}
