//! How long things may be, and what must not be left in them.

use std::cell::LazyCell;

use crate::source::{Source, functions, tokens};
use crate::{Complaint, complain};

const COLUMNS_MAX: usize = 100;
const FILE_LINES_MAX: usize = 800;
const MAIN_LINES_MAX: usize = 40;

/// The functions that may sleep, and their files: one of the tests, one of the client, which no
/// event tells that a run has ended, one of the disk thread, which none tells of low space, and one
/// of a supervisor, which must not take an instance of inotify for each run.
const SLEEPERS: [(&str, &str); 4] = [
    ("src/launcher/unit/streams.rs", "repeat"),
    ("tests/system/common/mod.rs", "pause"),
    ("src/cli/poll.rs", "pause"),
    ("src/agent/disk/mod.rs", "next"),
];

/// Code that asks whether there is one voter. A cluster of one goes the same way as a cluster of
/// seven, or the way of seven is never walked in daily use. Compared without white space.
const ONE_VOTER: [&str; 18] = [
    "voters.len()==1",
    "voters().len()==1",
    "voters.len()<=1",
    "voters().len()<=1",
    "voters.len()<2",
    "voters().len()<2",
    "voters.len()>1",
    "voters().len()>1",
    "voter_count==1",
    "voter_count()==1",
    "quorum==1",
    "quorum()==1",
    "is_single",
    "is_alone",
    "single_node",
    "single_voter",
    "one_voter",
    "only_voter",
];

/// No line is wider than a screen, except one that is an address.
pub(crate) fn columns(source: &Source) -> Vec<Complaint> {
    let mut complaints = Vec::new();
    for (index, line) in source.text.lines().enumerate() {
        let words = line.trim_start_matches(|c: char| " /!#".contains(c));
        let address = words.contains("://") && !words.trim_end().contains(' ');
        let width = line.chars().count();
        if width > COLUMNS_MAX && !address {
            let what = format!("{width} columns, at most {COLUMNS_MAX}");
            complaints.push(complain(source, index + 1, what));
        }
    }
    complaints
}

/// No file is longer than one sitting, without its tests.
pub(crate) fn file_size(source: &Source) -> Vec<Complaint> {
    let main = source.path == "src/main.rs";
    let max = if main { MAIN_LINES_MAX } else { FILE_LINES_MAX };
    let lines = source.product_lines();
    if lines <= max {
        return Vec::new();
    }
    vec![complain(source, 1, format!("{lines} lines without tests, at most {max}"))]
}

/// Nothing is left for later.
pub(crate) fn leftovers(source: &Source) -> Vec<Complaint> {
    let mut complaints = Vec::new();
    // Written in two halves, or this file would be its own finding.
    let marks = [concat!("FIX", "ME"), concat!("XX", "X"), concat!("TO", "DO")];
    for (index, line) in source.text.lines().enumerate() {
        let comment = line.split_once("//").map_or("", |(_, comment)| comment);
        let mut words = comment.split(|c: char| !c.is_alphanumeric());
        if let Some(mark) = words.find(|word| marks.contains(word)) {
            complaints.push(complain(source, index + 1, format!("{mark} is a leftover")));
        }
    }
    complaints
}

/// Nobody sleeps: a loop waits for events, a test for what it tests.
pub(crate) fn sleeps(source: &Source) -> Vec<Complaint> {
    // Finding the functions of each file would take seconds.
    let functions = LazyCell::new(|| functions(&source.code));
    let allowed = |line: usize| {
        let is_sleeper = |name: &str| SLEEPERS.contains(&(source.path.as_str(), name));
        functions.iter().any(|f| is_sleeper(f.name) && (f.first_line..=f.last_line).contains(&line))
    };
    let mut complaints = Vec::new();
    for [word, next] in tokens(&source.code).array_windows() {
        let name = word.text;
        let line = word.line;
        let sleeps = matches!(name, "sleep" | "sleep_ms" | "park_timeout" | "usleep" | "nanosleep");
        if sleeps && next.text == "(" && !allowed(line) {
            complaints.push(complain(source, line, format!("{name} outside {}", SLEEPERS[0].1)));
        }
    }
    complaints
}

/// The command line prints only through the stream that protects a terminal.
pub(crate) fn streams(source: &Source) -> Vec<Complaint> {
    let is_command_line = source.path.starts_with("src/cli/") || source.path == "src/main.rs";
    if !is_command_line || source.path == "src/cli/terminal.rs" {
        return Vec::new();
    }
    let mut complaints = Vec::new();
    for (index, line) in source.product.lines().enumerate() {
        let line = line.replace("Stream::std", "");
        if ["stdout()", "stderr()", "print!", "println!"].iter().any(|way| line.contains(way)) {
            complaints.push(complain(source, index + 1, "output that bypasses Stream"));
        }
    }
    complaints
}

#[test]
fn output_that_bypasses_the_stream_is_seen() {
    crate::check(streams, "src/cli/x.rs", "io::stderr().write(b);\neprintln!(\"x\");", 2);
    crate::check(streams, "src/cli/x.rs", "Stream::stderr().write(b);\ncurl.stdout(pipe);", 0);
}

