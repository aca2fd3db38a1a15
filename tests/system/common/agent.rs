//! A running agent, and how it is started.

use super::client::{Client, Reply};
use super::host::{self, isolated};
use super::keeper::Keeper;
use super::log::Log;
use super::process::{self, Pid};
use super::{DEADLINE, wait_until};
use std::fmt;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// The environment variable that marks an agent, with its id, for [`super::leftovers`].
pub(crate) const MARK: &str = "BELLWETHER_TEST";
/// Most tests of clusters want a job on each node, so their agents have `all` in this variable.
pub(crate) const DEFAULT_RUN_ON: &str = "BELLWETHER_DEFAULT_RUN_ON";

/// The part that identifies the log line with the address of the agent.
const LISTENING: &str = r#"msg="listening""#;

/// The program that was built with the tests. `BENCH_PROGRAM` names another one, so that two
/// versions can be compared.
pub(crate) fn program() -> PathBuf {
    let other = std::env::var_os("BENCH_PROGRAM").map(PathBuf::from);
    other.unwrap_or_else(|| env!("CARGO_BIN_EXE_bellwether").into())
}

/// Fails a benchmark in a build with the hooks for tests, which cost time.
pub(crate) fn refuse_test_hooks() {
    if bellwether::fault::HAS_HOOKS {
        panic!("this build has the hooks of the unit tests; add -p bellwether");
    }
}

/// The arguments and the environment for an agent. The environment contains only the mark, what
/// [`isolated`] sets, and the variables that [`Builder::env`] adds.
#[derive(Clone, Debug)]
pub(crate) struct Builder {
    program: PathBuf,
    stand_in: Option<String>,
    through: Option<String>,
    flags: Vec<String>,
    env: Vec<(String, String)>,
    data_dir: Option<PathBuf>,
}

impl Builder {
    /// Adds a flag with its value, as in `.flag("--node-name", "a")`.
    pub(crate) fn flag(mut self, name: &str, value: &str) -> Self {
        self.flags.extend([name.to_owned(), value.to_owned()]);
        self
    }

    /// Adds arguments as they are.
    pub(crate) fn args<'a>(mut self, args: impl IntoIterator<Item = &'a str>) -> Self {
        self.flags.extend(args.into_iter().map(str::to_owned));
        self
    }

    /// Sets an environment variable of the agent.
    pub(crate) fn env(mut self, name: &str, value: &str) -> Self {
        self.env.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Gives the agent the wall clock of libfaketime, which the variable `name` configures.
    pub(crate) fn fake_time(self, name: &str, value: &str) -> Self {
        let found = Command::new("faketime").args(["-f", "+0", "printenv", "LD_PRELOAD"]).output();
        let library = String::from_utf8(found.expect("faketime runs").stdout).expect("a path");
        self.env("LD_PRELOAD", library.trim())
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
            .env(name, value)
    }

    /// Puts the wall clock two minutes back until [`Agent::stop_in_the_past`]. No job is late in
    /// less than a minute, and this saves that wait. It needs the program `faketime`. The launcher
    /// keeps the real clock, so store jobs in the past, but run them afterwards.
    pub(crate) fn in_the_past(self) -> Self {
        self.fake_time("FAKETIME", "-2m")
    }

    /// Uses the data directory `dir`, which may be missing, instead of a new one. It is not removed
    /// after the test.
    pub(crate) fn data_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        self.data_dir = Some(dir.into());
        self
    }

    /// Runs this shell script instead of the agent; its `$1` is the data directory. For tests of
    /// the harness.
    pub(crate) fn stand_in(mut self, script: &str) -> Self {
        self.stand_in = Some(script.to_owned());
        self
    }

    /// Starts the agent through this shell script, which must end with `exec "$@"`. It can change
    /// what the agent inherits: limits, descriptors, the user.
    pub(crate) fn through(mut self, script: &str) -> Self {
        self.through = Some(script.to_owned());
        self
    }

    /// Runs this program instead of the one that was built with the tests.
    pub(crate) fn program(mut self, program: impl Into<PathBuf>) -> Self {
        self.program = program.into();
        self
    }

    /// Starts the agent, and waits until it is ready to run jobs.
    #[track_caller]
    pub(crate) fn start(self) -> Agent {
        let mut agent = self.launch();
        agent.wait_until_listening();
        agent.wait_until_ready();
        agent
    }

    /// Starts the agent without waiting.
    #[track_caller]
    pub(crate) fn launch(self) -> Agent {
        // Some tests raise this limit. What an agent inherits must not depend on their order.
        process::raise_descriptors();
        let home = tempfile::Builder::new().prefix("bellwether-test-").tempdir();
        let home = home.expect("a directory for the test can be made");
        let data_dir = self.data_dir.clone().unwrap_or_else(|| {
            let fresh = home.path().join("data");
            fs::create_dir(&fresh).expect("a data directory can be made");
            fresh
        });
        let log = Log::default();
        let mut agent =
            Agent { builder: self, home, data_dir, log, starts: Vec::new(), mark: 0, http: None };
        agent.spawn();
        agent
    }

    fn command(&self, home: &Path, data_dir: &Path, id: &str) -> Command {
        let mut command;
        match (&self.stand_in, &self.through) {
            (Some(script), _) => {
                command = isolated("/bin/sh");
                command.args(["-c", script, "stand-in"]).arg(data_dir);
            }
            (None, through) => {
                command = match through {
                    None => isolated(&self.program),
                    Some(script) => {
                        let mut shell = isolated("/bin/sh");
                        shell.args(["-c", script, "through"]).arg(&self.program);
                        shell
                    }
                };
                command.args(["agent", "--http-addr", "127.0.0.1:0", "--data-dir"]).arg(data_dir);
            }
        }
        command.args(&self.flags).current_dir(home).stdin(Stdio::null());
        command.env(MARK, id).env("RUST_BACKTRACE", "1").env(DEFAULT_RUN_ON, "all");
        // The host of a benchmark, or one that a test builds, may have a real `sendmail`.
        command.env("BELLWETHER_DEFAULT_NOTIFY_MAIL", "none");
        for (name, value) in &self.env {
            if name == "LD_PRELOAD"
                && let Some(library) = host::library()
            {
                command.env(name, format!("{library}:{value}"));
            } else {
                command.env(name, value);
            }
        }
        command
    }
}

