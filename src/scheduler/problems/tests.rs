//! What the facts of a host mean for a job. The simulations of the node test the tracker.

use bellwether_base::exec::policy::{PolicyStatus, UnitGrants, UserState};
use bellwether_base::ident::ClusterId;
use bellwether_job::fields::value::Word;
use bellwether_job::format::file::parse_one;
use bellwether_job::testing::context;
use bellwether_job::{Draft, Mode, Spec};

use super::*;
use crate::problems::host::essence;
use crate::store::{Finding, ProblemCause, ProblemSubject};

fn spec(lines: &str) -> Spec {
    let text = format!("[a]\nschedule = 0 3 * * *\n{}\n", lines.replace("; ", "\n"));
    let keys = parse_one(&text).expect(lines).keys;
    Draft::of(keys).finish(None, Mode::Replace, None, &context()).expect(lines).spec().clone()
}

fn host() -> HostFacts {
    let users = [("a", UserState::Found), ("b", UserState::Unknown), ("c", UserState::Pending)];
    let policy = PolicyStatus {
        path: Some("/p".into()),
        errors: Vec::new(),
        default_user: Some("a".into()),
        users: users.map(|(name, state)| (name.to_owned(), state)).into(),
        secrets: Some(vec![("key".into(), vec!["a".into()])]),
        units: UnitGrants {
            patterns: vec!["s*".into()],
            timers: vec![("s2.service".into(), "t.timer".into())],
        },
        ..PolicyStatus::default()
    };
    HostFacts {
        cron_lines: vec![(
            cron_line("a", "0 3 */1 * *", "dump", [("PATH", "/bin")].into_iter()),
            "/etc/cron.d/x:2".into(),
        )],
        units: Some(UnitFiles {
            names: ["s1.service", "s2.service", "s@.service", "s@off.service"]
                .map(String::from)
                .into(),
            masked: ["s@off.service".to_owned()].into(),
        }),
        policy: Some(policy),
    }
}

#[test]
fn a_job_has_a_problem_only_if_that_is_certain() {
    let known = host();
    let unknown = HostFacts::default();
    let no_units = HostFacts { units: None, ..host() };
    let no_file = HostFacts { policy: Some(PolicyStatus::default()), ..host() };
    let mut broken = host();
    broken.policy.as_mut().unwrap().errors.push("/p:1:1: wrong".into());
    for (facts, lines, wanted, message) in [
        (&known, "command = x", "", ""),
        (&known, "command = x; run_as_user = a", "", ""),
        (&known, "command = x; run_as_user = b", "user_refused", "there is no user \"b\""),
        (&known, "command = x; run_as_user = c", "", ""),
        (&known, "command = x; run_as_user = d", "user_refused", "add it to users in /p"),
        (&broken, "command = x; run_as_user = a", "", ""),
        (&broken, "command = x; run_as_user = d", "user_refused", "/p:1:1: wrong"),
        (&no_file, "command = x", "", ""),
        (&no_file, "command = x; run_as_user = d", "user_refused", "has no policy file"),
        (&unknown, "command = dump; run_as_user = d; secrets.other = file", "", ""),
        (&known, "command = x; secrets.key = file", "", ""),
        (&known, "command = x; secrets.other = file", "secret_refused", "other FILE a"),
        (&known, "command = x; secrets.key = file; run_as_user = c", "secret_refused", "FILE c"),
        (&known, "unit = s1.service", "", ""),
        (&known, "unit = s@one.service", "", ""),
        (&known, "unit = s@off.service", "unit_missing", "systemctl unmask s@off.service"),
        (&known, "unit = s2.service", "timer_active", "t.timer is active"),
        (&known, "unit = s3.service", "unit_missing", "no s3.service"),
        (&no_units, "unit = s3.service", "", ""),
        (&known, "unit = other.service", "unit_refused", "add it to units in /p"),
        (&known, "command = dump; run_as_user = a", "cron_duplicate", "/etc/cron.d/x:2"),
        (&known, "command = dump || true; shell = true; run_as_user = a", "cron_duplicate", ""),
        (&known, "command = dump; run_as_user = a; env.DB = other", "", ""),
        (&known, "command = dump all; run_as_user = a", "", ""),
        (&known, "command = dump; run_as_user = c", "", ""),
    ] {
        let findings = facts.check_job(&spec(lines));
        let causes: Vec<&str> = findings.iter().map(|it| it.cause.as_str()).collect();
        assert_eq!(causes.join(" "), wanted, "{lines}");
        assert!(findings.iter().all(|it| it.message.contains(message)), "{lines}: {findings:?}");
    }
}

#[test]
fn the_default_user_has_a_problem_if_it_does_not_exist() {
    let mut facts = host();
    assert_eq!(facts.check_default_user(), None);
    facts.policy.as_mut().unwrap().default_user = Some("b".into());
    assert_eq!(facts.check_default_user().map(|it| it.cause), Some(ProblemCause::UserRefused));
}

