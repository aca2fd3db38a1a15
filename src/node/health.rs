//! The health of a node, and its behaviour while the disk is full.
//!
//! When the disk is nearly full, the node refuses other changes than those that start or stop work.
//! Runs go on from the remaining space, and then from the reserve of the logs. The disk counts as
//! full when only the last part of that is left: the node starts nothing, and keeps it for the
//! commands that stop work. Beyond that, batches wait until there is space. Then the node catches
//! up on missed due times, as after any outage.

use core::net::SocketAddr;
use std::time::Duration;

use bellwether_api::host::ProblemKind;
use bellwether_api::{HostStatus, why_no_journal};
use bellwether_base::exec::policy::PolicyStatus;
use bellwether_base::ident::{Epoch, Index};
use bellwether_base::time::Mono;
use bellwether_scheduler::problems::HostFacts;
use bellwether_scheduler::store::Impairment;

use crate::effect::{DiskSpace, Effects, Level};

/// `/ready` fails if a job has been due for longer than this without a decision. The log says so if
/// a run has waited for longer than this.
pub(crate) const OVERDUE: Duration = Duration::from_secs(5);
/// Runs start on time again when none has waited for longer than this.
const ON_TIME: Duration = Duration::from_secs(2);
/// How often the log repeats that runs start late.
const LATE_AGAIN: Duration = Duration::from_mins(1);

/// How often a node repeats to its leader what is wrong with it.
pub(crate) const REPORT_EVERY: Duration = Duration::from_secs(2);

/// How long the refusal of a server counts. This node tries again every few seconds.
const TURNED_AWAY_FOR: Duration = Duration::from_secs(30);
/// How long a server that has its session may wait for the journal.
const JOURNAL_WITHIN: Duration = Duration::from_secs(10);

/// What a node gets from its cluster.
pub(crate) enum Contact {
    /// It leads, or has all that it needs from the leader.
    Complete,
    /// The server of this name has a session, but the leader does not send it the journal.
    SessionOnly(String),
    /// It has no session.
    Missing,
    /// There is no leader, because these voters do not respond.
    NoMajority(String),
}

/// What is wrong with this node and its host.
#[derive(Default)]
pub(crate) struct NodeHealth {
    host: HostStatus,
    /// When the log has last said that runs start late; `None` while they start on time.
    logged_late: Option<Mono>,
    /// The last report about this node: to the leader of which epoch, of what, and when.
    reported: Option<(Epoch, Impairment, Mono)>,
    /// While records wait for their commit: the last applied one, and since when it is that.
    stalled: Option<(Index, Mono)>,
    /// When a server has last refused this node.
    turned_away_at: Option<Mono>,
    /// Since when this server has had only a session.
    no_journal_since: Option<Mono>,
}

impl NodeHealth {
    pub(crate) fn host(&self) -> &HostStatus {
        &self.host
    }

    pub(crate) fn space(&self) -> DiskSpace {
        match self.host.disk {
            None => DiskSpace::Enough,
            Some(Impairment::DiskLow) => DiskSpace::Low,
            Some(_) => DiskSpace::Full,
        }
    }

    pub(crate) fn has_problem(&self, kind: ProblemKind) -> bool {
        self.host.problems().contains_key(&kind)
    }

    /// Replaces all problems of this kind.
    pub(crate) fn set_problems(&mut self, kind: ProblemKind, messages: Vec<String>) {
        self.host.set_problems(kind, messages);
    }

    pub(crate) fn set_policy(&mut self, policy: PolicyStatus) {
        self.host.set_policy(Some(policy));
    }

    pub(crate) fn set_facts(&mut self, facts: &HostFacts) {
        self.host.set_facts(facts);
    }

    /// Notes the users for whom the launcher starts the jobs of any writer.
    pub(crate) fn set_any_writer(&mut self, users: Vec<String>) {
        self.host.any_writer = users;
    }

    pub(crate) fn set_runs_left(&mut self, runs_left: u32) {
        self.host.runs_left = runs_left;
    }

    pub(crate) fn set_sought(&mut self, addresses: Vec<String>) {
        self.host.sought = addresses;
    }

    /// Forgets what the launcher has reported.
    pub(crate) fn launcher_gone(&mut self) {
        self.host.any_writer.clear();
        self.host.set_policy(None);
    }

