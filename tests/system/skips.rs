//! How `make test` and `.ci/run` count a test that lacks what it needs.

use std::fs;
use std::process::Command;

use bellwether_needs::{Need, has};

const PASSED: &str = "test a ... ok\ntest b ... ok\n\
                      test result: ok. 2 passed; 0 failed; 0 ignored\n";
const FAILED: &str = "test a ... FAILED\ntest b ... ok\nfailures:\n    a\n\
                      test result: FAILED. 1 passed; 1 failed; 0 ignored\n";

/// Whether the results in `output` are accepted, and their summary.
fn count(skips: &str, output: &str, skips_fail: bool) -> (bool, String) {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join("skips"), skips).expect("room");
    fs::write(dir.path().join("output"), output).expect("room");
    let script =
        r#"awk -f "$0/mark-skips.awk" skips output | awk -v skips_fail=$1 -f "$0/count.awk""#;
    let mut shell = Command::new("sh");
    shell.args(["-c", script, concat!(env!("CARGO_MANIFEST_DIR"), "/tests/results")]);
    shell.arg(u8::from(skips_fail).to_string()).current_dir(dir.path());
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

/// Runs itself in another process, whose skips go to another file.
#[test]
fn a_missing_program_is_recorded_with_the_name_of_its_test() {
    if std::env::var_os("TEST_IS_CHILD").is_some() {
        assert!(!has(&[Need::Program("sh"), Need::Program("no-such-program")]));
        return;
    }
    let name = "skips::a_missing_program_is_recorded_with_the_name_of_its_test";
    let file = tempfile::NamedTempFile::new().expect("a file");
    let mut child = Command::new(std::env::current_exe().expect("this program"));
    child.args(["--exact", name]).env("TEST_IS_CHILD", "1").env("TEST_SKIPS", file.path());
    let output = child.output().expect("it starts");
    let skips = fs::read_to_string(file.path()).expect("it is there");
    assert_eq!(skips, format!("SKIPPED {name} needs no-such-program\n"));
    let (_, summary) = count(&skips, &String::from_utf8_lossy(&output.stdout), false);
    assert!(summary.ends_with("\n0 passed, 0 failed, 1 skipped\n"), "{summary}");
}
