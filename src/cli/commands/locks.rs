//! `bellwether locks`: the locks that are held.

use std::process::ExitCode;

use bellwether_api::types::HeldLock;

use crate::cli::client::failure::Failure;
use crate::cli::context::Context;
use crate::cli::format::table::{Format, Rows, copy, each};

pub(in crate::cli) fn locks(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let response = cx.client.open("/v1/locks")?;
    if Format::of(cx) == Format::Json {
        return copy(cx, response).map(|()| ExitCode::SUCCESS);
    }
    let head = ["LOCK", "SCOPE", "HELD", "WAITING", "HOLDERS"];
    let mut rows = Rows::new(cx, &head, "no lock is held");
    let mut left = response.total.unwrap_or(0);
    each(response, &mut |lock: HeldLock<'_>| {
        left = left.saturating_sub(1);
        let holders = lock.holders.iter().map(|holder| format!("{} ({})", holder.job, holder.run));
        rows.push([
            lock.name.to_string(),
            lock.node
                .as_ref()
                .map_or_else(|| lock.scope.to_string(), |node| format!("node:{node}")),
            format!("{}/{}", lock.holders.len(), lock.slots),
            lock.waiting.to_string(),
            holders.collect::<Vec<_>>().join(", "),
        ])
    })?;
    rows.finish()?;
    if left > 0 {
        log::warn!("{left} more locks are held");
    }
    Ok(ExitCode::SUCCESS)
}
