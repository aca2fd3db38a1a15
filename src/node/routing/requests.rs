//! Passes requests to the API, and then to the part that responds or lets them wait.

use bellwether_api::{self as api, ApiAction};
use bellwether_base::exec::output::OutputPart;
use bellwether_base::ident::{Index, NodeId, RequestId, StreamId};
use bellwether_http::{BodyPiece, Response};
use bellwether_scheduler::store::{Operation, Record, State};

use crate::Node;
use crate::effect::{DiskSpace, Effect, PeerMessage, Produced};
use crate::output_reader::OutputsFor;
use crate::requests::ClientRequest;
use crate::unavailable::{disk_full, handing_over, stopping, voters_full};

impl Node {
    /// Appends the next piece of a large response to `buf`. The piece may be empty. Call this when
    /// the socket has accepted the previous piece, and after [`Effect::StreamReady`]. Poll the
    /// effects afterwards.
    pub fn produce(&mut self, id: StreamId, buf: &mut Vec<u8>) -> Produced {
        self.responder().produce(id, buf)
    }

    /// Responds to an open request, or lets it wait. Returns whether the response was there at once
    /// and nothing has changed.
    pub(super) fn handle_request(&mut self, client: ClientRequest) -> bool {
        let id = client.id;
        if self.responder().refuse_revoked(id) || self.responder().refuse_misdirected(id) {
            return false;
        }
        let client = match self.leading() {
            Some((leader, mut cx)) => leader.let_repeated_wait(&mut cx, client),
            None => Some(client),
        };
        let Some(client) = client else { return false };
        let action = api::handle(self.responder().api_view(), &client.request, &client.caller);
        let mut stale = None;
        if !self.leads() && !matches!(action, ApiAction::Forward) {
            stale = api::staleness(&self.responder().api_view(), &client.request);
        }
        self.requests.set_stale(id, stale);
        // The body of a refused caller is not parsed.
        if !matches!(&action, ApiAction::Now(response) if response.status >= 400) {
            self.requests.note_ignored(&client);
        }
        let is_immediate = matches!(action, ApiAction::Now(_));
        match self.refusal(&action) {
            Some(response) => self.responder().reply(id, response),
            None => self.carry_out(client, action),
        }
        is_immediate
    }

    /// The response if this node can't carry out `action` at the moment.
    fn refusal(&self, action: &ApiAction) -> Option<Response> {
        let is_change = match action {
            ApiAction::Change(_) => true,
            // A follower only passes it on.
            ApiAction::Restore(_) => self.leads(),
            _ => false,
        };
        let space = self.health.space();
        let has_space = match action {
            ApiAction::Change(change) => has_space_for(&change.record, self.state(), space),
            _ => space == DiskSpace::Enough,
        };
        let is_leave = matches!(action, ApiAction::Leave);
        let is_transfer = matches!(action, ApiAction::Transfer(_));
        if (is_change || is_leave || is_transfer) && self.lifecycle.is_leaving() {
            Some(stopping())
        } else if is_change && self.lifecycle.is_handing_over() {
            Some(handing_over())
        } else if (is_change || is_leave) && !has_space {
            Some(disk_full(space))
        } else if is_change && self.view().lacks_writers() && adds_work(action, self.state()) {
            Some(voters_full())
        } else {
            None
        }
    }

    fn carry_out(&mut self, client: ClientRequest, action: ApiAction) {
        let id = client.id;
        self.responder().audit_action(&client.caller.who, &action);
        match action {
            ApiAction::Now(response) => self.responder().reply(id, response),
            ApiAction::Stream(head, body) => self.responder().reply_stream(id, head, body),
            ApiAction::Output(wanted) => self.responder().begin_output(id, wanted),
            ApiAction::Leftovers(query) => self.responder().ask_leftovers(Some(id), query),
            ApiAction::Audit(query) => self.responder().search_audit(id, query),
            ApiAction::Metrics if client.caller.scope().is_limited() => {
                self.responder().begin_scoped_scrape(id, client.caller.scope().clone());
            }
            ApiAction::Metrics => self.effects.push(Effect::Measure(id)),
            ApiAction::LeaderMetrics => self.responder().forward_streamed(client),
            ApiAction::Consistent => {
                self.responder().read(client).confirm(&mut self.replica, self.now);
            }
            ApiAction::Later => self.responder().read_after_next_record(client),
            ApiAction::Wait(wait) => {
                if let Some(client) = self.responder().want_run_end(client, wait) {
                    self.handle_request(client);
                }
            }
            ApiAction::IncrementalRead(incremental) => {
                self.responder().read_in_steps(id, incremental);
            }
            ApiAction::Leave => self.leave(id),
            ApiAction::Forward => self.responder().forward(client),
            ApiAction::ForwardOnce => self.responder().forward_once(client),
            ApiAction::Change(change) => match self.leading() {
                Some((leader, mut cx)) => leader.make_change(&mut cx, client, *change),
                None => self.responder().forward(client),
            },
            ApiAction::Restore(restore) => match self.leading() {
                Some((leader, mut cx)) => {
                    leader.begin_restore(&mut cx, id, restore, client.request.body);
                }
                None => self.responder().forward_streamed(client),
            },
            ApiAction::Transfer(to) => match self.leading() {
                Some((leader, mut cx)) => leader.hand_over(&mut cx, to, Some(id)),
                None => self.responder().forward_once(client),
            },
            ApiAction::TestNotifications(test) => match self.leading() {
                Some((leader, mut cx)) => leader.test_notifications(&mut cx, id, test),
                None => self.responder().forward_once(client),
            },
        }
    }

