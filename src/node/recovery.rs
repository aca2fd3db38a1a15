//! Decides the records with which a new cluster continues a journal whose end may be missing.
//!
//! The missing records may have started anything that the state still owes: open and queued runs,
//! retries, fires after a parent job, and due times. None of it may start again. The commands
//! `cluster recover` and `journal recover` call this module, and write its records.

use std::collections::BTreeMap;

use bellwether_base::fault::{InjectedFault, is_injected};
use bellwether_base::ident::{Index, JobId, NodeId, RunId};
use bellwether_base::time::Now;
use bellwether_consensus::journal::Hard;
use bellwether_cron::Zones;
use bellwether_scheduler::run::judge::judge;
use bellwether_scheduler::run::runs_log::RunsRecord;
use bellwether_scheduler::schedule::Scheduler;
use bellwether_scheduler::store::{
    AuditAction, AuditCounts, Ending, Entry, FinalState, Finished, Member, MemberState, Operation,
    Paused, Queue, Reason, Record, Retry, RunState, SCHEMA, Servers, SkipReason, State,
};

/// A recovery in progress.
#[derive(Debug)]
pub struct Recovery {
    /// The state after `entries`.
    pub state: State,
    /// The records that continue the journal.
    pub entries: Vec<Entry>,
    /// How many runs and fires after a parent job have ended as lost.
    pub lost_runs: u64,
    /// How many due times are recorded as lost, at least.
    pub lost_due_times: u64,
    /// The entries of the audit log that the records before `entries` have added.
    audited: AuditCounts,
    /// The last of those records.
    kept: Index,
    /// What the audit log is to say about the recovery.
    actions: Vec<(AuditAction, String)>,
    /// Whether records are missing that may have started work.
    lacks_records: bool,
    now: Now,
}

impl Recovery {
    /// Begins after the last record that is left, which has led to `state`.
    pub fn new(state: State, now: Now) -> Self {
        let now = Now { wall: now.wall.max(state.newest_wall()), ..now };
        let audited = state.audit_counts();
        let kept = state.applied();
        Self {
            state,
            entries: Vec::new(),
            lost_runs: 0,
            lost_due_times: 0,
            audited,
            kept,
            actions: Vec::new(),
            lacks_records: false,
            now,
        }
    }

    /// Lets the new cluster continue an audit log whose files end at `written`. Call this last. The
    /// agent writes the entries of the recovery from the state, so a recovery that fails has none.
    pub fn continue_audit_log(&mut self, written: AuditCounts) {
        self.state.continue_audit_log(AuditCounts {
            changes: written.changes.max(self.audited.changes),
            runs: written.runs.max(self.audited.runs),
        });
        self.state.audit_recovery(self.kept, std::mem::take(&mut self.actions));
    }

    /// Records everything as lost that the missing records may have started, runs with the reason
    /// `why`. A run whose end is in `runs_log` gets that end.
    pub fn give_up(&mut self, why: Reason, runs_log: &[RunsRecord], zones: &dyn Zones) {
        self.end_runs(why, runs_log);
        self.lacks_records = true;
        self.give_up_children();
        if is_injected(InjectedFault::RecoveryCatchesUp) {
            return;
        }
        let mut scheduler = Scheduler::default();
        scheduler.become_leader(&self.state, zones, self.now);
        // The missing records may have ended the pause, and started what it had deferred.
        let deferring = self.state.paused().filter(|it| it.keeps_due_times()).cloned();
        if deferring.is_some() {
            self.add(Record::Operation(Operation::Unpause));
        }
        // Due times in any other pause never run, and a skip that includes one has no effect.
        let until = self.state.owed_until(self.now.wall.second());
        for record in scheduler.give_up(&self.state, until, SkipReason::Lost) {
            if let Record::Skip(skip) = &record {
                self.lost_due_times += u64::from(skip.count);
            }
            self.add(record);
        }
        if let Some(Paused { note, until, .. }) = deferring {
            self.add(Record::Operation(match until {
                Some(until) => Operation::PauseUntil(note, until),
                None => Operation::Pause(note),
            }));
        }
    }

