//! Tests the log of a node: its starts, and who gets and loses access to it.

use serde_json::Value;
use std::fs;

use super::{check, put};
use crate::common::{Agent, DEADLINE, Net, make_key, program, send, wait_until};
use crate::processes::users::{self, POLICY};
use crate::security::tokens::{TokenFile, ask, make};

/// Waits until the entries of `log` after the first `known` are `wanted`, each as `user action
/// name: note`. Returns the number of all entries.
#[track_caller]
fn expect(agent: &Agent, log: &str, known: usize, wanted: &[&str]) -> usize {
    let found = wait_until(DEADLINE, &format!("the log has {wanted:?}"), || {
        let path = format!("/v1/audit/{log}?after={known}");
        let reply = agent.unix().try_request("GET", &path, &[], None).ok()?;
        let found: Vec<String> = reply.text().lines().map(summary).collect();
        (reply.status == 200 && found.len() >= wanted.len()).then_some(found)
    });
    assert_eq!(found.len(), wanted.len(), "{found:#?}");
    for (found, wanted) in found.iter().zip(wanted) {
        let (start, end) = wanted.split_once('*').unwrap_or((wanted, ""));
        assert!(found.starts_with(start) && found.ends_with(end), "{found} is not {wanted}");
    }
    known + found.len()
}

fn summary(line: &str) -> String {
    let entry: Value = serde_json::from_str(line).expect("JSON");
    let [user, action, name, note] =
        ["user", "action", "name", "note"].map(|key| entry[key].as_str().unwrap_or_default());
    format!("{user} {action} {name}: {note}")
}

#[test]
fn changes_of_tokens_and_roles_are_logged_also_if_the_agent_was_stopped() {
    let ci = make("ci", "admin");
    let shop = make("shop", "run");
    let file = TokenFile::new(&ci.line);
    let mut agent = file.agent().flag("--node-name", "n").start();
    let hash = &ci.line.split(' ').nth(2).expect("a hash")[..8];
    let first = format!("token ci: admin {hash}");
    let start = concat!("node start n: version ", env!("CARGO_PKG_VERSION"));
    let mut known = expect(&agent, "node", 0, &[start, &format!("node grant {first}")]);

    put(&agent, "secret");
    let backup = ask(&agent.tcp(), &ci.token, "GET", "/v1/backup", None).expect(200).text();
    ask(&agent.tcp(), &ci.token, "POST", "/v1/restore?replace", Some(&backup)).expect(200);
    known = expect(&agent, "node", known, &["ci backup n", "ci restore n: 1 job"]);
    file.write(&format!("{} jobs=shop-*\n", shop.line.trim_end()));
    agent.signal(libc::SIGHUP);
    let wanted = [&format!("node revoke {first}"), "node grant token shop: run *jobs=shop-*"];
    known = expect(&agent, "node", known, &wanted);

    ask(&agent.tcp(), &shop.token, "POST", "/v1/jobs/secret/run", None).expect(404);
    let refusal = "with 404\n    job secret: the job is not among the jobs named shop-*\n";
    check(&agent, "bellwether audit --job secret --user shop", 0, &[refusal]);

    agent.stop();
    file.write("");
    agent.add_flag("--socket-role", "group:4242 read");
    agent.restart();
    let wanted = [
        "node stop n",
        start,
        "node grant socket-role: group:4242 read",
        "node revoke token shop: run",
    ];
    known = expect(&agent, "node", known, &wanted);
    agent.kill9();
    agent.restart();
    expect(&agent, "node", known, &[start]);
    check(&agent, &format!("! grep -r {} $DIR/audit", ci.token), 0, &[]);
    check(&agent, "bellwether audit verify --log node", 0, &["node: the chain is intact"]);
}

#[test]
fn changes_of_the_policy_and_its_secrets_are_logged() {
    let Some((home, agent)) = users::start(&[]) else { return };
    let all = || agent.unix().get("/v1/audit/node").expect(200).text();
    wait_until(DEADLINE, "the policy is logged", || all().contains("policy users").then_some(()));
    let known = all().lines().count();
    let policy = home.path().join("policy");
    fs::write(&policy, format!("{POLICY}secret = db /etc/db alice\n")).expect("room");
    send(agent.launcher_pid(), libc::SIGHUP).expect("it runs");
    let known = expect(&agent, "node", known, &["node grant secret db: alice"]);
    fs::write(&policy, POLICY).expect("room");
    send(agent.launcher_pid(), libc::SIGHUP).expect("it runs");
    expect(&agent, "node", known, &["node revoke secret db: alice"]);
}

#[test]
fn a_worker_that_joins_and_the_client_that_makes_it_leave_are_logged() {
    let home = tempfile::tempdir().expect("room");
    let net = Net::draw();
    let key = home.path().join("key");
    make_key(&program(), &key);
    let bound = Agent::builder().flag("--bind-addr", &net.address(1));
    let server = bound.flag("--encrypt-file", &key.display().to_string()).start();
    let mut worker = net.node(Agent::builder(), 2, &key).args(["--server=false"]).launch();
    worker.wait_until_ready_again();
    let known = expect(&server, "changes", 0, &["node join n2: worker at "]);
    check(&worker, "bellwether audit | grep -c start", 0, &["1\n"]);
    worker.unix().post("/v1/leave", "").expect(200);
    assert!(worker.wait().success());
    expect(&server, "changes", known, &["node leave n2"]);
    let script = r#"grep "\"user\":\"$(id -un)\".*\"action\":\"leave\"" $DIR/audit/node-*"#;
    check(&worker, script, 0, &[]);
}

#[test]
fn each_step_of_a_rotation_of_keys_is_logged() {
    let home = tempfile::tempdir().expect("room");
    let net = Net::draw();
    let paths = ["old", "new"].map(|name| home.path().join(name));
    let [old, new] = paths.each_ref().map(|path| {
        make_key(&program(), path);
        fs::read_to_string(path).expect("a key")
    });
    let bound = Agent::builder().flag("--bind-addr", &net.address(1));
    let mut agent = bound.flag("--encrypt-file", &paths[0].display().to_string()).start();
    let first = ["node grant cluster key: ", "node grant first cluster key: "];
    let mut known = expect(&agent, "node", 0, &["node start", first[0], first[1]]);
    for (keys, wanted) in [
        (format!("{old}{new}"), &["node grant cluster key: "][..]),
        (format!("{new}{old}"), &["node revoke first cluster key: ", first[1]]),
        (new.clone(), &["node revoke cluster key: "]),
    ] {
        fs::write(&paths[0], keys).expect("room");
        agent.signal(libc::SIGHUP);
        known = expect(&agent, "node", known, wanted);
    }
    check(&agent, &format!("! grep -rF '{}' $DIR/audit", new.trim()), 0, &[]);
}
