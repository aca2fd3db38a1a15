//! Restores: reads and stages the jobs of a restore over many turns, and then activates all of them
//! at once.
//!
//! The state stages the jobs of only one restore, and a client may take days to send its body. So
//! the leader keeps the jobs in memory, and a restore gets the journal when its body is complete.
//! Only a large one gets it earlier, and its client then has to wait if it sends faster than jobs
//! are staged. Before a restore takes effect, the node decides all due times up to the present, as
//! before any change of a job. From then until the restore is in force, other changes wait.

use core::net::SocketAddr;
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use bellwether_api::{
    self as api, ApiError, ErrorCode, FormerServers, ReadStep, Restore, Uploader,
};
use bellwether_base::english::counted;
use bellwether_base::ident::{Index, JobId, RequestId};
use bellwether_base::time::Mono;
use bellwether_http::{BodyPiece, Response};
use bellwether_scheduler::audit::{AuditTask, NodeAction, NodeEvent};
use bellwether_scheduler::store::{Record, RestoreCommit, RestorePart, Restored, StateChange};

use super::changes::has_undecided_due_times;
use super::{Leader, LeaderContext, NO_LONGER_LEADS};
use crate::PIECE_WAIT;
use crate::effect::{DiskSpace, Effect, Level};
use crate::requests::PeerRequest;
use crate::unavailable::{clock_untrusted, disk_full, no_leader, overloaded_by, stopping};
use crate::view::View;

/// Bytes of jobs that are read or staged in one turn, not counting the last job. This takes one or
/// two milliseconds. Each turn waits for the disk, so shorter ones cost more.
const TURN_BYTES: usize = 32 * 1024;
/// Most records that may wait to be applied while the node reads more of the body.
const AHEAD_MAX: usize = 1_024;
/// Most bytes of jobs in these records.
const AHEAD_MAX_BYTES: usize = 1024 * 1024;
/// Most memory of a restore that does not have the journal, in MiB. That is some 40,000 short jobs.
const HELD_MAX_MIB: usize = 16;
/// Most restores at once of each kind of [`Uploader`], so that none can use up those of another.
const UPLOADS_MAX: usize = 16;
/// Most of them with the same scope, or of the same writer.
const UPLOADS_OF_CALLER_MAX: usize = 2;
/// How long a restore waits for the result of its probe.
const PROBE_WAIT: Duration = Duration::from_secs(30);

/// A restore that is under way. Its number is that of the request.
#[derive(Debug)]
pub(super) struct Restoring {
    request: RequestId,
    restore: Box<Restore>,
    /// The jobs that are read and not staged yet.
    held: VecDeque<Box<RestorePart>>,
    phase: RestorePhase,
    /// The number of pieces of the body that have arrived.
    pieces: u64,
    /// What was done so far, while jobs still have to be deleted or reported.
    restored: Vec<(Rc<str>, JobId, Restored)>,
    /// The restore is not committed while it has one.
    probe: Option<Probe>,
}

/// The search for a server of the backup's cluster.
#[derive(Debug)]
struct Probe {
    servers: FormerServers,
    /// When the node stops waiting for the result.
    until: Mono,
    responding: Option<SocketAddr>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum RestorePhase {
    /// The node reads jobs.
    Reading,
    /// The node waits until this time for the next piece of the body.
    Waiting(Mono),
    /// All jobs are read, and still have to be staged.
    Read,
    /// The node decides all due times of the jobs up to the present.
    Settling,
    /// The restore is in force once this record is applied.
    Committing(Index),
}

impl Restoring {
    fn is_large(&self) -> bool {
        self.restore.bytes() > HELD_MAX_MIB << 20
    }

    /// Whether the restore can't go on without the journal.
    fn needs_journal(&self) -> bool {
        self.is_complete() || self.is_large()
    }

    /// Whether all jobs are read, and may be committed.
    fn is_complete(&self) -> bool {
        self.phase == RestorePhase::Read && self.probe.is_none()
    }

    /// Whether it is up to the client how long the restore takes.
    fn is_open(&self) -> bool {
        matches!(self.phase, RestorePhase::Reading | RestorePhase::Waiting(_))
    }

