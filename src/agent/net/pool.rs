//! The connections of the API: each has a socket and the state machine of the protocol.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use mio::event::Event;
use mio::{Interest, Registry, Token};

use bellwether_api::{self as api, SocketRole};
use bellwether_base::ident::RequestId;
use bellwether_base::time::{Mono, Now, Wall};
use bellwether_base::timer::TimerQueue;
use bellwether_http::{Body, Connection, ConnectionLimits, ListenerSettings, Method, Response};
use bellwether_scheduler::audit::AccessRule;

use super::access::{ApiAccess, Credentials, SocketUser};
use super::connection::{Conn, ConnRequest};
use super::listener::{AcceptedSocket, Listener};
use crate::secrets::TokenFile;
use bellwether_tls::Server;

/// Maximum number of bytes of one read.
const READ_BYTES: usize = 16 * 1024;
/// Maximum number of connections that are accepted in one turn.
const ACCEPTED_MAX: usize = 64;
/// Maximum memory for the requests and responses of all clients without a role, of those with one,
/// and of administrators, in bytes. Above a limit, the connection in this group that holds the most
/// memory is closed. So nobody can take the memory of those who may do more.
const HELD_MAX_BYTES: [usize; 3] = [16 * 1024 * 1024, 64 * 1024 * 1024, 64 * 1024 * 1024];
/// How often a TLS handshake that has begun goes before those that have not: for a second
/// ClientHello, and for its end. A client that sends single bytes gains nothing further.
const CONTINUATIONS_MAX: u8 = 2;
/// How often the rights of callers with open requests are checked, apart from reloads and expiries.
const REVIEW_INTERVAL: Duration = Duration::from_secs(1);
/// The first token of a connection. No token is used twice.
pub(crate) const FIRST_TOKEN: usize = 1 << 20;

/// All connections.
#[derive(Debug)]
pub(crate) struct Conns {
    settings: Arc<ListenerSettings>,
    max: usize,
    access: ApiAccess,
    conns: BTreeMap<Token, Conn>,
    requests: BTreeMap<RequestId, Token>,
    timers: TimerQueue<Mono, Token>,
    /// When [`Conns::review`] is due.
    review_at: Option<Mono>,
    /// The requests whose connections have broken since the last review.
    orphans: Vec<RequestId>,
    /// The connections that did nothing when there were too many for the last time, each with
    /// whether its client takes no response, and since when.
    idle: BTreeSet<((bool, Mono), Token)>,
    /// The connections whose TLS handshake can continue.
    handshakes: VecDeque<Token>,
    next_token: usize,
    next_request: u64,
    /// The memory that the connections of each group hold, in bytes.
    held: [usize; HELD_MAX_BYTES.len()],
    ending: bool,
    /// How many requests were served with status codes from 200, 300, 400 and 500 on.
    pub(crate) responses: [u64; 4],
    /// The buffer for all reads.
    buffer: Box<[u8]>,
}

impl Conns {
    /// At most `max` connections.
    pub(crate) fn new(settings: ListenerSettings, max: usize, access: ApiAccess) -> Self {
        let limits = ConnectionLimits { streamed: Some(api::streamed()), ..settings.limits };
        Self {
            settings: Arc::new(ListenerSettings { limits, ..settings }),
            max,
            access,
            conns: BTreeMap::new(),
            requests: BTreeMap::new(),
            timers: TimerQueue::new(),
            review_at: None,
            orphans: Vec::new(),
            idle: BTreeSet::new(),
            handshakes: VecDeque::new(),
            next_token: FIRST_TOKEN,
            next_request: 0,
            held: [0; HELD_MAX_BYTES.len()],
            ending: false,
            responses: [0; 4],
            buffer: vec![0; READ_BYTES].into(),
        }
    }

    /// Applies a token file, also to open connections, and returns how many tokens are valid. From
    /// then on, clients over TCP need a token.
    pub(crate) fn load_tokens(&mut self, file: &TokenFile) -> usize {
        let check = self.access.tokens.get_or_insert_default();
        if file.errors.is_empty() {
            check.accept_only(file.tokens.clone());
        } else {
            check.narrow_to(&file.tokens);
        }
        check.count()
    }