    /// Continues the requests and responses that have waited for something other than a change.
    pub(super) fn continue_requests(&mut self) {
        let mut responder = self.responder();
        responder.release_held();
        responder.give_up_bodies();
        responder.settle_forwarded();
        let mut resumed = 0;
        while let Some(client) = self.requests.next_to_resume(resumed, self.now.mono) {
            self.handle_request(client);
            resumed += 1;
        }
        for number in self.responder().due_reads() {
            if let Some(client) = self.responder().finish_read(number) {
                self.handle_request(client);
            }
        }
        let mut responder = self.responder();
        responder.end_run_waits();
        responder.continue_outputs();
        responder.continue_leftovers();
        responder.flush_refusals();
    }

    /// Handles the requests that no longer have to wait for another change.
    pub(super) fn retry_waiting_changes(&mut self) {
        let Some(leader) = &mut self.leader else { return };
        for waiting in leader.take_waiting() {
            if let Some(leader) = &mut self.leader
                && let Some(id) = leader.release(&self.replica, waiting)
                && let Some(client) = self.requests.resume(id)
            {
                self.handle_request(client);
            }
        }
    }

    pub(super) fn receive_body(&mut self, id: RequestId, piece: Option<BodyPiece>) {
        if piece.is_none() {
            self.requests.client_gone(id);
        }
        if let Some((leader, mut cx)) = self.leading()
            && leader.restores(id)
        {
            return leader.receive_restore_piece(&mut cx, id, piece);
        }
        let mut responder = self.responder();
        responder.stop_waiting(id);
        responder.pass_body(id, piece);
    }

    /// Passes the outputs that the disk has read to whatever has requested them.
    pub(super) fn outputs_read(
        &mut self,
        reader: OutputsFor,
        outputs: Vec<(Index, Option<Vec<u8>>)>,
    ) {
        match reader {
            OutputsFor::Response(stream) => self.responder().outputs_read(stream, outputs),
            OutputsFor::Notification(read) => {
                if let Some((leader, mut cx)) = self.leading() {
                    leader.notification_outputs(&mut cx, read, &outputs);
                }
            }
        }
    }

    /// Passes a part of an output that this node has kept to the node that has requested it.
    pub(super) fn spool_read(&mut self, to: NodeId, number: u64, part: OutputPart) {
        if to == self.local.me() {
            self.output_received(to, number, part);
        } else {
            self.effects.send(to, PeerMessage::OutputPart(number, part));
        }
    }

    /// Passes a part of an output to the response or the mail that waits for it.
    pub(super) fn output_received(&mut self, from: NodeId, number: u64, part: OutputPart) {
        match OutputsFor::from(StreamId(number)) {
            OutputsFor::Response(_) => self.responder().output_received(from, number, part),
            OutputsFor::Notification(_) => {
                if let Some((leader, mut cx)) = self.leading() {
                    leader.mailed_part_received(&mut cx, from, number, &part);
                }
            }
        }
    }
}

fn has_space_for(record: &Record, state: &State, space: DiskSpace) -> bool {
    match space {
        DiskSpace::Enough => true,
        DiskSpace::Low => stops_work(record, state) || starts_work(record, state),
        DiskSpace::Full => stops_work(record, state),
    }
}

/// Whether a change would use the last space of other voters for jobs or runs. Changes of the
/// cluster may be the way out.
fn adds_work(action: &ApiAction, state: &State) -> bool {
    let ApiAction::Change(change) = action else { return true };
    matches!(
        change.record,
        Record::Claim(_) | Record::JobPut(_) | Record::Withdrawal(_) | Record::LatePut(_)
    ) && !stops_work(&change.record, state)
}

/// Whether a change starts runs or lets them start again. A job may be what frees the disk.
fn starts_work(record: &Record, state: &State) -> bool {
    match record {
        Record::Claim(_)
        | Record::Operation(
            Operation::Unpause | Operation::UnpauseSkipping | Operation::Drain(_, false),
        ) => true,
        Record::JobPut(put) | Record::Withdrawal(put) => {
            !put.facts.disabled && state.job_named(&put.name).is_some_and(|job| job.facts.disabled)
        }
        _ => false,
    }
}

/// Whether a change ends runs or prevents them. The last space is kept for these, because a job may
/// be what fills the disk.
fn stops_work(record: &Record, state: &State) -> bool {
    match record {
        Record::Operation(operation) => matches!(
            operation,
            Operation::Kill(_)
                | Operation::KillLeftovers(..)
                | Operation::Drain(_, true)
                | Operation::DrainUntil(..)
                | Operation::Pause(_)
                | Operation::PauseUntil(..)
                | Operation::PauseSkipping(..)
                | Operation::Silence(..)
        ),
        Record::JobPut(put) | Record::Withdrawal(put) => {
            put.facts.disabled && state.job_named(&put.name).is_some_and(|job| !job.facts.disabled)
        }
        Record::JobDelete { .. } => true,
        _ => false,
    }
}
