//! Keeps each part of `status` short, unless `--all` is given.

use crate::commands::common::selection::selector_words;
use crate::context::CliContext;

/// How many items a part shows that has this `limit`.
pub(super) fn shown_max(cx: &CliContext<'_>, limit: usize) -> usize {
    if cx.line.has("all") { usize::MAX } else { limit }
}

/// Whether the output need not fit on a screen.
pub(super) fn is_unlimited(cx: &CliContext<'_>) -> bool {
    cx.line.has("all") || cx.columns() == usize::MAX
}

/// The line that ends a part which shows only some of its `count` items.
pub(super) fn rest_line(cx: &CliContext<'_>, count: usize, shown: usize) -> String {
    match count.saturating_sub(shown) {
        0 => String::new(),
        more => format!("  and {more} more; see: bellwether status{} --all\n", selector_words(cx)),
    }
}
