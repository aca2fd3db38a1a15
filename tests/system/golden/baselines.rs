//! The released versions, and how each of them differs from this one.

use super::first_release;
use std::path::{Path, PathBuf};

/// A released version.
pub(crate) struct Baseline {
    /// The commit, which also names the directory with the recorded data.
    pub(crate) commit: &'static str,
    /// Its newest record schema.
    pub(crate) schema: u16,
    /// Rewrites the body of a response of this version to what the released one gave.
    pub(crate) rewrite_body: fn(String) -> String,
    /// The same for the reason of a run.
    pub(crate) rewrite_reason: fn(&str) -> &str,
    /// Strings in the responses about restored Dkron jobs, and what it gave instead.
    pub(crate) rewrite_dkron: &'static [(&'static str, &'static str)],
    /// The data directories of stopped servers that were the only one of their cluster.
    pub(crate) stopped: &'static [&'static str],
    /// Further flags of the agent on the directory of the single node.
    pub(crate) flags: &'static [&'static str],
    /// Further paths that are requested from the single node.
    pub(crate) paths: &'static [&'static str],
}

/// Launcher protocol 1.
pub(crate) const FIRST: Baseline = Baseline {
    commit: "8a78954",
    schema: 1,
    rewrite_body: first_release::rewrite_body,
    rewrite_reason: first_release::rewrite_reason,
    rewrite_dkron: &first_release::AS_SENT,
    stopped: &["single"],
    flags: &[],
    paths: &[],
};

