//! Files as CAs, editors and `cat` leave them.

use super::{DAY_S, Site, reload};
use crate::common::{Certificate, LOCAL};

/// `mark` prints a byte-order mark, and `cut` a file without its last line end.
const TOOLS: &str = r#"mark() { printf '\357\273\277'; }; cut() { printf %s "$(cat $1)"; }"#;

/// A site where `root` has issued `ca`, and that `leaf`.
fn site_with_chain() -> Option<Site> {
    let site = Site::new()?;
    let root = Certificate::new(site.path(), "root", "-days 900");
    let options = format!("-days 400 -CA {} -CAkey {}", root.file, root.key);
    let ca = Certificate::new(site.path(), "ca", &options);
    Certificate::new(site.path(), "leaf", &format!("{LOCAL} {}", ca.issues()));
    Some(site)
}

/// The commands that write the files of the agent, and then `change` them.
fn written(change: &str) -> String {
    format!("{TOOLS}; cat leaf.crt ca.crt > tls.crt; cp leaf.key tls.key; {change}")
}

#[test]
fn the_agent_uses_each_block_or_names_its_line() {
    let Some(site) = site_with_chain() else { return };
    Certificate::made_at(-9 * DAY_S, site.path(), "old", "-days 2");
    let agent = site.agent().start();
    let ask =
        format!("curl -fsS -o /dev/null --cacert root.crt https://{}/health", agent.address());
    // The root, as an older root has signed it. And the intermediate CA before its renewal.
    let expired = "faketime -f -9d openssl req -x509 -days 2";
    let cross = format!("{expired} -key root.key -subj /CN=root -CA old.crt -CAkey old.key");
    let earlier = format!("{expired} -key ca.key -subj /CN=ca -CA root.crt -CAkey root.key");
    let length =
        |file: &str| std::fs::read_to_string(site.file(file)).expect("made").lines().count();
    let third = length("leaf.crt") + length("ca.crt") + 1;
    for (change, warning) in [
        ("{ cut leaf.crt; cut ca.crt; } > tls.crt", ""),
        ("{ cat leaf.crt; sed 's/^/  /' ca.crt; } > tls.crt", ""),
        ("{ cat leaf.crt; openssl x509 -in ca.crt -trustout -setalias a; } > tls.crt", ""),
        ("{ mark; cat leaf.crt; mark; sed 's/$/\\r/' ca.crt; } > tls.crt", ""),
        ("{ openssl x509 -text -in leaf.crt; tr '\\n' ' ' < ca.crt; } > tls.crt", ""),
        ("{ mark; cat leaf.key; } > tls.key", ""),
        ("{ printf 'friendlyName: M\\374ller\\n'; cat leaf.key; } > tls.key", ""),
        ("{ cat leaf.crt; cut ca.crt; cat leaf.key; } | tee tls.crt > tls.key", ""),
        ("{ openssl ecparam -name prime256v1; openssl ec -in leaf.key; } > tls.key", ""),
        ("openssl ec -in leaf.key -no_public > tls.key", ""),
        ("openssl ec -in leaf.key -no_public | openssl pkcs8 -topk8 -nocrypt > tls.key", ""),
        ("openssl ec -in leaf.key -param_enc explicit > tls.key", ""),
        ("cat root.crt >> tls.crt", ""),
        (
            "cat old.crt >> tls.crt",
            &format!(r#"tls.crt:{third}: the certificate "CN=old" expired"#),
        ),
        (&format!("{cross} >> tls.crt"), r#"the certificate "CN=root" expired"#),
        (&format!("{{ cat leaf.crt; {earlier}; cat ca.crt; }} > tls.crt"), r#""CN=ca" expired"#),
        (
            "openssl req -new -key ca.key -subj /CN=a >> tls.crt",
            &format!("tls.crt:{third}: is ign"),
        ),
        ("openssl x509 -in root.crt -outform der >> tls.crt", "is ignored: this is binary"),
        ("cat ca.key >> tls.key", "tls.key:6: is ignored: only the first private key"),
        ("cat root.crt >> tls.key", "tls.key:6: is ignored: only the certificates in"),
        ("for i in $(seq 23); do cat old.crt; done >> tls.crt", "about the files for TLS: 3"),
    ] {
        let said =
            site.check(&format!("{}; {}; {ask}", written(change), reload(&agent)), 0, warning);
        assert_eq!(said.contains("warning"), !warning.is_empty(), "{change}: {said}");
        assert_eq!(agent.unix().get("/ready").json()["warnings"].to_string(), "[]", "{change}");
    }
    site.write("agent.conf", "cert-file = tls.crt\nkey-file = tls.key\n");
    let again = "openssl req -x509 -key tls.key -subj /CN=a > tls.crt";
    for (change, code, wanted) in [
        ("cat old.crt >> tls.crt", 0, r#""CN=old" expired"#),
        (&format!("{{ cat leaf.crt; {earlier}; }} > tls.crt"), 2, r#"certificate "CN=ca" expired"#),
        ("cat ca.crt leaf.crt > tls.crt", 2, &format!("line {} first", length("ca.crt") + 1)),
        ("head -n 3 root.crt >> tls.crt", 2, &format!("tls.crt:{third}: the block is truncated")),
        ("sed -i '3s/./?/' tls.crt", 2, "tls.crt:3: has a character that is not of base64"),
        ("iconv -t utf-16 leaf.crt > tls.crt", 2, "save a text as UTF-8"),
        ("openssl x509 -in leaf.crt -outform der > tls.crt", 2, "convert DER with openssl"),
        ("openssl ec -in ca.key -no_public > tls.key", 2, "is not the key of the first"),
        (
            &format!(
                "openssl ecparam -name prime256v1 -param_enc explicit -genkey > tls.key; {again}"
            ),
            2,
            "explicit parameters of the curve; convert it",
        ),
        (&format!("openssl ecparam -name secp521r1 -genkey > tls.key; {again}"), 2, "with P-521;"),
        (&format!("openssl genpkey -algorithm ed448 > tls.key; {again}"), 2, "supported: Ed448;"),
    ] {
        site.check(
            &format!("{}; bellwether check-config agent.conf", written(change)),
            code,
            wanted,
        );
    }
}

#[test]
fn the_command_line_reads_its_files_in_the_same_way() {
    let Some(site) = site_with_chain() else { return };
    Certificate::new(site.path(), "other", "");
    site.check(&written("{ mark; cut other.crt; cat root.crt; } > clients.crt"), 0, "");
    let agent = site.agent().flag("--trusted-ca-file", &site.file("clients.crt")).start();
    let own = "umask 077; { mark; cut leaf.crt; cut ca.crt; cut leaf.key; } > own.pem";
    let token = "{ mark; echo '# for the CI'; echo Bearer $TOKEN; } > .config/bellwether/token";
    site.check(&format!("{TOOLS}; {own}; {token}; mkdir cas; cp root.crt tls.key cas"), 0, "");
    let jobs = format!("bellwether jobs --addr https://{} --client-cert own.pem", agent.address());
    let trusted = "openssl x509 -in root.crt -trustout";
    for (content, code, wanted) in [
        ("mark; cat root.crt other.crt", 0, ""),
        ("cut other.crt; cut root.crt", 0, ""),
        (trusted, 0, ""),
        (&format!("{trusted} -addtrust serverAuth -addreject clientAuth"), 0, ""),
        (
            &format!("{trusted} -addreject serverAuth"),
            3,
            "ca.pem:1: is ignored: its trust settings",
        ),
        (&format!("{trusted} -addtrust emailProtection"), 3, "which is distrusted"),
        ("sed '1s/^/# /' root.crt; cat other.crt", 3, "ca.pem:1: is ignored: the block is in a"),
        ("head -n 3 other.crt; cat root.crt", 0, "ca.pem:1: is ignored: the block is truncated"),
    ] {
        let script = format!("{TOOLS}; {{ {content}; }} > ca.pem; {jobs} --ca-file ca.pem");
        let said = site.check(&script, code, wanted);
        assert_eq!(said.contains("warning"), !wanted.is_empty(), "{content}: {said}");
    }
    let said = site.check(&format!("SSL_CERT_DIR=none:cas {jobs}"), 0, "");
    assert!(!said.contains("warning"), "{said}");
    site.check(&format!("SSL_CERT_DIR=cas {jobs} --verbose"), 0, "cas/tls.key: is ignored");
    site.check(
        &format!("SSL_CERT_FILE=other.crt SSL_CERT_DIR=none {jobs}"),
        3,
        "other.crt or none",
    );
    site.check(&format!("SSL_CERT_DIR=cas {jobs} --ca-file other.crt"), 3, "is not issued by a CA");
}
