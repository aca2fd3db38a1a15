//! The health of a node, and its behaviour while the disk is full.
//!
//! When the disk is nearly full, the node refuses changes but still runs jobs: the remaining space
//! is reserved for the records of fires and of ended runs. On a full disk, no record could become
//! durable, so the node decides nothing. Batches that the disk has already received wait until
//! there is space. After they are written, the node catches up on missed due times, as after any
//! other outage.

use std::time::Duration;

use bellwether_api as api;
use bellwether_api::host::{DEFINITION_UNREADABLE, ProblemKind};
use bellwether_core::store::InterruptionCause;

use super::effect::{DiskSpace, Level};
use super::leader::Leader;
use super::{Core, Leaving};

/// `/ready` fails if a job has been due for longer than this without a decision. The log says so if
/// a run has waited for longer than this.
const OVERDUE: Duration = Duration::from_secs(5);
/// Runs start on time again when none has waited for longer than this.
const ON_TIME: Duration = Duration::from_secs(2);
/// How often the log repeats that runs start late.
const LATE_AGAIN: Duration = Duration::from_secs(60);

impl Core {
    /// The reasons why this node runs no jobs, or may soon stop running them, as codes for
    /// `/ready`. Empty if the node is healthy.
    pub(super) fn not_ready(&self, leader: Option<&Leader>) -> Vec<&'static str> {
        let reasons = self.readiness(leader).into_iter();
        reasons.filter_map(|(holds, code)| holds.then_some(code)).collect()
    }

    /// All codes of [`Self::not_ready`], each with whether it holds.
    pub(super) fn readiness(&self, leader: Option<&Leader>) -> [(bool, &'static str); 13] {
        let problem = |kind: ProblemKind| (self.host.problems().contains_key(&kind), kind.code());
        let knows_leader = self.known_leader(leader).is_some();
        [
            (leader.is_none() && self.is_starting(), api::STARTING),
            (!knows_leader, "no_leader"),
            (knows_leader && !self.is_known(), "not_registered"),
            (!self.worker.has_launcher(), "no_launcher"),
            problem(ProblemKind::PolicyInvalid),
            problem(ProblemKind::DefaultUserUnavailable),
            (!self.clock.is_trusted(), "clock"),
            (self.scheduler.waiting_for_zone() > 0, "zone_missing"),
            (self.scheduler.unreadable_jobs() > 0, DEFINITION_UNREADABLE),
            (self.undecided_for(leader) > OVERDUE, "overdue"),
            (self.space != DiskSpace::Enough, api::DISK_FULL),
            (self.leaving != Leaving::No, "leaving"),
            problem(ProblemKind::Superseded),
        ]
    }

    /// How long a due time has been waiting for a decision. Only the leader decides, although
    /// followers have alarms, too.
    fn undecided_for(&self, leader: Option<&Leader>) -> Duration {
        let due = self.scheduler.first_undecided().filter(|_| leader.is_some());
        let late_ms = due.map_or(0, |due| self.now.wall.ms_since(due.wall()));
        Duration::from_millis(u64::try_from(late_ms).unwrap_or(0))
    }

    /// How long the oldest of the runs has been waiting that this node is to decide on or to start.
    pub(super) fn behind(&self, leader: Option<&Leader>) -> Duration {
        self.undecided_for(leader).max(self.worker.longest_wait(self.now))
    }

    /// Says in the log that runs start late, and when that is over.
    pub(super) fn tell_lateness(&mut self, leader: Option<&Leader>) {
        let behind = self.behind(leader);
        let now = self.now.mono;
        if behind > OVERDUE && self.told_late.is_none_or(|told| now.since(told) >= LATE_AGAIN) {
            self.told_late = Some(now);
            let message = "runs start late, because more is due than can be started";
            self.log(Level::Warn, message, vec![("behind", format!("{}s", behind.as_secs()))]);
        } else if behind < ON_TIME && self.told_late.take().is_some() {
            self.log(Level::Info, "runs start on time again", Vec::new());
        }
    }

    /// Whether the leader knows this start of the node.
    fn is_known(&self) -> bool {
        if self.settings.server { self.is_registered() } else { self.leader_session.is_open() }
    }

    /// Whether records from before the start may be committed and are not applied yet. They may
    /// contain changes that this node has answered.
    fn is_starting(&self) -> bool {
        self.settings.server && (!self.has_commit || self.state.applied() < self.last_found)
    }

    /// Handles a report of the disk about its free space.
    pub(super) fn space_changed(&mut self, leader: Option<&mut Leader>, space: DiskSpace) {
        let before = std::mem::replace(&mut self.space, space);
        if before == space {
            return;
        }
        let (level, message, what) = match space {
            DiskSpace::Enough => {
                (Level::Info, "the disk has room again", "jobs and changes resume")
            }
            DiskSpace::Low => (
                Level::Warn,
                "the disk is nearly full",
                "changes are rejected until there is space; jobs still run and are recorded",
            ),
            DiskSpace::Full => (
                Level::Error,
                "the disk is full",
                "no job starts and no change is made until there is space; pending records wait",
            ),
        };
        self.log(level, message, vec![("what", what.to_owned())]);
        let full_since = match space {
            DiskSpace::Full => self.full_since.replace(self.now.wall),
            DiskSpace::Enough | DiskSpace::Low => self.full_since.take(),
        };
        let Some(leader) = leader else { return };
        if space == DiskSpace::Full {
            leader.pause_for_full_disk(self);
        }
        if before == DiskSpace::Full {
            if let Some(from) = full_since {
                self.note_interruption(from, InterruptionCause::DiskFull);
            }
            let appended = self.consensus.log().last().index;
            leader.dispatch.resume(&self.state, &self.scheduler, appended, self.now);
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::exec::order::{
        LauncherCommand, LauncherEvent, ListedRun, StartFailure, StartStage,
    };
    use bellwether_base::ident::{ClusterId, Epoch, Index, Instance, JobId, NodeId, RunId};
    use bellwether_consensus::cluster::{Append, EntryId, Envelope, Message};
    use bellwether_core::job::Spec;
    use bellwether_core::store::{
        Claim, Ending, FinalState, Finished, FireTrigger, Reason, Record, Servers,
    };
    use bellwether_http::Method;

    use crate::OUTCOME_WAIT;
    use crate::testing::{
        answered, ask, at, every_second, get, keyed, node_after, node_id, records_of, sync,
    };
    use crate::{DiskSpace, Durable, Effect, Input, Node, PeerMessage, RELEASE};

    const NOTE: &str = r#"{"note": "other"}"#;

    fn leader(spec: &Spec) -> Node {
        let mut node = node_after(records_of(spec), 0);
        let welcome = LauncherEvent::Welcome { instance: Instance(5), table: Vec::new() };
        node.handle(Input::Launcher(welcome), at(0));
        sync(&mut node);
        assert_eq!(get(&mut node, "/ready").0, 200);
        node
    }

    fn space(node: &mut Node, space: DiskSpace) {
        let now = node.core.now;
        node.handle(Input::Space(space), now);
    }

    fn fires(node: &Node) -> usize {
        node.state().job_named("a").unwrap().executions().count()
    }

    #[test]
    fn an_unreadable_definition_is_not_reported_as_a_missing_time_zone() {
        let mut records = records_of(&every_second());
        let Some(Record::JobPut(put)) = records.last_mut() else { panic!("the job comes last") };
        put.spec = b"{".to_vec();
        let mut node = node_after(records, 0);
        sync(&mut node);
        node.handle(Input::Tick, at(2));
        let (status, body) = get(&mut node, "/ready");
        assert_eq!((status, body.matches("definition_unreadable").count()), (503, 2), "{body}");
        assert!(!body.contains("zone_missing"), "{body}");
    }

    #[test]
    fn changes_are_refused_while_there_is_little_space_but_jobs_still_run() {
        let mut node = leader(&every_second());
        for room in [DiskSpace::Low, DiskSpace::Full] {
            space(&mut node, room);
            for (method, path, body) in [
                (Method::Patch, "/v1/jobs/a", NOTE),
                (Method::Delete, "/v1/jobs/a", ""),
                (Method::Post, "/v1/jobs/a/run", ""),
                (Method::Post, "/v1/leave", ""),
            ] {
                ask(&mut node, method, path, body);
                assert_eq!(answered(&mut node), ["503 disk_full"], "{path}, {room:?}");
            }
            assert!(get(&mut node, "/ready").1.contains("disk_full"), "{room:?}");
            assert_eq!(get(&mut node, "/v1/jobs/a").0, 200, "{room:?}");
        }
        space(&mut node, DiskSpace::Low);
        node.handle(Input::Tick, at(1));
        sync(&mut node);
        assert_eq!(fires(&node), 1);
        space(&mut node, DiskSpace::Enough);
        assert!(!get(&mut node, "/ready").1.contains("disk_full"));
        ask(&mut node, Method::Patch, "/v1/jobs/a", NOTE);
        assert_eq!(sync(&mut node).len(), 1);
    }

    #[test]
    fn decisions_wait_on_a_full_disk_until_there_is_space() {
        let mut node = leader(&every_second());
        space(&mut node, DiskSpace::Full);
        for second in 1..=5 {
            node.handle(Input::Tick, at(second));
            assert_eq!((node.poll_alarm(), node.core.log.len()), (None, 0), "{second}");
        }
        space(&mut node, DiskSpace::Low);
        sync(&mut node);
        assert_eq!(fires(&node), 5);
    }

    #[test]
    fn on_a_full_disk_pending_changes_time_out_and_waiting_changes_are_refused_at_once() {
        let mut node = leader(&every_second());
        keyed(&mut node, Method::Patch, "/v1/jobs/a", NOTE, "first");
        ask(&mut node, Method::Patch, "/v1/jobs/a", NOTE);
        keyed(&mut node, Method::Patch, "/v1/jobs/a", NOTE, "first");
        assert!(answered(&mut node).is_empty());
        space(&mut node, DiskSpace::Full);
        assert_eq!(answered(&mut node), ["503 disk_full"], "the request that is no repetition");
        assert_eq!(node.poll_timeout(), Some(at(0).mono + OUTCOME_WAIT));
        node.handle(Input::Tick, at(9));
        assert!(answered(&mut node).is_empty());
        node.handle(Input::Tick, at(10));
        assert_eq!(answered(&mut node), ["504 outcome_unknown"; 2]);
        assert_eq!(node.poll_timeout(), None, "nothing to wake up for");
        keyed(&mut node, Method::Patch, "/v1/jobs/a", NOTE, "first");
        assert_eq!(answered(&mut node), ["504 outcome_unknown"]);
        space(&mut node, DiskSpace::Enough);
        assert!(sync(&mut node).is_empty(), "no request waits any more");
        // The change was made, and a repeated request is answered accordingly.
        keyed(&mut node, Method::Patch, "/v1/jobs/a", NOTE, "first");
        assert_eq!(answered(&mut node).len(), 1);
        assert!(node.core.log.is_empty());
        ask(&mut node, Method::Patch, "/v1/jobs/a", NOTE);
        assert_eq!(sync(&mut node).len(), 1);
    }

    /// Makes all batches durable. Returns how many processes the node has requested.
    fn spawns(node: &mut Node) -> usize {
        let mut spawns = 0;
        loop {
            let is_spawn = |e: &Effect| matches!(e, Effect::Launcher(LauncherCommand::Spawn(_)));
            spawns += node.core.effects.iter().filter(|effect| is_spawn(effect)).count();
            node.core.effects.retain(|effect| !is_spawn(effect));
            let mut answers = Vec::new();
            if !crate::testing::sync_one(node, &mut answers) {
                return spawns;
            }
        }
    }

    /// A full disk delayed the claim of a run, or its acceptance, beyond the start deadline. The
    /// run is then treated as after a restart: it starts if its job allows the due time to be
    /// caught up.
    #[test]
    fn a_run_that_a_full_disk_has_delayed_starts_as_after_a_restart() {
        for (schedule, durable_first, minutes, started) in [
            ("0 0 * * *", 0, 10, 1),
            ("0 0 * * *", 1, 10, 1),
            // Half the time to the next due time has passed, so this one is no longer caught up.
            ("0 0 * * *", 0, 13 * 60, 0),
            ("0 0 * * *", 1, 13 * 60, 0),
        ] {
            let spec = Spec { schedule: schedule.into(), ..every_second() };
            let mut node = leader(&spec);
            let day = 24 * 3_600;
            node.handle(Input::Tick, at(day));
            let mut answers = Vec::new();
            for _ in 0..durable_first {
                assert!(crate::testing::sync_one(&mut node, &mut answers));
            }
            space(&mut node, DiskSpace::Full);
            for minute in 1..=minutes {
                node.handle(Input::Tick, at(day + 60 * minute));
            }
            space(&mut node, DiskSpace::Low);
            let what = format!("{schedule}, {durable_first} before, {minutes} min");
            assert_eq!(spawns(&mut node), started, "{what}");
            assert_eq!(fires(&node), started, "{what}");
            let skips = node.state().jobs().flat_map(|job| job.skips()).count();
            assert_eq!(skips, 1 - started, "{what}: it is recorded as missed");
        }
    }

    /// Makes all batches durable. The launcher ends each run at once if `ends`, and otherwise says
    /// nothing. Returns the messages of the log about lateness.
    fn run_jobs(node: &mut Node, ends: bool, started: &mut Vec<RunId>) -> Vec<&'static str> {
        let mut told = Vec::new();
        let now = node.core.now;
        loop {
            match node.poll_effect() {
                None if ends && !started.is_empty() => {
                    let failure = StartFailure { stage: StartStage::Exec, errno: 2, at: now.wall };
                    let event = LauncherEvent::Run(started.remove(0), ListedRun::Failed(failure));
                    node.handle(Input::Launcher(event), now);
                }
                None => return told,
                Some(Effect::Commit(batch)) => {
                    let durable = Durable { ticket: batch.ticket, ..Durable::default() };
                    node.handle(Input::Durable(durable), now);
                }
                Some(Effect::Launcher(LauncherCommand::Spawn(order))) => started.push(order.run),
                Some(Effect::Log(note)) if note.message.starts_with("runs start") => {
                    told.push(note.message);
                }
                Some(_) => {}
            }
        }
    }

    #[test]
    fn if_more_is_due_than_can_start_nothing_is_lost_and_the_node_says_so() {
        // The start deadline is a minute. It counts again from the claim, so the due times since
        // second 8 are still undecided at second 99.
        for (ends_at, behind, missed) in [(50, 47, 0), (100, 91, 34)] {
            let mut node = leader(&every_second());
            node.core.settings.waiting_per_node = 3;
            let mut started = Vec::new();
            let mut told = Vec::new();
            for second in 1..ends_at {
                node.handle(Input::Tick, at(second));
                told.extend(run_jobs(&mut node, false, &mut started));
                let is_full = node.state().open_runs().len() == 4;
                assert_eq!(is_full, second >= 4, "one is running and three wait");
                assert_eq!(node.poll_alarm().is_none(), is_full, "nobody waits actively");
            }
            assert_eq!(started.len(), 1);
            let ready = get(&mut node, "/ready");
            assert!(ready.0 == 503 && ready.1.contains("overdue"), "{ready:?}");
            assert!(ready.1.contains(&format!(r#""behind":{behind}"#)), "{ready:?}");
            let late = "runs start late, because more is due than can be started";
            assert!(told.iter().all(|told| *told == late), "{told:?}");
            assert_eq!(told.len() as i64, 1 + ends_at / 70);
            let mut told = Vec::new();
            while node.poll_alarm().is_some_and(|due| due <= node.core.now.wall)
                || !started.is_empty()
            {
                let now = node.core.now;
                node.handle(Input::Tick, now);
                told.extend(run_jobs(&mut node, true, &mut started));
            }
            assert_eq!(told, ["runs start on time again"]);
            let ready = get(&mut node, "/ready");
            assert!(ready.0 == 200 && !ready.1.contains("behind"), "{ready:?}");
            let counts = node.state().job_named("a").unwrap().counts();
            let found = (counts.error_count as i64, counts.missed_count as i64);
            assert_eq!(found, (ends_at - 1 - missed, missed));
        }
    }

    /// A follower whose state contains a run that waits for a retry.
    fn follower_with_a_retry() -> Node {
        let me = node_id();
        let leader = NodeId::new(8).expect("not 0");
        let mut records = records_of(&every_second());
        records[0] = Record::Config(Servers::of(ClusterId(1), vec![me, leader]));
        let job = JobId(4);
        let version = 4;
        let due = Some(RELEASE.second().plus(1));
        if let Record::JobPut(put) = &mut records[3] {
            put.facts.retries = 1;
        }
        let clock_era = 0;
        let trigger = FireTrigger::Schedule;
        let targets = vec![me];
        let claim = Claim { job, version, due, clock_era, trigger, targets, parent: None };
        let run = RunId { group: Index(5), node: me, attempt: 1 };
        let ending = Ending::decided(FinalState::Failed, Reason::Untraceable, RELEASE);
        records.extend([
            Record::Claim(claim),
            Record::Finished(Finished { run, ending, tail: Vec::new() }),
        ]);
        let mut node = node_after(records, 0);
        let prev = EntryId { epoch: Epoch(1), index: Index(6) };
        let append = Append { prev, records: Vec::new(), commit: Index(6), round: 1 };
        let envelope = Envelope { epoch: Epoch(2), message: Message::Append(append) };
        node.handle(Input::Peer(leader, PeerMessage::Consensus(envelope)), at(1));
        sync(&mut node);
        assert!(!node.leads() && node.state().owed_retry(run).is_some());
        node
    }

    /// A follower behaved as a leader when its disk had space again, and panicked.
    #[test]
    fn a_follower_whose_disk_has_space_again_decides_nothing() {
        let mut node = follower_with_a_retry();
        let appended = node.core.log.len();
        space(&mut node, DiskSpace::Full);
        space(&mut node, DiskSpace::Enough);
        assert_eq!(node.core.log.len(), appended);
    }

    /// An agent was killed after it had answered 201 to the creation of a job. After the restart,
    /// it had the record but did not know that it was committed, and answered 404 until it became
    /// leader.
    #[test]
    fn a_restarted_node_does_not_contradict_its_earlier_answers() {
        let mut node = node_after(records_of(&every_second()), 0);
        assert_eq!(get(&mut node, "/v1/jobs/a"), (503, "starting".into()));
        assert_eq!(get(&mut node, "/v1/jobs"), (503, "starting".into()));
        assert_eq!(get(&mut node, "/health").0, 200);
        assert!(get(&mut node, "/ready").1.contains("starting"));
        sync(&mut node);
        assert!(node.leads());
        assert_eq!(get(&mut node, "/v1/jobs/a").0, 200);
        assert!(!get(&mut node, "/ready").1.contains("starting"));
    }
}
