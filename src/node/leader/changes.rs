//! Makes the changes that clients request, and responds when they are applied.
//!
//! Changes of one job are made one after another, so that each change sees the result of the
//! previous one. A request waits while a record that affects its job is not applied yet. After
//! that, the request is handled from the beginning.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bellwether_api::{self as api, ChangeKey, ChangeRequest, OnApplied, RunOnce, Scope};
use bellwether_base::ident::{Index, JobId, RequestId};
use bellwether_base::time::Mono;
use bellwether_http::Response;
use bellwether_scheduler::store::{Job, JobPut, Operation, Record, RequestKey, StateChange};

use super::{Leader, LeaderContext, NO_LONGER_LEADS};
use crate::BY_NODE;
use crate::replication::Replica;
use crate::requests::ClientRequest;
use crate::unavailable::{clock_untrusted, disk_full, no_leader, not_upgraded, overloaded};
use crate::view::View;
use crate::{BY_SCHEDULER, OUTCOME_WAIT, rules};

/// Most requests that wait for another change.
const WAITING_MAX: usize = 1_024;
/// Most changes whose records are not applied yet.
const PENDING_MAX: usize = 4_096;
/// The warning in the response when a job is stored, but not run at once as the client has
/// requested.
const NOT_RUN: &str = "runoncreate: the job is stored and was not run: another run of it is open, \
                       no node may run it, or it was changed concurrently";

/// The changes that a leader is making, and those that wait for them.
#[derive(Debug, Default)]
pub(super) struct Changes {
    /// The changes whose records are not applied yet, by the index of the record.
    pending: BTreeMap<Index, PendingChange>,
    /// The jobs and other objects that these change.
    locked: BTreeSet<ChangeKey>,
    /// Those that have an `Idempotency-Key`, by key.
    keys: BTreeMap<String, Index>,
    /// Requests that wait for the change of an object, oldest first.
    waiting: Vec<WaitingChange>,
    /// The objects in `locked` that no client changes, with the records that change them.
    of_leader: VecDeque<(Index, ChangeKey)>,
}

/// A request that waits for the change of an object.
#[derive(Debug)]
pub(crate) struct WaitingChange {
    request: RequestId,
    lock: ChangeKey,
    key: Option<String>,
}

/// A change whose record is not applied yet.
#[derive(Debug)]
struct PendingChange {
    /// `None` once it has its response.
    request: Option<RequestId>,
    /// The deadline for the response. It is never earlier than that of the previous change.
    late_at: Mono,
    lock: ChangeKey,
    actor: String,
    scope: Scope,
    key: Option<RequestKey>,
    then: OnApplied,
    /// The response if the record is void, but an earlier record of the change was not.
    if_void: Option<Response>,
}

impl Changes {
    /// Lets the requests about `lock` wait until the record at `index` is applied.
    pub(super) fn lock_until(&mut self, lock: ChangeKey, index: Index) {
        self.locked.insert(lock.clone());
        self.of_leader.push_back((index, lock));
    }

    /// When [`Leader::respond_late`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        let waiting = self.pending.values().find(|pending| pending.request.is_some());
        waiting.map(|pending| pending.late_at)
    }
}

impl Leader {
    /// Makes a change, or lets it wait.
    pub(crate) fn make_change(
        &mut self,
        cx: &mut LeaderContext<'_>,
        client: ClientRequest,
        mut change: ChangeRequest,
    ) {
        // The leader may be ending the pause that the request has seen.
        let is_stale = change.lock == ChangeKey::Pause
            && cx.replica.unapplied().affects_all_jobs(cx.replica.state());
        if is_stale
            || self.is_locked(&change.lock)
            || cx.replica.unapplied().delays(&change.record, cx.replica.state())
        {
            return self.let_wait(cx, change.lock, client);
        }
        if let Some(response) = self.refusal_of_change(cx.view(), &change) {
            return cx.reply(client.id, response);
        }
        if let Some(response) = change.instead {
            return cx
                .responder()
                .reply_when_certain(client.id, response)
                .confirm(cx.replica, cx.now);
        }
        if self.end_replaced(cx, &change) {
            return self.let_wait(cx, change.lock, client);
        }
        let disables = change.record.job_put().is_some_and(|put| put.facts.disabled);
        if change.settle.is_some_and(|job| !self.decide_due_times(cx, job, disables)) {
            return self.let_wait(cx, change.lock, client);
        }
        let is_overdue = matches!(&change.then, OnApplied::Stored(then) if then.is_overdue);
        if !is_overdue {
            keep_decided_due_times(cx.view(), &mut change.record);
        }
        // The last record of a change contains the key. If a crash happens before it is written,
        // the client's next attempt makes the whole change again.
        let is_last =
            !matches!(&change.then, OnApplied::Stored(then) if then.run_once == RunOnce::Wanted);
        if let Record::Finished(finished) = &change.record {
            self.dispatch.end_decided(finished.run);
        }
        if let Record::Operation(Operation::Remove(node)) = change.record {
            for record in self.dispatch.before_removal(cx.replica.state(), node, cx.now.wall) {
                cx.append(record, BY_NODE);
            }
        }
        let record = api::keyed(change.record, if is_last { change.key.clone() } else { None });
        let ChangeRequest { lock, actor, scope, key, then, .. } = change;
        self.changes.locked.insert(lock.clone());
        let request = Some(client.id);
        let late_at = cx.now.mono + OUTCOME_WAIT;
        let pending =
            PendingChange { request, late_at, lock, actor, scope, key, then, if_void: None };
        self.append_change(cx, record, pending);
    }

