//! How the launcher accepts its agent, reads its requests and sends it replies.

use std::io;
use std::time::Duration;

use mio::Interest;
use mio::net::UnixStream;

use bellwether_base::time::Mono;
use bellwether_sys::{clock, unix_socket};

use super::end::StopMode;
use super::link::AgentLink;
use super::{LINK, Service};
use crate::protocol::{self, LauncherReply, LauncherRequest};
use crate::rights::other_user;

/// Maximum number of messages that are read at once. A socket holds fewer, so an order does not
/// start if its kill, or the end of the connection, has arrived behind it.
const MESSAGES_PER_READ: usize = 16_384;
/// How long a new connection may take to send its hello message. No other connection is served
/// during this time.
const HELLO_WAIT: Duration = Duration::from_secs(10);

impl Service {
    /// Handles the requests that have arrived, up to a limit.
    pub(super) fn read_link(&mut self) {
        for _ in 0..MESSAGES_PER_READ {
            let Some(link) = &mut self.link else { return };
            if !link.may_have_more() || !self.table.accepts_commands() {
                return;
            }
            match link.next(&mut self.buffer) {
                Ok(Some(LauncherRequest::Command(command))) => self.handle_command(command),
                Ok(Some(LauncherRequest::Hello(version))) => self.greet(version),
                Ok(Some(LauncherRequest::Spool(limits))) => self.spool.limit(limits),
                Ok(Some(LauncherRequest::Program(path))) => self.follow_agent_upgrade(path.into()),
                Ok(Some(LauncherRequest::Stop)) => self.stop(self.mode_of_stop_request()),
                Ok(Some(LauncherRequest::Deadline(at))) => link.deadline = Some(at),
                Ok(Some(LauncherRequest::Flush(run))) => {
                    self.spool.flush(run);
                    link.flushed = link.flushed.saturating_add(1);
                }
                Ok(Some(LauncherRequest::Beat)) => {
                    // At once, because the rest of a turn may take long.
                    self.table.beat(clock::mono());
                    self.reply();
                }
                Ok(None) => return,
                Err(reason) => return self.drop_link(&reason),
            }
        }
    }

    /// A launcher that is a service of its own outlives an agent that asks it to stop.
    fn mode_of_stop_request(&self) -> StopMode {
        if self.idle_exit.is_some() { StopMode::Exit } else { StopMode::WaitForAgent }
    }

    /// When the connection is closed because it has not sent its hello message.
    pub(super) fn hello_deadline(&self) -> Option<Mono> {
        match &self.link {
            Some(link) if !link.greeted => Some(link.since + HELLO_WAIT),
            _ => None,
        }
    }

    fn greet(&mut self, version: u32) {
        let Some(link) = &mut self.link else { return };
        if version != protocol::VERSION {
            link.push(&LauncherReply::Mismatch { agent: version, launcher: protocol::VERSION });
            // This message fits in the buffer of a new socket.
            let _ = link.flush();
            self.drop_link(&format!("the agent speaks version {version}"));
            return;
        }
        link.greeted = true;
        self.policy.refresh();
        link.push(&LauncherReply::Tracking(self.cgroups.method()));
        link.push(&LauncherReply::Beat(clock::mono()));
        self.send_policy();
        self.table.agent_connected();
    }

    /// Closes the connection, and drops all unread and unwritten data.
    fn drop_link(&mut self, reason: &str) {
        self.link = None;
        self.waiting.clear();
        self.idle_since = clock::now().mono;
        self.table.agent_disconnected();
        let alive = self.table.counts().alive;
        log::info!(why = reason, alive; "the connection to the agent has ended; runs continue");
    }

    /// Accepts a connection if none is open, and closes a connection that has not sent a hello
    /// message in time.
    pub(super) fn accept(&mut self) {
        let now = clock::now().mono;
        if self.hello_deadline().is_some_and(|deadline| deadline <= now) {
            self.drop_link("a connection did not complete the handshake");
        }
        while self.link.is_none() {
            let mut stream = match self.listener.accept() {
                Ok((stream, _)) => stream,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => {
                    log::error!(why:% = error; "cannot accept a connection");
                    return;
                }
            };
            match self.authorize_and_register(&mut stream) {
                Ok(()) => self.link = Some(AgentLink::new(stream, now)),
                Err(error) => log::warn!(why:% = error; "a connection was refused"),
            }
        }
    }

    fn authorize_and_register(&self, stream: &mut UnixStream) -> io::Result<()> {
        if !self.policy.trusts(unix_socket::peer_uid(stream)?) {
            return Err(other_user());
        }
        let interest = Interest::READABLE | Interest::WRITABLE;
        self.poll.registry().register(stream, LINK, interest)
    }

    /// Sends the replies of the table until the socket is full.
    pub(super) fn reply(&mut self) {
        let Some(link) = &mut self.link else { return };
        let identify = |run| match self.callers.iter().find(|caller| caller.runs.contains(&run)) {
            Some(caller) => Some(caller.process),
            None => self.children.process_of(run, self.boot),
        };
        loop {
            if link.flushed > 0 && link.has_room() {
                let count = std::mem::take(&mut link.flushed);
                link.push(&LauncherReply::Flushed(count));
            }
            while link.has_room() {
                let Some(reply) = self.table.poll_reply(&identify) else { break };
                link.push(&reply);
            }
            let Ok(is_flushed) = link.flush() else {
                return self.drop_link("the agent has disconnected");
            };
            let has_replies = link.flushed > 0 || self.table.has_replies();
            if !is_flushed || !link.has_room() || !has_replies {
                return;
            }
        }
    }
}