    /// Records the pending fires of children as lost if the missing records may have started them.
    /// Each step that ends runs of their parents can add such fires.
    fn give_up_children(&mut self) {
        if !self.lacks_records {
            return;
        }
        for (job, end) in self.state.chained().collect::<Vec<_>>() {
            self.lost_runs += 1;
            let skip = self.state.child_skip(job, SkipReason::Lost, end, self.now.wall);
            self.add(Record::Skip(skip));
        }
    }

    /// Makes the node `before`, with the identity `after`, the only voter of a new cluster.
    ///
    /// Its number changes, because its runs log, launcher and spool may know runs of the missing
    /// records. The new cluster uses their indexes again.
    pub fn remove_others(&mut self, before: NodeId, after: &Hard) {
        let old: Vec<Member> = self.state.members().cloned().collect();
        // Without a registered voter, the state would not keep the names of removed nodes.
        if let Some(member) = self.state.member(before).cloned() {
            self.add(Record::Node(Member {
                id: after.node,
                store: after.store,
                boot: after.starts.newest(),
                refused: None,
                schema: SCHEMA,
                ..member
            }));
        }
        if let Some(end) = self.state.drain_end(before) {
            self.add(Record::Operation(Operation::DrainUntil(after.node, end)));
        } else if self.state.is_drained(before) {
            self.add(Record::Operation(Operation::Drain(after.node, true)));
        }
        self.leave(&old, Some(before), after);
        for member in old {
            // A removal would delete the jobs of its files, with their suspensions and due times.
            if member.id != before && self.state.jobs_of_files(&member.name).next().is_some() {
                continue;
            }
            self.add(Record::Operation(Operation::Remove(member.id)));
            if member.id != before {
                self.actions.push((AuditAction::RemoveNode, member.name));
            }
        }
        self.give_up_children();
    }

    /// Makes `after` the one voter of a new cluster, and records that the nodes `old` have left.
    /// Their new store number ends their open runs, and all waiting for late reports. `before` is
    /// the number that this node had.
    pub fn leave(&mut self, old: &[Member], before: Option<NodeId>, after: &Hard) {
        let own = old.iter().find(|member| Some(member.id) == before);
        self.actions
            .push((AuditAction::Recover, own.map(|it| it.name.clone()).unwrap_or_default()));
        self.add(Record::Config(Servers::of(after.cluster, vec![after.node])));
        for member in old.iter().cloned() {
            let store = after.store;
            let state = MemberState::Left;
            self.add(Record::Node(Member { store, state, ..member }));
        }
        self.give_up_children();
    }

    /// Ends all open runs. Each end may need a retry, or take a run from a queue.
    fn end_runs(&mut self, why: Reason, runs_log: &[RunsRecord]) {
        let ends = runs_log.iter().filter_map(|record| match record {
            RunsRecord::Exited { run, ending, tail } => Some((*run, (*ending, tail.clone()))),
            _ => None,
        });
        let mut ends: BTreeMap<RunId, (Ending, Vec<u8>)> = ends.collect();
        let lost = Ending::decided(FinalState::Lost, why, self.now.wall);
        loop {
            let owed = self.state.owed_retries().next();
            if let Some((run, _)) = owed {
                self.end_retry(run);
                continue;
            }
            // The runs that wait come first. The loss of an earlier step or node would record them
            // as not started.
            let waits = |run| matches!(self.state.queue_of(run), Some(Queue::Parent | Queue::Turn));
            let open = self.state.open_runs().find(|&(run, _)| waits(run)).or_else(|| {
                self.state.open_runs().find(|&(run, job)| self.may_have_started(job, run))
            });
            let Some((run, job)) = open else { return };
            let (ending, tail) = ends.remove(&run).unwrap_or((lost, Vec::new()));
            let mut report = Finished { run, ending, tail };
            judge(&self.state, self.state.fire(job, run.group), &mut report);
            self.lost_runs += u64::from(report.ending.end == FinalState::Lost);
            self.add(Record::Finished(report));
        }
    }

