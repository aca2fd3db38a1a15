//! Identifiers. Each has its own type, so that the compiler rejects a job's id in place of a run's.

use std::fmt;
use std::num::NonZeroU32;

use crate::codec::{Codec, DecodeError, Decoded, Decoder, Encoder, Printed, fields, newtype};
use crate::text::{character, is_invisible};

macro_rules! number {
    ($(#[$doc:meta])* $name:ident($inner:ty) $(, $show:expr)?) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Eq, Debug, Default)]
        #[cfg_attr(not(any(test, feature = "testing")), derive(PartialEq, PartialOrd, Ord, Hash))]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }

        newtype!($name $(, $show)?);
    };
}

number!(
    /// The id of a cluster, chosen at random when the cluster is created; 0 before that.
    ClusterId(u64),
    |id: &ClusterId| Printed::Text(format!("{:016x}", id.0))
);
number!(
    /// The id of a data directory, chosen at random when the directory is created. A node that lost
    /// its disk therefore gets a new id.
    StoreId(u64),
    |id: &StoreId| Printed::Text(format!("{:016x}", id.0))
);
number!(
    /// The number of a node's start. It is durably increased at each start, and is at least the
    /// Unix time. Two copies of a data directory give their starts different numbers.
    Boot(u64)
);
number!(
    /// The number of a leader's term in office. Each epoch has at most one leader.
    Epoch(u64)
);
number!(
    /// The position of a record in the replicated journal, from 1.
    Index(u64)
);
number!(
    /// The id of a job: the index of the record that created it. A job that is deleted and created
    /// again gets a new id.
    JobId(u64)
);
number!(
    /// The id of a launcher process, chosen at random when it starts.
    Instance(u64),
    |id: &Instance| Printed::Text(id.to_string())
);
number!(
    /// The id of a boot of the operating system: the first 64 bits of its random boot id.
    BootId(u64)
);
number!(
    /// The id of a request that the node answers later.
    RequestId(u64)
);
number!(
    /// The id of a large response that the node creates piece by piece.
    StreamId(u64)
);
number!(
    /// The number of a notice, counted from 1 in the order in which notices were decided.
    NotificationId(u64)
);
number!(
    /// The id of a recipient of notices: a hash of its kind and its address.
    RecipientId(u64),
    |id: &RecipientId| Printed::Text(format!("{:016x}", id.0))
);
number!(
    /// The id of a batch of disk operations. The completion of the batch contains it.
    Ticket(u64)
);

/// The id of a node, chosen at random; never 0.
#[derive(Clone, Copy, Eq, Debug)]
#[cfg_attr(not(any(test, feature = "testing")), derive(PartialEq, PartialOrd, Ord, Hash))]
pub struct NodeId(pub NonZeroU32);

impl NodeId {
    /// The lowest id.
    pub const MIN: Self = Self(NonZeroU32::MIN);

    /// The node id `id`; `None` for 0.
    pub fn new(id: u32) -> Option<Self> {
        NonZeroU32::new(id).map(NodeId)
    }

    /// The id as a number.
    pub fn get(self) -> u32 {
        self.0.get()
    }
}

impl Codec for NodeId {
    fn encode(&self, out: &mut Encoder) {
        out.u32(self.get());
    }

    fn decode(input: &mut Decoder<'_>) -> Decoded<Self> {
        Self::new(input.u32()?).ok_or(DecodeError::Invalid("node"))
    }

    fn show(&self) -> Printed {
        Printed::Text(self.to_string())
    }
}

/// Encodes an optional [`NodeId`] as a number: 0 for `None`.
pub mod node_or_zero {
    use super::{Decoded, Decoder, Encoder, NodeId};

    /// Appends the number.
    pub fn encode(node: &Option<NodeId>, out: &mut Encoder) {
        out.u32(node.map_or(0, NodeId::get));
    }

    /// Reads the number.
    ///
    /// # Errors
    /// When there are too few bytes.
    pub fn decode(input: &mut Decoder<'_>) -> Decoded<Option<NodeId>> {
        input.u32().map(NodeId::new)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.0)
    }
}

/// Number of bytes in a [`Lineage`] for the starts before the newest.
const BEFORE_BYTES: usize = 20;

/// The last starts of a data directory. They reveal whether a directory was replaced by an older
/// copy, which lacks the starts since that copy was made. The length is limited, because a lineage
/// is part of what a node sends before it is trusted. It usually covers about five starts, or ten
/// if each follows the previous one within 15 seconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Lineage {
    newest: Boot,
    /// For each earlier start, the time between it and the next one, newest first, in LEB128
    /// encoding. A 0 marks the end of the list; without a 0, older starts were dropped.
    before: [u8; BEFORE_BYTES],
}

impl Lineage {
    /// The lineage of a directory whose first start is `boot`.
    pub fn of(boot: Boot) -> Self {
        Self::default().and(boot)
    }

