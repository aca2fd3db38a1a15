//! Records the standing problems that the tracker finds, and logs their beginnings and ends.

use bellwether_base::ident::NodeId;
use bellwether_base::time::Mono;
use bellwether_scheduler::problems::{HostReport, describe};
use bellwether_scheduler::store::Record;

use super::{Leader, LeaderContext};
use crate::BY_NODE;
use crate::effect::Level;
use crate::view::View;

impl Leader {
    /// Takes what the node `from` has found on its host.
    pub(crate) fn receive_host(&mut self, view: View<'_>, from: NodeId, report: HostReport) {
        self.problems.receive(from, report, view.now.mono);
    }

    /// When [`Leader::record_problems`] must be called at the latest.
    pub(super) fn problems_timeout(&self, view: View<'_>) -> Option<Mono> {
        let at = self.problems.poll_timeout(view.now.mono)?;
        let state = view.state();
        let may_record =
            self.last_problem <= state.applied() && !state.is_applying() && view.may_claim();
        may_record.then_some(at)
    }

    /// Continues the search for problems, and appends its result.
    pub(crate) fn record_problems(&mut self, cx: &mut LeaderContext<'_>) {
        if self.problems_timeout(cx.view()).is_none_or(|at| cx.now.mono < at) {
            return;
        }
        let reach = self.dispatch.reach();
        for record in self.problems.step(cx.replica.state(), cx.scheduler, reach, cx.now) {
            log_change(cx, &record);
            self.last_problem = cx.append(record, BY_NODE);
        }
    }
}

fn log_change(cx: &mut LeaderContext<'_>, record: &Record) {
    let Record::Problem(problem) = record else { return };
    let state = cx.replica.state();
    let fields = vec![("what", describe(state, problem, None))];
    if problem.ended.is_some() {
        cx.effects.log(Level::Info, "a standing problem is gone", fields);
    } else if state.problem(problem.finding.id()).is_none_or(|known| known.ended.is_some()) {
        cx.effects.log(Level::Warn, "there is a standing problem", fields);
    }
}
