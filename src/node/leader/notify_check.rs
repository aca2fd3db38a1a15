//! Sends test messages to everybody who is told about a job, and answers with what became of them.

use std::time::Duration;

use bellwether_api::{NotificationTest, NotificationTestResult};
use bellwether_base::ident::{NotificationId, RequestId, RunId};
use bellwether_base::time::Mono;
use bellwether_core::job::NotificationKind;
use bellwether_core::store::Notification;
use bellwether_notification as notification;
use bellwether_notification::{Caveat, Recipient};

use super::Leader;
use crate::Core;
use crate::unavailable::overloaded_by;

/// Most tests that run at the same time.
const TESTS_MAX: usize = 16;
/// How long the client waits for the recipients. Other nodes may have forwarded the request, and do
/// not wait much longer.
const TIMEOUT: Duration = Duration::from_secs(8);

/// The tests of notifications.
#[derive(Default)]
pub(super) struct NotificationTests {
    running: Vec<RunningTest>,
    /// How many messages were sent.
    sent: u32,
}

/// Where the ids of test messages begin.
const TEST_IDS: u64 = 1 << 62;

/// A test whose messages are being delivered.
struct RunningTest {
    request: RequestId,
    test: NotificationTest,
    until: Mono,
    /// The process for each recipient.
    messages: Vec<(RunId, Recipient, NotificationTestResult)>,
}

impl Leader {
    /// Sends the messages of a test.
    pub(crate) fn test_notifications(
        &mut self,
        core: &mut Core,
        request: RequestId,
        test: NotificationTest,
    ) {
        if self.notification_tests.running.len() >= TESTS_MAX {
            return core
                .reply(request, overloaded_by("too many test notifications are in progress"));
        }
        let rules = core
            .state
            .job(test.job)
            .map(|job| notification::rules(&job.spec, &core.settings.notifications.rules));
        let rules = rules.unwrap_or_default();
        let recipients: Vec<Recipient> = rules.iter().flat_map(notification::recipients).collect();
        let mut messages = Vec::new();
        for recipient in recipients {
            self.notification_tests.sent = self.notification_tests.sent.wrapping_add(1);
            let run = notification::test_run(core.identity.node, self.notification_tests.sent);
            let mut result = NotificationTestResult {
                to: recipient.label(),
                result: None,
                remark: String::new(),
            };
            if test.sends && !core.worker.has_launcher() {
                result.result = Some(Err("the launcher of the leader does not respond".into()));
            } else if test.sends {
                let notification = test_notification(core, test, &recipient);
                let notifications = [(test_id(core, self.notification_tests.sent), &notification)];
                let delivery = notification::compose(
                    &core.notification_context(&self.health(core)),
                    &recipient,
                    &notifications,
                    0,
                    &[],
                );
                core.start_delivery(run, delivery);
            }
            messages.push((run, recipient, result));
        }
        let until = core.now.mono + TIMEOUT;
        self.notification_tests.running.push(RunningTest { request, test, until, messages });
        self.answer_tests(core);
    }

    /// Answers the tests whose messages are all delivered or given up.
    pub(super) fn answer_tests(&mut self, core: &mut Core) {
        for running in &mut self.notification_tests.running {
            for (run, recipient, message) in &mut running.messages {
                if message.result.is_some() || !running.test.sends {
                    continue;
                }
                let outcome = |process| {
                    notification::outcome(process, recipient, &core.settings.notifications)
                };
                message.result = core.deliveries.get(run).and_then(outcome);
                match core.caveat(*run, recipient).filter(|_| message.result == Some(Ok(()))) {
                    Some(Caveat::Partial(why)) => {
                        message.result = Some(Err(format!("{why}; the others have got it")));
                    }
                    Some(Caveat::Redirected(remark)) => message.remark = remark,
                    None => {}
                }
                if message.result.is_none() && running.until <= core.now.mono {
                    message.result = Some(Err("timed out".into()));
                }
            }
        }
        let is_over = |running: &mut RunningTest| {
            let mut messages = running.messages.iter();
            !running.test.sends || messages.all(|(.., message)| message.result.is_some())
        };
        for over in self.notification_tests.running.extract_if(.., is_over) {
            let results: Vec<_> = over.messages.into_iter().map(|(.., message)| message).collect();
            core.reply(over.request, over.test.response(&results));
        }
    }

    /// Answers all tests, because this node no longer leads.
    pub(super) fn end_tests(&mut self, core: &mut Core) {
        self.notification_tests.running.iter_mut().for_each(|test| test.until = core.now.mono);
        self.answer_tests(core);
    }

    /// When the next test must be answered.
    pub(super) fn tests_timeout(&self) -> Option<Mono> {
        self.notification_tests.running.iter().map(|running| running.until).min()
    }
}

/// An id that no other notification or test has, because recipients may ignore one that they know.
fn test_id(core: &Core, number: u32) -> NotificationId {
    let moment = u64::try_from(core.now.wall.0).unwrap_or(0);
    NotificationId(TEST_IDS + (moment << 8) + u64::from(number & 0xff))
}

fn test_notification(core: &Core, test: NotificationTest, recipient: &Recipient) -> Notification {
    Notification {
        job: test.job,
        recipient: recipient.id(),
        kind: NotificationKind::Test,
        at: core.now.wall,
        since: core.now.wall,
        count: 0,
        run: None,
        report: None,
        first: None,
    }
}
