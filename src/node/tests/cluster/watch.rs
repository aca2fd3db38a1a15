//! Checks the invariants of the whole cluster, whichever nodes fail.
//!
//! A record counts as committed when any node has applied it. It must then be on the disks of a
//! majority, and stay there. The oracle of the single-node simulation checks the committed records.
//! This module checks the guarantees that involve several nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_base::exec::order::SpawnOrder;
use bellwether_base::ident::{Epoch, Index, JobId, NodeId, RunId};
use bellwether_base::rng::{mix, stable_hash};
use bellwether_base::time::Wall;
use bellwether_consensus::journal::RawRecord;
use bellwether_job::Spec;
use bellwether_scheduler::run::runs_log::RunsRecord;
use bellwether_scheduler::store::{Entry, FinalState, Overlap, Reason, Record, State, StateChange};

use super::super::disk;
use super::super::oracle::Oracle;
use super::machine::Machine;
use super::releases::Releases;

/// How long a run stays open if its node is silent.
const LOST_AFTER: Duration = Duration::from_hours(6);
const LOST_GRACE: Duration = Duration::from_mins(1);
/// The largest difference between clocks that were not set, in milliseconds.
const SKEW_MS: i64 = 1_000;

/// A claim as it was committed.
struct Claimed {
    /// The simulated time at which the claim was committed.
    seen: u64,
    wall: Wall,
    epoch: Epoch,
    job: JobId,
    /// Whether runs of the job must not overlap, and if so, whether only on the same node.
    forbids: bool,
    per_node: bool,
    /// The definition, if it is from a file.
    of_file: Option<Spec>,
}

pub(super) struct Watch {
    pub(super) oracle: Oracle,
    pub(super) releases: Releases,
    pub(super) committed: Vec<RawRecord>,
    /// The voters of that configuration.
    voters: Vec<NodeId>,
    claims: BTreeMap<Index, Claimed>,
    /// The simulated time at which each retry was decided, and the wall time at which it should
    /// start.
    retries: BTreeMap<RunId, (u64, Wall)>,
    /// The requests whose answers said that nothing was changed.
    pub(super) refused: BTreeSet<String>,
    /// The requests whose restores are committed, with the jobs that they have reported as late.
    restores: BTreeMap<String, BTreeSet<String>>,
    /// The leader of each epoch.
    leaders: BTreeMap<Epoch, usize>,
    /// Whether wall clocks are set in this simulation.
    pub(super) steps: bool,
    /// Whether they are set back so far that this counts as a correction.
    pub(super) corrects: bool,
    /// Whether it leaves the runs unchecked, so that another check can show what it finds alone.
    pub(super) is_passive: bool,
    pub(super) trace: u64,
    pub(super) told: bool,
    /// The runs that have got a process.
    pub(super) started: BTreeSet<RunId>,
    pub(super) spawns: u64,
    pub(super) leaderships: u64,
}

impl Watch {
    pub(super) fn new(steps: bool) -> Self {
        Self {
            oracle: Oracle::new(),
            restores: BTreeMap::new(),
            releases: Releases::default(),
            committed: Vec::new(),
            voters: Vec::new(),
            claims: BTreeMap::new(),
            retries: BTreeMap::new(),
            refused: BTreeSet::new(),
            leaders: BTreeMap::new(),
            steps,
            corrects: false,
            is_passive: false,
            trace: 0,
            told: false,
            started: BTreeSet::new(),
            spawns: 0,
            leaderships: 0,
        }
    }

    /// Continues after a recovery, which has led from the records `committed` to `state`.
    pub(super) fn adopt(&mut self, committed: Vec<RawRecord>, state: State) {
        self.voters.clone_from(&state.servers().voters);
        (self.committed, self.oracle.state) = (committed, state);
        self.releases = Releases::default();
    }

    /// Checks the records that machine `at` has applied.
    pub(super) fn observe(&mut self, machines: &mut Vec<Machine>, at: usize, t: u64) {
        let Some(node) = &machines[at].node else { return };
        let applied = node.state().applied().0;
        let leads = node.leads();
        while (self.committed.len() as u64) < applied {
            self.commit(machines, at, t);
        }
        if leads && !machines[at].leads {
            self.established(machines, at);
        }
        machines[at].leads = leads;
    }

