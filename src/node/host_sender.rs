//! Tells the leader about the host of this node: after each change, and again in each session.

use std::collections::BTreeSet;

use bellwether_base::codec::Codec;
use bellwether_base::ident::{Epoch, RecipientId};
use bellwether_base::rng::stable_hash;
use bellwether_notification::recipients;
use bellwether_scheduler::problems::HostReport;
use bellwether_scheduler::store::{Finding, ProblemCause, ProblemSubject};

use crate::local::Local;

/// The newest report, and who has it.
#[derive(Debug, Default)]
pub(crate) struct HostSender {
    report: Option<HostReport>,
    runs_left: u32,
    /// The epoch and the number of the session. A leader has the session 0.
    sent_in: Option<(Epoch, u64)>,
}

impl HostSender {
    /// Takes what the agent has found, and adds what follows from the settings.
    pub(crate) fn set_report(&mut self, mut report: HostReport, local: &Local) {
        if local.settings.server {
            let rules = &local.settings.notifications.rules;
            // Servers differ in the fallback by when they were installed, and with what.
            let chosen = rules.iter().filter(|rule| !rule.is_fallback());
            let ids: BTreeSet<RecipientId> =
                chosen.flat_map(recipients).map(|to| to.id()).collect();
            report.recipients = Some(stable_hash(&ids.to_bytes()));
            let settings = &local.settings.values;
            for why in local.delivery_tools().warnings(settings, rules, "this server") {
                let cause = ProblemCause::RecipientUnreachable;
                report.findings.insert(0, Finding::new(cause, ProblemSubject::Settings, &why));
            }
        }
        let report = Some(report.limited());
        if report != self.report {
            self.report = report;
            self.sent_in = None;
        }
    }

    pub(crate) fn set_runs_left(&mut self, runs_left: u32) {
        self.runs_left = runs_left;
        self.sent_in = None;
    }

    /// Returns the report if it must be sent in `session` now.
    pub(crate) fn poll(&mut self, session: (Epoch, u64)) -> Option<HostReport> {
        if self.sent_in == Some(session) {
            return None;
        }
        self.sent_in = Some(session);
        Some(HostReport { runs_left: self.runs_left, ..self.report.clone()? })
    }
}
