//! Keeps the jobs of a single node on that node when others join.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use bellwether_job::spec::split_tag;
use bellwether_scheduler::schedule::{NODE_TAG, is_common_tag};

use crate::client::failure::Failure;
use crate::client::{ApiRequest, job_path};
use crate::context::{CliContext, ask, is_interactive, named_jobs};
use crate::format::table::each;

/// Where a job would run after other nodes have joined.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Spread {
    /// Only on the nodes that have its tags.
    Chosen,
    /// On some of the nodes.
    Anywhere,
    /// On each node, so that the work of a due time is done several times.
    Everywhere,
}

/// The keys of a job that choose its nodes.
#[derive(Deserialize)]
struct PlacementKeys {
    name: String,
    tags: BTreeMap<String, String>,
    run_on: Value,
}

/// Lists the jobs that would also run on other nodes, and pins them to `node` if the user wants
/// that.
///
/// # Errors
/// If there is such a job, and there is neither an option nor a person to decide.
pub(super) fn offer(cx: &CliContext<'_>, node: &str) -> Result<(), Failure> {
    let mut everywhere = Vec::new();
    let mut anywhere = Vec::new();
    each(cx.client.open("/v1/jobs?fields=name,tags,run_on")?, &mut |job: PlacementKeys| {
        match job.spread() {
            Spread::Chosen => {}
            Spread::Anywhere => anywhere.push(job.name),
            Spread::Everywhere => everywhere.push(job.name),
        }
        Ok(())
    })?;
    for (names, place) in [(&everywhere, "every node, once on each"), (&anywhere, "any node")] {
        if !names.is_empty() {
            log::info!("in a cluster, {} would run on {place}", named_jobs(names));
        }
    }
    let names = [&everywhere[..], &anywhere].concat();
    let pins = match (cx.line.has("pin"), cx.line.has("no-pin")) {
        _ if names.is_empty() => false,
        (true, _) => true,
        (_, true) => false,
        _ if cx.line.is_dry_run() => false,
        _ if is_interactive() => ask(&format!("keep them on {node}? [y/n]"))
            .ok_or_else(|| Failure::refused("neither yes nor no; nothing was changed"))?,
        _ => {
            let why = format!("nothing was changed; add --pin to keep them on {node}, or --no-pin");
            return Err(Failure::usage(why));
        }
    };
    if !pins {
        return Ok(());
    }
    let tags = json!({ "tags": { NODE_TAG: node } });
    for name in &names {
        cx.client.send(ApiRequest::change("PATCH", &job_path(name)).json(&tags))?;
    }
    let jobs = named_jobs(&names);
    cx.report(&format!("Pinned {jobs} to {node}."), &format!("pin {jobs} to {node}"))
}

impl PlacementKeys {
    fn spread(&self) -> Spread {
        if !self.tags.iter().all(|(key, value)| is_common_tag(key, split_tag(value).0)) {
            return Spread::Chosen;
        }
        let counts = self.tags.values().filter_map(|value| split_tag(value).1);
        let needs_one =
            self.run_on == "any" || counts.chain(self.run_on.as_u64()).any(|it| it == 1);
        if needs_one { Spread::Anywhere } else { Spread::Everywhere }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_spreads_unless_it_has_a_tag_that_a_new_node_lacks() {
        for (tags, run_on, wanted) in [
            (json!({}), json!("all"), Spread::Everywhere),
            (json!({}), json!(2), Spread::Everywhere),
            (json!({}), json!("any"), Spread::Anywhere),
            (json!({"role": "dkron", "dc": "dc1"}), json!("all"), Spread::Everywhere),
            (json!({"bellwether.tracking": "cgroup"}), json!("all"), Spread::Everywhere),
            (json!({"server": "true:1"}), json!("all"), Spread::Anywhere),
            (json!({"role": "web"}), json!("all"), Spread::Chosen),
            (json!({"node": "n1", "dc": "dc1"}), json!("any"), Spread::Chosen),
        ] {
            let job = json!({"name": "a", "tags": tags, "run_on": run_on});
            assert_eq!(PlacementKeys::deserialize(&job).unwrap().spread(), wanted, "{job}");
        }
    }
}