    /// Handles a record that no other node has applied before.
    fn commit(&mut self, machines: &Vec<Machine>, at: usize, t: u64) {
        let index = Index(self.committed.len() as u64 + 1);
        let mut found: Vec<&RawRecord> = Vec::new();
        for machine in machines {
            let history = &machine.disk.history;
            let at = history.binary_search_by_key(&index, |raw| raw.index);
            found.extend(at.ok().map(|at| &history[at]));
        }
        let has = |node: NodeId, raw: &RawRecord| {
            let machine = machines.iter().find(|machine| machine.id == node).unwrap();
            // The content of a disk before an older image was restored is no longer known here.
            machine.is_put_back || machine.disk.holds(raw)
        };
        let carried = |raw: &RawRecord| {
            let carried = |voters: &Vec<NodeId>| {
                voters.iter().filter(|node| has(**node, raw)).count() * 2 > voters.len()
            };
            self.voters_at(raw, machines).iter().any(carried)
        };
        let raw = found.iter().find(|raw| carried(raw)).map(|raw| (*raw).clone());
        let id = machines[at].id;
        let raw = raw.unwrap_or_else(|| {
            panic!("{id} applies record {index}, which is not on the disks of a majority")
        });
        self.trace = mix(self.trace ^ stable_hash(&raw.payload) ^ raw.epoch.0);
        let entry = disk::decode(&raw);
        if self.told {
            println!("  {:.3}: {entry:?}", t as f64 / 1e9);
        }
        if let Record::Config(servers) = &entry.record {
            self.voters.clone_from(&servers.voters);
        }
        self.committed.push(raw);
        if self.is_passive {
            let change = self.oracle.take_unchecked(entry.clone());
            return self.releases.take(&entry.record, &change, &self.oracle.state, t);
        }
        let change = self.oracle.take(entry.clone(), machines);
        self.releases.take(&entry.record, &change, &self.oracle.state, t);
        // A restore may be refused after some of its parts were staged. These have no visible
        // effect.
        let is_void = matches!(change, StateChange::Void(_) | StateChange::Staged);
        let refused = !is_void && self.refused.contains(&entry.actor);
        assert!(!refused, "{} was refused: {entry:?}", entry.actor);
        self.take(&entry, &change, machines, t);
    }

    /// The sets of voters that may commit a record: the voters in the record itself or else those
    /// before it, and those of later configurations that are not committed yet.
    fn voters_at(&self, raw: &RawRecord, machines: &[Machine]) -> Vec<Vec<NodeId>> {
        // The first record is a configuration. Its kind shows which other records must be decoded.
        let kind = self.committed.first().map_or(raw.kind, |first| first.kind);
        let voters = |raw: &RawRecord| match disk::decode(Some(raw).filter(|raw| raw.kind == kind)?)
            .record
        {
            Record::Config(servers) => Some(servers.voters),
            _ => None,
        };
        let behind = |machine: &Machine| {
            let from = machine.disk.history.partition_point(|other| other.index <= raw.index);
            machine.disk.history[from..].iter().find_map(voters)
        };
        // A leader already uses a configuration that is not on its own disk yet.
        let in_force = |machine: &Machine| {
            let consensus = machine.node.as_ref()?.replica.consensus();
            if consensus.config_at() <= raw.index {
                return None;
            }
            consensus.config().map(|config| config.voters.nodes().to_vec())
        };
        let own = voters(raw).unwrap_or_else(|| self.voters.clone());
        let later = machines.iter().filter_map(behind);
        later.chain(machines.iter().filter_map(in_force)).chain([own]).collect()
    }

