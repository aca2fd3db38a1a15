//! What version 0.3.0 exported, and the program no longer uses. The modules that had these names
//! export them again.

use crate::key_value::Assignment;

/// The name in version 0.3.0.
#[deprecated(since = "0.4.0", note = "use `Assignment`")]
pub type Entry<'a, K> = Assignment<'a, K>;
