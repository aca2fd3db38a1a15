//! Which of the user IDs that the kernel reports can be trusted to name one user.

use std::fs;
use std::sync::LazyLock;

/// What Linux sets `/proc/sys/kernel/overflowuid` to.
const OVERFLOW_UID: u32 = 65_534;

/// Whether `uid` identifies one user. In a user namespace that does not map all users, such as that
/// of a rootless container, the kernel reports each unmapped user as the same number
/// (user_namespaces(7)).
pub(super) fn is_distinct(uid: u32) -> bool {
    static SHARED: LazyLock<Option<u32>> = LazyLock::new(|| {
        let overflow = fs::read_to_string("/proc/sys/kernel/overflowuid").unwrap_or_default();
        shared_uid(&fs::read_to_string("/proc/self/uid_map").unwrap_or_default(), &overflow)
    });
    *SHARED != Some(uid)
}

/// The number that stands for all unmapped users, if there are any. The arguments are the texts of
/// `uid_map` and `overflowuid`, which are empty where they can't be read.
fn shared_uid(map: &str, overflow: &str) -> Option<u32> {
    let is_full = map.split_whitespace().eq(["0", "0", "4294967295"]);
    (!is_full).then(|| overflow.trim().parse().unwrap_or(OVERFLOW_UID))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_share_a_number_unless_all_are_mapped() {
        for (map, overflow, expected) in [
            ("         0          0 4294967295\n", "65534\n", None),
            ("         0       1000          1\n", "65534\n", Some(65_534)),
            ("0 0 1\n65534 65534 1\n", "65534\n", Some(65_534)),
            ("0 100000 65536\n", "99\n", Some(99)),
            ("", "", Some(65_534)),
        ] {
            assert_eq!(shared_uid(map, overflow), expected, "{map}");
        }
    }
}
