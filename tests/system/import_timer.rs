//! `bellwether import timer` finds units as systemd does, and prints a file that an agent takes.

use crate::common::{Agent, isolated, program};
use std::fs;
use std::os::unix::fs::symlink;
use tempfile::TempDir;

const DAILY: &str = "[Timer]\nOnCalendar=daily\n[Install]\nWantedBy=timers.target\n";
const SERVICE: &str = "[Service]\nType=oneshot\nExecStart=/bin/true\n";
const AT_4: &str = "[Timer]\nOnCalendar=\nOnCalendar=4:00\n";
const ALSO_5: &str = "[Timer]\nOnCalendar=5:00\n";

/// A host whose units are in `etc` and `lib`.
struct Host(TempDir);

struct Printed {
    code: i32,
    out: String,
    err: String,
}

impl Host {
    /// Has the timers `a-b` and `t@` with their services, and `files`. `-> PATH` makes a link.
    fn with(files: &[(&str, &str)]) -> Self {
        let host = Self(TempDir::new().expect("room"));
        for stem in ["a-b", "t@"] {
            host.write(&format!("lib/{stem}.timer"), DAILY);
            host.write(&format!("lib/{stem}.service"), SERVICE);
        }
        for (path, text) in files {
            host.write(path, text);
        }
        host
    }

    fn write(&self, path: &str, text: &str) {
        let path = self.0.path().join(path);
        fs::create_dir_all(path.parent().expect("a directory")).expect("room");
        match text.strip_prefix("-> ") {
            Some(target) => symlink(target, path).expect("room"),
            None => fs::write(path, text).expect("room"),
        }
    }

    fn run(&self, line: &str, address: &str) -> Printed {
        let output = isolated(program())
            .args(line.split(' '))
            .current_dir(self.0.path())
            .envs([("SYSTEMD_UNIT_PATH", "etc:lib"), ("TZ", "UTC"), ("BELLWETHER_ADDR", address)])
            .output()
            .expect("it starts");
        let [out, err] =
            [output.stdout, output.stderr].map(|it| String::from_utf8(it).expect("text"));
        Printed { code: output.status.code().expect("it exits"), out, err }
    }

    /// Imports without an agent, and checks the output by the rules of its destination.
    fn import(&self, args: &str) -> Printed {
        let nobody = self.0.path().join("no.sock").display().to_string();
        let printed = self.run(&format!("import timer {args}"), &nobody);
        self.write("out.conf", &printed.out);
        let rules = if args.contains("--node") { "" } else { "--jobs-dir " };
        let checked = self.run(&format!("job check {rules}out.conf"), &nobody);
        let is_refused = printed.out.is_empty();
        assert_eq!(checked.out.contains("the file is empty"), is_refused, "{}", checked.out);
        let code = i32::from(is_refused);
        assert_eq!((checked.code, &*checked.err), (code, ""), "{}{}", printed.out, checked.out);
        printed
    }
}

/// Checks the services and schedules, the exit code, and a part of the messages.
#[track_caller]
fn check(files: &[(&str, &str)], args: &str, jobs: &str, code: i32, message: &str) {
    let Printed { code: found, out, err } = Host::with(files).import(args);
    let values =
        out.lines().filter_map(|it| it.strip_prefix("unit = ").or(it.strip_prefix("schedule = ")));
    assert_eq!((&*values.collect::<Vec<_>>().join(" "), found), (jobs, code), "{err}");
    assert!(err.contains(message), "{err}");
}

#[test]
fn a_name_is_looked_up_as_systemd_does() {
    let finds = |files: &[(&str, &str)], name, jobs| check(files, name, jobs, 0, " 0 remarks");
    finds(&[], "a-b", "a-b.service 0 0 * * *");
    finds(&[("etc/a-b.timer", ALSO_5)], "a-b.timer", "a-b.service 0 5 * * *");
    let both = [("lib/a-b.timer.d/1.conf", AT_4), ("etc/a-b.timer.d/2.conf", ALSO_5)];
    finds(&both, "a-b", "a-b.service 0 4,5 * * *");
    let reset = [("lib/a-.timer.d/2.conf", AT_4), ("etc/timer.d/1.conf", ALSO_5)];
    finds(&reset, "a-b", "a-b.service 0 4 * * *");
    let hidden = [("lib/a-b.timer.d/1.conf", AT_4), ("etc/a-b.timer.d/1.conf", "-> /dev/null")];
    finds(&hidden, "a-b", "a-b.service 0 0 * * *");
    let others = [("etc/a-b.timer.d/1.conf~", AT_4), ("etc/a-b.timer.d/.1.conf", AT_4)];
    finds(&others, "a-b", "a-b.service 0 0 * * *");
    let instance = [("lib/t@.timer.d/1.conf", AT_4), ("lib/t@x.timer.d/1.conf", ALSO_5)];
    finds(&instance, "t@x t@y", "t@x.service 0 0,5 * * * t@y.service 0 4 * * *");
    finds(
        &[("etc/t@.timer", "[Timer]\nOnCalendar=%i")],
        "t@weekly",
        "t@weekly.service 0 0 * * MON",
    );
    let alias = [("etc/c.timer", "-> ../lib/a-b.timer"), ("etc/c.timer.d/1.conf", AT_4)];
    finds(&alias, "c", "a-b.service 0 4 * * *");
    finds(
        &[("etc/a-b.timer", "-> ../opt/c.timer"), ("opt/c.timer", AT_4)],
        "a-b",
        "a-b.service 0 4 * * *",
    );
}

