//! A server that responds from a script, and keeps the requests.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use crate::common::server::read_request;
use crate::common::{DEADLINE, pass, wait_until};

pub(crate) const OK: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";

/// What the server does with a request.
#[derive(Clone, Debug)]
pub(crate) enum Response {
    /// Sends these bytes, and closes.
    Close(Vec<u8>),
    /// Sends them, and waits until the client closes.
    Hold(Vec<u8>),
    /// Sends them, and then dots for ever.
    Endless(Vec<u8>),
}

pub(crate) struct Receiver {
    pub(crate) address: SocketAddr,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Receiver {
    /// `respond` gets the number of earlier requests, and the address of the server.
    pub(crate) fn start(respond: impl Fn(usize, SocketAddr) -> Response + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("it listens");
        let requests = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&requests);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let Ok((head, body)) = read_request(&client) else { continue };
                let mut log = log.lock().expect("no holder panics");
                let earlier = log.len();
                log.push(head.replace('\r', "") + &String::from_utf8_lossy(&body));
                drop(log);
                let response = respond(earlier, address);
                thread::spawn(move || response.send(client));
            }
        });
        Self { address, requests }
    }

    /// A server that always responds with `text`.
    pub(crate) fn always(text: &str) -> Self {
        let response = Response::Close(text.into());
        Self::start(move |_, _| response.clone())
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}/", self.address)
    }

    /// Returns the requests so far, and forgets them.
    pub(crate) fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.requests.lock().expect("no holder panics"))
    }

    /// Waits for a request that has `part`, and returns it.
    #[track_caller]
    pub(crate) fn wait_for(&self, part: &str) -> String {
        wait_until(DEADLINE, &format!("a request has {part}"), || {
            let requests = self.requests.lock().expect("no holder panics");
            requests.iter().find(|request| request.contains(part)).cloned()
        })
    }
}

impl Response {
    fn send(self, mut client: TcpStream) -> io::Result<()> {
        let (Self::Close(bytes) | Self::Hold(bytes) | Self::Endless(bytes)) = &self;
        client.write_all(bytes)?;
        match self {
            Self::Close(_) => Ok(()),
            Self::Hold(_) => client.read_to_end(&mut Vec::new()).map(drop),
            Self::Endless(_) => loop {
                client.write_all(b".")?;
                pass(Duration::from_millis(5));
            },
        }
    }
}

/// A redirect with a body, which no client may print.
pub(crate) fn redirect(status: u16, location: &str) -> String {
    let fields = format!("Location: {location}\r\nConnection: close\r\nContent-Length: 5");
    format!("HTTP/1.1 {status} X\r\n{fields}\r\n\r\nmoved")
}