    /// Whether the restore can read more without the journal.
    fn can_read(&self) -> bool {
        self.phase == RestorePhase::Reading && !self.is_large()
    }

    /// Refuses a restore that this node can't finish.
    fn check(&self, cx: &LeaderContext<'_>) -> Result<(), Response> {
        if cx.requests.is_revoked(self.request) {
            return Err(api::revoked());
        }
        if cx.lifecycle.is_leaving() {
            return Err(stopping());
        }
        if cx.health.space() != DiskSpace::Enough {
            return Err(disk_full(cx.health.space()));
        }
        if let Some(probe) = &self.probe {
            if let Some(address) = probe.responding {
                return Err(probe.servers.refusal(address).into());
            }
            if probe.until <= cx.now.mono {
                let message = "it is unknown whether the cluster of the backup still responds, \
                               and nothing was changed; try again";
                return Err(api::unavailable(ErrorCode::Unreachable, message));
            }
        }
        if matches!(self.phase, RestorePhase::Waiting(until) if until <= cx.now.mono) {
            let message =
                "the rest of the restore did not arrive, and nothing was changed; try again";
            return Err(api::unavailable(ErrorCode::Unreachable, message));
        }
        Ok(())
    }

    /// Stages the next of the jobs that are read.
    fn stage_jobs(&mut self, cx: &mut LeaderContext<'_>) {
        let mut staged = 0;
        while staged < TURN_BYTES
            && let Some(part) = self.held.pop_front()
        {
            staged += part.staged_bytes();
            cx.append(Record::RestorePart(part), &self.restore.actor);
        }
        if self.held.is_empty() && self.is_complete() {
            self.phase = RestorePhase::Settling;
        }
    }

    /// The response to another restore, which can't get the journal while this one is open.
    fn in_the_way_of(&self, other: &Self) -> Response {
        let of = match other.restore.uploader() {
            Uploader::Admin | Uploader::Writer => &self.restore.actor,
            Uploader::Scoped => "another caller",
        };
        overloaded_by(&format!(
            "a restore of more than {HELD_MAX_MIB} MiB by {of} is under way, and nothing was \
             changed; try again later"
        ))
    }

    /// Whether the record that puts the restore in force is on its way to the disk.
    fn is_committing(&self) -> bool {
        matches!(self.phase, RestorePhase::Committing(_))
    }

    /// Appends the `reports` of work that the restore has passed over, and deletes the jobs that it
    /// prunes. An empty restore ends the list. The last one has the idempotency key: after a crash
    /// before it, the client's next attempt prunes the rest.
    fn follow_up(&mut self, cx: &mut LeaderContext<'_>, reports: Vec<Record>) {
        let actor = &self.restore.actor.clone();
        for record in reports {
            cx.append(record, actor);
        }
        for (name, job) in self.restore.take_pruned() {
            cx.append(Record::JobDelete { job, kill: false }, actor);
            self.restored.push((name, job, Restored::Removed));
        }
        let last = RestoreCommit::new(self.request.0, Some(0));
        let last = api::keyed(Record::RestoreCommit(last), self.restore.final_key());
        self.phase = RestorePhase::Committing(cx.append(last, actor));
    }

    /// Logs how many jobs have changed, and how.
    fn log(&self, cx: &mut LeaderContext<'_>, restored: &[(Rc<str>, JobId, Restored)]) {
        let count = |kind| restored.iter().filter(|(.., result)| *result == kind).count();
        let counts = [
            ("jobs", restored.len()),
            ("created", count(Restored::Created)),
            ("replaced", count(Restored::Replaced)),
            ("removed", count(Restored::Removed)),
        ];
        if self.restore.is_backup {
            let actor = Some(self.restore.actor.clone());
            let note = counted(restored.len(), "job");
            let event = NodeEvent::Action { actor, action: NodeAction::Restore, note };
            cx.effects.push(Effect::Audit(AuditTask::Note(cx.now.wall, event)));
        }
        let message = if self.restore.is_backup { "restored" } else { "job definitions applied" };
        cx.effects.log(
            Level::Info,
            message,
            counts.map(|(key, count)| (key, count.to_string())).into(),
        );
    }

