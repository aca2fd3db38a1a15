//! Errors on the command line of the real program: exit codes, exact messages, and closed outputs.

use crate::common::{Agent, DEADLINE, isolated, wait_until};
use bellwether_needs::{Need, has};
use std::fs;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Output, Stdio};

/// The program with nothing in its environment.
fn program(line: &[&str]) -> Command {
    let mut command = isolated(env!("CARGO_BIN_EXE_bellwether"));
    command.args(line).stdin(Stdio::null());
    command
}

fn output(command: &mut Command) -> Output {
    command.output().expect("the program can be started")
}

/// Checks the exit code, and the complete standard output and standard error.
#[track_caller]
fn check(command: &mut Command, code: i32, out: &str, err: &str) {
    let got = output(command);
    assert_eq!(String::from_utf8_lossy(&got.stderr), err, "{command:?}");
    assert_eq!(String::from_utf8_lossy(&got.stdout), out, "{command:?}");
    assert_eq!(got.status.code(), Some(code), "{command:?}");
}

const VERSION: &str = concat!("bellwether ", env!("CARGO_PKG_VERSION"), "\n");

const OPEN: &str = "\
bellwether: --http-addr: 0.0.0.0:8080 can be reached from other hosts, and no authentication is \
configured; this would work:
    --http-addr 127.0.0.1:8080
        to serve this host only, or
    --token-file /etc/bellwether/tokens
        in addition, with a line that bellwether keygen token made for each caller, or
    --anonymous write
        in addition, to let anyone change and run jobs
See: bellwether help agent
";

