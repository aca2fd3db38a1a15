//! The methods that version 0.3.0 exported, and the program no longer uses.
//!
//! The old names and the old data of the store need its private fields, so they are in
//! `store::compat`.

use bellwether_base::ident::NodeId;

use crate::audit::{Actor, ActorFields};
use crate::run::dispatch::Dispatch;
use crate::store::State;

impl Actor {
    /// The name in version 0.3.0.
    #[deprecated(since = "0.4.0", note = "use `parse`")]
    pub fn of(text: &str) -> ActorFields<'_> {
        Self::parse(text)
    }

    /// The name in version 0.3.0.
    #[deprecated(since = "0.4.0", note = "use `name`")]
    pub fn short(&self) -> String {
        self.name()
    }

    /// The name in version 0.3.0.
    #[deprecated(since = "0.4.0", note = "use `downgrade`")]
    pub fn simplify(&mut self) {
        self.downgrade();
    }

    /// Whether `name` is the caller or the user who has logged in.
    #[deprecated(since = "0.4.0", note = "use `ActorFields::is_named`")]
    pub fn is(&self, name: &str) -> bool {
        Self::parse(&self.to_string()).is_named(name)
    }
}

impl ActorFields<'_> {
    /// The name in version 0.3.0.
    #[deprecated(since = "0.4.0", note = "use `is_named`")]
    pub fn is(&self, name: &str) -> bool {
        self.is_named(name)
    }
}

impl Dispatch {
    /// Whether `node` has an open run that is not queued.
    #[deprecated(since = "0.4.0", note = "use `may_have_process`")]
    pub fn has_open_runs(&self, state: &State, node: NodeId) -> bool {
        self.runs_of(node).into_iter().any(|run| state.open_run(run).is_some())
    }
}
