//! Asks the launchers of the nodes for the processes that ended runs have left, or to end them.
//!
//! A node passes a question on to its launcher and the response back, and keeps nothing. Questions
//! are repeated, because messages may get lost, and repeating a kill changes nothing.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_api::{LeftoverQuery, NodeLeftovers};
use bellwether_base::exec::leftover::{LEFTOVERS_MAX, Leftover, LeftoverQuestion};
use bellwether_base::exec::order::LauncherCommand;
use bellwether_base::ident::{NodeId, RequestId};
use bellwether_base::time::Mono;

use super::{Requests, Responder};
use crate::effect::{Effect, PeerMessage};
use crate::unavailable::overloaded_by;

/// Most lists that are collected at the same time.
const SEARCHES_MAX: usize = 16;
/// Most runs in one list.
const RUNS_MAX: usize = 4 * LEFTOVERS_MAX;
/// How long to wait until a question is repeated, or given up for a node that seems to be dead.
const ASK_AGAIN: Duration = Duration::from_secs(1);
/// How long to wait for a node that is alive.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// A question that waits for the responses of nodes.
#[derive(Debug)]
pub(super) struct LeftoverSearch {
    request: Option<RequestId>,
    query: Box<LeftoverQuery>,
    nodes: BTreeMap<NodeId, NodeLeftovers>,
    /// How many more runs fit into the response.
    room: usize,
    again_at: Mono,
    late_at: Mono,
}

impl LeftoverSearch {
    fn silent(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.iter().filter(|(_, said)| **said == NodeLeftovers::Silent).map(|(node, _)| *node)
    }
}

impl Requests {
    /// When [`Responder::continue_leftovers`] must be called at the latest.
    pub(super) fn leftovers_timeout(&self) -> Option<Mono> {
        self.leftovers.values().map(|search| search.again_at).min()
    }
}

impl Responder<'_> {
    /// Begins to ask the nodes. A kill is in the audit log already, so it is never refused, and is
    /// also sent if its `request` has had a response.
    pub(crate) fn ask_leftovers(
        &mut self,
        mut request: Option<RequestId>,
        query: Box<LeftoverQuery>,
    ) {
        if let Some(response) = query.deletion_response(self.view.state()) {
            self.reply(request.take(), response);
        } else if query.kill.is_none() && self.requests.leftovers.len() >= SEARCHES_MAX {
            return self.reply(request, overloaded_by("too many clients list leftover processes"));
        }
        let nodes = query.nodes(&self.api_view());
        let again_at = self.view.now.mono;
        let late_at = again_at + RESPONSE_TIMEOUT;
        self.requests.last_question += 1;
        let number = self.requests.last_question;
        let search = LeftoverSearch { request, query, nodes, room: RUNS_MAX, again_at, late_at };
        self.requests.leftovers.insert(number, search);
        self.ask_silent(number);
    }

    /// Passes the question of the server `from` to the launcher.
    pub(crate) fn leftovers_wanted(&mut self, from: NodeId, mut question: LeftoverQuestion) {
        question.asker.0 = from;
        self.effects.push(Effect::Launcher(LauncherCommand::Leftovers(question)));
    }

    /// Passes the response of the launcher to the server that has asked.
    pub(crate) fn leftovers_found(&mut self, asker: (NodeId, u64), found: Option<Vec<Leftover>>) {
        let (to, number) = asker;
        if to == self.view.local.me() {
            self.leftovers_received(to, number, found);
        } else {
            self.effects.send(to, PeerMessage::Leftovers(number, found));
        }
    }

    /// Handles the response of the node `from`, which may only speak of its own runs.
    pub(crate) fn leftovers_received(
        &mut self,
        from: NodeId,
        number: u64,
        found: Option<Vec<Leftover>>,
    ) {
        let Some(search) = self.requests.leftovers.get_mut(&number) else { return };
        let Some(said @ NodeLeftovers::Silent) = search.nodes.get_mut(&from) else { return };
        let found = found.map(|mut runs| {
            runs.retain(|leftover| leftover.run.node == from);
            runs
        });
        let kills = search.query.kills(self.view.state(), found.as_deref().unwrap_or_default());
        *said = match found {
            None => NodeLeftovers::Unable,
            Some(runs) if runs.len() > search.room => NodeLeftovers::TooMany,
            Some(runs) => {
                search.room -= runs.len();
                NodeLeftovers::Found(runs)
            }
        };
        if search.silent().next().is_none() {
            self.end_search(number);
        }
        for kill in kills {
            self.ask_leftovers(None, Box::new(kill));
        }
    }

    /// Asks again, or responds without the nodes that are still silent.
    pub(crate) fn continue_leftovers(&mut self) {
        let now = self.view.now.mono;
        let is_alive =
            |node| node == self.view.local.me() || self.view.peers.live().contains(&node);
        let mut due = Vec::new();
        for (&number, search) in self.requests.leftovers.iter().filter(|it| it.1.again_at <= now) {
            let may_respond = search.query.kill.is_some() || search.silent().any(is_alive);
            due.push((number, may_respond && now < search.late_at));
        }
        for (number, waits) in due {
            if waits { self.ask_silent(number) } else { self.end_search(number) }
        }
    }

    fn ask_silent(&mut self, number: u64) {
        let me = self.view.local.me();
        let Some(search) = self.requests.leftovers.get_mut(&number) else { return };
        search.again_at = self.view.now.mono + ASK_AGAIN;
        let job = search.query.job.clone();
        let question = LeftoverQuestion { asker: (me, number), job, kill: search.query.kill };
        let silent: Vec<NodeId> = search.silent().collect();
        if silent.is_empty() {
            self.end_search(number);
        }
        for node in silent {
            if node == me {
                self.leftovers_wanted(me, question.clone());
            } else {
                self.effects.send(node, PeerMessage::LeftoversWanted(question.clone()));
            }
        }
    }

    fn end_search(&mut self, number: u64) {
        let Some(search) = self.requests.leftovers.remove(&number) else { return };
        self.reply(search.request, search.query.response(self.view.state(), &search.nodes));
    }
}

