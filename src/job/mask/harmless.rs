//! The common words that stand where a password may, and are none.
//!
//! Each needs both its place and its form, so that a password in the same place stays masked.

/// How many words before a value are looked at, and how many bytes. A command may have thousands of
/// values.
const WORDS_MAX: usize = 32;
const CONTEXT_MAX_BYTES: usize = 512;
/// The options of find(1) that begin with `-p`, without that.
const FIND_OPTIONS: [&str; 6] = ["rint", "rint0", "rintf", "rune", "ath", "erm"];
/// The programs whose first argument is a task such as `auth:clear-resets`.
const TASK_RUNNERS: [&str; 4] = ["artisan", "console", "rails", "rake"];
/// The options that name a column.
const COLUMN_OPTIONS: [&str; 2] = ["--sort-key", "--partition-key"];

/// Whether `value`, which follows the text `before` in a command, is certainly no password.
pub(super) fn is_harmless(before: &str, value: &str) -> bool {
    // The last word is first, and is the beginning of the word with the value.
    let words: Vec<&str> = context(before).rsplit([' ', '\n']).take(WORDS_MAX).collect();
    match words[..] {
        ["-p", ..] => {
            let mut command = words.iter().take_while(|word| !word.ends_with([';', '|', '&']));
            FIND_OPTIONS.contains(&value) && command.any(|word| program(word) == "find")
        }
        ["", "-p", _host, ssh, ..] => program(ssh) == "ssh" && value.parse::<u16>().is_ok(),
        [name, previous, ..] if name.ends_with(':') && !name.starts_with(['-', '/']) => {
            let is_image = name.contains('/') && !name.contains("//") && is_version(value);
            let is_task = TASK_RUNNERS.contains(&program(previous))
                && value.chars().all(|c| c.is_ascii_lowercase() || "-_:".contains(c));
            is_image || is_task
        }
        ["", option, ..] | [option, ..] => COLUMN_OPTIONS.contains(&option.trim_end_matches('=')),
        [] => false,
    }
}

/// The whole words at the end of `before` that fit into [`CONTEXT_MAX_BYTES`].
fn context(before: &str) -> &str {
    let Some(start) = before.len().checked_sub(CONTEXT_MAX_BYTES) else { return before };
    match before.as_bytes()[start..].iter().position(|byte| b" \n".contains(byte)) {
        Some(at) => &before[start + at..],
        None => "",
    }
}

fn program(word: &str) -> &str {
    word.rsplit(['/', '\'', '"', '(']).next().unwrap_or(word)
}

/// Whether `tag` is like `1.4.2`, `v2.0` or `latest`.
fn is_version(tag: &str) -> bool {
    let mut numbers = tag.strip_prefix('v').unwrap_or(tag).split('.');
    tag == "latest" || (tag.contains('.') && numbers.all(|number| number.parse::<u16>().is_ok()))
}