    /// The lineage after another start, `boot`.
    #[must_use]
    pub fn and(&self, boot: Boot) -> Self {
        let mut gaps = Vec::new();
        if self.newest != Boot(0) {
            put_leb128(&mut gaps, boot.0.saturating_sub(self.newest.0));
        }
        gaps.extend_from_slice(&self.before);
        // The oldest gaps no longer fit.
        let mut before = [0; BEFORE_BYTES];
        before.copy_from_slice(&gaps[..BEFORE_BYTES]);
        Self { newest: boot, before }
    }

    /// The newest start; 0 before the first one.
    pub fn newest(&self) -> Boot {
        self.newest
    }

    /// Whether `boot` was a start of this directory; `None` if it is older than all known starts.
    pub fn has(&self, boot: Boot) -> Option<bool> {
        // Go back from the newest start, one gap at a time, until `boot` is reached or passed.
        let mut start = self.newest.0;
        let mut gap = 0_u64;
        let mut shift = 0;
        for byte in self.before {
            if start <= boot.0 {
                break;
            }
            if byte == 0 {
                return Some(false);
            }
            gap |= u64::from(byte & 0x7f).checked_shl(shift).unwrap_or(0);
            shift += 7;
            let is_last_byte_of_gap = byte & 0x80 == 0;
            if is_last_byte_of_gap {
                start = start.saturating_sub(gap);
                gap = 0;
                shift = 0;
            }
        }
        if start > boot.0 { None } else { Some(start == boot.0) }
    }
}

/// Appends `number` in LEB128 encoding, or nothing if it is 0.
fn put_leb128(out: &mut Vec<u8>, mut number: u64) {
    while number > 0 {
        let continuation = if number > 0x7f { 0x80 } else { 0 };
        out.push((number & 0x7f) as u8 | continuation);
        number >>= 7;
    }
}

fields!(Lineage { newest, before });

/// The id of a run: one attempt to run a job on one node. All runs of a claim have the same group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct RunId {
    /// Index of the claim record.
    pub group: Index,
    /// The node that runs the job.
    pub node: NodeId,
    /// The number of the attempt, from 1.
    pub attempt: u32,
}

fields!(RunId { group as "claim", node, attempt });

impl fmt::Display for RunId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.group, self.node, self.attempt)
    }
}

/// Length of a [`Digest`], in bytes.
pub const DIGEST_BYTES: usize = 32;

/// A SHA-256 hash.
pub type Digest = [u8; DIGEST_BYTES];

/// Maximum length of the name of a node, in bytes.
pub const NAME_MAX_BYTES: usize = 128;
/// Maximum length of the name of a job, in characters.
pub const JOB_NAME_MAX_CHARS: usize = 128;

/// Checks the name of a job: 1–128 letters and digits of any language, `_`, `.` and `-`, not
/// starting with `.` or `-`. In a URL or a header it must be percent-encoded.
///
/// # Errors
/// A clause that can follow "name: ".
pub fn check_job_name(name: &str) -> Result<(), String> {
    let length = name.chars().count();
    if length > JOB_NAME_MAX_CHARS {
        let most = JOB_NAME_MAX_CHARS;
        return Err(format!("is {length} characters long, at most {most} are allowed"));
    }
    let is_letter = |c: char| (c.is_alphanumeric() && !is_invisible(c)) || is_mark(c);
    check_characters(name, is_letter, "letters")
}

/// Whether `c` is a mark without which many words of South and South-East Asia can't be written. It
/// joins or changes letters, or gives their tone.
fn is_mark(c: char) -> bool {
    match c {
        // Most scripts of India have these marks at the same places of their blocks.
        '\u{900}'..='\u{d7f}' => matches!(u32::from(c) % 0x80, 0x3c | 0x4d),
        '\u{dca}' | '\u{e47}'..='\u{e4e}' | '\u{ec8}'..='\u{ece}' | '\u{f39}' | '\u{f84}' => true,
        '\u{1037}' | '\u{1039}' | '\u{103a}' | '\u{17c9}'..='\u{17d3}' => true,
        _ => false,
    }
}

impl ClusterId {
    /// The bits that a recovery of the cluster keeps.
    pub fn family(self) -> u64 {
        self.0 & (u64::MAX << 32)
    }
}

/// Checks the name of a node: 1–128 characters out of `A-Z a-z 0-9 _ . -`, not starting with `.` or
/// `-`.
///
/// # Errors
/// A clause that can follow "name: ".
pub fn check_name(name: &str) -> Result<(), String> {
    if name.len() > NAME_MAX_BYTES {
        return Err(format!("is {} bytes long, at most {NAME_MAX_BYTES} are allowed", name.len()));
    }
    check_characters(name, |c| c.is_ascii_alphanumeric(), "letters a-z and A-Z")
}

