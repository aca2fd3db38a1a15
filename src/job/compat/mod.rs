//! What serves only earlier versions: the names that they exported, and their masks. The modules
//! that had these names export them again.

pub(crate) mod masks;

use crate::fields::http::{get, request};
use crate::spec::{ALL_FIELDS, JobField, Spec};

/// The number of fields of a job in version 0.5.0.
pub const FIELDS_COUNT: usize = 57;

/// The fields of a job in version 0.5.0. Their number is part of the type.
#[deprecated(since = "0.6.0", note = "use `ALL_FIELDS`, which has the later keys too")]
pub static FIELDS: [JobField; FIELDS_COUNT] = {
    let mut fields = [const { JobField { ..ALL_FIELDS[0] } }; FIELDS_COUNT];
    let mut at = 1;
    while at < FIELDS_COUNT {
        fields[at] = JobField { ..ALL_FIELDS[at] };
        at += 1;
    }
    fields
};

/// Whether curl alone would not treat the response as Dkron does.
#[deprecated(since = "0.5.0", note = "every request is a process of this program")]
pub fn needs_more_than_curl(spec: &Spec) -> bool {
    !get(spec, "expectBody").is_empty()
        || request(spec).is_ok_and(|options| options.iter().any(|(name, _)| *name == "request"))
}
