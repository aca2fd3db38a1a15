//! The route that says which sets and metadata the jobs have, and where jobs fail.

use bellwether_json::object::ToJson;

use crate::index::metadata_counts::MetadataCounter;
use crate::index::{Need, Pending};
use crate::response::etag::TaggedReply;
use crate::response::incremental;
use crate::{Call, Handled};

pub(crate) fn show(call: &Call<'_>) -> Handled {
    let responder = TaggedReply::of(call);
    let mut own = MetadataCounter::new(call.view);
    Ok(incremental::start(call.view, move |view, budget| {
        // The node's counts are for all jobs together, so the jobs of a scope are counted here.
        let body = if view.scope.is_limited() {
            own.step(view, budget).ok_or(Pending::Turn)?.to_json()
        } else {
            view.overview.metadata.get(view).ok_or(Need::Metadata)?.to_json()
        };
        Ok(responder.json(body, None))
    }))
}
