//! A host of its own for the examples of a page, with the paths, names and ports of the manual.

use crate::common::{at_terminal, isolated, program};
use regex_lite::Regex;
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;

const HOST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/system/manual/host.sh");
const COLUMNS: u16 = 80;

/// Each command has a new shell, which takes over the variables of the one before.
const RESTORE: &str = "cd; set -a; test ! -e /stage/variables || . /stage/variables; \
    trap 'export -p | grep -v SHLVL >/stage/variables' EXIT";

/// When this is dropped, all its processes end.
pub(super) struct Stage {
    host: Child,
    setup: String,
    dir: TempDir,
}

impl Stage {
    /// A container that hides parts of `/proc` forbids a new one.
    pub(super) fn is_possible() -> bool {
        let mut unshare = isolated("unshare");
        unshare.args(["--map-root-user", "--pid", "--fork", "--mount-proc", "true"]);
        unshare.output().is_ok_and(|output| output.status.success())
    }

    /// Boots a host, and calls the function `start` of `setup`.
    pub(super) fn start(setup: &str) -> Result<Self, String> {
        let dir = tempfile::Builder::new().prefix("bellwether-test-").tempdir().expect("room");
        let mut unshare = isolated("unshare");
        unshare.args(["--map-root-user", "--mount", "--net", "--uts", "--pid", "--kill-child"]);
        unshare.args(["sh", HOST]).arg(dir.path()).arg(program()).env_remove("LD_PRELOAD");
        let mut host =
            unshare.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
        let mut line = String::new();
        BufReader::new(host.stdout.take().expect("a pipe")).read_line(&mut line).expect("a line");
        let stage = Self { host, setup: setup.to_owned(), dir };
        assert_eq!(line, "ready\n", "host.sh has failed");
        stage.step("set_clock 2030-01-08T09:00; start")?;
        Ok(stage)
    }

    /// Calls a function of the setup, which must succeed.
    pub(super) fn step(&self, step: &str) -> Result<(), String> {
        // Not a pipe, which the processes that a step leaves behind would keep open.
        let script = format!("exec >/stage/step 2>&1; set -e; {}", self.with_setup(step));
        if self.shell(&script).status().expect("nsenter runs").success() {
            return Ok(());
        }
        Err(format!("the step `{step}` has failed:\n{}", self.read("step")))
    }

    /// What a function of the setup prints at a terminal.
    pub(super) fn output_of_step(&self, step: &str) -> String {
        self.output_of(&self.with_setup(step))
    }

    /// What a command prints at a terminal, without colours.
    pub(super) fn output_of(&self, command: &str) -> String {
        let (_, text) = at_terminal(&mut self.shell(command), COLUMNS);
        Regex::new(r"\x1b\[[\d;]*m").expect("a pattern").replace_all(&text, "").into_owned()
    }

    /// The warnings and errors of all agents.
    pub(super) fn warnings(&self) -> String {
        self.output_of("grep -v level=info /stage/nodes/*/log | tail -n 20")
    }

    fn with_setup(&self, step: &str) -> String {
        format!("set +a; . /stage/steps.sh; . /stage/setups/{}.sh; {step}", self.setup)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.dir.path().join("root/stage").join(name)).unwrap_or_default()
    }

    fn shell(&self, script: &str) -> Command {
        let pid = self.host.id().to_string();
        let mut shell = isolated("nsenter");
        shell.args(["--target", &pid, "--preserve-credentials", "--user", "--mount", "--net"]);
        shell.args(["--uts", &format!("--pid=/proc/{pid}/ns/pid_for_children")]);
        shell.args([
            "timeout",
            "--foreground",
            "120",
            "bash",
            "-c",
            &format!("{RESTORE}; {script}"),
        ]);
        shell.env("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin");
        shell.envs([("HOME", "/root"), ("LANG", "C.UTF-8"), ("TERM", "xterm"), ("NO_COLOR", "1")]);
        shell.env_remove("LD_PRELOAD").stdin(Stdio::null());
        shell
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        // This closes its standard input first.
        let _ = self.host.wait();
    }
}
