//! What TLS costs: requests and handshakes beside nginx with the same certificate, and how late
//! jobs start while handshakes stall.

use super::lateness::{self, Tools};
use super::load::pass;
use super::numbers::{Sample, Spread};
use super::reads::{Nginx, TURNS, nginx_and_wrk, processor_ms, rate};
use crate::common::{Agent, Certificate, LOCAL, Pid, raise_descriptors};
use bellwether::tls::Stream;
use serde_json::json;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{self, TryRecvError};
use std::thread;
use std::time::{Duration, Instant};

/// The kinds of keys, with their options for openssl.
const KEYS: [(&str, &str); 2] = [("ECDSA P-256", ""), ("RSA 2048", "-newkey rsa:2048")];
/// The clients that make handshakes at the same time, and for how long.
const CLIENTS: usize = 4;
const SHAKEN_FOR: Duration = Duration::from_secs(2);

const STALLED: usize = 1_000;
/// How long before each second the stalled handshakes are looked after.
const LEAD: Duration = Duration::from_millis(20);
/// How long it is measured: longer than a handshake may take.
const WATCHED: Duration = Duration::from_secs(15);
const ASKED_EVERY: Duration = Duration::from_millis(5);
/// Jobs that are due each second.
const JOBS: usize = 20;

/// GETs of one job each second: on open connections, and with a full handshake for each.
pub(crate) fn beside_nginx(runs: usize) {
    let Some(program) = nginx_and_wrk() else { return };
    for (kind, options) in KEYS {
        let dir = tempfile::tempdir().expect("a directory");
        let certificate = Certificate::new(dir.path(), "tls", &format!("{LOCAL} {options}"));
        let agent = certificate.serves(Agent::builder()).start();
        let job = json!({"name": "a", "schedule": "@daily", "command": "/usr/bin/backup --all"});
        agent.unix().post("/v1/jobs", job).expect(201);
        let body = agent.unix().get("/v1/jobs/a").expect(200).body;
        let nginx = Nginx::start(&program, agent.home(), &body, Some(&certificate));
        let servers = [(agent.address(), agent.pid()), (nginx.address, nginx.pid())];
        println!("\nGETs of a job over TLS 1.3 with {kind}");
        let [ours, theirs] = servers.map(|(address, _)| key_exchange(&certificate, address));
        println!("key exchange: agent {ours}, nginx {theirs}");
        assert_eq!(ours, theirs, "the group decides most of the cost of a handshake");
        println!("      a second, kept alive   a second, handshakes   the same a second of CPU");
        println!("run       agent      nginx       agent      nginx       agent      nginx");
        let mut ratios = [const { Vec::new() }; 3];
        for number in 1..=runs {
            let mut sums = [[0.0; 2]; 3];
            for (side, (address, pid)) in (0..TURNS).flat_map(|_| servers.into_iter().enumerate()) {
                let kept = rate(&format!("https://{address}/v1/jobs/a"));
                let (shaken, of_cpu) = handshakes(&certificate, address, pid);
                for (sum, value) in sums.iter_mut().zip([kept, shaken, of_cpu]) {
                    sum[side] += value / TURNS as f64;
                }
            }
            let shown = sums.map(|[ours, theirs]| format!("{ours:12.0} {theirs:10.0}"));
            println!("{number:<3}{}", shown.concat());
            ratios.iter_mut().zip(sums).for_each(|(all, [ours, theirs])| all.push(ours / theirs));
        }
        for (what, ratios) in ["kept alive", "handshakes", "handshakes by CPU"].iter().zip(ratios) {
            println!("agent / nginx, {what}: {} (aim 0.9)", Spread::of(ratios));
        }
    }
}

/// The group that a server chooses for the client of this benchmark, from the `key_share` in its
/// first message (RFC 8446, section 4.1.3).
fn key_exchange(certificate: &Certificate, address: SocketAddr) -> String {
    const KEY_SHARE: usize = 51;
    let number = |bytes: &[u8]| usize::from(u16::from_be_bytes([bytes[0], bytes[1]]));
    let mut stream = TcpStream::connect(address).expect("it listens");
    stream.write_all(&client_hello(certificate)).expect("it is open");
    let mut head = [0; 5];
    stream.read_exact(&mut head).expect("a record");
    let mut hello = vec![0; number(&head[3..])];
    stream.read_exact(&mut hello).expect("a ServerHello");
    // The ID of the session follows type, length, version and random; then come the cipher suite,
    // the compression and the length of the extensions.
    let mut extensions = &hello[39 + usize::from(hello[38]) + 5..];
    while number(extensions) != KEY_SHARE {
        extensions = &extensions[4 + number(&extensions[2..])..];
    }
    let group = match number(&extensions[4..]) {
        23 => "P-256".into(),
        24 => "P-384".into(),
        29 => "X25519".into(),
        other => format!("group {other}"),
    };
    let is_retry = number(&extensions[2..]) == 2;
    if is_retry { format!("{group} after a HelloRetryRequest") } else { group }
}

