//! Finds out from the audit log what has become of a job that the cluster no longer keeps.

use bellwether_api::ErrorCode;
use bellwether_scheduler::audit::{Bound, LogEntry, LogName};
use bellwether_scheduler::store::AuditAction;

use super::feed;
use crate::client::failure::Failure;
use crate::client::in_path;
use crate::context::CliContext;

const FORBIDDEN: &str = "you may not search it";

/// What the search for the last deletion of a job has found.
pub(crate) struct LastDeletion {
    /// Its note says whether the job has succeeded.
    pub(crate) entry: Option<LogEntry>,
    /// Why a later deletion may be missing, as a clause about the log.
    pub(crate) doubt: Option<String>,
}

/// Searches the log for the job `name`, newest first. The log has no index, so this may take a
/// request for each two megabytes of it.
pub(crate) fn last_deletion(cx: &CliContext<'_>, name: &str) -> LastDeletion {
    let mut found = LastDeletion { entry: None, doubt: None };
    // A refused search would itself be an entry.
    if feed::reading_roles(cx).is_some_and(|roles| roles.is_empty()) {
        found.doubt = Some(FORBIDDEN.into());
    } else if let Err(failure) = search(cx, name, &mut found) {
        let is_forbidden = failure.is(ErrorCode::Forbidden);
        found.doubt = Some(if is_forbidden { FORBIDDEN.into() } else { failure.message });
    }
    found
}

fn search(cx: &CliContext<'_>, name: &str, found: &mut LastDeletion) -> Result<(), Failure> {
    let action = AuditAction::Delete.name();
    let target = format!("/v1/audit/changes?job={}&action={action}&count=1", in_path(name));
    let mut next = Some(Bound::Before(u64::MAX));
    while let Some(bound) = next {
        let page = feed::page_of(cx, LogName::Changes, target.clone(), bound)?;
        if page.pending > 0 {
            found.doubt = Some("this server has not written its newest entries".into());
        }
        for line in &page.lines {
            let entry = feed::entry(line)?;
            if entry.action == action {
                found.entry = Some(entry);
                return Ok(());
            }
            found.doubt = Some(format!("some of its entries are {}", entry.reason));
        }
        next = page.next;
    }
    Ok(())
}
