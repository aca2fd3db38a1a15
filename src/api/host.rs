//! What the API knows about the host of this node, apart from the replicated state.

/// The state of this node's launcher and configuration files.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HostStatus {
    /// The users whose jobs the role `write` may change, from the policy of the launcher.
    pub any_writer: Vec<String>,
}
