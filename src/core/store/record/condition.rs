//! What may be wrong with a node.

use bellwether_base::codec::{fields, variants};
use bellwether_base::time::Wall;

use crate::job::fields::value::Word;
use crate::json::object::JsonSchema;

/// What is wrong with a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Impairment {
    /// The leader gets no messages from it.
    NoResponse,
    /// Its disk is nearly full. It still works.
    DiskLow,
    /// It can write nothing, so it neither starts runs nor stores records.
    DiskFull,
    /// It has no launcher, so it starts no runs.
    NoLauncher,
}

/// What is wrong with a node, and since when.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Condition {
    /// What is wrong.
    pub cause: Impairment,
    /// When that began.
    pub since: Wall,
}

variants!(Impairment "impairment" {
    NoResponse = 0 "no_response",
    DiskLow = 1 "disk_low",
    DiskFull = 2 "disk_full",
    NoLauncher = 3 "no_launcher",
});
fields!(Condition { cause, since });

impl Word for Impairment {
    const WORDS: &'static [(Self, &'static str)] = &[
        (Self::NoResponse, "no_response"),
        (Self::DiskLow, "disk_low"),
        (Self::DiskFull, "disk_full"),
        (Self::NoLauncher, "no_launcher"),
    ];
}

impl JsonSchema for Impairment {
    fn schema() -> serde_json::Value {
        serde_json::json!({ "type": "string" })
    }
}

impl Impairment {
    /// Whether the node starts no runs.
    pub fn stops_runs(self) -> bool {
        self != Self::DiskLow
    }

    /// What is wrong, as the words after the name of the node.
    pub fn predicate(self) -> &'static str {
        match self {
            Self::NoResponse => "does not respond",
            Self::DiskLow => "has a nearly full disk",
            Self::DiskFull => "has a full disk",
            Self::NoLauncher => "has no launcher",
        }
    }

    /// The same after the names of `count` nodes.
    pub fn said_of(self, count: usize) -> String {
        let one = self.predicate();
        if count == 1 { one.into() } else { one.replace("does ", "do ").replace("has ", "have ") }
    }

    /// What an operator can do on the node `name`, as a sentence; `None` if it does not respond.
    pub fn remedy(self, name: &str) -> Option<String> {
        match self {
            Self::NoResponse => None,
            Self::DiskLow | Self::DiskFull => {
                Some(format!("Free space on the disk with the data directory of {name}"))
            }
            Self::NoLauncher => Some(format!("On {name}: systemctl start bellwether-launcher")),
        }
    }
}
