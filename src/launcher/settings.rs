//! What a launcher is started with.

use std::path::PathBuf;
use std::time::Duration;

/// The settings of a launcher.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LauncherSettings {
    /// The data directory.
    pub dir: PathBuf,
    /// How long the launcher continues to run when it has no agent and no runs:
    /// [`IDLE_EXIT`](crate::IDLE_EXIT) if an agent has started it. `None` if it is a separate
    /// service, which never exits by itself.
    pub idle_exit: Option<Duration>,
    /// What a launcher that replaces itself asks of the new program.
    pub resume: Option<Resume>,
    /// Whether to only clean up after the launcher of this service, which has ended.
    pub after_stop: bool,
}

/// What a new program does with the state of the launcher that it is to replace.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resume {
    /// It only tells whether it can read the state, which is its standard input.
    Check,
    /// It continues with the state behind this descriptor.
    From(u32),
}

impl Resume {
    /// The option with which a launcher makes a new program take over, without its value.
    pub(crate) const OPTION: &str = "--resume=";

    /// Reads the value of the option.
    pub fn parse(text: &str) -> Option<Self> {
        if text == "check" { Some(Self::Check) } else { text.parse().ok().map(Self::From) }
    }

    pub(crate) fn option(self) -> String {
        match self {
            Self::Check => format!("{}check", Self::OPTION),
            Self::From(descriptor) => format!("{}{descriptor}", Self::OPTION),
        }
    }
}
