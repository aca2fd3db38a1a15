//! A failed backup among many callbacks, some of which have failed too.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::callback;
use super::receiver::{Receiver, Response};
use crate::common::{Agent, wait_until};

/// Hundreds of calls may share two cores with other tests.
const CALLED_WITHIN: Duration = Duration::from_secs(90);

/// How many callbacks there are of each sort.
pub(crate) struct Sizes {
    /// They wait for a retry after 503 from [`Crowd::shop`].
    pub(crate) retrying: usize,
    /// They have failed with 410 from [`Crowd::mail`].
    pub(crate) gone: usize,
    /// They have failed with 500 from it.
    pub(crate) broken: usize,
    /// They are due at `shop` in the coming hours.
    pub(crate) waiting: usize,
}

pub(crate) struct Crowd {
    pub(crate) agent: Agent,
    pub(crate) shop: Receiver,
    pub(crate) mail: Receiver,
    is_repaired: Arc<AtomicBool>,
}

impl Crowd {
    /// There are also 25 other jobs. Of these, `backup` has failed before all callbacks.
    pub(crate) fn start(sizes: &Sizes) -> Self {
        let is_repaired = Arc::new(AtomicBool::new(false));
        let is_up = Arc::clone(&is_repaired);
        let shop = Receiver::start(move |_, _| {
            response(if is_up.load(Ordering::SeqCst) { 200 } else { 503 })
        });
        let gone = sizes.gone;
        let mail =
            Receiver::start(move |earlier, _| response(if earlier < gone { 410 } else { 500 }));
        let crowd = Self { agent: Agent::start(), shop, mail, is_repaired };
        crowd.add_jobs();
        let later =
            |number| Timestamp::now() + SignedDuration::from_secs(3_600 + 20 * number as i64);
        crowd.add("later", sizes.waiting, |number| callback(&crowd.shop.url(), later(number)));
        crowd.add("gone", gone, |_| callback(&crowd.mail.url(), Timestamp::now()));
        crowd.wait_for("http_status=410", gone);
        crowd.add("broken", sizes.broken, |_| callback(&crowd.mail.url(), Timestamp::now()));
        crowd.add("remind", sizes.retrying, |number| {
            let mut job = callback(&format!("{}{number}", crowd.shop.url()), Timestamp::now());
            job["retries"] = 35.into();
            job["start_deadline"] = "1h".into();
            job
        });
        crowd.wait_for("http_status=500", sizes.broken);
        crowd.wait_for("stage=retrying", sizes.retrying);
        crowd.shop.take();
        crowd.mail.take();
        crowd
    }

    /// From now on, `shop` responds with 200.
    pub(crate) fn repair(&self) {
        self.is_repaired.store(true, Ordering::SeqCst);
    }

    /// Waits until the filter `query` selects `count` jobs.
    #[track_caller]
    pub(crate) fn wait_for(&self, query: &str, count: usize) {
        wait_until(CALLED_WITHIN, &format!("{count} jobs have {query}"), || {
            let reply = self.agent.get(&format!("/v1/jobs?fields=name&_end=1&{query}"));
            (reply.header("x-total-count") == Some(&count.to_string())).then_some(())
        });
    }

    /// Checks that each of the `count` retrying callbacks has arrived once more, and no other one.
    #[track_caller]
    pub(crate) fn check_sent_again(&self, count: usize) {
        self.wait_for("q=remind", 0);
        let path_of = |request: &String| request.split(' ').nth(1)?[1..].parse::<usize>().ok();
        let mut paths = Vec::from_iter(self.shop.take().iter().map(path_of));
        paths.sort_unstable();
        assert_eq!(paths, Vec::from_iter((0..count).map(Some)));
        assert_eq!(self.mail.take(), [""; 0]);
    }

    fn add_jobs(&self) {
        // No due time comes during a test.
        let hour = |ahead: i64| (Timestamp::now().as_second() / 3_600 + ahead) % 24;
        self.add("job", 24, |number| {
            let schedule = format!("{number} {} * * *", hour(2 + number as i64 % 12));
            json!({"schedule": schedule, "timezone": "UTC", "command": "true"})
        });
        let backup = json!({
            "name": "backup", "schedule": format!("0 {} * * *", hour(12)), "timezone": "UTC",
            "shell": true, "command": format!("echo '{CAUSE}'; exit 2"),
        });
        self.agent.post("/v1/jobs", backup).expect(201);
        self.agent.post("/v1/jobs/backup/run?wait=20s", "").expect(200);
    }

    fn add(&self, prefix: &str, count: usize, job: impl Fn(usize) -> Value) {
        let named = |number| {
            let mut job = job(number);
            job["name"] = format!("{prefix}-{number}").into();
            job
        };
        if matches!(prefix, "later" | "job") {
            self.agent.post("/v1/restore", Value::from_iter((0..count).map(named))).expect(200);
            return;
        }
        // A restore would not send what is due now.
        for number in 0..count {
            self.agent.post("/v1/jobs", named(number)).expect(201);
        }
    }
}

/// What the backup prints.
pub(crate) const CAUSE: &str =
    "pg_dump: could not write to /srv/backup/shop.dump: No space left on device";

fn response(status: u16) -> Response {
    // No retry comes by itself during a test.
    let head = format!("HTTP/1.1 {status} X\r\nRetry-After: 1800\r\nContent-Length: 0\r\n\r\n");
    Response::Close(head.into())
}
