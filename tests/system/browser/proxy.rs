//! A reverse proxy that serves an agent below a path of its own, as many sites do. It can also
//! delay, hold and cut requests.

use crate::common::{Agent, Client, DEADLINE, wait_until};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The path below which the agent is served.
const PREFIX: &str = "/cron/";

/// A running proxy. It stays at its address while the agent has another one after a restart.
pub(crate) struct Proxy {
    own: SocketAddr,
    shared: Arc<Shared>,
}

struct Shared {
    state: Mutex<State>,
    healed: Condvar,
}

struct State {
    agent: SocketAddr,
    astray: Vec<String>,
    session: Session,
    disturbance: Option<Disturbance>,
    /// How many requests that disturbance has met.
    disturbed: usize,
}

#[derive(Clone, Copy)]
struct Disturbance {
    applies: fn(&str) -> bool,
    fault: Fault,
}

/// What the proxy does to a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// It passes the request on after this time.
    Delay(Duration),
    /// It accepts the connection, but passes the request on only after [`Proxy::heal`].
    Hold,
    /// It closes the connection, and the agent gets nothing.
    CutRequest,
    /// The agent handles the request, but its response is lost.
    CutResponse,
}

/// What the proxy knows about the person in the browser.
#[derive(Clone, Copy, Default)]
pub(crate) enum Session {
    #[default]
    None,
    /// The proxy adds this token to each request.
    Of(&'static str),
    /// The proxy responds to requests for the API with this status line and these fields.
    Ended(&'static str),
}

impl Proxy {
    pub(crate) fn start(agent: &Agent) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let own = listener.local_addr().expect("it listens");
        let state = State {
            agent: own,
            astray: Vec::new(),
            session: Session::None,
            disturbance: None,
            disturbed: 0,
        };
        let shared = Arc::new(Shared { state: Mutex::new(state), healed: Condvar::new() });
        let proxy = Self { own, shared: Arc::clone(&shared) };
        proxy.lead_to(agent);
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let shared = Arc::clone(&shared);
                // While the agent is away, the browser sees that its connection is closed.
                std::thread::spawn(move || pass(client, &shared));
            }
        });
        proxy
    }

    /// Passes requests to the address that `agent` has now.
    pub(crate) fn lead_to(&self, agent: &Agent) {
        let Client::Tcp(address) = agent.tcp() else { panic!("it is TCP") };
        self.shared.state().agent = address;
    }

    pub(crate) fn set_session(&self, session: Session) {
        self.shared.state().session = session;
    }

    /// From now on, `fault` happens to each request whose first line `applies` accepts.
    pub(crate) fn disturb(&self, fault: Fault, applies: fn(&str) -> bool) {
        let mut state = self.shared.state();
        state.disturbance = Some(Disturbance { applies, fault });
        state.disturbed = 0;
    }

    /// Waits until the fault has happened to `count` requests.
    #[track_caller]
    pub(crate) fn wait_for_disturbed(&self, count: usize) {
        wait_until(DEADLINE, "the proxy gets the requests", || {
            (self.shared.state().disturbed >= count).then_some(())
        });
    }

    /// Ends the fault, and passes on the requests that it has held.
    pub(crate) fn heal(&self) {
        self.shared.state().disturbance = None;
        self.shared.healed.notify_all();
    }

    /// The address of the dashboard.
    pub(crate) fn address(&self) -> String {
        format!("http://{}{PREFIX}ui/", self.own)
    }

    /// The first lines of the requests for other paths, which the proxy would send elsewhere.
    pub(crate) fn astray(&self) -> Vec<String> {
        self.shared.state().astray.clone()
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.heal();
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The fault for the request with this first line, after any wait that it causes.
    fn meet_fault(&self, line: &str) -> Option<Fault> {
        let mut state = self.state();
        let Disturbance { fault, .. } = state.disturbance.filter(|it| (it.applies)(line))?;
        state.disturbed += 1;
        if fault == Fault::Hold {
            drop(self.healed.wait(state));
        } else if let Fault::Delay(delay) = fault {
            drop(self.healed.wait_timeout(state, delay));
        }
        Some(fault)
    }
}

/// Passes one request on, and closes the connection after the answer.
fn pass(mut client: TcpStream, shared: &Shared) -> io::Result<()> {
    let mut reader = BufReader::new(client.try_clone()?);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head)? == 0 {
            return Ok(());
        }
    }
    let line = head.lines().next().unwrap_or_default().to_owned();
    if !line.contains(&format!(" {PREFIX}")) {
        shared.state().astray.push(line);
        return Ok(());
    }
    let fault = shared.meet_fault(&line);
    if fault == Some(Fault::CutRequest) {
        return Ok(());
    }
    let mut head = head.replacen(PREFIX, "/", 1).replace("keep-alive", "close");
    let session = shared.state().session;
    match session {
        Session::Of(token) => {
            head = head.replacen("\r\n", &format!("\r\nAuthorization: Bearer {token}\r\n"), 1);
        }
        Session::Ended(status) if head.contains(" /v1") => {
            return write!(client, "HTTP/1.1 {status}\r\nContent-Length: 2\r\n\r\nno");
        }
        Session::Ended(_) | Session::None => {}
    }
    let address = shared.state().agent;
    let mut server = TcpStream::connect(address)?;
    server.write_all(head.as_bytes())?;
    let mut to_server = server.try_clone()?;
    std::thread::spawn(move || io::copy(&mut reader, &mut to_server));
    let copied = if fault == Some(Fault::CutResponse) {
        io::copy(&mut server, &mut io::sink())
    } else {
        io::copy(&mut server, &mut client)
    };
    client.shutdown(Shutdown::Both).and(copied).map(drop)
}
