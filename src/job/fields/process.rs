//! The types of fields that say how the process of a job is started.

use serde_json::{Value, json};

use bellwether_base::text::quoted;
use bellwether_json::write::push_text;

use super::value::{FieldType, Invalid, Word, check_text};
use crate::Feature;
use crate::error::DefinitionError;

/// Longest path, in bytes: PATH_MAX of Linux without the final NUL.
pub(crate) const PATH_MAX_BYTES: usize = 4_095;

/// The program of [`Shell::Bash`]. The `PATH` of a job has no say in it.
pub const BASH: &str = "/bin/bash";
/// The value of `shell` for [`Shell::Bash`].
pub(crate) const BASH_WORD: &str = "bash";

/// The variables with which the agent describes a run to its process. A job can't set them.
pub const RUN_VARIABLES: [&str; 7] = [
    "BELLWETHER_JOB_NAME",
    "BELLWETHER_SCHEDULED_FOR",
    "BELLWETHER_TRIGGER",
    "BELLWETHER_EXECUTION_ID",
    "BELLWETHER_ATTEMPT",
    "BELLWETHER_NODE_NAME",
    "ENV_JOB_NAME",
];

/// The kind of a job.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Executor {
    /// A process, with or without a shell.
    #[default]
    Shell,
    /// An HTTP request.
    Http,
}

impl Word for Executor {
    const WORDS: &'static [(Self, &'static str)] = &[(Self::Shell, "shell"), (Self::Http, "http")];
}

/// Checks the user of a job. Dkron also takes a group after a colon.
///
/// # Errors
/// If it is not the name of a user.
pub fn check_user(name: &str) -> Result<(), DefinitionError> {
    let is_strange = |c: char| !c.is_alphanumeric() && !"_.-@$\\".contains(c);
    let (user, group) = name.split_at(name.find(':').unwrap_or(name.len()));
    let detail = if user.contains(is_strange) {
        "is not the name of a user".to_owned()
    } else if !group.is_empty() {
        let user = quoted(user);
        format!("a job cannot choose its group; write {user} to give it the groups of that user")
    } else {
        return Ok(());
    };
    Err(DefinitionError::new("run_as_user", detail))
}

/// The shell that runs the command of a job.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Shell {
    /// None: the command consists of a program and its arguments.
    #[default]
    None,
    /// `/bin/sh`.
    Standard,
    /// [`BASH`], for which a pipe fails if any of its commands does.
    Bash,
    /// The program at this path, which must have the option `-c`.
    At(String),
}

impl Shell {
    /// The oldest schema of records with this stored value.
    pub(crate) fn schema(json: &[u8]) -> u16 {
        match json {
            b"\"bash\"" => Feature::Bash.schema(),
            [b'"', ..] => 2,
            _ => 1,
        }
    }

    /// The path of the shell, if there is one.
    pub fn path(&self) -> Option<&str> {
        match self {
            Self::None => None,
            Self::Standard => Some("/bin/sh"),
            Self::Bash => Some(BASH),
            Self::At(path) => Some(path),
        }
    }
}

impl FieldType for Shell {
    type Bounds = ();

    fn read(&mut self, json: &Value, (): &()) -> Result<(), Invalid> {
        let mut is_wanted = false;
        *self = match json {
            Value::String(word) if word == BASH_WORD => Self::Bash,
            Value::String(path) if path.starts_with('/') => {
                check_text(path, PATH_MAX_BYTES).map_err(Invalid::because)?;
                Self::At(path.clone())
            }
            _ => match is_wanted.read(json, &()) {
                Ok(()) if is_wanted => Self::Standard,
                Ok(()) => Self::None,
                Err(_) => return Err(Invalid::Value),
            },
        };
        Ok(())
    }

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::None => false.write(out),
            Self::Standard => true.write(out),
            Self::Bash => push_text(out, BASH_WORD),
            Self::At(path) => push_text(out, path),
        }
    }

    fn describe((): &()) -> String {
        "bash, true, false or the path of a shell, such as \"/bin/zsh\"".into()
    }

    fn json_schema((): &()) -> Value {
        let pattern = "^(/|bash$)";
        json!({ "type": ["boolean", "string"], "pattern": pattern, "maxLength": PATH_MAX_BYTES })
    }
}
