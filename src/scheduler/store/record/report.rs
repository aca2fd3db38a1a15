//! A run as a notification carries it, so that the message does not depend on the history.

use bellwether_base::codec::fields;
use bellwether_base::ident::{Index, RunId};
use bellwether_base::time::{Second, Wall};

use super::{Ending, FireTrigger};

/// A run at the time of its start or its end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RunReport {
    /// Its id.
    pub run: RunId,
    /// The due time; `None` if the fire was started manually or by a parent job.
    pub due: Option<Second>,
    /// When the fire was claimed.
    pub claimed: Wall,
    /// What caused the fire.
    pub trigger: FireTrigger,
    /// How it has ended, and the record with the end of its output; `None` at its start.
    pub ended: Option<(Ending, Index)>,
}

fields!(RunReport { run, due, claimed, trigger, ended });
