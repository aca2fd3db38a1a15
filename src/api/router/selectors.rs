//! Reads the selection of jobs from a query.

use bellwether_job::fields::url::Url;
use bellwether_job::fields::value::Word;

use super::params::{CALLBACK_FILTERS, HTTP_STATUS, KIND, RECEIVER, RouteParam, STAGE, TAGS, TEXT};
use crate::auth::selection::Selection;
use crate::types::{NO_STATUS, Stage};
use crate::{ApiError, Call};

/// The jobs that the query chooses. `metadata` is the route's parameter for them.
///
/// # Errors
/// 400 for an invalid value.
pub(crate) fn selection(call: &Call<'_>, metadata: &RouteParam) -> Result<Selection, ApiError> {
    // An unset variable in a script must not select all jobs.
    for filter in &CALLBACK_FILTERS {
        let values = Vec::from_iter(call.values(filter));
        if values.len() > 1 || values.iter().any(|value| value.trim().is_empty()) {
            return Err(filter.invalid("must be given once, and with a value"));
        }
    }
    Ok(Selection {
        text: call.text(&TEXT).map(str::to_lowercase),
        metadata: owned(&call.texts(metadata)),
        tags: owned(&call.texts(&TAGS)),
        is_callback: call.word(&KIND)?.map(|kind| kind == "callback"),
        receiver: call.text(&RECEIVER).map(read_receiver).transpose()?,
        stages: call.words(&STAGE)?.into_iter().filter_map(Stage::from_word).collect(),
        statuses: call.text(&HTTP_STATUS).map(read_statuses).transpose()?.unwrap_or_default(),
    })
}

fn read_receiver(text: &str) -> Result<String, ApiError> {
    if !text.contains("://") && !text.contains('/') {
        return Ok(text.to_ascii_lowercase());
    }
    match Url::parse(text) {
        // A path would seem to narrow the selection.
        Ok(url) if matches!(url.path, "" | "/") => Ok(url.receiver()),
        Ok(_) | Err(_) => Err(RECEIVER
            .invalid("must be a host, perhaps with a scheme and a port, but without a path")),
    }
}

fn read_statuses(text: &str) -> Result<Vec<Option<u16>>, ApiError> {
    let mut statuses = Vec::new();
    for word in text.split(',').map(str::trim) {
        match word.parse() {
            Ok(status @ 100..=999) => statuses.push(Some(status)),
            _ if word == NO_STATUS => statuses.push(None),
            _ => return Err(HTTP_STATUS.invalid("must be statuses such as 500,503, or none")),
        }
    }
    statuses.sort_unstable();
    statuses.dedup();
    Ok(statuses)
}

fn owned(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
    pairs.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect()
}
