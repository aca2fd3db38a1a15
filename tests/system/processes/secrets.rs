//! Secrets by name: what a job gets, what it is refused, and that nobody else sees the value.

use super::demands::run_with;
use super::requests::serve;
use super::upgrades::{install, make_pipe, release, wait_for_program};
use super::users::{self, POLICY, run_as};
use super::{run_to_end, text, wait_for_state};
use crate::common::{Agent, DEADLINE, NOBODY, isolated, send, wait_until};
use serde_json::{Value, json};
use std::fs::{self, Permissions};
use std::io::Write;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tempfile::TempDir;

const VALUE: &str = "hunter2-Zq8vXw";
const MANUAL: &str = include_str!("../../../docs/secrets.md");

fn write(path: &Path, content: impl AsRef<[u8]>, mode: u32) {
    fs::write(path, content).expect("written");
    fs::set_permissions(path, Permissions::from_mode(mode)).expect("it is ours");
}

/// A launcher that is root, and grants `db` to alice and each of `others` to the default user.
fn start(others: &[&str]) -> Option<(TempDir, Agent)> {
    users::start_with(&[], &|home| {
        write(&home.join("db"), format!("{VALUE}\n"), 0o600);
        let line = |name, user| format!("secret = {name} {} {user}\n", home.join(name).display());
        let others: String = others.iter().map(|name| line(*name, "cronjob")).collect();
        let credential = "secret = token credential:id alice\n";
        write(
            &home.join("policy"),
            [POLICY, &line("db", "alice"), credential, &others].concat(),
            0o644,
        );
    })
}

/// An agent without a policy, which has the secret `db`.
fn start_alone() -> Agent {
    let agent = Agent::start();
    let secrets = agent.data_dir().join("secrets");
    fs::create_dir(&secrets).expect("a directory");
    write(&secrets.join("db"), format!("{VALUE}\n"), 0o600);
    agent
}

/// Starts the job `long`, which prints the directory of its secret `db` and the first half of the
/// value, and continues when the pipe `go` in `home` has a line. Returns that directory and the
/// route of the output.
fn start_long(agent: &Agent, home: &Path, user: &str) -> (PathBuf, String) {
    make_pipe(&home.join("go"));
    fs::set_permissions(home.join("go"), Permissions::from_mode(0o666)).expect("it is ours");
    let command = format!(
        "cd $CREDENTIALS_DIRECTORY; printf '%s <%s' $PWD $(head -c 7 db); read x < {}/go; \
         tail -c +8 db",
        home.display()
    );
    let job = json!({"name": "long", "schedule": "@manually", "shell": true, "command": command,
        "run_as_user": user, "secrets": ["db"]});
    agent.post("/v1/jobs", job).expect(201);
    agent.post("/v1/jobs/long/run", "").expect(200);
    let run = wait_for_state(agent, "long", "running");
    let route = format!("/v1/jobs/long/executions/{}/output", text(&run, "id"));
    let directory = wait_until(DEADLINE, "the output before the secret is there", || {
        agent.get(&route).text().strip_suffix(" <").map(PathBuf::from)
    });
    (directory, route)
}

fn has_value(bytes: &[u8]) -> bool {
    bytes.windows(VALUE.len()).any(|window| window == VALUE.as_bytes())
}

/// Checks that no file below `dir` has the value, and returns how many there are.
fn search(dir: &Path) -> usize {
    let count = |path: PathBuf| match fs::read(&path) {
        Ok(bytes) => {
            assert!(!has_value(&bytes), "{}", path.display());
            1
        }
        Err(_) if path.is_dir() => search(&path),
        Err(_) => 0,
    };
    fs::read_dir(dir).expect("a directory").flatten().map(|entry| count(entry.path())).sum()
}