/// No call adds a copy of the stable sort to the program.
pub(crate) fn sorts(source: &Source) -> Vec<Complaint> {
    let mut complaints = Vec::new();
    if source.path == "src/base/sort.rs" {
        return complaints;
    }
    for [before, method, after] in tokens(&source.product).array_windows() {
        let name = method.text;
        let is_stable = matches!(name, "sort" | "sort_by" | "sort_by_key" | "sort_by_cached_key");
        if is_stable && before.text == "." && after.text == "(" {
            let what = format!("{name} is compiled for each call: use stable_{name}");
            complaints.push(complain(source, method.line, what));
        }
    }
    complaints
}

#[test]
fn a_further_copy_of_the_stable_sort_is_seen() {
    crate::check(sorts, "src/api/x.rs", "a.sort();\nb.sort_by_key(f);", 2);
    crate::check(sorts, "src/api/x.rs", "a.stable_sort();\nb.sort_unstable();\nc.sort = 1;", 0);
}

/// A condition is an `if`, not a filter that ignores its item. A random choice may be one.
pub(crate) fn conditions(source: &Source) -> Vec<Complaint> {
    let mut complaints = Vec::new();
    for (index, line) in source.product.lines().enumerate() {
        if line.contains(".filter(|_|") && !line.contains(".filter(|_| rng.") {
            complaints.push(complain(source, index + 1, "a filter that is a condition: use if"));
        }
    }
    complaints
}

#[test]
fn a_filter_that_is_a_condition_is_seen() {
    crate::check(conditions, "src/x.rs", "job.filter(|_| is_due);", 1);
    crate::check(
        conditions,
        "src/x.rs",
        "a.filter(|it| it.b);\nc.filter(|_| rng.chance(1, 2));",
        0,
    );
}

/// A cluster of one is no special case.
pub(crate) fn one_voter(source: &Source) -> Vec<Complaint> {
    let mut complaints = Vec::new();
    for (index, line) in source.product.lines().enumerate() {
        let code: String = line.split_whitespace().collect();
        if let Some(pattern) = ONE_VOTER.iter().find(|pattern| code.contains(**pattern)) {
            let what = format!("{pattern}: a cluster of one is no special case");
            complaints.push(complain(source, index + 1, what));
        }
    }
    complaints
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check;

    #[test]
    fn a_wide_line_is_seen() {
        let fits = "é".repeat(COLUMNS_MAX);
        let wide = "x".repeat(COLUMNS_MAX + 1);
        let address = format!("    // https://example.org/{wide}");
        check(columns, "src/x.rs", &fits, 0);
        check(columns, "src/x.rs", &wide, 1);
        check(columns, "src/x.rs", &address, 0);
        check(columns, "src/x.rs", &format!("see {address}"), 1);
    }

    #[test]
    fn a_long_file_is_seen() {
        let lines = |count: usize| "f();\n".repeat(count);
        check(file_size, "src/x.rs", &lines(FILE_LINES_MAX), 0);
        check(file_size, "src/x.rs", &lines(FILE_LINES_MAX + 1), 1);
        check(file_size, "src/x/tests.rs", &lines(FILE_LINES_MAX + 1), 0);
        check(file_size, "src/main.rs", &lines(MAIN_LINES_MAX + 1), 1);
        let mut tested = lines(FILE_LINES_MAX);
        tested.push_str("#[cfg(test)]\nmod tests {\n}\n");
        check(file_size, "src/x.rs", &tested, 0);
    }

    #[test]
    fn a_leftover_is_seen() {
        check(leftovers, "src/x.rs", concat!("// FIX", "ME: later\n// XX", "X"), 2);
        check(leftovers, "src/x.rs", concat!("let name = \"/tmp/XX", "X\"; // XX", "XX"), 0);
    }

    #[test]
    fn a_sleep_is_seen() {
        let helper = "fn pause() {\n std::thread::sleep(x);\n}\n";
        check(sleeps, "tests/system/common/mod.rs", helper, 0);
        check(sleeps, "tests/other.rs", helper, 1);
        check(sleeps, "tests/system/common/mod.rs", "fn f() { sleep(x) } // sleep(y)", 1);
        check(sleeps, "src/agent/lib.rs", "#[cfg(test)]\nmod t { fn f() { sleep(x) } }", 1);
        check(sleeps, "tests/other.rs", "let s = \"sleep(1)\"; let sleep = 2;", 0);
    }

    #[test]
    fn a_question_for_one_voter_is_seen() {
        check(one_voter, "src/cluster/mod.rs", "if self.voters().len() == 1 {", 1);
        check(one_voter, "src/cluster/mod.rs", "fn is_single_node() {}", 1);
        check(one_voter, "src/cluster/mod.rs", "if votes >= quorum(voters.len()) {", 0);
        check(one_voter, "src/cluster/mod.rs", "#[cfg(test)]\nmod t { fn one_voter() {} }", 0);
    }
}
