//! A disk that fails in other ways than by being full: the agent ends at once and says why, and
//! what it had answered is there when it starts again. The same shim counts the syncs of a run.

use crate::common::{Agent, isolated};
use std::fs;
use std::path::Path;

/// Stands before the C library in the agent: while the file that `DISK_FAILS` names is there, what
/// that names first fails with the error number that comes second. The file that `DISK_SYNCS` names
/// gets a line for each sync.
const SHIM: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/types.h>
#include <unistd.h>

static int fails(const char *call) {
    const char *path = getenv("DISK_FAILS");
    FILE *file = path ? fopen(path, "re") : NULL;
    if (!file) return 0;
    char name[16] = "";
    int number = 0;
    int found = fscanf(file, "%15s %d", name, &number);
    fclose(file);
    if (found != 2 || strcmp(name, call) != 0) return 0;
    errno = number;
    return 1;
}

ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t at) {
    if (fails("write")) return -1;
    ssize_t (*real)(int, const void *, size_t, off64_t) = dlsym(RTLD_NEXT, "pwrite64");
    return real(fd, bytes, count, at);
}

static void note(int fd) {
    const char *path = getenv("DISK_SYNCS");
    FILE *file = path ? fopen(path, "ae") : NULL;
    if (!file) return;
    char link[32], name[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (readlink(link, name, sizeof name - 1) > 0) fprintf(file, "%s\n", name);
    fclose(file);
}

int fdatasync(int fd) {
    if (fails("sync")) return -1;
    note(fd);
    int (*real)(int) = dlsym(RTLD_NEXT, "fdatasync");
    return real(fd);
}
"#;

fn compile(dir: &Path) -> String {
    let source = dir.join("shim.c");
    let shim = dir.join("shim.so");
    fs::write(&source, SHIM).expect("it can be written");
    let mut cc = isolated("cc");
    cc.args(["-shared", "-fPIC", "-o"]).arg(&shim).arg(&source).arg("-ldl");
    assert!(cc.status().expect("there is a compiler").success());
    shim.to_str().expect("a plain path").to_owned()
}

#[test]
fn a_disk_that_fails_ends_the_agent_and_costs_nothing_that_was_answered() {
    let home = tempfile::tempdir().expect("a directory");
    let shim = compile(home.path());
    let switch = home.path().join("fails");
    for (row, (call, errno, part)) in [
        ("write", libc::EROFS, "read-only"),
        ("write", libc::EIO, "Input/output error"),
        ("sync", libc::EIO, "Input/output error"),
        ("sync", libc::EROFS, "read-only"),
    ]
    .into_iter()
    .enumerate()
    {
        let what = format!("{call} fails with {errno}");
        let builder = Agent::builder().env("LD_PRELOAD", &shim);
        let builder = builder.env("DISK_FAILS", switch.to_str().expect("a plain path"));
        let mut agent = builder.start();
        let job =
            |name: &str| format!(r#"{{"name":"{name}","schedule":"@manually","command":"true"}}"#);
        agent.post("/v1/jobs", job("kept")).expect(201);
        let beside = home.path().join(format!("row-{row}"));
        fs::write(&beside, format!("{call} {errno}\n")).expect("it can be written");
        fs::rename(&beside, &switch).expect("it gets its name at once");
        let reply = agent.tcp().try_request("POST", "/v1/jobs", &[], Some(&job("late")));
        assert!(reply.is_err(), "{what}: {:?}", reply.map(|reply| reply.status));
        assert_eq!(agent.wait().code(), Some(1), "{what}");
        let line = agent.wait_for_log("the disk failed");
        assert!(line.contains("level=error") && line.contains(part), "{what}: {line}");
        fs::remove_file(&switch).expect("it is there");
        agent.relaunch();
        agent.wait_until_ready_again();
        agent.get("/v1/jobs/kept").expect(200);
    }
}

#[test]
fn a_run_needs_four_syncs_and_a_short_output_no_file() {
    const RUNS: usize = 10;
    let home = tempfile::tempdir().expect("a directory");
    let notes = home.path().join("syncs");
    let builder = Agent::builder().env("LD_PRELOAD", &compile(home.path()));
    let agent = builder.env("DISK_SYNCS", notes.to_str().expect("a plain path")).start();
    // It takes long enough for the launcher to report its process.
    let job = r#"{"name":"a","schedule":"@manually","shell":true,"command":"echo a; sleep 0.2"}"#;
    agent.post("/v1/jobs", job).expect(201);
    let syncs = |log: &str| fs::read_to_string(&notes).expect("it is there").matches(log).count();
    let run = || agent.post("/v1/jobs/a/run?wait=20s", "").expect(200);
    run();
    let before = [syncs("/journal/"), syncs("/runs\n")];
    for _ in 0..RUNS {
        run();
    }
    let after = [syncs("/journal/"), syncs("/runs\n")];
    assert_eq!([after[0] - before[0], after[1] - before[1]], [2 * RUNS, 2 * RUNS]);
    let files = fs::read_dir(agent.data_dir().join("spool")).map_or(0, Iterator::count);
    assert_eq!(files, 0);
}
