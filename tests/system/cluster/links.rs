//! The port for other nodes: crowds, strangers, and nodes with the old handshake.

use super::Cluster;
use crate::common::commands::wait_for_text;
use crate::common::{Agent, DEADLINE, Net, crowd, pass, raise_descriptors, say, wait_until};
use bellwether::mesh::seal::{Handshake, Proof};
use serde_json::json;
use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

const WORKERS: usize = 1_200;
const GAUGE: &str = "\nbellwether_old_handshake_connections ";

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
        let used = std::fs::read_dir(format!("/proc/{}/fd", server.pid()));
        // Only root sees the descriptors of a process that forbids core dumps.
        assert!(used.map_or(0, Iterator::count) < DESCRIPTORS / 2);
        let metrics = server.get("/metrics").expect(200).text();
        assert!(metrics.contains(&format!("{GAUGE}0\n")), "new nodes use Noise: {metrics}");
        is_over.store(true, Ordering::Relaxed);
    });
}

#[test]
fn each_connection_gets_another_ephemeral_key_even_for_the_same_hello() {
    let home = tempfile::tempdir().expect("a directory");
    let address = Net::draw().address(1);
    let _server = crowd::server(Agent::builder(), &address, home.path());
    let ring = crowd::keyring(home.path());
    let mut random = [0; 32];
    random[24..].copy_from_slice(b"bw-noise");
    let mut hello = Vec::new();
    Handshake::initiate(crowd::identity(1), None, Proof::Gossip, &ring, random, &mut hello)
        .expect("a key");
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
fn the_old_handshake_is_counted_and_logged_or_else_refused() {
    for policy in ["accept", "refuse"] {
        let home = tempfile::tempdir().expect("a directory");
        let address = Net::draw().address(1);
        let builder = Agent::builder().flag("--old-handshake", policy);
        let mut server = crowd::server(builder, &address, home.path());
        let ring = crowd::keyring(home.path());
        let mut said = Vec::new();
        let me = crowd::identity(0xabc);
        let begun = Handshake::initiate(me, None, Proof::Gossip, &ring, [1; 32], &mut said);
        let mut tcp = TcpStream::connect(&address).expect("it listens");
        tcp.set_read_timeout(Some(DEADLINE)).expect("a socket");
        tcp.write_all(&std::mem::take(&mut said)).expect("it is open");
        let mut reply = [0; 256];
        let count = tcp.read(&mut reply).expect("a reply, or the end");
        if policy == "refuse" {
            assert_eq!(count, 0);
            server.wait_for_log("this node has old-handshake = refuse");
            continue;
        }
        let session = begun.expect("a key").take(&ring, &mut &reply[..count], &mut said);
        assert!(session.expect("the reply is good").is_some());
        tcp.write_all(&said).expect("it is open");
        let line = server.wait_for_log("a node uses the old handshake");
        assert!(line.contains(" node=00000abc address=127."), "{line}");
        wait_for_text(&server, "api /metrics", &format!("{GAUGE}1\n"));
        drop(tcp);
        wait_for_text(&server, "api /metrics", &format!("{GAUGE}0\n"));
    }
}