    fn take(&mut self, entry: &Entry, change: &StateChange, machines: &[Machine], t: u64) {
        let keyed = entry.actor.starts_with('k') && !self.steps;
        let effects = self.oracle.effects.get(&entry.actor).map_or(0, Vec::len);
        assert!(!keyed || effects <= 1, "{} has more than one effect", entry.actor);
        // A node repeats a forwarded request only if it has had no effect.
        let of_client = |actor: &str| actor.starts_with('r') && actor[1..].parse::<u64>().is_ok();
        let is_single = !matches!(entry.record, Record::RestorePart(_) | Record::RestoreCommit(_));
        if matches!(entry.record, Record::RestoreCommit(_)) {
            self.restores.entry(entry.actor.clone()).or_default();
        }
        // After its commit, a restore reports each time that it has passed over once.
        let is_report = match (&entry.record, self.restores.get_mut(&entry.actor)) {
            (Record::LatePut(late), Some(reported)) => reported.insert(late.put.name.clone()),
            _ => false,
        };
        let is_once = effects <= 1 || !is_single || is_report || !of_client(&entry.actor);
        assert!(is_once, "{} is applied twice: {entry:?}", entry.actor);
        match (change, &entry.record) {
            (StateChange::Claimed(job, group), _) => {
                let stored = self.oracle.state.job(*job).expect("it was claimed");
                let spec = Spec::from_bytes(&stored.spec).unwrap();
                let claimed = Claimed {
                    seen: t,
                    wall: entry.wall,
                    epoch: entry.epoch,
                    job: *job,
                    forbids: stored.facts.overlap != Overlap::Allow,
                    per_node: stored.facts.per_node,
                    of_file: (!spec.source_file.is_empty()).then_some(spec),
                };
                self.claims.insert(*group, claimed);
            }
            (StateChange::JobPut(_) | StateChange::Restored(_), _) => self.relax(),
            (StateChange::Retried(_, run), Record::Retry(retry)) => {
                self.retries.insert(*run, (t, retry.not_before));
            }
            (StateChange::Moved(_, from, to), _) => {
                let retry = self.retries.remove(from);
                self.retries.extend(retry.map(|retry| (*to, retry)));
            }
            (StateChange::Ended(_, run), Record::Finished(_)) => {
                self.ended(*run, entry, machines, t);
            }
            (StateChange::ClockCorrected, Record::ClockCorrected { .. }) if !self.corrects => {
                panic!("no clock was wrong by hours: {entry:?}")
            }
            _ => {}
        }
    }

    /// Notes that queued runs may start earlier, because their jobs have other definitions now.
    fn relax(&mut self) {
        for claimed in self.claims.values_mut() {
            let Some(job) = self.oracle.state.job(claimed.job) else { continue };
            claimed.forbids &= job.facts.overlap != Overlap::Allow;
            claimed.per_node |= job.facts.per_node;
        }
    }

    /// Checks the end of a run that no launcher has reported: the real end must be unknown to all
    /// reachable nodes.
    fn ended(&self, run: RunId, entry: &Entry, machines: &[Machine], t: u64) {
        let claimed = &self.claims[&run.group];
        let spec = self.oracle.spec_of(run);
        let timeout = spec.timeout.unwrap_or_default();
        let shortest_ms = |limit: fn(&Spec) -> Duration| {
            self.oracle.specs_of(run).map(limit).min().unwrap_or_default().as_millis() as i64
        };
        let ending = self.oracle.ending(run).expect("it has ended");
        let machine = machines.iter().find(|machine| machine.id == run.node).unwrap();
        let retry = self.retries.get(&run).copied();
        let begun = self.oracle.left_queue(run).unwrap_or(claimed.wall);
        let (seen, since) = retry.unwrap_or((claimed.seen, begun));
        match (ending.end, ending.reason) {
            (FinalState::Lost, Some(Reason::Unreachable)) => {
                let bounds = spec.start_deadline + timeout + spec.kill_grace;
                let limit = if timeout.is_zero() {
                    LOST_AFTER
                } else {
                    (bounds + LOST_GRACE).min(LOST_AFTER)
                };
                let waited = Duration::from_nanos(t - seen);
                assert!(waited + LOST_GRACE / 60 >= limit, "{run} is given up after {waited:?}");
                let runs = machine.launcher.running().any(|other| other == run);
                assert!(!runs || timeout.is_zero(), "{run} has outlived its timeout");
            }
            (FinalState::Skipped, Some(Reason::Overlap)) if !self.steps => {
                let waited = entry.wall.ms_since(claimed.wall);
                let least = shortest_ms(|it| it.start_deadline + it.kill_grace);
                assert!(waited >= least - SKEW_MS, "{run} has waited for {waited} ms only");
            }
            (FinalState::Missed, Some(Reason::Lock(_) | Reason::Suspended)) if !self.steps => {
                let waited = entry.wall.ms_since(since);
                let least = shortest_ms(|it| it.lock_timeout);
                assert!(waited >= least - SKEW_MS, "{run} has waited for {waited} ms only");
            }
            (FinalState::Missed, Some(Reason::Edited)) => {
                assert!(self.oracle.may_be_refused(run), "{run} is allowed");
            }
            // An operator need not wait for the deadline.
            (FinalState::Missed, Some(Reason::Forgotten | Reason::NodeRemoved)) => {}
            // Its node will never return.
            (FinalState::Missed, Some(Reason::StoreReplaced)) => {}
            // The time for which the node was unreachable or unable counts towards the deadline.
            (FinalState::Missed, Some(Reason::Unreachable | Reason::Unable(_)))
                if spec.lock().is_some() && since != claimed.wall
                    || self.oracle.slots.granted(run).is_some() => {}
            (FinalState::Missed, Some(Reason::Unreachable))
                if run.attempt == 1 && self.is_withdrawn_by_file(claimed) => {}
            (FinalState::Missed, Some(Reason::Unreachable))
                if entry.wall.ms_since(since) > 10_000 - SKEW_MS
                    && self.has_newer_waiting(run, claimed) => {}
            (FinalState::Missed, _) if !self.steps => {
                let waited = entry.wall.ms_since(since);
                let same = entry.epoch == claimed.epoch && retry.is_none();
                let skew = if same { 2 } else { SKEW_MS };
                let least = shortest_ms(|it| it.start_deadline) - skew;
                assert!(waited >= least, "{run} is recorded as missed after {waited} ms");
            }
            _ => {}
        }
    }

