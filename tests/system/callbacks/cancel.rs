//! A call in a caller ends wherever a signal would have ended its process.

use std::fs;
use std::io::Read;
use std::net::{TcpListener, TcpStream};

use flate2::Compression;
use flate2::read::GzEncoder;

use super::process::{Caller, impatient, job};
use super::receiver::{Receiver, Response};
use crate::common::{DEADLINE, wait_until};

#[test]
fn a_call_that_is_cancelled_while_it_connects_sends_nothing() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("it listens");
    // The kernel drops what exceeds the queue of a listener, and the client tries again.
    bellwether::sys::tcp::queue_up_to(0, &listener).expect("it listens");
    let _queued = TcpStream::connect(address).expect("there is room for one");
    let mut caller = Caller::start();
    caller.begin(&job(&format!("http://{address}/"), &[]), "close");
    caller.cancel();
    let mut late = listener.incoming().flatten().nth(1).expect("a connection");
    assert_eq!(late.read(&mut [0]).expect("it is closed"), 0);
}

#[test]
fn a_body_that_takes_hours_to_unpack_ends_with_its_call() {
    let mut body = Vec::new();
    for _ in 0..4 {
        let mut packed = Vec::new();
        GzEncoder::new(&body[..], Compression::best()).read_to_end(&mut packed).expect("memory");
        body = packed.repeat(1_000);
    }
    let head = b"HTTP/1.1 200 OK\r\nContent-Encoding: gzip, gzip, gzip, gzip\r\n\r\n";
    let receiver = Receiver::start(move |_, _| Response::Hold([head, &body[..]].concat()));
    let input = job(&receiver.url(), &[]);
    let mut caller = Caller::start();
    caller.begin(&input.replace("max-time = \"30\"\n", ""), "close");
    receiver.wait_for("GET");
    caller.cancel();
    wait_until(DEADLINE, "its thread has ended", || {
        (fs::read_dir(format!("/proc/{}/task", caller.pid())).ok()?.count() == 1).then_some(())
    });
    assert_eq!(caller.send(&impatient(&input), "close").0, 28);
}
