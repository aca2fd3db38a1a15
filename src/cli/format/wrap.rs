//! Breaks long lines for a terminal.

/// What a line begins with that continues the one before it.
pub(super) const INDENT: &str = "    ";

/// `line` broken at spaces into lines of at most `columns` characters, as far as its words allow.
pub(crate) fn wrap(line: &str, columns: usize) -> String {
    wrap_indented(line, columns, INDENT)
}

/// Like [`wrap`], with `indent` before each line but the first.
pub(crate) fn wrap_indented(line: &str, columns: usize, indent: &str) -> String {
    let mut lines = String::new();
    let mut width = 0;
    for word in line.split_inclusive(' ') {
        if width > indent.len() && width + word.trim_end().chars().count() > columns {
            lines.truncate(lines.trim_end().len());
            lines.extend(["\n", indent]);
            width = indent.len();
        }
        lines.push_str(word);
        width += word.chars().count();
    }
    lines + "\n"
}