    /// Whether the file of the job no longer asks for the process or the time that was `claimed`.
    fn is_withdrawn_by_file(&self, claimed: &Claimed) -> bool {
        let Some(old) = &claimed.of_file else { return false };
        let Some(job) = self.oracle.state.job(claimed.job) else { return true };
        let new = Spec::from_bytes(&job.spec).unwrap();
        new.source_disabled
            || new.command != old.command
            || new.env != old.env
            || new.schedule != old.schedule
    }

    /// Whether a newer due time waits for the same node, and the job catches up at most one.
    fn has_newer_waiting(&self, run: RunId, claimed: &Claimed) -> bool {
        let Some(job) = self.oracle.state.job(claimed.job) else { return false };
        run.attempt == 1
            && Spec::from_bytes(&job.spec).unwrap().catchup != bellwether_job::Catchup::All
            && job.open_runs().any(|other| other.node == run.node && other.group > run.group)
    }

    /// Checks that a new leader has all records that were committed in lower epochs.
    fn established(&mut self, machines: &mut [Machine], at: usize) {
        let node = machines[at].node.as_ref().unwrap();
        let epoch = node.state().epoch();
        let applied = node.state().applied();
        let before = self.leaders.insert(epoch, at);
        assert!(before.is_none_or(|other| other == at), "two lead in epoch {epoch}");
        let below = self.committed.iter().rev().find(|raw| raw.epoch < epoch);
        let needed = below.map(|raw| raw.index).unwrap_or_default();
        assert!(applied >= needed, "the leader of epoch {epoch} lacks what was committed before");
        let id = machines[at].id;
        machines[at].led = Some(epoch);
        self.leaderships += 1;
        if self.told {
            println!("  {id} leads in epoch {epoch}");
        }
        self.same_state(&machines[at]);
    }

    /// Checks that nodes with the same applied records have the same state.
    pub(super) fn same_state(&self, machine: &Machine) {
        let Some(node) = &machine.node else { return };
        let is_whole = !node.state().is_applying();
        if is_whole && node.state().applied() == self.oracle.state.applied() {
            let id = machine.id;
            let own = node.state();
            let all = &self.oracle.state;
            assert!(
                own == all,
                "{id} has made another state of the same: {}",
                difference(own, all)
            );
        }
    }

