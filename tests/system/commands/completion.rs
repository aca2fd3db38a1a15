//! What real shells offer with the help of an agent.

use std::path::Path;

use super::check;
use crate::cli::zsh_completing;
use crate::common::{Agent, DEADLINE, isolated, wait_until};
use bellwether_needs::{Need, has};

const PROGRAM: &str = env!("CARGO_BIN_EXE_bellwether");
/// Splits the line as readline does.
const BASH: &str = r#"
    source <("$0" completion bash)
    line=${1//=/ = }
    COMP_WORDS=("$0" ${line//:/ : })
    [[ $1 != *' ' ]] || COMP_WORDS+=('')
    COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
    _bellwether && printf '%s\n' "${COMPREPLY[@]}"
"#;
const FISH: &str = r#"
    $argv[1] completion fish | source
    complete -C "$argv[1] $argv[2]" | string replace -r '\t.*' '' | string replace -r '.*=' ''
"#;

#[test]
fn the_shells_complete_each_value_by_its_kind() {
    let agent = Agent::builder().flag("--node-name", "n1").start();
    for line in [
        "add backup @manually --metadata set=shop true",
        "add bread @manually --metadata set=s$HOME --disabled true",
        "add burnt @manually true",
        "silence backup --for 1h",
        "run backup -f",
        "job delete burnt",
    ] {
        check(&agent, &line.split(' ').collect::<Vec<_>>(), 0, &[], &[]);
    }
    let version = agent.get("/v1/jobs/backup").json()["version"].to_string();
    let runs = agent.get("/v1/executions").json();
    let run = runs[0]["id"].as_str().expect("a run");
    let socket = agent.data_dir().join("api.sock");
    for shell in ["bash", "fish", "zsh"] {
        if !has(&[Need::Program(shell)]) {
            continue;
        }
        for (line, wanted) in [
            ("run ba", "backup"),
            ("job show br", "bread"),
            ("job ed", "edit"),
            ("node un", "undrain"),
            ("jobs --state fa", "failing"),
            ("jobs --state=si", "silenced"),
            ("runs --state missed,sk", "missed,skipped"),
            ("runs --node ", "n1"),
            ("runs --node=", "n1"),
            ("runs --since 02:00 b", "backup bread"),
            ("node drain ", "n1"),
            ("job disable --set ", "shop"),
            ("audit --action roll", "rollback"),
            ("audit ", "backup bread burnt verify"),
            ("output ", &format!("{run} backup bread")),
            ("kill ", "backup bread"),
            ("job rollback bu", "burnt"),
            ("job rollback --dry-run backup ", &version),
            ("unsilence ", "backup"),
            ("job enable ", "bread"),
        ] {
            // The completion does not wait for a busy machine.
            wait_until(DEADLINE, &format!("{shell} completes {line:?} with {wanted}"), || {
                (offered(shell, agent.home(), &socket, line) == wanted).then_some(())
            });
        }
        assert_eq!(offered(shell, agent.home(), &agent.home().join("none"), "run ba"), "");
    }
    wait_until(DEADLINE, "a released script gets names", || {
        (super::run(&agent, &["completion", "--job-names", "ba"]).stdout == b"backup\n")
            .then_some(())
    });
}

/// The sorted words that `shell` offers at the end of `line`.
fn offered(shell: &str, home: &Path, socket: &Path, line: &str) -> String {
    let mut command = isolated(shell);
    if shell == "zsh" {
        command = zsh_completing(home, &format!("{PROGRAM} {line}"));
    } else if shell == "fish" {
        command.args(["--no-config", "-c", FISH, PROGRAM, line]);
    } else {
        command.args(["--norc", "-c", BASH, PROGRAM, line]);
    }
    let found = command.env("HOME", home).env("BELLWETHER_ADDR", socket).output().expect("a shell");
    assert!(found.stderr.is_empty(), "{shell}: {line}: {found:?}");
    let text = String::from_utf8_lossy(&found.stdout);
    let mut words: Vec<_> = text.split_whitespace().collect();
    words.sort_unstable();
    words.join(" ")
}
