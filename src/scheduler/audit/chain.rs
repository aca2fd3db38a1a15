//! The hash chain. The last key of each line is the SHA-256 of the line before it, without the
//! newline. The first line of a log has zeros there.

use ring::digest::{SHA256, digest};

use bellwether_base::ident::{DIGEST_BYTES, Digest};
use bellwether_base::text::{from_hex, to_hex};

/// What the first entry of a log names as its predecessor.
pub(super) const ORIGIN: Digest = [0; DIGEST_BYTES];

const KEY: &[u8] = b",\"previous\":\"";
const END: &[u8] = b"\"}";

/// The hash of a line without its newline.
pub(super) fn hash(line: &[u8]) -> Digest {
    let mut hash = ORIGIN;
    hash.copy_from_slice(digest(&SHA256, line).as_ref());
    hash
}

/// Appends the line of `body`, a JSON object without its closing brace, and returns its hash.
pub(super) fn link(body: &[u8], previous: &Digest, out: &mut Vec<u8>) -> Digest {
    let start = out.len();
    for part in [body, KEY, to_hex(previous).as_bytes(), END] {
        out.extend_from_slice(part);
    }
    let hash = hash(&out[start..]);
    out.push(b'\n');
    hash
}

/// The arguments with which [`link`] has made `line`; `None` if it has not made it.
pub(super) fn unlink(line: &[u8]) -> Option<(&[u8], Digest)> {
    let rest = line.strip_suffix(END)?;
    let (rest, hex) = rest.split_at_checked(rest.len().checked_sub(2 * DIGEST_BYTES)?)?;
    Some((rest.strip_suffix(KEY)?, from_hex(hex)?))
}
