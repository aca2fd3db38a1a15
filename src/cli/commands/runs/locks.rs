//! `bellwether locks`: the locks that are held.

use std::process::ExitCode;

use bellwether_api_types::types::{HeldLock, LockHolder};

use crate::client::failure::Failure;
use crate::context::CliContext;
use crate::format::table::{Format, TableRows, copy, each};

pub(crate) fn locks(cx: &CliContext<'_>) -> Result<ExitCode, Failure> {
    let response = cx.client.open("/v1/locks")?;
    if Format::of(cx) == Format::Json {
        return copy(cx, response).map(|()| ExitCode::SUCCESS);
    }
    let mut head = vec!["LOCK", "SCOPE", "HELD", "WAITING"];
    if !cx.is_terminal {
        head.extend(["HOLDERS", "WAITERS"]);
    }
    head.push("SINCE");
    let mut rows = TableRows::new(cx, &head, "no lock is held");
    let mut left = response.total.unwrap_or(0);
    each(response, &mut |lock: HeldLock<'_>| {
        left = left.saturating_sub(1);
        let mut waiters = listed(&lock.waiters);
        if !waiters.is_empty() && lock.waiting > lock.waiters.len() {
            waiters += &format!(" and {} more", lock.waiting - lock.waiters.len());
        }
        let holders = listed(&lock.holders);
        let since = cx.time(lock.holders.first().and_then(|oldest| oldest.since));
        let row = [
            lock.name.to_string(),
            lock.node
                .as_ref()
                .map_or_else(|| lock.scope.to_string(), |node| format!("node:{node}")),
            format!("{}/{}", lock.holders.len(), lock.slots),
            lock.waiting.to_string(),
        ];
        if !cx.is_terminal {
            return rows.push(row.into_iter().chain([holders, waiters, since]));
        }
        let next = if waiters.is_empty() { waiters } else { format!("; next: {waiters}") };
        rows.push_with_remark(row.into_iter().chain([since]), format!("held by {holders}{next}"))
    })?;
    rows.finish()?;
    if left > 0 {
        log::warn!("{left} more locks are held");
    }
    Ok(ExitCode::SUCCESS)
}

fn listed(runs: &[LockHolder<'_>]) -> String {
    runs.iter().map(|run| format!("{} ({})", run.job, run.run)).collect::<Vec<_>>().join(", ")
}
