//! Lets a change do only what its dry run has shown. `If-Match` does that for a definition.
//!
//! A dry run returns `seen`, a hash of the incidents, the suspension or the outcome that the change
//! would end, replace or repeat. With that value as `if_seen`, it is refused if they differ by now.

use bellwether_base::codec::Encoder;
use bellwether_base::ident::NodeId;
use bellwether_base::rng::stable_hash;
use bellwether_job::fields::value::Word;
use bellwether_job::format::canonical::disabled_reason;
use bellwether_scheduler::schedule::RecentRuns;
use bellwether_scheduler::store::{FireTrigger, Job, Operation, Record};

use crate::jobs::read::stage;
use crate::router::params::IF_SEEN;
use crate::types::Stage;
use crate::{ApiAction, ApiError, ApiView, Call, ChangeKey, ChangeRequest, ErrorCode};

/// Refuses a change that is meant for another state. A request that changes nothing passes, because
/// somebody else may have done the same.
///
/// # Errors
/// 412 if the query has another value than a dry run would return now.
pub(crate) fn check(call: &Call<'_>, action: &ApiAction) -> Result<(), ApiError> {
    if let ApiAction::Change(change) = action
        && change.instead.is_none()
        && call.takes(&IF_SEEN)
        && let Some(seen) = call.text(&IF_SEEN)
        && of(call.view, change).as_deref() != Some(seen)
    {
        let message = "what this request is about has changed since its dry run";
        return Err(IF_SEEN.blame(ApiError::new(ErrorCode::VersionMismatch, message)));
    }
    Ok(())
}

/// The value for `change`; `None` if it needs no such condition.
pub(super) fn of(view: &ApiView<'_>, change: &ChangeRequest) -> Option<String> {
    let mut out = Encoder::new();
    match (&change.lock, &change.record) {
        (ChangeKey::Pause, _) => {
            if let Some(pause) = view.state.paused() {
                out.put(pause).put(&pause.until).put(&pause.began).put(&pause.skips);
            }
        }
        (_, Record::Operation(Operation::Drain(node, _) | Operation::DrainUntil(node, _))) => {
            out.put(&view.state.is_drained(*node)).put(&view.state.drain_end(*node));
        }
        (lock, record) => describe_job(view, lock.job(view.state)?, record, &mut out)?,
    }
    Some(format!("{:016x}", stable_hash(&out.into_bytes())))
}

fn describe_job(view: &ApiView<'_>, job: &Job, record: &Record, out: &mut Encoder) -> Option<()> {
    out.put(&job.id);
    match record {
        Record::Operation(Operation::Acknowledge(..)) => describe_undone(job, &|_| true, out),
        Record::Operation(Operation::AcknowledgeNode(_, only, ..)) => {
            describe_undone(job, &|node| view.state.is_acknowledged_node(Some(*only), node), out);
        }
        Record::Operation(
            Operation::Silence(..) | Operation::PlanSilence(..) | Operation::Unsilence(_),
        ) => {
            for silence in job.silences().unended(view.now.wall) {
                out.put(silence);
            }
        }
        // A success is for `if_undone`. These are the ways in which a person gives work up.
        Record::Claim(claim) if claim.trigger == FireTrigger::Rerun => {
            out.put(&job.incidents().acknowledged_at()).put(&stage::coming_time(view, job));
            out.put(&(stage::of(view, job) == Some(Stage::Cancelled)));
        }
        Record::JobPut(_) => {
            out.put(&job.facts.disabled).put(&job.disabled_until());
            out.str(&disabled_reason(&job.spec));
        }
        // Whoever deletes work that has ended does not mean to cancel its rerun. Whoever deletes
        // open work means to cancel it, however far it has got.
        Record::JobDelete { .. } => match stage::of(view, job)? {
            Stage::Waiting | Stage::Running | Stage::Retrying => return None,
            ended => {
                out.str(ended.as_str());
            }
        },
        _ => return None,
    }
    Some(())
}

fn describe_undone(job: &Job, is_meant: &dyn Fn(Option<NodeId>) -> bool, out: &mut Encoder) {
    for incident in job.incidents().open().iter().filter(|it| is_meant(it.node)) {
        out.put(&incident.last.record);
    }
    out.put(&RecentRuns::of(job).has_owed_kill());
}