#[test]
fn status_and_api_ask_the_agent_and_exit_as_it_answers() {
    let agent = Agent::start();
    let socket = agent.data_dir().join("api.sock");
    let run = |line: &[&str], input: &str| {
        let mut command = program(line);
        command.env("BELLWETHER_ADDR", &socket).stdin(Stdio::piped());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("the program can be started");
        let mut stdin = child.stdin.take().expect("a pipe");
        stdin.write_all(input.as_bytes()).expect("it reads");
        drop(stdin);
        let found = child.wait_with_output().expect("it ends");
        (found.status.code(), String::from_utf8_lossy(&found.stdout).into_owned())
    };
    let job = r#"{"name": "a", "schedule": "@manually", "command": "false"}"#;
    let file = agent.home().join("job.json");
    fs::write(&file, job).expect("a file");
    let from_file = format!("@{}", file.display());
    for data in [job, "@-", &from_file] {
        let (code, shown) = run(&["api", "/v1/jobs", "-d", data], job);
        assert!(code == Some(0) && shown.contains(r#""name":"a""#), "{data}: {shown}");
    }
    assert_eq!(run(&["api", "post", "/v1/jobs/a/run"], "").0, Some(0));
    wait_until(DEADLINE, "the run has failed", || {
        let (code, shown) = run(&["status"], "");
        assert_eq!(code, Some(0), "{shown}");
        let has_row = shown.contains("\nfailing  a ");
        (has_row && shown.contains("1 problem needs attention:\n")).then_some(())
    });
    assert_eq!(run(&["status", "--quiet"], ""), (Some(0), String::new()));
    assert_eq!(run(&["api", "HEAD", "/v1/jobs"], ""), (Some(0), String::new()));
    let (code, shown) = run(&["api", "DELETE", "/v1/jobs/b"], "");
    assert!(code == Some(1) && shown.contains("not_found"), "{shown}");
    drop(agent);
    for line in [&["status"][..], &["api", "/v1/jobs"]] {
        assert_eq!(run(line, ""), (Some(3), String::new()), "{line:?}");
    }
}

#[test]
fn a_wrong_command_line_exits_with_2_and_names_the_error_and_the_help() {
    for (line, err) in [
        (
            &[][..],
            "bellwether: a command is missing, such as agent or jobs\nSee: bellwether help\n",
        ),
        (&["api", "v1/jobs"], "bellwether: \"v1/jobs\" is not a path of the API, as /v1/jobs is\n"),
        (
            &["status", "all"],
            "bellwether: unexpected argument \"all\"; for one job: bellwether job show all\n\
             See: bellwether help status\n",
        ),
        (
            &["agnet"],
            "bellwether: \"agnet\" is not a command; did you mean agent?\nSee: bellwether help\n",
        ),
        (
            &["agent", "--max-running", "x"],
            "bellwether: --max-running: is not an integer (1-10000)\n\
             See: bellwether help agent\n",
        ),
        (
            &["agent", "--max-running=0", "--log-level=loud", "--keyspace", "x"],
            "bellwether: --log-level: must be one of error, warn, info, debug\n\
             bellwether: --max-running: is out of range (1-10000)\n\
             bellwether: --keyspace: is rejected: jobs are kept in the data directory, not in \
             another store\n\
             See: bellwether help agent\n",
        ),
        (
            &["agent", "-node", "alpha"],
            "bellwether: \"-node\" is not an option; options are written with two dashes, as in \
             --node-name\nSee: bellwether help agent\n",
        ),
        (
            &["agent", "--config", "/nowhere/x.conf"],
            "bellwether: /nowhere/x.conf: cannot be read: No such file or directory (os error 2)\n\
             See: bellwether help agent\n",
        ),
        (&["agent", "--http-addr", "0.0.0.0:8080"], OPEN),
        (&["launcher"], "bellwether: --data-dir: must be given\nSee: bellwether help launcher\n"),
        (
            &["version", "2"],
            "bellwether: unexpected argument \"2\"\nSee: bellwether help version\n",
        ),
    ] {
        check(&mut program(line), 2, "", err);
    }
}

#[test]
fn a_start_with_a_wrong_option_creates_no_data_directory() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let mut command = program(&["agent", "--data-dir", "data", "--max-running", "0"]);
    assert_eq!(output(command.current_dir(home.path())).status.code(), Some(2));
    assert_eq!(fs::read_dir(home.path()).expect("it is there").count(), 0);
}

#[test]
fn version_and_help_are_on_standard_output() {
    for line in [&["version"], &["--version"], &["-V"]] {
        check(&mut program(line), 0, VERSION, "");
    }
    for (line, start) in [
        (&["help"][..], "Usage: bellwether COMMAND"),
        (&["--help"], "Usage: bellwether COMMAND"),
        (&["-h"], "Usage: bellwether COMMAND"),
        (&["help", "agent"], "Usage: bellwether agent"),
        (&["agent", "--help"], "Usage: bellwether agent"),
        (&["launcher", "-h"], "Usage: bellwether launcher"),
        (&["help", "check-config"], "Usage: bellwether check-config"),
    ] {
        let got = output(&mut program(line));
        assert!(got.status.success() && got.stderr.is_empty(), "{line:?}");
        assert!(String::from_utf8_lossy(&got.stdout).starts_with(start), "{line:?}");
    }
}

/// Writes `text` into a file in `home`, and returns its path.
fn file(home: &Path, name: &str, text: &str) -> String {
    let path = home.join(name);
    fs::write(&path, text).expect("a file can be written");
    path.to_str().expect("a path of this test is UTF-8").to_owned()
}

#[test]
fn check_config_prints_ok_or_all_errors() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let good = file(home.path(), "good", "# nothing but\nnode-name = alpha\nserver = true\n");
    let alone = |file: &str| {
        format!(
            "bellwether: warning: {file}: was checked without the user, sandbox, options, \
             directories and addresses of the service: it is not the file of the service\n"
        )
    };
    check(&mut program(&["check-config", &good]), 0, &format!("{good}: OK\n"), &alone(&good));

    let odd = file(home.path(), "odd", "ui = true\nhttp-addr = :80\n");
    let err = format!(
        "bellwether: warning: {odd}:1:6: ui: has no effect: the dashboard is always there\n\
         bellwether: warning: {odd}:2:13: http-addr: listens on 127.0.0.1:80 only, because \
         neither token-file nor anonymous is set; write 127.0.0.1:80 to say so\n"
    );
    check(&mut program(&["check-config", &odd]), 0, &format!("{odd}: OK\n"), &(err + &alone(&odd)));

    let text = "node_name = a\n\n  tag = a=1, b # half\nmax-running = 1\nmax-running = 2\n";
    let bad = file(home.path(), "bad", text);
    let err = format!(
        "bellwether: {bad}:1:1: \"node_name\" is not a setting; did you mean node-name?\n\
         bellwether: {bad}:3:14: tag: has no \"=\"; write KEY=VALUE\n\
         bellwether: {bad}:5:1: max-running: is given again, after line 4\n\
         See: bellwether help agent\n"
    );
    check(&mut program(&["check-config", &bad]), 2, "", &err);
    check(&mut program(&["agent", "--config", &bad]), 2, "", &err);
    check(program(&["agent"]).env("BELLWETHER_CONFIG", &bad), 2, "", &err);

    // The environment variables belong to the agent, not to the configuration file.
    let mut command = program(&["check-config", &good]);
    check(command.env("BELLWETHER_MAX_RUNNING", "x"), 0, &format!("{good}: OK\n"), &alone(&good));
}

