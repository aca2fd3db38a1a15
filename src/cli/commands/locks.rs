//! `bellwether locks`: the locks that are held.

use std::process::ExitCode;

use bellwether_api::types::{HeldLock, LockHolder};

use crate::cli::client::failure::Failure;
use crate::cli::context::Context;
use crate::cli::format::table::{Format, Rows, copy, each};

pub(in crate::cli) fn locks(cx: &Context<'_>) -> Result<ExitCode, Failure> {
    let response = cx.client.open("/v1/locks")?;
    if Format::of(cx) == Format::Json {
        return copy(cx, response).map(|()| ExitCode::SUCCESS);
    }
    let head = ["LOCK", "SCOPE", "HELD", "WAITING", "HOLDERS", "WAITERS"];
    // A terminal would cut the last column, so it gets the waiters below the table.
    let columns = if cx.is_terminal { head.len() - 1 } else { head.len() };
    let mut rows = Rows::new(cx, &head[..columns], "no lock is held");
    let mut below = String::new();
    let mut left = response.total.unwrap_or(0);
    each(response, &mut |lock: HeldLock<'_>| {
        left = left.saturating_sub(1);
        let mut waiters = listed(&lock.waiters);
        if !waiters.is_empty() && lock.waiting > lock.waiters.len() {
            waiters += &format!(" and {} more", lock.waiting - lock.waiters.len());
        }
        if cx.is_terminal && !waiters.is_empty() {
            let node = lock.node.as_ref().map_or(String::new(), |node| format!(" on {node}"));
            below += &cx.wrap(format!("Next for {}{node}: {waiters}", lock.name));
        }
        let row = [
            lock.name.to_string(),
            lock.node
                .as_ref()
                .map_or_else(|| lock.scope.to_string(), |node| format!("node:{node}")),
            format!("{}/{}", lock.holders.len(), lock.slots),
            lock.waiting.to_string(),
            listed(&lock.holders),
            waiters,
        ];
        rows.push(row.into_iter().take(columns))
    })?;
    rows.finish()?;
    cx.print(below.as_bytes())?;
    if left > 0 {
        log::warn!("{left} more locks are held");
    }
    Ok(ExitCode::SUCCESS)
}

fn listed(runs: &[LockHolder<'_>]) -> String {
    runs.iter().map(|run| format!("{} ({})", run.job, run.run)).collect::<Vec<_>>().join(", ")
}
