//! Lets `status` and `upcoming` count the callbacks of each receiver instead of listing them.

use bellwether_api_types::types::Receiver;
use bellwether_job::callback::short_receiver;

use super::selection::{has_filter, narrowed};
use crate::client::failure::Failure;
use crate::client::{in_path, with_parameter};
use crate::context::CliContext;

/// The receivers of the selected callbacks, if these are to be counted.
#[derive(Default)]
pub(crate) struct ReceiverCounts(pub(crate) Vec<Receiver>);

impl ReceiverCounts {
    /// There are none if the command line has a filter for callbacks: whoever gives one wants to
    /// see them. `until` ends the period of `upcoming`.
    pub(crate) fn read(cx: &CliContext<'_>, until: &str) -> Result<Self, Failure> {
        if has_filter(cx) {
            return Ok(Self::default());
        }
        let zone = in_path(cx.zone().name());
        let mut target = format!("/v1/receivers?from=now&until={}&timezone={zone}", in_path(until));
        if let Some(user) = cx.line.option("user") {
            target += &format!("&user={}", in_path(user));
        }
        Ok(Self(cx.client.get(&narrowed(cx, &target))?))
    }

    /// `target` for the other jobs.
    pub(crate) fn left_out_of(&self, target: &str) -> String {
        if self.0.is_empty() { target.to_owned() } else { with_parameter(target, "kind=job") }
    }

    pub(crate) fn sum(&self, count: fn(&Receiver) -> usize) -> usize {
        self.0.iter().map(count).sum()
    }
}

pub(crate) fn name_of(item: &Receiver) -> String {
    if item.receiver.is_empty() {
        return "other receivers".into();
    }
    short_receiver(&item.receiver.to_string()).to_owned()
}
