//! Sends test messages to everybody who is told about a job, and answers with what became of them.

use std::time::Duration;

use super::Leader;
use crate::api::{NoticeTest, NoticeTestResult};
use crate::ident::{NoticeId, RequestId, RunId};
use crate::job::NoticeKind;
use crate::node::Core;
use crate::node::replies::overloaded_by;
use crate::notice::{self, Recipient};
use crate::store::Notice;
use crate::time::Mono;

/// Most tests that run at the same time.
const TESTS_MAX: usize = 16;
/// How long the client waits for the recipients. Other nodes may have forwarded the request, and do
/// not wait much longer.
const PATIENCE: Duration = Duration::from_secs(8);

/// The tests of notices.
#[derive(Default)]
pub(super) struct NoticeTests {
    running: Vec<RunningTest>,
    /// How many messages were sent.
    sent: u32,
}

/// Where the ids of test messages begin.
const TEST_IDS: u64 = 1 << 62;

/// A test whose messages are being delivered.
struct RunningTest {
    request: RequestId,
    test: NoticeTest,
    until: Mono,
    /// The process for each recipient.
    messages: Vec<(RunId, Recipient, NoticeTestResult)>,
}

impl Leader {
    /// Sends the messages of a test.
    pub(in crate::node) fn test_notices(
        &mut self,
        core: &mut Core,
        request: RequestId,
        test: NoticeTest,
    ) {
        if self.notice_tests.running.len() >= TESTS_MAX {
            return core.reply(request, overloaded_by("too many notices are being tested"));
        }
        let rules = core
            .state
            .job(test.job)
            .map(|job| notice::rules(&job.spec, &core.settings.notices.rules));
        let rules = rules.unwrap_or_default();
        let recipients: Vec<Recipient> = rules.iter().flat_map(notice::recipients).collect();
        let mut messages = Vec::new();
        for recipient in recipients {
            self.notice_tests.sent = self.notice_tests.sent.wrapping_add(1);
            let run = notice::test_run(core.identity.node, self.notice_tests.sent);
            let mut result = NoticeTestResult { to: recipient.label(), result: None };
            if test.sends && !core.worker.has_launcher() {
                result.result = Some(Err("the launcher of the leader does not answer".into()));
            } else if test.sends {
                let notice = test_notice(core, test, &recipient);
                let notices = [(test_id(core, self.notice_tests.sent), &notice)];
                let delivery =
                    notice::compose(&core.notice_context(), &recipient, &notices, 0, &[]);
                core.start_delivery(run, delivery);
            }
            messages.push((run, recipient, result));
        }
        let until = core.now.mono + PATIENCE;
        self.notice_tests.running.push(RunningTest { request, test, until, messages });
        self.answer_tests(core);
    }

    /// Answers the tests whose messages are all delivered or given up.
    pub(super) fn answer_tests(&mut self, core: &mut Core) {
        for running in &mut self.notice_tests.running {
            for (run, recipient, message) in &mut running.messages {
                if message.result.is_some() || !running.test.sends {
                    continue;
                }
                let outcome = |process| notice::outcome(process, recipient, &core.settings.notices);
                message.result = core.deliveries.get(run).and_then(outcome);
                if message.result.is_none() && running.until <= core.now.mono {
                    message.result = Some(Err("no answer in time".into()));
                }
            }
        }
        let is_over = |running: &mut RunningTest| {
            let mut messages = running.messages.iter();
            !running.test.sends || messages.all(|(.., message)| message.result.is_some())
        };
        for over in self.notice_tests.running.extract_if(.., is_over) {
            let results = over.messages.into_iter().map(|(.., message)| message).collect();
            core.reply(over.request, over.test.response(&results));
        }
    }

    /// Answers all tests, because this node no longer leads.
    pub(super) fn end_tests(&mut self, core: &mut Core) {
        self.notice_tests.running.iter_mut().for_each(|test| test.until = core.now.mono);
        self.answer_tests(core);
    }

    /// When the next test must be answered.
    pub(super) fn tests_timeout(&self) -> Option<Mono> {
        self.notice_tests.running.iter().map(|running| running.until).min()
    }
}

/// An id that no other notice or test has, because recipients may ignore one that they know.
fn test_id(core: &Core, number: u32) -> NoticeId {
    let moment = u64::try_from(core.now.wall.0).unwrap_or(0);
    NoticeId(TEST_IDS + (moment << 8) + u64::from(number & 0xff))
}

fn test_notice(core: &Core, test: NoticeTest, recipient: &Recipient) -> Notice {
    Notice {
        job: test.job,
        recipient: recipient.id(),
        kind: NoticeKind::Test,
        at: core.now.wall,
        since: core.now.wall,
        count: 0,
        run: None,
        first: None,
    }
}
