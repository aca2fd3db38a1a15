//! `agent --check`, and `check-config` for the services. A script takes the place of systemd;
//! `make vm-test` uses the real one.

use crate::common::{Agent, NOBODY, as_user, copy_program, isolated, program, write_program};
use bellwether_needs::{Need, has};
use std::fs::{self, Permissions};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

/// Knows the user, the credentials, the command and the output of a unit.
const SYSTEMCTL: &str = r#"#!/bin/sh
case $1 in
show)
    printf '%s\n' LoadState=loaded "FragmentPath=$PWD/$3" "DropInPaths=$(ls $PWD/$3.d 2>&-)"
    [ ! -e changed ] || echo NeedDaemonReload=yes ;;
start)
    value() { sed -n "s/^$1=\(file:\)\?//p" "/run/systemd/system/$unit"; }
    unit=$2
    user=$(value User)
    export CREDENTIALS_DIRECTORY=/run/credentials/$unit
    for it in $(value LoadCredential); do
        install -D -m 400 -o "${user:-0}" "${it#*:}" "$CREDENTIALS_DIRECTORY/${it%%:*}" || exit
    done
    exec setpriv --reuid "${user:-0}" --regid "${user:-0}" --clear-groups $(value ExecStart) \
        >"$(value StandardOutput)" 2>"$(value StandardError)" ;;
esac
"#;

/// A host with two services. Runs `$1`, and then `$run bellwether check-config $file`.
const HOST: &str = r#"set -e; umask 022
mount -t tmpfs -o mode=755 run /run
mkdir -p /run/systemd/system /run/etc /run/work /run/host /run/data
mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work etc /etc
rm -rf /etc/bellwether /etc/dkron; mkdir /etc/bellwether
cp systemctl /run/host; program=$PWD/bellwether; cd /run/host; PATH=$PWD:$PATH
conf=/etc/bellwether/bellwether.conf agent=bellwether.service launcher=bellwether-launcher.service
chown nobody /run/data
: >$conf
printf 'agent-user = nobody\ndefault-user = daemon\n' >/etc/bellwether/launcher.conf
printf '[Service]\nUser=65534\nExecStart=%s agent %s\n' $program \
    '--data-dir /run/data --own-launcher=false --socket /run/data/a.sock' >$agent
printf '[Service]\nExecStart=%s-launcher --data-dir /run/data --policy %s\n' $program \
    /etc/bellwether/launcher.conf >$launcher
secret() { install -D -m 640 -g 65534 /dev/null $1; }
other='setpriv --reuid 65534 --regid 65534 --clear-groups'
eval "$1"
code=0; $run $program check-config $file || code=$?
if ls -R /run/systemd | grep bellwether; then exit 99; fi
exit $code
"#;

#[track_caller]
fn check(command: &mut Command, code: i32, wanted: &str) {
    let output = command.env("BELLWETHER_ADDR", "/nowhere/api.sock").output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.code() == Some(code) && said.contains(wanted), "{command:?}: {said}");
}

fn agent_check(data_dir: &Path, flags: &str) -> Command {
    let mut command = isolated(program());
    command.args(["agent", "--check", "--data-dir"]).arg(data_dir).args(flags.split(' '));
    command.current_dir(data_dir.parent().unwrap());
    command
}

#[test]
fn a_check_fails_if_the_start_would_and_creates_nothing() {
    let home = tempfile::tempdir().unwrap();
    let data = home.path().join("data");
    fs::write(home.path().join("file"), "").unwrap();
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = other.local_addr().unwrap();
    for (flags, code, wanted) in [
        ("--socket data/a.sock --spool-dir new/spool", 0, ": OK"),
        ("--socket none/a.sock", 2, "cannot listen on none/a.sock: No such file"),
        ("--socket file", 2, "cannot listen on file: address in use"),
        ("--socket a.sock --spool-dir file/spool", 2, "see spool-dir: Not a directory"),
        ("--socket a.sock --token-file none", 2, "none: cannot be read"),
        (&format!("--http-addr {taken}"), 2, "Address already in use"),
        (&format!("--http-addr {taken} --bind-addr {taken}"), 2, "this port twice"),
    ] {
        check(&mut agent_check(&data, flags), code, wanted);
    }
    check(agent_check(&data, "--socket a.sock").env("TZ", "Mars/Base"), 2, "names no zone");
    check(&mut agent_check(&home.path().join("file"), "--socket a.sock"), 2, "Not a directory");
    assert_eq!(fs::read_dir(home.path()).unwrap().count(), 1);
}

