//! Wrong files, renewal and expiry.

use bellwether::time::Wall;
use bellwether_needs::{Need, has};

use super::{DAY_S, Site, reload};
use crate::common::{Agent, Certificate, DEADLINE, LOCAL, NOBODY, wait_until};

const EXPIRY: &str = "\nbellwether_certificate_expiry_timestamp_seconds ";

/// The line of the metrics for the end of the certificate in `file`, as openssl reads it.
fn expiry_of(site: &Site, file: &str) -> String {
    let end = format!("date +%s -d \"$(openssl x509 -noout -enddate -in {file} | cut -d= -f2)\"");
    format!("{EXPIRY}{}", site.check(&end, 0, ""))
}

#[test]
fn a_wrong_file_is_reported_and_all_old_files_stay_in_use() {
    let Some(site) = Site::new() else { return };
    let dir = site.path();
    Certificate::new(dir, "new", &format!("{LOCAL} -days 200"));
    Certificate::made_at(-9 * DAY_S, dir, "old", &format!("{LOCAL} -days 2"));
    Certificate::made_at(DAY_S, dir, "early", LOCAL);
    Certificate::new(dir, "weak", "-newkey rsa:1024");
    site.check("cp tls.crt first.crt; cp tls.crt clients.crt", 0, "");
    let settings = "cert-file = tls.crt\nkey-file = tls.key\ntrusted-ca-file = clients.crt\n";
    site.write("agent.conf", settings);
    let agent = site.agent().flag("--trusted-ca-file", &site.file("clients.crt")).start();
    let health = |file| format!("curl -fsS --cacert {file} https://{}/health", agent.address());
    let status = format!("bellwether status --addr {}/api.sock", agent.data_dir().display());
    let renew = "rm -f tls.* clients.crt; cp new.crt clients.crt; cp new.crt tls.crt; \
                 cp new.key tls.key";
    let version_1 = "openssl req -new -key tls.key -subj /CN=a | openssl x509 -req -key tls.key";
    for (damage, wanted) in [
        ("rm tls.crt", "tls.crt: cannot be read"),
        ("rm tls.crt; mkfifo tls.crt", "tls.crt: is not a file"),
        (": > tls.crt", "tls.crt: has no certificate"),
        ("head -n 4 new.crt > tls.crt", "tls.crt:1: the block is truncated"),
        ("sed -i 3d tls.crt", "tls.crt:1: the certificate is malformed"),
        ("cp first.crt tls.crt", "tls.key: is not the key of the first certificate"),
        ("cp new.crt tls.key", "tls.key: has no private key"),
        ("chmod 644 tls.key", "to fix it: chmod 600"),
        ("openssl pkey -in new.key -aes128 -passout pass:word > tls.key", "has a passphrase"),
        (
            "cp weak.crt tls.crt; cp weak.key tls.key",
            "tls.key: the key is not supported: RSA with 1024 bits",
        ),
        (
            "cp old.crt tls.crt; cp old.key tls.key",
            r#"tls.crt:1: the certificate "CN=old" expired at"#,
        ),
        ("cp early.crt tls.crt; cp early.key tls.key", "is not valid before"),
        (": > clients.crt", "clients.crt: has no certificate"),
        ("chmod 666 clients.crt", "can be changed by every user"),
        // Later versions of openssl write version 3 here.
        (
            &format!(
                "{version_1} > tls.crt; openssl x509 -text -in tls.crt | grep -q 'Version: 1' \
                   || : > tls.crt"
            ),
            "tls.crt:",
        ),
    ] {
        site.check(&format!("{renew}; {damage}; bellwether check-config agent.conf"), 2, wanted);
        site.check(&reload(&agent), 1, wanted);
        site.check(&health("first.crt"), 0, "");
    }
    site.check(&status, 1, "Warning: ");
    assert!(agent.unix().get("/ready").text().contains("tls_file_invalid"));
    assert!(agent.unix().get("/metrics").text().contains(&expiry_of(&site, "first.crt")));

    site.check(&format!("{renew}; bellwether check-config agent.conf"), 0, "OK");
    site.check(&format!("{}; {}; {status}", reload(&agent), health("new.crt")), 0, "reloaded");
    site.check(&health("first.crt"), 60, "");
    assert!(agent.unix().get("/metrics").text().contains(&expiry_of(&site, "new.crt")));
}

