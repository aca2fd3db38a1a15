use std::ffi::{CStr, CString, c_int};
use std::mem::MaybeUninit;

use super::child::{STACK_BYTES, STEPS, StackLine, encode_report};
use super::*;
use crate::limits;
use crate::user::ProcessIdentity;
use bellwether_base::exec::order::Discarded;
use bellwether_needs::{Need, has, skip};

#[test]
fn a_report_is_read_as_it_was_written() {
    for step in STEPS {
        let error = StartError { step, errno: 13 };
        assert_eq!(decode_report(encode_report(error)), error);
    }
}

fn image(words: &[&str], paths: &[&str]) -> Image {
    let texts = |list: &[&str]| list.iter().map(|text| CString::new(*text).unwrap()).collect();
    Image {
        paths: texts(paths),
        words: texts(words),
        env: texts(&["A=1"]),
        directory: c"/".into(),
        falls_back_to_root: false,
        umask: 0o022,
        descriptors: limits::original_descriptors().unwrap(),
        limits: Vec::new(),
        nice: None,
        user: None,
        new_file: None,
        discarded: Discarded::default(),
        signals: signal::Changed::now(),
    }
}

fn run(image: &Image) -> Result<String, StartError> {
    let (mut reader, writer) = file::pipe().unwrap();
    let null = File::open("/dev/null").unwrap();
    let spawned = spawn(image.clone(), null.as_fd(), writer.as_fd())?;
    drop(writer);
    let started = spawned.report.wait();
    let mut text = Vec::new();
    loop {
        file::wait_readable(reader.as_fd(), std::time::Duration::from_secs(10)).unwrap();
        match reader.read_to_end(&mut text) {
            Ok(_) => break,
            Err(error) => assert_eq!(error.kind(), io::ErrorKind::WouldBlock),
        }
    }
    reap(spawned.pid);
    started.map(|()| String::from_utf8(text).unwrap())
}

#[test]
fn steps_that_fail_are_told_apart() {
    let env = image(&["env"], &["/nowhere/env", "/bin/env", "/usr/bin/env"]);
    assert_eq!(run(&env), Ok("A=1\n".into()), "the next directory is tried");
    let file = tempfile::NamedTempFile::new().unwrap();
    let plain = file.path().to_str().unwrap();
    for (paths, directory, wanted) in [
        (&["/nowhere/env"][..], c"/", (SpawnStep::Exec, libc::ENOENT)),
        (&[plain, "/nowhere/x"][..], c"/", (SpawnStep::Exec, libc::EACCES)),
        (&["/bin/env"][..], c"/nowhere", (SpawnStep::Directory, libc::ENOENT)),
        (&["/bin/env"][..], c"/dev/null", (SpawnStep::Directory, libc::ENOTDIR)),
    ] {
        let image = Image { directory: directory.into(), ..image(&["env"], paths) };
        let (step, errno) = wanted;
        assert_eq!(run(&image), Err(StartError { step, errno }), "{paths:?} {directory:?}");
    }
}

#[test]
fn a_child_starts_in_the_root_directory_only_if_it_may() {
    for (directory, errno) in [(c"/no/such", libc::ENOENT), (c"/dev/null", libc::ENOTDIR)] {
        let image = Image { directory: directory.into(), ..image(&["pwd"], &["/bin/pwd"]) };
        assert_eq!(run(&image), Err(StartError { step: SpawnStep::Directory, errno }));
        assert_eq!(run(&Image { falls_back_to_root: true, ..image }), Ok("/\n".into()));
    }
}

#[test]
fn a_child_has_only_the_rights_of_its_user() {
    let identity = ProcessIdentity { uid: 65_533, gid: 65_532, groups: vec![65_530, 65_531] };
    let script = "id -u; id -g; id -G; grep -cE 'Cap(Prm|Eff|Amb):.0*$' /proc/self/status";
    let paths = ["/bin/sh"];
    let image = Image { user: Some(identity), ..image(&["sh", "-c", script], &paths) };
    let wanted = match crate::user::uid() {
        0 if !has(&[Need::Root]) => return,
        0 => Ok("65533\n65532\n65532 65530 65531\n3\n".into()),
        _ => Err(StartError { step: SpawnStep::User, errno: libc::EPERM }),
    };
    assert_eq!(run(&image), wanted);
}