    /// Notes why the leader rejects this node.
    pub(crate) fn rejected(&mut self, why: String, effects: &mut Effects) {
        const REJECTS: &str = "the leader rejects this node";
        let message = format!("{REJECTS}: {why}");
        // The leader repeats this for each greeting.
        if self.host.problem(ProblemKind::Rejected) != Some(&message) {
            self.host.set_problems(ProblemKind::Rejected, vec![message]);
            effects.log(Level::Warn, REJECTS, vec![("why", why)]);
        }
    }

    /// Notes why a server refuses the connections of this node. The mesh has logged that.
    pub(crate) fn turned_away(&mut self, why: &str, now: Mono) {
        self.turned_away_at = Some(now);
        let message = format!("the cluster rejects this node: {why}");
        self.host.set_problems(ProblemKind::TurnedAway, vec![message]);
    }

    /// Updates the problems that follow from the contact with the cluster.
    pub(crate) fn note_contact(&mut self, contact: Contact, now: Mono) {
        let is_accepted = matches!(contact, Contact::Complete | Contact::SessionOnly(_));
        let is_over = |at: &mut Mono| is_accepted || now.since(*at) >= TURNED_AWAY_FOR;
        if self.turned_away_at.take_if(is_over).is_some() {
            self.host.set_problems(ProblemKind::TurnedAway, Vec::new());
        }
        let since = self.no_journal_since.take().unwrap_or(now);
        let mut no_journal = Vec::new();
        let mut no_majority = Vec::new();
        match contact {
            Contact::SessionOnly(name) => {
                self.no_journal_since = Some(since);
                if now.since(since) >= JOURNAL_WITHIN {
                    no_journal.push(why_no_journal(&name));
                }
            }
            Contact::NoMajority(voters) if self.turned_away_at.is_none() => {
                no_majority.push(format!(
                    "it reaches no leader, because no majority of the voters responds; check the \
                     network, and start {voters}; only if they are lost for good, see: bellwether \
                     help cluster recover"
                ));
            }
            Contact::Complete | Contact::Missing | Contact::NoMajority(_) => {}
        }
        self.host.set_problems(ProblemKind::NoJournal, no_journal);
        self.host.set_problems(ProblemKind::NoMajority, no_majority);
    }

    /// Notes that the cluster of the server at `by` runs the same jobs.
    pub(crate) fn superseded(&mut self, by: SocketAddr, effects: &mut Effects) {
        let what = format!(
            "its cluster was recovered without it at {by}, so it starts no runs; stop the agent, \
             run bellwether reset --rejoin DIR, and join that cluster"
        );
        effects.log(Level::Error, "this node is superseded", vec![("what", what.clone())]);
        self.host.set_problems(ProblemKind::Superseded, vec![what]);
    }

    /// Says in the log that runs start late, and when that is over. The oldest waiting run is
    /// `behind` its time.
    pub(crate) fn log_lateness(&mut self, behind: Duration, now: Mono, effects: &mut Effects) {
        if behind > OVERDUE && self.logged_late.is_none_or(|at| now.since(at) >= LATE_AGAIN) {
            self.logged_late = Some(now);
            let message = "runs start late, because more is due than can be started";
            effects.log(Level::Warn, message, vec![("behind", format!("{}s", behind.as_secs()))]);
        } else if behind < ON_TIME && self.logged_late.take().is_some() {
            effects.log(Level::Info, "runs start on time again", Vec::new());
        }
    }

    /// Whether the leader of `epoch` must be told now what is wrong with this node.
    pub(crate) fn take_report(
        &mut self,
        epoch: Epoch,
        cause: Option<Impairment>,
        now: Mono,
    ) -> bool {
        let is_known = self.reported.map(|(to, told, _)| (to, told)) == cause.map(|it| (epoch, it));
        if is_known && self.next_report().is_none_or(|at| now < at) {
            return false;
        }
        self.reported = cause.map(|cause| (epoch, cause, now));
        true
    }

    /// When the last report must be repeated.
    pub(crate) fn next_report(&self) -> Option<Mono> {
        self.reported.map(|(.., at)| at + REPORT_EVERY)
    }

    /// Notes the last applied record while others wait for their commit, or that none waits.
    pub(crate) fn note_commit(&mut self, waits_after: Option<Index>, now: Mono) {
        if self.stalled.map(|(index, _)| index) != waits_after {
            self.stalled = waits_after.map(|index| (index, now));
        }
    }

