//! Decides whether the account of a user is still the one that a job was made for.
//!
//! As in the account check of pam_unix(8), an expired account runs no jobs, and a locked password
//! has no effect.

use bellwether_base::exec::order::SpawnExtras;
use bellwether_base::time::Wall;
use bellwether_sys::user;

const DAY_MS: i64 = 86_400_000;

/// Checks the account with this `uid` and `expiry_day` for a job with these `extras`.
///
/// # Errors
/// Why the job must not run, and the remedy.
pub(super) fn check(
    extras: &SpawnExtras,
    uid: u32,
    expiry_day: Option<u64>,
    now: Wall,
) -> Result<(), String> {
    let name = &extras.user;
    if let Some(wanted) = extras.uid
        && wanted != uid
    {
        return Err(format!(
            "run_as_uid: {name:?} now has the user id {uid}, not {wanted}; delete the job if that \
             is another person, or else set run_as_uid to {uid}"
        ));
    }
    // System accounts often expire on purpose, to prevent logins: see "u!" in sysusers.d(5).
    let may_expire = extras.uid.is_some() || (!name.is_empty() && !user::is_system(uid));
    let today = u64::try_from(now.0 / DAY_MS).unwrap_or(0);
    if may_expire && expiry_day.is_some_and(|day| day <= today) {
        return Err(format!(
            "run_as_user: the account {name:?} has expired; delete the job, or renew the account \
             with chage --expiredate"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_runs_only_for_its_own_account_and_until_that_expires() {
        let other = Some("run_as_uid");
        let expired = Some("run_as_user");
        for (user, wanted_uid, uid, expiry_day, refusal) in [
            ("a", Some(1_000), 1_000, None, None),
            ("a", Some(1_000), 1_001, None, other),
            ("a", Some(0), 1, None, other),
            ("a", Some(1_000), 1_000, Some(101), None),
            ("a", Some(1_000), 1_000, Some(100), expired),
            ("a", Some(33), 33, Some(0), expired),
            ("a", None, 1_000, Some(1), expired),
            ("a", None, 65_536, Some(1), expired),
            ("a", None, 999, Some(1), None),
            ("a", None, 65_534, Some(1), None),
            ("", None, 1_000, Some(1), None),
        ] {
            let extras = SpawnExtras { user: user.into(), uid: wanted_uid, ..Default::default() };
            for now in [100 * DAY_MS, 101 * DAY_MS - 1] {
                let why = check(&extras, uid, expiry_day, Wall(now)).err();
                let key = why.as_ref().and_then(|why| why.split(':').next());
                assert_eq!(key, refusal, "{extras:?} {uid} {expiry_day:?}");
            }
        }
    }
}