    /// The tokens that are accepted, for the audit log.
    pub(crate) fn token_rules(&self) -> Vec<AccessRule> {
        self.access.tokens.as_ref().map(api::TokenCheck::access_rules).unwrap_or_default()
    }

    /// Replaces the roles of the clients of the Unix sockets.
    pub(crate) fn set_socket_roles(&mut self, roles: Vec<(SocketUser, SocketRole)>) {
        self.access.guests.of_socket = roles;
    }

    /// Replaces the certificate for new connections, and the CAs of clients for all.
    pub(crate) fn set_tls(&mut self, server: Box<dyn Server>) {
        self.access.tls = Some(server.into());
    }

    /// The certificate in use, and the clients that are accepted; `None` without TLS.
    pub(crate) fn tls(&self) -> Option<&dyn Server> {
        self.access.tls.as_deref()
    }

    /// Looks up the account of each local caller again.
    pub(crate) fn forget_accounts(&mut self) {
        self.access.users.forget();
    }

    /// Takes the accounts that were found, and returns whether [`Conns::review`] must be called.
    pub(crate) fn needs_review(&mut self, now: Now) -> bool {
        self.access.users.poll(now.mono) || self.review_at.is_some_and(|at| at <= now.mono)
    }

    /// Ends the requests and responses of callers that have lost their rights. Call this after each
    /// change of the rules, too. Returns the connections that must then be pumped.
    pub(crate) fn review(&mut self, now: Now, wanted: &mut Vec<ConnRequest>) -> Vec<Token> {
        self.review_at = None;
        // Their rights can no longer be checked, and nobody gets the response.
        for id in self.orphans.drain(..) {
            let response = Response::error(400, "incomplete", "the connection has broken");
            wanted.push(ConnRequest::Revoke(id, Box::new(response)));
        }
        let mut to_pump = Vec::new();
        for (token, conn) in &mut self.conns {
            if conn.has_head {
                to_pump.push(*token);
            }
            if !conn.is_served() {
                continue;
            }
            match (conn.revocation(&mut self.access, now), conn.request) {
                (None, _) => {}
                (Some(refusal), Some(id)) => {
                    wanted.push(ConnRequest::Revoke(id, Box::new(refusal)));
                }
                (Some(_), None) => {
                    conn.http.abort();
                    to_pump.push(*token);
                }
            }
            self.review_at = Some(next_review(self.review_at, conn.caller.expires, now));
        }
        to_pump
    }

    /// A message for each token that expires soon, if these have changed.
    pub(crate) fn expiring_tokens(&mut self, now: Now) -> Option<Vec<String>> {
        self.access.tokens.as_mut()?.expiring(now.wall)
    }

    /// Accepts connections that wait at `listener`, and returns whether more may wait: the runs
    /// that are due come first.
    ///
    /// # Errors
    /// If the system lacks descriptors or memory. Try again later: no event reports when they are
    /// available again.
    pub(crate) fn accept(
        &mut self,
        listener: &Listener,
        registry: &Registry,
        now: Now,
        wanted: &mut Vec<ConnRequest>,
    ) -> io::Result<bool> {
        for _ in 0..ACCEPTED_MAX {
            match listener.accept(&self.access, now.mono) {
                Ok(accepted) => {
                    if self.conns.len() >= self.max {
                        self.make_room(wanted);
                    }
                    self.add(accepted, registry, now);
                }
                Err(error) => match error.kind() {
                    ErrorKind::WouldBlock => return Ok(false),
                    ErrorKind::Interrupted | ErrorKind::ConnectionAborted => {}
                    _ => return Err(error),
                },
            }
        }
        Ok(true)
    }

