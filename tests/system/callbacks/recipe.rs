//! A callback with the keys that the manual recommends, judged by its receiver.

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use std::time::Duration;

use super::receiver::{OK, Receiver, Response};
use crate::common::{Agent, wait_until};

/// A cluster may have to elect a leader first.
const DELIVERED_WITHIN: Duration = Duration::from_secs(30);

pub(crate) struct Reminder {
    pub(crate) job: Value,
    receiver: Receiver,
    refusals: usize,
}

impl Reminder {
    /// It is due in `delay_s` seconds. The first `refusals` calls get the status 503.
    pub(crate) fn new(name: &str, delay_s: i64, refusals: usize) -> Self {
        let receiver = Receiver::start(move |earlier, _| {
            let status = if earlier < refusals { "503" } else { "200" };
            Response::Close(OK.replace("200", status).into())
        });
        let at = Timestamp::now() + SignedDuration::from_secs(delay_s);
        let job = json!({
            "name": name, "schedule": format!("@at {at}"), "ephemeral": true, "run_on": "any",
            "retries": 35, "idempotent": true, "timeout": "2m", "executor": "http",
            "executor_config": {
                "method": "POST", "url": receiver.url(), "finalCode": "410", "redirects": "false",
            },
        });
        Self { job, receiver, refusals }
    }

    #[track_caller]
    pub(crate) fn order(&self, server: &Agent) {
        server.post("/v1/jobs", &self.job).expect(201);
    }

    #[track_caller]
    pub(crate) fn wait_for_a_call(&self) {
        self.receiver.wait_for("POST / ");
    }

    /// Waits until the job is finished. Exactly one call must have followed the refused ones.
    #[track_caller]
    pub(crate) fn check_delivered(&self, server: &Agent) {
        let name = self.job["name"].as_str().expect("a name");
        wait_until(DELIVERED_WITHIN, &format!("{name} is finished"), || {
            (server.get(&format!("/v1/jobs/{name}?consistent")).status == 404).then_some(())
        });
        let calls = self.receiver.take();
        assert_eq!(calls.len(), self.refusals + 1, "{name}: {calls:#?}");
    }

    #[track_caller]
    pub(crate) fn check_no_further_call(&self) {
        assert_eq!(self.receiver.take(), [""; 0]);
    }
}