    /// Whether records have waited for too long, and none was committed.
    pub(crate) fn is_stalled(&self, now: Mono) -> bool {
        self.stalled.is_some_and(|(_, since)| now.since(since) > OVERDUE)
    }

    /// Handles a report of the disk about its free space.
    pub(crate) fn set_space(&mut self, space: DiskSpace, effects: &mut Effects) {
        if self.space() == space {
            return;
        }
        self.host.disk = match space {
            DiskSpace::Enough => None,
            DiskSpace::Low => Some(Impairment::DiskLow),
            DiskSpace::Full => Some(Impairment::DiskFull),
        };
        let (level, message, what) = match space {
            DiskSpace::Enough => {
                (Level::Info, "the disk has room again", "jobs and changes resume")
            }
            DiskSpace::Low => (
                Level::Warn,
                "the disk is nearly full",
                "jobs still run, and can be started and stopped; other changes are rejected",
            ),
            DiskSpace::Full => (
                Level::Error,
                "the disk is full",
                "its reserve is used up: no job starts, and only changes that stop jobs are made",
            ),
        };
        effects.log(level, message, vec![("what", what.to_owned())]);
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use bellwether_api::host::ProblemKind;
    use bellwether_base::exec::order::{
        LauncherCommand, LauncherEvent, ListedRun, StartFailure, StartStage,
    };
    use bellwether_base::ident::{ClusterId, Epoch, Index, Instance, JobId, NodeId, RunId};
    use bellwether_consensus::cluster::{Append, EntryId, Envelope, Message};
    use bellwether_cron::civil::format_utc;
    use bellwether_http::Method;
    use bellwether_job::Spec;
    use bellwether_scheduler::store::{
        Claim, Condition, Ending, FinalState, Finished, FireTrigger, Impairment, Inputs, Reason,
        Record, Servers,
    };

    use crate::OUTCOME_WAIT;
    use crate::testing::{
        answered, ask, at, every_second, get, keyed, node_after, node_id, records_of, sync,
    };
    use crate::{DiskSpace, Durable, Effect, Input, Node, PeerMessage, RELEASE};

    const DISABLED: &str = r#"{"name":"b","schedule":"@daily","command":"true","disabled":true}"#;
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
        let now = node.now;
        node.handle(Input::Space(space), now);
    }

    fn fires(node: &Node) -> usize {
        node.state().job_named("a").unwrap().executions().count()
    }

    #[test]
    fn an_unreadable_definition_is_a_standing_problem_and_no_missing_time_zone() {
        let mut records = records_of(&every_second());
        let Some(Record::JobPut(put)) = records.last_mut() else { panic!("the job comes last") };
        put.spec = b"{".to_vec();
        let mut node = node_after(records, 0);
        sync(&mut node);
        node.handle(Input::Tick, at(2));
        let (status, body) = get(&mut node, "/ready");
        assert_eq!((status, body.matches("definition_unreadable").count()), (503, 2), "{body}");
        assert!(!body.contains("zone_missing"), "{body}");
        node.handle(Input::Tick, at(3));
        sync(&mut node);
        let problems = Vec::from_iter(node.state().standing_problems().map(|(_, it)| &it.finding));
        assert_matches!(problems[..], [it] if it.job == "a");
        assert!(problems[0].message.contains("cannot read its stored definition"), "{problems:?}");
    }

    /// The job of a file may be disabled, which only the state says.
    #[test]
    fn a_server_that_is_ready_warns_only_of_the_standing_problems_that_the_leader_confirms() {
        let mut node = leader(&every_second());
        node.handle(Input::Problems(ProblemKind::Standing, vec!["a would fail".into()]), at(0));
        assert!(!get(&mut node, "/ready").1.contains("standing_problem"));
        space(&mut node, DiskSpace::Full);
        assert!(get(&mut node, "/ready").1.contains("standing_problem"));
    }

