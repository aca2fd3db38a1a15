//! Delivers the files of this node to the leader: after each reload, and again in each session,
//! because an earlier leader may have stored only some of their jobs.

use std::time::Duration;

use bellwether_base::ident::Epoch;
use bellwether_base::time::Mono;
use bellwether_job::node_files::{FileReceipt, NodeFiles};

use crate::effect::{Effect, Effects, FileDelay, FileProgress};

/// How long the files may wait before the agent is told why.
const STORED_WITHIN: Duration = Duration::from_secs(3);

/// The files of this node, and how far they have come.
#[derive(Debug, Default)]
pub(crate) struct FileSender {
    files: Option<Box<NodeFiles>>,
    /// The epoch and the number of the session with the leader.
    session: Option<(Epoch, u64)>,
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

    /// Returns the files if they must be sent in `session` now.
    pub(crate) fn poll(
        &mut self,
        session: Option<(Epoch, u64)>,
        now: Mono,
        effects: &mut Effects,
    ) -> Option<Box<NodeFiles>> {
        let files = self.files.as_ref()?;
        if session != self.session {
            self.session = session;
            self.is_sent = false;
            if !self.is_stored {
                self.late_at = Some(now + STORED_WITHIN);
            }
        }
        if self.late_at.take_if(|at| *at <= now).is_some() {
            let delay = if session.is_some() { FileDelay::LeaderBusy } else { FileDelay::NoLeader };
            effects.push(Effect::Files(FileProgress::Delayed(delay)));
        }
        if self.is_sent || session.is_none() {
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
