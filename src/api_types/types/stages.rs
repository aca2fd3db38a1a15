//! How far a job with a one-off time has come.

use bellwether_json::object::json_struct;

use super::Keyword;
use super::keyword::keywords;

keywords! {
    /// How far a job with `@at` or `@after` has come. The last four last until somebody acts.
    pub enum Stage {
        /// Its first attempt is still to come.
        Waiting = "waiting",
        /// An attempt is open.
        Running = "running",
        /// An attempt has failed, and another one follows.
        Retrying = "retrying",
        /// Its work is done.
        Succeeded = "succeeded",
        /// Its last attempt has failed, or was lost.
        Failed = "failed",
        /// Somebody has chosen that its work is not done.
        Cancelled = "cancelled",
        /// Its time has passed without a run.
        Missed = "missed",
    }
}

impl Stage {
    /// Whether a job without a problem may be called fine in this stage.
    pub fn is_fine(self) -> bool {
        matches!(self, Self::Waiting | Self::Running | Self::Succeeded)
    }
}

json_struct! {
    /// The key that the object of a job with a one-off time has besides.
    pub struct StageKeys {
        /// For a job with @at or @after: waiting, running, retrying, succeeded, failed, cancelled
        /// or missed.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub stage: Option<Keyword<Stage>>,
    }
}