#[test]
fn a_wrong_value_is_reported_with_its_source_in_order_of_precedence() {
    let home = tempfile::tempdir().expect("a directory can be made");
    let bad = file(home.path(), "bad", "\nmax-running = c\n");
    let err = format!(
        "bellwether: --max-running: is not an integer (1-10000)\n\
         bellwether: BELLWETHER_MAX_RUNNING: is not an integer (1-10000)\n\
         bellwether: {bad}:2:15: max-running: is not an integer (1-10000)\n\
         See: bellwether help agent\n"
    );
    let mut command = program(&["agent", "--config", &bad, "--max-running", "a"]);
    check(command.env("BELLWETHER_MAX_RUNNING", "b"), 2, "", &err);
}

#[test]
fn a_closed_output_causes_no_panic() {
    for (line, code) in [
        (&["help", "agent"][..], 0),
        (&["version"], 0),
        (&["completion", "bash"], 0),
        (&["agnet"], 2),
        (&["agent", "--max-running", "x"], 2),
    ] {
        // Both ends of both pipes are closed before the program writes.
        let out = closed_pipe();
        let err = closed_pipe();
        let status = program(line).stdout(out).stderr(err).status();
        assert_eq!(status.expect("it starts").code(), Some(code), "{line:?}: closed pipes");

        // The shell starts it without the descriptors themselves.
        let mut shell = isolated("/bin/sh");
        shell.args(["-c", "exec \"$0\" \"$@\" >&- 2>&-", env!("CARGO_BIN_EXE_bellwether")]);
        let status = shell.args(line).status();
        assert_eq!(status.expect("it starts").code(), Some(code), "{line:?}: no descriptors");
    }
}

#[test]
fn a_full_disk_is_reported_on_standard_error() {
    let full = || File::options().write(true).open("/dev/full").expect("Linux has /dev/full");
    let err = "bellwether: cannot write to standard output: No space left on device \
               (os error 28)\n";
    check(program(&["version"]).stdout(full()), 1, "", err);
    let status = program(&["agnet"]).stderr(full()).status();
    assert_eq!(status.expect("it starts").code(), Some(2));
}

fn closed_pipe() -> Stdio {
    let (reader, writer) = std::io::pipe().expect("a pipe can be made");
    drop(reader);
    writer.into()
}

#[test]
fn bash_completes_verbs_options_and_values() {
    if !has(&[Need::Program("bash")]) {
        return;
    }
    let script = r#"
        source <("$0" completion bash) || exit 9
        COMP_WORDS=(bellwether "$@") COMP_CWORD=$#
        _bellwether && printf '%s\n' "${COMPREPLY[@]}"
    "#;
    for (words, completed) in [
        (&["che"][..], "check-config\n"),
        (&["agent", "--max"], "--max-running\n--max-callbacks\n--max-connections\n"),
        (&["agent", "--anonymous", "r"], "read\nrun\n"),
        (&["launcher", "--i"], "--idle-exit\n"),
        (&["help", "nex"], "next\n"),
        (&["job", "--addr", "x", "delete", "--d"], "--dry-run\n"),
        (&["help", "job", "del"], "delete\n"),
        (&["ls", "-o", "w"], "wide\n"),
        (&["version", ""], "\n"),
    ] {
        let mut bash = isolated("bash");
        bash.args(["--norc", "-c", script, env!("CARGO_BIN_EXE_bellwether")]).args(words);
        check(bash.env("BELLWETHER_ADDR", "/nowhere/api.sock"), 0, completed, "");
    }
}