    /// Appends the record of a change, which gets its response when the record is applied.
    fn append_change(
        &mut self,
        cx: &mut LeaderContext<'_>,
        record: Record,
        pending: PendingChange,
    ) {
        let index = cx.append(record, &pending.actor);
        if let Some(key) = &pending.key {
            self.changes.keys.insert(key.text.clone(), index);
        }
        self.changes.pending.insert(index, pending);
    }

    /// The response to a change that can't be made at this moment.
    fn refusal_of_change(&self, view: View<'_>, change: &ChangeRequest) -> Option<Response> {
        let record = &change.record;
        if self.changes.pending.len() >= PENDING_MAX {
            return Some(overloaded());
        }
        if change.settle.is_some() && !view.is_registered() {
            // Due times of the job can be decided only when the registered nodes are known.
            let message = "this node has only just begun to lead; try again in a moment";
            return Some(api::unavailable(api::ErrorCode::Starting, message));
        }
        let schema = view.state().schema();
        if record.schema() > schema {
            return Some(not_upgraded());
        }
        if matches!(record, Record::Config(_)) && !view.replica.consensus().may_change_voters() {
            let message = "another change of the voters is not committed yet; try again";
            return Some(api::unavailable(api::ErrorCode::Overloaded, message));
        }
        let unpauses = matches!(record, Record::Operation(operation) if operation.unpauses())
            || extends_expired_pause(view, record);
        if unpauses && !may_unpause(view) {
            let message = "due times from before the pause are still being decided; try again";
            return Some(api::unavailable(api::ErrorCode::Overloaded, message));
        }
        // The change would skip due times that can't be decided.
        let skips = match record {
            Record::Operation(operation) => operation.pauses() || operation.unpauses(),
            _ => record.job_put().is_some_and(moves_mark),
        };
        if skips && !view.clock.is_trusted() {
            return Some(clock_untrusted());
        }
        None
    }

    /// Decides all due times of a job up to now, because its schedule is about to change. False if
    /// there are more than can be decided at once.
    pub(super) fn decide_due_times(
        &self,
        cx: &mut LeaderContext<'_>,
        job: JobId,
        disables: bool,
    ) -> bool {
        // What has become due on a full disk must not start later because the job was disabled.
        let withdraws = disables && self.full_since.is_some();
        if !withdraws && !cx.view().may_decide() {
            return true;
        }
        // A restored job may not have been read yet.
        if cx.scheduler.is_behind() {
            cx.scheduler.job_put(cx.replica.state(), job, &*cx.local.zones);
        }
        let is_reachable = |node| self.takes_new_runs(node, cx.now.mono);
        let decision = if withdraws {
            cx.scheduler.withdraw(cx.replica.state(), job, cx.now)
        } else {
            cx.scheduler.settle(cx.replica.state(), job, &is_reachable, cx.now)
        };
        for record in decision.records {
            cx.append(record, BY_SCHEDULER);
        }
        !decision.more
    }

    /// Lets a request wait if it has the `Idempotency-Key` of a change that is being made: it gets
    /// the same response. Returns all other requests.
    pub(crate) fn let_repeated_wait(
        &mut self,
        cx: &mut LeaderContext<'_>,
        client: ClientRequest,
    ) -> Option<ClientRequest> {
        let key = client.key();
        let first = key.and_then(|key| self.changes.pending.get(self.changes.keys.get(&*key)?));
        match first.map(|first| (first.request, first.lock.clone())) {
            None => return Some(client),
            Some((None, _)) => cx.reply(client.id, api::outcome_unknown()),
            Some((Some(_), lock)) => self.let_wait(cx, lock, client),
        }
        None
    }