#[test]
fn a_job_gets_its_secrets_and_no_file_log_or_response_has_the_value() {
    let Some((home, mut agent)) = start(&[]) else { return };
    let credentials = home.path().join("credentials");
    fs::create_dir(&credentials).expect("a directory");
    write(&credentials.join("id"), "of-systemd", 0o440);
    let file = json!(["db"]);
    let variable = json!({"db": "env:HOME"});
    let reversed: String = VALUE.chars().rev().collect();
    let rows = [
        (&file, "rev db; wc -c < db; cat db", format!("{reversed}\n15\n********\n")),
        (&file, "stat -c '%U:%G %a' . db", "root:alice 750\nalice:alice 400\n".into()),
        (&file, "stat -f -c %T .; ls; touch x 2>&- || echo closed", "tmpfs\ndb\nclosed\n".into()),
        (
            &variable,
            "echo \"<$HOME>\" | rev; echo $HOME. >&2",
            format!(">{reversed}<\n********.\n"),
        ),
        (&variable, "echo ${CREDENTIALS_DIRECTORY-none}", "none\n".into()),
        (&json!({"token": "env:T"}), "echo $T | rev", "dmetsys-fo\n".into()),
        (&file, "printf hunter", "hunter".into()),
        (&file, "printf hunter; sleep 3 &", "hunter".into()),
        (&file, "yes $(cat db) | head -n 30000; exit 1", "********\n".repeat(30_000)),
    ];
    let mut routes = Vec::from(
        ["/v1/jobs", "/v1/executions", "/v1/backup", "/v1/audit", "/v1/attention", "/metrics"]
            .map(str::to_owned),
    );
    for (at, (secrets, command, wanted)) in rows.into_iter().enumerate() {
        let command = format!("cd ${{CREDENTIALS_DIRECTORY-/}}; {command}");
        let job = json!({"name": at.to_string(), "schedule": "@manually", "shell": true,
            "command": command, "run_as_user": "alice", "secrets": secrets,
            "processors": {"log": {}}});
        agent.post("/v1/jobs", job).expect(201);
        let run = run_to_end(&agent, &at.to_string());
        let output = format!("/v1/jobs/{at}/executions/{}/output", text(&run, "id"));
        assert!(agent.get(&output).expect(200).text() == wanted, "{command}: {run}");
        routes.extend(["", "/why", "/executions"].map(|end| format!("/v1/jobs/{at}{end}")));
    }
    for route in routes {
        assert!(!agent.get(&route).expect(200).text().contains(VALUE), "{route}");
    }
    agent.wait_for_log("********");
    assert!(agent.stop().success());
    agent.kill9_launcher();
    assert!(!agent.whole_log().contains(VALUE));
    assert!(search(agent.data_dir()) > 5 && search(&agent.data_dir().join("spool")) > 0);
}

#[test]
fn a_run_does_not_start_without_its_secret_and_says_why() {
    let rows = [
        ("db", "does not grant it to the user \"cronjob\"; add \"secret = db FILE cronjob\""),
        ("policy", "does not grant it"),
        ("missing", "missing: No such file"),
        ("open", "open: other users have access to it"),
        ("of-agent", "of-agent: other users have access to it"),
        ("of-alice", "of-alice is not safe"),
        ("detour", "shared is not safe"),
        ("pipe", "pipe: is not a regular file"),
        ("empty", "empty: is empty"),
        ("large", "large: it is larger than 65536 bytes"),
        ("binary", "a variable cannot hold its NUL"),
    ];
    let mut granted = vec!["largest"];
    granted.extend(rows[2..].iter().map(|(name, _)| *name));
    let Some((home, agent)) = start(&granted) else { return };
    let at = |name: &str| home.path().join(name);
    for (name, mode, owner) in
        [("open", 0o604, (0, 0)), ("of-agent", 0o640, (0, NOBODY)), ("of-alice", 0o600, (6002, 0))]
    {
        write(&at(name), VALUE, mode);
        chown(at(name), Some(owner.0), Some(owner.1)).expect("root gives it away");
    }
    // Anybody could replace the second link by one to another file of root.
    fs::create_dir(at("shared")).expect("a directory");
    fs::set_permissions(at("shared"), Permissions::from_mode(0o777)).expect("it is ours");
    symlink("../db", at("shared/link")).expect("a link");
    symlink("shared/link", at("detour")).expect("a link");
    make_pipe(&at("pipe"));
    write(&at("empty"), "\n", 0o600);
    write(&at("large"), "x".repeat(65_537), 0o600);
    write(&at("binary"), format!("{VALUE}\0"), 0o600);
    write(&at("real"), "x".repeat(65_536), 0o600);
    symlink("real", at("largest")).expect("a link");
    let run = |user, secrets: Value| {
        run_as(&agent, user, "touch shared/ran", &json!({"secrets": secrets, "cwd": home.path()}))
    };
    for (name, wanted) in rows {
        let run = run("", json!({name: "env:A", "largest": "file"}));
        let reason = text(&run, "reason");
        assert!(
            reason.starts_with(&format!("secrets.{name}: ")) && reason.contains(wanted),
            "{run}"
        );
        assert!(text(&run, "state") == "failed" && !run.to_string().contains(VALUE), "{run}");
    }
    assert!(!at("shared/ran").exists());
    assert_eq!(directories(&agent), 0, "a failed start leaves no files");
    // A policy with an error keeps a grant, but adds none.
    let policy = fs::read_to_string(at("policy")).expect("a text");
    fs::write(at("policy"), policy.replace("cronjob\nsecret", "cronjob, bob\nsecret") + "typo\n")
        .expect("written");
    assert_eq!(text(&run("", json!(["largest"])), "state"), "succeeded");
    assert!(text(&run("bob", json!(["largest"])), "reason").contains("the policy has an error"));
}

