//! Shows when the nodes of a job with `spread` start their runs.

use std::time::Duration;

use bellwether_job::Spread;
use bellwether_scheduler::schedule::is_node_of;
use bellwether_scheduler::store::Job;

use crate::ApiView;
use crate::jobs::stored::stored_spec;
use crate::types::{NodeOffset, Offsets};

/// The offsets of the first `max` nodes that may run `job`; `None` if it has no `spread`.
pub(crate) fn of(view: &ApiView<'_>, job: &Job, max: usize) -> Option<Offsets> {
    if !job.timing.parent.is_empty() {
        return None;
    }
    let spread = Spread::of(&job.spec)?;
    let spec = stored_spec(job).ok()?;
    let mut all = Vec::new();
    for member in view.state.members() {
        if is_node_of(view.state, member, &spec) && !view.state.is_drained(member.id) {
            all.push((spread.offset(&job.name, &member.name), &member.name));
        }
    }
    all.sort_unstable();
    let shown = |&(offset, name): &(Duration, &String)| NodeOffset {
        node_name: name.clone().into(),
        offset_ms: offset.as_millis() as u64,
    };
    Some(Offsets {
        nodes: all.iter().take(max).map(shown).collect(),
        count: all.len(),
        longest_ms: all.last()?.0.as_millis() as u64,
    })
}
