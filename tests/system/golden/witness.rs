//! Judges chains and rolls by what their processes have done.
//!
//! A *step* is a job on a host, such as `upload n2`. If the job's parent has not succeeded, that
//! result follows, as in `unmount n3 failed`.

use crate::common::{DEADLINE, wait_until, write_program};
use std::fs;
use std::path::PathBuf;
use tempfile::TempDir;

/// The recorded jobs ran this script too.
const SCRIPT: &str = r#"#!/bin/sh
cd "${0%/*}" || exit
step="$BELLWETHER_JOB_NAME $BELLWETHER_NODE_NAME"
[ "${BELLWETHER_PARENT_RESULT:-succeeded}" = succeeded ] || step="$step $BELLWETHER_PARENT_RESULT"
echo "begin $step" >>witness
while [ -e "hold $step" ]; do sleep 0.2; done
echo "end $step" >>witness
[ ! -e "fail $step" ]
"#;

/// A step, and those that must have ended before it begins.
pub(super) type Step<'a> = (&'a str, &'a [&'a str]);

/// The program of all steps, and the file in which they note their begin and their end.
pub(super) struct Witness {
    home: TempDir,
    /// The number of lines that were recorded or have been checked.
    known: usize,
}

impl Witness {
    /// `recorded` has the lines of the steps that have run already.
    pub(super) fn new(recorded: &str) -> Self {
        let home = tempfile::tempdir().expect("a directory");
        write_program(&home.path().join("step"), SCRIPT);
        fs::write(home.path().join("witness"), recorded).expect("room");
        Self { home, known: recorded.lines().count() }
    }

    pub(super) fn program(&self) -> String {
        self.path("step").display().to_string()
    }

    /// Keeps the step running, once it has begun, until [`Witness::release`].
    pub(super) fn hold(&self, step: &str) {
        fs::write(self.path(&format!("hold {step}")), "").expect("room");
    }

    pub(super) fn release(&self, step: &str) {
        fs::remove_file(self.path(&format!("hold {step}"))).expect("it was held");
    }

    /// Waits for a line such as `end upload n2` after the last check.
    #[track_caller]
    pub(super) fn wait_for(&self, line: &str) {
        wait_until(DEADLINE, &format!("the witness says {line}"), || {
            self.lines()[self.known..].iter().any(|it| it == line).then_some(())
        });
    }

    /// Checks that just the `steps` have run since the last check, each once and in its turn. The
    /// names of their jobs begin with each of the `prefixes`. When all have ended, `settle` waits
    /// for what else may start.
    #[track_caller]
    pub(super) fn check(&mut self, prefixes: &[&str], steps: &[Step<'_>], settle: impl Fn()) {
        let mut wanted = Vec::new();
        for prefix in prefixes {
            for (step, _) in steps {
                self.wait_for(&format!("end {prefix}{step}"));
                wanted.extend([format!("begin {prefix}{step}"), format!("end {prefix}{step}")]);
            }
        }
        settle();
        let lines = self.lines();
        let mut got = lines[self.known..].to_vec();
        got.sort();
        wanted.sort();
        assert_eq!(got, wanted);
        let place = |line: String| {
            let found = lines.iter().rposition(|it| *it == line);
            found.unwrap_or_else(|| panic!("{line} is not in {lines:#?}"))
        };
        for prefix in prefixes {
            for (step, earlier) in steps {
                let begin = place(format!("begin {prefix}{step}"));
                for other in *earlier {
                    let end = place(format!("end {prefix}{other}"));
                    assert!(end < begin, "{prefix}{step} has not waited for {other}: {lines:#?}");
                }
            }
        }
        self.known = lines.len();
    }

    fn lines(&self) -> Vec<String> {
        let text = fs::read_to_string(self.path("witness")).expect("it is there");
        text.lines().map(str::to_owned).collect()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }
}
