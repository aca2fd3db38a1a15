//! Writes the requests that leave no record to the audit log, and lets clients search that log.

use bellwether_api::{self as api, ApiAction};
use bellwether_base::ident::RequestId;
use bellwether_http::Response;
use bellwether_scheduler::audit::{Actor, AuditQuery, AuditTask, NodeEvent, RefusedRequest};

use super::table::{AuditedRequest, Origin};
use super::{Requests, Responder};
use crate::effect::Effect;

/// Most searches that wait for the archive.
const SEARCHES_MAX: usize = 16;

impl Requests {
    /// Notes that the client of a request is gone, so that no response refuses it.
    pub(crate) fn client_gone(&mut self, id: RequestId) {
        if let Some(open) = self.table.get_mut(id)
            && let Origin::Client(attempt) = &mut open.origin
        {
            *attempt = None;
        }
    }
}

impl Responder<'_> {
    /// Logs a refused request.
    pub(crate) fn audit_refusal(&mut self, who: &Actor, request: RefusedRequest) {
        if let Some(entry) = self.requests.refusals.add(&who.to_string(), request, self.view.now) {
            self.effects.push(Effect::Audit(AuditTask::Refuse(entry)));
        }
    }

    /// Logs `action`, which this node is about to carry out, if the journal will not show it.
    pub(crate) fn audit_action(&mut self, who: &Actor, action: &ApiAction) {
        let mut note = String::new();
        if let ApiAction::Transfer(Some(to)) = action
            && let Some(member) = self.view.state().member(*to)
        {
            note = format!("to {}", member.name);
        }
        if let Some(action) = action.node_action() {
            let actor = Some(who.to_string());
            let event = NodeEvent::Action { actor, action, note };
            self.effects.push(Effect::Audit(AuditTask::Note(self.view.now.wall, event)));
        }
    }

    /// Writes the entries for the refused requests that were only counted so far, if that is due.
    pub(crate) fn flush_refusals(&mut self) {
        let Some(due) = self.requests.refusals.poll_timeout() else { return };
        if due <= self.view.now.mono || self.view.lifecycle.is_leaving() {
            for entry in self.requests.refusals.end_window(self.view.now.wall) {
                self.effects.push(Effect::Audit(AuditTask::Refuse(entry)));
            }
        }
    }

    /// Lets the archive search for a client.
    pub(crate) fn search_audit(&mut self, id: RequestId, query: Box<AuditQuery>) {
        if self.requests.audit_searches >= SEARCHES_MAX {
            let message = "too many searches of the audit log are waiting; try again";
            return self.reply(id, api::unavailable(api::ErrorCode::Overloaded, message));
        }
        self.requests.audit_searches += 1;
        self.effects.push(Effect::Audit(AuditTask::Search(id, query)));
    }

    /// Responds with what the archive has found.
    pub(crate) fn audit_searched(&mut self, id: RequestId, page: Response) {
        self.requests.audit_searches = self.requests.audit_searches.saturating_sub(1);
        self.reply(id, page);
    }

    /// Logs a request if its response refuses the caller.
    pub(super) fn audit_response(&mut self, attempt: &AuditedRequest, response: &Response) {
        if let Some(request) = attempt.line.refusal(response, &attempt.scope, self.view.state()) {
            self.audit_refusal(&attempt.actor, request);
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_api::{Caller, CallerOrigin};
    use bellwether_http::{Body, Method, Request};
    use bellwether_scheduler::audit::Refusal;

    use super::*;
    use crate::requests::{ClientRequest, REQUESTS_MAX};
    use crate::testing::{answered, ask, at, every_second, node_after, records_of, sync};
    use crate::{Input, Node};

    fn node() -> Node {
        let mut node = node_after(records_of(&every_second()), 0);
        sync(&mut node);
        node
    }

    fn tasks(node: &mut Node) -> Vec<AuditTask> {
        let task = |effect| if let Effect::Audit(task) = effect { Some(task) } else { None };
        std::iter::from_fn(|| node.poll_effect()).filter_map(task).collect()
    }

    #[test]
    fn too_many_searches_are_refused() {
        let mut node = node();
        for _ in 0..=SEARCHES_MAX {
            ask(&mut node, Method::Get, "/v1/audit/changes", "");
        }
        assert_eq!(answered(&mut node), ["503 overloaded"]);
        assert_eq!(tasks(&mut node).len(), SEARCHES_MAX);
    }

    #[test]
    fn a_request_is_remembered_until_its_response_and_only_a_refusal_is_logged() {
        let mut node = node();
        let request = Request {
            method: Method::Delete,
            path: "/".repeat(400),
            query: vec![("token".into(), "secret".into())],
            headers: bellwether_http::Headers::default(),
            body: Vec::new(),
            host: None,
            version_10: false,
        };
        let peer = Caller::new(None, "eve", CallerOrigin::Network);
        for id in (0..=REQUESTS_MAX as u64).map(RequestId) {
            let client =
                ClientRequest { id, caller: peer.clone(), request: request.clone().into() };
            assert_eq!(node.responder().open(&client), id.0 < REQUESTS_MAX as u64);
        }
        assert_eq!(answered(&mut node), ["503 overloaded"]);
        node.requests.client_gone(RequestId(2));
        for (id, status) in [(1, 404), (2, 401), (3, 403), (4, 403)] {
            node.responder().reply(RequestId(id), Response::new(status, Body::Empty));
        }
        assert_eq!(node.requests.open_count(), REQUESTS_MAX - 4);
        let line = format!("DELETE {}", "/".repeat(200));
        let request = RefusedRequest { line, status: 403, ..RefusedRequest::default() };
        let refusal = Refusal { wall: at(0).wall, actor: "eve".into(), request, count: 1 };
        assert_eq!(tasks(&mut node), [AuditTask::Refuse(refusal.clone())]);
        node.handle(Input::Stop, at(0));
        assert_eq!(tasks(&mut node), [AuditTask::Refuse(refusal)], "the repetition is not lost");
    }
}
