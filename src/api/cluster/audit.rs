//! Who changed what: the newest changes from the state, and searches of the audit log.

use bellwether_cron::moment::Direction;
use bellwether_http::{Body, Response};
use bellwether_json::object::ToJson;
use bellwether_scheduler::audit::{
    Actor, ActorFields, AuditFilter, AuditPage, AuditQuery, Bound, LogName,
};
use bellwether_scheduler::store::AuditEntry;

use crate::response::paging::Page;
use crate::router::params::{
    ACTION, AFTER_ENTRY, BEFORE_ENTRY, ENTRIES, JOB, LOGGED_SINCE, LOGGED_UNTIL, SUBJECT, WHO,
};
use crate::types::AuditItem;
use crate::{ApiAction, ApiError, Call, ErrorCode, Handled};

/// The header field with the value of `after` or `before` that continues a search. A complete
/// search has none.
pub const NEXT_FIELD: &str = "X-Audit-Next";
/// The header field with the number of the newest entry in the files of a log.
pub const LAST_FIELD: &str = "X-Audit-Last";
/// The header field with the number of newer entries that are not in the files yet.
pub const PENDING_FIELD: &str = "X-Audit-Pending";
/// The header field with the node's `audit-age`, in seconds.
pub const AGE_FIELD: &str = "X-Audit-Age";

/// Most entries in one response.
const SHOWN_MAX: usize = 1_000;

/// Lists the changes that somebody requested, newest first.
pub(crate) fn list(call: &Call<'_>) -> Handled {
    let page = Page::of(call, true)?;
    let who = call.text(&WHO);
    let subject = subject(call)?;
    let action = call.word(&ACTION)?;
    let is_wanted = |entry: &&AuditEntry| {
        who.is_none_or(|who| Actor::parse(&entry.actor).is_named(who))
            && subject.is_none_or(|name| entry.subject.split('/').next() == Some(name))
            && action.is_none_or(|action| entry.action.name() == action)
    };
    let mut found: Vec<&AuditEntry> = call.view.state.audit().filter(is_wanted).collect();
    if page.descending {
        found.reverse();
    }
    let total = found.len();
    let mut shown = page.cut(found);
    shown.truncate(SHOWN_MAX);
    let shown: Vec<AuditItem<'_>> = shown.into_iter().map(item).collect();
    let response = Response::json(200, shown.to_json());
    Ok(ApiAction::Now(response.header("X-Total-Count", total.to_string())))
}

pub(crate) fn changes(call: &Call<'_>) -> Handled {
    let scope = call.peer.scope();
    let names_own_job = subject(call)?.is_some_and(|name| call.peer.may_audit(name));
    // A search for an author would reveal what the entries leave out.
    if scope.is_limited() && (!names_own_job || call.text(&WHO).is_some()) {
        let message = format!(
            "your role is for {scope}; such a role can only search for one of its jobs by name, \
             not for an author, and not if it is limited to a user"
        );
        return Err(ApiError::new(ErrorCode::Forbidden, message));
    }
    search(call, LogName::Changes)
}

pub(crate) fn runs(call: &Call<'_>) -> Handled {
    search(call, LogName::Runs)
}

pub(crate) fn refusals(call: &Call<'_>) -> Handled {
    search(call, LogName::Refusals)
}

pub(crate) fn node(call: &Call<'_>) -> Handled {
    search(call, LogName::Node)
}

/// The response to a search of the audit log, which has found `page` or could not read the files.
pub fn audit_page(page: Result<AuditPage, String>) -> Response {
    let AuditPage { lines, next, last, pending, age } = match page {
        Ok(page) => page,
        Err(why) => {
            let message = format!("the audit log cannot be read: {why}");
            return ApiError::new(ErrorCode::AuditLog, message).into();
        }
    };
    let mut response = Response::new(200, Body::Bytes(lines))
        .header("Content-Type", "application/x-ndjson")
        .header(LAST_FIELD, last.to_string())
        .header(PENDING_FIELD, pending.to_string())
        .header(AGE_FIELD, age.as_secs().to_string());
    if let Some(next) = next {
        response = response.header(NEXT_FIELD, next.to_string());
    }
    response
}

fn search(call: &Call<'_>, log: LogName) -> Handled {
    let bound = match (call.number(&AFTER_ENTRY)?, call.number(&BEFORE_ENTRY)?) {
        (None, None) => Bound::Oldest,
        (Some(after), None) => Bound::After(after as u64),
        (None, Some(before)) => Bound::Before(before as u64),
        (Some(_), Some(_)) => return Err(BEFORE_ENTRY.invalid("cannot be combined with after")),
    };
    let count = call.number(&ENTRIES)?.unwrap_or(SHOWN_MAX);
    if count == 0 {
        return Err(ENTRIES.invalid("must be at least 1"));
    }
    let since = call.time(&LOGGED_SINCE, Direction::Past)?;
    let filter = AuditFilter {
        who: call.text(&WHO).map(str::to_owned),
        name: subject(call)?.map(str::to_owned),
        action: call.word(&ACTION)?,
        since,
        until: call.end_time(&LOGGED_UNTIL, Direction::Past, since)?,
        is_scoped: call.peer.scope().is_limited(),
    };
    Ok(ApiAction::Audit(Box::new(AuditQuery { log, bound, count, filter })))
}

/// The job or node that the query names.
fn subject<'a>(call: &Call<'a>) -> Result<Option<&'a str>, ApiError> {
    match (call.text(&SUBJECT), call.text(&JOB)) {
        (Some(_), Some(_)) => Err(JOB.invalid("cannot be combined with name")),
        (_, Some(job)) if job.contains('*') => Err(JOB.invalid("must be a name, not a pattern")),
        (name, job) => Ok(name.or(job)),
    }
}

fn item(entry: &AuditEntry) -> AuditItem<'_> {
    let ActorFields { who, user, from, login, via, .. } = Actor::parse(&entry.actor);
    AuditItem {
        version: entry.index.0,
        time: entry.wall,
        who: who.into(),
        user: user.into(),
        login: login.into(),
        via: via.into(),
        from: from.into(),
        action: entry.action.name().into(),
        name: (&*entry.subject).into(),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bellwether_base::codec::Codec as _;
    use bellwether_scheduler::audit::NodeAction;
    use bellwether_scheduler::store::AuditAction;

    use crate::router::params::ACTIONS;

    #[test]
    fn each_action_can_be_asked_for() {
        let all = (0..=u8::MAX).filter_map(|kind| AuditAction::from_bytes(&[kind]).ok());
        let of_node = (0..=u8::MAX).filter_map(|kind| NodeAction::from_bytes(&[kind]).ok());
        let names = all.map(|it| it.name()).chain(of_node.map(|it| it.name())).chain(["refuse"]);
        assert_eq!(BTreeSet::from_iter(names), BTreeSet::from(ACTIONS));
    }
}