    /// Checks that a process is requested only when the claim and the acceptance are durable, the
    /// order was valid, and the run has not ended.
    pub(super) fn check_spawn(&self, machine: &Machine, order: &SpawnOrder) {
        self.releases.check_spawn(order.run);
        if self.is_passive {
            return;
        }
        let run = order.run;
        assert_eq!(run.node, machine.id, "{run} is started where it was not claimed");
        let claim = self.committed.get(run.group.0 as usize - 1).map(disk::decode);
        let is_claim = |entry: &Entry| match &entry.record {
            Record::Claim(_) => true,
            Record::Keyed(keyed) => matches!(keyed.record, Record::Claim(_)),
            _ => false,
        };
        assert!(claim.as_ref().is_some_and(is_claim), "{run} is ordered without a claim");
        match machine.disk.promised(run) {
            Some(RunsRecord::Accepted { instance, .. }) => {
                assert_eq!(
                    *instance, order.instance,
                    "{run}: the accepted record names the launcher"
                );
            }
            other => panic!("{run} is asked for, and the runs log has {other:?}"),
        }
        assert_eq!(self.oracle.ending(run), None, "{run} has ended and is started");
        assert!(!self.oracle.moved.contains(&run), "{run} is moved and started");
        assert!(self.oracle.has_begun(run), "{run} is started, and nothing before it has failed");
        let by_itself = claim.is_some_and(|claim| machine.led.is_some_and(|e| e >= claim.epoch));
        let ordered = machine.orders.contains_key(&run);
        assert!(ordered || by_itself, "{run} is started by an order that was to be refused");
    }

    /// Checks that two attempts of the same target don't run at once, unless the earlier one was
    /// lost.
    fn is_alone(&self, machines: &[Machine], run: RunId) {
        let mut earlier = self.oracle.attempt_before(run);
        while let Some(before) = earlier {
            let mut running = machines.iter().flat_map(|machine| machine.launcher.running());
            let ending = self.oracle.ending(before).expect("it has failed");
            let is_gone = running.all(|other| other != before);
            assert!(is_gone || ending.end == FinalState::Lost, "{run} is started beside {before}");
            earlier = self.oracle.attempt_before(before);
        }
    }

    /// Checks that no more processes are alive than the lock of `run` allows. Lost runs hold none.
    fn has_slot(&self, machines: &[Machine], run: RunId) {
        let is_lost = |run| self.oracle.ending(run).is_some_and(|it| it.end == FinalState::Lost);
        let running = machines.iter().flat_map(|machine| machine.launcher.running());
        let others: Vec<RunId> = running.filter(|&other| other != run && !is_lost(other)).collect();
        let has_slot = is_lost(run) || self.oracle.slots.has_room(run, &others);
        assert!(has_slot, "{run} is started without a slot of its lock, beside {others:?}");
    }

    /// Handles the start of a process. If runs of the job must not overlap, there must be no
    /// earlier one, unless it was lost.
    pub(super) fn started(&mut self, machines: &[Machine], run: RunId, t: u64) {
        self.spawns += 1;
        self.started.insert(run);
        if self.is_passive {
            return;
        }
        self.is_alone(machines, run);
        self.has_slot(machines, run);
        let retry = self.retries.get(&run).map(|&(_, not_before)| not_before);
        let offset = self.oracle.offset_start(run);
        if !self.steps
            && let Some(not_before) = retry.or(offset)
        {
            let machine = machines.iter().find(|machine| machine.id == run.node).unwrap();
            let early = not_before.ms_since(machine.clock.read(t).wall);
            assert!(early <= SKEW_MS, "{run} is started {early} ms early");
        }
        let Some(claimed) = self.claims.get(&run.group).filter(|claimed| claimed.forbids) else {
            return;
        };
        let running = machines.iter().flat_map(|machine| machine.launcher.running());
        let is_before =
            |other: &RunId| other.group < run.group || other.group > run.group && offset.is_some();
        for other in running.filter(is_before) {
            let same = self.claims[&other.group].job == claimed.job;
            if same && (!claimed.per_node || other.node == run.node) {
                let ending = self.oracle.ending(other);
                let lost = ending.is_some_and(|ending| ending.end == FinalState::Lost);
                assert!(lost, "{run} overlaps with {other}, which has {ending:?}");
            }
        }
    }
}

/// The first difference between two states, as text.
fn difference(one: &State, other: &State) -> String {
    let [one, other] = [one, other].map(|state| format!("{state:?}"));
    let same = one.bytes().zip(other.bytes()).take_while(|(a, b)| a == b).count();
    let around = |text: &str| {
        let bytes = &text.as_bytes()[same.saturating_sub(150)..text.len().min(same + 150)];
        String::from_utf8_lossy(bytes).into_owned()
    };
    format!("\n{}\n{}", around(&one), around(&other))
}
