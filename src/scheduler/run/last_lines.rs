//! The last lines of an output, which usually say why a run has failed. The very last one may not:
//! a program writes its error at once, and its buffered output when it exits.

use bellwether_base::text::escape_control;
use bellwether_job::fields::response::{CallResult, STATUS};

/// Most lines that are quoted.
const LINES_MAX: usize = 3;
/// Most characters of each line.
const LINE_MAX_CHARS: usize = 100;
/// What stands between two lines.
const SEPARATOR: &str = " | ";
/// So much of the end of an output is searched for the lines.
pub const SEARCHED_BYTES: usize = 1_024;

/// The last lines of `output` that have text, as one line. It has no sequences for colours and the
/// cursor, and other control characters are escaped. The start of a response's body follows its
/// status.
pub fn last_line(output: &[u8]) -> String {
    lines_of(output).join(SEPARATOR)
}

fn lines_of(output: &[u8]) -> Vec<String> {
    let CallResult { body, closing_status, .. } = CallResult::read(output);
    if let Some(status) = closing_status {
        let start = first_words(body);
        let colon = if start.is_empty() { "" } else { ": " };
        return vec![format!("{}{status:03}{colon}{start}", STATUS.trim_start())];
    }
    let text = without_sequences(&body[body.len().saturating_sub(SEARCHED_BYTES)..]);
    let mut lines = Vec::new();
    for line in text.rsplit('\n') {
        // A progress bar overwrites its line.
        lines.extend(line.rsplit('\r').map(str::trim).find(|it| !it.is_empty()).map(shown));
        if lines.len() == LINES_MAX {
            break;
        }
    }
    lines.reverse();
    lines
}

/// `tail`, the end of an output of `total_bytes`, without a response's body whose start is missing.
pub fn quotable(tail: &[u8], total_bytes: u64) -> &[u8] {
    let result = CallResult::read(tail);
    let is_cut = (tail.len() as u64) < total_bytes;
    if is_cut && result.closing_status.is_some() { &tail[result.body.len()..] } else { tail }
}

/// The clause `reason`, followed by those of the last lines of `output` that it does not have.
pub fn with_last_line(reason: &str, output: &[u8]) -> String {
    let result = CallResult::read(output);
    let mut lines = match result.closing_status {
        Some(status) if reason.contains(&format!("the status {status}")) => {
            vec![first_words(result.body)]
        }
        Some(_) | None => lines_of(output),
    };
    // A single word may be in the reason by chance.
    lines.retain(|line| {
        !(line.is_empty() || line.contains(' ') && reason.contains(line.trim_end_matches('…')))
    });
    if lines.is_empty() {
        reason.to_owned()
    } else {
        format!("{reason}: \"{}\"", lines.join(SEPARATOR))
    }
}

/// What remains of a `message` about `node` that is equal if another node has the same trouble. It
/// may have the name of the node, times or sizes, and other lines before its last. Three digits as
/// the last word are kept, as in `HTTP status 503`.
pub fn gist(message: &str, node: &str) -> String {
    // The body of a response may have an ID of the request.
    let message = match message.split_once(": ") {
        Some((status, _)) if status.starts_with(STATUS.trim_start()) => status,
        Some(_) | None => message.rsplit(SEPARATOR).next().unwrap_or(message),
    };
    let message = message.replace(node, "");
    let (text, status) = match message.rsplit_once(' ') {
        Some((text, last)) if last.len() == 3 && last.parse::<u16>().is_ok() => (text, last),
        Some(_) | None => (message.as_str(), ""),
    };
    text.replace(|c: char| c.is_ascii_digit(), "") + status
}

fn first_words(body: &[u8]) -> String {
    let text = without_sequences(&body[..body.len().min(SEARCHED_BYTES)]);
    shown(&Vec::from_iter(text.split_whitespace()).join(" "))
}

fn without_sequences(bytes: &[u8]) -> String {
    let whole = String::from_utf8_lossy(bytes).replace("\x1b(B", "");
    let mut pieces = whole.split("\x1b[");
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        text.extend(piece.chars().skip_while(|c| matches!(c, ' '..='?')).skip(1));
    }
    text
}

fn shown(line: &str) -> String {
    match line.char_indices().nth(LINE_MAX_CHARS) {
        Some((cut, _)) => escape_control(&line[..cut]) + "…",
        None => escape_control(line),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_line_has_text_and_no_escapes() {
        let long = "é".repeat(LINE_MAX_CHARS + 1);
        let cut = "é".repeat(LINE_MAX_CHARS) + "…";
        for (output, wanted) in [
            ("a\n\x1b[1;31m1 of 6 failed\n\x1b[0m\n", "a | 1 of 6 failed"),
            ("a\nb\n\nno database\nStarting export\n", "b | no database | Starting export"),
            ("1%\r\x1b[2K2%\r\n\x1b(B\x1b[m\x1b[?25h", "2%"),
            ("a\x1b]0;b\x07\x1b[", r"a\x1b]0;b\x07"),
            (&long, &cut),
            ("", ""),
            ("{\n \"a\": 1\n}\nRetry-After: 5\nHTTP status 429\n", "HTTP status 429: { \"a\": 1 }"),
            ("\nHTTP status 500\n", "HTTP status 500"),
            ("a\nHTTP status 500\nb\n", "a | HTTP status 500 | b"),
        ] {
            assert_eq!(last_line(output.as_bytes()), wanted);
        }
    }

    #[test]
    fn nodes_have_the_same_trouble_unless_the_words_or_a_status_differ() {
        for (of_a, of_b, is_same) in [
            ("03:00:01 web-a: 97% of 120 GB", "03:00:12 web-b: 100% of 80 GB", true),
            ("locked by process 4711", "locked by process 30412", true),
            ("returned error: 503", "returned error: 401", false),
            ("HTTP status 503: id a", "HTTP status 503: id b", true),
            ("HTTP status 503: no", "HTTP status 401: no", false),
            ("no space", "no route", false),
            ("in /tmp/a3f9c1 | no space", "in /tmp/77be0d | no space", true),
        ] {
            assert_eq!(gist(of_a, "web-a") == gist(of_b, "web-b"), is_same, "{of_a}");
        }
    }

    #[test]
    fn a_reason_quotes_the_line_only_once() {
        for (reason, output, wanted) in [
            ("it failed", "z\nno space\n", "it failed: \"z | no space\""),
            ("the status 422", "paid\nHTTP status 422\n", "the status 422: \"paid\""),
            ("the status 422", "\nHTTP status 422\n", "the status 422"),
            ("it failed", "\n", "it failed"),
            ("no such user ann", "no such user ann\n", "no such user ann"),
        ] {
            assert_eq!(with_last_line(reason, output.as_bytes()), wanted);
        }
    }
}
