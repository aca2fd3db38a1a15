//! The calls of a caller share its threads.

use std::collections::BTreeSet;
use std::fs;
use std::net::{TcpListener, TcpStream};

use super::process::{Caller, job};
use super::receiver::{OK, Receiver};
use crate::common::{DEADLINE, wait_until};

/// The IDs of its threads, without the first.
fn threads_of(caller: &Caller) -> BTreeSet<String> {
    let entries = fs::read_dir(format!("/proc/{}/task", caller.pid())).expect("it runs").flatten();
    let ids = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    ids.filter(|id| *id != caller.pid().to_string()).collect()
}

/// What all its threads have used, also those that have ended. `/proc` counts in steps of 10 ms.
fn processor_ms(caller: &Caller) -> u32 {
    let stat = fs::read_to_string(format!("/proc/{}/stat", caller.pid())).expect("it runs");
    let fields = stat.rsplit_once(") ").expect("a name in parentheses").1.split(' ');
    fields.skip(11).take(2).map(|ticks| 10 * ticks.parse::<u32>().expect("a number")).sum()
}

#[test]
fn calls_reuse_threads_and_count_only_their_own_processor_time() {
    const CALLS: usize = 300;
    let receiver = Receiver::always(OK);
    let input = job(&receiver.url(), &[]);
    let mut caller = Caller::start();
    let mut threads = BTreeSet::new();
    let mut reported_ms = 0;
    for _ in 0..CALLS {
        caller.begin(&input, "close");
        let (end, output) = caller.wait();
        assert_eq!(end.code, Some(0), "{output}");
        reported_ms += end.cpu_ms;
        threads.extend(threads_of(&caller));
    }
    assert!((1..CALLS / 10).contains(&threads.len()), "{} threads", threads.len());
    let used_ms = processor_ms(&caller);
    assert!(reported_ms <= used_ms + 20, "{reported_ms} ms are reported, {used_ms} are used");
    wait_until(DEADLINE, "the idle threads have ended", || {
        threads_of(&caller).is_empty().then_some(())
    });
    assert_eq!(caller.send(&input, "close").0, 0);
}

#[test]
fn a_call_does_not_wait_for_a_cancelled_one_that_still_connects() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("it listens");
    // The kernel drops what exceeds the queue of a listener, and the client tries again.
    bellwether::sys::tcp::queue_up_to(0, &listener).expect("it listens");
    let _queued = TcpStream::connect(address).expect("there is room for one");
    let endless = job(&format!("http://{address}/"), &[]).replace("max-time = \"30\"\n", "");
    let receiver = Receiver::always(OK);
    let input = job(&receiver.url(), &[]);
    let mut caller = Caller::start();
    for _ in 0..3 {
        assert_eq!(caller.send(&input, "close").0, 0);
        caller.begin(&endless, "close");
        caller.cancel();
    }
}
