//! How many more voters may fail.

use bellwether_base::english::counted;

/// How many voters there are, and how many of them respond.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Quorum {
    /// The number of voters.
    pub voters: usize,
    /// How many of them respond.
    pub responding: usize,
    /// How many of those have a full disk, so that they store no records.
    pub full: usize,
    /// Whether the cluster has a leader.
    pub has_leader: bool,
}

impl Quorum {
    /// How many voters store records.
    pub fn working(self) -> usize {
        self.responding - self.full
    }

    /// Whether messages speak of voters. With a single one, the word would explain nothing.
    pub fn is_worth_naming(self) -> bool {
        self.voters > 1
    }

    /// How many more voters may fail before the cluster stops.
    pub fn tolerates(self) -> usize {
        if self.has_leader { self.working().saturating_sub(self.voters / 2 + 1) } else { 0 }
    }

    /// Whether the cluster still works, but failures have used up its redundancy.
    pub fn is_redundancy_lost(self) -> bool {
        let has_failed = self.working() < self.voters;
        self.is_worth_naming() && self.has_leader && has_failed && self.tolerates() == 0
    }

    /// Whether full disks leave no majority.
    pub fn is_stalled(self) -> bool {
        self.full > 0 && self.working() <= self.voters / 2
    }

    /// The state as a clause, such as
    /// `2 of 3 voters respond; if another fails, nothing is started`.
    pub fn describe(self) -> String {
        let Self { voters, full, has_leader, .. } = self;
        let working = self.working();
        let verb = match (full, working) {
            (0, 1) => "responds",
            (0, _) => "respond",
            _ => "can write",
        };
        let count = format!("{working} of {} {verb}", counted(voters, "voter"));
        match (self.tolerates(), working == voters) {
            _ if !has_leader => format!("{count}; there is no leader, so nothing is started"),
            _ if self.is_stalled() => format!("{count}, so no due time starts"),
            (0, true) => "if one of the voters fails, nothing is started".into(),
            (0, false) => format!("{count}; if another fails, nothing is started"),
            (more, true) => format!("the cluster survives the loss of {}", counted(more, "server")),
            (more, false) => format!("{count}; the cluster survives the loss of {more} more"),
        }
    }
}