#[test]
fn wrong_settings_and_files_prevent_the_start() {
    let Some(site) = Site::new() else { return };
    for (flags, code, wanted) in [
        ("--cert-file tls.crt", 2, "--cert-file: requires key-file"),
        ("--key-file tls.key", 2, "--key-file: requires cert-file"),
        ("--trusted-ca-file tls.crt", 2, "--trusted-ca-file: requires cert-file"),
        (
            "--cert-file tls.crt --key-file tls.key --client-cert-auth",
            2,
            "requires trusted-ca-file",
        ),
        ("--cert-file tls.key --key-file tls.key", 1, "tls.key: has no certificate"),
    ] {
        let agent = format!("timeout 20 bellwether agent --http-addr 127.0.0.1:0 {flags}");
        site.check(&agent, code, wanted);
    }
    let open = "cert-file = tls.crt\nkey-file = tls.key\ntoken-file = tokens\nhttp-addr = :1\n";
    site.write("agent.conf", open);
    let others = "bellwether check-config agent.conf 2>&1 | grep -v 'checked without'";
    assert_eq!(site.check(others, 0, ""), "agent.conf: OK\n");
    site.write("agent.conf", &format!("{open}trusted-ca-file = x\nclient-cert-auth = false"));
    site.check("bellwether check-config agent.conf", 0, "has no effect, because client-cert-auth");
}

#[test]
fn the_agent_warns_before_the_end_and_notices_it_by_itself() {
    let Some(site) = Site::new() else { return };
    Certificate::made_at(-80 * DAY_S, site.path(), "tls", LOCAL);
    let mut agent = site.agent().start();
    let status = format!("bellwether status --addr {}/api.sock", agent.data_dir().display());
    agent.wait_for_log("the certificate of the API expires soon");
    site.check(&status, 0, "expires");
    site.write("agent.conf", "cert-file = tls.crt\nkey-file = tls.key\n");
    site.check("bellwether check-config agent.conf", 0, "renew it");
    assert_eq!(agent.unix().get("/ready").json()["warnings"][0], "certificate_expiring");

    Certificate::made_at(2 - 90 * DAY_S, site.path(), "tls", LOCAL);
    agent.restart();
    agent.wait_for_log("clients reject the certificate of the API");
    let end: i64 = expiry_of(&site, "tls.crt")[EXPIRY.len()..].trim().parse().expect("seconds");
    assert!(bellwether::sys::clock::now().wall > Wall(end * 1_000));
    let jobs = format!("bellwether jobs --addr https://{} --ca-file tls.crt", agent.address());
    wait_until(DEADLINE, "the client rejects it", || {
        (!site.shell(&jobs).output().expect("it starts").status.success()).then_some(())
    });
    site.check(&jobs, 3, "renew it and reload the server");
    agent.restart();
    site.check(&status, 1, "expired");

    Certificate::new(site.path(), "tls", LOCAL);
    site.check(&reload(&agent), 0, "reloaded");
    assert_eq!(agent.unix().get("/ready").json()["warnings"], serde_json::json!([]));
}

