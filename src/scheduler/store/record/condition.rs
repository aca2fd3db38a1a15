//! What may be wrong with a node.

use bellwether_base::codec::{fields, variants};
use bellwether_base::english::counted;
use bellwether_base::time::Wall;
use bellwether_job::fields::value::Word;
use bellwether_json::object::JsonSchema;

/// What is wrong with a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Impairment {
    /// The leader gets no messages from it.
    NoResponse,
    /// Its disk is nearly full, or only the reserve of its logs is left. It still works.
    DiskLow,
    /// Its disk is full, and most of its reserve is used up. It starts no runs, and stores only a
    /// few more records.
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
    /// Whether a leader with this impairment hands over to a server with `other`.
    pub fn hands_over_to(self, other: Option<Self>) -> bool {
        match other {
            None => true,
            Some(Self::DiskLow | Self::NoLauncher) => self == Self::DiskFull,
            Some(Self::DiskFull | Self::NoResponse) => false,
        }
    }

    /// Whether the node starts no runs.
    pub fn stops_runs(self) -> bool {
        self != Self::DiskLow
    }

    /// Whether the node responds, but starts no runs.
    pub fn is_inability(self) -> bool {
        matches!(self, Self::DiskFull | Self::NoLauncher)
    }

    /// Whether the node lacks disk space.
    pub fn is_about_disk(self) -> bool {
        matches!(self, Self::DiskLow | Self::DiskFull)
    }

    /// How long the node can still start runs, as a clause; `None` unless it lacks disk space.
    /// `runs_left` is what its reserve lasts for, if that is known.
    pub fn outlook(self, runs_left: Option<u32>) -> Option<String> {
        match (self, runs_left) {
            (Self::DiskLow, Some(0)) => {
                Some("it has no reserve to rely on, so runs may stop on a full disk".into())
            }
            (Self::DiskLow, Some(runs)) => {
                Some(format!("its reserve lasts for about {}", counted(runs, "more run")))
            }
            (Self::DiskFull, _) => Some("it starts no runs".into()),
            (Self::DiskLow, None) | (Self::NoResponse | Self::NoLauncher, _) => None,
        }
    }

    /// What is wrong, as the words after the name of the node.
    pub fn predicate(self) -> String {
        self.said_of(1)
    }

    /// Like [`Self::predicate`], after the names of `count` nodes.
    pub fn said_of(self, count: usize) -> String {
        if count == 1 {
            self.phrase("has", "does not respond")
        } else {
            self.phrase("have", "do not respond")
        }
    }

    /// Like [`Self::predicate`], in the past tense.
    pub fn past(self) -> String {
        self.phrase("had", "did not respond")
    }

    /// Like [`Self::predicate`], before the word "since".
    pub fn lasting(self) -> String {
        self.phrase("has had", "has not responded")
    }

    fn phrase(self, has: &str, is_silent: &str) -> String {
        match self {
            Self::NoResponse => is_silent.to_owned(),
            Self::DiskLow => format!("{has} a nearly full disk"),
            Self::DiskFull => format!("{has} a full disk"),
            Self::NoLauncher => format!("{has} no launcher"),
        }
    }

    /// What an operator can do on the node `name`, as a sentence; `None` if it does not respond.
    pub fn remedy(self, name: &str) -> Option<String> {
        match self {
            Self::NoResponse => None,
            Self::DiskLow | Self::DiskFull => {
                Some(format!("Free space on the disk with the data directory of {name}"))
            }
            Self::NoLauncher => Some(format!(
                "On {name}, continue the launcher if it is suspended, or else: systemctl start \
                 bellwether-launcher"
            )),
        }
    }
}
