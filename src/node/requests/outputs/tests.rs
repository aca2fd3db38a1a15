use bellwether_api::{Caller, CallerOrigin, Role};
use bellwether_base::ident::{Boot, Index, RunId, StoreId};
use bellwether_base::time::{Now, Wall};
use bellwether_http::{Headers, Method, Request};
use bellwether_job::Spec;
use bellwether_scheduler::store::{
    Claim, Ending, FinalState, Finished, FireTrigger, Inputs, Member, Record,
};

use super::*;
use crate::PeerMessage;
use crate::testing::{at, every_second, node_after, node_id, records_of, sync, sync_one, wired};
use crate::{Input, Node};

/// The whole output of the run in these tests.
const WHOLE: &str = "ab\ncdefgh\nij";

/// What is left of it.
#[derive(Clone, Copy)]
struct Left {
    /// The ranges that the node of the run has.
    spool: &'static [(u64, u64)],
    /// The number of bytes that the journal has.
    tail: usize,
}

impl Left {
    /// The answer of the node of the run. It has at most three bytes.
    fn answer(&self, question: &OutputQuestion) -> OutputPart {
        let OutputQuestion { offset, wants_ranges, .. } = *question;
        let mut part = nothing_at(offset);
        part.has_ranges = wants_ranges;
        let next = self.spool.iter().find(|(_, end)| *end > offset);
        if let Some(&(start, end)) = next.filter(|(start, _)| wants_ranges || *start <= offset) {
            part.start = start.max(offset);
            let end = end.min(part.start + 3);
            part.bytes = WHOLE.as_bytes()[part.start as usize..end as usize].to_vec();
        }
        part.kept = if wants_ranges { self.spool.to_vec() } else { Vec::new() };
        part
    }
}

fn other() -> NodeId {
    NodeId::new(3).expect("not 0")
}

fn run_on(node: NodeId) -> RunId {
    RunId { group: Index(6), node, attempt: 1 }
}

/// A leader that has claimed a run on `of`.
fn leader(of: NodeId) -> Node {
    let spec = Spec { schedule: "@manually".into(), ..every_second() };
    let mut records = records_of(&spec);
    let Some(Record::Node(me)) = records.get(2).cloned() else { panic!("its registration") };
    let id = other();
    let name = "other".into();
    records.push(Record::Node(Member { id, name, store: StoreId(3), boot: Boot(3), ..me }));
    records.push(Record::Claim(Claim {
        job: bellwether_base::ident::JobId(4),
        version: 4,
        due: None,
        clock_era: 0,
        trigger: FireTrigger::Manual,
        targets: vec![of],
        parent: None,
        inputs: Inputs::default(),
    }));
    let mut node = node_after(records, 0);
    sync(&mut node);
    node
}

fn end(node: &mut Node, of: NodeId, total: usize) {
    end_as(FinalState::Failed, node, of, total);
}

fn end_as(end: FinalState, node: &mut Node, of: NodeId, total: usize) {
    append_end(end, node, of, total);
    sync(node);
}

fn append_end(end: FinalState, node: &mut Node, of: NodeId, total: usize) {
    let ending =
        Ending { output_bytes: total as u64, ..Ending::decided(end, Reason::Killed, Wall(0)) };
    let finished = Finished { run: run_on(of), ending, tail: Vec::new() };
    node.append(Record::Finished(finished), "test");
    let now = node.now;
    node.handle(Input::Tick, now);
}

/// A client that reads the output as soon as it can, and what it has got.
#[derive(Default)]
struct Client {
    status: u16,
    range: Option<String>,
    text: String,
    /// How the response has ended.
    end: Option<Produced>,
    /// How many questions the node of the run got.
    questions: usize,
    /// How many of the next questions get lost.
    lost: usize,
}

impl Client {
    fn ask(&mut self, node: &mut Node, of: NodeId, query: &str, range: &str, left: Left) {
        let name = if of == node_id() { "n" } else { "other" };
        let mut headers = Headers::default();
        if !range.is_empty() {
            headers.push("Range", format!("bytes={range}"));
        }
        let request = Box::new(Request {
            method: Method::Get,
            path: format!("/v1/jobs/a/executions/6-{name}-1/output"),
            query: vec![(query.into(), String::new())],
            headers,
            body: Vec::new(),
            host: None,
            version_10: false,
        });
        let role = Some(Role::Read);
        let origin = CallerOrigin::UnixSocket;
        let peer = Caller::new(role, "test", origin);
        let now = node.now;
        let id = node.requests.unused_id();
        node.handle(Input::Request { id, peer, request }, now);
        self.step(node, left);
    }