/// Launcher protocol 3.
pub(crate) const SECOND: Baseline = Baseline {
    commit: "035225a",
    schema: 5,
    // The reason of a failed HTTP request began with the exit code of curl.
    rewrite_body: |body| {
        // `why` advised to enable a job that was enabled again.
        let end = " It was enabled again at 2026-01-03 18:37:13.";
        let advice = r#""advice":"Enable the job.""#;
        let body = if body.contains(end) {
            body.replace(end, "").replace(r#""advice":"""#, advice)
        } else {
            body
        };
        let before = r#""reason":"it exited with status 22; the response"#;
        body.replace(r#""reason":"the response"#, before)
    },
    rewrite_reason: |reason| reason,
    rewrite_dkron: &[],
    stopped: &["single", "outages"],
    flags: &[],
    paths: &[
        "/v1/audit",
        "/v1/executions",
        "/v1/jobs/deleted/why?at=2026-01-04T00:00:00Z",
        "/v1/jobs/revised/why?at=2026-01-03T18:37:13Z",
    ],
};

/// Version 0.2.0: launcher protocol 5, and the audit log.
pub(crate) const THIRD: Baseline = Baseline {
    commit: "24e6d28",
    schema: 8,
    // The job `rerun` has failed twice. The rerun of the older due time made it a success.
    rewrite_body: |body| {
        let Some(at) = body.find(r#""id":"rerun""#) else { return body };
        let (before, job) = body.split_at(at);
        let corrected = r#""recent":"sf","failures_in_a_row":1"#;
        let released = r#""recent":"ffs","failures_in_a_row":0"#;
        let is_released = std::env::var_os("GOLDEN_PROGRAM").is_some();
        assert!(is_released || !job.contains(released), "{job}");
        // A backup has the corrected status too. A restored job has the one that was recorded.
        let line = job.lines().next().unwrap_or_default();
        let is_in_backup = line.contains("decided_until") && line.contains(r#""status":"failed""#);
        if !job.contains(corrected) && !is_in_backup {
            return body;
        }
        let job = job.replacen(r#""status":"failed""#, r#""status":"success""#, 1);
        before.to_owned() + &job.replacen(corrected, released, 1)
    },
    rewrite_reason: |reason| reason,
    rewrite_dkron: &[],
    stopped: &["single", "suspended"],
    // The recorded entries must not expire.
    flags: &["--audit-age", "36500d"],
    paths: &[
        "/v1/audit",
        "/v1/audit/changes",
        "/v1/audit/refusals",
        "/v1/audit/runs",
        "/v1/executions",
        "/v1/jobs/deleted/versions",
        "/v1/jobs/forgets/versions",
        "/v1/jobs/rerun/rerun?since=2026-01-01T00:00:00Z&until=2026-02-01T00:00:00Z",
        "/v1/jobs/revised/versions",
        "/v1/locks",
        "/v1/metadata",
        "/v1/suspensions",
    ],
};

/// Version 0.3.0: launcher protocol 6.
pub(crate) const FOURTH: Baseline = Baseline {
    commit: "343e8b73",
    schema: 9,
    rewrite_body: |body| body,
    rewrite_reason: |reason| reason,
    rewrite_dkron: &[],
    stopped: &["single"],
    flags: THIRD.flags,
    paths: &[
        "/v1/audit",
        "/v1/audit/changes",
        "/v1/audit/runs",
        "/v1/deleted-jobs",
        "/v1/jobs/dump.golden/versions",
        "/v1/jobs/off.golden/versions",
        "/v1/jobs/recreated/versions",
        "/v1/suspensions",
    ],
};

/// Version 0.4.0: launcher protocol 7.
pub(crate) const FIFTH: Baseline = Baseline {
    commit: "f2510e77",
    schema: 10,
    rewrite_body: |body| body,
    rewrite_reason: |reason| reason,
    rewrite_dkron: &[],
    stopped: &["single", "problems"],
    flags: THIRD.flags,
    paths: &[
        "/v1/audit",
        "/v1/audit/changes",
        "/v1/audit/runs",
        "/v1/deleted-jobs",
        "/v1/jobs/dump.golden/versions",
        "/v1/jobs/off.golden/versions",
        "/v1/summary",
        "/v1/suspensions",
    ],
};

/// Version 0.5.0: launcher protocol 7.
pub(crate) const SIXTH: Baseline = Baseline {
    commit: "4e9bcdd8",
    schema: 11,
    rewrite_body: |body| body,
    rewrite_reason: |reason| reason,
    rewrite_dkron: &[],
    stopped: &["single", "alerts"],
    flags: THIRD.flags,
    paths: &[
        "/v1/audit",
        "/v1/audit/changes",
        "/v1/audit/runs",
        "/v1/deleted-jobs",
        "/v1/jobs/once-early/versions",
        "/v1/suspensions",
    ],
};

/// Version 0.6.0: launcher protocol 8.
///
/// Its callbacks are signed with a key that was not recorded, so no test sends one.
pub(crate) const SEVENTH: Baseline = Baseline {
    commit: "b76bd521",
    schema: 12,
    rewrite_body: |mut body| {
        // A delivered callback was said to be deleted "by node".
        if body.contains(COMPLETED) {
            body = body
                .replace(COMPLETED, "The job was deleted")
                .replace(". It ran", " by node. It ran");
        }
        // The failure before a retry that did not start was named by the exit code of curl.
        body.replace(UNEXPECTED_RESPONSE, EXIT_CODE_OF_CURL)
    },
    rewrite_reason: |reason| {
        let released =
            "it exited with status 22; its retry did not start: the start deadline passed";
        if reason.replace(UNEXPECTED_RESPONSE, EXIT_CODE_OF_CURL) == released {
            released
        } else {
            reason
        }
    },
    rewrite_dkron: &[],
    stopped: &["single", "waiting"],
    flags: THIRD.flags,
    paths: &[
        "/v1/audit",
        "/v1/audit/changes",
        "/v1/audit/runs",
        "/v1/deleted-jobs",
        "/v1/jobs/shop-cancelled-early/why",
        "/v1/jobs/shop-cancelled-late/why",
        "/v1/jobs/shop-delivered-early/why",
        "/v1/jobs/shop-delivered-late/why",
        "/v1/jobs/shop-moved-early/versions",
        "/v1/jobs/shop-moved-late/versions",
        "/v1/suspensions",
    ],
};

/// Version 0.7.0: launcher protocol 8.
pub(crate) const EIGHTH: Baseline = Baseline {
    commit: "841a7079",
    schema: 13,
    rewrite_body: |body| body,
    rewrite_reason: |reason| reason,
    rewrite_dkron: &[],
    stopped: &["single", "waiting"],
    flags: THIRD.flags,
    paths: &[
        "/v1/audit",
        "/v1/audit/changes",
        "/v1/audit/runs",
        "/v1/deleted-jobs",
        "/v1/jobs?kind=callback&http-status=410&fields=name",
        "/v1/jobs/shop-cancelled-early/why",
        "/v1/jobs/shop-cancelled-late/why",
        "/v1/jobs/shop-delivered-early/why",
        "/v1/jobs/shop-delivered-late/why",
        "/v1/jobs/shop-replaced-early/why",
        "/v1/jobs/shop-replaced-late/why",
        "/v1/suspensions",
    ],
};

/// Version 0.8.0: launcher protocol 9, and logs with padding.
pub(crate) const NINTH: Baseline = Baseline {
    commit: "8f731b79",
    schema: 14,
    rewrite_body: |body| body,
    rewrite_reason: |reason| reason,
    rewrite_dkron: &[],
    stopped: &["single", "waiting", "open/n1", "paused/n1"],
    flags: THIRD.flags,
    paths: &[
        "/v1/audit",
        "/v1/audit/changes",
        "/v1/audit/runs",
        "/v1/deleted-jobs",
        "/v1/jobs/applied-early/versions",
        "/v1/jobs/applied-late/versions",
        "/v1/suspensions",
    ],
};

/// The baseline that `GOLDEN_BASELINE` names, or all of them.
pub(crate) fn selected() -> Vec<&'static Baseline> {
    let named = std::env::var("GOLDEN_BASELINE").ok();
    let mut all = vec![&FIRST, &SECOND, &THIRD, &FOURTH, &FIFTH, &SIXTH, &SEVENTH, &EIGHTH, &NINTH];
    all.retain(|baseline| named.as_ref().is_none_or(|commit| commit == baseline.commit));
    assert!(!all.is_empty(), "{named:?} is not a baseline");
    all
}

impl Baseline {
    /// Whether the outcomes of its due times are recorded, with their explanations.
    pub(crate) fn has_outcomes(&self) -> bool {
        self.schema >= 9
    }

    pub(crate) fn has_incidents(&self) -> bool {
        self.schema >= 11
    }

    /// The recorded file or directory of that name.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        let all = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/testdata/golden");
        all.join(self.commit).join(name)
    }
}

const COMPLETED: &str = "The job is ephemeral, so it was deleted";
const UNEXPECTED_RESPONSE: &str = "the response was not as expected; its retry did not start";
const EXIT_CODE_OF_CURL: &str = "it exited with status 22; its retry did not start";