/// An agent with its directory. When this is dropped, the agent, its launcher, its jobs and all
/// their descendants are killed. If the test fails, the log is printed.
pub(crate) struct Agent {
    builder: Builder,
    /// One keeper for each start. The last one belongs to the current agent; processes of earlier
    /// agents may still run.
    starts: Vec<Keeper>,
    home: TempDir,
    data_dir: PathBuf,
    log: Log,
    /// The first line of the log that the current agent may have written.
    mark: usize,
    http: Option<SocketAddr>,
}

impl Agent {
    /// Starts an agent with the default settings, and waits until it is ready to run jobs.
    #[track_caller]
    pub(crate) fn start() -> Self {
        Self::builder().start()
    }

    /// A builder for an agent with other flags, environment variables or an existing directory.
    pub(crate) fn builder() -> Builder {
        Builder {
            program: program(),
            stand_in: None,
            through: None,
            flags: Vec::new(),
            env: Vec::new(),
            data_dir: None,
        }
    }

    /// Kills the agent with SIGKILL. Its launcher and its jobs continue.
    #[track_caller]
    pub(crate) fn kill9(&mut self) {
        self.signal(libc::SIGKILL);
        self.wait();
    }

    /// Stops the agent with SIGTERM, waits until it has ended, and returns its exit status.
    #[track_caller]
    pub(crate) fn stop(&mut self) -> ExitStatus {
        self.signal(libc::SIGTERM);
        self.wait()
    }

    /// Stops an agent of [`Builder::in_the_past`]. Its next start has the real clock.
    #[track_caller]
    pub(crate) fn stop_in_the_past(&mut self) {
        // If it is killed, libfaketime leaves a semaphore that fails the next one with that PID.
        self.stop();
        self.builder.env.retain(|(name, _)| name != "LD_PRELOAD");
    }

    /// Restarts the agent with the same flags and data, and waits until it is ready. Stops it first
    /// if it is running.
    #[track_caller]
    pub(crate) fn restart(&mut self) {
        if self.is_running() {
            self.stop();
        }
        self.spawn();
        self.wait_until_listening();
        self.wait_until_ready();
    }

    /// Starts the agent again after [`Agent::kill9`] or [`Agent::stop`], without waiting.
    #[track_caller]
    pub(crate) fn relaunch(&mut self) {
        assert!(!self.is_running(), "an agent that runs cannot be started again");
        self.spawn();
    }

