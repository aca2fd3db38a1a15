//! What a notification is about, and how that is stored.
//!
//! Records and snapshots store each subject as a [`JobId`]. The id of a job is the index of a
//! record, so its highest bits are free to mark the other subjects.

use bellwether_base::ident::{JobId, NodeId, RecipientId};

use crate::store::record::problem::ProblemId;

const MISSES: u64 = 1 << 61;
const NODE: u64 = 1 << 62;
const PROBLEM: u64 = NODE | 1 << 60;

/// What a notification or an alert is about. The stored ids are in the order of the variants.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Subject {
    /// A job, which may have been deleted.
    Job(JobId),
    /// The missed due times of a job, whose alert is apart from that of the job. The notifications
    /// about them have the subject `Job`.
    Misses(JobId),
    /// A node.
    Node(NodeId),
    /// A standing problem.
    Problem(ProblemId),
}

impl Subject {
    /// The inverse of [`Subject::stored`].
    pub fn from_stored(stored: JobId) -> Self {
        let JobId(bits) = stored;
        if bits & MISSES == MISSES {
            Self::Misses(JobId(bits ^ MISSES))
        } else if bits & PROBLEM == PROBLEM {
            Self::Problem(ProblemId(bits ^ PROBLEM))
        } else if let Some(node) = u32::try_from(bits ^ NODE).ok().and_then(NodeId::new) {
            Self::Node(node)
        } else {
            Self::Job(stored)
        }
    }

    /// The id in records and snapshots. It must never change.
    pub fn stored(self) -> JobId {
        match self {
            Self::Job(job) => job,
            Self::Misses(job) => JobId(MISSES | job.0),
            Self::Node(node) => JobId(NODE | u64::from(node.get())),
            Self::Problem(problem) => JobId(PROBLEM | problem.0),
        }
    }

    /// The key of the alert that `recipient` has about this subject.
    pub fn key(self, recipient: RecipientId) -> (JobId, RecipientId) {
        (self.stored(), recipient)
    }

    /// The job that this is about; `None` for a node or a standing problem.
    pub fn job(self) -> Option<JobId> {
        match self {
            Self::Job(job) | Self::Misses(job) => Some(job),
            Self::Node(_) | Self::Problem(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::codec::Codec;

    use super::*;
    use crate::store::{Finding, ProblemCause, ProblemSubject};

    #[test]
    fn each_subject_keeps_its_stored_bytes() {
        let node = |id| Subject::Node(NodeId::new(id).unwrap());
        let finding = Finding::new(ProblemCause::UserRefused, ProblemSubject::Settings, "a");
        for (subject, wanted) in [
            (Subject::Job(JobId(258)), [2, 1, 0, 0, 0, 0, 0, 0]),
            (Subject::Misses(JobId(258)), [2, 1, 0, 0, 0, 0, 0, 0x20]),
            (node(1), [1, 0, 0, 0, 0, 0, 0, 0x40]),
            (node(u32::MAX), [0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0x40]),
            (Subject::Problem(finding.id()), [0x04, 0x64, 0xd0, 0x7c, 0x9a, 0xc6, 0x1a, 0x5f]),
        ] {
            let stored = subject.stored();
            assert_eq!(stored.to_bytes(), wanted, "{subject:?}");
            assert_eq!(Subject::from_stored(stored), subject);
        }
    }
}