    /// Notes that a socket is ready. Returns the connection if it must be pumped; one in a TLS
    /// handshake waits for [`Conns::next_handshake`] instead.
    pub(crate) fn ready(&mut self, event: &Event) -> Option<Token> {
        let token = event.token();
        let conn = self.conns.get_mut(&token)?;
        conn.readable |= event.is_readable();
        conn.writable |= event.is_writable();
        conn.is_ended |= event.is_read_closed();
        // A response may have to wait for a long time before it continues. Do not wait for a
        // client that is gone. In all other cases, the next write shows that.
        if event.is_write_closed() && conn.streaming.is_some() {
            conn.http.abort();
        }
        if conn.handshake_by().is_none() {
            return Some(token);
        }
        if !std::mem::replace(&mut conn.is_queued, true) {
            // Otherwise a client would wait behind all new ones again for each of its messages.
            if (1..=CONTINUATIONS_MAX).contains(&conn.times_queued) {
                self.handshakes.push_front(token);
            } else {
                self.handshakes.push_back(token);
            }
            conn.times_queued = conn.times_queued.saturating_add(1);
        }
        None
    }

    /// The next connection whose handshake can continue. It must then be pumped.
    pub(crate) fn next_handshake(&mut self) -> Option<Token> {
        let token = self.handshakes.pop_front()?;
        self.conns.entry(token).and_modify(|conn| conn.is_queued = false);
        Some(token)
    }

    pub(crate) fn has_handshakes(&self) -> bool {
        !self.handshakes.is_empty()
    }

    /// Moves bytes between a socket and its state machine, and adds to `wanted` what the connection
    /// wants from the node. Returns whether to call this again in the next turn, without an event.
    pub(crate) fn pump(
        &mut self,
        token: Token,
        registry: &Registry,
        now: Now,
        wanted: &mut Vec<ConnRequest>,
    ) -> bool {
        let Some(conn) = self.conns.get_mut(&token) else { return false };
        conn.read(&mut self.buffer, now);
        // Check for a request before and after the write. The write may free the output buffer for
        // a pipelined request that has waited behind a long response, and no event reports that.
        for is_before_write in [true, false] {
            if let Some(request) = conn.next_request(&mut self.access, now, wanted) {
                self.next_request += 1;
                let id = RequestId(self.next_request);
                conn.request = Some(id);
                conn.is_change = request.method != Method::Get;
                self.requests.insert(id, token);
                wanted.push(ConnRequest::Respond(id, conn.caller.clone(), Box::new(request)));
            }
            if is_before_write {
                conn.write(now);
            }
        }
        if conn.is_served() || conn.has_head {
            self.review_at = Some(next_review(self.review_at, conn.caller.expires, now));
        }
        if let Some(request) = conn.bring_body(now, wanted) {
            self.requests.remove(&request);
            self.orphans.push(request);
        }
        if let Some(stream) = conn.http.wants_stream() {
            wanted.push(ConnRequest::Piece(token, stream));
        }
        if conn.http.wants_shutdown() && !conn.is_shut {
            conn.is_shut = true;
            // If this fails, the client has already gone.
            let _ = conn.accepted.socket.shut_down_sending();
        }
        conn.await_room(token, registry);
        let can_write = conn.writable && !conn.http.output().is_empty();
        let again =
            (conn.readable && conn.http.wants_read()) || (conn.request.is_none() && can_write);
        for (sum, count) in self.responses.iter_mut().zip(conn.http.take_response_counts()) {
            *sum += count;
        }
        self.held[conn.group] -= conn.held;
        conn.group = conn.group();
        conn.held = conn.held_bytes();
        self.held[conn.group] += conn.held;
        if conn.http.is_done() {
            self.close(token, wanted);
            return false;
        }
        self.arm(token);
        self.limit_memory(wanted);
        again
    }

