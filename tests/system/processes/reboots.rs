//! What a run says when its host has gone down without a shutdown.

use super::{text, wait_for_state};
use crate::commands::check;
use crate::common::{Agent, DEADLINE, alive, wait_until};
use bellwether_needs::{Need, has};
use serde_json::json;
use std::fs::{self, File};
use std::time::SystemTime;

/// What the runs log has of the process when the agent starts again.
#[derive(Clone, Copy, Debug)]
enum Left {
    /// The process, from this boot.
    Process,
    /// Only the acceptance, in a log that was written during this boot.
    Acceptance,
    /// The same from before this boot: the power has failed before the process was on the disk.
    OldAcceptance,
}

#[test]
fn a_lost_run_names_a_reboot_and_says_that_output_may_be_missing() {
    let launcher = ("the launcher that held the process died", "the launcher has ended");
    for (left, (cause, note)) in [
        (Left::Process, launcher),
        (Left::Acceptance, launcher),
        (Left::OldAcceptance, ("its host has rebooted", "the host has rebooted")),
    ] {
        let mut agent = Agent::start();
        let (_, pid) = super::start_long(&agent);
        check(&agent, &["output", "long"], 0, &["before\n"], &[]);
        agent.kill9();
        agent.kill9_launcher();
        super::end_long(&agent);
        wait_until(DEADLINE, "the process has ended", || (!alive(pid)).then_some(()));
        let path = agent.data_dir().join("runs");
        if !matches!(left, Left::Process) {
            // The last frame is that of the process, which is not synced.
            let mut log = fs::read(&path).expect("the runs log");
            let last = log.iter().rposition(|byte| *byte != 0).expect("a record");
            log[last] = 0;
            fs::write(&path, log).expect("it is ours");
        }
        if matches!(left, Left::OldAcceptance) {
            let log = File::options().write(true).open(&path).expect("the runs log");
            log.set_modified(SystemTime::UNIX_EPOCH).expect("it is ours");
        }
        agent.relaunch();
        agent.wait_until_ready_again();
        let run = wait_for_state(&agent, "long", "lost");
        assert!(text(&run, "reason").starts_with(cause), "{left:?}: {run}");
        let output = format!("before\nbellwether: output may be missing: {note}\n");
        check(&agent, &["output", "long"], 0, &[&output], &[]);
        assert_eq!(agent.get("/v1/jobs/long").json()["error_count"], json!(1));
    }
}

/// The agent sees another boot ID at each start, in a mount namespace.
#[test]
fn a_process_of_another_boot_was_lost_in_a_reboot() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let boot = dir.path().join("boot");
    let script = format!(
        "exec unshare -m sh -c 'mount --bind {} /proc/sys/kernel/random/boot_id && exec \"$@\"' \
         sh \"$@\"",
        boot.display()
    );
    fs::write(&boot, "1".repeat(32)).expect("room");
    let mut agent = Agent::builder().through(&script).start();
    let (_, pid) = super::start_long(&agent);
    agent.kill9();
    agent.kill9_launcher();
    super::end_long(&agent);
    wait_until(DEADLINE, "the process has ended", || (!alive(pid)).then_some(()));
    fs::write(&boot, "2".repeat(32)).expect("room");
    agent.relaunch();
    agent.wait_until_ready_again();
    let run = wait_for_state(&agent, "long", "lost");
    assert!(text(&run, "reason").starts_with("its host has rebooted"), "{run}");
    check(&agent, &["output", "long"], 0, &["output may be missing: the host has rebooted"], &[]);
}
