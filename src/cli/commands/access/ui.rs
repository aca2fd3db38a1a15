//! `bellwether ui`: the dashboard of an agent for a browser on this host.
//!
//! The service listens on a Unix socket, which browsers can't use. So this command listens on a
//! port of the loopback device, and passes requests on to the agent as the user who called it.
//! Other users of the host and pages of other sites reach this port, too. Therefore the agent gets
//! only the requests that have the secret from the printed address.

use std::io::{self, Cursor, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use bellwether_api::{HostRule, RESPONSE_FIELDS, Role, SENT_FIELDS, TokenCheck};
use bellwether_api::{check_origin, dashboard_page, read_tokens, token_line};
use bellwether_base::ident::StreamId;
use bellwether_http::{Body, Connection, ListenerSettings, Request, Response};
use bellwether_sys::clock;

use crate::client::failure::Failure;
use crate::client::http::{Client, ClientResponse, RequestBody};
use crate::client::in_path;
use crate::command::CommandLine;
use crate::commands::host::keygen::new_token;
use crate::context::CliContext;
use bellwether_config::World;

/// Most connections at the same time, each of which has a thread. A browser opens six to a host,
/// however many tabs it has.
const CONNECTIONS_MAX: usize = 64;
/// How long the agent may say nothing.
const TIMEOUT: Duration = Duration::from_mins(1);
/// The size of the pieces in which a response is passed on.
const PIECE_BYTES: usize = 16 * 1024;
/// The only names by which a browser on this host calls the port, also through `ssh -L`.
const HOSTS: [&str; 2] = ["127.0.0.1", "localhost"];
/// The value of `Via`. It tells the dashboard that its token is the secret of this command.
const VIA: &str = "1.1 bellwether-ui";
/// What the agent gets and sends in addition to [`SENT_FIELDS`] and [`RESPONSE_FIELDS`].
const MORE_REQUEST_FIELD: &str = "Range";
const MORE_RESPONSE_FIELDS: [&str; 7] = [
    "Accept-Ranges",
    "Cache-Control",
    "Content-Range",
    bellwether_api::STALE_FIELD,
    bellwether_api::NEXT_FIELD,
    bellwether_api::LAST_FIELD,
    bellwether_api::PENDING_FIELD,
];

/// What all connections share.
struct DashboardProxy<'a> {
    line: &'a CommandLine,
    world: &'a World,
    settings: Arc<ListenerSettings>,
    tokens: Mutex<TokenCheck>,
    connections: AtomicUsize,
}

/// Prints the address of the dashboard, and serves it until the program is ended.
pub(crate) fn ui(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let refuse = |why: String| Failure::refused(why);
    // Without an agent, this verb ends as the others do.
    let client = Client::connect(cx.line, cx.world, TIMEOUT)?;
    if client.exposes_token() {
        client.probe()?;
    } else {
        drop(client);
    }
    let cannot_listen = |error: io::Error| refuse(format!("cannot listen on 127.0.0.1: {error}"));
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).map_err(cannot_listen)?;
    let port = listener.local_addr().map_err(cannot_listen)?.port();
    let secret = new_token().map_err(refuse)?;
    let proxy = DashboardProxy::new(cx.line, cx.world, &secret).map_err(refuse)?;
    cx.print(format!("http://127.0.0.1:{port}/ui/#t={secret}\n").as_bytes())?;
    log::info!("open this address in a browser on this host; Ctrl-C ends it");
    thread::scope(|scope| {
        // A client that has gone before it was accepted is an error here.
        for mut stream in listener.incoming().flatten() {
            let proxy = &proxy;
            let open = &proxy.connections;
            let serve = move || {
                // A browser may close a connection at any time.
                let _ = proxy.serve(&mut stream);
                open.fetch_sub(1, Ordering::Relaxed);
            };
            let has_room = open.fetch_add(1, Ordering::Relaxed) < CONNECTIONS_MAX;
            if !has_room || thread::Builder::new().spawn_scoped(scope, serve).is_err() {
                // The client sees that its connection is closed.
                open.fetch_sub(1, Ordering::Relaxed);
            }
        }
    });
    Ok(ExitCode::SUCCESS)
}

impl<'a> DashboardProxy<'a> {
    /// Lets only those in who know `secret`.
    fn new(line: &'a CommandLine, world: &'a World, secret: &str) -> Result<Self, String> {
        let mut tokens = TokenCheck::default();
        let listed = token_line("ui", Role::Admin, secret)?;
        tokens.accept_only(read_tokens(&listed).map_err(|error| error.to_string())?);
        let settings = ListenerSettings { whom: "ui".to_owned(), ..ListenerSettings::default() };
        let tokens = Mutex::new(tokens);
        let connections = AtomicUsize::new(0);
        Ok(Self { line, world, settings: Arc::new(settings), tokens, connections })
    }

