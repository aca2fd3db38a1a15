//! How `make test` and `.ci/run` count a test that lacks what it needs.

use std::fs;

use crate::common::isolated;
use bellwether_needs::{Need, has, is_root};

const PASSED: &str = "test a ... ok\ntest b ... ok\n\
                      test result: ok. 2 passed; 0 failed; 0 ignored\n";
const FAILED: &str = "test a ... FAILED\ntest b ... ok\nfailures:\n    a\n\
                      test result: FAILED. 1 passed; 1 failed; 0 ignored\n";

/// Whether the results in `output` are accepted, and their summary.
fn count(skips: &str, output: &str, skips_fail: bool) -> (bool, String) {
    count_lacking("", skips, output, skips_fail)
}

/// Like [`count`], for a run that lacks something on purpose.
fn count_lacking(lacking: &str, skips: &str, output: &str, skips_fail: bool) -> (bool, String) {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join("skips"), skips).expect("room");
    fs::write(dir.path().join("output"), output).expect("room");
    let script = r#"awk -v lacking="$2" -f "$0/mark-skips.awk" skips output |
                    awk -v skips_fail=$1 -f "$0/count.awk""#;
    let mut shell = isolated("sh");
    shell.args(["-c", script, concat!(env!("CARGO_MANIFEST_DIR"), "/tests/results")]);
    shell.arg(u8::from(skips_fail).to_string()).arg(lacking).current_dir(dir.path());
    let counted = shell.output().expect("a shell");
    (counted.status.success(), String::from_utf8(counted.stdout).expect("UTF-8"))
}

#[test]
fn a_skipped_test_does_not_count_as_passed() {
    let skips = "SKIPPED a needs curl\nSKIPPED a needs root\nSKIPPED a needs curl\n";
    for (skips, output, skips_fail, is_accepted, wanted) in [
        ("", PASSED, true, true, "2 passed, 0 failed, 0 skipped\n"),
        (skips, PASSED, false, true, "1 passed, 0 failed, 1 skipped\n"),
        (skips, PASSED, false, true, "    1  curl\n    1  root\n`make setup`"),
        (skips, PASSED, true, false, "1 passed, 0 failed, 1 skipped\n"),
        (skips, FAILED, false, false, "1 passed, 1 failed, 0 skipped\n"),
        ("", "", false, false, "0 passed, 0 failed, 0 skipped\n"),
    ] {
        let (was_accepted, summary) = count(skips, output, skips_fail);
        assert!(summary.contains(wanted), "{wanted}: {summary}");
        assert_eq!(was_accepted, is_accepted, "{summary}");
    }
}

#[test]
fn a_test_that_needs_only_what_a_run_lacks_on_purpose_counts_as_nothing() {
    let root = "SKIPPED a needs root\n";
    let other = "SKIPPED a needs root with more\n";
    for (skips, output, is_accepted, wanted) in [
        (root, PASSED, true, "1 passed, 0 failed, 0 skipped\n"),
        (root, FAILED, false, "1 passed, 1 failed, 0 skipped\n"),
        (&format!("{root}{other}"), PASSED, false, "1 passed, 0 failed, 1 skipped\n"),
        (&format!("{other}{root}"), PASSED, false, "1 passed, 0 failed, 1 skipped\n"),
    ] {
        let (was_accepted, summary) = count_lacking("curl|root", skips, output, true);
        assert!(summary.ends_with(wanted), "{wanted}: {summary}");
        assert_eq!(was_accepted, is_accepted, "{summary}");
    }
}

/// Runs itself in other processes, which ask one question each.
#[test]
fn a_test_that_depends_on_the_user_is_noted_for_the_second_run() {
    if let Ok(question) = std::env::var("TEST_QUESTION") {
        let _ = match &*question {
            "user" => is_root(),
            "root" => has(&[Need::Root]),
            "namespaces" => has(&[Need::UserNamespaces]),
            _ => has(&[Need::Program("sh")]),
        };
        return;
    }
    let name = "skips::a_test_that_depends_on_the_user_is_noted_for_the_second_run";
    for question in ["user", "root", "namespaces", "program"] {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let mut child = isolated(std::env::current_exe().expect("this program"));
        child.args(["--exact", name]).env("TEST_QUESTION", question);
        let output = child.env("TEST_DEPENDENT", file.path()).output().expect("it starts");
        assert!(output.status.success(), "{output:?}");
        let noted = fs::read_to_string(file.path()).expect("it is there");
        assert_eq!(noted.lines().any(|line| line == name), question != "program", "{question}");
    }
}

/// Runs itself in another process, whose skips go to another file.
#[test]
fn a_missing_program_is_recorded_with_the_name_of_its_test() {
    if std::env::var_os("TEST_IS_CHILD").is_some() {
        assert!(!has(&[Need::Program("sh"), Need::Program("no-such-program")]));
        return;
    }
    let name = "skips::a_missing_program_is_recorded_with_the_name_of_its_test";
    let file = tempfile::NamedTempFile::new().expect("a file");
    let mut child = isolated(std::env::current_exe().expect("this program"));
    child.args(["--exact", name]).env("TEST_IS_CHILD", "1").env("TEST_SKIPS", file.path());
    let output = child.output().expect("it starts");
    let skips = fs::read_to_string(file.path()).expect("it is there");
    assert_eq!(skips, format!("SKIPPED {name} needs no-such-program\n"));
    let (_, summary) = count(&skips, &String::from_utf8_lossy(&output.stdout), false);
    assert!(summary.ends_with("\n0 passed, 0 failed, 1 skipped\n"), "{summary}");
}