/// How many directories with secrets the launcher of `agent` has.
fn directories(agent: &Agent) -> usize {
    let data = fs::metadata(agent.data_dir()).expect("it is there");
    let prefix = format!("bellwether-secrets.{:x}-{:x}.", data.dev(), data.ino());
    let entries = ["/run", "/dev/shm"].into_iter().flat_map(fs::read_dir).flatten().flatten();
    entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(&prefix)).count()
}

#[test]
fn an_upgraded_launcher_masks_the_rest_of_a_copy_and_removes_the_files() {
    let Some((home, agent)) = start(&[]) else { return };
    let (directory, output) = start_long(&agent, home.path(), "alice");
    assert_eq!(directories(&agent), 1);
    let read = format!("cat {}/db", directory.display());
    assert!(
        text(&run_as(&agent, "bob", &read, &json!({})), "output").contains("Permission denied")
    );
    fs::write(home.path().join("db"), "rotated").expect("written");
    let program = home.path().join("bellwether-launcher");
    let launcher = agent.launcher_pid();
    install(&program);
    send(launcher, libc::SIGHUP).expect("it runs");
    wait_for_program(launcher, &program);
    let more = json!({"secrets": {"db": "env:A"}});
    let run = run_as(&agent, "alice", "echo $A | rev; ls /proc/self/fd | xargs", &more);
    assert_eq!(text(&run, "output"), "detator\n0 1 2 3\n");
    let _held = release(&home.path().join("go"), 1);
    wait_for_state(&agent, "long", "succeeded");
    assert_eq!(agent.get(&output).text(), format!("{} <********\n", directory.display()));
    assert!(!directory.exists());
}

#[test]
fn the_files_of_a_run_outlive_a_crash_of_the_launcher_but_not_the_run() {
    let mut agent = start_alone();
    let (directory, _) = start_long(&agent, agent.home(), "");
    agent.kill9_launcher();
    agent.wait_until_ready_again();
    let run = run_with(&agent, &json!({"command": "printenv A", "secrets": {"db": "env:A"}}));
    assert_eq!(text(&run, "output"), "********\n", "the next launcher works");
    assert!(directory.join("db").exists());
    let _held = release(&agent.home().join("go"), 1);
    wait_until(DEADLINE, "the files are removed", || (!directory.exists()).then_some(()));
}

#[test]
fn a_file_with_the_output_of_a_job_with_secrets_is_private() {
    let agent = start_alone();
    let job = json!({"name": "x", "schedule": "@manually", "command": "true", "secrets": "db",
        "processors": {"files": {"log_dir": agent.home()}}});
    assert!(agent.post("/v1/jobs", job).expect(201).text().contains("secrets are not masked"));
    let file = agent.home().join(format!("{}.log", text(&run_to_end(&agent, "x"), "id")));
    assert_eq!(fs::metadata(file).expect("it is there").permissions().mode() & 0o777, 0o600);
}

