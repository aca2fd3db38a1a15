//! Decides which nodes belong to a job, by its tags.
//!
//! `apply` asks this when a success may end the incident of another node. A change of these rules
//! therefore needs a [`Feature`](bellwether_job::Feature).

use bellwether_base::ident::NodeId;
use bellwether_job::Spec;
use bellwether_job::fields::value::Texts;
use bellwether_job::node_files::NODE_TAG;
use bellwether_job::spec::split_tag;

use super::State;
use super::record::{Member, MemberState};

/// A tag that a Dkron node has without any setting.
struct DkronTag {
    key: &'static str,
    value: &'static str,
    only_servers: bool,
}

const DKRON_TAGS: [DkronTag; 5] = [
    DkronTag { key: "dc", value: "dc1", only_servers: false },
    DkronTag { key: "dkron_server", value: "true", only_servers: true },
    DkronTag { key: "region", value: "global", only_servers: false },
    DkronTag { key: "role", value: "dkron", only_servers: false },
    DkronTag { key: "server", value: "true", only_servers: true },
];

/// Whether `member` is a registered node that may run the job `spec` unless it is drained.
pub fn is_node_of(state: &State, member: &Member, spec: &Spec) -> bool {
    member.state == MemberState::Registered && is_selected(state, member, spec)
}

/// Like [`is_node_of`], for a node that may have been removed.
pub(crate) fn has_node(state: &State, spec: &Spec, node: NodeId) -> bool {
    state.member(node).is_some_and(|member| is_node_of(state, member, spec))
}

/// Whether the job `spec` selects `member`, even if that has left the cluster.
pub(crate) fn is_selected(state: &State, member: &Member, spec: &Spec) -> bool {
    // Any node can give itself the tag, but the job of a file is only for the node of that name.
    let is_named = spec.source_file.is_empty() || spec.tags.get(NODE_TAG) == Some(&member.name);
    is_named && has_tags(state, member, &spec.tags)
}

/// Whether `member` is a registered node that runs jobs and has all `tags`. For the nodes of a job,
/// see [`is_node_of`].
pub fn fits(state: &State, member: &Member, tags: &Texts) -> bool {
    member.state == MemberState::Registered && has_tags(state, member, tags)
}

/// Whether any node [`fits`] these `tags`.
pub fn any_node_fits(state: &State, tags: &Texts) -> bool {
    state.members().any(|member| fits(state, member, tags))
}

/// Whether `member` runs jobs and has all `tags` of a job.
pub(crate) fn has_tags(state: &State, member: &Member, tags: &Texts) -> bool {
    member.work
        && tags.iter().all(|(key, text)| {
            let (value, _count) = split_tag(text);
            tag_value(state, member, key) == Some(value)
        })
}

/// The value of the tag `key` of `member`. The default of [`NODE_TAG`] is the name of the member.
fn tag_value<'a>(state: &State, member: &'a Member, key: &str) -> Option<&'a str> {
    let is_node_tag = key == NODE_TAG;
    let mut found = if is_node_tag { Some(member.name.as_str()) } else { None };
    for (_, value) in tags_of(member).filter(|(own_key, _)| *own_key == key) {
        // A node cannot take the name of another one, whose jobs and users it would get.
        let is_name_of_other =
            is_node_tag && value != member.name && state.members().any(|other| other.name == value);
        if !is_name_of_other {
            found = Some(value);
        }
    }
    found
}

/// The keys and values of the tags of `member`: first those that a Dkron node has without any
/// setting, then its own ones. If a key is there twice, the last value counts.
pub fn tags_of(member: &Member) -> impl Iterator<Item = (&str, &str)> {
    let dkron = DKRON_TAGS.iter().filter(|tag| member.server || !tag.only_servers);
    let own = member.tags.iter().map(|(key, value)| (key.as_str(), value.as_str()));
    dkron.map(|tag| (tag.key, tag.value)).chain(own)
}

/// Whether a new server has this tag without any setting.
pub fn is_common_tag(key: &str, value: &str) -> bool {
    key.starts_with("bellwether.")
        || DKRON_TAGS.iter().any(|tag| tag.key == key && tag.value == value)
}
