//! How a node tells the cluster its `max-running`.
//!
//! It registers the limit as a tag, which servers of every version store. The default needs no tag.

use crate::store::Member;

/// The limit of a node without the tag. It must never change.
const UNTAGGED: u16 = 4_096;
const TAG: &str = "bellwether.max-running";

/// Adds the tag to a registration, unless that would become too large.
pub fn register(member: &mut Member, running_max: usize) {
    let is_default = running_max == usize::from(UNTAGGED);
    member.set_own_tag(TAG, if is_default { None } else { Some(running_max.to_string()) });
}

/// How many runs the node has at most at once.
pub(super) fn of(member: &Member) -> u16 {
    let tag = member.tags.iter().find(|(key, _)| key == TAG);
    tag.and_then(|(_, value)| value.parse().ok()).unwrap_or(UNTAGGED)
}
