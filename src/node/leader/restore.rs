//! Restores: reads and stages the jobs of a restore over many turns, and then activates all of them
//! at once.
//!
//! The node requests the next piece of the body when it has read the previous one, so a client has
//! to wait if it sends faster than jobs are staged. Meanwhile the node does its other work. Before
//! the restore takes effect, the node decides all due times up to the present, as before any change
//! of a job. From then until the restore is in force, other changes wait.

use std::rc::Rc;

use bellwether_api::{self as api, ReadStep, Restore};
use bellwether_base::ident::{Index, JobId, NodeId, RequestId};
use bellwether_base::time::Mono;
use bellwether_core::store::{Record, RestoreCommit, Restored, StateChange};
use bellwether_http::{BodyPiece, Response};

use super::changes::has_undecided_due_times;
use super::{Context, Leader, NO_LONGER_LEADS};
use crate::PIECE_WAIT;
use crate::effect::{DiskSpace, Level};
use crate::unavailable::{clock_untrusted, disk_full, no_leader, overloaded_by, stopping};
use crate::view::View;

/// Bytes of jobs that are staged in one turn, not counting the last job. This takes one or two
/// milliseconds. Each turn waits for the disk, so shorter ones cost more.
const TURN_BYTES: usize = 32 * 1024;
/// Most records that may wait to be applied while the node reads more of the body.
const AHEAD_MAX: usize = 1_024;
/// Most bytes of jobs in these records.
const AHEAD_MAX_BYTES: usize = 1024 * 1024;

/// The restore that is under way. Its number is that of the request.
#[derive(Debug)]
pub(super) struct Restoring {
    request: RequestId,
    restore: Box<Restore>,
    phase: RestorePhase,
    /// The number of pieces of the body that have arrived.
    pieces: u64,
    /// What was done so far, while jobs still have to be deleted.
    restored: Vec<(Rc<str>, JobId, Restored)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum RestorePhase {
    /// The node reads and stages jobs.
    Reading,
    /// The node waits until this time for the next piece of the body.
    Waiting(Mono),
    /// The node decides all due times of the jobs up to the present.
    Settling,
    /// The restore is in force once this record is applied.
    Committing(Index),
}

impl Restoring {
    /// Whether the record that puts the restore in force is on its way to the disk.
    fn is_committing(&self) -> bool {
        matches!(self.phase, RestorePhase::Committing(_))
    }

    /// Deletes the jobs that the restore prunes. An empty restore ends the list, and has the
    /// idempotency key: after a crash before it, the client's next attempt does the rest.
    fn prune(&mut self, cx: &mut Context<'_>) {
        let actor = &self.restore.actor.clone();
        for (name, job) in self.restore.take_pruned() {
            cx.append(Record::JobDelete { job, kill: false }, actor);
            self.restored.push((name, job, Restored::Removed));
        }
        let last = RestoreCommit { restore: self.request.0, jobs: Some(0), replace: false };
        let last = api::keyed(Record::RestoreCommit(last), self.restore.key.clone());
        self.phase = RestorePhase::Committing(cx.append(last, actor));
    }

    /// Logs how many jobs have changed, and how.
    fn log(&self, cx: &mut Context<'_>, restored: &[(Rc<str>, JobId, Restored)]) {
        let count = |kind| restored.iter().filter(|(.., result)| *result == kind).count();
        let counts = [
            ("jobs", restored.len()),
            ("created", count(Restored::Created)),
            ("replaced", count(Restored::Replaced)),
            ("removed", count(Restored::Removed)),
        ];
        let message = if self.restore.is_backup { "restored" } else { "job definitions applied" };
        cx.effects.log(
            Level::Info,
            message,
            counts.map(|(key, count)| (key, count.to_string())).into(),
        );
    }

    /// Responds with what was done, or with what a dry run would do.
    fn respond(mut self, cx: &mut Context<'_>, restored: Vec<(Rc<str>, JobId, Restored)>) {
        let (head, stream) = self.restore.answer(restored);
        cx.responder().reply_stream(self.request, head, stream);
    }

