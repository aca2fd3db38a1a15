//! What a run writes to the device, and how many changes one connection makes durable, on ext4 with
//! a journal. Each agent has a loop device of its own, so this needs root. The program in
//! `BENCH_BASE` is measured at the same time.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use bellwether_needs::is_root;
use serde_json::json;
use tempfile::TempDir;

use super::lateness::unix_time;
use super::load::pass;
use super::numbers::Spread;
use super::posts;
use crate::common::{Agent, program};

const DISK_BYTES: u64 = 2 << 30;
/// No run is open in this second.
const QUIET_SECOND: u64 = 56;
const SHORT: &str = "echo done";
const LONG: &str = "echo begun; sleep 3";
/// A number of jobs and their command. Each job is due in its own second of the minute. Runs that
/// are close together share the commits of the file system's journal.
const CASES: [(u64, &str); 4] = [(1, SHORT), (1, LONG), (50, SHORT), (50, LONG)];

/// An agent whose data directory is alone on its device.
struct Host {
    agent: Agent,
    disk: LoopDisk,
}

struct LoopDisk {
    dir: TempDir,
    /// The name of the device, such as `loop0`.
    device: String,
}

pub(crate) fn measure(runs: usize) {
    if !is_root() {
        return println!("\nwrites to the device: left out, because loop devices need root");
    }
    let mut programs = vec![program()];
    programs.extend(std::env::var_os("BENCH_BASE").map(PathBuf::from));
    println!("\non ext4 with a journal");
    measure_runs(&programs, runs);
    let hosts = Vec::from_iter(programs.iter().map(|program| Host::start(program)));
    let rates = |_| hosts.iter().map(|host| posts::rate_of_one_connection(&host.agent)).collect();
    print("POST/s on one connection", &Vec::from_iter((0..runs).map(rates)));
}

fn measure_runs(programs: &[PathBuf], minutes: usize) {
    let mut hosts = Vec::new();
    for (jobs, command) in CASES {
        for program in programs {
            let host = Host::start(program);
            host.add_jobs(jobs, command);
            hosts.push(host);
        }
    }
    // The first minute includes the creation of the jobs and of the file system.
    pass(Duration::from_mins(1));
    let mut counts = Vec::new();
    for _ in 0..=minutes {
        let now = unix_time().as_secs();
        pass(Duration::from_secs(60 - (now - QUIET_SECOND) % 60));
        counts.push(Vec::from_iter(hosts.iter().map(|host| (host.runs(), host.disk.written_kb()))));
    }
    for (number, (jobs, command)) in CASES.into_iter().enumerate() {
        let mut trials = Vec::new();
        for [before, after] in counts.array_windows() {
            let of_case = number * programs.len()..(number + 1) * programs.len();
            let per_run = of_case.map(|host| {
                assert_eq!(after[host].0 - before[host].0, jobs, "each job has run once");
                (after[host].1 - before[host].1) / jobs as f64
            });
            trials.push(per_run.collect());
        }
        print(&format!("kB for one of {jobs} `{command}`"), &trials);
    }
}

/// Each trial has the figure of this program, and perhaps that of the base.
fn print(name: &str, trials: &[Vec<f64>]) {
    print!("{name:40} {}", Spread::of(trials.iter().map(|trial| trial[0])));
    if trials[0].len() > 1 {
        print!(", / base: {}", Spread::of(trials.iter().map(|trial| trial[0] / trial[1])));
    }
    println!();
}

impl Host {
    fn start(program: &Path) -> Self {
        let disk = LoopDisk::new();
        let data = disk.mount_point().join("data");
        Self { agent: Agent::builder().program(program).data_dir(data).start(), disk }
    }

    fn add_jobs(&self, count: u64, command: &str) {
        for second in 1..=count {
            let job = json!({
                "name": format!("job-{second}"), "schedule": format!("{second} * * * * *"),
                "shell": true, "command": command,
            });
            self.agent.post("/v1/jobs", job).expect(201);
        }
    }

    fn runs(&self) -> u64 {
        let jobs = self.agent.get("/v1/jobs").expect(200).json();
        let jobs = jobs.as_array().expect("a list");
        jobs.iter().map(|job| job["success_count"].as_u64().expect("a count")).sum()
    }
}

impl LoopDisk {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let image = dir.path().join("image");
        File::create(&image).and_then(|file| file.set_len(DISK_BYTES)).expect("there is room");
        // Otherwise the kernel would write the tables during the measurement.
        let eager = "lazy_itable_init=0,lazy_journal_init=0";
        run(Command::new("mkfs.ext4").args(["-q", "-b", "4096", "-E", eager]).arg(&image));
        let path = run(Command::new("losetup").args(["--find", "--show"]).arg(&image));
        let disk = Self { dir, device: path.trim().trim_start_matches("/dev/").to_owned() };
        fs::create_dir(disk.mount_point()).expect("it is new");
        run(Command::new("mount").arg(path.trim()).arg(disk.mount_point()));
        // The device goes as soon as it is unmounted.
        run(Command::new("losetup").args(["--detach", path.trim()]));
        disk
    }

    fn mount_point(&self) -> PathBuf {
        self.dir.path().join("mounted")
    }

    /// All that has reached the device, after what is still in memory has done so.
    fn written_kb(&self) -> f64 {
        run(Command::new("sync").arg("--file-system").arg(self.mount_point()));
        let stat = fs::read_to_string(format!("/sys/block/{}/stat", self.device));
        let stat = stat.expect("it is a block device");
        let sectors = stat.split_whitespace().nth(6).expect("the seventh field");
        sectors.parse::<f64>().expect("a number") * 512.0 / 1_000.0
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        run(Command::new("umount").arg("--lazy").arg(self.mount_point()));
    }
}

fn run(command: &mut Command) -> String {
    let output = command.output().expect("it is installed");
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}
