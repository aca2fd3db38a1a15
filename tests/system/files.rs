//! Jobs that files define, with real agents and the commands of their manual. `make vm-test` tries
//! the package with Ansible.

use crate::common::commands::{command, wait_for_rows, wait_for_text};
use crate::common::{
    Agent, Builder, DEADLINE, Net, isolated, leader_of, make_key, pass, program, wait_until,
};
use serde_json::{Value, json};
use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tempfile::TempDir;

const MANUAL: &str = include_str!("../../docs/files.md");

/// A directory like `/etc/bellwether`.
struct Etc(TempDir);

impl Etc {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let etc = Self(dir);
        etc.run(None, "mkdir -m 755 jobs.d cron.d", 0, &[]);
        etc
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn agent(&self, agent: Builder) -> Builder {
        let dir = |name| self.path().join(name).display().to_string();
        agent.flag("--jobs-dir", &dir("jobs.d")).flag("--cron-dir", &dir("cron.d"))
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path().join(name), text).expect("room");
        self.run(None, &format!("chmod 644 {name}"), 0, &[]);
    }

    /// Runs `script` there, checks its exit code and parts of what it says, and returns its output.
    /// `reload` stands for the reload of `agent`.
    #[track_caller]
    fn run(&self, agent: Option<&Agent>, script: &str, code: i32, parts: &[&str]) -> String {
        let program = program();
        let bin = program.parent().expect("a directory").display().to_string();
        let data = agent.map_or(self.path(), Agent::data_dir);
        let script = script.replace("/etc/bellwether", &self.path().display().to_string());
        let whole = format!("reload() {{ bellwether reload --data-dir $DIR; }}\n{script}");
        let mut shell = isolated("/bin/sh");
        shell.args(["-ec", &whole]).current_dir(self.path()).stdin(Stdio::null());
        shell.env("PATH", bin + ":/usr/bin:/bin").env("DIR", data);
        let got = shell.env("BELLWETHER_ADDR", data.join("api.sock")).output().expect("a shell");
        let out = String::from_utf8_lossy(&got.stdout).into_owned();
        let all = format!("{out}{}", String::from_utf8_lossy(&got.stderr));
        assert_eq!(got.status.code(), Some(code), "{script}: {all}");
        for part in parts {
            assert!(all.contains(part), "{script}: no {part:?} in {all}");
        }
        out
    }
}

/// The block of code with this number, from 0, in the section of the manual with this heading.
pub(crate) fn recipe(heading: &str, number: usize) -> &'static str {
    let section = MANUAL.split_once(&format!("## {heading}\n")).expect("the heading").1;
    let block = section.split("```").nth(1 + 2 * number).expect("the block");
    block.split_once('\n').expect("its language").1
}

/// Starts the server `n1` alone. Its key is the new file `key` in `etc`.
fn first_server(net: &Net, agent: Builder, etc: &Etc) -> Agent {
    let key = etc.path().join("key");
    make_key(&program(), &key);
    let agent = agent.flag("--node-name", "n1").flag("--bind-addr", &net.address(1));
    agent.flag("--encrypt-file", &key.display().to_string()).start()
}

fn names(agent: &Agent) -> String {
    let jobs = agent.unix().get("/v1/jobs?consistent").expect(200).json();
    let names = jobs.as_array().expect("a list").iter().filter_map(|job| job["name"].as_str());
    names.collect::<Vec<_>>().join(" ")
}

fn wait_for_names(agent: &Agent, wanted: &str) {
    wait_until(DEADLINE, wanted, || (names(agent) == wanted).then_some(()));
}

