//! Sends test messages to everybody who is notified about a job, and responds with what became of
//! them.

use std::time::Duration;

use bellwether_api::{NotificationTest, NotificationTestResult};
use bellwether_base::ident::{NotificationId, RequestId, RunId};
use bellwether_base::time::Mono;
use bellwether_job::NotificationKind;
use bellwether_notification as notification;
use bellwether_notification::Recipient;
use bellwether_scheduler::store::{Notification, Subject};

use super::notifications::{notification_context, start_delivery, unreached};
use super::{Leader, LeaderContext};
use crate::unavailable::overloaded_by;
use crate::view::View;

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
    messages: Vec<(RunId, NotificationTestResult)>,
}

impl Leader {
    /// Sends the messages of a test.
    pub(crate) fn test_notifications(
        &mut self,
        cx: &mut LeaderContext<'_>,
        request: RequestId,
        test: NotificationTest,
    ) {
        if self.notification_tests.running.len() >= TESTS_MAX {
            return cx.reply(request, overloaded_by("too many test notifications are in progress"));
        }
        let spec = cx.replica.state().job(test.job).map(|job| job.spec.clone());
        let defaults = &cx.local.settings.notifications.rules;
        let rules = spec.as_ref().map(|spec| notification::rules(spec, defaults));
        let rules = rules.unwrap_or_default();
        let recipients: Vec<Recipient> = rules.iter().flat_map(notification::recipients).collect();
        let mut messages = Vec::new();
        for recipient in recipients {
            self.notification_tests.sent = self.notification_tests.sent.wrapping_add(1);
            let run = notification::test_run(cx.local.me(), self.notification_tests.sent);
            let mut result = NotificationTestResult {
                to: recipient.clone(),
                is_of_job: spec.as_ref().is_some_and(|spec| recipient.is_of_job(spec)),
                result: None,
            };
            if test.sends && !cx.runner.worker().has_launcher() {
                result.result = Some(Err("the launcher of the leader does not respond".into()));
            } else if test.sends {
                let notification = test_notification(cx.view(), test, &recipient);
                let notifications =
                    [(test_id(cx.view(), self.notification_tests.sent), &notification)];
                let delivery = notification::compose(
                    &notification_context(cx.view(), &self.health(cx)),
                    &recipient,
                    &notifications,
                    0,
                    &[],
                );
                start_delivery(cx, run, delivery);
            }
            messages.push((run, result));
        }
        let until = cx.now.mono + TIMEOUT;
        self.notification_tests.running.push(RunningTest { request, test, until, messages });
        self.respond_to_tests(cx);
    }

    /// Responds to the tests whose messages are all delivered or given up.
    pub(super) fn respond_to_tests(&mut self, cx: &mut LeaderContext<'_>) {
        for running in &mut self.notification_tests.running {
            for (run, message) in &mut running.messages {
                if message.result.is_some() || !running.test.sends {
                    continue;
                }
                let recipient = &message.to;
                let outcome = |process| {
                    notification::outcome(process, recipient, &cx.local.settings.notifications)
                };
                message.result = cx.runner.deliveries().processes().get(run).and_then(outcome);
                if message.result == Some(Ok(()))
                    && let Some(why) = unreached(cx.view(), *run, recipient)
                {
                    message.result = Some(Err(format!("{why}; the others have got it")));
                }
                if message.result.is_none() && running.until <= cx.now.mono {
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
            cx.reply(over.request, over.test.response(&results));
        }
    }

    /// Responds to all tests, because this node no longer leads.
    pub(super) fn end_tests(&mut self, cx: &mut LeaderContext<'_>) {
        for test in &mut self.notification_tests.running {
            test.until = cx.now.mono;
        }
        self.respond_to_tests(cx);
    }

    /// When the next test must get its response.
    pub(super) fn tests_timeout(&self) -> Option<Mono> {
        self.notification_tests.running.iter().map(|running| running.until).min()
    }
}

/// An id that no other notification or test has, because recipients may ignore one that they know.
fn test_id(view: View<'_>, number: u32) -> NotificationId {
    let moment = u64::try_from(view.now.wall.0).unwrap_or(0);
    NotificationId(TEST_IDS + (moment << 8) + u64::from(number & 0xff))
}

fn test_notification(
    view: View<'_>,
    test: NotificationTest,
    recipient: &Recipient,
) -> Notification {
    Notification::new(Subject::Job(test.job), recipient.id(), NotificationKind::Test, view.now.wall)
}