    /// Carries out all effects.
    fn step(&mut self, node: &mut Node, left: Left) {
        let now = node.now;
        let mut commits = Vec::new();
        while let Some(effect) = node.poll_effect() {
            match effect {
                Effect::Commit(_) => commits.push(effect),
                Effect::Reply(_, response) => {
                    self.status = response.status;
                    let is_range = |(name, _): &&(_, _)| *name == "Content-Range";
                    let range = response.headers.iter().find(is_range);
                    self.range = range.map(|(_, value)| value.clone());
                    match response.body {
                        Body::Stream(id) => self.take(node, id),
                        Body::Bytes(bytes) => self.text = String::from_utf8(bytes).expect("text"),
                        Body::Empty => {}
                    }
                }
                Effect::StreamReady(id) => self.take(node, id),
                Effect::ReadOutputs(id, records) => {
                    let tail = WHOLE.as_bytes()[WHOLE.len() - left.tail..].to_vec();
                    let outputs = records.into_iter().map(|index| (index, Some(tail.clone())));
                    node.handle(Input::Outputs(id, outputs.collect()), now);
                }
                Effect::ReadSpool(to, question) => {
                    self.questions += 1;
                    let part = left.answer(&question);
                    node.handle(Input::Spool(to, question.number, part), now);
                }
                Effect::Send(to, message @ PeerMessage::ReadOutput(question)) => {
                    wired(node, message);
                    self.questions += 1;
                    if self.lost > 0 {
                        self.lost -= 1;
                        continue;
                    }
                    let answer = PeerMessage::OutputPart(question.number, left.answer(&question));
                    let answer = wired(node, answer);
                    node.handle(Input::Peer(to, answer), now);
                }
                _ => {}
            }
        }
        node.effects.queue().extend(commits);
    }

    fn take(&mut self, node: &mut Node, id: StreamId) {
        let mut bytes = Vec::new();
        while self.end.is_none() {
            match node.produce(id, &mut bytes) {
                Produced::More => {}
                Produced::Waiting => break,
                end => self.end = Some(end),
            }
        }
        self.text.push_str(std::str::from_utf8(&bytes).expect("text"));
    }
}

fn gap(bytes: usize) -> String {
    format!("[{bytes} bytes of the output are not kept]\n")
}

fn later(node: &Node, wait: Duration) -> Now {
    Now { mono: node.now.mono + wait, ..node.now }
}

#[test]
fn an_output_is_joined_from_all_places_that_have_a_part_of_it() {
    for of in [node_id(), other()] {
        for (spool, tail, range, wanted, asks) in [
            (&[(0, 12)][..], 2, "", WHOLE.to_owned(), true),
            (&[(0, 3), (5, 12)], 2, "", format!("ab\n{}efgh\nij", gap(2)), true),
            (&[(0, 4)], 2, "", format!("ab\nc\n{}ij", gap(6)), true),
            (&[(0, 3), (11, 12)], 4, "", format!("ab\n{}h\nij", gap(5)), true),
            (&[(0, 3), (6, 8)], 10, "", WHOLE.into(), true),
            (&[(0, 11)], 2, "", WHOLE.into(), true),
            (&[], 2, "", format!("{}ij", gap(10)), true),
            (&[], 0, "", gap(12), true),
            (&[], 12, "", WHOLE.into(), false),
            (&[(0, 12)], 2, "0-0", "206 bytes 0-0/12 a".into(), true),
            (&[(0, 12)], 2, "3-", "206 bytes 3-11/12 cdefgh\nij".into(), true),
            (&[(0, 12)], 2, "-5", "206 bytes 7-11/12 gh\nij".into(), true),
            (&[(0, 4), (6, 8)], 2, "1-7", "206 bytes 1-3/12 b\nc".into(), true),
            (&[(0, 4), (6, 8)], 2, "5-7", "206 bytes 6-7/12 fg".into(), true),
            (&[(0, 4), (6, 8)], 2, "9-", "206 bytes 10-11/12 ij".into(), true),
            (&[(0, 4), (6, 8)], 2, "4-5", "416 bytes */12 0-3, 6-7, 10-11".into(), true),
            (&[], 12, "12-", "416 bytes */12 0-11".into(), false),
        ] {
            let mut node = leader(of);
            let mut client = Client::default();
            end(&mut node, of, WHOLE.len());
            client.ask(&mut node, of, "", range, Left { spool, tail });
            let found = match client.range {
                None => client.text,
                Some(range) if client.status == 206 => format!("206 {range} {}", client.text),
                Some(range) => {
                    let kept = client.text.split("kept are the bytes ").nth(1).expect("a list");
                    format!("{} {range} {}", client.status, &kept[..kept.find('"').expect("JSON")])
                }
            };
            assert_eq!(found, wanted, "{spool:?} {tail} {range}");
            assert_eq!(client.questions > 0, asks, "{spool:?} {tail} {range}");
            assert!(node.requests.streams.output_count() == 0, "nothing is left of it");
        }
    }
}