    /// Ends the restore without any change of the jobs.
    fn give_up(self, cx: &mut Context<'_>, response: Response) {
        let Self { request, restore, .. } = self;
        if restore.jobs() > 0 {
            let commit = RestoreCommit { restore: request.0, jobs: None, replace: false };
            cx.append(Record::RestoreCommit(commit), &restore.actor);
        }
        cx.reply(request, response);
    }
}

impl Leader {
    /// Begins a restore, unless another one is under way. `body` is empty if the body arrives in
    /// pieces, and otherwise complete.
    pub(crate) fn begin_restore(
        &mut self,
        cx: &mut Context<'_>,
        request: RequestId,
        mut restore: Box<Restore>,
        body: Vec<u8>,
    ) {
        let refused = if self.restoring.is_some() {
            overloaded_by("another restore is under way; try again later")
        } else if !cx.clock.is_trusted() {
            clock_untrusted()
        } else {
            if !body.is_empty() {
                restore.feed(&BodyPiece { bytes: body, is_last: true });
            }
            let phase = RestorePhase::Reading;
            let restored = Vec::new();
            self.restoring = Some(Restoring { request, restore, phase, pieces: 0, restored });
            return;
        };
        cx.reply(request, refused);
    }

    /// Whether the restore that is under way is this request.
    pub(crate) fn restores(&self, request: RequestId) -> bool {
        self.restoring.as_ref().is_some_and(|restoring| restoring.request == request)
    }

    /// Handles the piece with the number `at` of a body that another node passes on. `sender` is
    /// that node, and its number for the restore.
    pub(crate) fn receive_forwarded_piece(
        &mut self,
        cx: &mut Context<'_>,
        sender: (NodeId, u64),
        at: u64,
        piece: Option<BodyPiece>,
    ) {
        let restoring = self.restoring.as_ref().filter(|restoring| restoring.pieces == at);
        let request = restoring.map(|restoring| restoring.request);
        if let Some(request) = request.filter(|&id| cx.requests.forwarder(id) == Some(sender)) {
            self.receive_restore_piece(cx, request, piece);
        }
    }

    /// Handles the next piece of the body, or `None` if the client has disconnected.
    pub(crate) fn receive_restore_piece(
        &mut self,
        cx: &mut Context<'_>,
        request: RequestId,
        piece: Option<BodyPiece>,
    ) {
        let waits = |restoring: &mut Restoring| {
            restoring.request == request && matches!(restoring.phase, RestorePhase::Waiting(_))
        };
        let Some(mut restoring) = self.restoring.take_if(waits) else { return };
        let Some(piece) = piece else {
            let jobs = restoring.restore.jobs().to_string();
            cx.effects.log(Level::Info, "a restore was interrupted", vec![("jobs", jobs)]);
            let message = "the restore was interrupted, and nothing was changed";
            return restoring.give_up(cx, Response::error(400, "incomplete", message));
        };
        restoring.restore.feed(&piece);
        restoring.pieces += 1;
        restoring.phase = RestorePhase::Reading;
        self.restoring = Some(restoring);
    }

    /// Whether other changes must wait for a restore.
    pub(super) fn is_restoring(&self) -> bool {
        let phase = self.restoring.as_ref().map(|restoring| restoring.phase);
        matches!(phase, Some(RestorePhase::Settling | RestorePhase::Committing(_)))
    }

    /// Whether the node can read more of a restore at once.
    pub(super) fn can_read_restore(&self, view: View<'_>) -> bool {
        self.restoring.as_ref().is_some_and(|restoring| restoring.phase == RestorePhase::Reading)
            && view.replica.unapplied().len() < AHEAD_MAX
            && view.replica.unapplied().staged_bytes() < AHEAD_MAX_BYTES
    }

    /// Whether a restore is checked before it takes effect, over several turns.
    pub(super) fn is_settling_restore(&self) -> bool {
        self.restoring.as_ref().is_some_and(|restoring| restoring.restore.is_settling())
    }