    #[test]
    fn changes_are_refused_while_there_is_little_space_but_jobs_still_run() {
        let mut node = leader(&every_second());
        for room in [DiskSpace::Low, DiskSpace::Full] {
            space(&mut node, room);
            for (method, path, body) in [
                (Method::Patch, "/v1/jobs/a", NOTE),
                (Method::Post, "/v1/jobs", DISABLED),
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
    fn work_can_be_started_while_scheduled_runs_start() {
        let run = (Method::Post, "/v1/jobs/a/run", "");
        let pause = (Method::Post, "/v1/pause", "");
        let drain = (Method::Post, "/v1/members/n/drain", "");
        let disable = (Method::Patch, "/v1/jobs/a", r#"{"disabled": true}"#);
        for (before, (method, path, body)) in [
            (None, run),
            (Some(pause), (Method::Post, "/v1/unpause", "")),
            (Some(drain), (Method::Post, "/v1/members/n/undrain", "")),
            (Some(disable), (Method::Patch, "/v1/jobs/a", r#"{"disabled": false}"#)),
        ] {
            let mut node = leader(&every_second());
            if let Some((method, path, body)) = before {
                ask(&mut node, method, path, body);
                assert_eq!(sync(&mut node).len(), 1);
            }
            space(&mut node, DiskSpace::Full);
            ask(&mut node, method.clone(), path, body);
            assert_eq!(answered(&mut node), ["503 disk_full"], "{path}");
            space(&mut node, DiskSpace::Low);
            ask(&mut node, method, path, body);
            let statuses: Vec<u16> = sync(&mut node).iter().map(|it| it.status).collect();
            assert_matches!(statuses[..], [200 | 201], "{path}");
        }
    }

    #[test]
    fn the_node_says_how_long_it_can_go_on() {
        for (room, runs_left, wanted) in [
            (DiskSpace::Low, 4_300, "nearly full disk, so jobs cannot be changed; its reserve"),
            (DiskSpace::Low, 4_300, "lasts for about 4300 more runs"),
            (DiskSpace::Low, 0, "it has no reserve to rely on, so runs may stop on a full disk"),
            (DiskSpace::Full, 1, "it starts no runs"),
        ] {
            let mut node = leader(&every_second());
            node.handle(Input::RunsLeft(runs_left), at(0));
            space(&mut node, room);
            let ready = get(&mut node, "/ready").1;
            assert!(ready.contains(wanted) && !ready.contains("voter"), "{ready}");
            let shown = format!(r#""runs_left":{runs_left}"#);
            let members = get(&mut node, "/v1/members").1;
            assert_eq!(members.contains(&shown), room == DiskSpace::Low, "{members}");
        }
    }

    #[test]
    fn what_is_missed_after_a_restart_on_a_full_disk_names_the_disk() {
        for (cause, wanted) in
            [(Impairment::DiskFull, "disk_full"), (Impairment::DiskLow, "no_leader")]
        {
            let mut records = records_of(&every_second());
            for record in &mut records {
                if let Record::Node(member) = record {
                    member.schema = bellwether_scheduler::store::SCHEMA;
                }
            }
            let condition = Some(Condition { cause, since: at(0).wall });
            records.push(Record::Condition { node: node_id(), condition });
            let mut node = node_after(records, 600);
            if cause == Impairment::DiskFull {
                space(&mut node, DiskSpace::Full);
            }
            sync(&mut node);
            node.handle(Input::Tick, at(601));
            space(&mut node, DiskSpace::Enough);
            sync(&mut node);
            let newest = node.state().interruptions().last().expect("there is one");
            let until = if cause == Impairment::DiskFull { 601 } else { 600 };
            assert_eq!((newest.from, newest.until), (at(0).wall, at(until).wall));
            let path = format!("/v1/jobs/a/why?at={}", format_utc(at(100).wall));
            let why = get(&mut node, &path).1;
            assert!(why.contains(&format!(r#""{wanted}""#)), "{why}");
        }
    }

    #[test]
    fn the_last_space_is_kept_for_changes_that_stop_work() {
        check_stopping(DiskSpace::Low);
        check_stopping(DiskSpace::Full);
    }

    fn check_stopping(room: DiskSpace) {
        for (method, path, body) in [
            (Method::Post, "/v1/jobs/a/executions/RUN/kill", ""),
            (Method::Patch, "/v1/jobs/a", r#"{"disabled": true}"#),
            (Method::Post, "/v1/jobs/a/silence", r#"{"for": "1h"}"#),
            (Method::Delete, "/v1/jobs/a?kill", ""),
            (Method::Post, "/v1/pause", ""),
            (Method::Post, "/v1/members/n/drain", ""),
        ] {
            let mut node = leader(&every_second());
            node.handle(Input::Tick, at(1));
            sync(&mut node);
            space(&mut node, room);
            let (run, _) = node.state().open_runs().next().unwrap();
            let id = bellwether_scheduler::run::launch::execution_id(node.state(), run);
            ask(&mut node, method, &path.replace("RUN", &id), body);
            let statuses: Vec<u16> = sync(&mut node).iter().map(|it| it.status).collect();
            assert_matches!(statuses[..], [200 | 201], "{path}, {room:?}");
        }
    }

    #[test]
    fn a_job_that_is_disabled_on_a_full_disk_has_missed_what_was_due() {
        let mut node = leader(&every_second());
        space(&mut node, DiskSpace::Full);
        node.handle(Input::Tick, at(5));
        let why = get(&mut node, "/v1/jobs/a/why").1;
        assert!(why.contains("no run starts: n has a full disk"), "{why}");
        ask(&mut node, Method::Patch, "/v1/jobs/a", r#"{"disabled": true}"#);
        assert_eq!(sync(&mut node).len(), 1);
        space(&mut node, DiskSpace::Enough);
        assert_eq!(spawns(&mut node), 0);
        assert_eq!(node.state().job_named("a").unwrap().counts().missed_count, 5);
    }

    #[test]
    fn decisions_wait_on_a_full_disk_until_there_is_space() {
        let mut node = leader(&every_second());
        space(&mut node, DiskSpace::Full);
        sync(&mut node);
        for second in 1..=5 {
            node.handle(Input::Tick, at(second));
            assert_eq!((node.poll_alarm(), node.replica.unapplied().len()), (None, 0), "{second}");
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
        assert!(node.replica.unapplied().is_empty());
        ask(&mut node, Method::Patch, "/v1/jobs/a", NOTE);
        assert_eq!(sync(&mut node).len(), 1);
    }

    /// Makes all batches durable. Returns how many processes the node has requested.
    fn spawns(node: &mut Node) -> usize {
        let mut spawns = 0;
        loop {
            let is_spawn = |e: &Effect| matches!(e, Effect::Launcher(LauncherCommand::Spawn(_)));
            spawns += node.effects.queue().iter().filter(|effect| is_spawn(effect)).count();
            node.effects.queue().retain(|effect| !is_spawn(effect));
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
        let now = node.now;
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
            node.local.settings.waiting_per_node = 3;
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
            while node.poll_alarm().is_some_and(|due| due <= node.now.wall) || !started.is_empty() {
                let now = node.now;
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
        let claim = Claim {
            job,
            version,
            due,
            clock_era,
            trigger,
            targets,
            parent: None,
            inputs: Inputs::default(),
        };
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
        let appended = node.replica.unapplied().len();
        space(&mut node, DiskSpace::Full);
        space(&mut node, DiskSpace::Enough);
        assert_eq!(node.replica.unapplied().len(), appended);
    }

    #[test]
    fn a_refusal_is_the_reason_until_the_node_is_accepted_or_no_longer_refused() {
        let mut follower = follower_with_a_retry();
        follower.handle(Input::Tick, at(20));
        follower.handle(Input::Tick, at(21));
        follower.handle(Input::TurnedAway("it is a copy".into()), at(21));
        for (second, wanted, other) in
            [(50, "it is a copy", "no_leader"), (51, "no_leader", "copy")]
        {
            follower.handle(Input::Tick, at(second));
            let ready = get(&mut follower, "/ready").1;
            assert!(ready.contains(wanted) && !ready.contains(other), "{second}: {ready}");
        }
        let mut leader = leader(&every_second());
        leader.handle(Input::TurnedAway("it is a copy".into()), at(0));
        assert_eq!(get(&mut leader, "/ready").0, 200);
    }

    #[test]
    fn a_long_journal_is_replayed_in_steps_and_the_node_is_not_ready_meanwhile() {
        let mut records = records_of(&every_second());
        let put = records.last().expect("the job").clone();
        records.extend(std::iter::repeat_n(put, 20));
        let mut node = node_after(records, 0);
        node.local.settings.replayed_at_once = 10;
        node.handle(Input::Tick, at(0));
        sync(&mut node);
        for steps in 1..=2 {
            assert_eq!(node.state().applied().0, steps * 10);
            assert!(get(&mut node, "/ready").1.contains("starting"));
            assert_eq!(get(&mut node, "/v1/jobs/a"), (503, "starting".into()));
            assert_eq!(node.poll_timeout(), Some(at(0).mono), "it goes on at once");
            node.handle(Input::Tick, at(0));
        }
        assert!(node.leads());
        assert!(!get(&mut node, "/ready").1.contains("starting"));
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
