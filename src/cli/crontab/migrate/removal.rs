//! Finds the jobs that lose a node when bellwether is removed from this host.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use bellwether_api_types::types::{Member, MemberStatus};
use bellwether_job::node_files::NODE_TAG;
use bellwether_job::spec::split_tag;

use crate::client::failure::Failure;
use crate::context::CliContext;
use crate::format::table::each;

const JOBS: &str = "/v1/jobs?consistent&fields=name,disabled,tags,schedule,unit";

/// The jobs that this node may run.
#[derive(Default)]
pub(super) struct NodeJobs {
    /// The names of those that no other node can run.
    pub(super) only_here: BTreeSet<String>,
    pub(super) of_units: Vec<UnitJob>,
}

/// A job that starts a unit.
pub(super) struct UnitJob {
    pub(super) name: String,
    pub(super) unit: String,
    /// Why no timer may take its place.
    pub(super) obstacle: Option<&'static str>,
}

#[derive(Deserialize)]
struct TaggedJob {
    name: String,
    disabled: bool,
    tags: Option<BTreeMap<String, String>>,
    #[serde(default)]
    schedule: String,
    #[serde(default)]
    unit: String,
}

/// A node that has not left the cluster. One that is drained or away will come back.
struct TaggedNode {
    name: String,
    tags: BTreeMap<String, String>,
}

impl NodeJobs {
    /// Those of the node with the name `own`.
    pub(super) fn find(cx: &CliContext<'_>, own: &str) -> Result<Self, Failure> {
        let members: Vec<Member<'_>> = cx.client.get("/v1/members")?;
        let mut nodes = Vec::new();
        for member in members.iter().filter(|member| !member.status.is(MemberStatus::Left)) {
            let tags =
                member.tags.iter().map(|(key, value)| (key.raw().into(), value.raw().into()));
            nodes.push(TaggedNode { name: member.name.raw().into(), tags: tags.collect() });
        }
        let mut jobs = Self::default();
        each(cx.client.open(JOBS)?, &mut |job: TaggedJob| {
            jobs.add(job, &nodes, own);
            Ok(())
        })?;
        Ok(jobs)
    }

    fn add(&mut self, job: TaggedJob, nodes: &[TaggedNode], own: &str) {
        let tags = job.tags.unwrap_or_default();
        let matching = Vec::from_iter(nodes.iter().filter(|node| node.has(&tags)));
        if matching.iter().all(|node| node.name != own) {
            return;
        }
        let is_shared = matching.iter().any(|node| node.name != own);
        if !is_shared {
            self.only_here.insert(job.name.clone());
        }
        if job.unit.is_empty() {
            return;
        }
        let form = job.schedule.split_whitespace().next();
        let obstacle = if job.disabled {
            Some("is disabled")
        } else if is_shared {
            Some("is not only for this node")
        } else if matches!(form, None | Some("@manually" | "@at" | "@after")) {
            Some("has no schedule that repeats")
        } else {
            None
        };
        self.of_units.push(UnitJob { name: job.name, unit: job.unit, obstacle });
    }
}

impl TaggedNode {
    fn has(&self, tags: &BTreeMap<String, String>) -> bool {
        tags.iter().all(|(key, text)| {
            let (value, _count) = split_tag(text);
            key == NODE_TAG && self.name == value
                || self.tags.get(key).is_some_and(|own| own == value)
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_job_is_given_back_only_if_no_other_node_has_its_tags() {
        let node = |name: &str, role: &str| TaggedNode {
            name: name.into(),
            tags: [("role".into(), role.into()), ("dc".into(), "dc1".into())].into(),
        };
        let nodes = [node("db1", "db"), node("web1", "web")];
        for (tags, is_here, is_only_here) in [
            (json!({"node": "db1"}), true, true),
            (json!({"role": "db:1", "dc": "dc1"}), true, true),
            (json!({"dc": "dc1"}), true, false),
            (json!(null), true, false),
            (json!({"node": "web1"}), false, false),
            (json!({"node": "db1", "role": "web"}), false, false),
        ] {
            let job = json!({"name": "a", "disabled": false, "tags": tags,
                "schedule": "@daily", "unit": "a.service"});
            let mut jobs = NodeJobs::default();
            jobs.add(serde_json::from_value(job).unwrap(), &nodes, "db1");
            assert_eq!(jobs.only_here.contains("a"), is_only_here, "{tags}");
            let is_free = jobs.of_units.first().map(|job| job.obstacle.is_none());
            assert_eq!(is_free, is_here.then_some(is_only_here), "{tags}");
        }
    }
}