    /// Responds to a request. Returns the connection, which must then be pumped.
    pub(crate) fn respond(
        &mut self,
        id: RequestId,
        mut response: Response,
        now: Now,
        wanted: &mut Vec<ConnRequest>,
    ) -> Option<Token> {
        let stream = if let Body::Stream(stream) = response.body { Some(stream) } else { None };
        let token = self.requests.remove(&id);
        let conn = token.and_then(|token| self.conns.get_mut(&token));
        // If the body of a request was malformed, the protocol has already responded.
        let Some(conn) = conn.filter(|conn| conn.http.is_responding()) else {
            wanted.extend(stream.map(ConnRequest::Cancel));
            return None;
        };
        conn.request = None;
        conn.wants_body = false;
        if let Some(page) = &conn.page {
            response = page.share(response);
        }
        // No cache may show a response to someone who has lost the right to it, or never had it.
        if !response.headers.iter().any(|(name, _)| *name == "Cache-Control") {
            response = response.header("Cache-Control", "no-store");
        }
        conn.http.respond(response, now);
        if self.ending {
            conn.http.finish(now);
        }
        conn.streaming = conn.http.stream_id();
        if conn.streaming.is_none() {
            wanted.extend(stream.map(ConnRequest::Cancel));
        }
        token
    }

    /// Asks for the next piece of a request's body. Returns the connection, which must then be
    /// pumped.
    pub(crate) fn read_body(
        &mut self,
        id: RequestId,
        wanted: &mut Vec<ConnRequest>,
    ) -> Option<Token> {
        let token = self.requests.get(&id).copied();
        match token.and_then(|token| self.conns.get_mut(&token)) {
            Some(conn) => conn.wants_body = true,
            None => wanted.push(ConnRequest::Body(id, None)),
        }
        token
    }

    /// Sends the next piece of a stream; `done` says whether it is the last.
    pub(crate) fn piece(&mut self, token: Token, piece: &[u8], done: bool, now: Now) {
        if let Some(conn) = self.conns.get_mut(&token) {
            conn.http.stream(piece, done, now);
            if done {
                conn.streaming = None;
            }
        }
    }

    /// Ends a connection whose stream cannot be completed, so that the client sees it truncated.
    pub(crate) fn cut(&mut self, token: Token) {
        if let Some(conn) = self.conns.get_mut(&token) {
            conn.http.abort();
        }
    }

    /// Acts on the deadlines that have passed. Returns the connections, which must then be pumped.
    pub(crate) fn handle_timeouts(&mut self, now: Now) -> Vec<Token> {
        let mut due = Vec::new();
        while let Some((deadline, token)) = self.timers.pop_due(now.mono) {
            let conn = self.conns.get_mut(&token);
            if let Some(conn) = conn.filter(|conn| conn.armed == Some(deadline)) {
                conn.armed = None;
                if conn.handshake_by().is_some_and(|by| by <= now.mono) {
                    conn.http.abort();
                }
                conn.http.handle_timeout(now);
                due.push(token);
            }
        }
        due
    }

    pub(crate) fn poll_timeout(&self) -> Option<Mono> {
        self.timers.next_deadline().into_iter().chain(self.review_at).min()
    }

    /// Ends every connection as soon as its client has all responses. Returns the connections,
    /// which must then be pumped.
    pub(crate) fn finish(&mut self, now: Now) -> Vec<Token> {
        self.ending = true;
        for conn in self.conns.values_mut() {
            conn.http.finish(now);
        }
        self.conns.keys().copied().collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.conns.is_empty()
    }

    fn add(&mut self, mut accepted: AcceptedSocket, registry: &Registry, now: Now) {
        let token = Token(self.next_token);
        self.next_token += 1;
        // The new connection is dropped if all others have a request that is being served, or if
        // the system is short of memory.
        if self.conns.len() >= self.max
            || registry.register(accepted.socket.source(), token, Interest::READABLE).is_err()
        {
            return;
        }
        // The role decides whose memory the connection uses before its first request.
        let caller = self.access.caller(&accepted.peer, &Credentials::None, now);
        let caller = caller.unwrap_or_else(|| accepted.peer.without_rights());
        let conn = Conn::new(Connection::new(Arc::clone(&self.settings), now), accepted, caller);
        self.conns.insert(token, conn);
        self.arm(token);
    }

