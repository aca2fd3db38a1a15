//! Which trusted certificates can vouch for others, and what is said of those that cannot.

use std::fs;

use bellwether::sys::clock;
use bellwether::tls::{self, Pem, TlsIdentity};
use bellwether_needs::skip;

use super::{DAY_S, Site, reload};
use crate::common::{Agent, Certificate, LOCAL};

const NO_CA: &str = "-addext basicConstraints=CA:FALSE";

#[test]
fn only_a_valid_ca_can_issue_for_a_client_or_a_server() {
    let Some(site) = Site::new() else { return };
    let dir = site.path();
    site.check("cp tls.crt clients.crt", 0, "");
    let gate = site.agent().flag("--trusted-ca-file", &site.file("clients.crt")).start();
    let served = Certificate::new(dir, "issued", LOCAL).serves(Agent::builder());
    let served = served.flag("--token-file", &site.file("tokens")).start();
    let curl = format!("curl -sS --cacert tls.crt https://{}/v1/jobs", gate.address());
    let curl = format!("{curl} -H \"Authorization: Bearer $TOKEN\" -w ' %{{http_code}}'");
    let jobs = format!("bellwether jobs --addr https://{} --ca-file ca.crt", served.address());
    let p521 = "-newkey ec -pkeyopt ec_paramgen_curve:P-521";
    for (age_days, of_ca, of_issued, warning, refusal) in [
        (0, "", "", "", ""),
        (0, "-addext keyUsage=keyCertSign", "-sha384", "", ""),
        (0, NO_CA, "", "", r#"CN=ca\", which is not a CA"#),
        (0, "-addext keyUsage=digitalSignature", "", "", "which is not a CA"),
        (9, "-days 2", "", r#"clients.crt:1: the certificate "CN=ca" expired"#, "which expired at"),
        (-9, "", "", "is not valid before", "which is not valid before"),
        (0, p521, "", "not supported: ECDSA with P-521", "which has a key that is not supported"),
        (0, "-newkey rsa:1024", "", "RSA with 1024 bits", "not supported: RSA with 1024 bits"),
        (0, "", "-sha512", "", "is signed with ECDSA and SHA-512; that is not supported"),
    ] {
        let ca = Certificate::made_at(-age_days * DAY_S, dir, "ca", of_ca);
        Certificate::new(dir, "issued", &format!("{LOCAL} {of_issued} {}", ca.issues()));
        let said = site.check(&format!("cp ca.crt clients.crt; {}", reload(&gate)), 0, warning);
        assert_eq!(said.contains("warning"), !warning.is_empty(), "{of_ca}: {said}");
        let said = site.check(&format!("{curl} --cert issued.crt --key issued.key"), 0, refusal);
        assert!(said.ends_with(if refusal.is_empty() { " 200" } else { " 403" }), "{said}");
        let code = if refusal.is_empty() { 0 } else { 3 };
        site.check(&format!("{}; {jobs}", reload(&served)), code, &refusal.replace('\\', ""));
    }

    let ann = Certificate::new(dir, "ann", NO_CA);
    site.check(&format!("cp ann.crt clients.crt; {}", reload(&gate)), 0, "");
    site.check(&format!("{curl} --cert ann.crt --key ann.key"), 0, " 200");
    let twin = format!("openssl req -x509 -key ann.key -subj /CN=ann {} > twin.crt", ann.issues());
    site.check(&format!("{twin}; {curl} --cert twin.crt --key ann.key"), 0, " 403");
}

#[test]
fn version_1_works_for_a_root_and_a_client_is_told_that_it_does_not() {
    let Some(site) = Site::new() else { return };
    let dir = site.path();
    let ca = Certificate::new(dir, "ca", "");
    Certificate::new(dir, "ann", &ca.issues());
    Certificate::new(dir, "old", "");
    let request = |name| format!("openssl req -new -key {name}.key -subj /CN={name}");
    site.check(&format!("{} | openssl x509 -req -key ca.key > ca.crt", request("ca")), 0, "");
    let sign = "openssl x509 -req -CA ca.crt -CAkey ca.key";
    site.check(&format!("{} | {sign} > old.crt", request("old")), 0, "");
    if !site.check("openssl x509 -text -in old.crt", 0, "").contains("Version: 1") {
        return skip("an openssl that writes certificates of version 1");
    }
    let agent = site.agent().flag("--trusted-ca-file", &ca.file).start();
    let curl = "curl -sS --cacert tls.crt -H \"Authorization: Bearer $TOKEN\" -w ' %{http_code}'";
    for version in ["--tlsv1.3", "--tls-max 1.2"] {
        for (own, path, wanted) in [
            ("ann", "v1/jobs", "[] 200"),
            ("old", "v1/jobs", "the client certificate has version 1; it must have version 3"),
            ("old", "health", " 200"),
        ] {
            let url = format!("https://{}/{path}", agent.address());
            site.check(
                &format!("{curl} {version} --cert {own}.crt --key {own}.key {url}"),
                0,
                wanted,
            );
        }
    }
}

#[test]
fn listed_clients_have_the_subject_and_the_fingerprint_that_openssl_prints() {
    let Some(site) = Site::new() else { return };
    Certificate::new(site.path(), "ann", &format!("{NO_CA} -subj /O=Shop/CN=ann"));
    site.check("cat ann.crt tls.crt > clients.crt", 0, "");
    let pem =
        |name: &str| Pem { name: name.into(), bytes: fs::read(site.file(name)).expect("made") };
    let identity = TlsIdentity { chain: pem("tls.crt"), key: pem("tls.key") };
    let server = tls::server(&identity, Some(&pem("clients.crt")), clock::now().wall);
    let listed = server.expect("the files are valid").listed_clients();
    let found: Vec<_> = listed.iter().map(|it| (it.subject.as_str(), it.is_ca)).collect();
    assert_eq!(found, [("O=Shop, CN=ann", false), ("CN=tls", true)]);
    let printed = format!("Fingerprint={}\n", listed[0].sha256);
    site.check("openssl x509 -in ann.crt -noout -fingerprint -sha256", 0, &printed);
}
