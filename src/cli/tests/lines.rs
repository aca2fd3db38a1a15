//! From words to actions, and from actions to exit codes.

use bellwether_api::{self as api, Role};

use super::*;

#[test]
fn each_verb_has_its_action() {
    let launcher = |dir: &str, idle_exit| {
        let settings = launcher::LauncherSettings {
            dir: dir.into(),
            idle_exit,
            resume: None,
            after_stop: false,
        };
        Invocation::Launcher(settings, None)
    };
    let seconds = |seconds| Some(std::time::Duration::from_secs(seconds));
    let rows: &[(&[&str], Invocation)] = &[
        (&["agent"], Invocation::Agent(Vec::new())),
        (&["agent", "--help"], Invocation::Help(Some("agent"))),
        (&["agent", "-h"], Invocation::Help(Some("agent"))),
        (&["launcher", "--data-dir", "/d"], launcher("/d", seconds(60))),
        (&["launcher", "--data-dir=/d", "--idle-exit", "5s"], launcher("/d", seconds(5))),
        (&["launcher", "--idle-exit", "never", "--data-dir", "d"], launcher("d", None)),
        (&["launcher", "--help"], Invocation::Help(Some("launcher"))),
        (&["next", "@daily"], Invocation::Next(command_line("next @daily"))),
        (&["job", "--help"], Invocation::Help(Some("job"))),
        (&["help", "job"], Invocation::Help(Some("job"))),
        (&["agent", "--check"], Invocation::CheckAgent(Vec::new())),
        (&["check-config"], Invocation::CheckConfig(None)),
        (&["check-config", "a.conf"], Invocation::CheckConfig(Some("a.conf".into()))),
        (&["check-config", "-h"], Invocation::Help(Some("check-config"))),
        (&["journal", "verify", "-h"], Invocation::Help(Some("journal verify"))),
        (&["reset", "--help"], Invocation::Help(Some("reset"))),
        (&["keygen"], Invocation::Keygen(None)),
        (&["keygen", "-h"], Invocation::Help(Some("keygen"))),
        (&["check-config", "--example"], Invocation::ExampleConfig),
        (&["completion", "bash"], Invocation::Completion(InteractiveShell::Bash)),
        (&["completion", "zsh"], Invocation::Completion(InteractiveShell::Zsh)),
        (&["completion", "fish"], Invocation::Completion(InteractiveShell::Fish)),
        (&["version"], Invocation::Version),
        (&["--version"], Invocation::Version),
        (&["-V"], Invocation::Version),
        (&["help"], Invocation::Help(None)),
        (&["--help"], Invocation::Help(None)),
        (&["-h"], Invocation::Help(None)),
        (&["help", "agent"], Invocation::Help(Some("agent"))),
        (&["help", "version"], Invocation::Help(Some("version"))),
    ];
    for (line, action) in rows {
        assert_eq!(parse(line).as_ref(), Ok(action), "{line:?}");
    }
}