#[test]
fn what_the_running_agent_holds_counts_as_free() {
    let agent = Agent::builder().flag("--socket", "a.sock").start();
    let flags = format!("--http-addr {} --socket a.sock", agent.address());
    check(&mut agent_check(agent.data_dir(), &flags), 0, ": OK");
    check(&mut agent_check(&agent.home().join("other"), &flags), 2, "a.sock: address in use");
    agent.get("/ready").expect(200);
    if has(&[Need::Root]) {
        let other = as_user(NOBODY, || TcpListener::bind("127.0.0.1:0").unwrap());
        let flags = format!("--http-addr {}", other.local_addr().unwrap());
        check(&mut agent_check(agent.data_dir(), &flags), 2, "Address already in use");
    }
}

#[test]
fn check_config_checks_as_the_services_would_run_or_says_that_it_has_not() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let home = tempfile::tempdir().unwrap();
    fs::set_permissions(home.path(), Permissions::from_mode(0o755)).unwrap();
    copy_program(program(), &home.path().join("bellwether"));
    let launcher = "bellwether-launcher";
    copy_program(program().with_file_name(launcher), &home.path().join(launcher));
    write_program(&home.path().join("systemctl"), SYSTEMCTL);
    let tokens = "secret d/t; echo token-file = $PWD/d/t >$conf";
    let credential = "secret t; echo LoadCredential=t:$PWD/t >>$agent; \
                      echo token-file = /run/credentials/bellwether.service";
    let spool = "echo spool-dir = /run/data/spool >$conf";
    for (change, code, wanted) in [
        (tokens, 0, "bellwether.conf: OK\nbellwether.service: OK\nbellwether-launcher.service: OK"),
        (&format!("{tokens}; chmod 700 d"), 2, "/d can be entered only by its owner"),
        (spool, 2, "spool-dir: is for an agent with own-launcher"),
        (&format!("{spool}; file=$conf"), 2, "spool-dir: is for an agent with own-launcher"),
        ("echo http-addr = 127.0.0.1:443 >$conf", 2, "127.0.0.1:443: Permission denied"),
        ("echo http-addr = 192.0.2.1:8443 >$conf; echo anonymous = read >>$conf", 2, "assign"),
        ("chown 0 /run/data", 2, "/run/data cannot be used: cannot write to it"),
        ("touch /run/data/hard", 2, "/run/data/hard: permission denied; all files there must"),
        ("mkdir /run/data/journal", 2, "/run/data/journal: permission denied; all files"),
        ("sed -i s/--policy/--polcy/ $launcher", 2, "Unrecognized option: 'polcy'"),
        ("sed -i s/=\\ nobody/=\\ bin/ /etc/bellwether/l*", 2, "agent-user: is not the User of"),
        ("echo data-dir = /srv >$conf", 0, "data-dir: has no effect, because the agent gets --"),
        ("echo ui = true >$conf", 0, "bellwether: warning: /etc/bellwether/bellwether.conf:1:6"),
        (&format!("{credential}/t >$conf"), 0, "bellwether.service: OK"),
        (&format!("{credential}/u >$conf"), 2, "/bellwether.service/u: cannot be read"),
        ("echo LoadCredential=a:/run/a >>$launcher", 2, "LoadCredential: /run/a: No such file"),
        ("echo LoadCredential=a:b >>$launcher", 2, "see: journalctl -u bellwether_check_"),
        ("echo ExecStart=a --policy /run/p >>$launcher", 2, "/run/p: "),
        ("printf '[Service]\\nLoadCredential=a:/run/a' >$agent.d", 2, "/run/a: No such file"),
        ("echo LoadCredential=a:/run/a >$agent.d", 0, "bellwether.service: OK"),
        ("touch changed", 2, "run: systemctl daemon-reload"),
        ("echo ExecStart=/bin/sh start >>$agent", 0, "is not bellwether agent"),
        ("run=$other", 0, "addresses of the service: only root"),
        ("rmdir /run/systemd/system", 0, "addresses of the service: systemd does not run"),
    ] {
        // In a network of its own, no setting of the host opens the low ports.
        let mut host = isolated("unshare");
        host.env_remove("LD_PRELOAD");
        host.args(["--mount", "--net", "sh", "-c", &format!("ip link set lo up\n{HOST}")]);
        check(host.args(["host", change]).current_dir(home.path()), code, wanted);
    }
}