#[test]
fn a_client_that_follows_a_run_gets_its_output_until_it_ends() {
    for (of, lost) in [(node_id(), 0), (other(), 0), (other(), 1)] {
        let mut node = leader(of);
        let mut client = Client { lost, ..Client::default() };
        let nothing = Left { spool: &[], tail: 0 };
        client.ask(&mut node, of, "follow", "", nothing);
        for (spool, wanted) in [
            (&[][..], String::new()),
            (&[(0, 2)], "ab".to_owned()),
            (&[(0, 4)], "ab\nc".into()),
            (&[(0, 4), (6, 8)], format!("ab\nc\n{}fg", gap(2))),
        ] {
            for _ in 0..2 * LOOKS_AROUND_EVERY {
                let now = later(&node, FOLLOW_PAUSE);
                node.handle(Input::Tick, now);
                client.step(&mut node, Left { spool, tail: 0 });
            }
            assert_eq!((&client.text, client.end), (&wanted, None));
        }
        assert!(client.questions < 100, "{} questions", client.questions);
        // No time passes between the end of the run and that of the response.
        append_end(FinalState::Failed, &mut node, of, WHOLE.len());
        while sync_one(&mut node, &mut Vec::new()) {
            client.step(&mut node, Left { spool: &[(0, 4), (6, 9)], tail: 2 });
        }
        let wanted = format!("ab\nc\n{}fgh\n{}ij", gap(2), gap(1));
        assert_eq!((client.text, client.end), (wanted, Some(Produced::Done)));
    }
}

#[test]
fn a_client_that_does_not_follow_gets_what_there_is() {
    for (spool, range, status, wanted) in
        [(&[(0, 5)][..], "", 200, "ab\ncd"), (&[], "", 200, ""), (&[], "-5", 200, "")]
    {
        let mut node = leader(node_id());
        let mut client = Client::default();
        client.ask(&mut node, node_id(), "", range, Left { spool, tail: 0 });
        let found = (client.status, client.text.as_str(), client.end);
        assert_eq!(found, (status, wanted, Some(Produced::Done)), "{spool:?} {range}");
    }
}

#[test]
fn nodes_that_cannot_answer_are_named() {
    for has_ended in [false, true] {
        let mut node = leader(other());
        if has_ended {
            end(&mut node, other(), WHOLE.len());
        }
        let mut client = Client { lost: usize::MAX, ..Client::default() };
        let left = Left { spool: &[], tail: 2 };
        client.ask(&mut node, other(), "", "", left);
        for _ in 0..5 {
            let now = later(&node, ASK_AGAIN);
            node.handle(Input::Tick, now);
            client.step(&mut node, left);
        }
        assert_eq!(client.status, 503);
        assert!(client.text.contains("unreachable"), "{}", client.text);
        assert!(client.text.contains("\\\"other\\\""), "{}", client.text);
    }
}

/// Only its node knows whether a lost run has printed something.
#[test]
fn a_run_that_has_printed_nothing_has_an_output_without_its_node() {
    for (state, status, is_asked) in [
        (FinalState::Missed, 200, false),
        (FinalState::Succeeded, 200, false),
        (FinalState::Lost, 0, true),
    ] {
        let mut node = leader(other());
        end_as(state, &mut node, other(), 0);
        let mut client = Client { lost: usize::MAX, ..Client::default() };
        client.ask(&mut node, other(), "", "", Left { spool: &[], tail: 0 });
        let found = (client.status, client.questions > 0, client.text.as_str());
        assert_eq!(found, (status, is_asked, ""), "{state:?}");
    }
}

#[test]
fn the_number_of_clients_is_limited_and_none_leaves_anything() {
    let mut node = leader(other());
    let mut client = Client { lost: usize::MAX, ..Client::default() };
    let nothing = Left { spool: &[], tail: 0 };
    for _ in 0..READERS_MAX {
        client.ask(&mut node, other(), "follow", "", nothing);
        assert_eq!(client.status, 0);
    }
    client.ask(&mut node, other(), "follow", "", nothing);
    assert_eq!(client.status, 503);
    assert!(client.text.contains("overloaded"), "{}", client.text);
    for id in node.requests.streams.outputs().map(|(id, _)| id).collect::<Vec<_>>() {
        node.handle(Input::StreamClosed(id), at(0));
    }
    assert_eq!(node.requests.outputs_timeout(), None);
}
