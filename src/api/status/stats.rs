//! Dkron's route that counts the runs of each day.

use bellwether_json::object::ToJson;

use crate::index::ended_runs::{EndedRuns, KEPT_DAYS};
use crate::index::{Need, Pending};
use crate::response::etag::TaggedReply;
use crate::response::incremental;
use crate::router::params::DAYS;
use crate::types::Stats;
use crate::{Call, Handled};

const DAYS_DEFAULT: i64 = 30;

pub(crate) fn show(call: &Call<'_>) -> Handled {
    let days = match call.number(&DAYS) {
        // Dkron also takes the default for a negative number, or for a text.
        Ok(None | Some(0)) | Err(_) => DAYS_DEFAULT,
        Ok(Some(days)) => i64::try_from(days).unwrap_or(KEPT_DAYS).min(KEPT_DAYS),
    };
    let responder = TaggedReply::of(call);
    let mut in_scope = EndedRuns::default();
    Ok(incremental::start(call.view, move |view, budget| {
        let mut ended = &view.overview.ended;
        if view.scope.is_limited() {
            if !in_scope.step_in_scope(view, budget) {
                return Err(Pending::Turn);
            }
            ended = &in_scope;
        } else if !ended.is_read() {
            return Err(Need::EndedRuns.into());
        }
        let stats = ended.last_days(view.now.wall, days);
        Ok(responder.json(Stats { stats, complete_since: ended.complete_since() }.to_json(), None))
    }))
}
