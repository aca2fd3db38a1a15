//! Checks the limits and the form of an order. The agent talks to the network, so the launcher does
//! not rely on its checks.

use bellwether_base::exec::order::{
    DELIVERY_INPUT_MAX_BYTES, INPUT_MAX_BYTES, Program, SpawnOrder, TAIL_MAX_BYTES, VARIABLES_MAX,
    WORDS_MAX,
};
use bellwether_base::exec::secret::{SECRETS_MAX, SecretRequest};
use bellwether_base::exec::unit::check_name;
use bellwether_base::exec::{NICE_MAX, is_delivery};

/// Longest working directory, in bytes, with its final NUL: PATH_MAX of Linux.
const PATH_MAX_BYTES: usize = 4_096;
/// Longest argument or variable, in bytes, with its final NUL: 32 pages, a limit of Linux.
const STRING_MAX_BYTES: usize = 128 * 1024;

/// Whether `order` is well-formed and within all limits. The policy is checked later.
pub(super) fn is_valid(order: &SpawnOrder) -> bool {
    let input_max = if is_delivery(order.run) { DELIVERY_INPUT_MAX_BYTES } else { INPUT_MAX_BYTES };
    has_valid_program(order)
        && order.env.len() <= VARIABLES_MAX
        && order.env.iter().all(|(name, value)| is_valid_variable(name, value))
        && order.cwd.as_deref().is_none_or(is_valid_directory)
        && order.tail_max_bytes as usize <= TAIL_MAX_BYTES
        && order.extras.input.len() <= input_max
        && order.extras.secrets.len() <= SECRETS_MAX
        && order.extras.secrets.iter().all(SecretRequest::is_valid)
        && order.extras.limits.nice.is_none_or(|nice| nice <= NICE_MAX)
}

fn has_valid_program(order: &SpawnOrder) -> bool {
    if !order.extras.unit.is_empty() {
        return check_name(&order.extras.unit).is_ok();
    }
    match &order.program {
        Program::Words(words) => {
            words.first().is_some_and(|program| !program.is_empty())
                && words.len() <= WORDS_MAX
                && words.iter().all(|word| fits_c_string(word, STRING_MAX_BYTES))
        }
        Program::Shell(text) => !text.is_empty() && fits_c_string(text, STRING_MAX_BYTES),
    }
}

fn is_valid_variable(name: &str, value: &str) -> bool {
    // The limit of Linux applies to the whole text `NAME=value`.
    let value_max_bytes = STRING_MAX_BYTES.saturating_sub(name.len() + 1);
    !name.is_empty()
        && !name.contains('=')
        && fits_c_string(name, STRING_MAX_BYTES)
        && fits_c_string(value, value_max_bytes)
}

fn is_valid_directory(path: &str) -> bool {
    path.starts_with('/') && fits_c_string(path, PATH_MAX_BYTES)
}

/// Whether `text` has no NUL, and takes at most `max_bytes` with a final one.
fn fits_c_string(text: &str, max_bytes: usize) -> bool {
    !text.contains('\0') && text.len() < max_bytes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::order;

    #[test]
    fn an_order_is_refused_for_each_thing_that_can_be_wrong() {
        let words = |count: usize| Program::Words(vec!["x".into(); count]);
        let shell = |text: String| Program::Shell(text);
        let long = "x".repeat(STRING_MAX_BYTES);
        let path = "/".repeat(PATH_MAX_BYTES);
        let fine = |change: &dyn Fn(&mut SpawnOrder)| {
            let mut order = order(1, words(1));
            change(&mut order);
            is_valid(&order)
        };
        assert!(fine(&|_| {}));
        for (program, wanted) in [
            (words(WORDS_MAX), true),
            (words(WORDS_MAX + 1), false),
            (words(0), false),
            (Program::Words(vec![String::new()]), false),
            (Program::Words(vec!["a".into(), "b\0".into()]), false),
            (Program::Words(vec!["a".into(), String::new()]), true),
            (shell(String::new()), false),
            (shell(long[1..].into()), true),
            (shell(long.clone()), false),
        ] {
            assert_eq!(fine(&|order| order.program = program.clone()), wanted);
        }
        for (count, name, value, wanted) in [
            (VARIABLES_MAX, "A", "b=c", true),
            (VARIABLES_MAX + 1, "A", "", false),
            (1, "", "", false),
            (1, "A=B", "", false),
            (1, "A\0", "", false),
            (1, "A", "\0", false),
            (1, "A", &long[3..], true),
            (1, "A", &long[2..], false),
        ] {
            let env = vec![(name.to_string(), value.to_string()); count];
            assert_eq!(fine(&|order| order.env = env.clone()), wanted, "{count} {name:?}");
        }
        for (cwd, wanted) in [
            ("/tmp", true),
            ("tmp", false),
            ("", false),
            ("/a\0", false),
            (&path[1..], true),
            (&path, false),
        ] {
            assert_eq!(fine(&|order| order.cwd = Some(cwd.into())), wanted);
        }
        for (length, wanted) in [(INPUT_MAX_BYTES, true), (INPUT_MAX_BYTES + 1, false)] {
            assert_eq!(fine(&|order| order.extras.input = "x".repeat(length)), wanted);
        }
        for (excess, wanted) in [(0, true), (1, false)] {
            let delivery = |order: &mut SpawnOrder| {
                order.run.group.0 |= bellwether_base::exec::DELIVERY;
                order.extras.input = "x".repeat(DELIVERY_INPUT_MAX_BYTES + excess);
            };
            assert_eq!(fine(&delivery), wanted);
        }
        for (nice, wanted) in [(NICE_MAX, true), (NICE_MAX + 1, false)] {
            assert_eq!(fine(&|order| order.extras.limits.nice = Some(nice)), wanted);
        }
        for (count, name, variable, wanted) in [
            (SECRETS_MAX, "a.b", Some("A"), true),
            (SECRETS_MAX + 1, "a", None, false),
            (1, "../a", None, false),
            (1, "/a", None, false),
            (1, "", None, false),
            (1, "a", Some("A=B"), false),
            (1, "a", Some("PATH"), false),
        ] {
            let secret = SecretRequest { name: name.into(), variable: variable.map(str::to_owned) };
            assert_eq!(fine(&|order| order.extras.secrets = vec![secret.clone(); count]), wanted);
        }
        for (unit, wanted) in [("a.service", true), ("../a.service", false), ("*.service", false)] {
            let start_unit = |order: &mut SpawnOrder| {
                order.program = words(0);
                order.extras.unit = unit.into();
            };
            assert_eq!(fine(&start_unit), wanted, "{unit}");
        }
        let tail = TAIL_MAX_BYTES as u32;
        assert!(fine(&|order| order.tail_max_bytes = tail));
        assert!(!fine(&|order| order.tail_max_bytes = tail + 1));
    }
}
