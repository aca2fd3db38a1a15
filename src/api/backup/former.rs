//! Keeps a rebuilt server from restoring the backup of its former cluster while that still has a
//! server. Both clusters would run each job. See "Restore" in `docs/data.md`.

use core::net::SocketAddr;

use bellwether_consensus::cluster::VOTERS_MAX;
use bellwether_scheduler::store::MemberState;

use crate::types::BackupHeader;
use crate::{ApiError, ApiView, ErrorCode};

/// The voters of a backup that are not in this cluster, although another one is.
#[derive(Debug)]
pub struct FormerServers {
    /// The voter that is here.
    rebuilt: String,
    /// The addresses of the others. The restore must wait until it is known that none responds.
    pub addresses: Vec<SocketAddr>,
}

impl FormerServers {
    /// `None` if no server can be in the way of the backup that begins with `header`.
    pub(super) fn of(view: &ApiView<'_>, header: &BackupHeader) -> Option<Self> {
        if header.cluster_id()?.family() == view.state.servers().cluster.family() {
            return None;
        }
        let mut rebuilt = None;
        let mut addresses = Vec::new();
        for (name, address) in header.voters.iter().take(VOTERS_MAX) {
            let mut members = view.state.members();
            if members.any(|it| it.name == name.raw() && it.state == MemberState::Registered) {
                rebuilt.get_or_insert_with(|| name.raw().to_owned());
            } else if let Ok(address) = address.raw().parse() {
                addresses.push(address);
            }
        }
        if addresses.is_empty() { None } else { Some(Self { rebuilt: rebuilt?, addresses }) }
    }

    /// The response if the server at `address` responds.
    pub fn refusal(&self, address: SocketAddr) -> ApiError {
        let name = &self.rebuilt;
        let message = format!(
            "{name} was in the cluster of this backup, whose server at {address} still responds, \
             so each job may run twice; nothing was changed; if that server has lost its data \
             too, let it join this cluster first; otherwise stop it, or run on {name}: sudo \
             bellwether cluster join {address} --reset"
        );
        ApiError::new(ErrorCode::Conflict, message)
    }
}
