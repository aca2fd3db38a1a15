//! A data directory on real files, for the tests of commands that change one.
#![allow(clippy::expect_used, reason = "what fails here fails the test")]

use std::path::Path;

use bellwether_base::ident::ClusterId;
use bellwether_consensus::mesh::Beginning;
use bellwether_consensus::mesh::genesis::Genesis;
use bellwether_node::DirectoryIdentity;

use crate::disk::datadir::{self, Birth, OpenDirectory};

/// An open data directory.
pub struct DataDirectory(OpenDirectory);

impl DataDirectory {
    /// Opens `path` as a node does that waits for others.
    pub fn of_newcomer(path: &Path) -> Self {
        Self(datadir::open(path, Birth::Newcomer).expect("the directory opens"))
    }

    /// The IDs of the node and of its store.
    pub fn identity(&self) -> DirectoryIdentity {
        self.0.found.identity
    }

    /// The cluster that the node belongs to; 0 for none.
    pub fn cluster(&self) -> ClusterId {
        self.0.files.hard.cluster
    }

    /// Stores that the node has agreed to create a cluster.
    pub fn agree(&self, genesis: &Genesis) {
        datadir::agree(&self.0.dir, genesis).expect("the agreement is written");
    }

    /// The agreement that is stored.
    pub fn agreed(&self) -> Option<Genesis> {
        datadir::agreed(&self.0.dir).expect("the agreement can be read")
    }

    /// Makes the node a founder of the cluster.
    pub fn found(self, genesis: Genesis) -> Self {
        let OpenDirectory { dir, lock, .. } = self.0;
        Self(datadir::begin(dir, lock, Beginning::Founded(genesis)).expect("the cluster begins"))
    }
}
