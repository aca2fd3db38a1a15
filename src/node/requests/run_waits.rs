//! Requests that start a run and wait for its end.
//!
//! Any server can wait, because it sees the end in its own state. The request is first handled like
//! one that does not wait. Its response then is not sent, but says which runs to wait for.

use std::collections::BTreeMap;

use bellwether_api::{self as api, RunWait};
use bellwether_base::ident::{Index, JobId, RequestId};
use bellwether_base::time::Mono;
use bellwether_http::Response;

use super::Responder;
use super::table::{ClientRequest, Wait};
use crate::effect::Effect;
use crate::unavailable::overloaded_by;

/// Most requests that wait for the end of a run.
const WAITS_MAX: usize = 1_000;

/// The requests that wait for the end of a run.
#[derive(Debug, Default)]
pub(super) struct RunWaits {
    waiting: BTreeMap<RequestId, Waiter>,
    /// The newest record that was applied when the runs were last looked at.
    seen: Index,
}

#[derive(Clone, Copy, Debug)]
struct Waiter {
    until: Mono,
    /// The runs; `None` until they are claimed.
    runs: Option<(JobId, Index)>,
}

impl RunWaits {
    /// When [`Responder::end_run_waits`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        let waiting = self.waiting.values().filter(|waiter| waiter.runs.is_some());
        waiting.map(|waiter| waiter.until).min()
    }
}

impl Responder<'_> {
    /// Notes that a client wants the end of the run that it starts. Returns the request to be
    /// handled as one that does not wait; `None` if it is refused.
    pub(crate) fn want_run_end(
        &mut self,
        mut client: ClientRequest,
        wait: Box<RunWait>,
    ) -> Option<ClientRequest> {
        client.request.query.retain(|(key, _)| key != api::WAIT);
        // The node that has forwarded the request does not wait long enough.
        if self.requests.table.forwarder(client.id).is_some() {
            return Some(client);
        }
        if self.requests.run_waits.waiting.len() >= WAITS_MAX {
            self.reply(client.id, overloaded_by("too many requests wait for runs"));
            return None;
        }
        let until = self.view.now.mono + wait.time;
        self.requests.table.get_mut(client.id)?.run_wait = Some(wait);
        self.requests.run_waits.waiting.insert(client.id, Waiter { until, runs: None });
        Some(client)
    }

    /// Lets a request wait for the runs that `response` names, if its client wants that. Returns
    /// whether it waits, so that this response is not sent.
    pub(super) fn begin_run_wait(&mut self, id: RequestId, response: &Response) -> bool {
        let run_waits = &mut self.requests.run_waits;
        let Some(waiter) = run_waits.waiting.remove(&id) else { return false };
        let Some(open) = self.requests.table.get_mut(id) else { return false };
        let Some(wait) = open.run_wait.take() else { return false };
        let job = self.view.state().job_named(&wait.job);
        let Some((job, group)) = job.zip(api::group_of(response)) else { return false };
        open.wait = Wait::RunEnd(wait);
        run_waits.waiting.insert(id, Waiter { runs: Some((job.id, group)), ..waiter });
        run_waits.seen = Index(0);
        // The agent reports with the body that the client is gone.
        self.effects.push(Effect::ReadBody(id));
        true
    }

    /// Responds to the requests whose runs have ended, and to those that have waited long enough.
    pub(crate) fn end_run_waits(&mut self) {
        let state = self.view.state();
        let applied = state.applied();
        let now = self.view.now.mono;
        let is_late = self.requests.run_waits.poll_timeout().is_some_and(|until| until <= now);
        let is_leaving = self.view.lifecycle.is_leaving();
        if self.requests.run_waits.seen == applied && !is_late && !is_leaving {
            return;
        }
        self.requests.run_waits.seen = applied;
        let is_due = |waiter: &Waiter| {
            waiter.runs.is_some_and(|(job, group)| {
                is_leaving || waiter.until <= now || state.fire(job, group).is_none()
            })
        };
        let due = self.requests.run_waits.waiting.iter().filter(|(_, waiter)| is_due(waiter));
        for id in due.map(|(&id, _)| id).collect::<Vec<_>>() {
            self.stop_waiting(id);
        }
    }

    /// Responds to a request with the present state of its runs, if it waits for them. The client
    /// may be gone, or has said that it sends nothing more.
    pub(crate) fn stop_waiting(&mut self, id: RequestId) {
        let waiting = &mut self.requests.run_waits.waiting;
        let Some(runs) = waiting.get(&id).and_then(|waiter| waiter.runs) else { return };
        waiting.remove(&id);
        if let Wait::RunEnd(wait) = self.requests.table.take_wait(id) {
            let (head, body) = api::runs_of_group(self.view.state(), runs, &wait);
            self.reply_stream(id, head, Box::new(body));
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_http::Method;

    use super::*;
    use crate::testing::{answered, ask, at, every_second, node_after, records_of, sync};
    use crate::{Input, Node};

    const RUN: &str = "/v1/jobs/a/run?wait=5s";

    /// A node with a job that only runs by hand. It has no launcher, so that no run ends.
    fn node() -> Node {
        let mut spec = every_second();
        spec.schedule = "@manually".into();
        let mut node = node_after(records_of(&spec), 0);
        sync(&mut node);
        node
    }

    /// The status of the answers after `input` at this many seconds.
    fn statuses(node: &mut Node, input: Input, seconds: i64) -> Vec<u16> {
        node.handle(input, at(seconds));
        sync(node).iter().map(|answer| answer.status).collect()
    }

    #[test]
    fn a_client_waits_until_the_time_is_over_or_it_is_gone_or_the_node_stops() {
        for (input, seconds, status) in [
            (Input::Tick, 4, None),
            (Input::Tick, 5, Some(202)),
            (Input::Body(RequestId(1), None), 1, Some(202)),
            (Input::Body(RequestId(2), None), 1, None),
            (Input::Stop, 1, Some(202)),
        ] {
            let mut node = node();
            ask(&mut node, Method::Post, RUN, "");
            assert!(sync(&mut node).is_empty(), "the run has not ended");
            let what = format!("{input:?} after {seconds} s");
            assert_eq!(statuses(&mut node, input, seconds), status.as_slice(), "{what}");
            assert_eq!(node.requests.run_waits.waiting.is_empty(), status.is_some(), "{what}");
        }
    }

    #[test]
    fn a_request_that_starts_nothing_does_not_wait() {
        for (request, wanted) in [
            ("/v1/jobs/none/run?wait=5s", "404 not_found"),
            ("/v1/jobs/a/run?wait=5", "400 bad_query"),
            ("/v1/jobs/a/run?wait=61m", "400 bad_query"),
        ] {
            let mut node = node();
            ask(&mut node, Method::Post, request, "");
            assert_eq!(answered(&mut node), [wanted], "{request}");
            assert!(node.requests.run_waits.waiting.is_empty());
        }
    }

    #[test]
    fn too_many_waiting_requests_are_refused_and_start_nothing() {
        let mut node = node();
        ask(&mut node, Method::Post, RUN, "");
        sync(&mut node);
        let runs = node.state().open_runs().len();
        for number in 2..=WAITS_MAX as u64 {
            let waiter = node.requests.run_waits.waiting[&RequestId(1)];
            node.requests.run_waits.waiting.insert(RequestId(number), waiter);
        }
        ask(&mut node, Method::Post, RUN, "");
        assert_eq!(answered(&mut node), ["503 overloaded"]);
        sync(&mut node);
        assert_eq!(node.state().open_runs().len(), runs);
    }
}
