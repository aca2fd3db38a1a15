//! How the work for a record grows with the state.

use std::collections::VecDeque;

use crate::store::Inputs;
use bellwether_base::ident::comparisons::counted;

use super::*;

/// Comparisons of identifiers for one claim and the end of one run, in a job that has `ended` runs
/// in its history and `open` others on node 1.
fn comparisons(facts: Facts, ended: usize, open: usize, oldest_first: bool) -> u64 {
    const MEASURED: u64 = 100;
    let mut state = State::new();
    let mut apply = |record| {
        let index = Index(state.applied().0 + 1);
        let wall = Second(index.0 as i64).wall();
        let entry = Entry { index, epoch: Epoch(1), wall, actor: String::new(), record };
        assert!(!matches!(state.apply(entry), StateChange::Void(_)), "{index} has no effect");
        index
    };
    let name = "a".to_owned();
    let spec = vec![0; 100];
    let timing = timing("day");
    apply(Record::JobPut(JobPut { name, spec, timing, facts, mark: None, anchor: None }));
    let claim = |target: NodeId| {
        let job = JobId(1);
        let due = None;
        let trigger = FireTrigger::Manual;
        let targets = vec![target];
        Record::Claim(Claim {
            job,
            version: 1,
            due,
            clock_era: 0,
            trigger,
            targets,
            parent: None,
            inputs: Inputs::default(),
        })
    };
    let mut groups: VecDeque<Index> = (0..open).map(|_| apply(claim(node(1)))).collect();
    let target = node(if facts.per_node { 2 } else { 1 });
    let mut claim_and_end = || {
        groups.push_back(apply(claim(target)));
        let group = if oldest_first { groups.pop_front() } else { groups.pop_back() };
        let run = RunId { group: group.unwrap(), node: target, attempt: 1 };
        let ending = ending(FinalState::Failed, 1);
        apply(Record::Finished(Finished { run, ending, tail: Vec::new() }));
    };
    (0..ended).for_each(|_| claim_and_end());
    counted(|| (0..MEASURED).for_each(|_| claim_and_end())).1 / MEASURED
}

/// With 100 times as many runs, a binary search compares twice as often, and a scan 100 times.
#[test]
fn the_cost_of_claims_and_ends_grows_only_with_the_logarithm_of_the_history() {
    let allow = Facts { disabled: false, per_node: false, keep: 10_000, ..Facts::default() };
    let each = Facts { overlap: Overlap::Forbid, per_node: true, ..allow };
    for (what, facts, [few_open, many_open], oldest_first) in [
        ("one at a time", allow, [0, 0], false),
        ("beside one that hangs on another node", each, [1, 1], false),
        ("beside many that hang", allow, [20, 2_000], false),
        ("many at a time, the oldest ends", allow, [20, 2_000], true),
    ] {
        let few = comparisons(facts, 100, few_open, oldest_first);
        let many = comparisons(facts, 10_000, many_open, oldest_first);
        assert!(few > 0 && many <= 3 * few, "{what}: {few} comparisons, then {many}");
    }
}
