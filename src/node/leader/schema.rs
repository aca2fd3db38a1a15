//! Raises the schema of the cluster to [`SCHEMA_MIN`], without waiting for absent servers.
//!
//! The state has the lowest schema that a server has registered. That is too low in a new cluster
//! until all founders have greeted, and in the data of an older version until all servers are back.
//! A leader decides nothing in that time, so it registers those servers itself.

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_base::ident::NodeId;
use bellwether_base::time::Mono;
use bellwether_scheduler::store::{Member, Record, SCHEMA_MIN, Servers};

use super::{Leader, LeaderContext};
use crate::BY_NODE;
use crate::effect::Level;
use crate::view::View;

/// How long a leader waits for a founder to register itself, with its address and its tags.
const FOUNDERS_GREET_WITHIN: Duration = Duration::from_secs(3);

impl Leader {
    /// When [`Leader::raise_schema`] must be called at the latest.
    pub(super) fn schema_timeout(&self, view: View<'_>) -> Option<Mono> {
        if !may_raise(view) || unregistered_founders(view).is_empty() {
            return None;
        }
        Some(self.began + FOUNDERS_GREET_WITHIN)
    }

    /// Registers the servers that keep the schema of the cluster below [`SCHEMA_MIN`].
    pub(super) fn raise_schema(&self, cx: &mut LeaderContext<'_>) {
        if !may_raise(cx.view()) {
            return;
        }
        for member in old_servers(cx.view()) {
            let message = "a server last ran an older version; it takes part once it is upgraded";
            let fields = vec![("node", member.name.clone()), ("version", member.version.clone())];
            cx.effects.log(Level::Warn, message, fields);
            register(cx, Member { schema: SCHEMA_MIN, ..member });
        }
        if cx.now.mono < self.began + FOUNDERS_GREET_WITHIN {
            return;
        }
        for node in unregistered_founders(cx.view()) {
            let name = name_of_founder(cx.view(), node);
            let message = "a founder of the cluster does not respond";
            cx.effects.log(Level::Warn, message, vec![("node", name.clone())]);
            register(cx, Member::absent_founder(node, name));
        }
    }
}

fn may_raise(view: View<'_>) -> bool {
    !view.state().has_current_schema() && !view.lifecycle.is_handing_over()
}

/// A server that really is older can't read this record, and halts before it stores it. Otherwise
/// it would apply the following records by its own rules, and its state would differ for good.
fn register(cx: &mut LeaderContext<'_>, member: Member) {
    cx.replica.append_in_schema(Record::Node(member), SCHEMA_MIN, BY_NODE, cx.now.wall);
}

/// The newest registration of each server that has it from an older version.
fn old_servers(view: View<'_>) -> Vec<Member> {
    let configured = configured_servers(view);
    let mut old = Vec::new();
    for applied in view.state().members() {
        if let Some(member) = view.replica.registered(applied.id)
            && member.schema < SCHEMA_MIN
            && (member.server || configured.contains(&member.id))
        {
            old.push(member.clone());
        }
    }
    old
}

/// The servers that have never been registered. A server that was removed has a name.
fn unregistered_founders(view: View<'_>) -> BTreeSet<NodeId> {
    let mut nodes = configured_servers(view);
    nodes.retain(|&node| {
        view.replica.registered(node).is_none() && view.state().last_name(node).is_none()
    });
    nodes
}

fn configured_servers(view: View<'_>) -> BTreeSet<NodeId> {
    let Servers { voters, learners, wanted, .. } = view.state().servers();
    voters.iter().chain(learners).chain(wanted).copied().collect()
}

/// The name under which this node has met the founder `node`; its number if that name is unknown or
/// belongs to another node.
fn name_of_founder(view: View<'_>, node: NodeId) -> String {
    let founders = view.local.settings.founders.iter();
    let mut met = view.peers.servers().iter().chain(view.peers.former_servers()).chain(founders);
    let mut members = view.state().members().chain(view.replica.unapplied().members());
    if let Some((_, name)) = met.find(|(other, _)| *other == node)
        && members.all(|member| member.name != *name)
    {
        return name.clone();
    }
    node.to_string()
}

#[cfg(test)]
mod tests {
    use bellwether_base::ident::{ClusterId, StoreId};
    use bellwether_http::Method;
    use bellwether_scheduler::store::MemberState;

    use super::*;
    use crate::testing::{ask, at, every_second, node_after, node_id, records_of, sync};
    use crate::{Effect, Input};

    /// The other server is only wanted as a voter, so that this one has a majority.
    #[test]
    fn a_leader_decides_nothing_until_it_has_registered_an_absent_server() {
        let other = NodeId::new(8).expect("not 0");
        // What the old data says of the other server, and the second in which it is registered.
        for (registered, second) in [
            (Some((1, MemberState::Registered)), 10),
            (Some((13, MemberState::Registered)), 10),
            (Some((13, MemberState::Left)), 10),
            (None, 13),
        ] {
            let mut records = records_of(&every_second());
            let Record::Node(me) = records[2].clone() else { panic!("a registration") };
            let cluster = Servers::of(ClusterId(1), vec![node_id()]);
            records[0] = Record::Config(Servers { wanted: vec![node_id(), other], ..cluster });
            if let Some((schema, state)) = registered {
                let name = "old".into();
                let old = Member { id: other, store: StoreId(8), name, schema, state, ..me };
                records.push(Record::Node(old));
            }
            let mut node = node_after(records, 10);
            let mut written = Vec::new();
            let mut statuses = Vec::new();
            let mut is_asked = false;
            for now in 10..=13 {
                node.handle(Input::Tick, at(now));
                while let Some(effect) = node.poll_effect() {
                    if let Effect::Commit(batch) = effect {
                        written.extend(batch.records.iter().map(|raw| (raw.kind, raw.schema, now)));
                        let durable = crate::Durable { ticket: batch.ticket, ..Default::default() };
                        node.handle(Input::Durable(durable), at(now));
                    } else if let Effect::Reply(_, response) = effect {
                        statuses.push(response.status);
                    }
                    if node.leads() && !is_asked {
                        is_asked = true;
                        ask(&mut node, Method::Patch, "/v1/jobs/a", r#"{"retries": 100}"#);
                    }
                }
            }
            sync(&mut node);
            let start = Record::EpochStart { leader: other }.kind();
            let member = Record::Node(Member::absent_founder(other, String::new())).kind();
            let wanted = [(start, 1, 10), (member, 1, 10), (member, SCHEMA_MIN, second)];
            assert_eq!(written[..3], wanted, "{registered:?}");
            assert_eq!(statuses, [201], "{registered:?}");
            assert!(node.state().open_runs().len() > 0, "{registered:?}");
        }
    }
}
