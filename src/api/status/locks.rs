//! The route that lists the locks that are held.

use std::collections::BTreeMap;

use bellwether_base::ident::{NodeId, RunId};
use bellwether_http::Response;
use bellwether_job::LockScope;
use bellwether_job::fields::value::Word;
use bellwether_json::object::ToJson;
use bellwether_scheduler::run::launch::{execution_id, node_name};
use bellwether_scheduler::store::{LockUse, State};

use crate::response::paging::Page;
use crate::runs::holders::job_of;
use crate::types::{HeldLock, LockHolder};
use crate::{ApiAction, Call, Handled};

/// Most locks in one response.
const SHOWN_MAX: usize = 1_000;
/// Most waiting runs that are named for each lock.
const WAITERS_MAX: usize = 20;

/// Lists the locks that are held, in order of name. A lock with the scope `node` has one item for
/// each node on which it is held.
pub(crate) fn list(call: &Call<'_>) -> Handled {
    let state = call.view.state;
    let page = Page::limited(call, SHOWN_MAX, usize::MAX)?;
    let instances = || state.used_locks().flat_map(|(name, used)| instances_of(name, used));
    let shown = page.cut(instances()).into_iter().take(SHOWN_MAX);
    let shown: Vec<HeldLock<'_>> = shown.map(|instance| object(state, instance)).collect();
    let response = Response::json(200, shown.to_json());
    Ok(ApiAction::Now(response.header("X-Total-Count", instances().count().to_string())))
}

/// The holders of a lock on one node, or in the cluster.
struct LockHolders<'a> {
    name: &'a str,
    used: &'a LockUse,
    node: Option<NodeId>,
    holders: Vec<(RunId, u16)>,
}

fn instances_of<'a>(name: &'a str, used: &'a LockUse) -> impl Iterator<Item = LockHolders<'a>> {
    let mut instances = BTreeMap::<_, Vec<_>>::new();
    for holder in used.holders() {
        instances.entry(holder.node).or_default().push((holder.run, holder.slots));
    }
    instances.into_iter().map(move |(node, holders)| LockHolders { name, used, node, holders })
}

fn object<'a>(
    state: &'a State,
    LockHolders { name, used, node, holders }: LockHolders<'a>,
) -> HeldLock<'a> {
    let holder = |run| LockHolder {
        job: job_of(state, run).map_or("", |job| &job.name).into(),
        run: execution_id(state, run).into(),
        node: node_name(state, run).into(),
        since: job_of(state, run).and_then(|job| job.execution(run)).map(|it| it.recorded_start()),
    };
    HeldLock {
        name: name.into(),
        scope: node.map_or(LockScope::Cluster, |_| LockScope::Node).as_str().into(),
        node: node.map(|node| state.last_name(node).unwrap_or_default().into()),
        slots: holders.iter().map(|&(_, slots)| slots).min().unwrap_or(1),
        holders: holders.iter().map(|&(run, _)| holder(run)).collect(),
        waiting: used.waiters(node).count(),
        waiters: used.waiters(node).take(WAITERS_MAX).map(holder).collect(),
    }
}