/// `/proc/keys` lists the keys that a process may see, and so all in its session keyring.
#[test]
fn a_child_of_another_user_has_a_session_keyring_of_its_own() {
    if !has(&[Need::Root]) {
        return;
    }
    if in_fork(join_new_keyring) != 0 {
        return skip("the keyrings of the kernel");
    }
    let code = in_fork(|| {
        join_new_keyring();
        let [kind, name] = [c"user", c"of-the-service"].map(CStr::as_ptr);
        let session = libc::c_long::from(libc::KEY_SPEC_SESSION_KEYRING);
        // SAFETY: the kernel reads two texts that end with NUL, and one byte of the second.
        let key = unsafe { libc::syscall(libc::SYS_add_key, kind, name, name, 1_usize, session) };
        assert!(key > 0);
        let user = Some(ProcessIdentity { uid: 65_533, gid: 65_532, groups: Vec::new() });
        let keys = run(&Image { user, ..image(&["cat", "/proc/keys"], &["/bin/cat"]) }).unwrap();
        assert!(!keys.contains("of-the-service"), "{keys}");
        assert!(keys.contains(" _ses: 1") && keys.contains(" _uid.65533: "), "{keys}");
    });
    assert_eq!(code, 0);
}

fn join_new_keyring() {
    // SAFETY: a null pointer asks for a keyring without a name.
    let joined =
        unsafe { libc::syscall(libc::SYS_keyctl, libc::KEYCTL_JOIN_SESSION_KEYRING, 0_usize) };
    assert!(joined >= 0);
}

fn reap(pid: Pid) {
    let mut status = 0;
    // SAFETY: the kernel writes one number into `status`.
    let found = unsafe { libc::waitpid(pid.raw(), &raw mut status, 0) };
    assert_eq!(found, pid.raw());
}

/// The stack has no guard page that would catch an overflow.
#[test]
fn a_child_leaves_a_quarter_of_its_stack_unused_and_also_starts_in_copied_memory() {
    const UNTOUCHED: StackLine = StackLine([0xa5; 16]);
    let missing = Err(StartError { step: SpawnStep::Exec, errno: libc::ENOENT });
    for (path, shares_memory, wanted) in [
        ("/bin/true", true, Ok(())),
        ("/nowhere/true", true, missing),
        ("/bin/true", false, Ok(())),
        ("/nowhere/true", false, missing),
    ] {
        let (pipe, writer) = file::pipe().unwrap();
        let null = File::open("/dev/null").unwrap();
        let fds = ChildFds { input: null.as_fd(), output: writer.as_fd(), report: writer.as_fd() };
        let mut plan = Box::new(ChildPlan::new(image(&["true"], &[path]), fds, None));
        plan.stack.fill(MaybeUninit::new(UNTOUCHED));
        let plan = NonNull::from(Box::leak(plan));
        let pid = start(plan, shares_memory).unwrap();
        drop(writer);
        let report = SpawnReport { pipe, error: None, image: None, plan: None };
        assert_eq!(report.wait(), wanted, "{path} {shares_memory}");
        reap(pid);
        // SAFETY: it was leaked above, and its child is gone.
        let plan = unsafe { Box::from_raw(plan.as_ptr()) };
        // SAFETY: all of it was filled above.
        let is_untouched = |line: &&MaybeUninit<_>| unsafe { line.assume_init() } == UNTOUCHED;
        let left = plan.stack.iter().take_while(is_untouched).count() * size_of::<StackLine>();
        // The C library writes the function and its argument there before it creates the child.
        let has_run_here = left < STACK_BYTES - 64;
        assert_eq!(has_run_here, shares_memory, "{path} {shares_memory}: {left} bytes left");
        assert!(left > STACK_BYTES / 4, "{path} {shares_memory}: {left} bytes left");
    }
}

/// As on a file system whose server is gone. Here it is a lease on the program, which must be
/// given back before anybody else may open it.
#[test]
fn a_child_that_hangs_in_execve_does_not_block_its_parent() {
    /// Of asm-generic/fcntl.h.
    const F_SETSIG: c_int = 10;
    let temp = tempfile::tempdir().unwrap();
    let program = temp.path().join("true");
    // In a process of its own: a lease is refused while anybody else has the file open, as a
    // child has that another thread makes at that moment.
    let code = in_fork(|| {
        std::fs::copy("/bin/true", &program).unwrap();
        let leased = File::open(&program).unwrap();
        let set = |what, value: c_int| {
            // SAFETY: all arguments are numbers.
            check(unsafe { libc::fcntl(leased.as_raw_fd(), what, value) }).unwrap();
        };
        // Breaking the lease sends a signal; this one is ignored by default.
        set(F_SETSIG, libc::SIGURG);
        set(libc::F_SETLEASE, libc::F_WRLCK);
        let null = File::open("/dev/null").unwrap();
        let held = image(&["true"], &[program.to_str().unwrap()]);
        let mut held = spawn(held, null.as_fd(), null.as_fd()).unwrap();
        let free = image(&["true"], &["/bin/true"]);
        let free = spawn(free, null.as_fd(), null.as_fd()).unwrap();
        assert_eq!(free.report.wait(), Ok(()), "another one starts meanwhile");
        reap(free.pid);
        assert_eq!(held.report.read(), SpawnProgress::Pending);
        set(libc::F_SETLEASE, libc::F_UNLCK);
        assert_eq!(held.report.wait(), Ok(()));
        reap(held.pid);
    });
    assert_eq!(code, 0);
}
