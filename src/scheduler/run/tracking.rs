//! How a node tells the cluster by which method it finds the processes of runs.
//!
//! It registers the method as a tag, which servers of every version store, and by which a job can
//! choose its nodes. The usual method of a node without cgroups needs no tag.

use bellwether_base::codec::Codec;
use bellwether_base::exec::Tracking;

use super::wire::MEMBER_MAX_BYTES;
use crate::store::Member;

/// The key of the tag.
const TAG: &str = "bellwether.tracking";

/// Adds the tag for `method` to a registration, unless that would become too large.
pub fn register(member: &mut Member, method: Tracking) {
    member.tags.retain(|(key, _)| key != TAG);
    if method != Tracking::Session && has_room(member) {
        member.insert_tag(TAG, method.name().into());
    }
}

/// The method in the tag of a registration.
pub fn tagged(member: &Member) -> Option<Tracking> {
    let (_, name) = member.tags.iter().find(|(key, _)| key == TAG)?;
    [Tracking::Cgroup, Tracking::ProcessGroup].into_iter().find(|method| method.name() == name)
}

/// The method of a node; `None` if its own tags have left no room to say it.
pub fn method_of(member: &Member) -> Option<Tracking> {
    tagged(member).or_else(|| has_room(member).then_some(Tracking::Session))
}

fn has_room(member: &Member) -> bool {
    let longest = (TAG.to_owned(), Tracking::ProcessGroup.name().to_owned());
    member.to_bytes().len() + longest.to_bytes().len() <= MEMBER_MAX_BYTES
}

#[cfg(test)]
mod tests {
    use bellwether_base::exec::Tracking::{Cgroup, ProcessGroup, Session};
    use bellwether_base::ident::{Boot, NodeId, StoreId};

    use super::*;
    use crate::store::MemberState;

    #[test]
    fn a_registration_shows_the_method_of_its_node_or_none() {
        for (value_bytes, method, wanted) in [
            (1, Cgroup, Some(Cgroup)),
            (1, Session, Some(Session)),
            (1, ProcessGroup, Some(ProcessGroup)),
            (470, Cgroup, None),
        ] {
            let tags = [("a", "x".repeat(value_bytes)), ("z", String::new())];
            let mut member = Member {
                id: NodeId::new(1).unwrap(),
                store: StoreId(1),
                boot: Boot(1),
                refused: None,
                name: "n".into(),
                address: String::new(),
                server: true,
                work: true,
                tags: tags.map(|(key, value)| (key.to_owned(), value)).into(),
                version: String::new(),
                schema: crate::store::SCHEMA,
                state: MemberState::Registered,
            };
            register(&mut member, method);
            assert_eq!(method_of(&member), wanted, "{value_bytes} {method:?}");
            assert!(member.tags.is_sorted() && member.to_bytes().len() <= MEMBER_MAX_BYTES);
        }
    }
}