    fn let_wait(&mut self, cx: &mut LeaderContext<'_>, lock: ChangeKey, client: ClientRequest) {
        if self.changes.waiting.len() < WAITING_MAX {
            let key = client.key().map(String::from);
            self.changes.waiting.push(WaitingChange { request: client.id, lock, key });
            cx.requests.wait_for_change(client);
        } else {
            cx.reply(client.id, overloaded());
        }
    }

    /// Takes the requests that wait for another change. Pass each to [`Leader::release`].
    pub(crate) fn take_waiting(&mut self) -> Vec<WaitingChange> {
        std::mem::take(&mut self.changes.waiting)
    }

    /// Returns the request if it can be handled now. Otherwise it goes on waiting.
    pub(crate) fn release(
        &mut self,
        replica: &Replica,
        waiting: WaitingChange,
    ) -> Option<RequestId> {
        let state = replica.state();
        let is_unsettled = |job: &Job| !replica.unapplied().is_settled(job.id, state);
        if self.is_locked(&waiting.lock) || waiting.lock.job(state).is_some_and(is_unsettled) {
            self.changes.waiting.push(waiting);
            return None;
        }
        Some(waiting.request)
    }

    /// Whether another change of `lock` or a restore is being made.
    pub(super) fn is_locked(&self, lock: &ChangeKey) -> bool {
        self.is_restoring() || self.changes.locked.contains(lock)
    }

    /// Responds to the request that waits for the record at `index`. First runs a job that the
    /// record has just created, if the client has requested it with `runoncreate`.
    pub(super) fn respond_applied(
        &mut self,
        cx: &mut LeaderContext<'_>,
        index: Index,
        change: &StateChange,
    ) {
        if self.changes.of_leader.front().is_some_and(|(at, _)| *at <= index)
            && let Some((_, lock)) = self.changes.of_leader.pop_front()
        {
            self.changes.locked.remove(&lock);
        }
        let Some(mut pending) = self.changes.pending.remove(&index) else { return };
        let is_void = matches!(change, StateChange::Void(_));
        if let OnApplied::Stored(stored) = &mut pending.then
            && stored.run_once == RunOnce::Wanted
            && !is_void
        {
            stored.run_once = RunOnce::No;
            let view = self.api_view(cx);
            let claim = match pending.lock.job(view.state) {
                Some(job) => api::claim_manually(&view, job),
                None => Err("it was deleted".into()),
            };
            match claim {
                Ok(record) => {
                    // By the time that the claim is void, the job may be gone.
                    let mut not_run = stored.clone();
                    not_run.warnings.push(NOT_RUN.to_owned());
                    let not_run = OnApplied::Stored(not_run);
                    let view = view.within(&pending.scope);
                    pending.if_void = Some(api::applied(&view, &pending.lock, not_run, index));
                    stored.run_once = RunOnce::Done;
                    pending.late_at = cx.now.mono + OUTCOME_WAIT;
                    let record = api::keyed(record, pending.key.clone());
                    return self.append_change(cx, record, pending);
                }
                Err(why) => stored.warnings.push(format!("runoncreate: {why}")),
            }
        }
        let PendingChange { request, lock, scope, key, then, if_void, .. } = pending;
        self.changes.locked.remove(&lock);
        if let Some(key) = key {
            self.changes.keys.remove(&key.text);
        }
        if let OnApplied::Leftovers(query) = then {
            return cx.responder().ask_leftovers(request, query);
        }
        let response = if is_void {
            if_void.unwrap_or_else(api::overtaken)
        } else {
            api::applied(&self.api_view(cx).within(&scope), &lock, then, index)
        };
        cx.reply(request, response);
    }

    /// Responds that the outcome is unknown, if a change has waited too long. Its job and its key
    /// stay locked, because it may still be applied.
    pub(super) fn respond_late(&mut self, cx: &mut LeaderContext<'_>) {
        let now = cx.now.mono;
        let Changes { pending, waiting, .. } = &mut self.changes;
        for pending in pending.values_mut().take_while(|pending| pending.late_at <= now) {
            let Some(request) = pending.request.take() else { continue };
            cx.reply(request, api::outcome_unknown());
            if let Some(key) = &pending.key {
                for repeated in
                    waiting.extract_if(.., |waiting| waiting.key.as_ref() == Some(&key.text))
                {
                    cx.reply(repeated.request, api::outcome_unknown());
                }
            }
        }
    }