    /// Responds with what was done, or with what a dry run would do.
    fn respond(mut self, cx: &mut LeaderContext<'_>, restored: Vec<(Rc<str>, JobId, Restored)>) {
        let (head, stream) = self.restore.answer(restored);
        cx.responder().reply_stream(self.request, head, stream);
    }

    /// Ends the restore without any change of the jobs.
    fn give_up(self, cx: &mut LeaderContext<'_>, response: Response) {
        let Self { request, restore, held, .. } = self;
        // Any commit record discards what is staged, also for another restore.
        if restore.jobs() > held.len() {
            let commit = RestoreCommit::new(request.0, None);
            cx.append(Record::RestoreCommit(commit), &restore.actor);
        }
        cx.reply(request, response);
    }
}

impl Leader {
    /// Begins a restore, unless too many are under way. `body` is empty if the body arrives in
    /// pieces, and otherwise complete.
    pub(crate) fn begin_restore(
        &mut self,
        cx: &mut LeaderContext<'_>,
        request: RequestId,
        mut restore: Box<Restore>,
        body: Vec<u8>,
    ) {
        if let Err(why) = self.check_room(&restore) {
            return cx.reply(request, overloaded_by(&format!("{why}; try again later")));
        }
        if !cx.clock.is_trusted() {
            return cx.reply(request, clock_untrusted());
        }
        if !body.is_empty() {
            restore.feed(&BodyPiece { bytes: body, is_last: true });
        }
        self.uploads.push_back(Restoring {
            request,
            restore,
            held: VecDeque::new(),
            phase: RestorePhase::Reading,
            pieces: 0,
            restored: Vec::new(),
            probe: None,
        });
    }

    /// Handles the result of the [`Effect::Probe`] of a restore.
    pub(crate) fn restore_probed(&mut self, request: RequestId, responding: Option<SocketAddr>) {
        let mut all = self.restoring.iter_mut().chain(&mut self.uploads);
        let Some(restoring) = all.find(|it| it.request == request) else { return };
        if responding.is_none() {
            restoring.probe = None;
        } else if let Some(probe) = &mut restoring.probe {
            probe.responding = responding;
        }
    }

    /// Whether this request is a restore that is under way.
    pub(crate) fn restores(&self, request: RequestId) -> bool {
        self.all_restores().any(|restoring| restoring.request == request)
    }

    /// Handles the piece with the number `at` of a body that another node passes on. `sender` is
    /// that node, and its number for the restore.
    pub(crate) fn receive_forwarded_piece(
        &mut self,
        cx: &mut LeaderContext<'_>,
        sender: PeerRequest,
        at: u64,
        piece: Option<BodyPiece>,
    ) {
        let is_meant = |restoring: &&Restoring| {
            restoring.pieces == at && cx.requests.forwarder(restoring.request) == Some(sender)
        };
        let request = self.all_restores().find(is_meant).map(|restoring| restoring.request);
        if let Some(request) = request {
            self.receive_restore_piece(cx, request, piece);
        }
    }

    /// Handles the next piece of the body, or `None` if the client has disconnected.
    pub(crate) fn receive_restore_piece(
        &mut self,
        cx: &mut LeaderContext<'_>,
        request: RequestId,
        piece: Option<BodyPiece>,
    ) {
        let waits = |restoring: &Restoring| {
            restoring.request == request && matches!(restoring.phase, RestorePhase::Waiting(_))
        };
        let Some(piece) = piece else {
            let at = self.uploads.iter().position(waits);
            let upload = at.and_then(|at| self.uploads.remove(at));
            let Some(restoring) = upload.or_else(|| self.restoring.take_if(|it| waits(it))) else {
                return;
            };
            let jobs = restoring.restore.jobs().to_string();
            cx.effects.log(Level::Info, "a restore was interrupted", vec![("jobs", jobs)]);
            let message = "the restore was interrupted, and nothing was changed";
            return restoring.give_up(cx, Response::error(400, "incomplete", message));
        };
        let mut all = self.restoring.iter_mut().chain(&mut self.uploads);
        let Some(restoring) = all.find(|restoring| waits(restoring)) else { return };
        restoring.restore.feed(&piece);
        restoring.pieces += 1;
        restoring.phase = RestorePhase::Reading;
    }

