//! The working directory of a job whose user's home is missing or closed, or who has none.

use super::demands::run_with;
use super::text;
use crate::common::{Agent, NOBODY, copy_program};
use bellwether_needs::{Need, has};
use serde_json::json;
use std::fs;
use std::os::unix::fs::{PermissionsExt, chown, symlink};

/// Each agent has its own /etc/passwd, in a mount namespace.
#[test]
fn a_job_starts_in_the_root_directory_only_if_its_user_has_no_home() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let temp = tempfile::tempdir().expect("a directory");
    let place = |name: &str| temp.path().join(name);
    let dir = temp.path().display();
    copy_program(env!("CARGO_BIN_EXE_bellwether"), &place("bellwether"));
    for (name, mode) in [("", 0o755), ("etc", 0o755), ("disk", 0o755), ("closed", 0o700)] {
        fs::create_dir_all(place(name)).expect("a directory");
        fs::set_permissions(place(name), fs::Permissions::from_mode(mode)).expect("it is ours");
    }
    symlink(place("disk/ann"), place("link")).expect("a link");
    let rows = [
        (format!("{dir}/disk"), Ok(format!("{dir}/disk"))),
        ("/".into(), Ok("/".into())),
        ("/nonexistent".into(), Ok("/".into())),
        ("/dev/null".into(), Ok("/".into())),
        (String::new(), Ok("/".into())),
        (format!("{dir}/none"), Err("does not exist: create or mount it, or set cwd")),
        (format!("{dir}/disk/ann"), Err("does not exist")),
        (format!("{dir}/link"), Err("which does not exist")),
        (format!("{dir}/closed"), Err("Permission denied")),
    ];
    for (number, (home, wanted)) in rows.into_iter().enumerate() {
        let account = format!("ann:x:{NOBODY}:{NOBODY}::{home}:/bin/sh\n");
        fs::write(place("etc/passwd"), account).expect("written");
        let data = place(&format!("data-{number}"));
        fs::create_dir(&data).expect("a directory");
        chown(&data, Some(NOBODY), Some(NOBODY)).expect("root gives it away");
        let script = format!(
            "exec unshare -m sh -c 'mount --bind {dir}/etc /etc && exec setpriv \
             --reuid {NOBODY} --regid {NOBODY} --clear-groups \"$@\"' sh \"$@\""
        );
        let agent = Agent::builder().program(place("bellwether")).through(&script);
        let agent = agent.data_dir(data).start();
        let run = run_with(&agent, &json!({"command": "pwd"}));
        match wanted {
            Ok(start) => assert_eq!(text(&run, "output"), format!("{start}\n"), "{home}: {run}"),
            Err(why) => {
                let reason = text(&run, "reason");
                assert_eq!(text(&run, "state"), "failed", "{home}: {run}");
                assert!(reason.contains(&format!("\"{home}\"")), "{reason}");
                assert!(reason.contains(why), "{reason}");
            }
        }
        let run = run_with(&agent, &json!({"command": "pwd", "cwd": "/"}));
        assert_eq!(text(&run, "output"), "/\n", "{home}: {run}");
    }
}
