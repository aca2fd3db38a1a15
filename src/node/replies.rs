//! Sends answers, and produces the pieces of large ones.

use bellwether_api::{ResponseStream, StreamProgress};
use bellwether_base::ident::{Index, RequestId, StreamId};
use bellwether_http::{Body, Response};

use super::effect::{Effect, Level, Produced};
use super::leader::Leader;
use super::{Core, Node};

impl Node {
    /// Appends the next piece of a large answer to `buf`. The piece may be empty. Call this when
    /// the socket has accepted the previous piece, and after [`Effect::StreamReady`]. Poll the
    /// effects afterwards.
    pub fn produce(&mut self, id: StreamId, buf: &mut Vec<u8>) -> Produced {
        if let Some(produced) = self.produce_metrics(id, buf) {
            return produced;
        }
        let Self { core, leader } = self;
        if let Some(produced) = core.produce_output(id, buf).or_else(|| core.pass_results(id, buf))
        {
            return produced;
        }
        if core.streams.get(&id).is_some_and(|&(_, waits)| waits) {
            return Produced::Waiting;
        }
        let Some((mut stream, _)) = core.streams.remove(&id) else { return Produced::Done };
        let progress = stream.produce(&core.view(leader.as_ref()), buf);
        let waits = matches!(progress, StreamProgress::Wants(_));
        if !matches!(progress, StreamProgress::Done | StreamProgress::Cut) {
            core.streams.insert(id, (stream, waits));
        }
        match progress {
            StreamProgress::More => Produced::More,
            StreamProgress::Done => Produced::Done,
            StreamProgress::Cut => {
                core.log(Level::Info, "a backup was interrupted", Vec::new());
                Produced::Cut
            }
            StreamProgress::Wants(records) => {
                core.effects.push_back(Effect::ReadOutputs(id, records));
                Produced::Waiting
            }
        }
    }
}

impl Core {
    /// Answers with `head`, and with `stream` as the body.
    pub(super) fn reply_stream(
        &mut self,
        id: RequestId,
        mut head: Response,
        stream: ResponseStream,
    ) {
        self.next_stream += 1;
        let stream_id = StreamId(self.next_stream);
        self.streams.insert(stream_id, (stream, false));
        head.body = Body::Stream(stream_id);
        self.reply(id, head);
    }

    /// Drops what is left of a large answer.
    pub(super) fn close_stream(&mut self, id: StreamId) {
        self.streams.remove(&id);
        self.scrapes.remove(&id);
        self.close_output(id);
        self.drop_results(id);
    }

    /// Passes the outputs that the disk has read to whatever has requested them.
    pub(super) fn outputs_read(
        &mut self,
        leader: Option<&mut Leader>,
        id: StreamId,
        outputs: Vec<(Index, Option<Vec<u8>>)>,
    ) {
        if leader.is_some_and(|leader| leader.notification_outputs(self, id, &outputs)) {
            return;
        }
        if let Some((stream, waits)) = self.streams.get_mut(&id) {
            stream.give(outputs);
            *waits = false;
            self.effects.push_back(Effect::StreamReady(id));
        } else if let Some((_, tail)) = outputs.into_iter().next() {
            self.output_end_read(id, tail);
        }
    }

    /// Answers a request; does nothing with `None`, which is a request that was answered before or
    /// that no client has made.
    pub(super) fn reply(&mut self, id: impl Into<Option<RequestId>>, response: Response) {
        let Some(id) = id.into() else { return };
        let Some(response) = self.answer_forwarder(id, response) else { return };
        let Some(response) = self.hold_until_end(id, response) else { return };
        let response = self.forwards.mark_stale(id, response);
        if response.status == 500 {
            self.log(
                Level::Error,
                "internal error in a request",
                vec![("request", id.to_string())],
            );
        }
        self.audit_response(id, Some(response.status));
        self.effects.push_back(Effect::Reply(id, response));
    }
}