#[test]
#[expect(clippy::too_many_lines, reason = "a table")]
fn a_wrong_line_is_refused_with_one_clause() {
    let rows: &[(&[&str], &str)] = &[
        (&["agnet"], "\"agnet\" is not a command; did you mean agent?"),
        (&["help", "agnt"], "\"agnt\" is not a command; did you mean agent?"),
        (&["fly\x1b[2J"], "\"fly\\x1b[2J\" is not a command"),
        (&["jobs", "--fialing"], "\"--fialing\" is not an option of jobs; did you mean --failing?"),
        (&["jobs", "-x"], "\"-x\" is not an option of jobs"),
        (&["runs", "-n"], "--count: has no value; write --count N"),
        (&["run"], "run needs JOB..."),
        (&["output", "a", "b"], "unexpected argument \"b\""),
        (
            &["leave"],
            "\"leave\" is not a command; stop the agent, then see: bellwether help node remove",
        ),
        (&["keygen", "x"], "\"x\" is not an action of keygen, which has: token"),
        (
            &["keygen", "token", "a", "root"],
            "ROLE: \"root\" is none of read, audit, run, write, admin",
        ),
        (
            &["keygen", "token", "a", "admin", "--jobs", "a"],
            "the role admin cannot be limited to some jobs; use read, run or write",
        ),
        (
            &["keygen", "token", "--jobs", "a b"],
            "--jobs: \"a b\" must be names of jobs, separated by commas; * stands for any text",
        ),
        (
            &["keygen", "token", "--expires", "90"],
            "--expires: \"90\" is neither a duration such as 90d nor a time such as 2030-01-31",
        ),
        (&["keygen", "token", "--expires", "0s"], "--expires: \"0s\" is not in the future"),
        (&["keygen", "token", "a", "run", "x"], "unexpected argument \"x\""),
        (
            &["keygen", "token", "a b"],
            "the name \"a b\" has ' ' at column 2; letters a-z and A-Z, digits, '_', '.' and '-' \
             are allowed",
        ),
        (&["keygen", "--worker", "x"], "--worker can only be used with --server-key"),
        (&["keygen", "--server-key", "x"], "--server-key can only be used with --worker"),
        (
            &["keygen", "--worker=-a", "--server-key=x"],
            "--worker: \"-a\" must not start with '.' or '-'",
        ),
        (&["--data-dir", "x"], "\"--data-dir\" is not an option here; options follow the command"),
        (&["version", "x"], "unexpected argument \"x\""),
        (&["help", "agent", "x"], "unexpected argument \"x\""),
        (&["completion"], "the shell must be bash, zsh or fish"),
        (&["completion", "tcsh"], "SHELL: \"tcsh\" is none of bash, zsh, fish"),
        (&["completion", "bash", "zsh"], "unexpected argument \"zsh\""),
        (&["check-config", "a", "b"], "unexpected argument \"b\""),
        (&["check-config", "--all"], "\"--all\" is not an option of check-config"),
        (&["launcher"], "--data-dir: must be given"),
        (&["launcher", "--data-dir="], "--data-dir: must not be empty"),
        (
            &["launcher", "--data-dir", "~somebody/d"],
            "--data-dir: is not expanded here; write the absolute \
             path",
        ),
        (&["launcher", "--data-dir", "d", "x"], "\"x\" is not an option"),
        (
            &["launcher", "--data-dir", "d", "--idle-exit", "soon"],
            "--idle-exit: is not a duration; write it like \"90s\" or \"1m30s\", or never",
        ),
        (&["launcher", "--node-name", "x"], "\"--node-name\" is not an option"),
        (&["agent", "x"], "\"x\" is not an option; an option starts with --"),
        (&["agent", "--", "--ui"], "\"--ui\" is not an option; an option starts with --"),
        (
            &["agent", "--nodename", "x"],
            "\"--nodename\" is not an option; did you mean --node-name?",
        ),
        (&["agent", "--node", "x"], "\"--node\" is not an option; did you mean --node-name?"),
        (
            &["agent", "--node_name=x"],
            "\"--node_name\" is not an option; did you mean --node-name?",
        ),
        (&["agent", "--wings", "2"], "\"--wings\" is not an option"),
        (
            &["agent", "-node", "x"],
            "\"-node\" is not an option; options are written with two dashes, as in --node-name",
        ),
        (
            &["agent", "-http-addr=:1"],
            "\"-http-addr\" is not an option; options are written with two dashes, as in \
             --http-addr",
        ),
        (
            &["agent", "-help"],
            "\"-help\" is not an option; options are written with two dashes, as in \
             --help",
        ),
        (&["agent", "-wings"], "\"-wings\" is not an option; options are written with two dashes"),
        (&["agent", "-x"], "\"-x\" is not an option"),
        (&["agent", "--node-name"], "--node-name: has no value; write --node-name NAME"),
        (&["agent", "--node-name=a", "--node-name=b"], "--node-name: is given more than once"),
        (&["agent", "--help=x"], "--help: takes no value"),
    ];
    for (line, error) in rows {
        let errors = parse(line).map_err(|refusal| refusal.errors);
        assert_eq!(errors, Err(vec![error.to_string()]), "{line:?}");
    }
    assert!(parse(&[]).is_err());
}

#[test]
fn words_that_are_not_utf_8_are_refused() {
    use std::os::unix::ffi::OsStringExt;
    let word = OsString::from_vec(b"\xff\x1b".to_vec());
    let refusal = try_parse_from(["agent".into(), word]).unwrap_err();
    assert_eq!(refusal.errors, ["\"\u{fffd}\\x1b\" is not UTF-8"]);
}

