//! The consensus of the servers: they elect a leader, and replicate its journal. This works for 1
//! to 7 voters; one server alone is no special case.
//!
//! The algorithm is Raft. In addition, the bully algorithm decides which voter becomes a candidate.
//! This module works with epochs, indexes and voters, but does not know what a record means. The
//! node drives [`Consensus`]: it passes messages and disk completions to the consensus, and carries
//! out the actions that [`Consensus::poll`] returns.
//!
//! | file | contents |
//! |---|---|
//! | `message` | the messages between servers, and the actions: start here |
//! | `consensus` | the interface, which connects the parts |
//! | `election`, `prevote` | the election of a leader |
//! | `replication` | appending, committing, and sending the journal |
//! | `leadership`, `follower` | what a leader keeps for its epoch, and for each follower |
//! | `voters`, `changes` | the configuration of the cluster, and how it changes |
//! | `shape` | the epochs in a journal |
//! | `rules` | the rules on which the safety depends |
//! | `wire` | the bytes of frames and messages |
//!
//! `tests/checks.rs` contains the invariants that a simulation checks. `tests/testdata/transcripts`
//! shows what happens in certain situations.

mod changes;
mod consensus;
mod election;
mod follower;
mod leadership;
mod message;
mod prevote;
mod replication;
mod rules;
mod shape;
mod voters;
pub mod wire;

pub use changes::LEARNERS_MAX;
pub use consensus::{Consensus, Start};
pub use election::{Election, VoterRole};
pub use follower::APPEND_MAX_BYTES;
pub use leadership::READS_MAX;
pub use message::{Append, ConsensusAction, EntryId, Envelope, Message, PreVote, Promise};
pub use replication::Replication;
pub use shape::LogShape;
pub use voters::{Config, Configs, VOTERS_MAX, Voters};

#[cfg(test)]
pub(crate) mod tests;
