//! The table of the large responses, which are produced piece by piece as their clients take them.

use std::collections::BTreeMap;

use bellwether_api::{ResponseStream, StreamProgress};
use bellwether_base::ident::{Index, RequestId, StreamId};
use bellwether_http::{Body, Response};

use super::outputs::OutputReader;
use super::pieces::PassedBody;
use super::{Responder, Stream};
use crate::effect::{Effect, Level, Produced};
use crate::output_reader::OutputsFor;

/// Each large response from its head until its last piece.
#[derive(Debug, Default)]
pub(super) struct Streams {
    open: BTreeMap<StreamId, Stream>,
    last_id: u64,
    /// How many of them are of these kinds.
    scrapes: usize,
    outputs: usize,
    passed: usize,
}

impl Streams {
    pub(super) fn open(&mut self, stream: Stream) -> StreamId {
        self.last_id += 1;
        let id = StreamId(self.last_id);
        self.insert(id, stream);
        id
    }

    /// Puts back a stream that was removed for a step.
    pub(super) fn insert(&mut self, id: StreamId, stream: Stream) {
        if let Some(count) = self.count_of(&stream) {
            *count += 1;
        }
        self.open.insert(id, stream);
    }

    pub(super) fn remove(&mut self, id: StreamId) -> Option<Stream> {
        let stream = self.open.remove(&id)?;
        if let Some(count) = self.count_of(&stream) {
            *count -= 1;
        }
        Some(stream)
    }

    pub(super) fn get_mut(&mut self, id: StreamId) -> Option<&mut Stream> {
        self.open.get_mut(&id)
    }

    pub(super) fn scrape_count(&self) -> usize {
        self.scrapes
    }

    pub(super) fn output_count(&self) -> usize {
        self.outputs
    }

    pub(super) fn output_mut(&mut self, id: StreamId) -> Option<&mut OutputReader> {
        match self.get_mut(id)? {
            Stream::Output(reader) => Some(reader),
            Stream::Api { .. } | Stream::Scrape(_) | Stream::Passed(_) => None,
        }
    }

    /// The outputs, oldest first. Like the next two, this ends with the last one, so it costs
    /// nothing if there is none.
    pub(super) fn outputs(&self) -> impl Iterator<Item = (StreamId, &OutputReader)> {
        let outputs = self.open.iter().filter_map(|(id, stream)| match stream {
            Stream::Output(reader) => Some((*id, &**reader)),
            Stream::Api { .. } | Stream::Scrape(_) | Stream::Passed(_) => None,
        });
        outputs.take(self.outputs)
    }

    pub(super) fn passed(&self) -> impl Iterator<Item = &PassedBody> {
        let passed = self.open.values().filter_map(|stream| match stream {
            Stream::Passed(passed) => Some(passed),
            Stream::Api { .. } | Stream::Scrape(_) | Stream::Output(_) => None,
        });
        passed.take(self.passed)
    }

    pub(super) fn passed_mut(&mut self) -> impl Iterator<Item = (StreamId, &mut PassedBody)> {
        let passed = self.open.iter_mut().filter_map(|(id, stream)| match stream {
            Stream::Passed(passed) => Some((*id, passed)),
            Stream::Api { .. } | Stream::Scrape(_) | Stream::Output(_) => None,
        });
        passed.take(self.passed)
    }

    fn count_of(&mut self, stream: &Stream) -> Option<&mut usize> {
        match stream {
            Stream::Api { .. } => None,
            Stream::Scrape(_) => Some(&mut self.scrapes),
            Stream::Output(_) => Some(&mut self.outputs),
            Stream::Passed(_) => Some(&mut self.passed),
        }
    }
}

#[cfg(test)]
impl Streams {
    pub(super) fn newest(&self) -> StreamId {
        StreamId(self.last_id)
    }
}

impl Responder<'_> {
    /// Responds with `head`, and with what the API produces as `body`.
    pub(crate) fn reply_stream(
        &mut self,
        id: RequestId,
        mut head: Response,
        body: Box<ResponseStream>,
    ) {
        let stream = self.requests.streams.open(Stream::Api { body, is_waiting: false });
        head.body = Body::Stream(stream);
        self.reply(id, head);
    }

    /// Appends the next piece of a large response to `buf`.
    pub(crate) fn produce(&mut self, id: StreamId, buf: &mut Vec<u8>) -> Produced {
        let produced = match self.requests.streams.get_mut(id) {
            None => Produced::Done,
            Some(Stream::Api { is_waiting: true, .. }) => Produced::Waiting,
            Some(Stream::Api { is_waiting: false, .. }) => self.produce_from_state(id, buf),
            Some(Stream::Scrape(_)) => self.produce_metrics(id, buf),
            Some(Stream::Output(_)) => self.produce_output(id, buf),
            Some(Stream::Passed(_)) => self.produce_passed(id, buf),
        };
        if matches!(produced, Produced::Done | Produced::Cut) {
            self.requests.streams.remove(id);
        }
        produced
    }

    /// Drops what is left of a large response.
    pub(crate) fn close_stream(&mut self, id: StreamId) {
        if let Some(Stream::Passed(passed)) = self.requests.streams.remove(id) {
            self.abandon(&passed);
        }
    }

    /// Passes the outputs that the disk has read to the response that has requested them.
    pub(crate) fn outputs_read(&mut self, id: StreamId, outputs: Vec<(Index, Option<Vec<u8>>)>) {
        match self.requests.streams.get_mut(id) {
            Some(Stream::Api { body, is_waiting }) => {
                body.give(outputs);
                *is_waiting = false;
                self.effects.push(Effect::StreamReady(id));
            }
            Some(Stream::Output(_)) => {
                if let Some((_, tail)) = outputs.into_iter().next() {
                    self.output_end_read(id, tail);
                }
            }
            Some(Stream::Scrape(_) | Stream::Passed(_)) | None => {}
        }
    }

    fn produce_from_state(&mut self, id: StreamId, buf: &mut Vec<u8>) -> Produced {
        let Some(Stream::Api { mut body, .. }) = self.requests.streams.remove(id) else {
            return Produced::Done;
        };
        let produced = match body.produce(&self.api_view(), buf) {
            StreamProgress::More => Produced::More,
            StreamProgress::Done => Produced::Done,
            StreamProgress::Cut => {
                self.effects.log(Level::Info, "a backup was interrupted", Vec::new());
                Produced::Cut
            }
            StreamProgress::Wants(records) => {
                self.effects.push(Effect::ReadOutputs(OutputsFor::Response(id).into(), records));
                Produced::Waiting
            }
        };
        let is_waiting = produced == Produced::Waiting;
        self.requests.streams.insert(id, Stream::Api { body, is_waiting });
        produced
    }
}