    /// Whether other changes must wait for a restore.
    pub(super) fn is_restoring(&self) -> bool {
        let phase = self.restoring.as_ref().map(|restoring| restoring.phase);
        matches!(phase, Some(RestorePhase::Settling | RestorePhase::Committing(_)))
    }

    /// Whether the node can read or stage more of a restore at once.
    pub(super) fn can_read_restore(&self, view: View<'_>) -> bool {
        let can_read = !self.is_restoring() && self.uploads.iter().any(Restoring::can_read);
        let can_begin =
            self.restoring.is_none() && self.uploads.iter().any(Restoring::needs_journal);
        can_read || can_begin || self.can_stage(view)
    }

    /// Whether a restore is checked before it takes effect, over several turns.
    pub(super) fn is_settling_restore(&self) -> bool {
        self.restoring.as_ref().is_some_and(|restoring| restoring.restore.is_settling())
    }

    /// When the node first stops waiting for the next piece of a body, or for a probe.
    pub(super) fn restore_timeout(&self) -> Option<Mono> {
        let deadline = |restoring: &Restoring| match restoring.phase {
            RestorePhase::Waiting(until) => Some(until),
            RestorePhase::Reading
            | RestorePhase::Read
            | RestorePhase::Settling
            | RestorePhase::Committing(_) => None,
        };
        let probes = self.all_restores().filter_map(|it| Some(it.probe.as_ref()?.until));
        self.all_restores().filter_map(deadline).chain(probes).min()
    }

    /// Continues the restores that are under way. It reads more only if `may_read` says that a turn
    /// of the event loop has begun, as one turn may bring many inputs. Returns whether a restore
    /// has ended without a commit, so that other changes need not wait any more.
    pub(crate) fn continue_restore(&mut self, cx: &mut LeaderContext<'_>, may_read: bool) -> bool {
        let may_read = may_read && !cx.lifecycle.is_handing_over();
        // No restore may read the jobs while another one changes them.
        self.continue_uploads(cx, may_read && !self.is_restoring());
        self.assign_journal(cx);
        let may_stage = may_read && self.can_stage(cx.view());
        let Some(mut restoring) = self.restoring.take() else { return false };
        match self.restore_step(cx, &mut restoring, may_stage) {
            Ok(false) => {
                self.restoring = Some(restoring);
                return false;
            }
            Ok(true) => restoring.respond(cx, Vec::new()),
            Err(response) => restoring.give_up(cx, response),
        }
        true
    }

    /// Responds to all restores, because this node no longer leads.
    pub(super) fn end_restore(&mut self, cx: &mut LeaderContext<'_>) {
        for restoring in self.restoring.take().into_iter().chain(self.uploads.drain(..)) {
            let response = if restoring.is_committing() {
                api::outcome_unknown()
            } else {
                no_leader(NO_LONGER_LEADS)
            };
            cx.reply(restoring.request, response);
        }
    }