#[test]
fn a_file_is_read_with_what_is_beside_it() {
    let files =
        [("git/c.timer", DAILY), ("git/c.timer.d/1.conf", AT_4), ("git/c.service", SERVICE)];
    check(&files, "git/c.timer", "c.service 0 4 * * *", 0, " 0 remarks");
    check(&[("c.timer", DAILY)], "c.timer", "c.service 0 0 * * *", 0, "c.service is not beside");
    check(&[("systemd/user/c.timer", DAILY)], "systemd/user/c.timer", "", 0, "a unit of a user");
    check(&[], "lib/t@x.timer", "t@x.service 0 0 * * *", 0, " 0 remarks");
    let changed = [("etc/a-b.timer.d/1.conf", AT_4)];
    check(
        &changed,
        "lib/a-b.timer",
        "a-b.service 0 0 * * *",
        0,
        "etc/a-b.timer.d/1.conf; to import",
    );
}

#[test]
fn a_timer_that_is_left_out_does_not_stop_the_others() {
    let leaves = |files: &[(&str, &str)], name: &str, why| {
        check(files, &format!("t@x {name}"), "t@x.service 0 0 * * *", 0, why);
    };
    leaves(&[("etc/a-b.timer", "-> /dev/null")], "a-b", "a-b.timer: left out: it is masked");
    leaves(&[("etc/a-b.service", "")], "a-b", "left out: a-b.service: it is masked");
    leaves(&[("etc/c.timer", DAILY)], "c", "left out: this host has no c.service");
    leaves(&[("etc/a-.service.d/1.conf", "[Service]\nRestart=always")], "a-b", "has Restart");
    leaves(&[], "t@", "name an instance");
    leaves(&[], "t@x.timer", "1 job, 1 timer left out");
}

#[test]
fn a_timer_that_cannot_be_read_fails_the_import_but_not_the_other_timers() {
    let fails = |files: &[(&str, &str)], name: &str, why| {
        check(files, &format!("{name} t@x"), "t@x.service 0 0 * * *", 1, why);
        check(files, name, "", 1, why);
    };
    fails(&[], "c", "this host has no c.timer");
    fails(&[], "c.service", "this host has no c.timer");
    fails(&[], "a;b", "is not the name of a unit");
    fails(&[], "git/c.timer", "no such file");
    fails(&[], "lib/a-b.service", "ends in .timer");
    fails(&[("etc/c.timer/x", "")], "c", "regular file");
    fails(&[("etc/c.timer", "-> d.timer"), ("etc/d.timer", "-> c.timer")], "c", "8 aliases");
    fails(&[("etc/c.timer", &"#".repeat((256 << 10) + 1))], "c", "larger than 262144 bytes");
    let paths: Vec<String> = (0..65).map(|it| format!("etc/a-b.timer.d/{it}.conf")).collect();
    fails(&Vec::from_iter(paths.iter().map(|path| (&**path, ""))), "a-b", "64 drop-ins");
    check(&[], &["a-b"; 1_001].join(" "), "", 2, "at most 1000 timers");
    check(&[], "--node a/b a-b", "", 2, "--node: ");
}

#[test]
fn all_timers_are_the_enabled_ones() {
    let enabled = [
        ("etc/timers.target.wants/a-b.timer", "-> ../../lib/a-b.timer"),
        ("lib/timers.target.wants/t@x.timer", "-> ../t@.timer"),
        ("lib/other.timer", DAILY),
    ];
    check(&enabled, "--all", "a-b.service 0 0 * * * t@x.service 0 0 * * *", 0, "2 jobs");
    check(&enabled, "--all a-b", "", 2, "either the names of timers, or --all");
}

#[test]
fn a_link_beside_a_service_counts_like_its_line() {
    let link = |dir| (dir, "-> ../../lib/a-b.timer");
    let wants = [link("etc/a-b.service.wants/a-b.timer")];
    check(&wants, "a-b", "a-b.service 0 0 * * *", 0, "each run would start the timer again");
    check(&[link("etc/a-b.service.requires/a-b.timer")], "a-b", "", 0, "needs its timer");
}

#[test]
fn a_timer_that_cannot_be_disabled_is_masked() {
    let out = Host::with(&[("lib/a-b.timer", AT_4)]).import("a-b t@x").out;
    for line in
        ["units = a-b.service, t@x.service", "mask --now a-b.timer", "disable --now t@x.timer"]
    {
        assert!(out.contains(line), "{line}: {out}");
    }
}

#[test]
fn the_example_of_the_manual_is_what_the_command_prints() {
    let page = include_str!("../../docs/timers.md");
    let mut blocks = page.split("```ini\n").skip(1).filter_map(|rest| rest.split("```").next());
    let timer = blocks.next().expect("a timer");
    let host = Host::with(&[("lib/backup.timer", timer), ("lib/backup.service", SERVICE)]);
    let out = host.import("backup").out;
    assert!(out.ends_with(&format!("{}\n", blocks.next().expect("a job"))), "{out}");
}

#[test]
fn applied_jobs_run_on_one_node_by_default() {
    let agent = Agent::builder().env(crate::common::DEFAULT_RUN_ON, "").start();
    let host = Host::with(&[]);
    for args in ["a-b", "--node db1 a-b"] {
        host.import(args);
        let applied = host.run("job apply -f out.conf", &format!("http://{}", agent.address()));
        assert_eq!(applied.code, 0, "{}", applied.err);
    }
    assert_eq!(agent.get("/v1/jobs/a-b").json()["run_on"], "any");
    let pinned = agent.get("/v1/jobs/a-b.db1").json();
    assert_eq!([&pinned["tags"]["node"], &pinned["unit"]], ["db1", "a-b.service"]);
}