    /// Adds a flag for the next start.
    pub(crate) fn add_flag(&mut self, name: &str, value: &str) {
        self.builder.flags.extend([name.to_owned(), value.to_owned()]);
    }

    /// Sends a signal to the agent, which must run.
    #[track_caller]
    pub(crate) fn signal(&mut self, signal: libc::c_int) {
        assert!(self.is_running(), "the agent has ended: {:?}", self.current().wait(DEADLINE));
        process::send(self.pid(), signal).expect("a running agent can be signalled");
    }

    /// Waits until the agent has ended, and returns its exit status.
    #[track_caller]
    pub(crate) fn wait(&mut self) -> ExitStatus {
        self.current().wait(DEADLINE).expect("the agent ends within the deadline")
    }

    /// Whether the agent is running.
    pub(crate) fn is_running(&mut self) -> bool {
        self.current().wait(Duration::ZERO).is_none()
    }

    /// Whether the agent has logged its address since its last start.
    pub(crate) fn is_listening(&self) -> bool {
        self.log.wait_for(self.mark, Duration::ZERO, |line| line.contains(LISTENING)).is_some()
    }

    /// Waits for the log line with the address of the agent.
    #[track_caller]
    pub(crate) fn wait_until_listening(&mut self) {
        self.wait_for_log(LISTENING);
        self.note_address();
    }

    /// Notes the address in the newest such line. Log lines of an earlier, killed agent may arrive
    /// after the start of this one.
    fn note_address(&mut self) {
        let line = self.log.newest(self.mark, LISTENING).expect("it has said where it listens");
        let mut words = line.split_whitespace();
        let address = words.find_map(|it| it.strip_prefix("http=").or(it.strip_prefix("https=")));
        let address = address.unwrap_or_else(|| panic!("no http= in {line}"));
        self.http = Some(address.trim_matches('"').parse().expect("an address and a port"));
    }

    /// Waits until the agent is ready to run jobs: `GET /ready` returns 200.
    #[track_caller]
    pub(crate) fn wait_until_ready(&mut self) {
        wait_until(DEADLINE, "the agent is ready", || {
            assert!(self.is_running(), "the agent has ended: {:?}", self.current().wait(DEADLINE));
            let has_tls = self.log.newest(self.mark, LISTENING)?.contains(" https=");
            self.note_address();
            let client = if has_tls { self.unix() } else { self.tcp() };
            let reply = client.try_request("GET", "/ready", &[], None).ok()?;
            (reply.status == 200).then_some(())
        });
    }

    /// Waits until the agent is ready after [`Agent::relaunch`], if that is not known yet.
    #[track_caller]
    pub(crate) fn wait_until_ready_again(&mut self) {
        self.wait_until_listening();
        self.wait_until_ready();
    }

    /// Waits until the agent, since its last start, has logged a line that contains `part`, and
    /// returns the line.
    #[track_caller]
    pub(crate) fn wait_for_log(&mut self, part: &str) -> String {
        match self.log.wait_for(self.mark, DEADLINE, |line| line.contains(part)) {
            Some(line) => line,
            None => panic!("no line with {part} in the log"),
        }
    }

    /// Waits until `GET /ready` returns 200 on the Unix socket. Use this for an agent whose log
    /// can't be read.
    #[track_caller]
    pub(crate) fn wait_until_ready_on_socket(&mut self) {
        let unix = self.unix();
        wait_until(DEADLINE, "the agent is ready", || {
            assert!(self.is_running(), "the agent has ended: {:?}", self.current().wait(DEADLINE));
            let reply = unix.try_request("GET", "/ready", &[], None).ok()?;
            (reply.status == 200).then_some(())
        });
    }

    /// Waits until all writers of the log have ended, and returns the whole log.
    #[track_caller]
    pub(crate) fn whole_log(&self) -> String {
        assert!(self.log.wait_for_end(DEADLINE), "a process keeps the log open");
        self.log()
    }

    /// The whole log, of all starts.
    pub(crate) fn log(&self) -> String {
        self.log.text()
    }

    /// The agent's process number.
    pub(crate) fn pid(&self) -> Pid {
        self.starts.last().expect("it was started").program()
    }

    /// The process number of the launcher, from its file in the data directory.
    #[track_caller]
    pub(crate) fn launcher_pid(&self) -> Pid {
        Self::pid_in(&self.data_dir.join("launcher.pid"))
    }

