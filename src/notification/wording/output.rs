//! The text of a mail with the output of a run. As with cron, the output is all that it has.

use super::facts::NotificationFacts;
use super::readable::visible;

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