#[test]
fn a_refusal_points_at_the_help_and_stops_after_twenty() {
    let errors: Vec<String> = (0..25).map(|n| n.to_string()).collect();
    let text = UsageError { errors: errors.clone(), see: Some("agent") }.to_string();
    assert!(text.ends_with("bellwether: 19\nbellwether: and 5 more\nSee: bellwether help agent\n"));
    let text = UsageError { errors: errors[..20].into(), see: None }.to_string();
    assert!(text.ends_with("bellwether: 19\nSee: bellwether help\n"));
}

/// Fails each write with its error.
struct Broken(io::ErrorKind);

impl Write for Broken {
    fn write(&mut self, _: &[u8]) -> io::Result<usize> {
        Err(self.0.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Err(self.0.into())
    }
}

#[test]
fn an_output_that_fails_is_no_panic() {
    for (kind, code, said) in [
        (io::ErrorKind::BrokenPipe, ExitCode::SUCCESS, ""),
        (
            io::ErrorKind::StorageFull,
            ExitCode::FAILURE,
            "cannot write to standard output: no storage space\n",
        ),
    ] {
        for action in [Invocation::Version, Invocation::Help(None), Invocation::ExampleConfig] {
            let (got, messages) = run_command(action, &world(&[]), &mut Broken(kind));
            assert_eq!(format!("{got:?}"), format!("{code:?}"));
            assert_eq!(messages, said);
        }
        let got = UsageError::of(None, "x").report(&mut Broken(kind));
        assert_eq!(format!("{got:?}"), format!("{:?}", ExitCode::from(USAGE)));
    }
}

#[test]
fn a_key_is_new_each_time_and_that_of_a_worker_follows_from_the_servers() {
    let print = |line: &[&str]| {
        let mut out = Vec::new();
        let (code, messages) = run_command(parse(line).unwrap(), &world(&[]), &mut out);
        let code = format!("{code:?}") == format!("{:?}", ExitCode::SUCCESS);
        (code, String::from_utf8(out).unwrap(), messages)
    };
    let (done, key, _) = print(&["keygen"]);
    assert!(done && key.len() == 45 && key != print(&["keygen"]).1, "{key}");
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(key.as_bytes()).unwrap();
    let path = file.path().to_str().unwrap();
    let worker = |name| print(&["keygen", "--worker", name, "--server-key", path]);
    let (done, line, _) = worker("w1");
    assert!(done && line.len() == 45 && line != key, "{line}");
    assert_eq!(worker("w1").1, line);
    assert_ne!(worker("w2").1, line);
    let (done, line, why) = print(&["keygen", "--worker", "w1", "--server-key", "/nowhere"]);
    assert!(!done && line.is_empty() && why.starts_with("/nowhere: cannot be read"));
}

#[test]
fn a_new_token_is_shown_once_and_its_line_can_be_added_to_a_file() {
    for (words, start) in [
        (&[][..], "client read "),
        (&["ann"], "ann read "),
        (&["ci.build", "run"], "ci.build run "),
    ] {
        let line = ["keygen", "token"].iter().chain(words).copied().collect::<Vec<_>>();
        let mut out = Vec::new();
        let (code, said) = run_command(parse(&line).unwrap(), &world(&[]), &mut out);
        assert_eq!(format!("{code:?}"), format!("{:?}", ExitCode::SUCCESS));
        let out = String::from_utf8(out).unwrap();
        let token = said.split_whitespace().find(|word| word.starts_with("bw_")).unwrap();
        let name = start.split(' ').next().unwrap();
        let role = Role::from_name(start.split(' ').nth(1).unwrap()).unwrap();
        assert_eq!(Ok(out.trim_end().to_owned()), api::token_line(name, role, token), "{said}");
        assert!(out.starts_with(start) && out.ends_with('\n') && token.len() == 43, "{out}{said}");
        assert_eq!(api::read_tokens(&out).map(|tokens| tokens.len()), Ok(1));
    }
    // Without the token, the line would be useless.
    let command = parse(&["keygen", "token"]).unwrap();
    let mut out = Vec::new();
    let mut err = Broken(io::ErrorKind::StorageFull);
    let (code, _) = logged(|| run(command, &world(&[]), Stream::exact(&mut out), &mut err));
    assert_eq!((format!("{code:?}"), out), (format!("{:?}", ExitCode::FAILURE), Vec::new()));
}
