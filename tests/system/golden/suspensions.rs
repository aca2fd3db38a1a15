//! A pause, a silence and a disabled job that 24e6d28 began for an hour, long ago.

use super::agent;
use super::answers::entries;
use super::baselines::THIRD;
use super::directory::copy;
use crate::common::{DEADLINE, wait_until};

#[test]
fn timed_suspensions_end_and_the_others_stay() {
    let dir = copy(&THIRD, "suspended");
    let agent = agent().flag("--node-name", "golden").data_dir(dir.path()).start();
    let get = |path: &str| agent.unix().get(path).expect(200).json();
    wait_until(DEADLINE, "the pause has ended, and the job is enabled", || {
        let is_paused = get("/v1/pause")["paused"] != false;
        (!is_paused && get("/v1/jobs/disabled")["disabled"] == false).then_some(())
    });
    let suspensions = entries(&get("/v1/suspensions"));
    assert_eq!(suspensions.len(), 1, "{suspensions:?}");
    assert_eq!(suspensions[0]["job"], "for-good", "{suspensions:?}");
}
