//! The text of a mail with the output of a run. As with cron, the output is all that it has.

use bellwether_base::ident::NotificationId;
use bellwether_job::NotificationKind;
use bellwether_job::fields::recipient::Recipient;
use bellwether_scheduler::store::{Execution, Notification, State};

use super::facts::NotificationFacts;
use super::incidents::execution_of;
use super::readable::visible;

/// Most bytes of an output in a mail.
pub const MAILED_OUTPUT_MAX_BYTES: usize = 512 * 1024;

/// The run whose output is the text of the message to `recipient`, if it is such a mail.
pub fn mailed_run(
    state: &State,
    recipient: &Recipient,
    notifications: &[(NotificationId, &Notification)],
) -> Option<Execution> {
    match (recipient, notifications) {
        (Recipient::Mail(_), [(_, only)]) if only.kind == NotificationKind::Output => {
            execution_of(state, only)
        }
        _ => None,
    }
}

/// The last `max` bytes of the output. If that is not all, a first line says where the rest is.
pub(crate) fn output_text(facts: &NotificationFacts<'_>, max: usize) -> String {
    let kept = facts.output.unwrap_or_default();
    let shown = &kept[kept.len().saturating_sub(max)..];
    let printed = facts.ending().map_or(0, |ending| ending.output_bytes);
    let mut text = String::new();
    if printed > shown.len() as u64 {
        let id = facts.execution_id().unwrap_or_default();
        let part = format!("This is the last {} of {printed} bytes", shown.len());
        text += &format!("[{part}. All output: bellwether output {id}]\n\n");
    }
    // Unlike an excerpt, this keeps what a carriage return would overwrite.
    text += &visible(&String::from_utf8_lossy(shown).replace("\r\n", "\n").replace('\r', "\n"));
    if !text.ends_with('\n') {
        text.push('\n');
    }
    text
}