    /// Responds to the requests of one connection until it ends.
    fn serve(&self, stream: &mut TcpStream) -> io::Result<()> {
        let mut http = Connection::new(Arc::clone(&self.settings), clock::now());
        let mut buffer = vec![0; PIECE_BYTES];
        stream.set_nodelay(true)?;
        stream.set_write_timeout(Some(self.settings.limits.stall))?;
        loop {
            while let Some(request) = http.poll_request(clock::now()) {
                self.respond(&request, &mut http, stream)?;
            }
            send(&mut http, stream)?;
            if http.is_done() {
                return Ok(());
            }
            if http.wants_shutdown() {
                stream.shutdown(Shutdown::Write)?;
            }
            let now = clock::now();
            let wait = http.poll_timeout().map(|at| at.since(now.mono));
            // The system takes zero for no limit.
            stream.set_read_timeout(wait.map(|wait| wait.max(Duration::from_millis(1))))?;
            match stream.read(&mut buffer) {
                Ok(0) => http.closed_by_peer(clock::now()),
                Ok(count) => http.received(&buffer[..count], clock::now()),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    http.handle_timeout(clock::now());
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }

    fn respond(
        &self,
        request: &Request,
        http: &mut Connection,
        stream: &mut TcpStream,
    ) -> io::Result<()> {
        let mut from_agent = match self.forward(request, stream) {
            Ok(from_agent) => from_agent,
            Err(response) => {
                http.respond(response.header("Via", VIA), clock::now());
                return Ok(());
            }
        };
        http.respond(head_of(&from_agent).header("Via", VIA), clock::now());
        let mut buffer = vec![0; PIECE_BYTES];
        while http.stream_id().is_some() {
            let Ok(piece) = from_agent.read_some(&mut buffer) else {
                // The browser must see that the response is not complete.
                http.abort();
                return Ok(());
            };
            http.stream(piece, piece.is_empty(), clock::now());
            send(http, stream)?;
        }
        Ok(())
    }

    /// Passes a request on to the agent.
    ///
    /// # Errors
    /// The response, if the agent need not or must not see the request, or does not respond.
    fn forward(&self, request: &Request, stream: &TcpStream) -> Result<ClientResponse, Response> {
        let host = request.host.as_deref().unwrap_or_default();
        let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
        if !HOSTS.iter().any(|known| known.eq_ignore_ascii_case(name)) {
            let message = "the address of this dashboard begins with http://127.0.0.1";
            return Err(Response::error(421, "misdirected", message));
        }
        if let Some(page) = dashboard_page(request) {
            return Err(page);
        }
        check_origin(&HostRule::default(), request)?;
        self.check_secret(request, stream)?;
        let sent = match request.body.len() as u64 {
            0 => RequestBody::Nothing,
            length => RequestBody::Sized(Box::new(Cursor::new(request.body.clone())), length),
        };
        let fields = request.headers.iter().filter(|(name, _)| {
            SENT_FIELDS
                .iter()
                .chain([&MORE_REQUEST_FIELD])
                .any(|known| known.eq_ignore_ascii_case(name))
        });
        Client::connect(self.line, self.world, TIMEOUT)
            .and_then(|client| {
                client.with_fields(fields).request(request.method.name(), &target(request), sent)
            })
            .map_err(|why| Response::error(503, "no_answer", &why.to_string()))
    }

    fn check_secret(&self, request: &Request, stream: &TcpStream) -> Result<(), Response> {
        let from = stream.peer_addr().map_or(Ipv4Addr::LOCALHOST.into(), |peer| peer.ip());
        let mut tokens = self.tokens.lock().unwrap_or_else(PoisonError::into_inner);
        let now = clock::now();
        let token = tokens.check(request, from, now.mono);
        match tokens.caller(&token, now.wall).role() {
            Some(_) => Ok(()),
            None => {
                let message = "open the whole address that bellwether ui has printed";
                let refused = Response::error(401, "unauthorized", message);
                Err(refused.header("WWW-Authenticate", "Bearer"))
            }
        }
    }
}

/// Writes all that `http` has to send.
fn send(http: &mut Connection, stream: &mut TcpStream) -> io::Result<()> {
    while !http.output().is_empty() {
        let count = http.output().len();
        stream.write_all(http.output())?;
        http.sent(count, clock::now());
    }
    Ok(())
}

/// The path and the query of `request`, as a client writes them.
fn target(request: &Request) -> String {
    let pairs = request.query.iter().map(|(key, value)| {
        if value.is_empty() { in_path(key) } else { format!("{}={}", in_path(key), in_path(value)) }
    });
    match pairs.collect::<Vec<_>>().join("&") {
        query if query.is_empty() => request.path.clone(),
        query => format!("{}?{query}", request.path),
    }
}

/// The response to the browser, whose body follows in pieces.
fn head_of(from_agent: &ClientResponse) -> Response {
    let mut response = Response::new(from_agent.status, Body::Stream(StreamId(0)));
    for (name, value) in &from_agent.fields {
        let mut known = RESPONSE_FIELDS.iter().chain(&MORE_RESPONSE_FIELDS);
        if let Some(known) = known.find(|known| known.eq_ignore_ascii_case(name)) {
            response = response.header(known, value);
        }
    }
    response
}
