//! Marks and colours for the states of runs. A colour never stands alone: the mark and the word say
//! the same. Both appear only on a terminal.

use bellwether_api_types::types::ExecutionState::{Running, Starting, Terminating};
use bellwether_api_types::types::MISCONFIGURED;
use bellwether_scheduler::store::FinalState::{Failed, Lost, Missed, Skipped, Succeeded, TimedOut};

use crate::context::CliContext;
use bellwether_config::World;

const RED: &str = "31";
const GREEN: &str = "32";
const YELLOW: &str = "33";
const BLUE: &str = "34";
const NONE: &str = "";

/// The mark without a colour.
pub(crate) const CALM: char = '◔';

/// The mark of each state, its colour, and the states. The last row is for all others, such as
/// `killed` and `queued`.
const MARKS: [(char, &str, &[&str]); 5] = [
    ('●', GREEN, &[Succeeded.name(), "fine"]),
    ('✕', RED, &[Failed.name(), TimedOut.name(), "timed out", Lost.name(), "failing", "node"]),
    (
        '◇',
        YELLOW,
        &[
            Missed.name(),
            Skipped.name(),
            "retrying",
            "late",
            "blocked",
            "unknown",
            "undelivered",
            MISCONFIGURED,
        ],
    ),
    ('▶', BLUE, &[Starting.name(), Running.name(), Terminating.name(), "long"]),
    (CALM, NONE, &[]),
];

/// Whether the user allows colours, see <https://no-color.org>.
pub(crate) fn wants_colours(world: &World) -> bool {
    let is_set = world.variable("NO_COLOR").is_some_and(|value| !value.is_empty());
    !is_set && world.variable("TERM").is_some_and(|terminal| terminal != "dumb")
}

impl CliContext<'_> {
    /// `text`, which begins with a state, with the mark of this state if a person reads it.
    pub(crate) fn marked(&self, text: &str) -> String {
        if !self.is_terminal || text.is_empty() {
            return text.to_owned();
        }
        let is_meant = |states: &&[&str]| {
            states.is_empty() || states.iter().any(|state| text.starts_with(state))
        };
        let found = MARKS.iter().find(|(_, _, states)| is_meant(states));
        found.map_or_else(String::new, |(mark, ..)| format!("{mark} {text}"))
    }

    /// `line` with colours, if the terminal shows them. The marked text begins at the character
    /// `at`, and its mark and state get the colour.
    pub(crate) fn painted(&self, line: String, at: usize) -> String {
        if self.has_colours { paint(line, at) } else { line }
    }
}

fn paint(mut line: String, at: usize) -> String {
    let Some((start, mark)) = line.char_indices().nth(at) else { return line };
    if let Some((_, colour, states)) = MARKS.iter().find(|(known, ..)| *known == mark)
        && *colour != NONE
    {
        let mut marked = states.iter().map(|state| format!("{mark} {state}"));
        let found = marked.find(|text| line[start..].starts_with(text));
        line.insert_str(start + found.map_or(mark.len_utf8(), |text| text.len()), "\x1b[0m");
        line.insert_str(start, &format!("\x1b[{colour}m"));
    }
    line
}

#[cfg(test)]
mod tests {
    use super::paint;

    #[test]
    fn only_the_mark_and_the_word_of_a_state_have_a_colour() {
        for (line, at, wanted) in [
            ("a  ✕ failed: it exited", 3, "a  \x1b[31m✕ failed\x1b[0m: it exited"),
            ("é  ● succeeded", 3, "é  \x1b[32m● succeeded\x1b[0m"),
            ("a  ✕ timed_out", 3, "a  \x1b[31m✕ timed_out\x1b[0m"),
            ("✕ timed out  a", 0, "\x1b[31m✕ timed out\x1b[0m  a"),
            ("a  ◔ queued", 3, "a  ◔ queued"),
            ("a  -", 3, "a  -"),
            ("a  ◇", 3, "a  \x1b[33m◇\x1b[0m"),
            ("a", 3, "a"),
        ] {
            assert_eq!(paint(line.to_owned(), at), wanted);
        }
    }
}
