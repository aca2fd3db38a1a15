//! How long a retry waits.

use std::time::Duration;

use bellwether_base::ident::RunId;
use bellwether_base::rng::stable_hash;
use bellwether_base::time::Wall;
use bellwether_job::Spec;
use bellwether_job::spec::{FEW_RETRIES_MAX, RETRY_WAIT_MAX};

use crate::schedule::unsent::Tries;

/// The longest wait of a job with more than [`FEW_RETRIES_MAX`] retries, and the longest that a
/// response can ask for.
pub(super) const LONG_WAIT_MAX: Duration = Duration::from_hours(1);

/// The longest backoff of a job with so many `retries`.
pub(super) fn ceiling(retries: u64) -> Duration {
    if retries > FEW_RETRIES_MAX { LONG_WAIT_MAX } else { RETRY_WAIT_MAX }
}

/// How long the next attempt waits after `run`. It is the longer of:
///
/// - `retry_backoff`, doubled for each further attempt up to the [`ceiling`], give or take a tenth;
/// - one to two times `retry_after`, the wait that the response has asked for.
///
/// Without the jitter, runs that failed together would be retried together.
pub(super) fn wait(spec: &Spec, run: RunId, retry_after: Option<Duration>) -> Duration {
    let ceiling = ceiling(spec.retries);
    let doublings = run.attempt.saturating_sub(1).min(31);
    let doubled = spec.retry_backoff.saturating_mul(1 << doublings).min(ceiling);
    let backoff = with_jitter(doubled, run).min(ceiling);

    let least = retry_after.unwrap_or_default().min(LONG_WAIT_MAX);
    let jitter = least.min(LONG_WAIT_MAX - least) * (hash_of(run) % 1_001) as u32 / 1_000;
    backoff.max(least + jitter)
}

/// How long the next try waits after `run`, which has sent nothing: as long as the `tries` have
/// taken, so that the wait doubles.
pub(super) fn wait_for_connection(spec: &Spec, run: RunId, tries: Tries, now: Wall) -> Duration {
    let shortest = if spec.retries > 0 { spec.retry_backoff } else { Duration::from_secs(1) };
    let wait = time_until(now, tries.first).max(shortest).min(RETRY_WAIT_MAX);
    with_jitter(wait, run).min(time_until(tries.last, now))
}

/// `wait`, give or take a tenth.
fn with_jitter(wait: Duration, run: RunId) -> Duration {
    wait * (900 + (hash_of(run) % 201) as u32) / 1_000
}

pub(super) fn time_until(at: Wall, now: Wall) -> Duration {
    Duration::from_millis(u64::try_from(at.ms_since(now)).unwrap_or(0))
}

fn hash_of(run: RunId) -> u64 {
    let mut key = [0; 16];
    key[..8].copy_from_slice(&run.group.0.to_le_bytes());
    key[8..12].copy_from_slice(&run.node.get().to_le_bytes());
    key[12..].copy_from_slice(&run.attempt.to_le_bytes());
    stable_hash(&key)
}

#[cfg(test)]
mod tests {
    use bellwether_base::ident::{Index, NodeId};

    use super::*;

    #[test]
    fn the_waits_of_runs_that_failed_together_fill_their_range() {
        for (retries, first_ms, attempt, retry_after, least_ms, most_ms) in [
            (10, 1_000, 1, None, 900, 1_100),
            (10, 1_000, 2, None, 1_800, 2_200),
            (10, 1_000, 9, None, 230_400, 281_600),
            (10, 1_000, 10, None, 270_000, 300_000),
            (10, 1_000, u32::MAX, None, 270_000, 300_000),
            (10, 100, 4, None, 720, 880),
            (10, 300_000, 1, None, 270_000, 300_000),
            (11, 1_000, 10, None, 460_800, 563_200),
            (100, 1_000, 100, None, 3_240_000, 3_600_000),
            (10, 1_000, 1, Some(30), 30_000, 60_000),
            (10, 1_000, 1, Some(0), 900, 1_100),
            (10, 1_000, 9, Some(30), 230_400, 281_600),
            (10, 1_000, 1, Some(200), 200_000, 400_000),
            (3, 1_000, 1, Some(900), 900_000, 1_800_000),
            (35, 1_000, 1, Some(3_000), 3_000_000, 3_600_000),
            (35, 1_000, 1, Some(u64::MAX), 3_600_000, 3_600_000),
        ] {
            let retry_backoff = Duration::from_millis(first_ms);
            let spec = Spec { retries, retry_backoff, ..Spec::default() };
            let mut waits = Vec::new();
            for group in 0..2_000 {
                let run = RunId { group: Index(group), node: NodeId::MIN, attempt };
                waits.push(wait(&spec, run, retry_after.map(Duration::from_secs)).as_millis());
            }
            let least = waits.iter().min().unwrap();
            let most = waits.iter().max().unwrap();
            let row = format!("{retries} {attempt} {retry_after:?}: {least} to {most}");
            assert!((least_ms..=least_ms * 101 / 100).contains(least), "{row}");
            assert!((most_ms * 99 / 100..=most_ms).contains(most), "{row}");
        }
    }
}
