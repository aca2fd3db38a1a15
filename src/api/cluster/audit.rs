//! The audit trail: who changed what.

use crate::api::response::paging::Page;
use crate::api::router::params::{ACTION, SUBJECT, WHO};
use crate::api::types::AuditItem;
use crate::api::{ApiAction, Call, Handled};
use crate::json::object::ToJson;
use crate::store::AuditEntry;

/// Most entries in one answer.
const SHOWN_MAX: usize = 1_000;

/// Lists the changes that somebody asked for, newest first.
pub(in crate::api) fn list(call: &Call<'_>) -> Handled {
    let page = Page::of(call, true)?;
    let (who, subject) = (call.text(&WHO), call.text(&SUBJECT));
    let action = call.word(&ACTION)?;
    let is_wanted = |entry: &&AuditEntry| {
        who.is_none_or(|who| split(&entry.actor).0 == who)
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
    let response = call.json(200, shown.to_json());
    Ok(ApiAction::Now(response.header("X-Total-Count", total.to_string())))
}

fn item(entry: &AuditEntry) -> AuditItem<'_> {
    let (who, from) = split(&entry.actor);
    AuditItem {
        version: entry.index.0,
        time: entry.wall,
        who: who.into(),
        from: from.into(),
        action: entry.action.name().into(),
        name: (&*entry.subject).into(),
    }
}

/// The name of a caller, and the address that the request came from; empty for a local socket.
fn split(actor: &str) -> (&str, &str) {
    actor.split_once(" from ").unwrap_or((actor, ""))
}

#[cfg(test)]
mod tests {
    use super::split;
    use crate::api::router::params::ACTIONS;
    use crate::codec::Codec as _;
    use crate::store::AuditAction;

    #[test]
    fn each_action_can_be_asked_for() {
        let all = (0..=u8::MAX).filter_map(|kind| AuditAction::from_bytes(&[kind]).ok());
        assert_eq!(all.map(|action| action.name()).collect::<Vec<_>>(), ACTIONS);
    }

    #[test]
    fn a_caller_is_split_into_who_and_from_where() {
        for (actor, wanted) in [
            ("ann from 10.0.0.3", ("ann", "10.0.0.3")),
            ("uid 1000", ("uid 1000", "")),
            ("uid 0 from ::1", ("uid 0", "::1")),
        ] {
            assert_eq!(split(actor), wanted);
        }
    }
}