#[test]
fn fish_completes_verbs_options_and_values() {
    if !has(&[Need::Program("fish")]) {
        return;
    }
    let home = tempfile::tempdir().expect("a directory can be made");
    let script = r#"
        $argv[1] completion fish | source
        complete -C "$argv[2]" | string replace -r '\t.*' ''
        true
    "#;
    for (line, completed) in [
        ("bellwether che", "check-config\n"),
        ("bellwether agent --max", "--max-callbacks\n--max-connections\n--max-running\n"),
        ("bellwether agent --anonymous r", "read\nrun\n"),
        ("bellwether launcher --i", "--idle-exit\n"),
        ("bellwether help nex", "next\n"),
        ("bellwether journal ver", "verify\n"),
        ("bellwether job --addr x delete --d", "--dry-run\n"),
        ("bellwether help job del", "delete\n"),
        ("bellwether ls -o w", "wide\n"),
        ("bellwether version ", ""),
    ] {
        let mut fish = isolated("fish");
        fish.args(["--no-config", "-c", script, env!("CARGO_BIN_EXE_bellwether"), line]);
        check(
            fish.env("HOME", home.path()).env("BELLWETHER_ADDR", home.path().join("none")),
            0,
            completed,
            "",
        );
    }
}

#[test]
fn zsh_completes_verbs_options_and_values() {
    if !has(&[Need::Program("zsh")]) {
        return;
    }
    let home = tempfile::tempdir().expect("a directory can be made");
    for (line, completed) in [
        ("bellwether che", "check-config\n"),
        ("bellwether agent --max", "--max-callbacks --max-connections --max-running\n"),
        ("bellwether agent --anonymous r", "read run\n"),
        ("bellwether launcher --i", "--idle-exit\n"),
        ("bellwether help nex", "next\n"),
        ("bellwether journal ver", "verify\n"),
        ("bellwether job --addr x delete --d", "--dry-run\n"),
        ("bellwether help job del", "delete\n"),
        ("bellwether ls -o w", "wide\n"),
    ] {
        check(
            zsh_completing(home.path(), line).env("BELLWETHER_ADDR", home.path().join("none")),
            0,
            completed,
            "",
        );
    }
}

/// A command that prints what zsh offers at the end of `line`.
pub(crate) fn zsh_completing(home: &Path, line: &str) -> Command {
    // Only an interactive zsh completes, so one runs at a terminal of its own. It prints the words
    // that it would add, and ends after the first completion.
    let script = r#"
        zmodload zsh/zpty
        zpty shell "zsh -f -i"
        zpty -w shell "source $2"
        zpty -r -m shell line '*loaded*' || exit 9
        zpty -w -n shell "$3"$'\t'
        zpty -r -m shell line '*done*' || exit 8
        print -r -- ${(ou)${(M)${(f)${line//$'\r'/}}:#word *}#word }
    "#;
    let inner = r#"
        PROMPT= ; stty -echo
        autoload -U compinit && compinit -u -d "$HOME/dump"
        source <("$PROGRAM" completion zsh)
        zmodload zsh/zutil
        compadd() {
            local -a found
            builtin compadd -O found "$@"
            builtin compadd "$@"
            (( ${#found} )) && printf 'word %s\n' '' "${found[@]}"
            return 0
        }
        finish() { print done }
        comppostfuncs=( finish )
        bindkey '^I' complete-word
        print load''ed
    "#;
    let inner = file(home, "inner.zsh", inner);
    let mut zsh = isolated("zsh");
    zsh.args(["-f", "-c", script, "zsh", "", &inner, line]);
    zsh.env("HOME", home).env("PROGRAM", env!("CARGO_BIN_EXE_bellwether"));
    zsh
}

/// An agent that is not root cannot open that file, and crashed on kernels that have no other way.
#[test]
fn the_program_does_not_read_its_auxiliary_vector_from_proc() {
    let mut grep = isolated("grep");
    grep.args(["-aqF", "/proc/self/auxv", env!("CARGO_BIN_EXE_bellwether")]);
    assert_eq!(grep.status().expect("grep runs").code(), Some(1));
}