#[cfg(test)]
mod tests {
    use bellwether_base::exec::order::LauncherEvent;
    use bellwether_base::ident::{Index, RunId};
    use bellwether_http::{Body, Method};

    use super::*;
    use crate::testing::{answered, ask, at, every_second, node_after, records_of, sync};
    use crate::{Durable, Input, Node};

    fn node() -> Node {
        let mut node = node_after(records_of(&every_second()), 0);
        sync(&mut node);
        node
    }

    /// The questions to the launcher, and the bodies of the responses.
    fn effects(node: &mut Node) -> (Vec<LeftoverQuestion>, String) {
        let mut questions = Vec::new();
        let mut bodies = String::new();
        while let Some(effect) = node.poll_effect() {
            match effect {
                Effect::Launcher(LauncherCommand::Leftovers(question)) => questions.push(question),
                Effect::Reply(_, bellwether_http::Response { body: Body::Bytes(body), .. }) => {
                    bodies += &String::from_utf8_lossy(&body);
                }
                Effect::Commit(batch) => {
                    let durable = Durable { ticket: batch.ticket, ..Durable::default() };
                    node.handle(Input::Durable(durable), at(0));
                }
                _ => {}
            }
        }
        (questions, bodies)
    }

    #[test]
    fn a_question_is_repeated_and_then_its_node_is_named_as_silent() {
        let mut node = node();
        ask(&mut node, Method::Get, "/v1/leftovers", "");
        let (first, _) = effects(&mut node);
        assert_eq!(first.len(), 1);
        for (wait, is_late) in [(ASK_AGAIN, false), (RESPONSE_TIMEOUT, true)] {
            let mut now = at(0);
            (now.mono, now.wall) = (now.mono + wait, now.wall + wait);
            node.handle(Input::Tick, now);
            let (again, body) = effects(&mut node);
            assert_eq!((again == first, body.contains("does not respond")), (!is_late, is_late));
        }
    }

    #[test]
    fn a_node_can_add_neither_too_many_runs_nor_those_of_another() {
        for (count, is_own, wanted) in [
            (Some(RUNS_MAX), true, r#"false}],"unknown":[]"#),
            (Some(RUNS_MAX + 1), true, "the list is too long"),
            (Some(1), false, r#"{"runs":[],"unknown":[]}"#),
            (None, true, "cannot list them"),
        ] {
            let mut node = node();
            ask(&mut node, Method::Get, "/v1/leftovers", "");
            let asker = effects(&mut node).0[0].asker;
            let of = if is_own { asker.0 } else { NodeId::new(99).unwrap() };
            let run = RunId { group: Index(1), node: of, attempt: 1 };
            let one = Leftover { run, job: "a".into(), count: 1, pids: vec![7], is_ending: false };
            let found = count.map(|count| vec![one; count]);
            node.handle(Input::Launcher(LauncherEvent::Leftovers(asker, found)), at(0));
            assert!(effects(&mut node).1.contains(wanted), "{count:?} {is_own}");
        }
    }

    /// The launcher also names a run that is newer than the deletion.
    #[test]
    fn a_deletion_is_answered_at_once_and_kills_what_the_job_has_left_if_it_should() {
        for (query, wanted) in [("", 0), ("?kill&dry-run", 0), ("?kill", 1)] {
            let mut node = node();
            ask(&mut node, Method::Delete, &format!("/v1/jobs/a{query}"), "");
            let (questions, body) = effects(&mut node);
            assert!(body.contains(r#""name":"a""#), "{query}: {body}");
            assert_eq!(questions.len(), wanted, "{query}");
            let Some(&LeftoverQuestion { asker, .. }) = questions.first() else { continue };
            let runs = [1, 999].map(|at| RunId { group: Index(at), node: asker.0, attempt: 1 });
            let left =
                |run| Leftover { run, job: "a".into(), count: 1, pids: vec![7], is_ending: false };
            let found = LauncherEvent::Leftovers(asker, Some(runs.map(left).into()));
            node.handle(Input::Launcher(found), at(0));
            let (kills, body) = effects(&mut node);
            let kills: Vec<_> = kills.iter().map(|it| (it.job.as_deref(), it.kill)).collect();
            assert_eq!((kills, &*body), (vec![(Some("a"), Some(runs[0]))], ""));
        }
    }

    #[test]
    fn too_many_lists_are_refused() {
        let mut node = node();
        for _ in 0..=SEARCHES_MAX {
            ask(&mut node, Method::Get, "/v1/leftovers", "");
        }
        assert_eq!(answered(&mut node), ["503 overloaded"]);
    }
}
