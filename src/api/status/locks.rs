//! The route that lists the locks that are held.

use std::collections::BTreeMap;

use crate::api::response::paging::Page;
use crate::api::runs::holders::job_of;
use crate::api::types::{HeldLock, LockHolder};
use crate::api::{ApiAction, Call, Handled};
use crate::ident::{NodeId, RunId};
use crate::job::LockScope;
use crate::job::fields::value::Word;
use crate::json::object::ToJson;
use crate::run::launch::{execution_id, node_name};
use crate::store::{LockUse, State};

/// Most locks in one response.
const SHOWN_MAX: usize = 1_000;

/// Lists the locks that are held, in order of name. A lock of each node has one item for each.
pub(in crate::api) fn list(call: &Call<'_>) -> Handled {
    let state = call.view.state;
    let page = Page::limited(call, SHOWN_MAX, usize::MAX)?;
    let places = || state.used_locks().flat_map(|(name, used)| places_of(name, used));
    let shown = page.cut(places()).into_iter().take(SHOWN_MAX);
    let shown: Vec<HeldLock<'_>> = shown.map(|place| object(state, place)).collect();
    let response = call.json(200, shown.to_json());
    Ok(ApiAction::Now(response.header("X-Total-Count", places().count().to_string())))
}

/// The holders of a lock on one node, or in the cluster.
struct Place<'a> {
    name: &'a str,
    used: &'a LockUse,
    node: Option<NodeId>,
    holders: Vec<(RunId, u16)>,
}

fn places_of<'a>(name: &'a str, used: &'a LockUse) -> impl Iterator<Item = Place<'a>> {
    let mut places = BTreeMap::<_, Vec<_>>::new();
    for (node, run, slots) in used.holders() {
        places.entry(node).or_default().push((run, slots));
    }
    places.into_iter().map(move |(node, holders)| Place { name, used, node, holders })
}

fn object<'a>(state: &'a State, Place { name, used, node, holders }: Place<'a>) -> HeldLock<'a> {
    let holder = |&(run, _): &(RunId, u16)| LockHolder {
        job: job_of(state, run).map_or("", |job| &job.name).into(),
        run: execution_id(state, run).into(),
        node: node_name(state, run).into(),
    };
    HeldLock {
        name: name.into(),
        scope: node.map_or(LockScope::Cluster, |_| LockScope::Node).as_str().into(),
        node: node.map(|node| state.last_name(node).unwrap_or_default().into()),
        slots: holders.iter().map(|&(_, slots)| slots).min().unwrap_or(1),
        holders: holders.iter().map(holder).collect(),
        waiting: used.waiting(node),
    }
}