    /// Responds to the restore if the record at `index`, which has just been applied, put it in
    /// force.
    pub(super) fn restore_applied(
        &mut self,
        cx: &mut LeaderContext<'_>,
        index: Index,
        change: StateChange,
    ) {
        let is_it = |restoring: &mut Restoring| restoring.phase == RestorePhase::Committing(index);
        let Some(mut restoring) = self.restoring.take_if(is_it) else { return };
        let request = restoring.request;
        match change {
            StateChange::Restored(restored) => {
                restoring.restored.extend(restored);
                if restoring.restore.has_follow_up() {
                    let reports = restoring.restore.take_reports(&self.api_view(cx));
                    restoring.follow_up(cx, reports);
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

    fn all_restores(&self) -> impl Iterator<Item = &Restoring> {
        self.restoring.iter().chain(&self.uploads)
    }

    /// Says why `new` can't begin, if too many restores are under way.
    fn check_room(&self, new: &Restore) -> Result<(), String> {
        let uploader = new.uploader();
        let all = self.all_restores().map(|restoring| &*restoring.restore);
        let alike: Vec<&Restore> = all.filter(|other| other.uploader() == uploader).collect();
        let (own, callers) = match uploader {
            Uploader::Admin => (0, "administrators"),
            Uploader::Writer => {
                (alike.iter().filter(|it| it.actor == new.actor).count(), "the role write")
            }
            Uploader::Scoped => (
                alike.iter().filter(|it| it.scope() == new.scope()).count(),
                "callers with a scope",
            ),
        };
        if own >= UPLOADS_OF_CALLER_MAX {
            let scope = new.scope();
            return Err(format!("{own} of your restores of {scope} are under way, the limit"));
        }
        if alike.len() >= UPLOADS_MAX {
            return Err(format!("{UPLOADS_MAX} restores of {callers} are under way, the limit"));
        }
        Ok(())
    }

    /// Whether the restore that has the journal can go on at once.
    fn can_stage(&self, view: View<'_>) -> bool {
        let has_work = |restoring: &Restoring| {
            restoring.phase == RestorePhase::Reading
                || restoring.is_complete()
                || !restoring.held.is_empty()
        };
        self.restoring.as_ref().is_some_and(has_work)
            && view.replica.unapplied().len() < AHEAD_MAX
            && view.replica.unapplied().staged_bytes() < AHEAD_MAX_BYTES
    }

    /// Ends those of the restores without the journal that can't succeed, and lets one of the
    /// others read. That one comes last in the next turn.
    fn continue_uploads(&mut self, cx: &mut LeaderContext<'_>, may_read: bool) {
        let mut reader = None;
        for _ in 0..self.uploads.len() {
            let Some(upload) = self.uploads.pop_front() else { break };
            match upload.check(cx) {
                Err(response) => upload.give_up(cx, response),
                Ok(()) if may_read && reader.is_none() && upload.can_read() => {
                    reader = Some(upload);
                }
                Ok(()) => self.uploads.push_back(upload),
            }
        }
        let Some(mut upload) = reader else { return };
        match self.read_jobs(cx, &mut upload) {
            Ok(()) => self.uploads.push_back(upload),
            Err(response) => upload.give_up(cx, response),
        }
    }

    /// Gives the journal to the first of the restores that need it and have the most rights. They
    /// wait for a complete restore, but not for one whose client may never finish.
    fn assign_journal(&mut self, cx: &mut LeaderContext<'_>) {
        while self.restoring.as_ref().is_none_or(Restoring::is_open) {
            let ready = self.uploads.iter().enumerate().filter(|(_, it)| it.needs_journal());
            let first = ready.min_by_key(|(_, it)| it.restore.uploader()).map(|(at, _)| at);
            let Some(next) = first.and_then(|at| self.uploads.remove(at)) else { return };
            match self.restoring.take() {
                None => self.restoring = Some(next),
                Some(large) if next.restore.uploader() < large.restore.uploader() => {
                    let message = format!(
                        "a restore by {}, an administrator, has displaced this one, and nothing \
                         was changed; try again later",
                        next.restore.actor
                    );
                    large.give_up(cx, overloaded_by(&message));
                    self.restoring = Some(next);
                }
                Some(large) => {
                    let response = large.in_the_way_of(&next);
                    next.give_up(cx, response);
                    self.restoring = Some(large);
                }
            }
        }
    }

    /// Returns whether the restore is a dry run that has ended.
    fn restore_step(
        &self,
        cx: &mut LeaderContext<'_>,
        restoring: &mut Restoring,
        may_stage: bool,
    ) -> Result<bool, Response> {
        if restoring.is_committing() {
            restoring.restore.free_names();
            return Ok(false);
        }
        restoring.check(cx)?;
        if may_stage {
            if restoring.held.is_empty() && restoring.phase == RestorePhase::Reading {
                self.read_jobs(cx, restoring)?;
            }
            restoring.stage_jobs(cx);
        }
        if restoring.phase == RestorePhase::Settling {
            if !cx.clock.is_trusted() {
                return Err(clock_untrusted());
            }
            if !has_undecided_due_times(cx.view())
                && !cx.replica.unapplied().affects_any_job(cx.replica.state())
            {
                let Restoring { request, restore, phase, .. } = restoring;
                restore.check_key(&self.api_view(cx))?;
                let is_settled = restore.settle(&self.api_view(cx))?;
                if !is_settled || restore.is_dry() {
                    return Ok(is_settled);
                }
                let commit = restore.commit(&self.api_view(cx), request.0)?;
                let record = api::keyed(Record::RestoreCommit(commit), restore.final_key());
                *phase = RestorePhase::Committing(cx.append(record, &restore.actor));
            }
        }
        Ok(false)
    }

    fn read_jobs(
        &self,
        cx: &mut LeaderContext<'_>,
        restoring: &mut Restoring,
    ) -> Result<(), Response> {
        let Restoring { request, restore, held, phase, pieces, .. } = restoring;
        let mut read = 0;
        while read < TURN_BYTES {
            match restore.next(&self.api_view(cx), request.0)? {
                ReadStep::Item(part) => {
                    read += part.staged_bytes();
                    if restore.needs(&self.api_view(cx), &part)? {
                        held.push_back(part);
                    }
                }
                ReadStep::NeedsMore => {
                    *phase = RestorePhase::Waiting(cx.now.mono + PIECE_WAIT);
                    cx.responder().read_body(*request, *pieces);
                    break;
                }
                ReadStep::Done => {
                    *phase = RestorePhase::Read;
                    break;
                }
            }
        }
        if let Some(servers) = restoring.restore.take_former_servers() {
            cx.effects.push(Effect::Probe(restoring.request, servers.addresses.clone()));
            restoring.probe =
                Some(Probe { servers, until: cx.now.mono + PROBE_WAIT, responding: None });
        }
        if restoring.is_large() && restoring.restore.uploader() == Uploader::Scoped {
            let message = format!(
                "a caller with a scope stores at most {HELD_MAX_MIB} MiB of jobs at once; send \
                 them in parts"
            );
            return Err(ApiError::new(ErrorCode::TooManyJobs, message).into());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use bellwether_api::{Caller, CallerOrigin, Role, Scope};
    use bellwether_base::ident::NodeId;
    use bellwether_http::{Body, Method, Request};
    use bellwether_job::{Catchup, Spec};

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
        node.leader.as_ref().is_some_and(|leader| leader.all_restores().next().is_some())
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
    fn during_a_restore_changes_and_other_restores_wait() {
        let mut node = leading(&every_second(), 0);
        sync(&mut node);
        restore(&mut node, &format!("[{},{}]", job("a"), job("b")));
        ask(&mut node, Method::Patch, "/v1/jobs/a", r#"{"owner":"x"}"#);
        ask(&mut node, Method::Delete, "/v1/jobs/b", "");
        ask(&mut node, Method::Post, "/v1/jobs", &job("c"));
        assert_eq!(get(&mut node, "/v1/jobs/b").0, 404, "it is not in force");
        restore(&mut node, "[]");
        // A job that is not in force cannot be deleted.
        assert_eq!(statuses(&finish(&mut node)), [404, 200, 201, 201, 200]);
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
            assert_eq!(leader.all_restores().next().unwrap().is_committing(), is_committing);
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
        Caller::new(Some(Role::Admin), "test", CallerOrigin::UnixSocket)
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
        let held = HELD_MAX_MIB << 20;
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
        assert!(held / 2 < bytes && bytes < held, "{bytes} bytes in {pieces} pieces on the way");
        assert!(node.replica.unapplied().staged_bytes() < AHEAD_MAX_BYTES + 2 * TURN_BYTES);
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
        for (what, status, part) in [
            ("follows", 503, "there is no leader"),
            ("full", 503, "nearly full"),
            ("stops", 503, ""),
        ] {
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
            let Body::Bytes(body) = &found[0].body else { panic!("{found:?}") };
            assert!(String::from_utf8_lossy(body).contains(part), "{found:?}");
        }
    }

    /// A leader, and the clients that send restores to it, by their numbers.
    struct Clients {
        node: Node,
        /// The clients whose next piece the node has requested.
        wanted: BTreeSet<u64>,
        /// The status and the error of each response.
        responses: BTreeMap<u64, String>,
    }

    impl Clients {
        fn new() -> Self {
            let mut node = leading(&every_second(), 0);
            sync(&mut node);
            Self { node, wanted: BTreeSet::new(), responses: BTreeMap::new() }
        }

        /// Runs turns until the node waits for its clients.
        fn run(&mut self) {
            loop {
                let now = self.node.now;
                self.node.handle(Input::Tick, now);
                self.take_effects();
                let has_synced = sync_one(&mut self.node, &mut Vec::new());
                self.take_effects();
                let leader = self.node.leader.as_ref().unwrap();
                if !has_synced && !can_read(&self.node) && !leader.is_restoring() {
                    return;
                }
            }
        }

        fn take_effects(&mut self) {
            self.node.effects.queue().retain(|effect| match effect {
                Effect::ReadBody(id) => {
                    self.wanted.insert(id.0);
                    false
                }
                Effect::Reply(id, response) => {
                    let Body::Bytes(error) = &response.body else {
                        self.responses.insert(id.0, response.status.to_string());
                        return false;
                    };
                    let error = String::from_utf8_lossy(error);
                    self.responses.insert(id.0, format!("{} {error}", response.status));
                    false
                }
                _ => true,
            });
        }

        fn open(&mut self, client: u64, peer: Caller, request: Request) {
            let now = self.node.now;
            let request = Box::new(request);
            self.node.handle(Input::Request { id: RequestId(client), peer, request }, now);
            self.run();
        }

        fn send(&mut self, client: u64, piece: Option<(&str, bool)>) {
            assert!(self.wanted.remove(&client), "{client}: {:?}", self.responses);
            let piece = piece.map(|(text, is_last)| BodyPiece { bytes: text.into(), is_last });
            let now = self.node.now;
            self.node.handle(Input::Body(RequestId(client), piece), now);
            self.run();
        }

        /// Opens a restore and sends the job `name`, but not the end of the list.
        fn begin(&mut self, client: u64, peer: Caller, name: &str) {
            self.open(client, peer, request());
            if !self.responses.contains_key(&client) {
                self.send(client, Some((&format!("[{},", job(name)), false)));
            }
        }

        /// Sends the job `name` as the last one, and returns the response.
        fn end(&mut self, client: u64, name: &str) -> &str {
            self.send(client, Some((&format!("{}]", job(name)), true)));
            &self.responses[&client]
        }

        /// Sends jobs until the restore is large or refused.
        fn enlarge(&mut self, client: u64) {
            let command = "x".repeat(30_000);
            for number in 0..=(HELD_MAX_MIB << 20) / command.len() {
                if !self.responses.contains_key(&client) {
                    let long = job(&format!("large{number}")).replace("true", &command) + ",";
                    self.send(client, Some((&long, false)));
                }
            }
        }

        fn has(&self, name: &str) -> bool {
            self.node.state().job_named(name).is_some()
        }
    }

    fn writer(name: &str) -> Caller {
        Caller::new(Some(Role::Write), name, CallerOrigin::UnixSocket)
    }

    fn scoped(user: &str) -> Caller {
        writer(user).with_scope(Scope::default().with_user(user).unwrap())
    }

    #[track_caller]
    fn check(response: &str, status: &str, part: &str) {
        assert!(response.starts_with(status) && response.contains(part), "{response}");
    }

    #[test]
    fn an_open_restore_blocks_no_other() {
        let callers = [admin(), writer("ci"), scoped("ann")];
        for slow in &callers {
            for other in &callers {
                let mut clients = Clients::new();
                clients.begin(1, slow.clone(), "slow");
                clients.begin(2, other.clone(), "gone");
                clients.begin(3, admin(), "b");
                clients.send(2, None);
                clients.begin(4, other.clone(), "c");
                assert_eq!(clients.end(4, "d"), "200");
                assert!(clients.has("c") && clients.has("d") && !clients.has("slow"));
                assert_eq!(clients.end(1, "e"), "200");
                assert_eq!(clients.end(3, "f"), "200");
                assert!(clients.has("slow") && clients.has("b") && !clients.has("gone"));
            }
        }
    }

    #[test]
    fn no_kind_of_caller_uses_up_the_restores_of_another() {
        let mut clients = Clients::new();
        let mut numbers = 1..;
        let mut open = |peer: Caller| {
            let client = numbers.next().unwrap();
            clients.open(client, peer, request());
            clients.responses.get(&client).cloned()
        };
        for (kind, callers) in [(scoped as fn(&str) -> Caller, "a scope"), (writer, "role write")] {
            for number in 0..UPLOADS_MAX / UPLOADS_OF_CALLER_MAX {
                let caller = kind(&format!("user{number}"));
                for _ in 0..UPLOADS_OF_CALLER_MAX {
                    assert_eq!(open(caller.clone()), None);
                }
                check(&open(caller).unwrap(), "503", "2 of your restores");
            }
            check(&open(kind("late")).unwrap(), "503", callers);
        }
        for _ in 0..UPLOADS_MAX {
            assert_eq!(open(admin()), None);
        }
        check(&open(admin()).unwrap(), "503", "16 restores of administrators");
        clients.node.now.mono = clients.node.now.mono + PIECE_WAIT;
        clients.run();
        assert!(!is_restoring(&clients.node), "silent clients are given up");
    }

    #[test]
    fn a_caller_with_a_scope_cannot_hold_the_journal() {
        let mut clients = Clients::new();
        let before = clients.node.state().applied();
        clients.begin(1, scoped("ann"), "b");
        clients.enlarge(1);
        check(&clients.responses[&1], "409", "at most 16 MiB");
        assert_eq!(clients.node.state().applied(), before);
    }

    #[test]
    fn a_large_restore_keeps_the_journal_unless_an_administrator_needs_it() {
        for (large, is_displaced) in [(writer("ci"), true), (admin(), false)] {
            let name = large.who.to_string();
            let mut clients = Clients::new();
            clients.begin(1, large, "first");
            clients.enlarge(1);
            clients.begin(2, scoped("ann"), "b");
            check(clients.end(2, "c"), "503", "16 MiB by another caller is under way");
            clients.begin(3, writer("other"), "b");
            check(clients.end(3, "c"), "503", &format!("16 MiB by {name} is under way"));
            clients.begin(4, admin(), "b");
            if is_displaced {
                assert_eq!(clients.end(4, "c"), "200");
                check(&clients.responses[&1], "503", "by test, an administrator, has displaced");
            } else {
                check(clients.end(4, "c"), "503", "by test is under way");
                assert_eq!(clients.end(1, "last"), "200");
            }
            assert_eq!([clients.has("b"), clients.has("first")], [is_displaced, !is_displaced]);
        }
    }

    #[test]
    fn of_two_restores_that_create_one_job_the_later_does_not_take_it_over() {
        let of_set = |set: &str| Request { query: vec![("set".into(), set.into())], ..request() };
        let mut keyed = of_set("s");
        keyed.headers.push("Idempotency-Key", "k");
        for (first, second, wanted) in [
            ((admin(), of_set("s")), (admin(), of_set("t")), "409"),
            ((admin(), request()), (scoped("ann"), request()), "409"),
            // A client has repeated its request while the first one was open.
            ((admin(), keyed.clone()), (admin(), keyed.clone()), "200 []"),
        ] {
            let mut clients = Clients::new();
            for (client, (peer, request)) in [(1, first), (2, second)] {
                clients.open(client, peer, request);
                clients.send(client, Some((&format!("[{},", job("b")), false)));
            }
            assert_eq!(clients.end(1, "c"), "200");
            let stored = clients.node.state().job_named("b").cloned();
            let last = if wanted == "409" { "d" } else { "c" };
            check(clients.end(2, last), wanted, "");
            assert_eq!(clients.node.state().job_named("b").cloned(), stored);
        }
    }
}
