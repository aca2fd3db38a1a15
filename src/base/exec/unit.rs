//! The systemd units that jobs start.

/// Longest name of a unit, in bytes: see systemd.unit(5).
pub const NAME_MAX_BYTES: usize = 255;

/// Checks that `name` is the name of one service, and neither a pattern nor an option.
///
/// # Errors
/// What is wrong with it, as a predicate.
pub fn check_name(name: &str) -> Result<(), &'static str> {
    let Some(stem) = name.strip_suffix(".service") else {
        return Err("is not the name of a service, such as backup.service");
    };
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || ":-_.\\@".contains(c);
    if name.len() > NAME_MAX_BYTES {
        Err("is longer than the name of a unit may be")
    } else if stem.is_empty() || stem.starts_with(['-', '@']) || !stem.chars().all(is_allowed) {
        Err("is not the name of a unit; see systemd.unit(5)")
    } else if stem.ends_with('@') {
        Err("is a template; name an instance, as in backup@home.service")
    } else {
        Ok(())
    }
}
