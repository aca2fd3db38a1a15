//! Requests for lists and timelines, for which the state must first be read. They wait, and each
//! turn reads a part, so that a list delays no due job.

use std::collections::VecDeque;

use bellwether_api::{IncrementalRead, Overview, Scope};
use bellwether_api_types::types::Receiver;
use bellwether_base::ident::RequestId;

use super::Responder;
use super::table::Wait;
use crate::unavailable::overloaded_by;

/// Most requests that are served in steps.
const READS_MAX: usize = 256;

/// What was read for the latest requests, and the requests that wait until more is read.
#[derive(Debug, Default)]
pub(super) struct IncrementalReads {
    pub(super) overview: Overview,
    /// By [`IncrementalRead::queue`], so that a long timeline delays no list.
    queues: [VecDeque<RequestId>; IncrementalRead::QUEUES],
}

impl IncrementalReads {
    /// Whether [`Responder::continue_incremental`] has something to do.
    pub(super) fn is_busy(&self) -> bool {
        self.waiting() > 0 || self.overview.has_garbage()
    }

    fn waiting(&self) -> usize {
        self.queues.iter().map(VecDeque::len).sum()
    }
}

impl Responder<'_> {
    /// Lets a request wait until `incremental` is done. If there are few jobs, that is at once.
    pub(crate) fn read_in_steps(&mut self, id: RequestId, incremental: Box<IncrementalRead>) {
        let waiting = self.requests.incremental.waiting();
        if waiting >= READS_MAX {
            return self.reply(id, overloaded_by("too many list requests are in progress"));
        }
        self.requests.incremental.queues[incremental.queue()].push_back(id);
        self.requests.table.set_wait(id, Wait::IncrementalRead(incremental));
        if waiting == 0 {
            self.continue_incremental();
        }
    }

    /// Takes a step to count the callbacks in `scope`. The last one returns them.
    pub(super) fn count_callbacks(&mut self, scope: &Scope) -> Option<Vec<Receiver>> {
        let mut overview = std::mem::take(&mut self.requests.incremental.overview);
        let receivers = overview.count_callbacks(&self.api_view().within(scope));
        self.requests.incremental.overview = overview;
        receivers
    }

    /// Takes a step for the first request of each queue, and responds after the last step.
    pub(crate) fn continue_incremental(&mut self) {
        self.requests.incremental.overview.free_garbage();
        if self.view.state().is_half_restored() {
            return;
        }
        for queue in 0..IncrementalRead::QUEUES {
            let Some(id) = self.requests.incremental.queues[queue].pop_front() else { continue };
            let Wait::IncrementalRead(mut incremental) = self.requests.table.take_wait(id) else {
                continue;
            };
            let mut overview = std::mem::take(&mut self.requests.incremental.overview);
            let is_prepared = incremental.prepare(&mut overview, &self.api_view());
            self.requests.incremental.overview = overview;
            if !is_prepared {
                self.requests.incremental.queues[queue].push_front(id);
                self.requests.table.set_wait(id, Wait::IncrementalRead(incremental));
                continue;
            }
            let result = incremental.resume(&self.api_view());
            match result {
                Some((response, None)) => self.reply(id, response),
                Some((head, Some(body))) => self.reply_stream(id, head, body),
                None => {
                    self.requests.incremental.queues[incremental.queue()].push_back(id);
                    self.requests.table.set_wait(id, Wait::IncrementalRead(incremental));
                }
            }
        }
    }

    /// Must be called when records were applied, before the next request.
    pub(crate) fn update_lists(&mut self) {
        if self.requests.incremental.overview.is_outdated() {
            let mut overview = std::mem::take(&mut self.requests.incremental.overview);
            overview.update(&self.api_view());
            self.requests.incremental.overview = overview;
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_http::Method;
    use bellwether_scheduler::store::{JobPut, Record};

    use super::*;
    use crate::testing::{answered, ask, every_second, node_after, records_of, sync};
    use crate::{Effect, Input, Node};

    /// A cluster of one with more jobs than are read in one turn.
    fn node() -> Node {
        let mut records = records_of(&every_second());
        let Some(Record::JobPut(first)) = records.last().cloned() else { panic!("a job") };
        records.extend((0..5_000).map(|number| {
            let mut spec = every_second();
            (spec.name, spec.disabled) = (format!("job-{number}"), true);
            let facts = bellwether_scheduler::store::Facts { disabled: true, ..first.facts };
            Record::JobPut(JobPut {
                name: spec.name.clone(),
                spec: spec.to_bytes(),
                facts,
                ..first.clone()
            })
        }));
        let mut node = node_after(records, 0);
        sync(&mut node);
        node
    }

    /// Takes the effects, and returns whether one is an answer.
    fn is_answered(node: &mut Node) -> bool {
        let is_reply = |effect: &Effect| matches!(effect, Effect::Reply(..));
        let effects: Vec<Effect> = std::iter::from_fn(|| node.poll_effect()).collect();
        effects.iter().any(is_reply)
    }

    #[test]
    fn a_list_is_found_in_several_turns_and_then_answered_at_once() {
        let mut node = node();
        ask(&mut node, Method::Get, "/v1/jobs?status=untriggered", "");
        let mut turns = 0;
        while !is_answered(&mut node) {
            let now = node.now;
            assert_eq!(node.poll_timeout(), Some(now.mono), "it must go on at once");
            node.handle(Input::Tick, now);
            turns += 1;
        }
        assert!((2..20).contains(&turns), "{turns} turns");
        assert!(!node.requests.incremental.is_busy());
        ask(&mut node, Method::Get, "/v1/jobs?status=untriggered", "");
        assert!(is_answered(&mut node));
    }

    #[test]
    fn a_long_count_delays_no_list() {
        let mut node = node();
        for _ in 0..20 {
            ask(&mut node, Method::Get, "/v1/timeline", "");
        }
        ask(&mut node, Method::Get, "/v1/jobs?q=none", "");
        while node.requests.incremental.queues.iter().filter(|queue| !queue.is_empty()).count() > 1
        {
            node.handle(Input::Tick, node.now);
        }
        assert!(node.requests.incremental.waiting() > 1, "the list has overtaken the timelines");
    }

    #[test]
    fn too_many_requests_for_lists_are_refused() {
        let mut node = node();
        for number in 0..=READS_MAX {
            ask(&mut node, Method::Get, &format!("/v1/jobs?q={number}"), "");
            let refused = answered(&mut node);
            let wanted = if number < READS_MAX { vec![] } else { vec!["503 overloaded"] };
            assert_eq!(refused, wanted, "request {number}");
        }
    }
}