    /// Refuses all requests that wait for another change, because the disk is full. Only repeated
    /// requests continue to wait for the response to the first one.
    pub(super) fn refuse_waiting(&mut self, cx: &mut LeaderContext<'_>) {
        let Changes { keys, waiting, .. } = &mut self.changes;
        let is_new = |waiting: &mut WaitingChange| {
            waiting.key.as_ref().is_none_or(|key| !keys.contains_key(key))
        };
        for refused in waiting.extract_if(.., is_new) {
            cx.reply(refused.request, disk_full(cx.health.space()));
        }
    }

    /// Responds to all changes, because this node no longer leads.
    pub(super) fn end_changes(&mut self, cx: &mut LeaderContext<'_>) {
        let Changes { pending, waiting, .. } = std::mem::take(&mut self.changes);
        for pending in pending.into_values() {
            cx.reply(pending.request, api::outcome_unknown());
        }
        for waiting in waiting {
            cx.reply(waiting.request, no_leader(NO_LONGER_LEADS));
        }
    }
}

/// Whether `record` would skip the due times since the end of a pause, which is still to be
/// recorded.
pub(super) fn extends_expired_pause(view: View<'_>, record: &Record) -> bool {
    let skips = match record {
        Record::Operation(operation) => operation.pauses(),
        _ => record
            .job_put()
            .is_some_and(|put| moves_mark(put) && view.state().job_named(&put.name).is_some()),
    };
    skips && view.has_pause_expired()
}

/// Whether the due times that are undecided before `put` can no longer be decided after it.
fn moves_mark(put: &JobPut) -> bool {
    put.mark.is_some() || put.facts.disabled
}

/// Whether all due times from before the pause are decided. Its end would skip the others.
pub(super) fn may_unpause(view: View<'_>) -> bool {
    !has_undecided_due_times(view) && !view.replica.unapplied().decides_due_times(view.state())
}

/// Whether there are due times or chained runs that still have to be decided.
pub(super) fn has_undecided_due_times(view: View<'_>) -> bool {
    let now = view.now.wall.second();
    // Due times that wait for a node will be decided soon. The restore must not skip them.
    view.scheduler.is_waiting()
        || view.scheduler.next_alarm().is_some_and(|due| due <= now)
        || view.scheduler.is_behind()
        || (view.state().has_claimable_fire() && view.state().paused().is_none())
}

