//! Names that may hold a value. Without its `=`, the line `env.PASSWORD:c2VjcmV0=` sets a variable
//! whose name has the password. Such a name is masked like a value.

use super::value::{MASK, is_plain_key};

/// The keys of a job that have such names.
pub(crate) const ENV: &str = "env";
pub(crate) const CONFIG: &str = "executor_config";
/// Shortest name with capitals, small letters and digits that is taken for random.
const RANDOM_MIN_BYTES: usize = 10;

/// What everybody may see of `name`, under which the job's `key` has `value`.
pub fn shown_part<'n>(key: &str, name: &'n str, value: &str) -> &'n str {
    let is_shown = match key {
        ENV => is_identifier(name) && !is_random(name) && !is_base64(name, value),
        CONFIG => is_plain_key(name) && !is_random(name),
        _ => true,
    };
    if is_shown { name } else { MASK }
}

fn is_identifier(name: &str) -> bool {
    name.starts_with(|c: char| !c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

fn is_random(name: &str) -> bool {
    is_mixed(name) && !is_camel_case(name)
}

/// Whether `name` is like `S3BucketName`: an abbreviation that ends in a digit, and then words.
fn is_camel_case(name: &str) -> bool {
    let Some((start, rest)) = name.split_once(|c: char| c.is_ascii_digit()) else { return false };
    let mut words = rest.split(|c: char| c.is_ascii_uppercase());
    let is_word = |end: &str| end.len() >= 2 && end.chars().all(|c| c.is_ascii_lowercase());
    (1..=2).contains(&start.len()) && words.next() == Some("") && words.all(is_word)
}

/// Whether `name` is long, and has capitals, small letters and digits.
pub(crate) fn is_mixed(name: &str) -> bool {
    let has_digit = name.contains(|c: char| c.is_ascii_digit());
    name.len() >= RANDOM_MIN_BYTES && has_digit && has_both_cases(name)
}

/// Whether `name=value` looks like the last line of a text in Base64.
fn is_base64(name: &str, value: &str) -> bool {
    (value.is_empty() || value.starts_with('=')) && has_both_cases(name)
}

fn has_both_cases(name: &str) -> bool {
    name.contains(|c: char| c.is_ascii_lowercase())
        && name.contains(|c: char| c.is_ascii_uppercase())
}
