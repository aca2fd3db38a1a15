//! What a leader records about its clock, and about times in which it has decided nothing.

use bellwether_base::ident::JobId;
use bellwether_base::time::Wall;
use bellwether_cron::civil::format_utc;
use bellwether_scheduler::schedule::SetBackJobs;
use bellwether_scheduler::store::{Interruption, InterruptionCause, Record, SET_BACK_MAX, SetBack};

use super::{Leader, LeaderContext};
use crate::BY_NODE;
use crate::effect::Level;

impl Leader {
    /// Follows a step of the clock, which went forward if there is a time that it `jumped_from`.
    pub(crate) fn clock_jumped(&mut self, cx: &mut LeaderContext<'_>, jumped_from: Option<Wall>) {
        self.dispatch.clock_jumped(cx.replica.state(), cx.now);
        if let Some(from) = jumped_from {
            self.note_interruption(cx, from, InterruptionCause::ClockJump);
        }
    }

    /// Writes into the journal that this leader decided nothing since `from`.
    pub(crate) fn note_interruption(
        &self,
        cx: &mut LeaderContext<'_>,
        from: Wall,
        cause: InterruptionCause,
    ) {
        let until = cx.now.wall;
        let record = Record::Interruption(Interruption { from: from.min(until), until, cause });
        cx.append(record, BY_NODE);
    }

    /// Lets jobs go on at once that were decided by a clock that showed a later time. Logs how many
    /// have to wait.
    pub(super) fn continue_after_set_back(&self, cx: &mut LeaderContext<'_>) {
        let to = cx.now.wall.second();
        let record = |jobs: &[JobId]| Record::ClockSetBack(SetBack { to, jobs: jobs.into() });
        let found = cx.scheduler.set_back(cx.replica.state(), cx.now);
        let Some(SetBackJobs { continuing, waiting, until, is_pause_ahead }) = found else {
            return;
        };
        let mut fields =
            vec![("go_on", continuing.len().to_string()), ("wait", waiting.to_string())];
        if let Some(until) = until {
            fields.push(("until", format_utc(until.wall())));
        }
        let message = "the clock was set back: jobs at fixed times that were decided wait, and \
                       others continue immediately";
        cx.effects.log(Level::Warn, message, fields);
        for jobs in continuing.chunks(SET_BACK_MAX) {
            cx.append(record(jobs), BY_NODE);
        }
        if continuing.is_empty() && is_pause_ahead {
            cx.append(record(&[]), BY_NODE);
        }
    }
}