    /// When the node stops waiting for the next piece of the body.
    pub(super) fn restore_timeout(&self) -> Option<Mono> {
        match self.restoring.as_ref()?.phase {
            RestorePhase::Waiting(until) => Some(until),
            RestorePhase::Reading | RestorePhase::Settling | RestorePhase::Committing(_) => None,
        }
    }

    /// Continues the restore that is under way. It reads more only if `may_read` says that a turn
    /// of the event loop has begun, as one turn may bring many inputs. Returns whether it has ended
    /// without a commit, so that other changes need not wait any more.
    pub(crate) fn continue_restore(&mut self, cx: &mut Context<'_>, may_read: bool) -> bool {
        let may_read =
            may_read && !cx.lifecycle.is_handing_over() && self.can_read_restore(cx.view());
        let Some(mut restoring) = self.restoring.take() else { return false };
        match self.restore_step(cx, &mut restoring, may_read) {
            Ok(false) => {
                self.restoring = Some(restoring);
                return false;
            }
            Ok(true) => restoring.respond(cx, Vec::new()),
            Err(response) => restoring.give_up(cx, response),
        }
        true
    }

    /// Responds to the restore, because this node no longer leads.
    pub(super) fn end_restore(&mut self, cx: &mut Context<'_>) {
        let Some(restoring) = self.restoring.take() else { return };
        let response = if restoring.is_committing() {
            api::outcome_unknown()
        } else {
            no_leader(NO_LONGER_LEADS)
        };
        cx.reply(restoring.request, response);
    }

    /// Responds to the restore if the record at `index`, which has just been applied, put it in
    /// force.
    pub(super) fn restore_applied(
        &mut self,
        cx: &mut Context<'_>,
        index: Index,
        change: StateChange,
    ) {
        let is_it = |restoring: &mut Restoring| restoring.phase == RestorePhase::Committing(index);
        let Some(mut restoring) = self.restoring.take_if(is_it) else { return };
        let request = restoring.request;
        match change {
            StateChange::Restored(restored) => {
                restoring.restored.extend(restored);
                if restoring.restore.prunes() {
                    restoring.prune(cx);
                    self.restoring = Some(restoring);
                    return;
                }
                let restored = std::mem::take(&mut restoring.restored);
                restoring.log(cx, &restored);
                restoring.respond(cx, restored);
            }
            StateChange::Unlinked(error) => cx.reply(request, api::unlinked(&error).into()),
            _ => cx.reply(request, api::overtaken()),
        }
    }

    /// Returns whether the restore is a dry run that has ended.
    fn restore_step(
        &self,
        cx: &mut Context<'_>,
        restoring: &mut Restoring,
        may_read: bool,
    ) -> Result<bool, Response> {
        if restoring.is_committing() {
            restoring.restore.free_names();
            return Ok(false);
        }
        if cx.requests.is_revoked(restoring.request) {
            return Err(api::revoked());
        }
        if cx.lifecycle.is_leaving() {
            return Err(stopping());
        }
        if cx.health.space() != DiskSpace::Enough {
            return Err(disk_full());
        }
        if matches!(restoring.phase, RestorePhase::Waiting(until) if until <= cx.now.mono) {
            let message =
                "the rest of the restore did not arrive, and nothing was changed; try again";
            return Err(api::unavailable(api::ErrorCode::Unreachable, message));
        }
        if may_read {
            self.stage_jobs(cx, restoring)?;
        }
        if restoring.phase == RestorePhase::Settling {
            if !cx.clock.is_trusted() {
                return Err(clock_untrusted());
            }
            if !has_undecided_due_times(cx.view())
                && !cx.replica.unapplied().affects_any_job(cx.replica.state())
            {
                let Restoring { request, restore, phase, .. } = restoring;
                let is_settled = restore.settle(&self.api_view(cx))?;
                if !is_settled || restore.is_dry() {
                    return Ok(is_settled);
                }
                let commit = restore.commit(&self.api_view(cx), request.0)?;
                let key = if restore.prunes() { None } else { restore.key.clone() };
                let record = api::keyed(Record::RestoreCommit(commit), key);
                *phase = RestorePhase::Committing(cx.append(record, &restore.actor));
            }
        }
        Ok(false)
    }