#[test]
fn a_renewal_needs_no_reload_and_changes_nobodys_access() {
    let Some(site) = Site::new() else { return };
    for name in ["new", "ann", "bob"] {
        Certificate::new(site.path(), name, LOCAL);
    }
    site.check("cp tls.crt first.crt; cp ann.crt clients.crt", 0, "");
    let mut agent = site.agent().flag("--trusted-ca-file", &site.file("clients.crt")).start();
    let at = agent.address();
    let jobs = |server: &str, own: &str| {
        format!(
            "bellwether jobs --addr https://{at} --ca-file {server}.crt --client-cert {own}.crt \
             --client-key {own}.key"
        )
    };
    let warnings = |agent: &Agent| agent.unix().get("/ready").json()["warnings"].to_string();

    site.check("cp bob.crt clients.crt; cp new.crt tls.crt", 0, "");
    assert!(agent.wait_for_log("the old certificate stays in use").contains("is not the key"));
    site.check(&jobs("first", "ann"), 0, "");
    assert_eq!(warnings(&agent), r#"["tls_file_invalid"]"#);
    let wait_for_problem = |wanted: Option<&str>| {
        wait_until(DEADLINE, "the standing problem", || {
            let summary = agent.unix().get("/v1/summary").json();
            (summary["standing_problems"][0]["kind"].as_str() == wanted).then_some(())
        });
    };
    wait_for_problem(Some("settings_invalid"));

    site.check("rm tls.key; ln -s new.key tls.key", 0, "");
    wait_for_problem(None);
    agent.wait_for_log("the certificate has changed");
    site.check(&jobs("new", "ann"), 0, "");
    site.check(&jobs("new", "bob"), 1, "is not issued by a CA");
    assert_eq!(warnings(&agent), "[]");
    assert!(agent.unix().get("/metrics").text().contains(&expiry_of(&site, "new.crt")));
}

#[test]
fn a_key_may_be_shared_with_a_group_and_a_volume_gets_its_own_remedy() {
    if !has(&[Need::Privileges]) {
        return;
    }
    let Some(site) = Site::new() else { return };
    site.write("agent.conf", "cert-file = tls.crt\nkey-file = tls.key\n");
    let share = "cp $(command -v bellwether) .; chmod 755 . bellwether; \
                 chmod 644 agent.conf tls.crt; chgrp daemon tls.key; chmod 640 tls.key";
    site.check(share, 0, "");
    let check = "./bellwether check-config agent.conf";
    let user = format!("setpriv --reuid {NOBODY} --regid {NOBODY}");
    site.check(&format!("{user} --groups daemon {check}"), 0, "OK");
    let said = site.check(&format!("{user} --clear-groups {check}"), 2, "by the group daemon, to");
    assert!(!said.contains("chgrp"), "{said}");

    // Debian's /etc/ssl/private is such a directory.
    let private = "mkdir -m 710 private; cp -p tls.key private; ln -s private/tls.key link.key; \
                   cat tls.crt tls.key >both.pem; chmod 640 both.pem; \
                   chgrp daemon private both.pem; cp -p both.pem private";
    site.check(private, 0, "");
    let entered = "private can be entered by the group daemon, to which";
    for (certificate, key, wanted) in [
        ("tls.crt", "private/tls.key", entered),
        ("tls.crt", "link.key", entered),
        ("private/both.pem", "private/both.pem", entered),
        ("both.pem", "both.pem", "both.pem: can be read by the group daemon, to which"),
    ] {
        site.write("other.conf", &format!("cert-file = {certificate}\nkey-file = {key}\n"));
        let check = "./bellwether check-config other.conf";
        site.check(&format!("chmod 644 other.conf; {user} --groups daemon {check}"), 0, "OK");
        site.check(&format!("{user} --clear-groups {check}"), 2, wanted);
    }
    let closed =
        format!("chmod 700 private; ln -sf private/both.pem both.pem; {user} --clear-groups");
    site.check(&format!("{closed} ./bellwether check-config other.conf"), 2, "only by its owner");

    let said = site.check(&format!("chmod 644 tls.key; {check}"), 2, "chmod 640");
    assert!(!said.contains("defaultMode"), "{said}");
    let on_volume = format!("unshare -m sh -ec 'mount --bind -o ro tls.key tls.key; {check}'");
    site.check(&on_volume, 2, "defaultMode: 0440");
}