    /// Closes the connection that has waited longest without a complete request. If there is none,
    /// closes the one whose client has taken nothing for longest: otherwise a few clients that
    /// never read could keep all others out.
    fn make_room(&mut self, wanted: &mut Vec<ConnRequest>) {
        let rank = |conn: &Conn| {
            let waiting = conn.http.waiting_since().map(|since| (false, since));
            waiting.or_else(|| conn.http.stalled_since().map(|since| (true, since)))
        };
        // Connections that have become idle since the list was made have waited for a shorter time.
        let is_idle = |(known, token): &(_, Token)| {
            self.conns.get(token).and_then(rank).as_ref() == Some(known)
        };
        let mut longest = std::iter::from_fn(|| self.idle.pop_first()).find(is_idle);
        if longest.is_none() {
            let all = self.conns.iter();
            self.idle = all.filter_map(|(token, conn)| Some((rank(conn)?, *token))).collect();
            longest = self.idle.pop_first();
        }
        if let Some((_, token)) = longest {
            self.close(token, wanted);
        }
    }

    fn limit_memory(&mut self, wanted: &mut Vec<ConnRequest>) {
        for (group, max) in HELD_MAX_BYTES.into_iter().enumerate() {
            while self.held[group] > max {
                let conns = self.conns.iter().filter(|(_, conn)| conn.group == group);
                let largest = conns.max_by_key(|(_, conn)| conn.held);
                let Some(token) = largest.map(|(&token, _)| token) else { return };
                self.close(token, wanted);
            }
        }
    }

    fn close(&mut self, token: Token, wanted: &mut Vec<ConnRequest>) {
        let Some(mut conn) = self.conns.remove(&token) else { return };
        // The client must see that a stream was cut off.
        if let Some(tls) = conn.accepted.socket.tls()
            && conn.streaming.is_none()
        {
            tls.close();
        }
        self.held[conn.group] -= conn.held;
        wanted.extend(conn.streaming.map(ConnRequest::Cancel));
        if let Some(request) = conn.request {
            self.requests.remove(&request);
            self.orphans.push(request);
            if conn.wants_body {
                wanted.push(ConnRequest::Body(request, None));
            }
        }
    }

    fn arm(&mut self, token: Token) {
        let Some(conn) = self.conns.get_mut(&token) else { return };
        let Some(deadline) = conn.handshake_by().or(conn.http.poll_timeout()) else { return };
        // When an earlier timer expires, the connection is armed again.
        if conn.armed.is_none_or(|armed| deadline < armed) {
            conn.armed = Some(deadline);
            self.timers.arm(deadline, token);
        }
    }
}