    fn stage_jobs(&self, cx: &mut Context<'_>, restoring: &mut Restoring) -> Result<(), Response> {
        let Restoring { request, restore, phase, pieces, .. } = restoring;
        let mut staged = 0;
        while staged < TURN_BYTES {
            match restore.next(&self.api_view(cx), request.0)? {
                ReadStep::Item(part) => {
                    staged += part.staged_bytes();
                    if restore.needs(&self.api_view(cx), &part)? {
                        cx.append(Record::RestorePart(part), &restore.actor);
                    }
                }
                ReadStep::NeedsMore => {
                    *phase = RestorePhase::Waiting(cx.now.mono + PIECE_WAIT);
                    cx.responder().read_body(*request, *pieces);
                    break;
                }
                ReadStep::Done => {
                    *phase = RestorePhase::Settling;
                    break;
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use bellwether_api::Caller;
    use bellwether_core::job::{Catchup, Spec};
    use bellwether_http::{Method, Request};

    use super::*;
    use crate::testing::{ask, at, every_second, get, node_after, records_of, sync, sync_one};
    use crate::{Effect, Input, Node};

    fn leading(spec: &Spec, owed: i64) -> Node {
        let mut node = node_after(records_of(spec), owed);
        let mut answers = Vec::new();
        while !node.leads() {
            assert!(sync_one(&mut node, &mut answers), "it leads at last");
        }
        node
    }

    fn job(name: &str) -> String {
        format!(r#"{{"name":"{name}","schedule":"@manually","command":"true","note":"new"}}"#)
    }

    /// Sends a restore to the node, and lets it begin to read.
    fn restore(node: &mut Node, body: &str) {
        ask(node, Method::Post, "/v1/restore", body);
        let now = node.now;
        node.handle(Input::Tick, now);
    }

    fn statuses(answers: &[Response]) -> Vec<u16> {
        answers.iter().map(|answer| answer.status).collect()
    }

    fn is_restoring(node: &Node) -> bool {
        node.leader.as_ref().is_some_and(|leader| leader.restoring.is_some())
    }

    fn can_read(node: &Node) -> bool {
        node.leader.as_ref().is_some_and(|leader| leader.can_read_restore(node.view()))
    }

    /// Runs turns, and makes batches durable, until the restore has ended.
    fn finish(node: &mut Node) -> Vec<Response> {
        let mut answers = sync(node);
        while is_restoring(node) {
            let now = node.now;
            node.handle(Input::Tick, now);
            answers.extend(sync(node));
        }
        answers
    }

    #[test]
    fn due_times_of_a_job_are_decided_before_it_is_restored() {
        let all = Spec { catchup: Catchup::All, catchup_max: 10_000, ..every_second() };
        for owed in [350, 100, 1] {
            let mut node = leading(&all, owed);
            restore(&mut node, &format!("[{}]", job("a")));
            assert_eq!(statuses(&finish(&mut node)), [200], "{owed} s");
            let job = node.state().job_named("a").unwrap();
            assert_eq!(job.executions().count() as i64, owed, "{owed} s");
            assert_eq!(job.decided_until, at(owed).wall.second(), "{owed} s");
        }
    }

    #[test]
    fn a_set_is_pruned_as_its_dry_run_has_announced() {
        let mut node = leading(&every_second(), 0);
        sync(&mut node);
        for (query, jobs, left) in [
            ("set=s", &["b", "c", "d"][..], "a b c d"),
            ("set=s&prune&dry-run", &["b", "c"], "a b c d"),
            ("set=s&prune", &["b", "c"], "a b c"),
            ("set=s&prune", &["b", "c"], "a b c"),
        ] {
            let body: Vec<String> = jobs.iter().map(|name| job(name)).collect();
            let path = format!("/v1/restore?{query}");
            ask(&mut node, Method::Post, &path, &format!("[{}]", body.join(",")));
            ask(&mut node, Method::Patch, "/v1/jobs/a", r#"{"owner":"x"}"#);
            assert_eq!(statuses(&finish(&mut node)), [201, 200], "{query}");
            let names: Vec<&str> = node.state().jobs_by_name().map(|job| &*job.name).collect();
            assert_eq!(names.join(" "), left, "{query}");
        }
    }

    #[test]
    fn a_dry_run_is_answered_after_its_last_check() {
        let mut node = leading(&every_second(), 0);
        sync(&mut node);
        let mut jobs: Vec<String> = (0..5_000).map(|number| job(&format!("j{number}"))).collect();
        jobs.push(job("z").replace("\"note\":\"new\"", "\"parent_job\":\"y\""));
        jobs.push(job("y").replace("\"note\":\"new\"", "\"ephemeral\":true"));
        ask(&mut node, Method::Post, "/v1/restore?dry-run", &format!("[{}]", jobs.join(",")));
        assert_eq!(statuses(&finish(&mut node)), [400]);
    }

    /// The record that ended the pause was not durable yet, so no due time seemed to be undecided.
    #[test]
    fn a_restore_waits_until_the_end_of_a_pause_is_known() {
        let mut node = leading(&every_second(), 0);
        sync(&mut node);
        ask(&mut node, Method::Post, "/v1/pause", "");
        sync(&mut node);
        ask(&mut node, Method::Post, "/v1/unpause", "");
        node.handle(Input::Tick, at(5));
        restore(&mut node, &format!("[{}]", job("a")));
        assert_eq!(statuses(&finish(&mut node)), [200, 200]);
        assert_eq!(node.state().job_named("a").unwrap().executions().count(), 5);
    }

    /// A leader decides no due times during a handover. The restore did not wait for these
    /// decisions, and the runs were lost.
    #[test]
    fn a_restore_waits_during_a_handover() {
        let all = Spec { catchup: Catchup::All, catchup_max: 10_000, ..every_second() };
        let mut node = leading(&all, 0);
        sync(&mut node);
        // The claim of this run is not durable yet.
        node.handle(Input::Tick, at(1));
        restore(&mut node, &format!("[{}]", job("a")));
        let (leader, mut cx) = node.leading().expect("it leads");
        leader.hand_over(&mut cx, NodeId::new(8), None);
        for second in 2..=9 {
            node.handle(Input::Tick, at(second));
            sync(&mut node);
        }
        assert!(finish(&mut node).is_empty() && node.lifecycle.handover().is_none());
        let job = node.state().job_named("a").unwrap();
        assert!(job.spec.windows(3).any(|text| text == b"new"), "it is restored");
        let decided = job.decided_until.0 - at(0).wall.second().0;
        assert!(decided > 1 && job.executions().count() as i64 == decided, "{decided}");
    }

    #[test]
    fn during_a_restore_changes_wait_and_another_restore_is_refused() {
        let mut node = leading(&every_second(), 0);
        sync(&mut node);
        restore(&mut node, &format!("[{},{}]", job("a"), job("b")));
        ask(&mut node, Method::Patch, "/v1/jobs/a", r#"{"owner":"x"}"#);
        ask(&mut node, Method::Delete, "/v1/jobs/b", "");
        ask(&mut node, Method::Post, "/v1/jobs", &job("c"));
        assert_eq!(get(&mut node, "/v1/jobs/b").0, 404, "it is not in force");
        restore(&mut node, "[]");
        // A job that is not in force cannot be deleted.
        assert_eq!(statuses(&finish(&mut node)), [404, 503, 200, 201, 201]);
        let state = node.state();
        let a = state.job_named("a").unwrap();
        let spec = Spec::from_bytes(&a.spec).unwrap();
        assert_eq!((spec.note.as_str(), spec.owner.as_str()), ("new", "x"));
        assert!(state.job_named("b").is_some() && state.job_named("c").is_some());
    }

    /// A client that asked between two turns saw only a part of the jobs.
    #[test]
    fn no_client_sees_a_restore_that_is_half_in_force() {
        let mut node = leading(&every_second(), 0);
        sync(&mut node);
        let jobs: Vec<String> = (0..9).map(|number| job(&format!("job{number}"))).collect();
        restore(&mut node, &format!("[{}]", jobs.join(",")));
        let mut answers = Vec::new();
        let mut asked = 0;
        let mut second = 0;
        while is_restoring(&node) {
            node.handle(Input::Tick, at(second));
            if node.state().is_half_restored() {
                // However long it takes.
                second += 60;
                assert_eq!(get(&mut node, "/health").0, 200, "all else goes on");
                ask(&mut node, Method::Get, "/v1/jobs/job0", "");
                ask(&mut node, Method::Get, "/v1/jobs/job8", "");
                asked += 2;
            }
            answers.extend(sync(&mut node));
        }
        assert!(asked > 4, "{asked}");
        assert_eq!(statuses(&answers), vec![200; asked + 1]);
    }

    /// The scheduler reads restored jobs after they are in force. A job that was changed before
    /// that lost the due times until then.
    #[test]
    fn a_restored_job_that_is_changed_at_once_loses_no_due_time() {
        let mut node = leading(&every_second(), 0);
        sync(&mut node);
        let due = job("z").replace("@manually", "* * * * * *");
        restore(&mut node, &format!("[{},{},{due}]", job("b"), job("c")));
        sync(&mut node);
        while is_restoring(&node) {
            let now = node.now;
            node.handle(Input::Tick, now);
            sync(&mut node);
        }
        assert!(node.schedule.scheduler().is_behind());
        node.now = at(3);
        ask(&mut node, Method::Patch, "/v1/jobs/z", r#"{"schedule":"@manually"}"#);
        assert_eq!(statuses(&sync(&mut node)), [201]);
        assert_eq!(node.state().job_named("z").unwrap().executions().count(), 3);
    }

    /// The answer said that the outcome is unknown, although nothing could have been changed.
    #[test]
    fn the_outcome_is_unknown_after_a_change_of_leader_only_if_the_restore_may_still_take_effect() {
        for (is_committing, status) in [(false, 503), (true, 504)] {
            let mut node = leading(&every_second(), 0);
            sync(&mut node);
            ask(&mut node, Method::Post, "/v1/restore", &format!("[{}]", job("b")));
            if is_committing {
                let now = node.now;
                node.handle(Input::Tick, now);
            }
            let leader = node.leader.as_ref().expect("it leads");
            assert_eq!(leader.restoring.as_ref().unwrap().is_committing(), is_committing);
            let mut answers = Vec::new();
            node.step_down();
            while let Some(effect) = node.poll_effect() {
                if let Effect::Reply(_, response) = effect {
                    answers.push(response);
                }
            }
            assert_eq!(statuses(&answers), [status]);
        }
    }

    /// A name that was too long for a record ended the process.
    #[test]
    fn the_name_of_the_client_may_be_long() {
        let mut node = leading(&every_second(), 0);
        sync(&mut node);
        let mut restore = request();
        restore.body = format!("[{}]", job("b")).into();
        let peer = Caller { who: "é".repeat(1_000).into(), ..admin() };
        let now = node.now;
        node.handle(Input::Request { id: UPLOAD, peer, request: Box::new(restore) }, now);
        assert_eq!(statuses(&finish(&mut node)), [200]);
    }

    #[test]
    fn a_long_restore_is_read_in_many_turns_between_other_changes() {
        let mut node = leading(&every_second(), 0);
        sync(&mut node);
        let jobs: Vec<String> = (0..5_000).map(|number| job(&format!("job{number}"))).collect();
        restore(&mut node, &format!("[{}]", jobs.join(",")));
        let a_turn = 2 + TURN_BYTES / job("job0").len();
        assert!(node.replica.unapplied().len() <= a_turn, "{}", node.replica.unapplied().len());
        ask(&mut node, Method::Post, "/v1/jobs", &job("other"));
        let mut turns = 0;
        while can_read(&node) {
            let now = node.now;
            let before = node.replica.unapplied().len();
            node.handle(Input::Tick, now);
            assert!(node.replica.unapplied().len() - before <= a_turn);
            turns += 1;
        }
        assert!(
            node.replica.unapplied().len() < AHEAD_MAX + a_turn,
            "{} on the way",
            node.replica.unapplied().len()
        );
        assert!(turns > 2, "{turns}");
        assert_eq!(statuses(&finish(&mut node)), [201, 200]);
        assert_eq!(node.state().jobs_by_name().len(), 5_002);
    }

    #[test]
    fn a_restore_that_is_refused_leaves_nothing_behind() {
        let jobs: Vec<String> = (0..500).map(|number| job(&format!("job{number}"))).collect();
        let bad = format!("[{},{{}}]", jobs.join(","));
        for (what, status) in [("bad", 400), ("stop", 503)] {
            let mut node = leading(&every_second(), 0);
            sync(&mut node);
            let before = node.state().jobs_by_name().len();
            restore(&mut node, &bad);
            if what == "stop" {
                let now = node.now;
                node.handle(Input::Stop, now);
            }
            assert_eq!(statuses(&finish(&mut node)), [status], "{what}");
            assert_eq!(node.state().jobs_by_name().len(), before, "{what}");
            let staged: Vec<Vec<u8>> = node.state().snapshot();
            let bytes: usize = staged.iter().map(Vec::len).sum();
            assert!(bytes < 2_000, "{what}: {bytes} bytes are left");
        }
        // With an untrusted clock no restore may take effect.
        let mut node = leading(&every_second(), -8 * 3_600);
        restore(&mut node, &format!("[{}]", job("b")));
        assert_eq!(statuses(&finish(&mut node)), [503]);
        assert!(node.state().job_named("b").is_none());
    }

    const UPLOAD: RequestId = RequestId(9);

    fn request() -> Request {
        Request {
            method: Method::Post,
            path: "/v1/restore".into(),
            query: Vec::new(),
            headers: bellwether_http::Headers::default(),
            body: Vec::new(),
            host: None,
            version_10: false,
        }
    }

    fn admin() -> Caller {
        Caller::new(Some(api::Role::Admin), "test", api::CallerOrigin::UnixSocket)
    }

    /// Begins a restore whose body arrives in pieces.
    fn upload(node: &mut Node) {
        let now = node.now;
        let request = Box::new(request());
        node.handle(Input::Request { id: UPLOAD, peer: admin(), request }, now);
    }

    /// Runs turns until the node has read all that has arrived. Returns whether it asks for more.
    fn read_on(node: &mut Node, answers: &mut Vec<Response>) -> bool {
        let mut wants = 0;
        loop {
            let is_want = |effect: &Effect| matches!(effect, Effect::ReadBody(id) if *id == UPLOAD);
            wants += node.effects.queue().iter().filter(|effect| is_want(effect)).count();
            node.effects.queue().retain(|effect| !is_want(effect));
            if !sync_one(node, answers) {
                if !can_read(node) {
                    break;
                }
                let now = node.now;
                node.handle(Input::Tick, now);
            }
        }
        assert!(wants <= 1, "{wants} wishes for one piece");
        wants == 1
    }

    fn piece(node: &mut Node, bytes: &str, is_last: bool) {
        let now = node.now;
        let piece = BodyPiece { bytes: bytes.into(), is_last };
        node.handle(Input::Body(UPLOAD, Some(piece)), now);
    }

    #[test]
    fn a_body_is_requested_in_pieces_and_takes_effect_at_its_end() {
        let body = format!("[{}, {}]", job("b"), job("c"));
        for cut in 0..=body.len() {
            let mut node = leading(&every_second(), 0);
            sync(&mut node);
            let mut answers = Vec::new();
            upload(&mut node);
            for (bytes, is_last) in [(&body[..cut], false), (&body[cut..], true)] {
                assert!(read_on(&mut node, &mut answers), "at {cut}");
                assert!(node.state().job_named("b").is_none() && answers.is_empty());
                piece(&mut node, bytes, is_last);
            }
            assert!(!read_on(&mut node, &mut answers), "at {cut}: there is no more");
            answers.extend(finish(&mut node));
            assert_eq!(statuses(&answers), [200], "at {cut}");
            assert!(node.state().job_named("c").is_some());
        }
    }

    /// The client has to wait while too many jobs are not durable yet, and also while they are not
    /// read yet.
    #[test]
    fn no_more_pieces_are_requested_than_can_be_staged() {
        let mut node = leading(&every_second(), 0);
        sync(&mut node);
        upload(&mut node);
        let note = "x".repeat(4_000);
        let mut pieces = 0;
        loop {
            while can_read(&node) {
                let now = node.now;
                node.handle(Input::Tick, now);
            }
            let wants = node.effects.queue().iter().any(|e| matches!(e, Effect::ReadBody(_)));
            if !wants {
                break;
            }
            node.effects.queue().retain(|e| !matches!(e, Effect::ReadBody(_)));
            let begin = if pieces == 0 { "[" } else { "," };
            let long = job(&format!("job{pieces}")).replace("new", &note);
            piece(&mut node, &format!("{begin}{long}"), false);
            pieces += 1;
        }
        let bytes = pieces * note.len();
        assert!(pieces > 10 && bytes < 1_200_000, "{bytes} bytes in {pieces} pieces on the way");
        assert!(read_on(&mut node, &mut Vec::new()), "it goes on when that is durable");
    }

    fn snapshot_bytes(node: &Node) -> usize {
        node.state().snapshot().iter().map(Vec::len).sum()
    }

    #[test]
    fn an_interrupted_body_leaves_nothing_behind_and_allows_another_restore() {
        let body = format!("[{}, {}]", job("b"), job("c"));
        for cut in 0..=body.len() {
            let mut node = leading(&every_second(), 0);
            sync(&mut node);
            let mut answers = Vec::new();
            let before = snapshot_bytes(&node);
            upload(&mut node);
            assert!(read_on(&mut node, &mut answers));
            piece(&mut node, &body[..cut], false);
            assert!(read_on(&mut node, &mut answers));
            let now = node.now;
            node.handle(Input::Body(UPLOAD, None), now);
            answers.extend(sync(&mut node));
            assert_eq!(statuses(&answers), [400], "at {cut}: the client has gone");
            assert_eq!(node.state().jobs_by_name().len(), 1, "at {cut}");
            let left = snapshot_bytes(&node);
            assert!(left < before + 16, "at {cut}: {left} bytes are left of {before}");
            restore(&mut node, &format!("[{}]", job("d")));
            assert_eq!(statuses(&finish(&mut node)), [200], "at {cut}");
        }
    }

    #[test]
    fn a_node_that_cannot_restore_refuses_the_body_before_it_arrives() {
        for (what, status, part) in
            [("follows", 503, "there is no leader"), ("full", 503, "is full"), ("stops", 503, "")]
        {
            let mut node = leading(&every_second(), 0);
            sync(&mut node);
            let now = node.now;
            match what {
                "follows" => node.leader = None,
                "full" => node.handle(Input::Space(DiskSpace::Low), now),
                _ => node.lifecycle.stop(),
            }
            upload(&mut node);
            let mut found = Vec::new();
            while let Some(effect) = node.poll_effect() {
                assert!(!matches!(effect, Effect::ReadBody(_)), "{what}");
                match effect {
                    Effect::Reply(id, response) if id == UPLOAD => found.push(response),
                    _ => {}
                }
            }
            assert_eq!(statuses(&found), [status], "{what}");
            let bellwether_http::Body::Bytes(body) = &found[0].body else { panic!("{found:?}") };
            assert!(String::from_utf8_lossy(body).contains(part), "{found:?}");
        }
    }
}