/// Prevents an edit from making decided due times due again after the clock was set back a
/// little. Also keeps the due times that a pause has deferred through a brief suspension, as in a
/// deployment.
pub(super) fn keep_decided_due_times(view: View<'_>, record: &mut Record) {
    let Some(put) = record.job_put_mut() else { return };
    let Some(job) = view.state().job_named(&put.name) else { return };
    if let Some(mark) = put.mark
        && put.timing == *job.timing
        && view.scheduler.owes_from_before_disabling(view.state(), job, mark)
    {
        put.mark = None;
    }
    put.mark = rules::mark_after_edit(put.mark, view.scheduler.decided_until(job));
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use bellwether_base::time::Second;
    use bellwether_http::{Body, Method};
    use bellwether_job::{Catchup, Spec};
    use bellwether_scheduler::store::Record;

    use crate::Input;
    use crate::testing::{ask, at, every_second, node_after, records_of, sync, sync_one};

    /// A job was edited right after a start, when it had more undecided due times than are claimed
    /// at once. The edit skipped the others, and they were not recorded.
    #[test]
    fn a_change_waits_until_all_due_times_of_the_job_are_decided() {
        let all = Spec { catchup: Catchup::All, catchup_max: 10_000, ..every_second() };
        for (change, owed) in [
            (r#"{"schedule": "@manually"}"#, 350),
            (r#"{"disabled": true}"#, 350),
            (r#"{"note": "other"}"#, 350),
            (r#"{"schedule": "@manually"}"#, 100),
            (r#"{"schedule": "@manually"}"#, 1),
        ] {
            let mut node = node_after(records_of(&all), owed);
            let mut answers = Vec::new();
            // This is the earliest moment at which a change is possible.
            while !node.leads() {
                assert!(sync_one(&mut node, &mut answers), "it leads at last");
            }
            ask(&mut node, Method::Patch, "/v1/jobs/a", change);
            answers.extend(sync(&mut node));
            let statuses: Vec<u16> = answers.iter().map(|answer| answer.status).collect();
            assert_matches!(statuses[..], [200..=299], "{change}");
            let job = node.state().job_named("a").unwrap();
            assert_eq!(job.executions().count() as i64, owed, "{change} after {owed} s");
            assert_eq!(job.decided_until, at(owed).wall.second(), "{change} after {owed} s");
        }
    }

    #[test]
    fn a_job_that_is_enabled_as_of_a_past_time_catches_up_and_repeats_nothing() {
        let all = Spec { catchup: Catchup::All, ..every_second() };
        for (since, pauses, wanted) in [
            (None, false, &[1, 2, 9][..]),
            (Some(5), false, &[1, 2, 6, 7, 8, 9]),
            (Some(0), false, &[1, 2, 3, 4, 5, 6, 7, 8, 9]),
            (Some(3_600), false, &[1, 2, 9]),
            (Some(0), true, &[1, 2, 7, 8, 9]),
        ] {
            let mut node = node_after(records_of(&all), 0);
            sync(&mut node);
            let time =
                |since| format!("?since={}", bellwether_cron::civil::format_utc(at(since).wall));
            let enable = format!("/v1/jobs/a/enable{}", since.map_or_else(String::new, time));
            let mut requests = vec![(2, "/v1/jobs/a/disable")];
            if pauses {
                requests.extend([(4, "/v1/pause"), (6, "/v1/unpause?skip")]);
            }
            requests.extend([(8, &*enable), (9, &*enable)]);
            for (second, target) in requests {
                node.handle(Input::Tick, at(second));
                sync(&mut node);
                ask(&mut node, Method::Post, target, "");
                assert_eq!(sync(&mut node)[0].status, 200, "{target}");
            }
            let job = node.state().job_named("a").unwrap();
            let seconds = |due: Second| due - at(0).wall.second();
            let fired: Vec<i64> = job.executions().filter_map(|run| run.due).map(seconds).collect();
            assert_eq!(fired, wanted, "{enable} {pauses}");
        }
    }

    #[test]
    fn requests_that_change_nothing_are_answered_after_earlier_changes_and_without_a_record() {
        let mut node = node_after(records_of(&every_second()), 0);
        sync(&mut node);
        ask(&mut node, Method::Patch, "/v1/jobs/a", r#"{"owner":"x"}"#);
        ask(&mut node, Method::Patch, "/v1/jobs/a", r#"{"owner":"x"}"#);
        ask(&mut node, Method::Delete, "/v1/jobs/a?dry-run", "");
        ask(&mut node, Method::Post, "/v1/jobs/b?dry-run", "");
        let index = node.state().applied().0;
        let answers = sync(&mut node);
        let unchanged = |answer: &bellwether_http::Response| {
            answer.headers.iter().any(|(name, _)| *name == "X-Unchanged")
        };
        let shown: Vec<_> =
            answers.iter().map(|answer| (answer.status, unchanged(answer))).collect();
        assert_eq!(shown, [(404, false), (201, false), (201, true), (200, false)]);
        assert_eq!(node.state().applied().0, index + 1);
        assert!(node.state().job_named("a").is_some());
    }

    /// An ephemeral job is deleted like this, when an earlier run of it succeeds.
    #[test]
    fn a_job_that_is_deleted_before_its_run_on_create_is_reported_as_stored() {
        let mut node = node_after(records_of(&every_second()), 0);
        sync(&mut node);
        let job = node.state().job_named("a").unwrap().id;
        ask(&mut node, Method::Patch, "/v1/jobs/a?runoncreate", r#"{"owner":"x"}"#);
        node.append(Record::JobDelete { job, kill: false }, "test");
        let answers = sync(&mut node);
        let Body::Bytes(body) = &answers[0].body else { panic!("{answers:?}") };
        let body = String::from_utf8_lossy(body);
        assert_eq!(answers[0].status, 201, "{body}");
        assert!(body.contains(r#""owner":"x""#) && body.contains(super::NOT_RUN), "{body}");
    }

    /// An expired job got a later end, or none. The due times since its old end were caught up and
    /// counted as missed.
    #[test]
    fn a_job_with_a_later_end_does_not_catch_up_the_time_after_its_old_end() {
        for (expired, change) in [
            (10, r#"{"expires_at": null}"#),
            (10, r#"{"expires_at": "2027-01-01T00:00:00Z"}"#),
            (995, r#"{"expires_at": null}"#),
        ] {
            let spec = Spec { expires_at: Some(at(expired).wall), ..every_second() };
            let mut node = node_after(records_of(&spec), 1_000);
            sync(&mut node);
            let before = node.state().job_named("a").unwrap().clone();
            ask(&mut node, Method::Patch, "/v1/jobs/a", change);
            let statuses: Vec<u16> = sync(&mut node).iter().map(|answer| answer.status).collect();
            assert_matches!(statuses[..], [200..=299], "{change}");
            let after = node.state().job_named("a").unwrap();
            let missed = [after, &before].map(|job| job.counts().missed_count);
            assert_eq!(missed[0], missed[1], "{change} after {expired} s");
            assert_eq!(after.executions().count(), before.executions().count(), "{change}");
            node.handle(Input::Tick, at(1_001));
            sync(&mut node);
            let newest = node.state().job_named("a").unwrap().executions().last();
            assert_eq!(newest.unwrap().due, Some(at(1_001).wall.second()));
        }
    }

    /// A job was edited when the record that ended a pause was not applied yet. The state was still
    /// paused, so due times since the end of the pause were lost.
    #[test]
    fn a_change_waits_until_the_end_of_a_pause_is_applied() {
        let mut node = node_after(records_of(&every_second()), 0);
        sync(&mut node);
        node.handle(Input::Tick, at(5));
        sync(&mut node);
        ask(&mut node, Method::Post, "/v1/pause", "");
        sync(&mut node);
        node.handle(Input::Tick, at(10));
        ask(&mut node, Method::Post, "/v1/unpause", "");
        node.handle(Input::Tick, at(15));
        ask(&mut node, Method::Patch, "/v1/jobs/a", r#"{"schedule": "@manually"}"#);
        let statuses: Vec<u16> = sync(&mut node).iter().map(|answer| answer.status).collect();
        assert_eq!(statuses, [200, 201]);
        let job = node.state().job_named("a").unwrap();
        let seconds = |due: Second| due.0 - at(0).wall.second().0;
        let fired: Vec<i64> = job.executions().filter_map(|run| run.due).map(seconds).collect();
        assert_eq!(fired, [1, 2, 3, 4, 5, 11, 12, 13, 14, 15]);
    }

    /// A job was edited while a node was being drained. Its due times were claimed for that node,
    /// so the claims were void, and then the edit skipped these due times.
    #[test]
    fn a_change_waits_until_the_draining_of_a_node_is_applied() {
        let mut node = node_after(records_of(&every_second()), 0);
        sync(&mut node);
        ask(&mut node, Method::Post, "/v1/members/n/drain", "");
        node.now = at(5);
        ask(&mut node, Method::Patch, "/v1/jobs/a", r#"{"schedule": "@manually"}"#);
        let statuses: Vec<u16> = sync(&mut node).iter().map(|answer| answer.status).collect();
        assert_eq!(statuses, [200, 201]);
        let job = node.state().job_named("a").unwrap();
        assert_eq!((job.executions().count(), job.counts().missed_count), (0, 5));
    }

    /// The claim of a due time was applied while a node was still being drained. The job was never
    /// due again.
    #[test]
    fn a_job_goes_on_if_a_node_is_drained_while_a_due_time_is_claimed() {
        let mut node = node_after(records_of(&every_second()), 0);
        sync(&mut node);
        node.handle(Input::Tick, at(1));
        ask(&mut node, Method::Post, "/v1/members/n/drain", "");
        sync(&mut node);
        ask(&mut node, Method::Post, "/v1/members/n/undrain", "");
        sync(&mut node);
        for second in 2..=5 {
            node.handle(Input::Tick, at(second));
            sync(&mut node);
        }
        let job = node.state().job_named("a").unwrap();
        assert_eq!((job.executions().count(), job.counts().missed_count), (5, 0));
    }

    /// Two due times were claimed while a node was being drained. The first claim was void, because
    /// it was for that node. The second was for another node, so the first due time was lost.
    #[test]
    fn nothing_is_claimed_until_the_draining_of_a_node_is_applied() {
        let mut node = node_after(records_of(&every_second()), 0);
        sync(&mut node);
        ask(&mut node, Method::Post, "/v1/members/n/drain", "");
        let appended = node.replica.unapplied().len();
        node.handle(Input::Tick, at(2));
        assert_eq!(node.replica.unapplied().len(), appended, "it waits");
        sync(&mut node);
        let job = node.state().job_named("a").unwrap();
        assert_eq!((job.executions().count(), job.counts().missed_count), (0, 2));
    }
}