/// Full handshakes with one GET each: in a second, and in a second of the server's processor time.
/// The clients need more of it than the server. `wrk` would resume its sessions.
fn handshakes(certificate: &Certificate, address: SocketAddr, server: Pid) -> (f64, f64) {
    let begun = Instant::now();
    let before_ms = processor_ms(server);
    let ask = || {
        let client = certificate.client(None);
        let mut count = 0.0;
        while begun.elapsed() < SHAKEN_FOR {
            let mut stream = client.connect(address).expect("TLS");
            let mut response = Vec::new();
            let request = b"GET /v1/jobs/a HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
            stream.write_all(request).expect("it is open");
            stream.read_to_end(&mut response).expect("a response");
            assert!(response.starts_with(b"HTTP/1.1 200"));
            count += 1.0;
        }
        count
    };
    let count: f64 = thread::scope(|scope| {
        let clients = [(); CLIENTS].map(|()| scope.spawn(ask));
        clients.map(|client| client.join().expect("it ends")).iter().sum()
    });
    (count / begun.elapsed().as_secs_f64(), count * 1_000.0 / (processor_ms(server) - before_ms))
}

/// How late jobs start, and how long a connected client waits, beside clients that send a
/// ClientHello and nothing more.
pub(crate) fn stalled(tools: &Tools, runs: usize) {
    assert!(raise_descriptors() > 3 * STALLED, "the system allows too few open files");
    for (kind, options) in KEYS {
        println!(
            "\n{STALLED} stalled handshakes with {kind}; ms for a GET, and ms late of {JOBS} jobs"
        );
        println!("stalled: each comes back when it is closed; renewed: all do before each second");
        println!("run                p50      p99      max");
        let mut late = [const { Vec::new() }; 3];
        for number in 1..=runs {
            let dir = tempfile::tempdir().expect("a directory");
            let certificate = Certificate::new(dir.path(), "tls", &format!("{LOCAL} {options}"));
            let agent = certificate.serves(Agent::builder()).start();
            let stamps = agent.home().join("stamps");
            let command = format!("{} {}", tools.stamp.display(), stamps.display());
            for number in 0..JOBS {
                let name = format!("job-{number}");
                let job = json!({"name": name, "schedule": "* * * * * *", "command": command});
                agent.unix().post("/v1/jobs", job).expect(201);
            }
            let mut stream = certificate.client(None).connect(agent.address()).expect("TLS");
            let mut measure = |when: &str| {
                pass(Duration::from_secs(2));
                let from = lateness::unix_time().as_secs() + 1;
                let asked = ask(&mut *stream);
                let dues: Vec<u64> = (from..lateness::unix_time().as_secs()).collect();
                pass(Duration::from_secs(2));
                let jobs = Sample::new(lateness::read(&stamps, &dues));
                for (what, sample) in [("GET", &asked), ("jobs", &jobs)] {
                    let [p50, p99, max] = [50, 99, 100].map(|percent| sample.percentile(percent));
                    println!("{number} {when:7} {what:4} {p50:8.2} {p99:8.2} {max:8.2}");
                }
                assert!(jobs.len() >= JOBS * dues.len(), "some jobs did not run");
                jobs.percentile(99)
            };
            let address = agent.address();
            let hello = client_hello(&certificate);
            late[0].push(measure("alone"));
            late[1].push(while_stalled(address, &hello, false, || measure("stalled")));
            late[2].push(while_stalled(address, &hello, true, || measure("renewed")));
        }
        for (when, late) in ["alone", "stalled", "renewed"].iter().zip(late) {
            println!("p99 of jobs, {when}: {} ms late", Spread::of(late));
        }
    }
}

/// The first message of a handshake, after which a server has to sign.
fn client_hello(certificate: &Certificate) -> Vec<u8> {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("it listens");
    thread::scope(|scope| {
        scope.spawn(|| drop(certificate.client(None).connect(address)));
        let mut hello = vec![0; 4_096];
        let length = listener.accept().and_then(|(mut client, _)| client.read(&mut hello));
        hello.truncate(length.expect("the client begins"));
        hello
    })
}

/// Does `what` while handshakes stall. Shortly before each second, those begin again that were
/// closed, or all if `renews`.
fn while_stalled<T>(
    address: SocketAddr,
    hello: &[u8],
    renews: bool,
    what: impl FnOnce() -> T,
) -> T {
    // The channel also closes if `what` panics.
    let (running, runs) = mpsc::channel::<()>();
    let begin = || {
        let mut stream = TcpStream::connect(address).expect("it listens");
        stream.write_all(hello).and_then(|()| stream.set_nonblocking(true)).expect("it is open");
        stream
    };
    let is_open = |mut stream: &TcpStream| {
        stream
            .read_to_end(&mut Vec::new())
            .is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    };
    let hold = move || {
        let mut held = Vec::new();
        while runs.try_recv() == Err(TryRecvError::Empty) {
            held.retain(|stream| !renews && is_open(stream));
            let into_second = (lateness::unix_time() + LEAD).subsec_nanos();
            pass(Duration::from_secs(1) - Duration::from_nanos(into_second.into()));
            held.resize_with(STALLED, begin);
        }
    };
    thread::scope(|scope| {
        scope.spawn(hold);
        let _running = running;
        what()
    })
}

/// How long each GET takes on one open connection, in milliseconds.
fn ask(stream: &mut dyn Stream) -> Sample {
    let begun = Instant::now();
    let mut waits = Vec::new();
    let mut response = [0; 16 * 1024];
    while begun.elapsed() < WATCHED {
        let asked = Instant::now();
        stream.write_all(b"GET /v1/jobs/job-7 HTTP/1.1\r\nHost: a\r\n\r\n").expect("it is open");
        // The response fits into one record.
        let length = stream.read(&mut response).expect("a response");
        assert!(response[..length].starts_with(b"HTTP/1.1 200"));
        waits.push(asked.elapsed().as_secs_f64() * 1_000.0);
        pass(ASKED_EVERY);
    }
    Sample::new(waits)
}