    /// Whether the open `run` may have got a process. A missing record may have released it.
    fn may_have_started(&self, job: JobId, run: RunId) -> bool {
        let Some(run) = self.state.fire(job, run.group).and_then(|fire| fire.run(run)) else {
            return false;
        };
        run.state.is_admitted() || run.awaits_offset() && run.not_before <= Some(self.now.wall)
    }

    /// Opens the next attempt after the failed `run`, so that the history shows that it may have
    /// run. After a lost attempt, the history shows that already.
    fn end_retry(&mut self, run: RunId) {
        let fire = self.state.owed_retry(run).and_then(|job| self.state.fire(job, run.group));
        let is_lost = fire.and_then(|fire| fire.run(run)).is_some_and(
            |run| matches!(run.state, RunState::Ended(ending) if ending.end == FinalState::Lost),
        );
        if !is_lost && self.state.member(run.node).is_some() {
            self.add(Record::Retry(Retry { run, node: run.node, not_before: self.now.wall }));
        }
        if self.state.owed_retry(run).is_some() {
            self.add(Record::Operation(Operation::Kill(run)));
        }
    }

    fn add(&mut self, record: Record) {
        let index = self.state.applying();
        let epoch = self.state.epoch();
        let entry = Entry { index, epoch, wall: self.now.wall, actor: "recovery".into(), record };
        self.state.apply(entry.clone());
        self.entries.push(entry);
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::time::Duration;

    use bellwether_base::ident::{ClusterId, Epoch, Index, JobId, Lineage, StoreId};
    use bellwether_base::time::Wall;
    use bellwether_cron::Zone;
    use bellwether_job::fields::exit_codes::ExitCodes;
    use bellwether_job::{Executor, Spec};
    use bellwether_scheduler::store::{Claim, FireTrigger, Inputs, Overlap};

    use super::*;
    use crate::testing::{at, every_second, node_id, records_of};

    /// The first run of the job `a`, which has the child `b`.
    fn run() -> RunId {
        RunId { group: Index(6), node: node_id(), attempt: 1 }
    }

    fn ending(end: FinalState) -> Ending {
        Ending { reason: None, ..Ending::decided(end, Reason::Killed, at(0).wall) }
    }

    fn claim() -> Record {
        let job = JobId(4);
        let version = 4;
        let targets = vec![node_id()];
        let due = None;
        let clock_era = 0;
        let trigger = FireTrigger::Manual;
        let parent = None;
        Record::Claim(Claim {
            job,
            version,
            due,
            clock_era,
            trigger,
            targets,
            parent,
            inputs: Inputs::default(),
        })
    }

    /// The state after the claim of [`run`] and the records `more`.
    fn claimed(spec: &Spec, more: Vec<Record>) -> State {
        let mut records = records_of(spec);
        if let Some(Record::JobPut(put)) = records.last_mut() {
            (put.facts.retries, put.facts.overlap) = (2, Overlap::Queue(5));
        }
        let child = Spec { name: "b".into(), parent_job: "a".into(), ..every_second() };
        records.extend(records_of(&child).pop().into_iter().chain([claim()]).chain(more));
        let mut before = Recovery::new(State::new(), at(0));
        records.into_iter().for_each(|record| before.add(record));
        before.state
    }

    fn new_identity() -> Hard {
        Hard {
            cluster: ClusterId(2),
            store: StoreId(2),
            node: NodeId::new(8).unwrap(),
            starts: Lineage::default(),
            promised_epoch: Epoch(1),
            promised_to: None,
        }
    }

    #[test]
    fn a_node_whose_files_define_jobs_is_not_removed() {
        let tags = [("node".into(), "files".into())].into();
        let spec = Spec { source_file: "/a.conf".into(), tags, ..every_second() };
        let mut recovery = Recovery::new(claimed(&spec, Vec::new()), at(10));
        let me = recovery.state.member(node_id()).unwrap().clone();
        for (id, name) in [(20, "files"), (21, "plain")] {
            let id = NodeId::new(id).unwrap();
            recovery.add(Record::Node(Member { id, name: name.into(), ..me.clone() }));
        }
        recovery.remove_others(node_id(), &new_identity());
        let members = Vec::from_iter(recovery.state.members().map(|it| (&*it.name, it.state)));
        assert_eq!(members, [("n", MemberState::Registered), ("files", MemberState::Left)]);
    }

    /// The state after a recovery ten seconds after [`claimed`].
    fn recovered(more: Vec<Record>, runs_log: &[RunsRecord]) -> State {
        let mut recovery = Recovery::new(claimed(&every_second(), more), at(10));
        let zones = BTreeMap::from([("UTC".to_owned(), Zone::utc())]);
        recovery.give_up(Reason::NodeRemoved, runs_log, &zones);
        let after = new_identity();
        let node = after.node;
        recovery.remove_others(node_id(), &after);
        let state = recovery.state;
        state.check();
        assert_eq!(*state.servers(), Servers::of(ClusterId(2), vec![node]));
        assert!(state.members().map(|member| (member.id, &*member.name)).eq([(node, "n")]));
        assert_eq!(state.name_at(node_id(), run().group), Some("n"));
        state
    }

    #[test]
    fn nothing_that_the_missing_records_may_have_started_is_left_to_start() {
        use FinalState::{Failed, Lost, Succeeded};
        let ended =
            |end| Record::Finished(Finished { run: run(), ending: ending(end), tail: vec![] });
        let exited = |end| RunsRecord::Exited { run: run(), ending: ending(end), tail: vec![] };
        let pause = Record::Operation(Operation::Pause(String::new()));
        let skipping = Record::Operation(Operation::PauseSkipping(String::new(), None));
        for (what, more, runs_log, ends, children, due_times) in [
            ("an open run", vec![], vec![], &[Lost][..], 1, 10),
            ("a queued run", vec![claim()], vec![], &[Lost, Lost], 2, 10),
            ("a retry", vec![ended(Failed)], vec![], &[Failed, Lost], 1, 10),
            ("a child", vec![ended(Succeeded)], vec![], &[Succeeded], 1, 10),
            ("a failure in the runs log", vec![], vec![exited(Failed)], &[Failed, Lost], 1, 10),
            ("a success in the runs log", vec![], vec![exited(Succeeded)], &[Succeeded], 1, 10),
            ("a pause", vec![pause], vec![], &[Lost], 1, 10),
            ("a pause that skips", vec![skipping], vec![], &[Lost], 1, 0),
        ] {
            let state = recovered(more, &runs_log);
            assert_eq!(state.paused().is_some(), what.starts_with("a pause"), "{what}");
            let owed = state.open_runs().chain(state.owed_retries()).chain(state.lost_runs());
            assert_eq!((owed.count(), state.chained().count()), (0, 0), "{what}");
            let [a, b] = ["a", "b"].map(|name| state.job_named(name).unwrap());
            let found = a.executions().filter_map(|execution| execution.run.outcome());
            let mut found: Vec<FinalState> = found.map(|ending| ending.end).collect();
            found.sort_unstable();
            assert_eq!(found, ends, "{what}");
            assert_eq!((b.counts().error_count, b.counts().missed_count), (children, 0), "{what}");
            assert_eq!(a.decided_until, at(due_times).wall.second(), "{what}");
        }
    }

    /// The missing records may have enabled the parent, released its retry, and started the child.
    #[test]
    fn no_child_follows_a_held_retry_that_ends_only_with_its_node() {
        use FinalState::{Failed, Succeeded};
        let Record::Node(me) = records_of(&every_second()).swap_remove(2) else { panic!("a node") };
        let Record::Claim(claim) = claim() else { panic!("a claim") };
        let disabled = records_of(&Spec { disabled: true, ..every_second() }).pop();
        let Some(Record::JobPut(mut disabling)) = disabled else { panic!("a job") };
        disabling.facts.disabled = true;
        let me = Member { schema: SCHEMA, ..me };
        let other = NodeId::new(20).unwrap();
        let on = |node| RunId { group: Index(10), node, attempt: 1 };
        let end = |run, end| Record::Finished(Finished { run, ending: ending(end), tail: vec![] });
        let more = vec![
            end(run(), Succeeded),
            Record::Node(me.clone()),
            Record::Node(Member { id: other, name: "other".into(), ..me }),
            Record::Claim(Claim { targets: vec![node_id(), other], ..claim }),
            end(on(node_id()), Succeeded),
            end(on(other), Failed),
            Record::Retry(Retry { run: on(other), node: other, not_before: at(100).wall }),
            Record::JobPut(disabling),
        ];
        let held = RunId { attempt: 2, ..on(other) };
        assert_eq!(claimed(&every_second(), more.clone()).queue_of(held), Some(Queue::Held));
        let state = recovered(more, &[]);
        assert_eq!((state.open_runs().count(), state.chained().count()), (0, 0));
    }

    #[test]
    fn a_retry_that_waited_for_its_release_may_have_started() {
        let Record::Node(me) = records_of(&every_second()).swap_remove(2) else { panic!("a node") };
        let failed = Finished { run: run(), ending: ending(FinalState::Failed), tail: vec![] };
        let retry = Retry { run: run(), node: node_id(), not_before: at(100).wall };
        let upgrade = Record::Node(Member { schema: SCHEMA, ..me });
        let state = recovered(vec![upgrade, Record::Finished(failed), Record::Retry(retry)], &[]);
        let retry = state.job(JobId(4)).unwrap().execution(RunId { attempt: 2, ..run() }).unwrap();
        assert_matches!(retry.run.state, RunState::Ended(it) if it.end == FinalState::Lost);
    }

    #[test]
    fn a_run_whose_offset_has_passed_may_have_started() {
        let spec = Spec { spread: Some(Duration::from_hours(1)), ..every_second() };
        let Record::Claim(manual) = claim() else { panic!("a claim") };
        let due = Some(at(1).wall.second());
        let scheduled = Record::Claim(Claim { due, trigger: FireTrigger::Schedule, ..manual });
        let waiting = RunId { group: Index(7), ..run() };
        for (ahead_ms, is_open) in [(1, true), (0, false)] {
            let state = claimed(&spec, vec![scheduled.clone()]);
            let start = state.job(JobId(4)).unwrap().execution(waiting).unwrap().recorded_start();
            let mut recovery =
                Recovery::new(state, Now { wall: Wall(start.0 - ahead_ms), ..at(0) });
            recovery.end_runs(Reason::NodeRemoved, &[]);
            assert_eq!(recovery.state.open_run(waiting).is_some(), is_open, "{ahead_ms}");
        }
    }

    #[test]
    fn an_end_from_the_runs_log_is_judged_by_the_definition_of_its_job() {
        use FinalState::{Failed, Succeeded};
        let codes = |codes| ExitCodes::parse(codes).unwrap();
        let command = |list| Spec { success_codes: codes(list), ..every_second() };
        let request = Spec {
            executor: Executor::Http,
            executor_config: [("url".to_owned(), "http://a/".to_owned())].into(),
            command: String::new(),
            ..every_second()
        };
        for (spec, (end, code), tail, wanted, output) in [
            (command("0"), (Succeeded, 0), "done", Succeeded, "done"),
            (command("24"), (Succeeded, 0), "", Failed, ""),
            (command("24"), (Failed, 24), "", Succeeded, ""),
            (request.clone(), (Succeeded, 0), "ok\nHTTP status 200\n", Succeeded, "ok"),
            (request, (Succeeded, 0), "\nHTTP status 500\n", Failed, "\nHTTP status 500\n"),
        ] {
            let ending = Ending { exit_code: Some(code), ..ending(end) };
            let exited = RunsRecord::Exited { run: run(), ending, tail: tail.into() };
            let mut recovery = Recovery::new(claimed(&spec, vec![]), at(10));
            recovery.end_runs(Reason::NodeRemoved, &[exited]);
            let Record::Finished(found) = &recovery.entries[0].record else { panic!("{tail}") };
            assert_eq!((found.ending.end, &found.tail[..]), (wanted, output.as_bytes()), "{tail}");
        }
    }
}