#[test]
fn the_same_file_on_a_server_and_a_worker_defines_jobs_for_each() {
    let etc = Etc::new();
    let others = Etc::new();
    let net = Net::draw();
    etc.write("jobs.d/backup.conf", recipe("Define a job", 0));
    let server = first_server(&net, etc.agent(Agent::builder()), &others);
    others.write("jobs.d/backup.conf", recipe("Define a job", 0));
    let worker = others.agent(Agent::builder().args(["--server=false"]));
    let claimant = Agent::builder().args(["--server=false", "--tag", "node=n2"]);
    let mut claimant = net.node(claimant, 3, &others.path().join("key")).launch();
    claimant.wait_until_ready_on_socket();
    let mut worker = net.node(worker, 2, &others.path().join("key")).launch();
    worker.wait_until_ready_on_socket();
    wait_for_names(&server, "dump.n1 dump.n2 upload.n1 upload.n2");
    etc.run(Some(&server), recipe("Define a job", 1), 0, &["upload.n2"]);
    // No other job reaches the node that claims the name either.
    for node in ["n2", "n3"] {
        let job = json!({"name": "here", "schedule": "@manually", "command": "true",
            "tags": {"node": node}});
        server.unix().post("/v1/jobs", job).expect(201);
        let runs = server.unix().post("/v1/jobs/here/run?wait=20s", "").expect(200).json();
        let nodes = runs.as_array().expect("a list").iter().map(|run| &run["node_name"]);
        assert_eq!(Vec::from_iter(nodes), [node]);
    }
    server.unix().delete("/v1/jobs/here", "").expect(200);

    let witness = others.path().join("witness").display().to_string();
    others.write(
        "jobs.d/backup.conf",
        &format!("[dump]\nschedule=@daily\ncommand=touch {witness}\n"),
    );
    others.run(Some(&worker), "reload", 0, &["The agent was reloaded."]);
    assert_eq!(names(&server), "dump.n1 dump.n2 upload.n1");
    let job = server.get("/v1/jobs/dump.n2").json();
    assert_eq!((&job["disabled"], &job["tags"]), (&json!(true), &json!({"node": "n2"})));
    etc.run(Some(&server), "bellwether run dump.n2 -f", 0, &["on n2"]);
    assert!(Path::new(&witness).exists());
    let runs = server.get("/v1/jobs/dump.n2/executions").json();
    assert_eq!(runs.as_array().map(Vec::len), Some(1), "n3 has only the tag: {runs}");
    let file = format!("{}/jobs.d/backup.conf", others.path().display());
    let refusal = format!("{file} on n2 defines the job");
    etc.run(Some(&server), "bellwether job delete dump.n2", 1, &[&refusal]);
    etc.run(Some(&server), "bellwether job delete dump.n1", 1, &["on n1 defines the job"]);
    etc.run(Some(&server), "EDITOR=false bellwether job edit dump.n2", 1, &["edit that file"]);
    etc.run(Some(&server), "bellwether job history dump.n2", 0, &[&format!("n2:{file}")]);

    others.write("jobs.d/backup.conf", "[dump]\nschedule = 61 * * * *\ncommand = x\nhunter2\n");
    let errors = ["backup.conf:2: schedule", "backup.conf:4: the line has no key"];
    others.run(Some(&worker), "reload", 1, &errors);
    let status = others.run(Some(&worker), "bellwether status", 1, &["backup.conf:2 has an error"]);
    assert!(!status.contains("hunter2"), "{status}");
    let problem = format!("on n2, {file}:2 has an error");
    assert!(!wait_for_text(&server, "status", &problem).contains("hunter2"));
    etc.run(Some(&server), "bellwether status; bellwether why dump.n2", 0, &["Standing problem"]);
    etc.write("jobs.d/own.conf", "x\n");
    etc.run(Some(&server), "reload", 1, &[]);
    wait_for_rows(&server, "misconfigured", 2);
    let status = etc.run(Some(&server), "bellwether status", 1, &["own.conf:1", &problem]);
    assert_eq!(status.matches("has an error").count(), 2, "{status}");
    assert_eq!(server.get("/v1/jobs/dump.n2").json()["version"], job["version"]);
    others.run(Some(&worker), "rm jobs.d/backup.conf; reload; bellwether status -q", 0, &[]);
    assert_eq!(names(&server), "dump.n1 upload.n1");
}

#[test]
fn only_a_file_that_is_certainly_gone_loses_its_jobs() {
    let etc = Etc::new();
    let job = |name: &str| format!("[{name}]\nschedule = @daily\ncommand = true\n");
    etc.write("jobs.d/a.conf", &job("a"));
    etc.write("cron.d/b", "# Name: b\n@daily root true\n");
    etc.write("taken.conf", &job("taken"));
    let agent = etc.agent(Agent::builder()).flag("--node-name", "n").start();
    let taken = json!({"name": "taken.n", "schedule": "@daily", "command": "true"});
    agent.post("/v1/jobs", taken).expect(201);
    wait_for_names(&agent, "a.n b.b.n taken.n");
    let check_metric = |count: usize| {
        let text = agent.unix().get("/metrics").text();
        assert!(text.contains(&format!("\nbellwether_invalid_job_files {count}\n")), "{text}");
    };
    for (harm, undo, wanted) in [
        ("chmod 664 jobs.d/a.conf", "chmod 644 jobs.d/a.conf", "a.conf: others than its owner"),
        ("chmod 757 cron.d", "chmod 755 cron.d", "cron.d: others than its owner may write"),
        ("mv jobs.d away", "mv away jobs.d", "jobs.d: No such file"),
        ("mv cron.d/b b; ln -s gone cron.d/b", "ln -sf ../b cron.d/b", "b: No such file"),
        ("mkfifo -m 644 jobs.d/f.conf", "rm jobs.d/f.conf", "f.conf: it is not a regular file"),
        ("truncate -s +2M b", "truncate -s -2M b", "b: it is larger than"),
        ("mv jobs.d/a.conf jobs.d/c.conf; chmod g+w jobs.d/*", "chmod g-w jobs.d/*", "c.conf: o"),
        ("echo x >>jobs.d/c.conf; mv jobs.d/* jobs.d/a.conf", "sed -i /^x/d jobs.d/*", "a.conf:4"),
        ("cp -p jobs.d/a.conf jobs.d/0.conf", "rm jobs.d/0.conf", "0.conf:1: name: /"),
        ("cp -p taken.conf jobs.d", "rm jobs.d/taken.conf", "taken.conf:1: name: \"taken.n\" ex"),
    ] {
        etc.run(Some(&agent), &format!("{harm}; reload"), 1, &[wanted]);
        etc.run(Some(&agent), "bellwether status -q", 1, &["Warning: /"]);
        assert_eq!(names(&agent), "a.n b.b.n taken.n", "{harm}");
        check_metric(1);
        etc.run(Some(&agent), &format!("{undo}; reload; bellwether status -q"), 0, &[]);
    }
    check_metric(0);
    etc.run(Some(&agent), "for n in $(seq 20); do seq 2 >jobs.d/x$n.conf; done; reload", 1, &[]);
    check_metric(20);
    etc.run(None, "rm jobs.d/x*", 0, &[]);
    let trap = ["a.conf:3: command: no shell reads it"];
    etc.run(Some(&agent), "sed -i 's/= true/= true >x/' jobs.d/a.conf; reload", 1, &trap);
    etc.run(Some(&agent), "bellwether status -q", 0, &[]);
    etc.run(None, "bellwether job check jobs.d", 1, &trap);
    assert_eq!(names(&agent), "a.n b.b.n taken.n");
    etc.run(Some(&agent), "mv jobs.d/a.conf jobs.d/a.old; reload", 0, &["a.old: not read"]);
    assert_eq!(names(&agent), "b.b.n taken.n");
}

