//! Requests that start a run and wait for its end.
//!
//! Any server can wait, because it sees the end in its own state. The request is first handled like
//! one that does not wait. Its answer then is not sent, but says which runs to wait for.

use std::collections::BTreeMap;

use bellwether_api::{self as api, RunWait};
use bellwether_base::ident::{Index, JobId, RequestId};
use bellwether_base::time::Mono;
use bellwether_http::Response;

use super::leader::Leader;
use super::unavailable::overloaded_by;
use super::{ClientRequest, Core, Effect, Leaving};

/// Most requests that wait for the end of a run.
const WAITS_MAX: usize = 1_000;

/// The requests that wait for the end of a run.
#[derive(Debug, Default)]
pub(super) struct RunWaits {
    waiting: BTreeMap<RequestId, Waiter>,
    /// The newest record that was applied when the runs were last looked at.
    seen: Index,
}

#[derive(Debug)]
struct Waiter {
    wait: RunWait,
    until: Mono,
    /// The runs; `None` until they are claimed.
    runs: Option<(JobId, Index)>,
}

impl RunWaits {
    /// When [`Core::answer_ended`] must be called at the latest.
    pub(super) fn poll_timeout(&self) -> Option<Mono> {
        let waiting = self.waiting.values().filter(|waiter| waiter.runs.is_some());
        waiting.map(|waiter| waiter.until).min()
    }
}

impl Core {
    /// Starts a run for a client, who gets the answer when the run has ended.
    pub(super) fn run_and_wait(
        &mut self,
        leader: Option<&mut Leader>,
        mut asked: ClientRequest,
        wait: RunWait,
    ) {
        asked.request.query.retain(|(key, _)| key != api::WAIT);
        // The node that has forwarded the request does not wait long enough.
        if !Self::is_forwarded(asked.id) {
            if self.run_waits.waiting.len() >= WAITS_MAX {
                return self.reply(asked.id, overloaded_by("too many requests wait for runs"));
            }
            let until = self.now.mono + wait.time;
            self.run_waits.waiting.insert(asked.id, Waiter { wait, until, runs: None });
        }
        self.request(leader, asked);
    }

    /// Holds back the answer to a request that has started a run and waits for its end. Returns all
    /// other answers.
    pub(super) fn hold_until_end(&mut self, id: RequestId, response: Response) -> Option<Response> {
        let Some(waiter) = self.run_waits.waiting.get_mut(&id) else { return Some(response) };
        let group = api::group_of(&response).filter(|_| waiter.runs.is_none());
        let job = self.state.job_named(&waiter.wait.job);
        let Some((job, group)) = job.zip(group) else {
            self.run_waits.waiting.remove(&id);
            return Some(response);
        };
        waiter.runs = Some((job.id, group));
        self.run_waits.seen = Index(0);
        // The answer to this is that the client is gone.
        self.effects.push_back(Effect::ReadBody(id));
        None
    }

    /// Answers the requests whose runs have ended, and those that have waited long enough.
    pub(super) fn answer_ended(&mut self) {
        let applied = self.state.applied();
        let now = self.now.mono;
        let is_late = self.run_waits.poll_timeout().is_some_and(|until| until <= now);
        let is_leaving = self.leaving != Leaving::No;
        if self.run_waits.seen == applied && !is_late && !is_leaving {
            return;
        }
        self.run_waits.seen = applied;
        let is_due = |waiter: &Waiter| {
            waiter.runs.is_some_and(|(job, group)| {
                is_leaving || waiter.until <= now || self.state.fire(job, group).is_none()
            })
        };
        let due = self.run_waits.waiting.iter().filter(|(_, waiter)| is_due(waiter));
        for id in due.map(|(&id, _)| id).collect::<Vec<_>>() {
            self.stop_waiting(id);
        }
    }

    /// Answers a request with the present state of its runs, if it waits for them. The client may
    /// be gone, or has said that it sends nothing more.
    pub(super) fn stop_waiting(&mut self, id: RequestId) {
        let Some(waiter) = self.run_waits.waiting.get(&id) else { return };
        let Some(runs) = waiter.runs else { return };
        let (head, stream) = api::runs_of_group(&self.state, runs, &waiter.wait);
        self.run_waits.waiting.remove(&id);
        self.reply_stream(id, head, stream);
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
            assert_eq!(node.core.run_waits.waiting.is_empty(), status.is_some(), "{what}");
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
            assert!(node.core.run_waits.waiting.is_empty());
        }
    }

    #[test]
    fn too_many_waiting_requests_are_refused_and_start_nothing() {
        let mut node = node();
        ask(&mut node, Method::Post, RUN, "");
        sync(&mut node);
        let runs = node.state().open_runs().len();
        for number in 2..=WAITS_MAX as u64 {
            let first = &node.core.run_waits.waiting[&RequestId(1)];
            let waiter = Waiter { wait: first.wait.clone(), ..*first };
            node.core.run_waits.waiting.insert(RequestId(number), waiter);
        }
        ask(&mut node, Method::Post, RUN, "");
        assert_eq!(answered(&mut node), ["503 overloaded"]);
        sync(&mut node);
        assert_eq!(node.state().open_runs().len(), runs);
    }
}
