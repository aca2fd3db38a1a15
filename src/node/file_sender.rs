//! Delivers the files of this node to the leader: after each reload, and again in each session,
//! because an earlier leader may have stored only some of their jobs.

use std::time::Duration;

use bellwether_base::ident::Epoch;
use bellwether_base::time::Mono;
use bellwether_job::node_files::{FileReceipt, NodeFiles};

use crate::effect::{Effect, Effects, FileDelay, FileProgress};

/// How long the files may wait before the agent is told why.
const STORED_WITHIN: Duration = Duration::from_secs(3);

/// The way to the leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Channel {
    /// There is no leader, or no session with it.
    #[default]
    Closed,
    /// Not all servers are known to read the jobs of files.
    TooOld,
    /// The session with this number. A leader has 0 for itself.
    Open(Epoch, u64),
}

/// The files of this node, and how far they have come.
#[derive(Debug, Default)]
pub(crate) struct FileSender {
    files: Option<Box<NodeFiles>>,
    channel: Channel,
    is_sent: bool,
    /// Whether a leader has stored these files.
    is_stored: bool,
    /// When their delay is reported.
    late_at: Option<Mono>,
}

impl FileSender {
    /// Takes the files that the agent has read.
    pub(crate) fn set_files(&mut self, files: Box<NodeFiles>, now: Mono) {
        self.files = Some(files);
        self.is_sent = false;
        self.is_stored = false;
        self.late_at = Some(now + STORED_WITHIN);
    }

    /// Returns the files if they must be sent over `channel` now.
    pub(crate) fn poll(
        &mut self,
        channel: Channel,
        now: Mono,
        effects: &mut Effects,
    ) -> Option<Box<NodeFiles>> {
        let files = self.files.as_ref()?;
        if channel != self.channel {
            self.channel = channel;
            self.is_sent = false;
            if !self.is_stored {
                self.late_at = Some(now + STORED_WITHIN);
            }
        }
        if self.late_at.take_if(|at| *at <= now).is_some() {
            let delay = match channel {
                Channel::Closed => FileDelay::NoLeader,
                Channel::TooOld => FileDelay::NotUpgraded,
                Channel::Open(..) => FileDelay::LeaderBusy,
            };
            effects.push(Effect::Files(FileProgress::Delayed(delay)));
        }
        if self.is_sent || !matches!(channel, Channel::Open(..)) {
            return None;
        }
        self.is_sent = true;
        Some(files.clone())
    }

    /// Handles the leader's reply.
    pub(crate) fn stored(&mut self, receipt: FileReceipt, effects: &mut Effects) {
        if self.files.as_ref().is_some_and(|files| files.number == receipt.number) {
            self.is_stored = true;
            self.late_at = None;
            effects.push(Effect::Files(FileProgress::Stored(receipt.faults)));
        }
    }

    /// When [`FileSender::poll`] must be called at the latest.
    pub(crate) fn poll_timeout(&self) -> Option<Mono> {
        self.late_at
    }
}