#[test]
fn a_problem_of_a_file_stays_the_same_when_its_line_moves() {
    let id = |path: &str, message: &str| {
        Finding::new(ProblemCause::FileInvalid, ProblemSubject::file(path), message).id()
    };
    assert_eq!(id("/a", "/a:1 has an error"), id("/a", "/a:2 has an error"));
    assert_ne!(id("/a", "an error"), id("/b", "an error"));
}

#[test]
fn a_report_is_cut_to_what_the_leader_accepts() {
    let finding = |number: usize| {
        let message = format!("{number}\x1b{}", "é".repeat(900));
        Finding::new(
            ProblemCause::FileInvalid,
            ProblemSubject::file(&format!("{number}{}", "/\n".repeat(900))),
            &message,
        )
    };
    let report = |findings, facts| HostReport { findings, facts, ..HostReport::default() };
    for (count, last) in [(0, ProblemCause::FileInvalid), (1, ProblemCause::TooMany)] {
        let findings = (0..NODE_FINDINGS_MAX + count).map(finding);
        let whole = report(findings.clone().chain(findings).collect(), host());
        assert!(!whole.is_valid());
        let limited = whole.limited();
        assert!(limited.is_valid());
        assert_eq!(limited.findings.len(), NODE_FINDINGS_MAX);
        assert_eq!(limited.findings.last().map(|it| it.cause), Some(last));
    }
    let units =
        Some(UnitFiles { names: ["x".repeat(REPORT_MAX_BYTES)].into(), ..UnitFiles::default() });
    let limited = report(Vec::new(), HostFacts { units, ..host() }).limited();
    assert_eq!(limited.facts, HostFacts { units: None, ..host() });
    let cron_lines = vec![(1, String::new()); CRON_LINES_MAX + 1];
    assert!(!report(Vec::new(), HostFacts { cron_lines, ..host() }).is_valid());
    let raw = Finding { job: "a\nb".into(), ..finding(0) };
    assert!(!report(vec![raw], host()).is_valid());
}

#[test]
fn a_line_and_its_job_have_the_same_hash() {
    let hash = |command, env: &[_]| cron_line("a", "@daily", command, env.iter().copied());
    let job = "umask 002; if [ -x a ]; then a; else [ $? = 1 ]; fi";
    assert_eq!(hash("[ -x a ]  && a", &[]), hash(job, &[("BELLWETHER_CATCHUP", "all")]));
    assert_ne!(hash("[ -x b ] && a", &[]), hash(job, &[]));
    for line in ["[ -x a ]  && a", "[ a ]  && [ b ] &&  c # d", "expr 1 && a"] {
        let job = format!("umask 002; {}", bellwether_job::guard::with_skip(line).unwrap());
        assert_eq!(cron_line("a", "@daily", &job, [].into_iter()), hash(line, &[]), "{line}");
    }
}

#[test]
fn only_a_mask_is_taken_for_the_umask_of_cron() {
    for (command, wanted) in [
        ("umask 002; dump || true", "dump"),
        ("umask 002; umask 077; dump", "dump"),
        ("umask 077 && a; b", "umask 077 && a; b"),
        ("umask 099; b", "umask 099; b"),
    ] {
        assert_eq!(essence(command), wanted);
    }
}

#[test]
fn the_newest_backup_of_each_other_cluster_with_jobs_is_a_problem() {
    const OWN: &str = "aaaaaaaa01000001";
    let backup = |day: u32, cluster: &str, jobs: u32| {
        format!("2027-01-{day:02}T041000Z-{cluster}-{jobs}-jobs.backup")
    };
    let old = |day, jobs| backup(day, "bbbbbbbb00000002", jobs);
    let older = |day, jobs| backup(day, "cccccccc00000003", jobs);
    let retired = |day: u32| format!("2027-01-{day:02}T041000Z.retired");
    let many = Vec::from_iter((1..10).map(|day| backup(day, &day.to_string().repeat(16), 1)));
    for (names, wanted) in [
        (vec![], vec![]),
        (vec![backup(1, OWN, 5)], vec![]),
        (vec![backup(1, "aaaaaaaa00000009", 5)], vec![]),
        (vec![old(2, 5), old(1, 6), backup(3, OWN, 0)], vec![old(2, 5)]),
        (vec![older(1, 9), old(2, 5)], vec![old(2, 5), older(1, 9)]),
        (vec![older(1, 9), old(2, 0)], vec![older(1, 9)]),
        (vec![old(1, 5), old(2, 0)], vec![]),
        (vec![old(2, 5), retired(2)], vec![]),
        (vec![older(1, 9), retired(2), old(3, 5)], vec![old(3, 5)]),
        (vec![old(2, 5) + ".gz", old(2, 5).replace("-5-", "-05-"), "é".repeat(9)], vec![]),
        (vec!["cron.d.shop.2027-01-02T04:10:00Z".to_owned()], vec![]),
        (many.clone(), many.into_iter().rev().take(4).collect()),
    ] {
        let cluster = ClusterId(u64::from_str_radix(OWN, 16).unwrap());
        let host = BackupHost { node: "n".into(), cluster, dir: "/b".into() };
        let found = host.unrestored(&names).into_iter().map(|it| it.backup().unwrap().to_string());
        assert_eq!(Vec::from_iter(found), wanted, "{names:?}");
    }
}
