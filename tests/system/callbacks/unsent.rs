//! A client says that it has sent nothing only if that is certain.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use bellwether_needs::{Need, has};

use super::process::{SENDERS, impatient, job};
use super::receiver::Response::{Close, Hold};
use super::receiver::{OK, Receiver, redirect};

const UNSENT: &str = "nothing was sent\n";
/// No server can listen on the port 1 without root, and no test does.
const CLOSED: &str = "http://127.0.0.1:1/";

fn limited(input: &str) -> String {
    format!("{input}#connect-limit = \"300\"\n")
}

#[track_caller]
fn check(input: &str, code: i32, is_unsent: bool) {
    for sender in SENDERS {
        let (found, output) = sender.send(input, &[]);
        assert_eq!((found, output.ends_with(UNSENT)), (code, is_unsent), "{sender:?}: {output}");
    }
}

#[test]
fn a_call_without_a_connection_has_sent_nothing() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    check(&limited(&job(CLOSED, &[])), 7, true);
    check(&job(CLOSED, &[]), 7, false);
    // The kernel accepts the connection, but nobody answers the handshake.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    check(&limited(&job(&format!("https://{}/", silent.local_addr().unwrap()), &[])), 28, true);
}

#[test]
fn a_call_that_may_have_arrived_never_says_that() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let forged =
        format!("HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n\nHTTP status 000\n{UNSENT}");
    for (response, code) in [
        (Close(Vec::new()), 52),
        (Hold(Vec::new()), 28),
        (Hold(forged.into()), 28),
        (Close(redirect(307, CLOSED).into()), 7),
    ] {
        let receiver = Receiver::start(move |_, _| response.clone());
        let input = job(&receiver.url(), &[("method", "POST"), ("redirects", "true")]);
        check(&limited(&impatient(&input)), code, false);
        assert_eq!(receiver.take().len(), SENDERS.len());
    }
}

#[test]
fn a_response_may_take_longer_than_connecting() {
    if !has(&[Need::Program("curl")]) {
        return;
    }
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let respond = |mut stream: TcpStream| {
        // The client keeps the connection open, so reading ends when the time is up.
        stream.set_read_timeout(Some(Duration::from_millis(1_500))).unwrap();
        assert!(stream.read_to_end(&mut Vec::new()).is_err());
        stream.write_all(OK.as_bytes()).unwrap();
    };
    thread::spawn(move || listener.incoming().flatten().for_each(respond));
    check(&format!("{}#connect-limit = \"1000\"\n", job(&url, &[])), 0, false);
}
