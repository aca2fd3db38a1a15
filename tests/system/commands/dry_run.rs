//! Every command that changes something, with and without `--dry-run`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use bellwether::cli::command::Effect;
use bellwether::cli::commands;
use serde_json::json;

use super::{check_command, command};
use crate::common::{Agent, DEADLINE, Net, make_key, wait_until};

/// What an example needs in addition to the agent `n1` with its jobs and files.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Needs {
    Nothing,
    /// This command has run.
    After(&'static str),
    /// The job `a` is running.
    OpenRun,
    /// The job `child` has failed for a due time.
    Failure,
    /// The server `n2`, which does not vote.
    Server,
    /// The server `n2`, which votes.
    Voter,
    /// The server `n2`, which has been unreachable for long enough to be removed.
    DeadServer,
    /// Both of two voters have stopped.
    Survivor,
    /// The agent has stopped, and its runs log is lost.
    Damage,
    /// No jobs: the agent has stopped after it agreed to create a cluster.
    Agreement,
    /// The configuration file has changed since the agent started.
    NewSetting,
}

impl Needs {
    fn is_cluster(self) -> bool {
        matches!(self, Self::Server | Self::Voter | Self::DeadServer | Self::Survivor)
    }
}

/// Command lines that change something. `DIR` is the data directory.
const EXAMPLES: &[(&str, Needs)] = &[
    ("run a", Needs::Nothing),
    ("run child -f", Needs::Nothing),
    ("run a --force", Needs::After("pause")),
    ("kill a", Needs::OpenRun),
    ("rerun child --since 1h", Needs::Failure),
    ("ack child --reason done", Needs::Failure),
    ("silence a child --for 1h", Needs::Nothing),
    ("unsilence a", Needs::After("silence a --for 1h")),
    ("pause", Needs::Nothing),
    ("pause --for 1h", Needs::After("pause")),
    ("unpause", Needs::After("pause")),
    ("add new @daily true", Needs::Nothing),
    ("job edit a", Needs::Nothing),
    ("job apply -f new.conf", Needs::Nothing),
    ("job apply -f new.conf --set shop --prune --delete-up-to 2", Needs::Nothing),
    ("job disable a child", Needs::Nothing),
    ("job rollback a", Needs::After("job edit a")),
    ("job rollback child", Needs::After("job delete child")),
    ("job clear-versions a", Needs::After("job edit a")),
    ("job enable --set shop", Needs::After("job disable a")),
    ("job delete child", Needs::Nothing),
    ("job delete a child --kill", Needs::OpenRun),
    ("job delete --set shop --yes", Needs::Nothing),
    ("job notify-test child", Needs::Nothing),
    ("node drain n1", Needs::Nothing),
    ("node undrain n1", Needs::After("node drain n1")),
    ("node remove n2", Needs::DeadServer),
    ("voters add n2", Needs::Server),
    ("voters remove n2", Needs::Voter),
    ("voters replace n1 n2", Needs::Server),
    ("voters transfer", Needs::Voter),
    ("backup new.conf", Needs::Nothing),
    ("restore new.json --replace", Needs::Nothing),
    ("journal recover DIR --accept-loss", Needs::Damage),
    ("cluster recover DIR --yes", Needs::Survivor),
    ("reset DIR --yes", Needs::Damage),
    ("reset DIR --rejoin --yes", Needs::Damage),
    ("reset DIR --genesis", Needs::Agreement),
    ("reload --data-dir DIR", Needs::NewSetting),
    ("api DELETE /v1/jobs/child?kill", Needs::Nothing),
    ("api /v1/jobs -d @new.json", Needs::Nothing),
    ("api GET /v1/leave", Needs::Nothing),
];

struct Stage {
    agents: Vec<Agent>,
    /// The working directory of the commands.
    files: tempfile::TempDir,
}