/// Each row has what causes a problem, its kind, a part of its message, a job that it concerns, and
/// what solves it.
#[test]
fn status_why_and_a_metric_show_a_standing_problem_until_it_is_gone() {
    let etc = Etc::new();
    let agent = etc.agent(Agent::builder()).flag("--node-name", "n").start();
    etc.write("job", "[a]\nschedule = @daily\ncommand = true\n");
    let section = |name| format!("[{name}]\nschedule=@daily\ncommand=true\nrun_as_user=bob\n");
    etc.write("two", &(section("d") + &section("c")));
    etc.write("line", "@daily root true\n");
    etc.write(
        "block",
        "[a]\nschedule = @daily\nshell = true\ncommand <<END\ntrue\nEND \n[c]\nnote <<END\nEND\n",
    );
    let add = "bellwether add b @daily";
    let gone = "rm -rf jobs.d/* cron.d/*; reload";
    let append = |line: &str| format!("cp -p job jobs.d/a.conf; echo '{line}' >>jobs.d/a.conf");
    // A backup may have what is now refused.
    let restore = |keys: &str| {
        let job = r#""name":"a","schedule":"@daily","decided_until":"2026-01-01T00:00:00Z""#;
        format!("echo '[{{{job},{keys}}}]' | bellwether restore -")
    };
    let delete = "bellwether job delete a --yes";
    for (cause, kind, message, job, remedy) in [
        (&*append("x"), "file_invalid", "a.conf:4 has an error", "", gone),
        ("cp -p block jobs.d/a.conf", "file_invalid", "a.conf:6: command: the", "", gone),
        ("cp -p job jobs.d/a.cfg", "file_not_read", "a.cfg: not read", "", gone),
        ("cp -p line cron.d/a.conf~; cp -p job jobs.d/a", "file_not_read", "d/a: not", "", gone),
        (": >jobs.d/a.conf; chmod 644 jobs.d/*", "file_invalid", "a.conf:1: the file is", "", gone),
        (": >cron.d/a; chmod 644 cron.d/*", "file_not_read", "d/a: the file is empty", "", gone),
        ("mkdir jobs.d/d; cp job jobs.d/d/a.conf", "file_not_read", "is a directory", "", gone),
        (&append("run_as_user = ann"), "user_refused", "a.n would fail on n: run", "a.n", gone),
        (
            "cp -p two jobs.d/two.conf; reload; bellwether job disable d.n",
            "user_refused",
            "c.n would fail on n",
            "c.n",
            "bellwether job disable c.n",
        ),
        (
            "sed 's/= true/= true >x/' job >jobs.d/a.conf; chmod 644 jobs.d/*",
            "file_invalid",
            "a.conf:3: command: no shell",
            "",
            gone,
        ),
        (&restore(r#""command":"true >x""#), "shell_missing", "a: command: no shell", "a", delete),
        (&restore(r#""command":"true | a""#), "shell_missing", "so only its first", "a", delete),
        (
            &restore(r#""command":"curl a?b&c","shell":true"#),
            "job_invalid",
            "a: command: the shell cuts a word",
            "a",
            delete,
        ),
        (
            &format!("{add} --lock x -- true; {}", append("lock = x")),
            "lock_not_shared",
            "b would overlap with a job of a file on n",
            "b",
            "bellwether job delete b --yes; rm jobs.d/*; reload",
        ),
        (
            &format!("{add} --unit b.service"),
            "unit_refused",
            "b would fail on n: unit",
            "b",
            "bellwether job disable b",
        ),
    ] {
        etc.run(Some(&agent), &format!("{cause}; reload || true"), 0, &[]);
        let status = wait_for_rows(&agent, "misconfigured", 1);
        // The row has the name of the job in a column of its own.
        assert_eq!(
            status.matches(message.trim_start_matches("a: ")).count(),
            1,
            "{cause}: {status}"
        );
        assert!(!status.contains("No job needs"), "{status}");
        let sample = format!("bellwether_standing_problems{{kind=\"{kind}\"}} 1\n");
        assert!(agent.unix().get("/metrics").text().contains(&sample), "{cause}");
        let (_, why) = command(&agent, &format!("why {}", if job.is_empty() { "z" } else { job }));
        assert!(why.contains(message), "{cause}: {why}");
        etc.run(Some(&agent), remedy, 0, &[]);
        wait_for_text(&agent, "status", "No job needs attention");
    }
}

#[test]
fn a_problem_of_a_line_concerns_only_the_jobs_that_have_it() {
    let etc = Etc::new();
    let job = |name: &str, line: &str| format!("[{name}]\nschedule = @daily\n{line}\n");
    etc.write("jobs.d/a.conf", &(job("a", "unit = a.service") + &job("b", "command = true")));
    etc.write("cron.d/c", "DB=1\n0 * * * * root dump\n0 * * * * root other\n");
    etc.write("cron.d/d", "DB=2\n0 * * * * root dump\n");
    let agent = etc.agent(Agent::builder()).flag("--node-name", "n").start();
    let kinds = |path: &str| {
        let problems = agent.get(path).json()["standing_problems"].clone();
        let all = problems.as_array().into_iter().flatten().filter_map(|it| it["kind"].as_str());
        // The launcher has no policy, so it refuses root unless it is root.
        all.filter(|kind| *kind != "user_refused").collect::<Vec<_>>().join(" ")
    };
    let wait_for = |wanted: &str| {
        wait_until(DEADLINE, wanted, || (kinds("/v1/summary") == wanted).then_some(()));
    };
    wait_for("unit_refused");
    assert_eq!([kinds("/v1/jobs/a.n/why"), kinds("/v1/jobs/b.n/why")], ["unit_refused", ""]);
    etc.write("cron.d/d", "DB=1\n@hourly root dump\n");
    let twice = ["cron.d/d:2: the job would run twice: ", "cron.d/c:2 runs the same line"];
    etc.run(Some(&agent), "bellwether job disable a.n; reload", 0, &twice);
    wait_for("cron_duplicate");
    let add = "bellwether add e @hourly --run-as-user root --env DB=1";
    etc.run(Some(&agent), "rm cron.d/d; reload", 0, &[]);
    wait_for("");
    etc.run(Some(&agent), &format!("{add} -- other"), 0, &[]);
    wait_for("cron_duplicate");
}

/// The volume has the layout that Kubernetes gives a ConfigMap, and is updated in the same way.
#[test]
fn changed_files_take_effect_by_themselves_or_are_reported() {
    let etc = Etc::new();
    let publish = |version: u32, name: &str| {
        etc.run(None, &format!("mkdir -m 755 volume/..{version}"), 0, &[]);
        let job = format!("[{name}]\nschedule = @daily\ncommand = true\n");
        etc.write(&format!("volume/..{version}/a.conf"), &job);
        etc.run(None, &format!("cd volume; ln -s ..{version} ..new; mv -T ..new ..data"), 0, &[]);
    };
    let start = |dir: &str, watches: bool| {
        let agent = Agent::builder().flag("--node-name", "n");
        let agent = agent.flag("--jobs-dir", &etc.path().join(dir).display().to_string());
        agent.args([&*format!("--watch-files={watches}")]).start()
    };
    etc.run(None, "mkdir -m 777 volume; ln -s ..data/a.conf volume/a.conf", 0, &[]);
    publish(1, "old");
    etc.run(Some(&start("volume", true)), "bellwether status", 1, &["volume/..data"]);
    etc.write("jobs.d/same.conf", "[same]\nschedule = @daily\ncommand = true\n");
    let untouched = start("jobs.d", false);
    let lazy = start("volume/..data", false);
    let watching = start("volume/..data", true);
    wait_for_names(&watching, "old.n");
    etc.write("settings", "");
    let settings = etc.path().join("settings").display().to_string();
    let mistyped = Agent::builder().flag("--config", &settings).start();

    etc.write("settings", "max-runing = 1\n");
    publish(2, "new");
    etc.run(None, "touch jobs.d/same.conf", 0, &[]);
    let within = Duration::from_secs(70) + DEADLINE;
    wait_until(within, "the change is read", || (names(&watching) == "new.n").then_some(()));
    let warnings = |agent: &Agent| agent.get("/ready").json()["warnings"].clone();
    wait_until(DEADLINE, "the change is noticed", || {
        (warnings(&lazy) == json!(["standing_problem"])).then_some(())
    });
    wait_until(DEADLINE, "the error in the settings is noticed", || {
        let summary = mistyped.get("/v1/summary").json();
        (summary["standing_problems"][0]["kind"] == "settings_invalid").then_some(())
    });
    assert_eq!([warnings(&watching), warnings(&untouched)], [json!([]), json!([])]);
    assert_eq!(names(&lazy), "old.n");
    etc.run(Some(&lazy), "bellwether status", 0, &["a.conf differs from what was read"]);
    etc.run(Some(&lazy), "reload", 0, &[]);
    assert_eq!((names(&lazy), warnings(&lazy)), ("new.n".to_owned(), json!([])));
}

#[test]
fn a_job_that_returns_is_still_disabled_and_silenced() {
    let etc = Etc::new();
    let line = "0 1 * * * root /opt/purge.sh a.b\n";
    etc.write("jobs.d/a.conf", "[a]\nschedule = @daily\ncommand = true\n");
    etc.write("cron.d/b", line);
    let mut agent = etc.agent(Agent::builder()).flag("--node-name", "n").start();
    let each = "for job in $(bellwether jobs -o name); do bellwether";
    let hold = format!(
        "{each} job disable $job --reason corrupts; bellwether silence $job --for 1h; done"
    );
    etc.run(Some(&agent), &format!("reload; {hold}"), 0, &[]);
    // For each job, in order of schedule: whether it is disabled with its reason, and silenced.
    let held = |agent: &Agent| {
        let mut jobs = agent.get("/v1/jobs").json().as_array().expect("a list").clone();
        jobs.sort_by_key(|job| job["schedule"].to_string());
        let is_disabled =
            |job: &Value| job["disabled"] == true && job["disabled_reason"] == "corrupts";
        Vec::from_iter(jobs.iter().map(|job| (is_disabled(job), job["silence"].is_object())))
    };
    let both = (true, true);
    let neither = (false, false);
    assert_eq!(held(&agent), [both, both]);

    etc.run(Some(&agent), "mv jobs.d/a.conf cron.d/b .; reload", 0, &[]);
    assert_eq!(held(&agent), []);
    agent.stop();
    agent.restart();
    etc.run(Some(&agent), "mv a.conf jobs.d; mv b cron.d; reload", 0, &[]);
    assert_eq!(held(&agent), [both, both]);

    etc.write("cron.d/b", &format!("{line}0 13 * * * root /opt/purge.sh a.b\n0 1 * * * root x\n"));
    etc.run(Some(&agent), "reload", 0, &[]);
    let mut found = held(&agent);
    found.sort_unstable();
    assert_eq!(found, [neither, neither, both, both]);
    etc.write("cron.d/b", line);
    etc.run(Some(&agent), "reload", 0, &[]);
    assert_eq!(held(&agent), [both, both]);
    for (edited, wanted) in
        [(line.replace("a.b", "-v a.b"), both), (line.replace("purge.sh a.b", "x"), neither)]
    {
        etc.write("cron.d/b", &edited);
        etc.run(Some(&agent), "reload", 0, &[]);
        assert_eq!(held(&agent), [wanted, both], "{edited}");
    }
    etc.write("cron.d/b", "0 1 * * * root cd /x && a\n");
    etc.run(Some(&agent), &format!("reload; {hold}"), 0, &[]);
    for (command, wanted) in [("cd /y && a -v 2>&1 | logger", both), ("cd /y && b", neither)] {
        etc.write("cron.d/b", &format!("0 1 * * * root {command}\n"));
        etc.run(Some(&agent), "reload", 0, &[]);
        assert_eq!(held(&agent), [wanted, both], "{command}");
    }
    etc.write("cron.d/b", line);
    etc.run(Some(&agent), "reload", 0, &[]);

    let free = format!("{each} job enable $job; bellwether unsilence $job; done");
    let away = "mv jobs.d/a.conf cron.d/b .; reload; mv a.conf jobs.d; mv b cron.d; reload";
    etc.run(Some(&agent), &format!("{free}; {away}"), 0, &[]);
    assert_eq!(held(&agent), [neither, neither]);
}

#[test]
fn a_silence_ends_when_its_job_gets_another_user() {
    let etc = Etc::new();
    let agent = etc.agent(Agent::builder()).flag("--node-name", "n").start();
    let define = |way: &str, name: &str, keys: &str| {
        let file = format!("[a]\nschedule = @daily\ncommand = true\n{keys}\n");
        let script = if way == "apply" { "bellwether job apply -f a.conf" } else { "reload" };
        etc.write(if way == "apply" { "a.conf" } else { "jobs.d/a.conf" }, &file);
        etc.run(Some(&agent), script, 0, &[]);
        let job = agent.get(&format!("/v1/jobs/{name}")).expect(200).json();
        (
            job["silence"].is_object(),
            job["planned_silences"].as_array().is_some_and(|it| !it.is_empty()),
        )
    };
    for (way, name) in [("apply", "a"), ("edit", "a.n"), ("return", "a.n")] {
        for (keys, is_kept) in [
            ("run_as_user = bob\nrun_as_uid = 7\nnote = other", true),
            ("run_as_user = bob", true),
            ("run_as_user = bob\nrun_as_uid = 8", false),
            ("run_as_user = ann", false),
            ("", false),
        ] {
            define(way, name, "run_as_user = bob\nrun_as_uid = 7");
            let silence = format!("/v1/jobs/{name}/silence");
            agent.post(&silence, json!({"for": "1h"})).expect(200);
            agent.post(&silence, json!({"from": "+10d", "for": "300d"})).expect(200);
            if way == "return" {
                etc.run(Some(&agent), "rm jobs.d/a.conf; reload", 0, &[]);
            }
            assert_eq!(define(way, name, keys), (is_kept, is_kept), "{way}: {keys}");
        }
    }
}

#[test]
fn the_largest_files_of_a_worker_arrive_and_one_job_more_changes_nothing() {
    let etc = Etc::new();
    let net = Net::draw();
    let server = first_server(&net, Agent::builder(), &etc);
    let note = "x".repeat(550);
    let job = |number| format!("[j{number}]\nschedule = @yearly\ncommand = true\nnote = {note}\n");
    etc.write("jobs.d/many.conf", &(0..1_000).map(job).collect::<String>());
    let worker = etc.agent(Agent::builder().args(["--server=false"]));
    let mut worker = net.node(worker, 2, &etc.path().join("key")).launch();
    worker.wait_until_ready_on_socket();
    let count = || server.get("/v1/jobs?_end=1").header("x-total-count").map(str::to_owned);
    wait_until(DEADLINE, "all jobs", || count().filter(|count| count == "1000"));
    etc.write("jobs.d/more.conf", &job(1_000));
    etc.run(Some(&worker), "reload", 1, &["at most 1000 jobs"]);
    etc.run(None, "bellwether job check jobs.d", 1, &["more.conf:1: the files of a node may"]);
    assert_eq!(count().as_deref(), Some("1000"));
}

#[test]
fn an_agent_catches_up_by_the_files_that_it_finds_at_its_start() {
    let etc = Etc::new();
    let log = etc.path().join("log");
    let section = |name: &str, word: &str| {
        let command = format!("echo {word} >>{}", log.display());
        format!("[{name}]\nschedule = @every 4s\nshell = true\ncommand = {command}\n")
    };
    etc.write("jobs.d/a.conf", &["edited", "gone", "off"].map(|it| section(it, "old")).concat());
    let mut agent = etc.agent(Agent::builder()).start();
    etc.run(Some(&agent), "reload", 0, &[]);
    agent.stop();
    let off = section("off", "old") + "disabled = true\n";
    etc.write("jobs.d/a.conf", &(section("edited", "new") + &off));
    pass(Duration::from_secs(5));
    etc.write("log", "");
    agent.restart();
    let written = || fs::read_to_string(&log).expect("it exists");
    wait_until(DEADLINE, "two runs", || written().contains("new\nnew\n").then_some(()));
    assert!(!written().contains("old"), "{}", written());
}

#[test]
fn a_node_without_a_leader_delivers_its_files_later() {
    let etc = Etc::new();
    let mut servers = Net::draw().found(2, etc.path(), |agent| etc.agent(agent));
    let leader = leader_of(&servers);
    servers[leader].kill9();
    etc.write("jobs.d/a.conf", "[a]\nschedule = @daily\ncommand = true\n");
    etc.run(Some(&servers[1 - leader]), "reload", 0, &["not stored yet: this node has no leader"]);
    let warnings = |agent: &Agent| agent.get("/ready").json()["warnings"].to_string();
    assert!(warnings(&servers[1 - leader]).contains("job_files_pending"));
    servers[leader].relaunch();
    for server in &mut servers {
        server.wait_until_ready_again();
    }
    wait_for_names(&servers[0], "a.n1 a.n2");
    let is_stored = || (!warnings(&servers[1 - leader]).contains("job_files")).then_some(());
    wait_until(DEADLINE, "the warning is gone", is_stored);
}

#[test]
fn a_node_that_had_files_before_it_was_to_join_says_so_and_keeps_their_jobs_through_a_reset() {
    let etc = Etc::new();
    let net = Net::draw();
    let server = first_server(&net, Agent::builder(), &etc);
    etc.write("jobs.d/a.conf", "[a]\nschedule = @daily\ncommand = true\n");
    let late = etc.agent(Agent::builder().args(["--server=true"]));
    let mut late = late.flag("--node-name", "n2").start();
    wait_for_names(&late, "a.n2");
    late.stop();
    late.add_flag("--bind-addr", &net.address(2));
    late.add_flag("--join", &net.address(1));
    late.add_flag("--encrypt-file", &etc.path().join("key").display().to_string());
    late.relaunch();
    late.wait_until_ready_again();
    let parts = ["the jobs of the files run here, but", "cluster join ADDRESS --reset"];
    etc.run(Some(&late), "reload", 0, &parts);
    assert_eq!([names(&late), names(&server)], ["a.n2", ""]);
    late.stop();
    etc.run(Some(&late), "bellwether reset --yes $DIR", 0, &[]);
    late.relaunch();
    wait_for_names(&server, "a.n2");
    let said = etc.run(Some(&late), "reload 2>&1", 0, &[]);
    assert_eq!(said, "The agent was reloaded.\n");
}

#[test]
fn a_restore_neither_brings_back_nor_removes_the_job_of_a_file() {
    let etc = Etc::new();
    etc.write("jobs.d/a.conf", "[old]\nschedule = @daily\ncommand = true\n");
    let agent = etc.agent(Agent::builder()).flag("--node-name", "n").start();
    wait_for_names(&agent, "old.n");
    let script = "bellwether add other @daily true; bellwether backup 1.backup
        bellwether job export >all.conf; bellwether api /v1/jobs >all.json
        sed -i s/old/new/ jobs.d/a.conf; reload";
    etc.run(Some(&agent), script, 0, &[]);
    for restore in [
        "restore 1.backup",
        "restore 1.backup --replace --dry-run",
        "restore 1.backup --replace",
        "restore all.json",
    ] {
        etc.run(Some(&agent), &format!("bellwether {restore}"), 0, &["0 removed", "1 skipped"]);
        assert_eq!(names(&agent), "new.n other", "{restore}");
    }
    etc.run(Some(&agent), "bellwether job apply -f all.conf", 1, &["without source_file"]);
    etc.run(Some(&agent), "bellwether job export | bellwether job apply -f -", 0, &["1 skipped"]);
}

#[test]
fn a_failure_without_output_of_a_cron_line_reaches_the_recipients_of_the_settings() {
    let etc = Etc::new();
    let user = etc.run(None, "id -un", 0, &[]);
    etc.write("cron.d/c", &format!("# Name: quiet\n@daily {} exit 3\n", user.trim()));
    let told = etc.path().join("told");
    let command = format!("touch {}", told.display());
    let agent = etc.agent(Agent::builder()).flag("--node-name", "n");
    let agent = agent.flag("--notify-command", &command).start();
    wait_for_names(&agent, "quiet.c.n");
    etc.run(Some(&agent), "bellwether run quiet.c.n -f", 3, &[]);
    wait_until(DEADLINE, "the alert", || told.exists().then_some(()));
}

#[test]
fn a_warning_reaches_a_job_whichever_way_it_arrives_and_a_reload_says_it_once() {
    let etc = Etc::new();
    let agent = etc.agent(Agent::builder()).start();
    for (keys, wanted) in [
        (json!({"schedule": "0 9 1-7 * 2"}), "TUE#1"),
        (json!({"schedule": "@every 336h", "starts_at": "2099-01-04T09:00:00Z"}), "@every counts"),
        (json!({"command": "dump | gzip"}), "set shell = bash"),
        (json!({"command": "source env.sh; report"}), "does not know source"),
    ] {
        let mut job = json!({"schedule": "@yearly", "command": "true", "shell": "true"});
        let mut text = String::from("[a]\n");
        for (key, value) in keys.as_object().expect("an object") {
            job[key] = value.clone();
        }
        for (key, value) in job.as_object().expect("an object") {
            text += &format!("{key} = {}\n", value.as_str().expect("a text"));
        }
        etc.write("jobs.d/a.conf", &text);
        etc.run(None, "bellwether job check jobs.d", 0, &[wanted]);
        etc.run(Some(&agent), "reload", 0, &[wanted]);
        etc.run(Some(&agent), &format!("test \"$(reload 2>&1 | grep -c '{wanted}')\" = 0"), 0, &[]);
        let stored = agent.post("/v1/jobs", json!({ "file": text })).expect(201).text();
        assert!(stored.contains(wanted), "{stored}");
        assert!(!agent.get("/v1/jobs/a").text().contains(wanted), "it does not last");
    }
    let add = "bellwether add b @yearly --shell true -- 'dump | gzip'";
    etc.run(Some(&agent), add, 0, &["set shell = bash"]);
    etc.write("cron.d/c", "@yearly root dump | gzip\n");
    etc.run(None, "bellwether job check cron.d", 0, &["set SHELL=/bin/bash"]);

    let hidden = "bellwether add c @yearly -- 'false >> /dev/null 2>&1'; ! bellwether run c -f";
    let why = "redirects its output: >> /dev/null 2>&1";
    etc.run(Some(&agent), &format!("{hidden}; bellwether why c"), 0, &[why]);
}

#[test]
fn files_are_checked_without_an_agent() {
    let etc = Etc::new();
    let good = "[a]\nschedule = @daily\ncommand = true\n";
    etc.write("jobs.d/a.conf", good);
    etc.write("cron.d/b", "@daily root true\n");
    etc.run(None, recipe("Check files", 0), 0, &["OK: 2 jobs in 2 files"]);
    for (lines, missing) in [
        ("HOME=/no/home\n@daily root true", "no directory \"/no/home\""),
        ("@daily echo hello", "no user \"echo\""),
    ] {
        etc.run(
            None,
            &format!("echo '{lines}' | bellwether job check --cron-dir -"),
            0,
            &[missing],
        );
    }
    etc.write("tagged", &format!("{good}tags.role = db\n"));
    etc.run(None, "mkdir fifos; mkfifo fifos/a.conf", 0, &[]);
    etc.write("crontab", "# m h\n61 * * * * root true\n");
    for (arguments, code, wanted) in [
        ("tagged", 0, "OK: 1 job in 1 file"),
        ("- <tagged", 0, "OK: 1 job in 1 file"),
        ("--jobs-dir tagged", 1, "tagged:4: tags: a file of a node cannot have this key"),
        ("--cron-dir tagged", 1, "tagged:1: "),
        ("crontab", 1, "crontab:2: "),
        ("tagged tagged", 1, "tagged:1: name: another job has this name"),
        ("missing tagged", 1, "missing: No such file"),
        ("--jobs-dir fifos", 1, "a.conf: it is not a regular file"),
        ("--jobs-dir /dev/null", 1, "/dev/null:1: the file is empty"),
        ("--cron-dir /dev/null", 1, "/dev/null:1: the file is empty"),
        ("/dev/zero", 1, "/dev/zero: it is larger than"),
        ("", 2, "PATH"),
    ] {
        etc.run(None, &format!("bellwether job check {arguments}"), code, &[wanted]);
    }
}

#[test]
fn check_and_apply_read_the_same_files_of_a_directory() {
    let etc = Etc::new();
    let agent = Agent::start();
    etc.write("a.conf", "[a]\nschedule = @daily\ncommand = true\n");
    for (more, is_valid, wanted) in [
        ("echo x >.x.conf", false, ".x.conf:1: "),
        ("ln -s gone .#a.conf", false, ".#a.conf: No such file"),
        ("mkdir d.conf", false, "d.conf: "),
        ("echo '@daily root true' >c.conf", false, "c.conf:1: "),
        ("echo x | tee .conf .x x; mkdir d", true, "1 job"),
        ("seq -f .%g 5000 | xargs touch", true, "1 job"),
        ("sed 's/.a.$/[b]/' a.conf >.b.conf", true, "2 jobs"),
    ] {
        etc.run(None, &format!("rm -rf jobs; mkdir jobs; cp a.conf jobs; cd jobs; {more}"), 0, &[]);
        let (checked, applied) = if is_valid { (0, 0) } else { (1, 2) };
        etc.run(None, "bellwether job check jobs", checked, &[wanted]);
        let said = if is_valid { "" } else { wanted };
        etc.run(Some(&agent), "bellwether job apply -f jobs", applied, &[said]);
    }
    assert_eq!(names(&agent), "a b");
}

#[test]
fn the_recipe_for_git_reports_changes_keeps_suspensions_and_can_empty_the_set() {
    let etc = Etc::new();
    let agent = Agent::start();
    etc.run(None, "mkdir jobs", 0, &[]);
    etc.write("jobs/a.conf", "[a]\nschedule = @daily\ncommand = true\n");
    etc.run(None, recipe("Apply jobs from git", 0), 0, &["OK: 1 job"]);
    let apply = |more: &str| {
        let script = format!("{} {more}", recipe("Apply jobs from git", 1).trim_end());
        let rows: Value =
            serde_json::from_str(&etc.run(Some(&agent), &script, 0, &[])).expect("JSON");
        let row = |row: &Value| format!("{} {}", row["name"], row["result"]).replace('"', "");
        rows.as_array().expect("a list").iter().map(row).collect::<Vec<_>>().join(", ")
    };
    assert_eq!(apply(""), "a created");
    agent.post("/v1/jobs/a/disable", json!({"reason": "why"})).expect(200);
    assert_eq!(apply(""), "a unchanged");
    etc.write(
        "jobs/a.conf",
        "[a]\nschedule = @hourly\ncommand = true\n[b]\nparent_job=a\ncommand=x\n",
    );
    assert_eq!(apply(""), "a replaced, b created");
    assert_eq!(agent.get("/v1/jobs/a").json()["disabled_reason"], "why");
    let without = "rm jobs/a.conf; bellwether job apply -f jobs --set shop --prune";
    etc.run(Some(&agent), without, 2, &["--delete-up-to"]);
    assert_eq!(apply("--delete-up-to 2"), "b removed, a removed");
    assert_eq!(apply("--delete-up-to 2"), "");
}

#[test]
fn a_new_job_of_a_file_cannot_ask_for_one_node_of_the_cluster() {
    let etc = Etc::new();
    let agent = etc.agent(Agent::builder().flag("--node-name", "n1")).start();
    let advice = ["run_on", "remove the key", "job apply"];
    for (name, keys, is_refused) in [
        ("any", "command = true\nrun_on = any", true),
        ("one", "command = true\nrun_on = 1", true),
        ("all", "command = true\nrun_on = all", false),
        ("timer", "unit = a.service\nrun_on = any", false),
    ] {
        etc.write("jobs.d/a.conf", &format!("[{name}]\nschedule = @yearly\n{keys}\n"));
        let said = if is_refused { &advice[..] } else { &[] };
        for command in ["bellwether job check --jobs-dir jobs.d/a.conf", "reload"] {
            etc.run(Some(&agent), command, is_refused.into(), said);
        }
        agent.get(&format!("/v1/jobs/{name}.n1")).expect(if is_refused { 404 } else { 200 });
    }

    // The key is not stored, so this is the job that an earlier version has made of it.
    for keys in ["schedule = @yearly", "schedule = @yearly\nrun_on = any"] {
        etc.write("jobs.d/a.conf", &format!("[old]\ncommand = echo ran\n{keys}\n"));
        etc.run(Some(&agent), "reload; bellwether run -f old.n1", 0, &["ran"]);
    }
}
