//! A reverse proxy that serves an agent below a path of its own, as many sites do.

use crate::common::{Agent, Client};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};

/// The path below which the agent is served.
const PREFIX: &str = "/cron/";

/// A running proxy. It stays at its address while the agent has another one after a restart.
pub(crate) struct Proxy {
    own: SocketAddr,
    agent: Arc<Mutex<SocketAddr>>,
    astray: Arc<Mutex<Vec<String>>>,
    session: Arc<Mutex<Session>>,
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
        let session = Arc::new(Mutex::new(Session::None));
        let proxy = Self {
            own,
            agent: Arc::new(Mutex::new(own)),
            astray: Arc::default(),
            session: Arc::clone(&session),
        };
        proxy.lead_to(agent);
        let agent = Arc::clone(&proxy.agent);
        let astray = Arc::clone(&proxy.astray);
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let agent = Arc::clone(&agent);
                let astray = Arc::clone(&astray);
                let session = Arc::clone(&session);
                // While the agent is away, the browser sees that its connection is closed.
                std::thread::spawn(move || pass(client, &agent, &astray, &session));
            }
        });
        proxy
    }

    /// Passes requests to the address that `agent` has now.
    pub(crate) fn lead_to(&self, agent: &Agent) {
        let Client::Tcp(address) = agent.tcp() else { panic!("it is TCP") };
        *self.agent.lock().unwrap_or_else(PoisonError::into_inner) = address;
    }

    pub(crate) fn set_session(&self, session: Session) {
        *self.session.lock().unwrap_or_else(PoisonError::into_inner) = session;
    }

    /// The address of the dashboard.
    pub(crate) fn address(&self) -> String {
        format!("http://{}{PREFIX}ui/", self.own)
    }

    /// The first lines of the requests for other paths, which the proxy would send elsewhere.
    pub(crate) fn astray(&self) -> Vec<String> {
        self.astray.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Passes one request on, and closes the connection after the answer.
fn pass(
    mut client: TcpStream,
    agent: &Mutex<SocketAddr>,
    astray: &Mutex<Vec<String>>,
    session: &Mutex<Session>,
) -> io::Result<()> {
    let mut reader = BufReader::new(client.try_clone()?);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head)? == 0 {
            return Ok(());
        }
    }
    if !head.contains(&format!(" {PREFIX}")) {
        let line = head.lines().next().unwrap_or_default().to_owned();
        astray.lock().unwrap_or_else(PoisonError::into_inner).push(line);
        return Ok(());
    }
    let mut head = head.replacen(PREFIX, "/", 1).replace("keep-alive", "close");
    let session = *session.lock().unwrap_or_else(PoisonError::into_inner);
    match session {
        Session::Of(token) => {
            head = head.replacen("\r\n", &format!("\r\nAuthorization: Bearer {token}\r\n"), 1);
        }
        Session::Ended(status) if head.contains(" /v1") => {
            return write!(client, "HTTP/1.1 {status}\r\nContent-Length: 2\r\n\r\nno");
        }
        Session::Ended(_) | Session::None => {}
    }
    let address = *agent.lock().unwrap_or_else(PoisonError::into_inner);
    let mut server = TcpStream::connect(address)?;
    server.write_all(head.as_bytes())?;
    let mut to_server = server.try_clone()?;
    std::thread::spawn(move || io::copy(&mut reader, &mut to_server));
    let copied = io::copy(&mut server, &mut client);
    client.shutdown(Shutdown::Both).and(copied).map(drop)
}