    #[track_caller]
    fn pid_in(file: &Path) -> Pid {
        wait_until(DEADLINE, "launcher.pid holds a number", || {
            fs::read_to_string(file).ok()?.trim().parse().ok()
        })
    }

    /// Kills the launcher, and waits until it is gone. Its jobs continue.
    #[track_caller]
    pub(crate) fn kill9_launcher(&mut self) {
        let file = self.data_dir.join("launcher.pid");
        self.kill9_launcher_at(&file);
    }

    /// Like [`Agent::kill_launcher`], for a launcher whose data directory has another path.
    #[track_caller]
    pub(crate) fn kill9_launcher_at(&mut self, file: &Path) {
        let pid = Self::pid_in(file);
        assert!(self.owns(pid), "process {pid} of launcher.pid is not of this agent");
        process::send(pid, libc::SIGKILL).expect("the launcher can be killed");
        wait_until(DEADLINE, "the launcher is gone", || (!process::alive(pid)).then_some(()));
    }

    /// Whether `pid` was started by this agent, directly or indirectly.
    pub(crate) fn owns(&self, pid: Pid) -> bool {
        self.starts.iter().any(|keeper| process::descends(pid, keeper.ancestor()))
    }

    /// All processes of this agent except itself and its launcher: the processes of jobs, and
    /// zombies.
    #[track_caller]
    pub(crate) fn others(&self) -> Vec<Pid> {
        let known = [self.pid(), self.launcher_pid()];
        let all = self.starts.iter().flat_map(|keeper| process::below(keeper.ancestor()));
        all.filter(|pid| !known.contains(pid)).collect()
    }

    /// The data directory.
    pub(crate) fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// A directory for the test's own files, removed with the agent.
    pub(crate) fn home(&self) -> &Path {
        self.home.path()
    }

    /// The id by which the agent's processes can be found, see [`super::leftovers`].
    pub(crate) fn id(&self) -> String {
        let name = self.home.path().file_name().expect("a directory has a name");
        name.to_string_lossy().into_owned()
    }

    /// The API over TCP.
    #[track_caller]
    pub(crate) fn tcp(&self) -> Client {
        Client::Tcp(self.address())
    }

    /// The TCP address of the API.
    #[track_caller]
    pub(crate) fn address(&self) -> SocketAddr {
        self.http.expect("wait_until_listening() comes first")
    }

    /// The API over the Unix socket.
    pub(crate) fn unix(&self) -> Client {
        Client::Unix(self.data_dir.join("api.sock"))
    }

    /// Sends a GET request over TCP. The methods below send other requests; [`Client`] has more.
    #[track_caller]
    pub(crate) fn get(&self, path: &str) -> Reply {
        self.tcp().get(path)
    }

    #[track_caller]
    pub(crate) fn post(&self, path: &str, body: impl fmt::Display) -> Reply {
        self.tcp().post(path, body)
    }

    #[track_caller]
    pub(crate) fn patch(&self, path: &str, body: impl fmt::Display) -> Reply {
        self.tcp().patch(path, body)
    }

    #[track_caller]
    pub(crate) fn delete(&self, path: &str, body: impl fmt::Display) -> Reply {
        self.tcp().delete(path, body)
    }

    #[track_caller]
    pub(crate) fn raw(&self, bytes: &[u8]) -> Vec<u8> {
        self.tcp().raw(bytes)
    }

    #[track_caller]
    fn spawn(&mut self) {
        self.mark = self.log.len();
        self.http = None;
        let mut command = self.builder.command(self.home.path(), &self.data_dir, &self.id());
        let (reader, writer) = io::pipe().expect("a pipe for the log");
        let second = writer.try_clone().expect("a second end of the pipe");
        command.stdout(writer).stderr(second);
        match Keeper::start(command) {
            Ok(keeper) => self.starts.push(keeper),
            Err(error) => panic!("{:?} does not start: {error}", self.builder.program),
        }
        self.log.collect(reader);
    }

    fn current(&mut self) -> &mut Keeper {
        self.starts.last_mut().expect("it was started")
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        let id = self.id();
        self.starts.clear();
        let left = process::leftovers(&id);
        if std::thread::panicking() {
            self.log.wait_for_end(DEADLINE);
            eprintln!("---- log of agent {id}\n{}\n---- left over: {left:?}", self.log());
            return;
        }
        assert!(left.is_empty(), "the agent {id} left processes behind: {left:?}");
    }
}
