//! Whether the host restricts cryptography. curl follows such a policy; rustls does not know it.

use std::path::Path;

use crate::World;

pub(crate) const FIPS_FILE: &str = "/proc/sys/crypto/fips_enabled";
/// Has the name of the policy that update-crypto-policies(8) has applied.
pub(crate) const POLICY_FILE: &str = "/etc/crypto-policies/state/current";
const FILE_MAX_BYTES: u64 = 4_096;

/// Whether the host is in FIPS mode, or has a crypto policy other than the default one.
pub(crate) fn is_in_force(world: &World) -> bool {
    let read = |path| (world.read_file)(Path::new(path), FILE_MAX_BYTES).unwrap_or_default();
    read(FIPS_FILE).trim_ascii() == b"1"
        || !matches!(read(POLICY_FILE).trim_ascii(), b"" | b"DEFAULT")
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::io::ErrorKind;

    use super::*;
    use crate::testing::{load_in, world};

    thread_local! {
        /// The path and the text of the only file.
        static FILE: Cell<(&'static str, &'static str)> = const { Cell::new(("", "")) };
    }

    #[test]
    fn curl_is_the_default_under_a_policy() {
        let read_file = |path: &Path, _| match FILE.get() {
            (known, text) if path == Path::new(known) => Ok(text.into()),
            _ => Err(ErrorKind::NotFound.into()),
        };
        for (file, flags, wanted) in [
            ((FIPS_FILE, "0\n"), &[][..], false),
            ((FIPS_FILE, "0\n"), &["--http-client=curl"], true),
            ((FIPS_FILE, "1\n"), &[], true),
            ((FIPS_FILE, "1\n"), &["--http-client=built-in"], false),
            ((POLICY_FILE, "DEFAULT\n"), &[], false),
            ((POLICY_FILE, "DEFAULT:NO-SHA1\n"), &[], true),
            ((POLICY_FILE, "FUTURE\n"), &[], true),
        ] {
            FILE.set(file);
            let settings = load_in(flags, &World { read_file, ..world(&[]) }).unwrap();
            assert_eq!(settings.values.prefers_curl == Some(true), wanted, "{file:?} {flags:?}");
        }
    }
}
