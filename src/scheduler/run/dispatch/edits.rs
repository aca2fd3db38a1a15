//! Decides whether a run can start with the definition that an edit of its job has given it.

use bellwether_base::ident::RunId;
use bellwether_job::Spec;

use super::find;
use crate::run::launch;
use crate::store::selection::is_selected;
use crate::store::{FinalState, Fire, Job, State};

/// Whether a run suits its definition, which it may have got by an edit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum EditFit {
    Suits,
    /// Its node is no longer a node of the job.
    NeedsOtherNode,
    /// The definition does not allow it.
    Refused,
}

impl EditFit {
    pub(super) fn of(state: &State, run: RunId) -> Self {
        let edited = find(state, run).filter(|(_, stored)| stored.version != 0);
        let Some((fire, _)) = edited else { return Self::Suits };
        let Some(job) = state.open_run(run).and_then(|id| state.job(id)) else {
            return Self::Suits;
        };
        let Some(spec) = launch::run_spec(fire, run) else { return Self::Suits };
        if !allows_run(job, fire, run, &spec) {
            Self::Refused
        } else if state.member(run.node).is_none_or(|node| is_selected(state, node, &spec)) {
            Self::Suits
        } else if state.is_movable(run) {
            Self::NeedsOtherNode
        } else {
            Self::Refused
        }
    }
}

/// Whether `spec`, which `run` has got by an edit of `job`, allows that run.
fn allows_run(job: &Job, fire: &Fire, run: RunId, spec: &Spec) -> bool {
    let failures = (run.attempt - 1).saturating_sub(fire.unsent_calls());
    let before = job.attempt_before(run).and_then(|before| before.run.outcome());
    let may_have_succeeded =
        before.is_some_and(|it| it.end == FinalState::Lost || it.is_interrupted());
    let values = job.inputs(run.group).map(|it| it.params().clone()).unwrap_or_default();
    u64::from(failures) <= spec.retries
        && (spec.idempotent || !fire.idempotent || !may_have_succeeded)
        && spec.params.values(values).is_ok()
}