fn check_characters(
    name: &str,
    is_letter: impl Fn(char) -> bool,
    letters: &str,
) -> Result<(), String> {
    if name.is_empty() {
        return Err("must not be empty".into());
    }
    for (index, c) in name.chars().enumerate() {
        if is_letter(c) || matches!(c, '_' | '.' | '-') {
            continue;
        }
        let shown = character(c);
        let column = index + 1;
        return Err(format!(
            "has {shown} at column {column}; {letters}, digits, '_', '.' and '-' are allowed"
        ));
    }
    if name.starts_with(['.', '-']) {
        return Err("must not start with '.' or '-'".into());
    }
    Ok(())
}

#[cfg(any(test, feature = "testing"))]
pub mod comparisons;
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_checked() {
        let long = "x".repeat(NAME_MAX_BYTES + 1);
        for (name, complaint) in [
            ("backup", None),
            ("A.b-c_9", None),
            (&long[1..], None),
            ("", Some("must not be empty")),
            (&long, Some("is 129 bytes long")),
            ("a b", Some("has ' ' at column 2")),
            ("a/../b", Some("has '/' at column 2")),
            ("naïve", Some("has 'ï' at column 3")),
            ("a\nb", Some("has '\\n' at column 2")),
            (".hidden", Some("must not start")),
            ("-rf", Some("must not start")),
        ] {
            match (check_name(name), complaint) {
                (Ok(()), None) => {}
                (Err(found), Some(start)) if found.starts_with(start) => {}
                (found, wanted) => panic!("{name:?}: {found:?}, wanted {wanted:?}"),
            }
        }
    }

    #[test]
    fn names_of_jobs_may_have_letters_of_every_language() {
        let long = "я".repeat(JOB_NAME_MAX_CHARS + 1);
        for (name, complaint) in [
            ("backup", ""),
            ("A.b-c_9", ""),
            ("données", ""),
            ("резерв-1", ""),
            ("夜間バックアップ", ""),
            ("हिन्दी", ""),
            ("สำรองข้อมูล", ""),
            ("காப்பு", ""),
            ("မြန်မာ", ""),
            ("ភាសាខ្មែរ", ""),
            (&long[2..], ""),
            (&long, "is 129 characters long"),
            ("", "must not be empty"),
            ("a b", "has ' ' at column 2; letters, digits, '_', '.' and '-' are allowed"),
            ("é/b", "has '/' at column 2"),
            ("a\nb", "has '\\n' at column 2"),
            ("donne\u{301}es", "has '\\u{301}' at column 6"),
            ("a\u{200b}b", "has '\\u{200b}' at column 2"),
            ("a\u{3164}", "has '\\u{3164}' at column 2"),
            ("😀", "has '😀' (U+1F600) at column 1"),
            (".hidden", "must not start with '.' or '-'"),
            ("-rf", "must not start with '.' or '-'"),
        ] {
            let found = check_job_name(name).err().unwrap_or_default();
            assert!(found.starts_with(complaint), "{name:?}: {found}");
            assert_eq!(found.is_empty(), complaint.is_empty(), "{name:?}: {found}");
        }
    }

    #[test]
    fn a_lineage_contains_the_last_starts() {
        let day = 86_400;
        let year = 365 * 86_400;
        let loops: Vec<u64> = (0..30).map(|start| 56 * year + 5 * start).collect();
        let years: Vec<u64> = (0..30).map(|start| 56 * year + 90 * day * start).collect();
        for (starts, boot, has) in [
            (vec![], 5, Some(false)),
            (vec![5], 5, Some(true)),
            (vec![5], 4, Some(false)),
            (vec![5], 6, Some(false)),
            (vec![5, 9], 7, Some(false)),
            (vec![5, 9], 5, Some(true)),
            (vec![5, 9], 4, Some(false)),
            // A clock that was corrected from 1970 to the present, and one that was a century
            // ahead.
            (vec![1, 56 * year], 1, Some(true)),
            (vec![56 * year, 156 * year, 156 * year + 1], 56 * year, Some(true)),
            // With frequent restarts, the last twenty are known.
            (loops.clone(), loops[9], Some(true)),
            (loops.clone(), loops[9] + 1, Some(false)),
            (loops.clone(), loops[8], None),
            (years.clone(), years[24], Some(true)),
            (years.clone(), years[24] + 1, Some(false)),
            (years.clone(), years[23], None),
            (vec![1, u64::MAX], 1, Some(true)),
        ] {
            let lineage = starts.iter().fold(Lineage::default(), |all, &boot| all.and(Boot(boot)));
            assert_eq!(lineage.newest().0, starts.last().copied().unwrap_or(0));
            let mut out = Encoder::new();
            lineage.encode(&mut out);
            let read = Lineage::decode(&mut Decoder::new(&out.into_bytes())).unwrap();
            assert_eq!(read.has(Boot(boot)), has, "{starts:?} {boot}");
        }
    }

    #[test]
    fn a_run_id_is_displayed_as_group_node_attempt() {
        let node = NodeId::new(0xabc).unwrap();
        let run = RunId { group: Index(17), node, attempt: 1 };
        assert_eq!(run.to_string(), "17-00000abc-1");
        assert_eq!(NodeId::new(0), None);
    }
}