/// The next review if one is `planned` already, and the token of an open request `expires`.
fn next_review(planned: Option<Mono>, expires: Option<Wall>, now: Now) -> Mono {
    let left_ms = expires.and_then(|at| u64::try_from(at.0 - now.wall.0).ok());
    let wait = left_ms.map_or(REVIEW_INTERVAL, Duration::from_millis).min(REVIEW_INTERVAL);
    let at = now.mono + wait;
    planned.map_or(at, |planned| planned.min(at))
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::TcpStream;

    use super::*;
    use crate::net::local_users::LocalUsers;
    use bellwether_tls::{Lifetime, ListedCertificate, Session, TlsIdentity};

    /// A server for clients that send nothing.
    #[derive(Debug)]
    struct Unused;

    impl Server for Unused {
        fn accept(&self) -> io::Result<Box<dyn Session>> {
            unreachable!()
        }

        fn lifetime(&self) -> &Lifetime {
            unreachable!()
        }

        fn warnings(&self) -> &[String] {
            unreachable!()
        }

        fn listed_clients(&self) -> Vec<ListedCertificate> {
            unreachable!()
        }

        fn renewed(&self, _: &TlsIdentity, _: Wall) -> Result<Box<dyn Server>, String> {
            unreachable!()
        }

        fn check_client(&self, _: &dyn Session, _: Wall) -> Result<(), String> {
            unreachable!()
        }
    }

    /// Connections at a port for TLS, or for plain HTTP.
    struct Port {
        conns: Conns,
        poll: mio::Poll,
        now: Now,
    }

    impl Port {
        /// A port that has accepted so many clients.
        fn with<const COUNT: usize>(has_tls: bool) -> (Self, [TcpStream; COUNT]) {
            let poll = mio::Poll::new().unwrap();
            let now = bellwether_sys::clock::now();
            let waker = Arc::new(mio::Waker::new(poll.registry(), Token(0)).unwrap());
            let guests = Default::default();
            let hosts = Default::default();
            // With tokens, no connection waits for the name of its user.
            let users = LocalUsers::new("n", &waker);
            let tokens = Some(api::TokenCheck::default());
            let access = ApiAccess { users, guests, tokens, hosts, tls: None };
            let mut conns = Conns::new(ListenerSettings::default(), COUNT, access);
            if has_tls {
                conns.set_tls(Box::new(Unused));
            }
            let listener = mio::net::TcpListener::bind(([127, 0, 0, 1], 0).into()).unwrap();
            let address = listener.local_addr().unwrap();
            let clients = [(); COUNT].map(|()| TcpStream::connect(address).unwrap());
            let listener = Listener::Tcp(listener);
            while conns.conns.len() < COUNT {
                conns.accept(&listener, poll.registry(), now, &mut Vec::new()).unwrap();
            }
            (Self { conns, poll, now }, clients)
        }

        /// Passes on the next event, which must be for the queue of handshakes.
        fn take_event(&mut self) {
            let mut events = mio::Events::with_capacity(1);
            self.poll.poll(&mut events, Some(Duration::from_secs(20))).unwrap();
            assert_eq!(self.conns.ready(events.iter().next().unwrap()), None);
        }

        fn pump(&mut self, token: Token) {
            self.conns.pump(token, self.poll.registry(), self.now, &mut Vec::new());
        }
    }

    #[test]
    fn a_begun_handshake_goes_first_twice_and_an_abandoned_one_costs_nothing() {
        let (mut port, mut clients) = Port::with::<2>(true);
        let mut send = |port: &mut Port, client: usize| {
            clients[client].write_all(&[22]).unwrap();
            port.take_event();
        };
        let next = |port: &mut Port| port.conns.next_handshake().map(|token| token.0 - FIRST_TOKEN);
        send(&mut port, 0);
        send(&mut port, 0);
        send(&mut port, 1);
        for wanted in [0, 0, 0, 1] {
            assert_eq!(next(&mut port), Some(wanted));
            send(&mut port, 0);
        }
        assert_eq!([next(&mut port), next(&mut port)], [Some(0), None]);
        clients[0].shutdown(std::net::Shutdown::Write).unwrap();
        port.take_event();
        port.pump(Token(FIRST_TOKEN));
        assert_eq!(port.conns.conns.len(), 1);
    }

    #[test]
    fn rights_are_reviewed_each_second_and_when_a_token_expires() {
        let now = Now { mono: Mono(0), wall: Wall(5_000) };
        let after = |ms| now.mono + Duration::from_millis(ms);
        for (planned, expires, wanted) in [
            (None, None, 1_000),
            (None, Some(5_250), 250),
            (None, Some(i64::MAX), 1_000),
            (Some(100), Some(5_250), 100),
            (Some(900), Some(5_250), 250),
        ] {
            assert_eq!(next_review(planned.map(after), expires.map(Wall), now), after(wanted));
        }
    }

    #[test]
    fn a_handshake_has_less_time_than_an_idle_connection() {
        for (has_tls, limit_s) in [(true, 10), (false, 60)] {
            let (mut port, _client) = Port::with::<1>(has_tls);
            port.now.mono = port.now.mono + Duration::from_secs(limit_s);
            assert_eq!(port.conns.poll_timeout(), Some(port.now.mono));
            port.conns.handle_timeouts(port.now).into_iter().for_each(|token| port.pump(token));
            assert!(port.conns.is_empty());
        }
    }
}
