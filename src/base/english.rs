//! Lists, numbers and hints in messages.

use std::borrow::Borrow;
use std::fmt::Display;

/// `noun`, in the plural with `s` unless `count` is 1.
pub fn plural<N: PartialEq + From<u8>>(count: N, noun: &str) -> String {
    if count == N::from(1) { noun.to_owned() } else { format!("{noun}s") }
}

/// `1 job`, `2 jobs`.
pub fn counted<N: PartialEq + From<u8> + Display + Copy>(count: N, noun: &str) -> String {
    format!("{count} {}", plural(count, noun))
}

/// `a`, `a and b`, `a, b and c`.
pub fn all_of<S: Borrow<str>>(items: impl IntoIterator<Item = S>) -> String {
    list(items, "and")
}

/// `a`, `a or b`, `a, b or c`.
pub fn any_of<S: Borrow<str>>(items: impl IntoIterator<Item = S>) -> String {
    list(items, "or")
}

/// The end of a message about an unknown name: `; did you mean a or b?`. Empty without candidates.
pub fn did_you_mean<S: Borrow<str>>(candidates: impl IntoIterator<Item = S>) -> String {
    let candidates = any_of(candidates);
    if candidates.is_empty() { candidates } else { format!("; did you mean {candidates}?") }
}

fn list<S: Borrow<str>>(items: impl IntoIterator<Item = S>, conjunction: &str) -> String {
    let items: Vec<S> = items.into_iter().collect();
    match &items[..] {
        [] => String::new(),
        [only] => only.borrow().to_owned(),
        [others @ .., last] => format!("{} {conjunction} {}", others.join(", "), last.borrow()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_fit_the_number_of_items() {
        for (items, all, hint, count) in [
            (&[][..], "", "", "0 jobs"),
            (&["a"], "a", "; did you mean a?", "1 job"),
            (&["a", "b"], "a and b", "; did you mean a or b?", "2 jobs"),
            (&["a", "b", "c"], "a, b and c", "; did you mean a, b or c?", "3 jobs"),
        ] {
            assert_eq!(all_of(items.iter().copied()), all);
            assert_eq!(did_you_mean(items.iter().copied()), hint);
            assert_eq!(counted(items.len(), "job"), count);
        }
    }
}
