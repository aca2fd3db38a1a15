//! Three servers, and workers that all have the same job files.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;

use crate::common::{Agent, Builder, Net, leader_of, wait_until};

/// Many agents share the processors.
pub(super) const SETTLES_WITHIN: Duration = Duration::from_mins(2);
const SERVERS: usize = 3;

/// The workers are called `n4`, `n5` and so on.
pub(super) struct Fleet {
    pub(super) workers: Vec<Agent>,
    pub(super) servers: Vec<Agent>,
    net: Net,
    home: TempDir,
}

impl Fleet {
    /// Starts the servers.
    pub(super) fn new(adapt: impl Fn(Builder) -> Builder) -> Self {
        let home = tempfile::tempdir().expect("a directory can be made");
        let net = Net::draw();
        let servers = net.found(SERVERS, home.path(), adapt);
        let fleet = Self { workers: Vec::new(), servers, net, home };
        fs::create_dir(fleet.path("jobs.d")).expect("room");
        restrict(&fleet.path("jobs.d"), 0o755);
        fleet
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// Writes a file for the workers that are started later.
    pub(super) fn write_file(&self, name: &str, text: &str) {
        let path = self.path("jobs.d").join(name);
        fs::write(&path, text).expect("room");
        restrict(&path, 0o644);
    }

    /// Starts one more worker, and waits until it is ready.
    pub(super) fn add_worker(&mut self, agent: Builder) {
        let jobs_dir = self.path("jobs.d").display().to_string();
        let agent = agent.args(["--server=false"]).flag("--jobs-dir", &jobs_dir);
        let number = SERVERS + self.workers.len() + 1;
        let mut worker = self.net.node(agent, number, &self.path("key")).launch();
        worker.wait_until_ready_again();
        self.workers.push(worker);
    }

    /// Restarts all nodes, which must be of [`Builder::in_the_past`], with the real clock.
    pub(super) fn restart_in_the_present(&mut self) {
        let mut agents = Vec::from_iter(self.workers.iter_mut().chain(&mut self.servers));
        for agent in &mut agents {
            agent.stop_in_the_past();
        }
        for agent in &mut agents {
            agent.relaunch();
        }
        for agent in &mut agents {
            agent.wait_until_ready_again();
        }
    }

    pub(super) fn leader(&self) -> &Agent {
        &self.servers[leader_of(&self.servers)]
    }

    pub(super) fn follower(&self) -> &Agent {
        &self.servers[(leader_of(&self.servers) + 1) % SERVERS]
    }

    /// The names of the jobs that `query` selects.
    pub(super) fn names(&self, query: &str) -> Vec<String> {
        let jobs = self.leader().unix().get(&format!("/v1/jobs?fields=name&{query}"));
        let jobs = jobs.expect(200).json();
        let name = |job: &Value| job["name"].as_str().expect("a name").to_owned();
        jobs.as_array().expect("a list").iter().map(name).collect()
    }

    /// Waits until `query` selects so many jobs.
    #[track_caller]
    pub(super) fn wait_for_jobs(&self, query: &str, count: usize) {
        let what = format!("{count} jobs have {query}");
        wait_until(SETTLES_WITHIN, &what, || (self.names(query).len() == count).then_some(()));
    }

    /// A shell command that notes each of its starts, and fails while the job is broken.
    pub(super) fn command(&self) -> String {
        let home = self.home.path().display();
        format!(
            "echo $BELLWETHER_JOB_NAME $BELLWETHER_SCHEDULED_FOR >> {home}/starts; echo working; \
             ! cat {home}/broken-$BELLWETHER_JOB_NAME 2> /dev/null"
        )
    }

    /// From now on, `job` prints `cause` and fails.
    pub(super) fn break_job(&self, job: &str, cause: &str) {
        fs::write(self.path(&format!("broken-{job}")), format!("{cause}\n")).expect("room");
    }

    pub(super) fn repair(&self, job: &str) {
        fs::remove_file(self.path(&format!("broken-{job}"))).expect("it was broken");
    }

    /// The due time of each start of `job`, as its command has noted them.
    pub(super) fn starts(&self, job: &str) -> Vec<String> {
        let lines = fs::read_to_string(self.path("starts")).unwrap_or_default();
        let own = lines.lines().filter_map(|line| line.strip_prefix(job)?.strip_prefix(' '));
        own.map(str::to_owned).collect()
    }
}

/// An agent takes no file that others may change.
fn restrict(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("it is ours");
}

/// The keys of a schedule that is not due during a test.
pub(super) fn nightly() -> String {
    let hour = (bellwether::sys::clock::now().wall.second().0 / 3_600 + 3) % 24;
    format!("schedule = 0 {hour} * * *\ntimezone = UTC")
}
