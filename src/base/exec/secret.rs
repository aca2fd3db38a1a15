//! How an order names a secret. Only the launcher knows its value.

use crate::codec::fields;

/// Most secrets of one run.
pub const SECRETS_MAX: usize = 16;
/// Longest name of a secret, and of its variable, in bytes.
pub const NAME_MAX_BYTES: usize = 64;
/// The variable with the directory of the secret files, as in systemd.exec(5).
pub const DIRECTORY_VARIABLE: &str = "CREDENTIALS_DIRECTORY";

/// A secret that a process needs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SecretRequest {
    /// Its name, see [`is_name`].
    pub name: String,
    /// The variable that gets its value, see [`is_variable`]; `None` for a file.
    pub variable: Option<String>,
}

fields!(SecretRequest { name, variable });

impl SecretRequest {
    /// Whether both names are valid.
    pub fn is_valid(&self) -> bool {
        is_name(&self.name) && self.variable.as_deref().is_none_or(is_variable)
    }
}

/// Whether `text` can name a secret. Such a name is one component of a path, and not hidden.
pub fn is_name(text: &str) -> bool {
    is_word(text, b"_.-") && !text.starts_with(['.', '-'])
}

/// Whether the variable `name` may get a secret. The launcher quotes `PATH` in its messages.
pub fn is_variable(name: &str) -> bool {
    is_word(name, b"_")
        && !name.starts_with(|c: char| c.is_ascii_digit())
        && !["PATH", DIRECTORY_VARIABLE].contains(&name)
}

fn is_word(text: &str, punctuation: &[u8]) -> bool {
    (1..=NAME_MAX_BYTES).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || punctuation.contains(&byte))
}
