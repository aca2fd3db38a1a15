//! The port for other nodes: crowds, strangers, and nodes with the old handshake.

use super::Cluster;
use crate::common::{Agent, DEADLINE, Net, crowd, pass, raise_descriptors, say, wait_until};
use bellwether::mesh::seal::{Ephemeral, Handshake, Keyring, Proof, generate};
use ring::rand::SystemRandom;
use serde_json::json;
use std::collections::VecDeque;
use std::fs::{self, Permissions};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

const WORKERS: usize = 1_200;
const UPGRADE: &str = "a stream is with a node of 0.6.0 or earlier, which lacks the handshake of \
                       this version; upgrade that node";

fn hello(ring: &Keyring) -> Vec<u8> {
    let key = Ephemeral::generate(&SystemRandom::new()).expect("random bytes");
    let mut hello = Vec::new();
    Handshake::initiate(crowd::identity(1), None, Proof::Gossip, ring, [0; 32], key, &mut hello)
        .expect("a key");
    hello
}

#[test]
fn twelve_hundred_distant_workers_connect_at_their_first_attempt() {
    let home = tempfile::tempdir().expect("a directory");
    let address = Net::draw().address(1);
    let _server = crowd::server(Agent::builder(), &address, home.path());
    let ring = crowd::keyring(home.path());
    let address = address.parse().expect("an address");
    // A handshake has three seconds, which a busy machine may exceed once.
    wait_until(DEADLINE, "no worker needs a second attempt", || {
        let outcome = crowd::connect(WORKERS, address, &ring, Duration::from_millis(80));
        assert_eq!(outcome.connected, WORKERS, "{outcome:?}");
        say(&format!("{WORKERS} workers have connected after {:?}", outcome.took));
        (outcome.attempts == WORKERS).then_some(())
    });
}

#[test]
fn silent_strangers_keep_no_node_out_and_leave_descriptors_for_jobs_and_the_api() {
    const DESCRIPTORS: usize = 512;
    raise_descriptors();
    let home = tempfile::tempdir().expect("a directory");
    let limited = Agent::builder().through(&format!("ulimit -n {DESCRIPTORS}; exec \"$@\""));
    let cluster = Cluster::of_one(home, limited);
    let server = &cluster.agents[0];
    let address = cluster.net.address(1);
    let open = || TcpStream::connect(&address).expect("it listens");
    let mut strangers: VecDeque<TcpStream> = (0..2 * DESCRIPTORS).map(|_| open()).collect();
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            let began = Instant::now();
            while !is_over.load(Ordering::Relaxed) && began.elapsed() < 2 * DEADLINE {
                strangers.pop_front();
                strangers.push_back(open());
                pass(Duration::from_millis(5));
            }
        });
        let _worker = cluster.builder(&cluster.key()).args(["--server=false"]).start();
        let job = json!({"name": "a", "schedule": "@manually", "command": "true", "run_on": "all"});
        server.post("/v1/jobs", job).expect(201);
        let runs = server.post("/v1/jobs/a/run?wait=20s", "").expect(200).json();
        assert_eq!([&runs[0]["state"], &runs[1]["state"]], ["succeeded"; 2]);
        let used = fs::read_dir(format!("/proc/{}/fd", server.pid()));
        // Only root sees the descriptors of a process that forbids core dumps.
        assert!(used.map_or(0, Iterator::count) < DESCRIPTORS / 2);
        is_over.store(true, Ordering::Relaxed);
    });
}

#[test]
fn each_connection_gets_another_ephemeral_key_even_for_the_same_hello() {
    let home = tempfile::tempdir().expect("a directory");
    let address = Net::draw().address(1);
    let _server = crowd::server(Agent::builder(), &address, home.path());
    let hello = hello(&crowd::keyring(home.path()));
    let public_key = || {
        let mut tcp = TcpStream::connect(&address).expect("it listens");
        tcp.write_all(&hello).expect("it is open");
        let mut reply = [0; 40];
        tcp.read_exact(&mut reply).expect("a reply");
        assert_eq!(reply[4..8], *b"bs\x02\x01");
        reply[8..].to_vec()
    };
    assert_ne!(public_key(), public_key());
}

#[test]
fn an_old_node_that_dials_is_to_be_upgraded() {
    let home = tempfile::tempdir().expect("a directory");
    let address = Net::draw().address(1);
    let mut server = crowd::server(Agent::builder(), &address, home.path());
    let hello = hello(&crowd::keyring(home.path()));
    let start = hello.strip_suffix(b"bw-noise").expect("the mark");
    let mut tcp = TcpStream::connect(&address).expect("it listens");
    tcp.set_read_timeout(Some(DEADLINE)).expect("a socket");
    tcp.write_all(&[start, &[0; 8]].concat()).expect("it is open");
    assert_eq!(tcp.read(&mut [0; 256]).expect("the end"), 0);
    let line = server.wait_for_log(UPGRADE);
    assert!(line.contains(" address=127."), "{line}");
}

#[test]
fn an_old_node_that_accepts_is_to_be_upgraded() {
    let home = tempfile::tempdir().expect("a directory");
    let key = home.path().join("key");
    fs::write(&key, generate([1; 32])).expect("it can be written");
    fs::set_permissions(&key, Permissions::from_mode(0o600)).expect("it is ours");
    let net = Net::draw();
    let old = TcpListener::bind(net.address(1)).expect("a free address");
    old.set_nonblocking(true).expect("a socket");
    let mut agent = Agent::builder()
        .flag("--encrypt-file", key.to_str().expect("UTF-8"))
        .flag("--bind-addr", &net.address(2))
        .flag("--join", &net.address(1))
        .launch();
    let (mut tcp, _) = wait_until(DEADLINE, "the agent dials", || old.accept().ok());
    tcp.read_exact(&mut [0; 44]).expect("a hello");
    let reply = [&108u32.to_le_bytes()[..], b"bs\x01\x01", &[0; 104]].concat();
    tcp.write_all(&reply).expect("it is open");
    let line = agent.wait_for_log(UPGRADE);
    assert!(line.contains(&format!(" address={}", net.address(1))), "{line}");
}
