//! Requests for lists and timelines, for which the state must first be read. They wait, and each
//! turn reads a part, so that a list delays no due job.

use std::collections::VecDeque;

use bellwether_api::{Overview, Search};
use bellwether_base::ident::RequestId;

use super::leader::Leader;
use super::unavailable::overloaded_by;
use super::{ClientRequest, Core};

/// Most requests that are answered in steps.
const SEARCHES_MAX: usize = 256;

/// What was read for the latest requests, and the requests that wait until more is read.
#[derive(Debug, Default)]
pub(super) struct Searches {
    pub(super) overview: Overview,
    /// By [`Search::queue`], so that a long timeline delays no list.
    queues: [VecDeque<(RequestId, Search)>; Search::QUEUES],
}

impl Searches {
    /// Whether [`Core::search_on`] has something to do.
    pub(super) fn is_busy(&self) -> bool {
        self.waiting() > 0 || self.overview.has_garbage()
    }

    fn waiting(&self) -> usize {
        self.queues.iter().map(VecDeque::len).sum()
    }
}

impl Core {
    /// Lets a request wait until `search` is done. If there are few jobs, it is answered at once.
    pub(super) fn search(
        &mut self,
        leader: Option<&mut Leader>,
        asked: ClientRequest,
        search: Search,
    ) {
        let waiting = self.searches.waiting();
        if waiting >= SEARCHES_MAX {
            return self.reply(asked.id, overloaded_by("too many list requests are in progress"));
        }
        self.searches.queues[search.queue()].push_back((asked.id, search));
        if waiting == 0 {
            self.search_on(leader);
        }
    }

    /// Takes a step for the first request of each queue, and answers it after the last step.
    pub(super) fn search_on(&mut self, leader: Option<&mut Leader>) {
        self.searches.overview.free_garbage();
        if self.state.is_half_restored() {
            return;
        }
        for queue in 0..Search::QUEUES {
            let Some((id, mut search)) = self.searches.queues[queue].pop_front() else { continue };
            let mut overview = std::mem::take(&mut self.searches.overview);
            let is_prepared = search.prepare(&mut overview, &self.view(leader.as_deref()));
            self.searches.overview = overview;
            if !is_prepared {
                self.searches.queues[queue].push_front((id, search));
                continue;
            }
            match search.resume(&self.view(leader.as_deref())) {
                Some((response, None)) => self.reply(id, response),
                Some((head, Some(stream))) => self.reply_stream(id, head, *stream),
                None => self.searches.queues[search.queue()].push_back((id, search)),
            }
        }
    }

    /// Must be called when records were applied, before the next request.
    pub(super) fn update_lists(&mut self, leader: Option<&Leader>) {
        if self.searches.overview.is_outdated() {
            let mut overview = std::mem::take(&mut self.searches.overview);
            overview.update(&self.view(leader));
            self.searches.overview = overview;
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_core::store::{JobPut, Record};
    use bellwether_http::Method;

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
            let facts = bellwether_core::store::Facts { disabled: true, ..first.facts };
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
            let now = node.core.now;
            assert_eq!(node.poll_timeout(), Some(now.mono), "it must go on at once");
            node.handle(Input::Tick, now);
            turns += 1;
        }
        assert!((2..20).contains(&turns), "{turns} turns");
        assert!(!node.core.searches.is_busy());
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
        while node.core.searches.queues.iter().filter(|queue| !queue.is_empty()).count() > 1 {
            node.handle(Input::Tick, node.core.now);
        }
        assert!(node.core.searches.waiting() > 1, "the list has overtaken the timelines");
    }

    #[test]
    fn too_many_requests_for_lists_are_refused() {
        let mut node = node();
        for number in 0..=SEARCHES_MAX {
            ask(&mut node, Method::Get, &format!("/v1/jobs?q={number}"), "");
            let refused = answered(&mut node);
            let wanted = if number < SEARCHES_MAX { vec![] } else { vec!["503 overloaded"] };
            assert_eq!(refused, wanted, "request {number}");
        }
    }
}
