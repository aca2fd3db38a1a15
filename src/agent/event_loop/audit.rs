//! Tells the audit log what only the agent knows: that it starts and stops, and who has access.

use bellwether_consensus::mesh::seal::Keyring;
use bellwether_scheduler::audit::{AccessRule, AccessSource, AuditTask, NodeAction, NodeEvent};

use super::Agent;
use crate::AgentSettings;
use bellwether_tls::Server;

impl Agent<'_> {
    /// Logs the start of this process, and the access that its `settings` give.
    pub(crate) fn audit_start(&self, settings: &AgentSettings) {
        let version = concat!("version ", env!("CARGO_PKG_VERSION"));
        self.note(NodeEvent::own(NodeAction::Start, version));
        self.note(NodeEvent::Access(AccessSource::Settings, settings.access_rules.clone()));
    }

    /// Logs the end of this process. An agent that has just found its cluster goes on.
    pub(super) fn audit_stop(&self) {
        if self.failed {
            self.note(NodeEvent::own(NodeAction::Stop, "after an error"));
        } else if self.peers.as_ref().is_none_or(|peers| peers.beginning.is_none()) {
            self.note(NodeEvent::own(NodeAction::Stop, ""));
        }
    }

    /// Logs what has changed in the files that give access to the API and the cluster.
    pub(super) fn audit_access(&self) {
        self.note(NodeEvent::Access(AccessSource::Tokens, self.conns.token_rules()));
        let mut rules = Vec::new();
        for listed in self.conns.tls().map(Server::listed_clients).unwrap_or_default() {
            let name = if listed.is_ca { "client CA" } else { "client certificate" };
            rules.push(AccessRule::new(name, format!("{} {}", listed.subject, listed.sha256)));
        }
        if rules.is_empty() && self.conns.tls().is_some() {
            rules.push(AccessRule::new("client-cert-auth", "false"));
        }
        if let Some(peers) = &self.peers {
            rules.extend(key_rules(peers.mesh.ring()));
        }
        self.note(NodeEvent::Access(AccessSource::Certificates, rules));
    }

    /// Logs what has changed in the launcher's policy.
    pub(super) fn audit_policy(&self) {
        let host = self.node.host();
        let Some(policy) = host.policy() else { return };
        for event in NodeEvent::of_policy(policy, &host.any_writer) {
            self.note(event);
        }
    }

    fn note(&self, event: NodeEvent) {
        self.audit.push(AuditTask::Note(self.now.wall, event));
    }
}

/// Each key by its public id, and which key of a file is the first, with which the node seals.
fn key_rules(Keyring { gossip, server, worker }: &Keyring) -> Vec<AccessRule> {
    let mut rules = Vec::new();
    for (name, keys) in [("cluster key", gossip), ("server key", server), ("worker key", worker)] {
        for (position, id) in keys.iter().flat_map(|keys| keys.ids()).enumerate() {
            rules.push(AccessRule::new(name, id.to_string()));
            if position == 0 {
                rules.push(AccessRule::new(format!("first {name}"), id.to_string()));
            }
        }
    }
    rules
}