#[test]
fn a_secret_header_reaches_only_the_server_of_the_job() {
    let agent = start_alone();
    let own = serve();
    let other = serve();
    write(&agent.data_dir().join("secrets/lines"), "a\nX-Other: b\n", 0o600);
    let bearer = json!({"db": "header:Authorization: Bearer"});
    let key = json!({"db": "header:X-Key"});
    for (path, method, secrets, state, wanted, has_header) in [
        ("200/echo", "GET", &bearer, "succeeded", "\nAuthorization: Bearer ********\n", true),
        ("302/200/echo", "POST", &key, "succeeded", "GET /200/echo", true),
        ("302/200/echo", "HEAD", &key, "succeeded", "HTTP/1.1 200", false),
        (&format!("302/to/{other}/200/echo"), "GET", &key, "succeeded", "GET /200/echo", false),
        (
            "200/echo",
            "GET",
            &json!({"lines": "header:A"}),
            "failed",
            "secrets.lines: a header",
            false,
        ),
    ] {
        let url = format!("http://{own}/{path}");
        let config = json!({"url": url, "method": method, "redirects": "true"});
        let keys = json!({"executor": "http", "executor_config": config, "secrets": secrets});
        let run = run_with(&agent, &keys);
        let output = text(&run, "output");
        assert!(text(&run, "state") == state && output.contains(wanted), "{path}: {run}");
        assert_eq!(output.contains(" ********\n"), has_header, "{path}: {run}");
    }
}

/// The blocks of `language` in the section `heading` of the manual.
fn blocks(heading: &str, language: &str) -> Vec<&'static str> {
    let (_, rest) = MANUAL.split_once(&format!("# {heading}\n")).expect("a section");
    let blocks = rest.split("\n##").next().expect("a text").split("```");
    let found: Vec<_> =
        blocks.filter_map(|it| it.strip_prefix(language)?.strip_prefix('\n')).collect();
    assert!(!found.is_empty(), "{heading}");
    found
}

/// Runs `script` as a user who types the value, and returns what it prints.
fn follow(agent: &Agent, script: &str) -> String {
    let socket = agent.data_dir().join("api.sock");
    let program = env!("CARGO_BIN_EXE_bellwether");
    let script = format!("bellwether() {{ {program} \"$@\"; }}\nexec 2>&1\n{script}");
    let mut shell = isolated("sh");
    shell.args(["-ec", &script]).env("BELLWETHER_ADDR", socket);
    let mut shell = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a shell");
    writeln!(shell.stdin.take().expect("a pipe"), "{VALUE}").expect("there is room");
    let ended = shell.wait_with_output().expect("it ends");
    assert!(ended.status.success(), "{script}{ended:?}");
    String::from_utf8(ended.stdout).expect("a text")
}

#[test]
fn the_recipes_of_the_manual_work() {
    let recipe = blocks("Give a job a secret", "sh");
    let alone = Agent::start();
    let files = blocks("Without a policy", "sh")[0];
    let files = files.replace("bellwether.data", &alone.data_dir().to_string_lossy());
    assert_eq!(follow(&alone, &(files + recipe[2])).matches("\n********\n").count(), 2);
    for heading in ["The key `secrets`", "HTTP jobs"] {
        alone.post("/v1/jobs?dry-run", blocks(heading, "json")[0]).expect(201);
    }
    let lines = format!("agent-user = a\ndefault-user = b\n{}", blocks("The policy", "ini")[0]);
    assert_eq!(bellwether::launcher::parse_policy("f", lines.as_bytes()).grants.secrets.len(), 2);

    // `check-config` does not see the users of the launcher.
    let policy = "agent-user = nobody\ndefault-user = root\n";
    let prepare = |home: &Path| write(&home.join("policy"), policy, 0o644);
    let Some((home, agent)) = users::start_with(&[], &prepare) else { return };
    let script = recipe.concat().replace("/etc/bellwether", &home.path().to_string_lossy());
    let script = script.replace("launcher.conf", "policy").replace("bellwether-job", "root");
    assert_eq!(follow(&agent, &script).matches("\n********\n").count(), 2);
    // A package may be installed in a chroot that has no /proc.
    let program = env!("CARGO_BIN_EXE_bellwether");
    let check =
        format!("unshare -m sh -ec 'mount -t tmpfs none /proc; {program} check-config policy'");
    follow(&agent, &format!("cd {}; {check}", home.path().display()));
    let check = "chmod 644 secrets/db-password; ! bellwether check-config policy";
    let said = follow(&agent, &format!("cd {}; {check}", home.path().display()));
    assert!(said.contains("secret db-password: ") && said.contains("chmod 600"), "{said}");
}