impl Stage {
    fn new(needs: Needs) -> Self {
        let files = tempfile::tempdir().expect("a directory can be made");
        let agents = match needs {
            _ if needs.is_cluster() => two_servers(files.path()),
            Needs::Agreement => return Self { agents: vec![newcomer(files.path())], files },
            Needs::NewSetting => {
                let config = files.path().join("config");
                fs::write(&config, "").expect("room");
                let agent = Agent::builder().flag("--config", &config.to_string_lossy()).start();
                fs::write(&config, "tag = a=b").expect("room");
                vec![agent]
            }
            _ => vec![Agent::builder().flag("--node-name", "n1").start()],
        };
        let notify = json!({ "command": format!("/bin/touch {}/sent", files.path().display()) });
        for mut job in [
            json!({"name": "a", "schedule": "@manually", "command": "sleep 600"}),
            json!({"name": "child", "parent_job": "a", "command": "true", "notify": notify}),
        ] {
            job["metadata"] = json!({"set": "shop"});
            agents[0].post("/v1/jobs", job).expect(201);
        }
        for (name, text) in [
            ("new.conf", "[new]\nschedule = @daily\ncommand = true\n"),
            ("new.json", r#"{"name": "new", "schedule": "@daily", "command": "true"}"#),
        ] {
            fs::write(files.path().join(name), text).expect("room");
        }
        let mut stage = Self { agents, files };
        // The leader follows the first job that has a recipient with a record of its own.
        wait_until(DEADLINE, "the journal has the position of the notifications", || {
            let dump = stage.command("journal dump DIR").output().expect("it starts");
            String::from_utf8_lossy(&dump.stdout).contains(r#""kind":"notices""#).then_some(())
        });
        stage.provide(needs);
        stage
    }

    fn provide(&mut self, needs: Needs) {
        let client = self.agents[0].unix();
        let wait = |what, is_so: &dyn Fn() -> bool| {
            wait_until(2 * DEADLINE, what, || is_so().then_some(()));
        };
        match needs {
            Needs::Nothing | Needs::Voter | Needs::Agreement | Needs::NewSetting => {}
            Needs::After(line) => self.succeed(line),
            Needs::OpenRun => {
                self.succeed("run a");
                wait("it runs", &|| client.get("/v1/busy").json()[0]["state"] == "running");
            }
            Needs::Failure => {
                let job = json!({"name": "child", "schedule": "* * * * * *", "command": "false"});
                client.post("/v1/jobs", job).expect(201);
                wait("it fails", &|| client.get("/v1/jobs/child").json()["error_count"] != 0);
                self.succeed("job disable child");
                wait("it has ended", &|| client.get("/v1/busy").json() == json!([]));
            }
            Needs::Server | Needs::DeadServer => {
                self.succeed("voters transfer n1");
                wait("n1 is told", &|| client.delete("/v1/voters/n2", "").status == 200);
                // The leader removes the voter, and then adds the learner with another record.
                let learner = || client.get("/v1/voters").json()["learners"][0]["Name"].clone();
                wait("n2 is a learner", &|| learner() == "n2");
            }
            Needs::Survivor => self.agents.iter_mut().for_each(Agent::kill9),
            Needs::Damage => {
                self.agents[0].stop();
                fs::remove_file(self.agents[0].data_dir().join("runs")).expect("it is there");
            }
        }
        if needs == Needs::DeadServer {
            self.agents[1].kill9();
            wait("n2 is gone", &|| client.delete("/v1/members/n2?dry-run", "").status == 200);
        }
    }

    fn command(&self, line: &str) -> Command {
        let agent = &self.agents[0];
        let line = line.replace("DIR", agent.data_dir().to_str().expect("UTF-8"));
        let mut command = command(agent, &line.split(' ').collect::<Vec<_>>());
        command.current_dir(self.files.path()).env("TMPDIR", agent.home());
        command.env("PATH", "/usr/bin:/bin").env("EDITOR", "sed -i s/600/700/");
        command
    }

    #[track_caller]
    fn succeed(&self, line: &str) {
        check_command(&mut self.command(line), 0, &[], &[]);
    }

    /// The contents of the user's files and the journal; of a stopped agent, of all its files.
    fn contents(&mut self) -> BTreeMap<PathBuf, Vec<u8>> {
        let part = if self.agents[0].is_running() { "journal" } else { "" };
        let mut paths = vec![self.files.path().to_owned(), self.agents[0].data_dir().join(part)];
        let mut contents = BTreeMap::new();
        if self.files.path().join("config").exists() {
            // A reload changes no file.
            let problems = self.agents[0].get("/ready").json()["problems"].to_string();
            contents.insert("problems".into(), problems.into_bytes());
        }
        while let Some(path) = paths.pop() {
            paths.extend(fs::read_dir(&path).into_iter().flatten().flatten().map(|e| e.path()));
            contents.insert(path.clone(), fs::read(path).unwrap_or_default());
        }
        contents
    }
}

/// Starts the first `COUNT` of two servers that create a cluster.
fn launch<const COUNT: usize>(directory: &Path) -> [Agent; COUNT] {
    let key = directory.join("key");
    let net = Net::draw();
    make_key(env!("CARGO_BIN_EXE_bellwether").as_ref(), &key);
    let builder = || Agent::builder().flag("--bootstrap-expect", "2");
    std::array::from_fn(|index| net.node(builder(), index + 1, &key).launch())
}

fn two_servers(directory: &Path) -> Vec<Agent> {
    let mut agents = launch::<2>(directory);
    for agent in &mut agents {
        agent.wait_until_listening();
        agent.wait_until_ready();
    }
    agents.into()
}

fn newcomer(directory: &Path) -> Agent {
    let [mut agent] = launch(directory);
    agent.wait_until_listening();
    agent.stop();
    // It may still be starting, and creating its files.
    agent.kill9_launcher();
    fs::write(agent.data_dir().join("genesis-agreed"), "").expect("room");
    agent
}

#[test]
fn each_command_that_changes_something_has_an_example() {
    // These need a service manager or cron. `setup.rs` and `migrate.rs` have their dry runs.
    let is_setup = |name| ["cluster init", "cluster join", "migrate cron"].contains(&name);
    for command in commands().filter(|it| it.effect == Effect::Changes && !is_setup(it.name)) {
        let start = format!("{} ", command.name);
        let has_example = EXAMPLES.iter().any(|(line, _)| format!("{line} ").starts_with(&start));
        assert!(has_example, "{}", command.name);
    }
}

/// A dry run or a foreign option changes nothing, but the line itself does.
fn check_example(line: &str, needs: Needs) {
    let mut stage = Stage::new(needs);
    let before = stage.contents();
    let dry = stage.command(line).arg("--dry-run").output().expect("it starts");
    let said = String::from_utf8([dry.stdout, dry.stderr].concat()).expect("UTF-8");
    assert!(dry.status.success() && said.contains("would "), "{line}: {said}");
    for wrong in ["--no-header", "--dryrun"] {
        check_command(stage.command(line).arg(wrong), 2, &[], &["is not an option of"]);
    }
    let after = stage.contents();
    let changed =
        before.keys().chain(after.keys()).find(|path| before.get(*path) != after.get(*path));
    assert_eq!(changed, None, "{line} --dry-run");
    stage.succeed(line);
    wait_until(DEADLINE, line, || (stage.contents() != before).then_some(()));
}

#[test]
fn a_dry_run_or_a_foreign_option_changes_nothing_but_the_line_itself_does() {
    for (line, needs) in EXAMPLES.iter().filter(|(_, needs)| !needs.is_cluster()) {
        check_example(line, *needs);
    }
}

/// An election also writes to the journal. With this name, `tests/run.sh` runs the test while the
/// leader has enough processor time.
mod cluster {
    use super::{EXAMPLES, check_example};

    #[test]
    fn a_dry_run_or_a_foreign_option_changes_nothing_but_the_line_itself_does() {
        for (line, needs) in EXAMPLES.iter().filter(|(_, needs)| needs.is_cluster()) {
            check_example(line, *needs);
        }
    }
}
